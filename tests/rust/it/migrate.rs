//! `db migrate` on a devnet that the early version with database format 1 has made.

#![cfg(target_pointer_width = "64")]
#![allow(clippy::unwrap_used, reason = "what fails here fails the test")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Output;

use hypernode_core::types::hex;
use hypernode_node::disk::directory::Lock;
use serde_json::Value;

use crate::harness::cli::{command, json, stderr, stdout};
use crate::harness::folder::Folder;
use crate::harness::released::copy_of;

const NODES: [&str; 3] = ["node-1", "node-2", "node-3"];
/// The tip that the old devnet reported at its end.
const TIP: &str = "e11bcbf405d6ddc09a3e34a287aaea69018dcd5f160c09e6bf1d06dfd49d157a";

fn old_devnet() -> Folder {
    copy_of("format-1", &NODES)
}

fn run(dir: &Folder, line: &str) -> Output {
    command(&line.split(' ').collect::<Vec<_>>()).current_dir(dir.path()).output().unwrap()
}

fn migrate(dir: &Folder, node: &str) -> Value {
    let output = run(dir, &format!("db migrate --config {node}/hypernode.toml --json"));
    assert!(output.status.success(), "{output:?}");
    json(&stdout(&output))
}

/// All files but locks, with what is in them.
fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for path in fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            found.extend(files(&path));
        } else if !path.to_str().unwrap().ends_with("lock") {
            found.insert(path.clone(), fs::read(path).unwrap());
        }
    }
    found
}

fn exported(report: &Value, kind: &str) -> Vec<Value> {
    let text = fs::read_to_string(report["chain"]["file"].as_str().unwrap()).unwrap();
    text.lines().map(json).filter(|line| line["kind"] == kind).collect()
}

#[test]
fn three_founders_get_one_network_and_nothing_is_deleted() {
    let dir = old_devnet();
    let before = files(dir.path());

    let ids = NODES.map(|node| migrate(&dir, node)["network_id"].to_string());
    assert_eq!(BTreeSet::from(ids.clone()).len(), 1);
    // A founder with a separate network file must get the same network id.
    assert_eq!(migrate(&old_devnet(), "node-2")["network_id"].to_string(), ids[0]);
    let after = files(dir.path());
    for (path, bytes) in &before {
        assert!(after.values().any(|kept| kept == bytes), "{} is lost", path.display());
        assert!(!path.ends_with("key.pem") || after[path] == *bytes);
    }
    assert_eq!(migrate(&dir, "node-1")["migrated"], false);
    assert!(files(dir.path()) == after, "a second run has changed a file");
    let config = stdout(&run(&dir, "config show --config node-1"));
    assert!(
        config.lines().any(|it| it.starts_with("lives_with") && it.contains("none")),
        "{config}"
    );
}

#[test]
fn old_chain_is_written_out_whole() {
    let dir = old_devnet();
    let report = migrate(&dir, "node-1");
    let (blocks, seals) = (exported(&report, "block"), exported(&report, "seal"));
    assert_eq!((blocks.len(), &blocks[11]["hash"]), (12, &TIP.into()));
    for pair in blocks.windows(2) {
        assert_eq!(
            (&pair[1]["header"]["previous"], &pair[1]["best"]),
            (&pair[0]["hash"], &true.into())
        );
    }
    let messages = blocks.iter().flat_map(|block| block["messages"].as_array().unwrap());
    let senders = messages
        .filter(|it| it["body"]["heartbeat"].is_object())
        .map(|it| it["sender"].to_string());
    assert_eq!(senders.collect::<BTreeSet<_>>().len(), 3);
    assert!(seals.len() >= 3 && report["chain"]["seals"] == seals.len(), "{report}");
    for checkpoint in seals.iter().map(|seal| &seal["certificate"]["checkpoint"]) {
        assert!(blocks.iter().any(|block| block["hash"] == checkpoint["block"]), "{checkpoint}");
    }
    assert!(exported(&report, "row").iter().any(|row| row["table"] == "states"));
    assert_eq!(report["chain"]["damaged"], 0);
}

