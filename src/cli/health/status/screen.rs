//! What the short `status` says, and in which order. `layout.rs` decides how much of it fits.
//!
//! It is the owner's glance: notices, health, standing, pay, the board, and then smaller problems.
//! How to register is left to other commands, since a part of those steps would mislead.

use hypernode_core::contract::status::Status;
use hypernode_core::report::ages::{idle_ms_until_next_beat, seal_age};
use hypernode_core::report::health::{Health, Reason, Verdict};
use hypernode_core::report::holder::{Stage, Warning};
use hypernode_core::types::clock::{SealIndex, Timestamp};
use hypernode_node::api_types::{AwayDocument, MasternodeDocument, StatusDocument};
use hypernode_notices::document::NoticeText;
use hypernode_units::duration::words;
use hypernode_units::number::format_count;

use super::beside::{away_sentence, describe_poll};
use super::board::Reading;
use super::holder::{HALTED_MESSAGE, describe_next_step, find_open_change, is_active_but_halted};
use super::layout::{self, Entry, Kind, Size};
use super::{Lines, Tone, describe_sync, describe_version};
use crate::cli::health::duties::schedule_may_change;

mod pay;

/// The labels of the long status whose problems have a place of their own here.
const LABELS_WITH_OWN_PLACE: [&str; 7] =
    ["notice", "poll", "today", "week", "next pay", "away", "board"];

/// The texts of the short status, from top to bottom.
#[derive(Default)]
struct Screen {
    entries: Vec<Entry>,
}

/// Makes the short status. `full` is the long one, from which the smaller problems are taken.
pub(super) fn render(answer: &StatusDocument, board: &Reading, full: &Lines, size: Size) -> String {
    let mut screen = Screen::default();
    screen.add_notices(&answer.notices);
    if let Some(holder) = &answer.holder
        && let Some(why) = &holder.status.why_no_earnings
    {
        screen.add(Kind::Standing, "earning", &format!("nothing at present: {why}"), Tone::Warn);
    }
    screen.add_health(&answer.verdict);

    match (&answer.status, &answer.holder) {
        (Some(report), Some(holder)) => {
            screen.add_registration(holder, answer.verdict.health, report.time);
            pay::add_pay(&mut screen, holder, report.sync.behind);
        }
        (Some(report), None) => {
            let text = if report.masternode { "a member" } else { "not a member" };
            screen.add(Kind::Standing, "standing", text, Tone::Plain);
        }
        (None, _) => {}
    }

    screen.add(Kind::Vital, "board", &board.text, Tone::warn_if(board.is_bad));
    if let Some(report) = &answer.status {
        screen.add_round(answer, report);
        screen.add_peers(report, &answer.away);
        let Status { name, address, network, .. } = report;
        let identity = match full.names.name(*name, address) {
            Some(name) => format!("{name} on {network}, {address}"),
            None => format!("on {network}, {address}"),
        };
        screen.add(Kind::Detail, "node", &identity, Tone::Plain);
    }
    screen.add(Kind::Detail, "version", &describe_version(answer), Tone::Plain);

    screen.add_notes(answer, full);
    layout::fit(&screen.entries, size, full.style)
}

impl Screen {
    fn add(&mut self, kind: Kind, label: &str, text: &str, tone: Tone) {
        self.entries.push(Entry::new(kind, label, text, tone));
    }

    /// Adds the notices, and then the polls.
    fn add_notices(&mut self, all: &[NoticeText]) {
        let (notices, polls): (Vec<&NoticeText>, Vec<&NoticeText>) =
            all.iter().partition(|notice| notice.answers.is_empty());
        // Each of several notices may get only one line, which these words would fill.
        let speaker = if notices.len() == 1 { "The maintainers say: " } else { "" };
        for notice in notices {
            self.add(Kind::Notice, "notice", &format!("{speaker}{}", notice.text), Tone::Warn);
        }
        for poll in polls {
            self.add(Kind::Notice, "poll", &describe_poll(&poll.text), Tone::Warn);
        }
    }

    /// Adds the health with its reasons. Those for the present health come first, and hints last.
    fn add_health(&mut self, verdict: &Verdict) {
        let health = verdict.health;
        self.add(Kind::Essential, "health", health.name(), Tone::of_health(health));

        let mut reasons: Vec<&Reason> = verdict.reasons.iter().collect();
        reasons.sort_by_key(|reason| (reason.health != health, reason.health == Health::Healthy));
        for (index, reason) in reasons.into_iter().enumerate() {
            let kind = if reason.health == Health::Healthy {
                Kind::Note
            } else if index == 0 {
                Kind::Cause
            } else {
                Kind::Trouble
            };
            self.add(kind, "", &reason.text, Tone::of_reason(reason));
        }
    }

