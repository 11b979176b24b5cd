//! Says whether a record that is written now can still be in time, and when a notice ends.

use hypernode_core::types::clock::{Clock, DAY_MS, Slot, Timestamp};

use crate::notice::Notice;

const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;

/// Whether a block can still take an answer before the poll ends.
pub fn takes_answers(poll: &Notice, clock: &Clock, now: Timestamp) -> bool {
    next_block_at(clock, now) < poll.ends_at
}

/// Whether holders can still see a notice that gets its last reader now, and answer it if it is a
/// poll. The round's seal is made by the end of that round.
pub fn can_reach_holders(notice: &Notice, clock: &Clock, now: Timestamp) -> bool {
    let (round, _) = clock.at(next_block_at(clock, now)).unwrap_or_default();
    let sealed_at = clock.start_of(round.next(), Slot(0));
    match notice.poll {
        Some(_) => takes_answers(notice, clock, sealed_at),
        None => sealed_at < notice.ends_at,
    }
}

/// The end of a notice that is to last so long. It is a whole hour or minute, so that two readers
/// who post at the same time write the same notice. It is early only if `days_max` requires that.
pub fn end_after(now: Timestamp, length_ms: u64, days_max: u64) -> Timestamp {
    let step = if length_ms >= DAY_MS {
        HOUR_MS
    } else if length_ms >= 20 * MINUTE_MS {
        MINUTE_MS
    } else {
        1
    };
    let exact = now.plus(length_ms);
    let earlier = Timestamp(exact.0 - exact.0 % step);
    let later = earlier.plus(step);

    let limit = now.plus(days_max * DAY_MS);
    if earlier == exact || (exact <= limit && later > limit) { earlier } else { later }
}

/// By how much two ends may differ and still be meant as one, for a notice of this length.
pub(crate) fn slack_ms(length_ms: u64) -> u64 {
    (length_ms / 20).min(2 * HOUR_MS)
}

/// The start of the next slot in which a block is forged.
fn next_block_at(clock: &Clock, now: Timestamp) -> Timestamp {
    let Some((round, slot)) = clock.at(now) else { return clock.origin };
    let next = Slot(slot.0 + 1);
    if clock.is_forging(next) {
        clock.start_of(round, next)
    } else {
        clock.start_of(round.next(), Slot(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::notice::tests::{clock, day, poll};

    fn before_the_end(ms: u64) -> Timestamp {
        Timestamp(poll().ends_at.0 - ms)
    }

    #[test]
    fn answer_is_too_late_once_the_last_block_before_the_end_is_due() {
        let last_block_ms = u64::from(clock().seal_slots + 1) * clock().slot_ms;
        assert!(takes_answers(&poll(), &clock(), before_the_end(last_block_ms + 1)));
        assert!(!takes_answers(&poll(), &clock(), before_the_end(last_block_ms)));
    }

    #[test]
    fn notice_is_too_late_if_its_round_is_sealed_only_at_its_end() {
        let round_ms = clock().round_ms();
        for notice in [poll(), Notice { poll: None, ..poll() }] {
            assert!(can_reach_holders(&notice, &clock(), before_the_end(round_ms * 3 / 2)));
            assert!(!can_reach_holders(&notice, &clock(), before_the_end(round_ms + 1)));
        }
    }

    #[test]
    fn end_is_the_next_whole_hour_unless_that_is_beyond_the_limit() {
        let hour = Timestamp(day(10).0.next_multiple_of(HOUR_MS));
        let now = hour.plus(MINUTE_MS);
        assert_eq!(end_after(now, 7 * DAY_MS, 14), hour.plus(7 * DAY_MS + HOUR_MS));
        assert_eq!(end_after(now, 14 * DAY_MS, 14), hour.plus(14 * DAY_MS));
        assert!(end_after(now, 14 * DAY_MS + 1, 14) > now.plus(14 * DAY_MS));
    }
}
