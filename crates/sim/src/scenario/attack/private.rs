//! A forger keeps its block private, and then proposes it for the seal (`docs/protocol.md` §10). If
//! voters accepted any valid proposal, one turn to propose would be enough to have that block
//! sealed.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use hypernode_core::contract::event::{Output, PeerId};
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::clock::{Round, SealIndex};
use hypernode_core::types::hash::{BlockHash, Hash};
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::point::Point;
use hypernode_core::types::seal::{Proposal, Step, Vote};

use crate::checks::Violation;
use crate::participants::{NetworkKind, Participants};
use crate::scenario::runner::{self, Observations};
use crate::script::{Script, ScriptContext};

/// Rounds of a run.
const ROUNDS: u64 = 5;
/// At least this many honest blocks compete with a private one, so that its chain has less weight.
const COMPETING_BLOCKS: u32 = 2;

/// What became of private blocks.
#[derive(Debug)]
pub struct PrivateBlocks {
    pub honest: u64,
    /// How often a private block was proposed.
    pub proposed: u64,
    /// How often a private block was proposed in the first view.
    pub proposed_at_once: u64,
    /// The fewest honest hosts that received the proposal in any attempt.
    pub heard: u64,
    /// The fewest honest hosts that stored the private block in any attempt.
    pub held: u64,
    /// The honest prepares for private blocks, in all attempts together.
    pub prepared: u64,
    /// The fewest honest hosts that prepared nil in any attempt.
    pub prepared_nil: u64,
    /// How often an honest host followed a private block.
    pub followed: u64,
    pub in_chain: u64,
    /// The number of rounds in the run.
    pub rounds: u64,
    pub sealed: u64,
    pub violations: Vec<Violation>,
}

/// A proposal of a private block: the seal index, the view and the checkpoint.
type PrivateProposal = (SealIndex, u32, Checkpoint);

/// Keeps its early blocks to itself and proposes them.
struct PrivateProposer {
    key: SecretKey,
    blocks: BTreeMap<BlockHash, PrivateBlock>,
    attempts: Rc<RefCell<Vec<PrivateProposal>>>,
}

struct PrivateBlock {
    point: Point,
    round: Round,
    announcement: Rc<PeerMessage>,
    is_published: bool,
}

impl PrivateProposer {
    /// Whether this is a private block that has not been published yet.
    fn is_hidden(&self, hash: &BlockHash) -> bool {
        self.blocks.get(hash).is_some_and(|block| !block.is_published)
    }

    /// Returns what the attacker sends in place of `message`.
    fn send(
        &mut self,
        peers: Vec<PeerId>,
        message: Rc<PeerMessage>,
        context: &ScriptContext,
    ) -> Vec<Output> {
        let own = self.key.public();
        if let PeerMessage::NewBlock { header, .. } = &*message {
            let hash = header.hash();
            let fields = &header.header;
            let is_early =
                fields.slot.0 + COMPETING_BLOCKS < context.view.participants.network.clock.slots;
            if fields.forger == own && is_early && !self.blocks.contains_key(&hash) {
                let block = PrivateBlock {
                    point: header.point(),
                    round: fields.round,
                    announcement: message.clone(),
                    is_published: false,
                };
                self.blocks.insert(hash, block);
            }
            if self.is_hidden(&hash) {
                return Vec::new();
            }
        } else if let PeerMessage::Tip(tip) = &*message {
            if self.is_hidden(&tip.point.hash) {
                return Vec::new();
            }
        } else if let PeerMessage::Headers { request, headers } = &*message {
            if headers.iter().any(|header| self.is_hidden(&header.hash())) {
                let message = Rc::new(PeerMessage::Gone { request: *request });
                return vec![Output::Send { peers, message }];
            }
        } else if let PeerMessage::Proposal(proposal) = &*message {
            if proposal.vote.voter == own
                && proposal.prepared.is_none()
                && let Some(outputs) = self.propose(&peers, proposal, context)
            {
                return outputs;
            }
        } else if let PeerMessage::Vote(vote) = &*message {
            let forged = self.attempts.borrow().iter().find_map(|(index, view, checkpoint)| {
                let is_own_prepare = vote.voter == own && vote.step == Step::Prepare;
                let is_same_view = *index == vote.index && *view == vote.view;
                (is_own_prepare && is_same_view).then(|| checkpoint.id())
            });
            if let Some(value) = forged {
                let vote = self.sign((vote.index, vote.view, Step::Prepare), value, context);
                return vec![Output::Send { peers, message: Rc::new(PeerMessage::Vote(vote)) }];
            }
        }
        vec![Output::Send { peers, message }]
    }

    fn sign(&self, step: (SealIndex, u32, Step), value: Hash, context: &ScriptContext) -> Vote {
        let Participants { network, verifier, .. } = context.view.participants;
        Vote::sign(step, Some(value), &self.key, network, verifier)
    }

