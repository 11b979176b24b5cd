//! Exports, and archives in a directory. `tests/interop/s3.rs` has S3.

use std::fs::{self, File};
use std::process::Stdio;

use hypernode::shell::host::crash;
use hypernode_core::retention::policy::Keep;

use super::{KEEP, ROUNDS, assert_records, assert_valid, json, kept, past, pruned};
use crate::cluster::wait_for;
use crate::mesh::Mesh;

pub(super) fn code(mesh: &Mesh, node: usize, arguments: &[&str]) -> (Option<i32>, String) {
    let output = mesh.run(node, &[arguments, &["--json"]].concat());
    (output.status.code(), json(&output)["error"]["code"].as_str().unwrap_or_default().to_owned())
}

fn database(mesh: &Mesh, node: usize) -> Vec<u8> {
    fs::read(mesh.dir(node).join("data/chain/data.mdb")).unwrap()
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

#[test]
fn changed_cut_or_foreign_export_is_refused_before_anything_is_replaced() {
    let (mesh, other) = (past(1_200), past(1_201));
    assert!(
        [&mesh, &other].iter().all(|it| it.run(0, &["db", "export", "export"]).status.success())
    );
    let [export, foreign] = [&mesh, &other].map(|it| fs::read(it.dir(0).join("export")).unwrap());
    let (mut changed, before) = (export.clone(), database(&mesh, 0));
    changed[export.len() / 2] ^= 1;
    for (bytes, why) in [
        (&changed[..], "damaged"),
        (&export[..export.len() - 9], "damaged"),
        (&foreign, "other_network"),
        (&before, "no_export"),
        (b"", "no_export"),
    ] {
        fs::write(mesh.dir(0).join("bad"), bytes).unwrap();
        assert_eq!(
            code(&mesh, 0, &["db", "import", "bad", "--replace"]),
            (Some(65), why.to_owned())
        );
        assert!(database(&mesh, 0) == before);
    }
    assert!(!mesh.dir(0).join("data/chain/incoming").exists());
}

#[test]
fn records_that_wait_travel_only_on_request_and_only_to_their_own_node() {
    let mut mesh = Mesh::new(1, 1_200, 2, 5);
    mesh.pass(5);
    mesh.write(0, "waits".to_owned());
    mesh.close(0);
    assert!(mesh.run(0, &["db", "export", "../public"]).status.success());
    assert!(mesh.run(0, &["db", "export", "../private", "--private"]).status.success());
    let waiting = |node: usize, arguments: &[&str]| {
        assert_eq!(code(&mesh, node, &[&["db", "import"], arguments].concat()).0, Some(0));
        let running = mesh.start(node, &[]);
        let (status, _) = wait_for("an answer", || mesh.get(node, "/v1/records/1"));
        drop(running);
        fs::remove_dir_all(mesh.dir(node).join("data")).unwrap();
        status == 200
    };
    assert!(waiting(0, &["../public", "--replace"]), "those of the old database stay");
    assert_eq!(
        [waiting(0, &["../public"]), waiting(1, &["../private"]), waiting(0, &["../private"])],
        [false, false, true]
    );
}

#[test]
fn archive_grows_by_what_is_new_and_keeps_what_the_node_has_pruned() {
    let mut mesh = Mesh::new(1, 1_200, 2, ROUNDS);
    let push = |mesh: &Mesh| {
        json(&mesh.run(0, &["archive", "push", "../archive", "--object-kib", "4", "--json"]))
    };
    mesh.close(0);
    mesh.open(0, Keep::For(0));
    let mut sent = Vec::new();
    for number in 0..2 * super::RECORDS {
        mesh.pass(2);
        (number % 2 == 0).then(|| mesh.write(0, format!("record {}", number / 2 + 1)));
        mesh.pass(3);
        let pushed = push(&mesh);
        assert!(pushed["pruned_before"].is_null(), "{pushed}");
        sent.push(pushed["bytes_sent"].as_u64().unwrap());
    }
    assert!(sent[sent.len() - 1] < 2 * sent[2], "{sent:?}");
    assert_eq!(push(&mesh)["objects_sent"], 1, "the head");
    mesh.close(0);
    assert_eq!(
        code(&mesh, 1, &["archive", "restore", "../nothing"]),
        (Some(66), "archive_missing".to_owned())
    );
    assert_eq!(code(&mesh, 1, &["archive", "check", "../archive"]).0, Some(0));
    assert_eq!(code(&mesh, 1, &["archive", "restore", "../archive"]).0, Some(0));
    assert!(
        mesh.command(2, &["archive", "restore", "../archive"])
            .env(KEEP.0, KEEP.1)
            .output()
            .unwrap()
            .status
            .success()
    );
    for node in [1, 2] {
        assert_valid(&mesh, node);
        let _node = mesh.start(node, &[]);
        assert_eq!(wait_for("its start", || kept(&mesh, node))["first_height"] == 0, node == 1);
        assert_records(&mesh, node);
    }
    let segments = fs::read_dir(mesh.dir(0).join("../archive/segments")).unwrap();
    let [one, other] =
        segments.take(2).map(|it| it.unwrap().path()).collect::<Vec<_>>().try_into().unwrap();
    fs::copy(&other, &one).unwrap();
    assert_eq!(
        code(&mesh, 3, &["archive", "restore", "../archive"]),
        (Some(65), "damaged".to_owned())
    );
    assert_eq!(code(&mesh, 3, &["archive", "check", "../archive"]).0, Some(65));
    fs::remove_file(one).unwrap();
    assert_eq!(push(&mesh)["error"]["code"], "damaged");
    assert_eq!(
        code(&mesh, 3, &["archive", "restore", "../archive"]),
        (Some(65), "damaged".to_owned())
    );
    assert!(!mesh.dir(3).join("data/chain/data.mdb").exists());
    fs::remove_file(mesh.dir(0).join("../archive/head.zst")).unwrap();
    assert_eq!(push(&mesh)["error"]["code"], "damaged");
    assert_eq!(code(&mesh, 0, &["archive", "push", "."]).1, "exists");
}
