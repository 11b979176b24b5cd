//! What the commands say on a network for friends, which forges only when there is something to do.

use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixListener;

use serde_json::json;

use crate::harness::cli::stderr;
use crate::harness::folder::Folder;
use crate::harness::process::{hypernode, text, wait_for};
use crate::harness::village::RunningFriends;

fn outcomes(net: &RunningFriends, name: &str, round: &str) -> Vec<String> {
    let round = net.ask(name, &["round", round]);
    let slots = ["slots", "seal_slots"].into_iter().flat_map(|key| round[key].as_array().unwrap());
    slots.map(|slot| slot["outcome"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn slot_with_nothing_to_do_is_idle_and_unknown_to_a_node_that_did_not_see_it() {
    let mut net = RunningFriends::of_friends(&["anna"]);
    let idle = net.wait_for_idle_round("anna");
    assert_eq!(outcomes(&net, "anna", &idle), ["idle"; 3]);
    let round = text(&net.on("anna", &["round", &idle]));
    assert!(round.contains("idle: nothing to forge") && !round.contains("missed"), "{round}");
    // Each slot is anna's, so only an idle network has a gap between her duties.
    let duties = text(&net.on("anna", &["duties", "--wait"]));
    let (plan, _) = duties.split_once("since start").unwrap();
    assert!(plan.contains("may forge") && !plan.contains("will forge"), "{duties}");
    assert!(!duties.contains(&format!("round {idle} slot")), "{duties}");
    let status = text(&net.on("anna", &["status"]));
    assert!(status.contains("(idle; next beat in") && !status.contains("rounds ago"), "{status}");

    // A quick seal makes a block final, and does not end its round.
    let written = wait_for("a look at a round with a write, before its end", || {
        net.ask("anna", &["write", "--wait", "hello"]);
        Some(net.ask("anna", &["round"])).filter(|round| round["final"] == true)
    });
    assert_eq!(written["sealed"], false, "{written}");
    net.wait_for_idle_round("anna");
    let written = written["round"].to_string();
    let round = net.ask("anna", &["round", &written]);
    assert!(round["blocks"].as_u64() > Some(0) && round["missed"] == 0, "{round}");
    let rewards = stderr(&net.on("anna", &["rewards", "--from", &idle, "--to", &written]));
    assert!(rewards.contains("only beats count"), "{rewards}");

    net.stop("anna");
    net.start("anna");
    net.wait_until_healthy("anna");
    let after = outcomes(&net, "anna", &idle);
    assert!(after.len() >= 2 && after.iter().all(|it| it == "unknown"), "{after:?}");
    assert_eq!(net.ask("anna", &["round", &idle])["missed"], 0);
}

#[test]
fn records_of_programs_are_shown_only_when_asked_for() {
    let net = RunningFriends::of_friends(&["anna"]);
    text(&net.on("anna", &["write", "--wait", "rain again"]));
    text(&net.on("anna", &["key", "cold", &net.path("cold.toml")]));
    wait_for("the store", || net.ask("anna", &["kv", "put", "door", "open"])["revision"].as_u64());
    // First the calls are above the index, and then in it.
    for _ in 0..2 {
        let read = net.on("anna", &["read", "--last", "1"]);
        assert!(text(&read).ends_with("  rain again\n"), "{}", text(&read));
        assert!(stderr(&read).contains("--topic cold-key, --topic kv1:default"), "{read:?}");
        assert_eq!(text(&net.on("anna", &["read"])).lines().count(), 1);
        net.wait_for_idle_round("anna");
    }
    assert!(text(&net.on("anna", &["read", "--topic", "cold-key"])).contains("cold-key  board"));
    assert_eq!(net.ask("anna", &["read", "--last", "1"])["topic"], "kv1:default");
}

/// Answers like a node that believes its voters to be away, and yet has the record sealed at the
/// third look.
fn serve_worried_node(listener: &UnixListener) {
    let reason = json!({"code": "votes_missing", "health": "degraded", "text": "they are away"});
    let status = json!({
        "health": "degraded", "reasons": [reason], "version": "0.9.0", "refused_connections": {},
        "process_ms": 1, "tasks": [], "away": [], "notices": [],
    });
    let mut looks = 0;
    for stream in listener.incoming() {
        let mut stream = BufReader::new(stream.unwrap());
        let lines = stream.by_ref().lines().map(Result::unwrap);
        let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        let length = head
            .iter()
            .find_map(|line| line.to_lowercase().strip_prefix("content-length: ")?.parse().ok());
        stream.read_exact(&mut vec![0; length.unwrap_or(0)]).unwrap();
        looks += u32::from(head[0].starts_with("GET /v1/records/"));
        let record = json!({
            "sender": "11".repeat(32), "sender_address": "t", "number": 1, "topic": "", "content": "hello", "sealed": looks == 3,
        });
        let body = if head[0].contains("/v1/status") { &status } else { &record }.to_string();
        let answer = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len());
        stream.get_mut().write_all(answer.as_bytes()).unwrap();
        if looks == 3 {
            return;
        }
    }
}

#[test]
fn write_that_is_sealed_at_once_gets_no_advice() {
    let folder = Folder::new();
    let socket = folder.path().join("api.sock");
    let listener = UnixListener::bind(&socket).unwrap();
    std::thread::spawn(move || serve_worried_node(&listener));
    let written = hypernode(&["write", "--wait", "--api", socket.to_str().unwrap(), "hello"]);
    assert_eq!((&*text(&written), &*stderr(&written)), ("record 1 is written for good\n", ""));
}
