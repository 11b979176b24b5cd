//! Detects when a member goes offline, and when it is back (`docs/protocol.md` §15).
//!
//! When a board loses its power, the other members should notice within two minutes. The simple way
//! is to report a member as away when our connection to it ends. That is wrong most of the time:
//! packets get lost, nodes restart, connections are reassigned in each round, or our own internet
//! connection is down. And in a large network most members are not connected with each other.
//!
//! So a lost connection is only the beginning:
//!
//! 1. For [`GRACE_BEFORE_SEARCH_MS`] we wait: most connections come back.
//! 2. Then we send a *search* to all connected members, and they pass it on, until it reaches the
//!    missing member, or one that has heard of it since. The missing member answers with a *life
//!    sign*: a signed statement that it is online. Each member that has passed the search on passes
//!    the life sign on, too. So a member counts as online as long as anybody can reach it, and
//!    nobody can fake that.
//! 3. If there is no life sign within [`SEARCH_TIMEOUT_MS`], the member is *away*.
//!
//! In a small network a member is missing whenever it is not connected. In a large public one most
//! ports are closed, and a failed dial means nothing. There only a broken connection starts a search,
//! and one life sign ends it. Heartbeats show who else is down (`presence/roll_call.rs`).
//!
//! A node that is shut down in order says goodbye with a signed message. It may only be restarting,
//! so it has more time to come back.
//!
//! Silence does not always mean that the member is down. In four cases we do not call it away:
//!
//! - No member is connected any more, or searches for more than half of all members stay
//!   unanswered. Our own uplink is the more likely cause, so we are *cut off*. The members that we
//!   used to reach directly are only *suspected*: they are away if our uplink works, which a
//!   watcher proves by delivering its message. If some member stays connected, we accept after two
//!   minutes that the others are offline. If a single member is missing, we cannot tell, and report
//!   it as away.
//! - We reached the member only through others, and no open port is within our reach any more. It
//!   would be silent also if it ran, so it is *stranded*, and nothing is known about it.
//! - Many of our peers in a large network answer late. Until that overload is over, we do not search.
//! - Our clock may be wrong, so that searches or their answers are dropped (`presence/clock.rs`).

mod clock;
mod minute_counter;
mod relaying;
mod roll_call;

use std::collections::BTreeMap;

use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
pub use crate::contract::event_context::Identity;
use crate::contract::note::Note;
use crate::p2p::peers::{ClosedPeer, Peers};
use crate::rules::sealed::SealedState;
use crate::types::clock::{Monotonic, Now, Round, Slot, Timestamp};
use crate::types::key::PublicKey;
use crate::types::message::{ByeReason, PeerMessage};
use crate::types::network::Network;
pub use crate::types::watch::AHEAD_MS;
use crate::types::watch::{LifeSign, WatchMessage};
use minute_counter::MinuteCounter;
use roll_call::RollCall;

/// How long a member may be without a connection until it is searched for.
const GRACE_BEFORE_SEARCH_MS: u64 = 15_000;
/// How long an answer to a search may take.
const SEARCH_TIMEOUT_MS: u64 = 45_000;
/// A member that runs answers a search long before this time is over. Until then its silence is no
/// sign of any trouble: a member that we reach only through others is searched for again and again.
const SEARCH_UNANSWERED_AFTER_MS: u64 = 15_000;
/// An absence begins when the member was last heard, if that was within this time. Otherwise we had
/// not been listening to it.
const RECENTLY_HEARD_MS: u64 = 3 * 60_000;
/// A search is repeated after this time.
const SEARCH_AGAIN_MS: u64 = 20_000;
/// How long a member that has said goodbye has to come back. A board restarts in less.
const RESTART_GRACE_MS: u64 = 5 * 60_000;
/// For this long after its connection has ended, a member may be down without being away yet.
const UNDETECTED_ABSENCE_MAX_MS: u64 = RESTART_GRACE_MS + MINUTE_MS;
/// A life sign is ignored if it is dated less than this after the one before, unless somebody
/// searches for the member.
const LIFE_SIGN_INTERVAL_MIN_MS: u64 = 5_000;
/// The least time between two life signs if the second says something new, such as a goodbye.
const CHANGED_LIFE_SIGN_GAP_MIN_MS: u64 = 1_000;
/// A node that has missed more than half of the others for this long, and is connected with some
/// member, is not cut off: perhaps a whole street has lost its power.
const ASSUME_CUT_OFF_MAX_MS: u64 = 2 * 60_000;
/// A node in a large network that reaches no open port cannot see an overload there, so it waits this
/// long for an answer. It does not wait for ever, since the member may have had the only open port.
const WITHOUT_OPEN_PORT_WAIT_MS: u64 = 10 * 60_000;
/// If `tick` was not called for this long, the machine was suspended, or our process was stopped:
/// normally events are much more frequent.
const SUSPEND_DETECTION_GAP_MS: u64 = 40_000;
/// The most searches that one look at the heartbeats starts. A reader watches everybody. If it lacks
/// thousands of heartbeats, its peers would drop most searches, and it would call those members away.
const ROLL_CALL_SEARCHES_MAX: usize = 16;
const MINUTE_MS: u64 = 60_000;

