//! What the holders have earned by a share of the block rewards, as the paying timer has counted it.
//!
//! The first unpaid round moves on between two runs of the timer. So the timer divides its sum
//! wherever a payout ends, and the node adds up the parts that are still open.

use hypernode_core::types::clock::{Round, Timestamp};
use hypernode_core::types::pow::units_of_decimal;
use serde::Deserialize;

use super::READING_AGE_MS_MAX;

/// The key `earnings` of the timer's status file.
#[derive(Deserialize)]
pub(crate) struct TimerEarnings {
    /// The earliest comes first.
    parts: Vec<EarnedPart>,
    /// In Unix seconds.
    read_at: u64,
}

#[derive(Deserialize)]
struct EarnedPart {
    from: Round,
    to: Round,
    amount: String,
}

pub(super) struct EarnedSum {
    pub units: i128,
    pub last_round: Round,
}

impl TimerEarnings {
    /// Adds up the parts from `from` on, until one is missing or ends after `to`. `None` if none
    /// begins there, or if the count is old or damaged.
    pub(super) fn add_up(&self, from: Round, to: Round, now: Timestamp) -> Option<EarnedSum> {
        if now.since(Timestamp::from_secs(self.read_at)) > READING_AGE_MS_MAX {
            return None;
        }

        let mut units: i128 = 0;
        let mut last_round = None;
        for part in self.parts.iter().skip_while(|part| part.from < from) {
            let next_round = last_round.map_or(from, Round::next);
            if part.from != next_round || part.to > to {
                break;
            }
            units = units.checked_add(units_of_decimal(&part.amount)?)?;
            last_round = Some(part.to);
        }
        Some(EarnedSum { units, last_round: last_round? })
    }
}
