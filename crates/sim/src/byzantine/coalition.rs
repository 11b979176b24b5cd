//! Byzantine members that collude: they share their keys, and coordinate outside the network.
//!
//! One kind of coalition answers every vote with matching votes of all its members, so that each
//! side of a partition believes it has their support.
//!
//! The other kind plans a *fork attack*, and behaves until then, because a member that is caught
//! signing twice gets no more slots. The forger of a round's last slot hides its block. When a
//! member of the coalition proposes, one half of the network is shown the chain without that block
//! and the other half the chain with it, and each half hears the coalition vote for what it sees.
//! If the coalition has a third of the weight or more, both halves seal.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use hypernode_core::contract::event::{Output, PeerId};
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::point::Point;
use hypernode_core::types::seal::{Proposal, Step, Vote};
use hypernode_core::types::tx::Tx;

use super::HostView;

/// The Byzantine members that collude.
#[derive(Default)]
pub(crate) struct Coalition {
    pub keys: Vec<SecretKey>,
    pub plans_forks: bool,
    shared: RefCell<CoalitionState>,
}

#[derive(Default)]
struct CoalitionState {
    /// The announcement and point of a round's last block that no honest host has seen.
    hidden_block: Option<(Rc<PeerMessage>, Point)>,
    bodies: BTreeMap<Point, Vec<Tx>>,
    attack: Option<ForkAttack>,
    /// The number of fork attacks so far.
    attack_count: u64,
    is_attack_new: bool,
}

/// The messages that each half of the network receives in one fork attack.
#[derive(Clone)]
struct ForkAttack {
    number: u64,
    block: Rc<PeerMessage>,
    messages_per_half: [Vec<Rc<PeerMessage>>; 2],
}

impl Coalition {
    pub(crate) fn new(keys: Vec<SecretKey>, plans_forks: bool) -> Rc<Coalition> {
        Rc::new(Coalition { keys, plans_forks, shared: RefCell::default() })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Stores a withheld block for the next fork attack.
    pub(crate) fn hide_block(&self, block: Rc<PeerMessage>, point: Point, messages: Vec<Tx>) {
        let mut shared = self.shared.borrow_mut();
        shared.hidden_block = Some((block, point));
        shared.bodies.insert(point, messages);
    }

    /// Whether a hidden block waits for a fork attack. Until then the coalition votes only for nil.
    pub(crate) fn has_hidden_block(&self) -> bool {
        self.shared.borrow().hidden_block.is_some()
    }

    /// The body of a block that the coalition has hidden.
    pub(crate) fn hidden_body(&self, point: &Point) -> Option<Vec<Tx>> {
        self.shared.borrow().bodies.get(point).cloned()
    }

    /// Signs a vote for `value` with every key of the coalition.
    pub(crate) fn sign_votes(
        &self,
        step: (SealIndex, u32, Step),
        value: Option<Hash>,
        view: &HostView,
    ) -> Vec<Vote> {
        let network = &view.participants.network;
        let verifier = &view.participants.verifier;
        self.keys.iter().map(|key| Vote::sign(step, value, key, network, verifier)).collect()
    }

    /// Turns a member's proposal into a fork attack, if a suitable block is hidden. Returns whether
    /// it did.
    pub(crate) fn plan_attack(
        &self,
        proposal: &Proposal,
        key: &SecretKey,
        view: &HostView,
    ) -> bool {
        let Some((block, point)) = self.shared.borrow_mut().hidden_block.take() else {
            return false;
        };
        let index = proposal.vote.index;
        let Some(hidden) = view.oracle.get(&point.hash) else { return false };
        let before = view.oracle.seals_at(index.previous()).find(|seal| {
            view.oracle.chain_contains(&point.hash, &seal.checkpoint.point())
                && seal.may_precede(hidden.round)
        });
        let Some(before) = before.map(|seal| seal.checkpoint.id()) else { return false };
        let sides = [hidden.previous, point.hash]
            .map(|block| view.oracle.compute_checkpoint(&block, &before));
        let [Some(without), Some(with)] = sides else { return false };
        let messages_per_half = [without, with]
            .map(|checkpoint| self.sign_proposal_and_votes(checkpoint, &proposal.vote, key, view));
        let mut shared = self.shared.borrow_mut();
        shared.attack_count += 1;
        shared.is_attack_new = true;
        shared.attack = Some(ForkAttack { number: shared.attack_count, block, messages_per_half });
        true
    }

    /// Signs a proposal of `checkpoint` for the view of `original`, and the coalition's prepares
    /// and commits for it.
    fn sign_proposal_and_votes(
        &self,
        checkpoint: Checkpoint,
        original: &Vote,
        key: &SecretKey,
        view: &HostView,
    ) -> Vec<Rc<PeerMessage>> {
        let network = &view.participants.network;
        let verifier = &view.participants.verifier;
        let value = Some(checkpoint.id());
        let Vote { index, view: number, .. } = *original;
        let vote = Vote::sign((index, number, Step::Propose), value, key, network, verifier);
        let proposal = Proposal { vote, checkpoint, prepared: None };
        let mut messages = vec![Rc::new(PeerMessage::Proposal(Box::new(proposal)))];
        for step in [Step::Prepare, Step::Commit] {
            let votes = self.sign_votes((index, number, step), value, view);
            messages.push(Rc::new(PeerMessage::Votes(votes)));
        }
        messages
    }

    /// Returns true once after each new fork attack has been planned.
    pub(crate) fn take_new_attack(&self) -> bool {
        std::mem::take(&mut self.shared.borrow_mut().is_attack_new)
    }

    /// Returns what one member sends to its peers in the newest fork attack. `last_attack_number`
    /// is the last attack that the member took part in, so that it acts only once in each.
    pub(crate) fn send_attack(
        &self,
        peers: &[PeerId],
        last_attack_number: &mut u64,
        view: &HostView,
    ) -> Vec<Output> {
        let Some(attack) = self.shared.borrow().attack.clone() else { return Vec::new() };
        if *last_attack_number >= attack.number || peers.is_empty() {
            return Vec::new();
        }
        *last_attack_number = attack.number;
        let (with, without): (Vec<PeerId>, Vec<PeerId>) =
            peers.iter().partition(|peer| view.net.remote_host(**peer).is_multiple_of(2));
        let block = attack.block.clone();
        let mut outputs = vec![Output::Send { peers: with.clone(), message: block }];
        for (peers, messages) in [without, with].into_iter().zip(attack.messages_per_half) {
            let sends = messages.into_iter();
            outputs.extend(sends.map(|message| Output::Send { peers: peers.clone(), message }));
        }
        outputs
    }
}
