//! The one network of several real nodes in `cargo test`: sockets, encryption, clocks and ledger
//! together. It is a target of its own, so that no other test runs beside it.

#[path = "../harness/lib.rs"]
mod harness;

use rustix::process::Signal;

use harness::devnet::Devnet;
use harness::process::{hypernode, json};

/// No time-out of a vote grows beyond a slot (§10), so a slow machine needs long ones.
const SLOT: &str = "4s";

#[test]
fn registered_nodes_seal_one_chain_and_go_on_with_it_after_a_restart() {
    let mut net = Devnet::start(&["--nodes", "3", "--slot", SLOT, "--slots", "2", "--ledger"]);
    let before = [1, 2, 3].map(|node| net.wait_for_seal(node, 0));
    net.signal(Signal::TERM);
    // The nodes may stop on different tips, so the exit code says nothing.
    net.finish();

    net.again(&["--keep"]);
    // The present round may have been sealed before the restart.
    let round = net.wait_until_answering(1)["round"].as_u64().unwrap() + 1;
    let after = [1, 2, 3].map(|node| net.wait_for_seal(node, round));
    for (before, after) in before.iter().zip(&after) {
        assert_eq!(after["ledger"]["registered"], 3, "{after}");
        assert!(
            after["ledger"]["height"].as_u64() > before["ledger"]["height"].as_u64(),
            "{after}"
        );
        assert!(after["masternode"] == true && after["refused_signature"] == 0, "{after}");
    }
    let old_height = before[0]["seal"]["height"].as_u64().unwrap();
    let next_blocks = [1, 2, 3].map(|node| {
        net.wait("a new sealed block", |net| {
            net.ask(node).filter(|it| {
                it["seal"]["height"].as_u64() > Some(old_height)
                    && it["seal"]["adopted"] == it["seal"]["index"]
            })
        });
        json(&hypernode(&[
            "block",
            &(old_height + 1).to_string(),
            "--json",
            "--config",
            &net.config(node),
        ]))["hash"]
            .take()
    });
    assert!(
        next_blocks.iter().all(|it| it.is_string() && *it == next_blocks[0]),
        "{next_blocks:?}"
    );
}
