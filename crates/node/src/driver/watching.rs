//! Reports to the task supervisor the state of those jobs that have no task of their own.

use hypernode_core::contract::discovery::DialError;
use hypernode_core::contract::event::Input;
use hypernode_core::contract::ledger_news::{LedgerError, LedgerNews};

use super::Driver;
use crate::host::tasks::Job;
use crate::telemetry::logging;

impl Driver {
    /// Updates the state of the database, log and recorder jobs. Called on each loop iteration.
    pub(super) fn update_job_states(&self) {
        let engine = self.engine.borrow();
        self.tasks
            .set_failure(Job::Database, engine.node().err().map(|failure| failure.cause.as_str()));
        let lost = logging::is_losing_lines().then_some("nobody reads it, or its disk is full");
        self.tasks.set_failure(Job::Log, lost);
        if let Some(recorder) = engine.recorder() {
            self.tasks.set_failure(Job::Recorder, recorder.stop_reason());
        }
    }

    /// Updates the state of the dialler and ledger jobs from an input, before the core gets it.
    pub(super) fn update_jobs_from_input(&self, input: &Input) {
        if let Input::DialFailed { why: why @ DialError::Busy, .. } = input {
            self.tasks.set_failure(Job::Dialler, Some(&why.to_string()));
        } else if let Input::DialFailed { .. } | Input::Connected { .. } = input {
            self.tasks.set_failure(Job::Dialler, None);
        }

        let Input::Ledger(news) = input else { return };
        match news {
            LedgerNews::Fault(fault) if *fault != LedgerError::Locked => {
                self.tasks.set_failure(Job::Ledger, Some(&fault.to_string()));
            }
            LedgerNews::Blocks { .. } => self.tasks.set_failure(Job::Ledger, None),
            _ => {}
        }
    }

    /// Reads the next part of the PoW ledger and passes it to the core.
    pub(super) fn poll_ledger(&mut self) {
        let engine = self.engine.borrow();
        let Some(poller) = &mut self.ledger_poller else { return };
        // While the database is down there is no core, so skip this poll.
        let Ok(node) = engine.node() else {
            poller.rest();
            return;
        };
        let input = poller.look(node.ledger());
        drop(engine);
        self.handle_input(input);
    }
}
