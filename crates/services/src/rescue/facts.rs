//! What each file of a node and its copy were found to be. `examine` finds it out, and `next`
//! decides from it.
//!
//! That a file parses does not mean that it is intact. So each is compared with something that has
//! a checksum: its copy, or the sign state, which names the node's key and network. If that is lost,
//! the database still names the key.

use hypernode_cli_support::exit::Exit;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::key::PublicKey;
use hypernode_node::disk::file_io::DiskState;
use hypernode_node::disk::key_copy::KeyFileState;

use crate::change::last_good::Change;
use crate::change::last_good::review::Finding;

/// All that the choice of a repair depends on.
#[derive(Debug, Clone, Copy)]
pub(super) struct Facts {
    pub disk: DiskState,
    pub configuration: Configuration,
    pub network_file: NetworkFile,
    pub key_file: KeyFile,
    /// The key in the second copy, and how the key file compares with it.
    pub key_copy: Option<(PublicKey, KeyFileState)>,
    /// Whether all settings are valid, and the disk of the database is mounted.
    pub is_database_in_reach: bool,
    pub database: Database,
    pub sign_state: SignState,
    /// Whether the key waits for the other members, as one from a backup file does.
    pub is_waiting: bool,
    /// Whether that wait has begun with a chain in the database.
    pub has_kept_chain: bool,
    pub role: Role,
    pub requests: Requests,
    pub attempts: Attempts,
    /// Whether the machine had no memory or descriptor to read one of the files. The other facts may
    /// then be wrong.
    pub has_met_shortage: bool,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Configuration {
    pub state: ConfigurationState,
    pub differs_from_copy: bool,
    /// Whether a file has vanished or lost its end.
    pub is_cut: bool,
    /// The network of the files as they are, if a node could start with them.
    pub usable_for: Option<Hash>,
    /// Whether the owner's phone would find no page with the files as they are.
    pub lacks_page: bool,
}

/// A [`Finding`] without its text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ConfigurationState {
    Intact,
    InDoubt,
    Damaged,
    Unusable,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct NetworkFile {
    pub contents: NetworkContents,
    pub change: Option<Change>,
    pub lost_end: Option<LostEnd>,
    /// The id of the network in the copy.
    pub copy: Option<Hash>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NetworkContents {
    Valid(Hash),
    /// It is missing, unreadable or invalid.
    Unusable,
    /// This user may not read it, or the machine is short of memory or descriptors. Neither is damage.
    Unknown,
}

/// What a network file that is still valid has lost with its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LostEnd {
    /// Readers, restart keys, or the mark of a trust list.
    Trust,
    Other,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum KeyFile {
    Holds(PublicKey),
    /// It holds this key, but other users have access to it.
    Exposes(PublicKey),
    /// It is missing, unreadable, or holds no key.
    Unusable,
    /// This user may not read it or may not repair its mode, or the machine is short of memory or
    /// descriptors. None of that is damage.
    Unknown,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Database {
    pub file: DatabaseFile,
    /// The key of which it knows a vote. That need not be the key's last one.
    pub voter: Option<PublicKey>,
    /// `None` until this process has read all of it, which can take minutes.
    pub check: Option<Check>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DatabaseFile {
    Present,
    Empty,
    /// It is missing, and its journal is still there.
    Vanished,
    /// The node has had none yet, or the whole folder was moved away.
    Absent,
}

/// What reading the whole database has shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Check {
    Intact {
        has_seals: bool,
    },
    Damaged,
    /// A page could not be read in two attempts.
    Unreadable,
    /// A page of the journal could not be read in two attempts.
    JournalUnreadable,
    /// It may be intact, and of another network or a later release.
    Foreign,
    /// The check itself has failed.
    Failed(Exit),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SignState {
    Intact {
        key: PublicKey,
        network: Hash,
        has_voted: bool,
        /// Whether it has taken the place of a lost one, and is not proven yet.
        is_incomplete: bool,
        /// Whether the node has seen that another one signs with its key.
        has_twin: bool,
    },
    /// It has no page that is readable and whole.
    Damaged,
    Missing,
    /// It could not be opened, or a later release has written it.
    Foreign,
}

/// The node's place in its network.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Role {
    /// Whether a coin's ledger says who is a member.
    pub is_on_a_coin: bool,
    /// Whether the node was the only member when it last ran. `None` until it has had a seal.
    pub is_alone: Option<bool>,
    /// The founder, if there was only one.
    pub only_founder: Option<PublicKey>,
    /// Whether the node reads the coin's ledger, or keeps all blocks.
    pub has_rare_chain: bool,
    /// Whether it has fetched the chain by itself within the last week.
    pub has_fetched_lately: bool,
    pub is_update_on_trial: bool,
}

/// What this start was asked for. See `RepairRequest`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Requests {
    pub choice: bool,
    pub check: bool,
    pub database_repair: bool,
    pub wait: bool,
}

/// What has been tried since the node last ran.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Attempts {
    /// Whether the last process has died, or has found damage in the database.
    pub needs_check: bool,
    pub early_deaths: u32,
    /// Whether the page with the repairs has been served.
    pub has_asked: bool,
    /// Whether the next process would not learn of a death of this one.
    pub is_unrecorded: bool,
    /// How many repairs the board has begun by itself.
    pub repairs: u32,
    pub has_repair_failed: bool,
    pub failed_start: Option<FailedStart>,
}

/// How this process has failed to start the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct FailedStart {
    pub exit: Exit,
    pub is_about_database: bool,
}

