//! The old network file, and the network that succeeds it.
//!
//! Founders migrate on their own, at different times and perhaps with different versions. So the
//! successor depends on the old file alone: on no clock, and on no default that may change.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::{file, network_file};
use hypernode_core::types::network::Network;
use hypernode_core::types::toml_size;
use serde::Deserialize;
use toml::{Table, Value};

use super::files;

pub(crate) struct OldNetwork {
    path: PathBuf,
    pub successor: Network,
    pub warnings: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct OldNetworkFile {
    name: String,
    #[serde(rename = "magic")]
    _magic: u32,
    origin: i64,
    slot_seconds: u32,
    slots: u32,
    seal_slots: u32,
    first_round: i64,
    source: OldSource,
    #[serde(default)]
    founders: Vec<OldFounder>,
    parameters: Vec<OldEntry>,
    #[serde(default)]
    checkpoint: Vec<Table>,
}

#[derive(Deserialize, PartialEq)]
#[serde(rename_all = "lowercase")]
enum OldSource {
    List,
    Ledger,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct OldFounder {
    public_key: String,
    weight: u8,
    ip: Ipv4Addr,
    port: u16,
}

#[derive(Deserialize)]
struct OldEntry {
    values: OldParameters,
}

/// The old parameters, except `active_min` and `inbound_per_block`, which no rule reads any more.
#[derive(Deserialize)]
struct OldParameters {
    prefix: u8,
    clock: String,
    messages_min: u32,
    senders_min: u32,
    messages_max: u32,
    activity_rounds: u32,
    tests_per_slot: u32,
    test_kinds: Vec<String>,
    dial_count: u32,
    forge_peers_min: u32,
    ledger: Table,
}

/// Whether this is an old network file: only those have a `magic`.
pub fn is_old(path: &Path) -> bool {
    path.is_file() && read(path).is_ok_and(|text| is_old_network_file(&text))
}

fn read(path: &Path) -> Result<String, CommandError> {
    file::read(path, network_file::FILE_BYTES_MAX, "network file")
}

fn is_old_network_file(text: &str) -> bool {
    text.lines().filter_map(|line| line.split_once('=')).any(|(key, _)| key.trim() == "magic")
}

impl OldNetwork {
    /// Reads an old network file and derives its successor. `None` if the file is not old.
    pub(crate) fn read(path: &Path) -> Result<Option<OldNetwork>, CommandError> {
        let text = read(path)?;
        if !is_old_network_file(&text) {
            return Ok(None);
        }
        let wrong = |why: &str| {
            let message = format!("old network file {} is wrong: {why}", path.display());
            CommandError::new(Exit::Configuration, "network", message)
                .action("take the file of another founder; nothing has been changed")
        };
        toml_size::check(&text).map_err(|error| wrong(&error.to_string()))?;
        let old: OldNetworkFile = toml::from_str(&text).map_err(|error| {
            let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
            wrong(&format!("line {}: {}", before.matches('\n').count() + 1, error.message()))
        })?;
        // The last entry is what the founders had agreed on for the future.
        let values = &old.parameters.last().ok_or_else(|| wrong("it has no parameters"))?.values;
        let successor = Network::parse(&successor_network_toml(&old, values).to_string());
        let successor = successor.map_err(|error| wrong(&error.to_string()))?;
        Ok(Some(OldNetwork { path: path.to_owned(), successor, warnings: warnings(&old, values) }))
    }

