//! Puts the monitors that have stopped on this board into a backup, with their passwords.
//!
//! The chain has their definitions, but only the board's file has their headers and ping secrets. A
//! coin's build lacks the monitors' types, so it pairs the two as plain JSON.

use std::io;
use std::path::Path;

use hypernode_core::types::hash::hash;
use hypernode_core::types::key::PublicKey;
use hypernode_node::disk::backup_file::CarriedMonitor;
use hypernode_node::disk::json_file;
use serde::Deserialize;
use serde_json::{Value, json};

const SECRETS_FILE: &str = "monitors/secrets.json";

/// An entry of the monitors' file.
#[derive(Deserialize)]
pub(super) struct SavedSecrets {
    id: [u8; 12],
    check: Value,
    secrets: Value,
}

pub(super) fn read_secrets(data_dir: &Path) -> io::Result<Vec<SavedSecrets>> {
    json_file::read(&data_dir.join(SECRETS_FILE))
}

/// The monitor that this record sets. Its secrets come from the board's file, or else from the
/// monitors that a backup has `brought`. They never go to another target than their own.
pub(super) fn with_secrets(
    record: String,
    owner: &PublicKey,
    saved: &[SavedSecrets],
    brought: &[CarriedMonitor],
) -> CarriedMonitor {
    let (name, target) = parse_definition(&record);
    let digest = hash("monitor", &[&owner.0, name.as_bytes()]);

    let on_board = saved
        .iter()
        .find(|entry| digest.0.starts_with(&entry.id) && target_of(entry.check.clone()) == target);
    let in_backup = brought
        .iter()
        .find(|monitor| parse_definition(&monitor.record) == (name.clone(), target.clone()));
    let secrets = match (on_board, in_backup) {
        (Some(entry), _) => entry.secrets.clone(),
        (None, Some(monitor)) => monitor.secrets.clone(),
        (None, None) => no_secrets(),
    };
    CarriedMonitor { record, secrets }
}

fn no_secrets() -> Value {
    json!({ "headers": [], "ping": null })
}

/// The name of a monitor in the form from which its id is made, and its target.
fn parse_definition(record: &str) -> (String, Value) {
    let record: Value = serde_json::from_str(record).unwrap_or_default();
    let name = record["set"]["name"].as_str().unwrap_or_default();
    let name = name.to_lowercase().replace('\u{fe0f}', "").replace('’', "'");
    (name, target_of(record["set"]["check"].clone()))
}

/// A check without the settings that an owner may change without typing the headers again.
fn target_of(mut check: Value) -> Value {
    if let Some(settings) = check.as_object_mut() {
        settings.remove("absent");
        settings.remove("json");
    }
    check
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWNER: PublicKey = PublicKey([1; 32]);

    fn record(name: &str, url: &str) -> String {
        json!({"set": {"name": name, "check": {"url": url, "absent": "error"}}}).to_string()
    }

    #[test]
    fn secrets_go_only_with_the_monitor_and_the_target_that_they_were_given_for() {
        let id = *hash("monitor", &[&OWNER.0, b"shop"]).0.first_chunk().unwrap();
        let saved =
            [SavedSecrets { id, check: json!({"url": "a"}), secrets: json!("on the board") }];
        let brought =
            [CarriedMonitor { record: record("nas", "b"), secrets: json!("in the backup") }];

        for (name, url, secrets) in [
            ("Shop", "a", json!("on the board")),
            ("nas", "b", json!("in the backup")),
            ("shop", "b", no_secrets()),
            ("nas", "a", no_secrets()),
        ] {
            let monitor = with_secrets(record(name, url), &OWNER, &saved, &brought);
            assert_eq!(monitor.secrets, secrets, "{name} at {url}");
        }
    }
}
