//! What release 0.2.0 has stored beside its database opens today, and holds what `tests/released/record` has put there.
//! The state of `evm1` is opened by `programs/evm/src/chain/released.rs`.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::{Value, json};

use super::old_node::{OldNode, free_endpoint};
use crate::cluster::wait_for;

const RELEASE: &str = "0.2.0";
const STORE: &str = "node/data/programs/kv1-default";

/// The HTTP status and the JSON with which a TCP port answers. A request with a body is a POST.
fn request(server: &str, path: &str, header: &str, body: &str) -> (u16, Value) {
    let mut stream = wait_for("the port", || TcpStream::connect(server).ok());
    let (method, length) = (if body.is_empty() { "GET" } else { "POST" }, body.len());
    let head =
        format!("Host: {server}\r\nConnection: close\r\nContent-Length: {length}\r\n{header}");
    write!(stream, "{method} {path} HTTP/1.1\r\n{head}\r\n\r\n{body}").unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    (head.split(' ').nth(1).unwrap().parse().unwrap(), serde_json::from_str(body).unwrap())
}

/// Waits for the last write of the recording, and then looks at the first.
fn assert_store_is_whole(node: &OldNode) {
    wait_for("the last key", || {
        let listed = node.json("kv list --config node --stale window");
        (listed["keys"][0]["value"] == "open").then_some(())
    });
    let first = node.json("kv get --config node --stale --revision 2 door");
    assert_eq!(first["value"], "shut", "{first}");
}

#[test]
fn export_and_archive_of_the_release_make_a_database_with_its_records_and_keys() {
    for command in ["db import export.zst", "archive restore archive"] {
        let mut node = OldNode::of(RELEASE);
        let before = node.json("db check --config node");
        fs::remove_dir_all(node.dir.join("node/data/chain")).unwrap();
        fs::remove_dir_all(node.dir.join(STORE)).unwrap();
        fs::create_dir(node.dir.join(STORE)).unwrap();
        node.json(&format!("{command} --config node"));
        let after = node.json("db check --config node");
        assert_eq!(after["sealed_height"], before["sealed_height"], "{command}");
        node.start();
        let greeting = node.json("read --config node --topic greeting");
        assert_eq!(greeting["content"], "Grüße from the release", "{command}: {greeting}");
        assert_store_is_whole(&node);
    }
}

#[test]
fn store_starts_from_a_snapshot_of_the_release() {
    let mut node = OldNode::of(RELEASE);
    fs::remove_file(node.dir.join(STORE).join("data.mdb")).unwrap();
    node.start();
    assert_store_is_whole(&node);
    // It could also have run all calls again.
    wait_for("the snapshot in the log", || {
        let log = fs::read_to_string(node.dir.join("log")).unwrap();
        log.contains("kv1:default starts from the snapshot").then_some(())
    });
}

#[test]
fn tokens_of_the_release_allow_what_they_did() {
    let (mut node, port) = (OldNode::of(RELEASE), free_endpoint());
    node.start_with(&[("HYPERNODE_HTTP", &port)]);
    // The record is broken, so 400 says that the token has passed.
    for (name, expected) in
        [("reader", [200, 403]), ("writer", [200, 400]), ("revoked", [401, 401])]
    {
        let token = fs::read_to_string(node.dir.join(format!("{name}.token"))).unwrap();
        let header = format!("Authorization: Bearer {}", token.trim());
        let statuses = ["", "{"].map(|body| request(&port, "/v1/records", &header, body).0);
        assert_eq!(statuses, expected, "{name}");
    }
}

#[test]
fn gateway_knows_the_done_and_the_waiting_write_in_a_journal_of_the_release() {
    let (mut node, [port, nobody]) = (OldNode::of(RELEASE), [free_endpoint(), free_endpoint()]);
    node.spawn(&format!("gateway --dir gateway --listen {port} --nodes http://{nobody}"), &[]);
    let post = |path, key, body| request(&port, path, &format!("Idempotency-Key: {key}"), body).1;
    // No member answers, so only the journal can know these.
    let done = post("/v1/kv/put", "done", r#"{"key": "gate", "value": "open"}"#);
    assert_eq!(done["revision"], 5, "{done}");
    let record = r#"{"topic": "gate", "content": "waits", "wait": "stored"}"#;
    let numbers =
        ["new", "waiting"].map(|key| post("/v1/kv/records", key, record)["number"].take());
    assert_eq!(numbers, [json!(2), json!(1)]);
}
