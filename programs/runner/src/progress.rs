//! What the threads of a space tell each other about how far it has come.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};

use crate::log::{Agreement, Phase, Report, Snapshot};
use crate::snapshot::{self, Root};

/// A slow member writes its root after later marks.
const COMPARISONS_MAX: usize = 4;

/// Copies share it.
#[derive(Clone, Default)]
pub(crate) struct Shared(Arc<Mutex<Progress>>);

#[derive(Default)]
pub(crate) struct Progress {
    pub report: Report,
    /// Why the space has stopped.
    pub stopped: Option<String>,
    /// Why it answers nothing at present: its node is lower than its state.
    pub waits_for_node: Option<String>,
    /// Whether records that are written now will run by the rules of the switch.
    pub is_switched: bool,
    /// Whether a call has come since the last mark.
    pub has_changed: bool,
    /// All records up to this height have run.
    pub through: Option<u64>,
    /// The oldest first.
    pub comparisons: VecDeque<Comparison>,
}

/// The roots at one mark.
#[derive(Default)]
pub(crate) struct Comparison {
    pub height: u64,
    /// Ours, once it is computed, and whether it is written.
    pub own: Option<Root>,
    pub is_written: bool,
    /// Our snapshot there, until the node is told.
    pub snapshot: Option<Snapshot>,
    /// The first that each member has written.
    pub roots: BTreeMap<String, Root>,
}

impl Shared {
    /// Looks at it, or changes it.
    pub fn with<T>(&self, work: impl FnOnce(&mut Progress) -> T) -> T {
        work(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Progress {
    /// Our root at a mark is being computed.
    pub fn compare(&mut self, height: u64) {
        self.comparisons.push_back(Comparison { height, ..Comparison::default() });
        if self.comparisons.len() > COMPARISONS_MAX {
            self.comparisons.pop_front();
        }
    }

    pub fn at(&mut self, height: u64) -> Option<&mut Comparison> {
        self.comparisons.iter_mut().find(|it| it.height == height)
    }

    pub fn report(&self) -> Report {
        let agreement = self.comparisons.iter().rev().filter(|it| it.is_written).find_map(|it| {
            let own = it.own?;
            let who = |is_same: bool| {
                it.roots
                    .iter()
                    .filter(|(_, root)| (**root == own) == is_same)
                    .map(|it| it.0.clone())
                    .collect()
            };
            Some(Agreement {
                height: it.height,
                root: snapshot::hex(&own),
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
    pub fn weight_of(&self, root: &Root, voters: &BTreeMap<String, u64>) -> u64 {
        voters.iter().filter(|(key, _)| self.roots.get(*key) == Some(root)).map(|it| it.1).sum()
    }
}
