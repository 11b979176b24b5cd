//! Pruning, the jump, exports and archives, with the program and real databases. The past is made
//! in virtual time.

#![allow(clippy::unwrap_used, reason = "what fails here fails the test")]
#![cfg(debug_assertions)]

use std::process::Output;

use hypernode::shell::host::crash;
use hypernode_core::retention::policy::Keep;
use hypernode_core::rules::proof::Proof;
use hypernode_core::types::key::Verifier;
use serde_json::{Value, json};

use crate::cluster::wait_for;
use crate::mesh::{Mesh, Running};

mod archive;
mod slow_receiver;
mod snapshots;

const RECORDS: u64 = 12;
const ROUNDS: u64 = 10 * RECORDS;
const KEEP: (&str, &str) = ("HYPERNODE_KEEP", "1s");

/// One founder, who has written a record in every tenth round. It keeps all, and is stopped.
fn past(slot_seconds: u64) -> Mesh {
    let mut mesh = Mesh::new(1, slot_seconds, 2, ROUNDS);
    for number in 1..=RECORDS {
        mesh.pass(2);
        mesh.write(0, format!("record {number}"));
        mesh.pass(8);
    }
    mesh.close(0);
    mesh
}

fn json(output: &Output) -> Value {
    serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|_| json!(String::from_utf8_lossy(&output.stderr)))
}

fn kept(mesh: &Mesh, node: usize) -> Option<Value> {
    Some(mesh.get(node, "/v1/status")?.1["kept"].take()).filter(Value::is_object)
}

fn has_pruned(mesh: &Mesh, node: usize) -> bool {
    kept(mesh, node)
        .is_some_and(|it| it["first_seal"].as_u64() > Some(ROUNDS - 20) && it["pruning"] == false)
}

fn pruned(mesh: &Mesh) -> Running {
    let node = mesh.start(0, &[KEEP]);
    wait_for("pruning", || has_pruned(mesh, 0).then_some(()));
    node
}

/// A running node has all records, and a proof of each verifies.
fn assert_records(mesh: &Mesh, node: usize) {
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

fn assert_valid(mesh: &Mesh, node: usize) {
    let checked = json(&mesh.run(node, &["db", "check", "--json"]));
    assert_eq!(checked["valid"], true, "{checked}");
}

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
fn pruned_node_keeps_records_and_says_what_is_gone() {
    let mesh = past(1_200);
    let rewards = || mesh.run(0, &["rewards", "--from", "30", "--to", "100", "--json"]);
    cut_power_until(&mesh, 0, || has_pruned(&mesh, 0));
    let _node = pruned(&mesh);
    assert_records(&mesh, 0);
    for path in [
        "/v1/blocks/1",
        "/v1/headers?start=0",
        "/v1/blocks?start=20",
        "/v1/seals/3",
        "/v1/round?round=4",
    ] {
        let (status, body) = mesh.get(0, path).unwrap();
        assert_eq!((status, &body["error"]["code"]), (410, &json!("pruned")), "{path}");
    }
    let first = kept(&mesh, 0).unwrap()["first_height"].take();
    assert_eq!(mesh.get(0, "/v1/headers?count=500").unwrap().1["headers"][0]["height"], first);
    assert_eq!(mesh.get(0, "/v1/addresses/n0?from=1").unwrap().1["pruned_below"], first);
    let unknown = json(&mesh.run(0, &["tx", &"0".repeat(64), "--json"]));
    assert!(
        unknown["error"]["action"].as_str().unwrap().contains("only blocks with records"),
        "{unknown}"
    );
    let (shared, note) = (json(&rewards()), String::from_utf8(rewards().stderr).unwrap());
    let [from, to] = ["from", "to"].map(|end| shared[end].as_u64().expect(&note));
    assert!(
        (30..54).contains(&from) && (100..124).contains(&to) && note.contains("whole days"),
        "{shared}"
    );
    assert_eq!(shared["rewards"][0]["rounds"], to + 1 - from);
    let screen = String::from_utf8(mesh.run(0, &["status"]).stdout).unwrap();
    assert!(
        screen.contains(&format!("has all blocks from {first} on"))
            && screen.contains("left on the disk"),
        "{screen}"
    );
}

#[test]
fn member_that_left_in_a_pruned_time_is_paid_up_to_its_last_whole_day() {
    let mut mesh = Mesh::new(5, 1_200, 2, ROUNDS);
    mesh.pass(60);
    mesh.decide(4, false);
    mesh.pass(60);
    (0..5).for_each(|node| mesh.close(node));
    let rounds = || {
        let shared = json(&mesh.run(0, &["rewards", "--from", "0", "--to", "118", "--json"]));
        Some([shared["rewards"][0]["rounds"].as_u64()?, shared["rewards"][4]["rounds"].as_u64()?])
    };
    let whole = mesh.start(0, &[]);
    let [stayed, left] = wait_for("exact figures", rounds);
    drop(whole);
    let _node = pruned(&mesh);
    let [stayed_by_days, left_by_days] = rounds().unwrap();
    assert!(
        stayed == stayed_by_days && (left - 25..=left).contains(&left_by_days),
        "{left} {left_by_days}"
    );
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
fn records_are_not_read_while_some_are_missing() {
    let mut mesh = past(1_200);
    mesh.open(0, Keep::For(0));
    mesh.pass(1);
    mesh.open(1, Keep::Auto);
    while mesh.engines[&1].node().unwrap().sealed_height().0 == 0 {
        mesh.step();
    }
    [0, 1].into_iter().for_each(|node| mesh.close(node));
    let _newcomer = mesh.start(1, &[]);
    assert_eq!(
        wait_for("its start", || kept(&mesh, 1))["fetching_records"],
        json!({"have": 0, "all": RECORDS})
    );
    for command in [&["read"][..], &["db", "export", "x"], &["archive", "push", "y"]] {
        assert_eq!(mesh.run(1, command).status.code(), Some(75), "{command:?}");
    }
    let _founder = mesh.start(0, &[]);
    assert_records(&mesh, 1);
}
