//! Fetching bodies: the messages of blocks whose headers are here.
//!
//! The chain says which chain is worth fetching (`Chain::sync_target`). Its missing bodies stand in a queue, lowest first, and
//! each idle peer is asked for the next range of them. What a peer does not deliver goes back to the front of the queue, for
//! another one.
//!
//! A forger can show the header of a better chain and keep its body back. Nobody can deliver it then, and we must not wait
//! for ever. So when no body comes for a while, this chain counts as *stalled*, and others are fetched first (`check_stall`).
//! An honest chain can stall, too, when our line is down for some seconds. So stalled chains take turns, whatever they weigh.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::{PATIENCE_MS, Sync, SyncInputs};
use crate::blocks::chain::{Chain, Entry};
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::note::Note;
use crate::fetch::serve::ANSWER_BYTES_MAX;
use crate::p2p::peers::{Peer, Peers};
use crate::rules::refusal::Refusal;
use crate::types::clock::Monotonic;
use crate::types::codec;
use crate::types::hash::BlockHash;
use crate::types::message::Message;
use crate::types::point::Point;
use crate::types::tx::Tx;

/// Bodies asked from one peer at once: few enough that a slow peer holds up little.
pub const RANGE_MAX: usize = 64;
/// How long a stalled chain comes after all others.
const STALLED_MS: u64 = 120_000;
/// Stalled chains that are remembered: as many as the tree may have tips.
const STALLED_MAX: usize = 64;

/// A question for bodies that a peer has not answered yet.
#[derive(Debug)]
pub struct BodyRequest {
    pub sent: Monotonic,
    number: u32,
    points: Vec<Point>,
    purpose: Purpose,
}

/// What bodies are asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// They lead to this target. We may have another one by now.
    Target(Option<BlockHash>),
    /// They are on the peer's own chain, which is not that of the target (`other_chains.rs`).
    OtherChain,
}

impl BodyRequest {
    pub fn purpose(&self) -> Purpose {
        self.purpose
    }

    #[cfg(test)]
    pub fn number(&self) -> u32 {
        self.number
    }
}

impl Sync {
    /// Asks idle peers for the next bodies: all that may have them, up to `asked_max` at once.
    pub(super) fn ask_bodies(
        &mut self,
        ctx: &mut EventContext,
        inputs: &SyncInputs,
        peers: &mut Peers,
    ) {
        self.plan_queue(ctx, inputs);
        self.ask_for_other_chain(ctx, inputs, peers);
        let Some(lowest) = self.queue.front().copied() else { return };
        for (peer, height) in self.peers_in_asking_order(&lowest, peers) {
            if self.bodies.len() >= self.asked_max {
                break;
            }
            let count = self
                .queue
                .iter()
                .take(RANGE_MAX)
                .take_while(|point| point.height.0 <= height)
                .count();
            if count == 0 {
                continue;
            }
            let points = self.queue.drain(..count).collect();
            self.request_bodies(ctx, peer, points, Purpose::Target(self.target));
        }
    }

    /// Sends a request to an idle peer, and notes it.
    pub(super) fn request_bodies(
        &mut self,
        ctx: &mut EventContext,
        peer: PeerId,
        points: Vec<Point>,
        purpose: Purpose,
    ) {
        let number = self.request_number();
        ctx.out.send(peer, Message::WantBodies { request: number, points: points.clone() });
        self.bodies.insert(peer, BodyRequest { sent: ctx.now.mono, number, points, purpose });
    }

    /// Whether a peer can be asked for bodies now: it owes us none, and has not just failed us.
    pub(super) fn is_idle(&self, peer: &Peer) -> bool {
        !self.bodies.contains_key(&peer.id) && !self.passed_over.contains_key(&peer.id)
    }

