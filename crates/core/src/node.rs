//! The node: hands each input to the part that it concerns, and carries news between the parts.
//!
//! Each part owns a few *machines*, such as the chain or the mempool, and only that part changes
//! them. A part names in its arguments which other parts it needs, and says with `due` when it has
//! work again. It uses only parts that stand above it in this table. When a part further down must
//! react, the first one returns what has happened, and this file passes that on.
//!
//! | part | its job |
//! |---|---|
//! | `Replica` | our identity, the peers, and `Blocks`: the chain, its seals and the mempool |
//! | `Trust` | what the restart keys have signed: trust lists and restarts |
//! | `Storage` | pruning, jumping ahead, fetching older blocks, the index of records |
//! | `Reserve` | refusing records when disks are nearly full |
//! | `Signing` | blocks, votes and heartbeats, and never signing one twice |
//! | `Connections` | whom to dial, and at which addresses |
//! | `Availability` | presence, outages, tests between members |
//! | `Records` | what clients write, and fresh reads |
//! | `Members` | the PoW ledger and its readers, our ballot, cold keys, upgrades |
//! | `Joining` | invitations and requests to join |
//! | `TurnLog` | what the sealed chain says about our turns |
//!
//! One input goes through [`Node::step`] like this:
//!
//! 1. The clocks are compared. If the input is only a wake and no part has work, that is all. If a
//!    new round has begun, `begin_round` prepares for it.
//! 2. `node/routing.rs` hands the input to its part. A frame may first have to wait for its turn
//!    (`node/metering.rs`).
//! 3. `settle` lets every part do what has become possible, so that no part has to wake another. It
//!    is skipped after a frame that leaves no work, as most do (`node/routine.rs`).
//! 4. The outputs are returned in order, and [`Node::next_wake`] says when to call again at the
//!    latest.
//!
//! What drivers can ask without changing anything is in `node/status.rs`, `node/facts.rs`,
//! `node/peer_status.rs` and `node/queries.rs`.
//!
//! May import: `types`, `rules`, `contract`, `p2p`, `blocks`, `finality`, `membership`, `fetch`,
//! `consensus`, `validator`, `coin`, `friends`, `homes`, `report`, `records`, `retention`.

mod availability;
mod blocks;
mod census;
mod compact;
mod connections;
mod division;
mod facts;
#[cfg(test)]
mod hostile;
mod joining;
pub mod member_addresses;
mod members;
mod metering;
mod outage_view;
mod peer_status;
mod queries;
mod records;
mod replica;
mod reserve;
mod restart;
mod routine;
mod routing;
mod setup;
mod signing;
mod status;
mod storage;
pub mod supervisor;
#[cfg(test)]
mod tests;
mod trust;
mod turns;

use crate::contract::event::{Input, Outbox, Output, PeerId, Request, RequestId};
use crate::contract::event_context::{EventContext, SignatureBudget};
use crate::contract::tables::{DbView, Overlay};
use crate::fetch::serve::queue::WorkQueue;
use crate::p2p::peers::Peer;
use crate::report::holder::CachedCounts;
use crate::retention::policy::Retention;
use crate::types::clock::{Monotonic, Now};
use crate::types::message::PeerMessage;
use crate::types::network::Source;
use availability::Availability;
use blocks::Blocks;
use connections::Connections;
use joining::Joining;
use members::Members;
use records::Records;
use replica::Replica;
use reserve::Reserve;
use signing::Signing;
use storage::Storage;
use trust::Trust;
use turns::TurnLog;

pub use crate::homes::line::MemberLink;
pub use census::{Census, MissingVoter};
pub use division::Consent;
pub use members::SwitchStatus;
pub use outage_view::OutageView;
pub use peer_status::{MemberConnectivity, RelayedMember};
pub use restart::{RestartRefusal, SealingState, Standstill};
pub use setup::{OpenError, Setup};
pub use turns::TurnView;

/// The wall clock is compared with the monotonic one at least this often, to notice when somebody
/// has set it (§3). Nothing is signed without a comparison in the same event.
const CLOCK_CHECK_INTERVAL_MS: u64 = 10_000;
/// How often the clocks are compared while the wall clock is not trusted. No input tells us when it
/// can be trusted again.
const UNTRUSTED_CLOCK_CHECK_INTERVAL_MS: u64 = 1_000;
/// The least time between two greetings of the members while nothing happens.
const IDLE_GREETING_GAP_MS: u64 = 50_000;

