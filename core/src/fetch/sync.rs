//! Catching up: fetching blocks that other peers have and we lack (`docs/protocol.md` §12).
//!
//! In daily life sync has little to do. New blocks are announced (`relay.rs`), and one that we lack usually comes by itself
//! a moment later. Sync is for a node that was away, that is new, or that finds itself on another fork than its peers.
//!
//! Any peer can claim any tip. So we fetch what is cheap to check first, and believe nothing but what we have checked:
//!
//! 1. Certificates are fetched before everything else, by `certificates/fetch.rs`.
//! 2. Then the headers up to the next sealed block that we lack, which its hash proves (`segments.rs`).
//! 3. When no sealed block is missing, a peer that shows a better tip is asked where its chain leaves ours, and for the
//!    headers from there on (`headers.rs`). Each is checked, and their weight shows whether the chain really is better.
//! 4. Bodies towards the best of these chains come from several peers at once (`bodies.rs`). Nobody may have them, so members that
//!    are on another chain are asked for that one meanwhile (`other_chains.rs`).
//!
//! Headers are asked from one peer at a time, and each body from one peer, so little is fetched twice unless somebody is
//! late. A peer that promised a chain and does not have it, or sends what is provably wrong, is banned. One that is late
//! is not asked for a while, and less likely to be asked later: `peers/reliability.rs` draws whom to ask.
//!
//! The block that has a prepare quorum may be on nobody's best chain. Its headers are fetched apart from all this (`ancestors.rs`).

mod ancestors;
mod bodies;
mod headers;
mod other_chains;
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

/// Headers may be this far ahead of our chain. Then no more are asked for until their bodies have come.
pub const WINDOW_MAX: usize = INCOMPLETE_MAX / 2;
/// Answer times for which a header request waits for the bodies of its headers. Then it ends, even if bodies are still coming: nobody
/// else is asked for headers meanwhile, and the peer could send them one by one. The bodies that have come are kept.
const PAUSE_MAX: u64 = 4;
/// A single new block usually comes by itself, with header and messages. Sync waits this long before it fetches one.
const PATIENCE_MS: u64 = 1_000;
/// Answer times after which a peer is asked again about a tip that it still shows. The headers that it sent may have left our tree
/// since, because there were too many without bodies, and a network that stands still shows no new tip.
const LOOK_AGAIN: u64 = 4;
/// While bodies are fetched, each look at the chain walks through a whole window of headers. A peer may send a thousand tips a
/// second, so new tips then cause a look only this often.
const TIP_PAUSE_MS: u64 = 100;
/// The span over which the rate of blocks is measured.
const RATE_MS: u64 = 10_000;

/// What has been asked from whom, and what is still to be asked.
pub(crate) struct Sync {
    /// How long an answer may take.
    answer_ms: u64,
    /// How many peers may be asked for bodies at once.
    asked_max: usize,
    next_request: u32,
    headers: Option<HeaderRequest>,
    /// Draws whom to ask for headers.
    lottery: Lottery,
    ancestors: AncestorSearch,
    bodies: BTreeMap<PeerId, BodyRequest>,
    /// Bodies to ask for, lowest first. They lead to `target`.
    queue: VecDeque<Point>,
    /// Whether a peer has left bodies undelivered since we last drew at random whom to ask first.
    was_let_down: bool,
    /// The sync target: the tip of the chain whose bodies are being fetched.
    target: Option<BlockHash>,
    /// When a body came, or we turned to a chain that lacks another one.
    progress_at: Monotonic,
    /// Blocks whose bodies nobody delivers, and when we gave up on each. Chains that need them come after all others.
    stalled: BTreeMap<BlockHash, Monotonic>,
    /// Peers that are not asked until then.
    passed_over: BTreeMap<PeerId, Monotonic>,
    /// Proven points of a long segment, against which its headers are checked when they come again (`segments.rs`).
    skeleton: Vec<Point>,
    /// Peers that do not have the bodies that lead to this target.
    lacks: BTreeMap<PeerId, Option<BlockHash>>,
    /// The tip about which each peer was asked last, and when, so that it is not asked about the same one all the time.
    looked_at: BTreeMap<PeerId, (BlockHash, Monotonic)>,
    /// Since when a peer shows a tip that we do not know.
    unknown_since: BTreeMap<PeerId, (BlockHash, Monotonic)>,
    /// Whether blocks are being fetched or applied.
    running: bool,
    /// Whether a peer has refused a request since bodies last came.
    pub(crate) is_refused: bool,
    /// Whether a note has said that blocks are missing.
    is_told: bool,
    /// Heights reached lately, for the rate.
    reached: VecDeque<(Monotonic, u64)>,
    /// When `tick` last looked at the chain, and when it has something to do next.
    ticked_at: Monotonic,
    due: Monotonic,
}

