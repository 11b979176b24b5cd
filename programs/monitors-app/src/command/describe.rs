//! A monitor's state and settings in words.

use hypernode_cli_support::text::output::shell_quote;
use hypernode_core::types::clock::{DAY_MS, Timestamp};
use hypernode_core::types::text::plain;
use hypernode_monitors::definition::{Check, Timing};
use hypernode_monitors::document::{
    ImportOutcome, ImportedMonitor, MonitorDocument, MonitorState, MonitorsDocument, PeriodDocument,
};
use hypernode_monitors::notation::format_statuses;
use hypernode_monitors::probe::TargetError;
use hypernode_units::date::format_to_second;
use hypernode_units::number::format_count;

/// The most monitors that `status` names as down.
const DOWN_NAMES_MAX: usize = 3;

/// The state, the homes that see something else, and the end of the certificate.
pub(super) fn headline(monitor: &MonitorDocument, now: Timestamp) -> String {
    let mut text = state_sentence(monitor);
    if monitor.summary.state != MonitorState::Up {
        let private = Some(TargetError::PrivateAddress.to_string());
        if monitor.own && monitor.homes.iter().any(|home| home.reason == private) {
            let name = shell_quote(&monitor.summary.name);
            text +=
                &format!(" If it is in your home, run `hypernode monitor change {name} --home`.");
        }
        return text;
    }

    for home in monitor.homes.iter().filter(|home| home.state == MonitorState::Down) {
        text += &format!(" It fails from {}{}.", home.member, after_colon(home.reason.as_deref()));
    }
    if let Some(end) = monitor.certificate_ends {
        text += &match end.0.checked_sub(now.0).map(|ms| ms / DAY_MS) {
            None => " Its certificate has expired.".to_owned(),
            Some(0) => " Its certificate ends within a day.".to_owned(),
            Some(days) => format!(" Its certificate ends in {}.", format_count(days, "day")),
        };
    }
    text
}

/// Whether the target is up, and why or from where.
pub(super) fn state_sentence(monitor: &MonitorDocument) -> String {
    let name = &monitor.summary.name;
    let reason = after_colon(monitor.reason.as_deref());
    let agreeing = monitor.homes.iter().filter(|home| home.state == monitor.summary.state);
    match monitor.summary.state {
        MonitorState::Up => {
            let times =
                agreeing.filter_map(|home| Some(format!("{} {} ms", home.member, home.time_ms?)));
            let times = times.collect::<Vec<_>>().join(", ");
            format!("{name} is up{}.", after_colon(Some(&times)))
        }
        MonitorState::Down => {
            let since = monitor.summary.down_since.map(format_to_second);
            let since = since.map(|time| format!(" since {time}")).unwrap_or_default();
            let seen = match &agreeing.map(|home| &*home.member).collect::<Vec<_>>()[..] {
                [] => String::new(),
                [only] => format!(" Seen only from {only}."),
                [others @ .., last] => format!(" Seen from {} and {last}.", others.join(", ")),
            };
            format!("{name} is down{since}{reason}.{seen}")
        }
        MonitorState::Unknown => format!("The state of {name} is unknown{reason}."),
        MonitorState::Paused => format!("{name} is paused{reason}."),
    }
}

/// The settings and figures of a monitor, as labelled lines.
pub(super) fn details(monitor: &MonitorDocument) -> String {
    let MonitorDocument { summary, definition, .. } = monitor;
    let every = format_period(definition.every_seconds);
    let timeout = format_period(definition.timeout_seconds);

    let mut lines = vec![("member", summary.member.clone())];
    if definition.is_job() {
        let cron = definition.timing.cron.as_ref();
        let when = cron.map_or(format!("reports every {every}"), |line| format!("runs at {line}"));
        lines.push(("job", format!("{when}, and may be {timeout} late")));
        lines
            .push(("last report", monitor.last_report.map_or("none".to_owned(), format_to_second)));
        lines.extend(monitor.deadline.map(|at| ("late from", format_to_second(at))));
    } else {
        let only = if definition.is_owner_only() { ", only by its owner's board" } else { "" };
        lines.push(("target", monitor.target.clone()));
        lines.push(("probed", format!("every {every}, with a timeout of {timeout}{only}")));
    }

    lines.extend(check_settings(&definition.check));
    lines.extend(timing_settings(&definition.timing));
    lines.push(("status page", if definition.public { "shown" } else { "not shown" }.to_owned()));

    for (label, periods) in [("24 hours", &summary.hours), ("30 days", &summary.days)] {
        lines.extend(percent_up(periods).map(|percent| (label, format!("{percent} % up"))));
    }
    if let Some(probes) = &summary.probes
        && !probes.is_empty()
    {
        let marks: String =
            probes.iter().map(|(_, is_up)| if *is_up { '+' } else { 'x' }).collect();
        lines.push(("last results", format!("{marks} (+ up, x down)")));
    }

    if !monitor.sealed {
        lines.push(("last change", "applies, but is not sealed yet".to_owned()));
    }

    let lines = lines.iter().map(|(label, text)| format!("{label:<12} {}", plain(text)));
    lines.collect::<Vec<_>>().join("\n")
}

