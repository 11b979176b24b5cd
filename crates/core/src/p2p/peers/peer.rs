//! The state of one connection: who the peer is, what it has told us, and its budget.

use std::collections::VecDeque;
use std::net::IpAddr;

use crate::contract::event::PeerId;
use crate::contract::status::PeerStatus;
use crate::rules::names::Names;
use crate::types::address::Address;
use crate::types::clock::{Height, Monotonic, Now, SealIndex, Timestamp};
use crate::types::endpoint::Endpoint;
use crate::types::hash::{BlockHash, Hash};
use crate::types::key::PublicKey;
use crate::types::message::restart::VoidedRestart;
use crate::types::message::trust::TrustSummary;
use crate::types::message::{ByeReason, Hello, Tip};
use crate::types::version;

use super::budget::Budget;
use super::mesh::Relayed;
use super::patience::PATIENCE_MAX;
use super::{HELLO_TIMEOUT_MS, PONG_TIMEOUT_MS};

/// How many of the blocks that a peer is known to hold we remember.
const KNOWN_BLOCKS_MAX: usize = 8;
/// A peer that owes us a pong counts as silent after this long. Its connection is kept for longer.
const SILENT_AFTER_MS: u64 = 5_000;
/// A pong that took longer than this was held up, probably in one direction only.
const USUAL_ROUND_TRIP_MS_MAX: u64 = 1_000;
/// With longer round trips, a search and its answer may not cross a large network in time.
const LATE_ANSWER_MS: u64 = 3_000;

/// One connection, and what we know of the node at its other end.
#[derive(Debug, Clone)]
pub struct Peer {
    pub id: PeerId,
    /// The other side of the TCP connection. For a relayed connection that is the relay.
    pub endpoint: Endpoint,
    /// Whether we had the role of the dialler in the handshake.
    pub dialled: bool,
    pub(crate) relayed: Option<Relayed>,
    pub(super) ports: PortReports,
    /// Whether we dialled only to test the peer's port (`probes.rs`).
    pub is_probe: bool,
    /// Whether this peer answered when we dialled another member's endpoint. It may have taken over
    /// the address, or somebody there forwards our bytes and can delay them. So we go on dialling
    /// the peer's own endpoints, and prefer a connection there.
    pub is_detour: bool,
    pub channel: Hash,
    /// The peer's key. `None` until its hello has proven it.
    pub key: Option<PublicKey>,
    pub address: Option<Address>,
    /// The version of the peer's software, from its hello.
    pub(crate) version: Option<u32>,
    /// Whether the peer is a registered member, and so may announce blocks and messages.
    pub masternode: bool,
    /// Whether the peer is a masternode that has us on its dial list in this round.
    pub dials_us: bool,
    /// Whether the peer is on our dial list in this round, whichever side dialled.
    pub on_dial_list: bool,
    /// Whether the peer counts in place of a member of the dial list that does not answer.
    pub(crate) is_substitute: bool,
    /// Whether the connection only serves a board's questions to a reader (`visits.rs`).
    pub(crate) is_visit: bool,
    /// Our IP address, as the peer reports it.
    pub sees_us_at: Option<IpAddr>,
    /// Whom the peer says that it trusts.
    pub(crate) trust: Option<TrustSummary>,
    /// The first restart that the peer follows, although our trust list has voided it.
    pub(crate) void_restart: Option<Box<VoidedRestart>>,
    pub tip: Option<Tip>,
    /// The peer has all blocks from this height on. `None` if its version does not report that;
    /// such a version can neither jump over old blocks nor help others to.
    pub(crate) has_blocks_from: Option<Height>,
    /// How many of our requests the peer has not answered yet.
    pub unanswered: u32,
    /// How many blocks the peer has shown us more than a slot before their time.
    pub early_blocks: u32,
    /// Whether the peer has sent a quorum with an invalid signature under our key. We then stop
    /// searching its quorums for our votes.
    pub shows_invalid_quorums: bool,
    /// The last seal for which the peer has asked us for votes. That shows that not all voters
    /// reach it directly.
    pub(crate) asked_for_votes_on_seal: Option<SealIndex>,
    /// The last seal for which the peer has sent us a vote of its own. The vote is not verified.
    pub(crate) voted_on_seal: Option<SealIndex>,
    /// The reason that the peer gave for closing the connection.
    pub bye: Option<ByeReason>,
    activity: Activity,
    pub budget: Budget,
    known_blocks: VecDeque<BlockHash>,
}

/// What we and a peer have last told each other about whether our ports are open.
#[derive(Debug, Clone, Default)]
pub(super) struct PortReports {
    pub is_theirs_open: Option<bool>,
    pub is_ours_open: Option<bool>,
}