/// The deterministic core of a masternode.
pub struct Node {
    replica: Replica,
    storage: Storage,
    reserve: Reserve,
    signing: Signing,
    connections: Connections,
    availability: Availability,
    records: Records,
    members: Members,
    joining: Joining,
    turns: TurnLog,
    trust: Trust,
    /// The requests and frames of peers that wait for their turn.
    work: WorkQueue,
    /// When all members were last greeted, and `Peers::tip_count` at that time.
    last_greeting: (Monotonic, u64),
    /// When the driver must call again. Invariant: `next_wake <= quiet_until`.
    next_wake: Monotonic,
    /// No part has work before this time, unless an input arrives.
    quiet_until: Monotonic,
    signatures_of_last_event: usize,
    holder_counts: CachedCounts,
}

impl Node {
    /// Opens a node on its database and goes on where it stopped.
    pub fn open(setup: Setup, now: Now, db: &dyn DbView) -> Result<Node, OpenError> {
        let trust = Trust::open(&setup, db);
        let setup =
            Setup { network: trust.network().clone(), entry_points: trust.entry_points(), ..setup };
        let (blocks, recent) = Blocks::open(&setup, now, db).map_err(OpenError::Damaged)?;
        let replica = Replica::new(&setup, blocks, now.mono);

        Ok(Node {
            storage: Storage::open(&replica, db),
            reserve: Reserve::default(),
            signing: Signing::open(&setup, &replica, now, db),
            connections: Connections::open(&setup, db),
            availability: Availability::open(&setup, &replica, db),
            records: Records::open(&replica, setup.signed.vote, db),
            members: Members::open(&replica, &recent, db),
            joining: Joining::open(db),
            turns: TurnLog::new(&replica, now.wall),
            trust,
            replica,
            work: WorkQueue::default(),
            last_greeting: (now.mono, 0),
            next_wake: now.mono,
            quiet_until: now.mono,
            signatures_of_last_event: 0,
            holder_counts: CachedCounts::default(),
        })
    }

    /// Handles one input, and the requests of clients that have come at the same time. The caller
    /// carries out the outputs in their order (`contract/event.rs`).
    pub fn step(
        &mut self,
        now: Now,
        input: Input,
        requests: Vec<(RequestId, Request)>,
        db: &dyn DbView,
    ) -> Vec<Output> {
        debug_assert!(self.next_wake <= self.quiet_until);
        let mut ctx = EventContext {
            now,
            db: Overlay::new(db),
            out: Outbox::default(),
            budget: SignatureBudget::default(),
        };
        self.signatures_of_last_event = 0;
        self.turns.begin_event(now.wall, &self.replica);

        let is_clock_steady = self.signing.check_clock(&mut ctx, &self.replica);
        if !is_clock_steady {
            // Our address record may have waited for a clock that we can trust.
            self.connections.expedite_address_review();
        }

        let is_quiet = is_clock_steady && now.mono < self.quiet_until && requests.is_empty();
        if is_quiet && matches!(input, Input::Wake) {
            self.schedule_wake(now.mono);
            return Vec::new();
        }

        let input = self.expand(input);

        // A routine input needs no `settle` if it leaves the fingerprint as it is
        // (`node/routine.rs`).
        let may_skip_settle = is_quiet && self.is_routine(&input);
        let fingerprint_before = may_skip_settle.then(|| self.routine_fingerprint(now));
        let is_pong = matches!(&input, Input::Received { message, .. }
            if matches!(**message, PeerMessage::Pong { .. }));
        let is_stopping = matches!(input, Input::Stopping);

        self.begin_round(&mut ctx);
        self.route(&mut ctx, input);
        for (id, request) in requests {
            self.route_client_request(&mut ctx, id, request);
        }

        let is_unchanged =
            fingerprint_before.is_some_and(|before| before == self.routine_fingerprint(now));
        let deferred_work_at = self.deferred_work_due();
        if is_unchanged && now.mono < deferred_work_at {
            self.quiet_until = self.quiet_until.min(deferred_work_at);
            self.next_wake = self.next_wake.min(deferred_work_at);
            if is_pong {
                // We need not wake any more to find that peer silent.
                self.schedule_wake(now.mono);
            }
        } else if !is_stopping {
            self.settle(&mut ctx);
            self.quiet_until = self.due(now);
            self.schedule_wake(now.mono);
        }

        self.turns.judge_sealed_rounds(&mut ctx, &self.replica);
        self.signatures_of_last_event = ctx.budget.spent();
        ctx.out.take(ctx.db.into_batch())
    }

