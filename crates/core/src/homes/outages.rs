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
//! - `corrections.rs` lets the driver add its verdicts about lines and power.

mod corrections;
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
use crate::contract::tables::DbView;
use crate::types::address::Address;
use crate::types::allowance::Allowance;
use crate::types::clock::{DAY_MS, Monotonic, Now, Timestamp};
use crate::types::codec;
use crate::types::hash::{Hash, hash};
use crate::types::message::PeerMessage;
use crate::types::message::outage::{LOG_ENTRIES_MAX, Log, OutageMessage};

pub use history::{History, Outage, OutageCause, UnattributedOutage, UptimeTally};
use recorder::OutageRecorder;
pub(crate) use recorder::{LostConnection, Observations, PresenceObservation};
pub(crate) use review::OutageLogReview;

/// For how long outages are kept.
pub const OUTAGE_RETENTION_MS: u64 = 90 * DAY_MS;
/// The most memory that the logs take: an entry with all its links has less than 160 bytes.
pub const MEMORY_BYTES: usize = (PEER_LOGS_MAX + 1) * LOG_ENTRIES_MAX * 160;

/// The most logs of other members that we hold. In a larger network the rest are treated like
/// members that keep no log.
const PEER_LOGS_MAX: usize = 32;
/// The log is updated at most once in `UPDATE_INTERVAL_MIN_MS`, and once in
/// `IDLE_UPDATE_INTERVAL_MS` if nothing has changed.
const UPDATE_INTERVAL_MIN_MS: u64 = 1_000;
const IDLE_UPDATE_INTERVAL_MS: u64 = 10_000;
/// This many changes to a log are stored without delay. After that, a member that keeps coming and
/// going causes only one write in `WRITE_INTERVAL_MS`.
const WRITE_BURST: u64 = 20;
const WRITE_INTERVAL_MS: u64 = 5 * 60_000;

/// Our own log of outages, and those that other members have sent us.
pub(crate) struct Outages {
    own_address: Address,
    recorder: OutageRecorder,
    /// The logs of other members, by their writers. We accept at most `PEER_LOGS_MAX`.
    peer_logs: BTreeMap<Address, PeerOutageLog>,
    /// The state of the exchange of logs on each open connection.
    exchanges: BTreeMap<PeerId, OutageLogExchange>,
    /// Our own log has a separate write limit, so that other members' logs cannot keep it from the
    /// disk.
    own_writes: WriteLimiter,
    peer_writes: WriteLimiter,
    /// When we last updated our log, and `Peers::connection_changes` at that time.
    last_update: Option<(Monotonic, u64)>,
    /// Whether something may have happened since the last update of our log.
    needs_update: bool,
}

/// A log that another member has given us.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct PeerOutageLog {
    log: Log,
    /// The log says nothing about the time after this, unless it has a `live_connection`.
    complete_until: Timestamp,
    /// The open connection on which its writer tells us of each change.
    live_connection: Option<PeerId>,
}

/// How far the exchange of logs on one connection has got.
#[derive(Debug, Default)]
struct OutageLogExchange {
    has_offered: bool,
    /// Whether the peer may request our log. Each of our offers allows one request.
    peer_may_request_log: bool,
    /// The peer's newest offer, until we have acted on it.
    offered_log_digest: Option<Hash>,
    has_requested_log: bool,
}

/// Spaces out writes to the database.
#[derive(Debug, Default)]
struct WriteLimiter {
    has_changes: bool,
    writes: Allowance,
}

impl Outages {
    /// Reads the logs. `newest_block` is the time of the newest block in the database: the node ran
    /// at least until then.
    pub(crate) fn open(
        own_address: Address,
        now: Monotonic,
        newest_block: Timestamp,
        db: &dyn DbView,
    ) -> Outages {
        let mut logs = rows::load(db);
        let stored =
            logs.remove(&own_address).map(|own| (own.log, own.complete_until.max(newest_block)));
        Outages {
            own_address,
            recorder: OutageRecorder::new(stored, now),
            peer_logs: logs,
            exchanges: BTreeMap::new(),
            own_writes: WriteLimiter::default(),
            peer_writes: WriteLimiter::default(),
            last_update: None,
            needs_update: false,
        }
    }

