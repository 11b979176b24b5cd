//! `ping` and `follow`, which need a real node.

use std::fs;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::harness::devnet::Devnet;
use crate::harness::process::{failure, hypernode, json, text, wait_for};

/// Runs a command with and without `--json`, checks the schema, and returns the JSON answer.
fn ask(net: &Devnet, node: usize, command: &str, schema: &str) -> Value {
    let config = net.config(node);
    let words: Vec<&str> = command.split(' ').chain(["--config", &config]).collect();
    assert!(!text(&hypernode(&words)).is_empty(), "{command}");
    let answer = json(&hypernode(&[&words[..], &["--json"]].concat()));
    assert_eq!(answer["schema"], format!("hypernode.{schema}/1"), "{command}: {answer}");
    answer
}

fn fails(net: &Devnet, command: &str) -> (String, i32) {
    let config = net.config(1);
    let words: Vec<&str> = command.split(' ').chain(["--config", &config, "--json"]).collect();
    failure(&hypernode(&words))
}

#[test]
fn ping_reports_peer_or_reason_of_failure() {
    let mut net = Devnet::start(&["--nodes", "1", "--slot", "1s", "--slots", "2"]);
    let status = net.wait_until_answering(1);
    let config = fs::read_to_string(net.config(1)).expect("a configuration");
    let listen = config.lines().find_map(|line| line.strip_prefix("listen = "));
    let endpoint = listen.expect("it listens").trim_matches('"').to_owned();
    let answer = ask(&net, 1, &format!("ping {endpoint} --count 2"), "ping");
    assert_eq!(
        (&answer["address"], &answer["public_key"]),
        (&status["address"], &status["public_key"])
    );
    assert_eq!(answer["version"], env!("CARGO_PKG_VERSION"));
    assert_eq!(answer["endpoint"], *endpoint);
    assert_eq!(answer["round_trip_us"].as_array().unwrap().len(), 2);
    // The same machine, the same clock.
    let offset = answer["clock_offset_ms"].as_i64().expect("a number");
    assert!(offset.abs() < 60_000, "{offset}");

    let endpoint = answer["endpoint"].as_str().expect("a text");
    let other = hypernode(&["ping", endpoint, "--network", "test", "--json"]);
    assert_eq!(other.status.code(), Some(69));
    let said = json(&other)["error"]["message"].as_str().expect("a text").to_owned();
    assert!(said.contains("another network"), "{said}");
    let free = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let nobody = free.local_addr().expect("it has one").to_string();
    drop(free);
    assert_eq!(fails(&net, &format!("ping {nobody}")), ("unreachable".to_owned(), 69));
    assert_eq!(fails(&net, "ping nowhere"), ("endpoint".to_owned(), 2));
    assert_eq!(fails(&net, "ping ::1:80"), ("endpoint".to_owned(), 2));
    assert_eq!(fails(&net, &format!("ping {nobody} --count 21")), ("usage".to_owned(), 2));
}

#[test]
fn follow_prints_each_block_once_in_order_and_ends_with_its_reader() {
    let mut net = Devnet::start(&["--nodes", "1", "--slot", "1s", "--slots", "2"]);
    net.wait_for_height(1, 2);
    let mut follow = Command::new(env!("CARGO_BIN_EXE_hypernode"))
        .args(["follow", "--from", "1", "--config", &net.config(1)])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("the binary starts");
    let lines =
        std::io::BufRead::lines(std::io::BufReader::new(follow.stdout.take().expect("a pipe")));
    let mut below = None;
    for (line, height) in lines.take(4).zip(1..) {
        let block: Value = serde_json::from_str(&line.expect("a line")).expect("JSON");
        assert_eq!(
            (&block["schema"], &block["height"]),
            (&"hypernode.block/1".into(), &height.into())
        );
        assert!(below.is_none_or(|below| below == block["previous"]), "{block}");
        below = Some(block["hash"].clone());
    }
    // Without a reader, `follow` must exit quietly at the next block.
    let end = wait_for("its end", || follow.try_wait().expect("it is our child"));
    assert_eq!(end.code(), Some(0));
}