    /// Replaces `proposal` with a valid proposal of the private block of the same round, and
    /// publishes that block.
    fn propose(
        &mut self,
        peers: &[PeerId],
        proposal: &Proposal,
        context: &ScriptContext,
    ) -> Option<Vec<Output>> {
        let round = proposal.checkpoint.round;
        let block = self.blocks.values_mut().find(|block| block.round == round)?;
        let Vote { index, view, .. } = proposal.vote;
        let oracle = context.view.oracle;
        let previous_seal = oracle.seals_at(index.checked_sub(1)?).next()?;
        let previous_id = previous_seal.checkpoint.id();
        let checkpoint = oracle.compute_checkpoint(&block.point.hash, &previous_id)?;
        block.is_published = true;
        let announcement = block.announcement.clone();
        let vote = self.sign((index, view, Step::Propose), checkpoint.id(), context);
        let forged = Proposal { vote, checkpoint, prepared: None };
        let attempt = (index, view, checkpoint);
        if !self.attempts.borrow().contains(&attempt) {
            self.attempts.borrow_mut().push(attempt);
        }
        let messages = [announcement, Rc::new(PeerMessage::Proposal(Box::new(forged)))];
        Some(
            messages
                .into_iter()
                .map(|message| Output::Send { peers: peers.to_vec(), message })
                .collect(),
        )
    }
}

impl Script for PrivateProposer {
    fn hides(&mut self, _: PeerId, message: &PeerMessage, _: &ScriptContext) -> bool {
        message.votes().iter().any(|vote| vote.voter == self.key.public())
    }

    fn tamper(&mut self, outputs: &mut Vec<Output>, context: &ScriptContext) {
        for output in std::mem::take(outputs) {
            if let Output::Send { peers, message } = output {
                outputs.extend(self.send(peers, message, context));
            } else {
                outputs.push(output);
            }
        }
    }
}

/// Runs seven members, each of which forges one block of a round. The first proposer keeps a block
/// private if at least two slots follow it, and proposes that block when its turn comes.
pub fn private_block(seed: &str, kind: NetworkKind) -> PrivateBlocks {
    let spec = runner::short_slot_spec(7, 7).with_kind(kind);
    let participants = runner::find_participants(seed, &spec, |participants| {
        let attacker = participants.address(runner::first_proposer(participants));
        let plan = participants.round_plan_from_genesis(Round(0));
        let slot = plan.jurors.iter().position(|juror| *juror == attacker);
        slot.is_some_and(|slot| slot + (COMPETING_BLOCKS as usize) < plan.jurors.len())
    });
    let attacker = runner::first_proposer(&participants);
    let (mut world, notes) = runner::observed_world(seed, participants.clone(), 0);
    let attempts: Rc<RefCell<Vec<PrivateProposal>>> = Rc::default();
    let key = participants.keys[attacker].clone();
    let proposer = PrivateProposer { key, blocks: BTreeMap::new(), attempts: attempts.clone() };
    world.make_attacker(attacker, Box::new(proposer));
    runner::finish_and_check(&mut world, ROUNDS);

    let notes = notes.borrow();
    let attempts = attempts.borrow();
    let prepared = |index: &SealIndex, view: &u32, value: Option<Hash>| {
        Observations::count_honest(notes.prepares.get(&(*index, *view, value)), &world)
    };
    let chain = world.honest_tip().map(|tip| world.checks.oracle.chain(&tip.hash));
    let private: Vec<BlockHash> =
        attempts.iter().map(|(.., checkpoint)| checkpoint.block).collect();
    let heard = attempts.iter().map(|(.., checkpoint)| {
        Observations::count_honest(notes.proposals.get(&checkpoint.id()), &world)
    });
    let held =
        private.iter().map(|hash| Observations::count_honest(notes.stored.get(hash), &world));
    let followed =
        private.iter().map(|hash| Observations::count_honest(notes.followed.get(hash), &world));
    PrivateBlocks {
        honest: world.honest_hosts().count() as u64,
        proposed: attempts.len() as u64,
        proposed_at_once: attempts.iter().filter(|(_, view, _)| *view == 0).count() as u64,
        heard: heard.min().unwrap_or(0),
        held: held.min().unwrap_or(0),
        prepared: attempts
            .iter()
            .map(|(index, view, checkpoint)| prepared(index, view, Some(checkpoint.id())))
            .sum(),
        prepared_nil: attempts
            .iter()
            .map(|(index, view, _)| prepared(index, view, None))
            .min()
            .unwrap_or(0),
        followed: followed.sum(),
        in_chain: chain
            .into_iter()
            .flatten()
            .filter(|block| private.contains(&block.point.hash))
            .count() as u64,
        rounds: ROUNDS,
        sealed: runner::honest_seals(&world).len().saturating_sub(1) as u64,
        violations: world.checks.violations.clone(),
    }
}
