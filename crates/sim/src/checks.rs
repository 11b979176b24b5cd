//! The invariants that are checked after every event. This file covers blocks and messages, and its
//! submodules cover chains, votes and seals.
//!
//! A check sees a host's outputs, its disk and the true time. It does not trust what the node
//! reports about itself, unless that report is what it checks.

mod chain;
mod flushes;
mod prepares;
mod seals;
mod votes;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use hypernode_core::contract::event::{Answer, StopReason};
use hypernode_core::contract::limits::Limits;
use hypernode_core::contract::note::{MissReason, Note, Ruling};
use hypernode_core::contract::status::Status;
use hypernode_core::contract::tables::{self, DbView};
use hypernode_core::rules::refusal::Refusal;
use hypernode_core::types::block::genesis;
use hypernode_core::types::clock::{Height, Round, Slot};
use hypernode_core::types::evidence::{Offence, OffenceKind};
use hypernode_core::types::hash::{BlockHash, TxId};
use hypernode_core::types::header::SignedHeader;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::message::{ByeReason, PeerMessage};
use hypernode_core::types::point::Point;
use hypernode_core::types::sign::{BlockRecord, ProtectionState};
use hypernode_core::types::tx::{Body, Tx, TxKey};

use super::host::{Host, unpack_votes};
use super::oracle::Oracle;
use super::participants::Participants;
use chain::HeldBlocks;
use seals::SealTracker;
pub use votes::ByzantineVotes;
use votes::VoteTracker;

/// A run stops after this many violations, since the first ones show what is wrong.
pub(crate) const VIOLATIONS_MAX: usize = 20;

/// The most chain tips that a node may hold: 64 forks above its seal (§8), and its best chain.
const TIPS_MAX: u64 = 64 + 1;
/// The most connections that a node may have, dialled and accepted together.
const CONNECTIONS_MAX: u64 = 128;

/// A broken invariant that a check has found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// When the violation was found, in virtual milliseconds.
    pub time: u64,
    /// The host at fault. `None` if the violation concerns the whole network.
    pub host: Option<usize>,
    pub what: String,
}

/// A transaction that a host has sent, with the time at which it was first sent.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SentTx {
    pub time: u64,
    pub round: Round,
    /// The first round in which a block may include the transaction.
    pub first_round: Round,
    pub sender: PublicKey,
    pub key: TxKey,
}

/// The checks and what they remember.
pub(crate) struct InvariantChecker {
    participants: Rc<Participants>,
    honest: BTreeSet<PublicKey>,
    registered: BTreeSet<PublicKey>,
    pub oracle: Oracle,
    pub violations: Vec<Violation>,
    /// The blocks of honest forgers that were sent, by forger and slot. Further blocks of a slot
    /// also have their height in the key.
    honest_blocks_by_slot: BTreeMap<(PublicKey, Round, Slot, Option<Height>), BlockHash>,
    /// The proposers' blocks of honest forgers that were sent.
    honest_proposers_blocks: BTreeSet<BlockHash>,
    /// The announced blocks that have been checked already.
    checked_blocks: BTreeSet<BlockHash>,
    /// Blocks that each host holds whole and may follow.
    held: Vec<HeldBlocks>,
    /// For each host, the stored blocks whose ancestors it does not all have yet.
    blocks_missing_ancestors: Vec<BTreeSet<Point>>,
    /// The end of each host's best chain.
    pub tips: Vec<Point>,
    votes: VoteTracker,
    pub seals: SealTracker,
    /// The hosts that a scenario expects to halt.
    pub hosts_allowed_to_halt: BTreeSet<usize>,
    /// The hosts that a scenario expects to find their sign state unproven.
    pub unproven_sign_state_hosts: BTreeSet<usize>,
    /// For each slot of each host: `None` if it forged a block, or else why it did not.
    pub duties: BTreeMap<(usize, Round, Slot), Option<MissReason>>,
    /// When each block was really forged. That is before its slot if the forger's clock was ahead.
    pub forged: BTreeMap<BlockHash, u64>,
    /// When each honest host has first signed each of its slots. A crash may have kept it from
    /// forging the block.
    pub signed_at: BTreeMap<(usize, Round, Slot), u64>,
    pub messages: BTreeMap<TxId, SentTx>,
    /// The sent transactions that hold test reports.
    pub test_report_txs: Vec<Tx>,
    /// How often hosts have refused a block, by the code of the reason.
    pub refused: BTreeMap<&'static str, u64>,
    /// How often a host has seen two blocks for one slot.
    pub two_blocks: u64,
    /// How often a host has jumped to the newest seal.
    pub jumps: u64,
    pub prunings: u64,
    byzantine_votes: ByzantineVotes,
    /// The messages that honest hosts held when the network healed, each with the number of
    /// holders.
    pub expected_messages: BTreeMap<TxKey, u32>,
    /// The writes that hosts have acknowledged: the host, the round and the text.
    pub acked_writes: Vec<(usize, Round, String)>,
}

