//! Remembers the contacts that strangers have learned, so that the owner is asked for new ones.
//!
//! A reader that was removed may have been stolen, and its thief could read the owner's alerts or
//! forge some. And up to release 0.7.0, a coin's board gave its contact to any members. They delete it
//! when we ask, but nobody can check that. The rows have the form that `outages/rows.rs` explains:
//!
//! `"exposed contact" ‖ hash of the contact`

use std::collections::BTreeSet;

use super::Watched;
use crate::contract::tables::{self, DbView, Overlay, Table};
use crate::types::contact::Contact;
use crate::types::hash::hash;

const KEY_PREFIX: &[u8] = b"exposed contact";

/// The keys of the rows.
pub(super) struct Exposure(BTreeSet<Vec<u8>>);

impl Exposure {
    pub(super) fn load(db: &dyn DbView) -> Exposure {
        let keys = tables::entries(db, Table::Watched, KEY_PREFIX.to_vec()).map(|(key, _)| key);
        Exposure(keys.take_while(|key| key.starts_with(KEY_PREFIX)).collect())
    }

    /// Remembers that a stranger knows this contact. A mail address is left out: it is no secret,
    /// and lets nobody read the owner's messages.
    pub(super) fn add(&mut self, db: &mut Overlay, contact: &Contact) {
        if contact.web_host().is_none() {
            return;
        }
        let is_new = self.0.insert(row_key(contact));
        if is_new {
            db.put(Table::Watched, row_key(contact), &Watched::default());
        }
    }

    pub(super) fn contains(&self, contact: &Contact) -> bool {
        self.0.contains(&row_key(contact))
    }
}

fn row_key(contact: &Contact) -> Vec<u8> {
    [KEY_PREFIX, &hash("contact", &[contact.as_str().as_bytes()]).0].concat()
}
