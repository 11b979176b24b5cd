//! Messages that were announced and are not here: who can deliver each, whom we have asked, and
//! whom to ask next (`docs/protocol.md` §11).
//!
//! An announcement costs its sender nothing. A hostile masternode can announce messages that do not
//! exist, until there is no room for real ones; or announce real ones before anybody else can, and
//! never deliver them. If we then forgot the message, its sender would be heard in no block, and
//! would lose its vote in the end. So:
//!
//! 1. We remember which peer has announced which message. There is room for a number of these
//!    announcements, and when it is full the peer with the most of them loses one. Whoever floods
//!    the table displaces only itself.
//! 2. One peer at a time is asked for a message. If the answer is late or comes without the
//!    message, that peer's announcement is dropped for good, and another peer is asked, as long as
//!    there is one: first whoever has delivered most since it last failed to. So a hostile peer can
//!    delay a message once, however often it announces it again.
//! 3. A peer that owes us as many answers as it may, and is late, will not be asked for anything
//!    soon. Its announcements are dropped, and new ones are not stored, until it answers.
//!
//! A relayed connection carries few bytes (§18), and its relay usually gets the same messages. So a
//! peer behind a relay is asked only if no other has announced the message after a short wait.
//!
//! This module does not look into messages. The node checks them when they come, and then calls
//! [`TxFetcher::forget`].

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::numbering::{Numbering, TxName};
use super::{ANNOUNCEMENTS_MAX, OPEN_REQUESTS_PER_PEER_MAX, TX_IDS_PER_REQUEST_MAX};
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::p2p::peers::Peers;
use crate::types::clock::Monotonic;
use crate::types::hash::TxId;
use crate::types::message::PeerMessage;
use crate::types::message::compact::{CompactMessage, Positions};
use crate::types::tx::Tx;

/// Which peer has announced which message, and whom we have asked.
#[derive(Default)]
pub(crate) struct TxFetcher {
    /// How long a peer may take to answer before another one is asked.
    answer_timeout_ms: u64,
    messages: BTreeMap<TxName, MissingMessage>,
    announcing_peers: BTreeMap<PeerId, AnnouncingPeer>,
    /// The sum of `announced.len()` over all announcing peers. At most `ANNOUNCEMENTS_MAX`.
    announcement_count: usize,
    /// Messages for which the next `tick` asks a peer.
    to_retry: Vec<TxName>,
    /// The messages that wait for their `ask_relayed_at`. Invariant: all are in `messages`.
    awaiting_direct_peer: BTreeSet<TxName>,
    /// When `tick` has something to do.
    due: Option<Monotonic>,
}

/// A message that we lack. It is remembered as long as an announcement of it is.
#[derive(Debug, Default)]
struct MissingMessage {
    announcers: Vec<PeerId>,
    /// The peer that we have asked and whose answer is not late.
    asked: Option<PeerId>,
    /// Peers that were asked and did not deliver.
    failed: Vec<PeerId>,
    /// From when on a peer behind a relay may be asked, once there has been no other to ask.
    ask_relayed_at: Option<Monotonic>,
}

/// A peer that has announced something.
#[derive(Debug, Default)]
struct AnnouncingPeer {
    announced: BTreeSet<TxName>,
    /// Unanswered requests, oldest first: answers come in the same order.
    requests: VecDeque<TxRequest>,
    /// How many valid messages the peer has delivered since its last failure.
    delivered_since_failure: u32,
}

/// Messages that we have asked a peer for at once. All are named by id, or all by number in one
/// series.
#[derive(Debug)]
struct TxRequest {
    names: Vec<TxName>,
    late_at: Monotonic,
    is_late: bool,
}

impl TxRequest {
    /// Whether an honest peer could answer with these messages, whose ids are given.
    fn allows(&self, ids: &[TxId], list: &[Tx], numbering: &Numbering) -> bool {
        match self.names.first().and_then(TxName::series) {
            None => ids.iter().all(|id| self.names.contains(&TxName::Id(*id))),
            Some(series) if numbering.knows(series.voters) => {
                list.iter().all(|tx| numbering.names_of(tx).any(|name| self.names.contains(&name)))
            }
            // We have caught up since we asked, and no longer know whom the numbers meant.
            Some(_) => list.len() <= self.names.len(),
        }
    }
}

impl AnnouncingPeer {
    /// Whether the peer is late and may not be asked for anything more until it answers.
    fn is_stalled(&self) -> bool {
        let is_late = self.requests.front().is_some_and(|request| request.is_late);
        is_late && self.requests.len() >= OPEN_REQUESTS_PER_PEER_MAX
    }
}

