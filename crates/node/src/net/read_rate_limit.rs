//! The read-rate limit: how fast each connection is read.
//!
//! The core counts the messages that a peer sends (`p2p::peers::Peer::spend`), but most of what a
//! message costs a node is spent before the core sees it: waking up, asking the system for the
//! bytes, opening records. And some of it the core never sees: a frame of a later version is
//! skipped, however long it is, and may come as 65,536 records of one byte. So one stranger could
//! keep a whole processor busy without sending a single message.
//!
//! Therefore each read is paid for when it is done, in units, and the next read waits until they
//! are earned:
//!
//! 1. Strangers together earn a fixed amount, each an equal part of it. More strangers cost a node
//!    no more than one.
//! 2. Those that have to wait are read together, ten times a second. A node that wakes up once for
//!    ten messages does a fraction of the work that it has when each wakes it.
//! 3. Each masternode has a budget of its own, which is more than it needs. It is read at once,
//!    unless it floods.
//! 4. An inbound peer that has not identified itself gets just enough to do so, and no share of the
//!    strangers' budget. Such connections are free to open, and a hundred of them would leave
//!    little for a newcomer that fetches the chain.
//!
//! A stranger is a peer that has dialled us and is not a registered masternode. Peers that we dial
//! are treated like masternodes.

use std::cell::Cell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use hypernode_http::signal::WakeSignal;
use smol::Timer;
use smol::future::FutureExt;

use super::token_bucket::{Rate, TokenBucket, now};

/// The units per second that all strangers share. A message costs 7 units if it is read alone, and
/// 1 or 2 in a batch.
const STRANGERS_UNITS_PER_SECOND: u32 = 1_000;
/// A stranger's burst, in seconds of its rate.
const BURST_SECONDS: u32 = 10;
/// The units that a stranger starts with: enough for a few requests.
const STRANGER_INITIAL_UNITS: u32 = 50;
/// The read rate of a peer that has not identified itself yet.
const UNIDENTIFIED_PEER_RATE: Rate = Rate { units_per_second: 5, burst: 30 };
/// The read rate of a masternode: 16 MB/s of responses, or five times the messages that the core
/// lets it send.
const MEMBER_RATE: Rate = Rate { units_per_second: 5_000, burst: 10_000 };
/// The fixed cost of a read, for the wake-up and the system calls. Each record and each message
/// costs one more unit.
const READ_COST_UNITS: u32 = 5;
/// Throttled connections resume at multiples of this interval, so that they share a wake-up.
const RESUME_TICK: Duration = Duration::from_millis(100);

/// The kind of a peer, which decides its read rate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeerClass {
    /// An inbound peer that has not identified itself yet.
    Unknown,
    Stranger,
    /// A masternode, or somebody whom we dialled.
    Masternode,
}

/// Counts the connected strangers (inbound peers that are not masternodes), who share one read
/// budget.
pub struct Strangers {
    /// Invariant: the number of live [`ReadRateLimit`]s of the class `Stranger`.
    count: Cell<u32>,
    /// Multiples of [`RESUME_TICK`] are counted from here.
    tick_origin: Instant,
}

/// How fast one connection is read.
pub struct ReadRateLimit {
    strangers: Rc<Strangers>,
    class: Cell<PeerClass>,
    bucket: Cell<TokenBucket>,
    /// Ends the wait in `pay` when the peer has turned out to be a masternode.
    became_member_signal: WakeSignal,
}

impl Default for Strangers {
    fn default() -> Strangers {
        Strangers { count: Cell::new(0), tick_origin: now() }
    }
}

impl Strangers {
    /// Each stranger's equal share of the common read rate.
    fn rate_per_stranger(&self) -> Rate {
        let units_per_second = STRANGERS_UNITS_PER_SECOND / self.count.get().max(1);
        Rate { units_per_second, burst: units_per_second * BURST_SECONDS }
    }

    /// Rounds `at` up to the next multiple of [`RESUME_TICK`].
    fn round_up_to_tick(&self, at: Instant) -> Instant {
        let passed = at.saturating_duration_since(self.tick_origin).as_millis();
        let ticks = u32::try_from(passed.div_ceil(RESUME_TICK.as_millis())).unwrap_or(u32::MAX);
        self.tick_origin + RESUME_TICK * ticks
    }
}

impl ReadRateLimit {
    /// Creates the limit for a new connection. An outbound one gets a masternode's rate.
    pub fn new(strangers: &Rc<Strangers>, is_dialled: bool) -> ReadRateLimit {
        let (class, initial_units) = if is_dialled {
            (PeerClass::Masternode, MEMBER_RATE.burst)
        } else {
            (PeerClass::Unknown, UNIDENTIFIED_PEER_RATE.burst)
        };
        ReadRateLimit {
            strangers: Rc::clone(strangers),
            class: Cell::new(class),
            bucket: Cell::new(TokenBucket::new(now(), initial_units)),
            became_member_signal: WakeSignal::default(),
        }
    }

    /// Changes the peer's class, after it has identified itself or the registry has changed.
    pub fn set_class(&self, class: PeerClass) {
        let before = self.class.replace(class);
        if before == class {
            return;
        }
        let count = self.strangers.count.get();
        if class == PeerClass::Stranger {
            self.strangers.count.set(count + 1);
            self.bucket.set(TokenBucket::new(now(), STRANGER_INITIAL_UNITS));
        } else if before == PeerClass::Stranger {
            self.strangers.count.set(count - 1);
        } else if class == PeerClass::Masternode {
            // Its first messages come together with its hello, and may have been charged at the
            // rate for unknown peers.
            self.became_member_signal.raise();
        }
    }

