//! `stamp`: has the hash of a file written into the chain, and makes a proof that the file existed
//! then.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use argh::{ArgsInfo, FromArgs};
use blake2::digest::consts::U32;
use blake2::{Blake2b, Digest};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::api::ApiClient;
use hypernode_cli_support::input::file;
use hypernode_cli_support::text::output::{Output, escape_path, print_stderr};
use hypernode_cli_support::text::progress::Progress;
use hypernode_core::rules::proof::{PROOF_BYTES_MAX, Proof, ProofError};
use hypernode_core::search::record::{NewRecord, ProofDocument};
use hypernode_core::types::clock::{Height, Timestamp};
use hypernode_core::types::hash::{Hash, TxId};
use hypernode_core::types::tx::Body;
use hypernode_node::api_types::stamp_record;
use hypernode_units::date;
use serde::Serialize;

use super::submission::RecordSubmission;

/// How much of a file is read between two reports of progress.
const PROGRESS_STEP_MIB: u64 = 16;
const READ_BYTES: usize = 64 * 1024;

/// Make a proof that a file exists now: its hash is written into the chain, the file itself goes
/// nowhere. Others check the proof with `hypernode verify`, or with verify.py, which needs no
/// hypernode.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "stamp")]
pub(crate) struct Stamp {
    /// where the proof goes; the name of the file with .proof by default
    #[argh(option)]
    pub out: Option<PathBuf>,

    /// tie this proof to the newest seal, in place. Do so now and then: a proof is as good as the
    /// keys that signed its seal
    #[argh(option)]
    pub renew: Option<PathBuf>,

    /// write short lines, for a proof that goes into the text of a mail
    #[argh(switch)]
    pub wrap: bool,

    /// the file
    #[argh(positional)]
    pub file: Option<PathBuf>,
}

/// The JSON output of `stamp`.
#[derive(Serialize)]
struct Stamped<'a> {
    proof: &'a Path,
    /// The time of the block that holds the record, in Unix milliseconds.
    timestamp: Timestamp,
    height: Height,
}

impl Stamp {
    /// Makes or renews the proof.
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let api = global.client()?;
        let (proof, path) = match (&self.file, &self.renew) {
            (Some(file), None) => self.create_proof(&api, file)?,
            (None, Some(old)) => self.renew(&api, old)?,
            (Some(_), Some(_)) | (None, None) => {
                return Err(CommandError::usage("name a file, or a proof with --renew"));
            }
        };

        let header = &proof.header.header;
        if global.json {
            out.json(
                "stamp",
                &Stamped { proof: &path, timestamp: header.timestamp, height: header.height },
            )?;
        } else {
            let path = escape_path(&path);
            let date = date::format_to_second(header.timestamp);
            let tied = match proof.seals.last() {
                Some(seal) if self.renew.is_some() => {
                    format!(", and is tied to seal {}", seal.certificate.checkpoint.index)
                }
                _ => String::new(),
            };
            out.line(format_args!("{path} proves that its file existed on {date}{tied}"))?;
        }
        Ok(Exit::Done)
    }

    /// Writes the file's hash and saves its proof. The hash is the idempotency key, so repeating
    /// the command writes no second record.
    fn create_proof(&self, api: &ApiClient, file: &Path) -> Result<(Proof, PathBuf), CommandError> {
        let path = self.out.clone().unwrap_or_else(|| default_proof_path(file));

        // Hashing can take long, so a path that cannot be written is reported first, unless the
        // input is missing. An existing proof is reported later, when we know whether it matches.
        let creatable = file::check_creatable(&path, "proof");
        if file.exists() && creatable.as_ref().is_err_and(|failure| !failure.has_code("exists")) {
            creatable.clone()?;
        }

        let new = stamp_record_for_file(file)?;
        creatable.map_err(|failure| {
            if failure.has_code("exists") { proof_exists_failure(&path, &new) } else { failure }
        })?;

        let submission = RecordSubmission { api, new: &new, key: &new.content };
        let record = submission.submit()?;
        if !record.sealed && api.why_no_seal().is_none() {
            print_stderr("the hash is on its way; waiting for the members to seal it");
        }
        let record = submission.wait_for_seal(record).map_err(advise_to_repeat)?;

        let (Some(height), Some(id)) = (record.height, record.id) else {
            return Err(CommandError::new(Exit::Later, "not_ready", "the record has no block"));
        };
        // With quick seals we ask for the first seal that covers the block, since only that seal
        // has a time near the record's.
        let has_quick_seals = api.status().is_ok_and(|status| status.beats.is_some());
        let proof = fetch(api, height, &id, has_quick_seals).map_err(advise_to_repeat)?;
        file::create(&path, &self.text_of(&proof), 0o644, "proof")?;
        Ok((proof, path))
    }

    fn renew(&self, api: &ApiClient, old: &Path) -> Result<(Proof, PathBuf), CommandError> {
        let (old_proof, _) = find_proof_in_file(old)?;
        let path = self.out.clone().unwrap_or_else(|| old.to_owned());
        let is_there = file::exists(&path)?;
        // Only this proof may be replaced, and no text that stands around it.
        if is_there
            && !find_proof_in_file(&path)
                .is_ok_and(|(held, is_alone)| is_alone && held.message == old_proof.message)
        {
            let message = format!("{} holds something else than this proof", path.display());
            return Err(CommandError::new(Exit::Failed, "exists", message)
                .action("it is never overwritten: name a new file with --out"));
        }
        let wants_first_seal = false;
        let proof =
            fetch(api, old_proof.header.header.height, &old_proof.message.id(), wants_first_seal)?;
        if is_there {
            file::replace_keeping_mode(&path, &self.text_of(&proof))?;
        } else {
            file::create(&path, &self.text_of(&proof), 0o644, "proof")?;
        }
        Ok((proof, path))
    }

    fn text_of(&self, proof: &Proof) -> String {
        if self.wrap { proof.to_wrapped_text() } else { proof.to_text() }
    }
}

