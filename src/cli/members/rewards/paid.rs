//! Finds out which rounds a directory of payouts has paid.
//!
//! People tidy such a directory: they rename files, sort them into folders, move them to the
//! wallet's machine, or delete them. If the files alone said what is paid, each of these would pay
//! rounds again. So the directory also has a *record*, a hidden file with one line for each payout.
//!
//! Early payouts have no record, and a record can be lost. So any trace of a payout counts, in
//! all subfolders: a line of a record, the name of a file, or the content of a `.json` file. Coins
//! cannot be called back, so a trace that cannot be read is an error.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::file;
use hypernode_cli_support::text::output::escape_path;
use hypernode_core::types::clock::Round;
use hypernode_rewards::payout::ID_DIGITS;
use serde::Deserialize;

/// The file name of the record. It is hidden, so that `mv *` and `rm *` leave it in place.
pub(super) const RECORD_NAME: &str = ".paid-rounds";
const RECORD_HEAD: &str = "# These payouts count as paid, wherever their files are.\n\
    # To redo the last one, which you have not sent, delete its line and its two files.\n";
/// A payout for a full registry is far smaller.
pub(super) const FILE_BYTES_MAX: u64 = 16 << 20;
/// A directory with more entries is not one of payouts, and would take long to search.
const ENTRIES_MAX: usize = 200_000;

/// The rounds of one payout. Payouts are ordered by their last round.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Payout {
    pub to: Round,
    pub from: Round,
    /// The start of the network's id. A renamed file of release 0.4.0 does not tell it.
    pub network: Option<String>,
}

/// The payouts of a directory, each with the path of a file that shows it. The path is that of a
/// record only if the payout's own files are gone.
pub(super) type Payouts = BTreeMap<Payout, PathBuf>;

/// A payout, and the file that shows it.
struct Trace {
    payout: Payout,
    path: PathBuf,
}

/// All that a directory and its subfolders say about payouts.
#[derive(Default)]
struct Traces {
    in_records: Vec<Trace>,
    /// Those in the name or the content of a file.
    in_files: Vec<Trace>,
    /// The files that look like a payout, but do not tell its rounds.
    unclear_files: Vec<PathBuf>,
}

/// What a payout's `.json` file says about its rounds.
#[derive(Deserialize)]
struct Details {
    from: Round,
    to: Round,
    network_id: Option<String>,
    /// Only the saved output of a command has this.
    schema: Option<String>,
    file: Option<String>,
}

/// What a file's content has to do with payouts.
enum Content {
    Unrelated,
    Payout(Payout),
    /// It is a file for the wallet, or a damaged `.json` file.
    RoundsUnknown,
}

impl Payout {
    /// Reads `payout-ID-FROM-TO`. People may add words such as `paid` around it.
    fn parse(name: &str) -> Option<Payout> {
        name.to_ascii_lowercase().split("payout-").skip(1).find_map(Payout::parse_after_prefix)
    }

    /// Reads `ID-FROM-TO`, and ignores what follows.
    fn parse_after_prefix(text: &str) -> Option<Payout> {
        let (id, rounds) = text.split_once('-')?;
        if id.len() != ID_DIGITS || !id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return None;
        }

        let (from, rest) = rounds.split_once('-')?;
        let to = rest.split(|character: char| !character.is_ascii_digit()).next()?;
        let from = Round(from.parse().ok()?);
        let to = Round(to.parse().ok()?);
        if from > to {
            return None;
        }
        Some(Payout { to, from, network: Some(id.to_owned()) })
    }

    /// Whether both payouts name their network, and these differ.
    fn is_of_other_network(&self, other: &Payout) -> bool {
        self.network.is_some() && other.network.is_some() && self.network != other.network
    }
}

impl fmt::Display for Payout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let network = self.network.as_deref().unwrap_or("ID");
        write!(f, "payout-{network}-{}-{}", self.from, self.to)
    }
}

impl Trace {
    fn is_directly_in(&self, directory: &Path) -> bool {
        self.path.parent() == Some(directory)
    }
}

