//! What clients and operators do in a drawn network.

use std::collections::BTreeSet;

use hypernode_core::types::clock::Round;
use hypernode_core::types::network::{BEAT_ROUNDS, PACE_MS, Setting};
use hypernode_core::types::rng::Rng;

use super::world::{Task, World};

/// Clients submit to so many hosts in a round, at most.
const SUBMISSIONS_MAX: usize = 24;
/// Networks of so many rounds may go over to rules 2. The switch takes some of them.
const SWITCH_ROUNDS: u64 = 10;
/// Writes in a burst.
const BURST: u64 = 12;

/// How a network goes over to rules 2.
pub struct Switch {
    /// When the operators vote for which `beat_rounds` and which pace.
    votes: Vec<(u64, Setting)>,
    /// Rounds in which no client and no operator does anything.
    idle: BTreeSet<u64>,
    healed: u64,
}

impl Switch {
    /// For every second network that is long enough. It is healed from the round `healed` on.
    pub fn draw((healed, rounds): (u64, u64), rng: &mut Rng) -> Option<Switch> {
        (rounds >= SWITCH_ROUNDS && rng.one_in(2)).then_some(())?;
        let first = rng.below(healed / 2);
        let beats = |value| Setting { parameter: BEAT_ROUNDS, value };
        let pace = |rng: &mut Rng| Setting {
            parameter: PACE_MS,
            value: [0, 1, 1_000, 30_000][rng.index(4)],
        };
        let votes = vec![
            (first, beats(2 + rng.below(4))),
            (first + 4 + rng.below(rounds), beats(1 + rng.below(4))),
            (first + rng.below(2), pace(rng)),
            (first + 6 + rng.below(rounds), pace(rng)),
        ];
        Some(Switch {
            votes,
            idle: (first + 2..healed).filter(|_| !rng.one_in(3)).collect(),
            healed,
        })
    }

    /// Has the operators vote. Clients keep the healed rounds awake, in which the checks expect blocks and seals.
    fn schedule(&self, world: &mut World, rounds: u64) {
        for host in 0..world.participants.nodes {
            for (round, setting) in self.votes.iter().copied().filter(|(round, _)| *round < rounds)
            {
                world.add(
                    world.start_of(round) + 1_000,
                    Task::VoteOnSetting { host, round: Round(round), setting },
                );
            }
            for round in self.healed..rounds {
                world.add(
                    world.start_of(round) + 1_000,
                    Task::Write { host, round: Round(round), draw: 1 },
                );
            }
        }
    }
}

/// Clients submit reports of tests to the HNs that are in them, and write; and operators vote.
pub fn submit(world: &mut World, rounds: u64, switch: Option<&Switch>, rng: &mut Rng) {
    let clock = world.participants.network.clock;
    switch.into_iter().for_each(|switch| switch.schedule(world, rounds));
    for round in (0..rounds).filter(|round| switch.is_none_or(|it| !it.idle.contains(round))) {
        for _ in 0..world.participants.nodes.min(SUBMISSIONS_MAX) {
            let draw = rng.next_u64();
            // At about the time at which nodes send their own reports.
            let at = world.start_of(round + 1) + rng.below(clock.slot_ms / 10);
            world.add(at, Task::Submit { round: Round(round), draw });
        }
        if switch.is_some() {
            burst(world, round, rng);
        }
        for host in 0..world.participants.nodes {
            let draw = rng.next_u64();
            let at = world.start_of(round) + rng.below(clock.round_ms());
            world.add(at, Task::Vote { host, round: Round(round), draw });
            if rng.one_in(2) {
                let at = world.start_of(round) + rng.below(clock.round_ms());
                world.add(at, Task::Write { host, round: Round(round), draw });
            }
        }
    }
}

/// Clients write in quick succession, across the end of a slot. With a pace, jurors then race with each other and with the seals.
fn burst(world: &mut World, round: u64, rng: &mut Rng) {
    let clock = world.participants.network.clock;
    let apart_ms = [50, 400, 2_000][rng.index(3)];
    let slot_end = clock.slot_ms * (1 + rng.below(u64::from(clock.slots + clock.seal_slots)));
    let first = world.start_of(round) + slot_end - rng.below(BURST * apart_ms + clock.slot_ms / 20);
    for number in 0..BURST {
        let host = rng.index(world.participants.nodes);
        world.add(first + number * apart_ms, Task::Write { host, round: Round(round), draw: 1 });
    }
}
