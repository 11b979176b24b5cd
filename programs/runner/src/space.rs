//! One key space on this member: its threads, and what clients can ask of it.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::thread::JoinHandle;
use std::time::Duration;

use hypernode_spaces::batch::Entry;
use hypernode_spaces::error::{Error, Fault};
use hypernode_spaces::layout;
use smol::Timer;
use smol::channel::{self, Receiver, Sender};
use smol::lock::Semaphore;

use crate::checker::StateChecker;
use crate::database::{self, SimulationSettings};
use crate::executor::{Executor, ExecutorInput, PENDING_READS_MAX, ReplySender, spawn};
use crate::follower::LogFollower;
use crate::http::{unavailable, within};
use crate::log::{Log, Report};
use crate::machine::Reply;
use crate::part_writer::PartWriter;
use crate::position::AppliedPosition;
use crate::program::Program;
use crate::progress::SharedProgress;
use crate::quorum::{self, Quorum, QuorumChecker};
use crate::ranges::{self, CallGroup, Epoch, GroupResult, Signature};
use crate::state::{State, open_database};
use crate::writer::{self, Lane};
use crate::{CALL_BYTES_MAX, TOPIC_BYTES_MAX};

/// How many calls may be queued for the next record. Further callers wait.
const QUEUED_CALLS_MAX: usize = 1_024;
const QUEUED_INPUTS_MAX: usize = 64;
/// How many expensive calls may retry at once after a lack of fuel. Each try costs a record.
const CONCURRENT_RETRIES_MAX: usize = 32;
/// How long we try to report to the node that the key space has stopped.
const LAST_REPORT_TIMEOUT: Duration = Duration::from_secs(2);

type QueuedEntry = (Entry, ReplySender);
/// Sends a linearizable read the height to wait for, or `None` if the voters cannot be asked.
type ReadHeightSender = Sender<Result<Option<u64>, Error>>;

/// A running key space. Dropping it stores its state, and ends its threads.
pub struct Space {
    dir: PathBuf,
    calls: Sender<QueuedEntry>,
    urgent_calls: Sender<QueuedEntry>,
    /// The program's [`Program::is_urgent`].
    is_urgent: fn(&[u8]) -> bool,
    /// Entries that need several records. It holds one, so the others go when their callers do.
    long_calls: Sender<QueuedEntry>,
    /// The program's [`Program::CALL_BYTES_MAX`].
    long_call_bytes_max: usize,
    executor_inputs: Sender<ExecutorInput>,
    read_height_requests: Sender<ReadHeightSender>,
    shared: SharedProgress,
    quorum: Quorum,
    retry_permits: Semaphore,
    /// Carries no messages. It closes once the key space has stopped and reported that to the node.
    stopped_signal: Receiver<()>,
    threads: Vec<JoinHandle<()>>,
}

/// The thread that talks to the node.
struct NodeThread<L> {
    log: L,
    dir: PathBuf,
    calls: (Sender<QueuedEntry>, Receiver<QueuedEntry>),
    urgent_calls: Receiver<QueuedEntry>,
    long_calls: Receiver<QueuedEntry>,
    read_height_requests: Receiver<ReadHeightSender>,
    quorum_checker: QuorumChecker,
    executor_inputs: Sender<ExecutorInput>,
    shared: SharedProgress,
}

