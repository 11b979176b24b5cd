//! `init`: a key, a configuration and directories for a node; and what to do next.

use std::path::{Path, PathBuf};

use argh::{ArgsInfo, FromArgs};
use hypernode_core::types::address::Address;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::network::{Network, Source};
use serde::Serialize;

use super::launch;
use super::new_node::{NewNode, absolute, default_listen, warn_if_contact_is_not_public};
use crate::base::exit::Exit;
use crate::base::failure::{CommandResult, Failure};
use crate::base::input::{config, network_file};
use crate::base::text::output::Output;
use crate::cli::global_options::GlobalOptions;
use crate::settings::contact::parse_contact;

/// Make a key, a configuration and the directories of a node. Nothing that exists is overwritten; a
/// key that is there already is used.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "init")]
pub(crate) struct Init {
    /// main, test, or the path of a network file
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

#[derive(Serialize)]
struct Report {
    network: String,
    config: PathBuf,
    key: PathBuf,
    /// Whether the key was there before.
    key_kept: bool,
    public_key: PublicKey,
    address: Address,
    /// Whether the key is one of the network's founders.
    founder: bool,
}

impl Init {
    /// Makes everything that is missing, the configuration last: a node whose configuration exists
    /// is complete.
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let network = network_file::load(&self.network)?;
        if self.ledger.is_some() && network.source != Source::Ledger {
            return Err(
                Failure::usage("this network has no PoW ledger").action("leave out --ledger")
            );
        }
        let mut node = NewNode::prepare_unconfigured(self.dir.as_deref())?;
        node.ledger = self.ledger.as_deref().map(absolute).transpose()?;
        let founder = network.founders.iter().find(|it| it.public_key == node.public_key);
        let listen = default_listen(&network, &node.public_key);
        node.finish(
            &network,
            &network_config_value(&self.network)?,
            listen,
            &[],
            self.contact.as_ref(),
        )?;
        node.warn_about_ledger();
        let report = Report {
            address: network.address_of(&node.public_key),
            public_key: node.public_key,
            founder: founder.is_some(),
            config: node.config,
            key: node.key,
            key_kept: node.key_existed,
            network: self.network,
        };
        if global.json {
            out.json("init", &report)?;
        } else {
            warn_if_contact_is_not_public(self.contact.as_ref(), out)?;
            print(&report, &network, out)?;
        }
        Ok(Exit::Done)
    }
}

/// How a configuration names a network: a file by its absolute path.
fn network_config_value(choice: &str) -> Result<String, Failure> {
    match choice {
        "main" | "test" => Ok(choice.to_owned()),
        path => Ok(absolute(Path::new(path))?.to_string_lossy().into_owned()),
    }
}

fn print(report: &Report, network: &Network, out: &mut Output) -> Result<(), Failure> {
    let kept = if report.key_kept { " (was there, kept)" } else { "" };
    out.line(format_args!("configuration  {}", report.config.display()))?;
    out.line(format_args!("key            {}{kept}", report.key.display()))?;
    out.line(format_args!("public key     {}", report.public_key))?;
    out.line(format_args!("address        {}", report.address))?;
    out.line("")?;
    let next = match report.config == Path::new(config::FILE) {
        true => "sudo systemctl start hypernode".to_owned(),
        false => launch::start_command_text(&report.config),
    };
    if network.founders.is_empty() {
        out.line(format_args!(
            "Network {} is not launched yet. `hypernode devnet` makes a private network to try.",
            network.name
        ))?;
    } else if report.founder {
        out.line(format_args!("This key is a founder of {}.", network.name))?;
        out.line(format_args!("Next: {next}"))?;
    } else {
        out.line(format_args!(
            "This key is no founder of {}: the node follows the network until it is registered.",
            network.name
        ))?;
        out.line(format_args!("Next: {next}"))?;
        if network.source == Source::Members {
            let key = report.public_key;
            let unless =
                if report.key_kept { "Unless this key is a member already," } else { "Then" };
            out.line(format_args!(
                "{unless} ask the members to run: hypernode members admit NAME {key}"
            ))?;
        }
    }
    out.line("Keep a copy of the key file where nobody else can read it.")
}
