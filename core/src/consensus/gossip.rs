//! To whom the votes of others are passed on, and when those that have not come are asked for (`docs/protocol/10-seals.md`).
//!
//! A voter sends its vote to all its peers. If each of them did the same, everybody would get it from every peer. So they pass it on to
//! a few, drawn by lot. That leaves out a few nodes for each vote, and these ask early.
//!
//! A node that is connected with all voters passes votes on only to peers that have asked it for some: the others get them first hand.

use crate::contract::event::PeerId;
use crate::p2p::peers::Peers;
use crate::types::clock::Monotonic;
use crate::types::hash::hash;
use crate::types::key::PublicKey;
use crate::types::rng::Rng;

/// A vote of another is passed on to so many peers.
const PASSED_ON: usize = 3;
/// After a step of ours we ask for missing votes first after this part of the base time, then after twice as long, and so on.
const FIRST_ASK_PART: u64 = 32;

/// The draws and the questions of one instance.
pub struct Gossip {
    lot: Rng,
    /// The peer that we asked last.
    asked: Option<PeerId>,
    /// When we took our last step, and how long after it we ask next.
    early: Option<(Monotonic, u64)>,
}

impl Gossip {
    /// Who foresees the draws can only delay a vote, so they need no secret.
    pub fn new(index: u64, own: Option<PublicKey>) -> Gossip {
        let seed =
            hash("gossip", &[&index.to_be_bytes(), &own.map(|key| key.0).unwrap_or_default()]);
        Gossip { lot: Rng::new(&seed), asked: None, early: None }
    }

    /// Draws the members that get a vote which a peer has sent.
    pub fn draw(
        &mut self,
        peers: &Peers,
        (from, voter): (PeerId, &PublicKey),
        voters: usize,
    ) -> Vec<PeerId> {
        let members = || peers.ready().filter(|it| it.masternode);
        let reaches_all = members().count() + 1 >= voters;
        let others = members()
            .filter(|it| it.id != from && it.key.as_ref() != Some(voter))
            .filter(|it| it.has_asked_for_votes || !reaches_all);
        let mut others: Vec<PeerId> = others.map(|peer| peer.id).collect();
        while others.len() > PASSED_ON {
            others.swap_remove(self.lot.index(others.len()));
        }
        others
    }

    /// We have voted. `is_relayed` says whether some voters reach us only through others.
    pub fn voted(&mut self, now: Monotonic, base_ms: u64, is_relayed: bool) {
        self.early = is_relayed.then(|| (now, base_ms.div_ceil(FIRST_ASK_PART)));
    }

    /// When to ask early.
    pub fn due(&self) -> Option<Monotonic> {
        self.early.map(|(voted, after_ms)| voted.plus(after_ms))
    }

    /// The peer to ask now, each time another one. From the base time on, questions go with the repeated votes.
    pub fn ask(&mut self, members: &[PeerId], base_ms: u64) -> Option<PeerId> {
        self.early = self.early.map(|(voted, ms)| (voted, 2 * ms)).filter(|(_, ms)| *ms < base_ms);
        self.asked =
            members.iter().find(|peer| Some(**peer) > self.asked).or(members.first()).copied();
        self.asked
    }
}
