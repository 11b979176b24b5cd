//! Today's program on the files of the release: it opens them, reads all that is in them, and
//! answers commands and routes as the release did.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use hypernode::shell::http::client;
use serde_json::{Value, json};

use super::{copy_of, listed, program};
use crate::cluster::wait_for;

/// What is asked while the node is stopped. After `=` the values must be those of the release,
/// because they are what is stored. After `~` only keys and their types must be. After `?` the
/// exit code or HTTP status may differ, too: it says whether the node has missed its peers yet.
const STOPPED: &str = "
    = db check --config node
    ~ db stat --config node
    = sign-state show --config node
    = key show --config node
    = config show --config node
    = config check --config example.toml
    = config show --config example.toml
    = network show --network network.toml
    = network check network.toml
    = verify --network network.toml contract.txt contract.txt.proof
    = halt show --config node
    = clock --network network.toml --at 1798521400
    = address --network network.toml $KEY
    ~ verify --network network.toml network.toml contract.txt.proof
    ~ status --config node
    ~ peers --config node
    ~ seal x
    ~ key show missing.pem
    ~ config check --config contract.txt
    ~ db check --data-dir damaged
    ~ key new new.pem
    ~ init --network network.toml --dir other
    ~ pow-ledger new ledger.db
    ~ pow-ledger mine ledger.db
    ~ registry list --ledger ledger.db --network test --height 1
    ~ sim --nodes 1 --rounds 1
    ~ version";

/// What is asked while it runs. Its sign state is a copy and it is alone, so its chain stays as it is.
const RUNNING: &str = r#"
    = read --config node
    = blocks --config node 1 --count 64
    = headers --config node --start 1 --count 64
    = block --config node 1
    = tx --config node $ID
    = rewards --config node --from 1 --to 3 --amount 10
    ~ seal --config node 1
    ? status --config node
    ~ duties --config node
    ~ round --config node 1
    ~ members --config node
    ~ members --config node node-2
    ~ peers --config node
    ~ heights --config node
    ~ mempool --config node
    ~ address --config node $ADDRESS
    ~ invite --config node --address example.org:6969
    ~ stamp --config node --renew contract.txt.proof
    = verify --network network.toml contract.txt contract.txt.proof
    = GET /v1/records
    = GET /v1/blocks?start=1&count=64
    = GET /v1/headers?start=1&count=64
    = GET /v1/blocks/1
    = GET /v1/seals/1
    = GET /v1/seals/5
    = GET /v1/figures
    = GET /v1/txs/$ID
    = GET /v1/proofs/$ID?height=$HEIGHT
    ~ GET /v1/records/1
    ? GET /health
    ~ GET /v1/status
    ~ GET /v1/peers
    ~ GET /v1/halt
    ~ GET /v1/members
    ~ GET /v1/watch
    ~ GET /v1/invitations/$KEY
    ~ GET /v1/addresses/$ADDRESS
    ~ GET /v1/blocks/recent
    ~ GET /v1/round?round=1
    ~ GET /v1/checkpoint?round=0&seen_since=0
    ~ GET /v1/mempool
    ~ GET /v1/blocks/x
    ~ GET /v1/nothing
    ~ POST /v1/records {"topic":"a","content":"b"}
    ~ POST /v1/votes {"decision":{"parameter":{"name":"dial_count","value":5}}}
    ~ POST /v1/watch {"can_tell":true,"sent":[],"mute_until":null,"test":false}
    ~ POST /v1/txs 0102"#;

/// The node's key and address, and a record that it has written.
const NAMES: [(&str, &str); 4] = [
    ("$KEY", "91a8dcdc70790adcd644fe8696144cea66892d1b582c4b0c6487446b750cdd54"),
    ("$ADDRESS", "tBPEvEPTpWk5c5FkcTHKrudRfkiYDuG2hh"),
    ("$ID", "a7ce817ea44fa966626a79ffb164ca9dc8d5b7f124dc486df49dd440b8ad72a9"),
    ("$HEIGHT", "4"),
];

/// A node that ends with its test.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn command(dir: &Path) -> Command {
    let mut command = Command::new(program());
    command.current_dir(dir).env_clear().stdin(Stdio::null());
    command
}

fn start(dir: &Path) -> Running {
    // An address of its own, so that this test can run twice at once.
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    let mut run = command(dir);
    run.args(["run", "--config", "node"]).stderr(Stdio::null());
    run.env("HYPERNODE_LISTEN", format!("127.{high}.{middle}.{low}:16969"));
    let mut node = Running(run.env("HYPERNODE_LIVES_WITH", "").spawn().unwrap());
    wait_for("an answer", || {
        assert_eq!(node.0.try_wait().unwrap(), None, "the node does not run on the released files");
        client::get(&dir.join("node/api.sock"), "/health").ok()
    });
    node
}

/// The question, the exit code or HTTP status, and the answer, as a line of JSON.
fn ask(dir: &Path, line: &str) -> String {
    let question =
        NAMES.iter().fold(line[2..].to_owned(), |it, (name, text)| it.replace(name, text));
    let socket = dir.join("node/api.sock");
    let of_route = |answer: client::Answer| (i32::from(answer.status), answer.body);
    let (code, body) = match question.split(' ').collect::<Vec<_>>()[..] {
        ["GET", path] => of_route(client::get(&socket, path).unwrap()),
        ["POST", path, body] => {
            of_route(client::post(&socket, path, None, body.as_bytes()).unwrap())
        }
        ref words => {
            let output = command(dir).args(words).arg("--json").output().unwrap();
            (output.status.code().unwrap(), output.stdout)
        }
    };
    let text = String::from_utf8(body).unwrap().replace(dir.to_str().unwrap(), "DIR");
    let answer: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    json!({"question": line, "code": code, "answer": answer}).to_string()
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

#[test]
fn files_of_the_release_are_read_whole_and_answers_keep_their_keys() {
    let folder = copy_of("0.1.0", &["node"]);
    let dir = &folder.path().canonicalize().unwrap();
    fs::create_dir_all(dir.join("damaged/chain")).unwrap();
    fs::write(dir.join("damaged/chain/data.mdb"), [1; 8192]).unwrap();
    let ask_all = |list: &str| -> Vec<String> {
        list.trim().lines().map(|line| ask(dir, line.trim())).collect()
    };
    let mut today = ask_all(STOPPED);
    let _node = start(dir);
    today.extend(ask_all(RUNNING));

    let released = listed("answers.jsonl", &today);
    assert_eq!(released.len(), today.len());
    let mut found = Vec::new();
    for (old, new) in released.iter().zip(&today) {
        let [old, new] = [old, new].map(|line| serde_json::from_str::<Value>(line).unwrap());
        let question = old["question"].as_str().unwrap();
        assert_eq!(new["question"], question);
        assert!(question.starts_with('?') || new["code"] == old["code"], "{old} is now {new}");
        compare(&old["answer"], &new["answer"], question.starts_with('='), question, &mut found);
    }
    // A wrong result that was corrected: round 0 was never counted there.
    found.retain(|it| !(it.contains("rewards") && it.ends_with("from was 0, and is 1")));
    assert!(found.is_empty(), "{found:#?}");
}
