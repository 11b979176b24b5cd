//! What a program can ask of a gateway.

use std::path::PathBuf;
use std::pin::Pin;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use hypernode_etcd::{Backend, Later, Share};
use hypernode_kv::Refusal;
use hypernode_kv::messages::{Command, Found, PutRequest, Query, RangeRequest, RequestOp};
use hypernode_runner::http::Server;
use hypernode_runner::ranges::{self, Epoch, Numbered, Outcome};
use hypernode_runner::{CALL_BYTES_MAX, Error};
use prost::Message;
use smol::channel::{self, Receiver, Sender};
use smol::future::FutureExt;
use smol::lock::Semaphore;

use crate::journal::Journal;
use crate::sender::{Order, Work};
use crate::servers::Servers;

/// Calls that wait for the disk. Whoever brings more waits.
const ORDERS_MAX: usize = 1_024;
/// So many reads that may return many keys are under way, or wait for their clients to take the answer.
const LONG_READS_MAX: usize = 8;
/// A member has so long to answer a read, and a wait for changes, before the next is asked.
const READ_TIME: Duration = Duration::from_secs(6);
const WATCH_TIME: Duration = Duration::from_secs(12);
/// A client of the server is then told why its write waits, a moment before the server would give up.
const WRITE_TIME: Duration = Duration::from_secs(29);
const WATCH_PAUSE: Duration = Duration::from_millis(500);

/// How a gateway is set up.
#[derive(Debug, Clone)]
pub struct Options {
    /// Its own directory. It must never be copied, or restored from a backup.
    pub dir: PathBuf,
    /// The HTTP ports of members, each with a token that may write.
    pub nodes: Vec<Server>,
    /// The name of the key space, usually `default`.
    pub space: String,
    /// The servers of a real etcd, for ranges and epochs. Without any, the network gives out the range.
    pub coordinator: Vec<Server>,
}

/// A running gateway. Dropping it ends its thread; calls that still wait are sent when it is opened again.
pub struct Gateway {
    nodes: Arc<Nodes>,
    orders: Sender<Order>,
    long_reads: Arc<Semaphore>,
    stopped: Arc<OnceLock<Error>>,
    /// Nothing is sent. It ends with the thread.
    running: Receiver<()>,
    thread: Option<JoinHandle<()>>,
}

/// A call that is on the gateway's disk, and will run.
pub struct Ticket {
    /// Its place among the calls of this gateway, from 0 on.
    pub number: u64,
    result: Receiver<Outcome>,
}

/// The members, and the key space that they are asked about.
pub(crate) struct Nodes {
    pub servers: Servers,
    pub space: String,
    /// Why writes wait, if they do.
    held_up: Mutex<Option<String>>,
}

impl Gateway {
    /// Goes on where it stopped. No member has to answer yet.
    #[allow(clippy::disallowed_methods, reason = "its disk must not hold up the caller")]
    pub fn open(options: Options) -> Result<Gateway, Error> {
        let Options { dir, nodes, space, coordinator } = options;
        hypernode_runner::topic(<hypernode_kv::Store as hypernode_runner::Program>::NAME, &space)
            .map_err(Error::Stopped)?;
        nodes.first().ok_or_else(|| Error::Stopped("a gateway needs a node".to_owned()))?;
        let journal = Journal::open(&dir, &space)?;
        // Gateways begin with different members.
        let first = usize::from(journal.head.owner.to_le_bytes()[0]);
        let (nodes, stopped) = (
            Arc::new(Nodes {
                servers: Servers::new(nodes, first),
                space,
                held_up: Mutex::default(),
            }),
            Arc::new(OnceLock::new()),
        );
        let ((orders, taken), (alive, running)) =
            (channel::bounded(ORDERS_MAX), channel::bounded::<()>(1));
        let etcd = (!coordinator.is_empty()).then(|| Servers::new(coordinator, 0));
        let (asked, why) = (Arc::clone(&nodes), Arc::clone(&stopped));
        let thread = Builder::new().name("gateway".to_owned()).spawn(move || {
            let work = Work::new(journal, &asked, etcd);
            if let Err(fault) = smol::block_on(work.run(&taken)) {
                why.get_or_init(|| fault.into());
            }
            taken.close();
            // What waits there holds the answers of callers.
            while taken.try_recv().is_ok() {}
            drop((work, alive));
        });
        let thread = Some(thread.map_err(|error| Error::Stopped(format!("no thread: {error}")))?);
        let long_reads = Arc::new(Semaphore::new(LONG_READS_MAX));
        Ok(Gateway { nodes, orders, long_reads, stopped, running, thread })
    }

    /// Returns when a command is on disk. Commands run in the order of that. With the `key` of one of the last 65,536, nothing new
    /// is stored: so a caller that does not know whether its command was taken brings it again.
    pub async fn submit(&self, command: &Command, key: Option<&str>) -> Result<Ticket, Refusal> {
        let call = command.encode_to_vec();
        if Numbered::default().bytes() + Numbered::bytes_of(&call) > CALL_BYTES_MAX {
            return Err(Error::TooLong.into());
        }
        let ((stored, number), (result, outcome)) = (channel::bounded(1), channel::bounded(1));
        let order =
            Order { key: key.map(|it| ranges::digest(it.as_bytes())), call, stored, result };
        self.orders.send(order).await.map_err(|_| self.stop_error())?;
        Ok(Ticket { number: number.recv().await.map_err(|_| self.stop_error())??, result: outcome })
    }

