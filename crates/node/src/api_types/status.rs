//! The status of a node, as the API sends it to commands, services and the page.

use std::collections::BTreeMap;

use hypernode_core::contract::status::Status;
use hypernode_core::friends::admission::AdmissionProgress;
use hypernode_core::node::SwitchStatus;
use hypernode_core::report::health::{Health, Verdict};
use hypernode_core::types::hash::Hash;
use hypernode_core::types::name::Name;
use hypernode_notices::document::NoticeText;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};

use super::{AwayDocument, MasternodeDocument, SpaceDocument, TurnsDocument};

/// The status of the node. While its storage has failed, only the required keys are there.
#[derive(Debug, Serialize, Deserialize)]
pub struct StatusDocument {
    #[serde(default, deserialize_with = "if_understood")]
    pub holder: Option<MasternodeDocument>,
    #[serde(flatten)]
    pub verdict: Verdict,
    /// The software version of the node that answers.
    pub version: String,
    /// The name that this node has as a founder of a coin's network. Unlike `name`, it stays when the
    /// node registers.
    pub founder_name: Option<Name>,
    /// How many connections were refused since the process started, by the code of the reason.
    pub refused_connections: BTreeMap<String, u64>,
    /// The process's limit of open file descriptors; null for no limit.
    pub open_files_max: Option<u64>,
    /// The bytes that the process has written to disk; null if the kernel does not count them.
    pub bytes_written: Option<u64>,
    /// The age of the process. Unlike `uptime_ms`, it does not restart when the database is
    /// reopened.
    pub process_ms: u64,
    /// The core's status, whose keys are absent while the storage has failed.
    #[serde(flatten)]
    pub status: Option<Status>,
    #[serde(default, deserialize_with = "if_understood")]
    pub admission: Option<AdmissionProgress>,
    #[serde(default, deserialize_with = "if_understood")]
    pub switch: Option<SwitchStatus>,
    #[serde(default, deserialize_with = "if_understood")]
    pub spaces: Vec<SpaceDocument>,
    pub tasks: Vec<TaskReport>,
    pub away: Vec<AwayDocument>,
    /// The notices and polls of a coin's maintainers that have not ended.
    pub notices: Vec<NoticeText>,
    /// What became of the node's turns. Null if the node cannot read that.
    #[serde(default, deserialize_with = "if_understood")]
    pub turns: Option<TurnsDocument>,
}

/// The status of a supervised job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskReport {
    pub name: String,
    /// How often the job was restarted since the process started.
    pub restarts: u64,
    /// Why the job is down, or `None` while it works.
    pub down: Option<String>,
}

/// An event of `/v1/health/stream` (`hypernode.health_event/1`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthEvent {
    pub health: Health,
    /// Whether the node is a member. Null while its storage has failed.
    pub masternode: Option<bool>,
    /// Changes with each seal, with the codes of the reasons, with who is away, and while alerts wait.
    pub digest: Hash,
}

impl HealthEvent {
    pub const SCHEMA: &str = "hypernode.health_event/1";
}

impl TaskReport {
    /// Describes the job's failure or restarts for the owner. `None` if there is neither.
    pub fn describe(&self) -> Option<String> {
        let TaskReport { name, restarts, down } = self;
        match down {
            Some(cause) => Some(format!("{name} is down: {cause}")),
            None if *restarts > 0 => Some(format!("{name} runs; restarts: {restarts}")),
            None => None,
        }
    }
}

impl StatusDocument {
    /// A document that says nothing about the process, and about what runs beside the core.
    pub fn of_core(verdict: Verdict, status: Option<Status>) -> StatusDocument {
        StatusDocument {
            holder: None,
            verdict,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            founder_name: None,
            refused_connections: BTreeMap::new(),
            open_files_max: None,
            bytes_written: None,
            process_ms: 0,
            status,
            admission: None,
            switch: None,
            spaces: Vec::new(),
            tasks: Vec::new(),
            away: Vec::new(),
            notices: Vec::new(),
            turns: None,
        }
    }
}

/// Deserializes a part of a document, or gives the default if it holds a value that only a newer
/// version knows. The updater must be able to read the health of the version that it has installed.
pub(super) fn if_understood<'de, D: Deserializer<'de>, T: DeserializeOwned + Default>(
    part: D,
) -> Result<T, D::Error> {
    let json = serde_json::Value::deserialize(part)?.to_string();
    Ok(serde_json::from_slice(json.as_bytes()).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn health_is_read_although_a_part_is_of_a_newer_version() {
        let json = r#"{"health": "syncing", "reasons": [], "refused_connections": {},
            "version": "9.0.0", "process_ms": 1, "tasks": [], "away": [], "notices": [],
            "holder": {"registration": {"stage": "new"}}, "spaces": [{"phase": "new"}]}"#;
        let document: StatusDocument = serde_json::from_str(json).unwrap();
        assert_eq!(document.verdict.health.name(), "syncing");
        assert!(document.holder.is_none() && document.spaces.is_empty());
    }
}
