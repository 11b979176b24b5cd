//! The gateway's database: its range, its unconfirmed calls, and results by idempotency key.
#![allow(unsafe_code, reason = "a memory map is unsafe to open")]

use std::fs::File;
use std::path::Path;

use heed::byteorder::BigEndian;
use heed::types::{Bytes, U64};
use heed::{CommitOrAbort, Database, Env, EnvOpenOptions, RwTxn, WithoutTls};
use hypernode_kv::{Code, Refusal};
use hypernode_runner::ranges::{
    CallGroup, GROUP_MAX, GatewaySigningKey, Outcome, Signature, decode, digest, encode,
};
use hypernode_runner::{CALL_BYTES_MAX, Error, Fault};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// How many calls may be unconfirmed, and for how many past calls idempotency keys are kept.
const UNCONFIRMED_CALLS_MAX: u64 = 65_536;
const UNCONFIRMED_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// The longest result that is kept for a client that asks again.
const STORED_RESULT_BYTES_MAX: usize = 1024;
const LMDB_MAP_BYTES: usize = 512 * 1024 * 1024;
const CHECKSUM_BYTES: usize = 8;
const HEAD_KEY: &[u8] = b"head";
/// The seed of the gateway's key. A journal of release 0.2.0 has none, and keeps its range without
/// one.
const SIGNING_SEED_ROW_KEY: &[u8] = b"seed";

/// The hash of a client's idempotency key.
pub(crate) type IdempotencyKeyHash = [u8; 16];

/// The journal's metadata. Invariant: `done <= next`, and each call in `done..next` is stored.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Head {
    pub space: String,
    pub owner: u64,
    pub range: Option<u64>,
    /// The number of the first call that is not known to have run. `next` is the first unused one.
    pub done: u64,
    pub next: u64,
    waiting_bytes: u64,
}

#[derive(Serialize, Deserialize)]
struct Entry {
    /// The hash of the idempotency key, and the hash of the call that it was used for.
    key: Option<(IdempotencyKeyHash, IdempotencyKeyHash)>,
    /// `Ok` with the outcome once the call has run, and until then `Err` with the call itself.
    state: Result<Outcome, Vec<u8>>,
}

/// The number of a stored call, and its outcome if it has run.
pub(crate) type StoredCall = (u64, Option<Outcome>);

pub(crate) struct Journal {
    pub head: Head,
    /// Whether the journal was created when it was opened, and so cannot be a backup.
    pub is_new: bool,
    /// The key that signs our groups. Invariant: its `owner()` equals `head.owner`.
    pub key: Option<GatewaySigningKey>,
    env: Env<WithoutTls>,
    calls: Database<'static, U64<BigEndian>, Bytes>,
    call_by_idempotency_key: Database<'static, Bytes, U64<BigEndian>>,
    meta: Database<'static, Bytes, Bytes>,
    _lock: File,
}

impl Journal {
    /// Opens the journal in `dir`, or creates one with a new key.
    pub(crate) fn open(dir: &Path, space: &str) -> Result<Journal, Fault> {
        let lock = hypernode_runner::lock(dir).map_err(|error| Fault::Broken(error.to_string()))?;
        let mut options = EnvOpenOptions::new().read_txn_without_tls();
        // SAFETY: the map is valid while nobody else changes the file, and the lock keeps other
        // gateways out.
        let env = unsafe { options.max_dbs(3).map_size(LMDB_MAP_BYTES).open(dir) }?;
        let created = env.create_databases_and_commit(env.write_txn()?, |opener, txn| {
            let calls = opener.create_database(txn, Some("calls"))?;
            let keys = opener.create_database(txn, Some("keys"))?;
            let meta = opener.create_database::<Bytes, Bytes>(txn, Some("gateway"))?;
            heed::Result::Ok(CommitOrAbort::<_, ()>::Commit((calls, keys, meta)))
        })?;
        let (calls, call_by_idempotency_key, meta) = created.unwrap_commit();

        let mut txn = env.write_txn()?;
        let head = meta.get(&txn, HEAD_KEY)?.map(decode_row::<Head>).transpose()?;
        let is_new = head.is_none();
        let head = match head {
            Some(head) => head,
            None => Head {
                space: space.to_owned(),
                owner: create_signing_key(meta, &mut txn)?.owner(),
                ..Head::default()
            },
        };
        let seed = meta.get(&txn, SIGNING_SEED_ROW_KEY)?.map(decode_row).transpose()?;
        // Release 0.2.0 may have drawn another owner since.
        let key = seed.map(GatewaySigningKey::from_seed).filter(|key| key.owner() == head.owner);
        if head.space != space {
            return Err(Fault::Broken(format!(
                "it holds the calls of the key space {}",
                head.space
            )));
        }
        meta.put(&mut txn, HEAD_KEY, &encode_row(&head))?;
        txn.commit()?;
        File::open(dir)?.sync_all()?;
        Ok(Journal { head, is_new, key, env, calls, call_by_idempotency_key, meta, _lock: lock })
    }

