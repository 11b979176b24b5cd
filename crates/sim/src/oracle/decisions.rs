//! The oracle's rules for counting ballots and carrying out decisions (`docs/protocol.md` §5).

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::rules::decisions::{Ballot, Choice};
use hypernode_core::rules::sealed::SealedState;
use hypernode_core::types::address::Address;
use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::clock::{Round, SealIndex};
use hypernode_core::types::decision::Decision;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::network::{Network, Parameters, Setting, Source};

use super::{CheckedBlock, ValidSeal};

const WEEK_MS: u64 = 604_800_000;

/// The part of the sealed state that members can change by voting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct GovernedState {
    pub registry: Vec<Registered>,
    pub voids: BTreeSet<Address>,
    /// Values of parameters by their numbers.
    parameter_values: BTreeMap<u16, u64>,
}

impl GovernedState {
    pub(crate) fn at_start(registry: &[Registered], parameters: &Parameters) -> GovernedState {
        let parameter_values = [
            parameters.messages_max,
            parameters.activity_rounds,
            parameters.voting_rounds,
            parameters.tests_per_slot,
            parameters.dial_count,
            parameters.record_bytes,
        ];
        let parameter_values = (0..).zip(parameter_values.map(u64::from)).collect();
        GovernedState { registry: registry.to_vec(), voids: BTreeSet::new(), parameter_values }
    }

    pub(crate) fn at_genesis(registry: &[Registered], network: &Network) -> GovernedState {
        let mut decided = GovernedState::at_start(registry, &network.parameters);
        let later = network.later_parameters_at_genesis().into_iter();
        decided.parameter_values.extend(later.map(|setting| (setting.parameter, setting.value)));
        decided
    }

    /// The registry without those who are voided.
    pub(crate) fn unvoided_members(&self) -> Vec<Registered> {
        self.registry.iter().filter(|hn| !self.voids.contains(&hn.address)).copied().collect()
    }

    fn has_member(&self, network: &Network, key: &PublicKey) -> bool {
        let address = network.address_of(key);
        self.unvoided_members().iter().any(|hn| hn.address == address)
    }

    /// Whether the ballot of a voter counts. On a ledger network, voters who have left the ledger
    /// still count, unless they are voided.
    fn has_say(&self, network: &Network, key: &PublicKey) -> bool {
        match network.source {
            Source::Members => self.has_member(network, key),
            Source::Ledger => !self.voids.contains(&network.address_of(key)),
        }
    }

    /// Takes the parameters and voided members from `state`, and the members from `registry`.
    pub(crate) fn from_state(state: &SealedState, registry: &[Registered]) -> GovernedState {
        let mut decided = GovernedState::at_start(registry, &state.parameters);
        let later = state.later_parameters.iter().map(|setting| (setting.parameter, setting.value));
        decided.parameter_values.extend(later);
        decided.voids.extend(&state.voids);
        decided
    }

    /// The parameters with numbers below 6, and the others.
    pub(crate) fn parameters(&self) -> (Parameters, Vec<Setting>) {
        let value =
            |number| u32::try_from(self.parameter_values[&number]).expect("within its bounds");
        let known = Parameters {
            messages_max: value(0),
            activity_rounds: value(1),
            voting_rounds: value(2),
            tests_per_slot: value(3),
            dial_count: value(4),
            record_bytes: value(5),
        };
        let later = self.parameter_values.range(6..);
        let later = later.map(|(number, value)| Setting { parameter: *number, value: *value });
        (known, later.collect())
    }

    /// The lowest and highest value that a parameter may be set to.
    fn parameter_bounds(&self, network: &Network, number: u16) -> (u64, u64) {
        let constants = &network.constants;
        match number {
            0 => {
                let of_all = 1_000.min(2 * self.registry.len() as u64);
                let least = constants.messages_min.max(constants.senders_min).max(100);
                (of_all.max(u64::from(least)), 1_000)
            }
            1 => (1, self.parameter_values[&2]),
            2 => (self.parameter_values[&1], 10_000),
            3 => (0, 100),
            4 => (u64::from(constants.forge_peers_min.max(3)), 64),
            5 if self.parameter_values.contains_key(&6) => (0, 64 << 20),
            5 => (0, 1 << 20),
            // The state has room for 64 parameters beyond the first six.
            _ if self.parameter_values.contains_key(&number)
                || self.parameter_values.len() < 6 + 64 =>
            {
                (0, u64::MAX)
            }
            _ => (1, 0),
        }
    }
}

