//! `repair`: lists and makes the repairs that a node offers on its page when it cannot start
//! (`docs/operate/repair.md`).

use std::io::{self, BufRead, IsTerminal, Read};
use std::path::{Path, PathBuf};

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::file;
use hypernode_cli_support::text::output::{Output, escape_path, print_stderr};
use hypernode_node::disk::json_file;
use hypernode_node::http::login::PASSWORD_CHARS_MIN;
use hypernode_services::first_boot::setup_request::WISH_BYTES_MAX;
use hypernode_services::rescue::command::{ChosenAction, StoppedNode};
use hypernode_services::rescue::{self, RepairAction};
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};
use serde_json::json;

/// Show why a node cannot start and which repairs its page offers, or make one of them.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "repair")]
pub(crate) struct Repair {
    /// the backup file that the repair `backup` reads, or that `download` writes. Its password is
    /// asked for, or read from standard input
    #[argh(option)]
    pub file: Option<PathBuf>,

    /// confirm a repair that cannot be undone, or that takes a file from a backup
    #[argh(switch)]
    pub yes: bool,

    /// the repair to make, such as fetch-chain; without it, they are only listed
    #[argh(positional, arg_name = "repair", from_str_fn(parse_way))]
    pub way: Option<RepairAction>,
}

impl Repair {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let needs_file = matches!(self.way, Some(RepairAction::Backup | RepairAction::Download));
        if self.file.is_some() != needs_file {
            return Err(CommandError::usage(
                "backup and download need --file, and no other repair takes it",
            ));
        }
        if self.yes && self.way.is_none() {
            return Err(CommandError::usage("--yes confirms a repair, and none is named")
                .action("`hypernode repair` lists them"));
        }
        let config = rescue::main_file(global.config()).ok_or_else(|| {
            CommandError::new(Exit::Missing, "file_missing", "there is no node here")
                .action("name its directory with --config")
        })?;

        let node = StoppedNode::examine(&config)?;
        let Some(way) = self.way else { return show(&node, global, out) };
        let text = match &self.file {
            Some(path) if way == RepairAction::Download => download(&node, path)?,
            path => self.repair(&node.choose(way)?, way, path.as_deref())?,
        };
        out.report(global.json, "repair", &json!({ "way": way }), &text)
    }

    fn repair(
        &self,
        chosen: &ChosenAction<'_>,
        way: RepairAction,
        backup: Option<&Path>,
    ) -> Result<String, CommandError> {
        let mut opened = None;
        if let Some(path) = backup {
            let text = file::read_stored(path, WISH_BYTES_MAX, "backup file")?;
            opened = Some(chosen.open_backup(&text, &read_password()?)?);
        }

        let warning = match &opened {
            Some((_, summary)) => Some(format!("this is the backup of {summary}")),
            None if way.is_irreversible() => {
                let (_, explanation) = way.describe();
                Some(explanation.trim_end_matches('.').into())
            }
            None => None,
        };
        if !self.yes
            && let Some(warning) = warning
        {
            return Err(CommandError::new(Exit::Failed, "unconfirmed", warning)
                .action("nothing was changed. To go on, add --yes"));
        }

        chosen.carry_out(opened.as_ref().map(|(backup, _)| backup))?;
        Ok("The next start finishes the repair. A node that waits on its page starts by\n\
            itself. Start any other with `hypernode run --rescue`, or restart its service."
            .to_owned())
    }
}

fn show(node: &StoppedNode<'_>, global: &GlobalOptions, out: &mut Output) -> CommandResult {
    let document = node.to_document();
    let trouble = match &document.trouble {
        Some(trouble) if !global.json => trouble,
        _ => {
            return out.report(
                global.json,
                "rescue",
                &document,
                "No file of this node is damaged.",
            );
        }
    };

    out.line(trouble.text)?;
    out.line(format_args!("Details: {}", trouble.details))?;
    for offer in &trouble.ways {
        let word = json!(offer.way).as_str().unwrap_or_default().replace('_', "-");
        let has_file = matches!(offer.way, RepairAction::Backup | RepairAction::Download);
        out.line("")?;
        let file = if has_file { " --file FILE" } else { "" };
        out.line(format_args!("{}: hypernode repair {word}{file}", offer.title))?;
        out.line(offer.text)?;
    }
    Ok(Exit::Done)
}

fn download(node: &StoppedNode<'_>, path: &Path) -> Result<String, CommandError> {
    file::check_creatable(path, "backup file")?;
    let password = read_password()?;
    if password.chars().count() < PASSWORD_CHARS_MIN {
        let message = format!("a password has at least {PASSWORD_CHARS_MIN} characters");
        return Err(CommandError::usage(message).action("choose another"));
    }
    // A mistyped password would lock the only copy of the key.
    if io::stdin().is_terminal() && read_password()? != password {
        return Err(CommandError::usage("the two passwords differ").action("try again"));
    }

    file::create(path, &node.make_backup(&password)?, 0o600, "backup file")?;
    Ok(format!("The backup is in {}. Copy it off this machine.", escape_path(path)))
}

/// Reads one line of standard input. A terminal does not show it.
fn read_password() -> Result<String, CommandError> {
    const PASSWORD_BYTES_MAX: u64 = 16 * 1024;
    let stdin = io::stdin();
    let mut line = String::new();
    let modes = tcgetattr(&stdin).ok();
    if let Some(mut hidden) = modes.clone() {
        print_stderr("type the password of the backup file:");
        hidden.local_modes.remove(LocalModes::ECHO);
        let _ = tcsetattr(&stdin, OptionalActions::Now, &hidden);
    }

    let read = stdin.lock().take(PASSWORD_BYTES_MAX).read_line(&mut line);
    if let Some(modes) = modes {
        let _ = tcsetattr(&stdin, OptionalActions::Now, &modes);
    }
    read.map_err(|error| {
        file::io_failure("file", "the password cannot be read".to_owned(), &error)
    })?;
    Ok(line.trim_end_matches(['\r', '\n']).to_owned())
}

fn parse_way(word: &str) -> Result<RepairAction, String> {
    json_file::parse(json!(word.replace('-', "_")).to_string().as_bytes())
        .ok_or_else(|| format!("{word:?} is no repair: `hypernode repair` lists them"))
}
