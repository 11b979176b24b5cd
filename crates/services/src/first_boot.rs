//! Sets a board up from the file that its owner has put on the card.
//!
//! Most boards never see a screen or a keyboard. Raspberry Pi Imager asks whoever flashes a card
//! for the name of the board, a user, an SSH key and the wifi, and writes the answers to
//! `rpi-preseed.toml` on the boot partition. Every computer can read that partition, so the file
//! can also be written by hand. It has two sections of our own: `[hypernode]` says what network to
//! join, and `[update]` where new versions come from.
//!
//! The board runs this command whenever it starts. If the file is there:
//!
//! 1. `section` turns each section into changes to the system: files to write and commands to run.
//!    A mistake in one section does not stop the others, so with a misspelt time zone the owner can
//!    still log in.
//! 2. `change` applies the changes. Each is safe to repeat, because after a power cut everything
//!    starts again.
//! 3. Applied sections are deleted from the file, since they hold passwords. Wrong ones stay to be
//!    corrected, and `hypernode-board.txt` beside the file says what is wrong.
//!
//! The board is not online yet. So the section `[hypernode]` is saved, and `first-boot --join` uses
//! it later (`join`). Without that section the board waits on its setup page. The page's request
//! (`setup_request`) reaches `first-boot --join` through files (`setup_files`). The file of a
//! public network may also lie on the card (`card_network`).
//!
//! This is part of the program so that it is tested like the rest. cloud-init would add 46
//! packages, `NetworkManager` 29, and Raspberry Pi OS serves only one maker.
//!
//! May import: `new_node`, `update`.

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::{config, file, stored_toml};
use hypernode_cli_support::text::output::print_stderr;
use hypernode_node::disk::directory::folder_of;
use hypernode_node::disk::toml_error;
use hypernode_node::http::login::LoginFile;
use hypernode_node::settings;
use toml::{Table, Value};

use section::{Accounts, ParsedSection, SSHD_CONFIG_FILE, SectionError};

mod card_network;
mod change;
pub mod join;
mod section;
pub(crate) mod setup_files;
pub mod setup_request;
mod ssh_key;
#[cfg(test)]
mod tests;
mod wlan;
mod word_processor;

const FILE_BYTES_MAX: u64 = 64 * 1024;
/// The report for the owner, which is written beside the preseed file.
const REPORT_FILE: &str = "hypernode-board.txt";
/// The unit of the setup page. Only a card has it, so no update makes a card claimable.
const SETUP_UNIT: &str = "/etc/systemd/system/hypernode-setup.service";
/// Where an Imager before 2.0.11 puts the owner's answers, for cloud-init or Raspberry Pi OS.
/// Nothing on our card reads them. The script `light` has this list too.
const OLD_IMAGER_FILES: [&str; 3] = ["user-data", "network-config", "firstrun.sh"];

/// The sections of the file, sorted by what became of them.
#[derive(Debug, Default)]
struct SectionResults {
    applied: Vec<String>,
    /// Sections that only Raspberry Pi OS understands.
    ignored: Vec<String>,
    /// One line for each section with a mistake.
    mistakes: Vec<String>,
    /// The sections with a mistake, as they were written.
    failed_sections: Table,
}

/// Whether a card can be set up on its page, and still has to be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PageState {
    /// This is an older card, or no card.
    Absent,
    WithoutNode,
    WithNode,
}

impl PageState {
    /// Looks at the system under `root`. On a new card this opens the hour in which the first
    /// visitor sets the password. That happens here, before a setup request on the card can make
    /// the node.
    fn open(root: &Path) -> Result<PageState, CommandError> {
        if !file::exists(&below_root(root, SETUP_UNIT))? {
            return Ok(PageState::Absent);
        }
        if file::exists(&below_root(root, config::FILE))? {
            return Ok(PageState::WithNode);
        }
        // The owner's settings matter more, since they may be needed to repair this.
        if let Err(failure) = open_first_claim(&below_root(root, settings::DATA_DIR)) {
            print_stderr(failure.line());
        }
        Ok(PageState::WithoutNode)
    }
}

/// Where an absolute path lies in the system under `root`.
fn below_root(root: &Path, path: &str) -> PathBuf {
    root.join(path.trim_start_matches('/'))
}

/// Gives the first visitor an hour to set the page's password, unless this data directory has a
/// login file already.
pub(crate) fn open_first_claim(data_dir: &Path) -> Result<(), CommandError> {
    let logins = LoginFile::in_dir(data_dir);
    if logins.exists() {
        return Ok(());
    }
    logins.open_claim().map_err(|error| file::write_failure(data_dir, &error))
}

