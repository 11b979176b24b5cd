//! Who earns on a ledger network of the new form, and what a node says when it does not
//! (`docs/protocol.md` §6, §16). `shares/drawn.rs` has the drawn seeds.

mod drawn;

use hypernode_core::coin::registry::leavers;
use hypernode_core::contract::event::{Input, IntendedRegistration, Output};
use hypernode_core::report::facts::Facts;
use hypernode_core::report::holder::HolderStatus;
use hypernode_core::rules::figures::Figures;
use hypernode_core::types::clock::Round;
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::rng::Rng;

use super::stage::{HOSTS, NEWCOMER, READERS, SERVERS, Stage, WITNESS};
use crate::honest_network::all_sealed_round;
use crate::ledger::{Transaction, address_of};
use crate::participants::{NetworkSpec, Participants};
use crate::script::{Script, ScriptContext, drop_sends};

/// The hosts that run from the start. Two of them may fail.
const VOTERS: usize = 7;

fn has_votes(message: &PeerMessage) -> bool {
    !message.votes().is_empty() || matches!(message, PeerMessage::Prepared(_))
}

/// Makes a host keep some of its messages to itself.
struct Withhold(fn(&PeerMessage) -> bool);

impl Script for Withhold {
    fn tamper(&mut self, outputs: &mut Vec<Output>, _: &ScriptContext) {
        drop_sends(outputs, self.0);
    }
}

impl Stage {
    /// A network of the new form with short rounds, before the first of them.
    fn of_new_form(seed: &str, members: usize, beat_rounds: u64) -> Stage {
        let mut rng = Rng::from_text(seed);
        let spec = NetworkSpec {
            strangers: HOSTS - SERVERS,
            slots: 5,
            slot_seconds: 15,
            tests_per_slot: rng.one_in(4).into(),
            ..NetworkSpec::new(SERVERS)
        };
        let beats = ("beat_rounds = 1", format!("beat_rounds = {beat_rounds}"));
        let founded = Participants::new(&spec, &mut rng).with_edited_file(&[beats]);
        let participants = founded.into_public(HOSTS, &READERS);
        Stage::new(seed, participants, members, &mut rng)
    }

    fn with_voters(seed: &str, count: usize) -> Stage {
        let mut stage = Stage::of_new_form(seed, count, 1);
        stage.run_rounds(4);
        assert!((0..count).all(|host| stage.votes(host)));
        stage
    }

    /// Lets a host follow the chain and send heartbeats, but no votes.
    fn make_mute(&mut self, host: usize) {
        self.world.make_attacker(host, Box::new(Withhold(has_votes)));
    }

    /// Tells a host whose addresses its registration should have.
    fn intend(&mut self, host: usize, owner: Option<usize>, reward: Option<usize>) {
        let intended = IntendedRegistration {
            owner: owner.map(|holder| address_of(holder).to_string()),
            reward: reward.map(|holder| address_of(holder).to_string()),
            ..IntendedRegistration::default()
        };
        self.world.deliver(host, Input::Registration(intended), 0);
    }

    fn shares(&self, host: usize) -> u64 {
        self.state()
            .figures
            .of(&self.world.participants.address(host))
            .map_or(0, |member| member.shares)
    }

    /// Runs some rounds, and returns what a host has earned in them.
    fn earned_in(&mut self, rounds: u64, host: usize) -> u64 {
        let before = self.shares(host);
        self.run_rounds(rounds);
        self.shares(host) - before
    }

    fn holder(&self, host: usize) -> HolderStatus {
        let now = self.world.hosts[host].clock.now(self.world.now);
        Facts::gather(self.node(host), now).holder.expect("the network has a ledger")
    }

    fn warning_codes(&self, host: usize) -> Vec<String> {
        self.holder(host).warnings.into_iter().map(|warning| warning.code).collect()
    }
}

