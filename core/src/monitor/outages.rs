//! Keeps when each member went away and came back, and why (`docs/protocol.md` §21).
//!
//! The simple way is to write down what presence reports. That list is wrong on three kinds of
//! node: one that was off has seen nothing, one whose uplink was dead has seen all others go, and
//! no node knows when its own power failed. Copying the lists of others is no better, because a
//! hostile member could then invent outages.
//!
//! So nobody stores outages. Each member keeps a [`Log`] of what it knows at first hand, and holds
//! the logs of the others. The outages are computed from all these logs when somebody asks.
//!
//! - `recorder.rs` writes our own log.
//! - This file exchanges the logs, and decides when they are stored.
//! - `rows.rs` stores them.
//! - `review.rs` weighs them against each other, and gives a [`History`] for each member.

mod history;
mod recorder;
mod review;
mod rows;
#[cfg(test)]
mod tests;
mod timeline;

use std::collections::BTreeMap;

use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::tables::Reader;
use crate::types::address::Address;
use crate::types::clock::{DAY_MS, Monotonic, Now, Timestamp};
use crate::types::codec;
use crate::types::extension::Extension;
use crate::types::extension::outage::{ENTRIES_MAX, Log, OutageMessage};
use crate::types::hash::{Hash, hash};

pub use history::{Cause, History, Outage, Tally, Undecided};
use recorder::Recorder;
pub(crate) use recorder::{LostConnection, Observation, Observations};
pub(crate) use review::Review;

/// For how long outages are kept.
pub const KEEP_MS: u64 = 90 * DAY_MS;
/// The most memory that the logs take: an entry with all its links has less than 160 bytes.
pub const MEMORY_BYTES: usize = (LOGS_MAX + 1) * ENTRIES_MAX * 160;

/// The most logs of other members that we hold. In a larger network the rest are treated like
/// members that keep no log.
const LOGS_MAX: usize = 32;
/// The log is updated at most once in `UPDATE_MIN_MS`, and once in `UPDATE_IDLE_MS` if nothing has
/// changed.
const UPDATE_MIN_MS: u64 = 1_000;
const UPDATE_IDLE_MS: u64 = 10_000;
/// This many changes to a log are stored without delay. After that, a member that keeps coming and
/// going causes only one write in `WRITE_MS`.
const WRITE_BURST: u64 = 20;
const WRITE_MS: u64 = 5 * 60_000;

/// Our own log of outages, and those that other members have sent us.
pub(crate) struct Outages {
    own: Address,
    recorder: Recorder,
    /// The logs of other members, by their writers. We accept at most `LOGS_MAX`.
    peer_logs: BTreeMap<Address, PeerLog>,
    /// The state of the exchange of logs on each open connection.
    exchanges: BTreeMap<PeerId, Exchange>,
    /// Our own log has a separate write limit, so that other members' logs cannot keep it from the
    /// disk.
    own_writes: WriteLimiter,
    peer_writes: WriteLimiter,
    /// When we last updated our log, and `Peers::changes` at that time.
    last_update: Option<(Monotonic, u64)>,
    /// Whether something may have happened since the last update of our log.
    has_news: bool,
}

/// A log that another member has given us.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct PeerLog {
    log: Log,
    /// The log says nothing about the time after this, unless it has a `source`.
    until: Timestamp,
    /// The open connection on which its writer tells us of each change.
    source: Option<PeerId>,
}

/// How far the exchange of logs on one connection has got.
#[derive(Debug, Default)]
struct Exchange {
    has_offered: bool,
    /// Whether the peer may request our log. Each of our offers allows one request.
    may_ask: bool,
    /// The peer's newest offer, until we have acted on it.
    offer: Option<Hash>,
    is_asked: bool,
}

/// Spaces out writes to the database.
#[derive(Debug, Default)]
struct WriteLimiter {
    has_changes: bool,
    /// When the full `WRITE_BURST` is available again.
    full_at: Monotonic,
}

