//! Records are written once, wherever their node dies.

#![cfg(debug_assertions)]

use std::fs;
use std::path::PathBuf;

use crate::harness::process::{post, text, wait_for};
use crate::harness::village::RunningFriends;

/// Asks anna's node once to write a record. Returns whether it has acknowledged that.
fn try_write(net: &RunningFriends, content: &str) -> bool {
    let (socket, body) = (net.path("anna/api.sock"), format!(r#"{{"content":"{content}"}}"#));
    let answer =
        hypernode_node::http::client::post(socket.as_ref(), "/v1/records", None, body.as_bytes());
    answer.is_ok_and(|it| it.status < 300)
}

#[test]
fn node_killed_at_any_write_keeps_each_acknowledged_record_once() {
    /// More than a record passes on its way from the outbox to its seal.
    const CRASH_POINTS: u64 = 32;
    let mut net = RunningFriends::with_journal();
    let (armed, mut acknowledged, mut count) = (net.path("armed"), Vec::new(), 0);
    net.stop("anna");
    for point in 1..=CRASH_POINTS {
        let mut write = |net: &RunningFriends| {
            count += 1;
            let content = format!("text {count}");
            try_write(net, &content).then(|| acknowledged.push(content))
        };
        net.start_to_crash_at("anna", point, &armed);
        wait_for("a node that takes records", || write(&net));
        fs::write(&armed, "").unwrap();
        wait_for("the crash", || {
            write(&net);
            net.has_aborted("anna").then_some(())
        });
        fs::remove_file(&armed).unwrap();
        let checked = net.ask("anna", &["db", "check"]);
        assert_eq!(checked["valid"], true, "point {point}: {checked}");
    }
    net.start("anna");
    net.wait_until_healthy("anna");
    text(&net.on("anna", &["write", "--wait", "last"]));
    let log = text(&net.on("anna", &["read", "--last", "1000"]));
    assert!(acknowledged.len() as u64 > CRASH_POINTS, "{acknowledged:?}");
    for content in acknowledged {
        assert_eq!(log.matches(&format!("{content}\n")).count(), 1, "{content} in {log}");
    }
}

#[test]
fn key_outlives_the_database_and_a_wait_outlives_a_restart() {
    let mut net = RunningFriends::running(&["anna", "ben"]);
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
