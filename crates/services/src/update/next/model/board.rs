//! The model's board. It carries out the updater's steps in the order in which `apply`, `bridge` and
//! `install` write to the card, and judges each change of its publishers.

use std::rc::Rc;

use serde_json::json;

use super::publishers::{Build, CHANNEL, Files, Publishers, Quality};
use crate::update::ending;
use crate::update::look::{Look, NodeReport};
use crate::update::machine::Machine;
use crate::update::memory::Memory;
use crate::update::next::{Facts, Next, Trust, next_step};
use crate::update::publisher_set::{Move, PublisherSet};
use crate::update::release::{Release, check_majority};
use crate::update::stuck::{Remedy, StuckUpdateError};
use crate::update::trial::{Step, Trial};

const MINUTE_MS: u64 = 60_000;
/// Enough for all bridges of ten years, and a trial of each.
const RUNS_MAX: usize = 200;

#[derive(Clone)]
pub(super) struct Board {
    trust: Trust,
    /// The publishers in the memory's copy of the settings.
    noted: PublisherSet,
    memory: Memory,
    kept_bridges: Vec<Release>,
    installed: Rc<Build>,
    /// The package that `update rollback` would install.
    before: Option<Rc<Build>>,
    has_node: bool,
    pub has_weak_power: bool,
    /// How many writes the power lasts for.
    writes_left: usize,
    /// What the judge knows: whom the board has left since its owner last chose.
    left: Vec<PublisherSet>,
}

/// Why a run of the timer has ended early.
enum Interruption {
    PowerCut,
    Wrong(String),
}

/// How a run of the timer has ended.
enum Ending {
    /// It has changed something, so the next run may do more.
    Progress,
    Quiet,
    Told(Remedy),
}

impl Board {
    /// A card from the publishers' newest image.
    pub(super) fn flashed(publishers: &Publishers, has_node: bool) -> Board {
        let present = publishers.present().clone();
        let packaged = Some(publishers.newest.packaged.clone());
        Board {
            noted: present.clone(),
            trust: Trust { present, is_pinned: false, packaged },
            memory: Memory::default(),
            kept_bridges: Vec::new(),
            installed: Rc::clone(&publishers.newest),
            before: None,
            has_node,
            has_weak_power: false,
            writes_left: usize::MAX,
            left: Vec::new(),
        }
    }

    // What the owner does

    pub(super) fn pin(&mut self) {
        self.trust.is_pinned = true;
    }

    pub(super) fn unpin(&mut self) {
        self.trust.is_pinned = false;
    }

    pub(super) fn trust_by_hand(&mut self, publishers: PublisherSet) {
        self.trust.present = publishers;
        self.left.clear();
    }

    pub(super) fn install_by_hand(&mut self, publishers: &Publishers) {
        self.install(Rc::clone(&publishers.newest));
        self.before = None;
    }

    pub(super) fn roll_back(&mut self) {
        let Some(before) = self.before.take() else { return };
        ending::begin_rollback(&mut self.memory, self.installed.version, before.version);
        self.install(before);
        self.memory.trial = None;
    }

    // What the judge asks

    pub(super) fn has_newest_release(&self, publishers: &Publishers) -> bool {
        self.installed.version == publishers.newest.version
    }

    /// Whether a release can follow only a newer version than the board has, which it has rejected.
    pub(super) fn has_rejected_needed_version(&self, publishers: &Publishers) -> bool {
        let mut needed = publishers.history.iter().map(|it| it.offer.release.oldest);
        needed.any(|it| self.installed.version < it && self.memory.has_rejected(it))
    }

    // The timer

    /// Returns the remedy that the board names in the end, if it names one.
    pub(super) fn run_timer_until_quiet(
        &mut self,
        publishers: &Publishers,
    ) -> Result<Option<Remedy>, String> {
        for _ in 0..RUNS_MAX {
            match self.run_timer_through_cuts(publishers, None)? {
                Ending::Progress => {}
                Ending::Quiet => return Ok(None),
                Ending::Told(remedy) => return Ok(Some(remedy)),
            }
        }
        Err("the updater never comes to rest".to_owned())
    }

