//! Reads the PoW ledger (`docs/protocol.md` §5), an SQLite file that the PoW node writes.
//!
//! Reading never waits for a lock, and is done in short slices with no lock held between them, so
//! that neither our event loop nor the PoW node is delayed. Rows are read in file order while that
//! is the order of the chain, and otherwise by height: Bismuth writes the mirror rows (those with
//! negative heights) of a batch of blocks first. The content of a cell is never trusted.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use hypernode_core::coin::registry::ledger::PowBlockRef;
use hypernode_core::contract::ledger_news::{LedgerError, LedgerNews};
use hypernode_core::types::hash::hash;
use hypernode_core::types::pow::{DATA_MAX, LedgerTip, PowBlock};
use rusqlite::{
    Connection, ErrorCode, OptionalExtension, Rows, Statement, params, params_from_iter,
};

use access::LedgerOpener;
use gather::{BLOCK_ROWS_MAX, BlockBuilder, COMPRESSED_ROW_SENDERS, ParsedRow};

mod access;
mod cell;
mod colors;
mod cutoffs;
mod dummy;
mod gather;
mod plain;
mod watch;

pub use colors::HostListsByColor;
pub use dummy::{DummyError, DummyLedger, DummyTransaction};
pub use watch::LedgerPoller;

/// One call of `read` stops after about this many rows, which take a quarter of a megabyte.
const ROWS_PER_READ: usize = 2_048;
/// The most rows for reading by height without an index, where each query scans them all.
const UNINDEXED_ROWS_MAX: i64 = 200_000;
/// The most consecutive rows without a height. Each read has to skip them again.
const HEIGHTLESS_ROWS_MAX: usize = 10_000;
/// The most bytes of an operation or of its data that are read. Whoever sends a transaction chooses
/// these texts, so a longer text is no damage. But it is too long for any registry request, and
/// reading many of them would hold up the node for seconds.
const FREE_TEXT_BYTES_MAX: usize = 2 * DATA_MAX;
/// The memory that is planned for a ledger. It is enough for Bismuth's million rows
/// (`benches/ledger.rs`). A ledger that takes more gives the health reason `ledger_large`.
pub const MEMORY_BYTES: u64 = 32 * 1024 * 1024;
/// How many heights one query covers, at first and at most, and how long it should take.
const HEIGHTS_PER_QUERY_INITIAL: u64 = 64;
const HEIGHTS_PER_QUERY_MAX: u64 = 4_096;
const QUERY_TIME_TARGET: Duration = Duration::from_millis(4);

/// The columns that are read, apart from the two free texts `operation` and `openfield`.
const COLUMNS: &str =
    "rowid, block_height, timestamp, address, recipient, amount, fee, reward, block_hash";

/// A reader of the PoW ledger's SQLite file.
pub struct LedgerFile {
    opener: LedgerOpener,
    order: ReadOrder,
}

/// The order in which the ledger's rows are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ReadOrder {
    /// By row id. This needs each block's rows to follow those of all earlier blocks.
    File,
    /// By height, with `width` heights per query. Invariant: `1 <= width <= HEIGHTS_PER_QUERY_MAX`.
    Height { width: u64 },
}

impl LedgerFile {
    /// Creates a reader. The file is not opened until the first read.
    pub fn new(path: &Path) -> LedgerFile {
        LedgerFile { opener: LedgerOpener::new(path), order: ReadOrder::File }
    }

    /// The path of the ledger's file.
    pub fn path(&self) -> &Path {
        self.opener.path()
    }

    /// Finds the newest block from the last rows of the file. `None` if none of them was mined.
    pub fn newest_block(&mut self) -> Result<Option<LedgerTip>, LedgerError> {
        self.opener.read(|connection, _| {
            let clauses = format!("ORDER BY rowid DESC LIMIT {BLOCK_ROWS_MAX}");
            let mut statement = prepare_row_query(connection, &clauses)?;
            let mut rows = statement.query([]).map_err(to_fault)?;
            let mut times = BTreeMap::new();
            let mut height = 0;
            while times.len() < LedgerTip::SAMPLE_BLOCKS {
                let Some(row) = next_block_row(&mut rows)? else { break };
                height = row.height.unsigned_abs().max(height);
                if let Some(mined_at) = row.mined_at() {
                    times.insert(row.height, mined_at);
                }
            }
            Ok(LedgerTip::new(height, times.into_values().rev()))
        })
    }

