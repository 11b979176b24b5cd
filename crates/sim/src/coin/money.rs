//! Checks what the nodes of a coin's network would pay, once it has settled
//! (`docs/protocol.md` §16).

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::coin::registry::leavers::{self, Period};
use hypernode_core::contract::pruned::Floor;
use hypernode_core::contract::tables;
use hypernode_core::rules::figures::Figures;
use hypernode_core::rules::quorum::exceeds_two_thirds;
use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::pow::PowAddress;

use super::commands::{node_of, running_hosts};
use crate::oracle::{Payout, ValidSeal};
use crate::world::World;

/// Checks that each host computes the oracle's payout: for all rounds, for both halves of them, and
/// for each seal by itself. Returns how many payouts were compared.
pub(crate) fn check_payouts(world: &mut World) -> u64 {
    let seals = common_seals(world);
    let whole = &seals[..];
    let half = seals.len() / 2;
    // There is no seal if no honest host runs.
    let first_half = whole.get(..=half).unwrap_or_default();
    let periods = [whole, first_half, &whole[half..]].into_iter().chain(whole.windows(2));

    let mut compared = 0;
    let mut wrong = Vec::new();
    for seals in periods.filter(|seals| seals.len() > 1) {
        let expected = world.checks.oracle.payout(seals);
        for host in running_hosts(world) {
            // A node that has jumped to a recent seal refuses to pay for the rounds before that.
            if Floor::of(&world.hosts[host].disk) != Floor::default() {
                continue;
            }
            compared += 1;
            let payout = read_period(world, host, seals).map(|period| to_payout(&period));
            if payout.as_ref() != Some(&expected) {
                wrong.push((
                    host,
                    seals[0].checkpoint.index,
                    seals[seals.len() - 1].checkpoint.index,
                ));
            }
        }
    }

    for (host, from, to) in wrong.into_iter().take(3) {
        world.checks.blame(
            world.now,
            host,
            format!("computes a wrong payout from seal {from} to seal {to}"),
        );
    }
    if compared == 0 {
        world.checks.report_violation(world.now, None, "no node can compute a payout");
    }
    compared
}

/// Checks that no seal pays a seller and the buyer of the same collateral.
pub(super) fn check_no_collateral_earns_twice(
    world: &mut World,
    collateral_of: &BTreeMap<PowAddress, usize>,
) {
    let seals = common_seals(world);
    if let Some(pair) = seals.windows(2).find(|pair| pays_twice(world, pair, collateral_of)) {
        let index = pair[1].checkpoint.index;
        world.checks.report_violation(
            world.now,
            None,
            format!("seal {index} pays one collateral twice"),
        );
    }
}

/// Whether one collateral earns under two entries in the rounds after the first of these seals.
fn pays_twice(
    world: &World,
    seals: &[&ValidSeal],
    collateral_of: &BTreeMap<PowAddress, usize>,
) -> bool {
    let Some(period) = running_hosts(world).find_map(|host| read_period(world, host, seals)) else {
        return false;
    };
    let mut paid = BTreeSet::new();
    let mut collaterals = earners(&period).filter_map(|(entry, _)| collateral_of.get(&entry.owner));
    collaterals.any(|collateral| !paid.insert(collateral))
}

/// Checks that no seal has kept a seller voting while four registered nodes ran and were a quorum.
pub(super) fn check_sellers_are_released(world: &mut World) {
    let network = running_hosts(world).next().map(|host| node_of(world, host).network());
    let keeping_seller = common_seals(world).into_iter().find(|seal| {
        !seal.state.leaving.is_empty()
            && network.is_none_or(|network| network.listed(seal.checkpoint.index).is_none())
            && has_running_quorum(seal)
    });
    if let Some(seal) = keeping_seller {
        let index = seal.checkpoint.index;
        let what =
            format!("seal {index} keeps a seller voting, although four registered nodes run");
        world.checks.report_violation(world.now, None, what);
    }
}

/// Whether at least four registered nodes were heard in a seal's round, and have a quorum among all
/// registered nodes that were heard.
fn has_running_quorum(seal: &ValidSeal) -> bool {
    let state = &seal.state;
    let mut running = 0;
    let mut running_weight = 0;
    let mut heard_weight = 0;
    for heard in state.heard.iter() {
        let Some(entry) = state.registered(&heard.address) else { continue };
        heard_weight += u64::from(entry.weight);
        if heard.last_round == state.round {
            running += 1;
            running_weight += u64::from(entry.weight);
        }
    }
    running >= 4 && exceeds_two_thirds(running_weight, heard_weight)
}

/// The round seals that all running honest hosts have adopted, from genesis on.
fn common_seals(world: &World) -> Vec<&ValidSeal> {
    let adopted = running_hosts(world).filter_map(|host| world.checks.seals.newest_adopted(host));
    match adopted.min_by_key(|checkpoint| checkpoint.index) {
        Some(oldest) => world.checks.oracle.round_seals(&oldest.id()),
        None => Vec::new(),
    }
}

/// What `hypernode rewards` reads on a host, for the rounds after the first of these seals.
fn read_period(world: &World, host: usize, seals: &[&ValidSeal]) -> Option<Period> {
    let disk = &world.hosts[host].disk;
    let network = world.hosts[host].node()?.network();
    let first = seals.first()?.checkpoint;
    let last = seals.last()?.checkpoint;
    let (from, before) = match first.index {
        SealIndex::GENESIS => (network.first_round, Figures::default()),
        _ => (first.round.next(), tables::figures_from(disk, first.round)?.1),
    };
    leavers::of_period(disk, network, (from, last.round), &before)
}

/// The entries under which shares were earned in a period, with those shares.
fn earners(period: &Period) -> impl Iterator<Item = (&Registered, u64)> {
    let members = period.figures.members.iter();
    let members =
        members.filter_map(|member| Some((period.entries.get(&member.address)?, member.shares)));
    let left = period.leavers.iter().map(|leaver| (&leaver.entry, leaver.figures.shares));
    members.chain(left).filter(|(_, shares)| *shares > 0)
}

fn to_payout(period: &Period) -> Payout {
    let mut payout = Payout::new();
    for (entry, shares) in earners(period) {
        *payout.entry((entry.address, entry.reward)).or_default() += shares;
    }
    payout
}
