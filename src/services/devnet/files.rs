//! The files of a devnet: keys, a network file, and a configuration for each node, all below one
//! directory.

use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};

use hypernode_core::types::address::Address;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::hex;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::network::{Network, Profile, Source};

use super::directory::Directory;
use super::ledger::{self, LEDGER_FILE};
use crate::base::exit::Exit;
use crate::base::failure::Failure;
use crate::base::input::config::{CONFIG_FILE_NAME, PORT};
use crate::base::input::file::write_failure;
use crate::base::input::{network_file, secret, sign_state};
use crate::settings::value::ETCD_PORT;

pub(crate) const NETWORK_FILE: &str = "network.toml";
/// How many random loopback subnets are tried. Nearly all of the 64,516 are free.
const SUBNET_ATTEMPTS: usize = 16;

/// The size and timing of a new devnet.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NetworkOptions {
    pub nodes: u8,
    pub slot_seconds: u64,
    pub slots: u32,
    /// Whether a PoW ledger says who is registered.
    pub ledger: bool,
}

/// The network and the nodes that a devnet's directory holds.
#[derive(Debug)]
pub(crate) struct DevnetFiles {
    pub network: Network,
    pub nodes: Vec<DevnetNode>,
}

/// One node of a devnet.
#[derive(Debug, Clone)]
pub(crate) struct DevnetNode {
    /// `node-K`, K from 1.
    pub name: String,
    pub dir: PathBuf,
    pub endpoint: Endpoint,
    pub address: Address,
}

impl DevnetNode {
    /// The path of the node's configuration.
    pub(crate) fn config(&self) -> PathBuf {
        self.dir.join(CONFIG_FILE_NAME)
    }

    /// The path of the node's API socket.
    pub(crate) fn socket(&self) -> PathBuf {
        self.dir.join("api.sock")
    }

    /// The node's HTTP address, unless its configuration sets another.
    pub(crate) fn http(&self) -> Endpoint {
        Endpoint { port: self.endpoint.port + 1, ..self.endpoint }
    }

    /// The address of the devnet's own service, if this node monitors it.
    pub(crate) fn sample_service(&self) -> Endpoint {
        Endpoint { port: self.endpoint.port + 2, ..self.endpoint }
    }

    /// The address on which the node serves etcd's clients, if that is enabled.
    pub(crate) fn etcd(&self) -> Endpoint {
        Endpoint { port: ETCD_PORT, ..self.endpoint }
    }

    pub(crate) fn sign_state_dir(&self) -> PathBuf {
        self.dir.join("sign")
    }

    /// The path of the node's log.
    pub(crate) fn log(&self) -> PathBuf {
        self.dir.join("node.log")
    }

    /// The directory with the node's database and its lock.
    pub(crate) fn database(&self) -> PathBuf {
        self.dir.join("data/chain")
    }

    fn new(root: &Path, network: &Network, number: usize) -> DevnetNode {
        let founder = &network.founders[number];
        let name = node_name(number);
        DevnetNode {
            dir: root.join(&name),
            name,
            // The endpoint is missing only if somebody has edited the network file.
            endpoint: founder
                .endpoint
                .unwrap_or(Endpoint { ip: Ipv4Addr::LOCALHOST.into(), port: PORT }),
            address: network.address_of(&founder.public_key),
        }
    }
}

fn node_name(number: usize) -> String {
    format!("node-{}", number + 1)
}

/// Whether a devnet gives this name to something in its directory.
pub(super) fn is_made_by_devnet(name: &str) -> bool {
    let is_node = name.strip_prefix("node-").is_some_and(|number| number.parse::<u8>().is_ok());
    let is_ledger = name
        .strip_prefix(LEDGER_FILE)
        .is_some_and(|end| ["", "-journal", "-wal", "-shm"].contains(&end));
    is_node || is_ledger || name == NETWORK_FILE
}

impl DevnetFiles {
    /// Creates a devnet whose round 0 starts at `origin`, and deletes the previous one.
    pub(crate) fn make(
        directory: &Directory,
        options: NetworkOptions,
        origin: Timestamp,
    ) -> Result<DevnetFiles, Failure> {
        let root = directory.path();
        let last = root.join(node_name(usize::from(options.nodes) - 1));
        directory.check_socket_path_length(&last.join("api.sock"))?;
        directory.clear(is_made_by_devnet)?;
        let net = pick_subnet(options.nodes)?;
        let mut founders = Vec::new();
        for number in 0..options.nodes {
            let dir = root.join(node_name(usize::from(number)));
            fs::create_dir(&dir).map_err(|error| write_failure(&dir, &error))?;
            let key = secret::generate()?;
            secret::create(&dir.join("key.pem"), &key)?;
            founders.push((key.public(), endpoint(net, number)));
        }
        let text = network_text(options, origin, &founders)?;
        write(&root.join(NETWORK_FILE), &text)?;
        let files = DevnetFiles::read(directory)?;
        if options.ledger {
            let nodes: Vec<_> = files.nodes.iter().map(|it| (it.endpoint, it.address)).collect();
            ledger::create_ledger(&root.join(LEDGER_FILE), &files.network, &nodes)?;
        }
        for (member, founder) in files.nodes.iter().zip(&files.network.founders) {
            sign_state::begin(&member.sign_state_dir(), &files.network, founder.public_key)?;
        }
        Ok(files)
    }

    /// Loads the devnet in a directory, and rewrites its nodes' configurations.
    pub(crate) fn read(directory: &Directory) -> Result<DevnetFiles, Failure> {
        let root = directory.path();
        let network = network_file::load_file(&root.join(NETWORK_FILE))?;
        let nodes: Vec<DevnetNode> = (0..network.founders.len())
            .map(|number| DevnetNode::new(root, &network, number))
            .collect();
        for member in &nodes {
            write(&member.config(), &config_text(member, network.source))?;
        }
        Ok(DevnetFiles { network, nodes })
    }
}

