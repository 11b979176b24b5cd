//! Repairs one damaged part of a node that does not run. The damaged files are kept.
//!
//! The package's node cannot write its key, network file or configuration, so those repairs leave
//! a plan for the next start.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::input::config::Layers;
use hypernode_cli_support::input::{file, secret, sign_state};
use hypernode_core::contract::event::RestoredKey;
use hypernode_core::types::clock::{SealIndex, Timestamp};
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::sign::{ProtectionState, SignState, UnprovenReason};
use hypernode_node::disk::file_io::read_small;
use hypernode_node::disk::lmdb::{self, Store};
use hypernode_node::disk::restore_file::PendingRestore;
use hypernode_node::disk::sign_state_file::{self, SignStateFile};
use hypernode_node::disk::sign_state_mirror;
use hypernode_node::driver::RunError;

use super::last_good::LastGood;
use super::{
    KEY_FILE, NETWORK_FILE, NextFolder, Plan, free_number, keep, lock, move_if_found, old_folder,
    write_private,
};

/// Marks a database in a folder for old files that the board has set aside by itself.
const AUTOMATIC_MARK_FILE: &str = "chain/set-aside-by-itself";

/// Moves the database away, so that the node fetches the chain again. The sign state stays.
///
/// Nobody tidies up after automatic repairs, so each deletes the database of the one before.
pub(crate) fn set_chain_aside(layers: &Layers, is_automatic: bool) -> Result<(), CommandError> {
    let data_dir = layers.data_dir();
    let chain = data_dir.join("chain");
    if !file::exists(&chain)? {
        return Ok(());
    }
    let _lock = lock(&chain.join("lock"), "the database cannot be moved")?;

    // The mark moves with the database, so that no automatic repair goes uncounted.
    let mark = data_dir.join(AUTOMATIC_MARK_FILE);
    if is_automatic {
        write_private(&mark, b"")?;
    } else {
        file::remove(&mark)?;
    }

    let earlier = find_automatic_set_asides(&data_dir);
    let old = old_folder(&data_dir, free_number(layers));
    if let Err(error) = move_if_found(&chain, &old.join("chain")) {
        let _ = fs::remove_dir(&old);
        return Err(file::write_failure(&old, &error));
    }

    if is_automatic {
        for (folder, _) in earlier {
            // Whatever else the folder holds stays, and so does the folder then.
            let _ = fs::remove_dir_all(folder.join("chain")).and_then(|()| fs::remove_dir(folder));
        }
    }
    Ok(())
}

pub(crate) fn salvage_journal(layers: &Layers) -> Result<(), CommandError> {
    let chain = layers.data_dir().join("chain");
    let _lock = lock(&chain.join("lock"), "the journal cannot be repaired")?;
    lmdb::salvage_journal(&chain).map_err(|error| file::write_failure(&chain, &error))
}

/// The folders with databases that the board has set aside by itself, and when it did.
pub(crate) fn find_automatic_set_asides(data_dir: &Path) -> Vec<(PathBuf, Timestamp)> {
    let Ok(entries) = fs::read_dir(data_dir.join("old")) else { return Vec::new() };

    let mut found = Vec::new();
    for entry in entries.flatten() {
        let folder = entry.path();
        if entry.file_type().is_ok_and(|kind| kind.is_dir())
            && let Ok(mark) = fs::metadata(folder.join(AUTOMATIC_MARK_FILE))
        {
            let seconds = mark.mtime().try_into().unwrap_or_default();
            found.push((folder, Timestamp::from_secs(seconds)));
        }
    }
    found
}

/// Treats the key like one from a backup file, which signs once the other members have answered.
/// If the node `has_kept_chain`, the command `sign-state wait` can end that wait.
pub(crate) fn begin_wait(layers: &Layers, has_kept_chain: bool) -> Result<(), CommandError> {
    change_pending_restore(layers, |pending| {
        // A wait from before, such as that of a restored backup, is not shortened.
        pending.has_kept_chain =
            has_kept_chain && (pending.wait.is_none() || pending.has_kept_chain);
        let seal = pending.wait.as_ref().map_or(SealIndex::GENESIS, |wait| wait.seal);
        pending.wait = Some(RestoredKey::new(seal, None));
    })
}

