//! A PoW ledger without proof of work, for private networks. It has the same table as Bismuth's.
//!
//! Transactions wait in a second table until a block is mined. They are not validated, so that the
//! rules of registration can be tested on any ledger.

use std::path::Path;
use std::time::Duration;

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::hash::hash;
use hypernode_core::types::pow::coins;
use rusqlite::{Connection, ErrorCode, OpenFlags, Transaction, TransactionBehavior, params};

/// Coins for whoever mines a block.
const MINING_REWARD_COINS: i64 = 15;
/// As in Bismuth, every tenth block has a payout in a mirror row, whose height is negative.
const PAYOUT_INTERVAL_BLOCKS: i64 = 10;
const PAYOUT_COINS: i64 = 8;
/// How long to wait for SQLite's lock, which another process may hold.
const BUSY_TIMEOUT: Duration = Duration::from_secs(60);

const SCHEMA_SQL: &str = "
    CREATE TABLE transactions (block_height INTEGER, timestamp NUMERIC, address TEXT, recipient TEXT,
        amount NUMERIC, signature TEXT, public_key TEXT, block_hash TEXT, fee NUMERIC, reward NUMERIC,
        operation TEXT, openfield TEXT);
    CREATE INDEX `Block Height Index` ON transactions (block_height);
    CREATE INDEX `Address Index` ON transactions (address);
    CREATE TABLE waiting (address TEXT, recipient TEXT, amount NUMERIC, fee NUMERIC, operation TEXT,
        openfield TEXT);";

/// A transaction for the next block of a dummy ledger.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DummyTransaction {
    pub sender: String,
    pub recipient: String,
    /// The amount, in units of 10^-8 coins.
    pub amount: i128,
    pub fee: i128,
    pub operation: String,
    pub data: String,
}

/// A writable PoW ledger whose blocks need no proof of work.
pub struct DummyLedger {
    connection: Connection,
}

/// Why a dummy ledger cannot be created, opened or written.
#[derive(Debug, thiserror::Error)]
pub enum DummyError {
    /// There is something at this path already.
    #[error("something is there already")]
    Exists,
    /// The file does not exist.
    #[error("there is no such file")]
    Missing,
    /// The file is not a dummy ledger: it lacks the table `waiting` or `transactions`.
    #[error("it was not made by `hypernode pow-ledger new`")]
    Foreign,
    /// The disk is full, or fails.
    #[error("{0}")]
    Disk(rusqlite::Error),
    #[error("{0}")]
    Database(rusqlite::Error),
}

impl DummyLedger {
    /// Creates a ledger, and mines block 1 with the time `at`.
    pub fn create(path: &Path, at: Timestamp) -> Result<DummyLedger, DummyError> {
        if path.exists() {
            return Err(DummyError::Exists);
        }
        let created = DummyLedger::initialize(path, at);
        if created.is_err() {
            // A half-made file would make the next attempt fail with `Exists`.
            let _ = std::fs::remove_file(path);
        }
        created
    }

    fn initialize(path: &Path, at: Timestamp) -> Result<DummyLedger, DummyError> {
        let mut ledger = DummyLedger { connection: Connection::open(path)? };
        ledger.connection.execute_batch(SCHEMA_SQL)?;
        ledger.mine("miner", at)?;
        Ok(ledger)
    }

    /// Opens an existing dummy ledger.
    pub fn open(path: &Path) -> Result<DummyLedger, DummyError> {
        if !path.exists() {
            return Err(DummyError::Missing);
        }
        let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let connection = Connection::open_with_flags(path, flags)?;
        connection.busy_timeout(BUSY_TIMEOUT)?;
        let sql = "SELECT count(*) FROM sqlite_master WHERE name IN ('transactions', 'waiting')";
        match connection.query_row(sql, [], |row| row.get::<_, i64>(0)) {
            Ok(2) => Ok(DummyLedger { connection }),
            Ok(_) => Err(DummyError::Foreign),
            Err(error) => Err(error.into()),
        }
    }

    /// The height of the newest block, or 0 if there is none.
    pub fn height(&self) -> Result<i64, DummyError> {
        Ok(tip_height(&self.connection)?)
    }

    /// The number of transactions that wait for the next block.
    pub fn waiting(&self) -> Result<u64, DummyError> {
        let sql = "SELECT count(*) FROM waiting";
        let count: i64 = self.connection.query_row(sql, [], |row| row.get(0))?;
        Ok(count.unsigned_abs())
    }

    /// Queues a transaction for the next block.
    pub fn send(&self, sent: &DummyTransaction) -> Result<(), DummyError> {
        let DummyTransaction { sender, recipient, amount, fee, operation, data } = sent;
        let sql = "INSERT INTO waiting VALUES (?1, ?2, ?3, ?4, ?5, ?6)";
        let amount = coins(*amount);
        let fee = coins(*fee);
        self.connection.execute(sql, params![sender, recipient, amount, fee, operation, data])?;
        Ok(())
    }

