//! `duties`: the slots of a node: which it will forge, which it forged, lost or missed, and why.

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::api::ApiClient;
use hypernode_cli_support::text::output::Output;
use hypernode_cli_support::text::style::Style;
use hypernode_cli_support::text::wrap::{COLUMNS, wrap};
use hypernode_core::contract::status::{Duties as Report, Duty, Status};
use hypernode_core::report::ages::{idle_ms_until_next_beat, seal_age};
use hypernode_core::report::signing::why_unsigned;
use hypernode_core::report::turns::{PastTurn, TurnOutcome};
use hypernode_core::types::clock::{Round, Slot, Timestamp};
use hypernode_node::api_types::{RoundDocument, SlotOutcome, StatusDocument, TurnsDocument};
use hypernode_units::date::format_to_second;
use hypernode_units::duration::words;
use serde::Serialize;

mod gap;

/// A terminal shows this many turns of each kind: to come, failed, and others.
const SHOWN_OF_A_KIND: usize = 5;

/// Show the slots of a node: which it will forge, which it forged, lost or missed, and why.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "duties")]
pub(crate) struct Duties {
    /// first wait until the node can be restarted without missing a slot of its own or a vote: two
    /// slots at most, and on a coin's network up to a round for a gap that fits a reboot
    #[argh(switch)]
    pub wait: bool,

    /// with --wait: only the program will be restarted, for which a short gap is enough
    #[argh(switch)]
    pub no_reboot: bool,

    /// list all recent turns, as in a pipe, and not only those that fit on a screen
    #[argh(switch)]
    pub all: bool,
}

/// A node's status, with the rounds around the current one.
struct Schedule {
    status: Status,
    turns: Option<TurnsDocument>,
    /// From the last round, whose vote may still run, to the next one. Empty before the network
    /// begins.
    rounds: Vec<RoundDocument>,
}

/// A current or future slot of this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
struct ToCome {
    round: Round,
    slot: Slot,
    starts_at: Timestamp,
    /// Whether the slot needs a block in any case. Between beats it does only if a message waits.
    beat: bool,
}

#[derive(Serialize)]
struct Answer {
    masternode: bool,
    /// The node's slots in this round and the next, as far as the known seals determine them.
    will_forge: Vec<ToCome>,
    /// The slots forged since the process started.
    forged: u64,
    missed: u64,
    /// The newest slots that are over, oldest first.
    recent: Vec<Duty>,
    /// Why the node cannot sign at present, if so.
    why_unsigned: Option<String>,
    /// While the network is idle: the time to the next beat.
    idle_ms: Option<u64>,
    /// What the sealed chain says about the past turns. Null if the node cannot read it.
    turns: Option<TurnsDocument>,
}

impl Duties {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        if self.no_reboot && !self.wait {
            return Err(
                CommandError::usage("--no-reboot is an option of --wait").action("add --wait")
            );
        }

        let api = global.client()?;
        let schedule = if !self.wait {
            Schedule::fetch(&api)?
        } else if self.no_reboot {
            gap::wait_for_short_gap(&api, Schedule::fetch(&api)?)?
        } else {
            gap::wait_for_reboot_gap(&api)?
        };

        let will_forge = schedule.rounds.iter().flat_map(upcoming_slots).collect();
        let Status { masternode, time, .. } = schedule.status;
        let why_unsigned = why_unsigned(&schedule.status);
        let idle_ms = idle_ms_until_next_beat(&schedule.status);
        let may_change = schedule_may_change(&schedule.status);
        let Report { forged, missed, mut recent, .. } = schedule.status.duties;

        let turns = schedule.turns;
        recent.sort_by_key(|duty| (duty.round, duty.slot));
        recent.dedup_by_key(|duty| (duty.round, duty.slot));

        let answer =
            Answer { masternode, will_forge, forged, missed, recent, why_unsigned, idle_ms, turns };
        let per_kind_max =
            if self.all || !out.is_terminal() { usize::MAX } else { SHOWN_OF_A_KIND };
        let caveat = if may_change && !answer.will_forge.is_empty() {
            "The node lacks the newest seal, so its coming turns may still change.\n"
        } else {
            ""
        };
        let text = format!("{caveat}{}", answer.text(time, per_kind_max, out.style()));
        out.report(global.json, "duties", &answer, &text)
    }
}

