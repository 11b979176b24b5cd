//! Keeps the requests of people who want to become members, until the members have decided
//! (`docs/protocol.md` §5).
//!
//! A request comes from outside to one member, which passes it on to the others. Each of them
//! checks it again, because a member can lie, too. There are two ways to misuse this, and an answer
//! to each:
//!
//! - **A stranger** needs an invitation, and each invitation has room for one request only.
//! - **A member** can make as many invitations as it likes, and fill the list with requests of its
//!   own. So when the list is full, we delete a request of the member that has invited most people,
//!   but only if it has at least two more than the inviter of the new request. With a difference of
//!   one, two members could displace each other's requests for ever.
//!
//! The member who has made an invitation can *revoke* it, and every member then refuses it. Any
//! other member can only *decline* a request, which hides it on that member's node and counts as
//! its no. Otherwise a single member could keep all newcomers from being seen. Once so many voters
//! have declined that the rest cannot admit the applicant, no node shows the request any more.
//!
//! A revocation is stored as if the inviter had used the invitation up.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::contract::event_context::EventContext;
use crate::contract::note::Note;
use crate::contract::pruned;
use crate::contract::tables::{self, DbView, Overlay, RowKind, Table};
use crate::p2p::peers::{Peer, Peers};
use crate::rules::quorum::exceeds_two_thirds;
use crate::rules::sealed::SealedState;
use crate::types::checkpoint::Voter;
use crate::types::clock::Timestamp;
use crate::types::hash::Hash;
use crate::types::invitation::{
    INVITATION_MS, JoinRequest, JoinVerdict, OpenInvitation, Revocation,
};
use crate::types::key::{PublicKey, Verifier};
use crate::types::message::{PeerMessage, REVOCATIONS_PER_MESSAGE_MAX};
use crate::types::name::Name;
use crate::types::network::Network;

use endings::EndedJoinRequests;

mod endings;

pub(crate) use endings::JoinEndReason;

/// The most requests that are kept.
pub const REQUESTS_MAX: usize = 32;
/// The most revocations of one member that are kept. Each stays for two weeks at most.
const REVOCATIONS_PER_MEMBER_MAX: usize = 64;
/// The most invitations of our own that are remembered.
const OWN_INVITATIONS_MAX: usize = 64;

/// The requests to join the network, by the one-time keys of their invitations.
pub struct JoinRequests {
    requests: BTreeMap<PublicKey, StoredJoinRequest>,
    /// The other voters who have declined each of these requests. They tell us again after a
    /// restart.
    declining_voters: BTreeMap<PublicKey, BTreeSet<PublicKey>>,
    endings: EndedJoinRequests,
}

/// A request, and the member who has invited its sender.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredJoinRequest {
    pub request: JoinRequest,
    pub inviter: PublicKey,
    /// Whether the request is over: its sender has become a member, or our operator has declined
    /// it, or the invitation was revoked. Then we only remember that the invitation is used up.
    pub is_admitted: bool,
}

impl JoinRequests {
    /// Reads the requests from the database.
    pub fn open(db: &dyn DbView) -> JoinRequests {
        let requests = tables::entries(db, Table::JoinRequests, Vec::new())
            .filter_map(|(_, value)| tables::parse::<StoredJoinRequest>(&value))
            .map(|invited| (invited.request.invitation, invited))
            .collect();
        JoinRequests {
            requests,
            declining_voters: BTreeMap::new(),
            endings: EndedJoinRequests::open(db),
        }
    }

    /// All open requests.
    pub fn list(&self) -> impl Iterator<Item = &StoredJoinRequest> {
        self.requests.values().filter(|invited| !invited.is_admitted)
    }

    /// The request of an applicant that the members can still grant. It is open, or only our
    /// operator has declined it.
    pub(crate) fn undecided_request(&self, applicant: &PublicKey) -> Option<&JoinRequest> {
        let all = self.requests.values().filter(|invited| invited.request.applicant == *applicant);
        let undecided = all.filter(|invited| self.is_undecided(invited));
        undecided
            .max_by_key(|invited| (!invited.is_admitted, invited.request.voucher.until_hour))
            .map(|invited| &invited.request)
    }

    /// How the last request of an applicant has ended, unless it was granted.
    pub(crate) fn end_reason(&self, applicant: &PublicKey) -> Option<JoinEndReason> {
        self.endings.get(applicant)
    }

    /// Sends a member all open requests, and the revocations.
    pub fn greet(&self, ctx: &mut EventContext, peer: &Peer) {
        for StoredJoinRequest { request, .. } in self.list() {
            ctx.out.send(peer.id, PeerMessage::Join(Box::new(*request)));
        }
        let revoked: Vec<_> = self.revocations().take(REVOCATIONS_PER_MESSAGE_MAX).collect();
        if !revoked.is_empty() {
            ctx.out.send(peer.id, PeerMessage::Revoked(revoked));
        }
    }