/// Tracks which members are online. At the start nobody counts as missing.
#[derive(Debug, Default)]
pub struct Presence {
    members: BTreeMap<PublicKey, MemberPresence>,
    roll_call: RollCall,
    /// Since when our own internet connection seems to be down, if it does.
    own_uplink_down_since: Option<Timestamp>,
    /// Whether no member was connected at the last check.
    is_alone: bool,
    /// Since when some member has been connected without a break.
    connected_since: Option<Monotonic>,
    /// Whether we or a connected member had an open port at the last check.
    has_open_port: bool,
    /// Whether our clock may have been wrong at the last check.
    doubts_own_clock: bool,
    /// When our last such doubt ended.
    clock_right_since: Timestamp,
    own_life_sign: Option<LifeSign>,
    /// Whether a client of this node can send messages to owners.
    can_notify_owners: bool,
    /// How many searches each member has sent in the current minute.
    search_counts_by_sender: BTreeMap<PublicKey, MinuteCounter>,
    ticked_at: Monotonic,
    /// `Peers::connection_changes` at the last check.
    last_peer_change_count: Option<u64>,
    /// When to check again even if no connection has changed.
    due: Monotonic,
}

/// What this node knows about one other member.
#[derive(Debug, Default)]
struct MemberPresence {
    sign: Option<LifeSign>,
    /// Whether the member has last said that it can send messages to owners.
    can_tell: bool,
    absence: Option<Absence>,
    /// How we last reached the member.
    route: Option<Route>,
    /// When we last heard from the member, if we have been without any connection since. 0 if we
    /// have not heard from it since our start.
    last_heard_before_own_outage: Option<Timestamp>,
    /// When the member was last known to be online.
    seen_at: Option<Timestamp>,
    /// Whether `seen_at` may be from a time when our clock was wrong.
    may_be_misdated: bool,
    /// When its last connection ended, unless that was routine.
    lost_at: Option<Monotonic>,
    /// When we last sent or forwarded a search for the member. We then forward its next life sign.
    searched_at: Option<Monotonic>,
    /// How many searches for it we have passed on since it was last online.
    searches_passed_on: u32,
    /// How many of the member's life signs we have forwarded in the current minute.
    forwarded_life_signs: MinuteCounter,
}

/// How we reach a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Route {
    Direct,
    Relayed,
    /// We have no connection with the member, and others forward its life signs.
    Gossip,
}

/// A member that is missing. It may still turn out to be online.
#[derive(Debug, Clone, Copy)]
struct Absence {
    /// When the member was last known to be online. If it was offline before we started, this is
    /// the time of our start.
    last_online_at: Timestamp,
    /// When we began to miss the member. Only a life sign from then on ends the absence. Never
    /// before `last_online_at`.
    noticed_at: Timestamp,
    has_said_goodbye: bool,
    /// When we next search for the member.
    next_search_at: Monotonic,
    /// When the member counts as not answering: [`SEARCH_UNANSWERED_AFTER_MS`] after our first
    /// search.
    counts_as_unanswered_at: Monotonic,
    is_unanswered: bool,
    /// When the member's time to answer our search is over.
    answer_deadline: Monotonic,
    is_overdue: bool,
    /// When the member counts as away, unless a life sign arrives first. Never before
    /// `answer_deadline`, and later only if we have been cut off.
    counts_as_away_at: Monotonic,
    is_away: bool,
    /// Whether we have reported the member as away. Unlike `is_away`, this stays set while we
    /// search again.
    is_reported: bool,
    /// Whether the member had no open port to reach us through at some time in this absence. It may
    /// need a while to find one that has just come back.
    had_no_way_to_reach_us: bool,
}

/// Since when a member has been offline, and whether it announced that.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Away {
    /// When the member was last known to be online.
    pub since: Timestamp,
    /// Whether the member had said goodbye.
    pub is_leaving: bool,
}

