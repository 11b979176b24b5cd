//! The records of the topic `hypernode.monitors`. They are JSON, so that a proof of one can be read.
//!
//! An older member ignores the settings that it does not know, and would alarm in the middle of a
//! maintenance window. A record that it cannot parse would be no better, since it would go on with
//! the monitor's previous definition. So a monitor with newer settings is written as paused, and
//! the key `runs_from` names the first version of the settings whose members run it anyway.

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::record::CONTENT_MAX;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::definition::Definition;
use crate::probe::TargetError;

/// The version of the settings that this program knows. A record without `runs_from` has version 1.
const SETTINGS_VERSION: u64 = 2;

/// The content of one record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[allow(clippy::large_enum_variant, reason = "nearly all records that are kept are definitions")]
pub enum MonitorRecord {
    /// The writer adds or changes a monitor of its own.
    Set(Definition),
    /// The writer removes its monitor with this name.
    Remove(String),
    /// The writer has seen these incidents begin or end.
    Incidents(Vec<IncidentReport>),
}

/// One member's account of an incident.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IncidentReport {
    pub owner: PublicKey,
    pub name: String,
    pub from: Timestamp,
    pub to: Option<Timestamp>,
    pub problem: TargetError,
}

impl MonitorRecord {
    /// The text that is written into the chain.
    pub fn to_text(&self) -> String {
        match self {
            MonitorRecord::Set(definition)
                if definition.has_newer_settings() && !definition.paused =>
            {
                let paused =
                    MonitorRecord::Set(Definition { paused: true, ..definition.clone() }).to_json();
                let open = paused.strip_suffix("}}").expect("an object in an object");
                format!("{open},\"runs_from\":{SETTINGS_VERSION}}}}}")
            }
            _ => self.to_json(),
        }
    }

    fn to_json(&self) -> String {
        serde_json::to_string(self).expect("plain data")
    }

    /// Parses a record. Any member can write anything into the topic, and that is skipped.
    pub fn parse(text: &str) -> Option<MonitorRecord> {
        if text.len() > CONTENT_MAX {
            return None;
        }
        match serde_json::from_str(text).ok()? {
            MonitorRecord::Set(definition) if !definition.is_valid() => None,
            MonitorRecord::Set(definition) if definition.paused => {
                let runs_from = text.parse::<Value>().ok()?["set"]["runs_from"].as_u64();
                let paused = runs_from.is_none_or(|version| version > SETTINGS_VERSION);
                Some(MonitorRecord::Set(Definition { paused, ..definition }))
            }
            record => Some(record),
        }
    }
}
