//! A node as a [`Log`], through the API on its socket (`docs/reference/api.md`).

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use http_body_util::BodyExt;
use hyper::body::{Bytes, Incoming};
use hyper::http::request::Builder;
use hyper::{Request, Response, StatusCode};
use hypernode_spaces::error::Error;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use smol::Timer;
use smol::future::poll_once;

use crate::http::{self, Server, unavailable};
use crate::log::{
    ChainStreamItem, FinalBlockLookup, Log, News, Outlook, Quota, Report, Sealed, Snapshot,
};

/// How long a fresh read is retried while the node restarts or its voters are slow.
const FRESH_READ_TIMEOUT: Duration = Duration::from_secs(10);
/// The code with which a node refuses a fresh read. Without `retry_after` it means that the voters
/// run, and that only a write can reach them.
const NO_QUORUM_CODE: &str = "no_quorum";
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// A client of this member's node, which serves as the [`Log`] of a program.
#[derive(Debug, Clone)]
pub struct Node {
    server: Server,
    /// The network id that the node gave in its first answer. Later answers must give the same.
    network_id: Arc<OnceLock<String>>,
    has_expiring_calls: bool,
}

#[derive(Deserialize)]
struct SpacesResponse {
    data_dir: Option<PathBuf>,
    network_id: String,
    /// Null while the node's storage has failed.
    final_height: Option<u64>,
    block: Option<String>,
    quota: Option<Quota>,
}

#[derive(Deserialize)]
struct Status {
    public_key: String,
}

#[derive(Deserialize)]
struct FreshHeight {
    height: u64,
}

/// The node's answer to `GET /v1/fresh`.
#[derive(Deserialize)]
#[serde(untagged)]
enum FreshHeightResponse {
    Known(FreshHeight),
    Refused { error: Refusal },
}

#[derive(Deserialize)]
struct Refusal {
    code: String,
    message: String,
    action: String,
    /// In how many seconds to try again.
    retry_after: Option<u64>,
}

#[derive(Deserialize)]
struct Record {
    sender: String,
    height: u64,
    timestamp: u64,
    content: String,
}

#[derive(Serialize)]
struct NewRecord<'a> {
    topic: &'a str,
    content: &'a str,
}

impl Node {
    async fn ask_for_fresh_height(&self) -> Result<FreshHeightResponse, Error> {
        let read = async |response| {
            serde_json::from_slice(&http::whole(response).await?).map_err(unavailable)
        };
        self.server.ask(build_get_request("/v1/fresh"), read).await
    }

    /// A client of the node with this socket. The node need not be running yet.
    pub fn at(socket: &Path) -> Node {
        Node {
            server: Server::Socket(socket.to_owned()),
            network_id: Arc::default(),
            has_expiring_calls: false,
        }
    }

    /// Has the node give up a call after half a minute, so that it cannot run long after its caller
    /// has turned to another member. Such a call fails with [`Error::Unavailable`].
    #[must_use]
    pub fn with_expiring_calls(self) -> Node {
        Node { has_expiring_calls: true, ..self }
    }

    /// The directory for the key space of a topic, from which this node serves its snapshots.
    pub async fn directory(&self, topic: &str) -> Result<PathBuf, Error> {
        let data_dir = self.fetch_spaces().await?.data_dir;
        let data_dir = data_dir.ok_or_else(|| unavailable("the node names no data directory"))?;
        Ok(hypernode_spaces::layout::directory(&data_dir, topic))
    }

    /// Asks for `/v1/spaces`. Fails permanently if the node is now in another network, as after a
    /// devnet was recreated, since its records do not belong to our state.
    async fn fetch_spaces(&self) -> Result<SpacesResponse, Error> {
        let spaces: SpacesResponse = self.fetch_json(build_get_request("/v1/spaces")).await?;
        if *self.network_id.get_or_init(|| spaces.network_id.clone()) != spaces.network_id {
            let why = "the node is in another network now; start this program again";
            return Err(Error::Stopped(why.to_owned()));
        }
        Ok(spaces)
    }

    async fn fetch_bytes(&self, request: (Builder, Bytes)) -> Result<Bytes, Error> {
        self.server
            .ask(request, async |response| http::whole(error_for_status(response).await?).await)
            .await
    }

    async fn fetch_json<T: DeserializeOwned>(&self, request: (Builder, Bytes)) -> Result<T, Error> {
        serde_json::from_slice(&self.fetch_bytes(request).await?).map_err(unavailable)
    }

