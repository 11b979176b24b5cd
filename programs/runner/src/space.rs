//! One key space on this member: its threads, and what clients can ask of it.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use smol::Timer;
use smol::channel::{self, Receiver, Sender};
use smol::lock::{Mutex, Semaphore};

use crate::batch::{CALL_BYTES_MAX, Entry};
use crate::database::{self, Database, Tuning};
use crate::error::Error;
use crate::executor::{Answer, Executor, Input};
use crate::follower::Follower;
use crate::http::{failed, within};
use crate::keeper::Keeper;
use crate::log::{Log, Report};
use crate::machine::Reply;
use crate::position::Position;
use crate::program::{Fault, Program};
use crate::progress::Shared;
use crate::ranges::{self, Epoch, Numbered, Ran, Signature};
use crate::state::State;
use crate::writer;

/// The longest topic of a record.
const TOPIC_BYTES_MAX: usize = 32;
/// Calls that wait for a record, reads that wait for the voters, and what waits for the program. Whoever brings more waits.
const CALLS_MAX: usize = 1_024;
pub(crate) const READS_MAX: usize = 4_096;
const INPUTS_MAX: usize = 64;
/// So many expensive calls that have found no fuel try again at a time. Each try costs a record, and most of them would fail.
const RETRIES_MAX: usize = 32;
/// For telling the node that the space has stopped.
const LAST_REPORT: Duration = Duration::from_secs(2);

type Call = (Entry, Answer);
/// Is told the height that it has to wait for, or nothing if the voters cannot be asked.
type Read = Sender<Result<Option<u64>, Error>>;

/// A running key space. Dropping it stores its state, and ends its threads.
pub struct Space {
    calls: Sender<Call>,
    inputs: Sender<Input>,
    reads: Sender<Read>,
    shared: Shared,
    retries: Semaphore,
    /// Held while the parts of an entry are queued, since no others may come between them.
    parts: Mutex<()>,
    /// Nothing is sent. It ends when the space has stopped, and the node knows.
    running: Receiver<()>,
    threads: Vec<JoinHandle<()>>,
}

/// The thread that talks to the node.
struct Link<L> {
    log: L,
    dir: PathBuf,
    calls: (Sender<Call>, Receiver<Call>),
    reads: Receiver<Read>,
    inputs: Sender<Input>,
    shared: Shared,
}

impl Space {
    /// Runs a program on the space of this name, with its state in a directory. It goes on where it stopped.
    ///
    /// Other members can fetch its snapshots if that is the [`directory`](crate::directory) of the space.
    pub fn open<P: Program>(
        dir: &Path,
        name: &str,
        program: P,
        log: impl Log,
    ) -> Result<Space, Error> {
        let topic = topic(P::NAME, name).map_err(Error::Stopped)?;
        let lock = database::lock(dir)
            .map_err(|error| failed(format_args!("{}: {error}", dir.display())))?;
        let (opened, shared) =
            (Database::open(dir, &topic, P::BYTES_MAX, Tuning::default()), Shared::default());
        shared.with(|it| {
            it.report =
                Report { topic, recovered_at: database::recovered_at(dir), ..Report::default() }
        });
        let opened = opened.inspect_err(|fault| {
            stop(&shared, reason(fault.clone()));
            last_report(&log, &shared);
        })?;
        let (calls, (reads, asked), (inputs, taken)) = (
            channel::bounded(CALLS_MAX),
            channel::bounded(READS_MAX),
            channel::bounded(INPUTS_MAX),
        );
        let ((alive, running), (executing, executes)) =
            (channel::bounded::<()>(1), channel::bounded::<()>(1));
        let position = Position { height: opened.1.cursor.height, block: opened.1.block.clone() };
        let after = opened.1.cursor.after.clone();
        let mut space = Space {
            calls: calls.0.clone(),
            inputs: inputs.clone(),
            reads,
            shared: shared.clone(),
            retries: Semaphore::new(RETRIES_MAX),
            parts: Mutex::new(()),
            running,
            threads: Vec::new(),
        };
        let (mut executor, told) = (Executor::new(program, opened, shared.clone()), shared.clone());
        space.threads.push(spawn(move || {
            let ended = catch_unwind(AssertUnwindSafe(|| executor.run(&taken)));
            let ended =
                ended.unwrap_or_else(|_| Err(Fault::Broken("its program has panicked".to_owned())));
            stop(&told, ended.map_or_else(reason, |()| "it was closed".to_owned()));
            taken.close();
            // What waits there holds the answers of callers.
            while taken.try_recv().is_ok() {}
            executor.end_scan();
            drop((executor, lock, executing));
        })?);
        let link = Link { log, dir: dir.to_owned(), calls, reads: asked, inputs, shared };
        space.threads.push(spawn(move || {
            link.run(after, position, &executes);
            drop(alive);
        })?);
        Ok(space)
    }

