//! What goes wrong in the world, and how it is put right again.

use hypernode_core::contract::event::{Fault as Breach, PeerId};
use hypernode_core::node::Node;
use hypernode_core::types::hash::hash;
use hypernode_core::types::rng::Rng;

use super::{Task, World};
use crate::disk::DiskError;
use crate::faults::{Fault, FaultKind};
use crate::host::{Crash, Moment};
use crate::network::{CUT_TIMEOUT_MS, other};
use crate::queue::NEVER;

/// How long after a fault a host may still be late because of it.
pub(super) const AFTERMATH_MS: u64 = 180_000;
/// Operators look at the healed network so much later.
const OPERATORS_MS: u64 = 10_000;
/// A better chain that is held must be followed within this.
const FOLLOW_MS: u64 = 10_000;

fn count(amount: i64) -> u64 {
    amount.unsigned_abs()
}

impl World {
    /// Puts the faults of the plan into the queue.
    pub(super) fn expect_faults(&mut self) {
        for (index, fault) in self.plan.iter().enumerate() {
            self.queue.add(fault.at, Task::FaultStarts(index));
            self.queue.add(fault.until, Task::FaultEnds(index));
        }
    }

    /// The random choices of a fault, which another fault does not move.
    pub(super) fn rng_of(fault: &Fault) -> Rng {
        Rng::new(&hash("fault", &[&fault.seed.to_be_bytes()]))
    }

    pub(super) fn start_fault(&mut self, index: usize) {
        let fault = self.plan[index];
        self.trace.mark(self.now, fault.host, fault.kind.name());
        self.disturb(&fault);
        let amount = count(fault.amount);
        let host = &mut self.hosts[fault.host];
        match fault.kind {
            FaultKind::Loss => self.net.trouble[fault.host].loss += amount,
            FaultKind::Delay => self.net.trouble[fault.host].delay_ms += amount,
            FaultKind::Duplicate => self.net.trouble[fault.host].duplicate += amount,
            FaultKind::Slow => self.net.trouble[fault.host].rate = amount,
            FaultKind::Partition | FaultKind::OneWay => self.sever(index),
            FaultKind::VoteCut => self.arm(index),
            FaultKind::Crash => host.crash = Some(crash(&fault)),
            FaultKind::Restore => {
                host.disk.back_up();
                host.crash = Some(crash(&fault));
            }
            FaultKind::Skew | FaultKind::Step => self.step_clock(fault.host, fault.amount),
            FaultKind::Ahead => {
                let ms = i64::try_from(amount).expect("hours");
                self.step_clock(fault.host, ms);
            }
            FaultKind::FullDisk => host.disk.full = true,
            FaultKind::Late => host.wanted = false,
            FaultKind::TwoBlocks
            | FaultKind::Withhold
            | FaultKind::BadBlock
            | FaultKind::Lie
            | FaultKind::Byzantine
            | FaultKind::Stranger => {
                if let Some(wrapper) = &mut host.byzantine {
                    wrapper.take_up(fault.kind);
                }
                self.queue.add(self.now, Task::Impulse(fault.host));
            }
        }
    }

