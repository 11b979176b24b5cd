//! Members learn where they stand when they are dropped.

use hypernode_core::retention::policy::Keep;
use hypernode_core::types::network::Profile;
use serde_json::Value;

use crate::harness::cli::stderr;
use crate::harness::mesh::{ANNA, BEN, BY_MEMBERS, CLEO, DORA, Mesh, key};
use crate::harness::process::text;

fn said(net: &mut Mesh, node: usize, words: &[&str]) -> String {
    let output = net.on(node, words);
    text(&output) + &stderr(&output)
}

#[test]
fn dropped_voter_is_told_when_it_is_still_needed_and_when_it_may_go() {
    let net = &mut Mesh::story(4, BY_MEMBERS);
    net.pass(1);
    said(net, CLEO, &["write", "I owe you"]);
    net.pass(1);
    let first = said(net, ANNA, &["members", "drop", "Cleo"]);
    assert!(first.contains("warning: without cleo no voter is left to spare"), "{first}");
    net.kill(DORA);
    net.pass_until("dora's absence", |net| said(net, BEN, &["members"]).contains("away"));
    let second = said(net, BEN, &["members", "drop", "cleo"]);
    assert!(second.contains("warning: cleo is still needed"), "{second}");
    said(net, CLEO, &["members", "leave"]);

    assert_eq!(net.pass_until_reason(CLEO, "still_needed")["health"], "healthy");
    net.pass_until_reason(ANNA, "voters_leaving");
    assert!(said(net, ANNA, &["members"]).contains("cleo is no member any more, but its vote"));
    net.open(DORA, Keep::All);
    assert_eq!(net.pass_until_reason(CLEO, "dropped")["health"], "healthy");
    net.kill(CLEO);
    net.open(CLEO, Keep::All);
    assert_eq!(net.pass_until_reason(CLEO, "dropped")["health"], "healthy");
    assert!(said(net, CLEO, &["read"]).contains("  cleo 1  -  I owe you"));
}

/// All but dora vote, and wait until the network has `count` members.
fn decide(net: &mut Mesh, words: &[&str], count: usize) {
    for node in [ANNA, BEN, CLEO] {
        said(net, node, words);
    }
    net.pass_until("the decision", |net| {
        net.ask(ANNA, &["members"])["members"].as_array().unwrap().len() == count
    });
}

#[test]
fn member_of_a_private_network_learns_that_it_was_dropped_while_it_was_off() {
    let net = &mut Mesh::story(4, &(Profile::Friends.line() + BY_MEMBERS));
    net.pass_until("rules 2", |net| net.ask(DORA, &["status"])["rules"]["pace_ms"].is_u64());
    net.close(DORA);
    decide(net, &["members", "drop", "dora"], 3);

    net.open(DORA, Keep::All);
    net.pass_until("the seals, and no blocks", |net| {
        let status = net.ask(DORA, &["status"]);
        status["sync"]["refused"] == true && status["standing"] == "former"
    });
    let status = net.ask(DORA, &["status"]);
    assert_eq!(status["reasons"][0]["code"], "dropped", "{status}");
    assert_eq!(status["health"], "degraded", "dora has not asked to leave");
    assert_eq!((&status["masternode"], &status["rules"]), (&false.into(), &Value::Null));
    assert_eq!(net.ask(DORA, &["write", "late"])["error"]["code"], "not_a_member");

    decide(net, &["members", "admit", "dora", &key(DORA).public().to_string()], 4);
    // A node takes writes only once most of its peers have confirmed that it has caught up.
    net.pass_until("a common tip", |net| {
        let status = net.ask(DORA, &["status"]);
        status["health"] == "healthy"
            && status["peers"]["sharing_tip"] == 3
            && status["sync"]["behind"] == false
    });
    said(net, DORA, &["write", "back"]);
    net.pass_until("its seal", |net| said(net, ANNA, &["read"]).contains("  back\n"));
}
