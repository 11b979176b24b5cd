//! The part of the node that serves clients and programs. It sends their records until the chain
//! has them (`records/own_records.rs`), confirms that a read is fresh (`fetch/fresh.rs`), and
//! fetches snapshots (`fetch/parts.rs`).

mod quota;

use super::replica::Replica;
use super::signing::Signing;
use super::storage::Storage;
use crate::blocks::chain::ChainChange;
use crate::contract::event::{IdempotencyKey, PeerId, RequestId, WriteRefusal, WriteRequest};
use crate::contract::event_context::{EventContext, SignatureConsumer};
use crate::contract::tables::{self, DbView, Table};
use crate::fetch::fresh::{self, FreshReads};
use crate::fetch::parts::SnapshotPartRequests;
use crate::records::own_records::{self, OwnRecords};
use crate::records::recovery::Recovery;
use crate::rules::beats::Beats;
use crate::rules::written::record_number;
use crate::types::clock::{Height, Monotonic, Now, Round, SealIndex, Slot, Timestamp};
use crate::types::key::PublicKey;
use crate::types::message::PeerMessage;
use crate::types::message::past::OldBlock;
use crate::types::message::space::{SnapshotPart, SpaceMessage};
use crate::types::sign::{ProtectionState, VoteRecord};
use crate::types::tx::{Body, Tx, TxKey};
use crate::validator::forging::has_quorum_alone;

/// A chain whose last block is more than this many rounds old may lack records of ours.
const ROUNDS_BEHIND_MAX: u64 = 2;

/// Owns the writes and reads of clients that are not finished yet.
pub(super) struct Records {
    own_records: OwnRecords,
    recovery: Recovery,
    /// The index of our newest certificate at the start.
    index_at_start: SealIndex,
    /// Whether our last vote rests on blocks or seals that the database lacked at the start. The
    /// first event resets it.
    is_older_than_last_vote: bool,
    reads: FreshReads,
    snapshot_part_requests: SnapshotPartRequests,
    /// Whether we have had all blocks at some time since the start. It never goes back to false.
    has_caught_up: bool,
    /// Until when the end of the quota is kept for urgent calls.
    quota_reserved_until: Monotonic,
}

impl Records {
    pub(super) fn open(
        replica: &Replica,
        last_vote: Option<VoteRecord>,
        db: &dyn DbView,
    ) -> Records {
        let index_at_start = replica.blocks.certificates().last().index;
        let is_empty = db.last(Table::Headers).is_none();
        Records {
            recovery: Recovery::open(db),
            index_at_start,
            is_older_than_last_vote: last_vote
                .is_some_and(|vote| is_empty || vote.index > index_at_start + 1),
            own_records: OwnRecords::open(db),
            reads: FreshReads::default(),
            snapshot_part_requests: SnapshotPartRequests::default(),
            has_caught_up: false,
            quota_reserved_until: Monotonic(0),
        }
    }

    pub(super) fn own_records(&self) -> &OwnRecords {
        &self.own_records
    }

    pub(super) fn reads(&self) -> &FreshReads {
        &self.reads
    }

    pub(super) fn has_caught_up(&self) -> bool {
        self.has_caught_up
    }

    /// Whether the database may lack records that our key has signed (`records/recovery.rs`).
    pub(super) fn is_recovering(&self) -> bool {
        self.recovery.is_running() || self.is_older_than_last_vote
    }

    /// The highest number that a record of ours has, in the chain or on its way there.
    pub(super) fn last_used_number(&self, replica: &Replica) -> u64 {
        self.own_records.next_number(self.last_own_record_number(replica)) - 1
    }

    /// Whether a final block has a record of ours with this number.
    pub(super) fn is_number_final(&self, replica: &Replica, db: &dyn DbView, number: u64) -> bool {
        number <= self.last_own_record_number(replica)
            && own_records::height_of(db, number)
                .is_some_and(|height| height <= replica.sealed_height())
    }

    /// Begins a recovery if the database does not know a number that we used before the start.
    pub(super) fn check_last_record_number(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        number: u64,
    ) {
        if number > self.last_used_number(replica) {
            self.recovery.begin(&mut ctx.db);
        }
    }

