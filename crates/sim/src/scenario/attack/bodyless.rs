//! Attackers announce headers and never serve their bodies (`docs/protocol.md` §8). A node must not
//! wait long for a body, or a third of the jurors could keep all others from forging.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use hypernode_core::contract::event::{Output, PeerId};
use hypernode_core::types::block::messages_root;
use hypernode_core::types::clock::{Round, SealIndex, Slot};
use hypernode_core::types::hash::{BlockHash, TxId, hash};
use hypernode_core::types::header::SignedHeader;
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::message::PeerMessage;

use crate::checks::Violation;
use crate::participants::{NetworkKind, Participants};
use crate::scenario::runner::{self, Observations};
use crate::script::{Script, ScriptContext, drop_sends};

/// The round of the attack. Its jurors are drawn from genesis, so they are known from the start.
const ATTACK_ROUND: Round = Round(1);
/// Rounds of a run.
const ROUNDS: u64 = 5;
/// One in this many slots belongs to an attacker.
const ATTACKER_SLOT_INTERVAL: u32 = 3;
/// How soon after the start of a slot a late header is sent. That is before the slot's juror
/// forges.
const SEND_AFTER_SLOT_START_MS: u64 = 300;

/// When an attacker announces headers without bodies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bait {
    /// One header in the attacker's own slot, like a normal block.
    InTime,
    /// One header at the start of the next slot.
    Late,
    /// Two headers, one at the start of each of the next two slots, so that every honest slot gets
    /// one.
    TwoPerSlot,
}

/// The result of [`bodyless`].
#[derive(Debug)]
pub struct Bodyless {
    /// The number of honest hosts.
    pub honest: u64,
    /// The number of headers that were announced without a body.
    pub shown: u64,
    /// The fewest honest hosts that received any one of these headers.
    pub received: u64,
    /// The number of slots of honest jurors in the attacked round.
    pub slots: u64,
    /// The honest slots of the attacked round that have a block in the final chain.
    pub filled: u64,
    /// Honest slots that were missed because bodies were missing.
    pub behind: u64,
    /// Slots after the end of the round until every honest host had its seal.
    pub sealed_within: u64,
    pub rounds: u64,
    /// The number of seals after genesis.
    pub sealed: u64,
    pub violations: Vec<Violation>,
}

/// The hashes of the headers that the attackers have announced.
type AnnouncedHashes = Rc<RefCell<Vec<BlockHash>>>;

struct HeaderSender {
    key: SecretKey,
    bait: Bait,
    /// The announcements to send, by time.
    scheduled: BTreeMap<u64, Rc<PeerMessage>>,
    announced_hashes: AnnouncedHashes,
    has_scheduled: bool,
}

impl HeaderSender {
    /// The announcement of a variant of `header`, whose body includes a message that does not exist.
    fn make_announcement(
        &self,
        header: &SignedHeader,
        ids: &[TxId],
        number: u64,
        participants: &Participants,
    ) -> PeerMessage {
        let mut ids = ids.to_vec();
        ids.push(TxId(hash("nothing", &[&header.hash().0.0, &number.to_be_bytes()])));
        ids.sort();
        let mut fields = header.header.clone();
        fields.messages_root = messages_root(&ids);
        PeerMessage::NewBlock {
            header: fields.sign(&self.key, &participants.network, &participants.verifier),
            ids,
        }
    }

    /// Schedules the headers that are announced in place of the attacker's block.
    fn schedule_headers(&mut self, header: &SignedHeader, ids: &[TxId], context: &ScriptContext) {
        let participants = context.view.participants;
        let clock = participants.network.clock;
        let slot_start = clock.start_of(header.header.round, header.header.slot);
        let elapsed_in_slot_ms = context.view.now.wall.since(slot_start);
        let next_slot_start = context.view.time - elapsed_in_slot_ms + clock.slot_ms;
        let late = next_slot_start + SEND_AFTER_SLOT_START_MS;
        let times = match self.bait {
            Bait::InTime => vec![context.view.time],
            Bait::Late => vec![late],
            Bait::TwoPerSlot => vec![late, late + clock.slot_ms],
        };
        for (number, at) in (0..).zip(times) {
            let message = self.make_announcement(header, ids, number, participants);
            self.scheduled.insert(at, Rc::new(message));
        }
    }
}

impl Script for HeaderSender {
    fn hides(&mut self, _: PeerId, message: &PeerMessage, _: &ScriptContext) -> bool {
        let PeerMessage::NewBlock { header, .. } = message else { return false };
        header.header.forger == self.key.public()
    }

