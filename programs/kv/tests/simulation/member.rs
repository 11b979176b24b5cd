//! An honest member: its node, which may lag; its store, which may crash; and its timers.

use std::cell::OnceCell;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use hypernode_kv::{LeaseAction, LeaseTimers};
use hypernode_runner::simulation::{Entry, Replica};
use hypernode_runner::{
    ChainStreamItem, Error, Fault, FinalBlockLookup, Log, News, Outlook, Report, Snapshot,
    snapshot_file,
};

use crate::chain::{Block, Chain, deliveries, parse_id};
use crate::model::TestStore;
use crate::{Coverage, Rng};

pub const DAY_MS: i64 = 24 * 3_600_000;
/// How long the runner keeps a transaction open at most.
const COMMIT_INTERVAL_MS: u64 = 30_000;

pub struct Member {
    name: &'static str,
    dir: PathBuf,
    store: Option<Replica<TestStore>>,
    changes_max: usize,
    timers: LeaseTimers,
    /// The record tag of the pending barrier, and the time at which the timers requested it.
    barrier: Option<(u64, u64)>,
    /// The member is stalled or switched off until this time.
    off_until_ms: u64,
    /// The database as it was when the runner's open transaction began, and the time of that. A
    /// `Replica` commits in every tick, so a crash puts these bytes back.
    last_commit: Option<(Vec<u8>, u64)>,
}

/// A node whose stream of records ends at its newest block.
struct Node {
    member: &'static str,
    blocks: Vec<Arc<Block>>,
    switch: u64,
    fresh: Option<u64>,
    pruned_below: u64,
    snapshot: Option<Snapshot>,
    snapshot_dir: PathBuf,
    /// The record after which the follower has asked for the stream, once it has got one.
    streamed_after: OnceCell<Option<String>>,
}

impl Member {
    pub fn new(name: &'static str, dir: &Path, rng: &mut Rng) -> Member {
        let dir = dir.join(name);
        std::fs::create_dir(&dir).unwrap();
        Member {
            name,
            dir,
            store: None,
            changes_max: 2 + rng.index(40),
            timers: LeaseTimers::default(),
            barrier: None,
            off_until_ms: 0,
            last_commit: None,
        }
    }

    /// Closes the store, as a restart of the node does.
    pub fn restart(&mut self) {
        self.store = None;
    }

    pub fn tick(
        &mut self,
        chain: &mut Chain,
        is_calm: bool,
        rng: &mut Rng,
        coverage: &mut Coverage,
    ) {
        if !is_calm && (chain.now_ms < self.off_until_ms || rng.one_in(4)) {
            return;
        }
        if !is_calm && rng.one_in(50) {
            // The member stalls, or is switched off, or loses its state.
            self.off_until_ms = chain.now_ms + rng.below(8_000);
            self.store.take_if(|_| rng.one_in(2));
            if self.store.is_none() && rng.one_in(2) {
                std::fs::write(self.dir.join("data.mdb"), []).unwrap();
                self.last_commit = None;
            }
            return;
        }
        if !is_calm && rng.one_in(40) {
            return self.lose_open_transaction(coverage);
        }
        if self.store.is_none() {
            (self.timers, self.barrier) = (LeaseTimers::new(rng.below(u64::MAX)), None);
        }
        let commits = if is_calm || rng.one_in(2) { u64::MAX } else { rng.below(60) };
        match self.follow(chain, commits, coverage) {
            Ok(true) => {
                self.run_timers(chain, rng);
                self.commit_if_due(chain.now_ms, rng);
            }
            Ok(false) => {}
            Err(fault) => self.crash(&fault, coverage),
        }
    }

    pub fn check_end(&mut self, chain: &Chain, coverage: &mut Coverage) {
        self.restart();
        while !self.follow(chain, u64::MAX, coverage).unwrap() {}
        assert_eq!(
            self.store.as_ref().unwrap().root().unwrap(),
            chain.root(),
            "{} differs",
            self.name
        );
    }

    /// Ends the open transaction when its time is up, or earlier, as a mark or its size would.
    fn commit_if_due(&mut self, now_ms: u64, rng: &mut Rng) {
        let is_due = self.last_commit.as_ref().is_none_or(|it| now_ms >= it.1 + COMMIT_INTERVAL_MS);
        if is_due || rng.one_in(60) {
            self.last_commit = Some((std::fs::read(self.dir.join("data.mdb")).unwrap(), now_ms));
        }
    }

    /// Crashes, and loses calls whose results the lease timers have acted on already. The node may
    /// have pruned these calls meanwhile.
    fn lose_open_transaction(&mut self, coverage: &mut Coverage) {
        if let Some((bytes, _)) = &self.last_commit {
            self.store = None;
            std::fs::write(self.dir.join("data.mdb"), bytes).unwrap();
            coverage.transactions_lost += 1;
        }
    }

