//! A registry that some of the voters do not know yet and others are not in, while a tenth of them is silent
//! (`docs/protocol.md` §5): seals come round after round, with the new registry as soon as enough know it, and with the
//! present one until then.

use std::rc::Rc;

use hypernode_core::contract::ledger_news::LedgerNews;
use hypernode_core::rules::registry::sealable;
use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::hash::hash;
use hypernode_core::types::pow::{COIN, Order, OrderKind, PowAddress, PowBlock, PowRow};
use hypernode_core::types::rng::Rng;

use crate::checks::Violation;
use crate::participants::{Participants, endpoint, ip};
use crate::scenario::honest_network::{adopted, small, state_of};
use crate::world::{Task, World};

/// HNs: a share of them is a whole number.
const NODES: usize = 20;
/// A tenth.
const SILENT: usize = 2;
/// Rounds that are to be sealed.
const ROUNDS: u64 = 5;
/// Virtual time before round 0, in which hosts find each other.
const LEAD_MS: u64 = 60_000;
/// Blocks of the ledger before round 0, the second with all registrations; and their time.
const BLOCKS_BEFORE: u64 = 20;
const BLOCK_MS: u64 = 30_000;

/// What came of it.
#[derive(Debug)]
pub struct LateRegistry {
    pub nodes: usize,
    pub silent: usize,
    /// HNs that never learn the registry.
    pub unknowing: usize,
    /// Founders that are not in it.
    pub dropped: usize,
    /// Rounds whose seal all hosts that run had adopted when the next round was half over; of how many.
    pub sealed: u64,
    pub rounds: u64,
    /// Whether the registry of the ledger was in force in the end, everywhere or nowhere.
    pub taken: bool,
    pub agreed: bool,
    /// Tests that running hosts have not passed: those with a ledger, and those without one.
    pub tests_not_passed: [u64; 2],
    pub violations: Vec<Violation>,
}

/// A network of which this share, in percent, has no ledger, and that many founders are not in it.
pub fn late_registry(seed: &str, unknowing_percent: usize, dropped: usize) -> LateRegistry {
    let mut shape = small(NODES);
    shape.ledger = true;
    let mut rng = Rng::from_text(seed);
    let participants = Rc::new(Participants::new(&shape, &mut rng.fork("cast")));
    let start = Timestamp(participants.network.clock.origin.0 - LEAD_MS);
    let mut world = World::new(participants.clone(), Vec::new(), start, rng.fork("world"));
    world.checks.oracle.ledger.push(registry(&participants, dropped));
    // Who is silent never came up.
    for host in SILENT..NODES {
        world.start_at(host, rng.below(LEAD_MS / 3));
    }
    world.add(LEAD_MS, Task::Inspect);
    let unknowing = NODES * unknowing_percent / 100;
    let knowing = SILENT..NODES - unknowing.min(NODES - SILENT);
    let origin = participants.network.clock.origin;
    let mut height = 0;
    let mut tell = |world: &mut World, until: u64| {
        while origin.0 - BLOCKS_BEFORE * BLOCK_MS + (height + 1) * BLOCK_MS <= start.0 + until {
            height += 1;
            let mined_at = Timestamp(origin.0 - BLOCKS_BEFORE * BLOCK_MS + height * BLOCK_MS);
            world.run_until(mined_at.0.saturating_sub(start.0).max(LEAD_MS / 2));
            let after = (height > 1).then(|| block(&participants, height - 1, dropped).id);
            let blocks = vec![block(&participants, height, dropped)];
            let news = LedgerNews::Blocks { after, blocks, end: true };
            knowing.clone().for_each(|host| world.tell_ledger(host, news.clone()));
        }
        world.run_until(until);
    };
    let (mut sealed, running) = (0, SILENT..NODES);
    for round in 0..ROUNDS {
        let late = world.end_of_forging(round) + participants.network.clock.round_ms() / 2;
        tell(&mut world, late);
        let is_sealed = |host| {
            let newest = world.checks.seals.adopted(host);
            newest.is_some_and(|seal| seal.index > 0 && seal.round.0 >= round)
        };
        sealed += u64::from(running.clone().all(is_sealed));
    }
    let expected = registry(&participants, dropped);
    let taken = |host| state_of(&world, host).is_some_and(|state| state.registry == expected);
    let all = running.clone().filter(|host| taken(*host)).count();
    let indices: Vec<u64> = running.clone().map(|host| adopted(&world, host)).collect();
    let agreed = (all == 0 || all == running.len()) && indices.iter().all(|it| *it == indices[0]);
    let figures = state_of(&world, SILENT).map(|state| state.figures).unwrap_or_default();
    let tests_not_passed = [knowing.clone(), knowing.end..NODES].map(|hosts| {
        let addresses =
            hosts.map(|host| participants.network.address_of(&world.hosts[host].public()));
        addresses
            .filter_map(|it| figures.of(&it))
            .map(|it| it.tests.failed + it.tests.disputed)
            .sum()
    });
    world.check_disks();
    let violations = world.checks.violations;
    let (nodes, silent, rounds, taken) = (NODES, SILENT, ROUNDS, all > 0);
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

fn owner(host: usize) -> PowAddress {
    let digest = hash("sim-owner", &[&(host as u64).to_be_bytes()]);
    PowAddress(*digest.0.first_chunk().expect("a digest has 32 bytes"))
}

/// All founders but the last ones, with their owners.
fn registry(participants: &Participants, dropped: usize) -> Vec<Registered> {
    let of = |(host, founder): (usize, &hypernode_core::types::network::Founder)| Registered {
        address: participants.network.address_of(&founder.public_key),
        name: None,
        ip: ip(host),
        port: endpoint(host).port,
        weight: 1,
        owner: owner(host),
        reward: owner(host),
        since: 2,
    };
    let founders = participants.network.founders.iter().enumerate().take(NODES - dropped);
    sealable(founders.map(of).collect::<Vec<_>>().iter())
}

/// A block of the ledger: the first brings the collateral, the second the registrations.
fn block(participants: &Participants, height: u64, dropped: usize) -> PowBlock {
    let origin = participants.network.clock.origin;
    let row = |host: usize| {
        let founder = &participants.network.founders[host];
        let address = participants.network.address_of(&founder.public_key);
        let data = format!("{}:{address}", endpoint(host));
        let (kind, sender) = (OrderKind::Register, owner(host).to_string());
        let order = Order { height: 2, sender, kind, data };
        match height {
            1 => PowRow {
                sender: None,
                recipient: Some(owner(host)),
                sent: 0,
                received: 10_000 * COIN,
                order: None,
            },
            _ => PowRow {
                sender: Some(owner(host)),
                recipient: None,
                sent: 0,
                received: 0,
                order: Some(Box::new(order)),
            },
        }
    };
    let rows = if height <= 2 { (0..NODES - dropped).map(row).collect() } else { Vec::new() };
    PowBlock {
        height,
        id: hash("sim-pow", &[&height.to_be_bytes()]),
        mined_at: Some(Timestamp(origin.0 - BLOCKS_BEFORE * BLOCK_MS + height * BLOCK_MS)),
        last_row: i64::try_from(height).expect("few blocks"),
        damage: None,
        rows,
    }
}
