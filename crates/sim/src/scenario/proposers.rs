//! Tests of networks after the switch, where proposers forge the blocks for records
//! (`docs/protocol/24-proposers-blocks.md`).
//!
//! May import: `quick`, `quiet`.

use std::ops::Range;
use std::rc::Rc;

use hypernode_core::contract::tables;
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::clock::Round;
use hypernode_core::types::rng::Rng;
use hypernode_core::types::seal::Step;
use hypernode_core::types::tx::{Subject, TxKey};

use super::quick::{final_record_count, paced_network, time_write_ms};
use super::quiet::{NODES, assert_no_violations, run_to};
use crate::byzantine::{Byzantine, ProposerAttack};
use crate::honest_network::{all_sealed_round, run_while, state_of};
use crate::oracle::CheckedBlock;
use crate::pruning::{export, import};
use crate::world::World;

const SLOT_MS: u64 = 10_000;
const ROUNDS_PER_BEAT: u64 = 3;
/// The round in which `switched_network` returns. The next one is a beat.
const FIRST_ROUND: u64 = 17;
/// Under steady load a record is written this often. That is several times in each instance.
const WRITE_INTERVAL_MS: u64 = 70;

/// Five members that have made the switch, with links of 30 ms and flushes of 15 ms.
fn switched_network(seed: &str) -> World {
    let mut world = paced_network(seed, SLOT_MS / 1000, ROUNDS_PER_BEAT, 1);
    (0..NODES).for_each(|host| world.vote_on_switch(host));
    world.net.set_latency(30);
    world.hosts.iter_mut().for_each(|host| host.flush_ms = 15);
    run_to(&mut world, FIRST_ROUND);
    time_write_ms(&mut world, 0);
    world.run_until(world.now + 1_000);
    assert!(tip(&world, 0).is_proposers());
    world
}

fn tip(world: &World, host: usize) -> &CheckedBlock {
    world.checks.oracle.get(&world.checks.tips[host].hash).unwrap()
}

/// The newest seal on a host's disk, quick or not.
fn last_seal(world: &World, host: usize) -> Checkpoint {
    *tables::last_seal(&world.hosts[host].disk).unwrap().unwrap().checkpoint()
}

/// Writes through `hosts` in turn, without a pause, until the virtual time `until`.
fn write_steadily(world: &mut World, hosts: Range<usize>, until: u64) {
    for host in hosts.cycle() {
        if world.now >= until || world.checks.should_stop() {
            return;
        }
        world.write_texts(host, world.round().unwrap(), 1);
        world.run_until(world.now + WRITE_INTERVAL_MS);
    }
}

/// The rounds, slots, blocks and shares of each member, by the newest state of host 0.
fn figures(world: &World) -> Vec<[u64; 4]> {
    let members = state_of(world, 0).unwrap().figures.members;
    members
        .iter()
        .map(|member| [member.rounds, member.slots, member.blocks, member.shares])
        .collect()
}

/// Lets the last host attack whenever it can, and behave otherwise.
fn make_hostile_proposer(world: &mut World, attack: ProposerAttack) {
    let host = &mut world.hosts[NODES - 1];
    let mut wrapper = Byzantine::new(host.key.clone(), Rc::default(), Rng::from_text("hostile"));
    wrapper.proposer.attacks = vec![attack];
    wrapper.proposer.is_active = true;
    host.honest = false;
    host.byzantine = Some(wrapper);
    world.checks.mark_dishonest(&host.public_key());
}

fn count_attacks(world: &World) -> u64 {
    world.hosts[NODES - 1].byzantine.as_ref().unwrap().proposer.counts.values().sum()
}

/// The blocks of all members, by the newest state of host 0.
fn count_blocks(world: &World) -> u64 {
    figures(world).iter().map(|[_, _, blocks, _]| blocks).sum()
}

