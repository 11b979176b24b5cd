//! How a Byzantine member misbehaves where proposers forge (`docs/protocol/24-proposers-blocks.md`).
//!
//! Its node sends a block, and then the proposal that names it. The wrapper holds the block back
//! until it sees the proposal. Then it decides, once for each view, what each half of the peers gets
//! instead. The node's prepare is changed to match, so that the false proposal has a supporter.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use hypernode_core::contract::event::{Output, PeerId};
use hypernode_core::types::block::{Block, messages_root};
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::clock::{SealIndex, Slot, Timestamp};
use hypernode_core::types::hash::{BlockHash, Hash, TxId};
use hypernode_core::types::header::Header;
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::rng::Rng;
use hypernode_core::types::seal::{Proposal, Step, Vote};
use hypernode_core::types::tx::{Body, Tx};

use super::HostView;
use super::voting::split_peers;
use crate::forgery::{self, BlockDefect};
use crate::oracle::{MARK, ValidSeal};

/// Proposals of later views are not copied, or two Byzantine voters would copy each other's copies
/// without end.
const COPIED_VIEWS_MAX: u32 = 8;

/// A way in which a Byzantine proposer misbehaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ProposerAttack {
    /// Half of the peers, or all, get the proposal without its block.
    WithholdBlock,
    /// The block has a message that only half of the peers, or none, can fetch.
    WithholdMessage,
    /// The peers get the block without a proposal.
    WithholdProposal,
    /// Each half of the peers gets a block and a proposal of its own.
    Equivocate,
    /// The block has no message of another member.
    Censor,
    /// The block is dated up to two slots too early or too late.
    FalseTime,
    /// The block is signed with another key than the proposal.
    FalseSigner,
    InvalidBlock,
    /// The proposer passes over the jurors' blocks that wait for a seal, and forges beside them.
    DropJurorsBlocks,
    /// The proposer copies the proposals of others into a later view of its own, where they are
    /// wrong.
    CopyProposal,
}

impl ProposerAttack {
    pub(crate) const ALL: [ProposerAttack; 10] = [
        ProposerAttack::WithholdBlock,
        ProposerAttack::WithholdMessage,
        ProposerAttack::WithholdProposal,
        ProposerAttack::Equivocate,
        ProposerAttack::Censor,
        ProposerAttack::FalseTime,
        ProposerAttack::FalseSigner,
        ProposerAttack::InvalidBlock,
        ProposerAttack::DropJurorsBlocks,
        ProposerAttack::CopyProposal,
    ];

    /// The name used in output.
    pub(crate) fn name(self) -> &'static str {
        match self {
            ProposerAttack::WithholdBlock => "withhold_block",
            ProposerAttack::WithholdMessage => "withhold_message",
            ProposerAttack::WithholdProposal => "withhold_proposal",
            ProposerAttack::Equivocate => "equivocate",
            ProposerAttack::Censor => "censor",
            ProposerAttack::FalseTime => "false_time",
            ProposerAttack::FalseSigner => "false_signer",
            ProposerAttack::InvalidBlock => "invalid_block",
            ProposerAttack::DropJurorsBlocks => "drop_jurors_blocks",
            ProposerAttack::CopyProposal => "copy_proposal",
        }
    }
}

/// What one half of the peers gets in a view.
#[derive(Clone)]
struct Offer {
    block: Option<Rc<PeerMessage>>,
    checkpoint: Option<Checkpoint>,
}

/// The part of a Byzantine wrapper that tampers with proposers' blocks.
pub(crate) struct ByzantineProposer {
    key: SecretKey,
    rng: Rng,
    pub attacks: Vec<ProposerAttack>,
    pub is_active: bool,
    /// In how many views each attack was sent to a peer.
    pub counts: BTreeMap<ProposerAttack, u64>,
    /// The node's last block, which waits for its proposal.
    held_back: Option<Block>,
    /// What the halves get, by index and view. `None` if the node's proposal is left alone.
    offers: BTreeMap<(SealIndex, u32), Option<[Offer; 2]>>,
    /// The instances and views whose proposals were copied.
    copied: BTreeSet<(SealIndex, u32)>,
    /// The blocks that nobody can fetch from this host.
    withheld_blocks: BTreeSet<BlockHash>,
    /// The made-up messages that one half of the peers can fetch.
    half_served: BTreeMap<TxId, Tx>,
    /// The made-up blocks whose bodies the wrapper has yet to learn.
    pub fabricated: Vec<Block>,
}

