//! Ledgers as Bismuth makes them, and what its owners bring: its fee, its addresses, its coloured
//! lists.

#![allow(clippy::unwrap_used, reason = "a test fails by a panic")]

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Output, Stdio};
use std::rc::Rc;

use hypernode_core::coin::registry::ledger::LedgerFollower;
use hypernode_core::contract::event::Input;
use hypernode_core::contract::ledger_news::LedgerNews;
use hypernode_core::types::network::Network;
use hypernode_node::disk::ledger::LedgerPoller;
use serde_json::json;

use super::*;

const FIRST: i64 = 773_801;
const CONTROLLER: &str = "cf2562488992997dff3658e455701589678d0e966a79e2a037cbb2ff";
/// The first was paid on Bismuth's chain. The second is an Ed25519 address, built as the library
/// polysign does.
const BIS1: [&str; 2] = [
    "Bis1X9VbC9cPGy4i3kyUHCLyg27aZRmbdpKiA",
    "Bis11ts5cGHRMjfxG9eshT2sSaFBTofqkFbRCYSB6KtyQ3gfFiGaVW",
];

fn data() -> String {
    format!("203.0.113.1:6969:{ADDRESS}")
}

impl Ledger {
    /// With the indexes of Bismuth's `ledger.db`.
    fn indexed() -> Ledger {
        let ledger = Ledger::new();
        let sql = "CREATE INDEX `Block Height Index` ON transactions (block_height); \
                   CREATE INDEX `Address Index` ON transactions (address)";
        ledger.connection.execute_batch(sql).unwrap();
        ledger
    }

    fn send(&self, height: i64, (sender, recipient): (&str, &str), operation: &str, data: &str) {
        let sql = "INSERT INTO transactions VALUES (?1, 1, ?2, ?3, 0, '', '', '', 0, 0, ?4, ?5)";
        self.connection.execute(sql, params![height, sender, recipient, operation, data]).unwrap();
    }

    fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_hypernode"));
        command.current_dir(self.dir.path()).arg("registry").args(words);
        command.args(["--ledger", "ledger.db"]);
        if !words.contains(&"--network") {
            command.args(["--network", "main"]);
        }
        command
    }

    fn run(&self, words: &[&str]) -> Output {
        self.command(words).output().unwrap()
    }

    fn ask(&self, words: &[&str]) -> Value {
        serde_json::from_slice(&self.run(&[words, &["--json"]].concat()).stdout).unwrap()
    }

    fn would_register(&self, owner: &str, more: &[&str]) -> Value {
        let words = ["register", "--owner", owner, "--address", ADDRESS, "--ip", "203.0.113.1"];
        self.ask(&[&words, more].concat())
    }

    fn files(&self) -> usize {
        fs::read_dir(self.dir.path()).unwrap().count()
    }
}

#[test]
fn register_says_what_the_ledger_will_say_after_the_fee() {
    for (coins, weight, short_by) in [
        ("10000", None, Some("0.01051")),
        ("10000.01050999", None, Some("0.00000001")),
        ("10000.01051", Some(1), None),
        ("20000", Some(1), Some("0.01051")),
        ("40000", Some(3), None),
    ] {
        let ledger = Ledger::new();
        ledger.pay(FIRST, "x", OWNER, coins.to_owned());
        let said = ledger.would_register(OWNER, &[]);
        assert_eq!(
            (&said["weight"], &said["short_by"]),
            (&json!(weight), &json!(short_by)),
            "{said}"
        );
        assert_eq!(said["code"], if weight.is_some() { "ok" } else { "no_collateral" });

        ledger.register(FIRST + 1, OWNER, data());
        let sql = "UPDATE transactions SET fee = ?1 WHERE operation != ''";
        ledger.connection.execute(sql, [said["fee"].as_str()]).unwrap();
        assert_eq!(ledger.explain(&[])["registry"][0]["weight"], json!(weight), "{coins}");
    }
}

