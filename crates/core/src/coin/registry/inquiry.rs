//! Finds out what the PoW ledger says about our own registration, and at which IP others see us
//! (`docs/protocol/05-registry.md`).
//!
//! A board has no ledger, so it asks its readers. Any one of them may be late or lie, and an owner
//! who is told "refused" or "ended" will move coins. So a report counts only when more than half of
//! all readers give it, not just of those that happen to be connected. While a new block spreads,
//! the readers differ for a moment, and the last agreed report stays in force.
//!
//! A reader cannot hold connections with all boards, so a board only visits it: often when its
//! owner has just begun to wait, and ever more rarely after that.
//!
//! A member hardly ever has news, so at its slowest pace it asks only a *sample* of its readers,
//! which take turns. If they say anything new, or do not answer, it asks all at once. So news comes
//! as soon as it would from all. A reader that hides it only delays it until the next one's turn.
//!
//! Members tell only each other where they see them. So a node that is no member yet also asks the
//! peers that it has dialled, to learn which IP to register.
//!
//! We offer our own IP if it is public. The peers' answer counts if more than half of them give it,
//! and at least two if we have several readers. A report can announce that a registration will end,
//! but only a seal makes a node a member or ends that.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::rc::Rc;

use super::growth::Growth;
use super::ledger::LedgerFollower;
use crate::contract::event::{IntendedRegistration, PeerId};
use crate::contract::event_context::EventContext;
use crate::p2p::peers::{Peer, Peers};
use crate::types::address::Address;
use crate::types::clock::{Monotonic, Now};
use crate::types::endpoint::is_public;
use crate::types::key::PublicKey;
use crate::types::message::PeerMessage;
use crate::types::message::inquiry::{InquiryMessage, LedgerReport, Question, Reply};
use crate::types::network::{Network, Source};

/// A connected reader is asked once a slot, within these bounds.
const ASK_INTERVAL_MIN_MS: u64 = 1_000;
const ASK_INTERVAL_MAX_MS: u64 = 15_000;
/// Other peers tell us only our IP, which cannot change during a connection.
const ASK_OTHERS_INTERVAL_MS: u64 = 3_600_000;
/// The readers are visited once a round, and at least this often. The three limits are for a
/// member, for a node that is not a member, and for a node whose owner has just begun to wait.
pub(crate) const REFRESH_MEMBER_MS: u64 = 15 * 60_000;
const REFRESH_IDLE_MS: u64 = 5 * 60_000;
const REFRESH_WAITING_MS: u64 = 30_000;
/// The pause between visits is the time that the owner has waited, divided by this. Otherwise
/// thousands of holders at a launch would keep the readers too busy to answer.
const WAIT_PER_PAUSE: u64 = 6;
/// A visit ends after this time even without agreement, or all boards would crowd the last reader.
const VISIT_MAX_MS: u64 = 30_000;
/// A sample has one in so many readers. Two samples in a row then make a majority.
const READERS_PER_SAMPLED: usize = 3;
/// If a sample has not confirmed our report after this time, all readers are visited.
const SAMPLE_WAIT_MS: u64 = 10_000;
/// A report expires this long after a second refresh was expected. Dialling again takes time.
const EXPIRY_GRACE_MS: u64 = 20_000;
/// What an answer is charged to the peer's budget, in bytes. A stranger gets ten a second.
const ANSWER_COST_BYTES: u64 = 64 * 1024;

/// The best report that we have about ourselves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LedgerView {
    pub report: LedgerReport,
    pub is_from_readers: bool,
    /// Whether the ledger is still growing. `None` if we cannot tell yet, or the readers differ.
    pub is_fresh: Option<bool>,
    /// Whether the report's balance can be relied on.
    pub is_balance_agreed: bool,
}

