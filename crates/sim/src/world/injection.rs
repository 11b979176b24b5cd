//! Starts and ends the faults of a plan.

use hypernode_core::contract::event::{Blame, PeerId};
use hypernode_core::node::Node;
use hypernode_core::types::hash::hash;
use hypernode_core::types::rng::Rng;

use super::{Task, World};
use crate::disk::DiskError;
use crate::faults::{Fault, FaultKind};
use crate::host::{CrashTrigger, ScheduledCrash};
use crate::network::{CUT_TIMEOUT_MS, other_end};
use crate::queue::NEVER;

/// How long after healing the operators first look at the network.
const OPERATOR_DELAY_MS: u64 = 10_000;
/// A host that holds a better chain must switch to it within this time.
const TIP_SWITCH_DEADLINE_MS: u64 = 10_000;

impl World {
    /// Puts the faults of the plan into the queue.
    pub(super) fn schedule_faults(&mut self) {
        for (index, fault) in self.plan.iter().enumerate() {
            self.queue.add(fault.at, Task::FaultStarts(index));
            self.queue.add(fault.until, Task::FaultEnds(index));
        }
    }

    /// The generator for a fault's random choices, which is independent of all other faults.
    pub(super) fn rng_of(fault: &Fault) -> Rng {
        Rng::new(&hash("fault", &[&fault.seed.to_be_bytes()]))
    }

    pub(super) fn start_fault(&mut self, index: usize) {
        let fault = self.plan[index];
        self.trace.record_world_action(self.now, fault.host, fault.kind.name());
        let amount = fault.amount.unsigned_abs();
        let host = &mut self.hosts[fault.host];
        match fault.kind {
            FaultKind::Loss => self.net.impairments[fault.host].loss_per_mille += amount,
            FaultKind::Delay => self.net.impairments[fault.host].delay_ms += amount,
            FaultKind::Duplicate => self.net.impairments[fault.host].duplicates_per_mille += amount,
            FaultKind::Slow => self.net.impairments[fault.host].rate = amount,
            FaultKind::Partition | FaultKind::OneWay => self.cut_paths(&self.paths_cut_by(&fault)),
            FaultKind::VoteCut => self.arm_vote_partition(index),
            FaultKind::VoteCrash => self.arm_vote_crash(index),
            FaultKind::Crash => host.crash = Some(draw_crash(&fault)),
            FaultKind::Restore => {
                host.disk.back_up();
                host.crash = Some(draw_crash(&fault));
            }
            FaultKind::Skew | FaultKind::Step => self.step_clock(fault.host, fault.amount),
            FaultKind::Ahead => {
                let ms = i64::try_from(amount).expect("hours");
                self.step_clock(fault.host, ms);
            }
            FaultKind::FullDisk => host.disk.full = true,
            FaultKind::Late => host.should_run = false,
            FaultKind::TwoBlocks
            | FaultKind::Withhold
            | FaultKind::BadBlock
            | FaultKind::Lie
            | FaultKind::Byzantine
            | FaultKind::Stranger => {
                if let Some(wrapper) = &mut host.byzantine {
                    wrapper.start_misbehaving(fault.kind);
                }
                self.queue.add(self.now, Task::SendUnsolicited(fault.host));
                self.restrain_byzantine_hosts();
            }
        }
    }

    pub(super) fn end_fault(&mut self, index: usize) {
        let fault = self.plan[index];
        let amount = fault.amount.unsigned_abs();
        let impairments = &mut self.net.impairments[fault.host];
        match fault.kind {
            FaultKind::Loss => impairments.loss_per_mille -= amount,
            FaultKind::Delay => impairments.delay_ms -= amount,
            FaultKind::Duplicate => impairments.duplicates_per_mille -= amount,
            FaultKind::Slow => {
                impairments.rate = 0;
                // The backlog of a slow link would take days to drain, so such connections are
                // closed.
                for peer in self.net.congested_connections(fault.host, self.now) {
                    self.on_connection_lost(peer, Blame::None);
                }
            }
            FaultKind::Partition | FaultKind::OneWay => self.heal_paths(&self.paths_cut_by(&fault)),
            FaultKind::VoteCut => self.end_vote_partition(index),
            FaultKind::VoteCrash => self.disarm_vote_crash(index),
            // A crash has its own expiry, and clocks are corrected when the network heals.
            FaultKind::Crash | FaultKind::Restore | FaultKind::Skew | FaultKind::Step => {}
            FaultKind::Ahead => self.correct_clock(fault.host),
            FaultKind::FullDisk => self.hosts[fault.host].disk.full = false,
            FaultKind::Late => self.start_at(fault.host, self.now),
            FaultKind::TwoBlocks
            | FaultKind::Withhold
            | FaultKind::BadBlock
            | FaultKind::Lie
            | FaultKind::Byzantine
            | FaultKind::Stranger => {
                if let Some(wrapper) = &mut self.hosts[fault.host].byzantine {
                    wrapper.stop_misbehaving(fault.kind);
                }
            }
        }
    }

