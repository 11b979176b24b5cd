//! The ledger has a new registry. Some voters do not know it yet, others are not in it, and a tenth
//! of them are silent (`docs/protocol.md` §5). Every round must still be sealed: with the new
//! registry as soon as enough voters know it, and with the present registry until then.

use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::rng::Rng;

use crate::checks::Violation;
use crate::honest_network::{
    adopted_seal_index, all_sealed_round, small_spec, start_hosts, state_of,
};
use crate::ledger::LedgerView;
use crate::participants::NetworkKind;

/// The number of members, chosen so that each tested percentage is a whole number of hosts.
const NODES: usize = 20;
/// The number of members that never start.
const OFFLINE_MEMBERS: usize = 2;
/// Rounds that are to be sealed.
const ROUNDS: u64 = 5;
/// So short that the registrations are deep enough before round 0.
const POW_BLOCK_INTERVAL_MS: u64 = 20_000;

/// The result of [`late_registry`].
#[derive(Debug)]
pub struct LateRegistry {
    pub nodes: usize,
    pub silent: usize,
    /// The number of members that never learn the registry.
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
/// are not registered on it. `kind` must be one of a coin.
pub fn late_registry(
    seed: &str,
    kind: NetworkKind,
    unknowing_percent: usize,
    dropped: usize,
) -> LateRegistry {
    let spec = small_spec(NODES).with_kind(kind);
    let mut rng = Rng::from_text(seed);
    let mut world = start_hosts(&spec, OFFLINE_MEMBERS..NODES, &mut rng);
    let participants = world.participants.clone();
    let unknowing = NODES * unknowing_percent / 100;
    let knowing = OFFLINE_MEMBERS..NODES - unknowing.min(NODES - OFFLINE_MEMBERS);
    world.hosts[knowing.clone()].iter_mut().for_each(|host| host.ledger_view = LedgerView::True);
    (0..NODES - dropped).for_each(|host| world.ledger.register(host, 1));
    world.start_mining(POW_BLOCK_INTERVAL_MS);
    let mut sealed = 0;
    let running = OFFLINE_MEMBERS..NODES;
    for round in 0..ROUNDS {
        let deadline = world.end_of_forging(round) + participants.network.clock.round_ms() / 2;
        world.run_until(deadline);
        sealed += u64::from(all_sealed_round(&world, running.clone(), round));
    }
    let expected = world.ledger.book().registry();
    let takers = running
        .clone()
        .filter(|host| state_of(&world, *host).is_some_and(|state| state.registry == expected))
        .count();
    let indices: Vec<SealIndex> =
        running.clone().map(|host| adopted_seal_index(&world, host)).collect();
    let agreed = (takers == 0 || takers == running.len())
        && indices.iter().all(|index| *index == indices[0]);
    let figures = state_of(&world, OFFLINE_MEMBERS).map(|state| state.figures).unwrap_or_default();
    let tests_not_passed = [knowing.clone(), knowing.end..NODES].map(|hosts| {
        let members = hosts.filter_map(|host| figures.of(&participants.address(host)));
        members.map(|member| member.tests.failed + member.tests.disputed).sum()
    });
    world.check_disks();
    let violations = world.checks.violations;
    LateRegistry {
        nodes: NODES,
        silent: OFFLINE_MEMBERS,
        unknowing,
        dropped,
        sealed,
        rounds: ROUNDS,
        taken: takers > 0,
        agreed,
        tests_not_passed,
        violations,
    }
}
