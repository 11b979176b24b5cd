//! The files of a recording: all that the core is given, and a digest of each output
//! (`docs/operate/status.md`).
//!
//! Each start of the process has a file. After its first line come entries: a length, checksums,
//! and a body in postcard. Rare values are JSON within the body, because JSON's field names let a
//! newer program read them.
//!
//! In place of the key, a recording has the node's signatures, and its secret numbers for the next
//! two draws. After a power cut, the last half minute may be missing. A replay holds the database
//! in memory, and fails at the first event that it handles differently.

mod recorder;
mod replay;

use std::io;
use std::path::{Path, PathBuf};

use hypernode_core::contract::event::{Output, PeerId};
use hypernode_core::contract::limits::Limits;
use hypernode_core::retention::policy::Retention;
use hypernode_core::types::clock::{Now, Timestamp};
use hypernode_core::types::contact::Contact;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::hash::{Hash, Hasher, hash};
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::{KeyResult, PublicKey};
use hypernode_core::types::sign::SignState;
use serde::{Deserialize, Serialize};

pub use recorder::Recorder;
pub(crate) use recorder::RecordingView;
pub use replay::Difference;
pub use replay::Replay;
pub use replay::ReplayError;

const FIRST_LINE: &[u8] = b"hypernode recording 1\n";
const EXTENSION: &str = "recording";
/// An entry begins with its length, the checksum of that length, and the checksum of its body.
const ENTRY_HEAD_BYTES: usize = 12;

#[derive(Serialize, Deserialize)]
enum Entry {
    /// The core is about to be opened. The rows of its database follow, by the names of their
    /// tables.
    Begin,
    Row(String, Vec<u8>, Vec<u8>),
    /// The core is opened. The string is a `Start` in JSON.
    Open(Now, String),
    Retention(Retention, bool),
    /// An input, and its client requests in JSON. It is written before the core runs, so that an
    /// input that crashes the process is recorded.
    Event(Now, RecordedInput, String),
    /// For the preceding event: the results of secret-key operations, the snapshot parts that were
    /// read, and the digests of the outputs.
    Outcome(Vec<KeyResult>, Vec<Option<Vec<u8>>>, Vec<OutputDigest>),
}

#[derive(Serialize, Deserialize)]
enum RecordedInput {
    Wake,
    /// A message from a peer: the sender, the length reported to the core, and the frame.
    Received(PeerId, u32, Vec<u8>),
    /// Any other input, in JSON.
    Other(String),
    /// The same. Files of 0.7.0 have this for some kinds of input.
    AlsoOther(String),
}

/// The core's `Setup`, without the secret key.
#[derive(Serialize, Deserialize)]
struct Start {
    network: String,
    key: PublicKey,
    seed: Hash,
    built: Timestamp,
    signed: SignState,
    seen: SignState,
    limits: Limits,
    listen: Endpoint,
    public: Option<HostPort>,
    entry_points: Vec<HostPort>,
    contact: Option<Contact>,
    is_metered: bool,
}

/// The fingerprint of an output: a short label, and the first 8 bytes of its hash.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct OutputDigest(String, u64);

/// Computes the fingerprint of an output. Notes get none, since they change nothing and differ
/// between versions.
#[warn(clippy::wildcard_enum_match_arm, reason = "a new kind must be considered here")]
fn digest(output: &Output) -> Option<OutputDigest> {
    let mut hasher = Hasher::new("effect");
    let (name, rest) = match output {
        // Only the supervisor asks for the last three.
        Output::Note(_) | Output::Append(_) | Output::Flush | Output::Intake => return None,
        Output::Persist(batch) => {
            for ((table, key), value) in &batch.0 {
                hash_field(&mut hasher, table.name().as_bytes());
                hash_field(&mut hasher, key);
                if let Some(value) = value {
                    hash_field(&mut hasher, value);
                }
            }
            ("store".to_owned(), String::new())
        }
        Output::Send { peers, message } => {
            hash_field(&mut hasher, &message.to_frame());
            (format!("send {}", message.kind()), json(peers))
        }
        Output::Guard(record) => ("sign".to_owned(), json(record)),
        Output::Dial { endpoint }
        | Output::DialMember { endpoint }
        | Output::Punch { endpoint } => ("dial".to_owned(), json(endpoint)),
        Output::OpenRelay { .. } | Output::DialRelay { .. } => {
            ("relay".to_owned(), format!("{output:?}"))
        }
        Output::Resolve { name, member } => ("resolve".to_owned(), json(&(name, member))),
        Output::Close { peer, reason } => ("close".to_owned(), json(&(peer, reason))),
        Output::Reply { id, answer } => ("reply".to_owned(), json(&(id, answer))),
        Output::Stop(reason) => ("stop".to_owned(), json(reason)),
    };

    hash_field(&mut hasher, rest.as_bytes());
    Some(OutputDigest(name, hasher.finish().leading_u64()))
}

fn hash_field(hasher: &mut Hasher, bytes: &[u8]) {
    hasher.update(&(bytes.len() as u64).to_be_bytes());
    hasher.update(bytes);
}

fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("it is plain data")
}

/// The checksum that protects an entry's length field or its body.
fn checksum(bytes: &[u8]) -> [u8; 4] {
    *hash("entry", &[bytes]).0.first_chunk().expect("a hash is longer")
}

/// The files of a recording by their numbers, oldest first.
fn list_recording_files(dir: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if let Some(number) = recording_number(&path) {
            found.push((number.into(), path));
        }
    }
    found.sort();
    Ok(found)
}

/// The number in the name of a recording's file. `None` for any other file.
fn recording_number(path: &Path) -> Option<u32> {
    if path.extension()? != EXTENSION {
        return None;
    }
    path.file_stem()?.to_str()?.parse().ok()
}