    pub(super) fn see_old_files(&mut self, publishers: &Publishers) -> Result<(), String> {
        let forged = publishers.forge_bridge(&self.trust.present);
        for files in publishers.history.iter().map(Rc::as_ref).chain([&forged]) {
            self.run_timer_through_cuts(publishers, Some(files))?;
        }
        Ok(())
    }

    /// A board cannot know that publishers have abandoned an address until its release expires.
    pub(super) fn wait_for_expiry(&mut self, publishers: &Publishers) -> Result<Remedy, String> {
        let served = publishers.served_at(&self.trust.present.source);
        let is_abandoned = self.trust.present.source != publishers.present().source
            && served.is_some_and(|it| it.offer.moved.is_none());
        if !is_abandoned {
            return Err("the board lacks the newest release, and says nothing".to_owned());
        }

        let mut later = publishers.clone();
        later.today += 181;
        self.run_timer_until_quiet(&later)?.ok_or("the board never says anything".to_owned())
    }

    fn run_timer_through_cuts(
        &mut self,
        publishers: &Publishers,
        shown: Option<&Files>,
    ) -> Result<Ending, String> {
        let mut writes = if self.has_weak_power { 1 } else { usize::MAX };
        loop {
            self.writes_left = writes;
            match self.run_timer(publishers, shown) {
                Ok(ending) => return Ok(ending),
                Err(Interruption::PowerCut) => writes += 1,
                Err(Interruption::Wrong(why)) => return Err(why),
            }
        }
    }

    fn run_timer(
        &mut self,
        publishers: &Publishers,
        shown: Option<&Files>,
    ) -> Result<Ending, Interruption> {
        self.note_settings()?;
        if self.memory.trial.is_some() {
            return self.run_trial(publishers);
        }

        let mut machine = Machine::local(CHANNEL.into(), publishers.now(), self.memory.sequence);
        machine.version = self.installed.version;
        let files = shown.or(publishers.served_at(&self.trust.present.source).map(Rc::as_ref));
        let files = files.expect("each address of the publishers serves something");
        let keys = &self.trust.present.keys;
        let signed = files.signers.iter().filter(|it| keys.contains(it)).count();
        let verified = check_majority(signed, keys.len()).map(|()| &files.offer);

        let facts = Facts {
            trust: Some(&self.trust),
            offer: verified.as_ref().ok().copied(),
            kept_bridges: &self.kept_bridges,
            machine: &machine,
            memory: &self.memory,
            is_unattended: true,
        };
        match next_step(facts) {
            Next::Follow(moved, package) => {
                if package.is_some() {
                    self.keep_bridge(&files.offer.release)?;
                }
                self.follow(&moved, publishers)
            }
            Next::Install(candidate) => {
                let (sequence, version) = (candidate.sequence, candidate.release.version);
                let trial = Trial::new(sequence, version, self.installed.version);
                self.write()?;
                // The version before has run for long when the update begins.
                let uptime_minutes = 999;
                let look = self.look(publishers, uptime_minutes);
                self.memory.trial = Some(trial.compared_with(&look));
                self.before = Some(Rc::clone(&self.installed));
                self.run_trial(publishers)
            }
            Next::Rest => {
                self.kept_bridges.retain(|it| it.version > machine.version);
                Ok(Ending::Quiet)
            }
            Next::AwaitFix(_) => Ok(Ending::Quiet),
            Next::Stop(why) => Ok(Ending::Told(why.remedy())),
            Next::Fetch => {
                let refusal = verified.expect_err("only a refused offer is missing");
                Ok(Ending::Told(StuckUpdateError::Refused(refusal).remedy()))
            }
        }
    }