impl TxFetcher {
    pub(crate) fn new(answer_timeout_ms: u64) -> TxFetcher {
        TxFetcher { answer_timeout_ms, ..TxFetcher::default() }
    }

    /// When `tick` has something to do next.
    pub(crate) fn due(&self) -> Option<Monotonic> {
        self.due
    }

    /// Records that a peer has these messages, and requests those that are not requested yet.
    pub(crate) fn on_announced(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        names: &[TxName],
        peers: &mut Peers,
    ) {
        if peers.get(from).is_none() {
            // The announcement of an early block was deferred, and the peer has since left.
            return;
        }
        for name in names {
            self.add_announcement(from, *name);
        }
        self.request_txs(ctx, names, peers);
    }

    /// A peer answers the oldest request with these messages, whose ids are given. False
    /// when it was not asked for them: no honest node does that.
    pub(crate) fn on_answer(
        &mut self,
        now: Monotonic,
        from: PeerId,
        ids: &[TxId],
        list: &[Tx],
        numbering: &Numbering,
        peers: &mut Peers,
    ) -> bool {
        // After a wrong answer the request stays, so that `on_disconnected` asks somebody else.
        let Some(source) = self.announcing_peers.get_mut(&from) else { return false };
        if !source.requests.front().is_some_and(|request| request.allows(ids, list, numbering)) {
            return false;
        }
        let Some(request) = source.requests.pop_front() else { return false };

        if let Some(peer) = peers.peer_mut_uncounted(from) {
            peer.unanswered = count_as_u32(source.requests.len());
        }

        // The peer may be asked another request now. Messages that only waited for this are asked
        // for at the next `tick`.
        let unasked = source
            .announced
            .iter()
            .filter(|name| self.messages.get(*name).is_some_and(|missing| missing.asked.is_none()));
        self.to_retry.extend(unasked.take(TX_IDS_PER_REQUEST_MAX));

        let numbers: Vec<TxName> = list.iter().flat_map(|tx| numbering.names_of(tx)).collect();
        let mut undelivered = request.names;
        undelivered.retain(|name| match name {
            TxName::Id(id) => !ids.contains(id),
            TxName::Number(..) => !numbers.contains(name),
        });
        // If the request was late, `tick` has already given up on this peer for its messages.
        if !request.is_late {
            if !undelivered.is_empty() {
                source.delivered_since_failure = 0;
            }
            for name in undelivered {
                self.mark_undelivered(from, name);
            }
        }

        if !self.to_retry.is_empty() {
            self.due = Some(now);
        }
        true
    }

    /// A peer has delivered a valid message. Only valid ones count in its favour, because anybody
    /// can make up others.
    pub(crate) fn credit_valid_delivery(&mut self, peer: PeerId) {
        if let Some(source) = self.announcing_peers.get_mut(&peer) {
            source.delivered_since_failure = source.delivered_since_failure.saturating_add(1);
        }
    }

    /// A message has come but could not be checked yet, so it is asked for again.
    pub(crate) fn request_again(&mut self, now: Monotonic, name: &TxName) {
        if let Some(missing) = self.messages.get_mut(name) {
            missing.asked = None;
            self.to_retry.push(*name);
            self.due = Some(now);
        }
    }

    /// What a peer has delivered under this name was of no use.
    pub(crate) fn ask_another_peer(&mut self, now: Monotonic, peer: PeerId, name: TxName) {
        self.mark_undelivered(peer, name);
        if !self.to_retry.is_empty() {
            self.due = Some(now);
        }
    }

    /// Stops tracking a message that has arrived or is no longer wanted. Returns who has announced
    /// it.
    pub(crate) fn forget(&mut self, name: &TxName) -> Vec<PeerId> {
        self.awaiting_direct_peer.remove(name);
        let Some(missing) = self.messages.remove(name) else { return Vec::new() };
        for peer in &missing.announcers {
            let Some(source) = self.announcing_peers.get_mut(peer) else { continue };
            let was_announced = source.announced.remove(name);
            if was_announced {
                self.announcement_count -= 1;
            }
        }
        missing.announcers
    }

