//! What the owner has chosen on the page, and how that combines with the configuration.

use std::collections::BTreeMap;

use hypernode_core::contract::event::IntendedRegistration;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::name::Name;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::change::{ChangeGoal, ChangeKind};
use super::row::Given;
use super::{SettingKey, Settings};

/// The contents of `settings.json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SavedSettings {
    /// Where alerts go, unless the configuration names a contact.
    pub contact: Option<Contact>,
    /// Gets a copy of every alert, unless the configuration names a second contact.
    pub second_contact: Option<Contact>,
    /// The IANA name of the owner's time zone. One that the system does not know counts as none.
    pub time_zone: Option<String>,
    /// What the node's registration on a PoW ledger should contain.
    pub registration: IntendedRegistration,
    /// The change of that registration which the holder has begun.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub change: Option<ChangeGoal>,
    /// The members about which the owner wants alerts, unless the configuration names some.
    pub follow: Vec<String>,
    /// The version that the updater may install without waiting.
    pub allowed_update: Option<String>,
    /// Whether the updater may install a version that was not allowed. `None` counts as yes.
    pub automatic_updates: Option<bool>,
    /// Whether the owner has voted to drop this node. The chain does not keep who wanted a drop.
    pub has_asked_to_leave: bool,
    /// The name that the page goes on showing, since a node loses its name when it has left.
    pub name_before_leaving: Option<Name>,
    /// `on`, `off` or the URL of the mailbox's server. `None` until the owner has been asked.
    pub mailbox: Option<String>,
    /// The members that the mailbox is for. A backup carries them to a board without a chain.
    pub mailbox_members: Vec<PublicKey>,
    /// The DNS name of this home with the node's port, unless the configuration has one.
    pub public_name: Option<String>,
    /// The page's settings that have no field above, also those of a newer version.
    #[serde(flatten)]
    pub others: BTreeMap<String, Value>,
}

impl SavedSettings {
    /// Takes over the value that one of the page's settings has in `settings`.
    pub(crate) fn copy(&mut self, key: SettingKey, settings: &Settings) {
        let mut all = json!(self);
        all[key.name()] = settings.page_value(key);
        *self = serde_json::from_slice(all.to_string().as_bytes()).expect("the values are valid");
    }

    /// The settings for a backup. A new board has no configuration, so these include the values
    /// that the page could set, and that this board has `configured`.
    pub fn for_backup(&self, configured: &Settings) -> SavedSettings {
        let in_force = configured.with_saved(self);
        let mut settings = self.clone();
        for key in SettingKey::on_page() {
            settings.copy(key, &in_force);
        }
        settings.mailbox = in_force.mailbox.as_ref().map(|choice| choice.as_str().to_owned());
        settings.public_name = in_force.public_name().map(ToString::to_string);
        settings.registration.owner = in_force.owner;
        settings.registration.reward = in_force.reward;

        // A restored board must not act on what the owner once asked of this one.
        SavedSettings { allowed_update: None, has_asked_to_leave: false, ..settings }
    }

    /// The settings of a node that starts over: those that the owner has `chosen` for it, and ours
    /// where those are `None`.
    pub fn for_new_network(&self, mut chosen: SavedSettings) -> SavedSettings {
        // The form knows only on and off, and "on" must not replace a server of the owner's own.
        let was_on = self.mailbox.as_deref().is_some_and(|choice| choice != "off");
        if was_on && chosen.mailbox.as_deref() == Some("on") {
            chosen.mailbox = None;
        }

        let old = json!(self);
        let mut merged = json!(chosen);
        for (key, value) in merged.as_object_mut().into_iter().flatten() {
            if value.is_null() {
                *value = old[key].clone();
            }
        }

        let is_restored = chosen.registration != IntendedRegistration::default();
        let mut change = chosen.change.clone();
        let mut merged = serde_json::from_slice(merged.to_string().as_bytes()).unwrap_or(chosen);
        for (key, value) in &self.others {
            merged.others.entry(key.clone()).or_insert_with(|| value.clone());
        }

        // A new key is the first step after a theft, and the other steps need the addresses.
        let is_after_theft =
            self.change.as_ref().is_some_and(|goal| goal.kind == ChangeKind::Stolen);
        if is_after_theft && !is_restored {
            merged.registration = self.registration.clone();
            change.clone_from(&self.change);
        }
        SavedSettings { name_before_leaving: None, change, ..merged }
    }
}

