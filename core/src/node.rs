//! The node: hands each event to the part that it concerns, and connects the parts with each other.
//!
//! Each part is a *machine* with a task of its own, such as [`Chain`], [`Peers`] or [`Mempool`]. No machine owns another one.
//! When it needs another, this file passes that along. What a machine decides is in its own file, never in this one.
//!
//! One event goes through [`Node::step`] like this:
//!
//! 1. The clocks are compared. If the event is only a wake and nothing is due, that is all. If a new round has begun,
//!    `begin_round` prepares for it.
//! 2. The event goes to its machine. If it is a message of a peer, `node/routing.rs` says which one that is.
//! 3. `settle` lets every machine do what has become possible, so that no machine has to wake another. It runs after each event
//!    but a ping, pong, vote or proposal that has changed nothing: most events are such.
//! 4. The effects of all that are returned in order, and [`Node::next_wake`] says when to call again at the latest.
//!
//! Where several machines work together, the methods are in `node/`: blocks, seals, votes, messages and so on.
//!
//! May import: `types`, `rules`, `contract`, `p2p`, `blocks`, `finality`, `membership`, `fetch`,
//! `consensus`, `validator`, `monitor`, `records`, `retention`.

mod blocks;
mod certificates;
mod clients;
mod cold_keys;
mod dialling;
mod double_sign;
#[cfg(test)]
mod hostile;
mod joining;
mod ledger;
mod member_tests;
mod messages;
mod old_peers;
mod outages;
mod reach;
mod report;
mod requests;
mod reserve;
mod retention;
mod routing;
mod setup;
mod spaces;
mod standing;
pub mod supervisor;
#[cfg(test)]
mod tests;
mod upgrade;
mod votes;
mod watching;
mod writing;

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use crate::blocks::chain::Chain;
use crate::blocks::mempool::Mempool;
use crate::blocks::relay::Relay;
use crate::consensus::Consensus;
use crate::contract::event::step::{Input, Output};
use crate::contract::event::{Effect, Event, Outbox};
use crate::contract::event::{Request, RequestId};
use crate::contract::event_context::{EventContext, SignatureBudget};
use crate::contract::note::ClockDistrust;
use crate::contract::tables::{Overlay, Reader};
use crate::fetch::serve::RequestQueue;
use crate::fetch::sync::{self, Sync};
use crate::finality::certificates::Certificates;
use crate::finality::conflicting_certificates::ConflictKeeper;
use crate::finality::halt::Halt;
use crate::membership::ballot::BallotKeeper;
use crate::membership::join_requests::JoinRequests;
use crate::membership::ledger::LedgerFollower;
use crate::membership::versions::Versions;
use crate::monitor::member_tests::MemberTests;
use crate::monitor::outages::Outages;
use crate::monitor::presence::Presence;
use crate::monitor::watchers::Watchers;
use crate::p2p::address_book::AddressBook;
use crate::p2p::peers::Peers;
use crate::p2p::reachability::Reachability;
use crate::records::index::RecordIndex;
use crate::records::own_records::OwnRecords;
use crate::rules::plan::Plans;
use crate::rules::sealed::Anchor;
use crate::types::address::Address;
use crate::types::block::BlockBody;
use crate::types::clock::{Monotonic, Now, Round, Timestamp};
use crate::types::hash::TxId;
use crate::types::key::{SecretKey, Verifier};
use crate::types::message::Message;
use crate::types::network::Network;
use crate::types::point::{Point, SealRef};
use crate::types::sign::SignState;
use crate::validator::double_sign::DoubleSignProtection;
use crate::validator::duty::{self, DutyKeeper};
use crate::validator::evidence::EvidenceKeeper;
use crate::validator::timekeeper::Timekeeper;
use crate::validator::waking::Waking;

use blocks::Announced;
use cold_keys::ColdKeyReader;
use joining::JoinReports;
pub use reach::{Reach, RelayedMember};
use report::Progress;
use reserve::Reserve;
use retention::Past;
pub use setup::{OpenError, Setup};
use spaces::Spaces;
use standing::Membership;
pub use upgrade::SwitchStatus;

