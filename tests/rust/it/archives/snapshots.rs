//! The snapshots of programs in exports and archives. `tests/system/test_backup.py` does it with
//! real programs.

use std::fs;
use std::path::PathBuf;

use hypernode_core::contract::snapshot;
use hypernode_core::retention::policy::Keep;
use serde_json::{Value, json};

use crate::harness::mesh::{Mesh, PROGRAM_TOPIC};
use crate::harness::past::{code, json};

/// One byte more than a part holds.
const BYTES: usize = 4 * 1024 * 1024 + 1;

/// A running founder that has pruned its first call, and the file of its snapshot.
fn pruned(bytes: &[u8]) -> (Mesh, PathBuf) {
    let mut mesh = Mesh::with_rules_2(60);
    let file = mesh.call_and_hold_snapshot(1, bytes);
    mesh.engine(0).set_keep(Keep::For(0));
    mesh.pass(20);
    let gone = mesh.engine(0).read(|db| snapshot::calls_gone_below(db, PROGRAM_TOPIC)).unwrap();
    assert!(gone.0 > 0, "the call is pruned");
    (mesh, file)
}

fn ask(mesh: &Mesh, node: usize, arguments: &[&str]) -> Value {
    json(&mesh.run(node, &[arguments, &["--json"]].concat()))
}

fn parts(mesh: &Mesh) -> Vec<PathBuf> {
    let entries = fs::read_dir(mesh.dir(0).join("../archive/snapshots")).unwrap();
    entries.map(|it| it.unwrap().path()).collect()
}

fn state(mesh: &Mesh) -> Value {
    serde_json::from_slice(&fs::read(mesh.dir(0).join("data/archive-state.json")).unwrap()).unwrap()
}

#[test]
fn import_and_restore_bring_the_snapshot_and_move_the_old_state_aside() {
    let bytes = vec![7; BYTES];
    let (mesh, file) = pruned(&bytes);
    assert_eq!(ask(&mesh, 0, &["db", "export", "../export"])["missing_snapshots"], json!([]));
    assert_eq!(code(&mesh, 0, &["archive", "push", "../archive"]).0, Some(0));
    assert_eq!(code(&mesh, 0, &["archive", "check", "../archive"]).0, Some(0));
    for (node, command) in
        [(1, ["db", "import", "../export"]), (2, ["archive", "restore", "../archive"])]
    {
        let file = mesh.dir(node).join(&file);
        let program = hypernode_runner::lock(file.parent().unwrap()).unwrap();
        fs::write(file.with_file_name("data.mdb"), "ahead of the chain").unwrap();
        assert_eq!(code(&mesh, node, &command), (Some(75), "program_runs".to_owned()));
        drop(program);
        let filled = ask(&mesh, node, &command);
        assert_eq!(filled["missing_snapshots"], json!([]), "{filled}");
        assert!(fs::read(&file).unwrap() == bytes && !file.with_file_name("data.mdb").exists());
        let aside = mesh.dir(node).join(filled["replaced_states"].as_str().unwrap());
        assert!(aside.join("test1-garden/data.mdb").exists());
    }
}

#[test]
fn push_sends_a_snapshot_once_and_keeps_at_most_two() {
    let (mut mesh, file) = pruned(b"1");
    let push =
        |mesh: &Mesh| ask(mesh, 0, &["archive", "push", "../archive"])["objects_sent"].take();
    assert_eq!(push(&mesh), 3, "a segment, the snapshot and the head");
    // The archive has it, so the node's file is not needed.
    fs::remove_file(mesh.dir(0).join(file)).unwrap();
    assert_eq!(push(&mesh), 1);
    for calls in 2..=4 {
        mesh.call_and_hold_snapshot(calls, &calls.to_be_bytes());
        assert_eq!((push(&mesh), parts(&mesh).len()), (json!(3), 2));
    }
    assert_eq!((push(&mesh), parts(&mesh).len()), (json!(1), 1));
    assert_eq!(code(&mesh, 0, &["archive", "check", "../archive"]).0, Some(0));
}

#[test]
fn copy_without_a_needed_snapshot_is_not_called_whole() {
    let (mesh, file) = pruned(b"right");
    let (missing, not_whole) = (json!([PROGRAM_TOPIC]), (Some(65), "snapshot_missing".to_owned()));
    fs::write(mesh.dir(0).join(&file), "wrong").unwrap();
    assert_eq!(ask(&mesh, 0, &["db", "export", "../export"])["missing_snapshots"], missing);
    assert_eq!(ask(&mesh, 1, &["db", "import", "../export"])["missing_snapshots"], missing);
    assert_eq!(code(&mesh, 0, &["archive", "push", "../archive"]), not_whole);
    assert_eq!(code(&mesh, 0, &["archive", "check", "../archive"]), not_whole);
    assert!(state(&mesh)["error"].as_str().unwrap().contains(PROGRAM_TOPIC));
    assert!(state(&mesh)["last_success"].is_null());

    fs::write(mesh.dir(0).join(&file), "right").unwrap();
    assert_eq!(code(&mesh, 0, &["archive", "push", "../archive"]).0, Some(0));
    assert!(state(&mesh)["error"].is_null() && state(&mesh)["last_success"].is_u64());
    fs::write(&parts(&mesh)[0], "damaged").unwrap();
    assert_eq!(code(&mesh, 0, &["archive", "check", "../archive"]).1, "damaged");
    assert_eq!(ask(&mesh, 2, &["archive", "restore", "../archive"])["missing_snapshots"], missing);

    // A file that the owner has saved by hand stays in place.
    fs::create_dir_all(mesh.dir(3).join(file.parent().unwrap())).unwrap();
    fs::write(mesh.dir(3).join(&file), "right").unwrap();
    assert_eq!(ask(&mesh, 3, &["db", "import", "../export"])["missing_snapshots"], json!([]));
    assert!(mesh.dir(3).join(&file).exists());
}

#[test]
fn archive_that_has_all_calls_is_whole_without_a_snapshot() {
    let mut mesh = Mesh::with_rules_2(60);
    let file = mesh.call_and_hold_snapshot(1, b"1");
    fs::remove_file(mesh.dir(0).join(file)).unwrap();
    assert_eq!(code(&mesh, 0, &["archive", "push", "../archive"]).0, Some(0));
    mesh.engine(0).set_keep(Keep::For(0));
    mesh.pass(20);
    assert_eq!(code(&mesh, 0, &["archive", "push", "../late"]).1, "snapshot_missing");
    assert_eq!(code(&mesh, 0, &["archive", "push", "../archive"]).0, Some(0));
    assert_eq!(code(&mesh, 0, &["archive", "check", "../archive"]).0, Some(0));
    let restored = ask(&mesh, 1, &["archive", "restore", "../archive"]);
    assert_eq!(restored["missing_snapshots"], json!([]), "{restored}");
}
