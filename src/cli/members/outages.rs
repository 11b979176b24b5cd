//! `outages`: lists when members were out, and why.

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::period;
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_cli_support::text::table::Table;
use hypernode_core::homes::line::VerdictKind;
use hypernode_core::homes::outages::{Outage, OutageCause};
use hypernode_core::types::name::title;
use hypernode_node::api_types::{OutageDocument, OutagesDocument, UnattributedOutageDocument};
use hypernode_node::host::clock::SystemClock;
use hypernode_units::csv;
use hypernode_units::date::format_to_second;
use hypernode_units::duration::words;

const CSV_HEAD: &str = "name,address,from,to,seconds,cause,from_known,to_known,confirmed";

/// List when members were out in the last 90 days, and whether each was off, stopped or cut off.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "outages")]
pub(crate) struct Outages {
    /// only the time since a day or moment in UTC, as in 2026-12-01, or the last 6h or 7d
    #[argh(option, from_str_fn(parse_since))]
    pub since: Option<Since>,

    /// print lines with commas, for spreadsheets
    #[argh(switch)]
    pub csv: bool,

    /// name or address of a member; all members otherwise
    #[argh(positional)]
    pub member: Option<String>,
}

/// Where the list begins, in seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Since {
    UnixTime(u64),
    Ago(u64),
}

impl Outages {
    /// Prints the outages, the newest first.
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        if self.csv && global.json {
            return Err(CommandError::usage("--csv and --json exclude each other"));
        }
        let now = SystemClock::start().now().wall.0 / 1000;
        if matches!(self.since, Some(Since::UnixTime(since)) if since > now) {
            return Err(CommandError::usage(
                "--since names a time in the future; it is read as UTC",
            ));
        }

        let api = global.client()?;
        let path = api_path(self.member.as_deref(), self.since);
        if global.json {
            return api.fetch_and_print(&path, out);
        }

        let mut answer: OutagesDocument = api.fetch_json(&path)?;
        if answer.left_out > 0 {
            print_stderr(format_args!(
                "{} older outages are left out: ask for one member",
                answer.left_out
            ));
        }
        answer.members.sort_by_key(|member| member.name);
        if self.csv {
            out.verbatim(csv(&answer))?;
        } else {
            out.line(report(&answer, out))?;
        }
        Ok(Exit::Done)
    }
}

/// The API path that lists the outages of a member, or of all members.
pub(super) fn api_path(member: Option<&str>, since: Option<Since>) -> String {
    let seconds = match since {
        None => 0,
        Some(Since::UnixTime(seconds)) => seconds,
        Some(Since::Ago(seconds)) => {
            (SystemClock::start().now().wall.0 / 1000).saturating_sub(seconds)
        }
    };
    let mut query = form_urlencoded::Serializer::new(String::new());
    query.append_pair("since", &seconds.to_string());
    if let Some(member) = member {
        query.append_pair("member", member);
    }
    format!("/v1/outages?{}", query.finish())
}

/// Formats a fraction as a percentage with at most one decimal.
pub(super) fn percent(part: f32) -> String {
    format!("{} %", format!("{:.1}", part * 100.0).trim_end_matches(".0"))
}

fn parse_since(text: &str) -> Result<Since, String> {
    period::parse_time(text).map(|at| Since::UnixTime(at.0 / 1000))
}

fn report(answer: &OutagesDocument, out: &Output) -> String {
    let knows_nothing = answer
        .members
        .iter()
        .all(|member| member.present_ms + member.out_ms + member.unknown_ms == 0);
    if knows_nothing {
        return "This node knows nothing about that time. Only members keep a record of outages."
            .to_owned();
    }

    let mut outages = Table::new(&["member", "from", "to", ">for", "why"]);
    for OutageDocument { name, address, outage, verdict } in &answer.outages {
        let to = outage.to.map_or_else(|| "not back yet".to_owned(), format_to_second);
        outages.add_row(vec![
            out.member(*name, address),
            format!("{}{}", format_to_second(outage.from), doubt_mark(outage.from_known)),
            format!("{to}{}", doubt_mark(outage.to_known)),
            format_duration(outage.to.unwrap_or(answer.time).since(outage.from)),
            describe_cause(outage, *verdict),
        ]);
    }

    let mut text = if answer.outages.is_empty() {
        "No outage is known. `hypernode duties` also lists turns missed in a short break."
            .to_owned()
    } else {
        outages.render_to_width(out.columns())
    };
    if answer.outages.iter().any(|row| !row.outage.from_known || !row.outage.to_known) {
        text += "\n\n? No member saw this moment. It is the nearest one that is known.";
    }
    for undecided in &answer.undecided {
        text += &format!("\n\n{}", describe_undecided(undecided));
    }

    let mut members = Table::new(&["member", ">present", ">there", ">out", ">unknown"]);
    let (known, unseen): (Vec<_>, Vec<_>) =
        answer.members.iter().partition(|member| member.name.is_some() || member.present.is_some());
    for member in known {
        let present = member.present.map_or_else(|| "unknown".to_owned(), percent);
        let mut row = vec![out.member(member.name, &member.address), present];
        let sums = [member.present_ms, member.out_ms, member.unknown_ms];
        row.extend(sums.map(|ms| if ms == 0 { "-".to_owned() } else { format_duration(ms) }));
        members.add_row(row);
    }

    text += &format!("\n\n{}", members.render_to_width(out.columns()));
    if !unseen.is_empty() {
        text += &format!("\n\nNothing is known of {} more.", unseen.len());
    }
    text
}

