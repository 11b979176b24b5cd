//! Compares our state root with the other members', and reports our status to the node.
//!
//! A beat after a change, some member writes a *mark*, and the first one counts. Each member then
//! writes the root of its state there. If more than a third of the weight has written one other
//! root, an honest member is among them, and our space stops. If more than two thirds have written
//! ours, we tell the node that we hold the snapshot.
//!
//! A space that has stopped is rebuilt at its next start. If it then differs again at the same
//! mark, it stays stopped.
//!
//! Heights that follow from the beats could not replace the marks. The members can change the
//! length of a beat by vote, and a member that runs old calls again does not know what it was then.

use std::cell::RefCell;
use std::path::Path;
use std::time::Duration;

use hypernode_spaces::batch::Entry;
use hypernode_spaces::phase::Phase;
use smol::Timer;
use smol::channel::{self, Sender};
use smol::future::FutureExt;

use crate::executor::{ExecutorInput, ReplySender};
use crate::http::unavailable;
use crate::log::{Log, Outlook, Snapshot};
use crate::machine::ROOT_REQUEST_GAP_MS_MIN;
use crate::progress::{Progress, SharedProgress};
use crate::{database, snapshot};

/// The least time between two looks at the key space. One that does not change is not looked at.
const TICK_MS: u64 = 250;
/// The node gets a report this often even if nothing changes, which shows that we are alive.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// The background tasks of a key space that write marks, compare roots and report to the node.
pub(crate) struct StateChecker<'a, L> {
    pub log: &'a L,
    pub dir: &'a Path,
    pub calls: &'a Sender<(Entry, ReplySender)>,
    pub executor_inputs: &'a Sender<ExecutorInput>,
    pub shared: &'a SharedProgress,
    pub network_info: RefCell<Outlook>,
}