impl Presence {
    /// Since when a member is away. `None` while it is online, or only missing.
    pub fn away(&self, member: &PublicKey) -> Option<Away> {
        let absence = self.absence_of(member)?;
        absence.is_away.then(|| absence.to_away())
    }

    /// Since when a member has been missing. Unlike [`Presence::away`], this does not wait for the
    /// answer to a search.
    pub fn missing(&self, member: &PublicKey) -> Option<Away> {
        let absence = self.absence_of(member)?;
        Some(absence.to_away())
    }

    /// Since when a member has been silent, if we hold back from calling it away only because our
    /// own connection may be down.
    pub fn suspected_away(&self, member: &PublicKey) -> Option<Away> {
        let member = self.members.get(member)?;
        let absence = member.absence?;
        let is_suspected =
            member.route == Some(Route::Direct) && absence.is_overdue && !absence.is_away;
        is_suspected.then(|| absence.to_away())
    }

    /// Since when a member has not been up, as far as we can tell: it is away, has said goodbye, does
    /// not answer, or has sent no heartbeat.
    pub fn not_up_since(&self, member: &PublicKey) -> Option<Timestamp> {
        if let Some(absence) = self.absence_of(member)
            && (absence.is_reported || absence.has_said_goodbye || absence.is_unanswered)
        {
            return Some(absence.last_online_at);
        }
        self.roll_call.unheard_since(member)
    }

    /// Whether a member is away, or has sent no heartbeat in a network too large to search for it.
    pub(crate) fn is_down(&self, member: &PublicKey) -> bool {
        self.away(member).is_some() || self.roll_call.unheard_since(member).is_some()
    }

    /// Whether a member does not answer, and we cannot say that it is away: it may still answer, or
    /// we are cut off, or it is stranded.
    pub fn is_state_unknown(&self, member: &PublicKey) -> bool {
        let Some(absence) = self.absence_of(member) else { return false };
        (absence.is_unanswered || absence.is_reported)
            && !absence.is_away
            && !absence.has_said_goodbye
    }

    /// Whether a member's connection has ended so recently that it may be down, although it is not
    /// away yet.
    pub(crate) fn was_lost_lately(&self, member: &PublicKey, now: Monotonic) -> bool {
        let lost_at = self.members.get(member).and_then(|member| member.lost_at);
        lost_at.is_some_and(|at| now.since(at) < UNDETECTED_ABSENCE_MAX_MS)
    }

    /// Whether a silent member could not reach us even if it were running: we reached it only
    /// through others, and no open port is left.
    pub fn has_no_way_to_reach_us(&self, member: &PublicKey) -> bool {
        let Some(known) = self.members.get(member) else { return false };
        self.is_state_unknown(member) && known.has_no_way_to_reach_us(self.has_open_port)
    }

    /// When we last heard from a member, if we have been off or without any connection since.
    pub(crate) fn last_heard_before_own_outage(&self, member: &PublicKey) -> Option<Timestamp> {
        self.members.get(member)?.last_heard_before_own_outage
    }

    /// Whether a missing member may be running without any way to get its messages to us.
    pub(crate) fn may_be_up_but_unreachable(&self, member: &PublicKey) -> bool {
        self.absence_of(member)
            .is_some_and(|absence| absence.had_no_way_to_reach_us && !absence.is_away)
    }

    /// Whether we are alone, and have lost a member that we reached directly. It is down if our own
    /// uplink works.
    pub(crate) fn is_down_unless_we_are(&self, member: &PublicKey) -> bool {
        self.is_alone
            && self.members.get(member).is_some_and(|known| known.route == Some(Route::Direct))
    }

    /// For how long some member has been connected without a break.
    pub(crate) fn connected_ms(&self, now: Monotonic) -> u64 {
        self.connected_since.map_or(0, |since| now.since(since))
    }

    /// Whether we hold this life sign already, and its member is online. Such repetitions are
    /// common, since each peer passes the sign on.
    pub(crate) fn is_repetition(&self, sign: &LifeSign) -> bool {
        self.members
            .get(&sign.member)
            .is_some_and(|member| member.is_there() && member.sign == Some(*sign))
    }

    /// Whether no other member is connected.
    pub fn is_alone(&self) -> bool {
        self.is_alone
    }

    /// When a member was last known to be online.
    pub fn seen_at(&self, member: &PublicKey) -> Option<Timestamp> {
        self.members.get(member)?.seen_at
    }

