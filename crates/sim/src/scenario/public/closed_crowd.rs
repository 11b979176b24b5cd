//! Crowds of slow boards, most of them behind closed ports.

use std::cell::RefCell;
use std::rc::Rc;

use hypernode_core::contract::event::Output;
use hypernode_core::contract::note::Note;
use hypernode_core::report::health::Health;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::rng::Rng;
use hypernode_core::types::sign::{ProtectionState, SignState};

use super::stage::{READERS, SERVERS, Stage};
use crate::honest_network::all_sealed_round;
use crate::participants::{NetworkSpec, Participants};
use crate::router::Router;
use crate::traffic::Traffic;

pub(super) const SLOT_MS: u64 = 60_000;
/// How many times slower than a PC a board is, and one that is starved of CPU time.
const BOARD_SLOWDOWN: u64 = 8;
const STARVED_SLOWDOWN: u64 = 7_000;

/// A network in which all vote. The first `open` hosts have an open port.
pub(super) fn launch(seed: &str, members: usize, open: usize, forge_peers_min: u32) -> Stage {
    launch_with_slots(seed, members, open, forge_peers_min, SLOT_MS)
}

/// Like [`launch`], with slots of `slot_ms`.
pub(super) fn launch_with_slots(
    seed: &str,
    members: usize,
    open: usize,
    forge_peers_min: u32,
    slot_ms: u64,
) -> Stage {
    let mut rng = Rng::from_text(seed);
    let spec = NetworkSpec {
        strangers: members - SERVERS,
        slots: 3,
        slot_seconds: slot_ms / 1_000,
        tests_per_slot: 1,
        forge_peers_min,
        ..NetworkSpec::new(SERVERS)
    };
    let participants = Participants::new(&spec, &mut rng).into_public(members, &READERS);
    let mut stage = Stage::new(seed, participants, members, &mut rng);
    for (index, host) in stage.world.hosts.iter_mut().enumerate() {
        host.processor.slowdown = if index < SERVERS { 1 } else { BOARD_SLOWDOWN };
        if index >= open {
            host.router = [Router::Ordinary, Router::Random][rng.index(2)];
        }
    }
    stage.run_rounds(4);
    assert!((0..members).all(|host| stage.votes(host)), "{seed}");
    stage
}

impl Stage {
    pub(super) fn reason_codes(&self, host: usize) -> Vec<String> {
        let reasons = self.world.verdict(host).expect("it runs").reasons;
        reasons.into_iter().map(|reason| reason.code).collect()
    }

    pub(super) fn assert_all_are_well(&self) {
        for host in 0..self.world.hosts.len() {
            let verdict = self.world.verdict(host).expect("it runs");
            assert_eq!(verdict.health, Health::Healthy, "host {host}: {:?}", verdict.reasons);
        }
    }

    /// Runs for a while, and returns what all hosts have sent meanwhile.
    fn measure(&mut self, ms: u64) -> Traffic {
        self.world.traffic.fill(Traffic::default());
        self.run_for(ms);
        Traffic::sum(&self.world.traffic)
    }

    fn is_proven(&self, host: usize) -> bool {
        self.world.hosts[host].disk.signed.protection == ProtectionState::Proven
    }

    fn set_slowdown(&mut self, slowdown: u64) {
        self.world.hosts.iter_mut().for_each(|host| host.processor.slowdown = slowdown);
    }

    /// From now on, lists a member each time that some node calls it away.
    fn record_absences(&mut self) -> Rc<RefCell<Vec<PublicKey>>> {
        let members = Rc::new(RefCell::new(Vec::new()));
        let noted = Rc::clone(&members);
        self.world.event_observer = Some(Box::new(move |event| {
            for output in event.outputs {
                if let Output::Note(Note::MemberAway { member, .. }) = output {
                    noted.borrow_mut().push(*member);
                }
            }
        }));
        members
    }
}