fn doubt_mark(is_known: bool) -> &'static str {
    if is_known { "" } else { "?" }
}

fn describe_undecided(outage: &UnattributedOutageDocument) -> String {
    let who = title(outage.name, &outage.address);
    let other = title(outage.other_name, &outage.other_address);
    let from = format_to_second(outage.from);
    match outage.to.map(format_to_second) {
        None => format!(
            "{who} has reached nobody since {from}. Either its own line is down, or {other} is out."
        ),
        Some(to) => format!(
            "{who} reached nobody from {from} to {to}. Either its own line was down, or {other} was out."
        ),
    }
}

/// Formats a duration. Below an hour it is exact to the second.
fn format_duration(ms: u64) -> String {
    match seconds(ms) {
        seconds @ 0..60 => format!("{seconds} s"),
        seconds @ 60..3600 => format!("{} min {} s", seconds / 60, seconds % 60),
        _ => words(ms),
    }
}

/// Rounds milliseconds to seconds, and gives at least 1.
fn seconds(ms: u64) -> u64 {
    (ms.saturating_add(500) / 1000).max(1)
}

fn describe_cause(outage: &Outage, verdict: Option<VerdictKind>) -> String {
    let cause = match (outage.cause, verdict) {
        (_, Some(VerdictKind::PowerOff)) => "off: the power was off",
        (_, Some(VerdictKind::LineDown)) => "cut off: its internet was down",
        (_, Some(VerdictKind::Unreachable)) => "unknown: unreachable from here",
        (OutageCause::Off, Some(VerdictKind::Stopped)) => "off: the program crashed",
        (OutageCause::Off, _) => "off: no power, or a crash",
        (OutageCause::CutOff, _) => "cut off: it ran, and reached nobody",
        (other, _) => other.name(),
    };
    if outage.confirmed { cause.to_owned() } else { format!("{cause}; only one member says so") }
}

fn csv(answer: &OutagesDocument) -> String {
    let lines = answer.outages.iter().map(|OutageDocument { name, address, outage, .. }| {
        let length = outage.to.map(|to| seconds(to.since(outage.from)).to_string());
        [
            name.map(|name| name.to_string()).unwrap_or_default(),
            address.clone(),
            format_to_second(outage.from),
            outage.to.map(format_to_second).unwrap_or_default(),
            length.unwrap_or_default(),
            outage.cause.name().to_owned(),
            outage.from_known.to_string(),
            outage.to_known.to_string(),
            outage.confirmed.to_string(),
        ]
    });
    csv::render(CSV_HEAD, lines)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer() -> OutagesDocument {
        let outage = |name: &str, from: u64, to: Option<u64>, cause: &str, is_sure: bool| {
            serde_json::json!({"name": name, "address": "tAddress", "from": from, "to": to, "cause": cause,
                "from_known": is_sure, "to_known": true, "confirmed": is_sure})
        };
        let document = serde_json::json!({
            "time": 1_000_000, "left_out": 0, "undecided": [],
            "outages": [outage("bob", 900_000, None, "later", false), outage("anna", 1_000, Some(372_000), "off", true)],
            "members": [{"name": "anna", "address": "tAddress", "present": 0.629, "present_ms": 629_000, "out_ms": 371_000, "unknown_ms": 0}],
        });
        serde_json::from_value(document).unwrap()
    }

    #[test]
    fn report_marks_what_is_not_certain() {
        let expected = "\
member  from                   to                           for  why
bob     1970-01-01 00:15:00Z?  not back yet          1 min 40 s  unknown; only one member says so
anna    1970-01-01 00:00:01Z   1970-01-01 00:06:12Z  6 min 11 s  off: no power, or a crash

? No member saw this moment. It is the nearest one that is known.

member  present        there         out  unknown
anna     62.9 %  10 min 29 s  6 min 11 s        -";
        assert_eq!(report(&answer(), &Output::stdout()), expected);
    }

    #[test]
    fn csv_has_a_line_for_each_outage() {
        let lines = [
            CSV_HEAD,
            "bob,tAddress,1970-01-01 00:15:00Z,,,unknown,false,true,false",
            "anna,tAddress,1970-01-01 00:00:01Z,1970-01-01 00:06:12Z,371,off,true,true,true",
        ];
        assert_eq!(csv(&answer()), lines.join("\n"));
    }

    #[test]
    fn since_is_a_day_or_a_duration() {
        assert_eq!(parse_since("1970-01-02"), Ok(Since::UnixTime(86_400)));
        assert!(parse_since("7d").is_ok() && parse_since("7").is_err());
    }

    #[test]
    fn only_a_whole_is_100_percent() {
        assert_eq!([1.0, 0.999, 0.5, 0.0].map(percent), ["100 %", "99.9 %", "50 %", "0 %"]);
    }
}