    /// Begins a recovery if the sign state calls for one, and ends it when no block can bring a
    /// record from before the start any more.
    pub(super) fn settle_recovery(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        storage: &Storage,
        signing: &mut Signing,
    ) {
        // Whoever has restored the sign state may have restored the database with it.
        let is_sign_state_doubted = matches!(
            signing.sign_state().protection,
            ProtectionState::Waiting | ProtectionState::Unproven(_)
        );
        let was_older_than_last_vote = std::mem::take(&mut self.is_older_than_last_vote);
        if was_older_than_last_vote || is_sign_state_doubted {
            self.recovery.begin(&mut ctx.db);
        }
        if !self.recovery.is_running() {
            return;
        }

        let sealed = &replica.chain().sealed().checkpoint;
        // By a clock that is behind, an old seal would seem to be from after the start.
        let is_settled = sealed.index > self.index_at_start
            && !replica.peers.is_clock_behind(ctx.now)
            && sealed.round.min(replica.voting_round(ctx.now)) > replica.start_round(ctx.now);
        if !is_settled {
            // An idle network would seal nothing until its next beat.
            signing.request_heartbeat();
        } else if self.has_all_own_records(replica, signing, ctx.now)
            && storage.backfill().last_record_before_gap(&replica.key.public()).is_none()
        {
            self.on_seal_adopted(ctx, replica, storage);
            self.drop_waiting_copies(ctx, replica);
            self.recovery.finish(&mut ctx.db);
        }
    }

    /// Drops the waiting writes of a restored database that the chain has under other numbers.
    fn drop_waiting_copies(&mut self, ctx: &mut EventContext, replica: &Replica) {
        for number in self.own_records.numbers_after(self.last_own_record_number(replica)) {
            let record = self.own_records.record(number);
            let key = self.own_records.idempotency_key(number);
            let write =
                WriteRequest { topic: record.topic, content: record.content, number: None, key };
            self.recover_retried_write(ctx, replica, &write);
        }
    }

    /// When there are next records to send, or a fresh read or a snapshot request needs attention.
    pub(super) fn due(&self, replica: &Replica, signing: &Signing, now: Now) -> Option<Monotonic> {
        let sending = self.has_records_to_send(replica, signing, now).then_some(now.mono);
        [sending, self.reads.due(), self.snapshot_part_requests.due()].into_iter().flatten().min()
    }

    /// Accepts all of a client's records or none, and returns their numbers.
    pub(super) fn write(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        storage: &Storage,
        signing: &Signing,
        writes: Vec<WriteRequest>,
    ) -> Result<Vec<u64>, WriteRefusal> {
        // Recover the writes of a retried list from the chain. Once one write turns out to be new,
        // so are those after it.
        for write in &writes {
            if self.own_records.answer_for_retry(write).is_none() {
                self.recover_retried_write(ctx, replica, write);
            }
            if self.own_records.answer_for_retry(write).is_none() {
                break;
            }
        }

        // A retry gets the original answer, even if the node could not accept new writes now.
        let repeated: Option<Result<Vec<u64>, _>> =
            writes.iter().map(|write| self.own_records.answer_for_retry(write)).collect();
        if let Some(answer) = repeated {
            // During a recovery, a record that is not final may still get another number.
            if self.is_recovering()
                && let Ok(numbers) = &answer
                && numbers.iter().any(|number| self.may_number_change(replica, &ctx.db, *number))
            {
                return Err(WriteRefusal::NotReady);
            }
            return answer;
        }

        let is_catching_up = !self.has_caught_up && storage.is_behind(replica, ctx.now.mono);
        if replica.blocks.is_refused_as_ex_member()
            || (!replica.is_eligible_sender() && !is_catching_up)
        {
            return Err(WriteRefusal::NoMember);
        }

        // This write may be a retry of one whose record we have not fetched yet.
        let lacks_own = storage.backfill().last_record_before_gap(&replica.key.public()).is_some();
        // A node that seals alone may have forgotten keys while its clock was far ahead.
        let may_lack_key = writes.iter().any(|write| write.key.is_some())
            && replica.chain().seals().adopted().round > replica.voting_round(ctx.now).next();
        if is_catching_up
            || lacks_own
            || may_lack_key
            || self.is_recovering()
            || !self.has_all_own_records(replica, signing, ctx.now)
        {
            return Err(WriteRefusal::NotReady);
        }

        let share = replica.sealed_state().record_share(&replica.own_address);
        let rules = replica.chain().rule_set();
        if self.would_use_reserved_quota(replica, ctx.now, &writes) {
            return Err(WriteRefusal::Share);
        }

        let last_in_chain = self.last_own_record_number(replica);
        ctx.at_time(replica.time_for_records(ctx.now), |ctx| {
            self.own_records.submit_all(ctx, writes, last_in_chain, share, rules)
        })
    }

