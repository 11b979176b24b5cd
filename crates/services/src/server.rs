//! Makes a machine with the package one of a coin's servers: ledger, node and updates.
//!
//! The steps are [`Server::plan`], `prepare_ledger`, `write_network_file` and `start`. The first
//! changes nothing, so a line that was meant for another machine does no harm. Only the last makes
//! a node, so the caller can check the launch before it, and the network can still be edited if
//! that check fails. Each step may be repeated.
//!
//! A server that replaces a dead one gets the same key, and one key must never sign in two places.
//! So no node is started while another answers with its key, and a key from a backup signs nothing
//! until it has learned from the others what it has signed.
//!
//! May import: `new_node`, `update`.

use std::path::{Path, PathBuf};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::config::{self, Layers};
use hypernode_cli_support::input::peer_client::{PeerClient, with_peer};
use hypernode_cli_support::input::{file, network_file, secret, sign_state};
use hypernode_cli_support::text::output::{escape_path, print_stderr};
use hypernode_cli_support::text::progress::Progress;
use hypernode_core::contract::event::RestoredKey;
use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::key::{PublicKey, SecretKey};
use hypernode_core::types::network::Network;
use hypernode_node::api_types::join_line;
use hypernode_node::disk::draft;
use hypernode_node::disk::restore_file::PendingRestore;
use hypernode_node::disk::settings::SettingsFile;
use hypernode_node::settings::{DATA_DIR, KEY_FILE, SIGN_DIR};
use serde::Serialize;

use crate::new_node::systemd::is_service_config;
use crate::new_node::{NewNode, NodeOptions, PagePort};
use crate::update;
use coin_node::CoinNode;
use machine::{ExistingNode, Machine};

pub mod coin_node;
pub mod follower;
mod home_ledger;
mod machine;
mod systemctl;

/// Where a server's ledger comes from.
pub enum LedgerSource {
    /// Our service writes it, from the node of a relative of Bitcoin.
    Follower(CoinNode),
    /// Another program writes this file. The path is absolute.
    File(PathBuf),
}

/// What the maintainer has said about a server.
pub struct ServerOptions {
    pub ledger: LedgerSource,
    /// The key of the server that this one replaces.
    pub saved_key: Option<SecretKey>,
    pub contact: Option<Contact>,
}

/// A server whose plan has passed all checks on this machine.
pub struct Server {
    network: Network,
    options: ServerOptions,
    machine: Machine,
    public_key: PublicKey,
}

/// A server that runs.
#[derive(Serialize)]
pub struct ServerOutcome {
    pub network: String,
    pub id: String,
    pub public_key: PublicKey,
    pub founder: bool,
    pub reader: bool,
    pub ledger: PathBuf,
    /// Whether the key came from a backup just now, so that the node waits before it signs.
    pub key_restored: bool,
    /// Whether the machine knows publishers, whose releases it can install.
    pub updates: bool,
    /// Whether the node knows where to reach its owner.
    pub has_contact: bool,
}

impl LedgerSource {
    pub fn path(&self) -> &Path {
        match self {
            LedgerSource::Follower(_) => Path::new(follower::LEDGER_FILE),
            LedgerSource::File(path) => path,
        }
    }
}

impl Server {
    /// Fails if this machine cannot be that server. Changes nothing.
    pub fn plan(network: Network, options: ServerOptions) -> Result<Server, CommandError> {
        require_package()?;
        let machine = observe_machine()?;
        let saved_key = options.saved_key.as_ref().map(SecretKey::public);
        let public_key = machine.choose_key(&network, options.ledger.path(), saved_key)?;

        let has_other_contact = options.contact.is_some() && options.contact != read_contact();
        if machine.node.is_some() && has_other_contact {
            let message = "this server has a node already, whose contact stays as it is";
            let advice = "leave out --contact. Change `contact` in /etc/hypernode/hypernode.toml, \
                          or if that has none, run `sudo hypernode watch --contact -`";
            return Err(CommandError::usage(message).action(advice));
        }
        Ok(Server { network, options, machine, public_key })
    }

    /// Whether this machine has no node yet.
    pub fn is_new(&self) -> bool {
        self.machine.node.is_none()
    }

    /// Sets the contact of a node that is yet to be made.
    pub fn set_contact(&mut self, contact: Option<Contact>) {
        self.options.contact = contact;
    }

    pub fn ledger(&self) -> &Path {
        self.options.ledger.path()
    }

    /// Returns when the ledger is up to date, and the node's service can see it.
    pub fn prepare_ledger(&self) -> Result<(), CommandError> {
        match &self.options.ledger {
            LedgerSource::Follower(coin_node) => follower::start(&self.network, coin_node),
            LedgerSource::File(path) => home_ledger::show_to_service(path),
        }
    }

    /// Returns the path of the network file. A node that exists keeps its own, which may be newer
    /// than the line.
    pub fn write_network_file(&self) -> Result<PathBuf, CommandError> {
        if let Some(path) = self.machine.node.as_ref().and_then(|node| node.network_file.clone()) {
            return Ok(path);
        }

        let path = Path::new(config::FILE).with_file_name("network.toml");
        if network_file::load_file(&path).is_ok_and(|found| found == self.network) {
            return Ok(path);
        }
        if file::exists(&path)? {
            let aside = draft::move_aside(&path, &path.with_extension("old.toml"))
                .map_err(|error| file::write_failure(&path, &error))?;
            print_stderr(format_args!("the old network file is {} now", escape_path(&aside)));
        }
        file::replace(&path, self.network.to_toml().as_bytes(), 0o644)?;
        Ok(path)
    }

