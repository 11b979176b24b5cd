//! Links: the few seals that lead from a trusted one to a much later one (`rules/proof.rs` says why
//! few are enough).
//!
//! Any certified round seal can be a link. A quick seal can only be the last link. Pruning keeps
//! the seals at which the voters have changed, so that they can serve as links.

use super::certificates::voters_after;
use crate::contract::pruned;
use crate::contract::tables::{self, DbView, RowKind, StoredSeal};
use crate::rules::proof::{SignedSeal, Trusted};
use crate::types::clock::SealIndex;
use crate::types::network::Network;

/// The most links in a row. A network needs many only if most of its members are replaced again and
/// again.
pub(crate) const LINKS_PER_PROOF_MAX: usize = 64;
/// How many unusable seals in a row are skipped before the search for a link gives up.
const SKIPPED_SEALS_MAX: usize = 10;

/// The search for an intermediate link. It halves the distance from the trusted seal on each miss.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SealBisection {
    trusted_index: SealIndex,
    target_index: SealIndex,
    distance_from_trusted: u64,
    skipped_seals: usize,
}

impl SealBisection {
    pub(crate) fn new(trusted_index: SealIndex, target_index: SealIndex) -> SealBisection {
        SealBisection {
            trusted_index,
            target_index,
            distance_from_trusted: (target_index.since(trusted_index) / 2).max(1),
            skipped_seals: 0,
        }
    }

    /// The seal index from which to look for the next candidate link.
    pub(crate) fn next_index(&self) -> SealIndex {
        self.trusted_index + self.distance_from_trusted
    }

    /// Moves on after the link at index `found` was unusable. False if no candidate is left.
    pub(crate) fn try_next(&mut self, found: SealIndex) -> bool {
        if self.skipped_seals == 0 && self.distance_from_trusted > 1 {
            self.distance_from_trusted /= 2;
            return true;
        }
        // Try later seals: those just below a jump's seal may not connect to earlier ones.
        self.skipped_seals += 1;
        self.distance_from_trusted = found.since(self.trusted_index).saturating_add(1);
        found < self.target_index && self.skipped_seals <= SKIPPED_SEALS_MAX
    }
}

/// The links from a trusted seal to the one of the index `newest`. `None` if a link is missing, or
/// if a proof cannot hold as many as are needed.
pub(crate) fn find_links(
    db: &dyn DbView,
    network: &Network,
    mut trusted: Trusted,
    newest: SealIndex,
) -> Option<Vec<SignedSeal>> {
    let mut links = Vec::new();
    if trusted.checkpoint.index >= newest {
        return Some(links);
    }

    let goal = signed_seal(db, network, newest)?;
    while !trusted.leads_to(&goal) {
        let mut probe = SealBisection::new(trusted.checkpoint.index, newest);
        let link = loop {
            // There is no link above the last round seal, so the goal stands in.
            let link = first_signed_seal_from(db, network, probe.next_index())
                .unwrap_or_else(|| goal.clone());
            if link.index() < newest && trusted.leads_to(&link) {
                break link;
            }
            let has_candidate = probe.try_next(link.index());
            if !has_candidate {
                return None;
            }
        };

        trusted.advance(&link);
        links.push(link);
        if links.len() >= LINKS_PER_PROOF_MAX {
            return None;
        }
    }

    links.push(goal);
    Some(links)
}

/// The first round seal from an index on that can be shown with its voters.
pub(crate) fn first_signed_seal_from(
    db: &dyn DbView,
    network: &Network,
    from: SealIndex,
) -> Option<SignedSeal> {
    let kept = pruned::rows::<SignedSeal>(db, RowKind::Link, &from.to_be_bytes()).next();
    let kept = kept.map(|(_, link)| link);
    let end = kept.as_ref().map_or(SealIndex::MAX, SignedSeal::index);
    let stored = tables::round_seals(db, from).take(SKIPPED_SEALS_MAX);
    let mut stored = stored.take_while(|stored| stored.checkpoint().index < end);
    stored.find_map(|stored| with_voters(db, network, stored)).or(kept)
}

/// The seal of an index with its voters, if it is certified and not pruned.
pub(crate) fn signed_seal(
    db: &dyn DbView,
    network: &Network,
    index: SealIndex,
) -> Option<SignedSeal> {
    with_voters(db, network, tables::seal(db, index)?)
}

fn with_voters(db: &dyn DbView, network: &Network, stored: StoredSeal) -> Option<SignedSeal> {
    if !stored.is_certified() {
        return None;
    }
    let before = stored.checkpoint().index.checked_sub(1)?;
    let voters = voters_after(db, network, before)?;
    Some(SignedSeal { certificate: stored.seal.certificate, voters })
}
