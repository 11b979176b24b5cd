//! Deletes the oldest records of a node whose disk is too small (`docs/protocol/13-storage.md`).
//!
//! The other members can seal without such a node. So writers are not stopped when it reaches its
//! reserve of disk space, and its disk would fill up. To prevent that, the node *evicts* blocks
//! with records once pruning has nothing left to delete.
//!
//! No record may be lost to the network by that. Before each pass the node asks the other voters
//! for an empty page of old records. Only a node that has all records answers with one, and only
//! while its own disk is not outgrown, so two nodes never rely on each other. The pass needs such
//! answers from more than two thirds of the weight.
//!
//! The index keeps its entries of evicted blocks. They show which searches would miss records, and
//! are right again when the blocks have been fetched back.

use std::collections::BTreeMap;

use super::calls::{self, SnapshotHeights};
use super::pruner::MEASUREMENT_DELAY_MS;
use super::sweep::{MESSAGES_PER_STEP_MAX, ROWS_PER_PRUNED_ITEM_MAX, ROWS_PER_STEP_MAX};
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::pruned::{self, MissingRecords, PruneProgress, WriterFetchProgress};
use crate::contract::snapshot;
use crate::contract::tables::{self, DbView, Overlay, RowKind};
use crate::p2p::peers::Peers;
use crate::records::filter::is_program_topic;
use crate::records::index::RecordIndex;
use crate::records::own_records;
use crate::rules::quorum::exceeds_two_thirds;
use crate::rules::sealed::Anchor;
use crate::types::clock::{Height, Monotonic};
use crate::types::key::PublicKey;
use crate::types::message::PeerMessage;
use crate::types::message::past::PastQuestion;
use crate::types::tx::{Body, Tx};

const PAUSE_BETWEEN_STEPS_MS: u64 = 50;
/// How long the voters may take to answer, and the pause between two passes.
const RETRY_MS: u64 = 4_000;
/// Requests are numbered from here, so that they differ from those of sync, jump and backfill.
const FIRST_REQUEST_ID: u32 = 1 << 30;

/// Evicts old records while the database is too large for its disk.
#[derive(Default)]
pub(crate) struct Evictor {
    is_disk_outgrown: bool,
    /// Invariant: `None` unless `is_disk_outgrown`.
    pass: Option<Pass>,
    request_count: u32,
    next_step_at: Monotonic,
}

/// One walk over the blocks below `end`, from the oldest on.
struct Pass {
    next_height: Height,
    end: Height,
    /// The weights of the voters that were asked and have not answered yet.
    unanswered: BTreeMap<PeerId, u64>,
    answers_expected_by: Monotonic,
    /// The weight of the voters that have all records below `end`.
    confirmed_weight: u64,
    total_weight: u64,
}

impl Evictor {
    pub(crate) fn set_disk_outgrown(&mut self, is_outgrown: bool) {
        self.is_disk_outgrown = is_outgrown;
        if !is_outgrown {
            self.pass = None;
        }
    }

    pub(crate) fn is_disk_outgrown(&self) -> bool {
        self.is_disk_outgrown
    }

    /// Whether we must decline a question: the peer asks if it can rely on our records, and we may
    /// evict them.
    pub(crate) fn must_decline(&self, question: &PastQuestion) -> bool {
        self.is_disk_outgrown
            && matches!(question, PastQuestion::Blocks { from, until, .. } if from > until)
    }

    /// When `tick` has something to do next.
    pub(crate) fn due(&self) -> Option<Monotonic> {
        self.is_disk_outgrown.then_some(self.next_step_at)
    }

    /// Notes whether a voter has all records. Returns false if this answers no question of ours.
    pub(crate) fn on_answer(&mut self, from: PeerId, request: u32, has_all: bool) -> bool {
        if request != FIRST_REQUEST_ID + self.request_count {
            return false;
        }
        let Some(pass) = &mut self.pass else { return false };
        let Some(weight) = pass.unanswered.remove(&from) else { return false };
        if has_all {
            pass.confirmed_weight += weight;
        }
        true
    }

    /// Asks the voters, or evicts the next blocks, if it is time.
    pub(crate) fn tick(
        &mut self,
        ctx: &mut EventContext,
        sealed: &Anchor,
        peers: &Peers,
        index: &RecordIndex,
        own: &PublicKey,
    ) {
        debug_assert!(self.is_disk_outgrown || self.pass.is_none());
        let now = ctx.now.mono;
        if self.due().is_none_or(|at| now < at) {
            return;
        }

        let Some(pass) = &mut self.pass else {
            self.pass = self.ask_voters(ctx, sealed, peers, index);
            // Pruning may just have made enough room.
            self.next_step_at = now.plus(MEASUREMENT_DELAY_MS);
            return;
        };

        let goes_on = if exceeds_two_thirds(pass.confirmed_weight, pass.total_weight) {
            pass.evict_next_blocks(&mut ctx.db, sealed, own)
        } else {
            !pass.unanswered.is_empty() && now < pass.answers_expected_by
        };
        if goes_on {
            self.next_step_at = now.plus(PAUSE_BETWEEN_STEPS_MS);
        } else {
            self.next_step_at = now.plus(RETRY_MS);
            self.pass = None;
        }
    }

