//! A long past with records, which tests prune, export and archive.

use std::fs::{self};
use std::process::Output;

use hypernode_core::rules::proof::Proof;
use hypernode_core::types::key::Verifier;
use serde_json::{Value, json};

use super::mesh::Mesh;
use super::process::{NodeProcess, wait_for};

pub const RECORDS: u64 = 12;

pub const ROUNDS: u64 = 10 * RECORDS;

pub const KEEP: (&str, &str) = ("HYPERNODE_KEEP", "1s");

/// One founder, who has written a record in every tenth round. It keeps all, and is stopped.
pub fn past(slot_seconds: u64) -> Mesh {
    let mut mesh = Mesh::new(1, slot_seconds, 2, ROUNDS);
    for number in 1..=RECORDS {
        mesh.pass(2);
        mesh.write(0, format!("record {number}"));
        mesh.pass(8);
    }
    mesh.close(0);
    mesh
}

pub fn json(output: &Output) -> Value {
    serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|_| json!(String::from_utf8_lossy(&output.stderr)))
}

pub fn kept(mesh: &Mesh, node: usize) -> Option<Value> {
    Some(mesh.get(node, "/v1/status")?.1["kept"].take()).filter(Value::is_object)
}

pub fn has_pruned(mesh: &Mesh, node: usize) -> bool {
    kept(mesh, node)
        .is_some_and(|it| it["first_seal"].as_u64() > Some(ROUNDS - 20) && it["pruning"] == false)
}

pub fn pruned(mesh: &Mesh) -> NodeProcess {
    let node = mesh.start(0, &[KEEP]);
    wait_for("pruning", || has_pruned(mesh, 0).then_some(()));
    node
}

/// A running node has all records, and a proof of each verifies.
pub fn assert_records(mesh: &Mesh, node: usize) {
    let (_, page) =
        wait_for("all records", || mesh.get(node, "/v1/records?from=1").filter(|it| it.0 == 200));
    let records = page["records"].as_array().unwrap();
    let texts: Vec<_> = records.iter().map(|it| it["content"].clone()).collect();
    assert_eq!(texts, (1..=RECORDS).map(|it| json!(format!("record {it}"))).collect::<Vec<_>>());
    for record in records {
        let path =
            format!("/v1/proofs/{}?height={}", record["id"].as_str().unwrap(), record["height"]);
        let proof =
            Proof::parse(mesh.get(node, &path).unwrap().1["proof"].as_str().unwrap()).unwrap();
        proof.check(&mesh.network, &Verifier::default()).unwrap();
    }
}

pub fn assert_valid(mesh: &Mesh, node: usize) {
    let checked = json(&mesh.run(node, &["db", "check", "--json"]));
    assert_eq!(checked["valid"], true, "{checked}");
}

pub fn code(mesh: &Mesh, node: usize, arguments: &[&str]) -> (Option<i32>, String) {
    let output = mesh.run(node, &[arguments, &["--json"]].concat());
    (output.status.code(), json(&output)["error"]["code"].as_str().unwrap_or_default().to_owned())
}

pub fn database(mesh: &Mesh, node: usize) -> Vec<u8> {
    fs::read(mesh.dir(node).join("data/chain/data.mdb")).unwrap()
}
