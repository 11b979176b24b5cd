//! The thread of one space: has its records run, answers reads between them, and stores state and cursor together.
//!
//! A result need not wait for the disk: its call is in the chain, and is run again after a crash. So a transaction stays open
//! for a second, which spares the card. Reads come to this thread to see it.

use std::collections::BTreeMap;
use std::thread::JoinHandle;
use std::time::Duration;

use smol::Timer;
use smol::channel::{Receiver, Sender};
use smol::future::FutureExt;

use crate::batch::{Nonce, now_ms};
use crate::database::{self, Cursor, Database, Head};
use crate::log::{Delivery, News, Phase, Sealed};
use crate::machine::{Machine, Mark, Reply};
use crate::program::{Fault, Program};
use crate::progress::Shared;
use crate::state::State;
use crate::{snapshot, space};

/// A transaction ends after this time, or when it has run records of so many bytes.
const OPEN: Duration = Duration::from_secs(1);
const OPEN_BYTES_MAX: usize = 4 * 1024 * 1024;
/// At an older mark we are catching up, and nobody waits for our root.
const MARK_AGE_MS_MAX: u64 = 600_000;

/// Where the result of an entry goes.
pub(crate) type Answer = Sender<Reply>;
/// Looks at the state, and returns whether it is done. It gets the height of the last block if all of that has run.
pub(crate) type Reader = Box<dyn FnMut(&mut State<'_>, Option<u64>) -> Result<bool, Fault> + Send>;

/// What the executor is given.
pub(crate) enum Input {
    Delivery(Delivery),
    /// The node is lower than the state. Reads wait until it has caught up.
    NodeIsLower,
    /// The follower connects with the node anew.
    NewStream,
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
    Scan(Mark),
    Load(u64, Sender<Option<String>>),
}

/// The program of a space, and its database.
pub(crate) struct Executor<P> {
    machine: Machine<P>,
    database: Database,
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
    pub fn new(program: P, (database, head): (Database, Head), shared: Shared) -> Executor<P> {
        let (expected, readers) = (BTreeMap::new(), Vec::new());
        Executor {
            machine: Machine::new(program, head),
            database,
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
            let mut state = State::new(&database, self.machine.head.cursor.bytes)?;
            let (mut next, mut end, mut pause) = (Some(first), Timer::after(OPEN), None);
            while let Some(input) = next {
                pause = self.take(&mut state, input)?;
                let is_over = async {
                    (&mut end).await;
                    None
                };
                let more = is_over.or(async { inputs.recv().await.ok() });
                let goes_on =
                    pause.is_none() && self.unstored < OPEN_BYTES_MAX && !state.is_large();
                next = goes_on.then(|| smol::future::block_on(more)).flatten();
            }
            match std::mem::take(&mut self.unstored) {
                0 if !state.is_large() => drop(state),
                _ => state.finish(&self.machine.head)?,
            }
            match pause {
                Some(Break::Scan(Mark { is_kept })) => self.begin_scan(is_kept)?,
                Some(Break::Load(height, loaded)) => {
                    self.machine.head = snapshot::load(&database, height)?;
                    self.tell_progress();
                    // The space may be ending.
                    let _ = loaded.try_send(self.machine.head.cursor.after.clone());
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
            Input::NewStream => self.machine.begin_stream(),
            Input::NodeIsLower => (self.has_caught_up, self.at_end_of) = (false, None),
            Input::Delivery(Delivery::Switch(height)) => self.take_switch(height)?,
            Input::Delivery(Delivery::Block { height, hash }) => {
                self.machine.take_block(height, hash);
                return Ok(None);
            }
            Input::Delivery(Delivery::News(News::Record(record))) => {
                pause = self.run_record(state, &record)?
            }
            Input::Delivery(Delivery::News(News::Through(height))) => {
                (self.has_caught_up, self.at_end_of) = (true, Some(height));
                self.shared.with(|it| {
                    it.is_switched = self.machine.knows_switch();
                    (it.through, it.report.phase, it.report.reason) =
                        (Some(height), Phase::Running, None)
                });
            }
        }
        if self.has_caught_up {
            for mut reader in self.readers.split_off(unseen) {
                let is_done = Machine::<P>::read(state, |state| reader(state, self.at_end_of))??;
                self.readers.extend((!is_done).then_some(reader));
            }
        } else if self.readers.len() > space::READS_MAX {
            // Its caller is told to try again.
            drop(self.readers.remove(0));
        }
        Ok(pause)
    }

    fn take_switch(&mut self, height: u64) -> Result<(), Fault> {
        if !self.machine.take_switch(height) {
            database::note_other_chain(&self.database.dir)?;
            let why = "it has run calls above the switch by the old rules, and is rebuilt at the next start";
            return Err(Fault::Broken(why.to_owned()));
        }
        self.shared.with(|it| it.is_switched = P::HAS_PRICES);
        Ok(())
    }

    fn run_record(
        &mut self,
        state: &mut State<'_>,
        record: &Sealed,
    ) -> Result<Option<Break>, Fault> {
        // If a call stops the space, its caller must wait until the reason is known. So `expected` keeps the answers until here.
        let result = self.machine.run(state, record)?;
        // Another member can copy our nonce.
        let answers =
            result.nonce.filter(|_| record.is_own).and_then(|it| self.expected.remove(&it));
        for (answer, reply) in answers.iter().flatten().zip(result.replies) {
            // The caller may have gone.
            let _ = answer.try_send(reply);
        }
        for (height, root) in result.roots {
            self.shared.with(|it| {
                it.at(height).map(|it| *it.roots.entry(record.sender.clone()).or_insert(root))
            });
        }
        self.at_end_of = None;
        self.unstored += 1 + record.text.len();
        self.tell_progress();
        Ok(result.mark.filter(|_| now_ms() < record.time_ms + MARK_AGE_MS_MAX).map(Break::Scan))
    }

    /// Has the root of the stored state computed on another thread, while calls go on.
    fn begin_scan(&mut self, is_kept: bool) -> Result<(), Fault> {
        if !is_kept && self.scan.as_ref().is_some_and(|it| !it.is_finished()) {
            return Ok(());
        }
        self.end_scan();
        let (database, head, shared) =
            (self.database.clone(), self.machine.head.clone(), self.shared.clone());
        let cursor = head.cursor.clone();
        let txn = database.env.clone().static_read_txn()?;
        shared.with(|it| it.compare(cursor.height));
        self.scan =
            Some(space::spawn(move || match snapshot::scan(&database, &txn, &head, is_kept) {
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
        let Cursor { height, bytes, has_changed, .. } = self.machine.head.cursor;
        self.shared.with(|it| {
            (it.report.height, it.report.bytes, it.has_changed) = (height, bytes, has_changed)
        });
    }
}
