//! The health of the whole node: the core's verdict, and what the core cannot see of key spaces,
//! the journal and the archive. `/health`, `status`, `check`, `watch`, the page, the metrics and
//! the log all show the result of [`judge_health`].
//!
//! May import: `host`, `line`, `engine`, `archive`.

use std::path::Path;

use hypernode_core::contract::status::Status;
use hypernode_core::monitor::health::{self, Reason, Verdict};
use hypernode_core::monitor::holder::HolderStatus;
use hypernode_core::types::clock::{Now, Timestamp, words};
use hypernode_core::types::compact::CompactSort;
use hypernode_core::types::text::plain;

use crate::shell::archive::state::ArchiveState;
use crate::shell::engine::{Engine, Failure};
pub(crate) use key_spaces::{KeySpaces, REPORT_TIMEOUT_MS};
pub(crate) use leaving::Leaving;

mod key_spaces;
mod leaving;
mod line;
pub(crate) mod restoring;

/// The health of a node with this status, or with this failure of its storage. Its document is
/// `hypernode.health/1`.
pub fn verdict(status: Result<&Status, &Failure>) -> Verdict {
    match status {
        Ok(status) => health::judge(status),
        Err(failure) => Verdict::storage_failed(&failure.cause, failure.action),
    }
}

/// Like [`verdict`], but also judges what [`Status`] has no field for: a newcomer's admission, open
/// ports, the disk's reserve, and the tasks that run beside the core.
pub(crate) fn judge_health(engine: &Engine, status: &Result<Status, &Failure>) -> Verdict {
    judge_with_holder(engine, status).0
}

/// Like [`judge_health`], and also returns the answers for the holder, which it has to build anyway.
pub(crate) fn judge_with_holder(
    engine: &Engine,
    status: &Result<Status, &Failure>,
) -> (Verdict, Option<HolderStatus>) {
    match (status, engine.node()) {
        (Ok(status), Ok(node)) => {
            let mut verdict =
                health::judge(status).with_admission(status, node.own_admission().as_ref());
            node.explain_missing_quorum(status, &mut verdict);
            let holder = node.holder_status(status);
            if let Some(holder) = &holder {
                holder.explain_health(&mut verdict);
            }
            node.add_open_port_hints(&mut verdict);
            line::explain_silence(&engine.line, node, status, &mut verdict);
            node.explain_low_disk_space(&mut verdict);
            verdict.reasons.extend_from_slice(&engine.shell_health_problems);
            restoring::explain(engine, status, &mut verdict);
            if let Some(leaving) = Leaving::of(engine, status) {
                leaving.reword(&mut verdict);
            }
            verdict.reasons.compact_sort_by_key(|reason| std::cmp::Reverse(reason.health));
            verdict.health =
                verdict.reasons.iter().map(|it| it.health).fold(verdict.health, Ord::max);
            (verdict, holder)
        }
        _ => (verdict(status.as_ref().map_err(|failure| *failure)), None),
    }
}

/// What is wrong with the journal, and with the last push to an archive.
pub(crate) fn find_storage_problems(engine: &Engine, dir: Option<&Path>, now: Now) -> Vec<Reason> {
    let push = dir.and_then(ArchiveState::read).and_then(|it| archive_push_problem(&it, now));
    engine.journal_problem().into_iter().chain(push).collect()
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
