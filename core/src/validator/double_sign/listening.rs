//! Listening: a sign state that may be incomplete is trusted when others have shown nothing new of our key for two full rounds.

use super::DoubleSignProtection;
use crate::contract::note::ClockDistrust;
use crate::rules::beats::Beats;
use crate::types::clock::{Now, Round, Slot, Timestamp};
use crate::types::network::ClockSource;
use crate::types::sign::{ProtectionState, SignState};

/// Full rounds of listening before a new or waiting sign state is trusted. By then the slots that were open at the start are
/// over, and every voter has sent its votes again.
const LISTEN_ROUNDS: u64 = 2;

/// Whether this node can hear signatures of its key at present: a round of listening counts only while it can.
#[derive(Debug, Clone, Copy)]
pub struct ListeningInputs {
    /// A clock before this date is wrong.
    pub built: Timestamp,
    pub distrust: Option<ClockDistrust>,
    /// Whether a masternode of our dial list is connected, or the list is empty.
    pub is_listening: bool,
    /// Whether we are still catching up (`Chain::is_behind`): blocks and votes of ours may be among what is to come.
    ///
    /// Missing bodies of unsealed blocks do not count. A block's signature is in its header, which we have searched already, and a
    /// juror that keeps bodies back could make us wait for ever.
    pub is_behind: bool,
}

impl DoubleSignProtection {
    /// The first round in which we have listened long enough; nothing while we do not listen. A node that begins in round 100
    /// hears rounds 101 and 102 in full, and is ready in 103. The first of the two must be a beat, since a second node signs nothing between beats.
    pub(super) fn ready_in(&self) -> Option<Round> {
        self.listening.map(|round| Round(self.beats.from(round.next()).0 + LISTEN_ROUNDS))
    }

    /// Says which rounds are beats.
    pub(crate) fn set_rules(&mut self, beats: Beats, is_paced: bool) {
        (self.beats, self.is_paced) = (beats, is_paced);
    }

    /// Whether we have listened for two full rounds without a break.
    pub(super) fn has_listened(&self, now: Round) -> bool {
        self.ready_in().is_some_and(|ready| now >= ready)
    }

    /// Takes note of whether we can listen now, and trusts a new or waiting sign state when we have listened long enough.
    pub(super) fn listen(
        &mut self,
        round: Round,
        inputs: &ListeningInputs,
        signed: &mut SignState,
    ) {
        if inputs.distrust.is_some() || !inputs.is_listening {
            self.listening = None;
            return;
        }
        // The round in which this listening began. `self.since` may be earlier, because no break starts it over.
        let since = *self.listening.get_or_insert(round);
        let waits = matches!(signed.protection, ProtectionState::New | ProtectionState::Waiting);
        if waits && !inputs.is_behind && self.has_listened(round) {
            // We cannot know whether this key signed slots before we began to listen. So these slots stay closed, whatever
            // the clock says later.
            let clock = &self.network.clock;
            *signed = signed.closed(since, Slot(clock.slots + clock.seal_slots.saturating_sub(1)));
            self.set(ProtectionState::Proven, signed);
        }
    }

    /// Whether the network's first round has not begun, by a clock that we may believe. Then nobody can have signed anything.
    pub(super) fn is_before_all(&self, now: Now, inputs: &ListeningInputs) -> bool {
        let first = self.network.first_round;
        let is_synchronised = match self.network.constants.clock {
            ClockSource::Synchronised => now.synchronised,
            ClockSource::Local => true,
        };
        let start = self.network.clock.start_of(first, Slot(0));
        is_synchronised && now.wall >= inputs.built && now.wall < start
    }
}
