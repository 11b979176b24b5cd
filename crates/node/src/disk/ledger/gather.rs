//! Parses the ledger's rows and groups them into blocks.

use hypernode_core::contract::ledger_news::LedgerError;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::hash::hash;
use hypernode_core::types::pow::{
    AddressForms, DATA_MAX, PowAddress, PowBlock, PowRow, RegistryRequest, RegistryRequestKind,
};
use rusqlite::Row;
use rusqlite::types::ValueRef;

use super::cell;

/// The most rows in one block. Bismuth's blocks have a few hundred.
pub(crate) const BLOCK_ROWS_MAX: usize = 100_000;
/// When Bismuth compresses a ledger, it replaces the old rows with sums from these senders.
pub(crate) const COMPRESSED_ROW_SENDERS: [&str; 2] = ["Hyperblock", "Hypoblock"];
/// About how many bytes a row adds to the input of its block's hash.
const HASHED_BYTES_PER_ROW: usize = 128;
/// Texts are cut to this length: one byte over the limit, so that a long one stays invalid.
const TRUNCATED_TEXT_BYTES: usize = DATA_MAX + 1;

/// The positions of the columns, in the order in which `prepare_row_query` selects them.
mod column {
    pub(super) const ROW_ID: usize = 0;
    pub(super) const HEIGHT: usize = 1;
    pub(super) const TIME: usize = 2;
    pub(super) const SENDER: usize = 3;
    pub(super) const RECIPIENT: usize = 4;
    pub(super) const AMOUNT: usize = 5;
    pub(super) const FEE: usize = 6;
    pub(super) const REWARD: usize = 7;
    pub(super) const BLOCK_HASH: usize = 8;
    pub(super) const OPERATION: usize = 9;
    pub(super) const OPENFIELD: usize = 10;
}

/// A row that belongs to a block.
pub(crate) struct ParsedRow {
    /// SQLite's row id.
    pub row_id: i64,
    /// The block's height, negated in mirror rows.
    pub height: i64,
    content: PowRow,
    parse_error: Option<String>,
    mined: Option<MiningInfo>,
    /// Whether it stands for old rows that were deleted.
    is_compressed_sum: bool,
}

/// A block's time and hash, taken from the row with its mining reward.
struct MiningInfo {
    at: Option<Timestamp>,
    hash: String,
}

/// Collects the rows of one block. Invariant: all have the same absolute height.
#[derive(Default)]
pub(crate) struct BlockBuilder {
    rows: Vec<ParsedRow>,
}

impl ParsedRow {
    /// The time of the block, if this row has its mining reward.
    pub(crate) fn mined_at(&self) -> Option<Timestamp> {
        self.mined.as_ref()?.at
    }

    /// Parses a row. Returns `None` if it has no height, and so belongs to no block.
    pub(crate) fn read(row: &Row<'_>) -> rusqlite::Result<Option<ParsedRow>> {
        let ValueRef::Integer(height) = row.get_ref(column::HEIGHT)? else { return Ok(None) };
        // A mirror row has the negated height of its block, and no height negates to this.
        if height == i64::MIN {
            return Ok(None);
        }
        let row_id: i64 = row.get(column::ROW_ID)?;

        // An amount that cannot be parsed counts as 0, and the row keeps the first such error.
        let mut parse_error = None;
        let mut units = |column: usize, name: &str| -> rusqlite::Result<i128> {
            Ok(cell::parse_coin_amount(row.get_ref(column)?).unwrap_or_else(|shown| {
                parse_error.get_or_insert(format!("row {row_id}: {name} is {shown}"));
                0
            }))
        };
        let amount = units(column::AMOUNT, "amount")?;
        let fee = units(column::FEE, "fee")?;
        let reward = units(column::REWARD, "reward")?;

        let kind = RegistryRequestKind::parse(
            row.get_ref(column::OPERATION)?.as_str().unwrap_or_default(),
        );
        let request = match kind {
            Some(kind) => Some(Box::new(RegistryRequest {
                height,
                sender: lossy_text(row.get_ref(column::SENDER)?),
                kind,
                data: lossy_text(row.get_ref(column::OPENFIELD)?),
            })),
            None => None,
        };

        let is_mining_reward = reward > 0 && height > 0;
        let mined = if is_mining_reward {
            Some(MiningInfo {
                at: cell::parse_time(row.get_ref(column::TIME)?),
                hash: lossy_text(row.get_ref(column::BLOCK_HASH)?),
            })
        } else {
            None
        };

        let content = PowRow {
            sender: read_address(row, column::SENDER)?,
            recipient: read_address(row, column::RECIPIENT)?,
            sent: amount + fee,
            received: amount + reward,
            order: request,
        };

        let sender = row.get_ref(column::SENDER)?.as_str();
        let is_compressed_sum = sender.is_ok_and(|sender| COMPRESSED_ROW_SENDERS.contains(&sender));
        Ok(Some(ParsedRow { row_id, height, content, parse_error, mined, is_compressed_sum }))
    }
}

