//! The directory of payout files, which also records which rounds have been paid.
//!
//! A payout is two files named `payout-ID-FROM-TO`: a `.csv` for the wallet, and a `.json` that says
//! what each member has earned. Either name marks the rounds as paid, so the `.csv` may be moved
//! to the wallet's machine, and a crash between the two files repeats no round.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use hypernode_core::types::clock::Round;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::name::title;
use rustix::fs::{FlockOperation, flock};

use super::{Answer, Reward, format_amount, format_rounds};
use crate::base::exit::Exit;
use crate::base::failure::Failure;
use crate::base::input::file;
use crate::base::text::output::escape_path;

/// How many hex digits of the network's id are in a file's name.
const ID_DIGITS: usize = 8;

/// A directory of payouts, locked so that two commands cannot pay the same rounds.
pub(super) struct PayoutDirectory {
    path: PathBuf,
    /// The last round that is paid, and the start of its network's id.
    newest: Option<(Round, String)>,
    _lock: File,
}

impl PayoutDirectory {
    /// Opens the directory. One without payouts is taken only if `has_first_round`, since a
    /// mistyped path would otherwise pay everything again.
    pub(super) fn open(path: &Path, has_first_round: bool) -> Result<PayoutDirectory, Failure> {
        let shown = escape_path(path);
        let failure = |error: io::Error| {
            file::io_failure("directory", format!("directory {shown} cannot be used"), &error)
        };
        let no_payout = || {
            Failure::usage(format!("{shown} has no earlier payout to continue"))
                .action("name the directory of your payouts, or add --from 0 for the first one")
        };
        if !has_first_round && !file::exists(path)? {
            return Err(no_payout());
        }
        let lock = fs::create_dir_all(path).and_then(|()| File::open(path)).map_err(failure)?;
        flock(&lock, FlockOperation::LockExclusive).map_err(|error| failure(error.into()))?;
        let mut newest = None;
        for entry in fs::read_dir(path).map_err(failure)? {
            newest = newest.max(parse_name(&entry.map_err(failure)?.file_name().to_string_lossy()));
        }
        if !has_first_round && newest.is_none() {
            return Err(no_payout());
        }
        Ok(PayoutDirectory { path: path.to_owned(), newest, _lock: lock })
    }

    /// The first round that is not paid yet, or `None` before the first payout.
    pub(super) fn next_round(&self) -> Option<Round> {
        self.newest.as_ref().map(|(round, _)| round.next())
    }

    /// Writes the files of a payout, and returns the path of the one for the wallet.
    pub(super) fn write(
        &self,
        network_id: Option<Hash>,
        answer: &Answer,
    ) -> Result<PathBuf, Failure> {
        let Some(mut id) = network_id.map(|id| id.to_string()) else {
            return Err(Failure::new(
                Exit::Failed,
                "old_node",
                "the node is too old for payout files",
            )
            .action("update it, and start it again"));
        };
        id.truncate(ID_DIGITS);
        self.check_continuation(&id, answer.from)?;
        let path = self.path.join(format!("payout-{id}-{}-{}.csv", answer.from, answer.to));
        file::replace(&path, sum_by_address(&answer.rewards)?.as_bytes(), 0o644)?;
        let details = serde_json::to_string_pretty(answer).expect("it is plain data") + "\n";
        file::replace(&path.with_extension("json"), details.as_bytes(), 0o644)?;
        Ok(path)
    }

    /// Fails unless a payout that begins at `from` follows the newest one without a gap.
    fn check_continuation(&self, id: &str, from: Round) -> Result<(), Failure> {
        let Some((paid, paid_id)) = &self.newest else { return Ok(()) };
        let shown = escape_path(&self.path);
        let (code, message, action) = if paid_id != id {
            let message = format!("{shown} has payouts of another network");
            ("other_network", message, "use one directory for each network")
        } else if from <= *paid {
            let message = format!("{shown} has payouts up to round {paid} already");
            ("paid_already", message, "leave out --from to continue after them")
        } else if from > paid.next() {
            let message =
                format!("{} would never be paid", format_rounds(paid.next(), from.previous()));
            let action = "leave out --from, and ask a node that has not pruned them; \
                to skip them on purpose, begin a new directory";
            ("rounds_skipped", message, action)
        } else {
            return Ok(());
        };
        Err(Failure::new(Exit::Failed, code, message).action(action))
    }
}

/// The last round and the network of a payout file. People may add words such as `paid` around it.
fn parse_name(name: &str) -> Option<(Round, String)> {
    let (_, rest) = name.split_once("payout-")?;
    let (id, rounds) = rest.split_once('-').filter(|(id, _)| id.len() == ID_DIGITS)?;
    let (to, _) = rounds.split_once('-')?.1.split_once(|it: char| !it.is_ascii_digit())?;
    Some((Round(to.parse().ok()?), id.to_owned()))
}

/// The file for the wallet. Wallets refuse an address twice, and an amount of zero.
fn sum_by_address(rewards: &[Reward]) -> Result<String, Failure> {
    let mut sums: BTreeMap<&str, u64> = BTreeMap::new();
    for reward in rewards.iter().filter(|reward| reward.amount > 0) {
        let Some(address) = &reward.reward_address else {
            let who = title(reward.name, &reward.address);
            let message =
                format!("this node knows no reward address of {who}, so no file is written");
            return Err(Failure::new(Exit::Failed, "no_reward_address", message).action(
                "ask a node that reads the PoW ledger, once members are registered there",
            ));
        };
        *sums.entry(address).or_default() += reward.amount;
    }
    let lines = sums.iter().map(|(address, sum)| format!("{address},{}\n", format_amount(*sum)));
    Ok(std::iter::once("reward_address,amount\n".to_owned()).chain(lines).collect())
}
