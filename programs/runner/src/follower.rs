//! Passes each sealed record from the node to the executor, exactly once. It loads a snapshot first
//! if the state is empty, or if the node has pruned records that the state needs.

use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant};

use hypernode_spaces::error::Error;
use hypernode_spaces::layout::snapshot_file;
use hypernode_spaces::phase::Phase;
use smol::Timer;
use smol::channel::{self, Sender};

use crate::download_pace::DownloadPace;
use crate::executor::ExecutorInput;
use crate::http::unavailable;
use crate::log::{ChainStreamItem, Log, News, Snapshot};
use crate::position::{self, AppliedPosition, ChainMatch};
use crate::progress::SharedProgress;
use crate::snapshot::{self, DOWNLOAD_FILE};

/// The pause before reconnecting to the node.
const RECONNECT_PAUSE: Duration = Duration::from_millis(200);
/// A shorter part ends the download of a snapshot, or a member could send it byte by byte.
const SNAPSHOT_PART_BYTES_MIN: usize = 32 * 1024;
/// How many members are asked for a snapshot in one attempt.
const SNAPSHOT_SOURCES_MAX: usize = 8;

/// Streams the sealed records of one topic to the executor.
pub(crate) struct LogFollower<'a, L> {
    pub log: &'a L,
    pub dir: &'a Path,
    pub executor_inputs: &'a Sender<ExecutorInput>,
    pub shared: &'a SharedProgress,
    /// The last record that was sent to the executor.
    pub position: AppliedPosition,
    /// How many snapshot downloads have failed. It selects the member that is asked next.
    pub failed_downloads: usize,
    /// The pause when no snapshot can be had, or the node is behind. Simulations make none.
    pub retry_pause: Duration,
}

