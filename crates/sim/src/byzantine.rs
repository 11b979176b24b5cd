//! Hosts that break the protocol on purpose. A wrapper around an unchanged node tampers with what
//! the node sends.
//!
//! The wrapper has the node's key. It signs second blocks, keeps blocks back, puts invalid ones in
//! their place, claims better chains, and pushes blocks and messages that nobody may send. It knows
//! no secret but its own.

mod coalition;
mod proposing;
mod voting;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use hypernode_core::contract::event::{Input, Output, PeerId};
use hypernode_core::contract::tables::{self, Batch, Table};
use hypernode_core::types::block::Block;
use hypernode_core::types::clock::Height;
use hypernode_core::types::hash::{BlockHash, Hash, TxId};
use hypernode_core::types::header::SignedHeader;
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::message::{PeerMessage, Tip};
use hypernode_core::types::point::Point;
use hypernode_core::types::rng::Rng;
use hypernode_core::types::sign::SignRecord;
use hypernode_core::types::tx::Tx;

use super::faults::FaultKind;
use super::forgery::{self, BlockDefect};
use super::participants::random_bytes;
use super::script::HostView;

pub(crate) use coalition::Coalition;
use proposing::ByzantineProposer;
pub(crate) use proposing::ProposerAttack;
use voting::{ByzantineVoter, is_voting_message, split_peers};

/// A wrapper tampers with no frame of this kind or a higher one.
pub(crate) const FIRST_SIDE_KIND: u8 = 104;

/// The wrapper that makes a node misbehave.
pub(crate) struct Byzantine {
    key: SecretKey,
    rng: Rng,
    misbehaviours: BTreeSet<FaultKind>,
    voter: ByzantineVoter,
    pub proposer: ByzantineProposer,
    /// The bodies of blocks that the wrapper has signed without the node's knowledge.
    fabricated_bodies: BTreeMap<Point, Vec<Tx>>,
    fabricated_txs: BTreeMap<TxId, Tx>,
    /// Bodies that our node has just written.
    written_bodies: BTreeMap<Point, Vec<Tx>>,
    /// How each of the node's own blocks is sent. The choice is made once per block.
    tactics: BTreeMap<BlockHash, BlockTactic>,
    /// Withheld messages, each with the time at which it will be sent.
    delayed: Vec<TimedSend>,
}

/// The virtual time at which to send a message, its receivers, and the message.
type TimedSend = (u64, Vec<PeerId>, Rc<PeerMessage>);

/// What the wrapper does with a block that its node has forged.
#[derive(Debug, Clone)]
enum BlockTactic {
    /// The block is sent unchanged.
    Honest,
    /// Half of the peers get this conflicting block instead.
    SecondBlock(Rc<PeerMessage>),
    /// All peers get this block instead.
    Replaced(Rc<PeerMessage>),
    /// The block is withheld until that time, or forever.
    Hidden { until: Option<u64> },
}

impl Byzantine {
    /// Creates a wrapper that has no misbehaviour enabled yet. It shares its key with `coalition`.
    pub(crate) fn new(key: SecretKey, coalition: Rc<Coalition>, mut rng: Rng) -> Byzantine {
        Byzantine {
            proposer: ByzantineProposer::new(key.clone(), rng.clone().fork("proposer")),
            voter: ByzantineVoter::new(key.clone(), coalition, rng.fork("voter")),
            key,
            rng,
            misbehaviours: BTreeSet::new(),
            fabricated_bodies: BTreeMap::new(),
            fabricated_txs: BTreeMap::new(),
            written_bodies: BTreeMap::new(),
            tactics: BTreeMap::new(),
            delayed: Vec::new(),
        }
    }

    pub(crate) fn start_misbehaving(&mut self, misbehaviour: FaultKind) {
        self.misbehaviours.insert(misbehaviour);
        self.proposer.is_active = true;
    }

    /// Ends one kind of misbehaviour. Messages that were delayed are still sent.
    pub(crate) fn stop_misbehaving(&mut self, misbehaviour: FaultKind) {
        self.misbehaviours.remove(&misbehaviour);
        self.proposer.is_active = !self.is_behaving();
    }

    pub(crate) fn is_behaving(&self) -> bool {
        self.misbehaviours.is_empty()
    }

