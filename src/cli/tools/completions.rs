//! `completions SHELL`: what a shell needs to complete our commands and their options, made of the
//! same tables as the help.

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::CommandResult;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::text::output::Output;

use super::tree;

mod bash;
mod fish;
mod zsh;

/// Print completions for a shell: bash, zsh or fish. For bash:
/// `source <(hypernode completions bash)`.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "completions")]
pub(crate) struct Completions {
    /// bash, zsh or fish
    #[argh(positional, from_str_fn(parse_shell))]
    pub shell: Generator,
}

/// Generates the script for one shell.
type Generator = fn(&[tree::CommandEntry]) -> String;

fn parse_shell(text: &str) -> Result<Generator, String> {
    match text {
        "bash" => Ok(bash::script),
        "zsh" => Ok(zsh::script),
        "fish" => Ok(fish::script),
        _ => Err(format!("{text:?} is not bash, zsh or fish")),
    }
}

impl Completions {
    pub(crate) fn run(self, out: &mut Output) -> CommandResult {
        out.text((self.shell)(&tree::entries()))?;
        Ok(Exit::Done)
    }
}
