//! Fresh reads: finds out, without writing anything, whether this node has every seal that there
//! is.
//!
//! Each peer is asked for the highest index in which it may have committed. Suppose that the seal
//! after our newest one existed when we asked. Then a quorum of voters had committed in its index,
//! and any quorum that answers us shares an honest voter with that one. So if a quorum names no
//! index above ours, there was no newer seal.
//!
//! An answer with a higher index counts once we have that seal, so a false one is merely ignored.
//! Nothing is signed: the connection proves who answers.
//!
//! Clients ask for such reads, and so does a newcomer's node, once (`validator/newcomer.rs`).

use std::collections::BTreeMap;

use crate::contract::event::{Answer, PeerId, RequestId};
use crate::contract::event_context::EventContext;
use crate::p2p::peers::Peers;
use crate::rules::quorum::Electorate;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Monotonic, SealIndex};
use crate::types::key::PublicKey;
use crate::types::message::PeerMessage;
use crate::types::message::space::SpaceMessage;
use crate::types::sign::{ProtectionState, SignState};

/// The most reads that wait for the next poll. Any further read fails at once.
const WAITING_READS_MAX: usize = 64;
const ANSWER_TIMEOUT_MS: u64 = 2_000;
/// The least average time between polls, which keeps them within the rate limits of peers.
const POLL_INTERVAL_MS: u64 = 2;
const POLL_BURST_MS: u64 = 500;
/// The time between polls that no client has asked for.
const OWN_POLL_INTERVAL_MS: u64 = 1_000;

/// The clients' reads that wait for a quorum to confirm that our newest seal is the newest.
#[derive(Default)]
pub(crate) struct FreshReads {
    /// Reads that arrived after the open poll was sent. They share the next poll.
    waiting: Vec<RequestId>,
    open_poll: Option<ReadIndexPoll>,
    last_request_number: u32,
    next_poll_at: Monotonic,
    /// When the node polls next for its own sake. `None` unless it waits for a first confirmation.
    next_own_poll_at: Option<Monotonic>,
    /// The first seal that a quorum has confirmed as the newest since the start.
    first_confirmed_index: Option<SealIndex>,
    /// Whether the last event has brought the confirmation that the node waited for. The node acts
    /// on it in the next event, which is then due at once.
    has_news_for_node: bool,
}

struct ReadIndexPoll {
    reads: Vec<RequestId>,
    committed_indices: BTreeMap<PublicKey, SealIndex>,
    /// When to evaluate the poll: at once after a new answer, otherwise at the deadline.
    due: Monotonic,
    deadline: Monotonic,
}

/// The highest index in which a key may have committed. `None` if its sign state may lack a vote.
pub(crate) fn committed_index(signed: &SignState) -> Option<SealIndex> {
    if signed.protection != ProtectionState::Proven {
        return None;
    }
    let Some(vote) = signed.vote else { return Some(SealIndex::GENESIS) };
    // Whoever commits to a value locks it. Without a lock, the key has not done so in this index.
    Some(if vote.lock.is_some() { vote.index } else { vote.index.previous() })
}

impl FreshReads {
    /// Queues a client's read, or fails it if too many wait.
    pub(crate) fn add(&mut self, ctx: &mut EventContext, id: RequestId) {
        if self.waiting.len() < WAITING_READS_MAX {
            self.waiting.push(id);
        } else {
            ctx.out.reply(id, Answer::Fresh(None));
        }
    }

    /// Records the committed index that a member reports, if it answers the open poll.
    pub(crate) fn on_answer(&mut self, member: PublicKey, request: u32, index: SealIndex) {
        if request == self.last_request_number
            && let Some(open) = &mut self.open_poll
        {
            open.committed_indices.entry(member).or_insert(index);
            open.due = Monotonic(0);
        }
    }

    /// Makes the node poll without a client, until a quorum has confirmed a seal. Call it before
    /// each `tick`.
    pub(crate) fn set_node_wants_confirmation(&mut self, is_wanted: bool) {
        if is_wanted && self.first_confirmed_index.is_none() {
            self.next_own_poll_at.get_or_insert_default();
        } else {
            self.next_own_poll_at = None;
        }
        self.has_news_for_node = false;
    }

