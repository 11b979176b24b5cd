//! The chain, and a store that runs each of its records at once and never fails.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use hypernode_runner::simulation::{Entry, Replica, Reply, record_text};
use hypernode_runner::{CALL_FUEL_MAX, ChainStreamItem, News, Sealed, Snapshot};

use crate::model::{self, BURN, Model, TestStore};
use crate::{Rng, TICK_MS};

const START_MS: u64 = 1_800_000_000_000;
/// The fuel that the manual allows a member for a burst of expensive calls.
const EXTRA_AT_ONCE: u64 = 250_000;
const EXTRA_PER_MS: u64 = 60;

/// A record, and the entries that it was made of.
#[derive(Clone)]
pub struct Write {
    pub sender: &'static str,
    /// A unique number by which the writer recognises the record when it is sealed.
    pub tag: u64,
    pub entries: Vec<Entry>,
    text: String,
}

#[derive(Clone)]
pub struct Block {
    pub hash: String,
    time_ms: u64,
    pub writes: Vec<Write>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Outage {
    /// The voters answer, but a dead juror holds up the blocks.
    Stall,
    NoQuorum,
}

pub struct Chain {
    pub now_ms: u64,
    /// The sealed blocks, beginning with height 1.
    pub blocks: Vec<Arc<Block>>,
    pub switch: u64,
    /// The newest snapshot, and the height below which calls are pruned.
    pub snapshot: Option<Snapshot>,
    pub pruned_below: u64,
    pub dir: PathBuf,
    /// The ids of the leases that exist in the reference store.
    pub leases: Vec<i64>,
    pub no_quorum_at_ms: u64,
    waiting: Vec<Write>,
    next_tag: u64,
    outage: Option<(Outage, u64)>,
    reference: Replica<TestStore>,
    model: Model,
    /// The fuel that calls above the switch have burnt, and the time of the first of them.
    burnt: Option<(u64, u64)>,
}

impl Chain {
    pub fn new(dir: &Path, switch: u64) -> Chain {
        let dir = dir.join("reference");
        std::fs::create_dir(&dir).unwrap();
        let reference = Replica::open(&dir, TestStore, usize::MAX, u64::MAX).unwrap();
        Chain {
            now_ms: START_MS,
            blocks: Vec::new(),
            switch,
            snapshot: None,
            pruned_below: 0,
            dir,
            leases: Vec::new(),
            no_quorum_at_ms: 0,
            waiting: Vec::new(),
            next_tag: 0,
            outage: None,
            reference,
            model: Model::default(),
            burnt: None,
        }
    }

    pub fn height(&self) -> u64 {
        self.blocks.len() as u64
    }

    pub fn block(&self, height: u64) -> &Block {
        &self.blocks[usize::try_from(height).unwrap() - 1]
    }

    pub fn has_quorum(&self) -> bool {
        self.outage.is_none_or(|(outage, _)| outage != Outage::NoQuorum)
    }

    /// Queues a record from a sender whose clock is wrong by `off_ms`, and returns its tag.
    pub fn write(&mut self, sender: &'static str, entries: Vec<Entry>, off_ms: i64) -> u64 {
        let text = record_text(entries.clone(), self.now_ms.saturating_add_signed(off_ms));
        self.next_tag += 1;
        self.waiting.push(Write { sender, tag: self.next_tag, entries, text });
        self.next_tag
    }

    /// Queues a record whose text is not a batch.
    pub fn write_text(&mut self, sender: &'static str, text: String) {
        self.waiting.push(Write { sender, tag: 0, entries: Vec::new(), text });
    }

    /// Lets time pass, and seals what waits if it can. Returns each record with its replies.
    pub fn tick(&mut self, is_calm: bool, rng: &mut Rng) -> Vec<(Write, Vec<Reply>)> {
        self.now_ms += TICK_MS;
        if !self.has_quorum() {
            self.no_quorum_at_ms = self.now_ms;
        }
        if self.outage.is_some() {
            self.outage.take_if(|(_, until)| is_calm || self.now_ms >= *until);
        } else if !is_calm && rng.one_in(60) {
            let outage = [Outage::Stall, Outage::NoQuorum][rng.index(2)];
            self.outage = Some((outage, self.now_ms + 4_000 + rng.below(6_000)));
        }
        if self.outage.is_some() || self.waiting.is_empty() {
            return Vec::new();
        }
        let mut writes = std::mem::take(&mut self.waiting);
        // Each sender's records stay in their order.
        let lots: [u64; 26] = std::array::from_fn(|_| rng.below(100));
        writes.sort_by_key(|it| lots[usize::from(it.sender.as_bytes()[0] - b'a')]);
        self.blocks.push(Arc::new(Block {
            hash: rng.below(u64::MAX).to_string(),
            time_ms: self.now_ms,
            writes,
        }));
        if let Some(snapshot) = self.snapshot.as_ref().filter(|_| rng.one_in(20)) {
            self.pruned_below = snapshot.height;
        }
        self.run_reference(self.height())
    }

