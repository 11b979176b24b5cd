//! Decides when the journal is flushed, and when its batches are moved into the database, which is
//! called an *intake* (`docs/protocol/13-storage.md`).
//!
//! The node asks for every batch to be on disk at once. That costs two flushes and many pages each
//! time, although most batches hold only what peers have too. So after the switch (§22) this file
//! rewrites the node's outputs. A batch is appended to a journal, and the journal is flushed
//!
//! - before a signature is written to the sign state, so that a vote never outlives the block, the
//!   prepare quorum or the certificate on which it rests;
//! - before a client is told that something is stored;
//! - at once if the batch has rows that only this node has (`write_path.rs`);
//! - otherwise within a second.
//!
//! No timer runs while the journal is empty.

use super::write_path::WritePath;
use crate::contract::event::{Answer, Output};
use crate::contract::tables::Batch;
use crate::types::clock::Monotonic;

/// How long a batch waits for a flush that it can share.
const FLUSH_DELAY_MS: u64 = 900;
/// For this long, a flush or an intake whose time has come waits for an event without outputs, so
/// that it delays no message.
const QUIET_EVENT_WAIT_MS: u64 = 100;
/// The time from one write to the database until the next intake.
const INTAKE_INTERVAL_MS: u64 = 30_000;

/// What the journal of a node holds, and when that must be flushed or taken in.
#[derive(Debug, Default)]
pub(super) struct FlushSchedule {
    /// When to flush. `None` if all batches are on disk.
    flush_at: Option<Monotonic>,
    /// When to take the journal in. `None` if it is empty, and then `flush_at` is `None` too.
    intake_at: Option<Monotonic>,
    /// When the database itself was last written. `None` before the first event.
    committed_at: Option<Monotonic>,
}

impl FlushSchedule {
    /// When `rewrite` must be called, even if the node has no outputs.
    pub(super) fn due(&self) -> Option<Monotonic> {
        self.flush_at.into_iter().chain(self.intake_at).min()
    }

    /// Returns the outputs of one event, with the journal's writes and flushes in their places.
    pub(super) fn rewrite(&mut self, now: Monotonic, outputs: Vec<Output>) -> Vec<Output> {
        let is_quiet = outputs.is_empty();
        let mut rewritten = Vec::new();
        if self.committed_at.is_none() {
            // The previous node may have ended before a flush, and this one has read its batches.
            self.commit(now, Output::Intake, &mut rewritten);
        }

        for output in outputs {
            if let Output::Persist(batch) = output {
                self.write(now, batch, &mut rewritten);
                continue;
            }
            if relies_on_earlier_batches(&output) {
                self.flush(&mut rewritten);
            }
            rewritten.push(output);
        }

        let wait_ms = if is_quiet { 0 } else { QUIET_EVENT_WAIT_MS };
        if self.intake_at.is_some_and(|at| now >= at.plus(wait_ms)) {
            self.commit(now, Output::Intake, &mut rewritten);
        } else if self.flush_at.is_some_and(|at| now >= at.plus(wait_ms)) {
            self.flush(&mut rewritten);
        }
        rewritten
    }

    fn write(&mut self, now: Monotonic, batch: Batch, outputs: &mut Vec<Output>) {
        let path = WritePath::for_batch(&batch);
        if path == WritePath::Direct {
            self.commit(now, Output::Persist(batch), outputs);
            return;
        }
        outputs.push(Output::Append(batch));
        let flush_at = *self.flush_at.get_or_insert(now.plus(FLUSH_DELAY_MS));
        // After a quiet time the intake takes the place of the first late flush. So a lone batch
        // costs the card what it would cost without a journal.
        let allowed_at = self.committed_at.unwrap_or(now).plus(INTAKE_INTERVAL_MS);
        self.intake_at.get_or_insert(flush_at.max(allowed_at));
        if path == WritePath::Flushed {
            self.flush(outputs);
        }
    }

    fn flush(&mut self, outputs: &mut Vec<Output>) {
        if self.flush_at.is_some() {
            self.flush_at = None;
            outputs.push(Output::Flush);
        }
    }

    /// Adds an output that writes to the database itself, and so empties the journal.
    fn commit(&mut self, now: Monotonic, output: Output, outputs: &mut Vec<Output>) {
        outputs.push(output);
        *self = FlushSchedule { flush_at: None, intake_at: None, committed_at: Some(now) };
    }
}

/// Whether all batches before this output must be on disk when it is carried out.
fn relies_on_earlier_batches(output: &Output) -> bool {
    if let Output::Reply { answer, .. } = output {
        // These two answers only read what is final, and no power cut here can change that.
        return !matches!(answer, Answer::Fresh(_) | Answer::SnapshotPart(_));
    }
    matches!(output, Output::Guard(_))
}

#[cfg(test)]
mod tests;
