//! Finds what is wrong beside the core: with files, the journal, the archive and the
//! machine. The core's `judge` gets the results among its facts.
//!
//! May import: `settings`, `api_types`, `host`, `disk`, `engine`, `archive`.

use std::path::Path;

use hypernode_core::report::health::{Health, Reason};
use hypernode_core::types::clock::{Now, Timestamp, words};
use hypernode_core::types::text::plain;

use crate::archive::state::ArchiveState;
use crate::disk::file_io::is_read_only;
use crate::disk::recovery_state::RecoveryState;
use crate::engine::Engine;
pub(crate) use damaged_files::DamagedFiles;
pub(crate) use payouts::{
    find_missing_ledger, find_overdue_payout, hide_wallet, read_timer_earnings, read_timer_wallet,
};

mod damaged_files;
mod debian_updates;
pub mod machine;
mod payouts;

/// What is wrong with the disk, with the journal, and with the last push to an archive.
pub(crate) fn find_storage_problems(engine: &Engine, dir: Option<&Path>, now: Now) -> Vec<Reason> {
    let push_problem =
        dir.and_then(ArchiveState::read).and_then(|state| archive_push_problem(&state, now));
    let is_disk_read_only = engine.node().is_err() && dir.is_some_and(is_read_only);
    let disk_problem = is_disk_read_only.then(read_only_problem);
    engine.journal_problem().into_iter().chain(push_problem).chain(disk_problem).collect()
}

/// Damage that the running node has met. It is only a hint while the core can do without that part.
pub(crate) fn find_database_damage(
    engine: &Engine,
    dir: Option<&Path>,
    now: Now,
) -> Option<Reason> {
    if let Ok(node) = engine.node()
        && node.has_lost_own_seals(now)
        && (node.sealed_height().0 > 0 || dir.is_some_and(|dir| was_alone(dir, engine)))
    {
        let text = "the database has lost its newest seals, and the records in them. Restart the \
                    board on its page, which then offers the ways on";
        return Some(Reason::new("database_damaged", text));
    }

    if !engine.has_found_damage() {
        return None;
    }
    let text =
        "the database is damaged. Restart the board on its page, which then offers the repair";
    let health = if engine.node().is_ok() { Health::Healthy } else { Health::StorageFailed };
    Some(Reason { health, ..Reason::new("database_damaged", text) })
}

fn was_alone(dir: &Path, engine: &Engine) -> bool {
    RecoveryState::read(dir, engine.network()).is_ok_and(|saved| saved.is_alone == Some(true))
}

fn read_only_problem() -> Reason {
    let text = "the card or disk of this board has become read-only, as a worn one does. Download a \
                backup on the board's page before you switch it off, and restore that on a new card";
    Reason::new("disk_read_only", text)
}

fn archive_push_problem(state: &ArchiveState, now: Now) -> Option<Reason> {
    let error = plain(state.error.as_ref()?);
    let backup = match state.last_success {
        Some(at) => {
            let age_ms = now.wall.since(Timestamp(at.saturating_mul(1_000)));
            format!("the backup is {} old", words(age_ms))
        }
        None => "there is no backup".to_owned(),
    };
    let text = format!(
        "the last push to the archive has failed, so {backup}: {error}. This warning ends with the next push that works"
    );
    Some(Reason::new("archive_failing", text))
}
