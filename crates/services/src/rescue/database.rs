//! What can be known of a database without LMDB, which a damaged page can crash.

use std::io::ErrorKind;
use std::path::Path;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::config::Layers;
use hypernode_cli_support::input::file;
use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::key::PublicKey;
use hypernode_node::disk::file_io::is_shortage;
use hypernode_node::disk::lmdb::raw::{StoreMetadata, read_metadata};
use hypernode_node::disk::lmdb::{self, Depth, Inspection, StoreError};
use hypernode_node::disk::{file_permissions, sign_state_mirror};
use hypernode_node::driver::RunError;
use hypernode_node::host::service_manager::ServiceManager;

use super::facts::{Check, DatabaseFile};

/// How many pages are checked between two reports to systemd. Each report gives the start five more
/// minutes, in which the slowest card reads far more than this.
const PAGES_PER_REPORT: usize = 2_048;

/// The result of a check, and the error that describes it unless the database is intact.
pub(super) struct Checked {
    pub check: Check,
    pub failure: Option<CommandError>,
}

pub(super) fn find_file(data_dir: &Path) -> DatabaseFile {
    match data_dir.join("chain/data.mdb").metadata() {
        Ok(file) if file.len() == 0 => DatabaseFile::Empty,
        Err(error) if error.kind() == ErrorKind::NotFound => {
            let has_journal = data_dir.join("chain/journal").exists();
            if has_journal { DatabaseFile::Vanished } else { DatabaseFile::Absent }
        }
        Ok(_) | Err(_) => DatabaseFile::Present,
    }
}

/// The key of which the database's mirror of the sign state has a vote.
pub(super) fn find_voter(data_dir: &Path) -> Option<PublicKey> {
    sign_state_mirror::voter(&metadata(data_dir).sign_state_mirror)
}

/// Reads every page and record. Without a database there is no damage: [`find_file`] judges that.
pub(super) fn check(layers: &Layers) -> Checked {
    let dir = layers.data_dir();
    if find_file(&dir) != DatabaseFile::Present {
        return Checked { check: Check::Intact { has_seals: false }, failure: None };
    }
    let id = match layers.network() {
        Ok(network) => network.id(),
        Err(failure) => return Checked::failed(failure),
    };

    // One read error may pass, and a database is too much to give up for it.
    let (check, why) = match inspect(&dir, id).or_else(|_| inspect(&dir, id)) {
        Ok(Inspection { flaws, sealed, .. }) => {
            // The node copes with a damaged journal by itself.
            let Some(flaw) = flaws.kept.iter().find(|flaw| flaw.table != "journal") else {
                let has_seals =
                    sealed.is_some_and(|(seal_index, _)| seal_index > SealIndex::GENESIS);
                return Checked { check: Check::Intact { has_seals }, failure: None };
            };
            (Check::Damaged, flaw.to_string())
        }
        Err(StoreError::Io { source, .. }) if is_shortage(&source) => {
            let message = format!("the database in {} cannot be checked", dir.display());
            return Checked::failed(file::io_failure("database", message, &source));
        }
        Err(StoreError::Io { source, .. }) if lmdb::has_bad_journal(&dir.join("chain")) => {
            (Check::JournalUnreadable, format!("its journal cannot be read: {source}"))
        }
        // A denied permission is no damage, and a new database would not help.
        Err(StoreError::Io { source, .. }) if !file_permissions::is_denied(&source) => {
            (Check::Unreadable, format!("a page cannot be read: {source}"))
        }
        Err(error) => {
            let error = RunError::Store(error);
            return Checked::failed(CommandError::from_run_error("the node cannot run", &error));
        }
    };

    // A database of a later release or of another network may only look damaged to us.
    let StoreMetadata { format, network, .. } = metadata(&dir);
    let is_foreign = format.is_some_and(|format| format > lmdb::FORMAT)
        || network.is_some_and(|network| network != id);
    let failure = Some(failure(&dir, &format!("is damaged: {why}")));
    Checked { check: if is_foreign { Check::Foreign } else { check }, failure }
}

/// The error for a database. `fault` follows its path in the message, such as "is damaged".
pub(super) fn failure(data_dir: &Path, fault: &str) -> CommandError {
    CommandError::new(
        Exit::Damaged,
        "database",
        format!("the database in {} {fault}", data_dir.display()),
    )
    .action("`hypernode db check` says what to do without the page")
}

impl Checked {
    fn failed(failure: CommandError) -> Checked {
        Checked { check: Check::Failed(failure.exit()), failure: Some(failure) }
    }
}

/// Inspects the database, and extends systemd's time limit for as long as that advances.
fn inspect(dir: &Path, network: Hash) -> Result<Inspection, StoreError> {
    let manager = ServiceManager::new();
    let mut reported = None;
    lmdb::inspect(dir, Some(network), Depth::Records, &mut |done, all| {
        let step = done / PAGES_PER_REPORT;
        if reported != Some(step) {
            reported = Some(step);
            let percent = 100 * done as u64 / all.max(1) as u64;
            manager.starting(&format!("checking the database: {percent} %"));
        }
    })
}

fn metadata(data_dir: &Path) -> StoreMetadata {
    read_metadata(&data_dir.join("chain")).unwrap_or_default()
}
