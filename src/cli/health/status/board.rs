//! The line of `status` about the board: temperature, power, memory and card.
//!
//! The node reports no readings, only the reasons that it finds in them. So the command reads the
//! gauges itself if it runs on the node's machine. What neither of them knows is named as unknown.

use std::fs;
use std::path::Path;

use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::api::ApiClient;
use hypernode_cli_support::input::config::Layers;
use hypernode_core::contract::status::DiskLimit;
use hypernode_core::report::health::Verdict;
use hypernode_node::api_types::StatusDocument;
use hypernode_node::host::card::runs_card_image;
use hypernode_node::host::gauges::{
    self, DISK_FREE_WARNING_BYTES, HOT_MILLIDEGREES, LOW_MEMORY_BYTES, SYSFS_PATH, Voltage,
};
use hypernode_units::number::format_bytes;

/// The readings of the node's machine. `None` is unknown.
#[derive(Default)]
pub(super) struct Board {
    pub millidegrees: Option<i64>,
    pub voltage: Option<Voltage>,
    pub available_memory_bytes: Option<u64>,
    pub free_disk_bytes: Option<u64>,
    /// Whether the disk is known to be a card.
    pub has_card: bool,
}

/// What is said about the board, or about one of its parts.
pub(super) struct Reading {
    pub text: String,
    pub is_bad: bool,
}

impl Reading {
    fn good(text: impl Into<String>) -> Reading {
        Reading { text: text.into(), is_bad: false }
    }

    fn bad(text: impl Into<String>) -> Reading {
        Reading { text: text.into(), is_bad: true }
    }
}

impl Board {
    /// Reads the gauges of this machine, unless the node runs on another one.
    pub(super) fn read(global: &GlobalOptions, api: &ApiClient, answer: &StatusDocument) -> Board {
        // The database's room tells of the disk only if the disk is what limits it.
        let disk = answer.status.as_ref().and_then(|status| status.disk);
        let room = disk.filter(|disk| disk.limit == DiskLimit::Disk).map(|disk| disk.room_bytes);
        if api.require_local().is_err() {
            return Board { free_disk_bytes: room, ..Board::default() };
        }

        let sys = Path::new(SYSFS_PATH);
        let meminfo = fs::read_to_string("/proc/meminfo").unwrap_or_default();
        Board {
            millidegrees: gauges::read_millidegrees(sys),
            voltage: gauges::read_voltage(sys),
            available_memory_bytes: gauges::parse_available_memory(&meminfo),
            free_disk_bytes: read_free_disk_bytes(global).or(room),
            has_card: runs_card_image(),
        }
    }

    /// The whole line. A reason in the node's `verdict` counts for more than a good reading.
    pub(super) fn describe(&self, verdict: &Verdict) -> Reading {
        let disk = if self.has_card { "card" } else { "disk" };
        let parts = [
            ("temperature", self.describe_temperature(verdict)),
            ("power", self.describe_power(verdict)),
            ("memory", self.describe_memory(verdict)),
            (disk, self.describe_disk(disk, verdict)),
        ];

        let mut known = Vec::new();
        let mut unknown = Vec::new();
        let mut is_bad = false;
        for (name, reading) in parts {
            match reading {
                Some(reading) => {
                    is_bad |= reading.is_bad;
                    known.push(reading.text);
                }
                None => unknown.push(name),
            }
        }

        let mut clauses = Vec::new();
        if !known.is_empty() {
            clauses.push(known.join(", "));
        }
        match &unknown[..] {
            [] => {}
            [only] => clauses.push(format!("{only} unknown")),
            [others @ .., last] => {
                clauses.push(format!("{} and {last} unknown", others.join(", ")))
            }
        }
        Reading { text: clauses.join("; "), is_bad }
    }

    fn describe_temperature(&self, verdict: &Verdict) -> Option<Reading> {
        let is_reported = has_reason(verdict, &["temperature"]);
        let Some(millidegrees) = self.millidegrees else {
            return is_reported.then(|| Reading::bad("too hot"));
        };
        let degrees = millidegrees / 1000;
        if is_reported || millidegrees >= HOT_MILLIDEGREES {
            return Some(Reading::bad(format!("hot at {degrees} °C")));
        }
        Some(Reading::good(format!("{degrees} °C")))
    }

    fn describe_power(&self, verdict: &Verdict) -> Option<Reading> {
        match self.voltage {
            Some(Voltage::Low) => Some(Reading::bad("power too low")),
            Some(Voltage::WasLow) => Some(Reading::bad("power was low")),
            _ if has_reason(verdict, &["power"]) => Some(Reading::bad("power was low")),
            Some(Voltage::GoodNow | Voltage::GoodSinceStart) => Some(Reading::good("power good")),
            None => None,
        }
    }

