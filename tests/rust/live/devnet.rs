//! A devnet from its start to its end.

use std::fs;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use serde_json::Value;

use crate::harness::devnet::Devnet;
use crate::harness::folder::Folder;
use crate::harness::process::{hypernode, json, send, text, wait_for};

#[test]
fn killed_devnet_leaves_no_node_running() {
    let mut net = Devnet::start(&["--nodes", "2", "--slot", "1s", "--slots", "2"]);
    net.wait_until_answering(1);
    // A stopped process hears nothing but SIGKILL.
    send(net.node(2), Signal::STOP);
    net.signal(Signal::KILL);
    net.process.wait().expect("it has ended");
    net.wait_until_gone();
}

#[test]
fn node_answers_its_commands_and_a_devnet_can_be_kept() {
    let mut net = Devnet::start(&["--nodes", "1", "--slot", "1s", "--slots", "2"]);
    let status = net.wait_for_height(1, 1);
    assert_eq!(status["schema"], "hypernode.status/1");
    let config = net.config(1);
    let ask = |arguments: &[&str]| hypernode(&[arguments, &["--config", &config]].concat());
    let screen = text(&ask(&["status"]));
    for word in
        ["health ", "node ", "now ", "tip ", "seal ", "duties ", "peers ", "mempool ", "clock "]
    {
        assert!(screen.lines().any(|line| line.starts_with(word)), "{word}: {screen}");
    }
    for (command, schema) in [
        ("peers", "peers"),
        ("mempool", "mempool"),
        ("headers", "headers"),
        ("block 1", "block"),
        ("seal 0", "seal"),
    ] {
        let words: Vec<&str> = command.split(' ').collect();
        let answer = json(&ask(&[&words[..], &["--json"]].concat()));
        assert_eq!(answer["schema"], format!("hypernode.{schema}/1"));
        text(&ask(&words));
    }
    let one = json(&ask(&["headers", "--start", "1", "--count", "1", "--json"]));
    let block = json(&ask(&["block", "1", "--json"]));
    assert_eq!(one["headers"].as_array().map(Vec::len), Some(1));
    assert_eq!(one["headers"][0]["hash"], block["hash"]);
    assert!(text(&ask(&["block", "0"])).contains("height"));
    let missing = ask(&["block", "1000000", "--json"]);
    assert_eq!(missing.status.code(), Some(1));
    assert_eq!(json(&missing)["error"]["code"], "not_found");
    let refused = ask(&["headers", "--count", "100000"]);
    assert_eq!(refused.status.code(), Some(2));

    let second = hypernode(&["devnet", "--dir", &net.dir.display().to_string()]);
    assert_eq!(second.status.code(), Some(1), "one devnet in a directory");
    net.signal(Signal::TERM);
    let output = net.finish();
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
    assert!(String::from_utf8_lossy(&output.stdout).contains("all living nodes share the tip"));
    assert_eq!(net.left(), Vec::<String>::new());
    assert_eq!(ask(&["status"]).status.code(), Some(3));
    assert_eq!(ask(&["peers"]).status.code(), Some(69));
    assert_eq!(json(&ask(&["status", "--json"]))["error"]["code"], "not_running");

    net.again(&["--keep", "--nodes", "2"]);
    assert_eq!(net.finish().status.code(), Some(2), "it has one node");
    net.again(&["--keep", "--rounds", "1", "--json"]);
    let summary = json(&net.finish());
    let height = |value: &Value| value.as_u64().expect("a height");
    let before = height(&status["tip"]["height"]);
    assert!(height(&summary["final_tip"]["node-1"]["height"]) >= before, "{summary}");
}

#[test]
fn devnet_does_not_touch_a_foreign_directory() {
    let folder = Folder::new();
    fs::write(folder.path().join("mine"), "x").unwrap();
    let dir = folder.path().display().to_string();
    let output = hypernode(&["devnet", "--dir", &dir, "--rounds", "1"]);
    assert_eq!(output.status.code(), Some(1));
    let names: Vec<_> = fs::read_dir(folder.path()).unwrap().flatten().collect();
    assert_eq!(names.len(), 1);
    for (flag, value) in [
        ("--nodes", "0"),
        ("--nodes", "255"),
        ("--slot", "500ms"),
        ("--slot", "2"),
        ("--slots", "257"),
    ] {
        let output = hypernode(&["devnet", "--dir", &dir, flag, value]);
        assert_eq!(output.status.code(), Some(2), "{flag} {value}");
    }
    let long = folder.path().join("x".repeat(90)).display().to_string();
    assert_eq!(hypernode(&["devnet", "--dir", &long, "--rounds", "1"]).status.code(), Some(78));
}

