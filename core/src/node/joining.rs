//! Lets people in who are no members yet: makes invitations for our operator, and takes requests to join (`docs/protocol.md` §5).

use super::Node;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::membership::join_requests::Invited;
use crate::types::clock::Now;
use crate::types::decision::Decision;
use crate::types::invitation::{INVITATION_MS, JoinRequest, JoinVerdict, Voucher};
use crate::types::key::PublicKey;
use crate::types::message::Message;
use crate::types::name::Name;
use crate::types::network::Source;
use crate::types::point::SealRef;

/// The longest definition of a network that is told to somebody who joins, in bytes. It must fit into a frame of the usual size.
/// More than 1,000 founders do not fit.
const DEFINITION_MAX: usize = 60_000;

impl Node {
    /// Invites whoever gets the secret half of this one-time key. Nothing if we are no member, or if a PoW ledger says who
    /// is one.
    pub fn invite(&self, invitation: &PublicKey, now: Now) -> Option<Voucher> {
        let until = now.wall.plus(INVITATION_MS);
        let may_invite = self.takes_requests()
            && self.chain.sealed().state.registered(&self.own).is_some()
            && self.network.definition().len() <= DEFINITION_MAX;
        let id = self.network.id();
        may_invite.then(|| Voucher::sign(&self.key, invitation, until, &id, &self.verifier))
    }

    /// The newest seal.
    pub fn newest_seal(&self) -> SealRef {
        self.chain.sealed().seal
    }

    /// The open requests to join.
    pub fn join_requests(&self) -> impl Iterator<Item = &Invited> {
        self.join_requests.list()
    }

    /// The names of those who want to join, if we can vote on them and have not done so.
    pub(super) fn applicants(&self) -> Vec<Name> {
        if !self.may_send() {
            return Vec::new();
        }
        let requests = self.join_requests().map(|invited| &invited.request);
        requests.filter(|it| !self.is_for_admitting(&it.applicant)).map(|it| it.name).collect()
    }

    /// Whether our operator has voted to admit the owner of a key.
    pub fn is_for_admitting(&self, key: &PublicKey) -> bool {
        let address = self.network.address_of(key);
        let admits = |decision: &Decision| match decision {
            Decision::Admit { member, .. } => *member == address,
            Decision::Drop { .. }
            | Decision::Set(_)
            | Decision::Void { .. }
            | Decision::Unvoid { .. } => false,
        };
        self.ballot.decisions().iter().any(admits)
    }

    /// Somebody wants to join. A request that comes from himself waits in the queue for strangers. One that a member passes on is judged
    /// at once.
    pub(super) fn join(&mut self, ctx: &mut EventContext, from: PeerId, request: &JoinRequest) {
        if self.peers.get(from).is_some_and(|peer| peer.masternode) {
            // Each costs two signatures, so we do not take more of them than of other messages.
            if self.peers.charge(ctx, from, 0) {
                self.judge_join(ctx, from, request);
            }
        } else {
            self.take_request(from, &Message::Join(Box::new(*request)));
        }
    }

    /// Answers somebody who wants to join.
    pub(super) fn answer_join(
        &mut self,
        ctx: &mut EventContext,
        to: PeerId,
        request: &JoinRequest,
    ) {
        let verdict = self.judge_join(ctx, to, request);
        let definition = match verdict {
            JoinVerdict::Stands { .. } | JoinVerdict::Member => self.network.definition(),
            JoinVerdict::Used
            | JoinVerdict::Expired
            | JoinVerdict::NotInvited
            | JoinVerdict::Full => Vec::new(),
        };
        ctx.out.send(to, Message::Joined { verdict, definition });
    }

    fn judge_join(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        request: &JoinRequest,
    ) -> JoinVerdict {
        let sealed = self.chain.sealed().clone();
        let Some(peer) = self.peers.get(from).filter(|_| self.takes_requests()) else {
            return JoinVerdict::NotInvited;
        };
        let known = (&self.peers, &*self.network, &self.verifier);
        // A member that has been away for long is heard in no block, and one that has just been admitted is not heard yet.
        let heard = sealed.state.heard.iter().map(|heard| heard.public_key);
        let keys = heard.chain(self.address_book.keys().values().copied());
        // The record of a new member takes a moment, too, and it may invite at once.
        let keys = keys.chain([self.key.public()]).chain(peer.key);
        self.join_requests.received(ctx, peer, request, &sealed.state, keys, known)
    }

    /// Whether members decide who joins.
    fn takes_requests(&self) -> bool {
        self.network.source == Source::Members
    }
}