    /// Adds where the registration stands, what is wrong with it, and what comes next.
    fn add_registration(&mut self, holder: &MasternodeDocument, health: Health, now: Timestamp) {
        let registration = &holder.status.registration;
        if is_active_but_halted(registration, health) {
            self.add(Kind::Standing, "standing", &format!("Halted. {HALTED_MESSAGE}"), Tone::Bad);
        } else {
            let text = format!("{}. {}", registration.title, registration.message);
            let tone = Tone::warn_if(registration.stage != Stage::Active);
            self.add(Kind::Standing, "standing", &text, tone);
        }

        // A later warning would mislead without the first. One text is cut only from its end.
        let warnings: Vec<String> = holder.status.warnings.iter().map(Warning::text).collect();
        if !warnings.is_empty() {
            self.add(Kind::Warning, "warning", &warnings.join(" "), Tone::Warn);
        }

        if let Some(next) = describe_next_step(registration, now) {
            self.add(Kind::Step, "next", &next, Tone::Plain);
        }
        if let Some(change) = find_open_change(holder) {
            let text = format!("{}. {}", change.headline, change.summary);
            self.add(Kind::Step, "change", &text, Tone::Warn);
        } else if holder.status.transaction.is_some() {
            let text = "`hypernode registry register` shows the steps.";
            self.add(Kind::Step, "register", text, Tone::Plain);
        }
    }

    /// Adds the one line for round, seal and turn, and another while the node catches up.
    fn add_round(&mut self, answer: &StatusDocument, report: &Status) {
        let Some(round) = report.round else {
            self.add(Kind::Vital, "round", "the network has not begun", Tone::Plain);
            return;
        };
        let idle = if idle_ms_until_next_beat(report).is_some() { " (idle)" } else { "" };
        let is_overdue = seal_age(report) >= Some(2);
        let seal = if report.seal.index == SealIndex::GENESIS {
            "no seal yet".to_owned()
        } else if is_overdue {
            format!("no seal since round {}", report.seal.round)
        } else {
            format!("sealed up to {}", report.seal.round)
        };

        let mut text = format!("{round}{idle}, {seal}");
        if let Some(turn) = describe_next_turn(answer, report) {
            text += &format!("; {turn}");
        }
        self.add(Kind::Vital, "round", &text, Tone::warn_if(is_overdue));
        if report.sync.behind {
            self.add(Kind::Vital, "sync", &describe_sync(&report.sync), Tone::Plain);
        }
    }

    fn add_peers(&mut self, report: &Status, away: &[AwayDocument]) {
        let members = report.peers.masternodes;
        let others = (report.peers.dialled + report.peers.accepted).saturating_sub(members);
        let mut peers = Vec::new();
        if members > 0 {
            peers.push(format_count(members.into(), "member"));
        }
        if others > 0 {
            peers.push(format_count(others.into(), "other node"));
        }
        let text = if peers.is_empty() {
            "no other node is connected".to_owned()
        } else {
            format!("connected with {}", peers.join(" and "))
        };
        self.add(Kind::Daily, "peers", &text, Tone::Plain);

        match away {
            [] => {}
            [one] => self.add(Kind::Away, "away", &away_sentence(one), Tone::Warn),
            many => {
                let names: Vec<&str> = many.iter().map(|away| away.member.as_str()).collect();
                let text = format!("{} members: {}", many.len(), names.join(", "));
                self.add(Kind::Away, "away", &text, Tone::Warn);
            }
        }
    }

    /// Adds the problems that have no other place here.
    fn add_notes(&mut self, answer: &StatusDocument, full: &Lines) {
        for problem in &full.problems {
            if !LABELS_WITH_OWN_PLACE.contains(&problem.label.as_str()) {
                self.add(Kind::Note, &problem.label, &problem.text, problem.tone);
            }
        }
        if let (Some(report), Some(turns)) = (&answer.status, &answer.turns)
            && let Some(failure) = turns.describe_last_failure(report.time)
        {
            self.add(Kind::Note, "turn", &failure, Tone::Warn);
        }
    }
}

/// When the node forges next. `None` for a node that gets no turns.
fn describe_next_turn(answer: &StatusDocument, report: &Status) -> Option<String> {
    if !report.masternode && report.duties.next.is_none() {
        return None;
    }

    let turn = answer.holder.as_ref().map(|holder| &holder.status.turn);
    let is_undrawn = turn.is_some_and(|turn| turn.at.is_none());
    if !is_undrawn && let Some(next) = report.duties.next {
        let wait = words(next.starts_at.since(report.time).max(1_000));
        let is_beat = report.beats.is_none_or(|beats| next.round.0 % beats.beat_rounds.max(1) == 0);
        return Some(if schedule_may_change(report) {
            format!("next turn perhaps in {wait}")
        } else if is_beat {
            format!("next turn in {wait}")
        } else {
            format!("next turn in {wait}, if needed")
        });
    }

    if report.sync.behind {
        return Some("next turn not known yet".to_owned());
    }
    Some(match turn.and_then(|turn| turn.every_ms) {
        Some(ms) => format!("a turn about every {}", words(ms)),
        None => "no turn in this round or the next".to_owned(),
    })
}

#[cfg(test)]
mod tests;
