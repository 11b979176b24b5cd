//! The part of the node with which members find each other. The plan says whom we dial, the address
//! book says where, and `Reachability` says which addresses we publish for ourselves
//! (`docs/protocol.md` §18).

mod ipv6;
mod substitutes;

use std::net::Ipv4Addr;
use std::ops::Bound::{Excluded, Unbounded};

use super::replica::Replica;
use super::setup::Setup;
use super::signing::Signing;
use crate::coin::registry::inquiry::ipv4_of;
use crate::contract::discovery::Discovery;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::tables::DbView;
use crate::homes::presence::Presence;
use crate::p2p::address_book::AddressBook;
use crate::p2p::peers::{Peers, Target};
use crate::p2p::reachability::Reachability;
use crate::rules::plan::{dial_list, rank_for_dialling};
use crate::rules::registration::IpRule;
use crate::rules::sealed::SealedState;
use crate::types::address::Address;
use crate::types::checkpoint::Registered;
use crate::types::clock::{Monotonic, Now, Round};
use crate::types::hash::hash;
use crate::types::host_port::HostPort;
use crate::types::key::PublicKey;
use crate::types::message::ByeReason;
use crate::types::network::Network;
use crate::types::peer_record::AddressMessage;
use crate::types::point::SealRef;
use substitutes::Substitutes;

/// Addresses are reviewed at most this often. Address records that arrive in between are forwarded
/// together.
const ADDRESS_REVIEW_INTERVAL_MS: u64 = 1_000;
/// How long a node that has found no member tries the same addresses from the PoW ledger.
const ENTRY_POINT_DRAW_INTERVAL_MS: u64 = 15_000;
/// How long the connections of the round before stay open in a large network.
const ROTATION_MS_MAX: u64 = 3_000;
/// A node that is no member asks for the readers' records this often, and at least once a round.
const READER_RECORDS_INTERVAL_MS: u64 = 5 * 60_000;
/// A peer that asks for address records is charged this many times the size of the answer. The
/// request has three bytes, and the answer may have half a megabyte. The rate is higher than for
/// blocks, because an honest member asks only once in a round.
const ADDRESS_ANSWER_COST_FACTOR: u64 = 16;

/// Owns the addresses of the members and our own, and chooses whom to dial.
pub(super) struct Connections {
    address_book: AddressBook,
    reachability: Reachability,
    /// The anchor of the plan from which the dial list was made. `None` if the list has to be
    /// made anew.
    dial_list_anchor: Option<SealRef>,
    /// When `review_addresses` has last run.
    addresses_reviewed_at: Monotonic,
    /// Whether we have heard something about addresses since the last review.
    has_address_news: bool,
    /// When entry points were drawn from the PoW ledger. `None` while there are none.
    entry_points_drawn_at: Option<Monotonic>,
    /// How many members have a record with an IPv6 address. `None` unless we can dial only those.
    ipv6_member_count: Option<usize>,
    /// When we may next ask for the records of the readers.
    ask_for_records_at: Monotonic,
    substitutes: Substitutes,
    /// `Peers::dial_changes` when the substitutes were last reviewed.
    substitutes_reviewed_for: Option<u64>,
}

impl Connections {
    pub(super) fn open(setup: &Setup, db: &dyn DbView) -> Connections {
        Connections {
            address_book: AddressBook::open(&setup.network, db),
            reachability: Reachability::new(setup.listen, setup.public.clone()),
            dial_list_anchor: None,
            addresses_reviewed_at: Monotonic(0),
            has_address_news: true,
            entry_points_drawn_at: None,
            ipv6_member_count: None,
            ask_for_records_at: Monotonic(0),
            substitutes: Substitutes::default(),
            substitutes_reviewed_for: None,
        }
    }

    pub(super) fn address_book(&self) -> &AddressBook {
        &self.address_book
    }

    pub(super) fn reachability(&self) -> &Reachability {
        &self.reachability
    }

    /// Whether we have tried all members, and too few have an open port with room for us.
    pub(super) fn lacks_open_ports(&self) -> bool {
        self.substitutes.is_exhausted
    }

    /// When addresses or substitutes are to be reviewed. Without news, addresses can wait for the
    /// next event.
    pub(super) fn due(&self, peers: &Peers) -> Option<Monotonic> {
        let review_at = self.addresses_reviewed_at.plus(ADDRESS_REVIEW_INTERVAL_MS);
        let addresses = self.has_address_news.then_some(review_at);
        [addresses, self.substitutes_due(peers)].into_iter().flatten().min()
    }

    fn substitutes_due(&self, peers: &Peers) -> Option<Monotonic> {
        if self.substitutes_reviewed_for == Some(peers.dial_changes()) {
            self.substitutes.due()
        } else {
            peers.is_large_network().then_some(Monotonic(0))
        }
    }