    /// Stores calls with one flush. A call with a known idempotency key keeps its earlier number.
    pub(crate) fn add<'a>(
        &mut self,
        calls: impl Iterator<Item = (Option<IdempotencyKeyHash>, &'a [u8])>,
    ) -> Result<Vec<Result<StoredCall, Error>>, Fault> {
        self.transact(|journal, txn, head| {
            calls.map(|(key, call)| journal.add_one(txn, head, key, call)).collect()
        })
    }

    fn add_one(
        &self,
        txn: &mut RwTxn<'_>,
        head: &mut Head,
        key: Option<IdempotencyKeyHash>,
        call: &[u8],
    ) -> Result<Result<StoredCall, Error>, Fault> {
        let key = key.map(|key| (key, digest(call)));
        if let Some((key_hash, _)) = key
            && let Some(number) = self.call_by_idempotency_key.get(txn, &key_hash)?
        {
            let known = self.entry(txn, number)?;
            if known.key != key {
                let message = "this Idempotency-Key was used for another request";
                return Ok(Err(refused(Code::AlreadyExists, message)));
            }
            return Ok(Ok((number, known.state.ok())));
        }
        if head.next - head.done >= UNCONFIRMED_CALLS_MAX
            || head.waiting_bytes >= UNCONFIRMED_BYTES_MAX
        {
            let message = "too many writes wait in this gateway; this one is not taken";
            return Ok(Err(refused(Code::ResourceExhausted, message)));
        }

        if let Some((key_hash, _)) = key {
            self.call_by_idempotency_key.put(txn, &key_hash, &head.next)?;
        }
        self.calls.put(txn, &head.next, &encode_row(&Entry { key, state: Err(call.to_vec()) }))?;
        head.waiting_bytes += call.len() as u64;
        head.next += 1;
        Ok(Ok((head.next - 1, None)))
    }

    /// The oldest unconfirmed calls, as many as fit into a record beside their signature. A longer
    /// call makes a group of its own.
    pub(crate) fn next_unconfirmed_group(&self, range: u64) -> Result<CallGroup, Fault> {
        let mut group =
            CallGroup { range, owner: self.head.owner, first: self.head.done, calls: Vec::new() };
        let txn = self.env.read_txn()?;
        let mut bytes = group.bytes() + size_of::<Signature>();
        for row in self.calls.range(&txn, &(self.head.done..))?.take(GROUP_MAX) {
            let call = decode_row::<Entry>(row?.1)?.state.err().unwrap_or_default();
            bytes += CallGroup::bytes_of(&call);
            if bytes > CALL_BYTES_MAX && !group.calls.is_empty() {
                break;
            }
            group.calls.push(call);
        }
        Ok(group)
    }

