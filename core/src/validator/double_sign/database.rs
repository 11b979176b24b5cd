//! Finds our own newest blocks in the database, to compare the sign state with them at the start.

use crate::contract::tables::{self, DutyRecord, Reader, Table};
use crate::types::clock::{Height, Round, Slot};
use crate::types::key::PublicKey;
use crate::types::point::Point;
use crate::types::sign::BlockRecord;

/// Our newest block among the stored headers, on all forks, from `heights` below the tip upwards.
pub fn newest_block(
    own: PublicKey,
    heights: u64,
    tip: &Point,
    db: &dyn Reader,
) -> Option<BlockRecord> {
    let from = Height(tip.height.0.saturating_sub(heights));
    let mut newest: Option<BlockRecord> = None;
    for (_, stored) in tables::headers(db, from) {
        if stored.header.header.forger == own && !stored.header.header.is_further() {
            let (round, slot) = (stored.header.header.round, stored.header.header.slot);
            if newest.is_none_or(|newest| (newest.round, newest.slot) < (round, slot)) {
                newest = Some(BlockRecord { round, slot, hash: stored.header.hash() });
            }
        }
    }
    newest
}

/// The newest block that we forged in the slot `from` or later, by the record of our duties. It tells of blocks that the
/// database no longer holds.
pub fn newest_duty(from: (Round, Slot), db: &dyn Reader) -> Option<BlockRecord> {
    let duties = tables::entries(db, Table::Duties, tables::duty_key(from.0, from.1));
    let forged = duties.filter_map(|(key, value)| {
        let (round, slot) = tables::parse_duty_key(&key)?;
        match tables::parse(&value)? {
            DutyRecord::Forged(hash) => Some(BlockRecord { round, slot, hash }),
            DutyRecord::Missed(_) => None,
        }
    });
    forged.last()
}