/// The records in the chain that a host follows, final or not.
fn count_records_in_chain(world: &World, host: usize) -> usize {
    let chain = world.checks.oracle.ancestors(&world.checks.tips[host].hash);
    chain.map(|block| block.records.len()).sum()
}

#[test]
fn beat_under_steady_load_has_the_figures_of_an_idle_one() {
    let beat = FIRST_ROUND + 1;
    let last = FIRST_ROUND + 1 + ROUNDS_PER_BEAT;
    let mut idle = switched_network("steady");
    let mut busy = switched_network("steady");
    run_to(&mut idle, beat + 1);
    for round in beat..=last + 1 {
        let until = busy.round_start_time(round) + SLOT_MS / 2;
        write_steadily(&mut busy, 0..NODES, until);
        assert!(all_sealed_round(&busy, 0..NODES, round - 1), "round {round}");
        // Later beats have other jurors, since only the busy network names this seal before them.
        if round == beat + 1 {
            assert_eq!(figures(&busy), figures(&idle));
            assert_eq!(state_of(&busy, 0).unwrap().beacon, state_of(&idle, 0).unwrap().beacon);
        }
    }
    assert!(busy.checks.oracle.count_final_proposers_blocks() > 500);
    for round in [beat, last].map(Round) {
        let chain = busy.checks.oracle.ancestors(&busy.checks.tips[0].hash);
        let blocks: Vec<&CheckedBlock> = chain.filter(|block| block.round == round).collect();
        assert_eq!(blocks.iter().filter(|block| !block.is_marked).count(), 5, "jurors' blocks");
        let said = blocks.iter().flat_map(|block| &block.keys).filter_map(TxKey::statement);
        let heartbeats = said.filter(|statement| {
            (statement.subject, statement.round) == (Subject::Heartbeat, round)
        });
        assert_eq!(heartbeats.count(), NODES);
    }
    assert!(figures(&busy).iter().all(|[_, slots, blocks, _]| slots == blocks));
    assert_no_violations(busy);
}

#[test]
fn jurors_forge_the_records_while_there_is_no_quorum() {
    let mut world = switched_network("no quorum");
    run_to(&mut world, FIRST_ROUND + 2);
    [3, 4].into_iter().for_each(|host| world.switch_off(host));
    let before = final_record_count(&world, 0);
    let seal = last_seal(&world, 0);
    for written in 1..=2 {
        world.write_texts(0, world.round().unwrap(), 1);
        // The record waits for a slot, and then for a juror that runs.
        let until = world.now + 7 * SLOT_MS;
        assert!(run_while(&mut world, until, 100, |world| {
            count_records_in_chain(world, 2) < before + written
        }));
        assert!(!tip(&world, 2).is_marked);
    }
    assert_eq!(last_seal(&world, 0), seal);
    [3, 4].into_iter().for_each(|host| world.start_at(host, world.now));
    world.run_until(world.now + 6 * SLOT_MS);
    assert_eq!(final_record_count(&world, 4), before + 2);
    assert_no_violations(world);
}

#[test]
fn lock_that_is_older_than_a_slot_is_still_decided() {
    let mut world = switched_network("old lock");
    let index = last_seal(&world, 0).index + 1;
    // Only hosts 0 and 1 hear the prepares, and lock. No other value can get a quorum without them.
    let to = (0..world.hosts.len()).map(|host| host >= 2).collect();
    world.drop_votes(index, Step::Prepare, to, SLOT_MS);
    world.write_texts(0, world.round().unwrap(), 1);
    let until = world.now + 1_000;
    let lock = |world: &World, host: usize| {
        world.hosts[host].disk.signed.vote.filter(|vote| vote.index == index)?.lock
    };
    assert!(run_while(&mut world, until, 1, |world| lock(world, 0).and(lock(world, 1)).is_none()));
    let locked = lock(&world, 0).unwrap().value;
    // After the restart nobody has the proposal, so the block must be proposed again.
    (0..NODES).for_each(|host| world.restart(host, 3 * SLOT_MS));
    world.run_until(world.now + 6 * SLOT_MS);
    let (view, _) = world.checks.seals.decided.get(&locked).expect("the locked value is decided");
    assert!(*view > 0);
    assert_no_violations(world);
}

