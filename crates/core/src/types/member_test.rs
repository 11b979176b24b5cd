//! What members send when they test each other: questions and answers between the two, and reports
//! for the chain (`docs/protocol.md` §17).

use serde::{Deserialize, Serialize};

use super::clock::{Round, Slot};

/// The most test reports in one message, which is then about as long as the longest record.
pub const REPORTS_MAX: usize = 128;
/// The length of the answer in a bandwidth test. No answer is longer.
pub const BANDWIDTH_BYTES: usize = 32 * 1024;

/// Names a test in the plan of a round.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TestId {
    pub slot: Slot,
    /// The position of the test among those of its slot.
    pub index: u32,
}

/// The two sides of a test.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum TestRole {
    Tester,
    Tested,
}

/// What the two sides of a test send each other. Nothing of it is signed: the connection proves who
/// is speaking.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TestMessage {
    Question(Question),
    /// The answer to the question with this nonce.
    Answer {
        nonce: u64,
        answer: TestAnswer,
    },
}

/// What the tester asks. The kind of the test is in the plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Question {
    pub round: Round,
    pub test: TestId,
    /// A random number that goes into the answer, so that nobody can prepare answers in advance.
    pub nonce: u64,
    /// The block of the chain or of the PoW ledger that the test is about; 0 for ping and
    /// bandwidth.
    pub height: u64,
}

/// What the tested member answers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TestAnswer {
    /// A hash, or [`BANDWIDTH_BYTES`] bytes in a bandwidth test.
    Solution(Vec<u8>),
    /// The member does not have the block.
    Missing,
    /// The member declines a bandwidth test to save traffic, or a sample of a ledger that it lacks.
    Declined,
}

/// How a test went, according to one of its two sides. The plan says which side the sender was.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestReport {
    pub test: TestId,
    pub outcome: Outcome,
    /// The time from question to answer, as the tester has measured it; otherwise 0.
    pub took_ms: u16,
}

/// What one side says about a test.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// From the tester: the answer was right. From the tested member: it answered without a fault.
    Passed,
    /// From the tester: the answer was wrong. From the tested member: it lacked the data.
    Failed,
    /// From the tester: no answer came. From the tested member: no question came.
    Absent,
}

/// Whether one message may hold these reports: 1 to [`REPORTS_MAX`] of them, in the order of the
/// plan, and no test twice.
pub fn is_report_list(reports: &[TestReport]) -> bool {
    (1..=REPORTS_MAX).contains(&reports.len())
        && reports.is_sorted_by(|one, next| one.test < next.test)
}
