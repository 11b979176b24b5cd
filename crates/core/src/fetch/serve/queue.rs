//! The work that peers have given us, and whose turn is next (`docs/protocol.md` §11).
//!
//! The problem: a request of some bytes can make a node read thousands of rows and send a megabyte.
//! When each request is answered at once, one stranger keeps a board so busy that it neither forges
//! nor votes; and a limit for each connection does not help against ten strangers.
//!
//! 1. The peers of each [`Group`] share one budget for reading, sending and verifying. Work is
//!    charged afterwards, when its cost is known.
//! 2. While nothing is left, work waits. Nobody is closed for asking too much: an honest node that
//!    fetches the whole chain always asks as fast as it is answered.
//! 3. The waiting peer that has cost least so far is next, so expensive requests starve nobody.
//!    The work of one peer is done in the order of its arrival.
//! 4. A peer has one waiting request of each kind, and ten for messages. A newer one evicts the
//!    oldest, since a node that asks again has given up on the one before.
//! 5. No other frame is dropped, because later ones may depend on it. If such frames take too much
//!    memory, a connection is closed.
//!
//! `node/metering.rs` decides what has to wait here, and measures the cost.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::blocks::relay::OPEN_REQUESTS_PER_PEER_MAX;
use crate::contract::event::PeerId;
use crate::p2p::peers::Peer;
use crate::types::clock::Monotonic;
use crate::types::message::PeerMessage;

/// The most memory that the waiting frames of all groups take.
pub const WAITING_FRAMES_BYTES: usize = COST_BUDGETS_PER_SECOND.len() * GROUP_FRAME_BYTES_MAX;

/// All costs are counted in bytes sent. This is the *unit* of the protocol's text.
pub(crate) const COST_UNIT: u64 = 2_048;
/// The budget of each [`Group`]. That of strangers is about two answers with 512 headers.
const COST_BUDGETS_PER_SECOND: [u64; 3] = [3_000 * COST_UNIT, 300 * COST_UNIT, 300 * COST_UNIT];
/// A peer that is new or was idle may cost this much before it takes turns with the busy ones. That
/// is enough for a board's visit to a reader.
const HEAD_START: u64 = 32 * COST_UNIT;
/// The most memory for the waiting frames of one group. The longest frame has 2 MiB.
const GROUP_FRAME_BYTES_MAX: usize = 2_560 * 1024;
/// A group can save up its budget for this long.
const SECOND_US: u64 = 1_000_000;

/// The peers that share a budget, in the order in which they are served.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Group {
    Members,
    /// The strangers that we have dialled. A node that was long offline catches up from these, so
    /// those who dial in must not be able to use up their budget.
    DialledStrangers,
    InboundStrangers,
}

/// Something that waits for a peer's turn.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Work {
    /// A request that the peer repeats if it gets no answer.
    Request(Box<PeerMessage>),
    /// Any other frame. It waits encoded, so that we know how much memory it takes.
    Frame(Box<[u8]>),
}

/// The work for peers that we have not done yet, scheduled fairly by cost.
#[derive(Debug)]
pub(crate) struct WorkQueue {
    /// One for each [`Group`]. A peer is in at most one of them.
    groups: [GroupQueue; 3],
    /// Counts the requests and frames that were queued.
    added_count: u64,
}

/// The budget of one group, and the work of its peers.
#[derive(Debug, Default)]
struct GroupQueue {
    budget_per_second: u64,
    /// When all that the group has spent is earned again. It counts microseconds, since the cost of
    /// most frames is earned in less than a millisecond.
    full_at_us: u64,
    peers: BTreeMap<PeerId, PeerQueue>,
    /// Exactly the peers whose queues are not empty. A reader has hundreds of others.
    busy: BTreeSet<PeerId>,
    /// A peer that begins to wait counts as having cost at least this much. Otherwise it would go
    /// first until it had cost as much as peers that have been busy for hours.
    starting_cost: u64,
}

/// The work for one peer, the oldest first, and what the peer has cost.
#[derive(Debug, Default)]
struct PeerQueue {
    waiting: VecDeque<Work>,
    /// Invariant: the sum of [`Work::frame_bytes`] over `waiting`.
    frame_bytes: usize,
    total_cost: u64,
}

impl Group {
    pub(crate) fn of(peer: &Peer) -> Group {
        match (peer.masternode, peer.dialled) {
            (true, _) => Group::Members,
            (false, true) => Group::DialledStrangers,
            (false, false) => Group::InboundStrangers,
        }
    }
}

