//! `setup`: the page on which the owner of a new board says what network it is for.
//!
//! It listens where the node's page will be. On a card, the first visitor from the home network is
//! the owner. Anywhere else it is whoever has the link that this prints. The owner sets the
//! password, and then says which network to join, or names a new one. Password and tokens are files
//! in the node's data directory, so the node has them when it takes the address over.
//!
//! The server only validates the setup request and leaves it in `SetupFiles`. On a card a root
//! service fulfils it from there; anywhere else this process does. All state is in files, so after
//! a power cut everything goes on where it was. `routes` answers the requests, and `restore` turns
//! a backup file into a setup request.
//!
//! May import: `first_boot`.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::api::non_empty_env_var;
use hypernode_cli_support::input::file;
use hypernode_cli_support::text::output::print_stderr;
use hypernode_core::types::endpoint::{Endpoint, Family};
use hypernode_node::disk::directory::{self, Lock};
use hypernode_node::disk::tokens::TokenFile;
use hypernode_node::host::clock::SystemClock;
use hypernode_node::host::container;
use hypernode_node::host::process::{Control, ControlSignals};
use hypernode_node::http::login::LoginFile;
use hypernode_node::net::discovery::route;
use hypernode_node::net::tcp;
use hypernode_node::settings::value::HttpPortConfig;
use smol::Timer;
use smol::future::FutureExt;

use super::first_boot::join::{CommandArguments, NodeMaker};
use super::first_boot::open_first_claim;
use super::first_boot::setup_files::SetupFiles;
use routes::SetupRoutes;
use server::Server;

pub(crate) mod restore;
mod routes;
pub(crate) mod server;

/// Holds the address of the page, for `hypernode page`.
const ADDRESS_FILE: &str = "setup-address";
/// Holds the setup request until its result is final, if this process makes the node.
const PENDING_FILE: &str = "setup-pending.toml";
/// Keeps a second setup out of the directory.
const LOCK_FILE: &str = "setup.lock";
/// How often we look for a new setup request, and for the node.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How many polls pass between two attempts at the same setup request.
const RETRY_POLLS: u32 = 50;

/// The setup of one node.
pub struct SetupPage {
    /// The configuration of the node. The node is complete when this exists.
    pub config: PathBuf,
    pub data_dir: PathBuf,
    pub port: HttpPortConfig,
    /// Whether a new network does without a time server, whatever the visitor chooses.
    pub is_clock_local: bool,
    /// The arguments with which this process makes the node; `None` if a service does that.
    pub commands: Option<CommandArguments>,
}

/// Why the setup page has closed.
#[derive(Debug, PartialEq, Eq)]
pub enum Ending {
    NodeExists,
    /// A signal has asked this process to end.
    Stopped,
}

impl SetupPage {
    /// Serves the page until the node exists. The port is free when this returns.
    pub fn run(self) -> Result<Ending, CommandError> {
        let maker = self.commands.as_ref().map(|arguments| NodeMaker {
            config: self.config.clone(),
            data_dir: self.data_dir.clone(),
            setup_files: SetupFiles::in_dir(&self.data_dir),
            pending: self.data_dir.join(PENDING_FILE),
            arguments: arguments.clone(),
        });
        if !file::exists(&self.config)? {
            let ending = self.serve(maker.as_ref())?;
            if ending == Ending::Stopped {
                return Ok(Ending::Stopped);
            }
        }

        if let Some(maker) = &maker {
            maker.clean_up()?;
        }
        for name in [ADDRESS_FILE, LOCK_FILE] {
            // Nothing reads these files once the node exists.
            let _ = std::fs::remove_file(self.data_dir.join(name));
        }
        Ok(Ending::NodeExists)
    }

