//! `gateway`: serves the key-value store to programs on a machine that is not a member.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::api::{self, TOKEN_ENV_VAR};
use hypernode_cli_support::side_command::{Pluggable, Syntax};
use hypernode_cli_support::text::output::{Output, escape_path, start_log};
use hypernode_etcd::{Access, Guard, Listeners, Service};
use hypernode_gateway::{Error, Options, Server};
use hypernode_node::disk::tokens::TokenFile;
use hypernode_node::settings::memory::MemoryClass;
use hypernode_node::settings::value;

use super::kv::serve::{client_limits, etcd_id, listen, parse_space_name};
use crate::app::spaces::DEFAULT_KEY_SPACE;

/// The environment variable with the token that clients on other machines must show.
const CLIENT_TOKEN_ENV_VAR: &str = "HYPERNODE_GATEWAY_TOKEN";

/// Serve the key-value store on a machine that is no member, until SIGTERM or Ctrl-C. Each write
/// happens exactly once and in order, through any member that answers.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "gateway")]
pub struct Gateway {
    /// HTTP ports of members: http://HOST:PORT, separated by commas. HYPERNODE_TOKEN holds a token
    /// that may write data at all of them, or one of each in the same order
    #[argh(option)]
    nodes: String,

    /// directory for the writes that are not final yet; ./hypernode-gateway otherwise
    #[argh(option, default = "\"hypernode-gateway\".into()")]
    dir: PathBuf,

    /// address and port to listen on; 127.0.0.1:2379 otherwise. Other machines must show the token
    /// in HYPERNODE_GATEWAY_TOKEN
    #[argh(option, default = "\"on\".to_owned()")]
    listen: String,

    /// ask clients on this machine for that token too, as is needed behind a proxy or a tunnel
    #[argh(switch)]
    require_token: bool,

    /// name of the key space; default otherwise
    #[argh(option, default = "DEFAULT_KEY_SPACE.to_owned()", from_str_fn(parse_space_name))]
    space: String,

    /// servers of a real etcd that give out the range and get the epochs: http://HOST:PORT,
    /// separated by commas
    #[argh(option)]
    coordinator: Option<String>,

    /// take back the numbers that a member has used in this gateway's name. With a directory from a
    /// backup, writes may then happen twice
    #[argh(switch)]
    reclaim_range: bool,
}

impl Pluggable for Gateway {
    const SUMMARY: &'static str = "serve that store where no member runs";

    fn syntax(_: &[&str]) -> Syntax {
        Syntax::default()
    }

    /// Runs the gateway until it fails or is killed. No accepted write is lost in either case.
    fn run(self, _: &GlobalOptions, _: &mut Output) -> CommandResult {
        let Ok(Some(at)) = value::parse_etcd_listen(&self.listen) else {
            return Err(CommandError::usage("--listen: write IP:PORT, such as 127.0.0.1:2379"));
        };
        let guard = client_guard(at.ip, self.require_token)?;

        let nodes = parse_servers(
            "--nodes",
            &self.nodes,
            api::non_empty_env_var(TOKEN_ENV_VAR).as_deref(),
        )?;
        let coordinator = match &self.coordinator {
            Some(urls) => parse_servers("--coordinator", urls, None)?,
            None => Vec::new(),
        };

        start_log(log::LevelFilter::Info)?;
        let port = Some(listen(at)?);

        let options =
            Options { dir: self.dir.clone(), nodes, space: self.space.clone(), coordinator };
        let gateway = if self.reclaim_range {
            hypernode_gateway::Gateway::open_and_reclaim_range(options)
        } else {
            hypernode_gateway::Gateway::open(options)
        };
        let gateway = gateway.map_err(|error| stopped_failure(&self.dir, error))?;

        // If all members refuse us, the user has to act. If they are only away, the gateway can
        // start.
        match smol::block_on(gateway.check()) {
            Err(Error::Stopped(message)) => {
                let message = format!("each node refuses: {message}");
                let action = format!(
                    "name their HTTP ports, and set {TOKEN_ENV_VAR} to what \
                     `hypernode token new NAME --write-data` prints on each, separated by commas"
                );
                return Err(CommandError::new(Exit::Permission, "refused", message).action(action));
            }
            Err(Error::Unavailable(why)) => {
                log::warn!("no member answers: {why}; writes wait here until one does")
            }
            Err(_) | Ok(()) => {}
        }

        let service = Service {
            space: Box::new(gateway),
            guard,
            cluster_id: etcd_id(&self.space),
            member_id: etcd_id(&at.to_string()),
            name: "gateway".to_owned(),
            space_name: self.space,
        };

        log::info!("the gateway answers at http://{at}");
        let listeners = Listeners { port, socket: None };
        let limits = client_limits(MemoryClass::of_machine());
        // Serving ends only with an error.
        let error = smol::block_on(hypernode_etcd::serve_with_limits(listeners, service, limits));
        Err(stopped_failure(&self.dir, error))
    }
}

