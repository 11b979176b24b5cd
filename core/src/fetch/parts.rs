//! Fetches parts of snapshots for the programs beside this node. They check the bytes; we only carry them.

use std::collections::BTreeMap;

use crate::contract::event::{Answer, PeerId, RequestId};
use crate::contract::event_context::EventContext;
use crate::p2p::peers::Peers;
use crate::types::clock::Monotonic;
use crate::types::message::Message;
use crate::types::message::space::{SnapshotPart, SpaceMessage};

const OPEN_MAX: usize = 16;
/// Less than a client of the API waits.
const ANSWER_MS: u64 = 8_000;

/// The open questions, by their numbers.
#[derive(Default)]
pub(crate) struct Parts {
    open: BTreeMap<u32, (RequestId, PeerId, Monotonic)>,
    requests: u32,
}

impl Parts {
    /// Asks one of the connected members. The same `source` picks the same one while they stay.
    pub fn ask(
        &mut self,
        ctx: &mut EventContext,
        id: RequestId,
        (part, source): (SnapshotPart, usize),
        peers: &Peers,
    ) {
        let members: Vec<PeerId> =
            peers.ready().filter(|it| it.masternode).map(|it| it.id).collect();
        if members.is_empty() || self.open.len() >= OPEN_MAX {
            return ctx.out.reply(id, Answer::SnapshotPart(None));
        }
        let (peer, request) = (members[source % members.len()], self.requests.wrapping_add(1));
        ctx.out.send(peer, Message::Space(SpaceMessage::WantPart { request, part }));
        self.open.insert(request, (id, peer, ctx.now.mono.plus(ANSWER_MS)));
        self.requests = request;
    }

    /// A peer answers. Returns whether it was asked.
    pub fn answered(
        &mut self,
        ctx: &mut EventContext,
        (from, request): (PeerId, u32),
        bytes: &Option<Vec<u8>>,
    ) -> bool {
        let Some(&(id, ..)) = self.open.get(&request).filter(|it| it.1 == from) else {
            return false;
        };
        self.open.remove(&request);
        ctx.out.reply(id, Answer::SnapshotPart(bytes.clone()));
        true
    }

    /// When the next question is given up.
    pub fn due(&self) -> Option<Monotonic> {
        self.open.values().map(|it| it.2).min()
    }

    /// Gives up those whose time is over.
    pub fn tick(&mut self, ctx: &mut EventContext) {
        self.open.retain(|_, (id, _, deadline)| {
            let is_over = ctx.now.mono >= *deadline;
            is_over.then(|| ctx.out.reply(*id, Answer::SnapshotPart(None))).is_none()
        });
    }
}
