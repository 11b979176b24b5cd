//! Friends start a network and join it with the commands that the manual shows.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::harness::folder::Folder;
use crate::harness::process::{NodeProcess, hypernode, json, text, wait_for};

/// A node that `network new` or `join` has started, in a directory of its own.
struct Member {
    _process: NodeProcess,
    dir: PathBuf,
}

impl Member {
    /// Runs a command that makes a node and starts it. `number` is the last part of the address on
    /// which it listens.
    fn start(folder: &Path, name: &str, number: u8, command: &[&str]) -> Member {
        let dir = folder.join(name);
        let options = ["--dir", &dir.display().to_string(), "--listen", &listen(number)];
        let process = NodeProcess::start(&[command, &options].concat(), &dir.with_extension("log"));
        Member { _process: process, dir }
    }

    /// The JSON answer of a command to this node.
    fn ask(&self, command: &str, words: &[&str]) -> Value {
        let config = self.dir.join("hypernode.toml").display().to_string();
        json(&hypernode(&[&[command, "--json", "--config", &config], words].concat()))
    }

    /// What a command to this node prints for people.
    fn say(&self, words: &[&str]) -> String {
        let config = self.dir.display().to_string();
        let output = hypernode(&[&["--config", &config], words].concat());
        String::from_utf8_lossy(&output.stdout).split_whitespace().collect::<Vec<_>>().join(" ")
    }

    /// The status of a newcomer, once its admission has reached a stage and it is refused blocks.
    fn wait_for_stage(&self, stage: &str) -> Value {
        wait_for(stage, || {
            let status = self.ask("status", &[]);
            (status["admission"]["stage"] == stage && status["sync"]["refused"] == true)
                .then_some(status)
        })
    }

    /// An invitation, as soon as the node can make one.
    fn invite(&self) -> String {
        wait_for("an invitation", || {
            self.ask("invite", &[])["invitation"].as_str().map(str::to_owned)
        })
    }
}

/// An address derived from the process id, so that concurrent test runs do not collide.
fn listen(number: u8) -> String {
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    format!("127.{}.{middle}.{low}:{}", 100 + high % 50, 6_900 + u16::from(number))
}

#[test]
fn friends_make_a_network_and_join_it() {
    let folder = Folder::new();
    let new = ["network", "new", "--name", "village", "--as", "anna", "--clock", "local"];
    let times = ["--slot", "1s", "--slots", "3", "--start", "2s"];
    let anna = Member::start(folder.path(), "anna", 1, &[&new[..], &times].concat());
    let line = anna.invite();
    let ben = Member::start(folder.path(), "ben", 2, &["join", &line, "--name", "ben"]);
    wait_for("the request of ben", || {
        (anna.ask("members", &[])["requests"][0]["name"] == "ben").then_some(())
    });

    // The invitation is used up, and a damaged one is noticed before anybody is asked.
    let other = folder.path().join("other").display().to_string();
    let join =
        |line: &str| json(&hypernode(&["join", line, "--json", "--no-start", "--dir", &other]));
    assert_eq!(join(&line)["error"]["code"], "used");
    assert_eq!(join(&line.replacen("hn1", "hn1q", 1))["error"]["code"], "invitation");

    let typo = anna.ask("members", &["admit", "bne"]);
    assert_eq!(typo["error"]["code"], "no_request");
    assert!(typo.to_string().contains("waiting: ben"), "{typo}");
    assert_eq!(anna.ask("members", &["admit", "ben"])["decisions"][0]["name"], "ben");
    wait_for("ben as a member", || (ben.ask("status", &[])["masternode"] == true).then_some(()));
    wait_for("a sealed record of ben", || {
        (ben.ask("write", &["--wait", "hello"])["sealed"] == true).then_some(())
    });
    let answer = anna.ask("members", &[]);
    assert_eq!(answer["requests"], serde_json::json!([]));

    // A member invites as well as the founder does. The newcomer takes only a history with the seal
    // that it was told.
    let line = ben.invite();
    let cleo = Member::start(folder.path(), "cleo", 3, &["join", &line, "--name", "cleo"]);
    wait_for("the request of cleo", || {
        (anna.ask("members", &[])["requests"][0]["name"] == "cleo").then_some(())
    });
    wait_for("seals at cleo", || {
        (cleo.ask("status", &[])["seal"]["index"].as_u64() > Some(0)).then_some(())
    });
    let network = fs::read_to_string(cleo.dir.join("network.toml")).expect("it was written");
    assert!(network.contains("[[checkpoint]]"), "{network}");
    // A newcomer that wants to replace a member has to show its key to a member.
    assert_eq!(cleo.ask("invite", &[])["error"]["code"], "cannot_invite");
    assert_eq!(anna.ask("members", &["admit", "ben"])["error"]["code"], "no_request");
}