    /// Replaces the members of the dial list that do not answer (`connections/substitutes.rs`).
    pub(super) fn review_substitutes(&mut self, replica: &mut Replica, now: Monotonic) {
        let is_due = self.substitutes_due(&replica.peers).is_some_and(|at| at <= now);
        if !is_due {
            return;
        }
        let Some(round) = replica.blocks.round() else { return };

        let anchor = replica.chain().anchor_of(round);
        let state = &anchor.state;
        let network = &replica.network;
        let book = &self.address_book;
        let substitutes = &mut self.substitutes;

        let needed = network.constants.forge_peers_min as usize;
        substitutes.kept.retain(|key| state.member(&network.address_of(key)).is_some());
        substitutes.readers = network.readers().iter().map(|reader| reader.key).collect();
        substitutes
            .tick(now, &replica.peers, needed, || rank_substitutes(book, replica, state, round));

        let kept = substitutes
            .kept
            .iter()
            .filter_map(|key| member_target(book, network, state, *key))
            .collect();
        let trials = substitutes
            .trials
            .iter()
            .filter_map(|(key, _)| member_target(book, network, state, *key))
            .collect();
        replica.peers.set_substitutes(kept, trials);
        self.substitutes_reviewed_for = Some(replica.peers.dial_changes());
    }

    /// Lets the next review of addresses skip its usual pause.
    pub(super) fn expedite_address_review(&mut self) {
        self.addresses_reviewed_at = Monotonic(0);
    }

    pub(super) fn on_seal_adopted(&mut self, ctx: &mut EventContext, replica: &Replica) {
        self.address_book.remove_former_members(ctx, replica.sealed_state());
    }

    /// The hosts at which this node can be reached, as far as it knows.
    pub(super) fn own_hosts(&self, replica: &Replica) -> Vec<HostPort> {
        self.reachability.hosts(&replica.peers, self.address_book.hosts_of(&replica.key.public()))
    }

    /// The IPv4 address and the port that we would tell the members.
    pub(super) fn own_ipv4_and_port(&self, replica: &Replica) -> (Option<Ipv4Addr>, u16) {
        let hosts = self.own_hosts(replica);
        match hosts.iter().filter_map(HostPort::endpoint).find(|endpoint| endpoint.ip.is_ipv4()) {
            Some(endpoint) => (ipv4_of(endpoint.ip), endpoint.port),
            None => (None, self.reachability.configured_port()),
        }
    }

    /// Whether the plan of this round has changed since the dial list was made.
    pub(super) fn is_dial_list_stale(&self, replica: &Replica, round: Round) -> bool {
        self.dial_list_anchor != Some(replica.chain().state().anchor_of(round))
    }

    /// Sets which members we dial in a round.
    pub(super) fn update_dial_list(&mut self, replica: &mut Replica, round: Round, now: Now) {
        let anchor = replica.blocks.chain().anchor_of(round);
        self.dial_list_anchor = Some(anchor.seal);
        let state = &anchor.state;

        let plan = replica.blocks.chain().plan(round);
        let list = dial_list(state, &plan, &replica.own_address);
        let mut list: Vec<Target> =
            list.iter().filter_map(|address| self.dial_target(state, address)).collect();
        // A node with only IPv6 draws its list from the members that it can reach.
        if self.ipv6_member_count.is_some() {
            let others = state.active().filter(|member| member.address != replica.own_address);
            let others =
                others.filter_map(|member| self.dial_target(state, &member.address)).collect();
            let seed =
                hash("redraw", &[&state.beacon.0, &replica.own_address.0, &round.0.to_be_bytes()]);
            list = ipv6::redraw_dial_list(list, others, &seed);
        }

        let member_count = state.member(&replica.own_address).map(|_| state.members().count());
        let is_small_network = replica.peers.set_member_count(member_count);
        let extra_targets = if is_small_network {
            // Every pair of members is connected, so we also dial all that are not on the list.
            let unlisted = state.active().filter(|member| member.address != replica.own_address);
            let unlisted =
                unlisted.filter(|member| list.iter().all(|listed| listed.key != member.public_key));
            let unlisted = unlisted.filter_map(|member| self.dial_target(state, &member.address));
            unlisted.chain(inactive_members(&self.address_book, replica, state)).collect()
        } else {
            // Inactive members are dialled only to fill up a short dial list. If the list is
            // complete, so many members are active that a returning one finds somebody at a known
            // address.
            let room = (state.parameters.dial_count as usize).saturating_sub(list.len());
            inactive_members(&self.address_book, replica, state).take(room).collect()
        };

        if replica.peers.is_large_network() {
            self.substitutes.begin_round(&replica.peers);
        } else {
            self.substitutes = Substitutes::default();
            replica.peers.set_substitutes(Vec::new(), Vec::new());
        }

        // Connections of the round before stay open for one more slot, so that nobody is without
        // peers in between. A large network closes them sooner: substitutes bridge the gap there,
        // and the round's heartbeats, which are sent just now, would be announced to twice as many
        // peers.
        let overlap_ms_max =
            if replica.peers.is_large_network() { ROTATION_MS_MAX } else { u64::MAX };
        let rotate_at = now.mono.plus(replica.network.clock.slot_ms.min(overlap_ms_max));
        replica.peers.set_targets(list, extra_targets, rotate_at);

        let member_ips = state.members().flat_map(|member| self.address_book.ips_of(member));
        replica.peers.set_member_ips(member_ips);
        replica.peers.set_round(anchor, plan);
        self.review_substitutes(replica, now.mono);
    }