    pub(super) fn cut_paths(&mut self, paths: &[(usize, usize)]) {
        for (from, to) in paths.iter().copied() {
            self.net.cut(from, to);
            self.schedule_timeouts(from, to);
        }
    }

    pub(super) fn heal_paths(&mut self, paths: &[(usize, usize)]) {
        for (from, to) in paths.iter().copied() {
            for (peer, frames) in self.net.heal(from, to) {
                for frame in &frames {
                    self.transmit(peer, frame);
                }
            }
        }
    }

    /// The paths that a fault cuts, as ordered pairs of hosts.
    pub(super) fn paths_cut_by(&self, fault: &Fault) -> Vec<(usize, usize)> {
        let mut rng = World::rng_of(fault);
        let hosts = self.hosts.len();
        if matches!(fault.kind, FaultKind::Partition | FaultKind::VoteCut) {
            let sides: Vec<usize> = (0..hosts).map(|_| usize::from(rng.one_in(2))).collect();
            return paths_across(&sides);
        }
        let drawn_target = rng.index(hosts);
        let cuts_all_paths = fault.amount == 0;
        let targets = (0..hosts).filter(|to| cuts_all_paths || *to == drawn_target);
        targets.filter(|to| *to != fault.host).map(|to| (fault.host, to)).collect()
    }

    fn schedule_timeouts(&mut self, from: usize, to: usize) {
        for peer in self.net.ends_on_path(from, to) {
            let wait = CUT_TIMEOUT_MS + self.rng.below(CUT_TIMEOUT_MS);
            self.queue.add(self.now + wait, Task::TimeOut { peer });
        }
    }

    pub(crate) fn step_clock(&mut self, index: usize, ms: i64) {
        self.hosts[index].clock.step_wall_clock(ms);
        self.hosts[index].record_clock_step(self.now, ms);
    }

    fn correct_clock(&mut self, index: usize) {
        if let Some(ms) = self.hosts[index].clock.correct(&mut self.rng) {
            self.trace.record_world_action(self.now, index, "clock");
            self.hosts[index].record_clock_step(self.now, ms);
        }
    }

    /// Ends the faulty phase: corrects all clocks, starts all hosts, and records the messages that
    /// must reach the chain.
    pub(super) fn end_fault_phase(&mut self) {
        let round = self.round();
        self.checks.record_expected_messages(&self.hosts, round.unwrap_or_default());
        for index in 0..self.hosts.len() {
            self.correct_clock(index);
            self.hosts[index].crash = None;
            self.start_at(index, self.now);
        }
        // On a public network, that is the job of the keepers of the restart keys.
        if self.participants.network.restart_keys().is_empty() {
            self.queue.add(self.now + OPERATOR_DELAY_MS, Task::RecoverByOperators);
        }
    }

    /// Ends a host's process and all its connections. `power` says whether the cause is a power
    /// cut.
    pub(crate) fn kill(&mut self, index: usize, power: bool) {
        self.record_member_down(index, false);
        self.hosts[index].supervisor = None;
        self.queue.set_timer(index, NEVER);
        self.end_incarnation(index, power);
        if power {
            self.lose_some_unflushed_batches(index);
        }
    }

    /// Ends the current incarnation of a host's node, and closes its connections.
    fn end_incarnation(&mut self, index: usize, power: bool) {
        let now = self.now;
        self.hosts[index].incarnation += 1;
        self.hosts[index].processor.reset();
        for peer in self.net.connections(index) {
            // If only the process dies, the kernel may still send what it has buffered.
            let lose = power || self.rng.one_in(2);
            let told = self.net.close(peer, now, lose);
            let at = if power { now + CUT_TIMEOUT_MS } else { told };
            self.queue.add(at, Task::ConnectionLost { peer: other_end(peer), fault: Blame::None });
        }
        self.end_relayed_connections(index, power);
        if power {
            self.nat_holes.close_all_at(self.hosts[index].endpoint);
        }
    }

