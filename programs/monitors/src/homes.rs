//! The other homes: which of them take part, which answer right now, and what we send them.
//!
//! When a house loses power, a target and its owner's board die together. The node needs a minute
//! to call that board away, and the alert is expected in half of that. Frequent heartbeats would
//! cost traffic all day. So we hold a *roll call* only while something is wrong, and do without
//! those that do not answer in a few seconds. An answer also proves that our own line works.

use std::collections::BTreeMap;

use hypernode_core::contract::event::PeerId;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::key::PublicKey;

use crate::own_line::OwnLine;
use crate::surroundings::Surroundings;
use crate::wire::{self, FrameItem, Offer};

/// The most members that help one owner. One is a spare, since three homes probe.
const HELPERS_MAX: usize = 3;
/// The most owners that an offer names.
pub(crate) const RECIPIENTS_MAX: usize = 64;
/// A member that has not answered a roll call for this long is left out until it speaks again.
const SILENT_AFTER_MS: u64 = 4_000;
const ROLL_CALL_INTERVAL_MS: u64 = 1_000;
/// After a start or a time without connections, the others need this long to bring us up to date.
const CATCH_UP_MS: u64 = 15_000;
/// The least time between two answers to one member's [`FrameItem::WantAll`].
const GREETING_INTERVAL_MS: u64 = 3_000;
/// The least time between two answers to one member's [`FrameItem::WantUptime`].
const UPTIME_INTERVAL_MS: u64 = 60_000;
/// After this time online, all members that run have connected and sent their sums.
const SETTLED_MS: u64 = 10 * 60_000;

/// This board's view of the other members.
pub(crate) struct Homes {
    pub own_key: PublicKey,
    /// Each owner's helpers. They are saved, since they matter most when the owner is away.
    pub helpers: BTreeMap<PublicKey, Vec<PublicKey>>,
    pub line: OwnLine,
    /// The newest failure that has waited for a test of our line in the last step.
    pub doubt_at: Option<Timestamp>,
    /// Our sums of uptime may have gaps from this time on.
    pub complete_until: Timestamp,
    pub member_count: usize,
    own_offer: Offer,
    links: BTreeMap<PublicKey, Link>,
    /// What goes to all members with the next frames.
    broadcast: Vec<FrameItem>,
    pub started_at: Timestamp,
    /// Since when some member has been answering without a break.
    online_since: Option<Timestamp>,
    /// Whether this board has a say also when nobody answers, as in a network of one or two.
    may_decide_alone: bool,
    last_call_at: Timestamp,
    /// The time of the latest roll call that somebody has answered in time.
    last_answered_call: Timestamp,
}

/// One connected member.
struct Link {
    peer: PeerId,
    /// `None` until the member speaks.
    offer: Option<Offer>,
    unanswered_since: Option<Timestamp>,
    is_silent: bool,
    /// The member's roll call that we have yet to answer.
    open_call: Option<Timestamp>,
    wants_greeting: bool,
    /// Whether the member has just begun to speak. It has missed all since our first greeting.
    is_new_speaker: bool,
    greeted_at: Option<Timestamp>,
    /// The start of the sums that the member has asked for, and has not got yet.
    wants_uptime_from: Option<Timestamp>,
    uptime_sent_at: Timestamp,
}

impl Link {
    fn new(peer: PeerId) -> Link {
        Link {
            peer,
            offer: None,
            unanswered_since: None,
            is_silent: false,
            open_call: None,
            wants_greeting: true,
            is_new_speaker: false,
            greeted_at: None,
            wants_uptime_from: None,
            uptime_sent_at: Timestamp(0),
        }
    }
}

impl Homes {
    pub(crate) fn new(own_key: PublicKey, now: Timestamp) -> Homes {
        Homes {
            own_key,
            helpers: BTreeMap::new(),
            line: OwnLine::untested(now),
            doubt_at: None,
            complete_until: Timestamp(0),
            member_count: 0,
            own_offer: Offer::default(),
            links: BTreeMap::new(),
            broadcast: Vec::new(),
            started_at: now,
            online_since: None,
            may_decide_alone: false,
            last_call_at: Timestamp(0),
            last_answered_call: Timestamp(0),
        }
    }

    /// Begins anew, as after a restart of the board.
    pub(crate) fn restart(&mut self, now: Timestamp) {
        let Homes { helpers, complete_until, .. } =
            std::mem::replace(self, Homes::new(self.own_key, now));
        self.helpers = helpers;
        self.complete_until = complete_until.min(now);
    }

