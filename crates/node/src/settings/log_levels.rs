//! The parts of a node whose levels in the log can be set one by one.

use std::fmt;
use std::sync::{PoisonError, RwLock};

use log::LevelFilter;

/// The log target of the status report on SIGUSR1. No log level hides it.
pub(crate) const STATUS_REPORT_TARGET: &str = "hypernode/asked";
/// The log target of the notes about single messages, which all have the level `debug`.
pub(crate) const MEMPOOL_TARGET: &str = "hypernode/mempool";

/// The name of each part, and the prefixes of its log targets. The first match wins.
const LOG_TARGETS_BY_PART: [(&str, &[&str]); 11] = [
    ("mempool", &[MEMPOOL_TARGET]),
    ("chain", &["hypernode/chain"]),
    ("seals", &["hypernode/seals"]),
    ("sync", &["hypernode/sync"]),
    ("signing", &["hypernode/signing"]),
    ("members", &["hypernode/members"]),
    ("discovery", &["hypernode_node::net::discovery"]),
    ("peers", &["hypernode/peers", "hypernode_node::net"]),
    ("ledger", &["hypernode/ledger", "hypernode_node::disk::ledger"]),
    ("disk", &["hypernode/disk", "hypernode_node::disk", "hypernode_node::engine"]),
    ("api", &["hypernode_node::http", "hypernode_node::apps"]),
];

/// The general log level, and the overrides for single parts of the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogLevels {
    pub general: LevelFilter,
    overrides_by_part: [Option<LevelFilter>; LOG_TARGETS_BY_PART.len()],
}

static LEVELS: RwLock<LogLevels> = RwLock::new(LogLevels::new(LevelFilter::Info));

impl LogLevels {
    /// Uses one log level for all parts.
    pub(crate) const fn new(general: LevelFilter) -> LogLevels {
        LogLevels { general, overrides_by_part: [None; LOG_TARGETS_BY_PART.len()] }
    }

    /// Gives a part its own level.
    pub(crate) fn set(&mut self, part: &str, level: LevelFilter) -> Result<(), String> {
        let names = LOG_TARGETS_BY_PART.map(|(name, _)| name);
        let at = names.iter().position(|name| name.eq_ignore_ascii_case(part));
        let at = at.ok_or_else(|| format!("{part:?} is none of the parts {}", names.join(", ")))?;
        self.overrides_by_part[at] = Some(level);
        Ok(())
    }

    /// The log levels now in effect.
    pub(crate) fn current() -> LogLevels {
        *LEVELS.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Puts these log levels into effect for the whole process.
    pub fn apply(self) {
        *LEVELS.write().unwrap_or_else(PoisonError::into_inner) = self;
        let part_levels = self.overrides_by_part.into_iter().flatten();
        let most_verbose = part_levels.fold(self.level_for(STATUS_REPORT_TARGET), Ord::max);
        log::set_max_level(most_verbose);
    }

    /// The level for the lines of a target.
    pub(crate) fn level_for(&self, target: &str) -> LevelFilter {
        if target == STATUS_REPORT_TARGET {
            return self.general.max(LevelFilter::Info);
        }
        let part = LOG_TARGETS_BY_PART
            .iter()
            .position(|(_, prefixes)| prefixes.iter().any(|prefix| target.starts_with(prefix)));
        part.and_then(|at| self.overrides_by_part[at]).unwrap_or(self.general)
    }
}

/// As in `INFO,mempool=DEBUG`.
impl fmt::Display for LogLevels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.general)?;
        for ((name, _), own_level) in LOG_TARGETS_BY_PART.iter().zip(self.overrides_by_part) {
            if let Some(level) = own_level {
                write!(f, ",{name}={level}")?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn parts_name_only_modules_that_exist() {
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
        let targets = LOG_TARGETS_BY_PART.iter().flat_map(|(_, targets)| *targets);
        for target in targets.filter(|target| target.contains("::")) {
            let (package, module) = target.split_once("::").unwrap();
            assert_eq!(package, env!("CARGO_CRATE_NAME"), "{target}");
            let file = source.join(module.replace("::", "/")).with_extension("rs");
            assert!(file.exists(), "{target}");
        }
    }
}
