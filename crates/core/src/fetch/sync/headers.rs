//! Fetching headers: which blocks does a peer have that we lack?
//!
//! One peer is asked at a time, and the request goes through these stages ([`HeaderRequestStage`]):
//!
//! 1. `Find`: we ask where the peer's chain leaves ours.
//! 2. `Above`: we ask for the headers that follow from there.
//! 3. `Checking`: the answer is here, and a part of it is checked in each event.
//!
//! Then comes `Above` again for the next headers, until the peer has no more. When too many headers
//! are ahead of our chain, the request is `WindowFull`: it waits until their bodies have come, but
//! only for a while.
//!
//! Usually the request ends with the peer's last header. But hostile members can fill the tree with
//! heavy chains. The headers of the next peer would then push out the honest ones that we have just
//! fetched, each time before we have asked for their bodies. So if a tip that a member shows had to
//! leave the tree since the last certificate (`Chain::was_overfull`), a member's request is `Ended`
//! after its last header: it waits a while for their bodies, too, and nobody else is asked for
//! headers meanwhile.
//!
//! Headers up to a certified block are fetched with the same request, but checked in another way
//! (`segments.rs`).
//!
//! We do not always wait for the bodies, because one withheld body would hold up all headers. Nor
//! does each member get a fixed share of the tree, because an honest chain may exceed that share.

use std::collections::VecDeque;
use std::rc::Rc;

use super::{BODY_WAIT_TIMEOUT_FACTOR, Sync, SyncInputs, WINDOW_MAX};
use crate::blocks::chain::{Chain, HeaderVerdict, Unvouched};
use crate::contract::event::PeerId;
use crate::contract::event_context::{EventContext, SignatureConsumer};
use crate::p2p::peers::Peers;
use crate::types::clock::{Monotonic, Now};
use crate::types::header::SignedHeader;
use crate::types::message::{ByeReason, HEADERS_MAX, PeerMessage, Tip};
use crate::types::point::Point;

/// The exchange in which we fetch the headers of one peer's chain.
#[derive(Debug)]
pub(crate) struct HeaderRequest {
    pub peer: PeerId,
    /// When the last request was sent. In the states `WindowFull` and `Ended`, when the pause
    /// began.
    pub sent: Monotonic,
    /// How long the answer took that is being checked.
    pub took_ms: u64,
    pub number: u32,
    pub stage: HeaderRequestStage,
    /// The tip that made us ask.
    pub announced_tip: Tip,
    /// Only for headers up to a certified block: the last header of each answer that has come and
    /// is not proven yet.
    pub unproven_batch_ends: Option<Vec<Point>>,
    /// The last headers that have come, if they are too many for their slots and wait for vouchers
    /// (`chain/surplus.rs`).
    pub unvouched: Unvouched,
}

/// The stage of a header request: first `Find` the common block, then fetch the headers `Above` it.
#[derive(Debug)]
pub(crate) enum HeaderRequestStage {
    Find(Vec<Point>),
    Above(Point),
    /// The answer is here: the last header checked, those left, and whether the peer may have more.
    Checking {
        above: Point,
        left: VecDeque<SignedHeader>,
        full: bool,
    },
    /// So many headers are ahead of our chain that we wait for their bodies before we ask for the
    /// next ones.
    WindowFull(Point),
    /// The peer's chain ends here. We wait for its bodies, because the headers of another peer
    /// could push it out of the tree.
    Ended(Point),
}

impl HeaderRequest {
    pub(crate) fn new(
        peer: PeerId,
        number: u32,
        sent: Monotonic,
        stage: HeaderRequestStage,
        announced_tip: Tip,
    ) -> Self {
        HeaderRequest {
            peer,
            sent,
            took_ms: 0,
            number,
            stage,
            announced_tip,
            unproven_batch_ends: None,
            unvouched: Unvouched::default(),
        }
    }

    /// The last header that has come, if we wait for bodies before we ask for more.
    pub(crate) fn paused_at(&self) -> Option<Point> {
        match self.stage {
            HeaderRequestStage::WindowFull(last) | HeaderRequestStage::Ended(last) => Some(last),
            HeaderRequestStage::Find(_)
            | HeaderRequestStage::Above(_)
            | HeaderRequestStage::Checking { .. } => None,
        }
    }

    /// Whether the peer owes an answer.
    pub(crate) fn awaits_answer(&self) -> bool {
        matches!(self.stage, HeaderRequestStage::Find(_) | HeaderRequestStage::Above(_))
    }
}

