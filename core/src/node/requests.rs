//! Requests of peers on their way through the node: they wait for their turn (`fetch/serve/queue.rs`), are answered, and are
//! charged what the answer has cost.

use super::Node;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::fetch::serve;
use crate::types::message::Message;
use crate::types::message::past::PastQuestion;

/// To check the two signatures of a request to join takes a board as long as to send so many bytes.
const JOIN_BYTES: u64 = 32 * 1024;

impl Node {
    /// A peer asks for something.
    pub(super) fn take_request(&mut self, from: PeerId, request: &Message) {
        let Some(peer) = self.peers.get(from) else { return };
        // The votes of the open instance, and the forks that they are about, are for those who vote.
        let is_for_voters =
            matches!(request, Message::WantVotes { .. } | Message::WantAncestors { .. });
        if peer.masternode || !is_for_voters {
            self.requests.add(peer, request.clone());
        }
    }

    /// A peer asks for messages. Gossip must be fast, so HNs need not wait. The answer costs them as much as what they send:
    /// it may be thirty times as long as the question, and would fill our line.
    pub(super) fn wanted(&mut self, ctx: &mut EventContext, from: PeerId, request: &Message) {
        let is_masternode = self.peers.get(from).is_some_and(|peer| peer.masternode);
        if is_masternode && !self.requests.has_wants(from) && self.may_read(from) {
            if let Message::Want(ids) = request {
                let sent_before = ctx.out.count();
                self.relay.answer(ctx, from, ids, &self.mempool);
                let bytes = ctx.out.bytes_after(sent_before);
                self.peers.charge(ctx, from, bytes);
            }
        } else {
            self.take_request(from, request);
        }
    }

    /// Whether a peer is served messages, bodies and states.
    pub(super) fn may_read(&self, peer: PeerId) -> bool {
        let state = &self.chain.sealed().state;
        let key = || self.peers.get(peer).and_then(|peer| peer.key);
        key().is_some_and(|key| state.may_read(&key, &self.network)) || !self.is_private()
    }

    /// Answers the request whose turn it is. One in an event, so that a vote or a block never waits for more than one answer.
    pub(super) fn answer_request(&mut self, ctx: &mut EventContext) {
        let Some((to, request)) = self.requests.next(ctx.now.mono) else { return };
        if let Some(refusal) = refusal_of(&request).filter(|_| !self.may_read(to)) {
            ctx.out.send(to, refusal);
            return self.requests.pay(to, serve::cost(Default::default(), 0));
        }
        ctx.db.take_reads();
        let unread_bytes = self.serve(ctx, to, &request);
        self.requests.pay(to, serve::cost(ctx.db.take_reads(), unread_bytes));
    }

    /// Returns what the answer costs beside its reads, in bytes: what is in memory is sent without being read.
    fn serve(&mut self, ctx: &mut EventContext, to: PeerId, request: &Message) -> u64 {
        let sent_before = ctx.out.count();
        let mut unread_bytes = 0;
        match request {
            Message::Find { request, locator } => {
                serve::find(ctx, to, *request, locator, &self.chain);
            }
            Message::WantHeaders { request, above } => {
                serve::headers(ctx, to, *request, above, &self.announced, &self.chain);
            }
            Message::WantAncestors { request, of } => {
                serve::ancestors(ctx, to, *request, of, &self.chain);
                unread_bytes = ctx.out.bytes_after(sent_before);
            }
            Message::WantBodies { request, points } => serve::bodies(ctx, to, *request, points),
            Message::WantSeals { request, after } => serve::seals(ctx, to, *request, *after),
            Message::WantState { request, index, part } => {
                serve::state(ctx, to, *request, *index, *part);
            }
            Message::WantPast { request, question } => {
                self.answer_past(ctx, to, *request, question)
            }
            Message::WantVotes { index, view, prepares, commits } => {
                self.peers.peer_mut(to).into_iter().for_each(|it| it.has_asked_for_votes = true);
                self.consensus.serve(ctx, to, (*index, *view), (prepares, commits));
                unread_bytes = ctx.out.bytes_after(sent_before);
            }
            Message::Want(ids) => {
                self.relay.answer(ctx, to, ids, &self.mempool);
                unread_bytes = ctx.out.bytes_after(sent_before);
            }
            Message::Space(message) => self.answer_space(ctx, to, message),
            Message::Cold(message) => {
                self.answer_cold(ctx, to, message);
                unread_bytes = JOIN_BYTES;
            }
            Message::Join(request) => {
                self.answer_join(ctx, to, request);
                unread_bytes = ctx.out.bytes_after(sent_before) + JOIN_BYTES;
            }
            Message::Hello(_)
            | Message::Ping { .. }
            | Message::Pong { .. }
            | Message::Tip(_)
            | Message::Have(_)
            | Message::Messages(_)
            | Message::NewBlock { .. }
            | Message::Bodies { .. }
            | Message::Intersect { .. }
            | Message::Headers { .. }
            | Message::Gone { .. }
            | Message::Proposal(_)
            | Message::Vote(_)
            | Message::Votes(_)
            | Message::Prepared(_)
            | Message::Seals { .. }
            | Message::State { .. }
            | Message::Addresses(_)
            | Message::Joined { .. }
            | Message::Sending(_)
            | Message::Revoked(_)
            | Message::Recoveries(_)
            | Message::Floor(_)
            | Message::Past { .. }
            | Message::Watch(_)
            | Message::Test(_)
            | Message::Bye(_) => {}
        }
        unread_bytes
    }
}

/// The answer to a stranger on a private network, if the request is for what members write.
fn refusal_of(request: &Message) -> Option<Message> {
    if let Message::WantBodies { request, .. }
    | Message::WantState { request, .. }
    | Message::WantPast {
        request,
        question: PastQuestion::Base | PastQuestion::Blocks { .. },
    } = request
    {
        return Some(Message::Gone { request: *request });
    }
    matches!(request, Message::Want(_)).then(|| Message::Messages(Vec::new()))
}
