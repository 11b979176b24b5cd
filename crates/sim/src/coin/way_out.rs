//! What a keeper does who has read `docs/maintainer/restart.md`: runs `network restart` when a node
//! advises it, and does what the command says. The keeper knows nothing else, apart from what
//! anybody can see by asking other nodes for their status.

use std::cmp::Reverse;

use hypernode_core::node::{Consent, RestartRefusal};
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::network::trust_list::{ListRefusal, RestartRisk};

use super::commands::{ALONE, Call, FORCE, PLAIN, Refusal, Signed, node_of, running_hosts, says};
use crate::honest_network::{adopted_seal_index, round_ms};
use crate::world::World;

/// "Wait a round; if they still do not agree, add --force." The keeper waits so many.
const ROUNDS_BEFORE_FORCE: u64 = 3;
/// For so long the keeper hopes that a member comes back, which is longer than any power cut.
const ROUNDS_OF_HOPE: u64 = 15;

/// What the command has signed, and how it was called.
pub(super) struct Remedy {
    pub host: usize,
    pub consent: Consent,
    pub signed: Signed,
}

/// What a refusal tells the keeper to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Advice {
    /// Do nothing for now.
    Wait,
    /// Run the command beside another member.
    UseAnotherNode,
    /// Run the command beside another member, or add `--may-halt` if no other chain can go on.
    AvoidThief,
    /// Wait for a block. If none comes, run the command beside a member on another chain.
    AwaitBlock,
    /// Run it beside a member with more seals, or give those up with `--force`.
    KeepOrUndoSeals,
    /// Add `--force` if nothing is sealed elsewhere.
    CheckElsewhere,
    /// Add `--force` if the voters still do not agree later.
    ForceLater,
    /// Wait for a peer, or use another node. If that does not help, add `--alone`.
    FindCompany,
}

/// A keeper's memory between two calls of the command.
pub(super) struct WayOut {
    /// The node beside which the keeper works. It stays the same as long as the command allows.
    pub home: usize,
    /// Since when the command has said that the voters could seal by themselves.
    voters_present_since: Option<u64>,
    /// Since when only a member that is away could help.
    hopes_since: Option<u64>,
}

impl Remedy {
    pub(super) fn command(&self) -> &'static str {
        match self.consent {
            PLAIN => "network restart",
            ALONE => "network restart --alone",
            FORCE => "network restart --force",
            _ => "network restart --may-halt",
        }
    }
}

impl WayOut {
    pub(super) fn new(home: usize) -> WayOut {
        WayOut { home, voters_present_since: None, hopes_since: None }
    }

    /// Runs the command if a node advises that, until it signs something or says to wait.
    pub(super) fn find(&mut self, world: &mut World, keys: &[SecretKey]) -> Option<Remedy> {
        if !advises_restart(world) {
            *self = WayOut::new(self.home);
            return None;
        }

        let mut hosts = Vec::from_iter(running_members(world));
        // Only the nodes that follow the older of two rival lists may know of the other.
        hosts.sort_by_key(|host| (!knows_rival(world, *host), *host != self.home, *host));
        let mut thiefs_follower = None;
        let mut has_other_chain = false;
        for host in hosts {
            match self.try_beside(world, host, keys) {
                Ok(remedy) => return Some(remedy),
                Err(Advice::KeepOrUndoSeals) => return self.choose_chain(world, host, keys),
                Err(Advice::UseAnotherNode | Advice::FindCompany) => has_other_chain = true,
                Err(Advice::AvoidThief) => thiefs_follower = thiefs_follower.or(Some(host)),
                Err(Advice::AwaitBlock) if self.has_lost_hope(world) => {}
                Err(
                    Advice::Wait | Advice::AwaitBlock | Advice::CheckElsewhere | Advice::ForceLater,
                ) => return None,
            }
        }

        if has_other_chain {
            return None;
        }
        let host = thiefs_follower?;
        if !are_all_running(world) && !self.has_lost_hope(world) {
            return None;
        }
        self.call(world, Call::new(host, keys, Consent { may_halt: true, ..ALONE })).ok()
    }

    fn has_lost_hope(&mut self, world: &World) -> bool {
        let since = *self.hopes_since.get_or_insert(world.now);
        world.now >= since + ROUNDS_OF_HOPE * round_ms(world)
    }

