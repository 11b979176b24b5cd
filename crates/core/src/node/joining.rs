//! The part of the node that lets newcomers in. It keeps our operator's invitations and the
//! requests to join (`docs/protocol.md` §5).

mod progress;

use std::collections::BTreeSet;

use super::members::Members;
use super::replica::Replica;
use crate::contract::event::{InvitationRequest, PeerId};
use crate::contract::event_context::EventContext;
use crate::contract::tables::DbView;
use crate::friends::join_requests::JoinRequests;
use crate::p2p::address_book::AddressBook;
use crate::rules::refusal::Refusal;
use crate::types::invitation::{JoinRequest, JoinVerdict, OpenInvitation, Revocation, Voucher};
use crate::types::key::PublicKey;
use crate::types::message::{PeerMessage, RECOVERIES_BYTES_MAX, REVOCATIONS_PER_MESSAGE_MAX};
use crate::types::network::Listed;
use progress::JoinReports;

/// How many signatures of revocations one event verifies.
const REVOCATIONS_PER_EVENT_MAX: usize = 16;

/// Owns invitations, requests to join, and the reports on their progress.
pub(super) struct Joining {
    join_requests: JoinRequests,
    join_reports: JoinReports,
}

impl Joining {
    pub(super) fn open(db: &dyn DbView) -> Joining {
        Joining { join_requests: JoinRequests::open(db), join_reports: JoinReports::default() }
    }

    pub(super) fn join_requests(&self) -> &JoinRequests {
        &self.join_requests
    }

    pub(super) fn on_seal_adopted(&mut self, ctx: &mut EventContext, replica: &Replica) {
        self.join_requests.retain_at(
            ctx,
            replica.sealed_state(),
            &replica.network,
            replica.sealed_time(ctx.now),
        );
    }

    /// Handles a request to join that a member has forwarded.
    pub(super) fn on_forwarded_request(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        address_book: &AddressBook,
        from: PeerId,
        request: &JoinRequest,
    ) {
        // Each request costs two signature checks, so it is charged to the peer like other
        // messages.
        if replica.peers.charge(ctx, from, 0) {
            self.check_request(ctx, replica, address_book, from, request);
            // Members repeat open requests in each round. So a member that has missed or forgotten
            // our refusal hears it again.
            self.send_decline(ctx, request.invitation, vec![from]);
        }
    }

    /// Checks a newcomer's request to join and answers it, with the network's definition if the
    /// request is accepted.
    pub(super) fn answer_join(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        address_book: &AddressBook,
        to: PeerId,
        request: &JoinRequest,
    ) {
        let verdict = self.check_request(ctx, replica, address_book, to, request);
        let definition = match verdict {
            JoinVerdict::Stands { .. } | JoinVerdict::Member => replica.network.definition(),
            JoinVerdict::Used
            | JoinVerdict::Expired
            | JoinVerdict::NotInvited
            | JoinVerdict::Full => Vec::new(),
        };

        let recoveries =
            replica.network.checkpoints.iter().filter(|listed| listed.voters.is_some());
        let recoveries: String = recoveries.map(Listed::to_toml).collect();
        let can_send_recoveries =
            !recoveries.is_empty() && recoveries.len() <= RECOVERIES_BYTES_MAX;
        if !definition.is_empty() && can_send_recoveries {
            ctx.out.send(to, PeerMessage::Recoveries(recoveries));
        }
        ctx.out.send(to, PeerMessage::Joined { verdict, definition });
    }

    fn check_request(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        address_book: &AddressBook,
        from: PeerId,
        request: &JoinRequest,
    ) -> JoinVerdict {
        let sealed = replica.chain().sealed().clone();
        if !replica.is_membership_by_vote() {
            return JoinVerdict::NotInvited;
        }
        let Some(peer) = replica.peers.get(from) else { return JoinVerdict::NotInvited };

        let known = (&replica.peers, &*replica.network, &replica.verifier);
        let keys = possible_inviters(replica, address_book, &request.voucher, peer.key).into_iter();
        self.join_requests.received(ctx, peer, request, &sealed.state, keys, known)
    }

    /// Stores, declines or revokes invitations, as our operator asks.
    pub(super) fn handle_invitation(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        members: &mut Members,
        invitation_request: InvitationRequest,
    ) -> Result<(), Refusal> {
        if !replica.is_membership_by_vote() || !replica.is_eligible_sender() {
            return Err(Refusal::Unregistered);
        }
        match invitation_request {
            InvitationRequest::Remember(invitation) => {
                JoinRequests::remember_invitation(ctx, invitation, replica.sealed_time(ctx.now))
            }
            InvitationRequest::Decline(invitation) => {
                self.withdraw_admission_vote(ctx, replica, members, &invitation)?;
                self.join_requests.decline(&mut ctx.db, &invitation);
                let members = replica.member_peers().map(|peer| peer.id);
                self.send_decline(ctx, invitation, members.collect());
            }
            InvitationRequest::Revoke(invitations) => {
                return self.revoke(ctx, replica, members, &invitations);
            }
        }
        Ok(())
    }

