//! The files of a devnet: keys, a network file, and a configuration for each node, all below one
//! directory.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::config::{CONFIG_FILE_NAME, PORT};
use hypernode_cli_support::input::file::write_failure;
use hypernode_cli_support::input::{network_file, secret, sign_state};
use hypernode_core::types::address::Address;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::hex;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::name::Name;
use hypernode_core::types::network::{LedgerReader, Network, Profile, Source};
use hypernode_node::disk::directory::folder_of;
use hypernode_node::settings::value::ETCD_PORT;

use super::directory::Directory;
use super::ledger::{self, Holder, LEDGER_FILE, owner_address};

pub const NETWORK_FILE: &str = "network.toml";
const KEY_FILE: &str = "key.pem";
/// The only restart key of a coin's devnet, with which a keeper can rehearse.
const RESTART_KEY_FILE: &str = "restart.pem";
/// How many random loopback subnets are tried. Nearly all of the 64,516 are free.
const SUBNET_ATTEMPTS: usize = 16;
/// The index of the new board in a coin's devnet. Commands ask the first node by default.
pub(super) const NEWCOMER: usize = 0;
/// The weights in a coin's devnet. The newcomer's is high, so that it is drawn in 11 of 12 rounds.
/// Each is below a third of the sum, so that seals go on whichever node the user ends.
pub const COIN_WEIGHTS: [u8; 6] = [3, 1, 2, 1, 1, 2];
/// How many founders of a coin's devnet are readers. Of three, one may fail.
const READERS: usize = 3;

/// The size and timing of a new devnet.
#[derive(Debug, Clone, Copy)]
pub struct NetworkOptions {
    pub nodes: u8,
    pub slot_seconds: u64,
    pub slots: u32,
    pub kind: Kind,
}

/// How the nodes of a devnet become members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// All are founders, and there is no ledger.
    Members,
    /// All are founders, and are registered on a PoW ledger with equal stakes.
    Ledger,
    /// The first node has no ledger, and registers while the network runs. The others are
    /// registered founders with different stakes.
    Coin,
}

impl Kind {
    pub fn of(network: &Network) -> Kind {
        let first_name = network.founders.first().and_then(|founder| founder.name);
        let first_name = first_name.map(|name| name.to_string());
        match network.source {
            Source::Members => Kind::Members,
            Source::Ledger if first_name == Some(node_name(NEWCOMER + 1)) => Kind::Coin,
            Source::Ledger => Kind::Ledger,
        }
    }

    fn is_founder(self, number: usize) -> bool {
        self != Kind::Coin || number != NEWCOMER
    }

    fn weight(self, number: usize) -> u8 {
        match self {
            Kind::Coin => COIN_WEIGHTS.get(number).copied().unwrap_or(1),
            Kind::Members | Kind::Ledger => 1,
        }
    }
}

/// The network and the nodes that a devnet's directory holds.
#[derive(Debug)]
pub struct DevnetFiles {
    pub kind: Kind,
    pub network: Network,
    pub nodes: Vec<DevnetNode>,
}

/// One node of a devnet.
#[derive(Debug, Clone)]
pub struct DevnetNode {
    /// `node-K`, K from 1.
    pub name: String,
    pub dir: PathBuf,
    pub endpoint: Endpoint,
    pub public_key: PublicKey,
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

    pub(crate) fn data_dir(&self) -> PathBuf {
        self.dir.join("data")
    }

    /// The directory with the node's database and its lock.
    pub(crate) fn database(&self) -> PathBuf {
        self.data_dir().join("chain")
    }
}

/// The name and the key of the new board, if `config` is that of a node in a coin's devnet.
pub fn find_newcomer(network: &Network, config: &Path) -> Option<(Name, PublicKey)> {
    if Kind::of(network) != Kind::Coin {
        return None;
    }
    let name = node_name(NEWCOMER);
    let key = secret::read(&folder_of(config).join("..").join(&name).join(KEY_FILE)).ok()?;
    Some((Name::parse(&name).ok()?, key.public()))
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
    is_node || is_ledger || name == NETWORK_FILE || name == RESTART_KEY_FILE
}

