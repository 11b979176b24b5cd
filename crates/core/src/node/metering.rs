//! Makes strangers pay for all that their frames cause (`docs/protocol.md` §11).
//!
//! Keys and connections are free, so a limit for each connection bounds little. And if each handler
//! had to charge the shared budget, a new one would forget it. So every frame passes this file on
//! its way to `node/routing.rs`, and one rule holds for all kinds: **a stranger's frame waits until
//! the strangers have budget left, and is then charged what its handler has sent and verified.** A
//! handler only has to send through `ctx.out`, and to count its signatures in `ctx.budget`.
//!
//! Two things are charged but never wait: the frames that keep up a connection, and the search for
//! signatures of our own key. Both are cheap, and the driver's limits on handshakes and on reading
//! bound them for all strangers together.
//!
//! Of a member's frames only requests wait. `fetch/serve/queue.rs` says whose turn is next.

use super::Node;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::tables::ReadStats;
use crate::fetch::serve::queue::{COST_UNIT, Group, Work};
use crate::types::message::{ByeReason, PeerMessage};

/// At this price, the strangers that have dialled in get 150 signatures checked per second.
const SIGNATURE_COST: u64 = 2 * COST_UNIT;
const ROW_COST: u64 = COST_UNIT / 16;
/// The extra cost of a request to join, or of one about a cold key. Answering it searches the
/// members, and may write to the database.
const MEMBERSHIP_REQUEST_COST: u64 = 12 * COST_UNIT;

/// Measures what an event sends and verifies from some point on.
struct Meter {
    outputs_before: usize,
    signatures_before: usize,
}

impl Node {
    /// Handles a peer's frame of `bytes` bytes, or lets it wait for its turn.
    pub(super) fn on_frame(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        message: &PeerMessage,
        bytes: u32,
    ) {
        if self.do_urgent_work(ctx, from, message, bytes) {
            return;
        }

        let Some(peer) = self.replica.peers.get(from) else { return };
        if !peer.masternode && is_public_request(message) {
            self.work.add_request(peer, message.clone());
        } else if self.work.admit(peer, ctx.now.mono) {
            self.handle_and_charge(ctx, from, message, bytes);
        } else {
            for evicted in self.work.add_frame(peer, message.to_frame()) {
                self.replica.peers.close(ctx, evicted, ByeReason::Budget);
            }
        }
    }

    /// Handles the waiting frame whose turn it is. An event takes only one, so that the parts have
    /// reacted to it before the next. It takes none if it has verified something already, since a
    /// handler may need all signatures that an event allows.
    pub(super) fn handle_next_frame(&mut self, ctx: &mut EventContext) {
        if ctx.budget.spent() > 0 {
            return;
        }
        let next = self.work.next(ctx.now.mono, |work| matches!(work, Work::Frame(_)));
        let Some((from, Work::Frame(encoded))) = next else { return };
        if let Some(message) = PeerMessage::from_frame(&encoded)
            && let Ok(bytes) = u32::try_from(encoded.len())
        {
            self.handle_and_charge(ctx, from, &message, bytes);
        }
    }

    /// Answers the request whose turn it is. Each event answers only one, so that a vote or a block
    /// never waits for more than one answer.
    pub(super) fn answer_next_request(&mut self, ctx: &mut EventContext) {
        let next = self.work.next(ctx.now.mono, |work| matches!(work, Work::Request(_)));
        let Some((to, Work::Request(request))) = next else { return };
        let meter = Meter::start(ctx);
        ctx.db.take_reads();
        self.serve(ctx, to, &request);
        let mut cost = answer_cost(ctx.db.take_reads(), meter.cost(ctx));
        if matches!(*request, PeerMessage::Join(_) | PeerMessage::Cold(_)) {
            cost += MEMBERSHIP_REQUEST_COST;
        }
        self.work.charge(to, ctx.now.mono, cost);
    }

