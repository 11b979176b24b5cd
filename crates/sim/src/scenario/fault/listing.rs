//! Operators list a checkpoint after a random history of faults (`docs/friends/recovery.md`, "When
//! voters are gone for good").
//!
//! `recovery.rs` lists a checkpoint in a network that is otherwise healthy. But real operators do
//! it when things have gone wrong: their chains have empty rounds and forks, and they may choose
//! any round that is not sealed. A random plan of faults seldom leads to a listed checkpoint, so
//! here every run lists one.

use hypernode_core::types::clock::Round;
use hypernode_core::types::network::Listed;
use hypernode_core::types::rng::Rng;

use crate::checks::Violation;
use crate::honest_network::{honest_network, round_ms, small_spec};
use crate::host::{CrashTrigger, ScheduledCrash};
use crate::participants::NetworkKind;
use crate::world::World;

/// The most hosts that stay. The network begins with twice as many, and the other half is switched
/// off for good.
const REMAINING_HOSTS_MAX: usize = 4;
/// The round in which half of the hosts are switched off.
const LEAVE_ROUND: u64 = 2;
/// The most outages and partitions that the remaining hosts go through.
const DISRUPTIONS_MAX: u64 = 6;
/// All hosts must agree and seal again within this many rounds after the last restart.
const RECOVERY_ROUNDS: u64 = 4;

/// Half of the voters leave. The others go through outages and partitions, and then list a
/// checkpoint. Returns the violations.
pub fn after_mishaps(seed: &str, kind: NetworkKind) -> Vec<Violation> {
    let mut rng = Rng::from_text(seed).fork("listing");
    let stay = 1 + rng.index(REMAINING_HOSTS_MAX);
    let mut world = honest_network(seed, &small_spec(2 * stay).with_kind(kind));
    let leave_time = world.round_start_time(LEAVE_ROUND) + rng.below(round_ms(&world));
    world.run_until(leave_time);
    (stay..2 * stay).for_each(|host| world.switch_off(host));
    world.run_until(world.round_start_time(LEAVE_ROUND + 2));
    let disruptions = rng.below(DISRUPTIONS_MAX + 1);
    for _ in 0..disruptions {
        disrupt(&mut world, stay, &mut rng);
    }

    let listed = choose_checkpoint(&world, &mut rng);
    world.checks.oracle.add_listed_checkpoint(&listed);
    for host in 0..stay {
        restart(&mut world, host, &listed, &mut rng);
    }
    let last_round = current_round(&world) + RECOVERY_ROUNDS;
    world.run_until(world.finish_time(last_round) + round_ms(&world) / 16);
    // The checks ask nothing of hosts that are not honest.
    (stay..2 * stay).for_each(|host| world.hosts[host].honest = false);
    world.check_agreement(Round(last_round));
    world.check_seals(Round(last_round - 1));
    world.check_disks();
    world.checks.violations
}

/// For up to three rounds, some hosts are off, or cut off from the others. Then all is well for up
/// to two rounds.
fn disrupt(world: &mut World, stay: usize, rng: &mut Rng) {
    let hits_all = rng.one_in(3);
    let hit: Vec<usize> =
        if hits_all { (0..stay).collect() } else { (0..stay).filter(|_| rng.one_in(2)).collect() };
    let until = world.now + rng.below(3 * round_ms(world));
    let is_outage = rng.one_in(2);
    if is_outage {
        hit.iter().for_each(|host| world.switch_off(*host));
        world.run_until(until);
        hit.iter().for_each(|host| world.start_at(*host, until));
    } else {
        let sides: Vec<_> =
            (0..world.hosts.len()).map(|host| usize::from(hit.contains(&host))).collect();
        let resets_connections = rng.one_in(2);
        world.partition(&sides, resets_connections);
        world.run_until(until);
        world.heal_partition(&sides);
    }
    let calm_ms = 1 + rng.below(2 * round_ms(world));
    world.run_until(until + calm_ms);
}

/// Makes a checkpoint from the chain of host 0, for a random finished round since the other voters
/// left.
fn choose_checkpoint(world: &World, rng: &mut Rng) -> Listed {
    let first = LEAVE_ROUND + 1;
    let round = first + rng.below(current_round(world) - first);
    let host = &world.hosts[0];
    let listed = host.node().expect("it runs").listing(Round(round), Round(first), &[], &host.disk);
    listed.expect("those who stay have forged since")
}

/// Restarts a host with the new network file. It may lose power while it adopts the checkpoint. It
/// may also begin with an empty database, except for host 0, which may be the only host that has
/// the listed block.
fn restart(world: &mut World, host: usize, listed: &Listed, rng: &mut Rng) {
    let wipes_database = host > 0 && rng.one_in(4);
    if wipes_database {
        world.switch_off(host);
        world.hosts[host].disk.wipe();
    }
    world.restart_with_checkpoint(host, listed);
    let slot_ms = world.participants.network.clock.slot_ms;
    let loses_power = rng.one_in(2);
    if loses_power {
        let crash = ScheduledCrash {
            trigger: CrashTrigger::Any,
            outputs_left: rng.below(20),
            until: world.now + slot_ms,
            down_ms: 5_000,
            power: true,
            restore: false,
        };
        world.schedule_crash(host, crash);
    }
    let pause_ms = rng.below(2 * slot_ms);
    world.run_until(world.now + pause_ms);
}

fn current_round(world: &World) -> u64 {
    world.round().expect("the network has begun").0
}
