//! When each node was registered according to the PoW ledger, and which shares it loses by that.
//!
//! While the list of members is stuck, a node that has sold its collateral stays a member and goes
//! on earning shares. Those must not be paid. But the list always lags a little, so a node loses its
//! shares of round r only if the ledger had once registered it, and none of `registry(r-3)` to
//! `registry(r)` has it. A round without a seal goes with the next seal.

use std::collections::BTreeMap;

use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::clock::{Round, Timestamp};
use serde::{Deserialize, Serialize};

/// While the list of members is not stuck, a seller is out of it after this many rounds.
pub const LEAVING_ROUNDS: u64 = 3;

/// What the ledger says about a period (`hypernode.registrations/1`).
#[derive(Debug, Serialize, Deserialize)]
pub struct RegistrationsDocument {
    /// The time of the ledger's newest block.
    pub newest_block_at: Timestamp,
    /// The first 200 sealed rounds of the period, as far as they ended before that time.
    pub seals: Vec<SealCutoffs>,
    pub registrations: Vec<RegistrationSpan>,
    /// Where to find the registrations that ended first. Null unless this node has forgotten them.
    pub source: Option<LedgerSource>,
}

/// A sealed round, and up to which blocks the ledger counts for it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SealCutoffs {
    pub round: Round,
    /// The cut-off heights of the three rounds before it, and its own.
    pub heights: Vec<u64>,
}

/// One registration of a node, by the heights of the ledger's blocks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegistrationSpan {
    pub node: String,
    pub since: u64,
    /// Null while it lasts.
    pub ended_at: Option<u64>,
}

/// All that is needed to read a node's ledger from its start.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LedgerSource {
    /// The path on the node's machine.
    pub file: String,
    /// The text of the network file.
    pub network: String,
}

/// What the ledger says about one node at one seal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Standing {
    /// None of its registrations had begun, as with a founder.
    NotYetRegistered,
    Registered,
    Lapsed,
}

/// The nodes that lose the shares of some rounds, by the first and the last of those rounds.
pub type LostRounds = BTreeMap<(Round, Round), Vec<String>>;

/// A node that has shares, with the first and the last round in which it can have earned them.
pub type Earner = (String, (Round, Round));

impl RegistrationSpan {
    /// The span of a registry's entry. `ended_at` is the first block at which it no longer holds.
    pub fn new(entry: &Registered, ended_at: Option<u64>) -> RegistrationSpan {
        RegistrationSpan { node: entry.address.to_string(), since: entry.since, ended_at }
    }

    fn covers(&self, height: u64) -> bool {
        self.since <= height && self.ended_at.is_none_or(|end| height < end)
    }
}

impl RegistrationsDocument {
    /// Finds who loses which rounds of the period that begins at `from`. `None` if that may depend
    /// on a registration that the node has forgotten.
    pub fn find_lost_rounds(&self, from: Round, earners: &[Earner]) -> Option<LostRounds> {
        let mut spans: BTreeMap<&str, Vec<&RegistrationSpan>> = BTreeMap::new();
        for span in &self.registrations {
            spans.entry(&span.node).or_default().push(span);
        }

        let mut lost = LostRounds::new();
        for (node, (first, last)) in earners {
            let own = spans.get(node.as_str()).map_or(&[][..], Vec::as_slice);
            let mut ranges: Vec<(Round, Round)> = Vec::new();
            let mut next_begin = from;
            for seal in &self.seals {
                let begin = next_begin;
                next_begin = seal.round.next();
                if !(*first..=*last).contains(&seal.round) {
                    continue;
                }

                match (seal.judge(own), ranges.last_mut()) {
                    // The forgotten registrations of a node are older than those that are known.
                    (Standing::NotYetRegistered, _) if self.source.is_some() => return None,
                    (Standing::NotYetRegistered | Standing::Registered, _) => {}
                    (Standing::Lapsed, Some((_, end))) if end.next() == begin => *end = seal.round,
                    (Standing::Lapsed, _) => ranges.push((begin, seal.round)),
                }
            }
            for range in ranges {
                lost.entry(range).or_default().push(node.clone());
            }
        }
        Some(lost)
    }
}

impl SealCutoffs {
    fn judge(&self, spans: &[&RegistrationSpan]) -> Standing {
        if spans.iter().any(|span| self.heights.iter().any(|height| span.covers(*height))) {
            Standing::Registered
        } else if spans.iter().any(|span| self.heights.iter().any(|height| span.since <= *height)) {
            Standing::Lapsed
        } else {
            Standing::NotYetRegistered
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A ledger in which the cut-off of round r is block 10 r, and that has one node.
    fn ledger(
        sealed: impl Iterator<Item = u64>,
        spans: &[(u64, Option<u64>)],
    ) -> RegistrationsDocument {
        let seal = |round: u64| SealCutoffs {
            round: Round(round),
            heights: (round - LEAVING_ROUNDS..=round).map(|it| it * 10).collect(),
        };
        let span = |&(since, ended_at): &(u64, Option<u64>)| RegistrationSpan {
            node: "a".to_owned(),
            since,
            ended_at,
        };
        RegistrationsDocument {
            newest_block_at: Timestamp(0),
            seals: sealed.map(seal).collect(),
            registrations: spans.iter().map(span).collect(),
            source: None,
        }
    }

    /// The rounds from 10 on that the node loses, if it can have earned from `first` to `last`.
    fn lost(ledger: &RegistrationsDocument, first: u64, last: u64) -> Option<Vec<(u64, u64)>> {
        let earners = [("a".to_owned(), (Round(first), Round(last)))];
        let lost = ledger.find_lost_rounds(Round(10), &earners)?;
        Some(lost.keys().map(|(from, to)| (from.0, to.0)).collect())
    }

    #[test]
    fn seller_loses_the_rounds_from_the_fourth_registry_without_it() {
        let sold = ledger(10..=30, &[(5, Some(150))]);

        assert_eq!(lost(&sold, 10, 30), Some(vec![(18, 30)]));
        assert_eq!(lost(&sold, 10, 15), Some(vec![]), "the list was not stuck");
    }

    #[test]
    fn seller_earns_again_with_a_new_registration() {
        let spans = [(5, Some(150)), (220, Some(240))];
        assert_eq!(lost(&ledger(10..=30, &spans), 10, 30), Some(vec![(18, 21), (27, 30)]));

        let quick_change = [(5, Some(150)), (175, None)];
        assert_eq!(lost(&ledger(10..=30, &quick_change), 10, 30), Some(vec![]));
    }

    #[test]
    fn round_without_a_seal_goes_with_the_next_seal() {
        let sealed = [12, 15, 19, 20, 25].into_iter();
        assert_eq!(
            lost(&ledger(sealed, &[(5, Some(150)), (245, None)]), 10, 25),
            Some(vec![(16, 20)])
        );
    }

    #[test]
    fn rounds_before_the_first_registration_are_paid_unless_an_older_one_may_be_forgotten() {
        let mut late = ledger(10..=30, &[(200, None)]);
        assert_eq!(lost(&late, 10, 30), Some(vec![]));

        late.source = Some(LedgerSource { file: String::new(), network: String::new() });
        assert_eq!(lost(&late, 10, 30), None);
        assert_eq!(lost(&late, 20, 30), Some(vec![]), "a newcomer");
    }

    #[test]
    fn registration_holds_from_its_first_block_until_before_the_one_that_ends_it() {
        let span = RegistrationSpan { node: "a".to_owned(), since: 5, ended_at: Some(8) };
        assert_eq!([4, 5, 7, 8].map(|it| span.covers(it)), [false, true, true, false]);
    }
}
