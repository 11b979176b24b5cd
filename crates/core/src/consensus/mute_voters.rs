//! Finds the voters that run but do not vote, so that the margin before a standstill leaves them
//! out. No rule depends on this.
//!
//! Certificates do not show who is mute, since they hold only the quickest two thirds of the votes,
//! and late votes are not forwarded. But a voter sends its own votes to all its peers, which change
//! with each round. So a seal counts against a voter only if we were connected with that voter.

use std::collections::BTreeMap;

use crate::types::checkpoint::Voter;
use crate::types::key::PublicKey;

/// A voter is mute after this many seals since its last vote, including the seal that it voted on.
const SEALS_UNTIL_MUTE: u8 = 4;

/// Counts for each voter the seals at which it was connected, since we last saw a vote of it.
#[derive(Default)]
pub(crate) struct MuteVoters {
    /// Voters whose count is 0 are left out, as nearly all are in a large network.
    seals_since_vote: BTreeMap<PublicKey, u8>,
}

impl MuteVoters {
    pub(crate) fn contains(&self, voter: &PublicKey) -> bool {
        self.seals_since_vote.get(voter).is_some_and(|seals| *seals >= SEALS_UNTIL_MUTE)
    }

    /// The mute voters, sorted by key.
    pub(crate) fn list(&self) -> Vec<PublicKey> {
        self.seals_since_vote.keys().filter(|voter| self.contains(voter)).copied().collect()
    }

    pub(super) fn record_vote(&mut self, voter: &PublicKey) {
        self.seals_since_vote.remove(voter);
    }

    /// Counts a round seal, and forgets those who are no longer among its `voters`.
    pub(crate) fn record_seal(
        &mut self,
        voters: &[Voter],
        is_connected: impl Fn(&PublicKey) -> bool,
    ) {
        let mut counts = BTreeMap::new();
        for Voter { public_key: key, .. } in voters {
            let before = self.seals_since_vote.get(key).copied().unwrap_or(0);
            let seals = if is_connected(key) { before.saturating_add(1) } else { before };
            if seals > 0 {
                counts.insert(*key, seals);
            }
        }
        self.seals_since_vote = counts;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_connected_voter_becomes_mute_and_one_vote_clears_it() {
        let [near, far] = [1, 2].map(|byte| PublicKey([byte; 32]));
        let voters = [near, far].map(|public_key| Voter { public_key, weight: 1 });
        let mut mute = MuteVoters::default();
        for _ in 0..SEALS_UNTIL_MUTE {
            assert!(!mute.contains(&near));
            mute.record_seal(&voters, |key| *key == near);
        }
        assert!(mute.contains(&near) && !mute.contains(&far));
        mute.record_vote(&near);
        assert!(!mute.contains(&near));
    }
}
