//! The directory of a test's nodes. It stays if the test fails, since a failure that happens once
//! in a hundred runs cannot be repeated at will.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use tempfile::{Builder, TempDir};

const PREFIX: &str = "hypernode-";
/// How much of each log a failed test shows.
const LAST_LINES: usize = 15;

pub struct Folder(TempDir);

impl Folder {
    pub fn new() -> Folder {
        Folder(Builder::new().prefix(PREFIX).tempdir().unwrap())
    }

    /// In memory if possible, for nodes that flush thousands of times.
    pub fn in_memory() -> Folder {
        Builder::new().prefix(PREFIX).tempdir_in("/dev/shm").map_or_else(|_| Folder::new(), Folder)
    }

    pub fn path(&self) -> &Path {
        self.0.path()
    }
}

impl Drop for Folder {
    #[allow(clippy::print_stderr, reason = "the test runner shows it with the failure")]
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        self.0.disable_cleanup(true);
        for path in find_logs(self.path()) {
            let log = fs::read_to_string(&path).unwrap_or_default();
            let lines: Vec<&str> = log.lines().collect();
            let end = lines[lines.len().saturating_sub(LAST_LINES)..].join("\n");
            eprintln!("--- the end of {}\n{end}", path.display());
        }
        eprintln!("The nodes' files and logs are kept in {}", self.path().display());
    }
}

fn find_logs(path: &Path) -> Vec<PathBuf> {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().flat_map(|it| find_logs(&it.path())).collect(),
        Err(_) if path.to_string_lossy().ends_with("log") => vec![path.to_owned()],
        Err(_) => Vec::new(),
    }
}

/// Opens a log, and keeps what an earlier process has written into it.
pub fn open_log(path: &Path) -> File {
    File::options().create(true).append(true).open(path).unwrap()
}

/// Makes a copy of a directory in the place of another.
pub fn copy(from: &Path, to: &Path) {
    if to.exists() {
        fs::remove_dir_all(to).unwrap();
    }
    fs::create_dir(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let to = to.join(entry.file_name());
        match entry.file_type().unwrap().is_dir() {
            true => copy(&entry.path(), &to),
            false => drop(fs::copy(entry.path(), to).unwrap()),
        }
    }
}