    /// Keeps the chain with the most seals that the command accepts.
    fn choose_chain(
        &mut self,
        world: &mut World,
        own: usize,
        keys: &[SecretKey],
    ) -> Option<Remedy> {
        let mut others = Vec::from_iter(running_members(world).filter(|host| *host != own));
        others.sort_by_key(|host| Reverse(adopted_seal_index(world, *host)));
        others.retain(|host| adopted_seal_index(world, *host) != adopted_seal_index(world, own));

        for host in others {
            match self.try_beside(world, host, keys) {
                Ok(remedy) => return Some(remedy),
                Err(Advice::AwaitBlock) if self.has_lost_hope(world) => {}
                // A node that is a list ahead of the rivals sees no reason to sign another.
                Err(Advice::Wait) if knows_rival(world, own) && !knows_rival(world, host) => {}
                Err(
                    Advice::Wait | Advice::AwaitBlock | Advice::CheckElsewhere | Advice::ForceLater,
                ) => return None,
                Err(
                    Advice::UseAnotherNode
                    | Advice::AvoidThief
                    | Advice::KeepOrUndoSeals
                    | Advice::FindCompany,
                ) => {}
            }
        }
        self.call(world, Call::new(own, keys, FORCE)).ok()
    }

    /// Runs the command beside one node, and once more with `--force` if it allows that.
    fn try_beside(
        &mut self,
        world: &mut World,
        host: usize,
        keys: &[SecretKey],
    ) -> Result<Remedy, Advice> {
        let advice = match self.call(world, Call::new(host, keys, PLAIN)) {
            Ok(remedy) => return Ok(remedy),
            Err(advice) => advice,
        };
        if advice == Advice::FindCompany {
            let is_last = running_members(world).all(|other| other == host);
            if is_last || self.has_lost_hope(world) {
                return self.call(world, Call::new(host, keys, ALONE));
            }
        }

        let may_force = match advice {
            Advice::CheckElsewhere => {
                let own = adopted_seal_index(world, host);
                running_hosts(world).all(|other| adopted_seal_index(world, other) <= own)
            }
            Advice::ForceLater => {
                let since = *self.voters_present_since.get_or_insert(world.now);
                world.now >= since + ROUNDS_BEFORE_FORCE * round_ms(world)
            }
            Advice::Wait
            | Advice::UseAnotherNode
            | Advice::AvoidThief
            | Advice::AwaitBlock
            | Advice::FindCompany
            | Advice::KeepOrUndoSeals => false,
        };
        if may_force { self.call(world, Call::new(host, keys, FORCE)) } else { Err(advice) }
    }

    fn call(&mut self, world: &mut World, call: Call) -> Result<Remedy, Advice> {
        let signed = call.restart(world, None).map_err(Advice::of)?;
        *self = WayOut::new(call.host);
        Ok(Remedy { host: call.host, consent: call.consent, signed })
    }
}

impl Advice {
    fn of(refusal: Refusal) -> Advice {
        match refusal {
            Refusal::Restart(RestartRefusal::UndoesSeals(_))
            | Refusal::List(ListRefusal::UndoesSeals(_)) => Advice::KeepOrUndoSeals,
            Refusal::Restart(RestartRefusal::CannotVote) | Refusal::OtherKeys => {
                Advice::UseAnotherNode
            }
            Refusal::List(ListRefusal::AddsRestart(_, RestartRisk::ReplacedKeys)) => {
                Advice::AvoidThief
            }
            Refusal::List(ListRefusal::Alone | ListRefusal::UnknownList) => Advice::FindCompany,
            Refusal::Restart(RestartRefusal::MayBeCutOff) => Advice::CheckElsewhere,
            Refusal::Restart(RestartRefusal::VotersPresent) => Advice::ForceLater,
            Refusal::Restart(RestartRefusal::NoBlock) => Advice::AwaitBlock,
            Refusal::Restart(_) | Refusal::List(_) => Advice::Wait,
        }
    }
}

/// Whether any member advises the keepers to run their command.
pub(super) fn advises_restart(world: &World) -> bool {
    running_members(world).any(|host| says(world, host, "hypernode network restart"))
}

fn knows_rival(world: &World, host: usize) -> bool {
    node_of(world, host).rival_list().is_some()
}

fn running_members(world: &World) -> impl Iterator<Item = usize> {
    running_hosts(world).filter(|host| world.status(*host).is_some_and(|status| status.masternode))
}

/// Whether no member that is only away for a while could still turn up.
fn are_all_running(world: &World) -> bool {
    running_hosts(world).count() == world.honest_hosts().count()
}
