//! Tests of the services beside a node: their failures show in the node's health, and their ports
//! check access.

use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::json;

use std::fs;

use serde_json::Value;

use crate::harness::process::{free_endpoint, wait_for};
use crate::harness::village::RunningFriends;

fn reasons(net: &RunningFriends) -> Vec<Value> {
    net.ask("anna", &["status"])["reasons"].as_array().cloned().unwrap_or_default()
}

fn wait_for_phase(net: &RunningFriends, topic: &str, phase: &str) {
    wait_for(phase, || {
        let status = net.ask("anna", &["status"]);
        let is_there = |it: &Value| it["topic"] == topic && it["phase"] == phase;
        status["spaces"].as_array()?.iter().any(is_there).then_some(())
    });
}

/// Posts to a port, and returns the whole answer.
fn post(at: &str, path: &str, headers: &str, body: &Value) -> String {
    let (mut stream, body) = (TcpStream::connect(at).unwrap(), body.to_string());
    let length = body.len();
    write!(stream, "POST {path} HTTP/1.0\r\n{headers}Content-Length: {length}\r\n\r\n{body}")
        .unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

#[test]
fn store_that_cannot_start_makes_the_node_degraded_until_it_runs() {
    let mut net = RunningFriends::of_friends(&["anna"]);
    net.stop("anna");
    let taken = std::net::TcpListener::bind(free_endpoint()).unwrap();
    net.configure("anna", &format!("etcd = \"{}\"", taken.local_addr().unwrap()));
    net.start("anna");
    assert_eq!(net.wait_for_reason("anna", "space_down")["health"], "degraded");
    let findings = net.ask("anna", &["check"])["findings"].to_string();
    assert!(findings.contains("key space default does not start"), "{findings}");
    drop(taken);
    wait_for_phase(&net, "kv1:default", "running");
}

#[test]
fn report_of_a_first_try_has_no_key_address_or_contact() {
    let mut net = RunningFriends::new(&["anna"]);
    net.configure("anna", "contact = \"secret@example.org\"");
    net.start("anna");
    net.wait_until_healthy("anna");
    let (status, path) = (net.ask("anna", &["status"]), net.path("report.txt"));

    net.on("anna", &["check", "--report", &path]);

    let report = std::fs::read_to_string(&path).unwrap();
    let printed = String::from_utf8(net.on("anna", &["check", "--report", "-"]).stdout).unwrap();
    let [key, address] = ["public_key", "address"].map(|it| status[it].as_str().unwrap());
    for report in [&report, &printed] {
        assert!(report.contains("node\n  healthy") && report.contains("1500 of 1500"), "{report}");
        for private in [&key[..8], &address[..8], "anna", "example.org", "127.0.0.1", &net.path("")]
        {
            assert!(!report.contains(private), "{private} is in {report}");
        }
    }

    assert!(!net.on("anna", &["check", "--report", &path]).status.success());
    assert_eq!(std::fs::read_to_string(&path).unwrap(), report, "a file is never replaced");
}

#[test]
fn killed_program_and_failed_push_are_warnings_and_a_stopped_program_is_none() {
    let mut net = RunningFriends::of_friends(&["anna"]);
    for space in ["killed", "stopped"] {
        net.spawn(space, "anna", &["kv", "serve", "--space", space, "--listen", "off"]);
        wait_for_phase(&net, &format!("kv1:{space}"), "running");
    }
    net.stop("stopped");
    net.kill("killed");
    let pushed = json!({"last_success": null, "last_attempt": 1, "error": "the stick is missing"});
    fs::write(net.path("anna/data/archive-state.json"), pushed.to_string()).unwrap();
    net.wait_for_reason("anna", "space_down");
    let texts: Vec<String> = reasons(&net).iter().map(|it| it["text"].to_string()).collect();
    let has = |words: &str| texts.iter().any(|it| it.contains(words));
    assert!(has("key space killed is down") && has("the stick is missing"), "{texts:?}");
    assert!(!has("key space stopped"), "{texts:?}");
    // Otherwise the updater would blame a new release for them.
    assert_eq!(net.ask("anna", &["status"])["health"], "healthy");

    let used = || net.ask("anna", &["status"])["disk"]["used_bytes"].as_u64().unwrap();
    let before = used();
    fs::write(net.path("anna/data/programs/kv1-killed/snapshot-1"), vec![1; 8 << 20]).unwrap();
    wait_for("the files of programs", || (used() >= before + (8 << 20)).then_some(()));
}

#[test]
fn proxy_needs_a_token_and_no_token_speaks_for_the_member_about_a_state() {
    let (mut net, http, etcd) =
        (RunningFriends::of_friends(&["anna"]), free_endpoint(), free_endpoint());
    net.stop("anna");
    net.configure("anna", &format!("http = \"{http}\"\netcd = \"{etcd}\""));
    let [data, voter] = [["data", "--write-data"], ["voter", "--write"]].map(|words| {
        let made = net.ask("anna", &[&["token", "new"], &words[..]].concat());
        format!("Authorization: Bearer {}\r\n", made["token"].as_str().unwrap())
    });
    // `write` would let such a token vote.
    let stored: Value =
        serde_json::from_slice(&fs::read(net.path("anna/data/tokens.json")).unwrap()).unwrap();
    assert_eq!([&stored[0]["write"], &stored[1]["write"]], [false, true]);
    net.start("anna");
    net.wait_until_healthy("anna");
    wait_for_phase(&net, "kv1:default", "running");

    let put =
        |at, headers: &str| post(at, "/v1/kv/put", headers, &json!({"key": "a", "value": "b"}));
    assert!(put(&etcd, "Host: localhost\r\n").contains("revision"));
    assert!(put(&http, &data).contains("revision"));
    for proxied in
        ["Host: kv.example.org\r\n", "Host: localhost\r\nX-Forwarded-For: 203.0.113.9\r\n"]
    {
        assert!(put(&etcd, proxied).contains("no_token"), "{proxied}");
        assert!(put(&etcd, &format!("{proxied}{data}")).contains("revision"), "{proxied}");
    }

    // Batches with a nonce and a time of zeros, and one entry: a mark, or a call without bytes.
    let (mark, call) = ("AAAAAAAAAAAAAAAAAAAAAAABAw==", "AAAAAAAAAAAAAAAAAAAAAAABAAA=");
    for (token, topic, content, expected) in [
        (&voter, "snapshot:", "kv1:default 1 1 1 00", "socket_only"),
        (&voter, "kv1:default", mark, "socket_only"),
        (&data, "cold-key", "x", "data_only"),
        (&data, "kv1:default", call, "numbers"),
        (&data, "weather:rain", "3 mm", "numbers"),
    ] {
        let list = json!([{"content": "harmless"}, {"topic": topic, "content": content}]);
        let answer = post(&http, "/v1/records", token, &list);
        assert!(answer.contains(expected), "{topic}: {answer}");
    }
}
