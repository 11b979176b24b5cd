//! Packs the calls of this member's clients into records, and has them written.
//!
//! One request is under way at a time. A block costs far more than a call, and clients that have just got their results are about to
//! call again. So after a request with many calls, the next waits a moment for as many.

use std::time::{Duration, Instant};

use smol::Timer;
use smol::channel::{Receiver, Sender};

use crate::batch::{Batch, CALL_BYTES_MAX, Entry};
use crate::error::Error;
use crate::executor::{Answer, Input};
use crate::log::Log;

/// Records in one request. The node takes 512 KiB.
const RECORDS_MAX: usize = 8;
/// A node that restarts is asked so often, with this pause.
const TRIES: u32 = 25;
const PAUSE: Duration = Duration::from_millis(200);
/// The wait for more calls takes half as long as the last request at most, and never longer than this.
const GATHER_MAX: Duration = Duration::from_millis(20);
const GATHER_STEP: Duration = Duration::from_micros(500);

/// Writes what comes until the space ends.
#[allow(clippy::disallowed_methods, reason = "the time decides only how calls are packed")]
pub(crate) async fn write(
    log: &impl Log,
    topic: &str,
    calls: &Receiver<(Entry, Answer)>,
    inputs: &Sender<Input>,
) {
    let (mut left_over, mut expected, mut until) = (None, 0, Instant::now());
    loop {
        if left_over.is_none() {
            let Ok(first) = calls.recv().await else { return };
            // A read that has given up needs no record.
            if matches!(first.0, Entry::Barrier) && first.1.is_closed() {
                continue;
            }
            left_over = Some(first);
            while 1 + calls.len() < expected && !calls.is_full() && Instant::now() < until {
                Timer::after(GATHER_STEP).await;
            }
        }
        let (mut texts, mut waiting, mut key) = (Vec::new(), Vec::new(), String::new());
        while texts.len() < RECORDS_MAX && left_over.is_some() {
            let (entries, answers) = fill(&mut left_over, calls);
            let batch = Batch::new(entries);
            key = batch.key();
            texts.push(batch.to_text());
            // Weak ones, so that the end of the executor still ends the callers' wait.
            waiting.extend(answers.iter().map(Sender::downgrade));
            if inputs.send(Input::Expect(batch.nonce, answers)).await.is_err() {
                return;
            }
        }
        let begun = Instant::now();
        if let Err(error) = persist(log, topic, &key, &texts).await {
            for answer in waiting.iter().filter_map(|it| it.upgrade()) {
                let _ = answer.try_send(Ok(Err(error.clone())));
            }
        }
        expected = waiting.len() + calls.len();
        until = Instant::now() + GATHER_MAX.min(begun.elapsed() / 2);
    }
}

/// As many waiting entries as fit into a record. The first that does not is left over.
fn fill(
    next: &mut Option<(Entry, Answer)>,
    calls: &Receiver<(Entry, Answer)>,
) -> (Vec<Entry>, Vec<Answer>) {
    let (mut entries, mut answers, mut bytes) = (Vec::new(), Vec::new(), 0);
    while let Some((entry, answer)) =
        next.take_if(|(it, _)| bytes == 0 || bytes + it.bytes() <= CALL_BYTES_MAX)
    {
        bytes += entry.bytes();
        entries.push(entry);
        answers.push(answer);
        // A call whose client has given up should not happen much later.
        *next =
            std::iter::from_fn(|| calls.try_recv().ok()).find(|(_, answer)| !answer.is_closed());
    }
    (entries, answers)
}

pub(crate) async fn persist(
    log: &impl Log,
    topic: &str,
    key: &str,
    texts: &[String],
) -> Result<(), Error> {
    for _ in 1..TRIES {
        if log.write(topic, key, texts).await.is_ok() {
            return Ok(());
        }
        Timer::after(PAUSE).await;
    }
    log.write(topic, key, texts).await
}
