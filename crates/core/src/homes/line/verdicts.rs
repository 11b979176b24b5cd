//! The verdicts that a node keeps: its own, and those that its friends have reported.
//!
//! The verdicts correct the result of the logs in this order:
//!
//! 1. An undecided member was present if the other one admits `line_down` or `power_off`.
//! 2. A member that was alone was present during its `moved`, and for five minutes after its
//!    `power_off`, while its router starts. A `moved` of more than five minutes counts only if this
//!    node was alone or out too.
//! 3. An `off` without a witness begins when the member's verdict does.
//! 4. A member was cut off during its `line_down`.
//! 5. Where nothing else is known, a member was out while it was `unreachable`, unless its own
//!    verdicts explain at least half of that time.
//!
//! A verdict can harm only its sender's figure. A liar can use `moved` to excuse times in which it
//! admits to have been alone.

use serde::{Deserialize, Serialize};

use crate::homes::outages::{History, OUTAGE_RETENTION_MS, Outage, OutageCause};
use crate::types::address::Address;
use crate::types::clock::Timestamp;
use crate::types::key::PublicKey;
use VerdictKind::{LineDown, Moved, PowerOff, Stopped, Unreachable};

/// The most verdicts of one member about itself.
pub(super) const OWN_VERDICTS_MAX: usize = 200;
/// The most other members about which verdicts are kept, as for the logs of the core.
pub(super) const MEMBERS_MAX: usize = 32;
/// A router takes up to this long to come back after a power cut. That is no outage of the line.
pub(super) const ROUTER_BOOT_MS: u64 = 5 * 60_000;
/// A shorter break of the line is no outage. Many routers have one each night for a new address.
pub const DEAD_LINE_MS_MIN: u64 = 60_000;
const UNREACHABLE_PER_MEMBER_MAX: usize = 50;
/// A member that reached nobody for longer while we reached others was out, whatever its line did.
const MOVE_MS_MAX: u64 = 5 * 60_000;

/// What was the matter with a home. Frames hold the position of a case.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum VerdictKind {
    PowerOff,
    LineDown,
    /// The program did not run although there was power: a stop, a reboot, an update or a crash.
    Stopped,
    /// Our line worked, and the member did not answer.
    Unreachable,
    /// The member's line worked, and it reached nobody, as after a change of address.
    Moved,
    #[serde(other)]
    Unknown,
}

/// What was the matter with a home, and when.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LineVerdict {
    pub kind: VerdictKind,
    pub from: Timestamp,
    /// `None` while it lasts.
    pub to: Option<Timestamp>,
}

/// All verdicts, as they are stored. In each list at most one of a kind is ongoing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Verdicts {
    own: Vec<LineVerdict>,
    others: Vec<MemberVerdicts>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct MemberVerdicts {
    key: PublicKey,
    /// What the member says about itself. All of these have ended.
    reported: Vec<LineVerdict>,
    /// When we found it unreachable.
    unreachable: Vec<LineVerdict>,
}

impl LineVerdict {
    pub fn duration_ms(&self, now: Timestamp) -> u64 {
        self.to.unwrap_or(now).since(self.from)
    }

    /// The time in which this keeps a home from being reached.
    pub(crate) fn with_router_boot(&self) -> LineVerdict {
        let boot_ms = if self.kind == PowerOff { ROUTER_BOOT_MS } else { 0 };
        LineVerdict { to: self.to.map(|to| to.plus(boot_ms)), ..*self }
    }

    pub(crate) fn overlap_ms(&self, from: Timestamp, to: Option<Timestamp>) -> u64 {
        let end = [self.to, to].into_iter().flatten().min().unwrap_or(Timestamp(u64::MAX));
        end.since(self.from.max(from))
    }
}

impl Verdicts {
    pub fn own(&self) -> &[LineVerdict] {
        &self.own
    }

    /// The other members about which there are verdicts.
    pub fn members(&self) -> impl Iterator<Item = &PublicKey> {
        self.others.iter().map(|it| &it.key)
    }

    /// The members that are unreachable now.
    pub fn unreachable(&self) -> impl Iterator<Item = &PublicKey> {
        let is_ongoing = |it: &&MemberVerdicts| it.unreachable.iter().any(|it| it.to.is_none());
        self.others.iter().filter(is_ongoing).map(|it| &it.key)
    }

