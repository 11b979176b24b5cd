//! Decides what the updater does next: fetch, follow its publishers, install, rest or stop.
//!
//! Following comes first, and depends on neither the version nor the health of the board. So no
//! failed trial and no rollback keeps a board with retired keys. A board that cannot follow, or has
//! no way to the newest release, stops with a [`StuckUpdateError`].
//!
//! This file has no IO. `apply` gathers the facts and carries the step out, and `next/model.rs`
//! does the same in a model world.

use super::machine::Machine;
use super::memory::Memory;
use super::offer::Offer;
use super::publisher_set::{Move, PackagedPublishers, PublisherSet};
use super::release::{Package, Refusal, Release};
use super::stuck::StuckUpdateError;

/// All that the decision depends on.
#[derive(Clone, Copy)]
pub(super) struct Facts<'a> {
    /// `None` if the updater was given another settings file. It never changes such a file.
    pub trust: Option<&'a Trust>,
    /// What the address in the settings serves, once that is fetched.
    pub offer: Option<&'a Offer>,
    /// The bridges that were followed without installing them.
    pub kept_bridges: &'a [Release],
    pub machine: &'a Machine,
    pub memory: &'a Memory,
    /// Whether the timer runs the updater. A person may retry a version that has failed here.
    pub is_unattended: bool,
}

/// Whom the machine trusts, and what may change that.
#[derive(Debug, Clone)]
pub(super) struct Trust {
    pub present: PublisherSet,
    pub is_pinned: bool,
    /// From the installed package. It leads a board that has installed a bridge without following it.
    pub packaged: Option<PackagedPublishers>,
}

/// The updater's next step.
#[derive(Debug)]
pub(super) enum Next<'a> {
    /// Fetch the offer, and ask again.
    Fetch,
    /// Keep this package of the offer, if there is one, and change the settings.
    Follow(Move, Option<&'a Package>),
    Install(Candidate<'a>),
    /// The offer has failed here for this reason, so only a later release helps.
    AwaitFix(&'a str),
    /// Nothing newer is offered.
    Rest,
    Stop(StuckUpdateError),
}

/// A package to install.
#[derive(Debug, Clone, Copy)]
pub(super) struct Candidate<'a> {
    pub release: &'a Release,
    pub package: &'a Package,
    /// Whether it is one of the kept bridges, and not the offer.
    pub is_kept: bool,
    /// The sequence number that the trial records. For a bridge it is the board's present one,
    /// because the bridge's own number would outrank the releases that it leads to.
    pub sequence: u64,
}

impl Next<'_> {
    pub(super) fn into_stuck_error(self) -> Option<StuckUpdateError> {
        if let Next::Stop(why) = self { Some(why) } else { None }
    }
}

/// Chooses the next step. Without an offer, that is usually [`Next::Fetch`].
pub(super) fn next_step(facts: Facts<'_>) -> Next<'_> {
    // Why the board cannot follow its publishers. It stops for that only if it can install nothing.
    let mut stuck_error = None;

    // The installed package may name new publishers. That needs no answer from the old address.
    if let Some(trust) = facts.trust
        && let Some(packaged) = &trust.packaged
        && let Some(moved) = packaged.move_from(&trust.present)
    {
        match check_move(&moved, trust, facts.memory) {
            Ok(()) => return Next::Follow(moved, None),
            Err(why) => stuck_error = Some(why),
        }
    }

    let Some(offer) = facts.offer else { return Next::Fetch };
    let release = &offer.release;
    if let Err(why) = facts.machine.check_freshness(release) {
        return Next::Stop(StuckUpdateError::Refused(why));
    }

    // The offer may be a bridge to new publishers.
    if let Some(moved) = &offer.moved
        && let Some(trust) = facts.trust
    {
        match check_move(moved, trust, facts.memory) {
            Ok(()) => return Next::Follow(moved.clone(), facts.machine.newer_package(release)),
            Err(why) => stuck_error = Some(why),
        }
    } else if stuck_error.is_none() && facts.trust.is_some() && facts.machine.has_outlived(release)
    {
        stuck_error = Some(StuckUpdateError::UnmarkedBridge);
    }

    // A board that cannot follow still gets the last release of its address.
    match (choose_package(facts, offer), stuck_error) {
        (Next::Install(candidate), _) => Next::Install(candidate),
        (_, Some(why)) => Next::Stop(why),
        (next, None) => next,
    }
}

/// Checks whether the board may follow this move of its publishers.
fn check_move(moved: &Move, trust: &Trust, memory: &Memory) -> Result<(), StuckUpdateError> {
    if !moved.from.is_same_as(&trust.present) {
        let is_crossed = moved.to.is_same_as(&trust.present) || memory.has_retired(&moved.from);
        if is_crossed {
            return Err(StuckUpdateError::CrossedBridge);
        }
        return Err(StuckUpdateError::OtherSettings(moved.to.clone()));
    }
    if memory.has_retired(&moved.to) {
        return Err(StuckUpdateError::LeadsBack(moved.to.clone()));
    }
    if trust.is_pinned {
        return Err(StuckUpdateError::Pinned(moved.to.clone()));
    }
    Ok(())
}

/// Chooses the offer's package, or a kept bridge if the offer is too new to be installed directly.
fn choose_package<'a>(facts: Facts<'a>, offer: &'a Offer) -> Next<'a> {
    let release = &offer.release;
    let package = match facts.machine.installable_package(release) {
        Ok(Some(package)) => package,
        Ok(None) => return Next::Rest,
        Err(why) => {
            let needs_step_between = matches!(why, Refusal::TooNew { .. } | Refusal::Format { .. });
            if needs_step_between && let Some(bridge) = choose_kept_bridge(facts) {
                return Next::Install(bridge);
            }
            return Next::Stop(StuckUpdateError::Refused(why));
        }
    };

    if facts.is_unattended
        && let Some(why) = facts.memory.why_rejected(release)
    {
        return Next::AwaitFix(why);
    }
    let sequence = if offer.moved.is_some() { facts.memory.sequence } else { release.sequence };
    Next::Install(Candidate { release, package, is_kept: false, sequence })
}

/// The newest of the kept bridges that can be installed.
fn choose_kept_bridge(facts: Facts<'_>) -> Option<Candidate<'_>> {
    let usable = facts.kept_bridges.iter().filter_map(|release| {
        if facts.is_unattended && facts.memory.has_rejected(release.version) {
            return None;
        }
        let package = facts.machine.installable_package(release).ok()??;
        Some(Candidate { release, package, is_kept: true, sequence: facts.memory.sequence })
    });
    usable.max_by_key(|candidate| candidate.release.version)
}

#[cfg(test)]
mod model;