    /// Whether this node has found a member online since it started, and does not miss it now.
    pub fn is_there(&self, member: &PublicKey) -> bool {
        self.members.get(member).is_some_and(MemberPresence::is_there)
    }

    /// The members of which we know anything, sorted by key, and whether each is there.
    pub fn known_members(&self) -> impl Iterator<Item = (&PublicKey, bool)> {
        self.members.iter().map(|(key, member)| (key, member.is_there()))
    }

    /// The members that we miss, or whose heartbeat is missing, each once. Nothing speaks against
    /// any other member, so a question about thousands need only look at these.
    pub fn doubtful(&self) -> impl Iterator<Item = &PublicKey> {
        let missed =
            self.members.iter().filter(|(_, member)| member.absence.is_some()).map(|(key, _)| key);
        let only_missed = missed.filter(|key| self.roll_call.unheard_since(key).is_none());
        only_missed.chain(self.roll_call.unheard())
    }

    /// Whether a member is online by the life signs that others pass on.
    pub(crate) fn is_heard_through_others(&self, member: &PublicKey) -> bool {
        self.is_there(member) && self.members[member].route == Some(Route::Gossip)
    }

    /// Since when this node is cut off. As long as it is, it cannot know who is away.
    pub fn cut_off(&self) -> Option<Timestamp> {
        self.own_uplink_down_since
    }

    /// Whether this node is cut off, or so many active members are away that the others cannot
    /// seal: a third of them, ignoring weights.
    pub fn is_split(&self, peers: &Peers, state: &SealedState) -> bool {
        if self.own_uplink_down_since.is_some() {
            return true;
        }
        // A look at the dial list usually saves going through hundreds of members.
        if !peers.dial_list().any(|key| self.is_down(&key)) {
            return false;
        }
        let down = state.active().filter(|member| self.is_down(&member.public_key)).count();
        3 * down >= state.active().count()
    }

    /// Whether a member has said that it can send messages to owners, and is not away.
    pub fn can_tell(&self, member: &PublicKey) -> bool {
        self.members.get(member).is_some_and(|known| known.can_tell) && self.away(member).is_none()
    }

