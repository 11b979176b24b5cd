//! Stray restarts: restarts that nobody needs. A hasty keeper or a thief sends one beside a node
//! that is cut off, while the other nodes may go on sealing.

use hypernode_core::types::hash::Hash;
use hypernode_core::types::key::SecretKey;

use super::commands::{Call, FORCE, Signed, first_keys};
use super::keepers::Keepers;
use super::log::Log;
use crate::world::World;

/// Who sends a stray restart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Author {
    /// A keeper who takes the dead line of one node for a standstill.
    HastyKeeper,
    /// Somebody who has the keys that the keepers have replaced.
    Thief,
}

/// The stray restarts of a run.
#[derive(Default)]
pub(super) struct Strays {
    /// The hosts beside which somebody tries to send one.
    attempts: Vec<(usize, Author)>,
    /// The ids of the restarts that replaced keys have signed.
    stolen: Vec<Hash>,
}

impl Strays {
    pub(super) fn begin_attempt(&mut self, host: usize, author: Author) {
        self.attempts.push((host, author));
    }

    pub(super) fn end_attempt(&mut self, host: usize) {
        self.attempts.retain(|(other, _)| *other != host);
    }

    pub(super) fn act(&mut self, world: &mut World, keepers: &Keepers, log: &mut Log) {
        for (host, author) in self.attempts.clone() {
            let keys = match author {
                Author::HastyKeeper => keepers.keys().to_vec(),
                Author::Thief if keepers.have_new_keys() => first_keys(),
                Author::Thief => continue,
            };
            let is_sent = self.send(world, host, author, &keys, log);
            if is_sent {
                self.end_attempt(host);
            }
        }
    }

    /// Forces a restart beside a host, and returns whether its node has taken it. A thief makes that
    /// node the only voter.
    pub(super) fn send(
        &mut self,
        world: &mut World,
        host: usize,
        author: Author,
        keys: &[SecretKey],
        log: &mut Log,
    ) -> bool {
        if world.hosts[host].node().is_none() {
            return false;
        }

        let others =
            (0..world.participants.nodes).filter(|other| author == Author::Thief && *other != host);
        let without = Vec::from_iter(others.map(|other| world.participants.address(other)));
        let call = Call { without: &without, ..Call::new(host, keys, FORCE) };
        let Ok(signed) = call.restart(world, None) else { return false };
        let Signed::Restart(restart) = &signed else { return false };

        if author == Author::Thief {
            self.stolen.push(restart.checkpoint.id());
        }
        log.count(if author == Author::Thief { "stolen_restarts" } else { "hasty_restarts" });
        log.tell(world.now, format!("{author:?} at host {host} sends {signed}"));
        signed.send(world, host);
        true
    }

    /// Forgets the stolen restarts that this list names. Keepers who sign it with new keys have
    /// accepted those restarts as their own.
    #[cfg(feature = "scenarios")]
    pub(super) fn note_new_keys_have_signed(&mut self, signed: &Signed) {
        if let Signed::List(signed) = signed {
            self.stolen.retain(|id| !signed.list.restarts.contains(id));
        }
    }

    /// Checks that the chain of no honest host rests on a restart by replaced keys.
    pub(super) fn check_thief_has_lost(&self, world: &mut World) {
        for host in Vec::from_iter(world.honest_hosts()) {
            let Some(newest) = world.checks.seals.newest_adopted(host) else { continue };
            let seals = world.checks.oracle.round_seals(&newest.id());
            if seals.iter().any(|seal| self.stolen.contains(&seal.checkpoint.id())) {
                world.checks.blame(
                    world.now,
                    host,
                    "follows a restart by replaced keys in the end",
                );
            }
        }
    }
}
