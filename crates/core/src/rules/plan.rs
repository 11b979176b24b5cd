//! The plan of a round: who may forge in which slot, who tests whom, and whom each masternode dials
//! (`docs/protocol.md` §6).
//!
//! All nodes must draw the same lots without talking to each other. The obvious seed, the hash of
//! the last block, has two faults: two forks would have different jurors, and a forger could try
//! many versions of its block until the next round suits it. So the plan follows from two things
//! only: the number of the round and the sealed state of the round's *anchor*. The anchor is the
//! seal that the last block before the round names; forks nearly always name the same one.
//!
//! Jurors and dial lists are drawn in the same way: hash the random seed of that state (the
//! *beacon*) with each candidate, and take the lowest hashes. Why nobody can choose the beacon is
//! explained in `beacon.rs`.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use crate::rules::beats::Beats;
use crate::rules::sealed::{Anchor, SealedState};
use crate::types::address::Address;
use crate::types::checkpoint::Registered;
use crate::types::clock::{Height, Round, SealIndex, Slot};
use crate::types::hash::{BlockHash, Hash, Hasher};
use crate::types::key::PublicKey;
use crate::types::member_test::{TestId, TestRole};
use crate::types::network::{Network, Source, TestKind};
use crate::types::point::SealRef;

/// The most plans in the cache: enough for the rounds around now, and for blocks being fetched.
const CACHED_PLANS_MAX: usize = 16;
/// The most addresses in the cache: enough for the members that write often. Among thousands each
/// sends a message or two in a round, and its address costs little beside the signature's check.
const CACHED_ADDRESSES_MAX: usize = 512;

/// The jurors and the tests of a round.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    pub round: Round,
    /// The juror of each forging slot, and with a pace (§19) of each seal slot; empty when nobody
    /// is active, as on a network without founders.
    pub jurors: Vec<Address>,
    /// The tests of each forging slot, in the order drawn.
    pub tests: Vec<Vec<Test>>,
}

/// A test that one masternode runs on another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Test {
    pub tester: Address,
    pub tested: Address,
    pub kind: TestKind,
}

impl Plan {
    /// Draws the plan of a round from the state of its anchor.
    pub fn new(network: &Network, state: &SealedState, round: Round) -> Plan {
        let jurors = jurors_of(network, state, round);
        // Tests are reported in the next round, so draw them only if that is sure to have blocks.
        let has_tests = Beats::of(state, network).has(round.next());
        let tests = (0..network.clock.slots)
            .map(|slot| {
                let forger = jurors.get(slot as usize);
                if has_tests {
                    draw_tests(network, state, round, Slot(slot), forger)
                } else {
                    Vec::new()
                }
            })
            .collect();
        Plan { round, jurors, tests }
    }

    /// The juror of a slot; nobody in seal slots, unless there is a pace.
    pub fn juror(&self, slot: Slot) -> Option<&Address> {
        self.jurors.get(slot.0 as usize)
    }

    /// A test, if the plan has it.
    pub fn test(&self, id: TestId) -> Option<&Test> {
        self.tests.get(id.slot.0 as usize)?.get(id.index as usize)
    }

    /// The tests of a slot, in the order drawn; none in seal slots.
    pub fn tests_of(&self, slot: Slot) -> impl Iterator<Item = (TestId, &Test)> {
        let ids = (0..).map(move |index| TestId { slot, index });
        ids.zip(self.tests.get(slot.0 as usize).into_iter().flatten())
    }

    /// On which side of a test a member is. `None` if it takes no part, or there is no such test.
    pub fn role_in(&self, id: TestId, member: &Address) -> Option<TestRole> {
        match self.test(id)? {
            test if test.tester == *member => Some(TestRole::Tester),
            test if test.tested == *member => Some(TestRole::Tested),
            _ => None,
        }
    }
}

/// The jurors of a round's plan, without the cost of drawing its tests.
pub(crate) fn jurors_of(network: &Network, state: &SealedState, round: Round) -> Vec<Address> {
    let has_pace = state.min_block_interval_ms().is_some();
    let seal_slots = if has_pace { network.clock.seal_slots } else { 0 };
    draw_jurors(state, round, (network.clock.slots + seal_slots) as usize)
}

