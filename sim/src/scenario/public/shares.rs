//! Who earns on a ledger network of the new form, and what a node says when it does not
//! (`docs/protocol.md` §6, §16). `shares/drawn.rs` has the drawn seeds.

mod drawn;

use std::rc::Rc;

use hypernode_core::contract::event::Effect;
use hypernode_core::contract::event::step::{Input, IntendedRegistration};
use hypernode_core::internal::registry::leavers;
use hypernode_core::internal::report::facts::Facts;
use hypernode_core::internal::report::holder::HolderStatus;
use hypernode_core::rules::figures::Figures;
use hypernode_core::rules::plan::Plans;
use hypernode_core::rules::sealed::Anchor;
use hypernode_core::types::clock::Round;
use hypernode_core::types::message::Message;
use hypernode_core::types::network::{Network, Profile};
use hypernode_core::types::rng::Rng;

use super::stage::{HOSTS, NEWCOMER, SERVERS, Stage, WITNESS, with_readers};
use crate::participants::{NetworkSpec, Participants};
use crate::scenario::membership::changes::owner_address;
use crate::script::{Script, ScriptContext, drop_sends};

/// The hosts that run from the start. Two of them may fail.
const VOTERS: usize = 7;

/// Makes a host keep some of its messages to itself.
struct Withhold(fn(&Message) -> bool);

impl Script for Withhold {
    fn tamper(&mut self, effects: &mut Vec<Effect>, _: &ScriptContext) {
        drop_sends(effects, self.0);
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
            ledger: true,
            profile: Some(Profile::Ledger),
            ..NetworkSpec::new(SERVERS)
        };
        let founded = Participants::new(&spec, &mut rng);
        let text = founded.network.to_toml();
        assert!(text.contains("beat_rounds = 1"));
        let text = text.replace("beat_rounds = 1", &format!("beat_rounds = {beat_rounds}"));
        let network = Rc::new(Network::parse(&text).expect("only a number has changed"));
        let anchor = Rc::new(Anchor::genesis(&network));
        let plans = Plans::new(network.clone(), anchor.clone());
        let participants = with_readers(Participants { network, anchor, plans, ..founded });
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
        let has_votes = |it: &Message| !it.votes().is_empty() || matches!(it, Message::Prepared(_));
        self.world.make_attacker(host, Box::new(Withhold(has_votes)));
    }

    /// Tells a host whose addresses its registration should have.
    fn intend(&mut self, host: usize, owner: Option<usize>, reward: Option<usize>) {
        let mut intended = IntendedRegistration::default();
        [intended.owner, intended.reward] =
            [owner, reward].map(|it| it.map(|it| owner_address(it).to_string()));
        self.world.deliver(host, Input::Registration(intended), 0);
    }

    fn shares(&self, host: usize) -> u64 {
        self.state().figures.of(&self.world.participants.address(host)).map_or(0, |it| it.shares)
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
        self.holder(host).warnings.into_iter().map(|it| it.code).collect()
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
fn voter_that_has_sold_earns_nothing_also_in_its_last_round() {
    let mut stage = Stage::with_voters("sold", 5);
    stage.world.switch_off(2);
    stage.coin.sell(3);
    stage.run_rounds(5);
    assert!(stage.votes(3) && stage.earned_in(2, 3) == 0);
    assert!(stage.holder(3).registration.text().contains("earns nothing"));
    let shares = stage.shares(3);
    stage.world.start_at(2, stage.world.now);
    stage.run_rounds(3);
    let (world, rounds) = (&stage.world, (Round(0), stage.state().round));
    let (disk, network) = (&world.hosts[WITNESS].disk, &world.participants.network);
    let period = leavers::of_period(disk, network, rounds, &Figures::default()).unwrap();
    let seller = period.leavers.iter().find(|it| it.entry.address == world.participants.address(3));
    assert_eq!(seller.map(|it| it.figures.shares), Some(shares));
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
    let heard_in = Vec::from_iter(stage.state().heard.iter().map(|it| it.last_round.0));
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
    stage.world.make_attacker(NEWCOMER, Box::new(Withhold(|it| matches!(it, Message::Have(_)))));
    stage.start_newcomer();
    assert_eq!(stage.earned_in(7, NEWCOMER), 0);
    assert!(stage.world.verdict(NEWCOMER).unwrap().reasons.iter().any(|it| it.code == "not_heard"));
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
