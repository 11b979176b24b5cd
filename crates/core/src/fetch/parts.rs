//! Fetches parts of snapshots for the programs beside this node. They check the bytes; we only
//! carry them.

use std::collections::BTreeMap;

use crate::contract::event::{Answer, PeerId, RequestId};
use crate::contract::event_context::EventContext;
use crate::p2p::peers::Peers;
use crate::types::clock::Monotonic;
use crate::types::message::Message;
use crate::types::message::space::{SnapshotPart, SpaceMessage};

const OPEN_REQUESTS_MAX: usize = 16;
/// How long a peer may take to send a part. It is shorter than the time-out of API clients.
const ANSWER_TIMEOUT_MS: u64 = 8_000;

/// The unanswered requests for parts of snapshots, by request number.
#[derive(Default)]
pub(crate) struct SnapshotPartRequests {
    open: BTreeMap<u32, (RequestId, PeerId, Monotonic)>,
    last_request_number: u32,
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
        let mut members: Vec<_> = peers.ready().filter(|it| it.masternode).collect();
        // A snapshot would use up what a relayed connection may carry, so those come last.
        members.sort_by_key(|it| it.relayed.is_some());
        if members.is_empty() || self.open.len() >= OPEN_REQUESTS_MAX {
            return ctx.out.reply(id, Answer::SnapshotPart(None));
        }
        let (peer, request) =
            (members[source % members.len()].id, self.last_request_number.wrapping_add(1));
        ctx.out.send(peer, Message::Space(SpaceMessage::WantPart { request, part }));
        self.open.insert(request, (id, peer, ctx.now.mono.plus(ANSWER_TIMEOUT_MS)));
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
        let Some(&(id, ..)) = self.open.get(&request).filter(|it| it.1 == from) else {
            return false;
        };
        self.open.remove(&request);
        ctx.out.reply(id, Answer::SnapshotPart(bytes.clone()));
        true
    }

    /// When the next request times out.
    pub(crate) fn due(&self) -> Option<Monotonic> {
        self.open.values().map(|it| it.2).min()
    }

    /// Fails the requests that have timed out.
    pub(crate) fn tick(&mut self, ctx: &mut EventContext) {
        self.open.retain(|_, (id, _, deadline)| {
            let is_over = ctx.now.mono >= *deadline;
            is_over.then(|| ctx.out.reply(*id, Answer::SnapshotPart(None))).is_none()
        });
    }
}