    /// When the driver has to send `Wake` if nothing else happens before. It may send it earlier.
    pub fn next_wake(&self) -> Monotonic {
        self.next_wake
    }

    /// Sets how long blocks are kept, and how much disk space is left. A node prunes nothing until
    /// this is called. While `is_paused` it deletes nothing either, because another program is
    /// reading the database, and each write would take new pages.
    pub fn set_retention(&mut self, retention: Retention, is_paused: bool) {
        if let Some(due) = self.storage.set_retention(retention, is_paused) {
            self.next_wake = self.next_wake.min(due);
            self.quiet_until = self.quiet_until.min(due);
        }
    }

    /// How many signatures the last event has checked, also those that the node remembered.
    pub fn signatures_of_last_event(&self) -> u64 {
        self.signatures_of_last_event as u64
    }

    /// Sets the least number of voters at which the node asks its peers for votes. By default it
    /// does so only in large networks.
    pub fn set_voters_for_polling(&mut self, voters: usize) {
        self.signing.set_voters_for_polling(voters);
    }

    /// The node sleeps until a part has work, or until what it reports may change without any input.
    fn schedule_wake(&mut self, now: Monotonic) {
        let interval_ms = if self.signing.is_clock_trusted() {
            CLOCK_CHECK_INTERVAL_MS
        } else {
            UNTRUSTED_CLOCK_CHECK_INTERVAL_MS
        };
        let clock_check = now.plus(interval_ms);
        let silence = self.replica.peers.next_silence(now).unwrap_or(clock_check);
        self.next_wake = self.quiet_until.min(clock_check).min(silence);
    }

    /// Lets every part do what has become possible. The chain comes first, since the others depend
    /// on it. Nothing is signed before double-sign protection has seen all that the input has
    /// brought.
    fn settle(&mut self, ctx: &mut EventContext) {
        self.handle_next_frame(ctx);
        self.follow_trust(ctx);
        self.settle_blocks(ctx);

        let confirmed_index = self.records.reads().first_confirmed_index();
        self.signing.run_double_sign_protection(ctx, &self.replica, confirmed_index);
        self.records.settle_recovery(ctx, &self.replica, &self.storage, &mut self.signing);
        ctx.at_time(self.replica.time_for_records(ctx.now), |ctx| {
            self.records.send_records(ctx, &mut self.replica, &self.storage, &self.signing);
        });

        self.forge(ctx);
        self.settle_duties(ctx);

        self.storage.settle(ctx, &mut self.replica, self.reserve.level());
        self.records.settle_reads(ctx, &self.replica, &self.signing);

        self.charge_wasted_signatures(ctx);
        self.answer_next_request(ctx);
        self.settle_peers(ctx);
    }

    /// The earliest time at which a part has work.
    fn due(&self, now: Now) -> Monotonic {
        let replica = &self.replica;
        let seals_wait_until = self.seal_fetch_paused_until(now);
        let parts = [
            Some(replica.blocks.due(now, seals_wait_until)),
            self.storage.due(replica, now.mono),
            self.reserve.due(replica, now.mono),
            Some(self.signing.due(now)),
            self.connections.due(&replica.peers),
            self.availability.due(replica, &self.signing, now),
            self.records.due(replica, &self.signing, now),
            self.members.due(replica, self.storage.record_index(), now.mono),
            self.joining.due(),
            self.work.due(),
        ];
        let earliest = parts.into_iter().flatten().fold(replica.peers.due(), Monotonic::min);
        earliest.max(now.mono)
    }

    /// Until when no seals are fetched, because a jump or the voting may make that unnecessary.
    fn seal_fetch_paused_until(&self, now: Now) -> Option<Monotonic> {
        let jump = self.storage.seal_fetch_paused_until(&self.replica, now);
        jump.or(self.signing.consensus().awaits_commits_until(now.mono))
    }

