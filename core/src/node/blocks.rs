//! Blocks on their way through the node.
//!
//! A block announced by a peer comes in at `new_block`, our own at `own_block`. Its header goes to the chain, and the
//! messages that the mempool lacks are asked for by the relay. After each event `settle_chain` stores the blocks that have
//! become complete and lets the chain go on. What has changed is told to the mempool (`moved`) and to the peers
//! (`announce_tip`). Blocks that come too early wait here (`keep_early`).

use std::collections::VecDeque;
use std::rc::Rc;

use super::Node;
use crate::blocks::chain::{Change, HeaderVerdict};
use crate::contract::event::PeerId;
use crate::contract::event_context::{Consumer, EventContext};
use crate::contract::note::Note;
use crate::membership::past;
use crate::p2p::peers::Peer;
use crate::rules::refusal::Refusal;
use crate::rules::validity::FUTURE_MS;
use crate::types::block::messages_root;
use crate::types::clock::{Monotonic, Now, Round, Slot, Timestamp};
use crate::types::evidence::Evidence;
use crate::types::hash::TxId;
use crate::types::header::SignedHeader;
use crate::types::key::PublicKey;
use crate::types::message::{ByeReason, Message, Tip};
use crate::types::point::{Point, SealRef};
use crate::types::tx::Tx;
use crate::validator::duty::Forged;

/// Blocks that wait because their slot has not begun by our clock, or because we do not hold the seal that they name.
const EARLY_MAX: usize = 16;
/// Of these from one peer, so that none can take the places of the others.
const EARLY_OF_PEER_MAX: usize = 2;
/// While old blocks are fetched, peers hear of our tip only this often.
const TIP_EVERY_MS: u64 = 10_000;

/// A block that a peer has announced, with the ids of its messages: they are those that the header names.
pub struct Announced {
    from: PeerId,
    header: Rc<SignedHeader>,
    point: Point,
    ids: Vec<TxId>,
    /// The newest seal that we had adopted when we last looked at the block.
    known: u64,
    /// Whether it waits for the seal of its parent, as a further block does.
    awaits_parent: bool,
}

impl Node {
    /// A peer announces a block.
    pub(super) fn new_block(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        header: &SignedHeader,
        ids: &[TxId],
    ) {
        let Some(peer) = self.peers.peer_mut(from).filter(|peer| peer.masternode) else { return };
        if messages_root(ids) != header.header.messages_root {
            self.peers.ban(ctx, from, ByeReason::Invalid);
            return;
        }
        let point = header.point();
        peer.holds_block(point.hash);
        // Blocks are announced when they are new. An older one may be a tip, for sync to look at; checking it here would
        // let a peer have us draw the jurors of any round.
        let is_old = self.round.is_some_and(|now| header.header.round.next() < now);
        if !is_old {
            let (header, ids) = (Rc::new(header.clone()), ids.to_vec());
            let known = self.chain.sealed().checkpoint.index;
            self.take_block(
                ctx,
                Announced { from, header, point, ids, known, awaits_parent: false },
            );
        }
        self.note_tip(from, header, point);
        self.sync.tip_moved(from);
    }

    /// Takes a block that was announced, now or earlier.
    fn take_block(&mut self, ctx: &mut EventContext, block: Announced) {
        let (header, point) = (&block.header, block.point);
        ctx.budget.spend(1);
        let verdict = self.chain.add_header(ctx.now, header.clone(), false, &ctx.db);
        self.pass_on_equivocation(ctx, &block);
        match verdict {
            HeaderVerdict::Added => {
                self.complete(ctx, block);
                self.sync.wake();
            }
            HeaderVerdict::Known => {
                let lacks = self.chain.entry(&point.hash).is_some_and(|entry| !entry.stored);
                // Sync takes further headers for a slot if a chain goes on above them, however light that chain is. We leave their
                // bodies to sync, too, which fetches only those of a better chain.
                if lacks && !self.chain.is_surplus(header) && !self.relay.is_pending(&point.hash) {
                    self.complete(ctx, block);
                }
            }
            HeaderVerdict::Future => self.keep_early(ctx, block),
            HeaderVerdict::Refused(Refusal::UnknownSeal) => {
                // It names a seal that we have not adopted yet: it waits. If we have adopted one of this index, it is
                // another one, and the block can never be on our chain.
                if header.header.seal.index > block.known {
                    self.keep_early(ctx, block);
                }
            }
            HeaderVerdict::Refused(why) => self.refuse(ctx, Some(block.from), point, why),
            HeaderVerdict::Orphan if header.header.is_further() && !block.awaits_parent => {
                self.keep_early(ctx, Announced { awaits_parent: true, ..block });
            }
            HeaderVerdict::Orphan | HeaderVerdict::Surplus | HeaderVerdict::Invalid => {}
        }
    }

