//! Networks that begin with today's rules.

use hypernode_core::retention::policy::Keep;
use hypernode_core::types::clock::SealIndex;
use serde_json::json;

use crate::harness::cli::stdout;
use crate::harness::mesh::{ANNA, BEN, Mesh, key};

const FOR_FRIENDS: &str =
    "source = \"members\"\n[rules]\nbeat_rounds = 45\npace_ms = 1000\nprivate = true\n";

#[test]
fn write_is_final_in_the_first_round_and_an_upgrade_changes_nothing() {
    for founders in [1, 2, 4] {
        let net = &mut Mesh::story(founders, FOR_FRIENDS);
        net.pass_ms(15_000);
        net.write(ANNA, "first".to_owned());
        net.pass_ms(10_000);
        assert!(stdout(&net.on(founders - 1, &["read"])).contains("first"), "{founders}");
        assert_eq!(net.ask(ANNA, &["members", "upgrade"])["decisions"], json!([]));
        assert!(net.on(ANNA, &["members", "upgrade"]).status.success());
        net.pass(3);
        let status = net.ask(ANNA, &["status"]);
        assert_eq!(
            (&status["health"], &status["switch"]["height"]),
            (&json!("healthy"), &json!(0))
        );
    }
}

#[test]
fn founder_that_misses_the_first_beat_seals_and_admits_without_waiting_for_the_next() {
    let net = &mut Mesh::story(1, FOR_FRIENDS);
    net.close(ANNA);
    net.pass(2);
    net.open(ANNA, Keep::All);
    net.pass_until("a seal", |net| net.status(ANNA).seal.index > SealIndex::GENESIS);
    net.open(BEN, Keep::All);
    net.ask(ANNA, &["members", "admit", "ben", &key(BEN).public().to_string()]);
    net.pass_until("the newcomer to sign", |net| {
        net.status(BEN).masternode && net.status(BEN).sign_state.proven
    });
    assert!(net.status(ANNA).round.unwrap().0 < 15);
}

#[test]
fn founders_that_all_start_late_seal_without_waiting_for_a_beat() {
    let net = &mut Mesh::story(4, FOR_FRIENDS);
    (0..4).for_each(|node| net.close(node));
    net.pass(2);
    for node in 0..4 {
        // A key that was made before its node has no sign state, and listens first.
        for folder in ["sign", "data"] {
            std::fs::remove_dir_all(net.dir(node).join(folder)).unwrap();
        }
        net.open(node, Keep::All);
    }
    net.pass(1);
    assert!(!net.status(ANNA).sign_state.proven);
    net.pass_until("all to sign", |net| {
        (0..4).all(|node| {
            net.status(node).seal.index > SealIndex::GENESIS && net.status(node).sign_state.proven
        })
    });
    assert!(net.status(ANNA).round.unwrap().0 < 15);
}