/// The parts of the node that sync reads.
pub(crate) struct SyncInputs<'a> {
    pub chain: &'a Chain,
    pub relay: &'a Relay,
}

impl Sync {
    /// Nothing asked yet.
    pub fn new(slot_ms: u64, asked_max: usize) -> Sync {
        Sync {
            answer_ms: answer_ms(slot_ms),
            asked_max,
            next_request: 0,
            headers: None,
            lottery: Lottery::new(answer_ms(slot_ms)),
            ancestors: AncestorSearch::default(),
            bodies: BTreeMap::new(),
            queue: VecDeque::new(),
            was_let_down: false,
            target: None,
            progress_at: Monotonic(0),
            stalled: BTreeMap::new(),
            passed_over: BTreeMap::new(),
            skeleton: Vec::new(),
            lacks: BTreeMap::new(),
            looked_at: BTreeMap::new(),
            unknown_since: BTreeMap::new(),
            running: false,
            is_refused: false,
            is_told: false,
            reached: VecDeque::new(),
            ticked_at: Monotonic(0),
            due: Monotonic(0),
        }
    }

    /// Nothing asked any more, since the chain is another one. Late answers are not taken for those to new requests.
    pub fn after(before: &Sync) -> Sync {
        let (answer_ms, next_request) = (before.answer_ms, before.next_request);
        Sync {
            answer_ms,
            next_request,
            lottery: Lottery::new(answer_ms),
            ..Sync::new(0, before.asked_max)
        }
    }

    /// Something has changed that sync depends on: the next `tick` looks at everything again.
    pub fn wake(&mut self) {
        self.due = Monotonic(0);
    }

    /// The tip of a peer has changed: it may have the bodies now that it lacked.
    pub fn tip_moved(&mut self, peer: PeerId) {
        self.lacks.remove(&peer);
        let pause_ms = if self.target.is_some() { TIP_PAUSE_MS } else { 0 };
        self.due = self.due.min(self.ticked_at.plus(pause_ms));
    }

    /// When `tick` has something to do next.
    pub fn due(&self) -> Monotonic {
        self.due
    }

    /// Whether blocks are being fetched.
    pub fn is_running(&self) -> bool {
        self.running
    }

    /// A peer sends headers, as the answer to the request with this number. Returns whether we have asked for them. An error is the
    /// peer's fault.
    pub fn headers(
        &mut self,
        ctx: &mut EventContext,
        (from, number): (PeerId, u32),
        headers: &[SignedHeader],
        chain: &mut Chain,
    ) -> Result<bool, ByeReason> {
        if self.ancestors.end_request(from, number) {
            self.take_ancestors(ctx, (from, headers), chain)?;
            return Ok(true);
        }
        Ok(self.keep_headers(ctx.now.mono, from, number, headers))
    }

    /// A peer answers that it lacks what we asked for. The number belongs to one request at most, which may be of any kind.
    pub fn gone(&mut self, now: Now, (from, number): (PeerId, u32), peers: &mut Peers) {
        self.is_refused = true;
        self.headers_gone(now, from, number);
        self.ancestors_gone(now.mono, from, number);
        self.bodies_gone(now.mono, peers, from, number);
    }

    /// A peer is gone: what it owed is asked from others. Returns whether it owed an answer.
    pub fn disconnected(&mut self, peer: PeerId) -> bool {
        self.passed_over.remove(&peer);
        self.lacks.remove(&peer);
        self.looked_at.remove(&peer);
        self.unknown_since.remove(&peer);
        let headers = self.headers.take_if(|request| request.peer == peer);
        let mut owes = headers.is_some_and(|request| request.is_open());
        if let Some(request) = self.bodies.remove(&peer) {
            self.requeue(request);
            owes = true;
        }
        self.wake();
        owes
    }

    /// Asks for what is due.
    pub fn tick(&mut self, ctx: &mut EventContext, inputs: &SyncInputs, peers: &mut Peers) {
        let now = ctx.now.mono;
        if now < self.due {
            return;
        }
        (self.ticked_at, self.due) = (now, now.plus(60_000));
        self.passed_over.retain(|_, until| *until > now);
        self.pass_over_late(now, peers);
        // Before the headers: once the target is stalled, lighter chains are worth a question again.
        self.check_stall(now, inputs);
        self.ask_headers(ctx, inputs, peers);
        self.ask_ancestors(ctx, inputs.chain, peers);
        self.ask_bodies(ctx, inputs, peers);
        self.measure(ctx, inputs);
        let deadlines = self.bodies.values().map(|request| request.sent.plus(self.answer_ms));
        let headers = self.headers_deadline();
        let retries = self.passed_over.values().copied();
        let next = deadlines.chain(headers).chain(retries).chain(self.stalls_at()).min();
        self.due = next.map_or(self.due, |next| self.due.min(next));
    }

