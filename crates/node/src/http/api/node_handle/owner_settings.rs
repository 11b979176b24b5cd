//! Keeps the settings that the API may change: on disk, in memory, and in force in the engine.

use std::cell::{Cell, Ref, RefCell};
use std::io;
use std::path::Path;
use std::rc::Rc;

use hypernode_core::contract::event::IntendedRegistration;
use hypernode_core::node::Node;
use hypernode_core::types::clock::Monotonic;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::message::preferences::{AlertPreferences, OwnerAlertSettings};
use hypernode_core::types::network::Source;
use hypernode_units::time_zone;
use jiff::tz::TimeZone;

use super::watched_owners::WatchedOwners;
use crate::api_types::{MemberNames, OwnerDocument};
use crate::disk::file_io::is_shortage;
use crate::disk::settings::SettingsFile;
use crate::http::api::{ApiContext, ApiError};
use crate::settings::Settings;
use crate::settings::saved::SavedSettings;

/// The settings of a running node.
pub struct OwnerSettings {
    file: Option<SettingsFile>,
    /// Invariant: the file has these settings too, unless it could not be read at the start.
    saved: RefCell<SavedSettings>,
    /// Whether a shortage has kept the file from being read so far.
    is_unread: Cell<bool>,
    /// What the configuration says. The API cannot change what is set there.
    pub configured: Settings,
    in_force: RefCell<Rc<Settings>>,
    pub watched: RefCell<WatchedOwners>,
}

impl OwnerSettings {
    /// Reads the settings, and puts them in force. A damaged file must not keep a node from
    /// starting, so it counts as empty.
    pub(crate) fn load(
        context: &ApiContext,
        data_dir: Option<&Path>,
        configured: Settings,
    ) -> OwnerSettings {
        let settings = OwnerSettings {
            file: data_dir.map(SettingsFile::in_dir),
            saved: RefCell::default(),
            is_unread: Cell::new(true),
            in_force: RefCell::new(Rc::new(configured.clone())),
            configured,
            watched: RefCell::new(WatchedOwners::load(data_dir)),
        };
        if settings.read_if_unread(context).is_err() {
            settings.apply(context);
        }
        settings
    }

    /// Reads the file and puts it in force, unless that has been done. Fails during a shortage.
    pub(crate) fn read_if_unread(&self, context: &ApiContext) -> io::Result<()> {
        if !self.is_unread.get() {
            return Ok(());
        }
        match self.file.as_ref().map(SettingsFile::read) {
            Some(Ok(saved)) => *self.saved.borrow_mut() = saved,
            Some(Err(error)) if is_shortage(&error) => return Err(error),
            Some(Err(error)) => {
                log::error!(
                    "settings.json cannot be read; set the contact on the page again: {error}"
                );
            }
            None => {}
        }
        self.is_unread.set(false);
        self.apply(context);
        Ok(())
    }

    pub(crate) fn saved(&self) -> Ref<'_, SavedSettings> {
        self.saved.borrow()
    }

    /// The configuration, completed by what is saved.
    pub(crate) fn in_force(&self) -> Rc<Settings> {
        Rc::clone(&self.in_force.borrow())
    }

    /// What the node's registration on the PoW ledger should contain.
    pub(crate) fn registration(&self) -> IntendedRegistration {
        let mut intended = self.saved().registration.clone();
        let settings = self.in_force();
        intended.owner = settings.owner.clone();
        intended.reward = settings.reward.clone();
        intended
    }

    /// The owner's time zone, and the contact that the core does not know.
    pub(crate) fn own_preferences(&self) -> AlertPreferences {
        let settings = self.in_force();
        let [_, other] = settings.contacts_by_reach();
        AlertPreferences::new(other, settings.time_zone.clone().or_else(time_zone::system_name))
    }

    /// The preferences of our own owner, or of the owner of a member that we watch.
    pub(crate) fn preferences_of(&self, node: &Node, member: &PublicKey) -> AlertPreferences {
        if *member == node.public_key() {
            self.own_preferences()
        } else {
            self.watched.borrow().get(member).cloned().unwrap_or_default()
        }
    }

    /// The zone in which the owner of a member reads times. It is UTC if we do not know better.
    pub fn zone_of(&self, node: &Node, member: &PublicKey) -> TimeZone {
        time_zone::find_or_utc(self.preferences_of(node, member).time_zone.as_deref())
    }

    /// The name that the owner has given our own board, or the board of a member that we watch. A
    /// founder's board has the founder's name by default. `None` on a network of friends, whose
    /// members have names already.
    pub(crate) fn board_name_of(&self, node: &Node, member: &PublicKey) -> Option<String> {
        let network = node.network();
        if network.source != Source::Ledger {
            return None;
        }

        let given = if *member == node.public_key() {
            self.in_force().board_name.clone()
        } else {
            self.watched.borrow().board_name(member)
        };
        let founder = network.founders.iter().find(|founder| founder.public_key == *member);
        given.or_else(|| Some(founder?.name?.to_string()))
    }

    /// Describes the owner of a member that we watch, for the program that sends alerts.
    pub(crate) fn describe_owner(&self, node: &Node, member: &PublicKey) -> OwnerDocument {
        let preferences = self.preferences_of(node, member);
        OwnerDocument::new(node, member, preferences, self.board_name_of(node, member))
    }

    /// Like [`Self::describe_owner`], for our own owner, of whom we know more.
    pub(crate) fn describe_own_owner(&self, node: &Node, now: Monotonic) -> OwnerDocument {
        let mut owner = self.describe_owner(node, &node.public_key());

        // Watchers forget a member whose registration has ended, whatever they have confirmed before.
        let is_member = node.sealed_state().member(&node.address()).is_some();
        for contact in &owner.contacts {
            if is_member && node.watchers().would_alarm_reach(contact, node.presence(), now) {
                owner.watched_contacts.push(contact.clone());
            }
        }

        let followed = &self.in_force().follow;
        if !followed.is_empty() {
            let names = MemberNames::of(node.network());
            for address in followed {
                if let Some(name) = names.name(None, address) {
                    owner.founder_names.insert(address.clone(), name.to_string());
                }
            }
        }
        owner
    }

    /// Saves a change, and then puts it in force. The engine must not be borrowed.
    pub(crate) fn change(
        &self,
        context: &ApiContext,
        edit: impl FnOnce(&mut SavedSettings),
    ) -> Result<(), ApiError> {
        self.read_if_unread(context).map_err(|error| {
            let message = format!("the node cannot read its file settings.json: {error}");
            ApiError::storage_failed(message, "try again in a moment")
        })?;
        let mut changed = self.saved().clone();
        edit(&mut changed);
        if changed == *self.saved() {
            return Ok(());
        }
        let file =
            self.file.as_ref().ok_or_else(|| ApiError::not_found("this API has no files"))?;
        file.write(&changed).map_err(|error| {
            let message = format!("the node cannot write its file settings.json: {error}");
            ApiError::storage_failed(message, "make room on its disk")
        })?;
        self.saved.replace(changed);
        self.apply(context);
        Ok(())
    }

    fn apply(&self, context: &ApiContext) {
        self.in_force.replace(Rc::new(self.configured.with_saved(&self.saved())));
        let mut engine = context.engine.borrow_mut();
        engine.set_change(self.saved().change.clone());
        engine.apply_settings(&self.in_force(), self.registration());
        engine.set_alert_settings(OwnerAlertSettings {
            preferences: self.own_preferences().for_watchers(),
            board_name: self.in_force().board_name.clone(),
        });
        engine.board.has_asked_to_leave = self.saved().has_asked_to_leave;
    }
}
