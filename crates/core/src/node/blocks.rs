//! The part of the node that keeps the chain, its seals (`blocks/seals.rs`) and the messages that
//! wait for a block (`blocks/messages.rs`). Other parts can read these, but change them only
//! through the methods here.
//!
//! A peer's block comes in at `on_new_block`, our own at `add_own_block`. Its header goes to the
//! chain, and the relay asks for the messages that the mempool lacks. After each event, `advance`
//! stores the blocks that have become complete and moves towards the best chain. Then
//! the peers are told (`blocks/tips.rs`). A proposer's block first waits until the voting names it
//! (`blocks/offered.rs`).

mod early;
mod messages;
mod offered;
mod seals;
mod standing;
mod tips;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::setup::Setup;
use crate::blocks::chain::{Chain, ChainChange, HeaderVerdict};
use crate::blocks::mempool::Mempool;
use crate::blocks::relay::Relay;
use crate::contract::event::PeerId;
use crate::contract::event_context::{EventContext, SignatureConsumer};
use crate::contract::note::Note;
use crate::contract::status::Standing;
use crate::contract::tables::DbView;
use crate::fetch::sync::{self, Sync};
use crate::finality::certificates::Certificates;
use crate::finality::conflicting_certificates::ConflictKeeper;
use crate::finality::halt::Halt;
use crate::p2p::peers::{Peer, Peers};
use crate::rules::plan::Plans;
use crate::rules::refusal::Refusal;
use crate::rules::sealed::Anchor;
use crate::types::block::{BlockBody, messages_root};
use crate::types::clock::{Monotonic, Now, Round, SealIndex};
use crate::types::evidence::Evidence;
use crate::types::hash::TxId;
use crate::types::header::SignedHeader;
use crate::types::key::{PublicKey, Verifier};
use crate::types::message::reserve::RefusedAuthors;
use crate::types::message::{ByeReason, PeerMessage};
use crate::types::network::Network;
use crate::types::point::Point;
use crate::types::tx::Tx;
use crate::validator::evidence::EvidenceKeeper;
use crate::validator::forging::ForgedBlock;
use early::{AnnouncedBlock, EarlyBlocks};
use offered::OfferedBlocks;
use standing::OwnMembership;

/// Owns the chain, the seals and the mempool, and keeps them in step with the peers.
pub(super) struct Blocks {
    network: Rc<Network>,
    /// The present round. `None` only before the first event.
    round: Option<Round>,
    chain: Chain,
    certificates: Certificates,
    conflicts: ConflictKeeper,
    evidence: EvidenceKeeper,
    halt: Halt,
    membership: OwnMembership,
    mempool: Mempool,
    relay: Relay,
    sync: Sync,
    early_blocks: EarlyBlocks,
    offered_blocks: OfferedBlocks,
    /// Messages that clients have submitted, each with its round. Each has a row in `Table::Pool`
    /// until it expires.
    submitted_by_clients: BTreeMap<TxId, Round>,
    /// The tip that we last announced to peers.
    announced_tip: Point,
    /// The index of our newest certificate when we last announced our tip.
    announced_seal_index: SealIndex,
    tip_announced_at: Monotonic,
    /// When the voters that have not been told of our tip get it.
    delayed_tip_at: Option<Monotonic>,
    /// How many blocks we have refused since the start, by the code of the reason.
    refused_blocks: BTreeMap<&'static str, u64>,
}

/// Reads the certificates, the chain and its newest bodies from the database.
fn load_chain(
    network: &Rc<Network>,
    verifier: &Verifier,
    db: &dyn DbView,
) -> Result<(Certificates, Chain, Vec<BlockBody>), &'static str> {
    let certificates = Certificates::open(network.clone(), verifier.clone(), db)?;
    let plans = Rc::new(Plans::new(network.clone(), Rc::new(Anchor::genesis(network))));
    let (chain, recent) = Chain::open(network.clone(), plans, verifier.clone(), db)?;
    Ok((certificates, chain, recent))
}

