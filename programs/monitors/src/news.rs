//! Decides whose word counts for what, when members tell each other about a monitor.

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::watch::AHEAD_MS;

use crate::alerter::Alerter;
use crate::clock_step::distance_ms;
use crate::document::MonitorState;
use crate::homes::Homes;
use crate::job_proof::JobProof;
use crate::job_reports::JobReports;
use crate::tracker::Tracker;
use crate::verdict::LatestObservation;
use crate::wire::{Claim, FrameItem, MonitorNews};

/// A job that is overdue for this long without a verdict has been given more time by this board.
const JOB_VERDICT_MS_MAX: u64 = 20_000;

impl Tracker {
    /// Wraps news about this monitor for a frame.
    pub(crate) fn about(&self, news: MonitorNews) -> FrameItem {
        FrameItem::About(self.id, self.definition.since, news)
    }

    /// What we tell a member that has connected.
    pub(crate) fn greeting(&self, now: Timestamp, own_key: &PublicKey) -> Vec<FrameItem> {
        let observed =
            self.heard.get(own_key).map(|LatestObservation { observation, at, .. }| {
                self.about(MonitorNews::Observed {
                    observation: *observation,
                    age_ms: now.since(*at),
                })
            });
        observed.into_iter().chain(self.lasting_news(own_key)).collect()
    }

    /// The job's key and reports and what the owner has been told, as far as there is any of that.
    pub(crate) fn lasting_news(&self, own_key: &PublicKey) -> impl Iterator<Item = FrameItem> {
        let job = &self.lasting.job;
        let unshared = self.unshared.unwrap_or_default();
        let key = if self.owner == *own_key { job.key } else { None };
        let proof = if job.has_reports_to_share() { job.proof } else { None };
        let news = [
            key.map(MonitorNews::JobKey),
            proof.map(|proof| MonitorNews::Pinged { proof, is_fresh: unshared.has_ping }),
            job.has_reports_to_share().then(|| MonitorNews::Job(job.reports())),
            self.lasting.told.claim(own_key, unshared.has_alert).map(MonitorNews::Told),
        ];
        news.into_iter().flatten().map(|news| self.about(news))
    }

    /// Takes in what a member says about the definition with this `since`.
    pub(crate) fn on_news(
        &mut self,
        now: Timestamp,
        (from, since): (PublicKey, Timestamp),
        news: MonitorNews,
        homes: &Homes,
        alerter: Option<&mut Alerter>,
    ) {
        let is_job = self.definition.is_job();
        let is_prober = self.is_in_team(&from, homes) && !is_job && !self.is_paused();
        let is_lasting_news = match news {
            MonitorNews::Told(claim) => self.on_claim(now, from, claim, homes, alerter),
            _ if since != self.definition.since => false,
            MonitorNews::Observed { observation, age_ms } if is_prober => {
                self.observe(now, from, observation, Timestamp(now.0.saturating_sub(age_ms)));
                false
            }
            MonitorNews::Passed(turn) if is_prober => {
                self.passed.insert(from, turn);
                false
            }
            MonitorNews::JobKey(key) if is_job && from == self.owner => {
                self.lasting.job.key.get_or_insert(key);
                false
            }
            MonitorNews::Pinged { proof, is_fresh } => self.on_proof(now, from, proof, is_fresh),
            MonitorNews::Job(reports) if is_job && self.takes_unsigned_reports(&from, homes) => {
                self.merge_reports(now, reports)
            }
            _ => false,
        };
        // The owner repeats it for members that do not hear the sender, or do not believe it.
        if is_lasting_news && self.owner == homes.own_key {
            self.unshared.get_or_insert_default();
        }
    }

