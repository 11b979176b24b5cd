//! Fetching headers up to a sealed block, which proves them by its hash (`docs/protocol.md` §12).
//!
//! A *segment* is the headers from one sealed block to the next. We hold the certificate of the
//! upper one, so we know its hash. Each header holds the hash of the one before. If a row of
//! headers ends in the sealed block, all of them are true, and no signature or juror has to be
//! checked.
//!
//! But headers are asked for from below, at most 512 in one answer (a *batch*), and the proof comes
//! from above. When a segment is longer than a batch, the first ones cannot be proven when they
//! come. They only link to each other, and anybody can make up any number of those. If we kept them
//! all, a peer could fill our memory. So a long segment is fetched twice:
//!
//! 1. The first time one peer shows all of it, and we keep only the last point of each batch
//!    (`HeaderRequest::unproven_batch_ends`).
//! 2. When a batch reaches the sealed block, these points are proven, too. They become the
//!    `skeleton`.
//! 3. The second time each batch is proven by its point in the skeleton, and is taken at once. Now
//!    each batch may come from another peer.

use super::headers::{HeaderRequest, HeaderRequestStage};
use super::{Sync, SyncInputs, WINDOW_MAX};
use crate::blocks::chain::Chain;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::pruned;
use crate::p2p::peers::Peers;
use crate::types::checkpoint::Checkpoint;
use crate::types::header::SignedHeader;
use crate::types::message::{ByeReason, HEADERS_MAX, PeerMessage, Tip};
use crate::types::point::Point;

/// Batches in one segment. Together they are two million headers, those of twelve years without a
/// seal on the main network.
const BATCHES_PER_SEGMENT_MAX: usize = 4_096;

/// How far a batch of headers is proven.
enum BatchProof {
    /// This many headers at the start of the batch are proven.
    Prefix(usize),
    /// The batch does not reach a proven point yet.
    Unproven,
    /// The batch has another block at the height of a proven one.
    Conflict,
}

impl Sync {
    /// Asks for the headers up to the next certified block that we lack. The peer is drawn among
    /// all that may have them.
    pub(super) fn ask_headers_up_to_seal(
        &mut self,
        ctx: &mut EventContext,
        inputs: &SyncInputs,
        peers: &mut Peers,
    ) {
        let Some((from, next_seal)) = inputs.chain.unproven(&ctx.db) else { return };
        self.skeleton.retain(|point| point.height > from.height);
        let known = self.skeleton.iter().rev().find(|point| inputs.chain.knows(point, &ctx.db));
        let above = known.copied().unwrap_or(from.point());
        if inputs.chain.ahead(&above) >= WINDOW_MAX {
            return;
        }

        let mut holders = Vec::new();
        for peer in peers.ready() {
            let shows_block =
                peer.tip.is_some_and(|tip| may_have_headers_up_to(&tip, &next_seal, inputs.chain));
            let is_pruned = peer
                .has_blocks_from
                .is_some_and(|floor| pruned::may_lack_block(floor, above.height));
            if shows_block && !is_pruned && !self.backoff.contains(peer.id) {
                holders.push(peer.id);
            }
        }
        let Some(peer) = self.peer_lottery.draw(ctx.now.mono, &holders, peers) else { return };
        let Some(promised) = peers.get(peer).and_then(|peer| peer.tip) else { return };

        let number = self.next_request_number();
        ctx.out.send(peer, PeerMessage::WantHeaders { request: number, above });
        let stage = HeaderRequestStage::Above(above);
        let request = HeaderRequest::new(peer, number, ctx.now.mono, stage, promised);
        self.headers = Some(HeaderRequest { unproven_batch_ends: Some(Vec::new()), ..request });
    }

