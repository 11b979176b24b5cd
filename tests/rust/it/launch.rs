//! What a new network is like if nobody says otherwise, and what keeps it from being launched.

use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::harness::cli::{bad, good, json, run, stdout};

const RESTART_KEY: &str = "ca2f5c5ca0a25b4d69f42fdfa7c2670c0a72aaf496e6adf200cd6d5bf583fa82";

fn new_network<'a>(dir: &'a Path, options: &[&'a str]) -> Vec<&'a str> {
    let fixed = "network new --name net --as anna --clock local --start 1h --no-start --dir";
    fixed.split(' ').chain(dir.to_str()).chain(options.iter().copied()).collect()
}

/// The exit code of `network check`, and the codes of its errors.
fn check(file: &Path, options: &[&str]) -> (Option<i32>, Vec<Value>) {
    let output =
        run(&[&["network", "check", "--json", file.to_str().expect("a path")], options].concat());
    let errors = json(&stdout(&output))["errors"].as_array().expect("a list").clone();
    (output.status.code(), errors.iter().map(|it| it["code"].clone()).collect())
}

#[test]
fn network_of_a_script_is_private_and_fails_its_check_with_older_rules() {
    let dir = tempfile::tempdir().unwrap();
    good(&new_network(dir.path(), &[]));
    let file = dir.path().join("network.toml");
    let shown = json(&good(&["network", "show", "--json", "--network", file.to_str().unwrap()]));
    assert_eq!(shown["rules"]["private"], true);
    assert_eq!(check(&file, &[]), (Some(0), vec![]));

    let text = fs::read_to_string(&file).unwrap();
    let (head, tail) = (text.find("kind =").unwrap(), text.find("[constants]").unwrap());
    let older = format!("{}{}", &text[..head], &text[tail..]);
    fs::write(&file, &older).unwrap();
    assert_eq!(check(&file, &[]), (Some(1), vec!["older_form".into()]));
    fs::write(&file, older + "[rules]\npace_ms = 1000\nprivate = true\n").unwrap();
    assert_eq!(check(&file, &["--strict"]).1, Vec::<Value>::new());
}

#[test]
fn coin_needs_restart_keys_unless_it_is_told_to_go_without() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path().join("node");
    assert!(bad(2, &new_network(&dir, &["--collateral", "5"])).contains("hypernode key new"));
    let both = ["--collateral", "5", "--no-restart-keys", "--restart-key", RESTART_KEY];
    assert!(bad(2, &new_network(&dir, &both)).contains("exclude each other"));
    assert!(!dir.exists());

    let made =
        json(&good(&new_network(&dir, &["--collateral", "5", "--no-restart-keys", "--json"])));
    let data = made["registrations"][0]["data"].as_str().unwrap();
    assert!(data.starts_with("0.0.0.0:0:"), "no IP was typed: {data}");
}

#[test]
fn coin_fails_its_check_until_its_founder_is_registered_or_it_has_begun() {
    let dir = tempfile::tempdir().unwrap();
    let (file, ledger) = (dir.path().join("network.toml"), dir.path().join("ledger.db"));
    let ledger = ledger.to_str().unwrap();
    let pow = |words: &str| {
        good(&Vec::from_iter(["pow-ledger"].into_iter().chain(words.split(' ')).chain([ledger])))
    };
    pow("new");
    pow("mine --blocks 3");
    let options =
        ["--ledger", ledger, "--restart-key", RESTART_KEY, "--public", "203.0.113.1", "--json"];
    let made = json(&good(&new_network(dir.path(), &options)));
    let data = made["registrations"][0]["data"].as_str().unwrap();

    let unregistered = (Some(1), vec!["founder_unregistered".into()]);
    assert_eq!(check(&file, &[]), (Some(1), vec!["ledger_unchecked".into()]));
    assert_eq!(check(&file, &["--ledger", ledger]), unregistered);
    assert_eq!(check(&file, &["--config", dir.path().to_str().unwrap()]), unregistered);
    assert!(good(&["network", "line", file.to_str().unwrap()]).starts_with("hnet1"));

    let begun = dir.path().join("begun.toml");
    let text =
        fs::read_to_string(&file).unwrap().replace(&made["origin"].to_string(), "1534716000");
    fs::write(&begun, text).unwrap();
    assert_eq!(check(&begun, &["--ledger", ledger]), (Some(0), vec![]));

    let (owner, data) = ("a".repeat(56), data.strip_prefix("203.0.113.1:6969:").unwrap());
    pow(&format!("pay --to {owner} --amount 10001"));
    pow(&format!("register --owner {owner} --data 0.0.0.0:0:{data}"));
    pow("mine");
    assert_eq!(check(&file, &["--ledger", ledger]), (Some(0), vec![]));
    let said = good(&["network", "check", file.to_str().unwrap(), "--ledger", ledger]);
    assert!(!said.contains("is registered at"), "{said}");
}

#[test]
fn init_makes_no_node_for_a_network_without_founders() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path().join("node");
    let said = bad(2, &["init", "--network", "main", "--dir", dir.to_str().unwrap()]);
    assert!(said.contains("hypernode network new") && !dir.exists(), "{said}");
}

#[test]
fn machine_without_a_network_is_checked_all_the_same() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("hypernode.toml"), "api_socket = 'api.sock'").unwrap();
    let said = stdout(&run(&["check", "--config", dir.path().to_str().unwrap()]));
    assert!(said.contains("names no network") && said.contains("clock"), "{said}");
}

#[test]
fn wrong_options_for_a_coins_node_make_no_files() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path().join("node");
    let refusal = |options: &str| {
        let options = format!("--collateral 5 --no-restart-keys {options}");
        bad(2, &new_network(&dir, &Vec::from_iter(options.split(' '))))
    };
    assert!(refusal("--rpc 127.0.0.1:9332").contains("go with --coin-user"));
    assert!(refusal("--coin-user litecoin").contains("goes with --coin"));
    assert!(refusal("--coin litecoin --coin-user litecoin").contains("leave out --dir"));
    assert!(!dir.exists());
}

#[test]
fn server_needs_exactly_one_ledger_and_four_founders_are_recommended() {
    let dir = tempfile::tempdir().unwrap();
    let made = good(&new_network(dir.path(), &["--collateral", "5", "--no-restart-keys"]));
    assert!(made.contains("Four founders are recommended"), "{made}");

    let file = dir.path().join("network.toml");
    let serve = ["network", "serve", file.to_str().unwrap()];
    assert!(bad(2, &serve).contains("needs one ledger"));
    let both = [&serve[..], &["--ledger", "ledger.db", "--coin-user", "litecoin"]].concat();
    assert!(bad(2, &both).contains("needs one ledger"));
}
