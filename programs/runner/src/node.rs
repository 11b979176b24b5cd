//! A node as a [`Log`], through the API on its socket (`docs/reference/api.md`).

use std::fmt::Display;
use std::path::{Path, PathBuf};

use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1;
use hyper::http::request::Builder;
use hyper::{Request, Response};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use smol::future::FutureExt;
use smol::net::unix::UnixStream;
use smol_hyper::rt::FuturesIo;

use crate::error::Error;
use crate::log::{Log, Sealed};

/// The node of this member.
#[derive(Debug, Clone)]
pub struct Node {
    socket: PathBuf,
}

#[derive(Deserialize)]
struct Status {
    public_key: String,
}

#[derive(Deserialize)]
struct Record {
    sender: String,
    timestamp: u64,
    content: String,
}

impl Node {
    /// The one that answers on this socket. It need not run yet.
    pub fn at(socket: &Path) -> Node {
        Node { socket: socket.to_owned() }
    }

    /// Sends a request, and lets `read` take the body of a good answer.
    async fn ask<T>(
        &self,
        (request, body): (Builder, String),
        read: impl AsyncFnOnce(Incoming) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let stream = UnixStream::connect(&self.socket).await;
        let stream =
            stream.map_err(|error| failed(format_args!("{}: {error}", self.socket.display())))?;
        let (mut sender, connection) =
            http1::handshake(FuturesIo::new(stream)).await.map_err(failed)?;
        let request =
            request.header("host", "node").body(Full::new(Bytes::from(body))).map_err(failed)?;
        let exchange = async {
            let response: Response<Incoming> =
                sender.send_request(request).await.map_err(failed)?;
            if response.status().is_success() {
                return read(response.into_body()).await;
            }
            let answer: Value = whole(response.into_body()).await?;
            let reason = match answer["error"]["code"].as_str() {
                // Our topics are right under rules 2.
                Some("bad_topic") => Some("the network needs rules 2; see `hypernode status`"),
                Some(_) | None => answer["error"]["message"].as_str(),
            };
            Err(failed(reason.unwrap_or("it gives no reason")))
        };
        let connection = async {
            // The exchange is told of an error, too.
            let _ = connection.await;
            smol::future::pending().await
        };
        exchange.or(connection).await
    }

    async fn stream(
        &self,
        topic: &str,
        after: Option<&str>,
        mut take: impl AsyncFnMut(Sealed),
    ) -> Result<(), Error> {
        let own: Status = self.ask((Request::get("/v1/status"), String::new()), whole).await?;
        let start = after.map_or(("from", "1"), |id| ("after", id));
        let query = form_urlencoded::Serializer::new(String::new())
            .extend_pairs([("topic", topic), start])
            .finish();
        let read = async |mut body: Incoming| {
            let (mut unread, mut id) = (Vec::new(), String::new());
            while let Some(frame) = body.frame().await {
                unread.extend(frame.map_err(failed)?.data_ref().into_iter().flatten());
                let whole_lines =
                    unread.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
                for line in unread[..whole_lines].split(|byte| *byte == b'\n') {
                    if let Some(text) = line.strip_prefix(b"id: ") {
                        id = String::from_utf8_lossy(text).into_owned();
                    } else if let Some(json) = line.strip_prefix(b"data: ") {
                        let Record { sender, timestamp, content } =
                            serde_json::from_slice(json).map_err(failed)?;
                        let is_own = sender == own.public_key;
                        take(Sealed {
                            id: id.clone(),
                            sender,
                            is_own,
                            time_ms: timestamp,
                            text: content,
                        })
                        .await;
                    }
                }
                unread.drain(..whole_lines);
            }
            Ok(())
        };
        self.ask((Request::get(format!("/v1/stream?{query}")), String::new()), read).await
    }
}

impl Log for Node {
    async fn write(&self, topic: &str, key: &str, texts: &[String]) -> Result<(), Error> {
        let list: Value =
            texts.iter().map(|text| json!({ "topic": topic, "content": text })).collect();
        // Calls that come during the wait share the next record.
        let request = Request::post("/v1/records?wait=sealed").header("idempotency-key", key);
        self.ask((request, list.to_string()), whole::<Value>).await.map(drop)
    }

    async fn follow(
        &self,
        topic: &str,
        after: Option<&str>,
        take: impl AsyncFnMut(Sealed),
    ) -> Error {
        self.stream(topic, after, take).await.err().unwrap_or_else(|| failed("it has stopped"))
    }
}

async fn whole<T: DeserializeOwned>(body: Incoming) -> Result<T, Error> {
    serde_json::from_slice(&body.collect().await.map_err(failed)?.to_bytes()).map_err(failed)
}

fn failed(why: impl Display) -> Error {
    Error::Unavailable(why.to_string())
}