/// Draws a juror for each slot: the owners of the tickets with the lowest hashes, in the order of
/// these hashes.
fn draw_jurors(state: &SealedState, round: Round, slots: usize) -> Vec<Address> {
    let ticket_holders = ticket_holders(state, round);
    let total: u64 = ticket_holders.iter().map(|(_, weight)| weight).sum();
    if total == 0 {
        return Vec::new();
    }

    // With fewer tickets than slots everybody gets two tickets for one, or three, and so on: the
    // chances stay the same.
    let tickets_per_weight = (slots as u64).div_ceil(total).max(1);
    let mut prefix = Hasher::new("ticket");
    prefix.update(&state.beacon.0);
    prefix.update(&round.0.to_be_bytes());

    let mut tickets: Vec<(Hash, Address, u64)> = Vec::new();
    for (address, weight) in &ticket_holders {
        for number in 0..weight * tickets_per_weight {
            let mut score = prefix.clone();
            score.update(&address.0);
            score.update(&number.to_be_bytes());
            tickets.push((score.finish(), *address, number));
        }
    }

    if tickets.len() > slots {
        tickets.select_nth_unstable(slots);
        tickets.truncate(slots);
    }
    tickets.sort_unstable();
    tickets.into_iter().map(|(_, address, _)| address).collect()
}

/// Who takes part in the draw, and with how many tickets: the active members that have no penalty
/// and are not voided. If there are none, all active ones take part, because somebody must forge.
fn ticket_holders(state: &SealedState, round: Round) -> Vec<(Address, u64)> {
    let mut all: Vec<(Address, u64)> = Vec::new();
    for active in state.active() {
        let weight = state.member(&active.address).map_or(0, |entry| u64::from(entry.weight));
        all.push((active.address, weight));
    }

    let eligible: Vec<(Address, u64)> = all
        .iter()
        .filter(|(address, _)| !state.is_penalised(address, round) && !state.is_void(address))
        .copied()
        .collect();
    if eligible.is_empty() { all } else { eligible }
}

/// Draws the tests of a slot among the registered masternodes. The juror of the slot is left out:
/// it is busy with its block.
fn draw_tests(
    network: &Network,
    state: &SealedState,
    round: Round,
    slot: Slot,
    forger: Option<&Address>,
) -> Vec<Test> {
    let tests_max = state.parameters.tests_per_slot as usize;
    let mut kinds = network.constants.test_kinds.clone();
    kinds.retain(|kind| *kind != TestKind::LedgerSample || network.source == Source::Ledger);
    let registry: Vec<&Registered> = state.all_registered().collect();
    let mut tests = Vec::new();
    if registry.len() < 2 || kinds.is_empty() {
        return tests;
    }

    let mut prefix = Hasher::new("test");
    prefix.update(&state.beacon.0);
    prefix.update(&round.0.to_be_bytes());
    prefix.update(&u64::from(slot.0).to_be_bytes());
    let mut taken_pairs = BTreeSet::new();

    // A draw that hits an unusable pair is wasted, so there are up to ten draws for each test. A
    // small network has fewer pairs than tests, and we stop as soon as all of them are taken.
    let available = registry.iter().filter(|entry| Some(&entry.address) != forger).count();
    let tests_wanted = tests_max.min(available * available.saturating_sub(1));
    for draw in 0..10 * tests_max as u64 {
        if tests.len() == tests_wanted {
            break;
        }

        let mut score = prefix.clone();
        score.update(&draw.to_be_bytes());
        let score = score.finish();

        // One hash yields three numbers: for the tester, the tested and the kind of test.
        let tester = pick(&registry, score.u64_at(0)).address;
        let tested = pick(&registry, score.u64_at(1)).address;
        let is_busy = forger.is_some_and(|forger| *forger == tester || *forger == tested);
        if tester == tested || is_busy {
            continue;
        }
        let is_new_pair = taken_pairs.insert((tester, tested));
        if is_new_pair {
            tests.push(Test { tester, tested, kind: *pick(&kinds, score.u64_at(2)) });
        }
    }
    tests
}

/// The one of `choices` that a random number selects. There must be at least one.
fn pick<T>(choices: &[T], random: u64) -> &T {
    let at = usize::try_from(random % choices.len() as u64).expect("below a length");
    &choices[at]
}

