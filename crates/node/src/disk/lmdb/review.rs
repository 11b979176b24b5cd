//! Checks each record of a database, in key order: its checksum, its encoding, and the hashes that
//! link headers, bodies, seals and states.
//!
//! Signatures and rules are not checked again, since the records passed them when they were stored.

use std::collections::BTreeMap;

use hypernode_core::contract::pruned::{self, Floor};
use hypernode_core::contract::tables::{
    DutyRecord, MainRecord, StoredHeader, StoredSeal, Table, conflict_key, duty_key, evidence_key,
    index_key, parse, parse_duty_key, parse_point_key, point_key, pool_key,
};
use hypernode_core::finality::conflicting_certificates::ConflictingCertificate;
use hypernode_core::finality::halt::HaltRecord;
use hypernode_core::friends::join_requests::StoredJoinRequest;
use hypernode_core::homes::watchers::Watched;
use hypernode_core::membership::ballot::OwnBallot;
use hypernode_core::p2p::address_book;
use hypernode_core::records::own_records::RequestedRecord;
use hypernode_core::rules::figures::Figures;
use hypernode_core::rules::sealed::SealedState;
use hypernode_core::types::block::{genesis_of, messages_root};
use hypernode_core::types::checkpoint::{registry_digest, voters_digest};
use hypernode_core::types::clock::{Height, SealIndex};
use hypernode_core::types::evidence::Evidence;
use hypernode_core::types::hash::{BlockHash, Hash, TxId};
use hypernode_core::types::hex;
use hypernode_core::types::point::Point;
use hypernode_core::types::seal::Quorum;
use hypernode_core::types::tx::Tx;

use super::value;
use super::walk::Flaws;

/// Checks records in key order, and remembers what later records must match.
#[derive(Debug, Default)]
pub(super) struct RecordChecker {
    network: Option<Hash>,
    /// The last block of the best chain below `height`.
    tip: Option<Point>,
    height: u64,
    /// The block of the best chain at `height`.
    main: Option<BlockHash>,
    headers: BTreeMap<BlockHash, HeaderLinks>,
    bodies: BTreeMap<BlockHash, Hash>,
    /// The seals read so far, ordered by index.
    seals: Vec<SealSummary>,
    /// Up to where the database is pruned. It is read after the seals and before the blocks.
    pruning_floor: Floor,
    last_seal_with_registry: SealIndex,
    last_seal_with_voters: SealIndex,
    /// The newest seal whose state is held: its block is on the best chain.
    last_seal_with_state: SealIndex,
    /// How many of `seals` were compared with the chain. Invariant: at most `seals.len()`.
    seals_compared: usize,
}

/// The hashes by which a header refers to its parent and its body.
#[derive(Debug)]
struct HeaderLinks {
    previous: BlockHash,
    messages_root: Hash,
}

/// The fields of a seal that are compared with blocks and states.
#[derive(Debug)]
struct SealSummary {
    index: SealIndex,
    height: u64,
    block: BlockHash,
    state_hash: Hash,
}

/// What is wrong with one record.
#[derive(Debug, thiserror::Error)]
enum RecordError {
    #[error("it is not what was written: its checksum differs")]
    BadChecksum,
    #[error("it cannot be read")]
    Unreadable,
    /// The key lacks the form of its table's keys. The text says what it should be.
    #[error("its key is no {0}")]
    MalformedKey(&'static str),
    #[error("its key has no height")]
    KeyWithoutHeight,
    #[error("its key is that of another record")]
    WrongKey,
    #[error("its hash or height is that of another header")]
    WrongHeader,
    #[error("its registry is not the one that it names")]
    WrongRegistry,
    #[error("its voters are not those that it names")]
    WrongVoters,
    #[error("it is below the seal before it")]
    BelowPreviousSeal,
    #[error("it names other seals for its registry or voters than there are")]
    WrongSealReferences,
    #[error("there is no seal for it")]
    StateWithoutSeal,
    #[error("it is not the state that its seal names")]
    WrongState,
}

type CheckResult = Result<(), RecordError>;

impl RecordChecker {
    pub(super) fn set_network(&mut self, network: Option<Hash>) {
        self.network = network;
    }

    /// Checks one record, and adds what is wrong with it to `flaws`.
    pub(super) fn check(&mut self, table: Table, key: &[u8], stored: &[u8], flaws: &mut Flaws) {
        let result = match value::strip_checksum(table, key, stored) {
            None => Err(RecordError::BadChecksum),
            Some(value) => self.check_value(table, key, value, flaws),
        };
        if let Err(error) = result {
            flaws.add(table.name(), Some(describe_key(table, key)), error.to_string());
        }
    }

    /// Runs the checks that need all records: those of the last height and of missing seals.
    pub(super) fn finish(&mut self, flaws: &mut Flaws) {
        self.finish_height(flaws);
        let tip = self.tip.map_or(0, |tip| tip.height.0);
        let mut expected = SealIndex(1);
        for &SealSummary { index, height, .. } in &self.seals {
            let next_required = self.pruning_floor.seal.max(expected);
            if index > next_required {
                add_seal_flaw(flaws, index, format!("seal {next_required} is missing before it"));
            }
            if index <= self.last_seal_with_state && height > tip {
                let why = format!("its block is at height {height}, the chain ends at {tip}");
                add_seal_flaw(flaws, index, why);
            }
            expected = index + 1;
        }
    }

