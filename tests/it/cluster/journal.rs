//! A real node whose network has made the switch, so that it writes through its journal.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on says so")]

use hypernode_core::types::network::Profile;

use super::village::Village;
use super::*;

/// Starts anna's node alone, and waits until it has a journal.
fn node_with_journal() -> Village {
    let mut net = Village::new(&["anna"]);
    let file = net.path("anna/network.toml");
    fs::write(&file, Profile::Programs.line() + &fs::read_to_string(&file).unwrap()).unwrap();
    net.start("anna");
    wait_for("the pace and the switch", || {
        let status = net.ask("anna", &["status"]);
        status["rules"]["pace_ms"].as_u64().and(status["switch"]["height"].as_u64())
    });
    text(&net.on("anna", &["write", "--wait", "first"]));
    assert!(Path::new(&net.path("anna/data/chain/journal")).exists());
    net
}

#[test]
fn export_and_check_see_the_newest_write() {
    let mut net = node_with_journal();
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
    let mut net = node_with_journal();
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

/// Asks anna's node once to write a record. Returns whether it has acknowledged that.
#[cfg(debug_assertions)]
fn try_write(net: &Village, content: &str) -> bool {
    let (socket, body) = (net.path("anna/api.sock"), format!(r#"{{"content":"{content}"}}"#));
    let answer =
        hypernode::shell::http::client::post(socket.as_ref(), "/v1/records", None, body.as_bytes());
    answer.is_ok_and(|it| it.status < 300)
}

#[test]
#[cfg(debug_assertions)]
fn node_killed_at_any_write_keeps_each_acknowledged_record_once() {
    /// More than a record passes on its way from the outbox to its seal.
    const CRASH_POINTS: u64 = 32;
    let mut net = node_with_journal();
    let (armed, mut acknowledged, mut count) = (net.path("armed"), Vec::new(), 0);
    net.stop("anna");
    for point in 1..=CRASH_POINTS {
        let mut write = |net: &Village| {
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
