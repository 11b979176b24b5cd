//! When a member sends a heartbeat between beats, and so wakes a quiet network
//! (`docs/protocol/19-rules-2.md`).

use crate::rules::sealed::Anchor;
use crate::types::clock::Round;
use crate::types::hash::{Hash, Hasher};
use crate::types::key::PublicKey;
use crate::types::sign::VoteRecord;

/// Decides when we send an extra heartbeat, which makes an idle network seal a round.
pub(crate) struct WakeHeartbeats {
    /// Whether we should send an extra heartbeat. True after a start and after the members have
    /// changed.
    pub is_heartbeat_wanted: bool,
    /// Our last vote before the start, or `Some(None)` if we had never voted. `None` unless we have
    /// been a voter ever since the start.
    last_vote_before_start: Option<Option<VoteRecord>>,
    /// The digests of the registry and of the active members at the last seal.
    members_at_last_seal: (Hash, Hash),
    /// The first round in which the members that were last added to the registry can send
    /// heartbeats.
    newcomers_first_round: Option<Round>,
}

impl WakeHeartbeats {
    /// Starts from the newest seal and the last vote in our sign state.
    pub(crate) fn new(
        sealed: &Anchor,
        own: &PublicKey,
        vote: Option<VoteRecord>,
    ) -> WakeHeartbeats {
        let last_vote_before_start = is_voter(sealed, own).then_some(vote);
        WakeHeartbeats {
            is_heartbeat_wanted: true,
            last_vote_before_start,
            members_at_last_seal: registry_and_members_digests(sealed),
            newcomers_first_round: None,
        }
    }

    /// Asks for a heartbeat if a new round seal has changed the members. All members send one,
    /// because the voters change only when enough are heard in one round.
    pub(crate) fn on_seal_adopted(&mut self, sealed: &Anchor, own: &PublicKey) {
        if !is_voter(sealed, own) {
            self.last_vote_before_start = None;
        }

        let (registry, members) = registry_and_members_digests(sealed);
        let (last_registry, last_members) = &self.members_at_last_seal;
        let has_new_registry = registry != *last_registry;
        if has_new_registry || members != *last_members {
            self.is_heartbeat_wanted = true;
        }
        self.members_at_last_seal = (registry, members);

        if has_new_registry {
            // A block of the next round names this seal, and so makes it the anchor of the round
            // after that.
            self.newcomers_first_round = Some(sealed.checkpoint.round.next().next());
        }
    }

    /// Whether newcomers send their first heartbeats in this round. If the others do so too, its
    /// seal gives them their votes.
    pub(crate) fn expects_newcomers(&self, round: Round) -> bool {
        self.newcomers_first_round == Some(round)
    }

    /// Whether we are a voter and have signed no vote since the start, so that nothing shows yet
    /// that this version can vote.
    pub(crate) fn has_not_voted_since_start(&self, last: Option<VoteRecord>) -> bool {
        self.last_vote_before_start == Some(last)
    }
}

fn is_voter(sealed: &Anchor, own: &PublicKey) -> bool {
    sealed.state.voters.iter().any(|voter| voter.public_key == *own)
}

fn registry_and_members_digests(sealed: &Anchor) -> (Hash, Hash) {
    let mut members = Hasher::new("active members");
    for member in sealed.state.active() {
        members.update(&member.public_key.0);
    }
    (sealed.checkpoint.registry, members.finish())
}
