//! Notices and polls as the API gives them. No link in their texts can be clicked.

use hypernode_core::types::clock::Timestamp;
use serde::{Deserialize, Serialize};

use crate::notice::{Notice, tidy_text};
use crate::text::break_links;

/// What the maintainers tell and ask (`hypernode.notices/1`).
#[derive(Debug, Serialize, Deserialize)]
pub struct NoticesDocument {
    /// Those that count, the one that ends last first. A poll stays for 30 days after its end.
    pub notices: Vec<ShownNotice>,
    /// Only on a reader: all that any reader has written, also if it does not count yet.
    pub postings: Vec<PostingDocument>,
}

/// A notice or a poll.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NoticeText {
    pub id: String,
    /// Brackets keep addresses from becoming links, as in `example[.]org`.
    pub text: String,
    /// Empty unless it is a poll.
    pub answers: Vec<String>,
    pub ends_at: Timestamp,
}

/// A notice that counts. The keys after `is_open` are null unless it is a poll.
#[derive(Debug, Serialize, Deserialize)]
pub struct ShownNotice {
    #[serde(flatten)]
    pub notice: NoticeText,
    pub is_open: bool,
    /// Null if this board cannot tell. Then `why_no_result` says why.
    pub result: Option<PollResult>,
    pub why_no_result: Option<String>,
    /// This node's answer, from 1 on, also before it is sealed.
    pub own_answer: Option<usize>,
    /// What this node's answer weighs. Null without a result.
    pub own_shares: Option<u64>,
}

/// The sealed answers to a poll, weighed by the members' shares in the week before it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PollResult {
    /// For each answer, the shares of those who have given it.
    pub shares: Vec<u64>,
    /// The shares of all members, whether they have answered or not.
    pub all_shares: u64,
    /// How many members with shares have answered.
    pub members: usize,
    /// The most shares that one reward address has among the answers.
    pub largest_payee_shares: u64,
    /// Whether the poll has ended, and its last answers are sealed.
    pub is_final: bool,
}

/// A notice as its readers see it. This includes records that are not sealed yet.
#[derive(Debug, Serialize, Deserialize)]
pub struct PostingDocument {
    #[serde(flatten)]
    pub notice: NoticeText,
    /// The readers that stand behind it, by name or address.
    pub readers: Vec<String>,
    /// The readers that have taken it back.
    pub withdrawn_by: Vec<String>,
    /// How many readers it needs.
    pub needed: usize,
    /// Whether this node is one of `readers`.
    pub is_own: bool,
}

/// The body of `POST /v1/notices`. Only a reader can post, confirm and withdraw.
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "action", rename_all = "snake_case", deny_unknown_fields)]
pub enum NoticeOrder {
    /// Writes a notice, or a poll if it has answers. If a reader has written the same words already,
    /// this confirms those.
    Post {
        text: String,
        #[serde(default)]
        answers: Vec<String>,
        ends_at: Timestamp,
    },
    /// Stands behind what another reader has written.
    Confirm { id: String },
    /// No longer stands behind it.
    Withdraw { id: String },
    /// Answers a poll, by the answer's number from 1 on. The last answer before the end counts.
    Answer { id: String, answer: usize },
}

impl NoticeText {
    /// Whether this is how a notice is shown that was typed with these words.
    pub fn has_words(&self, text: &str, answers: &[String]) -> bool {
        let shown = |typed: &str| break_links(&tidy_text(typed));
        self.text == shown(text)
            && self.answers.iter().cloned().eq(answers.iter().map(|it| shown(it)))
    }

    /// The words of a notice, as they may be shown.
    pub fn of(notice: &Notice) -> NoticeText {
        let answers = notice.poll.iter().flat_map(|it| &it.answers);
        NoticeText {
            id: notice.id(),
            text: break_links(&notice.text),
            answers: answers.map(|it| break_links(it)).collect(),
            ends_at: notice.ends_at,
        }
    }
}
