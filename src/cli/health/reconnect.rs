//! `reconnect`: how members find each other after a new internet address.

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::api;
use hypernode_cli_support::text::output::Output;
use hypernode_core::types::text::plain;
use hypernode_node::api_types::{ReconnectChange, ReconnectDocument};

const PATH: &str = "/v1/reconnect";

/// Show or choose how friends find each other after a new internet address, or connect them again
/// with a line.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "reconnect")]
pub(crate) struct Reconnect {
    /// on, off, or the URL of your own ntfy server. With on, the node asks a STUN server for its
    /// address while a member is missing, and leaves it at ntfy.sh, encrypted
    #[argh(option)]
    mailbox: Option<String>,

    /// the name of your home in dynamic DNS, such as anna.example.org; "" removes it
    #[argh(option)]
    name: Option<String>,

    /// print a line with this node's address, for another member to paste
    #[argh(switch)]
    line: bool,

    /// with --line: your internet address; without it, a STUN server is asked
    #[argh(option)]
    address: Option<String>,

    /// the line of another member, which this node then dials
    #[argh(positional)]
    pasted: Vec<String>,
}

impl Reconnect {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        if self.address.is_some() && !self.line {
            return Err(CommandError::usage("--address goes with --line"));
        }
        if self.line && !self.pasted.is_empty() {
            return Err(CommandError::usage(
                "--line prints your own line; leave it out to paste one",
            ));
        }

        let change = ReconnectChange {
            mailbox: self.mailbox,
            name: self.name,
            line_to: self.line.then(|| self.address.unwrap_or_default()),
            paste: (!self.pasted.is_empty()).then(|| self.pasted.join(" ")),
        };
        let answer = if change == ReconnectChange::default() {
            global.client()?.fetch_text(PATH)?
        } else {
            global.client()?.post(PATH, &change)?
        };

        if global.json {
            out.line(answer.trim_end())?;
        } else {
            for line in describe(api::parse(&answer)?) {
                out.line(plain(&line))?;
            }
        }
        Ok(Exit::Done)
    }
}

fn describe(document: ReconnectDocument) -> Vec<String> {
    let ReconnectDocument { mailbox, mailbox_error, name, warning, missing, hosts, .. } = document;
    let hosts = hosts.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    if let Some(card) = document.line {
        return vec![
            format!(
                "This line leads to {hosts}. If your router shows another address, add --address."
            ),
            "Another member pastes it on the page, or runs:".to_owned(),
            format!("hypernode reconnect {card}"),
        ];
    }
    if let Some(member) = document.dialling {
        return vec![format!(
            "This node dials {member} at {hosts}. `hypernode peers` shows the result."
        )];
    }

    let mut lines = Vec::new();
    if let Some(warning) = warning {
        lines.push(format!("warning  {warning}"));
    }
    if !missing.is_empty() {
        let advice = "if they run, the member with the open port sends the others a --line";
        lines.push(format!("missing  {}: {advice}", missing.join(", ")));
    }
    lines.push(format!(
        "mailbox  {}",
        mailbox.as_deref().unwrap_or("off until you give --mailbox on")
    ));
    if let Some(why) = mailbox_error {
        lines.push(format!("         cannot be used: {why}"));
    }
    lines.push(match name {
        Some(name) => format!("name     {name}"),
        None => "name     none".to_owned(),
    });
    lines
}