    pub(super) fn crash(&mut self, index: usize, crash: ScheduledCrash) {
        self.trace.record_world_action(self.now, index, "crash");
        self.kill(index, crash.power);
        if crash.restore {
            self.hosts[index].disk.restore();
        }
        self.start_at(index, self.now + crash.down_ms);
    }

    /// Drops the node and its connections after a failed write. The process keeps running, and its
    /// supervisor decides when to reopen the node.
    pub(super) fn on_disk_write_failed(&mut self, index: usize, error: DiskError) {
        self.trace.record_world_action(self.now, index, "barrier");
        self.record_member_down(index, false);
        self.end_incarnation(index, false);
        let host = &mut self.hosts[index];
        let now = host.clock.now(self.now).mono;
        let Some(supervisor) = &mut host.supervisor else { return };
        match error {
            DiskError::Conflict => supervisor.refused(now, error),
            DiskError::Full => supervisor.failed(now, error),
        }
    }

    /// Lets a Byzantine host or a stranger send an unsolicited message, and schedules the next one.
    pub(super) fn send_unsolicited(&mut self, index: usize) {
        let now = self.hosts[index].clock.now(self.now);
        let Some(mut wrapper) = self.hosts[index].byzantine.take() else { return };
        if wrapper.is_behaving() {
            self.hosts[index].byzantine = Some(wrapper);
            return;
        }
        let mut outputs = Vec::new();
        if let Some(node) = self.hosts[index].node() {
            let ready = self.ready_peers(index);
            outputs =
                wrapper.send_unsolicited(node.status(now).tip.point, ready, &self.host_view(index));
        }
        self.hosts[index].byzantine = Some(wrapper);
        self.apply_outputs(index, outputs);
        self.set_timer(index);
        let slot = self.participants.network.clock.slot_ms;
        let next_send_at = self.now + slot / 2 + self.rng.below(slot);
        self.queue.add(next_send_at, Task::SendUnsolicited(index));
    }

    /// The peers of a host that have proven who they are.
    pub(super) fn ready_peers(&self, index: usize) -> Vec<PeerId> {
        self.hosts[index].node().map(Node::ready_peers).unwrap_or_default()
    }

    /// Lets a colluding host send its part of a fork attack.
    pub(super) fn send_fork_attack(&mut self, index: usize) {
        let ready = self.ready_peers(index);
        let Some(mut wrapper) = self.hosts[index].byzantine.take() else { return };
        let outputs = wrapper.send_fork_attack(&ready, &self.host_view(index));
        self.hosts[index].byzantine = Some(wrapper);
        self.apply_outputs(index, outputs);
        self.set_timer(index);
    }

    /// Checks periodically that each honest node stays within its limits and follows its best
    /// chain.
    pub(super) fn check_limits_and_tips(&mut self) {
        for index in 0..self.hosts.len() {
            let host = &self.hosts[index];
            if !host.honest {
                continue;
            }
            let Some(node) = host.node() else { continue };
            let status = node.status(host.clock.now(self.now));
            self.checks.check_limits(self.now, index, &status);
            if self.checks.find_better_tip(index, host, self.now).is_some() {
                let than = self.checks.tips[index];
                let task = Task::CheckTipSwitched { process: self.current_process(index), than };
                self.queue.add(self.now + TIP_SWITCH_DEADLINE_MS, task);
            }
        }
        let next_check_at = self.now + self.participants.network.clock.slot_ms / 3;
        self.queue.add(next_check_at, Task::Inspect);
    }
}

/// Draws the details of the crash that a fault causes.
fn draw_crash(fault: &Fault) -> ScheduledCrash {
    let mut rng = World::rng_of(fault);
    let restore = fault.kind == FaultKind::Restore;
    let moments = [CrashTrigger::Forging, CrashTrigger::Voting, CrashTrigger::Any];
    let trigger = moments[rng.index(moments.len())];
    ScheduledCrash {
        trigger: if restore { CrashTrigger::Forging } else { trigger },
        // A backup is restored only after the block was sent. Other crashes come within the event
        // or soon after it.
        outputs_left: if restore { 12 + rng.below(40) } else { rng.below(8) },
        until: fault.until,
        down_ms: fault.amount.unsigned_abs(),
        power: rng.one_in(3),
        restore,
    }
}

/// All ordered pairs of hosts that are on different sides.
pub(super) fn paths_across(sides: &[usize]) -> Vec<(usize, usize)> {
    let pairs = (0..sides.len()).flat_map(|from| (0..sides.len()).map(move |to| (from, to)));
    pairs.filter(|(from, to)| sides[*from] != sides[*to]).collect()
}
