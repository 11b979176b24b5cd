//! Fetches what lies below the floor: after a jump the blocks with records, and for an archive node
//! all blocks.
//!
//! A path proves each block. That none is left out shows in the numbers: each writer's must run
//! from 1 to the last one that the sealed state has. Where one is missing, we go back to the block
//! of the number before it.
//!
//! Where old calls may have gone, a hole proves nothing. Then the blocks are fetched to the end and
//! counted (`audit.rs`), and all are asked for again if some are missing.
//!
//! Our own last block with records is fetched too: another block at its height halts the node.

use super::audit::MissingRecordsAudit;
use super::old_blocks;
use crate::blocks::history;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::note::Note;
use crate::contract::pruned::{self, BackfillProgress, Floor, MissingRecords};
use crate::contract::status::Fetching;
use crate::contract::tables::{self, Overlay, Reader, RowKind, Table};
use crate::p2p::peers::{Lottery, Peer, Peers, answer_ms};
use crate::records::index::RecordIndex;
use crate::rules::sealed::Anchor;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Height, Monotonic};
use crate::types::hash::Hash;
use crate::types::key::PublicKey;
use crate::types::merkle::Inclusion;
use crate::types::message::past::{OldBlock, PastQuestion};
use crate::types::message::{ByeReason, Message};
use crate::types::network::{Network, Source};
use crate::types::point::Point;

/// A peer's turn, in multiples of `answer_timeout_ms`. It is blamed only for omissions in a turn.
const TIMEOUTS_PER_PEER_TURN: u64 = 4;
/// The pause between two pages, and between two steps of an audit.
const PAUSE_BETWEEN_PAGES_MS: u64 = 20;
const RETRY_MS: u64 = 1_000;
/// Backfill numbers its requests from here, so that they differ from those of sync and the jump.
const FIRST_REQUEST_ID: u32 = 3 << 30;

/// Fetches the old blocks that this node skipped in a jump, or has pruned and now wants again.
pub(crate) struct Backfill {
    answer_timeout_ms: u64,
    missing_records: Option<MissingRecords>,
    /// How far an archive node has refilled the history below its floor. `None` on other nodes.
    archive_progress: Option<(BackfillProgress, Floor)>,
    /// Whether pruned calls may leave holes in record numbers, so that an audit is needed.
    may_have_number_gaps: bool,
    audit: Option<MissingRecordsAudit>,
    current_peer: Option<PeerTurn>,
    /// The number of the open request, and the seal against which its answer is verified.
    pending_request: Option<(u32, Checkpoint)>,
    peer_picker: Lottery,
    request_count: u32,
    /// When the next request is sent, or the open one times out.
    next_request_at: Monotonic,
    is_paused: bool,
}

#[derive(Clone, Copy)]
struct PeerTurn {
    peer: PeerId,
    until: Monotonic,
    /// The peer has been asked for every height from this one on.
    first_requested_height: Height,
}

/// The heights `from..=until`: all their blocks, or only those with records.
#[derive(Clone, Copy)]
struct BlockRange {
    from: Height,
    until: Height,
    with_recordless_blocks: bool,
}

/// The result of handling a page of old blocks.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum PageOutcome {
    Unasked,
    /// This many blocks of the page were stored.
    Stored(usize),
    /// The sealed history has another block than the one that we hold as sealed.
    Contradicts,
}

impl Backfill {
    /// Resumes from the progress that is stored in the database.
    pub(crate) fn open(network: &Network, db: &dyn Reader) -> Backfill {
        let answer_ms = answer_ms(network.clock.slot_ms);
        let (missing_records, peer_picker) =
            (pruned::records_to_fetch(db), Lottery::new(answer_ms));
        Backfill {
            answer_timeout_ms: answer_ms,
            missing_records,
            archive_progress: None,
            may_have_number_gaps: false,
            audit: None,
            current_peer: None,
            pending_request: None,
            peer_picker,
            request_count: 0,
            next_request_at: Monotonic(0),
            is_paused: false,
        }
    }

    /// Sets whether this is an archive node, which fetches all old blocks.
    pub(crate) fn set_archive(&mut self, is_archive: bool, db: &dyn Reader) {
        if is_archive != self.archive_progress.is_some() {
            let floor = Some(Floor::of(db)).filter(|floor| is_archive && floor.is_above(Height(0)));
            self.archive_progress = floor.map(|floor| {
                (pruned::get(db, RowKind::BackfillProgress, &[]).unwrap_or_default(), floor)
            });
            self.pending_request.take_if(|_| self.missing_records.is_none());
        }
    }

