//! A host's clock is hours ahead for a while, so it may sign a block for a future slot. Once its
//! clock is right again, the host must go on signing in the present, and never sign twice for one
//! slot.

use hypernode_core::contract::tables::{DutyRecord, Table, parse, parse_duty_key};
use hypernode_core::types::clock::Round;

use crate::checks::Violation;
use crate::honest_network::{honest_network, round_ms, small_spec};
use crate::participants::NetworkKind;
use crate::world::World;

/// The host whose clock is wrong.
const WRONG_CLOCK_HOST: usize = 0;
/// The round in which the clock is set ahead.
const CLOCK_JUMP_ROUND: u64 = 3;
/// The rounds that run after the clock is corrected. The first of them is not measured.
const ROUNDS_AFTER_CORRECTION: u64 = 5;
/// How far ahead the clock is.
const CLOCK_AHEAD_MS: i64 = 8 * 3_600_000;

/// Whom the host can ask about its clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Company {
    /// The host stays connected to its peers.
    Peers,
    /// The host is isolated until its clock is right again.
    Nobody,
}

/// The result of [`ahead`].
#[derive(Debug)]
pub struct Ahead {
    /// Whether the host signed a block for a future slot.
    pub signed_ahead: bool,
    /// The number of blocks that the host forged after its clock was corrected.
    pub forged: u64,
    pub slots: u64,
    pub violations: Vec<Violation>,
}

/// The host starts with a clock that is ahead, which is set right within a round.
pub fn ahead(seed: &str, kind: NetworkKind, nodes: usize, company: Company) -> Ahead {
    let mut world = honest_network(seed, &small_spec(nodes).with_kind(kind));
    let from = world.round_start_time(CLOCK_JUMP_ROUND);
    world.run_until(from);
    let sides: Vec<_> = (0..nodes).map(|host| usize::from(host == WRONG_CLOCK_HOST)).collect();
    if company == Company::Nobody {
        world.partition(&sides, false);
    }
    world.switch_off(WRONG_CLOCK_HOST);
    world.hosts[WRONG_CLOCK_HOST].clock.step_wall_clock(CLOCK_AHEAD_MS);
    world.start_at(WRONG_CLOCK_HOST, from + 1);
    // A founder who is alone would seal the round at its end, and what is sealed stays.
    let wrong_clock_ms = if nodes == 1 { round_ms(&world) / 2 } else { round_ms(&world) };
    world.run_until(from + wrong_clock_ms);
    let signed = world.hosts[WRONG_CLOCK_HOST].disk.signed.block;
    let signed_ahead = signed.is_some_and(|block| block.round > Round(CLOCK_JUMP_ROUND + 1));
    world.step_clock(WRONG_CLOCK_HOST, -CLOCK_AHEAD_MS);
    if company == Company::Nobody {
        world.heal_partition(&sides);
    }
    world.run_until(world.round_start_time(CLOCK_JUMP_ROUND + 1 + ROUNDS_AFTER_CORRECTION));
    world.check_disks();
    let (forged, slots) = count_blocks_and_slots(&world);
    Ahead { signed_ahead, forged, slots, violations: world.checks.violations }
}

/// The numbers of the host's blocks and of its slots in the measured rounds.
fn count_blocks_and_slots(world: &World) -> (u64, u64) {
    let rounds = CLOCK_JUMP_ROUND + 2..CLOCK_JUMP_ROUND + 1 + ROUNDS_AFTER_CORRECTION;
    let rows = world.hosts[WRONG_CLOCK_HOST].disk.rows(Table::Duties);
    let duties = rows.filter_map(|(key, value)| Some((parse_duty_key(key)?, parse(value)?)));
    let duties = duties.filter(|((round, _), _)| rounds.contains(&round.0));
    let done: Vec<DutyRecord> = duties.map(|(_, record)| record).collect();
    let forged = done.iter().filter(|record| matches!(record, DutyRecord::Forged(_))).count();
    (forged as u64, done.len() as u64)
}

#[cfg(test)]
mod tests {
    use hypernode_core::report::health::Health;

    use super::*;
    use crate::host::{CrashTrigger, ScheduledCrash};

    /// The host's health, and the codes of its reasons.
    fn health(world: &World) -> (Health, Vec<String>) {
        let verdict = world.verdict(WRONG_CLOCK_HOST).expect("it runs");
        (verdict.health, verdict.reasons.into_iter().map(|reason| reason.code).collect())
    }

    /// Seals are final, so the founder can forge nothing until the sealed time. It must not look
    /// healthy meanwhile.
    #[test]
    fn lone_founder_that_sealed_hours_ahead_recovers_from_an_older_copy() {
        let mut world = honest_network("alone ahead", &small_spec(1));
        world.run_until(world.round_start_time(CLOCK_JUMP_ROUND));
        world.hosts[WRONG_CLOCK_HOST].disk.back_up();
        world.step_clock(WRONG_CLOCK_HOST, CLOCK_AHEAD_MS);
        world.run_until(world.now + round_ms(&world));
        world.step_clock(WRONG_CLOCK_HOST, -CLOCK_AHEAD_MS);
        world.run_until(world.now + 2 * round_ms(&world));
        assert_eq!(health(&world), (Health::Degraded, vec!["sealed_ahead".to_owned()]));

        // The way out when that time is too far away: a copy of the database from before, and a
        // listed checkpoint.
        world.switch_off(WRONG_CLOCK_HOST);
        world.hosts[WRONG_CLOCK_HOST].disk.restore();
        world.start_at(WRONG_CLOCK_HOST, world.now);
        world.run_until(world.now + 2 * round_ms(&world));
        world.recover_by_operators();
        world.run_until(world.now + 2 * round_ms(&world));
        assert_eq!(health(&world), (Health::Healthy, vec![]));
        assert_eq!(world.checks.violations, []);
    }

