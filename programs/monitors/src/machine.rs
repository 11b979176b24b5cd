//! All monitors on one board. This type passes news between the parts, which make the decisions.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::contract::event::PeerId;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::compact::CollectTree;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::watch::AHEAD_MS;

use crate::alerter::{Alerter, OwnerNews};
use crate::announcement::Announcement;
use crate::catalog::Catalog;
use crate::definition::{Check, Definition, MonitorId, Secrets, hash_ping_secret};
use crate::homes::{Homes, RECIPIENTS_MAX};
use crate::incidents::{Durability, IncidentLog};
use crate::job::JobSignal;
use crate::probe::{Delivery, Outcome, Work};
use crate::record::{IncidentReport, MonitorRecord};
use crate::saved::{SavedHistory, SavedState};
use crate::scheduler::Scheduler;
use crate::surroundings::{MemberNames, Surroundings};
use crate::tracker::{LastingState, Tracker, Transition};
use crate::view::MonitorsView;
use crate::wire::{self, FrameItem, MonitorNews, Offer};

/// If two steps lie further apart than this, the clock was set or the machine was suspended.
const STEP_GAP_MS_MAX: u64 = 20_000;
/// The clock may go back by this much without any effect.
const CLOCK_SETBACK_MS_MAX: u64 = 1_000;

/// The monitors of all members, as one board sees them.
pub struct Monitors {
    catalog: Catalog,
    /// Whether `catalog` has changed since `trackers` were matched with it.
    is_catalog_changed: bool,
    trackers: BTreeMap<MonitorId, Tracker>,
    homes: Homes,
    scheduler: Scheduler,
    alerters: BTreeMap<PublicKey, Alerter>,
    incidents: IncidentLog,
    /// The watchers of each owner that we may write to, as of the last step.
    watchers: BTreeMap<PublicKey, Vec<PublicKey>>,
    /// Monitors whose job reports and last alert go to all members with the next step.
    to_share: BTreeSet<MonitorId>,
    last_step_at: Timestamp,
}

/// What the node has to do after a step.
#[derive(Debug, Default)]
pub struct MonitorEffects {
    pub frames: Vec<(PeerId, Vec<u8>)>,
    pub work: Work,
}

impl Monitors {
    /// A board that knows no monitors. Give it the chain's records, and then what it has saved.
    pub fn new(own_key: PublicKey, now: Timestamp) -> Monitors {
        Monitors {
            catalog: Catalog::new(own_key),
            is_catalog_changed: false,
            trackers: BTreeMap::new(),
            homes: Homes::new(own_key, now),
            scheduler: Scheduler::default(),
            alerters: BTreeMap::new(),
            incidents: IncidentLog::default(),
            watchers: BTreeMap::new(),
            to_share: BTreeSet::new(),
            last_step_at: now,
        }
    }

    /// Takes in a sealed record of the monitors' topic. They must come in the order of the chain.
    pub fn on_sealed_record(&mut self, writer: PublicKey, number: u64, text: &str) {
        self.apply_record(writer, number, text, Durability::Sealed);
    }

    /// Takes in a record that our node has accepted and not yet sealed.
    pub fn on_own_record(&mut self, now: Timestamp, number: u64, text: &str) {
        self.apply_record(self.homes.own_key, number, text, Durability::Written);
        self.homes.send(FrameItem::Unsealed { number, text: text.to_owned() });
        self.match_trackers_with_catalog(now);
    }

    /// Takes in a frame from a member.
    pub fn on_frame(&mut self, now: Timestamp, from: (PeerId, PublicKey), frame: &[u8]) {
        for item in wire::decode(frame) {
            self.homes.receive(now, from, &item);
            match item {
                FrameItem::Unsealed { number, text } => {
                    self.apply_record(from.1, number, &text, Durability::Written);
                }
                FrameItem::About(id, since, news) => self.on_news(now, from.1, (id, since), news),
                _ => {}
            }
        }
    }

    /// Takes in a job's ping. Returns false if no job has this secret.
    pub fn on_ping(&mut self, now: Timestamp, secret: &str, signal: JobSignal) -> bool {
        let job = Check::Job { secret_hash: hash_ping_secret(secret) };
        let mut is_known = false;
        // Another member can copy the hash into a monitor of its own. It must not steal the pings.
        for tracker in self.trackers.values_mut().filter(|it| it.definition.check == job) {
            tracker.lasting.reports.record(now, signal);
            self.to_share.insert(tracker.id);
            is_known = true;
        }
        is_known
    }

