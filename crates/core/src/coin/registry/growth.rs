//! Whether a ledger is still growing, judged by when its height last grew.
//!
//! The date of the newest block cannot always tell. Bitcoin's relatives date a block with its
//! median time, which is that of the fifth block before it. So a few slow blocks in a row look like
//! an outage. A recent date still proves that a ledger is fresh, and a very old one that it is
//! stale. In between, a node goes by what it has seen, in its own ledger or in a reader's reports.
//!
//! A ledger is fresh if its newest block is dated within 20 average pauses, or if its height has
//! grown within that time. It is always stale once the date is 40 pauses old. Both limits are at
//! least a round and a minute, and at most a day.

use crate::types::clock::{Monotonic, Now};
use crate::types::pow::LedgerTip;

/// What a node has seen of one ledger's height since the node started.
#[derive(Debug, Clone, Copy)]
pub(super) struct Growth {
    height: u64,
    /// When the height last grew, or else when we first saw it.
    since: Monotonic,
    has_grown: bool,
}

impl Growth {
    /// Adds the present height to what was seen before.
    pub(super) fn observe(before: Option<Growth>, height: u64, now: Monotonic) -> Growth {
        match before {
            Some(before) if height <= before.height => Growth { height, ..before },
            Some(_) | None => Growth { height, since: now, has_grown: before.is_some() },
        }
    }

    /// Whether the ledger is fresh. `None` if the date of its tip does not decide that, and we have
    /// not watched its height for long enough.
    pub(super) fn is_fresh(self, tip: &LedgerTip, now: Now, round_ms: u64) -> Option<bool> {
        let longest_pause = tip.longest_pause_ms(round_ms);
        if now.wall.since(tip.mined_at) <= longest_pause {
            Some(true)
        } else if now.mono.since(self.since) > longest_pause || !tip.is_fresh(now.wall, round_ms) {
            Some(false)
        } else {
            self.has_grown.then_some(true)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::clock::{DAY_MS, Timestamp};
    use crate::types::rng::Rng;

    const BLOCK_MS: u64 = 600_000;
    const ROUND_MS: u64 = 12 * BLOCK_MS;

    fn at(ms: u64) -> Now {
        Now { wall: Timestamp(ms), mono: Monotonic(ms), synchronised: true }
    }

    /// Judges a tip that is dated 0 after seeing these pairs of time and height. Times are counted
    /// in usual pauses.
    fn judge(seen: &[(u64, u64)], now: u64) -> Option<bool> {
        let growth = seen.iter().fold(None, |before, (time, height)| {
            Some(Growth::observe(before, *height, Monotonic(time * BLOCK_MS)))
        });
        let tip = LedgerTip { height: 8, mined_at: Timestamp(0), block_ms: BLOCK_MS };
        growth.unwrap().is_fresh(&tip, at(now * BLOCK_MS), ROUND_MS)
    }

    #[test]
    fn ledger_is_stale_twenty_pauses_after_its_height_last_grew() {
        let seen = [(9, 8), (10, 9), (20, 9), (25, 8)];
        assert_eq!([30, 31].map(|now| judge(&seen, now)), [Some(true), Some(false)]);
    }

    #[test]
    fn node_that_has_just_started_says_only_what_the_date_proves() {
        let said = [20, 21, 40, 41].map(|now| judge(&[(now, 8)], now));
        assert_eq!(said, [Some(true), None, None, Some(false)]);
    }

    #[test]
    fn ledger_that_is_far_behind_is_stale_while_it_catches_up() {
        assert_eq!(judge(&[(99, 7), (100, 8)], 100), Some(false));
    }

    /// `TEST_SCALE=50` simulates a century, and `--nocapture` shows the counts.
    #[test]
    fn years_of_median_times_raise_hardly_a_false_alarm() {
        let years = hypernode_seeds::scaled(20);
        let mut rng = Rng::from_text("bitcoin");
        let mut times: Vec<u64> = (0..70).map(|height| height * BLOCK_MS).collect();
        let (mut growth, mut by_date, mut by_growth) = (None, 0, 0);
        for height in 0..years * 365 * DAY_MS / BLOCK_MS {
            let arrival = times[times.len() - 1];
            // Miners have the same chance in every ten seconds.
            let tries = std::iter::repeat_with(|| rng.one_in(60)).take_while(|found| !found);
            let next = arrival + (tries.count() as u64 + 1) * BLOCK_MS / 60;
            let seen = *growth.insert(Growth::observe(growth, height, Monotonic(arrival)));
            // No limit is shorter than a round, so most blocks need no closer look.
            if next - times[times.len() - 6] > ROUND_MS {
                let dates = times.iter().rev().skip(5).map(|it| Timestamp(*it));
                let tip = LedgerTip::new(height, dates).unwrap();
                let too_old_at = tip.mined_at.0 + tip.longest_pause_ms(ROUND_MS);
                by_date += u64::from((arrival..next).contains(&too_old_at));
                by_growth += u64::from(seen.is_fresh(&tip, at(next), ROUND_MS) == Some(false));
            }
            times.remove(0);
            times.push(next);
        }
        println!("false alarms in {years} years: {by_date} by date alone, {by_growth} by growth");
        assert!(by_date > years && by_growth <= years / 20);
    }
}
