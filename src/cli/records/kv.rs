//! `kv serve`: the key-value store, for the clients of etcd. A node with `etcd` in its configuration runs this as its child.

use std::net::IpAddr;
use std::path::PathBuf;

use argh::{ArgsInfo, FromArgs};
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::hash::hash;
use hypernode_etcd::{Access, Service};
use hypernode_kv::Store;
use hypernode_runner::{Node, Program, Space};

use crate::cli::exit::Exit;
use crate::cli::failure::{Failure, Outcome};
use crate::cli::input::api::Api;
use crate::cli::input::config::{Layers, value};
use crate::cli::input::parent;
use crate::cli::text::output::start_log;
use crate::shell::disk::tokens::Tokens;
use crate::shell::net::tcp;

/// Where the states of programs are, in the data directory.
const PROGRAMS: &str = "programs";

/// Serve the key-value store of the network.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "kv")]
pub struct Kv {
    #[argh(subcommand)]
    action: Action,
}

#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand)]
enum Action {
    Serve(Serve),
}

/// Answer the clients of etcd beside a running node, until SIGTERM or Ctrl-C. With etcd in its configuration, the node does this itself.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "serve")]
struct Serve {
    /// configuration of the node
    #[argh(option)]
    config: Option<PathBuf>,

    /// address and port to listen on; 127.0.0.1:2379 otherwise
    #[argh(option, default = "\"on\".to_owned()")]
    listen: String,

    /// name of the key space, which has keys and revisions of its own; default otherwise
    #[argh(option, default = "\"default\".to_owned()", from_str_fn(space_name))]
    space: String,
}

impl Kv {
    /// Runs it until its space stops or it is killed. Neither loses anything: the calls are in the chain.
    pub fn run(self) -> Outcome {
        let Action::Serve(serve) = self.action;
        let at = value::etcd(&serve.listen).ok().flatten();
        let at =
            at.ok_or_else(|| Failure::usage("--listen: write IP:PORT, such as 127.0.0.1:2379"))?;
        let layers = Layers::read(serve.config.as_deref())?;
        parent::be_a_child(&layers)?;
        let config = layers.validate()?;
        start_log(config.log)?;
        // Where memory runs out, the kernel shall end this process and not the node.
        let _ = std::fs::write("/proc/self/oom_score_adj", "500");
        let status = Api::choose(Some(&config.api_socket), None)?.status()?;
        let listener = listen(at)?;
        let dir = config.data_dir.join(PROGRAMS).join(format!("{}-{}", Store::NAME, serve.space));
        let space = Space::open(&dir, &serve.space, Store, Node::at(&config.api_socket)).map_err(|error| {
            Failure::new(Exit::Failed, "space", error.to_string()).action(
                "run this once for each key space, as the node's user; delete a damaged directory, which is then made again",
            )
        })?;
        let tokens = Tokens::of(&config.data_dir);
        let service = Service {
            space,
            guard: Box::new(move |client, token| access(&tokens, client, token)),
            cluster_id: id(&format!("{} {}", config.network.id(), serve.space)),
            member_id: id(&status.address),
            name: status.name.map_or(status.address, |name| name.to_string()),
        };
        log::info!("the key space {} answers the clients of etcd at http://{at}", serve.space);
        let why = smol::block_on(hypernode_etcd::serve(listener, service));
        Err(Failure::new(Exit::Failed, "space", why.to_string())
            .action("look at its disk; delete a damaged directory, which is then made again"))
    }
}

fn space_name(text: &str) -> Result<String, String> {
    hypernode_runner::topic(Store::NAME, text).map(|_| text.to_owned())
}

fn listen(at: Endpoint) -> Result<smol::net::TcpListener, Failure> {
    tcp::bind(at).and_then(TryInto::try_into).map_err(|error| {
        Failure::new(Exit::Failed, "listen", format!("the key-value store cannot listen on {at}"))
            .because(&error)
            .action("check the address and port, and what else uses them")
    })
}

fn access(tokens: &Tokens, client: IpAddr, token: Option<&str>) -> Access {
    match token.map(|secret| tokens.find(Tokens::digest(secret))) {
        None if client.is_loopback() => Access::Write,
        Some(Ok(Some(token))) if token.write => Access::Write,
        Some(Ok(Some(_))) => Access::Read,
        None | Some(Ok(None) | Err(_)) => Access::None,
    }
}

fn id(text: &str) -> u64 {
    u64::from_be_bytes(
        *hash("etcd", &[text.as_bytes()]).0.first_chunk().expect("a hash has 32 bytes"),
    )
}
