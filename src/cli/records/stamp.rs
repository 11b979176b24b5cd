//! `stamp`: has the hash of a file written into the chain, and makes a proof that the file existed then.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use argh::{ArgsInfo, FromArgs};
use blake2::digest::consts::U32;
use blake2::{Blake2b, Digest};
use hypernode_core::rules::proof::{PROOF_BYTES_MAX, Proof};
use hypernode_core::types::clock::Height;
use hypernode_core::types::hash::TxId;
use hypernode_core::types::hex;
use hypernode_core::types::tx::Body;
use serde::Serialize;
use smol::Timer;

use crate::cli::exit::Exit;
use crate::cli::failure::{Failure, Outcome};
use crate::cli::input::api::{self, Api};
use crate::cli::input::file;
use crate::cli::text::date;
use crate::cli::text::output::{Output, note};
use crate::shell::http::document::{NewRecord, ProofDocument, RecordDocument};

/// The topic of these records.
pub const TOPIC: &str = "stamp";
/// Between two looks whether the record is sealed.
const PAUSE: Duration = Duration::from_millis(500);

/// Make a proof that a file exists now: its hash is written into the chain, the file itself goes nowhere. Others check the proof with
/// `hypernode verify`, or with verify.py, which needs no hypernode.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "stamp")]
pub struct Stamp {
    /// configuration of the node
    #[argh(option)]
    pub config: Option<PathBuf>,

    /// unix socket of the node, instead
    #[argh(option)]
    pub api: Option<PathBuf>,

    /// where the proof goes; the name of the file with .proof by default
    #[argh(option)]
    pub out: Option<PathBuf>,

    /// tie this proof to the newest seal, in place. Do so now and then: a proof is as good as the keys that signed its seal
    #[argh(option)]
    pub renew: Option<PathBuf>,

    /// print one JSON object
    #[argh(switch)]
    pub json: bool,

    /// the file
    #[argh(positional)]
    pub file: Option<PathBuf>,
}

/// `hypernode.stamp/1`.
#[derive(Serialize)]
struct Stamped<'a> {
    proof: &'a Path,
    /// Of the block that holds the record, in Unix milliseconds.
    timestamp: u64,
    height: Height,
}

impl Stamp {
    /// Makes or renews the proof.
    pub fn run(self, out: &mut Output) -> Outcome {
        let api = Api::choose(self.api.as_deref(), self.config.as_deref())?;
        let (proof, path) = match (&self.file, &self.renew) {
            (Some(file), None) => {
                let path = self.out.clone().unwrap_or_else(|| with_ending(file));
                let wanted = file_record(file)?;
                if file::is_there(&path)? {
                    return Err(exists(&path, &wanted));
                }
                let record = write(&api, wanted)?;
                let (Some(height), Some(id)) = (record.height, record.id) else {
                    return Err(Failure::new(Exit::Later, "not_ready", "the record has no block"));
                };
                let text = fetch(&api, height, &id)?;
                file::create(&path, &text, 0o644, "proof")?;
                (parse(&text)?, path)
            }
            (None, Some(old)) => {
                let proof = read(old)?;
                let text = fetch(&api, proof.header.header.height, &proof.message.id())?;
                let path = self.out.clone().unwrap_or_else(|| old.clone());
                file::replace(&path, text.as_bytes(), 0o644)?;
                (parse(&text)?, path)
            }
            (Some(_), Some(_)) | (None, None) => {
                return Err(Failure::usage("name a file, or a proof with --renew"));
            }
        };
        let header = &proof.header.header;
        if self.json {
            let (timestamp, height) = (header.timestamp.0, header.height);
            out.json("stamp", &Stamped { proof: &path, timestamp, height })?;
        } else {
            let (path, date) = (path.display(), date::in_words(header.timestamp));
            let seal = proof.seals.last().map(|seal| seal.certificate.checkpoint.index);
            let tied = seal.map(|index| format!(", and is tied to seal {index}"));
            let tied = tied.filter(|_| self.renew.is_some()).unwrap_or_default();
            out.line(format_args!("{path} proves that its file existed on {date}{tied}"))?;
        }
        Ok(Exit::Done)
    }
}

/// There is a file where the proof was to go.
fn exists(path: &Path, wanted: &NewRecord) -> Failure {
    let held = read(path).ok().map(|proof| proof.message.body);
    let is_same = matches!(held, Some(Body::Record(record)) if record.content == wanted.content);
    let message = match is_same {
        true => format!("{} exists already, and is a proof of this file", path.display()),
        false => {
            format!("{} exists already, and is no proof of this file as it is now", path.display())
        }
    };
    let action = match is_same {
        true => "nothing is to be done; --renew ties it to the newest seal",
        false => "choose another name for the new proof with --out",
    };
    Failure::new(Exit::Failed, "exists", message).action(action)
}

/// Has the record written, and waits until it is sealed. After an interruption the same command goes on with the same record.
fn write(api: &Api, new: NewRecord) -> Result<RecordDocument, Failure> {
    let mut record: RecordDocument =
        api::parse(&api.post_once("/v1/records", Some(&new.content), &new)?)?;
    if !record.sealed {
        note(
            "the hash is on its way; waiting for the members to seal it, which they do once in a round",
        );
    }
    while !record.sealed {
        smol::block_on(Timer::after(PAUSE));
        record = api.value(&format!("/v1/records/{}", record.number))?;
        record.check(&new)?;
    }
    Ok(record)
}

fn fetch(api: &Api, height: Height, id: &TxId) -> Result<String, Failure> {
    let answer: ProofDocument = api.value(&format!("/v1/proofs/{id}?height={height}"))?;
    Ok(answer.proof)
}

/// The proof in a file.
pub fn read(path: &Path) -> Result<Proof, Failure> {
    parse(&file::read(path, PROOF_BYTES_MAX as u64, "proof")?)
}

fn parse(text: &str) -> Result<Proof, Failure> {
    Proof::parse(text).map_err(|error| {
        Failure::new(Exit::Failed, "not_proven", "this is no proof").because(&error)
    })
}

fn with_ending(file: &Path) -> PathBuf {
    let mut name = file.as_os_str().to_owned();
    name.push(".proof");
    name.into()
}

/// What is written for a file.
pub fn file_record(path: &Path) -> Result<NewRecord, Failure> {
    let mut hasher = Blake2b::<U32>::new();
    let read = File::open(path).and_then(|mut file| io::copy(&mut file, &mut hasher));
    read.map_err(|error| {
        let message = format!("{} cannot be read", path.display());
        file::refused("file", message, &error).with_exit(Exit::Missing)
    })?;
    // The same digits that `b2sum -l 256` prints.
    let content = format!("blake2b-256 {}", hex::encode(&hasher.finalize()));
    Ok(NewRecord { topic: TOPIC.to_owned(), content, number: None })
}
