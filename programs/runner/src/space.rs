//! One key space on this member: its threads, and what clients can ask of it.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use smol::Timer;
use smol::channel::{self, Receiver, Sender};
use smol::future::FutureExt;

use crate::batch::{CALL_BYTES_MAX, Entry};
use crate::error::Error;
use crate::executor::{Answer, Executor, Input};
use crate::log::{Log, Sealed};
use crate::program::{Fault, Program};
use crate::state::State;
use crate::writer;

/// The longest topic of a record.
const TOPIC_BYTES_MAX: usize = 32;
/// Calls that wait for a record, and records and reads that wait for the program. Whoever brings more waits.
const CALLS_MAX: usize = 1_024;
const INPUTS_MAX: usize = 64;
/// Between two attempts to follow a node that does not answer.
const PAUSE: Duration = Duration::from_millis(200);

/// A running key space. Dropping it stores its state, and ends its threads.
pub struct Space {
    calls: Sender<(Entry, Answer)>,
    inputs: Sender<Input>,
    stopped: Arc<OnceLock<String>>,
    /// Nothing is sent: its end ends the thread that talks to the node.
    running: Receiver<()>,
    threads: Vec<JoinHandle<()>>,
}

impl Space {
    /// Runs a program on the space of this name, with its state in a directory. It goes on where it stopped.
    pub fn open<P: Program>(
        dir: &Path,
        name: &str,
        program: P,
        log: impl Log,
    ) -> Result<Space, Error> {
        let topic = topic(P::NAME, name).map_err(Error::Stopped)?;
        let mut executor =
            Executor::open(dir, &topic, program).map_err(|fault| Error::Stopped(reason(fault)))?;
        let ((calls, waiting), (inputs, taken)) =
            (channel::bounded(CALLS_MAX), channel::bounded(INPUTS_MAX));
        let ((alive, running), after) = (channel::bounded::<()>(1), executor.after());
        let mut space =
            Space { calls, inputs, stopped: Arc::default(), running, threads: Vec::new() };
        let (stopped, called) = (Arc::clone(&space.stopped), topic.clone());
        space.spawn(move || {
            let ended = catch_unwind(AssertUnwindSafe(|| executor.run(&taken)));
            if let Err(fault) =
                ended.unwrap_or_else(|_| Err(Fault::Broken("its program has panicked".to_owned())))
            {
                let why = stopped.get_or_init(|| reason(fault));
                log::error!("{called} stops: {why}");
            }
            taken.close();
            // What waits there holds the answers of callers.
            while taken.try_recv().is_ok() {}
            drop((executor, alive));
        })?;
        let (inputs, running) = (space.inputs.clone(), space.running.clone());
        space.spawn(move || {
            let work = follow(&log, &topic, after, &inputs)
                .or(writer::write(&log, &topic, &waiting, &inputs));
            smol::block_on(work.or(async { running.recv().await.unwrap_or_default() }));
            waiting.close();
            while waiting.try_recv().is_ok() {}
        })?;
        Ok(space)
    }

    /// Has a call sealed and run, and returns its result. That takes as long as the network cannot seal; a call whose wait is
    /// given up may still happen.
    pub async fn call(&self, bytes: Vec<u8>) -> Result<Vec<u8>, Error> {
        match bytes.len() <= CALL_BYTES_MAX {
            true => self.submit(Entry::Call(bytes)).await,
            false => Err(Error::TooLong),
        }
    }

    /// Returns when this member has run every call that was final anywhere before. A read after it is linearizable.
    pub async fn catch_up(&self) -> Result<(), Error> {
        self.submit(Entry::Barrier).await.map(drop)
    }

    /// Looks at the state as this member has it. Whatever `read` changes is taken back.
    pub async fn read<T: Send + 'static>(
        &self,
        mut read: impl FnMut(&mut State<'_>) -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, Error> {
        self.wait_for(move |state| read(state).map(Some)).await
    }

    /// The same now and after each record, until it finds something.
    pub async fn wait_for<T: Send + 'static>(
        &self,
        mut find: impl FnMut(&mut State<'_>) -> Result<Option<T>, Fault> + Send + 'static,
    ) -> Result<T, Error> {
        let (answer, answered) = channel::bounded(1);
        let reader = move |state: &mut State<'_>| {
            let found = match (!answer.is_closed()).then(|| find(state)) {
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
        self.result(&answered).await
    }

    /// Returns when the space runs no more on this member, and says why.
    pub async fn stopped(&self) -> Error {
        self.running.recv().await.unwrap_or_default();
        self.stop_error()
    }

    async fn submit(&self, entry: Entry) -> Result<Vec<u8>, Error> {
        let (answer, answered) = channel::bounded(1);
        self.calls.send((entry, answer)).await.map_err(|_| self.stop_error())?;
        self.result(&answered).await
    }

    async fn result<T>(&self, answered: &Receiver<Result<T, Error>>) -> Result<T, Error> {
        match answered.recv().await {
            Ok(result) => result,
            // Only the end of the executor drops an answer.
            Err(_) => Err(self.stopped().await),
        }
    }

    fn stop_error(&self) -> Error {
        Error::Stopped(self.stopped.get().map_or("it was closed", String::as_str).to_owned())
    }

    #[allow(clippy::disallowed_methods, reason = "a program must never hold up the node's loop")]
    fn spawn(&mut self, work: impl FnOnce() + Send + 'static) -> Result<(), Error> {
        let thread = Builder::new().name("space".to_owned()).spawn(work);
        self.threads.push(thread.map_err(|error| Error::Stopped(format!("no thread: {error}")))?);
        Ok(())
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

fn reason(fault: Fault) -> String {
    match fault {
        Fault::Broken(why) => why,
        Fault::Refused(reason) => String::from_utf8_lossy(&reason).into_owned(),
    }
}

/// Hands each sealed record to the executor once, also across restarts of the node.
async fn follow(log: &impl Log, topic: &str, mut after: Option<String>, inputs: &Sender<Input>) {
    let mut said = None;
    loop {
        let from = after.clone();
        let take = async |record: Sealed| {
            after = Some(record.id.clone());
            // When the executor has ended, so does this task.
            let _ = inputs.send(Input::Sealed(record)).await;
        };
        let error = log.follow(topic, from.as_deref(), take).await;
        if said.as_ref() != Some(&error) {
            log::warn!("{topic} waits: {error}");
        }
        said = Some(error);
        Timer::after(PAUSE).await;
    }
}
