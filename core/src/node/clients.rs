//! Hands each request of a client to the part that it is for.

use super::Node;
use crate::contract::event::{Answer, Request, RequestId};
use crate::contract::event_context::EventContext;

impl Node {
    pub(super) fn take_client(&mut self, ctx: &mut EventContext, id: RequestId, request: Request) {
        let answer = match request {
            Request::Fresh => return self.spaces.reads.add(ctx, id),
            Request::SnapshotPart { part, source } => {
                return self.spaces.parts.ask(ctx, id, (*part, source), &self.peers);
            }
            Request::Submit(tx) => Answer::Submitted(self.submit(ctx, *tx)),
            Request::Vote { decision, is_for } => {
                Answer::Voted(self.vote_on(ctx, decision, is_for))
            }
            Request::Write(order) => Answer::Written(self.write(ctx, vec![*order]).map(|it| it[0])),
            Request::WriteAll(orders) => Answer::WrittenAll(self.write(ctx, orders)),
            Request::Heartbeat => {
                self.waking.is_wanted = true;
                Answer::Voted(Ok(()))
            }
            Request::Watch(call) => Answer::Watched(self.call_watch(ctx, &call)),
            Request::Sending(report) => {
                self.watchers.report(ctx, *report, &self.peers);
                Answer::Watched(Vec::new())
            }
            Request::Invitation(order) => Answer::Voted(self.handle_invitation(ctx, *order)),
            Request::Upgrade { is_for } => Answer::Voted(self.vote_on_upgrade(ctx, is_for)),
            Request::ForgeAlone => {
                self.forges_alone_after = Some(self.chain.sealed().seal.index);
                Answer::Voted(Ok(()))
            }
        };
        ctx.out.reply(id, answer);
    }
}