    /// Replaces the file with that of the successor. Returns where the old file is kept.
    pub(crate) fn replace(&self) -> Result<PathBuf, CommandError> {
        let text = format!("# Made by `hypernode db migrate`.\n{}", self.successor.to_toml());
        files::replace_text(&self.path, "format-1", &text)
    }
}

fn table<const N: usize>(entries: [(&str, Value); N]) -> Table {
    entries.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
}

fn successor_network_toml(old: &OldNetworkFile, values: &OldParameters) -> Table {
    let has_ledger = old.source == OldSource::Ledger;
    // These are the defaults of release 0.1.0 for the main network and for a network of friends.
    let (voting_rounds, record_bytes) = if has_ledger { (168, 4_096) } else { (20, 65_536) };

    let constants = table([
        ("prefix", values.prefix.into()),
        ("clock", values.clock.clone().into()),
        ("messages_min", 0.into()),
        ("senders_min", 0.into()),
        ("test_kinds", values.test_kinds.clone().into()),
        ("forge_peers_min", values.forge_peers_min.into()),
    ]);

    let activity_rounds = values.activity_rounds.min(10_000);
    let parameters = table([
        ("messages_max", values.messages_max.into()),
        ("activity_rounds", activity_rounds.into()),
        ("voting_rounds", activity_rounds.max(voting_rounds).into()),
        ("tests_per_slot", values.tests_per_slot.into()),
        ("dial_count", values.dial_count.into()),
        ("record_bytes", record_bytes.into()),
    ]);

    let founders = old.founders.iter().map(|founder| {
        table([
            ("public_key", founder.public_key.clone().into()),
            ("weight", founder.weight.into()),
            ("endpoint", format!("{}:{}", founder.ip, founder.port).into()),
        ])
    });

    let mut file = table([
        ("name", old.name.clone().into()),
        ("origin", old.origin.into()),
        ("slot_seconds", old.slot_seconds.into()),
        ("slots", old.slots.into()),
        ("seal_slots", old.seal_slots.into()),
        ("first_round", old.first_round.into()),
        ("source", if has_ledger { "ledger" } else { "members" }.into()),
        ("constants", constants.into()),
        ("parameters", parameters.into()),
        ("founders", founders.collect::<Vec<_>>().into()),
    ]);
    if has_ledger {
        file.insert("ledger".to_owned(), values.ledger.clone().into());
    }
    file
}

fn warnings(old: &OldNetworkFile, values: &OldParameters) -> Vec<String> {
    let mut warnings = Vec::new();
    if values.messages_min > 0 || values.senders_min > 0 {
        warnings.push("messages_min and senders_min are now 0: no other value is safe");
    }
    if old.parameters.len() > 1 {
        warnings.push("of the old file's sets of parameters, the new network has the last");
    }
    if !old.checkpoint.is_empty() {
        warnings.push(
            "the listed checkpoints belong to the old chain, and are left out: the new network seals only \
             if more than two thirds of the founders' weight run",
        );
    }
    warnings.into_iter().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::network::Source;

    use super::*;

    const OLD: &str = include_str!("../../../../tests/released/format-1/network.toml");

    fn migrated(text: &str) -> Result<OldNetwork, CommandError> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        OldNetwork::read(file.path()).map(Option::unwrap)
    }

    #[test]
    fn successor_has_the_same_id_in_every_version_however_the_file_was_saved() {
        for text in [OLD.to_owned(), format!("\u{feff}{}", OLD.replace('\n', "\r\n"))] {
            let id = migrated(&text).unwrap().successor.id();
            assert_eq!(
                id.to_string(),
                "cd55d8c89482de4d3cb5761d0d2c8f026ef6e431afbb48d248b4ef6766e3f3e8"
            );
        }
    }

    #[test]
    fn successor_has_the_ledger_and_the_last_parameters_and_allows_empty_blocks() {
        let entry = &OLD[OLD.find("[[parameters]]").unwrap()..OLD.find("# node-1").unwrap()];
        let later = entry
            .replace("from_round = 0", "from_round = 9")
            .replace("messages_min = 0", "messages_min = 1")
            .replace("activity_rounds = 1", "activity_rounds = 200");
        let old = migrated(&(OLD.replace("\"list\"", "\"ledger\"") + &later)).unwrap();
        let new = &old.successor;
        assert_eq!((new.source, new.ledger.depth), (Source::Ledger, 2));
        assert_eq!((new.parameters.activity_rounds, new.parameters.voting_rounds), (200, 200));
        assert_eq!((new.constants.messages_min, old.warnings.len()), (0, 2));
    }

    #[test]
    fn wrong_old_file_is_refused_with_its_line() {
        let failure = migrated(&OLD.replace("slots = 3", "slots = three")).err().unwrap();
        assert!(failure.message().contains("is wrong: line 6: "), "{}", failure.message());
    }
}