    async fn stream_topic(
        &self,
        topic: &str,
        after: Option<&str>,
        with_chain: bool,
        mut deliver: impl AsyncFnMut(ChainStreamItem),
    ) -> Result<(), Error> {
        // This fails if the node is in another network by now.
        self.fetch_spaces().await?;
        let own: Status = self.fetch_json(build_get_request("/v1/status")).await?;
        let start = after.map_or(("from", "1"), |id| ("after", id));
        let query = form_urlencoded::Serializer::new(String::new())
            .extend_pairs([("topic", topic), ("progress", "1"), start])
            .extend_pairs(with_chain.then_some(("chain", "1")))
            .finish();
        let read = async |response| {
            let mut body = error_for_status(response).await?.into_body();
            let mut unread = Vec::new();
            let mut id = String::new();
            while let Some(frame) = body.frame().await {
                let data = frame.map_err(unavailable)?.into_data().unwrap_or_default();
                let end = data
                    .iter()
                    .rposition(|byte| *byte == b'\n')
                    .map_or(0, |at| unread.len() + at + 1);
                unread.extend_from_slice(&data);
                for line in std::str::from_utf8(&unread[..end]).map_err(unavailable)?.lines() {
                    if let Some(text) = line.strip_prefix("id: ") {
                        text.clone_into(&mut id);
                    } else if let Some(delivery) = parse_line(line, &id, &own.public_key)? {
                        deliver(delivery).await;
                    }
                }
                unread.drain(..end);
            }
            Ok(())
        };
        self.server.ask(build_get_request(&format!("/v1/stream?{query}")), read).await
    }
}

impl Log for Node {
    async fn write(&self, topic: &str, key: &str, texts: &[String]) -> Result<(), Error> {
        let list: Vec<_> = texts.iter().map(|content| NewRecord { topic, content }).collect();
        let expires = self.has_expiring_calls;

        // Calls that come during the wait share the next record.
        let path =
            if expires { "/v1/records?wait=sealed&expires=1" } else { "/v1/records?wait=sealed" };
        let (request, body) = build_post_request(path, &list);
        let read = async |response: Response<Incoming>| match response.status() {
            StatusCode::ACCEPTED | StatusCode::GONE if expires => Err(unavailable(Error::GIVEN_UP)),
            _ => {
                http::whole(error_with_prefix(response, Error::NOT_WRITTEN).await?).await.map(drop)
            }
        };
        self.server.ask((request.header("idempotency-key", key), body), read).await
    }

    async fn follow(
        &self,
        topic: &str,
        after: Option<&str>,
        mut deliver: impl AsyncFnMut(News),
    ) -> Error {
        let deliver = async |delivery| {
            if let ChainStreamItem::News(news) = delivery {
                deliver(news).await;
            }
        };
        let with_chain = false;
        let ended = self.stream_topic(topic, after, with_chain, deliver).await;
        ended.err().unwrap_or_else(node_stopped_error)
    }

    async fn follow_chain(
        &self,
        topic: &str,
        after: Option<&str>,
        deliver: impl AsyncFnMut(ChainStreamItem),
    ) -> Error {
        let with_chain = true;
        let ended = self.stream_topic(topic, after, with_chain, deliver).await;
        ended.err().unwrap_or_else(node_stopped_error)
    }

    async fn locate(&self, height: u64) -> Result<FinalBlockLookup, Error> {
        // This fails if the node is in another network by now.
        self.fetch_spaces().await?;
        let SpacesResponse { final_height, block, .. } =
            self.fetch_json(build_get_request(&format!("/v1/spaces?height={height}"))).await?;
        Ok(match final_height {
            Some(lower) if lower < height => FinalBlockLookup::NodeIsLower(lower),
            _ => block.map_or(FinalBlockLookup::Unknown, FinalBlockLookup::Block),
        })
    }

    async fn fresh(&self) -> Result<u64, Error> {
        self.fetch_json(build_get_request("/v1/fresh")).await.map(|FreshHeight { height }| height)
    }

    async fn fresh_if_possible(&self) -> Result<Option<u64>, Error> {
        let mut deadline = Timer::after(FRESH_READ_TIMEOUT);
        loop {
            let error = match self.ask_for_fresh_height().await {
                Ok(FreshHeightResponse::Known(FreshHeight { height })) => return Ok(Some(height)),
                Ok(FreshHeightResponse::Refused {
                    error: Refusal { code, message, action, retry_after },
                }) => {
                    let error = unavailable(format_args!("{message}; {action}"));
                    match retry_after {
                        None if code == NO_QUORUM_CODE => return Ok(None),
                        Some(seconds) if seconds > FRESH_READ_TIMEOUT.as_secs() => {
                            return Err(error);
                        }
                        None | Some(_) => error,
                    }
                }
                Err(error) => error,
            };
            if poll_once(&mut deadline).await.is_some() {
                return Err(error);
            }
            Timer::after(RETRY_PAUSE).await;
        }
    }

