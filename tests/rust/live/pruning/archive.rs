//! Exports, and archives in a directory. `tests/rust/interop/s3.rs` has S3.

use std::fs::{self};

use hypernode_core::retention::policy::Keep;

use crate::harness::mesh::Mesh;
use crate::harness::past::{KEEP, RECORDS, ROUNDS, assert_records, assert_valid, code, json, kept};
use crate::harness::process::wait_for;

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
    let mut mesh = Mesh::new(1, 10, 2, ROUNDS);
    let push = |mesh: &Mesh| {
        json(&mesh.run(0, &["archive", "push", "../archive", "--object-kib", "4", "--json"]))
    };
    mesh.close(0);
    mesh.open(0, Keep::For(0));
    let mut sent = Vec::new();
    for number in 0..2 * RECORDS {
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