impl Sync {
    /// Asks a peer that shows an unknown tip better than ours, when nobody is being asked.
    pub(super) fn ask_headers(
        &mut self,
        ctx: &mut EventContext,
        inputs: &SyncInputs,
        peers: &mut Peers,
    ) {
        match self.headers.as_ref().map(|request| &request.stage) {
            Some(&HeaderRequestStage::WindowFull(above))
                if inputs.chain.ahead(&above) <= WINDOW_MAX / 2 =>
            {
                self.ask_headers_above(ctx, above);
                return;
            }
            Some(HeaderRequestStage::Ended(end)) if !may_be_trimmed(end, inputs.chain) => {
                self.headers = None
            }
            Some(_) => return,
            None => {}
        }

        if inputs.chain.awaits_seal() {
            self.ask_headers_up_to_seal(ctx, inputs, peers);
            return;
        }

        let mut better: Vec<PeerId> = Vec::new();
        for peer in peers.ready() {
            let Some(tip) = peer.tip else { continue };
            if let Some((asked_tip, asked_at)) = self.asked_tips.get(&peer.id)
                && *asked_tip == tip.point.hash
            {
                let pause_ms = super::ASK_AGAIN_TIMEOUT_FACTOR * self.answer_timeout_ms;
                let again_at = asked_at.plus(pause_ms);
                if again_at > ctx.now.mono {
                    self.due = self.due.min(again_at);
                    continue;
                }
            }

            if self.backoff.contains(peer.id) {
                continue;
            }
            if self.may_have_better_chain(ctx, peer.id, &tip, inputs) {
                better.push(peer.id);
            }
        }

        let Some(peer) = self.peer_lottery.draw(ctx.now.mono, &better, peers) else { return };
        let Some(promised) = peers.get(peer).and_then(|peer| peer.tip) else { return };

        let locator = inputs.chain.locator(&ctx.db);
        let number = self.next_request_number();
        self.asked_tips.insert(peer, (promised.point.hash, ctx.now.mono));
        ctx.out.send(peer, PeerMessage::Find { request: number, locator: locator.clone() });
        let stage = HeaderRequestStage::Find(locator);
        self.headers = Some(HeaderRequest::new(peer, number, ctx.now.mono, stage, promised));
    }

    fn ask_headers_above(&mut self, ctx: &mut EventContext, above: Point) {
        let number = self.next_request_number();
        if let Some(request) = &mut self.headers {
            request.number = number;
            request.sent = ctx.now.mono;
            request.stage = HeaderRequestStage::Above(above);
            ctx.out.send(request.peer, PeerMessage::WantHeaders { request: number, above });
        }
    }

    /// A peer answers where its chain leaves ours. Returns why it is to blame, if it is.
    pub(crate) fn on_intersect(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        number: u32,
        point: Point,
        chain: &Chain,
    ) -> Option<ByeReason> {
        let request = self.request_of(from, number)?;
        let HeaderRequestStage::Find(locator) = &request.stage else {
            return Some(ByeReason::Protocol);
        };
        if !locator.contains(&point) {
            self.headers = None;
            return Some(ByeReason::Protocol);
        }
        self.ask_more_headers_or_pause(ctx, point, chain.ahead(&point));
        self.wake();
        None
    }

    /// A peer sends headers above the point that we asked about: they are kept for `check_headers`.
    /// Returns whether they were asked for.
    pub(super) fn queue_received_headers(
        &mut self,
        now: Monotonic,
        from: PeerId,
        number: u32,
        headers: &[SignedHeader],
    ) -> bool {
        let Some(request) = &mut self.headers else { return false };
        if request.peer != from || request.number != number {
            return false;
        }
        let HeaderRequestStage::Above(above) = request.stage else { return false };

        let full = headers.len() == HEADERS_MAX;
        request.took_ms = now.since(request.sent);
        request.stage = HeaderRequestStage::Checking { above, left: headers.to_vec().into(), full };
        true
    }

    /// Whether `check_headers` has something to do.
    pub(crate) fn has_unchecked_headers(&self) -> bool {
        self.headers
            .as_ref()
            .is_some_and(|request| matches!(request.stage, HeaderRequestStage::Checking { .. }))
    }