    /// Sets whether a client of this node can send messages to owners, and tells all members of a
    /// change.
    pub fn set_can_tell(
        &mut self,
        ctx: &mut EventContext,
        can_tell: bool,
        (peers, identity): (&Peers, Identity<'_>),
    ) {
        if self.can_notify_owners != can_tell {
            self.can_notify_owners = can_tell;
            let sign = self.life_sign(ctx.now, identity);
            send_to_all(ctx, peers, None, WatchMessage::LifeSign(sign));
        }
    }

    /// Sends our life sign to a member that has just connected.
    pub fn greet(&mut self, ctx: &mut EventContext, peer: PeerId, identity: Identity<'_>) {
        let sign = self.life_sign(ctx.now, identity);
        send(ctx, peer, WatchMessage::LifeSign(sign));
    }

    /// The goodbye that this node sends to everybody before it ends.
    pub fn farewell(&self, now: Now, identity: Identity<'_>) -> LifeSign {
        let is_leaving = true;
        let can_tell = false;
        LifeSign::sign(identity, self.next_life_sign_time(now), is_leaving, can_tell)
    }

    /// When `tick` has something to do next.
    pub(crate) fn due(&self, peers: &Peers) -> Monotonic {
        if self.last_peer_change_count == Some(peers.connection_changes()) {
            self.due
        } else {
            Monotonic(0)
        }
    }

    /// Checks who is connected, searches for those who should be and are not, and reports who is
    /// away.
    pub fn tick(&mut self, ctx: &mut EventContext, peers: &Peers, state: &SealedState) {
        let gap_ms = ctx.now.mono.since(self.ticked_at);
        self.ticked_at = ctx.now.mono;
        if gap_ms > SUSPEND_DETECTION_GAP_MS {
            // The process was suspended and could not receive answers, so restart the deadlines.
            for absence in self.unconfirmed_absences_mut() {
                absence.restart_deadlines(ctx.now.mono, 0);
            }
        }
        if ctx.now.mono < self.due(peers) {
            return;
        }
        self.last_peer_change_count = Some(peers.connection_changes());

        let was_alone = self.is_alone;
        self.note_connected_members(ctx, peers);
        if was_alone && !self.is_alone {
            self.restart_searches(ctx.now.mono, peers);
        }
        self.begin_absences(ctx.now, peers, state);
        self.has_open_port = peers.reaches_open_port();
        self.check_own_uplink(ctx.now, state);
        self.check_missing_members(ctx, peers);
    }

    /// Marks each connected member as online, and notes whether there is any.
    fn note_connected_members(&mut self, ctx: &mut EventContext, peers: &Peers) {
        let mut is_alone = true;
        for peer in peers.masternodes() {
            let Some(key) = peer.key else { continue };
            is_alone = false;
            let member = self.members.entry(key).or_default();
            member.route =
                Some(if peer.relayed.is_some() { Route::Relayed } else { Route::Direct });
            member.last_heard_before_own_outage = None;
            let mut at = ctx.now.wall;
            if let Some(absence) = member.absence {
                // Members that are not connected with this one may miss it too, so forward the life
                // sign that it sends as a greeting.
                member.searched_at = Some(ctx.now.mono);
                // Our clock may have been ahead when we lost the member.
                at = at.max(absence.noticed_at);
            }
            self.mark_online(ctx, &key, at);
            self.roll_call.excuse(&key);
        }

        self.is_alone = is_alone;
        if is_alone {
            self.connected_since = None;
        } else {
            self.connected_since.get_or_insert(ctx.now.mono);
        }
    }

    /// Gives each missing member new time to answer, once we are no longer alone. Our searches have
    /// reached nobody so far, and a member that was away may have come back unnoticed.
    fn restart_searches(&mut self, now: Monotonic, peers: &Peers) {
        for member in self.members.values_mut() {
            let Some(absence) = &mut member.absence else { continue };
            let is_unfounded = member.lost_at.is_none() && peers.is_large_network();
            if is_unfounded && !absence.is_reported && !absence.has_said_goodbye {
                member.absence = None;
                continue;
            }
            absence.is_away = false;
            member.last_heard_before_own_outage.get_or_insert(absence.last_online_at);
            absence.restart_deadlines(now, GRACE_BEFORE_SEARCH_MS);
        }
    }

    /// Begins to miss the members that should be connected and are not, and those that have said
    /// goodbye and are gone.
    fn begin_absences(&mut self, now: Now, peers: &Peers, state: &SealedState) {
        let leaving = self.members.iter().filter(|(_, member)| member.has_said_goodbye());
        let mut expected: Vec<PublicKey> = leaving.map(|(key, _)| *key).collect();
        if self.is_alone || !peers.is_large_network() {
            let wanted = peers.wanted_members().filter(|key| !peers.is_full(key));
            expected.extend(wanted.filter(|key| {
                peers.dial_list().any(|dialled| dialled == *key)
                    || state.active().any(|member| member.public_key == *key)
            }));
        }
        // A newcomer is not active before its first block, but we miss it once we have met it.
        let neighbours = self.members.iter().filter(|(key, _)| peers.is_in_full_mesh(key, state));
        let met = neighbours.filter(|(_, member)| member.seen_at.is_some());
        expected.extend(met.map(|(key, _)| *key));

        for key in expected.iter().filter(|key| peers.member(key).is_none()) {
            let member = self.members.entry(*key).or_default();
            if member.route.is_none() && peers.has_trusted_endpoint(key) {
                member.route = Some(Route::Direct);
            }
            if member.seen_at.is_none() {
                member.last_heard_before_own_outage = Some(Timestamp(0));
            }
            member.begin_absence(now);
        }
    }

    /// Notes when a member was last heard on a connection that has ended. That can be some seconds
    /// before we noticed the end.
    pub(crate) fn on_disconnected(&mut self, now: Now, peers: &Peers, closed: &ClosedPeer) {
        let peer = &closed.peer;
        let Some(key) = peer.key else { return };
        let Some(member) = self.members.get_mut(&key) else { return };
        member.lost_at = (!closed.is_routine()).then_some(now.mono);
        let heard_at = peer.heard_at(now);
        member.seen_at = Some(heard_at);
        // A peer that closes for a timeout or a duplicate is still running. During an overload,
        // searches would only add to it.
        let is_lost = !closed.is_routine()
            && !matches!(peer.bye, Some(ByeReason::Timeout | ByeReason::Duplicate))
            && !peers.is_overloaded(now.mono);
        if peers.is_large_network() && is_lost && peers.member(&key).is_none() {
            member.begin_absence(now);
            self.due = Monotonic(0);
        }
        // `tick` may have missed the member already, earlier in this event.
        if let Some(absence) = &mut member.absence
            && heard_at <= absence.noticed_at
        {
            absence.last_online_at = heard_at;
        }
    }

    /// Notes that a member runs, since we have a visit with it. A reader has thousands of visitors, so
    /// it keeps only those in mind that it knows already, or that are `of_interest`.
    pub(crate) fn on_visit(&mut self, ctx: &mut EventContext, key: &PublicKey, of_interest: bool) {
        if of_interest {
            self.members.entry(*key).or_default();
        }
        let noticed_at = self.absence_of(key).map(|absence| absence.noticed_at);
        self.mark_online(ctx, key, ctx.now.wall.max(noticed_at.unwrap_or_default()));
        self.roll_call.excuse(key);
    }

    /// Notes whose heartbeat is missing in a large network, and searches for those of them that are
    /// watched: nobody may have been connected with them when they failed.
    pub(crate) fn call_roll(
        &mut self,
        now: Now,
        (peers, state, network): (&Peers, &SealedState, &Network),
        has_heartbeat: impl Fn(&PublicKey, Round) -> bool,
        is_watched: impl Fn(&PublicKey) -> bool,
    ) {
        // Heartbeats that we have missed take a while to come from new peers.
        let lacks_heartbeats = self.connected_ms(now.mono) < network.clock.slot_ms;
        if !peers.is_large_network() || lacks_heartbeats || self.doubts_own_clock {
            self.roll_call = RollCall::default();
            return;
        }
        let was_updated = self.roll_call.update(now, (state, network), has_heartbeat);
        if !was_updated {
            return;
        }
        let present = peers.masternodes().filter_map(|peer| peer.key).chain([peers.own_key()]);
        for key in present {
            self.roll_call.excuse(&key);
        }

        let unsought: Vec<PublicKey> = self
            .roll_call
            .unheard()
            .filter(|key| is_watched(key) && self.absence_of(key).is_none())
            .take(ROLL_CALL_SEARCHES_MAX)
            .copied()
            .collect();
        for key in unsought {
            self.members.entry(key).or_default().begin_absence(now);
            self.due = Monotonic(0);
        }
    }

    fn absence_of(&self, member: &PublicKey) -> Option<Absence> {
        self.members.get(member)?.absence
    }

    /// The absences of the members that are not away yet.
    fn unconfirmed_absences_mut(&mut self) -> impl Iterator<Item = &mut Absence> {
        self.members
            .values_mut()
            .filter_map(|member| member.absence.as_mut())
            .filter(|absence| !absence.is_away)
    }

    /// Checks whether so many active members are missing at once that our own internet connection
    /// is the more likely cause.
    fn check_own_uplink(&mut self, now: Now, state: &SealedState) {
        let mut is_restarting = false;
        for absence in self.unconfirmed_absences_mut() {
            absence.is_unanswered |= now.mono >= absence.counts_as_unanswered_at;
            is_restarting |= absence.has_said_goodbye && !absence.is_unanswered;
        }
        if self.members.values().all(|member| member.absence.is_none()) {
            // This is the usual case, and saves going through hundreds of members.
            self.own_uplink_down_since = None;
            return;
        }

        let mut away = 0;
        let mut missing = 0;
        let mut first_noticed_at: Option<Timestamp> = None;
        for member in state.active().filter_map(|active| self.members.get(&active.public_key)) {
            let Some(absence) = member.absence else { continue };
            // While the member with the open port restarts, it is no wonder that those behind it
            // are silent.
            let is_excused = is_restarting && member.has_no_way_to_reach_us(self.has_open_port);
            if absence.is_away {
                away += 1;
            } else if absence.is_unanswered && !is_excused {
                missing += 1;
                if first_noticed_at.is_none_or(|first| absence.noticed_at < first) {
                    first_noticed_at = Some(absence.noticed_at);
                }
            }
        }

        let others = state.active().count().saturating_sub(1 + away);
        let since = self.own_uplink_down_since.or(first_noticed_at);
        let has_lasted_long =
            since.is_some_and(|since| now.wall >= since.plus(ASSUME_CUT_OFF_MAX_MS));
        let is_cut_off =
            missing >= 2 && (self.is_alone || (2 * missing > others && !has_lasted_long));
        self.own_uplink_down_since = if is_cut_off { since } else { None };
    }

    /// Searches for missing members, and reports those as away that have not answered in time.
    fn check_missing_members(&mut self, ctx: &mut EventContext, peers: &Peers) {
        let now = ctx.now.mono;
        self.due = now.plus(MINUTE_MS);
        let is_search_useless = peers.is_overloaded(now) || self.doubts_own_clock;
        let lacks_open_port = peers.is_large_network() && !peers.surely_reaches_open_port();
        for (key, member) in &mut self.members {
            let is_stranded = member.has_no_way_to_reach_us(self.has_open_port);
            let Some(absence) = &mut member.absence else { continue };
            if absence.is_away {
                continue;
            }
            debug_assert!(absence.last_online_at <= absence.noticed_at);
            debug_assert!(absence.answer_deadline <= absence.counts_as_away_at);

            if is_stranded {
                absence.had_no_way_to_reach_us = true;
                // When a port is open again, the member needs time to find it. The next search
                // comes before this time is over.
                absence.postpone_deadlines(
                    now.plus(SEARCH_AGAIN_MS + GRACE_BEFORE_SEARCH_MS + SEARCH_TIMEOUT_MS),
                );
            }
            if is_search_useless {
                // The answer may be stuck in a queue, or dropped. Its time begins with the next search.
                absence.restart_deadlines(now, SEARCH_AGAIN_MS);
            }
            let waits_for_open_port = lacks_open_port
                && ctx.now.wall.since(absence.noticed_at) < WITHOUT_OPEN_PORT_WAIT_MS;
            if self.own_uplink_down_since.is_some() || waits_for_open_port {
                // We go on searching. The members that we still reach learn from it who is missing
                // here, and so find out that they are cut off, too.
                absence.counts_as_away_at =
                    absence.counts_as_away_at.max(now.plus(SEARCH_TIMEOUT_MS));
            }

            if absence.counts_as_away_at <= now {
                absence.is_away = true;
                if !absence.is_reported {
                    absence.is_reported = true;
                    ctx.out.note(Note::MemberAway {
                        member: *key,
                        since: absence.last_online_at,
                        is_leaving: absence.has_said_goodbye,
                    });
                }
                continue;
            }
            if absence.next_search_at <= now {
                absence.next_search_at = now.plus(SEARCH_AGAIN_MS);
                member.searched_at = Some(now);
                let search = WatchMessage::Search { member: *key, lost_at: absence.noticed_at };
                if !is_search_useless {
                    send_to_all(ctx, peers, None, search);
                }
            }
            absence.is_overdue = absence.answer_deadline <= now;

            self.due = self.due.min(absence.next_search_at).min(absence.counts_as_away_at);
            for deadline in [absence.answer_deadline, absence.counts_as_unanswered_at] {
                if deadline > now {
                    self.due = self.due.min(deadline);
                }
            }
        }
    }

    /// After a seal, forgets former members. Also marks a member as online if a block contains a
    /// message that it has signed after it went missing.
    pub fn sealed(&mut self, ctx: &mut EventContext, state: &SealedState, network: &Network) {
        self.members.retain(|key, _| state.member(&network.address_of(key)).is_some());
        for heard in &state.heard {
            // A block may hold what was signed in the round before.
            let round = Round(heard.last_round.0.saturating_sub(1));
            self.mark_online(ctx, &heard.public_key, network.clock.start_of(round, Slot(0)));
        }
    }

    /// Records that a member was online at this time, and ends an absence that began earlier.
    fn mark_online(&mut self, ctx: &mut EventContext, key: &PublicKey, at: Timestamp) {
        let Some(member) = self.members.get_mut(key) else { return };
        member.seen_at = member.seen_at.max(Some(at));
        if at >= self.clock_right_since {
            member.may_be_misdated = false;
        }
        let Some(absence) = member.absence.filter(|absence| at >= absence.noticed_at) else {
            return;
        };
        member.absence = None;
        member.searches_passed_on = 0;
        if absence.is_reported {
            ctx.out.note(Note::MemberBack { member: *key, since: absence.last_online_at });
        }
    }

    /// Returns our last life sign if it is still fresh, and otherwise signs a new one.
    fn life_sign(&mut self, now: Now, identity: Identity<'_>) -> LifeSign {
        let can_tell = self.can_notify_owners;
        if let Some(sign) = self.own_life_sign
            && sign.can_tell == can_tell
            && now.wall < sign.at.plus(LIFE_SIGN_INTERVAL_MIN_MS)
            && sign.at <= now.wall
        {
            return sign;
        }
        let sign = LifeSign::sign(identity, self.next_life_sign_time(now), false, can_tell);
        self.own_life_sign = Some(sign);
        sign
    }

    /// The time for our next life sign: later than that of the last one, or others would ignore it.
    fn next_life_sign_time(&self, now: Now) -> Timestamp {
        let earliest = self
            .own_life_sign
            .map_or(Timestamp(0), |sign| sign.at.plus(CHANGED_LIFE_SIGN_GAP_MIN_MS));
        // A sign from when our clock was far ahead was ignored by all.
        if earliest > now.wall.plus(AHEAD_MS) { now.wall } else { earliest.max(now.wall) }
    }
}

impl MemberPresence {
    fn is_there(&self) -> bool {
        if self.seen_at.is_none() {
            return false;
        }
        let Some(absence) = self.absence else { return true };
        // A member that we know only by its life signs is missing again right after each of them.
        self.route == Some(Route::Gossip)
            && !absence.is_unanswered
            && !absence.has_said_goodbye
            && !absence.is_reported
    }

