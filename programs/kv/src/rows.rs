//! The rows of the store, by the first byte of their keys.
//!
//! Only the present version of a key is found by its name. The history is in the order of
//! revisions, as watches read it, and each change holds the version that it replaced. So an older
//! revision is the present one with the later changes taken back.
//!
//! A watch therefore needs to remember only its next revision, and a slow client costs no memory.

use hypernode_runner::{Fault, Row, State};
use prost::Message;

use crate::messages::{Empty, Event, EventType, KeyValue};
use crate::refusal::{self, require};

/// The prefix of the empty rows `lease id ‖ key`, which list the keys attached to each lease.
pub(crate) const LEASE_ATTACHMENT_PREFIX: u8 = b'a';
/// The key of the row that holds the revision of the last compaction.
pub(crate) const COMPACTED_REVISION_KEY: u8 = b'c';
/// The prefix of the empty rows `expiry time ‖ lease id`, which order the leases by expiry.
pub(crate) const LEASE_EXPIRY_PREFIX: u8 = b'e';
/// The prefix of the rows that map `revision ‖ index of the change` to an `Event`.
pub(crate) const HISTORY_PREFIX: u8 = b'h';
/// The prefix of the rows that map a key to its current `KeyValue`.
pub(crate) const KEY_VALUE_PREFIX: u8 = b'k';
/// The prefix of the rows that map a lease id to its time to live and its expiry time.
pub(crate) const LEASE_PREFIX: u8 = b'l';
/// The key of an empty row, which a store has if its first key was written after the switch.
pub(crate) const BEGUN_AFTER_SWITCH_KEY: u8 = b'n';
/// The key of the row that holds the current revision.
pub(crate) const REVISION_KEY: u8 = b'r';

/// The longest key. Together with a row prefix and a lease id, it must fit into an LMDB key.
pub(crate) const KEY_BYTES_MAX: usize = 1_900;
const _: () = assert!(1 + size_of::<i64>() + KEY_BYTES_MAX <= hypernode_runner::LONG_KEY_BYTES_MAX);

/// The size of the store, history included, at which puts are refused. Deletes still work.
pub const STORE_QUOTA_BYTES: u64 = 256 * 1024 * 1024;
/// Extra space in a full store, for members that have stored little.
const LIGHT_USER_RESERVE_BYTES: u64 = 32 * 1024 * 1024;

/// The fuel for decoding one version of a key, which takes longer than finding its row.
pub(crate) const DECODE_VERSION_FUEL: u64 = 3;
pub(crate) const CHANGE_FUEL: u64 = 6;

/// A key, or a range of keys, as etcd names it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct KeyRange<'a> {
    pub key: &'a [u8],
    /// The exclusive end. It is empty for a single key, and a zero byte for an unbounded range.
    pub end: &'a [u8],
}

impl KeyRange<'_> {
    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        match self.end {
            [] => key == self.key,
            [0] => key >= self.key,
            end => (self.key..end).contains(&key),
        }
    }

    /// Iterates over the current versions of the keys in this range, in key order.
    pub(crate) fn current_versions<'s>(
        &self,
        state: &'s State<'_>,
    ) -> Result<impl Iterator<Item = Result<KeyValue, Fault>> + use<'s>, Fault> {
        Ok(self.rows(state)?.map(|row| {
            state.spend_fuel(DECODE_VERSION_FUEL)?;
            let (_, version) = row?;
            decode(version)
        }))
    }

    /// Iterates over the keys in this range, each with its current version still encoded.
    pub(crate) fn rows<'s>(
        &self,
        state: &'s State<'_>,
    ) -> Result<impl Iterator<Item = Result<Row<'s>, Fault>> + use<'s>, Fault> {
        // A bound may have a megabyte, and a delete comes here for each key. Bytes beyond the
        // longest key and one more cannot change which keys lie within it.
        let key = &self.key[..self.key.len().min(KEY_BYTES_MAX + 1)];
        let end = &self.end[..self.end.len().min(KEY_BYTES_MAX + 1)];
        let below = match end {
            [] => row_key(KEY_VALUE_PREFIX, &[key, &[0]]),
            [0] => vec![KEY_VALUE_PREFIX + 1],
            end => row_key(KEY_VALUE_PREFIX, &[end]),
        };
        Ok(state
            .range(&row_key(KEY_VALUE_PREFIX, &[key]), &below)?
            .map(|row| row.map(|(key, kv)| (&key[1..], kv))))
    }
}

pub(crate) fn row_key(kind: u8, parts: &[&[u8]]) -> Vec<u8> {
    let mut key = Vec::with_capacity(1 + parts.iter().map(|part| part.len()).sum::<usize>());
    key.push(kind);
    for part in parts {
        key.extend_from_slice(part);
    }
    key
}

pub(crate) fn decode<M: Message + Default>(bytes: &[u8]) -> Result<M, Fault> {
    M::decode(bytes).map_err(|error| Fault::Broken(format!("a row is damaged: {error}")))
}

/// Decodes the big-endian number in the first eight bytes.
pub(crate) fn decode_i64(bytes: &[u8]) -> Result<i64, Fault> {
    let bytes =
        bytes.first_chunk().ok_or_else(|| Fault::Broken("a number is damaged".to_owned()))?;
    Ok(i64::from_be_bytes(*bytes))
}

