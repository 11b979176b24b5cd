//! When it is this member's turn to install a release.
//!
//! If all members took a new version at once, and it was bad, the whole network would stand still.
//! So they take turns, in an order that is drawn by lot for each release. A member begins when
//! enough of those before it have run the release for an hour. On a coin's network that time is
//! longer, since their trials wait for seals.
//!
//! A member before us may never install it, because it is offline or has updates turned off. So we
//! wait only for a while, or one member could keep all others from getting a fix. In a small network
//! that is a day for each member before us, and about a week at most. A large one is spread evenly
//! over a week, or over two days for a security release.
//!
//! A member that has to roll back may be missing for half an hour. So it also waits until the
//! others can seal without it. In a network of three or fewer they never can, and it waits one more
//! day instead.
//!
//! A node that is not healthy waits for a day, and then installs the release all the same. In a
//! standstill that is every node, so they take turns then too, and all turns fit into the second day.

use hypernode_core::types::hash::{Hash, hash};
use hypernode_node::api_types::{MemberDocument, MemberState, MembersDocument};
use hypernode_node::host::clock::milliseconds;
use hypernode_units::duration::words;

use super::memory::Waiting;
use super::release::{Release, Urgency};
use super::settings::TRIAL;
use super::trial::EARNING_ROUNDS_MAX;
use super::version::Version;

/// Time is counted in runs of `systemd/hypernode-update.timer`, which fires every 15 minutes.
const TIMER_RUNS_PER_HOUR: u32 = 4;
const TIMER_RUN_MS: u64 = 3_600_000 / TIMER_RUNS_PER_HOUR as u64;
pub(crate) const TIMER_RUNS_PER_DAY: u32 = 24 * TIMER_RUNS_PER_HOUR;
const WAIT_DAYS_MAX: u32 = 7;
const SECURITY_WAIT_DAYS_MAX: u32 = 2;
const SMALL_NETWORK_MEMBERS_MAX: u32 = 12;

/// For how many runs of the timer the members before us must have kept a release. By then they would
/// have taken a bad one back.
pub(super) fn runs_to_prove_release(coin_round_ms: Option<u64>) -> u32 {
    let trial_ms = milliseconds(TRIAL) + EARNING_ROUNDS_MAX * coin_round_ms.unwrap_or(0);
    u32::try_from(trial_ms.div_ceil(TIMER_RUN_MS)).unwrap_or(u32::MAX).max(TIMER_RUNS_PER_HOUR)
}

/// Counts one run of the timer, and returns why the release must still wait. `None` means that it
/// is this node's turn.
pub(crate) fn reason_to_wait(
    waiting: &mut Waiting,
    release: &Release,
    known: &MembersDocument,
    proof_runs: u32,
) -> Option<String> {
    waiting.looks += 1;
    // If this node is no member, or the only one, nobody depends on it.
    let own = known.members.iter().find(|member| member.address == known.own)?;
    if known.members.len() == 1 {
        return None;
    }

    let own_rank = rank_of(release, own);
    let others = known.members.iter().filter(|member| member.address != known.own);
    let versions: Vec<Version> =
        others.clone().filter_map(|member| member.version.as_ref()?.parse().ok()).collect();
    let view = View {
        before: count(others.clone().filter(|member| rank_of(release, member) < own_rank)),
        others: count(others.clone()),
        seen: count(versions.iter()),
        running: count(versions.iter().filter(|version| **version >= release.version)),
        have_quorum: others_have_quorum(others, &known.members),
        proof_runs,
    };
    view.reason_to_wait(waiting, release)
}

/// For how many runs of the timer a node waits while it is not healthy. One that is no member, or
/// cannot list the members, has no turn to wait for.
pub(super) fn runs_to_wait_unwell(release: &Release, known: Option<&MembersDocument>) -> u32 {
    let Some(known) = known else { return TIMER_RUNS_PER_DAY };
    let Some(own) = known.members.iter().find(|member| member.address == known.own) else {
        return TIMER_RUNS_PER_DAY;
    };

    let own_rank = rank_of(release, own);
    let before = count(known.members.iter().filter(|member| rank_of(release, member) < own_rank));
    TIMER_RUNS_PER_DAY + before * TIMER_RUNS_PER_DAY / count(known.members.iter())
}

