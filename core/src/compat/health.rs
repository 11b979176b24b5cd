//! The released way to judge a node: a verdict of its status alone, which the caller then amends
//! with one fact after the other.

use super::status::Status;
use crate::membership::admission::AdmissionProgress;
use crate::node::Node;
use crate::report::facts::Facts;
use crate::report::health::{Health, Reason, Verdict};
use crate::report::holder::{HolderStatus, Stage};
use crate::report::{ages, connections, disk_space, joining, judge, progress, signing};
use crate::types::network::Source;

/// The health of a node that has this status.
pub fn judge(status: &Status) -> Verdict {
    judge::judge(&Facts::of_status(status.into()))
}

/// Why a masternode signs nothing at present. `None` if it signs, or if it is an observer.
pub fn why_unsigned(status: &Status) -> Option<String> {
    signing::why_unsigned(&status.into())
}

/// Rounds since the newest seal, not counting idle ones. `None` before the network's origin.
pub fn seal_age(status: &Status) -> Option<u64> {
    ages::seal_age(&status.into())
}

/// While the network is idle: the milliseconds from the start of this slot to the next beat.
pub fn idle_ms_until_next_beat(status: &Status) -> Option<u64> {
    ages::idle_ms_until_next_beat(&status.into())
}

impl Verdict {
    /// Adds a reason after those that are as bad or worse.
    pub fn add(&mut self, reason: Reason) {
        self.health = self.health.max(reason.health);
        let at = self.reasons.partition_point(|it| it.health >= reason.health);
        self.reasons.insert(at, reason);
    }

    /// Adds where the admission of a node stands. `status` is the one that was judged.
    pub fn with_admission(
        mut self,
        status: &Status,
        admission: Option<&AdmissionProgress>,
    ) -> Self {
        let facts = Facts { admission: admission.cloned(), ..Facts::of_status(status.into()) };
        let Some(reason) = joining::check(&facts) else { return self };
        self.reword("observer", joining::NO_MEMBER);
        let is_waiting = joining::is_waiting(&facts);
        for refusal in self.reasons.iter_mut().filter(|it| it.code == "not_served" && is_waiting) {
            refusal.health = Health::Starting;
        }
        self.reasons.insert(0, reason);
        Verdict::new(self.reasons)
    }

    fn reword(&mut self, code: &str, text: &str) {
        for reason in self.reasons.iter_mut().filter(|it| it.code == code) {
            text.clone_into(&mut reason.text);
        }
    }
}

impl HolderStatus {
    /// Adds what the holder must be told to a health verdict.
    pub fn explain_health(&self, verdict: &mut Verdict) {
        let (stage, text) = (self.registration.stage, self.registration.text());
        let losses = ["still_needed", "dropped"];
        if stage == Stage::Seen {
            verdict.reasons.retain(|it| !losses.contains(&&*it.code));
            *verdict = Verdict::new(std::mem::take(&mut verdict.reasons));
        }
        for code in losses.into_iter().chain((stage != Stage::Refused).then_some("observer")) {
            verdict.reword(code, &text);
        }
        self.reasons().for_each(|reason| verdict.add(reason));
    }
}

impl Node {
    /// The answers for the holder at the moment of a status. `None` on a network without a ledger.
    pub fn holder_status(&self, status: &Status) -> Option<HolderStatus> {
        self.holder_answers(&status.into())
    }

    /// Adds a reason to a healthy verdict if too few voters answer.
    pub fn explain_missing_quorum(&self, status: &Status, verdict: &mut Verdict) {
        let facts = Facts::of_status(status.into());
        if verdict.health == Health::Healthy && self.lacks_quorum(&facts.status) {
            verdict.add(judge::excuse_at_start(progress::too_few_voters(&facts), &facts.status));
        }
    }

    /// Adds hints about the network's open ports to a health verdict.
    pub fn add_open_port_hints(&self, verdict: &mut Verdict) {
        let ports = self.port_facts();
        if ports.may_hide_voters() {
            verdict.reword("votes_missing", connections::TOO_FEW_REACHED);
        }
        if ports.is_open_port_lost() {
            verdict.reword("no_peers", connections::NO_PEERS_WITHOUT_PORT);
        }
        verdict.reasons.extend(ports.hint());
    }

    /// Adds a reason to a health verdict if this node or other members lack disk space.
    pub fn explain_low_disk_space(&self, verdict: &mut Verdict) {
        let is_public = self.network().source == Source::Ledger;
        disk_space::check(&self.space_facts(), is_public)
            .into_iter()
            .for_each(|it| verdict.add(it));
    }
}
