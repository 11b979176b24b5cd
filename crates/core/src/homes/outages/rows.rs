//! Stores the logs in `Table::Watched`, which holds what only this node knows: pruning and jumps
//! leave it alone, and a backup has it.
//!
//! Release 0.2.0 must accept the database, and it wants each value of that table to be a
//! [`Watched`]. But it skips keys that are not 32 bytes long. So all data is in the keys, which are
//! longer, and each value is an empty `Watched`:
//!
//! `"outages" ‖ address of the writer ‖ row`

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::PeerOutageLog;
use crate::contract::tables::{self, DbView, Overlay, Table};
use crate::homes::watchers::Watched;
use crate::types::address::Address;
use crate::types::clock::Timestamp;
use crate::types::codec;
use crate::types::message::outage::{Entry, Log};

const OUTAGE_KEY_PREFIX: &[u8] = b"outages";

#[derive(Serialize, Deserialize)]
enum Row {
    /// The time that the log covers.
    Span {
        since: Timestamp,
        until: Timestamp,
    },
    Entry(Entry),
}

/// All stored logs, by their writers.
pub(super) fn load(db: &dyn DbView) -> BTreeMap<Address, PeerOutageLog> {
    let mut logs: BTreeMap<Address, PeerOutageLog> = BTreeMap::new();
    let rows = outage_row_keys(db).filter_map(|key| tables::parse(&key[OUTAGE_KEY_PREFIX.len()..]));
    for (writer, row) in rows {
        let held = logs.entry(writer).or_default();
        match row {
            Row::Span { since, until } => {
                held.log.since = since;
                held.complete_until = until;
            }
            Row::Entry(entry) => held.log.entries.push(entry),
        }
    }
    for held in logs.values_mut() {
        held.log.entries.sort();
    }
    logs
}

/// Replaces the stored logs with these, each with its writer and the time up to which it is
/// complete. Rows that stay are not written.
pub(super) fn save<'a>(
    db: &mut Overlay,
    logs: impl Iterator<Item = (Address, &'a Log, Timestamp)>,
) {
    let mut wanted = BTreeSet::new();
    for (writer, log, until) in logs {
        let entries = log.entries.iter().cloned().map(Row::Entry);
        let rows = entries.chain([Row::Span { since: log.since, until }]);
        wanted.extend(rows.map(|row| codec::encode_with_prefix(OUTAGE_KEY_PREFIX, &(writer, row))));
    }
    let stored: BTreeSet<Vec<u8>> = outage_row_keys(db).collect();
    for key in stored.difference(&wanted) {
        db.delete(Table::Watched, key.clone());
    }
    for key in wanted.difference(&stored) {
        db.put(Table::Watched, key.clone(), &Watched::default());
    }
}

fn outage_row_keys(db: &dyn DbView) -> impl Iterator<Item = Vec<u8>> {
    let keys = tables::entries(db, Table::Watched, OUTAGE_KEY_PREFIX.to_vec()).map(|(key, _)| key);
    // The public key of a watched member may begin with the prefix, too.
    keys.take_while(|key| key.starts_with(OUTAGE_KEY_PREFIX)).filter(|key| key.len() != 32)
}
