//! Tests in which a trust list voids a restart that some nodes hold. `coin/search.rs` tries all
//! short sequences of such events.

use hypernode_core::contract::event::Input;
use hypernode_core::node::Consent;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::network::trust_list::{ListRefusal, RestartRisk};
use hypernode_core::types::rng::Rng;

use super::stage::{HOSTS, Stage};
use super::{VANISHING, stalled};
use crate::coin::commands::{
    Call, FORCE, PLAIN, Refusal, TRUST, TRUST_ALONE, first_keys, later_keys, replace_keys,
};
use crate::honest_network::all_sealed_round;

/// Runs `network trust --alone` beside a host, with `--restart` if one is named.
fn send_list(stage: &mut Stage, host: usize, named: Option<Hash>) -> Result<(), Refusal> {
    let signed = Call::new(host, &first_keys(), TRUST_ALONE)
        .trust(&stage.world, |list| list.restarts.extend(named))?;
    signed.send(&mut stage.world, host);
    Ok(())
}

fn refusal(restart: Hash, risk: RestartRisk) -> Refusal {
    Refusal::List(ListRefusal::AddsRestart(restart, risk))
}

/// The running hosts whose status has a reason with this code, and with these words in its text.
fn hosts_that_say(stage: &Stage, code: &str, words: &str) -> Vec<usize> {
    let hosts = stage.running().filter(|host| {
        let reasons = stage.world.verdict(*host).unwrap().reasons;
        reasons.iter().any(|reason| reason.code == code && reason.text.contains(words))
    });
    hosts.collect()
}

fn hosts_that_warn(stage: &Stage) -> usize {
    hosts_that_say(stage, "trust_divided", "").len()
}

#[test]
fn list_that_would_halt_the_sealing_nodes_is_not_signed_unawares() {
    let mut stage = stalled("left behind");
    let restart = stage.signed_restart(0, false).expect("seals stall");
    let id = restart.checkpoint.id();
    stage.world.set_internet_down(0, true);
    stage.submit(0, &restart);
    send_list(&mut stage, 1, None).unwrap();
    VANISHING.for_each(|host| stage.world.start_at(host, stage.world.now));
    stage.run_rounds(3);
    stage.world.set_internet_down(0, false);
    stage.run_rounds(2);

    assert_eq!(hosts_that_warn(&stage), 0);
    assert_eq!(hosts_that_say(&stage, "restart_voided", "`chain`"), [0]);
    assert_eq!(send_list(&mut stage, 1, Some(id)), Err(refusal(id, RestartRisk::SealedOn)));
    assert_eq!(send_list(&mut stage, 0, None), Err(refusal(id, RestartRisk::Followed)));
    let invented = Hash([7; 32]);
    let unknown = refusal(invented, RestartRisk::Unknown);
    assert_eq!(send_list(&mut stage, 1, Some(invented)), Err(unknown));
    let edited =
        Call::new(1, &first_keys(), TRUST).trust(&stage.world, |list| list.previous = None);
    assert_eq!(edited, Err(Refusal::List(ListRefusal::OtherPrevious)));

    let reunion = Call::new(0, &first_keys(), PLAIN).restart(&mut stage.world, None);
    assert!(matches!(reunion, Err(Refusal::List(ListRefusal::UndoesSeals(4..)))), "{reunion:?}");
    assert_eq!(hosts_that_say(&stage, "restart_voided", "ask the keepers first"), [0]);

    stage.world.fetch_chain_again(0);
    stage.run_rounds(3);
    assert!(all_sealed_round(&stage.world, stage.running(), stage.round()) && stage.votes(0));
    stage.check();
}

#[test]
fn list_ends_a_halt_over_a_restart_in_the_network_file() {
    let mut stage = stalled("file");
    let restart = stage.signed_restart(0, false).expect("seals stall").to_listed();
    stage.world.checks.oracle.add_listed_checkpoint(&restart);
    VANISHING.for_each(|host| stage.world.start_at(host, stage.world.now));
    stage.run_rounds(3);
    stage.world.checks.hosts_allowed_to_halt.insert(3);
    stage.world.restart_with_checkpoint(3, &restart);
    stage.run_rounds(1);
    assert_eq!(hosts_that_say(&stage, "halted", ""), [3]);

    send_list(&mut stage, 1, None).unwrap();
    stage.run_rounds(2);
    assert!(hosts_that_say(&stage, "halted", "").is_empty());
    assert!(all_sealed_round(&stage.world, stage.running(), stage.round()));
    stage.check();
}

#[test]
fn list_frees_the_nodes_that_wait_for_the_blocks_of_a_restart() {
    let mut stage = stalled("lost blocks");
    let mut lost = stage.signed_restart(0, false).expect("seals stall");
    lost.checkpoint.block.0 = Hash([7; 32]);
    first_keys().iter().for_each(|key| lost.sign(key, stage.node(1).network()));
    stage.world.deliver(1, Input::Restart(Box::new(lost)), 0);
    VANISHING.for_each(|host| stage.world.start_at(host, stage.world.now));
    stage.run_rounds(3);
    assert_eq!(hosts_that_warn(&stage), stage.running().count());

    let list = Call::new(1, &first_keys(), PLAIN).restart(&mut stage.world, None).unwrap();
    list.send(&mut stage.world, 1);
    stage.run_rounds(3);
    assert!(all_sealed_round(&stage.world, stage.running(), stage.round()));
}

