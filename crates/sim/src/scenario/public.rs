//! Tests of a public network. Three servers with a ledger are its founders and its readers, and the
//! boards have no ledger. Owners register, sell and vanish, readers fail, and the holders of the
//! restart keys step in (`docs/protocol.md` §2, §5).
//!
//! `TEST_SCALE=500 cargo sim drawn_public` runs a campaign.
//!
//! May import: no other scenario.

mod alerts;
mod closed_crowd;
mod crowd;
mod light;
mod needed;
mod reunion;
mod shares;
mod stage;
mod stalls;
mod trust;
mod week;

use hypernode_core::contract::event::Input;
use hypernode_core::contract::registry_status::{ReaderState, RegistrySource, StuckCause};
use hypernode_core::finality::halt;
use hypernode_core::node::RestartRefusal;
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::rng::Rng;

use crate::honest_network::{adopted_seal_index, all_sealed_round, seal_of};
use crate::ledger::LedgerView;
use stage::{HOSTS, MEMBERS, NEWCOMER, SERVERS, Stage};

/// The five boards that vanish, which leaves seven of twelve voters.
const VANISHING: std::ops::Range<usize> = 7..MEMBERS;

/// A network in which five of twelve voters have been gone for three rounds.
fn stalled(seed: &str) -> Stage {
    let mut stage = Stage::launched(seed);
    VANISHING.for_each(|host| stage.world.switch_off(host));
    stage.run_rounds(3);
    stage
}

fn stuck_causes(stage: &Stage) -> Vec<Option<StuckCause>> {
    let mut causes: Vec<_> =
        stage.running().map(|host| stage.registry_status(host).stuck).collect();
    causes.dedup();
    causes
}

#[test]
fn each_seal_has_the_ledgers_registry_although_one_reader_fails() {
    for (view, state) in [
        (LedgerView::True, ReaderState::Agrees),
        (LedgerView::Frozen, ReaderState::Behind),
        (LedgerView::Forked, ReaderState::Differs),
        (LedgerView::Lying, ReaderState::Differs),
    ] {
        let mut stage = Stage::launched("one reader");
        stage.world.hosts[2].ledger_view = view;
        stage.world.ledger.sell(5);
        stage.start_newcomer();
        for _ in 0..6 {
            stage.run_rounds(1);
            // The reader on a fork proposes its own registry, which delays the change by a round.
            let is_delayed = view == LedgerView::Forked && stage.newest_seal_view() > 0;
            assert!(stage.is_registry_current() || is_delayed, "{view:?}");
        }
        assert!(stage.votes(NEWCOMER) && !stage.votes(5), "{view:?}");
        let status = stage.registry_status(4);
        assert_eq!((status.source, status.readers[2].state), (RegistrySource::Readers, state));
        assert_eq!(stuck_causes(&stage), [None]);
        assert_eq!(stage.registry_status(2).differs, view == LedgerView::Forked);
        stage.check();
    }
}

#[test]
fn all_say_that_the_list_is_stuck_while_two_readers_are_dead() {
    let mut stage = Stage::launched("two readers");
    (1..SERVERS).for_each(|host| stage.world.switch_off(host));
    stage.world.ledger.sell(5);
    stage.run_rounds(4);
    assert_eq!(stuck_causes(&stage), [Some(StuckCause::ReadersSilent)]);
    assert!(stage.votes(5), "one reader of three was believed");
    (1..SERVERS).for_each(|host| stage.world.start_at(host, stage.world.now));
    stage.run_rounds(2);
    assert_eq!(stuck_causes(&stage), [None]);
    assert!(!stage.votes(5));
    stage.check();
}

#[test]
fn server_says_that_the_list_is_stuck_if_boards_have_no_readers() {
    let mut stage = Stage::launched("no readers");
    (0..MEMBERS).for_each(|host| stage.world.deliver(host, Input::Readers(Vec::new()), 0));
    stage.world.ledger.sell(5);
    stage.run_rounds(9);
    assert_eq!(stage.registry_status(0).stuck, Some(StuckCause::VotersUnaware));
    assert_eq!(stage.registry_status(4).source, RegistrySource::None);
    // Each operator names one server as its only reader.
    let own = stage.world.participants.network.readers()[..1].to_vec();
    (0..MEMBERS).for_each(|host| stage.world.deliver(host, Input::Readers(own.clone()), 0));
    stage.run_rounds(2);
    assert!(stage.is_registry_current());
    assert_eq!(stuck_causes(&stage), [None]);
}

