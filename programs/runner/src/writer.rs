//! Packs the calls of this member's clients into records, and has them written.
//!
//! One request is in flight at a time. A block costs far more than a call, and clients that just
//! got their results will call again. So before each request the writer waits briefly, until as
//! many calls are queued as the previous request had.
//!
//! Urgent calls have a queue and a writer of their own, so they never wait behind other calls.

use std::time::{Duration, Instant};

use hypernode_spaces::batch::{Batch, Entry};
use hypernode_spaces::error::Error;
use smol::Timer;
use smol::channel::{Receiver, Sender};

use crate::executor::{ExecutorInput, ReplySender};
use crate::log::Log;
use crate::quota::{QUOTA_POLL_INTERVAL, QuotaBudget};
use crate::{CALL_BYTES_MAX, URGENT_KEY_PREFIX};

/// The most records in one request. The node accepts requests of up to 512 KiB.
const RECORDS_PER_REQUEST_MAX: usize = 8;
/// How often a write is attempted, so that it outlasts a restart of the node.
const WRITE_ATTEMPTS_MAX: u32 = 25;
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// The wait for more calls takes half as long as the last request at most, and never longer than
/// this.
const LINGER_MAX: Duration = Duration::from_millis(100);
/// The wait also ends when no call has come for this long.
const LINGER_SILENCE: Duration = Duration::from_millis(20);
const LINGER_STEP: Duration = Duration::from_millis(1);

/// The kind of entries that a writer takes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lane {
    Ordinary,
    /// The calls for which [`Program::is_urgent`](crate::Program::is_urgent) holds.
    Urgent,
}

/// Writes queued entries in batches until the key space stops.
#[allow(clippy::disallowed_methods, reason = "the time decides only how calls are packed")]
pub(crate) async fn run(
    log: &impl Log,
    topic: &str,
    lane: Lane,
    calls: &Receiver<(Entry, ReplySender)>,
    inputs: &Sender<ExecutorInput>,
) {
    let mut left_over: Option<(Entry, ReplySender)> = None;
    let mut expected = 0;
    let mut until = Instant::now();
    let mut budget = QuotaBudget::default();
    loop {
        if left_over.is_none() {
            let Ok(first) = calls.recv().await else { return };
            left_over = Some(first);
            linger(calls, expected, until).await;
        }
        if lane == Lane::Ordinary {
            budget.refresh(log).await;
        }
        left_over =
            left_over.filter(|(_, answer)| !answer.is_closed()).or_else(|| next_awaited(calls));

        let mut texts = Vec::new();
        let mut waiting = Vec::new();
        let mut key = String::new();
        while texts.len() < RECORDS_PER_REQUEST_MAX
            && left_over.as_ref().is_some_and(|(entry, _)| budget.may_begin_record(entry.bytes()))
        {
            let (entries, answers) = fill_batch(&mut left_over, calls, &mut budget);
            let batch = Batch::new(entries);
            key = batch.idempotency_key();
            texts.push(batch.to_text());
            // The parts of an entry are queued one by one, and may not all have been there yet.
            if matches!(batch.entries.last(), Some(Entry::Part(_))) {
                left_over = left_over.or_else(|| next_awaited(calls));
            }
            // Weak senders, so that the callers still wake when the executor drops its own.
            waiting.extend(answers.iter().map(Sender::downgrade));
            if inputs.send(ExecutorInput::ExpectBatch(batch.nonce, answers)).await.is_err() {
                return;
            }
        }
        if texts.is_empty() {
            if left_over.is_some() {
                Timer::after(QUOTA_POLL_INTERVAL).await;
            }
            continue;
        }

        let begun = Instant::now();
        let written = match lane {
            Lane::Ordinary => write_with_retries(log, topic, &key, &texts).await,
            Lane::Urgent => write_urgently(log, topic, &key, &texts).await,
        };
        if let Err(error) = written {
            for answer in waiting.iter().filter_map(|answer| answer.upgrade()) {
                let _ = answer.try_send(Ok(Err(error.clone())));
            }
        }
        // A client that has its result may have called again already, and must count only once.
        let unanswered = waiting.iter().filter(|answer| answer.upgrade().is_some()).count();
        expected = waiting.len().max(unanswered + calls.len());
        until = Instant::now() + LINGER_MAX.min(begun.elapsed() / 2);
    }
}

