//! Keeps the faulty weight below a third on a network whose stakes change.
//!
//! A plan of faults is drawn before the run, and cannot know who will sell, or whom a restart will
//! name. So the Byzantine hosts behave for as long as they have a third of the votes.

use hypernode_core::types::checkpoint::Voter;
use hypernode_core::types::network::Source;

use super::{Task, World};

impl World {
    /// Starts or ends the misbehaviour of the Byzantine hosts, as the present voters allow.
    pub(crate) fn restrain_byzantine_hosts(&mut self) {
        if self.participants.network.source != Source::Ledger {
            return;
        }
        let nodes = self.hosts.iter().filter_map(|host| host.node());
        let mut electorates = nodes.map(|node| &node.sealed_state().voters);
        let must_behave = electorates.any(|voters| self.are_a_third_byzantine(voters));
        let has_behaved = self.are_byzantine_restrained;
        self.are_byzantine_restrained = must_behave;

        let faults = self.plan.iter().filter(|fault| fault.kind.is_byzantine());
        for fault in faults.filter(|fault| (fault.at..fault.until).contains(&self.now)) {
            let Some(wrapper) = &mut self.hosts[fault.host].byzantine else { continue };
            if must_behave {
                wrapper.stop_misbehaving(fault.kind);
            } else if has_behaved {
                wrapper.start_misbehaving(fault.kind);
                self.queue.add(self.now, Task::SendUnsolicited(fault.host));
            }
        }
    }

    fn are_a_third_byzantine(&self, voters: &[Voter]) -> bool {
        let mut byzantine_weight = 0;
        let mut all_weight = 0;
        for voter in voters {
            all_weight += u64::from(voter.weight);
            let is_byzantine = self
                .hosts
                .iter()
                .any(|host| host.byzantine.is_some() && host.public_key() == voter.public_key);
            if is_byzantine {
                byzantine_weight += u64::from(voter.weight);
            }
        }
        3 * byzantine_weight >= all_weight
    }
}
