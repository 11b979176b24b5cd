//! Findings about a machine, and the checks of what can get worse while a node runs: free disk
//! space, temperature and power supply. `check` prints them.

use std::path::Path;

use hypernode_node::host::gauges::{self, DISK_FREE_WARNING_BYTES};
use serde::Serialize;

use crate::error::CommandError;

pub mod sensors;

pub const MIB: u64 = 1 << 20;
const DISK_FREE_CRITICAL_BYTES: u64 = 128 * MIB;
/// The health reasons for which `status` has more detailed lines of its own. `check` has such lines
/// too, or does not count them as faults of this node.
pub const REASONS_WITH_OWN_LINES: [&str; 6] =
    ["system", "unwatched", "evidence", "seal_conflict", "banned", "row_refused"];

/// The severity of a finding, in ascending order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Level {
    /// Worth knowing, and no fault: it does not change the exit code.
    Note,
    Good,
    Warning,
    Critical,
}

/// The result of one check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// What was checked. Scripts rely on these names.
    pub subject: &'static str,
    pub level: Level,
    pub message: String,
    /// Null where nothing is to be done.
    pub action: Option<String>,
}

impl Finding {
    pub fn good(subject: &'static str, message: impl Into<String>) -> Finding {
        Finding { subject, level: Level::Good, message: message.into(), action: None }
    }

    pub fn note(subject: &'static str, message: impl Into<String>) -> Finding {
        Finding { level: Level::Note, ..Finding::good(subject, message) }
    }

    pub fn with_action(self, action: &str) -> Finding {
        Finding { action: Some(action.to_owned()), ..self }
    }

    pub fn warning(subject: &'static str, message: impl Into<String>, action: &str) -> Finding {
        let action = Some(action.to_owned());
        Finding { subject, level: Level::Warning, message: message.into(), action }
    }

    pub fn critical(subject: &'static str, message: impl Into<String>, action: &str) -> Finding {
        Finding { level: Level::Critical, ..Finding::warning(subject, message, action) }
    }

    /// Converts a failure into a critical finding.
    pub fn from_failure(subject: &'static str, failure: &CommandError) -> Finding {
        let action = failure.advice().map(ToOwned::to_owned);
        Finding { subject, level: Level::Critical, message: failure.message().to_owned(), action }
    }
}

pub fn check_disk_space(path: &Path) -> Finding {
    // A directory that does not exist yet will be on the disk of its nearest ancestor.
    let existing = path.ancestors().find(|path| path.exists()).unwrap_or(Path::new("/"));
    let free_bytes = match gauges::read_free_bytes(existing) {
        Ok(free_bytes) => free_bytes,
        Err(error) => {
            let message = format!("{}: {error}", existing.display());
            return Finding::warning("disk", message, "look at it with `df`");
        }
    };
    let message = format!("{} MiB free at {}", free_bytes / MIB, existing.display());
    if free_bytes < DISK_FREE_CRITICAL_BYTES {
        Finding::critical("disk", message, "make room: with a full disk the node signs nothing")
    } else if free_bytes < DISK_FREE_WARNING_BYTES {
        Finding::warning("disk", message, "make room soon")
    } else {
        Finding::good("disk", message)
    }
}
