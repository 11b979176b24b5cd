//! Has a record written exactly once, and waits for its seal, also while the node restarts.

use std::time::Duration;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::api::{self, ApiClient};
use hypernode_cli_support::text::output::print_stderr;
use hypernode_core::report::reasons;
use hypernode_core::search::record::{NewRecord, RecordDocument};
use hypernode_node::api_types::StatusDocument;
use hypernode_node::host::clock::{SystemClock, sleep};
use hypernode_node::http::api::QUOTA_WAIT_MS_MAX;

/// The longest time between two polls of the node.
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(500);
/// A record is normally sealed within this time. What the node's health says before then is no
/// reason to worry the writer.
const USUAL_SEAL_WAIT: Duration = Duration::from_secs(3);
/// How long a write is retried when the node may have accepted it without answering.
const RETRY_UNANSWERED_FOR_MS: u64 = 30_000;
/// How long `write --wait` waits for a node that cannot write yet, as just after its start.
const READY_WAIT_MS: u64 = 30_000;
/// How long we wait for a node that has accepted the record and is gone. An update takes less.
const NODE_RESTART_WAIT_MS: u64 = 5 * 60_000;

/// A record to write, and the idempotency key that makes retries safe.
pub(crate) struct RecordSubmission<'a> {
    pub api: &'a ApiClient,
    pub new: &'a NewRecord,
    pub key: &'a str,
}

impl RecordSubmission<'_> {
    /// Returns when the record is on the node's disk.
    pub(crate) fn submit(&self) -> Result<RecordDocument, CommandError> {
        let clock = SystemClock::start();
        let mut answer = self.post();
        if !answer.as_ref().is_err_and(|failure| failure.has_code("unreachable")) {
            return answer;
        }

        while answer.as_ref().is_err_and(|failure| self.should_retry(failure, clock.now().mono.0)) {
            sleep(POLL_INTERVAL_MAX);
            answer = self.post();
        }

        match answer {
            Err(failure) if is_temporary(&failure) => Err(failure.action(
                "it may have accepted the text: look at `hypernode read` before you write it again",
            )),
            answer => answer,
        }
    }

    fn should_retry(&self, failure: &CommandError, waited_ms: u64) -> bool {
        match waited_ms {
            ..RETRY_UNANSWERED_FOR_MS => is_temporary(failure),
            // A node that answers other requests lets this one wait for the quota.
            RETRY_UNANSWERED_FOR_MS..QUOTA_WAIT_MS_MAX => {
                failure.has_code("unreachable")
                    && self.api.fetch_json::<StatusDocument>("/v1/status").is_ok()
            }
            _ => false,
        }
    }

    /// Like [`RecordSubmission::submit`], but gives a node that is starting or catching up a moment.
    pub(crate) fn submit_when_ready(&self) -> Result<RecordDocument, CommandError> {
        let clock = SystemClock::start();
        let mut said_why = false;
        loop {
            match self.submit() {
                Err(failure)
                    if failure.has_code("not_ready") && clock.now().mono.0 < READY_WAIT_MS =>
                {
                    if !said_why {
                        said_why = true;
                        print_stderr(format_args!("{}; waiting for the node", failure.message()));
                    }
                    sleep(POLL_INTERVAL_MAX);
                }
                answer => return answer,
            }
        }
    }

    /// Waits until a seal covers the record. If that takes long, prints the reason once.
    pub(crate) fn wait_for_seal(
        &self,
        mut record: RecordDocument,
    ) -> Result<RecordDocument, CommandError> {
        let clock = SystemClock::start();
        let mut last_answer_ms = 0;
        let mut has_reported_delay = false;
        let mut has_reported_outage = false;

        while !record.sealed {
            let accepted = format!("record {} is accepted, and not sealed yet", record.number);

            // A quick seal comes within milliseconds, so the pauses begin short and then grow.
            let waited = Duration::from_millis(clock.now().mono.0);
            sleep((waited / 8).clamp(POLL_INTERVAL_MAX / 100, POLL_INTERVAL_MAX));

            match self.poll(record.number) {
                Ok((found, why_no_seal)) => {
                    record = found;
                    last_answer_ms = clock.now().mono.0;

                    let is_overdue = !record.sealed && waited >= USUAL_SEAL_WAIT;
                    if is_overdue
                        && !has_reported_delay
                        && let Some(why) = why_no_seal
                    {
                        has_reported_delay = true;
                        print_stderr(format_args!(
                            "{accepted}: {why}. Ctrl-C ends the waiting, and the node keeps the record"
                        ));
                    }
                }
                // The node may be restarting. It has the record on its disk, so we go on waiting.
                Err(failure)
                    if is_temporary(&failure)
                        && clock.now().mono.0 < last_answer_ms + NODE_RESTART_WAIT_MS =>
                {
                    if !has_reported_outage {
                        has_reported_outage = true;
                        print_stderr(format_args!(
                            "{accepted}: {}; waiting for the node",
                            failure.message()
                        ));
                    }
                }
                Err(failure) => {
                    let action = format!(
                        "do not write it anew: the same text with `hypernode write --number {}` goes on waiting",
                        record.number
                    );

                    let failure = failure.after(&accepted);
                    return Err(if is_temporary(&failure) {
                        failure.action(action)
                    } else {
                        failure
                    });
                }
            }
        }
        Ok(record)
    }

    /// The record as it is now, and why no seal can come.
    fn poll(&self, number: u64) -> Result<(RecordDocument, Option<String>), CommandError> {
        let StatusDocument { verdict, .. } = self.api.fetch_json("/v1/status")?;
        let record = match self.api.fetch_json::<RecordDocument>(&format!("/v1/records/{number}")) {
            Ok(record) if check_written(&record, self.new).is_ok() => record,
            Err(failure) if !failure.has_code("not_found") => return Err(failure),
            // The node has a new database, or has given the record another number.
            Ok(_) | Err(_) => self.post()?,
        };
        let dropped = verdict.reasons.iter().find(|reason| reason.code == "dropped");
        if record.height.is_none()
            && let Some(reason) = dropped
        {
            return Err(CommandError::new(Exit::Failed, "not_a_member", reason.text.as_str()));
        }
        Ok((record, reasons::why_no_seal(&verdict).map(str::to_owned)))
    }

    fn post(&self) -> Result<RecordDocument, CommandError> {
        let answer = self.api.post_idempotent("/v1/records", Some(self.key), self.new)?;
        let record: RecordDocument = api::parse(&answer)?;
        check_written(&record, self.new).map(|()| record)
    }
}

/// Whether the same request may succeed when it is retried.
fn is_temporary(failure: &CommandError) -> bool {
    matches!(failure.exit(), Exit::Unreachable | Exit::Storage)
        || failure.has_code("not_ready")
        || failure.has_code("fetching_records")
}

/// Fails if `written` differs from the record that was to be written. That happens when somebody
/// asks for a number that is taken.
fn check_written(written: &RecordDocument, wanted: &NewRecord) -> Result<(), CommandError> {
    if written.topic == wanted.topic && written.content == wanted.content {
        return Ok(());
    }
    let message = format!("record {} of this node has another text", written.number);
    let action = "without --number a new one is written";
    Err(CommandError::new(Exit::Failed, "number_taken", message).action(action))
}
