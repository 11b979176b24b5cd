//! Members that serve the store on loopback, and share a log in memory instead of a chain. The
//! gateway's tests use this, too.

use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use hypernode_etcd::{Access, ClientLimits, Listeners, LocalStore, Service, serve_with_limits};
use hypernode_kv::Store;
use hypernode_runner::{
    ChainStreamItem, Error, Log, News, Outlook, Report, Sealed, Snapshot, Space, now_ms,
};
use smol::channel::Sender;
use smol::future::FutureExt;
use tempfile::TempDir;

/// Few enough that a test can open both ends of all of them.
pub const CONNECTIONS_MAX: usize = 100;

/// The records of one topic. Each is final in a block of its own.
#[derive(Default)]
struct Chain {
    records: Vec<Sealed>,
    /// Followers wait for these channels to close.
    followers: Vec<Sender<()>>,
    /// While this is set, no write or fresh read is answered.
    lacks_quorum: bool,
    /// The height of a switch that was made while the network ran.
    switch_height: Option<u64>,
    /// How long each write takes.
    seal_time: Duration,
}

/// By which rules a network runs its calls.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rules {
    #[allow(dead_code, reason = "not every test needs it")]
    BeforeSwitch,
    AfterSwitch,
}

/// One member's view of the chain.
struct MemoryLog {
    rules: Rules,
    public_key: String,
    chain: Arc<Mutex<Chain>>,
}

impl MemoryLog {
    async fn wait_for_quorum(&self) {
        while self.check_quorum().await.is_err() {
            let (sender, changed) = smol::channel::bounded(1);
            self.chain.lock().unwrap().followers.push(sender);
            if self.check_quorum().await.is_err() {
                let _ = changed.recv().await;
            }
        }
    }
}

impl Log for MemoryLog {
    async fn write(&self, _: &str, _: &str, texts: &[String]) -> Result<(), Error> {
        let seal_time = self.chain.lock().unwrap().seal_time;
        smol::Timer::after(seal_time).await;
        self.wait_for_quorum().await;
        let mut chain = self.chain.lock().unwrap();
        for text in texts {
            let height = chain.records.len() as u64 + 1;
            chain.records.push(Sealed {
                id: height.to_string(),
                height,
                sender: self.public_key.clone(),
                is_own: false,
                time_ms: now_ms(),
                text: text.clone(),
            });
        }
        chain.followers.clear();
        Ok(())
    }

    async fn follow(&self, _: &str, after: Option<&str>, mut take: impl AsyncFnMut(News)) -> Error {
        let mut next = after.map_or(0, |id| id.parse().unwrap());
        loop {
            let (sender, changed) = smol::channel::bounded(1);
            let records = {
                let mut chain = self.chain.lock().unwrap();
                chain.followers.push(sender);
                chain.records[next..].to_vec()
            };
            next += records.len();
            for record in records {
                let is_own = record.sender == self.public_key;
                take(News::Record(Sealed { is_own, ..record })).await;
            }
            take(News::Through(next as u64)).await;
            let _ = changed.recv().await;
        }
    }

    async fn follow_chain(
        &self,
        topic: &str,
        after: Option<&str>,
        mut take: impl AsyncFnMut(ChainStreamItem),
    ) -> Error {
        if self.rules == Rules::AfterSwitch {
            take(ChainStreamItem::Switch(0)).await;
        }
        let mut is_told = false;
        let deliver = async |news| {
            let switch_height = self.chain.lock().unwrap().switch_height;
            if let Some(height) = switch_height.filter(|_| !std::mem::replace(&mut is_told, true)) {
                take(ChainStreamItem::Switch(height)).await;
            }
            take(ChainStreamItem::News(news)).await;
        };
        self.follow(topic, after, deliver).await
    }

    async fn fresh(&self) -> Result<u64, Error> {
        self.wait_for_quorum().await;
        Ok(self.chain.lock().unwrap().records.len() as u64)
    }

    async fn check_quorum(&self) -> Result<(), Error> {
        match self.chain.lock().unwrap().lacks_quorum {
            true => Err(Error::Unavailable("two voters are off".to_owned())),
            false => Ok(()),
        }
    }

    async fn report(&self, _: &Report) -> Result<Outlook, Error> {
        Ok(Outlook::default())
    }

    async fn hold(&self, _: &Snapshot) -> Result<(), Error> {
        panic!("no voter has agreed on a snapshot")
    }

    async fn part(&self, _: &Snapshot, _: u32, _: usize) -> Result<Vec<u8>, Error> {
        panic!("there is no snapshot")
    }
}

/// A running server of the store. Dropping it ends the server.
pub struct Member {
    pub address: SocketAddr,
    chain: Arc<Mutex<Chain>>,
    stop: Sender<()>,
    thread: Option<JoinHandle<()>>,
    _directory: TempDir,
}

/// Starts the members of a new network.
pub fn start<const COUNT: usize>(rules: Rules) -> [Member; COUNT] {
    let chain = Arc::<Mutex<Chain>>::default();
    std::array::from_fn(|number| {
        Member::start(MemoryLog {
            rules,
            public_key: format!("{number:064x}"),
            chain: chain.clone(),
        })
    })
}

impl Member {
    /// Makes the network switch. The members learn of it with the next record.
    #[allow(dead_code, reason = "not every test needs it")]
    pub fn switch(&self) {
        let mut chain = self.chain.lock().unwrap();
        chain.switch_height = Some(chain.records.len() as u64);
    }

    /// Lets writes take time, as real ones do. Only then do calls wait, and share records.
    #[allow(dead_code, reason = "not every test needs it")]
    pub fn slow_down(&self) {
        self.chain.lock().unwrap().seal_time = Duration::from_millis(200);
    }

    /// Gives the whole network a quorum, or takes it away.
    #[allow(dead_code, reason = "not every test needs it")]
    pub fn set_quorum(&self, has_quorum: bool) {
        let mut chain = self.chain.lock().unwrap();
        chain.lacks_quorum = !has_quorum;
        chain.followers.clear();
    }

    fn start(log: MemoryLog) -> Member {
        let chain = log.chain.clone();
        let directory = tempfile::tempdir().unwrap();
        let space = Space::open(directory.path(), "default", Store, log).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let (stop, stopped) = smol::channel::bounded(1);
        let thread = std::thread::spawn(move || {
            let service = Service {
                space: Box::new(LocalStore::new(space, 0)),
                space_name: "default".to_owned(),
                guard: Box::new(|_, _| Access::Write),
                cluster_id: 1,
                member_id: 1,
                name: "member".to_owned(),
            };
            let listeners = Listeners { port: Some(listener.try_into().unwrap()), socket: None };
            let limits = ClientLimits::for_connections(CONNECTIONS_MAX);
            let failure = async { Some(serve_with_limits(listeners, service, limits).await) };
            let end = async { stopped.recv().await.ok().and(None) };
            assert_eq!(smol::block_on(failure.or(end)), None, "the store has stopped");
        });
        Member { address, chain, stop, thread: Some(thread), _directory: directory }
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.stop.close();
        let ended = self.thread.take().unwrap().join();
        assert!(ended.is_ok() || std::thread::panicking());
    }
}
