//! `verify`: checks a proof that `stamp` has made. It asks no node.

use std::path::PathBuf;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::text::output::{Output, escape_path};
use hypernode_core::rules::proof::{ProofError, Root};
use hypernode_core::types::clock::{SealIndex, words};
use hypernode_core::types::key::Verifier;
use hypernode_core::types::name::title;
use hypernode_node::api_types::Verified;
use hypernode_units::date;

use super::stamp;

/// Check a proof that a file existed. No node is needed, only the network file: it says who has
/// founded the network.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "verify")]
pub(crate) struct Verify {
    /// the path of a network file, from somebody whom you trust; otherwise the
    /// node's
    #[argh(option)]
    pub network: Option<String>,

    /// the file
    #[argh(positional)]
    pub file: PathBuf,

    /// the proof; the name of the file with .proof by default
    #[argh(positional)]
    pub proof: Option<PathBuf>,
}

impl Verify {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let network = global.network(self.network.as_deref())?;
        let path = self.proof.clone().unwrap_or_else(|| stamp::default_proof_path(&self.file));
        let proof = stamp::read(&path).map_err(|failure| match stamp::read(&self.file) {
            // The file itself is a proof, so the arguments were probably swapped.
            Ok(_) => failure.action("name the file first, and then its proof"),
            Err(_) => failure,
        })?;

        let expected = stamp::stamp_record_for_file(&self.file)?;
        let proven = proof.check(&network, &Verifier::default()).map_err(|error| {
            let message = format!("{} proves nothing", path.display());
            let failure = CommandError::new(Exit::Failed, "not_proven", message).with_cause(&error);
            if error != ProofError::OtherRoot {
                return failure;
            }

            // The proof and the network file start from different checkpoints. The advice depends on
            // which of the two is older.
            failure.action(if listed_index(&proof.root) < listed_index(&Root::of(&network)) {
                "the proof is older: a member renews it with `hypernode stamp --renew`"
            } else {
                "the network file is older: get the present one from a member whom you trust"
            })
        })?;

        if !expected.is_proven_by(&proven) {
            let file = self.file.display();
            let message = format!("the proof is of another file than {file}, or that was changed");
            return Err(CommandError::new(Exit::Failed, "other_file", message));
        }

        if global.json {
            return out.json("verified", &Verified::new(&network, &proven)).map(|()| Exit::Done);
        }

        let address = network.address_of(&proven.writer).to_string();
        let seal = match proven.signed {
            None => "a seal that the network file lists".to_owned(),
            Some((signed, voters)) => format!("{signed} of {voters} members"),
        };
        let date = date::format_to_second(proven.at);
        let writer = title(proven.name, &address);
        let file = escape_path(&self.file);
        out.line(format_args!("{file} existed on {date}, written by {writer}, sealed by {seal}"))?;
        if let Some(time) = proven.seal.vouched_time() {
            let date = date::format_to_second(time);
            let slot = words(network.clock.slot_ms);
            out.line(format_args!("By their own clocks, the members vouch that it existed on {date}, give or take {slot}."))?;
        }

        let index = proven.seal.index;
        let id = proven.seal.id();
        out.line(format_args!(
            "Old keys may have been stolen since. To be sure, ask a member whom you trust what `hypernode seal {index}` shows: the id must be {id}"
        ))?;
        Ok(Exit::Done)
    }
}

/// The index of the listed checkpoint from which a root starts, if it has one.
fn listed_index(root: &Root) -> Option<SealIndex> {
    root.listed.as_ref().map(|(checkpoint, _)| checkpoint.index)
}