/// The wall clock is compared with the monotonic one at least this often, to notice when somebody has set it (§3).
const WAKE_MS: u64 = 1_000;

/// The deterministic core of a masternode.
pub struct Node {
    network: Rc<Network>,
    key: SecretKey,
    own: Address,
    built: Timestamp,
    verifier: Verifier,
    signed: SignState,
    double_sign: DoubleSignProtection,
    halt: Halt,
    timekeeper: Timekeeper,
    consensus: Consensus,
    certificates: Certificates,
    chain: Chain,
    ledger: LedgerFollower,
    mempool: Mempool,
    peers: Peers,
    requests: RequestQueue,
    relay: Relay,
    sync: Sync,
    duty: DutyKeeper,
    address_book: AddressBook,
    reachability: Reachability,
    join_requests: JoinRequests,
    join_reports: JoinReports,
    cold_keys: ColdKeyReader,
    ballot: BallotKeeper,
    versions: Versions,
    waking: Waking,
    own_records: OwnRecords,
    record_index: RecordIndex,
    spaces: Spaces,
    past: Past,
    reserve: Reserve,
    presence: Presence,
    outages: Outages,
    watchers: Watchers,
    member_tests: MemberTests,
    evidence: EvidenceKeeper,
    conflicts: ConflictKeeper,
    membership: Membership,
    /// Whether we have had all blocks at some time since the start.
    has_caught_up: bool,
    /// See `Request::ForgeAlone`: the last seal when our operator asked for it.
    forges_alone_after: Option<u64>,
    /// The present round, once an event has come in it.
    round: Option<Round>,
    /// The anchor of the plan from which we have taken our dial list.
    dialled: SealRef,
    /// When `review_addresses` has last run, and whether we have heard something about addresses since.
    addresses_reviewed: Monotonic,
    has_address_news: bool,
    /// Blocks that came before their slot has begun by our clock, or before the seal that they name.
    early: VecDeque<Announced>,
    /// Messages that clients have submitted, each with its round. They are on disk until that is over.
    submitted: BTreeMap<TxId, Round>,
    /// The tip and the seal that peers have last heard of from us, and when.
    announced: Point,
    announced_seal: u64,
    announced_at: Monotonic,
    started: Monotonic,
    progress: Progress,
    refused_blocks: BTreeMap<&'static str, u64>,
    next_wake: Monotonic,
    /// Before this there is nothing to do but to compare the clocks, unless something happens.
    quiet_until: Monotonic,
}

/// The stored chain without the blocks that are too early, and its newest bodies.
fn open_chain(
    network: &Rc<Network>,
    verifier: &Verifier,
    now: Now,
    db: &dyn Reader,
) -> Result<(Chain, Vec<BlockBody>), OpenError> {
    let plans = Rc::new(Plans::new(network.clone(), Rc::new(Anchor::genesis(network))));
    let (mut chain, recent) =
        Chain::open(network.clone(), plans, verifier.clone(), db).map_err(OpenError::Damaged)?;
    chain.skip_early(now.wall, db);
    Ok((chain, recent))
}