#[test]
fn copied_registration_earns_nothing_but_a_later_change_of_mind_only_warns() {
    for (owner, reward, code) in
        [(Some(0), None, "owner_differs"), (None, Some(0), "reward_differs")]
    {
        let mut stage = Stage::with_voters("copied", 5);
        stage.start_newcomer();
        stage.run_for(1);
        stage.intend(NEWCOMER, owner, reward);
        assert_eq!(stage.earned_in(7, NEWCOMER), 0);
        assert_eq!(stage.holder(NEWCOMER).registration.title, "Registered for another address");
        assert_eq!(stage.warning_codes(NEWCOMER), [code, "new_key"]);
        stage.intend(NEWCOMER, Some(NEWCOMER), None);
        assert_eq!(stage.earned_in(2, NEWCOMER), 2);
        stage.world.restart(NEWCOMER, 0);
        stage.run_for(1);
        stage.intend(NEWCOMER, owner, reward);
        assert_eq!(stage.earned_in(3, NEWCOMER), 3);
        assert_eq!(stage.holder(NEWCOMER).registration.title, "Active");
        stage.world.switch_off(3);
        stage.run_rounds(2);
        assert_eq!(stage.warning_codes(NEWCOMER), [code], "seals need its vote");
    }
}

#[test]
fn active_member_forges_nothing_for_a_thief_who_has_copied_its_new_registration() {
    let mut stage = Stage::with_voters("thief", 5);
    let thief = HOSTS;
    stage.intend(3, Some(3), None);
    stage.world.ledger.fund(thief, 3);
    stage.world.ledger.send(Transaction::Unregister { owner: 3, host: 3 });
    stage.world.ledger.send(Transaction::Register { owner: thief, reward: thief, host: 3 });
    stage.run_rounds(2);
    let entry = stage.state().registered(&stage.world.participants.address(3)).copied();
    assert_eq!(entry.map(|entry| entry.reward), Some(address_of(thief)));
    assert_eq!(stage.earned_in(5, 3), 0);
    stage.check();
}

#[test]
fn member_that_registers_anew_is_not_told_that_its_heartbeats_were_lost() {
    let mut stage = Stage::with_voters("anew", 5);
    stage.world.ledger.send(Transaction::Unregister { owner: 3, host: 3 });
    stage.run_rounds(1);
    stage.world.ledger.send(Transaction::Register { owner: 3, reward: 3, host: 3 });
    for _ in 0..5 {
        stage.run_rounds(1);
        assert_eq!(stage.warning_codes(3), [""; 0]);
    }
    assert!(stage.votes(3));
}

#[test]
fn sellers_who_alone_have_tickets_are_not_sent_away_before_the_next_block() {
    let mut stage = Stage::of_new_form("last tickets", SERVERS, 1);
    stage.run_rounds(2);
    (0..SERVERS).for_each(|host| stage.world.ledger.sell(host));
    for host in SERVERS..SERVERS + 4 {
        stage.world.ledger.register(host, 1);
        stage.world.start_at(host, stage.world.now);
    }
    for _ in 0..8 * stage.round_ms() / 1_000 {
        stage.run_for(1_000);
        let released = Vec::from_iter(
            stage
                .running()
                .filter(|host| stage.holder(*host).registration.title == "Registration ended"),
        );
        released.into_iter().for_each(|host| stage.world.switch_off(host));
    }
    assert_eq!(stage.running().min(), Some(SERVERS));
    assert!(all_sealed_round(&stage.world, stage.running(), stage.round()));
}

#[test]
fn sellers_are_released_beside_a_heavy_newcomer_who_is_told_what_is_missing() {
    let mut stage = Stage::with_voters("heavy", 6);
    stage.world.ledger.register(NEWCOMER, 3);
    stage.world.start_at(NEWCOMER, stage.world.now);
    stage.run_rounds(5);
    [3, 5].into_iter().for_each(|host| stage.world.ledger.sell(host));
    stage.run_rounds(3);
    assert!(
        [3, 5].iter().all(|host| stage.holder(*host).registration.title == "Registration ended")
    );
    [3, 5].into_iter().for_each(|host| stage.world.switch_off(host));
    stage.run_rounds(2);
    assert!(stage.is_registry_current());
    let holder = stage.holder(NEWCOMER);
    assert_eq!(holder.quorum.missing_weight, Some(3));
    assert!(holder.registration.text().ends_with("until 3 more members of weight 1 run."));
    for host in 6..9 {
        stage.world.ledger.register(host, 1);
        stage.world.start_at(host, stage.world.now);
    }
    stage.run_rounds(6);
    assert!(stage.votes(NEWCOMER));
    stage.check();
}