    /// Makes the node unless it exists, switches updates on, and starts the services.
    pub fn start(self, network_file: &Path) -> Result<ServerOutcome, CommandError> {
        if !systemctl::is_active("hypernode") {
            self.refuse_if_key_runs_elsewhere()?;
        }

        let key_restored = self.restore_key()?;
        let node_options = NodeOptions {
            page: PagePort::Local,
            contact: self.options.contact.clone(),
            ledger: Some(self.ledger().to_owned()),
            ..NodeOptions::default()
        };
        let node = NewNode::prepare_to_join(node_options, self.network.id())?;
        if !node.config_existed {
            node.init(&self.network, &network_file.to_string_lossy())?;
        }

        let updates = enable_updates()?;
        systemctl::run(&["enable", "--now", "hypernode", "hypernode-watch"])
            .map_err(|failure| failure.action("`journalctl -u hypernode` shows the cause"))?;

        Ok(ServerOutcome {
            id: self.network.id().to_string(),
            public_key: self.public_key,
            founder: node.is_founder(&self.network),
            reader: self.network.is_reader(&self.public_key),
            ledger: self.ledger().to_owned(),
            network: self.network.name,
            key_restored,
            updates,
            has_contact: read_contact().is_some(),
        })
    }

    /// Asks each host of the network for its key. A node that is off or cut off goes unnoticed
    /// here, and the sign state has to catch it.
    fn refuse_if_key_runs_elsewhere(&self) -> Result<(), CommandError> {
        let mut progress = Progress::new();
        for host in join_line::hosts(&self.network) {
            progress.show(format_args!("asking whether {host} has this key "));
            let answer =
                with_peer(self.network.id(), &host, async |client: &mut PeerClient<'_>| {
                    Ok(client.hello.key)
                });
            if answer.is_ok_and(|key| key == self.public_key) {
                let message =
                    format!("the node at {host} runs with this key, and two must never sign");
                return Err(CommandError::new(Exit::Elsewhere, "key_elsewhere", message).action(
                    "see that you have the right key. If that server is to be replaced, first run \
                     `sudo systemctl disable --now hypernode` and `sudo hypernode-wallet timer-off` there",
                ));
            }
        }
        Ok(())
    }

    /// Installs the saved key, unless it is there. The sign state is written first, and is
    /// *missing*, so the key does not sign too early even after a power cut. The pending restore
    /// lets the node end that wait by itself (`restored_key.rs` in the core).
    fn restore_key(&self) -> Result<bool, CommandError> {
        let Some(key) = &self.options.saved_key else { return Ok(false) };
        if self.machine.key.is_some() {
            return Ok(false);
        }
        sign_state::mark_missing(Path::new(SIGN_DIR), &self.network, self.public_key)?;

        let data_dir = Path::new(DATA_DIR);
        let wait = Some(RestoredKey::new(SealIndex::GENESIS, None));
        let pending = PendingRestore { wait, ..PendingRestore::default() };
        pending.write(data_dir).map_err(|error| file::write_failure(data_dir, &error))?;

        file::replace(Path::new(KEY_FILE), key.to_pem().as_bytes(), 0o600)?;
        Ok(true)
    }
}

/// Fails unless we are root on a machine with the package.
pub fn require_package() -> Result<(), CommandError> {
    if !is_service_config(Path::new(config::FILE)) {
        return Err(CommandError::new(
            Exit::Missing,
            "no_package",
            "this needs the Debian package",
        )
        .action("install it, or see docs/operate/launch-by-hand.md"));
    }
    if !rustix::process::geteuid().is_root() {
        return Err(CommandError::new(
            Exit::Permission,
            "permission",
            "only root can set up a server",
        )
        .action("run it with sudo"));
    }
    Ok(())
}

fn observe_machine() -> Result<Machine, CommandError> {
    let mut key_file = PathBuf::from(KEY_FILE);
    let mut node = None;
    if file::exists(Path::new(config::FILE))? {
        let layers = Layers::read(Some(Path::new(config::FILE)))?;
        let network = layers.network()?;
        key_file = layers.key();
        node = Some(ExistingNode {
            network_id: network.id(),
            network_name: network.name,
            network_file: layers.network_file(),
            ledger: layers.ledger(),
        });
    }

    let key = if file::exists(&key_file)? { Some(secret::read(&key_file)?.public()) } else { None };
    Ok(Machine { key, node })
}

/// Where the installed node sends its alerts.
fn read_contact() -> Option<Contact> {
    let layers = Layers::read(Some(Path::new(config::FILE))).ok()?;
    let settings = layers.settings().ok()?;
    if settings.contact.is_some() {
        return settings.contact;
    }
    SettingsFile::in_dir(&settings.data_dir).read().ok()?.contact
}

/// Switches updates on. Returns false if the package names no publishers, which can happen with a
/// package that the maintainer has built.
fn enable_updates() -> Result<bool, CommandError> {
    match update::enable::run() {
        Ok(publishers) => {
            print_stderr(publishers);
            Ok(true)
        }
        Err(failure) if failure.has_code("no_publishers") => Ok(false),
        Err(failure) => Err(failure),
    }
}
