//! The status of a key space that its threads share.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};

use hypernode_http::signal::Signal;
use hypernode_spaces::encoding::{StateRoot, hex};
use hypernode_spaces::error::Error;
use hypernode_spaces::phase::Phase;

use crate::log::{Agreement, Report, Snapshot};

/// For how many marks we collect roots. A slow member writes its root after later marks.
const ROOT_COMPARISONS_MAX: usize = 4;

#[derive(Clone, Default)]
pub(crate) struct SharedProgress(Arc<Mutex<Progress>>);

#[derive(Default)]
pub(crate) struct Progress {
    pub report: Report,
    /// Why the space has stopped.
    pub stopped: Option<String>,
    /// Set while the node is behind the state: the reason with which all requests then fail.
    pub node_behind_reason: Option<String>,
    /// Set when the voters have been silent for seconds, until they answer again: the reason.
    pub quorum_loss: Option<Error>,
    /// Whether records that are written now will run by the rules of the switch.
    pub has_switched_rules: bool,
    /// Whether a call has come since the last mark.
    pub has_calls_since_mark: bool,
    /// All records up to this height have run.
    pub caught_up_height: Option<u64>,
    /// The roots at the most recent marks, oldest first. Invariant: at most `ROOT_COMPARISONS_MAX`.
    pub comparisons: VecDeque<RootComparison>,
    change_signal: Signal,
}

/// The state roots that the members have computed at one mark.
#[derive(Default)]
pub(crate) struct RootComparison {
    pub height: u64,
    /// Our own root, once it is computed.
    pub own_root: Option<StateRoot>,
    pub is_own_root_published: bool,
    /// Our snapshot at this mark, until we announce it to the node.
    pub snapshot: Option<Snapshot>,
    /// The first root that each member has written for this mark, by public key.
    pub roots_by_member: BTreeMap<String, StateRoot>,
}

impl SharedProgress {
    /// Runs `work` while holding the lock. That counts as a change.
    pub(crate) fn with<T>(&self, work: impl FnOnce(&mut Progress) -> T) -> T {
        self.with_quietly(|progress| {
            progress.change_signal.notify_all();
            work(progress)
        })
    }

    /// A future that completes at the first change after this call.
    pub(crate) fn next_change(&self) -> impl Future<Output = ()> + use<> {
        self.with_quietly(|progress| progress.change_signal.next())
    }

    /// Like [`Self::with`], for those who wait for changes, and must not wake themselves.
    pub(crate) fn with_quietly<T>(&self, work: impl FnOnce(&mut Progress) -> T) -> T {
        work(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Progress {
    /// Starts to collect roots for the mark at `height`, and forgets the oldest mark if needed.
    pub(crate) fn start_comparison(&mut self, height: u64) {
        self.comparisons.push_back(RootComparison { height, ..RootComparison::default() });
        if self.comparisons.len() > ROOT_COMPARISONS_MAX {
            self.comparisons.pop_front();
        }
    }

    pub(crate) fn comparison_at(&mut self, height: u64) -> Option<&mut RootComparison> {
        self.comparisons.iter_mut().find(|comparison| comparison.height == height)
    }

    pub(crate) fn report(&self) -> Report {
        let published =
            self.comparisons.iter().filter(|comparison| comparison.is_own_root_published);
        let agreement = published.rev().find_map(RootComparison::agreement);
        match self.stopped.clone() {
            None => Report { agreement, ..self.report.clone() },
            reason => Report { agreement, reason, phase: Phase::Stopped, ..self.report.clone() },
        }
    }
}

impl RootComparison {
    /// Which members have written our root, and which another. `None` until we have a root.
    fn agreement(&self) -> Option<Agreement> {
        let own = self.own_root?;
        let mut same = Vec::new();
        let mut other = Vec::new();
        for (member, root) in &self.roots_by_member {
            if *root == own {
                same.push(member.clone());
            } else {
                other.push(member.clone());
            }
        }
        Some(Agreement { height: self.height, root: hex(&own), same, other })
    }

    /// The weight of the voters that have written a root.
    pub(crate) fn weight_of(&self, root: &StateRoot, voters: &BTreeMap<String, u64>) -> u64 {
        voters
            .iter()
            .filter(|(key, _)| self.roots_by_member.get(*key) == Some(root))
            .map(|(_, weight)| weight)
            .sum()
    }
}
