//! A second, slow and simple implementation of the rules, which the checks trust instead of the
//! code under test.
//!
//! It is written from `docs/protocol.md` §6 to §10 alone. It shares types, hashes and signatures
//! with the core, but none of its rules. Each block is validated once, on its own chain, and the
//! state of each seal is computed from genesis.

mod beats;
mod blocks;
mod decisions;
mod draw;
mod figures;
pub(crate) mod heard;
mod listed;
mod payout;
mod proposers;
mod quick;
mod records;
mod seals;
mod state;

use std::cell::OnceCell;
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use hypernode_core::rules::beats::{Beats, BlockBeats};
use hypernode_core::rules::sealed::SealedState;
use hypernode_core::types::address::Address;
use hypernode_core::types::block::genesis;
use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::clock::{Height, Round, Slot, Timestamp};
use hypernode_core::types::decision::Decision;
use hypernode_core::types::hash::{BlockHash, Hash};
use hypernode_core::types::header::{Header, SignedHeader};
use hypernode_core::types::key::{PublicKey, Verifier};
use hypernode_core::types::member_test::TestReport;
use hypernode_core::types::network::Network;
use hypernode_core::types::point::{Point, SealRef};
use hypernode_core::types::seal::Quorum;
use hypernode_core::types::tx::{Body, Tx, TxKey};

use draw::RoundDraw;
use listed::ListedCheckpoint;
pub(crate) use payout::Payout;
pub(crate) use proposers::MARK;
pub(crate) use records::CALLS_TOPIC;
use records::{ChainRecord, record_of};
pub(crate) use seals::{CertificateVerdict, ValidSeal};

/// The position in `Oracle::listed_checkpoints` of the newest one that a chain follows, if any.
type Listing = Option<usize>;

/// What the oracle knows about a block, including whether it is valid.
#[derive(Debug, Clone)]
pub(crate) struct CheckedBlock {
    pub point: Point,
    pub previous: BlockHash,
    pub round: Round,
    pub slot: Slot,
    pub timestamp: Timestamp,
    /// Whether the block is a further block of its juror (§19) or a proposer's block (§24).
    pub is_marked: bool,
    /// The height of the newest proposer's block on this chain, which may be this block.
    pub last_proposers_height: Option<Height>,
    /// A cache of the root over the hashes of this block and all before it.
    history: OnceCell<Hash>,
    pub forger: PublicKey,
    /// The seal that the block's header names.
    pub seal: SealRef,
    listing: Listing,
    pub reveal: Option<Hash>,
    /// The weight of the chain up to this block: the number of distinct forgers in each beat,
    /// summed.
    pub weight: u64,
    /// Whether the block's round is a beat.
    is_in_beat_round: bool,
    pub keys: Vec<TxKey>,
    /// The members that are heard by a message in this block.
    pub senders: BTreeSet<PublicKey>,
    /// The commitments in the block's heartbeats: the round in which the secret must be revealed,
    /// the sender, and the hash.
    pub commitments: Vec<(Round, PublicKey, Hash)>,
    /// The block's ballots in their order, each with its round and sender.
    pub ballots: Vec<(Round, PublicKey, Vec<Decision>)>,
    pub records: Vec<ChainRecord>,
    /// Reports on the tests of the round before, with their senders.
    reports: Vec<(Address, TestReport)>,
    /// The jurors and tests of the previous round.
    previous_round_draw: Option<Rc<RoundDraw>>,
    /// The jurors and tests of the block's round. `None` if its anchor is unknown.
    draw: Option<Rc<RoundDraw>>,
    /// Why the block, or its first invalid ancestor, is invalid. `None` for a valid block.
    pub fault: Option<&'static str>,
}

impl CheckedBlock {
    /// Whether this is a proposer's block (§24).
    pub(crate) fn is_proposers(&self) -> bool {
        self.last_proposers_height == Some(self.point.height)
    }

    /// The beat schedules of the block's round and the previous one, as the core's type.
    pub(crate) fn beat_schedules(&self) -> BlockBeats {
        let [present, before] = [&self.draw, &self.previous_round_draw]
            .map(|draw| Beats::every(draw.as_ref().map_or(1, |draw| draw.beat_rounds)));
        BlockBeats { round: self.round, present, before }
    }
}