    /// A connection has ended. Other peers are asked for the messages that this one still owed us.
    pub(crate) fn on_disconnected(&mut self, now: Monotonic, peer: PeerId) {
        let Some(source) = self.announcing_peers.get(&peer) else { return };
        // Also go through the requests: an announcement may have been dropped for lack of room
        // after the peer was asked.
        let asked = source.requests.iter().flat_map(|request| &request.names);
        let names: Vec<TxName> = source.announced.iter().chain(asked).copied().collect();
        for name in names {
            self.mark_undelivered(peer, name);
        }
        self.announcing_peers.remove(&peer);
        if !self.to_retry.is_empty() {
            self.due = Some(now);
        }
    }

    /// Notices late answers and asks other peers instead.
    pub(crate) fn tick(&mut self, ctx: &mut EventContext, peers: &mut Peers) {
        if self.due.is_none_or(|due| ctx.now.mono < due) {
            return;
        }

        let mut failed = Vec::new();
        for (peer, source) in &mut self.announcing_peers {
            for request in &mut source.requests {
                if request.is_late || ctx.now.mono < request.late_at {
                    continue;
                }
                request.is_late = true;
                source.delivered_since_failure = 0;
                failed.extend(request.names.iter().map(|name| (*peer, *name)));
            }
            if source.is_stalled() {
                failed.extend(source.announced.iter().map(|name| (*peer, *name)));
            }
        }
        for (peer, name) in failed {
            self.mark_undelivered(peer, name);
        }

        let requests = self.announcing_peers.values().flat_map(|source| &source.requests);
        self.due = requests.filter(|request| !request.is_late).map(|request| request.late_at).min();
        debug_assert!(
            self.awaiting_direct_peer.iter().all(|name| self.messages.contains_key(name))
        );

        let mut to_retry = std::mem::take(&mut self.to_retry);
        to_retry.extend(std::mem::take(&mut self.awaiting_direct_peer));
        self.request_txs(ctx, &to_retry, peers);
    }

    /// Stores an announcement, unless this peer has failed to deliver the message before or owes us
    /// too many answers.
    fn add_announcement(&mut self, from: PeerId, name: TxName) {
        debug_assert!(self.announcement_count <= ANNOUNCEMENTS_MAX);
        let source = self.announcing_peers.entry(from).or_default();
        let has_failed =
            self.messages.get(&name).is_some_and(|missing| missing.failed.contains(&from));
        if has_failed || source.is_stalled() {
            return;
        }
        let is_new = source.announced.insert(name);
        if !is_new {
            return;
        }

        self.announcement_count += 1;
        self.messages.entry(name).or_default().announcers.push(from);
        if self.announcement_count > ANNOUNCEMENTS_MAX {
            self.evict_announcement();
        }
    }

    /// Drops an announcement of the peer that has the most. Of several peers with equally many, the
    /// newest connection loses one.
    fn evict_announcement(&mut self) {
        let busiest = self
            .announcing_peers
            .iter()
            .max_by_key(|(peer, source)| (source.announced.len(), **peer));
        if let Some((&peer, source)) = busiest
            && let Some(&name) = source.announced.last()
        {
            self.drop_announcement(peer, &name);
        }
    }

    /// Drops a peer's announcement, and retries elsewhere if that peer was asked for the message.
    fn mark_undelivered(&mut self, peer: PeerId, name: TxName) {
        if let Some(missing) = self.messages.get_mut(&name)
            && missing.asked == Some(peer)
        {
            missing.asked = None;
            missing.failed.push(peer);
            self.to_retry.push(name);
        }
        self.drop_announcement(peer, &name);
    }

    fn drop_announcement(&mut self, peer: PeerId, name: &TxName) {
        let Some(source) = self.announcing_peers.get_mut(&peer) else { return };
        let was_announced = source.announced.remove(name);
        if !was_announced {
            return;
        }

        self.announcement_count -= 1;
        if let Some(missing) = self.messages.get_mut(name) {
            missing.announcers.retain(|announcer| *announcer != peer);
            if missing.announcers.is_empty() {
                self.messages.remove(name);
                self.awaiting_direct_peer.remove(name);
            }
        }
    }

    /// Asks for those of these messages for which no peer is asked yet. If all peers that have a
    /// message owe us too many answers already, it waits until one of them answers.
    fn request_txs(&mut self, ctx: &mut EventContext, names: &[TxName], peers: &mut Peers) {
        let now = ctx.now.mono;
        let mut planned = PlannedRequests::default();
        for name in names {
            let Some(peer) = self.choose_peer(name, &planned, peers) else { continue };
            let is_relayed = peers.get(peer).is_some_and(|peer| peer.relayed.is_some());
            if is_relayed && self.awaits_direct_peer(now, name) {
                continue;
            }

            if let Some(missing) = self.messages.get_mut(name) {
                missing.asked = Some(peer);
            }
            planned.add(peer, *name);
        }

        let late_at = now.plus(self.answer_timeout_ms * peers.patience(now));
        for (peer, requests) in planned.0 {
            let Some(source) = self.announcing_peers.get_mut(&peer) else { continue };
            for names in requests {
                send_request(ctx, peer, &names);
                source.requests.push_back(TxRequest { names, late_at, is_late: false });
            }

            if let Some(peer) = peers.peer_mut_uncounted(peer) {
                peer.unanswered = count_as_u32(source.requests.len());
            }
            self.wake_at(late_at);
        }
    }

