//! What makes a block and its messages valid, and how a forger builds a block
//! (`docs/protocol.md` §7, §8).
//!
//! A block is checked in two parts, because its header arrives first:
//!
//! 1. [`Rules::check_header`], as soon as the header and its parent are there. It needs the parent
//!    and the plan of the round, but no messages.
//! 2. [`Rules::check_body`], when the block joins the best chain. Only then is the state there that
//!    decides about its messages: [`ChainState`], which holds the keys of earlier messages and the
//!    secrets that are due.
//!
//! Signatures cost the most to check, so they come last. Those of a body come after all other
//! checks of all its messages. Otherwise a juror could keep us busy with a thousand well-signed
//! messages that no block may hold.
//!
//! [`Rules::build_block`] checks the messages and the revealed secret with the same functions, so a
//! forger puts nothing into its block that others would refuse, and a new rule has one place. It
//! does not check the header. Whether the slot is ours is asked before (`validator/slot_schedule.rs`), and
//! our own chain checks the finished block like that of anybody else.

use std::collections::BTreeSet;
use std::rc::Rc;

use crate::rules::beacon::commitment_to;
use crate::rules::plan::Plans;
use crate::rules::refusal::Refusal;
use crate::rules::sealed::Anchor;
use crate::rules::state::{ChainState, is_within_evidence_age};
use crate::rules::written::record_number;
use crate::types::block::{BODY_BYTES_MAX, Block, BlockBody, messages_root};
use crate::types::clock::{Round, Slot, Timestamp};
use crate::types::codec;
use crate::types::decision::is_ballot;
use crate::types::evidence::{Evidence, Offence, OffenceKind};
use crate::types::hash::{Hash, TxId};
use crate::types::header::{Header, SignedHeader};
use crate::types::key::{SecretKey, Verifier};
use crate::types::member_test::is_report_list;
use crate::types::network::{Network, Parameters};
use crate::types::point::{Point, SealRef};
use crate::types::tx::{Body, Tx};

/// How far ahead of our clock the slot of a block or the round of a message may begin, because
/// clocks differ a little. Blocks from further ahead wait or are ignored, and such messages are
/// refused.
pub(crate) const CLOCK_SKEW_MS_MAX: u64 = 2_000;

/// What the checks need: the parameters of the network, its plans, and the signatures verified
/// before.
#[derive(Clone, Copy)]
pub struct Rules<'a> {
    pub network: &'a Network,
    pub plans: &'a Plans,
    pub verifier: &'a Verifier,
}

/// What a header's check needs to know of its parent block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Parent {
    pub point: Point,
    /// Round and slot of the parent. None for genesis, which is before all slots.
    pub at: Option<(Round, Slot)>,
    /// The seal that the parent names.
    pub seal: SealRef,
    /// The anchor of the parent's round: the seal from whose state the jurors of that round are
    /// drawn. This is only its name. The state is in an [`Anchor`]; [`Plans`] has one for every
    /// seal that it knows, since each may become the anchor of a round.
    pub anchor: SealRef,
}

/// The context in which a message is checked: what matters of the block that holds it or is to hold
/// it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BlockContext {
    /// Round of the block.
    pub round: Round,
    /// The seal that the block names.
    pub seal: SealRef,
}

/// A message with its id, so that the id is not computed again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IdentifiedTx {
    pub id: TxId,
    pub tx: Tx,
}

/// The messages for a new block.
#[derive(Default)]
struct Selection {
    chosen: Vec<IdentifiedTx>,
    /// The candidates that are invalid in this block, with the reason.
    left_out: Vec<(TxId, Refusal)>,
}

impl Parent {
    /// The anchor of a round on the chain that ends with this block: the seal named by the last
    /// block before the round (§6). When a block within the round names a newer seal, that counts
    /// from the next round on. Otherwise the jurors would change in the middle of a round, and a
    /// forger could choose those after it by naming the newer seal or not.
    pub fn anchor_of(&self, round: Round) -> SealRef {
        let is_before_round = self.at.is_none_or(|(own_round, _)| own_round < round);
        if is_before_round { self.seal } else { self.anchor }
    }
}

