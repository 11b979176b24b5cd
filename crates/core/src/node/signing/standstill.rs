//! Finds out whether a coin's network stands still, or whether this node is only cut off from it.
//! A node needs to know that while it listens before it signs.
//!
//! Such a node usually knows by a new seal that it hears the real network. But if the seal needs
//! the node's own vote, no seal comes. The node then goes by the voters that it hears. If they have
//! more than a third of the weight, the other voters cannot seal either.

use std::collections::BTreeSet;

use crate::consensus::Consensus;
use crate::node::replica::Replica;
use crate::types::clock::Now;
use crate::types::key::PublicKey;

/// Whether seals have stalled everywhere, and we are among the voters that could end that.
pub(super) fn is_vote_needed(replica: &Replica, consensus: &Consensus, now: Now) -> bool {
    let voters = replica.blocks.certificates().electorate();
    let own_key = replica.key.public();
    if replica.is_membership_by_vote()
        || !replica.have_seals_stalled(now)
        || voters.position(&own_key).is_none()
        || replica.member_peers().next().is_none()
    {
        return false;
    }

    let absent: Option<BTreeSet<PublicKey>> =
        consensus.absent_voters(now.mono).map(|keys| keys.into_iter().collect());
    let heard = voters.voters().iter().filter(|voter| {
        let key = &voter.public_key;
        let is_voting = absent.as_ref().is_some_and(|absent| !absent.contains(key));
        is_voting || *key == own_key || replica.peers.with_key(key).is_some()
    });
    voters.exceeds_one_third(heard.map(|voter| u64::from(voter.weight)).sum())
}
