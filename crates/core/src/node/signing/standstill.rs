//! Tells a standstill of a coin's network from an island, for a node that listens before it signs.
//!
//! Such a node usually knows by a new seal that it hears the real network. But if the seal needs its
//! own vote, none comes. It then goes by the voters that it hears: with more than a third of the
//! weight among them, the others cannot seal either.

use std::collections::BTreeSet;

use crate::consensus::Consensus;
use crate::node::replica::Replica;
use crate::types::checkpoint::Voter;
use crate::types::clock::Now;
use crate::types::key::PublicKey;

/// Whether seals have stalled everywhere, and we are among the voters that could end that.
pub(super) fn is_vote_needed(replica: &Replica, consensus: &Consensus, now: Now) -> bool {
    let (voters, own_key) = (replica.blocks.certificates().electorate(), replica.key.public());
    if replica.is_membership_by_vote()
        || !replica.have_seals_stalled(now)
        || voters.position(&own_key).is_none()
        || replica.member_peers().next().is_none()
    {
        return false;
    }

    let absent: Option<BTreeSet<PublicKey>> =
        consensus.absent_voters(now.mono).map(|it| it.into_iter().collect());
    let is_heard = |Voter { public_key: key, .. }: &&Voter| {
        absent.as_ref().is_some_and(|it| !it.contains(key))
            || *key == own_key
            || replica.peers.with_key(key).is_some()
    };
    let heard = voters.voters().iter().filter(is_heard);
    voters.exceeds_one_third(heard.map(|it| u64::from(it.weight)).sum())
}
