//! The queue of handshakes that wait to be computed, and its order.
//!
//! A handshake takes a node half a millisecond on a fast machine and ten on a small board. Asking
//! for one costs next to nothing, since a peer may send random bytes and hang up. A thousand
//! connections a second, which any machine can open, would keep a node from its blocks and votes.
//! So inbound handshakes are computed at a bounded rate. They begin only when the peer has sent its
//! part, so that idle connections take nobody's turn.
//!
//! When several are waiting, opening more connections must not gain an advantage. The order is:
//!
//! 1. first from the group that has had the fewest turns lately: a /24 or /56, or the address of a
//!    registered masternode;
//! 2. among those, masternodes first;
//! 3. among those, at random. Ordering by age would starve the same peers again and again: the
//!    oldest have timed out when their turn comes, and there is always a newer one.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::time::Duration;

use hypernode_core::p2p::peers::MemberIps;
use hypernode_core::types::endpoint::subnet;
use hypernode_http::signal::WakeSignal;
use smol::Timer;
use smol::channel::Sender;

use super::token_bucket::{Rate, TokenBucket, now};

/// The rate of inbound handshakes: at most a fifth of a small board's CPU. The burst covers all
/// peers reconnecting after a power cut.
const HANDSHAKE_RATE: Rate = Rate { units_per_second: 20, burst: 100 };
/// The interval at which the turn counts of all groups are reset, which also bounds their memory.
const TURN_COUNT_RESET_INTERVAL: Duration = Duration::from_secs(300);

/// Addresses that share their turns: a registered masternode's is a group of its own, all others
/// are grouped by their /24 or /56.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct AddressGroup {
    is_member: bool,
    ip: IpAddr,
}

impl AddressGroup {
    fn of(ip: IpAddr, members: &MemberIps) -> AddressGroup {
        let is_member = members.contains_key(&ip);
        AddressGroup { is_member, ip: if is_member { ip } else { subnet(ip) } }
    }
}

/// Handshakes that wait to be computed.
pub struct HandshakeQueue {
    /// The waiting handshakes by connection number, each with the channel that wakes it.
    waiting: RefCell<BTreeMap<u64, (IpAddr, Sender<()>)>>,
    /// Turns that each group has had lately.
    recent_turns: RefCell<BTreeMap<AddressGroup, u32>>,
    /// Hashes connection numbers into an unpredictable order, to break ties.
    tie_breaker: RandomState,
    /// Wakes the scheduler when a handshake joins the queue.
    wakeup: WakeSignal,
}

impl Default for HandshakeQueue {
    fn default() -> HandshakeQueue {
        HandshakeQueue {
            waiting: RefCell::default(),
            recent_turns: RefCell::default(),
            tie_breaker: RandomState::new(),
            wakeup: WakeSignal::default(),
        }
    }
}

impl HandshakeQueue {
    /// Waits for the turn of a connection. Whoever stops waiting calls [`HandshakeQueue::leave`].
    pub async fn wait(&self, number: u64, ip: IpAddr) {
        let (sender, turn) = smol::channel::bounded(1);
        self.waiting.borrow_mut().insert(number, (ip, sender));
        self.wakeup.raise();
        let _ = turn.recv().await;
    }

    /// Removes a connection from the queue.
    pub fn leave(&self, number: u64) {
        self.waiting.borrow_mut().remove(&number);
    }

    /// Lets waiting handshakes proceed at a limited rate, and never returns. `members` returns the
    /// registered addresses of masternodes.
    pub async fn give(&self, members: impl Fn() -> MemberIps) {
        let mut bucket = TokenBucket::new(now(), HANDSHAKE_RATE.burst);
        let mut forget_at = now() + TURN_COUNT_RESET_INTERVAL;
        loop {
            self.wakeup.wait().await;
            while let Some(turn) = self.pop_next_waiter(&members()) {
                let _ = turn.try_send(());
                let wait = bucket.spend(now(), 1, HANDSHAKE_RATE);
                if !wait.is_zero() {
                    Timer::after(wait).await;
                }
                if now() >= forget_at {
                    self.recent_turns.borrow_mut().clear();
                    forget_at = now() + TURN_COUNT_RESET_INTERVAL;
                }
            }
        }
    }

    fn pop_next_waiter(&self, members: &MemberIps) -> Option<Sender<()>> {
        let mut waiting = self.waiting.borrow_mut();
        let mut recent_turns = self.recent_turns.borrow_mut();
        let waiters =
            waiting.iter().map(|(number, (ip, _))| (*number, AddressGroup::of(*ip, members)));
        let (number, group) = waiters.min_by_key(|(number, group)| {
            let turns = recent_turns.get(group).copied().unwrap_or(0);
            (turns, !group.is_member, self.tie_breaker.hash_one(number))
        })?;
        *recent_turns.entry(group).or_default() += 1;
        waiting.remove(&number).map(|(_, turn)| turn)
    }
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use super::*;

    /// Queues a handshake from each address in `waiting`, and returns their indices in the order
    /// served.
    fn order(turns: &HandshakeQueue, waiting: &[[u8; 4]], members: &[[u8; 4]]) -> Vec<usize> {
        let members = Rc::new(members.iter().map(|ip| (IpAddr::from(*ip), 1)).collect());
        let mut receivers = Vec::new();
        for (number, ip) in waiting.iter().enumerate() {
            let (sender, receiver) = smol::channel::bounded(1);
            turns.waiting.borrow_mut().insert(number as u64, (IpAddr::from(*ip), sender));
            receivers.push(receiver);
        }
        let turn = |_| {
            let turn = turns.pop_next_waiter(&members)?;
            let _ = turn.try_send(());
            receivers.iter().position(|it| it.try_recv().is_ok())
        };
        (0..=waiting.len()).map_while(turn).collect()
    }

    #[test]
    fn address_group_with_most_turns_waits_longest() {
        let flood = [9, 9, 9, 9];
        let turns = HandshakeQueue::default();
        let list = [[1, 1, 1, 1], flood, flood, [9, 9, 9, 8], [2, 2, 2, 2]];
        let all = order(&turns, &list, &[]);
        let first = &all[..3];
        assert!(first.contains(&0) && first.contains(&4), "{all:?}: one of each group first");
        // A group's earlier turns still count when it reconnects.
        assert_eq!(order(&turns, &[[3, 3, 3, 3], flood], &[]), [0, 1]);
    }

    #[test]
    fn masternode_comes_before_strangers_and_beside_a_neighbour_who_floods() {
        let (member, neighbour) = ([1, 1, 1, 1], [1, 1, 1, 2]);
        let turns = HandshakeQueue::default();
        let list = [member, neighbour, neighbour, [3, 3, 3, 3]];
        let all = order(&turns, &list, &[member]);
        assert_eq!(all[0], 0);
        assert!([1, 2].contains(&all[3]), "{all:?}");
        // A masternode that floods is no better than others.
        assert_eq!(order(&turns, &[[4, 4, 4, 4], member], &[member]), [0, 1]);
    }
}
