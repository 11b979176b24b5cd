//! Connection limits for peers that have not identified themselves yet, and the record of failed
//! connection attempts.
//!
//! Anybody can open TCP connections and say nothing. Each takes a socket and some memory, so their
//! number has a limit. But when newcomers are turned away at the limit, some dozens of idle
//! connections keep everybody else out: masternodes lose their peers one by one and the network
//! stops sealing. Who is a masternode is known only after the handshake and the signed hello. So an
//! accepted connection passes three stages, each with a limit of its own. A newcomer always gets
//! in, and when there are too many in a stage one of the others is evicted (`p2p::peers::eviction`
//! says which: not the newest connection from the address of a registered masternode, and else the
//! oldest).
//!
//! | stage | ends with | limit | deadline | counted by |
//! |---|---|---|---|---|
//! | pending handshake | Noise is done: 2 round trips | 256 | 5 s | this file |
//! | no hello yet | signature holds: comes with the end of the handshake | `Limits::greeting`: 32 or 64 | 10 s | core |
//! | observer; masternode | - | `Limits::observers`; `Limits::accepted` | - | core |
//!
//! How much time do these limits leave an honest peer? Suppose that 1,000 addresses keep one idle
//! connection each, and come back 10 s after we have closed it. If T seconds pass between accepting
//! a connection and evicting it, 1,000 · T / (T + 10) connections are pending. At the limit of 256,
//! T is 3.4 s. A masternode needs about 0.7 s, even on a slow board and a slow line (0.3 s for a
//! round trip).
//!
//! If the idle connections finish the handshake and send no hello, T is 0.7 s with a limit of 64
//! and 0.3 s with 32. That is enough, since the hello needs no round trip. If they come back at
//! once, 1,280 connections a second leave only 0.2 s. A masternode that fails then tries again
//! after 0.5 s, then after 1 s, and in the end every 30 s. Masternodes that come from their
//! registered address do not depend on any of this.
//!
//! Dialled connections are counted apart, so that nobody outside can use up what we need to reach
//! others.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt;
use std::net::IpAddr;
use std::rc::Rc;

use hypernode_core::contract::status::EndedPeer;
use hypernode_core::p2p::peers::{
    Disconnect, DisconnectHistory, MemberIps, choose_evicted_stranger,
};
use hypernode_core::rules::names::Names;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::network::Network;
use smol::channel::{Receiver, Sender};

use super::handshake_queue::HandshakeQueue;
use crate::host::clock::SystemClock;
use crate::telemetry::log_throttle::LogThrottle;

/// The most inbound handshakes in progress at once.
const PENDING_HANDSHAKES_MAX: usize = 256;
/// The memory of one pending handshake: its keys and its input buffer.
const HANDSHAKE_MEMORY_BYTES: usize = 8 * 1024;
/// The most memory that all pending handshakes use together.
pub const MEMORY_BYTES: usize = PENDING_HANDSHAKES_MAX * HANDSHAKE_MEMORY_BYTES;

/// Limits the number of inbound handshakes and of outbound connections.
pub struct ConnectionLimits {
    outbound_max: u32,
    /// Invariant: the number of live [`DialSlot`]s, at most `outbound_max`.
    outbound_count: Cell<u32>,
    /// The inbound handshakes by sequence number, oldest first. Dropping a sender aborts its
    /// handshake. Invariant: there are at most `PENDING_HANDSHAKES_MAX`.
    pending_handshakes: RefCell<BTreeMap<u64, (IpAddr, Sender<Infallible>)>>,
    last_handshake_id: Cell<u64>,
    members: RefCell<MemberIps>,
    handshake_queue: HandshakeQueue,
}

/// Permission for one dialled connection, given back when it is dropped.
pub struct DialSlot(Rc<ConnectionLimits>);

/// An inbound handshake. It counts against the limit until it is dropped or evicted.
pub struct PendingHandshake {
    limits: Rc<ConnectionLimits>,
    id: u64,
    ip: IpAddr,
    eviction_signal: Receiver<Infallible>,
}

/// The record of connection attempts that have failed since the process started.
#[derive(Clone)]
pub struct FailedConnections(Rc<FailedAttempts>);

struct FailedAttempts {
    clock: SystemClock,
    /// The number of failed attempts for each reason code.
    counts: RefCell<BTreeMap<&'static str, u64>>,
    disconnects: RefCell<DisconnectHistory>,
    log_throttle: RefCell<LogThrottle>,
}

impl ConnectionLimits {
    /// Creates limits that allow `outbound_max` outbound connections.
    pub fn new(outbound_max: u32) -> ConnectionLimits {
        ConnectionLimits {
            outbound_max,
            outbound_count: Cell::new(0),
            pending_handshakes: RefCell::default(),
            last_handshake_id: Cell::new(0),
            members: RefCell::default(),
            handshake_queue: HandshakeQueue::default(),
        }
    }

    /// Sets the registered addresses of masternodes, whose handshakes get priority.
    pub fn set_members(&self, members: MemberIps) {
        *self.members.borrow_mut() = members;
    }

    /// Runs the scheduler that lets pending handshakes proceed at a limited rate. Never returns.
    pub async fn give_turns(self: Rc<ConnectionLimits>) {
        self.handshake_queue.give(|| self.members.borrow().clone()).await;
    }

    /// Permission to dial, unless there are too many dialled connections.
    pub fn dial(self: &Rc<ConnectionLimits>) -> Option<DialSlot> {
        let dialled = self.outbound_count.get();
        debug_assert!(dialled <= self.outbound_max);
        if dialled >= self.outbound_max {
            return None;
        }
        self.outbound_count.set(dialled + 1);
        Some(DialSlot(Rc::clone(self)))
    }

