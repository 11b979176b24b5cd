//! Writes the next payout into a directory, so that no round is paid twice or left out.
//!
//! A payout is two files named `payout-ID-FROM-TO`: a `.csv` for the wallet, and a `.json` that says
//! what each member has earned. `paid.rs` finds the earlier ones.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::file;
use hypernode_cli_support::text::output::{escape_path, print_stderr};
use hypernode_core::types::clock::Round;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::name::title;
use hypernode_rewards::amount::format_amount;
use hypernode_rewards::payout::ID_DIGITS;
use hypernode_rewards::split::Reward;
use serde::Serialize;

use super::paid::{self, Payout, Payouts, RECORD_NAME};
use super::{Answer, format_rounds};

/// A directory of payouts, locked so that two commands cannot pay the same rounds.
pub(super) struct PayoutDirectory {
    path: PathBuf,
    paid: Payouts,
    _lock: File,
}

/// The content of a payout's `.json` file.
#[derive(Serialize)]
struct PublishedPayout<'a> {
    network_id: Hash,
    #[serde(flatten)]
    answer: &'a Answer,
}

impl PayoutDirectory {
    /// Opens the directory. A directory without payouts is accepted only if the first round is
    /// given (`has_first_round`), since a mistyped path would otherwise pay everything again.
    pub(super) fn open(
        path: &Path,
        has_first_round: bool,
    ) -> Result<PayoutDirectory, CommandError> {
        if !has_first_round && !file::exists(path)? {
            return Err(no_earlier_payout(path));
        }

        let lock = create_and_lock(path).map_err(|error| {
            let message = format!("directory {} cannot be used", escape_path(path));
            file::io_failure("directory", message, &error)
        })?;
        let paid = paid::find(path)?;
        if !has_first_round && paid.is_empty() {
            return Err(no_earlier_payout(path));
        }
        Ok(PayoutDirectory { path: path.to_owned(), paid, _lock: lock })
    }

    /// The first round that is not paid yet, or `None` before the first payout.
    pub(super) fn next_round(&self) -> Option<Round> {
        self.paid.last_key_value().map(|(newest, _)| Round(newest.to.0.saturating_add(1)))
    }

    /// Says so if the newest payout's files are gone, since they may have been deleted to redo it.
    pub(super) fn warn_of_missing_files(&self) {
        if let Some((payout, record)) = self.paid.last_key_value()
            && record.ends_with(RECORD_NAME)
        {
            print_stderr(format_args!(
                "the files of {payout} are gone, and its rounds still count as paid; if you have \
                 not sent it, see {}",
                escape_path(record)
            ));
        }
    }

    /// Writes the files of a payout, and returns the path of the one for the wallet.
    pub(super) fn write(
        &self,
        network_id: Option<Hash>,
        answer: &Answer,
    ) -> Result<PathBuf, CommandError> {
        let network_id = network_id.ok_or_else(|| {
            CommandError::new(Exit::Unreachable, "malformed", "the node has not named its network")
        })?;

        let network = Some(network_id.to_string().chars().take(ID_DIGITS).collect());
        let payout = Payout { from: answer.from, to: answer.to, network };
        self.check_network(&payout)?;
        self.check_parents(&payout)?;
        self.check_continuation(payout.from)?;

        let sums = sum_by_address(&answer.rewards)?;
        let details = serde_json::to_string_pretty(&PublishedPayout { network_id, answer });
        let details = details.expect("it is plain data") + "\n";
        let [csv, json] = ["csv", "json"].map(|kind| self.path.join(format!("{payout}.{kind}")));

        // The wallet's file comes first, so that after a crash no round counts as paid without it.
        let written = file::replace(&csv, sums.as_bytes(), 0o644)
            .and_then(|()| file::replace(&json, details.as_bytes(), 0o644))
            .and_then(|()| paid::write_record(&self.path, &self.paid, &payout));
        if let Err(failure) = written {
            // Nobody sends the file of a command that has failed, so its rounds must stay open.
            file::remove(&json)?;
            file::remove(&csv)?;
            return Err(failure);
        }
        Ok(csv)
    }

    fn check_network(&self, new: &Payout) -> Result<(), CommandError> {
        let foreign = self
            .paid
            .iter()
            .find(|(payout, _)| payout.network.is_some() && payout.network != new.network);
        let Some((_, path)) = foreign else { return Ok(()) };

        let shown = escape_path(&self.path);
        let path = escape_path(path);
        let message = format!("{shown} has payouts of another network, as {path} shows");
        Err(CommandError::new(Exit::Failed, "other_network", message)
            .action("use one directory for each network"))
    }

    /// Fails if this is only a subfolder of the real directory, which has paid some of the rounds.
    fn check_parents(&self, new: &Payout) -> Result<(), CommandError> {
        let whole = fs::canonicalize(&self.path)
            .map_err(|error| file::write_failure(&self.path, &error))?;
        for parent in whole.ancestors().skip(1).filter(|parent| parent.join(RECORD_NAME).is_file())
        {
            let paid = paid::read_record(&parent.join(RECORD_NAME))?;
            if paid.iter().any(|payout| payout.network == new.network && payout.to >= new.from) {
                let message =
                    format!("{} has later payouts than its subfolder", escape_path(parent));
                return Err(CommandError::new(Exit::Failed, "paid_already", message)
                    .action("give that directory to --payout"));
            }
        }
        Ok(())
    }

