//! The key-value store of a network that has lost its quorum.

use crate::harness::cli::stderr;
use crate::harness::process::{text, wait_for};
use crate::harness::village::RunningFriends;

#[test]
fn read_without_enough_voters_fails_and_writes_nothing() {
    let mut net = RunningFriends::of_friends(&["anna", "ben"]);
    wait_for("the store", || net.ask("anna", &["kv", "put", "door", "open"])["revision"].as_u64());
    assert_eq!(text(&net.on("anna", &["kv", "get", "door"])), "open");
    net.kill("ben");
    let before = net.ask("anna", &["write", "before"])["number"].as_u64().unwrap();
    let failed = net.on("anna", &["kv", "get", "door"]);
    assert!(!failed.status.success() && stderr(&failed).contains("voters"), "{failed:?}");
    assert_eq!(net.ask("anna", &["write", "after"])["number"], before + 1);
}
