//! Catching up: fetching blocks that other peers have and we lack (`docs/protocol.md` §12).
//!
//! In daily life sync has little to do. New blocks are announced (`relay.rs`), and one that we lack
//! usually comes by itself a moment later. Sync is for a node that was away, that is new, or that
//! finds itself on another fork than its peers.
//!
//! Any peer can claim any tip. So we fetch what is cheap to check first, and believe nothing but
//! what we have checked:
//!
//! 1. Certificates are fetched before everything else, by `certificates/fetch.rs`.
//! 2. Then the headers up to the next sealed block that we lack, which its hash proves
//!    (`segments.rs`).
//! 3. When no sealed block is missing, a peer that shows a better tip is asked where its chain
//!    leaves ours, and for the headers from there on (`headers.rs`). Each is checked, and their
//!    weight shows whether the chain really is better.
//! 4. Bodies towards the best of these chains come from several peers at once (`bodies.rs`). Nobody
//!    may have them, so members that are on another chain are asked for that one meanwhile.
//!
//! Headers are asked from one peer at a time, and each body from one peer, so little is fetched
//! twice unless somebody is late. A peer that sends what is provably wrong is banned. One that is
//! late, or lacks the chain that it has shown, may be honest: a seal can take its blocks away at
//! any moment. It is not asked for a while, and less likely to be asked later:
//! `peers/reliability.rs` draws whom to ask.
//!
//! The block that has a prepare quorum may be on nobody's best chain. Its headers are fetched apart
//! from all this (`ancestors.rs`).

mod ancestors;
mod bodies;
mod headers;
mod segments;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};

use crate::blocks::chain::{Chain, INCOMPLETE_MAX};
use crate::blocks::relay::Relay;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::note::Note;
use crate::contract::pruned::Floor;
use crate::contract::status::SyncStatus;
use crate::finality::backoff::Backoff;
use crate::p2p::peers::{Lottery, Peers, answer_ms};
use crate::rules::chain::ChainWeight;
use crate::types::clock::{Monotonic, Now};
use crate::types::hash::BlockHash;
use crate::types::header::SignedHeader;
use crate::types::message::{ByeReason, Tip};
use crate::types::point::Point;

use ancestors::AncestorSearch;
use bodies::BodyRequest;
use headers::HeaderRequest;

/// Headers may be this far ahead of our chain. Then no more are asked for until their bodies have
/// come.
pub const WINDOW_MAX: usize = INCOMPLETE_MAX / 2;
/// How long a header request waits for bodies, in multiples of `answer_timeout_ms`. Nobody else is
/// asked for headers meanwhile, so it ends even while a peer still sends bodies one by one.
const BODY_WAIT_TIMEOUT_FACTOR: u64 = 4;
/// A single new block usually comes by itself, with header and messages. Sync waits this long
/// before it fetches one.
const RELAY_GRACE_MS: u64 = 1_000;
/// After this many times `answer_timeout_ms`, a peer is asked again about an unchanged tip. Its
/// headers may have been trimmed from our tree, and a stalled network shows no new tip.
const ASK_AGAIN_TIMEOUT_FACTOR: u64 = 4;
/// While bodies are fetched, each look at the chain walks through a whole window of headers. A peer
/// may send a thousand tips a second, so new tips then cause a look only this often.
const TIP_CHECK_INTERVAL_MS: u64 = 100;
/// The span over which the rate of blocks is measured.
const BLOCK_RATE_WINDOW_MS: u64 = 10_000;
/// The least time between two samples of our height, from which that rate is computed.
const HEIGHT_SAMPLE_INTERVAL_MS: u64 = 500;