    /// Fails unless a payout that begins at `from` follows the newest one without a gap.
    fn check_continuation(&self, from: Round) -> Result<(), CommandError> {
        let Some(next) = self.next_round() else { return Ok(()) };
        if from == next {
            return Ok(());
        }

        let (code, message, action) = if from < next {
            let shown = escape_path(&self.path);
            let message = format!("{shown} has payouts up to round {} already", next.previous());
            ("paid_already", message, "leave out --from to continue after them")
        } else {
            let message = format!("{} would never be paid", format_rounds(next, from.previous()));
            let action = "leave out --from, and ask a node that has not pruned them; \
                to skip them on purpose, begin a new directory";
            ("rounds_skipped", message, action)
        };
        Err(CommandError::new(Exit::Failed, code, message).action(action))
    }
}

/// Creates the directory if it is missing. It stays locked until the returned file is dropped.
fn create_and_lock(path: &Path) -> io::Result<File> {
    fs::create_dir_all(path)?;
    let lock = File::open(path)?;
    lock.lock()?;
    Ok(lock)
}

fn no_earlier_payout(path: &Path) -> CommandError {
    CommandError::usage(format!("{} has no earlier payout to continue", escape_path(path)))
        .action("name the directory of your payouts, or add --from 0 for the first one")
}

/// The file for the wallet. Wallets refuse an address twice, and an amount of zero.
fn sum_by_address(rewards: &[Reward]) -> Result<String, CommandError> {
    let mut sums: BTreeMap<&str, u64> = BTreeMap::new();
    for reward in rewards.iter().filter(|reward| reward.amount > 0) {
        let Some(address) = &reward.reward_address else {
            let who = title(reward.name, &reward.address);
            let message =
                format!("this node knows no reward address of {who}, so no file is written");
            return Err(CommandError::new(Exit::Failed, "no_reward_address", message).action(
                "ask a node that reads the PoW ledger, once members are registered there",
            ));
        };
        *sums.entry(address).or_default() += reward.amount;
    }

    let mut text = "reward_address,amount\n".to_owned();
    for (address, sum) in sums {
        text += &format!("{address},{}\n", format_amount(sum));
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    fn pay(directory: &Path, from: u64, to: u64) -> Result<PathBuf, CommandError> {
        let (address, reward_address) = ("node".to_owned(), Some("owner".to_owned()));
        let rewards = vec![Reward {
            digest: None,
            coin_address: None,
            paid_shares: None,
            name: None,
            address,
            reward_address,
            rounds: 1,
            amount: 1,
        }];
        let answer = Answer {
            from: Round(from),
            to: Round(to),
            amount: format_amount(1),
            rewards,
            sold: Vec::new(),
            file: None,
        };
        PayoutDirectory::open(directory, true)?.write(Some(Hash([0xab; 32])), &answer)
    }

    /// Pays rounds 0 to 3 and 4 to 9, runs a script in which `$P` names the second payout, and
    /// pays from a round on. Returns `ok`, or the code of the refusal.
    fn pay_after(script: &str, from: u64) -> String {
        let folder = tempfile::tempdir().unwrap();
        pay(folder.path(), 0, 3).and_then(|_| pay(folder.path(), 4, 9)).unwrap();
        let mut shell = Command::new("sh");
        shell.args(["-ec", script]).env("P", "payout-abababab-4-9").current_dir(&folder);
        assert!(shell.status().unwrap().success(), "{script}");
        pay(folder.path(), from, 20).map_or_else(|it| it.code().to_owned(), |_| "ok".to_owned())
    }

    #[test]
    fn rounds_stay_paid_while_any_trace_of_their_payout_is_left() {
        for script in [
            "rm *",
            "mv $P.csv may.csv; rm $P.json",
            "mkdir test; touch test/payout-cdcdcdcd-0-99.csv",
            "rm .paid-rounds; mkdir -p paid/may; mv $P.* paid/may; ln -s .. paid/loop",
            "rm .paid-rounds; mv $P.csv may.csv; grep -v network_id $P.json >may.json; rm $P.json",
            "rm .paid-rounds $P.csv; : >$P.json; cp $P.json \"Copy of $P (2).json\"",
        ] {
            let codes = [4, 9, 10, 11].map(|from| pay_after(script, from));
            assert_eq!(codes, ["paid_already", "paid_already", "ok", "rounds_skipped"], "{script}");
        }
        assert_eq!(pay_after("rm $P.*; sed -i /$P/d .paid-rounds", 4), "ok");
    }

    #[test]
    fn directory_that_leaves_a_doubt_is_refused() {
        for (script, code) in [
            ("rm .paid-rounds $P.json; mv $P.csv may.csv", "payout_unclear"),
            ("echo payout-abababab-10- >>.paid-rounds", "payout_unclear"),
            ("touch payout-abababab-4-7.csv", "payouts_overlap"),
            ("touch payout-cdcdcdcd-0-1.csv", "other_network"),
        ] {
            assert_eq!(pay_after(script, 10), code, "{script}");
        }
    }

    #[test]
    fn subfolder_does_not_repeat_the_rounds_of_its_directory() {
        let folder = tempfile::tempdir().unwrap();
        pay(folder.path(), 0, 3).unwrap();
        assert!(pay(&folder.path().join("paid"), 3, 5).unwrap_err().has_code("paid_already"));
    }
}
