//! What keeps a node from starting, the ways on, and the words in which its owner is told.

use serde::{Deserialize, Serialize};

use crate::base::failure::Failure;
use crate::shell::disk::repair_note::Repair;

/// Why a node does not start.
pub(super) struct Trouble {
    pub damage: Damage,
    pub failure: Failure,
    /// The buttons. The one that loses most comes last.
    pub ways: Vec<Way>,
    /// Set if the first of the ways loses nothing, and so needs no owner.
    pub repair: Option<Repair>,
}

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
    /// No damage was found, and yet the start fails or dies.
    Unknown,
}

/// What a button does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Way {
    LastGood,
    Keep,
    Backup,
    FetchChain,
    Listen,
    Download,
    Retry,
    SignAlone,
    NewNetwork,
}

impl Trouble {
    /// A trouble for which the page offers these ways, and to try again.
    pub(super) fn new(
        damage: Damage,
        failure: Failure,
        ways: impl IntoIterator<Item = (Way, bool)>,
    ) -> Trouble {
        let offered = ways.into_iter().filter(|(_, is_offered)| *is_offered).map(|(way, _)| way);
        let mut ways = Vec::from_iter(offered);
        let harmless = ways.iter().take_while(|it| !it.loses_records()).count();
        ways.insert(harmless, Way::Retry);
        Trouble { damage, failure, ways, repair: None }
    }

    pub(super) fn repaired_if(self, loses_nothing: bool, repair: Repair) -> Trouble {
        Trouble { repair: loses_nothing.then_some(repair), ..self }
    }

    pub(super) fn describe(&self) -> &'static str {
        match self.damage {
            Damage::Disk => {
                "The card is full, has turned read-only, or cannot be read. If switching the board \
                 off and on does not help, write a new card and restore your backup on it."
            }
            Damage::Configuration => {
                "The board's configuration is damaged, has lost a part, or has a mistake."
            }
            Damage::NetworkFile => {
                "The file that describes the board's network is damaged, or is not this board's."
            }
            Damage::Key if self.ways.contains(&Way::LastGood) => {
                "The board's key is damaged, missing or replaced. The board has a copy. Put it back \
                 only if no other board runs with this key."
            }
            Damage::Key => {
                "The board's key is damaged or missing. Only a backup can bring it back. Without \
                 one, write a new card and join again. On a coin's network you must then register \
                 again; your coins are not on this board, and are safe."
            }
            Damage::Database => {
                "The board's database, with its copy of the chain, is damaged or cannot be used."
            }
            Damage::SignState if self.ways.contains(&Way::Listen) => {
                "The board's record of what it has signed is damaged."
            }
            Damage::SignState => {
                "The board's record of what it has signed is damaged, or does not fit its chain. \
                 The newest records may be lost, and there is no other member that could have them."
            }
            Damage::Unknown => {
                "The program on the board cannot start, and has found no damaged file. It keeps \
                 trying. If that does not help, the details may say why."
            }
        }
    }
}

impl Way {
    /// Whether the owner gives up records, which a token alone may not do.
    pub(super) fn loses_records(self) -> bool {
        matches!(self, Way::SignAlone | Way::NewNetwork)
    }

    /// The label of the button, and what the owner should know before pressing it.
    pub(super) fn describe(self) -> (&'static str, &'static str) {
        match self {
            Way::LastGood => (
                "Put the copy back",
                "The board has a copy from its last start. Later changes are undone, and the changed file is kept in the folder sign/old.",
            ),
            Way::Keep => (
                "Keep it as it is",
                "Choose this only if somebody has removed that part on purpose.",
            ),
            Way::Backup => ("Repair from the backup", "Only the damaged file is replaced."),
            Way::FetchChain => (
                "Fetch the chain again",
                "The board keeps its key and settings, and gets the chain from the other members. \
                 This works only if the network has another member.",
            ),
            Way::Listen => (
                "Listen, then sign again",
                "The board first finds out what it has signed. That can take half an hour among \
                 friends, and takes up to three rounds on a coin's network, usually three or six \
                 hours. Its page then shows the time. Make sure that no other board runs with a copy of this card or its backup.",
            ),
            Way::Download => (
                "Download a backup",
                "It has the board's key and settings, but neither monitors nor a cold key. So use \
                 an earlier backup if you have one.",
            ),
            Way::Retry => ("Try to start again", "This changes nothing."),
            Way::SignAlone => (
                "Go on with what is left",
                "Records from the last minutes before the damage may be gone, and others may take \
                 their place. Proofs and archives from those minutes then contradict this board. \
                 Older records stay. The board may need half an hour until it seals again.",
            ),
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