/// Fetches the headers and bodies that peers have and we lack.
pub(crate) struct Sync {
    /// How long an answer may take.
    answer_timeout_ms: u64,
    /// How many peers may be asked for bodies at once.
    parallel_body_requests_max: usize,
    last_request_number: u32,
    headers: Option<HeaderRequest>,
    /// Draws whom to ask for headers.
    peer_lottery: Lottery,
    ancestors: AncestorSearch,
    bodies: BTreeMap<PeerId, BodyRequest>,
    /// Bodies to ask for, lowest first. They lead to `target`.
    bodies_to_request: VecDeque<Point>,
    /// Whether a peer has left bodies undelivered since we last drew at random whom to ask first.
    had_undelivered_bodies: bool,
    /// The sync target: the tip of the chain whose bodies are being fetched.
    target: Option<BlockHash>,
    /// When a body for the target last arrived, or a new target changed the lowest missing body.
    last_progress_at: Monotonic,
    /// Blocks whose bodies nobody delivers, and when we gave up on each. Chains that need them come
    /// after all others.
    stalled: BTreeMap<BlockHash, Monotonic>,
    backoff: Backoff,
    /// Proven points of a long segment, against which its headers are checked when they come again
    /// (`segments.rs`).
    skeleton: Vec<Point>,
    /// For each peer that lacked bodies, the sync target for which we had asked it.
    target_lacked_by_peer: BTreeMap<PeerId, Option<BlockHash>>,
    /// The tip about which each peer was asked last, and when, so that it is not asked about the
    /// same one all the time.
    asked_tips: BTreeMap<PeerId, (BlockHash, Monotonic)>,
    /// Since when a peer shows a tip that we do not know.
    unknown_tip_since: BTreeMap<PeerId, (BlockHash, Monotonic)>,
    /// Whether blocks are being fetched or applied.
    running: bool,
    /// Whether a peer has refused a request since bodies last came.
    pub(crate) was_refused_by_peer: bool,
    /// Whether `Note::SyncStarted` was emitted, and `Note::SyncFinished` not yet.
    has_reported_start: bool,
    /// Recent samples of our height, oldest first, from which blocks per second are computed.
    height_samples: VecDeque<(Monotonic, u64)>,
    /// When `tick` last looked at the chain.
    ticked_at: Monotonic,
    due: Monotonic,
}

/// The parts of the node that sync reads.
pub(crate) struct SyncInputs<'a> {
    pub chain: &'a Chain,
    pub relay: &'a Relay,
    /// How many voters the newest certificate names. It comes before the blocks.
    pub voter_count: usize,
}

impl Sync {
    pub(crate) fn new(slot_ms: u64, parallel_body_requests_max: usize) -> Sync {
        Sync {
            answer_timeout_ms: answer_ms(slot_ms),
            parallel_body_requests_max,
            last_request_number: 0,
            headers: None,
            peer_lottery: Lottery::new(answer_ms(slot_ms)),
            ancestors: AncestorSearch::default(),
            bodies: BTreeMap::new(),
            bodies_to_request: VecDeque::new(),
            had_undelivered_bodies: false,
            target: None,
            last_progress_at: Monotonic(0),
            stalled: BTreeMap::new(),
            backoff: Backoff::default(),
            skeleton: Vec::new(),
            target_lacked_by_peer: BTreeMap::new(),
            asked_tips: BTreeMap::new(),
            unknown_tip_since: BTreeMap::new(),
            running: false,
            was_refused_by_peer: false,
            has_reported_start: false,
            height_samples: VecDeque::new(),
            ticked_at: Monotonic(0),
            due: Monotonic(0),
        }
    }

    /// A fresh sync for after a jump. Request numbers continue, so late answers are ignored.
    pub(crate) fn restarted(before: &Sync) -> Sync {
        Sync {
            answer_timeout_ms: before.answer_timeout_ms,
            last_request_number: before.last_request_number,
            peer_lottery: Lottery::new(before.answer_timeout_ms),
            ..Sync::new(0, before.parallel_body_requests_max)
        }
    }

    /// Something has changed that sync depends on: the next `tick` looks at everything again.
    pub(crate) fn wake(&mut self) {
        self.due = Monotonic(0);
    }

    /// The tip of a peer has changed: it may have the bodies now that it lacked.
    pub(crate) fn on_tip_moved(&mut self, peer: PeerId) {
        self.target_lacked_by_peer.remove(&peer);
        let pause_ms = if self.target.is_some() { TIP_CHECK_INTERVAL_MS } else { 0 };
        self.due = self.due.min(self.ticked_at.plus(pause_ms));
    }

    /// When `tick` has something to do next.
    pub(crate) fn due(&self) -> Monotonic {
        self.due
    }

    /// Whether blocks are being fetched.
    pub(crate) fn is_running(&self) -> bool {
        self.running
    }