    /// Keeps a block until its slot begins by our clock and we have the seal that it names. Only then can it be checked, so
    /// only a few are kept, and none that is more than a slot ahead.
    fn keep_early(&mut self, ctx: &EventContext, block: Announced) {
        let clock = &self.network.clock;
        let start = clock.start_of(block.header.header.round, block.header.header.slot);
        let of_peer = self.early.iter().filter(|early| early.from == block.from).count();
        let near = start <= ctx.now.wall.plus(FUTURE_MS + clock.slot_ms);
        if let Some(peer) = self.peers.peer_mut(block.from).filter(|_| !near) {
            peer.early_blocks = peer.early_blocks.saturating_add(1);
        }
        let kept = self.early.iter().any(|early| early.point == block.point);
        if near && !kept && of_peer < EARLY_OF_PEER_MAX && self.early.len() < EARLY_MAX {
            self.early.push_back(block);
        }
    }

    /// Takes the block that we have just forged. It is checked like any other, and is sent only if our own rules accept it.
    pub(super) fn own_block(&mut self, ctx: &mut EventContext, forged: Forged) {
        for (id, why) in &forged.left_out {
            // One that is too early stays: it is for the next round, and came a little before it.
            if *why != Refusal::TooEarly {
                self.mempool.remove(id);
            }
        }
        self.signed = forged.signed;
        let (block, point) = (&forged.block, &forged.point);
        let header = Rc::new(block.header.clone());
        let added = self.chain.add_header(ctx.now, header, false, &ctx.db) == HeaderVerdict::Added;
        if added {
            self.chain.store_body(&point.hash, block.messages.clone().into(), &mut ctx.db);
            self.settle_chain(ctx);
        }
        let accepted = added && self.chain.knows(point, &ctx.db);
        if added && !accepted {
            // The fault is among the messages, and we do not know which one it is: all leave the mempool, or our next block would
            // be refused, too.
            for message in &block.messages {
                self.mempool.remove(&message.id());
            }
        }
        self.duty.settled(ctx, &forged, accepted);
    }

    /// Keeps evidence that somebody signed twice; whether it is new.
    pub(super) fn keep_evidence(&mut self, ctx: &mut EventContext, evidence: Evidence) -> bool {
        let offence = evidence.offence();
        let is_new = self.evidence.keep(ctx, evidence);
        if is_new {
            ctx.out.note(Note::Equivocation(offence));
        }
        is_new
    }

    /// An announced block may be the second one that its forger made for this slot. Then we send it once to all masternodes
    /// that may have seen only the first, so that they have the evidence, too. They would take it for our tip, so we send
    /// them our real tip after it.
    fn pass_on_equivocation(&mut self, ctx: &mut EventContext, block: &Announced) {
        let mut is_new = false;
        for evidence in self.chain.take_equivocations() {
            is_new |= self.keep_evidence(ctx, evidence);
        }
        if !is_new || !self.is_masternode() {
            return;
        }
        let Announced { from, point, .. } = block;
        let lacks =
            |peer: &&Peer| peer.masternode && peer.id != *from && !peer.has_block(&point.hash);
        let peers: Vec<PeerId> = self.peers.ready().filter(lacks).map(|peer| peer.id).collect();
        let (header, ids) = ((*block.header).clone(), block.ids.clone());
        ctx.out.broadcast(peers.clone(), Message::NewBlock { header, ids });
        let tip = self.own_tip(ctx.now);
        ctx.out.broadcast(peers, Message::Tip(tip));
    }

    /// Runs after each event: stores announced blocks whose messages are all here now, and goes on towards the best chain.
    pub(super) fn settle_chain(&mut self, ctx: &mut EventContext) {
        self.retry_early(ctx);
        for evidence in self.chain.take_equivocations() {
            self.keep_evidence(ctx, evidence);
        }
        if self.relay.has_pending() {
            for (point, messages) in self.relay.completed(&self.mempool) {
                self.store(ctx, point, messages);
            }
        }
        if !self.chain.has_work() {
            return;
        }
        let change = self.chain.advance(&mut ctx.db, &mut ctx.budget);
        self.moved(ctx, &change);
        self.sync.wake();
    }

