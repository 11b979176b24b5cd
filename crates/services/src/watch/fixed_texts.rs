//! What a reader writes when a board has delegated an alert to it.
//!
//! A board can name a stranger's contact, so it sends only a code, and the words are the reader's.

use hypernode_core::report::reasons::ReasonKind;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::message::delegation::AlertTopic;
use hypernode_node::api_types::DelegatedRequest;

use super::condition::{PollFindings, code_in_key, maintainers_condition, notice_id_in_key};
use super::switch_off;
use crate::alerts::message::{Envelope, Event, OwnerMessage, Source};
use crate::alerts::wording::own_test_text;

/// The board that this one has replaced is no longer needed.
const OLD_BOARD: &str = "old_board";

/// The topic under which a message of our outbox is delegated. `None` for an all-clear.
pub(super) fn topic_of(message: &OwnerMessage, condition: Option<&str>) -> Option<AlertTopic> {
    if let Some(id) = condition.and_then(notice_id_in_key) {
        return Some(AlertTopic::Notice { id: id.to_owned() });
    }

    let code = match (message.event, condition.map(code_in_key)) {
        (Event::MemberBack, _) | (Event::Over, None) => return None,
        (Event::Over, Some(switch_off::OWN_BOARD)) => switch_off::OWN_BOARD.to_owned(),
        (Event::Over, Some(_)) => OLD_BOARD.to_owned(),
        (_, Some(code)) if !ReasonKind::of(code).code.is_empty() => code.to_owned(),
        (event, _) => event.to_string(),
    };
    Some(AlertTopic::Board { code, since: Timestamp::from_secs(message.at) })
}

/// The message for another board's owner. `None` for a notice that our own node does not show.
pub(super) fn compose(request: &DelegatedRequest, facts: &PollFindings) -> Option<Envelope> {
    let name = request.board_name.as_deref().unwrap_or(&request.member);
    let (event, subject, text) = match &request.alert.topic {
        AlertTopic::Notice { id } => {
            let notice = facts.maintainers_notices.iter().find(|notice| notice.id == *id)?;
            let condition = maintainers_condition(notice);
            let subject = format!("{name}: from your coin's maintainers");
            (condition.event, subject, condition.text)
        }
        AlertTopic::Board { code, .. } => describe(code, name),
    };

    let member = Some(request.member.clone());
    Some(Envelope {
        message: OwnerMessage { event, member: member.clone(), at: facts.time.0 / 1000, text },
        subject,
        recipient: member,
        contact: Some(request.alert.contact.clone()),
        source: Source::Delegated { id: request.id, is_notice: request.alert.is_notice() },
    })
}

/// The event, the subject and the text for a code. An unknown code gets words that fit any.
fn describe(code: &str, name: &str) -> (Event, String, String) {
    let (event, subject, text) = match code {
        "test" => (Event::Test, "test", own_test_text(name)),
        "registration_ended" => (
            Event::Trouble,
            "the registration has ended",
            format!(
                "The registration of your board {name} has ended. Its page says why, and what to \
                 do. Keep the board running until the page says that it may be switched off."
            ),
        ),
        switch_off::OWN_BOARD => (
            Event::Over,
            "may be switched off",
            format!("The network no longer needs your board {name}. It may be switched off."),
        ),
        OLD_BOARD => (
            Event::Over,
            "about your old board",
            format!("Your board {name} has news about the board that it replaces. See its page."),
        ),
        "outage" => (
            Event::Outage,
            "was away",
            format!("Your board {name} was without power or internet, and is back."),
        ),
        code => {
            let what = headline(code).map(|words| format!(" {words}.")).unwrap_or_default();
            let advice = "Open its page. If that shows nothing, it has passed by itself.";
            (Event::Trouble, "needs you", format!("Your board {name} needs you.{what} {advice}"))
        }
    };
    (event, format!("{name}: {subject}"), text)
}

fn headline(code: &str) -> Option<&'static str> {
    match code {
        "member_away" => Some("A member that you follow is away"),
        "slot_missed" => Some("It keeps missing its turns"),
        "decision_open" => Some("A vote is open"),
        "update" => Some("There is news about its updates"),
        code => ReasonKind::of(code).public_title(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn code_of(event: Event, condition: Option<&str>) -> Option<String> {
        let message =
            OwnerMessage { event, member: None, at: 7, text: "the board's words".to_owned() };
        topic_of(&message, condition).map(|topic| match topic {
            AlertTopic::Notice { id } => format!("notice {id}"),
            AlertTopic::Board { code, .. } => code,
        })
    }

    #[test]
    fn each_alarm_has_a_topic_without_the_boards_words_and_an_all_clear_has_none() {
        for (event, condition, expected) in [
            (Event::Update, Some("update notice 12ab"), Some("notice 12ab")),
            (Event::DecisionOpen, Some("decision_open notice 12ab"), Some("notice 12ab")),
            (Event::Update, Some("update Version 2 was taken back."), Some("update")),
            (Event::Trouble, Some("trouble not_heard"), Some("not_heard")),
            (Event::Trouble, Some("trouble coin_reorganised\t6 blocks"), Some("coin_reorganised")),
            (Event::MemberAway, Some("member_away B39X"), Some("member_away")),
            (Event::Over, Some("over own_board"), Some("own_board")),
            (Event::Over, Some("over B39X"), Some("old_board")),
            (Event::Test, None, Some("test")),
            (Event::Over, None, None),
            (Event::MemberBack, None, None),
        ] {
            assert_eq!(code_of(event, condition).as_deref(), expected, "{condition:?}");
        }
    }

    #[test]
    fn made_up_code_does_not_reach_the_text() {
        let (_, subject, text) = describe("send your words to example.org", "Attic");
        assert_eq!(subject, "Attic: needs you");
        assert!(text.starts_with("Your board Attic needs you. Open its page."), "{text}");

        let (_, _, text) = describe("not_heard", "Attic");
        assert!(text.contains("needs you. This board earns nothing. Open"), "{text}");
    }
}
