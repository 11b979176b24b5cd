//! How well members do their work: four columns in the list of members, and the last 30 days of one
//! of them.

use std::collections::BTreeMap;

use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::api::ApiClient;
use hypernode_cli_support::text::output::Output;
use hypernode_core::contract::status::Status;
use hypernode_core::rules::figures::LATENCY_BOUNDS_MS;
use hypernode_core::types::clock::DAY_MS;
use hypernode_core::types::name::{is_called, title};
use hypernode_node::api_types::OutagesDocument;
use hypernode_rewards::figures::{FigureDocument, FiguresDocument};
use hypernode_units::short_form::{OWN_NODE, Purpose, expand_address};
use serde::Serialize;

use crate::cli::members::outages::{self, Since};

const DAYS_SHOWN: u64 = 30;
const A_MONTH_AGO: Since = Since::Ago(DAYS_SHOWN * DAY_MS / 1000);
/// A member that was present for this percentage of a day counts as present all day, since a
/// restart costs a round.
const PRESENT_ALL_DAY_PERCENT: u64 = 90;
/// A day of which the record of outages covers less than this keeps the mark of the sealed figures.
const DAY_COVERAGE_MIN_MS: u64 = 60_000;

/// What a member did in the last 30 days.
#[derive(Serialize)]
struct History<'a> {
    #[serde(flatten)]
    member: &'a FigureDocument,
    /// The oldest first. Null for days before the network or the member.
    days: Vec<Option<Day>>,
}

#[derive(Serialize)]
struct Day {
    /// How many rounds of the day had blocks. The member was present in `there` of them.
    rounds: u64,
    there: u64,
}

/// The codes with which a node says that it has no figures of a period.
const NO_FIGURES_CODES: [&str; 3] = ["bad_query", "not_found", "pruned"];

/// What the node knows about the members' last 30 days.
pub(crate) struct MonthlyMemberStats {
    /// The sealed figures, by address. Empty before the first seal.
    figures: BTreeMap<String, FigureDocument>,
}

impl MonthlyMemberStats {
    /// Fetches the figures of the last 30 days from the node.
    pub(crate) fn read(api: &ApiClient) -> MonthlyMemberStats {
        // The list is still useful without them, and has a dash in their place.
        let figures = api.status().and_then(|status| fetch_figures(api, &status, DAYS_SHOWN, 0));
        let members = match figures {
            Ok(Some(figures)) => figures.members,
            Ok(None) | Err(_) => Vec::new(),
        };
        let by_address = members.into_iter().map(|member| (member.address.clone(), member));
        MonthlyMemberStats { figures: by_address.collect() }
    }

    /// For the list: how much of the time a member was there, how many of its slots it has used,
    /// how many tests it has passed, and its latency.
    pub(crate) fn table_cells(&self, address: &str, present: Option<f32>) -> [String; 4] {
        let present = present.map_or_else(|| "-".to_owned(), outages::percent);
        let Some(member) = self.figures.get(address) else {
            return [present, "-".to_owned(), "-".to_owned(), "-".to_owned()];
        };
        [
            present,
            format!("{} of {}", member.blocks, member.slots),
            percent(member.tests_passed, times_tested(member)),
            member.median_latency_ms.map_or_else(|| "-".to_owned(), latency_bucket_label),
        ]
    }
}

/// Fetches the figures of a span of past days. `None` if the node says that it has none, as for
/// days before the network began.
fn fetch_figures(
    api: &ApiClient,
    status: &Status,
    from_days_ago: u64,
    to_days_ago: u64,
) -> Result<Option<FiguresDocument>, CommandError> {
    let sealed_round = status.seal.round.0;
    let Some(to) = sealed_round.checked_sub(to_days_ago * DAY_MS / status.round_ms) else {
        return Ok(None);
    };
    // The first of these days may begin before the network.
    let from = (sealed_round + 1).saturating_sub(from_days_ago * DAY_MS / status.round_ms);
    match api.fetch_json(&format!("/v1/figures?from={}&to={to}", from.min(to))) {
        Ok(figures) => Ok(Some(figures)),
        Err(failure) if NO_FIGURES_CODES.contains(&failure.code()) => Ok(None),
        Err(failure) => Err(failure),
    }
}

fn times_tested(member: &FigureDocument) -> u64 {
    member.tests_passed + member.tests_failed + member.tests_disputed
}

/// The bucket of latencies with this upper bound.
fn latency_bucket_label(bound_ms: u16) -> String {
    let [.., longest, _] = LATENCY_BOUNDS_MS;
    if bound_ms > longest { format!("> {longest} ms") } else { format!("≤ {bound_ms} ms") }
}

/// How the tests of a member went, in sentences.
fn describe_tests(member: &FigureDocument) -> String {
    let FigureDocument { tests_passed, tests_failed, tests_disputed, .. } = member;
    let mut text = match times_tested(member) {
        0 => "It was not tested yet. Tests need three members, and count two rounds later."
            .to_owned(),
        all => format!(
            "Tests by other members: {tests_passed} of {all} passed, {tests_failed} failed, {tests_disputed} disputed."
        ),
    };
    if let Some(bound_ms) = member.median_latency_ms {
        text += &format!(" Median ping: {}.", latency_bucket_label(bound_ms));
    }
    let as_tester = member.tests_disputed_as_tester;
    if tests_disputed + as_tester > 0 {
        text += &format!(
            "\nIts tests of other members: {as_tester} disputed.\n\
             In a disputed test the two sides contradict each other: they could not reach each other, or one of them lies.\n\
             That is usual between two closed ports. Tests do not change rewards."
        );
    }
    text
}

fn percent(part: u64, of: u64) -> String {
    // Round down, so that 99.9 % is not shown as 100 %.
    (part * 100).checked_div(of).map_or_else(|| "-".to_owned(), |percent| format!("{percent} %"))
}

