//! The definitions of all monitors.
//!
//! The chain is their lasting store. But an owner must be able to pause a monitor while nothing can
//! be sealed, so each change also comes directly from its owner, and the two ways can overtake each
//! other. For each monitor, the record with the highest number counts.
//!
//! The node computes the definitions itself. They are not a program on the runner, because they
//! must work without a seal and under rules 1. An unsealed change is held only in the others'
//! memory, so a helper that restarts while the owner is away uses the sealed definition.

use std::collections::BTreeMap;

use hypernode_core::types::key::PublicKey;

use crate::definition::{Definition, MONITORS_PER_MEMBER_MAX, MonitorId};
use crate::record::MonitorRecord;
use crate::wire::FrameItem;

/// The most entries of one member. There is room for removals that are not sealed yet.
const ENTRIES_PER_MEMBER_MAX: usize = 3 * MONITORS_PER_MEMBER_MAX;
/// The most entries that a board holds for all other members together.
const FOREIGN_ENTRIES_MAX: usize = 750;

/// The newest record about each monitor.
pub(crate) struct Catalog {
    own_key: PublicKey,
    lists: BTreeMap<PublicKey, OwnerList>,
    /// Whether a definition was left out for want of room. Such a board offers no help, since the
    /// others would wait in vain for its probes.
    pub has_overflowed: bool,
}

#[derive(Default)]
struct OwnerList {
    entries: BTreeMap<MonitorId, (u64, MonitorRecord)>,
    /// The number of the owner's last sealed record that has changed a monitor.
    sealed_number: u64,
}

impl Catalog {
    pub(crate) fn new(own_key: PublicKey) -> Catalog {
        Catalog { own_key, lists: BTreeMap::new(), has_overflowed: false }
    }

    /// Takes in a member's record. Sealed records must come in the order of the chain.
    pub(crate) fn apply(
        &mut self,
        owner: PublicKey,
        number: u64,
        record: MonitorRecord,
        is_sealed: bool,
    ) {
        let id = match &record {
            MonitorRecord::Set(Definition { name, .. }) | MonitorRecord::Remove(name) => {
                MonitorId::new(&owner, name)
            }
            MonitorRecord::Incidents(_) => return,
        };
        let others = self.lists.iter().filter(|(key, _)| **key != self.own_key);
        let foreign_count: usize = others.map(|(_, list)| list.entries.len()).sum();
        let list = self.lists.entry(owner).or_default();
        let is_taken = match list.entries.get(&id) {
            _ if number <= list.sealed_number => false,
            Some((held, _)) => number >= *held,
            None if owner != self.own_key && foreign_count >= FOREIGN_ENTRIES_MAX => {
                self.has_overflowed = true;
                false
            }
            None => list.entries.len() < ENTRIES_PER_MEMBER_MAX,
        };
        if is_taken {
            list.entries.insert(id, (number, record));
        }
        if is_sealed {
            list.sealed_number = number;
            list.entries.retain(|_, (held, record)| {
                *held > number || matches!(record, MonitorRecord::Set(_))
            });
        }
    }

    /// Forgets the monitors of former members. Returns whether there were any.
    pub(crate) fn retain_members(&mut self, is_member: impl Fn(&PublicKey) -> bool) -> bool {
        let before = self.lists.len();
        self.lists.retain(|owner, _| is_member(owner));
        self.lists.len() < before
    }

    /// The monitors that are in force, each with its owner.
    pub(crate) fn definitions(&self) -> BTreeMap<MonitorId, (PublicKey, &Definition)> {
        let all = self.lists.iter().flat_map(|(owner, list)| {
            list.definitions().map(|(id, definition)| (id, (*owner, definition)))
        });
        all.collect()
    }

    /// Whether this member may add another monitor.
    pub(crate) fn has_room_for_own(&self) -> bool {
        self.lists.get(&self.own_key).is_none_or(|list| {
            list.definitions().count() < MONITORS_PER_MEMBER_MAX
                && list.entries.len() < ENTRIES_PER_MEMBER_MAX
        })
    }

    pub(crate) fn is_sealed(&self, owner: &PublicKey, id: &MonitorId) -> bool {
        let Some(list) = self.lists.get(owner) else { return false };
        list.entries.get(id).is_some_and(|(number, _)| *number <= list.sealed_number)
    }

    /// This member's changes that the others cannot find in the chain yet.
    pub(crate) fn own_unsealed(&self) -> impl Iterator<Item = FrameItem> {
        self.lists.get(&self.own_key).into_iter().flat_map(|list| {
            let unsealed = list.entries.values().filter(|(number, _)| *number > list.sealed_number);
            unsealed.map(|(number, record)| FrameItem::Unsealed {
                number: *number,
                text: record.to_text(),
            })
        })
    }
}

impl OwnerList {
    fn definitions(&self) -> impl Iterator<Item = (MonitorId, &Definition)> {
        let set = self.entries.iter().filter_map(|(id, (_, record))| match record {
            MonitorRecord::Set(definition) => Some((*id, definition)),
            MonitorRecord::Remove(_) | MonitorRecord::Incidents(_) => None,
        });
        set.take(MONITORS_PER_MEMBER_MAX)
    }
}
