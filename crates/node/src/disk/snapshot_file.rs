//! The snapshots that programs beside the node have made. The node only reads them, for other
//! members.

use std::fs::File;
use std::io::{Seek, SeekFrom};
use std::path::Path;

use hypernode_core::contract::snapshot::is_topic_of_calls;
use hypernode_core::types::clock::Height;
use hypernode_core::types::message::space::{PART_BYTES, SnapshotPart};

use super::file_io::read_up_to;

/// The length of a snapshot, if it is here.
pub fn snapshot_size(data_dir: &Path, topic: &str, height: Height) -> Option<u64> {
    Some(open(data_dir, topic, height)?.metadata().ok()?.len())
}

/// Reads one part of a program's snapshot.
pub(crate) fn read_part(data_dir: &Path, part: &SnapshotPart) -> Option<Vec<u8>> {
    let mut file = open(data_dir, &part.topic, part.height)?;
    file.seek(SeekFrom::Start(u64::from(part.number) * PART_BYTES as u64)).ok()?;
    read_up_to(file, PART_BYTES as u64).ok()
}

/// The topic comes from a peer, and must not lead out of the directory.
fn open(data_dir: &Path, topic: &str, height: Height) -> Option<File> {
    if !is_topic_of_calls(topic) {
        return None;
    }
    let dir = hypernode_spaces::layout::directory(data_dir, topic);
    File::open(hypernode_spaces::layout::snapshot_file(&dir, height.0)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peer_gets_parts_of_snapshots_and_no_other_file() {
        let data = tempfile::tempdir().unwrap();
        for dir in ["programs/kv1-a", "b-c"] {
            std::fs::create_dir_all(data.path().join(dir)).unwrap();
            std::fs::write(data.path().join(dir).join("snapshot-7"), vec![1; PART_BYTES + 2])
                .unwrap();
        }
        let read = |topic: &str, number| {
            read_part(
                data.path(),
                &SnapshotPart { topic: topic.to_owned(), height: Height(7), number },
            )
        };
        assert_eq!([0, 1, 2].map(|it| read("kv1:a", it).unwrap().len()), [PART_BYTES, 2, 0]);
        assert_eq!((read("../b:c", 0), read("kv1:b", 0)), (None, None));
    }
}
