//! The commands `network restart` and `network trust`, run beside a simulated node. They call the
//! functions of the node that the real commands reach through their routes.

use std::fmt;

use hypernode_core::contract::event::{Input, Request};
use hypernode_core::node::{Consent, Node, RestartRefusal, Standstill};
use hypernode_core::types::address::Address;
use hypernode_core::types::key::{PublicKey, SecretKey};
use hypernode_core::types::message::restart::Restart;
use hypernode_core::types::network::trust_list::{ListRefusal, SignedList, TrustList};

use crate::participants::restart_keys;
use crate::world::World;

/// `network restart` without options, with `--alone`, and with `--force`.
pub(crate) const PLAIN: Consent = Consent { is_reunion: true, ..TRUST };
pub(crate) const ALONE: Consent = Consent { may_be_alone: true, ..PLAIN };
pub(crate) const FORCE: Consent = Consent { may_undo_seals: true, may_leave_rival: true, ..ALONE };
/// `network trust` without options, and with `--alone`.
pub(crate) const TRUST: Consent = Consent {
    is_reunion: false,
    may_undo_seals: false,
    may_halt: false,
    may_be_alone: false,
    may_leave_rival: false,
};
#[cfg(feature = "scenarios")]
pub(crate) const TRUST_ALONE: Consent = Consent { may_be_alone: true, ..TRUST };
/// `network restart --force --may-halt`, which repeats a list that a halted node has missed.
pub(crate) const REPEAT: Consent = Consent { may_halt: true, ..FORCE };

/// What the keys have signed.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Signed {
    Restart(Box<Restart>),
    List(SignedList),
}

/// Why a command has signed nothing.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Refusal {
    Restart(RestartRefusal),
    List(ListRefusal),
    /// The node trusts other keys than those that were given.
    OtherKeys,
}

/// One call of a command beside a running node.
pub(crate) struct Call<'a> {
    pub host: usize,
    pub keys: &'a [SecretKey],
    pub consent: Consent,
    /// The members that a restart leaves out.
    pub without: &'a [Address],
}

/// Two of the first three restart keys. A thief may get them once they are replaced.
pub(crate) fn first_keys() -> Vec<SecretKey> {
    restart_keys()[1..].to_vec()
}

/// The two keys that replace [`first_keys`].
pub(crate) fn later_keys() -> Vec<SecretKey> {
    [4, 5].map(|byte| SecretKey::from_seed([byte; 32])).to_vec()
}

/// Changes a list so that it has these keys in place of [`first_keys`].
pub(crate) fn replace_keys(list: &mut TrustList, new: &[SecretKey]) {
    list.restart_keys.truncate(1);
    list.restart_keys.extend(new.iter().map(SecretKey::public));
}

