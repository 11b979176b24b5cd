//! Fetching bodies: the messages of blocks whose headers are here.
//!
//! The chain says which chain is worth fetching (`Chain::sync_target`). Its missing bodies stand in
//! a queue, lowest first, and each idle peer is asked for the next range of them. What a peer does
//! not deliver goes back to the front of the queue, for another one.
//!
//! A forger can show the header of a better chain and keep its body back. Nobody can deliver it
//! then, and we must not wait for ever. So when no body comes for a while, this chain counts as
//! *stalled*, and others are fetched first (`check_stall`). An honest chain can stall, too, when
//! our line is down for some seconds. So stalled chains take turns, whatever they weigh.
//!
//! The target is chosen by the weight of its headers, and that alone is not enough. After an
//! outage, a hostile juror can sign ever new chains through the missed slots, all heavier than the
//! honest one, and keep their bodies back. One of them would always be the target. Honest nodes on
//! different forks would never come together, and nothing would be sealed.
//!
//! But an honest member has all the bodies of the chain that it shows. So beside the target we ask
//! one member at a time for its own chain, if that is better than ours. The member is drawn at
//! random, because weights and failure scores can both be made to look good. We need the headers of
//! its chain first. `headers.rs` fetches them, and `Lottery` sees to it that each member gets a
//! turn there.
//!
//! We do not ask each peer only for its own chain, because a single target spreads a long catch-up
//! over many peers, and lets the prepared block come first.
//!
//! Bodies are requested by point, not as ranges of blocks, so no header travels twice and no other
//! fork arrives by mistake. A newcomer should download at most 1.1 times the chain's bytes.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::{RELAY_GRACE_MS, Sync, SyncInputs};
use crate::blocks::chain::{Chain, Entry};
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::note::Note;
use crate::contract::tables::Overlay;
use crate::fetch::serve::ANSWER_BYTES_MAX;
use crate::p2p::peers::{Peer, Peers};
use crate::rules::refusal::Refusal;
use crate::types::checkpoint::MANY_MEMBERS;
use crate::types::clock::Monotonic;
use crate::types::codec;
use crate::types::hash::BlockHash;
use crate::types::message::PeerMessage;
use crate::types::point::Point;
use crate::types::tx::Tx;

/// Bodies asked from one peer at once: few enough that a slow peer holds up little.
pub(crate) const BODIES_PER_REQUEST_MAX: usize = 64;
/// The same among thousands, whose heartbeats make 20 blocks nearly a megabyte. An answer is in
/// memory four times while it is stored.
const LARGE_BODIES_PER_REQUEST_MAX: usize = 20;
/// How long a stalled chain comes after all others.
const STALLED_CHAIN_PENALTY_MS: u64 = 120_000;
/// Stalled chains that are remembered: as many as the tree may have tips.
const STALLED_CHAINS_MAX: usize = 64;

/// A request for bodies that a peer has not answered yet.
#[derive(Debug)]
pub(crate) struct BodyRequest {
    pub sent: Monotonic,
    pub number: u32,
    points: Vec<Point>,
    purpose: BodyRequestPurpose,
}

/// Why bodies were requested.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BodyRequestPurpose {
    /// The bodies lead to this sync target, which may have been replaced since.
    Target(Option<BlockHash>),
    /// The bodies are on another chain than the sync target's.
    OtherChain,
}

impl Sync {
    /// Asks idle peers for the next bodies: all that may have them, up to
    /// `parallel_body_requests_max` at once.
    pub(super) fn ask_bodies(
        &mut self,
        ctx: &mut EventContext,
        inputs: &SyncInputs,
        peers: &mut Peers,
    ) {
        self.plan_body_requests(ctx, inputs);
        self.ask_bodies_of_other_chain(ctx, inputs, peers);

        let count_max = if inputs.voter_count > MANY_MEMBERS {
            LARGE_BODIES_PER_REQUEST_MAX
        } else {
            BODIES_PER_REQUEST_MAX
        };
        let Some(lowest) = self.bodies_to_request.front().copied() else { return };
        for (peer, height) in self.peers_in_asking_order(&lowest, peers) {
            if self.bodies.len() >= self.parallel_body_requests_max {
                break;
            }
            let count = self
                .bodies_to_request
                .iter()
                .take(count_max)
                .take_while(|point| point.height.0 <= height)
                .count();
            if count == 0 {
                continue;
            }
            let points = self.bodies_to_request.drain(..count).collect();
            self.request_bodies(ctx, peer, points, BodyRequestPurpose::Target(self.target));
        }
    }

