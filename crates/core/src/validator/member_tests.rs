//! Runs the tests between members in which this node takes part, on either side
//! (`docs/protocol.md` §17).
//!
//! A heartbeat shows that a member's key signs. It does not show that others can reach the member,
//! or that it can deliver the chain. So the plan of each round says who tests whom in each slot.
//! One test goes like this:
//!
//! 1. The slot begins. If the two are not connected, both dial, so that one closed port does not
//!    spoil the test.
//! 2. When the block of the slot has had time to spread, the tester sends a question. The tested
//!    member answers it from its own data, and the tester compares that with the answer from its
//!    data ([`MemberTestInputs::compute_answer`]).
//! 3. The slot ends. Each side notes how the test went.
//! 4. In the next round each side sends all its notes in one message, beside its heartbeat.
//!
//! Tests must not become a way to keep a node busy. So we answer only the member that the plan
//! names, only during the slot, and only twice.
//!
//! Nothing here is kept on disk. A node that restarts loses its reports on that round, so for these
//! tests only the word of its testers counts. How the reports of the two sides become one result is
//! in `rules/test_results.rs`.
//!
//! There are five kinds of tests. A *ping* asks for nothing, and *bandwidth* for a long answer.
//! *Tip* is about a new block, a *chain sample* about any sealed block with its messages, and a
//! *ledger sample* about a block of the PoW ledger.
//!
//! Bandwidth tests take at most 1.6 MB a day, and nothing on a metered line. Their time is
//! reported, but enters no figure.

use std::collections::BTreeMap;

use crate::blocks::chain::Chain;
use crate::coin::registry::ledger::LedgerFollower;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::pruned::Floor;
use crate::contract::tables::{self, DbView, Table};
use crate::p2p::peers::{Peer, Peers};
use crate::types::address::Address;
use crate::types::clock::{Height, Monotonic, Round, Slot, Timestamp};
use crate::types::hash::{Hash, hash};
use crate::types::member_test::{
    BANDWIDTH_BYTES, Outcome, Question, REPORTS_MAX, TestAnswer, TestId, TestMessage, TestReport,
    TestRole,
};
use crate::types::message::PeerMessage;
use crate::types::network::TestKind;
use crate::types::point::{Point, SealRef};
use crate::types::rng::Rng;

/// The tester asks when this percentage of the slot has passed. The block is forged at 10 %, and
/// clocks differ a little.
const ASK_AT_SLOT_PERCENT: u64 = 30;
/// The tester repeats an unanswered question when this percentage of the slot has passed. The
/// connection may have ended, or the slot had not begun by the other member's clock.
const ASK_AGAIN_AT_SLOT_PERCENT: u64 = 70;
/// How many questions one test may have.
const QUESTIONS_PER_TEST_MAX: u8 = 2;
/// A node sends the data of a bandwidth test at most once in this time, and receives it as seldom.
/// With short slots the plan has thousands of such tests in a day.
const BANDWIDTH_TEST_INTERVAL_MS: u64 = 60 * 60_000;
/// A ledger sample is drawn from this many blocks up to the cut-off height of the round. Every node
/// with a ledger remembers these.
const LEDGER_SAMPLE_WINDOW_BLOCKS: u64 = 1_000;

/// Our tests of the present slot, and our reports on earlier ones.
pub(crate) struct MemberTests {
    own_address: Address,
    /// A secret that is hashed again for each question. From one stream of `Rng`, the tested member
    /// could work out our next questions.
    question_seed: Hash,
    slot: Option<CurrentTestSlot>,
    running: Vec<RunningTest>,
    /// Our reports on this round and the one before. They are kept by round and by anchor, the seal
    /// from which the plan was drawn: a fork with another anchor has other tests.
    reports: BTreeMap<(Round, SealRef), BTreeMap<(TestRole, TestId), TestReport>>,
    /// When we may next ask for the data of a bandwidth test. On a metered connection, never.
    next_download_test_at: Monotonic,
    next_upload_test_at: Monotonic,
}

/// The slot whose tests are running.
#[derive(Clone, Copy)]
struct CurrentTestSlot {
    round: Round,
    anchor: SealRef,
    start: Timestamp,
    ask_at: Timestamp,
    ask_again_at: Timestamp,
    end: Timestamp,
    /// Whether we were running before it was time to ask. If not, we do not report the other side
    /// as absent.
    was_running_at_ask_time: bool,
}

