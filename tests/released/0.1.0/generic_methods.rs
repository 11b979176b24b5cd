//! The public methods of the release that `paths.rs` cannot name without the types of their arguments.

#![allow(unused, reason = "it only has to compile")]

use std::fs::File;
use std::iter::Empty;

use hypernode::cli::config::raw::Raw;
use hypernode::shell::{document, engine, handshake_queue, nonblocking_writer, service_manager, store};
use hypernode_core::machine::{chain, join_requests, tables};
use hypernode_core::rules::{registry, validity, written};
use hypernode_core::types::{merkle, seal};

fn any<T>() -> T {
    unreachable!("nothing calls this")
}

fn nothing<T>() -> Empty<T> {
    std::iter::empty()
}

fn methods() {
    let _ = merkle::Inclusion::find(any(), any(), |_, _| None);
    let _ = seal::Quorum::votes(any(), any(), |_| None);
    let _ = registry::Registry::restore(any(), nothing(), nothing());
    let _ = validity::Rules::build_block(any(), any(), any(), nothing(), any(), any());
    let _ = written::Written::after(nothing());
    let _ = chain::Chain::sync_target(any(), |_| None, any());
    let _ = join_requests::JoinRequests::received(any(), any(), any(), any(), any(), nothing(), any());
    tables::Overlay::put(any(), any(), any(), &0);
    let _ = document::BlocksDocument::of(nothing());
    let _ = engine::Engine::read(any(), |_| ());
    let _future = handshake_queue::HandshakeQueue::give(any(), any);
    let _ = nonblocking_writer::NonblockingWriter::new(any::<File>());
    service_manager::ServiceManager::turn(any(), any(), String::new);
    store::Flaws::add(any(), "", None, "");
    Raw::read_environment(any(), nothing());
}
