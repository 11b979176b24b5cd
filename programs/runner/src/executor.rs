//! The thread that runs the records of a key space, answers reads between them, and commits.
//!
//! A result need not wait for the disk: its call is in the chain, and runs again after a crash. So
//! a transaction stays open for up to 30 seconds, which spares the card. Reads are sent to this
//! thread, because no other thread can see the open transaction.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::thread::{Builder, JoinHandle};

use hypernode_spaces::batch::{Nonce, now_ms};
use hypernode_spaces::error::Fault;
use hypernode_spaces::phase::Phase;
use smol::Timer;
use smol::channel::{Receiver, Sender};
use smol::future::FutureExt;

use crate::database::{self, Cursor, Database, Head};
use crate::log::{ChainStreamItem, News, Sealed};
use crate::machine::{Reply, StateMachine, StateRootRequest};
use crate::program::Program;
use crate::progress::SharedProgress;
use crate::snapshot;
use crate::state::State;

/// How many reads may wait for the voters, or for the state to catch up.
pub(crate) const PENDING_READS_MAX: usize = 4_096;
/// We compute no root for a mark older than this: we are catching up, and nobody waits for it.
const ROOT_REQUEST_AGE_MS_MAX: u64 = 600_000;

pub(crate) type ReplySender = Sender<Reply>;
/// Reads the state, and returns true if it need not be called again. Its second argument is the
/// height of the last block, if the state is exactly at the end of that block.
pub(crate) type PendingRead =
    Box<dyn FnMut(&mut State<'_>, Option<u64>) -> Result<bool, Fault> + Send>;

/// A message to the executor's thread.
pub(crate) enum ExecutorInput {
    Delivery(ChainStreamItem),
    /// The node's chain is shorter than the state's. Reads wait until the node has caught up.
    NodeIsBehind,
    /// The follower is opening a new stream of records from the node.
    NewStream,
    /// We are about to write the batch with this nonce. Each entry's result goes to its sender.
    ExpectBatch(Nonce, Vec<ReplySender>),
    /// A read that is tried now, and again after each record until it is done.
    Read(PendingRead),
    /// Replaces the state by the snapshot of this height, and answers with the id of its last
    /// record.
    LoadSnapshot(u64, Sender<Option<String>>),
    /// Shrinks the database's file, and answers whether that has worked.
    Defragment(Sender<Result<(), Fault>>),
    Stop(String),
}

/// Work that must wait until the open transaction is committed.
enum AfterCommit {
    HashState(StateRootRequest),
    LoadSnapshot(u64, Sender<Option<String>>),
    Defragment(Sender<Result<(), Fault>>),
}

/// Runs a program on its database, one input at a time.
pub(crate) struct Executor<P> {
    machine: StateMachine<P>,
    dir: PathBuf,
    shared: SharedProgress,
    reply_senders: BTreeMap<Nonce, Vec<ReplySender>>,
    pending_reads: Vec<PendingRead>,
    /// Whether we have reached the node's newest block. Reads wait until we have.
    has_caught_up: bool,
    /// The height of the last complete block, unless a record of a later block has run since.
    completed_height: Option<u64>,
    hash_thread: Option<JoinHandle<()>>,
}

impl<P: Program> Executor<P> {
    pub(crate) fn new(program: P, dir: PathBuf, head: Head, shared: SharedProgress) -> Executor<P> {
        Executor {
            machine: StateMachine::new(program, head),
            dir,
            shared,
            reply_senders: BTreeMap::new(),
            pending_reads: Vec::new(),
            has_caught_up: false,
            completed_height: None,
            hash_thread: None,
        }
    }

    /// Handles inputs until the channel closes, or a fault stops the key space.
    pub(crate) fn run(
        &mut self,
        mut database: Database,
        inputs: &Receiver<ExecutorInput>,
    ) -> Result<(), Fault> {
        self.publish_progress();
        while let Ok(first) = inputs.recv_blocking() {
            let mut state = State::new(&database, self.machine.head.cursor.bytes)?;
            let mut next_input = Some(first);
            let mut commit_timer = Timer::after(database.tuning.commit_interval);
            let mut after_commit = None;
            while let Some(input) = next_input {
                after_commit = self.handle_input(&mut state, input)?;
                if after_commit.is_some() || self.machine.must_commit(&state) {
                    break;
                }
                let timeout = async {
                    (&mut commit_timer).await;
                    None
                };
                next_input = smol::future::block_on(timeout.or(async { inputs.recv().await.ok() }));
            }

            self.machine.commit(state)?;
            match after_commit {
                Some(AfterCommit::HashState(StateRootRequest { makes_snapshot })) => {
                    self.start_hashing(&database, makes_snapshot)?
                }
                Some(AfterCommit::LoadSnapshot(height, loaded)) => {
                    self.machine.head = snapshot::load(&database, height)?;
                    self.publish_progress();
                    // The follower is gone if the key space is shutting down.
                    let _ = loaded.try_send(self.machine.head.cursor.after.clone());
                }
                Some(AfterCommit::Defragment(done)) => {
                    let result;
                    (database, result) = self.defragment(database)?;
                    // The caller may have gone.
                    let _ = done.try_send(result);
                }
                None => {}
            }
        }
        Ok(())
    }

    /// Returns the database to go on with, and whether its file was replaced. A copy that fails, as
    /// on a full disk, does not stop the key space.
    fn defragment(&mut self, old: Database) -> Result<(Database, Result<(), Fault>), Fault> {
        self.join_hash_thread();
        if let Err(fault) = old.replace_with_compact_copy() {
            return Ok((old, Err(fault)));
        }
        let tuning = old.tuning.clone();
        drop(old);
        let topic = &self.machine.head.cursor.topic;
        Ok((Database::open(&self.dir, topic, P::BYTES_MAX, tuning)?.0, Ok(())))
    }

    fn handle_input(
        &mut self,
        state: &mut State<'_>,
        input: ExecutorInput,
    ) -> Result<Option<AfterCommit>, Fault> {
        let mut after_commit = None;
        let mut first_to_try = 0;
        match input {
            ExecutorInput::Stop(why) => return Err(Fault::Broken(why)),
            ExecutorInput::LoadSnapshot(height, loaded) => {
                self.completed_height = None;
                return Ok(Some(AfterCommit::LoadSnapshot(height, loaded)));
            }
            ExecutorInput::Defragment(done) => return Ok(Some(AfterCommit::Defragment(done))),
            ExecutorInput::ExpectBatch(nonce, answers) => {
                self.reply_senders.retain(|_, answers| !answers.iter().all(Sender::is_closed));
                self.reply_senders.insert(nonce, answers);
                return Ok(None);
            }
            ExecutorInput::Read(read) => {
                first_to_try = self.pending_reads.len();
                self.pending_reads.push(read);
            }
            ExecutorInput::NewStream => self.machine.reset_for_new_stream(),
            ExecutorInput::NodeIsBehind => {
                self.has_caught_up = false;
                self.completed_height = None;
            }
            ExecutorInput::Delivery(ChainStreamItem::Switch(height)) => {
                self.set_switch_height(height)?
            }
            ExecutorInput::Delivery(ChainStreamItem::Block { height, hash }) => {
                self.machine.set_next_block(height, hash);
                return Ok(None);
            }
            ExecutorInput::Delivery(ChainStreamItem::News(News::Record(record))) => {
                after_commit = self.run_record(state, &record)?
            }
            ExecutorInput::Delivery(ChainStreamItem::News(News::Through(height))) => {
                self.has_caught_up = true;
                self.completed_height = Some(height);
                self.publish_log_status(Some(height));
            }
        }

        if self.has_caught_up {
            for mut read in self.pending_reads.split_off(first_to_try) {
                let is_done =
                    StateMachine::<P>::read(state, |state| read(state, self.completed_height))??;
                if !is_done {
                    self.pending_reads.push(read);
                }
            }
        } else if self.pending_reads.len() > PENDING_READS_MAX {
            // Drop the oldest read. Its caller gets an error and can try again.
            drop(self.pending_reads.remove(0));
        }
        Ok(after_commit)
    }

    fn set_switch_height(&mut self, height: u64) -> Result<(), Fault> {
        if !self.machine.set_switch_height(height) {
            database::mark_other_chain(&self.dir)?;
            let why = "it has run calls above the switch by the old rules, and is rebuilt at the next start";
            return Err(Fault::Broken(why.to_owned()));
        }
        self.publish_log_status(None);
        Ok(())
    }

    fn run_record(
        &mut self,
        state: &mut State<'_>,
        record: &Sealed,
    ) -> Result<Option<AfterCommit>, Fault> {
        // If a call stops the key space, its caller must not wake before the reason is stored. So
        // the reply senders stay in the map while the record runs.
        let result = self.machine.run(state, record)?;
        // Another member can copy our nonce.
        let answers = match result.nonce {
            Some(nonce) if record.is_own => self.reply_senders.remove(&nonce),
            _ => None,
        };
        for (answer, reply) in answers.iter().flatten().zip(result.replies) {
            // The caller may have gone.
            let _ = answer.try_send(reply);
        }
        for (height, root) in result.announced_roots {
            self.shared.with(|progress| {
                if let Some(comparison) = progress.comparison_at(height) {
                    comparison.roots_by_member.entry(record.sender.clone()).or_insert(root);
                }
            });
        }
        self.completed_height = None;
        self.publish_progress();
        let is_recent = now_ms() < record.time_ms + ROOT_REQUEST_AGE_MS_MAX;
        if !is_recent {
            return Ok(None);
        }
        Ok(result.root_request.map(AfterCommit::HashState))
    }

    /// Starts to hash the committed state on another thread, while calls continue.
    fn start_hashing(&mut self, database: &Database, makes_snapshot: bool) -> Result<(), Fault> {
        let is_hashing = self.hash_thread.as_ref().is_some_and(|thread| !thread.is_finished());
        if is_hashing && !makes_snapshot {
            return Ok(());
        }
        self.join_hash_thread();
        let database = database.clone();
        let head = self.machine.head.clone();
        let shared = self.shared.clone();
        let Cursor { topic, height, .. } = head.cursor.clone();
        let txn = database.env.clone().static_read_txn()?;
        shared.with(|progress| progress.start_comparison(height));
        self.hash_thread = Some(spawn(move || {
            match snapshot::hash_state(&database, &txn, &head, makes_snapshot) {
                Ok((root, snapshot)) => shared.with(|progress| {
                    if let Some(comparison) = progress.comparison_at(height) {
                        comparison.own_root = Some(root);
                        comparison.snapshot = snapshot;
                    }
                }),
                Err(fault) => {
                    log::error!("{topic} has no root at block {height}: {}", fault.into_message())
                }
            }
        })?);
        Ok(())
    }

    /// Waits until no other thread uses the database.
    pub(crate) fn join_hash_thread(&mut self) {
        // A panic has been reported already.
        let _ = self.hash_thread.take().map(JoinHandle::join);
    }

    /// Tells the other threads whether the log has made the switch, and up to which height we have
    /// caught up. A new stream has not said so yet, so the last answer stands while we reconnect.
    fn publish_log_status(&self, through: Option<u64>) {
        self.shared.with(|progress| {
            progress.has_switched_rules = self.machine.has_switched_rules();
            if through.is_some() {
                progress.caught_up_height = through;
                progress.report.phase = Phase::Running;
                progress.report.reason = None;
            }
        });
    }

    fn publish_progress(&self) {
        let Cursor { height, bytes, has_changed, .. } = self.machine.head.cursor;
        self.shared.with(|progress| {
            progress.report.height = height;
            progress.report.bytes = bytes;
            progress.has_calls_since_mark = has_changed;
        });
    }
}

#[allow(clippy::disallowed_methods, reason = "a program must never hold up its clients")]
pub(crate) fn spawn(work: impl FnOnce() + Send + 'static) -> Result<JoinHandle<()>, Fault> {
    let thread = Builder::new().name("space".to_owned()).spawn(work);
    thread.map_err(|error| Fault::Broken(format!("no thread: {error}")))
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::time::Duration;

    use hypernode_spaces::batch::{Batch, Entry};
    use smol::channel;

    use super::*;
    use crate::database::SimulationSettings;
    use crate::program::Call;
    use crate::state::open_database;

    /// Stores each call as a key.
    struct Keys;

    impl Program for Keys {
        const NAME: &'static str = "keys1";
        const BYTES_MAX: u64 = 1 << 20;

        fn run(&self, state: &mut State<'_>, call: &Call<'_>) -> Result<Vec<u8>, Fault> {
            state.put(call.bytes, b"").map(|()| Vec::new())
        }
    }

    /// An executor on its thread, which has caught up with an empty chain.
    struct Running {
        database: Database,
        inputs: Sender<ExecutorInput>,
        thread: JoinHandle<()>,
        commits_at_start: usize,
    }

    impl Running {
        fn start(dir: &Path, tuning: SimulationSettings) -> Running {
            let (database, head) = open_database(dir, "keys1:a", Keys::BYTES_MAX, tuning).unwrap();
            let commits_at_start = database.env.info().last_txn_id;
            let mut executor = Executor::new(Keys, dir.to_owned(), head, Default::default());
            let own = database.clone();
            let (inputs, queue) = channel::unbounded();
            let thread = spawn(move || executor.run(own, &queue).unwrap()).unwrap();
            let running = Running { database, inputs, thread, commits_at_start };
            running.deliver(News::Through(0));
            running
        }

        fn deliver(&self, news: News) {
            self.inputs.try_send(ExecutorInput::Delivery(ChainStreamItem::News(news))).unwrap();
        }

        fn put(&self, height: u64) {
            let text = Batch::new(vec![Entry::Call(height.to_be_bytes().to_vec())]).to_text();
            let (id, sender) = (height.to_string(), "anna".to_owned());
            self.deliver(News::Record(Sealed {
                id,
                height,
                sender,
                is_own: false,
                time_ms: 1,
                text,
            }));
        }

        /// The number of keys that a read sees, and of the commits so far.
        fn keys_and_commits(&self) -> (usize, usize) {
            let (answer, answered) = channel::bounded(1);
            let read = move |state: &mut State<'_>, _| {
                Ok(answer.try_send(state.range(&[], &[0xff])?.count()).is_ok())
            };
            self.inputs.try_send(ExecutorInput::Read(Box::new(read))).unwrap();
            let keys = answered.recv_blocking().unwrap();
            (keys, self.database.env.info().last_txn_id - self.commits_at_start)
        }

        /// Ends the executor, and returns the number of its commits.
        fn stop(self) -> usize {
            self.inputs.close();
            self.thread.join().unwrap();
            self.database.env.info().last_txn_id - self.commits_at_start
        }
    }

    #[test]
    fn calls_are_read_at_once_and_share_one_commit() {
        let dir = tempfile::tempdir().unwrap();
        let running = Running::start(dir.path(), SimulationSettings::default());
        (1..=30).for_each(|height| running.put(height));
        assert_eq!(running.keys_and_commits(), (30, 0));
        assert_eq!(running.stop(), 1);
    }

    #[test]
    fn large_transaction_is_committed_before_its_time() {
        let dir = tempfile::tempdir().unwrap();
        let running = Running::start(dir.path(), SimulationSettings::simulated(20));
        (1..=25).for_each(|height| running.put(height));
        assert_eq!(running.keys_and_commits(), (25, 2));
    }

    #[test]
    fn call_is_committed_when_its_time_is_up_and_reads_commit_nothing() {
        let (dir, commit_interval) = (tempfile::tempdir().unwrap(), Duration::ZERO);
        let tuning = SimulationSettings { commit_interval, ..SimulationSettings::default() };
        let running = Running::start(dir.path(), tuning);
        assert_eq!(running.keys_and_commits(), (0, 0));
        running.put(1);
        assert_eq!([(); 3].map(|()| running.keys_and_commits()), [(1, 1); 3]);
        assert_eq!(running.stop(), 1);
    }
}