    fn crash(&mut self, fault: &Fault, coverage: &mut Coverage) {
        assert_eq!(*fault, Fault::Broken("the power has gone".to_owned()));
        (self.store, coverage.crashes) = (None, coverage.crashes + 1);
    }

    /// Lets the real follower connect once. Returns whether the store has caught up with its node.
    fn follow(
        &mut self,
        chain: &Chain,
        commits: u64,
        coverage: &mut Coverage,
    ) -> Result<bool, Fault> {
        if self.store.is_none() {
            self.store = Some(Replica::open(&self.dir, TestStore, self.changes_max, commits)?);
        }
        let store = self.store.as_mut().unwrap();
        let node = Node {
            member: self.name,
            blocks: chain.blocks.clone(),
            switch: chain.switch,
            fresh: chain.has_quorum().then(|| chain.height()),
            pruned_below: chain.pruned_below,
            snapshot: chain.snapshot.clone(),
            snapshot_dir: chain.dir.clone(),
            streamed_after: OnceCell::new(),
        };
        let before = store.after().map(str::to_owned);
        if let Error::Stopped(_) = store.follow(&node)? {
            (self.store, coverage.states_dropped) = (None, coverage.states_dropped + 1);
        }
        let Some(after) = node.streamed_after.get() else { return Ok(false) };
        coverage.snapshots_loaded += u64::from(*after != before);
        let has_run = |tag| chain.blocks.iter().flat_map(|it| &it.writes).any(|it| it.tag == tag);
        if let Some((_, since)) = self.barrier.take_if(|(tag, _)| has_run(*tag)) {
            self.timers.on_barrier_done(since, chain.now_ms);
        }
        Ok(true)
    }

    /// Carries out the actions of the lease timers on the simulated chain.
    fn run_timers(&mut self, chain: &mut Chain, rng: &mut Rng) {
        let (now, timers) = (chain.now_ms, &mut self.timers);
        if timers.poll_quorum_check(now) {
            timers.on_quorum_check(chain.has_quorum(), now);
        }
        self.store.as_ref().unwrap().read(|state| timers.scan(state, now)).unwrap().unwrap();
        let off_ms = [0, 0, 2 * DAY_MS, -2 * DAY_MS][rng.index(4)];
        match timers.next_action(now) {
            Some(LeaseAction::Barrier(since)) => {
                self.barrier = Some((chain.write(self.name, vec![Entry::Barrier], off_ms), since))
            }
            Some(LeaseAction::Expire(ends)) => {
                chain.write(self.name, ends.into_iter().map(Entry::Call).collect(), off_ms);
            }
            Some(_) | None => {}
        }
    }
}

impl Log for Node {
    async fn locate(&self, height: u64) -> Result<FinalBlockLookup, Error> {
        let hash = self.blocks.get(usize::try_from(height).unwrap() - 1).map(|it| it.hash.clone());
        Ok(hash.map_or(
            FinalBlockLookup::NodeIsLower(self.blocks.len() as u64),
            FinalBlockLookup::Block,
        ))
    }

    async fn fresh(&self) -> Result<u64, Error> {
        self.fresh.ok_or(Error::Unavailable("no quorum".to_owned()))
    }

    async fn write(&self, _: &str, _: &str, _: &[String]) -> Result<(), Error> {
        panic!("the follower writes nothing")
    }

    async fn follow(&self, _: &str, _: Option<&str>, _: impl AsyncFnMut(News)) -> Error {
        panic!("the follower uses `follow_chain`")
    }

    async fn follow_chain(
        &self,
        _: &str,
        after: Option<&str>,
        mut deliver: impl AsyncFnMut(ChainStreamItem),
    ) -> Error {
        if after.map_or(1, |id| parse_id(id).0) < self.pruned_below {
            return Error::Gone;
        }
        self.streamed_after.set(after.map(str::to_owned)).unwrap();
        for delivery in deliveries(&self.blocks, self.switch, after, Some(self.member)) {
            deliver(delivery).await;
        }
        Error::Unavailable("the stream has ended".to_owned())
    }

    async fn report(&self, _: &Report) -> Result<Outlook, Error> {
        Ok(Outlook { snapshots: Vec::from_iter(self.snapshot.clone()), ..Outlook::default() })
    }

    async fn hold(&self, _: &Snapshot) -> Result<(), Error> {
        panic!("the follower holds nothing")
    }

    async fn part(&self, snapshot: &Snapshot, _: u32, _: usize) -> Result<Vec<u8>, Error> {
        Ok(std::fs::read(snapshot_file(&self.snapshot_dir, snapshot.height)).unwrap())
    }
}