    /// Charges peers for the certificates that have turned out to be invalid. Those are
    /// verified over several events, after their frame was handled. Valid ones are free, because we
    /// have asked for them and need them.
    pub(super) fn charge_wasted_signatures(&mut self, ctx: &mut EventContext) {
        for (peer, count) in ctx.budget.take_wasted() {
            self.work.charge(peer, ctx.now.mono, SIGNATURE_COST * count as u64);
        }
    }

    /// Does what must not wait. Returns whether that was all that the message needs.
    fn do_urgent_work(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        message: &PeerMessage,
        bytes: u32,
    ) -> bool {
        let meter = Meter::start(ctx);
        let group_before = self.replica.peers.get(from).map(Group::of);
        let is_forged =
            !self.signing.scan_for_own_signatures(ctx, &mut self.replica, from, message);

        let is_about_connection = matches!(
            message,
            PeerMessage::Hello(_)
                | PeerMessage::Ping { .. }
                | PeerMessage::Pong { .. }
                | PeerMessage::Bye(_)
        );
        if is_about_connection {
            self.route_message(ctx, from, message, bytes);
        }

        // A hello may have shown that the peer is a member, or may have ended the connection.
        let group = self.replica.peers.get(from).map(Group::of).or(group_before);
        if let Some(group) = group
            && group != Group::Members
        {
            self.work.charge_urgent(group, ctx.now.mono, meter.cost(ctx));
        }
        is_forged || is_about_connection
    }

    fn handle_and_charge(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        message: &PeerMessage,
        bytes: u32,
    ) {
        let Some(peer) = self.replica.peers.get(from) else { return };
        if peer.masternode {
            self.route_message(ctx, from, message, bytes);
            return;
        }

        let meter = Meter::start(ctx);
        self.route_message(ctx, from, message, bytes);
        let cost = meter.cost(ctx);
        // A frame that causes nothing is free: members that we take for strangers send thousands.
        if cost > 0 {
            self.work.charge(from, ctx.now.mono, cost.max(COST_UNIT));
        }
    }
}

impl Meter {
    fn start(ctx: &EventContext) -> Meter {
        Meter { outputs_before: ctx.out.count(), signatures_before: ctx.budget.spent() }
    }

    fn cost(&self, ctx: &EventContext) -> u64 {
        let signatures = (ctx.budget.spent() - self.signatures_before) as u64;
        ctx.out.frame_bytes_from_output(self.outputs_before) + SIGNATURE_COST * signatures
    }
}

/// Whether this is a request that anybody may make, and that `Node::serve` answers.
pub(super) fn is_public_request(message: &PeerMessage) -> bool {
    matches!(
        message,
        PeerMessage::Want(_)
            | PeerMessage::Find { .. }
            | PeerMessage::WantHeaders { .. }
            | PeerMessage::WantBodies { .. }
            | PeerMessage::WantSeals { .. }
            | PeerMessage::WantState { .. }
            | PeerMessage::WantPast { .. }
            | PeerMessage::Cold(_)
            | PeerMessage::Join(_)
    )
}

/// What the answer to a request costs. Bytes that were read and then sent count once.
fn answer_cost(reads: ReadStats, metered: u64) -> u64 {
    (ROW_COST * reads.rows + reads.bytes.max(metered)).max(COST_UNIT)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::contract::tables::{Overlay, Table, entries, index_key};
    use crate::fixture::Disk;
    use crate::types::clock::SealIndex;

    /// A short request can cause thousands of reads, so its size says nothing about its cost.
    #[test]
    fn answer_costs_what_was_read_for_it() {
        let rows =
            (0..2_000_u64).map(|index| ((Table::Seals, index_key(SealIndex(index))), vec![0; 100]));
        let disk = Disk { entries: rows.collect(), ..Disk::default() };
        let db = Overlay::new(&disk);
        let cost_of = |count: usize| {
            assert_eq!(entries(&db, Table::Seals, Vec::new()).take(count).count(), count);
            answer_cost(db.take_reads(), 0)
        };
        let (few, many) = (cost_of(10), cost_of(2_000));
        assert!(many >= 20 * few, "{few} {many}");
        assert_eq!(
            answer_cost(db.take_reads(), 0),
            COST_UNIT,
            "each answer pays for its own reads"
        );
    }
}