/// The members that the node with the address `own` dials in a round, sorted: the `dial_count`
/// active ones with the lowest hashes, and for a juror the other jurors too. Observers have such a
/// list as well, by the address of their key.
pub fn dial_list(state: &SealedState, plan: &Plan, own: &Address) -> Vec<Address> {
    let count = state.parameters.dial_count as usize;
    let mut list: BTreeSet<Address> = rank_for_dialling(state, plan, own).take(count).collect();
    if plan.jurors.contains(own) {
        list.extend(plan.jurors.iter().filter(|juror| *juror != own));
    }
    list.into_iter().collect()
}

/// All other active members, in the order in which they come onto the dial list of `own`.
pub(crate) fn rank_for_dialling(
    state: &SealedState,
    plan: &Plan,
    own: &Address,
) -> impl Iterator<Item = Address> + use<> {
    let rank = dial_ranking(state, plan, own);
    let others = state.active().filter(|entry| entry.address != *own);
    let mut others: Vec<(Hash, Address)> = others.map(|entry| rank(&entry.address)).collect();
    others.sort_unstable();
    others.into_iter().map(|(_, address)| address)
}

/// Whether `listed` is on the dial list of `dialler`. A node asks this about each masternode that
/// connects to it, so the whole list is not drawn: as soon as `dial_count` others are found that
/// come first, the answer is no. That mostly takes a few dozen hashes.
pub fn is_on_dial_list(
    state: &SealedState,
    plan: &Plan,
    dialler: &Address,
    listed: &Address,
) -> bool {
    if dialler == listed {
        return false;
    }
    if plan.jurors.contains(dialler) && plan.jurors.contains(listed) {
        return true;
    }
    if state.active_at(listed).is_none() {
        return false;
    }

    let rank = dial_ranking(state, plan, dialler);
    let rank_of_listed = rank(listed);
    let others = state.active().filter(|entry| entry.address != *dialler);
    let ranked_ahead = others.filter(|entry| rank(&entry.address) < rank_of_listed);
    let dial_count = state.parameters.dial_count as usize;
    ranked_ahead.take(dial_count).count() < dial_count
}

/// The function that ranks members for the dial list of `dialler`: those with the lowest values are
/// on it.
fn dial_ranking(
    state: &SealedState,
    plan: &Plan,
    dialler: &Address,
) -> impl Fn(&Address) -> (Hash, Address) + use<> {
    let mut prefix = Hasher::new("dial");
    prefix.update(&state.beacon.0);
    prefix.update(&plan.round.0.to_be_bytes());
    prefix.update(&dialler.0);
    move |other| {
        let mut score = prefix.clone();
        score.update(&other.0);
        (score.finish(), *other)
    }
}

/// The seals whose states are known here, and the plans drawn from them.
///
/// In a seal the voters agree on a *checkpoint*: a block, its round, and the state after it. An
/// [`Anchor`] is a seal together with this state.
///
/// A round can have different anchors on different forks, when the last block before the round
/// names a newer seal on one fork than on the other. So the caller says which seal is the anchor,
/// and gets the plan drawn from it.
///
/// The states before the newest may lack their commitments, statements and figures
/// ([`Plans::shrink_anchor_before`]). The database has them whole.
#[derive(Debug)]
pub struct Plans {
    network: Rc<Network>,
    /// By the index of the seal: 1 for the first seal after genesis, and so on. All forks share the
    /// seal of an index. Only if the network has split can there be a second one (§10), and then we
    /// adopt only one of the two: the other never gets here.
    anchors: RefCell<BTreeMap<SealIndex, Rc<Anchor>>>,
    cache: RefCell<PlanCache>,
    addresses: RefCell<BTreeMap<PublicKey, Address>>,
}

/// The plans used last, by anchor and round. When there are too many, the one that was not used for
/// the longest time is dropped. To find it, the calls of [`Plans::of`] are counted, and each plan
/// is stored with the number of the last call that returned it.
#[derive(Debug, Default)]
struct PlanCache {
    plans: BTreeMap<(SealRef, Round), (u64, Rc<Plan>)>,
    lru_counter: u64,
}

