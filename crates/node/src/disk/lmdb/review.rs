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
use hypernode_core::friends::join_requests::Invited;
use hypernode_core::homes::watchers::Watched;
use hypernode_core::membership::ballot::OwnBallot;
use hypernode_core::p2p::address_book;
use hypernode_core::records::own_records::OrderedRecord;
use hypernode_core::rules::figures::Figures;
use hypernode_core::rules::sealed::SealedState;
use hypernode_core::types::block::{genesis_of, messages_root};
use hypernode_core::types::checkpoint::{registry_digest, voters_digest};
use hypernode_core::types::clock::Height;
use hypernode_core::types::evidence::Evidence;
use hypernode_core::types::hash::{BlockHash, Hash, TxId};
use hypernode_core::types::hex;
use hypernode_core::types::point::Point;
use hypernode_core::types::seal::Quorum;
use hypernode_core::types::tx::Tx;

use super::value;
use super::walk::Flaws;

const UNREADABLE: &str = "it cannot be read";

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
    last_seal_with_registry: u64,
    last_seal_with_voters: u64,
    /// The newest seal whose state is held: its block is on the best chain.
    last_seal_with_state: u64,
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
    index: u64,
    height: u64,
    block: BlockHash,
    state_hash: Hash,
}

type CheckResult = Result<(), String>;

impl RecordChecker {
    pub(super) fn set_network(&mut self, network: Option<Hash>) {
        self.network = network;
    }

    /// Checks one record, and adds what is wrong with it to `flaws`.
    pub(super) fn check(&mut self, table: Table, key: &[u8], stored: &[u8], flaws: &mut Flaws) {
        let result = match value::strip_checksum(table, key, stored) {
            None => Err("it is not what was written: its checksum differs".to_owned()),
            Some(value) => self.check_value(table, key, value, flaws),
        };
        if let Err(why) = result {
            flaws.add(table.name(), Some(describe_key(table, key)), why);
        }
    }

