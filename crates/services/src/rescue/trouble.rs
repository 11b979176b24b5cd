//! What keeps a node from starting, the possible repairs, and the words in which its owner is told.

use serde::{Deserialize, Serialize};

/// Why a node does not start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Diagnosis {
    /// The part that the buttons repair.
    pub part: DamagedPart,
    pub cause: Cause,
    /// Whether the disk has to work before that part can be repaired.
    pub is_disk_at_fault: bool,
    /// The buttons. The one that loses most comes last.
    pub ways: Vec<RepairAction>,
}

/// What was found. The error for the log and the page's details is made from it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Cause {
    /// What the review of the configuration files has found.
    Configuration,
    NetworkFileDamaged,
    NetworkFileUnusable,
    NetworkFileCut,
    OtherNetwork,
    KeyUnusable,
    KeyExposed,
    OtherKey,
    DatabaseGone,
    DatabaseDamaged,
    /// The database is intact, but the node that ran with it could not go on.
    RepairRequested,
    /// The same on a lone board.
    SealsLost,
    SignStateLost,
    /// The key waits for other members, and the board knows of none.
    NobodyToAsk,
    KeyElsewhere,
    DiedTwice,
    CheckFailed,
    StartFailed,
    /// The machine had no memory or descriptor to read a file.
    Shortage,
}

/// The part that has to be repaired first. Each repair relies on the parts listed before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum DamagedPart {
    Disk,
    Configuration,
    NetworkFile,
    Key,
    Database,
    /// No file is damaged, but another board signs with this board's key.
    Twin,
    SignState,
    /// No damage was found, and yet the start fails or dies.
    Unknown,
}

/// What a button does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RepairAction {
    LastGood,
    Keep,
    Backup,
    FetchChain,
    Listen,
    Download,
    Retry,
    SignAgain,
    SignAlone,
    NewNetwork,
    NewKey,
}

impl Diagnosis {
    /// A trouble without buttons.
    pub(super) fn new(part: DamagedPart, cause: Cause) -> Diagnosis {
        Diagnosis { part, cause, is_disk_at_fault: false, ways: Vec::new() }
    }

    pub(super) fn offer(self, way: RepairAction) -> Diagnosis {
        self.offer_if(true, way)
    }

    pub(super) fn offer_if(mut self, is_offered: bool, way: RepairAction) -> Diagnosis {
        if is_offered {
            self.ways.push(way);
        }
        self
    }

    /// What the owner is told is damaged.
    pub(super) fn damage(&self) -> DamagedPart {
        if self.is_disk_at_fault { DamagedPart::Disk } else { self.part }
    }

    pub(super) fn describe(&self) -> &'static str {
        match self.damage() {
            DamagedPart::Disk if self.ways.contains(&RepairAction::Download) => {
                "The card is full, has turned read-only, or fails. Download a backup before you \
                 switch the board off. The board tries again each minute. If that does not help, \
                 write a new card and restore your backup on it."
            }
            DamagedPart::Disk => {
                "The card is full, has turned read-only, or fails, and the board's key or network \
                 file is lost. The board tries again each minute. If that does not help, write a \
                 new card and restore an earlier backup on it. Without one, you must join again."
            }
            DamagedPart::Configuration => {
                "The board's configuration is damaged, has lost a part, or has a mistake."
            }
            DamagedPart::NetworkFile => {
                "The file that describes the board's network is damaged, or is not this board's."
            }
            DamagedPart::Key if self.ways.contains(&RepairAction::LastGood) => {
                "The board's key is damaged, missing or replaced. The board has a copy. Put it back \
                 only if no other board runs with this key."
            }
            DamagedPart::Key => {
                "The board's key is damaged or missing. Only a backup can bring it back. Without \
                 one, write a new card and join again. On a coin's network you must then register \
                 again; your coins are not on this board, and are safe."
            }
            DamagedPart::Database => {
                "The board's database, with its copy of the chain, is damaged or cannot be used."
            }
            DamagedPart::Twin => {
                "Another board runs with this board's key, as when a backup is restored while the \
                 old board is still on. Only one of the two may run, so this one has left the \
                 network and signs nothing. To keep the other one, switch this one off and erase \
                 its card, or give it a new key."
            }
            DamagedPart::SignState if !self.ways.contains(&RepairAction::SignAlone) => {
                "The board has lost its record of what it has signed. It signs nothing until it has \
                 found that out from the other members."
            }
            DamagedPart::SignState if self.ways.contains(&RepairAction::Listen) => {
                "The board has lost its record of what it has signed, and knows of no other member \
                 that could tell it. If its files come from an old copy, and somebody has joined \
                 since, wait for the other members. Otherwise go on with what is left."
            }
            DamagedPart::SignState => {
                "The board's record of what it has signed does not fit its chain. The newest \
                 records may be lost, and the board knows of no other member that could have them."
            }
            DamagedPart::Unknown => {
                "The program on the board cannot start, and has found no damaged file. It keeps \
                 trying. If that does not help, the details may say why."
            }
        }
    }
}

