//! The rules once more, slow and obvious: what the checks believe instead of the code under test.
//!
//! Written from `docs/protocol.md` §6 to §10 and nothing else; it shares types, hashes and signatures with the core, and
//! none of its rules. Every block seen is judged once, on its chain; every seal from genesis.

mod beats;
mod blocks;
mod decisions;
mod draw;
mod figures;
mod listed;
mod quick;
mod records;
mod seals;
mod span;
mod state;

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use hypernode_core::rules::beats::{Beats, BlockBeats};
use hypernode_core::rules::sealed::SealedState;
use hypernode_core::types::address::Address;
use hypernode_core::types::block::genesis;
use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::clock::{Round, Slot, Timestamp};
use hypernode_core::types::decision::Decision;
use hypernode_core::types::hash::{BlockHash, Hash};
use hypernode_core::types::header::SignedHeader;
use hypernode_core::types::key::{PublicKey, Verifier};
use hypernode_core::types::member_test::TestReport;
use hypernode_core::types::network::Network;
use hypernode_core::types::point::{Point, SealRef};
use hypernode_core::types::seal::Quorum;
use hypernode_core::types::tx::{Body, Tx, TxKey};

pub use seals::{Certified, Sealed};

use draw::Draw;
use listed::Listing;
pub(crate) use records::CALLS;
use records::{Written, written};

/// A block judged.
#[derive(Debug, Clone)]
pub struct Judged {
    pub point: Point,
    pub previous: BlockHash,
    pub round: Round,
    pub slot: Slot,
    pub timestamp: Timestamp,
    /// Whether its parent is of the same slot.
    pub is_further: bool,
    pub forger: PublicKey,
    /// The seal that it names.
    pub seal: SealRef,
    pub reveal: Option<Hash>,
    /// Distinct forgers summed over rounds.
    pub weight: u64,
    /// Whether its round is a beat.
    is_beat: bool,
    pub keys: Vec<TxKey>,
    /// Who sent them.
    pub senders: BTreeSet<PublicKey>,
    /// Commitments made in heartbeats, by the round in which the secret is due and the sender.
    pub commitments: Vec<(Round, PublicKey, Hash)>,
    /// In the order of the messages, with round and sender.
    pub ballots: Vec<(Round, PublicKey, Vec<Decision>)>,
    pub records: Vec<Written>,
    /// Reports on the tests of the round before, with their senders.
    reports: Vec<(Address, TestReport)>,
    /// What was drawn for the round before.
    draw_before: Option<Rc<Draw>>,
    /// What is drawn for its round; nothing when the anchor is not known.
    draw: Option<Rc<Draw>>,
    /// Why it is not valid, or the first below it that is not.
    pub fault: Option<&'static str>,
}

impl Judged {
    /// Its beats, as the core takes them.
    pub fn beats(&self) -> BlockBeats {
        let [present, before] = [&self.draw, &self.draw_before]
            .map(|it| Beats::every(it.as_ref().map_or(1, |it| it.beat_rounds)));
        BlockBeats { round: self.round, present, before }
    }
}