    /// Reads the blocks after `tip`, and stops when about `budget` has passed.
    pub fn read(&mut self, tip: Option<PowBlockRef>, budget: Duration) -> LedgerNews {
        let order = &mut self.order;
        let found = self.opener.read(|connection, is_new_file| {
            if is_new_file {
                // The file was replaced, and the new one may be in the order of the chain.
                *order = ReadOrder::File;
            }
            if is_new_file || tip.is_none() {
                refuse_compressed(connection)?;
            }

            // On a slow machine, opening the file alone would use up the budget.
            let until = now() + budget;
            match *order {
                ReadOrder::File => read_in_file_order(connection, tip, until),
                ReadOrder::Height { width } => read_by_height(connection, tip, width, until),
            }
        });

        match found {
            Ok(found) => {
                self.order = found.next_read_order.unwrap_or(self.order);
                found.news
            }
            Err(fault) => LedgerNews::Fault(fault),
        }
    }
}

/// The result of one read, and the order for the next read if that changes.
struct ReadResult {
    news: LedgerNews,
    next_read_order: Option<ReadOrder>,
}

impl From<LedgerNews> for ReadResult {
    fn from(news: LedgerNews) -> ReadResult {
        ReadResult { news, next_read_order: None }
    }
}

#[allow(clippy::disallowed_methods, reason = "a slice of reading is as long as it may be")]
fn now() -> Instant {
    Instant::now()
}

/// Fails if Bismuth has compressed the ledger, which replaces old rows with sums at the lowest
/// height. A large file without an index is not searched: it fails when those rows are read.
fn refuse_compressed(connection: &Connection) -> Result<(), LedgerError> {
    if !can_read_by_height(connection)? {
        return Ok(());
    }
    let [first, second] = COMPRESSED_ROW_SENDERS;
    let sql = format!(
        "SELECT 1 FROM (SELECT address FROM transactions WHERE block_height > 0 \
         ORDER BY block_height LIMIT {ROWS_PER_READ}) WHERE address IN ('{first}', '{second}')"
    );
    if query_integer(connection, &sql, [])?.is_some() {
        return Err(LedgerError::compressed());
    }
    Ok(())
}

/// Classifies an SQLite error. Its text may quote the file, so control characters are escaped.
fn to_fault(error: rusqlite::Error) -> LedgerError {
    // No such table, or no such column.
    if let rusqlite::Error::SqlInputError { msg, .. } = &error {
        return LedgerError::Foreign(escape(msg));
    }
    match error.sqlite_error_code() {
        Some(ErrorCode::DatabaseBusy | ErrorCode::DatabaseLocked) => LedgerError::Locked,
        Some(ErrorCode::CannotOpen | ErrorCode::PermissionDenied | ErrorCode::ReadOnly) => {
            LedgerError::Missing(error.to_string())
        }
        // The file could not be read, which says nothing about its content.
        Some(ErrorCode::OutOfMemory) => LedgerError::Missing(error.to_string()),
        Some(ErrorCode::TooBig) => LedgerError::Damaged(format!(
            "an address, an amount or a hash in it has more than {} KiB",
            access::ROW_BYTES_MAX / 1024
        )),
        Some(ErrorCode::Unknown) => LedgerError::Foreign(escape(&error.to_string())),
        _ => LedgerError::Damaged(escape(&error.to_string())),
    }
}

fn escape(text: &str) -> String {
    text.escape_debug().to_string()
}

fn prepare_row_query<'a>(
    connection: &'a Connection,
    clauses: &str,
) -> Result<Statement<'a>, LedgerError> {
    // `octet_length` does not read the text. Question marks stand in for data that is too long.
    let sql = format!(
        "SELECT {COLUMNS}, \
         iif(octet_length(operation) > {FREE_TEXT_BYTES_MAX}, NULL, operation), \
         iif(octet_length(openfield) > {FREE_TEXT_BYTES_MAX}, printf('%.{FREE_TEXT_BYTES_MAX}c', '?'), openfield) \
         FROM transactions {clauses}"
    );
    connection.prepare(&sql).map_err(to_fault)
}

