//! Fits `status` on a terminal of 80 by 24.
//!
//! Some lines answer what an owner asks daily, such as standing, earnings and the next turn. These
//! are always shown. Problems and advice share the rows that are left, the most urgent first, and
//! the last line counts the texts that did not fit.

use hypernode_cli_support::text::wrap::{COLUMNS, width, wrap};
use hypernode_core::contract::status::Status;
use hypernode_core::report::ages::seal_age;
use hypernode_core::report::health::{Health, Reason};
use hypernode_core::report::holder::Stage;
use hypernode_core::types::text::plain;
use hypernode_node::api_types::{MasternodeDocument, StatusDocument};
use hypernode_units::date::format_to_second;
use hypernode_units::duration::words;
use hypernode_units::number::format_count;

use super::holder::{
    add_earlier_payees, add_halted_standing, add_income, is_active_but_halted, present_payee,
};
use super::{Lines, Paragraph, describe_seal, describe_sync, paint, round_and_slot, wrapped};
use crate::cli::health::duties::{describe_counts, schedule_may_change};

/// The typed command and the next prompt take the other two rows.
const ROWS: usize = 22;
/// The most rows of one daily answer.
const ANSWER_ROWS_MAX: usize = 4;
/// The most rows of the first notice and of the first poll, which come before all advice.
const NOTICE_ROWS_MAX: usize = 2;
/// The lines that say how to register. A part of them would mislead, so all or none are shown.
const TRANSACTION_LABELS: [&str; 11] = [
    "weight",
    "send",
    "payload",
    "or run",
    "run",
    "send from",
    "operation",
    "data",
    "or link",
    "needs",
    "verdict",
];
/// The command that gives the node what it needs before a transaction is sent.
const FIRST_STEP_LABEL: &str = "first run";

/// The rows that problems and advice share.
struct SpareRows {
    remaining: usize,
    /// How many texts did not fit.
    left_out: u64,
}

impl SpareRows {
    /// Takes rows for the text and returns it, if it fits. Otherwise counts it as left out.
    fn fit(&mut self, text: String) -> Option<String> {
        let needed = rows(&text);
        if needed > self.remaining {
            self.left_out += 1;
            return None;
        }
        self.remaining -= needed;
        Some(text)
    }
}

/// Makes the short status. `full` is the long one, from which problems and advice are taken.
pub(super) fn render(answer: &StatusDocument, full: &Lines) -> String {
    let style = full.style;
    let health = answer.verdict.health;
    let mut daily = Lines { names: full.names.clone(), ..Lines::new(style) };
    if let Some(report) = &answer.status {
        add_standing(&mut daily, answer, report);
        if let Some(holder) = &answer.holder {
            add_earnings(&mut daily, holder);
        }
        add_turns(&mut daily, answer, report);
        add_network(&mut daily, answer, report);
    }
    daily.add(
        "version",
        &format!("{}, running for {}", answer.version, words(answer.process_ms)),
        true,
    );

    let daily = daily.paragraphs.iter().map(|paragraph| cut(&paragraph.text, ANSWER_ROWS_MAX));
    let daily = daily.collect::<Vec<_>>().join("\n");

    let mut screen = Vec::new();
    if let Some(holder) = &answer.holder
        && let Some(why) = &holder.status.why_no_earnings
    {
        let text = style.warn(format_args!("nothing at present: {}", plain(why)));
        screen.push(format!("earning   {text}"));
    }
    screen.push(format!("health    {}", paint(health, health.name(), style)));

    // The last line takes a row too.
    let spare_rows = ROWS.saturating_sub(screen.len() + rows(&daily) + 1);
    let mut spare = SpareRows { remaining: spare_rows, left_out: 0 };

    // The reasons for the present health come first, and those that are no trouble come last.
    let mut reasons: Vec<_> = answer.verdict.reasons.iter().collect();
    reasons.sort_by_key(|reason| (reason.health != health, reason.health == Health::Healthy));
    let (troubles, hints): (Vec<&Reason>, Vec<&Reason>) =
        reasons.into_iter().partition(|reason| reason.health > Health::Healthy);
    for reason in troubles {
        let text = cut(&reason_rows(reason, full), spare_rows);
        screen.extend(spare.fit(text));
    }
    // A board nearly always has some hint or advice, which must not hide that there is a notice.
    let mut notices = Vec::new();
    for notice in first_notice_and_poll(full) {
        notices.extend(spare.fit(cut(&notice.text, NOTICE_ROWS_MAX)));
    }
    for reason in hints {
        let text = cut(&reason_rows(reason, full), spare_rows);
        screen.extend(spare.fit(text));
    }

    screen.push(daily);
    screen.extend(notices);
    // The first warning is about money, and the notes after it would mislead without it. So it is
    // shown even if the top of the screen then scrolls away.
    let mut notes = notes(full).into_iter();
    if full.paragraphs.iter().any(|paragraph| paragraph.label == "warning")
        && let Some(warning) = notes.next()
    {
        spare.remaining = spare.remaining.saturating_sub(rows(&warning));
        screen.push(warning);
    }
    for note in notes {
        screen.extend(spare.fit(note));
    }

    screen.push(match spare.left_out {
        0 => style.dim("`hypernode status --all` shows the rest."),
        count => style.warn(format_args!(
            "`hypernode status --all` shows {}.",
            format_count(count, "more note")
        )),
    });
    screen.join("\n")
}

