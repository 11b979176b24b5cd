//! Tables of the database, what is in them, and how the core reads and writes
//! (`docs/protocol.md` §13).
//!
//! Keys start with a height, a round or an index in big-endian, so that all writing is at the end
//! of a table: a random key costs an SD card fifty times as much.
//!
//! The core has no database. It reads through [`DbView`], the only trait of the core, and what an
//! event writes goes into an [`Overlay`], which shows reads the database as it will be. At the end
//! of the event the driver writes all of it as one [`Batch`], or nothing.
//!
//! So that keys ascend, a block is stored under its height and its hash, and cannot be looked up by
//! its hash alone.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use serde::{Deserialize, Serialize};

use crate::rules::figures::Figures;
use crate::rules::sealed::STATE_BYTES_MAX;
use crate::rules::state::Undo;
use crate::types::block::BlockBody;
use crate::types::checkpoint::{Checkpoint, Registered};
use crate::types::clock::{Height, Round, SealIndex, Slot};
use crate::types::codec;
use crate::types::evidence::{Offence, OffenceKind};
use crate::types::hash::{BlockHash, TxId};
use crate::types::header::SignedHeader;
use crate::types::message::space::SnapshotPart;
use crate::types::point::{Point, SealRef};
use crate::types::seal::{Quorum, Seal};
use crate::types::tx::Tx;

/// The longest value that is read: a sealed state. A body is far shorter.
const VALUE_BYTES_MAX: usize = STATE_BYTES_MAX;

/// The first byte of a key in table evidence: two blocks for one slot, two votes for one step, or a
/// second certificate for one index.
const BLOCK_EVIDENCE_PREFIX: u8 = 0;
const VOTE_EVIDENCE_PREFIX: u8 = 1;
const CONFLICT_PREFIX: u8 = 2;

/// The tables. The checksum of each value covers the name of its table, so a name cannot be
/// changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Table {
    /// height ‖ hash → [`StoredHeader`], of all forks.
    Headers,
    /// height ‖ hash → messages of the block.
    Bodies,
    /// height → [`MainRecord`], the best chain.
    Main,
    /// round ‖ id → message that a client submitted, until its round has expired.
    Pool,
    /// round ‖ slot → [`DutyRecord`], our own slots.
    Duties,
    /// index → [`StoredSeal`], without gaps from the floor on (`pruned.rs`).
    Seals,
    /// index → [`SealedState`](crate::rules::sealed::SealedState), from the anchor of the last
    /// sealed round on.
    States,
    /// index → the highest prepare quorum known of the open instance.
    Prepared,
    /// kind ‖ round or index ‖ offender → [`Evidence`](crate::types::evidence::Evidence) that
    /// somebody signed twice; kind ‖ index →
    /// [`ConflictingCertificate`](crate::finality::conflicting_certificates::ConflictingCertificate),
    /// a second certificate of an index.
    Evidence,
    /// Why this node has halted. The row stays until the operator clears it.
    Halt,
    /// A single row with the decisions for which our operator votes.
    Ballot,
    /// public key → an entry of the address book, which says where a member can be reached.
    Endpoints,
    /// one-time key of an invitation → [`StoredJoinRequest`](crate::friends::join_requests::StoredJoinRequest), the
    /// request of who has used it.
    JoinRequests,
    /// number → [`RequestedRecord`](crate::records::own_records::RequestedRecord), what our clients
    /// want to have written.
    Outbox,
    /// number → height of the block that holds this record of ours, or held it before it was
    /// undone. Also what [`RowKind`] lists.
    OwnRecords,
    /// public key → [`Watched`](crate::homes::watchers::Watched), a member whose owner wants to
    /// be told; with our own key what we ask of others.
    Watched,
    /// round → [`Figures`](crate::rules::figures::Figures), the reading of the seal of this round.
    Figures,
    /// height of the last block ‖ level → root over the 2^level blocks that end with it
    /// (`history.rs`).
    History,
}

impl Table {
    /// All tables.
    pub const ALL: [Table; 18] = [
        Table::Headers,
        Table::Bodies,
        Table::Main,
        Table::Pool,
        Table::Duties,
        Table::Seals,
        Table::States,
        Table::Prepared,
        Table::Evidence,
        Table::Halt,
        Table::Ballot,
        Table::Endpoints,
        Table::JoinRequests,
        Table::Outbox,
        Table::OwnRecords,
        Table::Watched,
        Table::Figures,
        Table::History,
    ];

