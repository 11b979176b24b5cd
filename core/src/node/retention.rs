//! Connects pruning, the jump and the fetching of older blocks (`retention.rs`) with the rest of the node.

use std::collections::BTreeSet;
use std::rc::Rc;

use super::Node;
use crate::blocks::chain::Chain;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::note::Note;
use crate::contract::pruned::{self, Floor};
use crate::contract::status::KeptStatus;
use crate::contract::tables::{self, Reader};
use crate::fetch::sync::Sync;
use crate::finality::certificates::Certificates;
use crate::finality::halt::HaltReason;
use crate::membership::past;
use crate::p2p::peers::Peer;
use crate::retention::backfill::Backfill;
use crate::retention::backfill::Outcome;
use crate::retention::jump::{Jump, Landing};
use crate::retention::policy::{Keep, Retention};
use crate::retention::pruner::Pruner;
use crate::retention::serve::Sources;
use crate::rules::plan::Plans;
use crate::rules::refusal::Refusal;
use crate::rules::sealed::Anchor;
use crate::types::clock::{Height, Monotonic, Now};
use crate::types::key::{PublicKey, Verifier};
use crate::types::message::Message;
use crate::types::message::past::{PastAnswer, PastQuestion};
use crate::types::name::title;
use crate::types::network::Network;
use crate::types::seal::Quorum;

/// The machines that decide how much of the past is here.
pub(super) struct Past {
    /// As peers have last been told.
    pub floor: Floor,
    pub pruner: Pruner,
    pub jump: Jump,
    pub backfill: Backfill,
    /// Fetches the seals below the floor, for an archive node.
    pub older_seals: Option<Certificates>,
}

impl Past {
    pub(super) fn open(network: &Rc<Network>, verifier: &Verifier, db: &dyn Reader) -> Past {
        Past {
            floor: Floor::of(db),
            pruner: Pruner::default(),
            jump: Jump::new(network.clone(), verifier.clone()),
            backfill: Backfill::open(network, db),
            older_seals: None,
        }
    }

    /// When one of them has something to do next.
    pub(super) fn due(&self, now: Monotonic) -> Option<Monotonic> {
        let older = self.older_seals.as_ref().map(|it| if it.has_work() { now } else { it.due() });
        [self.pruner.due(), self.jump.due(), self.backfill.due(), older].into_iter().flatten().min()
    }
}

impl Node {
    /// Says for how long blocks are kept, and how much room is left. Without this a node prunes nothing. While `is_paused` it
    /// deletes nothing either: another program reads the database, and each write would take new pages.
    pub fn set_retention(&mut self, retention: Retention, is_paused: bool) {
        self.past.pruner.set(retention, is_paused);
        if let Some(due) = self.past.pruner.due() {
            (self.next_wake, self.quiet_until) =
                (self.next_wake.min(due), self.quiet_until.min(due));
        }
    }

    /// Whether older records or blocks are being fetched.
    pub fn is_fetching_past(&self) -> bool {
        self.past.backfill.status() != (None, None)
    }

    /// The connected members that say they have all blocks from a height on, as people call them.
    pub fn holders(&self, height: Height) -> impl Iterator<Item = String> {
        let has = move |peer: &&Peer| {
            peer.masternode && peer.floor.is_none_or(|floor| !pruned::is_above(floor, height))
        };
        let keys: BTreeSet<_> =
            self.peers.ready().filter(has).filter_map(|peer| peer.key).collect();
        keys.into_iter().map(|key| self.called(&key))
    }

    fn called(&self, key: &PublicKey) -> String {
        let (address, name) = self.names().of(key);
        title(name, &address)
    }

    /// Lets the jump do what is due. It comes before the chain, which it may replace.
    pub(super) fn settle_jump(&mut self, ctx: &mut EventContext) {
        if self.halt.is_halted() || self.chain.needs_update() {
            self.past.jump.stop();
            return;
        }
        let is_archive = self.past.pruner.retention().keep == Keep::All;
        let landing = self.past.jump.tick(ctx, &self.chain, &mut self.peers, is_archive);
        let Some(landing) = landing.filter(|it| it.is_above(self.chain.adopted().index)) else {
            return;
        };
        match landing.contradiction(&ctx.db, self.chain.sealed()) {
            Some(certificate) => self.halt_on_other_history(ctx, certificate.clone()),
            None => self.land(ctx, &landing),
        }
    }

    /// Fetches older blocks and prunes, and tells peers when the floor has moved.
    pub(super) fn settle_past(&mut self, ctx: &mut EventContext) {
        let past = &mut self.past;
        past.backfill.set_archive(past.pruner.retention().keep == Keep::All, &ctx.db);
        let index = &mut self.record_index;
        past.backfill.tick(ctx, (&self.network, self.chain.sealed()), &mut self.peers, index);
        if past.pruner.tick(ctx, &self.chain, (&self.peers, &self.versions), index)
            | self.fetch_older_seals(ctx)
        {
            self.announce_floor(ctx);
        }
    }

