//! The updater's persistent state: one small file that belongs to root and is replaced atomically.
//!
//! Everybody may read it, so that `update status` needs no `sudo`.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::file::{self, io_failure};
use hypernode_node::disk::directory::{Lock, LockError};
use hypernode_node::disk::small_file::{Contents, DamageOutcome, SmallFile};
use hypernode_node::disk::update_status::{self, DIRECTORY};
use serde::{Deserialize, Serialize};

use super::publisher_set::{Move, PublisherSet};
use super::release::Release;
use super::trial::Trial;
use super::version::Version;

const FILE: &str = "memory.toml";
const LOCK_FILE: &str = "lock";
/// The directory of the bridges that are kept.
pub(super) const BRIDGES_DIR: &str = "bridges";
const RETIRED_MAX: usize = 32;
/// The longest pause after a failure, in runs of the timer: half a day.
const PAUSE_RUNS_MAX: u32 = 48;
const REPAIR_ADVICE: &str = "`sudo hypernode update apply` repairs it. It may go back to the \
                             version before, or install a new one";

/// The state that the updater keeps between runs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Memory {
    /// The highest sequence of a release that was installed here and found good. Older ones are
    /// never taken.
    pub sequence: u64,
    /// The owner wants no updates for now.
    pub paused: bool,
    /// The owner has switched automatic updates off on the page. This copy of the node's last
    /// answer counts while the node is down.
    pub switched_off: bool,
    /// The newest release that did not work here.
    pub rejected: Option<Rejected>,
    /// Other versions that did not work here. Their publishers may renew any of them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rejected_before: Vec<Version>,
    /// The version that the last update installed. The package kept for a rollback is valid only
    /// while this version is installed.
    pub replaced_by: Option<Version>,
    /// The last valid text of the settings, which replaces a file that has lost its contents.
    pub settings: Option<String>,
    /// The last change of the publishers.
    pub crossing: Option<Crossing>,
    /// The publishers that bridges have led away from, oldest first. No bridge leads back to them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub retired: Vec<PublisherSet>,
    /// A release that waits for its turn.
    pub waiting: Option<Waiting>,
    /// The release that is being installed or tested.
    pub trial: Option<Trial>,
}

/// What a bridge has changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Crossing {
    /// Only in a crossing that 0.6.0 has stored. Its updater goes back to the old publishers and their
    /// `sequence` when it rolls this version back.
    pub version: Option<Version>,
    pub sequence: u64,
    pub from: PublisherSet,
    pub to: PublisherSet,
}

/// A release that failed its checks or was rolled back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rejected {
    pub sequence: u64,
    pub version: Version,
    pub why: String,
}

/// A release that is not installed yet.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Waiting {
    pub sequence: u64,
    pub version: Option<Version>,
    /// How many runs of the timer have seen this release while the node was healthy.
    pub looks: u32,
    /// How many consecutive runs have found enough other members running the release.
    pub ahead: u32,
    /// How many consecutive runs have found the node unhealthy.
    pub unwell: u32,
    /// How many trials of the release were inconclusive.
    pub tries: u32,
    /// How often a trial could not be begun, and how many runs of the timer pass before the next try.
    #[serde(default)]
    pub failures: u32,
    #[serde(default)]
    pub pause: u32,
    /// Why the release is waiting, for `update status`.
    pub why: String,
}

impl Waiting {
    /// Resets the counters if `release` replaces the one that is waiting.
    pub(crate) fn reset_if_newer(&mut self, release: &Release) {
        if release.sequence > self.sequence || self.version != Some(release.version) {
            let version = Some(release.version);
            *self = Waiting { sequence: release.sequence, version, ..Waiting::default() };
        }
    }

    /// Each try writes the package to the card again, so the pause doubles with each failure.
    pub(crate) fn record_failure(&mut self, why: &str) {
        self.pause = 2_u32.saturating_pow(self.failures).min(PAUSE_RUNS_MAX) - 1;
        self.failures = self.failures.saturating_add(1);
        self.set_reason(why);
    }

    /// The version and why it waits, if it is newer than the installed one.
    pub fn if_newer_than(&self, installed: Option<Version>) -> Option<(Version, &str)> {
        let version = self.version?;
        if installed.is_some_and(|installed| version <= installed) {
            return None;
        }
        Some((version, &self.why))
    }