impl Node {
    /// Opens a node on its database and goes on where it stopped.
    pub fn open(setup: Setup, now: Now, db: &dyn Reader) -> Result<Node, OpenError> {
        let peers = setup.peers();
        let Setup { network, key, seed, built, mut signed, seen, verifier, limits, .. } = setup;
        let certificates = Certificates::open(network.clone(), verifier.clone(), db)
            .map_err(OpenError::Damaged)?;
        let (chain, recent) = open_chain(&network, &verifier, now, db)?;
        let (own, signs) = (network.address_of(&key.public()), (&mut signed, &seen));
        let (public, tip, known) = (key.public(), &chain.tip().point, verifier.clone());
        let double_sign =
            DoubleSignProtection::open(public, network.clone(), known, tip, signs, db);
        let mut node = Node {
            duty: DutyKeeper::open(own, &network, now, db),
            consensus: Consensus::new(network.clone(), key.clone(), verifier.clone()),
            relay: Relay::new(network.clock.slot_ms),
            sync: Sync::new(network.clock.slot_ms, limits.asked),
            announced: chain.tip().point,
            announced_seal: chain.certified_index(),
            announced_at: now.mono,
            timekeeper: Timekeeper::default(),
            round: None,
            dialled: chain.sealed().seal,
            address_book: AddressBook::open(&network, db),
            reachability: Reachability::new(setup.listen, setup.public),
            addresses_reviewed: Monotonic(0),
            has_address_news: true,
            join_requests: JoinRequests::open(db),
            join_reports: JoinReports::default(),
            ballot: BallotKeeper::open(key.public(), db),
            cold_keys: ColdKeyReader::default(),
            versions: Versions::after(&recent, now.mono),
            waking: Waking::new(chain.sealed(), &public, signed.vote),
            own_records: OwnRecords::open(db),
            record_index: RecordIndex::open(db),
            spaces: Spaces::default(),
            reserve: Reserve::default(),
            past: Past::open(&network, &verifier, db),
            membership: Membership::open(&network, chain.sealed().seal.index, &own, db),
            has_caught_up: false,
            forges_alone_after: None,
            presence: Presence::default(),
            outages: Outages::open(own, now.mono, outages::newest_block(&network, &chain), db),
            watchers: Watchers::open(key.public(), setup.contact, now.mono, db),
            member_tests: MemberTests::new(own, setup.is_metered, seed),
            evidence: EvidenceKeeper::open(db),
            conflicts: ConflictKeeper::open(db),
            early: VecDeque::new(),
            submitted: BTreeMap::new(),
            started: now.mono,
            progress: Progress::new(chain.tip().point, chain.certified_index(), now.mono),
            refused_blocks: BTreeMap::new(),
            next_wake: now.mono,
            quiet_until: now.mono,
            ledger: LedgerFollower::new(network.clone()),
            network,
            key,
            own,
            built,
            verifier,
            signed,
            certificates,
            double_sign,
            halt: Halt::open(db).map_err(OpenError::Damaged)?,
            chain,
            mempool: Mempool::after(&recent, limits),
            peers,
            requests: RequestQueue::default(),
        };
        node.load_submitted(now, db);
        Ok(node)
    }

    /// [`Node::step`] for a driver that knows only events and effects. To its peers, such a node is like one of release 0.2.0.
    pub fn handle(&mut self, now: Now, event: Event, db: &dyn Reader) -> Vec<Effect> {
        self.handle_with(now, event, Vec::new(), db)
    }

    /// The same with requests of clients that have come at the same time. All share one flush.
    pub fn handle_with(
        &mut self,
        now: Now,
        event: Event,
        requests: Vec<(RequestId, Request)>,
        db: &dyn Reader,
    ) -> Vec<Effect> {
        let outputs = self.step(now, event.into(), requests, db);
        outputs.into_iter().filter_map(Output::into_effect).collect()
    }

    /// Takes in one input, and the requests of clients that have come at the same time. The caller carries out the outputs in
    /// their order (`contract/event.rs`).
    pub fn step(
        &mut self,
        now: Now,
        input: Input,
        requests: Vec<(RequestId, Request)>,
        db: &dyn Reader,
    ) -> Vec<Output> {
        let (db, out, budget) = (Overlay::new(db), Outbox::default(), SignatureBudget::default());
        let mut ctx = EventContext { now, db, out, budget };
        let (built, ahead) = (self.built, self.peers.is_clock_ahead(now));
        let notes = self.timekeeper.observe(now, &self.network, built, &self.signed, ahead);
        let steady = notes.is_empty();
        for note in notes {
            ctx.out.note(note);
        }
        if !steady {
            // Our record may have waited for a clock that we can trust.
            self.addresses_reviewed = Monotonic(0);
        }
        let is_quiet = steady && now.mono < self.quiet_until && requests.is_empty();
        if is_quiet && matches!(input, Input::Event(Event::Wake)) {
            self.next_wake = self.quiet_until.min(now.mono.plus(WAKE_MS));
            return Vec::new();
        }
        let is_routine = matches!(&input, Input::Event(Event::Received { message, .. }) if self.is_routine(message));
        let standing = |node: &Node| {
            (node.peers.standing(now), node.consensus.due(), node.signed, node.spaces.reads.due())
        };
        let before = (is_quiet && is_routine).then(|| standing(self));
        let is_stopping = matches!(input, Input::Stopping);
        self.begin_round(&mut ctx);
        self.route(&mut ctx, input);
        for (id, request) in requests {
            self.take_client(&mut ctx, id, request);
        }
        if before.is_some_and(|before| before == standing(self)) {
            self.next_wake = self.quiet_until.min(now.mono.plus(WAKE_MS));
        } else if !is_stopping {
            self.settle(&mut ctx);
        }
        self.spare_old_peers(&mut ctx);
        ctx.out.take_outputs(ctx.db.into_batch())
    }

