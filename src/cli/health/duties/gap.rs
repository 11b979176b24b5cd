//! `duties --wait`: finds a gap between the node's slots and votes in which it can be started again.
//!
//! The program needs only moments for that. A board needs time to boot, and then signs nothing for a
//! slot, because a time server has set its clock. Only a coin's rounds have gaps that are so long.

use std::ops::Range;
use std::time::Duration;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::api::ApiClient;
use hypernode_cli_support::text::output::print_stderr;
use hypernode_core::report::ages::idle_ms_until_next_beat;
use hypernode_core::types::clock::Timestamp;
use hypernode_node::api_types::RoundDocument;
use hypernode_node::host::clock::sleep;
use hypernode_units::duration::words;

use super::{Schedule, is_beat, upcoming_slots};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How many slots we wait at most for a short gap.
const WAIT_SLOTS_MAX: u64 = 2;
/// From the command to reboot until a time server has answered, on a slow board.
const REBOOT_MS: u64 = 120_000;

/// Waits for a gap that fits a reboot, if one comes within a round. Otherwise a short one must do.
pub(super) fn wait_for_reboot_gap(api: &ApiClient) -> Result<Schedule, CommandError> {
    let mut schedule = Schedule::fetch(api)?;
    // Only a coin's network has gaps that fit a reboot, and only a member has duties to miss.
    if schedule.status.ledger.is_none() || !schedule.status.masternode {
        return wait_for_short_gap(api, schedule);
    }

    let needed_ms = REBOOT_MS + schedule.status.slot_ms;
    let latest = schedule.status.time.plus(schedule.status.round_ms);
    let mut has_announced_wait = false;
    loop {
        let now = schedule.status.time;
        let gap_start = find_gap(&schedule.rounds, now, needed_ms);
        let Some(gap_start) = gap_start.filter(|start| *start <= latest) else {
            print_stderr(format_args!(
                "warning: a reboot takes about {}, and this node is not free for so long within a \
                 round. It may miss a turn or a vote",
                words(needed_ms)
            ));
            return wait_for_short_gap(api, schedule);
        };
        if gap_start == now {
            return Ok(schedule);
        }

        if !has_announced_wait {
            has_announced_wait = true;
            let wait = words(gap_start.since(now).max(1_000));
            print_stderr(format_args!("waiting about {wait} for a gap that fits a reboot"));
        }
        sleep(POLL_INTERVAL);
        schedule = Schedule::fetch(api)?;
    }
}

/// Polls until the program could be restarted without missing a slot or a vote.
pub(super) fn wait_for_short_gap(
    api: &ApiClient,
    mut schedule: Schedule,
) -> Result<Schedule, CommandError> {
    let patience = WAIT_SLOTS_MAX * schedule.rounds.first().map_or(0, slot_ms);
    let until = schedule.status.time.plus(patience);
    loop {
        let Schedule { status, rounds, .. } = &schedule;
        let is_idle = idle_ms_until_next_beat(status).is_some();
        if !status.masternode || !is_duty_imminent(rounds, status.time, is_idle) {
            return Ok(schedule);
        }
        if status.time >= until {
            let message = format!("no gap between the node's slots in {}", words(patience));
            return Err(CommandError::new(Exit::Later, "no_gap", message)
                .action("`hypernode duties` shows when one comes"));
        }

        sleep(POLL_INTERVAL);
        schedule = Schedule::fetch(api)?;
    }
}

/// The first time from `now` on after which the node has nothing to do for `needed_ms`. A duty takes
/// only a moment, so the time at which one begins stands for the time just after it.
fn find_gap(rounds: &[RoundDocument], now: Timestamp, needed_ms: u64) -> Option<Timestamp> {
    let mut free_from = now;
    let mut duties: Vec<Timestamp> =
        rounds.iter().flat_map(|round| open_duties(round, now)).collect();
    duties.sort_unstable();

    for duty in duties {
        if duty.since(free_from) >= needed_ms {
            return Some(free_from);
        }
        free_from = duty.max(now.plus(1));
    }
    // What comes after the last known round is not drawn yet. Before the launch nothing comes.
    rounds.is_empty().then_some(now)
}

/// Whether a slot of ours, or the vote on a seal, runs or begins within half a slot, which is the
/// time to start again. While the network `is_idle`, only beats have either.
fn is_duty_imminent(rounds: &[RoundDocument], now: Timestamp, is_idle: bool) -> bool {
    let mut busy_rounds = rounds.iter().filter(|round| !is_idle || is_beat(round));
    busy_rounds.any(|round| open_duties(round, now).any(|at| at.since(now) <= slot_ms(round) / 2))
}