    /// Follows the node's connections, and finds out who has fallen silent.
    pub(crate) fn update(&mut self, now: Timestamp, node: &Surroundings<'_>) {
        self.links.retain(|member, _| node.connected.contains_key(member));
        for (member, peer) in &node.connected {
            let link = self.link(*member, *peer);
            link.is_silent =
                link.unanswered_since.is_some_and(|at| now.since(at) >= SILENT_AFTER_MS);
        }
        self.helpers.retain(|owner, _| (node.name_of)(owner).is_some());
        self.line = node.line;
        self.doubt_at = None;
        self.member_count = node.member_count;
        let is_online = self.links.keys().any(|member| self.offer_of(member).is_some());
        self.online_since = is_online.then(|| self.online_since.unwrap_or(now));
        if self.online_since.is_some_and(|at| now.since(at) >= SETTLED_MS) {
            self.complete_until = Timestamp(now.0 - SETTLED_MS);
        }
        self.may_decide_alone = node.member_count <= 2;
    }

    fn link(&mut self, member: PublicKey, peer: PeerId) -> &mut Link {
        let link = self.links.entry(member).or_insert_with(|| Link::new(peer));
        if link.peer != peer {
            *link = Link { offer: link.offer.take(), ..Link::new(peer) };
        }
        link
    }

    /// Notes that a member has spoken, and handles the item if it is about the member itself.
    pub(crate) fn receive(&mut self, now: Timestamp, from: (PeerId, PublicKey), item: &FrameItem) {
        let (peer, member) = from;
        let link = self.link(member, peer);
        link.unanswered_since = None;
        link.is_silent = false;
        match item {
            FrameItem::Offer(offer) if is_valid_offer(&member, offer) => {
                link.is_new_speaker |= link.offer.is_none();
                link.offer = Some(offer.clone());
                self.helpers.insert(member, offer.helpers.clone());
            }
            FrameItem::WantUptime(from) => link.wants_uptime_from = Some(*from),
            FrameItem::WantAll => link.wants_greeting = true,
            FrameItem::RollCall(at) => link.open_call = Some(*at),
            FrameItem::Present(at) if *at <= now && now.since(*at) < SILENT_AFTER_MS => {
                self.last_answered_call = self.last_answered_call.max(*at);
            }
            _ => {}
        }
    }

    /// Chooses our helpers: members that are willing and present, and among those our watchers,
    /// which can also send the alert. A helper that is away stays until there is a better one.
    pub(crate) fn choose_helpers(&mut self, watchers: &[PublicKey]) -> Vec<PublicKey> {
        let before = self.helpers_of(&self.own_key);
        let mut helpers = before.to_vec();
        helpers
            .extend(self.links.keys().filter(|key| self.is_willing(key) && !before.contains(key)));
        helpers.sort_by_key(|key| (!self.is_willing(key), !watchers.contains(key)));
        helpers.truncate(HELPERS_MAX);
        helpers.sort();
        self.helpers.insert(self.own_key, helpers.clone());
        helpers
    }

    /// Whether a member is connected, and offers to probe for others.
    fn is_willing(&self, member: &PublicKey) -> bool {
        let offer = self.links.get(member).and_then(|link| link.offer.as_ref());
        offer.is_some_and(|offer| offer.probes_for_others)
    }

    pub(crate) fn helpers_of(&self, owner: &PublicKey) -> &[PublicKey] {
        self.helpers.get(owner).map_or(&[], Vec::as_slice)
    }

    /// Tells the others what we do for monitors, if that has changed.
    pub(crate) fn set_own_offer(&mut self, offer: Offer) {
        if self.own_offer != offer {
            self.own_offer = offer.clone();
            self.broadcast.push(FrameItem::Offer(offer));
        }
    }

    /// What a member does for monitors, or `None` if it does not answer.
    pub(crate) fn offer_of(&self, member: &PublicKey) -> Option<&Offer> {
        if *member == self.own_key {
            return Some(&self.own_offer);
        }
        self.links.get(member).filter(|link| !link.is_silent)?.offer.as_ref()
    }

    /// Whether a member is connected and has made an offer, even if it is silent now.
    pub(crate) fn has_offered(&self, member: &PublicKey) -> bool {
        self.links.get(member).is_some_and(|link| link.offer.is_some())
    }

    /// The other members that have ever taken part in monitoring.
    pub(crate) fn others(&self) -> impl Iterator<Item = &PublicKey> {
        self.helpers.keys().filter(|member| **member != self.own_key)
    }

    fn knows_others(&self) -> bool {
        self.others().next().is_some()
    }

    pub(crate) fn connected_count(&self) -> usize {
        self.links.len()
    }

    pub(crate) fn is_online(&self) -> bool {
        self.online_since.is_some()
    }

    /// Whether there are other homes and none answers, so that our own line may be dead.
    pub(crate) fn is_cut_off(&self) -> bool {
        !self.is_online() && self.knows_others()
    }

