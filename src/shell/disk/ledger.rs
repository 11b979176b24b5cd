//! Reads the companion's PoW ledger (`docs/protocol.md` §5): an SQLite file that somebody else writes.
//!
//! Read-only, without waiting for a lock, and in slices: between two of them nothing is held, so that neither the loop nor
//! the companion's writer waits for long. Rows are read in the order of the file while that is the order of the chain, and
//! else by height: Bismuth writes the mirror rows of a batch of blocks first. What is in a cell is never trusted, and never
//! an error of ours.

use std::path::Path;
use std::time::{Duration, Instant};

use rusqlite::{Connection, ErrorCode, Rows, Statement, params, params_from_iter};

use access::Access;
use gather::{BLOCK_ROWS_MAX, Gather, Raw, SUM_SENDERS};
use hypernode_core::contract::ledger_news::{LedgerFault, LedgerNews};
use hypernode_core::membership::ledger::PowBlockRef;
use hypernode_core::types::hash::hash;
use hypernode_core::types::pow::{DATA_MAX, PowBlock};

mod access;
mod cell;
mod colors;
mod dummy;
mod gather;
mod plain;
mod watch;

pub(crate) use colors::Colors;
pub use dummy::{DummyError, DummyLedger, Sent};
pub use watch::Watch;

/// Rows in a slice: a quarter of a megabyte of them.
const SLICE_ROWS: usize = 2_048;
/// Rows that a file without an index on heights may have when they are out of order: each look goes through all of them.
const UNINDEXED_ROWS: i64 = 200_000;
/// Rows without a height that may stand one after another: they are passed over, and each look would do so again.
const STRAY_ROWS_MAX: usize = 10_000;
/// Bytes of an operation or of its data that are still read. Whoever sends a transaction chooses these texts, so a longer one is
/// no damage. It is too long for any order, and to read many such would hold up the node for seconds.
const FREE_TEXT_BYTES: usize = 2 * DATA_MAX;
/// What a first read of a million rows may take, with the summary at its end (`docs/performance.md`).
pub const MEMORY_BYTES: u64 = 32 * 1024 * 1024;
/// Heights looked at together when they are out of order, at first and at most; and how long one look should take.
const WIDTH: u64 = 64;
const WIDTH_MAX: u64 = 4_096;
const LOOK: Duration = Duration::from_millis(4);

/// The columns that are read, but for the two free texts: `operation` and `openfield`.
const COLUMNS: &str =
    "rowid, block_height, timestamp, address, recipient, amount, fee, reward, block_hash";

/// The file of a ledger.
pub struct LedgerFile {
    access: Access,
    order: Order,
}

/// How its rows are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Order {
    /// As they stand in the file: each block's rows behind those of the blocks before.
    File,
    /// By height, so many heights at once.
    Height { width: u64 },
}

impl LedgerFile {
    /// The ledger at a path. Whether there is one, reading tells.
    pub fn new(path: &Path) -> LedgerFile {
        LedgerFile { access: Access::new(path), order: Order::File }
    }

    /// Where it is.
    pub fn path(&self) -> &Path {
        self.access.path()
    }

    /// Reads on behind a block, for about so long.
    pub fn read(&mut self, tip: Option<PowBlockRef>, budget: Duration) -> LedgerNews {
        let until = now() + budget;
        let order = &mut self.order;
        let found = self.access.read(|connection, is_another| {
            if is_another {
                // Another file may be in order.
                *order = Order::File;
            }
            if is_another || tip.is_none() {
                refuse_compressed(connection)?;
            }
            match *order {
                Order::File => in_file_order(connection, tip, until),
                Order::Height { width } => by_height(connection, tip, width, until),
            }
        });
        match found {
            Ok(found) => {
                self.order = found.order.unwrap_or(self.order);
                found.news
            }
            Err(fault) => LedgerNews::Fault(fault),
        }
    }
}

/// What a look came to, and how to read from now on when that changes.
struct Found {
    news: LedgerNews,
    order: Option<Order>,
}

impl From<LedgerNews> for Found {
    fn from(news: LedgerNews) -> Found {
        Found { news, order: None }
    }
}

#[allow(clippy::disallowed_methods, reason = "a slice of reading is as long as it may be")]
fn now() -> Instant {
    Instant::now()
}

