//! The oracle's count of each member's rounds, blocks and tests, from the first round on
//! (`docs/protocol.md` §16).

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::rules::figures::{Figures, MemberFigures};
use hypernode_core::rules::sealed::SealedState;
use hypernode_core::types::address::Address;
use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::clock::{Round, Slot};
use hypernode_core::types::member_test::Outcome;
use hypernode_core::types::network::{Network, TestKind};

use super::heard::is_new_ledger_network;
use super::{CheckedBlock, ValidSeal, blocks_after_seal};

/// Computes the figures of all members on a chain. `seals` are the seals below its tip, from
/// genesis on. `after` are the members at the tip.
pub(crate) fn compute_member_figures(
    network: &Network,
    chain: &[&CheckedBlock],
    seals: &[&ValidSeal],
    after: &BTreeSet<Address>,
) -> Figures {
    let mut rounds = 0;
    let mut members = BTreeMap::new();
    for (at, before) in seals.iter().enumerate() {
        let blocks = blocks_after_seal(chain, seals, at);
        let numbers: BTreeSet<Round> =
            blocks.iter().filter(|block| block.is_in_beat_round).map(|block| block.round).collect();
        rounds += numbers.len() as u64;
        for number in numbers {
            let of_round = blocks.iter().filter(|block| block.round == number);
            let of_round: Vec<&CheckedBlock> = of_round.copied().collect();
            count_round(network, &of_round, &before.state, &mut members);
            count_tests(&of_round, &mut members);
        }
        // Each seal drops the figures of former members, and adds empty ones for new members.
        let next_members: BTreeSet<Address> = match seals.get(at + 1) {
            Some(next_seal) => {
                next_seal.state.figures.members.iter().map(|member| member.address).collect()
            }
            None => after.clone(),
        };
        members.retain(|address, _| next_members.contains(address));
        if let Some(last) = blocks.last() {
            for address in next_members {
                members.entry(address).or_insert(MemberFigures::new(address, last.round));
            }
        }
    }
    Figures { rounds, members: members.into_values().collect() }
}

/// Adds the blocks of one round to the members' figures.
fn count_round(
    network: &Network,
    blocks: &[&CheckedBlock],
    state: &SealedState,
    members: &mut BTreeMap<Address, MemberFigures>,
) {
    // A slot counts once, even if its juror has signed a second block after a proposer's.
    let forgers: BTreeMap<Slot, Address> = blocks
        .iter()
        .filter(|block| !block.is_marked && block.slot.0 < network.clock.slots)
        .map(|block| (block.slot, network.address_of(&block.forger)))
        .collect();
    let senders = blocks.iter().flat_map(|block| &block.senders).map(|key| network.address_of(key));
    let unmarked = blocks.iter().filter(|block| !block.is_marked);
    let heard: BTreeSet<Address> =
        senders.chain(unmarked.map(|block| network.address_of(&block.forger))).collect();
    let draw = blocks.iter().find_map(|block| block.draw.as_ref());
    let jurors: &[Address] = draw.map_or(&[], |draw| &draw.jurors);
    let jurors = &jurors[..jurors.len().min(network.clock.slots as usize)];
    let all: BTreeSet<Address> = heard.iter().chain(jurors).copied().collect();
    let leaving: &[Registered] = if is_new_ledger_network(network) { &[] } else { &state.leaving };
    for address in all {
        let registered =
            state.registry.iter().filter(|entry| !state.voids.contains(&entry.address));
        let mut entries = registered.chain(leaving);
        let weight = entries
            .find(|entry| entry.address == address)
            .map_or(0, |entry| u64::from(entry.weight));
        let entry = members.entry(address).or_insert(MemberFigures::new(address, blocks[0].round));
        let is_heard = heard.contains(&address);
        entry.rounds += u64::from(is_heard);
        entry.shares += if is_heard { weight } else { 0 };
        entry.slots += jurors.iter().filter(|juror| **juror == address).count() as u64;
        entry.blocks += forgers.values().filter(|forger| **forger == address).count() as u64;
    }
}

/// Adds the tests on which the blocks of a round report (§17).
fn count_tests(blocks: &[&CheckedBlock], members: &mut BTreeMap<Address, MemberFigures>) {
    let Some(draw) = &blocks[0].previous_round_draw else { return };
    let reports = blocks.iter().flat_map(|block| &block.reports);
    let said: BTreeMap<_, _> =
        reports.map(|(sender, report)| ((report.test, *sender), report)).collect();
    let round = blocks[0].round;
    for (id, test) in draw.all_tests() {
        let Some(tester) = said.get(&(id, test.tester)) else { continue };
        let is_denied =
            said.get(&(id, test.tested)).is_some_and(|report| report.outcome != Outcome::Failed);
        let tested =
            &mut members.entry(test.tested).or_insert(MemberFigures::new(test.tested, round)).tests;
        if tester.outcome == Outcome::Passed {
            tested.passed += 1;
            let exceeded = [5, 10, 20, 50, 100, 200, 500].iter().filter(|ms| tester.took_ms > **ms);
            tested.pings[exceeded.count()] += u64::from(test.kind == TestKind::Ping);
        } else if is_denied {
            tested.disputed += 1;
            let figures =
                members.entry(test.tester).or_insert(MemberFigures::new(test.tester, round));
            figures.tests.disputed_as_tester += 1;
        } else {
            tested.failed += 1;
        }
    }
}