impl ByzantineProposer {
    /// Creates an inactive proposer with two to five random attacks.
    pub(crate) fn new(key: SecretKey, mut rng: Rng) -> ByzantineProposer {
        let all = ProposerAttack::ALL;
        let attack_count = 2 + rng.index(4);
        let attacks = (0..attack_count).map(|_| all[rng.index(all.len())]).collect();
        ByzantineProposer {
            attacks,
            key,
            rng,
            is_active: false,
            counts: BTreeMap::new(),
            held_back: None,
            offers: BTreeMap::new(),
            copied: BTreeSet::new(),
            withheld_blocks: BTreeSet::new(),
            half_served: BTreeMap::new(),
            fabricated: Vec::new(),
        }
    }

    /// Answers a request for something that is withheld. `None` if it is about anything else.
    pub(crate) fn intercept_request(
        &self,
        peer: PeerId,
        message: &PeerMessage,
    ) -> Option<Vec<Output>> {
        if let PeerMessage::WantBodies { points, .. } = message {
            return points
                .iter()
                .any(|point| self.withheld_blocks.contains(&point.hash))
                .then(Vec::new);
        }
        if let PeerMessage::WantAncestors { of, .. } = message {
            return self.withheld_blocks.contains(&of.hash).then(Vec::new);
        }
        let PeerMessage::Want(ids) = message else { return None };
        let txs: Vec<Tx> = ids.iter().filter_map(|id| self.half_served.get(id)).cloned().collect();
        let (peers, _) = split_peers(vec![peer]);
        if txs.is_empty() || peers.is_empty() {
            return None;
        }
        Some(vec![Output::Send { peers, message: Rc::new(PeerMessage::Messages(txs)) }])
    }

    /// Keeps a block of the node until its proposal comes.
    pub(crate) fn hold_back(&mut self, block: Block) {
        self.held_back = Some(block);
    }

    /// Adds to `out` what is sent in place of a proposal or a prepare of the node. Returns false if
    /// the message itself is still to be sent.
    pub(crate) fn tamper(
        &mut self,
        peers: &[PeerId],
        message: &PeerMessage,
        view: &HostView,
        out: &mut Vec<Output>,
    ) -> bool {
        let own = self.key.public();
        let halves = <[_; 2]>::from(split_peers(peers.to_vec()));
        if let PeerMessage::Vote(vote) = message {
            if vote.voter != own || vote.step != Step::Prepare {
                return false;
            }
            let Some(Some(offers)) = self.offers.get(&(vote.index, vote.view)) else {
                return false;
            };
            for (peers, offer) in halves.iter().zip(offers) {
                let value = offer.checkpoint.as_ref().map(Checkpoint::id);
                let vote = self.sign((vote.index, vote.view, vote.step), value, view);
                send(out, peers, Rc::new(PeerMessage::Vote(vote)));
            }
            return true;
        }
        let PeerMessage::Proposal(proposal) = message else { return false };
        let block = self.held_back.take();
        let block = block.filter(|block| block.header.point() == proposal.checkpoint.point());
        let at = (proposal.vote.index, proposal.vote.view);
        let is_fresh = proposal.vote.voter == own && proposal.prepared.is_none();
        if is_fresh && self.is_active && !peers.is_empty() && !self.offers.contains_key(&at) {
            let offers = self.plan_view(&proposal.checkpoint, block.clone(), view);
            self.offers.insert(at, offers);
        }
        if is_fresh && let Some(Some(offers)) = self.offers.get(&at) {
            for (peers, offer) in halves.iter().zip(offers) {
                if let Some(block) = &offer.block {
                    send(out, peers, block.clone());
                }
                if let Some(checkpoint) = offer.checkpoint {
                    send(out, peers, self.propose(checkpoint, proposal.vote.view, view));
                }
            }
            return true;
        }
        if let Some(block) = &block {
            send(out, peers, announcement(block));
        }
        false
    }

