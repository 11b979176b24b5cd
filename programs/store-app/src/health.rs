//! Judges the key spaces beside the node by their reports over time.
//!
//! Only the node's own store makes the node degraded, and only by being down. Every other problem
//! is a warning that leaves the node healthy. The reason is that the updater takes a release back
//! if the node is not healthy with it. But no release is to blame for a full store, for members
//! that hold no snapshot, or for a program that is installed separately.

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;

use hypernode_core::report::ages::is_following;
use hypernode_core::report::health::{Health, Reason};
use hypernode_core::report::signing::why_unsigned;
use hypernode_core::types::clock::{Monotonic, Now, words};
use hypernode_core::types::text::plain;
use hypernode_node::api_types::TaskReport;
use hypernode_node::engine::Engine;
use hypernode_node::host::tasks::JobSupervisor;
use hypernode_runner::{Phase, Report};

/// The topic of the key space that the node runs itself.
const BUILT_IN_STORE_TOPIC: &str = "kv1:default";
/// The reason that a key space reports when its program shuts down cleanly.
const CLEAN_SHUTDOWN_REASON: &str = "it was closed";
/// A program counts as stopped after this time without a report. It normally reports every five
/// seconds.
pub(crate) const REPORT_TIMEOUT_MS: u64 = 15_000;
/// A program that has failed gets this long to start again. The first start of the store may take
/// longer on a slow card.
const RESTART_GRACE_MS: u64 = 10_000;
const FIRST_START_GRACE_MS: u64 = 60_000;
/// A program counts as crash-looping after this many crashes, each within `CRASH_LOOP_GAP_MS` of
/// the one before.
const CRASH_LOOP_THRESHOLD: usize = 3;
const CRASH_LOOP_GAP_MS: u64 = 180_000;
/// A starting key space is stuck if neither its height nor its reason changes for this long.
const NO_PROGRESS_TIMEOUT_MS: u64 = 120_000;
/// A starting key space is stuck if its height stays the same for this long.
const HEIGHT_STUCK_MS: u64 = 1_800_000;
/// The store takes no more puts at this size. The EVM's state has the same limit, and its report
/// also counts its history.
const KEY_SPACE_BYTES_MAX: u64 = 256 << 20;
const EVM_HISTORY_BYTES: u64 = 128 << 20;
/// The most characters of a program's reason that are shown.
const REASON_CHARS_MAX: usize = 300;
/// The most key spaces whose reports are kept. Beyond that, the oldest report is evicted.
const TRACKED_KEY_SPACES_MAX: usize = 64;
/// This link exists if the owner has enabled the EVM's service.
const EVM_SERVICE_LINK: &str = "/etc/systemd/system/multi-user.target.wants/hypernode-evm.service";
/// How long after the node's start the EVM's service may take to send its first report.
const EVM_START_GRACE_MS: u64 = 180_000;

/// What the programs beside the node have reported about their key spaces.
#[derive(Default)]
pub(crate) struct KeySpaces {
    /// The last report of each key space by its topic, and when it came.
    pub reports: BTreeMap<String, (Report, Monotonic)>,
    /// Invariant: each entry has a report, or is for the node's own store.
    histories: BTreeMap<String, KeySpaceHistory>,
}

/// The state of the node that matters for judging its key spaces.
struct NodeCondition {
    now: Monotonic,
    /// The task that runs the node's own store, once that is needed.
    store: Option<TaskReport>,
    /// Whether key spaces can be expected to run. False before rules 2, and while the node itself
    /// cannot write or lacks seals.
    can_run_key_spaces: bool,
}

#[derive(Default)]
struct KeySpaceHistory {
    last: Option<Report>,
    /// Since when the reports have had the same height and reason.
    unchanged_since: Monotonic,
    same_height_since: Monotonic,
    down_since: Option<Monotonic>,
    /// The times of the latest crashes in a row, at most `CRASH_LOOP_THRESHOLD`.
    crashes: VecDeque<Monotonic>,
    /// How often the node had restarted its store at the last check.
    restarts: u64,
}

impl KeySpaces {
    /// Keeps a program's report.
    pub(crate) fn insert(&mut self, report: Report, now: Monotonic) {
        self.reports.insert(report.topic.clone(), (report, now));
        if self.reports.len() > TRACKED_KEY_SPACES_MAX {
            let oldest =
                self.reports.iter().min_by_key(|(_, (_, at))| *at).map(|(topic, _)| topic.clone());
            self.reports.remove(&oldest.expect("there are reports"));
        }
    }

