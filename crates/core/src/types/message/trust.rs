//! The messages with which trust lists spread (`docs/protocol.md` §2).

use serde::{Deserialize, Serialize};

use crate::types::codec;
use crate::types::hash::{Hash, hash};
use crate::types::key::PublicKey;
use crate::types::network::Network;
use crate::types::network::trust_list::{SIGNATURES_MAX, SignedList, TRUST_LISTS_MAX};

/// What peers tell each other about trust lists.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TrustMessage {
    /// Whom the sender trusts, and the number and digest of each list that it holds, by number.
    Have(TrustSummary, Vec<(u32, Hash)>),
    /// Asks for the lists with these digests, in this order.
    Want(Vec<Hash>),
    List(Box<SignedList>),
}

/// Whom a node trusts. It also shows a change that was made by hand in the network file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrustSummary {
    pub number: u32,
    pub readers: Hash,
    pub restart_keys: Hash,
}

impl TrustMessage {
    pub(super) fn is_within_limits(&self) -> bool {
        match self {
            TrustMessage::Have(_, lists) => lists.len() <= TRUST_LISTS_MAX,
            TrustMessage::Want(digests) => digests.len() <= TRUST_LISTS_MAX,
            TrustMessage::List(signed) => signed.signatures.len() <= SIGNATURES_MAX,
        }
    }
}

impl TrustSummary {
    pub(crate) fn of(network: &Network) -> TrustSummary {
        TrustSummary {
            number: network.list_number(),
            readers: keys_digest(network.readers().iter().map(|reader| reader.key).collect()),
            restart_keys: keys_digest(network.restart_keys().to_vec()),
        }
    }

    /// Whether both nodes accept the same signatures on a restart.
    pub(crate) fn takes_restarts_of(&self, other: &TrustSummary) -> bool {
        self.number == other.number && self.restart_keys == other.restart_keys
    }
}

/// The digest of a set of keys, in whatever order they come.
fn keys_digest(mut keys: Vec<PublicKey>) -> Hash {
    keys.sort();
    hash("trusted-keys", &[&codec::encode(&keys)])
}
