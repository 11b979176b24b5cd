//! Notices and polls as the API gives them. No link in their texts can be clicked.

use hypernode_core::types::clock::Timestamp;
use serde::{Deserialize, Serialize};

use crate::notice::Notice;
use crate::text::break_links;

/// What the maintainers tell and ask (`hypernode.notices/1`).
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct NoticesDocument {
    /// Those that count, the one that ends last first. A poll stays for 30 days after its end.
    pub notices: Vec<ShownNotice>,
    /// Only on a reader: all that any reader has written, also if it does not count yet.
    pub postings: Vec<PostingDocument>,
    /// Set while this board may not know all notices.
    #[serde(default)]
    pub why_incomplete: Option<String>,
    /// Only in the answer to an order.
    #[serde(default)]
    pub outcome: Option<NoticeOutcome>,
    /// Only with `next_readers`: what a trust list with those readers would change.
    #[serde(default)]
    pub changes: Vec<NoticeChange>,
}

/// What an order has done.
#[derive(Debug, Serialize, Deserialize)]
pub struct NoticeOutcome {
    /// The notice that it was about.
    pub id: String,
    /// Whether nothing was written, since this node had said the same before.
    pub is_repeat: bool,
    /// The words from which invisible characters were removed, as they are spelt now.
    pub changed_words: Vec<String>,
}

/// A notice that boards would stop or begin to show.
#[derive(Debug, Serialize, Deserialize)]
pub struct NoticeChange {
    #[serde(flatten)]
    pub notice: NoticeText,
    pub effect: ListEffect,
    /// How many readers would have to confirm it, so that it goes on.
    pub missing: usize,
    /// False if none of its readers stays, or only one reader is left.
    pub can_confirm: bool,
}

/// What a trust list does to a notice. Old boards are those with release 0.8.0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ListEffect {
    Ends,
    Appears,
    EndsOnOldBoards,
    AppearsOnOldBoards,
}

/// How far a node's last answer has come. It is `late` if no block took it before the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AnswerState {
    Saved,
    InBlock,
    Sealed,
    Late,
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
    /// Null unless this node has answered. After a late answer, `own_answer` is the one before.
    #[serde(default)]
    pub own_answer_state: Option<AnswerState>,
    /// Whether it is a poll, and a block is still due before its end.
    #[serde(default)]
    pub takes_answers: bool,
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
    /// False for a poll that has ended.
    #[serde(default)]
    pub is_open: bool,
    /// How many readers still have to confirm it.
    #[serde(default)]
    pub missing: usize,
    /// The readers that will not confirm it.
    #[serde(default)]
    pub declined_by: Vec<String>,
    /// Whether it waits for this reader to confirm or decline it.
    #[serde(default)]
    pub waits_here: bool,
    /// If it lacks readers: why it is too late, or why this reader cannot confirm it.
    #[serde(default)]
    pub obstacle: Option<String>,
}

/// The body of `POST /v1/notices`. Only a reader can post, confirm, withdraw and decline.
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "action", rename_all = "snake_case", deny_unknown_fields)]
pub enum NoticeRequest {
    /// Writes a notice, or a poll if it has answers. If a reader has written the same words with
    /// about the same end or length, this confirms those.
    Post {
        text: String,
        #[serde(default)]
        answers: Vec<String>,
        /// Without it, the same words keep their end, and new ones last seven days.
        #[serde(default)]
        ends_at: Option<Timestamp>,
        /// Whether an end that is only about the same is another one.
        #[serde(default)]
        is_exact_end: bool,
    },
    /// Stands behind what another reader has written.
    Confirm { id: String },
    /// No longer stands behind it.
    Withdraw { id: String },
    /// Will not confirm it, so that it no longer waits on this reader.
    Decline { id: String },
    /// Answers a poll, by the answer's number from 1 on. The last answer before the end counts.
    Answer { id: String, answer: usize },
}

impl NoticeText {
    /// The words of a notice, as they may be shown.
    pub fn of(notice: &Notice) -> NoticeText {
        let answers = notice.poll.iter().flat_map(|poll| &poll.answers);
        NoticeText {
            id: notice.id(),
            text: break_links(&notice.text),
            answers: answers.map(|answer| break_links(answer)).collect(),
            ends_at: notice.ends_at,
        }
    }
}
