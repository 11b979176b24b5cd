//! Failover between servers that can all answer the same requests. The one that answered last is
//! asked first.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use hyper::body::Bytes;
use hyper::{Method, Request, StatusCode};
use hypernode_runner::Error;
use hypernode_runner::http::{Server, within};
use serde_json::Value;

pub(crate) struct FailoverServers {
    list: Vec<Server>,
    preferred_index: AtomicUsize,
}

impl FailoverServers {
    pub(crate) fn new(list: Vec<Server>, first: usize) -> FailoverServers {
        FailoverServers { list, preferred_index: AtomicUsize::new(first) }
    }

    pub(crate) fn len(&self) -> usize {
        self.list.len()
    }

    /// Asks one server after another, each for at most `time`. Returns the index and the answer of
    /// the first that answers with 200.
    ///
    /// The error is [`Error::Stopped`] if all have refused the request, since retrying would not
    /// help.
    pub(crate) async fn ask(
        &self,
        path: &str,
        body: Option<Bytes>,
        time: Duration,
    ) -> Result<(usize, Bytes), Error> {
        let (first, mut reasons, mut refusals) =
            (self.preferred_index.load(Ordering::Relaxed), Vec::new(), 0);
        for at in (0..self.len()).map(|it| (first + it) % self.len()) {
            let method = if body.is_some() { Method::POST } else { Method::GET };
            let (server, request) = (&self.list[at], Request::builder().method(method).uri(path));
            match within(time, server.fetch((request, body.clone().unwrap_or_default()))).await {
                Ok((StatusCode::OK, answer)) => {
                    self.preferred_index.store(at, Ordering::Relaxed);
                    return Ok((at, answer));
                }
                Ok((status, answer)) => {
                    refusals += usize::from(status.is_client_error());
                    reasons.push(format!("{server}: {}", error_message(status, &answer)));
                }
                Err(Error::Unavailable(why)) if !why.starts_with("http") => {
                    reasons.push(format!("{server}: {why}"))
                }
                Err(Error::Unavailable(why)) => reasons.push(why),
                Err(error) => reasons.push(error.to_string()),
            }
            self.fail_over_from(at);
        }
        Err(if refusals == self.len() { Error::Stopped } else { Error::Unavailable }(
            reasons.join("; "),
        ))
    }

    /// Makes the server after the one at this index the first to be asked.
    pub(crate) fn fail_over_from(&self, at: usize) {
        self.preferred_index.store(at + 1, Ordering::Relaxed);
    }
}

/// Extracts the message from an error response of a node or of etcd.
fn error_message(status: StatusCode, answer: &[u8]) -> String {
    let answer: Value = serde_json::from_slice(answer).unwrap_or_default();
    let message = answer["error"]["message"].as_str().or(answer["message"].as_str());
    message.map_or_else(|| status.to_string(), |it| it.chars().take(200).collect())
}