/// Asks about our registration, and keeps the answers.
pub(crate) struct Inquiry {
    network: Rc<Network>,
    own_address: Address,
    readers: Vec<PublicKey>,
    /// The readers that were in a sample, and have sent no report since.
    awaited: BTreeSet<PublicKey>,
    intended: IntendedRegistration,
    question: Question,
    /// The connected peers that we have asked.
    asked: BTreeMap<PeerId, Asked>,
    /// The newest report of each reader, also after it has disconnected.
    reports: BTreeMap<PublicKey, Received>,
    /// What a majority of readers said last, with the lifetime of the oldest of their reports.
    agreed: Option<(Lifetime, LedgerView)>,
    /// The IP at which each reader and each connected peer has seen us.
    seen_at: BTreeMap<PublicKey, Ipv4Addr>,
    /// The last visit. `None` while we need no report.
    visit: Option<Visit>,
    /// When the node last started, got a new setting, or saw news about itself in the ledger.
    /// `None` until the next tick.
    owner_waits_since: Option<Monotonic>,
    /// The height at which we last saw ourselves registered since the start.
    last_seen_height: Option<u64>,
    is_member: bool,
    /// How often the shell has set the intended registration. It does so once at the start. A
    /// second time shows that the owner is at work, and waits for news even on a member's node.
    times_intended: u8,
    /// `tick` has no work before this time, unless the number of peers has changed.
    next_tick_at: Monotonic,
    peer_count: usize,
}

struct Visit {
    began_at: Monotonic,
    /// The only readers that are visited. `None` if all are.
    sample: Option<Vec<PublicKey>>,
}

struct Asked {
    at: Monotonic,
    question: Question,
    /// How many of our questions the peer has not answered. Further answers are ignored.
    unanswered: u8,
}

/// When a report came, and after how long it was to be renewed.
#[derive(Clone, Copy)]
struct Lifetime {
    received_at: Monotonic,
    refresh_ms: u64,
}

impl Lifetime {
    /// Whether the report came at a member's slowest pace, at which samples renew it.
    fn is_sampled(self) -> bool {
        self.refresh_ms == REFRESH_MEMBER_MS
    }

    fn end(self) -> Monotonic {
        // Samples take one refresh longer to renew a majority.
        let refreshes = if self.is_sampled() { 3 } else { 2 };
        self.received_at.plus(refreshes * self.refresh_ms + EXPIRY_GRACE_MS)
    }
}

struct Received {
    lifetime: Lifetime,
    report: LedgerReport,
    /// Whether the reader's newest block was recent when the report came.
    is_fresh: Option<bool>,
    /// When the height in this reader's reports last grew.
    growth: Growth,
}

impl Received {
    /// Whether this report says nothing new beside `view`, except that the ledger has grown.
    fn confirms(&self, view: &LedgerView) -> bool {
        self.report.question == view.report.question
            && self.report.facts == view.report.facts
            && self.report.balance == view.report.balance
            && self.is_fresh == view.is_fresh
    }
}

impl Inquiry {
    pub(crate) fn new(network: Rc<Network>, own_address: Address) -> Inquiry {
        Inquiry {
            network,
            own_address,
            intended: IntendedRegistration::default(),
            question: Question::default(),
            asked: BTreeMap::new(),
            reports: BTreeMap::new(),
            agreed: None,
            readers: Vec::new(),
            awaited: BTreeSet::new(),
            seen_at: BTreeMap::new(),
            visit: None,
            owner_waits_since: None,
            last_seen_height: None,
            is_member: false,
            times_intended: 0,
            next_tick_at: Monotonic(0),
            peer_count: 0,
        }
    }

    pub(crate) fn intended(&self) -> &IntendedRegistration {
        &self.intended
    }

    pub(crate) fn set_intended(&mut self, intended: IntendedRegistration) {
        self.question.owner =
            intended.owner.as_deref().and_then(|owner| self.network.read_given_address(owner));
        self.intended = intended;
        self.times_intended = self.times_intended.saturating_add(1);
        self.owner_waits_since = None;
        self.visit = None;
        self.next_tick_at = Monotonic(0);
    }

    /// The height at which we last saw ourselves registered since the start.
    pub(crate) fn last_seen_height(&self) -> Option<u64> {
        self.last_seen_height
    }

    /// Sets whose reports count, and forgets all reports if that changes.
    pub(crate) fn set_readers(&mut self, readers: Vec<PublicKey>) {
        if readers != self.readers {
            self.readers = readers;
            self.awaited.clear();
            self.reports = BTreeMap::new();
            self.agreed = None;
        }
    }

    /// The readers that should be connected now.
    pub(crate) fn readers_to_visit(&self, now: Monotonic) -> &[PublicKey] {
        let Some(visit) = &self.visit else { return &[] };
        if now.since(visit.began_at) >= VISIT_MAX_MS || !self.needs_report(now) {
            return &[];
        }
        match &visit.sample {
            Some(sample) if self.may_sample(now) => sample,
            Some(_) | None => &self.readers,
        }
    }

