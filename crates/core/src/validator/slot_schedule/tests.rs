//! When we forge, and each reason why not.

use std::rc::Rc;

use super::SlotSchedule;
use crate::blocks::chain::Chain;
use crate::blocks::mempool::Mempool;
use crate::contract::event::{Output, PeerId};
use crate::contract::event_context::EventContext;
use crate::contract::note::{ClockDistrust, MissReason, Note};
use crate::fixture::{self, ChainBuilder, Disk};
use crate::p2p::peers::{Peers, Target};
use crate::types::clock::{Height, Monotonic, Now, Round, SealIndex, Slot, Timestamp};
use crate::types::evidence::Evidence;
use crate::types::hash::{BlockHash, Hash};
use crate::types::message::Tip;
use crate::types::point::Point;
use crate::types::sign::SignState;
use crate::types::tx::Body;
use crate::validator::evidence::EvidenceKeeper;
use crate::validator::forging::{ForgeInputs, ForgedBlock};

const SLOT_MS: u64 = 10_000;
/// Start of round 3.
const START: u64 = 3 * 20 * SLOT_MS;

struct Fixture {
    builder: ChainBuilder,
    disk: Disk,
    chain: Chain,
    peers: Peers,
    mempool: Mempool,
    evidence: EvidenceKeeper,
    duty: SlotSchedule,
    signed: SignState,
    distrust: Option<ClockDistrust>,
    signing_blocked: Option<MissReason>,
    settled: bool,
}

impl Fixture {
    /// The only founder, juror of every slot, on a network with these changes.
    fn new(edits: &[(&str, &str)]) -> Fixture {
        Fixture::among(1, edits)
    }

    fn among(founders: u8, edits: &[(&str, &str)]) -> Fixture {
        let slots = [("slot_seconds = 180", "slot_seconds = 10")];
        let edits: Vec<_> = slots.iter().chain(edits).copied().collect();
        let builder = ChainBuilder::new(fixture::coin_network(founders, &edits));
        let disk = Disk::default();
        Fixture {
            duty: open(&builder, 0, &disk),
            chain: builder.chain(&disk),
            peers: builder.peers(),
            mempool: Mempool::default(),
            evidence: EvidenceKeeper::default(),
            signed: SignState::default(),
            distrust: None,
            signing_blocked: None,
            settled: true,
            builder,
            disk,
        }
    }

    /// Runs `SlotSchedule::tick` once. If that forges a block, stores it and updates the sign state.
    fn tick(&mut self, ms: u64) -> (Option<ForgedBlock>, Vec<Output>) {
        let disk = self.disk.clone();
        let mut ctx = fixture::event_context(&self.builder.network, START + ms, &disk);
        let inputs = ForgeInputs {
            may_forge_without_peers: false,
            network: &self.builder.network,
            chain: &self.chain,
            peers: &self.peers,
            mempool: &self.mempool,
            evidence: &self.evidence,
            verifier: &self.builder.verifier,
            key: &fixture::key(1),
            distrust: self.distrust,
            signing_blocked: self.signing_blocked,
            is_voting: false,
            has_run_for_a_slot: self.settled,
        };
        let forged = self.duty.tick(&mut ctx, &inputs, &self.signed);
        if let Some(forged) = &forged {
            self.join(&mut ctx, &forged.block);
            self.duty.record_forged(&mut ctx, forged, true);
        }
        let EventContext { db, mut out, .. } = ctx;
        let outputs = out.take(db.into_batch());
        for output in &outputs {
            if let Output::Guard(record) = output {
                self.signed = self.signed.admit(*record).expect("nothing is signed twice");
            } else if let Output::Persist(batch) = output {
                self.disk.write(batch.clone());
            }
        }
        (forged, outputs)
    }

    fn join(&mut self, ctx: &mut EventContext, block: &crate::types::block::Block) {
        self.chain.add_header(ctx.now, Rc::new(block.header.clone()), false, &ctx.db);
        let added = self.chain.add_body(&block.header.hash(), &block.messages, &mut ctx.db);
        added.expect("it is ours");
        self.chain.advance(&mut ctx.db, &mut ctx.budget);
    }

