//! What an import does to the directories of the key spaces.
//!
//! The states in them belong to the old database, and may be ahead of the new one or on another
//! chain. So they are moved aside, and each program starts again from a snapshot or from its first
//! call. Snapshots up to the new seal stay, because an export may lack them, and a program uses one
//! only if the chain names its hash.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use hypernode_core::contract::snapshot::{Snapshot, is_topic_of_calls};
use hypernode_core::types::clock::Height;

use super::error::ArchiveError;
use super::snapshots;
use crate::disk::directory::{self, Lock, LockError};
use crate::disk::draft::{self, Draft};

/// The file that a running program holds locked in the directory of its key space.
const LOCK: &str = "runner.lock";
/// The directory for old states. Its name has no `-`, so it is not mistaken for a key space.
const REPLACED_STATES_DIR: &str = "replaced";

/// The key spaces of a stopped node. No program can open one of them while this lives.
pub(super) struct LockedKeySpaces<'a> {
    data_dir: &'a Path,
    locked: Vec<(PathBuf, Lock)>,
    /// Verified snapshots, and the names that they get when the import has succeeded.
    staged_snapshots: Vec<(Draft, PathBuf)>,
}

impl<'a> LockedKeySpaces<'a> {
    /// Locks the directories of all key spaces. Fails while a program runs.
    pub(crate) fn lock(data_dir: &'a Path) -> Result<LockedKeySpaces<'a>, ArchiveError> {
        let mut locked = Vec::new();
        for dir in entries(&programs_dir(data_dir))?.into_iter().filter(|path| path.is_dir()) {
            let is_key_space =
                dir.file_name().is_some_and(|name| name.as_encoded_bytes().contains(&b'-'));
            if is_key_space {
                match Lock::acquire(&dir.join(LOCK)) {
                    Ok(lock) => locked.push((dir, lock)),
                    Err(LockError::Held { .. }) => return Err(ArchiveError::ProgramRuns(dir)),
                    Err(LockError::Io(error)) => return Err(ArchiveError::Programs(dir, error)),
                }
            }
        }
        Ok(LockedKeySpaces { data_dir, locked, staged_snapshots: Vec::new() })
    }

    /// Verifies a snapshot's parts, and stages them in a draft unless the node has the snapshot.
    pub(crate) fn stage_snapshot(
        &mut self,
        snapshot: &Snapshot,
        mut part: impl FnMut(u64) -> Result<Vec<u8>, ArchiveError>,
    ) -> Result<(), ArchiveError> {
        // The topic comes from a file, and must not lead out of the directory.
        if !is_topic_of_calls(&snapshot.topic) {
            return Err(ArchiveError::Damaged("it has a snapshot of no key space".to_owned()));
        }
        if snapshots::has_valid_file(self.data_dir, snapshot) {
            return snapshots::join_parts(snapshot, part, &mut io::sink());
        }

        let path = snapshots::path(self.data_dir, snapshot);
        let dir = directory::folder_of(&path).to_owned();
        let mut draft = directory::make(&dir)
            .and_then(|()| Draft::create_beside(&path))
            .map_err(|error| ArchiveError::Programs(dir.clone(), error))?;

        // An I/O error may come from the backup or from the draft. Only the latter names `dir`.
        let mut source_has_failed = false;
        let joined = snapshots::join_parts(
            snapshot,
            |number| part(number).inspect_err(|_| source_has_failed = true),
            draft.file(),
        );
        match joined {
            Ok(()) => {
                self.staged_snapshots.push((draft, path));
                Ok(())
            }
            Err(ArchiveError::Io(error)) if !source_has_failed => {
                Err(ArchiveError::Programs(dir, error))
            }
            Err(error) => Err(error),
        }
    }

    /// Renames the staged snapshots to their final names. The old database remains usable.
    pub(crate) fn commit_snapshots(&mut self) -> Result<(), ArchiveError> {
        for (draft, path) in self.staged_snapshots.drain(..) {
            commit_snapshot(draft, &path).map_err(|error| ArchiveError::Programs(path, error))?;
        }
        Ok(())
    }

    /// Moves the programs' files, except snapshots up to `sealed`, into a new directory. Returns
    /// that directory if anything was moved.
    pub(crate) fn move_states_aside(self, sealed: Height) -> Result<Option<PathBuf>, ArchiveError> {
        let root = programs_dir(self.data_dir);
        let mut aside = root.join(REPLACED_STATES_DIR);
        let mut number: u64 = 1;
        while aside.symlink_metadata().is_ok() {
            number += 1;
            aside = root.join(format!("{REPLACED_STATES_DIR}.{number}"));
        }

        for (dir, _) in &self.locked {
            let new_dir = aside.join(dir.file_name().unwrap_or_default());
            for path in entries(dir)?.into_iter().filter(|path| !survives_import(dir, path, sealed))
            {
                let new_path = new_dir.join(path.file_name().unwrap_or_default());
                let moved = directory::make(&new_dir).and_then(|()| fs::rename(&path, new_path));
                moved.map_err(|error| ArchiveError::Programs(path, error))?;
            }
            directory::sync(dir).map_err(|error| ArchiveError::Programs(dir.clone(), error))?;
        }
        Ok(aside.exists().then_some(aside))
    }
}

/// Renames a draft to `path`. A file that has this name already is kept under another one.
fn commit_snapshot(draft: Draft, path: &Path) -> io::Result<()> {
    if path.exists() {
        draft::move_aside(path, &path.with_extension("other"))?;
    }
    draft.persist(path)
}

/// The parent of the directories of all key spaces.
fn programs_dir(data_dir: &Path) -> PathBuf {
    directory::folder_of(&hypernode_spaces::layout::directory(data_dir, "any:space")).to_owned()
}

fn entries(dir: &Path) -> Result<Vec<PathBuf>, ArchiveError> {
    let listed = fs::read_dir(dir).and_then(|all| all.map(|entry| Ok(entry?.path())).collect());
    match listed {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        listed => listed.map_err(|error| ArchiveError::Programs(dir.to_owned(), error)),
    }
}

/// Whether a file of a key space is its lock, the socket of its program, or a snapshot up to a
/// height.
fn survives_import(dir: &Path, path: &Path, sealed: Height) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    if name == LOCK || !path.is_file() {
        return true;
    }
    let digits = name.trim_start_matches(|character: char| !character.is_ascii_digit());
    let Ok(height) = digits.parse::<u64>() else { return false };
    height <= sealed.0 && hypernode_spaces::layout::snapshot_file(dir, height) == path
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::hash::Hash;