impl Space {
    /// Starts `program` for the key space `name`, and resumes from the state in `dir`.
    ///
    /// Other members can fetch snapshots only if `dir` is the space's
    /// [`directory`](crate::directory).
    pub fn open<P: Program>(
        dir: &Path,
        name: &str,
        program: P,
        log: impl Log,
    ) -> Result<Space, Error> {
        let topic = topic(P::NAME, name).map_err(Error::Stopped)?;
        let lock = layout::lock(dir)
            .map_err(|error| unavailable(format_args!("{}: {error}", dir.display())))?;
        let opened = open_database(dir, &topic, P::BYTES_MAX, SimulationSettings::default());
        let shared = SharedProgress::default();
        let recovered_at = database::last_divergence_height(dir);
        shared
            .with(|progress| progress.report = Report { topic, recovered_at, ..Report::default() });
        let (database, head) = opened.inspect_err(|fault| {
            set_stopped(&shared, fault.clone().into_message());
            send_last_report(&log, &shared);
        })?;

        let calls = channel::bounded(QUEUED_CALLS_MAX);
        let (urgent_calls, urgent_call_queue) = channel::bounded(QUEUED_CALLS_MAX);
        let (long_calls, long_call_queue) = channel::bounded(1);
        let (reads, read_queue) = channel::bounded(PENDING_READS_MAX);
        let (inputs, input_queue) = channel::bounded(QUEUED_INPUTS_MAX);
        let (alive, stopped_signal) = channel::bounded::<()>(1);
        let (executor_alive, executor_ended) = channel::bounded::<()>(1);
        let position = AppliedPosition::new(&head);
        let (quorum, quorum_checker) = quorum::new(&shared);
        let mut space = Space {
            dir: dir.to_owned(),
            calls: calls.0.clone(),
            urgent_calls,
            is_urgent: P::is_urgent,
            long_calls,
            long_call_bytes_max: P::CALL_BYTES_MAX,
            executor_inputs: inputs.clone(),
            read_height_requests: reads,
            shared: shared.clone(),
            quorum,
            retry_permits: Semaphore::new(CONCURRENT_RETRIES_MAX),
            stopped_signal,
            threads: Vec::new(),
        };

        let mut executor = Executor::new(program, dir.to_owned(), head, shared.clone());
        let progress = shared.clone();
        space.threads.push(spawn(move || {
            let ended = catch_unwind(AssertUnwindSafe(|| executor.run(database, &input_queue)));
            let ended =
                ended.unwrap_or_else(|_| Err(Fault::Broken("its program has panicked".to_owned())));
            let reason = match ended {
                Ok(()) => "it was closed".to_owned(),
                Err(fault) => fault.into_message(),
            };
            set_stopped(&progress, reason);
            input_queue.close();
            // Queued inputs hold reply senders. Dropping them wakes their callers.
            while input_queue.try_recv().is_ok() {}
            executor.join_hash_thread();
            drop((executor, lock, executor_alive));
        })?);

        let node_thread = NodeThread {
            log,
            dir: dir.to_owned(),
            calls,
            urgent_calls: urgent_call_queue,
            long_calls: long_call_queue,
            read_height_requests: read_queue,
            quorum_checker,
            executor_inputs: inputs,
            shared,
        };
        space.threads.push(spawn(move || {
            node_thread.run(position, &executor_ended);
            drop(alive);
        })?);
        Ok(space)
    }

    /// Writes a call, and returns its result once it is sealed and has run. This waits while the
    /// network cannot seal or this member has no fuel. If you drop the future, the call may still
    /// run. A call that spans records also waits for the member's quota, which can take minutes.
    pub async fn call(&self, bytes: Vec<u8>) -> Result<Vec<u8>, Error> {
        self.check_length(bytes.len()).await?;
        self.write_with_fuel_retries(Entry::Call(bytes)).await
    }

    /// Like [`Space::call`], for a gateway's group. Each call runs once, however often it is sent.
    pub async fn call_numbered(&self, group: CallGroup) -> Result<GroupResult, Error> {
        self.check_group_length(&group).await?;
        self.submit_group(group.calls.len(), Entry::Numbered(group)).await
    }

    /// Like [`Space::call_numbered`], with the gateway's signature, which is dropped before the
    /// switch.
    pub async fn call_signed(
        &self,
        group: CallGroup,
        signature: Signature,
    ) -> Result<GroupResult, Error> {
        self.check_group_length(&group).await?;
        if !self.has_switched_rules() {
            return self.call_numbered(group).await;
        }
        self.submit_group(group.calls.len(), Entry::Signed(group, signature)).await
    }