#[test]
fn restart_by_replaced_keys_is_named_only_with_may_halt() {
    let mut stage = stalled("thief");
    stage.world.set_internet_down(0, true);
    let keys = [first_keys(), later_keys()].concat();
    let list = Call::new(1, &keys, TRUST)
        .trust(&stage.world, |list| replace_keys(list, &later_keys()))
        .unwrap();
    list.send(&mut stage.world, 1);
    let stolen = stage.signed_restart(0, false).expect("seals stall");
    stage.submit(0, &stolen);
    stage.world.set_internet_down(0, false);
    stage.run_rounds(2);

    let id = stolen.checkpoint.id();
    let keys = later_keys();
    let refused = Err(refusal(id, RestartRisk::ReplacedKeys));
    let named = Call::new(1, &keys, FORCE).trust(&stage.world, |list| list.restarts.extend([id]));
    assert_eq!(named, refused);
    assert_eq!(Call::new(0, &keys, FORCE).restart(&mut stage.world, None), refused);
    let may_halt = Consent { may_halt: true, ..PLAIN };
    assert!(Call::new(0, &keys, may_halt).restart(&mut stage.world, None).is_ok());
}

#[test]
fn node_that_halts_because_its_voided_restart_was_replaced_is_told_the_repair() {
    let mut stage = stalled("replaced");
    let voided = stage.signed_restart(0, false).expect("seals stall");
    stage.world.set_internet_down(0, true);
    stage.submit(0, &voided);
    send_list(&mut stage, 1, None).unwrap();
    stage.run_rounds(2);
    let second = stage.signed_restart(1, false).expect("seals stall");
    stage.submit(1, &second);
    stage.world.set_internet_down(0, false);
    stage.run_rounds(2);
    assert_eq!(hosts_that_say(&stage, "halted", ""), [0]);
    assert_eq!(hosts_that_say(&stage, "restart_voided", ""), [0]);
}

#[test]
fn restart_that_was_voided_two_lists_ago_can_still_be_named() {
    let mut stage = stalled("two lists");
    let restart = stage.signed_restart(0, false).expect("seals stall");
    stage.world.set_internet_down(0, true);
    stage.submit(0, &restart);
    for _ in 0..2 {
        send_list(&mut stage, 1, None).unwrap();
        stage.run_rounds(1);
    }
    stage.world.set_internet_down(0, false);
    stage.run_rounds(2);
    assert!(hosts_that_say(&stage, "trust_divided", "`hypernode network restart`").contains(&1));
    assert_eq!(send_list(&mut stage, 1, Some(restart.checkpoint.id())), Ok(()));
}

#[test]
fn voided_restart_counts_again_when_the_keepers_sign_it_anew() {
    let mut stage = stalled("anew");
    let voided = stage.signed_restart(0, false).expect("seals stall");
    stage.world.set_internet_down(0, true);
    stage.submit(0, &voided);
    stage.world.hosts[0].disk.flush().unwrap();
    stage.world.unplug(0);
    send_list(&mut stage, 1, None).unwrap();
    stage.run_for(5_000);
    let again = stage.signed_restart(1, false).expect("seals stall");
    assert_eq!(again.checkpoint, voided.checkpoint);
    stage.submit(1, &again);
    stage.world.set_internet_down(0, false);
    for _ in 0..2 {
        stage.world.plug_in(0);
        stage.run_rounds(2);
        assert_eq!(hosts_that_warn(&stage), 0);
        stage.world.unplug(0);
    }
}

/// The restart reaches one to six of the seven hosts first. From five on, these seal by themselves.
#[test]
fn nodes_that_a_list_has_divided_say_so_and_the_next_list_reunites_them() {
    for number in hypernode_seeds::seeds(0..6) {
        let seed = format!("race-{number}");
        let mut stage = stalled(&seed);
        let mut rng = Rng::from_text(&seed);
        let restart = stage.signed_restart(0, false).expect("seals stall");
        let sides = Vec::from_iter((0..HOSTS).map(|host| usize::from(host as u64 > number % 6)));
        stage.world.partition(&sides, true);
        stage.submit(0, &restart);
        send_list(&mut stage, VANISHING.start - 1, None).unwrap();
        stage.run_for(1_000 + rng.below(stage.round_ms()));
        stage.world.heal_partition(&sides);
        stage.run_rounds(3);
        assert_eq!(hosts_that_warn(&stage), VANISHING.start, "{seed}");

        let list = Call::new(0, &first_keys(), PLAIN).restart(&mut stage.world, None).unwrap();
        list.send(&mut stage.world, 0);
        stage.start_newcomer();
        stage.run_rounds(4);
        assert_eq!(hosts_that_warn(&stage), 0, "{seed}");
        assert!(
            stage.running().all(|host| stage.node(host).network().list_number() == 2),
            "{seed}"
        );
        assert!(all_sealed_round(&stage.world, stage.running(), stage.round() - 1), "{seed}");
        stage.check();
    }
}
