//! `status`: how a node is, on one screen.

use std::fmt::Display;
use std::path::Path;
use std::time::Duration;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::check::{Finding, Level, REASONS_WITH_OWN_LINES};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::api::{self, ApiClient};
use hypernode_cli_support::input::config::Layers;
use hypernode_cli_support::input::period;
use hypernode_cli_support::text::output::{Output, shorten_address};
use hypernode_cli_support::text::repeat::print_every_second;
use hypernode_cli_support::text::rules;
use hypernode_cli_support::text::seal::{describe_late, describe_missing_voters};
use hypernode_cli_support::text::style::Style;
use hypernode_cli_support::text::wrap::{COLUMNS, wrap};
use hypernode_core::contract::note::{ClockDistrust, Ruling};
use hypernode_core::contract::status::{
    ClockStatus, ConflictStatus, EvidenceStatus, PeerCounts, SealStatus, Status, SyncStatus,
};
use hypernode_core::report::ages::{idle_ms_until_next_beat, seal_age};
use hypernode_core::report::health::{Health, Reason, Verdict};
use hypernode_core::types::clock::{SealIndex, Timestamp};
use hypernode_core::types::name::{Name, title};
use hypernode_core::types::text::plain;
use hypernode_node::api_types::{MemberNames, StatusDocument, TurnsDocument};
use hypernode_node::host::clock::SystemClock;
use hypernode_units::date;
use hypernode_units::duration::{format_precise, words};
use hypernode_units::number::format_count;

use self::board::{Board, Reading};
use self::layout::Size;
use super::alerts;
use super::duties::{describe_counts, list_turns};
use crate::side_products::SIDE_PRODUCTS;

pub(crate) mod beside;
mod board;
mod history;
pub(crate) mod holder;
mod layout;
mod ledger;
pub(crate) mod reach;
mod screen;
pub(crate) mod storage;

/// How many failed turns are listed, and how many others.
const DUTIES_SHOWN: usize = 4;
/// The most missing voters that are listed by name.
const MISSING_SHOWN: usize = 4;
/// The most offences that are listed.
const OFFENCES_SHOWN_MAX: usize = 5;
/// How often `--follow` wants a sign of life.
const FOLLOW_SECONDS: u64 = 10;
const HOUR_MS: u64 = 3_600_000;
/// The width of the labels, with the space after them.
const LABEL_COLUMNS: usize = 10;
/// The width of the text after the labels.
const TEXT_WIDTH: usize = COLUMNS - LABEL_COLUMNS;

/// Show how a node is: notices, health, standing, pay, board, next turn.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "status")]
pub(crate) struct StatusCommand {
    /// look again each second
    #[argh(switch)]
    pub watch: bool,

    /// print the health whenever it changes, and end if the node stops or hangs. With --json, print each
    /// event of /v1/health/stream
    #[argh(switch)]
    pub follow: bool,

    /// show everything, as in a pipe, and not only what fits on a screen
    #[argh(switch)]
    pub all: bool,

    /// show a row for each of the last 24 hours instead: health, CPU, memory, disk, traffic, seals
    #[argh(switch)]
    pub history: bool,

    /// with --history: so far back, such as 7d, or since a day or time in UTC; a year at most.
    /// Beyond three days a row is a day
    #[argh(option, from_str_fn(period::parse_lookback))]
    pub last: Option<Duration>,
}

/// The text of a status: lines that each begin with a column for a label. What is wrong is shown
/// right below the health.
pub(crate) struct Lines {
    paragraphs: Vec<Paragraph>,
    /// What is wrong, without colours and line breaks, for the short status.
    problems: Vec<Problem>,
    style: Style,
    names: MemberNames,
}

/// The lines under one label.
struct Paragraph {
    label: String,
    text: String,
    /// Whether it is shown before the others.
    is_first: bool,
}

/// A text about something that the owner should see, with the label of its paragraph.
struct Problem {
    label: String,
    text: String,
    tone: Tone,
}