impl<'a> Call<'a> {
    pub(crate) fn new(host: usize, keys: &'a [SecretKey], consent: Consent) -> Call<'a> {
        Call { host, keys, consent, without: &[] }
    }

    /// `network restart`, up to the moment before it sends. `given` is the file of another keeper.
    pub(crate) fn restart(
        &self,
        world: &mut World,
        given: Option<&Signed>,
    ) -> Result<Signed, Refusal> {
        let given = match given {
            Some(Signed::List(signed)) => return self.sign_list(world, signed.list.clone()),
            Some(Signed::Restart(restart)) => Some(&**restart),
            None => None,
        };

        let node = node_of(world, self.host);
        let machine = &world.hosts[self.host];
        let now = machine.clock.now(world.now);
        let is_forced = self.consent.may_undo_seals;
        let examined = Standstill::find(node, self.without, is_forced, now)
            .and_then(|standstill| standstill.examine(given, &machine.disk));

        match examined {
            Ok(mut restart) => {
                for key in self.keys_among(node.network().restart_keys()) {
                    restart.sign(key, node.network());
                }
                if restart.missing_signatures(node.network()) != 0 {
                    return Err(Refusal::OtherKeys);
                }
                Ok(Signed::Restart(Box::new(restart)))
            }
            Err(RestartRefusal::NeedsList) if given.is_none() => self.trust(world, |_| {}),
            Err(refusal) => {
                if refusal == RestartRefusal::NoBlock {
                    world.request_blocking(self.host, Request::ForgeAlone);
                }
                Err(Refusal::Restart(refusal))
            }
        }
    }

    /// `network trust` with a change, up to the moment before it sends.
    pub(crate) fn trust(
        &self,
        world: &World,
        change: impl FnOnce(&mut TrustList),
    ) -> Result<Signed, Refusal> {
        let now = world.hosts[self.host].clock.now(world.now);
        let node = node_of(world, self.host);
        let mut list = node.next_list(now);
        node.rival_changes().apply_to(&mut list, self.consent.may_leave_rival);
        change(&mut list);
        self.sign_list(world, list)
    }

    /// Whether the node takes a file with a list that has all its signatures.
    pub(crate) fn check_repeat(&self, world: &World, list: &SignedList) -> Result<(), Refusal> {
        let now = world.hosts[self.host].clock.now(world.now);
        node_of(world, self.host).check_list(list, self.consent, now).map_err(Refusal::List)
    }

    fn sign_list(&self, world: &World, list: TrustList) -> Result<Signed, Refusal> {
        let node = node_of(world, self.host);
        let now = world.hosts[self.host].clock.now(world.now);
        let mut signed = SignedList { list, signatures: Default::default() };
        node.check_list(&signed, self.consent, now).map_err(Refusal::List)?;

        let rivals = node.rival_list().map_or(&[][..], |rival| &rival.restart_keys);
        let asked = [node.network().restart_keys(), &signed.list.restart_keys, rivals].concat();
        for key in self.keys_among(&asked) {
            signed.sign(key, node.network());
        }
        if !signed.is_signed_for(node.network()) {
            return Err(Refusal::OtherKeys);
        }
        Ok(Signed::List(signed))
    }

    /// The commands take only the keys that they ask for.
    fn keys_among(&self, asked: &[PublicKey]) -> impl Iterator<Item = &SecretKey> {
        self.keys.iter().filter(|key| asked.contains(&key.public()))
    }
}

impl Signed {
    /// Hands this to a node, which spreads it.
    pub(crate) fn send(&self, world: &mut World, host: usize) {
        let input = match self {
            Signed::List(signed) => Input::TrustList(Box::new(signed.clone())),
            Signed::Restart(restart) => {
                let expected = world.checks.oracle.add_listed_checkpoint(&restart.to_listed());
                if expected != Some(restart.checkpoint) {
                    world.checks.blame(world.now, host, "has drafted a restart with a wrong state");
                }
                Input::Restart(restart.clone())
            }
        };
        world.deliver(host, input, 0);
    }
}

impl fmt::Display for Signed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Signed::Restart(restart) => {
                let checkpoint = restart.checkpoint;
                let voters = restart.voters.len();
                let id = checkpoint.id().short();
                write!(f, "restart {id} for seal {}, with {voters} voters", checkpoint.index)
            }
            Signed::List(SignedList { list, .. }) => {
                let named = Vec::from_iter(list.restarts.iter().map(|restart| restart.short()));
                write!(f, "list {}, which names the restarts [{}]", list.number, named.join(" "))
            }
        }
    }
}

/// The honest hosts whose nodes run, halted or not.
pub(super) fn running_hosts(world: &World) -> impl Iterator<Item = usize> {
    world.honest_hosts().filter(|host| world.hosts[*host].node().is_some())
}

pub(super) fn node_of(world: &World, host: usize) -> &Node {
    world.hosts[host].node().expect("the caller has chosen a running node")
}

/// Whether the status of a host has a reason with these words in its code or its text.
pub(super) fn says(world: &World, host: usize, words: &str) -> bool {
    let mut reasons = world.verdict(host).into_iter().flat_map(|verdict| verdict.reasons);
    reasons.any(|reason| reason.code == words || reason.text.contains(words))
}