impl DevnetFiles {
    /// Creates a devnet whose round 0 starts at `origin`, and deletes the previous one.
    pub(crate) fn make(
        directory: &Directory,
        options: NetworkOptions,
        origin: Timestamp,
    ) -> Result<DevnetFiles, CommandError> {
        let root = directory.path();
        let last_node_dir = root.join(node_name(usize::from(options.nodes) - 1));
        directory.check_socket_path_length(&last_node_dir.join("api.sock"))?;
        directory.clear(is_made_by_devnet)?;

        let subnet = pick_subnet(options.nodes)?;
        let mut nodes = Vec::new();
        for number in 0..options.nodes {
            let dir = root.join(node_name(usize::from(number)));
            fs::create_dir(&dir).map_err(|error| write_failure(&dir, &error))?;
            let key = secret::generate()?;
            secret::create(&dir.join(KEY_FILE), &key)?;
            nodes.push((key.public(), endpoint(subnet, number)));
        }

        let mut network = new_network(options, origin, &nodes)?;
        if options.kind == Kind::Coin {
            let key = secret::generate()?;
            secret::create(&root.join(RESTART_KEY_FILE), &key)?;
            network.set_restart_keys(vec![key.public()]).expect("a coin's network takes one");
        }
        let network = network.to_toml();
        let text = format!("# The network of a devnet, made by `hypernode devnet`.\n{network}");
        write(&root.join(NETWORK_FILE), &text)?;

        let files = DevnetFiles::read(directory)?;
        if files.kind != Kind::Members {
            let holders = files.nodes.iter().enumerate().map(|(number, node)| Holder {
                owner: owner_address(&node.public_key),
                weight: files.kind.weight(number),
                registration: files
                    .kind
                    .is_founder(number)
                    .then(|| format!("{}:{}", node.endpoint, node.address)),
            });
            let holders: Vec<Holder> = holders.collect();
            ledger::create_ledger(&root.join(LEDGER_FILE), &files.network, &holders)?;
        }

        for member in &files.nodes {
            sign_state::begin(&member.sign_state_dir(), &files.network, member.public_key)?;
        }
        Ok(files)
    }

    /// Loads the devnet in a directory, and rewrites its nodes' configurations.
    pub fn read(directory: &Directory) -> Result<DevnetFiles, CommandError> {
        let root = directory.path();
        let network = network_file::load_file(&root.join(NETWORK_FILE))?;
        let kind = Kind::of(&network);
        // An endpoint is missing only if somebody has edited the network file.
        let fallback = Endpoint { ip: Ipv4Addr::LOCALHOST.into(), port: PORT };
        let founders = network.founders.iter();
        let mut keys: Vec<_> = founders
            .map(|founder| (founder.public_key, founder.endpoint.unwrap_or(fallback)))
            .collect();
        if kind == Kind::Coin {
            let key = secret::read(&root.join(node_name(NEWCOMER)).join(KEY_FILE))?.public();
            // The newcomer is not in the network file. It has the founders' subnet.
            let (_, founder_endpoint) = keys[0];
            let newcomer_endpoint = match founder_endpoint.ip {
                IpAddr::V4(ip) => endpoint((ip.octets()[1], ip.octets()[2]), 0),
                IpAddr::V6(_) => fallback,
            };
            keys.insert(NEWCOMER, (key, newcomer_endpoint));
        }
        let mut nodes = Vec::new();
        for (number, (public_key, endpoint)) in keys.into_iter().enumerate() {
            let name = node_name(number);
            let address = network.address_of(&public_key);
            let node = DevnetNode { dir: root.join(&name), name, endpoint, public_key, address };
            write(&node.config(), &config_text(&node, kind, number))?;
            nodes.push(node);
        }
        Ok(DevnetFiles { kind, network, nodes })
    }
}

/// R and S in a devnet's addresses, 127.R.S.K.
type Subnet = (u8, u8);

fn endpoint((r, s): Subnet, number: u8) -> Endpoint {
    Endpoint { ip: Ipv4Addr::new(127, r, s, number + 1).into(), port: PORT }
}

/// Picks a random loopback subnet whose ports are free, so that several devnets can run at once.
fn pick_subnet(nodes: u8) -> Result<Subnet, CommandError> {
    for _ in 0..SUBNET_ATTEMPTS {
        let [r, s] = secret::random::<2>()?.map(|byte| byte % 254 + 1);
        let are_all_free = (0..nodes).all(|number| {
            let Endpoint { ip, port } = endpoint((r, s), number);
            TcpListener::bind((ip, port)).is_ok()
        });
        if are_all_free {
            return Ok((r, s));
        }
    }
    let message = format!("no loopback addresses are free on port {PORT}");
    Err(CommandError::new(Exit::Failed, "addresses", message)
        .action("look which process listens on all addresses of this port"))
}

