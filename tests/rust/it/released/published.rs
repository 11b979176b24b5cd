//! The files that the people of a public network pass to each other keep their meaning: the network
//! file, its join line, a restart, and a trust list. `tests/released/record-public` and
//! `record-wallet` have made them. No node runs.

use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use hypernode_core::types::network::Network;
use serde_json::{Value, json};

use crate::harness::folder::Folder;
use crate::harness::released::{
    PUBLIC_0_4_0, PUBLIC_0_5_0, PUBLIC_0_6_0, PUBLIC_0_7_0, PUBLIC_0_8_0, copy_of, json_in, kept,
    read_json,
};

/// What the wallet tool has written, and the network file that it was given.
const WALLET_0_5_0: &str = "0.5.0/wallet";
/// The same on a network with `revision = 1`.
const WALLET_0_6_0: &str = "0.6.0/wallet";
const WALLET_0_7_0: &str = "0.7.0/wallet";
const WALLET_0_8_0: &str = "0.8.0/wallet";

fn read_network(path: &Path) -> Network {
    Network::parse(&fs::read_to_string(path).unwrap()).unwrap()
}

/// A program that no longer knew these comments would skip them without an error.
#[test]
fn comments_in_a_network_file_of_the_release_name_its_readers_and_restart_keys() {
    let text = fs::read_to_string(kept(PUBLIC_0_4_0).join("network.toml")).unwrap();
    let summary = json_in(&kept(PUBLIC_0_4_0), "join --check network.toml");
    for (group, comment) in ["# Ledger reader: ", "# Restart key: "].into_iter().enumerate() {
        let keys: Vec<&str> = text.lines().filter_map(|it| it.strip_prefix(comment)).collect();
        assert_eq!(keys.len(), 3, "{comment}");
        assert_eq!(summary["trust"][group]["keys"], json!(keys), "{comment}");
    }
    assert_eq!(Network::parse(&text).unwrap().register_command(), Some("coin-wallet register"));
}

/// With another id, a node would refuse its own database, and its peers would refuse the node.
#[test]
fn network_files_with_rules_keep_their_ids() {
    let public = "43a3c0e3ac5c408dc77e3190b9f810be73cc2ac0567ceff1a854a487b03d2f74";
    let of_wallet = "f85b873cdd892ebc3a8cf54040dc91787d5b7343e2b140b7eeab69d1804cefe0";
    for (directory, name, id) in [
        (PUBLIC_0_5_0, "network.toml", public),
        (PUBLIC_0_5_0, "restarted.toml", public),
        (PUBLIC_0_5_0, "listed.toml", public),
        (WALLET_0_5_0, "network.toml", of_wallet),
    ] {
        let network = read_network(&kept(directory).join(name));
        assert_eq!(json!(network.id()), id, "{directory}/{name}");
    }
}

/// The revision is part of the id, so a program that skipped it would compute another one.
#[test]
fn network_files_with_a_revision_keep_their_ids() {
    let public = "681618e55f48d636434f757d347f52f7c63042f3ed55b56d7dd0325d7ce46bec";
    let of_wallet = "94688a024561855c5a5c0e53b917f1c5f1e2204cda6b807f03389d7ba2ae32df";
    for (directory, name, id) in [
        (PUBLIC_0_6_0, "network.toml", public),
        (PUBLIC_0_6_0, "restarted.toml", public),
        (PUBLIC_0_6_0, "listed.toml", public),
        (WALLET_0_6_0, "network.toml", of_wallet),
    ] {
        let network = read_network(&kept(directory).join(name));
        assert_eq!(json!(network.id()), id, "{directory}/{name}");
        assert!(network.to_toml().contains("\nrevision = 1\n"), "{directory}/{name}");
    }
}