    /// Lists the peers that we can ask for bodies now, in the order in which to ask them, each with the height of its tip. `lowest`
    /// is the first block in the queue.
    ///
    /// The order matters because the first peer is asked for that block, and no later block can be applied without it. Members come
    /// before strangers. After that, a lower failure score comes first, and then a higher tip.
    ///
    /// A hostile member can get to the front of that list: it can claim any height, and lower its score by answering easy questions.
    /// Two of them could then pass the lowest range to and fro, and deliver one body each time. So after a peer has left bodies
    /// undelivered, a member drawn at random goes first.
    fn peers_in_asking_order(&mut self, lowest: &Point, peers: &mut Peers) -> Vec<(PeerId, u64)> {
        let mut idle: Vec<(&Peer, u64)> = peers
            .ready()
            .filter(|peer| self.is_idle(peer))
            .filter(|peer| self.lacks.get(&peer.id) != Some(&self.target))
            .filter_map(|peer| Some((peer, peer.tip?.point.height.0)))
            .filter(|(_, height)| *height >= lowest.height.0)
            .collect();
        idle.sort_unstable_by_key(|(peer, height)| {
            (!peer.masternode, peers.failure_score(peer), Reverse(*height), peer.id)
        });
        let members = idle.iter().filter(|(peer, _)| peer.masternode).count();
        let mut idle: Vec<_> = idle.into_iter().map(|(peer, height)| (peer.id, height)).collect();
        if members > 1 && std::mem::take(&mut self.was_let_down) {
            idle.swap(0, peers.draw_evenly(members));
        }
        idle
    }

    /// A peer sends bodies, in the order in which they were asked for. Returns whether they were asked for at all. An error
    /// is the peer's fault.
    pub fn bodies(
        &mut self,
        ctx: &mut EventContext,
        (from, number): (PeerId, u32),
        bodies: &[Vec<Tx>],
        peers: &mut Peers,
        chain: &mut Chain,
    ) -> Result<bool, Refusal> {
        // An answer may come after we have given up waiting for it: that is no fault, but another peer has been asked by
        // now.
        if self.bodies.get(&from).is_none_or(|request| request.number != number) {
            return Ok(false);
        }
        let Some(mut request) = self.bodies.remove(&from) else { return Ok(false) };
        self.wake();
        self.is_refused = false;
        if request.purpose != Purpose::OtherChain {
            self.progress_at = ctx.now.mono;
        }
        let took_ms = ctx.now.mono.since(request.sent);
        for (point, messages) in request.points.iter().zip(bodies) {
            let lacking = chain.entry(&point.hash).filter(|entry| !entry.stored);
            let header = lacking.map(|entry| entry.header.clone());
            if let Err(why) = chain.add_body(&point.hash, messages, &mut ctx.db) {
                self.requeue(request);
                return Err(why);
            }
            if let Some(header) = header {
                ctx.out.note(Note::stored(*point, &header, messages));
            }
        }
        let whole = bodies.len() >= request.points.len()
            || codec::encode(&bodies).len() >= ANSWER_BYTES_MAX / 2;
        if !whole {
            // There was room for more in the answer, so the peer does not have the rest.
            self.note_lack(ctx.now.mono, from, request.purpose);
        }
        peers.rate(from, whole, took_ms, self.answer_ms);
        request.points.drain(..bodies.len().min(request.points.len()));
        self.requeue(request);
        Ok(true)
    }

    /// The peer answers that it does not have these bodies, or not any more. That may be no fault. But a peer that always
    /// says so, and shows a new tip each time, would be asked again and again for the lowest bodies, for which all others
    /// wait. So it counts as a failure.
    pub(super) fn bodies_gone(
        &mut self,
        now: Monotonic,
        peers: &mut Peers,
        from: PeerId,
        number: u32,
    ) {
        if self.bodies.get(&from).is_some_and(|request| request.number == number) {
            if let Some(request) = self.bodies.remove(&from) {
                self.note_lack(now, from, request.purpose);
                peers.failed(from);
                self.requeue(request);
            }
            self.wake();
        }
    }