    /// A peer sends headers, as the answer to the request with this number. Returns whether we have
    /// asked for them. An error is the peer's fault.
    pub(crate) fn on_headers(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        number: u32,
        headers: &[SignedHeader],
        chain: &mut Chain,
    ) -> Result<bool, ByeReason> {
        let is_for_ancestors = self.ancestors.end_request(from, number);
        if is_for_ancestors {
            self.on_ancestors(ctx, from, headers, chain)?;
            return Ok(true);
        }
        Ok(self.queue_received_headers(ctx.now.mono, from, number, headers))
    }

    /// A peer answers that it lacks what we asked for. The number belongs to one request at most,
    /// which may be of any kind.
    pub(crate) fn on_not_found(&mut self, now: Now, from: PeerId, number: u32, peers: &mut Peers) {
        self.was_refused_by_peer = true;
        self.on_headers_not_found(now, from, number);
        self.on_ancestors_not_found(now.mono, from, number);
        self.on_bodies_not_found(now.mono, peers, from, number);
    }

    /// Shortens the pause of a peer that was too late. Call it for each answer, before handling it.
    pub(crate) fn on_peer_answered(&mut self, now: Monotonic, peer: PeerId) {
        self.backoff.on_late_answer(peer, now, self.answer_timeout_ms);
        if let Some(expiry) = self.backoff.next_expiry() {
            self.due = self.due.min(expiry);
        }
    }

    /// A peer is gone: what it owed is asked from others. Returns whether it owed an answer.
    pub(crate) fn on_disconnected(&mut self, peer: PeerId) -> bool {
        self.backoff.remove(peer);
        self.ancestors.on_disconnected(peer);
        self.target_lacked_by_peer.remove(&peer);
        self.asked_tips.remove(&peer);
        self.unknown_tip_since.remove(&peer);

        let headers = self.headers.take_if(|request| request.peer == peer);
        let mut owes = headers.is_some_and(|request| request.awaits_answer());
        if let Some(request) = self.bodies.remove(&peer) {
            self.requeue(request);
            owes = true;
        }
        self.wake();
        owes
    }

    /// Expires late requests, and sends the next ones for headers and bodies.
    pub(crate) fn tick(&mut self, ctx: &mut EventContext, inputs: &SyncInputs, peers: &mut Peers) {
        let now = ctx.now.mono;
        if now < self.due {
            return;
        }

        self.ticked_at = now;
        self.due = now.plus(60_000);
        self.backoff.expire(now, inputs.chain.seals().adopted().index);
        self.expire_late_requests(now, peers);
        // Before the headers: once the target is stalled, lighter chains are worth a request again.
        self.check_stall(now, inputs);
        // A chain that has met a breach takes no further block.
        if inputs.chain.breach().is_none() {
            self.ask_headers(ctx, inputs, peers);
            self.ask_ancestors(ctx, inputs.chain, peers);
            self.ask_bodies(ctx, inputs, peers);
        }
        self.track_progress(ctx, inputs);

        let deadlines =
            self.bodies.values().map(|request| request.sent.plus(self.answer_timeout_ms));
        let headers = self.headers_deadline();
        let retries = self.backoff.next_expiry();
        let deadlines = deadlines.chain(headers).chain(retries).chain(self.stalls_at());
        if let Some(earliest) = deadlines.min() {
            self.due = self.due.min(earliest);
        }
    }

    /// The progress of sync for `status`. `still_ms` is how long there has been no progress.
    pub(crate) fn status(&self, chain: &Chain, behind: bool, still_ms: u64) -> SyncStatus {
        let sealed = chain.awaits_seal().then(|| chain.awaited_seal().height.0);
        let target = chain.best_incomplete().map(|entry| entry.point.height.0).max(sealed);

        let rate = match (self.height_samples.front(), self.height_samples.back()) {
            (Some((since, from)), Some((until, to))) if self.running && until > since => {
                Some(to.saturating_sub(*from) * 1000 / until.since(*since))
            }
            _ => None,
        };

        let left = target.map(|target| target.saturating_sub(chain.tip().point.height.0));
        let seconds_left = match (left, rate) {
            (Some(left), Some(rate)) if rate > 0 => Some(left / rate),
            _ => None,
        };

        SyncStatus {
            behind,
            target,
            blocks_per_second: rate,
            seconds_left,
            still_ms,
            refused: behind && self.was_refused_by_peer,
        }
    }

