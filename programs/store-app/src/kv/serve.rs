//! `kv serve`: runs a key space of the store. A node starts this command as a child process for the
//! default key space.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use argh::{ArgsInfo, FromArgs};
use async_signal::{Signal, Signals};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::api::ApiClient;
use hypernode_cli_support::input::config::Layers;
use hypernode_cli_support::input::parent;
use hypernode_cli_support::text::output::start_log;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::hash::hash;
use hypernode_etcd::{Access, ClientLimits, Listeners, LocalStore, Service, serve_with_limits};
use hypernode_kv::{Retention, Store};
use hypernode_node::disk::tokens::TokenFile;
use hypernode_node::host::card::runs_card_image;
use hypernode_node::host::process;
use hypernode_node::net::tcp;
use hypernode_node::settings::memory::MemoryClass;
use hypernode_node::settings::value::{self, CompactAfter, parse_compact_after};
use hypernode_runner::{Error, Node, Program, Space};
use smol::future::FutureExt;
use smol::stream::StreamExt;

use crate::app::spaces::DEFAULT_KEY_SPACE;

/// The file descriptors that clients on the port may not use up. They are for the node's requests,
/// for refusing clients, and for files.
const RESERVED_FILES: usize = 768;
/// For how long a new key space on a card keeps its history, unless the owner says otherwise.
const CARD_RETENTION: Duration = Duration::from_secs(12 * 3_600);
/// The major number that Linux gives the devices of SD cards and eMMC.
const MMC_BLOCK_MAJOR: u32 = 179;

/// Run another key space beside a running node, until SIGTERM or Ctrl-C. The node runs the default
/// one itself.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "serve")]
pub(crate) struct Serve {
    /// address and port for the clients of etcd, or off; 127.0.0.1:2379 otherwise
    #[argh(option, default = "\"on\".to_owned()")]
    listen: String,

    /// name of the key space, which has keys and revisions of its own; default otherwise
    #[argh(option, default = "DEFAULT_KEY_SPACE.to_owned()", from_str_fn(parse_space_name))]
    space: String,

    /// compact history older than this time, such as 12h; or off, or auto; as in the configuration otherwise
    #[argh(option, from_str_fn(parse_compact_after))]
    compact_after: Option<CompactAfter>,
}

impl Serve {
    /// Runs the key space until it stops or the process is killed. Nothing is lost in either case,
    /// because the calls are in the chain.
    pub(crate) fn run(self, global: &GlobalOptions) -> CommandResult {
        let at = value::parse_etcd_listen(&self.listen)
            .map_err(|why| CommandError::usage(format!("--listen: {why}")))?;

        let layers = Layers::read(global.config())?;
        parent::exit_with_parent(&layers)?;
        let config = layers.settings()?;
        start_log(config.log.general)?;
        // If memory runs out, the kernel should kill this process rather than the node.
        let _ = std::fs::write("/proc/self/oom_score_adj", "500");

        let status = ApiClient::from_options(Some(&config.api_socket), None)?.status();
        let status = status.map_err(|failure| {
            if failure.is_not_running() {
                failure.action("start it, or name another with --config")
            } else {
                failure
            }
        })?;

        let port = at.map(listen).transpose()?;
        let topic =
            hypernode_runner::topic(Store::NAME, &self.space).map_err(CommandError::usage)?;
        let dir = hypernode_runner::directory(&config.data_dir, &topic);
        let node = Node::at(&config.api_socket).with_expiring_calls();
        let space = Space::open(&dir, &self.space, Store, node).map_err(|error| match error {
            Error::Unavailable(why) => {
                space_failure(&why, "run this once for each key space, as the node's user")
            }
            error => space_failure(
                &error,
                "if its data.mdb is damaged, delete that; it is then made again",
            ),
        })?;
        let socket = hypernode_runner::http::listen_in(&dir)
            .map_err(|error| space_failure(&error, "look at its disk"))?;

        let tokens = TokenFile::in_dir(&config.data_dir);
        // A node with a public name is usually behind a proxy, whose clients all seem to be local.
        let trusts_loopback = !config.requires_token && config.http_names.is_empty();
        let compact_after = self.compact_after.unwrap_or(config.compact_after);
        let store = LocalStore::new(space, config.memory.kv_response_bytes_max());
        let service = Service {
            space: Box::new(store.with_retention(retention(compact_after, is_on_card(&dir)))),
            guard: Box::new(move |client, token| {
                access(&tokens, trusts_loopback && client.is_loopback(), token)
            }),
            cluster_id: etcd_id(&format!("{} {}", config.network.id(), self.space)),
            member_id: etcd_id(&status.address),
            name: status.name.map_or(status.address, |name| name.to_string()),
            space_name: self.space,
        };

        let clients = at
            .map(|at| format!(", and answers the clients of etcd at http://{at}"))
            .unwrap_or_default();
        log::info!("the key space {} runs{clients}", service.space_name);
        if !trusts_loopback {
            log::info!(
                "require_token or http_names is set: the store's port asks every client for a token"
            );
        }

        let listeners = Listeners { port, socket: Some(socket) };
        let serving = serve_with_limits(listeners, service, client_limits(config.memory));
        let stopped = async {
            let error = serving.await;
            Err(space_failure(
                &error,
                "start it again; a node does that by itself for its own store",
            ))
        };
        smol::block_on(stopped.or(wait_for_stop_signal()))
    }
}

