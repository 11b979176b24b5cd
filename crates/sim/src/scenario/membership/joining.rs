//! Newcomers ask to join a private network with the values of `network new --for friends`. The
//! tests compare what each is told with what happens, and count the rounds until it votes.

mod new_keys;

use std::cell::RefCell;
use std::rc::Rc;

use hypernode_core::contract::event::{InvitationRequest, Output, Request};
use hypernode_core::contract::status::Standing;
use hypernode_core::friends::admission::AdmissionProgress;
use hypernode_core::node::Node;
use hypernode_core::report::health::{Health, Verdict};
use hypernode_core::types::clock::{DAY_MS, Round};
use hypernode_core::types::decision::Decision;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::invitation::{JoinRequest, OpenInvitation};
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::message::join::{JoinMessage, JoinStage};
use hypernode_core::types::name::Name;
use hypernode_core::types::network::Network;

use crate::honest_network::{honest_network, run_while};
use crate::participants::{NetworkKind, NetworkSpec};
use crate::router::Router;
use crate::world::World;

const SECOND_MS: u64 = 1_000;
const ROUND_MS: u64 = 60_000;

/// A network whose first hosts are the founders. The others have not asked to join yet. It is a
/// network of friends, because the members of a coin join through its ledger instead.
struct JoiningNetwork {
    world: World,
}

impl JoiningNetwork {
    /// Creates the network, and runs it until shortly before the first round.
    fn new(seed: &str, founders: usize, newcomers: usize) -> JoiningNetwork {
        let spec = NetworkSpec {
            kind: NetworkKind::Friends,
            strangers: newcomers,
            slot_seconds: 10,
            slots: 5,
            dial_count: 4,
            forge_peers_min: 1,
            activity_rounds: 1,
            voting_rounds: 20,
            tests_per_slot: 2,
            ..NetworkSpec::new(founders)
        };
        let mut world = honest_network(seed, &spec);
        for host in founders..founders + newcomers {
            world.hosts[host].byzantine = None;
            world.start_at(host, 25 * SECOND_MS);
        }
        world.run_until(40 * SECOND_MS);
        JoiningNetwork { world }
    }

    /// Creates the network, and runs it until early in a round in which it is private and idle.
    fn running(seed: &str, founders: usize, newcomers: usize) -> JoiningNetwork {
        let mut village = JoiningNetwork::new(seed, founders, newcomers);
        village.world.run_until(village.world.round_start_time(6) + SECOND_MS);
        village
    }

    fn run_for_ms(&mut self, ms: u64) {
        self.world.run_until(self.world.now + ms);
    }

    fn node(&self, host: usize) -> &Node {
        self.world.hosts[host].node().expect("it runs")
    }

    fn address_text(&self, host: usize) -> String {
        self.node(host).address().to_string()
    }

    /// A newcomer asks with a new invitation of the first founder.
    fn ask_to_join(&mut self, host: usize) -> OpenInvitation {
        let mut seed = [u8::try_from(host).unwrap(); 32];
        seed[..8].copy_from_slice(&self.world.now.to_be_bytes());
        let key = SecretKey::from_seed(seed);
        let all = self.world.participants.clone();
        let now = self.world.hosts[0].clock.now(self.world.now);
        let voucher = self.node(0).invite(&key.public(), now).expect("a member may invite");
        let applicant = self.node(host).public_key();
        let id = all.network.id();
        let request = JoinRequest::sign(&key, voucher, applicant, name(host), &id, &all.verifier);
        self.world.broadcast(host, PeerMessage::Join(Box::new(request)));
        self.run_for_ms(3 * SECOND_MS);
        OpenInvitation { key: key.public(), until_hour: voucher.until_hour }
    }

    fn vote(&mut self, voter: usize, host: usize, is_for: bool) {
        let member = self.node(host).address();
        let key = self.node(host).public_key();
        self.world.checks.expect_member(key);
        let decision = Decision::Admit { member, name: name(host), weight: 1 };
        self.world.vote(voter, self.world.round().unwrap_or_default(), decision, is_for);
    }

    fn send_invitation_request(&mut self, member: usize, request: InvitationRequest) {
        let round = self.world.round().unwrap_or_default();
        self.world.send_request(member, round, Request::Invitation(Box::new(request)));
        self.run_for_ms(3 * SECOND_MS);
    }

    fn admission(&self, host: usize) -> AdmissionProgress {
        self.node(host).own_admission().expect("it is no member")
    }

    fn health_verdict(&self, host: usize) -> Verdict {
        self.world.verdict(host).unwrap()
    }

    /// The health of a newcomer, and the code of the reason that comes first.
    fn health(&self, host: usize) -> (Health, String) {
        let verdict = self.health_verdict(host);
        (verdict.health, verdict.reasons[0].code.clone())
    }

