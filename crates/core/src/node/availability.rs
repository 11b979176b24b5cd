//! The part of the node that watches the other members: who is present and who alerts the owner of
//! a missing member (`docs/protocol.md` §15), the tests between members (§17), and the record of
//! outages (§21). It also watches our own progress.
//!
//! Members notice that one of them is missing by searching for it. The alternatives cost more:
//! frequent heartbeats would cost each of 500 members a gigabyte a day, and a vote is slower and
//! takes a block.

mod observer;

use std::collections::BTreeSet;

use super::connections::Connections;
use super::replica::Replica;
use super::setup::Setup;
use super::signing::Signing;
use super::storage::Storage;
use crate::coin::registry::ledger::LedgerFollower;
use crate::coin::registry::readers::Readers;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::tables::DbView;
use crate::homes::delegation::Delegation;
use crate::homes::outages::{History, LostConnection, Outages};
use crate::homes::presence::Presence;
use crate::homes::watchers::Watchers;
use crate::p2p::address_book::AddressBook;
use crate::p2p::peers::{ClosedPeer, Peer, Peers};
use crate::rules::quorum::exceeds_two_thirds;
use crate::rules::registry::WEIGHT_MAX;
use crate::types::address::Address;
use crate::types::checkpoint::Registered;
use crate::types::clock::{Monotonic, Now, Round, SealIndex, Slot, Timestamp};
use crate::types::contact::Contact;
use crate::types::key::PublicKey;
use crate::types::member_test::TestMessage;
use crate::types::message::ByeReason;
use crate::types::message::delegation::{DelegationCall, DelegationMessage};
use crate::types::message::outage::OutageMessage;
use crate::types::message::preferences::OwnerAlertSettings;
use crate::types::network::Source;
use crate::types::point::Point;
use crate::types::tx::Body;
use crate::types::watch::{Notice, Sending, SendingReport, WatchCall, WatchMessage};
use crate::validator::member_tests::{MemberTestInputs, MemberTests};
use observer::Observer;

/// Owns presence, alerts, the record of outages and the tests between members.
pub(super) struct Availability {
    presence: Presence,
    watchers: Watchers,
    delegation: Delegation,
    outages: Outages,
    observer: Observer,
    member_tests: MemberTests,
    progress: ChainProgress,
}

/// When the node has last made progress, and since when its tip differs from that of its peers.
/// `report/health.rs` judges from this whether the node is stuck or on a fork of its own.
pub(super) struct ChainProgress {
    /// Our tip, the index of our newest certificate, and whether we lack blocks.
    chain_position: (Point, SealIndex, bool),
    /// When `chain_position` has last changed.
    pub(super) last_progress_at: Monotonic,
    /// Since when at most half of the connected masternodes on our dial list share our tip.
    pub(super) tip_diverged_since: Option<Monotonic>,
    /// The value of `Peers::changes` when we last compared our tip with those of our peers. It
    /// saves a comparison after most events.
    peer_changes_at_last_check: Option<u64>,
    /// The round of the first block that we have held without a seal.
    pub(super) unsealed_since: Option<Round>,
}

impl Availability {
    pub(super) fn open(setup: &Setup, replica: &Replica, db: &dyn DbView) -> Availability {
        let chain = replica.blocks.chain();
        let network = &replica.network;
        let now = replica.started_at;
        let newest_block_at = match chain.tip().at {
            Some((round, slot)) => network.clock.start_of(round, slot),
            None => Timestamp(0),
        };

        let contact = setup.contact.clone();
        let mut watchers = Watchers::open(replica.key.public(), contact, network, now, db);
        let readers = network.readers().iter().map(|reader| reader.key);
        watchers.follow_readers(now, readers, replica.sealed_state(), network);

        Availability {
            presence: Presence::default(),
            watchers,
            delegation: Delegation::open(replica.key.public(), db),
            outages: Outages::open(replica.own_address, now, newest_block_at, db),
            observer: Observer::default(),
            member_tests: MemberTests::new(replica.own_address, setup.is_metered, setup.seed),
            progress: ChainProgress {
                chain_position: (chain.tip().point, chain.certified_index(), false),
                last_progress_at: now,
                tip_diverged_since: None,
                peer_changes_at_last_check: None,
                unsealed_since: None,
            },
        }
    }