    /// A peer answers with `Past`, `State` or `Gone`.
    pub(super) fn receive_past(
        &mut self,
        ctx: &mut EventContext,
        (from, request): (PeerId, u32),
        message: &Message,
        bytes: u32,
    ) {
        if self.past.jump.receive(ctx.now.mono, (from, request), message, &mut self.peers) {
            return self.peers.answered(from, true, bytes);
        }
        let past = if let Message::Past { answer, .. } = message { Some(&**answer) } else { None };
        let page = if let Some(PastAnswer::Blocks { blocks, next }) = past {
            Some((&blocks[..], *next))
        } else {
            None
        };
        match self.past.backfill.receive(
            ctx,
            (from, request),
            page,
            (&self.network, &mut self.peers),
        ) {
            Outcome::Unasked => {}
            Outcome::Stored(count) => {
                self.peers.answered(from, true, bytes);
                for block in page.into_iter().flat_map(|(blocks, _)| blocks).take(count) {
                    let at = (block.header.header.height, block.header.header.timestamp);
                    self.own_records.look_into(ctx, &self.key.public(), at, &block.messages);
                }
            }
            Outcome::Contradicts => {
                if let Some(stored) = tables::seal(&ctx.db, self.chain.sealed().seal.index) {
                    self.halt_on_other_history(ctx, stored.seal.certificate);
                }
            }
        }
    }

    /// Answers a peer's question about the past.
    pub(super) fn answer_past(
        &self,
        ctx: &mut EventContext,
        to: PeerId,
        request: u32,
        question: &PastQuestion,
    ) {
        let sealed = &self.chain.sealed().checkpoint;
        let sources =
            Sources { db: &ctx.db, network: &self.network, sealed, index: &self.record_index };
        let answer = sources
            .answer(question)
            .map(|answer| Message::Past { request, answer: Box::new(answer) });
        ctx.out.send(to, answer.unwrap_or(Message::Gone { request }));
    }

    /// Whether seals are fetched one by one at present.
    pub(super) fn may_walk(&self, now: Now) -> bool {
        self.past.jump.holds_walk_until(now, &self.chain).is_none()
    }

    pub(super) fn kept_status(&self) -> KeptStatus {
        let past = &self.past;
        let (fetching_records, fetching_blocks) = past.backfill.status();
        KeptStatus {
            first_height: past.floor.height,
            first_seal: past.floor.seal,
            keep_ms: past.pruner.retention().keep_ms(),
            pruning: past.pruner.is_running(),
            pruning_waits_for: past.pruner.waits_for().map(|key| self.called(&key)),
            jump: past.jump.state(),
            fetching_records,
            fetching_blocks,
        }
    }

    /// Stores the start, and opens the chain again on it.
    fn land(&mut self, ctx: &mut EventContext, landing: &Landing) {
        let from = self.chain.sealed().seal.index;
        landing.store(&mut ctx.db, self.chain.sealed(), &self.record_index);
        let (network, verifier) = (self.network.clone(), self.verifier.clone());
        let plans = Rc::new(Plans::new(network.clone(), Rc::new(Anchor::genesis(&network))));
        let certificates = Certificates::open(network.clone(), verifier.clone(), &ctx.db);
        let chain = Chain::open(network, plans, verifier, &ctx.db);
        // All that they read was just written. If the disk fails under it, the driver drops this event.
        let (Ok(certificates), Ok((chain, recent))) = (certificates, chain) else { return };
        (self.certificates, self.chain) = (certificates, chain);
        self.mempool.restart(&recent);
        self.load_submitted(ctx.now, &ctx.db);
        self.relay.retain(&self.mempool);
        self.sync = Sync::after(&self.sync);
        (self.past.backfill, self.past.older_seals) =
            (Backfill::open(&self.network, &ctx.db), None);
        self.past.pruner.restart();
        let sealed = self.chain.sealed().clone();
        let (seal, point, round) =
            (sealed.seal, sealed.checkpoint.point(), sealed.checkpoint.round);
        ctx.out.note(Note::Jumped { from, seal, point });
        ctx.out.note(Note::Sealed { seal, point, round, delay_ms: None });
        let slot = self.chain.tip().at.unwrap_or_default().1;
        ctx.out.note(Note::TipChanged { tip: point, round, slot, undone: 0 });
        if let Some(stored) = tables::seal(&ctx.db, seal.index) {
            self.scan_certificate(ctx, &stored.seal.certificate);
        }
        self.membership.was_member |=
            past::was_member(&ctx.db, &self.network, seal.index, &self.own);
        self.adopted(ctx);
        self.begin_round(ctx);
        self.announce_floor(ctx);
    }

    /// Returns whether the last of them has come.
    fn fetch_older_seals(&mut self, ctx: &mut EventContext) -> bool {
        let Some(missing) = self.past.backfill.missing_seals() else {
            self.past.older_seals = None;
            return false;
        };
        let open =
            || Certificates::older(self.network.clone(), self.verifier.clone(), &ctx.db, missing);
        let older = self.past.older_seals.get_or_insert_with(open);
        if let Some((peer, reason)) = older.check(ctx, &mut self.peers).blamed {
            self.peers.ban(ctx, peer, reason);
        }
        if older.last().index < missing.1 {
            older.tick(ctx, &mut self.peers);
        }
        self.past.backfill.seals_came(&mut ctx.db, older.last().index)
    }

    fn announce_floor(&mut self, ctx: &mut EventContext) {
        self.past.floor = Floor::of(&ctx.db);
        let peers = self.peers.ready().map(|peer| peer.id).collect();
        ctx.out.broadcast(peers, Message::Floor(self.past.floor.height));
    }

    /// Voters have sealed a history without a block that we hold as sealed.
    fn halt_on_other_history(&mut self, ctx: &mut EventContext, certificate: Quorum) {
        let voters = self.certificates.voters(certificate.checkpoint.index, &ctx.db);
        let reason = HaltReason::Refused {
            certificate: Box::new(certificate),
            why: Refusal::ConflictsWithSeal,
        };
        self.halt(ctx, reason, &voters);
    }
}