    /// Peers refuse a record of a future round, and all later ones of its writer wait behind it.
    #[test]
    fn record_signed_ahead_is_sent_again_as_soon_as_the_clock_is_right() {
        let mut world = honest_network("record ahead", &small_spec(4));
        let (slot_ms, sides) = (world.participants.network.clock.slot_ms, [1, 0, 0, 0]);
        let ahead_ms = i64::try_from(round_ms(&world)).expect("small");
        world.run_until(world.round_start_time(CLOCK_JUMP_ROUND) - 2 * slot_ms);
        world.partition(&sides, false);
        world.switch_off(WRONG_CLOCK_HOST);
        world.hosts[WRONG_CLOCK_HOST].clock.step_wall_clock(ahead_ms);
        world.start_at(WRONG_CLOCK_HOST, world.now);
        world.run_until(world.round_start_time(CLOCK_JUMP_ROUND) + 1_000);
        world.write_texts(WRONG_CLOCK_HOST, Round(CLOCK_JUMP_ROUND), 1);
        world.run_until(world.now + 1_000);
        assert_eq!(world.checks.acked_writes.len(), 1);

        world.step_clock(WRONG_CLOCK_HOST, -ahead_ms);
        world.heal_partition(&sides);
        world.run_until(world.end_of_forging(CLOCK_JUMP_ROUND));
        let chain = world.checks.oracle.chain(&world.checks.tips[1].hash);
        assert_eq!(chain.iter().flat_map(|block| &block.records).count(), 1);
        assert_eq!(world.checks.violations, []);
    }

    /// The round that `prepared_ahead` leaves prepared.
    const PREPARED: Round = Round(CLOCK_JUMP_ROUND + 10);

    /// A lone founder with its clock ahead loses its power between the prepare and the commit, and
    /// comes back with the right time. Three rounds pass.
    fn prepared_ahead() -> World {
        let mut world = honest_network("prepared ahead", &small_spec(1));
        let ahead_ms =
            i64::try_from((PREPARED.0 - CLOCK_JUMP_ROUND) * round_ms(&world)).expect("some hours");
        world.run_until(world.round_start_time(CLOCK_JUMP_ROUND));
        world.step_clock(WRONG_CLOCK_HOST, ahead_ms);
        let until = world.round_start_time(CLOCK_JUMP_ROUND + 1);
        let (trigger, down_ms) = (CrashTrigger::Locking, round_ms(&world));
        let crash = ScheduledCrash {
            trigger,
            outputs_left: 3,
            until,
            down_ms,
            power: true,
            restore: false,
        };
        world.schedule_crash(WRONG_CLOCK_HOST, crash);
        world.run_until(until);
        world.step_clock(WRONG_CLOCK_HOST, -ahead_ms);
        world.run_until(world.round_start_time(CLOCK_JUMP_ROUND + 5) - 1);
        assert_eq!(
            world.checks.prepared_round(WRONG_CLOCK_HOST, &world.hosts[WRONG_CLOCK_HOST]),
            Some(PREPARED)
        );
        world
    }

    /// The health must name the cause. That no round is sealed although all voters are present
    /// would not help the operator.
    #[test]
    fn lone_founder_that_prepared_a_round_ahead_says_so_and_seals_it_in_its_time() {
        let mut world = prepared_ahead();
        assert_eq!(health(&world), (Health::Degraded, vec!["prepared_ahead".to_owned()]));
        world.check_progress(Round(CLOCK_JUMP_ROUND + 4));
        let meanwhile = world.checks.tips[WRONG_CLOCK_HOST];

        // The wait lasts until the prepared round is over, not until it begins.
        world.run_until(world.end_of_forging(PREPARED.0) - 1_000);
        assert_eq!(health(&world), (Health::Degraded, vec!["prepared_ahead".to_owned()]));
        world.check_sealed_or_explained(PREPARED.previous());

        world.run_until(world.round_start_time(PREPARED.0 + 3));
        world.check_seals(Round(PREPARED.0 + 2));
        assert_eq!(health(&world), (Health::Healthy, vec![]));
        let is_kept = world
            .checks
            .oracle
            .chain_contains(&world.checks.tips[WRONG_CLOCK_HOST].hash, &meanwhile);
        assert!(!is_kept, "the manual warns that these blocks are taken back");
        assert_eq!(world.checks.violations, []);
    }

    #[test]
    fn listed_checkpoint_ends_the_wait_for_a_round_prepared_ahead() {
        let mut world = prepared_ahead();
        let (host, last) = (&world.hosts[WRONG_CLOCK_HOST], Round(CLOCK_JUMP_ROUND + 4));
        let listed =
            host.node().expect("it runs").listing(last, Round(CLOCK_JUMP_ROUND), &[], &host.disk);
        let listed = listed.expect("the round has blocks");
        let meanwhile = world.checks.tips[WRONG_CLOCK_HOST];
        world.checks.oracle.add_listed_checkpoint(&listed);
        world.restart_with_checkpoint(WRONG_CLOCK_HOST, &listed);

        world.run_until(world.round_start_time(last.0 + 3));
        world.check_seals(Round(last.0 + 2));
        assert_eq!(health(&world), (Health::Healthy, vec![]));
        assert!(
            world
                .checks
                .oracle
                .chain_contains(&world.checks.tips[WRONG_CLOCK_HOST].hash, &meanwhile)
        );
        assert_eq!(world.checks.violations, []);
    }
}
