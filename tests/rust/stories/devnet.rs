//! What a devnet does and says when its nodes die.

use std::fs;

use rustix::process::Signal;
use serde_json::Value;

use crate::harness::devnet::Devnet;
use crate::harness::process::{hypernode, json, processes, send, text, wait_for};

fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or_else(|| panic!("{value} is no number"))
}

/// Parent and process group, as /proc/PID/stat has them.
fn parent_and_group(process: u32) -> (u32, u32) {
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).expect("it runs");
    let rest = stat.rsplit_once(')').expect("the name is in parentheses").1;
    let field = |number: usize| {
        rest.split_whitespace().nth(number).and_then(|field| field.parse().ok()).expect("a number")
    };
    (field(1), field(2))
}

#[test]
fn devnet_goes_on_without_a_killed_node_and_takes_it_back() {
    let mut net =
        Devnet::start(&["--nodes", "3", "--slot", "1s", "--slots", "3", "--rounds", "3", "--json"]);
    for node in 1..=3 {
        let process = net.node(node);
        assert_eq!(
            parent_and_group(process),
            (net.process.id(), process),
            "a child in its own group"
        );
        net.wait_until_answering(node);
    }
    net.wait_for_height(1, 1);
    let killed = net.node(2);
    send(killed, Signal::KILL);
    // The killed process holds its database until it has exited.
    wait_for("its end", || processes().iter().all(|(pid, _)| *pid != killed).then_some(()));
    let mut restarted = net.restart_node(2);
    net.wait_until_answering(2);

    let output = net.finish();
    let summary = json(&output);
    assert_eq!(output.status.code(), Some(0), "{summary}");
    assert_eq!(summary["schema"], "hypernode.devnet/1");
    assert_eq!((&summary["nodes"], &summary["rounds"]), (&3.into(), &3.into()));
    assert_eq!(summary["forging_slots"], 6);
    let missed = summary["missed"].as_object().expect("counts");
    let missed: u64 = missed.values().map(|count| count.as_u64().expect("a count")).sum();
    assert_eq!(summary["blocks"].as_u64().expect("a count") + missed, 6);
    // On a busy machine a block may come too late, and then there is a fork.
    assert!(summary["forks"].is_u64(), "{summary}");
    let tips = &summary["final_tip"];
    assert!(tips["node-1"]["hash"].is_string());
    for node in ["node-2", "node-3"] {
        assert_eq!(tips[node], tips["node-1"], "{summary}");
    }
    assert!(restarted.0.wait().expect("it ends with the devnet").success());
    assert_eq!(net.left(), Vec::<String>::new());
}

#[test]
fn devnet_names_the_voters_for_which_a_seal_waits() {
    let mut net = Devnet::start(&["--nodes", "3", "--slot", "1s", "--slots", "3", "--json"]);
    net.wait_for_seal(1, 0);
    let stopped = net.node(3);
    send(stopped, Signal::STOP);
    let late =
        net.wait("a late seal", |net| net.ask(1).filter(|it| it["seal"]["open"]["late"] == true));
    let round = number(&late["round"]) + 2;
    net.wait("two rounds without a seal", |net| {
        net.ask(1).filter(|it| number(&it["round"]) >= round)
    });
    send(stopped, Signal::CONT);
    for node in 1..=3 {
        net.wait_for_seal(node, round);
    }
    net.signal(Signal::TERM);
    let output = net.finish();
    let summary = json(&output);
    // The summary does not count round 0.
    assert!(number(&summary["sealed_rounds"]) + 1 >= round, "no round is left out: {summary}");
    assert!(
        number(&summary["seal_delay_max_ms"]) >= number(&summary["seal_delay_ms"]),
        "{summary}"
    );
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(said.contains("missing: node-3;"), "{said}");
    assert!(
        said.lines().any(|line| line.starts_with("seal ") && line.contains("round 0,")),
        "{said}"
    );
}

#[test]
#[cfg(target_pointer_width = "64")]
fn devnet_of_database_format_1_seals_after_its_migration() {
    let nodes = ["node-1", "node-2", "node-3"];
    let folder = crate::harness::released::copy_of("format-1", &nodes);
    // Addresses of its own, so that this test can run twice at once.
    let [.., middle, low] = std::process::id().to_be_bytes();
    let file = folder.path().join("network.toml");
    let network = fs::read_to_string(&file).unwrap();
    fs::write(file, network.replace("127.111.246.", &format!("127.{middle}.{low}."))).unwrap();
    for node in nodes {
        text(&hypernode(&[
            "db",
            "migrate",
            "--config",
            folder.path().join(node).to_str().unwrap(),
        ]));
    }
    let mut net = Devnet::kept_in(folder);
    for node in 1..=3 {
        net.wait_for_seal(node, 0);
    }
}
