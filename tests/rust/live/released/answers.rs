//! Today's program on the files of each release: it opens them, reads all that is in them, and
//! answers commands and routes as the release did.
//!
//! A release's `questions.txt` has a command or a request on each line. After `=` the values must be
//! those of the release, because they are what is stored. After `~` only keys and their types must
//! be. After `?` the exit code or HTTP status may differ, too: it says whether the node has missed
//! its peers yet. A line that begins with `$` gives a name to a value.
//!
//! The line `start` starts the node. Its sign state is a copy and it is alone, so its chain stays
//! as it is.

use std::fs;
use std::path::Path;

use hypernode_node::http::client;
use serde_json::{Value, json};

use super::old_node::OldNode;
use crate::harness::released::{
    PUBLIC_0_4_0, PUBLIC_0_5_0, PUBLIC_0_6_0, PUBLIC_0_7_0, PUBLIC_0_8_0, kept, listed,
};

/// The exit code or HTTP status, and the answer.
fn ask(node: &OldNode, question: &str) -> (i32, Vec<Value>) {
    let of_route = |answer: client::Answer| (i32::from(answer.status), answer.body);
    let (code, body) = match question.split(' ').collect::<Vec<_>>()[..] {
        ["GET", path] => of_route(client::get(&node.socket(), path).unwrap()),
        ["POST", path, body] => {
            of_route(client::post(&node.socket(), path, None, body.as_bytes()).unwrap())
        }
        ref words => {
            let output = node.command().args(words).arg("--json").output().unwrap();
            (output.status.code().unwrap(), output.stdout)
        }
    };
    let text = String::from_utf8(body).unwrap().replace(node.dir.to_str().unwrap(), "DIR");
    (code, text.lines().map(|line| serde_json::from_str(line).unwrap()).collect())
}

/// A line of JSON for each question in this file.
fn ask_all(node: &mut OldNode, questions: &Path) -> Vec<String> {
    let questions = fs::read_to_string(questions).unwrap();
    let (mut names, mut answers) = (Vec::new(), Vec::new());
    for line in questions.lines().filter(|line| !line.is_empty()) {
        if line == "start" {
            node.start();
        } else if line.starts_with('$') {
            names.push(line.split_once(' ').unwrap());
        } else {
            let question =
                names.iter().fold(line[2..].to_owned(), |it, (name, text)| it.replace(name, text));
            let (code, answer) = ask(node, &question);
            answers.push(json!({"question": line, "code": code, "answer": answer}).to_string());
        }
    }
    answers
}

/// Notes where `new` says less than `old`. It may have more keys.
fn compare(old: &Value, new: &Value, is_stored: bool, at: &str, found: &mut Vec<String>) {
    match (old, new) {
        (Value::Object(old), Value::Object(new)) => {
            for (key, old) in old {
                // Programs rely on these, also where the other values change.
                let is_fixed =
                    is_stored || key == "schema" || key == "code" && at.ends_with("error");
                match new.get(key) {
                    Some(new) => compare(old, new, is_fixed, &format!("{at}.{key}"), found),
                    None => found.push(format!("{at}.{key} is gone")),
                }
            }
        }
        (Value::Array(old), Value::Array(new)) if !is_stored || old.len() <= new.len() => {
            for (old, new) in old.iter().zip(new) {
                compare(old, new, is_stored, &format!("{at}[]"), found);
            }
        }
        (Value::Null, _) | (_, Value::Null) if !is_stored => {}
        _ if old == new => {}
        _ if !is_stored && std::mem::discriminant(old) == std::mem::discriminant(new) => {}
        _ => found.push(format!("{at} was {old}, and is {new}")),
    }
}

/// The values of `old` that `new` lacks or has changed.
pub fn lost_values(old: &Value, new: &Value) -> Vec<String> {
    let mut found = Vec::new();
    compare(old, new, true, "", &mut found);
    found
}

/// Where today's answers say less than those of a release.
fn differences(release: &str) -> Vec<String> {
    let mut node = OldNode::of(release);
    fs::create_dir_all(node.dir.join("damaged/chain")).unwrap();
    fs::write(node.dir.join("damaged/chain/data.mdb"), [1; 8192]).unwrap();
    let today = ask_all(&mut node, &kept(release).join("questions.txt"));

    let released = listed(release, "answers.jsonl", &today);
    assert_eq!(released.len(), today.len());
    let mut found = Vec::new();
    for (old, new) in released.iter().zip(&today) {
        let [old, new] = [old, new].map(|line| serde_json::from_str::<Value>(line).unwrap());
        let question = old["question"].as_str().unwrap();
        assert_eq!(new["question"], question);
        assert!(question.starts_with('?') || new["code"] == old["code"], "{old} is now {new}");
        compare(&old["answer"], &new["answer"], question.starts_with('='), question, &mut found);
    }
    found
}

#[test]
fn files_of_0_1_0_are_read_whole_and_answers_keep_their_keys() {
    let mut found = differences("0.1.0");
    // A wrong result that was corrected: round 0 was never counted there.
    found.retain(|it| !(it.contains("rewards") && it.ends_with("from was 0, and is 1")));
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn files_of_0_2_0_are_read_whole_and_answers_keep_their_keys() {
    let found = differences("0.2.0");
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn files_of_0_3_0_are_read_whole_and_answers_keep_their_keys() {
    let found = differences("0.3.0");
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn files_of_0_4_0_are_read_whole_and_answers_keep_their_keys() {
    let found = differences("0.4.0");
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn files_of_0_5_0_are_read_whole_and_answers_keep_their_keys() {
    let found = differences("0.5.0");
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn files_of_0_6_0_are_read_whole_and_answers_keep_their_keys() {
    let found = differences("0.6.0");
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn files_of_0_7_0_are_read_whole_and_answers_keep_their_keys() {
    let found = differences("0.7.0");
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn files_of_0_8_0_are_read_whole_and_answers_keep_their_keys() {
    let found = differences("0.8.0");
    assert!(found.is_empty(), "{found:#?}");
}

/// Its network file does not list the restart, so the node must find that in its database.
#[test]
fn files_of_a_restarted_public_network_are_read_whole_and_answers_keep_their_keys() {
    let found = differences(PUBLIC_0_4_0);
    assert!(found.is_empty(), "{found:#?}");
}

/// The node finds both the restart and the trust list only in its database.
#[test]
fn files_of_a_public_network_with_a_trust_list_are_read_whole_and_answers_keep_their_keys() {
    let found = differences(PUBLIC_0_5_0);
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn files_of_a_public_network_with_a_revision_are_read_whole_and_answers_keep_their_keys() {
    let found = differences(PUBLIC_0_6_0);
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn files_of_a_public_network_with_a_plan_are_read_whole_and_answers_keep_their_keys() {
    let found = differences(PUBLIC_0_7_0);
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn files_of_a_public_network_with_notices_are_read_whole_and_answers_keep_their_keys() {
    let found = differences(PUBLIC_0_8_0);
    assert!(found.is_empty(), "{found:#?}");
}
