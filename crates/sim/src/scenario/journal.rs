//! Tests of the journal: what a write costs, and what power cuts may take back.
//!
//! May import: `quick`, `quiet`.

use std::cell::Cell;
use std::rc::Rc;

use hypernode_core::contract::event::{Answer, Output, Request};
use hypernode_core::types::clock::Height;
use hypernode_core::types::rng::Rng;

use super::quick::{final_record_count, paced_network, switched_network, time_write_ms};
use super::quiet::{NODES, assert_no_violations, run_to};
use crate::honest_network::{round_ms, run_while};
use crate::host::{CrashTrigger, ScheduledCrash};
use crate::world::World;

/// Five members that have made the switch, with links of 30 ms and a beat every 30 rounds.
fn journaling_network(seed: &str) -> World {
    let mut world = switched_network(seed, 10, 30, 1);
    world.net.set_latency(30);
    world
}

fn final_height(world: &World, host: usize) -> Height {
    world.hosts[host].node().unwrap().sealed_height()
}

fn total_flush_count(world: &World) -> u64 {
    world.hosts.iter().map(|host| host.flush_count).sum()
}

/// How many flushes a host makes until a write through it is final: the median of 21 writes.
fn flushes_of_a_write(world: &mut World) -> u64 {
    let counts = (0..21).map(|_| {
        world.run_until(world.now + 2_000);
        let before = world.hosts[0].flush_count;
        time_write_ms(world, 0);
        world.hosts[0].flush_count - before
    });
    let mut counts: Vec<u64> = counts.collect();
    counts.sort_unstable();
    counts[10]
}

#[test]
fn write_takes_seven_flushes_after_the_switch() {
    let mut world = journaling_network("flushes");
    assert_eq!(flushes_of_a_write(&mut world), 7);
    assert_no_violations(world);
}

#[test]
fn nothing_waits_for_a_flush_before_the_switch() {
    let mut world = paced_network("unswitched", 10, 30, 1);
    world.write_texts(0, world.round().unwrap(), 1);
    let until = world.now + round_ms(&world);
    assert!(!run_while(&mut world, until, 5, |world| {
        world.hosts.iter().all(|host| host.disk.unflushed_count() == 0)
    }));
    assert_eq!(final_record_count(&world, 0), 1);
}

#[test]
fn idle_network_flushes_nothing_once_its_journals_are_taken_in() {
    let mut world = journaling_network("idle");
    time_write_ms(&mut world, 0);
    world.run_until(world.now + 3 * round_ms(&world));
    let before = total_flush_count(&world);
    world.run_until(world.now + 5 * round_ms(&world));
    assert_eq!(total_flush_count(&world), before);
}

/// A program drops its state if a fresh read names a height below the block that it has run.
#[test]
fn final_write_outlives_a_power_cut_of_all_and_no_fresh_read_denies_it() {
    let mut world = journaling_network("all");
    time_write_ms(&mut world, 0);
    world.run_until(world.now + 2_000);
    time_write_ms(&mut world, 0);
    let height = final_height(&world, 0);
    let lowest_fresh = Rc::new(Cell::new(None));
    for host in 0..NODES {
        world.lose_unflushed_batches(host, 0);
        world.switch_off(host);
    }
    let seen = lowest_fresh.clone();
    world.event_observer = Some(Box::new(move |event| {
        for output in event.outputs {
            if let Output::Reply { answer: Answer::Fresh(Some(height)), .. } = output {
                seen.set(seen.get().or(Some(*height)));
            }
        }
    }));
    (0..NODES).for_each(|host| world.start_at(host, world.now + 1_000));
    world.run_until(world.now + 1_001);
    let heights: Vec<Height> = (0..NODES).map(|host| final_height(&world, host)).collect();
    assert!(heights.iter().all(|kept| *kept < height), "all lose the seal: {heights:?} {height}");
    let until = world.now + 3 * round_ms(&world);
    while lowest_fresh.get().is_none() && world.now < until {
        world.send_request(0, world.round().unwrap(), Request::Fresh);
        world.run_until(world.now + 10);
    }
    assert!(lowest_fresh.get() >= Some(height), "{lowest_fresh:?} {height}");
    assert_eq!(final_record_count(&world, 0), 2);
    assert_no_violations(world);
}

#[test]
fn power_cuts_during_writes_lose_and_repeat_nothing_acknowledged() {
    for seed in ["a", "b", "c", "d"] {
        let mut world = journaling_network(seed);
        let mut rng = Rng::from_text(seed);
        for _ in 0..30 {
            // One host or several, each at another step of the next writes.
            for _ in 0..=rng.below(NODES as u64) {
                let crash = ScheduledCrash {
                    trigger: CrashTrigger::Any,
                    outputs_left: rng.below(80),
                    until: world.now + 5_000,
                    down_ms: 100 + rng.below(3_000),
                    power: !rng.one_in(4),
                    restore: false,
                };
                world.schedule_crash(rng.index(NODES), crash);
            }
            for _ in 0..4 {
                world.write_texts(rng.index(NODES), world.round().unwrap(), 1);
                world.run_until(world.now + rng.below(400));
            }
            world.run_until(world.now + round_ms(&world));
        }
        let last = world.round().unwrap().0 + 6;
        run_to(&mut world, last);
        world.check_acked_writes(world.round().unwrap());
        let lost: usize = world.hosts.iter().map(|host| host.disk.lost_batch_count).sum();
        assert!(lost > 0 && world.checks.acked_writes.len() > 60, "seed {seed}: {lost}");
        assert_no_violations(world);
    }
}
