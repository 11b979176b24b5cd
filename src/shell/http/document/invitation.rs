//! What somebody needs to become a member.

use hypernode_core::node::Node;
use hypernode_core::types::clock::Now;
use hypernode_core::types::codec;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::hex;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::invitation::Voucher;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::name::Name;
use hypernode_core::types::point::SealRef;
use serde::{Deserialize, Serialize};

/// `hypernode.invitation/1`.
#[derive(Debug, Serialize, Deserialize)]
pub struct InvitationDocument {
    pub network_id: Hash,
    /// The newest seal: a newcomer follows no history without it.
    pub seal: SealRef,
    /// The canonical bytes of a [`Voucher`], in hex.
    pub voucher: String,
    /// Until when the invitation can be used, in Unix seconds.
    pub until: u64,
    /// Where this node can be reached, as far as it knows.
    pub own: Vec<HostPort>,
    /// Where connected members can be reached.
    pub others: Vec<HostPort>,
}

/// The body of `POST /v1/invitations`. Each `key` is the public half of a one-time key.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "action", deny_unknown_fields)]
pub(crate) enum InvitationChange {
    Make {
        key: PublicKey,
    },
    Revoke {
        key: PublicKey,
        until_hour: u32,
    },
    RevokeAll,
    /// The request of who has this key.
    Decline {
        public_key: PublicKey,
    },
}

/// `hypernode.revoked/1`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct EndedInvitations {
    /// How many invitations no member accepts any more.
    pub revoked: usize,
    /// Whose requests this node no longer shows.
    pub requests: Vec<Name>,
}

impl InvitationDocument {
    /// An invitation for the owner of a one-time key. Nothing if this node may not invite anybody.
    pub fn new(node: &Node, network_id: Hash, key: &PublicKey, now: Now) -> Option<Self> {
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

    /// The voucher, if its text is one.
    pub fn voucher(&self) -> Option<Voucher> {
        codec::decode(&hex::decode(&self.voucher).ok()?, 1024).ok()
    }
}