impl Schedule {
    fn fetch(api: &ApiClient) -> Result<Schedule, CommandError> {
        let StatusDocument { status, turns, .. } = api.fetch_json("/v1/status")?;
        // `ApiClient::status` has the error for a node whose storage has failed.
        let status = match status {
            Some(status) => status,
            None => api.status()?,
        };

        let mut rounds = Vec::new();
        if let Some(Round(now)) = status.round {
            for round in (now.saturating_sub(1)..=now.saturating_add(1)).map(Round) {
                match api.fetch_json(&format!("/v1/round?round={round}")) {
                    Ok(document) => rounds.push(document),
                    Err(failure) if failure.has_code("pruned") => {}
                    Err(failure) => return Err(failure),
                }
            }
        }
        Ok(Schedule { status, turns, rounds })
    }
}

/// Whether a round is a beat. If the node does not know, it counts as one.
fn is_beat(round: &RoundDocument) -> bool {
    round.beat != Some(false)
}

/// Our forging slots of a round that are not over.
fn upcoming_slots(document: &RoundDocument) -> impl Iterator<Item = ToCome> {
    let round = document.round;
    let beat = is_beat(document);
    let open = document.slots.iter();
    let open = open.filter(|slot| matches!(slot.outcome, SlotOutcome::Now | SlotOutcome::ToCome));
    let ours = open.filter(|slot| slot.own);
    ours.map(move |slot| ToCome { round, slot: slot.slot, starts_at: slot.starts_at, beat })
}

/// Whether the others may have drawn the jurors from a seal that this node lacks.
pub(super) fn schedule_may_change(status: &Status) -> bool {
    status.sync.behind || seal_age(status) >= Some(2)
}

/// How many turns had each outcome. Without `turns`, as in a replay, it is the node's own count.
pub(super) fn describe_counts(duties: &Report, turns: Option<&TurnsDocument>) -> String {
    let Some(TurnsDocument { counts, pending, .. }) = turns else {
        return format!("forged {}, missed {}", duties.forged, duties.missed);
    };
    let pending = if *pending > 0 { format!(", {pending} not final yet") } else { String::new() };
    let downtime = if counts.missed > 0 { " (downtime included)" } else { "" };
    format!(
        "forged {}, lost {}, missed {}{downtime}{pending}",
        counts.forged, counts.lost, counts.missed
    )
}

/// Lists past turns, the newest first: up to `per_kind_max` that have failed, and as many others.
pub(super) fn list_turns(
    duties: &Report,
    turns: Option<&TurnsDocument>,
    per_kind_max: usize,
    width: usize,
    style: Style,
) -> Vec<String> {
    let Some(turns) = turns else {
        let newest = duties.recent.iter().rev().take(per_kind_max);
        return newest.map(|duty| duty_line(duty, style)).collect();
    };

    let mut failed = 0;
    let mut others = 0;
    let mut lines = Vec::new();
    for turn in turns.recent.iter().rev() {
        let seen = if turn.has_failed() { &mut failed } else { &mut others };
        *seen += 1;
        if *seen <= per_kind_max {
            lines.push(turn_line(turn, width, style));
        }
    }
    lines
}

/// When a turn was, and what became of it. A long cause gets a line of its own.
fn turn_line(turn: &PastTurn, width: usize, style: Style) -> String {
    let place =
        format!("round {} slot {}  {}", turn.round, turn.slot, format_to_second(turn.starts_at));
    let hash = turn.hash.map(|hash| hash.0.short()).unwrap_or_default();
    let cause = turn.cause().unwrap_or_default();
    let (outcome, paint): (_, fn(Style, String) -> String) = match turn.outcome {
        TurnOutcome::Forged => (format!("forged {hash}"), Style::good),
        TurnOutcome::Lost => (format!("lost: {cause}"), Style::bad),
        TurnOutcome::Missed => (format!("missed: {cause}"), Style::bad),
        TurnOutcome::Pending => (format!("made {hash}, not final yet"), Style::dim),
        TurnOutcome::Unknown => ("unknown: its round is not kept".to_owned(), Style::dim),
    };
    let gap = if place.len() + 2 + outcome.len() > width { "\n  " } else { "  " };
    format!("{place}{gap}{}", paint(style, outcome))
}

