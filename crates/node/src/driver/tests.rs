//! Why a node fails to start, with real sockets and files.

use std::fs;
use std::net::Ipv4Addr;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::Path;

use hypernode_core::types::key::SecretKey;
use hypernode_core::types::network::Network;

use super::*;
use crate::settings::memory::MemoryClass;

/// Founders on loopback addresses of this process and test, in slots of one second that begin in
/// the next.
fn network(place: u8, count: u8) -> Network {
    let process = std::process::id().to_be_bytes();
    let origin = SystemClock::start().now().wall.0 / 1000 + 1;
    let others = count - 1;
    let mut text = format!(
        "name = \"driver-{place}\"\norigin = {origin}\nslot_seconds = 1\nslots = 3\nseal_slots = 1\n\
         source = \"members\"\n[constants]\nclock = \"local\"\nforge_peers_min = {others}\n"
    );
    for node in 1..=count {
        let ip = Ipv4Addr::new(127, process[2], process[3] ^ place, node);
        let (key, port) = (key(node).public(), 4_000 + u16::from(place));
        text += &format!("[[founders]]\npublic_key = \"{key}\"\nendpoint = \"{ip}:{port}\"\n");
    }
    Network::parse(&text).expect("it is written above")
}

fn key(node: u8) -> SecretKey {
    SecretKey::from_seed([node; 32])
}

fn settings(network: &Network, dir: &Path, node: u8) -> Settings {
    let dir = dir.join(format!("node-{node}"));
    fs::create_dir_all(&dir).expect("the directory is ours");
    let key_file = dir.join("key.pem");
    let mut file = fs::OpenOptions::new();
    let _ = fs::remove_file(&key_file);
    let file = file.create_new(true).write(true).mode(0o600).open(&key_file);
    std::io::Write::write_all(&mut file.expect("it is ours"), key(node).to_pem().as_bytes())
        .expect("it is short");
    Settings {
        listen: network.founders[usize::from(node) - 1].endpoint.unwrap(),
        key: key_file,
        data_dir: dir.join("data"),
        sign_dir: dir.join("sign"),
        api_socket: dir.join("api.sock"),
        memory: MemoryClass::Small,
        map_bytes: Some(1 << 20),
        // Nothing may leave this machine.
        port_mapping: false,
        local_discovery: false,
        probes_for_others: false,
        stun_servers: Vec::new(),
        ..Settings::defaults(Rc::new(network.clone()))
    }
}

/// A reload callback for tests that never reload.
fn unread() -> Reload {
    Box::new(|| Err("nothing is there to be read".to_owned()))
}

#[test]
fn failed_start_has_exit_code_of_its_reason() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (network, other) = (network(2, 1), network(3, 1));
    let good = || settings(&network, dir.path(), 1);
    // The first start creates the database and the sign state.
    assert_eq!(exit_code(good()), None);
    let missing = Settings { key: dir.path().join("nowhere"), ..good() };
    assert_eq!(exit_code(missing), Some(66));
    let wide = good();
    fs::set_permissions(&wide.key, fs::Permissions::from_mode(0o644)).expect("it is ours");
    assert_eq!(exit_code(wide), Some(77));
    let unusual = good();
    fs::write(&unusual.key, "no key").expect("it is ours");
    assert_eq!(exit_code(unusual), Some(78));
    let long = Settings { api_socket: dir.path().join("x".repeat(120)), ..good() };
    assert_eq!(exit_code(long), Some(78));
    assert_eq!(exit_code(Settings { network: Rc::new(other), ..good() }), Some(78));
    let unwritable = Settings { data_dir: "/proc/self/none".into(), ..good() };
    assert_eq!(exit_code(unwritable), Some(74));
    let taken = std::net::TcpListener::bind((good().listen.ip, good().listen.port));
    assert_eq!(exit_code(good()), Some(1));
    drop(taken);
    let lock = Store::open(&good().data_dir, network.id(), 1 << 20);
    assert_eq!(exit_code(good()), Some(75));
    drop(lock);
    let damaged = good();
    fs::write(damaged.sign_dir.join("sign-state"), "zeros").expect("it is ours");
    assert_eq!(exit_code(damaged), Some(65));
}

/// The exit code with which a node fails to start, or `None` if it starts.
fn exit_code(settings: Settings) -> Option<u8> {
    let executor = Rc::new(LocalExecutor::new());
    // The control channel is closed, so the node stops at once.
    let (_, control) = smol::channel::bounded(1);
    let node =
        drive_node(Launch::new(settings, Timestamp(0)), unread(), Rc::clone(&executor), control);
    let ended = smol::block_on(executor.run(node));
    let error = ended.err()?;
    assert!(!error.to_string().is_empty() && !error.action().is_empty());
    Some(error.exit_code())
}