    /// Tells peers when our tip has changed or we hold a newer seal. A masternode sends the block itself when it follows the
    /// tip that it announced last. In all other cases the tip is enough: whoever lacks the blocks asks for them.
    pub(super) fn announce_tip(&mut self, ctx: &mut EventContext) {
        let best = *self.chain.tip();
        let sealed = self.chain.certified_index() != self.announced_seal;
        if best.point == self.announced && !sealed || self.chain.has_work() {
            return;
        }
        let round = best.at.map_or(Round(0), |(round, _)| round);
        let recent = self.round.is_some_and(|now| round.next() >= now);
        if !recent && ctx.now.mono.since(self.announced_at) < TIP_EVERY_MS {
            return;
        }
        let mut to: Vec<PeerId> = self.peers.ready().map(|peer| peer.id).collect();
        let step = self.step_ahead().and_then(|it| Some((it, ctx.db.body(&best.point)?)));
        if let Some((header, body)) = step {
            let ids = body.ids().to_vec();
            let told =
                self.relay.announce_block(ctx, best.point.hash, &header, ids, &mut self.peers);
            // Those who hold the block already need to know that we share their tip: it lets them forge. And all need to
            // know of a new seal: that is how certificates spread.
            to.retain(|peer| sealed || !told.contains(peer));
        }
        self.announced = best.point;
        self.announced_seal = self.chain.certified_index();
        self.announced_at = ctx.now.mono;
        let tip = self.own_tip(ctx.now);
        ctx.out.broadcast(to, Message::Tip(tip));
    }

    /// Our tip, as peers are told of it.
    pub(super) fn own_tip(&self, now: Now) -> Tip {
        let best = self.chain.tip();
        let (round, slot) = best.at.unwrap_or_default();
        let forger = self.present_juror(now);
        // A tip promises that the chain goes through the seal that it shows. During a rollback ours may not: then we show
        // the last seal that is on it for sure.
        let seal = match self.chain.is_rolling_back() {
            true => self.chain.adopted().seal(),
            false => self.chain.certified_seal(),
        };
        let (point, weight) = (best.point, best.weight);
        Tip { point, round, slot, weight, seal, forger }
    }

    /// The juror of the present slot, as far as our chain says.
    pub(super) fn present_juror(&self, now: Now) -> Option<PublicKey> {
        let (round, slot) = self.network.clock.at(now.wall)?;
        let plan = self.chain.plan(round);
        let anchor = self.chain.anchor_of(round);
        anchor.state.active_at(plan.juror(slot)?).map(|active| active.public_key)
    }

    /// Whether a round is a beat, if this seal is its anchor. Nothing if that is not known any more.
    pub fn is_beat(&self, anchor: &SealRef, round: Round) -> Option<bool> {
        self.chain.is_beat(anchor, round)
    }

    /// Whether a slot that is over needed a block. Nothing unless this node was connected at the time, and has run since.
    pub fn was_block_needed(&self, round: Round, slot: Slot) -> Option<bool> {
        self.duty.was_block_needed(self.network.clock.start_of(round, slot))
    }

    /// When the vote on the seal of a round begins, by the present rules.
    pub fn voting_starts_at(&self, round: Round) -> Timestamp {
        self.chain.finish_of(round)
    }

    /// When the next early block's time comes.
    pub(super) fn early_due(&self, now: Now) -> Monotonic {
        let wait = |early: &Announced| {
            let header = &early.header.header;
            let start = self.network.clock.start_of(header.round, header.slot);
            start.since(now.wall.plus(FUTURE_MS))
        };
        let in_time = self
            .early
            .iter()
            .filter(|it| it.header.header.seal.index <= it.known && !it.awaits_parent);
        let next = in_time.map(wait).min();
        next.map_or(Monotonic(u64::MAX), |ms| now.mono.plus(ms.max(1)))
    }

    /// Takes the early blocks whose time has come.
    fn retry_early(&mut self, ctx: &mut EventContext) {
        let soon = ctx.now.wall.plus(FUTURE_MS);
        let clock = self.network.clock;
        let now = self.round.unwrap_or_default();
        let sealed = self.chain.sealed().checkpoint.index;
        // Blocks of rounds before the last one are not announced any more. If we still need one, sync fetches it.
        self.early.retain(|early| early.header.header.round.next() >= now);
        let next = self.chain.adopted().height.next();
        let is_due = |early: &Announced| {
            let header = &early.header.header;
            if early.awaits_parent && header.height > next {
                return false;
            }
            let begun = clock.start_of(header.round, header.slot) <= soon;
            begun && (header.seal.index <= early.known || sealed > early.known)
        };
        let (due, early): (VecDeque<Announced>, _) =
            std::mem::take(&mut self.early).into_iter().partition(is_due);
        self.early = early;
        for early in due {
            if ctx.budget.left_for(Consumer::Early) == 0 {
                self.early.push_back(early);
                continue;
            }
            // Unlike `new_block` we do not take it for the peer's tip: the peer may have sent a newer one since.
            self.take_block(ctx, Announced { known: sealed, ..early });
            self.sync.wake();
        }
    }

    /// Stores a block if the mempool has all of its messages. Otherwise the relay asks for those that are missing.
    fn complete(&mut self, ctx: &mut EventContext, block: Announced) {
        let Announced { from, point, ids, .. } = block;
        let found =
            self.relay.block_announced(ctx, from, point, ids, &self.mempool, &mut self.peers);
        if let Some(messages) = found {
            self.store(ctx, point, messages);
        }
    }

