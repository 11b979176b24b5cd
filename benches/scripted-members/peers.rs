//! A scripted member that is connected with the node, and what it sends unasked.

use std::collections::BTreeSet;

use hypernode_core::types::clock::{Height, SealIndex, Timestamp};
use hypernode_core::types::hash::TxId;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::message::relay::RelayMessage;
use hypernode_core::types::message::{Hello, IDS_MAX, PeerMessage};
use hypernode_core::types::rng::Rng;
use hypernode_core::types::seal::Vote;

use crate::chain::Chain;
use crate::coin::{Coin, NODE};
use crate::link::Link;
use crate::{compact, gossip};

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The node has dialled it.
    Dialled,
    /// It has dialled the node, and has an open port too.
    Dialler,
    /// It has dialled the node from behind a closed port.
    Closed,
}

pub struct Peer {
    pub member: usize,
    pub key: PublicKey,
    pub link: Link,
    pub kind: Kind,
    /// Whether the node's hello has come.
    pub has_hello: bool,
    pub has_sent_hello: bool,
    /// Whether the node has dialled this peer only to ask it as a reader.
    pub is_visited: bool,
    /// Whether both sides have greeted each other.
    pub is_ready: bool,
    /// Whether the node has asked this peer for its readings.
    pub has_subscriber: bool,
    /// The height of the highest block that the node has shown to this peer.
    pub node_height: Height,
    /// The index of the newest seal that it has shown.
    pub node_seal: SealIndex,
    /// The messages that the node has announced to this peer.
    pub node_messages: BTreeSet<TxId>,
    /// The messages that this peer will fetch from the node when that announces them.
    pub lacking: BTreeSet<TxId>,
    /// When this peer gets the newest block, if it has not yet.
    pub block_due: Option<Timestamp>,
    /// How many messages of the chain's schedule it has dealt with.
    announced: usize,
    announce_due: Timestamp,
    ping_due: Timestamp,
    rng: Rng,
}

impl Peer {
    pub fn new(coin: &Coin, member: usize, link: Link, kind: Kind, mut rng: Rng) -> Peer {
        let phase_ms = rng.below(gossip::announce_interval_ms(coin.network.clock.slot_ms));
        Peer {
            member,
            key: coin.keys[member].public(),
            link,
            kind,
            has_hello: false,
            has_sent_hello: false,
            is_visited: false,
            is_ready: false,
            has_subscriber: false,
            node_height: Height(0),
            node_seal: SealIndex::GENESIS,
            node_messages: BTreeSet::new(),
            lacking: BTreeSet::new(),
            block_due: None,
            announced: 0,
            announce_due: crate::now().plus(phase_ms),
            ping_due: Timestamp(0),
            rng,
        }
    }

    pub fn is_dialler(&self) -> bool {
        self.kind != Kind::Dialled
    }

    /// Whether this peer turns to the node when it asks one of its peers for something.
    pub fn asks_node(&mut self) -> bool {
        gossip::asks_node(self.peer_count(), &mut self.rng)
    }

    fn peer_count(&self) -> u64 {
        if self.kind == Kind::Closed { gossip::PEERS_OF_CLOSED_BOARD } else { gossip::PEERS }
    }

    /// Sends the hello once the handshake is complete, unless it is sent already.
    pub fn send_hello(&mut self, coin: &Coin) {
        let Some(channel) = self.link.channel().filter(|_| !self.has_sent_hello) else { return };
        let (key, side) = (&coin.keys[self.member], (&channel, self.is_dialler()));
        let hello = Hello::sign(key, &coin.network.id(), side, &coin.verifier);
        self.link.send(&PeerMessage::Hello(hello));
        self.has_sent_hello = true;
    }

    /// Answers the node's hello.
    pub fn greet(&mut self, coin: &Coin, chain: &Chain, now: Timestamp) {
        self.send_hello(coin);
        self.is_ready = true;
        self.link.send(&PeerMessage::Floor(Height(0)));
        self.link.send(&PeerMessage::Tip(chain.tip(coin, now)));
        let is_open = self.kind != Kind::Closed;
        let port = PeerMessage::Relay(RelayMessage::Port { is_open });
        self.link.send_frame(port.to_frame());
        self.begin_round(chain);
    }

    pub fn begin_round(&mut self, chain: &Chain) {
        let ids = chain.schedule.iter().map(|(_, id)| *id);
        self.lacking = ids.filter(|_| self.asks_node()).collect();
        self.node_messages.clear();
        self.announced = 0;
    }

    /// Sends the pings and announcements whose time has come.
    pub fn tick(&mut self, coin: &Coin, chain: &Chain, now: Timestamp) {
        let slot_ms = coin.network.clock.slot_ms;
        if now >= self.ping_due {
            self.ping(coin, now);
        }
        // Only the node's tip shows whether it would understand numbers.
        if now >= self.announce_due && self.node_height > Height(0) {
            self.announce_due = now.plus(gossip::announce_interval_ms(slot_ms));
            self.announce_messages(chain, now);
        }
        if self.block_due.take_if(|due| *due <= now).is_some() {
            self.announce_block(coin, chain, now);
        }
    }

    /// Passes on votes that have just been cast. Its own one always goes to the node.
    pub fn pass_on(&mut self, votes: &[Vote], voters: u64) {
        let own = votes.iter().filter(|it| it.voter == self.key).copied().map(PeerMessage::Vote);
        for message in own.chain(gossip::forward_votes(votes, voters, &mut self.rng)) {
            self.link.send(&message);
        }
    }

    /// All nodes ping at the same times of day, and the two ends of a connection take turns.
    fn ping(&mut self, coin: &Coin, now: Timestamp) {
        let interval_ms = gossip::ping_interval_ms(coin.network.clock.slot_ms);
        let turn = (now.0 + gossip::PING_LEAD_MS) / interval_ms;
        let is_first = self.ping_due == Timestamp(0);
        self.ping_due = Timestamp((turn + 1) * interval_ms - gossip::PING_LEAD_MS);

        if is_first || turn.is_multiple_of(2) == (self.key < coin.keys[NODE].public()) {
            self.link.send(&PeerMessage::Ping { nonce: self.rng.next_u64() });
        }
    }

    /// Announces the messages that have come since the last call. A peer that can name them by number
    /// leaves out none, and another one those that the node has announced to it.
    pub fn announce_messages(&mut self, chain: &Chain, now: Timestamp) {
        let sent = chain.schedule.partition_point(|(time, _)| *time <= now);
        let new = chain.schedule[self.announced..sent].iter().map(|(_, id)| *id);
        let new = new.filter(|id| chain.waiting.contains(id));
        self.announced = sent;

        if self.has_hello && self.node_seal == chain.sealed.seal.index {
            return compact::announce(self, chain, new);
        }
        let is_news = |id: &TxId| !self.node_messages.contains(id) && !self.lacking.contains(id);
        for ids in new.filter(is_news).collect::<Vec<TxId>>().chunks(IDS_MAX) {
            self.link.send(&PeerMessage::Have(ids.to_vec()));
        }
    }

    fn announce_block(&mut self, coin: &Coin, chain: &Chain, now: Timestamp) {
        let Some(block) = chain.blocks.last() else { return };
        let height = block.header.header.height;
        let peers = self.peer_count();
        if self.node_height >= height && gossip::asks_node_for_block(peers, &mut self.rng) {
            self.link.send(&PeerMessage::Find { request: 0, locator: vec![block.header.point()] });
        }
        self.link.send(&PeerMessage::Tip(chain.tip(coin, now)));
    }
}