/// R and S in a devnet's addresses, 127.R.S.K.
type Subnet = (u8, u8);

fn endpoint((r, s): Subnet, number: u8) -> Endpoint {
    Endpoint { ip: Ipv4Addr::new(127, r, s, number + 1).into(), port: PORT }
}

/// Picks a random loopback subnet whose ports are free, so that several devnets can run at once.
fn pick_subnet(nodes: u8) -> Result<Subnet, Failure> {
    for _ in 0..SUBNET_ATTEMPTS {
        let [r, s] = secret::random::<2>()?.map(|byte| byte % 254 + 1);
        let is_free = |number| {
            let Endpoint { ip, port } = endpoint((r, s), number);
            TcpListener::bind((ip, port)).is_ok()
        };
        if (0..nodes).all(is_free) {
            return Ok((r, s));
        }
    }
    let message = format!("no loopback addresses are free on port {PORT}");
    Err(Failure::new(Exit::Failed, "addresses", message)
        .action("look which process listens on all addresses of this port"))
}

fn network_text(
    options: NetworkOptions,
    origin: Timestamp,
    founders: &[(PublicKey, Endpoint)],
) -> Result<String, Failure> {
    let source = if options.ledger { "ledger" } else { "members" };
    let mut text = format!(
        r#"# The network of a devnet, made by `hypernode devnet` (docs/protocol.md §2).
name = "devnet"
origin = {origin}
slot_seconds = {slot}
slots = {slots}
seal_slots = 1
source = "{source}"

[constants]
clock = "local"
forge_peers_min = 0
"#,
        origin = origin.0 / 1000,
        slot = options.slot_seconds,
        slots = options.slots,
    );
    if !options.ledger {
        text.insert_str(0, &Profile::Devnet.line());
    } else {
        // The controller's address is random, since a devnet never signs with its key.
        let controller = hex::encode(&secret::random::<28>()?);
        text += &format!(
            "\n[ledger]\ndepth = 2\nstep = 1\nfirst_height = 1\ncontroller = \"{controller}\"\n\
             addresses = \"all\"\n"
        );
    }
    for (number, (key, endpoint)) in founders.iter().enumerate() {
        let name = node_name(number);
        text += &format!(
            "\n[[founders]]\nname = \"{name}\"\npublic_key = \"{key}\"\nendpoint = \"{endpoint}\"\n"
        );
    }
    Ok(text)
}

fn config_text(member: &DevnetNode, source: Source) -> String {
    let ledger = match source {
        Source::Members => String::new(),
        Source::Ledger => format!("ledger = \"../{LEDGER_FILE}\"\n"),
    };
    format!(
        r#"# {name} of a devnet, made by `hypernode devnet`.
network = "../{NETWORK_FILE}"
listen = "{endpoint}"
key = "key.pem"
data_dir = "data"
sign_dir = "sign"
api_socket = "api.sock"
{ledger}lives_with = {process}
"#,
        name = member.name,
        endpoint = member.endpoint,
        process = std::process::id(),
    )
}

fn write(path: &Path, text: &str) -> Result<(), Failure> {
    // Scripts read these files while a devnet starts.
    let draft = path.with_extension("new");
    fs::write(&draft, text)
        .and_then(|()| fs::rename(&draft, path))
        .map_err(|error| write_failure(path, &error))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::input::config::Layers;

    #[test]
    fn devnet_files_have_protocol_parameters_and_can_be_read_again() {
        let folder = tempfile::tempdir().expect("a folder");
        let directory = Directory::open(&folder.path().join("net")).expect("it is made");
        let options = NetworkOptions { nodes: 3, slot_seconds: 2, slots: 5, ledger: false };
        let files =
            DevnetFiles::make(&directory, options, Timestamp::from_secs(1_800_000_000)).unwrap();
        let network = &files.network;
        let (constants, parameters) = (&network.constants, &network.parameters);
        assert_eq!(network.clock.origin, Timestamp::from_secs(1_800_000_000));
        assert_eq!((network.clock.slots, network.clock.seal_slots, network.prefix()), (5, 1, 0x7f));
        assert_eq!(
            (constants.messages_min, constants.senders_min, parameters.messages_max),
            (0, 0, 1000)
        );
        assert_eq!(
            (parameters.tests_per_slot, parameters.dial_count, constants.forge_peers_min),
            (2, 4, 0)
        );
        assert_eq!((parameters.activity_rounds, parameters.voting_rounds), (1, 20));
        assert_eq!(files.nodes.len(), 3);
        for (number, member) in files.nodes.iter().enumerate() {
            assert_eq!(member.name, format!("node-{}", number + 1));
            let config = Layers::read(Some(&member.config())).and_then(|layers| layers.settings());
            let config = config.expect("the configuration is right");
            assert_eq!(*config.network, files.network);
            assert_eq!(config.listen, member.endpoint);
            assert_eq!(config.api_socket, member.socket());
            assert_eq!(config.lives_with, Some(std::process::id()));
            let key = secret::read(&config.key).expect("its key").public();
            assert_eq!(network.address_of(&key), member.address);
            assert!(member.endpoint.ip.to_string().ends_with(&format!(".{}", number + 1)));
        }
        let again = DevnetFiles::read(&directory).expect("it stands there");
        assert_eq!(again.network, files.network);
        let fresh =
            DevnetFiles::make(&directory, options, Timestamp::from_secs(1_800_000_000)).unwrap();
        assert_ne!(fresh.network.founders, files.network.founders);
    }
}
