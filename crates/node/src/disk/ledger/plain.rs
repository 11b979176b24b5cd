//! Refuses ledgers that could keep the node busy for ever.
//!
//! The ledger is an SQLite file that other software writes, and SQLite computes whatever the schema
//! in the file says. A view can have endless rows, a generated column can take hours for one row,
//! and a pipe in the place of the journal makes opening it wait. The node reads the ledger in its
//! only thread, so each of these would stop it. An honest PoW node writes plain tables only, so
//! nothing is lost by refusing the rest.

use std::fs;
use std::path::Path;

use hypernode_core::contract::ledger_news::LedgerError;
use rusqlite::Connection;
use rusqlite::config::DbConfig;

use super::{COLUMNS, to_fault};

/// Instructions of SQLite's virtual machine that show that something is computed, not stored: a
/// virtual table, or a function in a generated column.
const COMPUTING_OPCODES: [&str; 3] = ["VOpen", "Function", "PureFunc"];

/// Has SQLite refuse views on this connection, also when the schema changes later.
pub(crate) fn refuse_views(connection: &Connection) -> Result<(), LedgerError> {
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_VIEW, false).map_err(to_fault)?;
    Ok(())
}

/// Checks that all columns that we read are stored data. It also fails if the table or a column is
/// missing, so that another file is not taken for an empty ledger. The schema can change at any
/// time, so call this in the transaction that reads the rows.
pub(crate) fn check_columns_are_stored(connection: &Connection) -> Result<(), LedgerError> {
    let sql = format!("EXPLAIN SELECT {COLUMNS}, operation, openfield FROM transactions");
    let mut statement = connection.prepare(&sql).map_err(to_fault)?;
    let mut rows = statement.query([]).map_err(to_fault)?;
    while let Some(row) = rows.next().map_err(to_fault)? {
        let opcode: String = row.get("opcode").map_err(to_fault)?;
        if COMPUTING_OPCODES.contains(&opcode.as_str()) {
            return Err(LedgerError::Foreign("its `transactions` is not a plain table".to_owned()));
        }
    }
    Ok(())
}

/// SQLite opens the journal beside the ledger whenever there is one. Opening a pipe would wait for
/// a writer. (In the place of the files `-wal` and `-shm` a pipe is an error at once.)
pub(crate) fn check_journal_file_type(journal: &Path) -> Result<(), LedgerError> {
    match fs::metadata(journal) {
        Ok(found) if !found.is_file() => {
            Err(LedgerError::Damaged("the journal beside it is not a regular file".to_owned()))
        }
        Ok(_) | Err(_) => Ok(()),
    }
}
