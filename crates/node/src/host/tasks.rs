//! Supervises what runs beside the core. Each job has one policy, and a row in
//! `docs/internals/failures.md`.
//!
//! A task can only end by returning the cause, so none ends unnoticed. A panic ends the process.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use smol::future::FutureExt;
use smol::{LocalExecutor, Task, Timer};

use super::clock::SystemClock;
use crate::api_types::TaskReport;

/// A supervised part of the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Job {
    Listener,
    Handshakes,
    Dialler,
    Api,
    Page,
    Uplink,
    NeighboursV4,
    NeighboursV6,
    Ledger,
    Log,
    Store,
    Prober,
    Database,
    Recorder,
}

/// What happens when a job fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FailurePolicy {
    /// Restart after a pause that doubles up to `budget` times and then stays the same. We never
    /// give up, since nodes run unattended.
    Restart { pause_ms: u64, budget: u32 },
    /// The core's own supervisor reopens the job. Each recovery counts as a restart.
    Reopen,
    /// The node continues and reports the job as down. A recovery does not count as a restart.
    Continue,
    /// The process exits, and the service manager restarts it.
    End,
}

/// The supervisor of a node's jobs. Clones share their state.
#[derive(Clone, Default)]
pub struct JobSupervisor(Rc<RefCell<BTreeMap<Job, TaskReport>>>);

impl Job {
    /// The job's name in reports, and what happens when it fails.
    fn name_and_policy(self) -> (&'static str, FailurePolicy) {
        let accepting = FailurePolicy::Restart { pause_ms: 100, budget: 4 };
        let slowly = FailurePolicy::Restart { pause_ms: 1_000, budget: 6 };
        match self {
            Job::Listener => ("listener", accepting),
            Job::Handshakes => ("handshakes", FailurePolicy::End),
            Job::Dialler => ("dialler", FailurePolicy::Continue),
            Job::Api => ("api", accepting),
            Job::Page => ("page", accepting),
            Job::Uplink => ("uplink", FailurePolicy::End),
            Job::NeighboursV4 => ("neighbours_ipv4", slowly),
            Job::NeighboursV6 => ("neighbours_ipv6", slowly),
            Job::Ledger => ("ledger", FailurePolicy::Continue),
            Job::Log => ("log", FailurePolicy::Continue),
            Job::Store => ("store", slowly),
            Job::Prober => ("prober", slowly),
            Job::Database => ("database", FailurePolicy::Reopen),
            Job::Recorder => ("recorder", FailurePolicy::Continue),
        }
    }
}

impl JobSupervisor {
    /// Runs a job on an executor, until the task is dropped.
    pub(crate) fn spawn(
        &self,
        executor: &LocalExecutor<'static>,
        job: Job,
        attempt: impl AsyncFnMut() -> String + 'static,
    ) -> Task<()> {
        let tasks = self.clone();
        executor.spawn(async move { tasks.run(job, attempt).await }.boxed_local())
    }

    /// Runs a job as its policy says. An attempt returns why it has ended.
    pub async fn run(&self, job: Job, mut attempt: impl AsyncFnMut() -> String) {
        let (name, policy) = job.name_and_policy();
        let clock = SystemClock::start();
        let mut failures_in_a_row = 0;
        loop {
            self.set_failure(job, None);
            let begun = clock.now().mono;
            let cause = attempt().await;
            self.set_failure(job, Some(&cause));

            let FailurePolicy::Restart { pause_ms, budget } = policy else {
                log::error!("the task {name} has ended: {cause}");
                return;
            };
            if clock.now().mono.since(begun) > pause_ms << budget {
                failures_in_a_row = 0;
            }
            let pause = Duration::from_millis(pause_ms << failures_in_a_row.min(budget));
            if failures_in_a_row <= budget {
                let when =
                    if failures_in_a_row < budget { "in" } else { "from now on quietly, every" };
                log::error!(
                    "the task {name} has failed: {cause}; it starts again {when} {pause:?}"
                );
                failures_in_a_row += 1;
            }
            Timer::after(pause).await;
        }
    }

    /// Marks a job as down with a cause, or as working with `None`. Jobs without a task of their
    /// own call only this.
    pub(crate) fn set_failure(&self, job: Job, down: Option<&str>) {
        let (name, policy) = job.name_and_policy();
        let mut reports = self.0.borrow_mut();
        let report = reports.entry(job).or_insert_with(|| TaskReport {
            name: name.to_owned(),
            restarts: 0,
            down: None,
        });
        if report.down.as_deref() != down {
            if down.is_none() && policy != FailurePolicy::Continue {
                report.restarts += 1;
            }
            report.down = down.map(str::to_owned);
        }
    }

    /// Stops reporting a job that is no longer needed.
    pub(crate) fn forget(&self, job: Job) {
        self.0.borrow_mut().remove(&job);
    }

    /// Describes the failure of a job without which the node must exit, if there is one.
    pub(crate) fn fatal_failure(&self) -> Option<String> {
        let reports = self.0.borrow();
        let (_, report) = reports.iter().find(|(job, report)| {
            let (_, policy) = job.name_and_policy();
            policy == FailurePolicy::End && report.down.is_some()
        })?;
        report.describe()
    }

    /// The status of each job of this node.
    pub fn reports(&self) -> Vec<TaskReport> {
        self.0.borrow().values().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn task_that_the_node_needs_ends_it_and_others_start_again() {
        let (tasks, mut attempts) = (JobSupervisor::default(), 0);
        let (third, has_begun) = smol::channel::bounded(1);
        let fails_twice = async || {
            attempts += 1;
            if attempts > 2 {
                third.close();
                smol::future::pending::<()>().await;
            }
            "no socket".to_owned()
        };
        let begun = async { has_begun.recv().await.unwrap_or_default() };
        smol::block_on(smol::future::or(tasks.run(Job::Listener, fails_twice), begun));
        assert_eq!(tasks.reports()[0].describe().unwrap(), "listener runs; restarts: 2");
        assert_eq!(tasks.fatal_failure(), None);
        smol::block_on(tasks.run(Job::Uplink, async || "a bug".to_owned()));
        assert_eq!(tasks.fatal_failure().unwrap(), "uplink is down: a bug");
    }

    #[test]
    fn each_job_has_a_row_in_the_analysis_and_each_row_a_test() {
        let root = std::path::Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."));
        let read = |path: &str| std::fs::read_to_string(root.join(path)).expect(path);
        let (page, source) = (read("docs/internals/failures.md"), include_str!("tasks.rs"));
        let rows: Vec<Vec<&str>> = page
            .lines()
            .filter(|it| it.starts_with("| ") && !it.starts_with("| part "))
            .map(|it| it.trim_matches(['|', ' ']).split(" | ").collect())
            .collect();
        // The match names each job, so its text is their list.
        let rules = source.lines().filter(|it| it.trim_start().starts_with("Job::"));
        let names: Vec<&str> = rules.filter_map(|it| it.split('"').nth(1)).collect();
        assert!(names.contains(&Job::Recorder.name_and_policy().0));
        for name in names {
            assert!(rows.iter().any(|row| row[0].contains(&format!("`{name}`"))), "no row: {name}");
        }
        for row in rows {
            assert_eq!(row.len(), 7, "{row:?}");
            let (file, test) = row[6].trim_matches('`').split_once(' ').expect(row[0]);
            let is_there =
                ["fn", "def"].iter().any(|it| read(file).contains(&format!("{it} {test}(")));
            assert!(is_there, "{file} has no test {test}");
        }
    }
}
