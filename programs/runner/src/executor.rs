//! Runs the sealed calls of one space, answers reads between them, and stores state and cursor together.
//!
//! A result need not wait for the disk: its call is in the chain, and is run again after a crash. So a transaction stays open
//! for a second, which spares the card. Reads come to this thread to see it.
#![allow(unsafe_code, reason = "a memory map is unsafe to open")]

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::Path;
use std::time::Duration;

use heed::{Env, EnvOpenOptions, WithoutTls};
use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};
use smol::Timer;
use smol::channel::{Receiver, Sender};
use smol::future::FutureExt;

use crate::batch::{Batch, Entry, Nonce};
use crate::error::Error;
use crate::log::Sealed;
use crate::program::{Call, Fault, Program};
use crate::state::{Rows, State};

/// A transaction ends after this time, or when it has run records of so many bytes.
const OPEN: Duration = Duration::from_secs(1);
const OPEN_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The map is so many times the size of a space: pages are partly empty, and a transaction copies them.
const MAP_FACTOR: u64 = 4;
/// What a 32-bit process can spare beside the node's own map.
const MAP_BYTES_MAX: u64 = if cfg!(target_pointer_width = "32") { 1 << 29 } else { 1 << 40 };
const CURSOR: &[u8] = b"cursor";

/// Where the result of an entry goes.
pub(crate) type Answer = Sender<Result<Vec<u8>, Error>>;
/// Looks at the state, and returns whether it is done.
pub(crate) type Reader = Box<dyn FnMut(&mut State<'_>) -> Result<bool, Fault> + Send>;

/// What the executor is given.
pub(crate) enum Input {
    Sealed(Sealed),
    /// A batch of ours is about to be written.
    Expect(Nonce, Vec<Answer>),
    /// Runs now, and after each record until it is done.
    Read(Reader),
}

/// How far a space has come.
#[derive(Default, Serialize, Deserialize)]
struct Cursor {
    topic: String,
    /// The id of the last record that was run.
    after: Option<String>,
    bytes: u64,
}

/// The program of a space, and its database.
pub(crate) struct Executor<P> {
    program: P,
    env: Env<WithoutTls>,
    rows: Rows,
    meta: Rows,
    cursor: Cursor,
    expected: BTreeMap<Nonce, Vec<Answer>>,
    readers: Vec<Reader>,
    _lock: File,
}

impl<P: Program> Executor<P> {
    /// Opens or makes the database of a topic in a directory.
    pub fn open(dir: &Path, topic: &str, program: P) -> Result<Executor<P>, Fault> {
        let lock =
            lock(dir).map_err(|error| Fault::Broken(format!("{}: {error}", dir.display())))?;
        let bytes = P::BYTES_MAX.saturating_mul(MAP_FACTOR).clamp(1 << 24, MAP_BYTES_MAX);
        let mut options = EnvOpenOptions::new().read_txn_without_tls();
        options
            .max_dbs(2)
            .map_size(usize::try_from(bytes.next_multiple_of(1 << 20)).expect("it is bounded"));
        // SAFETY: the map is valid while nobody else changes the file, and the lock keeps other runners out.
        let env = unsafe { options.open(dir) }?;
        let mut txn = env.write_txn()?;
        let rows: Rows = env.create_database(&mut txn, Some("rows"))?;
        let meta: Rows = env.create_database(&mut txn, Some("meta"))?;
        let cursor = match meta.get(&txn, CURSOR)?.map(postcard::from_bytes::<Cursor>) {
            None => Cursor { topic: topic.to_owned(), ..Cursor::default() },
            Some(Ok(cursor)) if cursor.topic == topic => cursor,
            Some(_) => {
                return Err(Fault::Broken(format!("{} holds no state of {topic}", dir.display())));
            }
        };
        txn.commit()?;
        let (expected, readers) = (BTreeMap::new(), Vec::new());
        Ok(Executor { program, env, rows, meta, cursor, expected, readers, _lock: lock })
    }

    /// The id of the last record that was run.
    pub fn after(&self) -> Option<String> {
        self.cursor.after.clone()
    }

    /// Takes inputs until there are no more, or the space has to stop.
    pub fn run(&mut self, inputs: &Receiver<Input>) -> Result<(), Fault> {
        let env = self.env.clone();
        while let Ok(first) = inputs.recv_blocking() {
            let mut state = State::new(env.write_txn()?, self.rows, self.cursor.bytes);
            let (mut next, mut end, mut bytes) = (Some(first), Timer::after(OPEN), 0);
            while let Some(input) = next {
                bytes += self.take(&mut state, input)?;
                let is_over = async {
                    (&mut end).await;
                    None
                };
                let more = is_over.or(async { inputs.recv().await.ok() });
                next = (bytes < OPEN_BYTES_MAX).then(|| smol::future::block_on(more)).flatten();
            }
            if bytes > 0 {
                self.cursor.bytes = state.bytes();
                let cursor = postcard::to_stdvec(&self.cursor).expect("it is plain data");
                self.meta.put(&mut state.txn, CURSOR, &cursor)?;
                state.txn.commit()?;
            }
        }
        Ok(())
    }

    /// Returns the bytes of calls that it has run.
    fn take(&mut self, state: &mut State<'_>, input: Input) -> Result<usize, Fault> {
        let (readers, bytes) = match input {
            Input::Expect(nonce, answers) => {
                self.expected.retain(|_, answers| !answers.iter().all(Sender::is_closed));
                self.expected.insert(nonce, answers);
                return Ok(0);
            }
            Input::Read(reader) => (vec![reader], 0),
            Input::Sealed(record) => {
                let bytes = self.run_record(state, &record)?;
                self.cursor.after = Some(record.id);
                (std::mem::take(&mut self.readers), bytes)
            }
        };
        for mut reader in readers {
            let is_done = reader(state)?;
            state.undo()?;
            self.readers.extend((!is_done).then_some(reader));
        }
        Ok(bytes)
    }

    fn run_record(&mut self, state: &mut State<'_>, record: &Sealed) -> Result<usize, Fault> {
        let Some(batch) = Batch::parse(&record.text) else { return Ok(0) };
        // Another member can copy our nonce.
        let answers = record.is_own.then(|| self.expected.remove(&batch.nonce)).flatten();
        let (mut answers, mut bytes) = (answers.into_iter().flatten(), 0);
        for entry in &batch.entries {
            let result = match entry {
                Entry::Barrier => Ok(Vec::new()),
                Entry::Call(call) => {
                    bytes += entry.bytes();
                    let time_ms = record.time_ms.max(batch.time_ms);
                    self.run_call(state, &Call { sender: &record.sender, time_ms, bytes: call })?
                }
            };
            // The caller may have gone.
            let _ = answers.next().map(|answer| answer.try_send(result));
        }
        Ok(bytes)
    }

    fn run_call(
        &self,
        state: &mut State<'_>,
        call: &Call<'_>,
    ) -> Result<Result<Vec<u8>, Error>, Fault> {
        let result = match self.program.run(state, call) {
            Ok(_) if state.bytes() > P::BYTES_MAX => Err(Error::Full),
            Ok(result) => Ok(result),
            Err(Fault::Refused(reason)) => Err(Error::Refused(reason)),
            Err(broken @ Fault::Broken(_)) => return Err(broken),
        };
        match result {
            Ok(_) => state.keep(),
            Err(_) => state.undo()?,
        }
        Ok(result)
    }
}

/// LMDB would let two runners take turns, and each would run every call.
fn lock(dir: &Path) -> std::io::Result<File> {
    fs::create_dir_all(dir)?;
    let file = File::create(dir.join("runner.lock"))?;
    match flock(&file, FlockOperation::NonBlockingLockExclusive) {
        Err(Errno::WOULDBLOCK) => Err(std::io::Error::other("another process runs this key space")),
        locked => Ok(locked.map(|()| file)?),
    }
}
