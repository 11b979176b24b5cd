//! Runs the sealed calls of one space, answers reads between them, and stores state and cursor together.
//!
//! A result need not wait for the disk: its call is in the chain, and is run again after a crash. So a transaction stays open
//! for a second, which spares the card. Reads come to this thread to see it.

use std::collections::BTreeMap;
use std::thread::JoinHandle;
use std::time::Duration;

use smol::Timer;
use smol::channel::{Receiver, Sender};
use smol::future::FutureExt;

use crate::batch::{Batch, Entry, Nonce, now_ms};
use crate::database::{Cursor, Database};
use crate::error::Error;
use crate::log::{News, Phase, Sealed};
use crate::program::{Call, Fault, Program};
use crate::progress::Shared;
use crate::ranges::{self, Outcome};
use crate::state::State;
use crate::{snapshot, space};

/// A transaction ends after this time, or when it has run records of so many bytes.
const OPEN: Duration = Duration::from_secs(1);
const OPEN_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Marks count only so far apart, since any member can write them.
pub(crate) const MARK_MS_MIN: u64 = 5_000;
/// At an older mark we are catching up, and nobody waits for our root.
const MARK_AGE_MS_MAX: u64 = 600_000;
/// A snapshot is made when the records since the last one are this part of the state. So snapshots cost a card little.
const SNAPSHOT_PART: u64 = 4;

