//! When it is this member's turn to install a release.
//!
//! If all members took a new version at once, and it was bad, the whole network would stand still.
//! So they take turns, in an order that is drawn by lot for each release. A member begins when
//! enough of those before it have run the release for an hour.
//!
//! A member before us may never install it, because it is offline or has updates turned off. So we
//! wait one day for each member before us, and a week at most. Otherwise one member could keep all
//! others from getting a fix.
//!
//! A member that has to roll back may be missing for half an hour. So it also waits until the
//! others can seal without it. In a network of three or fewer they never can, and it waits one more
//! day instead.

use hypernode_core::types::hash::{Hash, hash};

use super::memory::Waiting;
use super::release::Release;
use super::version::Version;
use crate::documents::{MemberDocument, MemberState, MembersDocument};

/// Time is counted in runs of `systemd/hypernode-update.timer`, which fires every 15 minutes.
const TIMER_RUNS_PER_HOUR: u32 = 4;
pub(crate) const TIMER_RUNS_PER_DAY: u32 = 24 * TIMER_RUNS_PER_HOUR;
const WAIT_DAYS_MAX: u32 = 7;

/// Counts one run of the timer, and returns why the release must still wait. `None` means that it
/// is this node's turn.
pub(crate) fn reason_to_wait(
    waiting: &mut Waiting,
    release: &Release,
    known: &MembersDocument,
) -> Option<String> {
    waiting.looks += 1;
    let rank = |address: &str| install_order_rank(release.sequence, address);
    // If this node is no member, or the only one, nobody depends on it.
    let is_member = |member: &MemberDocument| member.address == known.own;
    if !known.members.iter().any(is_member) || known.members.len() == 1 {
        return None;
    }
    let others = || known.members.iter().filter(|member| member.address != known.own);
    let before = count(others().filter(|member| rank(&member.address) < rank(&known.own)));
    // In a large network we know the versions of some members only. If half of all members come
    // before us, half of those that we know must run it. One is too few to judge by.
    let versions: Vec<Version> =
        others().filter_map(|member| member.version.as_ref()?.parse().ok()).collect();
    let (seen, all) = (count(versions.iter()), count(others()));
    let due = if seen < all.min(2) { before } else { (before * seen).div_ceil(all) };
    let running = count(versions.iter().filter(|version| **version >= release.version));
    waiting.ahead = if running >= due { waiting.ahead + 1 } else { 0 };
    // An extra hour for each position staggers the members that all wait the full week.
    let patience = before.min(WAIT_DAYS_MAX) * TIMER_RUNS_PER_DAY + before * TIMER_RUNS_PER_HOUR;
    let is_patient = waiting.looks <= patience;
    if due > 0 && waiting.ahead <= TIMER_RUNS_PER_HOUR && is_patient {
        return Some(format!(
            "{due} of the other members install it first, and run it for an hour; {running} have it now"
        ));
    }
    if !others_have_quorum(others(), &known.members)
        && waiting.looks <= patience + TIMER_RUNS_PER_DAY
    {
        return Some(
            "without this node the others could not seal, so it waits for a day longer".to_owned(),
        );
    }
    None
}

/// Whether the running members among `others` have more than two thirds of the voting weight.
fn others_have_quorum<'a>(
    others: impl Iterator<Item = &'a MemberDocument>,
    all: &[MemberDocument],
) -> bool {
    let votes = |member: &MemberDocument| u32::from(member.weight) * u32::from(member.votes);
    let there = others.filter(|member| member.state == MemberState::Up).map(votes).sum::<u32>();
    there * 3 > all.iter().map(votes).sum::<u32>() * 2
}

/// A member's pseudo-random rank for a release. The lowest rank installs first.
fn install_order_rank(sequence: u64, address: &str) -> Hash {
    hash("update", &[&sequence.to_be_bytes(), address.as_bytes()])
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
                if reason_to_wait(&mut waiting[member], &release, &document(member, &versions))
                    .is_none()
                {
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
            ips: Vec::new(),
            cold_key: None,
            name: None,
            address: address(number),
            public_key: None,
            weight: 1,
            votes: true,
            state: MemberState::Up,
            since: None,
            version: Some((*version).to_owned()),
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
        }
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
