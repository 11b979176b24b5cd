//! One connection: who it is, what it has said of itself, what it may still spend.

use std::collections::VecDeque;
use std::net::IpAddr;

use crate::contract::event::PeerId;
use crate::contract::status::PeerStatus;
use crate::rules::names::Names;
use crate::types::address::Address;
use crate::types::clock::{Height, Monotonic, Now};
use crate::types::endpoint::Endpoint;
use crate::types::hash::{BlockHash, Hash};
use crate::types::key::PublicKey;
use crate::types::message::{ByeReason, Hello, Tip};
use crate::types::version;

use super::budget::Budget;
use super::mesh::Relayed;
use super::{GREETING_MS, PONG_MS};

/// Newest blocks that a peer is known to hold.
const BLOCKS_MAX: usize = 8;

/// A connection.
#[derive(Debug, Clone)]
pub struct Peer {
    pub id: PeerId,
    /// The other side of the TCP connection. For a relayed connection that is the relay.
    pub endpoint: Endpoint,
    /// Whether we had the role of the dialler in the handshake.
    pub dialled: bool,
    pub(crate) relayed: Option<Relayed>,
    /// Whether its port is open, as it has said last.
    pub(super) is_port_open: Option<bool>,
    /// What we have told it last about our port.
    pub(super) told_port: Option<bool>,
    /// When its last frame arrived.
    pub(crate) heard_at: Monotonic,
    /// We have dialled only to try the port (`probes.rs`).
    pub is_probe: bool,
    /// We have dialled another member, and this one has answered. It may have taken over the address. Or somebody who holds the address
    /// passes our bytes on, and can delay them. So we go on dialling its own endpoints, and prefer a connection there.
    pub is_detour: bool,
    pub channel: Hash,
    /// Nothing until it has proven who it is.
    pub key: Option<PublicKey>,
    pub address: Option<Address>,
    /// The version of its software.
    pub(crate) version: Option<u32>,
    /// Registered, so that it may announce blocks and messages.
    pub masternode: bool,
    /// A masternode that has us on its dial list in this round.
    pub dials_us: bool,
    /// We have it on our dial list in this round, whoever of us dialled.
    pub on_dial_list: bool,
    /// From which address it sees us come.
    pub sees_us_at: Option<IpAddr>,
    pub tip: Option<Tip>,
    /// From this height on it has all blocks. Nothing if its program does not say so: that cannot jump, nor help others to.
    pub(crate) floor: Option<Height>,
    /// Its wall clock less our monotonic one. Our wall clock is left out, so that we see at once when that is set.
    clock: Option<i128>,
    /// Wants not answered yet.
    pub unanswered: u32,
    /// Blocks that it showed more than a slot before their time.
    pub early_blocks: u32,
    /// It has shown a quorum in which our signature does not hold: our votes are not looked for in its quorums any more.
    pub shows_invalid_quorums: bool,
    /// Not all votes reach it first hand.
    pub(crate) has_asked_for_votes: bool,
    /// Why it said that it closes.
    pub bye: Option<ByeReason>,
    connected: Monotonic,
    round_trip_ms: Option<u64>,
    bytes: u64,
    ping: Option<(u64, Monotonic)>,
    /// When we pinged it last.
    asked: Monotonic,
    pub budget: Budget,
    blocks: VecDeque<BlockHash>,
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
            is_port_open: None,
            told_port: None,
            heard_at: now,
            is_probe: false,
            is_detour: false,
            key: None,
            address: None,
            version: None,
            masternode: false,
            dials_us: false,
            on_dial_list: false,
            sees_us_at: None,
            tip: None,
            floor: None,
            clock: None,
            unanswered: 0,
            early_blocks: 0,
            shows_invalid_quorums: false,
            has_asked_for_votes: false,
            bye: None,
            connected: now,
            round_trip_ms: None,
            bytes: 0,
            ping: None,
            asked: now,
            budget: Budget::of_stranger(now),
            blocks: VecDeque::new(),
        }
    }

    /// Whether it has proven who it is.
    pub fn is_ready(&self) -> bool {
        self.key.is_some()
    }

    /// Where the peer itself is. Nothing if the connection is relayed.
    pub(crate) fn direct_endpoint(&self) -> Option<Endpoint> {
        self.relayed.is_none().then_some(self.endpoint)
    }

    /// Whether its port is open, if that is known. A node that is too old to say it can be dialled only through an open port.
    pub(crate) fn has_open_port(&self) -> Option<bool> {
        self.is_port_open.or((!self.knows_extensions() && self.is_of_dial()).then_some(true))
    }

    /// Whether its version knows the frames that release 0.2.0 skips.
    pub(crate) fn knows_extensions(&self) -> bool {
        self.version >= Some(version::FIRST_WITH_EXTENSIONS)
    }

    /// Whether the connection came of a dial of the dialler or of a probe.
    pub(super) fn is_of_dial(&self) -> bool {
        self.dialled && self.relayed.is_none()
    }

    /// When it proved who it is.
    pub fn ready_since(&self) -> Option<Monotonic> {
        self.key.map(|_| self.connected)
    }

    /// It has.
    pub fn greeted(&mut self, now: Monotonic, hello: &Hello, address: Address, masternode: bool) {
        self.key = Some(hello.key);
        self.address = Some(address);
        self.version = Some(hello.version);
        self.masternode = masternode;
        self.connected = now;
    }

    /// Whether it holds a block, as far as we know.
    pub fn has_block(&self, hash: &BlockHash) -> bool {
        self.blocks.contains(hash) || self.tip.is_some_and(|tip| tip.point.hash == *hash)
    }

    /// It holds this block.
    pub fn holds_block(&mut self, hash: BlockHash) {
        if !self.blocks.contains(&hash) {
            self.blocks.push_back(hash);
            if self.blocks.len() > BLOCKS_MAX {
                self.blocks.pop_front();
            }
        }
    }

    /// Takes a frame's cost; false when the budget is spent.
    pub fn spend(&mut self, now: Monotonic, bytes: u32) -> bool {
        self.bytes += u64::from(bytes);
        self.heard_at = now;
        self.budget.spend(now, bytes, self.masternode)
    }

    /// Whether an answer is due: a greeting or a pong.
    pub fn waits(&self) -> bool {
        !self.is_ready() || self.ping.is_some()
    }

    /// When it is too late for that, or, when nothing is due, when to ping.
    pub fn deadline(&self, quiet_ms: u64) -> Monotonic {
        match self.ping {
            _ if !self.is_ready() => self.connected.plus(GREETING_MS),
            Some((_, sent)) => sent.plus(PONG_MS),
            None => self.asked.plus(quiet_ms),
        }
    }

    /// We pinged it.
    pub fn pinged(&mut self, now: Monotonic, nonce: u64) {
        self.ping = Some((nonce, now));
        self.asked = now;
    }

    /// It answered; other nonces are ignored.
    pub fn ponged(&mut self, now: Now, nonce: u64, clock: u64) {
        let Some((_, sent)) = self.ping.filter(|(asked, _)| *asked == nonce) else { return };
        let round_trip = now.mono.since(sent);
        self.ping = None;
        self.round_trip_ms = Some(round_trip);
        let theirs = i128::from(clock) + i128::from(round_trip / 2);
        self.clock = Some(theirs - i128::from(now.mono.0));
    }

    /// Its wall clock less our monotonic one, in milliseconds; nothing until it has answered a ping.
    pub fn clock(&self) -> Option<i128> {
        self.clock
    }

    /// By how much its clock is ahead of ours; below zero when ours is ahead.
    pub fn clock_offset_ms(&self, now: Now) -> Option<i64> {
        i64::try_from(self.clock? - now.wall_less_mono()).ok()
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
            round_trip_ms: self.round_trip_ms,
            clock_offset_ms: self.clock_offset_ms(now),
            connected_ms: now.mono.since(self.connected),
            bytes_received: self.bytes,
            unanswered: self.unanswered,
            early_blocks: self.early_blocks,
        }
    }
}
