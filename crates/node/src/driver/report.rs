//! Describes the node's status in words: one line for the service manager, and several for the log
//! on SIGUSR1. Both work even when the API socket does not.

use hypernode_core::contract::status::Status;
use hypernode_core::report::health::{Health, Verdict};
use hypernode_core::types::clock::{Monotonic, Now};
use log::Level;

use super::Driver;
use crate::engine::Engine;
use crate::settings::log_levels::STATUS_REPORT_TARGET;
use crate::telemetry::log_throttle::LogThrottle;

/// Says in the log when the health of the node or its reasons change.
#[derive(Default)]
pub(super) struct HealthReporter {
    /// The health and the reason codes that were logged last.
    last_logged: Option<(Health, Vec<String>)>,
    /// Throttles the health lines, since peers can make some reasons flap.
    log_throttle: LogThrottle,
}

impl HealthReporter {
    /// Returns the node's status as one line, and logs the health if it has changed.
    pub(super) fn status_line(&mut self, engine: &Engine, now: Now) -> String {
        let (verdict, facts) = &*engine.judge_recently(now);
        self.log_health_change(verdict, now.mono);
        let health = verdict.health.name();
        match (facts.as_ref().map(|facts| &facts.status), verdict.reasons.first()) {
            (Some(status), None) => format!("{health}, {}", summary(status)),
            (Some(status), Some(reason)) => {
                format!("{health}, {}: {}", summary(status), reason.text)
            }
            (None, reason) => {
                format!("{health}: {}", reason.map_or("", |reason| reason.text.as_str()))
            }
        }
    }

    fn log_health_change(&mut self, verdict: &Verdict, now: Monotonic) {
        let health = verdict.health;
        let codes = verdict.reasons.iter().map(|reason| reason.code.clone()).collect();
        let current = Some((health, codes));
        if self.last_logged == current {
            return;
        }
        self.last_logged = current;

        let level = match self.log_throttle.count(health.name(), now) {
            None => Level::Debug,
            Some(_) if health >= Health::Degraded => Level::Warn,
            Some(_) => Level::Info,
        };

        let reasons: Vec<&str> =
            verdict.reasons.iter().map(|reason| reason.text.as_str()).collect();
        let separator = if reasons.is_empty() {
            ""
        } else if health == Health::Healthy {
            ", but note: "
        } else {
            ": "
        };
        log::log!(level, "health: {}{separator}{}", health.name(), reasons.join("; "));
    }
}

impl Driver {
    /// Writes the node's status to the log.
    pub(super) fn log_status(&self) {
        let engine = self.engine.borrow();
        let (verdict, facts) = engine.judge(self.clock.now());
        log::info!(target: STATUS_REPORT_TARGET, "status: {}", verdict.health.name());
        for reason in verdict.reasons {
            log::info!(target: STATUS_REPORT_TARGET, "status: {}: {}", reason.code, reason.text);
        }
        let tasks = self.tasks.reports().into_iter().filter_map(|report| report.describe());
        let status_lines = facts.iter().flat_map(|facts| report_lines(&facts.status));
        for line in status_lines.chain(tasks) {
            log::info!(target: STATUS_REPORT_TARGET, "status: {line}");
        }
    }
}

fn summary(status: &Status) -> String {
    let peers = status.peers.dialled + status.peers.accepted;
    let height = status.tip.point.height;
    format!("height {height}, seal {}, {peers} peers", status.seal.newest_index())
}

fn report_lines(status: &Status) -> Vec<String> {
    let mut lines = vec![summary(status)];

    let at = match (status.round, status.slot) {
        (Some(round), Some(slot)) => format!("round {round} slot {slot}"),
        (_, _) => "before the first round".to_owned(),
    };
    lines.push(format!(
        "{at}; tip {} of round {}; sealed up to height {}",
        status.tip.point.hash,
        status.tip.round.map_or("none".to_owned(), |round| round.to_string()),
        status.seal.final_height()
    ));

    let clock = match status.clock.distrust {
        Some(why) => format!("clock not trusted: {why}"),
        None => "clock trusted".to_owned(),
    };
    let signing = if status.sign_state.proven { "signs" } else { "signs nothing yet" };
    lines.push(format!("{clock}; {signing}; {} signatures refused", status.refused_signature));

    lines.push(format!(
        "{} forged, {} missed; {} peers dialled, {} accepted; {} messages of {} bytes wait; {} chains",
        status.duties.forged,
        status.duties.missed,
        status.peers.dialled,
        status.peers.accepted,
        status.mempool.messages,
        status.mempool.bytes,
        status.chain_tips
    ));
    lines
}