fn describe_wait(seconds: u32) -> String {
    match seconds {
        0 => "at once".to_owned(),
        _ => format!("after {}", format_period(seconds)),
    }
}

fn timing_settings(timing: &Timing) -> Vec<(&'static str, String)> {
    let settings = [
        ("alarm", timing.down_after_seconds.map(describe_wait)),
        ("all-clear", timing.up_after_seconds.map(describe_wait)),
        ("maintenance", timing.maintenance.as_ref().map(ToString::to_string)),
        ("time zone", timing.time_zone.clone()),
    ];
    settings.into_iter().filter_map(|(label, text)| Some((label, text?))).collect()
}

/// A line for each monitor of an import, except for those that are as the file says.
pub(super) fn import_report(monitors: &[ImportedMonitor]) -> String {
    let mut lines = Vec::new();
    for ImportedMonitor { name, outcome, note } in monitors {
        let what = match outcome {
            ImportOutcome::Added => "is added",
            ImportOutcome::Changed => "is changed",
            ImportOutcome::Removed => "is removed",
            ImportOutcome::Kept => "is not in the file, and stays",
            ImportOutcome::Postponed => "waits for the quota",
            ImportOutcome::Unchanged => continue,
        };
        lines.push(format!("{name} {what}{}.", after_colon(note.as_deref())));
    }
    match monitors.len() - lines.len() {
        0 => {}
        1 => lines.push("1 monitor is unchanged.".to_owned()),
        count => lines.push(format!("{count} monitors are unchanged.")),
    }
    lines.join("\n")
}

fn check_settings(check: &Check) -> Vec<(&'static str, String)> {
    let mut lines = Vec::new();
    match check {
        Check::Http {
            url,
            keyword,
            absent,
            json,
            statuses,
            insecure,
            certificate_days,
            has_headers,
        } => {
            lines.push(("status", format_statuses(statuses)));
            lines.extend(keyword.clone().map(|keyword| ("keyword", keyword)));
            lines.extend(absent.clone().map(|keyword| ("absent", keyword)));
            lines.extend(json.as_ref().map(|value| ("JSON value", value.to_string())));
            if *has_headers {
                lines.push(("headers", "set, and kept secret".to_owned()));
            }

            if url.starts_with("https:") {
                let trust = if *insecure { "any is accepted" } else { "checked" };
                let warning = match u64::from(*certificate_days) {
                    0 => "no warning".to_owned(),
                    days => format!("a warning {}", format_count(days, "day")),
                };
                lines.push(("certificate", format!("{trust}; {warning} before it ends")));
            }
        }
        Check::Dns { record, server, expect, .. } => {
            lines.push(("type", format!("{record:?}").to_uppercase()));
            lines.extend(
                server.iter().map(|(host, port)| ("server", format!("{host}, port {port}"))),
            );
            lines.extend(expect.clone().map(|value| ("expects", value)));
        }
        Check::Tcp { .. } | Check::Ping { .. } | Check::Job { .. } => {}
    }
    lines
}

/// Counts this member's monitors by state, and says whether all is well. `None` if it has none.
pub(super) fn count_own(all: &MonitorsDocument) -> Option<(String, bool)> {
    let own: Vec<_> =
        all.monitors.iter().filter(|monitor| monitor.own).map(|monitor| &monitor.summary).collect();
    if own.is_empty() {
        return None;
    }

    let mut parts = Vec::new();
    for state in [MonitorState::Down, MonitorState::Up, MonitorState::Unknown, MonitorState::Paused]
    {
        let in_state = own.iter().filter(|monitor| monitor.state == state);
        let names: Vec<&str> = in_state.map(|monitor| &*monitor.name).collect();
        match (state, names.len()) {
            (_, 0) => {}
            (MonitorState::Down, count @ ..=DOWN_NAMES_MAX) => {
                parts.push(format!("{count} down ({})", names.join(", ")));
            }
            (_, count) => parts.push(format!("{count} {}", state.name())),
        }
    }

    let lacks_prober =
        !all.is_probing && own.iter().any(|monitor| monitor.state != MonitorState::Paused);
    let note = if lacks_prober { "; nothing probes on this board" } else { "" };
    let is_well = !lacks_prober && own.iter().all(|monitor| monitor.state != MonitorState::Down);
    Some((parts.join(", ") + note, is_well))
}

