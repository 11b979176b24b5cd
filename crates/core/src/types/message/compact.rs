//! The messages that keep a coin's network light (`docs/protocol.md` §11).
//!
//! Among thousands of members, the ids of heartbeats and the keys of voters would be half of all
//! bytes. But all nodes have the same list of voters, so these messages name a voter by its position
//! there. A new registry travels as its differences from one that the receiver holds.

use serde::{Deserialize, Serialize};

use super::reading::REGISTRY_PART_ENTRIES;
use crate::types::address::Address;
use crate::types::checkpoint::{REGISTRY_MAX, Registered};
use crate::types::clock::{Round, SealIndex};
use crate::types::hash::Hash;
use crate::types::key::{PublicKey, Signature};
use crate::types::message::{IDS_MAX, VOTES_MAX};
use crate::types::seal::{Step, Vote};
use crate::types::tx::Subject;

/// What peers tell each other on a network with a PoW ledger.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum CompactMessage {
    /// Goes before the dialler's hello, if that only has questions for a reader.
    Visit,
    /// Announces the messages of the voters at these positions, like `PeerMessage::Have`.
    Have(Series, Positions),
    /// Asks for such messages, like `PeerMessage::Want`.
    Want(Series, Positions),
    /// Answers a request for votes, like `PeerMessage::Votes`.
    Votes(PackedVotes),
    /// Asks for the registry with the first digest. The sender holds the one with the second.
    WantChanges { registry: Hash, since: Hash },
    /// Answers that, if the sender knows both registries and they differ little.
    Changes { registry: Hash, changes: RegistryChanges },
}

/// Names a list of voters by the start of its digest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct VotersTag([u8; 8]);

/// A kind of message of which each voter has at most one, such as the heartbeats of round 7.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Series {
    pub voters: VotersTag,
    pub round: Round,
    pub subject: Subject,
}

/// Positions in a list of voters. Each is stored as the number of voters that it skips, which
/// takes one byte in a long list and at most two in a short one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Positions(Vec<u16>);

/// Votes on one seal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PackedVotes {
    pub voters: VotersTag,
    pub index: SealIndex,
    pub groups: Vec<EqualVotes>,
}

/// Votes that differ only in their voters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EqualVotes {
    pub view: u32,
    pub step: Step,
    pub value: Option<Hash>,
    pub positions: Positions,
    /// One for each position, in the same order.
    pub signatures: Vec<Signature>,
}

/// What turns one registry into another.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegistryChanges {
    /// The members that have left, or whose entries have changed.
    pub removed: Vec<Address>,
    /// The new and the changed entries.
    pub added: Vec<Registered>,
}

impl CompactMessage {
    pub(super) fn is_within_limits(&self) -> bool {
        match self {
            CompactMessage::Visit | CompactMessage::WantChanges { .. } => true,
            CompactMessage::Have(_, positions) => positions.count() <= REGISTRY_MAX,
            CompactMessage::Want(_, positions) => positions.count() <= IDS_MAX,
            CompactMessage::Votes(votes) => votes.is_within_limits(),
            CompactMessage::Changes { changes, .. } => changes.fit_into_a_frame(),
        }
    }
}

impl VotersTag {
    /// The tag of the voters with this digest.
    pub fn of(digest: &Hash) -> VotersTag {
        VotersTag(*digest.0.first_chunk().expect("a hash is longer"))
    }
}

impl Positions {
    /// The positions may come in any order. One that is given twice counts once.
    pub fn new(mut positions: Vec<u16>) -> Positions {
        positions.sort_unstable();
        positions.dedup();

        let mut after_previous = 0;
        for position in &mut positions {
            let skipped = *position - after_previous;
            after_previous = position.saturating_add(1);
            *position = skipped;
        }
        Positions(positions)
    }

    /// How many positions there are.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// The positions in ascending order. They end early if a peer has named impossible ones.
    pub fn iter(&self) -> impl Iterator<Item = u16> {
        self.0.iter().scan(0_u16, |after_previous, skipped| {
            let position = after_previous.checked_add(*skipped)?;
            *after_previous = position.checked_add(1)?;
            Some(position)
        })
    }
}

