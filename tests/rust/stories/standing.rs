//! Members go on when they are the last ones left, and take invitations back.

use std::fs;

use serde_json::{Value, json};

use crate::harness::process::{free_endpoint, hypernode, json, text, wait_for};
use crate::harness::village::RunningFriends;

fn invite(net: &RunningFriends) -> String {
    let config = net.ask("anna", &["config", "show"]);
    let listen = config["settings"].as_array().unwrap().iter().find(|it| it["key"] == "listen");
    let address = listen.unwrap()["value"].as_str().unwrap().to_owned();
    net.ask("anna", &["invite", "--address", &address])["invitation"].as_str().unwrap().to_owned()
}

fn join(net: &RunningFriends, name: &str, line: &str) -> Value {
    let words =
        ["join", line, "--json", "--no-start", "--name", name, "--contact", "a@example.org"];
    let place = ["--dir", &net.path(name), "--listen", &free_endpoint()];
    json(&hypernode(&[&words[..], &place].concat()))
}

#[test]
fn survivors_go_on_with_one_command_each() {
    let mut net = RunningFriends::running(&["anna", "ben", "cleo", "dora"]);
    let gone = |net: &RunningFriends, name: &str, who: &[&str]| {
        net.ask(name, &[&["members", "gone"], who].concat())
    };
    assert_eq!(gone(&net, "anna", &["cleo", "dora"])["error"]["code"], "not_gone");
    let early = invite(&net);
    net.kill("cleo");
    net.kill("dora");
    net.wait_for_reason("anna", "votes_missing");
    wait_for("a late seal", || {
        (net.ask("anna", &["status"])["seal"]["open"]["late"] == true).then_some(())
    });
    assert!(
        text(&net.on("anna", &["members", "drop", "dora"])).contains("none can come at present")
    );
    assert!(
        text(&net.on("ben", &["write", "kept"])).contains("waits until rounds are sealed again")
    );
    assert_eq!(gone(&net, "anna", &["dora"])["error"]["code"], "not_needed");

    let first = gone(&net, "anna", &["cleo", "dora"]);
    // The second owner comes some rounds later.
    let round = || net.ask("ben", &["status"])["round"].as_u64().unwrap();
    let later = round() + 2;
    wait_for("two rounds", || (round() >= later).then_some(()));
    let again = gone(&net, "anna", &["cleo", "dora"])["error"]["message"].to_string();
    assert!(again.contains(first["id"].as_str().unwrap()), "{again}");
    let second = gone(&net, "ben", &["Dora", "cleo"]);
    assert!(first["id"].is_string() && first["id"] == second["id"], "{first} {second}");
    text(&net.on("ben", &["write", "--wait", "--number", "1", "kept"]));

    let members = net.ask("anna", &["members"]);
    let mut members = members["members"].as_array().unwrap().iter();
    assert_eq!(members.find(|it| it["name"] == "dora").unwrap()["state"], "away");

    // The checkpoint has no certificate, so a newcomer gets it with the network file.
    let said = join(&net, "fay", &early);
    assert_eq!(said["error"]["code"], "other_history", "{said}");
    assert_eq!(join(&net, "ida", &invite(&net))["name"], "ida");
    net.start("ida");
    wait_for("the record at ida", || {
        String::from_utf8_lossy(&net.on("ida", &["read"]).stdout).contains("kept").then_some(())
    });
    net.kill("ida");

    // Right after a seal the last one has no block to go on from, and no peer to forge one with.
    net.kill("ben");
    wait_for("its absence", || gone(&net, "anna", &["ben", "cleo", "dora"]).get("id").cloned());
    wait_for("a seal", || {
        net.on("anna", &["write", "--wait", "alone"]).status.success().then_some(())
    });
}

#[test]
fn record_that_waits_is_listed_and_a_topic_with_a_colon_is_not_hidden() {
    let mut net = RunningFriends::of_friends(&["anna", "ben"]);
    text(&net.on("ben", &["write", "--wait", "--topic", "todo:home", "buy milk"]));
    text(&net.on("ben", &["write", "--wait", "--topic", "kv1:door", "no call"]));
    net.kill("anna");
    // A node without a peer forges no block.
    wait_for("no peer", || (net.ask("ben", &["peers"])["peers"] == json!([])).then_some(()));
    text(&net.on("ben", &["write", "later"]));
    let list = |net: &RunningFriends| {
        let answer = net.request("ben", "GET /v1/records?last=9&programs=0&waiting=1", "");
        let texts = |key: &str| {
            Value::from_iter(answer[key].as_array().unwrap().iter().map(|it| it["content"].clone()))
        };
        json!([texts("records"), texts("waiting"), answer["hidden_topics"]])
    };

    assert_eq!(list(&net), json!([["buy milk"], ["later"], ["kv1:door"]]));

    net.start("anna");
    let after = json!([["buy milk", "later"], [], ["kv1:door"]]);
    wait_for("the record's block", || (list(&net) == after).then_some(()));
}