    /// The name of the table in the database.
    pub fn name(self) -> &'static str {
        match self {
            Table::Headers => "headers",
            Table::Bodies => "bodies",
            Table::Main => "main",
            Table::Pool => "pool",
            Table::Duties => "duties",
            Table::Seals => "seals",
            Table::States => "states",
            Table::Prepared => "prepared",
            Table::Evidence => "evidence",
            Table::Halt => "halt",
            Table::Ballot => "ballot",
            Table::Endpoints => "endpoints",
            Table::JoinRequests => "join_requests",
            Table::Outbox => "outbox",
            Table::Watched => "watched",
            Table::Figures => "figures",
            Table::OwnRecords => "own_records",
            Table::History => "history",
        }
    }
}

/// The kinds of additional rows in `Table::OwnRecords`, by the first byte of their keys. They have
/// no tables of their own, because every version that reads format 4 must accept the database. In
/// an unpruned database each value is one number. The other values are defined in `pruned.rs`.
#[derive(Debug, Clone, Copy)]
#[repr(u8)]
pub(crate) enum RowKind {
    /// Checkpoint id of a restart that the chain has adopted → its index. The row outlasts the seal.
    AdoptedRestart = b'F',
    /// Key of an applicant ‖ why its request to join is over → when its invitation ran out.
    EndedRequest = b'J',
    /// A single row, which exists while the database may lack records that our key has signed.
    LostRecords = b'L',
    /// Position in the order of arrival → a restart that the restart keys have signed.
    Restart = b'R',
    /// Position in the order of arrival ‖ number of a part ‖ that part of a trust list → 0. The list
    /// is in the keys because release 0.4.0 takes any other value than a number for damage.
    TrustList = b'T',
    /// Our public key → a digest of the reward address for which we last sent a heartbeat.
    WorkedFor = b'W',
    /// Digest of a snapshot's description → the members that hold it, until they are a quorum.
    Holders = b'a',
    /// Topic ‖ 0 ‖ inverted height → a snapshot that a quorum of members holds.
    Snapshot = b'b',
    /// Topic → the height below which some of its records are pruned.
    CallsPrunedBelow = b'o',
    /// Round of a daily reading of the figures → the digest of the registry there.
    DailyRegistry = b'c',
    /// A single row with the height up to which the `RecordBlock` index is complete.
    Indexed = b'd',
    /// A single row that says how far an archive node has fetched old blocks and seals.
    BackfillProgress = b'e',
    /// A single row with the height and the seal from which on nothing is pruned.
    Floor = b'f',
    /// A single row that says which records are still missing after a jump to a recent seal.
    MissingRecords = b'g',
    /// A single row with the height below which records were evicted. While it is there, the
    /// missing records are not fetched.
    EvictedBelow = b'V',
    /// One-time key of an invitation that this node has made → until when it can be used.
    Invitation = b'i',
    /// Topic or sender ‖ 0 ‖ height of a block with such a record → the previous such height, or 0.
    SearchTerm = b'k',
    /// Index of a seal → that seal with its signers.
    Link = b'l',
    /// Digest of a registry → the registry. One for which we have voted has the index and view before
    /// its digest, until it is sealed (`consensus/prepared_registries.rs`).
    Registry = b'm',
    /// Index of a seal that a block with records names → its checkpoint.
    NamedCheckpoint = b'n',
    /// A single row that says how far pruning has come.
    PruneProgress = b'p',
    // Do not use `j`: releases up to 0.8.0 have left a row of that kind.
    /// A single row with the round in which our operator's vote for rules 2 expires.
    Upgrade = b'h',
    /// Height of a sealed block with records → that of the one before, or 0. These are the last
    /// rows of the table.
    RecordBlock = b'r',
}

impl RowKind {
    /// Builds a row's key by putting the byte of this kind before `rest`.
    pub(crate) fn key(self, rest: &[u8]) -> Vec<u8> {
        [&[self as u8], rest].concat()
    }

