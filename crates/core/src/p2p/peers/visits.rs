//! Keeps a board's visit to a reader apart from the connections that carry gossip
//! (`docs/protocol.md` §25).
//!
//! Each board visits each reader several times an hour. If both greeted each other as peers, with all
//! that waits for a block, a reader's traffic would grow with the square of the members. So the board
//! says before its hello that it only *visits*. Neither side then counts the other among its peers,
//! and only questions and answers pass.
//!
//! If one side comes to need the other as a peer, it sends the usual greeting after all. That ends
//! the visit on both sides.

use super::{Peer, Peers};
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::types::clock::Monotonic;
use crate::types::key::PublicKey;
use crate::types::message::compact::CompactMessage;
use crate::types::message::{Hello, PeerMessage};

impl Peers {
    /// All connections whose peers have proven their keys, with the visits.
    pub(crate) fn ready_or_visiting(&self) -> impl Iterator<Item = &Peer> {
        self.peers.values().filter(|peer| peer.is_ready())
    }

    /// The connection with this key, also if it is a visit.
    pub(crate) fn connection_with(&self, key: &PublicKey) -> Option<&Peer> {
        self.peers.get(self.ids_by_key.get(key)?)
    }

    /// Announces a visit on a connection that we have dialled, if we only have questions for the node
    /// that has sent this hello.
    pub(super) fn begin_visit(&mut self, ctx: &mut EventContext, id: PeerId, hello: &Hello) {
        let is_visit = self.dialler.is_visited_reader(&hello.key)
            && !self.dialler.is_wanted_as_peer(&hello.key)
            && !self.needs_readers_as_peers();

        if is_visit && let Some(peer) = self.peers.get_mut(&id) {
            peer.is_visit = true;
            ctx.out.send(id, PeerMessage::Compact(CompactMessage::Visit));
        }
    }

    /// Notes that a node which has dialled us only visits. Returns false unless it has said so in
    /// time, and for the first time.
    pub(crate) fn accept_visit(&mut self, id: PeerId) -> bool {
        let Some(peer) = self.peers.get_mut(&id) else { return false };
        let is_in_time = !peer.dialled && !peer.is_ready() && !peer.is_visit;
        if is_in_time {
            peer.is_visit = true;
        }
        is_in_time
    }

    /// The visits whose other side we now need as a peer.
    pub(crate) fn visits_to_end(&self) -> Vec<PeerId> {
        let visits = self.ready_or_visiting().filter(|peer| peer.is_visit);
        let needed = visits.filter(|peer| {
            peer.key.is_some_and(|key| self.dialler.is_wanted_as_peer(&key))
                || (peer.dialled && self.needs_readers_as_peers())
        });
        needed.map(|peer| peer.id).collect()
    }

    /// Turns a visit into an ordinary connection. Returns false if it was not a visit.
    pub(crate) fn end_visit(&mut self, id: PeerId) -> bool {
        let Some(peer) = self.peers.get_mut(&id).filter(|peer| peer.is_visit) else { return false };
        peer.is_visit = false;
        self.change_count += 1;
        self.next_tick_at = Monotonic(0);
        true
    }

    fn needs_readers_as_peers(&self) -> bool {
        !self.expects_closed_ports() || self.is_partitioned
    }
}

#[cfg(test)]
mod tests {
    use super::super::Target;
    use super::*;
    use crate::fixture::{self, ChainBuilder, Disk};
    use crate::types::hash::Hash;

    const READER: PeerId = PeerId(9);

    fn target(member: u8) -> Target {
        Target::at(fixture::key(member).public(), Some(fixture::endpoint(member)))
    }

    /// A board of a large network, which is connected with member 2 and then dials the reader 9.
    /// Returns its peers, and whether it has announced a visit.
    fn dial_reader(prepare: impl FnOnce(&mut Peers)) -> (Peers, bool) {
        let builder = ChainBuilder::new(fixture::coin_network(20, &[]));
        let (mut peers, disk) = (builder.peers(), Disk::default());
        let mut ctx = fixture::event_context(&builder.network, 0, &disk);
        peers.set_member_count(Some(20));
        peers.set_targets(vec![target(2)], Vec::new(), Monotonic(u64::MAX));
        peers.set_readers(vec![target(9)]);
        assert!(builder.connect(&mut peers, &mut ctx, 2, 2, true));

        prepare(&mut peers);
        assert!(builder.connect(&mut peers, &mut ctx, READER.0, 9, true));
        (peers, fixture::sent_compact(&mut ctx) == [(READER, CompactMessage::Visit)])
    }

    #[test]
    fn visited_reader_is_no_peer_until_the_board_needs_it() {
        let needs: [fn(&mut Peers); 3] = [
            |peers| peers.set_fellow_readers(vec![target(9)]),
            |peers| peers.set_partitioned(true),
            |peers| peers.set_substitutes(vec![target(9)], Vec::new()),
        ];
        for need in needs {
            let (mut peers, is_visit) = dial_reader(|_| {});
            assert!(is_visit && peers.ready().all(|peer| peer.id != READER));
            assert_eq!(peers.visits_to_end(), []);

            need(&mut peers);
            assert_eq!(peers.visits_to_end(), [READER]);
            assert!(peers.end_visit(READER) && peers.ready().any(|peer| peer.id == READER));

            let (_, is_visit) = dial_reader(need);
            assert!(!is_visit, "a reader that is needed is greeted at once");
        }
    }

    #[test]
    fn visit_can_be_announced_only_once_and_only_before_the_hello() {
        let builder = ChainBuilder::new(fixture::coin_network(20, &[]));
        let (mut peers, disk) = (builder.peers(), Disk::default());
        let mut ctx = fixture::event_context(&builder.network, 0, &disk);

        peers.connected(&mut ctx, PeerId(2), fixture::endpoint(2), false, Hash([2; 32]));
        assert!(peers.accept_visit(PeerId(2)) && !peers.accept_visit(PeerId(2)));

        assert!(builder.connect(&mut peers, &mut ctx, 3, 3, false));
        assert!(!peers.accept_visit(PeerId(3)));
    }
}