/// The traffic on a connection, and what our pings have measured.
#[derive(Debug, Clone, Default)]
struct Activity {
    /// When the peer proved its key, or until then, when the connection was made.
    connected_since: Monotonic,
    /// When the peer's last frame arrived.
    heard_at: Monotonic,
    bytes_received: u64,
    pinged_at: Monotonic,
    their_ping_at: Monotonic,
    /// The nonce of our last ping, until the peer has answered it.
    ping_nonce: Option<u64>,
    round_trip_ms: Option<u64>,
    /// The peer's wall clock minus our monotonic clock. This stays the same while time passes,
    /// and when our own wall clock is set.
    clock_offset: Option<i128>,
    /// Whether the peer has said that the clock in its last pong was not set.
    is_clock_unset: bool,
    /// Whether the peer has said that the clock in the pong that we await is not set.
    is_next_clock_unset: bool,
}

impl Peer {
    pub fn new(
        id: PeerId,
        endpoint: Endpoint,
        dialled: bool,
        channel: Hash,
        now: Monotonic,
    ) -> Peer {
        Peer {
            id,
            endpoint,
            dialled,
            channel,
            relayed: None,
            ports: PortReports::default(),
            is_probe: false,
            is_detour: false,
            key: None,
            address: None,
            version: None,
            masternode: false,
            dials_us: false,
            on_dial_list: false,
            is_substitute: false,
            is_visit: false,
            sees_us_at: None,
            trust: None,
            void_restart: None,
            tip: None,
            has_blocks_from: None,
            unanswered: 0,
            early_blocks: 0,
            shows_invalid_quorums: false,
            asked_for_votes_on_seal: None,
            voted_on_seal: None,
            bye: None,
            activity: Activity {
                connected_since: now,
                heard_at: now,
                pinged_at: now,
                ..Activity::default()
            },
            budget: Budget::for_stranger(now),
            known_blocks: VecDeque::new(),
        }
    }

    /// Whether the peer has proven its key.
    pub fn is_ready(&self) -> bool {
        self.key.is_some()
    }

    /// Whether the peer visits us. No other part of the node has to react when it comes or goes.
    pub(super) fn is_visitor(&self) -> bool {
        self.is_visit && !self.dialled
    }

    /// The peer's own endpoint. `None` if the connection is relayed.
    pub(crate) fn direct_endpoint(&self) -> Option<Endpoint> {
        self.relayed.is_none().then_some(self.endpoint)
    }

    /// Whether the peer's port is open, if that is known.
    pub(crate) fn has_open_port(&self) -> Option<bool> {
        self.ports.is_theirs_open
    }

    /// Whether the peer's pong is overdue, and nothing else has come from it lately.
    pub(crate) fn is_silent(&self, now: Monotonic) -> bool {
        self.silent_from().is_some_and(|at| at <= now)
    }

    /// Whether the peer's last pong was late, or the one that it owes is.
    pub(super) fn answers_late(&self, now: Monotonic) -> bool {
        let Activity { ping_nonce, pinged_at, round_trip_ms, .. } = self.activity;
        let is_pong_overdue = ping_nonce.is_some() && now.since(pinged_at) > LATE_ANSWER_MS;
        is_pong_overdue || round_trip_ms.is_some_and(|took_ms| took_ms > LATE_ANSWER_MS)
    }

    /// When the peer counts as silent if nothing comes from it. `None` while it owes us nothing.
    pub(super) fn silent_from(&self) -> Option<Monotonic> {
        let since = self.activity.pinged_at.max(self.activity.heard_at);
        self.waits().then(|| since.plus(SILENT_AFTER_MS))
    }

    /// Whether we dialled the peer's endpoint ourselves, without a relay.
    pub(super) fn is_direct_dial(&self) -> bool {
        self.dialled && self.relayed.is_none()
    }

    /// When the peer's last frame arrived, by our wall clock.
    pub(crate) fn heard_at(&self, now: Now) -> Timestamp {
        now.wall_time_of(self.activity.heard_at)
    }

    /// When the peer proved its key, if it has.
    pub fn ready_since(&self) -> Option<Monotonic> {
        self.is_ready().then_some(self.activity.connected_since)
    }

    /// Records the identity that the peer has proven in its hello.
    pub fn greeted(&mut self, now: Monotonic, hello: &Hello, address: Address, masternode: bool) {
        self.key = Some(hello.key);
        self.address = Some(address);
        self.version = Some(hello.version);
        self.masternode = masternode;
        self.activity.connected_since = now;
    }

    /// Whether the peer holds a block, as far as we know.
    pub fn has_block(&self, hash: &BlockHash) -> bool {
        self.known_blocks.contains(hash) || self.tip.is_some_and(|tip| tip.point.hash == *hash)
    }

    /// Records that the peer holds this block.
    pub fn mark_has_block(&mut self, hash: BlockHash) {
        if !self.known_blocks.contains(&hash) {
            self.known_blocks.push_back(hash);
            if self.known_blocks.len() > KNOWN_BLOCKS_MAX {
                self.known_blocks.pop_front();
            }
        }
    }

    /// Charges a received frame to the peer's budget. Returns false if too little is left.
    pub fn spend(&mut self, now: Monotonic, bytes: u32) -> bool {
        self.activity.bytes_received += u64::from(bytes);
        self.activity.heard_at = now;
        self.budget.spend(now, bytes, self.masternode)
    }