    fn missed(&mut self, ms: u64) -> Option<MissReason> {
        let (forged, outputs) = self.tick(ms);
        assert!(forged.is_none());
        outputs.iter().find_map(|output| {
            if let Output::Note(Note::SlotMissed { why, .. }) = output { Some(*why) } else { None }
        })
    }

    /// Lets a slot pass without changes, and returns why it was missed.
    fn miss_reason(&mut self) -> Option<MissReason> {
        for percent in (0..80).step_by(5) {
            assert_eq!(self.missed(percent * SLOT_MS / 100), None, "{percent} %");
        }
        self.missed(SLOT_MS * 80 / 100)
    }

    /// Founder `number` is connected and shows a tip, ours or another.
    fn peer(&mut self, number: u8, shares: bool) {
        let mut ctx = fixture::event_context(&self.builder.network, START, &self.disk);
        let id = u64::from(number);
        assert!(self.builder.connect(&mut self.peers, &mut ctx, id, number, true));
        let other = Point { height: Height(1), hash: BlockHash(Hash([1; 32])) };
        let point = if shares { self.chain.tip().point } else { other };
        let seal = self.chain.certified_seal();
        let tip = Tip { point, round: Round(0), slot: Slot(0), weight: 0, seal, forger: None };
        self.peers.peer_mut(PeerId(id)).expect("connected").tip = Some(tip);
    }
}

fn open(builder: &ChainBuilder, ms: u64, disk: &Disk) -> SlotSchedule {
    let now = fixture::event_context(&builder.network, START + ms, disk).now;
    SlotSchedule::open(builder.address(&fixture::key(1)), &builder.network, now, disk)
}

#[test]
fn block_is_forged_once_between_10_and_80_percent_of_the_slot() {
    for (ms, forges) in [(999, false), (1_000, true), (7_999, true), (8_000, false)] {
        let mut test = Fixture::new(&[]);
        assert_eq!(test.tick(ms).0.is_some(), forges, "{ms}");
        assert!(test.tick(ms + 1).0.is_none() || ms == 999, "{ms}: once");
    }
    let mut test = Fixture::new(&[]);
    test.tick(0);
    let wall = |test: &Fixture, ms| Timestamp(test.builder.network.clock.origin.0 + START + ms);
    assert_eq!(test.duty.due_in_ms(wall(&test, 0)), 1_000);
    let (forged, outputs) = test.tick(1_000);
    assert_eq!(forged.expect("its time").block.header.header.slot, Slot(0));
    assert!(matches!(outputs[..2], [Output::Guard(_), Output::Persist(_)]), "before all else");
    test.tick(1_001);
    assert_eq!(test.duty.due_in_ms(wall(&test, 1_001)), SLOT_MS - 1_001, "the next slot");
    assert!(test.tick(SLOT_MS + 1_000).0.is_some());
    for slot in [19, 20] {
        // The seal slot, and then the next round.
        assert_eq!(test.tick(slot * SLOT_MS + 1_000).0.is_some(), slot == 20);
    }
}

/// Puts one masternode on our dial list.
fn dial(test: &mut Fixture) {
    let endpoint = test.builder.network.founders[0].endpoint;
    test.peers.set_targets(
        vec![Target::at(fixture::key(2).public(), endpoint)],
        Vec::new(),
        Monotonic(0),
    );
}

#[test]
fn one_member_of_three_cannot_delay_the_others_by_showing_another_tip() {
    // Five founders, so that this one cannot seal alone. Two of the others are on its dial list.
    let mut test = Fixture::among(5, &[]);
    let list = [2, 3].map(|it| Target::at(fixture::key(it).public(), None));
    test.peers.set_targets(list.to_vec(), Vec::new(), Monotonic(0));
    test.peer(2, false);
    assert!(test.tick(1_000).0.is_none());
    test.peer(3, true);
    assert!(test.tick(1_001).0.is_some());
}