    /// Removes the byte of this kind from a key. Returns `None` for a key of another kind.
    pub(crate) fn strip_prefix(self, key: &[u8]) -> Option<&[u8]> {
        key.strip_prefix(&[self as u8])
    }
}

/// Read access to the last persisted state.
///
/// A view that cannot read (an I/O error) answers nothing and remembers that it failed. The shell
/// checks for that after each event, and treats it like a failed `Persist`.
pub trait DbView {
    /// The value of a key.
    fn get(&self, table: Table, key: &[u8]) -> Option<Vec<u8>>;
    /// The first entry at or after a key.
    fn next(&self, table: Table, from: &[u8]) -> Option<(Vec<u8>, Vec<u8>)>;
    /// The last entry of a table.
    fn last(&self, table: Table) -> Option<(Vec<u8>, Vec<u8>)>;
    /// A part of a snapshot that a program beside the node has made.
    fn snapshot_part(&self, _: &SnapshotPart) -> Option<Vec<u8>> {
        None
    }
}

/// The writes of one event, which are applied atomically. A value of `None` deletes its key.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Batch(pub BTreeMap<(Table, Vec<u8>), Option<Vec<u8>>>);

impl Batch {
    /// Whether there is nothing to write.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// A view of the database that includes the pending writes of the current event.
pub struct Overlay<'a> {
    reader: &'a dyn DbView,
    batch: Batch,
    reads: Cell<ReadStats>,
    /// The bodies that this event has written or read, by their keys.
    bodies: RefCell<BTreeMap<Vec<u8>, Rc<BlockBody>>>,
}

/// The rows and bytes that were read. Peers' requests are charged to their budgets by this (§11).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ReadStats {
    pub rows: u64,
    pub bytes: u64,
}

/// A header, with what would take a long walk to compute again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredHeader {
    pub header: SignedHeader,
    /// The chain's weight at this block: its distinct forgers, summed over all rounds (§9).
    pub weight: u64,
    /// The seal from whose state the jurors of the block's round were drawn (§6).
    pub anchor: SealRef,
}

/// The block of the best chain at a height, and what is needed to undo it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MainRecord {
    pub hash: BlockHash,
    pub undo: Undo,
}

/// A seal, and where to find the registry and the voters if it does not bring them itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredSeal {
    /// The seal. Its certificate has no signatures if we know it only from the network file.
    pub seal: Seal,
    /// The index of the newest seal up to this one that includes a registry, or 0 for genesis.
    pub registry_at: SealIndex,
    /// The index of the newest seal up to this one that includes the voters, or 0 for genesis.
    pub voters_at: SealIndex,
}

/// Whether this node forged a block in one of its slots, or why it did not.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DutyRecord {
    Forged(BlockHash),
    Missed(super::note::MissReason),
}

/// The key of a block in the tables of headers and bodies: height ‖ hash.
pub fn point_key(point: &Point) -> Vec<u8> {
    let mut key = point.height.0.to_be_bytes().to_vec();
    key.extend_from_slice(&point.hash.0.0);
    key
}

/// The point of a key written by [`point_key`].
pub fn parse_point_key(key: &[u8]) -> Option<Point> {
    let (height, hash) = key.split_at_checked(8)?;
    let height = u64::from_be_bytes(height.try_into().ok()?);
    let hash = crate::types::hash::Hash(hash.try_into().ok()?);
    Some(Point { height: Height(height), hash: BlockHash(hash) })
}

/// Encodes a height as a key that sorts in numerical order.
pub fn height_key(height: Height) -> Vec<u8> {
    height.0.to_be_bytes().to_vec()
}

/// Encodes the index of a seal as a key that sorts in numerical order.
pub fn index_key(index: SealIndex) -> Vec<u8> {
    index.to_be_bytes().to_vec()
}

/// The key of a message in [`Table::Pool`]: round ‖ id.
pub fn pool_key(round: Round, id: &TxId) -> Vec<u8> {
    let mut key = round.0.to_be_bytes().to_vec();
    key.extend_from_slice(&id.0.0);
    key
}

/// The key of a slot in [`Table::Duties`]: round ‖ slot.
pub fn duty_key(round: Round, slot: Slot) -> Vec<u8> {
    let mut key = round.0.to_be_bytes().to_vec();
    key.extend_from_slice(&slot.0.to_be_bytes());
    key
}