    /// Gives a key a value, in the same way.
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
        Ok(found.and_then(|mut it| Some(it.responses.pop()?.response_range?.kvs.pop()?.value)))
    }

    /// Has a member answer a read.
    pub async fn read(&self, query: &Query) -> Result<Found, Refusal> {
        let time = if query.watches.is_empty() { READ_TIME } else { WATCH_TIME };
        let asked = self
            .nodes
            .servers
            .ask(&self.nodes.path("query"), Some(query.encode_to_vec().into()), time)
            .await;
        let (_, answer) = asked.map_err(|error| match error {
            Error::Stopped(why) | Error::Unavailable(why) => {
                Refusal { code: 14, message: format!("no member answers: {why}") }
            }
            error => error.into(),
        })?;
        let found = Found::decode(answer).map_err(|error| Error::Unavailable(error.to_string()))?;
        if found.refusal.is_empty() { Ok(found) } else { Err(Error::Refused(found.refusal).into()) }
    }

    /// Whether some member would take a write now. The error is [`Error::Stopped`] if each of them refuses the gateway.
    pub async fn check(&self) -> Result<(), Error> {
        // It needs a token that may write, and writes nothing.
        let nothing = r#"{"success": [{"request_range": {"key": "AA==", "serializable": true}}]}"#;
        self.nodes
            .servers
            .ask(&self.nodes.path("txn"), Some(nothing.into()), READ_TIME)
            .await
            .map(drop)
    }

    /// Returns when the gateway cannot go on, and says why.
    pub async fn stopped(&self) -> Error {
        self.running.recv().await.unwrap_or_default();
        self.stop_error()
    }

    fn stop_error(&self) -> Error {
        self.stopped.get().cloned().unwrap_or_else(closed)
    }
}

impl Drop for Gateway {
    fn drop(&mut self) {
        self.orders.close();
        // A panic has been reported already.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

impl Ticket {
    /// Waits until the call is final, and returns its response in protobuf.
    pub async fn result(self) -> Result<Vec<u8>, Refusal> {
        Ok(self.result.recv().await.map_err(|_| closed())?.into_result()?)
    }
}

impl Nodes {
    pub fn path(&self, route: &str) -> String {
        format!("/v1/kv/{route}?space={}", self.space)
    }

    pub fn hold_up(&self, why: Option<String>) {
        *self.held_up.lock().unwrap_or_else(PoisonError::into_inner) = why;
    }

    pub async fn epoch(&self) -> Result<Epoch, Error> {
        let (_, answer) = self.servers.ask(&self.path("epoch"), None, READ_TIME).await?;
        serde_json::from_slice(&answer).map_err(|error| Error::Unavailable(error.to_string()))
    }
}

impl Backend for Gateway {
    fn call<'a>(&'a self, command: &'a Command, key: Option<&'a str>) -> Later<'a, Vec<u8>> {
        Box::pin(async move {
            let ticket = self.submit(command, key).await?;
            let late = async {
                smol::Timer::after(WRITE_TIME).await;
                let why = self.nodes.held_up.lock().unwrap_or_else(PoisonError::into_inner).clone();
                let why = why.unwrap_or_else(|| "it is not sealed yet".to_owned());
                Err(Refusal { code: 14, message: format!("the write waits in the gateway: {why}") })
            };
            ticket.result().or(late).await
        })
    }

    fn accept<'a>(&'a self, command: &'a Command, key: Option<&'a str>) -> Later<'a, u64> {
        Box::pin(async move { Ok(self.submit(command, key).await?.number) })
    }

    fn query(&self, query: Query) -> Later<'_, Found> {
        Box::pin(async move {
            match self.read(&query).await {
                // A watch outlasts the members.
                Err(Refusal { code: 14, .. }) if !query.watches.is_empty() => {
                    smol::Timer::after(WATCH_PAUSE).await;
                    Ok(Found::default())
                }
                found => found,
            }
        })
    }

    fn query_with_share(&self, query: Query) -> Later<'_, (Found, Share)> {
        Box::pin(async move {
            let share = match query.txn.as_ref().is_some_and(hypernode_kv::may_answer_much) {
                true => Share::of(self.long_reads.acquire_arc().await),
                false => Share::default(),
            };
            Ok((self.query(query).await?, share))
        })
    }

    fn epoch(&self) -> Later<'_, Epoch> {
        Box::pin(async { Ok(self.nodes.epoch().await?) })
    }

    fn run(&self) -> Pin<Box<dyn Future<Output = Error> + '_>> {
        Box::pin(self.stopped())
    }
}

fn closed() -> Error {
    Error::Stopped("the gateway has ended".to_owned())
}
