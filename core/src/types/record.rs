//! Records: what members write into the chain, in one order and for good (`docs/protocol.md` §7).
//!
//! Each member numbers its records 1, 2, 3, …, and the chain takes each number once. So whoever does not know whether a record got
//! through can send it again under the same number, and it is written once.

use serde::{Deserialize, Serialize};

/// The longest content of a record, in bytes.
pub const CONTENT_MAX: usize = 1024;
/// The same under rules 2.
pub const LONG_CONTENT_MAX: usize = 60 * 1024;
/// The longest topic, in bytes.
pub const TOPIC_MAX: usize = 32;

/// What a member has written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// One more than that of the sender's record before. The first one has 1.
    pub number: u64,
    /// What it is about, for those who read only some records. It may be empty.
    pub topic: String,
    /// Any text. It is empty where a member has lost what it had written under this number.
    pub content: String,
}

impl Record {
    /// Whether topic and content may stand in a block.
    pub fn is_valid(&self) -> bool {
        self.number > 0 && is_topic(&self.topic) && self.content.len() <= CONTENT_MAX
    }

    /// The same under either rules. Rules 2 allow a longer text, and a colon in the topic.
    pub(crate) fn is_valid_by(&self, has_rules_2: bool) -> bool {
        let is_long_one = || {
            self.number > 0
                && is_topic_of_rules_2(&self.topic)
                && self.content.len() <= LONG_CONTENT_MAX
        };
        self.is_valid() || has_rules_2 && is_long_one()
    }
}

/// Whether a text can be a topic: letters, digits and `.`, `-`, `_`, `/`.
pub fn is_topic(text: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-/".contains(&byte);
    text.len() <= TOPIC_MAX && text.bytes().all(is_plain)
}

/// The same under rules 2, which also allow `:`.
pub fn is_topic_of_rules_2(text: &str) -> bool {
    is_topic(&text.replace(':', "."))
}