    /// Waits until a newcomer is a member, and asserts that this happens at the time that it was
    /// told.
    fn assert_admitted_on_time(&mut self, host: usize, told: &AdmissionProgress) {
        let until = self.world.now + 6 * ROUND_MS;
        assert!(run_while(&mut self.world, until, SECOND_MS, |world| {
            world.status(host).unwrap().standing != Some(Standing::Member)
        }));
        let now = self.world.hosts[0].clock.now(self.world.now).wall;
        let off_ms = now.0.abs_diff(told.expected_at.expect("a time").0);
        // Before the pace is decided, rounds are expected to end one slot early.
        assert!(off_ms <= 13 * SECOND_MS, "{off_ms} ms off: {told:?}");
    }

    /// Waits until there are `voters` voters, and returns the round of the seal that brought them.
    fn wait_for_voter_count(&mut self, voters: usize) -> Round {
        let until = self.world.now + 10 * ROUND_MS;
        assert!(run_while(&mut self.world, until, SECOND_MS, |world| {
            world.hosts[0].node().unwrap().sealed_state().voters.len() < voters
        }));
        assert_eq!(self.world.checks.violations, []);
        self.node(0).sealed_state().round
    }
}

fn name(host: usize) -> Name {
    Name::parse(&format!("host-{host}")).expect("short and plain")
}

#[test]
fn three_friends_of_a_new_network_are_in_when_they_were_told_and_vote_after_five_rounds() {
    for seed in ["a", "b", "c"] {
        let mut village = JoiningNetwork::new(seed, 1, 3);
        for host in 1..4 {
            village.ask_to_join(host);
            assert_eq!(village.admission(host).waits_for, [village.address_text(0)]);
        }
        (1..4).for_each(|host| village.vote(0, host, true));
        village.run_for_ms(3 * SECOND_MS);
        let mut told: Vec<_> = (1..4).map(|host| (host, village.admission(host))).collect();
        told.sort_by_key(|(_, progress)| progress.expected_at);
        for (host, told) in told {
            village.assert_admitted_on_time(host, &told);
            assert!(village.world.status(host).unwrap().rules.unwrap().private);
        }
        assert_eq!(village.wait_for_voter_count(4), Round(4), "seed {seed}");
    }
}

#[test]
fn newcomer_is_told_the_right_time_whenever_in_a_round_the_vote_is_cast() {
    for second in [0, 12, 39, 43, 47, 49, 52, 59] {
        let mut village = JoiningNetwork::running("times", 1, 1);
        village.ask_to_join(1);
        village.world.run_until(village.world.round_start_time(7) + second * SECOND_MS + 500);
        village.vote(0, 1, true);
        let now = village.world.hosts[0].clock.now(village.world.now);
        let at_member = village.node(0).admissions(&[village.node(1).public_key()], now).remove(0);
        village.run_for_ms(2 * SECOND_MS);
        let told = village.admission(1);
        assert_eq!((told.stage, told.expected_at), (JoinStage::Accepted, at_member.expected_at));
        assert_eq!(village.health(1), (Health::Starting, "join_accepted".to_owned()));
        assert_eq!(village.world.status(1).unwrap().peers.apart_ms, None);
        village.assert_admitted_on_time(1, &told);
    }
}

#[test]
fn vote_that_is_taken_back_too_late_is_still_told_as_a_yes() {
    let mut village = JoiningNetwork::running("late", 1, 1);
    village.ask_to_join(1);
    village.vote(0, 1, true);
    village.run_for_ms(20 * SECOND_MS);
    village.vote(0, 1, false);
    village.run_for_ms(3 * SECOND_MS);
    village.assert_admitted_on_time(1, &village.admission(1));
}

#[test]
fn newcomer_sees_each_vote_and_votes_itself_two_rounds_after_it_is_in() {
    for seed in ["a", "b", "c", "d", "e"] {
        let mut village = JoiningNetwork::running(seed, 4, 1);
        village.ask_to_join(4);
        for voter in 0..3 {
            let told = village.admission(4);
            let counts = (told.yes.len(), usize::from(told.needed), told.waits_for.len());
            assert_eq!((told.stage, counts), (JoinStage::Waiting, (voter, 3 - voter, 4 - voter)));
            village.vote(voter, 4, true);
            village.run_for_ms(5 * SECOND_MS);
        }
        village.assert_admitted_on_time(4, &village.admission(4));
        assert_eq!(village.wait_for_voter_count(5), Round(8), "seed {seed}");
    }
}