/// What is true of the blocks of a network.
pub struct Oracle {
    network: Rc<Network>,
    verifier: Verifier,
    genesis: Point,
    /// Seal 0 as blocks name it.
    seal_0: SealRef,
    blocks: BTreeMap<BlockHash, Judged>,
    /// By the identity of their checkpoints; genesis is one.
    seals: BTreeMap<Hash, Sealed>,
    /// Certificates of which something below is not known yet.
    waiting: BTreeMap<Hash, Quorum>,
    /// What is wrong with certificates, until it is asked for.
    wrong: Vec<(Hash, &'static str)>,
    /// By anchor and round.
    draws: BTreeMap<(Hash, Round), Rc<Draw>>,
    /// What network files list, where they do.
    listed: Option<Listing>,
    /// The registries that the PoW ledger has had, where there is one.
    pub ledger: Vec<Vec<Registered>>,
    /// Blocks above the listed one that count it as naming the listed checkpoint, as its own network file says.
    renamed: BTreeSet<BlockHash>,
    /// What a seal of a block would seal, by block and seal before.
    states: BTreeMap<(BlockHash, Hash), Rc<SealedState>>,
}

impl Oracle {
    /// Knows genesis alone. The verifier remembers a pure function.
    pub fn new(network: Rc<Network>, verifier: Verifier) -> Oracle {
        let sealed = seals::genesis_seal(&network);
        Oracle {
            genesis: genesis(&network),
            seal_0: sealed.checkpoint.seal(),
            blocks: BTreeMap::new(),
            seals: BTreeMap::from([(sealed.checkpoint.id(), sealed)]),
            waiting: BTreeMap::new(),
            wrong: Vec::new(),
            draws: BTreeMap::new(),
            listed: None,
            ledger: Vec::new(),
            renamed: BTreeSet::new(),
            states: BTreeMap::new(),
            network,
            verifier,
        }
    }

    /// A block judged before.
    pub fn get(&self, hash: &BlockHash) -> Option<&Judged> {
        self.blocks.get(hash)
    }

    /// Whether this is genesis.
    pub fn is_genesis(&self, hash: &BlockHash) -> bool {
        *hash == self.genesis.hash
    }

    /// How many seals follow one that has rules 2.
    pub fn seals_of_rules_2(&self) -> u64 {
        let before = self.seals.values().filter_map(|seal| self.seals.get(&seal.before));
        before.filter(|seal| seal.has_rules_2()).count() as u64
    }

    /// The start of all chains.
    pub fn genesis(&self) -> Point {
        self.genesis
    }

    /// Judges a block whose parent is judged.
    pub fn judge(&mut self, signed: &SignedHeader, messages: &[Tx]) -> &Judged {
        let point = signed.point();
        if !self.blocks.contains_key(&point.hash) {
            let header = &signed.header;
            let fault = self.fault_of(signed, messages).err();
            let again = self
                .round_of(&header.previous, header.round)
                .iter()
                .any(|block| block.forger == header.forger);
            if self.is_renamed(header) {
                self.renamed.insert(point.hash);
            }
            let below = self.blocks.get(&header.previous).map_or(0, |parent| parent.weight);
            let with_sender = |tx: &Tx| {
                std::iter::repeat(tx.sender_address(&self.network)).zip(reports(tx).to_vec())
            };
            let reports = messages.iter().flat_map(with_sender).collect();
            let [draw, draw_before] = [header.round, header.round.previous()]
                .map(|round| self.draw_on(&header.previous, round, self.is_renamed(header)));
            let beat_rounds = |round: Round| {
                let draw = if round == header.round { &draw } else { &draw_before };
                draw.as_ref().map_or(1, |draw| draw.beat_rounds)
            };
            let is_beat = header.round.0 % beat_rounds(header.round) == 0;
            let due = |(round, key, commitment)| {
                Some((beats::due(round, beat_rounds(round))?, key, commitment))
            };
            let judged = Judged {
                point,
                previous: header.previous,
                round: header.round,
                slot: header.slot,
                timestamp: header.timestamp,
                is_further: self.is_further(header),
                forger: header.forger,
                seal: header.seal,
                reveal: header.reveal.filter(|_| !self.is_further(header)),
                weight: below
                    + u64::from(is_beat && !again && header.slot.0 < self.network.clock.slots),
                is_beat,
                keys: messages.iter().map(Tx::key).collect(),
                senders: messages.iter().map(|message| message.sender).collect(),
                commitments: messages.iter().filter_map(commitment).filter_map(due).collect(),
                ballots: messages.iter().filter_map(ballot).collect(),
                records: messages.iter().filter_map(written).collect(),
                draw,
                reports,
                draw_before,
                fault,
            };
            self.blocks.insert(point.hash, judged);
            self.retry_seals();
        }
        &self.blocks[&point.hash]
    }

