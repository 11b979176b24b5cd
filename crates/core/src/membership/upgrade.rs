//! Our votes for rules 2, and for the switch that follows them (`docs/protocol/22-switch.md`).
//!
//! These votes are derived from the operator's yes or no and the sealed state. They are never among
//! the stored votes of `ballot.rs`, since what they ask for changes with that state.
//!
//! If the network file names no profile, the operator's vote is for `friends`, or with a PoW ledger
//! for `ledger`. Under rules 2 a node votes for the switch when its operator does, or when every
//! member has shown a recent version for a day since the node's start. It need not wait that day if
//! it has run since the first four seals of a network with a profile.
//! After `members upgrade --no` it does not vote by itself.

use crate::contract::tables::{self, DbView, Overlay, RowKind, Table};
use crate::rules::decisions;
use crate::rules::sealed::SealedState;
use crate::types::clock::Round;
use crate::types::decision::Decision;
use crate::types::network::{
    Network, PACE_MS, PRIVATE, Parameter, Profile, SWITCH_PARAMETER_ID, Setting, Source,
};

/// The key suffix of the row with the operator's vote on the switch. The row with the vote on
/// rules 2 has no suffix.
const SWITCH_VOTE_KEY_SUFFIX: &[u8] = b"switch";

/// Whether our operator wants rules 2, and the switch.
#[derive(Default)]
pub(crate) struct UpgradeVotes {
    /// The round in which the operator's vote for rules 2 expires. Without a vote the network file
    /// decides.
    rules_2_vote_expiry: Option<Round>,
    /// The round in which the operator's vote for the switch expires. `Round(0)` is a no, which
    /// also stops our automatic vote.
    switch_vote_expiry: Option<Round>,
    /// Whether this process has run since the first seals of a network that was founded with a
    /// profile.
    pub has_run_since_founding: bool,
    /// The round in which we have last looked at the members' versions, and whether they were ready
    /// for the switch.
    pub last_readiness_check: Option<(Round, bool)>,
}

impl UpgradeVotes {
    /// Reads the operator's votes from the database.
    pub(crate) fn open(db: &dyn DbView) -> UpgradeVotes {
        UpgradeVotes {
            rules_2_vote_expiry: read_vote_expiry(db, &[]),
            switch_vote_expiry: read_vote_expiry(db, SWITCH_VOTE_KEY_SUFFIX),
            ..UpgradeVotes::default()
        }
    }

    /// Stores the operator's vote for or against the upgrade that follows `state`: rules 2, or else
    /// the switch.
    pub(crate) fn vote(
        &mut self,
        db: &mut Overlay,
        state: &SealedState,
        is_for: bool,
        round: Round,
        network: &Network,
    ) {
        let until = if is_for { decisions::vote_expiry(round, network) } else { Round(0) };
        let (suffix, expiry) = if state.rule_set().has_rules_2() {
            (SWITCH_VOTE_KEY_SUFFIX, &mut self.switch_vote_expiry)
        } else {
            (&[][..], &mut self.rules_2_vote_expiry)
        };
        db.put(Table::OwnRecords, RowKind::Upgrade.key(suffix), &until);
        *expiry = Some(until);
    }

    /// Our vote for the switch, if it is open and we are for it.
    pub(crate) fn switch_vote(&self, state: &SealedState, round: Round) -> Option<Decision> {
        let is_for = match self.switch_vote_expiry {
            Some(Round(0)) => false,
            Some(until) if round < until => true,
            Some(_) | None => self.last_readiness_check.is_some_and(|(_, are_ready)| are_ready),
        };
        (is_for && state.rule_set().can_switch())
            .then_some(Decision::Set(Setting { parameter: SWITCH_PARAMETER_ID, value: 1 }))
    }

    /// Whether the operator has never voted on rules 2.
    pub(crate) fn has_no_operator_vote(&self) -> bool {
        self.rules_2_vote_expiry.is_none()
    }

    /// The settings of the wanted profile that we still vote for. Empty once the pace is decided:
    /// from then on members change single values.
    pub(crate) fn decisions_to_vote_for(
        &self,
        state: &SealedState,
        round: Round,
        network: &Network,
    ) -> Vec<Decision> {
        let Some(profile) = self.wanted_profile(state, round, network) else { return Vec::new() };
        let settings = if state.rule_set().has_rules_2() {
            profile.settings_to_vote_for()
        } else {
            vec![profile.beat_rounds_setting(&network.clock)]
        };
        settings
            .into_iter()
            .filter(|setting| is_undecided(setting, state))
            .map(Decision::Set)
            .collect()
    }

    /// Whether we want a private network, and the members have not decided on that yet.
    pub(crate) fn wants_private(
        &self,
        state: &SealedState,
        round: Round,
        network: &Network,
    ) -> bool {
        let settings =
            self.wanted_profile(state, round, network).map(Profile::settings_to_vote_for);
        state.extension_parameter(PRIVATE).is_none()
            && settings
                .is_some_and(|settings| settings.iter().any(|setting| setting.parameter == PRIVATE))
    }

    fn wanted_profile(
        &self,
        state: &SealedState,
        round: Round,
        network: &Network,
    ) -> Option<Profile> {
        if state.extension_parameter(PACE_MS).is_some() {
            return None;
        }

        let usual = match network.source {
            Source::Members => Profile::Friends,
            Source::Ledger => Profile::Ledger,
        };
        match self.rules_2_vote_expiry {
            Some(until) if round < until => Some(network.profile.unwrap_or(usual)),
            Some(_) => None,
            None => network.profile,
        }
    }
}

fn read_vote_expiry(db: &dyn DbView, key_suffix: &[u8]) -> Option<Round> {
    tables::parse(&db.get(Table::OwnRecords, &RowKind::Upgrade.key(key_suffix))?)
}

/// Whether a setting of a profile still needs votes: the parameter is lower, or is not set at all.
fn is_undecided(setting: &Setting, state: &SealedState) -> bool {
    match Parameter::of(setting.parameter) {
        Some(known) => u64::from(state.parameters.value(known)) < setting.value,
        None => state.extension_parameter(setting.parameter).is_none(),
    }
}