    /// Whether our line may be dead, and nothing can tell us.
    pub(crate) fn is_line_in_doubt(&self) -> bool {
        self.is_cut_off() && !self.line.is_testable
    }

    /// Whether this board may judge targets on the internet, and jobs.
    pub(crate) fn has_say(&self) -> bool {
        !self.line.is_down && (self.is_online() || self.may_decide_alone)
    }

    /// Whether the other homes have had time to tell us what we have missed.
    pub(crate) fn has_caught_up(&self, now: Timestamp) -> bool {
        !self.knows_others()
            || now.since(self.online_since.unwrap_or(self.started_at)) >= CATCH_UP_MS
    }

    /// Whether we may trust that our line worked from `from` to `to`. Returns `None` while a roll
    /// call is finding that out.
    pub(crate) fn check_line(
        &mut self,
        now: Timestamp,
        from: Timestamp,
        to: Timestamp,
    ) -> Option<bool> {
        match self.online_since {
            None => Some(self.may_decide_alone),
            Some(since) if since > from => Some(false),
            Some(_) if self.last_answered_call >= to => Some(true),
            Some(_) => {
                self.call_roll(now);
                None
            }
        }
    }

    /// Whether a failure between these times was not our line's. If no member answers, the node
    /// tests the line. Returns `None` until that is known.
    pub(crate) fn check_failure(
        &mut self,
        now: Timestamp,
        from: Timestamp,
        to: Timestamp,
    ) -> Option<bool> {
        if self.line.was_dead_since(now, from) || !self.check_line(now, from, to)? {
            return Some(false);
        }
        let do_answers_prove_line = self.is_online() && !self.line.are_members_at_home;
        if do_answers_prove_line || self.line.has_cleared(now, to) {
            return Some(true);
        }
        self.doubt_at = self.doubt_at.max(Some(to));
        None
    }

    /// Asks all members for a sign of life, unless we have just done so.
    pub(crate) fn call_roll(&mut self, now: Timestamp) {
        if now.since(self.last_call_at) >= ROLL_CALL_INTERVAL_MS {
            self.last_call_at = now;
            self.send(FrameItem::RollCall(now));
            for link in self.links.values_mut() {
                link.unanswered_since.get_or_insert(now);
            }
        }
    }

    /// Queues an item for all members. The queue is emptied at the end of each step.
    pub(crate) fn send(&mut self, item: FrameItem) {
        self.broadcast.push(item);
    }

    pub(crate) fn has_items_to_send(&self) -> bool {
        !self.broadcast.is_empty()
    }

    /// The frames to send now. `greeting` gives all that we know at first hand, and `uptime` our
    /// sums from a time on.
    pub(crate) fn take_frames(
        &mut self,
        now: Timestamp,
        greeting: impl Fn() -> Vec<FrameItem>,
        uptime: impl Fn(Timestamp) -> Vec<FrameItem>,
    ) -> Vec<(PeerId, Vec<u8>)> {
        let broadcast = std::mem::take(&mut self.broadcast);
        let mut frames = Vec::new();
        for link in self.links.values_mut() {
            let mut items = if link.offer.is_some() { broadcast.clone() } else { Vec::new() };
            let may_greet = link.greeted_at.is_none_or(|at| now.since(at) >= GREETING_INTERVAL_MS);
            if link.is_new_speaker || (link.wants_greeting && may_greet) {
                items.push(FrameItem::Offer(self.own_offer.clone()));
                items.extend(greeting());
                if link.greeted_at.is_none() {
                    items.extend([FrameItem::WantAll, FrameItem::WantUptime(self.complete_until)]);
                }
                link.is_new_speaker = false;
                link.wants_greeting = false;
                link.greeted_at = Some(now);
            }
            items.extend(link.open_call.take().map(FrameItem::Present));
            let may_send_uptime = now.since(link.uptime_sent_at) >= UPTIME_INTERVAL_MS;
            if may_send_uptime && let Some(from) = link.wants_uptime_from.take() {
                items.extend(uptime(from));
                link.uptime_sent_at = now;
            }
            frames.extend(wire::encode(&items).into_iter().map(|frame| (link.peer, frame)));
        }
        frames
    }
}

/// A helper that was listed twice, or was the owner itself, would count as two homes.
fn is_valid_offer(member: &PublicKey, offer: &Offer) -> bool {
    offer.helpers.len() <= HELPERS_MAX
        && offer.helpers.is_sorted_by(|one, next| one < next)
        && !offer.helpers.contains(member)
        && offer.can_alert.len() <= RECIPIENTS_MAX
        && offer.is_alerting.len() <= RECIPIENTS_MAX
}
