//! The public methods of the release that `paths.rs` cannot name without the types of their arguments, except for those
//! that 0.1.0 had.

#![allow(unused, reason = "it only has to compile")]

use hypernode_core::retention::import::Import;
use hypernode_runner::http::Server;
use hypernode_runner::{Node, Space};

fn any<T>() -> T {
    unreachable!("nothing calls this")
}

fn methods() {
    let _ = Import::take(any(), any(), any(), Vec::new());
    let _future = Server::ask(any(), any(), async |_| Ok(()));
    let _ = Space::open(any(), "", any::<hypernode_kv::Store>(), any::<Node>());
    let _future = Space::read(any(), |_| Ok(()));
    let _future = Space::wait_for(any(), |_| Ok(Some(())));
}
