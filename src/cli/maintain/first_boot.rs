//! `first-boot`: sets a board up from the file that its owner has put on the card.
//!
//! Most boards never see a screen or a keyboard. Raspberry Pi Imager asks whoever flashes a card for the name of the board, a user, an
//! SSH key and the wifi, and writes the answers to `rpi-preseed.toml` on the boot partition. Every computer can read that partition, so
//! the file can also be written by hand. It has two sections of our own: `[hypernode]` says what network to join, and `[update]` where
//! new versions come from.
//!
//! The board runs this command whenever it starts. If the file is there:
//!
//! 1. `section` turns each section into changes to the system: files to write and commands to run. A mistake in one section does not
//!    keep the others from being taken in: with a misspelt time zone the owner can still log in.
//! 2. `change` makes the changes. Each can be made again, because the power may go at any moment, and then all of this begins anew.
//! 3. What was taken in is deleted from the file, since it holds passwords. What was wrong stays there to be corrected, and
//!    `hypernode-board.txt` beside it says what is wrong.
//!
//! The board is not online yet. So the section `[hypernode]` is put aside, and `first-boot --join` uses it later (`join`).

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use argh::{ArgsInfo, FromArgs};
use toml::{Table, Value};

use crate::cli::exit::Exit;
use crate::cli::failure::{Failure, Outcome};
use crate::cli::input::{file, toml_text};
use crate::cli::text::output::{Output, note};
use section::{Accounts, Meaning, SSH_FILE};

mod change;
mod join;
mod section;
mod ssh_key;
#[cfg(test)]
mod tests;
mod wlan;

/// The file that Raspberry Pi Imager writes.
const FILE: &str = "/boot/firmware/rpi-preseed.toml";
const FILE_MAX: u64 = 64 * 1024;
/// Beside it, for the owner.
const REPORT: &str = "hypernode-board.txt";
/// Where an Imager before 2.0.11 puts the owner's answers, for cloud-init or Raspberry Pi OS. Nothing on our card reads them. The script
/// `light` has this list too.
const OLD_FILES: [&str; 3] = ["user-data", "network-config", "firstrun.sh"];

/// Set a board up from the file that Raspberry Pi Imager writes on a card: name, user, SSH key, wifi, and the network to join.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "first-boot")]
pub struct FirstBoot {
    /// the file; /boot/firmware/rpi-preseed.toml by default
    #[argh(option, default = "FILE.into()")]
    pub file: PathBuf,

    /// only say what is wrong with the file, on any machine
    #[argh(switch)]
    pub check: bool,

    /// join or make the network that the file has named; the board has to be online
    #[argh(switch)]
    pub join: bool,
}

/// The sections of the file, sorted by what became of them.
#[derive(Debug, Default)]
struct Taken {
    done: Vec<String>,
    /// Those that mean something elsewhere, and nothing on our card.
    ignored: Vec<String>,
    /// One line for each section with a mistake.
    mistakes: Vec<String>,
    /// The sections with a mistake, as they were written.
    left: Table,
}

impl FirstBoot {
    /// Takes the file in, or only looks at it.
    pub fn run(self, out: &mut Output) -> Outcome {
        if self.join {
            return join::run(&self.file, out);
        }
        let report = self.file.with_file_name(REPORT);
        // A card without a report is new, and its owner has to be told that the file is missing.
        let is_set_up = !self.check && file::is_there(&report)?;
        let is_done = is_set_up && !file::is_there(&self.file)?;
        let unread = self.unread_files();
        if is_done && unread.is_empty() {
            note(format_args!("there is no {}, so there is nothing to do", self.file.display()));
            return Ok(Exit::Done);
        }
        let mut taken = if is_done { Taken::default() } else { self.take_file() };
        taken.mistakes.extend(unread);
        if !self.check {
            let reported = file::replace(&report, self.report(&taken).as_bytes(), 0o644);
            if taken.mistakes.is_empty() || !taken.done.is_empty() || !taken.ignored.is_empty() {
                // After a power cut the file sets the board up again. So it may go only when all changes are on disk.
                rustix::fs::sync();
                self.keep(&taken.left)?;
            }
            // FAT writes the new names only then.
            rustix::fs::sync();
            reported?;
        }
        taken.mistakes.iter().try_for_each(|mistake| out.line(mistake))?;
        if taken.mistakes.is_empty() {
            out.line(if self.check { "The file is right." } else { "The board is set up." })?;
            return Ok(Exit::Done);
        }
        let message = format!("not all of {} is right", self.file.display());
        let action = "correct it, and start the board again";
        Err(Failure::new(Exit::Configuration, "first_boot", message).action(action))
    }

