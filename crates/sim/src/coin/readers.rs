//! What the keepers do when too few readers answer: they look at each reader, as the maintainer's
//! screen advises, and follow `docs/operate/sign-state.md`.
//!
//! A Byzantine reader is a server on which somebody else has signed with the node's key. If such a
//! vote is in a certificate, the node finds it at each start, and stops. That outlasts the fault.

use super::commands::says;
use super::log::Log;
use crate::world::World;

/// If `host` says that too few readers answer, the keepers throw the intruder out of each reader that
/// has stopped, and run `hypernode sign-state wait` there.
pub(crate) fn let_stopped_readers_sign(world: &mut World, host: usize, log: &mut Log) {
    if !says(world, host, "too few readers answer") {
        return;
    }
    let Some(network) = world.hosts[host].node().map(|node| node.network().clone()) else { return };

    for reader in network.readers() {
        let Some(index) = world.participants.host_of(&reader.key) else { continue };
        let server = &mut world.hosts[index];
        if server.honest || server.is_unplugged || server.node().is_some() {
            continue;
        }
        server.byzantine = None;
        server.disk.signed = server.disk.signed.waiting();
        world.restart(index, 1_000);
        log.count("readers_repaired");
        log.tell(world.now, format!("sign-state wait at the reader {index}"));
    }
}
