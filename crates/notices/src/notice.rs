//! A notice, a poll, and the records in which readers and holders speak of them.

use std::collections::BTreeSet;

use hypernode_core::types::clock::{Clock, DAY_MS, Round, Timestamp};
use hypernode_core::types::hash::hash;
use hypernode_core::types::hex;
use hypernode_core::types::text::{is_active, is_invisible};
use serde::{Deserialize, Serialize};

/// The topic of the readers' statements.
pub const TOPIC: &str = "hypernode.notice";
/// The topic of [`ListNote`]s. Release 0.8.0 reads neither this topic nor [`DECLINE_TOPIC`].
pub const LIST_TOPIC: &str = "hypernode.notice/list";
/// The topic under which a reader writes the id of a notice that it will not confirm.
pub const DECLINE_TOPIC: &str = "hypernode.notice/decline";
/// The topic of a poll's answers is this prefix, followed by the poll's id.
const ANSWER_TOPIC_PREFIX: &str = "hypernode.poll/";

/// A notice fits a message on a phone.
pub const TEXT_CHARS_MAX: usize = 400;
/// An answer fits a button.
pub const ANSWER_CHARS_MAX: usize = 40;
/// The most answers of a poll.
pub const ANSWERS_MAX: usize = 5;
/// The longest that a notice is shown.
pub const NOTICE_DAYS_MAX: u64 = 90;
/// The longest that a poll is open. Boards keep their records for longer than this time and the
/// week before it together.
pub const POLL_DAYS_MAX: u64 = 14;

/// A text for all holders. Readers agree on one by writing equal values.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Notice {
    pub text: String,
    pub ends_at: Timestamp,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub poll: Option<Poll>,
}

/// What makes a poll of a notice.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Poll {
    pub answers: Vec<String>,
    /// The last round of the week whose shares weigh the answers. It was sealed before the poll.
    pub weights_until: Round,
}

/// The content of a reader's record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReaderStatement {
    /// The reader stands behind this notice.
    Post(Notice),
    /// The reader no longer stands behind the notice with this id.
    Withdraw(String),
}

/// A reader says under which trust list it writes its next statements.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListNote {
    pub list: u32,
    /// How many readers a notice needs under that list.
    pub needed: usize,
}

