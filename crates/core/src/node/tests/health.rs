//! Tests that a running node gives `report/judge.rs` the right facts.

use super::{SLOT_MS, World};
use crate::report::facts::Facts;
use crate::report::health::Health;
use crate::report::judge::judge;
use crate::report::signing::why_unsigned;
use crate::types::clock::{Height, Now, Timestamp};

impl World {
    /// The health of a node, and the codes of its reasons.
    fn health(&self, index: usize) -> (Health, Vec<String>) {
        let verdict = judge(&Facts::gather(&self.nodes[index], self.now()));
        (verdict.health, verdict.reasons.into_iter().map(|reason| reason.code).collect())
    }
}

#[test]
fn only_member_is_healthy_once_a_round_is_sealed() {
    let mut world = World::new(1);
    world.run_until(1_000);
    assert_eq!(world.health(0), (Health::Starting, vec!["first_seal".to_owned()]));
    world.run_until(60_000);
    assert_eq!(world.health(0), (Health::Healthy, vec![]));
}

#[test]
fn members_that_share_their_tip_and_seal_are_healthy() {
    let mut world = World::new(2);
    world.run_until(15_000);
    while world.now_ms < world.network.clock.origin.0 + 120_000 {
        let until = world.now_ms + 500 - world.network.clock.origin.0;
        world.run_until(until);
        for index in 0..2 {
            assert_eq!(world.health(index), (Health::Healthy, vec![]), "after {until} ms");
        }
    }
}

#[test]
fn member_that_reaches_nobody_is_degraded_though_it_forges() {
    let mut world = World::new(2);
    world.down = Some(1);
    world.run_until(20_000);
    assert_eq!(world.health(0).0, Health::Starting);
    world.run_until(120_000);
    assert!(world.nodes[0].status(world.now()).tip.point.height > Height(9), "it forges alone");
    let (health, codes) = world.health(0);
    assert_eq!(health, Health::Degraded);
    assert!(codes.contains(&"no_peers".to_owned()), "{codes:?}");
}

#[test]
fn member_whose_clock_is_more_than_a_slot_behind_is_degraded() {
    let mut world = World::new(2);
    world.run_until(66_000);
    let behind_by = |ms: u64| {
        Facts::gather(&world.nodes[0], Now { wall: Timestamp(world.now_ms - ms), ..world.now() })
    };
    assert_eq!(judge(&behind_by(SLOT_MS)).health, Health::Healthy);
    let facts = behind_by(SLOT_MS + 1);
    let verdict = judge(&facts);
    assert_eq!((verdict.health, verdict.reasons[0].code.as_str()), (Health::Degraded, "clock"));
    assert_eq!(why_unsigned(&facts.status), None, "it goes on signing");
}