    /// Stops or resumes the requests. An audit needs no room on the disk, and goes on.
    pub(crate) fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
    }

    /// Whether older records are missing.
    pub(crate) fn lacks_records(&self) -> bool {
        self.missing_records.is_some()
    }

    /// The last number of a writer up to which its records are here, if later ones are missing.
    pub(crate) fn last_record_before_gap(&self, writer: &PublicKey) -> Option<u64> {
        let mut writers = self.missing_records.as_ref()?.writers.iter();
        writers.find(|it| it.writer == *writer && it.have < it.all).map(|it| it.have)
    }

    /// The progress of fetching old records, and that of an archive node's old blocks and seals.
    pub(crate) fn status(&self) -> (Option<Fetching>, Option<Fetching>) {
        let records = self.missing_records.as_ref().map(MissingRecords::progress);
        let blocks = self.archive_progress.map(|(filled, floor)| Fetching {
            have: filled.height.0 + filled.seal,
            all: floor.height.0 + floor.seal,
        });
        (records, blocks)
    }

    /// The seals that an archive node still lacks once it has all blocks: those after the first
    /// index, up to the second.
    pub(crate) fn missing_seals(&self) -> Option<(u64, u64)> {
        let (filled, floor) =
            self.archive_progress.filter(|(filled, floor)| filled.height >= floor.height)?;
        Some((filled.seal, floor.seal))
    }

    /// Records that the old seals up to `index` are stored. True if that completes the history.
    pub(crate) fn on_seals_stored(&mut self, db: &mut Overlay, index: u64) -> bool {
        let Some((filled, floor)) = self
            .archive_progress
            .as_mut()
            .filter(|(it, floor)| it.seal != index || index >= floor.seal)
        else {
            return false;
        };
        filled.seal = index;
        if index < floor.seal {
            pruned::put(db, RowKind::BackfillProgress, &[], filled);
            return false;
        }
        pruned::put(db, RowKind::Floor, &[], &Floor { height: Height(0), seal: 0, ..*floor });
        db.delete(Table::OwnRecords, RowKind::BackfillProgress.key(&[]));
        self.archive_progress = None;
        true
    }

    /// When `tick` has something to do next.
    pub(crate) fn due(&self) -> Option<Monotonic> {
        let is_auditing = self.next_range().map(|range| range.from > range.until)?;
        (is_auditing || !self.is_paused).then_some(self.next_request_at)
    }

    /// The blocks to request next. Missing records come before an archive node's other blocks.
    fn next_range(&self) -> Option<BlockRange> {
        let records = self.missing_records.as_ref().map(|gap| BlockRange {
            from: gap.from,
            until: gap.until,
            with_recordless_blocks: false,
        });
        let blocks = self.archive_progress.map(|(filled, floor)| BlockRange {
            from: filled.height.next(),
            until: floor.height,
            with_recordless_blocks: true,
        });
        records.or(blocks.filter(|range| range.from <= range.until))
    }

    /// Requests the next page, or continues the audit. `sealed` is the newest adopted round seal.
    pub(crate) fn tick(
        &mut self,
        ctx: &mut EventContext,
        network: &Network,
        sealed: &Anchor,
        peers: &mut Peers,
        index: &mut RecordIndex,
    ) {
        self.may_have_number_gaps =
            sealed.state.rule_set().has_program_records() && network.source == Source::Members;

        // If the fetch has passed the end of the gap and numbers are still missing, only the audit
        // can tell whether those records were pruned or left out.
        let Some(gap) = self.missing_records.as_mut().filter(|gap| gap.from > gap.until) else {
            return self.request_next_page(ctx, &sealed.checkpoint, peers);
        };

        if ctx.now.mono < self.next_request_at {
            return;
        }
        self.next_request_at = ctx.now.mono.plus(PAUSE_BETWEEN_PAGES_MS);
        let audit = self
            .audit
            .get_or_insert_with(|| MissingRecordsAudit::new(&sealed.checkpoint, &sealed.state));

        match audit.step(&mut ctx.db, network, index) {
            None => {}
            Some(true) => self.finish_record_fetch(ctx),
            Some(false) => {
                // Records are missing, and we cannot tell where. So all are fetched again.
                gap.from = Height(1);
                pruned::put(&mut ctx.db, RowKind::MissingRecords, &[], gap);
                self.current_peer.take().inspect(|turn| peers.failed(turn.peer));
                self.audit = None;
                self.next_request_at = ctx.now.mono.plus(RETRY_MS);
            }
        }
    }

    fn finish_record_fetch(&mut self, ctx: &mut EventContext) {
        ctx.db.delete(Table::OwnRecords, RowKind::MissingRecords.key(&[]));
        let count = self.missing_records.take().map_or(0, |gap| gap.progress().all);
        ctx.out.note(Note::RecordsFetched { count });
        (self.audit, self.current_peer) = (None, None);
    }

    fn request_next_page(
        &mut self,
        ctx: &mut EventContext,
        sealed: &Checkpoint,
        peers: &mut Peers,
    ) {
        let now = ctx.now.mono;
        let is_gone = self.current_peer.is_some_and(|source| peers.get(source.peer).is_none());
        let Some(range) = self.next_range() else { return };
        if self.is_paused || (now < self.next_request_at && !is_gone) {
            return;
        }

        // The open request has timed out, or the peer has left.
        if self.pending_request.take().is_some() || is_gone {
            self.current_peer.take().inspect(|source| peers.failed(source.peer));
        }

        if self.current_peer.is_none_or(|source| now >= source.until) {
            self.current_peer = self.draw_next_peer(now, range, sealed, peers);
        }
        let Some(source) = self.current_peer else {
            self.next_request_at = now.plus(RETRY_MS);
            return;
        };

        self.request_count = (self.request_count + 1) % (1 << 30);
        let request = FIRST_REQUEST_ID + self.request_count;
        let BlockRange { from, until, with_recordless_blocks: all } = range;
        let question = PastQuestion::Blocks { from, until, size: sealed.height.0, all };
        ctx.out.send(source.peer, Message::WantPast { request, question });
        self.pending_request = Some((request, *sealed));
        self.next_request_at = now.plus(self.answer_timeout_ms);
    }

    /// Gives the turn to a peer that has these blocks, and can prove them against `sealed`.
    fn draw_next_peer(
        &mut self,
        now: Monotonic,
        range: BlockRange,
        sealed: &Checkpoint,
        peers: &mut Peers,
    ) -> Option<PeerTurn> {
        let can_serve = |peer: &&Peer| {
            // Pruning keeps the blocks with records, so the floor matters only for the others.
            let has_blocks = peer.has_blocks_from.is_some_and(|floor| {
                !range.with_recordless_blocks || !pruned::may_lack_block(floor, range.from)
            });
            has_blocks && peer.tip.is_some_and(|tip| tip.seal.index >= sealed.index)
        };
        let holders: Vec<&Peer> = peers.ready().filter(can_serve).collect();

        // A relayed peer is asked only if no reliable one is connected directly.
        let has_direct_source = holders.iter().any(|it| peers.is_reliable_and_direct(it));
        let holders = holders.iter().filter(|it| it.relayed.is_none() || !has_direct_source);
        let holders: Vec<PeerId> = holders.map(|peer| peer.id).collect();

        Some(PeerTurn {
            peer: self.peer_picker.draw(now, &holders, peers)?,
            until: now.plus(TIMEOUTS_PER_PEER_TURN * self.answer_timeout_ms),
            first_requested_height: range.from,
        })
    }

    /// Verifies and stores a peer's page of old blocks. `page` is `None` if the peer has none.
    pub(crate) fn receive(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        request: u32,
        page: Option<(&[OldBlock], Height)>,
        network: &Network,
        peers: &mut Peers,
    ) -> PageOutcome {
        let is_source = self.current_peer.is_some_and(|source| source.peer == from);
        let Some((_, seal)) =
            self.pending_request.take_if(|(number, _)| is_source && *number == request)
        else {
            return PageOutcome::Unasked;
        };

        let now = ctx.now.mono;
        let took_ms = self.answer_timeout_ms.saturating_sub(self.next_request_at.since(now));
        let Some(((blocks, next), range)) = page.zip(self.next_range()) else {
            return self.ask_another_peer(peers, from, now);
        };
        self.next_request_at = now.plus(PAUSE_BETWEEN_PAGES_MS);

        let Some(points) = verify_page(blocks, next, range, &seal) else {
            // After a restart of the network, an honest peer may have another history.
            return self.ask_another_peer(peers, from, now);
        };

        let contradicts =
            |it: &Point| tables::main_hash(&ctx.db, it.height).is_some_and(|ours| ours != it.hash);
        if points.iter().any(contradicts) {
            // The caller halts the node, so no further page is requested.
            self.current_peer = None;
            self.next_request_at = Monotonic(u64::MAX);
            return PageOutcome::Contradicts;
        }

        let try_to_store = |(point, block): &(&Point, &OldBlock)| {
            store_block_with_proof(
                &mut ctx.db,
                network,
                point,
                block,
                &seal,
                range.with_recordless_blocks,
            )
        };
        let stored = points.iter().zip(blocks).take_while(try_to_store).count();

        if stored == blocks.len() && self.record_page(ctx, blocks, next) {
            peers.rate(from, true, took_ms, self.answer_timeout_ms);
        } else {
            peers.ban(ctx, from, ByeReason::Invalid);
            self.current_peer = None;
        }
        PageOutcome::Stored(stored)
    }

    /// Gives up on a peer that has sent no useful page.
    fn ask_another_peer(&mut self, peers: &mut Peers, from: PeerId, now: Monotonic) -> PageOutcome {
        peers.failed(from);
        (self.current_peer, self.next_request_at) = (None, now.plus(RETRY_MS));
        PageOutcome::Stored(0)
    }

    /// Notes that a page is stored. False if its sender has left out a block.
    fn record_page(&mut self, ctx: &mut EventContext, blocks: &[OldBlock], next: Height) -> bool {
        let Some(gap) = &mut self.missing_records else {
            if let Some((filled, _)) = &mut self.archive_progress {
                filled.height = Height(next.0 - 1);
                pruned::put(&mut ctx.db, RowKind::BackfillProgress, &[], filled);
                // If the node prunes again, it must start from the lowest block.
                ctx.db.delete(Table::OwnRecords, RowKind::PruneProgress.key(&[]));
            }
            return true;
        };

        // For each hole in a writer's numbers, the lowest height that the missing record can have.
        let mut holes: Vec<Height> = Vec::new();
        for block in blocks {
            for (writer, (low, high)) in old_blocks::record_number_ranges(&block.messages) {
                let Ok(at) = gap.writers.binary_search_by_key(&writer, |it| it.writer) else {
                    continue;
                };
                let fetched = &mut gap.writers[at];
                if low == fetched.have + 1 {
                    (fetched.have, fetched.above) = (high, block.header.header.height);
                } else if low > fetched.have {
                    holes.push(fetched.above.next());
                }
            }
        }

        let incomplete_writers = || gap.writers.iter().filter(|it| it.have < it.all);
        if incomplete_writers().next().is_none() {
            self.finish_record_fetch(ctx);
            return true;
        }

        // After the last page, a writer's missing last records are a hole too.
        if next > gap.until {
            holes.extend(incomplete_writers().map(|it| it.above.next()));
        }
        // Where pruned calls may have left holes, a hole proves nothing. The audit decides.
        if self.may_have_number_gaps {
            holes.clear();
        }
        gap.from = holes.iter().copied().min().unwrap_or(next);
        pruned::put(&mut ctx.db, RowKind::MissingRecords, &[], gap);

        // The peer is to blame only for holes at heights that it was asked for in this turn.
        let Some(source) = self.current_peer.as_mut().filter(|_| !holes.is_empty()) else {
            return true;
        };
        let asked_from = std::mem::replace(&mut source.first_requested_height, gap.from);
        holes.iter().all(|hole| *hole < asked_from)
    }
}