    pub(super) fn presence(&self) -> &Presence {
        &self.presence
    }

    pub(super) fn watchers(&self) -> &Watchers {
        &self.watchers
    }

    pub(super) fn delegation(&self) -> &Delegation {
        &self.delegation
    }

    pub(super) fn outages(&self) -> &Outages {
        &self.outages
    }

    pub(super) fn progress(&self) -> &ChainProgress {
        &self.progress
    }

    /// When presence, a delegated alert, the record of outages or a test between members next has
    /// work.
    pub(super) fn due(&self, replica: &Replica, signing: &Signing, now: Now) -> Option<Monotonic> {
        let presence = should_watch_members(replica).then(|| self.presence.due(&replica.peers));
        let outages =
            if should_record_outages(replica, signing) { self.outages.due() } else { None };
        let test = self.member_tests.due(now.wall).map(|at| now.mono.plus(at.since(now.wall)));
        [presence, self.delegation.asking.due(), outages, test].into_iter().flatten().min()
    }

    pub(super) fn on_seal_adopted(&mut self, ctx: &mut EventContext, replica: &Replica) {
        self.presence.sealed(ctx, replica.sealed_state(), &replica.network);
        let left = self.watchers.sealed(ctx, replica.sealed_state(), &replica.network);
        let sealed_at = replica.network.clock.start_of(replica.sealed_state().round, Slot(0));
        self.delegation.serving.on_seal(&mut ctx.db, sealed_at, &left);
    }

    /// Lets the outages of a member follow it to its new key.
    pub(super) fn move_outages(&mut self, now: Now, former: Address, present: Address) {
        self.outages.move_member(now.wall, former, present);
    }

    pub(super) fn on_disconnected(&mut self, now: Now, peers: &Peers, closed: &ClosedPeer) {
        let ClosedPeer { peer, is_rotated } = closed;
        if let Some(key) = peer.key
            && peers.connection_with(&key).is_none()
        {
            self.delegation.serving.on_disconnected(&key, now.mono);
        }
        if peer.is_visit {
            return;
        }

        self.presence.on_disconnected(now, peers, closed);
        let loss = member_address_of(peer).map(|member| LostConnection {
            member,
            heard_at: peer.heard_at(now),
            was_direct_and_not_evicted: peer.relayed.is_none() && !is_rotated,
        });
        self.outages.on_disconnected(peer.id, loss);
    }

    /// Records that the node stops on purpose, so that this is not taken for a power cut later.
    pub(super) fn on_stopping(&mut self, ctx: &mut EventContext) {
        self.outages.record_shutdown(ctx);
    }

    /// Tells a member that has connected that we are there, and whether it watches us.
    pub(super) fn greet(&mut self, ctx: &mut EventContext, replica: &Replica, peer: PeerId) {
        if !replica.is_masternode() {
            return;
        }
        self.presence.greet(ctx, peer, replica.identity());
        if let Some(peer) = replica.peers.get(peer) {
            self.watchers.greet(ctx, peer);
        }
    }

    /// Exchanges with a member what alerts need during a visit, which also shows that it runs.
    pub(super) fn greet_visit(&mut self, ctx: &mut EventContext, replica: &Replica, peer: &Peer) {
        let Some(key) = peer.key else { return };
        if !peer.masternode || !replica.is_masternode() {
            return;
        }

        let is_of_interest = self.watchers.is_reader(&key) || self.watchers.has_open_alarm(&key);
        self.presence.on_visit(ctx, &key, is_of_interest);
        self.watchers.greet_visit(ctx, peer);
    }