fn new_network(
    options: NetworkOptions,
    origin: Timestamp,
    nodes: &[(PublicKey, Endpoint)],
) -> Result<Network, CommandError> {
    const VALID: &str = "the options are within the bounds of a network file";
    let mut network = Network::parse(&network_text(options, origin, nodes)?).expect(VALID);
    if options.kind == Kind::Coin {
        let readers = nodes.iter().skip(NEWCOMER + 1).take(READERS);
        let readers = readers.map(|(key, at)| LedgerReader::new(*key, HostPort::Ip(*at)));
        network.set_readers(readers.collect()).expect(VALID);
    }
    let network = match options.kind {
        Kind::Members => network
            .with_todays_rules(Profile::Devnet)
            .and_then(|network| network.with_private_records()),
        Kind::Ledger | Kind::Coin => network.with_todays_rules(Profile::Ledger),
    };
    Ok(network.expect(VALID))
}

fn network_text(
    options: NetworkOptions,
    origin: Timestamp,
    nodes: &[(PublicKey, Endpoint)],
) -> Result<String, CommandError> {
    let source = if options.kind == Kind::Members { "members" } else { "ledger" };
    let mut text = format!(
        r#"name = "devnet"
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
    if options.kind != Kind::Members {
        // The controller's address is random, since a devnet never signs with its key.
        let controller = hex::encode(&secret::random::<28>()?);
        text += &format!(
            "\n[ledger]\ndepth = 2\nstep = 1\nfirst_height = 1\ncontroller = \"{controller}\"\n\
             addresses = \"all\"\n"
        );
    }
    let founders = nodes.iter().enumerate().filter(|(number, _)| options.kind.is_founder(*number));
    for (number, (key, endpoint)) in founders {
        let name = node_name(number);
        let weight = options.kind.weight(number);
        text += &format!(
            "\n[[founders]]\nname = \"{name}\"\npublic_key = \"{key}\"\nweight = {weight}\n\
             endpoint = \"{endpoint}\"\n"
        );
    }
    Ok(text)
}

fn config_text(member: &DevnetNode, kind: Kind, number: usize) -> String {
    let ledger = match kind {
        Kind::Members => String::new(),
        Kind::Coin if number == NEWCOMER => {
            format!("owner = \"{}\"\n", owner_address(&member.public_key))
        }
        Kind::Coin | Kind::Ledger => format!("ledger = \"../{LEDGER_FILE}\"\n"),
    };
    let list = if kind == Kind::Members { "" } else { "public_list = \"on\"\n" };
    format!(
        r#"# {name} of a devnet, made by `hypernode devnet`.
network = "../{NETWORK_FILE}"
listen = "{endpoint}"
key = "{KEY_FILE}"
data_dir = "data"
sign_dir = "sign"
api_socket = "api.sock"
{ledger}{list}lives_with = {process}
"#,
        name = member.name,
        endpoint = member.endpoint,
        process = std::process::id(),
    )
}

fn write(path: &Path, text: &str) -> Result<(), CommandError> {
    // Scripts read these files while a devnet starts.
    let draft = path.with_extension("new");
    fs::write(&draft, text)
        .and_then(|()| fs::rename(&draft, path))
        .map_err(|error| write_failure(path, &error))
}

#[cfg(test)]
mod tests {
    use hypernode_cli_support::input::config::Layers;
    use hypernode_core::types::network::SLOTS_MAX;

    use super::*;

    #[test]
    fn devnet_files_have_protocol_parameters_and_can_be_read_again() {
        let folder = tempfile::tempdir().expect("a folder");
        let directory = Directory::open(&folder.path().join("net")).expect("it is made");
        let options = NetworkOptions { nodes: 3, slot_seconds: 2, slots: 5, kind: Kind::Members };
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

    #[test]
    fn each_kind_has_todays_rules_and_is_recognised_in_its_directory() {
        let folder = tempfile::tempdir().expect("a folder");
        let directory = Directory::open(folder.path()).expect("it is empty");
        for kind in [Kind::Members, Kind::Ledger, Kind::Coin] {
            for (nodes, slot_seconds, slots) in [(2, 1, 1), (7, 86_400, SLOTS_MAX)] {
                let options = NetworkOptions { nodes, slot_seconds, slots, kind };
                let origin = Timestamp::from_secs(1_800_000_000);
                let files = DevnetFiles::make(&directory, options, origin).unwrap();
                let rules = files.network.genesis_rules().expect("it has today's rules");
                assert_eq!(rules.is_private(), kind == Kind::Members);
                assert_eq!((files.kind, files.nodes.len()), (kind, usize::from(nodes)));
                assert_eq!(files.network.readers().is_empty(), kind != Kind::Coin);
                let first = fs::read_to_string(files.nodes[0].config()).unwrap();
                assert_eq!(first.contains(LEDGER_FILE), kind == Kind::Ledger);
                assert!(first.contains(".1:6969"), "{first}");
            }
        }
    }
}
