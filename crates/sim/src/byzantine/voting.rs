//! How a single Byzantine voter misbehaves: it signs twice, sends invalid votes, or withholds
//! votes. Collusion is in [`super::coalition`].

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use hypernode_core::contract::event::{Output, PeerId};
use hypernode_core::contract::tables::{self, MainRecord, Table};
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::message::{PeerMessage, VOTES_MAX};
use hypernode_core::types::rng::Rng;
use hypernode_core::types::seal::{Proposal, Step, Vote};

use super::HostView;
use super::TimedSend;
use super::coalition::Coalition;
use crate::traffic::VOTING_FRAME_KINDS;

/// A way in which a Byzantine voter misbehaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Strategy {
    /// Half of the peers get another vote.
    TwoVotes,
    /// Half of the peers get another proposal.
    TwoValues,
    /// It also sends votes in the name of others, or for indices and views that are not open.
    InvalidVotes,
    /// Some votes come late or not at all.
    Withhold,
    /// It sends no votes and no proposals.
    Silent,
    /// It votes like an honest member.
    Honest,
}

/// The part of a Byzantine wrapper that tampers with votes and proposals.
pub(crate) struct ByzantineVoter {
    key: SecretKey,
    rng: Rng,
    strategies: Vec<Strategy>,
    /// The members that this voter colludes with. Empty if it acts alone.
    pub coalition: Rc<Coalition>,
    /// The number of the last fork attack that this voter took part in.
    last_attack_number: u64,
    /// The ids of the checkpoints that were proposed, by seal index.
    proposed_ids_by_index: BTreeMap<SealIndex, BTreeSet<Hash>>,
    /// The votes of each peer that have already been echoed.
    echoed_votes: BTreeSet<(PeerId, SealIndex, u32, Step, Option<Hash>)>,
}

impl ByzantineVoter {
    /// Creates a voter with one to three random strategies.
    pub(crate) fn new(key: SecretKey, coalition: Rc<Coalition>, mut rng: Rng) -> ByzantineVoter {
        const ALL: [Strategy; 6] = [
            Strategy::TwoVotes,
            Strategy::TwoValues,
            Strategy::InvalidVotes,
            Strategy::Withhold,
            Strategy::Silent,
            Strategy::Honest,
        ];
        let strategy_count = 1 + rng.index(3);
        let mut strategies: Vec<Strategy> =
            (0..strategy_count).map(|_| ALL[rng.index(ALL.len())]).collect();
        if coalition.plans_forks {
            strategies = vec![Strategy::Honest];
        }
        ByzantineVoter {
            key,
            rng,
            strategies,
            coalition,
            last_attack_number: 0,
            proposed_ids_by_index: BTreeMap::new(),
            echoed_votes: BTreeSet::new(),
        }
    }

    /// Whether a message must be kept from the node. The node would stop if it saw a signature of
    /// its key that it has not made.
    pub(crate) fn hides_from_node(&self, message: &PeerMessage) -> bool {
        let own = self.key.public();
        matches!(message, PeerMessage::NewBlock { header, .. } if header.header.forger == own)
            || message.votes().iter().any(|vote| vote.voter == own)
    }

    /// Answers a peer's votes with matching votes of the whole coalition, unless the coalition
    /// plans fork attacks.
    pub(crate) fn echo_votes(
        &mut self,
        peer: PeerId,
        message: &PeerMessage,
        view: &HostView,
    ) -> Vec<Output> {
        let mut peer_votes = message.votes().to_vec();
        for vote in peer_votes.iter_mut().filter(|vote| vote.step == Step::Propose) {
            self.proposed_ids_by_index.entry(vote.index).or_default().extend(vote.value);
            vote.step = Step::Prepare;
        }
        if self.coalition.is_empty() || self.coalition.plans_forks {
            return Vec::new();
        }
        let mut votes = Vec::new();
        for vote in
            peer_votes.iter().filter(|vote| vote.step != Step::Propose && vote.value.is_some())
        {
            let step = (vote.index, vote.view, vote.step);
            let is_new =
                self.echoed_votes.insert((peer, vote.index, vote.view, vote.step, vote.value));
            if is_new {
                votes.extend(self.coalition.sign_votes(step, vote.value, view));
            }
        }
        votes.truncate(VOTES_MAX);
        if votes.is_empty() {
            return Vec::new();
        }
        vec![Output::Send { peers: vec![peer], message: Rc::new(PeerMessage::Votes(votes)) }]
    }

