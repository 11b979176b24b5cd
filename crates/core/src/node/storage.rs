//! The part of the node that decides which blocks are on disk. It prunes old blocks, jumps ahead
//! when the node is far behind, fetches older blocks afterwards (`retention.rs`), and indexes the
//! records in them.

use std::rc::Rc;

use super::replica::Replica;
use crate::contract::event::{DiskReserve, PeerId};
use crate::contract::event_context::EventContext;
use crate::contract::pruned::{self, Floor};
use crate::contract::status::KeptStatus;
use crate::contract::tables::{self, DbView};
use crate::finality::certificates::Certificates;
use crate::records::index::RecordIndex;
use crate::retention::backfill::{Backfill, PageOutcome};
use crate::retention::eviction::Evictor;
use crate::retention::jump::Jump;
use crate::retention::policy::{Keep, Retention};
use crate::retention::pruner::Pruner;
use crate::retention::serve::HistoryServer;
use crate::types::clock::{Height, Monotonic, Now};
use crate::types::message::PeerMessage;
use crate::types::message::past::{OldBlock, PastAnswer, PastQuestion};
use crate::types::network::Network;
use crate::types::seal::Seal;

/// Owns pruning, the jump, the fetching of older blocks, and the index of records.
pub(super) struct Storage {
    /// The oldest block and seal from which our chain is complete, as last announced to peers.
    history_floor: Floor,
    pruner: Pruner,
    evictor: Evictor,
    /// The height below which records are evicted, as the database has it.
    evicted_below: Option<Height>,
    jump: Jump,
    backfill: Backfill,
    /// Fetches the seals below the floor, for an archive node.
    older_seal_fetcher: Option<Certificates>,
    record_index: RecordIndex,
}

impl Storage {
    pub(super) fn open(replica: &Replica, db: &dyn DbView) -> Storage {
        Storage {
            history_floor: Floor::of(db),
            pruner: Pruner::default(),
            evictor: Evictor::default(),
            evicted_below: pruned::records_evicted_below(db),
            jump: Jump::new(replica.network.clone(), replica.verifier.clone()),
            backfill: Backfill::open(&replica.network, db),
            older_seal_fetcher: None,
            record_index: RecordIndex::open(db),
        }
    }

    pub(super) fn history_floor(&self) -> &Floor {
        &self.history_floor
    }

    pub(super) fn backfill(&self) -> &Backfill {
        &self.backfill
    }

    pub(super) fn record_index(&self) -> &RecordIndex {
        &self.record_index
    }

    /// When pruning, a jump, the fetching of older blocks or the index next has work.
    pub(super) fn due(&self, replica: &Replica, now: Monotonic) -> Option<Monotonic> {
        let older = match &self.older_seal_fetcher {
            Some(fetcher) if fetcher.has_seals_to_verify() => Some(now),
            Some(fetcher) => Some(fetcher.due()),
            None => None,
        };
        let index = self.record_index.due(replica.chain().sealed());
        let times = [
            self.pruner.due(),
            self.eviction_due(),
            self.jump.due(),
            self.backfill.due(),
            older,
            index,
        ];
        times.into_iter().flatten().min()
    }

    /// Sets how long blocks are kept, and returns when pruning has work next.
    pub(super) fn set_retention(
        &mut self,
        retention: Retention,
        is_paused: bool,
    ) -> Option<Monotonic> {
        self.pruner.set_retention(retention, is_paused);
        self.pruner.due()
    }

    pub(super) fn set_disk_outgrown(&mut self, is_outgrown: bool) {
        self.evictor.set_disk_outgrown(is_outgrown);
    }

    /// The height below which records were deleted to make room, if any were.
    pub(super) fn evicted_below(&self) -> Option<Height> {
        self.evicted_below
    }

    /// Goes on with a network that lists another checkpoint.
    pub(super) fn set_network(&mut self, network: &Rc<Network>) {
        self.jump.set_network(network.clone());
        self.older_seal_fetcher = None;
    }

    /// Whether we lack blocks that others have.
    pub(super) fn is_behind(&self, replica: &Replica, now: Monotonic) -> bool {
        let is_jumping = self.jump.is_proven_behind();
        is_jumping
            || replica.chain().is_behind()
            || replica.chain().expects_bodies(now)
            || replica.blocks.sync().is_running()
    }

    /// Until when seals are not fetched one by one, because a jump may make that unnecessary.
    pub(super) fn seal_fetch_paused_until(&self, replica: &Replica, now: Now) -> Option<Monotonic> {
        self.jump.delays_seal_fetch_until(now, replica.chain())
    }