/// The colour of a text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Tone {
    Plain,
    Good,
    Warn,
    Bad,
}

impl Tone {
    fn warn_if(is_wrong: bool) -> Tone {
        if is_wrong { Tone::Warn } else { Tone::Plain }
    }

    fn of_health(health: Health) -> Tone {
        match health {
            Health::Healthy => Tone::Good,
            Health::Starting | Health::Syncing => Tone::Warn,
            Health::Degraded | Health::Halted | Health::StorageFailed => Tone::Bad,
        }
    }

    /// A reason that leaves the node healthy is a hint, and no good news.
    fn of_reason(reason: &Reason) -> Tone {
        if reason.health == Health::Healthy { Tone::Plain } else { Tone::of_health(reason.health) }
    }

    fn paint(self, style: Style, text: &str) -> String {
        match self {
            Tone::Plain => text.to_owned(),
            Tone::Good => style.good(text),
            Tone::Warn => style.warn(text),
            Tone::Bad => style.bad(text),
        }
    }
}

impl Lines {
    pub(crate) fn new(style: Style) -> Lines {
        Lines { paragraphs: Vec::new(), problems: Vec::new(), style, names: MemberNames::default() }
    }

    fn member(&self, name: Option<Name>, address: &str) -> String {
        title(self.names.name(name, address), &shorten_address(address))
    }

    /// Adds a line as it is.
    fn put(&mut self, label: &str, text: impl Display) {
        let line = format!("{label:<9} {text}");
        match self.paragraphs.last_mut() {
            Some(paragraph) if label.is_empty() => paragraph.text.extend(["\n", &line]),
            _ => self.paragraphs.push(Paragraph {
                label: label.to_owned(),
                text: line,
                is_first: false,
            }),
        }
    }

    /// Adds a line about a problem, without wrapping it.
    fn put_problem(&mut self, label: &str, text: &str, tone: Tone) {
        self.put(label, tone.paint(self.style, text));
        self.mark_problem(text, tone);
    }

    /// Notes that the text which was added last is a problem, and moves its paragraph up.
    fn mark_problem(&mut self, text: &str, tone: Tone) {
        if let Some(last) = self.paragraphs.last_mut() {
            last.is_first = true;
            self.problems.push(Problem { label: last.label.clone(), text: text.to_owned(), tone });
        }
    }

    /// Adds a text and wraps it. Unless `is_well`, it is coloured as a warning and moved up.
    fn add(&mut self, mut label: &str, text: &str, is_well: bool) {
        for line in wrapped(&plain(text)) {
            let line = if is_well { line } else { self.style.warn(line) };
            self.put(label, line);
            label = "";
        }
        if !is_well {
            self.mark_problem(text, Tone::Warn);
        }
    }

    pub(crate) fn render(&self) -> String {
        let first = self.paragraphs.iter().filter(|paragraph| paragraph.is_first);
        let others = self.paragraphs.iter().filter(|paragraph| !paragraph.is_first);
        let texts: Vec<&str> =
            first.chain(others).map(|paragraph| paragraph.text.as_str()).collect();
        texts.join("\n")
    }
}

impl StatusCommand {
    /// Prints the status once, or each second with `--watch`.
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let api = global.client()?;
        if self.follow {
            if self.watch || self.all || self.history || self.last.is_some() {
                return Err(CommandError::usage(
                    "--follow excludes --watch, --all, --history and --last",
                ));
            }
            return Err(follow(&api, global.json, out));
        }
        if self.history || self.last.is_some() {
            if self.watch {
                return Err(CommandError::usage("--history and --watch exclude each other"));
            }
            let is_short = out.is_narrow() && !self.all;
            return history::show(&api, self.last, global.json, is_short, out);
        }
        let is_short = out.is_terminal() && !self.all;
        if self.watch {
            return print_every_second(out, global.json, |out| {
                let (text, _exit) = render(global, &api, is_short, out)?;
                Ok(text)
            });
        }
        let (text, exit) = render(global, &api, is_short, out)?;
        out.line(text)?;
        Ok(exit)
    }
}

