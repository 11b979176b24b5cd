//! What an export and a push share: the node that is copied, and the reading of its items.

use std::path::Path;

use hypernode_core::retention::export::Export;
use hypernode_core::retention::item::{Item, Position};
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::network::Network;

use super::error::ArchiveError;
use super::loader::Progress;
use super::snapshots::FetchPart;

/// The node that is backed up.
pub struct BackupSource<'a> {
    pub network: &'a Network,
    pub data_dir: &'a Path,
    pub fetch_part: &'a FetchPart<'a>,
}

/// What an export or an archive holds.
pub struct BackupSummary {
    /// The newest seal in the backup.
    pub sealed: Checkpoint,
    /// The topics of the key spaces that cannot be rebuilt from the backup.
    pub spaces_lacking_snapshot: Vec<String>,
}

/// Collects the items of an export's head, which hold the newest state.
pub(super) fn head_items(export: &Export<'_>) -> Result<Vec<Item>, ArchiveError> {
    let mut items = Vec::new();
    export
        .head(&mut |item, _| {
            items.push(item);
            true
        })
        .map_err(ArchiveError::Export)?;
    Ok(items)
}

/// Passes each item of the history after a position to `visit`, and returns where it ends.
pub(super) fn visit_history(
    export: &Export<'_>,
    since: Position,
    progress: &mut Progress<'_>,
    mut visit: impl FnMut(&Item) -> Result<(), ArchiveError>,
) -> Result<Position, ArchiveError> {
    let mut result = Ok(());
    let end = export.history(since, &mut |item, height| {
        progress(height, export.sealed().height);
        result = visit(&item);
        result.is_ok()
    });
    result?;
    end.map_err(ArchiveError::Export)
}
