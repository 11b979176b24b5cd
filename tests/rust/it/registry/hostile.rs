//! Damaged, foreign or absurd ledgers must give a clear error, and never a wrong weight.

use std::fs;
use std::time::Duration;

use hypernode_core::contract::ledger_news::LedgerNews;
use hypernode_node::disk::ledger::LedgerFile;
use rusqlite::types::Value as Cell;
use serde_json::json;

use super::{ADDRESS, Ledger, OWNER, TABLE, explain};

/// A time budget so large that it never ends a read.
const LOOK: Duration = Duration::from_secs(60);

fn data(ip: &str) -> String {
    format!("{ip}:6969:{ADDRESS}")
}

#[test]
fn file_that_is_no_ledger_is_refused_with_reason() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("ledger.db");
    let check = |code: i32, word: &str| {
        let (exit, out) = explain(&path, &[]);
        assert_eq!(exit, code, "{out}");
        assert_eq!(out["error"]["code"], word, "{out}");
        assert!(out["error"]["action"].is_string(), "{out}");
    };
    check(66, "missing");
    fs::write(&path, "no database ".repeat(1_000)).expect("a file");
    check(65, "damaged");
    fs::write(&path, "").expect("a file");
    check(65, "foreign");
    fs::remove_file(&path).expect("it is there");
    fs::create_dir(&path).expect("a directory");
    check(66, "missing");
    fs::remove_dir(&path).expect("it is there");
    let other = rusqlite::Connection::open(&path).expect("a database");
    other.execute("CREATE TABLE transactions (block_height INTEGER)", []).expect("a table");
    check(65, "foreign");
}

#[test]
#[allow(clippy::disallowed_methods, reason = "the ledger is written while a command reads it")]
fn truncated_ledger_is_damage_and_locked_one_is_retried() {
    let ledger = Ledger::new();
    ledger.connection.execute_batch("BEGIN").expect("quicker at once");
    for height in 800_000..800_400 {
        ledger.pay(height, "x", OWNER, 1);
        ledger.register(height, OWNER, "x".repeat(500));
    }
    ledger.connection.execute_batch("COMMIT").expect("kept");
    let whole = fs::read(ledger.path()).expect("bytes");
    let cut = tempfile::tempdir().expect("a directory");
    let path = cut.path().join("ledger.db");
    for share in [2, 3, 10] {
        fs::write(&path, &whole[..whole.len() / share]).expect("a file");
        let (exit, out) = explain(&path, &[]);
        assert_eq!((exit, &out["error"]["code"]), (65, &json!("damaged")), "{out}");
    }
    ledger.connection.execute_batch("BEGIN EXCLUSIVE").expect("a lock");
    let (exit, out) = explain(&ledger.path(), &[]);
    assert_eq!((exit, &out["error"]["code"]), (75, &json!("locked")), "{out}");
    // The companion writes while the command begins, and is done a moment later.
    let (exit, out) = std::thread::scope(|scope| {
        let path = ledger.path();
        let command = scope.spawn(move || explain(&path, &[]));
        std::thread::sleep(std::time::Duration::from_millis(500));
        ledger.connection.execute_batch("ROLLBACK").expect("no lock");
        command.join().expect("it ends")
    });
    assert_eq!(exit, 0, "{out}");
    assert_eq!(ledger.explain(&[])["rows"].as_array().map(Vec::len), Some(400));
}

#[test]
fn invalid_amount_damages_the_ledger_from_its_block_on() {
    let cells: [Cell; 7] = [
        Cell::Text("NaN".into()),
        Cell::Real(1e308),
        Cell::Integer(i64::MIN),
        Cell::Null,
        Cell::Blob(vec![0; 10]),
        Cell::Text("1e12".into()),
        Cell::Real(f64::INFINITY),
    ];
    for cell in cells {
        let ledger = Ledger::new();
        ledger.pay(800_000, "x", OWNER, 10_000);
        ledger.register(800_001, OWNER, data("203.0.113.1"));
        ledger.pay(800_002, "x", "y", cell.clone());
        // This payment would drop the registration if it counted.
        ledger.pay(800_003, OWNER, "x", 10_000);
        let found = ledger.explain(&[]);
        assert_eq!(found["registry"][0]["weight"], 1, "{cell:?}");
        assert_eq!(found["dropped"], json!([]), "{cell:?}");
        assert_eq!(ledger.explain(&["--height", "800001"])["registry"][0]["owner"], OWNER);
    }
}

