//! What the owner of a new board wants: to join a network, or to make one. It comes from the
//! section `[hypernode]` on the card, or from the setup page.

use hypernode_cli_support::input::join_target::JoinTarget;
use hypernode_cli_support::input::{host_name, network_file};
use hypernode_core::types::contact::Contact;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::name::Name;
use hypernode_core::types::network::is_name;
use hypernode_core::types::toml_size;
use hypernode_node::disk::backup_file::Backup;
use hypernode_node::disk::restore_file::RestoreMethod;
use hypernode_node::settings::contact::parse_contact;
use hypernode_node::settings::saved::SavedSettings;
use serde::{Deserialize, Serialize};

/// The largest request in bytes, as TOML or JSON. It may hold a network file with its quotes
/// escaped.
pub const WISH_BYTES_MAX: u64 = 2 * network_file::FILE_BYTES_MAX;

/// The network that a board is to join or make, as its owner has typed it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SetupRequest {
    /// An invitation or a join line with any text around it, or the text of a network file.
    pub join: Option<String>,
    /// The name of a network to make.
    pub network: Option<String>,
    /// The board's name as a member. A public network does not use it.
    pub name: Option<String>,
    /// Where alerts for the owner are sent.
    pub contact: Option<String>,
    /// Whether the new network does without a time server.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub local_clock: bool,
    /// Whether the members may find each other through a mailbox. `None` if nobody was asked.
    pub mailbox: Option<bool>,
    /// The time zone of the owner's browser.
    pub time_zone: Option<String>,
    /// The decrypted contents of a backup file. The node gets its settings and monitors, and also
    /// its key, unless `network` or `cold_key` is given.
    pub backup: Option<String>,
    /// Whether the page has another password than that backup file.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_other_password: bool,
    /// The text of a cold key's file, with which a new key takes the member's place.
    pub cold_key: Option<String>,
    /// Where a member is today, for a board that returns to its network, or joins a public one.
    pub peer: Option<String>,
}

/// Why a request is refused.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}{why}", .key.map(|key| format!("{key}: ")).unwrap_or_default())]
pub(crate) struct ValidationError {
    /// The key whose value is wrong; `None` if the keys do not go together.
    pub key: Option<&'static str>,
    pub why: String,
}

impl SetupRequest {
    /// Checks every value. In the result `join` is a bare invitation, or a network file.
    pub(crate) fn validated(mut self) -> Result<SetupRequest, ValidationError> {
        match (&self.join, &self.network) {
            (Some(_), Some(_)) => {
                return Err(ValidationError::new(None, "has either join or network, not both"));
            }
            (None, None) if self.returning().is_some() => {}
            (None, None) => {
                return Err(ValidationError::new(
                    None,
                    "needs join = \"INVITATION\", or a public network's line there",
                ));
            }
            (Some(_), None) if self.local_clock => {
                return Err(ValidationError::new(
                    Some("local_clock"),
                    "only a new network can choose its clock",
                ));
            }
            (Some(text), None) => {
                let target = JoinTarget::parse(text).map_err(|failure| {
                    ValidationError::new(Some("join"), &failure.message_and_advice())
                })?;
                if matches!(target, JoinTarget::Public(_)) {
                    self.name = None;
                }
                self.join = Some(target.to_text());
            }
            (None, Some(network)) if !is_name(network) => {
                // The value is not shown, because it may be an invitation.
                let why = "has to be a short name of letters, digits and dashes; an invitation \
                           or a network file belongs after join =";
                return Err(ValidationError::new(Some("network"), why));
            }
            (None, Some(_)) => {}
        }

        self.name().map_err(|why| ValidationError::new(Some("name"), &why))?;
        self.contact().map_err(|why| ValidationError::new(Some("contact"), &why))?;
        if self.backup.is_some() && self.backup().is_none() {
            return Err(ValidationError::new(
                Some("backup"),
                "choose the backup file on the board's page",
            ));
        }

        if let Some(typed) = &self.peer {
            let peer =
                HostPort::typed(typed).map_err(|why| ValidationError::new(Some("peer"), &why))?;
            self.peer = Some(peer.to_string());
        }
        Ok(self)
    }

