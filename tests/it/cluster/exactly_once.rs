//! Records are written once and found again, and proofs harm no file.

use std::io::Write;

use super::records::post;
use super::village::Village;
use super::*;

#[test]
fn key_outlives_the_database_and_a_wait_outlives_a_restart() {
    let mut net = Village::running(&["anna", "ben"]);
    let socket = PathBuf::from(net.path("anna/api.sock"));
    let pay = |key: &str, text: &str| {
        let body = format!(r#"{{"content":"{text}"}}"#);
        wait_for("a node that is ready", || {
            Some(post(&socket, key, &body)).filter(|it| it.0 != 503)
        })
        .1
    };
    assert_eq!((&pay("a", "pay")["number"], &pay("b", "pay")["number"]), (&1.into(), &2.into()));

    net.kill("ben");
    net.spawn("writer", "anna", &["write", "--wait", "third"]);
    net.wait_for_words("writer.log", "record 3 is accepted, and not sealed yet: no ");
    net.kill("anna");
    net.wait_for_words("writer.log", "waiting for the node");
    ["anna", "ben"].iter().for_each(|name| net.start(name));
    net.wait_for_words("writer.log", "record 3 is written for good");
    let sealed = || text(&net.on("ben", &["read"]));
    wait_for("ben's seal", || (sealed().contains("third\n")).then_some(()));

    net.kill("anna");
    fs::remove_dir_all(net.path("anna/data/chain")).unwrap();
    net.start("anna");
    wait_for("an answer", || net.ask("anna", &["status"]).get("health").cloned());
    assert_eq!((&pay("b", "pay")["number"], &pay("a", "pay")["number"]), (&2.into(), &1.into()));
    assert_eq!(pay("a", "other")["error"]["code"], "key_used");
    assert_eq!(pay("c", "pay")["number"], 4);
}

#[test]
fn newest_records_are_shown_as_they_were_typed() {
    let net = Village::running(&["anna"]);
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
        hypernode::shell::http::client::get(Path::new(&socket), "/v1/records?topic=a%2Fb").unwrap();
    assert_eq!(serde_json::from_slice::<Value>(&answer.body).unwrap()["records"][0]["number"], 5);
    assert_eq!(net.ask("anna", &["address", "Anna"])["name"], "anna");
}

#[test]
fn stamp_writes_over_nothing_but_the_proof_that_it_renews() {
    let net = Village::running(&["anna"]);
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
