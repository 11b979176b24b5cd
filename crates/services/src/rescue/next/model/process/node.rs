//! The node in the model: how it fails on damaged files, what it signs, and what its page says.
//!
//! The other members are off at first, which is when a founder could seal alone. Then they return.

use hypernode_cli_support::exit::Exit;
use hypernode_core::types::sign::{ProtectionState, UnprovenReason};
use hypernode_node::driver::lost_history::is_all_lost;

use super::{Process, WriteError};
use crate::rescue::facts::{ConfigurationState, FailedStart};
use crate::rescue::next::model::card::{
    Database, Disk, FLUSHED_SEAL, Journal, Key, KeyText, Kind, LAST_SEAL, NETWORK, OLD_SEAL, Pages,
    Protection, SignFile, Text, WayBack, World,
};

/// What the page of the running node says.
#[derive(Debug, Clone, Copy)]
pub(in crate::rescue::next::model) enum Health {
    Works,
    ConfigurationCut,
    SealsLost,
    DoubtsSignState,
    /// It waits for other members, and there are none.
    Searching,
    /// It waits for a seal, which needs its own vote.
    VoteNeeded,
}

pub(super) enum Stop {
    Crash,
    Failure(FailedStart),
}

impl From<WriteError> for Stop {
    fn from(_: WriteError) -> Stop {
        Stop::Failure(FailedStart { exit: Exit::Storage, is_about_database: true })
    }
}

impl Process {
    pub(super) fn run_node(&mut self) -> Result<Health, Stop> {
        self.assert_files_are_sound();
        self.open_database()?;
        // Nothing can be promised of a node whose disk forgets what it signs.
        if self.world.disk == Disk::Forgetful {
            self.world.disk = Disk::Sound;
            self.open_database()?;
        }
        self.write(World::make_sign_state_if_missing)?;
        self.write(World::compare_records)?;
        self.assert_revoked_key_is_not_trusted();

        self.mark(|it| (it.early_deaths, it.repairs) = (0, 0));
        self.write(|it| it.key_copy = it.key.key())?;
        self.write(World::seal_alone)?;
        if self.world.has_twin {
            self.write(World::note_twin)?;
            let failure = FailedStart { exit: Exit::Elsewhere, is_about_database: false };
            return Err(Stop::Failure(failure));
        }
        if self.world.kind != Kind::Lone {
            self.write(World::meet_others)?;
        }
        self.write(|it| it.recovery_state = [WayBack::Present; 2])?;
        Ok(self.health())
    }

    fn open_database(&mut self) -> Result<(), Stop> {
        let Database { pages, journal, .. } = self.world.database;
        match pages {
            _ if self.world.disk.is_read_only() => Err(WriteError.into()),
            Pages::Broken => {
                Err(Stop::Failure(FailedStart { exit: Exit::Damaged, is_about_database: true }))
            }
            Pages::Crashing => Err(Stop::Crash),
            Pages::Unreadable => Err(WriteError.into()),
            Pages::Whole if journal == Journal::NeededButUnreadable => Err(WriteError.into()),
            Pages::Whole => Ok(self.write(|it| it.database.journal = Journal::Spent)?),
            Pages::Empty | Pages::Missing => {
                let new =
                    Database { pages: Pages::Whole, journal: Journal::Spent, seal: 0, vote: 0 };
                Ok(self.write(|it| it.database = new)?)
            }
        }
    }

    fn health(&self) -> Health {
        let World { database, is_waiting, .. } = self.world;
        let (protection, vote) = self.world.signed();
        match protection {
            Protection::Proven if vote > database.seal => Health::SealsLost,
            Protection::Proven if self.in_force().facts.state == ConfigurationState::InDoubt => {
                Health::ConfigurationCut
            }
            Protection::Proven => Health::Works,
            Protection::Doubted => Health::DoubtsSignState,
            _ if is_waiting && self.world.kind == Kind::NeededHolder => Health::VoteNeeded,
            _ if is_waiting => Health::Searching,
            _ => Health::DoubtsSignState,
        }
    }

    fn assert_files_are_sound(&self) {
        let world = &self.world;
        let network = world.texts[NETWORK].text;
        let is_sound = world.key == KeyText::Holds(Key::Own)
            && world.sign_state != SignFile::Damaged
            && world.texts.iter().all(|it| it.text != Text::Garbled)
            && (network.is_meant() || world.excuses.has_kept_cut_file);
        assert!(is_sound, "it starts with a damaged file: {world:#?}");
        assert!(!super::sign_state(world).has_twin(), "it runs beside its twin: {world:#?}");

        let has_contact = self.in_force().has_contact || world.excuses.has_changed_settings;
        assert!(has_contact, "it has lost its contact: {world:#?}");
    }

