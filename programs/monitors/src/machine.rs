//! All monitors on one board. This type passes news between the parts, which make the decisions.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;

use hypernode_core::contract::event::PeerId;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::watch::Delivery;

use crate::alerter::{AlertPart, Alerter, GATHER_MS_MAX, OwnerNews};
use crate::announcement::Announcement;
use crate::calendar::Calendar;
use crate::catalog::Catalog;
use crate::checkpoint::Checkpoints;
use crate::clock_step;
use crate::definition::{Check, Definition, MonitorId, Secrets, hash_ping_secret};
use crate::history::Uptime;
use crate::homes::{Homes, RECIPIENTS_MAX};
use crate::incidents::{Durability, IncidentLog};
use crate::job_proof::{self, JobProof};
use crate::job_reports::JobSignal;
use crate::own_line::LineEvidence;
use crate::probe::{Outcome, Work};
use crate::probe_schedule::ProbeSchedule;
use crate::record::{IncidentReport, MonitorRecord};
use crate::saved::{SavedHistory, SavedState};
use crate::surroundings::{MemberNames, Surroundings};
use crate::tracker::{LastingState, Tracker, Transition};
use crate::view::MonitorsView;
use crate::wire::{self, FrameItem, Offer};

/// The monitors of all members, as one board sees them.
pub struct Monitors {
    catalog: Catalog,
    /// Whether `catalog` has changed since `trackers` were matched with it.
    is_catalog_changed: bool,
    trackers: BTreeMap<MonitorId, Tracker>,
    homes: Homes,
    scheduler: ProbeSchedule,
    alerters: BTreeMap<PublicKey, Alerter>,
    incidents: IncidentLog,
    checkpoints: Checkpoints,
    /// The time of the last input or step. Uptime is counted up to it.
    clock: Timestamp,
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
            scheduler: ProbeSchedule::default(),
            alerters: BTreeMap::new(),
            incidents: IncidentLog::default(),
            checkpoints: Checkpoints::default(),
            clock: now,
        }
    }

    /// Takes in a sealed record of the monitors' topic. They must come in the order of the chain.
    pub fn on_sealed_record(&mut self, writer: PublicKey, number: u64, text: &str) {
        self.apply_record(writer, number, text, Durability::Sealed);
    }

    /// Takes in a record that our node has accepted and not yet sealed.
    pub fn on_own_record(&mut self, now: Timestamp, number: u64, text: &str) {
        self.advance_clock(now);
        self.apply_record(self.homes.own_key, number, text, Durability::Written);
        self.homes.send(FrameItem::Unsealed { number, text: text.to_owned() });
        self.match_trackers_with_catalog(now);
    }

    /// Takes in a frame from a member.
    pub fn on_frame(&mut self, now: Timestamp, from: (PeerId, PublicKey), frame: &[u8]) {
        self.advance_clock(now);
        let items: Vec<FrameItem> = wire::decode(frame).collect();
        for item in &items {
            if let FrameItem::Unsealed { number, text } = item {
                self.apply_record(from.1, *number, text, Durability::Written);
            }
        }
        self.match_trackers_with_catalog(now);
        for item in items {
            self.homes.receive(now, from, &item);
            match item {
                FrameItem::About(id, since, news) => {
                    let Some(tracker) = self.trackers.get_mut(&id) else { continue };
                    let alerter = self.alerters.get_mut(&tracker.owner);
                    tracker.on_news(now, (from.1, since), news, &self.homes, alerter);
                }
                FrameItem::Uptime(id, sums) => self.on_uptime(from.1, &id, &sums),
                _ => {}
            }
        }
    }

    /// Takes in a job's ping. Returns false if no job has this secret.
    pub fn on_ping(&mut self, now: Timestamp, secret: &str, signal: JobSignal) -> bool {
        self.advance_clock(now);
        let check = Check::Job { secret_hash: hash_ping_secret(secret) };
        let mut key = None;
        // Another member can copy the hash into a monitor of its own. It must not steal the pings.
        for tracker in
            self.trackers.values_mut().filter(|tracker| tracker.definition.check == check)
        {
            let key = key.get_or_insert_with(|| job_proof::derive_key(secret));
            tracker.lasting.job.forget_future(now);
            let mut reports = tracker.lasting.job.reports();
            reports.record(now, signal, tracker.definition.timeout_ms());
            if tracker.merge_reports(now, reports) {
                let job = &mut tracker.lasting.job;
                job.key = Some(key.public());
                job.proof = Some(JobProof::sign(key, &tracker.id, reports, self.homes.own_key));
                tracker.unshared.get_or_insert_default().has_ping = true;
            }
        }
        key.is_some()
    }

    /// Takes in the outcome of a probe that a step has asked for.
    pub fn on_outcome(&mut self, now: Timestamp, ticket: u64, outcome: Outcome) {
        self.scheduler.finish(now, ticket, outcome);
    }

    /// Takes in what has become of an alert that a step has asked for.
    pub fn on_delivery(&mut self, now: Timestamp, ticket: u64, delivery: Delivery) {
        self.advance_clock(now);
        let parts = self
            .alerters
            .values_mut()
            .find_map(|alerter| alerter.finish(now, ticket, delivery, &self.homes))
            .unwrap_or_default();
        for AlertPart { id, alerted, was_unsure } in parts {
            let Some(tracker) = self.trackers.get_mut(&id) else { continue };
            let LastingState { told, untold, .. } = &mut tracker.lasting;
            if delivery != Delivery::Failed {
                *untold = None;
            }
            if delivery == Delivery::Sent {
                told.on_sent(now, self.homes.own_key, alerted);
                tracker.unshared.get_or_insert_default().has_alert = true;
            } else if alerted.is_down {
                // A failed message may have arrived after all. For an alarm, `untold` covers that.
                told.is_unsure &= was_unsure;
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
        self.advance_clock(now);
        let has_lost_owners =
            self.catalog.retain_members(|member| (node.name_of)(member).is_some());
        self.is_catalog_changed |= has_lost_owners;
        self.match_trackers_with_catalog(now);
        self.alerters.retain(|owner, _| (node.name_of)(owner).is_some());
        for (owner, recipient) in &node.recipients {
            self.alerters.entry(*owner).or_default().watchers.clone_from(&recipient.watchers);
        }
        self.homes.update(now, node);
        // What we have told an owner goes out before the offer which says that we have finished.
        self.share_reports_and_alerts(secrets);
        self.update_offer(node);

        let mut work = Work::default();
        let Monitors { trackers, homes, scheduler, incidents, checkpoints, .. } = self;
        for tracker in trackers.values_mut() {
            scheduler.collect(now, tracker, homes);
            if let Some(transition) = tracker.review(now, homes, node) {
                scheduler.on_transition(now, tracker.owner, transition.ended_at.is_none());
                log_transition(now, tracker, &transition, homes, incidents);
                checkpoints.transition_at = now;
            }
            let secrets = secrets.get(&tracker.id);
            work.probes.extend(scheduler.start(now, tracker, homes, node, secrets));
        }
        self.review_alerts(now, node, &mut work);
        self.update_offer(node);
        if self.checkpoints.is_due(now, &self.trackers) {
            self.take_checkpoint();
        }

        let own_key = self.homes.own_key;
        let greeting = || {
            let news = self.trackers.values().flat_map(|tracker| tracker.greeting(now, &own_key));
            self.catalog.own_unsealed().chain(news).collect()
        };
        let uptime = |from| {
            let trackers = self.trackers.values();
            trackers
                .map(|tracker| FrameItem::Uptime(tracker.id, tracker.uptime.sums_since(from)))
                .collect()
        };
        MonitorEffects { frames: self.homes.take_frames(now, greeting, uptime), work }
    }

    /// What the node needs to test its line, as of the last step.
    pub fn line_evidence(&self) -> LineEvidence {
        let own = self.trackers.values().filter(|tracker| tracker.owner == self.homes.own_key);
        let public = own.filter(|tracker| {
            !tracker.definition.home && !tracker.is_paused() && !tracker.is_alarming()
        });
        let hosts = public.filter_map(|tracker| tracker.definition.check.tcp_server());
        LineEvidence {
            doubt_at: self.homes.doubt_at,
            answered_at: self.scheduler.answered_at,
            hosts: hosts.collect(),
        }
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
        self.trackers.values().map(|tracker| tracker.owner).collect()
    }

    /// Whether there are monitors for which this board could probe or alert.
    pub fn needs_worker(&self) -> bool {
        self.trackers
            .values()
            .any(|tracker| tracker.owner == self.homes.own_key || !tracker.definition.home)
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

    /// Brings the state to save fully up to date. Call it before the node stops.
    pub fn take_checkpoint(&mut self) {
        self.checkpoints.take(self.clock, &mut self.trackers);
    }

    /// What must survive a restart. While all targets are healthy, it changes every two hours. Save
    /// it before a step's alerts are sent.
    pub fn state_to_save(&self) -> SavedState {
        let states = self
            .trackers
            .values()
            .map(|tracker| (tracker.id, tracker.definition.since, tracker.state_to_save()));
        SavedState {
            helpers: self.homes.helpers.clone(),
            monitors: states.filter(|(.., state)| *state != LastingState::default()).collect(),
            unwritten: self.incidents.unwritten.clone(),
            unused: Vec::new(),
            checkpoint: Rc::clone(&self.checkpoints.last),
        }
    }

    /// The hourly and daily sums of all monitors.
    pub fn history_to_save(&self) -> SavedHistory {
        SavedHistory(
            self.trackers.values().map(|tracker| (tracker.id, tracker.uptime.clone())).collect(),
        )
    }

    /// Takes in what an earlier run has saved. Call it once, after all records and before a step.
    /// `last_run` goes from the board's previous boot to the node's last sign of life in it.
    pub fn restore(
        &mut self,
        now: Timestamp,
        state: SavedState,
        history: SavedHistory,
        last_run: &Range<Timestamp>,
    ) {
        self.clock = now;
        self.match_trackers_with_catalog(now);
        self.homes.helpers = state.helpers;
        self.homes.started_at = now;
        self.homes.complete_until = state.checkpoint.at.min(now);
        for report in state.unwritten {
            self.incidents.insert(self.homes.own_key, &report, Durability::Written);
            self.incidents.unwritten.push_back(report);
        }
        for (id, since, lasting) in state.monitors {
            let Some(tracker) = self.trackers.get_mut(&id) else { continue };
            tracker.lasting = lasting;
            // A file that has only its first part says neither when it was saved nor who has alarmed.
            let told = &mut tracker.lasting.told;
            if state.checkpoint.at == Timestamp(0) && told.alerted.is_down {
                told.alarm_senders.push(tracker.owner);
            }
            if tracker.definition.since != since {
                end_incident(tracker.definition.since, tracker, &self.homes, &mut self.incidents);
                tracker.inherit(tracker.lasting.clone());
            }
        }
        self.trackers.values_mut().for_each(|tracker| tracker.on_restored(now));
        for (id, uptime) in history.0 {
            self.trackers.entry(id).and_modify(|tracker| tracker.uptime = uptime);
        }
        state.checkpoint.restore(last_run, &mut self.trackers);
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

    fn on_uptime(&mut self, from: PublicKey, id: &MonitorId, sums: &Uptime) {
        if let Some(tracker) = self.trackers.get_mut(id)
            && tracker.is_in_team(&from, &self.homes)
        {
            let is_no_other = self.homes.member_count == 2;
            let confirmed = tracker.reported_uptime.confirm(from, sums, is_no_other);
            tracker.uptime.raise_to(&confirmed);
        }
    }

    /// Counts the time since the last input, or starts afresh if the clock was set.
    fn advance_clock(&mut self, now: Timestamp) {
        let before = std::mem::replace(&mut self.clock, now);
        let Some(step_ms) = clock_step::detect(before, now) else {
            if now.0 / 1_000 > before.0 / 1_000 {
                for tracker in self.trackers.values_mut() {
                    tracker.uptime.add_time(before, now, tracker.state);
                }
            }
            return;
        };
        self.homes.restart(now);
        self.scheduler.restart(step_ms < 0);
        self.checkpoints.transition_at = self.checkpoints.transition_at.min(now);
        self.alerters.values_mut().for_each(|alerter| alerter.restart(now));
        for tracker in self.trackers.values_mut() {
            tracker.on_clock_step(step_ms);
            // If the target is still down, that becomes an incident with a date by the new clock.
            if tracker.lasting.incident.as_ref().is_some_and(|incident| incident.since > now) {
                end_incident(before, tracker, &self.homes, &mut self.incidents);
                tracker.lasting.incident = None;
            }
        }
    }

    /// Puts the definitions in force that records have brought. A step does this too.
    pub fn match_trackers_with_catalog(&mut self, now: Timestamp) {
        if !self.is_catalog_changed {
            return;
        }
        self.is_catalog_changed = false;

        let mut before = std::mem::take(&mut self.trackers);
        let mut has_new = false;
        for (id, (owner, definition)) in self.catalog.definitions() {
            let is_same =
                before.get(&id).is_some_and(|old| old.definition.shares_results_with(definition));
            let continued = if is_same { before.remove(&id) } else { None };
            let tracker = match continued {
                Some(old) if old.definition == *definition => old,
                Some(old) => {
                    Tracker { definition: definition.clone(), calendar: Calendar::default(), ..old }
                }
                None => {
                    has_new |= owner != self.homes.own_key;
                    let mut new = Tracker::new(owner, definition.clone());
                    if let Some(old) = before.get(&id) {
                        new.inherit(old.lasting.clone());
                        new.uptime = old.uptime.clone();
                    }
                    new
                }
            };
            self.trackers.insert(id, tracker);
        }
        for old in before.values() {
            self.scheduler.cancel(&old.id);
            end_incident(now, old, &self.homes, &mut self.incidents);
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
            let count = trackers.iter().map(|tracker| tracker.owner).collect::<BTreeSet<_>>().len();
            for tracker in trackers {
                tracker.host_owner_count = count as u64;
            }
        }
    }

    fn share_reports_and_alerts(&mut self, secrets: &BTreeMap<MonitorId, Secrets>) {
        let own_key = self.homes.own_key;
        for tracker in self.trackers.values_mut() {
            let secret = secrets.get(&tracker.id).and_then(|secrets| secrets.ping.as_ref());
            if let Some(secret) = secret
                && tracker.lasting.job.key.is_none()
            {
                tracker.lasting.job.key = Some(job_proof::derive_key(secret).public());
                tracker.unshared.get_or_insert_default();
            }
            if tracker.unshared.is_some() {
                tracker.lasting_news(&own_key).for_each(|item| self.homes.send(item));
                tracker.unshared = None;
            }
        }
    }

    fn update_offer(&mut self, node: &Surroundings<'_>) {
        let watchers = node
            .recipients
            .get(&self.homes.own_key)
            .map_or(&[][..], |recipient| &recipient.watchers);
        let offer = Offer {
            probes_own: node.has_worker,
            probes_for_others: node.has_worker
                && node.probes_for_others
                && !self.catalog.has_overflowed,
            helpers: self.homes.choose_helpers(watchers),
            can_alert: self.owners_whose_alerter(Alerter::can_send),
            is_alerting: self.owners_whose_alerter(Alerter::is_sending),
        };
        self.homes.set_own_offer(offer);
    }

    fn owners_whose_alerter(&self, test: fn(&Alerter) -> bool) -> Vec<PublicKey> {
        let matching = self.alerters.iter().filter(|(_, alerter)| test(alerter));
        matching.map(|(owner, _)| *owner).take(RECIPIENTS_MAX).collect()
    }

    /// Whether probes or a wait that is about to end may soon bring news about a monitor.
    fn expects_news(&self, now: Timestamp, tracker: &Tracker) -> bool {
        self.scheduler.is_probing(&tracker.id)
            || tracker.is_awaiting_confirmation(now)
            || tracker.patience_end().is_some_and(|end| end.0.abs_diff(now.0) < GATHER_MS_MAX)
    }

    fn review_alerts(&mut self, now: Timestamp, node: &Surroundings<'_>, work: &mut Work) {
        for owner in node.recipients.keys() {
            let mut trackers = self.trackers.values().filter(|tracker| tracker.owner == *owner);
            let news = OwnerNews {
                owner: *owner,
                announcements: trackers
                    .clone()
                    .filter_map(|tracker| Announcement::due(now, tracker))
                    .collect(),
                may_grow: trackers.any(|tracker| self.expects_news(now, tracker)),
            };
            let alerter = self.alerters.entry(*owner).or_default();
            let Some(alert) = alerter.review(now, news, &mut self.homes, node) else { continue };
            work.alerts.push(alert);
            // If the power fails now, we will not know whether the alert has arrived.
            for part in alerter.parts_in_flight() {
                if let Some(tracker) = self.trackers.get_mut(&part.id) {
                    let told = &mut tracker.lasting.told;
                    told.is_unsure = told.differs_from(part.alerted.is_down);
                }
            }
        }
    }
}

/// Lists the end of a monitor's open incident, if it has one.
fn end_incident(at: Timestamp, tracker: &Tracker, homes: &Homes, log: &mut IncidentLog) {
    if let Some(incident) = tracker.lasting.incident.clone() {
        log_transition(at, tracker, &Transition { incident, ended_at: Some(at) }, homes, log);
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
    if tracker.lasting.is_doubtful && !tracker.lasting.told.alerted.is_down {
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
