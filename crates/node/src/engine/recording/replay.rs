//! Runs a recording through the core, with its database in memory. It writes nothing, and has no
//! network.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use hypernode_core::contract::event::{Input, Output};
use hypernode_core::contract::tables::{DbView, Table};
use hypernode_core::node::{Node, Setup};
use hypernode_core::report::facts::Facts;
use hypernode_core::types::clock::{Now, Timestamp};
use hypernode_core::types::codec;
use hypernode_core::types::key::{SecretKey, Verifier};
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::message::space::SnapshotPart;
use hypernode_core::types::network::Network;
use serde::Serialize;

use super::{
    ENTRY_HEAD_BYTES, Entry, FIRST_LINE, OutputDigest, RecordedInput, Start, checksum, digest,
    list_recording_files,
};
use crate::disk::file_io::read_up_to;

/// The most characters of an event that a [`Difference`] shows.
const SHOWN_EVENT_CHARS_MAX: usize = 400;

/// The progress and the result of replaying a recording.
#[derive(Default)]
pub struct Replay {
    /// The number of events replayed so far, over all files.
    pub events: u64,
    /// The number of events with no recorded outcome to compare, because the process died or a
    /// database read failed.
    pub unchecked_events: u64,
    /// How often the core was opened, and for how long it ran.
    pub core_starts: u64,
    pub recorded_ms: u64,
    pub difference: Option<Difference>,
    /// The files that end in the middle of an entry.
    pub cut_off: Vec<PathBuf>,
    node: Option<(Node, Now)>,
    disk: MemoryDatabase,
    /// One verifier for each recorded process, as in the node, since its cache affects how many
    /// signatures an event may check.
    verifier: Option<Verifier>,
}

/// The first event whose outputs are not the recorded ones.
#[derive(Debug, Serialize)]
pub struct Difference {
    pub event: u64,
    pub at: Timestamp,
    pub input: String,
    pub recorded: Vec<String>,
    pub replayed: Vec<String>,
    /// The position of the first output that differs, counted from 1.
    #[serde(rename = "effect")]
    pub output: usize,
}

/// A recording file that cannot be read, and why. Corruption has the kind `InvalidData`.
pub struct ReplayError(pub PathBuf, pub io::Error);

/// The tables of a core that runs without a disk.
#[derive(Default)]
struct MemoryDatabase {
    tables: BTreeMap<Table, BTreeMap<Vec<u8>, Vec<u8>>>,
    snapshot_parts: RefCell<VecDeque<Option<Vec<u8>>>>,
}

impl Replay {
    /// Replays a file or a directory up to the first difference. `should_continue` is called before
    /// each event, with its number and time.
    pub fn run(
        &mut self,
        path: &Path,
        mut should_continue: impl FnMut(u64, Timestamp) -> bool,
    ) -> Result<(), ReplayError> {
        let files =
            if path.is_dir() { list_recording_files(path) } else { Ok(vec![(0, path.to_owned())]) };
        for (_, file) in files.map_err(|error| ReplayError(path.to_owned(), error))? {
            let goes_on = self
                .run_file(&file, &mut should_continue)
                .map_err(|error| ReplayError(file, error))?;
            if !goes_on {
                break;
            }
        }
        Ok(())
    }

    /// What the core knows after the last replayed event, and the time of that event.
    pub fn facts(&self) -> Option<(Facts, Timestamp)> {
        self.node.as_ref().map(|(node, now)| (Facts::gather(node, *now), now.wall))
    }

    /// Replays one file. Returns whether to continue with the next.
    fn run_file(
        &mut self,
        path: &Path,
        should_continue: &mut impl FnMut(u64, Timestamp) -> bool,
    ) -> io::Result<bool> {
        let mut file = BufReader::new(File::open(path)?);
        // A file that ends within its first line passes, as a recording without entries.
        let first_line = read_up_to(&mut file, FIRST_LINE.len() as u64)?;
        if !FIRST_LINE.starts_with(&first_line) {
            return Err(corruption_error("it is not a recording, or one of a newer format"));
        }

        self.verifier = None;
        let mut is_cut_off = false;
        // We read one entry ahead, because an event needs the outcome that follows it.
        let mut next_entry = read_entry(&mut file, &mut is_cut_off)?;
        loop {
            let current = next_entry;
            next_entry = read_entry(&mut file, &mut is_cut_off)?;
            let Some(entry) = current else { break };

            match entry {
                Entry::Begin => self.disk = MemoryDatabase::default(),
                Entry::Row(name, key, value) => {
                    let table = Table::ALL.into_iter().find(|table| table.name() == name);
                    let table = table
                        .ok_or_else(|| corruption_error("it has a table of a newer program"))?;
                    self.disk.tables.entry(table).or_default().insert(key, value);
                }
                Entry::Open(now, start) => {
                    if self.core_starts > 0 && !should_continue(self.events + 1, now.wall) {
                        return Ok(false);
                    }
                    self.open_core(now, serde_json::from_slice(start.as_bytes())?)?;
                }
                Entry::Retention(retention, is_paused) => {
                    if let Some((node, _)) = &mut self.node {
                        node.set_retention(retention, is_paused);
                    }
                }
                Entry::Event(now, input, requests) => {
                    if !should_continue(self.events + 1, now.wall) {
                        return Ok(false);
                    }
                    self.replay_input(now, &input, &requests, next_entry.as_mut())?;
                }
                // It was used together with the event before it.
                Entry::Outcome(..) => {}
            }

            if self.difference.is_some() {
                return Ok(false);
            }
        }

        if is_cut_off {
            self.cut_off.push(path.to_owned());
        }
        Ok(true)
    }

