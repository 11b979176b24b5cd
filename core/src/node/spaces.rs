//! What a node does for the programs beside it: fresh reads (`fetch/fresh.rs`), and carrying snapshots (`fetch/parts.rs`).

use super::Node;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::tables::Reader;
use crate::fetch::fresh::{self, FreshReads};
use crate::fetch::parts::Parts;
use crate::types::message::Message;
use crate::types::message::space::SpaceMessage;

/// The machines for that.
#[derive(Default)]
pub(super) struct Spaces {
    pub reads: FreshReads,
    pub parts: Parts,
}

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
                    // A sign state that was lost and made anew may lack an old commit.
                    let index = index.max(self.certificates.last().index);
                    ctx.out.send(from, Message::Space(SpaceMessage::Index { request, index }));
                }
            }
            SpaceMessage::Index { request, index } => {
                self.spaces.reads.answered(member, request, index)
            }
            SpaceMessage::WantPart { .. } => {
                self.take_request(from, &Message::Space(message.clone()))
            }
            SpaceMessage::Part { request, bytes: ref part } => {
                let was_asked = self.spaces.parts.answered(ctx, (from, request), part);
                self.peers.answered(from, was_asked, bytes);
            }
        }
    }

    /// Answers a request that has waited for its turn.
    pub(super) fn answer_space(&self, ctx: &mut EventContext, to: PeerId, message: &SpaceMessage) {
        if let SpaceMessage::WantPart { request, part } = message {
            let bytes = self.may_read(to).then(|| ctx.db.snapshot_part(part)).flatten();
            ctx.out.send(to, Message::Space(SpaceMessage::Part { request: *request, bytes }));
        }
    }

    pub(super) fn settle_spaces(&mut self, ctx: &mut EventContext) {
        let newest = (self.certificates.last(), &**self.certificates.electorate());
        self.spaces.reads.tick(ctx, newest, &self.peers, (self.key.public(), &self.signed));
        self.spaces.parts.tick(ctx);
    }
}
