//! Which messages show that their sender's node runs (`docs/protocol/06-plan.md`).
//!
//! A member that is *heard* in a round earns its shares, draws tickets, and gets a vote. Among
//! friends any message is enough for that. But messages can be signed years ahead, so a holder of
//! coins could earn with a cron job, and would become a voter that never votes.
//!
//! So where shares are paid, only a heartbeat counts, and only if it has the *tag* of a recent
//! seal. Nobody knows a seal's id in advance. Two bytes are enough, because a chain takes one
//! heartbeat of a sender for each round, and so one guess. Other messages stay valid, so the rule
//! never makes a block invalid.
//!
//! A program that holds keys and follows the chain still earns without voting. It counts as faulty
//! weight, of which the network tolerates less than a third. The alternatives are worse: paying for
//! signatures in certificates would pay only the quickest two thirds, and paying for tests or
//! forged blocks would let a rival spoil them.

use crate::types::clock::SealIndex;
use crate::types::hash::hash;
use crate::types::key::PublicKey;
use crate::types::network::Network;
use crate::types::point::SealRef;
use crate::types::tx::{Body, Tx};

/// The seals of the last block before a round. Their tags count in all blocks of that round.
#[derive(Debug, Clone, Copy)]
pub(crate) struct EarlierSeals {
    /// The seal in that block's header. It is the round's anchor, unless a restart has replaced it
    /// after the heartbeats were sent.
    pub named: SealRef,
    /// The anchor of that block's round, for heartbeats that are late or come from a fork.
    pub anchor: SealRef,
}

impl EarlierSeals {
    /// The seals for a round before which nothing is known but this seal.
    pub(crate) fn only(seal: SealRef) -> EarlierSeals {
        EarlierSeals { named: seal, anchor: seal }
    }

    /// Whether a message makes its sender heard, in a block that names `block_seal`.
    pub(crate) fn is_heard_by(&self, message: &Tx, block_seal: SealRef, network: &Network) -> bool {
        if !network.has_strict_shares() {
            return true;
        }
        let Body::Heartbeat { seal_tag, .. } = message.body else { return false };
        // Genesis is known in advance, so it must not count once the first holders can send.
        let older = (self.anchor.index > SealIndex::GENESIS).then_some(self.anchor);
        let mut seals = [self.named, block_seal].into_iter().chain(older);
        seals.any(|seal| heartbeat_tag(&seal, &message.sender) == seal_tag)
    }
}

/// What a heartbeat has in its field `seal_tag` to show that its sender knows this seal.
pub(crate) fn heartbeat_tag(seal: &SealRef, sender: &PublicKey) -> u16 {
    let [high, low, ..] = hash("heard", &[&seal.checkpoint.0, &sender.0]).0;
    u16::from_be_bytes([high, low])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;
    use crate::types::clock::Round;
    use crate::types::hash::Hash;
    use crate::types::key::Signature;
    use crate::types::network::Profile;

    const SENDER: PublicKey = PublicKey([1; 32]);

    fn seal(index: u8) -> SealRef {
        SealRef { index: SealIndex(index.into()), checkpoint: Hash([index; 32]) }
    }

    fn heartbeat(index: u8, key: PublicKey) -> Body {
        let seal_tag = heartbeat_tag(&seal(index), &key);
        Body::Heartbeat { version: 1, commitment: Hash::default(), seal_tag }
    }

    /// Whether a message counts in a block that names the seal `newest`, with a seal in each round.
    fn counts(body: Body, newest: u8, network: &Network) -> bool {
        let message = Tx { round: Round(9), sender: SENDER, body, signature: Signature([0; 64]) };
        let earlier = EarlierSeals { named: seal(newest - 1), anchor: seal(newest - 2) };
        earlier.is_heard_by(&message, seal(newest), network)
    }

    #[test]
    fn only_heartbeat_with_own_tag_of_a_recent_seal_counts() {
        let coin = Network::main().with_todays_rules(Profile::Ledger).unwrap();
        let counted = |newest| {
            Vec::from_iter((0..9).filter(|it| counts(heartbeat(*it, SENDER), newest, &coin)))
        };
        assert_eq!(counted(7), [5, 6, 7]);
        assert_eq!(counted(2), [1, 2], "genesis is known in advance");
        assert!(!counts(heartbeat(7, PublicKey([2; 32])), 7, &coin), "a copied tag");
        assert!(!counts(Body::Ballot(Vec::new()), 7, &coin));
    }

    #[test]
    fn any_message_counts_among_friends_and_on_a_network_of_the_older_form() {
        for network in [Network::clone(&fixture::network(3, &[])), Network::main()] {
            assert!(counts(heartbeat(1, SENDER), 7, &network));
            assert!(counts(Body::Ballot(Vec::new()), 7, &network));
        }
    }
}
