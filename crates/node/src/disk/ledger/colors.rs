//! The coloured lists of a ledger: lists of hosts that the controller publishes for the PoW node's
//! plugins.

use std::collections::BTreeMap;

use hypernode_core::contract::ledger_news::LedgerError;
use rusqlite::limits::Limit;
use rusqlite::{Connection, Row};

use super::access::ChangeStamp;
use super::{LedgerFile, refuse_compressed, to_fault};

/// The items of each coloured list, by the name of its colour.
pub type HostListsByColor = BTreeMap<String, Vec<String>>;

/// The longest list that is read. Bismuth takes 100,000 characters.
const LIST_BYTES_MAX: i32 = 512 * 1024;
/// The colours that plugins expect, even if their lists are empty.
const KNOWN_COLORS: [&str; 11] = [
    "white",
    "cloud",
    "brown",
    "bismuth",
    "gray",
    "blue",
    "red",
    "orange",
    "black",
    "rainbow",
    "bootstrap",
];

impl LedgerFile {
    /// Reads each colour's list from the newest row `color:NAME` that the controller has sent. Rows
    /// that were sent *to* the controller do not count, since anybody can send them.
    pub fn read_host_lists(&mut self, controller: &str) -> Result<HostListsByColor, LedgerError> {
        self.opener.read(|connection, _| {
            refuse_compressed(connection)?;
            read_newest_lists(connection, controller).map_err(to_fault)
        })
    }

    /// A value that changes when the ledger is written.
    pub fn change_stamp(&self) -> ChangeStamp {
        self.opener.change_stamp()
    }
}

fn read_newest_lists(
    connection: &Connection,
    controller: &str,
) -> rusqlite::Result<HostListsByColor> {
    let mut colors: HostListsByColor =
        KNOWN_COLORS.iter().map(|name| ((*name).to_owned(), Vec::new())).collect();
    connection.set_limit(Limit::SQLITE_LIMIT_LENGTH, LIST_BYTES_MAX)?;
    // The plus keeps SQLite on Bismuth's index of senders.
    let sql = "SELECT substr(operation, 7), CAST(coalesce(openfield, '') AS TEXT) FROM transactions \
               WHERE address = ?1 AND +operation GLOB 'color:?*' AND +block_height > 0 \
               ORDER BY +block_height, rowid";
    let mut statement = connection.prepare(sql)?;
    let mut rows = statement.query([controller])?;
    while let Some(row) = rows.next()? {
        let color = read_text(row, 0)?;
        let list = read_text(row, 1)?;
        colors.insert(color, list.trim().split(',').map(str::to_owned).collect());
    }
    Ok(colors)
}

fn read_text(row: &Row<'_>, column: usize) -> rusqlite::Result<String> {
    Ok(String::from_utf8_lossy(row.get_ref(column)?.as_bytes()?).into_owned())
}