    /// Whether the write that was given this number may still end up with another one.
    fn may_number_change(&self, replica: &Replica, db: &dyn DbView, number: u64) -> bool {
        !self.is_number_final(replica, db, number) || self.own_records.is_displaced(number)
    }

    /// Looks in the chain for the record of a repeated write that our database has lost.
    fn recover_retried_write(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        write: &WriteRequest,
    ) {
        let Some(key) = write.key else { return };
        let marked =
            self.own_records.possible_duplicates_of(write).into_iter().find_map(|number| {
                let tx = own_records::find_in_chain(ctx, &replica.key.public(), number)?;
                let signed_again = sign_record(replica, tx.round, tx.body, Some(key));
                (signed_again.signature == tx.signature).then_some(signed_again.body)
            });
        let Some(Body::Record(record)) = marked else { return };
        if !self.is_recovering() || self.is_number_final(replica, &ctx.db, record.number) {
            self.own_records.restore_idempotency_key(ctx, record, key);
        }
    }

    /// Signs the waiting records of clients and puts them into the mempool, as far as our quota for
    /// this round allows.
    pub(super) fn send_records(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        storage: &Storage,
        signing: &Signing,
    ) {
        let unstepped = signing.timekeeper().wall_without_recent_steps(ctx.now);
        self.own_records.set_expiry_time(replica.sealed_time(ctx.now).min(unstepped));

        if !self.has_caught_up {
            self.has_caught_up = self.has_all_own_records(replica, signing, ctx.now)
                && !storage.is_behind(replica, ctx.now.mono);
        }

        let Some((round, _)) = replica.network.clock.at(ctx.now.wall) else { return };
        let last_in_chain = self.last_own_record_number(replica);
        if !self.has_records_to_send(replica, signing, ctx.now) {
            return;
        }

        let sender = replica.key.public();
        let mut signed = Vec::new();
        let mut is_out_of_signatures = false;
        for number in self.own_records.numbers_after(last_in_chain) {
            let key = TxKey::Record { sender, number };
            // Peers refuse an early record, and all our later ones would wait behind it.
            replica.blocks.forget_early_message(&key, round);
            if replica.blocks.mempool().contains_key(&key) {
                continue;
            }
            if ctx.budget.left_for(SignatureConsumer::Messages) == 0 {
                is_out_of_signatures = true;
                break;
            }

            let (record, mark) = self.own_records.record_to_sign(number, ctx.now.wall);
            let tx = sign_record(replica, round, Body::Record(record), mark);
            if replica.blocks.accept_message(ctx, &replica.peers, tx.id(), &tx).is_err() {
                // Our quota is used up, or the mempool is full. We try again when blocks have taken
                // some messages.
                break;
            }
            signed.push(tx);
        }

        replica.blocks.push_records(ctx, &replica.peers, signed);
        // The next event brings a new budget for signatures, and must go on with the rest.
        if !is_out_of_signatures {
            self.own_records.sent(round, last_in_chain);
        }
    }

    /// Whether records of clients wait to be signed, and we may sign them now.
    fn has_records_to_send(&self, replica: &Replica, signing: &Signing, now: Now) -> bool {
        let wall = replica.time_for_records(now).wall;
        let Some((round, _)) = replica.network.clock.at(wall) else { return false };
        self.own_records.is_due(round, self.last_own_record_number(replica))
            && !self.is_recovering()
            && self.has_all_own_records(replica, signing, now)
    }

