//! The messages with which trust lists spread (`docs/protocol.md` §2).
//!
//! `ExtensionMessage` is released, and gets no new variant. So they share a frame with the URL of a
//! mailbox, which only friends send. Their first byte occurs in no text.

use serde::{Deserialize, Serialize};

use super::ExtensionMessage;
use crate::types::codec;
use crate::types::compact::CompactSort;
use crate::types::hash::{Hash, hash};
use crate::types::key::PublicKey;
use crate::types::network::Network;
use crate::types::network::trust_list::{SIGNATURES_MAX, SignedList, TRUST_LISTS_MAX, list_number};

const FIRST_BYTE: u8 = 0xff;

/// What peers tell each other about trust lists.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum TrustMessage {
    /// Whom the sender trusts, and the number and digest of each list that it holds, by number.
    Have(TrustSummary, Vec<(u32, Hash)>),
    /// Asks for the lists with these digests, in this order.
    Want(Vec<Hash>),
    List(Box<SignedList>),
}

/// Whom a node trusts. It also shows a change that was made by hand in the network file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TrustSummary {
    pub number: u32,
    pub readers: Hash,
    pub restart_keys: Hash,
}

impl TrustMessage {
    /// `None` if the frame holds something else, such as a message of a later version.
    pub(crate) fn from_frame(frame: &ExtensionMessage) -> Option<TrustMessage> {
        let ExtensionMessage::Mailbox(bytes) = frame else { return None };
        let message = codec::decode(bytes.strip_prefix(&[FIRST_BYTE])?, bytes.len());
        message.ok().filter(TrustMessage::is_within_limits)
    }

    pub(crate) fn to_frame(&self) -> ExtensionMessage {
        ExtensionMessage::Mailbox(codec::encode_with_prefix(&[FIRST_BYTE], self))
    }

    fn is_within_limits(&self) -> bool {
        match self {
            TrustMessage::Have(_, lists) => lists.len() <= TRUST_LISTS_MAX,
            TrustMessage::Want(digests) => digests.len() <= TRUST_LISTS_MAX,
            TrustMessage::List(signed) => signed.signatures.len() <= SIGNATURES_MAX,
        }
    }
}

impl TrustSummary {
    pub(crate) fn of(network: &Network) -> TrustSummary {
        let digest = |mut keys: Vec<PublicKey>| {
            keys.compact_sort();
            hash("trusted-keys", &[&codec::encode(&keys)])
        };
        TrustSummary {
            number: list_number(network),
            readers: digest(network.readers().iter().map(|it| it.key).collect()),
            restart_keys: digest(network.restart_keys().to_vec()),
        }
    }

    /// Whether both nodes take the same signatures under a restart.
    pub(crate) fn takes_restarts_of(&self, other: &TrustSummary) -> bool {
        (self.number, self.restart_keys) == (other.number, other.restart_keys)
    }
}