impl Traces {
    fn read(directory: &Path) -> Result<Traces, CommandError> {
        let mut traces = Traces::default();
        for path in list_entries(directory)? {
            if path.ends_with(RECORD_NAME) {
                for payout in read_record(&path)? {
                    traces.in_records.push(Trace { payout, path: path.clone() });
                }
            } else {
                traces.read_file(path)?;
            }
        }
        Ok(traces)
    }

    fn read_file(&mut self, path: PathBuf) -> Result<(), CommandError> {
        let name = path.file_name().unwrap_or_default().to_string_lossy().to_ascii_lowercase();
        let named = Payout::parse(&name);
        if let Some(payout) = &named {
            self.in_files.push(Trace { payout: payout.clone(), path: path.clone() });
        }

        match read_content(&path, &name)? {
            Content::Payout(mut payout) => {
                if payout.network.is_none() {
                    payout.network = named.and_then(|named| named.network);
                }
                self.in_files.push(Trace { payout, path });
            }
            Content::RoundsUnknown if named.is_none() => self.unclear_files.push(path),
            Content::RoundsUnknown | Content::Unrelated => {}
        }
        Ok(())
    }

    /// An unclear file is harmless if the directory has a record, or if the other file of its pair
    /// tells the rounds. Otherwise its rounds might be paid again.
    fn check_unclear_files(&self, directory: &Path) -> Result<(), CommandError> {
        let has_record = self.in_records.iter().any(|trace| trace.is_directly_in(directory));
        if has_record {
            return Ok(());
        }

        for path in &self.unclear_files {
            let has_pair =
                self.in_files.iter().any(|trace| trace.path.file_stem() == path.file_stem());
            if !has_pair {
                let shown = escape_path(path);
                let message = format!("{shown} looks like a payout, but does not tell its rounds");
                return Err(CommandError::new(Exit::Failed, "payout_unclear", message).action(
                    "give it its name back, payout-ID-FROM-TO; if it is no payout, move it out of \
                     the directory",
                ));
            }
        }
        Ok(())
    }

    /// A subfolder may hold the payouts of another network, which do not count. Those at the top
    /// tell which network is ours.
    fn into_own_payouts(self, directory: &Path) -> Payouts {
        // The files come last, so that a payout's own file replaces the record as its path.
        let mut traces = self.in_records;
        traces.extend(self.in_files);

        let own_network = traces
            .iter()
            .filter(|trace| trace.is_directly_in(directory))
            .find_map(|trace| trace.payout.network.clone());

        let mut payouts = Payouts::new();
        for trace in traces {
            let is_foreign = match (&own_network, &trace.payout.network) {
                (Some(own), Some(network)) => own != network,
                (None, _) | (_, None) => false,
            };
            if trace.is_directly_in(directory) || !is_foreign {
                payouts.insert(trace.payout, trace.path);
            }
        }
        payouts
    }
}

/// Finds all payouts of a directory.
pub(super) fn find(directory: &Path) -> Result<Payouts, CommandError> {
    let traces = Traces::read(directory)?;
    traces.check_unclear_files(directory)?;

    let payouts = traces.into_own_payouts(directory);
    check_overlap(&payouts)?;
    Ok(payouts)
}

/// Reads the payouts in a record.
pub(super) fn read_record(path: &Path) -> Result<Vec<Payout>, CommandError> {
    let text = file::read_stored(path, FILE_BYTES_MAX, "the record of payouts")?;
    let text = text.replace("\r\n", "\n");
    let mut payouts = Vec::new();
    for (number, line) in (1..).zip(text.split(['\n', '\r'])) {
        for word in line.split('#').next().unwrap_or_default().split_whitespace() {
            if let Some(payout) = Payout::parse(word)
                && payout.to_string().eq_ignore_ascii_case(word)
            {
                payouts.push(payout);
            } else {
                let message =
                    format!("line {number} of {} is not payout-ID-FROM-TO", escape_path(path));
                return Err(CommandError::new(Exit::Failed, "payout_unclear", message).action(
                    "correct it, or take the file from your backup; a note begins with #",
                ));
            }
        }
    }
    Ok(payouts)
}

