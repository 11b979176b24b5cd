//! The status of a key space that its threads share.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};

use crate::encoding::{Root, hex};
use crate::log::{Agreement, Phase, Report, Snapshot};

/// For how many marks we collect roots. A slow member writes its root after later marks.
const COMPARISONS_MAX: usize = 4;

#[derive(Clone, Default)]
pub(crate) struct SharedProgress(Arc<Mutex<Progress>>);

#[derive(Default)]
pub(crate) struct Progress {
    pub report: Report,
    /// Why the space has stopped.
    pub stopped: Option<String>,
    /// Set while the node is behind the state: the reason with which all requests then fail.
    pub waits_for_node: Option<String>,
    /// Whether records that are written now will run by the rules of the switch.
    pub knows_switch: bool,
    /// Whether a call has come since the last mark.
    pub has_changed: bool,
    /// All records up to this height have run.
    pub caught_up_to: Option<u64>,
    /// The roots at the most recent marks, oldest first. Invariant: at most `COMPARISONS_MAX`.
    pub comparisons: VecDeque<Comparison>,
}

/// The state roots that the members have computed at one mark.
#[derive(Default)]
pub(crate) struct Comparison {
    pub height: u64,
    /// Our own root, once it is computed.
    pub own_root: Option<Root>,
    pub is_root_written: bool,
    /// Our snapshot at this mark, until we announce it to the node.
    pub snapshot: Option<Snapshot>,
    /// The first root that each member has written for this mark, by public key.
    pub roots: BTreeMap<String, Root>,
}

impl SharedProgress {
    /// Runs `work` while holding the lock.
    pub(crate) fn with<T>(&self, work: impl FnOnce(&mut Progress) -> T) -> T {
        work(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Progress {
    /// Starts to collect roots for the mark at `height`, and forgets the oldest mark if needed.
    pub(crate) fn start_comparison(&mut self, height: u64) {
        self.comparisons.push_back(Comparison { height, ..Comparison::default() });
        if self.comparisons.len() > COMPARISONS_MAX {
            self.comparisons.pop_front();
        }
    }

    pub(crate) fn comparison_at(&mut self, height: u64) -> Option<&mut Comparison> {
        self.comparisons.iter_mut().find(|it| it.height == height)
    }

    pub(crate) fn report(&self) -> Report {
        let agreement =
            self.comparisons.iter().rev().filter(|it| it.is_root_written).find_map(|it| {
                let own = it.own_root?;
                let who = |is_same: bool| {
                    let members = it.roots.iter().filter(|(_, root)| (**root == own) == is_same);
                    members.map(|it| it.0.clone()).collect()
                };
                Some(Agreement {
                    height: it.height,
                    root: hex(&own),
                    same: who(true),
                    other: who(false),
                })
            });
        match self.stopped.clone() {
            None => Report { agreement, ..self.report.clone() },
            reason => Report { agreement, reason, phase: Phase::Stopped, ..self.report.clone() },
        }
    }
}

impl Comparison {
    /// The weight of the voters that have written a root.
    pub(crate) fn weight_of(&self, root: &Root, voters: &BTreeMap<String, u64>) -> u64 {
        voters.iter().filter(|(key, _)| self.roots.get(*key) == Some(root)).map(|it| it.1).sum()
    }
}