    /// Checks a request to join, and keeps it if it is valid. A new one is forwarded to all
    /// connected members except `from`. `keys` are the members' keys that we know.
    pub fn received(
        &mut self,
        ctx: &mut EventContext,
        from: &Peer,
        request: &JoinRequest,
        state: &SealedState,
        keys: impl Iterator<Item = PublicKey>,
        (peers, network, verifier): (&Peers, &Network, &Verifier),
    ) -> JoinVerdict {
        let is_member = is_registered(&request.applicant, state, network);

        // A revocation counts only if it is from the member that made the invitation.
        if let Some(held) = self.requests.get(&request.invitation)
            && (held.revocation().is_none() || request.voucher.may_be_of(&held.inviter))
        {
            // An invitation admits one applicant, and only once.
            let is_same_applicant = held.request.applicant == request.applicant;
            return if is_same_applicant && is_member {
                JoinVerdict::Member
            } else if is_same_applicant && !held.is_admitted {
                pending_verdict(held.request.name, state)
            } else {
                JoinVerdict::Used
            };
        }

        // Members may pass a request on for as long as it is kept.
        let until = request.voucher.until();
        let grace = if from.masternode { INVITATION_MS } else { 0 };
        if ctx.now.wall >= until.plus(grace) {
            return JoinVerdict::Expired;
        }

        // Of a member that was just admitted, we may know the key only from its own request.
        let keys = keys.chain(self.requests.values().map(|invited| invited.request.applicant));
        let members: BTreeSet<PublicKey> = keys
            .filter(|key| request.voucher.may_be_of(key) && is_registered(key, state, network))
            .collect();
        let inviter = find_inviter(ctx, request, members.into_iter(), &network.id(), verifier);
        let Some(inviter) = inviter else { return JoinVerdict::NotInvited };
        if expires_too_late(until, ctx.now.wall) {
            return JoinVerdict::NotInvited;
        }

        if is_member {
            return JoinVerdict::Member;
        }
        if !self.make_room(&mut ctx.db, &inviter) {
            return JoinVerdict::Full;
        }

        self.store(
            &mut ctx.db,
            StoredJoinRequest { request: *request, inviter, is_admitted: false },
        );
        self.endings.remove(&mut ctx.db, &request.applicant);

        let members = peers.masternodes().filter(|peer| peer.id != from.id);
        ctx.out.broadcast(
            members.map(|peer| peer.id).collect(),
            PeerMessage::Join(Box::new(*request)),
        );
        ctx.out.note(Note::JoinRequested { name: request.name, inviter });
        pending_verdict(request.name, state)
    }

    /// Deletes a request if its inviter is no longer a member, or its invitation expired a week
    /// ago. If the applicant has become a member, the invitation is only marked as used.
    pub fn retain(&mut self, ctx: &mut EventContext, state: &SealedState, network: &Network) {
        self.retain_at(ctx, state, network, ctx.now.wall);
    }

    /// Like [`JoinRequests::retain`], with `now` in place of the wall clock.
    pub(crate) fn retain_at(
        &mut self,
        ctx: &mut EventContext,
        state: &SealedState,
        network: &Network,
        now: Timestamp,
    ) {
        for invited in self.requests.values().copied().collect::<Vec<_>>() {
            let until: Timestamp = invited.request.voucher.until().plus(INVITATION_MS);
            if !is_registered(&invited.inviter, state, network) || now >= until {
                self.record_ending(&mut ctx.db, &invited, JoinEndReason::Expired);
                self.remove(&mut ctx.db, &invited.request.invitation);
            } else if !invited.is_admitted
                && is_registered(&invited.request.applicant, state, network)
            {
                self.store(&mut ctx.db, StoredJoinRequest { is_admitted: true, ..invited });
            }
        }
        self.endings.remove_members(&mut ctx.db, |key| is_registered(key, state, network));
    }

    fn is_undecided(&self, invited: &StoredJoinRequest) -> bool {
        !invited.is_admitted
            || self.end_reason(&invited.request.applicant) == Some(JoinEndReason::Declined)
    }

    /// Records why a request ends, unless it is over already.
    fn record_ending(
        &mut self,
        db: &mut Overlay,
        invited: &StoredJoinRequest,
        ending: JoinEndReason,
    ) {
        let JoinRequest { invitation, applicant, voucher, .. } = invited.request;
        if let Some(request) = self.undecided_request(&applicant)
            && request.invitation == invitation
        {
            self.endings.add(db, applicant, ending, voucher.until());
        }
    }