#[test]
fn starved_crowd_sends_little_more_than_usual_and_seals_soon_afterwards() {
    let mut stage = launch("starved", 100, 10, 1);
    let round_ms = stage.round_ms();
    let usual = stage.measure(round_ms);
    stage.assert_all_are_well();
    let last_sealed = stage.round();

    let called_away = stage.record_absences();
    stage.set_slowdown(STARVED_SLOWDOWN);
    for traffic in [(); 3].map(|()| stage.measure(round_ms)) {
        println!("{} bytes in a round, and usually {}", traffic.bytes_sent(), usual.bytes_sent());
        assert!(traffic.bytes_sent() <= 2 * usual.bytes_sent(), "{:?}", traffic.sent);
    }
    assert_eq!(stage.state().round.0, last_sealed, "seals have not stopped");

    stage.set_slowdown(BOARD_SLOWDOWN);
    let fed_at = stage.world.now;
    while (0..100).any(|host| stage.node(host).sealed_state().round.0 == last_sealed) {
        assert!(stage.world.now < fed_at + 2 * SLOT_MS);
        stage.run_for(1_000);
    }
    println!("all have a new seal after {} ms", stage.world.now - fed_at);
    stage.run_rounds(2);
    assert!(all_sealed_round(&stage.world, 0..100, stage.round()));
    stage.assert_all_are_well();
    assert_eq!(called_away.take(), []);
    stage.check();
}

#[test]
fn overload_gets_no_board_called_away_and_a_dead_one_is_found_afterwards() {
    for (open, slowdown) in [(6, 9_000), (6, 12_000), (6, 25_000), (30, 12_000)] {
        let mut stage = launch("overload", 30, open, 1);
        let round_ms = stage.round_ms();
        let dead = 20;
        let called_away = stage.record_absences();
        stage.set_slowdown(slowdown);
        stage.run_for(4 * round_ms);
        stage.set_slowdown(BOARD_SLOWDOWN);
        stage.run_for(2 * SLOT_MS);
        assert_eq!(called_away.take(), [], "{open} open ports, {slowdown} times slower");

        stage.world.switch_off(dead);
        stage.run_for(2 * SLOT_MS);
        let mut keys = called_away.take();
        keys.dedup();
        assert_eq!(keys, [stage.world.hosts[dead].public_key()]);
    }
}

#[test]
fn boards_say_that_the_network_has_too_few_open_ports() {
    for (needed, open, expected) in
        [(1, 3, &[][..]), (1, 1, &["few_open_ports"]), (4, 3, &["open_ports_missing"])]
    {
        let mut stage = launch("few ports", 16, 6, needed);
        for host in 0..16 {
            stage.world.hosts[host].router =
                if host < open { Router::Open } else { Router::Random };
            stage.world.restart(host, 1_000);
        }
        stage.run_for(2 * SLOT_MS);
        // The owner of the last open port is told, too.
        for host in (0..16).filter(|host| *host >= open || open == 1) {
            let mut codes = stage.reason_codes(host);
            codes.retain(|code| code.contains("open_ports") || code == "few_peers");
            assert_eq!(codes, expected, "host {host} with {open} open ports");
        }
    }
}

#[test]
fn cloned_card_signs_only_with_substitutes_that_bring_seals() {
    let mut stage = launch("island", 40, 4, 1);
    let hub = 3;
    let clones = [30, 31, 32, 33, 34];
    let island =
        Vec::from_iter((0..40).map(|host| usize::from(host == hub || clones.contains(&host))));
    stage.world.partition(&island, true);
    for host in clones {
        stage.world.restart(host, 1_000);
        stage.world.hosts[host].router = Router::Random;
        let disk = &mut stage.world.hosts[host].disk;
        disk.signed = SignState { protection: ProtectionState::Waiting, ..disk.signed };
    }
    stage.run_rounds(5);
    for host in clones {
        assert!(stage.node(host).connected_members().count() > 0 && !stage.is_proven(host));
    }
    stage.world.heal_partition(&island);
    stage.run_rounds(4);
    assert!(clones.iter().all(|host| stage.is_proven(*host)));
}
