//! What the core knows about who is out, corrected by the verdicts about lines and power.

use std::collections::BTreeSet;

use crate::homes::line::{HomeLine, VerdictKind, Verdicts};
use crate::homes::outages::{History, Outage};
use crate::node::{MemberConnectivity, Node};
use crate::types::address::Address;
use crate::types::checkpoint::Registered;
use crate::types::clock::Now;
use crate::types::key::PublicKey;

/// A node together with its verdicts about lines and power. All code that shows outages or presence
/// gets them from here.
pub struct OutageView<'a> {
    node: &'a Node,
    line: &'a HomeLine,
    /// Everybody with verdicts. Our own key is given as `None`.
    keys: Vec<(Address, Option<&'a PublicKey>)>,
}

impl<'a> OutageView<'a> {
    /// Combines a node with the verdicts of its board.
    pub fn new(node: &'a Node, line: &'a HomeLine) -> OutageView<'a> {
        let network = node.names().network;
        let others = line.verdicts.members().map(|key| (network.address_of(key), Some(key)));
        OutageView { node, line, keys: others.chain([(node.address(), None)]).collect() }
    }

    /// When each of these members was online and offline.
    pub fn histories(
        &self,
        now: Now,
        members: impl Iterator<Item = &'a Registered>,
    ) -> impl Iterator<Item = (&'a Registered, History)> {
        let verdicts = &self.line.verdicts;
        self.node.outages(now, members).map(move |(member, mut history)| {
            Verdicts::blame_other_side(&mut history, &|address| {
                self.key_of(address).map_or(&[], |key| verdicts.said_by(key))
            });
            if let Some(key) = self.key_of(&member.address) {
                verdicts.correct(&mut history, key);
            }
            (member, history)
        })
    }

    /// The verdict about one of a member's outages, if there is one.
    pub fn explain(&self, member: &Address, outage: &Outage) -> Option<VerdictKind> {
        self.line.verdicts.explain(self.key_of(member)?, outage)
    }

    /// How the members are reached. While we hear nobody, a silent member is unknown until it has
    /// said goodbye, or our own line is no longer in doubt.
    pub fn connectivity(&self, now: Now) -> MemberConnectivity {
        let mut reach = self.node.member_connectivity_at(now);
        if !self.line.is_isolated() {
            return reach;
        }

        let mut away: BTreeSet<String> = self.unreachable_names().into_iter().collect();
        for member in &self.node.sealed_state().heard {
            let missing = self.node.presence().missing(&member.public_key);
            if missing.is_some_and(|missing| missing.is_leaving) {
                away.insert(self.name_of(&member.public_key));
            }
        }

        let is_line_in_doubt = !self.line.is_settled(now.mono) && !self.line.are_members_at_home();
        if is_line_in_doubt {
            let listed: BTreeSet<String> = reach.unknown.iter().cloned().collect();
            let silent = reach.silent.iter().filter(|name| !listed.contains(*name));
            reach.unknown.extend(silent.cloned());
        }
        reach.unknown.retain(|name| !away.contains(name));
        reach
    }

    /// The members that do not answer although our line works.
    pub fn unreachable_names(&self) -> Vec<String> {
        self.line.verdicts.unreachable().map(|key| self.name_of(key)).collect()
    }

    /// A member's name, or else its address.
    pub fn name_of(&self, key: &PublicKey) -> String {
        self.node.replica.display_name(key)
    }

    /// The key under which the verdicts list a member. `None` if they do not list it, and
    /// `Some(None)` for this node.
    fn key_of(&self, member: &Address) -> Option<Option<&'a PublicKey>> {
        self.keys.iter().find(|(address, _)| address == member).map(|(_, key)| *key)
    }
}