    fn check_value(
        &mut self,
        table: Table,
        key: &[u8],
        value: &[u8],
        flaws: &mut Flaws,
    ) -> CheckResult {
        match table {
            Table::Headers | Table::Bodies | Table::Main => {
                let height = key.first_chunk().ok_or(RecordError::KeyWithoutHeight)?;
                let height = u64::from_be_bytes(*height);
                if height != self.height {
                    self.finish_height(flaws);
                    self.height = height;
                }
                self.check_block(table, key, value)
            }
            Table::Seals => self.check_seal(key, value),
            Table::States => self.check_state(key, value),
            Table::Pool => {
                let tx: Tx = decode(value)?;
                check_key(pool_key(tx.round, &tx.id()), key)
            }
            Table::Duties => {
                let _: DutyRecord = decode(value)?;
                let (round, slot) = parse_duty_key(key).ok_or(RecordError::MalformedKey("slot"))?;
                check_key(duty_key(round, slot), key)
            }
            Table::Prepared => {
                let quorum: Quorum = decode(value)?;
                check_key(index_key(quorum.checkpoint.index), key)
            }
            Table::Evidence => match parse::<ConflictingCertificate>(value) {
                Some(conflict) => {
                    check_key(conflict_key(conflict.certificate.checkpoint.index), key)
                }
                None => check_key(evidence_key(&decode::<Evidence>(value)?.offence()), key),
            },
            Table::Halt => decode::<HaltRecord>(value).map(|_| ()),
            Table::Ballot => decode::<OwnBallot>(value).map(|_| ()),
            Table::Endpoints => {
                check_key(decode::<address_book::Entry>(value)?.record.key.0.to_vec(), key)
            }
            Table::JoinRequests => {
                check_key(decode::<StoredJoinRequest>(value)?.request.invitation.0.to_vec(), key)
            }
            Table::Outbox => decode::<RequestedRecord>(value).map(|_| ()),
            Table::OwnRecords => {
                if let Some(floor) = pruned::floor_in(key, value) {
                    self.pruning_floor = floor;
                }
                if !pruned::is_readable(key, value) {
                    return Err(RecordError::Unreadable);
                }
                Ok(())
            }
            Table::Watched => decode::<Watched>(value).map(|_| ()),
            Table::Figures => decode::<Figures>(value).map(|_| ()),
            Table::History => decode::<Hash>(value).map(|_| ()),
        }
    }

    fn check_block(&mut self, table: Table, key: &[u8], value: &[u8]) -> CheckResult {
        if table == Table::Main {
            let record: MainRecord = decode(value)?;
            self.main = Some(record.hash);
            return check_key(self.height.to_be_bytes().to_vec(), key);
        }

        let point = parse_point_key(key).ok_or(RecordError::MalformedKey("height and hash"))?;
        if table == Table::Bodies {
            let messages: Vec<Tx> = decode(value)?;
            let ids: Vec<TxId> = messages.iter().map(Tx::id).collect();
            self.bodies.insert(point.hash, messages_root(&ids));
            return Ok(());
        }

        let stored: StoredHeader = decode(value)?;
        let header = &stored.header.header;
        if point_key(&stored.header.point()) != key {
            return Err(RecordError::WrongHeader);
        }
        let links = HeaderLinks { previous: header.previous, messages_root: header.messages_root };
        self.headers.insert(point.hash, links);
        Ok(())
    }

    fn check_seal(&mut self, key: &[u8], value: &[u8]) -> CheckResult {
        let stored: StoredSeal = decode(value)?;
        let checkpoint = *stored.checkpoint();
        check_key(index_key(checkpoint.index), key)?;

        let index = checkpoint.index;
        if index != self.seals.last().map_or(SealIndex(1), |last| last.index + 1) {
            // Seals before this one are missing, so we have to believe what it says about them.
            // `finish` checks whether they were pruned.
            self.last_seal_with_registry = stored.registry_at;
            self.last_seal_with_voters = stored.voters_at;
        }

        // The seal is noted before the checks below, so that a flawed one is not also reported as
        // missing.
        let height = checkpoint.height.0;
        let is_lower = self.seals.last().is_some_and(|last| height < last.height);
        self.seals.push(SealSummary {
            index,
            height,
            block: checkpoint.block,
            state_hash: checkpoint.state,
        });

        if let Some(registry) = &stored.seal.registry {
            self.last_seal_with_registry = index;
            if registry_digest(registry) != checkpoint.registry {
                return Err(RecordError::WrongRegistry);
            }
        }
        if let Some(voters) = &stored.seal.voters {
            self.last_seal_with_voters = index;
            if voters_digest(voters) != checkpoint.voters {
                return Err(RecordError::WrongVoters);
            }
        }

        if is_lower {
            return Err(RecordError::BelowPreviousSeal);
        }
        if stored.registry_at != self.last_seal_with_registry
            || stored.voters_at != self.last_seal_with_voters
        {
            return Err(RecordError::WrongSealReferences);
        }
        Ok(())
    }