pub(crate) fn end_wait(layers: &Layers) -> Result<(), CommandError> {
    change_pending_restore(layers, |pending| {
        pending.wait = None;
        pending.has_kept_chain = false;
    })
}

/// Makes the sign state say that it lacks signatures. Call [`begin_wait`] first, or nothing ends that.
pub(crate) fn mark_sign_state_incomplete(layers: &Layers) -> Result<(), CommandError> {
    let settings = layers.settings()?;
    let key = secret::read(&layers.key())?.public();
    sign_state::mark(&settings, key, ProtectionState::Unproven(UnprovenReason::Missing)).map(drop)
}

pub(crate) fn put_sign_state_aside(layers: &Layers) -> Result<(), CommandError> {
    let dir = layers.sign_state_dir();
    if file::exists(&dir.join(sign_state_file::FILE))? {
        SignStateFile::put_aside(&dir).map_err(sign_state::sign_state_failure)?;
    }
    Ok(())
}

/// Makes an empty sign state, from which the key signs after the usual listening.
pub(crate) fn begin_sign_state(layers: &Layers) -> Result<(), CommandError> {
    let network = layers.network()?.id();
    let key = secret::read(&layers.key())?.public();
    SignStateFile::create_waiting(&layers.sign_state_dir(), network, key)
        .map_err(sign_state::sign_state_failure)
}

/// Empties the database's mirror of the sign state.
pub(crate) fn forget_votes(layers: &Layers) -> Result<(), CommandError> {
    let settings = layers.settings()?;
    let key = secret::read(&layers.key())?.public();
    let store = Store::open(&settings.data_dir, settings.network.id(), settings.bounds().map_bytes);
    let forgotten = store.and_then(|mut store| {
        store.mirror_sign_state(sign_state_mirror::encode(key, &SignState::default()));
        store.close()
    });
    forgotten
        .map_err(|error| CommandError::from_run_error("the votes stay", &RunError::Store(error)))
}

fn change_pending_restore(
    layers: &Layers,
    change: impl FnOnce(&mut PendingRestore),
) -> Result<(), CommandError> {
    let dir = layers.data_dir();
    let changed = PendingRestore::read(&dir).and_then(|mut pending| {
        change(&mut pending);
        pending.write(&dir)
    });
    changed.map_err(|error| file::write_failure(&dir, &error))
}

pub(crate) fn plan_key(layers: &Layers, key: &SecretKey) -> Result<(), CommandError> {
    let next = begin(layers, &[(&layers.key(), KEY_FILE)])?;
    write_private(&next.join(KEY_FILE), key.to_pem().as_bytes())?;
    next.write_plan(Plan::ReplaceKey)
}

pub(crate) fn plan_network_file(layers: &Layers, text: &str) -> Result<(), CommandError> {
    let next = begin(layers, &[(&layers.network_file().unwrap_or_default(), NETWORK_FILE)])?;
    write_private(&next.join(NETWORK_FILE), text.as_bytes())?;
    next.write_plan(Plan::ReplaceNetworkFile)
}

/// Puts back the copies of the damaged configuration files, or of all that differ from theirs.
pub(crate) fn plan_configuration(
    layers: &Layers,
    config: &Path,
    is_only_damage: bool,
) -> Result<(), CommandError> {
    let changed = LastGood::read(config)?.changed_files(config);
    let named =
        changed.iter().filter_map(|file| Some((&*file.path, file.path.file_name()?.to_str()?)));
    let plan = if is_only_damage { Plan::RestoreConfiguration } else { Plan::RevertConfiguration };
    begin(layers, &Vec::from_iter(named))?.write_plan(plan)
}