impl InvariantChecker {
    pub(crate) fn new(participants: Rc<Participants>, hosts: &[Host]) -> InvariantChecker {
        let oracle = Oracle::new(participants.network.clone(), participants.verifier.clone());
        let start = genesis(&participants.network);
        InvariantChecker {
            honest: hosts.iter().filter(|host| host.honest).map(Host::public_key).collect(),
            registered: hosts[..participants.nodes].iter().map(Host::public_key).collect(),
            oracle,
            violations: Vec::new(),
            honest_blocks_by_slot: BTreeMap::new(),
            honest_proposers_blocks: BTreeSet::new(),
            checked_blocks: BTreeSet::new(),
            held: hosts.iter().map(|_| HeldBlocks::new(start)).collect(),
            blocks_missing_ancestors: vec![BTreeSet::new(); hosts.len()],
            tips: vec![start; hosts.len()],
            votes: VoteTracker::default(),
            seals: SealTracker::default(),
            hosts_allowed_to_halt: BTreeSet::new(),
            unproven_sign_state_hosts: BTreeSet::new(),
            duties: BTreeMap::new(),
            forged: BTreeMap::new(),
            signed_at: BTreeMap::new(),
            messages: BTreeMap::new(),
            test_report_txs: Vec::new(),
            refused: BTreeMap::new(),
            two_blocks: 0,
            jumps: 0,
            prunings: 0,
            byzantine_votes: ByzantineVotes::default(),
            expected_messages: BTreeMap::new(),
            acked_writes: Vec::new(),
            participants,
        }
    }

    /// Stops treating this key as honest.
    pub(crate) fn mark_dishonest(&mut self, key: &PublicKey) {
        self.honest.remove(key);
    }

    /// Whether so many violations were found that the run should stop.
    pub(crate) fn should_stop(&self) -> bool {
        self.violations.len() >= VIOLATIONS_MAX
    }

    pub(crate) fn report_violation(
        &mut self,
        time: u64,
        host: Option<usize>,
        what: impl Into<String>,
    ) {
        if !self.should_stop() {
            self.violations.push(Violation { time, host, what: what.into() });
        }
    }

    /// Reports a violation by one host.
    pub(crate) fn blame(&mut self, time: u64, host: usize, what: impl Into<String>) {
        self.report_violation(time, Some(host), what);
    }

    /// Reports an honest node that stops itself. It has no reason to, since no key runs on two
    /// hosts.
    pub(crate) fn on_stopped(&mut self, time: u64, index: usize, host: &Host, reason: StopReason) {
        if host.honest {
            self.blame(time, index, format!("stops: {reason:?}"));
        }
    }

    /// Checks a message that a host sends.
    pub(crate) fn on_sent(
        &mut self,
        time: u64,
        index: usize,
        hosts: &[Host],
        message: &PeerMessage,
    ) {
        if let PeerMessage::NewBlock { header, .. } = message {
            self.on_block_sent(time, index, hosts, header);
        }
        if let PeerMessage::Messages(list) = message {
            list.iter().for_each(|tx| self.on_tx_sent(time, tx));
        }
        if let PeerMessage::Vote(vote) = message {
            self.check_forwarded_vote(time, index, &hosts[index], vote);
        }
        if let PeerMessage::Records(list) = message {
            self.check_records_flushed(time, index, &hosts[index], list);
            list.iter().for_each(|tx| self.on_tx_sent(time, tx));
        }
        self.on_votes_sent(time, index, hosts, message);
        for vote in unpack_votes(&hosts[index], message).unwrap_or_default() {
            self.on_vote_sent(time, index, hosts, &vote);
        }
    }

    fn on_tx_sent(&mut self, time: u64, tx: &Tx) {
        let Entry::Vacant(entry) = self.messages.entry(tx.id()) else { return };
        entry.insert(SentTx {
            time,
            round: tx.round,
            first_round: tx.first_round(),
            sender: tx.sender,
            key: tx.key(),
        });
        if matches!(tx.body, Body::TestReports(_)) {
            self.test_report_txs.push(tx.clone());
        }
    }