#[test]
fn damaged_row_is_written_out_as_it_is_and_reported() {
    let dir = old_devnet();
    let file = dir.path().join("node-1/data/chain/data.mdb");
    let mut bytes = fs::read(&file).unwrap();
    let whole = old_devnet();
    let blocks = exported(&migrate(&whole, "node-1"), "block");
    let signature = hex::decode(blocks[11]["signature"].as_str().unwrap()).unwrap();
    while let Some(at) = bytes.windows(64).position(|it| it == signature) {
        bytes[at] ^= 1;
    }
    fs::write(file, bytes).unwrap();
    let report = migrate(&dir, "node-1");
    assert_eq!(report["chain"]["damaged"], 1);
    assert_eq!(exported(&report, "damaged")[0]["table"], "headers");
    assert!(report["warnings"][0].as_str().unwrap().contains("damaged"), "{report}");
}

#[test]
fn owner_is_warned_of_a_copy_and_of_what_is_missing() {
    let dir = old_devnet();
    let knows_birth = fs::metadata(dir.path()).unwrap().created().is_ok();
    assert_eq!(migrate(&dir, "node-1")["warnings"].to_string().contains("is a copy"), knows_birth);
    fs::remove_file(dir.path().join("node-2/sign/sign-state")).unwrap();
    assert!(stderr(&run(&dir, "run --config node-2")).contains("db migrate"));
    assert!(migrate(&dir, "node-2")["warnings"].to_string().contains("sign-state wait"));
    fs::remove_dir_all(dir.path().join("node-3/data")).unwrap();
    assert!(migrate(&dir, "node-3")["warnings"].to_string().contains("no old chain"));
}

#[test]
fn every_other_command_names_the_migration_and_changes_nothing() {
    let dir = old_devnet();
    let before = files(dir.path());
    for line in [
        "network check network.toml",
        "clock --network network.toml",
        "db check --data-dir node-1/data",
    ] {
        assert!(
            stderr(&run(&dir, line)).contains("`hypernode db migrate --config FILE`"),
            "{line}"
        );
    }
    assert!(files(dir.path()) == before);
    // From now on the network file is new, and the other two are known by their sign states.
    for node in ["node-1", "node-2"] {
        let before = files(dir.path());
        let way_on = format!("`hypernode db migrate --config {node}/hypernode.toml`");
        let named = [
            "run",
            "status",
            "check",
            "db stat",
            "config check",
            "sign-state wait",
            "write a",
            "key show",
        ];
        let named = named.map(|command| format!("{command} --config {node}/hypernode.toml"));
        let others = [format!("peers --api {node}/api.sock"), "devnet --keep --dir .".to_owned()];
        for line in named.iter().chain(&others) {
            let output = run(&dir, line);
            assert!(stderr(&output).replace("./", "").contains(&way_on), "{line}: {output:?}");
            assert_eq!(output.status.success(), line.starts_with("key"), "{line}");
        }
        assert!(files(dir.path()) == before);
        migrate(&dir, node);
    }
}

#[test]
fn migration_that_is_refused_changes_nothing() {
    let dir = old_devnet();
    let refused = |code: i32, why: &str| {
        let before = files(dir.path());
        let output = run(&dir, "db migrate --config node-1");
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        assert!(stderr(&output).contains(why) && files(dir.path()) == before, "{output:?}");
    };
    let lock = Lock::acquire(&dir.path().join("node-1/data/chain/lock")).unwrap();
    refused(75, "stop the node");
    drop(lock);
    fs::write(dir.path().join("node-1/data/chain.format-1.jsonl"), "mine").unwrap();
    refused(1, "chain.format-1.jsonl exists already");
    fs::write(dir.path().join("node-1/data/chain/data.mdb"), [1; 8192]).unwrap();
    refused(65, "is damaged");
    fs::copy(dir.path().join("node-2/key.pem"), dir.path().join("node-1/key.pem")).unwrap();
    refused(78, "belongs to another key");
}

#[test]
fn migration_that_was_stopped_halfway_is_finished_by_the_next() {
    let dir = old_devnet();
    let in_the_way = dir.path().join("network.toml.format-1");
    fs::write(&in_the_way, "mine").unwrap();
    assert_eq!(run(&dir, "db migrate --config node-1").status.code(), Some(1));
    assert_eq!(fs::read_to_string(&in_the_way).unwrap(), "mine");
    assert!(stderr(&run(&dir, "run --config node-1")).contains("db migrate"));
    fs::remove_file(in_the_way).unwrap();
    // As if the power had gone between writing the chain out and moving it aside.
    let data = dir.path().join("node-1/data");
    fs::rename(data.join("chain.format-1"), data.join("chain")).unwrap();
    assert_eq!(exported(&migrate(&dir, "node-1"), "block").len(), 12);
    let state = json(&stdout(&run(&dir, "sign-state show --config node-1 --json")));
    assert_eq!(state["standing"], "new");
}