    /// Checks a batch of a segment. When it is proven, the next batch is asked from a peer that is
    /// drawn anew (`ask_headers_up_to_seal`), so that a peer which is just fast enough cannot hold
    /// us up for long. Until then the same peer has to go on. Returns who is to blame, if anybody.
    pub(super) fn check_segment(
        &mut self,
        ctx: &mut EventContext,
        peers: &mut Peers,
        chain: &mut Chain,
        mut request: HeaderRequest,
    ) -> Option<(PeerId, ByeReason)> {
        let from = request.peer;
        let HeaderRequestStage::Checking { above, left, full } = &mut request.stage else {
            return None;
        };
        let above = *above;
        let full = *full;
        let promised = request.announced_tip;
        let took_ms = request.took_ms;
        let mut headers: Vec<SignedHeader> = std::mem::take(left).into();

        let Some(points) = linked_points(&above, &headers) else {
            return Some((from, ByeReason::Invalid));
        };

        // If no certified block is missing any more, what we asked for has come in another way.
        chain.unproven(&ctx.db)?;

        let end = points.last().copied().unwrap_or(above);
        let batch_ends = request.unproven_batch_ends.get_or_insert_with(Vec::new);
        match self.prove_batch(&above, &points, chain, ctx) {
            BatchProof::Prefix(_) if !batch_ends.is_empty() => {
                // The points of all batches are proven. Now the headers are fetched for the second
                // time.
                self.skeleton = std::mem::take(batch_ends);
            }
            BatchProof::Prefix(count) => {
                headers.truncate(count);
                chain.add_proven(ctx.now.mono, headers, &ctx.db);
                let is_complete = full || end.height >= promised.point.height;
                peers.rate(from, is_complete, took_ms, self.answer_timeout_ms);
                if !chain.knows(&points[count - 1], &ctx.db) {
                    // The chain has refused them, and would do so again.
                    self.backoff.on_useless_answer(from, ctx.now.mono, self.answer_timeout_ms);
                }
            }
            BatchProof::Unproven if full && batch_ends.len() < BATCHES_PER_SEGMENT_MAX => {
                batch_ends.push(end);
                self.headers = Some(request);
                self.ask_more_headers_or_pause(ctx, end, chain.ahead(&end));
            }
            BatchProof::Unproven | BatchProof::Conflict => {
                // This proves no lie. The peer may have the certificate without its block, and may
                // have dropped the tip that we know of it.
                peers.failed(from);
                self.backoff.on_useless_answer(from, ctx.now.mono, self.answer_timeout_ms);
            }
        }
        None
    }

    /// Compares a batch with the points that are proven: those of the skeleton, and the certified
    /// blocks that we lack.
    fn prove_batch(
        &self,
        above: &Point,
        points: &[Point],
        chain: &Chain,
        ctx: &EventContext,
    ) -> BatchProof {
        // A proven point that is in the batch proves all headers up to itself. One below or above
        // the batch says nothing about it.
        let mut proven = 0;
        for point in &self.skeleton {
            if let Some(position) = position_in_batch(point, above, points) {
                if points[position] != *point {
                    return BatchProof::Conflict;
                }
                proven = proven.max(position + 1);
            }
        }

        let end = points.last().map_or(above.height, |point| point.height);
        let mut next_seal = chain.unproven(&ctx.db).map(|(_, seal)| seal);
        while let Some(seal) = next_seal
            && seal.height <= end
        {
            if let Some(position) = position_in_batch(&seal.point(), above, points) {
                if points[position] != seal.point() {
                    return BatchProof::Conflict;
                }
                proven = proven.max(position + 1);
            }
            next_seal = chain.seal_after(seal.index, &ctx.db);
        }

        if proven > 0 { BatchProof::Prefix(proven) } else { BatchProof::Unproven }
    }
}

/// Where a batch that begins after `above` has the height of this point, if it does.
fn position_in_batch(point: &Point, above: &Point, batch: &[Point]) -> Option<usize> {
    let offset = point.height.0.checked_sub(above.height.0 + 1)?;
    usize::try_from(offset).ok().filter(|position| *position < batch.len())
}

/// Whether a peer with this tip may have the headers up to a certified or listed block. For a
/// listed one the peer need not show the seal, because perhaps nobody has a certificate for it.
fn may_have_headers_up_to(tip: &Tip, seal: &Checkpoint, chain: &Chain) -> bool {
    tip.point.height >= seal.height
        && (tip.seal.index >= seal.index || chain.network().listed(seal.index).is_some())
}

/// The points of these headers, if each is the parent of the next and the first is a child of
/// `above`. Otherwise `None`.
pub(super) fn linked_points(above: &Point, headers: &[SignedHeader]) -> Option<Vec<Point>> {
    let mut points = Vec::with_capacity(headers.len().min(HEADERS_MAX));
    let mut below = *above;
    for header in headers {
        let point = header.point();
        if point.height != below.height.next() || header.header.previous != below.hash {
            return None;
        }
        points.push(point);
        below = point;
    }
    Some(points)
}