impl RepairAction {
    /// Whether the owner gives up records or the key, or vouches for the key. A token alone may not
    /// do that.
    pub fn is_irreversible(self) -> bool {
        matches!(
            self,
            RepairAction::SignAgain
                | RepairAction::SignAlone
                | RepairAction::NewNetwork
                | RepairAction::NewKey
        )
    }

    /// The label of the button, and what the owner should know before pressing it.
    pub fn describe(self) -> (&'static str, &'static str) {
        match self {
            RepairAction::LastGood => (
                "Put the copy back",
                "The board has a copy from its last start. Later changes are undone, and the changed file is kept in the folder old, beside the sign state.",
            ),
            RepairAction::Keep => (
                "Keep it as it is",
                "Choose this only if somebody has removed that part on purpose.",
            ),
            RepairAction::Backup => {
                ("Repair from the backup", "Only the damaged file is replaced.")
            }
            RepairAction::FetchChain => (
                "Fetch the chain again",
                "The board keeps its key and settings, and gets the chain from the other members. \
                 This works only if the network has another member.",
            ),
            RepairAction::Listen => (
                "Wait for the other members",
                "This works only if the network has another member. The board first finds out from \
                 them what it has signed. That can take half an hour among friends, and some hours \
                 on a coin's network. Make sure that no other board runs with a copy of this card \
                 or its backup. To choose another way later, restart the board.",
            ),
            RepairAction::Download => (
                "Download a backup",
                "It has the board's key and settings, but neither monitors nor a cold key. So use \
                 an earlier backup if you have one.",
            ),
            RepairAction::Retry => ("Try to start again", "This changes nothing."),
            RepairAction::SignAgain => (
                "Go on with this board",
                "First switch the other board off, and erase its card: two boards with one key can \
                 halt the network. This board then finds out from the other members what the key \
                 has signed. That can take half an hour among friends, and some hours on a coin's \
                 network. Your registration or your place stays.",
            ),
            RepairAction::NewKey => (
                "Give this board a new key",
                "Your place stays with the other board. Your password and alert settings stay \
                 here. On a coin's network this board earns nothing until you register it. Among \
                 friends it begins an empty network of its own, without your monitors, and you can \
                 join again under Settings, Start over. If the other board was stolen, choose this, \
                 and then take your place back: with your wallet, or among friends with your backup.",
            ),
            RepairAction::SignAlone => (
                "Go on with what is left",
                "Records from the last minutes before the damage may be gone, and others may take \
                 their place. Proofs and archives from those minutes then contradict this board. \
                 Older records stay. The board may need half an hour until it seals again.",
            ),
            RepairAction::NewNetwork => (
                "Start a new network",
                "This is the last resort for a board that was the only member. You lose all \
                 records, stored values, monitors and their history, and old invitations stop \
                 working. Your password and alert settings stay. A backup holds no chain: it can \
                 bring back your monitors later, but no records. If you have an archive of the chain, \
                 restore that instead.",
            ),
        }
    }
}