    /// Sends a request to an idle peer, and notes it.
    pub(super) fn request_bodies(
        &mut self,
        ctx: &mut EventContext,
        peer: PeerId,
        points: Vec<Point>,
        purpose: BodyRequestPurpose,
    ) {
        debug_assert!(!self.bodies.contains_key(&peer), "one request for bodies per peer");
        let number = self.next_request_number();
        ctx.out.send(peer, PeerMessage::WantBodies { request: number, points: points.clone() });
        self.bodies.insert(peer, BodyRequest { sent: ctx.now.mono, number, points, purpose });
    }

    /// Whether a peer can be asked for bodies now: it owes us none, and has not just failed us.
    fn can_ask_for_bodies(&self, peer: &Peer) -> bool {
        !self.bodies.contains_key(&peer.id) && !self.backoff.contains(peer.id)
    }

    /// Lists the peers that we can ask for bodies now, in the order in which to ask them, each with
    /// the height of its tip. `lowest` is the first block in the queue.
    ///
    /// The order matters because the first peer is asked for that block, and no later block can be
    /// applied without it. Members come before strangers. After that, a lower failure score comes
    /// first, and then a higher tip.
    ///
    /// A hostile member can get to the front of that list: it can claim any height, and lower its
    /// score by answering easy requests. Two of them could then pass the lowest range to and fro,
    /// and deliver one body each time. So after a peer has left bodies undelivered, a member drawn
    /// at random goes first.
    fn peers_in_asking_order(&mut self, lowest: &Point, peers: &mut Peers) -> Vec<(PeerId, u64)> {
        let mut idle: Vec<(&Peer, u64)> = peers
            .ready()
            .filter(|peer| self.can_ask_for_bodies(peer))
            .filter(|peer| self.target_lacked_by_peer.get(&peer.id) != Some(&self.target))
            .filter_map(|peer| Some((peer, peer.tip?.point.height.0)))
            .filter(|(_, height)| *height >= lowest.height.0)
            .collect();

        let has_direct_source = peers.masternodes().any(|peer| {
            peers.is_reliable_and_direct(peer)
                && !self.backoff.contains(peer.id)
                && self.target_lacked_by_peer.get(&peer.id) != Some(&self.target)
                && peer.tip.is_some_and(|tip| tip.point.height >= lowest.height)
        });
        idle.retain(|(peer, _)| peer.relayed.is_none() || !has_direct_source);

        idle.sort_by_key(|(peer, height)| {
            (!peer.masternode, peers.failure_score(peer), Reverse(*height), peer.id)
        });
        let members = idle.iter().filter(|(peer, _)| peer.masternode).count();
        let mut idle: Vec<_> = idle.into_iter().map(|(peer, height)| (peer.id, height)).collect();

        if members > 1 && self.had_undelivered_bodies {
            self.had_undelivered_bodies = false;
            let drawn = peers.draw_evenly(members);
            idle.swap(0, drawn);
        }
        idle
    }

