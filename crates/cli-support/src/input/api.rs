//! The client with which commands and services call a running node, over its Unix socket or its
//! HTTP port. It chooses the node, and turns error answers into failures with exit codes.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hypernode_core::contract::status::Status;
use hypernode_core::report::reasons;
use hypernode_core::types::clock::Height;
use hypernode_core::types::point::Point;
use hypernode_node::api_types::{HeadersDocument, HealthEvent, StatusDocument};
use hypernode_node::disk::run_mark::RunMarkFile;
use hypernode_node::disk::tokens::TokenFile;
use hypernode_node::http::api::SOCKET_PATH_MAX;
use hypernode_node::http::client::{self, Answer, ClientError, RemoteNode};
use rustix::process::{Signal, kill_process};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::config::Layers;
use crate::error::{CommandError, CommandResult};
use crate::exit::Exit;
use crate::text::output::Output;

const BAD_REQUEST: u16 = 400;
const UNAUTHORIZED: u16 = 401;
const FORBIDDEN: u16 = 403;
/// A node whose event is so late counts as hanging.
const EVENT_DELAY_MAX: Duration = Duration::from_secs(4);
/// The environment variable with the token for `--api http://…`.
pub const TOKEN_ENV_VAR: &str = "HYPERNODE_TOKEN";

/// A command's client for the API of one node.
#[derive(Debug, Clone)]
pub struct ApiClient {
    /// The path of the node's socket. For a remote node it holds the URL, for use in error
    /// messages.
    socket: PathBuf,
    remote: Option<RemoteNode>,
    /// The time limit of a whole request.
    timeout: Duration,
}

/// The JSON body of an error answer from the API.
#[derive(Deserialize)]
struct Refusal {
    error: ErrorDetails,
}

#[derive(Deserialize)]
struct ErrorDetails {
    code: String,
    message: String,
    action: Option<String>,
}

impl ApiClient {
    /// Makes a client for the node that `--api` or `--config` names, or else for the installed
    /// node.
    pub fn from_options(
        api: Option<&Path>,
        config: Option<&Path>,
    ) -> Result<ApiClient, CommandError> {
        if config.is_none()
            && let Some(url) = api.and_then(Path::to_str)
            && url.contains("://")
        {
            let remote = parse_remote("--api", url, non_empty_env_var(TOKEN_ENV_VAR))?;
            let socket = format!("http://{}", remote.host).into();
            return Ok(ApiClient { remote: Some(remote), ..ApiClient::local(socket) });
        }
        match (api, config) {
            (Some(_), Some(_)) => Err(CommandError::usage("--api and --config exclude each other")),
            (Some(socket), None) if socket.as_os_str().len() > SOCKET_PATH_MAX => {
                let message = format!(
                    "{}: a socket's path has {SOCKET_PATH_MAX} bytes at most",
                    socket.display()
                );
                Err(CommandError::usage(message)
                    .action("name it by a shorter path, such as a relative one"))
            }
            (Some(socket), None) => Ok(ApiClient::local(socket.to_owned())),
            (None, config) => Ok(ApiClient::local(Layers::read(config)?.api_socket()?)),
        }
    }

    fn local(socket: PathBuf) -> ApiClient {
        ApiClient { socket, remote: None, timeout: client::DEFAULT_TIMEOUT }
    }

    /// The path of the node's socket, or the URL of a remote node.
    pub fn socket(&self) -> &Path {
        &self.socket
    }

    /// Sends a GET, and returns the JSON text of the answer without a line end.
    pub fn fetch_text(&self, path: &str) -> Result<String, CommandError> {
        self.send_request(path, None, None)
    }

    /// Sends a POST with a JSON body, and returns the JSON text of the answer without a line end.
    pub fn post<T: Serialize>(&self, path: &str, body: &T) -> Result<String, CommandError> {
        self.post_idempotent(path, None, body)
    }

    /// Like [`ApiClient::post`], with an idempotency key: the node carries out requests with the
    /// same key only once.
    pub fn post_idempotent<T: Serialize>(
        &self,
        path: &str,
        key: Option<&str>,
        body: &T,
    ) -> Result<String, CommandError> {
        self.send_request(path, key, Some(&serde_json::to_vec(body).expect("plain data")))
    }

    /// Sets the time limit of each request.
    pub fn with_timeout(self, timeout: Duration) -> ApiClient {
        ApiClient { timeout, ..self }
    }

    fn send_request(
        &self,
        path: &str,
        key: Option<&str>,
        body: Option<&[u8]>,
    ) -> Result<String, CommandError> {
        let answer = match &self.remote {
            Some(remote) => remote.send_request(path, key, body, self.timeout),
            None => client::send_request(&self.socket, path, key, body, self.timeout),
        };
        answer_text(answer.map_err(|error| self.unreachable_failure(&error))?)
    }