    /// Checks the headers and seals that peers have sent, and moves on to the best chain.
    fn settle_blocks(&mut self, ctx: &mut EventContext) {
        self.replica.blocks.check_headers(ctx, &mut self.replica.peers);
        if self.storage.try_jump_to_recent_seal(ctx, &mut self.replica) {
            self.signing.find_own_vote_in_seal(ctx, &self.replica);
            self.on_seal_adopted(ctx);
            self.begin_round(ctx);
            self.storage.announce_history_floor(ctx, &self.replica);
        }

        self.reserve.settle(ctx, &mut self.replica, self.storage.record_index());
        self.replica.blocks.check_seals(ctx, &mut self.replica.peers);
        if self.seal_fetch_paused_until(ctx.now).is_none() {
            self.replica.blocks.fetch_seals(ctx, &mut self.replica.peers);
        }

        self.signing.apply_certificates(ctx, &mut self.replica);
        self.replica.blocks.halt_if_inconsistent(ctx, &mut self.replica.peers);
        self.replica.blocks.read_certified_registry(&ctx.db);

        let is_clock_right =
            self.signing.is_clock_trusted() && !self.replica.peers.is_clock_behind(ctx.now);
        self.replica.blocks.review_future_blocks(ctx, is_clock_right);
        self.advance_chain(ctx);
    }

    /// Moves towards the best chain, and tells the other parts which blocks and seals that brings.
    fn advance_chain(&mut self, ctx: &mut EventContext) {
        let Some(change) = self.replica.blocks.advance(ctx, &mut self.replica.peers) else {
            return;
        };
        self.members.note_versions(ctx.now.mono, &change);
        self.records.find_own_records(ctx, &self.replica, &self.storage, &change);
        if !change.sealed.is_empty() {
            self.on_seal_adopted(ctx);
        }
    }

    /// Tells the parts that the chain has adopted a newer seal.
    fn on_seal_adopted(&mut self, ctx: &mut EventContext) {
        self.trust.on_seal_adopted(ctx, self.replica.chain().sealed().seal.index);
        self.records.on_seal_adopted(ctx, &self.replica, &self.storage);
        self.signing.on_seal_adopted(&self.replica);
        self.connections.on_seal_adopted(ctx, &self.replica);
        self.joining.on_seal_adopted(ctx, &self.replica);
        self.availability.on_seal_adopted(ctx, &self.replica);

        let state = self.replica.sealed_state();
        for (former, present) in self.members.seats().replaced(state, &self.replica.network) {
            self.availability.move_outages(ctx.now, former, present);
        }
        self.greet_new_members(ctx);
    }

    /// Forges a block if the present slot is ours. The block is checked like any other, and is sent
    /// only if our own rules accept it.
    fn forge(&mut self, ctx: &mut EventContext) {
        let intended = self.members.inquiry().intended();
        let Some(forged) = self.signing.forge(ctx, &self.replica, intended) else { return };
        let mut is_accepted = false;
        if self.replica.blocks.add_own_block(ctx, &forged) {
            self.advance_chain(ctx);
            is_accepted = self.replica.blocks.confirm_own_block(ctx, &forged);
        }
        self.signing.finish_forging(ctx, &forged, is_accepted);
    }

    /// Does what a member must do besides forging: tests, the heartbeat, the ballot, and votes on
    /// seals.
    fn settle_duties(&mut self, ctx: &mut EventContext) {
        let Node { replica, storage, signing, connections, availability, members, .. } = self;
        availability.run_member_tests(ctx, replica, connections, members.ledger());
        let intended = members.inquiry().intended();
        if let Some(round) = signing.send_heartbeat_if_due(ctx, replica, intended) {
            availability.send_test_reports(ctx, replica, round);
        }
        members.read_cold_orders(ctx, replica, storage.record_index());
        members.send_ballot(ctx, replica, storage, signing);
        let watchers = availability.ask_readers(ctx, replica);
        members.track_registry(ctx, replica, connections, watchers);
        signing.advance_consensus(
            ctx,
            replica,
            availability.presence(),
            members.registry_sources(),
        );
    }

    /// Sends peers what is new, opens and closes connections, and tells the parts which peers are
    /// gone.
    fn settle_peers(&mut self, ctx: &mut EventContext) {
        for peer in self.replica.peers.visits_to_end() {
            self.end_visit(ctx, peer);
        }

        let Node { replica, storage, signing, connections, availability, members, .. } = self;
        self.joining.settle(ctx, replica, signing, availability, members);
        replica.blocks.exchange_with_peers(ctx, &mut replica.peers);
        connections.review_addresses(ctx, replica, signing, availability.presence());
        connections.review_substitutes(replica, ctx.now.mono);
        members.inquire(ctx, replica, connections);
        availability.watch_members(ctx, replica, signing, members.registry_sources().readers);
        replica.peers.tick(ctx);

        for closed in replica.peers.take_closed() {
            let peer = closed.peer.id;
            availability.on_disconnected(ctx.now, &replica.peers, &closed);
            signing.on_disconnected(peer);
            self.work.on_disconnected(peer);
            storage.on_disconnected(peer);
            members.registry.on_disconnected(peer);
            let owes_answer = replica.blocks.on_disconnected(ctx.now.mono, peer);
            replica.peers.left(&closed, owes_answer);
        }

        availability.record_outages(ctx, replica, signing, connections.address_book());
        availability.track_progress(replica, storage, ctx.now.mono);
    }

