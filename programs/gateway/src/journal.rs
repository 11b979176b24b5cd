//! The gateway's disk: its range, the calls that are not known to have run, and what came of those with a key.
#![allow(unsafe_code, reason = "a memory map is unsafe to open")]

use std::fs::File;
use std::path::Path;

use heed::byteorder::BigEndian;
use heed::types::{Bytes, U64};
use heed::{Database, Env, EnvOpenOptions, RwTxn, WithoutTls};
use hypernode_runner::ranges::{GROUP_MAX, Numbered, Outcome, RangeKey, decode, digest, encode};
use hypernode_runner::{CALL_BYTES_MAX, Error, Fault};
use serde::{Deserialize, Serialize};

/// So many calls may wait, with so many bytes. The keys of as many earlier ones are remembered.
const CALLS_MAX: u64 = 65_536;
const WAITING_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// The longest result that is kept for a client that asks again.
const KEPT_BYTES_MAX: usize = 1024;
const MAP_BYTES: usize = 512 * 1024 * 1024;
const HEAD: &[u8] = b"head";
/// The seed of the gateway's key. A journal of release 0.2.0 has none, and keeps its range without one.
const SEED: &[u8] = b"seed";

/// The digest of a client's key.
pub(crate) type Key = [u8; 16];

/// Invariant: `done <= next`, and each number between them has its call.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Head {
    pub space: String,
    pub owner: u64,
    pub range: Option<u64>,
    /// The first number that is not known to have run, and the first that is free.
    pub done: u64,
    pub next: u64,
    waiting_bytes: u64,
}

#[derive(Serialize, Deserialize)]
struct Entry {
    /// With the digest of the call.
    key: Option<(Key, Key)>,
    state: Result<Outcome, Vec<u8>>,
}

/// A call that is on disk, and what came of it if it has run.
pub(crate) type Stored = (u64, Option<Outcome>);

pub(crate) struct Journal {
    pub head: Head,
    /// Invariant: its owner is that of the head.
    pub key: Option<RangeKey>,
    env: Env<WithoutTls>,
    calls: Database<U64<BigEndian>, Bytes>,
    keys: Database<Bytes, U64<BigEndian>>,
    meta: Database<Bytes, Bytes>,
    _lock: File,
}

impl Journal {
    /// Opens or makes it.
    pub fn open(dir: &Path, space: &str) -> Result<Journal, Fault> {
        let lock = hypernode_runner::lock(dir).map_err(|error| Fault::Broken(error.to_string()))?;
        let mut options = EnvOpenOptions::new().read_txn_without_tls();
        // SAFETY: the map is valid while nobody else changes the file, and the lock keeps other gateways out.
        let env = unsafe { options.max_dbs(3).map_size(MAP_BYTES).open(dir) }?;
        let mut txn = env.write_txn()?;
        let (calls, keys) = (
            env.create_database(&mut txn, Some("calls"))?,
            env.create_database(&mut txn, Some("keys"))?,
        );
        let meta: Database<Bytes, Bytes> = env.create_database(&mut txn, Some("gateway"))?;
        let head = meta.get(&txn, HEAD)?.map(decode::<Head>).transpose()?;
        let head = match head {
            Some(head) => head,
            None => Head {
                space: space.to_owned(),
                owner: new_key(meta, &mut txn)?.owner(),
                ..Head::default()
            },
        };
        let seed = meta.get(&txn, SEED)?.map(decode).transpose()?;
        // Release 0.2.0 may have drawn another owner since.
        let key = seed.map(RangeKey::from_seed).filter(|key| key.owner() == head.owner);
        if head.space != space {
            return Err(Fault::Broken(format!(
                "it holds the calls of the key space {}",
                head.space
            )));
        }
        meta.put(&mut txn, HEAD, &encode(&head))?;
        txn.commit()?;
        File::open(dir)?.sync_all()?;
        Ok(Journal { head, key, env, calls, keys, meta, _lock: lock })
    }

    /// Stores calls with one flush. One whose key is known keeps its number.
    pub fn add<'a>(
        &mut self,
        calls: impl Iterator<Item = (Option<Key>, &'a [u8])>,
    ) -> Result<Vec<Result<Stored, Error>>, Fault> {
        self.change(|journal, txn, head| {
            calls.map(|(key, call)| journal.add_one(txn, head, key, call)).collect()
        })
    }

