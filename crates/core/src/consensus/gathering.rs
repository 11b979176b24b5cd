//! Lets members that keep writing share a block (`docs/protocol.md` §10).
//!
//! A member's clients often write again a moment after their records are sealed. If the next
//! instance began at once, these writes would always miss it. The members would then take turns,
//! and each would pay for a whole seal with its signatures and flushes. So an instance waits
//! briefly for as many writers as both of the last two instances had. A lone writer never waits,
//! nor do two writes that overlap by chance.

use crate::types::clock::Monotonic;

/// The wait lasts for this many times the average time of a seal, and `WAIT_MS_MAX` at most.
const WAIT_FACTOR: u64 = 2;
const WAIT_MS_MAX: u64 = 100;

#[derive(Debug, Default)]
pub(crate) struct Gathering {
    /// The most members whose records waited at once, in the open instance and in the one before.
    writers: usize,
    writers_before: usize,
    /// How many members had records in both of the last two instances.
    expected_writers: usize,
    deadline: Monotonic,
}

impl Gathering {
    pub(crate) fn begin_instance(&mut self, now: Monotonic, average_seal_ms: u64) {
        *self = Gathering {
            writers: 0,
            writers_before: self.writers,
            expected_writers: self.writers.min(self.writers_before),
            deadline: now.plus((WAIT_FACTOR * average_seal_ms).min(WAIT_MS_MAX)),
        };
    }

    /// Notes how many members have records waiting now.
    pub(crate) fn note_writers(&mut self, count: usize) {
        self.writers = self.writers.max(count);
    }

    /// Until when to wait for more writers. `None` if all have written.
    pub(crate) fn deadline(&self) -> Option<Monotonic> {
        (self.writers < self.expected_writers).then_some(self.deadline)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How long the last of some instances waits, given the number of writers in each.
    fn wait_ms(writers: &[usize], average_seal_ms: u64) -> Option<u64> {
        let mut gathering = Gathering::default();
        for count in writers {
            gathering.begin_instance(Monotonic(0), average_seal_ms);
            gathering.note_writers(*count);
        }
        gathering.deadline().map(|it| it.0)
    }

    #[test]
    fn only_members_that_keep_writing_are_waited_for() {
        assert_eq!(wait_ms(&[1, 1, 1], 5), None, "a lone writer");
        assert_eq!(wait_ms(&[1, 2, 1], 5), None, "an overlap by chance");
        assert_eq!(wait_ms(&[4, 4, 3], 5), Some(10));
        assert_eq!(wait_ms(&[4, 4, 3], 300), Some(WAIT_MS_MAX));
        assert_eq!(wait_ms(&[4, 4, 4], 5), None, "all have written");
        assert_eq!(wait_ms(&[4, 4, 3, 3], 5), None, "one that has stopped costs one wait");
    }
}