/// Reads the blocks after `tip` in the order of their row ids.
fn read_in_file_order(
    connection: &Connection,
    tip: Option<PowBlockRef>,
    until: Instant,
) -> Result<ReadResult, LedgerError> {
    if let Some(tip) = tip
        && block_ending_at(connection, tip.last_row)?.is_none_or(|found| found.id != tip.id)
    {
        // The tip may come from a summary that was read by height, which gives other ids.
        if can_read_by_height(connection)? && is_block_unchanged(connection, tip)? {
            return read_by_height(connection, Some(tip), HEIGHTS_PER_QUERY_INITIAL, until);
        }
        return Ok(LedgerNews::Gone { id: tip.id }.into());
    }

    let mut statement = prepare_row_query(connection, "WHERE rowid > ?1 ORDER BY rowid")?;
    let after = tip.map_or(i64::MIN, |tip| tip.last_row);
    let mut rows = statement.query(params![after]).map_err(to_fault)?;

    let mut builder = BlockBuilder::default();
    let mut blocks = Vec::new();
    let mut rows_read = 0;
    let mut heightless_rows = 0;
    let mut highest = tip.map(|tip| tip.height);
    loop {
        let Some(row) = rows.next().map_err(to_fault)? else {
            blocks.extend(builder.finish());
            break;
        };
        let Some(raw) = ParsedRow::read(row).map_err(to_fault)? else {
            count_heightless_row(&mut heightless_rows)?;
            continue;
        };
        heightless_rows = 0;

        // A mirror row has the negative height of its block.
        let height = raw.height.unsigned_abs();
        let begins_block = builder.height() != Some(height);
        if begins_block {
            let is_first_row = blocks.is_empty() && builder.height().is_none();
            if is_first_row && highest == Some(height) {
                // The tip has gained rows since it was read, so it must be read again.
                let id = tip.expect("it has this height").id;
                return Ok(LedgerNews::Gone { id }.into());
            }
            if highest.is_some_and(|highest| height <= highest) {
                // The file is not in the order of the chain, so all of it is read again by height.
                return Ok(ReadResult {
                    news: LedgerNews::Anew,
                    next_read_order: Some(ReadOrder::Height { width: HEIGHTS_PER_QUERY_INITIAL }),
                });
            }
            highest = Some(height);
            blocks.extend(builder.finish());
            let is_budget_spent = rows_read >= ROWS_PER_READ || now() >= until;
            if is_budget_spent && !blocks.is_empty() {
                let is_at_end = false;
                return Ok(to_read_result(tip, blocks, is_at_end));
            }
        }

        builder.push(raw)?;
        rows_read += 1;
    }

    let is_at_end = true;
    Ok(to_read_result(tip, blocks, is_at_end))
}

fn to_read_result(tip: Option<PowBlockRef>, blocks: Vec<PowBlock>, is_at_end: bool) -> ReadResult {
    // A damaged block counts as the end. Otherwise the caller would reread it in a busy loop.
    let end = is_at_end || blocks.iter().any(|block| block.damage.is_some());
    LedgerNews::Blocks { after: tip.map(|tip| tip.id), blocks, end }.into()
}

/// Counts a row without a height, and fails if there are too many in a row.
fn count_heightless_row(count: &mut usize) -> Result<(), LedgerError> {
    *count += 1;
    if *count > HEIGHTLESS_ROWS_MAX {
        let what = format!("more than {HEIGHTLESS_ROWS_MAX} rows in a row have no height");
        return Err(LedgerError::Damaged(what));
    }
    Ok(())
}