/// What this member knows about the others.
struct View {
    others: u32,
    /// How many of the others install the release before this member.
    before: u32,
    /// How many of the others have a known version, and how many of those run the release.
    seen: u32,
    running: u32,
    /// Whether the others can seal without this member.
    have_quorum: bool,
    /// For how many runs of the timer they must have kept the release.
    proof_runs: u32,
}

impl View {
    fn reason_to_wait(&self, waiting: &mut Waiting, release: &Release) -> Option<String> {
        let View { others, before, seen, running, have_quorum, proof_runs } = *self;
        // In a large network we know the versions of some members only. If half of all members come
        // before us, half of those that we know must run it. One is too few to judge by.
        let needed = if seen < others.min(2) { before } else { (before * seen).div_ceil(others) };
        waiting.ahead = if running >= needed { waiting.ahead + 1 } else { 0 };
        let patience = patience(before, others + 1, release.urgency);
        if needed > 0 && waiting.ahead <= proof_runs && waiting.looks <= patience {
            let time = words(u64::from(proof_runs) * TIMER_RUN_MS);
            return Some(format!(
                "{needed} of the other members install it first, and run it for {time}; {running} have it now"
            ));
        }
        if !have_quorum && waiting.looks <= patience + TIMER_RUNS_PER_DAY {
            let message =
                "without this node the others could not seal, so it waits for a day longer";
            return Some(message.to_owned());
        }
        None
    }
}

/// For how many runs of the timer a member waits for those who come `before` it.
fn patience(before: u32, members: u32, urgency: Urgency) -> u32 {
    if members <= SMALL_NETWORK_MEMBERS_MAX {
        // An extra hour for each position staggers the members that all wait the full week.
        return before.min(WAIT_DAYS_MAX) * TIMER_RUNS_PER_DAY + before * TIMER_RUNS_PER_HOUR;
    }
    let days = if urgency == Urgency::Security { SECURITY_WAIT_DAYS_MAX } else { WAIT_DAYS_MAX };
    (days * TIMER_RUNS_PER_DAY * before).div_ceil(members)
}

/// Whether the running members among `others` have more than two thirds of the voting weight.
fn others_have_quorum<'a>(
    others: impl Iterator<Item = &'a MemberDocument>,
    all: &[MemberDocument],
) -> bool {
    let running = others.filter(|member| member.state == MemberState::Up);
    let running_weight: u32 = running.map(voting_weight).sum();
    let total_weight: u32 = all.iter().map(voting_weight).sum();
    running_weight * 3 > total_weight * 2
}

fn voting_weight(member: &MemberDocument) -> u32 {
    u32::from(member.weight) * u32::from(member.votes)
}

/// A member's pseudo-random rank for a release. The lowest rank installs first.
fn rank_of(release: &Release, member: &MemberDocument) -> Hash {
    hash("update", &[&release.sequence.to_be_bytes(), member.address.as_bytes()])
}