/// Refuses a call that would add to a full store.
pub(crate) fn require_free_space(state: &State<'_>) -> Result<(), Fault> {
    require(state.has_room(STORE_QUOTA_BYTES, LIGHT_USER_RESERVE_BYTES), refusal::NO_SPACE)
}

/// The present revision. An empty store has 1.
pub(crate) fn revision(state: &State<'_>) -> Result<i64, Fault> {
    state.get(&[REVISION_KEY])?.map_or(Ok(1), decode_i64)
}

/// The oldest revision that can be read; -1 before the first compaction.
pub(crate) fn compacted_revision(state: &State<'_>) -> Result<i64, Fault> {
    state.get(&[COMPACTED_REVISION_KEY])?.map_or(Ok(-1), decode_i64)
}

/// The encoded changes from a revision on, each with its revision.
pub(crate) fn history<'s>(
    state: &'s State<'_>,
    from: i64,
) -> Result<impl Iterator<Item = Result<(i64, &'s [u8]), Fault>> + use<'s>, Fault> {
    let rows = state
        .range(&row_key(HISTORY_PREFIX, &[&from.max(0).to_be_bytes()]), &[HISTORY_PREFIX + 1])?;
    Ok(rows.map(|row| row.and_then(|(key, value)| Ok((decode_i64(&key[1..])?, value)))))
}

/// The key of an encoded change, and whether the key had a version before it. Unlike decoding the
/// whole change, this copies no values.
pub(crate) fn changed_key(row: &[u8]) -> Result<(Vec<u8>, bool), Fault> {
    #[derive(Message)]
    struct KeyOnly {
        #[prost(bytes = "vec", tag = "1")]
        key: Vec<u8>,
    }
    #[derive(Message)]
    struct EventKeys {
        #[prost(message, optional, tag = "2")]
        kv: Option<KeyOnly>,
        #[prost(message, optional, tag = "3")]
        prev_kv: Option<Empty>,
    }
    let EventKeys { kv, prev_kv } = decode(row)?;
    Ok((kv.unwrap_or_default().key, prev_kv.is_some()))
}

/// Makes the changes of one revision.
pub(crate) struct RevisionWriter {
    /// The store's revision before these changes.
    pub base_revision: i64,
    change_count: u32,
}

impl RevisionWriter {
    pub(crate) fn new(state: &State<'_>) -> Result<RevisionWriter, Fault> {
        Ok(RevisionWriter { base_revision: revision(state)?, change_count: 0 })
    }

    /// The store's revision now: one above the base as soon as anything has changed.
    pub(crate) fn revision(&self) -> i64 {
        self.base_revision + i64::from(self.change_count > 0)
    }

    /// Stores a new version of a key. Its revisions and version number are filled in here.
    pub(crate) fn put(
        &mut self,
        state: &mut State<'_>,
        new: KeyValue,
        old: Option<KeyValue>,
    ) -> Result<(), Fault> {
        let mod_revision = self.base_revision + 1;
        let (create_revision, version) = match &old {
            Some(old) => (old.create_revision, old.version + 1),
            None => (mod_revision, 1),
        };
        let new = KeyValue { create_revision, mod_revision, version, ..new };
        if let Some(old) = &old {
            detach_lease(state, old)?;
        }
        state.put(&row_key(KEY_VALUE_PREFIX, &[&new.key]), &new.encode_to_vec())?;
        if new.lease != 0 {
            state.put(
                &row_key(LEASE_ATTACHMENT_PREFIX, &[&new.lease.to_be_bytes(), &new.key]),
                &[],
            )?;
        }
        let event = Event { kind: EventType::Put as i32, kv: Some(new), prev_kv: old };
        self.append_history(state, &event)
    }

    pub(crate) fn delete(&mut self, state: &mut State<'_>, old: KeyValue) -> Result<(), Fault> {
        detach_lease(state, &old)?;
        state.delete(&row_key(KEY_VALUE_PREFIX, &[&old.key]))?;
        let tombstone = KeyValue {
            key: old.key.clone(),
            mod_revision: self.base_revision + 1,
            ..KeyValue::default()
        };
        let kind = EventType::Delete as i32;
        self.append_history(state, &Event { kind, kv: Some(tombstone), prev_kv: Some(old) })
    }

    fn append_history(&mut self, state: &mut State<'_>, event: &Event) -> Result<(), Fault> {
        let revision = (self.base_revision + 1).to_be_bytes();
        let key = row_key(HISTORY_PREFIX, &[&revision, &self.change_count.to_be_bytes()]);
        state.put(&key, &event.encode_to_vec())?;
        self.change_count += 1;
        if self.change_count > 1 {
            return Ok(());
        }
        if self.base_revision == 1 && !state.is_before_rules_switch() {
            state.put(&[BEGUN_AFTER_SWITCH_KEY], &[])?;
        }
        state.put(&[REVISION_KEY], &revision)
    }
}

fn detach_lease(state: &mut State<'_>, old: &KeyValue) -> Result<(), Fault> {
    match old.lease {
        0 => Ok(()),
        lease => state.delete(&row_key(LEASE_ATTACHMENT_PREFIX, &[&lease.to_be_bytes(), &old.key])),
    }
}