/// Where the node's own key or network can be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    File,
    Copy,
}

impl Facts {
    /// Whether a node that has had a sign state has none now.
    pub(super) fn has_lost_sign_state(&self) -> bool {
        match self.sign_state {
            SignState::Damaged => true,
            SignState::Missing => self.role.has_had_chain(),
            SignState::Intact { .. } | SignState::Foreign => false,
        }
    }

    /// The node's key, according to the most reliable witness. `None` for a new node.
    pub(super) fn own_key(&self) -> Option<PublicKey> {
        if let SignState::Intact { key, .. } = self.sign_state {
            return Some(key);
        }
        if !self.has_lost_sign_state() {
            return None;
        }
        self.database.voter.or(self.key_copy.map(|(key, _)| key))
    }

    /// Whether the database knows a vote of the key in the key file.
    pub(super) fn has_own_chain(&self) -> bool {
        self.database.voter.is_some() && self.database.voter == self.key_file.key()
    }

    /// How the key file compares with its copy. A copy of another key is left from an earlier node,
    /// and counts as none.
    pub(super) fn key_file_beside_copy(&self) -> Option<KeyFileState> {
        let (key, state) = self.key_copy?;
        self.may_be_own_key(key).then_some(state)
    }

    fn may_be_own_key(&self, key: PublicKey) -> bool {
        self.own_key().is_none_or(|own| own == key)
    }

    pub(super) fn key_origin(&self) -> Option<Origin> {
        let beside_copy = self.key_file_beside_copy();

        // A key with a flipped bit still reads as a key.
        let is_damaged = beside_copy == Some(KeyFileState::Damaged);
        if !is_damaged && self.key_file.key().is_some_and(|key| self.may_be_own_key(key)) {
            return Some(Origin::File);
        }
        beside_copy.map(|_| Origin::Copy)
    }

    pub(super) fn has_network_copy(&self) -> bool {
        self.network_file.copy.is_some_and(|id| self.sign_state.allows(id))
    }

    pub(super) fn network_origin(&self) -> Option<Origin> {
        if self.network_file.is_intact(self.sign_state) {
            return Some(Origin::File);
        }
        self.has_network_copy().then_some(Origin::Copy)
    }
}

impl ConfigurationState {
    pub(super) fn of(finding: Option<&Finding>) -> ConfigurationState {
        match finding {
            None => ConfigurationState::Intact,
            Some(Finding::Doubt(_)) => ConfigurationState::InDoubt,
            Some(Finding::Damaged(_)) => ConfigurationState::Damaged,
            Some(Finding::Unusable(_)) => ConfigurationState::Unusable,
        }
    }
}

impl NetworkFile {
    /// Whether nothing speaks against the file, so that it may replace its copy.
    pub(super) fn is_intact(&self, sign_state: SignState) -> bool {
        let NetworkContents::Valid(id) = self.contents else { return false };
        sign_state.allows(id) && self.change != Some(Change::Damaged) && self.lost_end.is_none()
    }
}

impl KeyFile {
    pub(super) fn key(self) -> Option<PublicKey> {
        match self {
            KeyFile::Holds(key) | KeyFile::Exposes(key) => Some(key),
            KeyFile::Unusable | KeyFile::Unknown => None,
        }
    }
}

impl SignState {
    pub(super) fn has_twin(self) -> bool {
        matches!(self, SignState::Intact { has_twin: true, .. })
    }

    /// Whether nothing here speaks against this being the node's network.
    pub(super) fn allows(self, id: Hash) -> bool {
        match self {
            SignState::Intact { network, .. } => network == id,
            SignState::Damaged | SignState::Missing | SignState::Foreign => true,
        }
    }
}

impl Role {
    pub(super) fn has_had_chain(&self) -> bool {
        self.is_alone.is_some()
    }

    /// Whether fetching the chain again loses nothing, and cannot hide a bad release.
    ///
    /// A coin's network has the chain many times over. But a reader's copy, or one with all old
    /// blocks, may be the only one of its kind.
    pub(super) fn may_fetch_by_itself(&self) -> bool {
        self.is_on_a_coin
            && self.is_alone == Some(false)
            && !self.has_rare_chain
            && !self.has_fetched_lately
            && !self.is_update_on_trial
    }
}
