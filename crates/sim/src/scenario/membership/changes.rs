//! Masternodes register and unregister at random on a PoW ledger, which some nodes see late or
//! never (`docs/protocol.md` §5, §6). Every round must have blocks and be sealed, whoever is
//! registered. Now and then the members vote to void a member, or to reinstate one.
//!
//! All members are founders, so that their nodes run from the start. The ledger starts empty, so
//! the first registration drops all other members from the registry.

use hypernode_core::types::clock::Round;
use hypernode_core::types::decision::Decision;
use hypernode_core::types::rng::Rng;

use crate::checks::Violation;
use crate::honest_network::{all_sealed_round, small_spec, start_hosts, state_of};
use crate::ledger::{LedgerView, Transaction};
use crate::world::World;

/// The time between two blocks of the ledger.
const POW_BLOCK_INTERVAL_MS: u64 = 30_000;
/// Most rounds for which a member is away: long enough to lose its vote.
const AWAY_ROUNDS_MAX: u64 = 8;
/// Most rounds by which a node learns the ledger late.
const LEDGER_LAG_ROUNDS_MAX: u64 = 3;

/// The result of [`changes`].
#[derive(Debug)]
pub struct Changes {
    pub nodes: usize,
    pub rounds: u64,
    /// The number of rounds that have a block.
    pub with_blocks: u64,
    /// The rounds that all running hosts had sealed when the next one was half over.
    pub sealed: u64,
    /// How often a seal changed the registry.
    pub registries: usize,
    /// How often a seal changed the voters.
    pub electorates: usize,
    /// How often a seal changed who is voided.
    pub voids: usize,
    pub violations: Vec<Violation>,
}

/// Runs until a time. In every second block, a random member registers or unregisters.
fn run_with_changes(world: &mut World, until: u64, rng: &mut Rng) {
    while world.now < until {
        let has_change = rng.one_in(2);
        if has_change {
            let host = rng.index(world.participants.nodes);
            let transaction = if world.ledger.book().has_node(host) {
                Transaction::Unregister { owner: host, host }
            } else {
                Transaction::Register { owner: host, reward: host, host }
            };
            world.ledger.send(transaction);
        }
        world.run_until(until.min(world.now + POW_BLOCK_INTERVAL_MS));
    }
}

/// Whether one member after the other is away for a while, as long as the voters that run can seal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Absences {
    None,
    OneAtATime,
}

/// Picks a random host to switch off. Returns `None` if the quorum needs it.
fn pick_spare_host(world: &World, rng: &mut Rng) -> Option<usize> {
    let host = rng.index(world.participants.nodes);
    let voters = state_of(world, host)?.voters;
    let total: u64 = voters.iter().map(|voter| u64::from(voter.weight)).sum();
    let others =
        voters.iter().filter(|voter| world.participants.host_of(&voter.public_key) != Some(host));
    let remaining: u64 = others.map(|voter| u64::from(voter.weight)).sum();
    (3 * remaining > 2 * total).then_some(host)
}

/// Restarts the absent host when its time is up. If none is absent, may switch one off.
fn rotate_absence(world: &mut World, away: &mut Option<(usize, u64)>, round: u64, rng: &mut Rng) {
    if let Some((host, return_round)) = *away
        && round >= return_round
    {
        *away = None;
        world.start_at(host, world.now);
        return;
    }
    if away.is_none()
        && round > 0
        && let Some(host) = pick_spare_host(world, rng)
    {
        let return_round = round + 1 + rng.below(AWAY_ROUNDS_MAX);
        *away = Some((host, return_round));
        world.switch_off(host);
    }
}

/// In one round of three, all running hosts vote to void a member or, more often, to reinstate one.
fn maybe_vote_on_voiding(world: &mut World, round: u64, rng: &mut Rng) {
    let holds_vote = rng.one_in(3);
    if !holds_vote {
        return;
    }
    let target = rng.index(world.participants.nodes);
    let member = world.participants.address(target);
    let is_void = rng.one_in(3);
    let decision = if is_void { Decision::Void { member } } else { Decision::Unvoid { member } };
    for host in 0..world.participants.nodes {
        if world.hosts[host].node().is_some() {
            world.vote(host, Round(round), decision, true);
        }
    }
}

/// Runs one to eight members whose registrations on the ledger change at random. Only a coin
/// has a ledger.
pub fn changes(seed: &str, rounds: u64, absences: Absences) -> Changes {
    let mut rng = Rng::from_text(seed);
    let nodes = 1 + rng.index(8);
    let mut spec = small_spec(nodes);
    (spec.slots, spec.slot_seconds) = (3, 20);
    (spec.activity_rounds, spec.voting_rounds, spec.forge_peers_min) = (1, 4, 2);
    let mut world = start_hosts(&spec, 0..nodes, &mut rng);
    let participants = world.participants.clone();
    // Draw by how many rounds each host's ledger lags, or that it has none. A registry comes into
    // force when two thirds know it.
    let blocks_per_round = participants.network.clock.round_ms().div_ceil(POW_BLOCK_INTERVAL_MS);
    for host in 0..nodes {
        world.hosts[host].ledger_view = match rng.below(12) {
            0 => LedgerView::Frozen,
            1 => {
                let blocks = (1 + rng.below(LEDGER_LAG_ROUNDS_MAX)) * blocks_per_round;
                LedgerView::Late(usize::try_from(blocks).expect("a few rounds"))
            }
            _ => LedgerView::True,
        };
        world.ledger.fund(host, 1 + host as u64 % 3);
    }
    world.start_mining(POW_BLOCK_INTERVAL_MS);
    let mut ledger_rng = rng.fork("ledger");
    let mut with_blocks = 0;
    let mut sealed = 0;
    let mut registries = 0;
    let mut electorates = 0;
    let mut voids = 0;
    let mut voting_rng = rng.clone().fork("opinions");
    let mut before = participants.anchor.state.clone();
    let mut away: Option<(usize, u64)> = None;
    for round in 0..rounds {
        let until = world.end_of_forging(round) + participants.network.clock.round_ms() / 2;
        run_with_changes(&mut world, until, &mut ledger_rng);
        let gone = away.map(|(host, _)| host);
        let remaining = (0..nodes).find(|host| Some(*host) != gone).unwrap_or(0);
        let chain = world.checks.oracle.chain(&world.checks.tips[remaining].hash);
        with_blocks += u64::from(chain.iter().any(|block| block.round.0 == round));
        let running = (0..nodes).filter(|host| Some(*host) != gone);
        sealed += u64::from(all_sealed_round(&world, running, round));
        if let Some(state) = state_of(&world, remaining) {
            registries += usize::from(state.registry != before.registry);
            electorates += usize::from(state.voters != before.voters);
            voids += usize::from(state.voids != before.voids);
            before = state;
        }
        maybe_vote_on_voiding(&mut world, round, &mut voting_rng);
        if absences == Absences::OneAtATime {
            rotate_absence(&mut world, &mut away, round, &mut rng);
        }
    }
    world.check_disks();
    let violations = world.checks.violations;
    Changes { nodes, rounds, with_blocks, sealed, registries, electorates, voids, violations }
}
