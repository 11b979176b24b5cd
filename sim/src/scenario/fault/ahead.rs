//! A clock that is hours ahead for a while: the host may sign a block of a slot that is still to come, and has to go on
//! signing in the present once the clock is right again, never twice for one slot.

use hypernode_core::contract::tables::{DutyRecord, Table, parse, parse_duty_key};
use hypernode_core::types::clock::Round;

use crate::checks::Violation;
use crate::scenario::honest_network::{honest_network, round_ms, small};
use crate::world::World;

/// The host whose clock is wrong.
const HOST: usize = 0;
/// The round in which that begins.
const BEGINS: u64 = 3;
/// Rounds that are looked at after the clock is right again, the first of which does not count.
const ROUNDS: u64 = 5;
/// How far ahead the clock is.
const AHEAD_MS: i64 = 8 * 3_600_000;

/// Whom the host can ask about its clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Company {
    /// Its peers.
    Peers,
    /// Nobody, until its clock is right again.
    Nobody,
}

/// What came of it.
#[derive(Debug)]
pub struct Ahead {
    /// Whether the host signed a block of a slot to come.
    pub signed_ahead: bool,
    /// Blocks that it forged in the rounds after the clock was set right, and its slots in these rounds.
    pub forged: u64,
    pub slots: u64,
    pub violations: Vec<Violation>,
}

/// The host starts with a clock that is ahead, which is set right within a round.
pub fn ahead(seed: &str, nodes: usize, company: Company) -> Ahead {
    let mut world = honest_network(seed, &small(nodes));
    let from = world.start_of(BEGINS);
    world.run_until(from);
    let sides = (0..nodes).map(|host| usize::from(host == HOST)).collect();
    if company == Company::Nobody {
        world.split(&sides, false);
    }
    world.switch_off(HOST);
    world.hosts[HOST].clock.step(AHEAD_MS);
    world.start_at(HOST, from + 1);
    // A founder who is alone would seal the round at its end, and what is sealed stays.
    let until = from + round_ms(&world) / if nodes == 1 { 2 } else { 1 };
    world.run_until(until);
    let signed = world.hosts[HOST].disk.signed.block;
    let signed_ahead = signed.is_some_and(|block| block.round > Round(BEGINS + 1));
    world.hosts[HOST].clock.step(-AHEAD_MS);
    world.hosts[HOST].clock_set(until, -AHEAD_MS);
    if company == Company::Nobody {
        world.rejoin(&sides);
    }
    world.run_until(world.start_of(BEGINS + 1 + ROUNDS));
    world.check_disks();
    let (forged, slots) = turnout(&world);
    Ahead { signed_ahead, forged, slots, violations: world.checks.violations }
}

/// Blocks that the host forged in the rounds that count, and its slots in them.
fn turnout(world: &World) -> (u64, u64) {
    let rounds = BEGINS + 2..BEGINS + 1 + ROUNDS;
    let rows = world.hosts[HOST].disk.rows(Table::Duties);
    let duties = rows.filter_map(|(key, value)| Some((parse_duty_key(key)?, parse(value)?)));
    let duties = duties.filter(|((round, _), _)| rounds.contains(&round.0));
    let done: Vec<DutyRecord> = duties.map(|(_, record)| record).collect();
    let forged = done.iter().filter(|record| matches!(record, DutyRecord::Forged(_))).count();
    (forged as u64, done.len() as u64)
}

#[cfg(test)]
mod tests {
    use hypernode_core::monitor::health::{Health, judge};

    use super::*;
    use crate::host::{Crash, Moment};

    /// The codes of what is not well, and the health.
    fn health(world: &World) -> (Health, Vec<String>) {
        let verdict = judge(&world.status(HOST).expect("it runs"));
        (verdict.health, verdict.reasons.into_iter().map(|reason| reason.code).collect())
    }

