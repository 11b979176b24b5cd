//! The files that the people of a public network pass to each other keep their meaning: the network
//! file, its join line, and a restart. `tests/released/record-public` has made them. No node runs.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use hypernode_core::types::network::Network;
use serde_json::{Value, json};

use crate::harness::released::{PUBLIC, copy_of, json_in, kept, read_json};

fn read_network(path: &Path) -> Network {
    Network::parse(&fs::read_to_string(path).unwrap()).unwrap()
}

/// A program that no longer knew these comments would skip them without an error.
#[test]
fn comments_in_a_network_file_of_the_release_name_its_readers_and_restart_keys() {
    let text = fs::read_to_string(kept(PUBLIC).join("network.toml")).unwrap();
    let summary = json_in(&kept(PUBLIC), "join --check network.toml");
    for (group, comment) in ["# Ledger reader: ", "# Restart key: "].into_iter().enumerate() {
        let keys: Vec<&str> = text.lines().filter_map(|it| it.strip_prefix(comment)).collect();
        assert_eq!(keys.len(), 3, "{comment}");
        assert_eq!(summary["trust"][group]["keys"], json!(keys), "{comment}");
    }
    assert_eq!(Network::parse(&text).unwrap().register_command(), Some("coin-wallet register"));
}

#[test]
fn join_lines_of_the_release_give_the_whole_network_file() {
    let folder = copy_of(PUBLIC, &[]);
    for (name, checkpoints) in [("network", 0), ("restarted", 1)] {
        json_in(folder.path(), &format!("join {name}.line --no-start --dir {name}"));
        let joined = read_network(&folder.path().join(name).join("network.toml"));
        let published = read_network(&folder.path().join(format!("{name}.toml")));
        assert_eq!(joined.to_toml(), published.to_toml());
        assert_eq!(joined.checkpoints.len(), checkpoints, "{name}");
    }
}

#[test]
fn restart_that_the_release_has_half_signed_is_completed_as_the_release_did() {
    let folder = copy_of(PUBLIC, &[]);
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
