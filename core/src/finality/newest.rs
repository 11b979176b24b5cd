//! The newest certified seal and the newest adopted one. Whoever asks how far finality has come
//! asks here.
//!
//! A seal is *certified* when `certificates.rs` has verified and stored it. It is *adopted* when
//! the best chain has reached its block and our own state there is the one that was signed. The
//! seals in between are points that the chain must contain, and that is all that the tree of blocks
//! is told.

use std::cmp::Ordering;
use std::rc::Rc;

use crate::contract::tables::{self, Reader};
use crate::rules::sealed::Anchor;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::Height;
use crate::types::network::Network;

/// How far seals are certified and adopted. By index, `anchor <= adopted <= certified`.
pub(crate) struct NewestSeals {
    anchor: Rc<Anchor>,
    /// The checkpoint of `anchor`, or a quick seal after it.
    adopted: Checkpoint,
    /// The seal after the adopted one, if it is certified.
    next_to_adopt: Option<Checkpoint>,
    certified: Checkpoint,
    certified_round_seal: Checkpoint,
    /// The newest checkpoint that the network file lists.
    listed_in_network_file: Option<Checkpoint>,
}

impl NewestSeals {
    pub(crate) fn new(anchor: Rc<Anchor>, network: &Network) -> NewestSeals {
        let listed_in_network_file = network
            .checkpoints
            .last()
            .map(|listed_in_network_file| listed_in_network_file.checkpoint);
        let adopted = anchor.checkpoint;
        NewestSeals {
            anchor,
            adopted,
            next_to_adopt: None,
            certified: adopted,
            certified_round_seal: adopted,
            listed_in_network_file,
        }
    }

    /// The newest adopted round seal, with its state.
    pub(crate) fn anchor(&self) -> &Rc<Anchor> {
        &self.anchor
    }

    /// The newest adopted seal of either kind.
    pub(crate) fn adopted(&self) -> &Checkpoint {
        &self.adopted
    }

    pub(crate) fn certified_round_seal(&self) -> &Checkpoint {
        &self.certified_round_seal
    }

    pub(crate) fn certified(&self) -> &Checkpoint {
        &self.certified
    }

    /// The seal that is to be adopted next.
    pub(crate) fn next_to_adopt(&self) -> Option<&Checkpoint> {
        self.next_to_adopt.as_ref()
    }

    /// The newest listed checkpoint, as long as it is not adopted.
    pub(crate) fn unadopted_listed_seal(&self) -> Option<&Checkpoint> {
        self.listed_in_network_file.as_ref().filter(|listed| listed.index > self.adopted.index)
    }

    /// The newest seal that the chain must contain: certified or listed.
    pub(crate) fn newest_required(&self) -> &Checkpoint {
        self.unadopted_listed_seal()
            .filter(|it| it.index > self.certified.index)
            .unwrap_or(&self.certified)
    }

    /// The certified seal after an index.
    pub(crate) fn certified_after(&self, index: u64, db: &dyn Reader) -> Option<Checkpoint> {
        let stored = (index < self.certified.index).then(|| tables::seal(db, index + 1))??;
        Some(*stored.checkpoint())
    }

    /// The last seal whose block has this height, among those that are certified and not adopted.
    pub(crate) fn at_height(&self, height: Height, db: &dyn Reader) -> Option<Checkpoint> {
        let (mut low, mut high) = (self.adopted.index, self.certified.index + 1);
        // Heights ascend with the index.
        while high - low > 1 {
            let middle = low.midpoint(high);
            let seal = self.certified_after(middle - 1, db)?;
            match seal.height.cmp(&height) {
                Ordering::Less => low = middle,
                Ordering::Equal if seal.is_quick() => {
                    return self
                        .certified_after(middle, db)
                        .filter(|it| it.height == height)
                        .or(Some(seal));
                }
                Ordering::Equal => return Some(seal),
                Ordering::Greater => high = middle,
            }
        }
        None
    }

    /// Adds a certified seal. False, and nothing changes, if it is not the one after the newest.
    pub(crate) fn add_certified(&mut self, seal: &Checkpoint) -> bool {
        let follows = seal.index == self.certified.index + 1;
        if follows {
            self.certified = *seal;
            self.next_to_adopt.get_or_insert(*seal);
            if !seal.is_quick() {
                self.certified_round_seal = *seal;
            }
        }
        follows
    }

    /// Marks the next certified seal as adopted. `anchor` is its state, if it is a round seal.
    pub(crate) fn adopt(&mut self, seal: Checkpoint, anchor: Option<Rc<Anchor>>, db: &dyn Reader) {
        debug_assert_eq!(self.next_to_adopt, Some(seal), "seals are adopted in order");
        (self.adopted, self.next_to_adopt) = (seal, self.certified_after(seal.index, db));
        if let Some(anchor) = anchor {
            self.anchor = anchor;
        }
    }

    /// Forgets the certified seals above the adopted one.
    pub(crate) fn forget_unadopted(&mut self) {
        (self.certified, self.certified_round_seal) = (self.adopted, self.anchor.checkpoint);
        self.next_to_adopt = None;
    }
}
