//! What became of the slots in which this node was to forge, and why.

use serde::{Deserialize, Serialize};

use crate::contract::note::{MissReason, miss_name};
use crate::contract::status::Duty;
use crate::homes::line::{LineVerdict, VerdictKind};
use crate::types::clock::{Round, Slot, Timestamp};
use crate::types::hash::BlockHash;

/// What the sealed chain says about a turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TurnOutcome {
    /// The sealed chain has the node's block.
    Forged,
    /// The node made a block, and the sealed chain does not have it.
    Lost,
    /// A block was needed, and the node made none.
    Missed,
    /// The node made a block, and no seal has decided on it yet.
    Pending,
    /// The node made a block, and does not have that part of the sealed chain.
    #[serde(other)]
    Unknown,
}

/// A past slot in which this node was to forge.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PastTurn {
    pub round: Round,
    pub slot: Slot,
    pub starts_at: Timestamp,
    pub outcome: TurnOutcome,
    /// Whether the round is sealed. Until then, a missed slot may turn out to be somebody else's.
    pub sealed: bool,
    /// The block that the node made, also if it was lost.
    pub hash: Option<BlockHash>,
    /// Why the node made no block.
    #[serde(with = "miss_name")]
    pub why: Option<MissReason>,
    /// The trouble of this home that explains a lost or missed turn.
    pub outage: Option<VerdictKind>,
}

/// How many turns had each outcome.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TurnCounts {
    pub forged: u64,
    pub lost: u64,
    pub missed: u64,
}

impl TurnCounts {
    /// Counts a turn, unless its outcome is pending or unknown.
    pub fn add(&mut self, turn: &PastTurn) {
        self.forged += u64::from(turn.outcome == TurnOutcome::Forged);
        self.lost += u64::from(turn.outcome == TurnOutcome::Lost);
        self.missed += u64::from(turn.outcome == TurnOutcome::Missed);
    }
}

impl PastTurn {
    /// Whether the turn was lost or missed.
    pub fn has_failed(&self) -> bool {
        matches!(self.outcome, TurnOutcome::Lost | TurnOutcome::Missed)
    }

    /// Why the turn has failed, in words. `None` if it has not.
    pub fn cause(&self) -> Option<String> {
        if !self.has_failed() {
            return None;
        }

        let text = match (self.outage, self.why) {
            (Some(VerdictKind::PowerOff), _) => "there was a power cut",
            (Some(VerdictKind::LineDown), _) => "the internet was down",
            (Some(VerdictKind::Stopped), None) => "the node stopped or started then",
            (Some(VerdictKind::Stopped), _) => "the node was not running",
            (Some(VerdictKind::Moved), _) => "the node reached nobody",
            (_, Some(why)) => return Some(why.to_string()),
            (_, None) => "others went on without it",
        };
        Some(text.to_owned())
    }

    /// Adds the cause from this home's verdicts about itself. A verdict counts only if it fits the
    /// node's own reason: a dead line does not explain a halt.
    pub(crate) fn explained(self, verdicts: &[LineVerdict], slot_ms: u64) -> PastTurn {
        let from = self.starts_at;
        let to = Some(from.plus(slot_ms));
        let cause = verdicts
            .iter()
            .filter(|verdict| self.may_be_caused_by(verdict.kind))
            .filter(|verdict| verdict.with_router_boot().overlap_ms(from, to) > 0)
            .max_by_key(|verdict| verdict.overlap_ms(from, to));
        PastTurn { outage: cause.map(|verdict| verdict.kind), ..self }
    }

    fn may_be_caused_by(&self, trouble: VerdictKind) -> bool {
        use MissReason::{Behind, Clock, NotRunning, Peers, TipsDiffer};
        match self.why {
            None | Some(NotRunning | Behind | Peers | TipsDiffer) => self.has_failed(),
            Some(Clock(_)) => trouble == VerdictKind::PowerOff,
            Some(_) => false,
        }
    }

    /// The turn in the form that knows only forged and missed. There, a lost block is a slot that
    /// was missed because the others were on another tip.
    pub fn to_duty(&self) -> Duty {
        let counts_as_forged = matches!(self.outcome, TurnOutcome::Forged | TurnOutcome::Pending);
        let lost = (self.outcome == TurnOutcome::Lost).then_some(MissReason::TipsDiffer);
        let forged = if counts_as_forged { self.hash } else { None };
        let missed = self.why.or(lost);
        Duty { round: self.round, slot: self.slot, forged, missed }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outage_explains_only_the_turns_that_it_can_have_caused() {
        use VerdictKind::{LineDown, PowerOff, Stopped};
        let verdicts =
            [(PowerOff, 10, 20), (Stopped, 22, 23), (LineDown, 40, 50)].map(|(kind, from, to)| {
                LineVerdict {
                    kind,
                    from: Timestamp(from * 60_000),
                    to: Some(Timestamp(to * 60_000)),
                }
            });
        for (minute, outcome, why, outage) in [
            (9, TurnOutcome::Missed, Some(MissReason::NotRunning), None),
            (10, TurnOutcome::Missed, Some(MissReason::NotRunning), Some(PowerOff)),
            (21, TurnOutcome::Missed, Some(MissReason::Peers), Some(PowerOff)),
            (22, TurnOutcome::Missed, Some(MissReason::NotRunning), Some(Stopped)),
            (41, TurnOutcome::Lost, None, Some(LineDown)),
            (41, TurnOutcome::Forged, None, None),
            (41, TurnOutcome::Missed, Some(MissReason::Halted), None),
        ] {
            let (round, slot, starts_at) = (Round(1), Slot(0), Timestamp(minute * 60_000));
            let turn = PastTurn {
                round,
                slot,
                starts_at,
                outcome,
                sealed: true,
                hash: None,
                why,
                outage: None,
            };
            assert_eq!(turn.explained(&verdicts, 10_000).outage, outage, "{turn:?}");
        }
    }
}