#[test]
fn started_node_forges_when_connected_or_when_there_is_nobody_to_dial() {
    for (targets, connected, settled, forges) in [
        (false, false, false, true),
        (true, false, false, false),
        (true, true, false, true),
        (true, false, true, true),
    ] {
        // Whoever has nobody to dial needs no peers, whatever the network asks for.
        let peers_min = [("forge_peers_min = 0", "forge_peers_min = 4")];
        let mut test = Fixture::among(1, if targets { &[] } else { &peers_min });
        test.settled = settled;
        if targets {
            dial(&mut test);
        }
        if connected {
            test.peer(2, true);
        }
        let forged = test.tick(1_000).0.is_some();
        assert_eq!(forged, forges, "{targets} {connected} {settled}");
    }
    // There are other members, although we know no address of theirs.
    let mut test = Fixture::among(1, &[]);
    test.settled = false;
    test.peers.set_targets(
        vec![Target::at(fixture::key(2).public(), None)],
        Vec::new(),
        Monotonic(0),
    );
    assert!(test.tick(1_000).0.is_none());
}

#[test]
fn founder_who_seals_alone_forges_when_the_others_are_gone_or_behind() {
    let peers_min = [("forge_peers_min = 0", "forge_peers_min = 1")];
    let mut test = Fixture::among(1, &peers_min);
    test.settled = true;
    dial(&mut test);
    assert!(test.tick(1_000).0.is_some(), "nobody is connected");
    let mut test = Fixture::among(1, &peers_min);
    share_tip(&mut test, 1);
    assert!(test.tick(1_000).0.is_some(), "most others have another tip");
}

/// A test case: changes to the network, the number of founders, the setup, and the expected reason
/// for the miss.
type Case =
    (&'static str, &'static [(&'static str, &'static str)], u8, fn(&mut Fixture), MissReason);

#[test]
fn each_reason_keeps_the_node_from_forging() {
    let cases: [Case; 7] = [
        ("peers", &[("forge_peers_min = 0", "forge_peers_min = 1")], 5, dial, MissReason::Peers),
        ("messages", &[("messages_min = 0", "messages_min = 1")], 1, |_| {}, MissReason::Messages),
        ("senders", &[("senders_min = 0", "senders_min = 1")], 1, |_| {}, MissReason::Messages),
        (
            "unsynchronised",
            &[],
            1,
            |test| test.distrust = Some(ClockDistrust::Unsynchronised),
            MissReason::Clock(ClockDistrust::Unsynchronised),
        ),
        (
            "stepped",
            &[],
            1,
            |test| test.distrust = Some(ClockDistrust::Stepped),
            MissReason::Clock(ClockDistrust::Stepped),
        ),
        ("a seal without its block", &[], 1, behind, MissReason::Behind),
        ("a block of a later slot", &[], 1, taken, MissReason::SlotTaken),
    ];
    for (name, edits, founders, arrange, expected) in cases {
        let mut test = Fixture::among(founders, edits);
        arrange(&mut test);
        if founders > 1 {
            let slot = own_slot(&test);
            let view_ms = u64::from(slot.0) * SLOT_MS;
            assert_eq!(test.missed(view_ms + 1_000), None, "{name}");
            assert_eq!(test.missed(view_ms + 8_000), Some(expected), "{name}");
        } else {
            assert_eq!(test.miss_reason(), Some(expected), "{name}");
        }
        assert_eq!(test.duty.status(Timestamp(0), &test.builder.network, &test.chain).missed, 1);
    }
}

#[test]
fn other_tips_hold_a_juror_up_in_the_first_half_of_its_slot_only() {
    let all_must_share = [("forge_peers_min = 0", "forge_peers_min = 4")];
    for (edits, sharing) in [(&[][..], 1), (&all_must_share, 3)] {
        let mut test = Fixture::among(5, edits);
        share_tip(&mut test, sharing);
        let start = u64::from(own_slot(&test).0) * SLOT_MS;
        assert!(test.tick(start + 4_999).0.is_none(), "{sharing}");
        assert!(test.tick(start + 5_000).0.is_some(), "{sharing}");
    }
}

fn own_slot(test: &Fixture) -> Slot {
    let (plan, own) = (test.builder.plan(Round(3)), test.builder.address(&fixture::key(1)));
    (0..19).map(Slot).find(|slot| plan.juror(*slot) == Some(&own)).expect("one of nineteen")
}