impl Blocks {
    /// Opens the stored chain, and also returns its newest bodies. An error names what is damaged.
    pub(super) fn open(
        setup: &Setup,
        now: Now,
        db: &dyn DbView,
    ) -> Result<(Blocks, Vec<BlockBody>), &'static str> {
        let network = &setup.network;
        let (certificates, mut chain, recent) = load_chain(network, &setup.verifier, db)?;
        chain.skip_early(now.wall, db);

        let mut blocks = Blocks {
            network: network.clone(),
            round: None,
            certificates,
            conflicts: ConflictKeeper::open(db),
            evidence: EvidenceKeeper::open(db),
            halt: Halt::open(db)?,
            membership: OwnMembership::open(network, &chain, setup.key.public(), db),
            mempool: Mempool::after(&recent, setup.limits),
            relay: Relay::new(network.clock.slot_ms),
            sync: Sync::new(network.clock.slot_ms, setup.limits.asked),
            early_blocks: EarlyBlocks::new(network.clock),
            offered_blocks: OfferedBlocks::default(),
            submitted_by_clients: BTreeMap::new(),
            announced_tip: chain.tip().point,
            announced_seal_index: chain.certified_index(),
            tip_announced_at: now.mono,
            delayed_tip_at: None,
            refused_blocks: BTreeMap::new(),
            chain,
        };