    /// The longest call that the key space takes now: [`Program::CALL_BYTES_MAX`] from the switch
    /// on, and before it what fits a record.
    pub async fn call_bytes_max(&self) -> Result<usize, Error> {
        // Only a key space that has caught up knows about the switch.
        self.read(|_| Ok(())).await?;
        Ok(if self.has_switched_rules() { self.long_call_bytes_max } else { CALL_BYTES_MAX })
    }

    /// The size of the database's file. The file reuses free pages, but only
    /// [`Space::defragment`] shrinks it.
    pub fn file_bytes(&self) -> Result<u64, Error> {
        database::file_bytes(&self.dir).map_err(unavailable)
    }

    /// Gives the free pages of the database's file back to the file system. Calls and reads wait
    /// meanwhile, and the disk needs room for a copy of the state.
    pub async fn defragment(&self) -> Result<(), Error> {
        let (done, result) = channel::bounded(1);
        let input = ExecutorInput::Defragment(done);
        self.executor_inputs.send(input).await.map_err(|_| self.stop_error())?;
        let result = result.recv().await.map_err(|_| self.stop_error())?;
        result.map_err(|fault| unavailable(fault.into_message()))
    }

    /// Writes an entry that does nothing, and waits until it has run. By then, the calls that other
    /// members had already handed to the network have run too.
    pub async fn write_barrier(&self) -> Result<(), Error> {
        self.write_with_fuel_retries(Entry::Barrier).await.map(drop)
    }

    /// Returns when this member has run every call that was final anywhere before. A read after it
    /// is linearizable. It asks the voters, and fails if too few answer. Only where the node is not
    /// connected with enough of them, although they run, does it write a record.
    pub async fn catch_up(&self) -> Result<(), Error> {
        match self.linearizable_read_height().await? {
            Some(height)
                if self.shared.with(|progress| progress.caught_up_height >= Some(height)) =>
            {
                Ok(())
            }
            Some(height) => {
                self.read_until(move |_, at| Ok((at >= Some(height)).then_some(()))).await
            }
            None => self.write_barrier().await,
        }
    }

    /// Returns when the voters have shown that they could seal, and fails if too few answer. It
    /// never writes.
    pub async fn check_quorum_reachable(&self) -> Result<(), Error> {
        self.linearizable_read_height().await.map(drop)
    }

    /// Tells whether this member has a quorum. A server uses it to refuse its clients quickly, since
    /// [`Space::call`] waits for as long as there is none.
    pub fn quorum(&self) -> &Quorum {
        &self.quorum
    }

    /// Reads this member's state, which may lag. Whatever `read` changes is rolled back.
    pub async fn read<T: Send + 'static>(
        &self,
        mut read: impl FnMut(&mut State<'_>) -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, Error> {
        self.read_until(move |state, _| read(state).map(Some)).await
    }

    /// Calls `find` on the state now and after each record, until it returns `Some`.
    pub async fn wait_for<T: Send + 'static>(
        &self,
        mut find: impl FnMut(&mut State<'_>) -> Result<Option<T>, Fault> + Send + 'static,
    ) -> Result<T, Error> {
        self.read_until(move |state, _| find(state)).await
    }

    /// Returns how many calls of each gateway have run, as of the end of a sealed block.
    pub async fn epoch(&self) -> Result<Epoch, Error> {
        self.read_until(|state, height| {
            let Some(height) = height else { return Ok(None) };
            Ok(Some(Epoch { height, ranges: ranges::next_call_numbers(state)? }))
        })
        .await
    }

    /// Whether a call that is written now will run by the rules of the switch.
    pub fn has_switched_rules(&self) -> bool {
        self.shared.with(|progress| progress.has_switched_rules)
    }

    /// The current status of the key space.
    pub fn report(&self) -> Report {
        self.shared.with(|progress| progress.report())
    }

    /// Waits until the key space has stopped on this member, and returns the reason.
    pub async fn stopped(&self) -> Error {
        self.stopped_signal.recv().await.unwrap_or_default();
        self.stop_error()
    }