    /// Dials members that the PoW ledger names, as long as none that our seals name is connected.
    /// A newcomer knows only the founders, and they may all have left.
    pub(super) fn dial_registered<'a>(
        &mut self,
        replica: &mut Replica,
        now: Monotonic,
        registered: impl Iterator<Item = &'a Registered>,
    ) {
        if replica.member_peers().next().is_some() {
            if self.entry_points_drawn_at.is_some() {
                self.entry_points_drawn_at = None;
                replica.peers.draw_entry_points(Vec::new());
            }
            return;
        }
        if self.entry_points_drawn_at.is_some_and(|at| now.since(at) < ENTRY_POINT_DRAW_INTERVAL_MS)
        {
            return;
        }

        let others = registered.filter(|entry| entry.address != replica.own_address);
        let endpoints: Vec<_> = others.map(Registered::endpoint).collect();
        if !endpoints.is_empty() {
            self.entry_points_drawn_at = Some(now);
            replica.peers.draw_entry_points(endpoints);
        }
    }

    /// The key and hosts of a member, for the dialler. `None` if the member is not active.
    pub(super) fn dial_target(&self, state: &SealedState, address: &Address) -> Option<Target> {
        let member = state.member(address)?;
        let key = state.active_at(address)?.public_key;
        Some(self.address_book.dial_target(member, key))
    }

    /// Signs and checks our own addresses, passes new records on, and tells the dialler of them.
    pub(super) fn review_addresses(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        signing: &Signing,
        presence: &Presence,
    ) {
        let Some(round) = replica.blocks.round() else { return };
        if ctx.now.mono < self.addresses_reviewed_at.plus(ADDRESS_REVIEW_INTERVAL_MS) {
            return;
        }
        self.addresses_reviewed_at = ctx.now.mono;
        self.has_address_news = false;

        if replica.sealed_state().member(&replica.own_address).is_some() {
            let hosts = self.own_hosts(replica);
            self.reachability.run_port_and_name_checks(
                ctx,
                &hosts,
                &replica.peers,
                &self.address_book,
            );
            replica.peers.set_port_open(self.reachability.is_open());

            if signing.is_clock_trusted() {
                let identity = replica.identity();
                self.address_book.update_own_record(
                    ctx,
                    hosts,
                    self.reachability.port_opened_at(),
                    identity,
                );
            }
        }

        if !replica.is_membership_by_vote() && IpRule::of(&replica.network) == IpRule::Hint {
            self.review_ipv6(ctx, replica);
        }
        replica.peers.set_partitioned(presence.is_split(&replica.peers, replica.sealed_state()));

        let has_target_changed = self.address_book.tick(ctx, &replica.peers);
        if has_target_changed {
            let state = &replica.blocks.chain().anchor_of(round).state;
            let book = &self.address_book;
            replica.peers.update_targets(|key| member_target(book, &replica.network, state, key));
            replica.peers.set_member_ips(state.members().flat_map(|member| book.ips_of(member)));
        }
    }

    /// Does what a node with only IPv6 needs (`connections/ipv6.rs`).
    fn review_ipv6(&mut self, ctx: &mut EventContext, replica: &Replica) {
        let should_ask = !replica.is_masternode() && ctx.now.mono >= self.ask_for_records_at;
        if should_ask {
            let has_asked = ipv6::ask_for_records(ctx, &replica.peers);
            if has_asked {
                let interval_ms = replica.network.clock.round_ms().min(READER_RECORDS_INTERVAL_MS);
                self.ask_for_records_at = ctx.now.mono.plus(interval_ms);
            }
        }

        let book = &self.address_book;
        let with_ipv6 = book.keys().values().filter(|key| ipv6::has_ipv6(book.hosts_of(key)));
        let count = self.reachability.has_only_ipv6().then(|| with_ipv6.count());
        if count != self.ipv6_member_count {
            self.ipv6_member_count = count;
            self.dial_list_anchor = None;
        }
    }

    pub(super) fn set_public_host(&mut self, host: Option<HostPort>) {
        self.reachability.set_public(host);
        self.has_address_news = true;
    }

    /// Dials a member at the hosts that it has named in a mailbox or a pasted line.
    pub(super) fn on_member_moved(
        &mut self,
        replica: &mut Replica,
        key: PublicKey,
        hosts: Vec<HostPort>,
    ) {
        let address = replica.network.address_of(&key);
        let Some(member) = replica.sealed_state().member(&address) else { return };
        self.address_book.set_hint(address, hosts);
        let target = self.address_book.dial_target(member, key);
        replica.peers.dial_now(&target);
    }

    /// Handles what the driver has found out: the addresses of a name, a node in the local network,
    /// or a change of our uplink.
    pub(super) fn on_discovery(&mut self, replica: &mut Replica, now: Now, discovery: &Discovery) {
        match discovery {
            Discovery::Resolved { name, ips } => {
                replica.peers.on_resolved(name, ips);
                self.reachability.on_resolved(name, ips, &replica.peers);
            }
            Discovery::Neighbour(endpoint) => replica.peers.add_lan_neighbour(*endpoint, now.mono),
            Discovery::Uplink(family, uplink) => {
                if self.reachability.set_uplink(*family, *uplink) {
                    self.has_address_news = true;
                    replica.peers.on_uplink_changed();
                }
            }
        }
    }

    /// Handles a peer's message about addresses. Strangers only get the readers' records.
    pub(super) fn on_address_message(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        from: PeerId,
        message: &AddressMessage,
    ) {
        // A node that is catching up takes some members for strangers. So we store the address at
        // which any peer sees us, and use it once that peer turns out to be a member.
        if let AddressMessage::Summary { yours, .. } = message
            && let Some(peer) = replica.peers.peer_mut(from)
        {
            peer.sees_us_at = Some(*yours);
        }

        if !replica.is_masternode_peer(from) {
            if matches!(message, AddressMessage::Want { .. }) {
                let before = ctx.out.count();
                let readers = replica.network.readers().iter().map(|reader| reader.key);
                self.address_book.send_records_of(ctx, from, readers);
                let answer_bytes = ctx.out.frame_bytes_from_output(before);
                replica.peers.charge(ctx, from, ADDRESS_ANSWER_COST_FACTOR * answer_bytes);
            }
            return;
        }

        self.has_address_news = true;
        match message {
            AddressMessage::Summary { digests, .. } => {
                self.address_book.request_differing_buckets(ctx, from, digests)
            }
            AddressMessage::Want { buckets } => {
                let before = ctx.out.count();
                self.address_book.send_buckets(ctx, from, *buckets);
                let answer_bytes = ctx.out.frame_bytes_from_output(before);
                replica.peers.charge(ctx, from, ADDRESS_ANSWER_COST_FACTOR * answer_bytes);
            }
            AddressMessage::Records(records) => {
                let state = replica.sealed_state();
                if !self.address_book.on_records(ctx, from, records, state, &replica.peers) {
                    replica.peers.ban(ctx, from, ByeReason::Invalid);
                }
            }
            AddressMessage::Probe(endpoint) => replica.peers.start_port_probe(ctx, from, *endpoint),
            AddressMessage::Probed(endpoint, found) => {
                self.reachability.on_probe_result(from, *endpoint, *found)
            }
        }
    }
}