    fn keep_bridge(&mut self, release: &Release) -> Result<(), Interruption> {
        self.write()?;
        self.kept_bridges.retain(|it| it.version != release.version);
        self.kept_bridges.push(release.clone());
        Ok(())
    }

    fn follow(&mut self, moved: &Move, publishers: &Publishers) -> Result<Ending, Interruption> {
        self.write()?;
        self.memory.retire(moved);

        self.write()?;
        self.judge_move(&moved.to, publishers).map_err(|why| Interruption::Wrong(why.into()))?;
        self.left.push(std::mem::replace(&mut self.trust.present, moved.to.clone()));

        self.note_settings().map(|()| Ending::Progress)
    }

    fn note_settings(&mut self) -> Result<(), Interruption> {
        if self.noted != self.trust.present {
            self.write()?;
            self.memory.start_over_with(&self.trust.present);
            self.noted = self.trust.present.clone();
        }
        Ok(())
    }

    /// This goes by the publishers' history alone.
    fn judge_move(&self, to: &PublisherSet, publishers: &Publishers) -> Result<(), &'static str> {
        let mut bridges = publishers.history.iter().filter_map(|it| it.offer.moved.as_ref());
        if !bridges.any(|it| it.from == self.trust.present && it.to == *to) {
            return Err("the board trusts keys that its publishers have not signed for");
        }
        if self.left.contains(to) {
            return Err("the board returns to retired keys");
        }
        if self.trust.is_pinned {
            return Err("a pinned board moves");
        }
        Ok(())
    }

    fn run_trial(&mut self, publishers: &Publishers) -> Result<Ending, Interruption> {
        let mut trial = self.memory.trial.clone().expect("a trial has begun");
        let mut minutes = 0;
        let result = loop {
            if let Step::Install | Step::GoBack = trial.step {
                let version =
                    if trial.step == Step::Install { trial.version } else { trial.before };
                let build = publishers.build_of(version);
                if trial.step == Step::GoBack && self.has_node && build.is_down(publishers.today) {
                    return Err(Interruption::Wrong("a crashing version is put back".to_owned()));
                }

                self.write()?;
                self.install(Rc::clone(build));
                trial.mark_installed();
                self.write()?;
                self.memory.trial = Some(trial.clone());
            }

            minutes += 1;
            let look = self.look(publishers, minutes);
            let result =
                trial.result_without_checks().or_else(|| trial.record_check(&look, MINUTE_MS));
            if let Some(result) = result {
                break result;
            }
        };

        self.write()?;
        if self.installed.version == trial.before {
            self.before = None;
        }
        // The board goes on in the same way after a failure.
        let _ = ending::end_trial(&mut self.memory, result);
        Ok(Ending::Progress)
    }

    fn install(&mut self, build: Rc<Build>) {
        self.trust.packaged = Some(build.packaged.clone());
        self.installed = build;
    }

    fn look(&self, publishers: &Publishers, minutes: u64) -> Look {
        thread_local! {
            static HEALTHY: NodeReport = NodeReport::read(&json!({"health": "healthy"})).unwrap();
        }

        let uptime_ms = minutes * MINUTE_MS;
        if self.installed.is_down(publishers.today) {
            return Look::Down;
        }
        if !self.has_node {
            return Look::SetupPage { uptime_ms };
        }
        let version = Some(self.installed.version);
        Look::Running(NodeReport {
            version,
            uptime_ms: Some(uptime_ms),
            ..HEALTHY.with(Clone::clone)
        })
    }

    /// Fails if the power goes before the next write.
    fn write(&mut self) -> Result<(), Interruption> {
        self.writes_left = self.writes_left.checked_sub(1).ok_or(Interruption::PowerCut)?;
        Ok(())
    }
}

impl Build {
    fn is_down(&self, today: u64) -> bool {
        match self.quality {
            Quality::Good => false,
            Quality::FailsTrial => true,
            Quality::CrashesLater => today > self.day,
        }
    }
}
