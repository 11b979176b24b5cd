//! Pruning and exports of a past that takes long to make: several days, or megabytes of records.

use std::fs;
use std::io::Read;
use std::process::Stdio;

use hypernode_core::types::hash::hash;
use serde_json::json;

use crate::harness::mesh::Mesh;
use crate::harness::past::{ROUNDS, assert_records, assert_valid, json, kept, past, pruned};
use crate::harness::process::wait_for;

#[test]
fn pruned_node_keeps_records_and_says_what_is_gone() {
    let mesh = past(1_200);
    let rewards = || mesh.run(0, &["rewards", "--from", "30", "--to", "100", "--json"]);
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
    assert_eq!(mesh.get(0, "/v1/addresses/anna?from=1").unwrap().1["pruned_below"], first);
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

/// A founder with so many records of 57,600 bytes, which compress to half of that at best.
fn with_long_records(count: u64) -> Mesh {
    let mut mesh = Mesh::with_rules_2(100);
    for record in 0..count {
        let word = |it: u64| hash("text", &[&(900 * record + it).to_be_bytes()]).to_string();
        mesh.write(0, (0..900).map(word).collect());
        (record % 10 == 9).then(|| mesh.pass(1));
    }
    mesh
}

#[test]
fn export_into_a_stalled_pipe_does_not_grow_the_database() {
    // Both are more than a pipe holds. The first is read in one transaction, and the second in
    // many.
    for records in [10, 100] {
        let mut mesh = with_long_records(records);
        let mut export = mesh.command(0, &["db", "export"]);
        let mut export = export.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let (mut pipe, mut bytes) = (export.stdout.take().unwrap(), vec![0]);
        pipe.read_exact(&mut bytes).unwrap();
        let file = mesh.dir(0).join("data/chain/data.mdb");
        let before = fs::metadata(&file).unwrap().len();
        for number in 0..60 {
            mesh.write(0, format!("record {number}"));
            mesh.pass(1);
        }
        let grown = fs::metadata(&file).unwrap().len() - before;
        assert!(grown < 2 << 20, "{grown} bytes beside {records} records");
        pipe.read_to_end(&mut bytes).unwrap();
        assert!(export.wait().unwrap().success());
        assert_eq!(bytes.len() > 2 << 20, records == 100);
        fs::write(mesh.dir(1).join("export"), bytes).unwrap();
        assert!(mesh.run(1, &["db", "import", "export"]).status.success());
        assert_valid(&mesh, 1);
    }
}