    /// Records that the oldest unconfirmed calls have run, with these outcomes.
    pub(crate) fn confirm(&mut self, outcomes: &[Outcome]) -> Result<(), Fault> {
        self.transact(|journal, txn, head| {
            for outcome in outcomes {
                let Entry { key, state } = journal.entry(txn, head.done)?;
                head.waiting_bytes -= state.err().map_or(0, |call| call.len() as u64);
                let state = Ok(outcome.clone().unless(outcome.bytes() > STORED_RESULT_BYTES_MAX));
                if key.is_some() {
                    journal.calls.put(txn, &head.done, &encode_row(&Entry { key, state }))?;
                } else {
                    journal.calls.delete(txn, &head.done)?;
                }
                if let Some(old) = head.done.checked_sub(UNCONFIRMED_CALLS_MAX) {
                    journal.forget_call(txn, old)?;
                }
                head.done += 1;
            }
            Ok(())
        })
    }

    /// Stores our range. `None` gives up a range that is another gateway's, and makes a new key.
    pub(crate) fn set_range_id(&mut self, range: Option<u64>) -> Result<(), Fault> {
        self.key = self.transact(|journal, txn, head| {
            head.range = range;
            if range.is_some() {
                return Ok(journal.key.clone());
            }
            let key = create_signing_key(journal.meta, txn)?;
            head.owner = key.owner();
            Ok(Some(key))
        })?;
        debug_assert!(self.key.as_ref().is_none_or(|key| key.owner() == self.head.owner));
        Ok(())
    }

    fn forget_call(&self, txn: &mut RwTxn<'_>, number: u64) -> Result<(), Fault> {
        let Some(row) = self.calls.get(txn, &number)? else { return Ok(()) };
        let entry: Entry = decode_row(row)?;
        if let Some((key, _)) = entry.key {
            self.call_by_idempotency_key.delete(txn, &key)?;
            self.calls.delete(txn, &number)?;
        }
        Ok(())
    }

    fn entry(&self, txn: &RwTxn<'_>, number: u64) -> Result<Entry, Fault> {
        decode_row(self.calls.get(txn, &number)?.unwrap_or_default())
    }

    fn transact<T>(
        &mut self,
        work: impl FnOnce(&Journal, &mut RwTxn<'_>, &mut Head) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        let mut txn = self.env.write_txn()?;
        let mut head = self.head.clone();
        let result = work(self, &mut txn, &mut head)?;
        self.meta.put(&mut txn, HEAD_KEY, &encode_row(&head))?;
        txn.commit()?;
        self.head = head;
        Ok(result)
    }
}

fn refused(code: Code, message: &str) -> Error {
    Error::Refused(Refusal::new(code, message).to_bytes())
}

#[allow(clippy::disallowed_methods, reason = "a key must be random")]
fn create_signing_key(
    meta: Database<'static, Bytes, Bytes>,
    txn: &mut RwTxn<'_>,
) -> Result<GatewaySigningKey, Fault> {
    let mut seed = [0; 32];
    getrandom::fill(&mut seed).expect("Linux has random bytes");
    meta.put(txn, SIGNING_SEED_ROW_KEY, &encode_row(&seed))?;
    Ok(GatewaySigningKey::from_seed(seed))
}

/// Encodes a row and appends a checksum, since LMDB has none.
fn encode_row(value: &impl Serialize) -> Vec<u8> {
    let mut row = encode(value);
    row.extend(digest::<CHECKSUM_BYTES>(&row));
    row
}

/// Decodes a row, and fails if its checksum is wrong. The rows of older releases have none.
fn decode_row<T: Serialize + DeserializeOwned>(row: &[u8]) -> Result<T, Fault> {
    let value = decode(row)?;
    let expected = encode_row(&value);
    if row != expected && row != &expected[..expected.len() - CHECKSUM_BYTES] {
        return Err(Fault::Broken(
            "a row of the gateway's database is damaged; check the disk".to_owned(),
        ));
    }
    Ok(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_call_is_refused_and_a_row_without_checksum_is_read() {
        let entry = Entry { key: None, state: Err(b"put door open".to_vec()) };
        let mut row = encode_row(&entry);
        assert!(decode_row::<Entry>(&row).is_ok() && decode_row::<Entry>(&encode(&entry)).is_ok());
        row[8] ^= 1;
        assert!(decode_row::<Entry>(&row).is_err());
    }
}
