//! A key space beside a node that refuses writes, and beside members that send snapshots slowly.

#![allow(clippy::unwrap_used, reason = "what fails here fails the test")]

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use hypernode_runner::{
    Call, Error, Fault, Log, News, Outlook, Program, Report, Snapshot, Space, State, write_call,
};
use smol::channel::{self, Sender};
use smol::{Timer, block_on, future};

/// A log that refuses every write, and whose sources of snapshots take a second for a part.
struct TroubledLog {
    /// Whether the next write gets no answer, so that it may have happened.
    loses_answer: AtomicBool,
    /// Gets the source of each request for a part.
    asked_sources: Option<Sender<usize>>,
}

impl TroubledLog {
    fn new(loses_answer: bool, asked_sources: Option<Sender<usize>>) -> TroubledLog {
        TroubledLog { loses_answer: loses_answer.into(), asked_sources }
    }
}

fn unavailable(why: &str) -> Error {
    Error::Unavailable(why.to_owned())
}

impl Log for TroubledLog {
    async fn write(&self, _: &str, _: &str, _: &[String]) -> Result<(), Error> {
        Err(match self.loses_answer.swap(false, Ordering::Relaxed) {
            true => unavailable("no answer"),
            false => unavailable(&format!("{}it listens", Error::NOT_WRITTEN)),
        })
    }

    async fn follow(&self, _: &str, _: Option<&str>, _: impl AsyncFnMut(News)) -> Error {
        future::pending().await
    }

    async fn fresh(&self) -> Result<u64, Error> {
        Err(unavailable("no quorum"))
    }

    async fn report(&self, report: &Report) -> Result<Outlook, Error> {
        let (topic, root) = (report.topic.clone(), String::new());
        let snapshot = Snapshot { topic, height: 9, records: 9, bytes: 1 << 20, root };
        Ok(Outlook { snapshots: vec![snapshot], ..Outlook::default() })
    }

    async fn hold(&self, _: &Snapshot) -> Result<(), Error> {
        Ok(())
    }

    async fn part(&self, _: &Snapshot, _: u32, source: usize) -> Result<Vec<u8>, Error> {
        let _ = self.asked_sources.as_ref().unwrap().try_send(source);
        Timer::after(Duration::from_secs(1)).await;
        Ok(vec![0; 60 * 1024])
    }
}

struct Nothing;

impl Program for Nothing {
    const NAME: &'static str = "nothing1";
    const BYTES_MAX: u64 = 1 << 20;

    fn run(&self, _: &mut State<'_>, _: &Call<'_>) -> Result<Vec<u8>, Fault> {
        Ok(Vec::new())
    }
}

#[test]
fn error_says_that_nothing_was_written_only_if_every_attempt_was_refused() {
    let write = async |loses_answer| {
        write_call(&TroubledLog::new(loses_answer, None), "nothing1:a", vec![1]).await
    };
    let (refused, unknown) = block_on(future::zip(write(false), write(true)));
    assert_eq!(refused, Err(unavailable("nothing was written: it listens")));
    assert_eq!(unknown, Err(unavailable("it listens")));
}

#[test]
fn slow_source_of_a_snapshot_is_left_for_the_next_one() {
    let (dir, (sender, sources)) = (tempfile::tempdir().unwrap(), channel::unbounded());
    let _space = Space::open(dir.path(), "a", Nothing, TroubledLog::new(false, Some(sender)));
    let asked = std::iter::from_fn(|| sources.recv_blocking().ok());
    let parts_from_first = asked.take_while(|source| *source == 0).count();
    assert!((1..=4).contains(&parts_from_first), "{parts_from_first} of 18 parts");
}