#[test]
fn bis1_addresses_own_and_are_rewarded_where_the_network_says_so() {
    for (owner, reward) in [(BIS1[0], BIS1[1]), (BIS1[1], OWNER), (OWNER, BIS1[0])] {
        let ledger = Ledger::new();
        ledger.pay(FIRST, "x", owner, 20_001);
        assert_eq!(ledger.would_register(owner, &["--reward", reward])["weight"], 2);
        ledger.register(FIRST + 1, owner, format!("{},reward={reward}", data()));
        let entry = &ledger.ask(&["list", "--height", "999999"])["registry"][0];
        assert_eq!((&entry["owner"], &entry["reward"]), (&json!(owner), &json!(reward)));

        // A network from before the key `addresses`.
        let old =
            Network::main().to_toml().replace("addresses = \"all\"", "").replace("= 30", "= 31");
        fs::write(ledger.dir.path().join("old.toml"), old).unwrap();
        let code = if owner == OWNER { "bad_reward" } else { "bad_sender" };
        assert_eq!(ledger.ask(&["explain", "--network", "old.toml"])["rows"][0]["code"], code);

        ledger.send(FIRST + 2, (owner, owner), "hypernode:unregister", &data());
        assert_eq!(ledger.explain(&[])["registry"], json!([]));
        ledger.register(FIRST + 3, owner, data());
        ledger.pay(FIRST + 4, owner, "x", 2);
        assert_eq!(ledger.explain(&[])["dropped"][0]["sender"], owner);
    }
}

#[test]
fn mistyped_bis1_address_is_refused_before_anything_is_sent() {
    let ledger = Ledger::new();
    for address in BIS1 {
        let mistyped = format!("{}2", &address[..address.len() - 1]);
        assert_eq!(ledger.would_register(&mistyped, &[])["code"], "bad_sender");
        let said = ledger.would_register(OWNER, &["--reward", &mistyped]);
        assert!(said["message"].as_str().unwrap().contains("checksum"), "{said}");
    }
}

#[test]
fn compressed_ledger_is_refused_at_the_first_look() {
    for ledger in [Ledger::new(), Ledger::indexed()] {
        add_blocks(&ledger, FIRST + 100, 5_000);
        // As `ledger_compress` in Bismuth's node.py does it.
        ledger.pay(FIRST + 99, "Hyperblock", OWNER, 10_001);
        ledger
            .connection
            .execute_batch("DELETE FROM transactions WHERE block_height < 0; VACUUM")
            .unwrap();
        let mut file = hypernode_node::disk::ledger::LedgerFile::new(&ledger.path());
        assert!(matches!(file.read(None, std::time::Duration::ZERO), LedgerNews::Fault(_)));
        for said in
            [ledger.ask(&["explain"]), ledger.would_register(OWNER, &[]), ledger.ask(&["colors"])]
        {
            assert!(
                said["error"]["action"].as_str().unwrap().contains("full_ledger=True"),
                "{said}"
            );
        }
    }
}

/// In batches of ten blocks, each sorted by the signed height, as `db_to_drive` in Bismuth's
/// dbhandler.py does it.
fn add_blocks(ledger: &Ledger, first: i64, count: i64) {
    let sql = "WITH RECURSIVE blocks(at) AS (SELECT ?1 UNION ALL SELECT at + 1 FROM blocks LIMIT ?2), \
               rows(at, height) AS (SELECT at, at FROM blocks UNION ALL SELECT at, -at FROM blocks WHERE at % 10 = 0) \
               INSERT INTO transactions SELECT height, at, 'm', 'm', 0, '', '', at, 0, 1, '', '' FROM rows \
               ORDER BY (at + 9) / 10, height";
    ledger.connection.execute(sql, [first, count]).unwrap();
}

