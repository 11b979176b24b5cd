//! The rows of a database that lacks old blocks, because it was pruned or began at a later seal
//! (`docs/protocol/13-storage.md`).
//!
//! From the [`Floor`] on, all blocks and seals are there. Below it are the blocks with records, and
//! what their proofs need, unless they were evicted (`retention/eviction.rs`).

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::status::Fetching;
use super::tables::{self, DbView, Overlay, RowKind, StoredHeader, Table};
use crate::rules::proof::SignedSeal;
use crate::rules::sealed::Anchor;
use crate::types::checkpoint::{Checkpoint, Registered};
use crate::types::clock::{DAY_MS, Height, Round, SealIndex};
use crate::types::hash::Hash;
use crate::types::key::PublicKey;
use crate::types::message::restart::Restart;
use crate::types::network::Network;
use crate::types::point::Point;

/// The height and the seal from which on a database has all blocks and seals.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Floor {
    pub height: Height,
    /// The index from which on all seals are stored.
    pub seal: SealIndex,
    /// Whether the weight of the chain was taken from peers, and may differ from theirs.
    pub(crate) is_weight_borrowed: bool,
}

/// How far pruning has come.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PruneProgress {
    /// The height of the next block that pruning will examine.
    pub height: Height,
    /// The index of the last seal that pruning has examined. `link` is the last one that it kept.
    pub seal: SealIndex,
    pub link: SealIndex,
}

/// The records that a node still has to fetch after it has jumped to a recent seal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MissingRecords {
    /// The blocks from this height to `until` have not been requested yet.
    pub from: Height,
    pub until: Height,
    /// The progress for each writer, sorted by public key.
    pub writers: Vec<WriterFetchProgress>,
}

/// How many of one writer's skipped records have been fetched.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WriterFetchProgress {
    pub writer: PublicKey,
    /// The numbers from 1 to `have` are here, and the sealed state counts up to `all`.
    pub have: u64,
    pub all: u64,
    /// The writer's next missing record is in a block above this height.
    pub above: Height,
}

/// Up to where an archive node has fetched all blocks and seals below its floor.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BackfillProgress {
    pub height: Height,
    pub seal: SealIndex,
}

impl MissingRecords {
    /// Sums up the stored and the expected records of all writers.
    pub(crate) fn progress(&self) -> Fetching {
        Fetching {
            have: self.writers.iter().map(|writer| writer.have).sum(),
            all: self.writers.iter().map(|writer| writer.all).sum(),
        }
    }
}

impl Floor {
    /// The floor of a database. It is 0 if nothing is missing.
    pub fn of(db: &dyn DbView) -> Floor {
        get(db, RowKind::Floor, &[]).unwrap_or_default()
    }

    /// Whether the block of a height may be missing.
    pub fn is_above(&self, height: Height) -> bool {
        may_lack_block(self.height, height)
    }
}

/// Whether a node with this floor may lack the block at `height`. Height 0 counts as 1.
pub(crate) fn may_lack_block(floor: Height, height: Height) -> bool {
    floor > height.max(Height(1))
}

pub(crate) fn get<T>(db: &dyn DbView, kind: RowKind, key: &[u8]) -> Option<T>
where
    T: Serialize + DeserializeOwned,
{
    tables::parse(&db.get(Table::OwnRecords, &kind.key(key))?)
}

pub(crate) fn put<T: Serialize>(db: &mut Overlay, kind: RowKind, key: &[u8], value: &T) {
    db.put(Table::OwnRecords, kind.key(key), value);
}

/// Iterates over the rows of one kind from a key on. Keys come without the kind's prefix.
pub(crate) fn rows<'a, T: Serialize + DeserializeOwned>(
    db: &'a dyn DbView,
    kind: RowKind,
    from: &[u8],
) -> impl Iterator<Item = (Vec<u8>, T)> + use<'a, T> {
    let all = tables::entries(db, Table::OwnRecords, kind.key(from));
    all.map_while(move |(key, value)| {
        Some((kind.strip_prefix(&key)?.to_vec(), tables::parse(&value)?))
    })
}

