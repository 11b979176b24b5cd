//! An owner's preferences for alerts. A member sends them to its watchers, in addition to its
//! request to be watched (`docs/protocol.md` §15).

use serde::{Deserialize, Serialize};

use super::PeerMessage;
use crate::types::contact::Contact;

/// The longest name of a time zone. Real ones have at most half of that.
const ZONE_NAME_BYTES_MAX: usize = 64;

/// How an owner wants to get alerts, apart from the first contact.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlertPreferences {
    /// Gets a copy of every alert. In a frame it must be public.
    pub second_contact: Option<Contact>,
    /// The IANA name of the zone in which alerts give times, such as `Europe/Berlin`.
    pub time_zone: Option<String>,
}

/// All that our watchers learn beside the request.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnerAlertSettings {
    /// As [`AlertPreferences::for_watchers`] returns them.
    pub preferences: AlertPreferences,
    /// What alerts call the board on a coin's network.
    pub board_name: Option<String>,
}

impl OwnerAlertSettings {
    /// The messages that tell a watcher these settings. Only a coin's network gets the board's
    /// name: among friends, alerts use the member's name.
    pub fn to_messages(&self, is_coin: bool) -> Vec<PeerMessage> {
        let mut messages = vec![PeerMessage::Preferences(self.preferences.clone())];
        if is_coin {
            messages.push(PeerMessage::BoardName(self.board_name.clone().unwrap_or_default()));
        }
        messages
    }
}

impl AlertPreferences {
    /// Preferences for the owner's own board. Watchers get [`Self::for_watchers`].
    pub fn new(second_contact: Option<Contact>, time_zone: Option<String>) -> AlertPreferences {
        AlertPreferences { second_contact, time_zone }
    }

    /// Leaves out what a peer would take for a malformed frame.
    pub fn for_watchers(self) -> AlertPreferences {
        AlertPreferences {
            second_contact: self.second_contact.filter(Contact::is_public),
            time_zone: self.time_zone.filter(|name| name.len() <= ZONE_NAME_BYTES_MAX),
        }
    }

    pub(super) fn is_within_limits(&self) -> bool {
        self.time_zone.as_ref().is_none_or(|name| name.len() <= ZONE_NAME_BYTES_MAX)
    }
}
