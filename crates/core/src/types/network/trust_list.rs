//! A trust list: the readers, restart keys and hosts that replace those of a network file
//! (`docs/protocol.md` §2).
//!
//! Maintainers lose keys and servers over the years, and nobody can ask hundreds of strangers to
//! edit their files. So the restart keys sign their successors, and nodes follow that chain.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::trusted::labelled_comments;
use super::{LedgerReader, Listed, Network, NetworkError, RESTART_KEYS_MAX};
use crate::types::codec;
use crate::types::hash::{Hash, hash};
use crate::types::host_port::{HostPort, PEERS_MAX};
use crate::types::key::{PublicKey, Purpose, SecretKey, Signature};

/// The most restarts that a node stores. A later checkpoint has to be listed in the network file.
pub(crate) const RESTARTS_MAX: usize = 128;
/// The most trust lists that a node stores. A later change needs a new network file.
pub(crate) const TRUST_LISTS_MAX: usize = 128;
/// The most signatures on a list. A list that replaces two rival lists is signed by its own keys
/// and by the keys of both rivals.
pub(crate) const SIGNATURES_MAX: usize = 3 * RESTART_KEYS_MAX;
const MARK_LABEL: &str = "Trust list";

/// Whom the nodes of a network trust from now on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TrustList {
    /// A higher number replaces a lower one. The first network file counts as 0.
    pub number: u32,
    /// The digest of the list before. By it a node that began with a later file finds the earlier
    /// lists, which it needs for peers that have an older file.
    pub previous: Option<Hash>,
    pub readers: Vec<LedgerReader>,
    pub restart_keys: Vec<PublicKey>,
    /// Hosts at which a node can look for members.
    pub hosts: Vec<HostPort>,
    /// The ids of the restarts that hold. Other restarts that were signed before this list are void.
    pub restarts: BTreeSet<Hash>,
}

/// A trust list with the signatures of its id, by public key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignedList {
    pub list: TrustList,
    pub signatures: BTreeMap<PublicKey, Signature>,
}

/// Which list a network file stands for. Its keys and hosts are in the file's usual places.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ListMark {
    pub number: u32,
    pub digest: Hash,
    #[serde(default)]
    pub restarts: BTreeSet<Hash>,
}

/// Why a list cannot be the next one of a network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ListRefusal {
    /// The next list must have this number.
    OtherNumber(u32),
    /// The list does not name the one in force as the one before, so nodes could not pass on the
    /// chain of lists.
    OtherPrevious,
    /// Newcomers could not follow the restart with this id any more.
    OmitsRestart(Hash),
    /// The list adds the restart with this id, which may halt nodes.
    AddsRestart(Hash, RestartRisk),
    /// The list would make this node's chain win, and undo so many seals that members show.
    UndoesSeals(u64),
    /// The list has this reader or restart key, which a rival of the list in force has removed.
    BringsBack(PublicKey),
    /// The list is only to reunite the nodes, but adds this reader or restart key.
    AddsKey(PublicKey),
    /// No member is connected. So the node may have missed a list, and could not pass this one on.
    Alone,
    /// A connected member has another list, which this node cannot compare with its own.
    UnknownList,
    /// Nodes keep only this many lists, and the network has had them all.
    TooMany(usize),
    Invalid(NetworkError),
}

impl TrustList {
    /// The next list of a network, without any change. It names each restart that the network lists.
    pub fn after(network: &Network) -> TrustList {
        let mark = ListMark::of(network);
        let followed = network.checkpoints.iter().filter(|listed| listed.voters.is_some());
        let mut restarts = mark.map(|mark| mark.restarts.clone()).unwrap_or_default();
        restarts.extend(followed.map(|listed| listed.checkpoint.id()));
        TrustList {
            number: network.list_number().saturating_add(1),
            previous: mark.map(|mark| mark.digest),
            readers: network.readers.clone(),
            restart_keys: network.restart_keys.clone(),
            hosts: network.peers.clone(),
            restarts,
        }
    }

    /// The hash that the restart keys sign, and that their keepers compare.
    pub fn id(&self) -> Hash {
        hash("trust-list", &[&codec::encode(self)])
    }
}

impl SignedList {
    /// Adds the signature of a key.
    pub fn sign(&mut self, key: &SecretKey, network: &Network) {
        let signature = key.sign(Purpose::TrustList, &network.id(), &[&self.list.id().0]);
        self.signatures.insert(key.public(), signature);
    }

    /// Names the list together with its signatures, so that nobody can pass it on without them.
    pub fn digest(&self) -> Hash {
        hash("signed-list", &[&codec::encode(self)])
    }

