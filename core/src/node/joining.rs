//! Lets people in who are no members yet: makes invitations for our operator, and takes requests to join (`docs/protocol.md` §5).

mod progress;

use std::collections::BTreeSet;

use super::Node;
use crate::contract::event::{InvitationOrder, PeerId};
use crate::contract::event_context::EventContext;
use crate::contract::tables::Reader;
use crate::membership::join_requests::{Invited, JoinRequests};
use crate::rules::refusal::Refusal;
use crate::types::clock::Now;
use crate::types::decision::Decision;
use crate::types::invitation::{
    INVITATION_MS, JoinRequest, JoinVerdict, OpenInvitation, Revocation, Voucher,
};
use crate::types::key::PublicKey;
use crate::types::message::RECOVERIES_BYTES_MAX;
use crate::types::message::{Message, REVOCATIONS_MAX};
use crate::types::name::Name;
use crate::types::network::Listed;
use crate::types::network::Source;
use crate::types::point::SealRef;

pub(super) use progress::JoinReports;

/// The longest definition of a network that is told to somebody who joins, in bytes. It must fit into a frame of the usual size.
/// More than 1,000 founders do not fit.
const DEFINITION_MAX: usize = 60_000;
/// How many signatures of revocations one event verifies.
const REVOCATION_CHECKS_MAX: usize = 16;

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
        self.vote_to_admit(key).is_some()
    }

    fn vote_to_admit(&self, key: &PublicKey) -> Option<Decision> {
        let address = self.network.address_of(key);
        let admits = |decision: &Decision| match decision {
            Decision::Admit { member, .. } => *member == address,
            Decision::Drop { .. }
            | Decision::Set(_)
            | Decision::Void { .. }
            | Decision::Unvoid { .. } => false,
        };
        self.ballot.decisions().into_iter().find(admits)
    }

    /// Somebody wants to join. A request that comes from himself waits in the queue for strangers. One that a member passes on is judged
    /// at once.
    pub(super) fn join(&mut self, ctx: &mut EventContext, from: PeerId, request: &JoinRequest) {
        if self.peers.get(from).is_some_and(|peer| peer.masternode) {
            // Each costs two signatures, so we do not take more of them than of other messages.
            if self.peers.charge(ctx, from, 0) {
                self.judge_join(ctx, from, request);
                // Members repeat open requests in each round. So one that has missed our no, or forgotten it, hears it again.
                self.send_decline(ctx, request.invitation, vec![from]);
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
        let recoveries = self.network.checkpoints.iter().filter(|listed| listed.voters.is_some());
        let recoveries: String = recoveries.map(Listed::to_toml).collect();
        if !definition.is_empty() && (1..=RECOVERIES_BYTES_MAX).contains(&recoveries.len()) {
            ctx.out.send(to, Message::Recoveries(recoveries));
        }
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
        let keys = self.possible_inviters(&request.voucher, peer.key).into_iter();
        self.join_requests.received(ctx, peer, request, &sealed.state, keys, known)
    }

    /// The keys of members that may have signed a voucher. `sender` is the peer that has passed it on.
    fn possible_inviters(&self, voucher: &Voucher, sender: Option<PublicKey>) -> Vec<PublicKey> {
        let state = self.sealed_state();
        // A member that has been away for long is heard in no block, and one that has just been admitted is not heard yet.
        let heard = state.heard.iter().map(|heard| heard.public_key);
        let keys = heard.chain(self.address_book.keys().values().copied());
        // The record of a new member takes a moment, too, and it may invite at once.
        let keys = keys.chain([self.key.public()]).chain(sender);
        let is_member = |key: &PublicKey| state.registered(&self.network.address_of(key)).is_some();
        let keys: BTreeSet<_> =
            keys.filter(|key| voucher.may_be_of(key) && is_member(key)).collect();
        keys.into_iter().collect()
    }

    /// Our own invitations that can still be used, or whose requests are open.
    pub fn open_invitations(&self, db: &dyn Reader, now: Now) -> Vec<OpenInvitation> {
        self.join_requests.open_of(&self.key.public(), db, now.wall)
    }

    /// Who has asked to join with an invitation.
    pub fn applicant_of(&self, invitation: &PublicKey) -> Option<PublicKey> {
        self.join_requests.applicant(invitation)
    }

    /// Does what our operator wants about invitations.
    pub(super) fn handle_invitation(
        &mut self,
        ctx: &mut EventContext,
        order: InvitationOrder,
    ) -> Result<(), Refusal> {
        if !self.takes_requests() || !self.may_send() {
            return Err(Refusal::Unregistered);
        }
        match order {
            InvitationOrder::Remember(invitation) => JoinRequests::remember(ctx, invitation),
            InvitationOrder::Decline(invitation) => {
                self.withdraw_admission(ctx, &invitation)?;
                self.join_requests.decline(&mut ctx.db, &invitation);
                let members = self.peers.ready().filter(|it| it.masternode).map(|it| it.id);
                self.send_decline(ctx, invitation, members.collect());
            }
            InvitationOrder::Revoke(invitations) => return self.revoke(ctx, &invitations),
        }
        Ok(())
    }

    fn revoke(
        &mut self,
        ctx: &mut EventContext,
        invitations: &[OpenInvitation],
    ) -> Result<(), Refusal> {
        let (own, id, mut made) = (self.key.public(), self.network.id(), Vec::new());
        for invitation in invitations.iter().take(REVOCATIONS_MAX) {
            self.withdraw_admission(ctx, &invitation.key)?;
            let revocation = Revocation::sign(&self.key, *invitation, &id, &self.verifier);
            if self.join_requests.takes(&revocation, &own, ctx.now.wall) {
                self.join_requests.revoke(&mut ctx.db, revocation, own);
                made.push(revocation);
            }
        }
        self.pass_on(ctx, made, None);
        let is_done = invitations.iter().all(|it| self.join_requests.is_revoked(&it.key));
        if is_done { Ok(()) } else { Err(Refusal::PoolFull) }
    }

    /// Takes back our vote for whoever has asked to join with this invitation.
    fn withdraw_admission(
        &mut self,
        ctx: &mut EventContext,
        invitation: &PublicKey,
    ) -> Result<(), Refusal> {
        let vote = self.applicant_of(invitation).and_then(|key| self.vote_to_admit(&key));
        vote.map_or(Ok(()), |decision| self.vote_on(ctx, decision, false))
    }

    /// A member passes revocations on. It sends them again in each round, so one event checks only a few.
    pub(super) fn receive_revocations(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        list: &[Revocation],
    ) {
        let Some(sender) = self.peers.get(from).filter(|peer| peer.masternode).map(|it| it.key)
        else {
            return;
        };
        let (mut taken, mut checks) = (Vec::new(), 0);
        for revocation in list {
            if self.join_requests.is_revoked(&revocation.invitation) || !self.takes_requests() {
                continue;
            }
            for inviter in self.possible_inviters(&revocation.voucher, sender) {
                let is_new = self.join_requests.takes(revocation, &inviter, ctx.now.wall);
                if !is_new || checks == REVOCATION_CHECKS_MAX || !self.peers.charge(ctx, from, 0) {
                    continue;
                }
                checks += 1;
                ctx.budget.spend(1);
                if revocation.is_signed(&inviter, &self.network.id(), &self.verifier) {
                    self.join_requests.revoke(&mut ctx.db, *revocation, inviter);
                    taken.push(*revocation);
                }
            }
        }
        self.pass_on(ctx, taken, Some(from));
    }

    fn pass_on(&self, ctx: &mut EventContext, revoked: Vec<Revocation>, from: Option<PeerId>) {
        if !revoked.is_empty() {
            let members = self.peers.ready().filter(|it| it.masternode && Some(it.id) != from);
            ctx.out.broadcast(members.map(|peer| peer.id).collect(), Message::Revoked(revoked));
        }
    }

    /// Whether members decide who joins.
    fn takes_requests(&self) -> bool {
        self.network.source == Source::Members
    }
}
