//! Collects what the nodes of a devnet report, and summarises which slots have a block and why the
//! others have none.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_cli_support::text::output::shorten_address;
use hypernode_core::contract::status::{Duty, OpenSeal, Status};
use hypernode_core::report::health::Health;
use hypernode_core::types::address::Address;
use hypernode_core::types::clock::{Round, SealIndex, Slot, Timestamp};
use hypernode_core::types::hash::BlockHash;
use hypernode_core::types::name::title;
use hypernode_core::types::network::Network;
use hypernode_core::types::point::Point;
use hypernode_node::api_types::{HeaderDocument, MasternodeDocument, RecentBlock};
use serde::Serialize;

use super::files::DevnetFiles;
use super::poll::PollResult;

mod seals;

pub(crate) use seals::{SealLog, SeenSeal};

/// How many slots and blocks are remembered. This covers days of the shortest slots, in a few tens
/// of MiB. The oldest rounds are evicted first, and are then no longer counted.
const SLOTS_AND_BLOCKS_KEPT_MAX: usize = 200_000;

/// Missed, though its juror forged: the block is not under the final tip.
const MISS_REASON_ORPHANED: &str = "orphaned";
/// Missed, and the juror did not answer during its slot.
const MISS_REASON_NOT_RUNNING: &str = "not_running";
/// Missed, and the juror that answered during its slot has not said why.
const MISS_REASON_UNKNOWN: &str = "unknown";

/// The statuses, blocks and seals that the devnet's nodes have reported.
pub(crate) struct Observations {
    network: Network,
    members: Vec<(String, Address)>,
    statuses: Vec<Option<Box<Status>>>,
    pub health: Vec<Option<Health>>,
    holders: Vec<Option<Box<MasternodeDocument>>>,
    blocks: BTreeMap<(Round, Slot, BlockHash), RecentBlock>,
    duties: BTreeMap<(Round, Slot), Duty>,
    /// The index of each slot's juror, as reported during that slot.
    jurors: BTreeMap<(Round, Slot), usize>,
    /// Slots during which a node answered.
    nodes_heard_in_slot: BTreeSet<(Round, Slot, usize)>,
    seals: SealLog,
}

/// The blocks and the seal in a node's answer that had not been seen before.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct NewBlocksAndSeal {
    /// The new blocks, in slot order.
    pub blocks: Vec<RecentBlock>,
    pub seal: Option<SeenSeal>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum SeenSlot<'a> {
    Block(&'a RecentBlock),
    /// A past slot for which no node has reported a block. `why` is the reason known so far.
    Missed {
        round: Round,
        slot: Slot,
        juror: usize,
        why: &'static str,
    },
}

/// The statistics that a devnet prints when it ends.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Summary {
    pub nodes: usize,
    /// Rounds that the devnet ran; the first one is not counted below.
    pub rounds: u64,
    pub forging_slots: u64,
    pub blocks: u64,
    /// Slots without a block under the final tip, by reason.
    pub missed: BTreeMap<String, u64>,
    /// Valid blocks seen that are not under the final tip.
    pub forks: u64,
    /// Rounds counted whose last block under the final tip is at or below a sealed height.
    pub sealed_rounds: u64,
    /// From the end of the last forging slot to the certificate at the fastest node: median over
    /// the seals of the rounds counted; null without one.
    pub seal_delay_ms: Option<u64>,
    /// The longest time that a round waited for a certificate that covers it.
    pub seal_delay_max_ms: Option<u64>,
    /// Null for a node that is dead or stopped.
    pub final_tip: BTreeMap<String, Option<Point>>,
}

impl Observations {
    pub(crate) fn new(files: &DevnetFiles) -> Observations {
        let network = files.network.clone();
        Observations {
            members: files.nodes.iter().map(|node| (node.name.clone(), node.address)).collect(),
            health: vec![None; files.nodes.len()],
            statuses: files.nodes.iter().map(|_| None).collect(),
            holders: files.nodes.iter().map(|_| None).collect(),
            network,
            blocks: BTreeMap::new(),
            duties: BTreeMap::new(),
            jurors: BTreeMap::new(),
            nodes_heard_in_slot: BTreeSet::new(),
            seals: SealLog::new(files.network.clock),
        }
    }

