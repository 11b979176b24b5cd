//! A trust list races with a restart.

use hypernode_core::internal::trust::{SignedList, TrustList, list_input, list_number};
use hypernode_core::types::rng::Rng;

use super::stage::{HOSTS, Stage, restart_keys};
use super::{VANISHING, stalled};
use crate::honest_network::all_sealed_round;

fn send_list(stage: &mut Stage, host: usize) {
    let network = stage.node(host).network();
    let mut signed = SignedList { list: TrustList::after(network), signatures: Default::default() };
    restart_keys()[1..].iter().for_each(|key| signed.sign(key, network));
    stage.world.deliver(host, list_input(signed), 0);
}

fn hosts_that_warn(stage: &Stage) -> usize {
    let reasons =
        stage.running().filter_map(|host| stage.world.verdict(host)).flat_map(|it| it.reasons);
    reasons.filter(|reason| reason.code == "trust_divided").count()
}

/// The restart reaches one to six of the seven hosts first. From five on, these seal by themselves.
#[test]
fn nodes_that_a_list_has_divided_say_so_and_the_next_list_reunites_them() {
    for number in hypernode_seeds::seeds(0..6) {
        let seed = format!("race-{number}");
        let (mut stage, mut rng) = (stalled(&seed), Rng::from_text(&seed));
        let restart = stage.signed_restart(0, false).expect("seals stall");
        let sides = Vec::from_iter((0..HOSTS).map(|host| usize::from(host as u64 > number % 6)));
        stage.world.partition(&sides, true);
        stage.submit(0, &restart);
        send_list(&mut stage, VANISHING.start - 1);
        stage.run_for(1_000 + rng.below(stage.round_ms()));
        stage.world.heal_partition(&sides);
        stage.run_rounds(3);
        assert_eq!(hosts_that_warn(&stage), VANISHING.start, "{seed}");

        send_list(&mut stage, 0);
        stage.start_newcomer();
        stage.run_rounds(4);
        assert_eq!(hosts_that_warn(&stage), 0, "{seed}");
        assert!(stage.running().all(|host| list_number(stage.node(host).network()) == 2), "{seed}");
        assert!(all_sealed_round(&stage.world, stage.running(), stage.round() - 1), "{seed}");
        stage.check();
    }
}
