//! Writes the entries that do not fit a record, one after another and a few parts at a time.
//!
//! The chain takes a member's records in order. If all parts were queued at once, short calls would
//! wait behind them, and for a whole round once the parts have used up the member's quota. So the
//! next parts are queued only when the earlier ones have run, and only while they leave some of the
//! round's quota to other calls.

use std::time::Duration;

use hypernode_spaces::batch::Entry;
use hypernode_spaces::error::Error;
use smol::Timer;
use smol::channel::{self, Receiver, Sender};
use smol::future::FutureExt;

use crate::executor::ReplySender;
use crate::http::unavailable;
use crate::log::{Log, Quota};
use crate::machine::Reply;
use crate::quota::QUOTA_POLL_INTERVAL;

/// The most parts that are queued together. They leave one record of a request to other calls.
const PARTS_IN_FLIGHT_MAX: usize = 7;
/// The most that the record of one part takes of the quota: 60 KiB of text, and its envelope.
const PART_RECORD_BYTES: u64 = 60 * 1024 + 256;
/// Parts leave the quota divided by this to other calls. That is more than urgent calls keep for
/// themselves, and still lets 15 parts into a round among friends.
const QUOTA_RESERVE_DIVISOR: u64 = 12;

/// Feeds the parts of long entries into the queue of the short ones.
pub(crate) struct PartWriter<'a, L> {
    pub log: &'a L,
    pub calls: &'a Sender<(Entry, ReplySender)>,
}

impl<L: Log> PartWriter<'_, L> {
    /// Writes entries until the channel closes. It gives an entry up when its caller has gone.
    pub(crate) async fn run(self, entries: &Receiver<(Entry, ReplySender)>) {
        while let Ok((entry, answer)) = entries.recv().await {
            let abandoned = async {
                answer.closed().await;
                None
            };
            if let Some(result) = abandoned.or(async { Some(self.write(entry).await) }).await {
                // The caller may have gone just now.
                let _ = answer.try_send(Ok(result));
            }
        }
    }

    async fn write(&self, entry: Entry) -> Result<Vec<u8>, Error> {
        let entry_id = getrandom::u64().map_err(unavailable)?;
        let parts = entry.split(entry_id);
        let mut start = 0;
        loop {
            let allowed_parts = self.wait_for_quota().await;
            let end = parts.len().min(start + allowed_parts);
            let reply = self.write_parts(&parts[start..end]).await?;
            start = match reply {
                Ok(Ok(_)) if end < parts.len() => end,
                // The key space has dropped the earlier parts.
                Ok(Err(Error::Gone)) => 0,
                Ok(result) => return result,
                // Only the last part can lack fuel, and the others stay stored.
                Err(wait) => {
                    Timer::after(Duration::from_millis(wait.wait_ms)).await;
                    parts.len() - 1
                }
            };
        }
    }

    /// Queues parts together, and returns the reply to the first that fails, or else to the last.
    async fn write_parts(&self, parts: &[Entry]) -> Result<Reply, Error> {
        let mut replies = Vec::new();
        for part in parts {
            let (answer, answered) = channel::bounded(1);
            self.calls.send((part.clone(), answer)).await.map_err(unavailable)?;
            replies.push(answered);
        }
        let mut reply = Ok(Ok(Vec::new()));
        for answered in &replies {
            if matches!(reply, Ok(Ok(_))) {
                reply = answered.recv().await.map_err(unavailable)?;
            }
        }
        Ok(reply)
    }

    /// Waits until at least one part may be written, and returns how many.
    async fn wait_for_quota(&self) -> usize {
        loop {
            // If the node does not answer, the write finds that out and reports it.
            let Ok(Some(quota)) = self.log.quota().await else { return PARTS_IN_FLIGHT_MAX };
            let parts = parts_within(quota);
            if parts > 0 {
                return parts;
            }
            Timer::after(QUOTA_POLL_INTERVAL).await;
        }
    }
}

/// How many parts fit into what is left of a quota, beside the reserve for other calls.
fn parts_within(quota: Quota) -> usize {
    // No wait would help, and the node says why it refuses.
    let Some(spare) = quota.bytes.checked_sub(PART_RECORD_BYTES) else { return 1 };
    let reserve = (quota.bytes / QUOTA_RESERVE_DIVISOR).min(spare / 2);
    let parts = quota.bytes_free().saturating_sub(reserve) / PART_RECORD_BYTES;
    usize::try_from(parts).unwrap_or(usize::MAX).min(PARTS_IN_FLIGHT_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_leave_a_reserve_and_advance_with_any_quota() {
        let parts = |bytes, bytes_left| parts_within(Quota::new(bytes, bytes_left));
        assert_eq!([1 << 20, 200_000, 120_000].map(|left| parts(1 << 20, left)), [7, 1, 0]);
        assert_eq!([parts(65_536, 65_000), parts(4_096, 0), parts(0, 0)], [1; 3]);
    }
}