impl Work {
    fn request(&self) -> Option<&PeerMessage> {
        if let Work::Request(request) = self { Some(request) } else { None }
    }

    /// Whether this is a request of the same kind as another.
    fn is_like(&self, other: &PeerMessage) -> bool {
        self.request().is_some_and(|request| request.kind() == other.kind())
    }

    /// The memory that a frame takes, with 64 bytes for its place in the queue and the allocator.
    fn frame_bytes(&self) -> usize {
        if let Work::Frame(frame) = self { frame.len() + 64 } else { 0 }
    }
}

impl Default for WorkQueue {
    fn default() -> WorkQueue {
        let groups = COST_BUDGETS_PER_SECOND
            .map(|budget_per_second| GroupQueue { budget_per_second, ..GroupQueue::default() });
        WorkQueue { groups, added_count: 0 }
    }
}

impl WorkQueue {
    /// Queues a request. If the peer has too many of that kind, its oldest is dropped.
    pub(crate) fn add_request(&mut self, peer: &Peer, request: PeerMessage) {
        let waiting = &mut self.enter_with_work(peer).waiting;
        let requests_max =
            if matches!(request, PeerMessage::Want(_)) { OPEN_REQUESTS_PER_PEER_MAX } else { 1 };
        if waiting.iter().filter(|work| work.is_like(&request)).count() >= requests_max
            && let Some(oldest) = waiting.iter().position(|work| work.is_like(&request))
        {
            waiting.remove(oldest);
        }
        waiting.push_back(Work::Request(Box::new(request)));
    }

    /// Queues an encoded frame. Returns the peers whose work was dropped to make room. The caller
    /// must close their connections.
    pub(crate) fn add_frame(&mut self, peer: &Peer, frame: Vec<u8>) -> Vec<PeerId> {
        let queue = self.enter_with_work(peer);
        let work = Work::Frame(frame.into());
        queue.frame_bytes += work.frame_bytes();
        queue.waiting.push_back(work);

        let group = &mut self.groups[Group::of(peer) as usize];
        let mut evicted = Vec::new();
        while let Some(peer) = group.evict_if_full() {
            evicted.push(peer);
        }
        evicted
    }

    /// Whether a frame of this peer may be handled without waiting. A member's frame waits only
    /// behind those that it has sent while we took it for a stranger.
    pub(crate) fn admit(&mut self, peer: &Peer, now: Monotonic) -> bool {
        let queue = self.enter(peer);
        if peer.masternode {
            return queue.frame_bytes == 0;
        }
        let group = &self.groups[Group::of(peer) as usize];
        group.waiting_peers().next().is_none() && group.has_budget_at() <= now
    }

    /// Whether a peer waits for messages: later requests for messages wait, too, since they are
    /// answered in their order.
    pub(crate) fn has_tx_requests(&self, peer: PeerId) -> bool {
        let Some(queue) = self.groups.iter().find_map(|group| group.peers.get(&peer)) else {
            return false;
        };
        queue.waiting.iter().any(|work| matches!(work.request(), Some(PeerMessage::Want(_))))
    }

    /// Takes work whose turn has come, if it is of the wanted sort. `charge` must follow.
    pub(crate) fn next(
        &mut self,
        now: Monotonic,
        is_wanted: fn(&Work) -> bool,
    ) -> Option<(PeerId, Work)> {
        self.groups.iter_mut().find_map(|group| group.next(now, is_wanted))
    }

    /// Charges a peer and its group. A peer that has left counts as an inbound stranger.
    pub(crate) fn charge(&mut self, peer: PeerId, now: Monotonic, cost: u64) {
        let position = self.groups.iter().position(|group| group.peers.contains_key(&peer));
        let group = &mut self.groups[position.unwrap_or(Group::InboundStrangers as usize)];
        group.spend(now, cost);
        if let Some(queue) = group.peers.get_mut(&peer) {
            let with_head_start = queue.total_cost.saturating_sub(HEAD_START);
            group.starting_cost = group.starting_cost.max(with_head_start);
            queue.total_cost = queue.total_cost.saturating_add(cost);
        }
    }

    /// Charges a group for work that could not wait. Half a second of debt is the limit for that,
    /// so that a burst of new connections does not hold up the waiting work for long.
    pub(crate) fn charge_urgent(&mut self, group: Group, now: Monotonic, cost: u64) {
        let group = &mut self.groups[group as usize];
        if group.has_budget_at() < now.plus(500) {
            group.spend(now, cost);
        }
    }

