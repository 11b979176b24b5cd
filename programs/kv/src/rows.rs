//! The rows of the store, by the first byte of their keys.
//!
//! Only the present version of a key is found by its name. The history is in the order of revisions, as watches read it, and each
//! change has the version before it. So an older revision is the present one with the later changes taken back.

use hypernode_runner::{Fault, Row, State};
use prost::Message;

use crate::messages::{Event, KeyValue};
use crate::refusal::{self, require};

/// Lease ‖ key → nothing.
pub(crate) const ATTACHED: u8 = b'a';
/// Nothing → the revision of the last compaction.
pub(crate) const COMPACTED: u8 = b'c';
/// When a lease ends by the time of its last renewal ‖ lease → nothing.
pub(crate) const ENDS: u8 = b'e';
/// Revision ‖ number of the change in it → `Event`.
pub(crate) const HISTORY: u8 = b'h';
/// Key → `KeyValue`.
pub(crate) const KEYS: u8 = b'k';
/// Lease → its seconds, and that time.
pub(crate) const LEASES: u8 = b'l';
/// Nothing → the revision.
pub(crate) const REVISION: u8 = b'r';

/// From this size on, with the history, nothing more is put. Deletions and compactions still work.
pub(crate) const PUT_BYTES_MAX: u64 = 256 * 1024 * 1024;
/// So much more room there is for members that have stored little.
const RESERVE_BYTES: u64 = 32 * 1024 * 1024;

/// Decoding takes several times as long as finding a row: for a version of a key, and for a change in the history.
pub(crate) const VERSION_FUEL: u64 = 3;
pub(crate) const CHANGE_FUEL: u64 = 6;

/// A key, or a range of keys, as etcd names it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Span<'a> {
    pub key: &'a [u8],
    /// Empty for one key, and a zero byte for no end.
    pub end: &'a [u8],
}

impl Span<'_> {
    pub fn contains(&self, key: &[u8]) -> bool {
        match self.end {
            [] => key == self.key,
            [0] => key >= self.key,
            end => (self.key..end).contains(&key),
        }
    }

    /// The present versions of its keys, in their order.
    pub fn present<'s>(
        &self,
        state: &'s State<'_>,
    ) -> Result<impl Iterator<Item = Result<KeyValue, Fault>> + use<'s>, Fault> {
        Ok(self.rows(state)?.map(|it| state.spend_fuel(VERSION_FUEL).and_then(|()| decode(it?.1))))
    }

    /// The same as keys, each with its encoded version.
    pub fn rows<'s>(
        &self,
        state: &'s State<'_>,
    ) -> Result<impl Iterator<Item = Result<Row<'s>, Fault>> + use<'s>, Fault> {
        let below = match self.end {
            [] => row(KEYS, &[self.key, &[0]]),
            [0] => vec![KEYS + 1],
            end => row(KEYS, &[end]),
        };
        Ok(state
            .range(&row(KEYS, &[self.key]), &below)?
            .map(|it| it.map(|(key, kv)| (&key[1..], kv))))
    }
}

pub(crate) fn row(kind: u8, parts: &[&[u8]]) -> Vec<u8> {
    [&[kind][..], &parts.concat()].concat()
}

pub(crate) fn decode<M: Message + Default>(bytes: &[u8]) -> Result<M, Fault> {
    M::decode(bytes).map_err(|error| Fault::Broken(format!("a row is damaged: {error}")))
}

/// The number at the start of some bytes.
pub(crate) fn number(bytes: &[u8]) -> Result<i64, Fault> {
    let number = bytes.first_chunk().map(|bytes| i64::from_be_bytes(*bytes));
    number.ok_or_else(|| Fault::Broken("a number is damaged".to_owned()))
}

/// Refuses a call that would add to a full store.
pub(crate) fn require_room(state: &State<'_>) -> Result<(), Fault> {
    require(state.has_room(PUT_BYTES_MAX, RESERVE_BYTES), refusal::NO_SPACE)
}

/// The present revision. An empty store has 1.
pub(crate) fn revision(state: &State<'_>) -> Result<i64, Fault> {
    state.get(&[REVISION])?.map_or(Ok(1), number)
}

/// The oldest revision that can be read; -1 before the first compaction.
pub(crate) fn compacted(state: &State<'_>) -> Result<i64, Fault> {
    state.get(&[COMPACTED])?.map_or(Ok(-1), number)
}

/// The encoded changes from a revision on, each with its revision.
pub(crate) fn history<'s>(
    state: &'s State<'_>,
    from: i64,
) -> Result<impl Iterator<Item = Result<(i64, &'s [u8]), Fault>> + use<'s>, Fault> {
    let rows = state.range(&row(HISTORY, &[&from.max(0).to_be_bytes()]), &[HISTORY + 1])?;
    Ok(rows.map(|it| it.and_then(|(key, value)| Ok((number(&key[1..])?, value)))))
}

/// Makes the changes of one revision.
pub(crate) struct Writer {
    /// The revision before them.
    pub begun: i64,
    changes: u32,
}

impl Writer {
    pub fn new(state: &State<'_>) -> Result<Writer, Fault> {
        Ok(Writer { begun: revision(state)?, changes: 0 })
    }

    /// The revision with the changes so far.
    pub fn revision(&self) -> i64 {
        self.begun + i64::from(self.changes > 0)
    }

    /// Gives a key a value and a lease.
    pub fn put(
        &mut self,
        state: &mut State<'_>,
        new: KeyValue,
        old: Option<KeyValue>,
    ) -> Result<(), Fault> {
        let mod_revision = self.begun + 1;
        let (create_revision, version) =
            old.as_ref().map_or((mod_revision, 1), |it| (it.create_revision, it.version + 1));
        let new = KeyValue { create_revision, mod_revision, version, ..new };
        old.iter().try_for_each(|old| detach(state, old))?;
        state.put(&row(KEYS, &[&new.key]), &new.encode_to_vec())?;
        if new.lease != 0 {
            state.put(&row(ATTACHED, &[&new.lease.to_be_bytes(), &new.key]), &[])?;
        }
        self.note(state, &Event { kind: 0, kv: Some(new), prev_kv: old })
    }

    pub fn delete(&mut self, state: &mut State<'_>, old: KeyValue) -> Result<(), Fault> {
        detach(state, &old)?;
        state.delete(&row(KEYS, &[&old.key]))?;
        let gone =
            KeyValue { key: old.key.clone(), mod_revision: self.begun + 1, ..KeyValue::default() };
        self.note(state, &Event { kind: Event::DELETE, kv: Some(gone), prev_kv: Some(old) })
    }

    fn note(&mut self, state: &mut State<'_>, event: &Event) -> Result<(), Fault> {
        let revision = (self.begun + 1).to_be_bytes();
        state.put(
            &row(HISTORY, &[&revision, &self.changes.to_be_bytes()]),
            &event.encode_to_vec(),
        )?;
        self.changes += 1;
        if self.changes == 1 { state.put(&[REVISION], &revision) } else { Ok(()) }
    }
}

fn detach(state: &mut State<'_>, old: &KeyValue) -> Result<(), Fault> {
    match old.lease {
        0 => Ok(()),
        lease => state.delete(&row(ATTACHED, &[&lease.to_be_bytes(), &old.key])),
    }
}