    /// How far we are, for people. The caller knows whether we are behind, and for how long nothing has moved.
    pub fn status(&self, chain: &Chain, behind: bool, still_ms: u64) -> SyncStatus {
        let sealed = chain.awaits_seal().then(|| chain.awaited_seal().height.0);
        let target = chain.best_incomplete().map(|entry| entry.point.height.0).max(sealed);
        let rate = match (self.reached.front(), self.reached.back()) {
            (Some((since, from)), Some((until, to))) if until > since => {
                Some(to.saturating_sub(*from) * 1000 / until.since(*since))
            }
            _ => None,
        };
        let rate = rate.filter(|_| self.running);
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
            refused: behind && self.is_refused,
        }
    }

    /// Whether a peer may have a chain better than ours that we do not know.
    fn is_of_interest(
        &mut self,
        ctx: &EventContext,
        peer: PeerId,
        tip: &Tip,
        inputs: &SyncInputs,
    ) -> bool {
        // The peer has a newer seal than we. Its certificate comes first, and may change which chain is the best.
        if tip.seal.index > inputs.chain.certified_index() {
            return false;
        }
        // We compare with our own chain, and not with the target: the bodies of that one may never come.
        let theirs = ChainWeight::new(tip.weight, &tip.point);
        let is_lighter = theirs < inputs.chain.tip().chain_weight();
        // After a jump our weights are only as true as the peers that told them, so a tip that seems lighter is looked at, too.
        let is_unsealed = tip.point.height > inputs.chain.adopted().height;
        // So it is under rules 2, where the weight of proven headers can be off.
        let is_off = || inputs.chain.has_rules_2() || Floor::of(&ctx.db).is_weight_borrowed;
        let may_be_better = !is_lighter || is_unsealed && is_off();
        if !may_be_better || inputs.chain.knows(&tip.point, &ctx.db) {
            self.unknown_since.remove(&peer);
            return false;
        }
        let now = ctx.now.mono;
        let since = match self.unknown_since.get(&peer) {
            Some((hash, since)) if *hash == tip.point.hash => *since,
            _ => {
                self.unknown_since.insert(peer, (tip.point.hash, now));
                now
            }
        };
        // A peer that is one block ahead is the daily case, and its block will be announced to us. So we wait a little.
        let far = tip.point.height.0 > inputs.chain.tip().point.height.0 + 1;
        let ready_at = if far { since } else { since.plus(PATIENCE_MS) };
        if ready_at > now {
            self.due = self.due.min(ready_at);
        }
        ready_at <= now
    }

    fn look_again_ms(&self) -> u64 {
        LOOK_AGAIN * self.answer_ms
    }

    /// The peer is not asked for a while, because it was late or had nothing new.
    fn pass_over(&mut self, peer: PeerId, now: Monotonic) {
        self.passed_over.insert(peer, now.plus(2 * self.answer_ms));
    }

    fn pass_over_late(&mut self, now: Monotonic, peers: &mut Peers) {
        let answer_ms = self.answer_ms;
        let late = |sent: Monotonic| now.since(sent) >= answer_ms;
        if self.headers_deadline().is_some_and(|at| now >= at) {
            if let Some(request) = self.headers.take() {
                peers.failed(request.peer);
                self.looked_at.remove(&request.peer);
                self.pass_over(request.peer, now);
            }
        }
        let late: Vec<PeerId> = self
            .bodies
            .iter()
            .filter(|(_, request)| late(request.sent))
            .map(|(peer, _)| *peer)
            .collect();
        for peer in late {
            peers.failed(peer);
            self.pass_over(peer, now);
            if let Some(request) = self.bodies.remove(&peer) {
                self.requeue(request);
            }
        }
    }

    fn request_number(&mut self) -> u32 {
        self.next_request = self.next_request.wrapping_add(1);
        self.next_request
    }

    fn measure(&mut self, ctx: &mut EventContext, inputs: &SyncInputs) {
        let behind = !self.queue.is_empty() || !self.bodies.is_empty() || inputs.chain.has_work();
        let now = ctx.now.mono;
        let height = inputs.chain.tip().point.height.0;
        if behind != self.running {
            self.running = behind;
            self.reached.clear();
        }
        // After a seal the chain has work for a moment, although no block is missing.
        if !behind && std::mem::take(&mut self.is_told) {
            ctx.out.note(Note::SyncFinished);
        } else if behind && !self.is_told {
            if let Some(missing) = inputs.chain.best_incomplete() {
                ctx.out.note(Note::SyncStarted { target: missing.point.height.0 });
                self.is_told = true;
            }
        }
        if behind {
            let since = |at: &Monotonic| now.since(*at);
            if self.reached.back().is_none_or(|(at, _)| since(at) >= 500) {
                self.reached.push_back((now, height));
            }
            while self.reached.front().is_some_and(|(at, _)| since(at) > RATE_MS) {
                self.reached.pop_front();
            }
        }
    }
}
