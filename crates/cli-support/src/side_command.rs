//! The seam at which a side product adds a command to the program.

use argh::{ArgsInfo, CommandInfoWithArgs, EarlyExit, SubCommand};

use super::error::CommandResult;
use super::global_options::{Flag, GlobalOptions};
use super::text::output::Output;

/// A command with its arguments, ready to run.
pub type Invocation = Box<dyn FnOnce(&GlobalOptions, &mut Output) -> CommandResult>;

/// The arguments of a command that the program knows only through [`SideCommand`].
pub trait Pluggable: SubCommand + ArgsInfo + 'static {
    /// Its row in `help --all`, of at most 46 characters.
    const SUMMARY: &'static str;

    /// How the command is typed. `subcommands` are the command words after its name.
    fn syntax(subcommands: &[&str]) -> Syntax;

    /// Carries the command out.
    fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult;
}

/// What the program must know of a command before argh reads its arguments.
#[derive(Default)]
pub struct Syntax {
    /// The global options that it takes. They also hold for the commands below it.
    pub global_options: &'static [Flag],
    /// Whether it only shows or adds something, so that it may ask a devnet that nobody has named.
    pub may_ask_devnet: bool,
    /// Whether `-` stands for standard input or output.
    pub takes_dash: bool,
    /// Set if its arguments are free text: how to give one that begins with a dash.
    pub dash_advice: Option<&'static str>,
}

/// A [`Pluggable`] command, without its type.
pub struct SideCommand {
    pub name: &'static str,
    pub summary: &'static str,
    pub info: fn() -> CommandInfoWithArgs,
    pub syntax: fn(&[&str]) -> Syntax,
    /// Reads the words after the command's name.
    pub parse: fn(&[&str]) -> Result<Invocation, EarlyExit>,
}

impl SideCommand {
    /// The command whose arguments are a `T`.
    pub const fn of<T: Pluggable>() -> SideCommand {
        SideCommand {
            name: T::COMMAND.name,
            summary: T::SUMMARY,
            info: T::get_args_info,
            syntax: T::syntax,
            parse: |words| {
                let command = T::from_args(&["hypernode", T::COMMAND.name], words)?;
                Ok(Box::new(|global, out| command.run(global, out)))
            },
        }
    }
}