/// Whether the value of a row in `Table::OwnRecords` can be read as what its key says.
pub fn is_readable(key: &[u8], value: &[u8]) -> bool {
    fn parses_as<T: Serialize + DeserializeOwned>(value: &[u8]) -> bool {
        tables::parse::<T>(value).is_some()
    }

    /// A kind of row, and the check of its values.
    type Parser = (RowKind, fn(&[u8]) -> bool);
    const PARSERS: [Parser; 11] = [
        (RowKind::DailyRegistry, parses_as::<Hash>),
        (RowKind::BackfillProgress, parses_as::<BackfillProgress>),
        (RowKind::Floor, parses_as::<Floor>),
        (RowKind::MissingRecords, parses_as::<MissingRecords>),
        (RowKind::Holders, parses_as::<Vec<PublicKey>>),
        (RowKind::Snapshot, parses_as::<super::snapshot_row::AgreedSnapshot>),
        (RowKind::Link, parses_as::<SignedSeal>),
        (RowKind::Registry, parses_as::<Vec<Registered>>),
        (RowKind::NamedCheckpoint, parses_as::<Checkpoint>),
        (RowKind::PruneProgress, parses_as::<PruneProgress>),
        (RowKind::Restart, parses_as::<Restart>),
    ];

    match PARSERS.iter().find(|(kind, _)| kind.strip_prefix(key).is_some()) {
        Some((_, parses)) => parses(value),
        // All other rows hold one number.
        None => parses_as::<Height>(value),
    }
}

/// The floor that a row of `Table::OwnRecords` holds, if it is that row.
pub fn floor_in(key: &[u8], value: &[u8]) -> Option<Floor> {
    RowKind::Floor.strip_prefix(key)?;
    tables::parse(value)
}

/// While older records are being fetched: up to which height some may be missing, and how many of
/// those are here.
pub fn missing_records(db: &dyn DbView) -> Option<(Height, Fetching)> {
    records_to_fetch(db).map(|gap| (gap.until, gap.progress()))
}

/// The records that are missing, unless this node has evicted them.
pub(crate) fn records_to_fetch(db: &dyn DbView) -> Option<MissingRecords> {
    let missing = get(db, RowKind::MissingRecords, &[])?;
    if records_evicted_below(db).is_some() {
        return None;
    }
    Some(missing)
}

/// The height below which this node has evicted records because its disk is too small.
pub fn records_evicted_below(db: &dyn DbView) -> Option<Height> {
    let height = get(db, RowKind::EvictedBelow, &[])?;
    // Release 0.3.0 fetches the records again, and leaves this row behind.
    if has_all_records(db) {
        return None;
    }
    Some(height)
}

/// Turns evicted records into missing ones, which are then fetched.
pub(crate) fn end_eviction(db: &mut Overlay) {
    db.delete(Table::OwnRecords, RowKind::EvictedBelow.key(&[]));
}

/// Whether no record is evicted or still to be fetched.
pub(crate) fn has_all_records(db: &dyn DbView) -> bool {
    db.get(Table::OwnRecords, &RowKind::MissingRecords.key(&[])).is_none()
}

/// The first stored block of the best chain at or above a height.
pub fn block_from(db: &dyn DbView, from: Height) -> Option<Point> {
    let (key, value) = db.next(Table::Main, &tables::height_key(from))?;
    let height = Height(u64::from_be_bytes(key.try_into().ok()?));
    Some(Point { height, hash: crate::types::codec::decode_start(&value).ok()? })
}

/// The highest height below `limit` whose block is stored.
pub fn height_below(db: &dyn DbView, limit: Height) -> Option<Height> {
    let highest = limit.0.checked_sub(1)?;
    if let Some(found) = first_height_in(db, highest, limit) {
        return Some(found);
    }

    // `DbView` cannot iterate backwards, so use a binary search.
    let mut found = first_height_in(db, 0, limit)?;
    let mut high = highest;
    while found.0 + 1 < high {
        let middle = found.0.midpoint(high);
        match first_height_in(db, middle, limit) {
            Some(higher) => found = higher,
            None => high = middle,
        }
    }
    Some(found)
}

