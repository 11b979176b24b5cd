//! Evidence that a masternode has signed two blocks or two votes where only one is allowed
//! (`docs/protocol.md` §7, §10).
//!
//! The two signatures are all the proof that is needed. Everybody can check them, whatever chain
//! they follow. The two blocks or votes are sorted, so that a piece of evidence has only one
//! encoding.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::clock::{Round, SealIndex};
use super::header::SignedHeader;
use super::key::{PublicKey, Verifier};
use super::network::Network;
use super::seal::{Step, Vote};

/// Two blocks or votes signed with one key, of which only one was allowed. The lower one comes
/// first: blocks are ordered by their hashes, votes by their values.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(clippy::large_enum_variant, reason = "there is little evidence, and it is mostly on disk")]
pub enum Evidence {
    /// Two blocks for one slot.
    Blocks(SignedHeader, SignedHeader),
    /// Two votes for one step of a view.
    Votes(Vote, Vote),
}

/// Who signed twice, and when. A chain holds at most one piece of evidence for an offence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Offence {
    pub kind: OffenceKind,
    pub offender: PublicKey,
}

/// Two blocks for one slot of this round, or two votes in one step for the seal with this index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OffenceKind {
    Blocks { round: Round },
    Votes { index: SealIndex },
}

impl Evidence {
    /// Makes evidence of two headers, unless both were allowed. Their signatures are not checked.
    pub fn of_blocks(a: &SignedHeader, b: &SignedHeader) -> Option<Evidence> {
        let (low, high) = if a.hash() < b.hash() { (a, b) } else { (b, a) };
        let evidence = Evidence::Blocks(low.clone(), high.clone());
        evidence.is_proof().then_some(evidence)
    }

    /// Makes evidence of two votes, unless both were allowed. Their signatures are not checked.
    pub fn of_votes(a: &Vote, b: &Vote) -> Option<Evidence> {
        let evidence = Evidence::Votes(*a.min(b), *a.max(b));
        evidence.is_proof().then_some(evidence)
    }

    /// Who has signed twice according to this evidence, and in which round or seal.
    pub fn offence(&self) -> Offence {
        match self {
            Evidence::Blocks(low, _) => Offence {
                kind: OffenceKind::Blocks { round: low.header.round },
                offender: low.header.forger,
            },
            Evidence::Votes(low, _) => {
                Offence { kind: OffenceKind::Votes { index: low.index }, offender: low.voter }
            }
        }
    }

    /// Whether the two blocks or votes conflict, and are in canonical order. Two signatures on the
    /// same content prove nothing.
    pub fn is_proof(&self) -> bool {
        match self {
            Evidence::Blocks(low, high) => {
                let a = &low.header;
                let b = &high.header;
                let is_same_turn = a.forger == b.forger && a.round == b.round && a.slot == b.slot;
                is_same_turn && a != b && low.hash() < high.hash()
            }
            Evidence::Votes(low, high) => {
                let is_same_turn = low.voter == high.voter
                    && low.index == high.index
                    && low.view == high.view
                    && low.step == high.step;
                is_same_turn && low.value < high.value
            }
        }
    }

    /// Whether these are two headers that rules 2 allow in one slot: see
    /// `Header::signing_position`.
    pub(crate) fn has_distinct_positions(&self) -> bool {
        match self {
            Evidence::Blocks(low, high) => {
                low.header.signing_position() != high.header.signing_position()
            }
            Evidence::Votes(..) => false,
        }
    }

    /// Whether the evidence has two proposals, or a header with `Header::MARK`. After the switch of
    /// §24, a proposer may sign many proposals and marked headers.
    pub(crate) fn is_of_proposer(&self) -> bool {
        match self {
            Evidence::Blocks(low, high) => low.header.is_further() || high.header.is_further(),
            Evidence::Votes(low, _) => low.step == Step::Propose,
        }
    }

    /// Whether both signatures are valid on this network.
    pub fn is_signed(&self, network: &Network, verifier: &Verifier) -> bool {
        match self {
            Evidence::Blocks(low, high) => {
                low.is_signed(network, verifier) && high.is_signed(network, verifier)
            }
            Evidence::Votes(low, high) => {
                low.is_signed(network, verifier) && high.is_signed(network, verifier)
            }
        }
    }
}

impl fmt::Display for OffenceKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            OffenceKind::Blocks { round } => write!(f, "two blocks for a slot of round {round}"),
            OffenceKind::Votes { index } => write!(f, "two votes in a step for seal {index}"),
        }
    }
}
