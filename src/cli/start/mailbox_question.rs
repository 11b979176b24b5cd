//! Asks the owner of a new node among friends whether it may use the mailbox.

use std::io::{self, IsTerminal};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::text::output::Output;
use hypernode_node::settings::mailbox::MailboxChoice;
use hypernode_services::new_node::NewNode;

use crate::cli::input::answer;

const EXPLANATION: [&str; 3] = [
    "When a home gets a new internet address, the members can lose each other. A mailbox prevents that:",
    "while a member is missing, this node leaves its address at ntfy.sh, encrypted. It asks Cloudflare or",
    "Nextcloud what that address is, also when you invite somebody. All three see your address, and no data.",
];

/// Saves the value of `--mailbox`, or else the owner's answer.
pub(super) fn save_choice(
    node: &NewNode,
    given: Option<&MailboxChoice>,
    may_ask: bool,
    out: &mut Output,
) -> Result<(), CommandError> {
    let may_ask = may_ask && given.is_none() && io::stdin().is_terminal() && out.is_terminal();
    let answer = if may_ask { ask(out)? } else { None };
    match given.or(answer.as_ref()) {
        Some(choice) => node.save_mailbox(choice),
        None => Ok(()),
    }
}

/// Returns `None` if nobody answers.
fn ask(out: &mut Output) -> Result<Option<MailboxChoice>, CommandError> {
    for line in EXPLANATION {
        out.line(line)?;
    }
    loop {
        out.text("Use the mailbox? [Y/n] ")?;
        out.flush()?;
        let Some(typed) = answer::read() else {
            out.line("It stays off until you run `hypernode reconnect --mailbox on`.")?;
            return Ok(None);
        };

        let word = match typed.as_str() {
            "" | "y" | "Y" => "on",
            "n" | "N" => "off",
            other => other,
        };
        if let Ok(choice) = MailboxChoice::parse(word) {
            return Ok(Some(choice));
        }
    }
}