impl Outages {
    /// Reads the logs. `newest_block` is the time of the newest block in the database: the node ran
    /// at least until then.
    pub(crate) fn open(
        own: Address,
        now: Monotonic,
        newest_block: Timestamp,
        db: &dyn Reader,
    ) -> Outages {
        let mut held = rows::load(db);
        let stored = held.remove(&own).map(|it| (it.log, it.until.max(newest_block)));
        Outages {
            own,
            recorder: Recorder::new(stored, now),
            peer_logs: held,
            exchanges: BTreeMap::new(),
            own_writes: WriteLimiter::default(),
            peer_writes: WriteLimiter::default(),
            last_update: None,
            has_news: false,
        }
    }

    /// Whether it is time for [`Outages::update`]. If it is too early, [`Outages::due`] says when
    /// to ask again.
    pub(crate) fn is_update_due(&mut self, now: Monotonic, peer_changes: u64) -> bool {
        let Some((at, seen)) = self.last_update else { return true };
        let is_due = self.recorder.due().is_some_and(|at| at <= now);
        self.has_news |= is_due || seen != peer_changes || self.recorder.misses_somebody();
        now >= at.plus(if self.has_news { UPDATE_MIN_MS } else { UPDATE_IDLE_MS })
    }

    /// When to wake for the next update. While nothing changes, pings wake the node often enough.
    pub(crate) fn due(&self) -> Option<Monotonic> {
        let earliest = self.last_update?.0.plus(UPDATE_MIN_MS);
        if self.has_news { Some(earliest) } else { self.recorder.due().map(|at| at.max(earliest)) }
    }

    /// Records what has changed, stores it, and exchanges logs with the members that are connected.
    pub(crate) fn update(
        &mut self,
        ctx: &mut EventContext,
        peer_changes: u64,
        connected: &[(PeerId, Address)],
        sights: &Observations,
    ) {
        (self.last_update, self.has_news) = (Some((ctx.now.mono, peer_changes)), false);
        let before = self.recorder.log().clone();
        self.recorder.update(ctx.now, sights, !connected.is_empty());
        for (member, held) in &self.peer_logs {
            self.recorder.record_short_power_cut(member, &held.log);
        }
        self.own_writes.has_changes |= *self.recorder.log() != before;
        let horizon = retention_start(ctx.now.wall);
        self.peer_logs.retain(|member, held| {
            sights.contains_key(member) && held.until(ctx.now.wall) >= horizon
        });
        let has_changed = self.own_writes.try_write(ctx.now.mono);
        if has_changed || self.peer_writes.try_write(ctx.now.mono) {
            self.save(ctx);
        }
        self.offer(ctx, connected, has_changed);
        for (peer, member) in connected {
            self.consider_offer(ctx, *peer, member);
        }
    }

    /// Handles a message. `member` is the sender, if we know it as a member.
    pub(crate) fn receive(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        member: Option<Address>,
        message: &OutageMessage,
    ) {
        let has_room = member.is_some_and(|member| self.has_room_for(&member));
        let exchange = self.exchanges.entry(from).or_default();
        match message {
            // A new member may learn of its admission before we do. Its offer waits until then.
            OutageMessage::Offer(digest) => (exchange.offer, self.has_news) = (Some(*digest), true),
            OutageMessage::Want => {
                if std::mem::take(&mut exchange.may_ask) {
                    send(ctx, vec![from], OutageMessage::Log(self.recorder.log().clone()));
                }
            }
            OutageMessage::Log(log) => {
                let is_wanted = std::mem::take(&mut exchange.is_asked) && has_room;
                let Some(member) = member.filter(|_| is_wanted) else { return };
                let mut log = log.clone();
                // The database keeps equal entries only once.
                log.entries.sort();
                log.entries.dedup();
                self.peer_logs
                    .insert(member, PeerLog { log, until: ctx.now.wall, source: Some(from) });
                (self.peer_writes.has_changes, self.has_news) = (true, true);
            }
        }
    }

