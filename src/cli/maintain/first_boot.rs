//! `first-boot`: the arguments and output of `services::first_boot`.

use std::path::PathBuf;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_services::first_boot::{Preseed, join};

/// The file that Raspberry Pi Imager writes.
const PRESEED_PATH: &str = "/boot/firmware/rpi-preseed.toml";

/// Set a board up from the file that Raspberry Pi Imager writes on a card: name, user, SSH key,
/// wifi, and the network to join.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "first-boot")]
pub(crate) struct FirstBoot {
    /// the file; /boot/firmware/rpi-preseed.toml by default
    #[argh(option, default = "PRESEED_PATH.into()")]
    pub file: PathBuf,

    /// only say what is wrong with the file, on any machine
    #[argh(switch)]
    pub check: bool,

    /// join or make the network that the file has named; the board has to be online
    #[argh(switch)]
    pub join: bool,
}

impl FirstBoot {
    pub(crate) fn run(self, out: &mut Output) -> CommandResult {
        if self.join && self.check {
            return Err(CommandError::usage("--check and --join exclude each other"));
        }
        if self.join {
            return join::run(&self.file, |text| out.text(text));
        }

        let preseed = Preseed { file: self.file.clone(), is_dry_run: self.check };
        let Some(mistakes) = preseed.run()? else {
            print_stderr(format_args!(
                "there is no {}, so there is nothing to do",
                self.file.display()
            ));
            return Ok(Exit::Done);
        };

        for mistake in &mistakes {
            out.line(mistake)?;
        }
        if mistakes.is_empty() {
            out.line(if self.check { "The file is right." } else { "The board is set up." })?;
            return Ok(Exit::Done);
        }
        let message = format!("not all of {} is right", self.file.display());
        let action = "correct it, and start the board again";
        Err(CommandError::new(Exit::Configuration, "first_boot", message).action(action))
    }
}