/// The slot of a key written by [`duty_key`].
pub fn parse_duty_key(key: &[u8]) -> Option<(Round, Slot)> {
    let (round, slot) = key.split_at_checked(8)?;
    let round = u64::from_be_bytes(round.try_into().ok()?);
    let slot = u32::from_be_bytes(slot.try_into().ok()?);
    Some((Round(round), Slot(slot)))
}

/// Decodes a value. `None` when it is damaged: callers treat it as absent.
pub fn parse<T: Serialize + serde::de::DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    codec::decode(bytes, VALUE_BYTES_MAX).ok()
}

/// The key of an offence in [`Table::Evidence`]: kind ‖ round or index ‖ offender.
pub fn evidence_key(offence: &Offence) -> Vec<u8> {
    let (kind, number) = match offence.kind {
        OffenceKind::Blocks { round } => (BLOCK_EVIDENCE_PREFIX, round.0),
        OffenceKind::Votes { index } => (VOTE_EVIDENCE_PREFIX, index.0),
    };
    let mut key = vec![kind];
    key.extend_from_slice(&number.to_be_bytes());
    key.extend_from_slice(&offence.offender.0);
    key
}

/// The key of a conflicting certificate: kind ‖ index. It sorts after all other evidence.
pub fn conflict_key(index: SealIndex) -> Vec<u8> {
    let mut key = vec![CONFLICT_PREFIX];
    key.extend_from_slice(&index.to_be_bytes());
    key
}

/// The members' figures at the first seal that covers `round`, with the round of that seal. Returns
/// `None` if there is no such seal yet.
pub fn figures_from(db: &dyn DbView, round: Round) -> Option<(Round, Figures)> {
    let (key, value) = db.next(Table::Figures, &round.0.to_be_bytes())?;
    let sealed = Round(u64::from_be_bytes(key.try_into().ok()?));
    // `parse` would encode all counters again. We wrote them ourselves, so they are canonical.
    Some((sealed, codec::decode_start(&value).ok()?))
}

/// Like [`figures_from`], but reads only [`Figures::rounds`], and not the counters of each member.
pub fn counted_rounds_from(db: &dyn DbView, round: Round) -> Option<(Round, u64)> {
    let (key, value) = db.next(Table::Figures, &round.0.to_be_bytes())?;
    let sealed = Round(u64::from_be_bytes(key.try_into().ok()?));
    Some((sealed, codec::decode_start(&value).ok()?))
}

/// The entries of a table from a key on.
pub fn entries(
    db: &dyn DbView,
    table: Table,
    mut from: Vec<u8>,
) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
    std::iter::from_fn(move || {
        let (key, value) = db.next(table, &from)?;
        from = [key.as_slice(), &[0]].concat();
        Some((key, value))
    })
}

/// Reads the hash and the undo data of the best chain's block at a height.
pub fn main_record(db: &dyn DbView, height: Height) -> Option<MainRecord> {
    parse(&db.get(Table::Main, &height_key(height))?)
}

/// The hash of a block of the best chain, without decoding what it takes to undo it.
pub fn main_hash(db: &dyn DbView, height: Height) -> Option<BlockHash> {
    codec::decode_start(&db.get(Table::Main, &height_key(height))?).ok()
}

/// Reads the header of a block on any fork.
pub fn header(db: &dyn DbView, point: &Point) -> Option<StoredHeader> {
    parse(&db.get(Table::Headers, &point_key(point))?)
}

/// The headers of all forks from a height on, lowest first. Those that cannot be read are left out.
pub fn headers(db: &dyn DbView, from: Height) -> impl Iterator<Item = (Point, StoredHeader)> {
    let entries = entries(db, Table::Headers, height_key(from));
    entries.filter_map(|(key, value)| Some((parse_point_key(&key)?, parse(&value)?)))
}

/// The messages of a block of any fork.
pub fn body(db: &dyn DbView, point: &Point) -> Option<Vec<Tx>> {
    parse(&db.get(Table::Bodies, &point_key(point))?)
}

/// A seal whose certificate we hold, or that the network file lists.
pub fn seal(db: &dyn DbView, index: SealIndex) -> Option<StoredSeal> {
    parse(&db.get(Table::Seals, &index_key(index))?)
}

