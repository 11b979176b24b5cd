//! Bismuth's worst week: 87 % of the weight is away for 168 rounds, and returns. Nobody restarts the
//! network. A round has the slots of the main network, but they are shorter.

use hypernode_core::types::rng::Rng;

use super::stage::{READERS, SERVERS, Stage};
use crate::coin::money;
use crate::honest_network::all_sealed_round;
use crate::participants::{NetworkSpec, Participants};

const MEMBERS: usize = 23;
/// One founder and two boards: 3 of 23 are 13 %.
const STAYING: [usize; 3] = [0, 7, 15];
const WEEK_ROUNDS: u64 = 168;
/// The blocks of three rounds (`docs/protocol.md` §19).
const UNSEALED_BLOCKS_MAX: u64 = 3 * 19;

#[test]
fn seals_resume_after_most_of_the_weight_was_away_for_a_week() {
    let mut rng = Rng::from_text("week");
    let spec = NetworkSpec {
        strangers: MEMBERS - SERVERS,
        slot_seconds: 15,
        forge_peers_min: 1,
        ..NetworkSpec::new(SERVERS)
    };
    let participants = Participants::new(&spec, &mut rng).into_public(MEMBERS, &READERS);
    let mut stage = Stage::new("week", participants, MEMBERS, &mut rng);
    stage.run_rounds(4);
    assert!((0..MEMBERS).all(|host| stage.votes(host)));
    let before = stage.state();
    let away = (0..MEMBERS).filter(|host| !STAYING.contains(host));
    let sealed_height = stage.node(0).sealed_height().0;

    away.clone().for_each(|host| stage.world.switch_off(host));
    stage.run_rounds(WEEK_ROUNDS);
    let tip = stage.world.checks.tips[0];
    assert_eq!(tip.height.0, sealed_height + UNSEALED_BLOCKS_MAX);

    let back_in = stage.round();
    let round_ms = stage.round_ms();
    away.for_each(|host| stage.world.start_at(host, stage.world.now + rng.below(round_ms)));
    stage.run_rounds(3);
    assert!(all_sealed_round(&stage.world, 0..MEMBERS, back_in + 3));
    assert!(
        (0..MEMBERS)
            .all(|host| stage.votes(host) && stage.node(host).network().checkpoints.is_empty())
    );

    let world = &stage.world;
    let after = stage.state();
    let chain = world.checks.oracle.chain(&world.checks.tips[0].hash);
    assert!(chain.iter().any(|block| block.point == tip), "the blocks of the week are dropped");
    for host in STAYING {
        let shares = [&before, &after]
            .map(|state| state.figures.of(&world.participants.address(host)).unwrap().shares);
        assert_eq!(
            shares[1] - shares[0],
            after.figures.rounds - before.figures.rounds,
            "host {host}"
        );
    }
    money::check_payouts(&mut stage.world);
    stage.check();
}