    /// Looks for our own records in the blocks that have joined the chain.
    pub(super) fn find_own_records(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        storage: &Storage,
        change: &ChainChange,
    ) {
        let own = replica.key.public();
        for block in &change.applied {
            if own_records_in(&block.body.messages, own).next().is_none() {
                continue;
            }

            let stored = tables::header(&ctx.db, &block.point);
            let at = stored.map_or(ctx.now.wall, |stored| stored.header.header.timestamp);
            self.scan_block(ctx, replica, block.point.height, at, &block.body.messages);

            // Adopting a quick seal writes nothing to disk. So the records that it has made final
            // are removed from our queue with the next block.
            if replica.chain().seals().adopted().is_quick()
                && block.point.height <= replica.sealed_height().next()
            {
                // The parent of this block is final, and so are all our records before this block.
                let own_here = own_records_in(&block.body.messages, own);
                let first_here = own_here.filter_map(record_number).min();
                let last_final = first_here.unwrap_or(0).saturating_sub(1);
                self.forget_sealed_records(ctx, replica, storage, last_final);
            }
        }
    }

    /// Looks for our own records in older blocks that were fetched after a jump.
    pub(super) fn find_older_records(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        blocks: &[OldBlock],
    ) {
        for block in blocks {
            let header = &block.header.header;
            self.scan_block(ctx, replica, header.height, header.timestamp, &block.messages);
        }
    }

    /// Registers our records in a block. A record from before our start may belong to another write
    /// than the waiting one with the same number and text. Only the signature tells them apart.
    fn scan_block(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        height: Height,
        at: Timestamp,
        messages: &[Tx],
    ) {
        let own = replica.key.public();
        let start = replica.start_round(ctx.now);
        self.own_records.scan_block(ctx, &own, height, at, messages);

        for tx in messages.iter().filter(|tx| tx.sender == own && tx.round <= start) {
            let Some(number) = record_number(tx) else { continue };
            let is_waiting = self.own_records.text_of(number).is_some();
            if !is_waiting {
                continue;
            }

            // A stored record may have been signed without a mark.
            let mark = self.own_records.idempotency_key(number);
            if !is_signed_with_mark(replica, tx, mark) && !is_signed_with_mark(replica, tx, None) {
                let is_displaced = true;
                self.own_records.set_displaced(ctx, number, is_displaced);
            }
        }
    }

    /// Forgets the records that the seal covers. After a jump each record is kept until its block
    /// is fetched, because that block may have another text under its number.
    pub(super) fn on_seal_adopted(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        storage: &Storage,
    ) {
        self.forget_sealed_records(
            ctx,
            replica,
            storage,
            replica.sealed_state().last_record(&replica.key.public()),
        );
    }

    fn forget_sealed_records(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        storage: &Storage,
        last_sealed: u64,
    ) {
        let own = replica.key.public();
        let last_to_forget = storage.backfill().last_record_before_gap(&own).unwrap_or(last_sealed);
        let round = replica.chain().seals().adopted().round;
        let sealed_at = replica.network.clock.start_of(round.next(), Slot(0));
        let last_in_chain = self.last_own_record_number(replica);
        self.own_records.forget_sealed(ctx, Some(&own), last_to_forget, last_in_chain, sealed_at);
    }

    /// The number of our last record in the chain.
    pub(super) fn last_own_record_number(&self, replica: &Replica) -> u64 {
        replica.chain().state().last_record(&replica.key.public())
    }

    /// Whether our chain has all records that we have signed. A node that was restored from a
    /// backup has to catch up first.
    fn has_all_own_records(&self, replica: &Replica, signing: &Signing, now: Now) -> bool {
        let now = replica.time_for_records(now);
        let present = replica.network.clock.at(now.wall).map_or(Round(0), |(round, _)| round);
        let before_first_round = Round(replica.network.first_round.0.saturating_sub(1));
        let tip_round = replica.chain().tip().at.map_or(before_first_round, |(round, _)| round);
        let beats = replica.chain().beats(present);
        // A beat has no block if the network is split during it, or if its jurors are off. Then no
        // member has a recent one.
        let is_recent = present.0
            < beats.from(tip_round.next()).0.saturating_add(ROUNDS_BEHIND_MAX)
            || (self.has_caught_up && most_peers_share_tip(replica));

        // Our last vote shows a seal that the database lacks, however recent its last block is.
        let last_vote = signing.sign_state().vote;
        let lacks_seal =
            last_vote.is_some_and(|vote| vote.index > replica.chain().certified_index() + 1);

        signing.may_sign_record(replica, present, now)
            && is_recent
            && (self.has_caught_up || !lacks_seal)
            && (self.has_caught_up || beats == Beats::ALWAYS || most_peers_share_tip(replica))
    }

