//! A trust list races with a restart.

use hypernode_core::internal::trust::{ListRefusal, RestartRisk, list_number};
use hypernode_core::types::hash::Hash;
use hypernode_core::types::rng::Rng;

use super::stage::{HOSTS, Stage};
use super::{VANISHING, stalled};
use crate::coin::commands::{self, sign_list};
use crate::honest_network::all_sealed_round;

/// Runs `network trust` beside a host, with `--restart` if one is named.
fn send_list(stage: &mut Stage, host: usize, named: Option<Hash>) -> Result<(), ListRefusal> {
    let signed = sign_list(&stage.world, host, |list| list.restarts.extend(named));
    commands::send_list(&mut stage.world, host, &signed, false)
}

/// The running hosts whose status has a reason with this code, and with these words in its text.
fn hosts_that_say(stage: &Stage, code: &str, words: &str) -> Vec<usize> {
    let says = |host: &usize| {
        let reasons = stage.world.verdict(*host).unwrap().reasons;
        reasons.iter().any(|it| it.code == code && it.text.contains(words))
    };
    stage.running().filter(says).collect()
}

fn hosts_that_warn(stage: &Stage) -> usize {
    hosts_that_say(stage, "trust_divided", "").len()
}

#[test]
fn list_that_would_halt_the_sealing_nodes_is_neither_advised_nor_signed() {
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
    let refusal = |id, risk| Err(ListRefusal::AddsRestart(id, risk));
    assert_eq!(send_list(&mut stage, 1, Some(id)), refusal(id, RestartRisk::SealedOn));
    assert_eq!(send_list(&mut stage, 0, None), refusal(id, RestartRisk::SealedOn));
    let invented = Hash([7; 32]);
    assert_eq!(send_list(&mut stage, 1, Some(invented)), refusal(invented, RestartRisk::Unknown));
    let edited = sign_list(&stage.world, 1, |list| list.previous = None);
    assert_eq!(
        commands::send_list(&mut stage.world, 1, &edited, true),
        Err(ListRefusal::OtherPrevious)
    );

    stage.world.replace_database(0);
    stage.run_rounds(3);
    assert!(all_sealed_round(&stage.world, stage.running(), stage.round()) && stage.votes(0));
    stage.check();
}

#[test]
fn node_whose_file_lists_a_voided_restart_is_told_to_replace_the_file_first() {
    let mut stage = stalled("file");
    let restart = stage.signed_restart(0, false).expect("seals stall").to_listed();
    stage.world.checks.oracle.add_listed_checkpoint(&restart);
    stage.world.checks.hosts_allowed_to_halt.insert(3);
    send_list(&mut stage, 1, None).unwrap();
    VANISHING.for_each(|host| stage.world.start_at(host, stage.world.now));
    stage.run_rounds(3);
    stage.world.restart_with_checkpoint(3, &restart);
    // The node halts at first, and is stuck with a new database.
    for _ in 0..2 {
        stage.run_rounds(2);
        assert_eq!(hosts_that_say(&stage, "restart_voided", "`hypernode join`"), [3]);
        stage.world.replace_database(3);
    }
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
    stage.world.checks.hosts_allowed_to_halt.insert(0);
    stage.world.set_internet_down(0, false);
    stage.run_rounds(2);
    assert_eq!(hosts_that_say(&stage, "halted", ""), [0]);
    assert_eq!(hosts_that_say(&stage, "restart_voided", ""), [0]);
}

#[test]
fn restart_that_was_voided_two_lists_ago_is_still_advised() {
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
    let advice = format!("--restart {}", restart.checkpoint.id());
    assert!(hosts_that_say(&stage, "trust_divided", &advice).contains(&1));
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
        let (mut stage, mut rng) = (stalled(&seed), Rng::from_text(&seed));
        let restart = stage.signed_restart(0, false).expect("seals stall");
        let sides = Vec::from_iter((0..HOSTS).map(|host| usize::from(host as u64 > number % 6)));
        stage.world.partition(&sides, true);
        stage.submit(0, &restart);
        send_list(&mut stage, VANISHING.start - 1, None).unwrap();
        stage.run_for(1_000 + rng.below(stage.round_ms()));
        stage.world.heal_partition(&sides);
        stage.run_rounds(3);
        assert_eq!(hosts_that_warn(&stage), VANISHING.start, "{seed}");

        let id = restart.checkpoint.id();
        let refusal = ListRefusal::AddsRestart(id, RestartRisk::Followed);
        assert_eq!(send_list(&mut stage, 0, None), Err(refusal), "{seed}");
        let advising = hosts_that_say(&stage, "trust_divided", &format!("--restart {id}"));
        assert_eq!(
            advising,
            Vec::from_iter(stage.running().filter(|it| sides[*it] == 1)),
            "{seed}"
        );
        send_list(&mut stage, advising[0], Some(id)).unwrap();
        stage.start_newcomer();
        stage.run_rounds(4);
        assert_eq!(hosts_that_warn(&stage), 0, "{seed}");
        assert!(stage.running().all(|host| list_number(stage.node(host).network()) == 2), "{seed}");
        assert!(all_sealed_round(&stage.world, stage.running(), stage.round() - 1), "{seed}");
        stage.check();
    }
}
