//! The commands in their groups: what `help --all`, the man page and the reference list, in this
//! order. `--help` shows only those that a holder needs.

use std::borrow::Cow;
use std::fmt::Write;

use crate::side_products::SIDE_PRODUCTS;

/// Commands that serve one purpose.
pub(crate) struct CommandGroup {
    pub title: &'static str,
    /// Each command's name and its summary of at most 46 characters.
    pub commands: Cow<'static, [(&'static str, &'static str)]>,
}

const OWN_GROUPS: [CommandGroup; 7] = [
    CommandGroup {
        title: "Get started",
        commands: Cow::Borrowed(&[
            ("devnet", "run a private network on this machine"),
            ("network", "start a network, show one, or check its file"),
            ("invite", "print an invitation for a friend"),
            ("join", "join a network with an invitation"),
            ("setup", "start or join a network on a web page"),
            ("init", "make a node for a network file"),
            ("run", "run the node"),
        ]),
    },
    CommandGroup {
        title: "Health",
        commands: Cow::Borrowed(&[
            ("status", "show how the node is"),
            ("maintainer", "on a reader: show how the whole coin stands"),
            ("page", "print a link and a QR code for the page"),
            ("check", "check key, disk, clock, port and more"),
            ("duties", "show the node's turns: next, missed and why"),
            ("peers", "list the node's connections"),
            ("reconnect", "find the members again after a new address"),
            ("watch", "send, test or mute alerts to your phone"),
            ("replay", "run a recording of a node again"),
        ]),
    },
    CommandGroup {
        title: "Members",
        commands: Cow::Borrowed(&[
            ("members", "list the members, or vote to change them"),
            ("outages", "list when members were out, and why"),
            ("payouts", "list the coins that you have received"),
            ("rewards", "show what each member earned, or share a sum"),
            ("notice", "show, answer or post notices and polls"),
            ("registry", "register, or show who is registered"),
        ]),
    },
    CommandGroup {
        title: "Records",
        commands: Cow::Borrowed(&[
            ("write", "write a text that nobody can change"),
            ("read", "show what members have written"),
            ("stamp", "make a proof that a file exists now"),
            ("verify", "check such a proof, without a node"),
        ]),
    },
    CommandGroup {
        title: "Chain",
        commands: Cow::Borrowed(&[
            ("round", "show a round with its jurors and blocks"),
            ("seal", "show a seal and who signed it"),
            ("block", "show a block"),
            ("blocks", "list blocks with what they hold"),
            ("headers", "list the headers of blocks"),
            ("heights", "compare the node's tip with its peers'"),
            ("tx", "show a message by its id"),
            ("mempool", "list the messages that wait for a block"),
            ("address", "show, compute or check an address"),
            ("follow", "print each new block as a line of JSON"),
            ("clock", "print the round and slot of a time"),
            ("ping", "ask any node who it is, and for its clock"),
        ]),
    },
    CommandGroup {
        title: "Maintain",
        commands: Cow::Borrowed(&[
            ("config", "show or check the configuration"),
            ("key", "make, show, export or import the key"),
            ("token", "make, list or revoke tokens for programs"),
            ("sign-state", "show, move or repair what the key has signed"),
            ("db", "show, check, export or import the database"),
            ("repair", "show why the node cannot start, or repair it"),
            ("archive", "keep a copy of the chain, or restore from it"),
            ("halt", "show why the node has halted, or let it go on"),
            ("update", "get newer versions of this program"),
            ("first-boot", "set a board up from the file on its card"),
        ]),
    },
    CommandGroup {
        title: "Tools",
        commands: Cow::Borrowed(&[
            ("pow-ledger", "write a PoW ledger for a private network"),
            ("man", "print the man page"),
            ("completions", "print completions for bash, zsh or fish"),
            ("version", "show the version of this program"),
        ]),
    },
];

/// All groups. The side products come last, if this build has them.
pub(crate) fn groups() -> Vec<CommandGroup> {
    let commands =
        SIDE_PRODUCTS.commands.iter().map(|command| (command.name, command.summary)).collect();
    let extras = CommandGroup { title: "Extras", commands };
    OWN_GROUPS.into_iter().chain([extras]).filter(|group| !group.commands.is_empty()).collect()
}

/// A row for each command, with the title of its group before the first.
pub(crate) fn overview() -> String {
    let mut text = String::new();
    for group in groups() {
        let mut title = group.title;
        for (name, summary) in group.commands.iter() {
            writeln!(text, "{title:13}{name:13}{summary}").expect("a string takes all text");
            title = "";
        }
    }
    text
}

/// What `hypernode --help` prints. With the next prompt it fits a terminal of 80 by 24.
pub(crate) const SHORT_TEXT: &str = "\
Usage: hypernode <command> [<args>] [--config FILE | --api SOCKET] [--json]
A masternode for small boards.

Every day  status    is my node well, am I registered, when is my next turn?
           payouts   which coins have I received, and when am I paid next?
           rewards   what did I earn today? For a week, add --from 7d
           duties    my turns: which come next, which did I miss, and why?
           peers     who are my peers, and how many blocks do they have?
           round     who forges in this round?
           page      print a link to all this, for a browser or a phone
Set up     devnet    try it out on this machine: hypernode devnet --coin
           join      make a node from a coin's join line, or an invitation
           run       run the node
           check     check key, disk, clock and port
           update    get newer versions of this program

To register: join, run the node, and name the address that holds your coins:
    hypernode registry register --owner ADDRESS
It prints what to send from your wallet. Then `status` shows how far you are.

`hypernode help --all` lists all commands, and `<command> --help` explains one.";

/// What `hypernode help --all` prints.
pub(crate) fn full_text() -> String {
    format!(
        "Usage: hypernode <command> [<args>] [--config FILE | --api SOCKET] [--json]\n\
         A masternode for small boards. `hypernode <command> --help` explains a command.\n\
         {}",
        overview().trim_end()
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::tools::tree;

    #[test]
    fn each_command_is_in_one_group() {
        let listed = groups().into_iter().flat_map(|it| it.commands.into_owned()).map(|it| it.0);
        let (mut listed, mut all) =
            (listed.collect::<Vec<_>>(), tree::entries()[0].subcommand_names());
        listed.sort_unstable();
        all.sort_unstable();
        assert_eq!(listed, all);
    }

    #[test]
    fn short_help_fits_a_terminal_and_has_a_dozen_commands() {
        assert!(SHORT_TEXT.lines().count() <= 22 && SHORT_TEXT.lines().all(|it| it.len() < 80));
        let all = tree::entries()[0].subcommand_names();
        let names = SHORT_TEXT.lines().filter_map(|line| line.get(11..21));
        assert_eq!(names.filter(|name| all.contains(&name.trim())).count(), 12);
    }

    #[test]
    fn full_help_fits_sixty_lines_and_its_rows_fit_a_man_page() {
        assert!(full_text().lines().count() <= 60, "{}", full_text());
        assert!(full_text().lines().all(|line| line.len() <= 80));
        assert!(overview().lines().all(|line| line.len() <= 72));
    }
}
