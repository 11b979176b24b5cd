//! Counts the figures of the members (`figures.rs`) from the blocks since the last seal
//! (`docs/protocol.md` §16, §17).

use std::collections::BTreeSet;
use std::rc::Rc;

use crate::rules::figures::{Figures, MemberFigures};
use crate::rules::plan::Plan;
use crate::rules::test_results::{RoundTestReports, TestResult};
use crate::types::address::Address;
use crate::types::clock::Round;
use crate::types::header::Header;
use crate::types::key::PublicKey;
use crate::types::network::{Network, TestKind};
use crate::types::tx::{Body, Tx};

/// Updates the members' performance figures with each block since the last seal.
#[derive(Debug, Clone)]
pub(crate) struct FigureCounter {
    rounds_counted: u64,
    /// Sorted by address. A tree would take twice the memory.
    members: Vec<MemberFigures>,
    /// The present round, and who was heard in it.
    round: Round,
    active_this_round: BTreeSet<PublicKey>,
    /// The test reports in the blocks of the current round.
    test_reports: Option<RoundTestReports>,
}

/// One addition to a member's figures at the end of a round. Their order does not matter.
#[derive(Debug, Clone, Copy)]
enum Credit {
    Heard { weight: u64 },
    Tested(TestKind, TestResult),
    DisputedAsTester,
}

impl Credit {
    fn add_to(self, member: &mut MemberFigures) {
        match self {
            Credit::Heard { weight } => {
                member.rounds += 1;
                member.shares += weight;
            }
            Credit::Tested(kind, TestResult::Passed { took_ms }) => {
                member.tests.passed += 1;
                if kind == TestKind::Ping {
                    member.tests.add_ping(took_ms);
                }
            }
            Credit::Tested(_, TestResult::Failed) => member.tests.failed += 1,
            Credit::Tested(_, TestResult::Disputed) => member.tests.disputed += 1,
            Credit::DisputedAsTester => member.tests.disputed_as_tester += 1,
        }
    }
}

impl FigureCounter {
    /// Starts from the figures of the last seal, whose block is of `round`.
    pub(crate) fn new(last: &Figures, round: Round) -> FigureCounter {
        FigureCounter {
            rounds_counted: last.rounds,
            members: last.members.clone(),
            round,
            active_this_round: BTreeSet::new(),
            test_reports: None,
        }
    }

    /// Called before the first block of a round, with the plans of this round and of the round
    /// before. `weight_of` gives the weights of members, which are needed to finish the last round.
    pub(crate) fn begin_round(
        &mut self,
        plan: &Plan,
        plan_before: Rc<Plan>,
        network: &Network,
        weight_of: impl Fn(&Address) -> u64,
    ) {
        self.end_round(network, weight_of);
        self.round = plan.round;
        self.test_reports = Some(RoundTestReports::new(plan_before));
        self.rounds_counted += 1;
        for juror in plan.jurors.iter().take(network.clock.slots as usize) {
            self.member(*juror).slots += 1;
        }
    }

    /// Finishes the last round and begins one that is not a beat, whose blocks are not counted.
    pub(crate) fn skip_round(
        &mut self,
        round: Round,
        network: &Network,
        weight_of: impl Fn(&Address) -> u64,
    ) {
        self.end_round(network, weight_of);
        self.round = round;
    }

    /// Counts a juror's first block in a slot of the current round. Only forging slots earn credit.
    pub(crate) fn count_block(&mut self, header: &Header, network: &Network) {
        // The forger gets its counters even if this block earns no credit.
        let forger = self.member(network.address_of(&header.forger));
        if network.clock.is_forging(header.slot) {
            forger.blocks += 1;
        }
        self.active_this_round.insert(header.forger);
    }

    /// Counts a member as heard in the current round.
    pub(crate) fn count_as_heard(&mut self, member: PublicKey) {
        self.active_this_round.insert(member);
    }

    /// Counts the test reports among the messages of any block of the current round.
    pub(crate) fn count_test_reports(&mut self, messages: &[Tx], network: &Network) {
        let Some(reports) = &mut self.test_reports else { return };
        for message in messages {
            if let Body::TestReports(list) = &message.body {
                reports.add(&message.sender_address(network), list);
            }
        }
    }

    /// The figures that these members would have if the current round ended now.
    pub(crate) fn current_figures(
        &self,
        network: &Network,
        weight_of: impl Fn(&Address) -> u64,
        members: impl Iterator<Item = Address>,
    ) -> Figures {
        let mut credits = self.credits_of_round(network, weight_of);
        credits.sort_unstable_by_key(|(address, _)| *address);
        let mut addresses: Vec<Address> = members.collect();
        addresses.sort_unstable();

        let mut members = Vec::with_capacity(addresses.len());
        for address in addresses {
            let mut figures = self.counted(address);
            let first = credits.partition_point(|(member, _)| *member < address);
            for (_, credit) in credits[first..].iter().take_while(|(member, _)| *member == address)
            {
                credit.add_to(&mut figures);
            }
            members.push(figures);
        }
        Figures { rounds: self.rounds_counted, members }
    }

    fn end_round(&mut self, network: &Network, weight_of: impl Fn(&Address) -> u64) {
        for (address, credit) in self.credits_of_round(network, weight_of) {
            credit.add_to(self.member(address));
        }
        self.active_this_round.clear();
        self.test_reports = None;
    }

    /// What the end of the current round adds to the figures, and to whose.
    fn credits_of_round(
        &self,
        network: &Network,
        weight_of: impl Fn(&Address) -> u64,
    ) -> Vec<(Address, Credit)> {
        let mut credits = Vec::new();
        for key in &self.active_this_round {
            let address = network.address_of(key);
            credits.push((address, Credit::Heard { weight: weight_of(&address) }));
        }
        for (test, result) in self.test_reports.iter().flat_map(RoundTestReports::results) {
            credits.push((test.tested, Credit::Tested(test.kind, result)));
            if result == TestResult::Disputed {
                credits.push((test.tester, Credit::DisputedAsTester));
            }
        }
        credits
    }

    fn counted(&self, address: Address) -> MemberFigures {
        match self.members.binary_search_by(|member| member.address.cmp(&address)) {
            Ok(at) => self.members[at],
            Err(_) => MemberFigures::new(address, self.round),
        }
    }

    fn member(&mut self, address: Address) -> &mut MemberFigures {
        let at = match self.members.binary_search_by(|member| member.address.cmp(&address)) {
            Ok(at) => at,
            Err(at) => {
                self.members.insert(at, MemberFigures::new(address, self.round));
                at
            }
        };
        &mut self.members[at]
    }
}
