//! The problems that a coin's maintainers must act on, each with the step to take.
//!
//! Most problems are the reader's own health reasons. The others harm no single node yet, such as
//! one dead reader of three. The steps come from `docs/maintainer/`, because the advice of a health
//! reason is written for holders, who can only wait for the maintainers.

use hypernode_core::contract::registry_status::ReaderState;
use hypernode_core::node::SealingState;
use hypernode_core::report::health::Reason;
use hypernode_core::report::holder::QuorumState;
use hypernode_core::report::reasons::is_wait;
use hypernode_units::date::format_in_words;
use serde::{Deserialize, Serialize};

use super::{
    MaintainerDocument, MaintainerInputs, MissingVotersDocument, ReaderDocument, SealProgress,
    is_standstill,
};

/// The reasons that say what is wrong with this node's own ledger.
const OWN_LEDGER_REASONS: [&str; 3] = ["ledger_stale", "registry_differs", "reader_without_ledger"];

const REPLACE_SERVER: &str = "If the server is lost, make sure that it never runs again. Then run \
    the launch's `hypernode network serve` command on a blank server, with `--key` and the key that \
    you have saved.";
const RENEW_RELEASE: &str = "Download the release, run `boards/release renew NEW_DIRECTORY \
    OLD_DIRECTORY`, and have it signed again.";

/// Something that waits for a person.
#[derive(Debug, Serialize, Deserialize)]
pub struct NeedDocument {
    /// The code of a health reason, or `reader_silent`, `reader_behind`, `reader_differs`, `no_plan`,
    /// `notice_waits`, `release_expired` or `no_contact`.
    pub code: String,
    pub title: String,
    /// What has happened, and what to do. Commands stand in backticks.
    pub step: String,
}

pub(super) fn find(
    inputs: &MaintainerInputs<'_>,
    screen: &MaintainerDocument,
    progress: SealProgress,
) -> Vec<NeedDocument> {
    let MaintainerInputs { verdict, status, payouts, .. } = inputs;
    let mut needs = Vec::new();
    if progress == SealProgress::LacksVotes {
        needs.push(describe_standstill(inputs, screen.missing_voters.as_ref()));
    }

    for reason in &verdict.reasons {
        // A reader without a vote lacks `quorum_thin`, so that is found below.
        let is_told_otherwise = is_standstill(reason) || reason.code == "quorum_thin";
        if reason.code == "payouts_overdue" && screen.next_payout.is_delayed {
            let step = "It cannot be reported before seals go on, so see to those first.";
            needs.push(need(&reason.code, "A payout is delayed", step));
        } else if reason.raises_alert(true) && !is_wait(reason) && !is_told_otherwise {
            needs.push(describe_reason(reason));
        }
    }

    let is_own_ledger_explained =
        needs.iter().any(|need| OWN_LEDGER_REASONS.contains(&need.code.as_str()));
    let readers = screen.readers.iter().filter(|reader| !(reader.own && is_own_ledger_explained));
    needs.extend(readers.filter_map(check_reader));
    needs.extend(check_margin(screen));

    if inputs.notices_to_confirm > 0 {
        let step = "Read it with `hypernode notice`, and confirm it if it is yours. If no maintainer \
                    has written it, that reader may be stolen.";
        needs.push(need("notice_waits", "Another reader has posted a notice", step));
    }
    if inputs.release_expires_at.is_some_and(|at| at <= status.time) {
        let step = format!("Boards refuse it, and so get no updates. {RENEW_RELEASE}");
        needs.push(need("release_expired", "The release has expired", &step));
    }
    if payouts.expected.is_none() && !payouts.is_behind {
        let step = "Holders cannot see when they are paid. On the server that pays, run \
                    `sudo hypernode-wallet timer`.";
        needs.push(need("no_plan", "No payouts are announced", step));
    }
    if status.alerts.as_ref().is_some_and(|alerts| alerts.contact.is_none()) {
        let step = "Nobody would tell you of stopped payouts, or of a deep reorganisation. Run \
                    `hypernode watch --contact -`.";
        needs.push(need("no_contact", "This reader sends you no alerts", step));
    }
    needs
}

fn need(code: &str, title: &str, step: &str) -> NeedDocument {
    NeedDocument { code: code.to_owned(), title: title.to_owned(), step: step.to_owned() }
}