    async fn check_length(&self, bytes: usize) -> Result<(), Error> {
        if bytes > CALL_BYTES_MAX && bytes > self.call_bytes_max().await? {
            return Err(Error::TooLong);
        }
        Ok(())
    }

    /// Fails unless the group fits a record, or has only one call and that may span records.
    async fn check_group_length(&self, group: &CallGroup) -> Result<(), Error> {
        match &group.calls[..] {
            _ if group.bytes() <= CALL_BYTES_MAX => Ok(()),
            [call] => self.check_length(call.len().max(CALL_BYTES_MAX + 1)).await,
            _ => Err(Error::TooLong),
        }
    }

    async fn linearizable_read_height(&self) -> Result<Option<u64>, Error> {
        self.check_node_caught_up()?;
        let (answer, answered) = channel::bounded(1);
        self.read_height_requests.send(answer).await.map_err(|_| self.stop_error())?;
        answered.recv().await.map_err(|_| self.stop_error())?
    }

    async fn read_until<T: Send + 'static>(
        &self,
        mut find: impl FnMut(&mut State<'_>, Option<u64>) -> Result<Option<T>, Fault> + Send + 'static,
    ) -> Result<T, Error> {
        self.check_node_caught_up()?;
        let (answer, answered) = channel::bounded(1);
        let try_read = move |state: &mut State<'_>, height| {
            if answer.is_closed() {
                return Ok(true);
            }
            let found = match find(state, height) {
                Ok(None) => return Ok(false),
                Ok(Some(found)) => Ok(found),
                Err(Fault::Refused(reason)) => Err(Error::Refused(reason)),
                Err(broken @ Fault::Broken(_)) => return Err(broken),
            };
            let _ = answer.try_send(found);
            Ok(true)
        };
        self.executor_inputs
            .send(ExecutorInput::Read(Box::new(try_read)))
            .await
            .map_err(|_| self.stop_error())?;
        answered.recv().await.unwrap_or_else(|_| Err(self.stop_error()))
    }

    /// Submits a group repeatedly until all its `calls` have run. Results are collected from each
    /// attempt, because the key space stores only short ones.
    async fn submit_group(&self, calls: usize, group: Entry) -> Result<GroupResult, Error> {
        let mut outcomes = Vec::new();
        loop {
            match ranges::decode(&self.write_with_fuel_retries(group.clone()).await?)? {
                GroupResult::All(all) => outcomes.extend(all.into_iter().skip(outcomes.len())),
                refusal => return Ok(refusal),
            }
            if outcomes.len() >= calls {
                return Ok(GroupResult::All(outcomes));
            }
        }
    }

    /// Writes an entry, and writes it again whenever it had no effect for lack of fuel.
    async fn write_with_fuel_retries(&self, entry: Entry) -> Result<Vec<u8>, Error> {
        if !entry.fits_record() {
            // The writer of parts waits for fuel itself.
            let reply = self.write(&self.long_calls, entry).await?;
            return reply.map_err(|_| unavailable("this member has no fuel"))?;
        }
        let queue =
            if entry.has_only_calls(self.is_urgent) { &self.urgent_calls } else { &self.calls };
        let mut permit = None;
        loop {
            let wait = match self.write(queue, entry.clone()).await? {
                Ok(result) => return result,
                Err(wait) => wait,
            };
            let refilled = Timer::after(Duration::from_millis(wait.wait_ms));
            if wait.only_expensive_calls_wait && permit.is_none() {
                permit = Some(self.retry_permits.acquire().await);
            }
            refilled.await;
        }
    }

    async fn write(&self, queue: &Sender<QueuedEntry>, entry: Entry) -> Result<Reply, Error> {
        self.check_node_caught_up()?;
        let (answer, answered) = channel::bounded(1);
        queue.send((entry, answer)).await.map_err(|_| self.stop_error())?;
        answered.recv().await.map_err(|_| self.stop_error())
    }

    /// Fails while the node is behind the state: a read could return values that the network has
    /// lost, and a call would be sealed but not run.
    fn check_node_caught_up(&self) -> Result<(), Error> {
        match self.shared.with(|progress| progress.node_behind_reason.clone()) {
            Some(why) => Err(unavailable(why)),
            None => Ok(()),
        }
    }

    /// The error for a caller whose request was dropped without a reply.
    fn stop_error(&self) -> Error {
        match self.shared.with(|progress| progress.stopped.clone()) {
            Some(why) => Error::Stopped(why),
            None => unavailable("the key space is still starting"),
        }
    }
}

