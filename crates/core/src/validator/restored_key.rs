//! Decides when a key from a backup file may sign again.
//!
//! Such a node has neither a sign state nor a chain. Ordinary listening is not enough for it: by the
//! network file a founder is the only member, so it would hear nothing, and then sign seal 1 a second
//! time. Nor is one member enough, since another may hold a later seal. So the node asks all members,
//! unless the others have sealed a round without it.
//!
//! The sign state is written before the key, as *missing*. So a node that has lost `restore.json`,
//! or an older release, signs nothing. With that file, the state becomes *proven* in one of three
//! ways, and `sign-state wait` shortens none.
//!
//! **The others have sealed without it.** The node holds the seal of a round that began after its
//! start, and has listened as usual. A voter votes on index i + 1 only when it holds seal i. So all
//! votes of the old card are for decided indices, on which no node votes again.
//!
//! **All have answered.** All of this holds:
//!
//! 1. Each other member of the node's newest seal has been connected for two full rounds, unless
//!    the owner has declared it gone. At least one is connected. The count begins again whenever a
//!    member comes or goes.
//! 2. The node has adopted the newest seal that any of them shows, and that seal is no older than
//!    the backup's.
//! 3. In each of those rounds the node has asked them for their votes on the next seal. Its own
//!    votes among them, and their lock, are in the sign state.
//! 4. If the key is a quorum alone, the owner has confirmed that these are all members.
//!
//! The members come from the fetched chain, so the age of the backup does not matter. Let n be the
//! node's newest seal. If the key is no quorum alone, a seal n + 2 needs the vote of another voter
//! who holds seal n + 1, and by 1 and 2 there is none. A key that is a quorum alone may have
//! admitted cleo while ben was off. Then ben's chain looks complete, and only the owner knows
//! better, which is the reason for 4. So no member holds a seal above n, and by 3 the node goes on
//! after its last known vote on n + 1.
//!
//! **A coin's network stands still.** Among strangers, somebody is always missing. If seals have
//! stalled and the key is a voter, 1 is replaced by this: the voters that the node has heard for two
//! rounds have more than a third of the weight, and the owner has confirmed the standstill. A later
//! seal that only absent nodes hold is then unlikely, but possible, which is why the owner is asked.
//!
//! In each way, all slots up to the round in which listening began are closed, so no block is
//! signed twice. Record numbers are protected as after any lost database.
//!
//! All of this assumes four things:
//!
//! - The old card never runs again. What it signed and sent to nobody is lost, and those positions
//!   are signed anew. So a lone voter whose line was dead loses its last writes, and a proof or
//!   archive of them contradicts the new chain. If the old card does run, the node that first sees
//!   the other's signature stops.
//! - The owner's answers are true. A member that was left out, and has later seals, halts or stays
//!   on its own chain.
//! - Members show the votes of their present view, and their highest prepare quorum.
//! - The clocks of both cards are right to within a round.
//!
//! If the card died during a vote, and took the only copy of a block or prepare quorum with it, the
//! node stays bound by its lock. The network then needs a listed checkpoint.

use std::collections::{BTreeMap, BTreeSet};

use crate::contract::event::{RestoreProgress, RestoreStage, RestoredKey};
use crate::types::address::Address;
use crate::types::clock::SealIndex;

/// What a restored node knows at one moment.
#[derive(Debug, Clone, Default)]
pub(crate) struct RestoreFacts {
    /// The other members by our newest seal.
    pub others: BTreeSet<Address>,
    /// The index of the newest seal that each connected member has shown.
    pub shown_seals: BTreeMap<Address, SealIndex>,
    /// The index of our newest adopted seal.
    pub own_seal: SealIndex,
    pub has_quorum_alone: bool,
    /// Whether a round that began after our start is sealed. The old card then cannot have voted on
    /// any seal that is still open.
    pub has_seal_since_start: bool,
    /// Whether a coin's network stands still, and the key is one of its voters.
    pub is_vote_needed: bool,
}