/// Looks for the sums of a compressed ledger, which have the lowest height and stand at the end of the file. In a large file
/// without an index they are found when they are read.
fn refuse_compressed(connection: &Connection) -> Result<(), LedgerFault> {
    if !can_read_by_height(connection)? {
        return Ok(());
    }
    let [first, second] = SUM_SENDERS;
    let sql = format!(
        "SELECT 1 FROM (SELECT address FROM transactions WHERE block_height > 0 \
         ORDER BY block_height LIMIT {SLICE_ROWS}) WHERE address IN ('{first}', '{second}')"
    );
    number(connection, &sql, [])?.map_or(Ok(()), |_| Err(LedgerFault::compressed()))
}

/// What an error of SQLite says of the file. Its text may name what stands there: nothing of that may control a terminal.
fn fault(error: &rusqlite::Error) -> LedgerFault {
    let shown = |text: &str| text.escape_debug().to_string();
    // No such table, or no such column.
    if let rusqlite::Error::SqlInputError { msg, .. } = error {
        return LedgerFault::Foreign(shown(msg));
    }
    match error.sqlite_error_code() {
        Some(ErrorCode::DatabaseBusy | ErrorCode::DatabaseLocked) => LedgerFault::Locked,
        Some(ErrorCode::CannotOpen | ErrorCode::PermissionDenied | ErrorCode::ReadOnly) => {
            LedgerFault::Missing(error.to_string())
        }
        Some(ErrorCode::Unknown) => LedgerFault::Foreign(shown(&error.to_string())),
        _ => LedgerFault::Damaged(shown(&error.to_string())),
    }
}

fn prepare<'a>(connection: &'a Connection, rest: &str) -> Result<Statement<'a>, LedgerFault> {
    // `octet_length` does not read the text. Question marks stand in for data that is too long.
    let sql = format!(
        "SELECT {COLUMNS}, \
         iif(octet_length(operation) > {FREE_TEXT_BYTES}, NULL, operation), \
         iif(octet_length(openfield) > {FREE_TEXT_BYTES}, printf('%.{FREE_TEXT_BYTES}c', '?'), openfield) \
         FROM transactions {rest}"
    );
    connection.prepare(&sql).map_err(|error| fault(&error))
}

/// Reads behind the row of a block in the order of the file.
fn in_file_order(
    connection: &Connection,
    tip: Option<PowBlockRef>,
    until: Instant,
) -> Result<Found, LedgerFault> {
    let anew = || Found { news: LedgerNews::Anew, order: Some(Order::Height { width: WIDTH }) };
    if let Some(tip) = tip {
        if last_block(connection, tip.last_row)?.is_none_or(|found| found.id != tip.id) {
            // The block of a summary shows by its id that it was read by height. So we go on in that way.
            if can_read_by_height(connection)? && is_there_by_height(connection, tip)? {
                return by_height(connection, Some(tip), WIDTH, until);
            }
            return Ok(LedgerNews::Gone { id: tip.id }.into());
        }
    }
    let mut statement = prepare(connection, "WHERE rowid > ?1 ORDER BY rowid")?;
    let after = tip.map_or(i64::MIN, |tip| tip.last_row);
    let mut rows = statement.query(params![after]).map_err(|error| fault(&error))?;
    let mut gather = Gather::default();
    let mut blocks = Vec::new();
    let (mut count, mut stray) = (0, 0);
    let mut highest = tip.map(|tip| tip.height);
    loop {
        let Some(row) = rows.next().map_err(|error| fault(&error))? else {
            blocks.extend(gather.finish());
            break;
        };
        let Some(raw) = Raw::read(row).map_err(|error| fault(&error))? else {
            pass_over(&mut stray)?;
            continue;
        };
        stray = 0;
        let height = raw.height.unsigned_abs();
        if gather.height() != Some(height) {
            if highest == Some(height) && blocks.is_empty() && gather.height().is_none() {
                // More rows of a block that was taken for whole.
                let id = tip.expect("it has this height").id;
                return Ok(LedgerNews::Gone { id }.into());
            }
            if highest.is_some_and(|highest| height <= highest) {
                return Ok(anew());
            }
            highest = Some(height);
            blocks.extend(gather.finish());
            let is_over = count >= SLICE_ROWS || now() >= until;
            if is_over && !blocks.is_empty() {
                return Ok(news(tip, blocks, false));
            }
        }
        gather.push(raw)?;
        count += 1;
    }
    Ok(news(tip, blocks, true))
}