    /// Sends a GET, and parses the answer.
    pub fn fetch_json<T: DeserializeOwned>(&self, path: &str) -> Result<T, CommandError> {
        parse(&self.fetch_text(path)?)
    }

    /// The status of the node. Fails with the node's reasons if its storage has failed.
    pub fn status(&self) -> Result<Status, CommandError> {
        let StatusDocument { status, verdict, .. } = self.fetch_json("/v1/status")?;
        status.ok_or_else(|| {
            let texts: Vec<String> =
                verdict.reasons.into_iter().map(|reason| reason.text).collect();
            CommandError::new(Exit::Storage, "storage", texts.join("; "))
        })
    }

    /// Passes each change of a local node's health to `handle`, and repeats the last one every so many
    /// seconds. It ends only with a failure, which a node that hangs causes too. While a client
    /// that `sends_alerts` listens, the node starts no alert service of its own.
    pub fn follow_health(
        &self,
        every_seconds: u64,
        sends_alerts: bool,
        mut handle: impl FnMut(HealthEvent) -> Result<(), CommandError>,
    ) -> CommandError {
        if self.remote.is_some() {
            return CommandError::usage("--follow needs the node's socket")
                .action("over HTTP, read GET /v1/health/stream, for example with curl");
        }

        let sends = u8::from(sends_alerts);
        let path = format!("/v1/health/stream?every={every_seconds}&sends={sends}");
        let silence_max = Duration::from_secs(every_seconds) + EVENT_DELAY_MAX;
        let followed = client::follow_events(&self.socket, &path, silence_max, |data: &str| {
            parse(data).and_then(&mut handle).err()
        });
        match followed {
            Ok(Some(failure)) => failure,
            Ok(None) => {
                CommandError::new(Exit::Failed, "not_found", "this node is too old to be followed")
                    .action("update it, or ask `hypernode status` from time to time")
            }
            Err(error) => self.unreachable_failure(&error),
        }
    }

    /// Why no seal can be expected at present, if the node says so.
    pub fn why_no_seal(&self) -> Option<String> {
        let StatusDocument { verdict, .. } = self.fetch_json("/v1/status").ok()?;
        reasons::why_no_seal(&verdict).map(str::to_owned)
    }

    /// Fails if the node was named by a URL. Commands that change the node's files need its local
    /// socket.
    pub fn require_local(&self) -> Result<(), CommandError> {
        if self.remote.is_some() {
            return Err(CommandError::usage("this command works on the files of the node")
                .action("give it on the node's machine, without --api http://…"));
        }
        Ok(())
    }

    /// Sends the node SIGHUP, so that it reads its configuration and its network file again.
    pub fn reload(&self) -> Result<(), CommandError> {
        let process =
            client::server_pid(&self.socket).map_err(|error| self.unreachable_failure(&error))?;
        kill_process(process, Signal::HUP).map_err(|error| {
            CommandError::new(
                Exit::Permission,
                "permission",
                "the node cannot be told to read its files again",
            )
            .with_cause(&error)
            .action("give the command again with sudo, or restart the node")
        })
    }

    /// The version of the program that the node runs.
    pub fn version(&self) -> Result<String, CommandError> {
        self.fetch_json("/v1/status").map(|StatusDocument { version, .. }| version)
    }

    /// The height and hash of the best chain's block at `height`. `None` above the tip.
    pub fn point_at(&self, height: Height) -> Result<Option<Point>, CommandError> {
        let path = format!("/v1/headers?start={height}&count=1");
        let answer: HeadersDocument = self.fetch_json(&path)?;
        let hash = answer.headers.first().and_then(|header| header.hash);
        Ok(hash.map(|hash| Point { height, hash }))
    }

    /// Sends a GET and prints the answer unchanged, which is the `--json` output of most commands.
    pub fn fetch_and_print(&self, path: &str, out: &mut Output) -> CommandResult {
        out.line(self.fetch_text(path)?)?;
        Ok(Exit::Done)
    }

    fn unreachable_failure(&self, error: &ClientError) -> CommandError {
        let message = format!("no answer from the node at {}", self.socket.display());
        match error {
            // The user has named an ordinary file or a directory instead of the socket.
            ClientError::NotRunning if self.socket.is_file() || self.socket.is_dir() => {
                let message = format!("{} is no socket", self.socket.display());
                CommandError::new(Exit::Usage, "no_socket", message).action(
                    "--api takes the socket of a node, api.sock; its configuration goes to --config",
                )
            }
            ClientError::NotRunning
                if self.socket.to_str().is_some_and(|text| text.parse::<SocketAddr>().is_ok()) =>
            {
                CommandError::new(Exit::Unreachable, "not_running", message)
                    .action("for a TCP port, write --api http://HOST:PORT")
            }
            ClientError::Malformed if self.remote.is_some() => {
                CommandError::new(Exit::Unreachable, "unreachable", message).action(
                    "name the port that `http` has in its configuration, not that of `listen`",
                )
            }
            ClientError::NotRunning if self.remote.is_some() => {
                CommandError::new(Exit::Unreachable, "not_running", message)
                    .action("see whether it runs, and has `http` in its configuration")
            }
            ClientError::NotRunning => CommandError::new(
                Exit::Unreachable,
                "not_running",
                format!("no node is running at {}", self.socket.display()),
            )
            .action(match RunMarkFile::beside(&self.socket).read().trouble {
                Some(_) => "it cannot start: its page offers the repair, and so does `hypernode repair`",
                None => "start one with `hypernode run`, or name another with --config or --api. If it cannot start, see `hypernode repair`",
            }),
            ClientError::Permission => CommandError::new(Exit::Permission, "permission", message)
                .with_cause(error)
                .action("run it as the user of the node, or as a member of its group"),
            ClientError::Timeout
            | ClientError::TooLong
            | ClientError::Malformed
            | ClientError::Io(_) => CommandError::new(Exit::Unreachable, "unreachable", message)
                .with_cause(error)
                .action("look at its log; start it again when it stays so"),
        }
    }
}

