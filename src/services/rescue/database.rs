//! What can be known of a database without LMDB, and when it may be given up without its owner.

use std::io::Write;
use std::path::Path;

use hypernode_core::retention::policy::Keep;
use hypernode_core::types::clock::{DAY_MS, Timestamp};
use hypernode_core::types::hash::Hash;
use hypernode_core::types::network::Source;

use crate::base::exit::Exit;
use crate::base::failure::Failure;
use crate::base::input::config::Layers;
use crate::base::input::secret;
use crate::services::change::repair::find_automatic_set_asides;
use crate::shell::disk::lmdb::raw::{StoreMetadata, read_metadata};
use crate::shell::disk::lmdb::{self, Depth, Inspection, StoreError};
use crate::shell::disk::sign_state_file::SignStateFile;
use crate::shell::disk::update_status::{self, UpdateStatus};
use crate::shell::disk::way_back::WayBack;
use crate::shell::disk::{file_permissions, mount, sign_state_mirror};
use crate::shell::driver::RunError;
use crate::shell::host::clock::SystemClock;
use crate::shell::host::service_manager::ServiceManager;

pub(super) const ADVICE: &str = "`hypernode db check` says what to do without the page";
/// More frequent damage may come from a bad release, and a new chain would not end it.
const SET_ASIDE_INTERVAL_MS: u64 = 7 * DAY_MS;
/// Each step of a start gets five minutes, in which the slowest card reads far more than this.
const PAGES_PER_REPORT: usize = 2_048;

/// What a check has found.
pub(super) struct Damage {
    pub failure: Failure,
    /// False if the database may be intact, and of another network or a later release.
    pub is_certain: bool,
}

/// Whether the configuration is valid, and the disk of the database is there.
pub(super) fn is_in_reach(layers: &Layers) -> bool {
    layers.settings().is_ok_and(|it| mount::check(&it.sign_dir, &it.data_dir).is_ok())
}

/// Whether a node that has had a chain finds an empty file in its place, or none. LMDB would take
/// that for a new database. Friends fetch theirs as usual then, and so does a node whose owner has
/// moved the whole folder away.
pub(super) fn is_gone(layers: &Layers, way_back: &WayBack) -> bool {
    let chain = layers.data_dir().join("chain");
    let has_voted =
        SignStateFile::look(&layers.sign_state_dir()).is_ok_and(|it| it.state.vote.is_some());
    let is_among_friends = way_back.is_alone != Some(true)
        && layers.network().is_ok_and(|it| it.source == Source::Members);
    let is_gone = match chain.join("data.mdb").metadata() {
        Ok(file) => file.len() == 0,
        Err(_) => chain.join("journal").exists() && !is_among_friends,
    };
    is_gone && (has_voted || way_back.has_had_chain())
}

/// Reads every page and record. Fails if the disk is at fault, or if we may not read it.
pub(super) fn check(layers: &Layers) -> Result<Option<Damage>, Failure> {
    let (dir, id) = (layers.data_dir(), layers.network()?.id());
    if !dir.join("chain/data.mdb").metadata().is_ok_and(|it| it.len() > 0) {
        return Ok(None);
    }
    let Some(why) = find_flaw(|| inspect(&dir, Some(id), Depth::Records), || is_writable(&dir))
        .map_err(|it| Failure::from_run_error("the node cannot run", &RunError::Store(it)))?
    else {
        return Ok(None);
    };
    let message = format!("the database in {} is damaged: {why}", dir.display());
    let StoreMetadata { format, network, .. } = metadata(layers);
    Ok(Some(Damage {
        failure: Failure::new(Exit::Damaged, "database", message).action(ADVICE),
        is_certain: format.is_none_or(|it| it <= lmdb::FORMAT) && network.is_none_or(|it| it == id),
    }))
}

