//! The gateway's public interface: submitting writes, and reading through members.
//!
//! After each start, a gateway must reach a member before it takes a write of more than 46,000
//! bytes, to learn that the network allows those.

use std::path::PathBuf;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use hypernode_etcd::{Backend, BoxFuture, MemoryPermit};
use hypernode_kv::messages::{Command, Found, PutRequest, Query, RangeRequest, RequestOp};
use hypernode_kv::{COMMAND_BYTES_MAX, Code, Refusal, check_command_length, write_timeout};
use hypernode_runner::http::Server;
use hypernode_runner::ranges::{self, CallGroup, Epoch, Outcome};
use hypernode_runner::{CALL_BYTES_MAX, Error};
use prost::Message;
use smol::channel::{self, Receiver, Sender};
use smol::future::FutureExt;
use smol::lock::Semaphore;

use crate::journal::Journal;
use crate::sender::{MemberClient, READ_TIMEOUT, Submission, Worker};
use crate::servers::FailoverServers;

/// How many calls may be queued for the journal. Further callers wait.
const QUEUED_SUBMISSIONS_MAX: usize = 1_024;
/// How many reads that may return many keys can be in flight, or waiting for their clients.
const LARGE_READS_IN_FLIGHT_MAX: usize = 8;
/// An answer of more than this counts as a large read, too.
const SMALL_ANSWER_BYTES: usize = 64 * 1024;
const WATCH_TIMEOUT: Duration = Duration::from_secs(12);
/// A client learns why its write waits this long before the server's own timeout.
const WRITE_TIMEOUT_MARGIN: Duration = Duration::from_secs(1);
const WATCH_RETRY_PAUSE: Duration = Duration::from_millis(500);

/// How a gateway is set up.
#[derive(Debug, Clone)]
pub struct Options {
    /// The directory of the gateway's journal. Never copy it, or restore it from a backup.
    pub dir: PathBuf,
    /// The HTTP ports of members, each with a token that may write.
    pub nodes: Vec<Server>,
    /// The name of the key space, usually `default`.
    pub space: String,
    /// The servers of a real etcd, for ranges and epochs. Without any, the network gives out the
    /// range.
    pub coordinator: Vec<Server>,
}

/// A running gateway. Dropping it ends its thread; calls that still wait are sent when it is opened
/// again.
pub struct Gateway {
    nodes: Arc<MemberClient>,
    submissions: Sender<Submission>,
    large_read_permits: Arc<Semaphore>,
    /// Whether a member has said that calls may span records, which then holds for ever.
    takes_long_calls: AtomicBool,
    stop_reason: Arc<OnceLock<Error>>,
    /// Carries no messages. It closes when the gateway's thread ends.
    thread_exit_signal: Receiver<()>,
    thread: Option<JoinHandle<()>>,
}

/// A call that is on the gateway's disk, and will run.
pub struct Ticket {
    /// The call's sequence number at this gateway, counted from 0.
    pub number: u64,
    result: Receiver<Outcome>,
}

impl Gateway {
    /// Opens the journal, and resumes sending its calls. No member needs to be reachable yet.
    pub fn open(options: Options) -> Result<Gateway, Error> {
        Gateway::start(options, false)
    }

    /// Like [`Gateway::open`], but takes back the numbers that a member has used before the range
    /// had a key. If the directory is a backup, writes may run twice.
    pub fn open_and_reclaim_range(options: Options) -> Result<Gateway, Error> {
        Gateway::start(options, true)
    }

    #[allow(clippy::disallowed_methods, reason = "its disk must not hold up the caller")]
    fn start(options: Options, is_journal_trusted: bool) -> Result<Gateway, Error> {
        let Options { dir, nodes, space, coordinator } = options;
        hypernode_runner::topic(<hypernode_kv::Store as hypernode_runner::Program>::NAME, &space)
            .map_err(Error::Stopped)?;
        if nodes.is_empty() {
            return Err(Error::Stopped("a gateway needs a node".to_owned()));
        }

        let journal = Journal::open(&dir, &space)?;
        // To spread the load, each gateway asks a random member first.
        let first = usize::from(journal.head.owner.to_le_bytes()[0]);
        let servers = FailoverServers::new(nodes, first);
        let nodes = Arc::new(MemberClient { servers, space, stall_reason: Mutex::default() });
        let stop_reason = Arc::new(OnceLock::new());
        let (submissions, queue) = channel::bounded(QUEUED_SUBMISSIONS_MAX);
        let (alive, thread_exit_signal) = channel::bounded::<()>(1);
        let etcd = (!coordinator.is_empty()).then(|| FailoverServers::new(coordinator, 0));

        let thread_nodes = Arc::clone(&nodes);
        let thread_stop_reason = Arc::clone(&stop_reason);
        let thread = Builder::new().name("gateway".to_owned()).spawn(move || {
            let worker = Worker::new(journal, &thread_nodes, etcd);
            if let Err(fault) = smol::block_on(worker.run(&queue, is_journal_trusted)) {
                thread_stop_reason.get_or_init(|| fault.into());
            }
            queue.close();
            // Queued submissions hold reply senders. Dropping them wakes their callers.
            while queue.try_recv().is_ok() {}
            drop((worker, alive));
        });
        let thread = Some(thread.map_err(|error| Error::Stopped(format!("no thread: {error}")))?);
        let large_read_permits = Arc::new(Semaphore::new(LARGE_READS_IN_FLIGHT_MAX));
        Ok(Gateway {
            nodes,
            submissions,
            large_read_permits,
            takes_long_calls: AtomicBool::new(false),
            stop_reason,
            thread_exit_signal,
            thread,
        })
    }

