//! Runs one key in two processes. A copied node signs nothing, and a node that sees its key sign
//! elsewhere exits.

#![cfg(debug_assertions)]

use std::collections::BTreeMap;
use std::path::PathBuf;

use hypernode_core::types::sign::{ProtectionState, SignRecord, SignState, UnprovenReason};
use hypernode_node::disk::sign_state_file::SignStateFile;
use rustix::process::Signal;

use crate::harness::folder::Folder;
use crate::harness::process::{free_endpoint, wait_for};
use crate::harness::sample::Sample;
use crate::harness::test_node::{TestNode, founders};

/// Marks a node's sign state as unproven, so that it needs an operator.
fn mark_unproven(member: &TestNode, sample: &Sample, reason: UnprovenReason) {
    let dir = sign_dir(member);
    let mut guard =
        SignStateFile::begin(&dir, sample.network.id(), sample.keys()[0].public()).unwrap();
    let protection = ProtectionState::Unproven(reason);
    guard.record(SignRecord::Correction(SignState { protection, ..guard.state() })).unwrap();
}

fn sign_dir(member: &TestNode) -> PathBuf {
    member.sign_state().parent().unwrap().to_owned()
}

#[test]
fn copied_node_directory_signs_nothing() {
    let dir = Folder::new();
    let (_, [mut node, mut peer]) = founders(dir.path());
    node.start();
    peer.start();
    node.wait("a block of its own", |status| status.duties.forged > 0);
    let listen = free_endpoint();
    let mut clone = node.copied_to(dir.path().join("copy"), &listen);
    clone.start();
    let first = clone.wait("its reason", |status| !status.sign_state.proven);
    assert_eq!(first.sign_state.reason, Some(UnprovenReason::Copied));
    assert_eq!(first.halt, None);

    // Some rounds in which each of the two has slots.
    let until = peer.status().unwrap().round.unwrap().0 + 5;
    let mut end = None;
    wait_for("some rounds", || {
        if end.is_none() {
            end = clone.has_ended();
            let forged = clone.status().map_or(0, |status| status.duties.forged);
            assert_eq!(forged, 0, "{}", clone.log());
        }
        let round = peer.status().and_then(|status| status.round);
        round.filter(|round| round.0 >= until)
    });
    // The copy may have noticed the original and exited. The original must keep running, since it
    // was proven first.
    assert!(end.is_none_or(|end| end.code() == Some(76)), "{end:?}: {}", clone.log());
    let signed = SignStateFile::look(&sign_dir(&clone)).unwrap().state;
    assert_ne!(signed.protection, ProtectionState::Proven);
    let mut blocks = BTreeMap::new();
    for block in peer.recent().into_iter().chain(node.recent()) {
        let place = (block.forger, block.round, block.slot);
        let other = *blocks.entry(place).or_insert(block.point);
        assert_eq!(other, block.point, "two blocks of {place:?}");
    }
    let node = node.wait("another block of its own", |status| status.duties.forged > 1);
    assert!(node.sign_state.proven && node.refused_signature == 0);
}

#[test]
fn node_that_sees_its_key_used_elsewhere_exits_with_76() {
    let dir = Folder::new();
    let (sample, [mut node, mut peer]) = founders(dir.path());
    mark_unproven(&node, &sample, UnprovenReason::Older);
    node.start();
    peer.start();
    let first = node.wait("its peer", |status| status.peers.dial_list > 0);
    assert_eq!(first.sign_state.reason, Some(UnprovenReason::Older));
    // The other node with this key: its heartbeats come by way of the peer.
    let mut sent = None;
    let end = wait_for("its end", || {
        let round = peer.status().and_then(|status| status.round);
        if let Some(round) = round.filter(|round| sent != Some(*round)) {
            sent = Some(round);
            peer.submit(&[sample.heartbeat(0, round.0)]);
        }
        node.has_ended()
    });
    assert_eq!(end.code(), Some(76), "{}", node.log());
    assert!(node.log().contains("somebody else signs with"), "{}", node.log());
    let state = SignStateFile::look(&sign_dir(&node)).unwrap().state;
    assert_eq!(state.protection, ProtectionState::Unproven(UnprovenReason::Elsewhere));
    peer.wait("that it goes on", |status| status.duties.forged > 0);
    // Started by hand, it signs nothing, and says why.
    node.end();
    node.start();
    let again = node.wait("its reason", |status| status.sign_state.reason.is_some());
    assert_eq!(again.sign_state.reason, Some(UnprovenReason::Elsewhere));
    assert_eq!(again.duties.forged, 0);
    node.signal(Signal::TERM);
}
