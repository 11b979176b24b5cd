//! Finds out whether our key is that of a newcomer, which need not listen before it signs
//! (`docs/protocol/13-storage.md`).
//!
//! A node with a new sign state does not know what its key has signed, and on an idle network it
//! would listen for half an hour to find out. But only jurors sign blocks, only voters sign votes,
//! and a member becomes either only through a seal that lists it as heard. So if the newest seal
//! shows no trace of our key, it has no signature that a later one could contradict.
//!
//! To search the chain for the key would not do: old blocks may be pruned or jumped over, and a
//! peer can keep the newest ones back. The sealed state is complete after a jump, too, and carries
//! the voters' signatures. What remains to be shown is that no later round was sealed before this
//! node started, since the key could have voted after that seal. [`NewcomerSeal`] says how.
//!
//! A *new* sign state without any signature becomes proven without listening if all of this holds:
//!
//! 1. The node has caught up with all known seals, trusts its clock, and is connected to a member.
//! 2. Its newest round seal S lists the key as registered. The key is no voter in S, is not among
//!    those heard, and has no figures, penalty or record. The unsealed blocks and the mempool have
//!    no recent heartbeat of it.
//! 3. No later round was sealed before the node started. That is so if the node has been listening
//!    since the round of S or longer, because a later round cannot have been sealed then. Otherwise
//!    the node asks the voters as for a fresh read (§20), and a quorum must name no index above its
//!    own.
//!
//! The node waits until the slot of its start is over, and closes all slots before the present one.
//!
//! **Why it cannot sign twice.** Only voters sign votes, and a key becomes a voter only through a
//! round seal that lists it. By 2 and 3, the key was no voter on any seal that was still open at
//! the start. So all its earlier votes are for indices that are decided, and a node never votes on
//! an index whose certificate it holds. Earlier blocks are in slots up to that of the start, and
//! those are closed. To sign a heartbeat or a ballot twice is no offence, and no record number is
//! used twice, since the key has no record.
//!
//! Lying peers can show an old seal and keep later ones back, but then 3 fails: that seal's round
//! is before the start, and every quorum has an honest voter that names a later index. The rule
//! reads no old block, so it also holds after pruning or a jump, and for a key that was dropped and
//! admitted again.
//!
//! The argument assumes what listening does: the clock is right to within a round, and less than a
//! third of the voters lie.

use crate::blocks::chain::Chain;
use crate::blocks::mempool::Mempool;
use crate::rules::sealed::SealedState;
use crate::types::address::Address;
use crate::types::clock::{Round, SealIndex};
use crate::types::key::PublicKey;
use crate::types::tx::{Statement, Subject, TxKey};

/// Our newest round seal, if it lists our key as a member of which nothing was ever heard.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct NewcomerSeal {
    pub round: Round,
    /// Whether a quorum has confirmed, since this node started, that it lacks no seal.
    pub is_confirmed: bool,
}

impl NewcomerSeal {
    /// Returns `None` if the key is no member, or if anything that we hold shows it in use.
    /// `confirmed_index` is a seal that a quorum has called the newest since our start.
    pub(crate) fn find(
        own: &PublicKey,
        chain: &Chain,
        mempool: &Mempool,
        present: Round,
        confirmed_index: Option<SealIndex>,
    ) -> Option<NewcomerSeal> {
        let sealed = chain.sealed();
        let address = chain.network().address_of(own);
        // A node with this key that is running now sends a heartbeat in every round until a seal
        // has heard it.
        let has_unsealed_heartbeat =
            [present.previous(), present, present.next()].into_iter().any(|round| {
                let subject = Subject::Heartbeat;
                let key = TxKey::Statement(Statement { round, sender: *own, subject });
                chain.state().holds(&key) || mempool.contains_key(&key)
            });

        let is_newcomer = sealed.state.registered(&address).is_some()
            && !has_trace_of(own, &address, &sealed.state)
            && !has_unsealed_heartbeat
            && chain.state().last_record(own) == 0;
        let adopted = chain.seals().adopted().index;
        is_newcomer.then_some(NewcomerSeal {
            round: sealed.checkpoint.round,
            is_confirmed: confirmed_index.is_some_and(|index| index <= adopted),
        })
    }

    /// Whether no later round can have been sealed before this node started. It has been listening
    /// with a trusted clock since the round `listening_since`, and voters do not seal a round
    /// before its blocks are forged. If the seal is older than that, only a quorum can tell.
    pub(crate) fn was_newest_at_start(&self, listening_since: Round) -> bool {
        self.is_confirmed || listening_since <= self.round
    }
}

/// Whether a sealed state shows that the key has been in use. Safety needs only the first two
/// tests. The others leave a key that is known to have a past to the ordinary listening.
fn has_trace_of(key: &PublicKey, address: &Address, state: &SealedState) -> bool {
    state.voters.iter().any(|voter| voter.public_key == *key)
        || state.heard.iter().any(|member| member.public_key == *key)
        || state.figures.of(address).is_some_and(|figures| figures.rounds > 0 || figures.slots > 0)
        || state.penalties.iter().any(|penalty| penalty.address == *address)
}