    /// Compares our verdicts about a member with its own. Where it has explained most of a time in
    /// which it was unreachable, its explanation replaces ours.
    pub fn compare(&self, member: &PublicKey) -> Vec<LineVerdict> {
        let Some(MemberVerdicts { reported, unreachable, .. }) = self.find(member) else {
            return Vec::new();
        };
        let mut all: Vec<LineVerdict> =
            reported.iter().filter(|it| it.kind != Moved).copied().collect();
        for ours in unreachable {
            let theirs = || reported.iter().filter(|it| it.overlap_ms(ours.from, ours.to) > 0);
            let explained_ms = theirs()
                .map(|it| it.with_router_boot().overlap_ms(ours.from, ours.to))
                .fold(0, u64::saturating_add);
            if ours.to.is_none_or(|to| explained_ms < to.since(ours.from) / 2) {
                all.push(*ours);
            } else if theirs().all(|it| it.kind == Moved) {
                all.push(LineVerdict { kind: Moved, ..*ours });
            }
        }
        all
    }

    /// The verdict that covers most of an outage. `member` is `None` for ourselves.
    pub fn explain(&self, member: Option<&PublicKey>, it: &Outage) -> Option<VerdictKind> {
        let fits = |verdict: &&LineVerdict| match it.cause {
            OutageCause::Off => matches!(verdict.kind, PowerOff | Stopped),
            OutageCause::Stopped => verdict.kind == Stopped,
            OutageCause::CutOff => verdict.kind == LineDown,
            _ => verdict.kind == Unreachable,
        };
        let ours = member.and_then(|it| self.find(it)).into_iter().flat_map(|it| &it.unreachable);
        let overlap_ms = |verdict: &&LineVerdict| verdict.overlap_ms(it.from, it.to);
        let best = self.said_by(member).iter().chain(ours).filter(fits).max_by_key(overlap_ms);
        best.filter(|it| overlap_ms(it) > 0).map(|it| it.kind)
    }

