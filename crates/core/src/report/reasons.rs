//! The table of all health reasons. The page, `hypernode watch` and the manual take them from here.
//! A *hint* is a reason that leaves the node healthy.
//!
//! To add a reason, write its row in the file of its topic in `reasons/` and its check in
//! `reasons/checks.rs`, and run `BLESS=1 cargo test --lib reference`. A new fact goes into
//! `facts.rs` and `node/facts.rs`. A row has no check if `judge` must weigh it against other
//! reasons, or if a job beside the core reports it.
//!
//! The advice is for the page, so it names no command. On a public network it must not send the
//! owner to other members, who are strangers.

use super::health::Verdict;
use kind::task;

mod checks;
mod kind;
mod membership;
mod ports;
mod progress;
mod registration;
mod signing;
mod spaces;
mod storage;
mod trust;
mod upkeep;

pub use kind::{AlertKind, Explanation, ReasonKind, is_wait};

/// Stands in for a code of a newer version, which a client may get from its node.
const UNKNOWN: ReasonKind = task("", "This board needs attention");

impl ReasonKind {
    /// All rows of the table.
    pub fn all() -> &'static [ReasonKind] {
        REASONS
    }

    /// The row with this code, or a general one if this version does not know the code.
    pub fn of(code: &str) -> &'static ReasonKind {
        REASONS.iter().find(|kind| kind.code == code).unwrap_or(&UNKNOWN)
    }
}

/// Whether the reason with this code often comes and goes by itself. Its alert then waits for an
/// hour, and has no all-clear.
pub fn is_unsteady(code: &str) -> bool {
    ReasonKind::of(code).is_unsteady
}

/// For how many rounds the reason with this code must last on a coin's network, until it is worth an
/// alert.
pub fn patience_rounds(code: &str) -> u64 {
    ReasonKind::of(code).patience_rounds
}

/// Whether the reason with this code brings no alert to a coin's holders. They lose nothing by it,
/// and only the maintainers can do something.
pub fn is_for_maintainers(code: &str) -> bool {
    ReasonKind::of(code).is_for_maintainers
}

/// Why no seal can be expected at present, if that is so.
pub fn why_no_seal(verdict: &Verdict) -> Option<&str> {
    let mut causes = ReasonKind::all().iter().filter(|kind| kind.stops_seals);
    let reason =
        causes.find_map(|kind| verdict.reasons.iter().find(|reason| reason.code == kind.code));
    reason.map(|reason| reason.text.as_str())
}

/// Checks run in the order of the rows, which is also the order of equally bad reasons.
/// Of several reasons that stop seals, the one with the first row is given as the cause.
const TOPICS: &[&[ReasonKind]] = &[
    progress::ROWS,
    signing::ROWS,
    registration::ROWS,
    trust::ROWS,
    membership::ROWS,
    ports::ROWS,
    storage::ROWS,
    upkeep::ROWS,
    spaces::ROWS,
];

/// The rows of all topics in one list, which is made at compile time.
const REASONS: &[ReasonKind] = &join_topics();

const fn count_rows() -> usize {
    let mut count = 0;
    let mut topics = TOPICS;
    while let [rows, rest @ ..] = topics {
        count += rows.len();
        topics = rest;
    }
    count
}

const fn join_topics() -> [ReasonKind; count_rows()] {
    let mut all = [UNKNOWN; count_rows()];
    let mut count = 0;
    let mut topics = TOPICS;
    while let [rows, rest @ ..] = topics {
        let mut at = 0;
        while at < rows.len() {
            all[count + at] = rows[at];
            at += 1;
        }
        count += rows.len();
        topics = rest;
    }
    all
}