#[test]
fn second_start_goes_on_from_the_summary_of_a_ledger_in_bismuths_order() {
    let ledger = Ledger::indexed();
    ledger.pay(FIRST, "x", BIS1[1], 10_001);
    ledger.register(FIRST + 1, BIS1[1], data());
    add_blocks(&ledger, FIRST + 2, 12_000);
    let start = || {
        let mut follower = LedgerFollower::new(Rc::new(Network::main()));
        let (mut watch, mut blocks) =
            (LedgerPoller::new(&ledger.path(), ledger.dir.path(), 1_000), 0);
        while !follower.is_current() {
            match watch.look(&follower) {
                Input::LedgerSummary(bytes) => follower.resume(&bytes),
                Input::Ledger(news) => blocks += follower.receive(&news).len(),
                other => panic!("{other:?}"),
            }
        }
        watch.keep_summary(&follower);
        (blocks, follower.registry().clone())
    };
    let (first, registry) = start();
    assert!(first > 12_000);
    assert_eq!(start(), (8_192, registry), "only the blocks that can still be taken back");

    // A deep rollback while the node was off.
    let sql = "DELETE FROM transactions WHERE abs(block_height) > ?1";
    ledger.connection.execute(sql, [FIRST]).unwrap();
    add_blocks(&ledger, FIRST + 1, 12_001);
    ledger.connection.execute("UPDATE transactions SET block_hash = 'other'", []).unwrap();
    assert_eq!(start().1.by_owner().len(), 0);
}

#[test]
fn ledger_in_wal_mode_is_read_whole_and_no_file_is_left() {
    let mut ledger = Ledger::new();
    ledger.connection.pragma_update(None, "journal_mode", "wal").unwrap();
    ledger.pay(FIRST, "x", OWNER, 10_001);
    ledger.register(FIRST + 1, OWNER, data());
    assert_eq!(ledger.files(), 3, "the rows are in the log");
    assert_eq!(ledger.explain(&[])["registry"][0]["owner"], OWNER);

    let copy = tempfile::tempdir().unwrap();
    for name in ["ledger.db", "ledger.db-wal"] {
        fs::copy(ledger.dir.path().join(name), copy.path().join(name)).unwrap();
    }
    let (_, said) = explain(&copy.path().join("ledger.db"), &[]);
    assert!(said["error"]["message"].as_str().unwrap().contains("needs its file -shm"), "{said}");

    ledger.connection = Connection::open_in_memory().unwrap();
    assert_eq!(ledger.explain(&[])["registry"][0]["owner"], OWNER);
    assert_eq!(ledger.files(), 1);
}

#[test]
fn colors_are_what_the_controller_has_sent_last() {
    let ledger = Ledger::indexed();
    ledger.send(5, (CONTROLLER, OWNER), "color:white", "1.1.1.1");
    ledger.send(7, (CONTROLLER, CONTROLLER), "color:white", " 2.2.2.2,3.3.3.3\n");
    ledger.send(6, (CONTROLLER, OWNER), "color:white", "4.4.4.4");
    ledger.send(8, (OWNER, CONTROLLER), "color:white", "6.6.6.6");
    ledger.send(8, (OWNER, CONTROLLER), "color:black", "1.1.1.1");
    ledger.send(8, (CONTROLLER, OWNER), "color:teal", "é\u{1b}");
    let colors: Value = serde_json::from_slice(&ledger.run(&["colors"]).stdout).unwrap();
    assert_eq!(colors["white"], json!(["2.2.2.2", "3.3.3.3"]));
    assert_eq!((&colors["black"], &colors["teal"]), (&json!([]), &json!(["é\u{1b}"])));
    assert_eq!(colors.as_object().unwrap().len(), 12);

    let before = fs::read(ledger.path()).unwrap();
    assert_eq!(ledger.ask(&["colors", "--out", "ledger.db"])["error"]["code"], "exists");
    assert_eq!(fs::read(ledger.path()).unwrap(), before);

    let mut follow = ledger.command(&["colors", "--follow", "--out", "colored.json"]);
    let mut follow = follow.stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(follow.stdout.take().unwrap()).lines();
    let mut next = || {
        lines.next().unwrap().unwrap();
        serde_json::from_slice::<Value>(&fs::read(ledger.dir.path().join("colored.json")).unwrap())
            .unwrap()
    };
    let first = next();
    ledger.connection.execute("DELETE FROM transactions WHERE block_height > 5", []).unwrap();
    let second = next();
    follow.kill().unwrap();
    follow.wait().unwrap();
    assert_eq!(first, colors);
    assert_eq!((&second["white"], &second["teal"]), (&json!(["1.1.1.1"]), &Value::Null));
}