fn reason_rows(reason: &Reason, full: &Lines) -> String {
    let mut rows = Vec::new();
    for line in wrapped(&reason.text) {
        rows.push(format!("{:10}{}", "", paint(reason.health, &line, full.style)));
    }
    rows.join("\n")
}

fn first_notice_and_poll(full: &Lines) -> impl Iterator<Item = &Paragraph> {
    let labels = ["notice", "poll"].into_iter();
    labels.filter_map(|label| full.paragraphs.iter().find(|paragraph| paragraph.label == label))
}

/// What the long status says beyond the daily answers, and the owner should see. Urgent first.
fn notes(full: &Lines) -> Vec<String> {
    let mut notes = texts_labelled(full, &["warning"]);
    notes.extend(texts_labelled(full, &["next"]));

    let transaction = match texts_labelled(full, &[FIRST_STEP_LABEL]).into_iter().next() {
        Some(first_step) => first_step,
        None => texts_labelled(full, &TRANSACTION_LABELS).join("\n"),
    };
    // The step of a change is too long for this screen, and its fields alone would mislead.
    let is_changing = full.paragraphs.iter().any(|paragraph| paragraph.label == "now");
    if !transaction.is_empty() && !is_changing {
        notes.push(transaction);
    }

    for paragraph in &full.paragraphs {
        if paragraph.is_problem && !is_said_elsewhere(paragraph, full) {
            notes.push(paragraph.text.clone());
        }
    }
    notes
}

/// The texts of the paragraphs that have one of these labels.
fn texts_labelled(full: &Lines, labels: &[&str]) -> Vec<String> {
    let found =
        full.paragraphs.iter().filter(|paragraph| labels.contains(&paragraph.label.as_str()));
    found.map(|paragraph| paragraph.text.clone()).collect()
}

/// Whether the short status has another place for what this paragraph says.
fn is_said_elsewhere(paragraph: &Paragraph, full: &Lines) -> bool {
    let labels = ["warning", "verdict", "today", "week", "away", "next pay"];
    labels.contains(&paragraph.label.as_str())
        || first_notice_and_poll(full).any(|notice| notice.text == paragraph.text)
}

