//! Fetches parts of snapshots for the programs beside this node. They check the bytes; we only
//! carry them.

use std::collections::BTreeMap;

use crate::contract::event::{Answer, PeerId, RequestId};
use crate::contract::event_context::EventContext;
use crate::p2p::peers::Peers;
use crate::types::clock::Monotonic;
use crate::types::message::PeerMessage;
use crate::types::message::space::{SnapshotPart, SpaceMessage};

const OPEN_REQUESTS_MAX: usize = 16;
/// How long a peer may take to send a part. It is shorter than the time-out of API clients.
const ANSWER_TIMEOUT_MS: u64 = 8_000;

/// The unanswered requests for parts of snapshots, by request number.
#[derive(Default)]
pub(crate) struct SnapshotPartRequests {
    open: BTreeMap<u32, PartRequest>,
    last_request_number: u32,
}

struct PartRequest {
    /// The client's request, which gets the answer.
    client: RequestId,
    peer: PeerId,
    deadline: Monotonic,
}

impl SnapshotPartRequests {
    /// Requests a part from the connected member at position `source`, modulo their number.
    pub(crate) fn ask(
        &mut self,
        ctx: &mut EventContext,
        id: RequestId,
        part: SnapshotPart,
        source: usize,
        peers: &Peers,
    ) {
        let mut members: Vec<_> = peers.ready().filter(|peer| peer.masternode).collect();
        // A snapshot would use up what a relayed connection may carry, so those come last.
        members.sort_by_key(|peer| peer.relayed.is_some());
        if members.is_empty() || self.open.len() >= OPEN_REQUESTS_MAX {
            ctx.out.reply(id, Answer::SnapshotPart(None));
            return;
        }

        let peer = members[source % members.len()].id;
        let request = self.last_request_number.wrapping_add(1);
        ctx.out.send(peer, PeerMessage::Space(SpaceMessage::WantPart { request, part }));
        let deadline = ctx.now.mono.plus(ANSWER_TIMEOUT_MS);
        self.open.insert(request, PartRequest { client: id, peer, deadline });
        self.last_request_number = request;
    }

    /// Passes a peer's answer on to the client. Returns whether that peer was asked.
    pub(crate) fn on_answer(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        request: u32,
        bytes: &Option<Vec<u8>>,
    ) -> bool {
        let Some(&PartRequest { client, peer, .. }) = self.open.get(&request) else { return false };
        if peer != from {
            return false;
        }

        self.open.remove(&request);
        ctx.out.reply(client, Answer::SnapshotPart(bytes.clone()));
        true
    }

    /// When the next request times out.
    pub(crate) fn due(&self) -> Option<Monotonic> {
        self.open.values().map(|request| request.deadline).min()
    }

    /// Fails the requests that have timed out.
    pub(crate) fn tick(&mut self, ctx: &mut EventContext) {
        let now = ctx.now.mono;
        for (_, expired) in self.open.extract_if(.., |_, request| now >= request.deadline) {
            ctx.out.reply(expired.client, Answer::SnapshotPart(None));
        }
    }
}