    /// Records why the release waits. The text is partly untrusted, so it is sanitised and
    /// truncated.
    pub(crate) fn set_reason(&mut self, why: &str) {
        self.why = why.chars().filter(|letter| !letter.is_control()).take(200).collect();
    }
}

impl Memory {
    /// Reads the file. Without one the memory is empty.
    pub fn read() -> Result<Memory, CommandError> {
        let path = path(FILE);
        match SmallFile::at(&path).readable_by_all().read(Memory::parse) {
            Ok(Contents::Valid(memory)) => Ok(memory),
            Ok(Contents::Missing) => Ok(Memory::default()),
            Ok(Contents::Lost) => {
                let message = format!("{} is damaged, and has no usable copy", path.display());
                Err(CommandError::new(Exit::Damaged, "update_memory", message)
                    .action(REPAIR_ADVICE))
            }
            Err(error) => {
                Err(io_failure("file", format!("{} cannot be read", path.display()), &error))
            }
        }
    }

    /// An empty file is valid TOML, but it has lost its contents.
    fn parse(bytes: &[u8]) -> Option<Memory> {
        let text = std::str::from_utf8(bytes).ok()?;
        if text.trim().is_empty() {
            return None;
        }
        toml::from_str(text).ok()
    }

    /// Keeps the remains of a lost file, so that the node reports the loss. The file itself stays
    /// until it is rewritten: without it, the next run would not know that a trial may be open.
    pub(crate) fn report_loss() {
        let _ = std::fs::copy(path(FILE), DamageOutcome::Lost.remains_of(&path(FILE)));
    }

    /// Remembers a release that did not work here, without forgetting earlier ones.
    pub(crate) fn reject(&mut self, rejected: Rejected) {
        let earlier = self.rejected.replace(rejected);
        if let Some(earlier) = earlier
            && !self.rejected_before.contains(&earlier.version)
        {
            self.rejected_before.push(earlier.version);
        }
    }

    /// Why the timer must not install a release. A renewal has a higher sequence and the same
    /// packages, so the version counts as well.
    pub(crate) fn why_rejected(&self, release: &Release) -> Option<&str> {
        if let Some(rejected) = &self.rejected
            && (release.version == rejected.version || release.sequence <= rejected.sequence)
        {
            return Some(&rejected.why);
        }
        self.rejected_before.contains(&release.version).then_some("it did not work here")
    }

    pub(super) fn has_rejected(&self, version: Version) -> bool {
        self.rejected.as_ref().is_some_and(|rejected| rejected.version == version)
            || self.rejected_before.contains(&version)
    }

    /// Notes that the settings are about to follow a bridge.
    pub(super) fn retire(&mut self, moved: &Move) {
        if !self.has_retired(&moved.from) {
            self.retired.push(moved.from.clone());
        }
        if self.retired.len() > RETIRED_MAX {
            self.retired.remove(0);
        }

        let Move { from, to } = moved.clone();
        self.crossing = Some(Crossing { version: None, sequence: self.sequence, from, to });
    }

    pub(super) fn has_retired(&self, publishers: &PublisherSet) -> bool {
        self.retired.iter().any(|retired| retired.is_same_as(publishers))
    }

    /// Notes that the settings name other publishers than before. Their numbers have nothing to do
    /// with the earlier ones: a renewed bridge outranks the releases that it leads to.
    pub(super) fn start_over_with(&mut self, present: &PublisherSet) {
        self.sequence = 0;
        self.waiting = None;
        if let Some(rejected) = &mut self.rejected {
            rejected.sequence = 0;
        }
        if let Some(trial) = &mut self.trial {
            trial.sequence = 0;
        }

        // The owner may choose anybody, and the bridges then count from there.
        let is_by_bridge =
            self.crossing.as_ref().is_some_and(|crossing| crossing.to.is_same_as(present));
        if !is_by_bridge {
            self.retired.clear();
        }
    }

    /// The version that waits, and why. `None` during a trial, or if it was installed by hand.
    pub(crate) fn pending(&self, installed: Option<Version>) -> Option<(Version, &str)> {
        if self.trial.is_some() {
            return None;
        }
        self.waiting.as_ref()?.if_newer_than(installed)
    }

