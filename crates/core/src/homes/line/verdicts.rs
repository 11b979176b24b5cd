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

impl MemberVerdicts {
    fn is_unreachable_now(&self) -> bool {
        self.unreachable.iter().any(|verdict| verdict.to.is_none())
    }
}

impl Verdicts {
    pub fn own(&self) -> &[LineVerdict] {
        &self.own
    }

    /// The other members about which there are verdicts.
    pub fn members(&self) -> impl Iterator<Item = &PublicKey> {
        self.others.iter().map(|member| &member.key)
    }

    /// The members that are unreachable now.
    pub fn unreachable(&self) -> impl Iterator<Item = &PublicKey> {
        self.others.iter().filter(|member| member.is_unreachable_now()).map(|member| &member.key)
    }

    /// Compares our verdicts about a member with its own. Where it has explained most of a time in
    /// which it was unreachable, its explanation replaces ours.
    pub fn compare(&self, member: &PublicKey) -> Vec<LineVerdict> {
        let Some(MemberVerdicts { reported, unreachable, .. }) = self.find(member) else {
            return Vec::new();
        };
        let mut all: Vec<LineVerdict> =
            reported.iter().filter(|verdict| verdict.kind != Moved).copied().collect();
        for ours in unreachable {
            let mut theirs =
                reported.iter().filter(|verdict| verdict.overlap_ms(ours.from, ours.to) > 0);
            let explained_ms = theirs
                .clone()
                .map(|verdict| verdict.with_router_boot().overlap_ms(ours.from, ours.to))
                .fold(0, u64::saturating_add);
            let is_unexplained = ours.to.is_none_or(|to| explained_ms < to.since(ours.from) / 2);
            if is_unexplained {
                all.push(*ours);
            } else if theirs.all(|verdict| verdict.kind == Moved) {
                all.push(LineVerdict { kind: Moved, ..*ours });
            }
        }
        all
    }

    /// The verdict that covers most of an outage. `member` is `None` for ourselves.
    pub fn explain(&self, member: Option<&PublicKey>, outage: &Outage) -> Option<VerdictKind> {
        let found_by_us =
            member.and_then(|key| self.find(key)).into_iter().flat_map(|other| &other.unreachable);
        let best = self
            .said_by(member)
            .iter()
            .chain(found_by_us)
            .filter(|verdict| can_explain(verdict.kind, outage.cause))
            .max_by_key(|verdict| verdict.overlap_ms(outage.from, outage.to))?;
        (best.overlap_ms(outage.from, outage.to) > 0).then_some(best.kind)
    }

