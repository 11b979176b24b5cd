//! Turns the status of a running node into findings for `check`.

use hypernode_core::contract::status::Status;
use hypernode_core::monitor::health::Health;
use hypernode_core::types::name::title;
use hypernode_core::types::peer_record::PortState;

use crate::base::check::{Finding, Level};
use crate::base::failure::Failure;
use crate::base::text::duration::words;
use crate::base::text::number::count;
use crate::cli::health::alerts::{self, Severity, Statement};
use crate::cli::health::status::{reach, storage};
use crate::shell::http::document::StatusDocument;

/// A larger offset from the peers' clocks is a warning.
const OFFSET_MS: u64 = 2_000;

/// Runs all checks on a node's status. `is_ready` means that no earlier check has found a reason
/// against starting it.
pub(crate) fn check(status: &Result<StatusDocument, Failure>, is_ready: bool) -> Vec<Finding> {
    let document = match status {
        Ok(document) => document,
        Err(failure) if failure.is_not_running() => {
            let action = match is_ready {
                true => "start it: `systemctl start hypernode`, or `hypernode run`",
                false => "first repair what is critical above",
            };
            return vec![Finding::critical("node", "it is not running", action)];
        }
        Err(failure) => return vec![Finding::from_failure("node", failure)],
    };
    let mut findings = health(document);
    if let Some(status) = &document.status {
        findings.extend(open_ports(status));
        findings.extend(database(status));
        findings.extend(readers(status));
        findings.extend(clock(status));
        findings.extend(duties(status));
        findings.extend(alerts::describe(status).into_iter().map(alert));
    }
    findings
}

/// The members that are away, or else those that this node has failed to reach. These are notes,
/// since nothing is wrong here.
pub(crate) fn missing_members(status: Option<Status>, mut messages: Vec<String>) -> Vec<Finding> {
    for member in status.iter().flat_map(|it| &it.unreached) {
        let name = title(member.name, &member.address);
        if !messages.iter().any(|it| it.starts_with(&format!("{name} "))) {
            messages.push(format!("{name} is not reached: {}", reach::reasons(member).join("; ")));
        }
    }
    let action = || Some("tell its owner; `hypernode members` shows all".to_owned());
    let note =
        |message| Finding { subject: "members", level: Level::Note, message, action: action() };
    messages.into_iter().map(note).collect()
}

/// The reasons that the node gives for its health, one finding each.
fn health(document: &StatusDocument) -> Vec<Finding> {
    let level = |health: Health| match health {
        Health::Healthy | Health::Starting | Health::Syncing => Level::Warning,
        Health::Degraded | Health::Halted | Health::StorageFailed => Level::Critical,
    };
    let reasons = document.verdict.reasons.iter().map(|reason| {
        let message = match reason.health {
            Health::Healthy => reason.text.clone(),
            health => format!("{}: {}", health.name(), reason.text),
        };
        Finding { subject: "node", level: level(reason.health), message, action: None }
    });
    let mut findings: Vec<Finding> = reasons.collect();
    if let (Health::Healthy, Some(status)) = (document.verdict.health, &document.status) {
        let (height, seal) = (status.tip.point.height, status.seal.newest_index());
        findings.push(Finding::good("node", format!("healthy: height {height}, seal {seal}")));
    }
    findings
}

/// The ports at which other members have reached the node. A closed one is among the reasons of its
/// health.
fn open_ports(status: &Status) -> impl Iterator<Item = Finding> {
    let open = status.ports.iter().filter(|port| port.state == Some(PortState::Open));
    open.map(|port| Finding::good("port", reach::port(port)))
}

/// A note on the database's size. The warning about a nearly full one comes from the node's health.
fn database(status: &Status) -> Option<Finding> {
    let message = Some(storage::sentences(status).join("; ")).filter(|it| !it.is_empty())?;
    Some(Finding { subject: "size", level: Level::Note, message, action: None })
}

/// Reports who can read records. A network with a PoW ledger is public on purpose, and gets no
/// finding.
fn readers(status: &Status) -> Option<Finding> {
    let rules = status.rules.as_ref().filter(|_| status.ledger.is_none())?;
    if rules.private {
        return Some(Finding::good("readers", "this node serves records only to members"));
    }
    let action = match rules.upgrade {
        Some(_) => "to end that: `hypernode members upgrade`",
        None => "to end that: `hypernode members parameter private=1`",
    };
    let message =
        "anybody who has the network file and reaches a member can read all records".to_owned();
    Some(Finding {
        subject: "readers",
        level: Level::Note,
        message,
        action: Some(action.to_owned()),
    })
}

fn alert((weight, message, action): Statement) -> Finding {
    let level = match weight {
        Severity::Good => Level::Good,
        Severity::Note => Level::Note,
        Severity::Warning => Level::Warning,
    };
    Finding { subject: "alerts", level, message, action: action.map(str::to_owned) }
}

fn clock(status: &Status) -> Option<Finding> {
    let offset = status.clock.peers_offset_ms.filter(|ms| ms.unsigned_abs() > OFFSET_MS)?;
    let way = if offset > 0 { "behind" } else { "ahead of" };
    let message = format!("it is {} {way} its peers", words(offset.unsigned_abs()));
    Some(Finding::warning("node_clock", message, "`timedatectl set-ntp true`"))
}

fn duties(status: &Status) -> Option<Finding> {
    let missed = status.duties.recent.iter().rev().find_map(|duty| {
        let why = duty.missed?;
        Some(format!("round {} slot {}: {why}", duty.round, duty.slot))
    });
    let last = missed.filter(|_| status.duties.missed > 0)?;
    let slots = count(status.duties.missed, "slot");
    let message = format!("{slots} missed since start, the last in {last}");
    Some(Finding::warning("duties", message, "`hypernode duties` lists them"))
}
