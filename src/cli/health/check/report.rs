//! `check --report`: describes a board and its node for the developers.
//!
//! The owner will publish the report, and a filter could miss something private. So a line is
//! included only if all of its parts are known to hold no key, address, name or contact.

use std::io::{self, Write};
use std::path::Path;

use hypernode_cli_support::check::{Finding, sensors};
use hypernode_core::types::hash::Hash;
use hypernode_core::types::key::{Purpose, SecretKey};
use hypernode_node::api_types::StatusDocument;
use hypernode_node::host::card::runs_card_image;
use hypernode_node::host::clock::SystemClock;
use hypernode_node::host::gauges::SYSFS_PATH;
use hypernode_node::host::process;
use hypernode_units::duration::words;
use serde::Serialize;

use super::hardware::Hardware;

/// The messages of these findings have only figures. Those of the others may name paths and members.
const PUBLIC_SUBJECTS: [&str; 5] = ["memory", "open_files", "clock", "node_clock", "system"];
/// In each round, each member signs a heartbeat and two votes.
const MEMBERS: u32 = 500;
const SIGNATURES_PER_MEMBER: u32 = 3;
const FLUSHES: u32 = 20;

/// Measures for some seconds, and returns the report. The card's speed is measured in `dir`.
pub(super) fn make(dir: &Path, findings: &[Finding], status: Option<&StatusDocument>) -> String {
    let hardware = Hardware { root: Path::new("/") };
    let signatures = time_signatures();
    // The temperature is read after that work.
    let sensors = sensors::check(Path::new(SYSFS_PATH));

    let mut booted = hardware.boot();
    booted.push(format!("up for {}", words(process::uptime_ms())));
    let mut network = hardware.interfaces();
    network.extend(status.into_iter().flat_map(describe_connections));
    let mut card = hardware.disks();
    card.push(time_flushes(dir));

    let sections = [
        ("program", vec![describe_program()]),
        ("booted", booted),
        ("network", network),
        ("clock", vec![describe_clock(), hardware.clock_chip()]),
        ("card", card),
        (
            "temperature",
            sensors
                .iter()
                .map(|finding| format!("{}: {}", finding.subject, finding.message))
                .collect(),
        ),
        ("signatures", vec![signatures]),
        ("node", vec![status.map_or("it does not run".to_owned(), describe_health)]),
        ("check", findings.iter().map(describe_finding).collect()),
    ];
    render(&sections)
}

fn render(sections: &[(&str, Vec<String>)]) -> String {
    let mut text = String::new();
    for (title, lines) in sections {
        let lines = if lines.is_empty() { "nothing found".to_owned() } else { lines.join("\n  ") };
        text += &format!("{title}\n  {lines}\n");
    }
    text
}

fn describe_program() -> String {
    let version = env!("CARGO_PKG_VERSION");
    let target = env!("HYPERNODE_TARGET");
    let origin = if runs_card_image() { "on its card image" } else { "on another system" };
    format!("hypernode {version} for {target}, {origin}")
}

fn describe_clock() -> String {
    let is_synchronised = SystemClock::start().now().synchronised;
    if is_synchronised { "set by a time server" } else { "not set by a time server" }.to_owned()
}

fn describe_connections(document: &StatusDocument) -> Vec<String> {
    let Some(status) = &document.status else { return Vec::new() };
    let peers = &status.peers;

    let mut lines =
        vec![format!("connections: {} made, {} accepted", peers.dialled, peers.accepted)];
    for port in &status.ports {
        let state = port.state.map_or("not tested".to_owned(), name_of);
        lines.push(format!("port: {state}"));
    }
    lines
}

fn describe_health(document: &StatusDocument) -> String {
    let mut words = vec![name_of(document.verdict.health)];
    words.extend(document.verdict.reasons.iter().map(|reason| reason.code.clone()));
    words.join(", ")
}

fn describe_finding(finding: &Finding) -> String {
    let line = format!("{:<10}{}", name_of(finding.level), finding.subject);
    if PUBLIC_SUBJECTS.contains(&finding.subject) {
        format!("{line}: {}", finding.message)
    } else {
        line
    }
}

/// The name that a variant without data has in JSON.
fn name_of(variant: impl Serialize) -> String {
    serde_json::json!(variant).as_str().unwrap_or("unknown").to_owned()
}

/// Times the check of one round's signatures, one by one. A node checks many of them in batches,
/// so this is an upper bound.
fn time_signatures() -> String {
    let key = SecretKey::from_seed([1; 32]);
    let network = Hash([0; 32]);
    let count = MEMBERS * SIGNATURES_PER_MEMBER;
    let signatures: Vec<_> = (0..count)
        .map(|number| key.sign(Purpose::Vote, &network, &[&number.to_be_bytes()]))
        .collect();

    let clock = SystemClock::start();
    let began = clock.now().mono;
    let mut valid = 0;
    for (number, signature) in (0..count).zip(&signatures) {
        let parts: [&[u8]; 1] = [&number.to_be_bytes()];
        if key.public().verify(Purpose::Vote, &network, &parts, signature) {
            valid += 1;
        }
    }

    let ms = clock.now().mono.since(began);
    format!("{ms} ms to check {valid} of {count} one by one, as for a round of {MEMBERS} members")
}

/// The node flushes before it signs, and cheap cards are slow at that.
fn time_flushes(dir: &Path) -> String {
    let clock = SystemClock::start();
    let began = clock.now().mono;
    match write_and_flush(dir) {
        Ok(()) => {
            let ms = clock.now().mono.since(began);
            format!("{ms} ms for {FLUSHES} flushed writes")
        }
        Err(error) => format!("no writes could be timed: {}", error.kind()),
    }
}

fn write_and_flush(dir: &Path) -> io::Result<()> {
    let mut file = tempfile::tempfile_in(dir)?;
    for _ in 0..FLUSHES {
        file.write_all(&[0; 4096])?;
        file.sync_data()?;
    }
    Ok(())
}
