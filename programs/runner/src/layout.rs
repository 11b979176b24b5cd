//! Where a key space keeps its files.

use std::path::{Path, PathBuf};

/// How the file of a snapshot begins once the members have agreed on its root.
pub(crate) const CONFIRMED_PREFIX: &str = "snapshot-";

/// The directory of a key space within its node's data directory. The node serves snapshots to
/// other members only from there.
pub fn directory(data_dir: &Path, topic: &str) -> PathBuf {
    data_dir.join("programs").join(topic.replacen(':', "-", 1))
}

/// The file of the snapshot at a height, in the directory of a space.
pub fn snapshot_file(dir: &Path, height: u64) -> PathBuf {
    dir.join(format!("{CONFIRMED_PREFIX}{height}"))
}
