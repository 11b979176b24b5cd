//! Partitions that begin just when a voting step does, which is the worst moment to lose votes.

use hypernode_core::contract::event::Blame;
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::seal::Step;

use super::{Task, World};

/// A partition that the first message of a voting step triggers.
#[derive(Debug, Clone, Copy)]
pub(crate) struct VotePartition {
    /// The index of the fault in the plan.
    pub fault: usize,
    trigger: CutTrigger,
    /// Whether the partition begins only after the triggering message was sent.
    starts_after_send: bool,
    /// Whether connections across the partition are reset, and lose their frames in flight.
    resets_connections: bool,
    length_ms: u64,
    /// When the partition ends. `None` until it is triggered.
    until: Option<u64>,
}

/// The kind of message that triggers a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CutTrigger {
    Proposal,
    Prepare,
    Commit,
    Seal,
}

fn trigger_of(message: &PeerMessage) -> Option<CutTrigger> {
    if let PeerMessage::Seals { .. } = message {
        return Some(CutTrigger::Seal);
    }
    message.votes().first().map(|vote| match vote.step {
        Step::Propose => CutTrigger::Proposal,
        Step::Prepare => CutTrigger::Prepare,
        Step::Commit => CutTrigger::Commit,
    })
}

impl World {
    /// Makes the `VoteCut` fault with this index wait for its trigger.
    pub(super) fn arm_vote_partition(&mut self, index: usize) {
        let mut rng = World::rng_of(&self.plan[index]);
        let clock = self.participants.network.clock;
        let round = clock.round_ms();
        let lengths = [2_000, 20_000, 70_000, clock.slot_ms, 5 * clock.slot_ms, round];
        let steps =
            [CutTrigger::Proposal, CutTrigger::Prepare, CutTrigger::Commit, CutTrigger::Seal];
        let cut = VotePartition {
            fault: index,
            trigger: steps[rng.index(steps.len())],
            starts_after_send: rng.one_in(2),
            resets_connections: rng.one_in(2),
            length_ms: lengths[rng.index(lengths.len())],
            until: None,
        };
        self.vote_partitions.push(cut);
    }

    /// Ends the `VoteCut` fault with this index if its time is up, and heals its partition.
    pub(super) fn end_vote_partition(&mut self, index: usize) {
        let Some(at) = self.vote_partitions.iter().position(|cut| cut.fault == index) else {
            return;
        };
        let cut = self.vote_partitions[at];
        let ends_at = cut.until.unwrap_or(self.plan[index].until);
        if self.now < ends_at {
            return;
        }
        self.vote_partitions.remove(at);
        if cut.until.is_some() {
            self.heal_paths(&self.paths_cut_by(&self.plan[index]));
        }
    }

    /// Partitions the network if a cut waits for this message. It is called both before and after
    /// the message is sent.
    pub(super) fn trigger_vote_partition(&mut self, message: &PeerMessage, is_sent: bool) {
        let Some(trigger) = trigger_of(message) else { return };
        let waiting = self.vote_partitions.iter().position(|cut| {
            cut.until.is_none() && cut.trigger == trigger && cut.starts_after_send == is_sent
        });
        let Some(at) = waiting else { return };
        let cut = self.vote_partitions[at];
        let fault = self.plan[cut.fault];
        let until = (self.now + cut.length_ms).min(fault.until);
        self.vote_partitions[at].until = Some(until);
        self.trace.record_world_action(self.now, fault.host, "cut");
        self.cut_paths(&self.paths_cut_by(&fault));
        if cut.resets_connections {
            self.reset_paths(&self.paths_cut_by(&fault));
        }
        self.queue.add(until, Task::FaultEnds(cut.fault));
    }

    /// Resets all connections over these paths. Their frames in flight are lost.
    pub(super) fn reset_paths(&mut self, paths: &[(usize, usize)]) {
        for (from, to) in paths.iter().copied() {
            for peer in self.net.ends_on_path(from, to) {
                self.net.drop_frames(peer);
                self.queue.add(self.now, Task::ConnectionLost { peer, fault: Blame::None });
            }
        }
    }
}