    fn serve(&self, maker: Option<&NodeMaker>) -> Result<Ending, CommandError> {
        let dir = &self.data_dir;
        let at = self.port.at;
        directory::make(dir).map_err(|error| {
            file::write_failure(dir, &error).action("use sudo, or name a directory with --dir")
        })?;
        let _lock = Lock::acquire(&dir.join(LOCK_FILE)).map_err(|error| {
            CommandError::new(Exit::Later, "in_use", format!("{} cannot be set up", dir.display()))
                .with_cause(&error)
                .action("end the other `hypernode setup`, or name another directory with --dir")
        })?;

        let mut signals = ControlSignals::new().map_err(|error| listen_failure(at, &error))?;
        let listener = tcp::bind(at)
            .and_then(TryInto::try_into)
            .map_err(|error| listen_failure(at, &error))?;
        file::replace(&dir.join(ADDRESS_FILE), at.to_string().as_bytes(), 0o600)?;

        let routes = SetupRoutes::new(self);
        let server = Server::new(&self.port, dir, &routes);
        let url = self.admit_owner()?;
        print_stderr(format_args!("there is no node yet: set it up at {url}"));

        let made = async {
            match maker {
                Some(maker) => make_node(maker).await?,
                None => self.wait_for_node().await?,
            }
            Ok(Ending::NodeExists)
        };
        let stopped = async {
            while !matches!(signals.next().await, Control::Stop(_)) {}
            Ok(Ending::Stopped)
        };
        smol::block_on(server.serve_during(listener, made.or(stopped)))
    }

    /// Opens the owner's way in, and returns the address at which it begins.
    fn admit_owner(&self) -> Result<String, CommandError> {
        let dir = &self.data_dir;
        let url = port_url(self.port.at);
        let is_card = self.commands.is_none();
        if is_card {
            open_first_claim(dir)?;
            return Ok(url);
        }

        let logins = LoginFile::in_dir(dir);
        if logins.read().is_ok_and(|login| login.password_hash.is_some()) {
            return Ok(url);
        }
        let token = TokenFile::in_dir(dir).replace_setup_link(SystemClock::start().now().wall);
        let token = token
            .map_err(|error| file::write_failure(dir, &io::Error::other(error.to_string())))?;
        logins
            .reserve_claim(TokenFile::digest(&token))
            .map_err(|error| file::write_failure(dir, &error))?;
        Ok(format!("{url}/#token={token}"))
    }

    async fn wait_for_node(&self) -> Result<(), CommandError> {
        while !file::exists(&self.config)? {
            Timer::after(POLL_INTERVAL).await;
        }
        Ok(())
    }
}

fn listen_failure(at: Endpoint, error: &io::Error) -> CommandError {
    CommandError::new(Exit::Later, "listen", format!("cannot listen on {at}"))
        .with_cause(error)
        .action(how_to_change_address())
}

/// The advice for an address that cannot be used. `HYPERNODE_HTTP` overrides `--http`, and the
/// container's command takes no options, so in those cases it names the variable.
fn how_to_change_address() -> &'static str {
    if container::is_inside() || non_empty_env_var("HYPERNODE_HTTP").is_some() {
        "choose another address with the variable HYPERNODE_HTTP, such as home:8069"
    } else {
        "choose another address with --http"
    }
}

/// The address at which a setup page waits for the node with this data directory, or last did.
pub fn address(data_dir: &Path) -> Option<Endpoint> {
    std::fs::read_to_string(data_dir.join(ADDRESS_FILE)).ok()?.parse().ok()
}

/// The URL by which other machines reach the HTTP port that listens at `at`. If this machine's
/// address is unknown, the URL is on loopback.
pub fn port_url(at: Endpoint) -> String {
    // Use an IP address, since some phones cannot resolve NAME.local.
    let own = [Family::V4, Family::V6].into_iter().find_map(|family| route::local_ip(at, family));
    let ip = own.filter(|ip| !container::is_bridge_ip(at, *ip)).unwrap_or([127, 0, 0, 1].into());
    let base_url = format!("http://{}", Endpoint { ip, ..at });
    base_url.strip_suffix(":80").unwrap_or(&base_url).to_owned()
}

/// Tries the setup requests that the page leaves, until the node exists.
async fn make_node(maker: &NodeMaker) -> Result<(), CommandError> {
    while !file::exists(&maker.config)? {
        let Some(mut attempt) = maker.begin()? else {
            Timer::after(POLL_INTERVAL).await;
            continue;
        };
        while !attempt.has_ended() {
            Timer::after(POLL_INTERVAL).await;
        }

        let outcome = attempt.wait();
        let before = maker.setup_files.progress();
        maker.conclude(&outcome)?;
        match &outcome {
            Ok(told) => told.lines().for_each(print_stderr),
            Err(_) if maker.setup_files.progress() == before => {}
            Err(failure) => print_stderr(failure.message()),
        }

        for _ in 0..RETRY_POLLS {
            if outcome.is_ok() || maker.setup_files.has_request() {
                break;
            }
            Timer::after(POLL_INTERVAL).await;
        }
    }
    Ok(())
}