    fn describe_memory(&self, verdict: &Verdict) -> Option<Reading> {
        match self.available_memory_bytes {
            Some(bytes) if bytes < LOW_MEMORY_BYTES => {
                Some(Reading::bad(format!("memory only {} free", format_bytes(bytes))))
            }
            _ if has_reason(verdict, &["memory"]) => Some(Reading::bad("memory short")),
            Some(bytes) => Some(Reading::good(format!("memory {} free", format_bytes(bytes)))),
            None => None,
        }
    }

    fn describe_disk(&self, disk: &str, verdict: &Verdict) -> Option<Reading> {
        // Free room would look like "all is well" on a card that fails.
        if has_reason(verdict, &["disk_read_only"]) {
            return Some(Reading::bad(format!("{disk} read-only")));
        }
        if has_reason(verdict, &["storage"]) {
            return Some(Reading::bad(format!("{disk} not usable")));
        }
        if has_reason(verdict, &["database_damaged", "file_damaged", "journal_damaged"]) {
            return Some(Reading::bad(format!("{disk} had damage")));
        }

        let is_filling = has_reason(verdict, &["disk", "disk_fills", "disk_reserve"]);
        let Some(bytes) = self.free_disk_bytes else {
            return is_filling.then(|| Reading::bad(format!("{disk} short of room")));
        };
        let room = format_bytes(bytes);
        if is_filling || bytes < DISK_FREE_WARNING_BYTES {
            return Some(Reading::bad(format!("{disk} only {room} left")));
        }
        Some(Reading::good(format!("{disk} {room} left")))
    }
}

/// The free room beside the database. A node that `--api` names may have its files anywhere.
fn read_free_disk_bytes(global: &GlobalOptions) -> Option<u64> {
    if global.api.is_some() {
        return None;
    }
    let data_dir = Layers::read(global.config()).ok()?.data_dir();
    gauges::read_free_bytes(&data_dir).ok()
}

fn has_reason(verdict: &Verdict, codes: &[&str]) -> bool {
    verdict.reasons.iter().any(|reason| codes.contains(&reason.code.as_str()))
}

#[cfg(test)]
pub(super) mod tests {
    use hypernode_core::report::health::{Health, Reason};

    use super::*;

    pub(crate) fn good_board() -> Board {
        Board {
            millidegrees: Some(52_600),
            voltage: Some(Voltage::GoodSinceStart),
            available_memory_bytes: Some(310 << 20),
            free_disk_bytes: Some(25 << 30),
            has_card: true,
        }
    }

    #[track_caller]
    fn assert_line(board: &Board, codes: &[&str], text: &str, is_bad: bool) {
        let reasons = codes.iter().map(|code| Reason::new(code, "")).collect();
        let line = board.describe(&Verdict { health: Health::Healthy, reasons });
        assert_eq!((line.text.as_str(), line.is_bad), (text, is_bad));
    }

    #[test]
    fn unknown_readings_are_neither_good_nor_zero() {
        let board = Board { voltage: None, ..good_board() };
        let text = "52 °C, memory 310 MiB free, card 25 GiB left; power unknown";
        assert_line(&board, &[], text, false);
        assert_line(&Board::default(), &[], "temperature, power, memory and disk unknown", false);
    }

    #[test]
    fn bad_readings_are_told_in_words() {
        let board = Board {
            millidegrees: Some(HOT_MILLIDEGREES),
            voltage: Some(Voltage::Low),
            available_memory_bytes: Some(40 << 20),
            free_disk_bytes: Some(500 << 20),
            has_card: true,
        };
        let text = "hot at 80 °C, power too low, memory only 40 MiB free, card only 500 MiB left";
        assert_line(&board, &[], text, true);
    }

    #[test]
    fn reasons_of_a_remote_node_are_shown_without_readings() {
        let codes = ["temperature", "power", "memory", "disk"];
        let text = "too hot, power was low, memory short, disk short of room";
        assert_line(&Board::default(), &codes, text, true);
    }

    #[test]
    fn reasons_of_the_node_overrule_good_readings() {
        let text = "52 °C, power was low, memory 310 MiB free, card read-only";
        assert_line(&good_board(), &["power", "storage", "disk_read_only"], text, true);
    }

    #[test]
    fn gauges_of_this_machine_are_not_taken_for_those_of_a_remote_node() {
        let global = GlobalOptions { api: Some("http://127.0.0.1:1".into()), ..Default::default() };
        let verdict = Verdict { health: Health::Healthy, reasons: Vec::new() };
        let answer = StatusDocument::of_core(verdict, None);
        let board = Board::read(&global, &global.client().unwrap(), &answer);
        assert_line(&board, &[], "temperature, power, memory and disk unknown", false);
    }
}