    fn tamper(&mut self, outputs: &mut Vec<Output>, context: &ScriptContext) {
        let key = self.key.public();
        let is_hidden = |forger, round| forger == key && round == ATTACK_ROUND;
        drop_sends(outputs, |message| match message {
            PeerMessage::NewBlock { header, ids }
                if is_hidden(header.header.forger, header.header.round) =>
            {
                if !self.has_scheduled {
                    self.has_scheduled = true;
                    self.schedule_headers(header, ids, context);
                }
                true
            }
            PeerMessage::Tip(tip) => {
                let block = context.view.oracle.get(&tip.point.hash);
                block.is_some_and(|block| is_hidden(block.forger, block.round))
            }
            PeerMessage::Headers { headers, .. } => {
                headers.iter().any(|signed| is_hidden(signed.header.forger, signed.header.round))
            }
            _ => false,
        });
        while let Some(entry) = self.scheduled.first_entry()
            && *entry.key() <= context.view.time
        {
            let message = entry.remove();
            if let PeerMessage::NewBlock { header, .. } = &*message {
                self.announced_hashes.borrow_mut().push(header.hash());
            }
            outputs.push(Output::Send { peers: context.ready.clone(), message });
        }
    }
}

/// Runs ten members, nine of which have one slot each in round 1. Every third slot belongs to an
/// attacker, who announces only headers. The attackers are fewer than a third of the voters.
pub fn bodyless(seed: &str, kind: NetworkKind, bait: Bait) -> Bodyless {
    let spec = runner::short_slot_spec(10, 9).with_kind(kind);
    let participants = runner::find_participants(seed, &spec, |_| true);
    let (mut world, notes) = runner::observed_world(seed, participants.clone(), 0);
    let shown = AnnouncedHashes::default();
    for (host, key) in participants.keys.iter().enumerate() {
        let address = participants.network.address_of(&key.public());
        let slot = participants
            .round_plan_from_genesis(ATTACK_ROUND)
            .jurors
            .iter()
            .position(|juror| *juror == address);
        if slot.is_some_and(|slot| slot % ATTACKER_SLOT_INTERVAL as usize == 0) {
            world.make_attacker(
                host,
                Box::new(HeaderSender {
                    key: key.clone(),
                    bait,
                    scheduled: BTreeMap::new(),
                    announced_hashes: shown.clone(),
                    has_scheduled: false,
                }),
            );
        }
    }
    runner::finish_and_check(&mut world, ROUNDS);

    let notes = notes.borrow();
    let shown = shown.borrow();
    let honest: Vec<usize> = world.honest_hosts().collect();
    let chain = world.honest_tip().map(|tip| world.checks.oracle.chain(&tip.hash));
    let honest_slots: Vec<u32> = (0..participants.network.clock.slots)
        .filter(|slot| slot % ATTACKER_SLOT_INTERVAL != 0)
        .collect();
    let filled = honest_slots.iter().filter(|slot| {
        let mut blocks = chain.iter().flatten();
        blocks.any(|block| block.round == ATTACK_ROUND && block.slot == Slot(**slot))
    });
    let missed = world.checks.duties.iter().filter(|((host, round, _), why)| {
        let was_behind = why.is_some_and(|why| why.name() == "behind");
        was_behind && *round == ATTACK_ROUND && world.hosts[*host].honest
    });

    let round_end = world.finish_time(ATTACK_ROUND.0);
    let seal_index = runner::honest_seals(&world)
        .iter()
        .find(|seal| seal.closes(ATTACK_ROUND))
        .map_or(SealIndex::GENESIS, |seal| seal.index);
    // A host that never got the seal counts as infinitely late.
    let seal_times = honest
        .iter()
        .map(|host| notes.sealed.get(&(*host, seal_index)).copied().unwrap_or(u64::MAX));
    let all_sealed_at = seal_times.max().unwrap_or(u64::MAX);
    let seal_delay_ms = all_sealed_at.saturating_sub(round_end);

    Bodyless {
        honest: honest.len() as u64,
        shown: shown.len() as u64,
        received: shown
            .iter()
            .map(|hash| Observations::count_honest(notes.announced_to.get(hash), &world))
            .min()
            .unwrap_or(0),
        slots: honest_slots.len() as u64,
        filled: filled.count() as u64,
        behind: missed.count() as u64,
        sealed_within: seal_delay_ms.div_ceil(participants.network.clock.slot_ms),
        rounds: ROUNDS,
        sealed: runner::honest_seals(&world).len().saturating_sub(1) as u64,
        violations: world.checks.violations.clone(),
    }
}