    /// Takes in what can be taken in, or only looks for mistakes.
    fn take_file(&self) -> Taken {
        match self.sections() {
            Ok(sections) => take_in(sections, !self.check),
            // Nobody can say how far the mistake reaches, so nothing is taken in.
            Err(mistake) => Taken { mistakes: vec![mistake], ..Taken::default() },
        }
    }

    /// The mistakes of having put settings into other files, where the owner would wait for their effect in vain.
    fn unread_files(&self) -> Vec<String> {
        let name = self.file.file_name().unwrap_or_default().to_string_lossy();
        let mut mistakes = Vec::new();
        // The name that Notepad gives the file, and that Windows shows without its ending.
        if self.file.with_extension("toml.txt").exists() {
            mistakes.push(format!("{name}.txt was not read: rename it to {name}"));
        }
        let is_there = |old: &&str| self.file.with_file_name(old).exists();
        let old = OLD_FILES.into_iter().filter(is_there).collect::<Vec<_>>().join(" and ");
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
            toml_text::read(&self.file, FILE_MAX, "file").map_err(|failure| {
                match failure.exit() {
                    Exit::Missing => format!(
                        "there is no {}; on a card, rpi-preseed.example.toml shows how to write it",
                        self.file.display()
                    ),
                    _ => format!("{}; save it as plain text in UTF-8", failure.message()),
                }
            })?;
        let text = toml_text::repaired(&text);
        text.parse().map_err(|error| toml_text::describe(&text, &error))
    }

    /// The text of the report, which the owner reads when he puts the card into his computer.
    fn report(&self, taken: &Taken) -> String {
        let name = rustix::system::uname().nodename().to_string_lossy().into_owned();
        let file = self.file.file_name().unwrap_or_default().to_string_lossy();
        let accounts = Accounts::new(&Table::new(), true);
        let person = accounts.person().filter(|_| Path::new(SSH_FILE).exists());
        let mut text = match person {
            Some(person) => format!(
                "This board is called {name}. From a computer in the same home: ssh {person}@{name}.local\n"
            ),
            None => format!(
                "This board is called {name}. Nobody can log in yet. Write this into {file}, and start the board again:\n\n\
                 [user]\nname = \"anna\"\n\n[ssh]\nauthorized_keys = [\"the line in ~/.ssh/id_ed25519.pub on your computer\"]\n"
            ),
        };
        let mut list = |title: &str, names: &[String]| {
            if !names.is_empty() {
                text += &format!("\n{title}\n  {}\n", names.join("\n  "));
            }
        };
        list("Taken in:", &taken.done);
        list("Means nothing on this board:", &taken.ignored);
        list(&format!("Correct this in {file}, and start the board again:"), &taken.mistakes);
        text
    }

    /// Leaves only these sections in the file.
    fn keep(&self, sections: &Table) -> Result<(), Failure> {
        let failed = |error: io::Error| {
            file::refused("file", format!("{} cannot be deleted", self.file.display()), &error)
        };
        let mut before = OpenOptions::new().write(true).open(&self.file).map_err(failed)?;
        let length = before.metadata().map_err(failed)?.len();
        if sections.is_empty() {
            std::fs::remove_file(&self.file).map_err(failed)?;
        } else {
            let text =
                format!("# What this board could not take in; {REPORT} says why.\n{sections}");
            file::replace(&self.file, text.as_bytes(), 0o600)?;
        }
        // A deleted file stays readable on the card until something else takes its place.
        let zeros = vec![0; usize::try_from(length).unwrap_or_default()];
        before.write_all(&zeros).and_then(|()| before.sync_all()).map_err(failed)
    }
}

/// Takes in one section after the other, or only looks for mistakes.
fn take_in(mut sections: Table, changes_system: bool) -> Taken {
    let mut taken = Taken::default();
    let accounts = Accounts::new(&sections, changes_system);
    // A plain value, which says which version of Imager's format it is. Nothing depends on it.
    sections.remove("config_version");
    let mut sections: Vec<(String, Value)> = sections.into_iter().collect();
    sections.sort_by_key(|(name, _)| section::order(name));
    for (name, section) in sections {
        let outcome = section::meaning(&name, section.clone(), &accounts).and_then(|meaning| {
            if let (Meaning::Changes(changes), true) = (&meaning, changes_system) {
                changes.iter().try_for_each(change::Change::make)?;
            }
            Ok(meaning)
        });
        match outcome {
            Ok(Meaning::Changes(_)) => taken.done.push(name),
            Ok(Meaning::Nothing) => taken.ignored.push(name),
            Err(why) => {
                taken.mistakes.push(format!("[{name}] {why}"));
                taken.left.insert(name, section);
            }
        }
    }
    taken
}
