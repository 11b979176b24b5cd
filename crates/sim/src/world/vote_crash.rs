//! Several voters restart at once in the middle of a seal's voting, as after a power cut in their
//! region. They forget the votes of all others, so the survivors may be a view ahead of them.

use hypernode_core::contract::note::Note;
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::seal::Step;

use super::{Task, World};
use crate::host::{CrashTrigger, ScheduledCrash};
use crate::router::Router;

/// A `VoteCrash` fault that waits for its moment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct VoteCrash {
    /// The index of the fault in the plan.
    fault: usize,
    /// The view in which the hosts crash. All proposals of earlier views get lost.
    view: u32,
    /// The step whose first vote sets it off. With `None`, the first host that enters the view does.
    step: Option<Step>,
    delay_ms: u64,
}

impl World {
    /// Makes the `VoteCrash` fault with this index wait for its moment.
    pub(super) fn arm_vote_crash(&mut self, fault: usize) {
        let mut rng = World::rng_of(&self.plan[fault]).fork("moment");
        let moments = [
            (0, Some(Step::Prepare)),
            (0, Some(Step::Commit)),
            (1, None),
            (1, None),
            (1, Some(Step::Commit)),
            (2, None),
        ];
        let (view, step) = moments[rng.index(moments.len())];
        let delays_ms = [0, rng.below(100), rng.below(1_000)];
        let delay_ms = delays_ms[rng.index(delays_ms.len())];
        self.vote_crashes.push(VoteCrash { fault, view, step, delay_ms });
    }

    pub(super) fn disarm_vote_crash(&mut self, fault: usize) {
        self.vote_crashes.retain(|crash| crash.fault != fault);
    }

    /// Whether this is a proposal that gets lost, so that the view of the next crash is reached.
    pub(super) fn is_lost_before_crash(&self, message: &PeerMessage) -> bool {
        let PeerMessage::Proposal(proposal) = message else { return false };
        self.vote_crashes.first().is_some_and(|crash| proposal.vote.view < crash.view)
    }

    /// Sets the next crash off if it waits for this message.
    pub(super) fn trigger_crash_by_message(&mut self, message: &PeerMessage) {
        if let PeerMessage::Vote(vote) = message {
            self.trigger_crash(vote.view, Some(vote.step));
        }
    }

    /// Sets the next crash off if it waits for this note.
    pub(super) fn trigger_crash_by_note(&mut self, note: &Note) {
        if let Note::ViewEntered { view, .. } = note {
            self.trigger_crash(*view, None);
        }
    }

    fn trigger_crash(&mut self, view: u32, step: Option<Step>) {
        if self.vote_crashes.first().is_some_and(|crash| crash.view <= view && crash.step == step) {
            let VoteCrash { fault, delay_ms, .. } = self.vote_crashes.remove(0);
            self.queue.add(self.now + delay_ms, Task::CrashVoters(fault));
        }
    }

    /// Crashes all hosts, those behind closed ports, or a drawn part of them.
    pub(super) fn crash_voters(&mut self, fault: usize) {
        let fault = self.plan[fault];
        let mut rng = World::rng_of(&fault).fork("victims");
        let (open_percent, closed_percent) =
            [(100, 100), (0, 100), (0, 70), (50, 50)][rng.index(4)];
        let power = rng.one_in(2);

        for index in 0..self.participants.nodes {
            let host = &self.hosts[index];
            let percent = if host.router == Router::Open { open_percent } else { closed_percent };
            let down_ms = fault.amount.unsigned_abs() + rng.below(2_000);
            let is_drawn = rng.below(100) < percent;
            if is_drawn && host.node().is_some() && self.now < fault.until {
                let crash = ScheduledCrash {
                    trigger: CrashTrigger::Any,
                    outputs_left: 0,
                    until: fault.until,
                    down_ms,
                    power,
                    restore: false,
                };
                self.crash(index, crash);
            }
        }
    }
}