impl<L: Log> LogFollower<'_, L> {
    /// Follows the topic until the future is dropped, and reconnects after each failure.
    pub(crate) async fn run(mut self, topic: &str) {
        let mut last_error = None;
        loop {
            last_error = Some(self.connect(topic, last_error).await);
            Timer::after(RECONNECT_PAUSE).await;
        }
    }

    /// Makes one attempt to follow the topic, and returns the error that ends it. `last_error` has
    /// ended the previous attempt.
    pub(crate) async fn connect(&mut self, topic: &str, last_error: Option<Error>) -> Error {
        let needs_snapshot = last_error == Some(Error::Gone);
        let starts_empty = self.position.after.is_none() && last_error.is_none();
        let mut restored = Ok(());
        if needs_snapshot || starts_empty {
            restored = self.restore_snapshot(needs_snapshot).await;
        }
        if needs_snapshot && let Err(error) = restored {
            let reason = format!("old calls have gone, and it has no snapshot yet: {error}");
            self.report_waiting(topic, &reason);
            Timer::after(self.retry_pause).await;
        }
        let error = match self.check_state_matches_chain().await {
            Ok(()) => self.follow(topic, last_error.is_some()).await,
            Err(error) => error,
        };
        match &error {
            Error::Gone => {}
            Error::Stopped(why) => {
                _ = self.executor_inputs.send(ExecutorInput::Stop(why.clone())).await
            }
            error => self.report_waiting(topic, &error.to_string()),
        }
        error
    }

    async fn follow(&mut self, topic: &str, mut has_waited: bool) -> Error {
        // Sending fails only if the executor has ended, and then this task is dropped too.
        let _ = self.executor_inputs.send(ExecutorInput::NewStream).await;
        let from = self.position.after.clone();
        let mut announced: Option<(u64, String)> = None;
        let deliver = async |delivery: ChainStreamItem| {
            match &delivery {
                ChainStreamItem::Block { height, hash } => {
                    announced = Some((*height, hash.clone()))
                }
                ChainStreamItem::News(News::Record(record)) => {
                    let block = match &announced {
                        Some((height, hash)) if *height == record.height => Some(hash.clone()),
                        _ => None,
                    };
                    let after = Some(record.id.clone());
                    self.position = AppliedPosition { after, height: record.height, block };
                }
                ChainStreamItem::Switch(_) | ChainStreamItem::News(News::Through(_)) => {}
            }
            if has_waited {
                has_waited = false;
                log::info!("{topic} goes on");
            }
            let _ = self.executor_inputs.send(ExecutorInput::Delivery(delivery)).await;
        };
        self.log.follow_chain(topic, from.as_deref(), deliver).await
    }

    /// Fails unless the state belongs to the chain that the node has now.
    async fn check_state_matches_chain(&self) -> Result<(), Error> {
        if self.position.after.is_none() {
            return Ok(());
        }
        let own = self.position.height;
        let on_behind = |height| {
            self.shared.with(|progress| {
                progress.node_behind_reason = Some(node_behind_reason(own, height));
                progress.caught_up_height = None;
                progress.report.phase = Phase::Starting;
                progress.report.reason = Some(node_behind_reason(own, height));
            })
        };
        match self.position.compare_with_chain(self.log, on_behind).await? {
            ChainMatch::SameChain => {
                self.shared.with(|progress| progress.node_behind_reason = None);
                Ok(())
            }
            ChainMatch::NodeIsBehind(height) => {
                self.executor_inputs
                    .send(ExecutorInput::NodeIsBehind)
                    .await
                    .map_err(unavailable)?;
                Timer::after(self.retry_pause).await;
                Err(unavailable(node_behind_reason(own, height)))
            }
            ChainMatch::OtherChain => {
                let outlook =
                    self.log.report(&self.shared.with(|progress| progress.report())).await?;
                let agreed: Vec<u64> =
                    outlook.snapshots.iter().map(|snapshot| snapshot.height).collect();
                position::discard_state(self.dir, &agreed).map_err(unavailable)?;
                Err(Error::Stopped(format!(
                    "its state is of a block {own} that the network no longer has, and is rebuilt from the chain at the next start"
                )))
            }
        }
    }

    fn report_waiting(&self, topic: &str, why: &str) {
        let previous = self.shared.with(|progress| {
            progress.report.phase = Phase::Starting;
            progress.report.reason.replace(why.to_owned())
        });
        if previous.as_deref() != Some(why) {
            log::warn!("{topic} waits: {why}");
        }
    }

    /// Replaces the state with the newest agreed snapshot that is on disk or can be downloaded.
    /// Unless it `is_needed`, a slow download is given up, and the old calls are run instead.
    async fn restore_snapshot(&mut self, is_needed: bool) -> Result<(), Error> {
        let report = self.shared.with(|progress| progress.report());
        let mut why = unavailable("too few members hold one");
        let outlook = self.log.report(&report).await?;
        for snapshot in outlook.snapshots.iter().filter(|snapshot| snapshot.height > report.height)
        {
            if let Err(error) = self.ensure_downloaded(snapshot, is_needed).await {
                why = error;
                continue;
            }
            let (loaded, after) = channel::bounded(1);
            self.executor_inputs
                .send(ExecutorInput::LoadSnapshot(snapshot.height, loaded))
                .await
                .map_err(unavailable)?;
            let after = after.recv().await.map_err(unavailable)?;
            self.position = AppliedPosition { after, height: snapshot.height, block: None };
            log::info!("{} starts from the snapshot of block {}", snapshot.topic, snapshot.height);
            return Ok(());
        }
        Err(why)
    }

    /// Downloads a snapshot, unless an intact copy is on disk.
    async fn ensure_downloaded(
        &mut self,
        snapshot: &Snapshot,
        is_needed: bool,
    ) -> Result<(), Error> {
        let file = snapshot_file(self.dir, snapshot.height);
        if snapshot::is_intact(&file, snapshot) {
            return Ok(());
        }
        let mut pace = DownloadPace::new();
        let mut last_error = Error::Gone;
        loop {
            for _ in 0..SNAPSHOT_SOURCES_MAX {
                match self.download(snapshot, &file, &mut pace).await {
                    Ok(()) => return Ok(()),
                    Err(error) => last_error = error,
                }
                self.failed_downloads += 1;
            }
            if !is_needed || !pace.lower_after_pass() {
                return Err(last_error);
            }
        }
    }

    /// Downloads all parts from one member, so that a dishonest one spoils only this attempt.
    #[allow(clippy::disallowed_methods, reason = "the time decides only which member is asked")]
    async fn download(
        &self,
        snapshot: &Snapshot,
        file: &Path,
        pace: &mut DownloadPace,
    ) -> Result<(), Error> {
        let draft = self.dir.join(DOWNLOAD_FILE);
        let begun = Instant::now();
        let mut out = File::create(&draft).map_err(unavailable)?;
        let mut bytes = 0;
        for number in 0.. {
            let part = self.log.part(snapshot, number, self.failed_downloads).await?;
            out.write_all(&part).map_err(unavailable)?;
            bytes += part.len() as u64;
            let reason = format!("it fetches a snapshot: {bytes} of {} bytes", snapshot.bytes);
            self.shared.with(|progress| progress.report.reason = Some(reason));
            if part.len() < SNAPSHOT_PART_BYTES_MIN || bytes >= snapshot.bytes {
                break;
            }
            if !pace.accepts(bytes, begun.elapsed()) {
                return Err(unavailable("a member sends it too slowly"));
            }
        }
        if !snapshot::is_intact(&draft, snapshot) {
            return Err(unavailable("a member has sent a wrong one"));
        }
        out.sync_all().and_then(|()| fs::rename(draft, file)).map_err(unavailable)
    }
}

fn node_behind_reason(own: u64, height: u64) -> String {
    format!(
        "the key space has run block {own}, but the node has final blocks only up to {height}; it \
         answers nothing until the node has caught up, or the network seals again"
    )
}
