//! Finds out from a member's own records which side products its owner uses.
//!
//! Their files would not tell: a board also probes the monitors of others, and runs the store as
//! soon as any member has called it.

use std::collections::BTreeMap;

use hypernode_core::contract::snapshot::is_topic_of_calls;
use hypernode_core::types::record::MONITORS_TOPIC;
use hypernode_spaces::access::{is_batch, is_runner_only_record};
use serde::Deserialize;

/// What the records that were seen so far say.
#[derive(Default)]
pub(super) struct Usage {
    /// The newest record of each monitor that is not removed, by its name in lower case.
    pub monitors: BTreeMap<String, String>,
    pub has_calls: bool,
}

/// As much of a record about monitors as says which ones exist.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum MonitorChange {
    Set { name: String },
    Remove(String),
}

impl Usage {
    /// Takes the member's next record.
    pub(super) fn add(&mut self, topic: &str, content: &str) {
        if topic == MONITORS_TOPIC {
            match serde_json::from_str(content) {
                Ok(MonitorChange::Set { name }) => {
                    self.monitors.insert(name.to_lowercase(), content.to_owned())
                }
                Ok(MonitorChange::Remove(name)) => self.monitors.remove(&name.to_lowercase()),
                Err(_) => None,
            };
        } else if is_topic_of_calls(topic) && !self.has_calls {
            self.has_calls = is_batch(content) && !is_runner_only_record(content);
        }
    }

    pub(super) fn has_monitors(&self) -> bool {
        !self.monitors.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use ct_codecs::{Base64, Encoder};

    use super::*;

    /// A batch with a zero nonce and time, and one entry in postcard.
    fn batch(entry: &[u8]) -> String {
        Base64::encode_to_string([&[0; 17][..], &[1], entry].concat()).unwrap()
    }

    #[test]
    fn monitor_counts_until_it_is_removed() {
        let mut usage = Usage::default();
        usage.add(MONITORS_TOPIC, r#"{"incidents":[]}"#);
        assert!(!usage.has_monitors());

        usage.add(MONITORS_TOPIC, r#"{"set":{"name":"Shop","paused":false}}"#);
        assert!(usage.has_monitors());

        usage.add(MONITORS_TOPIC, r#"{"remove":"shop"}"#);
        assert!(!usage.has_monitors());
    }

    #[test]
    fn owners_call_counts_but_neither_the_boards_mark_nor_a_text() {
        let (call, mark) = (batch(&[0, 1, 7]), batch(&[3]));
        let mut usage = Usage::default();
        usage.add("kv1:default", &mark);
        usage.add("list:shopping", "milk");
        assert!(is_batch(&mark) && !usage.has_calls);

        usage.add("kv1:default", &call);
        usage.add("kv1:default", &mark);
        assert!(usage.has_calls);
    }
}
