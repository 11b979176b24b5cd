//! Ends invitations and requests before their time.
//!
//! The member who has made an invitation can *revoke* it, and every member then refuses it. Any other member can only *decline* a request,
//! which hides it on its own node and counts as its no: or a single one could keep all newcomers from being seen.
//!
//! A revocation is stored as if the inviter had used the invitation up. So a node that goes back to an older version still refuses it.

use std::collections::BTreeSet;

use super::{Ending, Invited, JoinRequests, is_far};
use crate::contract::event_context::EventContext;
use crate::contract::tables::{self, Extra, Overlay, Reader, Table};
use crate::types::clock::Timestamp;
use crate::types::invitation::{INVITATION_MS, JoinRequest, OpenInvitation, Revocation};
use crate::types::key::PublicKey;
use crate::types::name::Name;

/// The most revocations of one member that are kept. Each stays for two weeks at most.
const OF_ONE_MAX: usize = 64;
/// The most invitations of our own that are remembered.
const REMEMBERED_MAX: usize = 64;

impl Invited {
    /// The revocation that this entry stands for, if it is one.
    pub(super) fn revocation(&self) -> Option<Revocation> {
        let JoinRequest { invitation, voucher, applicant, .. } = self.request;
        (applicant == self.inviter).then_some(Revocation { invitation, voucher })
    }
}

impl JoinRequests {
    pub(super) fn revocations(&self) -> impl Iterator<Item = Revocation> {
        self.requests.values().filter_map(Invited::revocation)
    }

    /// Whether a revocation would change something, if this member has signed it.
    pub(crate) fn takes(
        &self,
        revocation: &Revocation,
        inviter: &PublicKey,
        now: Timestamp,
    ) -> bool {
        let until = revocation.voucher.until();
        let held = self.requests.get(&revocation.invitation);
        let is_open = held.is_none_or(|it| it.inviter == *inviter && it.revocation().is_none());
        let others = self.requests.values().filter(|it| it.request.applicant == *inviter);
        is_open
            && now < until.plus(INVITATION_MS)
            && !is_far(until, now)
            && others.count() < OF_ONE_MAX
    }

    /// Keeps a revocation that this member has signed.
    pub(crate) fn revoke(&mut self, db: &mut Overlay, revocation: Revocation, inviter: PublicKey) {
        let Revocation { invitation, voucher } = revocation;
        if let Some(held) = self.requests.get(&invitation).copied() {
            self.end(db, &held, Ending::Revoked { by: inviter });
        }
        let name = Name::parse("revoked").expect("it is a name");
        let signature = voucher.signature;
        let request = JoinRequest { invitation, voucher, applicant: inviter, name, signature };
        self.store(db, Invited { request, inviter, is_admitted: true });
    }

    /// Whether an invitation is known to be revoked.
    pub(crate) fn is_revoked(&self, invitation: &PublicKey) -> bool {
        self.requests.get(invitation).is_some_and(|it| it.revocation().is_some())
    }

    /// Who has asked to join with an invitation.
    pub(crate) fn applicant(&self, invitation: &PublicKey) -> Option<PublicKey> {
        let held = self.requests.get(invitation).filter(|it| it.revocation().is_none());
        held.map(|it| it.request.applicant)
    }

    /// Hides the request that was made with an invitation.
    pub(crate) fn decline(&mut self, db: &mut Overlay, invitation: &PublicKey) {
        if let Some(invited) = self.requests.get(invitation).copied() {
            self.end(db, &invited, Ending::Declined);
            self.store(db, Invited { is_admitted: true, ..invited });
        }
    }

    /// Whether our operator has declined the request that was made with an invitation.
    pub(crate) fn is_declined(&self, invitation: &PublicKey) -> bool {
        self.requests.get(invitation).is_some_and(|it| it.is_admitted && self.is_undecided(it))
    }

    /// Another voter has declined the request that was made with an invitation.
    pub(crate) fn declined_by(&mut self, invitation: &PublicKey, voter: PublicKey) {
        if self.requests.get(invitation).is_some_and(|it| self.is_undecided(it)) {
            self.declines.entry(*invitation).or_default().insert(voter);
        }
    }

    /// Who has declined the request of an applicant. `own` is our key.
    pub(crate) fn decliners(&self, applicant: &PublicKey, own: &PublicKey) -> BTreeSet<PublicKey> {
        let Some(request) = self.undecided(applicant) else { return BTreeSet::new() };
        let others = self.declines.get(&request.invitation).into_iter().flatten();
        others.chain(self.is_declined(&request.invitation).then_some(own)).copied().collect()
    }

    /// Remembers an invitation of ours, and forgets those that have expired or are too many.
    pub(crate) fn remember(ctx: &mut EventContext, invitation: OpenInvitation) {
        let mut known = remembered(&ctx.db);
        known.sort_by_key(|it| std::cmp::Reverse(it.until_hour));
        for (at, old) in known.iter().enumerate() {
            if at + 1 >= REMEMBERED_MAX || old.until() <= ctx.now.wall {
                ctx.db.delete(Table::OwnRecords, Extra::Invitation.key(&old.key.0));
            }
        }
        let key = Extra::Invitation.key(&invitation.key.0);
        ctx.db.put(Table::OwnRecords, key, &u64::from(invitation.until_hour));
    }

    /// Our own invitations that are unused and have not expired, and those whose requests are open.
    pub(crate) fn open_of(
        &self,
        own: &PublicKey,
        db: &dyn Reader,
        now: Timestamp,
    ) -> Vec<OpenInvitation> {
        let mut open = remembered(db);
        open.retain(|it| now < it.until() && !self.requests.contains_key(&it.key));
        let requests = self.list().filter(|it| it.inviter == *own).map(|it| &it.request);
        open.extend(
            requests
                .map(|it| OpenInvitation { key: it.invitation, until_hour: it.voucher.until_hour }),
        );
        open
    }
}

fn remembered(db: &dyn Reader) -> Vec<OpenInvitation> {
    let rows = tables::entries(db, Table::OwnRecords, Extra::Invitation.key(&[]));
    let read = |(key, value): (Vec<u8>, Vec<u8>)| {
        let key = PublicKey(Extra::Invitation.rest(&key)?.try_into().ok()?);
        Some(OpenInvitation { key, until_hour: tables::parse(&value)? })
    };
    rows.map_while(read).collect()
}