#[test]
fn amounts_of_any_type_count_as_the_number_they_are() {
    let cells: [(Cell, i64); 6] = [
        (Cell::Integer(10_000), 1),
        (Cell::Real(9_999.999_999_99), 0),
        (Cell::Real(19_999.999_999_999_9), 2),
        (Cell::Text("30000.5".into()), 3),
        (Cell::Integer(99_999_999_999), 3),
        (Cell::Integer(-10_000), 0),
    ];
    for (cell, weight) in cells {
        let ledger = Ledger::new();
        ledger.pay(800_000, "x", OWNER, cell.clone());
        ledger.register(800_001, OWNER, data("203.0.113.1"));
        let found = ledger.explain(&[]);
        assert_eq!(found["registry"][0]["weight"].as_i64().unwrap_or(0), weight, "{cell:?}");
        let code = if weight == 0 { "no_collateral" } else { "ok" };
        assert_eq!(found["rows"][0]["code"], code, "{cell:?}");
    }
}

#[test]
fn long_or_strange_field_is_refused_as_bad_data() {
    let ledger = Ledger::new();
    ledger.pay(800_000, "x", OWNER, 10_000);
    let strange: [Cell; 6] = [
        Cell::Text("x".repeat(10 * 1024)),
        Cell::Text(format!("{},x={}", data("203.0.113.1"), "y".repeat(17 * 1024))),
        Cell::Text("'; DROP TABLE transactions; --".into()),
        Cell::Blob(vec![0xff; 100]),
        Cell::Null,
        Cell::Text("\u{202e}\0\u{1b}[2J".into()),
    ];
    let count = strange.len();
    for cell in strange {
        ledger.register(800_001, OWNER, cell);
    }
    // A row below zero registers nobody.
    ledger.register(-800_002, OWNER, data("203.0.113.1"));
    ledger.register(800_003, OWNER, data("203.0.113.2"));
    let found = ledger.explain(&[]);
    let rows = found["rows"].as_array().expect("rows");
    assert_eq!(rows.len(), count + 1);
    for row in &rows[..count] {
        assert_eq!(row["code"], "bad_data", "{row}");
    }
    assert_eq!(found["registry"][0]["ip"], "203.0.113.2");
    let rows: u32 = ledger
        .connection
        .query_row("SELECT count(*) FROM transactions", [], |row| row.get(0))
        .expect("it is there");
    assert_eq!(rows as usize, count + 3);
}

/// To read many such cells would hold the node up for seconds.
#[test]
fn huge_data_is_bad_without_being_read_and_another_huge_cell_is_damage() {
    let ledger = Ledger::new();
    ledger.pay(800_000, "x", OWNER, 10_000);
    // SQLite would refuse to read this.
    ledger.register(800_001, OWNER, "x".repeat(17 * 1024 * 1024));
    let sql = "INSERT INTO transactions (block_height, amount, fee, reward, operation) VALUES (800001, 0, 0, 0, ?1)";
    ledger.connection.execute(sql, ["x".repeat(100 * 1024)]).expect("a row");
    assert_eq!(ledger.explain(&[])["rows"][0]["code"], "bad_data");
    ledger.pay(5, "x", "y", 1);
    assert_eq!(ledger.explain(&[])["rows"][0]["code"], "bad_data", "read by height");
    ledger.pay(800_002, "x", &"y".repeat(100 * 1024), 1);
    let (exit, out) = explain(&ledger.path(), &[]);
    assert_eq!((exit, &out["error"]["code"]), (65, &json!("damaged")), "{out}");
}

#[test]
fn rows_without_a_height_belong_to_no_block() {
    let ledger = Ledger::new();
    let heights = [Cell::Null, Cell::Text("abc".into()), Cell::Real(5.5), Cell::Integer(i64::MIN)];
    for height in heights {
        let sql =
            "INSERT INTO transactions (block_height, recipient, amount) VALUES (?1, ?2, 10000)";
        ledger.connection.execute(sql, (height, OWNER)).expect("a row");
    }
    ledger.register(i64::MAX, OWNER, data("203.0.113.1"));
    ledger.pay(5, "x", "y", 1);
    assert_eq!(ledger.explain(&[])["rows"][0]["code"], "no_collateral");
    ledger.pay(5, "x", OWNER, 10_000);
    assert_eq!(ledger.explain(&[])["rows"][0]["code"], "ok", "out of order, and read by height");
    assert_eq!(ledger.explain(&["--height", "9223372036854775806"])["rows"], json!([]));
}