fn count<T>(of: impl Iterator<Item = T>) -> u32 {
    u32::try_from(of.count()).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::network::Parameters;

    use super::*;

    const RELEASE: &str = r#"product = "hypernode"
channel = "stable"
sequence = 7
version = "0.2.0"
oldest = "0.1.0"
expires = 2030-01-01
urgency = "normal"
sign_state_format = 1
packages = []"#;

    /// Simulates a rollout, and returns the timer run in which each member installs, with the
    /// member's index. A bad release is rolled back at once. The last `never` members do not
    /// update.
    fn starts(members: usize, never: usize, is_good: bool) -> Vec<(u32, usize)> {
        starts_with_rounds_of(None, members, never, is_good)
    }

    fn starts_with_rounds_of(
        coin_round_ms: Option<u64>,
        members: usize,
        never: usize,
        is_good: bool,
    ) -> Vec<(u32, usize)> {
        let proof_runs = runs_to_prove_release(coin_round_ms);
        let release = Release::parse(RELEASE).expect("a release");
        let mut versions = vec!["0.1.0"; members];
        let mut waiting = vec![Waiting::default(); members];
        let mut starts: Vec<(u32, usize)> = Vec::new();
        for quarter in 0..10 * TIMER_RUNS_PER_DAY {
            for member in 0..members - never {
                if starts.iter().any(|(_, it)| *it == member) {
                    continue;
                }
                waiting[member].reset_if_newer(&release);
                let known = document(member, &versions);
                if reason_to_wait(&mut waiting[member], &release, &known, proof_runs).is_none() {
                    starts.push((quarter, member));
                    versions[member] = if is_good { "0.2.0" } else { "0.1.0" };
                }
            }
        }
        starts
    }

    fn document(own: usize, versions: &[&str]) -> MembersDocument {
        let address = |number: usize| format!("member {number}");
        let member = |(number, version): (usize, &&str)| MemberDocument {
            address: address(number),
            weight: 1,
            votes: true,
            state: MemberState::Up,
            version: Some((*version).to_owned()),
            ..MemberDocument::default()
        };
        MembersDocument {
            later_parameters: Default::default(),
            rules: None,
            others: Vec::new(),
            leaving: Vec::new(),
            members: versions.iter().enumerate().map(member).collect(),
            parameters: Parameters::default(),
            own: address(own),
            requests: Vec::new(),
            decisions: Vec::new(),
            public: false,
            total: versions.len(),
            matching: versions.len(),
            follow_missing: Vec::new(),
            admissions: Vec::new(),
            leave_warning: None,
            reach: Default::default(),
        }
    }

    /// Simulates a security release among 500 members of unequal weight, of whom every second never
    /// updates. Each knows the versions of 16 neighbours. Returns the last timer run in which one
    /// began, and the largest part of the weight that was installing at once.
    fn security_rollout(is_good: bool) -> (u32, f64) {
        const MEMBERS: usize = 500;
        // A failed trial and the comparison after it take an hour.
        const INSTALLING_RUNS: u32 = TIMER_RUNS_PER_HOUR + 1;
        let release = Release::parse(&RELEASE.replace("normal", "security")).expect("a release");
        let weight = |member: usize| [1, 1, 1, 2, 3][member % 5];
        let mut known = document(0, &["0.1.0"; MEMBERS]);
        (0..MEMBERS).for_each(|it| known.members[it].weight = weight(it));
        let ranks = Vec::from_iter(known.members.iter().map(|it| rank_of(&release, it)));
        let (mut waiting, mut began) = (vec![Waiting::default(); MEMBERS], [None; MEMBERS]);
        let mut most_weight = 0;
        for run in 0..3 * TIMER_RUNS_PER_DAY {
            for own in (0..MEMBERS).step_by(2) {
                if began[own].is_some() {
                    continue;
                }
                let neighbours = (1..=16).map(|step| (own + 31 * step) % MEMBERS);
                let view = View {
                    before: count(ranks.iter().filter(|it| **it < ranks[own])),
                    others: count(ranks.iter()) - 1,
                    seen: 16,
                    running: count(neighbours.filter(|it| is_good && began[*it].is_some())),
                    have_quorum: true,
                    proof_runs: runs_to_prove_release(Some(3_600_000)),
                };
                waiting[own].looks += 1;
                began[own] =
                    view.reason_to_wait(&mut waiting[own], &release).is_none().then_some(run);
            }
            let is_installing =
                |it: &usize| began[*it].is_some_and(|at| run < at + INSTALLING_RUNS);
            let installing = (0..MEMBERS).filter(is_installing).map(|it| u32::from(weight(it)));
            most_weight = most_weight.max(installing.sum());
        }
        let last =
            began.iter().step_by(2).map(|it| it.expect("it has begun within three days")).max();
        let all: u32 = (0..MEMBERS).map(|it| u32::from(weight(it))).sum();
        (last.unwrap_or_default(), f64::from(most_weight) / f64::from(all))
    }

    #[test]
    fn security_release_reaches_500_members_in_two_days_and_never_many_at_once() {
        for is_good in [true, false] {
            let (last_run, most_at_once) = security_rollout(is_good);
            assert!(last_run <= 2 * TIMER_RUNS_PER_DAY, "{last_run}");
            assert!(most_at_once < 0.1, "{most_at_once}");
        }
    }

    #[test]
    fn last_of_a_large_network_waits_a_week_for_a_normal_release() {
        assert_eq!(patience(4095, 4096, Urgency::Normal), 7 * TIMER_RUNS_PER_DAY);
        assert_eq!(patience(0, 4096, Urgency::Normal), 0);
    }

    fn gaps(starts: &[(u32, usize)]) -> Vec<u32> {
        starts.windows(2).map(|pair| pair[1].0 - pair[0].0).collect()
    }

    #[test]
    fn four_friends_take_a_good_release_an_hour_apart() {
        let starts = starts(4, 0, true);
        assert_eq!((starts.len(), starts[0].0), (4, 0));
        assert!(
            gaps(&starts)
                .iter()
                .all(|gap| (TIMER_RUNS_PER_HOUR..=TIMER_RUNS_PER_HOUR + 1).contains(gap)),
            "{starts:?}"
        );
    }

    #[test]
    fn coins_voter_waits_until_the_one_before_it_would_have_gone_back_for_missing_earnings() {
        for (round_hours, runs) in [(1, 18), (2, 34)] {
            let starts = starts_with_rounds_of(Some(round_hours * 3_600_000), 4, 0, true);
            assert!(gaps(&starts).iter().all(|gap| (runs..=runs + 1).contains(gap)), "{starts:?}");
        }
    }

    #[test]
    fn turns_in_a_standstill_are_spread_evenly_over_the_second_day() {
        let release = Release::parse(RELEASE).expect("a release");
        for (members, most_at_once) in [(4, 1), (96, 1), (300, 4)] {
            let mut known = document(0, &vec!["0.1.0"; members]);
            let mut starts = [0; TIMER_RUNS_PER_DAY as usize];

            for own in 0..members {
                known.own = known.members[own].address.clone();
                let runs = runs_to_wait_unwell(&release, Some(&known));
                starts[(runs - TIMER_RUNS_PER_DAY) as usize] += 1;
            }

            assert_eq!(starts.iter().max(), Some(&most_at_once), "{members} members");
            assert!(starts.chunks(24).all(|it| it.iter().sum::<usize>() == members / 4));
        }
    }

    #[test]
    fn unwell_node_without_a_turn_waits_for_one_day() {
        let release = Release::parse(RELEASE).expect("a release");
        for known in [None, Some(&document(9, &["0.1.0"; 4]))] {
            assert_eq!(runs_to_wait_unwell(&release, known), TIMER_RUNS_PER_DAY);
        }
    }

    #[test]
    fn bad_release_meets_one_of_four_friends_in_a_day() {
        let starts = starts(4, 0, false);
        assert!(gaps(&starts).iter().all(|gap| *gap >= TIMER_RUNS_PER_DAY), "{starts:?}");
    }

    #[test]
    fn friend_who_never_updates_does_not_keep_the_others_from_it() {
        let starts = starts(4, 1, true);
        assert_eq!(starts.len(), 3);
        assert!(starts[2].0 <= 4 * TIMER_RUNS_PER_DAY, "{starts:?}");
    }

    #[test]
    fn two_members_that_cannot_seal_alone_update_on_different_days() {
        let starts = starts(2, 0, true);
        assert_eq!(starts.len(), 2);
        assert!(
            starts[0].0 >= TIMER_RUNS_PER_DAY && gaps(&starts)[0] >= TIMER_RUNS_PER_DAY,
            "{starts:?}"
        );
    }
}
