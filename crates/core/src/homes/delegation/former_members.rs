//! Remembers the boards that we watched until their registration ended.
//!
//! Such a board has one more alert to delegate, and may be switched off just then. Its contact is
//! not kept, since the request brings it. The rows have the form that `outages/rows.rs` explains:
//!
//! `"former member" ‖ key ‖ time of the seal`

use std::collections::BTreeMap;

use crate::contract::tables::{self, DbView, Overlay, Table};
use crate::homes::watchers::Watched;
use crate::types::checkpoint::REGISTRY_MAX;
use crate::types::clock::{DAY_MS, Timestamp};
use crate::types::codec;
use crate::types::key::PublicKey;

const KEY_PREFIX: &[u8] = b"former member";
/// For how long a former member is served.
pub(super) const SERVED_MS: u64 = 30 * DAY_MS;

/// Each board with the time of the seal that has ended its membership.
pub(super) struct FormerMembers(BTreeMap<PublicKey, Timestamp>);

impl FormerMembers {
    pub(super) fn load(db: &dyn DbView) -> FormerMembers {
        let keys = tables::entries(db, Table::Watched, KEY_PREFIX.to_vec()).map(|(key, _)| key);
        let rows = keys.take_while(|key| key.starts_with(KEY_PREFIX));
        FormerMembers(rows.filter_map(|key| tables::parse(&key[KEY_PREFIX.len()..])).collect())
    }

    pub(super) fn contains(&self, board: &PublicKey) -> bool {
        self.0.contains_key(board)
    }

    /// Adds the boards that have `left` with this seal, and forgets the boards that left long ago.
    pub(super) fn update(&mut self, db: &mut Overlay, sealed_at: Timestamp, left: &[PublicKey]) {
        self.0.retain(|board, left_at| {
            let is_kept = sealed_at.since(*left_at) < SERVED_MS && !left.contains(board);
            if !is_kept {
                db.delete(Table::Watched, row_key(board, *left_at));
            }
            is_kept
        });

        let room = REGISTRY_MAX.saturating_sub(self.0.len());
        for board in left.iter().take(room) {
            self.0.insert(*board, sealed_at);
            db.put(Table::Watched, row_key(board, sealed_at), &Watched::default());
        }
    }
}

fn row_key(board: &PublicKey, left_at: Timestamp) -> Vec<u8> {
    codec::encode_with_prefix(KEY_PREFIX, &(board, left_at))
}