    /// Handles a peer's message about who is present. Messages from non-members are ignored.
    pub(super) fn on_watch_message(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        from: PeerId,
        message: &WatchMessage,
    ) {
        let Some(peer) = replica.peers.get(from) else { return };
        if !peer.masternode || !replica.is_masternode() {
            return;
        }
        let sealed = replica.blocks.chain().sealed().clone();
        let known = (&replica.peers, replica.identity());

        let is_valid = match message {
            WatchMessage::Search { member, lost_at } => {
                self.presence.sought(ctx, from, (*member, *lost_at), &sealed.state, known);
                true
            }
            WatchMessage::LifeSign(sign) => {
                self.presence.on_life_sign(ctx, from, sign, &sealed.state, known)
            }
            WatchMessage::Entrust(order) => {
                // A former member stays a peer for its last turns. Nobody passes on a search for it,
                // so a watcher would soon call it away.
                if let Some(key) = peer.key
                    && sealed.state.member(&replica.network.address_of(&key)).is_some()
                {
                    self.watchers.entrusted(ctx, peer, order);
                }
                true
            }
            WatchMessage::Told(told) => self.watchers.told(ctx, from, told, &sealed.state, known),
        };

        if !is_valid {
            replica.peers.ban(ctx, from, ByeReason::Invalid);
        }
    }

    /// Notes through which channels a member can send alerts to our owner.
    pub(super) fn on_peer_alert_channels(
        &mut self,
        now: Now,
        replica: &Replica,
        from: PeerId,
        sending: Sending,
    ) {
        if let Some(member) = replica.member_key(from) {
            self.watchers.set_member_capabilities(now.mono, member, sending);
        }
    }

    /// Notes through which channels our own `hypernode watch` can send alerts.
    pub(super) fn on_own_alert_channels(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        report: SendingReport,
    ) {
        self.watchers.set_client_capabilities(ctx, report, &replica.peers);
    }

    /// Replaces our owner's contact.
    pub(super) fn set_contact(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        contact: Option<Contact>,
    ) {
        self.watchers.set_contact(ctx, contact, &replica.peers);
    }

    pub(super) fn set_alert_settings(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        alert_settings: OwnerAlertSettings,
    ) {
        self.watchers.set_alert_settings(ctx, alert_settings, &replica.peers);
    }

    pub(super) fn dial_watchers(&mut self, now: Monotonic) {
        self.watchers.dial_watchers(now);
    }

    /// Returns the alerts that our `hypernode watch` has to send.
    pub(super) fn poll_alerts(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        call: &WatchCall,
    ) -> Vec<Notice> {
        let known = (&replica.peers, replica.identity());
        self.watchers.call(ctx, call, &self.presence, known)
    }

    /// Takes what our `hypernode watch` wants delegated, and what it has sent for other boards.
    pub(super) fn delegate_alerts(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        call: &DelegationCall,
    ) {
        self.delegation.call(ctx, call, &mut self.watchers, &replica.peers);
    }

    pub(super) fn on_delegation_message(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        from: PeerId,
        message: &DelegationMessage,
    ) {
        if let Some(peer) = replica.peers.get(from) {
            self.delegation.on_message(ctx, peer, message, &self.watchers);
        }
    }

    /// Hands delegated alerts to the readers that are connected. Returns the readers that our alerts
    /// need a connection with.
    pub(super) fn ask_readers(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
    ) -> Vec<PublicKey> {
        self.delegation.asking.tick(ctx, &replica.peers);

        let mut readers = self.watchers.readers_to_visit(ctx.now);
        readers.extend(self.delegation.asking.readers_to_visit());
        readers
    }

