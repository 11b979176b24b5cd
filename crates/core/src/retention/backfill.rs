//! Fetches what lies below the floor: after a jump the blocks with records, and for an archive node
//! all blocks.
//!
//! A Merkle path proves each block. The records' numbers show whether a block was left out: each
//! writer's numbers must run from 1 to the last one that the sealed state has. If a number is
//! missing, we go back to the block that has the number before it.
//!
//! If old calls of programs may have been pruned, a missing number proves nothing. Then the blocks
//! are fetched to the end and their records are counted (`audit.rs`). If some are missing, all
//! blocks are asked for again.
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
use crate::contract::tables::{self, DbView, Overlay, RowKind, Table};
use crate::p2p::peers::{Lottery, Peer, Peers, answer_ms};
use crate::records::index::RecordIndex;
use crate::rules::sealed::Anchor;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Height, Monotonic, SealIndex};
use crate::types::hash::Hash;
use crate::types::key::PublicKey;
use crate::types::merkle::Inclusion;
use crate::types::message::past::{OldBlock, PastQuestion};
use crate::types::message::{ByeReason, PeerMessage};
use crate::types::network::{Network, Source};
use crate::types::point::Point;

/// How long we keep asking one peer, in multiples of `answer_timeout_ms`. A peer is blamed only for
/// what it leaves out within one such turn.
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
    pub(crate) fn open(network: &Network, db: &dyn DbView) -> Backfill {
        let answer_ms = answer_ms(network.clock.slot_ms);
        Backfill {
            answer_timeout_ms: answer_ms,
            missing_records: pruned::records_to_fetch(db),
            archive_progress: None,
            may_have_number_gaps: false,
            audit: None,
            current_peer: None,
            pending_request: None,
            peer_picker: Lottery::new(answer_ms),
            request_count: 0,
            next_request_at: Monotonic(0),
            is_paused: false,
        }
    }

    /// Sets whether this is an archive node, which fetches all old blocks.
    pub(crate) fn set_archive(&mut self, is_archive: bool, db: &dyn DbView) {
        if is_archive == self.archive_progress.is_some() {
            return;
        }

        let floor = Floor::of(db);
        self.archive_progress = if is_archive && floor.is_above(Height(0)) {
            let filled = pruned::get(db, RowKind::BackfillProgress, &[]).unwrap_or_default();
            Some((filled, floor))
        } else {
            None
        };
        if self.missing_records.is_none() {
            self.pending_request = None;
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
        let incomplete =
            writers.find(|fetched| fetched.writer == *writer && fetched.have < fetched.all)?;
        Some(incomplete.have)
    }

    /// The progress of fetching old records, and that of an archive node's old blocks and seals.
    pub(crate) fn status(&self) -> (Option<Fetching>, Option<Fetching>) {
        let records = self.missing_records.as_ref().map(MissingRecords::progress);
        let blocks = self.archive_progress.map(|(filled, floor)| Fetching {
            have: filled.height.0 + filled.seal.0,
            all: floor.height.0 + floor.seal.0,
        });
        (records, blocks)
    }

    /// The seals that an archive node still lacks once it has all blocks: those after the first
    /// index, up to the second.
    pub(crate) fn missing_seals(&self) -> Option<(SealIndex, SealIndex)> {
        let (filled, floor) = self.archive_progress?;
        (filled.height >= floor.height).then_some((filled.seal, floor.seal))
    }

    /// Records that the old seals up to `index` are stored. True if that completes the history.
    pub(crate) fn on_seals_stored(&mut self, db: &mut Overlay, index: SealIndex) -> bool {
        let Some((filled, floor)) = &mut self.archive_progress else { return false };
        if filled.seal == index && index < floor.seal {
            return false;
        }

        filled.seal = index;
        if index < floor.seal {
            pruned::put(db, RowKind::BackfillProgress, &[], filled);
            return false;
        }
        pruned::put(
            db,
            RowKind::Floor,
            &[],
            &Floor { height: Height(0), seal: SealIndex::GENESIS, ..*floor },
        );
        db.delete(Table::OwnRecords, RowKind::BackfillProgress.key(&[]));
        self.archive_progress = None;
        true
    }

    /// When `tick` has something to do next.
    pub(crate) fn due(&self) -> Option<Monotonic> {
        let range = self.next_range()?;
        let is_auditing = range.from > range.until;
        (is_auditing || !self.is_paused).then_some(self.next_request_at)
    }

    /// The blocks to request next. Missing records come before an archive node's other blocks.
    fn next_range(&self) -> Option<BlockRange> {
        if let Some(gap) = &self.missing_records {
            return Some(BlockRange {
                from: gap.from,
                until: gap.until,
                with_recordless_blocks: false,
            });
        }

        let (filled, floor) = self.archive_progress?;
        let range = BlockRange {
            from: filled.height.next(),
            until: floor.height,
            with_recordless_blocks: true,
        };
        (range.from <= range.until).then_some(range)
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
            self.request_next_page(ctx, &sealed.checkpoint, peers);
            return;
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
                self.fail_current_peer(peers);
                self.audit = None;
                self.next_request_at = ctx.now.mono.plus(RETRY_MS);
            }
        }
    }

    /// Ends the turn of the current peer, and counts it as a failure.
    fn fail_current_peer(&mut self, peers: &mut Peers) {
        if let Some(turn) = self.current_peer.take() {
            peers.failed(turn.peer);
        }
    }

    fn finish_record_fetch(&mut self, ctx: &mut EventContext) {
        ctx.db.delete(Table::OwnRecords, RowKind::MissingRecords.key(&[]));
        let count = self.missing_records.take().map_or(0, |gap| gap.progress().all);
        ctx.out.note(Note::RecordsFetched { count });
        self.audit = None;
        self.current_peer = None;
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
        if self.pending_request.is_some() || is_gone {
            self.pending_request = None;
            self.fail_current_peer(peers);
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
        ctx.out.send(source.peer, PeerMessage::WantPast { request, question });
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
        let holders: Vec<&Peer> =
            peers.ready().filter(|peer| can_serve(peer, range, sealed)).collect();

        // A relayed peer is asked only if no reliable one is connected directly.
        let has_direct_source = holders.iter().any(|peer| peers.is_reliable_and_direct(peer));
        let holders = holders.iter().filter(|peer| peer.relayed.is_none() || !has_direct_source);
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
        let Some((number, seal)) = self.pending_request else { return PageOutcome::Unasked };
        let is_source = self.current_peer.is_some_and(|source| source.peer == from);
        if !is_source || number != request {
            return PageOutcome::Unasked;
        }
        self.pending_request = None;

        let now = ctx.now.mono;
        let took_ms = self.answer_timeout_ms.saturating_sub(self.next_request_at.since(now));
        let Some(((blocks, next_height), range)) = page.zip(self.next_range()) else {
            return self.ask_another_peer(peers, from, now);
        };
        self.next_request_at = now.plus(PAUSE_BETWEEN_PAGES_MS);

        let Some(points) = verify_page(blocks, next_height, range, &seal) else {
            // After a restart of the network, an honest peer may have another history.
            return self.ask_another_peer(peers, from, now);
        };

        let contradicts = points.iter().any(|point| {
            tables::main_hash(&ctx.db, point.height).is_some_and(|ours| ours != point.hash)
        });
        if contradicts {
            // The caller halts the node, so no further page is requested.
            self.current_peer = None;
            self.next_request_at = Monotonic(u64::MAX);
            return PageOutcome::Contradicts;
        }

        let mut stored = 0;
        for (point, block) in points.iter().zip(blocks) {
            let is_stored = store_block_with_proof(
                &mut ctx.db,
                network,
                point,
                block,
                &seal,
                range.with_recordless_blocks,
            );
            if !is_stored {
                break;
            }
            stored += 1;
        }

        let mut is_valid = false;
        if stored == blocks.len() {
            is_valid = self.record_page(ctx, blocks, next_height);
        }
        if is_valid {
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
        self.current_peer = None;
        self.next_request_at = now.plus(RETRY_MS);
        PageOutcome::Stored(0)
    }

    /// Notes that a page is stored. False if its sender has left out a block.
    fn record_page(
        &mut self,
        ctx: &mut EventContext,
        blocks: &[OldBlock],
        next_height: Height,
    ) -> bool {
        let Some(gap) = &mut self.missing_records else {
            if let Some((filled, _)) = &mut self.archive_progress {
                filled.height = Height(next_height.0 - 1);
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
                let Ok(at) = gap.writers.binary_search_by_key(&writer, |fetched| fetched.writer)
                else {
                    continue;
                };
                let fetched = &mut gap.writers[at];
                if low == fetched.have + 1 {
                    fetched.have = high;
                    fetched.above = block.header.header.height;
                } else if low > fetched.have {
                    holes.push(fetched.above.next());
                }
            }
        }

        if gap.writers.iter().all(|fetched| fetched.have >= fetched.all) {
            self.finish_record_fetch(ctx);
            return true;
        }

        // After the last page, a writer's missing last records are a hole too.
        if next_height > gap.until {
            let incomplete = gap.writers.iter().filter(|fetched| fetched.have < fetched.all);
            holes.extend(incomplete.map(|fetched| fetched.above.next()));
        }
        // Where pruned calls may have left holes, a hole proves nothing. The audit decides.
        if self.may_have_number_gaps {
            holes.clear();
        }
        gap.from = holes.iter().copied().min().unwrap_or(next_height);
        pruned::put(&mut ctx.db, RowKind::MissingRecords, &[], gap);

        // The peer is to blame only for holes at heights that it was asked for in this turn.
        if holes.is_empty() {
            return true;
        }
        let Some(source) = &mut self.current_peer else { return true };
        let asked_from = std::mem::replace(&mut source.first_requested_height, gap.from);
        holes.iter().all(|hole| *hole < asked_from)
    }
}

/// Whether a peer has the blocks of a range, and can prove them against `sealed`.
fn can_serve(peer: &Peer, range: BlockRange, sealed: &Checkpoint) -> bool {
    let Some(floor) = peer.has_blocks_from else { return false };
    // Pruning keeps the blocks with records, so the floor matters only for the others.
    let has_blocks = !range.with_recordless_blocks || !pruned::may_lack_block(floor, range.from);
    has_blocks && peer.tip.is_some_and(|tip| tip.seal.index >= sealed.index)
}

/// The points of the blocks, if they answer the request and the seal proves each of them.
fn verify_page(
    blocks: &[OldBlock],
    next_height: Height,
    BlockRange { from, until, with_recordless_blocks }: BlockRange,
    seal: &Checkpoint,
) -> Option<Vec<Point>> {
    let points: Vec<Point> = blocks.iter().map(|block| block.header.point()).collect();
    // The heights, followed by `next_height`, ascend from `from`. A page of all blocks skips none.
    let heights = points.iter().map(|point| point.height).chain([next_height]);
    let is_in_order = if with_recordless_blocks {
        heights.eq((from.0..).map(Height).take(points.len() + 1))
    } else {
        heights.is_sorted_by(|a, b| a < b) && points.iter().all(|point| point.height >= from)
    };
    if !is_in_order || next_height <= from || next_height > until.next() {
        return None;
    }

    for (at, (block, point)) in blocks.iter().zip(&points).enumerate() {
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
        let is_proven = is_sealed
            && old_blocks::body_matches(&block.header, &block.messages)
            && (with_recordless_blocks || old_blocks::has_records(&block.messages));
        if !is_proven {
            return None;
        }
    }
    Some(points)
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
    with_recordless_blocks: bool,
) -> bool {
    if !with_recordless_blocks && !old_blocks::store_seal_and_registry(db, network, block) {
        return false;
    }
    old_blocks::store(db, point, block);
    if let Some(path) = &block.path {
        history::store_path(db, &inclusion_proof(point.height, path, seal));
    }
    true
}