fn space_failure(why: &dyn std::fmt::Display, action: &'static str) -> CommandError {
    CommandError::new(Exit::Failed, "space", why.to_string()).action(action)
}

fn retention(setting: CompactAfter, is_on_card: bool) -> Retention {
    match setting {
        CompactAfter::Age(age) => Retention::For(age),
        CompactAfter::Auto if is_on_card => Retention::ForNewSpaces(CARD_RETENTION),
        CompactAfter::Auto | CompactAfter::Off => Retention::Forever,
    }
}

/// Whether this machine runs our card image, or has `dir` on a card.
fn is_on_card(dir: &Path) -> bool {
    let device = dir.metadata().map(|metadata| rustix::fs::major(metadata.dev()));
    runs_card_image() || device.is_ok_and(|major| major == MMC_BLOCK_MAJOR)
}

/// Waits for SIGTERM or Ctrl-C. The key space is then dropped, and tells the node that it was
/// closed and has not crashed.
async fn wait_for_stop_signal() -> CommandResult {
    match Signals::new([Signal::Term, Signal::Int]) {
        Ok(mut signals) => _ = signals.next().await,
        Err(_) => smol::future::pending().await,
    }
    Ok(Exit::Done)
}

/// Validates the name of a key space.
pub(crate) fn parse_space_name(text: &str) -> Result<String, String> {
    hypernode_runner::topic(Store::NAME, text).map(|_| text.to_owned())
}

/// The limits for etcd's clients. They leave some file descriptors free, since a process that has
/// none could not even refuse a client.
pub(crate) fn client_limits(memory: MemoryClass) -> ClientLimits {
    process::raise_open_files_max();
    let files = process::open_files_max().and_then(|files| usize::try_from(files).ok());
    let spare = files.map_or(usize::MAX, |files| files - (files / 2).min(RESERVED_FILES));
    ClientLimits::for_connections(memory.kv_connections_max().min(spare))
}

/// Opens the port for etcd's clients.
pub(crate) fn listen(at: Endpoint) -> Result<smol::net::TcpListener, CommandError> {
    tcp::bind(at).and_then(TryInto::try_into).map_err(|error| {
        CommandError::new(Exit::Failed, "listen", format!("cannot listen on {at}"))
            .with_cause(&error)
            .action("check the address and port, and what else uses them")
    })
}

fn access(tokens: &TokenFile, is_trusted: bool, token: Option<&str>) -> Access {
    match token.map(|secret| tokens.find(TokenFile::digest(secret))) {
        None if is_trusted => Access::Write,
        Some(Ok(Some(token))) if token.write || token.write_data => Access::Write,
        Some(Ok(Some(_))) => Access::Read,
        None | Some(Ok(None) | Err(_)) => Access::None,
    }
}

/// Hashes a name into a numeric id of the kind that etcd uses for clusters and members.
pub(crate) fn etcd_id(text: &str) -> u64 {
    u64::from_be_bytes(
        *hash("etcd", &[text.as_bytes()]).0.first_chunk().expect("a hash has 32 bytes"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_is_compacted_unasked_only_in_new_spaces_on_a_card() {
        let on = |text, is_on_card| parse_compact_after(text).map(|it| retention(it, is_on_card));
        assert_eq!(on("auto", true), Ok(Retention::ForNewSpaces(CARD_RETENTION)));
        assert_eq!([on("auto", false), on("off", true)], [const { Ok(Retention::Forever) }; 2]);
        assert_eq!(on("5m", false), Ok(Retention::For(Duration::from_secs(300))));
        assert!(["1", "0s", "soon"].iter().all(|text| on(text, false).is_err()));
    }
}