    /// Whether it is time for [`Outages::update`]. If it is too early, [`Outages::due`] says when
    /// to ask again.
    pub(crate) fn is_update_due(&mut self, now: Monotonic, peer_changes: u64) -> bool {
        let Some((updated_at, seen_changes)) = self.last_update else { return true };
        let is_recorder_due = self.recorder.due().is_some_and(|at| at <= now);
        self.needs_update |= is_recorder_due
            || seen_changes != peer_changes
            || self.recorder.is_any_member_missing();

        let interval_ms =
            if self.needs_update { UPDATE_INTERVAL_MIN_MS } else { IDLE_UPDATE_INTERVAL_MS };
        now >= updated_at.plus(interval_ms)
    }

    /// When to wake for the next update. While nothing changes, pings wake the node often enough.
    pub(crate) fn due(&self) -> Option<Monotonic> {
        let (updated_at, _) = self.last_update?;
        let earliest = updated_at.plus(UPDATE_INTERVAL_MIN_MS);
        if self.needs_update {
            Some(earliest)
        } else {
            self.recorder.due().map(|at| at.max(earliest))
        }
    }

    /// Records what has changed, stores it, and exchanges logs with the members that are connected.
    pub(crate) fn update(
        &mut self,
        ctx: &mut EventContext,
        peer_changes: u64,
        connected: &[(PeerId, Address)],
        observations: &Observations,
        sealed_time: Timestamp,
    ) {
        self.last_update = Some((ctx.now.mono, peer_changes));
        self.needs_update = false;

        let before = self.recorder.log().clone();
        let horizon = retention_start(sealed_time);
        let is_connected = !connected.is_empty();
        self.recorder.update(ctx.now, observations, is_connected, horizon);
        for (member, held) in &self.peer_logs {
            self.recorder.record_short_power_cut(member, &held.log);
        }
        self.own_writes.has_changes |= *self.recorder.log() != before;
        self.peer_logs.retain(|member, held| {
            observations.contains_key(member) && held.complete_until(ctx.now.wall) >= horizon
        });

        // One write stores all logs, so it counts against only one of the two limits.
        let has_changed = self.own_writes.try_write(ctx.now.mono);
        let must_save = has_changed || self.peer_writes.try_write(ctx.now.mono);
        if must_save {
            self.save(ctx);
        }

        self.offer_own_log(ctx, connected, has_changed);
        for (peer, member) in connected {
            self.request_offered_log(ctx, *peer, member);
        }
    }

    /// Files what we have seen of a member's former key under its present one.
    pub(crate) fn move_member(&mut self, now: Timestamp, former: Address, present: Address) {
        if present != self.own_address {
            self.own_writes.has_changes |= self.recorder.move_member(now, former, present);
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
            OutageMessage::Offer(digest) => {
                exchange.offered_log_digest = Some(*digest);
                self.needs_update = true;
            }
            OutageMessage::Want => {
                if exchange.peer_may_request_log {
                    exchange.peer_may_request_log = false;
                    send(ctx, vec![from], OutageMessage::Log(self.recorder.log().clone()));
                }
            }
            OutageMessage::Log(log) => {
                let is_wanted = exchange.has_requested_log && has_room;
                exchange.has_requested_log = false;
                if !is_wanted {
                    return;
                }
                let Some(member) = member else { return };

                let mut log = log.clone();
                // The database keeps equal entries only once.
                log.entries.sort();
                log.entries.dedup();
                let held = PeerOutageLog {
                    log,
                    complete_until: ctx.now.wall,
                    live_connection: Some(from),
                };
                self.peer_logs.insert(member, held);
                self.peer_writes.has_changes = true;
                self.needs_update = true;
            }
        }
    }

    /// Handles the end of a connection. `loss` is given if the peer was a member.
    pub(crate) fn on_disconnected(&mut self, peer: PeerId, loss: Option<LostConnection>) {
        self.exchanges.remove(&peer);
        for held in self.peer_logs.values_mut().filter(|held| held.live_connection == Some(peer)) {
            held.live_connection = None;
            if let Some(loss) = loss {
                held.complete_until = loss.heard_at;
            }
        }
        if let Some(loss) = loss {
            self.recorder.on_connection_lost(loss);
            self.needs_update = true;
        }
    }

