//! A trust list has reached only some nodes, or readers have stopped. The keepers follow the
//! program's advice, which must get the network going again.

use hypernode_core::contract::registry_status::StuckCause;
use hypernode_core::node::Consent;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::key::{PublicKey, SecretKey};
use hypernode_core::types::network::trust_list::{ListRefusal, RestartRisk, TrustList};

use super::stage::{MEMBERS, Stage, WITNESS};
use super::{stalled, stuck_causes};
use crate::coin::commands::{
    Call, FORCE, PLAIN, REPEAT, Refusal, Signed, TRUST, TRUST_ALONE, first_keys, later_keys,
    replace_keys,
};
use crate::coin::readers::let_stopped_readers_sign;
use crate::honest_network::all_sealed_round;
use crate::participants::restart_keys;

/// The host whose internet is down while the others get a list.
const APART: usize = 0;

fn send_list(
    stage: &mut Stage,
    host: usize,
    keys: &[SecretKey],
    change: impl FnOnce(&mut TrustList),
) -> Signed {
    let signed = Call::new(host, keys, TRUST_ALONE).trust(&stage.world, change).unwrap();
    signed.send(&mut stage.world, host);
    signed
}

/// Runs `network restart` beside a host, and then for three rounds.
fn reunite(stage: &mut Stage, host: usize, keys: &[SecretKey], consent: Consent) {
    let signed = Call::new(host, keys, consent).restart(&mut stage.world, None).unwrap();
    signed.send(&mut stage.world, host);
    stage.run_rounds(3);
}

fn readers_of(stage: &Stage, host: usize) -> Vec<usize> {
    let readers = stage.node(host).network().readers().iter();
    let mut hosts = Vec::from_iter(
        readers.map(|reader| stage.world.participants.host_of(&reader.key).unwrap()),
    );
    hosts.sort();
    hosts
}

fn brings_back(key: PublicKey) -> Result<Signed, Refusal> {
    Err(Refusal::List(ListRefusal::BringsBack(key)))
}

#[test]
fn list_that_reunites_keeps_the_changes_of_the_list_that_its_node_has_missed() {
    let mut stage = Stage::launched("missed");
    let stolen_reader = stage.world.participants.reader(2);
    let new_reader = stage.world.participants.reader(3);
    let stolen_key = restart_keys()[0].public();
    let new_key = later_keys()[0].public();
    stage.world.set_internet_down(APART, true);
    send_list(&mut stage, 1, &first_keys(), |list| {
        list.readers[2] = new_reader;
        list.restart_keys[0] = new_key;
    });
    send_list(&mut stage, APART, &first_keys(), |_| {});
    stage.run_rounds(1);
    stage.world.set_internet_down(APART, false);
    stage.run_rounds(2);

    let keys = first_keys();
    for consent in [TRUST, PLAIN, REPEAT] {
        let call = Call::new(APART, &keys, consent);
        let with_reader = call.trust(&stage.world, |list| list.readers.push(stolen_reader.clone()));
        assert_eq!(with_reader, brings_back(stolen_reader.key));
        let with_key = call.trust(&stage.world, |list| list.restart_keys.push(stolen_key));
        assert_eq!(with_key, brings_back(stolen_key));
    }
    // The node that has the removal knows of nothing that its rival has removed.
    let with_reader = Call::new(1, &keys, PLAIN)
        .trust(&stage.world, |list| list.readers.push(stolen_reader.clone()));
    assert_eq!(with_reader, Err(Refusal::List(ListRefusal::AddsKey(stolen_reader.key))));

    reunite(&mut stage, APART, &keys, PLAIN);
    for host in 0..MEMBERS {
        let network = stage.node(host).network();
        assert_eq!((network.list_number(), readers_of(&stage, host)), (2, vec![0, 1, 3]));
        assert_eq!(network.restart_keys(), [keys[0].public(), keys[1].public(), new_key]);
    }
}

#[test]
fn rival_list_of_replaced_keys_adds_nothing_and_can_be_left_aside() {
    let mut stage = Stage::launched("thief's list");
    let thiefs_keys = [6, 7].map(|byte| SecretKey::from_seed([byte; 32]));
    let thiefs_reader = stage.world.participants.reader(5);
    stage.world.set_internet_down(APART, true);
    let signers = [first_keys(), later_keys()].concat();
    send_list(&mut stage, 1, &signers, |list| replace_keys(list, &later_keys()));
    let signers = [&first_keys()[..], &thiefs_keys[..]].concat();
    send_list(&mut stage, APART, &signers, |list| {
        replace_keys(list, &thiefs_keys);
        list.readers[2] = thiefs_reader;
    });
    stage.run_rounds(1);
    stage.world.set_internet_down(APART, false);
    stage.run_rounds(2);

    // If the other keys sign too, their nodes take the list, so their removal must hold.
    let both = [&later_keys()[..], &thiefs_keys[..]].concat();
    let removed = stage.world.participants.reader(2).key;
    let forcing = Call::new(1, &both, FORCE);
    let Ok(Signed::List(forced)) = forcing.restart(&mut stage.world, None) else {
        panic!("the node refuses it only when it sees who has signed");
    };
    let refusal = Refusal::List(ListRefusal::BringsBack(removed));
    assert_eq!(forcing.check_repeat(&stage.world, &forced), Err(refusal));
    let Ok(Signed::List(agreed)) = Call::new(1, &both, PLAIN).restart(&mut stage.world, None)
    else {
        panic!("the rivals need a list");
    };
    assert_eq!(agreed.list.readers, stage.node(1).network().readers()[..2]);
    assert_eq!(agreed.list.restart_keys, stage.node(1).network().restart_keys());

    reunite(&mut stage, 1, &later_keys(), FORCE);
    assert_eq!(stage.node(WITNESS).network().list_number(), 2);
    assert_eq!(readers_of(&stage, WITNESS), [0, 1, 2]);
}