#[test]
fn voter_that_has_sold_earns_nothing_also_in_its_last_round() {
    let mut stage = Stage::of_new_form("sold", 4, 1);
    stage.world.start_at(WITNESS, 0);
    stage.run_rounds(4);
    stage.world.ledger.sell(3);
    stage.run_rounds(5);
    assert!(stage.votes(3) && stage.earned_in(2, 3) == 0);
    assert!(stage.holder(3).registration.text().contains("earns nothing"));
    let shares = stage.shares(3);
    stage.world.ledger.register(WITNESS, 1);
    stage.run_rounds(5);
    let world = &stage.world;
    let rounds = (Round(0), stage.state().round);
    let disk = &world.hosts[WITNESS].disk;
    let network = &world.participants.network;
    let period = leavers::of_period(disk, network, rounds, &Figures::default()).unwrap();
    let seller =
        period.leavers.iter().find(|leaver| leaver.entry.address == world.participants.address(3));
    assert_eq!(seller.map(|leaver| leaver.figures.shares), Some(shares));
}

#[test]
fn heartbeats_from_before_a_restart_count_after_it() {
    let mut stage = Stage::with_voters("restart", 9);
    (6..9).for_each(|host| stage.world.switch_off(host));
    stage.run_rounds(8);
    stage.run_for(stage.round_ms() / 2);
    let restart = stage.signed_restart(0, false).expect("seals stall");
    stage.submit(0, &restart);
    stage.run_rounds(0);
    let heard_in = Vec::from_iter(stage.state().heard.iter().map(|member| member.last_round.0));
    assert_eq!(heard_in, [stage.round(); 6]);
}

#[test]
fn margin_leaves_out_a_mute_voter_until_it_votes_again() {
    let mut stage = Stage::with_voters("margin", VOTERS);
    stage.make_mute(5);
    stage.run_rounds(4);
    assert_eq!(stage.holder(WITNESS).quorum.spare_weight, Some(1));
    stage.world.hosts[5].script = None;
    stage.run_rounds(1);
    assert_eq!(stage.holder(WITNESS).quorum.spare_weight, Some(2));
}

#[test]
fn node_whose_heartbeats_reach_nobody_says_so() {
    let mut stage = Stage::with_voters("unheard", 5);
    stage.world.make_attacker(
        NEWCOMER,
        Box::new(Withhold(|message| matches!(message, PeerMessage::Have(_)))),
    );
    stage.start_newcomer();
    assert_eq!(stage.earned_in(7, NEWCOMER), 0);
    assert!(
        stage
            .world
            .verdict(NEWCOMER)
            .unwrap()
            .reasons
            .iter()
            .any(|reason| reason.code == "not_heard")
    );
    stage.world.hosts[NEWCOMER].script = None;
    assert_eq!(stage.earned_in(1, NEWCOMER), 1);
    assert!(stage.warning_codes(NEWCOMER).is_empty());
}

#[test]
fn halted_node_sends_no_heartbeat() {
    let mut stage = Stage::with_voters("halted", VOTERS);
    [3, 5, 6].into_iter().for_each(|host| stage.world.switch_off(host));
    stage.run_rounds(3);
    let first = stage.signed_restart(0, false).expect("seals stall");
    stage.run_rounds(1);
    let second = stage.signed_restart(0, false).expect("seals stall");
    stage.world.checks.hosts_allowed_to_halt.extend(0..HOSTS);
    stage.submit(0, &second);
    stage.run_rounds(1);
    stage.world.deliver(0, Input::Restart(Box::new(first)), 0);
    let last = stage.world.hosts[0].disk.signed.heartbeat;
    stage.run_rounds(2);
    assert_eq!(stage.world.hosts[0].disk.signed.heartbeat, last);
}