    async fn check_quorum(&self) -> Result<(), Error> {
        let FreshHeightResponse::Refused { error } = self.ask_for_fresh_height().await? else {
            return Ok(());
        };
        let why = format!("{}; {}", error.message, error.action);
        if error.code != NO_QUORUM_CODE {
            return Err(Error::Refused(why.into_bytes()));
        }
        if error.retry_after.is_some() { Err(unavailable(why)) } else { Ok(()) }
    }

    async fn quota(&self) -> Result<Option<Quota>, Error> {
        Ok(self.fetch_spaces().await?.quota)
    }

    async fn report(&self, report: &Report) -> Result<Outlook, Error> {
        self.fetch_json(build_post_request("/v1/spaces", report)).await
    }

    async fn hold(&self, snapshot: &Snapshot) -> Result<(), Error> {
        self.fetch_bytes(build_post_request("/v1/snapshots", snapshot)).await.map(drop)
    }

    async fn part(
        &self,
        snapshot: &Snapshot,
        number: u32,
        source: usize,
    ) -> Result<Vec<u8>, Error> {
        let Snapshot { topic, height, .. } = snapshot;
        let path =
            format!("/v1/snapshots?topic={topic}&height={height}&part={number}&source={source}");
        self.fetch_bytes(build_get_request(&path)).await.map(Vec::from)
    }
}

/// Parses one line of the node's event stream. `id` is the id of the event that the line belongs
/// to.
fn parse_line(line: &str, id: &str, own_key: &str) -> Result<Option<ChainStreamItem>, Error> {
    Ok(if let Some(json) = line.strip_prefix("data: ") {
        let Record { sender, height, timestamp: time_ms, content: text } =
            serde_json::from_str(json).map_err(unavailable)?;
        let id = id.to_owned();
        let is_own = sender == own_key;
        Some(ChainStreamItem::News(News::Record(Sealed {
            id,
            height,
            sender,
            is_own,
            time_ms,
            text,
        })))
    } else if let Some(height) = line.strip_prefix(": sealed ") {
        Some(ChainStreamItem::News(News::Through(parse_height(height)?)))
    } else if let Some(height) = line.strip_prefix(": switch ") {
        Some(ChainStreamItem::Switch(parse_height(height)?))
    } else if let Some((height, hash)) =
        line.strip_prefix(": block ").and_then(|rest| rest.split_once(' '))
    {
        Some(ChainStreamItem::Block { height: parse_height(height)?, hash: hash.to_owned() })
    } else {
        None
    })
}

fn parse_height(text: &str) -> Result<u64, Error> {
    text.parse().map_err(unavailable)
}

fn node_stopped_error() -> Error {
    unavailable("the node has stopped")
}

fn build_get_request(path: &str) -> (Builder, Bytes) {
    (Request::get(path), Bytes::new())
}

fn build_post_request(path: &str, body: &impl Serialize) -> (Builder, Bytes) {
    (Request::post(path), serde_json::to_vec(body).expect("it is plain data").into())
}

/// Returns a successful response unchanged, and turns any other into an error.
async fn error_for_status(response: Response<Incoming>) -> Result<Response<Incoming>, Error> {
    error_with_prefix(response, "").await
}

/// Like [`error_for_status`]. If the node may not write at present, the reason begins with `prefix`.
async fn error_with_prefix(
    response: Response<Incoming>,
    prefix: &str,
) -> Result<Response<Incoming>, Error> {
    if response.status().is_success() {
        return Ok(response);
    }
    let answer: Value =
        serde_json::from_slice(&http::whole(response).await?).map_err(unavailable)?;
    let message = answer["error"]["message"].as_str().unwrap_or("it gives no reason");
    Err(match answer["error"]["code"].as_str() {
        Some("pruned") => Error::Gone,
        // The topics of programs are valid under rules 2, so this node's chain has rules 1.
        Some("bad_topic") => unavailable(
            "this node is still joining, or its network has no rules 2 yet; see `hypernode status`",
        ),
        Some("not_ready" | "not_a_member") => unavailable(format_args!("{prefix}{message}")),
        Some(_) | None => unavailable(message),
    })
}