    /// Takes in the outcome of a probe that a step has asked for.
    pub fn on_outcome(&mut self, now: Timestamp, ticket: u64, outcome: Outcome) {
        self.scheduler.finish(now, ticket, outcome);
    }

    /// Takes in what has become of an alert that a step has asked for.
    pub fn on_delivery(&mut self, now: Timestamp, ticket: u64, delivery: Delivery) {
        let finish = |alerter: &mut Alerter| alerter.finish(now, ticket, delivery, &self.homes);
        for (id, (since, alerted)) in
            self.alerters.values_mut().find_map(finish).unwrap_or_default()
        {
            let tracker = self.trackers.get_mut(&id).filter(|it| it.definition.since == since);
            match (tracker, delivery) {
                (Some(tracker), Delivery::Sent) => {
                    tracker.lasting.alerted = tracker.lasting.alerted.max(alerted);
                    self.to_share.insert(id);
                }
                (Some(tracker), Delivery::NoContact) => tracker.lasting.untold = None,
                (None, _) | (_, Delivery::Failed) => {}
            }
        }
    }

    /// Whether there is nothing to do until the next input. Then no step is needed.
    pub fn is_idle(&self) -> bool {
        self.trackers.is_empty() && !self.is_catalog_changed && !self.homes.has_items_to_send()
    }

    /// Does what has become due. Call it soon after each input, and at least once a second.
    pub fn step(
        &mut self,
        now: Timestamp,
        node: &Surroundings<'_>,
        secrets: &BTreeMap<MonitorId, Secrets>,
    ) -> MonitorEffects {
        let seconds = self.advance_clock(now);
        self.is_catalog_changed |= self.catalog.retain_members(|it| (node.name_of)(it).is_some());
        self.match_trackers_with_catalog(now);
        self.watchers =
            node.recipients.iter().map(|(key, it)| (*key, it.watchers.clone())).collect_tree();
        self.homes.update(now, node);
        // What we have told an owner goes out before the offer which says that we have finished.
        self.share_reports_and_alerts();
        self.update_offer(node);
        let mut work = Work::default();
        let Monitors { trackers, homes, scheduler, incidents, .. } = self;
        for tracker in trackers.values_mut() {
            tracker.uptime.add_time(now, tracker.state, seconds);
            scheduler.collect(now, tracker, homes);
            if let Some(transition) = tracker.review(now, homes) {
                scheduler.on_transition(now, tracker.owner, transition.ended_at.is_none());
                log_transition(now, tracker, &transition, homes, incidents);
                let recipient = node.recipients.get(&tracker.owner);
                let is_wanted = recipient.is_some_and(|it| now >= it.muted_until);
                let ended_at =
                    transition.ended_at.filter(|_| is_wanted && !tracker.lasting.is_doubtful);
                tracker.lasting.untold = ended_at.map(|at| (transition.incident, at));
            }
            let secrets = secrets.get(&tracker.id);
            work.probes.extend(scheduler.start(now, tracker, homes, node, secrets));
        }
        self.review_alerts(now, node, &mut work);
        self.update_offer(node);
        let own_key = self.homes.own_key;
        let greeting = || {
            let news = self.trackers.values().flat_map(|it| it.greeting(now, &own_key));
            self.catalog.own_unsealed().chain(news).collect()
        };
        MonitorEffects { frames: self.homes.take_frames(now, greeting), work }
    }

    /// The next record of incidents to write, and the number to pass to [`Self::on_reports_written`].
    pub fn next_incident_record(&self) -> Option<(String, usize)> {
        self.incidents.next_record()
    }

    /// Notes that the node has accepted the record from [`Self::next_incident_record`].
    pub fn on_reports_written(&mut self, count: usize) {
        self.incidents.unwritten.drain(..count);
    }

    /// The members that have monitors.
    pub fn owners(&self) -> BTreeSet<PublicKey> {
        self.trackers.values().map(|tracker| tracker.owner).collect_tree()
    }

    /// Whether there are monitors for which this board could probe or alert.
    pub fn needs_worker(&self) -> bool {
        self.trackers.values().any(|it| it.owner == self.homes.own_key || !it.definition.home)
    }

    /// The definition of the monitor with this id.
    pub fn definition(&self, id: &MonitorId) -> Option<&Definition> {
        self.trackers.get(id).map(|tracker| &tracker.definition)
    }

    /// Whether this member may add another monitor.
    pub fn has_room(&self) -> bool {
        self.catalog.has_room_for_own()
    }