    /// Takes the next step of a jump to a recent seal. Returns whether the jump is complete and has
    /// replaced the chain.
    pub(super) fn try_jump_to_recent_seal(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
    ) -> bool {
        if replica.blocks.halt().is_halted() || replica.blocks.chain().needs_update() {
            self.jump.stop();
            return false;
        }
        // After a jump all records are fetched, and a node that has evicted some has no room.
        let lacks_room = self.evicted_below.is_some();
        // A jump loses the members' figures, which a reader needs to pay them.
        let avoids_jumps = self.pruner.retention().keep == Keep::All
            || lacks_room
            || replica.network.is_reader(&replica.key.public());

        let landing = self.jump.tick(ctx, replica.blocks.chain(), &mut replica.peers, avoids_jumps);
        let Some(landing) = landing else { return false };
        if !landing.lands_above_seal(replica.blocks.chain().seals().adopted().index) {
            return false;
        }

        if let Some(certificate) =
            landing.conflicting_certificate(&ctx.db, replica.blocks.chain().sealed())
        {
            replica.blocks.halt_on_other_history(ctx, certificate.clone());
            return false;
        }

        landing.store(&mut ctx.db, replica.blocks.chain().sealed(), &self.record_index);
        if !replica.blocks.reopen(ctx, &replica.verifier) {
            return false;
        }

        self.backfill = Backfill::open(&replica.network, &ctx.db);
        self.older_seal_fetcher = None;
        self.evicted_below = None;
        self.pruner.restart();
        true
    }

    /// Fetches older blocks, prunes and indexes, and tells peers when our oldest block has changed.
    pub(super) fn settle(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        reserve: DiskReserve,
    ) {
        self.settle_eviction(ctx, replica);

        // Old blocks must not take the room that the node needs to go on voting.
        let lacks_room = reserve >= DiskReserve::HalfUsed && self.evictor.is_disk_outgrown();
        self.backfill.set_paused(lacks_room);
        self.backfill.set_archive(self.pruner.retention().keep == Keep::All, &ctx.db);
        let chain = replica.blocks.chain();
        let index = &mut self.record_index;
        self.backfill.tick(ctx, &replica.network, chain.sealed(), &mut replica.peers, index);

        let has_pruned = self.pruner.tick(ctx, chain, index);
        let has_all_seals = self.fetch_older_seals(ctx, replica);
        if has_pruned || has_all_seals {
            self.announce_history_floor(ctx, replica);
        }

        self.record_index.set_paused(self.backfill.lacks_records());
        let sealed = replica.blocks.chain().sealed();
        self.record_index.tick(&mut ctx.db, &replica.network, sealed, ctx.now.mono);
    }