    fn revoke(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        members: &mut Members,
        invitations: &[OpenInvitation],
    ) -> Result<(), Refusal> {
        let own_key = replica.key.public();
        let network_id = replica.network.id();
        let mut revocations = Vec::new();
        for invitation in invitations.iter().take(REVOCATIONS_PER_MESSAGE_MAX) {
            self.withdraw_admission_vote(ctx, replica, members, &invitation.key)?;
            let revocation =
                Revocation::sign(&replica.key, *invitation, &network_id, &replica.verifier);
            if self.join_requests.accepts_revocation(&revocation, &own_key, ctx.now.wall) {
                self.join_requests.revoke(&mut ctx.db, revocation, own_key);
                revocations.push(revocation);
            }
        }

        forward_revocations(ctx, replica, revocations, None);
        let are_all_revoked =
            invitations.iter().all(|invitation| self.join_requests.is_revoked(&invitation.key));
        if are_all_revoked { Ok(()) } else { Err(Refusal::PoolFull) }
    }

    /// Takes back our vote for whoever has asked to join with this invitation.
    fn withdraw_admission_vote(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        members: &mut Members,
        invitation: &PublicKey,
    ) -> Result<(), Refusal> {
        let Some(applicant) = self.join_requests.applicant(invitation) else { return Ok(()) };
        let Some(decision) = members.admission_vote(replica, &applicant) else { return Ok(()) };
        members.vote_on(ctx, replica, decision, false)
    }

    /// Verifies, stores and forwards the revocations of invitations that a member has sent. One
    /// event checks only a few, since the member repeats them in each round.
    pub(super) fn on_revocations(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        address_book: &AddressBook,
        from: PeerId,
        list: &[Revocation],
    ) {
        let Some(peer) = replica.peers.get(from) else { return };
        if !peer.masternode || !replica.is_membership_by_vote() {
            return;
        }
        let sender = peer.key;

        let mut taken = Vec::new();
        let mut checks = 0;
        for revocation in list {
            if self.join_requests.is_revoked(&revocation.invitation) {
                continue;
            }

            for inviter in possible_inviters(replica, address_book, &revocation.voucher, sender) {
                let is_new =
                    self.join_requests.accepts_revocation(revocation, &inviter, ctx.now.wall);
                if !is_new || checks == REVOCATIONS_PER_EVENT_MAX {
                    continue;
                }
                if !replica.peers.charge(ctx, from, 0) {
                    continue;
                }

                checks += 1;
                ctx.budget.spend(1);
                if revocation.is_signed(&inviter, &replica.network.id(), &replica.verifier) {
                    self.join_requests.revoke(&mut ctx.db, *revocation, inviter);
                    taken.push(*revocation);
                }
            }
        }

        forward_revocations(ctx, replica, taken, Some(from));
    }
}

/// The keys of members that may have signed a voucher. `sender` is the peer that has passed it on.
fn possible_inviters(
    replica: &Replica,
    address_book: &AddressBook,
    voucher: &Voucher,
    sender: Option<PublicKey>,
) -> Vec<PublicKey> {
    let state = replica.sealed_state();
    // Recent blocks lack the keys of members that have long been away or were just admitted, so the
    // address book is searched, too.
    let heard = state.heard.iter().map(|heard| heard.public_key);
    let keys = heard.chain(address_book.keys().values().copied());
    // A new member may invite somebody before its address record has arrived, so our own key and
    // the sender's are candidates, too.
    let keys = keys.chain([replica.key.public()]).chain(sender);
    let keys: BTreeSet<_> = keys
        .filter(|key| voucher.may_be_of(key))
        .filter(|key| state.registered(&replica.network.address_of(key)).is_some())
        .collect();
    keys.into_iter().collect()
}

fn forward_revocations(
    ctx: &mut EventContext,
    replica: &Replica,
    revoked: Vec<Revocation>,
    from: Option<PeerId>,
) {
    if !revoked.is_empty() {
        let members = replica.peers.ready().filter(|peer| peer.masternode && Some(peer.id) != from);
        ctx.out.broadcast(members.map(|peer| peer.id).collect(), PeerMessage::Revoked(revoked));
    }
}
