//! `round`: whose slots a round has, and what became of them.

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::CommandResult;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::api::ApiClient;
use hypernode_cli_support::text::output::Output;
use hypernode_cli_support::text::table::Table;
use hypernode_core::report::reasons;
use hypernode_core::report::turns::TurnOutcome;
use hypernode_core::types::clock::{SealIndex, Timestamp};
use hypernode_node::api_types::{
    ADVICE_TO_WRITE, RoundDocument, SlotDocument, SlotOutcome, StatusDocument,
};
use hypernode_units::date::format_to_second;
use hypernode_units::duration::words;
use hypernode_units::number::{format_count, parse_unsigned};

const IDLE_RESULT: &str = "idle: nothing to forge or seal";

/// Show a round, the present one by default: the juror of each slot, its block, and why ours were
/// missed.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "round")]
pub(crate) struct Round {
    /// number of the round
    #[argh(positional, from_str_fn(parse_unsigned))]
    pub round: Option<u64>,
}

impl Round {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let api = global.client()?;
        let path = match self.round {
            Some(round) => format!("/v1/round?round={round}"),
            None => "/v1/round".to_owned(),
        };
        if global.json {
            return api.fetch_and_print(&path, out);
        }

        let document: RoundDocument = api.fetch_json(&path)?;
        let status: StatusDocument = api.fetch_json("/v1/status")?;

        let now = status.status.map_or(document.ends_at, |status| status.time);
        let why_no_seal = if now >= document.ends_at {
            // The node's present troubles say nothing about a round that is over.
            None
        } else if let Some(why) = reasons::why_no_seal(&status.verdict) {
            Some(why.to_owned())
        } else if document.is_idle() {
            why_no_quorum(&api)
        } else {
            None
        };
        let head = match why_no_seal {
            Some(why) => headline_without_quorum(&document, now, &why),
            None => headline(&document, now),
        };
        out.line(head)?;
        out.line(format_args!(
            "from {} to {}\n",
            format_to_second(document.starts_at),
            format_to_second(document.ends_at)
        ))?;

        let text = slots_table(&document, out);
        out.line(text)?;

        for turn in document.all_slots().filter_map(describe_own_failure) {
            out.line(turn)?;
        }
        if has_slot(&document, SlotOutcome::Unknown) {
            out.line(
                "\nunknown: there is no block, and this node did not see whether one was needed",
            )?;
        }
        Ok(Exit::Done)
    }
}

/// Has the node ask the voters, and says why too few answer. The health of an idle network shows
/// that only after some minutes.
fn why_no_quorum(api: &ApiClient) -> Option<String> {
    let failure = api.fetch_text("/v1/fresh").err()?;
    if !failure.has_code("no_quorum") {
        return None;
    }
    let advice = failure.advice().filter(|advice| *advice != ADVICE_TO_WRITE)?;
    Some(format!("no write could be sealed: {}; {advice}", failure.message()))
}

/// The first line about a round: its phase, the seal that its jurors were drawn from, and its
/// result.
fn headline(document: &RoundDocument, now: Timestamp) -> String {
    let RoundDocument { round, starts_at, ends_at, drawn_from, .. } = document;
    let needs_seal = !document.is_idle() && !document.sealed;
    let is_voting = needs_seal && now >= document.voting_starts_at;
    let phase = if now < *starts_at {
        format!("begins in {}", words(starts_at.since(now)))
    } else if now >= *ends_at {
        format!("ended {} ago", words(now.since(*ends_at)))
    } else if is_voting {
        format!("is being sealed, ends in {}", words(ends_at.since(now)))
    } else {
        format!("ends in {}", words(ends_at.since(now)))
    };
    let drawn = match drawn_from {
        Some(SealIndex::GENESIS) => "drawn from genesis".to_owned(),
        Some(index) => format!("drawn from seal {index}"),
        None => "its draw is not kept any more".to_owned(),
    };
    format!("round {round} {phase}; {drawn}; {}", describe_result(document))
}

/// The headline of a round that cannot be sealed at present, followed by the reason. A network that
/// could not seal a write is not called idle.
fn headline_without_quorum(document: &RoundDocument, now: Timestamp, why: &str) -> String {
    format!("{}\n{why}", headline(document, now).replace(IDLE_RESULT, "no blocks"))
}

