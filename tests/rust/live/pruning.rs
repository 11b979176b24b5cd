//! Pruning, the jump, exports and archives, with the program and real databases. The past is made
//! in virtual time.

#![cfg(debug_assertions)]

use hypernode_core::retention::policy::Keep;
use serde_json::json;

use crate::harness::past::{RECORDS, assert_records, kept, past};
use crate::harness::process::wait_for;

mod archive;

#[test]
fn records_are_not_read_while_some_are_missing() {
    let mut mesh = past(10);
    mesh.open(0, Keep::For(0));
    mesh.pass(1);
    mesh.open(1, Keep::Auto);
    while mesh.engine(1).node().unwrap().sealed_height().0 == 0 {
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