fn stopped_failure(dir: &Path, error: Error) -> CommandError {
    let why = if let Error::Stopped(why) = error { why } else { error.to_string() };
    let message = format!("the gateway in {} cannot run: {why}", escape_path(dir));
    CommandError::new(Exit::Failed, "gateway", message)
        .action("give each gateway a directory of its own, with --dir")
}

/// The check of the clients of a gateway that listens on `own`.
fn client_guard(own: IpAddr, requires_token: bool) -> Result<Guard, CommandError> {
    let secret =
        api::non_empty_env_var(CLIENT_TOKEN_ENV_VAR).map(|token| TokenFile::digest(&token));
    if secret.is_none() && (requires_token || !own.is_loopback()) {
        let clients = if requires_token { "all clients" } else { "clients on other machines" };
        let message = format!("{clients} need a token, and {CLIENT_TOKEN_ENV_VAR} is not set");
        return Err(CommandError::usage(message)
            .action("set it to a long random text, such as that of `openssl rand -hex 16`"));
    }
    Ok(Box::new(move |client, token| match token {
        Some(token) if Some(TokenFile::digest(token)) == secret => Access::Write,
        // A local client may write even with a wrong token, because `hypernode kv` sends
        // whatever token the environment has.
        _ if client.is_loopback() && !requires_token => Access::Write,
        Some(_) | None => Access::None,
    }))
}

/// Parses a list of URLs, and gives each the token at its position in `tokens`, or the only one.
fn parse_servers(
    option: &str,
    urls: &str,
    tokens: Option<&str>,
) -> Result<Vec<Server>, CommandError> {
    let urls = split_list(urls);
    let tokens = split_list(tokens.unwrap_or_default());
    if urls.is_empty() {
        return Err(CommandError::usage(format!(
            "{option} takes http://HOST:PORT, separated by commas"
        )));
    }
    if tokens.len() > 1 && tokens.len() != urls.len() {
        let message = format!(
            "{option} names {} nodes, and {TOKEN_ENV_VAR} holds the tokens of {}",
            urls.len(),
            tokens.len()
        );
        let action = "give one token that all have accepted, or one of each, in the same order and \
                      separated by commas";
        return Err(CommandError::usage(message).action(action));
    }

    let mut servers = Vec::new();
    for (at, url) in urls.into_iter().enumerate() {
        let url = if url.contains("://") { url } else { format!("http://{url}") };
        let token = tokens.get(at).or(tokens.first()).cloned();
        let remote = api::parse_remote(option, &url, token)?;
        servers.push(Server::Tcp(remote.host_and_port(), remote.token));
    }
    Ok(servers)
}

fn split_list(list: &str) -> Vec<String> {
    let words = list.split([',', ' ', '\n']).map(str::trim);
    words.filter(|word| !word.is_empty()).map(str::to_owned).collect()
}