    /// All nodes go back to an archive, and the chain grows another way from there.
    pub fn restore(&mut self, rng: &mut Rng) {
        let least = self.snapshot.as_ref().map_or(0, |it| it.height).min(self.height());
        let height = least + rng.below((self.height() - least).max(1));
        let dir = self.dir.with_extension("restored");
        std::fs::create_dir(&dir).unwrap();
        *self = Chain {
            blocks: self.blocks[..usize::try_from(height).unwrap()].to_vec(),
            now_ms: self.now_ms,
            next_tag: self.next_tag,
            pruned_below: self.pruned_below,
            ..Chain::new(&dir, self.switch)
        };
        (1..=height).for_each(|height| drop(self.run_reference(height)));
    }

    pub fn root(&self) -> String {
        self.reference.root().unwrap()
    }

    /// The versions of the keys that gateways have written.
    pub fn gateways_keys(&self) -> Vec<(Vec<u8>, i64)> {
        let keys = self.reference.read(|state| model::keys_of(state, "g", "h")).unwrap();
        keys.into_iter().map(|it| (it.key, it.version)).collect()
    }

    pub fn check_end(&self) {
        let keys = self.reference.read(|state| model::keys_of(state, "k", "z")).unwrap();
        let keys: Vec<_> = keys.into_iter().map(|it| (it.key, (it.value, it.lease))).collect();
        assert_eq!(keys, Vec::from_iter(self.model.keys.clone()));
    }

    fn run_reference(&mut self, height: u64) -> Vec<(Write, Vec<Reply>)> {
        let blocks = &self.blocks[..usize::try_from(height).unwrap()];
        let deliveries = deliveries(blocks, self.switch, self.reference.after(), None);
        let mut steps = Vec::new();
        self.reference.run(deliveries, &mut steps).unwrap();
        let Block { writes, time_ms, .. } = self.block(height).clone();
        for (write, step) in writes.iter().zip(&steps) {
            self.snapshot = step.snapshot.clone().or(self.snapshot.take());
            for (entry, reply) in write.entries.iter().zip(&step.replies) {
                let (Entry::Call(call), Ok(Ok(result))) = (entry, reply) else { continue };
                self.model.apply(call, result);
                if let ([BURN, thousands @ 1..=u8::MAX], true) = (&call[..], height > self.switch) {
                    self.note_burnt(u64::from(*thousands) * 1_000, time_ms);
                }
            }
        }
        self.leases = self.reference.read(model::leases_of).unwrap();
        self.model.keep_leases(&self.leases);
        writes.into_iter().zip(steps.into_iter().map(|it| it.replies)).collect()
    }

    fn note_burnt(&mut self, fuel: u64, time_ms: u64) {
        let (burnt, since_ms) = self.burnt.get_or_insert((0, time_ms));
        assert!(fuel <= CALL_FUEL_MAX, "a call has used {fuel}");
        // The last call may begin with the last unit.
        assert!(
            *burnt <= EXTRA_AT_ONCE + EXTRA_PER_MS * (time_ms - *since_ms),
            "{burnt} are burnt"
        );
        *burnt += fuel.saturating_sub(100);
    }
}

/// The height in the id of a record, and its number in that block.
pub fn parse_id(id: &str) -> (u64, usize) {
    let (height, number) = id.split_once('-').unwrap();
    (height.parse().unwrap(), number.parse().unwrap())
}

/// What a node with these blocks delivers after the record with this id.
pub fn deliveries(
    blocks: &[Arc<Block>],
    switch: u64,
    after: Option<&str>,
    member: Option<&str>,
) -> Vec<ChainStreamItem> {
    let to = blocks.len() as u64;
    let (from, passed) = after.map_or((1, 0), parse_id);
    let mut all = Vec::from_iter((to >= switch).then_some(ChainStreamItem::Switch(switch)));
    for height in from..=to {
        let Block { hash, time_ms, writes } = &*blocks[usize::try_from(height).unwrap() - 1];
        all.push(ChainStreamItem::Block { height, hash: hash.clone() });
        for (write, number) in writes.iter().zip(1..).filter(|it| height > from || it.1 > passed) {
            all.push(ChainStreamItem::News(News::Record(Sealed {
                id: format!("{height}-{number}"),
                height,
                sender: write.sender.to_owned(),
                is_own: member.is_none_or(|it| it == write.sender),
                time_ms: *time_ms,
                text: write.text.clone(),
            })));
        }
    }
    all
}
