//! The reader that a coin's maintainer pays from.

use hypernode_core::retention::policy::Keep;

use super::coin::CONTROLLER;
use crate::harness::mesh::{ANNA, BEN, CLEO, Mesh, key};

#[test]
fn new_reader_gets_the_figures_of_old_rounds_where_another_newcomer_jumps() {
    let reader = key(BEN).public();
    let settings = format!(
        "source = \"ledger\"\nreaders = [\"{reader}@127.1.0.2\"]\n[rules]\n\
         [ledger]\ndepth = 2\nstep = 1\nfirst_height = 1\ncontroller = \"{CONTROLLER}\"\n"
    );
    let mut mesh = Mesh::story(1, &settings);
    mesh.pass(1_010);
    let seal = mesh.status(ANNA).seal.index;

    for node in [BEN, CLEO] {
        mesh.open(node, Keep::Auto);
        mesh.pass_until("the newest seal", |mesh| mesh.status(node).seal.adopted >= seal);
    }

    let mut has_figures =
        |node| mesh.on(node, &["rewards", "--from", "500", "--to", "510"]).status.success();
    assert!(has_figures(BEN));
    assert!(!has_figures(CLEO));
}
