//! The part of the node that follows the restart keys: trust lists, and restarts
//! (`docs/protocol.md` §2). Both change the network that the other parts see.

use std::rc::Rc;

use super::{Node, Setup};
use crate::coin::restarts::Restarts;
use crate::coin::trust_lists::TrustLists;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::tables::DbView;
use crate::p2p::peers::{Peer, Peers};
use crate::report::facts::TrustFacts;
use crate::types::clock::{Now, SealIndex};
use crate::types::host_port::HostPort;
use crate::types::message::restart::{Restart, RestartMessage};
use crate::types::message::trust::{TrustMessage, TrustSummary};
use crate::types::network::rival_changes::RivalChanges;
use crate::types::network::trust_list::{SignedList, TrustList};
use crate::types::network::{Network, Source};

/// Owns what the restart keys have signed.
pub(super) struct Trust {
    lists: TrustLists,
    restarts: Restarts,
    /// Whether the chain has yet to hear which restarts the list in force has voided.
    is_list_new: bool,
    /// The hosts of the configuration and of the network file. A list only adds to them, since
    /// they may be newer than it.
    own_entry_points: Vec<HostPort>,
}

impl Trust {
    pub(super) fn open(setup: &Setup, db: &dyn DbView) -> Trust {
        let lists = TrustLists::open(setup.network.clone(), db);
        Trust {
            restarts: Restarts::open(&lists, db),
            lists,
            is_list_new: true,
            own_entry_points: [&setup.entry_points[..], &setup.network.peers].concat(),
        }
    }

    /// The network with the newest list in force, and with the checkpoints of the restarts.
    pub(super) fn network(&self) -> &Rc<Network> {
        self.restarts.network()
    }

    pub(super) fn restarts(&self) -> &Restarts {
        &self.restarts
    }

    pub(super) fn has_rival_list(&self) -> bool {
        self.lists.rival().is_some()
    }

    pub(super) fn on_seal_adopted(&mut self, ctx: &mut EventContext, index: SealIndex) {
        self.restarts.on_seal_adopted(&mut ctx.db, index);
    }

    pub(super) fn entry_points(&self) -> Vec<HostPort> {
        let listed =
            self.network().peers.iter().filter(|host| !self.own_entry_points.contains(host));
        self.own_entry_points.iter().chain(listed).cloned().collect()
    }

    pub(super) fn greet(&self, ctx: &mut EventContext, peer: &Peer) {
        self.lists.greet(ctx, peer);
        self.restarts.greet(ctx, peer);
    }

    pub(super) fn add_restart(&mut self, ctx: &mut EventContext, peers: &Peers, restart: &Restart) {
        self.restarts.add(ctx, peers, &self.lists, restart);
    }

    pub(super) fn add_list(&mut self, ctx: &mut EventContext, peers: &Peers, list: SignedList) {
        self.lists.add(ctx, peers, list);
        self.is_list_new |= self.restarts.follow(ctx, peers, &self.lists);
    }

    pub(super) fn on_restart_message(
        &mut self,
        ctx: &mut EventContext,
        peers: &mut Peers,
        from: PeerId,
        message: &RestartMessage,
    ) {
        self.restarts.on_message(ctx, peers, &self.lists, from, message);
    }

    pub(super) fn on_trust_message(
        &mut self,
        ctx: &mut EventContext,
        peers: &mut Peers,
        from: PeerId,
        message: &TrustMessage,
    ) {
        self.lists.on_message(ctx, peers, from, message.clone());
        self.is_list_new |= self.restarts.follow(ctx, peers, &self.lists);
    }
}

impl Node {
    /// Another signed list with the number of the node's own, if a peer has shown one.
    pub fn rival_list(&self) -> Option<&TrustList> {
        self.trust.lists.rival()
    }

    /// What the next list must take over from such lists.
    pub fn rival_changes(&self) -> &RivalChanges {
        self.trust.lists.rival_changes()
    }

    /// The lists that the node holds, sorted by number.
    pub fn stored_lists(&self) -> impl Iterator<Item = &SignedList> {
        self.trust.lists.stored()
    }

    /// Hosts at which the node could find its network again: first those that it has dialled itself,
    /// since their ports are open.
    pub fn recent_hosts(&self) -> impl Iterator<Item = HostPort> {
        let dialled = self.replica.member_peers().filter(|peer| peer.dialled);
        dialled.filter_map(Peer::direct_endpoint).map(HostPort::Ip).chain(self.other_hosts())
    }

    /// The network, with the trust list and the checkpoints of the restarts that this node follows.
    pub fn network(&self) -> &Rc<Network> {
        &self.replica.network
    }

    /// Hands a new list or restart to the parts that it concerns, or halts if two restarts
    /// contradict each other.
    pub(super) fn follow_trust(&mut self, ctx: &mut EventContext) {
        let Node { trust, replica, storage, members, .. } = self;
        let mut has_dropped = false;
        if trust.is_list_new {
            trust.is_list_new = false;
            for voided in trust.restarts.all().filter(|restart| restart.is_dropped()) {
                let peers = &mut replica.peers;
                has_dropped |= replica.blocks.drop_restart(ctx, peers, &voided.checkpoint);
            }
        }
        if let Some(checkpoints) = trust.restarts.contradiction() {
            replica.blocks.halt_on_two_restarts(ctx, checkpoints);
        }
        let contested = trust.restarts.first_followed_void();
        replica.blocks.set_contested_index(contested.map(|checkpoint| checkpoint.index));

        let network = trust.network();
        if Rc::ptr_eq(network, &replica.network) && !has_dropped {
            return;
        }
        if network.checkpoints != replica.network.checkpoints || has_dropped {
            let is_reloaded = replica.blocks.set_network(ctx, network, &replica.verifier);
            if !is_reloaded {
                return;
            }
            storage.set_network(network);
        }
        replica.network = network.clone();
        replica.peers.set_entry_points(trust.entry_points());
        members.registry.follow_listed_readers(replica, ctx.now.mono);
    }

    pub(super) fn trust_facts(&self, now: Now) -> TrustFacts {
        let Node { trust, replica, .. } = self;
        let network = self.network();
        let key = self.public_key();
        if network.source != Source::Ledger {
            return TrustFacts::default();
        }

        let ours = TrustSummary::of(network);
        let theirs = replica.member_peers().filter_map(|peer| peer.trust);
        let differing =
            theirs.filter(|summary| summary.number >= ours.number && *summary != ours).count();
        let is_reader = network.is_reader(&key);
        let is_maintainer =
            is_reader || network.founders.iter().any(|founder| founder.public_key == key);

        TrustFacts {
            number: ours.number,
            division: self.division(now),
            has_rival: trust.has_rival_list(),
            has_restart_keys: !network.restart_keys().is_empty(),
            is_reader,
            is_outnumbered: 2 * differing > replica.member_peers().count(),
            maintains_older_form: is_maintainer && !network.begins_with_todays_rules(),
        }
    }
}