    /// Handles a peer's answer `Past`, `State` or `Gone`. Returns the older blocks that were
    /// stored.
    pub(super) fn on_answer<'a>(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        from: PeerId,
        request: u32,
        message: &'a PeerMessage,
        bytes: u32,
    ) -> &'a [OldBlock] {
        // The jump, eviction and backfill all send such requests, so each is offered the answer.
        let was_asked_by_jump =
            self.jump.receive(ctx.now.mono, from, request, message, &mut replica.peers);
        if was_asked_by_jump {
            replica.peers.answered(from, was_asked_by_jump, bytes);
            return &[];
        }

        let page = if let PeerMessage::Past { answer, .. } = message
            && let PastAnswer::Blocks { blocks, next } = &**answer
        {
            Some((&blocks[..], *next))
        } else {
            None
        };
        let was_asked_by_evictor = self.evictor.on_answer(from, request, page.is_some());
        if was_asked_by_evictor {
            replica.peers.answered(from, was_asked_by_evictor, bytes);
            return &[];
        }

        match self.backfill.receive(ctx, from, request, page, &replica.network, &mut replica.peers)
        {
            PageOutcome::Unasked => {}
            PageOutcome::Stored(count) => {
                let was_asked = true;
                replica.peers.answered(from, was_asked, bytes);
                if let Some((blocks, _)) = page {
                    return &blocks[..count.min(blocks.len())];
                }
            }
            PageOutcome::Contradicts => {
                if let Some(stored) =
                    tables::seal(&ctx.db, replica.blocks.chain().sealed().seal.index)
                {
                    replica.blocks.halt_on_other_history(ctx, stored.seal.certificate);
                }
            }
        }
        &[]
    }

    /// Hands the seals that a peer has sent to whoever has asked for them: the chain, or the
    /// fetching of older seals.
    pub(super) fn on_seals(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        from: PeerId,
        request: u32,
        seals: &[Seal],
        bytes: u32,
    ) {
        let mut result = replica.blocks.on_seals(ctx, &mut replica.peers, from, request, seals);
        if let Ok(was_asked) = result
            && let Some(older) = &mut self.older_seal_fetcher
        {
            let received = older.receive(ctx, &mut replica.peers, from, request, seals);
            result = received.map(|was_asked_as_older| was_asked || was_asked_as_older);
        }
        match result {
            Ok(was_asked) => replica.peers.answered(from, was_asked, bytes),
            Err(reason) => replica.peers.ban(ctx, from, reason),
        }
    }

    pub(super) fn on_peer_tip(&mut self) {
        if let Some(older) = &mut self.older_seal_fetcher {
            older.on_tip_moved();
        }
    }

    pub(super) fn on_disconnected(&mut self, peer: PeerId) {
        if let Some(older) = &mut self.older_seal_fetcher {
            older.on_disconnected(peer);
        }
    }

    /// Answers a peer's `WantPast`, with which it jumps ahead or fetches older blocks.
    pub(super) fn answer_history_request(
        &self,
        ctx: &mut EventContext,
        replica: &Replica,
        to: PeerId,
        request: u32,
        question: &PastQuestion,
    ) {
        let sealed = &replica.chain().sealed().checkpoint;
        let server = HistoryServer {
            db: &ctx.db,
            network: &replica.network,
            sealed,
            index: &self.record_index,
        };
        let reply = match server.answer(question) {
            Some(answer) if !self.evictor.must_decline(question) => {
                PeerMessage::Past { request, answer: Box::new(answer) }
            }
            _ => PeerMessage::Gone { request },
        };
        ctx.out.send(to, reply);
    }

    pub(super) fn status(&self, replica: &Replica) -> KeptStatus {
        let (fetching_records, fetching_blocks) = self.backfill.status();
        KeptStatus {
            first_height: self.history_floor.height,
            first_seal: self.history_floor.seal,
            keep_ms: self.pruner.keep_ms(replica.network.clock.round_ms()),
            pruning: self.pruner.is_running(),
            pruning_waits_for: None,
            jump: self.jump.state(),
            fetching_records,
            fetching_blocks,
        }
    }

    /// When eviction has work next. It is the last resort after pruning.
    fn eviction_due(&self) -> Option<Monotonic> {
        let due = self.evictor.due()?;
        let is_needed = self.pruner.is_at_limit() && !self.backfill.lacks_records();
        is_needed.then_some(due)
    }

    /// Evicts old records, or begins to fetch them back if the owner now wants all.
    fn settle_eviction(&mut self, ctx: &mut EventContext, replica: &Replica) {
        if self.pruner.retention().keep == Keep::All && self.evicted_below.is_some() {
            self.evicted_below = None;
            pruned::end_eviction(&mut ctx.db);
            self.backfill = Backfill::open(&replica.network, &ctx.db);
        } else if self.eviction_due().is_some_and(|at| at <= ctx.now.mono) {
            let sealed = replica.chain().sealed();
            let own = replica.key.public();
            self.evictor.tick(ctx, sealed, &replica.peers, &self.record_index, &own);
            self.evicted_below = pruned::records_evicted_below(&ctx.db);
        }
    }

    /// Fetches the seals below the floor, and returns whether the last missing one has just
    /// arrived.
    fn fetch_older_seals(&mut self, ctx: &mut EventContext, replica: &mut Replica) -> bool {
        let Some((after, end)) = self.backfill.missing_seals() else {
            self.older_seal_fetcher = None;
            return false;
        };

        let older = self.older_seal_fetcher.get_or_insert_with(|| {
            let Replica { network, verifier, .. } = &*replica;
            Certificates::for_old_seals(network.clone(), verifier.clone(), &ctx.db, after, end)
        });
        if let Some((peer, reason)) = older.verify_page(ctx, &mut replica.peers).blamed {
            replica.peers.ban(ctx, peer, reason);
        }
        if older.last().index < end {
            older.tick(ctx, &mut replica.peers);
        }
        self.backfill.on_seals_stored(&mut ctx.db, older.last().index)
    }

    /// Tells all peers from which height on we have every block.
    pub(super) fn announce_history_floor(&mut self, ctx: &mut EventContext, replica: &Replica) {
        self.history_floor = Floor::of(&ctx.db);
        let peers = replica.peers.ready().map(|peer| peer.id).collect();
        ctx.out.broadcast(peers, PeerMessage::Floor(self.history_floor.height));
    }
}