fn advise_to_repeat(failure: CommandError) -> CommandError {
    failure.action("give the same command again: it goes on with the same record")
}

/// The error for an existing file at the proof's path. It says whether that file proves the same
/// content.
fn proof_exists_failure(path: &Path, wanted: &NewRecord) -> CommandError {
    let held = read(path).ok().map(|proof| proof.message.body);
    let is_same = matches!(held, Some(Body::Record(record)) if record.content == wanted.content);
    if is_same {
        let message = format!("{} exists already, and is a proof of this file", path.display());
        return CommandError::new(Exit::Failed, "exists", message)
            .action("nothing is to be done; --renew ties it to the newest seal");
    }
    let message =
        format!("{} exists already, and is no proof of this file as it is now", path.display());
    CommandError::new(Exit::Failed, "exists", message)
        .action("choose another name for the new proof with --out")
}

fn fetch(
    api: &ApiClient,
    height: Height,
    id: &TxId,
    wants_first_seal: bool,
) -> Result<Proof, CommandError> {
    let first = if wants_first_seal { "&first=1" } else { "" };
    let answer: ProofDocument =
        api.fetch_json(&format!("/v1/proofs/{id}?height={height}{first}"))?;
    Proof::parse(&answer.proof).map_err(|error| invalid_proof_failure("the node's answer", &error))
}

pub(crate) fn read(path: &Path) -> Result<Proof, CommandError> {
    find_proof_in_file(path).map(|(proof, _)| proof)
}

/// Reads the proof in a file, and returns whether the file holds nothing else.
fn find_proof_in_file(path: &Path) -> Result<(Proof, bool), CommandError> {
    let text = file::read_stored(path, PROOF_BYTES_MAX as u64, "proof")?;
    Proof::find(&text).map_err(|error| invalid_proof_failure(&escape_path(path), &error))
}

fn invalid_proof_failure(what: &str, error: &ProofError) -> CommandError {
    let action = match error {
        ProofError::Missing => {
            "name the file that `hypernode stamp` has made; save one from a mail as plain text"
        }
        _ => "ask for it again, as an attachment",
    };
    CommandError::new(Exit::Failed, "not_proven", format!("{what} is no proof"))
        .with_cause(error)
        .action(action)
}

/// Where the proof of a file is by default.
pub(crate) fn default_proof_path(file: &Path) -> PathBuf {
    file::with_suffix(file, "proof")
}

/// Reads a file into a hash, and shows how far it is.
fn hash_file(path: &Path, hasher: &mut Blake2b<U32>) -> io::Result<()> {
    let mut file = File::open(path)?;
    let total_mib = file.metadata()?.len() >> 20;
    let mut progress = Progress::new();
    let mut buffer = vec![0; READ_BYTES];
    let mut done_bytes = 0;
    loop {
        let count = file.read(&mut buffer)?;
        if count == 0 {
            return Ok(());
        }
        hasher.update(&buffer[..count]);

        let steps_before = (done_bytes >> 20) / PROGRESS_STEP_MIB;
        done_bytes += count as u64;
        let done_mib = done_bytes >> 20;
        if done_mib / PROGRESS_STEP_MIB > steps_before {
            let total_mib = total_mib.max(done_mib);
            progress.show(format_args!("reading the file: {done_mib} of {total_mib} MiB"));
        }
    }
}

/// Hashes a file, and returns the record that stamps it.
pub(crate) fn stamp_record_for_file(path: &Path) -> Result<NewRecord, CommandError> {
    let mut hasher = Blake2b::<U32>::new();
    hash_file(path, &mut hasher).map_err(|error| {
        let message = format!("{} cannot be read", path.display());
        let failure = file::io_failure("file", message, &error).with_exit(Exit::Missing);
        match error.kind() {
            io::ErrorKind::NotFound => failure.action("look at its name"),
            io::ErrorKind::IsADirectory => {
                failure.action("a proof is of one file: make an archive of the directory first")
            }
            _ => failure,
        }
    })?;
    Ok(stamp_record(Hash(hasher.finalize().into())))
}