    /// Makes room for one more request under this inviter, by evicting one of an inviter that has
    /// more. Returns false if the list stays full.
    fn make_room(&mut self, db: &mut Overlay, inviter: &PublicKey) -> bool {
        if self.list().count() < REQUESTS_MAX {
            return true;
        }

        let mut counts: BTreeMap<PublicKey, usize> = BTreeMap::new();
        for invited in self.list() {
            *counts.entry(invited.inviter).or_default() += 1;
        }
        let own_count = counts.get(inviter).copied().unwrap_or(0);
        let most = counts.into_iter().max_by_key(|(key, count)| (*count, *key));
        let Some((top_inviter, top_count)) = most else { return false };
        if top_count < own_count + 2 {
            return false;
        }

        let last = self.list().filter(|invited| invited.inviter == top_inviter).last();
        let Some(invitation) = last.map(|invited| invited.request.invitation) else { return false };
        self.remove(db, &invitation);
        true
    }

    fn store(&mut self, db: &mut Overlay, invited: StoredJoinRequest) {
        let key = invited.request.invitation;
        db.put(Table::JoinRequests, key.0.to_vec(), &invited);
        self.requests.insert(key, invited);
    }

    fn remove(&mut self, db: &mut Overlay, invitation: &PublicKey) {
        self.requests.remove(invitation);
        self.declining_voters.remove(invitation);
        db.delete(Table::JoinRequests, invitation.0.to_vec());
    }

    fn revocations(&self) -> impl Iterator<Item = Revocation> {
        self.requests.values().filter_map(StoredJoinRequest::revocation)
    }

    /// Whether a revocation would change something, if this member has signed it.
    pub(crate) fn accepts_revocation(
        &self,
        revocation: &Revocation,
        inviter: &PublicKey,
        now: Timestamp,
    ) -> bool {
        let until = revocation.voucher.until();
        let held = self.requests.get(&revocation.invitation);
        let is_open =
            held.is_none_or(|held| held.inviter == *inviter && held.revocation().is_none());
        // A revocation is stored as a request whose applicant is the inviter.
        let revocations =
            self.requests.values().filter(|invited| invited.request.applicant == *inviter);
        is_open
            && now < until.plus(INVITATION_MS)
            && !expires_too_late(until, now)
            && revocations.count() < REVOCATIONS_PER_MEMBER_MAX
    }

    /// Keeps a revocation that this member has signed.
    pub(crate) fn revoke(&mut self, db: &mut Overlay, revocation: Revocation, inviter: PublicKey) {
        let Revocation { invitation, voucher } = revocation;
        if let Some(held) = self.requests.get(&invitation).copied() {
            self.record_ending(db, &held, JoinEndReason::Revoked { by: inviter });
        }
        let name = Name::parse("revoked").expect("it is a name");
        let signature = voucher.signature;
        let request = JoinRequest { invitation, voucher, applicant: inviter, name, signature };
        self.store(db, StoredJoinRequest { request, inviter, is_admitted: true });
    }

    pub(crate) fn is_revoked(&self, invitation: &PublicKey) -> bool {
        self.requests.get(invitation).is_some_and(|held| held.revocation().is_some())
    }

    /// Who has asked to join with an invitation.
    pub(crate) fn applicant(&self, invitation: &PublicKey) -> Option<PublicKey> {
        let held = self.requests.get(invitation).filter(|held| held.revocation().is_none());
        held.map(|held| held.request.applicant)
    }

    /// Hides the request that was made with an invitation.
    pub(crate) fn decline(&mut self, db: &mut Overlay, invitation: &PublicKey) {
        if let Some(invited) = self.requests.get(invitation).copied() {
            self.record_ending(db, &invited, JoinEndReason::Declined);
            self.store(db, StoredJoinRequest { is_admitted: true, ..invited });
        }
    }

    /// Whether our operator has declined the request that was made with an invitation.
    pub(crate) fn is_declined(&self, invitation: &PublicKey) -> bool {
        self.requests
            .get(invitation)
            .is_some_and(|held| held.is_admitted && self.is_undecided(held))
    }

    /// Records that another voter has declined the request that was made with an invitation.
    pub(crate) fn record_decline(&mut self, invitation: &PublicKey, voter: PublicKey) {
        if self.requests.get(invitation).is_some_and(|held| self.is_undecided(held)) {
            self.declining_voters.entry(*invitation).or_default().insert(voter);
        }
    }