    /// Stores a command on disk. Commands run in the order in which they were stored. If `key` was
    /// used for one of the last 65,536, nothing new is stored, so a caller can safely retry.
    pub async fn submit(&self, command: &Command, key: Option<&str>) -> Result<Ticket, Refusal> {
        self.enqueue(command, key, None).await
    }

    /// Stores a command. With a `lease`, it is a renewal that may overtake earlier commands.
    async fn enqueue(
        &self,
        command: &Command,
        key: Option<&str>,
        lease: Option<i64>,
    ) -> Result<Ticket, Refusal> {
        let call = command.encode_to_vec();
        if CallGroup::default().bytes() + CallGroup::bytes_of(&call) > CALL_BYTES_MAX {
            self.check_long_call(call.len()).await?;
        }
        let (stored, number_receiver) = channel::bounded(1);
        let (result, outcome) = channel::bounded(1);
        let key = key.map(|key| ranges::digest(key.as_bytes()));
        let submission = Submission { key, call, lease, stored, result };
        self.submissions.send(submission).await.map_err(|_| self.stop_error())?;
        let stored_number = number_receiver.recv().await.map_err(|_| self.stop_error())?;
        let number = stored_number?;
        Ok(Ticket { number, result: outcome })
    }

    /// Submits a put. `once` is an idempotency key, as in [`Gateway::submit`].
    pub async fn put(
        &self,
        key: &[u8],
        value: &[u8],
        once: Option<&str>,
    ) -> Result<Ticket, Refusal> {
        let put = PutRequest { key: key.to_vec(), value: value.to_vec(), ..PutRequest::default() };
        hypernode_kv::check_put(&put)?;
        self.submit(&Command { put: Some(put), ..Command::default() }, once).await
    }

    /// The value of a key. It sees every write that is final.
    pub async fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Refusal> {
        let request_range = Some(RangeRequest { key: key.to_vec(), ..RangeRequest::default() });
        let txn = Some(RequestOp { request_range, ..RequestOp::default() }.into());
        let found = self.read(&Query { fresh: true, txn, ..Query::default() }).await?.txn;
        Ok(found.and_then(|mut txn| Some(txn.responses.pop()?.response_range?.kvs.pop()?.value)))
    }

    /// Sends a query to the members, one after another, until one answers.
    pub async fn read(&self, query: &Query) -> Result<Found, Refusal> {
        self.ask_members(query).await.map_err(no_answer_error)
    }

    async fn ask_members(&self, query: &Query) -> Result<Found, Error> {
        let time = if query.watches.is_empty() { READ_TIMEOUT } else { WATCH_TIMEOUT };
        let body = Some(query.encode_to_vec().into());
        let (_, answer) = self.nodes.servers.ask(&self.nodes.url_path("query"), body, time).await?;
        let found = Found::decode(answer).map_err(|error| Error::Unavailable(error.to_string()))?;
        if found.refusal.is_empty() { Ok(found) } else { Err(Error::Refused(found.refusal)) }
    }

    /// Whether some member would take a write now. The error is [`Error::Stopped`] if each of them
    /// refuses the gateway.
    pub async fn check(&self) -> Result<(), Error> {
        // This request needs a token that may write, but writes nothing.
        let nothing = r#"{"success": [{"request_range": {"key": "AA==", "serializable": true}}]}"#;
        let path = self.nodes.url_path("txn");
        self.nodes.servers.ask(&path, Some(nothing.into()), READ_TIMEOUT).await.map(drop)
    }

