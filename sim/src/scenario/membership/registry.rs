//! A registry that some of the voters do not know yet and others are not in, while a tenth of them
//! is silent (`docs/protocol.md` §5): seals come round after round, with the new registry as soon
//! as enough know it, and with the present one until then.

use hypernode_core::contract::ledger_news::LedgerNews;
use hypernode_core::rules::registry::sealable;
use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::pow::{OrderKind, PowBlock};
use hypernode_core::types::rng::Rng;

use super::changes::{collateral_row, owner_address, pow_block, registration_row};
use crate::checks::Violation;
use crate::honest_network::{
    WARM_UP_MS, adopted_seal_index, all_sealed_round, small_spec, start_hosts, state_of,
};
use crate::participants::{Participants, endpoint, ip};
use crate::world::World;

/// The number of members, chosen so that each tested percentage is a whole number of hosts.
const NODES: usize = 20;
/// The number of members that never start.
const OFFLINE_MEMBERS: usize = 2;
/// Rounds that are to be sealed.
const ROUNDS: u64 = 5;
/// The number of ledger blocks before round 0. The second holds all registrations.
const POW_BLOCKS_BEFORE_START: u64 = 20;
const POW_BLOCK_INTERVAL_MS: u64 = 30_000;

/// The result of [`late_registry`].
#[derive(Debug)]
pub struct LateRegistry {
    pub nodes: usize,
    pub silent: usize,
    /// members that never learn the registry.
    pub unknowing: usize,
    /// The number of founders that are not in the ledger's registry.
    pub dropped: usize,
    /// The number of rounds that all running hosts had sealed when the next round was half over.
    pub sealed: u64,
    pub rounds: u64,
    /// Whether any host had adopted the ledger's registry at the end.
    pub taken: bool,
    /// Whether all running hosts ended with the same registry and seal index.
    pub agreed: bool,
    /// Tests that running hosts have not passed: those with a ledger, and those without one.
    pub tests_not_passed: [u64; 2],
    pub violations: Vec<Violation>,
}

/// Runs a network in which `unknowing_percent` of the hosts have no ledger, and `dropped` founders
/// are not registered on it.
pub fn late_registry(seed: &str, unknowing_percent: usize, dropped: usize) -> LateRegistry {
    let mut spec = small_spec(NODES);
    spec.ledger = true;
    let mut rng = Rng::from_text(seed);
    let mut world = start_hosts(&spec, OFFLINE_MEMBERS..NODES, &mut rng);
    let participants = world.participants.clone();
    let start = Timestamp(participants.network.clock.origin.0 - WARM_UP_MS);
    world.checks.oracle.ledger.push(expected_registry(&participants, dropped));
    let unknowing = NODES * unknowing_percent / 100;
    let knowing = OFFLINE_MEMBERS..NODES - unknowing.min(NODES - OFFLINE_MEMBERS);
    let origin = participants.network.clock.origin;
    let mut height = 0;
    let mut mine_until = |world: &mut World, until: u64| {
        while origin.0 - POW_BLOCKS_BEFORE_START * POW_BLOCK_INTERVAL_MS
            + (height + 1) * POW_BLOCK_INTERVAL_MS
            <= start.0 + until
        {
            height += 1;
            let mined_at = Timestamp(
                origin.0 - POW_BLOCKS_BEFORE_START * POW_BLOCK_INTERVAL_MS
                    + height * POW_BLOCK_INTERVAL_MS,
            );
            world.run_until(mined_at.0.saturating_sub(start.0).max(WARM_UP_MS / 2));
            let after = (height > 1).then(|| block(&participants, height - 1, dropped).id);
            let blocks = vec![block(&participants, height, dropped)];
            let news = LedgerNews::Blocks { after, blocks, end: true };
            knowing.clone().for_each(|host| world.deliver_ledger_news(host, news.clone()));
        }
        world.run_until(until);
    };
    let (mut sealed, running) = (0, OFFLINE_MEMBERS..NODES);
    for round in 0..ROUNDS {
        let late = world.end_of_forging(round) + participants.network.clock.round_ms() / 2;
        mine_until(&mut world, late);
        sealed += u64::from(all_sealed_round(&world, running.clone(), round));
    }
    let expected = expected_registry(&participants, dropped);
    let taken = |host| state_of(&world, host).is_some_and(|state| state.registry == expected);
    let all = running.clone().filter(|host| taken(*host)).count();
    let indices: Vec<u64> = running.clone().map(|host| adopted_seal_index(&world, host)).collect();
    let agreed = (all == 0 || all == running.len()) && indices.iter().all(|it| *it == indices[0]);
    let figures = state_of(&world, OFFLINE_MEMBERS).map(|state| state.figures).unwrap_or_default();
    let tests_not_passed = [knowing.clone(), knowing.end..NODES].map(|hosts| {
        let members = hosts.filter_map(|host| figures.of(&participants.address(host)));
        members.map(|it| it.tests.failed + it.tests.disputed).sum()
    });
    world.check_disks();
    let violations = world.checks.violations;
    let (nodes, silent, rounds, taken) = (NODES, OFFLINE_MEMBERS, ROUNDS, all > 0);
    LateRegistry {
        nodes,
        silent,
        unknowing,
        dropped,
        sealed,
        rounds,
        taken,
        agreed,
        tests_not_passed,
        violations,
    }
}

/// The registry that the ledger yields: all founders but the last `dropped`.
fn expected_registry(participants: &Participants, dropped: usize) -> Vec<Registered> {
    let of = |(host, founder): (usize, &hypernode_core::types::network::Founder)| Registered {
        address: participants.network.address_of(&founder.public_key),
        name: None,
        ip: ip(host),
        port: endpoint(host).port,
        weight: 1,
        owner: owner_address(host),
        reward: owner_address(host),
        since: 2,
    };
    let founders = participants.network.founders.iter().enumerate().take(NODES - dropped);
    sealable(founders.map(of).collect::<Vec<_>>().iter())
}

/// A block of the ledger: the first brings the collateral, the second the registrations.
fn block(participants: &Participants, height: u64, dropped: usize) -> PowBlock {
    let hosts = 0..NODES - dropped;
    let rows = match height {
        1 => hosts.map(|host| collateral_row(host, 1)).collect(),
        2 => hosts
            .map(|host| registration_row(participants, host, OrderKind::Register, height))
            .collect(),
        _ => Vec::new(),
    };
    let start =
        participants.network.clock.origin.0 - POW_BLOCKS_BEFORE_START * POW_BLOCK_INTERVAL_MS;
    pow_block(height, Timestamp(start + height * POW_BLOCK_INTERVAL_MS), rows)
}