/// Counts the ballots in `since`, the blocks after the seal `before`. Returns the state with the
/// decisions carried out, and the ballots that stay open.
pub(crate) fn count_ballots(
    network: &Network,
    mut present: GovernedState,
    before: &ValidSeal,
    since: &[&CheckedBlock],
    round: Round,
) -> (GovernedState, Vec<Ballot>) {
    let mut wanted = ballots(before, since);
    // The seal after the switch stores the height of the switch.
    if present.parameter_values.contains_key(&9) {
        present.parameter_values.entry(10).or_insert(before.checkpoint.height.0);
    }
    let before = &before.state;
    for choices in wanted.values_mut() {
        choices.retain(|choice| (round.0 - choice.since.0) * network.clock.round_ms() < WEEK_MS);
    }

    // Who may decide, and how much each counts.
    let mut weights: BTreeMap<PublicKey, u32> = BTreeMap::new();
    for voter in before.voters.iter().filter(|voter| present.has_say(network, &voter.public_key)) {
        weights.insert(voter.public_key, u32::from(voter.weight));
    }
    let total: u32 = weights.values().sum();
    let all: BTreeSet<Decision> = wanted.values().flatten().map(|choice| choice.decision).collect();
    let mut passed: Vec<(Round, Decision)> = Vec::new();
    for decision in all {
        let supporters = weights.keys().filter(|key| {
            wanted.get(*key).is_some_and(|choices| contains_decision(choices, &decision))
        });
        let keys: Vec<PublicKey> = supporters.copied().collect();
        let supporting_weight: u32 = keys.iter().map(|key| weights[key]).sum();
        if 3 * supporting_weight > 2 * total {
            let ages = keys.iter().flat_map(|key| &wanted[key]);
            let oldest =
                ages.filter(|choice| choice.decision == decision).map(|choice| choice.since).min();
            passed.extend(oldest.map(|since| (since, decision)));
        }
    }
    passed.sort();

    // A seal carries out the oldest decision that is possible. Under rules 2, it also carries out
    // all settings.
    let has_rules_2 = present.parameter_values.contains_key(&6);
    let passed = passed.into_iter().map(|(_, decision)| decision);
    let (settings, others): (Vec<Decision>, Vec<Decision>) =
        passed.partition(|decision| has_rules_2 && matches!(decision, Decision::Set(_)));
    let mut decided = present;
    let mut made = Vec::new();
    for decision in others {
        if let Some(after) = try_decision(network, &decided, &decision, &weights) {
            decided = after;
            made.push(decision);
            break;
        }
    }
    for decision in BTreeSet::from_iter(settings) {
        if let Some(after) = try_decision(network, &decided, &decision, &weights) {
            decided = after;
            made.push(decision);
        }
    }

    let mut open_ballots = Vec::new();
    for (member, mut choices) in wanted {
        choices.retain(|choice| !made.iter().any(|made| have_same_subject(made, &choice.decision)));
        choices.retain(|choice| {
            apply_decision(network, &decided, &choice.decision).as_ref() != Some(&decided)
        });
        let is_voter = before.voters.iter().any(|voter| voter.public_key == member);
        if !choices.is_empty()
            && decided.has_say(network, &member)
            && (is_voter || decided.has_member(network, &member))
        {
            open_ballots.push(Ballot { member, choices });
        }
    }
    (decided, open_ballots)
}

/// The state after a decision. `None` if the decision is out of bounds, changes nothing, or leaves
/// none of the `voters` with a say.
fn try_decision(
    network: &Network,
    before: &GovernedState,
    decision: &Decision,
    voters: &BTreeMap<PublicKey, u32>,
) -> Option<GovernedState> {
    let after = apply_decision(network, before, decision)?;
    if after == *before || !voters.keys().any(|key| after.has_say(network, key)) {
        return None;
    }
    Some(after)
}

fn contains_decision(choices: &[Choice], decision: &Decision) -> bool {
    choices.iter().any(|choice| choice.decision == *decision)
}