#[test]
fn node_that_cannot_verify_a_rival_list_does_not_reunite_unawares() {
    let mut stage = Stage::launched("newest file");
    stage.world.set_internet_down(APART, true);
    send_list(&mut stage, 1, &first_keys(), |list| list.readers.truncate(2));
    send_list(&mut stage, APART, &first_keys(), |_| {});
    stage.run_rounds(1);
    stage.world.hosts[APART].network = Some(stage.node(APART).network().clone());
    stage.world.restart(APART, 1_000);
    stage.world.set_internet_down(APART, false);
    stage.run_rounds(2);

    let list = Call::new(APART, &first_keys(), PLAIN).trust(&stage.world, |_| {});
    assert_eq!(list, Err(Refusal::List(ListRefusal::UnknownList)));
}

/// Two restarts halt all nodes. Then the keys are replaced beside a node that nobody hears again.
#[test]
fn halted_nodes_go_on_although_the_list_with_the_new_keys_has_reached_none_of_them() {
    let mut stage = stalled("lost list");
    stage.world.checks.hosts_allowed_to_halt.extend(0..MEMBERS);
    let others = Vec::from_iter((1..MEMBERS).map(|host| stage.world.participants.address(host)));
    let old_keys = first_keys();
    let lone = Call { without: &others, ..Call::new(APART, &old_keys, FORCE) };
    let lone = lone.restart(&mut stage.world, None).unwrap();
    let common = Call::new(1, &old_keys, PLAIN).restart(&mut stage.world, None).unwrap();
    lone.send(&mut stage.world, APART);
    common.send(&mut stage.world, 1);
    stage.run_rounds(1);
    assert!(stage.running().all(|host| stage.node(host).halted().is_some()));

    stage.world.set_internet_down(APART, true);
    stage.run_rounds(2);
    let signers = [first_keys(), later_keys()].concat();
    let replace = |list: &mut TrustList| replace_keys(list, &later_keys());
    let refused = Call::new(APART, &signers, TRUST).trust(&stage.world, replace);
    assert_eq!(refused, Err(Refusal::List(ListRefusal::Alone)));
    let lost = send_list(&mut stage, APART, &signers, replace);
    stage.world.unplug(APART);

    let keys = later_keys();
    let without_list = Call::new(1, &keys, PLAIN).restart(&mut stage.world, None);
    assert_eq!(without_list, Err(Refusal::OtherKeys));
    let Signed::List(list) = &lost else { panic!("{lost:?}") };
    assert_eq!(Call::new(1, &keys, REPEAT).check_repeat(&stage.world, list), Ok(()));
    lost.send(&mut stage.world, 1);
    stage.run_rounds(1);

    let refused = Call::new(1, &keys, PLAIN).restart(&mut stage.world, None).unwrap_err();
    assert!(
        matches!(refused, Refusal::List(ListRefusal::AddsRestart(_, RestartRisk::ReplacedKeys))),
        "{refused:?}"
    );
    reunite(&mut stage, 1, &keys, Consent { may_halt: true, ..PLAIN });
    for host in Vec::from_iter(stage.running()) {
        if stage.node(host).halted().is_some() || !stage.node(host).voided_restarts().is_empty() {
            stage.world.fetch_chain_again(host);
        }
    }
    stage.run_rounds(3);
    if !all_sealed_round(&stage.world, [1], stage.round()) {
        reunite(&mut stage, 1, &keys, FORCE);
    }
    assert!(all_sealed_round(&stage.world, [1], stage.round()));
}

#[test]
fn readers_whose_keys_have_voted_elsewhere_answer_again_after_sign_state_wait() {
    let mut stage = Stage::launched("intruder");
    // Each certificate needs the votes of all that still run.
    let resting = MEMBERS - 3..MEMBERS;
    resting.clone().for_each(|host| stage.world.switch_off(host));
    stage.run_rounds(1);
    for host in [1, 2] {
        let server = &mut stage.world.hosts[host];
        server.honest = false;
        stage.world.checks.mark_dishonest(&server.public_key());
        stage.world.replace_database(host);

        // The node has voted otherwise than the certificate says.
        let disk = &mut stage.world.hosts[host].disk;
        disk.signed.vote.as_mut().unwrap().value = Some(Hash([7; 32]));
        disk.seen = disk.signed;
    }
    resting.for_each(|host| stage.world.start_at(host, stage.world.now));
    stage.run_rounds(5);
    let stuck = stage.registry_status(WITNESS).stuck;
    assert_eq!(stuck, Some(StuckCause::ReadersSilent));

    let_stopped_readers_sign(&mut stage.world, WITNESS, &mut Default::default());
    stage.run_rounds(5);
    assert_eq!(stage.running().count(), MEMBERS);
    assert_eq!(stuck_causes(&stage), [None]);
}
