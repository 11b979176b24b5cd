//! `network restart` and `network trust` beside a simulated node. They call what the routes of these
//! commands call, and check that a command which passes does not halt the network.

use hypernode_core::contract::event::Request;
use hypernode_core::contract::event::step::Input;
use hypernode_core::internal::trust::{
    ListRefusal, Objection, SignedList, Standstill, TrustList, check_list, list_input,
};
use hypernode_core::node::RestartRefusal;
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::extension::restart::Restart;

use crate::honest_network::seal_of;
use crate::participants::restart_keys;
use crate::world::World;

/// Has a running node check a restart or draft one, and adds the signature of a keeper.
pub(crate) fn sign_restart(
    world: &mut World,
    (host, keeper): (usize, usize),
    given: Option<&Restart>,
    is_forced: bool,
) -> Result<Restart, Objection> {
    let machine = &world.hosts[host];
    let node = machine.node().expect("the caller has chosen a running node");
    let standstill = Standstill::find(node, &[], is_forced, machine.clock.now(world.now))?;
    let mut examined = standstill.examine(given, &machine.disk);
    if let Ok(restart) = &mut examined {
        restart.sign(&restart_keys()[keeper], node.network());
    } else if examined == Err(RestartRefusal::NoBlock.into()) {
        world.request_blocking(host, Request::ForgeAlone);
    }
    examined
}

/// Hands a restart with all its signatures to a node.
pub(crate) fn send_restart(world: &mut World, host: usize, restart: &Restart) {
    if world.checks.oracle.add_listed_checkpoint(&restart.to_listed()) != Some(restart.checkpoint) {
        world.checks.blame(world.now, host, "has drafted a restart with a wrong state");
    }
    check_few_would_halt(world, host, &restart.checkpoint, "a restart");
    // The manual says that a node halts if it seals while the restart is on its way.
    world.checks.hosts_allowed_to_halt.extend(0..world.hosts.len());
    world.deliver(host, Input::Restart(Box::new(restart.clone())), 0);
}

/// The next list of a running node with a change, signed by two of the three keepers.
pub(crate) fn sign_list(
    world: &World,
    host: usize,
    change: impl FnOnce(&mut TrustList),
) -> SignedList {
    let network = world.hosts[host].node().expect("the caller has chosen a running node").network();
    let mut signed = SignedList { list: TrustList::after(network), signatures: Default::default() };
    change(&mut signed.list);
    restart_keys()[1..].iter().for_each(|key| signed.sign(key, network));
    signed
}

/// Has a running node check a list, and then send it.
pub(crate) fn send_list(
    world: &mut World,
    host: usize,
    signed: &SignedList,
    may_halt: bool,
) -> Result<(), ListRefusal> {
    let machine = &world.hosts[host];
    let node = machine.node().expect("the caller has chosen a running node");
    check_list(node, signed, may_halt, machine.clock.now(world.now))?;
    for id in &signed.list.restarts {
        if let Some(restart) = world.checks.oracle.seal_by_id(id).map(|it| it.checkpoint) {
            check_few_would_halt(world, host, &restart, "a list that names a restart");
        }
    }
    world.deliver(host, list_input(signed.clone()), 0);
    Ok(())
}

/// The running honest hosts that have another seal in the place of a restart.
pub(super) fn hosts_sealed_against(world: &World, restart: &Checkpoint) -> usize {
    let has_other =
        |host: &usize| seal_of(world, *host, restart.index).is_some_and(|it| it != *restart);
    running_hosts(world).filter(has_other).count()
}

/// The honest hosts whose nodes run and have not halted.
pub(super) fn running_hosts(world: &World) -> impl Iterator<Item = usize> {
    world
        .honest_hosts()
        .filter(|host| world.hosts[*host].node().is_some_and(|it| it.halted().is_none()))
}

/// A node cannot know of each seal that a few others have. But it must not halt most of them.
fn check_few_would_halt(world: &mut World, host: usize, restart: &Checkpoint, what: &str) {
    let (against, running) = (hosts_sealed_against(world, restart), running_hosts(world).count());
    if 2 * against > running {
        let what = format!("lets {what} be sent that halts {against} of {running} running nodes");
        world.checks.blame(world.now, host, what);
    }
}