/// The start times of our unfinished duties in a round: our slots, and the vote on its seal.
fn open_duties(round: &RoundDocument, now: Timestamp) -> impl Iterator<Item = Timestamp> {
    let voting = voting_time(round);
    let vote = (!round.sealed && now < voting.end).then_some(voting.start);
    upcoming_slots(round).map(|slot| slot.starts_at).chain(vote)
}

fn voting_time(round: &RoundDocument) -> Range<Timestamp> {
    let start = round.voting_starts_at;
    start..start.plus(round.ends_at.since(round.forged_until))
}

fn slot_ms(round: &RoundDocument) -> u64 {
    let slots = u64::try_from(round.slots.len().max(1)).unwrap_or(u64::MAX);
    round.forged_until.since(round.starts_at) / slots
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::clock::{Round, SealIndex, Slot};
    use hypernode_node::api_types::{SlotDocument, SlotOutcome, SlotState};

    use super::*;

    /// Round 7, which begins at `starts_at`. It has one seal slot, and we are the juror of `own`.
    fn round(starts_at: u64, slot_ms: u64, slots: u32, own: &[u32]) -> RoundDocument {
        let start_of = |slot: u32| Timestamp(starts_at + u64::from(slot) * slot_ms);
        let slot = |index| SlotDocument {
            slot: Slot(index),
            starts_at: start_of(index),
            own: own.contains(&index),
            state: SlotState::ToCome,
            juror: None,
            juror_name: None,
            height: None,
            hash: None,
            messages: None,
            why: None,
            tests: Vec::new(),
            outcome: SlotOutcome::ToCome,
            further_blocks: 0,
            turn: None,
        };
        RoundDocument {
            beat: Some(true),
            is_final: false,
            voting_starts_at: start_of(slots),
            seal_slots: Vec::new(),
            round: Round(7),
            starts_at: start_of(0),
            forged_until: start_of(slots),
            ends_at: start_of(slots + 1),
            drawn_from: Some(SealIndex(5)),
            sealed: false,
            blocks: 0,
            missed: 0,
            slots: (0..slots).map(slot).collect(),
        }
    }

    #[test]
    fn gap_for_a_reboot_has_room_for_the_boot_and_for_the_slot_after_the_clock_is_set() {
        const MINUTE: u64 = 60_000;
        let gap = |own: &[u32], now| {
            let rounds = [round(0, 3 * MINUTE, 19, own)];
            find_gap(&rounds, Timestamp(now), REBOOT_MS + 3 * MINUTE).map(|at| at.0)
        };

        assert_eq!(gap(&[2], MINUTE), Some(MINUTE));
        assert_eq!(gap(&[2], MINUTE + 1), Some(6 * MINUTE));
        assert_eq!(gap(&[1, 2, 3, 5], 0), Some(9 * MINUTE));
        // A slot that has begun holds us up until its block is made.
        assert_eq!(gap(&[0], 500), Some(501));
        // The vote is in minute 57, and the next round is not known.
        assert_eq!(gap(&[], 53 * MINUTE), None);
        assert_eq!(gap(&Vec::from_iter(0..19), 0), None, "a lone member has no such gap");
    }

    #[test]
    fn gap_for_a_restart_avoids_our_slots_and_votes() {
        let mut round = round(10_000, 2_000, 4, &[1]);
        assert_eq!(slot_ms(&round), 2_000);
        let busy = |round: &RoundDocument, now| {
            is_duty_imminent(std::slice::from_ref(round), Timestamp(now), false)
        };
        // Ours is from 12 s on, and half a slot before.
        assert!(!busy(&round, 10_999) && busy(&round, 11_000) && busy(&round, 13_000));
        // Forged or missed, it is over.
        round.slots[1].outcome = SlotOutcome::Forged;
        assert!(!busy(&round, 12_500) && !busy(&round, 16_999));
        // The vote: from half a slot before the seal slot until the seal, or the end of the round.
        assert!(busy(&round, 17_000) && busy(&round, 19_999) && !busy(&round, 20_000));
        // With a pace the vote comes after the round.
        round.voting_starts_at = round.ends_at;
        assert!(!busy(&round, 18_999) && busy(&round, 21_999) && !busy(&round, 22_000));
        // Between beats an idle network neither votes nor forges.
        (round.beat, round.slots[3].own) = (Some(false), true);
        assert!(!is_duty_imminent(std::slice::from_ref(&round), Timestamp(20_000), true));
        (round.beat, round.slots[3].own) = (Some(true), false);
        round.sealed = true;
        assert!(!busy(&round, 18_500));
        // What is not ours is no reason, and neither is a network that has not begun.
        round.slots[0].outcome = SlotOutcome::ToCome;
        assert!(!busy(&round, 10_000) && !is_duty_imminent(&[], Timestamp(0), false));
    }
}