/// The certificate of a seal, without decoding its lists.
pub(crate) fn certificate(db: &dyn DbView, index: SealIndex) -> Option<Quorum> {
    codec::decode_start(&db.get(Table::Seals, &index_key(index))?).ok()
}

/// The checkpoint of a seal, without decoding its signatures and lists.
pub(crate) fn checkpoint(db: &dyn DbView, index: SealIndex) -> Option<Checkpoint> {
    codec::decode_start(&db.get(Table::Seals, &index_key(index))?).ok()
}

/// The checkpoint of the first seal from an index on. Pruning leaves gaps.
pub(crate) fn first_checkpoint_from(db: &dyn DbView, index: SealIndex) -> Option<Checkpoint> {
    let (_, value) = db.next(Table::Seals, &index_key(index))?;
    codec::decode_start(&value).ok()
}

/// The registry as a seal had it, and the index of the seal that brought it. `None` while it was
/// that of the founders.
pub fn registry_at(db: &dyn DbView, index: SealIndex) -> Option<(SealIndex, Vec<Registered>)> {
    let at = seal(db, index)?.registry_at;
    Some((at, seal(db, at)?.seal.registry?))
}

/// The newest seal, or `None` before the first.
pub fn last_seal(db: &dyn DbView) -> Result<Option<StoredSeal>, &'static str> {
    let Some((key, value)) = db.last(Table::Seals) else { return Ok(None) };
    let stored: StoredSeal = parse(&value).ok_or("the last record of table seals")?;
    if key != index_key(stored.seal.certificate.checkpoint.index) {
        return Err("the last key of table seals");
    }
    Ok(Some(stored))
}

impl StoredSeal {
    /// The checkpoint that this seal certifies.
    pub fn checkpoint(&self) -> &Checkpoint {
        &self.seal.certificate.checkpoint
    }

    /// Whether we hold signatures of voters for it. Without them it is of no use to peers.
    pub fn is_certified(&self) -> bool {
        !self.seal.certificate.signatures.is_empty()
    }
}

impl<'a> Overlay<'a> {
    /// An overlay over the database, with nothing written yet.
    pub fn new(reader: &'a dyn DbView) -> Overlay<'a> {
        Overlay {
            reader,
            batch: Batch::default(),
            reads: Cell::default(),
            bodies: RefCell::default(),
        }
    }

    /// Writes a value.
    pub fn put<T: Serialize>(&mut self, table: Table, key: Vec<u8>, value: &T) {
        self.put_bytes(table, key, codec::encode(value));
    }

    /// Writes a value that is encoded already.
    pub(crate) fn put_bytes(&mut self, table: Table, key: Vec<u8>, value: Vec<u8>) {
        self.batch.0.insert((table, key), Some(value));
    }

    /// How many rows were written or deleted.
    pub fn written(&self) -> usize {
        self.batch.0.len()
    }

    /// Whether a value was written to this table. Deletions do not count.
    pub(crate) fn has_written(&self, table: Table) -> bool {
        let from_table = self.batch.0.range((table, Vec::new())..);
        from_table.take_while(|((of, _), _)| *of == table).any(|(_, value)| value.is_some())
    }

    /// Deletes a key.
    pub fn delete(&mut self, table: Table, key: Vec<u8>) {
        if table == Table::Bodies {
            self.bodies.get_mut().remove(&key);
        }
        self.batch.0.insert((table, key), None);
    }

    pub(crate) fn put_body(&mut self, point: &Point, body: BlockBody) {
        let key = point_key(point);
        self.put(Table::Bodies, key.clone(), &body.messages);
        self.bodies.get_mut().insert(key, Rc::new(body));
    }

    /// The messages of a block of any fork. They are decoded, and their ids hashed, at most once in
    /// an event.
    pub(crate) fn body(&self, point: &Point) -> Option<Rc<BlockBody>> {
        let key = point_key(point);
        if let Some(known) = self.bodies.borrow().get(&key) {
            return Some(known.clone());
        }
        let read = Rc::new(BlockBody::from(body(self, point)?));
        self.bodies.borrow_mut().insert(key, read.clone());
        Some(read)
    }

    /// Returns how much was read since the last call, and resets the count.
    pub(crate) fn take_reads(&self) -> ReadStats {
        self.reads.take()
    }

    fn count_read(&self, value: Option<&Vec<u8>>) {
        let ReadStats { rows, bytes } = self.reads.get();
        let bytes = bytes + value.map_or(0, |value| value.len() as u64);
        self.reads.set(ReadStats { rows: rows + 1, bytes });
    }

    /// Returns the pending writes, for the driver to persist.
    pub fn into_batch(self) -> Batch {
        self.batch
    }
}

impl DbView for Overlay<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Option<Vec<u8>> {
        let written =
            if self.batch.is_empty() { None } else { self.batch.0.get(&(table, key.to_vec())) };
        let value = match written {
            Some(value) => value.clone(),
            None => self.reader.get(table, key),
        };
        self.count_read(value.as_ref());
        value
    }

