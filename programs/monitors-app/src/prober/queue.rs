//! Decides when waiting probes start.
//!
//! All monitors of an owner are due in the same second. Fifty curl processes at once would strain a
//! small board, but one after the other, each dead target would delay the rest by its timeout. So
//! two probes run at a time, and a probe that turns out to be slow no longer counts. While none
//! finishes at all, as when a whole server is dead, the rest start faster.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use hypernode_monitors::probe::{Probe, RUNNING_PROBES_MAX, Scope};

/// After this time a probe is taken to be waiting for its target, and not using the processor.
const SLOW_AFTER: Duration = Duration::from_millis(300);
/// How many probes that are not yet slow run at a time: usually, and while none finishes.
const FRESH_PROBES_MIN: usize = 2;
const FRESH_PROBES_MAX: usize = 8;

/// The probes that wait, and the count of those that run.
pub(crate) struct ProbeQueue {
    /// Our own owner's probes come first.
    waiting: VecDeque<Probe>,
    /// The ticket of each running probe that is not yet slow, and when it will be; earliest first.
    fresh: VecDeque<(u64, Instant)>,
    fresh_limit: usize,
    running: usize,
    running_max: usize,
}

impl ProbeQueue {
    /// Makes a queue that never runs more than `running_max` probes, however slow they are.
    pub(crate) fn new(running_max: usize) -> ProbeQueue {
        ProbeQueue {
            waiting: VecDeque::new(),
            fresh: VecDeque::new(),
            fresh_limit: FRESH_PROBES_MIN,
            running: 0,
            running_max,
        }
    }

    /// Adds a probe. If the queue is full, returns the probe that it has no room for.
    pub(crate) fn push(&mut self, probe: Probe) -> Option<Probe> {
        let position =
            self.waiting.partition_point(|waiting| is_foreign(&probe) || !is_foreign(waiting));
        self.waiting.insert(position, probe);
        self.waiting.remove(RUNNING_PROBES_MAX)
    }

    /// Takes the next probe, if it may start now.
    pub(crate) fn start_next(&mut self, now: Instant) -> Option<Probe> {
        while self.next_change().is_some_and(|at| at <= now) {
            self.fresh.pop_front();
            self.fresh_limit = (self.fresh_limit + 1).min(FRESH_PROBES_MAX);
        }
        if self.fresh.len() >= self.fresh_limit || self.running >= self.running_max {
            return None;
        }
        let probe = self.waiting.pop_front()?;
        self.fresh.push_back((probe.ticket, now + SLOW_AFTER));
        self.running += 1;
        Some(probe)
    }

    /// Notes that a probe has ended.
    pub(crate) fn finish(&mut self, ticket: u64) {
        self.fresh.retain(|(fresh, _)| *fresh != ticket);
        self.fresh_limit = FRESH_PROBES_MIN;
        self.running -= 1;
    }

    /// When the next running probe becomes slow, which may let another start.
    pub(crate) fn next_change(&self) -> Option<Instant> {
        self.fresh.front().map(|(_, at)| *at)
    }
}

fn is_foreign(probe: &Probe) -> bool {
    matches!(probe.scope, Scope::Foreign { .. })
}

#[cfg(test)]
mod tests {
    use hypernode_monitors::definition::Check;
    use hypernode_node::outbound::instant;

    use super::*;

    fn probe(ticket: u64, scope: Scope) -> Probe {
        let check = Check::Ping { host: "example.org".to_owned() };
        Probe { ticket, check, timeout_ms: 10_000, headers: Vec::new(), scope }
    }

    fn filled_queue() -> ProbeQueue {
        let mut queue = ProbeQueue::new(25);
        for ticket in 0..50 {
            queue.push(probe(ticket, Scope::Foreign { own_ips: Vec::new() }));
        }
        queue
    }

    fn start(queue: &mut ProbeQueue, now: Instant) -> Vec<u64> {
        std::iter::from_fn(|| queue.start_next(now)).map(|it| it.ticket).collect()
    }

    #[test]
    fn quick_probes_run_two_at_a_time_and_our_own_first() {
        let (mut queue, now) = (filled_queue(), instant());
        queue.push(probe(99, Scope::Public));
        assert_eq!(start(&mut queue, now), [99, 0]);
        queue.finish(0);
        assert_eq!(start(&mut queue, now), [1]);
    }

    #[test]
    fn probes_of_dead_targets_start_faster_up_to_the_bound() {
        let (mut queue, now) = (filled_queue(), instant());
        let counts = [0, 1, 2, 3, 4, 5].map(|it| start(&mut queue, now + SLOW_AFTER * it).len());
        assert_eq!(counts, [2, 4, 8, 8, 3, 0]);
    }
}