/// Describes how many blocks a round has, and whether they are final.
fn describe_result(document: &RoundDocument) -> String {
    if document.blocks == 0 && document.missed == 0 {
        if has_slot(document, SlotOutcome::Unknown) {
            return "no blocks".to_owned();
        }
        if document.is_idle() || has_slot(document, SlotOutcome::Idle) {
            return IDLE_RESULT.to_owned();
        }
    }
    let sealed = match (document.sealed, document.is_final) {
        (true, _) => "sealed",
        (false, true) => "its blocks are final",
        (false, false) => "not sealed yet",
    };
    let blocks = format_count(u64::from(document.blocks), "block");
    let missed = format_count(u64::from(document.missed), "slot");
    format!("{blocks}, {missed} missed; {sealed}")
}

fn has_slot(document: &RoundDocument, outcome: SlotOutcome) -> bool {
    document.all_slots().any(|slot| slot.outcome == outcome)
}

fn slots_table(document: &RoundDocument, out: &Output) -> String {
    let no_juror = if document.drawn_from.is_some() { "-" } else { "not kept" };
    let mut table = Table::new(&[">slot", "juror", "", ">height", "block", ">messages", ""]);
    for slot in document.all_slots() {
        let SlotDocument { juror, juror_name, height, hash, messages, .. } = slot;
        let outcome = match slot.outcome {
            SlotOutcome::Missed if slot.own && is_lost(slot) => "lost",
            SlotOutcome::Forged => "forged",
            SlotOutcome::Missed => "missed",
            SlotOutcome::Idle => "idle",
            SlotOutcome::Unknown => "unknown",
            SlotOutcome::Now => "now",
            SlotOutcome::ToCome => "to come",
        };

        table.add_row(vec![
            slot.slot.to_string(),
            match juror {
                Some(address) => out.member(*juror_name, address),
                None => no_juror.to_owned(),
            },
            outcome.to_owned(),
            height.map(|height| height.to_string()).unwrap_or_default(),
            hash.map(|hash| hash.0.short()).unwrap_or_default(),
            messages.map(|count| count.to_string()).unwrap_or_default(),
            slot_notes(slot),
        ]);
    }

    table.render_to_width(out.columns())
}

fn is_lost(slot: &SlotDocument) -> bool {
    slot.turn.is_some_and(|turn| turn.outcome == TurnOutcome::Lost)
}

/// When and why this node has missed a slot, or lost its block.
fn describe_own_failure(slot: &SlotDocument) -> Option<String> {
    let cause = match slot.turn {
        Some(turn) => turn.cause()?,
        None => slot.why?.to_string(),
    };
    let what = if is_lost(slot) { "lost our block of" } else { "missed our" };
    Some(format!("{what} slot {} at {}: {cause}", slot.slot, format_to_second(slot.starts_at)))
}

fn slot_notes(slot: &SlotDocument) -> String {
    let mut notes = Vec::new();
    if slot.own {
        notes.push("ours".to_owned());
    }
    let further = u64::from(slot.further_blocks);
    if further > 0 {
        notes.push(format_count(further, "other block"));
    }
    notes.join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round() -> RoundDocument {
        let json = r#"{"round": 7, "starts_at": 10000, "forged_until": 20000, "ends_at": 24000,
            "drawn_from": 5, "sealed": false, "blocks": 3, "missed": 1, "slots": [],
            "final": false, "voting_starts_at": 20000, "seal_slots": []}"#;
        serde_json::from_str(json).expect("it is valid")
    }

    #[test]
    fn round_is_shown_with_its_present_phase() {
        let mut document = round();
        let rest = "; drawn from seal 5; 3 blocks, 1 slot missed; not sealed yet";
        for (now, phase) in [
            (9_000, "begins in 1 s"),
            (10_000, "ends in 14 s"),
            (20_000, "is being sealed, ends in 4 s"),
            (24_500, "ended 500 ms ago"),
        ] {
            assert_eq!(headline(&document, Timestamp(now)), format!("round 7 {phase}{rest}"));
        }
        (document.drawn_from, document.sealed) = (None, true);
        let text = headline(&document, Timestamp(30_000));
        assert!(text.contains("not kept any more") && text.ends_with("; sealed"), "{text}");
        let text = headline(&document, Timestamp(21_000));
        assert!(text.starts_with("round 7 ends in 3 s") && text.ends_with("; sealed"), "{text}");
    }

    #[test]
    fn idle_round_is_not_being_sealed() {
        let document = RoundDocument { beat: Some(false), blocks: 0, missed: 0, ..round() };
        let said = "round 7 ends in 4 s; drawn from seal 5; idle: nothing to forge or seal";
        assert_eq!(headline(&document, Timestamp(20_000)), said);
    }
}