    /// Whether so many other voters have declined a request that the rest cannot admit its sender.
    pub(crate) fn is_outvoted(&self, invitation: &PublicKey, voters: &[Voter]) -> bool {
        let Some(decliners) = self.declining_voters.get(invitation) else { return false };
        let rest = voters.iter().filter(|voter| !decliners.contains(&voter.public_key));
        let rest_weight = rest.map(|voter| u64::from(voter.weight)).sum();
        let total_weight = voters.iter().map(|voter| u64::from(voter.weight)).sum();
        !exceeds_two_thirds(rest_weight, total_weight)
    }

    /// The requests that the members can still grant, although we or another voter have said no.
    pub(crate) fn contested(&self) -> impl Iterator<Item = &JoinRequest> {
        let undecided = self.requests.values().filter(|invited| self.is_undecided(invited));
        let declined = undecided.filter(|invited| {
            invited.is_admitted || self.declining_voters.contains_key(&invited.request.invitation)
        });
        declined.map(|invited| &invited.request)
    }

    /// Who has declined the request of an applicant. `own` is our key.
    pub(crate) fn decliners(&self, applicant: &PublicKey, own: &PublicKey) -> BTreeSet<PublicKey> {
        let Some(request) = self.undecided_request(applicant) else { return BTreeSet::new() };
        let mut decliners =
            self.declining_voters.get(&request.invitation).cloned().unwrap_or_default();
        if self.is_declined(&request.invitation) {
            decliners.insert(*own);
        }
        decliners
    }

    /// Remembers an invitation of ours, and forgets those that have expired or are too many.
    pub(crate) fn remember_invitation(
        ctx: &mut EventContext,
        invitation: OpenInvitation,
        sealed_time: Timestamp,
    ) {
        let mut known = own_invitations(&ctx.db);
        known.sort_by_key(|invitation| std::cmp::Reverse(invitation.until_hour));
        for (at, old) in known.iter().enumerate() {
            if at + 1 >= OWN_INVITATIONS_MAX || old.until() <= sealed_time {
                ctx.db.delete(Table::OwnRecords, RowKind::Invitation.key(&old.key.0));
            }
        }
        let key = RowKind::Invitation.key(&invitation.key.0);
        ctx.db.put(Table::OwnRecords, key, &u64::from(invitation.until_hour));
    }

    /// Our own invitations that are unused and have not expired, and those whose requests are open.
    pub(crate) fn open_invitations(
        &self,
        own: &PublicKey,
        db: &dyn DbView,
        now: Timestamp,
    ) -> Vec<OpenInvitation> {
        let mut open = own_invitations(db);
        open.retain(|invitation| {
            now < invitation.until() && !self.requests.contains_key(&invitation.key)
        });
        for StoredJoinRequest { request, .. } in
            self.list().filter(|invited| invited.inviter == *own)
        {
            open.push(OpenInvitation {
                key: request.invitation,
                until_hour: request.voucher.until_hour,
            });
        }
        open
    }
}

fn is_registered(key: &PublicKey, state: &SealedState, network: &Network) -> bool {
    state.registered(&network.address_of(key)).is_some()
}

/// Which of these members has invited the sender of a request, if its signatures are right.
fn find_inviter(
    ctx: &mut EventContext,
    request: &JoinRequest,
    mut members: impl Iterator<Item = PublicKey>,
    network_id: &Hash,
    verifier: &Verifier,
) -> Option<PublicKey> {
    let inviter = members.find(|key| {
        ctx.budget.spend(1);
        request.voucher.is_signed(key, &request.invitation, network_id, verifier)
    })?;
    ctx.budget.spend(1);
    request.is_signed(network_id, verifier).then_some(inviter)
}

/// Whether an invitation is valid for more than the allowed week, plus a margin for clocks.
/// Requests under such an invitation could stay for ever.
fn expires_too_late(until: Timestamp, now: Timestamp) -> bool {
    until > now.plus(INVITATION_MS + 2 * 60 * 60 * 1000)
}

fn pending_verdict(name: Name, state: &SealedState) -> JoinVerdict {
    let is_taken = state.registry.iter().any(|member| member.name == Some(name));
    JoinVerdict::Stands { name, is_taken }
}

impl StoredJoinRequest {
    /// The revocation that this entry stands for, if it is one.
    fn revocation(&self) -> Option<Revocation> {
        let JoinRequest { invitation, voucher, applicant, .. } = self.request;
        (applicant == self.inviter).then_some(Revocation { invitation, voucher })
    }
}

fn own_invitations(db: &dyn DbView) -> Vec<OpenInvitation> {
    pruned::rows(db, RowKind::Invitation, &[])
        .map_while(|(key, until_hour)| {
            Some(OpenInvitation { key: PublicKey(key.try_into().ok()?), until_hour })
        })
        .collect()
}

#[cfg(test)]
mod tests;