impl Rules<'_> {
    /// Whether a header is valid on its parent. The revealed secret is not checked yet: that takes
    /// the messages of earlier blocks.
    pub fn check_header(&self, signed: &SignedHeader, parent: &Parent) -> Result<(), Refusal> {
        let header = &signed.header;
        let clock = &self.network.clock;
        if header.height != parent.point.height.next() || header.previous != parent.point.hash {
            return Err(Refusal::Parent);
        }

        let at = (header.round, header.slot);
        let is_in_order = match parent.at {
            None => true,
            Some(parent_at) if at == parent_at => self.may_share_slot(header, parent),
            Some(parent_at) => at > parent_at,
        };
        let slot_exists = header.slot.0 < clock.slots + clock.seal_slots;
        if !is_in_order || header.round < self.network.first_round || !slot_exists {
            return Err(Refusal::Slot);
        }
        if clock.at(header.timestamp) != Some((header.round, header.slot)) {
            return Err(Refusal::Timestamp);
        }

        // A seal closes the round of its block: the next block must be of a later round.
        if self.plans.closes(&header.previous, header.round) {
            return Err(Refusal::RoundSealed);
        }
        self.check_referenced_seal(header, parent)?;

        let anchor = self.anchor(&parent.anchor_of(header.round))?;
        // A proposer's block may have any forger. The voters check who may forge it (§24).
        let is_proposers_block = header.is_further() && anchor.state.proposers_forge();
        if !is_proposers_block {
            self.check_juror(header, parent, &anchor)?;
        }

        if !signed.is_signed(self.network, self.verifier) {
            return Err(Refusal::Signature);
        }
        Ok(())
    }

    /// A block may have the slot of its parent if it is marked, or if proposers forge. For a
    /// juror's block that depends on the parent, too, which `blocks/chain/proposed.rs` checks. An
    /// unknown anchor passes here, so that `check_header` refuses the header for that reason.
    fn may_share_slot(&self, header: &Header, parent: &Parent) -> bool {
        let anchor = self.plans.anchor(&parent.anchor);
        header.is_further() || anchor.is_none_or(|anchor| anchor.state.proposers_forge())
    }

    /// Whether the forger of a header is the juror of its slot, and may forge there.
    fn check_juror(
        &self,
        header: &Header,
        parent: &Parent,
        anchor: &Rc<Anchor>,
    ) -> Result<(), Refusal> {
        let shares_slot = parent.at == Some((header.round, header.slot));
        let needs_pace = shares_slot || !self.network.clock.is_forging(header.slot);
        if needs_pace && anchor.state.min_block_interval_ms().is_none() {
            return Err(Refusal::Slot);
        }
        if header.is_further()
            && !shares_slot
            && anchor.state.rule_set().allows_many_blocks_per_slot()
        {
            return Err(Refusal::Reveal);
        }
        let plan = self.plans.of(anchor, header.round);
        let forger = self.network.address_of(&header.forger);
        if plan.juror(header.slot) == Some(&forger) { Ok(()) } else { Err(Refusal::WrongJuror) }
    }

    /// The anchor of a round, with the state by which all of the round is judged. Refused when it
    /// is not here yet. The same goes for an anchor with a parameter that this version does not
    /// know: it cannot tell what is valid then, and blames nobody.
    fn anchor(&self, seal: &SealRef) -> Result<Rc<Anchor>, Refusal> {
        match self.plans.anchor(seal) {
            Some(anchor) if anchor.state.unknown_parameter(self.network).is_none() => Ok(anchor),
            _ => Err(Refusal::UnknownSeal),
        }
    }

    /// Whether the seal that the header names is known, is on the header's chain, and is not older
    /// than the one that the parent names.
    ///
    /// To see that the sealed block is on the chain, it is enough to compare heights. Blocks that
    /// conflict with a seal are refused or removed (`blocks/chain/finality.rs`). So a parent at the
    /// height of the sealed block is that block, and a higher one descends from it.
    fn check_referenced_seal(&self, header: &Header, parent: &Parent) -> Result<(), Refusal> {
        if header.seal == parent.seal {
            return Ok(());
        }
        if header.seal.index <= parent.seal.index {
            return Err(Refusal::Seal);
        }
        let known = self.plans.anchor_at(header.seal.index).ok_or(Refusal::UnknownSeal)?;
        let is_below = known.checkpoint.height <= parent.point.height;
        if known.seal == header.seal && is_below { Ok(()) } else { Err(Refusal::Seal) }
    }

    /// Whether a block reveals what it must: in its first block of a round a forger has to reveal
    /// the secret that it has committed to, and in any other block nothing. `state` is that of the
    /// parent.
    pub(crate) fn check_reveal(&self, header: &Header, state: &ChainState) -> Result<(), Refusal> {
        let revealed = header.reveal.as_ref().map(commitment_to);
        if revealed.as_ref() == state.due_reveal(header.round, &header.forger) {
            Ok(())
        } else {
            Err(Refusal::Reveal)
        }
    }

    /// Whether these are the messages that the header names. This can be checked before the block
    /// joins a chain, and a peer that delivers others is to blame.
    pub fn check_root(&self, header: &Header, body: &BlockBody) -> Result<(), Refusal> {
        let is_right = messages_root(body.ids()) == header.messages_root;
        if is_right { Ok(()) } else { Err(Refusal::MessagesRoot) }
    }

    /// Whether the revealed secret and the messages of a block are valid. `state` is that of the
    /// parent.
    pub fn check_body(
        &self,
        header: &Header,
        body: &BlockBody,
        state: &ChainState,
    ) -> Result<(), Refusal> {
        self.check_body_content(header, body, state)?;
        for message in &body.messages {
            self.check_evidence_signatures(message)?;
        }
        let claims = body.messages.iter().map(|message| message.claim(self.network));
        if self.verifier.verify_all(claims) { Ok(()) } else { Err(Refusal::Signature) }
    }

    /// The first half of `check_body`: everything but the signatures. The chain spreads these over
    /// several events.
    pub(crate) fn check_body_content(
        &self,
        header: &Header,
        body: &BlockBody,
        state: &ChainState,
    ) -> Result<(), Refusal> {
        self.check_root(header, body)?;
        if !body.ids().windows(2).all(|pair| pair[0] < pair[1]) {
            return Err(Refusal::Order);
        }

        // Where the rules allow marked blocks, these carry the mark in place of a revealed secret.
        let anchor = self.anchor(&state.anchor_of(header.round));
        let is_marked = match &anchor {
            Ok(anchor) => {
                header.is_further() && anchor.state.rule_set().allows_many_blocks_per_slot()
            }
            Err(_) => false,
        };
        if !is_marked {
            self.check_reveal(header, state)?;
        }
        let anchor = anchor?;
        self.check_message_counts(&body.messages, &anchor.state.parameters)?;

        let block = BlockContext { round: header.round, seal: header.seal };
        let mut keys = BTreeSet::new();
        for message in &body.messages {
            let key = message.key();
            let is_repeated = !keys.insert(key);
            if is_repeated || state.holds(&key) {
                return Err(Refusal::DuplicateKey);
            }
            self.check_message_content(message, &block, state)?;
        }

        // A sender's records must be numbered without a gap, but the block has them ordered by id.
        let mut written = state.record_usage_in(header.round);
        let mut records: Vec<&Tx> =
            body.messages.iter().filter(|message| record_number(message).is_some()).collect();
        records.sort_by_key(|record| record_number(record));
        for record in records {
            written.check(record, self.record_quota_bytes(record, state)?)?;
            written.add(record);
        }
        Ok(())
    }

    /// How many bytes of records the sender of a message may have written in the message's round.
    pub(crate) fn record_quota_bytes(
        &self,
        message: &Tx,
        state: &ChainState,
    ) -> Result<u64, Refusal> {
        let anchor = self.anchor(&state.anchor_of(message.round))?;
        Ok(anchor.state.record_share(&self.plans.address_of(&message.sender)))
    }

    /// Whether this block may hold this message. Whether the chain holds one with the same key
    /// already is not checked here.
    pub fn check_message(
        &self,
        message: &Tx,
        block: &BlockContext,
        state: &ChainState,
    ) -> Result<(), Refusal> {
        self.check_message_content(message, block, state)?;
        self.check_signatures(message)
    }

    /// Checks the signature of a message, and the two in its evidence if it holds some.
    pub(crate) fn check_signatures(&self, message: &Tx) -> Result<(), Refusal> {
        self.check_evidence_signatures(message)?;
        if !message.is_signed(self.network, self.verifier) {
            return Err(Refusal::Signature);
        }
        Ok(())
    }

    /// Checks the signatures in a message's evidence, if it has any. Call this before checking the
    /// message's own signature: then a message in the verifier's cache has its evidence there, too.
    pub(crate) fn check_evidence_signatures(&self, message: &Tx) -> Result<(), Refusal> {
        if let Body::Equivocation(evidence) = &message.body
            && !evidence.is_signed(self.network, self.verifier)
        {
            return Err(Refusal::Evidence);
        }
        Ok(())
    }

    /// The first half of `check_message`: everything but the signatures.
    #[warn(clippy::wildcard_enum_match_arm, reason = "a new kind must be considered here")]
    pub(crate) fn check_message_content(
        &self,
        message: &Tx,
        block: &BlockContext,
        state: &ChainState,
    ) -> Result<(), Refusal> {
        if message.first_round() > block.round {
            return Err(Refusal::TooEarly);
        }
        if message.round.next() < block.round || message.round < self.network.first_round {
            return Err(Refusal::Expired);
        }

        let anchor = self.anchor(&state.anchor_of(message.round))?;
        let sender = self.plans.address_of(&message.sender);
        if !anchor.state.may_send(&sender, self.network) {
            return Err(Refusal::Unregistered);
        }

        match &message.body {
            // Any commitment is valid. A sender that does not know the secret behind it harms only
            // itself: in the round in which the secret is due it cannot forge, and its slots stay
            // empty.
            Body::Heartbeat { .. } => {}
            Body::TestReports(reports) => {
                if !is_report_list(reports) {
                    return Err(Refusal::Reports);
                }
                let plan = self.plans.of(&anchor, message.round);
                if reports.iter().any(|report| plan.role_in(report.test, &sender).is_none()) {
                    return Err(Refusal::NotInPlan);
                }
            }
            Body::Equivocation(evidence) => {
                self.check_evidence(evidence, block, &anchor)?;

                // Newer rules allow two things that were offences: many blocks in a slot, and many
                // proposals in a view. Evidence of those is refused as `Expired`, because `Evidence`
                // would blame the peer, which may honestly still be under the older rules.
                if evidence.has_distinct_positions() {
                    // Use the rules of the block's round: the headers may be later than the message.
                    let rules = self.anchor(&state.anchor_of(block.round))?.state.rule_set();
                    if rules.allows_many_blocks_per_slot() {
                        return Err(Refusal::Expired);
                    }
                }
                if evidence.is_of_proposer()
                    && let Some(named_seal) = self.plans.anchor(&block.seal)
                    && named_seal.state.rule_set().allows_double_proposals()
                {
                    return Err(Refusal::Expired);
                }
            }
            Body::Ballot(decisions) => {
                if !is_ballot(decisions, self.network.source) {
                    return Err(Refusal::Ballot);
                }
            }
            Body::Record(record) => {
                if !record.is_valid_under(anchor.state.rule_set()) {
                    return Err(Refusal::Record);
                }
            }
        }
        Ok(())
    }

    /// Whether evidence says that a member signed twice, and not too long before the block that
    /// holds the evidence.
    fn check_evidence(
        &self,
        evidence: &Evidence,
        block: &BlockContext,
        anchor: &Anchor,
    ) -> Result<(), Refusal> {
        let Offence { kind, offender } = evidence.offence();
        // Evidence about rounds or seals to come is refused: an offender could sign any number of
        // such blocks or votes today, and fill the chain with them. The seal right after the one
        // that the block names is allowed, because the voters may be voting on it already.
        let is_in_future = match kind {
            OffenceKind::Blocks { round } => round > block.round,
            OffenceKind::Votes { index } => index > block.seal.index.next(),
        };
        if is_in_future {
            return Err(Refusal::TooEarly);
        }
        if !is_within_evidence_age(&kind, block.round, &block.seal) {
            return Err(Refusal::Expired);
        }

        if anchor.state.member(&self.network.address_of(&offender)).is_none() {
            return Err(Refusal::Unregistered);
        }
        if !evidence.is_proof() {
            return Err(Refusal::Evidence);
        }
        Ok(())
    }

    /// Whether a block has enough messages from enough senders, and not too many. `parameters` are
    /// those of its round.
    fn check_message_counts(
        &self,
        messages: &[Tx],
        parameters: &Parameters,
    ) -> Result<(), Refusal> {
        let constants = &self.network.constants;
        if messages.len() > parameters.messages_max as usize {
            return Err(Refusal::TooMany);
        }
        check_size(messages)?;
        let senders: BTreeSet<_> = messages.iter().map(|message| message.sender).collect();
        if messages.len() < constants.messages_min as usize
            || senders.len() < constants.senders_min as usize
        {
            return Err(Refusal::TooFew);
        }
        Ok(())
    }

    /// Builds and signs the block of the present slot on `parent`, with as many of the candidate
    /// messages as are valid and fit.
    ///
    /// Invalid candidates are returned with the reason. The caller drops them from the mempool,
    /// except those that are only too early: they are for the next round. A valid candidate for
    /// which there is no room is not returned, so it stays in the mempool and can get into a later
    /// block.
    pub fn build_block(
        &self,
        parent: &Parent,
        state: &ChainState,
        candidates: impl Iterator<Item = IdentifiedTx>,
        now: Timestamp,
        key: &SecretKey,
    ) -> Result<(Block, Vec<(TxId, Refusal)>), Refusal> {
        let is_further = parent.at == self.network.clock.at(now);
        self.build_block_with_mark(parent, state, candidates, now, key, is_further)
    }

    /// Like [`Rules::build_block`], but the caller says whether the block has the mark of further
    /// blocks and proposers' blocks.
    pub(crate) fn build_block_with_mark(
        &self,
        parent: &Parent,
        state: &ChainState,
        candidates: impl Iterator<Item = IdentifiedTx>,
        now: Timestamp,
        key: &SecretKey,
        is_marked: bool,
    ) -> Result<(Block, Vec<(TxId, Refusal)>), Refusal> {
        let (round, slot) = self.network.clock.at(now).ok_or(Refusal::Slot)?;
        let parameters = self.anchor(&state.anchor_of(round))?.state.parameters;
        let seal = self.seal_to_name(parent);
        let reveal =
            if is_marked { Header::MARK } else { self.secret_to_reveal(round, state, key)? };

        let block = BlockContext { round, seal };
        let Selection { mut chosen, left_out } =
            self.select_messages(candidates, &block, state, parameters.messages_max as usize)?;
        chosen.sort_by_key(|candidate| candidate.id);
        let ids: Vec<TxId> = chosen.iter().map(|candidate| candidate.id).collect();
        let messages: Vec<Tx> = chosen.into_iter().map(|candidate| candidate.tx).collect();
        self.check_message_counts(&messages, &parameters)?;

        let header = Header {
            height: parent.point.height.next(),
            round,
            slot,
            timestamp: now,
            previous: parent.point.hash,
            messages_root: messages_root(&ids),
            seal,
            reveal,
            forger: key.public(),
        };
        let header = header.sign(key, self.network, self.verifier);
        Ok((Block { header, messages }, left_out))
    }

    /// The seal that a new block names: the newest that we know of a block up to its parent, but
    /// none older than the parent names.
    fn seal_to_name(&self, parent: &Parent) -> SealRef {
        match self.plans.newest_anchor_up_to(parent.point.height) {
            Some(newest) if newest.seal.index > parent.seal.index => newest.seal,
            _ => parent.seal,
        }
    }

    /// Takes valid candidates in the order in which they come, until the block is full.
    fn select_messages(
        &self,
        candidates: impl Iterator<Item = IdentifiedTx>,
        block: &BlockContext,
        state: &ChainState,
        messages_max: usize,
    ) -> Result<Selection, Refusal> {
        let mut selection = Selection::default();
        let mut chosen_keys = BTreeSet::new();
        let mut written = state.record_usage_in(block.round);
        // An encoded list begins with its length, which takes up to 5 bytes.
        let mut bytes_left = BODY_BYTES_MAX - 5;

        for candidate in candidates {
            if selection.chosen.len() == messages_max {
                break;
            }

            let key = candidate.tx.key();
            if state.holds(&key) || chosen_keys.contains(&key) {
                selection.left_out.push((candidate.id, Refusal::DuplicateKey));
                continue;
            }
            if let Err(why) = self.check_message(&candidate.tx, block, state) {
                selection.left_out.push((candidate.id, why));
                continue;
            }

            // A message that does not fit stays in the mempool. So does a record that is out of
            // order or over its quota.
            let bytes = codec::encoded_len(&candidate.tx);
            if bytes > bytes_left {
                continue;
            }
            let quota = self.record_quota_bytes(&candidate.tx, state)?;
            if written.check(&candidate.tx, quota).is_err() {
                continue;
            }

            written.add(&candidate.tx);
            chosen_keys.insert(key);
            bytes_left -= bytes;
            selection.chosen.push(candidate);
        }
        Ok(selection)
    }

    /// The secret that a block of this key must reveal, if one is due. Refused when the commitment
    /// on the chain is not to the secret of this key: then this node cannot forge in the round.
    fn secret_to_reveal(
        &self,
        round: Round,
        state: &ChainState,
        key: &SecretKey,
    ) -> Result<Option<Hash>, Refusal> {
        let Some(commitment) = state.due_reveal(round, &key.public()) else { return Ok(None) };
        let secret = self.verifier.round_secret(key, &self.network.id(), round);
        if commitment_to(&secret) == *commitment { Ok(Some(secret)) } else { Err(Refusal::Reveal) }
    }
}

/// Whether these messages fit into one block, whatever its chain and its parameters.
pub fn check_size(messages: &[Tx]) -> Result<(), Refusal> {
    if codec::encoded_len(&messages) <= BODY_BYTES_MAX { Ok(()) } else { Err(Refusal::TooMany) }
}
