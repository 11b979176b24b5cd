//! A PoW ledger that registers and unregisters masternodes at random, and reaches some nodes late or never, while all
//! machines run (`docs/protocol.md` §5, §6): every round has blocks and is sealed, whoever is registered. Now and then the members void
//! one of them, or take that back.
//!
//! All members are founders, so that their nodes run from the start. The ledger begins with nobody: the first one who
//! registers there drops all others from the registry.

use std::rc::Rc;

use hypernode_core::contract::ledger_news::LedgerNews;
use hypernode_core::rules::registry::{Registry, Scope, sealable};
use hypernode_core::types::checkpoint::Voter;
use hypernode_core::types::clock::{Round, Timestamp};
use hypernode_core::types::decision::Decision;
use hypernode_core::types::hash::hash;
use hypernode_core::types::pow::{COIN, Order, OrderKind, PowAddress, PowBlock, PowRow};
use hypernode_core::types::rng::Rng;

use crate::checks::Violation;
use crate::participants::{Participants, endpoint};
use crate::scenario::honest_network::{small, state_of};
use crate::world::{Task, World};

/// Virtual time before round 0, in which hosts find each other.
const LEAD_MS: u64 = 60_000;
/// Between two blocks of the ledger.
const BLOCK_MS: u64 = 30_000;
/// Most rounds for which a member is away: long enough to lose its vote.
const AWAY_MAX: u64 = 8;
/// Most rounds by which a node learns the ledger late.
const LATE_MAX: u64 = 3;

/// What came of it.
#[derive(Debug)]
pub struct Changes {
    pub nodes: usize,
    pub rounds: u64,
    /// Rounds with a block, and rounds that all had sealed when the next one was half over.
    pub with_blocks: u64,
    pub sealed: u64,
    /// How often a seal brought another registry, and how often other voters.
    pub registries: usize,
    pub electorates: usize,
    /// How often a seal changed who is voided.
    pub voids: usize,
    pub violations: Vec<Violation>,
}

/// The ledger as it grows.
struct Ledger {
    participants: Rc<Participants>,
    registry: Registry,
    blocks: Vec<PowBlock>,
    rng: Rng,
}

impl Ledger {
    fn new(participants: Rc<Participants>, rng: Rng) -> Ledger {
        let registry = Registry::new(Scope::new(&participants.network));
        Ledger { registry, blocks: Vec::new(), rng, participants }
    }

    /// Mines the next block: the first brings the collateral, in later ones masternodes come and go.
    fn mine(&mut self) {
        let height = self.blocks.len() as u64 + 1;
        let nodes = self.participants.nodes;
        let rows = match height {
            1 => (0..nodes).map(collateral).collect(),
            _ if self.rng.one_in(2) => vec![self.order(height)],
            _ => Vec::new(),
        };
        let mined_at =
            Timestamp(self.participants.network.clock.origin.0 - LEAD_MS + height * BLOCK_MS);
        let block = PowBlock {
            height,
            id: hash("sim-pow", &[&height.to_be_bytes()]),
            mined_at: Some(mined_at),
            last_row: i64::try_from(height).expect("few blocks"),
            damage: None,
            rows,
        };
        self.registry.apply(&block);
        self.blocks.push(block);
    }

    /// Somebody registers, or leaves.
    fn order(&mut self, height: u64) -> PowRow {
        let host = self.rng.index(self.participants.nodes);
        let (owner, founder) = (owner(host), &self.participants.network.founders[host]);
        let address = self.participants.network.address_of(&founder.public_key);
        let is_registered = self.registry.by_owner().any(|hn| hn.owner == owner);
        let kind = if is_registered { OrderKind::Unregister } else { OrderKind::Register };
        let data = format!("{}:{address}", endpoint(host));
        let height = i64::try_from(height).expect("few blocks");
        let order = Order { height, sender: owner.to_string(), kind, data };
        PowRow {
            sender: Some(owner),
            recipient: None,
            sent: 0,
            received: 0,
            order: Some(Box::new(order)),
        }
    }
}

fn owner(host: usize) -> PowAddress {
    let digest = hash("sim-owner", &[&(host as u64).to_be_bytes()]);
    PowAddress(*digest.0.first_chunk().expect("a digest has 32 bytes"))
}

fn collateral(host: usize) -> PowRow {
    let received = (1 + host as i128 % 3) * 10_000 * COIN;
    PowRow { sender: None, recipient: Some(owner(host)), sent: 0, received, order: None }
}

/// Whether one member after the other is away for a while, as long as the voters that run can seal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Absences {
    None,
    OneAtATime,
}

/// Who may go now: nobody whom the voters need.
fn who_may_go(world: &World, rng: &mut Rng) -> Option<usize> {
    let host = rng.index(world.participants.nodes);
    let voters = state_of(world, host)?.voters;
    let weight = |voters: &mut dyn Iterator<Item = &Voter>| -> u64 {
        voters.map(|voter| u64::from(voter.weight)).sum()
    };
    let stays = |voter: &&Voter| world.participants.host_of(&voter.public_key) != Some(host);
    let left = weight(&mut voters.iter().filter(stays));
    (3 * left > 2 * weight(&mut voters.iter())).then_some(host)
}

