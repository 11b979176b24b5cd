//! `man [COMMAND]`: the manual in roff, made of the same tables as the help. For `man -l -`, and
//! for packages.

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::config;
use hypernode_cli_support::text::output::Output;
use hypernode_node::settings;

use super::help;
use super::tree::{self, CommandEntry};
use crate::cli::maintain::config::EXAMPLE;
use roff::Page;

mod roff;

/// Print the manual in roff, or the page of one command. To read it: `hypernode man | man -l -`.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "man")]
pub(crate) struct Man {
    /// the command; all of them otherwise
    #[argh(positional)]
    pub command: Option<String>,
}

const FILES: [(&str, &str); 7] = [
    (config::FILE, "The configuration, with `conf.d/*.toml` beside it."),
    (settings::KEY_FILE, "The secret key, mode 0600. Who has it can sign as this node."),
    (settings::DATA_DIR, "The database. Without it a node fetches the chain from its peers."),
    (
        settings::SIGN_DIR,
        "The sign state, which keeps the key from signing twice. Never restore an old one, and never run one key in two \
         places.",
    ),
    (settings::API_SOCKET, "Where a running node answers commands."),
    ("devnet/", "What `hypernode devnet` makes, in the working directory."),
    ("devnet/ledger.db", "The PoW ledger of `hypernode devnet --ledger`."),
];

const EXAMPLES: [(&str, &str); 6] = [
    ("hypernode devnet", "A private network on this machine; Ctrl-C ends it."),
    ("hypernode status --api devnet/node-1/api.sock", "Ask one of its nodes, while it runs."),
    ("hypernode init --network FILE --dir /srv/node", "Make the key and configuration of a node."),
    ("hypernode run --config /srv/node/hypernode.toml", "Run it."),
    ("hypernode config check", "All that is wrong with the configuration of this machine."),
    ("source <(hypernode completions bash)", "Complete commands and options with the Tab key."),
];

impl Man {
    pub(crate) fn run(self, out: &mut Output) -> CommandResult {
        let entries = tree::entries();
        let page = match self.command.as_deref() {
            None => main_page(&entries),
            Some(name) => command_page(&entries, name)?,
        };
        out.text(page)?;
        Ok(Exit::Done)
    }
}

/// Renders the page hypernode(1).
fn main_page(entries: &[CommandEntry]) -> String {
    let (program, commands) = entries.split_first().expect("the program itself comes first");
    let mut page = Page::new("hypernode", &title(program));

    page.section("SYNOPSIS");
    page.add_command_line("hypernode COMMAND [ARGUMENTS]");

    page.section("DESCRIPTION");
    page.paragraph(program.info.description);
    page.paragraph(
        "Data goes to standard output, messages to standard error. With `--json` a command prints one object on one \
         line, errors too: an object `error` with `code`, `message` and `action`. Names are in snake_case, unknown is \
         null. Durations read `500ms`, `2s`, `3m`, `1h`.",
    );
    page.paragraph(
        "`--config`, `--api` and `--json` may stand anywhere. Without `--config` a command reads the installed \
         configuration, or else `hypernode.toml` in the present directory. Most commands then try a devnet there.",
    );

    page.section("COMMANDS");
    page.verbatim(&help::overview());
    for group in &help::groups() {
        page.section(&group.title.to_uppercase());
        for entry in tree::entries_in_group(commands, group) {
            add_command_details(&mut page, entry);
        }
    }

    page.section("CONFIGURATION");
    page.paragraph("Every key, with what is built in:");
    page.verbatim(EXAMPLE);

    page.section("FILES");
    for (path, what) in FILES {
        page.add_definition(path, what);
    }

    page.section("ENVIRONMENT");
    page.add_definition(
        "HYPERNODE_*",
        "A key of the configuration in capitals, such as `HYPERNODE_DATA_DIR`: it counts more than the files and less \
         than an option. Other names with this prefix are left alone.",
    );
    page.add_definition("HYPERNODE_TOKEN", "The token for `--api http://HOST:PORT`.");
    page.add_definition("NO_COLOR", "When it is set and not empty, nothing is coloured.");

    add_exit_codes(&mut page);

    page.section("EXAMPLES");
    for (command, what) in EXAMPLES {
        page.add_definition(command, what);
    }
    page.text()
}

/// Renders the page hypernode-COMMAND(1).
fn command_page(entries: &[CommandEntry], name: &str) -> Result<String, CommandError> {
    let (program, commands) = entries.split_first().expect("the program itself comes first");
    let mut own = commands.iter().filter(|entry| entry.words.first() == Some(&name)).peekable();
    let Some(first) = own.peek() else {
        let known = program.subcommand_names().join(", ");
        return Err(CommandError::usage(format!("there is no command {name:?}"))
            .action(format!("name one of {known}")));
    };

    let mut page = Page::new(&format!("hypernode-{name}"), &title(first));
    page.section("COMMANDS");
    for entry in own {
        add_command_details(&mut page, entry);
    }
    add_exit_codes(&mut page);
    page.section("SEE ALSO");
    page.paragraph("`hypernode`(1)");
    Ok(page.text())
}

/// The first sentence of a command's description, for the NAME section.
fn title(entry: &CommandEntry) -> String {
    let text = tree::one_line_description(entry.info.description);
    let sentence = text.split(". ").next().unwrap_or_default();
    let mut letters = sentence.chars();
    letters.next().map_or(String::new(), |first| first.to_lowercase().chain(letters).collect())
}

fn add_command_details(page: &mut Page, entry: &CommandEntry) {
    page.subsection(&format!("hypernode {}", entry.words.join(" ")));
    if !entry.info.commands.is_empty() {
        page.paragraph(entry.info.description);
        return;
    }
    page.add_command_line(&entry.usage());
    page.paragraph(entry.info.description);
    for positional in entry.info.positionals {
        page.add_definition(&positional.name.to_uppercase(), positional.description);
    }
    for flag in entry.options().filter(|flag| flag.long != "--help") {
        page.add_definition(&tree::option_usage(flag), flag.description);
    }
}

fn add_exit_codes(page: &mut Page) {
    page.section("EXIT STATUS");
    for exit in Exit::ALL {
        page.add_definition(&(exit as u8).to_string(), exit.meaning());
    }
}