/// The points of the blocks, if they answer the request and the seal proves each of them.
fn verify_page(
    blocks: &[OldBlock],
    next: Height,
    BlockRange { from, until, with_recordless_blocks }: BlockRange,
    seal: &Checkpoint,
) -> Option<Vec<Point>> {
    let points: Vec<Point> = blocks.iter().map(|block| block.header.point()).collect();
    let heights = || points.iter().map(|point| point.height);
    // The heights, and `next` after them, ascend from `from`. A page of all blocks skips none.
    let is_in_order = if with_recordless_blocks {
        heights().chain([next]).eq((from.0..).map(Height).take(points.len() + 1))
    } else {
        heights().chain([next]).is_sorted_by(|a, b| a < b) && heights().all(|it| it >= from)
    };

    let is_proven = |at: usize| {
        let (block, point) = (&blocks[at], points[at]);
        let is_sealed = match &block.path {
            Some(path) => {
                inclusion_proof(point.height, path, seal).root(point.hash.0) == Some(seal.history)
            }
            None => {
                // A block without a path is proven by the next one, which holds its hash.
                with_recordless_blocks
                    && blocks
                        .get(at + 1)
                        .is_some_and(|child| child.header.header.previous == point.hash)
            }
        };
        is_sealed
            && old_blocks::body_matches(&block.header, &block.messages)
            && (with_recordless_blocks || old_blocks::has_records(&block.messages))
    };

    (is_in_order && from < next && next <= until.next() && (0..blocks.len()).all(is_proven))
        .then_some(points)
}

fn inclusion_proof(height: Height, path: &[Hash], seal: &Checkpoint) -> Inclusion {
    Inclusion { at: height.0.saturating_sub(1), size: seal.height.0, path: path.to_vec() }
}

/// Stores a proven block with its path. False if the registry of its writers is wrong or missing.
fn store_block_with_proof(
    db: &mut Overlay,
    network: &Network,
    point: &Point,
    block: &OldBlock,
    seal: &Checkpoint,
    all: bool,
) -> bool {
    if !all && !old_blocks::store_seal_and_registry(db, network, block) {
        return false;
    }
    old_blocks::store(db, point, block);
    if let Some(path) = &block.path {
        history::store_path(db, &inclusion_proof(point.height, path, seal));
    }
    true
}
