//! Brings the executor each sealed record once, and a snapshot first where that is quicker or the only way.

use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::time::Duration;

use smol::Timer;
use smol::channel::{self, Sender};

use crate::error::Error;
use crate::executor::Input;
use crate::http::failed;
use crate::log::{Delivery, Log, News, Phase, Snapshot};
use crate::position::{self, Position, Standing};
use crate::progress::Shared;
use crate::snapshot::{self, FETCHED, snapshot_file};

/// Between two attempts to follow a node that does not answer, and to fetch a snapshot that no member has sent.
const PAUSE: Duration = Duration::from_millis(200);
const FETCH_PAUSE: Duration = Duration::from_secs(2);
/// A shorter part is the last one. Otherwise a member could send byte after byte.
const PART_BYTES_MIN: usize = 32 * 1024;
/// So many members are asked for a snapshot in one attempt.
const SOURCES: usize = 8;

/// Follows one topic.
pub(crate) struct Follower<'a, L> {
    pub log: &'a L,
    pub dir: &'a Path,
    pub inputs: &'a Sender<Input>,
    pub shared: &'a Shared,
    /// The id of the last record that the executor was given.
    pub after: Option<String>,
    /// The block of that record.
    pub position: Position,
    /// How many members have failed to send a snapshot.
    pub failures: usize,
}

impl<L: Log> Follower<'_, L> {
    /// Goes on across restarts of the node, until it is dropped.
    pub async fn run(mut self, topic: &str) {
        let mut last = None;
        loop {
            let is_needed = last == Some(Error::Gone);
            let mut restored = Ok(());
            if is_needed || self.after.is_none() && last.is_none() {
                restored = self.restore().await;
            }
            if let (true, Err(error)) = (is_needed, restored) {
                self.wait(
                    topic,
                    &format!("old calls have gone, and it has no snapshot yet: {error}"),
                );
                Timer::after(FETCH_PAUSE).await;
            }
            let error = match self.check_position().await {
                Ok(()) => self.follow(topic, last.is_some()).await,
                Err(error) => error,
            };
            match &error {
                Error::Gone => {}
                Error::Stopped(why) => _ = self.inputs.send(Input::Stop(why.clone())).await,
                error => self.wait(topic, &error.to_string()),
            }
            last = Some(error);
            Timer::after(PAUSE).await;
        }
    }

    async fn follow(&mut self, topic: &str, mut has_waited: bool) -> Error {
        // When the executor has ended, so does this task.
        let _ = self.inputs.send(Input::NewStream).await;
        let (from, mut named) = (self.after.clone(), Position::default());
        let take = async |delivery: Delivery| {
            match &delivery {
                Delivery::Block { height, hash } => {
                    named = Position { height: *height, block: Some(hash.clone()) }
                }
                Delivery::News(News::Record(record)) => {
                    let block = named.block.clone().filter(|_| named.height == record.height);
                    self.position = Position { height: record.height, block };
                    self.after = Some(record.id.clone());
                }
                Delivery::Switch(_) | Delivery::News(News::Through(_)) => {}
            }
            if std::mem::take(&mut has_waited) {
                log::info!("{topic} goes on");
            }
            let _ = self.inputs.send(Input::Delivery(delivery)).await;
        };
        self.log.follow_chain(topic, from.as_deref(), take).await
    }

    /// Fails unless the state belongs to the chain that the node has now.
    async fn check_position(&self) -> Result<(), Error> {
        if self.after.is_none() {
            return Ok(());
        }
        let own = self.position.height;
        let why = |height| {
            format!(
                "the key space has run block {own}, but the node has final blocks only up to {height}; it answers nothing until the node has caught up, or the network seals again"
            )
        };
        let is_lower = |height| {
            self.shared.with(|it| {
                (it.waits_for_node, it.through) = (Some(why(height)), None);
                (it.report.phase, it.report.reason) = (Phase::Starting, Some(why(height)));
            })
        };
        match self.position.standing(self.log, is_lower).await? {
            Standing::Fits => {
                self.shared.with(|it| it.waits_for_node = None);
                Ok(())
            }
            Standing::NodeIsLower(height) => {
                self.inputs.send(Input::NodeIsLower).await.map_err(failed)?;
                Timer::after(FETCH_PAUSE).await;
                Err(failed(why(height)))
            }
            Standing::OtherChain => {
                let outlook = self.log.report(&self.shared.with(|it| it.report())).await?;
                let agreed: Vec<u64> = outlook.snapshots.iter().map(|it| it.height).collect();
                position::give_up(self.dir, &agreed).map_err(failed)?;
                Err(Error::Stopped(format!(
                    "its state is of a block {own} that the network no longer has, and is rebuilt from the chain at the next start"
                )))
            }
        }
    }

    fn wait(&self, topic: &str, why: &str) {
        let said = self.shared.with(|it| {
            it.report.phase = Phase::Starting;
            it.report.reason.replace(why.to_owned())
        });
        if said.as_deref() != Some(why) {
            log::warn!("{topic} waits: {why}");
        }
    }

    /// Starts from the newest agreed snapshot that can be had.
    async fn restore(&mut self) -> Result<(), Error> {
        let report = self.shared.with(|it| it.report());
        let mut why = failed("too few members hold one");
        for snapshot in
            self.log.report(&report).await?.snapshots.iter().filter(|it| it.height > report.height)
        {
            if let Err(error) = self.find(snapshot).await {
                why = error;
                continue;
            }
            let (loaded, after) = channel::bounded(1);
            self.inputs.send(Input::Load(snapshot.height, loaded)).await.map_err(failed)?;
            self.after = after.recv().await.map_err(failed)?;
            self.position = Position { height: snapshot.height, block: None };
            log::info!("{} starts from the snapshot of block {}", snapshot.topic, snapshot.height);
            return Ok(());
        }
        Err(why)
    }

    /// Makes sure that its file is here.
    async fn find(&mut self, snapshot: &Snapshot) -> Result<(), Error> {
        let file = snapshot_file(self.dir, snapshot.height);
        let mut found = snapshot::is_whole(&file, snapshot).then_some(()).ok_or(Error::Gone);
        for _ in 0..SOURCES {
            if found.is_err() {
                found = self.fetch(snapshot, &file).await.inspect_err(|_| self.failures += 1);
            }
        }
        found
    }

    /// All parts come from one member, so that one who lies spoils only this attempt.
    async fn fetch(&self, snapshot: &Snapshot, file: &Path) -> Result<(), Error> {
        let draft = self.dir.join(FETCHED);
        let (mut out, mut bytes) = (File::create(&draft).map_err(failed)?, 0);
        for number in 0.. {
            let part = self.log.part(snapshot, number, self.failures).await?;
            out.write_all(&part).map_err(failed)?;
            bytes += part.len() as u64;
            let progress = format!("it fetches a snapshot: {bytes} of {} bytes", snapshot.bytes);
            self.shared.with(|it| it.report.reason = Some(progress));
            if part.len() < PART_BYTES_MIN || bytes >= snapshot.bytes {
                break;
            }
        }
        if !snapshot::is_whole(&draft, snapshot) {
            return Err(failed("a member has sent a wrong one"));
        }
        out.sync_all().and_then(|()| fs::rename(draft, file)).map_err(failed)
    }
}