fn describe_reason(reason: &Reason) -> NeedDocument {
    let mut text = format!("{}.", reason.text.trim_end_matches('.'));
    if let Some(first) = text.get_mut(..1) {
        first.make_ascii_uppercase();
    }

    let words = reason.explain(true);
    let advice = match reason.code.as_str() {
        "payouts_warning" => Some("`journalctl -t hypernode-pay` shows the timer's last runs."),
        "release_expiring" => Some(RENEW_RELEASE),
        "coin_reorganised" => {
            Some("Leave the payouts to the timer, which sends an undone one again.")
        }
        "trust_divided" => Some(
            "Run that beside a node whose chain has the rounds that you have paid, with `--key` for \
             more than half of the restart keys.",
        ),
        "registry_stuck" => Some("Run `hypernode status` on each reader that does not agree."),
        // These texts name their steps already.
        "disk" => None,
        _ if text.contains('`') => None,
        _ => words.advice,
    };
    let step = match advice {
        Some(advice) => format!("{text} {advice}"),
        None => text,
    };
    need(&reason.code, words.title, &step)
}

fn check_reader(ReaderDocument { name, status, .. }: &ReaderDocument) -> Option<NeedDocument> {
    let (code, trouble, step) = match status.state {
        ReaderState::Agrees | ReaderState::Unconfirmed => return None,
        ReaderState::Silent => (
            "reader_silent",
            "does not answer",
            format!(
                "start the node. {REPLACE_SERVER} If that key is lost or stolen, or the server \
                 gets a new IP address, the keepers sign a list with `hypernode network trust`."
            ),
        ),
        ReaderState::Behind => (
            "reader_behind",
            "has no recent ledger",
            "check that the coin's node is in sync. `hypernode status` there says more.".to_owned(),
        ),
        ReaderState::Differs => (
            "reader_differs",
            "names other members than most readers",
            "check that the coin's node is on the right chain.".to_owned(),
        ),
    };
    let title = format!("The reader {name} {trouble}");
    Some(need(code, &title, &format!("On {}, {step}", status.host)))
}

/// Warns of a thin quorum, but only if voters are missing: a network of three is always thin.
fn check_margin(screen: &MaintainerDocument) -> Option<NeedDocument> {
    if screen.quorum.state != QuorumState::Thin {
        return None;
    }
    let missing = screen.missing_voters.as_ref()?;
    let step = format!("{} Put off maintenance. {}", missing.message, advise_on_return(missing));
    Some(need("quorum_thin", "The network is near a standstill", &step))
}

/// One need for all the reasons with which the node says that seals have stopped.
fn describe_standstill(
    inputs: &MaintainerInputs<'_>,
    missing: Option<&MissingVotersDocument>,
) -> NeedDocument {
    let reason = inputs.verdict.reasons.iter().find(|reason| is_standstill(reason));
    let code = reason.map_or("votes_missing", |reason| &reason.code);

    let mut sentences = Vec::new();
    if inputs.status.peers.masternodes == 0 {
        sentences.push("This node reaches no other, so first check its own connection.".to_owned());
    }
    sentences.extend(missing.map(|missing| missing.message.clone()));

    let title = match missing {
        Some(missing) if missing.weight_to_return > 0 => {
            sentences.push(advise_on_return(missing));
            "Too many voters are missing"
        }
        Some(_) | None => {
            sentences.push("Enough voters run, so their votes may still come.".to_owned());
            "Rounds are not sealed"
        }
    };
    sentences.push(advise_on_restart(inputs));
    need(code, title, &sentences.join(" "))
}

/// How to get the missing voters back.
fn advise_on_return(missing: &MissingVotersDocument) -> String {
    let mut sentences = Vec::new();
    if missing.voters.iter().any(|voter| voter.is_server && !voter.is_running) {
        sentences.extend(["Start the node on each of your servers among them.", REPLACE_SERVER]);
    }
    if missing.voters.iter().any(|voter| voter.is_running) {
        sentences.push("On a node that runs, `hypernode status` says why it does not vote.");
    }
    if missing.count > missing.voters.len() || missing.voters.iter().any(|voter| !voter.is_server) {
        sentences
            .push("Ask the holders to check their boards. `hypernode members` lists them all.");
    }
    sentences.join(" ")
}

/// The way out of a standstill if the voters do not return.
fn advise_on_restart(
    MaintainerInputs { node, network, status, .. }: &MaintainerInputs<'_>,
) -> String {
    if network.restart_keys().is_empty() {
        return "This network has no restart keys. If voters are gone for good, see \
                `hypernode members gone --help`."
            .to_owned();
    }

    let possible_from = SealingState::of(node).stalls_at;
    let condition = if status.time < possible_from {
        format!("If no seal has come by {}", format_in_words(possible_from))
    } else {
        "Unless seals go on at once".to_owned()
    };
    format!(
        "{condition}, the keepers run `hypernode network restart` beside a member's node. Be quick: \
         blocks stop after three rounds without a seal, and only rounds with blocks earn shares."
    )
}
