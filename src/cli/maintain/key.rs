//! `key new|show|export|import|cold`: manages the key that identifies a node.

use std::io;
use std::path::PathBuf;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::config::Layers;
use hypernode_cli_support::input::{file, network_file, secret};
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_core::types::address::Address;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::network::Network;
use hypernode_node::settings::SettingKey;
use serde::Serialize;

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
    /// the path of a network file: print this address only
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
struct KeyReport {
    file: PathBuf,
    public_key: PublicKey,
    addresses: Vec<NetworkAddress>,
    /// The address on the node's network. Null without a configuration, and with `--network`.
    own: Option<NetworkAddress>,
}

#[derive(Serialize)]
struct NetworkAddress {
    network: String,
    address: Address,
}

impl NetworkAddress {
    fn new(network: Network, key: &PublicKey) -> NetworkAddress {
        NetworkAddress { address: network.address_of(key), network: network.name }
    }
}

impl Key {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        // The subcommands fill these in for the report at the end: the configuration, and the
        // network that --network names.
        let mut layers = None;
        let mut named_network = None;
        let mut key_path = |file: Option<PathBuf>| match file {
            Some(file) => {
                layers = global.config().and_then(|config| Layers::read(Some(config)).ok());
                Ok(file)
            }
            None => Layers::read(global.config()).map(|read| layers.insert(read).key()),
        };

        let (command, file, key) = match self.action {
            Action::New(New { file }) => {
                let file = key_path(file)?;
                let key = secret::generate()?;
                secret::create(&file, &key)?;
                ("key.new", file, key)
            }
            Action::Show(Show { network, file }) => {
                let file = key_path(file)?;
                named_network = network.as_deref().map(network_file::load).transpose()?;
                let key = secret::read(&file)?;
                ("key.show", file, key)
            }
            Action::Export(Export { secret: true, file }) => {
                let key = secret::read(&key_path(file)?)?;
                secret::restrict_to_owner(io::stdout());
                out.text(key.to_pem())?;
                return Ok(Exit::Done);
            }
            Action::Export(Export { secret: false, .. }) => {
                let message = "whoever reads an exported key can sign as this node";
                return Err(CommandError::usage(message)
                    .action("say --secret when you want it, and run it on one machine at a time"));
            }
            Action::Cold(cold) => return cold.run(global, out),
            Action::Import(Import { file }) => {
                let file = key_path(file)?;
                let text = file::read_stdin(STDIN_BYTES_MAX)?;
                let key = secret::parse(&text, "standard input")?;
                secret::create(&file, &key)?;
                print_stderr(
                    "stop the node that used this key before: two that sign with one key are punished",
                );
                ("key.import", file, key)
            }
        };

        let is_named = named_network.is_some();
        let (networks, own_network) = match named_network {
            Some(network) => (vec![network], None),
            None => {
                // A founder makes the key before the network file exists, so a missing one is no
                // error.
                let layers = layers.filter(|layers| layers.raw.get(SettingKey::Network).is_some());
                let own_network = layers.and_then(|layers| layers.network().ok());
                (vec![Network::main(), Network::test()], own_network)
            }
        };

        let public_key = key.public();
        let addresses =
            networks.into_iter().map(|network| NetworkAddress::new(network, &public_key)).collect();
        let own = own_network.map(|network| NetworkAddress::new(network, &public_key));
        let report = KeyReport { file, public_key, addresses, own };

        if global.json {
            out.json(command, &report)?;
            return Ok(Exit::Done);
        }

        out.line(format_args!("key file    {}", report.file.display()))?;
        out.line(format_args!("public key  {}", report.public_key))?;
        let named = if is_named { report.addresses.first() } else { None };
        if let Some(NetworkAddress { network, address }) = named.or(report.own.as_ref()) {
            out.line(format_args!("address     {address} ({network})"))?;
        }
        Ok(Exit::Done)
    }
}
