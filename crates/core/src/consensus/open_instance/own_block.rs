//! The block that we forge as proposer, and how proposers' blocks travel
//! (`docs/protocol/24-proposers-blocks.md`).
//!
//! Consensus only reads the chain. So it says when it needs a block (`needs_own_block`), and the
//! node forges and stores one, and reports it (`set_own_block`).
//!
//! A write takes four hops: to the voters, with the proposal, with the prepares, and with the
//! commits. The writer flushes once, and a voter three times before each of its two votes. A client
//! may be answered before the certificate is flushed. That is why `members gone` lists the block of
//! the highest prepare quorum, if the node has it.

use super::{OpenInstance, VoterInputs};
use crate::consensus::proposal_check::proposers_block_checkpoint;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::types::checkpoint::Checkpoint;
use crate::types::message::PeerMessage;
use crate::types::point::Point;

impl OpenInstance {
    /// Whether it is our turn to propose, and we have nothing to propose but a new block.
    pub(crate) fn needs_own_block(&self, inputs: &VoterInputs) -> bool {
        if !self.proposers_forge || !inputs.may_sign {
            return false;
        }
        let Some(view) = self.own_turn(inputs) else { return false };

        let has_tried = self.own_block.is_some_and(|(tried_view, _)| tried_view >= view);
        !has_tried
            && self.instance.prepared().is_none()
            && !self.proposal_check.is_computing_state()
            && inputs.chain.is_tip_final()
    }

    /// Records the block that we have forged for the current view, or that we could forge none.
    pub(crate) fn set_own_block(&mut self, block: Option<Point>) {
        self.own_block = self.instance.view().map(|view| (view, block));
    }

    /// The quick seal of the block that we have forged for this view.
    pub(super) fn own_block_checkpoint(
        &self,
        ctx: &EventContext,
        inputs: &VoterInputs,
        view: u32,
    ) -> Option<Checkpoint> {
        let (forged_view, block) = self.own_block?;
        if forged_view != view {
            return None;
        }
        proposers_block_checkpoint(&block?, view, ctx.now, inputs.chain, &ctx.db)
    }

    /// Passes the block of the current proposal on, as soon as we have all of it, to the members
    /// that may not hear its proposer.
    pub(super) fn pass_on_proposed_block(&mut self, ctx: &mut EventContext, inputs: &VoterInputs) {
        let Some(proposal) = self.proposal() else { return };
        let point = proposal.checkpoint.point();
        let is_new = self.proposers_forge && self.last_sent_block != Some(point);
        if is_new && inputs.chain.entry(&point.hash).is_some_and(|entry| entry.full) {
            let peers = self.members_out_of_reach(inputs, None);
            self.send_proposers_block(ctx, inputs, point, peers);
        }
    }

    /// Sends the header and ids of a proposer's block to those of these peers that lack it. A
    /// juror's block is announced as a tip, and not here.
    pub(super) fn send_proposers_block(
        &mut self,
        ctx: &mut EventContext,
        inputs: &VoterInputs,
        point: Point,
        mut peers: Vec<PeerId>,
    ) {
        self.last_sent_block = Some(point);
        peers.retain(|id| inputs.peers.get(*id).is_some_and(|peer| !peer.has_block(&point.hash)));
        if peers.is_empty() || !inputs.chain.is_proposers_block(&point, &ctx.db) {
            return;
        }

        let header = inputs.chain.store().header_at(&point, &ctx.db);
        let body = ctx.db.body(&point);
        if let (Some(header), Some(body)) = (header, body) {
            let message =
                PeerMessage::NewBlock { header: (*header).clone(), ids: body.ids().to_vec() };
            ctx.out.broadcast(peers, message);
        }
    }
}