    fn on_claim(
        &mut self,
        now: Timestamp,
        from: PublicKey,
        mut claim: Claim,
        homes: &Homes,
        alerter: Option<&mut Alerter>,
    ) -> bool {
        let is_believed = match &alerter {
            _ if from == self.owner => true,
            Some(alerter) if alerter.watchers.contains(&from) => {
                self.is_giving_job_more_time(now)
                    || alerter.believes(now, &from, claim, self, homes)
            }
            _ => return false,
        };
        // With a false count of alarms, a watcher could hold back the all-clears of a whole day.
        if from != self.owner {
            let known = self.lasting.told.alerted;
            let claimed = &mut claim.alerted;
            let is_new_alarm = claimed.is_down && !known.is_down;
            let alarms_max = known.alarms_that_day.saturating_add(is_new_alarm.into());
            claimed.alarms_that_day = claimed.alarms_that_day.min(alarms_max);
        }
        let told = &mut self.lasting.told;
        let claimed = &claim.alerted;
        let is_adopted = is_believed && told.adopt(now, claim);
        if claim.has_sent_alarm {
            told.add_sender(from, claimed);
        }
        // We still send our own all-clear. But if the target fails first, that needs a new alarm.
        let is_early_all_clear = told.alerted.is_down && !claimed.is_down;
        if is_early_all_clear && claimed.at > told.alerted.at && self.state == MonitorState::Up {
            told.is_unsure = true;
        }
        if is_adopted && let Some(alerter) = alerter {
            alerter.on_sent_by_other();
        }
        is_adopted
    }

    /// Whether the job is overdue, and only a restart or a clock step keeps us from saying so.
    fn is_giving_job_more_time(&self, now: Timestamp) -> bool {
        if !self.definition.is_job() || self.state != MonitorState::Unknown {
            return false;
        }
        let good_until = self.lasting.job.good_until(&self.definition, &self.calendar);
        let overdue_ms = now.since(good_until.unwrap_or_default().max(self.first_deadline()));
        overdue_ms >= JOB_VERDICT_MS_MAX
    }

    fn first_deadline(&self) -> Timestamp {
        let definition = &self.definition;
        self.calendar.next_run(definition, definition.since).plus(definition.timeout_ms())
    }

    /// Reports need a proof, unless they come from the owner or no proof is possible.
    fn takes_unsigned_reports(&self, from: &PublicKey, homes: &Homes) -> bool {
        let is_key_coming = if self.owner == homes.own_key {
            // We derive the key in the monitor's first step, unless the secret is lost.
            !self.calendar.is_loaded
        } else {
            homes.has_offered(&self.owner)
        };
        *from == self.owner || (self.lasting.job.key.is_none() && !is_key_coming)
    }

    fn on_proof(
        &mut self,
        now: Timestamp,
        from: PublicKey,
        proof: JobProof,
        is_fresh: bool,
    ) -> bool {
        let job = &self.lasting.job;
        let at = proof.reports.latest_at();
        let is_fresh = is_fresh && from == proof.witness;
        let is_new = at <= now.plus(AHEAD_MS) && job.is_new_proof(&proof);
        let is_worth_checking = (is_new || is_fresh) && !self.forgers.contains(&from);
        if !is_worth_checking {
            return false;
        }
        let Some(key) = job.key else { return false };
        if !proof.is_signed_by(&key, &self.id) {
            self.forgers.push(from);
            return false;
        }
        // The ping has only just arrived there, so one of the two clocks is wrong.
        if is_fresh && at.0.abs_diff(now.0) > AHEAD_MS {
            return self.merge_reports(now, proof.reports.shifted(distance_ms(at, now)));
        }
        let is_changed = self.merge_reports(now, proof.reports);
        self.lasting.job.proof = Some(proof);
        is_changed
    }

    /// Takes in a job's reports. Returns whether any of them was new.
    pub(crate) fn merge_reports(&mut self, now: Timestamp, reports: JobReports) -> bool {
        let before = self.lasting.job.reports();
        if reports.latest_at() > now.plus(AHEAD_MS) {
            return false;
        }
        let is_changed = self.lasting.job.merge(reports);
        if is_changed
            && let Some(at) = reports.ended_at
            && Some(at) > before.ended_at
        {
            let run_ms = if before.is_running() { at.since(before.latest_at()) } else { 0 };
            let run_ms = u32::try_from(run_ms).unwrap_or(u32::MAX);
            self.uptime.add_result(now, at.min(now), reports.failure.is_none().then_some(run_ms));
        }
        is_changed
    }
}
