//! Members write and read, with commands and over the API.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use serde_json::Value;

use crate::harness::devnet::Devnet;
use crate::harness::process::{hypernode, json, post, text, wait_for};
use crate::harness::village::RunningFriends;

#[test]
fn list_is_written_whole_and_once_or_not_at_all() {
    let mut net = Devnet::start(&["--nodes", "1", "--slot", "1s", "--slots", "2", "--no-records"]);
    net.wait_for_height(1, 1);
    let socket = net.dir.join("node-1/api.sock");
    let list = |texts: &[&str]| {
        let records = texts.iter().map(|text| serde_json::json!({ "content": text }));
        records.collect::<Value>().to_string()
    };
    let numbers = |key: &str, body: &str| post(&socket, key, body).1["numbers"].clone();
    let code = |key: &str, body: &str| post(&socket, key, body).1["error"]["code"].clone();
    let first = list(&["a", "b", "a"]);
    let written =
        wait_for("a node that is ready", || Some(numbers("1", &first)).filter(Value::is_array));
    assert_eq!(written, serde_json::json!([1, 2, 3]));
    assert_eq!(numbers("1", &first), written);

    assert_eq!(code("1", &list(&["a", "other", "a", "d"])), "key_used");
    assert_eq!(code("2", &list(&["d", ""])), "empty");
    assert_eq!(code("2", r#"[{"content":"d","number":5}]"#), "gap");
    assert_eq!(code("2", r#"[{"content":"d"}, {"content":"e","number":4}]"#), "bad_record");
    assert_eq!(
        code("2", r#"[{"content":"d","number":3}, {"content":"e","number":4}]"#),
        "number_taken"
    );
    assert_eq!(numbers("3", r#"[{"content":"a","number":3}]"#)[0], 3);
    assert_eq!(code("2", "[]"), "empty");
    assert_eq!(code("2", &list(&["x"; 1_001])), "too_many");
    let many = numbers("2", &format!("\u{feff} {}", list(&["x"; 900])));
    assert_eq!((&many[0], &many[899]), (&4.into(), &903.into()), "nothing was written in between");
    net.wait("the seal of the last", |_| {
        (post(&socket, "2", &list(&["x"; 900])).1["sealed"] == true).then_some(())
    });
}

#[test]
fn newest_records_are_shown_as_they_were_typed() {
    let net = RunningFriends::running(&["anna"]);
    let from_input = |bytes: &[u8]| {
        let mut command = net.command("anna", &["write", "--json"]);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(bytes).unwrap();
        json(&child.wait_with_output().unwrap())
    };
    for bytes in [&b"hi\r\n"[..], b"\xff\xfeh\0i\0\r\0\n\0", b"\xef\xbb\xbfhi\n"] {
        assert_eq!(from_input(bytes)["content"], "hi");
    }
    for long in [format!("a{}", "ü".repeat(30 * 1024)), "a".repeat(62_000)] {
        assert_eq!(
            from_input(long.as_bytes())["error"]["message"],
            "the text has more than 61440 bytes"
        );
    }
    assert_eq!(from_input(&[b'a'; 1025])["error"]["code"], "too_long", "under rules 1");
    assert_eq!(net.ask("anna", &["write", "please", "help"])["content"], "please help");
    let last = net.ask("anna", &["write", "--wait", "--topic", "a/b", "\u{9b}31m\u{202e}"]);
    let shown = text(&net.on("anna", &["tx", last["id"].as_str().unwrap()]));
    assert!(shown.is_ascii() && shown.contains(r"\u{9b}31m\u{202e}"), "{shown}");

    let two = net.on("anna", &["read", "--last", "2"]);
    let lines: Vec<String> = text(&two).lines().map(|line| line[22..].to_owned()).collect();
    assert_eq!(lines, ["anna 4  -  please help", r"anna 5  a/b  \u{9b}31m\u{202e}"]);
    assert!(String::from_utf8_lossy(&two.stderr).contains("older records"));
    assert_eq!(net.on("anna", &["read", "--last", "5"]).stderr, b"");
    let socket = net.path("anna/api.sock");
    let answer =
        hypernode_node::http::client::get(Path::new(&socket), "/v1/records?topic=a%2Fb").unwrap();
    assert_eq!(serde_json::from_slice::<Value>(&answer.body).unwrap()["records"][0]["number"], 5);
    assert_eq!(net.ask("anna", &["address", "Anna"])["name"], "anna");
}

#[test]
fn stamp_writes_over_nothing_but_the_proof_that_it_renews() {
    let net = RunningFriends::running(&["anna"]);
    let read = |name: &str| fs::read_to_string(net.path(name)).unwrap();
    for name in ["contract.txt", "contract.txt.new", "other"] {
        fs::write(net.path(name), name).unwrap();
    }
    let error =
        |words: &[&str]| net.ask("anna", &[&["stamp"], words].concat())["error"]["code"].clone();
    assert_eq!(error(&["contract.txt", "--out", "missing/proof"]), "directory_missing");
    assert_eq!(net.ask("anna", &["write", "first"])["number"], 1, "nothing was written for it");
    text(&net.on("anna", &["stamp", "contract.txt", "--wrap"]));
    assert!(read("contract.txt.proof").lines().all(|line| line.len() <= 64));

    let mail = format!("Dear Ben,\n{}", read("contract.txt.proof"));
    fs::write(net.path("mail"), &mail).unwrap();
    assert_eq!(error(&["--renew", "mail"]), "exists");
    assert_eq!(error(&["--renew", "contract.txt.proof", "--out", "other"]), "exists");
    std::os::unix::fs::symlink("contract.txt.proof", net.path("link")).unwrap();
    text(&net.on("anna", &["stamp", "--renew", "link"]));
    assert!(Path::new(&net.path("link")).is_symlink());
    assert!(read("contract.txt.proof").lines().any(|line| line.len() > 64), "it is renewed");
    assert_eq!(
        [read("contract.txt.new"), read("other"), read("mail")],
        ["contract.txt.new", "other", &mail]
    );
    text(&hypernode(&[
        "verify",
        &net.path("contract.txt"),
        "--network",
        &net.path("anna/network.toml"),
    ]));
}

#[test]
fn idempotency_key_stands_for_one_record() {
    let net = RunningFriends::running(&["anna"]);
    let first = net.ask("anna", &["write", "--wait", "first"]);
    assert_eq!((&first["number"], &first["sealed"]), (&1.into(), &true.into()), "{first}");
    let socket = PathBuf::from(net.path("anna/api.sock"));
    let (status, answer) = post(&socket, "a", r#"{"content":"once"}"#);
    assert_eq!((status, &answer["number"]), (200, &2.into()), "{answer}");
    assert_eq!(post(&socket, "a", r#"{"content":"once"}"#).1["number"], 2);
    let (status, answer) = post(&socket, "a", r#"{"content":"other"}"#);
    assert_eq!((status, &answer["error"]["code"]), (422, &"key_used".into()));
    assert_eq!(net.ask("anna", &["write", "last"])["number"], 3);
}