    /// A view from which the API makes its documents.
    pub fn view<'a>(&'a self, now: Timestamp, name_of: MemberNames<'a>) -> MonitorsView<'a> {
        let Monitors { trackers, catalog, homes, incidents, .. } = self;
        MonitorsView { now, trackers, catalog, homes, incidents, name_of }
    }

    /// What must survive a restart. It does not change while all targets are healthy.
    pub fn state_to_save(&self) -> SavedState {
        let states =
            self.trackers.values().map(|it| (it.id, it.definition.since, it.state_to_save()));
        SavedState {
            helpers: self.homes.helpers.clone(),
            monitors: states.filter(|(.., state)| *state != LastingState::default()).collect(),
            unwritten: self.incidents.unwritten.clone(),
        }
    }

    /// The hourly and daily sums of all monitors.
    pub fn history_to_save(&self) -> SavedHistory {
        SavedHistory(self.trackers.values().map(|it| (it.id, it.uptime.clone())).collect())
    }

    /// Takes in what an earlier run has saved. Call it once, after all records and before a step.
    pub fn restore(&mut self, now: Timestamp, state: SavedState, history: SavedHistory) {
        self.match_trackers_with_catalog(now);
        (self.homes.helpers, self.homes.started_at) = (state.helpers, now);
        for report in state.unwritten {
            self.incidents.insert(self.homes.own_key, &report, Durability::Written);
            self.incidents.unwritten.push_back(report);
        }
        for (id, since, lasting) in state.monitors {
            if let Some(tracker) =
                self.trackers.get_mut(&id).filter(|it| it.definition.since == since)
            {
                tracker.lasting = lasting;
            }
        }
        for (id, uptime) in history.0 {
            self.trackers.entry(id).and_modify(|tracker| tracker.uptime = uptime);
        }
    }

    fn apply_record(&mut self, writer: PublicKey, number: u64, text: &str, durability: Durability) {
        match MonitorRecord::parse(text) {
            Some(MonitorRecord::Incidents(reports)) => {
                reports.iter().for_each(|report| self.incidents.insert(writer, report, durability));
            }
            Some(change) => {
                self.catalog.apply(writer, number, change, durability == Durability::Sealed);
                self.is_catalog_changed = true;
            }
            None => {}
        }
    }

    fn on_news(
        &mut self,
        now: Timestamp,
        from: PublicKey,
        (id, since): (MonitorId, Timestamp),
        news: MonitorNews,
    ) {
        let tracker = self.trackers.get_mut(&id).filter(|it| it.definition.since == since);
        let Some(tracker) = tracker.filter(|it| !it.definition.paused) else { return };
        let is_prober = tracker.is_in_team(&from, &self.homes) && !tracker.definition.is_job();
        let is_watcher = self.watchers.get(&tracker.owner).is_some_and(|it| it.contains(&from));
        let latest_at = now.plus(AHEAD_MS);
        let is_lasting_news = match news {
            MonitorNews::Observed { observation, age_ms } if is_prober => {
                tracker.observe(from, observation, Timestamp(now.0.saturating_sub(age_ms)));
                false
            }
            MonitorNews::Passed(turn) if is_prober => {
                tracker.passed.insert(from, turn);
                false
            }
            MonitorNews::Job(reports) if tracker.definition.is_job() => {
                reports.latest_at() <= latest_at && tracker.lasting.reports.merge(reports)
            }
            MonitorNews::Alerted(alerted)
                if (is_watcher || from == tracker.owner)
                    && alerted > tracker.lasting.alerted
                    && alerted.at <= latest_at =>
            {
                tracker.lasting.alerted = alerted;
                self.alerters.entry(tracker.owner).and_modify(Alerter::on_sent_by_other);
                true
            }
            _ => false,
        };
        // The owner repeats it for members that do not hear the sender, or do not believe it.
        if is_lasting_news && tracker.owner == self.homes.own_key {
            self.to_share.insert(id);
        }
    }

    /// Returns the whole seconds since the last step. After a jump, all recent times are forgotten.
    fn advance_clock(&mut self, now: Timestamp) -> u32 {
        let before = std::mem::replace(&mut self.last_step_at, now);
        if now.since(before) <= STEP_GAP_MS_MAX && before.since(now) <= CLOCK_SETBACK_MS_MAX {
            return u32::try_from((now.0 / 1_000).saturating_sub(before.0 / 1_000)).unwrap_or(0);
        }
        self.homes.restart(now);
        self.scheduler.restart(now < before);
        self.alerters.clear();
        self.trackers.values_mut().for_each(Tracker::forget_recent_times);
        0
    }

