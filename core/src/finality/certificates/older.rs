//! The seals below the floor, which an archive node fetches once it has their blocks. They are verified one after another like
//! new ones, by a `Certificates` of their own.

use std::rc::Rc;

use super::{Certificates, Fetch};
use crate::contract::tables::{self, Reader, StoredSeal};
use crate::types::checkpoint::Checkpoint;
use crate::types::key::Verifier;
use crate::types::network::Network;

/// Its requests have numbers from here on, apart from those for new seals.
const FIRST_REQUEST: u32 = 1 << 30;

impl Certificates {
    /// Fetches the seals after the first index, up to the second.
    pub fn older(
        network: Rc<Network>,
        verifier: Verifier,
        db: &dyn Reader,
        (after, end): (u64, u64),
    ) -> Certificates {
        let fetch = Fetch::new(network.clock.slot_ms).numbered_from(FIRST_REQUEST);
        let mut older = Certificates::at_genesis(network, verifier, fetch);
        // If that seal cannot be read, all are fetched.
        let _ = tables::seal(db, after).map(|stored| older.load_at(db, &stored));
        older.end = Some(end);
        older
    }

    /// Whether a seal may be the next of the older ones: its block is on our chain, and we hold no other.
    pub(super) fn fits_older(&self, seal: &Checkpoint, db: &dyn Reader) -> bool {
        let is_other = |held: StoredSeal| held.checkpoint() != seal;
        self.end.is_none()
            || tables::main_hash(db, seal.height) == Some(seal.block)
                && !tables::seal(db, seal.index).is_some_and(is_other)
    }
}