impl Plans {
    /// Creates an empty cache of plans that knows the state of one seal.
    pub fn new(network: Rc<Network>, anchor: Rc<Anchor>) -> Plans {
        let plans = Plans {
            network,
            anchors: RefCell::default(),
            cache: RefCell::default(),
            addresses: RefCell::default(),
        };
        plans.add(anchor);
        plans
    }

    /// Like [`Network::address_of`], but cached, since each check of a message asks for it.
    pub(crate) fn address_of(&self, key: &PublicKey) -> Address {
        let mut addresses = self.addresses.borrow_mut();
        if addresses.len() >= CACHED_ADDRESSES_MAX {
            addresses.clear();
        }
        *addresses.entry(*key).or_insert_with(|| self.network.address_of(key))
    }

    /// Adds a seal with its state.
    pub fn add(&self, anchor: Rc<Anchor>) {
        self.anchors.borrow_mut().insert(anchor.seal.index, anchor);
    }

    /// Frees what nobody reads any more in the state that the seal of this index has followed.
    /// Among thousands of members that is three quarters of it.
    pub(crate) fn shrink_anchor_before(&self, index: SealIndex) {
        let mut anchors = self.anchors.borrow_mut();
        if let Some((_, anchor)) = anchors.range_mut(..index).next_back() {
            Rc::make_mut(anchor).state.drop_superseded_lists();
        }
    }

    /// Forgets the anchors below an index, and returns their indices.
    pub(crate) fn forget_anchors_below(&self, index: SealIndex) -> Vec<SealIndex> {
        let mut anchors = self.anchors.borrow_mut();
        anchors.extract_if(..index, |_, _| true).map(|(forgotten, _)| forgotten).collect()
    }

    /// The state of a seal, if it is known here.
    pub fn anchor(&self, seal: &SealRef) -> Option<Rc<Anchor>> {
        self.anchors.borrow().get(&seal.index).filter(|anchor| anchor.seal == *seal).cloned()
    }

    /// The known seal with this index and its state, without comparing its checkpoint's hash.
    pub(crate) fn anchor_at(&self, index: SealIndex) -> Option<Rc<Anchor>> {
        self.anchors.borrow().get(&index).cloned()
    }

    /// The newest seal whose block is at or below a height.
    pub(crate) fn newest_anchor_up_to(&self, height: Height) -> Option<Rc<Anchor>> {
        let anchors = self.anchors.borrow();
        anchors.values().rev().find(|anchor| anchor.checkpoint.height <= height).cloned()
    }

    /// Whether the voters have sealed this block as the last one of this round. A juror of the same
    /// round may have built another block on it that the voters did not know. That block comes too
    /// late and is refused (§9). Genesis closes no round.
    pub fn closes(&self, block: &BlockHash, round: Round) -> bool {
        let anchors = self.anchors.borrow();
        let checkpoints = anchors.values().map(|anchor| &anchor.checkpoint);
        checkpoints.rev().any(|checkpoint| {
            checkpoint.block == *block
                && checkpoint.round == round
                && checkpoint.index > SealIndex::GENESIS
        })
    }

    /// The plan of a round whose anchor is this seal, if the state of the seal is known here.
    pub fn at(&self, seal: &SealRef, round: Round) -> Option<Rc<Plan>> {
        self.anchor(seal).map(|anchor| self.of(&anchor, round))
    }

    /// The plan of a round with this anchor.
    pub fn of(&self, anchor: &Anchor, round: Round) -> Rc<Plan> {
        let mut cache = self.cache.borrow_mut();
        cache.lru_counter += 1;
        let call_number = cache.lru_counter;
        let key = (anchor.seal, round);
        if let Some((last_used, plan)) = cache.plans.get_mut(&key) {
            *last_used = call_number;
            return plan.clone();
        }

        let plan = Rc::new(Plan::new(&self.network, &anchor.state, round));
        if cache.plans.len() >= CACHED_PLANS_MAX {
            // The plan of the present round is used at every event, so it stays while old rounds
            // are being fetched.
            let oldest = cache.plans.iter().min_by_key(|(_, (last_used, _))| *last_used);
            if let Some((&oldest_key, _)) = oldest {
                cache.plans.remove(&oldest_key);
            }
        }
        cache.plans.insert(key, (call_number, plan.clone()));
        debug_assert!(cache.plans.len() <= CACHED_PLANS_MAX);
        plan
    }
}