fn news(tip: Option<PowBlockRef>, blocks: Vec<PowBlock>, end: bool) -> Found {
    // Nothing counts behind damage: a reader that went on would come back to it at once, for ever.
    let end = end || blocks.iter().any(|block| block.damage.is_some());
    LedgerNews::Blocks { after: tip.map(|tip| tip.id), blocks, end }.into()
}

/// Counts a row without a height.
fn pass_over(stray: &mut usize) -> Result<(), LedgerFault> {
    *stray += 1;
    if *stray > STRAY_ROWS_MAX {
        let what = format!("more than {STRAY_ROWS_MAX} rows in a row have no height");
        return Err(LedgerFault::Damaged(what));
    }
    Ok(())
}

/// The block whose last row in the file is this one.
fn last_block(connection: &Connection, last_row: i64) -> Result<Option<PowBlock>, LedgerFault> {
    let mut statement = prepare(connection, "WHERE rowid <= ?1 ORDER BY rowid DESC")?;
    let mut rows = statement.query(params![last_row]).map_err(|error| fault(&error))?;
    let (mut of_block, mut stray): (Vec<Raw>, usize) = (Vec::new(), 0);
    while let Some(row) = rows.next().map_err(|error| fault(&error))? {
        let Some(raw) = Raw::read(row).map_err(|error| fault(&error))? else {
            pass_over(&mut stray)?;
            continue;
        };
        let height = raw.height.unsigned_abs();
        match of_block.first() {
            None if raw.row != last_row => return Ok(None),
            Some(first) if first.height.unsigned_abs() != height => break,
            // It has grown beyond what a block may have: it is another one.
            Some(_) if of_block.len() == BLOCK_ROWS_MAX => return Ok(None),
            None | Some(_) => of_block.push(raw),
        }
    }
    let mut gather = Gather::default();
    of_block.into_iter().rev().try_for_each(|raw| gather.push(raw))?;
    Ok(gather.finish())
}

/// Reads behind a height, whatever the order of the file.
fn by_height(
    connection: &Connection,
    tip: Option<PowBlockRef>,
    width: u64,
    until: Instant,
) -> Result<Found, LedgerFault> {
    if !can_read_by_height(connection)? {
        return Err(LedgerFault::Disordered);
    }
    let last_row = last_row(connection)?;
    if let Some(tip) = tip {
        if !is_there_by_height(connection, tip)? {
            return Ok(LedgerNews::Gone { id: tip.id }.into());
        }
        // Without the plus it would look at all rows of these heights, not at the new rows.
        let sql = "SELECT 1 FROM transactions WHERE rowid > ?1 AND +block_height BETWEEN -?2 AND ?2 \
                   AND typeof(block_height) = 'integer' LIMIT 1";
        if number(connection, sql, [tip.last_row, bound(tip.height)])?.is_some() {
            return Ok(LedgerNews::Anew.into());
        }
    }
    let mut from = tip.map_or(0, |tip| tip.height.saturating_add(1));
    let (mut width, mut blocks, mut count) = (width, Vec::new(), 0);
    let end = loop {
        let Some(next) = next_height(connection, from)? else { break true };
        let to = next.saturating_add(width - 1);
        let started = now();
        let found = of_heights(connection, next, to, last_row)?;
        let rows: usize = found.iter().map(|block| block.rows.len()).sum();
        count += rows;
        blocks.extend(found);
        from = to.saturating_add(1);
        // Half as much next time when this was much, else twice as much.
        let is_much = rows > SLICE_ROWS / 4 || now() - started > LOOK;
        width = if is_much { (width / 2).max(1) } else { (width * 2).min(WIDTH_MAX) };
        if now() >= until && !blocks.is_empty() || count >= SLICE_ROWS {
            break false;
        }
    };
    let order = Some(Order::Height { width });
    Ok(Found { order, ..news(tip, blocks, end) })
}

fn last_row(connection: &Connection) -> Result<i64, LedgerFault> {
    Ok(number(connection, "SELECT max(rowid) FROM transactions", [])?.unwrap_or(0))
}

/// Whether a question for some heights is answered quickly.
fn can_read_by_height(connection: &Connection) -> Result<bool, LedgerFault> {
    Ok(last_row(connection)? <= UNINDEXED_ROWS || has_index(connection)?)
}

