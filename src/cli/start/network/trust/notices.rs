//! Tells the keepers what a list with other readers changes for the notices that holders see.

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_core::types::network::Network;
use hypernode_core::types::network::trust_list::TrustList;
use hypernode_core::types::text::plain;
use hypernode_notices::document::{ListEffect, NoticeChange, NoticesDocument};
use hypernode_units::number::format_count;

/// How much of a notice's text names it.
const TEXT_CHARS: usize = 40;
const UNKNOWN: &str = "your node cannot tell what this list changes for notices and polls. \
                       Afterwards, look at `hypernode notice` on a reader";

/// A warning for each notice that boards would stop or begin to show. A list may be urgent, so
/// nothing here fails the command.
pub(super) fn list_changes(
    list: &TrustList,
    network: &Network,
    global: &GlobalOptions,
) -> Vec<String> {
    if list.readers == network.readers() {
        return Vec::new();
    }
    let Ok(document) = ask_node(list, global) else { return vec![UNKNOWN.to_owned()] };

    let mut warnings = Vec::from_iter(document.changes.iter().map(describe));
    if document.why_incomplete.is_some() {
        warnings.push(UNKNOWN.to_owned());
    }
    warnings
}

fn ask_node(list: &TrustList, global: &GlobalOptions) -> Result<NoticesDocument, CommandError> {
    let keys = Vec::from_iter(list.readers.iter().map(|reader| reader.key.to_string()));
    global.client()?.fetch_json(&format!("/v1/notices?next_readers={}", keys.join(",")))
}

fn describe(change: &NoticeChange) -> String {
    let id = plain(&change.notice.id);
    let kind = if change.notice.answers.is_empty() { "notice" } else { "poll" };
    let mut start = String::from_iter(change.notice.text.chars().take(TEXT_CHARS));
    if start != change.notice.text {
        start.push_str("...");
    }
    let name = format!("the {kind} \"{}\"", plain(&start));

    let readers = format_count(change.missing as u64, "reader");
    let confirm = format!(
        "To keep it, run `hypernode notice confirm {id}` once the list is in force, on {readers}"
    );
    let withdraw = format!("first run `hypernode notice withdraw {id}` on the readers behind it");
    match change.effect {
        ListEffect::Ends if change.can_confirm => {
            format!("this list ends {name}. {confirm} on which it then waits")
        }
        ListEffect::Ends => {
            format!("this list ends {name}. To keep it, two readers must post it anew")
        }
        ListEffect::Appears => {
            format!("with this list, holders see {name}. If they should not, {withdraw}")
        }
        ListEffect::EndsOnOldBoards => {
            format!(
                "boards with 0.8.0 stop showing {name}. {confirm} that `hypernode notice` does not name"
            )
        }
        ListEffect::AppearsOnOldBoards => {
            format!("boards with 0.8.0 begin to show {name}. If they should not, {withdraw}")
        }
    }
}