fn read_address(row: &Row<'_>, column: usize) -> rusqlite::Result<Option<PowAddress>> {
    let Ok(text) = row.get_ref(column)?.as_str() else { return Ok(None) };
    Ok(AddressForms::All.read(text))
}

fn lossy_text(cell: ValueRef<'_>) -> String {
    match cell {
        ValueRef::Text(bytes) | ValueRef::Blob(bytes) => {
            String::from_utf8_lossy(&bytes[..bytes.len().min(TRUNCATED_TEXT_BYTES)]).into_owned()
        }
        ValueRef::Integer(number) => number.to_string(),
        ValueRef::Real(number) => number.to_string(),
        ValueRef::Null => String::new(),
    }
}

impl BlockBuilder {
    /// The height of the block that is gathered.
    pub(crate) fn height(&self) -> Option<u64> {
        self.rows.first().map(|raw| raw.height.unsigned_abs())
    }

    /// Adds the next row of the block. After `finish`, the row begins a new block.
    pub(crate) fn push(&mut self, raw: ParsedRow) -> Result<(), LedgerError> {
        if raw.is_compressed_sum {
            return Err(LedgerError::compressed());
        }
        if self.rows.len() == BLOCK_ROWS_MAX {
            let height = raw.height.unsigned_abs();
            let what = format!("block {height} has more than {BLOCK_ROWS_MAX} rows");
            return Err(LedgerError::Damaged(what));
        }
        debug_assert!(self.height().is_none_or(|height| height == raw.height.unsigned_abs()));
        self.rows.push(raw);
        Ok(())
    }

    /// Builds a block from the collected rows, if there are any, and empties the builder.
    pub(crate) fn finish(&mut self) -> Option<PowBlock> {
        let height = self.height()?;
        let empty = Vec::with_capacity(self.rows.len());
        let mut rows = std::mem::replace(&mut self.rows, empty);
        rows.sort_unstable_by_key(|raw| raw.row_id);
        let last_row = rows.last().map_or(0, |raw| raw.row_id);

        let mut bytes = Vec::with_capacity(rows.len() * HASHED_BYTES_PER_ROW);
        bytes.extend(height.to_be_bytes());
        for raw in &rows {
            append_block_hash_input(raw, &mut bytes);
        }
        let id = hash("ledger-block", &[&bytes]);

        let mined_at = rows.iter().find_map(|raw| raw.mined.as_ref()).and_then(|mined| mined.at);
        let damage = rows.iter_mut().find_map(|raw| raw.parse_error.take());
        let rows = rows.into_iter().map(|raw| raw.content).collect();
        Some(PowBlock { height, id, mined_at, last_row, damage, rows })
    }
}

/// Appends the fields of a row that its block's id covers, including the ledger's own hash.
fn append_block_hash_input(raw: &ParsedRow, bytes: &mut Vec<u8>) {
    let PowRow { sender, recipient, sent, received, order: request } = &raw.content;
    // Leave out `Bis1` addresses, so that ids match those of nodes that do not know them. The
    // ledger's own hash covers them.
    for address in [sender, recipient] {
        let address = address.filter(|address| !address.is_digest());
        bytes.push(u8::from(address.is_some()));
        bytes.extend(address.iter().flat_map(|address| address.0));
    }
    bytes.extend(sent.to_be_bytes());
    bytes.extend(received.to_be_bytes());
    if let Some(request) = request {
        append_text(request.kind.operation(), bytes);
        append_text(&request.sender, bytes);
        append_text(&request.data, bytes);
    }
    if let Some(mined) = &raw.mined {
        append_text(&mined.hash, bytes);
        let at = mined.at.map_or(u64::MAX, |at| at.0);
        bytes.extend(at.to_be_bytes());
    }
    bytes.extend(raw.height.to_be_bytes());
}

fn append_text(text: &str, bytes: &mut Vec<u8>) {
    bytes.extend((text.len() as u64).to_be_bytes());
    bytes.extend(text.as_bytes());
}