    /// Records a node's answer, and returns what was new in it.
    pub(crate) fn observe(&mut self, answer: PollResult) -> NewBlocksAndSeal {
        let mut news = NewBlocksAndSeal::default();
        if let Some(status) = &answer.status {
            self.record_status(answer.node, status);
            // A node does not know how long a seal took that it already had at its start.
            let age_ms = status.time.since(self.network.clock.end_of_forging(status.seal.round));
            if status.seal.delay_ms.is_some() || age_ms <= status.uptime_ms {
                news.seal = self.seals.observe(status.time, &status.seal);
            }
        }
        if let Some(status) = self.statuses.get_mut(answer.node) {
            *status = answer.status;
            self.health[answer.node] = answer.health;
            self.holders[answer.node] = answer.holder;
        }
        for block in answer.blocks {
            let key = (block.round, block.slot, block.point.hash);
            if self.blocks.insert(key, block).is_none() {
                news.blocks.push(block);
            }
        }
        self.evict_oldest();
        news.blocks.sort_by_key(|block| (block.round, block.slot));
        news
    }

    /// The last status of a node; `None` when it did not answer.
    pub(crate) fn status(&self, node: usize) -> Option<&Status> {
        self.statuses.get(node).and_then(|status| status.as_deref())
    }

    /// What a node last told its holder; `None` without an answer, or without a ledger.
    pub(crate) fn holder(&self, node: usize) -> Option<&MasternodeDocument> {
        self.holders.get(node)?.as_deref()
    }

    /// The newest block of the PoW ledger that a node has read, and how many are registered there.
    pub(crate) fn ledger_height_and_registered(&self) -> Option<(u64, u32)> {
        let ledgers = self.statuses.iter().flatten().filter_map(|status| status.ledger.as_ref());
        ledgers.filter_map(|ledger| Some((ledger.height?, ledger.registered))).max()
    }

    /// The node that has named this slot as its next turn. That is known before the slot begins.
    pub(crate) fn expected_juror(&self, round: Round, slot: Slot) -> Option<usize> {
        (0..self.statuses.len()).find(|node| {
            let next_turn = self.status(*node).and_then(|status| status.duties.next);
            next_turn.is_some_and(|turn| turn.round == round && turn.slot == slot)
        })
    }

    /// Whether every node has answered.
    pub(crate) fn all_nodes_answered(&self) -> bool {
        self.statuses.iter().all(Option::is_some)
    }

    /// Whether records are sealed at once.
    pub(crate) fn has_pace(&self) -> bool {
        let mut rules = self.statuses.iter().flatten().filter_map(|status| status.rules.as_ref());
        rules.any(|rules| rules.pace_ms.is_some())
    }

    /// Whether all nodes have found their peers, and are in round 0 or have a recent block.
    /// Otherwise a node refuses writes.
    pub(crate) fn are_nodes_up_to_date(&self) -> bool {
        self.statuses.iter().all(|status| status.as_deref().is_some_and(is_up_to_date))
    }

    fn record_status(&mut self, node: usize, status: &Status) {
        if let Some(place @ (round, slot)) = status.round.zip(status.slot) {
            self.nodes_heard_in_slot.insert((round, slot, node));
            // A node that lacks blocks may not know the newest seal, nor the jurors that follow
            // from it.
            let is_reliable = !status.sync.behind || !self.jurors.contains_key(&place);
            if is_reliable
                && let Some(key) = status.juror
                && let Some(juror) = self.find_node(self.network.address_of(&key))
            {
                self.jurors.insert(place, juror);
            }
        }
        for duty in &status.duties.recent {
            let place = (duty.round, duty.slot);
            if self.jurors.get(&place).is_none_or(|juror| *juror == node) {
                self.duties.insert(place, *duty);
            }
        }
    }

