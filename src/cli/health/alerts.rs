//! Says whether anybody would alert the owner when something is wrong. `status` and `check` both
//! show these findings.

use hypernode_cli_support::check::{Finding, Level};
use hypernode_cli_support::text::advice::START_WATCH_COMMAND;
use hypernode_core::contract::status::{AlertStatus, Status};
use hypernode_node::settings::contact::{why_not_public, why_unusable};
use hypernode_units::date;
use hypernode_units::number::format_count;

/// A node picks its watchers within this time after its start.
const PICK_WATCHERS_WITHIN_MS: u64 = 90_000;
const SUBJECT: &str = "alerts";
const NOBODY_TELLS: &str = "nobody would tell you when this board vanishes";

/// Describes which alerts the owner would get. A note is a limit that the owner may intend, and a
/// warning means that wanted messages would not arrive.
pub(crate) fn describe(status: &Status) -> Vec<Finding> {
    let Some(alerts) = &status.alerts else { return Vec::new() };
    if let Some(why) = alerts.contact.as_ref().and_then(why_unusable) {
        let advice = "correct `contact` in the configuration, and restart the node";
        return vec![Finding::warning(SUBJECT, format!("your contact cannot work: {why}"), advice)];
    }

    // A board that has vanished can send nothing, so that alert depends on the other members.
    let mut findings = vec![match alerts.contact.as_ref().map(why_not_public) {
        None => {
            let text = "nobody would tell you when something is wrong: no contact is set";
            let advice = "set one on the page, or with `hypernode watch --contact -`";
            Finding::note(SUBJECT, text).with_action(advice)
        }
        Some(Some(why)) => Finding::note(SUBJECT, format!("{NOBODY_TELLS}: {why}")),
        Some(_) if status.peers.masternodes == 0 && !alerts.watchers.is_empty() => {
            let text = "it is unknown whether anybody would tell you when this board vanishes: no other member is connected";
            Finding { level: Level::Warning, ..Finding::note(SUBJECT, text) }
        }
        Some(_) if alerts.watchers.is_empty() => explain_no_watchers(status, alerts),
        Some(_) => Finding::good(SUBJECT, describe_watchers(status, alerts)),
    }];

    // While the board runs, it reports its troubles itself.
    if let Some(error) = &alerts.error {
        let text = format!("this board cannot send a message: {error}");
        let advice = if status.ledger.is_some()
            && has_mail_contact(alerts)
            && alerts.delegates.is_empty()
        {
            "no reader has confirmed that it would send mail for this board. If that lasts, you \
             hear of no notice: use an https contact, such as one at ntfy.sh"
        } else {
            "see `journalctl -u hypernode-watch`, or without the package the node's log"
        };
        findings.push(Finding::warning(SUBJECT, text, advice));
    } else if alerts.reaches_contact {
        findings.push(Finding::good(SUBJECT, "this board tells you about its own troubles"));
    } else if alerts.is_sending && !alerts.delegates.is_empty() {
        let text = "the readers tell you about notices and this board's troubles, since it cannot \
                    send to your contact itself";
        findings.push(Finding::good(SUBJECT, text));
    } else if alerts.contact.is_some() && !alerts.is_sending {
        let text = "nobody would tell you about troubles of this node: it sends no messages";
        findings.push(Finding::note(SUBJECT, text).with_action(START_WATCH_COMMAND));
    }

    if let Some(until) = alerts.muted_until.map(date::format_to_second) {
        let muted = Finding::note(SUBJECT, format!("nobody writes to you until {until}"));
        findings.push(muted.with_action("`hypernode watch --mute 0s` ends that"));
    }
    findings
}

fn has_mail_contact(alerts: &AlertStatus) -> bool {
    alerts.contact.as_ref().is_some_and(|contact| contact.web_host().is_none())
}

/// Why the alerts that this board raises itself would not reach the owner, if that is known.
pub(crate) fn why_own_alerts_fail(alerts: &AlertStatus) -> Option<String> {
    if !alerts.is_sending {
        return Some(format!("it sends no messages; run {START_WATCH_COMMAND}"));
    }
    if alerts.reaches_contact || !alerts.delegates.is_empty() {
        return None;
    }
    Some("it cannot send to your contact; `hypernode status` says why".to_owned())
}

/// Describes which members would alert the owner if this node went offline.
fn describe_watchers(status: &Status, alerts: &AlertStatus) -> String {
    let tell = "would tell you when this board vanishes";
    let able = alerts.watchers.join(", ");
    let unable = alerts.cannot_send.join(", ");
    if status.ledger.is_some() {
        format!("{} {tell}", format_count(alerts.watchers.len() as u64, "other member"))
    } else if unable.is_empty() {
        format!("{able} {tell}")
    } else {
        format!("{able} {tell}; {unable} cannot send to your contact")
    }
}

/// Says why no member watches this board. The advice differs on a public network, where the owner
/// does not know the other members and cannot ask them.
fn explain_no_watchers(status: &Status, alerts: &AlertStatus) -> Finding {
    let is_public = status.ledger.is_some();
    let unable = alerts.cannot_send.join(", ");
    let none_found = if is_public {
        "no reader has confirmed your contact yet"
    } else {
        "no member that sends messages was found yet"
    };
    let is_mail = has_mail_contact(alerts);

    if is_public && !status.masternode {
        unwatched_note("others watch it only while it is registered")
    } else if is_public && !unable.is_empty() {
        let advice = if is_mail {
            "they may have no mail account; use an https contact, such as one at ntfy.sh"
        } else {
            "check that your contact is right. If it is, ask the coin's maintainers whether `hypernode-watch` runs on the readers"
        };
        unwatched_warning("the readers cannot send to your contact").with_action(advice)
    } else if !unable.is_empty() {
        let advice = if is_mail {
            "mail needs an account on their boards, and an https contact needs none; `hypernode check` there says more"
        } else {
            "check that your contact can be reached from the internet; `journalctl -u hypernode-watch` on their boards says more"
        };
        unwatched_warning(&format!("{unable} cannot send to your contact")).with_action(advice)
    } else if status.uptime_ms < PICK_WATCHERS_WITHIN_MS {
        unwatched_note(none_found)
    } else if is_public {
        unwatched_warning(none_found)
            .with_action("if this lasts, ask the coin's maintainers to look at their readers")
    } else if status.peers.masternodes == 0 {
        let advice = if status.masternode && status.peers.to_dial == 0 {
            "if this is the only board so far, invite a friend"
        } else {
            "`hypernode members` shows who is away"
        };
        unwatched_warning("no other member is connected").with_action(advice)
    } else {
        let advice = format!("ask one to run {START_WATCH_COMMAND}");
        unwatched_warning("no other member sends messages").with_action(&advice)
    }
}

fn unwatched_note(why: &str) -> Finding {
    Finding::note(SUBJECT, format!("{NOBODY_TELLS}: {why}"))
}

fn unwatched_warning(why: &str) -> Finding {
    Finding { level: Level::Warning, ..unwatched_note(why) }
}