fn follow(api: &ApiClient, json: bool, out: &mut Output) -> CommandError {
    let mut printed_health = None;
    let failure = api.follow_health(FOLLOW_SECONDS, false, |event| {
        if json {
            out.json("health_event", &event)?;
        } else if printed_health != Some(event.health) {
            printed_health = Some(event.health);
            let time = date::format_to_second(SystemClock::start().now().wall);
            out.line(format_args!("{time}  {}", event.health.name()))?;
        }
        out.flush()
    });
    if failure.is_not_running() { failure.with_exit(Exit::NotRunning) } else { failure }
}

fn render(
    global: &GlobalOptions,
    api: &ApiClient,
    is_short: bool,
    out: &Output,
) -> Result<(String, Exit), CommandError> {
    let text = api.fetch_text("/v1/status").map_err(|failure| match failure.exit() {
        Exit::Unreachable if failure.is_not_running() => failure.with_exit(Exit::NotRunning),
        _ => failure,
    })?;

    let mut answer: StatusDocument = api::parse(&text)?;
    let exit = exit_code_for(answer.verdict.health);
    if global.json {
        return Ok((text, exit));
    }

    let board = Board::read(global, api, &answer).describe(&answer.verdict);
    let mut lines = Lines { names: out.names().clone(), ..Lines::new(out.style()) };
    describe_in_full(&mut lines, &mut answer, &board, global.config());
    if let Some(start) = answer.status.as_ref().and_then(|status| find_future_start(global, status))
    {
        let text = format!("begins on {}", date::format_to_second(start));
        lines.put_problem("network", &text, Tone::Plain);
    }
    beside::add_extra_status(&mut lines, &answer, (SIDE_PRODUCTS.summarise_monitors)(api));

    if is_short {
        return Ok((screen::render(&answer, &board, &lines, Size::of_terminal()), exit));
    }
    Ok((lines.render(), exit))
}

/// Adds the long status of the holder, the core and the board. The reasons that get lines of their
/// own are taken out of `answer`.
fn describe_in_full(
    lines: &mut Lines,
    answer: &mut StatusDocument,
    board: &Reading,
    config: Option<&Path>,
) {
    answer.verdict.reasons.retain(|reason| !REASONS_WITH_OWN_LINES.contains(&reason.code.as_str()));
    if let (Some(document), Some(status)) = (&answer.holder, &answer.status) {
        holder::add_holder(lines, document, answer.verdict.health, status.time, config);
        holder::remove_repeated_reasons(&document.status, &mut answer.verdict);
    }
    add_status(lines, answer);
    lines.add("board", &board.text, !board.is_bad);
    lines.add("version", &describe_version(answer), true);
}

fn describe_version(answer: &StatusDocument) -> String {
    format!("{}, running for {}", answer.version, words(answer.process_ms))
}

/// When the network begins, if it has not begun. The node does not report that, so it is read from
/// the configured network file. A node that `--api` names may be on another network.
fn find_future_start(global: &GlobalOptions, report: &Status) -> Option<Timestamp> {
    if report.round.is_some() || global.api.is_some() {
        return None;
    }
    let network = Layers::read(global.config()).ok()?.network().ok()?;
    (network.clock.origin > report.time).then_some(network.clock.origin)
}

/// Maps the node's health to the command's exit code.
fn exit_code_for(health: Health) -> Exit {
    match health {
        Health::Healthy | Health::Starting | Health::Syncing => Exit::Done,
        Health::Degraded | Health::Halted => Exit::Failed,
        Health::StorageFailed => Exit::Storage,
    }
}