    /// Finds out which members are missing, and whose owners we must alert.
    pub(super) fn watch_members(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        signing: &Signing,
        readers: &Readers,
    ) {
        let readers = readers.list().map(|reader| reader.key);
        self.watchers.follow_readers(
            ctx.now.mono,
            readers,
            replica.sealed_state(),
            &replica.network,
        );
        if !should_watch_members(replica) {
            return;
        }

        self.presence.check_clock(ctx.now, signing.is_clock_trusted(), &replica.peers);
        let sealed = replica.chain().sealed().clone();
        self.presence.call_roll(
            ctx.now,
            (&replica.peers, &sealed.state, &replica.network),
            |member, round| replica.has_heartbeat(member, round),
            |member| self.watchers.should_look_for(member),
        );
        self.presence.tick(ctx, &replica.peers, &sealed.state);
        let can_tell = self.watchers.tick(ctx, &self.presence, &replica.peers);
        let known = (&replica.peers, replica.identity());
        self.presence.set_can_tell(ctx, can_tell, known);
    }

    /// Whether enough voters answer right now for a seal. Unlike `lacks_online_quorum`, this gives
    /// a missing voter no time to come back. In a large network we have no connection with most
    /// voters, so there they count until we miss them or their heartbeat.
    pub(super) fn has_answering_quorum(&self, replica: &Replica, now: Monotonic) -> bool {
        let voters = replica.blocks.certificates().electorate();
        let doubtful = match self.doubtful_members(replica) {
            Some(doubtful) => doubtful,
            None => voters.voters().iter().map(|voter| voter.public_key).collect(),
        };

        let silent_weight: u64 = doubtful
            .iter()
            .filter(|key| !self.is_answering(replica, key, now))
            .filter_map(|key| voters.position(key))
            .map(|position| voters.weight(position))
            .sum();
        voters.is_quorum(voters.total() - silent_weight) && !self.lacks_online_quorum(replica)
    }

    /// The only members that may fail to answer, or whose state may be unknown. `None` if any may,
    /// because the network is small or we are cut off.
    pub(super) fn doubtful_members(&self, replica: &Replica) -> Option<BTreeSet<PublicKey>> {
        if replica.peers.is_small_network() || self.presence.cut_off().is_some() {
            return None;
        }
        let peers = replica.peers.ready().filter_map(|peer| peer.key);
        Some(self.presence.doubtful().copied().chain(peers).collect())
    }

    /// Whether a member answers now, as far as this node can tell.
    pub(super) fn is_answering(&self, replica: &Replica, key: &PublicKey, now: Monotonic) -> bool {
        let peers = &replica.peers;
        let presence = &self.presence;
        match peers.with_key(key) {
            Some(peer) => !peer.is_silent(now),
            None if *key == peers.own_key() => true,
            None if presence.is_heard_through_others(key) && !presence.is_down(key) => true,
            None => !peers.is_small_network() && presence.not_up_since(key).is_none(),
        }
    }

    /// Whether so many voters are known to be missing that the others could not seal.
    pub(super) fn lacks_online_quorum(&self, replica: &Replica) -> bool {
        // Usually so few voters are in doubt that the others have a quorum even in the worst case:
        // each doubtful voter has the greatest weight, and the total is as small as it can be.
        let voters = &replica.sealed_state().voters;
        let total_weight_min = voters.len() as u64;
        let doubtful_weight_max = u64::from(WEIGHT_MAX) * self.presence.doubtful().count() as u64;
        let online_weight_min = total_weight_min.saturating_sub(doubtful_weight_max);
        let has_quorum_at_worst = exceeds_two_thirds(online_weight_min, total_weight_min);
        if has_quorum_at_worst && self.presence.cut_off().is_none() {
            return false;
        }

        let mut online_weight = 0;
        let mut total_weight = 0;
        for voter in voters.iter() {
            total_weight += u64::from(voter.weight);
            if !self.is_known_missing(replica, &voter.public_key) {
                online_weight += u64::from(voter.weight);
            }
        }
        !exceeds_two_thirds(online_weight, total_weight)
    }

