//! What a node says when its directories, sockets or clock are not what they should be: what is
//! wrong, and what to do.

#![allow(clippy::unwrap_used, reason = "what fails here fails the test")]

use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::net::UnixListener;
use std::path::PathBuf;

use hypernode_core::rules::names::Names;
use hypernode_core::types::clock::{Monotonic, Now, Timestamp};
use hypernode_core::types::hash::Hash;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::network::Network;
use hypernode_core::types::sign::SignState;
use hypernode_core::validator::timekeeper::Timekeeper;
use hypernode_node::disk::key_file;
use hypernode_node::disk::lmdb::Store;
use hypernode_node::disk::sign_state_file::SignStateFile;
use hypernode_node::telemetry::logging::note_line;

use crate::disk;
use crate::harness::cli::{bad, good};
use crate::harness::sample;

const OTHER: Hash = Hash([9; 32]);
const MAP: u64 = 1 << 20;

/// A node that would start, if nothing were in its way.
struct NodeDir {
    dir: tempfile::TempDir,
    network: Network,
    config: PathBuf,
    /// A listener that occupies the node's port.
    port: Option<TcpListener>,
}

impl NodeDir {
    /// `number` gives each test its own loopback address.
    fn new(number: u8) -> NodeDir {
        let dir = tempfile::tempdir().unwrap();
        let port = TcpListener::bind((Ipv4Addr::new(127, 77, 0, number), 0)).unwrap();
        let text = sample::network_text(&[1], &[]);
        let network = Network::parse(&text).unwrap();
        fs::write(dir.path().join("net.toml"), text).unwrap();
        let config = dir.path().join("hypernode.toml");
        let lines = format!(
            "network = \"net.toml\"\nkey = \"key.pem\"\nlisten = \"{}\"\ndata_dir = \"data\"\nsign_dir = \"sign\"\napi_socket = \"api.sock\"\n",
            port.local_addr().unwrap()
        );
        fs::write(&config, lines).unwrap();
        good(&["key", "new", dir.path().join("key.pem").to_str().unwrap()]);
        NodeDir { dir, network, config, port: Some(port) }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Asserts that `run` exits with `code`, prints all `words`, and leaves the owner's files
    /// unchanged.
    fn refused(&self, code: i32, words: &[&str]) {
        let owners = || ["key.pem", "hypernode.toml", "net.toml"].map(|it| fs::read(self.path(it)));
        let before = owners().map(Result::unwrap);
        let said = bad(code, &["run", "--config", self.config.to_str().unwrap()]);
        for word in words {
            assert!(said.contains(word), "{word:?} is not in {said}");
        }
        assert_eq!(owners().map(Result::unwrap), before);
    }

    fn store(&self, network: Hash) -> Store {
        Store::open(&self.path("data"), network, MAP).unwrap()
    }

    fn public_key(&self) -> PublicKey {
        key_file::read_key(&self.path("key.pem")).unwrap().public()
    }
}

fn us() -> String {
    format!("in use by process {}", std::process::id())
}

#[test]
fn second_process_in_same_directory_is_refused() {
    let node_dir = NodeDir::new(1);
    let store = node_dir.store(node_dir.network.id());
    node_dir.refused(75, &["database", &us(), "stop the other node"]);
    drop(store);
    let guard =
        SignStateFile::begin(&node_dir.path("sign"), node_dir.network.id(), node_dir.public_key())
            .unwrap();
    node_dir.refused(75, &["sign-state", &us(), "stop the node that uses it first"]);
    drop(guard);
}

#[test]
fn port_or_socket_in_use_is_reported() {
    let mut node_dir = NodeDir::new(2);
    let at = node_dir.port.as_ref().unwrap().local_addr().unwrap().to_string();
    node_dir.refused(1, &["cannot listen on", &at, "check the address and port"]);
    node_dir.port = None;
    let socket = node_dir.path("api.sock");
    let other = UnixListener::bind(&socket).unwrap();
    node_dir.refused(1, &["another node answers on", "api.sock", "its own socket"]);
    drop(other);
    fs::remove_file(&socket).unwrap();
    fs::write(&socket, "no socket").unwrap();
    node_dir.refused(78, &["is there and is no socket", "move the file away"]);
    assert_eq!(fs::read_to_string(&socket).unwrap(), "no socket", "it is not ours to remove");
}

#[test]
fn files_of_other_network_are_refused_and_left_unchanged() {
    let node_dir = NodeDir::new(3);
    drop(node_dir.store(OTHER));
    node_dir.refused(78, &["of another network", &OTHER.to_string(), "its own directory"]);
    node_dir.store(OTHER).close().unwrap();
    fs::remove_dir_all(node_dir.path("data")).unwrap();
    drop(SignStateFile::begin(&node_dir.path("sign"), OTHER, node_dir.public_key()).unwrap());
    node_dir.refused(78, &["belongs to another network", &OTHER.to_string(), "its own directory"]);
    assert_eq!(SignStateFile::look(&node_dir.path("sign")).unwrap().network_id, OTHER);
}

#[test]
fn foreign_or_newer_database_is_refused_and_left_unchanged() {
    let node_dir = NodeDir::new(4);
    let data = node_dir.path("data/chain/data.mdb");
    fs::create_dir_all(data.parent().unwrap()).unwrap();
    let text = "a letter, not a database\n".repeat(1000);
    fs::write(&data, &text).unwrap();
    node_dir.refused(65, &["is damaged", "move the directory away"]);
    assert_eq!(fs::read_to_string(&data).unwrap(), text);
    // An empty file is what a full disk leaves: nothing is in it, and it is made anew.
    disk::put_file(&data, b"");
    drop(node_dir.store(node_dir.network.id()));
    assert!(fs::metadata(&data).unwrap().len() > 0);
}

#[test]
fn directory_that_cannot_be_created_is_reported() {
    let mut node_dir = NodeDir::new(5);
    node_dir.port = None;
    fs::write(node_dir.path("data"), "a file").unwrap();
    node_dir.refused(74, &["cannot make the database", "data/chain"]);
    fs::remove_file(node_dir.path("data")).unwrap();
    fs::write(node_dir.path("sign"), "a file").unwrap();
    node_dir.refused(74, &["sign-state", "cannot"]);
    let text = fs::read_to_string(&node_dir.config).unwrap();
    fs::write(&node_dir.config, text.replace("api.sock", "nowhere/api.sock")).unwrap();
    fs::remove_file(node_dir.path("sign")).unwrap();
    node_dir.refused(1, &["nowhere/api.sock", "its directory is there"]);
}

#[test]
fn clock_jump_is_logged_with_its_consequence() {
    let network = Network::test();
    let built = Timestamp(0);
    let start =
        network.clock.start_of(network.first_round, hypernode_core::types::clock::Slot(0)).0;
    let mut timekeeper = Timekeeper::default();
    let names = Names { network: &network, state: None };
    let mut lines = |wall: u64, mono: u64, synchronised: bool| {
        let now = Now { wall: Timestamp(start + wall), mono: Monotonic(mono), synchronised };
        let notes = timekeeper.observe(now, &network, built, &SignState::default(), false);
        notes.iter().map(|note| note_line(note, names).1).collect::<Vec<String>>()
    };
    let waits = "we sign nothing: the clock has just been set";
    let slot = network.clock.slot_ms;
    assert_eq!(lines(1_000, 1_000, true), [""; 0]);
    assert_eq!(lines(3_602_000, 2_000, true), ["the clock was set by 3600000 ms", waits]);
    assert_eq!(lines(3_602_000 + slot, 2_000 + slot, true), ["the clock is trusted: we may sign"]);
    let back = lines(3_000 + slot, 3_000 + slot, true);
    assert_eq!(back, ["the clock was set by -3600000 ms", waits]);
    let waited = 3_000 + 2 * slot;
    assert_eq!(lines(waited, waited, true), ["the clock is trusted: we may sign"]);
    assert_eq!(
        lines(waited + 1, waited + 1, false),
        ["we sign nothing: the clock is not synchronised"]
    );
}
