//! A restart: a checkpoint with new voters that the restart keys have signed, and the frames with
//! which it spreads (`docs/protocol.md` §2).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::types::checkpoint::{Checkpoint, REGISTRY_MAX, Voter, voters_digest};
use crate::types::hash::{Hash, hash};
use crate::types::key::{PublicKey, Purpose, SecretKey, Signature};
use crate::types::network::trust_list::RESTARTS_MAX;
use crate::types::network::{Listed, Network, RESTART_KEYS_MAX};

/// What peers tell each other about restarts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestartMessage {
    /// The checkpoint ids of the restarts that the sender holds.
    Have(Vec<Hash>),
    /// Asks for the restart with this checkpoint id.
    Want(Hash),
    Restart(Box<Restart>),
}

/// A checkpoint with new voters. With the signatures of more than half of the restart keys, it
/// counts as if the network file listed it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restart {
    pub checkpoint: Checkpoint,
    /// The new voters, sorted by address. The checkpoint holds their digest.
    pub voters: Vec<Voter>,
    /// The signatures of the checkpoint's id and the number of the trust list, by public key.
    pub signatures: BTreeMap<PublicKey, Signature>,
}

/// A restart that a trust list has voided.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct VoidedRestart {
    pub checkpoint: Checkpoint,
    /// Whether most of the present keys have signed it. If not, it may be a thief's.
    pub is_by_present_keys: bool,
}

impl Restart {
    /// Adds the signature of a key.
    pub fn sign(&mut self, key: &SecretKey, network: &Network) {
        let digest = self.digest_to_sign(network.list_number());
        let signature = key.sign(Purpose::Restart, &network.id(), &[&digest.0]);
        self.signatures.insert(key.public(), signature);
    }

    /// How many more restart keys have to sign. It is never 0 on a network that has none.
    pub fn missing_signatures(&self, network: &Network) -> usize {
        self.missing_signatures_under(network.list_number(), network)
    }

    /// Whether most of the present restart keys have signed under the trust list with this number.
    pub(crate) fn is_signed_under(&self, list: u32, network: &Network) -> bool {
        self.missing_signatures_under(list, network) == 0
    }

    fn missing_signatures_under(&self, list: u32, network: &Network) -> usize {
        let needed = network.restart_keys().len() / 2 + 1;
        if voters_digest(&self.voters) != self.checkpoint.voters {
            return needed;
        }

        let digest = self.digest_to_sign(list);
        let signers = network.restart_keys().iter().filter(|key| {
            let Some(signature) = self.signatures.get(key) else { return false };
            key.verify(Purpose::Restart, &network.id(), &[&digest.0], signature)
        });
        needed - signers.take(needed).count()
    }

    /// Whether the voters are those of the checkpoint, and each signature is valid on this network.
    pub fn is_intact(&self, network: &Network) -> bool {
        if voters_digest(&self.voters) != self.checkpoint.voters {
            return false;
        }

        let digest = self.digest_to_sign(network.list_number());
        self.signatures.iter().all(|(key, signature)| {
            key.verify(Purpose::Restart, &network.id(), &[&digest.0], signature)
        })
    }

    /// The entry of a network file that has the same effect.
    pub fn to_listed(&self) -> Listed {
        Listed { checkpoint: self.checkpoint, voters: Some(self.voters.clone()), parameters: None }
    }

    /// A signature counts only under the trust list of its time, so a new list voids a restart that
    /// was signed and never sent.
    fn digest_to_sign(&self, list: u32) -> Hash {
        match list {
            0 => self.checkpoint.id(),
            number => hash("restart", &[&self.checkpoint.id().0, &number.to_be_bytes()]),
        }
    }

    /// Whether the restart fits into a frame, and names a voter.
    pub(crate) fn is_within_limits(&self) -> bool {
        (1..=REGISTRY_MAX).contains(&self.voters.len()) && self.signatures.len() <= RESTART_KEYS_MAX
    }
}

impl RestartMessage {
    pub(super) fn is_within_limits(&self) -> bool {
        match self {
            RestartMessage::Have(ids) => ids.len() <= RESTARTS_MAX,
            RestartMessage::Want(_) => true,
            RestartMessage::Restart(restart) => restart.is_within_limits(),
        }
    }
}