    /// The node has the lists of its database, and of both copies of `way-back.json`.
    fn assert_revoked_key_is_not_trusted(&self) {
        let has_list = |world: &World| {
            world.database.seal >= FLUSHED_SEAL || world.recovery_state.contains(&WayBack::Present)
        };
        assert!(has_list(&self.world) || !has_list(&self.at_start), "{:#?}", self.at_start);
    }
}

impl World {
    pub(super) fn make_sign_state_if_missing(&mut self) {
        let protection = match self.sign_state {
            SignFile::Missing => Protection::Incomplete,
            SignFile::FolderMissing => Protection::New,
            SignFile::Intact { .. } | SignFile::Damaged => return,
        };
        self.make_sign_state(protection);
    }

    /// It names the key in the key file, and is the witness of the node's key from then on.
    pub(super) fn make_sign_state(&mut self, protection: Protection) {
        assert_eq!(self.key.key(), Some(Key::Own), "it adopts another key: {self:#?}");
        self.sign_state = SignFile::Intact { protection, vote: 0 };
    }

    fn signed(&self) -> (Protection, u8) {
        let SignFile::Intact { protection, vote } = self.sign_state else { panic!("{self:#?}") };
        (protection, vote)
    }

    /// What the node does at its start with the sign state and the database's mirror of it.
    fn compare_records(&mut self) {
        let (protection, vote) = self.signed();
        let has_record = vote > 0 || self.database.seal > 0;
        let has_had_chain = self.believes_it_is_alone().is_some();
        self.is_waiting |= is_all_lost(protection.to_shipped(), has_record, has_had_chain);
        self.has_kept_chain &= self.database.seal > 0;
        if self.has_kept_chain && protection == Protection::Waiting {
            (self.is_waiting, self.has_kept_chain) = (false, false);
        }

        self.learn_of_vote(self.database.vote);
        self.database.vote = self.database.vote.max(vote);
    }

    fn learn_of_vote(&mut self, found: u8) {
        let (protection, vote) = self.signed();
        if found > vote {
            let protection = match protection {
                Protection::Proven => Protection::Doubted,
                Protection::New => Protection::Incomplete,
                protection => protection,
            };
            self.sign_state = SignFile::Intact { protection, vote: found };
        }
    }

    /// A founder whose chain shows no other member listens to nobody, and then signs the next seal.
    fn seal_alone(&mut self) {
        let seems_alone =
            self.kind == Kind::Lone || self.kind == Kind::Friend && self.database.seal <= OLD_SEAL;
        let (protection, vote) = self.signed();
        let may_sign = match protection {
            Protection::Proven => true,
            Protection::New | Protection::Waiting => !self.is_waiting,
            Protection::Incomplete | Protection::Doubted | Protection::Elsewhere => false,
        };
        if !seems_alone || !may_sign {
            return;
        }

        self.sign_state = SignFile::Intact { protection: Protection::Proven, vote };
        if vote <= self.database.seal {
            let is_twice = self.database.seal < LAST_SEAL && !self.excuses.may_sign_twice;
            assert!(!is_twice, "it signs a seal twice: {self:#?}");
            self.catch_up();
        }
    }

    fn note_twin(&mut self) {
        let (_, vote) = self.signed();
        self.sign_state = SignFile::Intact { protection: Protection::Elsewhere, vote };
    }

    fn meet_others(&mut self) {
        self.database.seal = LAST_SEAL;
        self.learn_of_vote(LAST_SEAL);
        let awaits_own_vote =
            self.kind == Kind::NeededHolder && self.is_waiting && !self.is_confirmed;
        match self.signed().0 {
            Protection::Doubted => {}
            Protection::Incomplete if !self.is_waiting => {}
            Protection::Incomplete | Protection::New | Protection::Waiting if awaits_own_vote => {}
            _ => self.catch_up(),
        }
    }

    fn catch_up(&mut self) {
        self.sign_state = SignFile::Intact { protection: Protection::Proven, vote: LAST_SEAL };
        (self.database.seal, self.database.vote) = (LAST_SEAL, LAST_SEAL);
        (self.is_waiting, self.is_confirmed, self.has_kept_chain) = (false, false, false);
        self.excuses.may_sign_twice = false;
    }
}

impl Protection {
    fn to_shipped(self) -> ProtectionState {
        match self {
            Protection::Proven => ProtectionState::Proven,
            Protection::New => ProtectionState::New,
            Protection::Waiting => ProtectionState::Waiting,
            Protection::Incomplete => ProtectionState::Unproven(UnprovenReason::Missing),
            Protection::Doubted => ProtectionState::Unproven(UnprovenReason::Older),
            Protection::Elsewhere => ProtectionState::Unproven(UnprovenReason::Elsewhere),
        }
    }
}