    fn open_core(&mut self, now: Now, start: Start) -> io::Result<()> {
        let verifier =
            self.verifier.get_or_insert_with(|| Verifier::remembering(start.limits.verified));
        let setup = Setup {
            network: Rc::new(Network::parse(&start.network).map_err(corruption_error)?),
            key: SecretKey::stand_in(start.key),
            seed: start.seed,
            built: start.built,
            signed: start.signed,
            seen: start.seen,
            verifier: verifier.clone(),
            limits: start.limits,
            listen: start.listen,
            public: start.public,
            entry_points: start.entry_points,
            contact: start.contact,
            is_metered: start.is_metered,
        };

        // If opening fails here, it also failed in the recorded node, which kept its previous core,
        // if any.
        if let Ok(node) = Node::open(setup, now, &self.disk) {
            self.node = Some((node, now));
            self.core_starts += 1;
        }
        Ok(())
    }

    /// Gives the core one input. If `next_entry` is its outcome, compares the outputs with it.
    fn replay_input(
        &mut self,
        now: Now,
        input: &RecordedInput,
        requests: &str,
        next_entry: Option<&mut Entry>,
    ) -> io::Result<()> {
        let (Some((node, last_now)), Some(verifier)) = (&mut self.node, &self.verifier) else {
            return Err(corruption_error("this program cannot open its database"));
        };

        let recorded = if let Some(Entry::Outcome(results, parts, digests)) = next_entry {
            verifier.play_key_results(results);
            self.disk.snapshot_parts.replace(std::mem::take(parts).into());
            Some(digests)
        } else {
            self.unchecked_events += 1;
            None
        };

        self.events += 1;
        self.recorded_ms += now.mono.since(last_now.mono);
        *last_now = now;
        let outputs = node.step(
            now,
            decode(input)?,
            serde_json::from_slice(requests.as_bytes())?,
            &self.disk,
        );

        let replayed: Vec<OutputDigest> = outputs.iter().filter_map(digest).collect();
        if let Some(recorded) = recorded
            && *recorded != replayed
        {
            let input = format!("{:?} {requests}", decode(input)?);
            let equal_outputs = recorded.iter().zip(&replayed).take_while(|(a, b)| a == b).count();
            self.difference = Some(Difference {
                event: self.events,
                at: now.wall,
                input: input.trim_end_matches(" []").chars().take(SHOWN_EVENT_CHARS_MAX).collect(),
                output: equal_outputs + 1,
                recorded: labels(recorded),
                replayed: labels(&replayed),
            });
        }

        for output in outputs {
            self.disk.apply_writes(output);
        }
        Ok(())
    }
}

fn labels(digests: &[OutputDigest]) -> Vec<String> {
    digests.iter().map(|OutputDigest(label, _)| label.clone()).collect()
}

fn decode(input: &RecordedInput) -> io::Result<Input> {
    Ok(match input {
        RecordedInput::Wake => Input::Wake,
        RecordedInput::Other(json) | RecordedInput::AlsoOther(json) => serde_json::from_str(json)?,
        RecordedInput::Received(peer, bytes, frame) => {
            let message = PeerMessage::from_frame(frame)
                .ok_or_else(|| corruption_error("it has a message of a newer program"))?;
            Input::Received { peer: *peer, message: Rc::new(message), bytes: *bytes }
        }
    })
}

/// Reads the next entry. Returns `None` at the end of the file, and also at a partial entry or
/// zeros left by a crash, which set `is_cut_off`.
fn read_entry(file: &mut impl Read, is_cut_off: &mut bool) -> io::Result<Option<Entry>> {
    if *is_cut_off {
        return Ok(None);
    }
    let head = read_up_to(&mut *file, ENTRY_HEAD_BYTES as u64)?;
    // An entry that has begun counts as cut off until all of it is read.
    *is_cut_off = !head.is_empty();
    let ([length, length_checksum, body_checksum], _) = head.as_chunks::<4>() else {
        return Ok(None);
    };

    if *length_checksum != checksum(length) {
        if head == [0; ENTRY_HEAD_BYTES] {
            return Ok(None);
        }
        return Err(corruption_error("a checksum is wrong"));
    }

    let length = u64::from(u32::from_be_bytes(*length));
    let body = read_up_to(file, length)?;
    if (body.len() as u64) < length {
        return Ok(None);
    }
    if *body_checksum != checksum(&body) {
        return Err(corruption_error("a checksum is wrong"));
    }

    *is_cut_off = false;
    codec::decode_start(&body).map(Some).map_err(corruption_error)
}

fn corruption_error(why: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why.to_string())
}

impl MemoryDatabase {
    fn apply_writes(&mut self, output: Output) {
        let Output::Persist(batch) = output else { return };
        for ((table, key), value) in batch.0 {
            let rows = self.tables.entry(table).or_default();
            match value {
                Some(value) => rows.insert(key, value),
                None => rows.remove(&key),
            };
        }
    }
}

impl DbView for MemoryDatabase {
    fn get(&self, table: Table, key: &[u8]) -> Option<Vec<u8>> {
        self.tables.get(&table)?.get(key).cloned()
    }

    fn next(&self, table: Table, from: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
        let (key, value) = self.tables.get(&table)?.range(from.to_vec()..).next()?;
        Some((key.clone(), value.clone()))
    }

    fn last(&self, table: Table) -> Option<(Vec<u8>, Vec<u8>)> {
        let (key, value) = self.tables.get(&table)?.last_key_value()?;
        Some((key.clone(), value.clone()))
    }

    fn snapshot_part(&self, _: &SnapshotPart) -> Option<Vec<u8>> {
        self.snapshot_parts.borrow_mut().pop_front().flatten()
    }
}
