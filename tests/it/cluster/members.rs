//! A newcomer is admitted and dropped by commands, as an operator types them.

use super::*;

/// Some public key.
const KEY: &str = "d77767c4a336c1f60da29a1b6ea8c3307b0ec37b2c2c47a27663470c72497964";

/// A node that is no founder, with everything in a directory of its own.
struct Newcomer {
    _process: NodeProcess,
    config: String,
    public_key: String,
    _folder: tempfile::TempDir,
}

impl Newcomer {
    fn join(net: &Devnet) -> Newcomer {
        let folder = tempfile::tempdir().expect("a folder");
        let dir = folder.path().join("node").display().to_string();
        let network = net.dir.join("network.toml").display().to_string();
        let made = json(&hypernode(&["init", "--json", "--network", &network, "--dir", &dir]));
        let config = format!("{dir}/hypernode.toml");
        // Derive the address from the process id, so that concurrent test runs do not collide.
        let [_, high, middle, low] = std::process::id().to_be_bytes();
        let listen = format!("127.{}.{middle}.{low}:6980", 200 + high % 50);
        let process =
            NodeProcess::start(&["run", "--config", &config], &[("HYPERNODE_LISTEN", &listen)]);
        let public_key = made["public_key"].as_str().expect("a key").to_owned();
        Newcomer { _process: process, config, public_key, _folder: folder }
    }

    fn status(&self) -> Option<Value> {
        let output = hypernode(&["status", "--json", "--config", &self.config]);
        matches!(output.status.code(), Some(0 | 1)).then(|| json(&output))
    }
}

#[test]
fn newcomer_forges_when_it_is_admitted_and_leaves_when_it_is_dropped() {
    let mut net = Devnet::start(&["--nodes", "1", "--slot", "1s", "--slots", "3"]);
    // The founder is alone for more than a round.
    net.wait_for_height(1, 4);
    let newcomer = Newcomer::join(&net);
    let config = net.config(1);
    let members = |words: &[&str]| {
        json(&hypernode(&[&["members", "--json", "--config", &config], words].concat()))
    };
    let answer = members(&["admit", "cleo", &newcomer.public_key]);
    assert_eq!(answer["schema"], "hypernode.members/1");
    assert_eq!(answer["decisions"][0]["name"], "cleo");
    assert_eq!(answer["decisions"][0]["yes"], serde_json::json!(["node-1"]));

    let status = net.wait("a block of the newcomer", |_| {
        newcomer.status().filter(|status| status["duties"]["forged"].as_u64() > Some(0))
    });
    assert_eq!(status["masternode"], true);
    let [new, founder] = ["cleo", "node-1"].map(|name| members(&[name])["of_rounds"].as_u64());
    assert!(new.is_some() && new < founder, "rounds before the admission do not count");
    let names = |answer: &Value| -> Vec<String> {
        let list = answer["members"].as_array().expect("a list");
        let mut names: Vec<String> =
            list.iter().map(|it| it["name"].as_str().expect("a name").to_owned()).collect();
        names.sort();
        names
    };
    let answer = members(&[]);
    assert_eq!(names(&answer), ["cleo", "node-1"]);
    for member in answer["members"].as_array().expect("a list") {
        // The newcomer is connected, so its version is known too.
        assert_eq!(member["version"], env!("CARGO_PKG_VERSION"), "{member}");
        assert_eq!((&member["state"], &member["since"]), (&"up".into(), &Value::Null));
    }
    assert_eq!(answer["decisions"], serde_json::json!([]));

    members(&["drop", "cleo"]);
    net.wait("a seal without the newcomer", |_| (names(&members(&[])) == ["node-1"]).then_some(()));
    let error = &members(&["drop", "cleo"])["error"];
    assert_eq!(error["code"], "no_member");
    assert_eq!(members(&["drop", "node-1"])["error"]["code"], "last_voter");
    assert_eq!(members(&["rename", "node-1", "node-1"])["error"]["code"], "is_so");
    let refused =
        hypernode(&["members", "--json", "--config", &newcomer.config, "admit", "dan", KEY]);
    assert_eq!(json(&refused)["error"]["code"], "unregistered");

    members(&["admit", "dan", KEY]);
    let dan = net.wait("a member that has never run", |_| {
        members(&[])["members"].as_array()?.iter().find(|it| it["name"] == "dan").cloned()
    });
    assert_eq!((&dan["state"], &dan["present"]), (&"new".into(), &Value::Null));
}

#[test]
fn parameter_has_its_new_value_after_the_next_seal() {
    let mut net = Devnet::start(&["--nodes", "1", "--slot", "1s", "--slots", "3"]);
    net.wait_for_height(1, 1);
    let config = net.config(1);
    let members = |words: &[&str]| {
        json(&hypernode(&[&["members", "--json", "--config", &config], words].concat()))
    };
    assert_eq!(members(&[])["parameters"]["messages_max"], 1_000);
    let vote = &members(&["parameter", "messages_max=900"])["decisions"][0];
    assert_eq!((&vote["kind"], &vote["subject"]), (&"parameter".into(), &"messages_max".into()));
    assert_eq!(vote["value"], 900);
    net.wait("the new value", |_| {
        (members(&[])["parameters"]["messages_max"] == 900).then_some(())
    });
    let error = |setting| members(&["parameter", setting])["error"].clone();
    assert_eq!(error("messages_max=900")["code"], "is_so");
    assert_eq!(error("colour=900")["code"], "no_parameter");
    let text = error("messages_max=1")["message"].to_string();
    assert!(text.contains("100 to 1000"), "{text}");
}