/// Adds the node's health, and all that its core reports.
pub(super) fn add_status(lines: &mut Lines, answer: &StatusDocument) {
    let style = lines.style;
    add_health(lines, &answer.verdict);
    // The holder's answers and the health stay at the top. Problems that are moved up later come
    // below them.
    for paragraph in &mut lines.paragraphs {
        paragraph.is_first = true;
    }

    let Some(report) = &answer.status else { return };
    lines.put("node", describe_identity(report, answer.founder_name, style));
    lines.put("now", round_and_slot(report));

    let tip = report.tip;
    let hash = tip.point.hash.0.short();
    let place = match (tip.round, tip.slot) {
        (Some(round), Some(slot)) => format!("round {round} slot {slot}, weight {}", tip.weight),
        _ => "genesis".to_owned(),
    };
    let height = style.bold(format_args!("height {}", tip.point.height));
    lines.put("tip", format!("{height} {hash}  {place}"));

    // A round is sealed at its end, so the newest seal should be at most one round old.
    let is_seal_late = seal_age(report) >= Some(2);
    lines.put("seal", describe_seal(&report.seal, is_seal_late));
    if let Some(quick) = report.seal.quick {
        lines.put("", format!("quick seal {}, height {}", quick.index, quick.height));
    }
    if let Some(open) = &report.seal.open
        && open.late
    {
        lines.add("late", &describe_late(open), false);
        let voters = open.missing_members().take(MISSING_SHOWN);
        let voters: Vec<String> =
            voters.map(|(name, address)| lines.member(name, address)).collect();
        if let Some(text) = describe_missing_voters(open, &voters) {
            lines.add("", &text, false);
        }
    }

    if let Some(rules) = &report.rules {
        let beats_ms = beat_interval_ms(report);
        // A network that began with today's rules has never had others, so only their effects are
        // worth a line.
        let switch_height = answer.switch.as_ref().and_then(|switch| switch.height);
        if switch_height.is_some_and(|height| height.0 == 0) {
            lines.add("records", &rules::describe_outputs(rules, beats_ms), true);
        } else {
            lines.add("rules", &rules::describe(rules, beats_ms), true);
        }
    }

    if let Some(ledger) = &report.ledger {
        for (at, line) in ledger::lines(ledger, style).into_iter().enumerate() {
            lines.put(if at == 0 { "ledger" } else { "" }, line);
        }
    }
    if report.sync.behind {
        lines.put("sync", describe_sync(&report.sync));
    }

    add_duties(lines, report, answer.turns.as_ref());
    add_connections(lines, report);

    let pool = report.mempool;
    let messages = format_count(u64::from(pool.messages), "message");
    lines.put("mempool", format!("{messages}, {}", format_count(pool.bytes, "byte")));
    for (at, text) in storage::describe_storage(report).iter().enumerate() {
        lines.add(if at == 0 { "database" } else { "" }, text, true);
    }
    lines.put("clock", describe_clock(&report.clock, style));
    add_alerts(lines, report);
    add_conflicts(lines, report);

    let writes = describe_daily_disk_writes(answer.bytes_written, answer.process_ms);
    lines.put("uptime", words(report.uptime_ms) + &writes);
}

/// Adds the lines about refused signatures and blocks, conflicting seals, and who signed twice.
fn add_conflicts(lines: &mut Lines, report: &Status) {
    if report.refused_signature > 0 {
        let refused = format_count(report.refused_signature, "conflicting signature");
        lines.put_problem("signing", &format!("{refused} refused"), Tone::Warn);
    }
    for (code, refused) in &report.refused_blocks {
        lines.put("refused", format!("{}: {code}", format_count(*refused, "block")));
    }
    for conflict in report.seal_conflicts.iter().take(OFFENCES_SHOWN_MAX) {
        lines.put_problem("seals", &conflict_line(conflict), Tone::Bad);
    }
    for text in offence_lines(&report.evidence, report.evidence_count) {
        lines.put_problem("evidence", &text, Tone::Warn);
    }
}

fn beat_interval_ms(report: &Status) -> Option<u64> {
    let quiet = report.beats.filter(|beats| beats.beat_rounds > 1);
    quiet.map(|beats| beats.beat_rounds * report.round_ms)
}

