//! What the commands say about turns that fell into an outage.

use hypernode_core::retention::policy::Keep;
use serde_json::Value;

use crate::harness::mesh::{ANNA, BEN, BY_MEMBERS, Mesh};
use crate::harness::process::text;

/// Ben's turns in sealed rounds that had this outcome.
fn sealed_turns(net: &mut Mesh, outcome: &str) -> Vec<Value> {
    let mut turns = net.ask(BEN, &["duties"])["turns"]["recent"].as_array().unwrap().clone();
    turns.retain(|it| it["outcome"] == outcome && it["sealed"] == true);
    turns
}

/// Four members, a moment before one of Ben's turns.
fn before_bens_turn() -> Mesh {
    let mut net = Mesh::story(4, BY_MEMBERS);
    net.pass(2);
    net.pass_until("a turn to come", |net| net.status(BEN).duties.next.is_some());
    let starts_at = net.status(BEN).duties.next.unwrap().starts_at;
    net.pass_ms(starts_at.since(net.now().wall).saturating_sub(500));
    net
}

/// Asserts that Ben's list of turns agrees with the figures in Anna's seal.
fn assert_turns_match_the_seal(net: &mut Mesh) {
    let address = net.address(BEN);
    let figures = *net.engine(ANNA).node().unwrap().sealed_state().figures.of(&address).unwrap();
    let [forged, lost, missed] =
        ["forged", "lost", "missed"].map(|it| sealed_turns(net, it).len() as u64);
    assert_eq!((forged, forged + lost + missed), (figures.blocks, figures.slots));
}

#[test]
fn turns_in_a_power_cut_are_missed_also_after_another_restart() {
    let net = &mut before_bens_turn();
    net.kill(BEN);
    net.pass(6);
    net.open(BEN, Keep::All);
    net.pass(2);
    assert_turns_match_the_seal(net);
    let missed = sealed_turns(net, "missed");
    assert_eq!(missed[0]["why"], "not_running");
    assert_eq!(net.ask(BEN, &["status"])["duties"]["missed"], missed.len());

    let (round, slot) = (missed[0]["round"].to_string(), format!("/slots/{}", missed[0]["slot"]));
    for node in [BEN, ANNA] {
        net.close(node);
        net.open(node, Keep::All);
        assert_eq!(net.ask(node, &["round", &round]).pointer(&slot).unwrap()["juror_name"], "ben");
    }
    assert_eq!(sealed_turns(net, "missed"), missed);
}

#[test]
fn block_that_reached_nobody_is_pending_and_then_lost() {
    let net = &mut before_bens_turn();
    net.silence(Some(BEN));
    net.pass_ms(9_000);
    let made = net.status(BEN).duties.recent.pop().unwrap();
    let hash = made.forged.unwrap().0.short();
    assert!(text(&net.on(BEN, &["duties"])).contains(&format!("made {hash}, not final yet")));
    net.kill(BEN);
    net.silence(None);
    net.pass(3);
    net.open(BEN, Keep::All);
    net.pass(2);
    assert_turns_match_the_seal(net);
    assert_eq!(sealed_turns(net, "lost").len(), 1);
    for command in ["duties", "status"] {
        let said = text(&net.on(BEN, &[command]));
        assert!(said.contains("lost 1") && !said.contains(&hash), "{said}");
    }
    assert!(!net.ask(BEN, &["duties"])["recent"].to_string().contains(&hash));
    assert!(text(&net.on(BEN, &["round", &made.round.to_string()])).contains("lost our block"));
}
