//! The workload of a random run: clients write and submit reports, and operators vote.

use std::collections::BTreeSet;

use hypernode_core::types::clock::Round;
use hypernode_core::types::network::{BEAT_ROUNDS, PACE_MS, Setting};
use hypernode_core::types::rng::Rng;

use super::world::{Task, World};

/// The most test reports that clients submit in one round.
const REPORTS_PER_ROUND_MAX: usize = 24;
/// Only runs of at least this many rounds switch to rules 2, because the switch takes several
/// rounds.
const RULES_SWITCH_ROUNDS_MIN: u64 = 10;
/// Writes in a burst.
const WRITES_PER_BURST: u64 = 12;

/// The schedule by which a network of rules 1 switches to rules 2. With today's rules, the same
/// votes change the beats and the pace.
pub(crate) struct RulesSwitch {
    /// The settings that the operators vote for, each with the round of the vote.
    votes: Vec<(u64, Setting)>,
    /// Rounds in which no client and no operator does anything.
    idle_rounds: BTreeSet<u64>,
    first_healed_round: u64,
    /// The round from which the operators vote for the switch (§22), if they do.
    switch_round: Option<u64>,
}

impl RulesSwitch {
    /// Draws a switch for half of the runs that are long enough. `first_healed_round` is the first
    /// round without faults.
    pub(crate) fn draw(first_healed_round: u64, rounds: u64, rng: &mut Rng) -> Option<RulesSwitch> {
        if rounds < RULES_SWITCH_ROUNDS_MIN || !rng.one_in(2) {
            return None;
        }

        let first = rng.below(first_healed_round / 2);
        let votes = vec![
            (first, beat_rounds(2 + rng.below(4))),
            (first + 4 + rng.below(rounds), beat_rounds(1 + rng.below(4))),
            (first + rng.below(2), draw_pace(rng)),
            (first + 6 + rng.below(rounds), draw_pace(rng)),
        ];
        let mut idle_rounds = BTreeSet::new();
        for round in first + 2..first_healed_round {
            if !rng.one_in(3) {
                idle_rounds.insert(round);
            }
        }
        let switch_round =
            if rng.one_in(3) { None } else { Some(first + rng.below(first_healed_round - first)) };
        Some(RulesSwitch { votes, idle_rounds, first_healed_round, switch_round })
    }

    /// Schedules the operators' votes. It also schedules writes in each round after healing,
    /// because the checks expect blocks and seals there.
    fn schedule(&self, world: &mut World, rounds: u64) {
        for host in 0..world.participants.nodes {
            for (round, setting) in self.votes.iter().copied().filter(|(round, _)| *round < rounds)
            {
                let at = world.round_start_time(round) + 1_000;
                world.schedule_task(at, Task::VoteOnSetting { host, round: Round(round), setting });
            }
            if let Some(round) = self.switch_round {
                world.schedule_task(world.round_start_time(round), Task::VoteOnSwitch(host));
            }
            for round in self.first_healed_round..rounds {
                let at = world.round_start_time(round) + 1_000;
                world.schedule_task(at, Task::Write { host, round: Round(round), count: 1 });
            }
        }
    }
}

fn beat_rounds(value: u64) -> Setting {
    Setting { parameter: BEAT_ROUNDS, value }
}

fn draw_pace(rng: &mut Rng) -> Setting {
    Setting { parameter: PACE_MS, value: [0, 1, 1_000, 30_000][rng.index(4)] }
}

/// Schedules the test reports, writes and votes of a whole run.
pub(crate) fn schedule_workload(
    world: &mut World,
    rounds: u64,
    switch: Option<&RulesSwitch>,
    rng: &mut Rng,
) {
    let clock = world.participants.network.clock;
    if let Some(switch) = switch {
        switch.schedule(world, rounds);
    }
    for round in 0..rounds {
        if switch.is_some_and(|switch| switch.idle_rounds.contains(&round)) {
            continue;
        }
        for _ in 0..world.participants.nodes.min(REPORTS_PER_ROUND_MAX) {
            let draw = rng.next_u64();
            // Submit at about the time at which nodes send their own reports.
            let at = world.round_start_time(round + 1) + rng.below(clock.slot_ms / 10);
            world.schedule_task(at, Task::Submit { round: Round(round), draw });
        }
        if switch.is_some() {
            schedule_burst(world, round, rng);
        }
        for host in 0..world.participants.nodes {
            let draw = rng.next_u64();
            let at = world.round_start_time(round) + rng.below(clock.round_ms());
            world.schedule_task(at, Task::Vote { host, round: Round(round), draw });
            if rng.one_in(2) {
                let at = world.round_start_time(round) + rng.below(clock.round_ms());
                // Twelve records exceed the host's quota for a round.
                let count = if draw.is_multiple_of(8) { 12 } else { 1 };
                world.schedule_task(at, Task::Write { host, round: Round(round), count });
            }
        }
    }
}

/// Clients write in quick succession, across the end of a slot. With a pace, jurors then race with
/// each other and with the seals.
pub(crate) fn schedule_burst(world: &mut World, round: u64, rng: &mut Rng) {
    let clock = world.participants.network.clock;
    let apart_ms = [50, 400, 2_000][rng.index(3)];
    let slot_end = clock.slot_ms * (1 + rng.below(u64::from(clock.slots + clock.seal_slots)));
    let first = world.round_start_time(round) + slot_end
        - rng.below(WRITES_PER_BURST * apart_ms + clock.slot_ms / 20);
    for number in 0..WRITES_PER_BURST {
        let host = rng.index(world.participants.nodes);
        world.schedule_task(
            first + number * apart_ms,
            Task::Write { host, round: Round(round), count: 1 },
        );
    }
}