    fn on_block_sent(&mut self, time: u64, index: usize, hosts: &[Host], signed: &SignedHeader) {
        let hash = signed.hash();
        let header = &signed.header;
        let is_new = self.checked_blocks.insert(hash);
        if !is_new || !self.honest.contains(&header.forger) {
            return;
        }
        if !signed.is_signed(&self.participants.network, &self.participants.verifier) {
            return;
        }
        if self.oracle.is_proposers_block(header) {
            self.on_proposers_block_sent(time, index, signed);
            return;
        }
        let round = header.round;
        let slot = header.slot;
        let height = header.is_further().then_some(header.height);
        let other =
            *self.honest_blocks_by_slot.entry((header.forger, round, slot, height)).or_insert(hash);
        let name = format!("block {hash} of round {round} slot {slot}");
        if other != hash {
            self.blame(time, index, format!("{name} is the second, after {other}"));
        }
        // The sender may be another host, which fetched the block before its forger crashed.
        let Some(forger) = self.participants.host_of(&header.forger).map(|host| &hosts[host])
        else {
            return;
        };
        let guarded = !forger.disk.signed.is_free(round, slot);
        if !guarded {
            self.blame(time, index, format!("{name} is sent and was not guarded"));
        }
        if header.is_further() && !self.seals.is_certified(&header.previous) {
            self.blame(time, index, format!("{name} is on an unsealed one of its slot"));
        }
        if tables::header(&hosts[index].disk, &signed.point()).is_none() {
            self.blame(time, index, format!("{name} is sent before it is on disk"));
        }
    }

    /// Checks that an honest proposer forges on a final block. It needs no guard, and may sign
    /// several blocks for one height (§24).
    fn on_proposers_block_sent(&mut self, time: u64, index: usize, signed: &SignedHeader) {
        let hash = signed.hash();
        let parent = &signed.header.previous;
        self.honest_proposers_blocks.insert(hash);
        // Genesis is final without a certificate.
        let is_final = signed.header.height.0 == 1 || self.seals.is_certified(parent);
        if !is_final && !self.oracle.has_listed_checkpoint() {
            let what = format!("the proposer's block {hash} is on a block that is not final");
            self.blame(time, index, what);
        }
    }

    /// Checks that a host signs a block only for the slot that its clock shows, and not right after
    /// the clock was stepped.
    pub(crate) fn on_block_sign_recorded(
        &mut self,
        time: u64,
        index: usize,
        host: &Host,
        record: &BlockRecord,
    ) {
        if !host.honest {
            return;
        }
        self.signed_at.entry((index, record.round, record.slot)).or_insert(time);
        let clock = self.participants.network.clock;
        let name = format!("a block of round {} slot {}", record.round, record.slot);
        // A process that starts after a clock step cannot know of it, so `clock_jump_seen_at` is
        // reset then.
        let is_just_after_step =
            host.clock_jump_seen_at.is_some_and(|at| time < at + clock.slot_ms * 9 / 10);
        if is_just_after_step {
            let what = format!("signs {name} less than a slot after its clock was set");
            self.blame(time, index, what);
        }
        if clock.at(host.clock.now(time).wall) != Some((record.round, record.slot)) {
            let what = format!("signs {name}, which its clock does not show");
            self.blame(time, index, what);
        }
    }

