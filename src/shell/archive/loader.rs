//! Fills a new database with the items of streams, and puts it in the place of the node's.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use hypernode_core::contract::pruned::Floor;
use hypernode_core::contract::snapshot;
use hypernode_core::contract::tables::{Batch, Reader as _, Table};
use hypernode_core::retention::import::Import;
use hypernode_core::retention::item::Item;
use hypernode_core::retention::policy::{Keep, Retention};
use hypernode_core::retention::{export, extent};
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::clock::{Height, Now};
use hypernode_core::types::codec;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::network::Network;

use super::error::ArchiveError;
use super::snapshots;
use super::spaces::Spaces;
use super::stream::Reader;
use crate::shell::disk::store::{Replacement, Snapshot, Store, StoreError};

/// Items of so many bytes are written together.
const BATCH_BYTES: usize = 1024 * 1024;

/// Is told the height that the work has reached, and the one at which it ends.
pub type Progress<'a> = dyn FnMut(Height, Height) + 'a;

/// The node that gets the database.
pub struct Target<'a> {
    pub network: Rc<Network>,
    pub data_dir: &'a Path,
    pub map_bytes: u64,
    pub keep: Keep,
    /// Its key, if it has one yet.
    pub own: Option<PublicKey>,
    /// Whether a database with blocks may be replaced.
    pub may_replace: bool,
    pub now: Now,
}

/// What came of it.
pub struct Loaded {
    pub sealed: Checkpoint,
    /// From this height on, all blocks are there.
    pub first_height: Height,
    /// Where the old database is now.
    pub replaced: Option<PathBuf>,
    /// Where the old states of the programs are now.
    pub replaced_states: Option<PathBuf>,
    /// The topics of the key spaces that the node cannot rebuild unless another member sends a snapshot.
    pub missing_snapshots: Vec<String>,
}

/// An import that is under way. If it is dropped, the node's database is as it was.
pub struct Loader<'a> {
    target: &'a Target<'a>,
    new: Replacement,
    import: Import,
    pub(super) spaces: Spaces<'a>,
    /// What only the node knows, from its old database.
    private: Vec<Item>,
    keeps_old: bool,
}

impl<'a> Loader<'a> {
    /// Fails while the node or one of its programs runs.
    pub fn begin(target: &'a Target<'a>) -> Result<Loader<'a>, ArchiveError> {
        let mut new = Replacement::begin(target.data_dir, target.network.id(), target.map_bytes)?;
        let Old { private, signed, is_worth_keeping: keeps_old } = match old(target) {
            Err(StoreError::Io { source, .. }) if source.kind() == ErrorKind::NotFound => {
                Old::default()
            }
            Err(StoreError::Damaged { .. }) => Old { is_worth_keeping: true, ..Old::default() },
            old => old?,
        };
        signed.into_iter().for_each(|signed| new.store.mirror_sign_state(signed));
        if keeps_old && !target.may_replace {
            return Err(ArchiveError::Occupied);
        }
        let import = Import::new(target.network.clone(), target.own, &new.store.reader());
        let spaces = Spaces::lock(target.data_dir)?;
        Ok(Loader { target, new, import, spaces, private, keeps_old })
    }

    /// Takes all items of a stream. `sealed` is the seal with which the history will end; `owner` is whose private rows it may hold.
    pub fn take(
        &mut self,
        stream: &mut Reader<'_>,
        (sealed, owner): (&Checkpoint, Option<PublicKey>),
        progress: &mut Progress<'_>,
    ) -> Result<(), ArchiveError> {
        // Another node's records that wait would be written in our name.
        let takes_private = owner.is_some() && owner == self.target.own && !self.keeps_old;
        let mut is_over = false;
        while !is_over {
            let (mut items, mut bytes) = (Vec::new(), 0);
            while bytes < BATCH_BYTES && !is_over {
                let item: Option<Item> = stream.next()?;
                (bytes, is_over) = (bytes + codec::encode(&item).len(), item.is_none());
                items.extend(item.filter(|it| takes_private || !it.is_private()));
            }
            self.write(items).map_err(|error| stream.unless_damaged(error))?;
            self.prune(sealed)?;
            progress(self.import.height(), sealed.height);
        }
        Ok(())
    }

    /// Puts the new database in place, if it is whole.
    pub fn finish(mut self) -> Result<Loaded, ArchiveError> {
        let private = std::mem::take(&mut self.private);
        self.write(private)?;
        let first_height = Floor::of(&self.new.store.reader()).height;
        let sealed = self.import.finish().map_err(ArchiveError::Unproven)?;
        // In this order, a power cut leaves a database that has its snapshots.
        self.spaces.place_snapshots()?;
        let missing_snapshots = missing_snapshots(&self.new.store, self.target.data_dir)?;
        let replaced = self.new.finish(self.keeps_old)?;
        let replaced_states = self.spaces.move_states_aside(sealed.height)?;
        Ok(Loaded { sealed, first_height, replaced, replaced_states, missing_snapshots })
    }

    /// Checks and stores some items.
    pub(super) fn write(&mut self, items: Vec<Item>) -> Result<(), ArchiveError> {
        let reader = self.new.store.reader();
        let batch = self.import.take(&reader, self.target.now, items);
        reader.finish()?;
        Ok(self.new.store.persist(&batch.map_err(ArchiveError::Unproven)?)?)
    }

    fn prune(&mut self, sealed: &Checkpoint) -> Result<(), StoreError> {
        let store = &mut self.new.store;
        let retention = Retention { keep: self.target.keep, room: store.usage()?.room() };
        let Some(keep_ms) = retention.keep_ms() else { return Ok(()) };
        loop {
            let reader = store.reader();
            let batch: Option<Batch> = self.import.prune(&reader, sealed.round, keep_ms);
            reader.finish()?;
            let Some(batch) = batch else { return Ok(()) };
            store.persist(&batch)?;
        }
    }
}

/// The topics of which a database lacks calls, and the node the snapshot that stands for them.
fn missing_snapshots(store: &Store, data_dir: &Path) -> Result<Vec<String>, StoreError> {
    let db = store.reader();
    let mut newest = extent::newest_snapshots(&db);
    newest.retain(|it| snapshot::calls_gone_below(&db, &it.topic) > Height(0));
    db.finish()?;
    Ok(newest
        .into_iter()
        .filter(|it| !snapshots::is_here(data_dir, it))
        .map(|it| it.topic)
        .collect())
}

/// What the node's database has.
#[derive(Default)]
struct Old {
    private: Vec<Item>,
    /// What it knows of the sign state.
    signed: Option<Vec<u8>>,
    is_worth_keeping: bool,
}

fn old(target: &Target<'_>) -> Result<Old, StoreError> {
    let snapshot = Snapshot::open(target.data_dir, target.network.id())?;
    let signed = snapshot.mirrored_sign_state()?;
    let db = snapshot.reader();
    let (private, is_worth_keeping) =
        (export::private(&db).collect(), db.last(Table::Main).is_some());
    db.finish().map(|()| Old { private, signed, is_worth_keeping })
}
