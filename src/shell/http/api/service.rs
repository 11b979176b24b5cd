//! What all connections of the API share.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use hyper::StatusCode;
use hypernode_core::node::Node;
use hypernode_core::types::clock::{Height, Monotonic};
use hypernode_runner::Report;
use smol::Timer;
use smol::channel::{Receiver, Sender};
use smol::lock::Mutex;
use smol::lock::Semaphore;

use super::context::ApiContext;
use super::error::ApiError;
use super::history::History;
use super::port::HttpPort;
use crate::shell::disk::tokens::Tokens;
use crate::shell::host::tasks::Tasks;
use block_cache::BlockCache;
use space_watch::SpaceWatch;
use store_link::StoreLink;
use traffic::Traffic;

pub mod block_cache;
pub mod space_watch;
pub mod store_link;
mod traffic;

/// Streams, and writers that wait for a seal.
pub const LONG_MAX: usize = 256;
/// Long bodies of writers that are read at the same time. Others wait.
pub const LONG_BODIES_MAX: usize = 4;
/// After so many milliseconds of work for the port and for streams, they pause for as long.
const WORK_MS: u64 = 4;

/// The state of the API beside that of the node.
pub struct Service {
    pub context: ApiContext,
    pub port: RefCell<Option<Rc<HttpPort>>>,
    pub history: RefCell<History>,
    pub traffic: RefCell<Traffic>,
    pub blocks: RefCell<BlockCache>,
    pub long_bodies: Semaphore,
    pub data_dir: Option<PathBuf>,
    /// The last report of each key space, and when it came.
    pub spaces: RefCell<BTreeMap<String, (Report, Monotonic)>>,
    pub space_watch: RefCell<SpaceWatch>,
    pub store: StoreLink,
    pub tasks: Tasks,
    tokens: Option<Tokens>,
    /// Each long connection holds a copy.
    long: Rc<()>,
    sealed: Cell<Height>,
    round_seal: Cell<u64>,
    /// Nothing is ever sent. The sender is dropped at each seal, which wakes all who listen.
    seal_signal: RefCell<(Sender<()>, Receiver<()>)>,
    /// Milliseconds of work since the last pause.
    worked: Mutex<u64>,
}

impl Service {
    /// For a node with this data directory.
    pub fn new(context: ApiContext, data_dir: Option<&Path>) -> Service {
        Service {
            port: RefCell::default(),
            history: RefCell::new(History::new(&context, data_dir)),
            traffic: RefCell::default(),
            blocks: RefCell::default(),
            long_bodies: Semaphore::new(LONG_BODIES_MAX),
            data_dir: data_dir.map(Path::to_owned),
            spaces: RefCell::default(),
            space_watch: RefCell::default(),
            store: StoreLink::default(),
            tasks: Tasks::default(),
            tokens: data_dir.map(Tokens::of),
            long: Rc::new(()),
            sealed: Cell::default(),
            round_seal: Cell::default(),
            seal_signal: RefCell::new(smol::channel::bounded(1)),
            worked: Mutex::new(0),
            context,
        }
    }

    /// Called after each input of the node.
    pub fn tick(&self, now: Monotonic) {
        let newest = |node: &Node| (node.sealed_height(), node.newest_seal().index);
        let (sealed, round_seal) = self.context.engine.borrow().node().ok().map(newest).unzip();
        if sealed.is_some_and(|sealed| self.sealed.replace(sealed) != sealed) {
            self.seal_signal.replace(smol::channel::bounded(1));
        }
        if round_seal.is_some_and(|index| self.round_seal.replace(index) != index) {
            self.history.borrow_mut().note_seal(&self.context);
        }
        self.history.borrow_mut().tick(&self.context, now);
    }

    /// Ends at the first seal after this call.
    pub fn next_seal(&self) -> impl Future<Output = ()> + use<> {
        let signal = self.seal_signal.borrow().1.clone();
        async move { signal.recv().await.unwrap_or_default() }
    }

    /// Does a piece of work for a client. Clients take turns and get half of the time at most, so that no number of them delays a vote.
    pub async fn in_turn<T>(&self, work: impl FnOnce() -> T) -> T {
        let mut worked = self.worked.lock().await;
        if *worked >= WORK_MS {
            Timer::after(Duration::from_millis(*worked)).await;
            *worked = 0;
        }
        let begun = self.context.clock.now().mono;
        let result = work();
        // Short pieces count as 0 or 1, and so add up rightly on average.
        *worked += self.context.clock.now().mono.since(begun);
        result
    }

    /// A place for a connection that waits for seals, for as long as the result is held.
    pub fn take_long_place(&self) -> Result<Rc<()>, ApiError> {
        if self.long_connections() < LONG_MAX {
            return Ok(Rc::clone(&self.long));
        }
        let message = format!("{LONG_MAX} clients wait for seals already");
        let error = ApiError::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "busy",
            message,
            "close a stream, or try again later",
        );
        Err(ApiError { retry_after: Some(5), ..error })
    }

    /// How many such places are taken.
    pub fn long_connections(&self) -> usize {
        Rc::strong_count(&self.long) - 1
    }

    /// The node's tokens.
    pub fn tokens(&self) -> Result<&Tokens, ApiError> {
        self.tokens.as_ref().ok_or_else(|| ApiError::not_found("this API has no tokens"))
    }
}