    /// Handles the end of a connection. `loss` is given if the peer was a member.
    pub(crate) fn on_disconnected(&mut self, peer: PeerId, loss: Option<LostConnection>) {
        self.exchanges.remove(&peer);
        for held in self.peer_logs.values_mut().filter(|it| it.source == Some(peer)) {
            held.source = None;
            held.until = loss.map_or(held.until, |loss| loss.heard_at);
        }
        if let Some(loss) = loss {
            self.recorder.on_connection_lost(loss);
            self.has_news = true;
        }
    }

    /// Records and stores that the node is shutting down cleanly.
    pub(crate) fn stop(&mut self, ctx: &mut EventContext) {
        if self.recorder.stop(ctx.now) {
            self.save(ctx);
        }
    }

    /// All logs, ready to be weighed against each other.
    pub(crate) fn review(&self, now: Now) -> Review<'_> {
        let own = (self.own, self.recorder.log(), self.recorder.until(now.wall));
        let others =
            self.peer_logs.iter().map(|(member, it)| (*member, &it.log, it.until(now.wall)));
        Review::new(self.own, std::iter::once(own).chain(others), now.wall)
    }

    /// Offers our log on each new connection, and on all if it has changed.
    fn offer(&mut self, ctx: &mut EventContext, to: &[(PeerId, Address)], has_changed: bool) {
        let mut peers = Vec::new();
        for (peer, _) in to {
            let exchange = self.exchanges.entry(*peer).or_default();
            if has_changed || !exchange.has_offered {
                (exchange.has_offered, exchange.may_ask) = (true, true);
                peers.push(*peer);
            }
        }
        if !peers.is_empty() {
            send(ctx, peers, OutageMessage::Offer(digest(self.recorder.log())));
        }
    }

    /// Asks for the log that a member has offered, unless we hold it already.
    fn consider_offer(&mut self, ctx: &mut EventContext, peer: PeerId, member: &Address) {
        let has_room = self.has_room_for(member);
        // An offer that comes while we wait for the log stays until the log is here.
        let Some(exchange) = self.exchanges.get_mut(&peer).filter(|it| !it.is_asked) else {
            return;
        };
        let Some(offer) = exchange.offer.take().filter(|_| has_room) else { return };
        match self.peer_logs.get_mut(member).filter(|held| digest(&held.log) == offer) {
            Some(held) => held.source = Some(peer),
            None => {
                exchange.is_asked = true;
                send(ctx, vec![peer], OutageMessage::Want);
            }
        }
    }

    fn has_room_for(&self, member: &Address) -> bool {
        self.peer_logs.len() < LOGS_MAX || self.peer_logs.contains_key(member)
    }

    fn save(&mut self, ctx: &mut EventContext) {
        let now = ctx.now.wall;
        let others = self.peer_logs.iter().map(|(member, it)| (*member, &it.log, it.until(now)));
        rows::save(&mut ctx.db, others.chain([(self.own, self.recorder.log(), now)]));
        self.peer_writes.has_changes = false;
    }
}

impl PeerLog {
    /// Up to when the log is complete.
    fn until(&self, now: Timestamp) -> Timestamp {
        if self.source.is_some() { now } else { self.until.min(now) }
    }
}

impl WriteLimiter {
    /// Whether there are changes and they may be written now. If so, the write is counted.
    fn try_write(&mut self, now: Monotonic) -> bool {
        let may_write = self.has_changes && self.full_at < now.plus(WRITE_BURST * WRITE_MS);
        if may_write {
            *self =
                WriteLimiter { has_changes: false, full_at: self.full_at.max(now).plus(WRITE_MS) };
        }
        may_write
    }
}

/// The time before which outages are neither kept nor shown.
fn retention_start(now: Timestamp) -> Timestamp {
    Timestamp(now.0.saturating_sub(KEEP_MS))
}

fn digest(log: &Log) -> Hash {
    hash("outage-log", &[&codec::encode(log)])
}

fn send(ctx: &mut EventContext, to: Vec<PeerId>, message: OutageMessage) {
    ctx.out.send_extension(to, Extension::Outage(message));
}