impl Drop for Space {
    fn drop(&mut self) {
        self.executor_inputs.close();
        for thread in self.threads.drain(..) {
            // A panic has been reported already.
            let _ = thread.join();
        }
    }
}

impl<L: Log> NodeThread<L> {
    /// Runs until the executor has ended.
    fn run(self, position: AppliedPosition, executor_ended: &Receiver<()>) {
        let NodeThread {
            log,
            dir,
            calls,
            long_calls,
            read_height_requests,
            executor_inputs,
            shared,
            ..
        } = &self;
        let topic = shared.with(|progress| progress.report.topic.clone());
        let retry_pause = Duration::from_secs(2);
        let follower = LogFollower {
            log,
            dir,
            executor_inputs,
            shared,
            position,
            failed_downloads: 0,
            retry_pause,
        };
        let checker = StateChecker {
            log,
            dir,
            calls: &calls.0,
            executor_inputs,
            shared,
            network_info: Default::default(),
        };

        // Separate tasks, so that a wake-up polls only the future that it is for.
        let executor = smol::LocalExecutor::new();
        let tasks = [
            executor.spawn(follower.run(&topic)),
            executor.spawn(writer::run(log, &topic, Lane::Ordinary, &calls.1, executor_inputs)),
            executor.spawn(writer::run(
                log,
                &topic,
                Lane::Urgent,
                &self.urgent_calls,
                executor_inputs,
            )),
            executor.spawn(PartWriter { log, calls: &calls.0 }.run(long_calls)),
            executor.spawn(self.serve_read_heights()),
            executor.spawn(self.quorum_checker.run(log)),
            executor.spawn(checker.run()),
        ];
        smol::block_on(executor.run(executor_ended.recv())).unwrap_or_default();

        drop((tasks, executor));
        for queue in [&calls.1, &self.urgent_calls, long_calls] {
            queue.close();
            while queue.try_recv().is_ok() {}
        }
        read_height_requests.close();
        self.quorum_checker.close();
        while read_height_requests.try_recv().is_ok() {}
        send_last_report(log, shared);
    }

    /// Fetches fresh heights for reads. Reads that arrive during one request share the next.
    async fn serve_read_heights(&self) {
        while let Ok(first) = self.read_height_requests.recv().await {
            let all: Vec<_> =
                std::iter::successors(Some(first), |_| self.read_height_requests.try_recv().ok())
                    .collect();
            let height = self.log.fresh_if_possible().await;
            // A reader may have gone.
            for read in &all {
                let _ = read.try_send(height.clone());
            }
        }
    }
}

fn set_stopped(shared: &SharedProgress, why: String) {
    shared.with(|progress| progress.stopped = Some(why));
}

fn send_last_report(log: &impl Log, shared: &SharedProgress) {
    let report = shared.with(|progress| progress.report());
    // The node may have stopped, too.
    let _ = smol::block_on(within(LAST_REPORT_TIMEOUT, log.report(&report)));
}

/// The topic of the records of a space, or what is wrong with its name.
pub fn topic(program: &str, name: &str) -> Result<String, String> {
    let most = TOPIC_BYTES_MAX.saturating_sub(program.len() + 1);
    let is_plain = name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_'));
    if !is_plain || !(1..=most).contains(&name.len()) {
        return Err(format!("a name has 1 to {most} small letters, digits, - and _"));
    }
    Ok(format!("{program}:{name}"))
}
