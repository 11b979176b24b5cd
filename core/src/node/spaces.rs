//! What a node does for the programs beside it: fresh reads (`fetch/fresh.rs`), and carrying snapshots (`fetch/parts.rs`).

use std::collections::BTreeSet;

use super::Node;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::status::{EndedPeer, FreshReadFailure};
use crate::contract::tables::Reader;
use crate::fetch::fresh::{self, FreshReads};
use crate::fetch::parts::Parts;
use crate::types::clock::Now;
use crate::types::key::PublicKey;
use crate::types::message::space::SpaceMessage;
use crate::types::message::{ByeReason, Message};

/// So long after a start, connections are still being made.
const CONNECTING_MS: u64 = 20_000;
/// So long after its connection has ended, a voter may be off without being called away yet.
const UNDECIDED_MS: u64 = 6 * 60_000;

/// The machines for that.
#[derive(Default)]
pub(super) struct Spaces {
    pub reads: FreshReads,
    pub parts: Parts,
}

impl Node {
    /// Why a fresh read has just failed.
    pub fn fresh_read_failure(&self, now: Now) -> FreshReadFailure {
        let voters = self.certificates.electorate();
        let members = self.peers.ready().filter(|peer| peer.masternode).filter_map(|peer| peer.key);
        let connected: BTreeSet<PublicKey> = members.chain([self.key.public()]).collect();
        if fresh::is_quorum(voters, connected.iter()) {
            return FreshReadFailure::NoAnswer;
        }
        if now.mono.since(self.started) < CONNECTING_MS {
            return FreshReadFailure::Connecting;
        }
        if self.status(now).beats.is_some_and(|beats| beats.lacks_voters) {
            return FreshReadFailure::VotersAway;
        }
        // These end connections between nodes that both go on running.
        let routine = [ByeReason::Rotation.code(), ByeReason::Full.code()];
        let is_lost = |it: &EndedPeer| it.ended_ms < UNDECIDED_MS && !routine.contains(&&*it.code);
        let lost: BTreeSet<PublicKey> =
            self.ended(now).into_iter().filter(is_lost).filter_map(|it| it.public_key).collect();
        let may_run = |key: &&PublicKey| {
            let is_silent = self.presence.away(key).is_some() || self.presence.is_unknown(key);
            connected.contains(key) || !lost.contains(key) && !is_silent
        };
        let keys = voters.voters().iter().map(|voter| &voter.public_key);
        match fresh::is_quorum(voters, keys.filter(may_run)) {
            true => FreshReadFailure::NotConnected,
            false => FreshReadFailure::Connecting,
        }
    }

    /// Only members run programs, so others are ignored.
    pub(super) fn receive_space(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        message: &SpaceMessage,
        bytes: u32,
    ) {
        let Some(member) = self.peers.get(from).filter(|it| it.masternode).and_then(|it| it.key)
        else {
            return;
        };
        match *message {
            SpaceMessage::WantIndex { request } => {
                if let Some(index) = fresh::committed_index(&self.signed) {
                    // A sign state that was lost and made anew may lack an old commit.
                    let index = index.max(self.certificates.last().index);
                    ctx.out.send(from, Message::Space(SpaceMessage::Index { request, index }));
                }
            }
            SpaceMessage::Index { request, index } => {
                self.spaces.reads.answered(member, request, index)
            }
            SpaceMessage::WantPart { .. } => {
                self.take_request(from, &Message::Space(message.clone()))
            }
            SpaceMessage::Part { request, bytes: ref part } => {
                let was_asked = self.spaces.parts.answered(ctx, (from, request), part);
                self.peers.answered(from, was_asked, bytes);
            }
        }
    }

    /// Answers a request that has waited for its turn.
    pub(super) fn answer_space(&self, ctx: &mut EventContext, to: PeerId, message: &SpaceMessage) {
        if let SpaceMessage::WantPart { request, part } = message {
            let bytes = self.may_read(to).then(|| ctx.db.snapshot_part(part)).flatten();
            ctx.out.send(to, Message::Space(SpaceMessage::Part { request: *request, bytes }));
        }
    }

    pub(super) fn settle_spaces(&mut self, ctx: &mut EventContext) {
        let newest = (self.certificates.last(), &**self.certificates.electorate());
        self.spaces.reads.tick(ctx, newest, &self.peers, (self.key.public(), &self.signed));
        self.spaces.parts.tick(ctx);
    }
}
