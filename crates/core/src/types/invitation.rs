//! How somebody who is not a member yet asks to become one (`docs/protocol.md` §5).
//!
//! Anybody can connect to a node. If anybody could also ask to join, strangers would fill the list
//! of requests, and the members would learn to ignore it. So a request needs an invitation. But a
//! member that makes one cannot tell all others about it: some are switched off, and the friend may
//! reach any of them first. So the invitation proves itself:
//!
//! 1. The inviting member draws a *one-time key*, and signs it. That is the [`Voucher`].
//! 2. The friend gets voucher and one-time key in one line of text, and signs his own key and name
//!    with the one-time key. That is the [`JoinRequest`].
//! 3. Every member can check both signatures without having heard of the invitation. It keeps one
//!    request for each one-time key, so an invitation serves one friend only.

use serde::{Deserialize, Serialize};

use super::clock::Timestamp;
use super::hash::Hash;
use super::key::{PublicKey, Purpose, SecretKey, Signature, Verifier};
use super::name::Name;

/// How long an invitation can be used, and how long a request is kept after that.
pub const INVITATION_MS: u64 = 7 * 24 * HOUR_MS;
const HOUR_MS: u64 = 60 * 60 * 1000;

/// A member's signature on the one-time key of an invitation, which proves who has invited.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Voucher {
    /// The first bytes of the public key of the member who invites: enough to find it among all
    /// members, and an invitation must stay short.
    pub inviter: [u8; 4],
    /// Until when the invitation can be used, in hours of Unix time.
    pub until_hour: u32,
    /// The inviter's signature: sign("invitation", one-time key ‖ until).
    pub signature: Signature,
}

/// A request to become a member, authorised by an invitation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinRequest {
    /// Public half of the one-time key of the invitation.
    pub invitation: PublicKey,
    pub voucher: Voucher,
    /// The key of the future member, and how it wants to be called.
    pub applicant: PublicKey,
    pub name: Name,
    /// The signature of the invitation's one-time key: sign("join", applicant ‖ name).
    pub signature: Signature,
}

/// An invitation that can still be used, or whose request is still open.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct OpenInvitation {
    /// The public half of the invitation's one-time key.
    pub key: PublicKey,
    /// When the invitation expires, in hours of Unix time.
    pub until_hour: u32,
}

/// A member's signed statement that it has revoked one of its invitations.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revocation {
    pub invitation: PublicKey,
    /// Has the fields of the invitation's voucher, but sign("revocation", one-time key ‖ until).
    pub voucher: Voucher,
}

/// A member's answer to a request to join.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum JoinVerdict {
    /// The request is pending under this name. If a member has the name already (`is_taken`), the
    /// others must give the applicant's key to admit it in that member's place.
    Stands {
        name: Name,
        is_taken: bool,
    },
    /// This key belongs to a member already.
    Member,
    /// Somebody else has used the invitation, or it was revoked, or the request was declined.
    Used,
    Expired,
    /// No member has made this invitation, or who made it is not a member any more.
    NotInvited,
    /// There are too many requests.
    Full,
}

impl Voucher {
    /// Invites whoever has the one-time key.
    pub fn sign(
        key: &SecretKey,
        invitation: &PublicKey,
        until: Timestamp,
        network_id: &Hash,
        verifier: &Verifier,
    ) -> Voucher {
        let until_hour = u32::try_from(until.0.div_ceil(HOUR_MS)).unwrap_or(u32::MAX);
        let parts: [&[u8]; 2] = [&invitation.0, &until_hour.to_be_bytes()];
        let signature = verifier.sign(key, Purpose::Invitation, network_id, &parts);
        let PublicKey([a, b, c, d, ..]) = key.public();
        Voucher { inviter: [a, b, c, d], until_hour, signature }
    }

    /// Until when the invitation can be used.
    pub fn until(&self) -> Timestamp {
        Timestamp(u64::from(self.until_hour) * HOUR_MS)
    }

    /// Whether this may be the key of the member who invites.
    pub fn may_be_of(&self, member: &PublicKey) -> bool {
        member.0.starts_with(&self.inviter)
    }

    /// Whether this member has invited the owner of the one-time key.
    pub fn is_signed(
        &self,
        member: &PublicKey,
        invitation: &PublicKey,
        network_id: &Hash,
        verifier: &Verifier,
    ) -> bool {
        let parts: [&[u8]; 2] = [&invitation.0, &self.until_hour.to_be_bytes()];
        verifier.verify(member, Purpose::Invitation, network_id, &parts, &self.signature)
    }
}

impl OpenInvitation {
    /// When the invitation expires.
    pub fn until(&self) -> Timestamp {
        Timestamp(u64::from(self.until_hour) * HOUR_MS)
    }
}

impl Revocation {
    pub(crate) fn sign(
        key: &SecretKey,
        OpenInvitation { key: invitation, until_hour }: OpenInvitation,
        network_id: &Hash,
        verifier: &Verifier,
    ) -> Revocation {
        let parts: [&[u8]; 2] = [&invitation.0, &until_hour.to_be_bytes()];
        let signature = verifier.sign(key, Purpose::Revocation, network_id, &parts);
        let PublicKey([a, b, c, d, ..]) = key.public();
        Revocation { invitation, voucher: Voucher { inviter: [a, b, c, d], until_hour, signature } }
    }

    pub(crate) fn is_signed(
        &self,
        member: &PublicKey,
        network_id: &Hash,
        verifier: &Verifier,
    ) -> bool {
        let parts: [&[u8]; 2] = [&self.invitation.0, &self.voucher.until_hour.to_be_bytes()];
        verifier.verify(member, Purpose::Revocation, network_id, &parts, &self.voucher.signature)
    }
}

impl JoinRequest {
    /// Asks to join with the one-time key of an invitation.
    pub fn sign(
        invitation: &SecretKey,
        voucher: Voucher,
        applicant: PublicKey,
        name: Name,
        network_id: &Hash,
        verifier: &Verifier,
    ) -> JoinRequest {
        let parts: [&[u8]; 2] = [&applicant.0, name.as_str().as_bytes()];
        let signature = verifier.sign(invitation, Purpose::Join, network_id, &parts);
        JoinRequest { invitation: invitation.public(), voucher, applicant, name, signature }
    }

    /// Whether the request is signed with the invitation's one-time key.
    pub fn is_signed(&self, network_id: &Hash, verifier: &Verifier) -> bool {
        let parts: [&[u8]; 2] = [&self.applicant.0, self.name.as_str().as_bytes()];
        verifier.verify(&self.invitation, Purpose::Join, network_id, &parts, &self.signature)
    }
}