#[test]
fn invited_stranger_reads_nothing_of_a_private_network_until_he_is_admitted() {
    const SECRET: &str = "the key is under the mat";
    let folder = Folder::new();
    let new = ["network", "new", "--for", "programs", "--name", "private", "--as", "anna"];
    let times = ["--clock", "local", "--slots", "2", "--start", "1s"];
    let anna = Member::start(folder.path(), "anna", 11, &[&new[..], &times].concat());
    wait_for("the pace", || anna.ask("status", &[])["rules"]["pace_ms"].as_u64());
    let long = SECRET.repeat(60 * 1024 / SECRET.len());
    assert_eq!(anna.ask("write", &["--wait", "--topic", "kv1:door", &long])["sealed"], true);
    assert_eq!(anna.ask("write", &[&long, SECRET])["error"]["code"], "too_long");

    let ben = Member::start(folder.path(), "ben", 12, &["join", &anna.invite(), "--name", "ben"]);
    let network = anna.dir.join("network.toml").display().to_string();
    let verified = wait_for("a proof with a time", || {
        let file = tempfile::NamedTempFile::new_in(folder.path()).expect("a file");
        let path = file.path().display().to_string();
        fs::write(&path, &path).expect("it is written");
        anna.ask("stamp", &[&path]);
        let verified = json(&hypernode(&["verify", "--json", "--network", &network, &path]));
        verified["vouched"].is_u64().then_some(verified)
    });
    assert_eq!(verified["vouched"], verified["timestamp"]);
    wait_for("that seal at ben, and the reason why he has no blocks", || {
        let status = ben.ask("status", &[]);
        let is_told = status["reasons"].as_array()?.iter().any(|it| it["code"] == "not_served");
        (status["seal"]["index"].as_u64() >= verified["seal"].as_u64() && is_told).then_some(())
    });
    let stored = fs::read(ben.dir.join("data/chain/data.mdb")).expect("it is there");
    assert!(!stored.windows(SECRET.len()).any(|bytes| bytes == SECRET.as_bytes()));

    anna.ask("members", &["admit", "ben"]);
    wait_for("a record of ben", || {
        (ben.ask("write", &["--wait", "hello"])["sealed"] == true).then_some(())
    });
    assert_eq!(ben.ask("read", &["--topic", "kv1:door"])["content"], long);
    let sealed_round = || anna.ask("status", &[])["seal"]["round"].as_u64().expect("a round");
    let first = sealed_round();
    wait_for("three more rounds", || {
        ben.ask("write", &["--wait", "again"]);
        (sealed_round() > first + 2).then_some(())
    });
    let figures = anna.ask("members", &["ben"]);
    assert_eq!(figures["of_rounds"], 0, "only beats count: {figures}");
}

#[test]
fn newcomer_is_told_that_it_waits_that_it_is_declined_and_when_it_is_in() {
    let folder = Folder::new();
    let new = ["network", "new", "--for", "friends", "--name", "told", "--as", "anna"];
    let times = ["--clock", "local", "--slot", "1s", "--slots", "3", "--start", "1s"];
    let anna = Member::start(folder.path(), "anna", 21, &[&new[..], &times].concat());
    wait_for("the pace", || anna.ask("status", &[])["rules"]["pace_ms"].as_u64());
    let ben = Member::start(folder.path(), "ben", 22, &["join", &anna.invite(), "--name", "ben"]);
    assert_eq!(ben.wait_for_stage("waiting")["admission"]["waits_for"][0], "anna");
    assert!(ben.say(&["status"]).contains("you have asked to join: waiting for anna"));

    anna.ask("members", &["decline", "ben"]);
    ben.wait_for_stage("declined");
    wait_for("the bad news", || (ben.ask("status", &[])["health"] == "degraded").then_some(()));
    for command in ["status", "check"] {
        assert!(ben.say(&[command]).contains("anna has declined your request"), "{command}");
    }

    let dir = ben.dir.display().to_string();
    text(&hypernode(&["join", &anna.invite(), "--name", "ben", "--no-start", "--dir", &dir]));
    ben.wait_for_stage("waiting");
    let said = anna.say(&["members", "admit", "ben"]);
    assert!(said.contains("ben is in at about "), "{said}");
    let status = wait_for("ben among the members", || {
        Some(ben.ask("status", &[])).filter(|it| it["standing"] == "member")
    });
    assert_eq!(status["admission"], Value::Null);
}