/// Why no board would take a notice.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoticeError {
    #[error("{what} is empty")]
    EmptyText { what: &'static str },
    #[error("{what} has {count} characters, and at most {chars_max} are possible")]
    LongText { what: &'static str, count: usize, chars_max: usize },
    #[error("{what} has a control character")]
    ControlCharacter { what: &'static str },
    #[error("{kind} lasts at most {days} days")]
    LastsTooLong { kind: &'static str, days: u64 },
    #[error("a poll has 2 to {ANSWERS_MAX} answers")]
    AnswerCount,
    #[error("two answers are the same")]
    EqualAnswers,
    #[error("the week that weighs the answers has not ended")]
    WeekNotOver,
}

impl Notice {
    /// 16 hex digits, which follow from all that the notice says.
    pub fn id(&self) -> String {
        let json = serde_json::to_vec(self).expect("it is plain data");
        hex::encode(&hash("notice", &[&json]).0[..8])
    }

    /// Says what is wrong with the notice, if a reader writes it at this time.
    pub fn check(&self, at: Timestamp, clock: &Clock) -> Result<(), NoticeError> {
        check_text("the text", &self.text, TEXT_CHARS_MAX)?;

        let kind = if self.poll.is_some() { "a poll" } else { "a notice" };
        let days = days_max(self.poll.is_some());
        // The clock of the reader may be a little ahead of the forger's.
        if self.ends_at.since(at) > days * DAY_MS + clock.slot_ms {
            return Err(NoticeError::LastsTooLong { kind, days });
        }

        match &self.poll {
            Some(poll) => poll.check(at, clock),
            None => Ok(()),
        }
    }

    /// Whether both have the same text and the same answers.
    pub fn has_words_of(&self, other: &Notice) -> bool {
        let answers = self.poll.as_ref().map(|poll| &poll.answers);
        self.text == other.text && answers == other.poll.as_ref().map(|poll| &poll.answers)
    }

    /// Whether this is a poll that has not ended.
    pub fn is_open_poll(&self, now: Timestamp) -> bool {
        self.poll.is_some() && now < self.ends_at
    }

    /// The topic of the answers, if this is a poll.
    pub fn answer_topic(&self) -> String {
        format!("{ANSWER_TOPIC_PREFIX}{}", self.id())
    }

    /// The index of the answer that a holder's record gives. Its content is a number from 1 on.
    /// `None` if it is no answer, or if its block is from after the end.
    pub fn read_answer(&self, content: &str, at: Timestamp) -> Option<usize> {
        let index = content.parse::<usize>().ok()?.checked_sub(1)?;
        let poll = self.poll.as_ref()?;
        (index < poll.answers.len() && at < self.ends_at).then_some(index)
    }
}

impl Poll {
    /// The first and the last round of the week whose shares count.
    pub fn weighing_rounds(&self, clock: &Clock) -> (Round, Round) {
        let rounds = (7 * DAY_MS / clock.round_ms()).max(1);
        (Round(self.weights_until.next().0.saturating_sub(rounds)), self.weights_until)
    }

    fn check(&self, at: Timestamp, clock: &Clock) -> Result<(), NoticeError> {
        if !(2..=ANSWERS_MAX).contains(&self.answers.len()) {
            return Err(NoticeError::AnswerCount);
        }
        for answer in &self.answers {
            check_text("an answer", answer, ANSWER_CHARS_MAX)?;
        }
        let distinct: BTreeSet<String> =
            self.answers.iter().map(|answer| answer.to_lowercase()).collect();
        if distinct.len() < self.answers.len() {
            return Err(NoticeError::EqualAnswers);
        }

        // Otherwise somebody could still borrow coins for that week.
        let has_week_ended = clock.at(at).is_some_and(|(round, _)| self.weights_until <= round);
        if !has_week_ended {
            return Err(NoticeError::WeekNotOver);
        }
        Ok(())
    }
}

/// Whether records of this topic speak for a reader or a holder, so that a token for data must not
/// write them.
pub fn is_notice_topic(topic: &str) -> bool {
    [TOPIC, LIST_TOPIC, DECLINE_TOPIC].contains(&topic) || topic.starts_with(ANSWER_TOPIC_PREFIX)
}

/// The longest that a poll or another notice lasts.
pub fn days_max(is_poll: bool) -> u64 {
    if is_poll { POLL_DAYS_MAX } else { NOTICE_DAYS_MAX }
}

/// The words of a typed text that lose an invisible character, as they are then spelt. Boards take
/// no text with one, since it can hide a link.
pub fn list_changed_words(text: &str) -> Vec<String> {
    let changed = text.split_whitespace().filter(|word| word.contains(is_invisible));
    changed.map(tidy_text).collect()
}

/// A text as somebody has typed or pasted it, on one line.
pub fn tidy_text(text: &str) -> String {
    text.replace(is_invisible, "").split_whitespace().collect::<Vec<_>>().join(" ")
}

fn check_text(what: &'static str, text: &str, chars_max: usize) -> Result<(), NoticeError> {
    let count = text.chars().count();
    if count == 0 {
        return Err(NoticeError::EmptyText { what });
    }
    if count > chars_max {
        return Err(NoticeError::LongText { what, count, chars_max });
    }
    if text.contains(is_active) || text != tidy_text(text) {
        return Err(NoticeError::ControlCharacter { what });
    }
    Ok(())
}

#[cfg(test)]
pub(crate) mod tests {
    use hypernode_core::types::network::Network;
    use hypernode_core::types::record::is_topic;

    use super::*;

    /// Rounds of an hour.
    pub(crate) fn clock() -> Clock {
        Network::parse(include_str!("../../../config/main.toml")).unwrap().clock
    }

    pub(crate) fn day(number: u64) -> Timestamp {
        clock().origin.plus(number * DAY_MS)
    }

    /// A poll of day 10, which ends on day 20.
    pub(crate) fn poll() -> Notice {
        let answers = vec!["Yes".to_owned(), "No".to_owned()];
        let poll = Some(Poll { answers, weights_until: Round(239) });
        Notice { text: "Halve the collateral?".to_owned(), ends_at: day(20), poll }
    }

    fn fault(change: impl Fn(&mut Notice, &mut Poll)) -> String {
        let mut notice = poll();
        let mut poll = notice.poll.take().unwrap();
        change(&mut notice, &mut poll);
        let checked = Notice { poll: Some(poll), ..notice }.check(day(10), &clock());
        checked.err().map(|error| error.to_string()).unwrap_or_default()
    }

    #[test]
    fn poll_has_two_to_five_different_answers_and_lasts_at_most_two_weeks() {
        let answers = |count| Vec::from_iter((0..count).map(|it: u8| it.to_string()));
        assert_eq!(fault(|_, it| it.answers = answers(5)), "");
        assert_eq!(fault(|_, it| it.answers = answers(6)), "a poll has 2 to 5 answers");
        assert_eq!(fault(|_, it| it.answers = answers(1)), "a poll has 2 to 5 answers");
        assert_eq!(fault(|_, it| it.answers.push("YES".to_owned())), "two answers are the same");

        assert_eq!(fault(|it, _| it.ends_at = day(24)), "");
        assert_eq!(fault(|it, _| it.ends_at = day(25)), "a poll lasts at most 14 days");
    }

    #[test]
    fn answers_are_weighed_by_a_week_that_is_over() {
        assert_eq!(poll().poll.unwrap().weighing_rounds(&clock()), (Round(72), Round(239)));
        assert!(fault(|_, it| it.weights_until = Round(241)).contains("has not ended"));
    }

    #[test]
    fn text_that_a_terminal_would_obey_or_that_hides_a_link_is_refused() {
        for text in ["a\u{1b}[8m", "a\nb", "a\u{202e}b", "evil.\u{200b}com"] {
            assert_eq!(
                fault(|it, _| it.text = text.to_owned()),
                "the text has a control character"
            );
        }
        assert_eq!(tidy_text("\u{feff} Fork on\r\n Monday "), "Fork on Monday");
        assert_eq!(list_changed_words("ما می\u{200c}خواهیم"), ["میخواهیم"]);
    }

    #[test]
    fn answer_counts_only_if_the_poll_has_it_and_is_open() {
        let read = |content, at| poll().read_answer(content, at);
        assert_eq!([read("1", day(19)), read("2", day(19))], [Some(0), Some(1)]);
        assert_eq!([read("0", day(19)), read("3", day(19)), read("1", day(20))], [None; 3]);
        assert!(is_topic(&poll().answer_topic()) && is_notice_topic(&poll().answer_topic()));
    }

    #[test]
    fn record_and_id_keep_their_form() {
        let text =
            r#"{"post":{"text":"Hi","ends_at":5,"poll":{"answers":["a","b"],"weights_until":7}}}"#;
        let Ok(ReaderStatement::Post(notice)) = serde_json::from_str(text) else { unreachable!() };
        assert_eq!(notice.id(), "7442d491a6009932");
    }
}
