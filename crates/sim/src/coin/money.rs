//! Checks what the nodes of a coin's network would pay, once it has settled
//! (`docs/protocol.md` §16).

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::coin::registry::leavers::{self, Period};
use hypernode_core::contract::pruned::Floor;
use hypernode_core::contract::tables;
use hypernode_core::rules::figures::Figures;
use hypernode_core::rules::quorum::is_two_thirds;
use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::pow::PowAddress;

use super::commands::running_hosts;
use crate::oracle::{Payout, ValidSeal};
use crate::world::World;

/// Checks that each host computes the oracle's payout: for all rounds, for both halves of them, and
/// for each seal by itself. Returns how many payouts were compared.
pub(crate) fn check_payouts(world: &mut World) -> u64 {
    let (seals, mut compared, mut wrong) = (common_seals(world), 0, Vec::new());
    let (whole, half) = (&seals[..], seals.len() / 2);
    // There is no seal if no honest host runs.
    let first_half = whole.get(..=half).unwrap_or_default();
    let periods = [whole, first_half, &whole[half..]].into_iter().chain(whole.windows(2));
    for seals in periods.filter(|seals| seals.len() > 1) {
        let expected = world.checks.oracle.payout(seals);
        // A node that has jumped to a recent seal refuses to pay for the rounds before that.
        for host in
            running_hosts(world).filter(|it| Floor::of(&world.hosts[*it].disk) == Floor::default())
        {
            compared += 1;
            if read_period(world, host, seals).map(|it| to_payout(&it)).as_ref() != Some(&expected)
            {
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
    let pays_twice = |seals: &&[&ValidSeal]| {
        let Some(period) = running_hosts(world).find_map(|host| read_period(world, host, seals))
        else {
            return false;
        };
        let mut paid = BTreeSet::new();
        let mut collaterals =
            earners(&period).filter_map(|(entry, _)| collateral_of.get(&entry.owner));
        collaterals.any(|collateral| !paid.insert(collateral))
    };
    let found = common_seals(world).windows(2).find(pays_twice).map(|it| it[1].checkpoint.index);
    if let Some(index) = found {
        world.checks.report_violation(
            world.now,
            None,
            format!("seal {index} pays one collateral twice"),
        );
    }
}

/// Checks that no seal has kept a seller voting while four registered nodes ran and were a quorum.
pub(super) fn check_sellers_are_released(world: &mut World) {
    let restarts = running_hosts(world)
        .next()
        .and_then(|host| world.hosts[host].node())
        .map(|it| it.network().clone());
    let keeps_seller = |seal: &&ValidSeal| {
        let state = &seal.state;
        let heard = || {
            state
                .heard
                .iter()
                .filter_map(|it| Some((it.last_round, state.registered(&it.address)?)))
        };
        let running = || heard().filter(|(round, _)| *round == state.round);
        let weight = |(_, entry): (_, &Registered)| u64::from(entry.weight);
        !state.leaving.is_empty()
            && restarts.as_ref().is_none_or(|it| it.listed(seal.checkpoint.index).is_none())
            && running().count() >= 4
            && is_two_thirds(running().map(weight).sum(), heard().map(weight).sum())
    };
    if let Some(index) =
        common_seals(world).into_iter().find(keeps_seller).map(|it| it.checkpoint.index)
    {
        let what =
            format!("seal {index} keeps a seller voting, although four registered nodes run");
        world.checks.report_violation(world.now, None, what);
    }
}

/// The round seals that all running honest hosts have adopted, from genesis on.
fn common_seals(world: &World) -> Vec<&ValidSeal> {
    let adopted = running_hosts(world).filter_map(|host| world.checks.seals.newest_adopted(host));
    adopted
        .min_by_key(|it| it.index)
        .map_or(Vec::new(), |it| world.checks.oracle.round_seals(&it.id()))
}

/// What `hypernode rewards` reads on a host, for the rounds after the first of these seals.
fn read_period(world: &World, host: usize, seals: &[&ValidSeal]) -> Option<Period> {
    let (disk, network) = (&world.hosts[host].disk, world.hosts[host].node()?.network());
    let (first, last) = (seals.first()?.checkpoint, seals.last()?.checkpoint);
    let (from, before) = match first.index {
        0 => (network.first_round, Figures::default()),
        _ => (first.round.next(), tables::figures_from(disk, first.round)?.1),
    };
    leavers::of_period(disk, network, (from, last.round), &before)
}

/// The entries under which shares were earned in a period, with those shares.
fn earners(period: &Period) -> impl Iterator<Item = (&Registered, u64)> {
    let members = period.figures.members.iter();
    let members = members.filter_map(|it| Some((period.entries.get(&it.address)?, it.shares)));
    let left = period.leavers.iter().map(|it| (&it.entry, it.figures.shares));
    members.chain(left).filter(|(_, shares)| *shares > 0)
}

fn to_payout(period: &Period) -> Payout {
    let mut payout = Payout::new();
    for (entry, shares) in earners(period) {
        *payout.entry((entry.address, entry.reward)).or_default() += shares;
    }
    payout
}
