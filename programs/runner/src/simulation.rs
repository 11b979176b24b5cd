//! A space without threads and clocks, for seeded simulations of programs. It is internal, and promises nothing.

use std::path::Path;
use std::sync::atomic::Ordering;

pub use crate::batch::{Entry, Part};
pub use crate::fuel::NoFuel;
pub use crate::machine::Reply;
pub use crate::position::Standing;

use crate::batch::Batch;
use crate::database::{Database, Tuning};
use crate::log::{Delivery, Log, News, Snapshot};
use crate::machine::Machine;
use crate::position::{self, Position};
use crate::program::{Fault, Program};
use crate::snapshot;
use crate::state::State;

/// The state of one member. After a fault it must be opened again.
pub struct Replica<P> {
    machine: Machine<P>,
    database: Database,
}

/// What came of one record.
#[non_exhaustive]
pub struct Step {
    pub id: String,
    pub replies: Vec<Reply>,
    /// The snapshot of the state after it, if it has a mark that makes one.
    pub snapshot: Option<Snapshot>,
}

/// The text of a record with these entries, by a sender whose clock shows this time.
pub fn record_text(entries: Vec<Entry>, time_ms: u64) -> String {
    Batch { nonce: Default::default(), time_ms, entries }.to_text()
}

impl<P: Program> Replica<P> {
    /// Opens it. A transaction is spilled at `changes_max`, and the power goes after `commits` more commits.
    pub fn open(dir: &Path, program: P, changes_max: usize, commits: u64) -> Result<Self, Fault> {
        let tuning = Tuning::simulated(changes_max);
        tuning.commits_left.iter().for_each(|left| left.store(commits, Ordering::Relaxed));
        let topic = format!("{}:default", P::NAME);
        let (database, head) = Database::open(dir, &topic, P::BYTES_MAX, tuning)?;
        Ok(Replica { machine: Machine::new(program, head), database })
    }

    /// The id of the last record that it has run.
    pub fn after(&self) -> Option<&str> {
        self.machine.head.cursor.after.as_deref()
    }

    /// Compares it with the chain of a log. A state of another chain is dropped when it is next opened.
    pub fn check(&self, log: &impl Log, agreed: &[u64]) -> Result<Standing, Fault> {
        let head = &self.machine.head;
        let position = Position { height: head.cursor.height, block: head.block.clone() };
        let standing = smol::future::block_on(position.standing(log, drop));
        let standing = standing.map_err(|error| Fault::Broken(error.to_string()))?;
        if standing == Standing::OtherChain {
            position::give_up(&self.database.dir, agreed)?;
        }
        Ok(standing)
    }

    /// Runs records in as few transactions as the executor would.
    pub fn run(&mut self, deliveries: Vec<Delivery>, steps: &mut Vec<Step>) -> Result<(), Fault> {
        let Replica { machine, database } = self;
        let mut state = State::new(database, machine.head.cursor.bytes)?;
        for delivery in deliveries {
            match delivery {
                Delivery::Switch(height) => _ = machine.take_switch(height),
                Delivery::Block { height, hash } => machine.take_block(height, hash),
                Delivery::News(News::Through(_)) => {}
                Delivery::News(News::Record(record)) => {
                    let (result, mut made) = (machine.run(&mut state, &record)?, None);
                    if result.mark.is_some() || state.is_large() {
                        state.finish(&machine.head)?;
                        if result.mark.is_some_and(|mark| mark.is_kept) {
                            let txn = database.env.read_txn()?;
                            made = snapshot::scan(database, &txn, &machine.head, true)?.1;
                            snapshot::confirm(&database.dir, record.height)?;
                        }
                        state = State::new(database, machine.head.cursor.bytes)?;
                    }
                    steps.push(Step { id: record.id, replies: result.replies, snapshot: made });
                }
            }
        }
        state.finish(&machine.head)
    }

    /// Looks at the state.
    pub fn read<T>(&self, read: impl FnOnce(&mut State<'_>) -> T) -> Result<T, Fault> {
        Machine::<P>::read(&mut State::new(&self.database, self.machine.head.cursor.bytes)?, read)
    }

    /// The hash of the state, in hex.
    pub fn root(&self) -> Result<String, Fault> {
        let txn = self.database.env.read_txn()?;
        Ok(snapshot::hex(&snapshot::scan(&self.database, &txn, &self.machine.head, false)?.0))
    }

    /// Replaces the state by a snapshot whose file is in its directory.
    pub fn load(&mut self, height: u64) -> Result<(), Fault> {
        snapshot::load(&self.database, height).map(|head| self.machine.head = head)
    }
}