#[test]
fn export_holds_every_final_block_and_the_one_that_the_voters_are_locked_on() {
    let mut world = switched_network("export");
    (0..40).for_each(|_| _ = time_write_ms(&mut world, 0));
    let last = last_seal(&world, 0);
    assert!(last.index > world.status(0).unwrap().seal.index + 30);
    world.write_texts(0, world.round().unwrap(), 1);
    let until = world.now + SLOT_MS;
    let next = last.index + 1;
    assert!(run_while(&mut world, until, 1, |world| {
        world.hosts[0].disk.prepare_quorum(next).is_none()
    }));

    let host = &world.hosts[0];
    let network = &world.participants.network;
    let items = export(&host.disk, network).unwrap();
    let disk = import(items, network, host.clock.now(world.now)).unwrap();
    assert_eq!(tables::main_hash(&disk, last.height), Some(last.block));
    let locked = disk.prepare_quorum(next).unwrap().checkpoint.point();
    assert!(tables::body(&disk, &locked).is_some());
}

#[test]
fn answered_write_survives_when_all_voters_lose_power() {
    let mut world = switched_network("blackout");
    let mut rescued = 0;
    for writer in (0..NODES).chain(0..NODES) {
        let height = world.hosts[writer].node().unwrap().sealed_height();
        let count = final_record_count(&world, writer) + 1;
        world.write_texts(writer, world.round().unwrap(), 1);
        let until = world.now + SLOT_MS;
        assert!(run_while(&mut world, until, 1, |world| final_record_count(world, writer) < count));
        let answered = last_seal(&world, writer);
        assert!(answered.height > height);
        (0..NODES).for_each(|host| world.switch_off(host));
        // The writer stays off, so the others must come to the same seal by themselves.
        let others = (0..NODES).filter(|host| *host != writer);
        rescued +=
            u32::from(others.clone().all(|host| last_seal(&world, host).index < answered.index));
        others.clone().for_each(|host| world.start_at(host, world.now + 1_000));
        world.run_until(world.now + 4 * SLOT_MS);
        for host in others {
            let seal = tables::seal(&world.hosts[host].disk, answered.index);
            assert_eq!(seal.map(|stored| *stored.checkpoint()), Some(answered));
            assert_eq!(final_record_count(&world, host), count);
        }
        world.start_at(writer, world.now);
        world.run_until(world.now + 3 * SLOT_MS);
    }
    assert!(rescued > 0, "one of the others always had the certificate");
    assert_no_violations(world);
}

#[test]
fn answered_write_survives_when_its_writer_and_the_quorum_are_gone_for_good() {
    let mut world = switched_network("gone");
    let writer = NODES - 1;
    let stayers = 0..2;
    // The two who stay lock on the block, but never hear the commits.
    let index = last_seal(&world, 0).index + 1;
    let to = (0..world.hosts.len()).map(|host| stayers.contains(&host)).collect();
    world.drop_votes(index, Step::Commit, to, SLOT_MS);
    time_write_ms(&mut world, writer);
    let answered = last_seal(&world, writer);
    (stayers.end..NODES).for_each(|host| world.switch_off(host));
    run_to(&mut world, FIRST_ROUND + 2);
    assert!(stayers.clone().all(|host| last_seal(&world, host).index < answered.index));

    let gone: Vec<_> = (stayers.end..NODES).map(|host| world.participants.address(host)).collect();
    let listed = [0, 1].map(|host| {
        let host = &world.hosts[host];
        host.node().unwrap().listing_without(&gone, host.clock.now(world.now), &host.disk).unwrap()
    });
    assert_eq!(listed[0], listed[1]);
    assert_eq!(listed[0].checkpoint.point(), answered.point());
    world.checks.oracle.add_listed_checkpoint(&listed[0]);
    stayers.clone().for_each(|host| world.restart_with_checkpoint(host, &listed[0]));
    run_to(&mut world, FIRST_ROUND + 5);
    for host in stayers {
        assert!(last_seal(&world, host).index > answered.index);
        assert_eq!(
            tables::main_hash(&world.hosts[host].disk, answered.height),
            Some(answered.block)
        );
    }
}

