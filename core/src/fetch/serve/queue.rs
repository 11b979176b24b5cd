//! Requests that wait for their answer, and who is answered next (`docs/protocol.md` §11).
//!
//! The problem: a request of some bytes can make a node read thousands of rows and send a megabyte.
//! When each request is answered at once, one stranger keeps a board so busy that it neither forges
//! nor votes; and a limit for each connection does not help against ten strangers.
//!
//! 1. All members share one budget for reading and sending (`COST_BUDGETS_PER_SECOND`), and all
//!    strangers share one that is a tenth as large. An answer is charged afterwards, when its cost
//!    is known.
//! 2. While nothing is left, requests wait. Nobody is closed for asking too much: an honest node
//!    that fetches the whole chain always asks as fast as it is answered.
//! 3. The waiting peer that has cost least so far is next, so expensive requests starve nobody.
//! 4. A peer has one waiting request of each kind, and ten for messages. A newer one takes the
//!    place of the oldest, since a node that asks again has given up on the one before. So the
//!    queue is bounded by the number of connections.

use std::collections::BTreeMap;

use crate::blocks::relay::OPEN_REQUESTS_PER_PEER_MAX;
use crate::contract::event::PeerId;
use crate::contract::tables::ReadStats;
use crate::p2p::peers::Peer;
use crate::types::clock::Monotonic;
use crate::types::message::Message;

/// The budgets per second of all members and of all strangers. That of strangers is about two
/// answers with 512 headers, or 600 KB of bodies.
const COST_BUDGETS_PER_SECOND: [i64; 2] = [3_000, 300];
/// Reading this many rows costs one unit of the budget.
const ROWS_PER_COST_UNIT: u64 = 16;
const BYTES_PER_COST_UNIT: u64 = 2_048;

/// The requests of peers that we have not answered yet, scheduled fairly by cost.
#[derive(Debug)]
pub(crate) struct RequestQueue {
    /// The members, then the strangers. A peer is in at most one group.
    members_and_strangers: [PeerBudgetGroup; 2],
}

/// Peers that share an allowance.
#[derive(Debug)]
struct PeerBudgetGroup {
    units_per_second: i64,
    /// Thousandths of a unit that may be spent now. Negative after an expensive answer.
    credit_milliunits: i64,
    refilled_at: Monotonic,
    peers: BTreeMap<PeerId, PeerRequests>,
    /// The total cost of the peer that was served last. A newcomer starts at this cost, or it would
    /// go first until it had cost as much as peers that have been here for hours.
    new_peer_starting_cost: u64,
}

/// The requests of one peer, the oldest first, and what its answers have cost.
#[derive(Debug, Default)]
struct PeerRequests {
    waiting: Vec<Message>,
    total_served_cost: u64,
}

/// What an answer costs: what was read for it, and bytes that were sent without being read.
pub(crate) fn answer_cost(reads: ReadStats, unread_bytes: u64) -> u64 {
    1 + reads.rows / ROWS_PER_COST_UNIT + (reads.bytes + unread_bytes) / BYTES_PER_COST_UNIT
}

impl Default for RequestQueue {
    fn default() -> RequestQueue {
        RequestQueue { members_and_strangers: COST_BUDGETS_PER_SECOND.map(PeerBudgetGroup::new) }
    }
}

impl RequestQueue {
    /// Queues a request. If the peer has too many of that kind, its oldest is dropped.
    pub(crate) fn add(&mut self, peer: &Peer, request: Message) {
        let [members, strangers] = &mut self.members_and_strangers;
        let (group, other) =
            if peer.masternode { (members, strangers) } else { (strangers, members) };
        if let Some(moved) = other.peers.remove(&peer.id) {
            // The peer has become a member, or has ceased to be one.
            group.peers.insert(peer.id, PeerRequests { total_served_cost: 0, ..moved });
        }
        let starting_cost = group.new_peer_starting_cost;
        let requests = group.peers.entry(peer.id).or_default();
        if requests.waiting.is_empty() || requests.total_served_cost == 0 {
            requests.total_served_cost = requests.total_served_cost.max(starting_cost);
        }
        let most = if matches!(request, Message::Want(_)) { OPEN_REQUESTS_PER_PEER_MAX } else { 1 };
        let alike = |other: &Message| other.kind() == request.kind();
        if requests.waiting.iter().filter(|other| alike(other)).count() >= most {
            if let Some(oldest) = requests.waiting.iter().position(alike) {
                requests.waiting.remove(oldest);
            }
        }
        requests.waiting.push(request);
    }

    /// Whether a peer waits for messages: later requests for messages wait, too, since they are
    /// answered in their order.
    pub(crate) fn has_tx_requests(&self, peer: PeerId) -> bool {
        let peers = self.members_and_strangers.iter().filter_map(|group| group.peers.get(&peer));
        peers
            .flat_map(|requests| &requests.waiting)
            .any(|request| matches!(request, Message::Want(_)))
    }

    /// The request to be answered now; `charge` must follow.
    pub(crate) fn next(&mut self, now: Monotonic) -> Option<(PeerId, Message)> {
        self.members_and_strangers.iter_mut().find_map(|group| group.next(now))
    }

    /// Charges the cost of an answer to the peer and to its group's budget.
    pub(crate) fn charge(&mut self, peer: PeerId, cost: u64) {
        for group in &mut self.members_and_strangers {
            if let Some(requests) = group.peers.get_mut(&peer) {
                requests.total_served_cost = requests.total_served_cost.saturating_add(cost);
                group.credit_milliunits -= 1_000 * i64::try_from(cost).unwrap_or(i64::MAX / 1_000);
            }
        }
    }

    pub(crate) fn on_disconnected(&mut self, peer: PeerId) {
        self.members_and_strangers.iter_mut().for_each(|group| _ = group.peers.remove(&peer));
    }

    /// When the next request may be answered.
    pub(crate) fn due(&self) -> Option<Monotonic> {
        self.members_and_strangers.iter().filter_map(PeerBudgetGroup::due).min()
    }
}

impl PeerBudgetGroup {
    fn new(units_per_second: i64) -> PeerBudgetGroup {
        let credit_milliunits = 1_000 * units_per_second;
        let (refilled_at, peers) = (Monotonic(0), BTreeMap::new());
        PeerBudgetGroup {
            units_per_second,
            credit_milliunits,
            refilled_at,
            peers,
            new_peer_starting_cost: 0,
        }
    }

    fn next(&mut self, now: Monotonic) -> Option<(PeerId, Message)> {
        let waiting = self.peers.iter_mut().filter(|(_, requests)| !requests.waiting.is_empty());
        let (peer, requests) = waiting.min_by_key(|(_, requests)| requests.total_served_cost)?;
        let passed = i64::try_from(now.since(self.refilled_at)).unwrap_or(i64::MAX);
        let most = 1_000 * self.units_per_second;
        let earned = passed.saturating_mul(self.units_per_second);
        self.credit_milliunits = self.credit_milliunits.saturating_add(earned).min(most);
        self.refilled_at = now;
        if self.credit_milliunits <= 0 {
            return None;
        }
        self.new_peer_starting_cost = requests.total_served_cost;
        Some((*peer, requests.waiting.remove(0)))
    }

    fn due(&self) -> Option<Monotonic> {
        self.peers.values().any(|requests| !requests.waiting.is_empty()).then(|| {
            let lacking = u64::try_from(1 - self.credit_milliunits.min(1)).unwrap_or(0);
            self.refilled_at.plus(lacking.div_ceil(self.units_per_second.unsigned_abs()))
        })
    }
}

#[cfg(test)]
mod tests;