    /// Whether a message concerns nothing but its connection and the voting. Our own votes concern double-sign protection, too.
    fn is_routine(&self, message: &Message) -> bool {
        let is_vote = matches!(message, Message::Vote(_) | Message::Proposal(_));
        matches!(message, Message::Ping { .. } | Message::Pong { .. })
            || matches!(message, Message::Space(it) if it.is_of_read())
            || is_vote && message.votes().iter().all(|vote| vote.voter != self.key.public())
    }

    /// When the driver has to send `Wake` if nothing else happens before. It may send it earlier.
    pub fn next_wake(&self) -> Monotonic {
        self.next_wake
    }

    /// Lets every machine do what has become possible. The chain comes first, since the others depend on it.
    fn settle(&mut self, ctx: &mut EventContext) {
        let blamed = self.sync.check_headers(ctx, &mut self.peers, &mut self.chain);
        if let Some((peer, reason)) = blamed {
            self.peers.ban(ctx, peer, reason);
        }
        self.settle_jump(ctx);
        self.settle_reserve(ctx);
        self.settle_certificates(ctx);
        self.read_certified_registry(&ctx.db);
        self.chain.readmit_early(ctx.now.wall, &ctx.db);
        if self.timekeeper.distrust().is_none() && !self.peers.is_clock_behind(ctx.now) {
            self.chain.leave_early(ctx.now.wall, &ctx.db);
        }
        self.settle_chain(ctx);
        self.run_double_sign_protection(ctx);
        self.send_records(ctx);
        self.forge(ctx);
        self.run_member_tests(ctx);
        self.heartbeat(ctx);
        self.read_cold_orders(ctx);
        self.send_ballot(ctx);
        self.settle_votes(ctx);
        self.settle_past(ctx);
        self.record_index.set_waiting(self.past.backfill.lacks_records());
        self.record_index.tick(&mut ctx.db, &self.network, self.chain.sealed(), ctx.now.mono);
        self.settle_spaces(ctx);
        self.answer_request(ctx);
        self.settle_join_reports(ctx);
        self.announce_tip(ctx);
        self.relay.tick(ctx, &self.mempool, &mut self.peers);
        let inputs = sync::SyncInputs { chain: &self.chain, relay: &self.relay };
        self.sync.tick(ctx, &inputs, &mut self.peers);
        self.review_addresses(ctx);
        self.watch_members(ctx);
        self.peers.tick(ctx);
        for closed in self.peers.take_closed() {
            let peer = closed.peer.id;
            self.presence.disconnected(ctx.now, &closed.peer);
            self.note_loss(ctx.now, &closed);
            self.relay.disconnected(ctx.now.mono, peer);
            self.consensus.disconnected(peer);
            self.requests.disconnected(peer);
            if let Some(older) = &mut self.past.older_seals {
                older.disconnected(peer);
            }
            let owes = self.sync.disconnected(peer) | self.certificates.disconnected(peer);
            self.peers.left(&closed, owes);
        }
        self.record_outages(ctx);
        self.track_progress(ctx.now.mono);
        self.plan_wake(ctx.now);
    }