/// The lines about peers, about members that are missing among them, and about our own port.
fn add_connections(lines: &mut Lines, report: &Status) {
    let peers = report.peers;
    let PeerCounts { to_dial, dial_list, sharing_tip, dialled, accepted, .. } = peers;
    let banned = match peers.banned {
        0 => String::new(),
        banned => lines.style.warn(format_args!(", {banned} banned")),
    };
    if dialled + accepted == 0 {
        lines.put("peers", format!("no other node is connected{banned}"));
    } else {
        lines.put("peers", format!("{dialled} dialled, {accepted} accepted{banned}"));
    }
    if dial_list > 0 {
        let wanted = format_count(u64::from(to_dial), "member");
        let text = format!(
            "it dials {wanted} in this round: {dial_list} connected, {sharing_tip} with our tip"
        );
        lines.add("", &text, true);
    }

    for member in reach::notable_unreached(report) {
        let who = lines.member(member.name, &member.address);
        let why = reach::unreached_reasons(member).join("; ");
        lines.add("unreached", &format!("{who}: {why}"), false);
    }
    for why in report.unreached_peers.iter().map(reach::describe_host_failure) {
        lines.add("unreached", &format!("in `peers`: {why}"), false);
    }

    for port in &report.ports {
        lines.add("port", &reach::describe_port(port), true);
    }
}

/// Adds the lines that say who would alert the owner.
fn add_alerts(lines: &mut Lines, report: &Status) {
    let mut label = "alerts";
    for Finding { level, message, action, .. } in alerts::describe(report) {
        let text = match action {
            Some(action) => format!("{message}; {action}"),
            None => message,
        };
        lines.add(label, &text, level == Level::Good);
        label = "";
    }
}

/// Describes the process's disk writes per day. The text is empty in its first hour, which is not
/// typical.
fn describe_daily_disk_writes(written: Option<u64>, process_ms: u64) -> String {
    match written {
        Some(bytes) if process_ms >= HOUR_MS => {
            let daily_writes = bytes / (process_ms / 1000) * 86_400 / (1 << 20);
            format!(", writes about {daily_writes} MiB a day to the disk")
        }
        _ => String::new(),
    }
}

/// Describes a conflicting certificate for a seal, and its consequence.
fn conflict_line(conflict: &ConflictStatus) -> String {
    let ConflictStatus { index, ruling, other, .. } = conflict;
    let other = other.short();
    match ruling {
        Ruling::Halts => format!("{other} is certified for seal {index} too, our last one then"),
        Ruling::Older => format!("{other} is certified for seal {index} too; ignored, it is old"),
        Ruling::Listed => {
            format!("{other} is certified for seal {index} against a listed checkpoint; ignored")
        }
    }
}

/// Who signed twice, a line for each, and how many more.
fn offence_lines(evidence: &[EvidenceStatus], count: u64) -> Vec<String> {
    let shown = evidence.iter().take(OFFENCES_SHOWN_MAX).map(|offence| {
        let proven = if offence.in_chain { ", proven in the chain" } else { "" };
        let offender = title(offence.offender_name, &offence.offender);
        format!("{offender} signed {}{proven}", offence.kind)
    });
    let mut lines: Vec<String> = shown.collect();
    let more = count.saturating_sub(OFFENCES_SHOWN_MAX as u64);
    if more > 0 {
        lines.push(format!("{more} more, see --json"));
    }
    lines
}

/// Health, and a paragraph for each reason.
fn add_health(lines: &mut Lines, verdict: &Verdict) {
    lines.put("health", Tone::of_health(verdict.health).paint(lines.style, verdict.health.name()));
    for reason in &verdict.reasons {
        for line in wrapped(&reason.text) {
            lines.put("", Tone::of_reason(reason).paint(lines.style, &line));
        }
    }
}

/// Wraps a text into lines that fit after the labels.
fn wrapped(text: &str) -> Vec<String> {
    wrap(text, TEXT_WIDTH).split('\n').map(str::to_owned).collect()
}