/// The hosts of the member with this key, for the dialler. `None` if the key is no member's.
fn member_target(
    book: &AddressBook,
    network: &Network,
    state: &SealedState,
    key: PublicKey,
) -> Option<Target> {
    let member = state.member(&network.address_of(&key))?;
    Some(book.dial_target(member, key))
}

/// The members in the order in which we try them as substitutes: the active ones as the round's
/// plan ranks them, and then the inactive ones.
fn rank_substitutes(
    book: &AddressBook,
    replica: &Replica,
    state: &SealedState,
    round: Round,
) -> Vec<PublicKey> {
    let plan = replica.chain().plan(round);
    let ranked = rank_for_dialling(state, &plan, &replica.own_address);
    let active = ranked.filter_map(|address| Some(state.active_at(&address)?.public_key));
    let inactive = inactive_members(book, replica, state).map(|target| target.key);
    active.chain(inactive).collect()
}

/// The members that are not active, and whose hosts we know. The list begins after our own
/// address. If all nodes began with the same members, those would have to serve every node when a
/// network is launched.
fn inactive_members(
    book: &AddressBook,
    replica: &Replica,
    state: &SealedState,
) -> impl Iterator<Item = Target> {
    let keys = book.keys();
    let own = replica.own_address;
    let others = keys.range((Excluded(own), Unbounded)).chain(keys.range(..own));
    let absent = others.filter(|(address, _)| state.active_at(address).is_none());
    absent.filter_map(|(address, key)| Some(book.dial_target(state.member(address)?, *key)))
}