/// The ballot of each member that counts after these blocks.
fn ballots(before: &ValidSeal, since: &[&CheckedBlock]) -> BTreeMap<PublicKey, Vec<Choice>> {
    let mut wanted: BTreeMap<PublicKey, Vec<Choice>> =
        before.state.ballots.iter().map(|ballot| (ballot.member, ballot.choices.clone())).collect();
    let mut newest: BTreeMap<PublicKey, Round> = BTreeMap::new();
    for (round, member, decisions) in since.iter().flat_map(|block| &block.ballots) {
        let is_sealed =
            before.checkpoint.index > SealIndex::GENESIS && *round <= before.checkpoint.round;
        if is_sealed || newest.get(member).is_some_and(|newest| newest > round) {
            continue;
        }
        newest.insert(*member, *round);
        let old = wanted.remove(member).unwrap_or_default();
        let mut choices = Vec::new();
        for decision in decisions {
            let kept = old.iter().find(|choice| choice.decision == *decision).copied();
            choices.push(kept.unwrap_or(Choice { decision: *decision, since: *round }));
        }
        wanted.insert(*member, choices);
    }
    wanted
}

/// Returns the state after a decision, or `None` if the decision sets a value out of bounds.
fn apply_decision(
    network: &Network,
    before: &GovernedState,
    decision: &Decision,
) -> Option<GovernedState> {
    let mut entries: BTreeMap<Address, Registered> =
        before.registry.iter().map(|hn| (hn.address, *hn)).collect();
    let mut voids = before.voids.clone();
    let mut parameter_values = before.parameter_values.clone();
    match decision {
        Decision::Void { member } => {
            voids.insert(*member);
        }
        Decision::Unvoid { member } => {
            voids.remove(member);
        }
        Decision::Drop { member } => {
            entries.remove(member);
        }
        Decision::Admit { member, name, weight } => {
            let old = entries.remove(member);
            entries.retain(|_, hn| hn.name != Some(*name));
            let new = old.unwrap_or_else(|| Registered::member(*member, None, 0));
            entries.insert(*member, Registered { name: Some(*name), weight: *weight, ..new });
        }
        Decision::Set(Setting { parameter, value }) => {
            let old_value = parameter_values.insert(*parameter, *value);
            let is_unchanged = old_value == Some(*value);
            let (least, most) = before.parameter_bounds(network, *parameter);
            if !is_unchanged && !(least..=most).contains(value) {
                return None;
            }
        }
    }
    Some(GovernedState { registry: entries.into_values().collect(), voids, parameter_values })
}

/// Whether two decisions concern the same key, name or parameter.
fn have_same_subject(one: &Decision, other: &Decision) -> bool {
    match (one, other) {
        (Decision::Set(one), Decision::Set(other)) => one.parameter == other.parameter,
        (Decision::Admit { name: one, .. }, Decision::Admit { name: other, .. })
            if one == other =>
        {
            true
        }
        _ => member_of(one).is_some() && member_of(one) == member_of(other),
    }
}

/// The member that a decision concerns, if any.
fn member_of(decision: &Decision) -> Option<Address> {
    match decision {
        Decision::Admit { member, .. }
        | Decision::Drop { member }
        | Decision::Void { member }
        | Decision::Unvoid { member } => Some(*member),
        Decision::Set(_) => None,
    }
}

/// Returns the reason if a ballot is invalid.
pub(crate) fn ballot_error(ballot: &[Decision], network: &Network) -> Option<&'static str> {
    if ballot.len() > 4 {
        Some("with a ballot that is too long")
    } else if contradicts_itself(ballot) {
        Some("with a ballot that contradicts itself")
    } else if !ballot.iter().all(|decision| members_can_decide(decision, network)) {
        Some("with a ballot on what members cannot decide")
    } else {
        None
    }
}

fn contradicts_itself(ballot: &[Decision]) -> bool {
    (0..ballot.len())
        .any(|at| ballot[..at].iter().any(|earlier| have_same_subject(earlier, &ballot[at])))
}

fn members_can_decide(decision: &Decision, network: &Network) -> bool {
    match decision {
        Decision::Admit { weight, .. } => {
            network.source == Source::Members && [1, 2, 3].contains(weight)
        }
        Decision::Drop { .. } => network.source == Source::Members,
        Decision::Set(_) => true,
        Decision::Void { .. } | Decision::Unvoid { .. } => network.source == Source::Ledger,
    }
}