    fn add_one(
        &self,
        txn: &mut RwTxn<'_>,
        head: &mut Head,
        key: Option<Key>,
        call: &[u8],
    ) -> Result<Result<Stored, Error>, Fault> {
        let key = key.map(|key| (key, digest(call)));
        if let Some(number) = key.map(|(key, _)| self.keys.get(txn, &key)).transpose()?.flatten() {
            let known = self.entry(txn, number)?;
            let refused = || {
                Error::Refused(b"\x06this Idempotency-Key was used for another request".to_vec())
            };
            return Ok((known.key == key)
                .then_some((number, known.state.ok()))
                .ok_or_else(refused));
        }
        if head.next - head.done >= CALLS_MAX || head.waiting_bytes >= WAITING_BYTES_MAX {
            return Ok(Err(Error::Refused(
                b"\x08too many writes wait in this gateway; this one is not taken".to_vec(),
            )));
        }
        key.iter().try_for_each(|(key, _)| self.keys.put(txn, key, &head.next))?;
        self.calls.put(txn, &head.next, &encode(&Entry { key, state: Err(call.to_vec()) }))?;
        head.waiting_bytes += call.len() as u64;
        head.next += 1;
        Ok(Ok((head.next - 1, None)))
    }

    /// The first calls that wait, as many as fit a record.
    pub fn group(&self, range: u64) -> Result<Numbered, Fault> {
        let mut group =
            Numbered { range, owner: self.head.owner, first: self.head.done, calls: Vec::new() };
        let (txn, mut bytes) = (self.env.read_txn()?, group.bytes());
        for row in self.calls.range(&txn, &(self.head.done..))?.take(GROUP_MAX) {
            let call = decode::<Entry>(row?.1)?.state.err().unwrap_or_default();
            bytes += Numbered::bytes_of(&call);
            if bytes > CALL_BYTES_MAX {
                break;
            }
            group.calls.push(call);
        }
        Ok(group)
    }

    /// The next calls have run.
    pub fn confirm(&mut self, outcomes: &[Outcome]) -> Result<(), Fault> {
        self.change(|journal, txn, head| {
            for outcome in outcomes {
                let Entry { key, state } = journal.entry(txn, head.done)?;
                head.waiting_bytes -= state.err().map_or(0, |call| call.len() as u64);
                let state = Ok(outcome.clone().unless(outcome.bytes() > KEPT_BYTES_MAX));
                match key {
                    Some(_) => {
                        journal.calls.put(txn, &head.done, &encode(&Entry { key, state }))?
                    }
                    None => _ = journal.calls.delete(txn, &head.done)?,
                }
                head.done.checked_sub(CALLS_MAX).map_or(Ok(()), |old| journal.forget(txn, old))?;
                head.done += 1;
            }
            Ok(())
        })
    }

    /// Takes a range, or gives up one that is another gateway's.
    pub fn set_range(&mut self, range: Option<u64>) -> Result<(), Fault> {
        self.key = self.change(|journal, txn, head| {
            head.range = range;
            if range.is_some() {
                return Ok(journal.key.clone());
            }
            let key = new_key(journal.meta, txn)?;
            head.owner = key.owner();
            Ok(Some(key))
        })?;
        Ok(())
    }

    fn forget(&self, txn: &mut RwTxn<'_>, number: u64) -> Result<(), Fault> {
        if let Some((key, _)) =
            self.calls.get(txn, &number)?.map(decode::<Entry>).transpose()?.and_then(|it| it.key)
        {
            self.keys.delete(txn, &key)?;
            self.calls.delete(txn, &number)?;
        }
        Ok(())
    }

    fn entry(&self, txn: &RwTxn<'_>, number: u64) -> Result<Entry, Fault> {
        decode(self.calls.get(txn, &number)?.unwrap_or_default())
    }

    fn change<T>(
        &mut self,
        work: impl FnOnce(&Journal, &mut RwTxn<'_>, &mut Head) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        let (mut txn, mut head) = (self.env.write_txn()?, self.head.clone());
        let result = work(self, &mut txn, &mut head)?;
        self.meta.put(&mut txn, HEAD, &encode(&head))?;
        txn.commit()?;
        self.head = head;
        Ok(result)
    }
}

#[allow(clippy::disallowed_methods, reason = "a key must be random")]
fn new_key(meta: Database<Bytes, Bytes>, txn: &mut RwTxn<'_>) -> Result<RangeKey, Fault> {
    let mut seed = [0; 32];
    getrandom::fill(&mut seed).expect("Linux has random bytes");
    meta.put(txn, SEED, &encode(&seed))?;
    Ok(RangeKey::from_seed(seed))
}