    /// Notes that a peer does not have what we asked for, so that it is not asked for the same again at once.
    fn note_lack(&mut self, now: Monotonic, peer: PeerId, purpose: Purpose) {
        match purpose {
            // Only towards this target: the peer may be on another fork, and have all bodies there.
            Purpose::Target(target) => _ = self.lacks.insert(peer, target),
            Purpose::OtherChain => self.pass_over(peer, now),
        }
    }

    /// Puts what a peer has not delivered back into the queue.
    pub(super) fn requeue(&mut self, request: BodyRequest) {
        self.was_let_down |= !request.points.is_empty();
        if request.purpose != Purpose::Target(self.target) {
            // The queue leads elsewhere now. If these are needed there, too, `plan_queue` finds them.
            return;
        }
        for point in request.points.into_iter().rev() {
            self.queue.push_front(point);
        }
        self.queue.make_contiguous().sort_unstable_by_key(|point| point.height);
    }

    /// Chooses the target, and fills the queue with the bodies that are missing on the way there.
    fn plan_queue(&mut self, ctx: &EventContext, inputs: &SyncInputs) {
        let now = ctx.now.mono;
        let stalled_at = |point: &Point| self.stalled.get(&point.hash).copied();
        let Some(tip) = inputs.chain.sync_target(stalled_at, &ctx.db) else {
            self.queue.clear();
            self.target = None;
            return;
        };
        if self.target == Some(tip.point.hash) && !self.queue.is_empty() {
            return;
        }
        let lacking = self.bodies_to_fetch(now, tip, inputs);
        let asked: BTreeSet<Point> =
            self.bodies.values().flat_map(|request| request.points.iter().copied()).collect();
        self.queue = lacking.into_iter().filter(|point| !asked.contains(point)).collect();
        if self.target != Some(tip.point.hash) {
            let before = self.lowest_missing(inputs.chain);
            self.target = Some(tip.point.hash);
            // One more header on the same chain is no progress. Otherwise a forger could keep us waiting with a header now and then.
            if self.lowest_missing(inputs.chain) != before {
                self.progress_at = now;
            }
        }
    }

    /// The blocks up to `tip` whose bodies sync has to fetch now, lowest first.
    pub(super) fn bodies_to_fetch(
        &mut self,
        now: Monotonic,
        tip: &Entry,
        inputs: &SyncInputs,
    ) -> Vec<Point> {
        let mut lacking = inputs.chain.lacking(tip);
        // The messages of a single new block are mostly in the mempool, and the relay completes it from there. We fetch its
        // body only when that takes too long.
        if lacking.len() == 1
            && !tip.proven
            && (inputs.relay.is_pending(&tip.point.hash) || now.since(tip.seen) < PATIENCE_MS)
        {
            self.due = self.due.min(now.plus(PATIENCE_MS));
            lacking.clear();
        }
        lacking
    }

    /// The lowest block on the way to the target whose body is missing.
    fn lowest_missing(&self, chain: &Chain) -> Option<Point> {
        chain.lacking(chain.entry(&self.target?)?).first().copied()
    }

    /// When the target counts as stalled, unless a body comes before.
    pub(super) fn stalls_at(&self) -> Option<Monotonic> {
        self.target.map(|_| self.progress_at.plus(2 * self.answer_ms))
    }

    /// If no body has come for a while, the lowest one that is missing counts as stalled, and other chains come first.
    pub(super) fn check_stall(&mut self, now: Monotonic, inputs: &SyncInputs) {
        self.stalled.retain(|_, at| now.since(*at) < STALLED_MS);
        if self.stalls_at().is_none_or(|at| now < at) {
            return;
        }
        self.progress_at = now;
        if let Some(point) = self.lowest_missing(inputs.chain) {
            if self.stalled.len() >= STALLED_MAX {
                self.stalled.pop_first();
            }
            self.stalled.insert(point.hash, now);
            self.queue.clear();
        }
    }
}
