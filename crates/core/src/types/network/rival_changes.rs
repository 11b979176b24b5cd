//! Merges the changes of rival trust lists into the next list.
//!
//! Two trust lists with the same number are *rivals*. They divide the nodes, until the next list
//! replaces both. If the next list only repeated the list of the node that drafts it, it would undo
//! the rival's changes, and so bring back a reader or a key that may be stolen.
//!
//! A rival that most of the present restart keys have not signed may be a thief's. So nothing that
//! it adds is taken over, and the keepers may also ignore its removals.

use std::collections::BTreeSet;
use std::rc::Rc;

use serde::{Deserialize, Serialize};

use super::trust_list::{SignedList, TrustList};
use super::trusted::READERS_MAX;
use super::{LedgerReader, Network, RESTART_KEYS_MAX};
use crate::types::key::PublicKey;

/// What other lists with the number of the one in force have changed, and that one has not.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RivalChanges {
    /// The readers and restart keys that a rival has removed, with most of the present keys.
    pub removed: BTreeSet<PublicKey>,
    /// Those that a rival has removed with other keys.
    pub removed_by_other_keys: BTreeSet<PublicKey>,
    /// The readers that a rival has added or moved, with most of the present keys.
    pub added_readers: Vec<LedgerReader>,
    /// The restart keys that such a rival has added.
    pub added_keys: Vec<PublicKey>,
}

impl RivalChanges {
    /// Whether the next list has nothing to take over.
    pub fn is_empty(&self) -> bool {
        *self == RivalChanges::default()
    }

    /// Makes these changes in a draft. With `may_leave_rival`, the removals of a rival that most of
    /// the present keys have not signed are ignored.
    pub fn apply_to(&self, list: &mut TrustList, may_leave_rival: bool) {
        list.readers.retain(|reader| !self.removes(&reader.key, may_leave_rival));
        list.restart_keys.retain(|key| !self.removes(key, may_leave_rival));

        for added in &self.added_readers {
            if self.removes(&added.key, may_leave_rival) {
                continue;
            }
            list.readers.retain(|reader| reader.key != added.key);
            if list.readers.len() < READERS_MAX {
                list.readers.push(added.clone());
            }
        }
        for added in &self.added_keys {
            let is_new = !list.restart_keys.contains(added);
            let has_room = list.restart_keys.len() < RESTART_KEYS_MAX;
            if is_new && has_room && !self.removes(added, may_leave_rival) {
                list.restart_keys.push(*added);
            }
        }
    }

    /// The first reader or restart key of a list that a rival has removed.
    pub(crate) fn find_removed(
        &self,
        list: &TrustList,
        may_leave_rival: bool,
    ) -> Option<PublicKey> {
        let readers = list.readers.iter().map(|reader| reader.key);
        let mut keys = readers.chain(list.restart_keys.iter().copied());
        keys.find(|key| self.removes(key, may_leave_rival))
    }

    /// Notes a rival of the list in force on `present`. `earlier` has the networks before that list,
    /// the latest first. All of them count, since the two sides may have parted some lists ago.
    pub(crate) fn note(&mut self, rival: &SignedList, present: &Network, earlier: &[Rc<Network>]) {
        let theirs = &rival.list;

        let mut removed = BTreeSet::new();
        for LedgerReader { key, .. } in &present.readers {
            if was_reader(earlier, key) && theirs.readers.iter().all(|reader| reader.key != *key) {
                removed.insert(*key);
            }
        }
        for key in &present.restart_keys {
            if was_restart_key(earlier, key) && !theirs.restart_keys.contains(key) {
                removed.insert(*key);
            }
        }
        if rival.missing_signatures(&present.restart_keys) > 0 {
            self.removed_by_other_keys.extend(removed);
            return;
        }
        self.removed.extend(removed);

        for reader in &theirs.readers {
            let is_old = earlier.iter().any(|network| network.readers.contains(reader));
            let is_removed_here =
                was_reader(earlier, &reader.key) && !present.is_reader(&reader.key);
            let is_known = present.readers.contains(reader) || self.added_readers.contains(reader);
            if !is_old && !is_removed_here && !is_known && self.added_readers.len() < READERS_MAX {
                self.added_readers.push(reader.clone());
            }
        }
        for key in &theirs.restart_keys {
            let is_known = present.restart_keys.contains(key) || self.added_keys.contains(key);
            if !was_restart_key(earlier, key)
                && !is_known
                && self.added_keys.len() < RESTART_KEYS_MAX
            {
                self.added_keys.push(*key);
            }
        }
    }

    fn removes(&self, key: &PublicKey, may_leave_rival: bool) -> bool {
        self.removed.contains(key) || (!may_leave_rival && self.removed_by_other_keys.contains(key))
    }
}

fn was_reader(earlier: &[Rc<Network>], key: &PublicKey) -> bool {
    earlier.iter().any(|network| network.is_reader(key))
}

fn was_restart_key(earlier: &[Rc<Network>], key: &PublicKey) -> bool {
    earlier.iter().any(|network| network.restart_keys.contains(key))
}