    /// Returns what this voter sends in its coalition's newest fork attack.
    pub(crate) fn send_attack(&mut self, peers: &[PeerId], view: &HostView) -> Vec<Output> {
        self.coalition.send_attack(peers, &mut self.last_attack_number, view)
    }

    /// Replaces a consensus message of the node with those that are really sent.
    pub(crate) fn tamper(
        &mut self,
        peers: Vec<PeerId>,
        message: Rc<PeerMessage>,
        view: &HostView,
    ) -> Vec<TimedSend> {
        let now = view.time;
        if let PeerMessage::Proposal(proposal) = &*message {
            let is_own = proposal.vote.voter == self.key.public();
            if is_own
                && proposal.prepared.is_none()
                && self.coalition.plan_attack(proposal, &self.key, view)
            {
                return Vec::new();
            }
            if is_own && let Some(fresh) = self.propose_against_locks(proposal, view) {
                return vec![(now, peers, Rc::new(fresh))];
            }
        }
        let strategy = self.strategies[self.rng.index(self.strategies.len())];
        let own = self.key.public();
        if self.coalition.has_hidden_block() {
            // Make each view fail until a member of the coalition is the proposer.
            let PeerMessage::Vote(vote) = &*message else { return Vec::new() };
            let nil = self.sign((vote.index, vote.view, vote.step), None, view);
            let message = if vote.voter == own { Rc::new(PeerMessage::Vote(nil)) } else { message };
            return vec![(now, peers, message)];
        }
        if strategy == Strategy::Silent {
            return Vec::new();
        }
        match &*message {
            PeerMessage::Vote(vote) if vote.voter == own => {
                self.tamper_with_vote(strategy, peers, vote, view)
            }
            PeerMessage::Proposal(proposal)
                if strategy == Strategy::TwoValues && proposal.vote.voter == own =>
            {
                let (one, two) = split_peers(peers.clone());
                let other =
                    self.conflicting_proposal(proposal, view).map_or(message.clone(), Rc::new);
                vec![(now, one, message.clone()), (now, two, other)]
            }
            PeerMessage::Proposal(_) if strategy == Strategy::Withhold => {
                let is_withheld = self.rng.one_in(2);
                if is_withheld { Vec::new() } else { vec![(now, peers, message.clone())] }
            }
            _ => vec![(now, peers, message.clone())],
        }
    }

    fn tamper_with_vote(
        &mut self,
        strategy: Strategy,
        peers: Vec<PeerId>,
        vote: &Vote,
        view: &HostView,
    ) -> Vec<TimedSend> {
        let now = view.time;
        let step = (vote.index, vote.view, vote.step);
        let message = Rc::new(PeerMessage::Vote(*vote));
        match strategy {
            Strategy::TwoVotes => {
                let (one, two) = split_peers(peers);
                let value = self.conflicting_value(vote);
                let other = Rc::new(PeerMessage::Vote(self.sign(step, value, view)));
                vec![(now, one, message), (now, two, other)]
            }
            Strategy::InvalidVotes => {
                let invalid_vote = Rc::new(PeerMessage::Vote(self.invalid_vote(vote, view)));
                vec![(now, peers.clone(), message), (now, peers, invalid_vote)]
            }
            Strategy::Withhold => match self.rng.below(3) {
                0 => Vec::new(),
                1 => {
                    let wait = self.rng.below(view.participants.network.clock.slot_ms);
                    vec![(now + wait, peers, message)]
                }
                _ => vec![(now, peers, message)],
            },
            Strategy::Silent => Vec::new(),
            Strategy::TwoValues | Strategy::Honest => vec![(now, peers, message)],
        }
    }

    fn sign(&self, step: (SealIndex, u32, Step), value: Option<Hash>, view: &HostView) -> Vote {
        Vote::sign(step, value, &self.key, &view.participants.network, &view.participants.verifier)
    }

    /// Picks a value that conflicts with `vote`: nil, another proposed value, or a made-up hash.
    fn conflicting_value(&mut self, vote: &Vote) -> Option<Hash> {
        let known = self.proposed_ids_by_index.get(&vote.index).into_iter().flatten();
        let others: Vec<Hash> = known.copied().filter(|value| Some(*value) != vote.value).collect();
        match self.rng.below(3) {
            0 if vote.value.is_some() => None,
            1 => Some(Hash([7; 32])),
            _ => {
                let drawn_index = self.rng.index(others.len().max(1));
                Some(others.get(drawn_index).copied().unwrap_or(Hash([8; 32])))
            }
        }
    }

