//! Nodes that die at each write while they prune, jump or import.

#![cfg(debug_assertions)]

use std::fs::{self, File};
use std::process::Stdio;

use hypernode_node::host::crash;

use crate::harness::mesh::Mesh;
use crate::harness::past::{
    KEEP, assert_records, assert_valid, code, database, has_pruned, json, kept, past, pruned,
};
use crate::harness::process::wait_for;

/// Crashes a node at a later write each time, until `is_done` holds.
fn cut_power_until(mesh: &Mesh, node: usize, is_done: impl Fn() -> bool) {
    for point in 1_u64.. {
        let mut life = mesh.start(node, &[KEEP, (crash::VARIABLE, &point.to_string())]);
        let has_died = wait_for("its end", || {
            life.0.try_wait().unwrap().map(|_| true).or(is_done().then_some(false))
        });
        drop(life);
        assert_valid(mesh, node);
        if !has_died {
            return assert!(point > 3, "it was never cut");
        }
    }
}

#[test]
fn node_prunes_through_power_cuts_and_keeps_the_records() {
    let mesh = past(10);
    cut_power_until(&mesh, 0, || has_pruned(&mesh, 0));
    let _node = pruned(&mesh);
    assert_records(&mesh, 0);
}

#[test]
fn newcomer_jumps_through_power_cuts_and_fetches_the_records() {
    let mesh = past(1);
    let _founder = pruned(&mesh);
    let has_all = || {
        kept(&mesh, 1).is_some_and(|it| it["first_seal"] != 0 && it["fetching_records"].is_null())
    };
    cut_power_until(&mesh, 1, has_all);
    let newcomer = mesh.start(1, &[]);
    assert_records(&mesh, 1);
    let seal =
        |node| mesh.get(node, "/v1/status").map(|it| it.1["seal"]["adopted"].as_u64().unwrap());
    let newest = seal(0).unwrap();
    wait_for("a further seal", || seal(1).filter(|it| *it > newest));
    drop(newcomer);
    assert_valid(&mesh, 1);
}

#[test]
fn export_of_a_running_node_replaces_another_database_whole_or_not_at_all() {
    let mesh = past(1);
    assert!(mesh.run(0, &["db", "export", "../whole"]).status.success());
    let founder = pruned(&mesh);
    let exported = mesh
        .command(0, &["db", "export", "-"])
        .stderr(Stdio::null())
        .stdout(File::create(mesh.dir(0).join("../pruned")).unwrap())
        .status();
    assert!(exported.unwrap().success());
    assert_eq!(code(&mesh, 0, &["db", "export", "../whole"]), (Some(1), "exists".to_owned()));
    assert_eq!(
        code(&mesh, 0, &["db", "import", "../whole", "--replace"]).0,
        Some(75),
        "the node runs"
    );
    drop(founder);

    let imported = mesh
        .command(1, &["db", "import", "--json"])
        .stdin(File::open(mesh.dir(1).join("../whole")).unwrap())
        .output();
    assert_eq!(json(&imported.unwrap())["first_height"], 0);
    assert_eq!(code(&mesh, 1, &["db", "import", "../pruned"]), (Some(1), "exists".to_owned()));
    let (old, mut cuts) = (database(&mesh, 1), 0);
    let mut replace = mesh.command(1, &["db", "import", "../pruned", "--replace"]);
    while !replace.env(crash::VARIABLE, (cuts + 1).to_string()).output().unwrap().status.success() {
        cuts += 1;
        assert_valid(&mesh, 1);
        assert!(cuts < 100);
    }
    assert!(cuts > 5 && database(&mesh, 1) != old);
    assert!(fs::read(mesh.dir(1).join("data/chain/replaced.mdb")).unwrap() == old);
    assert_valid(&mesh, 1);
    let _node = mesh.start(1, &[]);
    assert_records(&mesh, 1);
}
