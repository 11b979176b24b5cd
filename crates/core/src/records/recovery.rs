//! Remembers that the database may lack records that our key has signed (`docs/protocol.md` §7).
//!
//! A lost or restored database does not know the newest idempotency keys. Catching up brings back
//! those in the chain, but that is not enough: a peer that we cannot reach may still hold a record
//! of ours. If we gave the client's retry another number, both could be sealed.
//!
//! A record is valid only in the round of its signature and in the next. So the node waits until
//! the round after its start is sealed. Each earlier record is then in the chain, or never will be.
//!
//! We assume such a database if our last vote rests on a seal or on blocks that it lacks, if the
//! sign state is unproven or waiting, or if the file `last-record` beside the sign state has a
//! higher number. While we wait, we send a heartbeat in every round, to wake an idle network.

use crate::contract::pruned;
use crate::contract::tables::{DbView, Overlay, RowKind, Table};

/// Whether the node waits to learn what has become of the records that it signed before its start.
pub(crate) struct Recovery {
    /// Mirrors a row of the database. Without that row, a node that restarts after it has caught up
    /// would find nothing wrong.
    is_running: bool,
}

impl Recovery {
    pub(crate) fn open(db: &dyn DbView) -> Recovery {
        Recovery { is_running: pruned::get::<u64>(db, RowKind::LostRecords, &[]).is_some() }
    }

    pub(crate) fn is_running(&self) -> bool {
        self.is_running
    }

    pub(crate) fn begin(&mut self, db: &mut Overlay) {
        if !self.is_running {
            self.is_running = true;
            pruned::put(db, RowKind::LostRecords, &[], &0_u64);
        }
    }

    pub(crate) fn finish(&mut self, db: &mut Overlay) {
        self.is_running = false;
        db.delete(Table::OwnRecords, RowKind::LostRecords.key(&[]));
    }
}