#[test]
fn key_of_a_join_that_had_to_be_repeated_signs_at_once_and_an_older_key_listens_first() {
    let folder = Folder::new();
    let new = ["network", "new", "--for", "friends", "--name", "again", "--as", "anna"];
    let times = ["--clock", "local", "--start", "1s"];
    let anna = Member::start(folder.path(), "anna", 31, &[&new[..], &times].concat());
    let used = anna.invite();
    let join = |name: &str, line: &str| {
        let dir = folder.path().join(name).display().to_string();
        json(&hypernode(&["join", line, "--name", name, "--json", "--no-start", "--dir", &dir]))
    };
    let has_sign_state = |name: &str| folder.path().join(name).join("sign/sign-state").exists();
    fs::create_dir(folder.path().join("old")).expect("a folder");
    text(&hypernode(&["key", "new", &folder.path().join("old/key.pem").display().to_string()]));
    assert_eq!(join("old", &used)["member"], false);
    assert!(!has_sign_state("old"));

    assert_eq!(join("ben", &used)["error"]["code"], "used");
    let ben = Member::start(folder.path(), "ben", 32, &["join", &anna.invite(), "--name", "ben"]);
    let is_proven =
        wait_for("a status", || ben.ask("status", &[])["sign_state"]["proven"].as_bool());
    assert!(is_proven);
}

#[test]
fn lone_founder_begins_in_seconds_and_further_founders_get_two_minutes() {
    let folder = Folder::new();
    let begins = |name: &str, more: &[&str]| {
        let dir = folder.path().join(name).display().to_string();
        let new = ["network", "new", "--for", "friends", "--name", name, "--as", "anna"];
        text(&hypernode(&[&new[..], &["--no-start", "--dir", &dir], more].concat()))
    };
    assert!(begins("alone", &[]).contains("begins in 10 s"));
    let key = folder.path().join("ben.pem").display().to_string();
    let key = json(&hypernode(&["key", "new", "--json", &key]))["public_key"].clone();
    let ben = format!("ben={}", key.as_str().expect("a key"));
    assert!(begins("two", &["--member", &ben]).contains("begins in 2 min"));
}

#[test]
fn request_that_the_only_voter_declines_ends_at_its_inviter_too() {
    let folder = Folder::new();
    let new = ["network", "new", "--for", "friends", "--name", "pair", "--as", "anna"];
    let times = ["--clock", "local", "--slot", "1s", "--slots", "3", "--start", "1s"];
    let anna = Member::start(folder.path(), "anna", 31, &[&new[..], &times].concat());
    let lists = |member: &Member, name: Option<&str>| {
        let first = || member.ask("members", &[])["requests"][0]["name"].clone();
        wait_for("the list of requests", || (first().as_str() == name).then_some(()));
    };
    let ben = Member::start(folder.path(), "ben", 32, &["join", &anna.invite(), "--name", "ben"]);
    lists(&anna, Some("ben"));
    anna.ask("members", &["admit", "ben"]);
    let cleo = Member::start(folder.path(), "cleo", 33, &["join", &ben.invite(), "--name", "cleo"]);
    lists(&ben, Some("cleo"));
    lists(&anna, Some("cleo"));

    anna.ask("members", &["decline", "cleo"]);

    lists(&ben, None);
    assert_eq!(cleo.wait_for_stage("declined")["admission"]["no"], serde_json::json!(["anna"]));
    // Ben has ended it for good, so it cannot come back when he gets a vote.
    assert_eq!(ben.ask("invite", &["--revoke"])["requests"], serde_json::json!([]));
}
