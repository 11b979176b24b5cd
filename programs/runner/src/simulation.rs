//! A key space without threads and clocks, for seeded simulations. Internal: it promises nothing.

use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::Duration;

use hypernode_spaces::batch::Batch;
pub use hypernode_spaces::batch::{Entry, Part};
use hypernode_spaces::encoding::hex;
use hypernode_spaces::error::{Error, Fault};

use crate::database::{Database, SimulationSettings};
use crate::executor::ExecutorInput;
use crate::follower::LogFollower;
pub use crate::fuel::OutOfFuelError;
use crate::log::{ChainStreamItem, Log, News, Snapshot};
pub use crate::machine::Reply;
use crate::machine::StateMachine;
use crate::position::AppliedPosition;
use crate::program::Program;
use crate::progress::SharedProgress;
use crate::snapshot;
use crate::state::{State, open_database};

/// The state of one member. After a fault it must be opened again.
pub struct Replica<P> {
    machine: StateMachine<P>,
    database: Database,
    /// Why the follower's last connection has ended.
    last_error: Option<Error>,
}

/// The result of running one record.
#[non_exhaustive]
pub struct Step {
    pub id: String,
    pub replies: Vec<Reply>,
    /// The snapshot that was made after the record, if any.
    pub snapshot: Option<Snapshot>,
}

/// The text of a record with these entries, by a sender whose clock shows this time.
pub fn record_text(entries: Vec<Entry>, time_ms: u64) -> String {
    Batch { nonce: Default::default(), time_ms, entries }.to_text()
}

impl<P: Program> Replica<P> {
    /// Opens a state that spills at `changes_max` changes, and loses power after `commits` commits.
    pub fn open(dir: &Path, program: P, changes_max: usize, commits: u64) -> Result<Self, Fault> {
        let tuning = SimulationSettings::simulated(changes_max);
        if let Some(left) = &tuning.commits_until_power_cut {
            left.store(commits, Ordering::Relaxed);
        }
        let topic = format!("{}:default", P::NAME);
        let (database, head) = open_database(dir, &topic, P::BYTES_MAX, tuning)?;
        Ok(Replica { machine: StateMachine::new(program, head), database, last_error: None })
    }

    /// The id of the last record that it has run.
    pub fn after(&self) -> Option<&str> {
        self.machine.head.cursor.after.as_deref()
    }

    /// Lets the real follower connect to `log` once, and runs what it delivers. Returns the error
    /// that has ended the connection. After [`Error::Stopped`] the replica must be opened again.
    pub fn follow(&mut self, log: &impl Log) -> Result<Error, Fault> {
        let (executor_inputs, received) = &smol::channel::unbounded();
        let dir = &self.database.dir.clone();
        let shared = &SharedProgress::default();
        let position = AppliedPosition::new(&self.machine.head);
        shared.with(|progress| progress.report.height = position.height);
        let retry_pause = Duration::ZERO;
        let mut follower = LogFollower {
            log,
            dir,
            executor_inputs,
            shared,
            position,
            failed_downloads: 0,
            retry_pause,
        };
        let topic = self.machine.head.cursor.topic.clone();
        let last_error = self.last_error.take();
        let connect = async {
            let error = follower.connect(&topic, last_error).await;
            executor_inputs.close();
            Ok(error)
        };
        let execute = async {
            let mut deliveries = Vec::new();
            while let Ok(input) = received.recv().await {
                match input {
                    ExecutorInput::NewStream => self.machine.reset_for_new_stream(),
                    ExecutorInput::Delivery(delivery) => deliveries.push(delivery),
                    ExecutorInput::LoadSnapshot(height, loaded) => {
                        self.machine.head = snapshot::load(&self.database, height)?;
                        let _ = loaded.try_send(self.machine.head.cursor.after.clone());
                    }
                    ExecutorInput::NodeIsBehind
                    | ExecutorInput::Stop(_)
                    | ExecutorInput::Defragment(_)
                    | ExecutorInput::ExpectBatch(..)
                    | ExecutorInput::Read(_) => {}
                }
            }
            self.run(deliveries, &mut Vec::new())
        };
        let (error, ()) = smol::future::block_on(smol::future::try_zip(connect, execute))?;
        Ok(self.last_error.insert(error).clone())
    }

    /// Runs records, and appends their results to `steps`.
    pub fn run(
        &mut self,
        deliveries: Vec<ChainStreamItem>,
        steps: &mut Vec<Step>,
    ) -> Result<(), Fault> {
        let Replica { machine, database, .. } = self;
        let mut state = State::new(database, machine.head.cursor.bytes)?;
        for delivery in deliveries {
            match delivery {
                ChainStreamItem::Switch(height) => _ = machine.set_switch_height(height),
                ChainStreamItem::Block { height, hash } => machine.set_next_block(height, hash),
                ChainStreamItem::News(News::Through(_)) => {}
                ChainStreamItem::News(News::Record(record)) => {
                    let result = machine.run(&mut state, &record)?;
                    let mut made = None;
                    if result.root_request.is_some() || machine.must_commit(&state) {
                        machine.commit(state)?;
                        if result.root_request.is_some_and(|mark| mark.makes_snapshot) {
                            let txn = database.env.read_txn()?;
                            made = snapshot::hash_state(database, &txn, &machine.head, true)?.1;
                            snapshot::confirm(&database.dir, record.height)?;
                        }
                        state = State::new(database, machine.head.cursor.bytes)?;
                    }
                    steps.push(Step { id: record.id, replies: result.replies, snapshot: made });
                }
            }
        }
        machine.commit(state)
    }

    /// Reads the committed state.
    pub fn read<T>(&self, read: impl FnOnce(&mut State<'_>) -> T) -> Result<T, Fault> {
        StateMachine::<P>::read(
            &mut State::new(&self.database, self.machine.head.cursor.bytes)?,
            read,
        )
    }

    /// The hash of the state, in hex.
    pub fn root(&self) -> Result<String, Fault> {
        let txn = self.database.env.read_txn()?;
        Ok(hex(&snapshot::hash_state(&self.database, &txn, &self.machine.head, false)?.0))
    }
}
