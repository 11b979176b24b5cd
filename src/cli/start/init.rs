//! `init`: a key, a configuration and directories for a node; and what to do next.

use std::path::{Path, PathBuf};

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::{config, network_file};
use hypernode_cli_support::text::output::{Output, escape_path, print_stderr};
use hypernode_core::types::contact::Contact;
use hypernode_core::types::network::{Network, Source};
use hypernode_node::settings::contact::parse_contact;
use hypernode_services::new_node::{NewNode, NodeOptions, absolute, contact_warning, systemd};

use super::hints;

/// Make a key, a configuration and the directories of a node. Nothing that exists is overwritten; a
/// key that is there already is used.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "init")]
pub(crate) struct Init {
    /// the path of a network file
    #[argh(option)]
    pub network: String,

    /// the file of the coin's PoW ledger, if this node is to read it
    #[argh(option)]
    pub ledger: Option<PathBuf>,

    /// where you are told when this node fails: a mail address, or a page such as
    /// https://ntfy.sh/a-long-name
    #[argh(option, from_str_fn(parse_contact))]
    pub contact: Option<Contact>,

    /// everything in this one directory; otherwise where an installed node has it (/etc/hypernode,
    /// /var/lib/hypernode …)
    #[argh(option)]
    pub dir: Option<PathBuf>,
}

impl Init {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let network = network_file::load(&self.network)?;
        if network.founders.is_empty() {
            let message =
                format!("network {} has no founders, so no node can run on it", network.name);
            return Err(CommandError::usage(message).action(
                "name the file of a launched network, or make one with `hypernode network new`. \
                 `hypernode devnet` runs one to try",
            ));
        }
        if self.ledger.is_some() && network.source != Source::Ledger {
            return Err(
                CommandError::usage("this network has no PoW ledger").action("leave out --ledger")
            );
        }
        let ledger = self.ledger.as_deref().map(absolute).transpose()?;
        let options =
            NodeOptions { dir: self.dir, contact: self.contact, ledger, ..NodeOptions::default() };
        let node = NewNode::prepare_unconfigured(options)?;
        let outcome = node.init(&network, &self.network)?;
        hints::warn_about_ledger(&node);
        warn_of_reader_without_ledger(&node, &network);
        if global.json {
            out.json("init", &outcome)?;
        } else {
            print(&node, &network, out)?;
        }
        Ok(Exit::Done)
    }
}

/// Warns if the node has a reader's key but no ledger. The setting `ledger` is easily forgotten
/// when a reader moves to another machine.
fn warn_of_reader_without_ledger(node: &NewNode, network: &Network) {
    if node.options.ledger.is_none()
        && network.readers().iter().any(|reader| reader.key == node.public_key)
    {
        print_stderr(format_args!(
            "warning: this key is one of the network's readers, so the node needs the coin's ledger. \
             Add the line ledger = \"FILE\" to {}. Until then it alerts, and cannot pay",
            escape_path(&node.config)
        ));
    }
}

fn print(node: &NewNode, network: &Network, out: &mut Output) -> Result<(), CommandError> {
    if let Some(warning) = node.options.contact.as_ref().and_then(contact_warning) {
        out.line(warning)?;
    }

    let kept = if node.key_existed { " (was there, kept)" } else { "" };
    out.line(format_args!("configuration  {}", node.config.display()))?;
    out.line(format_args!("key            {}{kept}", node.key.display()))?;
    out.line(format_args!("public key     {}", node.public_key))?;
    out.line(format_args!("address        {}", network.address_of(&node.public_key)))?;
    out.line("")?;

    let start_command = if node.config == Path::new(config::FILE) {
        "sudo systemctl start hypernode".to_owned()
    } else {
        systemd::start_command_text(&node.config)
    };
    if node.is_founder(network) {
        out.line(format_args!("This key is a founder of {}.", network.name))?;
        out.line(format_args!("Next: {start_command}"))?;
    } else {
        out.line(format_args!(
            "This key is no founder of {}: the node follows the network until it is registered.",
            network.name
        ))?;
        out.line(format_args!("Next: {start_command}"))?;
        if network.source == Source::Members {
            let key = node.public_key;
            let unless =
                if node.key_existed { "Unless this key is a member already," } else { "Then" };
            out.line(format_args!(
                "{unless} ask the members to run: hypernode members admit NAME {key}"
            ))?;
        }
    }

    out.line("Keep a copy of the key file where nobody else can read it.")
}