    /// Where the logs cannot tell which of two members was out, takes the word of the other one.
    /// `said_at` gives the verdicts of a member about itself.
    pub fn blame_other_side<'a>(
        history: &mut History,
        said_at: &dyn Fn(&Address) -> &'a [LineVerdict],
    ) {
        for open in history.unattributed_outages() {
            for verdict in said_at(&open.other) {
                if matches!(verdict.kind, LineDown | PowerOff)
                    && verdict.overlap_ms(open.from, open.to) > 0
                {
                    history.excuse_isolation(verdict.from, verdict.to);
                }
            }
        }
    }

    /// Corrects what the logs of the core say about a member, which is `None` for ourselves.
    pub fn correct(&self, history: &mut History, member: Option<&PublicKey>) {
        let said = self.said_by(member);
        for verdict in said {
            if verdict.kind == LineDown || (verdict.kind == Moved && self.is_credible_move(verdict))
            {
                history.excuse_isolation(verdict.from, verdict.to);
            } else if verdict.kind == PowerOff
                && let Some(booted) = verdict.to
            {
                history.excuse_isolation(booted, Some(booted.plus(ROUTER_BOOT_MS)));
            }
        }
        for verdict in said.iter().filter(|verdict| matches!(verdict.kind, PowerOff | Stopped)) {
            history.date_downtime(verdict.from, verdict.to);
        }
        for verdict in said.iter().filter(|verdict| verdict.kind == LineDown) {
            history.add_dead_line(verdict.from, verdict.to);
        }

        let Some(member) = member else { return };
        for verdict in self.compare(member).iter().filter(|verdict| verdict.kind == Unreachable) {
            history.add_unreachable(verdict.from, verdict.to);
        }
    }

    /// Whether a member's `moved` is short, or we had trouble at the same time.
    fn is_credible_move(&self, moved: &LineVerdict) -> bool {
        moved.duration_ms(moved.from) <= MOVE_MS_MAX
            || self.own.iter().any(|own| own.overlap_ms(moved.from, moved.to) > MOVE_MS_MAX / 2)
    }

    /// The verdicts of a member about itself. `member` is `None` for ourselves.
    pub fn said_by(&self, member: Option<&PublicKey>) -> &[LineVerdict] {
        let Some(key) = member else { return &self.own };
        match self.find(key) {
            Some(other) => &other.reported,
            None => &[],
        }
    }

    pub(super) fn ongoing(&self, kind: VerdictKind) -> Option<&LineVerdict> {
        self.own.iter().find(|verdict| verdict.kind == kind && verdict.to.is_none())
    }

    pub(super) fn finished(&self) -> impl Iterator<Item = &LineVerdict> {
        self.own.iter().filter(|verdict| verdict.to.is_some())
    }

    /// When the newest of our own verdicts has ended.
    pub(super) fn last_end(&self) -> Timestamp {
        self.own.iter().filter_map(|verdict| verdict.to).max().unwrap_or_default()
    }

    /// Adds a verdict about ourselves. If the list is full, the oldest verdict of the commonest
    /// kind is dropped, so that a program that keeps crashing does not push out the power cuts.
    pub(super) fn add(&mut self, verdict: LineVerdict) {
        // If the mark could not be written, the next run finds the same downtime again.
        self.own.retain(|own| (own.kind, own.from) != (verdict.kind, verdict.from));
        if self.own.len() >= OWN_VERDICTS_MAX {
            let commonest = [PowerOff, LineDown, Stopped, Moved]
                .into_iter()
                .max_by_key(|kind| self.own.iter().filter(|own| own.kind == *kind).count());
            let oldest = self.own.iter().position(|own| Some(own.kind) == commonest);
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
        if unreachable.iter().all(|verdict| verdict.to.is_some()) {
            unreachable.push(LineVerdict { kind: Unreachable, from, to: None });
            unreachable.drain(..unreachable.len().saturating_sub(UNREACHABLE_PER_MEMBER_MAX));
        }
    }

    pub(super) fn end_unreachable(&mut self, member: &PublicKey, at: Timestamp) {
        if let Some(other) = self.others.iter_mut().find(|other| other.key == *member) {
            end_ongoing(&mut other.unreachable, Unreachable, at);
        }
    }

    pub(super) fn set_reported(&mut self, member: PublicKey, mut verdicts: Vec<LineVerdict>) {
        verdicts.retain(|verdict| verdict.kind != Unreachable && verdict.to >= Some(verdict.from));
        verdicts.truncate(OWN_VERDICTS_MAX);
        if verdicts.is_empty() {
            return;
        }
        if let Some(other) = self.find_or_add(member) {
            other.reported = verdicts;
        }
    }

    /// Forgets what had ended 90 days before our newest verdict. So age alone causes no write, and
    /// a clock that jumps ahead deletes nothing by itself.
    pub(super) fn prune(&mut self, now: Timestamp) {
        let newest = self.own.last().map_or(Timestamp(0), |verdict| verdict.from.min(now));
        self.own.retain(|verdict| is_retained(verdict, newest));
        self.others.retain(|other| {
            let mut verdicts = other.reported.iter().chain(&other.unreachable);
            verdicts.any(|verdict| is_retained(verdict, newest))
        });
    }

    fn find(&self, member: &PublicKey) -> Option<&MemberVerdicts> {
        self.others.iter().find(|other| other.key == *member)
    }

    /// In a full list, the oldest member that is not unreachable makes room.
    fn find_or_add(&mut self, key: PublicKey) -> Option<&mut MemberVerdicts> {
        if self.find(&key).is_none() {
            if self.others.len() >= MEMBERS_MAX {
                let oldest = self.others.iter().position(|other| !other.is_unreachable_now())?;
                self.others.remove(oldest);
            }
            self.others.push(MemberVerdicts { key, reported: Vec::new(), unreachable: Vec::new() });
        }
        self.others.iter_mut().find(|other| other.key == key)
    }
}

/// Whether a verdict of this kind can be the reason for an outage with this cause.
fn can_explain(kind: VerdictKind, cause: OutageCause) -> bool {
    match cause {
        OutageCause::Off => matches!(kind, PowerOff | Stopped),
        OutageCause::Stopped => kind == Stopped,
        OutageCause::CutOff => kind == LineDown,
        _ => kind == Unreachable,
    }
}

/// Whether a verdict still lasts, or has ended no more than 90 days before `newest`.
fn is_retained(verdict: &LineVerdict, newest: Timestamp) -> bool {
    verdict.to.is_none_or(|to| newest.since(to) <= OUTAGE_RETENTION_MS)
}

fn end_ongoing(verdicts: &mut [LineVerdict], kind: VerdictKind, at: Timestamp) {
    let ongoing =
        verdicts.iter_mut().filter(|verdict| verdict.kind == kind && verdict.to.is_none());
    for verdict in ongoing {
        verdict.to = Some(at.max(verdict.from));
        if kind == LineDown && verdict.duration_ms(at) < DEAD_LINE_MS_MIN {
            verdict.kind = Moved;
        }
    }
}
