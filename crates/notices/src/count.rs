//! Adds up the answers to a poll.
//!
//! An answer weighs as much as its member's shares in the week before the poll, as a payout would
//! count them. So coins that are borrowed or bought for the poll gain nothing, and coins that move
//! to another node do not answer twice.
//!
//! A board can count a poll only if it has the shares of that week round by round. Such a board
//! also has all later records, and so all answers.

use std::collections::BTreeMap;

use hypernode_core::coin::registry::leavers::Departures;
use hypernode_core::contract::pruned;
use hypernode_core::contract::tables::{self, DbView};
use hypernode_core::node::Node;
use hypernode_core::records::filter::Filter;
use hypernode_core::search::record_search::{PageRequest, RecordSearch};
use hypernode_core::types::address::Address;
use hypernode_core::types::clock::{Height, Timestamp};
use hypernode_core::types::hash::BlockHash;
use hypernode_rewards::figures::{FigureDocument, FiguresDocument};

use crate::document::{AnswerState, PollResult};
use crate::notice::Notice;

/// How many of our own newest records about a poll are looked at, since some may be no answer.
const OWN_RECORDS_MAX: usize = 16;

/// The count of one poll, as far as the sealed chain was read.
#[derive(Debug, Clone)]
pub struct PollCount {
    /// One for each member and reward address. Invariant: sorted by member.
    stakes: Vec<Stake>,
    answer_count: usize,
    /// The answers are read up to this block.
    read_until: (Height, Option<BlockHash>),
    /// Set once no later block can have an answer that counts. Only our own stakes are kept then.
    final_result: Option<PollResult>,
}

/// What a member has earned for one reward address in the week, and its last answer.
#[derive(Debug, Clone, Copy)]
struct Stake {
    member: Address,
    /// A number that stands for the reward address. Stakes with equal addresses have equal numbers.
    payee: u16,
    shares: u32,
    answer: Option<u8>,
}

impl PollCount {
    /// The memory of a count for each member.
    pub const BYTES_PER_MEMBER: usize = size_of::<Stake>();

    /// Reads the weights. `None` if this board cannot count the poll, since it lacks that week.
    pub fn begin(
        db: &dyn DbView,
        node: &Node,
        notice: &Notice,
        departures: &mut Departures,
    ) -> Option<PollCount> {
        let poll = notice.poll.as_ref()?;
        let network = node.network();
        let (from, to) = poll.weighing_rounds(&network.clock);
        let ledger = node.ledger().registry();

        let week = FiguresDocument::read_with_leavers(db, network, ledger, from, to, departures)?;
        if !week.is_exact() {
            return None;
        }
        Some(PollCount::new(&week.into_payees(), network.prefix(), poll.answers.len()))
    }

    /// Whether the blocks that were read are still ours, and those after them have their records.
    /// Otherwise the count must begin again.
    pub fn can_go_on(&self, db: &dyn DbView) -> bool {
        let (height, hash) = self.read_until;
        let is_replaced = tables::main_hash(db, height).is_some_and(|main| Some(main) != hash);
        let missing_until = pruned::missing_records(db).map(|(until, _)| until);
        let gap = missing_until.max(pruned::records_evicted_below(db));
        !is_replaced && (self.final_result.is_some() || gap.is_none_or(|gap| gap <= height))
    }

    /// Whether the sealed chain has blocks that are still to be read.
    pub fn is_behind(&self, node: &Node) -> bool {
        self.final_result.is_none() && self.read_until.0 < node.sealed_height()
    }

    /// Reads the next answers, with a bound on the work.
    pub fn step(&mut self, db: &dyn DbView, node: &Node, notice: &Notice) {
        let filter = Filter { topic: Some(notice.answer_topic()), prefix: None, sender: None };
        let from = Some(self.read_until.0.next());
        let page =
            RecordSearch::new(db, node, &filter).search_forward(from, PageRequest::default());

        for record in page.records.iter().filter(|record| record.sealed) {
            let answer = record.timestamp.and_then(|at| notice.read_answer(&record.content, at));
            if let Some(answer) = answer {
                self.set_answer(node.network().address_of(&record.sender), answer);
            }
        }

        let height = page.searched.to.min(node.sealed_height());
        self.read_until = (height, tables::main_hash(db, height));
        // All later blocks are of later rounds.
        let next_round =
            node.network().clock.start_of(node.sealed_state().round.next(), Default::default());
        if height == node.sealed_height() && next_round >= notice.ends_at {
            self.final_result = Some(PollResult { is_final: true, ..self.result() });
            self.stakes = self
                .stakes
                .iter()
                .filter(|stake| stake.member == node.address())
                .copied()
                .collect();
        }
    }

    /// What our own member's answer weighs.
    pub fn shares_of(&self, member: &Address) -> u64 {
        self.stakes
            .iter()
            .filter(|stake| stake.member == *member)
            .map(|stake| u64::from(stake.shares))
            .sum()
    }

    /// The sums of the answers that were read.
    pub fn result(&self) -> PollResult {
        if let Some(result) = &self.final_result {
            return result.clone();
        }

        let mut shares = vec![0; self.answer_count];
        let mut by_payee: BTreeMap<u16, u64> = BTreeMap::new();
        let mut members = Vec::new();
        for stake in &self.stakes {
            let Some(answer) = stake.answer else { continue };
            shares[usize::from(answer)] += u64::from(stake.shares);
            *by_payee.entry(stake.payee).or_default() += u64::from(stake.shares);
            members.push(stake.member);
        }
        members.dedup();

        PollResult {
            shares,
            all_shares: self.stakes.iter().map(|stake| u64::from(stake.shares)).sum(),
            members: members.len(),
            largest_payee_shares: by_payee.into_values().max().unwrap_or(0),
            is_final: false,
        }
    }