    /// Adds the current reports to the history, and returns what is wrong with the key spaces.
    pub(crate) fn find_problems(
        &mut self,
        engine: &Engine,
        tasks: &JobSupervisor,
        now: Now,
    ) -> Vec<Reason> {
        let can_run_key_spaces = !self.reports.is_empty()
            && engine.node().is_ok_and(|node| {
                let status = node.status(now);
                let signs = status.masternode && why_unsigned(&status).is_none();
                node.sealed_state().rule_set().has_rules_2() && signs && is_following(&status)
            });
        let store = tasks.reports().into_iter().find(|task| task.name == "store");
        let mut reasons = self.check(&NodeCondition { now: now.mono, store, can_run_key_spaces });
        let has_evm = self.reports.keys().any(|topic| topic.starts_with("evm1:"));
        if !has_evm && now.mono.0 > EVM_START_GRACE_MS && Path::new(EVM_SERVICE_LINK).exists() {
            let text = "the EVM's service is enabled, but runs no key space; \
                        see `journalctl -u hypernode-evm`";
            reasons.push(Reason::new("space_down", text.to_owned()));
        }
        reasons
    }

    fn check(&mut self, node: &NodeCondition) -> Vec<Reason> {
        let KeySpaces { reports, histories } = self;
        let own = node.store.as_ref().map(|_| BUILT_IN_STORE_TOPIC);
        histories.retain(|topic, _| reports.contains_key(topic) || own == Some(topic));
        let others = reports.keys().map(String::as_str).filter(|topic| own != Some(topic));
        let mut reasons = Vec::new();
        for topic in own.into_iter().chain(others) {
            let task = if topic == BUILT_IN_STORE_TOPIC { node.store.as_ref() } else { None };
            let history = histories.entry(topic.to_owned()).or_default();
            let latest = reports.get(topic);
            history.record_report(latest.map(|(report, _)| report), task, node);
            let is_silent = latest
                .is_none_or(|(_, reported_at)| node.now.since(*reported_at) > REPORT_TIMEOUT_MS);
            let outage = history.describe_outage(topic, is_silent, task, node.now);
            if let Some(outage) = outage {
                reasons.push(down_reason(topic, &outage, task.is_some()));
            } else if let Some((report, _)) = latest
                && !is_silent
                && report.phase != Phase::Stopped
            {
                let problems = [
                    history.check_stuck(report, node.now),
                    check_state_roots(report),
                    check_size(report),
                ];
                reasons.extend(problems.into_iter().flatten());
            }
        }
        reasons
    }
}

impl KeySpaceHistory {
    fn record_report(
        &mut self,
        report: Option<&Report>,
        task: Option<&TaskReport>,
        node: &NodeCondition,
    ) {
        let now = node.now;
        let last = std::mem::replace(&mut self.last, report.cloned());
        let pair = last.as_ref().zip(report);
        let has_crashed = match task {
            Some(task) => {
                let has_restarted = task.restarts > self.restarts;
                self.restarts = task.restarts;
                has_restarted
            }
            // Only a new process starts without a reason.
            None => pair.is_some_and(|(last, new)| {
                let is_new = new.phase == Phase::Starting && new.reason.is_none();
                is_new && last.phase != Phase::Starting && !is_clean_shutdown(last)
            }),
        };

        if self.crashes.back().is_some_and(|crash| now.since(*crash) > CRASH_LOOP_GAP_MS) {
            self.crashes.clear();
        }
        if has_crashed {
            self.crashes.push_back(now);
        }
        if self.crashes.len() > CRASH_LOOP_THRESHOLD {
            self.crashes.pop_front();
        }

        if let Some((last, new)) = pair
            && node.can_run_key_spaces
            && last.phase == Phase::Starting
            && last.height == new.height
        {
            if last.reason != new.reason {
                self.unchanged_since = now;
            }
        } else {
            self.unchanged_since = now;
            self.same_height_since = now;
        }
    }

    /// Describes the outage if the key space is down, unless it is only restarting or was stopped
    /// on purpose.
    fn describe_outage(
        &mut self,
        topic: &str,
        is_silent: bool,
        task: Option<&TaskReport>,
        now: Monotonic,
    ) -> Option<String> {
        let stopped = self.last.as_ref().filter(|report| report.phase == Phase::Stopped);
        // Our own programs report that they were closed. Others may simply end when they are told
        // to.
        let is_ours = topic.starts_with("kv1:") || topic.starts_with("evm1:");
        let is_stopped_on_purpose = match stopped {
            Some(report) => is_clean_shutdown(report),
            None => is_silent && !is_ours,
        };
        if task.is_none() && is_stopped_on_purpose {
            self.down_since = None;
            return None;
        }

        let is_down = is_silent || stopped.is_some();
        self.down_since = is_down.then(|| self.down_since.unwrap_or(now));
        let has_failed = task.is_none_or(|task| task.restarts > 0 || task.down.is_some());
        let patience_ms =
            if has_failed || self.last.is_some() { RESTART_GRACE_MS } else { FIRST_START_GRACE_MS };
        let has_lasted = self.down_since.is_some_and(|since| now.since(since) >= patience_ms);
        let keeps_crashing = self.crashes.len() == CRASH_LOOP_THRESHOLD;
        if !has_lasted && !keeps_crashing {
            return None;
        }
        Some(match stopped.and_then(shown_reason) {
            Some(reason) => format!("has stopped: {reason}"),
            None if self.last.is_none() => "does not start".to_owned(),
            None if keeps_crashing => "keeps crashing, perhaps for lack of memory".to_owned(),
            None => "is down: its program has crashed or hangs".to_owned(),
        })
    }