/// Of our dial list, this many share our tip, and the rest does not.
fn share_tip(test: &mut Fixture, sharing: u8) {
    let list = (2..=5)
        .map(|it| Target::at(fixture::key(it).public(), Some(fixture::endpoint(it))))
        .collect();
    test.peers.set_targets(list, Vec::new(), Monotonic(u64::MAX));
    (0..4).for_each(|index| test.peer(2 + index, index < sharing));
}

fn behind(test: &mut Fixture) {
    let mut seal = test.chain.sealed().checkpoint;
    (seal.index, seal.height, seal.block) = (SealIndex(1), Height(1), BlockHash(Hash([1; 32])));
    test.chain.certified(&seal, &test.disk);
}

fn behind_since(test: &mut Fixture, ms: u64) {
    let block = test.builder.line(test.chain.tip(), 0, 1, 1).remove(0);
    let disk = test.disk.clone();
    let ctx = fixture::event_context(&test.builder.network, START + ms, &disk);
    test.chain.add_header(ctx.now, Rc::new(block.header), false, &ctx.db);
}

fn taken(test: &mut Fixture) {
    // Forged by ourselves with another clock, a slot later.
    let block = test.builder.line(test.chain.tip(), 3 * 19 + 1, 1, 1).remove(0);
    let disk = test.disk.clone();
    let mut ctx = fixture::event_context(&test.builder.network, START + SLOT_MS, &disk);
    test.join(&mut ctx, &block);
    test.disk.write(ctx.db.into_batch());
}

#[test]
fn forging_is_tried_again_without_any_other_event() {
    let mut test = Fixture::new(&[]);
    behind_since(&mut test, 2_000);
    // The header's body never arrives. In the second half of our slot we stop waiting for it,
    // however new it is.
    let mut ms = 0;
    let mut forged = None;
    while forged.is_none() && ms < 3 * SLOT_MS {
        forged = test.tick(ms).0;
        let wall = Timestamp(test.builder.network.clock.origin.0 + START + ms);
        ms += test.duty.due_in_ms(wall).max(1);
    }
    let header = forged.expect("in the same slot").block.header.header;
    assert_eq!(header.slot, Slot(0));
    let half = Timestamp(test.builder.network.clock.origin.0 + START + SLOT_MS / 2);
    assert!(header.timestamp >= half, "{:?}", header.timestamp);
}

#[test]
fn restarted_node_signs_no_second_block_for_the_slot() {
    for persisted in [true, false] {
        let mut test = Fixture::new(&[]);
        let before = test.disk.clone();
        assert!(test.tick(1_000).0.is_some());
        if !persisted {
            // The node crashed right after it had written the sign state.
            test.disk = before;
            test.chain = test.builder.chain(&test.disk);
        }
        test.duty = open(&test.builder, 2_000, &test.disk);
        let tx = test.builder.heartbeat(&fixture::key(1), Round(3), 1);
        test.mempool.left(&vec![tx].into());
        let missed = test.missed(2_000);
        assert_eq!(missed, (!persisted).then_some(MissReason::AlreadySigned));
        assert_eq!(test.duty.refused_signature_count(), u64::from(!persisted));
        assert_eq!(test.missed(3_000), None, "it is done with");
        test.duty = open(&test.builder, 4_000, &test.disk);
        assert_eq!(test.missed(4_000), None, "also after one more restart");
        assert!(test.tick(SLOT_MS + 1_000).0.is_some(), "the next slot is ours as ever");
    }
}

#[test]
fn evidence_goes_into_the_next_own_block_once() {
    let mut test = Fixture::new(&[]);
    let offender = fixture::key(1);
    let sign = |ms| {
        let mut header = test.builder.header(Round(2));
        (header.forger, header.timestamp) = (offender.public(), header.timestamp.plus(ms));
        header.sign(&offender, &test.builder.network, &test.builder.verifier)
    };
    let evidence = Evidence::of_blocks(&sign(1), &sign(2)).expect("they differ");
    let disk = test.disk.clone();
    let mut ctx = fixture::event_context(&test.builder.network, START, &disk);
    assert!(test.evidence.keep(&mut ctx, evidence.clone()));
    let messages = |forged: Option<ForgedBlock>| {
        let ForgedBlock { block, rejected_txs, .. } = forged.expect("its time");
        assert_eq!(rejected_txs, []);
        block.messages.into_iter().map(|tx| tx.body).collect::<Vec<_>>()
    };
    let first = messages(test.tick(1_000).0);
    assert_eq!(first, [Body::Equivocation(Box::new(evidence))]);
    assert_eq!(messages(test.tick(SLOT_MS + 1_000).0), [], "the chain has it");
}