    /// Records and stores that the node is shutting down cleanly.
    pub(crate) fn record_shutdown(&mut self, ctx: &mut EventContext) {
        if self.recorder.record_shutdown(ctx.now) {
            self.save(ctx);
        }
    }

    /// All logs, ready to be weighed against each other.
    pub(crate) fn review(&self, now: Now) -> OutageLogReview<'_> {
        let own = (self.own_address, self.recorder.log(), self.recorder.complete_until(now.wall));
        let others = self
            .peer_logs
            .iter()
            .map(|(member, held)| (*member, &held.log, held.complete_until(now.wall)));
        OutageLogReview::new(self.own_address, std::iter::once(own).chain(others), now.wall)
    }

    /// Offers our log on each new connection, and on all if it has changed.
    fn offer_own_log(
        &mut self,
        ctx: &mut EventContext,
        to: &[(PeerId, Address)],
        has_changed: bool,
    ) {
        let mut peers = Vec::new();
        for (peer, _) in to {
            let exchange = self.exchanges.entry(*peer).or_default();
            if has_changed || !exchange.has_offered {
                exchange.has_offered = true;
                exchange.peer_may_request_log = true;
                peers.push(*peer);
            }
        }
        if !peers.is_empty() {
            send(ctx, peers, OutageMessage::Offer(digest(self.recorder.log())));
        }
    }

    /// Asks for the log that a member has offered, unless we hold it already.
    fn request_offered_log(&mut self, ctx: &mut EventContext, peer: PeerId, member: &Address) {
        let has_room = self.has_room_for(member);
        let Some(exchange) = self.exchanges.get_mut(&peer) else { return };
        // An offer that comes while we wait for the log stays until the log is here.
        if exchange.has_requested_log {
            return;
        }
        let Some(offer) = exchange.offered_log_digest.take() else { return };
        if !has_room {
            return;
        }

        if let Some(held) = self.peer_logs.get_mut(member)
            && digest(&held.log) == offer
        {
            held.live_connection = Some(peer);
        } else {
            exchange.has_requested_log = true;
            send(ctx, vec![peer], OutageMessage::Want);
        }
    }

    fn has_room_for(&self, member: &Address) -> bool {
        self.peer_logs.len() < PEER_LOGS_MAX || self.peer_logs.contains_key(member)
    }

    fn save(&mut self, ctx: &mut EventContext) {
        let now = ctx.now.wall;
        let others = self
            .peer_logs
            .iter()
            .map(|(member, held)| (*member, &held.log, held.complete_until(now)));
        rows::save(&mut ctx.db, others.chain([(self.own_address, self.recorder.log(), now)]));
        self.peer_writes.has_changes = false;
    }
}

impl PeerOutageLog {
    /// Up to when the log is complete.
    fn complete_until(&self, now: Timestamp) -> Timestamp {
        if self.live_connection.is_some() { now } else { self.complete_until.min(now) }
    }
}

impl WriteLimiter {
    /// Whether there are changes and they may be written now. If so, the write is counted.
    fn try_write(&mut self, now: Monotonic) -> bool {
        let may_write =
            self.has_changes && self.writes.used_ms(now.0) < WRITE_BURST * WRITE_INTERVAL_MS;
        if may_write {
            self.has_changes = false;
            self.writes.spend(now.0, WRITE_INTERVAL_MS);
        }
        may_write
    }
}

/// The time before which outages are neither kept nor shown.
fn retention_start(now: Timestamp) -> Timestamp {
    Timestamp(now.0.saturating_sub(OUTAGE_RETENTION_MS))
}

fn digest(log: &Log) -> Hash {
    hash("outage-log", &[&codec::encode(log)])
}

fn send(ctx: &mut EventContext, to: Vec<PeerId>, message: OutageMessage) {
    ctx.out.broadcast(to, PeerMessage::Outage(message));
}