/// Reads the block that ends at the row id `last_row`, if there is one.
fn block_ending_at(
    connection: &Connection,
    last_row: i64,
) -> Result<Option<PowBlock>, LedgerError> {
    let mut statement = prepare_row_query(connection, "WHERE rowid <= ?1 ORDER BY rowid DESC")?;
    let mut rows = statement.query(params![last_row]).map_err(to_fault)?;
    let mut block_rows: Vec<ParsedRow> = Vec::new();
    let mut heightless_rows = 0;
    while let Some(row) = rows.next().map_err(to_fault)? {
        let Some(raw) = ParsedRow::read(row).map_err(to_fault)? else {
            count_heightless_row(&mut heightless_rows)?;
            continue;
        };
        let height = raw.height.unsigned_abs();
        match block_rows.first() {
            None if raw.row_id != last_row => return Ok(None),
            Some(first) if first.height.unsigned_abs() != height => break,
            // The block that we read earlier cannot have had so many rows.
            Some(_) if block_rows.len() == BLOCK_ROWS_MAX => return Ok(None),
            None | Some(_) => block_rows.push(raw),
        }
    }

    let mut builder = BlockBuilder::default();
    for raw in block_rows.into_iter().rev() {
        builder.push(raw)?;
    }
    Ok(builder.finish())
}

/// Reads the blocks after `tip` by height, whatever their order in the file. The first query covers
/// `width` heights.
fn read_by_height(
    connection: &Connection,
    tip: Option<PowBlockRef>,
    mut width: u64,
    until: Instant,
) -> Result<ReadResult, LedgerError> {
    if !can_read_by_height(connection)? {
        return Err(LedgerError::Disordered);
    }

    let last_row = last_row_id(connection)?;
    if let Some(tip) = tip {
        if !is_block_unchanged(connection, tip)? {
            return Ok(LedgerNews::Gone { id: tip.id }.into());
        }

        // New rows at heights that we have read already mean that all must be read again. The plus
        // keeps SQLite off the index of heights, so that it scans only the new rows.
        let sql = "SELECT 1 FROM transactions WHERE rowid > ?1 AND +block_height BETWEEN -?2 AND ?2 \
                   AND typeof(block_height) = 'integer' LIMIT 1";
        if query_integer(connection, sql, [tip.last_row, height_to_sql(tip.height)])?.is_some() {
            return Ok(LedgerNews::Anew.into());
        }
    }

    let mut from = tip.map_or(0, |tip| tip.height.saturating_add(1));
    let mut blocks = Vec::new();
    let mut rows_read = 0;
    let is_at_end = loop {
        let Some(first_height) = next_height(connection, from)? else { break true };
        debug_assert!((1..=HEIGHTS_PER_QUERY_MAX).contains(&width));

        let last_height = first_height.saturating_add(width - 1);
        let started = now();
        let found = read_height_range(connection, first_height, last_height, last_row)?;
        let rows: usize = found.iter().map(|block| block.rows.len()).sum();
        rows_read += rows;
        blocks.extend(found);
        from = last_height.saturating_add(1);

        // Halve the range of heights after a large or slow query, and otherwise double it.
        let is_expensive = rows > ROWS_PER_READ / 4 || now() - started > QUERY_TIME_TARGET;
        width =
            if is_expensive { (width / 2).max(1) } else { (width * 2).min(HEIGHTS_PER_QUERY_MAX) };

        if (now() >= until && !blocks.is_empty()) || rows_read >= ROWS_PER_READ {
            break false;
        }
    };

    let next_read_order = Some(ReadOrder::Height { width });
    Ok(ReadResult { next_read_order, ..to_read_result(tip, blocks, is_at_end) })
}

fn last_row_id(connection: &Connection) -> Result<i64, LedgerError> {
    Ok(query_integer(connection, "SELECT max(rowid) FROM transactions", [])?.unwrap_or(0))
}

/// Whether queries by height are fast: the table is small, or has an index on heights.
fn can_read_by_height(connection: &Connection) -> Result<bool, LedgerError> {
    Ok(last_row_id(connection)? <= UNINDEXED_ROWS_MAX || has_height_index(connection)?)
}

/// Whether a block that was read by height is still the same.
fn is_block_unchanged(connection: &Connection, block: PowBlockRef) -> Result<bool, LedgerError> {
    let here = read_height_range(connection, block.height, block.height, block.last_row)?;
    Ok(here.first().is_some_and(|found| found.id == block.id))
}