        blocks.restore_client_messages(now, db);
        Ok((blocks, recent))
    }

    /// Opens the chain again after a jump has stored a new start. Returns false if that cannot be
    /// read.
    pub(super) fn reopen(&mut self, ctx: &mut EventContext, verifier: &Verifier) -> bool {
        let from = self.chain.sealed().seal.index;
        // All that is read here was just written. If the disk fails, the driver drops this event.
        let Ok((certificates, chain, recent)) = load_chain(&self.network, verifier, &ctx.db) else {
            return false;
        };

        self.certificates = certificates;
        self.chain = chain;
        self.mempool.reset_to_blocks(&recent);
        self.restore_client_messages(ctx.now, &ctx.db);
        self.sync = Sync::restarted(&self.sync);
        self.membership.find_own_key_in_history(&self.network, &self.chain, &ctx.db);

        let sealed = self.chain.sealed();
        let seal = sealed.seal;
        let point = sealed.checkpoint.point();
        let round = sealed.checkpoint.round;
        ctx.out.note(Note::Jumped { from, seal, point });
        ctx.out.note(Note::Sealed { seal, point, round, delay_ms: None });
        let (_, slot) = self.chain.tip().at.unwrap_or_default();
        ctx.out.note(Note::TipChanged { tip: point, round, slot, undone: 0 });
        true
    }

    /// Reads the chain again for a network that lists another checkpoint, as a start with a new
    /// network file would. Returns false if it cannot be read.
    pub(super) fn set_network(
        &mut self,
        ctx: &EventContext,
        network: &Rc<Network>,
        verifier: &Verifier,
    ) -> bool {
        let Ok((_, mut chain, _)) = load_chain(network, verifier, &ctx.db) else { return false };
        chain.skip_early(ctx.now.wall, &ctx.db);
        self.network = network.clone();
        self.chain = chain;
        self.certificates.set_network(network.clone());
        self.sync = Sync::restarted(&self.sync);
        true
    }

    pub(super) fn set_contested_index(&mut self, index: Option<SealIndex>) {
        self.certificates.set_contested_index(index);
    }

    pub(super) fn round(&self) -> Option<Round> {
        self.round
    }

    pub(super) fn chain(&self) -> &Chain {
        &self.chain
    }

    pub(super) fn certificates(&self) -> &Certificates {
        &self.certificates
    }

    pub(super) fn conflicts(&self) -> &ConflictKeeper {
        &self.conflicts
    }

    pub(super) fn evidence(&self) -> &EvidenceKeeper {
        &self.evidence
    }

    pub(super) fn halt(&self) -> &Halt {
        &self.halt
    }

    pub(super) fn membership(&self) -> &OwnMembership {
        &self.membership
    }

    pub(super) fn mempool(&self) -> &Mempool {
        &self.mempool
    }

    pub(super) fn sync(&self) -> &Sync {
        &self.sync
    }

    pub(super) fn refused_blocks(&self) -> &BTreeMap<&'static str, u64> {
        &self.refused_blocks
    }

    /// Whether our key is a member, was one, or never was.
    pub(super) fn membership_status(&self) -> Standing {
        self.membership.standing(&self.chain, &self.certificates)
    }

    /// Whether we act as a member towards peers.
    pub(super) fn is_masternode(&self, peers: &Peers) -> bool {
        peers.is_member(self.membership.address(), &self.chain.sealed().state)
            && !self.is_refused_as_ex_member()
    }

    /// Whether we are a former member to which peers no longer serve blocks. Our sealed state then
    /// stays as it is, and may still list us.
    pub(super) fn is_refused_as_ex_member(&self) -> bool {
        self.membership_status().is_dropped_and_refused(self.sync.was_refused_by_peer)
    }

    /// When the chain, sync or the relay next has work. No seals are fetched before
    /// `seals_wait_until`.
    pub(super) fn due(&self, now: Now, seals_wait_until: Option<Monotonic>) -> Monotonic {
        if self.chain.has_work()
            || self.sync.has_unchecked_headers()
            || self.certificates.has_seals_to_verify()
            || self.early_blocks.has_child_of_final_block(now, &self.chain)
        {
            return now.mono;
        }
        let fetching = self.sync.due().min(seals_wait_until.unwrap_or(self.certificates.due()));
        [self.relay.due(), self.early_blocks.due(now), self.delayed_tip_at]
            .into_iter()
            .flatten()
            .fold(fetching, Monotonic::min)
    }

    pub(super) fn relay_due(&self) -> Option<Monotonic> {
        self.relay.due()
    }

    /// Sets the present round, and returns the round of the previous event.
    pub(super) fn enter_round(&mut self, round: Round) -> Option<Round> {
        self.round.replace(round)
    }

    /// Sends a new peer our tip, and announces the messages that wait for a block. A peer that may
    /// know them by number gets them when its own tip has shown that (`on_tip`).
    pub(super) fn greet(&mut self, ctx: &mut EventContext, peers: &Peers, peer: &Peer) {
        ctx.out.send(peer.id, PeerMessage::Tip(self.own_tip(ctx.now)));
        if peer.tip.is_some() || !peers.uses_compact_messages() {
            self.announce_mempool(ctx, peers, peer);
        }
        self.sync.wake();
    }

    /// Forgets a peer. Returns whether it has left a request of ours unanswered.
    pub(super) fn on_disconnected(&mut self, now: Monotonic, peer: PeerId) -> bool {
        self.relay.on_disconnected(now, peer);
        let owes_blocks = self.sync.on_disconnected(peer);
        let owes_seals = self.certificates.on_disconnected(peer);
        owes_blocks || owes_seals
    }

    /// Passes a peer's `Intersect`, `Headers` or `Bodies` to sync. An error is the peer's fault.
    pub(super) fn on_sync_answer(
        &mut self,
        ctx: &mut EventContext,
        peers: &mut Peers,
        from: PeerId,
        answer: &PeerMessage,
        bytes: u32,
    ) -> Result<(), ByeReason> {
        let Blocks { sync, chain, .. } = self;
        sync.on_peer_answered(ctx.now.mono, from);
        if let PeerMessage::Intersect { request, point } = answer {
            return match sync.on_intersect(ctx, from, *request, *point, chain) {
                Some(reason) => Err(reason),
                None => Ok(()),
            };
        }

        let mut was_asked = false;
        if let PeerMessage::Bodies { request, bodies } = answer {
            was_asked = sync
                .on_bodies(ctx, from, *request, bodies, peers, chain)
                .map_err(|_| ByeReason::Invalid)?;
        } else if let PeerMessage::Headers { request, headers } = answer {
            was_asked = sync.on_headers(ctx, from, *request, headers, chain)?;
        }

        peers.answered(from, was_asked, bytes);
        Ok(())
    }

    /// Handles a peer's answer that it cannot serve a request.
    pub(super) fn on_data_unavailable(
        &mut self,
        peers: &mut Peers,
        now: Now,
        from: PeerId,
        request: u32,
    ) {
        self.sync.on_peer_answered(now.mono, from);
        self.sync.on_not_found(now, from, request, peers);
    }

    /// Adds fetched headers to the chain, and bans a peer that has sent an invalid one.
    pub(super) fn check_headers(&mut self, ctx: &mut EventContext, peers: &mut Peers) {
        if let Some((peer, reason)) = self.sync.check_headers(ctx, peers, &mut self.chain) {
            peers.ban(ctx, peer, reason);
        }
    }

    /// Lets stored blocks take part in fork choice again once their slot has begun. If our clock is
    /// right, blocks whose slot is in the future are set aside.
    pub(super) fn review_future_blocks(&mut self, ctx: &EventContext, is_clock_right: bool) {
        self.chain.readmit_early(ctx.now.wall, &ctx.db);
        if is_clock_right {
            self.chain.roll_back_future_blocks(ctx.now.wall, &ctx.db);
        }
    }

    /// Sets the block that the voting needs, and that must be fetched even if it is not on the best
    /// chain.
    pub(super) fn want_block(&mut self, wanted: Option<Point>, proposer: Option<PublicKey>) {
        if self.chain.want(wanted) {
            self.sync.on_wanted_block(wanted, proposer);
        }
    }

    /// Sets whose records we leave out of our own blocks, and whose records make us decline a block
    /// of others.
    pub(super) fn set_refused_writers(
        &mut self,
        unforged: BTreeSet<RefusedAuthors>,
        declined: BTreeSet<RefusedAuthors>,
        db: &dyn DbView,
    ) {
        self.mempool.set_refused_writers(unforged);
        self.chain.set_declined_writers(declined, db);
    }

    /// Announces our tip and new messages, and asks for the messages and blocks that we lack.
    pub(super) fn exchange_with_peers(&mut self, ctx: &mut EventContext, peers: &mut Peers) {
        self.relay.numbering.follow(self.certificates.last(), self.certificates.electorate());
        self.announce_tip(ctx, peers);
        self.relay.tick(ctx, &self.mempool, peers);
        let voter_count = self.certificates.electorate().voters().len();
        let inputs = sync::SyncInputs { chain: &self.chain, relay: &self.relay, voter_count };
        self.sync.tick(ctx, &inputs, peers);
    }

    /// Handles a block that a peer announces with its header and the ids of its messages.
    pub(super) fn on_new_block(
        &mut self,
        ctx: &mut EventContext,
        peers: &mut Peers,
        from: PeerId,
        header: &SignedHeader,
        ids: &[TxId],
    ) {
        let Some(peer) = peers.peer_mut_uncounted(from) else { return };
        if !peer.masternode {
            return;
        }

        let point = header.point();
        // Many peers announce the same block, and once we have it, its ids are not used.
        let needs_ids = self.chain.entry(&point.hash).is_none_or(|entry| !entry.stored)
            || self.is_offer(header);
        if needs_ids && messages_root(ids) != header.header.messages_root {
            peers.ban(ctx, from, ByeReason::Invalid);
            return;
        }

        peer.mark_has_block(point.hash);

        // Only new blocks are announced, so an older one is just noted as the peer's tip, for sync.
        // If we checked it here, a peer could make us compute the jurors of any round.
        let is_old = self.round.is_some_and(|present| header.header.round.next() < present);
        if needs_ids && !is_old {
            let block = AnnouncedBlock {
                from,
                header: Rc::new(header.clone()),
                point,
                message_ids: ids.to_vec(),
                seal_index_at_last_check: self.chain.sealed().checkpoint.index,
                awaits_parent_seal: false,
            };
            if self.is_offer(&block.header) {
                // A proposer's block waits until the voting names it (`blocks/offered.rs`).
                self.offered_blocks.keep(block);
                return;
            }
            self.add_announced_block(ctx, peers, block);
        }

        // We may be too far behind to know that this is a proposer's block, and so not a tip.
        if header.header.is_further() && self.chain.entry(&point.hash).is_none() {
            return;
        }

        self.record_peer_tip(peers, from, header, point);
        self.sync.on_tip_moved(from);
    }

    /// Whether an announced header is that of a proposer's block.
    fn is_offer(&self, header: &SignedHeader) -> bool {
        let header = &header.header;
        header.is_further() && self.chain.anchor_of(header.round).state.proposers_forge()
    }

    /// Whether an announced header is that of a proposer's block which neither a certificate nor
    /// the voting asks for yet.
    pub(super) fn is_offer_for_later(&self, header: &SignedHeader) -> bool {
        self.is_offer(header)
            && !self.chain.awaits_seal()
            && self.chain.wanted().is_none_or(|wanted| wanted.height != header.header.height)
    }

    /// Adds the offered block that the voting or the next certificate names, if there is one.
    pub(super) fn take_offered_block(&mut self, ctx: &mut EventContext, peers: &mut Peers) {
        if self.offered_blocks.is_empty() {
            return;
        }
        let certified = self.chain.seal_after(self.chain.seals().adopted().index, &ctx.db);
        let named = certified.map(|checkpoint| checkpoint.point()).or(self.chain.wanted());
        if let Some(point) = named
            && let Some(block) = self.offered_blocks.take(&point)
        {
            self.add_announced_block(ctx, peers, block);
        }
    }

    /// Adds the header of an announced block to the chain, or lets the block wait if it cannot be
    /// checked yet.
    fn add_announced_block(
        &mut self,
        ctx: &mut EventContext,
        peers: &mut Peers,
        block: AnnouncedBlock,
    ) {
        let header = &block.header;
        let point = block.point;
        ctx.budget.spend(1);
        let is_wanted = false;
        let verdict = self.chain.add_header(ctx.now, header.clone(), is_wanted, &ctx.db);
        self.forward_equivocation(ctx, peers, &block);

        match verdict {
            HeaderVerdict::Added => {
                self.assemble_body(ctx, peers, block);
                self.sync.wake();
            }
            HeaderVerdict::Known => {
                let lacks_body = self.chain.entry(&point.hash).is_some_and(|entry| !entry.stored);
                // A header is surplus if we have taken two others of its juror for that slot. Sync
                // still takes it if a chain goes on above it, however light that chain is. So we
                // leave its body to sync, which fetches only those of a better chain.
                if lacks_body
                    && !self.chain.is_surplus(header)
                    && !self.relay.is_pending(&point.hash)
                {
                    self.assemble_body(ctx, peers, block);
                }
            }
            HeaderVerdict::Future => self.early_blocks.keep(ctx.now, peers, block),
            HeaderVerdict::Refused(Refusal::UnknownSeal) => {
                // A block that names a seal which we have not adopted yet waits for it. If we have
                // adopted a different seal with that index, the block can never be on our chain.
                if header.header.seal.index > block.seal_index_at_last_check {
                    self.early_blocks.keep(ctx.now, peers, block);
                }
            }
            HeaderVerdict::Refused(why) => {
                self.report_refused_block(ctx, peers, Some(block.from), point, why)
            }
            HeaderVerdict::Orphan if self.may_await_seal(header) && !block.awaits_parent_seal => {
                // The block may be taken once its parent is final. It waits for that only once.
                self.early_blocks.keep(
                    ctx.now,
                    peers,
                    AnnouncedBlock { awaits_parent_seal: true, ..block },
                );
            }
            HeaderVerdict::Orphan | HeaderVerdict::Surplus | HeaderVerdict::Invalid => {}
        }
    }

    /// Whether the chain may be refusing this header only because its parent is not final yet.
    fn may_await_seal(&self, header: &SignedHeader) -> bool {
        header.header.is_further() || self.chain.proposers_forge_in(header.header.round)
    }

    /// Stores the block that we have forged for our proposal. Returns false if the chain refuses its
    /// header.
    pub(super) fn add_own_proposers_block(
        &mut self,
        ctx: &mut EventContext,
        forged: &ForgedBlock,
    ) -> bool {
        self.chain.want(Some(forged.point));
        let is_added = self.add_own_block(ctx, forged);
        if is_added {
            ctx.out.note(Note::stored(forged.point, &forged.block.header, &forged.block.messages));
        }
        // After a restart we may forge the very same block again.
        is_added || self.chain.knows(&forged.point, &ctx.db)
    }

    /// Stores the block that we have just forged. Returns false if the chain refuses its header.
    pub(super) fn add_own_block(&mut self, ctx: &mut EventContext, forged: &ForgedBlock) -> bool {
        for (id, why) in &forged.rejected_txs {
            // A message that is too early stays in the mempool, because the next round can include
            // it.
            if *why != Refusal::TooEarly {
                self.mempool.remove(id);
            }
        }

        let ForgedBlock { block, point, .. } = forged;
        let header = Rc::new(block.header.clone());
        let is_wanted = false;
        let verdict = self.chain.add_header(ctx.now, header, is_wanted, &ctx.db);
        if verdict != HeaderVerdict::Added {
            return false;
        }
        self.chain.store_body(&point.hash, block.messages.clone().into(), &mut ctx.db);
        true
    }

    /// Returns whether the chain has accepted the body of our own block. Call it after `advance`.
    pub(super) fn confirm_own_block(&mut self, ctx: &EventContext, forged: &ForgedBlock) -> bool {
        let is_accepted = self.chain.knows(&forged.point, &ctx.db);
        if !is_accepted {
            // One of the messages is invalid, and we do not know which. All leave the mempool, or
            // our next block would be refused, too.
            for message in &forged.block.messages {
                self.mempool.remove(&message.id());
            }
        }
        is_accepted
    }

    /// Stores evidence that somebody has signed twice, and returns whether it is new.
    pub(super) fn keep_evidence(&mut self, ctx: &mut EventContext, evidence: Evidence) -> bool {
        let offence = evidence.offence();
        let is_new = self.evidence.keep(ctx, evidence);
        if is_new {
            ctx.out.note(Note::Equivocation(offence));
        }
        is_new
    }

    /// An announced block may be the second one that its forger made for this slot. Then we send it
    /// once to all masternodes that may have seen only the first, so that they have the evidence,
    /// too. They would take it for our tip, so we send them our real tip after it.
    fn forward_equivocation(
        &mut self,
        ctx: &mut EventContext,
        peers: &Peers,
        block: &AnnouncedBlock,
    ) {
        let mut is_new = false;
        for evidence in self.chain.take_equivocations() {
            is_new |= self.keep_evidence(ctx, evidence);
        }
        if !is_new || !self.is_masternode(peers) {
            return;
        }

        let AnnouncedBlock { from, point, .. } = block;
        let recipients: Vec<PeerId> = peers
            .ready()
            .filter(|peer| peer.masternode && peer.id != *from && !peer.has_block(&point.hash))
            .map(|peer| peer.id)
            .collect();
        let header = (*block.header).clone();
        let ids = block.message_ids.clone();
        ctx.out.broadcast(recipients.clone(), PeerMessage::NewBlock { header, ids });
        let tip = self.own_tip(ctx.now);
        ctx.out.broadcast(recipients, PeerMessage::Tip(tip));
    }

    /// Stores the announced blocks whose messages have all arrived, and moves towards the best
    /// chain. Returns what has changed.
    pub(super) fn advance(
        &mut self,
        ctx: &mut EventContext,
        peers: &mut Peers,
    ) -> Option<ChainChange> {
        self.retry_early_blocks(ctx, peers);
        for evidence in self.chain.take_equivocations() {
            self.keep_evidence(ctx, evidence);
        }

        if self.relay.has_pending_blocks() {
            for (point, messages) in self.relay.take_completed(&self.mempool) {
                self.store_body(ctx, point, messages);
            }
        }

        if !self.chain.has_work() {
            return None;
        }
        let change = self.chain.advance(&mut ctx.db, &mut ctx.budget);
        self.on_chain_changed(ctx, peers, &change);
        self.sync.wake();
        Some(change)
    }

    /// The juror of the present slot, as far as our chain says.
    pub(super) fn present_juror(&self, now: Now) -> Option<PublicKey> {
        let (round, slot) = self.network.clock.at(now.wall)?;
        let plan = self.chain.plan(round);
        let anchor = self.chain.anchor_of(round);
        anchor.state.active_at(plan.juror(slot)?).map(|active| active.public_key)
    }

    /// Checks the waiting blocks again whose slot has begun or whose seal has arrived.
    fn retry_early_blocks(&mut self, ctx: &mut EventContext, peers: &mut Peers) {
        let seal_index_at_last_check = self.chain.sealed().checkpoint.index;
        let round = self.round.unwrap_or_default();
        for block in self.early_blocks.take_ready(ctx.now, round, &self.chain) {
            if ctx.budget.left_for(SignatureConsumer::EarlyBlocks) == 0 {
                self.early_blocks.put_back(block);
                continue;
            }
            // The block is not noted as the peer's tip, because the peer may have sent a newer one
            // since.
            self.add_announced_block(
                ctx,
                peers,
                AnnouncedBlock { seal_index_at_last_check, ..block },
            );
            self.sync.wake();
        }
    }

    /// Stores a block if the mempool has all of its messages. Otherwise the relay asks for those
    /// that are missing.
    fn assemble_body(&mut self, ctx: &mut EventContext, peers: &mut Peers, block: AnnouncedBlock) {
        let AnnouncedBlock { from, point, message_ids, .. } = block;
        let found =
            self.relay.on_block_announced(ctx, from, point, message_ids, &self.mempool, peers);
        if let Some(messages) = found {
            self.store_body(ctx, point, messages);
        }
    }

    /// Stores an announced block. The messages are those of its ids, so they need not be compared
    /// with the header.
    fn store_body(&mut self, ctx: &mut EventContext, point: Point, messages: Vec<Tx>) {
        if let Some(entry) = self.chain.entry(&point.hash) {
            ctx.out.note(Note::stored(point, &entry.header, &messages));
        }
        self.chain.store_body(&point.hash, messages.into(), &mut ctx.db);
    }

    /// Updates the mempool after blocks have joined or left the best chain, and reports the change
    /// to the driver.
    fn on_chain_changed(
        &mut self,
        ctx: &mut EventContext,
        peers: &mut Peers,
        change: &ChainChange,
    ) {
        for block in &change.undone {
            self.mempool.left(&block.body);
        }
        for block in &change.applied {
            self.mempool.joined(&block.body);
        }

        // Messages of undone blocks wait for a block again. They are announced anew, because peers
        // that were never on that fork may not have them.
        for id in change.undone.iter().flat_map(|block| block.body.ids()) {
            if self.mempool.waiting_tx(id).is_some() {
                self.relay.on_accepted(ctx.now.mono, *id);
            }
        }

        for (blocks, is_undone) in [(&change.undone, true), (&change.applied, false)] {
            for block in blocks.iter().filter(|block| !block.body.messages.is_empty()) {
                let ids = block.body.ids().to_vec();
                ctx.out.note(Note::MessagesMoved { point: block.point, ids, is_undone });
            }
        }
        for (point, why) in &change.refused {
            self.report_refused_block(ctx, peers, None, *point, *why);
        }

        let best = self.chain.tip();
        let has_tip_moved = !change.applied.is_empty() || !change.undone.is_empty();
        if has_tip_moved && let Some((round, slot)) = best.at {
            let undone = u32::try_from(change.undone.len()).unwrap_or(u32::MAX);
            ctx.out.note(Note::TipChanged { tip: best.point, round, slot, undone });
        }

        if let Some(first) = change.sealed.first()
            && let Some(last) = change.sealed.last()
        {
            self.membership.find_own_key_in_seals(first.index, last.index, &ctx.db);
        }
    }

    /// Counts and reports a refused block. The sender is blamed only for what is wrong on every
    /// chain.
    fn report_refused_block(
        &mut self,
        ctx: &mut EventContext,
        peers: &mut Peers,
        from: Option<PeerId>,
        point: Point,
        why: Refusal,
    ) {
        *self.refused_blocks.entry(why.code()).or_default() += 1;
        ctx.out.note(Note::BlockRefused { point, why });
        if let Some(peer) = from
            && why.is_provable()
        {
            peers.ban(ctx, peer, ByeReason::Invalid);
        }
    }
}

/// Lets tests set up states that would take many events to reach.
#[cfg(test)]
impl Blocks {
    pub(super) fn chain_mut(&mut self) -> &mut Chain {
        &mut self.chain
    }

    pub(super) fn certificates_mut(&mut self) -> &mut Certificates {
        &mut self.certificates
    }

    pub(super) fn halt_mut(&mut self) -> &mut Halt {
        &mut self.halt
    }
}
