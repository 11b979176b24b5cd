//! What an export and a push share: the node that is copied, and the reading of its items.

use std::path::Path;

use hypernode_core::retention::export::Export;
use hypernode_core::retention::item::{Item, Position};
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::network::Network;

use super::error::ArchiveError;
use super::loader::Progress;
use super::snapshots::FetchPart;

/// The node that is copied.
pub struct Source<'a> {
    pub network: &'a Network,
    pub data_dir: &'a Path,
    pub fetch_part: &'a FetchPart<'a>,
}

/// What an export or an archive holds.
pub struct Contents {
    /// Its newest seal.
    pub sealed: Checkpoint,
    /// The topics of the key spaces that cannot be rebuilt from it. It is whole if there is none.
    pub missing_snapshots: Vec<String>,
}

/// The items of the head.
pub(super) fn head(export: &Export<'_>) -> Result<Vec<Item>, ArchiveError> {
    let mut items = Vec::new();
    let done = export.head(&mut |item, _| {
        items.push(item);
        true
    });
    done.map(|()| items).map_err(ArchiveError::Export)
}

/// Passes each item of the history after a position to `take`, and returns where it ends.
pub(super) fn history(
    export: &Export<'_>,
    since: Position,
    progress: &mut Progress<'_>,
    mut take: impl FnMut(&Item) -> Result<(), ArchiveError>,
) -> Result<Position, ArchiveError> {
    let mut taken = Ok(());
    let end = export.history(since, &mut |item, height| {
        progress(height, export.sealed().height);
        taken = take(&item);
        taken.is_ok()
    });
    taken?;
    end.map_err(ArchiveError::Export)
}