    /// If a new round has begun, drops messages that are too old for it, and dials the masternodes
    /// that its plan names.
    fn begin_round(&mut self, ctx: &mut EventContext) {
        // Before the network starts, the plan of the first round says whom to dial.
        let round = self.replica.voting_round(ctx.now).max(self.replica.network.first_round);
        let previous_round = self.replica.blocks.enter_round(round);
        if previous_round == Some(round) {
            // A block that came late may have named another seal, and with it other jurors.
            if self.connections.is_dial_list_stale(&self.replica, round) {
                self.connections.update_dial_list(&mut self.replica, round, ctx.now);
                self.greet_new_members(ctx);
            }
            return;
        }

        self.repeat_greetings(ctx);
        self.connections.update_dial_list(&mut self.replica, round, ctx.now);
        self.greet_new_members(ctx);

        // If the clock jumps ahead for a moment, we must not drop messages that we have promised to
        // clients to keep. So with a clock that may be ahead, and has skipped a round, nothing
        // expires.
        let has_skipped = previous_round.is_some_and(|previous| previous.next() < round);
        if !(has_skipped && self.signing.may_clock_be_ahead()) {
            self.replica.blocks.expire_messages(ctx, round);
        }
    }

    /// Greets the members again, because a peer that is still catching up does not know that we are
    /// a member, and ignores us. Short rounds are skipped while no peer's chain moves.
    fn repeat_greetings(&mut self, ctx: &mut EventContext) {
        let now = ctx.now.mono;
        let tips = self.replica.peers.tip_count();
        let (greeted_at, tips_then) = self.last_greeting;
        if tips == tips_then && now.since(greeted_at) < IDLE_GREETING_GAP_MS {
            return;
        }
        self.last_greeting = (now, tips);
        for member in self.replica.member_peers() {
            self.send_addresses_and_joins(ctx, member);
        }
        for member in self.replica.member_peers() {
            self.availability.greet(ctx, &self.replica, member.id);
        }
    }

    /// Looks again at which peers are members, and greets those that have become one. A seal can
    /// change that, and so can the anchor of a new round.
    fn greet_new_members(&mut self, ctx: &mut EventContext) {
        let sealed = self.replica.chain().sealed().clone();
        for peer in self.replica.peers.update_masternodes(&sealed.state) {
            self.greet(ctx, peer);
        }
    }

    /// Tells a peer that has proven its key where our chain begins and ends. A member also gets the
    /// ids of waiting messages, addresses, our votes and a life sign. A stranger's greeting must
    /// stay short, because it does not wait for the budget.
    fn greet(&mut self, ctx: &mut EventContext, id: PeerId) {
        let Some(peer) = self.replica.peers.get(id) else { return };

        // Even a visit shows whom each side trusts, so a restart reaches boards that are cut off.
        self.trust.greet(ctx, peer);
        if peer.is_visit {
            self.availability.greet_visit(ctx, &self.replica, peer);
            return;
        }

        ctx.out.send(id, PeerMessage::Floor(self.storage.history_floor().height));
        self.replica.blocks.greet(ctx, &self.replica.peers, peer);
        if peer.masternode {
            self.send_addresses_and_joins(ctx, peer);
            self.signing.greet(ctx, id);
            self.availability.greet(ctx, &self.replica, id);
        }
    }

    /// Greets the other side of a visit as a peer, if the connection is a visit.
    fn end_visit(&mut self, ctx: &mut EventContext, peer: PeerId) {
        if self.replica.peers.end_visit(peer) {
            self.greet(ctx, peer);
        }
    }

    /// Tells a member where the others listen, and who wants to join.
    fn send_addresses_and_joins(&self, ctx: &mut EventContext, member: &Peer) {
        if self.replica.is_masternode() {
            self.connections.address_book().greet(ctx, member);
            if self.replica.network.source == Source::Members {
                self.joining.greet(ctx, member);
            }
        }
    }
}