fn add_standing(lines: &mut Lines, answer: &StatusDocument, report: &Status) {
    let who = match lines.names.name(report.name, &report.address) {
        Some(name) => format!("{name}, {}", report.address),
        None => report.address.clone(),
    };
    lines.add("node", &format!("{who} on {}", report.network), true);
    match answer.holder.as_ref().map(|holder| &holder.status.registration) {
        Some(registration) if is_active_but_halted(registration, answer.verdict.health) => {
            add_halted_standing(lines)
        }
        Some(registration) => lines.add(
            "standing",
            &format!("{}. {}", registration.title, registration.message),
            registration.stage == Stage::Active,
        ),
        None if report.masternode => lines.put("standing", "a member"),
        None => lines.put("standing", "not a member"),
    }
}

fn add_turns(lines: &mut Lines, answer: &StatusDocument, report: &Status) {
    if !report.masternode && report.duties.recent.is_empty() {
        return;
    }

    let turn = answer.holder.as_ref().map(|holder| &holder.status.turn);
    let is_undrawn = turn.is_some_and(|turn| turn.at.is_none());
    let next = if is_undrawn { None } else { report.duties.next };
    let text = match (next, turn.and_then(|turn| turn.every_ms)) {
        (Some(next), _) => {
            let is_beat =
                report.beats.is_none_or(|beats| next.round.0 % beats.beat_rounds.max(1) == 0);
            let condition = if schedule_may_change(report) {
                ", but that may still change"
            } else if is_beat {
                ""
            } else {
                ", if a block is needed"
            };
            let wait = words(next.starts_at.since(report.time).max(1_000));
            format!("in {wait}, at {}{condition}", format_to_second(next.starts_at))
        }
        _ if report.sync.behind => "known once the node has caught up".to_owned(),
        (None, Some(ms)) => format!("not drawn yet; on average one every {}", words(ms)),
        (None, None) => "none in this round or the next".to_owned(),
    };
    lines.add("next turn", &text, true);

    let counts = describe_counts(&report.duties, answer.turns.as_ref());
    lines.add("turns", &format!("since start: {counts}"), true);
    if let Some(text) =
        answer.turns.as_ref().and_then(|turns| turns.describe_last_failure(report.time))
    {
        lines.add("", &text, false);
    }
}

fn add_earnings(lines: &mut Lines, holder: &MasternodeDocument) {
    add_income(lines, &holder.shares);

    let mut label = "earned";
    for (name, period) in holder.shares.periods() {
        if period.rounds + period.missed_rounds == 0 {
            continue;
        }
        let shares = format_count(period.shares, "share");
        let mut text = format!("{name:<5} {} % of the rewards ({shares})", period.percent);
        if period.missed_rounds > 0 {
            text += &format!(", missed {}", format_count(period.missed_rounds, "round"));
        }
        lines.add(label, &text, period.missed_rounds == 0);
        label = "";
    }
    let has_no_period = !label.is_empty();
    if has_no_period && holder.status.registration.stage == Stage::Active {
        lines.put(label, "not known before the next seal");
    }
    add_earlier_payees(lines, holder);
    if let Some(payee) = present_payee(&holder.status) {
        lines.add_unwrapped("reward to", payee);
    }
}

fn add_network(lines: &mut Lines, answer: &StatusDocument, report: &Status) {
    lines.add(
        "now",
        &format!("{}, height {}", round_and_slot(report), report.tip.point.height),
        true,
    );
    if report.sync.behind {
        lines.add("", &describe_sync(&report.sync), true);
    }

    let is_overdue = seal_age(report) >= Some(2);
    lines.add("seal", &describe_seal(&report.seal, is_overdue), !is_overdue);

    let members = report.peers.masternodes;
    let others = (report.peers.dialled + report.peers.accepted).saturating_sub(members);
    let mut peers = Vec::new();
    if members > 0 {
        peers.push(format_count(members.into(), "member"));
    }
    if others > 0 {
        peers.push(format_count(others.into(), "other node"));
    }
    if peers.is_empty() {
        lines.put("peers", "no other node is connected");
    } else {
        lines.put("peers", format!("connected with {}", peers.join(" and ")));
    }

    match &answer.away[..] {
        [] => {}
        [one] => lines.add("away", &super::beside::away_sentence(one), false),
        many => {
            let names: Vec<_> = many.iter().map(|away| away.member.as_str()).collect();
            lines.add("away", &format!("{} members: {}", many.len(), names.join(", ")), false);
        }
    }
}

