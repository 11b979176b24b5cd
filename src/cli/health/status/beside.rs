//! The lines of `status` about what runs outside the core, such as key spaces, tasks and the
//! operating system.

use hypernode_cli_support::text::rules::describe_switch;
use hypernode_core::types::text::plain;
use hypernode_node::api_types::{AwayDocument, SpaceDocument, StatusDocument};
use hypernode_node::host::clock::SystemClock;
use hypernode_node::host::system_support::{OS_UPGRADE_ADVICE, OsSupport};
use hypernode_notices::document::NoticeText;
use hypernode_spaces::phase::Phase;
use hypernode_units::date;
use hypernode_units::number::format_bytes;

use super::Lines;

/// Adds notices, upgrade, absent members, monitors, key spaces, tasks and system support. `monitors` is
/// their summary, and whether all is well with them.
pub(super) fn add_extra_status(
    lines: &mut Lines,
    answer: &StatusDocument,
    monitors: Option<(String, bool)>,
) {
    let StatusDocument { spaces, tasks, switch, away, notices, .. } = answer;
    for notice in notices {
        add_notice(lines, notice);
    }
    if let Some(text) = switch.as_ref().and_then(describe_switch) {
        lines.add("upgrade", &text, true);
    }
    for member in away {
        lines.add("away", &away_sentence(member), false);
    }
    if let Some((text, is_well)) = monitors {
        lines.add("monitors", &text, is_well);
    }
    for (text, is_well) in spaces.iter().map(describe_key_space) {
        lines.add("space", &text, is_well);
    }
    for task in tasks {
        if let Some(text) = task.describe() {
            lines.add("task", &text, task.down.is_none());
        }
    }
    let now = SystemClock::start().now().wall;
    if let Some(support) = OsSupport::of_machine().filter(|support| support.ends_soon(now)) {
        lines.add("system", &format!("{}: {OS_UPGRADE_ADVICE}", support.sentence()), false);
    }
}

fn add_notice(lines: &mut Lines, NoticeText { text, answers, .. }: &NoticeText) {
    if answers.is_empty() {
        lines.add("notice", &format!("The maintainers say: {text}"), false);
    } else {
        lines.add("poll", &describe_poll(text), false);
    }
}

pub(super) fn describe_poll(question: &str) -> String {
    format!("{question} `hypernode notice` shows the answers.")
}

pub(crate) fn away_sentence(AwayDocument { member, since, switched_off }: &AwayDocument) -> String {
    let what = if *switched_off { "switched off" } else { "offline" };
    format!("{member} has been {what} since {}", date::format_to_second(*since))
}

/// A sentence about a key space, and whether all is well with it.
fn describe_key_space(space: &SpaceDocument) -> (String, bool) {
    let SpaceDocument { topic, height, .. } = space;
    let mut parts = vec![match (space.phase, space.reason.as_deref().map(plain)) {
        (Phase::Stopped, why) => format!("{topic} has stopped: {}", why.unwrap_or_default()),
        (Phase::Starting, Some(why)) => format!("{topic} is starting: {why}"),
        (Phase::Starting, None) => format!("{topic} is starting, at block {height}"),
        (Phase::Running, _) => format!("{topic} runs, {}", format_bytes(space.bytes)),
    }];

    if let Some(root) = &space.root {
        let root_start = plain(root.hash.get(..8).unwrap_or_default());
        parts.push(format!(
            "root {root_start} at block {}, written by {}",
            root.height,
            join_names(&root.agree)
        ));
        if !root.differ.is_empty() {
            parts.push(format!("another root by {}", join_names(&root.differ)));
        }
    } else if space.phase == Phase::Running {
        parts.push("not compared since its start".to_owned());
    }
    if let Some(at) = space.recovered_at {
        parts.push(format!("its state differed at block {at}, and was dropped"));
    }

    let differs = space.root.as_ref().is_some_and(|root| !root.differ.is_empty());
    (parts.join("; "), space.phase == Phase::Running && !differs)
}

fn join_names(members: &[String]) -> String {
    match members.len() {
        0 => "no member".to_owned(),
        1..=5 => members.join(", "),
        count => format!("{count} members"),
    }
}