/// What a node did in one of its slots, by its own record.
fn duty_line(duty: &Duty, style: Style) -> String {
    let Duty { round, slot, forged, missed } = duty;
    let outcome = match (forged, missed) {
        (Some(hash), _) => style.good(format_args!("forged {}", hash.0.short())),
        (None, Some(why)) => style.bad(format_args!("missed: {why}")),
        (None, None) => "unknown".to_owned(),
    };
    format!("round {round} slot {slot}  {outcome}")
}

impl Answer {
    /// Lists up to `per_kind_max` turns of each kind: to come, failed, and others.
    fn text(&self, now: Timestamp, per_kind_max: usize, style: Style) -> String {
        let mut lines = Vec::new();
        for ToCome { round, slot, starts_at, beat } in self.will_forge.iter().take(per_kind_max) {
            let when = match starts_at.since(now) {
                0 => style.bold("now"),
                ms => format!("in {}", words(ms)),
            };
            let time = format_to_second(*starts_at);
            lines.push(if *beat {
                format!("will forge  round {round} slot {slot}  {time}, {when}")
            } else {
                format!("may forge   round {round} slot {slot}  {time}, {when}, if needed")
            });
        }
        if self.will_forge.is_empty() {
            lines.push(if self.masternode {
                "will forge  nothing in this round and the next".to_owned()
            } else {
                "will forge  nothing: it is no member; `hypernode status` says why".to_owned()
            });
        }

        if let Some(ms) = self.idle_ms {
            lines.push(format!("idle        the next beat is in {}", words(ms)));
        }
        if let Some(why) = &self.why_unsigned {
            lines.push(style.warn(wrap(why, COLUMNS)));
        }

        let duties = Report {
            next: None,
            forged: self.forged,
            missed: self.missed,
            recent: self.recent.clone(),
        };
        lines.push(format!("since start  {}", describe_counts(&duties, self.turns.as_ref())));

        let past = list_turns(&duties, self.turns.as_ref(), per_kind_max, COLUMNS, style);
        let left_out = self.recent.len().saturating_sub(past.len())
            + self.will_forge.len().saturating_sub(per_kind_max);
        lines.extend(past);
        if left_out > 0 {
            lines.push(style.dim(format_args!("`hypernode duties --all` lists {left_out} more.")));
        }
        lines.join("\n")
    }
}

#[cfg(test)]
mod tests {
    use hypernode_core::contract::note::MissReason;
    use hypernode_core::types::hash::{BlockHash, Hash};

    use super::*;

    #[test]
    fn duties_list_future_slots_first_and_misses_with_reason() {
        let duty = |slot, forged: Option<u8>, missed| Duty {
            round: Round(4),
            slot: Slot(slot),
            forged: forged.map(|byte| BlockHash(Hash([byte; 32]))),
            missed,
        };
        let upcoming_slots = |slot, at| ToCome {
            round: Round(5),
            slot: Slot(slot),
            starts_at: Timestamp(at),
            beat: true,
        };
        let mut answer = Answer {
            masternode: true,
            will_forge: vec![upcoming_slots(1, 90), upcoming_slots(3, 4_100)],
            forged: 1,
            missed: 1,
            recent: vec![duty(0, Some(0xab), None), duty(2, None, Some(MissReason::Peers))],
            why_unsigned: None,
            idle_ms: None,
            turns: None,
        };
        let plain = Style::for_terminal(false);
        let text = answer.text(Timestamp(100), 9, plain);
        let why = MissReason::Peers;
        let expected = format!(
            "will forge  round 5 slot 1  1970-01-01 00:00:00Z, now\n\
             will forge  round 5 slot 3  1970-01-01 00:00:04Z, in 4 s\n\
             since start  forged 1, missed 1\nround 4 slot 2  missed: {why}\n\
             round 4 slot 0  forged {}",
            Hash([0xab; 32]).short()
        );
        assert_eq!(text, expected);
        answer.will_forge.clear();
        assert!(answer.text(Timestamp(100), 9, plain).starts_with("will forge  nothing in this"));
        answer.masternode = false;
        assert!(answer.text(Timestamp(100), 9, plain).contains("no member"));
    }
}
