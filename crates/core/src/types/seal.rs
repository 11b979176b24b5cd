//! Votes on a checkpoint, and the quorum of votes that certifies it (`docs/protocol.md` §10). How
//! they come to agree is in `crates/core/src/consensus.rs`.

use serde::{Deserialize, Serialize};

use super::checkpoint::{Checkpoint, REGISTRY_MAX, Registered, Voter};
use super::clock::SealIndex;
use super::hash::Hash;
use super::key::{Claim, PublicKey, Purpose, SecretKey, Signature, Verifier};
use super::network::Network;

/// The steps of a consensus view. Tendermint calls them propose, prevote and precommit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Step {
    Propose,
    Prepare,
    Commit,
}

/// The signed vote of one voter. `value` is the identity of a checkpoint, or none for a vote for no
/// checkpoint (nil in the protocol). A proposal is signed as a vote of the step `Propose`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Vote {
    pub index: SealIndex,
    pub view: u32,
    pub step: Step,
    pub value: Option<Hash>,
    pub voter: PublicKey,
    pub signature: Signature,
}

/// Votes for one checkpoint in one view and step, by voters with more than two thirds of the
/// weight. Which step it is, the context says: a quorum of commits certifies the checkpoint, and a
/// quorum of prepares allows a later proposer to propose it again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quorum {
    pub checkpoint: Checkpoint,
    pub view: u32,
    /// Who voted: one bit for each voter, in the order of their addresses, beginning with the
    /// lowest bit of the first byte. The last byte is never zero, so that there is one form.
    pub voters: Vec<u8>,
    /// One signature for each bit that is set in `voters`, in the same order.
    pub signatures: Vec<Signature>,
}

/// The checkpoint that the proposer of a view proposes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    /// The proposer's signature: a vote of the step `Propose` for the identity of the checkpoint.
    pub vote: Vote,
    pub checkpoint: Checkpoint,
    /// The prepare quorum for this checkpoint from an earlier view, if the proposer has one.
    pub prepared: Option<Quorum>,
}

/// A seal as it is sent and stored. The checkpoint has only digests of the registry and the voters.
/// So the lists themselves come with the seal, but only when they have changed since the seal
/// before.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seal {
    pub certificate: Quorum,
    /// The registry, if it has changed.
    pub registry: Option<Vec<Registered>>,
    /// The voters who decide on the next seal, if they have changed.
    pub voters: Option<Vec<Voter>>,
}

impl Step {
    fn number(self) -> u64 {
        match self {
            Step::Propose => 0,
            Step::Prepare => 1,
            Step::Commit => 2,
        }
    }
}

/// What a voter signs: index ‖ view ‖ step ‖ value, with zeros for no value.
fn voted_bytes(index: SealIndex, view: u32, step: Step, value: Option<Hash>) -> [u8; 56] {
    let mut bytes = [0; 56];
    bytes[..8].copy_from_slice(&index.to_be_bytes());
    bytes[8..16].copy_from_slice(&u64::from(view).to_be_bytes());
    bytes[16..24].copy_from_slice(&step.number().to_be_bytes());
    bytes[24..].copy_from_slice(&value.unwrap_or_default().0);
    bytes
}

/// Whether a bitmap of voters has this one: bit i % 8 of byte i / 8 is set for voter i.
pub(crate) fn has_position(bitmap: &[u8], voter: u16) -> bool {
    bitmap.get(usize::from(voter / 8)).is_some_and(|byte| (byte >> (voter % 8)) & 1 == 1)
}

impl Vote {
    /// Signs a vote.
    pub fn sign(
        (index, view, step): (SealIndex, u32, Step),
        value: Option<Hash>,
        key: &SecretKey,
        network: &Network,
        verifier: &Verifier,
    ) -> Vote {
        let bytes = voted_bytes(index, view, step, value);
        let signature = verifier.sign(key, Purpose::Vote, &network.id(), &[&bytes]);
        Vote { index, view, step, value, voter: key.public(), signature }
    }

    /// Whether the voter it names signed it, for this network.
    ///
    /// A value of zeros is refused. Its signed bytes are the same as those of a vote without a
    /// value. So from one honest vote anybody could make a second one with the same signature, and
    /// accuse the voter of voting twice.
    pub fn is_signed(&self, network: &Network, verifier: &Verifier) -> bool {
        self.value != Some(Hash::default()) && verifier.verify_claim(&self.claim(network))
    }

    pub(crate) fn claim(&self, network: &Network) -> Claim {
        let bytes = voted_bytes(self.index, self.view, self.step, self.value);
        Claim::new(&self.voter, Purpose::Vote, &network.id(), &[&bytes], &self.signature)
    }
}

impl Quorum {
    /// A quorum of these signatures, given with the positions of their voters in ascending order.
    pub fn new(checkpoint: Checkpoint, view: u32, votes: &[(u16, Signature)]) -> Quorum {
        let byte_count = votes.last().map_or(0, |(highest, _)| usize::from(*highest) / 8 + 1);
        let mut voters = vec![0; byte_count];
        for (position, _) in votes {
            voters[usize::from(*position) / 8] |= 1 << (position % 8);
        }
        let signatures = votes.iter().map(|(_, signature)| *signature).collect();
        Quorum { checkpoint, view, voters, signatures }
    }

    /// The positions of its voters, ascending.
    pub fn positions(&self) -> impl Iterator<Item = u16> + '_ {
        let bits = self.voters.len().min(REGISTRY_MAX / 8) * 8;
        let bits = u16::try_from(bits).expect("at most 4,096");
        (0..bits).filter(|at| has_position(&self.voters, *at))
    }

    /// The votes one by one. `voter_at` says which voter is at a position; positions without a
    /// voter are left out.
    pub fn votes<'a>(
        &'a self,
        step: Step,
        voter_at: impl Fn(u16) -> Option<PublicKey> + 'a,
    ) -> impl Iterator<Item = Vote> + 'a {
        let index = self.checkpoint.index;
        let view = self.view;
        let value = Some(self.checkpoint.id());
        self.positions().zip(&self.signatures).filter_map(move |(position, signature)| {
            let voter = voter_at(position)?;
            Some(Vote { index, view, step, value, voter, signature: *signature })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::clock::{Height, Round};
    use crate::types::hash::BlockHash;

    #[test]
    fn quorum_returns_the_positions_of_its_votes() {
        let checkpoint = Checkpoint {
            index: SealIndex(1),
            round: Round(1),
            height: Height(1),
            block: BlockHash(Hash([1; 32])),
            history: Hash([1; 32]),
            state: Hash([2; 32]),
            registry: Hash([3; 32]),
            signers: Hash([4; 32]),
            voters: Hash([5; 32]),
        };
        let votes: Vec<_> = [0, 7, 8, 300].into_iter().map(|at| (at, Signature([9; 64]))).collect();
        let quorum = Quorum::new(checkpoint, 3, &votes);
        assert_eq!(quorum.positions().collect::<Vec<_>>(), [0, 7, 8, 300]);
        assert_eq!(quorum.voters.len(), 38);
        assert_eq!(quorum.votes(Step::Commit, |_| Some(PublicKey([1; 32]))).count(), 4);
    }
}