impl RestoreFacts {
    /// What the key has to wait for.
    pub(crate) fn judge(&self, key: &RestoredKey) -> RestoreProgress {
        let (answered, mut missing): (Vec<Address>, Vec<Address>) =
            self.others.iter().partition(|member| self.shown_seals.contains_key(member));
        missing.retain(|member| !key.gone.as_ref().is_some_and(|gone| gone.contains(member)));
        let stage = if answered.is_empty() {
            RestoreStage::Searching
        } else if self.has_seal_since_start {
            RestoreStage::Listening
        } else if self.shown_seals.values().any(|index| *index > self.own_seal) {
            RestoreStage::Fetching
        } else if self.own_seal < key.seal {
            RestoreStage::SealLost
        } else if self.is_vote_needed && !missing.is_empty() {
            missing.clear();
            if key.gone.is_some() { RestoreStage::Listening } else { RestoreStage::VoteNeeded }
        } else if !missing.is_empty() {
            RestoreStage::MembersMissing
        } else if self.has_quorum_alone && key.gone.is_none() {
            // The old card could admit a member of whom none of these has heard.
            RestoreStage::Unconfirmed
        } else {
            RestoreStage::Listening
        };
        RestoreProgress { stage, answered, missing }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;

    fn member(number: u8) -> Address {
        fixture::network(1, &[]).address_of(&fixture::key(number).public())
    }

    /// A lone voter at seal 9, with the other members 2 and 3.
    fn facts(shown: &[(u8, u64)]) -> RestoreFacts {
        RestoreFacts {
            others: [member(2), member(3)].into(),
            shown_seals: shown
                .iter()
                .map(|(number, seal)| (member(*number), SealIndex(*seal)))
                .collect(),
            own_seal: SealIndex(9),
            has_quorum_alone: true,
            has_seal_since_start: false,
            is_vote_needed: false,
        }
    }

    fn stage(facts: &RestoreFacts, seal: SealIndex, gone: Option<&[u8]>) -> RestoreStage {
        let gone = gone.map(|all| all.iter().copied().map(member).collect());
        facts.judge(&RestoredKey::new(seal, gone)).stage
    }

    #[test]
    fn founder_that_hears_nobody_waits_whatever_its_owner_says() {
        assert_eq!(
            stage(&RestoreFacts::default(), SealIndex(0), Some(&[])),
            RestoreStage::Searching
        );
        assert_eq!(stage(&facts(&[]), SealIndex(0), Some(&[2, 3])), RestoreStage::Searching);
    }

    #[test]
    fn absent_member_is_awaited_until_it_is_declared_gone_or_a_new_round_is_sealed() {
        let mut facts = facts(&[(2, 9)]);
        assert_eq!(stage(&facts, SealIndex(0), Some(&[])), RestoreStage::MembersMissing);
        assert_eq!(stage(&facts, SealIndex(0), Some(&[3])), RestoreStage::Listening);
        facts.has_seal_since_start = true;
        assert_eq!(stage(&facts, SealIndex(0), None), RestoreStage::Listening);
    }

    #[test]
    fn later_seal_of_a_member_or_of_the_backup_is_awaited() {
        assert_eq!(
            stage(&facts(&[(2, 9), (3, 10)]), SealIndex(0), Some(&[3])),
            RestoreStage::Fetching
        );
        assert_eq!(
            stage(&facts(&[(2, 9), (3, 8)]), SealIndex(10), Some(&[])),
            RestoreStage::SealLost
        );
    }

    #[test]
    fn needed_voter_waits_for_its_owner_in_place_of_absent_members_but_not_of_later_seals() {
        let needed = |shown| RestoreFacts { is_vote_needed: true, ..facts(shown) };
        assert_eq!(stage(&needed(&[(2, 9)]), SealIndex(9), None), RestoreStage::VoteNeeded);
        assert_eq!(stage(&needed(&[(2, 9)]), SealIndex(9), Some(&[])), RestoreStage::Listening);
        assert_eq!(stage(&needed(&[(2, 10)]), SealIndex(9), Some(&[])), RestoreStage::Fetching);
        assert_eq!(stage(&needed(&[(2, 9)]), SealIndex(10), Some(&[])), RestoreStage::SealLost);
    }

    #[test]
    fn only_the_owner_of_a_lone_voter_is_asked_whether_all_are_there() {
        let mut facts = facts(&[(2, 9), (3, 8)]);
        assert_eq!(stage(&facts, SealIndex(9), None), RestoreStage::Unconfirmed);
        facts.has_quorum_alone = false;
        assert_eq!(stage(&facts, SealIndex(9), None), RestoreStage::Listening);
    }
}