#[test]
fn node_refuses_to_run_a_network_without_founders() {
    let folder = Folder::new();
    let dir = folder.path().display().to_string();
    std::fs::write(folder.path().join("hypernode.toml"), "network = 'main'").unwrap();
    let output = hypernode(&["run", "--config", &format!("{dir}/hypernode.toml")]);
    assert_eq!(output.status.code(), Some(78));
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(said.contains("not launched") && said.contains("hypernode devnet"), "{said}");
}

#[test]
fn slot_that_passed_while_node_was_down_is_missed_as_not_running() {
    let mut net = Devnet::start(&["--nodes", "1", "--slot", "1s", "--slots", "3"]);
    let height = net.wait_until_answering(1)["tip"]["height"].as_u64().expect("a height");
    net.wait_for_height(1, height + 1);
    net.signal(Signal::TERM);
    assert_eq!(net.finish().status.code(), Some(0));
    // Longer than a slot and the time to seal a round: one of its slots has passed.
    let ended = Instant::now();
    wait_for("two slots", || (ended.elapsed() > Duration::from_secs(2)).then_some(()));
    net.again(&["--keep"]);
    net.wait_until_answering(1);
    let config = net.config(1);
    let ask =
        |words: &[&str]| json(&hypernode(&[words, &["--json", "--config", &config]].concat()));
    let duties = ask(&["duties"]);
    let recent = duties["recent"].as_array().expect("a list");
    let missed = recent.iter().find(|duty| duty["missed"] == "not_running");
    let missed = missed.unwrap_or_else(|| panic!("{duties}"));
    let round = ask(&["round", &missed["round"].to_string()]);
    let slots = round["slots"].as_array().expect("a list");
    let slot = slots.iter().find(|slot| slot["slot"] == missed["slot"]).expect("it is one of them");
    let told = (&slot["state"], &slot["own"], &slot["why"]);
    assert_eq!(told, (&"missed".into(), &true.into(), &"not_running".into()));
}

#[test]
fn unknown_seal_is_not_found() {
    let mut net = Devnet::start(&["--nodes", "1", "--slot", "1s", "--slots", "2"]);
    let status = net.wait_for_seal(1, 0);
    let config = net.config(1);
    let ask =
        |arguments: &[&str]| hypernode(&[&["seal"], arguments, &["--config", &config]].concat());
    let newest = json(&ask(&["--json"]));
    assert!(newest["index"].as_u64() >= status["seal"]["index"].as_u64());
    assert_eq!(newest["certificate"]["percent"], 100);
    let screen = text(&ask(&["1"]));
    // The view depends on when the devnet's first record arrives.
    let decided = screen.lines().find(|line| line.starts_with("decided   in view "));
    assert!(decided.is_some_and(|it| it.ends_with(" by 100 % of the weight, 1 of 1")), "{screen}");
    assert!(text(&ask(&["0"])).contains("genesis"));
    let missing = ask(&["1000000", "--json"]);
    assert_eq!(missing.status.code(), Some(1));
    assert_eq!(json(&missing)["error"]["code"], "not_found");
    assert_eq!(ask(&["+1"]).status.code(), Some(2));
    net.wait_for_seal(1, status["round"].as_u64().unwrap() + 2);
    net.signal(Signal::TERM);
    let output = net.finish();
    let summary = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(summary.contains(" sealed, "), "{summary}");
    assert_eq!(ask(&[]).status.code(), Some(69));
}

#[test]
fn ledger_of_a_devnet_without_mining_grows_only_by_hand() {
    let mut net =
        Devnet::start(&["--nodes", "1", "--slot", "1s", "--slots", "2", "--ledger", "--no-mining"]);
    let height = |status: &Value| status["ledger"]["height"].as_u64();
    let first = net.wait("the ledger", |net| {
        height(&net.ask(1).filter(|it| it["ledger"]["registered"] == 1)?)
    });
    assert_eq!(height(&net.wait_for_height(1, 2)), Some(first));
    text(&hypernode(&["pow-ledger", "mine", net.dir.join("ledger.db").to_str().unwrap()]));
    net.wait("the new block", |net| net.ask(1).filter(|it| height(it) == Some(first + 1)));
}

#[test]
fn members_of_a_devnet_write_down_what_they_see() {
    let mut net = Devnet::start(&["--nodes", "1", "--slot", "1s", "--slots", "2"]);
    net.wait_until_answering(1);
    net.wait("a record", |net| {
        let records = text(&hypernode(&["read", "--topic", "devnet", "--config", &net.config(1)]));
        records.contains("I am connected to 0 members, and our chain has").then_some(())
    });
}