    fn new(payees: &[FigureDocument], address_prefix: u8, answer_count: usize) -> PollCount {
        let mut numbers = BTreeMap::new();
        let mut stakes = Vec::new();
        for figure in payees.iter().filter(|figure| figure.shares > 0) {
            let next_number = numbers.len().try_into().unwrap_or(u16::MAX);
            let payee = *numbers.entry(&figure.reward).or_insert(next_number);
            let member = Address::parse(&figure.address, address_prefix)
                .expect("the figures were made of addresses");
            let shares = figure.shares.try_into().unwrap_or(u32::MAX);
            stakes.push(Stake { member, payee, shares, answer: None });
        }

        stakes.sort_by_key(|stake| stake.member);
        stakes.shrink_to_fit();
        PollCount { stakes, answer_count, read_until: (Height(0), None), final_result: None }
    }

    fn set_answer(&mut self, member: Address, answer: usize) {
        let first = self.stakes.partition_point(|stake| stake.member < member);
        for stake in self.stakes[first..].iter_mut().take_while(|stake| stake.member == member) {
            stake.answer = answer.try_into().ok();
        }
    }
}

/// This node's answers to a poll.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct OwnAnswer {
    /// The index of the last answer that counts, or that still can.
    pub index: Option<usize>,
    /// How far the very last answer has come.
    pub state: Option<AnswerState>,
}

/// Looks for this node's answers, also for those that are not sealed yet.
pub fn find_own_answer(db: &dyn DbView, node: &Node, notice: &Notice, now: Timestamp) -> OwnAnswer {
    let topic = notice.answer_topic();
    let filter = Filter { topic: Some(topic), prefix: None, sender: Some(node.address()) };
    let search = RecordSearch::new(db, node, &filter);
    let (mut records, _) = search.read_newest(Height(1), Height(u64::MAX - 1), OWN_RECORDS_MAX);
    records.extend(search.list_waiting());
    records.sort_by_key(|record| record.number);

    let mut own = OwnAnswer::default();
    for record in records {
        own.add(notice, &record.content, record.timestamp, record.sealed, now);
    }
    own
}

impl OwnAnswer {
    /// Takes the next record, with the time of its block if it has one.
    fn add(
        &mut self,
        poll: &Notice,
        content: &str,
        block_at: Option<Timestamp>,
        is_sealed: bool,
        now: Timestamp,
    ) {
        let Some(index) = poll.read_answer(content, Timestamp(0)) else { return };
        if block_at.unwrap_or(now) >= poll.ends_at {
            self.state = Some(AnswerState::Late);
            return;
        }

        self.index = Some(index);
        self.state = Some(match block_at {
            None => AnswerState::Saved,
            Some(_) if is_sealed => AnswerState::Sealed,
            Some(_) => AnswerState::InBlock,
        });
    }
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::key::SecretKey;

    use super::*;
    use crate::notice::tests::{day, poll};

    fn member(number: u8) -> Address {
        Address::of(&SecretKey::from_seed([number; 32]).public(), 0x19)
    }

    fn count_among(payees: &[(u8, &str, u64)]) -> PollCount {
        let payee = |(number, reward, shares): &(u8, &str, u64)| {
            let figures = serde_json::json!({
                "address": member(*number).to_string(), "reward": reward, "shares": shares,
                "rounds": 1, "of_rounds": 1, "slots": 0, "blocks": 0, "tests_passed": 0,
                "tests_failed": 0, "tests_disputed": 0, "tests_disputed_as_tester": 0,
            });
            serde_json::from_value(figures).unwrap()
        };
        PollCount::new(&Vec::from_iter(payees.iter().map(payee)), 0x19, 2)
    }

    #[test]
    fn last_answer_counts_with_the_members_shares_and_a_newcomers_with_none() {
        let mut count = count_among(&[(1, "a", 168), (2, "b", 504), (3, "c", 100)]);
        for (number, answer) in [(1, 0), (2, 0), (2, 1), (9, 0)] {
            count.set_answer(member(number), answer);
        }

        let PollResult { shares, all_shares, members, .. } = count.result();
        assert_eq!((shares, all_shares, members), (vec![168, 504], 772, 2));
    }

    #[test]
    fn answer_that_no_block_took_in_time_is_late_and_leaves_the_one_before() {
        let mut own = OwnAnswer::default();
        own.add(&poll(), "1", Some(day(19)), true, day(21));
        assert_eq!(own, OwnAnswer { index: Some(0), state: Some(AnswerState::Sealed) });

        for block_at in [None, Some(day(20))] {
            own.add(&poll(), "2", block_at, false, day(21));
            assert_eq!(own, OwnAnswer { index: Some(0), state: Some(AnswerState::Late) });
        }
    }

    #[test]
    fn largest_part_adds_up_the_nodes_of_one_reward_address_that_have_answered() {
        // Member 3 has changed its reward address in the week.
        let mut count =
            count_among(&[(1, "a", 50), (2, "b", 70), (3, "a", 30), (3, "c", 9), (4, "b", 99)]);
        for (number, answer) in [(1, 0), (2, 0), (3, 1)] {
            count.set_answer(member(number), answer);
        }

        let PollResult { shares, members, largest_payee_shares, .. } = count.result();
        assert_eq!((shares, members, largest_payee_shares), (vec![120, 39], 3, 80));
        assert_eq!(count.shares_of(&member(3)), 39);
    }
}
