//! Seals with all nodes, without one, without two, and again with all.

use hypernode_core::retention::policy::Keep;
use hypernode_core::types::clock::SealIndex;
use serde_json::{Value, json};

use crate::harness::cli::stdout;
use crate::harness::mesh::{ANNA, BY_MEMBERS, DORA, EVE, Mesh};

/// The voters that the newest seal lists under a key.
fn voters(net: &mut Mesh, key: &str) -> Vec<Value> {
    let seal = net.ask(ANNA, &["seal"]);
    assert_eq!(seal["schema"], "hypernode.seal/1");
    seal[key].as_array().unwrap().clone()
}

#[test]
fn sealing_goes_on_without_one_node_of_five_and_waits_for_two() {
    let net = &mut Mesh::story(5, BY_MEMBERS);
    let absent = [DORA, EVE].map(|node| json!(net.address(node)));
    net.pass(1);
    net.kill(EVE);
    net.pass_until("two seals without eve", |net| net.status(ANNA).seal.index == SealIndex(3));
    let signers = voters(net, "voters").into_iter().filter(|it| it["signed"] == true);
    let signers: Vec<Value> = signers.map(|it| it["address"].clone()).collect();
    assert!(signers.len() == 4 && !signers.contains(&absent[1]), "{signers:?}");
    net.open(EVE, Keep::All);
    net.pass(2);
    assert_eq!(voters(net, "next_voters").len(), 5);

    net.kill(DORA);
    net.kill(EVE);
    let before = net.status(ANNA);
    net.pass_until_reason(ANNA, "votes_missing");
    // In each new view the three have to vote again.
    net.pass_until("a late seal with three votes", |net| {
        let open = &net.ask(ANNA, &["status"])["seal"]["open"];
        open["late"] == true && open["voted_percent"] == 60
    });
    let open = &net.ask(ANNA, &["status"])["seal"]["open"];
    let missing = open["missing"].as_array().unwrap();
    assert!(missing.len() == 2 && absent.iter().all(|it| missing.contains(it)), "{open}");
    assert_eq!(open["needed_percent"], 67);
    let screen = stdout(&net.on(ANNA, &["status"]));
    assert!(screen.contains("sealing needs 67 %, has 60 %; seal "), "{screen}");
    let shown = screen.lines().find(|line| line.contains("missing: ")).unwrap();
    assert!(shown.contains("dora") && shown.contains("eve"), "{shown}");
    assert!(screen.lines().all(|line| line.chars().count() <= 80), "{screen}");
    net.pass_until("more blocks", |net| {
        net.status(ANNA).tip.point.height > before.tip.point.height
    });
    assert_eq!(net.status(ANNA).seal.index, before.seal.index, "blocks go on, sealing does not");

    net.open(DORA, Keep::All);
    net.open(EVE, Keep::All);
    let round = net.status(ANNA).round.unwrap();
    net.pass_until("the seal of this round everywhere", |net| {
        let mut seals = (ANNA..=EVE).map(|node| net.status(node).seal);
        seals.all(|seal| seal.round >= round && seal.adopted == seal.index)
    });
}