    fn find_node(&self, address: Address) -> Option<usize> {
        self.members.iter().position(|(_, member)| *member == address)
    }

    /// The node whose slot it is, as far as anybody has said; nobody in seal slots.
    pub(crate) fn juror(&self, round: Round, slot: Slot) -> Option<usize> {
        self.jurors.get(&(round, slot)).copied()
    }

    pub(crate) fn name(&self, node: usize) -> &str {
        self.members.get(node).map_or("?", |(name, _)| name)
    }

    pub(crate) fn short_address(&self, node: usize) -> String {
        self.members
            .get(node)
            .map_or(String::new(), |(_, address)| shorten_address(&address.to_string()))
    }

    /// The name of the node that forged a block.
    pub(crate) fn forger(&self, block: &RecentBlock) -> String {
        let address = self.network.address_of(&block.forger);
        match self.find_node(address) {
            Some(node) => self.name(node).to_owned(),
            // Members that joined later are no nodes of this devnet.
            None => title(block.forger_name, &address.to_string()),
        }
    }

    /// Whether a block of this slot was seen.
    pub(crate) fn slot_has_block(&self, round: Round, slot: Slot) -> bool {
        let lowest = BlockHash(hypernode_core::types::hash::Hash([0; 32]));
        let first_from_slot = self.blocks.range((round, slot, lowest)..).next();
        first_from_slot.is_some_and(|(_, block)| block.round == round && block.slot == slot)
    }

    pub(crate) fn seals(&self) -> &SealLog {
        &self.seals
    }

    /// The late seal, as seen by the node in the highest view, and the names of the voters whose
    /// votes it lacks.
    pub(crate) fn late_seal_and_missing_voters(&self) -> Option<(&OpenSeal, Vec<String>)> {
        let sealed = self.seals.newest().map_or(SealIndex::GENESIS, |seal| seal.index);
        let statuses = self.statuses.iter().flatten();
        let open = statuses.filter_map(|status| status.seal.open.as_ref());
        let late = open.filter(|open| open.late && open.index > sealed);
        let open = late.max_by_key(|open| (open.view, open.open_ms))?;

        let names = open.missing_members().map(|(name, address)| {
            match self.members.iter().find(|(_, member)| member.to_string() == address) {
                Some((node_name, _)) => node_name.clone(),
                // Members that joined later are no nodes of this devnet.
                None => title(name, address),
            }
        });
        Some((open, names.collect()))
    }

    /// The newest blocks, and slots before this one that have none, newest first.
    pub(crate) fn newest_slots(&self, now: (Round, Slot), most: usize) -> Vec<SeenSlot<'_>> {
        let blocks = self.blocks.iter().rev().take(most);
        let blocks =
            blocks.map(|((round, slot, _), block)| ((*round, *slot), SeenSlot::Block(block)));
        // The juror of a seal slot forges only for records.
        let before = self
            .jurors
            .range(..now)
            .rev()
            .filter(|((_, slot), _)| self.network.clock.is_forging(*slot));
        let empty =
            before.filter(|((round, slot), _)| !self.slot_has_block(*round, *slot)).take(most);
        let missed = empty.map(|(place @ &(round, slot), juror)| {
            (*place, SeenSlot::Missed { round, slot, juror: *juror, why: self.miss_reason(place) })
        });
        let mut all: Vec<((Round, Slot), SeenSlot<'_>)> = blocks.chain(missed).collect();
        all.sort_by_key(|(place, _)| std::cmp::Reverse(*place));
        all.truncate(most);
        all.into_iter().map(|(_, seen)| seen).collect()
    }

    /// A node's tip, if its last status is from `since` or later.
    pub(crate) fn tip(&self, node: usize, since: Timestamp) -> Option<Point> {
        self.status(node).filter(|status| status.time >= since).map(|status| status.tip.point)
    }