    /// Whether each signature is valid on this network.
    pub fn is_intact(&self, network: &Network) -> bool {
        if self.signatures.len() > SIGNATURES_MAX {
            return false;
        }

        let id = self.list.id();
        self.signatures.iter().all(|(key, signature)| {
            key.verify(Purpose::TrustList, &network.id(), &[&id.0], signature)
        })
    }

    /// How many more of these keys have to sign for a majority. It verifies no signature.
    pub fn missing_signatures(&self, keys: &[PublicKey]) -> usize {
        let signed = keys.iter().filter(|key| self.signatures.contains_key(key));
        (keys.len() / 2 + 1).saturating_sub(signed.count())
    }

    /// Whether most restart keys of the network have signed, and most of the list's own. The latter
    /// keeps a mistyped list from locking the maintainers out.
    pub fn is_signed_for(&self, network: &Network) -> bool {
        self.missing_signatures(&network.restart_keys) == 0
            && self.missing_signatures(&self.list.restart_keys) == 0
            && self.is_intact(network)
    }

    /// Whether this is the list that a network stands for.
    pub fn is_in_force_on(&self, network: &Network) -> bool {
        ListMark::of(network).is_some_and(|mark| mark.digest == self.digest())
    }

    /// Checks that this can be the next list of a network.
    pub(crate) fn check(&self, network: &Network) -> Result<(), ListRefusal> {
        let next = TrustList::after(network);
        if next.number as usize > TRUST_LISTS_MAX {
            return Err(ListRefusal::TooMany(TRUST_LISTS_MAX));
        }
        if self.list.number != next.number {
            return Err(ListRefusal::OtherNumber(next.number));
        }
        if self.list.previous != next.previous {
            return Err(ListRefusal::OtherPrevious);
        }
        self.apply_to(network).map_err(ListRefusal::Invalid)?;
        Ok(())
    }

    /// The network with this list in force. Fails if no network file could hold that.
    pub fn apply_to(&self, network: &Network) -> Result<Network, NetworkError> {
        let TrustList { number, readers, restart_keys, hosts, restarts, .. } = self.list.clone();
        for (key, count, allowed) in [
            ("restart_keys", restart_keys.len(), 1..=RESTART_KEYS_MAX),
            ("hosts", hosts.len(), 0..=PEERS_MAX),
            ("restarts", restarts.len(), 0..=RESTARTS_MAX),
        ] {
            if !allowed.contains(&count) {
                let why = format!("expected {} to {}, not {count}", allowed.start(), allowed.end());
                return Err(NetworkError::Value { key, item: None, why });
            }
        }
        let mut network = Network { peers: hosts, ..network.clone() };
        network.set_readers(readers)?;
        network.set_restart_keys(restart_keys)?;
        ListMark { number, digest: self.digest(), restarts }.put_into(&mut network);
        Ok(network)
    }
}

impl ListMark {
    /// `None` while the network has had no list.
    pub fn of(network: &Network) -> Option<&ListMark> {
        network.trust_list.as_ref()
    }

    /// Whether this list voids a checkpoint of a network file that is older than the list. A list
    /// names all checkpoints with new voters that hold.
    pub fn voids(&self, listed: &Listed) -> bool {
        listed.voters.is_some() && !self.restarts.contains(&listed.checkpoint.id())
    }

    /// Says that the network's keys and hosts are those of this list.
    pub fn put_into(self, network: &mut Network) {
        network.trust_list = Some(self);
    }

    /// The comment that stands for the mark in a file of the older form.
    pub(super) fn to_comment(&self) -> String {
        let mut ids = vec![self.digest.to_string()];
        ids.extend(self.restarts.iter().map(Hash::to_string));
        format!("# {MARK_LABEL}: {} {}\n", self.number, ids.join(" "))
    }

    /// Finds the comment that `to_comment` writes. A comment of another shape is ignored as a note.
    pub(super) fn from_comments(text: &str) -> Option<ListMark> {
        labelled_comments(text, MARK_LABEL).find_map(|(_, value)| {
            let mut words = value.split_whitespace();
            let number = words.next()?.parse().ok()?;
            let digest = words.next()?.parse().ok()?;
            let mut restarts = BTreeSet::new();
            for word in words {
                restarts.insert(word.parse().ok()?);
            }
            Some(ListMark { number, digest, restarts })
        })
    }
}

/// Why a trust list should not make a restart count again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestartRisk {
    /// Neither this node nor a connected member has the restart.
    Unknown,
    /// Most of the present keys have not signed the restart.
    ReplacedKeys,
    /// This node follows the restart, and the keeper has not asked to make its chain win.
    Followed,
    /// This node has a seal in the restart's place, or is about to get one.
    SealedOn,
}

impl Network {
    /// The number of the list that is in force, or 0 while the network has had none.
    pub fn list_number(&self) -> u32 {
        ListMark::of(self).map_or(0, |mark| mark.number)
    }
}