/// Whether a block that was read by height is still the same.
fn is_there_by_height(connection: &Connection, block: PowBlockRef) -> Result<bool, LedgerFault> {
    let here = of_heights(connection, block.height, block.height, block.last_row)?;
    Ok(here.first().is_some_and(|found| found.id == block.id))
}

/// The lowest height from this one on that has rows, whatever their sign.
fn next_height(connection: &Connection, from: u64) -> Result<Option<u64>, LedgerFault> {
    let above = "SELECT block_height FROM transactions \
                 WHERE block_height BETWEEN ?1 AND 9223372036854775807 \
                 AND typeof(block_height) = 'integer' ORDER BY block_height LIMIT 1";
    let below = "SELECT block_height FROM transactions \
                 WHERE block_height BETWEEN -9223372036854775807 AND -?1 \
                 AND typeof(block_height) = 'integer' ORDER BY block_height DESC LIMIT 1";
    let Ok(from) = i64::try_from(from) else { return Ok(None) };
    let (above, below) = (number(connection, above, [from])?, number(connection, below, [from])?);
    Ok(above.into_iter().chain(below).map(i64::unsigned_abs).min())
}

/// The one number that a question is answered with; nothing when there is none.
fn number<const N: usize>(
    connection: &Connection,
    sql: &str,
    of: [i64; N],
) -> Result<Option<i64>, LedgerFault> {
    let mut statement = connection.prepare(sql).map_err(|error| fault(&error))?;
    let mut rows = statement.query(params_from_iter(of)).map_err(|error| fault(&error))?;
    match rows.next().map_err(|error| fault(&error))? {
        Some(row) => row.get(0).map_err(|error| fault(&error)),
        None => Ok(None),
    }
}

fn bound(height: u64) -> i64 {
    i64::try_from(height).unwrap_or(i64::MAX)
}

/// The blocks of these heights, from rows up to one of the file; only the first of them when they have many rows.
fn of_heights(
    connection: &Connection,
    from: u64,
    to: u64,
    last_row: i64,
) -> Result<Vec<PowBlock>, LedgerFault> {
    // Two questions that the index answers in order. One for both signs would have SQLite sort all rows.
    let mut own = prepare(
        connection,
        "WHERE block_height BETWEEN ?1 AND ?2 AND +rowid <= ?3 ORDER BY block_height",
    )?;
    let mut mirrors = prepare(
        connection,
        "WHERE block_height BETWEEN -?2 AND -max(?1, 1) AND +rowid <= ?3 ORDER BY block_height DESC",
    )?;
    let bounds = params![bound(from), bound(to), last_row];
    let [own, mirrors] = [&mut own, &mut mirrors]
        .map(|statement| statement.query(bounds).map_err(|error| fault(&error)));
    let mut sides = [own?, mirrors?];
    let mut heads = [next_raw(&mut sides[0])?, next_raw(&mut sides[1])?];
    let (mut gather, mut blocks, mut count) = (Gather::default(), Vec::new(), 0);
    while let Some(height) = heads
        .iter()
        .flatten()
        .map(|raw| raw.height.unsigned_abs())
        .min()
        .filter(|_| count < SLICE_ROWS)
    {
        for (head, side) in heads.iter_mut().zip(&mut sides) {
            while let Some(raw) = head.take_if(|raw| raw.height.unsigned_abs() == height) {
                gather.push(raw)?;
                (*head, count) = (next_raw(side)?, count + 1);
            }
        }
        blocks.extend(gather.finish());
    }
    for block in &mut blocks {
        block.last_row = last_row;
        // Rows before that one may be of later blocks: a start must not go on from it in the order of the file.
        block.id = hash("ledger-block-by-height", &[&block.id.0]);
    }
    Ok(blocks)
}

/// The next row that belongs to a block.
fn next_raw(rows: &mut Rows<'_>) -> Result<Option<Raw>, LedgerFault> {
    while let Some(row) = rows.next().map_err(|error| fault(&error))? {
        if let Some(raw) = Raw::read(row).map_err(|error| fault(&error))? {
            return Ok(Some(raw));
        }
    }
    Ok(None)
}

/// Whether an index begins with the height.
fn has_index(connection: &Connection) -> Result<bool, LedgerFault> {
    let sql = "SELECT 1 FROM pragma_index_list('transactions') AS list, \
               pragma_index_info(list.name) AS info \
               WHERE info.seqno = 0 AND info.name = 'block_height' LIMIT 1";
    Ok(number(connection, sql, [])?.is_some())
}