    /// Puts all waiting transactions into a new block, and returns its height.
    pub fn mine(&mut self, miner: &str, at: Timestamp) -> Result<i64, DummyError> {
        // Take the write lock first. To avoid a deadlock, SQLite refuses at once to upgrade a read
        // lock while another writer waits.
        let write = self.connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
        let height = tip_height(&write)? + 1;
        let block = block_hash(&write, height, at, miner)?;
        // Bismuth stores times as seconds with two decimals.
        #[allow(
            clippy::cast_precision_loss,
            reason = "a time in milliseconds has less than 53 bits"
        )]
        let time = (at.0 / 10) as f64 / 100.0;

        let insert_row =
            "INSERT INTO transactions VALUES (?1, ?2, ?3, ?4, ?5, '', '', ?6, 0, ?7, '', '')";
        // Bismuth writes in the order of the signed heights, so a mirror row comes first.
        if height % PAYOUT_INTERVAL_BLOCKS == 0 {
            let address = "Hypernode Payouts";
            write.execute(
                insert_row,
                params![-height, time, address, address, PAYOUT_COINS, block, 0],
            )?;
        }

        let sql = "INSERT INTO transactions SELECT ?1, ?2, address, recipient, amount, '', '', ?3, fee, 0, \
                   operation, openfield FROM waiting ORDER BY rowid";
        write.execute(sql, params![height, time, block])?;
        write.execute("DELETE FROM waiting", [])?;
        write.execute(
            insert_row,
            params![height, time, miner, miner, 0, block, MINING_REWARD_COINS],
        )?;
        write.commit()?;
        Ok(height)
    }

    /// Deletes the newest blocks with their transactions, and returns the new height.
    pub fn roll_back(&mut self, blocks: u64) -> Result<i64, DummyError> {
        let blocks = i64::try_from(blocks).unwrap_or(i64::MAX);
        let height = (self.height()? - blocks).max(0);
        let sql = "DELETE FROM transactions WHERE abs(block_height) > ?1";
        self.connection.execute(sql, params![height])?;
        Ok(height)
    }
}

/// The hash of a new block. It covers the previous hash, so a change alters all later blocks.
fn block_hash(
    write: &Transaction,
    height: i64,
    at: Timestamp,
    miner: &str,
) -> Result<String, DummyError> {
    let sql = "SELECT coalesce(max(block_hash), '') FROM transactions WHERE block_height = ?1";
    let previous: String = write.query_row(sql, params![height - 1], |row| row.get(0))?;
    let sql = "SELECT coalesce(group_concat(quote(address) || quote(recipient) || amount || fee || \
               quote(operation) || quote(openfield)), '') FROM waiting";
    let content: String = write.query_row(sql, [], |row| row.get(0))?;
    let at = at.0.to_be_bytes();
    let parts = [previous.as_bytes(), &at, content.as_bytes(), miner.as_bytes()];
    Ok(hash("dummy-block", &parts).to_string())
}

fn tip_height(connection: &Connection) -> rusqlite::Result<i64> {
    let sql = "SELECT coalesce(max(block_height), 0) FROM transactions";
    connection.query_row(sql, [], |row| row.get(0))
}

impl From<rusqlite::Error> for DummyError {
    fn from(error: rusqlite::Error) -> DummyError {
        match error.sqlite_error_code() {
            Some(ErrorCode::DiskFull | ErrorCode::SystemIoFailure) => DummyError::Disk(error),
            Some(_) | None => DummyError::Database(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use hypernode_core::contract::ledger_news::LedgerNews;

    use super::*;
    use crate::disk::ledger::LedgerFile;

    #[test]
    fn sent_operation_is_in_next_block_and_removed_by_rollback() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("ledger.db");
        let mut ledger = DummyLedger::create(&path, Timestamp(1_000)).expect("a new one");
        assert!(matches!(DummyLedger::create(&path, Timestamp(1)), Err(DummyError::Exists)));
        let sent = DummyTransaction {
            sender: "faucet".into(),
            recipient: "8e".repeat(28),
            amount: 1_250_000_000,
            fee: 1_000_000,
            operation: String::new(),
            data: "it's".into(),
        };
        ledger.send(&sent).expect("it waits");
        assert_eq!(ledger.waiting().expect("a count"), 1);
        for height in 2..=20_i64 {
            let at = Timestamp(1_000 * height.unsigned_abs());
            assert_eq!(ledger.mine("miner", at).expect("a block"), height);
        }
        let read = || match LedgerFile::new(&path).read(None, Duration::from_secs(60)) {
            LedgerNews::Blocks { blocks, end: true, .. } => blocks,
            other => panic!("{other:?}"),
        };
        let blocks = read();
        assert_eq!(blocks.len(), 20);
        assert_eq!(
            (blocks[1].rows[0].received, blocks[1].rows[0].sent),
            (1_250_000_000, 1_251_000_000)
        );
        assert_eq!(blocks[1].mined_at, Some(Timestamp(2_000)));
        assert_eq!(blocks[9].rows.len(), 2, "with a mirror row");
        assert_eq!(ledger.roll_back(18).expect("shorter"), 2);
        assert_eq!(read(), blocks[..2]);
        ledger.mine("other", Timestamp(3_000)).expect("a block");
        assert_ne!(read()[2].id, blocks[2].id);
        assert_eq!(ledger.roll_back(1_000).expect("empty"), 0);
    }

    #[test]
    #[allow(clippy::disallowed_methods, reason = "another process, as it were")]
    fn blocks_are_mined_while_others_send() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("ledger.db");
        let mut ledger = DummyLedger::create(&path, Timestamp(1_000)).expect("a new one");
        let (sender, recipient) = ("faucet".to_owned(), "shop".to_owned());
        let (operation, data) = (String::new(), String::new());
        let sent = DummyTransaction { sender, recipient, amount: 1, fee: 0, operation, data };
        let other = std::thread::spawn(move || {
            let other = DummyLedger::open(&path).expect("a ledger");
            (0..60).for_each(|_| other.send(&sent).expect("it waits for the lock"));
        });
        for _ in 0..60 {
            ledger.mine("miner", Timestamp(2_000)).expect("it waits for the lock");
        }
        other.join().expect("all is sent");
    }
}
