//! `verify`: checks a proof that `stamp` has made. It asks no node.

use std::path::PathBuf;

use argh::{ArgsInfo, FromArgs};
use hypernode_core::rules::proof::{ProofError, Proven, Root};
use hypernode_core::types::clock::{Slot, Timestamp, words};
use hypernode_core::types::hash::Hash;
use hypernode_core::types::key::{PublicKey, Verifier};
use hypernode_core::types::name::{Name, title};
use hypernode_core::types::network::Network;
use serde::Serialize;

use super::stamp;
use crate::base::exit::Exit;
use crate::base::failure::{CommandResult, Failure};
use crate::base::input::network_file;
use crate::base::text::date;
use crate::base::text::output::{Output, escape_path};

/// Check a proof that a file existed. No node is needed, only the network file: it says who has
/// founded the network.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "verify")]
pub(crate) struct Verify {
    /// main, test, or the path of a network file, from somebody whom you trust
    #[argh(option)]
    pub network: String,

    /// print one JSON object
    #[argh(switch)]
    pub json: bool,

    /// the file
    #[argh(positional)]
    pub file: PathBuf,

    /// the proof; the name of the file with .proof by default
    #[argh(positional)]
    pub proof: Option<PathBuf>,
}

/// The JSON output of `verify`.
#[derive(Serialize)]
struct Verified {
    /// When the hash of the file was written down, in Unix milliseconds.
    timestamp: Timestamp,
    writer: PublicKey,
    writer_address: String,
    writer_name: Option<Name>,
    /// The index of the seal that covers the record.
    seal: u64,
    seal_id: Hash,
    /// When the round of the covering seal began.
    sealed_round_began: Timestamp,
    /// The time for which its voters vouch, within a slot; null unless it is a quick seal that has
    /// one.
    vouched: Option<Timestamp>,
    /// How many voters have signed the seal, and how many there were. Null if the network file
    /// lists the seal.
    signed: Option<usize>,
    voters: Option<usize>,
}

impl Verify {
    pub(crate) fn run(self, out: &mut Output) -> CommandResult {
        let network = network_file::load(&self.network)?;
        let path = self.proof.clone().unwrap_or_else(|| stamp::default_proof_path(&self.file));
        let proof = stamp::read(&path).map_err(|failure| match stamp::read(&self.file) {
            Ok(_) => failure.action("name the file first, and then its proof"),
            Err(_) => failure,
        })?;
        let due = stamp::stamp_record_for_file(&self.file)?;
        let proven = proof.check(&network, &Verifier::default()).map_err(|error| {
            let message = format!("{} proves nothing", path.display());
            let failure = Failure::new(Exit::Failed, "not_proven", message).with_cause(&error);
            let start = |root: &Root| root.listed.as_ref().map(|(checkpoint, _)| checkpoint.index);
            match (error == ProofError::OtherRoot, start(&proof.root) < start(&Root::of(&network)))
            {
                (true, true) => failure.action(
                    "the proof is older: a member renews it with `hypernode stamp --renew`",
                ),
                (true, false) => failure.action(
                    "the network file is older: get the present one from a member whom you trust",
                ),
                (false, _) => failure,
            }
        })?;
        if (&proven.record.topic, &proven.record.content) != (&due.topic, &due.content) {
            let file = self.file.display();
            let message = format!("the proof is of another file than {file}, or that was changed");
            return Err(Failure::new(Exit::Failed, "other_file", message));
        }
        self.print(&network, &proven, out)?;
        Ok(Exit::Done)
    }

    fn print(&self, network: &Network, proven: &Proven, out: &mut Output) -> Result<(), Failure> {
        let address = network.address_of(&proven.writer).to_string();
        let sealed = network.clock.start_of(proven.seal.round, Slot(0));
        if self.json {
            return out.json(
                "verified",
                &Verified {
                    timestamp: proven.at,
                    writer: proven.writer,
                    writer_address: address,
                    writer_name: proven.name,
                    seal: proven.seal.index,
                    seal_id: proven.seal.id(),
                    sealed_round_began: sealed,
                    vouched: proven.seal.vouched_time(),
                    signed: proven.signed.map(|(signed, _)| signed),
                    voters: proven.signed.map(|(_, voters)| voters),
                },
            );
        }
        let seal = match proven.signed {
            None => "a seal that the network file lists".to_owned(),
            Some((signed, voters)) => format!("{signed} of {voters} members"),
        };
        let (date, writer) = (date::format_in_words(proven.at), title(proven.name, &address));
        let file = escape_path(&self.file);
        out.line(format_args!("{file} existed on {date}, written by {writer}, sealed by {seal}"))?;
        if let Some(time) = proven.seal.vouched_time() {
            let (date, slot) = (date::format_in_words(time), words(network.clock.slot_ms));
            out.line(format_args!("By their own clocks, the members vouch that it existed on {date}, give or take {slot}."))?;
        }
        let (index, id) = (proven.seal.index, proven.seal.id());
        out.line(format_args!(
            "Old keys may have been stolen since. To be sure, ask a member whom you trust what `hypernode seal {index}` shows: the id must be {id}"
        ))
    }
}
