//! `key new|show|export|import|cold`: manages the key that identifies a node.

use std::io;
use std::path::{Path, PathBuf};

use argh::{ArgsInfo, FromArgs};
use hypernode_core::types::address::Address;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::network::Network;
use serde::Serialize;

use crate::base::exit::Exit;
use crate::base::failure::{CommandResult, Failure};
use crate::base::input::config::Layers;
use crate::base::input::{file, network_file, secret};
use crate::base::text::output::{Output, print_stderr};
use crate::cli::global_options::GlobalOptions;

mod cold;

/// The most bytes that `key import` reads from standard input.
const STDIN_BYTES_MAX: u64 = 4096;

/// Make, show, export or import the key of a node, or make a cold key.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "key")]
pub(crate) struct Key {
    #[argh(subcommand)]
    pub action: Action,
}

#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand)]
pub(crate) enum Action {
    New(New),
    Show(Show),
    Export(Export),
    Import(Import),
    Cold(cold::Cold),
}

/// Make a new key file, readable by its owner only; one that exists is never overwritten.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "new")]
pub(crate) struct New {
    /// the key file
    #[argh(positional)]
    pub file: Option<PathBuf>,
}

/// Print the public key of a key file and its addresses.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "show")]
pub(crate) struct Show {
    /// main, test, or the path of a network file: print this address only
    #[argh(option)]
    pub network: Option<String>,

    /// the key file
    #[argh(positional)]
    pub file: Option<PathBuf>,
}

/// Write the secret key to standard output, as PKCS#8 PEM.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "export")]
pub(crate) struct Export {
    /// yes, print the secret: whoever reads it can sign as this node
    #[argh(switch)]
    pub secret: bool,

    /// the key file
    #[argh(positional)]
    pub file: Option<PathBuf>,
}

/// Read a secret key (PKCS#8 PEM) from standard input into a new key file.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "import")]
pub(crate) struct Import {
    /// the key file
    #[argh(positional)]
    pub file: Option<PathBuf>,
}

#[derive(Serialize)]
struct Report {
    file: PathBuf,
    public_key: PublicKey,
    addresses: Vec<NetworkAddress>,
}

#[derive(Serialize)]
struct NetworkAddress {
    network: String,
    address: Address,
}

impl Key {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        match self.action {
            Action::New(New { file }) => {
                let file = resolve_key_path(file, global.config())?;
                let key = secret::generate()?;
                secret::create(&file, &key)?;
                show(out, "key.new", global.json, file, key.public(), built_in_networks())
            }
            Action::Show(Show { network, file }) => {
                let file = resolve_key_path(file, global.config())?;
                let networks = match network {
                    Some(network) => vec![network_file::load(&network)?],
                    None => built_in_networks(),
                };
                let key = secret::read(&file)?;
                show(out, "key.show", global.json, file, key.public(), networks)
            }
            Action::Export(Export { secret: true, file }) => {
                let key = secret::read(&resolve_key_path(file, global.config())?)?;
                secret::restrict_to_owner(io::stdout());
                out.text(key.to_pem())?;
                Ok(Exit::Done)
            }
            Action::Export(Export { secret: false, .. }) => {
                let message = "whoever reads an exported key can sign as this node";
                Err(Failure::usage(message)
                    .action("say --secret when you want it, and run it on one machine at a time"))
            }
            Action::Cold(cold) => cold.run(global, out),
            Action::Import(Import { file }) => {
                let file = resolve_key_path(file, global.config())?;
                let text = file::read_stdin(STDIN_BYTES_MAX)?;
                let key = secret::parse(&text, "standard input")?;
                secret::create(&file, &key)?;
                print_stderr(
                    "stop the node that used this key before: two that sign with one key are punished",
                );
                show(out, "key.import", global.json, file, key.public(), built_in_networks())
            }
        }
    }
}

fn resolve_key_path(file: Option<PathBuf>, config: Option<&Path>) -> Result<PathBuf, Failure> {
    match file {
        Some(file) => Ok(file),
        None => Ok(Layers::read(config)?.key()),
    }
}

fn built_in_networks() -> Vec<Network> {
    vec![Network::main(), Network::test()]
}

fn show(
    out: &mut Output,
    command: &str,
    json: bool,
    file: PathBuf,
    public_key: PublicKey,
    networks: Vec<Network>,
) -> CommandResult {
    let addresses = networks
        .into_iter()
        .map(|network| NetworkAddress {
            address: network.address_of(&public_key),
            network: network.name,
        })
        .collect();
    let report = Report { file, public_key, addresses };
    if json {
        out.json(command, &report)?;
        return Ok(Exit::Done);
    }
    out.line(format_args!("key file    {}", report.file.display()))?;
    out.line(format_args!("public key  {}", report.public_key))?;
    for NetworkAddress { network, address } in &report.addresses {
        out.line(format_args!("address     {address} ({network})"))?;
    }
    Ok(Exit::Done)
}
