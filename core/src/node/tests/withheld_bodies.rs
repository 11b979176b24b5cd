//! After an outage hostile jurors have many unused slots. With them they can promise a heavier
//! chain again and again, and never deliver its bodies. Nothing that a node has to do may wait for
//! that chain.

use std::rc::Rc;

use super::{SLOT_MS, World, network};
use crate::blocks::chain::HeaderVerdict;
use crate::contract::tables::Overlay;
use crate::fixture::{self, ChainBuilder};
use crate::types::sign::ProtectionState;

const OUTAGE_MS: u64 = 600 * SLOT_MS;
/// How many headers the attacker starts with. They outweigh all that the honest nodes forge during
/// the attack.
const HEAD_START: usize = 200;
const ATTACK_SECONDS: usize = 90;

/// Two members of three come back after an outage. Node 0 has a sign state of this kind, and gets a
/// new header every second. For brevity the headers fill all old slots, each signed with the key of
/// its juror.
fn attacked(protection: ProtectionState) -> World {
    let mut world = World::of(network(3), 2);
    world.now_ms += OUTAGE_MS;
    world.disks[0].signed.protection = protection;
    world.nodes = vec![world.open(0), world.open(1)];
    let builder = ChainBuilder::new(world.network.clone());
    let blocks =
        builder.line(world.nodes[0].replica.chain().tip(), 0, 1, HEAD_START + ATTACK_SECONDS);
    let mut until_ms = OUTAGE_MS;
    for (index, block) in blocks.into_iter().enumerate() {
        let (now, db) = (world.now(), Overlay::new(&world.disks[0]));
        let verdict = world.nodes[0].replica.blocks.chain_mut().add_header(
            now,
            Rc::new(block.header),
            false,
            &db,
        );
        assert_eq!(verdict, HeaderVerdict::Added);
        if index >= HEAD_START {
            until_ms += 1_000;
            world.run_until(until_ms);
            assert!(
                world.nodes[0].replica.chain().expects_bodies(world.now().mono),
                "the attack has a gap"
            );
        }
    }
    world
}

#[test]
fn listening_ends_although_bodies_are_withheld() {
    for protection in [ProtectionState::New, ProtectionState::Waiting] {
        let signed = attacked(protection).disks[0].signed;
        assert_eq!(signed.protection, ProtectionState::Proven, "{protection:?}");
        assert!(signed.block.is_some(), "it forges");
    }
}

#[test]
fn absent_member_is_noticed_although_bodies_are_withheld() {
    let world = attacked(ProtectionState::Proven);
    let is_away = |number| world.nodes[0].presence().away(&fixture::key(number).public()).is_some();
    assert!(!is_away(2), "node 1 runs with this key");
    assert!(is_away(3), "no node runs with this key");
}