    /// Whether the member has no way to reach us, even if it is running.
    fn has_no_way_to_reach_us(&self, has_open_port: bool) -> bool {
        !has_open_port && self.route != Some(Route::Direct)
    }

    /// Begins to miss the member, unless we do already.
    fn begin_absence(&mut self, now: Now) {
        let last_online_at = self.last_seen(now);
        let absence = if self.sign.is_some_and(|sign| sign.is_leaving) {
            Absence::after_goodbye(now)
        } else {
            Absence::new(now, GRACE_BEFORE_SEARCH_MS)
        };
        self.absence.get_or_insert(Absence { last_online_at, ..absence });
    }

    /// When an absence that we notice now has begun.
    fn last_seen(&self, now: Now) -> Timestamp {
        match self.seen_at {
            Some(at) if at <= now.wall && now.wall < at.plus(RECENTLY_HEARD_MS) => at,
            _ => now.wall,
        }
    }

    /// Whether the last thing that we heard from the member is its goodbye.
    fn has_said_goodbye(&self) -> bool {
        let Some(sign) = self.sign else { return false };
        sign.is_leaving
            && self.seen_at.is_none_or(|at| at < sign.at.plus(LIFE_SIGN_INTERVAL_MIN_MS))
    }
}

impl Absence {
    /// An absence that begins now. The search for the member starts after `grace_ms`.
    fn new(now: Now, grace_ms: u64) -> Absence {
        Absence {
            last_online_at: now.wall,
            noticed_at: now.wall,
            has_said_goodbye: false,
            next_search_at: now.mono.plus(grace_ms),
            counts_as_unanswered_at: now.mono.plus(grace_ms + SEARCH_UNANSWERED_AFTER_MS),
            is_unanswered: false,
            answer_deadline: now.mono.plus(grace_ms + SEARCH_TIMEOUT_MS),
            is_overdue: false,
            counts_as_away_at: now.mono.plus(grace_ms + SEARCH_TIMEOUT_MS),
            is_away: false,
            is_reported: false,
            had_no_way_to_reach_us: false,
        }
    }

