//! `hypernode monitor` against a real node, with a port and a job that the test runs itself.

#![cfg(debug_assertions)]

use std::net::TcpListener;
use std::process::Command;

use hypernode_node::http::client;
use serde_json::Value;

use crate::harness::folder::Folder;
use crate::harness::process::wait_for;
use crate::harness::test_node::{TestNode, founders};

/// Runs `monitor`, asserts its exit code, and returns its standard output and standard error.
fn monitor(node: &TestNode, words: &[&str], code: i32) -> (String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_hypernode"));
    command.arg("monitor").args(words).arg("--api").arg(node.data_dir().with_file_name("api.sock"));
    let output = command.output().unwrap();
    assert_eq!(output.status.code(), Some(code), "{words:?}: {output:?}");
    (String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap())
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in {text:?}");
}

fn wait_for_state(node: &TestNode, name: &str, state: &str) {
    wait_for(state, || monitor(node, &["show", name], 0).0.contains(state).then_some(()));
}

#[test]
fn owner_manages_a_port_and_a_job() {
    let dir = Folder::new();
    let (_, [mut node]) = founders(dir.path());
    node.start();
    node.wait("a block of its own", |status| status.duties.forged > 0);
    assert_has(&monitor(&node, &[], 0).1, "there are no monitors");
    manage_port(&node);
    manage_job(&node);
    let status = String::from_utf8(node.command("status").stdout).unwrap();
    assert_has(&status, "\nmonitors  1 down (backup)");
}

fn manage_port(node: &TestNode) {
    let service = TcpListener::bind("127.0.0.1:0").unwrap();
    let (name, target) = ("Büro NAS", service.local_addr().unwrap().to_string());
    let refusal = monitor(node, &["add", name, &target, "--keyword", "a"], 2).1;
    assert_has(&refusal, "a keyword does not apply to a TCP port; leave it out");
    let notes = monitor(node, &["add", name, &target, "--public"], 0).1;
    assert_has(&notes, "the target is in your home");
    assert_has(&notes, "no contact is set");
    wait_for_state(node, name, "Büro NAS is up: ");
    assert_has(&monitor(node, &["add", "büro nas", &target, "--json"], 1).0, "\"exists\"");

    let changed = monitor(node, &["change", name, "--every", "5m", "--no-public", "--json"], 0).0;
    assert_eq!(serde_json::from_str::<Value>(&changed).unwrap()["definition"]["public"], false);
    assert_has(&monitor(node, &["list", "--csv"], 0).0, &format!(",up,tcp://{target},300,"));
    assert_eq!(monitor(node, &["pause", name], 0).0, "Büro NAS is paused.\n");
    assert_has(&monitor(node, &["resume", name], 0).0, "Büro NAS is up: ");
    assert_eq!(monitor(node, &["remove", name], 0).0, "Büro NAS is removed.\n");
    monitor(node, &["show", name], 1);
}

fn manage_job(node: &TestNode) {
    let ping = |call: &str, suffix: &str| {
        let rest = call.split_once("Let the job call: curl -fsS --unix-socket ").unwrap().1;
        let (socket, path) = rest.trim_end().split_once(" http://node").unwrap();
        client::get(socket.as_ref(), &format!("{path}{suffix}")).unwrap().status
    };
    let (first, notes) = monitor(node, &["add", "backup", "--job", "1d"], 0);
    assert_has(&notes, "set http in the configuration");
    assert_eq!(ping(&first, ""), 200);
    wait_for_state(node, "backup", "backup is up.");
    let second = monitor(node, &["change", "backup", "--new-secret"], 0).0;
    assert_eq!((ping(&first, ""), ping(&second, "/3")), (404, 200));
    wait_for_state(node, "backup", "backup is down since ");
    assert_has(&monitor(node, &["show", "backup", "--csv"], 0).0, ",,,the job has exited with 3,");
}
