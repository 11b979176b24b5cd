//! The released way to run a node.

use std::path::PathBuf;
use std::rc::Rc;

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::network::Network;
use smol::LocalExecutor;
use smol::channel::Receiver;

use crate::settings::Settings;
use crate::settings::memory::Bounds;
use crate::shell::driver::{self, Launch, Reload, RunError};
use crate::shell::host::process::Control;
use crate::shell::net::discovery::DiscoveryOptions;

/// What a node is started with. `config/hypernode.toml` explains the settings.
#[derive(Debug, Clone)]
pub struct RunOptions {
    pub network: Network,
    pub key_file: PathBuf,
    pub listen: Endpoint,
    pub peers: Vec<HostPort>,
    pub public: Option<HostPort>,
    pub discovery: DiscoveryOptions,
    pub contact: Option<Contact>,
    pub is_metered: bool,
    pub data_dir: PathBuf,
    pub sign_dir: PathBuf,
    pub api_socket: PathBuf,
    pub ledger: Option<PathBuf>,
    pub bounds: Bounds,
    pub built: Timestamp,
    pub lives_with: Option<u32>,
}

/// Runs a node until SIGTERM or SIGINT. On SIGHUP it calls `reload` and applies the result.
pub fn run(options: RunOptions, reload: Reload) -> Result<(), RunError> {
    driver::run_node(launch(options), reload).map(drop)
}

/// Runs a node on an executor until `control` asks it to stop or is closed.
pub async fn drive(
    options: RunOptions,
    reload: Reload,
    executor: Rc<LocalExecutor<'static>>,
    control: Receiver<Control>,
) -> Result<(), RunError> {
    driver::drive_node(launch(options), reload, executor, control).await.map(drop)
}

fn launch(options: RunOptions) -> Launch {
    let settings = Settings {
        key: options.key_file,
        listen: options.listen,
        peers: options.peers,
        public: options.public,
        contact: options.contact,
        is_metered: options.is_metered,
        data_dir: options.data_dir,
        sign_dir: options.sign_dir,
        api_socket: options.api_socket,
        ledger: options.ledger,
        lives_with: options.lives_with,
        port_mapping: options.discovery.port_mapping,
        local_discovery: options.discovery.local_discovery,
        // The caller could not turn these off.
        probes_for_others: false,
        stun_servers: Vec::new(),
        ..Settings::defaults(Rc::new(options.network))
    };
    Launch { bounds: options.bounds, ..Launch::new(settings, options.built) }
}
