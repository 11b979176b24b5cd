//! Monitors, homes and incidents in columns, for a terminal or as CSV.

use hypernode_cli_support::text::table::Table;
use hypernode_monitors::document::{
    HomeDocument, IncidentDocument, MonitorDocument, MonitorState, MonitorSummary,
};
use hypernode_units::csv;
use hypernode_units::date::format_to_second;
use hypernode_units::duration::words;

use super::describe::{format_period, percent_up};

const MONITORS_HEAD: &str =
    "name,member,state,target,every_seconds,time_ms,percent_up,down_since,reason,certificate_ends";
const INCIDENTS_HEAD: &str = "name,member,from,to,seconds,reason,sealed_by";

pub(super) fn monitors_table(monitors: &[MonitorDocument]) -> Table {
    let mut table =
        Table::new(&["name", "member", "state", ">time", ">30 days", ">every", "target"]);
    for monitor @ MonitorDocument { summary, definition, target, .. } in monitors {
        table.add_row(vec![
            summary.name.clone(),
            summary.member.clone(),
            summary.state.name().to_owned(),
            or_dash(median_time_ms(monitor).map(|ms| format!("{ms} ms"))),
            or_dash(percent_up(&summary.days).map(|percent| format!("{percent} %"))),
            definition.timing.cron.clone().unwrap_or(format_period(definition.every_seconds)),
            if definition.is_job() { "a job" } else { target }.to_owned(),
        ]);
    }
    table
}

pub(super) fn homes_table(homes: &[HomeDocument]) -> Table {
    let mut table = Table::new(&["seen from", "at", "state", "result"]);
    for home in homes {
        table.add_row(vec![
            home.member.clone(),
            or_dash(home.at.map(format_to_second)),
            home.state.name().to_owned(),
            or_dash(home.reason.clone().or(home.time_ms.map(|ms| format!("{ms} ms")))),
        ]);
    }
    table
}

pub(super) fn incidents_table(incidents: &[IncidentDocument]) -> Table {
    let mut table = Table::new(&["down from", ">for", "sealed by", "why"]);
    for IncidentDocument { from, to, reason, sealed_by } in incidents {
        table.add_row(vec![
            format_to_second(*from),
            to.map_or("ongoing".to_owned(), |to| words(to.since(*from))),
            or_dash((!sealed_by.is_empty()).then(|| sealed_by.join(", "))),
            reason.clone(),
        ]);
    }
    table
}

pub(super) fn monitors_csv(monitors: &[MonitorDocument]) -> String {
    let rows = monitors.iter().map(|monitor @ MonitorDocument { summary, .. }| {
        [
            summary.name.clone(),
            summary.member.clone(),
            summary.state.name().to_owned(),
            monitor.target.clone(),
            monitor.definition.every_seconds.to_string(),
            median_time_ms(monitor).map(|ms| ms.to_string()).unwrap_or_default(),
            percent_up(&summary.days).unwrap_or_default(),
            summary.down_since.map(format_to_second).unwrap_or_default(),
            monitor.reason.clone().unwrap_or_default(),
            monitor.certificate_ends.map(format_to_second).unwrap_or_default(),
        ]
    });
    csv::render(MONITORS_HEAD, rows)
}

pub(super) fn incidents_csv(monitor: &MonitorSummary) -> String {
    let rows = monitor.incidents.iter().map(|IncidentDocument { from, to, reason, sealed_by }| {
        [
            monitor.name.clone(),
            monitor.member.clone(),
            format_to_second(*from),
            to.map(format_to_second).unwrap_or_default(),
            to.map(|to| to.since(*from).div_ceil(1000).to_string()).unwrap_or_default(),
            reason.clone(),
            sealed_by.join(", "),
        ]
    });
    csv::render(INCIDENTS_HEAD, rows)
}

/// The median of the homes' last times, while the target is up.
fn median_time_ms(monitor: &MonitorDocument) -> Option<u32> {
    if monitor.summary.state != MonitorState::Up {
        return None;
    }
    let mut times: Vec<u32> = monitor.homes.iter().filter_map(|home| home.time_ms).collect();
    times.sort();
    times.get(times.len() / 2).copied()
}

fn or_dash(cell: Option<String>) -> String {
    cell.unwrap_or_else(|| "-".to_owned())
}