struct RunningTest {
    id: TestId,
    kind: TestKind,
    /// Whether we are the tester or the tested member.
    role: TestRole,
    partner: Address,
    /// How many questions we have asked or answered.
    question_count: u8,
    /// The question whose answer we are waiting for.
    asked: Option<OpenQuestion>,
    report: Option<TestReport>,
    /// Whether we are the tester and cannot run the test. We then do not report on it.
    is_skipped: bool,
    /// Whether it is a ledger sample that a member without a ledger may decline.
    is_optional_sample: bool,
}

struct OpenQuestion {
    peer: PeerId,
    nonce: u64,
    asked_at: Monotonic,
    expected_answer: Vec<u8>,
}

/// The data of this node that tests are about.
#[derive(Clone, Copy)]
pub(crate) struct MemberTestInputs<'a> {
    pub chain: &'a Chain,
    pub ledger: &'a LedgerFollower,
}

impl MemberTests {
    /// Starts without tests. If `is_metered`, the node takes part in no bandwidth test.
    pub(crate) fn new(own_address: Address, is_metered: bool, question_seed: Hash) -> MemberTests {
        let first = Monotonic(if is_metered { u64::MAX } else { 0 });
        MemberTests {
            own_address,
            question_seed,
            slot: None,
            running: Vec::new(),
            reports: BTreeMap::new(),
            next_download_test_at: first,
            next_upload_test_at: first,
        }
    }

    /// The members with which we have a test in the present slot.
    pub(crate) fn partners(&self) -> impl Iterator<Item = &Address> {
        self.running.iter().map(|test| &test.partner)
    }

    /// When the next questions are due, or else when the slot ends. `None` in a slot without a
    /// test of ours: in a round with tests, the duties wake the node for each slot.
    pub(crate) fn due(&self, now: Timestamp) -> Option<Timestamp> {
        let slot = self.slot.filter(|_| !self.running.is_empty())?;
        let questions = self.running.iter().filter_map(|test| test.next_question_at(&slot));
        Some(questions.filter(|at| *at > now).min().unwrap_or(slot.end))
    }

    /// If another slot has begun, ends the tests of the last one and looks up the new ones. Returns
    /// whether our partners may have changed.
    pub(crate) fn advance_slot(
        &mut self,
        now: Timestamp,
        peers: &Peers,
        data: MemberTestInputs<'_>,
    ) -> bool {
        if self.slot.is_some_and(|slot| (slot.start..slot.end).contains(&now)) {
            return false;
        }
        self.end_slot(now, peers);

        let clock = data.chain.network().clock;
        let Some((round, slot)) = clock.at(now) else { return false };
        self.reports.retain(|(of, _), _| *of == round || of.next() == round);

        let (start, end) = (clock.start_of(round, slot), clock.end_of(round, slot));
        let [ask_at, ask_again_at] = [ASK_AT_SLOT_PERCENT, ASK_AGAIN_AT_SLOT_PERCENT]
            .map(|percent| start.plus(clock.slot_ms * percent / 100));
        let (anchor, was_running_at_ask_time) = (data.chain.anchor_of(round).seal, now < ask_at);
        self.slot = Some(CurrentTestSlot {
            round,
            anchor,
            start,
            ask_at,
            ask_again_at,
            end,
            was_running_at_ask_time,
        });
        self.running = self.own_tests(round, slot, data);
        true
    }

    /// Sends the questions that are due, to those tested members that are connected.
    pub(crate) fn send_due_questions(
        &mut self,
        ctx: &mut EventContext,
        peers: &Peers,
        data: MemberTestInputs<'_>,
    ) {
        let Some(slot) = self.slot else { return };
        for test in &mut self.running {
            if test.next_question_at(&slot).is_none_or(|at| ctx.now.wall < at) {
                continue;
            }

            let is_download = test.kind == TestKind::Bandwidth;
            if is_download && ctx.now.mono < self.next_download_test_at {
                test.is_skipped = true;
                continue;
            }
            let Some(peer) = peers.all().find(|it| it.address == Some(test.partner)) else {
                continue;
            };

            self.question_seed = hash("next question", &[&self.question_seed.0]);
            let mut rng = Rng::new(&self.question_seed);
            let nonce = rng.next_u64();
            let floor = Floor::of(&ctx.db).height.max(peer.has_blocks_from.unwrap_or_default());
            let prepared = data
                .choose_question_height(test.kind, slot.round, floor, &mut rng)
                .and_then(|height| {
                    let question = Question { round: slot.round, test: test.id, nonce, height };
                    Some((
                        question,
                        data.compute_answer(test.kind, &question, &test.partner, &ctx.db)?,
                    ))
                });
            let Some((question, expected_answer)) = prepared else {
                test.is_skipped = true;
                continue;
            };

            if is_download {
                self.next_download_test_at = ctx.now.mono.plus(BANDWIDTH_TEST_INTERVAL_MS);
            }
            test.question_count += 1;
            test.asked = Some(OpenQuestion {
                peer: peer.id,
                nonce,
                asked_at: ctx.now.mono,
                expected_answer,
            });
            ctx.out.send(peer.id, PeerMessage::Test(TestMessage::Question(question)));
        }
    }

