//! How the members of a network decide who belongs to it, and which values its parameters have
//! (`docs/protocol.md` §5).
//!
//! On a network without a PoW ledger there is no outside list of members, so the members vote on
//! who joins and who leaves. On every network they vote on parameters. Each member can send a
//! *ballot*: the list of all decisions that it is for at the moment. Blocks collect the ballots,
//! and a seal carries out a decision when voters with more than two thirds of the weight are for
//! it.
//!
//! - A ballot replaces the member's previous one. So a ballot that comes twice changes nothing, and
//!   a vote is taken back by a ballot without it. Ballots that come too late are sorted out before
//!   (`SealedStateBuilder::record_ballot`).
//! - A seal carries out at most one decision. Two at once could together do what each alone may
//!   not, such as drop the last two voters. Under rules 2 it carries out all decisions on
//!   parameters beside that one.
//! - No decision is carried out that could keep the members from making the next one.
//! - When a decision is made, all votes that contradict it are deleted. Otherwise old votes would
//!   undo it some day.
//! - A vote counts for a week, so that nobody is admitted by votes that everybody has forgotten.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use crate::rules::quorum::exceeds_two_thirds;
use crate::types::address::Address;
use crate::types::checkpoint::{REGISTRY_MAX, Registered, Voter};
use crate::types::clock::{DAY_MS, Round};
use crate::types::decision::Decision;
use crate::types::key::PublicKey;
use crate::types::network::{
    LATER_PARAMETERS_MAX, Network, Parameter, Parameters, RULES_2_RECORD_BYTES_MAX, RuleSet,
    Setting, Source,
};
use crate::types::shared_list::SharedList;

/// How long a vote counts.
const VOTE_LIFETIME_MS: u64 = 7 * DAY_MS;

/// The votes of a member for decisions that are still open.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ballot {
    pub member: PublicKey,
    /// The member's votes, in the order in which it listed them.
    pub choices: Vec<Choice>,
}

/// A vote for a decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Choice {
    pub decision: Decision,
    /// The round of the first ballot with this vote. Repeating the vote does not make it younger.
    pub since: Round,
}

/// The latest ballot of each member.
pub type Ballots = BTreeMap<PublicKey, Vec<Choice>>;

/// The parts of the sealed state that decisions change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decided {
    /// The registered members, sorted by address. On a ledger network no decision changes them.
    pub registry: SharedList<Registered>,
    /// The sorted addresses that members have voted to exclude, whatever the PoW ledger says.
    pub voids: Vec<Address>,
    pub parameters: Parameters,
    /// The decided parameters that [`Parameters`] has no field for, sorted by number.
    pub later_parameters: Vec<Setting>,
}

/// A decision that is still open, and who is for it so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tally {
    pub decision: Decision,
    /// The weight of the voters who are for it, and that of all who can decide.
    pub weight: u64,
    pub total: u64,
    /// The round of the oldest vote for this decision.
    pub since: Round,
}

/// Takes in a new ballot. It replaces the member's last one, but a vote that was on that one keeps
/// its age.
pub fn cast(ballots: &mut Ballots, member: PublicKey, round: Round, decisions: &[Decision]) {
    let previous_ballot = ballots.remove(&member).unwrap_or_default();
    if decisions.is_empty() {
        return;
    }

    let choices = decisions.iter().map(|decision| {
        let old = previous_ballot.iter().find(|choice| choice.decision == *decision);
        Choice { decision: *decision, since: old.map_or(round, |choice| choice.since) }
    });
    ballots.insert(member, choices.collect());
}