    /// Writes the state to disk, durably.
    pub(crate) fn write(&self) -> Result<(), CommandError> {
        let text = toml::to_string(self).expect("plain data");
        let written = SmallFile::at(&path(FILE)).readable_by_all().write(text.as_bytes());
        written.map_err(|error| file::write_failure(&path(FILE), &error))
    }
}

/// The path of a file in the updater's directory.
pub(crate) fn path(name: &str) -> PathBuf {
    Path::new(DIRECTORY).join(name)
}

/// Atomically writes a file in the updater's directory.
pub(crate) fn write_file(name: &str, mode: u32, bytes: &[u8]) -> Result<(), CommandError> {
    file::replace(&path(name), bytes, mode)
}

/// Deletes all files in the updater's directory except the state, the status, the lock, the bridges
/// and `kept`.
pub(crate) fn delete_files_except(kept: &[&str]) {
    let files = std::fs::read_dir(DIRECTORY).into_iter().flatten().flatten();
    for file in files {
        let name = file.file_name();
        let is_memory = name.as_encoded_bytes().starts_with(FILE.as_bytes());
        let is_permanent = [LOCK_FILE, update_status::FILE, BRIDGES_DIR]
            .iter()
            .any(|permanent| name == *permanent);
        if is_memory || is_permanent || kept.iter().any(|kept| name == *kept) {
            continue;
        }

        let path = file.path();
        // A file that cannot be deleted harms nobody.
        let _ =
            if path.is_dir() { std::fs::remove_dir_all(path) } else { std::fs::remove_file(path) };
    }
}

/// Makes the directory, and keeps other updates out until dropped.
pub(crate) fn lock() -> Result<Lock, CommandError> {
    std::fs::create_dir_all(DIRECTORY).map_err(|error| directory_failure(&error))?;
    Lock::acquire(&path(LOCK_FILE)).map_err(|error| match error {
        LockError::Io(error) => directory_failure(&error),
        LockError::Held { .. } => {
            CommandError::new(Exit::Later, "update_runs", "an update is going on already")
                .action("`hypernode update status` shows how far it is; to interrupt it: sudo systemctl stop hypernode-update")
        }
    })
}

fn directory_failure(error: &std::io::Error) -> CommandError {
    match error.kind() {
        ErrorKind::PermissionDenied => {
            CommandError::new(Exit::Permission, "permission", "only root can control updates")
                .action("run it with sudo")
        }
        _ => io_failure("file", format!("{DIRECTORY} cannot be used"), error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejected_version_stays_rejected_when_it_is_renewed() {
        let text = "product = 'hypernode'\nchannel = 'stable'\nsequence = 7\nversion = '9.0.0'\n\
            oldest = '0.1.0'\nexpires = 2030-01-01\nurgency = 'normal'\nsign_state_format = 1\npackages = []";
        let renewed = Release::parse(text).unwrap();

        let mut memory = Memory::default();
        for (version, is_rejected) in [("9.1.0", false), ("9.0.0", true), ("9.2.0", true)] {
            let version = version.parse().unwrap();
            memory.reject(Rejected { sequence: 6, version, why: String::new() });
            assert_eq!(memory.why_rejected(&renewed).is_some(), is_rejected, "after {version}");
        }
    }

    #[test]
    fn numbers_start_again_with_other_publishers_and_only_the_owner_clears_the_retired() {
        let at = |source: &str| PublisherSet { source: source.into(), keys: vec![], names: None };
        let mut memory = Memory { sequence: 9, ..Memory::default() };
        let version = "9.0.0".parse().unwrap();
        memory.reject(Rejected { sequence: 10, version, why: String::new() });

        memory.retire(&Move { from: at("/1"), to: at("/2") });
        memory.start_over_with(&at("/2"));

        assert_eq!(memory.sequence, 0);
        assert_eq!(memory.rejected.as_ref().unwrap().sequence, 0);
        assert!(memory.has_rejected(version) && memory.has_retired(&at("/1")));

        memory.start_over_with(&at("/mine"));
        assert!(!memory.has_retired(&at("/1")));
    }
}
