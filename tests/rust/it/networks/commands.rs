//! The commands that ask a node about its chain.

use serde_json::Value;

use crate::harness::mesh::{ANNA, BY_MEMBERS, Mesh};
use crate::harness::process::{failure, text};

/// Runs a command with and without `--json`, checks the schema, and returns the JSON answer.
fn ask(net: &mut Mesh, command: &str, schema: &str) -> Value {
    let words: Vec<&str> = command.split(' ').collect();
    assert!(!text(&net.on(ANNA, &words)).is_empty(), "{command}");
    let answer = net.ask(ANNA, &words);
    assert_eq!(answer["schema"], format!("hypernode.{schema}/1"), "{command}: {answer}");
    answer
}

fn fails(net: &mut Mesh, command: &str) -> (String, i32) {
    failure(&net.on(ANNA, &command.split(' ').chain(["--json"]).collect::<Vec<_>>()))
}

fn list<'a>(answer: &'a Value, name: &str) -> &'a [Value] {
    answer[name].as_array().unwrap_or_else(|| panic!("{name}: {answer}"))
}

#[test]
fn commands_about_one_chain_agree_with_each_other() {
    let net = &mut Mesh::story(2, BY_MEMBERS);
    net.pass(2);
    let status = net.ask(ANNA, &["status"]);
    let own = status["address"].as_str().expect("an address").to_owned();

    // The round of block 1 is over or runs: its slot has its block, and the juror is the forger.
    let block = ask(net, "block 1", "block");
    let round = ask(net, &format!("round {}", block["round"]), "round");
    let slots = list(&round, "slots");
    assert_eq!(slots.len(), 3);
    let slot = &slots[usize::try_from(block["slot"].as_u64().expect("a slot")).expect("few")];
    assert_eq!((&slot["state"], &slot["height"]), (&"forged".into(), &1.into()));
    assert_eq!((&slot["hash"], &slot["juror"]), (&block["hash"], &block["forger_address"]));
    let name = if slot["own"] == true { "anna" } else { "ben" };
    assert_eq!((&slot["juror_name"], &block["forger_name"]), (&name.into(), &name.into()));
    assert_eq!(slot["messages"], list(&block, "messages").len());
    assert_eq!(slot["own"], slot["juror"] == own.as_str());
    let present = ask(net, "round", "round");
    assert!(present["round"].as_u64() >= round["round"].as_u64());
    assert_eq!(fails(net, "round 1000000"), ("not_found".to_owned(), 1));

    let duties = ask(net, "duties", "duties");
    assert_eq!(duties["masternode"], true);
    for duty in list(&duties, "will_forge") {
        assert!(duty["starts_at"].is_u64() && duty["round"].is_u64(), "{duty}");
    }
    let heights = ask(net, "heights", "heights");
    assert!(list(&heights, "tips").iter().any(|tip| tip["ours"] == true), "{heights}");

    let blocks = ask(net, "blocks 1 --count 2", "blocks");
    let hashes: Vec<&Value> = list(&blocks, "blocks").iter().map(|block| &block["hash"]).collect();
    assert_eq!((hashes.len(), hashes[0]), (2, &block["hash"]));
    assert_eq!(fails(net, "blocks --count 65"), ("bad_query".to_owned(), 2));

    // All that a block holds is found again, by its id and by who sent it.
    let blocks = ask(net, "blocks 1 --count 20", "blocks");
    let block = list(&blocks, "blocks").iter().find(|it| !list(it, "messages").is_empty()).unwrap();
    let message = &list(block, "messages")[0];
    let id = message["id"].as_str().expect("an id");
    let found = ask(net, &format!("tx {id} --from 1"), "message");
    assert_eq!(
        (&found["found"]["height"], &found["found"]["id"]),
        (&block["height"], &message["id"])
    );
    assert_eq!(found["found"]["signature"], message["signature"]);
    let unknown = "00".repeat(32);
    assert_eq!(fails(net, &format!("tx {unknown}")), ("not_found".to_owned(), 1));
    assert_eq!(fails(net, "tx 12"), ("usage".to_owned(), 2));
    assert_eq!(fails(net, &format!("tx {unknown}?from=3")), ("usage".to_owned(), 2));
    let sender = message["sender_address"].as_str().expect("an address");
    let account = ask(net, &format!("address {sender} --from 1"), "account");
    assert_eq!((&account["registered"]["weight"], &account["next"]), (&1.into(), &Value::Null));
    assert!(list(&account, "messages").iter().any(|sent| sent["id"] == message["id"]));
    let forger = block["forger_address"].as_str().expect("an address");
    let forged = ask(net, &format!("address {forger} --from 1"), "account");
    assert!(list(&forged, "blocks").iter().any(|it| it["hash"] == block["hash"]));
    let late = ask(net, &format!("address {forger} --from 1000000"), "account");
    assert_eq!((list(&late, "blocks").len(), &late["next"]), (0, &Value::Null));
    assert_eq!(fails(net, "address B123").1, 2);
    assert_eq!(fails(net, "address a/../b"), ("character".to_owned(), 2));
    let key = status["public_key"].as_str().expect("a key");
    assert_eq!(ask(net, &format!("address {key}"), "address")["address"], own.as_str());
}

#[test]
fn commands_accept_the_short_forms_that_screens_print() {
    let net = &mut Mesh::story(2, BY_MEMBERS);
    net.pass(3);
    let blocks = net.ask(ANNA, &["blocks", "1"]);
    let block = list(&blocks, "blocks").iter().find(|it| !list(it, "messages").is_empty()).unwrap();
    let (seal, address) = (net.ask(ANNA, &["seal"]), &block["forger_address"]);
    for (command, pointer, whole) in [
        ("block", "/hash", &block["hash"]),
        ("tx", "/found/id", &block["messages"][0]["id"]),
        ("seal", "/id", &seal["id"]),
        ("address", "/address", address),
        ("members", "/address", address),
        ("outages", "/members/0/address", address),
    ] {
        let text = whole.as_str().unwrap();
        for short in [&text[..8], &format!("{}…{}", &text[..6], &text[text.len() - 4..])] {
            assert_eq!(net.ask(ANNA, &[command, short]).pointer(pointer), Some(whole), "{command}");
        }
    }
    let address = address.as_str().unwrap();
    assert_eq!(fails(net, &format!("members drop {}", &address[..7])).0, "ambiguous");
    let voted = net.on(ANNA, &["members", "rename", &address[..8], "carla"]);
    assert!(voted.status.success() && String::from_utf8_lossy(&voted.stderr).contains(address));
}