/// All decisions that some voter is for, the one that has been open for the longest time first.
///
/// Not all voters on seals can decide (`Decided::may_vote_on_decisions`). The weight of the others
/// is not in the total either: otherwise a few like them would make every decision impossible.
pub fn tally(
    ballots: &Ballots,
    voters: &[Voter],
    decided: &Decided,
    network: &Network,
) -> Vec<Tally> {
    if ballots.is_empty() {
        return Vec::new();
    }

    let voters: Vec<&Voter> = voters
        .iter()
        .filter(|voter| decided.may_vote_on_decisions(&voter.public_key, network))
        .collect();
    let total = voters.iter().map(|voter| u64::from(voter.weight)).sum();

    let mut open: BTreeMap<Decision, Tally> = BTreeMap::new();
    for voter in voters {
        for Choice { decision, since } in ballots.get(&voter.public_key).into_iter().flatten() {
            let new = Tally { decision: *decision, weight: 0, total, since: *since };
            let tally = open.entry(*decision).or_insert(new);
            tally.weight += u64::from(voter.weight);
            tally.since = tally.since.min(*since);
        }
    }

    let mut open: Vec<Tally> = open.into_values().collect();
    open.sort_by_key(|tally| tally.since);
    open
}

/// Carries out the decisions that a seal of this round makes, if any. `before` is what was decided
/// up to now. Returns what is decided afterwards, and the ballots that still count. `voters` are
/// all who vote on this seal, whether they have signed it or not.
pub fn decide(
    mut ballots: Ballots,
    voters: &[Voter],
    before: Decided,
    round: Round,
    network: &Network,
) -> (Decided, Ballots) {
    for choices in ballots.values_mut() {
        choices.retain(|choice| is_fresh(choice.since, round, network));
    }

    let tallies = tally(&ballots, voters, &before, network).into_iter();
    let passed = tallies
        .filter(|tally| exceeds_two_thirds(tally.weight, tally.total))
        .map(|tally| tally.decision);
    let rules = RuleSet::from_settings(&before.later_parameters);
    let (mut settings, others): (Vec<Decision>, Vec<Decision>) = passed.partition(|decision| {
        rules.decides_settings_together() && matches!(decision, Decision::Set(_))
    });
    settings.sort();

    // Of each group, the first decision that can be carried out is made. The first group has all
    // but the settings, oldest first, so a seal makes at most one of those. Each setting is a group
    // of its own.
    let mut decided = before;
    let mut made = Vec::new();
    for group in std::iter::once(&others[..]).chain(settings.chunks(1)) {
        for decision in group {
            if !decided.is_in_effect(decision)
                && let Some(after) = decided.with_decision(decision, voters, network)
            {
                made.push(*decision);
                decided = after;
                break;
            }
        }
    }

    // Delete the votes that are fulfilled or contradicted now, and the ballots of those who can no
    // longer vote.
    ballots.retain(|member, choices| {
        choices.retain(|choice| {
            let is_void = made.iter().any(|made| made.excludes(&choice.decision));
            !is_void && !decided.is_in_effect(&choice.decision)
        });
        let is_voter = voters.iter().any(|voter| voter.public_key == *member);
        let is_member = is_voter || decided.is_registered(&network.address_of(member));
        !choices.is_empty() && is_member && decided.may_vote_on_decisions(member, network)
    });
    (decided, ballots)
}

/// Whether a vote that somebody has cast in the round `since` still counts.
pub fn is_fresh(since: Round, round: Round, network: &Network) -> bool {
    round < vote_expiry(since, network)
}

/// The round in which a vote that was cast in the round `since` expires.
pub(crate) fn vote_expiry(since: Round, network: &Network) -> Round {
    Round(since.0.saturating_add(VOTE_LIFETIME_MS.div_ceil(network.clock.round_ms())))
}

impl Decided {
    /// Whether a masternode counts as registered.
    pub fn is_registered(&self, address: &Address) -> bool {
        self.entry(address).is_some() && self.voids.binary_search(address).is_err()
    }

    /// The registry's entry for an address, even if the members have voided it.
    fn entry(&self, address: &Address) -> Option<&Registered> {
        let at = self.registry.binary_search_by(|entry| entry.address.cmp(address)).ok()?;
        Some(&self.registry[at])
    }