/// How many rows a terminal needs for a text, once that is wrapped.
fn rows(text: &str) -> usize {
    wrap(text, COLUMNS).lines().map(|line| width(line).div_ceil(COLUMNS).max(1)).sum()
}

/// Shortens a text to at most this many rows, and marks the place.
fn cut(text: &str, rows_max: usize) -> String {
    let mut text = text.to_owned();
    while rows(&text) > rows_max
        && let Some(end) = text.rfind('\n')
    {
        text.replace_range(end.., "…");
    }
    text
}

#[cfg(test)]
mod tests {
    use hypernode_cli_support::text::style::Style;
    use hypernode_core::report::health::{Reason, Verdict};
    use hypernode_core::types::clock::Timestamp;

    use super::*;
    use crate::cli::health::status::holder::add_holder;

    #[test]
    fn halted_holder_is_not_called_active() {
        let answers = include_str!("../../../../tests/released/0.8.0/public/answers.jsonl");
        let line = answers.lines().find(|it| it.contains("? status --config node\"")).unwrap();
        let line: serde_json::Value = serde_json::from_str(line).unwrap();
        let mut answer: StatusDocument =
            serde_json::from_str(&line["answer"][0].to_string()).unwrap();

        for (health, standing) in [(Health::Degraded, "Active"), (Health::Halted, "Halted")] {
            answer.verdict.health = health;
            let mut full = Lines::new(Style::for_terminal(false));
            add_holder(&mut full, answer.holder.as_ref().unwrap(), health, Timestamp(0), None);

            for text in [full.render(), render(&answer, &full)] {
                assert!(text.contains(&format!("standing  {standing}")), "{text}");
                assert_eq!(text.contains("Active"), health != Health::Halted, "{text}");
            }
        }
    }

    #[test]
    fn first_warning_is_shown_also_if_it_finds_no_room() {
        let mut full = Lines::new(Style::for_terminal(false));
        full.add("warning", &format!("{}correct the owner", "long ".repeat(400)), false);
        full.add("warning", "get a new key", false);
        let verdict = Verdict::storage_failed("the card is gone", "replace it");
        let screen = render(&StatusDocument::of_core(verdict, None), &full);
        assert!(screen.contains("owner") && !screen.contains("new key"), "{screen}");
    }

    #[test]
    fn notice_is_shown_once_although_hints_and_advice_fill_the_screen() {
        let mut full = Lines::new(Style::for_terminal(false));
        full.add("next", &"advice ".repeat(40), false);
        full.add("notice", "The coin forks.", false);
        let reasons = vec![Reason::new("ledger_stale", "a long hint ".repeat(12)); 12];
        let verdict = Verdict { health: Health::Healthy, reasons };

        let screen = render(&StatusDocument::of_core(verdict, None), &full);
        assert!(rows(&screen) <= ROWS && screen.contains("more notes"), "{screen}");
        assert_eq!(screen.matches("The coin forks.").count(), 1, "{screen}");
    }

    #[test]
    fn problems_that_find_no_room_are_counted_and_the_worst_is_shown() {
        let style = Style::for_terminal(true);
        let mut verdict = Verdict::storage_failed("the card is gone", "replace it");
        let warnings = (0..9).map(|_| Reason::new("ledger_stale", "a long warning ".repeat(12)));
        verdict.reasons.splice(..0, warnings);
        let mut full = Lines::new(style);
        (0..9).for_each(|_| full.add("task", &"x".repeat(200), false));
        let screen = render(&StatusDocument::of_core(verdict, None), &full);
        assert!(rows(&screen) <= ROWS, "{screen}");
        for part in ["the card is gone", "version", "more notes"] {
            assert!(screen.contains(part), "{screen}");
        }
    }
}