/// A line has version 1 after a trust list, and version 2 if it names its coin.
#[test]
fn join_lines_of_the_release_give_the_whole_network_file() {
    let folder = Folder::new();
    for (directory, name, checkpoints) in [
        (PUBLIC_0_4_0, "network", 0),
        (PUBLIC_0_4_0, "restarted", 1),
        (PUBLIC_0_5_0, "network", 0),
        (PUBLIC_0_5_0, "restarted", 1),
        (PUBLIC_0_5_0, "listed", 1),
        (WALLET_0_5_0, "network", 0),
        (PUBLIC_0_6_0, "network", 0),
        (PUBLIC_0_6_0, "restarted", 1),
        (PUBLIC_0_6_0, "listed", 1),
        (WALLET_0_6_0, "network", 0),
        (PUBLIC_0_7_0, "network", 0),
        (PUBLIC_0_7_0, "restarted", 1),
        (PUBLIC_0_7_0, "listed", 1),
        (WALLET_0_7_0, "network", 0),
        (PUBLIC_0_8_0, "network", 0),
        (PUBLIC_0_8_0, "restarted", 1),
        (PUBLIC_0_8_0, "listed", 1),
        (WALLET_0_8_0, "network", 0),
    ] {
        let line = fs::read_to_string(kept(directory).join(format!("{name}.line"))).unwrap();
        let board = format!("{}-{name}", directory.replace('/', "-"));
        json_in(folder.path(), &format!("join {} --no-start --dir {board}", line.trim()));
        let joined = read_network(&folder.path().join(&board).join("network.toml"));
        let published = read_network(&kept(directory).join(format!("{name}.toml")));
        assert_eq!(joined.to_toml(), published.to_toml());
        assert_eq!(joined.checkpoints.len(), checkpoints, "{board}");
    }
}

#[test]
fn restart_that_the_release_has_half_signed_is_completed_as_the_release_did() {
    for release in [PUBLIC_0_4_0, PUBLIC_0_5_0, PUBLIC_0_6_0, PUBLIC_0_7_0, PUBLIC_0_8_0] {
        let folder = copy_of(release, &[]);
        let dir = folder.path();
        fs::set_permissions(dir.join("restart-2.pem"), Permissions::from_mode(0o600)).unwrap();
        let command = "network restart --file restart-half-signed.json --api none.sock";
        assert_eq!(json_in(dir, command)["missing_signatures"], 1);

        let signed = json_in(dir, &format!("{command} --key restart-2.pem"));
        assert_eq!(signed["missing_signatures"], 0);
        let restarted = read_network(&dir.join("restarted.toml"));
        assert_eq!(signed["id"], json!(restarted.checkpoints[0].checkpoint.id()));
        let restart_in = |name: &str| -> Value { read_json(&dir.join(name))["restart"].take() };
        assert_eq!(restart_in("restart-half-signed.json"), restart_in("restart.json"));
    }
}

#[test]
fn trust_list_that_the_release_has_half_signed_is_completed_as_the_release_did() {
    for release in [PUBLIC_0_5_0, PUBLIC_0_6_0, PUBLIC_0_7_0, PUBLIC_0_8_0] {
        let folder = copy_of(release, &[]);
        let dir = folder.path();
        for key in ["restart-2.pem", "restart-4.pem"] {
            fs::set_permissions(dir.join(key), Permissions::from_mode(0o600)).unwrap();
        }
        let missing_signatures = |options: &str| {
            let command = format!("network trust --api none.sock --unchecked --file {options}");
            json_in(dir, &command)["missing_signatures"].take()
        };
        assert_eq!(missing_signatures("list-half-signed.json"), 2);
        let keys = "--key restart-2.pem --key restart-4.pem";
        assert_eq!(missing_signatures(&format!("list-half-signed.json {keys}")), 0);
        assert_eq!(missing_signatures("list.json"), 0);

        let released = read_json(&kept(release).join("list.json"));
        assert_eq!(read_json(&dir.join("list-half-signed.json"))["next"], released["next"]);
    }
}

/// A set, since the miner has chosen the order of the registrations in their block.
fn outline(holders: &[Value]) -> BTreeSet<[String; 3]> {
    holders.iter().map(|it| ["owner", "reward", "weight"].map(|key| it[key].to_string())).collect()
}

/// `wallet/tests/test_released.py` tests what the tool itself reads.
#[test]
fn ledger_that_the_wallet_tool_has_written_registers_its_holders() {
    for release in [WALLET_0_5_0, WALLET_0_6_0, WALLET_0_7_0, WALLET_0_8_0] {
        let folder = copy_of(release, &[]);
        let registered = read_json(&folder.path().join("registered.json"));
        let registered = registered.as_array().unwrap();
        // The first holder has left in block 109.
        for (height, expected) in [(108, &registered[..]), (109, &registered[1..])] {
            let command = "registry list --network network.toml --ledger ledger.db --height";
            let listed = json_in(folder.path(), &format!("{command} {height}"));
            let listed = listed["registry"].as_array().unwrap();
            assert_eq!(outline(listed), outline(expected), "{release} at {height}");
        }
    }
}