/// The file with the owner's settings for a new board.
pub struct Preseed {
    pub file: PathBuf,
    /// Whether to only look for mistakes, and change nothing.
    pub is_dry_run: bool,
}

impl Preseed {
    /// Applies the file, and writes the report beside it. Returns the mistakes that were found, or
    /// `None` if the board is already set up and there is nothing to do.
    pub fn run(&self) -> Result<Option<Vec<String>>, CommandError> {
        let report = self.file.with_file_name(REPORT_FILE);
        let page =
            if self.is_dry_run { PageState::Absent } else { PageState::open(Path::new("/"))? };

        // A card without a report is new, and its owner has to be told what to do.
        let is_set_up = !self.is_dry_run && file::exists(&report)?;
        let has_file = file::exists(&self.file)?;
        let warnings = self.ignored_file_warnings();
        let network_file = match page {
            PageState::WithoutNode => card_network::find_copied_file(folder_of(&self.file)),
            PageState::Absent | PageState::WithNode => None,
        };
        if is_set_up && !has_file && warnings.is_empty() && network_file.is_none() {
            return Ok(None);
        }

        // A missing file is a mistake only on a new card that cannot ask on a page.
        let is_needed = has_file || (!is_set_up && page == PageState::Absent);
        let mut results = if is_needed { self.apply_file() } else { SectionResults::default() };
        results.mistakes.extend(warnings);

        if !self.is_dry_run {
            let has_taken_some = !results.applied.is_empty() || !results.ignored.is_empty();
            let is_file_used = has_file && (results.mistakes.is_empty() || has_taken_some);

            // A network file that was copied to the card says which network to join. But a choice that
            // the owner has written comes first, even if it has yet to be corrected.
            let may_have_chosen = (has_file && !is_file_used)
                || results.failed_sections.contains_key("hypernode")
                || Path::new(join::PENDING_JOIN_FILE).exists();
            if !may_have_chosen && let Some(name) = network_file {
                match card_network::save_request(&self.file.with_file_name(name)) {
                    Ok(()) => results.applied.push(name.to_owned()),
                    Err(why) => results.mistakes.push(format!("{name}: {why}")),
                }
            }

            let reported = file::replace(&report, self.report(&results, page).as_bytes(), 0o644);
            if is_file_used {
                // The file is needed to redo the setup after a power cut, so it may be deleted only
                // when all changes are on disk.
                rustix::fs::sync();
                self.retain_sections(&results.failed_sections)?;
            }
            // On FAT, renames reach the disk only with a sync.
            rustix::fs::sync();
            reported?;
        }
        Ok(Some(results.mistakes))
    }

    /// Applies the valid sections of the file, or only validates them in a dry run.
    fn apply_file(&self) -> SectionResults {
        match self.sections() {
            Ok(sections) => apply_sections(sections, folder_of(&self.file), !self.is_dry_run),
            // A syntax error may affect any section, so none is applied.
            Err(mistake) => SectionResults { mistakes: vec![mistake], ..SectionResults::default() },
        }
    }

    /// Reports files with settings that this board does not read, so that the owner does not wait
    /// for their effect.
    fn ignored_file_warnings(&self) -> Vec<String> {
        let name = self.file.file_name().unwrap_or_default().to_string_lossy();
        let mut mistakes = Vec::new();
        // The name that Notepad gives the file, and that Windows shows without its ending.
        if self.file.with_extension("toml.txt").exists() {
            mistakes.push(format!("{name}.txt was not read: rename it to {name}"));
        }
        let old_files =
            OLD_IMAGER_FILES.into_iter().filter(|old| self.file.with_file_name(old).exists());
        let old = old_files.collect::<Vec<_>>().join(" and ");
        if !old.is_empty() {
            mistakes.push(format!(
                "An older Raspberry Pi Imager has put your answers into {old}, which this board does not read. Write the card \
                 again with Imager 2.0.11 or later. Or put the answers into {name}, and delete {old}: your passwords may be in there."
            ));
        }
        mistakes
    }

    /// Reads the file, or says in one line why it cannot be read.
    fn sections(&self) -> Result<Table, String> {
        let text =
            stored_toml::read(&self.file, FILE_BYTES_MAX, "file").map_err(
                |failure| match failure.exit() {
                    Exit::Missing => format!(
                        "there is no {}; on a card, rpi-preseed.example.toml shows how to write it",
                        self.file.display()
                    ),
                    Exit::Later | Exit::Permission => failure.message_and_advice(),
                    _ => format!("{}; save it as plain text in UTF-8", failure.message()),
                },
            )?;
        let text = word_processor::repair(&text);
        text.parse().map_err(|error| toml_error::describe(&text, &error))
    }