    /// A peer sends bodies, in the order in which they were asked for. Returns whether they were
    /// asked for at all. An error is the peer's fault.
    pub(crate) fn on_bodies(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        number: u32,
        bodies: &[Vec<Tx>],
        peers: &mut Peers,
        chain: &mut Chain,
    ) -> Result<bool, Refusal> {
        // An answer may come after we have given up waiting for it: that is no fault, but another
        // peer has been asked by now.
        let Some(mut request) = self.take_body_request(from, number) else { return Ok(false) };
        self.wake();
        self.was_refused_by_peer = false;
        if request.purpose != BodyRequestPurpose::OtherChain {
            self.last_progress_at = ctx.now.mono;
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

        let is_complete = bodies.len() >= request.points.len()
            || codec::encoded_len(&bodies) >= ANSWER_BYTES_MAX / 2;
        if !is_complete {
            // There was room for more in the answer, so the peer does not have the rest.
            self.note_missing_bodies(ctx.now.mono, from, request.purpose);
        }
        peers.rate(from, is_complete, took_ms, self.answer_timeout_ms);

        request.points.drain(..bodies.len().min(request.points.len()));
        self.requeue(request);
        Ok(true)
    }

    /// The peer answers that it does not have these bodies, or not any more. That may be no fault.
    /// But a peer that always says so, and shows a new tip each time, would be asked again and
    /// again for the lowest bodies, for which all others wait. So it counts as a failure.
    pub(super) fn on_bodies_not_found(
        &mut self,
        now: Monotonic,
        peers: &mut Peers,
        from: PeerId,
        number: u32,
    ) {
        let Some(request) = self.take_body_request(from, number) else { return };
        self.note_missing_bodies(now, from, request.purpose);
        peers.failed(from);
        self.requeue(request);
        self.wake();
    }

    fn take_body_request(&mut self, peer: PeerId, number: u32) -> Option<BodyRequest> {
        if self.bodies.get(&peer)?.number != number {
            return None;
        }
        self.bodies.remove(&peer)
    }

    /// Notes that a peer does not have what we asked for, so that it is not asked for the same
    /// again at once.
    fn note_missing_bodies(&mut self, now: Monotonic, peer: PeerId, purpose: BodyRequestPurpose) {
        match purpose {
            // Only towards this target: the peer may be on another fork, and have all bodies there.
            BodyRequestPurpose::Target(target) => {
                self.target_lacked_by_peer.insert(peer, target);
            }
            BodyRequestPurpose::OtherChain => {
                self.backoff.on_useless_answer(peer, now, self.answer_timeout_ms);
            }
        }
    }

    /// Puts what a peer has not delivered back into the queue.
    pub(super) fn requeue(&mut self, request: BodyRequest) {
        if !request.points.is_empty() {
            self.had_undelivered_bodies = true;
        }
        if request.purpose != BodyRequestPurpose::Target(self.target) {
            // The target has changed. If it needs these bodies too, `plan_body_requests` finds
            // them.
            return;
        }
        for point in request.points.into_iter().rev() {
            self.bodies_to_request.push_front(point);
        }
        self.bodies_to_request.make_contiguous().sort_by_key(|point| point.height);
    }

    /// Chooses the target, and fills the queue with the bodies that are missing on the way there.
    fn plan_body_requests(&mut self, ctx: &EventContext, inputs: &SyncInputs) {
        let now = ctx.now.mono;
        let target =
            inputs.chain.sync_target(|point| self.stalled.get(&point.hash).copied(), &ctx.db);
        let Some(tip) = target else {
            self.bodies_to_request.clear();
            self.target = None;
            return;
        };
        if self.target == Some(tip.point.hash) && !self.bodies_to_request.is_empty() {
            return;
        }

        let lacking = self.bodies_to_fetch(now, tip, inputs);
        let asked: BTreeSet<Point> =
            self.bodies.values().flat_map(|request| request.points.iter().copied()).collect();
        self.bodies_to_request =
            lacking.into_iter().filter(|point| !asked.contains(point)).collect();

        if self.target != Some(tip.point.hash) {
            let before = self.lowest_missing_body(inputs.chain);
            self.target = Some(tip.point.hash);
            // One more header on the same chain is no progress. Otherwise a forger could keep us
            // waiting with a header now and then.
            if self.lowest_missing_body(inputs.chain) != before {
                self.last_progress_at = now;
            }
        }
    }

    /// The blocks up to `tip` whose bodies sync has to fetch now, lowest first.
    fn bodies_to_fetch(&mut self, now: Monotonic, tip: &Entry, inputs: &SyncInputs) -> Vec<Point> {
        let mut lacking = inputs.chain.lacking(tip);
        // The messages of a single new block are mostly in the mempool, and the relay completes it
        // from there. We fetch its body only when that takes too long.
        if lacking.len() == 1
            && !tip.proven
            && (inputs.relay.is_pending(&tip.point.hash) || now.since(tip.seen) < RELAY_GRACE_MS)
        {
            self.due = self.due.min(now.plus(RELAY_GRACE_MS));
            lacking.clear();
        }
        lacking
    }

    /// The lowest block on the way to the target whose body is missing.
    fn lowest_missing_body(&self, chain: &Chain) -> Option<Point> {
        let target = chain.entry(&self.target?)?;
        chain.lacking(target).first().copied()
    }

    /// When the target counts as stalled, unless a body comes before.
    pub(super) fn stalls_at(&self) -> Option<Monotonic> {
        self.target.is_some().then(|| self.last_progress_at.plus(2 * self.answer_timeout_ms))
    }

    /// If no body has come for a while, the lowest one that is missing counts as stalled, and other
    /// chains come first.
    pub(super) fn check_stall(&mut self, now: Monotonic, inputs: &SyncInputs) {
        self.stalled.retain(|_, at| now.since(*at) < STALLED_CHAIN_PENALTY_MS);
        if self.stalls_at().is_none_or(|at| now < at) {
            return;
        }
        self.last_progress_at = now;
        if let Some(point) = self.lowest_missing_body(inputs.chain) {
            if self.stalled.len() >= STALLED_CHAINS_MAX {
                self.stalled.pop_first();
            }
            self.stalled.insert(point.hash, now);
            self.bodies_to_request.clear();
        }
    }

    /// Asks a member for the lowest bodies that we lack of its own chain, unless such a request is
    /// open already.
    fn ask_bodies_of_other_chain(
        &mut self,
        ctx: &mut EventContext,
        inputs: &SyncInputs,
        peers: &mut Peers,
    ) {
        let chain = inputs.chain;
        let is_open =
            self.bodies.values().any(|request| request.purpose == BodyRequestPurpose::OtherChain);
        // While a sealed block is missing, no other chain matters.
        if is_open || self.bodies.len() >= self.parallel_body_requests_max || chain.awaits_seal() {
            return;
        }

        let members = peers.ready().filter(|peer| peer.masternode && self.can_ask_for_bodies(peer));
        let offers: Vec<_> = members
            .filter_map(|peer| Some((peer.id, self.tip_to_fetch(peer, chain, &ctx.db)?)))
            .collect();
        if offers.is_empty() {
            return;
        }

        let target = self.target.and_then(|target| chain.entry(&target));
        let towards_target = target.map_or(Vec::new(), |target| chain.lacking(target));
        let mut others = Vec::new();
        for (peer, end) in offers {
            let lacking = self.bodies_to_fetch(ctx.now.mono, end, inputs);
            // If the highest missing body leads to the target, the queue has them all.
            if lacking.last().is_some_and(|highest| !towards_target.contains(highest)) {
                others.push((peer, lacking));
            }
        }

        if !others.is_empty() {
            let drawn = peers.draw_evenly(others.len());
            let (peer, mut points) = others.swap_remove(drawn);
            points.truncate(BODIES_PER_REQUEST_MAX);
            self.request_bodies(ctx, peer, points, BodyRequestPurpose::OtherChain);
        }
    }

    /// The last header that we have of a peer's chain, if that chain lacks bodies, is worth
    /// fetching, and is not the target.
    fn tip_to_fetch<'a>(&self, peer: &Peer, chain: &'a Chain, db: &Overlay) -> Option<&'a Entry> {
        // If its request for headers waits for bodies, those are the ones that we need. We may not
        // have its tip yet.
        let paused_at = match &self.headers {
            Some(request) if request.peer == peer.id => request.paused_at(),
            _ => None,
        };
        let last_header = match paused_at {
            Some(point) => point,
            None => peer.tip?.point,
        };
        let end = chain.entry(&last_header.hash)?;
        if end.full || self.target == Some(last_header.hash) {
            return None;
        }

        // A long chain comes a window at a time, and its first window may be lighter than ours. We
        // learn whether the whole is better only if we fetch these bodies, and so make room for the
        // next headers.
        (paused_at.is_some() || chain.is_better_than_ours(end, db)).then_some(end)
    }
}