    pub(super) fn end_fault(&mut self, index: usize) {
        let fault = self.plan[index];
        let amount = count(fault.amount);
        let trouble = &mut self.net.trouble[fault.host];
        match fault.kind {
            FaultKind::Loss => trouble.loss -= amount,
            FaultKind::Delay => trouble.delay_ms -= amount,
            FaultKind::Duplicate => trouble.duplicate -= amount,
            FaultKind::Slow => {
                trouble.rate = 0;
                // What a slow link had before it would take days: such connections end instead.
                for peer in self.net.clogged(fault.host, self.now) {
                    self.gone(peer, Breach::None);
                }
            }
            FaultKind::Partition | FaultKind::OneWay => self.mend(index),
            FaultKind::VoteCut => self.disarm(index),
            // A crash says itself until when it may come; clocks are set right when the network heals.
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
                    wrapper.give_up(fault.kind);
                }
            }
        }
    }

    /// Remembers whose delays the fault excuses.
    fn disturb(&mut self, fault: &Fault) {
        // A cut that waits disturbs nobody yet.
        if fault.kind != FaultKind::VoteCut {
            self.disturb_until(fault, fault.until);
        }
    }

    pub(super) fn disturb_until(&mut self, fault: &Fault, until: u64) {
        let until = until + AFTERMATH_MS;
        let all = matches!(fault.kind, FaultKind::Partition | FaultKind::VoteCut);
        for (index, host) in self.hosts.iter_mut().enumerate() {
            if all || index == fault.host {
                host.disturbed_until = host.disturbed_until.max(until);
            }
        }
    }

    /// Nothing goes the ways of a fault any more.
    pub(super) fn sever(&mut self, index: usize) {
        self.sever_ways(&self.ways(&self.plan[index]));
    }

    pub(super) fn sever_ways(&mut self, ways: &[(usize, usize)]) {
        for (from, to) in ways.iter().copied() {
            self.net.cut(from, to);
            self.expect_time_outs(from, to);
        }
    }

    /// The ways of a fault are open again.
    pub(super) fn mend(&mut self, index: usize) {
        self.mend_ways(&self.ways(&self.plan[index]));
    }

    pub(super) fn mend_ways(&mut self, ways: &[(usize, usize)]) {
        for (from, to) in ways.iter().copied() {
            for (peer, frames) in self.net.mend(from, to) {
                frames.iter().for_each(|frame| self.carry(peer, frame));
            }
        }
    }

    /// The ways that a fault cuts.
    pub(super) fn ways(&self, fault: &Fault) -> Vec<(usize, usize)> {
        let mut rng = World::rng_of(fault);
        let hosts = self.hosts.len();
        if matches!(fault.kind, FaultKind::Partition | FaultKind::VoteCut) {
            let sides: Vec<bool> = (0..hosts).map(|_| rng.one_in(2)).collect();
            let pairs = (0..hosts).flat_map(|from| (0..hosts).map(move |to| (from, to)));
            return pairs.filter(|(from, to)| sides[*from] != sides[*to]).collect();
        }
        let one = rng.index(hosts);
        let to = (0..hosts).filter(|to| fault.amount == 0 || *to == one);
        to.filter(|to| *to != fault.host).map(|to| (fault.host, to)).collect()
    }

    fn expect_time_outs(&mut self, from: usize, to: usize) {
        for peer in self.net.over(from, to) {
            let wait = CUT_TIMEOUT_MS + self.rng.below(CUT_TIMEOUT_MS);
            self.queue.add(self.now + wait, Task::TimeOut { peer });
        }
    }

    fn step_clock(&mut self, index: usize, ms: i64) {
        self.hosts[index].clock.step(ms);
        self.hosts[index].clock_set(self.now, ms);
    }

    fn correct_clock(&mut self, index: usize) {
        if let Some(ms) = self.hosts[index].clock.correct(&mut self.rng) {
            self.trace.mark(self.now, index, "clock");
            self.hosts[index].clock_set(self.now, ms);
        }
    }

    /// The faulty phase is over: clocks are set right, whoever is down starts, and what must survive is noted.
    pub(super) fn heal(&mut self) {
        let round = self.round();
        self.checks.expect_messages(&self.hosts, round.unwrap_or_default());
        for index in 0..self.hosts.len() {
            self.correct_clock(index);
            self.hosts[index].crash = None;
            self.hosts[index].disturbed_until = self.now + AFTERMATH_MS;
            self.start_at(index, self.now);
        }
        self.queue.add(self.now + OPERATORS_MS, Task::Operate);
    }

    /// The process ends, and all its connections with it.
    pub(super) fn kill(&mut self, index: usize, power: bool) {
        self.note_down(index, false);
        self.hosts[index].supervisor = None;
        self.queue.arm(index, NEVER);
        self.disconnect(index, power);
    }

    /// All connections of a node end, since it does.
    fn disconnect(&mut self, index: usize, power: bool) {
        let now = self.now;
        self.hosts[index].life += 1;
        for peer in self.net.of(index) {
            // What the kernel has taken over still goes out when only the process dies.
            let lose = power || self.rng.one_in(2);
            let told = self.net.close(peer, now, lose);
            let at = if power { now + CUT_TIMEOUT_MS } else { told };
            self.queue.add(at, Task::Gone { peer: other(peer), fault: Breach::None });
        }
        self.end_relayed(index, power);
        if power {
            self.holes.forget(self.hosts[index].endpoint);
        }
    }

    pub(super) fn crash(&mut self, index: usize, crash: Crash) {
        self.trace.mark(self.now, index, "crash");
        self.kill(index, crash.power);
        if crash.restore {
            self.hosts[index].disk.restore();
        }
        self.start_at(index, self.now + crash.down_ms);
    }

    /// The node is gone, and its connections with it. The process goes on, and opens another one when its supervisor says so.
    pub(super) fn barrier_failed(&mut self, index: usize, error: DiskError) {
        self.trace.mark(self.now, index, "barrier");
        self.note_down(index, false);
        self.disconnect(index, false);
        let host = &mut self.hosts[index];
        let now = host.clock.now(self.now).mono;
        let Some(supervisor) = &mut host.supervisor else { return };
        match error {
            DiskError::Conflict => supervisor.refused(now, error),
            DiskError::Full => supervisor.failed(now, error),
        }
    }

    /// A Byzantine host or a stranger does something of its own, and again later.
    pub(super) fn impulse(&mut self, index: usize) {
        let now = self.hosts[index].clock.now(self.now);
        let Some(mut wrapper) = self.hosts[index].byzantine.take() else { return };
        if wrapper.is_reformed() {
            self.hosts[index].byzantine = Some(wrapper);
            return;
        }
        let mut effects = Vec::new();
        if let Some(node) = self.hosts[index].node() {
            let ready = self.ready(index);
            effects = wrapper.impulse(node.status(now).tip.point, ready, &self.view(index));
        }
        self.hosts[index].byzantine = Some(wrapper);
        self.perform(index, effects);
        self.set_timer(index);
        let slot = self.participants.network.clock.slot_ms;
        let next = self.now + slot / 2 + self.rng.below(slot);
        self.queue.add(next, Task::Impulse(index));
    }

    /// The peers of a host that have proven who they are.
    pub(super) fn ready(&self, index: usize) -> Vec<PeerId> {
        self.hosts[index].node().map(Node::ready_peers).unwrap_or_default()
    }

    /// A colluding host does its part in a plot.
    pub(super) fn show_plot(&mut self, index: usize) {
        let ready = self.ready(index);
        let Some(mut wrapper) = self.hosts[index].byzantine.take() else { return };
        let effects = wrapper.show_plot(&ready, &self.view(index));
        self.hosts[index].byzantine = Some(wrapper);
        self.perform(index, effects);
        self.set_timer(index);
    }

    /// Looks at what no single event shows.
    pub(super) fn inspect(&mut self) {
        for index in 0..self.hosts.len() {
            let host = &self.hosts[index];
            let Some(node) = host.node().filter(|_| host.honest) else { continue };
            let status = node.status(host.clock.now(self.now));
            self.checks.bounds(self.now, index, &status);
            if self.checks.better_held(index, host, self.now).is_some() {
                let than = self.checks.tips[index];
                let task = Task::Better { host: index, life: host.life, than };
                self.queue.add(self.now + FOLLOW_MS, task);
            }
        }
        let next = self.now + self.participants.network.clock.slot_ms / 3;
        self.queue.add(next, Task::Inspect);
    }
}

/// The crash that a fault means.
fn crash(fault: &Fault) -> Crash {
    let mut rng = World::rng_of(fault);
    let restore = fault.kind == FaultKind::Restore;
    let moments = [Moment::Forging, Moment::Voting, Moment::Any];
    let moment = moments[rng.index(moments.len())];
    Crash {
        moment: if restore { Moment::Forging } else { moment },
        // An old disk is put back after the block is out; other crashes come anywhere in the event and soon after.
        effects_left: if restore { 12 + rng.below(40) } else { rng.below(8) },
        until: fault.until,
        down_ms: count(fault.amount),
        power: rng.one_in(3),
        restore,
    }
}