#[test]
fn no_of_one_voter_in_four_is_only_its_own_and_a_second_one_declines() {
    let mut village = JoiningNetwork::running("no", 4, 1);
    // The newcomer reaches only the first founder, which has to pass the others' answers on.
    village.world.switch_off(4);
    (1..4).for_each(|host| village.world.hosts[host].router = Router::Ordinary);
    village.world.start_at(4, village.world.now);
    village.run_for_ms(20 * SECOND_MS);
    assert_eq!(village.node(4).ready_peers().len(), 1);
    let invitation = village.ask_to_join(4);
    village.send_invitation_request(1, InvitationRequest::Decline(invitation.key));
    let told = village.admission(4);
    assert_eq!(
        (told.stage, told.no, told.needed),
        (JoinStage::Waiting, vec![village.address_text(1)], 3)
    );
    village.send_invitation_request(2, InvitationRequest::Decline(invitation.key));
    assert_eq!(village.health(4), (Health::Degraded, "join_declined".to_owned()));
    village.world.restart(0, SECOND_MS);
    village.run_for_ms(2 * ROUND_MS);
    assert_eq!(
        (village.admission(4).stage, village.admission(4).no.len()),
        (JoinStage::Declined, 2)
    );
    village.vote(2, 4, true);
    village.run_for_ms(5 * SECOND_MS);
    assert_eq!((village.admission(4).stage, village.admission(4).needed), (JoinStage::Waiting, 2));
}

#[test]
fn revocation_is_told_after_restarts_and_only_to_its_newcomer_until_that_asks_again() {
    let mut village = JoiningNetwork::running("revoked", 1, 2);
    let invitation = village.ask_to_join(1);
    village.send_invitation_request(0, InvitationRequest::Revoke(vec![invitation]));
    (0..2).for_each(|host| village.world.restart(host, SECOND_MS));
    village.run_for_ms(2 * ROUND_MS);
    let told = village.admission(1);
    assert_eq!((told.revoked, told.no), (true, vec![village.address_text(0)]));
    assert_eq!(village.health(1), (Health::Degraded, "join_declined".to_owned()));
    assert_eq!(village.health(2), (Health::Starting, "join_not_asked".to_owned()));
    village.ask_to_join(1);
    assert_eq!(village.health(1), (Health::Starting, "join_waiting".to_owned()));
}

#[test]
fn request_that_nobody_decides_on_is_told_as_expired() {
    let mut village = JoiningNetwork::running("expired", 1, 1);
    village.ask_to_join(1);
    (0..2).for_each(|host| village.world.switch_off(host));
    village.run_for_ms(15 * DAY_MS);
    (0..2).for_each(|host| village.world.start_at(host, village.world.now));
    village.run_for_ms(3 * ROUND_MS);
    assert_eq!(village.health(1), (Health::Degraded, "join_expired".to_owned()));
}

#[test]
fn no_time_is_promised_while_too_few_voters_run() {
    let mut village = JoiningNetwork::running("few", 4, 2);
    // Votes at the end of a round share the ballots of the next. Its seal admits one newcomer, and
    // the other has to wait.
    village.world.run_until(village.world.round_start_time(7) - 5 * SECOND_MS);
    for host in 4..6 {
        (0..3).for_each(|voter| village.vote(voter, host, true));
    }
    village.world.run_until(village.world.round_start_time(8) + 20 * SECOND_MS);
    let second = (4..6).find(|host| village.node(*host).own_admission().is_some()).unwrap();
    assert!(village.admission(second).expected_at.is_some());
    (2..4).for_each(|host| village.world.switch_off(host));
    village.run_for_ms(5 * ROUND_MS);
    let told = village.admission(second);
    assert_eq!((told.stage, told.expected_at), (JoinStage::Accepted, None));
}

#[test]
fn newcomer_does_not_believe_a_stranger_and_knows_nothing_without_members() {
    let mut village = JoiningNetwork::running("stranger", 1, 2);
    // The stranger repeats to the newcomer what the founder has told it.
    let reports: Rc<RefCell<Vec<Rc<PeerMessage>>>> = Rc::default();
    let seen = reports.clone();
    village.world.event_observer = Some(Box::new(move |event| {
        for output in event.outputs {
            if let Output::Send { message, .. } = output
                && matches!(**message, PeerMessage::JoinProgress(JoinMessage::Report(_)))
            {
                seen.borrow_mut().push(message.clone());
            }
        }
    }));
    village.ask_to_join(2);
    let message = reports.borrow().last().expect("it was told that it waits").clone();
    let mut network = Network::clone(&village.world.participants.network);
    network.peers.push(HostPort::Ip(village.world.hosts[1].endpoint));
    village.world.hosts[2].network = Some(Rc::new(network));
    village.world.switch_off(0);
    village.world.restart(2, SECOND_MS);
    village.run_for_ms(2 * ROUND_MS);
    let peers = village.node(2).ready_peers();
    assert_eq!(peers.len(), 1);
    village.world.apply_outputs(2, vec![Output::Send { peers, message }]);
    village.run_for_ms(3 * SECOND_MS);
    assert_eq!(village.admission(1).stage, JoinStage::Unknown);
}