#[test]
fn proof_from_before_a_member_was_gone_is_renewed_when_it_is_checked() {
    let mut net = RunningFriends::running(&["anna", "ben"]);
    fs::write(net.path("deed"), "mine").unwrap();
    text(&net.on("anna", &["stamp", "deed"]));
    let stamp = net.ask("anna", &["read", "--topic", "stamp"])["content"].to_string();
    let digest = stamp.split(|it: char| !it.is_ascii_hexdigit()).find(|it| it.len() == 64).unwrap();
    let proof = fs::read_to_string(net.path("deed.proof")).unwrap();
    let check = |net: &RunningFriends, digest: &str| {
        let order = json!({"digest": digest, "proof": proof});
        net.request("anna", "POST /v1/verify", &order.to_string())
    };
    let before = check(&net, digest);
    assert!(before["timestamp"].is_u64() && before["renewed_proof"].is_null(), "{before}");

    net.kill("ben");
    wait_for("its absence", || net.ask("anna", &["members", "gone", "ben"]).get("id").cloned());
    let after = wait_for("the renewal", || {
        Some(check(&net, digest)).filter(|it| it["renewed_proof"].is_string())
    });

    assert_eq!(after["timestamp"], before["timestamp"]);
    assert_eq!(check(&net, &"07".repeat(32))["error"]["code"], "other_file");

    // An outsider needs only what the page offers, and learns no address from it.
    let file = net.request("anna", "GET /v1/network-file", "")["text"].take();
    assert!(!file.as_str().unwrap().contains("127."), "{file}");
    fs::write(net.path("given.toml"), file.as_str().unwrap()).unwrap();
    fs::write(net.path("renewed"), after["renewed_proof"].as_str().unwrap()).unwrap();
    let [deed, renewed, given] = ["deed", "renewed", "given.toml"].map(|it| net.path(it));
    text(&hypernode(&["verify", &deed, &renewed, "--network", &given]));
}

#[test]
fn request_that_too_many_voters_decline_ends_for_all_despite_a_yes() {
    let mut net = RunningFriends::running(&["anna", "ben", "cleo", "dora"]);
    let wait_for_counts = |net: &RunningFriends, name: &str, wanted: [usize; 2]| {
        wait_for(&format!("{wanted:?} requests and decisions at {name}"), || {
            let members = net.ask(name, &["members"]);
            let count = |key: &str| members[key].as_array().map(Vec::len);
            ([count("requests")?, count("decisions")?] == wanted).then_some(())
        });
    };
    join(&net, "eve", &invite(&net));
    for name in ["ben", "cleo", "dora"] {
        wait_for_counts(&net, name, [1, 0]);
    }
    text(&net.on("anna", &["members", "admit", "eve"]));
    wait_for_counts(&net, "ben", [1, 1]);

    text(&net.on("ben", &["members", "decline", "eve"]));
    wait_for_counts(&net, "ben", [0, 0]);
    wait_for_counts(&net, "dora", [1, 1]);

    text(&net.on("cleo", &["members", "decline", "eve"]));
    wait_for_counts(&net, "dora", [0, 0]);
    wait_for_counts(&net, "anna", [0, 0]);

    net.stop("dora");
    net.start("dora");
    wait_for_counts(&net, "dora", [0, 0]);
    assert_eq!(net.ask("dora", &["status"])["applicants"], json!([]));
}

#[test]
fn revoked_invitations_and_declined_requests_are_over() {
    let net = RunningFriends::running(&["anna", "ben"]);
    let join = |name: &str, line: &str| join(&net, name, line);
    let wait_for_requests = |name: &str, count: usize| {
        let requests = || net.ask(name, &["members"])["requests"].as_array().unwrap().len();
        wait_for("the requests", || (requests() == count).then_some(()));
    };
    let [first, second, third, fourth] = [(); 4].map(|()| invite(&net));
    assert_eq!(
        (&join("eve", &first)["name"], &join("fay", &second)["name"]),
        (&"eve".into(), &"fay".into())
    );
    let config = fs::read_to_string(net.path("eve/hypernode.toml")).unwrap();
    assert!(config.contains("contact = \"mailto:a@example.org\""), "{config}");
    wait_for_requests("ben", 2);

    assert_eq!(
        net.ask("ben", &["members", "decline", "fay"])["revoked"],
        0,
        "anna has invited her"
    );
    wait_for_requests("ben", 1);
    // One no among two voters is enough.
    wait_for_requests("anna", 1);
    assert_eq!(net.ask("anna", &["members", "decline", "Eve"])["revoked"], 1);
    wait_for_requests("ben", 0);

    assert_eq!(net.ask("ben", &["invite", "--revoke", &third])["error"]["code"], "not_ours");
    assert_eq!(net.ask("anna", &["invite", "--revoke", &third])["revoked"], 1);
    let rest = net.ask("anna", &["invite", "--revoke"]);
    assert_eq!((&rest["revoked"], &rest["requests"][0]), (&2.into(), &"fay".into()));
    for (name, line) in [("eve", &first), ("gus", &third), ("hal", &fourth)] {
        // Ben may not have heard of it yet, and then takes the request for a moment.
        wait_for("a refusal", || (join(name, line)["error"]["code"] == "used").then_some(()));
    }
    assert_eq!(join("ida", &invite(&net))["name"], "ida");
}