    /// Handles an event in place of the node, if it concerns something that only the wrapper knows.
    /// Returns `None` if the node should handle it.
    pub(crate) fn intercept_event(&mut self, event: &Input) -> Option<Vec<Output>> {
        let Input::Received { peer, message, .. } = event else { return None };
        if self.voter.hides_from_node(message) {
            return Some(Vec::new());
        }
        if let Some(outputs) = self.proposer.intercept_request(*peer, message) {
            return Some(outputs);
        }
        let answer = if let PeerMessage::WantBodies { request, points } = &**message {
            let bodies: Vec<Vec<Tx>> =
                points.iter().map_while(|point| self.secret_body(point)).collect();
            if bodies.is_empty() {
                let hidden = points.iter().any(|point| self.is_hidden(&point.hash));
                return hidden.then(Vec::new);
            }
            PeerMessage::Bodies { request: *request, bodies }
        } else if let PeerMessage::Want(ids) = &**message {
            let fabricated: Vec<Tx> =
                ids.iter().filter_map(|id| self.fabricated_txs.get(id)).cloned().collect();
            if fabricated.is_empty() {
                return None;
            }
            PeerMessage::Messages(fabricated)
        } else if let PeerMessage::NewBlock { header, .. } = &**message {
            // If the node saw a block that the wrapper has signed, it would conclude that its key
            // is in use elsewhere.
            return self.fabricated_bodies.contains_key(&header.point()).then(Vec::new);
        } else {
            return None;
        };
        Some(vec![Output::Send { peers: vec![*peer], message: Rc::new(answer) }])
    }

    /// Returns the extra votes and proposals that the wrapper sends in reply to a peer's message.
    pub(crate) fn extra_replies(&mut self, event: &Input, view: &HostView) -> Vec<Output> {
        let Input::Received { peer, message, .. } = event else { return Vec::new() };
        let mut replies = Vec::new();
        if let PeerMessage::Proposal(proposal) = &**message {
            replies.extend(self.proposer.copy_proposal(*peer, proposal, view));
        }
        if self.misbehaviours.contains(&FaultKind::Byzantine) {
            replies.extend(self.voter.echo_votes(*peer, message, view));
        }
        replies
    }

    /// The body of a block that the wrapper has made up, or that its coalition has hidden.
    fn secret_body(&self, point: &Point) -> Option<Vec<Tx>> {
        let fabricated = self.fabricated_bodies.get(point).cloned();
        fabricated.or_else(|| self.voter.coalition.hidden_body(point))
    }

    fn is_hidden(&self, hash: &BlockHash) -> bool {
        matches!(self.tactics.get(hash), Some(BlockTactic::Hidden { .. }))
    }

    /// Replaces the node's outputs with those that the Byzantine host carries out.
    pub(crate) fn tamper(&mut self, outputs: Vec<Output>, view: &HostView) -> Vec<Output> {
        let mut tampered = Vec::with_capacity(outputs.len());
        for output in outputs {
            if let Output::Persist(batch) = &output {
                self.learn_bodies(batch);
            }
            // The node may notice the wrapper's signatures and try to lock its sign state. Drop
            // that, so that it can restart.
            let is_correction = matches!(output, Output::Guard(SignRecord::Correction(_)));
            if let Output::Send { peers, message } = output {
                self.tamper_with_send(peers, message, view, &mut tampered);
            } else if !is_correction {
                tampered.push(output);
            }
        }
        let (due, delayed): (Vec<_>, _) =
            std::mem::take(&mut self.delayed).into_iter().partition(|(at, ..)| *at <= view.time);
        self.delayed = delayed;
        tampered.extend(due.into_iter().map(|(_, peers, message)| Output::Send { peers, message }));
        tampered
    }

    /// Remembers the bodies in a batch, because the node's own block is not on disk yet when the
    /// wrapper tampers with it.
    fn learn_bodies(&mut self, batch: &Batch) {
        self.written_bodies.clear();
        for ((table, key), value) in &batch.0 {
            if *table == Table::Bodies
                && let Some(point) = tables::parse_point_key(key)
                && let Some(value) = value
                && let Some(messages) = tables::parse(value)
            {
                self.written_bodies.insert(point, messages);
            }
        }
    }

