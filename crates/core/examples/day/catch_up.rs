//! A member fetches a day of sealed rounds, in which all members ran and passed their tests.
//!
//! To simulate that day would take an hour. So the chain is built with the members' keys, and the
//! peers only answer requests from it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;

use hypernode_core::contract::event::{Input, Output, PeerId};
use hypernode_core::rules::beacon::commitment_to;
use hypernode_core::rules::plan::{Plan, Plans};
use hypernode_core::rules::sealed::Anchor;
use hypernode_core::rules::sealed_state_builder::SealedStateBuilder;
use hypernode_core::rules::state::ChainState;
use hypernode_core::rules::validity::{IdentifiedTx, Parent, Rules};
use hypernode_core::types::address::Address;
use hypernode_core::types::block::{Block, genesis};
use hypernode_core::types::clock::{Round, SealIndex, Slot, Timestamp};
use hypernode_core::types::codec;
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::member_test::{Outcome, TestReport};
use hypernode_core::types::message::{HEADERS_MAX, Hello, PeerMessage, SEALS_BYTES_MAX, Tip};
use hypernode_core::types::point::Point;
use hypernode_core::types::seal::Seal;
use hypernode_core::types::tx::{Body, Tx};

use crate::coin::{Coin, numbered_hash};
use crate::member::{MEASURED, Member};
use crate::recording::{Recording, length};

const ROUNDS: u64 = 24;
const ROUND_TRIP_MS: u64 = 160;

#[derive(Default)]
struct Day {
    blocks: Vec<Block>,
    seals: Vec<Seal>,
}

pub fn record(count: usize) -> Recording {
    let coin = Coin::new(count);
    let (day, clock) = (Day::build(&coin), coin.network.clock);
    let start = ROUNDS * clock.round_ms();
    let mut member = Member::start(&coin, MEASURED, start);
    let (mut recording, mut now) = (Recording::new(count, start, start), start);
    let mut answers: VecDeque<(u64, Input)> = VecDeque::new();
    while member.node.sealed_height().0 < day.blocks.len() as u64 {
        assert!(now < start + clock.slot_ms, "the member does not catch up");
        let mut input = Input::Wake;
        now = member.next_wake();
        if answers.front().is_some_and(|(time, _)| *time < now) {
            (now, input) = answers.pop_front().expect("it has a time");
            recording.add(now, &input);
        }
        for output in member.step(now, input) {
            let events = day.react(&coin, output, clock.origin.plus(now));
            answers.extend(events.into_iter().map(|it| (now + ROUND_TRIP_MS, it)));
        }
    }
    recording.ending(now + 1, &member)
}

impl Day {
    fn build(coin: &Coin) -> Day {
        let (network, mut day) = (&*coin.network, Day::default());
        let mut sealed = Rc::new(Anchor::genesis(network));
        let plans = Plans::new(coin.network.clone(), sealed.clone());
        let rules = Rules { network, plans: &plans, verifier: &coin.verifier };
        let mut state = ChainState::genesis(&sealed);
        let mut parent =
            Parent { point: genesis(network), at: None, seal: sealed.seal, anchor: sealed.seal };
        let mut plan_before = plans.of(&sealed, Round(0));
        for round in (0..ROUNDS).map(Round) {
            let anchor = parent.anchor_of(round);
            let plan = plans.at(&anchor, round).expect("its seal was added");
            let mut waiting = messages(coin, round, &plan_before);
            let mut builder = SealedStateBuilder::new(sealed.clone());
            builder.begin_round(network, &plan, std::mem::replace(&mut plan_before, plan.clone()));
            for (slot, juror) in (0..).map(Slot).zip(&plan.jurors) {
                let (time, key) = (network.clock.start_of(round, slot), coin.key_of(juror));
                let built = rules.build_block(&parent, &state, waiting.drain(..), time, key);
                let (block, refused) = built.expect("the juror may forge");
                assert_eq!(refused, []);
                let (header, point) = (&block.header.header, block.header.point());
                state.apply(header, &block.messages);
                builder.apply(network, &point.hash, header, &block.messages);
                parent = Parent { point, at: Some((round, slot)), seal: header.seal, anchor };
                day.blocks.push(block);
            }
            let next = builder.build(network, None);
            let checkpoint =
                next.checkpoint(SealIndex(round.0 + 1), parent.point.height, parent.point.hash);
            let certificate = coin.certify(checkpoint, &sealed.state.voters);
            day.seals.push(Seal { certificate, registry: None, voters: None });
            sealed = Rc::new(Anchor::new(checkpoint, next));
            plans.add(sealed.clone());
        }
        day
    }

