//! Members decide by commands, as an operator types them.

use hypernode_core::retention::policy::Keep;
use serde_json::{Value, json};

use crate::harness::mesh::{ANNA, BEN, BY_MEMBERS, CLEO, Mesh, key};

fn members(net: &mut Mesh, words: &[&str]) -> Value {
    net.ask(ANNA, &[&["members"], words].concat())
}

fn find_member(net: &mut Mesh, name: &str) -> Option<Value> {
    members(net, &[])["members"].as_array().unwrap().iter().find(|it| it["name"] == name).cloned()
}

#[test]
fn newcomer_forges_when_it_is_admitted_and_leaves_when_it_is_dropped() {
    let net = &mut Mesh::story(1, BY_MEMBERS);
    let [ben, cleo] = [BEN, CLEO].map(|node| key(node).public().to_string());
    net.pass(2);
    net.open(BEN, Keep::All);
    let answer = members(net, &["admit", "ben", &ben]);
    assert_eq!(answer["schema"], "hypernode.members/1");
    assert_eq!(answer["decisions"][0]["name"], "ben");
    assert_eq!(answer["decisions"][0]["yes"], json!(["anna"]));

    net.pass_until("a block of the newcomer", |net| net.status(BEN).duties.forged > 0);
    assert!(net.status(BEN).masternode);
    let [new, founder] = ["ben", "anna"].map(|name| members(net, &[name])["of_rounds"].as_u64());
    assert!(new.is_some() && new < founder, "rounds before the admission do not count");
    for name in ["anna", "ben"] {
        let member = find_member(net, name).unwrap();
        // The newcomer is connected, so its version is known too.
        assert_eq!(member["version"], env!("CARGO_PKG_VERSION"), "{member}");
        assert_eq!((&member["state"], &member["since"]), (&"up".into(), &Value::Null));
    }
    assert_eq!(members(net, &[])["decisions"], json!([]));

    members(net, &["drop", "ben"]);
    net.pass_until("a seal without the newcomer", |net| find_member(net, "ben").is_none());
    assert_eq!(members(net, &["drop", "ben"])["error"]["code"], "no_member");
    assert_eq!(members(net, &["drop", "anna"])["error"]["code"], "last_voter");
    assert_eq!(members(net, &["rename", "anna", "anna"])["error"]["code"], "is_so");
    assert_eq!(net.ask(BEN, &["members", "admit", "cleo", &cleo])["error"]["code"], "unregistered");

    members(net, &["admit", "cleo", &cleo]);
    net.pass_until("a member that has never run", |net| find_member(net, "cleo").is_some());
    let cleo = find_member(net, "cleo").unwrap();
    assert_eq!((&cleo["state"], &cleo["present"]), (&"new".into(), &Value::Null));
}

#[test]
fn parameter_has_its_new_value_after_the_next_seal() {
    let net = &mut Mesh::story(1, BY_MEMBERS);
    net.pass(1);
    assert_eq!(members(net, &[])["parameters"]["messages_max"], 1_000);
    let vote = &members(net, &["parameter", "messages_max=900"])["decisions"][0];
    assert_eq!((&vote["kind"], &vote["subject"]), (&"parameter".into(), &"messages_max".into()));
    assert_eq!(vote["value"], 900);
    net.pass(1);
    assert_eq!(members(net, &[])["parameters"]["messages_max"], 900);
    let mut error = |setting| members(net, &["parameter", setting])["error"].clone();
    assert_eq!(error("messages_max=900")["code"], "is_so");
    assert_eq!(error("colour=900")["code"], "no_parameter");
    let text = error("messages_max=1")["message"].to_string();
    assert!(text.contains("100 to 1000"), "{text}");
}
