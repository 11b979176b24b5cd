//! Failover between servers that can all answer the same requests. The one that answered last is
//! asked first.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use hyper::body::Bytes;
use hyper::{Method, Request, StatusCode};
use hypernode_runner::Error;
use hypernode_runner::http::{Server, within};
use serde_json::Value;
use smol::Timer;
use smol::future::FutureExt;

/// While a request that may take longer than this waits, we check that its server still answers.
const UNCHECKED_WAIT_MAX: Duration = Duration::from_secs(60);
/// The pause between two such checks, and the time that each may take.
const CHECK_INTERVAL: Duration = Duration::from_secs(4);

pub(crate) struct FailoverServers {
    list: Vec<Server>,
    preferred_index: AtomicUsize,
}

impl FailoverServers {
    pub(crate) fn new(list: Vec<Server>, first: usize) -> FailoverServers {
        FailoverServers { list, preferred_index: AtomicUsize::new(first) }
    }

    /// The same servers, with a preference that changes independently of ours.
    pub(crate) fn duplicate(&self) -> FailoverServers {
        FailoverServers::new(self.list.clone(), self.preferred_index.load(Ordering::Relaxed))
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
        let first = self.preferred_index.load(Ordering::Relaxed);
        let mut reasons = Vec::new();
        let mut refusals = 0;
        for at in (0..self.len()).map(|offset| (first + offset) % self.len()) {
            let method = if body.is_some() { Method::POST } else { Method::GET };
            let server = &self.list[at];
            let request = Request::builder().method(method).uri(path);
            let answer = within(time, server.fetch((request, body.clone().unwrap_or_default())));
            match answer.or(fail_when_silent(server, time)).await {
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
        let why = reasons.join("; ");
        Err(if refusals == self.len() { Error::Stopped(why) } else { Error::Unavailable(why) })
    }

    /// Makes the server after the one at this index the first to be asked.
    pub(crate) fn fail_over_from(&self, at: usize) {
        self.preferred_index.store(at + 1, Ordering::Relaxed);
    }
}

/// Fails when a server no longer answers at all, if a request may wait there for a long `time`. A
/// machine that loses its power does not close its connections.
async fn fail_when_silent<T>(server: &Server, time: Duration) -> Result<T, Error> {
    if time <= UNCHECKED_WAIT_MAX {
        return smol::future::pending().await;
    }
    loop {
        Timer::after(CHECK_INTERVAL).await;
        within(CHECK_INTERVAL, server.fetch((Request::get("/health"), Bytes::new()))).await?;
    }
}

/// Extracts the message from an error response of a node or of etcd.
fn error_message(status: StatusCode, answer: &[u8]) -> String {
    let answer: Value = serde_json::from_slice(answer).unwrap_or_default();
    let message = answer["error"]["message"].as_str().or(answer["message"].as_str());
    match message {
        Some(message) => message.chars().take(200).collect(),
        None => status.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_request_gives_up_early_on_a_silent_server() {
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let server = Server::Tcp(silent.local_addr().unwrap().to_string(), None);
        let servers = FailoverServers::new(vec![server], 0);
        let error = smol::block_on(servers.ask("/", None, 2 * UNCHECKED_WAIT_MAX)).unwrap_err();
        assert!(error.to_string().ends_with("no answer within 4 s"), "{error}");
    }
}
