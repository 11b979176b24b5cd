//! One read transaction that serves all reads between two commits.
//!
//! Each new transaction writes to LMDB's table of readers, which is a mapped file. The kernel would
//! write that page to the card twice a minute, also on an idle board.

use std::sync::Mutex;

use heed::{RoTxn, WithoutTls};

pub(super) type ReadTxn = RoTxn<'static, WithoutTls>;

/// Empty while the transaction is in use, and after a commit.
#[derive(Default)]
pub(super) struct KeptTxn(Mutex<Option<ReadTxn>>);

impl KeptTxn {
    pub(super) fn take(&self) -> Option<ReadTxn> {
        self.0.lock().ok()?.take()
    }

    /// Keeps `txn` for the next reader. All its reads must have worked, because LMDB refuses
    /// further reads after an error.
    pub(super) fn keep(&self, txn: ReadTxn) {
        if let Ok(mut kept) = self.0.lock() {
            *kept = Some(txn);
        }
    }
}
