//! What a node does for the programs beside it: fresh reads (`fetch/fresh.rs`), and carrying snapshots (`fetch/parts.rs`).

use super::Node;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::fetch::fresh;
use crate::types::message::Message;
use crate::types::message::space::SpaceMessage;

impl Node {
    /// Only members run programs, so others are ignored.
    pub(super) fn receive_space(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        message: &SpaceMessage,
        bytes: u32,
    ) {
        let Some(member) = self.peers.get(from).filter(|it| it.masternode).and_then(|it| it.key)
        else {
            return;
        };
        match *message {
            SpaceMessage::WantIndex { request } => {
                if let Some(index) = fresh::committed_index(&self.signed) {
                    ctx.out.send(from, Message::Space(SpaceMessage::Index { request, index }));
                }
            }
            SpaceMessage::Index { request, index } => {
                self.fresh_reads.answered(member, request, index)
            }
            SpaceMessage::WantPart { .. } => {
                self.take_request(from, &Message::Space(message.clone()))
            }
            SpaceMessage::Part { request, bytes: ref part } => {
                let was_asked = self.snapshot_parts.answered(ctx, (from, request), part);
                self.peers.answered(from, was_asked, bytes);
            }
        }
    }

    pub(super) fn settle_spaces(&mut self, ctx: &mut EventContext) {
        let newest = (self.certificates.last(), &**self.certificates.electorate());
        self.fresh_reads.tick(ctx, newest, &self.peers, (self.key.public(), &self.signed));
        self.snapshot_parts.tick(ctx);
    }
}
