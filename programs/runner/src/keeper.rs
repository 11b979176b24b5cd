//! Compares our state with that of the other members, and tells the node how the space is.
//!
//! A beat after a change, some member writes a *mark*, and the first one counts. Each member then writes the root of its state
//! there. If more than a third of the weight has written one other root, an honest member is among them, and our space stops.
//! If more than two thirds have written ours, we tell the node that we hold the snapshot.

use std::cell::RefCell;
use std::path::Path;
use std::time::Duration;

use smol::Timer;
use smol::channel::{self, Sender};
use smol::future::FutureExt;

use crate::batch::Entry;
use crate::executor::{Answer, Input};
use crate::http::failed;
use crate::log::{Log, Outlook, Phase, Snapshot};
use crate::machine::MARK_MS_MIN;
use crate::progress::{Comparison, Progress, Shared};
use crate::snapshot::Root;
use crate::{database, snapshot};

const TICK_MS: u64 = 250;
/// The node hears of us after so many ticks at the latest.
const REPORT_TICKS: u64 = 20;

/// Looks after one space.
pub(crate) struct Keeper<'a, L> {
    pub log: &'a L,
    pub dir: &'a Path,
    pub calls: &'a Sender<(Entry, Answer)>,
    pub inputs: &'a Sender<Input>,
    pub shared: &'a Shared,
    pub outlook: RefCell<Outlook>,
}

impl<L: Log> Keeper<'_, L> {
    /// Runs until it is dropped.
    pub async fn run(self) {
        self.report().or(self.mark()).or(self.compare()).await;
    }

    async fn report(&self) {
        let mut told = None;
        for tick in 0_u64.. {
            let report = self.shared.with(|it| it.report());
            let news = Some((report.phase, report.agreement.clone()));
            if tick % REPORT_TICKS == 0 || news != told {
                if let Ok(outlook) = self.log.report(&report).await {
                    let agreed: Vec<u64> = outlook.snapshots.iter().map(|it| it.height).collect();
                    // It only takes room.
                    let _ = snapshot::delete_old(self.dir, &agreed);
                    told = news;
                    self.outlook.replace(outlook);
                }
            }
            sleep(TICK_MS).await;
        }
    }

    async fn mark(&self) {
        // Members wait for different times, so that mostly one of them writes.
        let lot = u64::from(getrandom::u32().unwrap_or_default() % 256);
        let (mut waited_ms, mut marked) = (0, None);
        loop {
            sleep(TICK_MS).await;
            let (is_due, last) = self.shared.with(|it| {
                (
                    it.has_changed && it.report.phase == Phase::Running,
                    it.comparisons.back().map(|it| it.height),
                )
            });
            waited_ms = if is_due && last == std::mem::replace(&mut marked, last) {
                waited_ms + TICK_MS
            } else {
                0
            };
            let beat_ms = self.outlook.borrow().beat_ms.max(MARK_MS_MIN);
            if waited_ms > beat_ms + beat_ms * lot / 1024
                && !self.outlook.borrow().voters.is_empty()
            {
                self.write(Entry::Mark).await;
                waited_ms = 0;
            }
        }
    }

    async fn compare(&self) {
        loop {
            sleep(TICK_MS).await;
            let unwritten = self.shared.with(|it| {
                it.comparisons
                    .iter()
                    .filter(|it| !it.is_written)
                    .find_map(|it| Some((it.height, it.own?)))
            });
            if let Some((height, root)) = unwritten {
                // A node that is no member cannot write, and compares all the same.
                self.write(Entry::Root(height, root)).await;
                self.shared.with(|it| it.at(height).map(|it| it.is_written = true));
            }
            if let Some(height) = self.shared.with(|it| self.difference(it)) {
                let noted = database::note_difference(self.dir, height)
                    .map_or("", |()| ", and is dropped at the next start");
                let why = format!(
                    "its state at block {height} differs from that of the other members{noted}"
                );
                // It may have ended already.
                let _ = self.inputs.send(Input::Stop(why)).await;
            }
            if let Some(snapshot) = self.shared.with(|it| self.confirmed(it)) {
                let kept = snapshot::confirm(self.dir, snapshot.height).map_err(failed);
                if let Err(error) = async {
                    kept?;
                    self.log.hold(&snapshot).await
                }
                .await
                {
                    log::warn!(
                        "{}: the snapshot of block {} does not count: {error}",
                        snapshot.topic,
                        snapshot.height
                    );
                }
            }
        }
    }

    /// The height of a mark at which we are outvoted.
    fn difference(&self, progress: &Progress) -> Option<u64> {
        let voters = &self.outlook.borrow().voters;
        let total: u64 = voters.values().sum();
        let outvotes = |it: &Comparison, root: &Root| {
            it.own.is_some_and(|own| own != *root) && 3 * it.weight_of(root, voters) > total
        };
        progress
            .comparisons
            .iter()
            .find(|it| it.roots.values().any(|root| outvotes(it, root)))
            .map(|it| it.height)
    }

    /// Takes a snapshot of ours whose root enough members have written.
    fn confirmed(&self, progress: &mut Progress) -> Option<Snapshot> {
        let outlook = self.outlook.borrow();
        let total = outlook.members_weight?;
        let is_shared = |it: &&mut Comparison| {
            it.own.is_some_and(|own| 3 * it.weight_of(&own, &outlook.voters) > 2 * total)
        };
        progress.comparisons.iter_mut().filter(is_shared).find_map(|it| it.snapshot.take())
    }

    /// Returns when it has run, or has failed.
    async fn write(&self, entry: Entry) {
        let (answer, answered) = channel::bounded(1);
        if self.calls.send((entry, answer)).await.is_ok() {
            async { _ = answered.recv().await }.or(sleep(MARK_MS_MIN * 12)).await;
        }
    }
}

async fn sleep(ms: u64) {
    Timer::after(Duration::from_millis(ms)).await;
}