    /// Runs the checks that need all records: those of the last height and of missing seals.
    pub(super) fn finish(&mut self, flaws: &mut Flaws) {
        self.finish_height(flaws);
        let tip = self.tip.map_or(0, |tip| tip.height.0);
        let mut expected = 1;
        for &SealSummary { index, height, .. } in &self.seals {
            let mut add =
                |why: String| flaws.add(Table::Seals.name(), Some(format!("index {index}")), why);
            if index > expected.max(self.pruning_floor.seal) {
                add(format!("seal {} is missing before it", expected.max(self.pruning_floor.seal)));
            }
            if index <= self.last_seal_with_state && height > tip {
                add(format!("its block is at height {height}, the chain ends at {tip}"));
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
                let height = key.first_chunk().map(|height| u64::from_be_bytes(*height));
                let height = height.ok_or("its key has no height")?;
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
                let (round, slot) = parse_duty_key(key).ok_or("its key is no slot")?;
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
                check_key(decode::<Invited>(value)?.request.invitation.0.to_vec(), key)
            }
            Table::Outbox => decode::<OrderedRecord>(value).map(|_| ()),
            Table::OwnRecords => {
                self.pruning_floor = pruned::floor_in(key, value).unwrap_or(self.pruning_floor);
                pruned::is_readable(key, value).then_some(()).ok_or_else(|| UNREADABLE.to_owned())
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

        let point = parse_point_key(key).ok_or("its key is no height and hash")?;
        if table == Table::Bodies {
            let messages: Vec<Tx> = decode(value)?;
            let ids: Vec<TxId> = messages.iter().map(Tx::id).collect();
            self.bodies.insert(point.hash, messages_root(&ids));
            return Ok(());
        }

        let stored: StoredHeader = decode(value)?;
        let header = &stored.header.header;
        if point_key(&stored.header.point()) != key {
            return Err("its hash or height is that of another header".to_owned());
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
        if index != self.seals.last().map_or(1, |last| last.index + 1) {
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
                return Err("its registry is not the one that it names".to_owned());
            }
        }
        if let Some(voters) = &stored.seal.voters {
            self.last_seal_with_voters = index;
            if voters_digest(voters) != checkpoint.voters {
                return Err("its voters are not those that it names".to_owned());
            }
        }

        if is_lower {
            return Err("it is below the seal before it".to_owned());
        }
        if (stored.registry_at, stored.voters_at)
            != (self.last_seal_with_registry, self.last_seal_with_voters)
        {
            return Err("it names other seals for its registry or voters than there are".to_owned());
        }
        Ok(())
    }

    fn check_state(&mut self, key: &[u8], value: &[u8]) -> CheckResult {
        let state: SealedState = decode(value)?;
        let index = key.try_into().map(u64::from_be_bytes).map_err(|_| "its key is no index")?;
        let at = self.seals.binary_search_by_key(&index, |seal| seal.index).ok();
        let seal = at.and_then(|at| self.seals.get(at)).ok_or("there is no seal for it")?;
        if state.digest() != seal.state_hash {
            return Err("it is not the state that its seal names".to_owned());
        }
        self.last_seal_with_state = index;
        Ok(())
    }

    /// Checks that the records of the current height fit together, once all are read, and moves
    /// `tip` up to it.
    fn finish_height(&mut self, flaws: &mut Flaws) {
        let headers = std::mem::take(&mut self.headers);
        let bodies = std::mem::take(&mut self.bodies);
        let at = |hash: BlockHash| Point { height: Height(self.height), hash };

        let may_be_pruned = self.pruning_floor.is_above(Height(self.height));
        for (hash, links) in &headers {
            let why = match bodies.get(hash) {
                // Below the pruning floor, only the blocks of the best chain must be complete.
                None if may_be_pruned && self.main != Some(*hash) => continue,
                None => "it is missing",
                Some(root) if *root != links.messages_root => "not the messages of its header",
                Some(_) => continue,
            };
            let key = describe_key(Table::Bodies, &point_key(&at(*hash)));
            flaws.add(Table::Bodies.name(), Some(key), why);
        }

        let Some(hash) = self.main.take() else { return };
        let point = at(hash);
        let key = || Some(describe_key(Table::Main, &point.height.0.to_be_bytes()));
        let mut add = |why: &str| flaws.add(Table::Main.name(), key(), why);

        // The best chain may have gaps below the pruning floor. After a gap the parent is unknown.
        let genesis = self.network.map(|network| genesis_of(&network));
        let after_tip = self.tip.map_or(1, |tip| tip.height.0 + 1);
        let next_required = after_tip.max(self.pruning_floor.height.0);
        let parent = self.tip.or(genesis).filter(|_| self.height == after_tip);
        if self.height > next_required {
            add(&format!("height {next_required} is missing before it"));
        } else if !headers.contains_key(&hash) {
            add("its header is missing");
        } else if parent.is_some_and(|parent| parent.hash != headers[&hash].previous) {
            add("its parent is not the block before it");
        }

        self.tip = Some(point);
        self.compare_with_seals(point, flaws);
    }

    fn compare_with_seals(&mut self, point: Point, flaws: &mut Flaws) {
        while let Some(seal) = self.seals.get(self.seals_compared) {
            if seal.height > point.height.0 || seal.index > self.last_seal_with_state {
                break;
            }
            if seal.height == point.height.0 && seal.block != point.hash {
                let key = format!("index {}", seal.index);
                let why = format!("it seals another block than that of height {}", seal.height);
                flaws.add(Table::Seals.name(), Some(key), why);
            }
            self.seals_compared += 1;
        }
    }
}

fn decode<T: serde::Serialize + serde::de::DeserializeOwned>(value: &[u8]) -> Result<T, String> {
    parse(value).ok_or_else(|| UNREADABLE.to_owned())
}

fn check_key(expected: Vec<u8>, key: &[u8]) -> CheckResult {
    if expected == key { Ok(()) } else { Err("its key is that of another record".to_owned()) }
}

/// Describes a key for a message, such as "height 7".
fn describe_key(table: Table, key: &[u8]) -> String {
    let Some((number, rest)) = key.split_first_chunk() else { return hex::encode(key) };
    let (number, rest) = (u64::from_be_bytes(*number), hex::encode(rest));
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
