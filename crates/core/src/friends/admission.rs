//! Works out how far the admission of a newcomer is, and which seal will carry it out.
//!
//! The sealed state shows a vote only when its round is over, and by then the newcomer is usually
//! in. So an [`AdmissionForecast`] also counts the ballots that are on their way. It finds the round
//! by letting `rules::decisions` make the next seals in advance, since each seal admits only one
//! member.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::rules::decisions::{self, Ballots, Decided};
use crate::rules::quorum::exceeds_two_thirds;
use crate::rules::sealed::SealedState;
use crate::types::address::Address;
use crate::types::checkpoint::Voter;
use crate::types::clock::{Round, Timestamp, time_and_wait};
use crate::types::decision::{BALLOT_MAX, Decision};
use crate::types::key::PublicKey;
use crate::types::message::join::{JoinReport, JoinStage, MEMBERS_PER_LIST_MAX};
use crate::types::name::Name;
use crate::types::network::Network;

use super::join_requests::{JoinEndReason, JoinRequests};

/// How many future seals a forecast simulates. A ballot holds a limited number of decisions, so no
/// admission waits longer.
const FORECAST_SEALS_MAX: u64 = 2 * BALLOT_MAX as u64;

/// How far the admission of a newcomer has come, with members given by their display names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdmissionProgress {
    /// The key of the newcomer.
    pub public_key: PublicKey,
    pub stage: JoinStage,
    /// The name that the newcomer will have as a member.
    pub name: Option<Name>,
    /// The voters who are for the admission. Each list names 16 members at most.
    pub yes: Vec<String>,
    /// The voters who have declined the request. After a revocation this is the inviter.
    pub no: Vec<String>,
    /// The voters who have said nothing, while their votes are needed.
    pub waits_for: Vec<String>,
    /// How many more voters must say yes, at least.
    pub needed: u16,
    /// Whether the invitation is revoked.
    pub revoked: bool,
    /// When the seal that admits the newcomer is expected. Null while votes are missing, or no seal
    /// can come.
    pub expected_at: Option<Timestamp>,
    /// The member that this report comes from. Null if this node has worked it out itself, or knows
    /// nothing.
    pub told_by: Option<String>,
}

/// A ballot that no seal shows yet.
pub(crate) struct UnsealedBallot {
    /// The first round whose seal will count the ballot.
    pub round: Round,
    pub member: PublicKey,
    pub decisions: Vec<Decision>,
}

/// Predicts admissions from the sealed ballots and those that are not sealed yet.
pub(crate) struct AdmissionForecast<'a> {
    network: &'a Network,
    state: &'a SealedState,
    decided_state: Decided,
    ballots: Ballots,
    /// The newcomers that have enough votes: the round whose seal will register each, and the
    /// ballots that it will count. A vote that is in a block counts there even if it is taken back.
    accepted_newcomers: BTreeMap<Address, (Round, Ballots)>,
}

impl AdmissionProgress {
    /// Converts a report for display. `title` gives the name of a member.
    pub(crate) fn new(
        public_key: PublicKey,
        report: &JoinReport,
        title: impl Fn(&Address) -> String,
    ) -> AdmissionProgress {
        let titles = |members: &[Address]| {
            let mut titles: Vec<String> = members.iter().map(&title).collect();
            titles.sort();
            titles
        };
        AdmissionProgress {
            public_key,
            stage: report.stage,
            name: report.name,
            yes: titles(&report.yes),
            no: titles(&report.no),
            waits_for: titles(&report.waits_for),
            needed: report.needed,
            revoked: report.is_revoked,
            expected_at: report.expected,
            told_by: None,
        }
    }