/// Waits until the queue and the call that was taken from it make `expected` calls.
#[allow(clippy::disallowed_methods, reason = "the time decides only how calls are packed")]
async fn linger<T>(calls: &Receiver<T>, expected: usize, until: Instant) {
    let mut count = calls.len();
    let mut last_call_at = Instant::now();
    while 1 + count < expected
        && !calls.is_full()
        && Instant::now() < until.min(last_call_at + LINGER_SILENCE)
    {
        Timer::after(LINGER_STEP).await;
        if calls.len() > count {
            count = calls.len();
            last_call_at = Instant::now();
        }
    }
}

/// Writes urgent calls. A refusal is not retried, so that their clients still have the time to ask
/// another member.
async fn write_urgently(
    log: &impl Log,
    topic: &str,
    key: &str,
    texts: &[String],
) -> Result<(), Error> {
    let key = format!("{URGENT_KEY_PREFIX}{key}");
    match log.write(topic, &key, texts).await {
        Err(Error::Unavailable(why)) if !why.starts_with(Error::NOT_WRITTEN) => {
            // The first attempt may have been written, whatever the node says of later ones.
            write_with_retries(log, topic, &key, texts).await.map_err(|_| Error::Unavailable(why))
        }
        result => result,
    }
}

/// Takes as many queued entries as fit a record and the budget, and leaves the next one in `next`.
fn fill_batch(
    next: &mut Option<(Entry, ReplySender)>,
    calls: &Receiver<(Entry, ReplySender)>,
    budget: &mut QuotaBudget,
) -> (Vec<Entry>, Vec<ReplySender>) {
    let mut entries = Vec::new();
    let mut answers = Vec::new();
    let mut bytes = 0;
    while let Some((entry, answer)) = next.take() {
        let total = bytes + entry.bytes();
        let fits = bytes == 0 || (total <= CALL_BYTES_MAX && budget.fits(total));
        if !fits {
            *next = Some((entry, answer));
            break;
        }
        bytes = total;
        entries.push(entry);
        answers.push(answer);
        *next = next_awaited(calls);
    }
    budget.spend(bytes);
    (entries, answers)
}

/// Takes the next entry whose caller still waits. A call whose client has given up should not
/// happen much later.
fn next_awaited(calls: &Receiver<(Entry, ReplySender)>) -> Option<(Entry, ReplySender)> {
    std::iter::from_fn(|| calls.try_recv().ok()).find(|(_, answer)| !answer.is_closed())
}

/// Writes records, and tries again for a while if that fails. The error says that nothing was
/// written only if the node has said so of every attempt.
pub(crate) async fn write_with_retries(
    log: &impl Log,
    topic: &str,
    key: &str,
    texts: &[String],
) -> Result<(), Error> {
    let mut may_be_written = false;
    for _ in 1..WRITE_ATTEMPTS_MAX {
        match log.write(topic, key, texts).await {
            Ok(()) => return Ok(()),
            Err(Error::Unavailable(why)) if why.starts_with(Error::NOT_WRITTEN) => {}
            Err(Error::Unavailable(why)) if why == Error::GIVEN_UP => {
                return Err(Error::Unavailable(why));
            }
            Err(_) => may_be_written = true,
        }
        Timer::after(RETRY_PAUSE).await;
    }
    log.write(topic, key, texts).await.map_err(|error| match error {
        Error::Unavailable(why) if may_be_written => {
            Error::Unavailable(why.trim_start_matches(Error::NOT_WRITTEN).to_owned())
        }
        other => other,
    })
}