    /// The absence of a member that has just said goodbye, which leaves it time to restart.
    fn after_goodbye(now: Now) -> Absence {
        let absence = Absence::new(now, RESTART_GRACE_MS - SEARCH_TIMEOUT_MS);
        Absence { has_said_goodbye: true, next_search_at: absence.counts_as_away_at, ..absence }
    }

    fn to_away(self) -> Away {
        Away { since: self.last_online_at, is_leaving: self.has_said_goodbye }
    }

    /// Gives the member as much time as if it went missing now, since it had no chance to answer so
    /// far.
    fn restart_deadlines(&mut self, now: Monotonic, grace_ms: u64) {
        self.counts_as_unanswered_at =
            self.counts_as_unanswered_at.max(now.plus(grace_ms + SEARCH_UNANSWERED_AFTER_MS));
        self.is_unanswered = false;
        self.is_overdue = false;
        self.postpone_deadlines(now.plus(grace_ms + SEARCH_TIMEOUT_MS));
    }

    fn postpone_deadlines(&mut self, until: Monotonic) {
        self.answer_deadline = self.answer_deadline.max(until);
        self.counts_as_away_at = self.counts_as_away_at.max(until);
    }
}

pub(super) fn send(ctx: &mut EventContext, to: PeerId, message: WatchMessage) {
    ctx.out.send(to, PeerMessage::Watch(Box::new(message)));
}

/// Sends a message to all connected members except `from`.
pub fn send_to_all(
    ctx: &mut EventContext,
    peers: &Peers,
    from: Option<PeerId>,
    message: WatchMessage,
) {
    let others = peers.masternodes().filter(|peer| Some(peer.id) != from);
    ctx.out.broadcast(others.map(|peer| peer.id).collect(), PeerMessage::Watch(Box::new(message)));
}

#[cfg(test)]
mod tests;