    /// The report of our own ledger, or that of the readers if ours is missing or further behind.
    pub(crate) fn view(&self, ledger: &LedgerFollower, now: Now) -> Option<LedgerView> {
        let own = ledger.report(&self.own_address, self.question).map(|report| LedgerView {
            is_fresh: ledger.is_fresh(now),
            is_from_readers: false,
            is_balance_agreed: true,
            report,
        });
        let Some((lifetime, theirs)) = &self.agreed else { return own };
        let is_theirs_better = own.as_ref().is_none_or(|own| {
            own.is_fresh != Some(true) && own.report.tip.height < theirs.report.tip.height
        });
        if now.mono <= lifetime.end() && is_theirs_better { Some(theirs.clone()) } else { own }
    }

    /// How many readers have sent a report lately, and how many there are.
    pub(crate) fn answering_readers(&self, now: Monotonic) -> (usize, usize) {
        let recent = self.reports.values().filter(|received| now <= received.lifetime.end());
        (recent.count(), self.readers.len())
    }

    /// Our IPv4 address, as far as we know. `own` is the one that we would tell the members.
    pub(crate) fn observed_ip(&self, own: Option<Ipv4Addr>) -> Option<Ipv4Addr> {
        let said: Vec<Ipv4Addr> = self.seen_at.values().copied().collect();
        // Where a second witness can be had, one alone is not believed.
        let needed = (said.len() / 2 + 1).max(self.readers.len().clamp(1, 2));
        let seen = find_common(&said, needed, |ip| *ip);
        let public = [own, seen].into_iter().flatten().find(|ip| is_public((*ip).into()));
        if public.is_some() {
            return public;
        }

        // A private address is right only if the peers are in the same private network.
        let is_local = said.iter().filter(|ip| !is_public((**ip).into())).count() >= needed;
        if is_local || self.is_member { own.or(seen) } else { seen }
    }

    /// Brings our question up to date, and sends it where it is due. It needs no timer, since pings
    /// wake the node often enough. `own_ip` gives the address that we would tell the members.
    pub(crate) fn tick(
        &mut self,
        ctx: &mut EventContext,
        peers: &Peers,
        ledger: &LedgerFollower,
        is_member: bool,
        own_ip: impl FnOnce() -> Option<Ipv4Addr>,
    ) {
        if self.network.source != Source::Ledger {
            return;
        }

        let now = ctx.now.mono;
        let peer_count = peers.ready_or_visiting().count();
        if now < self.next_tick_at && peer_count == self.peer_count {
            return;
        }
        self.next_tick_at = now.plus(ASK_INTERVAL_MIN_MS);
        self.peer_count = peer_count;
        self.is_member = is_member;

        self.asked.retain(|peer, _| peers.get(*peer).is_some());
        self.seen_at.retain(|key, _| {
            self.readers.contains(key) || peers.ready().any(|peer| peer.key == Some(*key))
        });

        let view = self.view(ledger, ctx.now);
        let has_fresh_ledger =
            view.as_ref().is_some_and(|view| !view.is_from_readers && view.is_fresh == Some(true));
        let registration = view.and_then(|view| view.report.facts.entry);
        if let Some(registration) = registration {
            self.last_seen_height = Some(registration.since);
        }

        // Until we are registered, we also ask whether the IP that we would register is taken.
        self.question.ip = match registration {
            Some(_) => None,
            None => self.intended.ip.or(self.observed_ip(own_ip())),
        };

        self.plan_visit(now, has_fresh_ledger);
        let interval_ms =
            self.network.clock.slot_ms.clamp(ASK_INTERVAL_MIN_MS, ASK_INTERVAL_MAX_MS);
        for peer in peers.ready_or_visiting() {
            if !has_fresh_ledger && self.reader_key(peer).is_some() {
                self.ask(ctx, peer.id, self.question, interval_ms);
            } else if !is_member && peer.dialled {
                // Even the answer to an empty question says at which IP the peer sees us.
                self.ask(ctx, peer.id, Question::default(), ASK_OTHERS_INTERVAL_MS);
            }
        }
    }

