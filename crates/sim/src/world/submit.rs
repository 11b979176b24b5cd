//! Requests that simulated clients and operators make: test reports, writes and votes.

use hypernode_core::contract::event::{Answer, Input, Request, RequestId, WriteRequest};
use hypernode_core::types::clock::Round;
use hypernode_core::types::decision::Decision;
use hypernode_core::types::member_test::{Outcome, TestReport, TestRole};
use hypernode_core::types::name::Name;
use hypernode_core::types::network::{Parameter, Setting, Source};
use hypernode_core::types::rng::Rng;
use hypernode_core::types::tx::{Body, Tx};

use super::{Task, World};
use crate::participants::Participants;

/// The id of each request whose client waits for the answer.
pub(super) const BLOCKING_REQUEST: RequestId = RequestId(u64::MAX);

impl World {
    /// A client of some host submits made-up reports on that host's tests of a round. If the client
    /// is faster than the node with its own reports, they get into the chain. So the figures are
    /// compared for all that the two sides of a test can say.
    pub(super) fn submit_random_reports(&mut self, round: Round, draw: u64) {
        let mut rng = Rng::from_text(&draw.to_string());
        let host = rng.index(self.participants.nodes);
        self.submit_reports(host, round, |_| {
            let outcome = [Outcome::Passed, Outcome::Failed, Outcome::Absent][rng.index(3)];
            let took_ms = u16::try_from(rng.below(600)).expect("small");
            if rng.one_in(4) { None } else { Some((outcome, took_ms)) }
        });
    }

    /// A client submits reports on the tests of its host in a round. `say` gives the outcome and
    /// the time of each, or leaves it out.
    pub(crate) fn submit_reports(
        &mut self,
        host: usize,
        round: Round,
        mut say: impl FnMut(TestRole) -> Option<(Outcome, u16)>,
    ) {
        let Some(tip) = self.honest_tip() else { return };
        let Some(plan) = self.checks.oracle.draw(&tip.hash, round) else { return };
        let Participants { network, keys, verifier, .. } = &*self.participants;
        let address = network.address_of(&keys[host].public());
        let tests = plan.all_tests().filter(|(id, _)| plan.takes_part_in_test(&address, *id));
        let reports = tests.filter_map(|(id, test)| {
            let role = if test.tester == address { TestRole::Tester } else { TestRole::Tested };
            let (outcome, took_ms) = say(role)?;
            Some(TestReport { test: id, outcome, took_ms })
        });
        if plan.tests.is_empty() {
            return;
        }
        let tx =
            Tx::sign(round, Body::TestReports(reports.collect()), &keys[host], network, verifier);
        self.send_request(host, round, Request::Submit(Box::new(tx)));
    }

    /// The operator of a host votes on a decision, or takes a vote back.
    pub(crate) fn vote(&mut self, host: usize, round: Round, decision: Decision, is_for: bool) {
        self.send_request(host, round, Request::Vote { decision, is_for });
    }

    /// The operator of a host votes for a value of a parameter.
    pub(crate) fn vote_on_setting(&mut self, host: usize, round: Round, setting: Setting) {
        self.vote(host, round, Decision::Set(setting), true);
    }

    /// The operator of a host votes for the switch. If the node is down or has rules 1, the operator
    /// tries again a slot later.
    pub(crate) fn vote_on_switch(&mut self, host: usize) {
        let is_ready = self.hosts[host]
            .node()
            .is_some_and(|node| node.sealed_state().rule_set().has_rules_2());
        if is_ready && let Some(round) = self.round() {
            self.send_request(host, round, Request::Upgrade { is_for: true });
        } else {
            let again = self.now + self.participants.network.clock.slot_ms;
            self.schedule_task(again, Task::VoteOnSwitch(host));
        }
    }

    /// The operator of a host votes for a change that disturbs no run: a new name of a member, or
    /// slightly smaller blocks where the ledger decides on the members. Nearly all agree on it.
    pub(crate) fn vote_on_a_detail(&mut self, host: usize, round: Round, draw: u64) {
        let founders = &self.participants.network.founders;
        let about = usize::try_from(round.0).expect("few rounds") % founders.len();
        let member = self.participants.network.address_of(&founders[about].public_key);
        let version = round.0 + u64::from(draw.is_multiple_of(8));
        let name = Name::parse(&format!("host-{about}-{version}")).expect("short and plain");
        let decision = match self.participants.network.source {
            Source::Members => Decision::Admit { member, name, weight: founders[about].weight },
            Source::Ledger => {
                let parameter = Parameter::MessagesMax.number();
                Decision::Set(Setting { parameter, value: 900 + version % 100 })
            }
        };
        let is_for = draw % 16 != 1;
        self.vote(host, round, decision, is_for);
    }

    /// Writes `count` records with distinct texts through a host.
    pub(crate) fn write_texts(&mut self, host: usize, round: Round, count: usize) {
        for _ in 0..count {
            self.write_padded(host, round, 0);
        }
    }

    /// Writes one record through a host, with its text padded to `bytes`.
    pub(crate) fn write_padded(&mut self, host: usize, round: Round, bytes: usize) {
        let id = RequestId(self.request_rounds.len() as u64);
        let content = format!("{:bytes$}", format!("host {host}, text {}", id.0));
        self.write_request_texts.insert(id, content.clone());
        let write = WriteRequest { topic: "sim".to_owned(), content, number: None, key: None };
        self.send_request(host, round, Request::Write(Box::new(write)));
    }

    /// Sends a request to a host's node. Returns `None` unless the node answers at once.
    pub(crate) fn request_blocking(&mut self, host: usize, request: Request) -> Option<Answer> {
        self.hosts[host].node()?;
        self.deliver(host, Input::Request { id: BLOCKING_REQUEST, request }, 0);
        self.blocking_answer.take()
    }

    pub(crate) fn send_request(&mut self, host: usize, round: Round, request: Request) {
        let id = RequestId(self.request_rounds.len() as u64);
        self.request_rounds.push(round);
        self.deliver(host, Input::Request { id, request }, 0);
    }
}
