//! The course of one voting: the proposal, all prepares, and then all commits.

use hypernode_core::types::clock::{Clock, Round, Timestamp};
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::rng::Rng;

use crate::gossip;
use crate::peers::Peer;
use crate::voting::Voting;

pub struct Instance {
    pub voting: Voting,
    pub has_begun: bool,
    /// The base time of `docs/protocol/10-seals.md`.
    base_ms: u64,
    pub has_node_committed: bool,
    /// When the present step began, or the first will.
    step_began: Timestamp,
    is_committing: bool,
    /// How long after the beginning of the step the peers next ask for votes.
    request_ms: u64,
    /// When the peers repeat their votes, while the voting stalls.
    repeat_due: Timestamp,
}

impl Instance {
    pub fn new(voting: Voting, clock: &Clock, round: Round) -> Instance {
        let (base_ms, step_began) = (clock.slot_ms / 12, clock.end_of_forging(round));
        Instance {
            voting,
            has_begun: false,
            has_node_committed: false,
            base_ms,
            step_began,
            is_committing: false,
            request_ms: gossip::request_interval_ms(base_ms),
            repeat_due: step_began.plus(gossip::step_ms(base_ms) + base_ms),
        }
    }

    pub fn are_prepares_cast(&self) -> bool {
        self.voting.prepares.are_all_cast()
    }

    /// Sends what is due. Returns whether the peers have the seal. They have it as soon as a quorum
    /// has committed, and so a moment before the node. But they wait up to two base times for the
    /// node's own commit, so that a busy machine changes no count.
    pub fn advance(
        &mut self,
        peers: &mut [Peer],
        is_stalled: bool,
        now: Timestamp,
        rng: &mut Rng,
    ) -> bool {
        if now < self.step_began {
            return false;
        }
        let mut peers: Vec<&mut Peer> = peers.iter_mut().filter(|peer| peer.is_ready).collect();
        if !std::mem::replace(&mut self.has_begun, true) {
            for peer in &mut peers {
                self.voting.proposal.iter().for_each(|it| peer.link.send(it));
            }
        }
        if self.are_prepares_cast() && !self.is_committing && !is_stalled {
            (self.is_committing, self.step_began) = (true, now);
            self.request_ms = gossip::request_interval_ms(self.base_ms);
        }
        let (elapsed_ms, step_ms) = (now.since(self.step_began), gossip::step_ms(self.base_ms));
        let voters = self.voting.candidate.state.voters.len() as u64;
        let Voting { prepares, commits, .. } = &mut self.voting;
        let votes =
            if self.is_committing { commits } else { prepares }.cast_due(elapsed_ms, step_ms);
        peers.iter_mut().for_each(|peer| peer.pass_on(votes, voters));
        let asks = elapsed_ms >= self.request_ms && elapsed_ms < step_ms;
        let repeats = !self.is_committing && now >= self.repeat_due;
        if asks {
            self.request_ms += gossip::request_interval_ms(self.base_ms);
        }
        if repeats {
            self.repeat_due = now.plus(self.base_ms);
            for peer in &mut peers {
                if peer.asks_node() {
                    self.repeat(peer);
                }
            }
        }
        for peer in peers.iter_mut().filter(|_| asks || repeats) {
            if peer.asks_node() {
                peer.link.send(&self.voting.request(rng));
            }
        }

        let is_node_late = elapsed_ms >= 2 * self.base_ms;
        self.voting.commits.is_quorum_cast() && (self.has_node_committed || is_node_late)
    }

    /// Sends a peer's own votes and the prepare quorum, as on a new connection or in a stall.
    pub fn repeat(&self, peer: &mut Peer) {
        let steps = [&self.voting.prepares, &self.voting.commits];
        for vote in steps.into_iter().filter_map(|it| it.cast_by(&peer.key)) {
            peer.link.send(&PeerMessage::Vote(vote));
        }
        if self.are_prepares_cast() {
            peer.link
                .send(&PeerMessage::Prepared(Box::new(self.voting.quorum(&self.voting.prepares))));
        }
    }
}
