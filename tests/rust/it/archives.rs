//! Exports and archives of nodes that ran in virtual time.

#![allow(clippy::unwrap_used, reason = "what fails here fails the test")]

mod snapshots;

use std::fs::{self};

use hypernode_core::contract::event::{Input, Request, RequestId};
use hypernode_core::types::watch::WatchCall;

use crate::harness::mesh::Mesh;
use crate::harness::past::{code, database};

#[test]
fn changed_cut_or_foreign_export_is_refused_before_anything_is_replaced() {
    let [mesh, other] = [10, 11].map(|slot_seconds| {
        let mut mesh = Mesh::new(1, slot_seconds, 2, 10);
        mesh.pass(10);
        mesh.close(0);
        mesh
    });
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
fn export_holds_no_contact() {
    let contact = "https://ntfy.sh/a-secret";
    let has_contact = |mesh: &Mesh| String::from_utf8_lossy(&database(mesh, 0)).contains(contact);
    let mut mesh = Mesh::new(1, 10, 2, 10);
    mesh.handle(0, Input::Contact(Some(contact.to_owned())));
    // Asking for a test stores the request that has the contact.
    let request = Request::Watch(Box::new(WatchCall { is_test: true, ..WatchCall::default() }));
    mesh.handle(0, Input::Request { id: RequestId(1), request });
    mesh.pass(2);
    mesh.close(0);
    assert!(has_contact(&mesh));

    assert!(mesh.run(0, &["db", "export", "export"]).status.success());
    fs::remove_dir_all(mesh.dir(0).join("data")).unwrap();
    assert!(mesh.run(0, &["db", "import", "export"]).status.success());
    assert!(!has_contact(&mesh));
}