    /// A seal that was the newest at some moment since the start, once a quorum has confirmed one.
    pub(crate) fn first_confirmed_index(&self) -> Option<SealIndex> {
        self.first_confirmed_index
    }

    /// When `tick` has something to do next.
    pub(crate) fn due(&self) -> Option<Monotonic> {
        if self.has_news_for_node {
            return Some(Monotonic(0));
        }
        match &self.open_poll {
            Some(poll) => Some(poll.due),
            None => self.next_poll(),
        }
    }

    /// When the next poll may begin, if anybody waits for one.
    fn next_poll(&self) -> Option<Monotonic> {
        if !self.waiting.is_empty() {
            return Some(self.next_poll_at);
        }
        self.next_own_poll_at.map(|at| at.max(self.next_poll_at))
    }

    /// Answers confirmed reads and starts the next poll. `voters` vote on the seal after `newest`.
    pub(crate) fn tick(
        &mut self,
        ctx: &mut EventContext,
        newest: &Checkpoint,
        voters: &Electorate,
        peers: &Peers,
        own: PublicKey,
        signed: &SignState,
    ) {
        let now = ctx.now.mono;
        self.try_reply(ctx, newest, voters);
        if self.open_poll.is_some() || self.next_poll().is_none_or(|at| now < at) {
            return;
        }

        if self.next_own_poll_at.is_some() {
            self.next_own_poll_at = Some(now.plus(OWN_POLL_INTERVAL_MS));
        }
        let asked: BTreeMap<PublicKey, PeerId> = peers
            .ready()
            .filter(|peer| peer.masternode)
            .filter_map(|peer| Some((peer.key?, peer.id)))
            .collect();
        let may_succeed = is_quorum(voters, asked.keys().chain([&own]));

        self.last_request_number = self.last_request_number.wrapping_add(1);

        // Polls that we have not used in the last `POLL_BURST_MS` may be sent without a pause.
        let burst_start = Monotonic(now.0.saturating_sub(POLL_BURST_MS));
        self.next_poll_at = self.next_poll_at.max(burst_start).plus(POLL_INTERVAL_MS);
        if may_succeed {
            let question = SpaceMessage::WantIndex { request: self.last_request_number };
            ctx.out.broadcast(asked.into_values().collect(), PeerMessage::Space(question));
        }

        let mut committed_indices = BTreeMap::new();
        if let Some(index) = committed_index(signed) {
            committed_indices.insert(own, index);
        }

        // Without a quorum of connected voters, the reads fail at once.
        let deadline = now.plus(if may_succeed { ANSWER_TIMEOUT_MS } else { 0 });
        let reads = std::mem::take(&mut self.waiting);
        self.open_poll = Some(ReadIndexPoll { reads, committed_indices, due: deadline, deadline });
        self.try_reply(ctx, newest, voters);
    }

    fn try_reply(&mut self, ctx: &mut EventContext, newest: &Checkpoint, voters: &Electorate) {
        let Some(open) = &mut self.open_poll else { return };
        let behind = open.committed_indices.iter().filter(|(_, index)| **index <= newest.index);
        let is_confirmed = is_quorum(voters, behind.map(|(key, _)| key));
        open.due = open.deadline;

        if is_confirmed {
            self.first_confirmed_index.get_or_insert(newest.index);
            if self.next_own_poll_at.is_some() {
                self.next_own_poll_at = None;
                self.has_news_for_node = true;
            }
        }

        if is_confirmed || ctx.now.mono >= open.deadline {
            let height = is_confirmed.then_some(newest.height);
            for id in &open.reads {
                ctx.out.reply(*id, Answer::Fresh(height));
            }
            self.open_poll = None;
        }
    }
}

/// Whether these keys have more than two thirds of the voters' weight. No key may come twice.
pub(crate) fn is_quorum<'a>(
    voters: &Electorate,
    keys: impl Iterator<Item = &'a PublicKey>,
) -> bool {
    let positions = keys.filter_map(|key| voters.position(key));
    voters.is_quorum(positions.map(|position| voters.weight(position)).sum())
}
