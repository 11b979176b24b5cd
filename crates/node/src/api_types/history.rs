//! The node's statistics over time. The file `status.history` stores [`HistoryRow`]s without the
//! names of their fields, so the order of the fields must not change.

use hypernode_core::types::clock::Timestamp;
use serde::{Deserialize, Serialize};

/// The node's measurements over time, `hypernode.history/1`. The oldest row comes first.
#[derive(Debug, Serialize, Deserialize)]
pub struct HistoryDocument {
    /// A row for each hour in which the node ran or had a turn, including the current hour.
    pub hours: Vec<HistoryRow>,
    /// A row for each ten seconds of the last hour, since the node started.
    pub recent: Vec<HistoryRow>,
}

/// A node's statistics over one period.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryRow {
    /// When the period began.
    pub at: Timestamp,
    /// How long the node ran in the period.
    pub seconds: u64,
    pub healthy_seconds: u64,
    pub cpu_ms: u64,
    /// The peak memory use in the period.
    pub memory_bytes: u64,
    /// The size of the database at the end of the period.
    pub database_bytes: u64,
    pub disk_free_bytes: u64,
    pub written_bytes: u64,
    pub received_bytes: u64,
    pub sent_bytes: u64,
    /// The number of seals whose delay, from the end of their round's last slot, is known.
    pub seals: u64,
    /// The mean delay of the period's seals.
    pub seal_delay_ms: Option<u64>,
    /// The number of our own slots whose block is sealed.
    pub forged: u64,
    /// The number of our own slots that were missed, or whose block was lost.
    pub missed: u64,
}

impl HistoryRow {
    /// Extends this period by the one that follows it.
    pub fn merge_next_period(&mut self, next: &HistoryRow) {
        let seals = self.seals + next.seals;
        let total_delay_ms = self.total_delay_ms().saturating_add(next.total_delay_ms());
        // An hour in which the node was off has no sizes.
        let was_off = next.seconds == 0 && next.database_bytes == 0;
        let with_sizes = if was_off { *self } else { *next };

        *self = HistoryRow {
            at: self.at,
            seconds: self.seconds + next.seconds,
            healthy_seconds: self.healthy_seconds + next.healthy_seconds,
            cpu_ms: self.cpu_ms + next.cpu_ms,
            memory_bytes: self.memory_bytes.max(next.memory_bytes),
            written_bytes: self.written_bytes + next.written_bytes,
            received_bytes: self.received_bytes + next.received_bytes,
            sent_bytes: self.sent_bytes + next.sent_bytes,
            seals,
            seal_delay_ms: total_delay_ms.saturating_add(seals / 2).checked_div(seals),
            forged: self.forged + next.forged,
            missed: self.missed + next.missed,
            ..with_sizes
        };
    }

    /// The sum of the delays of the period's seals.
    fn total_delay_ms(&self) -> u64 {
        self.seal_delay_ms.unwrap_or(0).saturating_mul(self.seals)
    }
}