    /// Whether a voter on seals can vote on decisions, too. One that the members have dropped or
    /// voided cannot, although it may vote on seals until others have taken over. One that has left
    /// the registry of a PoW ledger can: nobody has decided against it. Otherwise the first founder
    /// of a ledger network who registers there could decide everything alone.
    fn may_vote_on_decisions(&self, key: &PublicKey, network: &Network) -> bool {
        let address = network.address_of(key);
        match network.source {
            Source::Members => self.is_registered(&address),
            Source::Ledger => self.voids.binary_search(&address).is_err(),
        }
    }

    /// Whether a decision is in effect already, so that carrying it out would change nothing.
    pub(super) fn is_in_effect(&self, decision: &Decision) -> bool {
        match decision {
            Decision::Admit { member, name, weight } => self
                .entry(member)
                .is_some_and(|entry| entry.name == Some(*name) && entry.weight == *weight),
            Decision::Drop { member } => self.entry(member).is_none(),
            Decision::Set(setting) => match Parameter::of(setting.parameter) {
                Some(known) => u64::from(self.parameters.value(known)) == setting.value,
                None => self.later_parameters.contains(setting),
            },
            Decision::Void { member } => self.voids.binary_search(member).is_ok(),
            Decision::Unvoid { member } => self.voids.binary_search(member).is_err(),
        }
    }

    /// What is decided after this decision. `None` if the decision cannot be carried out, because
    /// the members might be unable to make another one after it.
    pub(super) fn with_decision(
        &self,
        decision: &Decision,
        voters: &[Voter],
        network: &Network,
    ) -> Option<Decided> {
        let mut after = self.clone();
        let registry = &mut after.registry;
        match decision {
            // To admit somebody under a name that is taken removes the member who has it.
            Decision::Admit { member, name, weight } => {
                registry.retain(|entry| entry.address == *member || entry.name != Some(*name));
                match registry.binary_search_by(|entry| entry.address.cmp(member)) {
                    Ok(at) => {
                        registry[at].name = Some(*name);
                        registry[at].weight = *weight;
                    }
                    Err(at) => {
                        registry.insert(at, Registered::member(*member, Some(*name), *weight));
                    }
                }
            }
            Decision::Drop { member } => registry.retain(|entry| entry.address != *member),
            Decision::Set(setting) => after.set_parameter(*setting, network)?,
            Decision::Void { member } => {
                if let Err(at) = after.voids.binary_search(member) {
                    after.voids.insert(at, *member);
                }
            }
            Decision::Unvoid { member } => after.voids.retain(|void| void != member),
        }

        if after.registry.len() > REGISTRY_MAX || after.voids.len() > REGISTRY_MAX {
            return None;
        }
        let can_go_on =
            voters.iter().any(|voter| after.may_vote_on_decisions(&voter.public_key, network));
        can_go_on.then_some(after)
    }

    /// The values that a parameter of rules 1 can be given at present.
    pub fn range(&self, parameter: Parameter, network: &Network) -> RangeInclusive<u64> {
        let rules = RuleSet::from_settings(&self.later_parameters);
        if parameter == Parameter::RecordBytes && rules.has_program_records() {
            0..=u64::from(RULES_2_RECORD_BYTES_MAX)
        } else {
            parameter.range(&self.parameters, &network.constants, self.registry.len())
        }
    }

    /// Gives a parameter another value, or `None` if that is out of its bounds.
    ///
    /// The bounds of later parameters are not known here. All versions must come to the same state,
    /// so the value is taken as it is, and a version that knows the parameter has to read a value
    /// out of bounds as the nearest one within.
    fn set_parameter(&mut self, setting: Setting, network: &Network) -> Option<()> {
        let Some(known) = Parameter::of(setting.parameter) else {
            let later = &mut self.later_parameters;
            match later.binary_search_by_key(&setting.parameter, |other| other.parameter) {
                Ok(at) => later[at] = setting,
                Err(_) if later.len() == LATER_PARAMETERS_MAX => return None,
                Err(at) => later.insert(at, setting),
            }
            return Some(());
        };
        if !self.range(known, network).contains(&setting.value) {
            return None;
        }
        let value = u32::try_from(setting.value).ok()?;
        self.parameters.set(known, value);
        Some(())
    }
}