#[test]
fn node_whose_tips_become_final_is_not_apart_although_peers_announce_theirs_late() {
    let mut world = switched_network("fast");
    // Many blocks become final between two tips of a peer.
    world.net.set_latency(2);
    world.hosts.iter_mut().for_each(|host| host.flush_ms = 0);
    let mut longest_ms = 0;
    for number in 0..600 {
        world.write_texts(number % NODES, world.round().unwrap(), 1);
        world.run_until(world.now + 2);
        let apart = (0..NODES).filter_map(|host| world.status(host).unwrap().peers.apart_ms);
        longest_ms = apart.fold(longest_ms, u64::max);
    }
    assert!(longest_ms < 50, "apart for {longest_ms} ms");
    assert_no_violations(world);
}

#[test]
fn restarted_member_rejoins_the_voting_under_steady_load() {
    for down_ms in [100, 3_000, 70_000] {
        let mut world = switched_network("rejoins");
        let write_for = |world: &mut World, ms| write_steadily(world, 0..3, world.now + ms);
        write_for(&mut world, 2_000);
        world.restart(4, down_ms);
        write_for(&mut world, down_ms + SLOT_MS);
        // It is not needed for a quorum, so the others have never waited for it.
        let voted = world.hosts[4].disk.signed.vote.unwrap().index;
        let newest = last_seal(&world, 0).index;
        assert!(voted + 2 >= newest, "after {down_ms} ms it votes on {voted} of {newest}");
        world.switch_off(3);
        write_for(&mut world, 3_000);
        assert!(last_seal(&world, 0).index > newest + 3);
        assert_no_violations(world);
    }
}

#[test]
fn hostile_proposer_cannot_drop_the_blocks_of_a_beat_in_an_early_view() {
    let mut world = switched_network("drops");
    make_hostile_proposer(&mut world, ProposerAttack::DropJurorsBlocks);
    let before = count_blocks(&world);
    let beats = 12;
    for beat in (0..beats).map(|number| FIRST_ROUND + 1 + number * ROUNDS_PER_BEAT) {
        // Each write needs a seal of the jurors' blocks that have come since the last one.
        for slot in [1, 3] {
            world.run_until(world.round_start_time(beat) + slot * SLOT_MS + SLOT_MS / 2);
            time_write_ms(&mut world, 0);
        }
        run_to(&mut world, beat + 1);
    }
    assert!(count_attacks(&world) >= 3, "{} attacks", count_attacks(&world));
    assert_eq!(count_blocks(&world) - before, 5 * beats);
    assert_no_violations(world);
}

#[test]
fn hostile_proposer_delays_a_write_by_one_view_at_most() {
    let others = ProposerAttack::ALL.into_iter();
    for attack in others.filter(|attack| *attack != ProposerAttack::DropJurorsBlocks) {
        let mut world = switched_network("delays");
        make_hostile_proposer(&mut world, attack);
        let first = last_seal(&world, 0).index;
        let longest = (0..30).map(|_| time_write_ms(&mut world, 0)).max().unwrap();
        assert!(count_attacks(&world) > 0, "{attack:?}");
        for index in (first + 1).through(last_seal(&world, 0).index) {
            let view = tables::seal(&world.hosts[0].disk, index).unwrap().seal.certificate.view;
            assert!(view <= 1, "{attack:?}: seal {index} is decided in view {view}");
        }
        assert!(longest < SLOT_MS / 4, "{attack:?}: {longest} ms");
        assert_no_violations(world);
    }
}
