//! Invitations to join a network, and the API's documents for making and revoking them.

use bech32::{Bech32m, Hrp};
use hypernode_core::node::Node;
use hypernode_core::types::clock::Now;
use hypernode_core::types::hash::{Hash, hash};
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::invitation::Voucher;
use hypernode_core::types::key::{PublicKey, SecretKey};
use hypernode_core::types::name::Name;
use hypernode_core::types::point::SealRef;
use hypernode_core::types::{codec, hex};
use serde::{Deserialize, Serialize};

/// The most members that an invitation names.
pub const ENDPOINTS_MAX: usize = 3;

/// What a friend needs to find a network, to know that it is the right one, and to be let in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invitation {
    pub network_id: Hash,
    /// The newest seal when the invitation was made. The friend's node refuses chains that do not
    /// contain it.
    pub seal: SealRef,
    /// The secret from which the invitation's one-time key is derived.
    pub secret: [u8; 16],
    pub voucher: Voucher,
    /// The addresses of members at which the friend's node can ask to join.
    pub endpoints: Vec<HostPort>,
}

/// `hypernode.invite/1`: an invitation as people send it.
#[derive(Debug, Serialize, Deserialize)]
pub struct EncodedInvitation {
    pub invitation: String,
    /// When the invitation expires, in Unix seconds.
    pub until: u64,
    pub endpoints: Vec<HostPort>,
    /// Whether all endpoints are private addresses, which work only in the same home network.
    pub is_private: bool,
}

/// What a node contributes to an invitation: all but the secret (`hypernode.invitation/1`).
#[derive(Debug, Serialize, Deserialize)]
pub struct InvitationDocument {
    pub network_id: Hash,
    /// The newest seal. The newcomer refuses chains that do not contain it.
    pub seal: SealRef,
    /// The canonical bytes of a [`Voucher`], in hex.
    pub voucher: String,
    /// Until when the invitation can be used, in Unix seconds.
    pub until: u64,
    /// Where this node can be reached, as far as it knows.
    pub own: Vec<HostPort>,
    /// Where other members can be reached.
    pub others: Vec<HostPort>,
}

/// The body of `POST /v1/invitations`. Each `key` is the public half of a one-time key.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "action", deny_unknown_fields)]
pub enum InvitationChange {
    /// Makes a complete invitation with a new key. `address` is where the friend can reach us.
    Line {
        #[serde(default)]
        address: Option<String>,
    },
    /// Signs an invitation for a one-time key, and remembers it.
    Make { key: PublicKey },
    /// Revokes an invitation that this node has made.
    Revoke { key: PublicKey, until_hour: u32 },
    /// Revokes all invitations that this node remembers.
    RevokeAll,
    /// Declines the request to join from the applicant with this key.
    Decline { public_key: PublicKey },
}

/// The result of revoking invitations or declining a request (`hypernode.revoked/1`).
#[derive(Debug, Serialize, Deserialize)]
pub struct EndedInvitations {
    /// How many invitations no member accepts any more.
    pub revoked: usize,
    /// The names of the applicants whose requests this node no longer shows.
    pub requests: Vec<Name>,
}

impl Invitation {
    /// The human-readable part of an invitation in Bech32m, so each begins with `hn1`.
    pub const PREFIX: Hrp = Hrp::parse_unchecked("hn");

    /// Encodes the invitation as the Bech32m string that people send each other.
    pub fn to_text(&self) -> String {
        bech32::encode::<Bech32m>(Invitation::PREFIX, &codec::encode(self))
            .expect("it is short enough")
    }

    /// The key that the friend signs his request with.
    pub fn one_time_key(&self) -> SecretKey {
        one_time_key(&self.secret)
    }
}

/// Derives an invitation's one-time key from its secret.
pub fn one_time_key(secret: &[u8; 16]) -> SecretKey {
    SecretKey::from_seed(hash("invitation", &[secret]).0)
}

impl InvitationDocument {
    /// Completes the invitation with its secret. Returns `None` if no endpoint is known.
    pub fn complete_with_secret(
        &self,
        secret: [u8; 16],
        address: Option<HostPort>,
    ) -> Option<EncodedInvitation> {
        let mut endpoints = match address {
            Some(given) => vec![given],
            None => self.own.clone(),
        };
        // Leave one endpoint for another member, in case our port is closed.
        let spare = endpoints.split_off(endpoints.len().min(ENDPOINTS_MAX - 1));
        for other in self.others.iter().chain(&spare) {
            if endpoints.len() < ENDPOINTS_MAX && !endpoints.contains(other) {
                endpoints.push(other.clone());
            }
        }

        let voucher = self.voucher()?;
        if endpoints.is_empty() {
            return None;
        }
        let invitation =
            Invitation { network_id: self.network_id, seal: self.seal, secret, voucher, endpoints };
        Some(EncodedInvitation {
            invitation: invitation.to_text(),
            until: self.until,
            is_private: invitation.endpoints.iter().all(HostPort::is_private),
            endpoints: invitation.endpoints,
        })
    }

    /// An invitation for the owner of a one-time key. `None` if this node may not invite anybody.
    pub(crate) fn new(node: &Node, network_id: Hash, key: &PublicKey, now: Now) -> Option<Self> {
        let voucher = node.invite(key, now)?;
        Some(InvitationDocument {
            network_id,
            seal: node.newest_seal(),
            voucher: hex::encode(&codec::encode(&voucher)),
            until: voucher.until().0 / 1000,
            own: node.own_hosts(),
            others: node.other_hosts(),
        })
    }

    /// Decodes the voucher, or returns `None` if it is malformed.
    pub(crate) fn voucher(&self) -> Option<Voucher> {
        codec::decode(&hex::decode(&self.voucher).ok()?, 1024).ok()
    }
}