/// Validates all blocks and seals of a run, independently of the core.
pub(crate) struct Oracle {
    network: Rc<Network>,
    verifier: Verifier,
    genesis: Point,
    /// Seal 0 as blocks name it.
    genesis_seal_ref: SealRef,
    blocks: BTreeMap<BlockHash, CheckedBlock>,
    /// The valid seals, including genesis, by checkpoint id.
    seals: BTreeMap<Hash, ValidSeal>,
    /// Certificates that cannot be validated yet, because their block or the previous seal is
    /// unknown.
    pending_certificates: BTreeMap<Hash, Quorum>,
    /// Waiting certificates that turned out to be invalid, with the reason, until the checks
    /// collect them.
    invalid_certificates: Vec<(Hash, &'static str)>,
    /// A cache of draws, by the anchor's checkpoint id and the round.
    draws: BTreeMap<(Hash, Round), Rc<RoundDraw>>,
    /// The checkpoints with new voters that operators or restarts have added, oldest first.
    listed_checkpoints: Vec<ListedCheckpoint>,
    /// For the seal of each round, the registries that some chain of the PoW ledger has had.
    ledger_registries: BTreeMap<Round, Vec<Vec<Registered>>>,
    /// A cache of computed states, by block, id of the previous seal, and position in
    /// `ledger_registries`. `None` stands for the present registry.
    states: BTreeMap<(BlockHash, Hash, Option<usize>), Rc<SealedState>>,
}

impl Oracle {
    /// Creates an oracle that knows only genesis. It can share the hosts' verifier, which is only a
    /// cache.
    pub(crate) fn new(network: Rc<Network>, verifier: Verifier) -> Oracle {
        let sealed = seals::genesis_seal(&network);
        Oracle {
            genesis: genesis(&network),
            genesis_seal_ref: sealed.checkpoint.seal(),
            blocks: BTreeMap::new(),
            seals: BTreeMap::from([(sealed.checkpoint.id(), sealed)]),
            pending_certificates: BTreeMap::new(),
            invalid_certificates: Vec::new(),
            draws: BTreeMap::new(),
            listed_checkpoints: Vec::new(),
            ledger_registries: BTreeMap::new(),
            states: BTreeMap::new(),
            network,
            verifier,
        }
    }

    pub(crate) fn get(&self, hash: &BlockHash) -> Option<&CheckedBlock> {
        self.blocks.get(hash)
    }

    pub(crate) fn is_genesis(&self, hash: &BlockHash) -> bool {
        *hash == self.genesis.hash
    }

    /// How many seals follow one that has rules 2.
    pub(crate) fn count_rules_2_seals(&self) -> u64 {
        let before = self.seals.values().filter_map(|seal| self.seals.get(&seal.before));
        before.filter(|seal| seal.has_rules_2()).count() as u64
    }

    pub(crate) fn genesis(&self) -> Point {
        self.genesis
    }

    /// Validates a block and remembers the result. Its parent must have been added before.
    pub(crate) fn add_block(&mut self, signed: &SignedHeader, messages: &[Tx]) -> &CheckedBlock {
        let point = signed.point();
        if !self.blocks.contains_key(&point.hash) {
            let header = &signed.header;
            let fault = self.check_block(signed, messages).err();
            let is_marked = self.is_marked(header);
            let adds_forger = !is_marked && !self.has_forged_in_round(header);
            let listing = self.listing_of(header);
            let parent = self.blocks.get(&header.previous);
            let parent_weight = parent.map_or(0, |parent| parent.weight);
            let last_proposers_height = if self.is_proposers_block(header) {
                Some(point.height)
            } else {
                parent.and_then(|parent| parent.last_proposers_height)
            };
            let reports = messages
                .iter()
                .flat_map(|tx| {
                    std::iter::repeat(tx.sender_address(&self.network)).zip(reports(tx).to_vec())
                })
                .collect();

            let [draw, previous_round_draw] = [header.round, header.round.previous()]
                .map(|round| self.draw_on(&header.previous, round, listing));
            let beat_rounds = |round: Round| {
                let draw = if round == header.round { &draw } else { &previous_round_draw };
                draw.as_ref().map_or(1, |draw| draw.beat_rounds)
            };
            let is_in_beat_round = header.round.0.is_multiple_of(beat_rounds(header.round));
            let adds_weight =
                is_in_beat_round && adds_forger && header.slot.0 < self.network.clock.slots;
            let commitments = messages
                .iter()
                .filter_map(commitment)
                .filter_map(|(round, key, commitment)| {
                    Some((beats::reveal_round(round, beat_rounds(round))?, key, commitment))
                })
                .collect();

            let checked = CheckedBlock {
                point,
                previous: header.previous,
                round: header.round,
                slot: header.slot,
                timestamp: header.timestamp,
                is_marked,
                last_proposers_height,
                history: OnceCell::new(),
                forger: header.forger,
                seal: header.seal,
                listing,
                reveal: if is_marked { None } else { header.reveal },
                weight: parent_weight + u64::from(adds_weight),
                is_in_beat_round,
                keys: messages.iter().map(Tx::key).collect(),
                senders: self.heard_senders(header, messages),
                commitments,
                ballots: messages.iter().filter_map(ballot).collect(),
                records: messages.iter().filter_map(record_of).collect(),
                draw,
                reports,
                previous_round_draw,
                fault,
            };
            self.blocks.insert(point.hash, checked);
            self.retry_pending_certificates();
        }
        &self.blocks[&point.hash]
    }