    /// Answers a question, if the plan says that this peer tests us now. Other questions are
    /// ignored without blame: an honest peer on another fork may have another plan.
    pub(crate) fn answer(
        &mut self,
        ctx: &mut EventContext,
        from: &Peer,
        question: &Question,
        data: MemberTestInputs<'_>,
    ) {
        let is_of_round = self.slot.is_some_and(|slot| slot.round == question.round);
        let Some(test) = self.running.iter_mut().find(|it| it.id == question.test) else { return };
        let is_from_tester = test.role == TestRole::Tested && from.address == Some(test.partner);
        if !is_of_round || !is_from_tester || test.question_count >= QUESTIONS_PER_TEST_MAX {
            return;
        }

        test.question_count += 1;
        let is_upload = test.kind == TestKind::Bandwidth;
        let has_no_ledger = test.is_optional_sample && data.ledger.tip().is_none();
        let answer = if has_no_ledger || is_upload && ctx.now.mono < self.next_upload_test_at {
            TestAnswer::Declined
        } else {
            if is_upload {
                self.next_upload_test_at = ctx.now.mono.plus(BANDWIDTH_TEST_INTERVAL_MS);
            }
            data.compute_answer(test.kind, question, &self.own_address, &ctx.db)
                .map_or(TestAnswer::Missing, TestAnswer::Solution)
        };

        // In the tested member's report, `Passed` only means that it admits no fault.
        let has_failed =
            answer == TestAnswer::Missing && data.is_own_fault(test.kind, question, &ctx.db);
        let outcome = if has_failed { Outcome::Failed } else { Outcome::Passed };
        test.report = Some(TestReport { test: test.id, outcome, took_ms: 0 });
        ctx.out.send(
            from.id,
            PeerMessage::Test(TestMessage::Answer { nonce: question.nonce, answer }),
        );
    }

    /// Judges the answer to one of our questions. Only the first answer counts.
    pub(crate) fn check_answer(
        &mut self,
        now: Monotonic,
        from: PeerId,
        nonce: u64,
        answer: &TestAnswer,
    ) {
        for test in &mut self.running {
            let Some(asked) = test.asked.take_if(|it| (it.peer, it.nonce) == (from, nonce)) else {
                continue;
            };

            if *answer == TestAnswer::Declined && test.kind == TestKind::Bandwidth {
                // No data has come, so we may ask somebody else.
                (test.is_skipped, self.next_download_test_at) = (true, now);
                continue;
            }
            if *answer == TestAnswer::Declined && test.is_optional_sample {
                test.is_skipped = true;
                continue;
            }

            let is_right = *answer == TestAnswer::Solution(asked.expected_answer);
            let outcome = if is_right { Outcome::Passed } else { Outcome::Failed };
            let took_ms = u16::try_from(now.since(asked.asked_at)).unwrap_or(u16::MAX);
            test.report = Some(TestReport { test: test.id, outcome, took_ms });
        }
    }

    /// Removes and returns our reports on a round with this anchor, as many as fit in one message.
    pub(crate) fn take_reports(
        &mut self,
        round: Round,
        anchor: SealRef,
    ) -> Option<Vec<TestReport>> {
        let reports = self.reports.remove(&(round, anchor))?;
        // Reports in which we are the tested member sort last, and have priority: without ours, the
        // tester's accusation stands.
        let mut kept: Vec<TestReport> = reports.into_values().rev().take(REPORTS_MAX).collect();
        kept.sort_by_key(|report| report.test);
        Some(kept)
    }

    /// The tests of a slot in which we are the tester or the tested member.
    fn own_tests(&self, round: Round, slot: Slot, data: MemberTestInputs<'_>) -> Vec<RunningTest> {
        let plan = data.chain.plan(round);
        let own = plan.tests_of(slot).filter_map(|(id, test)| {
            let role = plan.role_in(id, &self.own_address)?;
            let partner = if role == TestRole::Tester { test.tested } else { test.tester };
            let kind = test.kind;
            Some(RunningTest {
                id,
                kind,
                role,
                partner,
                question_count: 0,
                asked: None,
                report: None,
                is_skipped: false,
                is_optional_sample: kind == TestKind::LedgerSample
                    && data.chain.network().may_decline_ledger_samples(),
            })
        });
        own.collect()
    }