    /// What is sealed stays, so the founder can forge nothing until that time. It looked healthy all the while.
    #[test]
    fn lone_founder_that_sealed_hours_ahead_recovers_from_an_older_copy() {
        let mut world = honest_network("alone ahead", &small(1));
        world.run_until(world.start_of(BEGINS));
        world.hosts[HOST].disk.back_up();
        world.hosts[HOST].clock.step(AHEAD_MS);
        world.hosts[HOST].clock_set(world.now, AHEAD_MS);
        world.run_until(world.now + round_ms(&world));
        world.hosts[HOST].clock.step(-AHEAD_MS);
        world.hosts[HOST].clock_set(world.now, -AHEAD_MS);
        world.run_until(world.now + 2 * round_ms(&world));
        assert_eq!(health(&world), (Health::Degraded, vec!["sealed_ahead".to_owned()]));

        // The way out when that time is too far away: a copy of the database from before, and a listed checkpoint.
        world.switch_off(HOST);
        world.hosts[HOST].disk.restore();
        world.start_at(HOST, world.now);
        world.run_until(world.now + 2 * round_ms(&world));
        world.operate();
        world.run_until(world.now + 2 * round_ms(&world));
        assert_eq!(health(&world), (Health::Healthy, vec![]));
        assert_eq!(world.checks.violations, []);
    }

    /// The round that `prepared_ahead` leaves prepared.
    const PREPARED: Round = Round(BEGINS + 10);

    /// A lone founder with its clock ahead loses its power between the prepare and the commit, and comes back with the right time.
    /// Three rounds pass. The campaign found this with seed 20869.
    fn prepared_ahead() -> World {
        let mut world = honest_network("prepared ahead", &small(1));
        let ahead_ms = i64::try_from((PREPARED.0 - BEGINS) * round_ms(&world)).expect("some hours");
        world.run_until(world.start_of(BEGINS));
        world.hosts[HOST].clock.step(ahead_ms);
        world.hosts[HOST].clock_set(world.now, ahead_ms);
        let until = world.start_of(BEGINS + 1);
        let (moment, down_ms) = (Moment::Locking, round_ms(&world));
        let crash = Crash { moment, effects_left: 1, until, down_ms, power: true, restore: false };
        world.expect_crash(HOST, crash);
        world.run_until(until);
        world.hosts[HOST].clock.step(-ahead_ms);
        world.hosts[HOST].clock_set(world.now, -ahead_ms);
        world.run_until(world.start_of(BEGINS + 5) - 1);
        assert_eq!(world.checks.prepared_round(HOST, &world.hosts[HOST]), Some(PREPARED));
        world
    }

    /// It only said that no round was sealed, and that all voters were there.
    #[test]
    fn lone_founder_that_prepared_a_round_ahead_says_so_and_seals_it_in_its_time() {
        let mut world = prepared_ahead();
        assert_eq!(health(&world), (Health::Degraded, vec!["prepared_ahead".to_owned()]));
        world.check_progress(Round(BEGINS + 4));
        let meanwhile = world.checks.tips[HOST];

        // The wait lasts until the prepared round is over, not until it begins.
        world.run_until(world.end_of_forging(PREPARED.0) - 1_000);
        assert_eq!(health(&world), (Health::Degraded, vec!["prepared_ahead".to_owned()]));
        world.check_seals_or_reason(PREPARED.previous());

        world.run_until(world.start_of(PREPARED.0 + 3));
        world.check_seals(Round(PREPARED.0 + 2));
        assert_eq!(health(&world), (Health::Healthy, vec![]));
        let is_kept = world.checks.oracle.goes_through(&world.checks.tips[HOST].hash, &meanwhile);
        assert!(!is_kept, "the manual warns that these blocks are taken back");
        assert_eq!(world.checks.violations, []);
    }

    #[test]
    fn listed_checkpoint_ends_the_wait_for_a_round_prepared_ahead() {
        let mut world = prepared_ahead();
        let (host, last) = (&world.hosts[HOST], Round(BEGINS + 4));
        let listed = host.node().expect("it runs").listing(last, Round(BEGINS), &[], &host.disk);
        let listed = listed.expect("the round has blocks");
        let meanwhile = world.checks.tips[HOST];
        world.checks.oracle.list(&listed);
        world.list_at(HOST, &listed);

        world.run_until(world.start_of(last.0 + 3));
        world.check_seals(Round(last.0 + 2));
        assert_eq!(health(&world), (Health::Healthy, vec![]));
        assert!(world.checks.oracle.goes_through(&world.checks.tips[HOST].hash, &meanwhile));
        assert_eq!(world.checks.violations, []);
    }
}