    /// Answers a peer's question, or takes its answer to ours.
    pub(crate) fn on_message(
        &mut self,
        ctx: &mut EventContext,
        peers: &mut Peers,
        ledger: &LedgerFollower,
        from: PeerId,
        message: &InquiryMessage,
    ) {
        let Some(peer) = peers.get(from) else { return };
        match message {
            InquiryMessage::Ask(question) => {
                let address = peer.address;
                let seen_at = peer.direct_endpoint().and_then(|endpoint| ipv4_of(endpoint.ip));
                if self.network.source != Source::Ledger {
                    return;
                }
                let is_paid = peers.charge(ctx, from, ANSWER_COST_BYTES);
                if is_paid {
                    let report = address.and_then(|address| ledger.report(&address, *question));
                    let reply = InquiryMessage::Reply(Box::new(Reply { seen_at, report }));
                    ctx.out.broadcast(vec![from], PeerMessage::Inquiry(reply));
                }
            }
            InquiryMessage::Reply(reply) => {
                let Some(asked) = self.asked.get_mut(&from) else { return };
                if asked.unanswered == 0 {
                    return;
                }
                asked.unanswered -= 1;

                if let Some(key) = peer.key
                    && let Some(ip) = reply.seen_at
                {
                    self.seen_at.insert(key, ip);
                }
                if let Some(reader) = self.reader_key(peer)
                    && let Some(report) = &reply.report
                {
                    self.on_report(ctx.now, reader, report.clone());
                }
            }
        }
    }

    fn ask(&mut self, ctx: &mut EventContext, peer: PeerId, question: Question, interval_ms: u64) {
        let at = ctx.now.mono;
        let last = self.asked.get(&peer);
        if last.is_some_and(|last| last.question == question && at.since(last.at) < interval_ms) {
            return;
        }
        let unanswered = last.map_or(0, |last| last.unanswered).saturating_add(1);
        self.asked.insert(peer, Asked { at, question, unanswered });
        ctx.out.broadcast(vec![peer], PeerMessage::Inquiry(InquiryMessage::Ask(question)));
    }

    fn on_report(&mut self, now: Now, reader: PublicKey, report: LedgerReport) {
        let before = self.reports.get(&reader).map(|received| received.growth);
        let growth = Growth::observe(before, report.tip.height, now.mono);
        let is_fresh = growth.is_fresh(&report.tip, now, self.network.clock.round_ms());
        let lifetime = Lifetime { received_at: now.mono, refresh_ms: self.refresh_ms(now.mono) };
        self.reports.insert(reader, Received { lifetime, report, is_fresh, growth });
        self.awaited.remove(&reader);

        let Some((lifetime, view)) = self.find_agreement(now.mono) else { return };
        if self.agreed.as_ref().is_some_and(|(_, old)| old.report.facts != view.report.facts) {
            self.owner_waits_since = Some(now.mono);
        }
        self.agreed = Some((lifetime, view));
    }

    /// What more than half of the readers say. Heights and times differ among honest readers, so
    /// their medians are taken.
    fn find_agreement(&self, now: Monotonic) -> Option<(Lifetime, LedgerView)> {
        let needed = self.readers.len() / 2 + 1;
        let all: Vec<&Received> = self
            .reports
            .values()
            .filter(|received| {
                now <= received.lifetime.end() && received.report.question == self.question
            })
            .collect();

        let facts = find_common(&all, needed, |received| &received.report.facts)?;
        let mut agreeing: Vec<_> =
            all.iter().filter(|received| received.report.facts == *facts).collect();
        agreeing.sort_by_key(|received| std::cmp::Reverse(received.lifetime.received_at));

        let mut report = agreeing[0].report.clone();
        let balance = find_common(&all, needed, |received| received.report.balance);
        report.balance = balance.unwrap_or(0);
        report.tip.height = median(all.iter().map(|received| received.report.tip.height))?;
        report.tip.mined_at = median(all.iter().map(|received| received.report.tip.mined_at))?;
        report.sealed_at = median(agreeing.iter().filter_map(|received| received.report.sealed_at));

        let view = LedgerView {
            report,
            is_from_readers: true,
            is_fresh: find_common(&all, needed, |received| received.is_fresh).flatten(),
            is_balance_agreed: balance.is_some(),
        };
        Some((agreeing[needed - 1].lifetime, view))
    }

    fn reader_key(&self, peer: &Peer) -> Option<PublicKey> {
        peer.key.filter(|key| self.readers.contains(key))
    }

