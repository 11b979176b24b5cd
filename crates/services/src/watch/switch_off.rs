//! Tells the owner when a board may be switched off.
//!
//! The alarm about the end of a registration comes at once, and usually says to keep the board
//! running. Hours later the network no longer needs it, and nothing else would say so.

use hypernode_core::report::holder::{HolderStatus, Stage};
use hypernode_node::api_types::change::ChangeDocument;
use hypernode_node::settings::change::ChangeKind;

pub(super) const OWN_BOARD: &str = "own_board";
const OWN_TEXT: &str = "The network no longer needs your board. It may be switched off.";

/// A message that is sent once, and has no all-clear.
pub(super) struct Notice {
    /// Which board it is about.
    pub subject: String,
    pub text: String,
}

/// The notice about this board, or about the one that it has replaced.
pub(super) fn find(holder: &HolderStatus, change: Option<&ChangeDocument>) -> Option<Notice> {
    let change = change.filter(|change| change.is_begun);
    let is_returning = change.is_some_and(|change| change.kind != ChangeKind::Leave);
    if holder.registration.stage == Stage::Ended && !is_returning {
        return Some(Notice { subject: OWN_BOARD.to_owned(), text: OWN_TEXT.to_owned() });
    }

    let change = change?;
    Some(Notice { subject: change.old_node.clone()?, text: change.old_board_notice.clone()? })
}

/// Whether a notice is no news, because the alarm about the registration's end has said the same.
pub(super) fn is_repetition(subject: &str, alarm: &str) -> bool {
    subject == OWN_BOARD && alarm.contains("may be switched off")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::coin::tests::holder;
    use super::*;

    fn change(kind: &str) -> ChangeDocument {
        let change = json!({
            "kind": kind, "is_begun": true, "is_done": false, "headline": "", "summary": "",
            "weight": 1, "costs": [], "steps": [],
        });
        serde_json::from_str(&change.to_string()).unwrap()
    }

    #[test]
    fn board_may_be_switched_off_only_when_released_and_not_between_two_transactions() {
        let is_told = |stage, change: Option<ChangeDocument>| {
            find(&holder(stage, "readers"), change.as_ref()).is_some()
        };

        assert!(is_told("ended", None) && is_told("ended", Some(change("leave"))));
        assert!(!is_told("ending", Some(change("leave"))));
        assert!(!is_told("ended", Some(change("top_up"))));
    }

    #[test]
    fn notice_does_not_repeat_the_alarm() {
        let notice = find(&holder("ended", "readers"), None).unwrap();
        let follows = |alarm| is_repetition(&notice.subject, alarm);

        assert!(follows("The node earns nothing, and may be switched off."));
        assert!(!follows("Keep the node running."));
    }
}
