//! Finds what keeps a node from starting, and says what its owner can do about it.

use std::path::Path;

use hypernode_core::types::network::{Network, Source};
use serde::{Deserialize, Serialize};

use crate::base::exit::Exit;
use crate::base::failure::Failure;
use crate::base::input::config::Layers;
use crate::base::input::secret;
use crate::services::change::last_good::LastGood;
use crate::shell::disk::sign_state_file::{Look, SignStateFile};

/// The part that has to be repaired first. Each repair relies on the parts listed before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Damage {
    Disk,
    Configuration,
    NetworkFile,
    Key,
    Database,
    SignState,
}

/// What a button does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Way {
    LastGood,
    Backup,
    FetchChain,
    Listen,
    Download,
    Retry,
    NewNetwork,
}

impl Damage {
    /// `None` if the failure has another cause, such as a mistyped setting or a port in use.
    pub(super) fn find(config: &Path, layers: &Layers, failure: &Failure) -> Option<Damage> {
        match failure.exit() {
            Exit::Storage => Some(Damage::Disk),
            Exit::Later | Exit::Elsewhere | Exit::Permission | Exit::Usage => None,
            _ if !LastGood::read(config).damaged_files(config).is_empty() => {
                Some(Damage::Configuration)
            }
            _ if is_network_damaged(layers) => Some(Damage::NetworkFile),
            _ if is_key_damaged(layers) => Some(Damage::Key),
            Exit::Damaged if failure.has_code("database") => Some(Damage::Database),
            Exit::Damaged if failure.has_code("sign_state") => Some(Damage::SignState),
            _ => None,
        }
    }

    /// The ways to go on. The one that loses most comes last.
    pub(super) fn ways(self, config: &Path, layers: &Layers) -> Vec<Way> {
        let repair = match self {
            Damage::Disk => Way::Download,
            Damage::Configuration => Way::LastGood,
            Damage::NetworkFile if last_good_network(config, layers).is_some() => Way::LastGood,
            Damage::NetworkFile | Damage::Key => Way::Backup,
            Damage::Database => Way::FetchChain,
            Damage::SignState => Way::Listen,
        };
        let mut ways = vec![repair, Way::Retry];
        if matches!(self, Damage::Key | Damage::Database) && may_be_alone(layers) {
            ways.push(Way::NewNetwork);
        }
        ways
    }

    pub(super) fn describe(self) -> &'static str {
        match self {
            Damage::Disk => {
                "The card is full, has turned read-only, or cannot be read. If switching the board \
                 off and on does not help, write a new card and restore your backup on it."
            }
            Damage::Configuration => "The board's configuration is damaged.",
            Damage::NetworkFile => {
                "The file that describes the board's network is damaged, or is not this board's."
            }
            Damage::Key => {
                "The board's key is damaged or missing. Only a backup can bring it back. Without \
                 one, write a new card and join again. A masternode must then be registered again; \
                 your coins are not on this board, and are safe."
            }
            Damage::Database => {
                "The database with the board's copy of the chain is damaged, or holds a restart of \
                 the network that was voided."
            }
            Damage::SignState => "The board's record of what it has signed is damaged.",
        }
    }
}

impl Way {
    /// The label of the button, and what the owner should know before pressing it.
    pub(super) fn describe(self) -> (&'static str, &'static str) {
        match self {
            Way::LastGood => ("Put the copy back", "The board has a copy from its last start."),
            Way::Backup => ("Repair from the backup", "Only the damaged file is replaced."),
            Way::FetchChain => (
                "Fetch the chain again",
                "The board keeps its key and settings, and gets the chain from the other members. \
                 This works only if the network has another member.",
            ),
            Way::Listen => (
                "Listen, then sign again",
                "The board first finds out what it has signed, which can take half an hour. Make \
                 sure that no other board runs with a copy of this card or its backup.",
            ),
            Way::Download => (
                "Download a backup",
                "It has the board's key and settings, but neither monitors nor a cold key. So use \
                 an earlier backup if you have one.",
            ),
            Way::Retry => ("Try to start again", "This changes nothing."),
            Way::NewNetwork => (
                "Start a new network",
                "This is the last resort for a board that was the only member. You lose all \
                 records, stored values, monitors and their history, and old invitations stop \
                 working. Your password and alert settings stay. A backup holds no chain: it can \
                 bring back your monitors later, but no records.",
            ),
        }
    }
}

/// What the sign state says, if it is intact. It names the node's key and network under a checksum,
/// so it reveals a damaged file that still parses.
pub(super) fn identity(layers: &Layers) -> Option<Look> {
    SignStateFile::look(&layers.sign_state_dir()).ok()
}

/// Whether nothing speaks against this being the node's network.
pub(super) fn fits_node(network: &Network, layers: &Layers) -> bool {
    !network.founders.is_empty() && identity(layers).is_none_or(|it| it.network_id == network.id())
}

pub(super) fn last_good_network(config: &Path, layers: &Layers) -> Option<String> {
    let text = LastGood::read(config).network?;
    fits_node(&Network::parse(&text).ok()?, layers).then_some(text)
}

pub(super) fn is_network_damaged(layers: &Layers) -> bool {
    layers.network_file().is_some() && !layers.network().is_ok_and(|it| fits_node(&it, layers))
}

/// LMDB takes an empty file for a new database, but a node that has voted had a chain.
pub(super) fn is_database_emptied(layers: &Layers) -> bool {
    std::fs::metadata(layers.data_dir().join("chain/data.mdb")).is_ok_and(|it| it.len() == 0)
        && identity(layers).is_some_and(|it| it.state.vote.is_some())
}

pub(super) fn is_key_damaged(layers: &Layers) -> bool {
    let Ok(key) = secret::read(&layers.key()) else { return true };
    identity(layers).is_some_and(|it| it.public_key != key.public())
}

/// Whether this board has founded its network alone. Only the chain says if others have joined.
fn may_be_alone(layers: &Layers) -> bool {
    let from_file = || secret::read(&layers.key()).ok().map(|it| it.public());
    let own = identity(layers).map(|it| it.public_key).or_else(from_file);
    layers.network().is_ok_and(|network| {
        network.source == Source::Members
            && network.founders.iter().all(|it| Some(it.public_key) == own)
    })
}
