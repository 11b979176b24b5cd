//! The command with which holders register, on a coin whose wallet cannot send an operation and
//! data as Bismuth's does. A node only shows it to its owner, and never runs it.
//!
//! The command is not part of the network's id. A network file without the table `[rules]` has it
//! as a comment.
//!
//! A relative of Bitcoin needs no such command if the file names its [`Coin`]. The coin is not part
//! of the id either, and only a file with `[rules]` can name it. The command's place may then hold
//! options that describe the coin's wallet (`coin_profile.rs`).

use super::coin_profile::{CoinProfile, is_options};
use super::trusted::labelled_comments;
use super::{Network, NetworkError};
use crate::types::pow::PowAddress;
use crate::types::pow::coin::Coin;

const LABEL: &str = "Register with";
/// The longest command. People must be able to read it before they run it.
const COMMAND_BYTES_MAX: usize = 200;

impl Coin {
    /// The coin that a network's file names.
    pub fn of(network: &Network) -> Option<&Coin> {
        network.coin.as_ref()
    }

    /// Names the coin of a network, which keeps its id.
    pub fn put_into(self, network: &mut Network) {
        network.coin = Some(self);
    }
}

impl Network {
    /// Whether the owner registers by sending an operation and data, as on Bismuth.
    pub(crate) fn registers_by_operation(&self) -> bool {
        self.register_command.is_none() && self.coin.is_none()
    }

    /// Reads an owner or a reward address that a holder has given, also in the coin's own form.
    pub(crate) fn read_given_address(&self, text: &str) -> Option<PowAddress> {
        self.address_forms.read(text).or_else(|| self.coin.as_ref()?.read(text))
    }

    /// What the coin's amounts are counted in. Some wallets show thousandths of it.
    pub fn unit(&self) -> &str {
        CoinProfile::of(self).unit()
    }

    /// The command that registers a node when `IP:PORT:ADDRESS` is appended, if the file names one.
    pub(crate) fn register_program(&self) -> Option<&str> {
        self.register_command().filter(|text| !is_options(text))
    }

    /// The value of `register_with`: a command, or on one of Bitcoin's relatives a list of options.
    pub fn register_command(&self) -> Option<&str> {
        self.register_command.as_deref()
    }

    /// Sets the command that holders are shown. The network keeps its id.
    pub fn set_register_command(&mut self, command: &str) -> Result<(), NetworkError> {
        if !is_plain(command.trim()) {
            let why =
                format!("expected 1 to {COMMAND_BYTES_MAX} ASCII characters, without # or \"");
            return Err(NetworkError::Value {
                key: self.key_or_label("register_with", LABEL),
                item: None,
                why,
            });
        }
        self.register_command = Some(command.trim().to_owned());
        Ok(())
    }

    /// Takes the command from the comments of a network file. A comment without a valid command is
    /// ignored, since an older file may happen to have a note that begins with the label.
    pub(super) fn read_register_command(&mut self, text: &str) {
        if self.register_command.is_some() {
            return;
        }
        let mut commands = labelled_comments(text, LABEL).map(|(_, command)| command.trim());
        self.register_command = commands.find(|command| is_plain(command)).map(str::to_owned);
    }

    /// The line that `read_register_command` reads.
    pub(super) fn register_command_line(&self) -> String {
        self.register_command().map(|command| format!("# {LABEL}: {command}\n")).unwrap_or_default()
    }
}

fn is_plain(command: &str) -> bool {
    (1..=COMMAND_BYTES_MAX).contains(&command.len())
        && command.bytes().all(|byte| matches!(byte, b' '..=b'~') && !b"#\"".contains(&byte))
}