    /// Answers another voter's proposal by proposing its checkpoint again, in the next view in
    /// which this host is the proposer.
    pub(crate) fn copy_proposal(
        &mut self,
        peer: PeerId,
        proposal: &Proposal,
        view: &HostView,
    ) -> Option<Output> {
        let own = self.key.public();
        let Vote { index, view: number, voter, .. } = proposal.vote;
        let makes_copies = self.is_active && self.attacks.contains(&ProposerAttack::CopyProposal);
        let is_copyable = voter != own && number < COPIED_VIEWS_MAX;
        if !makes_copies || !is_copyable || !view.oracle.may_propose_twice(index) {
            return None;
        }
        let before = view.oracle.seals_at(index.checked_sub(1)?).next()?;
        let mut later_views = (number + 1..).take(2 * before.state.voters.len());
        let own_view =
            later_views.find(|candidate| view.oracle.proposer(before, *candidate) == Some(own))?;
        let is_first_copy = self.copied.insert((index, number));
        if is_first_copy {
            *self.counts.entry(ProposerAttack::CopyProposal).or_default() += 1;
        }
        let message = self.propose(proposal.checkpoint, own_view, view);
        Some(Output::Send { peers: vec![peer], message })
    }

    /// Draws an attack for a view in which the node proposes `checkpoint`. `block` is its block, if
    /// the node has forged that as the proposer.
    fn plan_view(
        &mut self,
        checkpoint: &Checkpoint,
        block: Option<Block>,
        view: &HostView,
    ) -> Option<[Offer; 2]> {
        let before = view.oracle.seals_at(checkpoint.index.checked_sub(1)?).next()?;
        let Some(block) = block else {
            let attack = ProposerAttack::DropJurorsBlocks;
            let has_blocks_to_drop = checkpoint.height > before.checkpoint.height;
            if !has_blocks_to_drop || !self.attacks.contains(&attack) {
                return None;
            }
            let block = self.forge_on_final(before, view)?;
            *self.counts.entry(attack).or_default() += 1;
            let offer = self.offer(block, before, view);
            return Some([offer.clone(), offer]);
        };

        let attack = self.attacks[self.rng.index(self.attacks.len())];
        let honest = Offer { block: Some(announcement(&block)), checkpoint: Some(*checkpoint) };
        let offers = match attack {
            ProposerAttack::WithholdBlock => {
                self.withheld_blocks.insert(checkpoint.block);
                let bare = Offer { block: None, ..honest };
                let first_half = if self.rng.one_in(2) { honest } else { bare.clone() };
                [first_half, bare]
            }
            ProposerAttack::WithholdProposal => {
                let offer = Offer { checkpoint: None, ..honest };
                [offer.clone(), offer]
            }
            ProposerAttack::Equivocate => {
                let other = self.corrupt(block, BlockDefect::SecondBlock, view);
                [honest, self.offer(other, before, view)]
            }
            _ => {
                let other = self.falsify(attack, block, view)?;
                let offer = self.offer(other, before, view);
                if attack == ProposerAttack::WithholdMessage {
                    self.fabricated.pop();
                }
                [offer.clone(), offer]
            }
        };
        *self.counts.entry(attack).or_default() += 1;
        Some(offers)
    }