    /// Whether we are waiting for the peer's hello or pong.
    pub fn waits(&self) -> bool {
        !self.is_ready() || self.activity.ping_nonce.is_some()
    }

    /// When the awaited hello or pong times out. If we await neither, when to send the next ping.
    pub fn deadline(&self, ping_interval_ms: u64) -> Monotonic {
        if !self.is_ready() {
            self.activity.connected_since.plus(HELLO_TIMEOUT_MS)
        } else if self.activity.ping_nonce.is_some() {
            self.activity.pinged_at.plus(PONG_TIMEOUT_MS)
        } else {
            self.activity.pinged_at.plus(ping_interval_ms)
        }
    }

    /// When a peer that may only be slow times out. It gets `patience` times as long, and the wait
    /// for its pong begins again with each other frame, up to a limit.
    pub(super) fn stretched_deadline(&self, patience: u64) -> Monotonic {
        let Activity { connected_since, pinged_at, heard_at, .. } = self.activity;
        if !self.is_ready() {
            return connected_since.plus(patience * HELLO_TIMEOUT_MS);
        }
        let latest = pinged_at.plus(2 * PATIENCE_MAX * PONG_TIMEOUT_MS);
        pinged_at.max(heard_at).plus(patience * PONG_TIMEOUT_MS).min(latest)
    }

    /// Records that we have sent a ping.
    pub fn pinged(&mut self, now: Monotonic, nonce: u64) {
        self.activity.ping_nonce = Some(nonce);
        self.activity.pinged_at = now;
    }

    pub(super) fn record_their_ping(&mut self, now: Monotonic) {
        self.activity.their_ping_at = now;
    }

    pub(super) fn last_ping_either_way(&self) -> Monotonic {
        self.activity.pinged_at.max(self.activity.their_ping_at)
    }

    /// Measures the round-trip time and the peer's clock from a pong. The inverted nonce says that
    /// the clock is not set, and any other wrong nonce is ignored.
    pub fn ponged(&mut self, now: Now, nonce: u64, clock: u64) {
        if self.activity.ping_nonce != Some(nonce) {
            if self.activity.ping_nonce == Some(!nonce) {
                self.activity.is_next_clock_unset = true;
            }
            return;
        }

        self.activity.is_clock_unset = std::mem::take(&mut self.activity.is_next_clock_unset);
        let round_trip = now.mono.since(self.activity.pinged_at);
        self.activity.ping_nonce = None;
        self.activity.round_trip_ms = Some(round_trip);

        // The peer has read its clock at some moment of the round trip. After a freeze, the middle
        // can be so far off that we would distrust our own clock, and stop signing.
        let lowest_offset = i128::from(clock) - i128::from(now.mono.0);
        let margin = i128::from(USUAL_ROUND_TRIP_MS_MAX / 2);
        let possible = lowest_offset - margin..=lowest_offset + i128::from(round_trip) + margin;
        let mut offset = lowest_offset + i128::from(round_trip / 2);
        if round_trip > USUAL_ROUND_TRIP_MS_MAX {
            // We prefer the earlier measurement, or else our own clock, if this pong allows it.
            if let Some(earlier) = self.activity.clock_offset
                && possible.contains(&earlier)
            {
                offset = earlier;
            } else if possible.contains(&now.wall_offset_ms()) {
                offset = now.wall_offset_ms();
            }
        }
        self.activity.clock_offset = Some(offset);
    }

    /// The peer's wall clock minus our monotonic clock, in milliseconds. `None` until the first
    /// pong.
    pub fn clock(&self) -> Option<i128> {
        self.activity.clock_offset
    }

    pub(crate) fn round_trip_ms(&self) -> Option<u64> {
        self.activity.round_trip_ms
    }

    /// Whether the peer's clock has a say about ours.
    pub(crate) fn has_set_clock(&self) -> bool {
        !self.activity.is_clock_unset
    }

    /// How far the peer's clock is ahead of ours. Negative if ours is ahead.
    pub fn clock_offset_ms(&self, now: Now) -> Option<i64> {
        i64::try_from(self.activity.clock_offset? - now.wall_offset_ms()).ok()
    }

    /// This peer as `hypernode peers` shows it.
    pub fn status(&self, now: Now, names: Names<'_>) -> PeerStatus {
        PeerStatus {
            peer: self.id.0,
            endpoint: self.endpoint.to_string(),
            dialled: self.dialled,
            public_key: self.key,
            address: self.address.map(|address| address.to_string()),
            name: self.address.and_then(|address| names.at(&address)),
            version: self.version.map(version::text),
            masternode: self.masternode,
            tip: self.tip.map(|tip| tip.point),
            round_trip_ms: self.activity.round_trip_ms,
            clock_offset_ms: self.clock_offset_ms(now),
            connected_ms: now.mono.since(self.activity.connected_since),
            bytes_received: self.activity.bytes_received,
            unanswered: self.unanswered,
            early_blocks: self.early_blocks,
        }
    }
}
