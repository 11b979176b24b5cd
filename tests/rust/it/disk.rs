//! What several tests of the disk need.
//!
//! A test that needs a second process starts itself again, with a variable set. When it finds that
//! variable, it does the child's work.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use hypernode_core::contract::tables::{Batch, DbView, Table};

/// Records by table and key.
pub type Content = BTreeMap<(Table, Vec<u8>), Vec<u8>>;

/// Names the directory that a child is to work in.
const WORK: &str = "HYPERNODE_TEST_CHILD";

/// This program, to run `test` alone in `dir`.
pub fn command(test: &str, dir: &Path) -> Command {
    let mut command = Command::new(std::env::current_exe().expect("the path of this program"));
    command
        .args(["--exact", test, "--nocapture", "--test-threads=1"])
        .env(WORK, dir)
        .current_dir(dir);
    command
}

/// The directory to work in, in a child.
pub fn dir() -> Option<PathBuf> {
    variable(WORK)
}

/// Reads an environment variable as a path.
#[allow(clippy::disallowed_methods, reason = "a test has no other arguments")]
pub fn variable(name: &str) -> Option<PathBuf> {
    std::env::var_os(name).map(Into::into)
}

/// A temporary directory in memory, if possible, for tests that flush thousands of files and need
/// no real disk.
pub fn quick() -> tempfile::TempDir {
    let memory = Path::new("/dev/shm");
    tempfile::tempdir_in(memory).or_else(|_| tempfile::tempdir()).expect("a place for files")
}

/// Puts a new file in the place of one, thousands of times if need be: ext4 flushes a file that is
/// written over.
pub fn put_file(path: &Path, bytes: &[u8]) {
    if path.exists() {
        std::fs::remove_file(path).expect("it is ours");
    }
    std::fs::write(path, bytes).expect("there is room");
}

/// A child's standard output and standard error together.
pub fn words(output: &Output) -> String {
    let bytes = [output.stdout.as_slice(), output.stderr.as_slice()].concat();
    String::from_utf8_lossy(&bytes).into_owned()
}

/// All that a database holds.
pub fn content(reader: &dyn DbView) -> Content {
    let mut all = Content::new();
    for table in Table::ALL {
        let mut from = Vec::new();
        while let Some((key, value)) = reader.next(table, &from) {
            from = [key.as_slice(), &[0]].concat();
            all.insert((table, key), value);
        }
    }
    all
}

/// Applies a batch to `content`.
pub fn apply(batch: &Batch, content: &mut Content) {
    for (place, value) in &batch.0 {
        match value {
            Some(value) => content.insert(place.clone(), value.clone()),
            None => content.remove(place),
        };
    }
}
