//! Fresh reads: finds out, without writing anything, whether this node has every seal that there is.
//!
//! Each peer is asked for the highest index in which it may have committed. Suppose that the seal after our newest one existed
//! when we asked. Then voters of more than two thirds had committed in its index, and every other such quorum has an honest one of
//! them. So a quorum that names no index above ours shows that there was none.
//!
//! An answer with a higher index counts once we have that seal, so one that lies only does not count. Nothing is signed: the
//! connection proves who answers.

use std::collections::BTreeMap;

use crate::contract::event::{Answer, PeerId, RequestId};
use crate::contract::event_context::EventContext;
use crate::p2p::peers::Peers;
use crate::rules::quorum::Electorate;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::Monotonic;
use crate::types::key::PublicKey;
use crate::types::message::Message;
use crate::types::message::space::SpaceMessage;
use crate::types::sign::{ProtectionState, SignState};

/// Further reads are told at once that there is no answer.
const WAITING_MAX: usize = 64;
const ANSWER_MS: u64 = 2_000;
/// Questions are so far apart on average, and so much time can be saved up. Then they stay within what peers let us send.
const PAUSE_MS: u64 = 2;
const SAVED_MS: u64 = 500;

/// The reads of our clients.
#[derive(Default)]
pub(crate) struct FreshReads {
    /// They came after the open question was sent, and share the next.
    waiting: Vec<RequestId>,
    open: Option<Question>,
    requests: u32,
    next: Monotonic,
}

struct Question {
    reads: Vec<RequestId>,
    answers: BTreeMap<PublicKey, u64>,
    /// When it is given up; 0 while an answer has not been looked at.
    due: Monotonic,
    deadline: Monotonic,
}

/// The highest index in which a key may have committed. Nothing if its sign state may lack a vote.
pub(crate) fn committed_index(signed: &SignState) -> Option<u64> {
    let index =
        signed.vote.map_or(0, |vote| vote.index.saturating_sub(u64::from(vote.lock.is_none())));
    (signed.protection == ProtectionState::Proven).then_some(index)
}

impl FreshReads {
    /// A client asks.
    pub fn add(&mut self, ctx: &mut EventContext, id: RequestId) {
        match self.waiting.len() < WAITING_MAX {
            true => self.waiting.push(id),
            false => ctx.out.reply(id, Answer::Fresh(None)),
        }
    }

    /// A member answers.
    pub fn answered(&mut self, member: PublicKey, request: u32, index: u64) {
        if let Some(open) = self.open.as_mut().filter(|_| request == self.requests) {
            open.answers.entry(member).or_insert(index);
            open.due = Monotonic(0);
        }
    }

    /// When `tick` has something to do next.
    pub fn due(&self) -> Option<Monotonic> {
        self.open.as_ref().map(|it| it.due).or((!self.waiting.is_empty()).then_some(self.next))
    }

    /// Answers the reads that can be, and asks for the next. `voters` decide on the seal after `newest`.
    pub fn tick(
        &mut self,
        ctx: &mut EventContext,
        (newest, voters): (&Checkpoint, &Electorate),
        peers: &Peers,
        (own, signed): (PublicKey, &SignState),
    ) {
        let now = ctx.now.mono;
        self.conclude(ctx, newest, voters);
        if self.open.is_some() || self.waiting.is_empty() || now < self.next {
            return;
        }
        let members =
            peers.ready().filter(|it| it.masternode).filter_map(|it| Some((it.key?, it.id)));
        let asked: BTreeMap<PublicKey, PeerId> = members.collect();
        let may_succeed = is_quorum(voters, asked.keys().chain([&own]));
        self.requests = self.requests.wrapping_add(1);
        self.next = self.next.max(Monotonic(now.0.saturating_sub(SAVED_MS))).plus(PAUSE_MS);
        if may_succeed {
            let question = SpaceMessage::WantIndex { request: self.requests };
            ctx.out.broadcast(asked.into_values().collect(), Message::Space(question));
        }
        let answers = committed_index(signed).map(|index| (own, index)).into_iter().collect();
        let deadline = now.plus(if may_succeed { ANSWER_MS } else { 0 });
        let reads = std::mem::take(&mut self.waiting);
        self.open = Some(Question { reads, answers, due: deadline, deadline });
        self.conclude(ctx, newest, voters);
    }

    fn conclude(&mut self, ctx: &mut EventContext, newest: &Checkpoint, voters: &Electorate) {
        let Some(open) = &mut self.open else { return };
        let behind = open.answers.iter().filter(|(_, index)| **index <= newest.index);
        let height = is_quorum(voters, behind.map(|(key, _)| key)).then_some(newest.height);
        open.due = open.deadline;
        if height.is_some() || ctx.now.mono >= open.deadline {
            open.reads.iter().for_each(|id| ctx.out.reply(*id, Answer::Fresh(height)));
            self.open = None;
        }
    }
}

/// Whether these keys have more than two thirds of the voters' weight. None may come twice.
pub(crate) fn is_quorum<'a>(
    voters: &Electorate,
    keys: impl Iterator<Item = &'a PublicKey>,
) -> bool {
    voters.is_quorum(keys.filter_map(|key| voters.position(key)).map(|at| voters.weight(at)).sum())
}