    /// Has a call sealed and run, and returns its result. That takes as long as the network cannot seal, or this member has no fuel;
    /// a call whose wait is given up may still happen.
    pub async fn call(&self, bytes: Vec<u8>) -> Result<Vec<u8>, Error> {
        match bytes.len() <= CALL_BYTES_MAX {
            true => self.submit(Entry::Call(bytes)).await,
            false => Err(Error::TooLong),
        }
    }

    /// The same for the calls of a gateway, each of which runs once however often it is brought.
    pub async fn call_numbered(&self, group: Numbered) -> Result<Ran, Error> {
        match group.bytes() <= CALL_BYTES_MAX {
            true => self.submit_group(group.calls.len(), Entry::Numbered(group)).await,
            false => Err(Error::TooLong),
        }
    }

    /// The same for a group that its gateway has signed. Before the switch the signature is left out.
    pub async fn call_signed(&self, group: Numbered, signature: Signature) -> Result<Ran, Error> {
        match self.shared.with(|it| it.is_switched) && group.bytes() <= CALL_BYTES_MAX {
            true => self.submit_group(group.calls.len(), Entry::Signed(group, signature)).await,
            false => self.call_numbered(group).await,
        }
    }

    /// Writes an entry that does nothing, and returns when it has run. So have all calls that other members had handed to the network.
    pub async fn barrier(&self) -> Result<(), Error> {
        self.submit(Entry::Barrier).await.map(drop)
    }

    /// Returns when this member has run every call that was final anywhere before. A read after it is linearizable. It asks the
    /// voters, and fails if too few answer. Only where the node is not connected with enough of them, although they run, does it
    /// write a record.
    pub async fn catch_up(&self) -> Result<(), Error> {
        match self.fresh_height().await? {
            Some(height) if self.shared.with(|it| it.through >= Some(height)) => Ok(()),
            Some(height) => self.look(move |_, at| Ok((at >= Some(height)).then_some(()))).await,
            None => self.barrier().await,
        }
    }

    /// Returns when the voters have shown that they could seal, and fails if too few answer. It never writes.
    pub async fn ask_quorum(&self) -> Result<(), Error> {
        self.fresh_height().await.map(drop)
    }

    /// Looks at the state as this member has it. Whatever `read` changes is taken back.
    pub async fn read<T: Send + 'static>(
        &self,
        mut read: impl FnMut(&mut State<'_>) -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, Error> {
        self.look(move |state, _| read(state).map(Some)).await
    }

    /// The same now and after each record, until it finds something.
    pub async fn wait_for<T: Send + 'static>(
        &self,
        mut find: impl FnMut(&mut State<'_>) -> Result<Option<T>, Fault> + Send + 'static,
    ) -> Result<T, Error> {
        self.look(move |state, _| find(state)).await
    }

    /// How far the gateways have come, at the end of a sealed block.
    pub async fn epoch(&self) -> Result<Epoch, Error> {
        let at =
            move |state: &State<'_>, height| Ok(Epoch { height, ranges: ranges::numbers(state)? });
        self.look(move |state, height| height.map(|height| at(state, height)).transpose()).await
    }

    /// How the space is.
    pub fn report(&self) -> Report {
        self.shared.with(|it| it.report())
    }

    /// Returns when the space runs no more on this member, and says why.
    pub async fn stopped(&self) -> Error {
        self.running.recv().await.unwrap_or_default();
        self.stop_error()
    }

    async fn fresh_height(&self) -> Result<Option<u64>, Error> {
        self.require_node()?;
        let (answer, answered) = channel::bounded(1);
        self.reads.send(answer).await.map_err(|_| self.stop_error())?;
        answered.recv().await.map_err(|_| self.stop_error())?
    }