impl<L: Log> StateChecker<'_, L> {
    pub(crate) async fn run(self) {
        self.report_status().or(self.request_state_roots()).or(self.compare_roots()).await;
    }

    async fn report_status(&self) {
        let mut reported = None;
        let mut repeat = Timer::after(REPORT_INTERVAL);
        loop {
            let change = self.shared.next_change();
            let report = self.shared.with_quietly(|progress| progress.report());
            let status = Some((report.phase, report.agreement.clone()));
            if status != reported {
                let Ok(outlook) = self.log.report(&report).await else {
                    sleep(TICK_MS).await;
                    continue;
                };
                self.take_outlook(outlook);
                reported = status;
                repeat.set_after(REPORT_INTERVAL);
            }
            let changed = async {
                change.await;
                sleep(TICK_MS).await;
            };
            let repeated = async {
                (&mut repeat).await;
                reported = None;
            };
            repeated.or(changed).await;
        }
    }

    fn take_outlook(&self, outlook: Outlook) {
        let agreed: Vec<u64> = outlook.snapshots.iter().map(|snapshot| snapshot.height).collect();
        // A snapshot that cannot be deleted only wastes disk space.
        let _ = snapshot::delete_old(self.dir, &agreed);
        if outlook.voters != self.network_info.borrow().voters {
            // This counts as a change, so that the roots are compared again.
            self.shared.with(|_| ());
        }
        self.network_info.replace(outlook);
    }

    async fn request_state_roots(&self) {
        // Members wait for different times, so that usually only one of them writes the mark.
        let jitter = u64::from(getrandom::u32().unwrap_or_default() % 256);
        let mut waited_ms = 0;
        let mut previous_mark = None;
        loop {
            sleep(TICK_MS).await;
            let change = self.shared.next_change();
            let (needs_mark, latest_mark) = self.shared.with_quietly(|progress| {
                let needs_mark =
                    progress.has_calls_since_mark && progress.report.phase == Phase::Running;
                (needs_mark, progress.comparisons.back().map(|comparison| comparison.height))
            });
            if !needs_mark {
                waited_ms = 0;
            } else if latest_mark == previous_mark {
                waited_ms += TICK_MS;
            } else {
                previous_mark = latest_mark;
                waited_ms = 0;
            }
            let beat_ms = self.network_info.borrow().beat_ms.max(ROOT_REQUEST_GAP_MS_MIN);
            if waited_ms > beat_ms + beat_ms * jitter / 1024
                && !self.network_info.borrow().voters.is_empty()
            {
                self.write(Entry::Mark).await;
                waited_ms = 0;
            }
            if !needs_mark {
                change.await;
            }
        }
    }

    async fn compare_roots(&self) {
        loop {
            sleep(TICK_MS).await;
            let change = self.shared.next_change();
            let unwritten = self.shared.with_quietly(|progress| {
                let mut pending = progress
                    .comparisons
                    .iter()
                    .filter(|comparison| !comparison.is_own_root_published);
                pending.find_map(|comparison| Some((comparison.height, comparison.own_root?)))
            });
            if let Some((height, root)) = unwritten {
                // The write fails on a node that is not a member, which still compares the roots.
                self.write(Entry::Root(height, root)).await;
                self.shared.with(|progress| {
                    if let Some(comparison) = progress.comparison_at(height) {
                        comparison.is_own_root_published = true;
                    }
                });
            }
            if let Some(height) =
                self.shared.with_quietly(|progress| self.divergence_height(progress))
            {
                let noted = database::mark_diverged(self.dir, height)
                    .map_or("", |()| ", and is dropped at the next start");
                let why = format!(
                    "its state at block {height} differs from that of the other members{noted}"
                );
                // The executor may have ended already.
                let _ = self.executor_inputs.send(ExecutorInput::Stop(why)).await;
            }
            if let Some(snapshot) =
                self.shared.with_quietly(|progress| self.take_confirmed_snapshot(progress))
            {
                let announced = match snapshot::confirm(self.dir, snapshot.height) {
                    Ok(()) => self.log.hold(&snapshot).await,
                    Err(error) => Err(unavailable(error)),
                };
                if let Err(error) = announced {
                    let Snapshot { topic, height, .. } = snapshot;
                    log::warn!("{topic}: the snapshot of block {height} does not count: {error}");
                }
                // Another snapshot may be confirmed too.
                continue;
            }
            change.await;
        }
    }

    /// The height of a mark at which more than a third of the weight agrees on another root.
    fn divergence_height(&self, progress: &Progress) -> Option<u64> {
        let voters = &self.network_info.borrow().voters;
        let total: u64 = voters.values().sum();
        let diverged = progress.comparisons.iter().find(|comparison| {
            let Some(own) = comparison.own_root else { return false };
            let mut roots = comparison.roots_by_member.values();
            roots.any(|root| *root != own && 3 * comparison.weight_of(root, voters) > total)
        })?;
        Some(diverged.height)
    }

    /// Removes and returns a snapshot of ours whose root over two thirds of the weight share.
    fn take_confirmed_snapshot(&self, progress: &mut Progress) -> Option<Snapshot> {
        let outlook = self.network_info.borrow();
        let total = outlook.members_weight?;
        for comparison in &mut progress.comparisons {
            if let Some(own) = comparison.own_root
                && 3 * comparison.weight_of(&own, &outlook.voters) > 2 * total
                && let Some(snapshot) = comparison.snapshot.take()
            {
                return Some(snapshot);
            }
        }
        None
    }

    /// Writes an entry, and waits until it has run, has failed, or a minute has passed.
    async fn write(&self, entry: Entry) {
        let (answer, answered) = channel::bounded(1);
        if self.calls.send((entry, answer)).await.is_ok() {
            async { _ = answered.recv().await }.or(sleep(ROOT_REQUEST_GAP_MS_MIN * 12)).await;
        }
    }
}

async fn sleep(ms: u64) {
    Timer::after(Duration::from_millis(ms)).await;
}
