//! The oracle's rules for valid blocks (`docs/protocol.md` §6 to §8).

use std::collections::BTreeSet;
use std::rc::Rc;

use hypernode_core::types::address::Address;
use hypernode_core::types::block::messages_root;
use hypernode_core::types::clock::Round;
use hypernode_core::types::codec;
use hypernode_core::types::evidence::{Evidence, OffenceKind};
use hypernode_core::types::hash::{BlockHash, hash};
use hypernode_core::types::header::{Header, SignedHeader};
use hypernode_core::types::key::Purpose;
use hypernode_core::types::network::Source;
use hypernode_core::types::point::SealRef;
use hypernode_core::types::seal::Step;
use hypernode_core::types::tx::{Body, Tx, TxKey};

use super::beats::has_rules_2;
use super::decisions::ballot_error;
use super::draw::RoundDraw;
use super::{Listing, MARK, Oracle, reports};

/// For how many rounds or seals evidence stays valid. Its penalty lasts as many beats.
pub(super) const EVIDENCE_WINDOW: u64 = 24;

pub(super) fn require(holds: bool, fault: &'static str) -> Result<(), &'static str> {
    if holds { Ok(()) } else { Err(fault) }
}

impl Oracle {
    /// Fails with the reason if a block or one of its ancestors is invalid.
    pub(super) fn check_block(
        &mut self,
        signed: &SignedHeader,
        messages: &[Tx],
    ) -> Result<(), &'static str> {
        let header = &signed.header;
        self.check_position(header)?;
        self.check_named_seal(header)?;
        if !self.is_proposers_block(header) {
            self.check_forger(header)?;
        }
        let bytes = codec::encode(header);
        let is_signed =
            header.forger.verify(Purpose::Block, &self.network.id(), &[&bytes], &signed.signature);
        require(is_signed, "without its forger's signature")?;
        if self.proposers_forge(header) {
            self.check_order_with_proposers(header)?;
        } else {
            self.check_same_slot_block(header)?;
        }
        if !self.is_marked(header) {
            self.check_reveal(header)?;
        }

        let ids: Vec<_> = messages.iter().map(Tx::id).collect();
        require(messages_root(&ids) == header.messages_root, "with other messages")?;
        let mut sorted = ids.clone();
        sorted.sort();
        require(sorted == ids, "with messages out of order")?;
        let anchor = self.anchor_on(&header.previous, header.round, self.listing_of(header));
        let sealed = self.seals.get(&anchor.checkpoint).ok_or("on an unknown anchor")?;
        let messages_max = sealed.state.parameters.messages_max as usize;
        require(messages.len() <= messages_max, "with too many messages")?;
        let mut keys = self.used_tx_keys(header);
        for message in messages {
            let is_new_key = keys.insert(message.key());
            require(is_new_key, "with a message whose key is there already")?;
            self.check_message(header, message)?;
        }
        self.check_records(header, messages)
    }

    fn check_position(&self, header: &Header) -> Result<(), &'static str> {
        let clock = self.network.clock;
        if header.previous == self.genesis.hash {
            require(header.height.0 == 1, "not at height 1")?;
        } else {
            let parent = self.blocks.get(&header.previous).ok_or("without a parent")?;
            if let Some(fault) = parent.fault {
                return Err(fault);
            }
            require(header.height.0 == parent.point.height.0 + 1, "not one above its parent")?;
            let later = (header.round, header.slot) >= (parent.round, parent.slot);
            require(later, "not later than its parent")?;
        }
        let round_ms = clock.slot_ms * u64::from(clock.slots + clock.seal_slots);
        let start =
            clock.origin.0 + header.round.0 * round_ms + u64::from(header.slot.0) * clock.slot_ms;
        let time = header.timestamp.0;
        require(time >= start && time < start + clock.slot_ms, "stamped outside its slot")
    }

    /// Checks that the seal which a header names is certified, on its chain, and not older than the
    /// parent's.
    fn check_named_seal(&self, header: &Header) -> Result<(), &'static str> {
        let named = self.seal_named_by(&header.previous);
        if header.seal == named {
            return Ok(());
        }
        let seal = self.seals.get(&header.seal.checkpoint).ok_or("on a seal that is none")?;
        require(!seal.checkpoint.is_quick(), "on a quick seal")?;
        require(seal.checkpoint.index == header.seal.index, "on a seal by another number")?;
        require(header.seal.index > named.index, "on an older seal than its parent")?;
        let on_chain = self.chain_contains(&header.previous, &seal.checkpoint.point());
        require(on_chain, "on a seal of another chain")
    }

    /// The seal that a block names; genesis names itself.
    pub(crate) fn seal_named_by(&self, hash: &BlockHash) -> SealRef {
        self.blocks.get(hash).map_or(self.genesis_seal_ref, |block| block.seal)
    }

    /// The seal named by the last block before a round, on the chain up to `tip`.
    pub(crate) fn anchor(&self, tip: &BlockHash, round: Round) -> SealRef {
        self.anchor_on(tip, round, self.listing_at(tip))
    }

    pub(super) fn anchor_on(&self, tip: &BlockHash, round: Round, listing: Listing) -> SealRef {
        let block = self.last_before(tip, round);
        block.map_or(self.genesis_seal_ref, |block| self.effective_seal_ref(block, listing))
    }

    /// The jurors and tests of a round on the chain of `tip`. `None` if the anchor's state is
    /// unknown.
    pub(crate) fn draw(&mut self, tip: &BlockHash, round: Round) -> Option<Rc<RoundDraw>> {
        self.draw_on(tip, round, self.listing_at(tip))
    }

    /// Whether `message` reports a test that the chain of `tip` has not planned for its sender. No
    /// block on that chain may include it (§7). Returns false if the draw is unknown.
    pub(crate) fn reports_unplanned_test(&mut self, tip: &BlockHash, message: &Tx) -> bool {
        let sender = message.sender_address(&self.network);
        let draw = self.draw(tip, message.round);
        draw.is_some_and(|draw| {
            reports(message).iter().any(|report| !draw.takes_part_in_test(&sender, report.test))
        })
    }

    pub(super) fn draw_on(
        &mut self,
        tip: &BlockHash,
        round: Round,
        listing: Listing,
    ) -> Option<Rc<RoundDraw>> {
        let anchor = self.anchor_on(tip, round, listing);
        let key = (anchor.checkpoint, round);
        if !self.draws.contains_key(&key) {
            let state = self.seals.get(&anchor.checkpoint)?.state.clone();
            self.draws.insert(key, Rc::new(RoundDraw::new(&self.network, &state, round)));
        }
        self.draws.get(&key).cloned()
    }

    fn check_forger(&mut self, header: &Header) -> Result<(), &'static str> {
        let draw = self
            .draw_on(&header.previous, header.round, self.listing_of(header))
            .ok_or("on an unknown anchor")?;
        let juror = draw.jurors.get(header.slot.0 as usize).copied();
        let forger = self.network.address_of(&header.forger);
        require(juror == Some(forger), "by someone who is not the juror")
    }

    /// Checks that a forger's first block of a round, and no other, reveals the secret that its
    /// heartbeat committed to.
    fn check_reveal(&self, header: &Header) -> Result<(), &'static str> {
        let is_first_of_round = !self.has_forged_in_round(header);
        let longest = self.draws.values().map(|draw| draw.beat_rounds).max().unwrap_or(1);
        let committed = self
            .ancestors(&header.previous)
            .take_while(|block| block.round.0 + longest + 2 >= header.round.0)
            .flat_map(|block| block.commitments.iter().rev())
            .find(|(round, key, _)| *round == header.round && *key == header.forger);
        let to_reveal = if is_first_of_round { committed } else { None };
        match (to_reveal, header.reveal) {
            (None, None) => Ok(()),
            (None, Some(_)) => Err("with a reveal that is not due"),
            (Some(_), None) => Err("without the reveal that is due"),
            (Some((.., commitment)), Some(secret)) => {
                require(hash("commit", &[&secret.0]) == *commitment, "with a wrong reveal")
            }
        }
    }

    /// The keys that a block's messages must not repeat: those of the last two rounds, and those of
    /// older evidence.
    fn used_tx_keys(&self, header: &Header) -> BTreeSet<TxKey> {
        let recent = self.ancestors(&header.previous);
        let recent = recent.take_while(|block| block.round.next() >= header.round);
        let mut keys: BTreeSet<TxKey> =
            recent.flat_map(|block| block.keys.iter().copied()).collect();
        let proven = self
            .ancestors(&header.previous)
            .take_while(|block| block.round.0 + EVIDENCE_WINDOW * 2 >= header.round.0)
            .flat_map(|block| &block.keys);
        keys.extend(proven.filter(|key| matches!(key, TxKey::Offence(_))));
        keys
    }

    fn check_message(&mut self, header: &Header, message: &Tx) -> Result<(), &'static str> {
        let round = message.round.0;
        require(round == header.round.0 || round + 1 == header.round.0, "with an old message")?;
        let sender = message.sender_address(&self.network);
        let listing = self.listing_of(header);
        let anchor = self.anchor_on(&header.previous, message.round, listing);
        let sealed = self.seals.get(&anchor.checkpoint).ok_or("on an unknown anchor")?;
        let state = &sealed.state;
        let content_bytes_max = if has_rules_2(state) { 60 * 1024 } else { 1024 };
        let members = state
            .registry
            .iter()
            .map(|hn| hn.address)
            .filter(|address| !state.voids.contains(address));
        let members: BTreeSet<Address> =
            members.chain(state.leaving.iter().map(|hn| hn.address)).collect();
        require(members.contains(&sender), "with a message of a stranger")?;
        let was_dropped = self.network.source == Source::Members
            && state.leaving.iter().any(|hn| hn.address == sender);
        let is_void = state.voids.contains(&sender);
        require(!was_dropped && !is_void, "with a message of somebody who was dropped")?;

        match &message.body {
            Body::Heartbeat { .. } => {}
            Body::TestReports(reports) => {
                require(round + 1 == header.round.0, "with reports on its own round")?;
                let ascend = reports.windows(2).all(|pair| pair[0].test < pair[1].test);
                require(
                    ascend && (1..=128).contains(&reports.len()),
                    "with a bad list of reports",
                )?;
                let draw = self.draw_on(&header.previous, message.round, listing);
                let draw = draw.ok_or("on an unknown anchor")?;
                let are_all_planned =
                    reports.iter().all(|report| draw.takes_part_in_test(&sender, report.test));
                require(are_all_planned, "with a report of a test that is not planned")?;
            }
            Body::Equivocation(evidence) => {
                let offender = self.network.address_of(&evidence.offence().offender);
                require(members.contains(&offender), "with evidence against a stranger")?;
                self.check_evidence(header, evidence)?;
            }
            Body::Ballot(ballot) => {
                if let Some(error) = ballot_error(ballot, &self.network) {
                    return Err(error);
                }
            }
            Body::Record(record) => {
                let is_short =
                    record.content.len() <= content_bytes_max && record.topic.len() <= 32;
                require(is_short && record.number > 0, "with a record that is none")?;
            }
        }
        let is_signed = message.is_signed(&self.network, &self.verifier);
        require(is_signed, "with a message that its sender did not sign")
    }

    fn check_evidence(&self, header: &Header, evidence: &Evidence) -> Result<(), &'static str> {
        let is_conflict = match evidence {
            Evidence::Blocks(a, b) => {
                let [a, b] = [&a.header, &b.header];
                let is_same_slot = (a.forger, a.round, a.slot) == (b.forger, b.round, b.slot);
                let [height_a, height_b] =
                    [a, b].map(|header| header.is_further().then_some(header.height));
                let is_allowed =
                    height_a != height_b && self.anchor_state(header).is_some_and(has_rules_2);
                is_same_slot && a != b && !is_allowed
            }
            Evidence::Votes(a, b) => {
                (a.voter, a.index, a.view, a.step) == (b.voter, b.index, b.view, b.step)
                    && a.value != b.value
            }
        };
        require(is_conflict, "with evidence of nothing")?;
        let is_of_proposer = match evidence {
            Evidence::Blocks(a, b) => a.header.reveal == MARK && b.header.reveal == MARK,
            Evidence::Votes(a, _) => a.step == Step::Propose,
        };
        let is_allowed = is_of_proposer && self.has_switch_at(&header.seal);
        require(!is_allowed, "with evidence of what a proposer may do after the switch")?;
        let in_time = match evidence.offence().kind {
            OffenceKind::Blocks { round } => {
                round <= header.round && header.round.0 <= round.0 + EVIDENCE_WINDOW
            }
            OffenceKind::Votes { index } => header.seal.index < index + EVIDENCE_WINDOW,
        };
        require(in_time, "with evidence out of its time")?;
        let is_signed = evidence.is_signed(&self.network, &self.verifier);
        require(is_signed, "with evidence that nobody signed")
    }
}
