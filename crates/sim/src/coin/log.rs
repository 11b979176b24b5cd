//! What has happened in a run: how often, and in which order.

use std::collections::BTreeMap;

use crate::clock::Elapsed;
use crate::faults::Fault;
use crate::world::World;

/// The counts of a run, and the story that is printed if it fails.
#[derive(Default)]
pub(crate) struct Log {
    /// How often things have happened, by their names in the output.
    pub counts: BTreeMap<&'static str, u64>,
    /// The time and the words of each entry.
    entries: Vec<(u64, String)>,
}

impl Log {
    pub(super) fn count(&mut self, name: &'static str) {
        *self.counts.entry(name).or_default() += 1;
    }

    pub(super) fn tell(&mut self, time: u64, what: impl Into<String>) {
        self.entries.push((time, what.into()));
    }

    /// Adds what each running host says now.
    pub(super) fn tell_statuses(&mut self, world: &World) {
        for host in 0..world.hosts.len() {
            let Some((status, verdict)) = world.status(host).zip(world.verdict(host)) else {
                if !world.hosts[host].is_unplugged {
                    self.tell(world.now, format!("host {host} does not run"));
                }
                continue;
            };
            let reasons =
                verdict.reasons.iter().map(|reason| format!("; {}: {}", reason.code, reason.text));
            let seal = status.seal.adopted;
            let peers = status.peers.masternodes;
            let what = format!("host {host} has seal {seal} and {peers} peers");
            self.tell(world.now, what + &String::from_iter(reasons));
        }
    }

    /// The entries and these faults, in the order of their times.
    pub(super) fn story(&self, plan: &[Fault]) -> Vec<String> {
        let faults = plan.iter().map(|fault| {
            let Fault { kind, host, until, .. } = fault;
            (fault.at, format!("fault {kind} at host {host}, until {}", Elapsed(*until)))
        });

        let mut by_time: BTreeMap<u64, Vec<String>> = BTreeMap::new();
        for (time, what) in faults.chain(self.entries.iter().cloned()) {
            by_time.entry(time).or_default().push(format!("{} {what}", Elapsed(time)));
        }
        by_time.into_values().flatten().collect()
    }
}