    /// Registers an inbound handshake from `ip`. If that exceeds the limit, one is evicted.
    pub fn begin_handshake(self: &Rc<ConnectionLimits>, ip: IpAddr) -> PendingHandshake {
        let number = self.last_handshake_id.get() + 1;
        self.last_handshake_id.set(number);
        let (sender, eviction_signal) = smol::channel::bounded(1);
        let mut pending = self.pending_handshakes.borrow_mut();
        pending.insert(number, (ip, sender));
        if pending.len() > PENDING_HANDSHAKES_MAX {
            let all = pending.iter().map(|(number, (ip, _))| (*number, *ip));
            if let Some(evicted) = choose_evicted_stranger(all, &self.members.borrow()) {
                pending.remove(&evicted);
            }
        }
        PendingHandshake { limits: Rc::clone(self), id: number, ip, eviction_signal }
    }
}

impl Drop for DialSlot {
    fn drop(&mut self) {
        self.0.outbound_count.set(self.0.outbound_count.get() - 1);
    }
}

impl PendingHandshake {
    /// Waits until the handshake queue lets this handshake proceed.
    pub async fn turn(&self) {
        self.limits.handshake_queue.wait(self.id, self.ip).await;
    }

    /// Completes when this handshake is evicted in favour of another.
    pub async fn evicted(&self) {
        // Nothing is ever sent: this returns when the sender is dropped.
        let _ = self.eviction_signal.recv().await;
    }
}

impl Drop for PendingHandshake {
    fn drop(&mut self) {
        self.limits.pending_handshakes.borrow_mut().remove(&self.id);
        self.limits.handshake_queue.leave(self.id);
    }
}

impl Default for FailedConnections {
    fn default() -> FailedConnections {
        FailedConnections(Rc::new(FailedAttempts {
            clock: SystemClock::start(),
            counts: RefCell::default(),
            disconnects: RefCell::default(),
            log_throttle: RefCell::default(),
        }))
    }
}

impl FailedConnections {
    /// The number of failed attempts for each reason code.
    pub fn counts(&self) -> BTreeMap<&'static str, u64> {
        self.0.counts.borrow().clone()
    }

    /// The most recent failed attempts, newest first.
    pub fn ended(&self, network: &Network) -> Vec<EndedPeer> {
        // These peers never identified themselves, so there are no names to look up.
        let names = Names { network, state: None };
        self.0.disconnects.borrow().status(self.0.clock.now().mono, names)
    }

    /// Records a failed attempt. Its log line is throttled, so that strangers cannot fill the log.
    pub fn count(
        &self,
        code: &'static str,
        why: &dyn fmt::Display,
        endpoint: Endpoint,
        dialled: bool,
    ) {
        *self.0.counts.borrow_mut().entry(code).or_default() += 1;
        let at = self.0.clock.now().mono;
        if let Some(count) = self.0.log_throttle.borrow_mut().count(code, at) {
            log::info!("no connection with {endpoint}: {why} ({count} of these lately)");
        }
        let message = why.to_string();
        let end =
            Disconnect { endpoint, dialled, key: None, by_us: true, code, message, at, count: 1 };
        self.0.disconnects.borrow_mut().add(end);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limits() -> Rc<ConnectionLimits> {
        Rc::new(ConnectionLimits::new(2))
    }

    /// One handshake from each of so many addresses, no two of them in one /24.
    fn begin(limits: &Rc<ConnectionLimits>, count: u32) -> Vec<PendingHandshake> {
        (0..count).map(|at| limits.begin_handshake(IpAddr::V4(((at << 8) | 1).into()))).collect()
    }

    fn is_evicted(handshake: &PendingHandshake) -> bool {
        handshake.eviction_signal.is_closed()
    }

    #[test]
    fn newest_handshakes_stay_whoever_came_first() {
        let limits = limits();
        let idle = begin(&limits, 300);
        let stands: Vec<bool> = idle.iter().map(|it| !is_evicted(it)).collect();
        assert_eq!(stands, [vec![false; 44], vec![true; PENDING_HANDSHAKES_MAX]].concat());
        assert_eq!(limits.pending_handshakes.borrow().len(), PENDING_HANDSHAKES_MAX);
        drop(idle);
        assert!(limits.pending_handshakes.borrow().is_empty());
    }

    #[test]
    fn single_address_that_floods_evicts_its_own_handshakes() {
        let limits = limits();
        let honest = begin(&limits, 100);
        let flood: Vec<_> =
            (0..1_000).map(|_| limits.begin_handshake([9, 9, 9, 9].into())).collect();
        assert!(!honest.iter().any(is_evicted));
        assert_eq!(flood.iter().filter(|it| !is_evicted(it)).count(), PENDING_HANDSHAKES_MAX - 100);
    }

    #[test]
    fn handshake_from_registered_address_outlasts_a_flood() {
        let limits = limits();
        let member = IpAddr::from([9; 4]);
        limits.set_members(Rc::new(BTreeMap::from([(member, 1)])));
        let (member, stranger) =
            (limits.begin_handshake(member), limits.begin_handshake([8, 8, 8, 8].into()));
        let _flood = begin(&limits, 10_000);
        assert_eq!((is_evicted(&member), is_evicted(&stranger)), (false, true));
    }

    #[test]
    fn dial_slots_are_given_back() {
        let limits = limits();
        let slots = (limits.dial(), limits.dial());
        assert!(slots.0.is_some() && slots.1.is_some() && limits.dial().is_none());
        drop(slots);
        assert!(limits.dial().is_some());
    }
}