impl PackedVotes {
    /// The votes one by one. Those at a position without a voter are left out.
    pub fn unpack(&self, voter_at: impl Fn(u16) -> Option<PublicKey>) -> Vec<Vote> {
        let mut votes = Vec::new();
        for EqualVotes { view, step, value, positions, signatures } in &self.groups {
            for (position, signature) in positions.iter().zip(signatures) {
                let Some(voter) = voter_at(position) else { continue };
                votes.push(Vote {
                    index: self.index,
                    view: *view,
                    step: *step,
                    value: *value,
                    voter,
                    signature: *signature,
                });
            }
        }
        votes
    }

    fn is_within_limits(&self) -> bool {
        let count: usize = self.groups.iter().map(|group| group.signatures.len()).sum();
        count <= VOTES_MAX
    }
}

impl RegistryChanges {
    /// Compares two registries that are sorted by address.
    pub fn between(old: &[Registered], new: &[Registered]) -> RegistryChanges {
        let mut changes = RegistryChanges::default();
        let mut rest = old.iter().peekable();
        for entry in new {
            while let Some(gone) = rest.next_if(|old| old.address <= entry.address && *old != entry)
            {
                changes.removed.push(gone.address);
            }
            if rest.next_if_eq(&entry).is_none() {
                changes.added.push(*entry);
            }
        }

        changes.removed.extend(rest.map(|gone| gone.address));
        changes
    }

    /// Makes the new registry from the old one. The caller must check the result, since a peer can
    /// send any changes.
    pub fn apply_to(&self, old: &[Registered]) -> Vec<Registered> {
        let mut new = Vec::with_capacity(old.len() + self.added.len());
        let mut added = self.added.iter().peekable();
        for entry in old {
            if self.removed.binary_search(&entry.address).is_ok() {
                continue;
            }
            while let Some(before) = added.next_if(|next| next.address < entry.address) {
                new.push(*before);
            }
            new.push(*entry);
        }

        new.extend(added);
        new
    }

    pub(crate) fn fit_into_a_frame(&self) -> bool {
        self.removed.len() + self.added.len() <= REGISTRY_PART_ENTRIES
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::codec;
    use crate::types::message::PeerMessage;
    use crate::types::rng::Rng;

    #[test]
    fn positions_come_back_sorted_and_take_about_a_byte_each() {
        let positions = Positions::new(vec![4_095, 0, 7, 8, 7]);
        assert_eq!(Vec::from_iter(positions.iter()), [0, 7, 8, 4_095]);

        let all = Positions::new((0..4_096).collect());
        assert_eq!(codec::encode(&all).len(), 4_096 + 2);
    }

    #[test]
    fn impossible_positions_end_the_list() {
        assert_eq!(Vec::from_iter(Positions(vec![3, u16::MAX, 0]).iter()), [3]);
    }

    #[test]
    fn changes_turn_any_registry_into_any_other() {
        let mut rng = Rng::from_text("registries");
        let mut draw = || {
            let mut registry = Vec::new();
            for number in 0..12 {
                if !rng.one_in(3) {
                    let weight = if rng.one_in(4) { 2 } else { 1 };
                    registry.push(Registered::member(Address([number; 25]), None, weight));
                }
            }
            registry
        };

        for _ in 0..200 {
            let old = draw();
            let new = draw();
            let changes = RegistryChanges::between(&old, &new);
            assert_eq!(changes.apply_to(&old), new);
            assert!(changes.added.iter().all(|entry| !old.contains(entry)));
        }
    }

    #[test]
    fn longest_messages_fit_into_a_frame_and_longer_ones_are_refused() {
        let is_read = |message: CompactMessage| {
            PeerMessage::from_frame(&PeerMessage::Compact(message.clone()).to_frame())
                == Some(PeerMessage::Compact(message))
        };
        let changes = |count| {
            let entry = Registered::member(Address([1; 25]), None, 3);
            let added = vec![Registered { port: u16::MAX, since: u64::MAX, ..entry }; count];
            let changes = RegistryChanges { removed: Vec::new(), added };
            CompactMessage::Changes { registry: Hash::default(), changes }
        };
        let voters = VotersTag::of(&Hash::default());
        let series = Series { voters, round: Round(1), subject: Subject::Heartbeat };
        let want = |count| CompactMessage::Want(series, Positions::new((0..count).collect()));

        assert!(is_read(changes(512)) && !is_read(changes(513)));
        assert!(is_read(want(64)) && !is_read(want(65)));
    }
}
