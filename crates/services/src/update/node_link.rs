//! What the updater and the node tell each other, for the page.
//!
//! The node may be taken over, so it has a say only in when a signed release is installed. It is
//! asked through its socket, since root should open no file that it controls.

use hypernode_cli_support::input::api::ApiClient;
use hypernode_core::types::clock::Timestamp;
use hypernode_node::disk::update_status::{self, RejectedUpdate, UpdateStatus, WaitingUpdate};
use hypernode_node::host::clock::SystemClock;
use serde::Deserialize;

use super::memory::{self, Memory};
use super::settings::Policy;
use super::stuck::Remedy;
use super::version::Version;

/// What the owner has chosen on the page.
#[derive(Deserialize)]
pub(super) struct OwnersChoice {
    /// The version that need not wait.
    pub allowed: Option<Version>,
    /// `None` from a node whose page has no such switch.
    automatic: Option<bool>,
}

/// What a run has found that the memory does not say.
#[derive(Default)]
pub(super) struct Findings {
    pub problem: Option<String>,
    pub remedy: Option<Remedy>,
    pub expires_at: Option<Timestamp>,
}

impl OwnersChoice {
    pub(super) fn is_switched_off(&self) -> bool {
        self.automatic == Some(false)
    }
}

/// Asks the node. While it is down, its last answer about the switch counts.
pub(super) fn owners_choice(memory: &Memory) -> OwnersChoice {
    let answer = ApiClient::from_options(None, None).and_then(|api| api.fetch_json("/v1/update"));
    answer.unwrap_or(OwnersChoice { allowed: None, automatic: Some(!memory.switched_off) })
}

/// Leaves the updater's status for the node. The caller must hold the updater's lock.
pub(super) fn publish(policy: Option<Policy>, findings: Findings) {
    let status = UpdateStatus {
        checked_at: Some(SystemClock::start().now().wall),
        problem: findings.problem,
        remedy: findings.remedy.map(Remedy::text),
        expires_at: findings.expires_at,
        ..describe(&Memory::read().unwrap_or_default(), policy, super::system::installed_version())
    };
    let text = serde_json::to_vec_pretty(&status).expect("it is plain data");
    // Only the page shows this, so a failed write must not stop an update.
    let _ = memory::write_file(update_status::FILE, 0o644, &text);
}

fn describe(memory: &Memory, policy: Option<Policy>, installed: Option<Version>) -> UpdateStatus {
    let policy_name = policy.map(|policy| match policy {
        Policy::Off => "off",
        Policy::Auto | Policy::Notify if memory.paused => "paused",
        Policy::Auto => "auto",
        Policy::Notify => "notify",
    });
    let waiting = memory.pending(installed).map(|(version, why)| WaitingUpdate {
        version: version.to_string(),
        why: why.to_owned(),
        can_allow: matches!(policy_name, Some("auto" | "notify")),
    });
    let rejected = memory.rejected.as_ref().filter(|rejected| Some(rejected.version) > installed);
    UpdateStatus {
        policy: policy_name.map(str::to_owned),
        waiting,
        installing: memory.trial.as_ref().map(|trial| trial.version.to_string()),
        rejected: rejected.map(|rejected| RejectedUpdate {
            version: rejected.version.to_string(),
            why: rejected.why.clone(),
        }),
        ..UpdateStatus::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::update::memory::Waiting;

    #[test]
    fn page_is_offered_only_a_newer_version_that_consent_would_install() {
        let waiting = Some(Waiting { version: "0.4.0".parse().ok(), ..Waiting::default() });
        let can_allow = |policy, paused, installed: &str| {
            let memory = Memory { paused, waiting: waiting.clone(), ..Memory::default() };
            describe(&memory, policy, installed.parse().ok()).waiting.map(|it| it.can_allow)
        };
        assert_eq!(can_allow(Some(Policy::Notify), false, "0.3.0"), Some(true));
        assert_eq!(can_allow(Some(Policy::Auto), true, "0.3.0"), Some(false));
        assert_eq!(can_allow(Some(Policy::Off), false, "0.3.0"), Some(false));
        assert_eq!(can_allow(None, false, "0.3.0"), Some(false));
        assert_eq!(can_allow(Some(Policy::Notify), false, "0.4.0"), None);
    }
}