/// Who this node is. Other commands and other people ask for the address, so it is shown beside the
/// name.
fn describe_identity(report: &Status, founder_name: Option<Name>, style: Style) -> String {
    let Status { name, address, network, .. } = report;
    match name.or(founder_name) {
        Some(name) => format!("{} on {network}, {address}", style.bold(name)),
        None => format!("{} on {network}", style.bold(address)),
    }
}

fn round_and_slot(report: &Status) -> String {
    match (report.round, report.slot) {
        (Some(round), Some(slot)) => {
            if let Some(ms) = idle_ms_until_next_beat(report) {
                return format!("round {round}, slot {slot} (idle; next beat in {})", words(ms));
            }
            let kind = if report.seal_slot { "seal" } else { "forging" };
            format!("round {round}, slot {slot} ({kind})")
        }
        _ => "before the network's origin".to_owned(),
    }
}

/// Describes the newest seal. Its age is shown only if the next one `is_overdue`, since an old seal
/// is normal on an idle network.
fn describe_seal(seal: &SealStatus, is_overdue: bool) -> String {
    let mut text = match seal.index {
        SealIndex::GENESIS => "none yet".to_owned(),
        index => format!("{index} of round {}, height {}", seal.round, seal.height),
    };
    if let Some(delay_ms) = seal.delay_ms {
        text += &format!(", {} after its last slot", format_precise(delay_ms));
    }
    if is_overdue
        && seal.index > SealIndex::GENESIS
        && let Some(age) = seal.age_rounds
        && age >= 2
    {
        text += &format!(", {age} rounds ago");
    }
    if seal.adopted < seal.index {
        text += &format!("; its block is not here, only that of seal {}", seal.adopted);
    }
    text
}

fn describe_sync(sync: &SyncStatus) -> String {
    let mut text = match sync.target {
        Some(target) => format!("fetches blocks up to height {target}"),
        None => "fetches blocks".to_owned(),
    };
    if let Some(rate) = sync.blocks_per_second {
        text += &format!(", {rate} blocks/s");
    }
    if let Some(seconds) = sync.seconds_left {
        text += &format!(", {} left", words(seconds.saturating_mul(1000)));
    }
    text
}

fn add_duties(lines: &mut Lines, report: &Status, turns: Option<&TurnsDocument>) {
    let duties = &report.duties;
    let now_ms = report.time.0;
    let verb = if beat_interval_ms(report).is_some() { "may forge" } else { "forges" };
    let next = match duties.next {
        Some(next) => {
            let wait = words(next.starts_at.0.saturating_sub(now_ms));
            format!("{verb} round {} slot {} in {wait}", next.round, next.slot)
        }
        None => "no slot of ours in the rounds known".to_owned(),
    };
    lines.put("duties", next);
    lines.put("", format!("since start: {}", describe_counts(duties, turns)));
    for turn in list_turns(duties, turns, DUTIES_SHOWN, TEXT_WIDTH, lines.style) {
        for line in turn.lines() {
            lines.put("", line);
        }
    }
}