pub(crate) fn plan_keeping_configuration(layers: &Layers) -> Result<(), CommandError> {
    begin(layers, &[])?.write_plan(Plan::KeepConfiguration)
}

/// Keeps the damaged files, and drops any other change, which the plan would install in part.
fn begin(layers: &Layers, damaged: &[(&Path, &str)]) -> Result<NextFolder, CommandError> {
    // A repair that does not last is tried each minute, and must not fill the disk with copies.
    let newest = old_folder(&layers.sign_state_dir(), free_number(layers) - 1);
    let uncopied = Vec::from_iter(
        damaged.iter().copied().filter(|(path, name)| !has_copy(path, &newest.join(name))),
    );
    keep(layers, &uncopied)?;

    let next = NextFolder::in_dir(&layers.sign_state_dir());
    next.clear()?;
    Ok(next)
}

/// Whether both files can be read, and have the same bytes.
fn has_copy(path: &Path, copy: &Path) -> bool {
    read_small(path).is_ok_and(|bytes| read_small(copy).is_ok_and(|copied| copied == bytes))
}

#[cfg(test)]
mod tests {
    use hypernode_cli_support::input::config::raw::Raw;

    use super::*;
    use crate::change::install;

    fn layers_in(dir: &Path) -> Layers {
        let (config, mut raw) = (dir.join("hypernode.toml"), Raw::default());
        raw.read_text(&config, "key = 'key.pem'\ndata_dir = 'data'\nsign_dir = 'sign'");
        Layers::of(raw, Some(&config)).unwrap()
    }

    #[test]
    fn repair_that_is_tried_again_keeps_the_damaged_file_once() {
        let dir = tempfile::tempdir().unwrap();
        let (layers, key) = (layers_in(dir.path()), SecretKey::from_seed([5; 32]));
        fs::write(layers.key(), "damaged").unwrap();

        for _ in 0..3 {
            plan_key(&layers, &key).unwrap();
        }

        assert_eq!(fs::read_dir(dir.path().join("sign/old")).unwrap().count(), 1);
        assert_eq!(fs::read(dir.path().join("sign/old/1/key.pem")).unwrap(), b"damaged");
    }

    #[test]
    fn file_that_cannot_be_read_does_not_block_its_repair() {
        let dir = tempfile::tempdir().unwrap();
        let layers = layers_in(dir.path());
        // The first page of a process is not mapped, so reading it fails as a bad sector does.
        std::os::unix::fs::symlink("/proc/self/mem", layers.key()).unwrap();
        assert!(read_small(&layers.key()).is_err());

        plan_key(&layers, &SecretKey::from_seed([5; 32])).unwrap();
    }

    #[test]
    fn plan_whose_key_is_damaged_is_given_up() {
        let dir = tempfile::tempdir().unwrap();
        let layers = layers_in(dir.path());
        plan_key(&layers, &SecretKey::from_seed([5; 32])).unwrap();
        fs::write(dir.path().join("sign/next/key.pem"), "").unwrap();

        assert!(matches!(install::all(&layers), Ok(install::Installed::GivenUp(_))));
        assert!(matches!(install::all(&layers), Ok(install::Installed::All)));
    }

    #[test]
    fn plan_to_fetch_the_chain_keeps_the_old_one_also_if_it_is_carried_out_twice() {
        let dir = tempfile::tempdir().unwrap();
        let layers = layers_in(dir.path());
        write_private(&dir.path().join("data/chain/data.mdb"), b"old").unwrap();

        for _ in 0..2 {
            NextFolder::in_dir(&layers.sign_state_dir()).write_plan(Plan::FetchChain).unwrap();
            assert!(matches!(install::all(&layers), Ok(install::Installed::All)));
        }

        assert!(!dir.path().join("data/chain").exists());
        assert_eq!(fs::read(dir.path().join("data/old/1/chain/data.mdb")).unwrap(), b"old");
        assert!(find_automatic_set_asides(&layers.data_dir()).is_empty());
    }
}
