//! What waits for a coin's maintainers, each with its step.
//!
//! Most of it is the reader's own health reasons. The others are troubles that harm no single node
//! yet, such as one dead reader of three.

use hypernode_core::contract::registry_status::ReaderState;
use hypernode_core::report::health::Reason;
use hypernode_core::report::holder::QuorumState;
use hypernode_core::report::reasons::is_wait;
use serde::{Deserialize, Serialize};

use super::{MaintainerInputs, ReaderDocument};

/// After a start, a node needs up to this long to hear from the other readers.
const READERS_HEARD_AFTER_MS: u64 = 120_000;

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

pub(super) fn find(inputs: &MaintainerInputs<'_>, readers: &[ReaderDocument]) -> Vec<NeedDocument> {
    let MaintainerInputs { verdict, status, payouts, .. } = inputs;
    // A reader without a vote lacks `quorum_thin`, so that is found below.
    let is_need = |it: &&Reason| it.raises_alert(true) && !is_wait(it) && it.code != "quorum_thin";
    let mut needs = Vec::from_iter(verdict.reasons.iter().filter(is_need).map(describe_reason));

    if status.uptime_ms >= READERS_HEARD_AFTER_MS && status.round.is_some() {
        // This node's own ledger has health reasons, which say more.
        needs.extend(readers.iter().filter(|it| !it.own).filter_map(check_reader));
    }
    needs.extend(check_quorum(inputs));

    if inputs.notices_to_confirm > 0 {
        let step = "Read it with `hypernode notice`, and confirm it if it is yours. If no maintainer \
                    has written it, that reader may be stolen.";
        needs.push(need("notice_waits", "Another reader has posted a notice", step));
    }
    if inputs.release_expires_at.is_some_and(|at| at <= status.time) {
        let step = "Boards refuse it, and so get no updates. Renew it, and have it signed again.";
        needs.push(need("release_expired", "The release has expired", step));
    }
    if payouts.expected.is_none() && !payouts.is_behind {
        let step = "Holders cannot see when they are paid. On the server that pays, run \
                    `sudo hypernode-wallet timer`.";
        needs.push(need("no_plan", "No payouts are announced", step));
    }
    if status.alerts.as_ref().is_some_and(|it| it.contact.is_none()) {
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

    // A text without a command may name no step at all.
    let words = reason.explain(true);
    let advice = match reason.code.as_str() {
        "payouts_warning" => Some("`journalctl -t hypernode-pay` shows the timer's last runs."),
        "registry_stuck" => Some("Run `hypernode status` on each reader that does not agree."),
        _ => words.advice.filter(|_| !text.contains('`')),
    };
    let step = advice.map_or_else(|| text.clone(), |advice| format!("{text} {advice}"));
    need(&reason.code, words.title, &step)
}

fn check_reader(ReaderDocument { name, status, .. }: &ReaderDocument) -> Option<NeedDocument> {
    let (code, trouble, step) = match status.state {
        ReaderState::Agrees | ReaderState::Unconfirmed => return None,
        ReaderState::Silent => (
            "reader_silent",
            "does not answer",
            "start the node. If the server is lost, replace it with `hypernode network trust`",
        ),
        ReaderState::Behind => (
            "reader_behind",
            "has no recent ledger",
            "check that the coin's node is in sync. `hypernode status` there says more",
        ),
        ReaderState::Differs => (
            "reader_differs",
            "names other members than most readers",
            "check that the coin's node is on the right chain",
        ),
    };
    let title = format!("The reader {name} {trouble}");
    Some(need(code, &title, &format!("On {}, {step}.", status.host)))
}

/// A network of three is always thin. That needs nobody while all its voters are there.
fn check_quorum(
    MaintainerInputs { holder, verdict, .. }: &MaintainerInputs<'_>,
) -> Option<NeedDocument> {
    let quorum = &holder.quorum;
    let has_reason =
        verdict.reasons.iter().any(|it| it.kind().is_about_network && it.raises_alert(true));
    let (code, title) = match quorum.state {
        QuorumState::Thin if quorum.heard_voters < Some(quorum.voters) => {
            ("quorum_thin", "The network is near a standstill")
        }
        QuorumState::Stalled if !has_reason => ("votes_missing", "The network stands still"),
        QuorumState::Safe | QuorumState::Thin | QuorumState::Stalled | QuorumState::Unknown => {
            return None;
        }
    };
    let step = "Put off maintenance, and see who is away with `hypernode members`.";
    Some(need(code, title, &format!("{} {step}", quorum.message)))
}