    /// The block that all peers get in place of `block`. `None` if the attack changes nothing here.
    fn falsify(&mut self, attack: ProposerAttack, block: Block, view: &HostView) -> Option<Block> {
        let network = &view.participants.network;
        let verifier = &view.participants.verifier;
        let mut header = block.header.header.clone();
        let mut messages = block.messages.clone();
        let mut key = self.key.clone();
        match attack {
            ProposerAttack::WithholdMessage => {
                let tx = Tx::sign(header.round, Body::Ballot(Vec::new()), &key, network, verifier);
                if self.rng.one_in(2) {
                    self.half_served.insert(tx.id(), tx.clone());
                }
                messages.push(tx);
            }
            ProposerAttack::Censor => {
                messages.retain(|message| message.sender == header.forger);
                if messages.len() == block.messages.len() {
                    return None;
                }
            }
            ProposerAttack::FalseTime => {
                let shift_ms_max = 2 * network.clock.slot_ms;
                let drawn_ms = self.rng.below(2 * shift_ms_max);
                header.timestamp = Timestamp(header.timestamp.0 + drawn_ms - shift_ms_max);
                (header.round, header.slot) = network.clock.at(header.timestamp)?;
            }
            ProposerAttack::FalseSigner => {
                key = SecretKey::from_seed([3; 32]);
                header.forger = key.public();
            }
            ProposerAttack::InvalidBlock => {
                let defects = BlockDefect::FOR_OWN_SLOT;
                let defect = defects[self.rng.index(defects.len())];
                return Some(self.corrupt(block, defect, view));
            }
            _ => return None,
        }
        Some(sign_block(header, messages, &key, view))
    }

    fn corrupt(&mut self, block: Block, defect: BlockDefect, view: &HostView) -> Block {
        forgery::corrupt_block(block, defect, &self.key, view.participants, &mut self.rng)
    }

    /// An empty proposer's block on the block of `before`. It is dated now, or at the end of the
    /// final block's round if that is over and not sealed.
    fn forge_on_final(&self, before: &ValidSeal, view: &HostView) -> Option<Block> {
        let clock = view.participants.network.clock;
        let last = before.checkpoint;
        let parent = view.oracle.get(&last.block)?;
        let mut timestamp = view.now.wall.max(parent.timestamp);
        if last.is_quick() {
            timestamp = timestamp.min(Timestamp(clock.start_of(last.round.next(), Slot(0)).0 - 1));
        }
        let (round, slot) = clock.at(timestamp)?;
        let header = Header {
            height: last.height.next(),
            round,
            slot,
            timestamp,
            previous: last.block,
            messages_root: messages_root(&[]),
            seal: parent.seal,
            reveal: MARK,
            forger: self.key.public(),
        };
        let is_possible = view.oracle.proposers_forge(&header) && before.may_precede(round);
        is_possible.then(|| sign_block(header, Vec::new(), &self.key, view))
    }

    /// A made-up block with the quick seal that would make it final.
    fn offer(&mut self, block: Block, before: &ValidSeal, view: &HostView) -> Offer {
        let checkpoint = view.oracle.quick_seal_of_child(&block.header, before);
        let offer = Offer { block: Some(announcement(&block)), checkpoint: Some(checkpoint) };
        self.fabricated.push(block);
        offer
    }

    fn propose(&self, checkpoint: Checkpoint, number: u32, view: &HostView) -> Rc<PeerMessage> {
        let position = (checkpoint.index, number, Step::Propose);
        let vote = self.sign(position, Some(checkpoint.id()), view);
        Rc::new(PeerMessage::Proposal(Box::new(Proposal { vote, checkpoint, prepared: None })))
    }

    fn sign(&self, position: (SealIndex, u32, Step), value: Option<Hash>, view: &HostView) -> Vote {
        let network = &view.participants.network;
        let verifier = &view.participants.verifier;
        Vote::sign(position, value, &self.key, network, verifier)
    }
}

/// Adds a send to `out`, unless there is nobody to send to.
fn send(out: &mut Vec<Output>, peers: &[PeerId], message: Rc<PeerMessage>) {
    if !peers.is_empty() {
        out.push(Output::Send { peers: peers.to_vec(), message });
    }
}

fn sign_block(
    mut header: Header,
    mut messages: Vec<Tx>,
    key: &SecretKey,
    view: &HostView,
) -> Block {
    messages.sort_by_key(Tx::id);
    header.messages_root = messages_root(&messages.iter().map(Tx::id).collect::<Vec<_>>());
    let header = header.sign(key, &view.participants.network, &view.participants.verifier);
    Block { header, messages }
}

fn announcement(block: &Block) -> Rc<PeerMessage> {
    let ids = block.messages.iter().map(Tx::id).collect();
    Rc::new(PeerMessage::NewBlock { header: block.header.clone(), ids })
}