    /// Whether a peer may have a chain better than ours that we do not know.
    fn may_have_better_chain(
        &mut self,
        ctx: &EventContext,
        peer: PeerId,
        tip: &Tip,
        inputs: &SyncInputs,
    ) -> bool {
        // The peer has a newer seal than we. Its certificate comes first, and may change which
        // chain is the best.
        if tip.seal.index > inputs.chain.certified_index() {
            return false;
        }

        // We compare with our own chain, and not with the target: the bodies of that one may never
        // come.
        let theirs = ChainWeight::new(tip.weight, &tip.point);
        let is_lighter = theirs < inputs.chain.tip().chain_weight();
        // A tip that seems lighter may still be better if our weights are wrong.
        let is_unsealed = tip.point.height > inputs.chain.seals().adopted().height;
        let may_be_better = !is_lighter || (is_unsealed && may_weights_be_off(inputs.chain, ctx));
        if !may_be_better || inputs.chain.knows(&tip.point, &ctx.db) {
            self.unknown_tip_since.remove(&peer);
            return false;
        }

        let now = ctx.now.mono;
        let since = match self.unknown_tip_since.get(&peer) {
            Some((hash, since)) if *hash == tip.point.hash => *since,
            _ => {
                self.unknown_tip_since.insert(peer, (tip.point.hash, now));
                now
            }
        };

        // A peer that is one block ahead is the usual case, and its block will be announced to us.
        // So we wait a little.
        let is_far_ahead = tip.point.height.0 > inputs.chain.tip().point.height.0 + 1;
        let ready_at = if is_far_ahead { since } else { since.plus(RELAY_GRACE_MS) };
        if now < ready_at {
            self.due = self.due.min(ready_at);
            return false;
        }
        true
    }

    fn expire_late_requests(&mut self, now: Monotonic, peers: &mut Peers) {
        let answer_ms = self.answer_timeout_ms;
        if self.headers_deadline().is_some_and(|at| now >= at)
            && let Some(request) = self.headers.take()
        {
            peers.failed(request.peer);
            self.abandon_headers(request.peer, now);
            self.backoff.back_off(request.peer, now, answer_ms);
        }

        let late_peers: Vec<PeerId> = self
            .bodies
            .iter()
            .filter(|(_, request)| now.since(request.sent) >= answer_ms)
            .map(|(peer, _)| *peer)
            .collect();
        for peer in late_peers {
            peers.failed(peer);
            self.backoff.back_off(peer, now, answer_ms);
            if let Some(request) = self.bodies.remove(&peer) {
                self.requeue(request);
            }
        }
    }

    fn next_request_number(&mut self) -> u32 {
        self.last_request_number = self.last_request_number.wrapping_add(1);
        self.last_request_number
    }

    /// Reports when sync starts and finishes, and samples our height to measure its speed.
    fn track_progress(&mut self, ctx: &mut EventContext, inputs: &SyncInputs) {
        let behind = !self.bodies_to_request.is_empty()
            || !self.bodies.is_empty()
            || inputs.chain.has_work();
        let now = ctx.now.mono;
        let height = inputs.chain.tip().point.height.0;
        if behind != self.running {
            self.running = behind;
            self.height_samples.clear();
        }

        // After a seal the chain has work for a moment, although no block is missing. That is not
        // reported as a start.
        if !behind && self.has_reported_start {
            ctx.out.note(Note::SyncFinished);
            self.has_reported_start = false;
        } else if behind
            && !self.has_reported_start
            && let Some(missing) = inputs.chain.best_incomplete()
        {
            ctx.out.note(Note::SyncStarted { target: missing.point.height.0 });
            self.has_reported_start = true;
        }

        if behind {
            let samples = &mut self.height_samples;
            if samples.back().is_none_or(|(at, _)| now.since(*at) >= HEIGHT_SAMPLE_INTERVAL_MS) {
                samples.push_back((now, height));
            }
            while samples.front().is_some_and(|(at, _)| now.since(*at) > BLOCK_RATE_WINDOW_MS) {
                samples.pop_front();
            }
        }
    }
}

/// Whether the weights of our own blocks may be wrong. After a jump they are unverified, and under
/// rules 2 those of proven headers can be off.
fn may_weights_be_off(chain: &Chain, ctx: &EventContext) -> bool {
    chain.rule_set().has_idle_rounds() || Floor::of(&ctx.db).is_weight_borrowed
}
