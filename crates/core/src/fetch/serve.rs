//! Answers the peers that fetch from us: where our chain leaves theirs, headers, bodies, seals and
//! states. These functions only read the database, and limit the size of each answer.

pub(crate) mod queue;

use crate::blocks::chain::Chain;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::pruned::Floor;
use crate::contract::tables::{self, DbView, Table};
use crate::types::block::BODY_BYTES_MAX;
use crate::types::clock::SealIndex;
use crate::types::codec;
use crate::types::message::{
    ANCESTORS_MAX, PeerMessage, SEALS_BYTES_MAX, SEALS_MAX, STATE_PART_BYTES,
};
use crate::types::point::Point;
use crate::types::seal::Seal;

/// Bytes of bodies in one answer: half of what a frame may hold, since the last body may be as
/// large as the rest.
pub(crate) const ANSWER_BYTES_MAX: usize = 1024 * 1024;
/// The bytes that an answer with seals needs for its request number and the length of its list.
const SEALS_ANSWER_OVERHEAD_BYTES: usize = 10;

/// Seals after an index, as many as fit. The list ends before a seal that the network file lists
/// and that nobody has certified: it proves nothing to others.
pub(crate) fn send_seals(ctx: &mut EventContext, peer: PeerId, request: u32, after: SealIndex) {
    let mut seals: Vec<Seal> = Vec::new();
    let mut bytes = SEALS_ANSWER_OVERHEAD_BYTES;
    // Only isolated seals are kept below the floor, so we cannot tell which lists changed there.
    let is_kept = after.next() >= Floor::of(&ctx.db).seal;
    while is_kept && seals.len() < SEALS_MAX {
        let Some(index) = after.checked_add(1 + seals.len() as u64) else { break };
        let Some(mut stored) = tables::seal(&ctx.db, index) else { break };
        if !stored.is_certified() {
            break;
        }

        strip_unchanged_member_lists(&ctx.db, &mut stored.seal);
        bytes += codec::encoded_len(&stored.seal);
        if bytes > SEALS_BYTES_MAX {
            break;
        }
        seals.push(stored.seal);
    }
    ctx.out.send(peer, PeerMessage::Seals { request, seals });
}

/// Removes an unchanged registry or voter list, which peers would refuse. The seal to which a node
/// has jumped is stored with both lists, even if they have not changed.
fn strip_unchanged_member_lists(db: &dyn DbView, seal: &mut Seal) {
    if seal.registry.is_none() || seal.voters.is_none() {
        return;
    }
    let checkpoint = seal.certificate.checkpoint;
    let Some(before) = tables::seal(db, checkpoint.index - 1) else { return };

    if before.checkpoint().registry == checkpoint.registry {
        seal.registry = None;
    }
    if before.checkpoint().voters == checkpoint.voters {
        seal.voters = None;
    }
}

/// Answers with one part of the encoded state at a seal.
pub(crate) fn state_part(
    db: &dyn DbView,
    request: u32,
    index: SealIndex,
    part: u32,
) -> PeerMessage {
    let state = db.get(Table::States, &tables::index_key(index));
    let from = usize::try_from(part).unwrap_or(usize::MAX).saturating_mul(STATE_PART_BYTES);
    if let Some(state) = state.as_deref()
        && from < state.len()
    {
        let rest = &state[from..];
        let bytes = rest[..rest.len().min(STATE_PART_BYTES)].to_vec();
        let bytes_total = u32::try_from(state.len()).expect("values are at most 4 MiB");
        return PeerMessage::State { request, bytes_total, bytes };
    }
    PeerMessage::Gone { request }
}

/// Answers with the first point of a peer's locator that is on our best chain.
pub(crate) fn common_point(
    db: &dyn DbView,
    request: u32,
    locator: &[Point],
    chain: &Chain,
) -> PeerMessage {
    match chain.intersect(locator, db) {
        Some(point) => PeerMessage::Intersect { request, point },
        None => PeerMessage::Gone { request },
    }
}

/// Answers with the headers of our best chain above a point.
pub(crate) fn headers(db: &dyn DbView, request: u32, above: &Point, chain: &Chain) -> PeerMessage {
    match chain.headers_above(above, db) {
        Some(headers) => PeerMessage::Headers { request, headers },
        None => PeerMessage::Gone { request },
    }
}

/// The headers up to a block of any fork, as far as they are above the newest seal.
pub(crate) fn ancestors(db: &dyn DbView, request: u32, of: &Point, chain: &Chain) -> PeerMessage {
    let branch = chain.branch(of, ANCESTORS_MAX, db);
    let headers: Vec<_> = branch.iter().map(|header| (**header).clone()).collect();
    if headers.last().is_some_and(|last| last.point() == *of) {
        PeerMessage::Headers { request, headers }
    } else {
        PeerMessage::Gone { request }
    }
}

/// Bodies of blocks of any fork: those of the first points, as many as fit and as we have.
pub(crate) fn bodies(db: &dyn DbView, request: u32, points: &[Point]) -> PeerMessage {
    let mut bodies = Vec::new();
    let mut bytes = 0;
    for point in points {
        let Some(body) = tables::body(db, point) else { break };
        let length = codec::encoded_len(&body);
        // This body is invalid but not yet validated, and might overflow the frame.
        if length > BODY_BYTES_MAX {
            break;
        }
        bytes += length;
        bodies.push(body);
        if bytes >= ANSWER_BYTES_MAX {
            break;
        }
    }
    if bodies.is_empty() {
        PeerMessage::Gone { request }
    } else {
        PeerMessage::Bodies { request, bodies }
    }
}