/// Somebody who was away for long enough comes back, or else somebody goes. Says who is back.
fn come_and_go(
    world: &mut World,
    away: &mut Option<(usize, u64)>,
    round: u64,
    rng: &mut Rng,
) -> Option<usize> {
    if let Some((host, _)) = away.take_if(|(_, until)| round >= *until) {
        world.start_at(host, world.now);
        return Some(host);
    }
    if away.is_none() && round > 0 {
        *away = who_may_go(world, rng).map(|host| (host, round + 1 + rng.below(AWAY_MAX)));
        away.iter().for_each(|(host, _)| world.switch_off(*host));
    }
    None
}

/// Now and then all who run vote to void a masternode, and more often to take that back: most are to take part.
fn vote(world: &mut World, round: u64, rng: &mut Rng) {
    if !rng.one_in(3) {
        return;
    }
    let founder = &world.participants.network.founders[rng.index(world.participants.nodes)];
    let member = world.participants.network.address_of(&founder.public_key);
    let decision =
        if rng.one_in(3) { Decision::Void { member } } else { Decision::Unvoid { member } };
    for host in 0..world.participants.nodes {
        if world.hosts[host].node().is_some() {
            world.vote(host, Round(round), decision, true);
        }
    }
}

/// A network of one to eight members for so many rounds.
pub fn changes(seed: &str, rounds: u64, absences: Absences) -> Changes {
    let mut rng = Rng::from_text(seed);
    let nodes = 1 + rng.index(8);
    let mut shape = small(nodes);
    (shape.slots, shape.slot_seconds, shape.ledger) = (3, 20, true);
    (shape.activity_rounds, shape.voting_rounds, shape.forge_peers_min) = (1, 4, 2);
    let participants = Rc::new(Participants::new(&shape, &mut rng.fork("cast")));
    let start = Timestamp(participants.network.clock.origin.0 - LEAD_MS);
    let mut world = World::new(participants.clone(), Vec::new(), start, rng.fork("world"));
    (0..nodes).for_each(|host| world.start_at(host, rng.below(LEAD_MS / 3)));
    world.add(LEAD_MS, Task::Inspect);
    // Rounds by which each learns the ledger late; some have none. A registry comes into force when two thirds know it.
    let late = (0..nodes).map(|_| match rng.below(12) {
        0 => None,
        1 => Some(1 + rng.below(LATE_MAX)),
        _ => Some(0),
    });
    let late: Vec<Option<u64>> = late.collect();
    let mut told = vec![0; nodes];
    let mut ledger = Ledger::new(participants.clone(), rng.fork("ledger"));
    let (mut with_blocks, mut sealed, mut registries, mut electorates, mut voids) = (0, 0, 0, 0, 0);
    let mut opinions = rng.clone().fork("opinions");
    let mut before = participants.anchor.state.clone();
    let mut away: Option<(usize, u64)> = None;
    for round in 0..rounds {
        let until = world.end_of_forging(round) + participants.network.clock.round_ms() / 2;
        while (ledger.blocks.len() as u64 + 1) * BLOCK_MS <= until {
            ledger.mine();
            world.run_until((ledger.blocks.len() as u64 * BLOCK_MS).max(LEAD_MS / 2));
            let registry = sealable(ledger.registry.by_owner());
            if !world.checks.oracle.ledger.contains(&registry) {
                world.checks.oracle.ledger.push(registry);
            }
            for (host, late) in late.iter().enumerate() {
                let Some(late) = late else { continue };
                let behind = late * participants.network.clock.round_ms() / BLOCK_MS;
                let behind = usize::try_from(behind).expect("a few rounds");
                let known = ledger.blocks.len().saturating_sub(behind);
                if known > told[host] && world.hosts[host].node().is_some() {
                    let after = told[host].checked_sub(1).map(|last| ledger.blocks[last].id);
                    let blocks = ledger.blocks[told[host]..known].to_vec();
                    world.tell_ledger(host, LedgerNews::Blocks { after, blocks, end: true });
                    told[host] = known;
                }
            }
        }
        world.run_until(until);
        let gone = away.map(|(host, _)| host);
        let remaining = (0..nodes).find(|host| Some(*host) != gone).unwrap_or(0);
        let chain = world.checks.oracle.chain(&world.checks.tips[remaining].hash);
        with_blocks += u64::from(chain.iter().any(|block| block.round.0 == round));
        let is_sealed = |host| {
            let newest = world.checks.seals.adopted(host);
            newest.is_some_and(|seal| seal.index > 0 && seal.round.0 >= round)
        };
        sealed += u64::from((0..nodes).filter(|host| Some(*host) != gone).all(is_sealed));
        if let Some(state) = state_of(&world, remaining) {
            registries += usize::from(state.registry != before.registry);
            electorates += usize::from(state.voters != before.voters);
            voids += usize::from(state.voids != before.voids);
            before = state;
        }
        vote(&mut world, round, &mut opinions);
        if absences == Absences::OneAtATime {
            let back = come_and_go(&mut world, &mut away, round, &mut rng);
            // Its node reads the ledger from the beginning.
            back.into_iter().for_each(|host| told[host] = 0);
        }
    }
    world.check_disks();
    let violations = world.checks.violations;
    Changes { nodes, rounds, with_blocks, sealed, registries, electorates, voids, violations }
}