    /// Summarises `rounds` rounds from `base` on, leaving out `base` itself. `chain` holds the
    /// headers of the final chain, and `tips` each node's last tip.
    pub(crate) fn summarise(
        &mut self,
        base: Round,
        rounds: u64,
        chain: &[HeaderDocument],
        tips: &[Option<Point>],
    ) -> Summary {
        let from = Round(base.0 + 1).max(self.first_kept());
        let until = Round(base.0 + rounds);

        let on_chain: BTreeSet<BlockHash> = chain.iter().filter_map(|link| link.hash).collect();
        let filled: BTreeSet<(Round, Slot)> =
            chain.iter().filter_map(|link| link.round.zip(link.slot)).collect();
        let counted: Vec<(Round, Slot)> = (from.0..until.0)
            .flat_map(|round| {
                (0..self.network.clock.slots).map(move |slot| (Round(round), Slot(slot)))
            })
            .collect();

        let mut missed = BTreeMap::new();
        for place in counted.iter().filter(|place| !filled.contains(place)) {
            *missed.entry(self.miss_reason(place).to_owned()).or_insert(0) += 1;
        }
        let blocks = counted.iter().filter(|place| filled.contains(place)).count() as u64;

        let forks = self.blocks.values().filter(|block| {
            (from..until).contains(&block.round) && !on_chain.contains(&block.point.hash)
        });
        let seals = self.seals.summarise(from..until, chain);
        let names = self.members.iter().map(|(name, _)| name.clone());

        Summary {
            nodes: self.members.len(),
            rounds,
            forging_slots: counted.len() as u64,
            blocks,
            missed,
            forks: forks.count() as u64,
            sealed_rounds: seals.rounds,
            seal_delay_ms: seals.delay_ms,
            seal_delay_max_ms: seals.delay_max_ms,
            final_tip: names.zip(tips.iter().copied()).collect(),
        }
    }

    fn miss_reason(&self, place: &(Round, Slot)) -> &'static str {
        match self.duties.get(place) {
            Some(Duty { missed: Some(why), .. }) => why.name(),
            Some(Duty { forged: Some(_), .. }) => MISS_REASON_ORPHANED,
            Some(_) | None if self.has_heard_juror(place) => MISS_REASON_UNKNOWN,
            Some(_) | None => MISS_REASON_NOT_RUNNING,
        }
    }

    fn has_heard_juror(&self, (round, slot): &(Round, Slot)) -> bool {
        let juror = self.juror(*round, *slot);
        juror.is_some_and(|juror| self.nodes_heard_in_slot.contains(&(*round, *slot, juror)))
    }

    fn first_kept(&self) -> Round {
        if self.blocks.len() < SLOTS_AND_BLOCKS_KEPT_MAX {
            return Round(0);
        }
        self.blocks.first_key_value().map_or(Round(0), |((round, ..), _)| round.next())
    }

    fn evict_oldest(&mut self) {
        while self.blocks.len() > SLOTS_AND_BLOCKS_KEPT_MAX {
            self.blocks.pop_first();
        }
        while self.duties.len() > SLOTS_AND_BLOCKS_KEPT_MAX {
            self.duties.pop_first();
        }
        while self.jurors.len() > SLOTS_AND_BLOCKS_KEPT_MAX {
            self.jurors.pop_first();
        }
        while self.nodes_heard_in_slot.len() > SLOTS_AND_BLOCKS_KEPT_MAX {
            self.nodes_heard_in_slot.pop_first();
        }
    }
}

fn is_up_to_date(status: &Status) -> bool {
    status.peers.dial_list >= status.peers.to_dial
        && status.round.is_some_and(|now| now <= status.tip.round.map_or(Round(0), Round::next))
}

/// The tip that most nodes have. In a tie the higher one wins.
pub(crate) fn common_tip(tips: &[Option<Point>]) -> Option<Point> {
    let mut counts: BTreeMap<Point, usize> = BTreeMap::new();
    for tip in tips.iter().flatten() {
        *counts.entry(*tip).or_default() += 1;
    }
    let most = counts.into_iter().max_by_key(|(tip, count): &(Point, usize)| (*count, tip.height));
    most.map(|(tip, _): (Point, usize)| tip)
}

#[cfg(test)]
mod tests;
