//! Turns the reports of both sides of a test into one result (`docs/protocol.md` §17).
//!
//! Only two members see a test, and either may lie. If the tester were always believed, one hostile
//! member could make all others look broken. If the tested member were believed, nobody would ever
//! fail. So a test counts as failed only when the tested member does not contradict the tester: it
//! admits the failure, or says nothing, as a member does that is off. If it contradicts, the test
//! is *disputed*, and both get it in their figures. The rules cannot tell who is right. A single
//! liar stands out, because it is a side in every dispute.
//!
//! Why not reports in the heartbeat: a report is valid under one plan, a heartbeat on every fork.
//! Why not signed answers: a failing member would stay silent, which cannot be proven.
//!
//! What liars can do:
//!
//! - A tester that accuses everybody costs each of n members one test in n − 1, and has as many
//!   disputes as all others together.
//! - Two broken members that praise each other pass one test in n − 1.
//! - An accusation counts as failed where the other report is missing, as after a restart.
//! - Several members that ignore one victim leave it with more disputes than each of them.
//! - A member can fetch a sampled block from others: tests show delivery, not storage.
//! - False times cannot move the median beyond honest measurements while those are the majority.

use std::collections::BTreeMap;
use std::rc::Rc;

use crate::rules::plan::{Plan, Test};
use crate::types::address::Address;
use crate::types::member_test::{Outcome, TestId, TestReport, TestRole};

/// The result of a test, which follows from the reports of its two sides.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TestResult {
    Passed { took_ms: u16 },
    Failed,
    Disputed,
}

/// The reports on the tests of one round. All of them are in the blocks of the round after it.
#[derive(Debug, Clone)]
pub(crate) struct RoundTestReports {
    plan: Rc<Plan>,
    reports: BTreeMap<(TestId, TestRole), TestReport>,
}

impl RoundTestReports {
    pub(crate) fn new(plan: Rc<Plan>) -> RoundTestReports {
        RoundTestReports { plan, reports: BTreeMap::new() }
    }

    /// Adds the reports of one member.
    pub(crate) fn add(&mut self, sender: &Address, reports: &[TestReport]) {
        for report in reports {
            if let Some(role) = self.plan.role_in(report.test, sender) {
                self.reports.insert((report.test, role), *report);
            }
        }
    }

    /// The result of each test on which its tester has reported. The others count for nobody.
    pub(crate) fn results(&self) -> impl Iterator<Item = (&Test, TestResult)> {
        let of_testers = self.reports.iter().filter(|((_, role), _)| *role == TestRole::Tester);
        of_testers.filter_map(|((id, _), tester)| {
            let tested = self.reports.get(&(*id, TestRole::Tested)).map(|report| report.outcome);
            let result = match (tester.outcome, tested) {
                (Outcome::Passed, _) => TestResult::Passed { took_ms: tester.took_ms },
                (_, None | Some(Outcome::Failed)) => TestResult::Failed,
                (_, Some(Outcome::Passed | Outcome::Absent)) => TestResult::Disputed,
            };
            Some((self.plan.test(*id)?, result))
        })
    }
}