    /// Stores an announced block. The messages are those of its ids, so they need not be compared with the header.
    fn store(&mut self, ctx: &mut EventContext, point: Point, messages: Vec<Tx>) {
        if let Some(entry) = self.chain.entry(&point.hash) {
            ctx.out.note(Note::stored(point, &entry.header, &messages));
        }
        self.chain.store_body(&point.hash, messages.into(), &mut ctx.db);
    }

    /// Tells the other parts of the node what has joined or left the best chain.
    fn moved(&mut self, ctx: &mut EventContext, change: &Change) {
        change.undone.iter().for_each(|block| self.mempool.left(&block.body));
        for block in &change.applied {
            self.mempool.joined(&block.body);
            self.versions.applied(ctx.now.mono, &block.body.messages);
        }
        // Messages of undone blocks wait for a block again. They are announced anew, because peers that were never on that
        // fork may not have them.
        for id in change.undone.iter().flat_map(|block| block.body.ids()) {
            if self.mempool.waiting_tx(id).is_some() {
                self.relay.accepted(ctx.now.mono, *id);
            }
        }
        for (blocks, is_undone) in [(&change.undone, true), (&change.applied, false)] {
            for block in blocks.iter().filter(|it| !it.body.messages.is_empty()) {
                let (point, ids) = (block.point, block.body.ids().to_vec());
                ctx.out.note(Note::MessagesMoved { point, ids, is_undone });
            }
        }
        for (point, why) in &change.refused {
            self.refuse(ctx, None, *point, *why);
        }
        self.find_own_records(ctx, change);
        let best = self.chain.tip();
        let moved = !change.applied.is_empty() || !change.undone.is_empty();
        if let Some((round, slot)) = best.at.filter(|_| moved) {
            let undone = u32::try_from(change.undone.len()).unwrap_or(u32::MAX);
            ctx.out.note(Note::TipChanged { tip: best.point, round, slot, undone });
        }
        if let Some((first, last)) = change.sealed.first().zip(change.sealed.last()) {
            let seals = (first.index.saturating_sub(1), last.index);
            let was_member = &mut self.membership.was_member;
            *was_member = *was_member || past::was_registered(&ctx.db, seals, &self.own);
            self.adopted(ctx);
        }
    }

    /// Tells the other parts of the node that a newer seal is adopted.
    pub(super) fn adopted(&mut self, ctx: &mut EventContext) {
        self.forget_sealed_records(ctx);
        self.waking.adopted(self.chain.sealed(), &self.key.public());
        let state = &self.chain.sealed().clone().state;
        self.address_book.retain(ctx, state);
        self.join_requests.retain(ctx, state, &self.network);
        self.presence.sealed(ctx, state, &self.network);
        self.watchers.sealed(ctx, state, &self.network);
        self.recognise_members(ctx);
    }

    /// Counts and reports a refused block. The sender is blamed only for what is wrong on every chain.
    fn refuse(&mut self, ctx: &mut EventContext, from: Option<PeerId>, point: Point, why: Refusal) {
        *self.refused_blocks.entry(why.code()).or_default() += 1;
        ctx.out.note(Note::BlockRefused { point, why });
        if let Some(peer) = from.filter(|_| why.is_provable()) {
            self.peers.ban(ctx, peer, ByeReason::Invalid);
        }
    }

    /// A peer that announces a block usually has it as its tip: we remember it as that, until the peer sends its real one.
    fn note_tip(&mut self, from: PeerId, header: &SignedHeader, point: Point) {
        let fields = &header.header;
        let known = self.chain.entry(&point.hash).map(|entry| entry.weight);
        let better = self.chain.tip().weight + 1;
        let Some(peer) = self.peers.peer_mut(from) else { return };
        // We cannot weigh a chain that we do not know. But the peer prefers it to the one that it showed before.
        let claimed = peer.tip.map_or(0, |tip| tip.weight).max(better);
        let shown = peer.tip.map(|tip| tip.seal).filter(|seal| seal.index >= fields.seal.index);
        peer.tip = Some(Tip {
            point,
            round: fields.round,
            slot: fields.slot,
            weight: known.unwrap_or(claimed),
            seal: shown.unwrap_or(fields.seal),
            forger: peer.tip.and_then(|tip| tip.forger),
        });
    }

    /// The header of our tip, if we are to announce the block: as a masternode, and when it follows the tip that we
    /// announced last.
    fn step_ahead(&self) -> Option<Rc<SignedHeader>> {
        let entry = self.chain.entry(&self.chain.tip().point.hash)?;
        let step = entry.header.header.previous == self.announced.hash;
        (step && self.is_masternode()).then(|| entry.header.clone())
    }
}