    /// Blocks of a round at the end of the chain up to `tip`, newest first; those of later rounds are passed over.
    fn round_of(&self, tip: &BlockHash, round: Round) -> Vec<&Judged> {
        let from = self.down(tip).take_while(|block| block.round >= round);
        from.filter(|block| block.round == round).collect()
    }

    /// The chain from a block down to the first one.
    pub fn down(&self, tip: &BlockHash) -> impl Iterator<Item = &Judged> {
        let mut at = self.blocks.get(tip);
        std::iter::from_fn(move || {
            let block = at?;
            at = self.blocks.get(&block.previous);
            Some(block)
        })
    }

    /// The chain below a block, from the first block up to it.
    pub fn chain(&self, tip: &BlockHash) -> Vec<&Judged> {
        let mut chain: Vec<&Judged> = self.down(tip).collect();
        chain.reverse();
        chain
    }

    /// Whether the chain of `tip` goes through a point.
    pub fn goes_through(&self, tip: &BlockHash, point: &Point) -> bool {
        let found = self.down(tip).find(|block| block.point.height <= point.height);
        found.map_or(self.genesis.hash, |block| block.point.hash) == point.hash
    }

    /// The last block before a round on the chain of `tip`; nothing when that is genesis.
    pub fn last_before(&self, tip: &BlockHash, round: Round) -> Option<&Judged> {
        self.down(tip).find(|block| block.round < round)
    }

    /// A block for people.
    pub fn describe(&self, hash: &BlockHash) -> String {
        let Some(block) = self.blocks.get(hash) else { return "genesis".to_owned() };
        let Judged { point, round, slot, weight, .. } = block;
        let short = hash.0.short();
        format!("{short} (height {}, weight {weight}, round {round} slot {slot})", point.height)
    }

    /// Whether the slot of a block has begun.
    pub fn has_begun(&self, block: &Judged, now: Timestamp) -> bool {
        self.network.clock.start_of(block.round, block.slot) <= now
    }

    /// Which of two chains is better (§9). Genesis is the chain without blocks.
    pub fn compare(&self, a: &BlockHash, b: &BlockHash) -> Ordering {
        let weight = |hash: &BlockHash| {
            self.blocks.get(hash).map_or((0, 0), |block| (block.weight, block.point.height.0))
        };
        let by_weight = weight(a).cmp(&weight(b));
        if by_weight != Ordering::Equal || a == b {
            return by_weight;
        }
        let (mut a, mut b) = (self.blocks.get(a), self.blocks.get(b));
        while let (Some(left), Some(right)) = (a, b) {
            if left.previous == right.previous {
                let place = |block: &Judged| (block.round, block.slot, block.point.hash);
                return place(right).cmp(&place(left));
            }
            (a, b) = (self.blocks.get(&left.previous), self.blocks.get(&right.previous));
        }
        Ordering::Equal
    }
}

fn commitment(message: &Tx) -> Option<(Round, PublicKey, Hash)> {
    match &message.body {
        Body::Heartbeat { commitment, .. } => {
            (commitment.0 != [0; 32]).then_some((message.round, message.sender, *commitment))
        }
        Body::TestReports(_) | Body::Equivocation(_) | Body::Ballot(_) | Body::Record(_) => None,
    }
}

fn ballot(message: &Tx) -> Option<(Round, PublicKey, Vec<Decision>)> {
    match &message.body {
        Body::Ballot(decisions) => Some((message.round, message.sender, decisions.clone())),
        Body::Heartbeat { .. } | Body::TestReports(_) | Body::Equivocation(_) | Body::Record(_) => {
            None
        }
    }
}

/// The test reports in a message; none in messages of other kinds.
fn reports(message: &Tx) -> &[TestReport] {
    if let Body::TestReports(reports) = &message.body { reports } else { &[] }
}
