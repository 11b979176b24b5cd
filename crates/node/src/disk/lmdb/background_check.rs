//! Checks the whole database while the node uses it, so that a start after a crash need not wait.
//!
//! A thread runs the check of `db check` on one commit. It reads the file without LMDB, so damage
//! cannot crash it. Meanwhile the store holds a read transaction, which keeps LMDB from reusing the
//! pages of that commit, and `access_check.rs` protects the node from what is not checked yet.
//!
//! As long as that transaction lives, each write takes new pages. So pruning pauses, and the check
//! is given up before the file takes too much of the room that is left. The transaction ends when
//! the environment is reopened, as it is for a larger map. The check then begins again.

use std::fs::File;
use std::io;

use smol::channel::{Receiver, TryRecvError};

use super::inspect::inspect_commit;
use super::kept_txn::ReadTxn;
use super::pages::{self, PageError};
use super::walk::Flaws;
use super::{DATA_FILE, OpenStore, Store, StoreError};

/// During the check, the file may grow by the room that is left, divided by this.
const ROOM_DIVISOR: u64 = 4;

/// How far the check of a database has come.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum CheckState {
    /// No check was asked for, or it has found the database intact.
    #[default]
    Done,
    Running,
    /// It has found damage, or cannot be finished while the database is written.
    Failed,
}

/// A thread that checks one commit. Dropping this makes it stop at its next page.
pub(super) struct BackgroundCheck {
    result: Receiver<io::Result<Flaws>>,
    /// The check is given up once LMDB has pages beyond this size.
    used_bytes_max: u64,
    _txn: ReadTxn,
}

impl Store {
    /// Begins the check that [`Store::open_unchecked`] has asked for, or looks for its result. It
    /// never waits. After a failure, close the store and check it with `inspect`.
    pub(crate) fn poll_check(&mut self) -> CheckState {
        match self.advance_check() {
            Ok(()) if self.access_check.is_some() => CheckState::Running,
            Ok(()) => CheckState::Done,
            Err(error) => {
                log::error!("{error}");
                CheckState::Failed
            }
        }
    }

    fn advance_check(&mut self) -> Result<(), StoreError> {
        let Some(access_check) = &self.access_check else { return Ok(()) };
        access_check.require_no_damage()?;
        // A store that is closed since an error is opened again later.
        let Some(open) = &self.open else { return Ok(()) };

        let Some(check) = &open.background_check else {
            let check = self.begin_check(open)?;
            self.set_background_check(Some(check));
            return Ok(());
        };

        let failed = |error| StoreError::io(&self.dir, "check", error);
        let flaws = match check.result.try_recv() {
            Ok(result) => result.map_err(failed)?,
            Err(TryRecvError::Closed) => {
                return Err(failed(io::Error::other("its thread has ended")));
            }
            Err(TryRecvError::Empty) if open.used_bytes() > check.used_bytes_max => {
                return Err(failed(io::Error::other(
                    "there is too little room to write meanwhile",
                )));
            }
            Err(TryRecvError::Empty) => return Ok(()),
        };
        if let Some(flaw) = flaws.kept.first() {
            access_check.note_damage(flaw.to_string());
        }
        access_check.require_no_damage()?;

        log::info!("the database is checked, and intact");
        self.access_check = None;
        self.set_background_check(None);
        Ok(())
    }

    #[allow(clippy::disallowed_methods, reason = "the check reads a slow card for minutes")]
    fn begin_check(&self, open: &OpenStore) -> Result<BackgroundCheck, StoreError> {
        let failed = |error| StoreError::io(&self.dir, "check", error);
        let used_bytes = open.used_bytes();
        let room_bytes = self.usage()?.room_to_grow_bytes(used_bytes);

        // Only this store commits, so the transaction and the meta page are of the same commit.
        let txn = open.begin_read(&self.dir)?;
        let file = File::open(self.dir.join(DATA_FILE)).map_err(failed)?;
        let meta = pages::read_newest_meta(&file).map_err(|error| match error {
            PageError::Io(error) => failed(error),
            PageError::Corrupt(why) => StoreError::damaged(&self.dir, why),
        })?;

        let network_id = self.network_id;
        let (sender, result) = smol::channel::bounded(1);
        let thread = std::thread::Builder::new().name("database check".to_owned());
        let spawned = thread.spawn(move || {
            let flaws = inspect_commit(&file, meta, network_id, &|| sender.is_closed());
            // Sending fails only if the check was dropped.
            let _ = sender.try_send(flaws);
        });
        spawned.map_err(failed)?;

        log::info!("the database is checked while the node runs");
        let used_bytes_max = used_bytes + room_bytes / ROOM_DIVISOR;
        Ok(BackgroundCheck { result, used_bytes_max, _txn: txn })
    }

    fn set_background_check(&mut self, check: Option<BackgroundCheck>) {
        if let Some(open) = &mut self.open {
            open.background_check = check;
        }
    }
}

#[cfg(test)]
mod tests;