    /// Records and checks a note of a host. Changes of its chain are checked in `checks/chain.rs`.
    #[warn(clippy::wildcard_enum_match_arm, reason = "a new kind must be considered here")]
    pub(crate) fn on_note(&mut self, time: u64, index: usize, hosts: &[Host], note: &Note) {
        match note {
            Note::BlockRefused { point, why } => {
                self.on_block_refused(time, index, hosts, point, why)
            }
            Note::Forged { point, round, slot, .. } => {
                self.forged.insert(point.hash, time);
                self.duties.insert((index, *round, *slot), None);
            }
            Note::SlotMissed { round, slot, why } => {
                self.duties.insert((index, *round, *slot), Some(*why));
            }
            Note::PeerClosed { key, reason, .. } => {
                self.check_no_honest_peer_blamed(time, index, hosts, *key, *reason)
            }
            Note::PeerBanned { key, endpoint, reason, .. } => {
                let key_at_endpoint =
                    hosts.iter().find(|host| host.endpoint == *endpoint).map(Host::public_key);
                self.check_no_honest_peer_blamed(
                    time,
                    index,
                    hosts,
                    key.or(key_at_endpoint),
                    *reason,
                );
            }
            Note::MessageAccepted { id } => self.on_tx_accepted(time, index, &hosts[index], id),
            Note::Equivocation(Offence { kind, .. }) => match kind {
                OffenceKind::Blocks { .. } => self.two_blocks += 1,
                OffenceKind::Votes { .. } => self.byzantine_votes.equivocations += 1,
            },
            Note::SignState { protection: ProtectionState::Unproven(_), .. } => {
                if hosts[index].honest && !self.unproven_sign_state_hosts.contains(&index) {
                    self.blame(time, index, format!("{note:?}"));
                }
            }
            Note::SealConflict { ruling: Ruling::Halts, .. } => {
                self.seals.noticed.insert(index);
            }
            Note::Jumped { point, .. } => {
                self.jumps += 1;
                self.on_block_stored(index, &hosts[index], point);
            }
            Note::Pruned { .. } => self.prunings += 1,
            Note::BlockStored { .. }
            | Note::TipChanged { .. }
            | Note::MessagesMoved { .. }
            | Note::SignatureRefused { .. }
            | Note::ViewEntered { .. }
            | Note::Sealed { .. }
            | Note::SealConflict { .. }
            | Note::SealDiscarded { .. }
            | Note::Halted { .. }
            | Note::SignState { .. }
            | Note::KeyElsewhere { .. }
            | Note::JoinRequested { .. }
            | Note::MemberAway { .. }
            | Note::MemberBack { .. }
            | Note::PeerReady { .. }
            | Note::ClockStepped { .. }
            | Note::ClockTrust { .. }
            | Note::SyncStarted { .. }
            | Note::LedgerState { .. }
            | Note::LedgerRolledBack { .. }
            | Note::JumpDisputed { .. }
            | Note::RecordsFetched { .. }
            | Note::SyncFinished => {}
        }
    }

    fn on_block_refused(
        &mut self,
        time: u64,
        index: usize,
        hosts: &[Host],
        point: &Point,
        why: &Refusal,
    ) {
        *self.refused.entry(why.code()).or_default() += 1;
        let mut honest = self.honest_blocks_by_slot.values().chain(&self.honest_proposers_blocks);
        let is_honest = honest.any(|hash| *hash == point.hash);
        // Where agreement is broken, each side refuses what the other builds.
        let is_agreement_intact = self.seals.conflicting_indices().next().is_none();

        // A host that has halted over a restart knows none of the seals after it.
        let is_halted = hosts[index].node().is_some_and(|node| node.halted().is_some());
        let is_seal_dispute = matches!(why, Refusal::ConflictsWithSeal | Refusal::Seal)
            || (*why == Refusal::UnknownSeal && is_halted);
        let is_parted_by_restart = is_seal_dispute && self.oracle.has_listed_checkpoint();

        // A forger that had not heard of the seal yet may have made a block that conflicts with it,
        // or that lies in the sealed round.
        let is_behind_seal = matches!(why, Refusal::ConflictsWithSeal | Refusal::RoundSealed);
        // A block of the chain that a listed checkpoint has ended may rest on a forgotten state.
        let may_rest_on_forgotten_state =
            *why == Refusal::UnknownSeal && self.oracle.has_listed_checkpoint();
        let is_excluded = (is_behind_seal || may_rest_on_forgotten_state)
            && self.held[index].is_excluded_by_seal(point, &self.oracle);

        let is_excused = !is_agreement_intact || is_parted_by_restart || is_excluded;
        if is_honest && hosts[index].honest && !is_excused {
            let what = format!("refuses block {} of an honest HN: {why}", point.hash);
            self.blame(time, index, what);
        }
    }

    /// The members may admit this key, so its messages are not those of a stranger.
    #[cfg(test)]
    pub(crate) fn expect_member(&mut self, key: PublicKey) {
        self.registered.insert(key);
    }

    /// Checks that a message accepted into a mempool comes from a member, and is at most one round
    /// old or early.
    fn on_tx_accepted(&mut self, time: u64, index: usize, host: &Host, id: &TxId) {
        // A message that was never sent comes from the host itself or from its client.
        let Some(&SentTx { round, sender, key, .. }) = self.messages.get(id) else { return };
        if !host.honest {
            return;
        }
        let clock = self.participants.network.clock;
        let now = clock.at(host.clock.now(time).wall).map_or(Round(0), |(round, _)| round);
        if !self.registered.contains(&sender) {
            self.blame(time, index, format!("takes a message of a stranger: {key:?}"));
        }
        // A host dates its own records by its peers' clocks if those are behind, even if its own is
        // right. Such a record is signed again later.
        let is_own_record = sender == host.key.public() && matches!(key, TxKey::Record { .. });
        let is_too_old = round.next() < now && !is_own_record;
        if is_too_old || round > now.next() {
            let what = format!("takes a message out of its time: {key:?} in round {now}");
            self.blame(time, index, what);
        }
    }