    /// The text of the report, which the owner reads when he puts the card into his computer.
    fn report(&self, results: &SectionResults, page: PageState) -> String {
        let name = rustix::system::uname().nodename().to_string_lossy().into_owned();
        let file = self.file.file_name().unwrap_or_default().to_string_lossy();
        let of_this_machine = true;
        let accounts = Accounts::new(&Table::new(), of_this_machine);
        let login_user =
            if Path::new(SSHD_CONFIG_FILE).exists() { accounts.login_user() } else { None };

        let mut text = format!("This board is called {name}.\n");
        if page != PageState::Absent {
            text += &format!(
                "\nIts page is at http://{name}.local, from a phone or computer in the same home.\n"
            );
            if page == PageState::WithoutNode {
                text += "Open it within an hour of the board's first start, and set a password.\n";
                if !Path::new(join::PENDING_JOIN_FILE).exists() {
                    text += "The board waits there until you choose a network.\n";
                }
            }
            text += &format!(
                "For a new password, or after that hour, write this into {file}, and start the board again:\n\n\
                 [hypernode]\nreset_password = true\n"
            );
        }

        text += &match login_user {
            Some(login_user) => {
                format!("\nFrom a computer in the same home: ssh {login_user}@{name}.local\n")
            }
            None => format!(
                "\nNobody can log in with SSH yet. For that, write this into {file}, and start the board again:\n\n\
                 [user]\nname = \"anna\"\n\n[ssh]\nauthorized_keys = [\"the line in ~/.ssh/id_ed25519.pub on your computer\"]\n"
            ),
        };

        push_list(&mut text, "Taken in:", &results.applied);
        push_list(&mut text, "Means nothing on this board:", &results.ignored);
        let title = format!("Correct this in {file}, and start the board again:");
        push_list(&mut text, &title, &results.mistakes);
        text
    }

    /// Leaves only these sections in the file.
    fn retain_sections(&self, sections: &Table) -> Result<(), CommandError> {
        let failed = |error: io::Error| {
            file::io_failure("file", format!("{} cannot be deleted", self.file.display()), &error)
        };
        let mut old_file = OpenOptions::new().write(true).open(&self.file).map_err(failed)?;
        let length = old_file.metadata().map_err(failed)?.len();
        if sections.is_empty() {
            std::fs::remove_file(&self.file).map_err(failed)?;
        } else {
            let text =
                format!("# What this board could not take in; {REPORT_FILE} says why.\n{sections}");
            file::replace(&self.file, text.as_bytes(), 0o600)?;
        }
        // A deleted file stays readable on the card until something else takes its place.
        let zeros = vec![0; usize::try_from(length).unwrap_or_default()];
        old_file.write_all(&zeros).and_then(|()| old_file.sync_all()).map_err(failed)
    }
}

/// Appends a list under its title to the report, unless the list is empty.
fn push_list(text: &mut String, title: &str, entries: &[String]) {
    if !entries.is_empty() {
        *text += &format!("\n{title}\n  {}\n", entries.join("\n  "));
    }
}

/// Validates each section, and applies it if `changes_system` is set. Files that a section names
/// are looked for in `folder`.
fn apply_sections(mut sections: Table, folder: &Path, changes_system: bool) -> SectionResults {
    let mut results = SectionResults::default();
    let accounts = Accounts::new(&sections, changes_system);
    // A plain value, which says which version of Imager's format it is. Nothing depends on it.
    sections.remove("config_version");
    let mut sections: Vec<(String, Value)> = sections.into_iter().collect();
    sections.sort_by_key(|(name, _)| section::section_position(name));
    for (name, section) in sections {
        match apply_section(&name, section.clone(), folder, &accounts, changes_system) {
            Ok(ParsedSection::Changes(_)) => results.applied.push(name),
            Ok(ParsedSection::Ignored) => results.ignored.push(name),
            Err(why) => {
                results.mistakes.push(format!("[{name}] {why}"));
                results.failed_sections.insert(name, section);
            }
        }
    }
    results
}

fn apply_section(
    name: &str,
    mut section: Value,
    folder: &Path,
    accounts: &Accounts,
    changes_system: bool,
) -> Result<ParsedSection, SectionError> {
    if name == "hypernode" {
        section = card_network::inline_named_file(section, folder)?;
    }
    let parsed = section::parse(name, section, accounts)?;
    if changes_system && let ParsedSection::Changes(changes) = &parsed {
        for change in changes {
            change.apply()?;
        }
    }
    Ok(parsed)
}