    fn check_stuck(&self, report: &Report, now: Monotonic) -> Option<Reason> {
        let same_ms = now.since(self.unchanged_since);
        let same_height_ms = now.since(self.same_height_since);
        let is_stuck = same_ms >= NO_PROGRESS_TIMEOUT_MS || same_height_ms >= HEIGHT_STUCK_MS;
        if report.phase != Phase::Starting || !is_stuck {
            return None;
        }
        let why =
            shown_reason(report).unwrap_or_else(|| format!("it is at block {}", report.height));
        let name = display_name(&report.topic);
        let time = words(same_height_ms);
        let text = format!("{name} has been starting for {time}, and answers nothing: {why}");
        Some(Reason::new("space_stuck", text))
    }
}

fn down_reason(topic: &str, outage: &str, is_own: bool) -> Reason {
    let log = if topic.starts_with("evm1:") {
        "see `journalctl -u hypernode-evm`"
    } else if is_own {
        "see the node's log, and restart the node. If programs/kv1-default/data.mdb in its data \
         directory is damaged, delete that file first"
    } else {
        "see its program's log, and start it again"
    };
    let health = if is_own { Health::Degraded } else { Health::Healthy };
    Reason::new("space_down", format!("{} {outage}; {log}", display_name(topic)))
        .with_health(health)
}

/// Warns if at least half of the compared state roots differ from ours. A minority with a wrong
/// root is warned by its own nodes, and must not be able to alarm all others.
fn check_state_roots(report: &Report) -> Option<Reason> {
    let roots = report.agreement.as_ref()?;
    if roots.other.is_empty() || roots.other.len() < roots.same.len() {
        return None;
    }
    let text = format!(
        "{} has another state at block {} than half of the members that have compared theirs, \
         or more; `hypernode status` says who. Do not trust its answers until that is settled",
        display_name(&report.topic),
        roots.height
    );
    Some(Reason::new("space_differs", text))
}

fn check_size(report: &Report) -> Option<Reason> {
    let is_near = report.bytes >= KEY_SPACE_BYTES_MAX / 10 * 9;
    if !is_near {
        return None;
    }

    let most = KEY_SPACE_BYTES_MAX >> 20;
    let history = EVM_HISTORY_BYTES >> 20;
    let (is_full, advice) = match report.topic.split_once(':')?.0 {
        "kv1" => (
            report.bytes >= KEY_SPACE_BYTES_MAX,
            format!(
                "it takes no puts from {most} MiB on; delete keys, and compact its history, \
                 which `compact_after` in the configuration does by age"
            ),
        ),
        "evm1" => (
            report.bytes >= KEY_SPACE_BYTES_MAX + EVM_HISTORY_BYTES,
            format!(
                "its accounts and contracts cannot grow beyond {most} MiB, and up to {history} MiB \
                 are history; free storage, or begin another chain"
            ),
        ),
        _ => return None,
    };
    let (code, state) =
        if is_full { ("space_full", "is full") } else { ("space_nearly_full", "is nearly full") };
    let name = display_name(&report.topic);
    let mib = report.bytes >> 20;
    Some(Reason::new(code, format!("{name} {state}, with {mib} MiB: {advice}")))
}

/// Names a key space in a message. It avoids the topic's colon, since words with a colon are taken
/// for addresses and hidden from clients without a token.
fn display_name(topic: &str) -> String {
    match topic.split_once(':').unwrap_or((topic, "")) {
        ("kv1", name) => format!("the store's key space {name}"),
        ("evm1", name) => format!("the EVM's key space {name}"),
        (program, name) => format!("the key space {name} of {program}"),
    }
}

fn shown_reason(report: &Report) -> Option<String> {
    Some(plain(report.reason.as_ref()?).chars().take(REASON_CHARS_MAX).collect())
}

fn is_clean_shutdown(report: &Report) -> bool {
    report.phase == Phase::Stopped && report.reason.as_deref() == Some(CLEAN_SHUTDOWN_REASON)
}

#[cfg(test)]
mod tests {
    use hypernode_runner::Agreement;

    use super::*;

    /// A node whose time passes in steps of a second.
    #[derive(Default)]
    struct Scene {
        spaces: KeySpaces,
        now: Monotonic,
        store: Option<TaskReport>,
        has_rules_1: bool,
    }