#[test]
fn node_forges_again_at_once_after_its_clock_was_a_day_ahead() {
    let mut test = Fixture::new(&[]);
    let day = 24 * 3_600_000;
    assert!(test.tick(1_000).0.is_some());
    test.distrust = Some(ClockDistrust::Stepped);
    assert_eq!(test.missed(day + 2_000), None);
    let missed = test.missed(3_000);
    assert_eq!(missed, Some(MissReason::Clock(ClockDistrust::Stepped)), "of that slot");
    test.distrust = None;
    assert_eq!(test.missed(4_000), None, "forged in before");
    test.duty = open(&test.builder, 5_000, &test.disk);
    assert!(test.tick(SLOT_MS + 1_000).0.is_some(), "the next slot");
}

#[test]
fn heartbeat_is_sent_once_at_the_beginning_of_each_round() {
    let test = Fixture::new(&[]);
    let network = &test.builder.network;
    let mut duty = open(&test.builder, 0, &test.disk);
    for round in 3..6 {
        let sent: Vec<u64> = (0..20 * SLOT_MS)
            .step_by(50)
            .filter(|ms| {
                let wall = network.clock.start_of(Round(round), Slot(0)).plus(*ms);
                let now = Now { wall, mono: Monotonic(0), synchronised: true };
                !duty.has_sent_heartbeat(Round(round))
                    && duty.take_due_heartbeat(now, Round(round), network, false)
            })
            .collect();
        assert_eq!(sent.len(), 1, "round {round}");
        assert!(sent[0] <= SLOT_MS * 8 / 100, "in time for the first block");
    }
}

#[test]
fn slots_that_pass_while_the_process_is_stopped_count_as_missed() {
    let mut test = Fixture::new(&[]);
    assert!(test.tick(1_000).0.is_some());
    let (forged, outputs) = test.tick(4 * SLOT_MS + 1_000);
    let passed = outputs.iter().filter_map(|output| {
        let Output::Note(Note::SlotMissed { slot, why, .. }) = output else { return None };
        Some((slot.0, *why))
    });
    let why = MissReason::NotRunning;
    assert_eq!(passed.collect::<Vec<_>>(), [(1, why), (2, why), (3, why)]);
    assert!(forged.is_some(), "the present one is not");
    assert_eq!(test.duty.slots_missed, 3);
}

#[test]
fn slots_that_the_clock_skipped_are_forged_when_their_time_comes() {
    let mut test = Fixture::new(&[]);
    assert!(test.tick(1_000).0.is_some());
    let day = 24 * 3_600_000;
    // Nothing tells the node that its clock is wrong.
    assert_eq!(test.missed(day + 9_000), Some(MissReason::NotRunning));
    assert!(test.tick(SLOT_MS + 1_000).0.is_some());
}

#[test]
fn slot_missed_by_a_clock_known_to_be_ahead_is_forged_when_its_time_comes() {
    let mut test = Fixture::new(&[]);
    test.distrust = Some(ClockDistrust::AheadOfPeers);
    let why = Some(MissReason::Clock(ClockDistrust::AheadOfPeers));
    assert_eq!(test.missed(3 * SLOT_MS + 1_000), None);
    assert_eq!(test.missed(3 * SLOT_MS + SLOT_MS * 80 / 100), why);
    test.distrust = None;
    // The clock is set back by less than a slot, so that it shows the same slot again.
    assert!(test.tick(3 * SLOT_MS + 1_000).0.is_some());
    assert_eq!(test.missed(3 * SLOT_MS + 2_000), None, "and not twice");
}