    /// Whether the forger of `header` has an earlier block as a juror in the same round.
    fn has_forged_in_round(&self, header: &Header) -> bool {
        let earlier = self.ancestors(&header.previous);
        let mut of_round = earlier.take_while(|block| block.round == header.round);
        of_round.any(|block| block.forger == header.forger && !block.is_marked)
    }

    /// Iterates over `tip` and its ancestors, newest first, without genesis.
    pub(crate) fn ancestors(&self, tip: &BlockHash) -> impl Iterator<Item = &CheckedBlock> {
        let mut at = self.blocks.get(tip);
        std::iter::from_fn(move || {
            let block = at?;
            at = self.blocks.get(&block.previous);
            Some(block)
        })
    }

    /// The chain that ends at `tip`, oldest block first.
    pub(crate) fn chain(&self, tip: &BlockHash) -> Vec<&CheckedBlock> {
        let mut chain: Vec<&CheckedBlock> = self.ancestors(tip).collect();
        chain.reverse();
        chain
    }

    /// Whether the chain of `tip` goes through a point.
    pub(crate) fn chain_contains(&self, tip: &BlockHash, point: &Point) -> bool {
        self.last_up_to(tip, point.height) == point.hash
    }

    /// The block at `height` on the chain of `tip`, or `tip` itself if the chain is shorter.
    pub(crate) fn last_up_to(&self, tip: &BlockHash, height: Height) -> BlockHash {
        let found = self.ancestors(tip).find(|block| block.point.height <= height);
        found.map_or(self.genesis.hash, |block| block.point.hash)
    }

    /// The last block before a round on the chain of `tip`; nothing when that is genesis.
    pub(crate) fn last_before(&self, tip: &BlockHash, round: Round) -> Option<&CheckedBlock> {
        self.ancestors(tip).find(|block| block.round < round)
    }

    /// Describes a block for the text of a violation.
    pub(crate) fn describe(&self, hash: &BlockHash) -> String {
        let Some(block) = self.blocks.get(hash) else { return "genesis".to_owned() };
        let CheckedBlock { point, round, slot, weight, .. } = block;
        let short = hash.0.short();
        format!("{short} (height {}, weight {weight}, round {round} slot {slot})", point.height)
    }

    /// Whether the slot of a block has begun.
    pub(crate) fn has_slot_begun(&self, block: &CheckedBlock, now: Timestamp) -> bool {
        self.network.clock.start_of(block.round, block.slot) <= now
    }

    /// Which of two chains is better (§9). Genesis is the chain without blocks.
    pub(crate) fn compare_chains(&self, a: &BlockHash, b: &BlockHash) -> Ordering {
        let by_weight = self.weight_and_height(a).cmp(&self.weight_and_height(b));
        if by_weight != Ordering::Equal || a == b {
            return by_weight;
        }
        let mut a = self.blocks.get(a);
        let mut b = self.blocks.get(b);
        while let (Some(left), Some(right)) = (a, b) {
            if left.previous == right.previous {
                let left_place = (left.round, left.slot, left.point.hash);
                let right_place = (right.round, right.slot, right.point.hash);
                return right_place.cmp(&left_place);
            }
            a = self.blocks.get(&left.previous);
            b = self.blocks.get(&right.previous);
        }
        Ordering::Equal
    }

    fn weight_and_height(&self, tip: &BlockHash) -> (u64, u64) {
        self.blocks.get(tip).map_or((0, 0), |block| (block.weight, block.point.height.0))
    }
}

fn commitment(message: &Tx) -> Option<(Round, PublicKey, Hash)> {
    let Body::Heartbeat { commitment, .. } = &message.body else { return None };
    (commitment.0 != [0; 32]).then_some((message.round, message.sender, *commitment))
}

fn ballot(message: &Tx) -> Option<(Round, PublicKey, Vec<Decision>)> {
    let Body::Ballot(decisions) = &message.body else { return None };
    Some((message.round, message.sender, decisions.clone()))
}

/// The test reports in a message; none in messages of other kinds.
fn reports(message: &Tx) -> &[TestReport] {
    if let Body::TestReports(reports) = &message.body { reports } else { &[] }
}

/// The blocks of `chain` after `seals[at]`, up to and including the block of the next seal.
fn blocks_after_seal<'a>(
    chain: &[&'a CheckedBlock],
    seals: &[&ValidSeal],
    at: usize,
) -> Vec<&'a CheckedBlock> {
    let from = seals[at].checkpoint.height;
    let to = seals.get(at + 1).map(|next| next.checkpoint.height);
    chain
        .iter()
        .filter(|block| block.point.height > from && to.is_none_or(|to| block.point.height <= to))
        .copied()
        .collect()
}