    fn check_state(&mut self, key: &[u8], value: &[u8]) -> CheckResult {
        let state: SealedState = decode(value)?;
        let index = key.try_into().map_err(|_| RecordError::MalformedKey("index"))?;
        let index = SealIndex::from_be_bytes(index);
        let Ok(at) = self.seals.binary_search_by_key(&index, |seal| seal.index) else {
            return Err(RecordError::StateWithoutSeal);
        };
        if state.digest() != self.seals[at].state_hash {
            return Err(RecordError::WrongState);
        }
        self.last_seal_with_state = index;
        Ok(())
    }

    /// Checks that the records of the current height fit together, once all are read, and moves
    /// `tip` up to it.
    fn finish_height(&mut self, flaws: &mut Flaws) {
        let headers = std::mem::take(&mut self.headers);
        let bodies = std::mem::take(&mut self.bodies);
        let height = Height(self.height);

        let may_be_pruned = self.pruning_floor.is_above(height);
        for (hash, links) in &headers {
            let why = match bodies.get(hash) {
                // Below the pruning floor, only the blocks of the best chain must be complete.
                None if may_be_pruned && self.main != Some(*hash) => continue,
                None => "it is missing",
                Some(root) if *root != links.messages_root => "not the messages of its header",
                Some(_) => continue,
            };
            let key = describe_key(Table::Bodies, &point_key(&Point { height, hash: *hash }));
            flaws.add(Table::Bodies.name(), Some(key), why);
        }

        let Some(hash) = self.main.take() else { return };
        if let Some(why) = self.find_broken_link(headers.get(&hash)) {
            let key = describe_key(Table::Main, &self.height.to_be_bytes());
            flaws.add(Table::Main.name(), Some(key), why);
        }

        let point = Point { height, hash };
        self.tip = Some(point);
        self.compare_with_seals(point, flaws);
    }

    /// Says why the best chain's block at the current height does not continue from `tip`, if it
    /// does not. `header` is that block's, if the database has it.
    fn find_broken_link(&self, header: Option<&HeaderLinks>) -> Option<String> {
        // The best chain may have gaps below the pruning floor.
        let after_tip = self.tip.map_or(1, |tip| tip.height.0 + 1);
        let next_required = after_tip.max(self.pruning_floor.height.0);
        if self.height > next_required {
            return Some(format!("height {next_required} is missing before it"));
        }
        let Some(header) = header else { return Some("its header is missing".to_owned()) };

        // After a gap the parent is unknown.
        let genesis = self.network.map(|network| genesis_of(&network));
        if self.height == after_tip
            && let Some(parent) = self.tip.or(genesis)
            && parent.hash != header.previous
        {
            return Some("its parent is not the block before it".to_owned());
        }
        None
    }

    fn compare_with_seals(&mut self, point: Point, flaws: &mut Flaws) {
        while let Some(seal) = self.seals.get(self.seals_compared) {
            if seal.height > point.height.0 || seal.index > self.last_seal_with_state {
                break;
            }
            if seal.height == point.height.0 && seal.block != point.hash {
                let why = format!("it seals another block than that of height {}", seal.height);
                add_seal_flaw(flaws, seal.index, why);
            }
            self.seals_compared += 1;
        }
    }
}

fn add_seal_flaw(flaws: &mut Flaws, index: SealIndex, why: String) {
    flaws.add(Table::Seals.name(), Some(format!("index {index}")), why);
}

fn decode<T: serde::Serialize + serde::de::DeserializeOwned>(
    value: &[u8],
) -> Result<T, RecordError> {
    parse(value).ok_or(RecordError::Unreadable)
}

fn check_key(expected: Vec<u8>, key: &[u8]) -> CheckResult {
    if expected == key { Ok(()) } else { Err(RecordError::WrongKey) }
}

/// Describes a key for a message, such as "height 7".
fn describe_key(table: Table, key: &[u8]) -> String {
    let Some((number, rest)) = key.split_first_chunk() else { return hex::encode(key) };
    let number = u64::from_be_bytes(*number);
    let rest = hex::encode(rest);
    match table {
        Table::Main => format!("height {number}"),
        Table::History => format!("height {number}, level {rest}"),
        Table::Headers | Table::Bodies => format!("height {number}, {rest}"),
        Table::Pool | Table::Duties => format!("round {number}, {rest}"),
        Table::Figures => format!("round {number}"),
        Table::Seals | Table::States | Table::Prepared => format!("index {number}"),
        Table::Outbox | Table::OwnRecords => format!("record {number}"),
        Table::Evidence
        | Table::Halt
        | Table::Ballot
        | Table::Endpoints
        | Table::JoinRequests
        | Table::Watched => hex::encode(key),
    }
}
