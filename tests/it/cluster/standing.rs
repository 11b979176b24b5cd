//! Members learn where they stand: when they are dropped, still needed, declined, or the last ones
//! left.

#![allow(clippy::unwrap_used, reason = "a test fails by a panic")]

use super::village::Village;
use super::*;

fn said(output: &Output) -> String {
    text(output) + &String::from_utf8_lossy(&output.stderr)
}

fn invite(net: &Village) -> String {
    let config = net.ask("anna", &["config", "show"]);
    let listen = config["settings"].as_array().unwrap().iter().find(|it| it["key"] == "listen");
    let address = listen.unwrap()["value"].as_str().unwrap().to_owned();
    net.ask("anna", &["invite", "--address", &address])["invitation"].as_str().unwrap().to_owned()
}

fn join(net: &Village, name: &str, line: &str) -> Value {
    let words =
        ["join", line, "--json", "--no-start", "--name", name, "--contact", "a@example.org"];
    let place = ["--dir", &net.path(name), "--listen", &Village::free_endpoint()];
    json(&hypernode(&[&words[..], &place].concat()))
}

#[test]
fn dropped_voter_is_told_when_it_is_still_needed_and_when_it_may_go() {
    let mut net = Village::running(&["anna", "ben", "cleo", "dora"]);
    text(&net.on("cleo", &["write", "--wait", "I owe you"]));
    let first = said(&net.on("anna", &["members", "drop", "Cleo"]));
    assert!(first.contains("warning: without cleo no voter is left to spare"), "{first}");
    net.kill("dora");
    wait_for("dora's absence", || {
        text(&net.on("ben", &["members"])).contains("away").then_some(())
    });
    let second = said(&net.on("ben", &["members", "drop", "cleo"]));
    assert!(second.contains("warning: cleo is still needed"), "{second}");
    text(&net.on("cleo", &["members", "leave"]));

    assert_eq!(net.wait_for_reason("cleo", "still_needed")["health"], "healthy");
    net.wait_for_reason("anna", "voters_leaving");
    assert!(
        text(&net.on("anna", &["members"])).contains("cleo is no member any more, but its vote")
    );
    net.start("dora");
    assert_eq!(net.wait_for_reason("cleo", "dropped")["health"], "healthy");
    net.kill("cleo");
    net.start("cleo");
    assert_eq!(net.wait_for_reason("cleo", "dropped")["health"], "healthy");
    assert!(text(&net.on("cleo", &["read"])).contains("  cleo 1  -  I owe you"));
}

#[test]
fn member_of_a_private_network_learns_that_it_was_dropped_while_it_was_off() {
    let names = ["anna", "ben", "cleo", "dora"];
    let mut net = Village::new(&names);
    for name in names {
        let file = net.path(&format!("{name}/network.toml"));
        let network = fs::read_to_string(&file).unwrap();
        fs::write(&file, format!("# Rules 2 for: friends\n{network}")).unwrap();
        net.start(name);
    }
    for name in names {
        wait_for("rules 2", || net.ask(name, &["status"])["rules"]["pace_ms"].as_u64());
    }
    let key = net.ask("dora", &["status"])["public_key"].as_str().unwrap().to_owned();
    net.stop("dora");
    let decide = |net: &Village, words: &[&str], count: usize| {
        names[..3].iter().for_each(|name| drop(text(&net.on(name, words))));
        for name in &names[..3] {
            let members = || net.ask(name, &["members"])["members"].as_array().unwrap().len();
            wait_for("the decision", || (members() == count).then_some(()));
        }
    };
    decide(&net, &["members", "drop", "dora"], 3);

    net.start("dora");
    let status = wait_for("the seals, and no blocks", || {
        let status = net.ask("dora", &["status"]);
        (status["sync"]["refused"] == true && status["standing"] == "former").then_some(status)
    });
    assert_eq!(status["reasons"][0]["code"], "dropped", "{status}");
    assert_eq!(status["health"], "degraded", "dora has not asked to leave");
    assert_eq!((&status["masternode"], &status["rules"]), (&false.into(), &Value::Null));
    assert_eq!(net.ask("dora", &["write", "late"])["error"]["code"], "not_a_member");

    decide(&net, &["members", "admit", "dora", &key], 4);
    net.wait_until_healthy("dora");
    // A node takes writes only once most of its peers have confirmed that it has caught up.
    wait_for("a common tip", || {
        let status = net.ask("dora", &["status"]);
        (status["peers"]["sharing_tip"] == 3 && status["sync"]["behind"] == false).then_some(())
    });
    text(&net.on("dora", &["write", "--wait", "back"]));
}

#[test]
fn survivors_go_on_with_one_command_each() {
    let mut net = Village::running(&["anna", "ben", "cleo", "dora"]);
    let gone = |net: &Village, name: &str, who: &[&str]| {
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
fn revoked_invitations_and_declined_requests_are_over() {
    let net = Village::running(&["anna", "ben"]);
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
    wait_for_requests("anna", 2);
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
