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
/// How many headers the attacker starts with: one less than a chain may have without a seal. Each
/// is in a round of its own, so they outweigh all that the honest nodes forge during the attack.
const HEAD_START: usize = 14;
/// How many other ends it then gives that chain. The tree has room for all these tips.
const ATTACK_HEADERS: u64 = 60;
const ATTACK_INTERVAL_MS: u64 = 1_500;

/// Two members of three come back after an outage. Node 0 has a sign state of this kind, and gets a
/// new header in every slot. For brevity the headers take any old slots, each signed with the key
/// of its juror.
fn attacked(protection: ProtectionState) -> World {
    let mut world = World::of(network(3), 2);
    world.now_ms += OUTAGE_MS;
    world.disks[0].signed.protection = protection;
    world.nodes = vec![world.open(0), world.open(1)];
    let builder = ChainBuilder::new(world.network.clone());
    let mut blocks = builder.line(world.nodes[0].replica.chain().tip(), 0, 5, HEAD_START);
    let trunk = fixture::end_of(&blocks[HEAD_START - 1]);
    blocks.extend((0..ATTACK_HEADERS).flat_map(|end| builder.line(&trunk, 100 + end, 1, 1)));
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
            until_ms += ATTACK_INTERVAL_MS;
            world.run_until(until_ms);
            assert!(
                world.nodes[0].replica.chain().expects_bodies(world.now().mono),
                "the attack has a gap after header {index}"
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