    fn plan_wake(&mut self, now: Now) {
        let walks_at =
            self.past.jump.holds_walk_until(now, &self.chain).unwrap_or(self.certificates.due());
        let mut due = self.peers.due().min(self.sync.due()).min(walks_at);
        due = self.past.due(now.mono).map_or(due, |at| due.min(at.max(now.mono)));
        due = due.min(self.consensus.due());
        due = self.relay.due().map_or(due, |at| due.min(at));
        due = self.join_reports.due().map_or(due, |at| due.min(at));
        due = self.addresses_due().map_or(due, |at| due.min(at));
        due = self.presence_due().map_or(due, |at| due.min(at.max(now.mono)));
        due = self.outages_due().map_or(due, |at| due.min(at.max(now.mono)));
        due =
            self.record_index.due(self.chain.sealed()).map_or(due, |at| due.min(at.max(now.mono)));
        let asked = [self.requests.due(), self.spaces.reads.due(), self.spaces.parts.due()];
        due = asked.into_iter().flatten().fold(due, Monotonic::min);
        due = due.min(now.mono.plus(self.duty.due_in_ms(now.wall)));
        due = due.min(self.early_due(now));
        let test_at = self.member_tests.due(now.wall);
        due = test_at.map_or(due, |at| due.min(now.mono.plus(at.since(now.wall))));
        let has_work =
            self.chain.has_work() || self.sync.has_headers() || self.certificates.has_work();
        let has_work = has_work || self.has_writers_to_count();
        if has_work || self.has_records_to_send(now) || self.has_cold_orders_to_read() {
            due = now.mono;
        }
        self.quiet_until = due;
        self.next_wake = due.min(now.mono.plus(WAKE_MS));
    }

    /// If a new round has begun, drops messages that are too old for it, and dials the masternodes that its plan names.
    fn begin_round(&mut self, ctx: &mut EventContext) {
        let clock = self.network.clock;
        // Before the origin the plan of the first round says whom to dial.
        let now = clock.at(ctx.now.wall).map_or(self.network.first_round, |(round, _)| round);
        let round = now.max(self.network.first_round);
        if self.round == Some(round) {
            // A block that came late may have named another seal, and with it other jurors.
            if self.chain.state().anchor_of(round) != self.dialled {
                self.dial_anew(round, ctx.now);
                self.recognise_members(ctx);
            }
            return;
        }
        let before = self.round.replace(round);
        self.introduce_to_all(ctx);
        self.greet_all_watchers(ctx);
        self.dial_anew(round, ctx.now);
        self.recognise_members(ctx);
        // If the clock jumps ahead for a moment, we must not drop messages that we have promised to clients to keep. So with a
        // clock that may be ahead, and has skipped a round, nothing expires.
        let distrust = self.timekeeper.distrust();
        let may_be_ahead =
            matches!(distrust, Some(ClockDistrust::Stepped | ClockDistrust::AheadOfPeers));
        let skips = before.is_some_and(|before| before.next() < round);
        if !(may_be_ahead && skips) {
            self.mempool.expire(round);
            self.relay.retain(&self.mempool);
            self.expire_submitted(ctx, round);
        }
    }

    /// Forges a block if the present slot is ours and nothing speaks against it.
    fn forge(&mut self, ctx: &mut EventContext) {
        let inputs = duty::ForgeInputs {
            network: &self.network,
            chain: &self.chain,
            peers: &self.peers,
            mempool: &self.mempool,
            evidence: &self.evidence,
            verifier: &self.verifier,
            key: &self.key,
            distrust: self.timekeeper.distrust(),
            forges_alone: self.forges_alone_after == Some(self.chain.sealed().seal.index)
                && self.chain.tip().point.height == self.sealed_height(),
            signing_blocked: self.signing_blocked(ctx),
            settled: ctx.now.mono.since(self.started) >= self.network.clock.slot_ms,
        };
        if let Some(forged) = self.duty.tick(ctx, &inputs, &self.signed) {
            self.own_block(ctx, forged);
        }
    }
}
