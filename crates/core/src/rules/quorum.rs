//! The voters who decide on one seal: their weights, who proposes, and whether they have a quorum
//! (`docs/protocol.md` §10).
//!
//! One third and two thirds are always counted by weight, not by heads.
//!
//! Voters propose in turns. In a *cycle* of views each voter has one turn, and the order is drawn
//! anew for each cycle. The simpler ways fail: a draw for each view could pick an absent voter
//! repeatedly. With a fixed order, hostile voters could choose adjacent keys. With one order per
//! seal and an even number of voters, each would get only even or only odd views.

use crate::types::checkpoint::{REGISTRY_MAX, Voter, voters_digest};
use crate::types::clock::SealIndex;
use crate::types::hash::{Hash, hash};
use crate::types::key::{Claim, PublicKey, Verifier};
use crate::types::network::Network;
use crate::types::seal::{Quorum, Step, Vote};

/// The voters of one instance. Votes in a quorum name a voter by its position in the sealed list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Electorate {
    voters: Vec<Voter>,
    /// The positions in `voters`, sorted by key. A tree would hold each key once more.
    by_key: Vec<u16>,
    /// The sum of the weights of `voters`.
    total_weight: u64,
}

/// Why a quorum is not valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum QuorumError {
    /// The quorum's bitmap is malformed, names an unknown voter, or does not match its signatures.
    #[error("voters and signatures do not belong together")]
    Shape,
    /// The signers have only two thirds of the weight, or less.
    #[error("its voters have two thirds of the weight or less")]
    Weight,
    /// A signature is wrong.
    #[error("a signature does not hold")]
    Signature,
}

impl Electorate {
    /// The electorate of a sealed list of voters. Only the first 4,096 count.
    pub fn new(voters: &[Voter]) -> Electorate {
        let voters: Vec<Voter> = voters.iter().take(REGISTRY_MAX).copied().collect();
        let mut by_key = Vec::from_iter((0..).take(voters.len()));
        by_key.sort_by_key(|at| &voters[usize::from(*at)].public_key);
        let total_weight = voters.iter().map(|voter| u64::from(voter.weight)).sum();
        Electorate { voters, by_key, total_weight }
    }

    /// All voters, by position.
    pub fn voters(&self) -> &[Voter] {
        &self.voters
    }

    /// Sum of all weights.
    pub fn total(&self) -> u64 {
        self.total_weight
    }

    /// The position of a voter.
    pub fn position(&self, key: &PublicKey) -> Option<u16> {
        let end = self.by_key.partition_point(|at| self.key_at(*at) <= key);
        let position = *self.by_key[..end].last()?;
        (self.key_at(position) == key).then_some(position)
    }

    fn key_at(&self, position: u16) -> &PublicKey {
        &self.voters[usize::from(position)].public_key
    }

    /// The voter at a position.
    pub fn voter(&self, position: u16) -> Option<&Voter> {
        self.voters.get(usize::from(position))
    }

    /// The weight of the voter at a position, or 0 if there is none.
    pub fn weight(&self, position: u16) -> u64 {
        self.voter(position).map_or(0, |voter| u64::from(voter.weight))
    }

    /// Whether this weight is more than two thirds.
    pub fn is_quorum(&self, weight: u64) -> bool {
        exceeds_two_thirds(weight, self.total_weight)
    }

    /// Whether this weight is more than one third. Then at least one honest voter is among those
    /// who have it.
    pub(crate) fn exceeds_one_third(&self, weight: u64) -> bool {
        3 * weight > self.total_weight
    }

    /// The voter that may propose in a view of the seal `index`, by its position in `voters()`.
    /// `beacon` is that of the seal before. None when there are no voters.
    ///
    /// Voters take turns, so that one who is away cannot hold up view after view. When all had
    /// their turn, the next *cycle* begins. In each cycle they come in the order of H("proposer",
    /// beacon ‖ index ‖ cycle ‖ address), lowest first (`docs/protocol/10-seals.md`).
    pub fn proposer(
        &self,
        network: &Network,
        beacon: &Hash,
        index: SealIndex,
        view: u32,
    ) -> Option<u16> {
        let view = view as usize;
        let count = self.voters.len();
        let cycle = (view.checked_div(count)? as u64).to_be_bytes();

        let mut scores = Vec::with_capacity(count);
        for (voter, position) in self.voters.iter().zip(0..) {
            let address = network.address_of(&voter.public_key);
            let parts: [&[u8]; 4] = [&beacon.0, &index.to_be_bytes(), &cycle, &address.0];
            scores.push((hash("proposer", &parts), address, position));
        }
        let (_, (_, _, position), _) = scores.select_nth_unstable(view % count);
        Some(*position)
    }

    /// Whether a quorum is valid for these voters and this step. The cheap checks come first, then
    /// the signatures.
    pub fn check(
        &self,
        quorum: &Quorum,
        step: Step,
        network: &Network,
        verifier: &Verifier,
    ) -> Result<(), QuorumError> {
        self.check_weight(quorum)?;
        let claims = self.votes(quorum, step).map(|vote| vote.claim(network));
        if !verifier.verify_all(claims) {
            return Err(QuorumError::Signature);
        }
        Ok(())
    }

    /// Goes on verifying the signatures of a quorum. The first `verified` are known to be valid,
    /// and at most `budget` more are checked; both counters are updated. Returns whether all are
    /// verified.
    pub(crate) fn verify_within_budget(
        &self,
        quorum: &Quorum,
        step: Step,
        verified: &mut usize,
        budget: &mut usize,
        network: &Network,
        verifier: &Verifier,
    ) -> Result<bool, QuorumError> {
        let mut votes = self.votes(quorum, step).skip(*verified);
        let batch: Vec<Claim> =
            votes.by_ref().take(*budget).map(|vote| vote.claim(network)).collect();
        *budget -= batch.len();
        *verified += batch.len();
        if !verifier.verify_all(batch) {
            return Err(QuorumError::Signature);
        }
        Ok(votes.next().is_none())
    }

    /// The votes of a quorum one by one, with the keys of the voters at its positions.
    pub fn votes<'a>(&'a self, quorum: &'a Quorum, step: Step) -> impl Iterator<Item = Vote> + 'a {
        quorum.votes(step, |at| self.voter(at).map(|voter| voter.public_key))
    }

    /// Checks the form and the weight of a quorum, but not its signatures.
    pub(crate) fn check_weight(&self, quorum: &Quorum) -> Result<(), QuorumError> {
        if quorum.voters.last() == Some(&0) {
            return Err(QuorumError::Shape);
        }
        let count = quorum.voters.iter().map(|byte| byte.count_ones() as usize).sum::<usize>();
        let known = quorum.positions().filter(|at| self.voter(*at).is_some()).count();
        if count != quorum.signatures.len() || known != count {
            return Err(QuorumError::Shape);
        }
        if !self.is_quorum(quorum.positions().map(|at| self.weight(at)).sum()) {
            return Err(QuorumError::Weight);
        }
        Ok(())
    }

    /// The hash of the list of voters, as a checkpoint contains it.
    pub fn digest(&self) -> Hash {
        voters_digest(&self.voters)
    }
}

/// Whether a weight is more than two thirds of another.
pub fn exceeds_two_thirds(weight: u64, of: u64) -> bool {
    3 * weight > 2 * of
}
