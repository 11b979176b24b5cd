//! An honest member: its node, which may lag; its store, which may crash; and its timers.

use std::path::{Path, PathBuf};

use hypernode_kv::messages::Command;
use hypernode_kv::{Order, Timers};
use hypernode_runner::simulation::{Entry, Replica, Standing};
use hypernode_runner::{
    Error, Fault, Location, Log, News, Outlook, Report, Snapshot, snapshot_file,
};
use prost::Message;

use crate::chain::{Chain, parse_id};
use crate::model::Tested;
use crate::{Coverage, Dice};

pub const DAY_MS: i64 = 24 * 3_600_000;

pub struct Member {
    name: &'static str,
    dir: PathBuf,
    /// The final height of its node.
    height: u64,
    store: Option<Replica<Tested>>,
    /// Whether the store has compared its state with the chain since it was opened.
    is_checked: bool,
    changes_max: usize,
    timers: Timers,
    asked_at: u64,
    /// The tag of its barrier, and the number of the order.
    barrier: Option<(u64, u64)>,
    /// Until then it does nothing.
    off_until_ms: u64,
}

/// What a node says about its chain.
struct Node {
    hashes: Vec<String>,
    fresh: Option<u64>,
}

impl Member {
    pub fn new(name: &'static str, dir: &Path, dice: &mut Dice) -> Member {
        let dir = dir.join(name);
        std::fs::create_dir(&dir).unwrap();
        Member {
            name,
            dir,
            height: 0,
            store: None,
            is_checked: false,
            changes_max: 2 + dice.index(40),
            timers: Timers::default(),
            asked_at: 0,
            barrier: None,
            off_until_ms: 0,
        }
    }

    /// Its node starts again on this chain.
    pub fn restart(&mut self, chain: &Chain) {
        (self.store, self.height) = (None, self.height.min(chain.height()));
    }

    pub fn tick(
        &mut self,
        chain: &mut Chain,
        is_calm: bool,
        dice: &mut Dice,
        coverage: &mut Coverage,
    ) {
        if !is_calm && (chain.now_ms < self.off_until_ms || dice.one_in(4)) {
            return;
        }
        if !is_calm && dice.one_in(50) {
            // It is held up, or switched off, or has lost its state.
            self.off_until_ms = chain.now_ms + dice.below(8_000);
            self.store.take_if(|_| dice.one_in(2));
            if self.store.is_none() && dice.one_in(2) {
                std::fs::write(self.dir.join("data.mdb"), []).unwrap();
            }
            return;
        }
        self.height = chain.height();
        if self.store.is_none() {
            (self.timers, self.barrier) = (Timers::new(dice.below(u64::MAX)), None);
        }
        let commits = if is_calm || dice.one_in(2) { u64::MAX } else { dice.below(60) };
        match self.follow(chain, commits, coverage) {
            Ok(true) => self.run_timers(chain, dice),
            Ok(false) => {}
            Err(fault) => self.crash(&fault, coverage),
        }
    }

    pub fn check_end(&mut self, chain: &Chain, coverage: &mut Coverage) {
        (self.store, self.height) = (None, chain.height());
        while !self.follow(chain, u64::MAX, coverage).unwrap() {}
        assert_eq!(
            self.store.as_ref().unwrap().root().unwrap(),
            chain.root(),
            "{} differs",
            self.name
        );
    }

    fn crash(&mut self, fault: &Fault, coverage: &mut Coverage) {
        assert_eq!(*fault, Fault::Broken("the power has gone".to_owned()));
        (self.store, coverage.crashes) = (None, coverage.crashes + 1);
    }

    /// Does what the follower does. Returns whether the store has caught up with its node.
    fn follow(
        &mut self,
        chain: &Chain,
        commits: u64,
        coverage: &mut Coverage,
    ) -> Result<bool, Fault> {
        if self.store.is_none() {
            self.store = Some(Replica::open(&self.dir, Tested, self.changes_max, commits)?);
            self.is_checked = false;
        }
        let store = self.store.as_mut().unwrap();
        if !self.is_checked && store.after().is_some() {
            let hashes = (1..=self.height).map(|height| chain.block(height).hash.clone()).collect();
            let node = Node { hashes, fresh: chain.has_quorum().then(|| chain.height()) };
            let standing = store.check(&node, &[])?;
            if standing == Standing::OtherChain {
                (self.store, coverage.states_dropped) = (None, coverage.states_dropped + 1);
            }
            if standing != Standing::Fits {
                return Ok(false);
            }
        }
        self.is_checked = true;
        let store = self.store.as_mut().unwrap();
        if store.after().map_or(1, |id| parse_id(id).0) < chain.gone_below {
            let height = chain.snapshot.as_ref().unwrap().height;
            std::fs::copy(snapshot_file(&chain.dir, height), snapshot_file(&self.dir, height))?;
            store.load(height)?;
            coverage.snapshots_loaded += 1;
        }
        store
            .run(chain.deliveries(store.after(), self.height, Some(self.name)), &mut Vec::new())?;
        let has_run = |tag| chain.blocks.iter().flat_map(|it| &it.writes).any(|it| it.tag == tag);
        if let Some((_, since)) = self.barrier.take_if(|(tag, _)| has_run(*tag)) {
            self.timers.barrier_has_run(since, chain.now_ms);
        }
        Ok(true)
    }

    /// Does what `expiry.rs` of the server does.
    fn run_timers(&mut self, chain: &mut Chain, dice: &mut Dice) {
        let (now, timers) = (chain.now_ms, &mut self.timers);
        if timers.wants_quorum(self.asked_at, now) {
            self.asked_at = now;
            timers.note_quorum(chain.has_quorum(), now);
        }
        self.store.as_ref().unwrap().read(|state| timers.look(state, now)).unwrap().unwrap();
        let off_ms = [0, 0, 2 * DAY_MS, -2 * DAY_MS][dice.index(4)];
        match timers.order(now) {
            Some(Order::Barrier(since)) => {
                self.barrier = Some((chain.write(self.name, vec![Entry::Barrier], off_ms), since))
            }
            Some(Order::End(ends)) => {
                let call =
                    |end| Command { expire: Some(end), ..Command::default() }.encode_to_vec();
                chain.write(
                    self.name,
                    ends.into_iter().map(call).map(Entry::Call).collect(),
                    off_ms,
                );
            }
            Some(_) | None => {}
        }
    }
}

impl Log for Node {
    async fn locate(&self, height: u64) -> Result<Location, Error> {
        let hash = self.hashes.get(usize::try_from(height).unwrap() - 1).cloned();
        Ok(hash.map_or(Location::NodeIsLower(self.hashes.len() as u64), Location::Block))
    }

    async fn fresh(&self) -> Result<u64, Error> {
        self.fresh.ok_or(Error::Unavailable("no quorum".to_owned()))
    }

    async fn write(&self, _: &str, _: &str, _: &[String]) -> Result<(), Error> {
        panic!("a check writes nothing")
    }

    async fn follow(&self, _: &str, _: Option<&str>, _: impl AsyncFnMut(News)) -> Error {
        panic!("a check follows nothing")
    }

    async fn report(&self, _: &Report) -> Result<Outlook, Error> {
        panic!("a check reports nothing")
    }

    async fn hold(&self, _: &Snapshot) -> Result<(), Error> {
        panic!("a check holds nothing")
    }

    async fn part(&self, _: &Snapshot, _: u32, _: usize) -> Result<Vec<u8>, Error> {
        panic!("a check fetches nothing")
    }
}
