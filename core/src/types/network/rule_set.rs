//! Which rules hold on a network, and in what they differ (`docs/protocol/19-rules-2.md`).
//!
//! Only this file knows which version has brought which rule. Other code asks for the rule that it
//! needs, and keeps no copy of the answer. The version itself matters only for voting on an
//! upgrade, and for peers that have not made it.

use super::parameter::{BEAT_ROUNDS, Setting};

/// A version of the protocol's rules. A network never goes back to an earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RuleSet {
    V1,
    V2,
}

impl RuleSet {
    /// The rules that hold once the members have decided on these settings.
    pub(crate) fn from_settings(settings: &[Setting]) -> RuleSet {
        match settings.iter().any(|it| it.parameter == BEAT_ROUNDS) {
            true => RuleSet::V2,
            false => RuleSet::V1,
        }
    }

    /// Whether an idle network forges only in some rounds, the beats, which alone add weight.
    pub(crate) fn has_idle_rounds(self) -> bool {
        self >= RuleSet::V2
    }

    /// Whether a block can be sealed before its round is over.
    pub(crate) fn has_quick_seals(self) -> bool {
        self >= RuleSet::V2
    }

    /// Whether a juror may forge more than one block in its slot.
    pub(crate) fn allows_many_blocks_per_slot(self) -> bool {
        self >= RuleSet::V2
    }

    /// Whether a voting that has failed for several views seals only the next block.
    pub(crate) fn late_views_seal_one_block(self) -> bool {
        self >= RuleSet::V2
    }

    /// Whether a chain may grow only a few rounds beyond its newest certificate.
    pub(crate) fn bounds_unsealed_blocks(self) -> bool {
        self >= RuleSet::V2
    }

    /// Whether records can carry calls of programs. They may then be longer, have a larger quota,
    /// and be pruned.
    pub(crate) fn has_program_records(self) -> bool {
        self >= RuleSet::V2
    }

    /// Whether one seal can decide several settings, beside a decision about a member.
    pub(crate) fn decides_settings_together(self) -> bool {
        self >= RuleSet::V2
    }

    /// Whether the members can decide that only they may read records.
    pub(crate) fn can_be_private(self) -> bool {
        self >= RuleSet::V2
    }
}