    /// Begins or ends a visit to the readers. If we still need a report when the pause between two
    /// visits has passed, the next visit begins.
    fn plan_visit(&mut self, now: Monotonic, has_fresh_ledger: bool) {
        self.owner_waits_since.get_or_insert(now);
        let pause_ms = self.refresh_ms(now).min(REFRESH_IDLE_MS);
        if has_fresh_ledger || !self.needs_report(now) {
            self.visit = None;
            return;
        }

        let Some(visit) = &self.visit else {
            let sample = self.take_sample(now);
            self.visit = Some(Visit { began_at: now, sample });
            return;
        };
        let lasted_ms = now.since(visit.began_at);
        let has_sample_failed =
            visit.sample.is_some() && (lasted_ms >= SAMPLE_WAIT_MS || !self.may_sample(now));
        if has_sample_failed || lasted_ms >= pause_ms {
            self.visit = Some(Visit { began_at: now, sample: None });
        }
    }

    /// The readers whose reports are the oldest, if it is enough to ask them. One that has missed
    /// its turn is asked again beside them, and no longer holds up a visit.
    fn take_sample(&mut self, now: Monotonic) -> Option<Vec<PublicKey>> {
        if !self.may_sample(now) {
            return None;
        }
        let mut next = self.readers.clone();
        next.retain(|reader| !self.awaited.contains(reader));
        next.sort_by_key(|reader| Some(self.reports.get(reader)?.lifetime.received_at));
        next.truncate(self.sample_size());

        self.awaited.extend(next);
        Some(self.awaited.iter().copied().collect())
    }

    fn sample_size(&self) -> usize {
        self.readers.len().div_ceil(READERS_PER_SAMPLED)
    }

    /// Whether we are at a member's slowest pace, and nothing has lately contradicted our report.
    fn may_sample(&self, now: Monotonic) -> bool {
        let Some((lifetime, view)) = &self.agreed else { return false };
        lifetime.is_sampled()
            && now <= lifetime.end()
            && self.refresh_ms(now) == REFRESH_MEMBER_MS
            && self.is_complete(view)
            && self.latest_reports(now).all(|received| received.confirms(view))
    }

    /// The reports that have come within a member's longest pause.
    fn latest_reports(&self, now: Monotonic) -> impl Iterator<Item = &Received> {
        let reports = self.reports.values();
        reports.filter(move |received| now.since(received.lifetime.received_at) < REFRESH_MEMBER_MS)
    }

    fn needs_report(&self, now: Monotonic) -> bool {
        let Some((lifetime, view)) = &self.agreed else { return true };
        if !self.is_complete(view) {
            return true;
        }
        let age_ms = now.since(lifetime.received_at);
        if age_ms < self.refresh_ms(now).min(lifetime.refresh_ms) {
            return false;
        }

        // A sample stands in for the majority, but only for one more pause.
        let is_confirmed = age_ms < 2 * REFRESH_MEMBER_MS
            && self.may_sample(now)
            && self.latest_reports(now).count() >= self.sample_size();
        !is_confirmed
    }

    /// Whether the readers have agreed on all that we want to know.
    fn is_complete(&self, view: &LedgerView) -> bool {
        view.report.question == self.question
            && (self.is_member || view.is_balance_agreed)
            && view.is_fresh.is_some()
    }

    fn refresh_ms(&self, now: Monotonic) -> u64 {
        let waited_ms = self.owner_waits_since.map_or(0, |since| now.since(since));
        let longest = if self.is_member { REFRESH_MEMBER_MS } else { REFRESH_IDLE_MS };
        let is_owner_waiting = !self.is_member || self.times_intended > 1;
        let shortest = if is_owner_waiting { REFRESH_WAITING_MS } else { longest };

        let pause_ms = (waited_ms / WAIT_PER_PAUSE).clamp(shortest, longest);
        self.network.clock.round_ms().min(pause_ms)
    }
}

pub(crate) fn ipv4_of(ip: IpAddr) -> Option<Ipv4Addr> {
    if let IpAddr::V4(ip) = ip { Some(ip) } else { None }
}

/// A value that at least `needed` of the items have.
fn find_common<'a, T, V: PartialEq>(
    items: &'a [T],
    needed: usize,
    value_of: impl Fn(&'a T) -> V,
) -> Option<V> {
    items.iter().map(&value_of).find(|value| {
        let count = items.iter().filter(|other| value_of(other) == *value).count();
        count >= needed
    })
}

/// The middle value, or the higher of the two in the middle.
fn median<T: Ord + Copy>(values: impl Iterator<Item = T>) -> Option<T> {
    let mut values: Vec<T> = values.collect();
    values.sort();
    values.get(values.len() / 2).copied()
}

#[cfg(test)]
mod tests;