#[test]
fn readers_serve_more_boards_than_they_can_hold_connections() {
    let mut stage = Stage::launched("visits");
    stage.world.limits.observers = 3;
    (0..SERVERS).for_each(|host| stage.world.ledger.sell(host));
    stage.run_rounds(4);
    stage.world.limits.accepted = 3;
    (0..SERVERS).for_each(|host| stage.world.restart(host, 0));
    stage.run_rounds(1);
    stage.world.ledger.sell(5);
    stage.run_rounds(3);
    assert!(!stage.votes(0) && !stage.votes(5) && stage.is_registry_current());
    let accepted = stage.world.status(0).map(|status| status.peers.accepted);
    assert_eq!(accepted, Some(0), "the visits of this round are over");
    stage.check();
}

#[test]
fn newcomer_with_a_ledger_finds_the_members_when_all_founders_have_left() {
    let mut stage = Stage::launched("no founders");
    (0..SERVERS).for_each(|host| stage.world.ledger.sell(host));
    stage.run_rounds(4);
    (0..SERVERS).for_each(|host| stage.world.switch_off(host));
    stage.world.hosts[NEWCOMER].ledger_view = LedgerView::True;
    stage.start_newcomer();
    stage.run_rounds(1);
    assert_eq!(adopted_seal_index(&stage.world, NEWCOMER), adopted_seal_index(&stage.world, 4));
}

#[test]
fn one_restart_brings_seals_back_pays_all_rounds_and_lets_others_in() {
    let mut stage = stalled("restart");
    let restart = stage.signed_restart(0, false).expect("seals stall");
    let round = stage.round();
    assert_eq!(restart.voters.len(), 7);
    stage.submit(0, &restart);
    stage.run_rounds(1);
    assert!(all_sealed_round(&stage.world, stage.running(), round + 1));
    let figures = stage.state().figures;
    let paid = figures.of(&stage.world.participants.address(1)).map(|member| member.rounds);
    assert_eq!(paid, Some(figures.rounds), "a member that always ran has missed a round");
    assert!(figures.rounds > round, "the rounds of the stall are lost");
    stage.world.black_out();
    stage.start_newcomer();
    VANISHING.for_each(|host| stage.world.start_at(host, stage.world.now));
    stage.run_rounds(6);
    assert!((0..HOSTS).all(|host| stage.votes(host)));
    stage.check();
}

#[test]
fn restart_is_refused_while_the_voters_can_seal() {
    let mut stage = Stage::launched("refusals");
    assert_eq!(stage.signed_restart(0, true), Err(RestartRefusal::NotStalled));
    stage.world.set_internet_down(0, true);
    stage.run_rounds(4);
    assert_eq!(stage.signed_restart(0, false), Err(RestartRefusal::MayBeCutOff));
}

#[test]
fn restart_without_most_keys_or_with_other_voters_is_ignored() {
    let mut stage = stalled("unsigned");
    let signed = stage.signed_restart(0, false).expect("seals stall");
    let [mut one_key, mut other_voters] = [signed.clone(), signed.clone()];
    one_key.signatures.pop_last();
    one_key.sign(&SecretKey::from_seed([9; 32]), &stage.world.participants.network);
    other_voters.voters.pop();
    for restart in [one_key, other_voters] {
        stage.world.deliver(0, Input::Restart(Box::new(restart)), 0);
    }
    stage.run_rounds(1);
    assert!(stage.running().all(|host| stage.node(host).network().checkpoints.is_empty()));
    // Neither keeps the real one out, although all three have one id.
    stage.submit(0, &signed);
    stage.run_rounds(1);
    assert!(adopted_seal_index(&stage.world, 4) > signed.checkpoint.index);
}