/// The lowest height from `from` on and below `limit` whose block is stored.
fn first_height_in(db: &dyn DbView, from: u64, limit: Height) -> Option<Height> {
    let block = block_from(db, Height(from))?;
    (block.height < limit).then_some(block.height)
}

/// The header of the best chain at a height.
pub(crate) fn header_at(db: &dyn DbView, height: Height) -> Option<StoredHeader> {
    tables::header(db, &Point { height, hash: tables::main_hash(db, height)? })
}

/// A seal and the registry after it. Below the floor, they are kept only for the seals that a block
/// with records names.
pub(crate) fn seal_and_registry(
    db: &dyn DbView,
    network: &Network,
    index: SealIndex,
) -> Option<(Checkpoint, Vec<Registered>)> {
    if index == SealIndex::GENESIS {
        let genesis = Anchor::genesis(network);
        return Some((genesis.checkpoint, genesis.state.registry.to_vec()));
    }
    if let Some(found) = unpruned_seal_and_registry(db, network, index) {
        return Some(found);
    }

    let checkpoint: Checkpoint = get(db, RowKind::NamedCheckpoint, &index.to_be_bytes())?;
    let registry = get(db, RowKind::Registry, &checkpoint.registry.0)?;
    Some((checkpoint, registry))
}

/// A seal and the registry after it, if the table of seals still has both.
fn unpruned_seal_and_registry(
    db: &dyn DbView,
    network: &Network,
    index: SealIndex,
) -> Option<(Checkpoint, Vec<Registered>)> {
    let stored = tables::seal(db, index)?;
    let registry = match stored.registry_at {
        SealIndex::GENESIS => Anchor::genesis(network).state.registry.to_vec(),
        at => tables::seal(db, at)?.seal.registry?,
    };
    Some((*stored.checkpoint(), registry))
}

/// Keeps a registry by its digest, unless it is kept already.
pub(crate) fn store_registry(db: &mut Overlay, digest: &Hash, registry: &[Registered]) {
    if db.get(Table::OwnRecords, &RowKind::Registry.key(&digest.0)).is_none() {
        put(db, RowKind::Registry, &digest.0, &registry);
    }
}

/// The rounds from `round` on for which a daily copy of the members' figures is stored.
pub(crate) fn daily_figure_rounds(db: &dyn DbView, round: Round) -> impl Iterator<Item = Round> {
    let days = rows::<Hash>(db, RowKind::DailyRegistry, &round.0.to_be_bytes());
    days.map_while(|(key, _)| Some(Round(u64::from_be_bytes(key.try_into().ok()?))))
}

/// The registry that was in force at the daily copy of the members' figures in this round.
pub(crate) fn registry_of_day(db: &dyn DbView, round: Round) -> Option<Vec<Registered>> {
    let digest: Hash = get(db, RowKind::DailyRegistry, &round.0.to_be_bytes())?;
    get(db, RowKind::Registry, &digest.0)
}

/// Whether blocks of this round may be missing because it is at or below the pruning floor.
pub fn is_round_below(db: &dyn DbView, round: Round) -> bool {
    let floor = Floor::of(db);
    if !floor.is_above(Height(0)) {
        return false;
    }
    header_at(db, floor.height).is_some_and(|stored| round <= stored.header.header.round)
}

/// Whether the daily readings of the members' figures may be missing around a round. A node that
/// has jumped never gets the readings that it skipped.
pub fn may_lack_readings(db: &dyn DbView, round: Round) -> bool {
    let floor = Floor::of(db);
    is_round_below(db, round) || (floor.is_weight_borrowed && floor.height == Height(0))
}

/// Whether two rounds are further apart than two consecutive daily readings can be. If so, a jump
/// has left out the readings between them.
pub fn are_days_apart(network: &Network, earlier: Round, later: Round) -> bool {
    later.0.saturating_sub(earlier.0).saturating_mul(network.clock.round_ms()) > 2 * DAY_MS
}