impl Settings {
    /// Fills in the saved values wherever the configuration, `self`, has none. A saved value that is
    /// invalid on this machine, such as an unknown time zone, is ignored.
    pub(crate) fn with_saved(&self, saved: &SavedSettings) -> Settings {
        let mut settings = self.clone();
        let values = json!(saved);
        for key in SettingKey::on_page().chain([SettingKey::Mailbox]) {
            if let Some(text) = key.text_of(&values[key.name()])
                && !self.is_set(key)
            {
                let _ = settings.set(key, &Given::text(&text));
            }
        }
        if !self.has_registration() {
            settings.owner.clone_from(&saved.registration.owner);
            settings.reward.clone_from(&saved.registration.reward);
        }
        // A saved name replaces a bare address.
        if self.public_name().is_none()
            && let Some(name) = &saved.public_name
            && let Ok(host) = name.parse()
        {
            settings.public = Some(host);
        }
        settings
    }
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::network::Network;

    use super::*;

    #[test]
    fn only_a_change_after_a_theft_outlasts_a_new_key() {
        for (kind, is_kept) in [("stolen", true), ("top_up", false)] {
            let change = json!({"kind": kind, "weight": 2, "height": 9});
            let file = json!({"registration": {"owner": "anna"}, "change": change}).to_string();
            let saved: SavedSettings = serde_json::from_str(&file).unwrap();

            let next = saved.for_new_network(SavedSettings::default());

            assert_eq!(next.change.is_some(), is_kept);
            assert_eq!(next.registration.owner.is_some(), is_kept);
        }
    }

    #[test]
    fn backup_that_is_restored_by_starting_over_brings_all_its_settings() {
        let parse = |it: Value| serde_json::from_str::<SavedSettings>(&it.to_string()).unwrap();
        let change = |kind| json!({"kind": kind, "weight": 2, "height": 9});
        let backup = parse(json!({
            "contact": "mailto:a@example.org", "board_name": "Attic", "follow": ["ben"],
            "registration": {"owner": "anna", "reward": "safe"}, "change": change("top_up"),
        }));

        for card in [json!({}), json!({"board_name": "New", "change": change("stolen")})] {
            assert_eq!(parse(card).for_new_network(backup.clone()), backup);
        }
    }

    #[test]
    fn backup_has_what_the_configuration_sets_and_no_orders_for_the_old_board() {
        let mut configured = Settings::defaults(Network::test().into());
        let owner = "ab".repeat(28);
        for (key, text) in [(SettingKey::Owner, &*owner), (SettingKey::BoardName, "Attic")] {
            configured.set(key, &Given::text(text)).unwrap();
        }
        let saved = SavedSettings { has_asked_to_leave: true, ..SavedSettings::default() };

        let backup = saved.for_backup(&configured);

        assert_eq!(backup.registration.owner, Some(owner));
        assert_eq!(backup.others["board_name"], "Attic");
        assert!(!backup.has_asked_to_leave);
    }

    #[test]
    fn saved_value_counts_if_it_is_valid_and_the_configuration_has_none() {
        let mut configured = Settings::defaults(Network::test().into());
        configured.set(SettingKey::Contact, &Given::text("a@example.org")).unwrap();
        let file = r#"{"contact": "mailto:b@example.org", "follow": ["anna", "ben"],
            "time_zone": "Mars/Olympus", "newer": 1}"#;
        let mut saved: SavedSettings = serde_json::from_str(file).unwrap();
        let in_force = configured.with_saved(&saved);
        assert_eq!((&in_force.contact, &in_force.time_zone), (&configured.contact, &None));
        assert_eq!(in_force.follow, ["anna", "ben"]);
        assert_eq!(saved.for_new_network(SavedSettings::default()).others, saved.others);
        saved.copy(SettingKey::Contact, &in_force);
        assert_eq!((saved.contact, &saved.others["newer"]), (configured.contact, &json!(1)));
    }
}