    /// Charges for a read and its records and messages, and waits until the bucket is out of debt.
    pub async fn pay(&self, records: u64, messages: u32) {
        if let Some(until) = self.charge(now(), records, messages) {
            let earned = async {
                Timer::at(until).await;
            };
            earned.or(self.became_member_signal.wait()).await;
        }
    }

    fn charge(&self, now: Instant, records: u64, messages: u32) -> Option<Instant> {
        // Masternodes pay less per read, since each quick seal brings a dozen separate messages.
        let read_cost = if self.class.get() == PeerClass::Masternode { 1 } else { READ_COST_UNITS };
        let units = u32::try_from(records).unwrap_or(u32::MAX / 2) + messages + read_cost;
        let rate = match self.class.get() {
            PeerClass::Unknown => UNIDENTIFIED_PEER_RATE,
            PeerClass::Stranger => self.strangers.rate_per_stranger(),
            PeerClass::Masternode => MEMBER_RATE,
        };
        let mut bucket = self.bucket.get();
        let wait = bucket.spend(now, units, rate);
        self.bucket.set(bucket);
        if wait.is_zero() {
            return None;
        }
        Some(self.strangers.round_up_to_tick(now + wait))
    }
}

impl Drop for ReadRateLimit {
    fn drop(&mut self) {
        self.set_class(PeerClass::Unknown);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stranger(all: &Rc<Strangers>) -> ReadRateLimit {
        let rate_limit = ReadRateLimit::new(all, false);
        rate_limit.set_class(PeerClass::Stranger);
        rate_limit
    }

    /// Messages read in so many seconds from connections on which one always waits, and how often
    /// each was read.
    fn read(strangers: u32, seconds: u64) -> (u64, u64) {
        let all = Rc::new(Strangers::default());
        let limits: Vec<ReadRateLimit> = (0..strangers).map(|_| stranger(&all)).collect();
        let end = all.tick_origin + Duration::from_secs(seconds);
        let (mut messages, mut reads) = (0, 0);
        for rate_limit in &limits {
            let mut at = all.tick_origin;
            while at < end {
                // A message every 10 ms, each in a record, and all that waited are read at once.
                let until = rate_limit.charge(at, 10, 10).unwrap_or(at + Duration::from_millis(10));
                (messages, reads, at) = (messages + 10, reads + 1, until);
            }
        }
        (messages, reads / u64::from(strangers))
    }

    #[test]
    fn read_rate_of_all_strangers_is_bounded() {
        let (one, _) = read(1, 100);
        for count in [2, 10, 48] {
            let (all, each) = read(count, 100);
            assert!(all <= one * 11 / 10 + u64::from(count) * 50, "{count}: {all} after {one}");
            assert!(each > 0);
        }
    }

    #[test]
    fn stranger_that_floods_takes_nothing_from_another() {
        let all = Rc::new(Strangers::default());
        let (flooder, honest) = (stranger(&all), stranger(&all));
        // Unidentified peers take no share of the budget either.
        let _silent: Vec<ReadRateLimit> =
            (0..64).map(|_| ReadRateLimit::new(&all, false)).collect();
        let start = now();
        assert!(flooder.charge(start, 800, 800) > Some(start + Duration::from_secs(2)));
        // Ten questions a second, for as long as it likes.
        let asks = (0..1_000).map(|step| start + RESUME_TICK * step);
        assert!(asks.into_iter().all(|at| honest.charge(at, 1, 1).is_none()));
    }

    #[test]
    fn masternode_and_closed_connection_no_longer_count_as_strangers() {
        let all = Rc::new(Strangers::default());
        let (one, other) = (stranger(&all), stranger(&all));
        one.set_class(PeerClass::Masternode);
        one.set_class(PeerClass::Masternode);
        assert_eq!(all.count.get(), 1);
        drop(other);
        assert_eq!(all.count.get(), 0);
        drop(one);
        assert_eq!(all.count.get(), 0);
    }

    #[test]
    fn masternode_does_not_wait_for_what_it_has_sent_with_its_hello() {
        let rate_limit = ReadRateLimit::new(&Rc::default(), false);
        let mut paying = std::pin::pin!(rate_limit.pay(1, 1_000));
        assert_eq!(smol::block_on(smol::future::poll_once(&mut paying)), None);
        rate_limit.set_class(PeerClass::Masternode);
        assert_eq!(smol::block_on(smol::future::poll_once(&mut paying)), Some(()));
    }

    #[test]
    fn masternode_that_sends_what_the_core_allows_never_waits() {
        let all = Rc::new(Strangers::default());
        let rate_limit = ReadRateLimit::new(&all, true);
        // 500 messages a second, each alone.
        let sent = (0..5_000).map(|step| all.tick_origin + Duration::from_millis(2 * step));
        assert!(sent.into_iter().all(|at| rate_limit.charge(at, 1, 1).is_none()));
        // Records of one byte: what 16 KiB of them cost.
        let flood =
            (0..20).filter_map(|_| rate_limit.charge(all.tick_origin + RESUME_TICK * 100, 862, 0));
        assert!(flood.last() > Some(all.tick_origin + RESUME_TICK * 100 + Duration::from_secs(1)));
    }
}
