//! Keeps the requests of people who want to become members, until the members have decided (`docs/protocol.md` §5).
//!
//! A request comes from outside to one member, which passes it on to the others. Each of them checks it again, because a member can
//! lie, too. There are two ways to misuse this, and an answer to each:
//!
//! - **A stranger** needs an invitation, and each invitation has room for one request only.
//! - **A member** can make as many invitations as it likes, and fill the list with requests of its own. So when the list is full, we
//!   delete a request of the member that has invited most people, but only if it has at least two more than the inviter of the new
//!   request. With a difference of one, two members could displace each other's requests for ever.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::contract::event_context::EventContext;
use crate::contract::note::Note;
use crate::contract::tables::{self, Overlay, Reader, Table};
use crate::p2p::peers::{Peer, Peers};
use crate::rules::sealed::SealedState;
use crate::types::clock::Timestamp;
use crate::types::hash::Hash;
use crate::types::invitation::{INVITATION_MS, JoinRequest, JoinVerdict};
use crate::types::key::{PublicKey, Verifier};
use crate::types::message::{Message, REVOCATIONS_MAX};
use crate::types::name::Name;
use crate::types::network::Network;

mod endings;
mod revocations;

pub(crate) use endings::Ending;
use endings::Endings;

/// The most requests that are kept.
pub const REQUESTS_MAX: usize = 32;

/// The requests, by the one-time keys of their invitations.
pub struct JoinRequests {
    requests: BTreeMap<PublicKey, Invited>,
    /// The other voters who have declined each of these requests. They tell us again after a restart.
    declines: BTreeMap<PublicKey, BTreeSet<PublicKey>>,
    endings: Endings,
}

/// A request, and the member who has invited its sender.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invited {
    pub request: JoinRequest,
    pub inviter: PublicKey,
    /// Whether the request is over: its sender has become a member, or our operator has declined it, or the invitation was revoked. Then we
    /// only remember that the invitation is used up.
    pub is_admitted: bool,
}

impl JoinRequests {
    /// The requests that the database has.
    pub fn open(db: &dyn Reader) -> JoinRequests {
        let (mut requests, mut from) = (BTreeMap::new(), Vec::new());
        while let Some((key, value)) = db.next(Table::JoinRequests, &from) {
            if let Some(invited) = tables::parse::<Invited>(&value) {
                requests.insert(invited.request.invitation, invited);
            }
            from = key;
            from.push(0);
        }
        JoinRequests { requests, declines: BTreeMap::new(), endings: Endings::open(db) }
    }

    /// All open requests.
    pub fn list(&self) -> impl Iterator<Item = &Invited> {
        self.requests.values().filter(|it| !it.is_admitted)
    }

    /// The request of an applicant that the members can still grant. It is open, or only our operator has declined it.
    pub(crate) fn undecided(&self, applicant: &PublicKey) -> Option<&JoinRequest> {
        let all = self.requests.values().filter(|it| it.request.applicant == *applicant);
        let undecided = all.filter(|it| self.is_undecided(it));
        undecided
            .max_by_key(|it| (!it.is_admitted, it.request.voucher.until_hour))
            .map(|it| &it.request)
    }

    /// How the last request of an applicant has ended, unless it was granted.
    pub(crate) fn ending(&self, applicant: &PublicKey) -> Option<Ending> {
        self.endings.of(applicant)
    }

    /// Sends a member all open requests, and the revocations.
    pub fn greet(&self, ctx: &mut EventContext, peer: &Peer) {
        for Invited { request, .. } in self.list() {
            ctx.out.send(peer.id, Message::Join(Box::new(*request)));
        }
        let revoked: Vec<_> = self.revocations().take(REVOCATIONS_MAX).collect();
        if !revoked.is_empty() {
            ctx.out.send(peer.id, Message::Revoked(revoked));
        }
    }