    pub(crate) fn added_count(&self) -> u64 {
        self.added_count
    }

    pub(crate) fn on_disconnected(&mut self, peer: PeerId) {
        for group in &mut self.groups {
            group.remove(peer);
        }
    }

    /// When the next waiting work may be done.
    pub(crate) fn due(&self) -> Option<Monotonic> {
        let busy = self.groups.iter().filter(|group| group.waiting_peers().next().is_some());
        busy.map(GroupQueue::has_budget_at).min()
    }

    /// Like [`WorkQueue::enter`], for a caller that adds to the queue.
    fn enter_with_work(&mut self, peer: &Peer) -> &mut PeerQueue {
        self.added_count += 1;
        self.groups[Group::of(peer) as usize].busy.insert(peer.id);
        self.enter(peer)
    }

    /// Returns a peer's queue, after moving it if the peer has become a member or ceased to be one.
    fn enter(&mut self, peer: &Peer) -> &mut PeerQueue {
        let own = Group::of(peer) as usize;
        let mut others = self.groups.iter_mut().enumerate().filter(|(at, _)| *at != own);
        let moved = others.find_map(|(_, group)| group.remove(peer.id));

        let GroupQueue { peers, busy, starting_cost, .. } = &mut self.groups[own];
        let queue = peers.entry(peer.id).or_insert_with(|| PeerQueue {
            total_cost: *starting_cost,
            ..moved.unwrap_or_default()
        });
        if queue.waiting.is_empty() {
            queue.total_cost = queue.total_cost.max(*starting_cost);
        } else {
            busy.insert(peer.id);
        }
        queue
    }
}

impl GroupQueue {
    fn waiting_peers(&self) -> impl Iterator<Item = (&PeerId, &PeerQueue)> {
        self.busy.iter().filter_map(|peer| self.peers.get_key_value(peer))
    }

    /// The time from which the group is out of debt.
    fn has_budget_at(&self) -> Monotonic {
        Monotonic(self.full_at_us.saturating_sub(SECOND_US).div_ceil(1_000))
    }

    fn spend(&mut self, now: Monotonic, cost: u64) {
        let cost_us = cost.saturating_mul(SECOND_US).div_ceil(self.budget_per_second);
        self.full_at_us = self.full_at_us.max(now.0.saturating_mul(1_000)).saturating_add(cost_us);
    }

    fn next(&mut self, now: Monotonic, is_wanted: fn(&Work) -> bool) -> Option<(PeerId, Work)> {
        let (&peer, queue) = self.waiting_peers().min_by_key(|(_, queue)| queue.total_cost)?;
        if now < self.has_budget_at() || !queue.waiting.front().is_some_and(is_wanted) {
            return None;
        }
        let queue = self.peers.get_mut(&peer)?;
        let work = queue.waiting.pop_front()?;
        queue.frame_bytes -= work.frame_bytes();
        if queue.waiting.is_empty() {
            debug_assert_eq!(queue.frame_bytes, 0);
            queue.waiting.shrink_to_fit();
            self.busy.remove(&peer);
        }
        Some((peer, work))
    }

    /// Removes a peer. Peers that come later start with a share of what it has cost. Otherwise
    /// peers that reconnect after each answer would always go before one that stays connected.
    fn remove(&mut self, peer: PeerId) -> Option<PeerQueue> {
        let queue = self.peers.remove(&peer)?;
        self.busy.remove(&peer);
        let sharers = self.waiting_peers().count() as u64 + 1;
        self.starting_cost += queue.total_cost.saturating_sub(self.starting_cost) / sharers;
        Some(queue)
    }

    /// If the waiting frames take too much memory, removes the peer that has cost most among those
    /// that take more than an equal share.
    fn evict_if_full(&mut self) -> Option<PeerId> {
        let frame_bytes: usize = self.peers.values().map(|queue| queue.frame_bytes).sum();
        if frame_bytes <= GROUP_FRAME_BYTES_MAX {
            return None;
        }
        let share = GROUP_FRAME_BYTES_MAX / self.peers.len();
        let large = self.peers.iter().filter(|(_, queue)| queue.frame_bytes > share);
        let (&peer, _) = large.max_by_key(|(_, queue)| (queue.total_cost, queue.frame_bytes))?;
        self.remove(peer);
        Some(peer)
    }
}

#[cfg(test)]
mod tests;