/// Whether fetching the chain again loses nothing, and cannot hide a bad release.
///
/// A coin's network has the chain many times over. But a reader's copy, or one with all old blocks,
/// may be the only one of its kind.
pub(super) fn may_fetch_by_itself(layers: &Layers) -> bool {
    let (Ok(settings), Ok(key)) = (layers.settings(), secret::read(&layers.key())) else {
        return false;
    };
    let way_back = read_way_back(layers);
    let network = way_back.network_in_force((*settings.network).clone());
    let is_reader =
        settings.ledger.is_some() || network.readers().iter().any(|it| it.key == key.public());
    let now = SystemClock::start().now().wall;
    let is_long_ago = |(_, at): &(_, Timestamp)| at.0.abs_diff(now.0) >= SET_ASIDE_INTERVAL_MS;
    network.source == Source::Ledger
        && way_back.is_alone == Some(false)
        && !is_reader
        && settings.keep != Keep::All
        && find_automatic_set_asides(&settings.data_dir).iter().all(is_long_ago)
        && UpdateStatus::read(Path::new(update_status::DIRECTORY))
            .is_ok_and(|it| it.installing.is_none())
}

/// Whether the database knows the key's last vote. Its mirror of the sign state lags behind, and is
/// sure to have caught up only when the node has stopped in order.
pub(super) fn is_complete(layers: &Layers) -> bool {
    metadata(layers).is_clean && has_signed(layers)
}

/// Whether the database knows any vote of the key.
pub(super) fn has_signed(layers: &Layers) -> bool {
    let mirror = metadata(layers).sign_state_mirror;
    secret::read(&layers.key())
        .is_ok_and(|key| sign_state_mirror::decode(&mirror, key.public()).vote.is_some())
}

/// It is empty if it cannot be read, and then nothing is done that relies on it.
pub(super) fn read_way_back(layers: &Layers) -> WayBack {
    layers
        .network()
        .ok()
        .and_then(|it| WayBack::read(&layers.data_dir(), &it).ok())
        .unwrap_or_default()
}

/// Whether the database has any seal. Without one, the key would sign its first seal again.
pub(super) fn has_chain(layers: &Layers) -> bool {
    let found = inspect(&layers.data_dir(), None, Depth::Pages);
    found.is_ok_and(|it| it.sealed.is_some_and(|(index, _)| index > 0))
}

/// Inspects the database, and extends systemd's time limit for as long as that advances.
fn inspect(dir: &Path, network: Option<Hash>, depth: Depth) -> Result<Inspection, StoreError> {
    let (manager, mut reported) = (ServiceManager::new(), None);
    lmdb::inspect(dir, network, depth, &mut |done, all| {
        if reported.replace(done / PAGES_PER_REPORT) != Some(done / PAGES_PER_REPORT) {
            let percent = 100 * done as u64 / all.max(1) as u64;
            manager.starting(&format!("checking the database: {percent} %"));
        }
    })
}

fn metadata(layers: &Layers) -> StoreMetadata {
    read_metadata(&layers.data_dir().join("chain")).unwrap_or_default()
}

/// Describes the first flaw. The node copes with a damaged journal by itself.
fn find_flaw(
    mut inspect: impl FnMut() -> Result<Inspection, StoreError>,
    is_writable: impl FnOnce() -> bool,
) -> Result<Option<String>, StoreError> {
    match inspect().or_else(|_| inspect()) {
        Ok(Inspection { flaws, .. }) => {
            let flaw = flaws.kept.iter().find(|it| it.table != "journal");
            Ok(flaw.map(|it| it.why.clone()))
        }
        // A disk that has failed as a whole is another matter than one bad page.
        Err(StoreError::Io { source, .. })
            if !file_permissions::is_denied(&source) && is_writable() =>
        {
            Ok(Some(format!("a page cannot be read: {source}")))
        }
        Err(error) => Err(error),
    }
}

fn is_writable(dir: &Path) -> bool {
    tempfile::tempfile_in(dir).and_then(|mut it| it.write_all(b"test").and(it.sync_all())).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_is_damaged_if_it_cannot_be_read_twice_on_a_disk_that_can_be_written() {
        let check = |mut failures: u32, is_writable| {
            let inspect = || match failures.checked_sub(1) {
                Some(left) => {
                    failures = left;
                    let source = rustix::io::Errno::IO.into();
                    Err(StoreError::Io { dir: "chain".into(), doing: "read", source })
                }
                None => Ok(Inspection::default()),
            };
            find_flaw(inspect, || is_writable).ok().map(|flaw| flaw.is_some())
        };
        assert_eq!(
            [check(1, true), check(2, true), check(2, false)],
            [Some(false), Some(true), None]
        );
    }
}
