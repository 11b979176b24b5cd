//! A voter loses its sign state while no seal can be made without it (`docs/operate/sign-state.md`).

use hypernode_core::contract::event::{Input, RestoredKey};
use hypernode_core::report::health::Health;
use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::sign::{ProtectionState, SignState, UnprovenReason};

use super::closed_crowd::launch;
use super::stage::Stage;
use crate::honest_network::all_sealed_round;

/// So many voters that a board is connected to only a few of them.
const VOTERS: usize = 40;
const OPEN_PORTS: usize = 10;
/// This many voters are just enough for a quorum. The last of them loses its sign state.
const RUNNING: usize = 27;
const NEEDED: usize = RUNNING - 1;

impl Stage {
    /// Leaves `running` voters on, and restarts the needed voter with an empty sign state.
    fn without_sign_state(seed: &str, running: usize, protection: ProtectionState) -> Stage {
        let mut stage = launch(seed, VOTERS, OPEN_PORTS, 1);
        let others = (running - 1..VOTERS).filter(|host| *host != NEEDED);
        others.for_each(|host| stage.world.switch_off(host));

        stage.world.checks.unproven_sign_state_hosts.insert(NEEDED);
        stage.world.restart(NEEDED, 1_000);
        stage.world.hosts[NEEDED].disk.signed = SignState { protection, ..SignState::default() };
        stage
    }

    /// Like `without_sign_state`, after the board's own repair, which makes the key wait like a
    /// restored key.
    fn after_repair(seed: &str, running: usize) -> Stage {
        let missing = ProtectionState::Unproven(UnprovenReason::Missing);
        let mut stage = Stage::without_sign_state(seed, running, missing);
        stage.world.hosts[NEEDED].recovery_state =
            vec![Input::RestoredKey(RestoredKey::new(SealIndex(0), None))];
        stage
    }

    fn confirm(&mut self) {
        self.world.deliver(
            NEEDED,
            Input::RestoredKey(RestoredKey::new(SealIndex(0), Some(Vec::new()))),
            0,
        );
    }

    fn needed_signs(&self) -> bool {
        self.world.hosts[NEEDED].disk.signed.protection == ProtectionState::Proven
    }
}

#[test]
fn needed_voter_asks_its_owner_and_seals_go_on_after_the_answer() {
    for seed in hypernode_seeds::seeds(0..1) {
        let mut stage = Stage::after_repair(&format!("needed {seed}"), RUNNING);
        stage.run_rounds(3);
        let reason = stage.world.verdict(NEEDED).expect("it runs").reasons.remove(0);
        assert_eq!((&*reason.code, reason.health), ("vote_needed", Health::Degraded), "{reason:?}");

        stage.run_rounds(3);
        assert!(!stage.needed_signs(), "{}", stage.seed);
        stage.confirm();
        stage.run_for(10_000);
        assert!(stage.needed_signs(), "{}: it has listened meanwhile", stage.seed);

        stage.run_rounds(4);
        assert!(all_sealed_round(&stage.world, 0..RUNNING, stage.round()), "{}", stage.seed);
    }
}

#[test]
fn voter_that_hears_only_a_third_signs_nothing_whatever_its_owner_says() {
    let mut stage = Stage::after_repair("island", VOTERS / 3);
    stage.run_rounds(1);
    stage.confirm();
    stage.run_rounds(7);
    assert!(!stage.needed_signs());
}

#[test]
fn needed_voter_ends_its_listening_without_a_new_seal() {
    for seed in hypernode_seeds::seeds(0..1) {
        let seed = format!("listening {seed}");
        let mut stage = Stage::without_sign_state(&seed, RUNNING, ProtectionState::Waiting);
        stage.run_rounds(10);
        assert!(all_sealed_round(&stage.world, 0..RUNNING, stage.round()), "{seed}");
    }
}
