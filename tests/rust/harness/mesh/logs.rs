//! Gives each node of a mesh a log of its own, although a process has only one logger.

use std::cell::RefCell;
use std::io::Write;
use std::path::PathBuf;

use log::{LevelFilter, Log, Metadata, Record};

use crate::harness::folder::open_log;

thread_local! {
    /// What this thread has logged, while it is inside `capture`.
    static LINES: RefCell<Option<Vec<String>>> = const { RefCell::new(None) };
}

struct ThreadLog;

impl Log for ThreadLog {
    fn enabled(&self, _: &Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &Record<'_>) {
        let line = format!("[{}] {}", record.level(), record.args());
        LINES.with_borrow_mut(|lines| lines.as_mut().map(|lines| lines.push(line)));
    }

    fn flush(&self) {}
}

/// Appends what `work` logs to a file, with the virtual time `ms`.
pub fn capture<T>(file: impl Fn() -> PathBuf, ms: u64, work: impl FnOnce() -> T) -> T {
    if log::set_logger(&ThreadLog).is_ok() {
        log::set_max_level(LevelFilter::Info);
    }
    LINES.set(Some(Vec::new()));
    let result = work();
    for line in LINES.take().unwrap() {
        let line = format!("{}.{:03} s {line}\n", ms / 1000, ms % 1000);
        open_log(&file()).write_all(line.as_bytes()).unwrap();
    }
    result
}
