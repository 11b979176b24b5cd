//! The files on the card, what can happen to each, and what is true whatever they say.

use hypernode_core::types::key::PublicKey;

use super::Mishap;
use crate::rescue::facts::Requests;

/// The newest seal when the old copy was made. The founder among friends was still alone then.
pub(super) const OLD_SEAL: u8 = 1;
/// The newest seal in a database without its journal.
pub(super) const FLUSHED_SEAL: u8 = 2;
/// The newest seal that the key has signed.
pub(super) const LAST_SEAL: u8 = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Holder,
    /// A holder without whose vote the others cannot seal.
    NeededHolder,
    Reader,
    /// The founder of a network of friends, whose weight is enough to seal.
    Friend,
    Lone,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum File {
    Configuration,
    DropIn,
    Network,
    LastGood,
    LastGoodCopy,
    Key,
    KeyCopy,
    SignState,
    Database,
    Journal,
    WayBack,
    WayBackCopy,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Harm {
    /// A person has saved other contents. For a sign state, that is a copy of itself.
    Edited,
    /// A person has written earlier contents over it. For a key, that is another key.
    Older,
    Cut,
    Emptied,
    Zeroed,
    /// It still parses, or LMDB crashes on it.
    Garbled,
    Missing,
    Unreadable,
    /// Other users have access to it.
    Exposed,
    /// A check of the disk changes the date, too.
    CutWithNewDate,
    EmptiedWithNewDate,
    ZeroedWithNewDate,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Disk {
    Sound,
    Full,
    ReadOnly,
    /// Outside the package, the mark of the run is on the card too.
    FullWithMark,
    ReadOnlyWithMark,
    /// Only the folder of the configuration takes no writes.
    Locked,
    /// Each write seems to work, and is lost.
    Forgetful,
}

/// What a file that people edit holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Text {
    Whole,
    Edited,
    Older,
    Cut,
    Empty,
    Garbled,
    /// It is full of zeros, or cannot be read.
    Unusable,
    Missing,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TextFile {
    pub text: Text,
    pub date: Date,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Date {
    Old,
    LastStart,
    New,
}

/// The main configuration file, its drop-in, and the network file.
pub(super) type TextFiles = [TextFile; 3];
pub(super) const NETWORK: usize = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    Own,
    /// The own one with a flipped bit.
    Flipped,
    Other,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum KeyText {
    Holds(Key),
    Exposes(Key),
    Unusable,
    Missing,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SignFile {
    Intact {
        protection: Protection,
        vote: u8,
    },
    Damaged,
    Missing,
    /// Not even its lock is left.
    FolderMissing,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Protection {
    Proven,
    New,
    Waiting,
    Incomplete,
    /// The node has noticed that it is older, or a copy.
    Doubted,
    /// The node has seen a signature of its twin.
    Elsewhere,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Database {
    pub pages: Pages,
    pub journal: Journal,
    pub seal: u8,
    /// The last vote in its mirror of the sign state.
    pub vote: u8,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Pages {
    Whole,
    /// LMDB refuses the file.
    Broken,
    Crashing,
    Unreadable,
    Empty,
    Missing,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Journal {
    /// The database has all that it has held.
    Spent,
    /// It holds the seals after [`FLUSHED_SEAL`].
    Needed,
    NeededButUnreadable,
    Missing,
}

/// `way-back.json` or its copy. Only the present one has the trust list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum WayBack {
    Lost,
    Older,
    Present,
}

/// What the next start installs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Plan {
    RestoreConfiguration,
    RevertConfiguration,
    KeepConfiguration,
    Network(Text),
    Key(Key),
    SignAgain,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Mark {
    pub needs_check: bool,
    pub early_deaths: u32,
    pub has_asked: bool,
    pub repairs: u32,
}

/// What people have done, which the board cannot be blamed for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Excuses {
    pub may_sign_twice: bool,
    pub has_changed_settings: bool,
    pub has_kept_cut_file: bool,
}

/// A board that is about to start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct World {
    pub disk: Disk,
    pub key: KeyText,
    pub sign_state: SignFile,
    pub database: Database,
    pub mark: Mark,
    pub plan: Option<Plan>,
    pub key_copy: Option<Key>,
    pub is_waiting: bool,
    /// Whether the owner has let a waiting key vote without a new seal.
    pub is_confirmed: bool,
    pub has_kept_chain: bool,
    pub recovery_state: [WayBack; 2],
    pub texts: TextFiles,
    pub last_good: [Option<TextFiles>; 2],
    pub requests: Requests,
    pub has_fetched_lately: bool,
    pub has_twin: bool,
    pub excuses: Excuses,
    pub kind: Kind,
}

const WHOLE_TEXTS: TextFiles = [TextFile { text: Text::Whole, date: Date::LastStart }; 3];
const OLD_TEXTS: TextFiles = [TextFile { text: Text::Older, date: Date::Old }; 3];
const OLD_DATABASE: Database =
    Database { pages: Pages::Whole, journal: Journal::Spent, seal: OLD_SEAL, vote: OLD_SEAL };
pub(super) const NO_DATABASE: Database =
    Database { pages: Pages::Missing, journal: Journal::Missing, seal: 0, vote: 0 };

impl File {
    pub(super) const ALL: [File; 12] = [
        File::Configuration,
        File::DropIn,
        File::Network,
        File::LastGood,
        File::LastGoodCopy,
        File::Key,
        File::KeyCopy,
        File::SignState,
        File::Database,
        File::Journal,
        File::WayBack,
        File::WayBackCopy,
    ];
}

impl Harm {
    pub(super) const ALL: [Harm; 12] = [
        Harm::Edited,
        Harm::Older,
        Harm::Cut,
        Harm::Emptied,
        Harm::Zeroed,
        Harm::Garbled,
        Harm::Missing,
        Harm::Unreadable,
        Harm::Exposed,
        Harm::CutWithNewDate,
        Harm::EmptiedWithNewDate,
        Harm::ZeroedWithNewDate,
    ];
}

impl Disk {
    pub(super) const FAULTS: [Disk; 6] = [
        Disk::Full,
        Disk::ReadOnly,
        Disk::FullWithMark,
        Disk::ReadOnlyWithMark,
        Disk::Locked,
        Disk::Forgetful,
    ];

    pub(super) fn is_full(self) -> bool {
        matches!(self, Disk::Full | Disk::FullWithMark)
    }

    pub(super) fn is_read_only(self) -> bool {
        matches!(self, Disk::ReadOnly | Disk::ReadOnlyWithMark)
    }

    pub(super) fn keeps_mark(self) -> bool {
        !matches!(self, Disk::FullWithMark | Disk::ReadOnlyWithMark)
    }
}

impl Text {
    /// Whether it is as a person has saved it.
    pub(super) fn is_meant(self) -> bool {
        matches!(self, Text::Whole | Text::Edited | Text::Older)
    }
}

impl Key {
    pub(super) fn public(self) -> PublicKey {
        PublicKey([self as u8; 32])
    }
}

impl KeyText {
    pub(super) fn key(self) -> Option<Key> {
        match self {
            KeyText::Holds(key) | KeyText::Exposes(key) => Some(key),
            KeyText::Unusable | KeyText::Missing => None,
        }
    }
}

impl Database {
    pub(super) fn has_seals(&self) -> bool {
        self.pages == Pages::Whole && self.seal > 0
    }

    pub(super) fn lose_journal(&mut self) {
        if matches!(self.journal, Journal::Needed | Journal::NeededButUnreadable) {
            (self.seal, self.vote) = (self.seal.min(FLUSHED_SEAL), self.vote.min(FLUSHED_SEAL));
            self.journal = Journal::Spent;
        }
    }
}

impl World {
    pub(super) fn stopped(kind: Kind) -> World {
        World {
            disk: Disk::Sound,
            key: KeyText::Holds(Key::Own),
            sign_state: SignFile::Intact { protection: Protection::Proven, vote: LAST_SEAL },
            database: Database { seal: LAST_SEAL, vote: LAST_SEAL, ..OLD_DATABASE },
            mark: Mark::default(),
            plan: None,
            key_copy: Some(Key::Own),
            is_waiting: false,
            is_confirmed: false,
            has_kept_chain: false,
            recovery_state: [WayBack::Present; 2],
            texts: WHOLE_TEXTS,
            last_good: [Some(WHOLE_TEXTS); 2],
            requests: Requests::default(),
            has_fetched_lately: false,
            has_twin: false,
            excuses: Excuses::default(),
            kind,
        }
    }

    pub(super) fn killed(kind: Kind) -> World {
        let mut world = World::stopped(kind);
        world.database.journal = Journal::Needed;
        world.mark.needs_check = true;
        world
    }

    pub(super) fn after(mut self, mishap: Mishap) -> World {
        match mishap {
            Mishap::Harm(file, harm) => self.harm(file, harm),
            Mishap::Disk(disk) => self.disk = disk,
            // Only other members can show a board what its twin signs.
            Mishap::Twin => self.has_twin = self.kind != Kind::Lone,
            Mishap::OldFolder => {
                let World { disk, has_twin, kind, .. } = self;
                self = World { disk, has_twin, ..World::stopped(kind) };
                (self.sign_state, self.key_copy) = (SignFile::FolderMissing, None);
                (self.database, self.recovery_state) = (OLD_DATABASE, [WayBack::Older; 2]);
                // The copied files have new inodes.
                self.texts = [TextFile { text: Text::Older, date: Date::New }; 3];
                self.last_good = [Some(OLD_TEXTS); 2];
                self.excuses.has_changed_settings = true;
            }
        }
        self
    }

    /// The newer of the two copies of the configuration and the network file.
    pub(super) fn last_good(&self) -> Option<TextFiles> {
        let last_edit = |files: &TextFiles| files.iter().map(|it| it.date).max();
        self.last_good.into_iter().rev().flatten().max_by_key(last_edit)
    }

    pub(super) fn has_own_key(&self) -> bool {
        self.key.key() == Some(Key::Own) || self.key_copy == Some(Key::Own)
    }

    /// Whether `way-back.json` says that the board is alone. The original outranks its copy.
    pub(super) fn believes_it_is_alone(&self) -> Option<bool> {
        let read = self.recovery_state.into_iter().find(|it| *it != WayBack::Lost)?;
        Some(self.kind == Kind::Lone || self.kind == Kind::Friend && read == WayBack::Older)
    }

    fn harm(&mut self, file: File, harm: Harm) {
        let older = harm == Harm::Older;
        let recovery_state = if older { WayBack::Older } else { WayBack::Lost };
        match file {
            File::Key => self.harm_key(harm),
            // The board does not look at the modes of other files, unless it lacks access itself.
            _ if harm == Harm::Exposed => {}
            File::Configuration => self.harm_text(0, harm),
            File::DropIn => self.harm_text(1, harm),
            File::Network => self.harm_text(NETWORK, harm),
            File::LastGood => self.last_good[0] = older.then_some(OLD_TEXTS),
            File::LastGoodCopy => self.last_good[1] = older.then_some(OLD_TEXTS),
            File::KeyCopy => self.key_copy = older.then_some(Key::Other),
            File::SignState => self.harm_sign_state(harm),
            File::Database => self.harm_database(harm),
            File::Journal => self.harm_journal(harm),
            File::WayBack => self.recovery_state[0] = recovery_state,
            File::WayBackCopy => self.recovery_state[1] = recovery_state,
        }
    }

    fn harm_text(&mut self, index: usize, harm: Harm) {
        let file = &mut self.texts[index];
        (file.text, file.date) = match harm {
            Harm::Edited => (Text::Edited, Date::New),
            Harm::Older => (Text::Older, Date::New),
            // The board has no copy of an edit that it has not seen, so it misses only a whole file.
            Harm::Cut | Harm::CutWithNewDate if file.date == Date::New => (Text::Empty, file.date),
            Harm::Cut => (Text::Cut, file.date),
            Harm::Emptied => (Text::Empty, file.date),
            Harm::Zeroed | Harm::Unreadable => (Text::Unusable, file.date),
            // Nothing tells a valid text that is garbled from an edit, once it has a new date.
            Harm::Garbled if file.date == Date::New => (Text::Unusable, file.date),
            Harm::Garbled => (Text::Garbled, file.date),
            Harm::Missing => (Text::Missing, Date::New),
            Harm::Exposed => (file.text, file.date),
            Harm::CutWithNewDate => (Text::Cut, Date::New),
            Harm::EmptiedWithNewDate => (Text::Empty, Date::New),
            Harm::ZeroedWithNewDate => (Text::Unusable, Date::New),
        };
        self.excuses.has_changed_settings |= harm == Harm::Older;
    }

    fn harm_key(&mut self, harm: Harm) {
        self.key = match (harm, self.key) {
            (Harm::Edited | Harm::Older, _) => KeyText::Holds(Key::Other),
            (Harm::Missing, _) | (_, KeyText::Missing) => KeyText::Missing,
            (Harm::Garbled, KeyText::Holds(Key::Own)) => KeyText::Holds(Key::Flipped),
            (Harm::Garbled, KeyText::Exposes(Key::Own)) => KeyText::Exposes(Key::Flipped),
            (Harm::Exposed, text) => text.key().map_or(text, KeyText::Exposes),
            _ => KeyText::Unusable,
        };
    }

    fn harm_sign_state(&mut self, harm: Harm) {
        self.sign_state = match (harm, self.sign_state) {
            (Harm::Older, _) => SignFile::Intact { protection: Protection::Proven, vote: OLD_SEAL },
            (Harm::Edited, SignFile::Intact { vote, .. }) => {
                SignFile::Intact { protection: Protection::Doubted, vote }
            }
            (_, gone @ (SignFile::Missing | SignFile::FolderMissing)) => gone,
            (Harm::Missing, _) => SignFile::Missing,
            _ => SignFile::Damaged,
        };
        self.excuses.may_sign_twice |= harm == Harm::Older;
    }

    fn harm_database(&mut self, harm: Harm) {
        let database = &mut self.database;
        match harm {
            Harm::Older => return *database = OLD_DATABASE,
            Harm::Garbled | Harm::Edited => return database.pages = Pages::Crashing,
            Harm::Missing => database.pages = Pages::Missing,
            Harm::Emptied | Harm::EmptiedWithNewDate => database.pages = Pages::Empty,
            Harm::Unreadable => database.pages = Pages::Unreadable,
            _ => database.pages = Pages::Broken,
        }
        // Nothing can be read of such a file.
        (database.seal, database.vote) = (0, 0);
    }

    fn harm_journal(&mut self, harm: Harm) {
        let database = &mut self.database;
        if harm == Harm::Unreadable && database.journal == Journal::Needed {
            database.journal = Journal::NeededButUnreadable;
            return;
        }
        database.lose_journal();
        if harm == Harm::Missing {
            database.journal = Journal::Missing;
        }
    }
}
