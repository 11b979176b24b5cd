//! A node in a terminal, which `script` provides.

use crate::harness::folder::Folder;
use crate::harness::test_node::founders;

#[test]
fn node_in_a_terminal_that_is_stopped_by_ctrl_s_forges_on() {
    let dir = Folder::new();
    let (_, [mut node]) = founders(dir.path());
    node.start_in_terminal();
    node.wait("an answer", |_| true);
    node.type_in(b"\x13");
    node.wait_for_more_blocks();
    // Ctrl-C.
    node.type_in(b"\x03");
    node.end();
}
