//! `status --history`: how the node was, hour by hour.

use std::ops::Range;
use std::time::Duration;

use hypernode_cli_support::error::CommandResult;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::api::ApiClient;
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_cli_support::text::table::Table;
use hypernode_core::types::clock::Timestamp;
use hypernode_node::api_types::{HistoryDocument, HistoryRow};
use hypernode_node::disk::status_history::{HOUR_MS, HOURS_KEPT};
use hypernode_units::date;
use hypernode_units::duration::words;

/// The columns `database` and `written`.
const DISK_COLUMNS: Range<usize> = 5..7;
const DAY_HOURS: u64 = 24;
/// Up to this many hours, each hour has a row. Longer periods have a row for each day.
const HOURLY_ROWS_MAX: u64 = 72;

/// Prints the node's history over the `last` period, a day by default. The short form leaves out
/// the disk's figures, so that it fits 80 columns.
pub(crate) fn show(
    api: &ApiClient,
    last: Option<Duration>,
    json: bool,
    is_short: bool,
    out: &mut Output,
) -> CommandResult {
    let hours = last.map_or(DAY_HOURS, |last| last.as_secs().div_ceil(3600)).clamp(1, HOURS_KEPT);
    let path = format!("/v1/history?hours={hours}");
    if json {
        return api.fetch_and_print(&path, out);
    }

    let HistoryDocument { hours: rows, .. } = api.fetch_json(&path)?;
    if rows.is_empty() {
        print_stderr(
            "there is no history yet: it begins ten seconds after the node trusts its clock",
        );
        return Ok(Exit::Done);
    }

    // `step` is the time that one row covers.
    let (step, date_len) = if hours > HOURLY_ROWS_MAX {
        (DAY_HOURS * HOUR_MS, "2026-12-17".len())
    } else {
        (HOUR_MS, "2026-12-17 14:00".len())
    };

    let mut heads = vec![
        "UTC",
        ">ran",
        ">healthy",
        ">CPU",
        ">memory",
        ">database",
        ">written",
        ">traffic",
        ">seal",
        ">missed",
    ];
    let hidden = if is_short { DISK_COLUMNS } else { 0..0 };
    heads.drain(hidden.clone());
    let mut table = Table::new(&heads);

    for group in rows.chunk_by(|one, next| one.at.0 / step == next.at.0 / step) {
        let mut row =
            HistoryRow { at: Timestamp(group[0].at.0 / step * step), ..HistoryRow::default() };
        for hour in group {
            row.merge_next_period(hour);
        }

        let mut cells = vec![
            date::format_to_second(row.at).chars().take(date_len).collect(),
            words(row.seconds * 1000),
            percent(row.healthy_seconds, row.seconds),
            percent(row.cpu_ms, row.seconds * 1000),
            megabytes_or_dash(row.memory_bytes),
            megabytes_or_dash(row.database_bytes),
            megabytes(row.written_bytes),
            megabytes(row.received_bytes + row.sent_bytes),
            row.seal_delay_ms.map_or_else(|| "-".to_owned(), words),
            format!("{} of {}", row.missed, row.missed + row.forged),
        ];
        cells.drain(hidden.clone());
        table.add_row(cells);
    }

    out.table(&table)?;
    Ok(Exit::Done)
}

fn percent(part: u64, all: u64) -> String {
    match (part * 1000).checked_div(all) {
        Some(permille) => format!("{}.{} %", permille / 10, permille % 10),
        None => "-".to_owned(),
    }
}

fn megabytes_or_dash(bytes: u64) -> String {
    if bytes == 0 { "-".to_owned() } else { megabytes(bytes) }
}

fn megabytes(bytes: u64) -> String {
    format!("{}.{} MB", bytes / 1_000_000, bytes / 100_000 % 10)
}