/// Prints what a member did in the last 30 days, with a mark for each of them.
pub(crate) fn print(api: &ApiClient, who: &str, json: bool, out: &mut Output) -> CommandResult {
    let status = api.status()?;
    let Some(month) = fetch_figures(api, &status, DAYS_SHOWN, 0)? else {
        return Err(CommandError::new(Exit::Later, "no_seal", "no round is sealed yet")
            .action("wait until the first one is: `hypernode status` says when"));
    };

    let mut known = month.members.iter().map(|member| (member.name, member.address.clone()));
    // Words such as `me` mean this node, unless a member has that name.
    let is_own = OWN_NODE.contains(&who)
        && !month.members.iter().any(|member| is_called(member.name, &member.address, who));
    let who = if is_own { &status.address } else { who };
    let who = &expand_address(who, &mut known, Purpose::Show)?;
    let found = month.members.iter().find(|member| is_called(member.name, &member.address, who));
    let Some(member) = found else {
        let message = format!("no member has the name or address {who}");
        return Err(CommandError::new(Exit::Failed, "no_member", message)
            .action("see who there is with `hypernode members`"));
    };

    // For each day, the oldest first: how many rounds count, and in how many the member was there.
    let mut days: Vec<Option<(u64, u64)>> = Vec::new();
    for days_ago in (0..DAYS_SHOWN).rev() {
        let figures = fetch_figures(api, &status, days_ago + 1, days_ago)?;
        let mut of_day = figures.iter().flat_map(|figures| &figures.members);
        let found = of_day.find(|other| other.address == member.address);
        days.push(found.map(|found| (found.of_rounds, found.rounds)));
    }

    if json {
        let days = days.into_iter().map(|day| day.map(|(rounds, there)| Day { rounds, there }));
        out.json("member", &History { member, days: days.collect() })?;
        return Ok(Exit::Done);
    }

    let mut marks: Vec<char> = days.into_iter().map(day_presence_mark).collect();
    // Among friends, the record of outages is finer than the sealed rounds. On a public network it
    // knows less about a member than the chain does.
    let is_among_friends = status.ledger.is_none();
    if is_among_friends {
        apply_outages_to_day_marks(&mut marks, api, &member.address);
    }
    let marks: String = marks.into_iter().collect();

    let presence = match describe_presence(api, &member.address) {
        Some(presence) if is_among_friends => presence,
        _ => String::new(),
    };
    let called = title(out.names().name(member.name, &member.address), &member.address);
    let FigureDocument { rounds, blocks, slots, .. } = member;
    let all = member.of_rounds;
    out.line(format_args!(
        "{called} in the last {DAYS_SHOWN} days\n\n{marks}  today\n■ there all day  ▪ a part of it  · away\n\n\
         {presence}\
         For rewards, it was there in {rounds} of {all} rounds, and has forged {blocks} blocks in its {slots} slots."
    ))?;
    out.line(describe_tests(member))?;
    Ok(Exit::Done)
}

/// How much of the time a member was there, as a line. `None` if the node does not know.
fn describe_presence(api: &ApiClient, address: &str) -> Option<String> {
    let answer: OutagesDocument =
        api.fetch_json(&outages::api_path(Some(address), Some(A_MONTH_AGO))).ok()?;
    let present = outages::percent(answer.members.first()?.present?);
    let outages = match answer.outages.len() {
        0 => "no outage".to_owned(),
        1 => "1 outage: `hypernode outages` shows it".to_owned(),
        count => format!("{count} outages: `hypernode outages` lists them"),
    };
    Some(format!("It was present {present} of the known time, with {outages}.\n"))
}

/// Takes the marks from the record of outages, for the days that it covers. The sealed figures know
/// only whole rounds.
fn apply_outages_to_day_marks(marks: &mut [char], api: &ApiClient, address: &str) {
    // The times of the days that have their marks already.
    let mut later_present_ms = 0;
    let mut later_known_ms = 0;
    for (days, mark) in (1_u64..).zip(marks.iter_mut().rev()) {
        let since = Some(Since::Ago(days * DAY_MS / 1000));
        let path = outages::api_path(Some(address), since);
        let Ok(OutagesDocument { members, .. }) = api.fetch_json(&path) else { return };
        let Some(member) = members.first() else { return };
        let known_ms = member.present_ms + member.out_ms;

        let day_known_ms = known_ms.saturating_sub(later_known_ms);
        let day_present_ms = member.present_ms.saturating_sub(later_present_ms);
        // Each answer ends a moment later than the one before, so a tiny difference is not data.
        if day_known_ms >= DAY_COVERAGE_MIN_MS || (days == 1 && day_known_ms > 0) {
            *mark = day_presence_mark(Some((day_known_ms, day_present_ms)));
        }
        later_present_ms = member.present_ms;
        later_known_ms = known_ms;
    }
}

/// The symbol for a day, from its total and the part in which the member was present.
fn day_presence_mark(figures: Option<(u64, u64)>) -> char {
    match figures {
        None | Some((0, _)) => ' ',
        Some((_, 0)) => '·',
        Some((all, there)) if there * 100 >= all * PRESENT_ALL_DAY_PERCENT => '■',
        Some(_) => '▪',
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mark_says_how_much_of_a_day_somebody_was_there() {
        let marks =
            [None, Some((0, 0)), Some((24, 0)), Some((24, 3)), Some((24, 22)), Some((24, 24))];
        assert_eq!(marks.map(day_presence_mark), [' ', ' ', '·', '▪', '■', '■']);
        assert_eq!((percent(719, 720), percent(0, 0)), ("99 %".to_owned(), "-".to_owned()));
    }
}
