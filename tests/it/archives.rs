//! Exports and archives of nodes that ran in virtual time.

#![allow(clippy::unwrap_used, reason = "what fails here fails the test")]

mod snapshots;

use std::fs::{self};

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