    fn next(&self, table: Table, from: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
        let mut from = from.to_vec();
        loop {
            let stored = self.reader.next(table, &from);
            self.count_read(stored.as_ref().map(|(_, value)| value));

            let written = self.batch.0.range((table, from.clone())..).next();
            let Some(((_, key), value)) = written.filter(|((of, _), _)| *of == table) else {
                return stored;
            };
            if stored.as_ref().is_some_and(|(stored_key, _)| stored_key < key) {
                return stored;
            }

            match value {
                Some(value) => return Some((key.clone(), value.clone())),
                // This event has deleted the key, so go on after it.
                None => {
                    from = key.clone();
                    from.push(0);
                }
            }
        }
    }

    fn last(&self, table: Table) -> Option<(Vec<u8>, Vec<u8>)> {
        let mut from = self.reader.last(table).map(|(key, _)| key).unwrap_or_default();
        // With nothing written, the database has the answer. Otherwise we begin at its last entry.
        // If this event has deleted that entry, we begin at the start of the table, since there is
        // no way to ask for the entry before it.
        if self.batch.0.is_empty() {
            return self.reader.last(table);
        }
        let written =
            self.batch.0.range((table, from.clone())..).take_while(|((of, _), _)| *of == table);
        if let Some(((_, key), Some(value))) = written.filter(|(_, value)| value.is_some()).last() {
            return Some((key.clone(), value.clone()));
        }
        if self.get(table, &from).is_none() {
            from = Vec::new();
        }
        entries(self, table, from).last()
    }

    fn snapshot_part(&self, part: &SnapshotPart) -> Option<Vec<u8>> {
        self.reader.snapshot_part(part).inspect(|bytes| self.count_read(Some(bytes)))
    }
}

/// Iterates over the round seals from an index on, skipping the quick seals between them.
pub(crate) fn round_seals(
    db: &dyn DbView,
    mut from: SealIndex,
) -> impl Iterator<Item = StoredSeal> {
    std::iter::from_fn(move || {
        loop {
            let (_, value) = db.next(Table::Seals, &index_key(from))?;
            let stored: StoredSeal = parse(&value)?;
            let found = stored.checkpoint();
            if !found.is_quick() {
                from = found.index.max(from).checked_add(1)?;
                return Some(stored);
            }
            let last_quick = end_of_quick_seals(db, found, SealIndex::checked_add);
            from = last_quick.max(from).checked_add(1)?;
        }
    })
}

/// The index of the last round seal at or before `index`. After pruning it may be any missing seal.
pub fn round_seal_up_to(db: &dyn DbView, index: SealIndex) -> SealIndex {
    match checkpoint(db, index) {
        Some(found) if found.is_quick() => {
            end_of_quick_seals(db, &found, SealIndex::checked_sub).previous()
        }
        _ => index,
    }
}

/// Finds the first or last index of the quick seals of one round. `go` gives the direction. There
/// can be thousands of them, all consecutive, so this is an exponential search (§19).
fn end_of_quick_seals(
    db: &dyn DbView,
    quick: &Checkpoint,
    go: fn(SealIndex, u64) -> Option<SealIndex>,
) -> SealIndex {
    let mut end = quick.index;
    let mut step: u64 = 1;
    while step > 0 {
        if let Some(further) = go(end, step)
            && let Some(found) = checkpoint(db, further)
            && found.is_quick()
            && found.round == quick.round
        {
            end = further;
            step = step.saturating_mul(2);
        } else {
            step /= 2;
        }
    }
    end
}