    /// Whom to ask for a message, unless somebody is asked already. Of the peers that may be asked
    /// for more, we prefer one without a relay, then the one that has delivered most since its last
    /// failure, then the oldest connection.
    fn choose_peer(
        &self,
        name: &TxName,
        planned: &PlannedRequests,
        peers: &Peers,
    ) -> Option<PeerId> {
        let missing = self.messages.get(name)?;
        if missing.asked.is_some() {
            return None;
        }

        let ranks = missing.announcers.iter().filter_map(|peer| {
            let source = self.announcing_peers.get(peer)?;
            let is_direct = peers.get(*peer)?.relayed.is_none();
            let owed = source.requests.len() + planned.count_with(*peer, name);
            let rank = (is_direct, source.delivered_since_failure, Reverse(*peer));
            (owed <= OPEN_REQUESTS_PER_PEER_MAX).then_some(rank)
        });
        let (_, _, Reverse(best)) = ranks.max()?;
        Some(best)
    }

    /// Whether a message that only a peer behind a relay could deliver should wait a little for
    /// another announcement. If so, `tick` comes back to it.
    fn awaits_direct_peer(&mut self, now: Monotonic, name: &TxName) -> bool {
        let Some(missing) = self.messages.get_mut(name) else { return false };
        let at = *missing.ask_relayed_at.get_or_insert(now.plus(self.answer_timeout_ms / 2));
        if now >= at {
            return false;
        }

        self.awaiting_direct_peer.insert(*name);
        self.wake_at(at);
        true
    }

    fn wake_at(&mut self, at: Monotonic) {
        self.due = Some(self.due.map_or(at, |due| due.min(at)));
    }

    /// The number of messages wanted, and the number of announcements.
    #[cfg(test)]
    pub(crate) fn tx_and_announcement_counts(&self) -> (usize, usize) {
        let announced = self.announcing_peers.values().map(|source| source.announced.len()).sum();
        assert_eq!(self.announcement_count, announced, "counted right");
        let announcers: usize =
            self.messages.values().map(|missing| missing.announcers.len()).sum();
        assert_eq!(announcers, announced, "both sides of the table agree");
        (self.messages.len(), announced)
    }
}

/// The requests that are about to be sent to each peer.
#[derive(Default)]
struct PlannedRequests(BTreeMap<PeerId, Vec<Vec<TxName>>>);

impl PlannedRequests {
    /// How many requests a peer would get if it were also asked for this message.
    fn count_with(&self, peer: PeerId, name: &TxName) -> usize {
        let Some(requests) = self.0.get(&peer) else { return 1 };
        let needs_another = !requests.iter().any(|request| has_room_for(request, name));
        requests.len() + usize::from(needs_another)
    }

    fn add(&mut self, peer: PeerId, name: TxName) {
        let requests = self.0.entry(peer).or_default();
        match requests.iter_mut().find(|request| has_room_for(request, &name)) {
            Some(request) => request.push(name),
            None => requests.push(vec![name]),
        }
    }
}

fn has_room_for(request: &[TxName], name: &TxName) -> bool {
    request.len() < TX_IDS_PER_REQUEST_MAX && request[0].series() == name.series()
}

fn send_request(ctx: &mut EventContext, peer: PeerId, names: &[TxName]) {
    let mut ids = Vec::new();
    let mut positions = Vec::new();
    for name in names {
        match name {
            TxName::Id(id) => ids.push(*id),
            TxName::Number(_, position) => positions.push(*position),
        }
    }

    match names.first().and_then(TxName::series) {
        Some(series) => {
            let want = CompactMessage::Want(series, Positions::new(positions));
            ctx.out.send(peer, PeerMessage::Compact(want));
        }
        None => ctx.out.send(peer, PeerMessage::Want(ids)),
    }
}

fn count_as_u32(requests: usize) -> u32 {
    u32::try_from(requests).expect("a few")
}
