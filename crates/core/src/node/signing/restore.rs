//! Keeps a key from a backup file listening until `validator/restored_key.rs` lets it sign, and asks
//! the members for the votes that it may have cast.

use crate::contract::event::{RestoreProgress, RestoreStage, RestoredKey};
use crate::contract::event_context::EventContext;
use crate::node::replica::Replica;
use crate::types::clock::{Now, Round};
use crate::types::message::PeerMessage;
use crate::validator::double_sign::ListeningInputs;
use crate::validator::forging::has_quorum_alone;
use crate::validator::restored_key::RestoreFacts;

/// The wait of a restored key.
#[derive(Default)]
pub(super) struct RestoreWait {
    pub key: RestoredKey,
    /// How the wait stood at the last event.
    pub progress: Option<RestoreProgress>,
    asked_for_votes_in: Option<Round>,
}

impl RestoreWait {
    /// Adjusts `inputs` to what counts as listening for a restored key. Returns whether
    /// all members are connected, in which case there is no need to wait for a beat.
    pub(super) fn restrict_listening(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        is_vote_needed: bool,
        inputs: &mut ListeningInputs,
    ) -> bool {
        let facts = gather_facts(replica, is_vote_needed, ctx.now);
        let before = self.progress.take();
        let RestoreProgress { stage, answered, missing } =
            self.progress.insert(facts.judge(&self.key));

        // The listening begins again when a member turns up, so that each is heard for the whole
        // time.
        let is_steady = before.is_some_and(|before| before.answered == *answered);
        let hears_all = is_steady && !answered.is_empty() && missing.is_empty();
        let hears_enough = hears_all || is_vote_needed;
        inputs.can_hear_peers =
            hears_enough || (inputs.can_hear_peers && facts.has_seal_since_start);
        inputs.has_substitute &= facts.has_seal_since_start;
        inputs.is_behind |= *stage != RestoreStage::Listening;
        inputs.newcomer = None;

        let round = replica.voting_round(ctx.now);
        if hears_enough && self.asked_for_votes_in != Some(round) {
            self.asked_for_votes_in = Some(round);
            // Unasked, members repeat only their own votes. A request for view 0 gets us all votes
            // of their present view.
            let request = PeerMessage::WantVotes {
                index: facts.own_seal + 1,
                view: 0,
                prepares: Vec::new(),
                commits: Vec::new(),
            };
            let members = replica.member_peers().map(|peer| peer.id).collect();
            ctx.out.broadcast(members, request);
        }
        hears_all
    }
}

fn gather_facts(replica: &Replica, is_vote_needed: bool, now: Now) -> RestoreFacts {
    let state = replica.sealed_state();
    let members = state.members().map(|member| member.address);
    let shown =
        replica.member_peers().filter_map(|peer| Some((peer.address?, peer.tip?.seal.index)));
    // By a clock that is behind, an old seal would seem to be from after the start.
    let sealed_round = state.round.min(replica.voting_round(now));
    RestoreFacts {
        others: members.filter(|address| *address != replica.own_address).collect(),
        shown_seals: shown.collect(),
        own_seal: replica.chain().seals().adopted().index,
        has_quorum_alone: has_quorum_alone(state, &replica.key.public()),
        is_vote_needed,
        has_seal_since_start: sealed_round > replica.start_round(now)
            && !replica.peers.is_clock_behind(now)
            && !has_quorum_alone(state, &replica.key.public()),
    }
}
