//! Turns the status of a running node into findings for `check`.

use hypernode_cli_support::check::{Finding, Level, REASONS_WITH_OWN_LINES};
use hypernode_cli_support::error::CommandError;
use hypernode_core::contract::status::Status;
use hypernode_core::report::health::{Health, Reason};
use hypernode_core::report::holder::{HolderStatus, Stage};
use hypernode_core::report::reasons::is_wait;
use hypernode_core::types::name::title;
use hypernode_core::types::peer_record::PortState;
use hypernode_node::api_types::{StatusDocument, TurnsDocument};
use hypernode_units::duration::words;

use crate::cli::health::alerts;
use crate::cli::health::status::{reach, storage};

/// The health reasons about things that `check` measures by itself.
const CHECKED_REASONS: [&str; 8] = [
    "disk",
    "temperature",
    "power",
    "memory",
    "open_files",
    "clock_differs",
    "permissions",
    "key_damaged",
];
/// A larger offset from the peers' clocks is a warning.
const CLOCK_OFFSET_WARN_MS: u64 = 2_000;

/// Runs all checks on a node's status. `is_ready` means that no earlier check has found a reason
/// against starting it.
pub(crate) fn check(status: &Result<StatusDocument, CommandError>, is_ready: bool) -> Vec<Finding> {
    let document = match status {
        Ok(document) => document,
        Err(failure) if failure.is_not_running() => {
            let action = if is_ready {
                "start it: `systemctl start hypernode`, or `hypernode run`"
            } else {
                "first repair what is critical above"
            };
            return vec![Finding::critical("node", "it is not running", action)];
        }
        Err(failure) => return vec![Finding::from_failure("node", failure)],
    };

    let mut findings = health_findings(document);
    if let Some(status) = &document.status {
        findings.extend(open_ports(status));
        findings.extend(database_size_finding(status));
        findings.extend(read_access_finding(status));
        findings.extend(check_clock_offset(status));
        findings.extend(document.turns.as_ref().and_then(|turns| check_turns(turns, status)));
        findings.extend(alerts::describe(status));
    }
    findings
}

/// Makes a note of each of the `messages` about members that are away, and of each other member
/// that this node has failed to reach. They are only notes, since nothing is wrong with this node.
pub(crate) fn missing_members(status: Option<&Status>, mut messages: Vec<String>) -> Vec<Finding> {
    for member in status.into_iter().flat_map(reach::notable_unreached) {
        let name = title(member.name, &member.address);
        if !messages.iter().any(|message| message.starts_with(&format!("{name} "))) {
            messages.push(format!(
                "{name} is not reached: {}",
                reach::unreached_reasons(member).join("; ")
            ));
        }
    }
    let is_public = status.is_some_and(|status| status.ledger.is_some());
    let tell = if is_public { "" } else { "tell its owner; " };
    let action = format!("{tell}`hypernode members` shows all");
    messages
        .into_iter()
        .map(|message| Finding::note("members", message).with_action(&action))
        .collect()
}

/// Reports a registration that is in force. The other stages are among the reasons of the health.
pub(crate) fn registration_finding(holder: &HolderStatus) -> Option<Finding> {
    let level = match holder.registration.stage {
        Stage::Active if holder.warnings.is_empty() => Level::Good,
        Stage::Active | Stage::Counted | Stage::Founder => Level::Note,
        _ => return None,
    };
    Some(Finding { level, ..Finding::note("registration", holder.registration.text()) })
}

/// The reasons that the node gives for its health, one finding each.
fn health_findings(document: &StatusDocument) -> Vec<Finding> {
    let mut findings: Vec<Finding> = document
        .verdict
        .reasons
        .iter()
        .filter(|reason| !is_reported_elsewhere(&reason.code))
        .map(reason_finding)
        .collect();

    if let (Health::Healthy, Some(status)) = (document.verdict.health, &document.status) {
        let height = status.tip.point.height;
        let seal = status.seal.newest_index();
        findings.push(Finding::good("node", format!("healthy: height {height}, seal {seal}")));
    }
    findings
}

fn is_reported_elsewhere(code: &str) -> bool {
    REASONS_WITH_OWN_LINES.contains(&code) || CHECKED_REASONS.contains(&code)
}

fn reason_finding(reason: &Reason) -> Finding {
    let message = match reason.health {
        Health::Healthy => reason.text.clone(),
        health => format!("{}: {}", health.name(), reason.text),
    };
    let level = match reason.health {
        _ if is_wait(reason) => Level::Note,
        Health::Healthy | Health::Starting | Health::Syncing => Level::Warning,
        Health::Degraded | Health::Halted | Health::StorageFailed => Level::Critical,
    };
    Finding { subject: "node", level, message, action: None }
}

/// The ports at which other members have reached the node. A closed one is among the reasons of its
/// health.
fn open_ports(status: &Status) -> impl Iterator<Item = Finding> {
    let open = status.ports.iter().filter(|port| port.state == Some(PortState::Open));
    open.map(|port| Finding::good("port", reach::describe_port(port)))
}

/// A note on the database's size. The warning about a nearly full one comes from the node's health.
fn database_size_finding(status: &Status) -> Option<Finding> {
    let message = storage::describe_storage(status).join("; ");
    if message.is_empty() {
        return None;
    }
    Some(Finding::note("size", message))
}

/// Reports who can read records. A network with a PoW ledger is public on purpose, and gets no
/// finding.
fn read_access_finding(status: &Status) -> Option<Finding> {
    if status.ledger.is_some() {
        return None;
    }
    let rules = status.rules.as_ref()?;
    if rules.private {
        return Some(Finding::good("readers", "this node serves records only to members"));
    }
    let action = match rules.upgrade {
        Some(_) => "to end that: `hypernode members upgrade`",
        None => "to end that: `hypernode members parameter private=1`",
    };
    let message = "anybody who has the network file and reaches a member can read all records";
    Some(Finding::note("readers", message).with_action(action))
}

fn check_clock_offset(status: &Status) -> Option<Finding> {
    let offset = status.clock.peers_offset_ms?;
    if offset.unsigned_abs() <= CLOCK_OFFSET_WARN_MS {
        return None;
    }
    let direction = if offset > 0 { "behind" } else { "ahead of" };
    let message = format!("it is {} {direction} its peers", words(offset.unsigned_abs()));
    Some(Finding::warning("node_clock", message, "`timedatectl set-ntp true`"))
}

/// A turn that the running node has missed is a warning. A lost block, or a turn that passed while
/// it was off, is only a note.
fn check_turns(turns: &TurnsDocument, status: &Status) -> Option<Finding> {
    let note = Finding::note("duties", turns.describe_last_failure(status.time)?);
    let mut missed = turns.recent.iter().filter(|turn| turn.why.is_some());
    let is_warning = missed.any(|turn| status.time.since(turn.starts_at) <= status.uptime_ms);
    let level = if is_warning { Level::Warning } else { note.level };
    Some(Finding { level, ..note }.with_action("`hypernode duties` lists the turns"))
}