    fn tamper_with_send(
        &mut self,
        peers: Vec<PeerId>,
        message: Rc<PeerMessage>,
        view: &HostView,
        out: &mut Vec<Output>,
    ) {
        let is_replaced = self.proposer.tamper(&peers, &message, view, out);
        let fabricated = self.proposer.fabricated.drain(..);
        self.fabricated_bodies
            .extend(fabricated.map(|block| (block.header.point(), block.messages)));
        if is_replaced {
            return;
        }
        if self.misbehaviours.contains(&FaultKind::Byzantine) && is_voting_message(&message) {
            for (at, peers, message) in self.voter.tamper(peers, message, view) {
                if at > view.time {
                    self.delayed.push((at, peers, message));
                } else if !peers.is_empty() {
                    out.push(Output::Send { peers, message });
                }
            }
            return;
        }
        if let PeerMessage::NewBlock { header, .. } = &*message
            && header.header.forger == self.key.public()
        {
            self.tamper_with_block(peers, &message, header, view, out);
            return;
        }
        if let PeerMessage::Tip(tip) = &*message {
            if self.is_hidden(&tip.point.hash) {
                return;
            }
            if self.misbehaviours.contains(&FaultKind::Lie) && !self.rng.one_in(3) {
                let message = Rc::new(self.inflate_tip(tip));
                out.push(Output::Send { peers, message });
                return;
            }
        }
        out.push(Output::Send { peers, message });
    }

    fn tamper_with_block(
        &mut self,
        peers: Vec<PeerId>,
        message: &Rc<PeerMessage>,
        header: &SignedHeader,
        view: &HostView,
        out: &mut Vec<Output>,
    ) {
        let message = message.clone();
        if view.oracle.is_proposers_block(&header.header) {
            if self.proposer.is_active
                && let Some(block) = self.own_block(header, view)
            {
                self.proposer.hold_back(block);
            } else {
                out.push(Output::Send { peers, message });
            }
            return;
        }
        match self.choose_tactic(header, view) {
            BlockTactic::Honest => out.push(Output::Send { peers, message }),
            BlockTactic::SecondBlock(block) => {
                let (first_half, second_half) = split_peers(peers);
                out.push(Output::Send { peers: first_half, message });
                out.push(Output::Send { peers: second_half, message: block });
            }
            BlockTactic::Replaced(message) => out.push(Output::Send { peers, message }),
            BlockTactic::Hidden { until: Some(at) } => self.delayed.push((at, peers, message)),
            BlockTactic::Hidden { until: None } => {}
        }
    }

    fn inflate_tip(&mut self, tip: &Tip) -> PeerMessage {
        let mut tip = *tip;
        tip.weight += 1 + self.rng.below(1000);
        tip.point.height = Height(tip.point.height.0 + self.rng.below(1000));
        tip.point.hash = BlockHash(self.random_hash());
        PeerMessage::Tip(tip)
    }

    fn random_hash(&mut self) -> Hash {
        Hash(random_bytes(&mut self.rng))
    }

    fn choose_tactic(&mut self, header: &SignedHeader, view: &HostView) -> BlockTactic {
        let hash = header.hash();
        if let Some(tactic) = self.tactics.get(&hash) {
            return tactic.clone();
        }
        let misbehaviours: Vec<FaultKind> = self
            .misbehaviours
            .iter()
            .copied()
            .filter(|misbehaviour| *misbehaviour != FaultKind::Lie)
            .collect();
        if self.hide_for_coalition(header, view) {
            self.tactics.insert(hash, BlockTactic::Hidden { until: None });
            return BlockTactic::Hidden { until: None };
        }
        let drawn_index = self.rng.index(misbehaviours.len().max(1));
        let tactic = match misbehaviours.get(drawn_index) {
            Some(FaultKind::TwoBlocks) => self
                .forge_replacement(header, BlockDefect::SecondBlock, view)
                .map(BlockTactic::SecondBlock),
            Some(FaultKind::BadBlock) => {
                let defect =
                    BlockDefect::FOR_OWN_SLOT[self.rng.index(BlockDefect::FOR_OWN_SLOT.len())];
                self.forge_replacement(header, defect, view).map(BlockTactic::Replaced)
            }
            Some(FaultKind::Withhold) => match self.rng.below(3) {
                0 => Some(BlockTactic::Hidden { until: None }),
                1 => {
                    let wait = self.rng.below(3 * view.participants.network.clock.slot_ms);
                    Some(BlockTactic::Hidden { until: Some(view.time + wait) })
                }
                _ => self
                    .forge_replacement(header, BlockDefect::MissingBody, view)
                    .map(BlockTactic::Replaced),
            },
            _ => None,
        };
        let tactic = tactic.unwrap_or(BlockTactic::Honest);
        self.tactics.insert(hash, tactic.clone());
        tactic
    }

