//! Takes the alerts that boards delegate to us, as one of their readers.
//!
//! A board can name a stranger's contact, so it has a daily limit. Notices are counted apart and wait
//! apart, since all boards ask for one at the same time, and that must not keep out an alarm.

use std::collections::{BTreeMap, VecDeque};

use super::asking::ALERTS_MAX;
use super::former_members::FormerMembers;
use super::{ANSWER_MS_MAX, START_MS_MAX};
use crate::contract::event_context::EventContext;
use crate::contract::tables::{DbView, Overlay};
use crate::homes::alert_limits::DAILY_ALARMS_MAX;
use crate::homes::watchers::Watchers;
use crate::p2p::peers::{Peer, Peers};
use crate::types::clock::{DAY_MS, Monotonic, Timestamp};
use crate::types::hash::Hash;
use crate::types::key::PublicKey;
use crate::types::message::PeerMessage;
use crate::types::message::delegation::{DelegatedAlert, DelegationMessage};

/// The most requests for notices that are open at a time, and again for all other alerts.
pub(super) const OPEN_REQUESTS_MAX: usize = 32;
/// How many ids of sent alerts we remember. That is more than three readers may mail in a day.
const SENT_IDS_MAX: usize = 1_024;

/// What we are sending for other boards, and what has been sent.
pub struct Serving {
    /// By the id of the alert.
    open: BTreeMap<Hash, OpenRequest>,
    /// The alerts that we or another reader have sent, the newest last.
    sent_ids: VecDeque<Hash>,
    /// How many alerts we have sent today, by board and by whether they were notices.
    sent_today: BTreeMap<(PublicKey, bool), u8>,
    day_ends_at: Monotonic,
    former_members: FormerMembers,
}

struct OpenRequest {
    board: PublicKey,
    alert: DelegatedAlert,
    received_at: Monotonic,
    /// Until when our client may begin to send it.
    start_by: Monotonic,
}

impl Serving {
    pub(super) fn open(db: &dyn DbView) -> Serving {
        Serving {
            open: BTreeMap::new(),
            sent_ids: VecDeque::new(),
            sent_today: BTreeMap::new(),
            day_ends_at: Monotonic(0),
            former_members: FormerMembers::load(db),
        }
    }

    /// The alerts that our client should send now, each with its board.
    pub fn to_send(&self, now: Monotonic) -> impl Iterator<Item = (&PublicKey, &DelegatedAlert)> {
        let fresh = self.open.values().filter(move |open| now < open.start_by);
        fresh.map(|open| (&open.board, &open.alert))
    }

    /// Whether we watched this board until its registration ended, not long ago.
    pub fn is_former_member(&self, board: &PublicKey) -> bool {
        self.former_members.contains(board)
    }

    /// After a seal of this time: notes the boards that we watched, and that are no members any more.
    pub(crate) fn on_seal(&mut self, db: &mut Overlay, sealed_at: Timestamp, left: &[PublicKey]) {
        self.former_members.update(db, sealed_at, left);
    }

    /// A board without a connection would not hear that we have sent its alert, and may have
    /// restarted and asked another reader.
    pub(crate) fn on_disconnected(&mut self, board: &PublicKey, now: Monotonic) {
        for open in self.open.values_mut().filter(|open| open.board == *board) {
            open.start_by = now;
        }
    }

    pub(super) fn on_request(
        &mut self,
        ctx: &mut EventContext,
        peer: &Peer,
        alert: &DelegatedAlert,
        watchers: &Watchers,
    ) {
        let Some(board) = peer.key else { return };
        let id = alert.id(&board);
        if self.sent_ids.contains(&id) {
            ctx.out.send(peer.id, PeerMessage::Delegation(DelegationMessage::Sent(id)));
            return;
        }

        let now = ctx.now.mono;
        self.forget_expired(now);
        // The board has connected again and repeats its request. The first deadline still holds.
        if let Some(open) = self.open.get_mut(&id) {
            open.start_by = open.received_at.plus(START_MS_MAX);
            return;
        }

        let is_served = watchers.request_of(&board).is_some() || self.is_former_member(&board);
        let is_over_limit =
            !alert.is_notice() && watchers.is_over_daily_limit(&board, ctx.now.wall);
        let can_send = watchers.can_send_to(&alert.contact, now);
        if is_served && can_send && !is_over_limit && self.has_room(&board, alert) {
            let alert = alert.clone();
            let start_by = now.plus(START_MS_MAX);
            self.open.insert(id, OpenRequest { board, alert, received_at: now, start_by });
        } else {
            ctx.out.send(peer.id, PeerMessage::Delegation(DelegationMessage::Declined(id)));
        }
    }

    /// Our client has sent an alert. Tells its board, and the readers that the board might ask next.
    pub(super) fn record_sent(
        &mut self,
        ctx: &mut EventContext,
        id: Hash,
        watchers: &mut Watchers,
        peers: &Peers,
    ) {
        let request = self.open.remove(&id);
        self.remember_sent(id);

        if let Some(OpenRequest { board, alert, .. }) = &request {
            let count = self.sent_today.entry((*board, alert.is_notice())).or_default();
            *count = count.saturating_add(1);
            if !alert.is_notice() {
                watchers.count_sent(board, ctx.now.wall);
            }
        }

        let board = request.map(|request| request.board);
        let concerned = watchers.other_readers().chain(&board);
        for peer in concerned.filter_map(|key| peers.connection_with(key)) {
            ctx.out.send(peer.id, PeerMessage::Delegation(DelegationMessage::Sent(id)));
        }
    }

    pub(super) fn remember_sent(&mut self, id: Hash) {
        self.open.remove(&id);
        if self.sent_ids.contains(&id) {
            return;
        }
        if self.sent_ids.len() == SENT_IDS_MAX {
            self.sent_ids.pop_front();
        }
        self.sent_ids.push_back(id);
    }

    fn has_room(&self, board: &PublicKey, alert: &DelegatedAlert) -> bool {
        let is_notice = alert.is_notice();
        let sent = self.sent_today.get(&(*board, is_notice)).copied().unwrap_or(0);
        let of_kind = self.open.values().filter(|open| open.alert.is_notice() == is_notice).count();
        let of_board = self.open.values().filter(|open| open.board == *board).count();
        sent < DAILY_ALARMS_MAX && of_kind < OPEN_REQUESTS_MAX && of_board < ALERTS_MAX
    }

    fn forget_expired(&mut self, now: Monotonic) {
        self.open.retain(|_, open| now.since(open.received_at) < ANSWER_MS_MAX);
        if now >= self.day_ends_at {
            self.sent_today.clear();
            self.day_ends_at = now.plus(DAY_MS);
        }
    }
}