    /// Who has said yes and no, and whose votes are missing, as in "anna said yes; waiting for 2
    /// more of ben, cleo and dora".
    pub fn votes_in_words(&self) -> String {
        let mut parts = Vec::new();
        if !self.yes.is_empty() {
            parts.push(format!("{} said yes", join_names(&self.yes)));
        }
        if !self.no.is_empty() {
            parts.push(format!("{} said no", join_names(&self.no)));
        }

        let needed = usize::from(self.needed);
        if needed > 0 {
            let silent = join_names(&self.waits_for);
            if needed == self.waits_for.len() {
                parts.push(format!("waiting for {silent}"));
            } else {
                let more = if self.yes.is_empty() { "" } else { " more" };
                parts.push(format!("waiting for {needed}{more} of {silent}"));
            }
        }
        parts.join("; ")
    }

    /// When the newcomer will be admitted, as in "at about 14:05 UTC, in 40 s". `None` while no
    /// seal is expected.
    pub fn expected_time_in_words(&self, now: Timestamp) -> Option<String> {
        Some(format!("at about {}", time_and_wait(self.expected_at?, now)))
    }
}

impl<'a> AdmissionForecast<'a> {
    /// The next seal is that of `next_round`. Of two `coming` ballots of one member, the one that
    /// is listed later replaces the other.
    pub(crate) fn new(
        network: &'a Network,
        state: &'a SealedState,
        next_round: Round,
        coming: &[UnsealedBallot],
    ) -> AdmissionForecast<'a> {
        let sealed: Ballots =
            state.ballots.iter().map(|ballot| (ballot.member, ballot.choices.clone())).collect();
        let mut ballots = sealed.clone();
        for ballot in coming {
            decisions::cast(&mut ballots, ballot.member, ballot.round, &ballot.decisions);
        }
        let decided_state = Decided::from(state);
        let mut forecast = AdmissionForecast {
            network,
            state,
            decided_state,
            ballots,
            accepted_newcomers: BTreeMap::new(),
        };
        forecast.simulate_seals(sealed, next_round, coming);
        forecast
    }

    /// Where the admission of a key stands. `own` is our key, and `sealed_at` says when a round
    /// will be sealed, if it can be.
    pub(crate) fn report(
        &self,
        applicant: &PublicKey,
        requests: &JoinRequests,
        own: &PublicKey,
        sealed_at: impl Fn(Round) -> Option<Timestamp>,
    ) -> JoinReport {
        let address = self.network.address_of(applicant);
        if self.state.registered(&address).is_some() {
            return JoinReport::with_stage(JoinStage::Admitted);
        }

        let accepted = self.accepted_newcomers.get(&address);
        let ballots = accepted.map_or(&self.ballots, |(_, ballots)| ballots);
        let admission = self.leading_admission(&address, ballots);
        let request = requests.undecided_request(applicant);
        let mut report = self.tally_voters(admission, ballots, &requests.decliners(applicant, own));
        report.name = match admission {
            Some(Decision::Admit { name, .. }) => Some(name),
            _ => request.map(|request| request.name),
        };

        // Enough votes admit a key, whatever has become of its request.
        if report.stage == JoinStage::Accepted {
            report.expected = accepted.and_then(|(round, _)| sealed_at(*round));
            return report;
        }

        match (requests.end_reason(applicant), request) {
            (Some(JoinEndReason::Revoked { by }), None) => JoinReport {
                no: vec![self.network.address_of(&by)],
                is_revoked: true,
                ..JoinReport::with_stage(JoinStage::Declined)
            },
            (Some(_), None) if admission.is_none() => JoinReport::with_stage(JoinStage::Expired),
            (None, None) if admission.is_none() => JoinReport::with_stage(JoinStage::NotAsked),
            _ => report,
        }
    }

    /// Simulates the next seals, from the sealed `ballots` on, to find the round in which each
    /// newcomer is admitted.
    fn simulate_seals(
        &mut self,
        mut ballots: Ballots,
        next_round: Round,
        coming: &[UnsealedBallot],
    ) {
        let mut decided = self.decided_state.clone();
        let voters = &self.state.voters;
        let sealed = ballots.values().flatten().map(|choice| &choice.decision);
        let all = sealed.chain(coming.iter().flat_map(|ballot| &ballot.decisions));
        let mut newcomers: BTreeSet<Address> = all
            .filter_map(admitted_member)
            .filter(|member| !decided.is_registered(member))
            .collect();
        for round in (next_round.0..next_round.0.saturating_add(FORECAST_SEALS_MAX)).map(Round) {
            if newcomers.is_empty() {
                return;
            }
            for ballot in coming.iter().filter(|ballot| ballot.round.max(next_round) == round) {
                decisions::cast(&mut ballots, ballot.member, ballot.round, &ballot.decisions);
            }
            let counted = ballots.clone();
            (decided, ballots) = decisions::decide(ballots, voters, decided, round, self.network);
            let admitted = newcomers.iter().filter(|newcomer| decided.is_registered(newcomer));
            self.accepted_newcomers
                .extend(admitted.map(|address| (*address, (round, counted.clone()))));
            newcomers.retain(|newcomer| !self.accepted_newcomers.contains_key(newcomer));
        }
    }

    /// The admission of an address that has most votes. Voters may differ on its name or weight,
    /// and those votes do not add up.
    fn leading_admission(&self, address: &Address, ballots: &Ballots) -> Option<Decision> {
        let tallies =
            decisions::tally(ballots, &self.state.voters, &self.decided_state, self.network);
        let admissions =
            tallies.into_iter().filter(|tally| admitted_member(&tally.decision) == Some(*address));
        admissions.max_by_key(|tally| tally.weight).map(|tally| tally.decision)
    }

    /// Groups the voters into yes, no and silent, and works out how many more votes are needed.
    fn tally_voters(
        &self,
        admission: Option<Decision>,
        ballots: &Ballots,
        decliners: &BTreeSet<PublicKey>,
    ) -> JoinReport {
        let mut yes = Vec::new();
        let mut no = Vec::new();
        let mut silent = Vec::new();
        for voter in &self.state.voters {
            if self.state.registered(&self.network.address_of(&voter.public_key)).is_none() {
                continue;
            }
            let mut choices = ballots.get(&voter.public_key).into_iter().flatten();
            if choices.any(|choice| Some(choice.decision) == admission) {
                yes.push(voter);
            } else if decliners.contains(&voter.public_key) {
                no.push(voter);
            } else {
                silent.push(voter);
            }
        }
        silent.sort_by_key(|voter| Reverse(voter.weight));
        let total = total_weight(&yes) + total_weight(&no) + total_weight(&silent);

        // The fewest votes are needed if the heaviest of the silent voters say yes.
        let mut reached = total_weight(&yes);
        let mut needed = 0;
        for voter in &silent {
            if !exceeds_two_thirds(reached, total) {
                reached += u64::from(voter.weight);
                needed += 1;
            }
        }

        let stage = if !exceeds_two_thirds(reached, total) {
            // Even the votes of all silent voters would not be enough.
            JoinStage::Declined
        } else if needed == 0 {
            JoinStage::Accepted
        } else {
            JoinStage::Waiting
        };
        let mut report = JoinReport::with_stage(stage);
        report.yes = self.listed_addresses(&yes);
        report.no = self.listed_addresses(&no);
        if stage == JoinStage::Waiting {
            report.waits_for = self.listed_addresses(&silent);
            report.needed = needed;
        }
        report
    }

    /// The addresses of as many of these voters as a report can list.
    fn listed_addresses(&self, voters: &[&Voter]) -> Vec<Address> {
        let listed = voters.iter().take(MEMBERS_PER_LIST_MAX);
        listed.map(|voter| self.network.address_of(&voter.public_key)).collect()
    }
}

fn total_weight(voters: &[&Voter]) -> u64 {
    voters.iter().map(|voter| u64::from(voter.weight)).sum()
}

/// Whom a decision admits, if it is an admission.
fn admitted_member(decision: &Decision) -> Option<Address> {
    let Decision::Admit { member, .. } = decision else { return None };
    Some(*member)
}

/// Joins names for a sentence, as in "anna, ben and cleo".
pub(crate) fn join_names(names: &[String]) -> String {
    match names {
        [others @ .., last] if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => names.concat(),
    }
}