    use super::*;

    #[test]
    fn running_program_stops_an_import_and_only_earlier_snapshots_stay() {
        let data = tempfile::tempdir().unwrap();
        let dir = hypernode_spaces::layout::directory(data.path(), "kv1:a");
        let program = hypernode_spaces::layout::lock(&dir).unwrap();
        assert!(matches!(LockedKeySpaces::lock(data.path()), Err(ArchiveError::ProgramRuns(_))));
        drop(program);
        let [earlier, later] = [7, 8].map(|it| hypernode_spaces::layout::snapshot_file(&dir, it));
        for replaced in ["replaced", "replaced.2"] {
            for path in [&earlier, &later, &dir.join("data.mdb")] {
                fs::write(path, "old").unwrap();
            }
            let aside =
                LockedKeySpaces::lock(data.path()).unwrap().move_states_aside(Height(7)).unwrap();
            assert_eq!(aside, Some(programs_dir(data.path()).join(replaced)));
            assert_eq!(entries(&aside.unwrap().join("kv1-a")).unwrap().len(), 2);
            assert!(earlier.exists() && !later.exists() && !dir.join("data.mdb").exists());
        }
    }

    #[test]
    fn snapshot_with_a_wrong_hash_or_a_path_as_its_topic_is_refused() {
        let data = tempfile::tempdir().unwrap();
        let mut spaces = LockedKeySpaces::lock(data.path()).unwrap();
        for (topic, why) in [("kv1:a", "is changed"), ("../b:c", "no key space")] {
            let (topic, height, root) = (topic.to_owned(), Height(1), Hash([1; 32]));
            let snapshot = Snapshot { topic, height, records: 1, bytes: 1, root };
            let received = spaces.stage_snapshot(&snapshot, |_| Ok(vec![7]));
            assert!(matches!(received, Err(ArchiveError::Damaged(said)) if said.contains(why)));
        }
        assert!(spaces.staged_snapshots.is_empty());
    }
}