    /// Begins a pass, unless too few voters are connected or no block is old enough.
    fn ask_voters(
        &mut self,
        ctx: &mut EventContext,
        sealed: &Anchor,
        peers: &Peers,
        index: &RecordIndex,
    ) -> Option<Pass> {
        let swept: PruneProgress = pruned::get(&ctx.db, RowKind::PruneProgress, &[])?;
        let end = swept.height.min(index.indexed_height());
        let first = pruned::block_from(&ctx.db, Height(1)).filter(|point| point.height < end)?;

        let voters = &sealed.state.voters;
        let mut unanswered = BTreeMap::new();
        for peer in peers.ready().filter(|peer| peer.has_blocks_from.is_some()) {
            if let Some(voter) = voters.iter().find(|voter| Some(voter.public_key) == peer.key) {
                unanswered.insert(peer.id, u64::from(voter.weight));
            }
        }
        let total_weight = voters.iter().map(|voter| u64::from(voter.weight)).sum();
        if !exceeds_two_thirds(unanswered.values().sum(), total_weight) {
            return None;
        }

        self.request_count = (self.request_count + 1) % FIRST_REQUEST_ID;
        let request = FIRST_REQUEST_ID + self.request_count;
        // The range is empty. Only a node that has all records answers it with a page.
        let question =
            PastQuestion::Blocks { from: end.next(), until: end, size: end.0, all: false };
        ctx.out.broadcast(
            unanswered.keys().copied().collect(),
            PeerMessage::WantPast { request, question },
        );

        let answers_expected_by = ctx.now.mono.plus(RETRY_MS);
        Some(Pass {
            next_height: first.height,
            end,
            unanswered,
            answers_expected_by,
            confirmed_weight: 0,
            total_weight,
        })
    }
}

impl Pass {
    /// Evicts blocks within the budget of one step. Returns whether more are left to look at.
    fn evict_next_blocks(&mut self, db: &mut Overlay, sealed: &Anchor, own: &PublicKey) -> bool {
        let covered: SnapshotHeights = snapshot::newest_per_topic(db)
            .map(|snapshot| (snapshot.topic, snapshot.height))
            .collect();
        let rows_max = db.written() + ROWS_PER_STEP_MAX - ROWS_PER_PRUNED_ITEM_MAX;
        let mut read = 0;
        while db.written() <= rows_max && read < MESSAGES_PER_STEP_MAX {
            let next_block =
                pruned::block_from(db, self.next_height).filter(|point| point.height < self.end);
            let Some(point) = next_block else { return false };
            let messages = tables::body(db, &point).unwrap_or_default();
            // A long record counts as several.
            let sizes = calls::records(&messages).map(|record| 1 + record.content.len() / 1024);
            read += 1 + sizes.sum::<usize>();
            self.next_height = point.height.next();

            if messages.iter().any(|tx| is_needed(db, tx, point.height, &covered, own)) {
                continue;
            }
            for call in calls::records(&messages).filter(|record| is_program_topic(&record.topic)) {
                calls::mark_topic_pruned(db, &call.topic, self.next_height);
            }
            calls::delete_block_and_proof(db, &point);
            mark_evicted(db, sealed, self.next_height);
        }
        true
    }
}

/// Whether this node or one of its programs may have to read a message again.
fn is_needed(
    db: &dyn DbView,
    tx: &Tx,
    height: Height,
    covered: &SnapshotHeights,
    own: &PublicKey,
) -> bool {
    let Body::Record(record) = &tx.body else { return false };
    if is_program_topic(&record.topic) {
        covered.get(&record.topic).is_none_or(|below| height >= *below)
    } else {
        tx.sender == *own && own_records::is_known_only_from_chain(db, record.number)
    }
}

/// Notes that records below a height are gone. They are also listed as missing, as after a jump,
/// so a release that knows no eviction fetches them again and never hides the gap.
fn mark_evicted(db: &mut Overlay, sealed: &Anchor, below: Height) {
    let below = below.max(pruned::records_evicted_below(db).unwrap_or_default());
    pruned::put(db, RowKind::EvictedBelow, &[], &below);
    let writers = sealed.state.writers.iter().map(|writer| WriterFetchProgress {
        writer: writer.public_key,
        have: 0,
        all: writer.last,
        above: Height(0),
    });
    let gap = MissingRecords {
        from: Height(1),
        until: sealed.checkpoint.height,
        writers: writers.collect(),
    };
    pruned::put(db, RowKind::MissingRecords, &[], &gap);
}