/// The percentage of the known time in which a target was up. It is rounded down, so that 100 means
/// that the target was never down.
pub(super) fn percent_up(periods: &[PeriodDocument]) -> Option<String> {
    let up: u64 = periods.iter().map(|period| u64::from(period.up_seconds)).sum();
    let down: u64 = periods.iter().map(|period| u64::from(period.down_seconds)).sum();
    let hundredths = (up * 10_000).checked_div(up + down)?;
    Some(format!("{}.{:02}", hundredths / 100, hundredths % 100))
}

/// Formats a setting in the largest unit in which it is exact.
pub(super) fn format_period(seconds: u32) -> String {
    match seconds {
        _ if seconds.is_multiple_of(86_400) => format_count(u64::from(seconds / 86_400), "day"),
        _ if seconds.is_multiple_of(3600) => format!("{} h", seconds / 3600),
        _ if seconds.is_multiple_of(60) => format!("{} min", seconds / 60),
        _ => format!("{seconds} s"),
    }
}

fn after_colon(text: Option<&str>) -> String {
    text.filter(|text| !text.is_empty())
        .map(|text| format!(": {}", plain(text)))
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn cloud(state: &str, homes: [Option<u32>; 3]) -> MonitorDocument {
        let reason = "it refuses the connection";
        let home = |(member, time): (&str, Option<u32>)| match time {
            Some(ms) => json!({"member": member, "state": "up", "time_ms": ms}),
            None => json!({"member": member, "state": "down", "reason": reason}),
        };
        let homes: Vec<_> = ["anna", "ben", "cleo"].into_iter().zip(homes).map(home).collect();
        let definition = json!({
            "name": "cloud", "check": {"kind": "ping", "host": "example.org"}, "every_seconds": 60,
            "timeout_seconds": 10, "home": false, "public": false, "paused": false, "since": 0,
        });
        let document = json!({
            "name": "cloud", "member": "anna", "state": state, "down_since": 0, "hours": [],
            "days": [], "incidents": [], "own": true, "target": "", "definition": definition,
            "sealed": true, "reason": reason, "is_checking": false, "homes": homes, "times": [],
            "certificate_ends": 61 * DAY_MS,
        });
        serde_json::from_value(document).unwrap()
    }

    #[test]
    fn headline_says_what_each_home_sees() {
        assert_eq!(
            headline(&cloud("up", [Some(41), Some(63), Some(58)]), Timestamp(0)),
            "cloud is up: anna 41 ms, ben 63 ms, cleo 58 ms. Its certificate ends in 61 days."
        );
        assert_eq!(
            headline(&cloud("up", [Some(41), None, Some(58)]), Timestamp(62 * DAY_MS)),
            "cloud is up: anna 41 ms, cleo 58 ms. It fails from ben: it refuses the connection. \
             Its certificate has expired."
        );
        assert_eq!(
            headline(&cloud("down", [None, None, Some(58)]), Timestamp(0)),
            "cloud is down since 1970-01-01 00:00:00Z: it refuses the connection. Seen \
             from anna and ben."
        );
    }

    #[test]
    fn status_counts_only_own_monitors() {
        let foreign = MonitorDocument { own: false, ..cloud("down", [None; 3]) };
        let mut all =
            MonitorsDocument { monitors: vec![foreign], is_probing: true, has_contact: true };
        assert_eq!(count_own(&all), None);
        all.monitors.push(cloud("up", [None; 3]));
        assert_eq!(count_own(&all), Some(("1 up".to_owned(), true)));
        all.monitors.push(cloud("down", [None; 3]));
        all.is_probing = false;
        let text = "1 down (cloud), 1 up; nothing probes on this board";
        assert_eq!(count_own(&all), Some((text.to_owned(), false)));
    }

    #[test]
    fn one_second_down_is_not_rounded_away() {
        let day = |up_seconds, down_seconds| {
            percent_up(&[PeriodDocument {
                from: Timestamp(0),
                up_seconds,
                down_seconds,
                time_ms: None,
            }])
        };
        assert_eq!(day(86_399, 1).unwrap(), "99.99");
        assert_eq!(day(5, 0).unwrap(), "100.00");
        assert_eq!(day(0, 0), None);
    }
}