    /// Judges a request, and keeps it if it is a good one. A new one goes on to all connected members but `from`, who have
    /// it already. `keys` are those that we know of members.
    pub fn received(
        &mut self,
        ctx: &mut EventContext,
        from: &Peer,
        request: &JoinRequest,
        state: &SealedState,
        keys: impl Iterator<Item = PublicKey>,
        (peers, network, verifier): (&Peers, &Network, &Verifier),
    ) -> JoinVerdict {
        let is_member = state.registered(&network.address_of(&request.applicant)).is_some();
        // Only who has made an invitation can revoke it.
        let counts =
            |it: &&Invited| it.revocation().is_none() || request.voucher.may_be_of(&it.inviter);
        if let Some(held) = self.requests.get(&request.invitation).filter(counts) {
            return match held.request.applicant == request.applicant {
                true if is_member => JoinVerdict::Member,
                true if !held.is_admitted => stands(held.request.name, state),
                true | false => JoinVerdict::Used,
            };
        }
        // Members may pass a request on for as long as it is kept.
        let (until, grace) =
            (request.voucher.until(), if from.masternode { INVITATION_MS } else { 0 });
        if ctx.now.wall >= until.plus(grace) {
            return JoinVerdict::Expired;
        }
        let is_far = is_far(until, ctx.now.wall);
        let is_registered = |key: &PublicKey| state.registered(&network.address_of(key)).is_some();
        let members = keys.filter(|key| request.voucher.may_be_of(key) && is_registered(key));
        let inviter = inviter(ctx, request, members, &network.id(), verifier);
        let Some(inviter) = inviter.filter(|_| !is_far) else { return JoinVerdict::NotInvited };
        if is_member {
            return JoinVerdict::Member;
        }
        if !self.make_room(&mut ctx.db, &inviter) {
            return JoinVerdict::Full;
        }
        self.store(&mut ctx.db, Invited { request: *request, inviter, is_admitted: false });
        self.endings.remove(&mut ctx.db, &request.applicant);
        let members = peers.ready().filter(|peer| peer.masternode && peer.id != from.id);
        ctx.out.broadcast(members.map(|peer| peer.id).collect(), Message::Join(Box::new(*request)));
        ctx.out.note(Note::JoinRequested { name: request.name, inviter });
        stands(request.name, state)
    }

    /// Deletes requests that are over: who invited the sender is no member any more, or a week has passed since the invitation
    /// expired. If the sender is a member now, it only becomes a note that the invitation is used up.
    pub fn retain(&mut self, ctx: &mut EventContext, state: &SealedState, network: &Network) {
        let is_member = |key: &PublicKey| state.registered(&network.address_of(key)).is_some();
        let now = ctx.now.wall;
        for invited in self.requests.values().copied().collect::<Vec<_>>() {
            let until: Timestamp = invited.request.voucher.until().plus(INVITATION_MS);
            if !is_member(&invited.inviter) || now >= until {
                self.end(&mut ctx.db, &invited, Ending::Expired);
                self.remove(&mut ctx.db, &invited.request.invitation);
            } else if !invited.is_admitted && is_member(&invited.request.applicant) {
                self.store(&mut ctx.db, Invited { is_admitted: true, ..invited });
            }
        }
        self.endings.remove_members(&mut ctx.db, is_member);
    }

    fn is_undecided(&self, invited: &Invited) -> bool {
        !invited.is_admitted || self.ending(&invited.request.applicant) == Some(Ending::Declined)
    }

    /// Records why a request ends, unless it is over already.
    fn end(&mut self, db: &mut Overlay, invited: &Invited, ending: Ending) {
        let JoinRequest { invitation, applicant, voucher, .. } = invited.request;
        if self.undecided(&applicant).is_some_and(|it| it.invitation == invitation) {
            self.endings.add(db, applicant, ending, voucher.until());
        }
    }

    /// Whether there is room for one more request of people whom this member has invited.
    fn make_room(&mut self, db: &mut Overlay, inviter: &PublicKey) -> bool {
        if self.list().count() < REQUESTS_MAX {
            return true;
        }
        let mut counts: BTreeMap<PublicKey, usize> = BTreeMap::new();
        self.list().for_each(|it| *counts.entry(it.inviter).or_default() += 1);
        let own = counts.get(inviter).copied().unwrap_or(0);
        let most = counts.into_iter().max_by_key(|(key, count)| (*count, *key));
        let Some((crowd, _)) = most.filter(|(_, count)| *count >= own + 2) else { return false };
        let last = self.list().filter(|it| it.inviter == crowd).last();
        let Some(invitation) = last.map(|it| it.request.invitation) else { return false };
        self.remove(db, &invitation);
        true
    }

    fn store(&mut self, db: &mut Overlay, invited: Invited) {
        let key = invited.request.invitation;
        db.put(Table::JoinRequests, key.0.to_vec(), &invited);
        self.requests.insert(key, invited);
    }

    fn remove(&mut self, db: &mut Overlay, invitation: &PublicKey) {
        self.requests.remove(invitation);
        self.declines.remove(invitation);
        db.delete(Table::JoinRequests, invitation.0.to_vec());
    }
}

/// Which of these members has invited the sender of a request, if its signatures are right.
fn inviter(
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

/// Nobody can invite for longer than a week, or his requests would stay for ever. The hour is for clocks that differ.
fn is_far(until: Timestamp, now: Timestamp) -> bool {
    until > now.plus(INVITATION_MS + 2 * 60 * 60 * 1000)
}

fn stands(name: Name, state: &SealedState) -> JoinVerdict {
    JoinVerdict::Stands { name, is_taken: state.registry.iter().any(|hn| hn.name == Some(name)) }
}

#[cfg(test)]
mod tests;