    impl Scene {
        /// Lets a program report this for some seconds, or nothing. Returns the codes at the end,
        /// with `!` if degraded.
        fn run(&mut self, seconds: u64, report: Option<Report>) -> String {
            let mut found = Vec::new();
            for _ in 0..seconds {
                self.now = self.now.plus(1_000);
                let (now, store) = (self.now, self.store.clone());
                self.spaces.reports.extend(report.clone().map(|it| (it.topic.clone(), (it, now))));
                let can_run_key_spaces = !self.has_rules_1;
                found = self.spaces.check(&NodeCondition { now, store, can_run_key_spaces });
            }
            let mark = |it: &Reason| if it.health == Health::Degraded { "!" } else { "" };
            found.iter().map(|it| format!("{}{}", it.code, mark(it))).collect::<Vec<_>>().join(" ")
        }

        fn with_store(restarts: u64) -> Scene {
            let store = Some(TaskReport { name: "store".to_owned(), restarts, down: None });
            Scene { store, ..Scene::default() }
        }
    }

    fn report_with(topic: &str, phase: Phase, reason: Option<&str>) -> Option<Report> {
        let (topic, reason) = (topic.to_owned(), reason.map(str::to_owned));
        Some(Report { topic, phase, reason, ..Report::default() })
    }

    #[test]
    fn store_that_never_reports_is_down_after_a_slow_start_or_a_failure() {
        let mut scene = Scene::with_store(0);
        assert_eq!([scene.run(59, None), scene.run(3, None)], ["", "space_down!"]);
        assert_eq!(scene.run(1, report_with(BUILT_IN_STORE_TOPIC, Phase::Running, None)), "");
        assert_eq!(Scene::with_store(1).run(11, None), "space_down!");
    }

    #[test]
    fn one_crash_is_no_alarm_and_three_are() {
        let (mut own, mut other) = (Scene::with_store(0), Scene::default());
        let evm = |phase| report_with("evm1:a", phase, None);
        other.run(1, evm(Phase::Running));
        for (restarts, expected) in
            [(1, ["", ""]), (2, ["", ""]), (3, ["space_down!", "space_down"])]
        {
            own.store.as_mut().unwrap().restarts = restarts;
            other.run(10, None);
            other.run(1, evm(Phase::Starting));
            let own = own.run(20, report_with(BUILT_IN_STORE_TOPIC, Phase::Running, None));
            assert_eq!([own, other.run(5, evm(Phase::Running))], expected);
        }
        assert_eq!(other.run(180, evm(Phase::Running)), "");
    }

    #[test]
    fn program_that_was_stopped_on_purpose_is_no_alarm() {
        for (last, expected) in [
            (report_with("kv1:extra", Phase::Stopped, Some(CLEAN_SHUTDOWN_REASON)), ""),
            (report_with("bank1:default", Phase::Running, None), ""),
            (report_with("kv1:extra", Phase::Running, None), "space_down"),
            (report_with("bank1:default", Phase::Stopped, Some("its disk is full")), "space_down"),
        ] {
            let mut scene = Scene::default();
            scene.run(1, last);
            assert_eq!(scene.run(30, None), expected);
        }
    }

    #[test]
    fn long_wait_is_an_alarm_unless_the_node_is_the_cause_or_calls_are_run() {
        let waiting = report_with(BUILT_IN_STORE_TOPIC, Phase::Starting, Some("no snapshot"));
        let mut scene = Scene { has_rules_1: true, ..Scene::with_store(0) };
        assert_eq!(scene.run(300, waiting.clone()), "");
        scene.has_rules_1 = false;
        assert_eq!(scene.run(100, waiting.clone()), "");
        assert_eq!(scene.run(30, waiting.clone()), "space_stuck");
        assert_eq!(scene.run(100, waiting.map(|it| Report { height: 5, ..it })), "");
    }

    #[test]
    fn size_and_other_roots_are_warnings() {
        let judged = |topic, mib: u64, (same, other): (usize, usize)| {
            let [same, other] = [same, other].map(|it| vec![String::new(); it]);
            let agreement = Some(Agreement { height: 1, root: String::new(), same, other });
            let report = report_with(topic, Phase::Running, None);
            Scene::default().run(1, report.map(|it| Report { bytes: mib << 20, agreement, ..it }))
        };
        let by_size = |topic| [200, 240, 256, 384].map(|mib| judged(topic, mib, (1, 0)));
        let (near, full) = ("space_nearly_full", "space_full");
        assert_eq!(by_size("kv1:a"), ["", near, full, full]);
        assert_eq!(by_size("evm1:a"), ["", near, near, full]);
        let by_roots = [(0, 0), (3, 1), (1, 1)].map(|roots| judged("kv1:a", 0, roots));
        assert_eq!(by_roots, ["", "", "space_differs"]);
    }
}