/// The lowest absolute height, at or above `from`, that has rows.
fn next_height(connection: &Connection, from: u64) -> Result<Option<u64>, LedgerError> {
    let above = "SELECT block_height FROM transactions \
                 WHERE block_height BETWEEN ?1 AND 9223372036854775807 \
                 AND typeof(block_height) = 'integer' ORDER BY block_height LIMIT 1";
    let below = "SELECT block_height FROM transactions \
                 WHERE block_height BETWEEN -9223372036854775807 AND -?1 \
                 AND typeof(block_height) = 'integer' ORDER BY block_height DESC LIMIT 1";
    let Ok(from) = i64::try_from(from) else { return Ok(None) };
    let above = query_integer(connection, above, [from])?;
    let below = query_integer(connection, below, [from])?;
    Ok(above.into_iter().chain(below).map(i64::unsigned_abs).min())
}

/// Runs a query and returns the integer in its first row, if there is one.
fn query_integer<const N: usize>(
    connection: &Connection,
    sql: &str,
    parameters: [i64; N],
) -> Result<Option<i64>, LedgerError> {
    let mut statement = connection.prepare(sql).map_err(to_fault)?;
    let first = statement.query_row(params_from_iter(parameters), |row| row.get(0));
    first.optional().map(Option::flatten).map_err(to_fault)
}

fn height_to_sql(height: u64) -> i64 {
    i64::try_from(height).unwrap_or(i64::MAX)
}

/// Reads the blocks `from..=to`, ignoring rows after `last_row`. Stops at about `ROWS_PER_READ`
/// rows.
fn read_height_range(
    connection: &Connection,
    from: u64,
    to: u64,
    last_row: i64,
) -> Result<Vec<PowBlock>, LedgerError> {
    // The index answers each query in order. One query for both signs would sort all rows.
    let mut own = prepare_row_query(
        connection,
        "WHERE block_height BETWEEN ?1 AND ?2 AND +rowid <= ?3 ORDER BY block_height",
    )?;
    let mut mirrors = prepare_row_query(
        connection,
        "WHERE block_height BETWEEN -?2 AND -max(?1, 1) AND +rowid <= ?3 ORDER BY block_height DESC",
    )?;
    let bounds = params![height_to_sql(from), height_to_sql(to), last_row];
    let mut sides =
        [own.query(bounds).map_err(to_fault)?, mirrors.query(bounds).map_err(to_fault)?];

    // Merge the two queries by absolute height, one whole block at a time.
    let mut heads = [next_block_row(&mut sides[0])?, next_block_row(&mut sides[1])?];
    let mut builder = BlockBuilder::default();
    let mut blocks = Vec::new();
    let mut rows_read = 0;
    while rows_read < ROWS_PER_READ {
        let lowest = heads.iter().flatten().map(|raw| raw.height.unsigned_abs()).min();
        let Some(height) = lowest else { break };
        for (head, side) in heads.iter_mut().zip(&mut sides) {
            while let Some(raw) = head.take_if(|raw| raw.height.unsigned_abs() == height) {
                builder.push(raw)?;
                *head = next_block_row(side)?;
                rows_read += 1;
            }
        }
        blocks.extend(builder.finish());
    }

    for block in &mut blocks {
        block.last_row = last_row;
        // Later blocks may have rows before `last_row`. A distinct id keeps a restarted node from
        // continuing in file order, which would skip them.
        block.id = hash("ledger-block-by-height", &[&block.id.0]);
    }
    Ok(blocks)
}

fn next_block_row(rows: &mut Rows<'_>) -> Result<Option<ParsedRow>, LedgerError> {
    while let Some(row) = rows.next().map_err(to_fault)? {
        if let Some(raw) = ParsedRow::read(row).map_err(to_fault)? {
            return Ok(Some(raw));
        }
    }
    Ok(None)
}

/// Whether `transactions` has an index whose first column is the height.
fn has_height_index(connection: &Connection) -> Result<bool, LedgerError> {
    let sql = "SELECT 1 FROM pragma_index_list('transactions') AS list, \
               pragma_index_info(list.name) AS info \
               WHERE info.seqno = 0 AND info.name = 'block_height' LIMIT 1";
    Ok(query_integer(connection, sql, [])?.is_some())
}