    /// What the peers do about an output of the member.
    fn react(&self, coin: &Coin, output: Output, now: Timestamp) -> Vec<Input> {
        if let Output::Dial { endpoint } = output {
            let index = coin.member_at(endpoint);
            let (peer, channel) = (PeerId(index as u64), numbered_hash("channel", index as u64));
            let id = coin.network.id();
            let hello = Hello::sign(&coin.keys[index], &id, (&channel, false), &coin.verifier);
            return vec![
                Input::Connected { peer, endpoint, dialled: true, channel },
                received(peer, PeerMessage::Hello(hello)),
                received(peer, PeerMessage::Tip(self.tip())),
            ];
        }
        let Output::Send { peers, message } = output else { return Vec::new() };
        let Some(answer) = self.answer(&message, now) else { return Vec::new() };
        peers.into_iter().map(|peer| received(peer, answer.clone())).collect()
    }

    fn answer(&self, question: &PeerMessage, now: Timestamp) -> Option<PeerMessage> {
        let position = |number: u64| usize::try_from(number).expect("it is small");
        Some(match *question {
            PeerMessage::Ping { nonce } => PeerMessage::Pong { nonce, clock: now },
            PeerMessage::Find { request, ref locator } => {
                PeerMessage::Intersect { request, point: locator[0] }
            }
            PeerMessage::WantHeaders { request, above } => {
                let blocks = self.blocks[position(above.height.0)..].iter().take(HEADERS_MAX);
                PeerMessage::Headers {
                    request,
                    headers: blocks.map(|it| it.header.clone()).collect(),
                }
            }
            PeerMessage::WantBodies { request, ref points } => {
                let body = |at: &Point| self.blocks[position(at.height.0 - 1)].messages.clone();
                PeerMessage::Bodies { request, bodies: points.iter().map(body).collect() }
            }
            PeerMessage::WantSeals { request, after } => {
                let fitting = SEALS_BYTES_MAX / codec::encode(&self.seals[0]).len() - 1;
                let seals = self.seals[position(after.0)..].iter().take(fitting);
                PeerMessage::Seals { request, seals: seals.cloned().collect() }
            }
            _ => return None,
        })
    }

    fn tip(&self) -> Tip {
        let headers = self.blocks.iter().map(|block| &block.header.header);
        let forgers: BTreeSet<_> = headers.map(|it| (it.round, it.forger)).collect();
        let last = &self.blocks.last().expect("a day has blocks").header;
        Tip {
            point: last.point(),
            round: last.header.round,
            slot: last.header.slot,
            weight: forgers.len() as u64,
            seal: self.seals.last().expect("a day has seals").certificate.checkpoint.seal(),
            forger: None,
        }
    }
}

/// The heartbeats of a round, and the reports on the tests of the round before.
fn messages(coin: &Coin, round: Round, before: &Plan) -> Vec<IdentifiedTx> {
    let sign = |round: Round, body: Body, key: &SecretKey| {
        let tx = Tx::sign(round, body, key, &coin.network, &coin.verifier);
        IdentifiedTx { id: tx.id(), tx }
    };
    let mut reports: BTreeMap<Address, Vec<TestReport>> = BTreeMap::new();
    let slots = if before.round < round { coin.network.clock.slots } else { 0 };
    for (id, test) in (0..slots).flat_map(|slot| before.tests_of(Slot(slot))) {
        for member in [test.tester, test.tested] {
            let report = TestReport { test: id, outcome: Outcome::Passed, took_ms: 0 };
            reports.entry(member).or_default().push(report);
        }
    }
    let reports = reports
        .into_iter()
        .map(|(member, list)| sign(before.round, Body::TestReports(list), coin.key_of(&member)));
    let heartbeats = coin.keys.iter().map(|key| {
        let commitment = commitment_to(&key.secret_of(&coin.network.id(), round.next().next()));
        sign(round, Body::Heartbeat { version: 1, commitment, seal_tag: 1 }, key)
    });
    heartbeats.chain(reports).collect()
}

fn received(peer: PeerId, message: PeerMessage) -> Input {
    Input::Received { peer, bytes: length(&message.to_frame()), message: Rc::new(message) }
}