    /// The text of the file in which a request waits.
    pub(crate) fn to_toml(&self) -> String {
        toml::to_string(self).expect("it is plain data")
    }

    /// Reads and validates the text that [`SetupRequest::to_toml`] has written.
    pub(crate) fn from_toml(text: &str) -> Option<SetupRequest> {
        toml_size::check(text).ok()?;
        toml::from_str::<SetupRequest>(text).ok()?.validated().ok()
    }

    fn name(&self) -> Result<Option<Name>, String> {
        self.name.as_deref().map(host_name::parse_name).transpose()
    }

    pub(super) fn contact(&self) -> Result<Option<Contact>, String> {
        let text = self.contact.as_deref().unwrap_or_default().trim();
        if text.is_empty() {
            return Ok(None);
        }
        parse_contact(text).map(Some)
    }

    pub(super) fn backup(&self) -> Option<Backup> {
        Backup::from_json(self.backup.as_deref()?.as_bytes())
    }

    /// If the board returns to a network, this is the method and the input of `join --restore`.
    pub(super) fn returning(&self) -> Option<(RestoreMethod, &str)> {
        if self.join.is_some() || self.network.is_some() {
            return None;
        }
        match (&self.cold_key, &self.backup) {
            (Some(cold_key), _) => Some((RestoreMethod::ByColdKey, cold_key.as_str())),
            (None, Some(backup)) => Some((RestoreMethod::WithSameKey, backup.as_str())),
            (None, None) => None,
        }
    }

    /// The settings with which the node begins.
    pub(super) fn settings(&self) -> SavedSettings {
        let old = self.backup().map(|backup| backup.settings).unwrap_or_default();
        let mailbox = self.mailbox.map(|is_on| if is_on { "on" } else { "off" }.to_owned());
        SavedSettings {
            contact: self.contact().ok().flatten().or(old.contact),
            mailbox: mailbox.or(old.mailbox),
            time_zone: self.time_zone.clone().or(old.time_zone),
            ..old
        }
    }

    /// The arguments and standard input of the command that joins or creates the network. The
    /// invitation goes into the input, since all users can see arguments.
    pub(super) fn command_args_and_stdin(&self) -> (Vec<String>, &str) {
        if let Some((method, input)) = self.returning() {
            let method = match method {
                RestoreMethod::ByColdKey => "cold-key",
                RestoreMethod::WithSameKey => "key",
            };
            let peer = self.peer.iter().flat_map(|peer| ["--peer", peer]);
            let words = ["join", "--restore", method].into_iter().chain(peer);
            return (words.map(str::to_owned).collect(), input);
        }

        let (mut words, name_option, input) = match (&self.join, &self.network) {
            (Some(invitation), _) => (vec!["join"], "--name", invitation.as_str()),
            (None, network) => {
                let name = network.as_deref().unwrap_or_default();
                (vec!["network", "new", "--for", "friends", "--name", name], "--as", "")
            }
        };
        if self.local_clock {
            words.extend(["--clock", "local"]);
        }
        if let Some(peer) = self.peer.as_deref()
            && matches!(JoinTarget::parse(input), Ok(JoinTarget::Public(_)))
        {
            words.extend(["--peer", peer]);
        }
        let mut words: Vec<String> = words.into_iter().map(str::to_owned).collect();
        if let Ok(Some(name)) = self.name() {
            words.extend([name_option.to_owned(), name.to_string()]);
        }
        (words, input)
    }
}

impl ValidationError {
    fn new(key: Option<&'static str>, why: &str) -> ValidationError {
        ValidationError { key, why: why.to_owned() }
    }

    /// The code under which a page's request is refused.
    pub(crate) fn code(&self) -> &'static str {
        match self.key {
            Some("join") => "bad_invitation",
            Some("network") => "bad_network",
            Some("name") => "bad_name",
            _ => "bad_wish",
        }
    }
}
