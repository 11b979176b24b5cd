//! Repeats our votes while the voting is stalled, and to each new peer.
//!
//! A stall is often caused by a lack of CPU time or bandwidth, and a prepare quorum takes up to
//! 258 KiB. So among many voters each repetition waits longer than the one before, and a quorum
//! goes to one peer at a time.

use super::broadcast::connected_members;
use super::{OpenInstance, VoterInputs};
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::types::clock::Monotonic;
use crate::types::message::PeerMessage;
use crate::types::message::relay::FULL_MESH_MEMBERS_MAX;

impl OpenInstance {
    /// We have entered a view or cast a vote, so the voting is not stalled.
    pub(super) fn on_own_step(&mut self, now: Monotonic) {
        self.outgoing.schedule_resend(now, self.base_timeout_ms());
        if let Some(polling) = &mut self.polling {
            polling.on_news(now, None);
        }
    }

    /// Sends our last proposal and votes to these peers, and the highest prepare quorum that we
    /// know.
    pub(crate) fn resend(&self, ctx: &mut EventContext, peers: Vec<PeerId>) {
        self.resend_sparingly(ctx, peers.clone(), peers);
    }

    /// Like `resend`, but messages that contain a quorum go only to the `chosen` peers.
    fn resend_sparingly(&self, ctx: &mut EventContext, peers: Vec<PeerId>, chosen: Vec<PeerId>) {
        let (proposal, votes) = self.outgoing.sent();
        if let Some(proposal) = proposal {
            let to = if proposal.prepared.is_some() { &chosen } else { &peers };
            ctx.out.broadcast(to.clone(), PeerMessage::Proposal(Box::new(proposal.clone())));
        }
        for vote in votes {
            ctx.out.broadcast(peers.clone(), PeerMessage::Vote(*vote));
        }
        if let Some(quorum) = &self.highest_prepare_quorum {
            ctx.out.broadcast(chosen, PeerMessage::Prepared(Box::new(quorum.clone())));
        }
    }

    /// Resends our votes when the voting has stalled, since messages may have been lost. Unless we
    /// poll anyway, this also asks a peer for the votes that we lack: with each resend, and at the
    /// earlier times that `gossip.rs` schedules.
    pub(crate) fn resend_if_stalled(&mut self, ctx: &mut EventContext, inputs: &VoterInputs) {
        if self.is_decided() || self.started.is_none() {
            return;
        }
        let is_resend_due = self.outgoing.resend_at().is_some_and(|at| ctx.now.mono >= at);
        let is_request_due = self.gossip.due().is_some_and(|at| ctx.now.mono >= at);
        if !is_resend_due && !is_request_due {
            return;
        }

        let peers = connected_members(inputs, None);
        if is_resend_due && self.has_few_voters() {
            self.outgoing.schedule_resend(ctx.now.mono, self.base_timeout_ms());
            self.resend(ctx, peers);
        } else if is_resend_due {
            let wait_ms = (2 * self.outgoing.resend_wait_ms()).min(self.slot_ms);
            self.outgoing.schedule_resend(ctx.now.mono, wait_ms);

            let mut chosen = peers.clone();
            self.gossip.pick_some(&mut chosen, 1);
            self.resend_sparingly(ctx, peers, chosen);
        }

        if self.polling.is_none() {
            self.ask_next_peer(ctx, inputs);
        }
    }

    pub(super) fn has_few_voters(&self) -> bool {
        self.electorate.voters().len() <= FULL_MESH_MEMBERS_MAX
    }
}