#[test]
fn two_restarts_for_one_seal_halt_all_nodes() {
    let mut stage = stalled("two restarts");
    let first = stage.signed_restart(0, false).expect("seals stall");
    stage.run_rounds(1);
    let second = stage.signed_restart(1, false).expect("seals stall");
    stage.world.checks.oracle.add_listed_checkpoint(&first.to_listed());
    stage.submit(1, &second);
    stage.run_rounds(1);
    stage.world.deliver(0, Input::Restart(Box::new(first)), 0);
    stage.run_rounds(1);
    assert!(stage.running().all(|host| halt::read(&stage.world.hosts[host].disk).is_some()));
}

#[test]
fn drawn_public_networks_never_go_on_with_different_seals() {
    for seed in hypernode_seeds::seeds(1..7) {
        let seed = format!("public-{seed}");
        let mut stage = Stage::launched(&seed);
        let mut rng = Rng::from_text(&seed);
        trouble_readers(&mut stage, &mut rng);
        restart_beside_returning_voters(&mut stage, &mut rng);
        stage.check();
    }
}

/// One holder sells and another registers, while up to two readers are late, forked or lying.
fn trouble_readers(stage: &mut Stage, rng: &mut Rng) {
    let views = [LedgerView::Late(12), LedgerView::Frozen, LedgerView::Forked, LedgerView::Lying];
    for _ in 0..=rng.below(2) {
        stage.world.hosts[rng.index(SERVERS)].ledger_view = views[rng.index(views.len())];
    }
    stage.world.ledger.sell(SERVERS);
    stage.run_for(rng.below(2 * stage.round_ms()));
    stage.start_newcomer();
    stage.world.restart(rng.index(MEMBERS), rng.below(stage.round_ms()));
    stage.run_rounds(1 + rng.below(3));
    stage.world.hosts[..SERVERS].iter_mut().for_each(|host| host.ledger_view = LedgerView::True);
    stage.run_rounds(5);
    assert!(stage.is_registry_current() && stage.votes(NEWCOMER), "{}", stage.seed);
    assert_eq!(stuck_causes(stage), [None], "{}", stage.seed);
}

/// Five voters vanish, and return around the time of a restart. Half of the time a partition lets
/// them seal with four who have not heard of it.
fn restart_beside_returning_voters(stage: &mut Stage, rng: &mut Rng) {
    let round_ms = stage.round_ms();
    stage.run_for(rng.below(round_ms));
    VANISHING.for_each(|host| stage.world.switch_off(host));
    stage.run_for(3 * round_ms + rng.below(round_ms));
    let sides: Vec<usize> = (0..HOSTS).map(|host| usize::from(host > SERVERS)).collect();
    let is_split = rng.one_in(2);
    if is_split {
        stage.world.partition(&sides, true);
        stage.run_for(rng.below(3 * round_ms));
    }
    let restart = stage.signed_restart(0, is_split);
    let restart = restart.unwrap_or_else(|why| panic!("{}: {why:?}", stage.seed));
    let spread_ms = [1_000, round_ms / 4, 3 * round_ms][rng.index(3)];
    VANISHING.for_each(|host| stage.world.start_at(host, stage.world.now + rng.below(spread_ms)));
    stage.run_for(rng.below(round_ms / 8));
    stage.submit(0, &restart);
    stage.world.restart(rng.index(VANISHING.start), rng.below(round_ms));
    stage.run_rounds(4);
    if is_split {
        stage.world.heal_partition(&sides);
    }
    stage.run_rounds(3);
    let world = &stage.world;
    let listed = restart.checkpoint;
    for host in 0..HOSTS {
        let follows = seal_of(world, host, listed.index) == Some(listed);
        let is_halted = world.checks.seals.halted.contains(&host);
        assert_ne!(follows, is_halted, "{}: host {host}", stage.seed);
    }
    let is_sealing = all_sealed_round(world, 0..HOSTS, stage.round() - 1);
    assert!(is_sealing || !world.checks.seals.halted.is_empty(), "{}", stage.seed);
}
