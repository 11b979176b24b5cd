//! The oracle's draw of a round's jurors and tests (`docs/protocol.md` §6). It simply makes and
//! sorts all tickets.

use std::collections::BTreeSet;

use hypernode_core::rules::sealed::SealedState;
use hypernode_core::types::address::Address;
use hypernode_core::types::clock::{Round, Slot};
use hypernode_core::types::hash::{Hash, hash};
use hypernode_core::types::member_test::TestId;
use hypernode_core::types::network::{Network, Source, TestKind};

/// A planned test of one member by another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PlannedTest {
    pub tester: Address,
    pub tested: Address,
    pub kind: TestKind,
}

/// The jurors and tests that are drawn for a round.
#[derive(Debug, Clone)]
pub(crate) struct RoundDraw {
    /// The juror of each slot. Empty if no member is active.
    pub jurors: Vec<Address>,
    pub tests: Vec<Vec<PlannedTest>>,
    pub beat_rounds: u64,
}

impl RoundDraw {
    /// Everything drawn for a round from the state of its anchor.
    pub(crate) fn new(network: &Network, state: &SealedState, round: Round) -> RoundDraw {
        let jurors = draw_jurors(network, state, round);
        let beat_rounds = super::beats::rounds_per_beat(network, state);
        let mut tests = Vec::new();
        if (round.0 + 1).is_multiple_of(beat_rounds) {
            for slot in (0..network.clock.slots).map(Slot) {
                tests.push(draw_tests(network, state, round, slot, jurors.get(slot.0 as usize)));
            }
        }
        RoundDraw { jurors, tests, beat_rounds }
    }

    /// All tests of the round, in their order.
    pub(crate) fn all_tests(&self) -> impl Iterator<Item = (TestId, &PlannedTest)> {
        (0..).zip(&self.tests).flat_map(|(slot, tests)| {
            (0..).map(move |index| TestId { slot: Slot(slot), index }).zip(tests)
        })
    }

    /// Whether `hn` is the tester or the tested member of a test.
    pub(crate) fn takes_part_in_test(&self, hn: &Address, id: TestId) -> bool {
        let test =
            self.tests.get(id.slot.0 as usize).and_then(|tests| tests.get(id.index as usize));
        test.is_some_and(|test| [test.tester, test.tested].contains(hn))
    }
}

/// The weight of an unvoided member or of a voter that is leaving, and 0 for anybody else.
fn weight_of(state: &SealedState, address: &Address) -> u64 {
    let registered = state.registry.iter().filter(|entry| !state.voids.contains(&entry.address));
    let mut entries = registered.chain(&state.leaving);
    let entry = entries.find(|entry| entry.address == *address);
    entry.map_or(0, |entry| u64::from(entry.weight))
}

fn is_punished(state: &SealedState, address: &Address, round: Round) -> bool {
    let has_penalty = state
        .penalties
        .iter()
        .any(|penalty| penalty.address == *address && penalty.last_round >= round);
    has_penalty || state.voids.contains(address)
}

fn draw_jurors(network: &Network, state: &SealedState, round: Round) -> Vec<Address> {
    let active = state.heard.iter().filter(|hn| hn.last_round >= state.active_since);
    let drawing: Vec<Address> = active.map(|hn| hn.address).collect();
    let unpunished: Vec<Address> =
        drawing.iter().copied().filter(|address| !is_punished(state, address, round)).collect();
    let drawing = if unpunished.is_empty() { drawing } else { unpunished };
    let is_paced = super::beats::pace_ms(state) > 0;
    let seal_slots = if is_paced { network.clock.seal_slots } else { 0 };
    let slots = (network.clock.slots + seal_slots) as usize;
    let mut tickets = Vec::new();
    let mut times = 0;
    while !drawing.is_empty() && tickets.len() < slots {
        for address in &drawing {
            let weight = weight_of(state, address);
            for number in times * weight..(times + 1) * weight {
                let round = round.0.to_be_bytes();
                let number_bytes = number.to_be_bytes();
                let parts: [&[u8]; 4] = [&state.beacon.0, &round, &address.0, &number_bytes];
                tickets.push((hash("ticket", &parts), *address, number));
            }
        }
        times += 1;
    }
    tickets.sort();
    tickets.into_iter().take(slots).map(|(_, address, _)| address).collect()
}

fn draw_tests(
    network: &Network,
    state: &SealedState,
    round: Round,
    slot: Slot,
    forger: Option<&Address>,
) -> Vec<PlannedTest> {
    let most = state.parameters.tests_per_slot as usize;
    let hns = state.registry.iter().map(|entry| entry.address);
    let hns: Vec<Address> = hns.filter(|address| !state.voids.contains(address)).collect();
    let kinds = network.constants.test_kinds.iter().copied();
    let kinds: Vec<TestKind> = kinds
        .filter(|kind| network.source == Source::Ledger || *kind != TestKind::LedgerSample)
        .collect();
    let mut tests = Vec::new();
    let mut pairs = BTreeSet::new();
    for draw in 0..10 * most as u64 {
        if tests.len() == most || hns.len() < 2 {
            break;
        }
        let round = round.0.to_be_bytes();
        let slot = u64::from(slot.0).to_be_bytes();
        let draw = draw.to_be_bytes();
        let drawn = hash("test", &[&state.beacon.0, &round, &slot, &draw]);
        let tester = pick(&hns, &drawn, 0);
        let tested = pick(&hns, &drawn, 8);
        let is_forger = forger.is_some_and(|forger| [tester, tested].contains(forger));
        if tester == tested || is_forger {
            continue;
        }
        let is_new_pair = pairs.insert((tester, tested));
        if is_new_pair {
            tests.push(PlannedTest { tester, tested, kind: pick(&kinds, &drawn, 16) });
        }
    }
    tests
}

fn pick<T: Copy>(list: &[T], drawn: &Hash, from: usize) -> T {
    let bytes = drawn.0[from..from + 8].try_into().expect("eight bytes");
    let at = u64::from_be_bytes(bytes) % list.len() as u64;
    list[usize::try_from(at).expect("below a length")]
}