    /// Where the logs cannot tell which of two members was out, takes the word of the other one.
    /// `said_at` gives the verdicts of a member about itself.
    pub fn blame_other_side<'a>(
        history: &mut History,
        said_at: &dyn Fn(&Address) -> &'a [LineVerdict],
    ) {
        for open in history.unattributed_outages() {
            let is_cause = |it: &&LineVerdict| {
                matches!(it.kind, LineDown | PowerOff) && it.overlap_ms(open.from, open.to) > 0
            };
            for cause in said_at(&open.other).iter().filter(is_cause) {
                history.excuse_isolation(cause.from, cause.to);
            }
        }
    }

    /// Corrects what the logs of the core say about a member, which is `None` for ourselves.
    pub fn correct(&self, history: &mut History, member: Option<&PublicKey>) {
        let said = self.said_by(member);
        for it in said {
            let is_credible = || {
                it.duration_ms(it.from) <= MOVE_MS_MAX
                    || self.own.iter().any(|own| own.overlap_ms(it.from, it.to) > MOVE_MS_MAX / 2)
            };
            if it.kind == LineDown || it.kind == Moved && is_credible() {
                history.excuse_isolation(it.from, it.to);
            } else if let (PowerOff, Some(booted)) = (it.kind, it.to) {
                history.excuse_isolation(booted, Some(booted.plus(ROUTER_BOOT_MS)));
            }
        }
        for it in said.iter().filter(|it| matches!(it.kind, PowerOff | Stopped)) {
            history.date_downtime(it.from, it.to);
        }
        for it in said.iter().filter(|it| it.kind == LineDown) {
            history.add_dead_line(it.from, it.to);
        }
        let compared = member.map(|it| self.compare(it)).unwrap_or_default();
        for it in compared.iter().filter(|it| it.kind == Unreachable) {
            history.add_unreachable(it.from, it.to);
        }
    }

    /// The verdicts of a member about itself. `member` is `None` for ourselves.
    pub fn said_by(&self, member: Option<&PublicKey>) -> &[LineVerdict] {
        member.map_or(&self.own, |key| self.find(key).map_or(&[], |it| &it.reported))
    }

    pub(super) fn ongoing(&self, kind: VerdictKind) -> Option<&LineVerdict> {
        self.own.iter().find(|it| it.kind == kind && it.to.is_none())
    }

    pub(super) fn finished(&self) -> impl Iterator<Item = &LineVerdict> {
        self.own.iter().filter(|it| it.to.is_some())
    }

    /// When the newest of our own verdicts has ended.
    pub(super) fn last_end(&self) -> Timestamp {
        self.own.iter().filter_map(|it| it.to).max().unwrap_or_default()
    }

    /// Adds a verdict about ourselves. In a full list the commonest kind loses its oldest, so that
    /// a program that keeps crashing does not push out the power cuts.
    pub(super) fn add(&mut self, verdict: LineVerdict) {
        // If the mark could not be written, the next run finds the same downtime again.
        self.own.retain(|it| (it.kind, it.from) != (verdict.kind, verdict.from));
        if self.own.len() >= OWN_VERDICTS_MAX {
            let count = |kind: &VerdictKind| self.own.iter().filter(|it| it.kind == *kind).count();
            let commonest = [PowerOff, LineDown, Stopped, Moved].into_iter().max_by_key(count);
            let oldest = self.own.iter().position(|it| Some(it.kind) == commonest);
            self.own.remove(oldest.unwrap_or(0));
        }
        self.own.push(verdict);
    }

    pub(super) fn begin(&mut self, kind: VerdictKind, from: Timestamp) {
        if self.ongoing(kind).is_none() {
            self.add(LineVerdict { kind, from, to: None });
        }
    }

    pub(super) fn end(&mut self, kind: VerdictKind, at: Timestamp) {
        end_ongoing(&mut self.own, kind, at);
    }

    pub(super) fn begin_unreachable(&mut self, member: PublicKey, from: Timestamp) {
        let Some(MemberVerdicts { unreachable, .. }) = self.find_or_add(member) else { return };
        if unreachable.iter().all(|it| it.to.is_some()) {
            unreachable.push(LineVerdict { kind: Unreachable, from, to: None });
            unreachable.drain(..unreachable.len().saturating_sub(UNREACHABLE_PER_MEMBER_MAX));
        }
    }

    pub(super) fn end_unreachable(&mut self, member: &PublicKey, at: Timestamp) {
        if let Some(it) = self.others.iter_mut().find(|it| it.key == *member) {
            end_ongoing(&mut it.unreachable, Unreachable, at);
        }
    }

    pub(super) fn set_reported(&mut self, member: PublicKey, mut verdicts: Vec<LineVerdict>) {
        verdicts.retain(|it| it.kind != Unreachable && it.to >= Some(it.from));
        verdicts.truncate(OWN_VERDICTS_MAX);
        if let Some(it) = (!verdicts.is_empty()).then(|| self.find_or_add(member)).flatten() {
            it.reported = verdicts;
        }
    }

    /// Forgets what had ended 90 days before our newest verdict. So age alone causes no write, and
    /// a clock that jumps ahead deletes nothing by itself.
    pub(super) fn prune(&mut self, now: Timestamp) {
        let newest = self.own.last().map_or(Timestamp(0), |it| it.from.min(now));
        let is_kept =
            |it: &LineVerdict| it.to.is_none_or(|to| newest.since(to) <= OUTAGE_RETENTION_MS);
        self.own.retain(is_kept);
        self.others.retain(|it| it.reported.iter().chain(&it.unreachable).any(is_kept));
    }

    fn find(&self, member: &PublicKey) -> Option<&MemberVerdicts> {
        self.others.iter().find(|it| it.key == *member)
    }

    /// In a full list, the oldest member that is not unreachable makes room.
    fn find_or_add(&mut self, key: PublicKey) -> Option<&mut MemberVerdicts> {
        if self.find(&key).is_none() {
            if self.others.len() >= MEMBERS_MAX {
                let is_back = |it: &MemberVerdicts| it.unreachable.iter().all(|it| it.to.is_some());
                self.others.remove(self.others.iter().position(is_back)?);
            }
            self.others.push(MemberVerdicts { key, reported: Vec::new(), unreachable: Vec::new() });
        }
        self.others.iter_mut().find(|it| it.key == key)
    }
}

fn end_ongoing(verdicts: &mut [LineVerdict], kind: VerdictKind, at: Timestamp) {
    for it in verdicts.iter_mut().filter(|it| it.kind == kind && it.to.is_none()) {
        it.to = Some(at.max(it.from));
        if kind == LineDown && it.duration_ms(at) < DEAD_LINE_MS_MIN {
            it.kind = Moved;
        }
    }
}