    /// Hides the last block of a round if the coalition plans a fork attack with it. Returns
    /// whether it did.
    fn hide_for_coalition(&mut self, header: &SignedHeader, view: &HostView) -> bool {
        let is_last_slot = header.header.slot.0 + 1 == view.participants.network.clock.slots;
        let plans_forks =
            self.misbehaviours.contains(&FaultKind::Byzantine) && self.voter.coalition.plans_forks;
        if !is_last_slot || !plans_forks {
            return false;
        }
        let Some(Block { messages, .. }) = self.own_block(header, view) else { return false };
        let ids = messages.iter().map(Tx::id).collect();
        let block = Rc::new(PeerMessage::NewBlock { header: header.clone(), ids });
        self.voter.coalition.hide_block(block, header.point(), messages);
        true
    }

    /// The node's block with this header. It may not be on disk yet.
    fn own_block(&self, header: &SignedHeader, view: &HostView) -> Option<Block> {
        let point = header.point();
        let written = self.written_bodies.get(&point).cloned();
        let messages = written.or_else(|| tables::body(view.disk, &point))?;
        Some(Block { header: header.clone(), messages })
    }

    /// Builds a forgery from one of the node's blocks, and returns the message that announces it.
    fn forge_replacement(
        &mut self,
        header: &SignedHeader,
        defect: BlockDefect,
        view: &HostView,
    ) -> Option<Rc<PeerMessage>> {
        let block = self.own_block(header, view)?;
        let block =
            forgery::corrupt_block(block, defect, &self.key, view.participants, &mut self.rng);
        let with_body = defect != BlockDefect::MissingBody;
        Some(Rc::new(self.announce(block, with_body)))
    }

    fn announce(&mut self, block: Block, with_body: bool) -> PeerMessage {
        let ids = block.messages.iter().map(Tx::id).collect();
        if with_body {
            self.fabricated_bodies.insert(block.header.point(), block.messages);
        }
        PeerMessage::NewBlock { header: block.header, ids }
    }

    /// Returns what this host sends in its coalition's newest fork attack.
    pub(crate) fn send_fork_attack(&mut self, peers: &[PeerId], view: &HostView) -> Vec<Output> {
        if !self.misbehaviours.contains(&FaultKind::Byzantine) {
            return Vec::new();
        }
        self.voter.send_attack(peers, view)
    }

    /// Makes up an invalid block, an invalid transaction or a senseless message, to send to
    /// `peers`.
    pub(crate) fn send_unsolicited(
        &mut self,
        tip: Point,
        peers: Vec<PeerId>,
        view: &HostView,
    ) -> Vec<Output> {
        let sends_unsolicited = self.misbehaviours.contains(&FaultKind::BadBlock)
            || self.misbehaviours.contains(&FaultKind::Stranger);
        if peers.is_empty() || !sends_unsolicited {
            return Vec::new();
        }
        let message = match self.rng.below(4) {
            0 | 1 => {
                let Some(block) = forgery::forge_out_of_turn(tip, &self.key, view) else {
                    return Vec::new();
                };
                let with_body = true;
                self.announce(block, with_body)
            }
            2 => {
                let message = forgery::inadmissible_tx(&self.key, view, &mut self.rng);
                let id = message.id();
                self.fabricated_txs.insert(id, message);
                PeerMessage::Have(vec![id])
            }
            _ => self.senseless_message(),
        };
        vec![Output::Send { peers, message: Rc::new(message) }]
    }

    /// Returns a well-formed message that makes no sense to its receiver.
    fn senseless_message(&mut self) -> PeerMessage {
        let request = self.rng.below_u32(u32::MAX);
        let point =
            Point { height: Height(self.rng.below(100)), hash: BlockHash(self.random_hash()) };
        match self.rng.below(6) {
            0 => PeerMessage::Bodies { request, bodies: vec![Vec::new()] },
            1 => PeerMessage::Headers { request, headers: Vec::new() },
            2 => PeerMessage::Gone { request },
            3 => PeerMessage::Have((0..64).map(|_| TxId(self.random_hash())).collect()),
            4 => PeerMessage::WantHeaders { request, above: point },
            _ => PeerMessage::WantBodies { request, points: vec![point; 128] },
        }
    }
}