fn describe_clock(clock: &ClockStatus, style: Style) -> String {
    let trust = match clock.distrust {
        Some(ClockDistrust::BeforeOrigin) => "before the network's start".to_owned(),
        Some(_) => style.bad("not trusted"),
        None if clock.behind => style.bad("behind"),
        None => "trusted".to_owned(),
    };
    let synchronised = match (clock.synchronised, clock.distrust) {
        (true, _) => "synchronised",
        (false, Some(_)) => "not synchronised",
        (false, None) => "this network needs no time server",
    };

    match clock.peers_offset_ms {
        Some(offset) => {
            let sign = if offset < 0 { '-' } else { '+' };
            format!(
                "{trust} ({synchronised}, peers {sign}{})",
                format_precise(offset.unsigned_abs())
            )
        }
        None => format!("{trust} ({synchronised})"),
    }
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::clock::{Height, Round};
    use hypernode_core::types::evidence::OffenceKind;
    use hypernode_core::types::hash::Hash;

    use super::*;

    #[test]
    fn each_health_has_its_exit_code() {
        let all = [
            (Health::Healthy, 0),
            (Health::Starting, 0),
            (Health::Syncing, 0),
            (Health::Degraded, 1),
            (Health::Halted, 1),
            (Health::StorageFailed, 74),
        ];
        for (health, code) in all {
            assert_eq!(exit_code_for(health) as u8, code, "{health:?}");
        }
    }

    #[test]
    fn clock_that_is_behind_is_not_called_trusted() {
        let status = ClockStatus {
            trusted: true,
            distrust: None,
            synchronised: true,
            peers_offset_ms: None,
            behind: true,
        };
        assert_eq!(describe_clock(&status, Style::for_terminal(false)), "behind (synchronised)");
    }

    #[test]
    fn writes_are_told_for_a_day_once_there_is_an_hour_of_them() {
        let mib = 1 << 20;
        assert_eq!(describe_daily_disk_writes(Some(mib), HOUR_MS - 1), "");
        assert_eq!(describe_daily_disk_writes(None, 2 * HOUR_MS), "");
        assert_eq!(
            describe_daily_disk_writes(Some(21 * mib), 24 * HOUR_MS),
            ", writes about 20 MiB a day to the disk"
        );
    }

    #[test]
    fn seal_status_is_one_line_with_details_only_when_needed() {
        let mut seal = SealStatus {
            index: SealIndex(0),
            round: Round(0),
            height: Height(0),
            adopted: SealIndex(0),
            age_rounds: Some(0),
            delay_ms: None,
            open: None,
            quick: None,
        };
        assert_eq!(describe_seal(&seal, false), "none yet");
        (seal.index, seal.adopted, seal.round, seal.height) =
            (SealIndex(7), SealIndex(7), Round(9), Height(31));
        (seal.age_rounds, seal.delay_ms) = (Some(1), Some(850));
        assert_eq!(
            describe_seal(&seal, false),
            "7 of round 9, height 31, 850 ms after its last slot"
        );
        (seal.age_rounds, seal.delay_ms, seal.adopted) = (Some(4), None, SealIndex(5));
        let said =
            "7 of round 9, height 31, 4 rounds ago; its block is not here, only that of seal 5";
        assert_eq!(describe_seal(&seal, true), said);
    }

    #[test]
    fn conflicting_certificate_is_shown_with_its_consequence() {
        let (held, other) = (Hash([1; 32]), Hash([0xab; 32]));
        let said = |ruling| {
            conflict_line(&ConflictStatus {
                index: SealIndex(7),
                at: Timestamp(1),
                ruling,
                held,
                other,
            })
        };
        assert!(said(Ruling::Halts).ends_with("is certified for seal 7 too, our last one then"));
        assert!(said(Ruling::Older).starts_with(&other.short().to_string()));
        assert!(said(Ruling::Older).ends_with("ignored, it is old"));
        assert!(said(Ruling::Listed).ends_with("for seal 7 against a listed checkpoint; ignored"));
    }

    #[test]
    fn newest_offences_are_shown_and_the_rest_counted() {
        let offence = |round| EvidenceStatus {
            kind: OffenceKind::Blocks { round: Round(round) },
            offender: "tA".to_owned(),
            offender_name: Name::parse("anna").ok().filter(|_| round == 9),
            in_chain: round > 8,
        };
        let evidence: Vec<EvidenceStatus> = (0..=9).rev().map(offence).collect();
        let lines = offence_lines(&evidence, 70);
        assert_eq!(lines.len(), OFFENCES_SHOWN_MAX + 1);
        assert_eq!(lines[0], "anna signed two blocks for a slot of round 9, proven in the chain");
        assert_eq!(lines[1], "tA signed two blocks for a slot of round 8");
        assert_eq!(lines[OFFENCES_SHOWN_MAX], "65 more, see --json");
        assert!(offence_lines(&[], 0).is_empty());
    }
}
