//! Finds what is wrong beside the core: with key spaces, the journal and pushes to an archive. The
//! findings become reasons of the node's health, so that `/health`, `status`, `check`, `watch`, the
//! page, the metrics and the log all show the same.

use std::path::Path;

use hypernode_core::monitor::health::{self, Health, Reason};
use hypernode_core::types::clock::{Now, Timestamp, words};
use hypernode_core::types::text::plain;

use super::service::ApiState;
use super::service::space_watch::NodeCondition;
use crate::shell::archive::state::ArchiveState;

/// This link exists if the owner has enabled the EVM's service.
const EVM_SERVICE_ENABLED_LINK: &str =
    "/etc/systemd/system/multi-user.target.wants/hypernode-evm.service";
/// How long after the node's start the EVM's service may take to send its first report.
const EVM_START_GRACE_MS: u64 = 180_000;

/// Checks the key spaces, the journal and the archive, and passes the problems to the engine.
pub(crate) fn update_health_problems(service: &ApiState) {
    let now = service.context.clock.now();
    let mut reasons = check_spaces(service);
    let has_evm = service.key_space_reports.borrow().keys().any(|topic| topic.starts_with("evm1:"));
    if !has_evm && now.mono.0 > EVM_START_GRACE_MS && Path::new(EVM_SERVICE_ENABLED_LINK).exists() {
        let text = "the EVM's service is enabled, but runs no key space; see `journalctl -u hypernode-evm`";
        reasons.push(Reason::new("space_down", text.to_owned()));
    }
    reasons.extend(service.context.engine.borrow().journal_problem());
    reasons.extend(archive_state(service).and_then(|state| archive_push_problem(&state, now)));
    service.context.engine.borrow_mut().set_shell_health_problems(reasons);
}

/// Judges the key spaces. This also runs at each report, since a program can restart between two
/// periodic checks.
pub(crate) fn check_spaces(service: &ApiState) -> Vec<Reason> {
    let (engine, now) = (service.context.engine.borrow(), service.context.clock.now());
    let reports = service.key_space_reports.borrow();
    let can_run_key_spaces = !reports.is_empty()
        && engine.node().is_ok_and(|node| {
            node.sealed_state().has_rules_2()
                && health::judge(&node.status(now)).health == Health::Healthy
        });
    let store = service.tasks.reports().into_iter().find(|task| task.name == "store");
    let at = NodeCondition { now: now.mono, store, can_run_key_spaces };
    service.key_space_monitor.borrow_mut().check(&reports, &at)
}

/// The outcome of the last push to an archive, if this node has ever pushed.
pub(crate) fn archive_state(service: &ApiState) -> Option<ArchiveState> {
    ArchiveState::read(service.data_dir.as_deref()?)
}

fn archive_push_problem(state: &ArchiveState, now: Now) -> Option<Reason> {
    let error = plain(state.error.as_ref()?);
    let backup = match state.last_success {
        Some(at) => {
            let age_ms = now.wall.since(Timestamp(at.saturating_mul(1_000)));
            format!("the backup is {} old", words(age_ms))
        }
        None => "there is no backup".to_owned(),
    };
    let text = format!(
        "the last push to the archive has failed, so {backup}: {error}. This warning ends with the next push that works"
    );
    Some(Reason::new("archive_failing", text))
}