    /// Checks as many of the headers received as one event may. When all are checked, asks for the
    /// next ones. Returns who is to blame, if anybody.
    pub(crate) fn check_headers(
        &mut self,
        ctx: &mut EventContext,
        peers: &mut Peers,
        chain: &mut Chain,
    ) -> Option<(PeerId, ByeReason)> {
        let mut request = self
            .headers
            .take_if(|request| matches!(request.stage, HeaderRequestStage::Checking { .. }))?;
        self.wake();
        if request.unproven_batch_ends.is_some() {
            return self.check_segment(ctx, peers, chain, request);
        }

        let member_tips = peers.ready().filter(|peer| peer.masternode).filter_map(|peer| peer.tip);
        chain.set_member_tips(member_tips.map(|tip| tip.point.hash).collect());
        let from = request.peer;
        let HeaderRequestStage::Checking { above, left, full } = &mut request.stage else {
            return None;
        };

        let was_empty = left.is_empty();
        while ctx.budget.left_for(SignatureConsumer::Headers) > 0 {
            let Some(header) = left.pop_front().map(Rc::new) else { break };
            ctx.budget.spend(1);
            let point = header.point();
            if point.height != above.height.next() || header.header.previous != above.hash {
                return Some((from, ByeReason::Invalid));
            }
            *above = point;

            let added = chain.add_fetched(ctx.now, header, &mut request.unvouched, &ctx.db);
            let verdict = match added {
                Some(verdict) => verdict,
                // The peer's chain ends here, so no voucher can come any more.
                None if left.is_empty() && !*full => HeaderVerdict::Surplus,
                None => continue,
            };
            match verdict {
                HeaderVerdict::Added | HeaderVerdict::Known => {}
                HeaderVerdict::Refused(why) if why.is_provable() => {
                    return Some((from, ByeReason::Invalid));
                }
                HeaderVerdict::Refused(_)
                | HeaderVerdict::Orphan
                | HeaderVerdict::Future
                | HeaderVerdict::Surplus
                | HeaderVerdict::Invalid => {
                    // We cannot follow this chain. Whether that is the peer's fault or ours does
                    // not show here.
                    self.abandon_headers(from, ctx.now.mono);
                    return None;
                }
            }
        }

        let is_out_of_budget = !left.is_empty();
        let above = *above;
        let full = *full;
        let HeaderRequest { announced_tip: promised, took_ms, .. } = request;
        self.headers = Some(request);
        if is_out_of_budget {
            return None;
        }

        let delivered = above == promised.point || above.height >= promised.point.height;
        peers.rate(from, full || delivered, took_ms, self.answer_timeout_ms);
        if full {
            self.ask_more_headers_or_pause(ctx, above, chain.ahead(&above));
            return None;
        }

        // The answer was not full, so these were the last headers of the peer's chain.
        let is_member = peers.get(from).is_some_and(|peer| peer.masternode);
        if is_member && may_be_trimmed(&above, chain) {
            self.pause_header_request(ctx.now.mono, HeaderRequestStage::Ended(above));
        } else {
            self.headers = None;
        }

        if was_empty || !delivered {
            // Without this pause, a peer that shows a new tip each time, and never a header, would
            // keep us from asking the others.
            self.backoff.on_useless_answer(from, ctx.now.mono, self.answer_timeout_ms);
        }
        None
    }

    /// The peer answers that the point we asked about is not on its chain, or not any more.
    pub(super) fn on_headers_not_found(&mut self, now: Now, from: PeerId, number: u32) {
        if self.request_of(from, number).is_some() {
            self.abandon_headers(from, now.mono);
            self.wake();
        }
    }

    pub(super) fn ask_more_headers_or_pause(
        &mut self,
        ctx: &mut EventContext,
        above: Point,
        ahead: usize,
    ) {
        if ahead < WINDOW_MAX {
            self.ask_headers_above(ctx, above);
        } else {
            self.pause_header_request(ctx.now.mono, HeaderRequestStage::WindowFull(above));
        }
    }

    /// Lets the request wait for bodies from now on. `stage` says why.
    fn pause_header_request(&mut self, now: Monotonic, stage: HeaderRequestStage) {
        if let Some(request) = &mut self.headers {
            request.sent = now;
            request.stage = stage;
        }
    }

    /// Gives the request up. The peer may be asked about the same tip again later.
    pub(super) fn abandon_headers(&mut self, peer: PeerId, now: Monotonic) {
        self.headers = None;
        self.asked_tips.remove(&peer);
        self.backoff.on_useless_answer(peer, now, self.answer_timeout_ms);
    }

    fn request_of(&self, from: PeerId, number: u32) -> Option<&HeaderRequest> {
        // An answer may come after we have given up waiting for it: that is no fault.
        self.headers.as_ref().filter(|request| request.peer == from && request.number == number)
    }

    /// When the request is given up if nothing happens. `None` while headers are being checked.
    pub(super) fn headers_deadline(&self) -> Option<Monotonic> {
        let request = self.headers.as_ref()?;
        match request.stage {
            HeaderRequestStage::Find(_) | HeaderRequestStage::Above(_) => {
                Some(request.sent.plus(self.answer_timeout_ms))
            }
            HeaderRequestStage::WindowFull(_) | HeaderRequestStage::Ended(_) => {
                Some(request.sent.plus(BODY_WAIT_TIMEOUT_FACTOR * self.answer_timeout_ms))
            }
            HeaderRequestStage::Checking { .. } => None,
        }
    }
}

/// Whether the chain that ends here lacks bodies, and other headers are likely to push it out of
/// the tree.
fn may_be_trimmed(end: &Point, chain: &Chain) -> bool {
    chain.was_overfull() && chain.entry(&end.hash).is_some_and(|entry| !entry.full)
}
