//! Writes a recording. An error stops the recording, but never the node.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use hypernode_core::contract::event::{Input, Output, Request, RequestId};
use hypernode_core::contract::tables::{self, DbView, Table};
use hypernode_core::node::Setup;
use hypernode_core::retention::policy::Retention;
use hypernode_core::types::clock::Now;
use hypernode_core::types::codec;
use hypernode_core::types::key::KeyResult;
use hypernode_core::types::message::space::SnapshotPart;

use super::{
    ENTRY_HEAD_BYTES, EXTENSION, Entry, FIRST_LINE, RecordedInput, Start, checksum, digest, json,
    list_recording_files,
};

const LIMIT_REACHED_REASON: &str = "it has reached --record-limit";

/// Writes this process's recording file, and keeps its directory within the size limit.
pub struct Recorder {
    /// The open file, or the reason why recording has stopped.
    file: Result<BufWriter<File>, String>,
    /// The files of earlier runs with their sizes, oldest first. They are deleted to free space.
    older_files: VecDeque<(PathBuf, u64)>,
    total_bytes: u64,
    bytes_max: u64,
    /// The path of our file until a core is opened. If still set on drop, the file is deleted.
    delete_on_drop: Option<PathBuf>,
}

/// A database reader that captures the snapshot parts it returns, since the recorded rows do not
/// include them.
pub(crate) struct RecordingView<'a> {
    db: &'a dyn DbView,
    snapshot_parts: RefCell<Vec<Option<Vec<u8>>>>,
}

impl Recorder {
    /// Creates the next recording file in `dir`, and the directory if it is missing.
    pub fn create(dir: &Path, bytes_max: u64) -> io::Result<Recorder> {
        fs::create_dir_all(dir)?;
        let older = list_recording_files(dir)?;
        let number = older.last().map_or(1, |(number, _)| number + 1);

        let mut older_files = VecDeque::new();
        let mut total_bytes = FIRST_LINE.len() as u64;
        for (_, path) in older {
            let bytes = path.metadata()?.len();
            total_bytes += bytes;
            older_files.push_back((path, bytes));
        }

        let path = dir.join(format!("{number:06}.{EXTENSION}"));
        let mut file = File::options().write(true).create_new(true).mode(0o600).open(&path)?;
        file.write_all(FIRST_LINE)?;
        Ok(Recorder {
            file: Ok(BufWriter::new(file)),
            older_files,
            total_bytes,
            bytes_max,
            delete_on_drop: Some(path),
        })
    }

    /// Why recording has stopped, or `None` while it continues.
    pub(crate) fn stop_reason(&self) -> Option<&str> {
        self.file.as_ref().err().map(String::as_str)
    }

    /// Records the database and the setup with which the core is about to be opened. `bytes` is the
    /// approximate size of the database.
    pub(crate) fn record_open(&mut self, now: Now, setup: &Setup, db: &dyn DbView, bytes: u64) {
        if bytes > self.bytes_max {
            self.stop_recording("the database alone is larger than --record-limit");
            return;
        }

        self.delete_on_drop = None;
        self.write(&Entry::Begin);
        for table in Table::ALL {
            for (key, value) in tables::entries(db, table, Vec::new()) {
                self.write(&Entry::Row(table.name().to_owned(), key, value));
            }
        }

        let start = Start {
            network: setup.network.to_toml(),
            key: setup.key.public(),
            seed: setup.seed,
            built: setup.built,
            signed: setup.signed,
            seen: setup.seen,
            limits: setup.limits,
            listen: setup.listen,
            public: setup.public.clone(),
            entry_points: setup.entry_points.clone(),
            contact: setup.contact.clone(),
            is_metered: setup.is_metered,
        };
        self.write(&Entry::Open(now, json(&start)));
    }

    /// Records the retention settings that the core was given.
    pub(crate) fn record_retention(&mut self, retention: Retention, is_paused: bool) {
        self.write(&Entry::Retention(retention, is_paused));
    }

    /// Records an input and its client requests, before the core handles them.
    pub(crate) fn record_input(
        &mut self,
        now: Now,
        input: &Input,
        requests: &[(RequestId, Request)],
    ) {
        let input = if let Input::Received { peer, message, bytes } = input {
            RecordedInput::Received(*peer, *bytes, message.to_frame())
        } else if matches!(input, Input::Wake) {
            RecordedInput::Wake
        } else {
            RecordedInput::Other(json(input))
        };
        self.write(&Entry::Event(now, input, json(&requests)));
    }

    /// Records the key results, snapshot reads and outputs of the last input.
    pub(crate) fn record_outcome(
        &mut self,
        results: Vec<KeyResult>,
        db: RecordingView<'_>,
        outputs: &[Output],
    ) {
        let digests = outputs.iter().filter_map(digest).collect();
        self.write(&Entry::Outcome(results, db.snapshot_parts.into_inner(), digests));
    }

    fn write(&mut self, entry: &Entry) {
        if let Err(error) = self.try_write(entry) {
            self.stop_recording(&error.to_string());
        }
    }

    fn try_write(&mut self, entry: &Entry) -> io::Result<()> {
        let Ok(file) = &mut self.file else { return Ok(()) };
        let body = codec::encode(entry);
        let length = u32::try_from(body.len()).map_err(io::Error::other)?.to_be_bytes();

        self.total_bytes += (ENTRY_HEAD_BYTES + body.len()) as u64;
        while self.total_bytes > self.bytes_max {
            let Some((oldest, bytes)) = self.older_files.pop_front() else {
                return Err(io::Error::other(LIMIT_REACHED_REASON));
            };
            // Ignore errors: the owner may have moved the file away.
            let _ = fs::remove_file(oldest);
            self.total_bytes -= bytes;
        }

        file.write_all(&length)?;
        file.write_all(&checksum(&length))?;
        file.write_all(&checksum(&body))?;
        file.write_all(&body)?;
        // Flush events at once, since one may crash the process. An outcome is flushed with the
        // next event, which saves a system call.
        if matches!(entry, Entry::Event(..)) { file.flush() } else { Ok(()) }
    }

    fn stop_recording(&mut self, why: &str) {
        log::error!("nothing more is recorded: {why}; make room or raise the limit, and restart");
        self.file = Err(why.to_owned());
    }
}

/// Deletes the file of a failed start, since systemd may repeat that start all day.
impl Drop for Recorder {
    fn drop(&mut self) {
        if let Some(path) = &self.delete_on_drop {
            let _ = fs::remove_file(path);
        }
    }
}

impl<'a> RecordingView<'a> {
    pub(crate) fn new(db: &'a dyn DbView) -> RecordingView<'a> {
        RecordingView { db, snapshot_parts: RefCell::default() }
    }
}

impl DbView for RecordingView<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Option<Vec<u8>> {
        self.db.get(table, key)
    }

    fn next(&self, table: Table, from: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
        self.db.next(table, from)
    }

    fn last(&self, table: Table) -> Option<(Vec<u8>, Vec<u8>)> {
        self.db.last(table)
    }

    fn snapshot_part(&self, part: &SnapshotPart) -> Option<Vec<u8>> {
        let bytes = self.db.snapshot_part(part);
        self.snapshot_parts.borrow_mut().push(bytes.clone());
        bytes
    }
}