/// Replaces the record of a directory with the earlier payouts and a new one.
pub(super) fn write_record(
    directory: &Path,
    earlier: &Payouts,
    new: &Payout,
) -> Result<(), CommandError> {
    let mut lines = Vec::new();
    for payout in earlier.keys().chain([new]) {
        lines.push(format!("{}\n", Payout { network: new.network.clone(), ..*payout }));
    }
    lines.dedup();
    let text = RECORD_HEAD.to_owned() + &lines.concat();
    file::replace(&directory.join(RECORD_NAME), text.as_bytes(), 0o644)
}

/// Fails if the newest payout overlaps one that ends earlier. One of the two may never have been
/// sent, so nobody can tell where the next one begins.
fn check_overlap(payouts: &Payouts) -> Result<(), CommandError> {
    let Some((newest, path)) = payouts.last_key_value() else { return Ok(()) };
    let overlapping = payouts.iter().find(|(other, _)| {
        (newest.from..newest.to).contains(&other.to) && !other.is_of_other_network(newest)
    });
    let Some((other, other_path)) = overlapping else { return Ok(()) };

    let path = escape_path(path);
    let other_path = escape_path(other_path);
    let message = format!(
        "two payouts cover round {}: one ends there ({other_path}), and one with round {} ({path})",
        other.to, newest.to
    );
    Err(CommandError::new(Exit::Failed, "payouts_overlap", message).action(format!(
        "take the one that you have not sent out of the directory and of {RECORD_NAME}; if you \
         have sent both, take out the first"
    )))
}

/// All files and folders below a directory. Hidden folders, such as a wastebasket, are skipped.
fn list_entries(directory: &Path) -> Result<BTreeSet<PathBuf>, CommandError> {
    let mut entries = BTreeSet::new();
    let mut visited = BTreeSet::new();
    let mut folders = vec![directory.to_owned()];
    while let Some(folder) = folders.pop() {
        // Symbolic links can form a loop.
        let real_path =
            fs::canonicalize(&folder).map_err(|error| cannot_search(&folder, &error))?;
        if !visited.insert(real_path) {
            continue;
        }

        for entry in fs::read_dir(&folder).map_err(|error| cannot_search(&folder, &error))? {
            let name = entry.map_err(|error| cannot_search(&folder, &error))?.file_name();
            let path = folder.join(&name);
            if path.is_dir() && !name.as_encoded_bytes().starts_with(b".") && name != "lost+found" {
                folders.push(path.clone());
            }
            entries.insert(path);
            if entries.len() > ENTRIES_MAX {
                let message = format!("{} has too many files to search", escape_path(directory));
                return Err(CommandError::new(Exit::Failed, "directory", message).action(format!(
                    "move the payouts and {RECORD_NAME} to a directory of their own"
                )));
            }
        }
    }
    Ok(entries)
}

fn cannot_search(folder: &Path, error: &io::Error) -> CommandError {
    let message = format!("{} cannot be searched for payouts", escape_path(folder));
    file::io_failure("directory", message, error)
}

/// Looks into a file that may belong to a payout, since its name may have been changed.
fn read_content(path: &Path, name: &str) -> Result<Content, CommandError> {
    let is_small_file = fs::metadata(path)
        .is_ok_and(|metadata| metadata.is_file() && metadata.len() <= FILE_BYTES_MAX);
    let has_payout_name = [".json", ".csv", ".txt", "paid"].iter().any(|mark| name.contains(mark));
    if !is_small_file || !has_payout_name {
        return Ok(Content::Unrelated);
    }

    let text = file::read_stored(path, FILE_BYTES_MAX, "the file")?.to_ascii_lowercase();
    // The output of `rewards --csv` is no payout.
    if !text.contains("reward_address") || text.starts_with("name,address,") {
        return Ok(Content::Unrelated);
    }

    Ok(match serde_json::from_str(&text) {
        Ok(Details { schema: Some(_), file: None, .. }) => Content::Unrelated,
        Ok(Details { from, to, network_id, .. }) if from <= to => {
            let network = network_id.map(|id| id.chars().take(ID_DIGITS).collect());
            Content::Payout(Payout { to, from, network })
        }
        Ok(_) | Err(_) => Content::RoundsUnknown,
    })
}