    /// Returns when the gateway cannot go on, and says why.
    pub async fn stopped(&self) -> Error {
        self.thread_exit_signal.recv().await.unwrap_or_default();
        self.stop_error()
    }

    /// Refuses a call that does not fit a record, unless the members take it. Once it is in the
    /// journal, all later calls wait until it has run.
    async fn check_long_call(&self, bytes: usize) -> Result<(), Refusal> {
        check_command_length(bytes, COMMAND_BYTES_MAX)?;
        if !self.takes_long_calls.load(Ordering::Relaxed) {
            let bytes_max = self.nodes.fetch_call_bytes_max().await.map_err(no_answer_error)?;
            check_command_length(bytes.max(CALL_BYTES_MAX + 1), bytes_max)?;
            self.takes_long_calls.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    fn stop_error(&self) -> Error {
        self.stop_reason.get().cloned().unwrap_or_else(closed_error)
    }
}

impl Drop for Gateway {
    fn drop(&mut self) {
        self.submissions.close();
        if let Some(thread) = self.thread.take() {
            // A panic has been reported already.
            let _ = thread.join();
        }
    }
}

impl Ticket {
    /// Waits until the call is final, and returns its response in protobuf.
    pub async fn result(self) -> Result<Vec<u8>, Refusal> {
        Ok(self.result.recv().await.map_err(|_| closed_error())?.into_result()?)
    }
}

impl Backend for Gateway {
    fn call<'a>(&'a self, command: &'a Command, key: Option<&'a str>) -> BoxFuture<'a, Vec<u8>> {
        Box::pin(async move {
            // A client that gives a key expects a single result, however often it asks.
            let lease = match &command.keep_alive {
                Some(renewal) if key.is_none() => Some(renewal.id),
                Some(_) | None => None,
            };
            let ticket = self.enqueue(command, key, lease).await?;
            let timed_out = async {
                smol::Timer::after(write_timeout(command.encoded_len()) - WRITE_TIMEOUT_MARGIN)
                    .await;
                let why =
                    self.nodes.stall_reason.lock().unwrap_or_else(PoisonError::into_inner).clone();
                let why = why.unwrap_or_else(|| "it is not sealed yet".to_owned());
                let message = format!("the write waits in the gateway: {why}");
                Err(Refusal::new(Code::Unavailable, message))
            };
            ticket.result().or(timed_out).await
        })
    }

    fn accept<'a>(&'a self, command: &'a Command, key: Option<&'a str>) -> BoxFuture<'a, u64> {
        Box::pin(async move { Ok(self.submit(command, key).await?.number) })
    }

    fn query(&self, query: Query) -> BoxFuture<'_, Found> {
        Box::pin(async move {
            match self.ask_members(&query).await {
                // A watch stays open while no member answers, but ends if all refuse the gateway.
                Err(Error::Unavailable(_)) if !query.watches.is_empty() => {
                    smol::Timer::after(WATCH_RETRY_PAUSE).await;
                    Ok(Found::default())
                }
                found => found.map_err(no_answer_error),
            }
        })
    }

    fn query_with_share(&self, query: Query) -> BoxFuture<'_, (Found, MemoryPermit)> {
        Box::pin(async move {
            if !query.txn.as_ref().is_some_and(hypernode_kv::may_return_many_keys) {
                let found = self.query(query.clone()).await?;
                if found.encoded_len() <= SMALL_ANSWER_BYTES {
                    return Ok((found, MemoryPermit::default()));
                }
                // Without a permit the answer is dropped, and fetched again when there is one.
                if let Some(permit) = self.large_read_permits.try_acquire_arc() {
                    return Ok((found, MemoryPermit::new(permit)));
                }
            }
            let permit = MemoryPermit::new(self.large_read_permits.acquire_arc().await);
            Ok((self.query(query).await?, permit))
        })
    }

    fn call_bytes_max(&self) -> BoxFuture<'_, usize> {
        Box::pin(async { self.nodes.fetch_call_bytes_max().await.map_err(no_answer_error) })
    }

    fn epoch(&self) -> BoxFuture<'_, Epoch> {
        Box::pin(async { Ok(self.nodes.fetch_epoch().await?) })
    }

    fn run(&self) -> Pin<Box<dyn Future<Output = Error> + '_>> {
        Box::pin(self.stopped())
    }
}

fn no_answer_error(error: Error) -> Refusal {
    match error {
        Error::Stopped(why) | Error::Unavailable(why) => {
            Refusal::new(Code::Unavailable, format!("no member answers: {why}"))
        }
        error => error.into(),
    }
}

fn closed_error() -> Error {
    Error::Stopped("the gateway has ended".to_owned())
}