/// Where the result of an entry goes.
pub(crate) type Answer = Sender<Result<Vec<u8>, Error>>;
/// Looks at the state, and returns whether it is done. It gets the height of the last block if all of that has run.
pub(crate) type Reader = Box<dyn FnMut(&mut State<'_>, Option<u64>) -> Result<bool, Fault> + Send>;

/// What the executor is given.
pub(crate) enum Input {
    News(News),
    /// A batch of ours is about to be written.
    Expect(Nonce, Vec<Answer>),
    /// Runs now, and after each record until it is done.
    Read(Reader),
    /// Replaces the state by the snapshot of this height, and answers with the id of its last record.
    Load(u64, Sender<Option<String>>),
    Stop(String),
}

/// What cannot be done within a transaction.
enum Break {
    Scan { is_kept: bool },
    Load(u64, Sender<Option<String>>),
}

/// The program of a space, and its database.
pub(crate) struct Executor<P> {
    program: P,
    database: Database,
    cursor: Cursor,
    shared: Shared,
    expected: BTreeMap<Nonce, Vec<Answer>>,
    readers: Vec<Reader>,
    /// Until then reads wait: the state may be empty, or far behind.
    has_caught_up: bool,
    /// The height of the last block, while no record of a later one has run.
    at_end_of: Option<u64>,
    /// The bytes of the records in the open transaction.
    unstored: usize,
    scan: Option<JoinHandle<()>>,
}

impl<P: Program> Executor<P> {
    pub fn new(program: P, (database, cursor): (Database, Cursor), shared: Shared) -> Executor<P> {
        let (expected, readers) = (BTreeMap::new(), Vec::new());
        Executor {
            program,
            database,
            cursor,
            shared,
            expected,
            readers,
            has_caught_up: false,
            at_end_of: None,
            unstored: 0,
            scan: None,
        }
    }

    /// Takes inputs until there are no more, or the space has to stop.
    pub fn run(&mut self, inputs: &Receiver<Input>) -> Result<(), Fault> {
        let database = self.database.clone();
        self.tell_progress();
        while let Ok(first) = inputs.recv_blocking() {
            let mut state = State::new(database.env.write_txn()?, database.rows, self.cursor.bytes);
            let (mut next, mut end, mut pause) = (Some(first), Timer::after(OPEN), None);
            while let Some(input) = next {
                pause = self.take(&mut state, input)?;
                let is_over = async {
                    (&mut end).await;
                    None
                };
                let more = is_over.or(async { inputs.recv().await.ok() });
                let goes_on = pause.is_none() && self.unstored < OPEN_BYTES_MAX;
                next = goes_on.then(|| smol::future::block_on(more)).flatten();
            }
            match std::mem::take(&mut self.unstored) {
                0 => drop(state),
                _ => database.commit(state.txn, &self.cursor)?,
            }
            match pause {
                Some(Break::Scan { is_kept }) => self.begin_scan(is_kept)?,
                Some(Break::Load(height, loaded)) => {
                    self.cursor = snapshot::load(&database, height)?;
                    self.tell_progress();
                    // The space may be ending.
                    let _ = loaded.try_send(self.cursor.after.clone());
                }
                None => {}
            }
        }
        Ok(())
    }

    fn take(&mut self, state: &mut State<'_>, input: Input) -> Result<Option<Break>, Fault> {
        let (mut pause, mut unseen) = (None, 0);
        match input {
            Input::Stop(why) => return Err(Fault::Broken(why)),
            Input::Load(height, loaded) => {
                self.at_end_of = None;
                return Ok(Some(Break::Load(height, loaded)));
            }
            Input::Expect(nonce, answers) => {
                self.expected.retain(|_, answers| !answers.iter().all(Sender::is_closed));
                self.expected.insert(nonce, answers);
                return Ok(None);
            }
            Input::Read(reader) => {
                unseen = self.readers.len();
                self.readers.push(reader);
            }
            Input::News(News::Record(record)) => pause = self.run_record(state, record)?,
            Input::News(News::Through(height)) => {
                (self.has_caught_up, self.at_end_of) = (true, Some(height));
                self.shared.with(|it| {
                    (it.through, it.report.phase, it.report.reason) =
                        (Some(height), Phase::Running, None)
                });
            }
        }
        if self.has_caught_up {
            for mut reader in self.readers.split_off(unseen) {
                let is_done = reader(state, self.at_end_of)?;
                state.undo()?;
                self.readers.extend((!is_done).then_some(reader));
            }
        } else if self.readers.len() > space::READS_MAX {
            // Its caller is told to try again.
            drop(self.readers.remove(0));
        }
        Ok(pause)
    }

    fn run_record(
        &mut self,
        state: &mut State<'_>,
        record: Sealed,
    ) -> Result<Option<Break>, Fault> {
        let is_marked = match Batch::parse(&record.text) {
            Some(batch) => self.run_batch(state, &record, batch)?,
            None => false,
        };
        let cursor = &mut self.cursor;
        if record.height > cursor.height {
            (cursor.height, cursor.records_below) = (record.height, cursor.records);
        }
        (cursor.after, cursor.bytes, self.at_end_of) = (Some(record.id), state.bytes(), None);
        cursor.records += 1;
        cursor.since_snapshot += record.text.len() as u64;
        self.unstored += 1 + record.text.len();
        let mut pause = None;
        if is_marked && cursor.has_changed && record.time_ms >= cursor.marked_ms + MARK_MS_MIN {
            let is_kept = cursor.since_snapshot * SNAPSHOT_PART >= cursor.bytes;
            (cursor.marked_ms, cursor.has_changed) = (record.time_ms, false);
            cursor.since_snapshot *= u64::from(!is_kept);
            pause =
                (now_ms() < record.time_ms + MARK_AGE_MS_MAX).then_some(Break::Scan { is_kept });
        }
        self.tell_progress();
        Ok(pause)
    }

    /// Returns whether it has a mark.
    fn run_batch(
        &mut self,
        state: &mut State<'_>,
        record: &Sealed,
        batch: Batch,
    ) -> Result<bool, Fault> {
        // Another member can copy our nonce. If a call stops the space, its caller must wait until the reason is known, so
        // `expected` keeps the answers until all have run.
        let answers = record.is_own.then(|| self.expected.get(&batch.nonce).cloned()).flatten();
        let (mut answers, time_ms) =
            (answers.into_iter().flatten(), record.time_ms.max(batch.time_ms));
        let run = |state: &mut State<'_>, bytes: &[u8]| {
            run_call(
                &self.program,
                state,
                &Call { sender: &record.sender, time_ms, block_time_ms: record.time_ms, bytes },
            )
        };
        for entry in &batch.entries {
            self.cursor.has_changed |= matches!(entry, Entry::Call(_) | Entry::Numbered(_));
            let result = match entry {
                Entry::Barrier | Entry::Mark => Ok(Vec::new()),
                Entry::Call(call) => run(state, call)?.into_result(),
                Entry::Numbered(group) => Ok(ranges::encode(&group.run(
                    state,
                    (self.database.ranges, &mut self.cursor.range_bytes),
                    run,
                )?)),
                Entry::Root(height, root) => {
                    self.shared.with(|it| {
                        it.at(*height)
                            .map(|it| *it.roots.entry(record.sender.clone()).or_insert(*root))
                    });
                    Ok(Vec::new())
                }
            };
            // The caller may have gone.
            let _ = answers.next().map(|answer| answer.try_send(result));
        }
        if record.is_own {
            self.expected.remove(&batch.nonce);
        }
        Ok(batch.entries.contains(&Entry::Mark))
    }

    /// Has the root of the stored state computed on another thread, while calls go on.
    fn begin_scan(&mut self, is_kept: bool) -> Result<(), Fault> {
        if !is_kept && self.scan.as_ref().is_some_and(|it| !it.is_finished()) {
            return Ok(());
        }
        self.end_scan();
        let (database, cursor, shared) =
            (self.database.clone(), self.cursor.clone(), self.shared.clone());
        let txn = database.env.clone().static_read_txn()?;
        shared.with(|it| it.compare(cursor.height));
        self.scan =
            Some(space::spawn(move || match snapshot::scan(&database, &txn, &cursor, is_kept) {
                Ok((root, snapshot)) => shared.with(|it| {
                    _ = it
                        .at(cursor.height)
                        .map(|it| (it.own, it.snapshot) = (Some(root), snapshot))
                }),
                Err(fault) => log::error!(
                    "{} has no root at block {}: {}",
                    cursor.topic,
                    cursor.height,
                    space::reason(fault)
                ),
            })?);
        Ok(())
    }

    /// Waits until no other thread uses the database.
    pub fn end_scan(&mut self) {
        // A panic has been reported already.
        let _ = self.scan.take().map(JoinHandle::join);
    }

    fn tell_progress(&self) {
        let Cursor { height, bytes, has_changed, .. } = self.cursor;
        self.shared.with(|it| {
            (it.report.height, it.report.bytes, it.has_changed) = (height, bytes, has_changed)
        });
    }
}

fn run_call<P: Program>(
    program: &P,
    state: &mut State<'_>,
    call: &Call<'_>,
) -> Result<Outcome, Fault> {
    let outcome = match program.run(state, call) {
        Ok(_) if state.bytes() > P::BYTES_MAX => Outcome::Full,
        Ok(result) => Outcome::Done(result),
        Err(Fault::Refused(reason)) => Outcome::Refused(reason),
        Err(broken @ Fault::Broken(_)) => return Err(broken),
    };
    match outcome {
        Outcome::Done(_) => state.keep(),
        Outcome::Refused(_) | Outcome::Full | Outcome::Forgotten => state.undo()?,
    }
    Ok(outcome)
}