    fn match_trackers_with_catalog(&mut self, now: Timestamp) {
        if !std::mem::take(&mut self.is_catalog_changed) {
            return;
        }
        let (mut before, mut has_new) = (std::mem::take(&mut self.trackers), false);
        for (id, (owner, definition)) in self.catalog.definitions() {
            let is_same =
                before.get(&id).is_some_and(|it| it.definition.shares_results_with(definition));
            let tracker = match is_same.then(|| before.remove(&id)).flatten() {
                Some(old) => Tracker { definition: definition.clone(), ..old },
                None => {
                    has_new |= owner != self.homes.own_key;
                    let uptime = before.get(&id).map(|old| old.uptime.clone()).unwrap_or_default();
                    Tracker { uptime, ..Tracker::new(owner, definition.clone()) }
                }
            };
            self.trackers.insert(id, tracker);
        }
        for old in before.values() {
            self.scheduler.cancel(&old.id);
            if let Some(incident) = old.lasting.incident.clone() {
                let end = Transition { incident, ended_at: Some(now) };
                log_transition(now, old, &end, &self.homes, &mut self.incidents);
            }
        }
        self.count_owners_of_hosts();
        // News about a monitor may have come before its definition.
        if has_new {
            self.homes.send(FrameItem::WantAll);
        }
    }

    fn count_owners_of_hosts(&mut self) {
        let mut by_host: BTreeMap<_, Vec<&mut Tracker>> = BTreeMap::new();
        for tracker in self.trackers.values_mut() {
            let Tracker { owner, definition, .. } = &*tracker;
            if *owner != self.homes.own_key && !definition.paused && !definition.is_owner_only() {
                by_host.entry(definition.check.host()).or_default().push(tracker);
            }
        }
        for trackers in by_host.into_values() {
            let count = trackers.iter().map(|it| it.owner).collect_tree::<BTreeSet<_>>().len();
            trackers.into_iter().for_each(|it| it.host_owner_count = count as u64);
        }
    }

    fn share_reports_and_alerts(&mut self) {
        for tracker in
            std::mem::take(&mut self.to_share).iter().filter_map(|it| self.trackers.get(it))
        {
            tracker.lasting_news().for_each(|item| self.homes.send(item));
        }
    }

    fn update_offer(&mut self, node: &Surroundings<'_>) {
        let watchers = self.watchers.get(&self.homes.own_key).map_or(&[][..], Vec::as_slice);
        let owners = |test: fn(&Alerter) -> bool| {
            let matching = self.alerters.iter().filter(|(_, alerter)| test(alerter));
            matching.map(|(owner, _)| *owner).take(RECIPIENTS_MAX).collect()
        };
        let offer = Offer {
            probes_own: node.has_worker,
            probes_for_others: node.has_worker
                && node.probes_for_others
                && !self.catalog.has_overflowed,
            helpers: self.homes.choose_helpers(watchers),
            can_alert: owners(Alerter::can_send),
            is_alerting: owners(Alerter::is_sending),
        };
        self.homes.set_own_offer(offer);
    }

    fn review_alerts(&mut self, now: Timestamp, node: &Surroundings<'_>, work: &mut Work) {
        self.alerters.retain(|owner, _| (node.name_of)(owner).is_some());
        for owner in node.recipients.keys() {
            let trackers = || self.trackers.values().filter(|it| it.owner == *owner);
            let is_busy = |it: &Tracker| {
                self.scheduler.is_probing(&it.id) || it.is_awaiting_confirmation(now)
            };
            let news = OwnerNews {
                owner: *owner,
                announcements: trackers().filter_map(|it| Announcement::due(now, it)).collect(),
                may_grow: trackers().any(is_busy),
            };
            let alerter = self.alerters.entry(*owner).or_default();
            work.alerts.extend(alerter.review(now, news, &mut self.homes, node));
        }
    }
}

/// Puts the beginning or end of an incident on the list. One that our own line may have caused is
/// listed only once its alert has arrived, which proves that the line worked.
fn log_transition(
    now: Timestamp,
    tracker: &Tracker,
    Transition { incident, ended_at }: &Transition,
    homes: &Homes,
    log: &mut IncidentLog,
) {
    if tracker.lasting.is_doubtful && tracker.lasting.alerted.at < incident.since {
        return;
    }
    let report = IncidentReport {
        owner: tracker.owner,
        name: tracker.definition.name.clone(),
        from: incident.since,
        to: *ended_at,
        problem: incident.problem,
    };
    log.report(now, homes.own_key, report, tracker.is_in_team(&homes.own_key, homes));
}
