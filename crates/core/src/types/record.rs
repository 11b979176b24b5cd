//! Records: what members write into the chain, in one order and for good (`docs/protocol.md` §7).
//!
//! Each member numbers its records 1, 2, 3, …, and the chain takes each number once. So whoever
//! does not know whether a record got through can send it again under the same number, and it is
//! written once.

use serde::{Deserialize, Serialize};

use crate::types::network::RuleSet;

/// The longest content of a record under rules 1, in bytes.
pub const CONTENT_MAX: usize = 1024;
/// The longest content of a record under rules 2, in bytes.
pub const LONG_CONTENT_MAX: usize = 60 * 1024;
/// The longest topic, in bytes.
pub const TOPIC_MAX: usize = 32;
/// The topic of the records that define monitors and list their incidents (§23).
pub const MONITORS_TOPIC: &str = "hypernode.monitors";

/// A text that a member writes into the chain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// The writer's sequence number. It starts at 1 and has no gaps.
    pub number: u64,
    /// A label by which readers can filter records. It may be empty.
    pub topic: String,
    /// Any text. It is empty where a member has lost what it had written under this number.
    pub content: String,
}

impl Record {
    /// Whether the record's number, topic and content are valid under rules 1.
    pub fn is_valid(&self) -> bool {
        self.number > 0 && is_topic(&self.topic) && self.content.len() <= CONTENT_MAX
    }

    /// Whether the record is valid. Rules 2 allow a longer content, and a colon in the topic.
    pub(crate) fn is_valid_under(&self, rules: RuleSet) -> bool {
        if self.is_valid() {
            return true;
        }
        rules.has_program_records()
            && self.number > 0
            && is_topic_of_rules_2(&self.topic)
            && self.content.len() <= LONG_CONTENT_MAX
    }
}

/// Whether a text can be a topic: letters, digits and `.`, `-`, `_`, `/`.
pub fn is_topic(text: &str) -> bool {
    text.len() <= TOPIC_MAX
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-/".contains(&byte))
}

/// Whether a text can be a topic under rules 2, which allow `:` beside what [`is_topic`] does.
pub fn is_topic_of_rules_2(text: &str) -> bool {
    is_topic(&text.replace(':', "."))
}