    /// Keeps the reports on the tests of the slot that is over.
    fn end_slot(&mut self, now: Timestamp, peers: &Peers) {
        let Some(slot) = self.slot.take() else { return };
        // Silence is the other side's fault only if we were listening: our uplink worked, our
        // process ran, and our clock did not jump.
        let grace_ms = slot.end.since(slot.start) / 4;
        let ends_in_time = (slot.end..slot.end.plus(grace_ms)).contains(&now);
        let is_online = peers.ready().any(|peer| peer.masternode);
        let was_listening = slot.was_running_at_ask_time && ends_in_time && is_online;
        for test in self.running.drain(..).filter(|test| !test.is_skipped) {
            let absent = TestReport { test: test.id, outcome: Outcome::Absent, took_ms: 0 };
            if let Some(report) = test.report.or(was_listening.then_some(absent)) {
                self.reports
                    .entry((slot.round, slot.anchor))
                    .or_default()
                    .insert((test.role, test.id), report);
            }
        }
    }
}

impl RunningTest {
    /// When our next question is due, if there is to be one. The data of a bandwidth test is asked
    /// for only once.
    fn next_question_at(&self, slot: &CurrentTestSlot) -> Option<Timestamp> {
        let is_open = self.role == TestRole::Tester && self.report.is_none() && !self.is_skipped;
        let most = if self.kind == TestKind::Bandwidth { 1 } else { QUESTIONS_PER_TEST_MAX };
        let at = if self.question_count == 0 { slot.ask_at } else { slot.ask_again_at };
        (is_open && self.question_count < most).then_some(at)
    }
}

impl MemberTestInputs<'_> {
    /// Chooses the height for a question. `floor` is the height from which both sides have all
    /// blocks. `None` if there is no block to ask about.
    fn choose_question_height(
        &self,
        kind: TestKind,
        round: Round,
        floor: Height,
        rng: &mut Rng,
    ) -> Option<u64> {
        match kind {
            TestKind::Ping | TestKind::Bandwidth => Some(0),
            // The newest block may still be on its way to the other member.
            TestKind::Tip => {
                self.chain.tip().point.height.0.checked_sub(1).filter(|it| *it >= floor.0)
            }
            TestKind::ChainSample => {
                let sealed = self.sealed_height();
                // The lowest blocks of a node that prunes may be gone when the question arrives.
                let lowest =
                    if floor > Height(1) { floor.0.midpoint(sealed.max(floor.0)) } else { 1 };
                (sealed >= lowest).then(|| lowest + rng.below(sealed + 1 - lowest))
            }
            TestKind::LedgerSample => {
                let cutoff = self.ledger.cutoff_height(round).filter(|height| *height > 0)?;
                Some(cutoff - rng.below(cutoff.min(LEDGER_SAMPLE_WINDOW_BLOCKS)))
            }
        }
    }

    /// The right answer according to our data. `None` if we do not have the block. The address of
    /// the tested member goes into it, or that member could put the same question to somebody else
    /// and pass the answer on.
    fn compute_answer(
        &self,
        kind: TestKind,
        question: &Question,
        tested: &Address,
        db: &dyn DbView,
    ) -> Option<Vec<u8>> {
        let digest = |data: &[u8]| {
            hash("answer", &[&question.nonce.to_be_bytes(), &tested.0, data]).0.to_vec()
        };
        let height = Height(question.height);
        Some(match kind {
            TestKind::Ping => digest(&[]),
            TestKind::Bandwidth => digest(&[]).into_iter().cycle().take(BANDWIDTH_BYTES).collect(),
            TestKind::Tip => digest(&tables::main_hash(db, height)?.0.0),
            TestKind::ChainSample => {
                let point = Point { height, hash: tables::main_hash(db, height)? };
                let body = db.get(Table::Bodies, &tables::point_key(&point))?;
                digest(&[&point.hash.0.0, &body[..]].concat())
            }
            TestKind::LedgerSample => digest(&self.ledger.block_id(question.height)?.0),
        })
    }

    /// Whether it is our own fault that we cannot answer. We do not admit more than this, because a
    /// hostile tester can ask for a block that does not exist.
    fn is_own_fault(&self, kind: TestKind, question: &Question, db: &dyn DbView) -> bool {
        match kind {
            TestKind::ChainSample => {
                (Floor::of(db).height.0.max(1)..=self.sealed_height()).contains(&question.height)
            }
            TestKind::LedgerSample => self.ledger.cutoff_height(question.round).is_none(),
            TestKind::Ping | TestKind::Tip | TestKind::Bandwidth => false,
        }
    }

    fn sealed_height(&self) -> u64 {
        self.chain.sealed().checkpoint.height.0
    }
}