    /// Checks that an honest host does not disconnect or ban another honest host for misbehaviour.
    fn check_no_honest_peer_blamed(
        &mut self,
        time: u64,
        index: usize,
        hosts: &[Host],
        key: Option<PublicKey>,
        reason: ByeReason,
    ) {
        let Some(key) = key else { return };
        let Some(other) = hosts.iter().position(|host| host.public_key() == key) else { return };
        if hosts[other].honest && hosts[index].honest && is_misbehaviour(reason) {
            let what = format!("blames honest host {other}: {reason}");
            self.blame(time, index, what);
        }
    }

    /// Checks that an acknowledged transaction is on disk, in the mempool or in a block.
    pub(crate) fn on_replied(
        &mut self,
        time: u64,
        index: usize,
        host: &Host,
        answer: &Answer,
        round: Round,
    ) {
        let Answer::Submitted(Ok(id)) = answer else { return };
        let is_pooled = host.disk.get(tables::Table::Pool, &tables::pool_key(round, id)).is_some();
        if !is_pooled && !self.chain_holds(host, id) {
            self.blame(time, index, format!("answers for {id}, which is not on disk"));
        }
    }

    fn chain_holds(&self, host: &Host, id: &TxId) -> bool {
        let mut bodies = host.disk.rows(tables::Table::Bodies);
        bodies.any(|(_, body)| {
            let messages: Vec<Tx> = tables::parse(body).unwrap_or_default();
            messages.iter().any(|message| message.id() == *id)
        })
    }

    /// Records, when the network heals, the unexpired messages of honest senders that honest hosts
    /// hold in their chains and mempools. The final chain must include them.
    pub(crate) fn record_expected_messages(&mut self, hosts: &[Host], round: Round) {
        for (index, host) in hosts.iter().enumerate() {
            // A host with a wrong clock may hold messages that are too early for all others.
            if !host.honest || host.clock.is_wall_clock_wrong() {
                continue;
            }
            let Some(node) = host.node() else { continue };
            let chain = self.oracle.chain(&self.tips[index].hash);
            let chained = chain.iter().rev().take_while(|block| block.round.next() >= round);
            let pooled = node.mempool(usize::MAX).into_iter();
            let pooled = pooled.filter_map(|entry| self.messages.get(&entry.id));
            let keys: BTreeSet<TxKey> = chained
                .flat_map(|block| block.keys.iter().copied())
                .chain(pooled.map(|seen| seen.key))
                .filter(|key| is_recent_statement_by(key, round, &self.honest))
                .collect();
            for key in keys {
                *self.expected_messages.entry(key).or_default() += 1;
            }
        }
    }

    /// Checks that a node's mempool, forks and connections stay within their limits.
    pub(crate) fn check_limits(&mut self, time: u64, index: usize, status: &Status) {
        let limits = Limits::default();
        let connections = u64::from(status.peers.dialled) + u64::from(status.peers.accepted);
        let bounds = [
            ("messages", u64::from(status.mempool.messages), limits.messages as u64),
            ("bytes of messages", status.mempool.bytes, limits.message_bytes as u64),
            ("ends of chains", u64::from(status.chain_tips), TIPS_MAX),
            ("connections", connections, CONNECTIONS_MAX),
        ];
        for (what, found, most) in bounds {
            if found > most {
                self.blame(time, index, format!("{found} {what}, at most {most} may be"));
            }
        }
    }
}

/// Whether `key` is a statement that one of the senders in `by` made for round `from` − 1 or later.
pub(crate) fn is_recent_statement_by(key: &TxKey, from: Round, by: &BTreeSet<PublicKey>) -> bool {
    key.statement()
        .is_some_and(|statement| statement.round.next() >= from && by.contains(&statement.sender))
}

/// Whether a connection that ends for this reason is held against the peer.
pub(crate) fn is_misbehaviour(reason: ByeReason) -> bool {
    match reason {
        ByeReason::Invalid
        | ByeReason::Protocol
        | ByeReason::Identity
        | ByeReason::Budget
        | ByeReason::Promise => true,
        ByeReason::Stopping
        | ByeReason::Duplicate
        | ByeReason::Own
        | ByeReason::Full
        | ByeReason::Rotation
        | ByeReason::Timeout
        | ByeReason::Banned
        | ByeReason::Outdated
        | ByeReason::Probe => false,
    }
}
