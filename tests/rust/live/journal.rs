//! A real node whose network has made the switch, so that it writes through its journal.

use std::fs;

use crate::harness::process::{text, wait_for};
use crate::harness::village::RunningFriends;

#[test]
fn export_and_check_see_the_newest_write() {
    let mut net = RunningFriends::with_journal();
    let height = net.ask("anna", &["write", "--wait", "newest"])["height"].as_u64().unwrap();
    text(&net.on("anna", &["db", "export", &net.path("export")]));
    net.kill("anna");
    let checked = net.ask("anna", &["db", "check"]);
    assert!(checked["valid"] == true && checked["sealed_height"].as_u64() >= Some(height));

    text(&net.on("anna", &["db", "import", "--replace", &net.path("export")]));
    let imported = net.ask("anna", &["db", "check"]);
    assert!(imported["valid"] == true && imported["height"].as_u64() >= Some(height));
    net.start("anna");
    net.wait_until_healthy("anna");
    text(&net.on("anna", &["write", "--wait", "after the import"]));
}

#[test]
fn lone_node_reports_a_damaged_journal_and_keeps_its_writes_and_its_vote() {
    let mut net = RunningFriends::with_journal();
    let path = net.path("anna/data/chain/journal");
    let mut count = 0;
    // If the database has just taken the journal in, the changed byte is in no entry that counts.
    wait_for("a crash with entries in the journal", || {
        for _ in 0..3 {
            count += 1;
            text(&net.on("anna", &["write", "--wait", &format!("final {count}")]));
        }
        net.kill("anna");
        let mut bytes = fs::read(&path).unwrap();
        bytes[30] ^= 1;
        fs::write(&path, bytes).unwrap();
        let is_found = !net.on("anna", &["db", "check"]).status.success();
        net.start("anna");
        net.wait_until_healthy("anna");
        is_found.then_some(())
    });
    text(&net.on("anna", &["write", "--wait", "after the damage"]));
    assert_eq!(text(&net.on("anna", &["read", "--last", "1000"])).matches("final ").count(), count);
    wait_for("the warning", || {
        net.ask("anna", &["status"]).to_string().contains("journal_damaged").then_some(())
    });
}