    /// Whether a member is down or cannot reach us. While we are cut off, every other member
    /// counts as missing unless we have a connection with it.
    fn is_known_missing(&self, replica: &Replica, key: &PublicKey) -> bool {
        if self.presence.is_down(key) || self.presence.has_no_way_to_reach_us(key) {
            return true;
        }
        self.presence.cut_off().is_some()
            && *key != replica.key.public()
            && !replica.peers.ready().any(|peer| peer.key == Some(*key))
    }

    pub(super) fn on_outage_message(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        from: PeerId,
        message: &OutageMessage,
    ) {
        let member = replica.peers.get(from).and_then(member_address_of);
        self.outages.receive(ctx, from, member, message);
    }

    /// Brings the record of outages up to date.
    pub(super) fn record_outages(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        signing: &Signing,
        address_book: &AddressBook,
    ) {
        let changes = replica.peers.connection_changes();
        if !should_record_outages(replica, signing)
            || !self.outages.is_update_due(ctx.now.mono, changes)
        {
            return;
        }

        let connected: Vec<(PeerId, Address)> = replica
            .peers
            .ready()
            .filter_map(|peer| Some((peer.id, member_address_of(peer)?)))
            .collect();
        let members = connected.iter().map(|(_, member)| *member).collect();
        let observations =
            self.observer.observe(replica, &self.presence, address_book, members, ctx.now.wall);
        self.outages.update(ctx, changes, &connected, observations, replica.sealed_time(ctx.now));
    }

    /// Removes from a member's history the presence that nothing proves.
    ///
    /// The logs of outages call a member present whenever nobody has missed it. But on a public
    /// network nobody may have looked for it. There a member counts as present only up to its last
    /// sign of life, and for no longer than the chain has heard from it. In any network, a member
    /// that has never run counts as never present.
    pub(super) fn discard_unproven_presence(
        &self,
        replica: &Replica,
        Registered { address, .. }: &Registered,
        now: Now,
        history: &mut History,
    ) {
        if *address == replica.own_address {
            return;
        }
        let state = replica.sealed_state();
        let rounds = state.figures.of(address).map_or(0, |figures| figures.rounds);
        let position = state.heard.binary_search_by_key(address, |heard| heard.address).ok();
        if replica.network.source != Source::Ledger && (position.is_some() || rounds > 0) {
            return;
        }

        let heard = match position {
            Some(position) if rounds > 0 => state.heard[position],
            _ => {
                history.limit_presence(now.wall, 0);
                return;
            }
        };

        let clock = &replica.network.clock;
        let seen_at = match replica.peers.member(&heard.public_key) {
            Some(_) => now.wall,
            None => self.presence.seen_at(&heard.public_key).unwrap_or_default(),
        };
        let last_heard_round_end = clock.start_of(heard.last_round.next(), Slot(0));
        let sealed_round_end = clock.start_of(state.round.next(), Slot(0));
        let until = seen_at.max(last_heard_round_end);
        let unsealed_ms = until.since(sealed_round_end);
        history.limit_presence(until, rounds.saturating_mul(clock.round_ms()) + unsealed_ms);
    }

    /// Dials the members that we test with when a slot has begun, and sends the test questions
    /// whose time has come. Watchers for which we have news are dialled in the same way.
    pub(super) fn run_member_tests(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        connections: &Connections,
        ledger: &LedgerFollower,
    ) {
        let data = MemberTestInputs { chain: replica.blocks.chain(), ledger };
        let is_new_slot = self.member_tests.advance_slot(ctx.now.wall, &replica.peers, data);
        if self.watchers.take_need_to_dial() || is_new_slot {
            let state = &replica.blocks.chain().sealed().state;
            let watchers =
                self.watchers.members_to_dial().map(|key| replica.network.address_of(key));
            let partners = self.member_tests.partners().copied().chain(watchers);
            let partners = partners.filter_map(|address| connections.dial_target(state, &address));
            replica.peers.set_test_partners(partners.collect());
        }
        self.member_tests.send_due_questions(ctx, &replica.peers, data);
    }