    /// Begins to find out which seal a client must wait for, so that it reads all finished writes.
    pub(super) fn begin_fresh_read(&mut self, ctx: &mut EventContext, id: RequestId) {
        self.reads.add(ctx, id);
    }

    /// Asks a member for a part of a program's snapshot, on behalf of a client.
    pub(super) fn fetch_snapshot_part(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        id: RequestId,
        part: SnapshotPart,
        source: usize,
    ) {
        self.snapshot_part_requests.ask(ctx, id, part, source, &replica.peers);
    }

    /// Handles a peer's message about a fresh read or a snapshot. Only members run programs, so
    /// others are ignored.
    pub(super) fn on_space_message(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        signing: &Signing,
        from: PeerId,
        message: &SpaceMessage,
        bytes: u32,
    ) {
        let Some(member) = replica.member_key(from) else {
            return;
        };
        match *message {
            SpaceMessage::WantIndex { request } => {
                if let Some(index) = fresh::committed_index(signing.sign_state()) {
                    // A sign state that was lost and made anew may lack an old commit.
                    let index = index.max(replica.blocks.certificates().last().index);
                    ctx.out.send(from, PeerMessage::Space(SpaceMessage::Index { request, index }));
                }
            }
            SpaceMessage::Index { request, index } => self.reads.on_answer(member, request, index),
            // A request for a part goes through the queue of requests instead.
            SpaceMessage::WantPart { .. } => {}
            SpaceMessage::Part { request, bytes: ref part } => {
                let was_asked = self.snapshot_part_requests.on_answer(ctx, from, request, part);
                replica.peers.answered(from, was_asked, bytes);
            }
        }
    }

    /// Sends the questions of fresh reads, and answers the clients whose reads are confirmed or
    /// have timed out.
    pub(super) fn settle_reads(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        signing: &Signing,
    ) {
        let certificates = replica.blocks.certificates();
        let newest = certificates.last();
        let voters = certificates.electorate();
        self.reads.set_node_wants_confirmation(signing.wants_seal_confirmed(replica, ctx.now));
        self.reads.tick(
            ctx,
            newest,
            voters,
            &replica.peers,
            replica.key.public(),
            signing.sign_state(),
        );
        self.snapshot_part_requests.tick(ctx);
    }
}

fn sign_record(replica: &Replica, round: Round, body: Body, mark: Option<IdempotencyKey>) -> Tx {
    let Replica { key, network, verifier, .. } = replica;
    match mark {
        Some(mark) => Tx::sign_with_nonce_mark(round, body, &mark.into(), key, network, verifier),
        None => Tx::sign(round, body, key, network, verifier),
    }
}

/// Whether we would give one of our records the same signature again, with this mark.
fn is_signed_with_mark(replica: &Replica, tx: &Tx, mark: Option<IdempotencyKey>) -> bool {
    sign_record(replica, tx.round, tx.body.clone(), mark).signature == tx.signature
}

/// The records among these messages that our key has signed.
fn own_records_in(messages: &[Tx], own: PublicKey) -> impl Iterator<Item = &Tx> {
    messages.iter().filter(move |tx| tx.sender == own && matches!(tx.body, Body::Record(_)))
}

/// Whether most of our peers share our tip. On an idle network the age of our last block does not
/// show whether we are up to date.
fn most_peers_share_tip(replica: &Replica) -> bool {
    let (connected, sharing) = replica.peers.count_sharing_tip(&replica.chain().tip().point);
    2 * sharing > connected || has_quorum_alone(replica.sealed_state(), &replica.key.public())
}