#[test]
fn ledger_that_could_keep_a_node_busy_for_ever_is_refused() {
    let dir = tempfile::tempdir().expect("a directory");
    // These examples are harmless, but a view can have endless rows, and a computed column can take
    // hours.
    let columns = TABLE.split_once('(').expect("columns").1.trim_end_matches(')');
    let (others, _) = columns.split_once(", openfield").expect("it is the last");
    let view = "CREATE VIEW transactions AS SELECT 1 AS rowid, 1 AS block_height, 0 AS timestamp, '' AS address, \
                '' AS recipient, 0 AS amount, 0 AS fee, 0 AS reward, '' AS operation, '' AS openfield, '' AS block_hash";
    let computed = format!("CREATE TABLE transactions ({others}, openfield TEXT AS (upper('x')))");
    let endless = format!(
        "{TABLE}; WITH RECURSIVE stray(row) AS (SELECT 1 UNION ALL SELECT row + 1 FROM stray LIMIT 10001) \
         INSERT INTO transactions (amount) SELECT 0 FROM stray"
    );
    let named = format!(
        "{TABLE}; PRAGMA writable_schema = ON; \
         INSERT INTO sqlite_schema VALUES ('table', 'a\u{1b}[2J', 'b', 2, 'CREATE TABLE b (')"
    );
    let cases = [
        (view, "foreign"),
        (computed.as_str(), "foreign"),
        (endless.as_str(), "damaged"),
        (named.as_str(), "damaged"),
    ];
    for (number, (sql, code)) in cases.into_iter().enumerate() {
        let path = dir.path().join(number.to_string());
        let connection = rusqlite::Connection::open(&path).expect("a database");
        connection.execute_batch(sql).expect("it can be written");
        drop(connection);
        let (exit, out) = explain(&path, &[]);
        assert_eq!((exit, &out["error"]["code"]), (65, &json!(code)), "{sql}: {out}");
        let message = out["error"]["message"].as_str().expect("text");
        assert!(!message.contains(char::is_control), "{message:?}");
    }
}

#[test]
fn pipe_in_the_place_of_the_journal_is_not_opened() {
    let ledger = Ledger::new();
    ledger.pay(5, "x", OWNER, 10_000);
    let pipe = ledger.dir.path().join("ledger.db-journal");
    let mode = rustix::fs::Mode::RUSR | rustix::fs::Mode::WUSR;
    rustix::fs::mknodat(rustix::fs::CWD, &pipe, rustix::fs::FileType::Fifo, mode, 0)
        .expect("a pipe");
    // With a writer, opening it does not wait: then this test fails without the check, and does not
    // hang.
    let mut writer = fs::OpenOptions::new().read(true).write(true).open(&pipe).expect("both ends");
    std::io::Write::write_all(&mut writer, &[1; 4096]).expect("there is room");
    let (exit, out) = explain(&ledger.path(), &[]);
    assert_eq!((exit, &out["error"]["code"]), (65, &json!("damaged")), "{out}");
}

#[test]
fn ledger_put_in_the_place_of_a_disordered_one_is_read_in_its_order() {
    let (disordered, other) = (Ledger::new(), Ledger::new());
    for height in [2, 1] {
        disordered.pay(height, "x", OWNER, 1);
        other.pay(3 - height, "x", OWNER, 1);
    }
    let mut file = LedgerFile::new(&disordered.path());
    assert_eq!(file.read(None, LOOK), LedgerNews::Anew);
    fs::rename(other.path(), disordered.path()).expect("a file of another name");
    let fresh = LedgerFile::new(&disordered.path()).read(None, LOOK);
    assert_eq!(file.read(None, LOOK), fresh);
}

#[test]
fn one_look_takes_few_rows_however_full_the_blocks_are() {
    let ledger = Ledger::new();
    let sql = "WITH RECURSIVE rows(row) AS (SELECT 0 UNION ALL SELECT row + 1 FROM rows LIMIT 8000) \
               INSERT INTO transactions (block_height, amount, fee, reward) SELECT 40 - row / 200, 0, 0, 0 FROM rows";
    ledger.connection.execute(sql, []).expect("rows");
    let mut file = LedgerFile::new(&ledger.path());
    assert_eq!(file.read(None, LOOK), LedgerNews::Anew);
    let LedgerNews::Blocks { blocks, end: false, .. } = file.read(None, LOOK) else {
        panic!("there are more")
    };
    let rows: usize = blocks.iter().map(|block| block.rows.len()).sum();
    assert!((2_048..2_048 + 200).contains(&rows), "{rows}");
}