    /// Answers a peer's test question, or checks its answer to ours.
    pub(super) fn on_test_message(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        connections: &Connections,
        ledger: &LedgerFollower,
        from: PeerId,
        message: &TestMessage,
    ) {
        // This may be our first event in the slot, so the slot's tests may not be set up yet.
        self.run_member_tests(ctx, replica, connections, ledger);
        let Some(peer) = replica.peers.get(from) else { return };
        match message {
            TestMessage::Question(question) => {
                let data = MemberTestInputs { chain: replica.blocks.chain(), ledger };
                self.member_tests.answer(ctx, peer, question, data);
            }
            TestMessage::Answer { nonce, answer } => {
                self.member_tests.check_answer(ctx.now.mono, from, *nonce, answer);
            }
        }
    }

    /// Publishes the results of our tests of other members in the previous round.
    pub(super) fn send_test_reports(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        present: Round,
    ) {
        let Some(round) = present.0.checked_sub(1).map(Round) else { return };
        let anchor = replica.chain().state().anchor_of(round);
        let Some(reports) = self.member_tests.take_reports(round, anchor) else { return };
        // If the mempool is full, the reports are lost. Only statistics depend on them.
        let _ = replica.publish(ctx, round, Body::TestReports(reports));
    }

    /// Keeps track of when our chain has last moved, and since when half of the others or more have
    /// been on another tip. Runs after each event.
    pub(super) fn track_progress(&mut self, replica: &Replica, storage: &Storage, now: Monotonic) {
        let chain = replica.chain();
        let tip = chain.tip().point;
        let sealed = &chain.sealed().checkpoint;

        // `unsealed_since` keeps its round until a seal closes that round or reaches our tip.
        if tip.height > sealed.height
            && let Some((tip_round, _)) = chain.tip().at
        {
            if self.progress.unsealed_since.is_none_or(|since| sealed.closes(since)) {
                self.progress.unsealed_since = Some(tip_round);
            }
        } else {
            self.progress.unsealed_since = None;
        }

        let position = (tip, chain.certified_index(), storage.is_behind(replica, now));
        if self.progress.chain_position != position {
            self.progress.chain_position = position;
            self.progress.last_progress_at = now;
            self.progress.peer_changes_at_last_check = None;
            // A quorum has just certified our tip. Under load it moves on before peers announce it.
            if chain.is_tip_final() {
                self.progress.tip_diverged_since = None;
            }
        }

        let changes = Some(replica.peers.changes());
        if self.progress.peer_changes_at_last_check == changes {
            return;
        }
        self.progress.peer_changes_at_last_check = changes;

        let (connected, sharing) = replica.peers.count_sharing_tip(&tip);
        // A newcomer to a private network cannot have the others' tip. That time must not count
        // against it once it is in.
        let is_served = !replica.blocks.sync().was_refused_by_peer || replica.is_masternode();
        let is_apart = is_served && connected > 0 && sharing * 2 <= connected;
        if is_apart {
            self.progress.tip_diverged_since.get_or_insert(now);
        } else {
            self.progress.tip_diverged_since = None;
        }
    }
}

/// The member at the other end of a connection, if it is one.
fn member_address_of(peer: &Peer) -> Option<Address> {
    if peer.masternode { peer.address } else { None }
}

/// Whether we look for missing members. While we catch up with the seals, we do not know whom to
/// expect.
fn should_watch_members(replica: &Replica) -> bool {
    replica.is_masternode() && !replica.chain().is_behind()
}

/// Whether we record outages. Only members do, and a board without a clock chip must first wait for
/// the right time.
fn should_record_outages(replica: &Replica, signing: &Signing) -> bool {
    replica.is_masternode() && signing.is_clock_trusted()
}
