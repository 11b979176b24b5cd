//! The snapshots of programs, as far as a node knows them (`docs/protocol/20-programs.md`).

use super::pruned;
pub(crate) use super::snapshot_row::AgreedSnapshot;
pub use super::snapshot_row::Snapshot;
use super::tables::{DbView, RowKind};
use crate::types::clock::Height;
use crate::types::hash::Hash;
use crate::types::hex;
use crate::types::record::is_topic_of_rules_2;

/// The topic of the records in which members say that they hold a snapshot.
pub const TOPIC: &str = "snapshot:";

impl Snapshot {
    /// The text of the record with which a member announces that it holds this snapshot.
    pub fn to_text(&self) -> String {
        let Snapshot { topic, height, records, bytes, root } = self;
        format!("{topic} {height} {records} {bytes} {}", hex::encode(&root.0))
    }

    pub(crate) fn parse(text: &str) -> Option<Snapshot> {
        let words: Vec<&str> = text.splitn(5, ' ').collect();
        let [topic, height, records, bytes, root] = words[..] else { return None };
        let snapshot = Snapshot {
            topic: topic.to_owned(),
            height: Height(height.parse().ok()?),
            records: records.parse().ok()?,
            bytes: bytes.parse().ok()?,
            root: Hash(hex::decode_array(root).ok()?),
        };
        is_topic_of_calls(topic).then_some(snapshot)
    }
}

/// Whether a topic has the form `program:space`. Only records with such topics can be pruned.
pub fn is_topic_of_calls(topic: &str) -> bool {
    let Some((program, space)) = topic.split_once(':') else { return false };
    !program.is_empty() && !space.is_empty() && !topic.contains('/') && is_topic_of_rules_2(topic)
}

/// The height below which some records of a topic are pruned, or 0 if all are stored.
pub fn calls_gone_below(db: &dyn DbView, topic: &str) -> Height {
    pruned::get(db, RowKind::CallsPrunedBelow, topic.as_bytes()).unwrap_or_default()
}

/// The snapshots of a topic that enough members hold, the newest first.
pub fn snapshots<'a>(db: &'a dyn DbView, topic: &'a str) -> impl Iterator<Item = Snapshot> + 'a {
    agreed_snapshots(db, topic).map(|agreed| agreed.snapshot)
}

pub(crate) fn agreed_snapshots<'a>(
    db: &'a dyn DbView,
    topic: &'a str,
) -> impl Iterator<Item = AgreedSnapshot> + 'a {
    let rows = pruned::rows::<AgreedSnapshot>(
        db,
        RowKind::Snapshot,
        &snapshot_row_key(topic, Height(u64::MAX)),
    );
    rows.map(|(_, agreed)| agreed).take_while(move |agreed| agreed.snapshot.topic == topic)
}

/// For each topic, the newest snapshot that enough members hold.
pub(crate) fn newest_per_topic(db: &dyn DbView) -> impl Iterator<Item = Snapshot> + '_ {
    std::iter::successors(first_snapshot_from(db, &[]), move |previous| {
        // In each key a 0 follows the topic, so a 1 skips all snapshots of this topic.
        let next_topic = [previous.topic.as_bytes(), &[1]].concat();
        first_snapshot_from(db, &next_topic)
    })
}

fn first_snapshot_from(db: &dyn DbView, key: &[u8]) -> Option<Snapshot> {
    let (_, agreed) = pruned::rows::<AgreedSnapshot>(db, RowKind::Snapshot, key).next()?;
    Some(agreed.snapshot)
}

/// The row key of an agreed snapshot. The height is inverted so that the newest sorts first.
pub(crate) fn snapshot_row_key(topic: &str, height: Height) -> Vec<u8> {
    [topic.as_bytes(), &[0], &(!height.0).to_be_bytes()].concat()
}