    /// Returns a vote in another member's name, or for an index or view that is not open.
    fn invalid_vote(&mut self, vote: &Vote, view: &HostView) -> Vote {
        let founders = &view.participants.network.founders;
        let other = founders[self.rng.index(founders.len())].public_key;
        let Vote { index, view: number, step, .. } = *vote;
        match self.rng.below(4) {
            0 => Vote { voter: other, ..*vote },
            1 => self.sign((index + 1, number, step), vote.value, view),
            2 => self.sign((index.previous(), number, step), vote.value, view),
            _ => {
                let later = number + 1 + self.rng.below_u32(1000);
                self.sign((index, later, step), None, view)
            }
        }
    }

    /// Returns a conflicting proposal for the same view: of a quick seal, of the parent block, or
    /// with a wrong state.
    fn conflicting_proposal(
        &mut self,
        proposal: &Proposal,
        view: &HostView,
    ) -> Option<PeerMessage> {
        let checkpoint = proposal.checkpoint;
        let parent = view.oracle.get(&checkpoint.block)?.previous;
        if let Some(quick) = self.random_quick_seal(&checkpoint, view) {
            return Some(self.replace_proposal(proposal, quick, view));
        }
        let befores = view.oracle.seals_at(checkpoint.index.checked_sub(1)?);
        let mut parent_checkpoints = befores
            .filter_map(|before| view.oracle.compute_checkpoint(&parent, &before.checkpoint.id()));
        let other = match parent_checkpoints.next() {
            Some(of_parent) if !self.rng.one_in(3) => of_parent,
            _ => Checkpoint { state: Hash([9; 32]), ..checkpoint },
        };
        Some(self.replace_proposal(proposal, other, view))
    }

    /// Under rules 2, sometimes returns a quick seal of a random unsealed block, in half of the
    /// cases with a false history.
    fn random_quick_seal(
        &mut self,
        checkpoint: &Checkpoint,
        view: &HostView,
    ) -> Option<Checkpoint> {
        let before = view.oracle.seals_at(checkpoint.index.checked_sub(1)?).next()?;
        if !before.has_rules_2() || self.rng.one_in(3) {
            return None;
        }
        let blocks = tables::headers(view.disk, before.checkpoint.height.next());
        let seals = blocks.filter_map(|(point, _)| view.oracle.quick_seals(&point.hash, before));
        let seals: Vec<Checkpoint> = seals.flatten().collect();
        let drawn_index = self.rng.index(seals.len().max(1));
        let seal = *seals.get(drawn_index)?;
        let keeps_history = self.rng.one_in(2);
        Some(if keeps_history { seal } else { Checkpoint { history: Hash([9; 32]), ..seal } })
    }

    /// If the node proposes a prepared checkpoint again although a later round has finished,
    /// returns a proposal of that later round. It is valid, but voters that are locked on the old
    /// checkpoint must refuse it.
    fn propose_against_locks(&self, proposal: &Proposal, view: &HostView) -> Option<PeerMessage> {
        let old = proposal.prepared.as_ref()?.checkpoint;
        let tip: MainRecord = tables::parse(view.disk.rows(Table::Main).last()?.1)?;
        let clock = view.participants.network.clock;
        let newest = view
            .oracle
            .ancestors(&tip.hash)
            .find(|block| clock.is_finished(block.round, view.now.wall));
        let block = newest.filter(|block| block.round > old.round)?.point.hash;
        let mut befores = view.oracle.seals_at(old.index.checked_sub(1)?);
        let fresh = befores
            .find_map(|before| view.oracle.compute_checkpoint(&block, &before.checkpoint.id()))?;
        Some(self.replace_proposal(proposal, fresh, view))
    }

    /// Signs a proposal of `checkpoint`, without a prepare quorum, for the view of `proposal`.
    fn replace_proposal(
        &self,
        proposal: &Proposal,
        checkpoint: Checkpoint,
        view: &HostView,
    ) -> PeerMessage {
        let step = (proposal.vote.index, proposal.vote.view, Step::Propose);
        let vote = self.sign(step, Some(checkpoint.id()), view);
        PeerMessage::Proposal(Box::new(Proposal { vote, checkpoint, prepared: None }))
    }
}

/// Splits peers into two groups, by whether the number of their connection is even.
pub(super) fn split_peers(peers: Vec<PeerId>) -> (Vec<PeerId>, Vec<PeerId>) {
    peers.into_iter().partition(|peer| (peer.0 >> 1) % 2 == 0)
}

pub(super) fn is_voting_message(message: &PeerMessage) -> bool {
    VOTING_FRAME_KINDS.contains(&message.kind())
}