    async fn look<T: Send + 'static>(
        &self,
        mut find: impl FnMut(&mut State<'_>, Option<u64>) -> Result<Option<T>, Fault> + Send + 'static,
    ) -> Result<T, Error> {
        self.require_node()?;
        let (answer, answered) = channel::bounded(1);
        let reader = move |state: &mut State<'_>, height| {
            let found = match (!answer.is_closed()).then(|| find(state, height)) {
                None => return Ok(true),
                Some(Ok(None)) => return Ok(false),
                Some(Ok(Some(found))) => Ok(found),
                Some(Err(Fault::Refused(reason))) => Err(Error::Refused(reason)),
                Some(Err(broken @ Fault::Broken(_))) => return Err(broken),
            };
            let _ = answer.try_send(found);
            Ok(true)
        };
        self.inputs.send(Input::Read(Box::new(reader))).await.map_err(|_| self.stop_error())?;
        answered.recv().await.unwrap_or_else(|_| Err(self.stop_error()))
    }

    /// Has a group of so many calls written until all have run. The results of each try are kept, since the space remembers only
    /// short ones.
    async fn submit_group(&self, calls: usize, group: Entry) -> Result<Ran, Error> {
        let mut outcomes = Vec::new();
        loop {
            match ranges::decode(&self.submit(group.clone()).await?)? {
                Ran::All(all) => outcomes.extend(all.into_iter().skip(outcomes.len())),
                refusal => return Ok(refusal),
            }
            if outcomes.len() >= calls {
                return Ok(Ran::All(outcomes));
            }
        }
    }

    /// Has an entry written, and again after each wait for fuel. A call without fuel has had no effect.
    async fn submit(&self, entry: Entry) -> Result<Vec<u8>, Error> {
        let mut turn = None;
        loop {
            let wait = match self.write(entry.clone()).await? {
                Ok(result) => return result,
                Err(wait) => wait,
            };
            let refilled = Timer::after(Duration::from_millis(wait.wait_ms));
            if wait.is_expensive && turn.is_none() {
                turn = Some(self.retries.acquire().await);
            }
            refilled.await;
        }
    }

    async fn write(&self, entry: Entry) -> Result<Reply, Error> {
        self.require_node()?;
        let id = if entry.is_new() { getrandom::u64().map_err(failed)? } else { 0 };
        let (entries, mut replies) = (entry.split(id), Vec::new());
        let turn = if entries.len() > 1 { Some(self.parts.lock().await) } else { None };
        for entry in entries {
            let (answer, answered) = channel::bounded(1);
            self.calls.send((entry, answer)).await.map_err(|_| self.stop_error())?;
            replies.push(answered);
        }
        drop(turn);
        let last = replies.last().expect("an entry has a part");
        last.recv().await.map_err(|_| self.stop_error())
    }

    /// Fails while the node is lower than the state. Its values may be lost, and a call would be sealed but not run.
    fn require_node(&self) -> Result<(), Error> {
        self.shared.with(|it| it.waits_for_node.clone()).map_or(Ok(()), |why| Err(failed(why)))
    }

    /// Why an answer was dropped.
    fn stop_error(&self) -> Error {
        self.shared
            .with(|it| it.stopped.clone())
            .map_or_else(|| failed("the key space is still starting"), Error::Stopped)
    }
}

impl Drop for Space {
    fn drop(&mut self) {
        self.inputs.close();
        for thread in self.threads.drain(..) {
            // A panic has been reported already.
            let _ = thread.join();
        }
    }
}

impl<L: Log> Link<L> {
    /// Runs until the executor has ended.
    fn run(self, after: Option<String>, position: Position, executes: &Receiver<()>) {
        let Link { log, dir, calls, reads, inputs, shared } = &self;
        let topic = shared.with(|it| it.report.topic.clone());
        let follower = Follower { log, dir, inputs, shared, after, position, failures: 0 };
        let keeper =
            Keeper { log, dir, calls: &calls.0, inputs, shared, outlook: Default::default() };
        // As tasks, so that a wake-up polls only the one that it is for.
        let executor = smol::LocalExecutor::new();
        let tasks = [
            executor.spawn(follower.run(&topic)),
            executor.spawn(writer::write(log, &topic, &calls.1, inputs)),
            executor.spawn(self.ask_voters()),
            executor.spawn(keeper.run()),
        ];
        smol::block_on(executor.run(executes.recv())).unwrap_or_default();
        drop((tasks, executor));
        calls.1.close();
        reads.close();
        while calls.1.try_recv().is_ok() || reads.try_recv().is_ok() {}
        last_report(log, shared);
    }

    /// Reads that come while the voters are asked share the next question.
    async fn ask_voters(&self) {
        while let Ok(first) = self.reads.recv().await {
            let all: Vec<_> =
                std::iter::successors(Some(first), |_| self.reads.try_recv().ok()).collect();
            let height = self.log.fresh_if_possible().await;
            // A reader may have gone.
            all.iter().for_each(|read| _ = read.try_send(height.clone()));
        }
    }
}

fn stop(shared: &Shared, why: String) {
    shared.with(|it| it.stopped = Some(why));
}

fn last_report(log: &impl Log, shared: &Shared) {
    let report = shared.with(|it| it.report());
    // The node may have stopped, too.
    let _ = smol::block_on(within(LAST_REPORT, log.report(&report)));
}

#[allow(clippy::disallowed_methods, reason = "a program must never hold up its clients")]
pub(crate) fn spawn(work: impl FnOnce() + Send + 'static) -> Result<JoinHandle<()>, Fault> {
    Builder::new()
        .name("space".to_owned())
        .spawn(work)
        .map_err(|error| Fault::Broken(format!("no thread: {error}")))
}

/// The topic of the records of a space, or what is wrong with its name.
pub fn topic(program: &str, name: &str) -> Result<String, String> {
    let most = TOPIC_BYTES_MAX.saturating_sub(program.len() + 1);
    let is_plain =
        |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-_".contains(&byte);
    match (1..=most).contains(&name.len()) && name.bytes().all(is_plain) {
        true => Ok(format!("{program}:{name}")),
        false => Err(format!("a name has 1 to {most} small letters, digits, - and _")),
    }
}

pub(crate) fn reason(fault: Fault) -> String {
    match fault {
        Fault::Broken(why) => why,
        Fault::Refused(reason) => String::from_utf8_lossy(&reason).into_owned(),
    }
}