/// The value of an environment variable, unless it is unset or blank.
#[allow(
    clippy::disallowed_methods,
    reason = "a secret must not stand on a command line, where all users see it"
)]
pub fn non_empty_env_var(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|text| !text.trim().is_empty())
}

/// Parses the URL of a node's port, given with `option`. A token at its end, as in the links of
/// `hypernode page`, overrides `token`.
pub fn parse_remote(
    option: &str,
    url: &str,
    token: Option<String>,
) -> Result<RemoteNode, CommandError> {
    let (address, linked) = match url.split_once("#token=") {
        Some((address, token)) => (address, Some(token)),
        None => (url, None),
    };
    let (scheme, host) = address.split_once("://").unwrap_or_default();
    if !scheme.eq_ignore_ascii_case("http") {
        let alternative = if option == "--api" { "a socket or " } else { "" };
        return Err(CommandError::usage(format!("{option} takes {alternative}http://HOST:PORT"))
            .action("commands speak no TLS: reach the port through a tunnel, such as `ssh -L 8080:127.0.0.1:8080`"));
    }
    let host = host.trim_end_matches('/').trim_end_matches("/v1").to_owned();
    if host.is_empty()
        || !host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_:[]".contains(&byte))
    {
        return Err(CommandError::usage(format!(
            "{option} takes http://HOST:PORT, without a user or a path"
        ))
        .action(format!("put the token into the environment variable {TOKEN_ENV_VAR}")));
    }
    let token = linked.map(str::to_owned).or(token);
    let token =
        token.map(|token| TokenFile::unquoted(&token).to_owned()).filter(|token| !token.is_empty());
    if token.as_ref().is_some_and(|token| !token.bytes().all(|byte| byte.is_ascii_graphic())) {
        return Err(CommandError::usage(format!("{TOKEN_ENV_VAR} holds more than a token"))
            .action("it is the last line that `hypernode token new` prints"));
    }
    Ok(RemoteNode { host, token })
}

fn answer_text(answer: Answer) -> Result<String, CommandError> {
    if answer.status >= 300 {
        return Err(failure_from_answer(&answer));
    }
    let text = String::from_utf8(answer.body).map_err(|_| malformed_answer_failure())?;
    Ok(text.trim_end().to_owned())
}

/// Parses the JSON text of a node's answer.
pub fn parse<T: DeserializeOwned>(text: &str) -> Result<T, CommandError> {
    // Other code parses the same types from bytes, and `from_str` would add a second copy of each
    // parser to the program.
    serde_json::from_slice(text.as_bytes())
        .map_err(|error| malformed_answer_failure().with_cause(&error))
}

fn malformed_answer_failure() -> CommandError {
    CommandError::new(Exit::Unreachable, "malformed", "the node's answer is not understood")
        .action("use the same version for commands and node")
}

fn failure_from_answer(answer: &Answer) -> CommandError {
    match serde_json::from_slice(&answer.body) {
        Ok(Refusal { error: ErrorDetails { code, message, action } }) => {
            let exit = match code.as_str() {
                "storage_failed" => Exit::Storage,
                "fetching_records" | "ledger_unread" | "rules_1" | "unavailable" => Exit::Later,
                // The request was built from the user's arguments, so a bad request is a usage
                // error.
                _ if answer.status == BAD_REQUEST => Exit::Usage,
                _ if matches!(answer.status, UNAUTHORIZED | FORBIDDEN) => Exit::Permission,
                _ => Exit::Failed,
            };
            let action = if answer.status == UNAUTHORIZED {
                Some(format!(
                    "make one with `hypernode token new NAME` on the node's machine, and set {TOKEN_ENV_VAR} to it"
                ))
            } else {
                action
            };
            let failure = CommandError::new(exit, code, message);
            match action {
                Some(action) => failure.action(action),
                None => failure,
            }
        }
        Err(_) => malformed_answer_failure(),
    }
}
