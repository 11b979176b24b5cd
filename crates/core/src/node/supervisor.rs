//! Keeps a node running on a disk that can fail. The program and the simulator both run their nodes
//! with this, so what the simulator finds out about full disks is true of the program.
//!
//! A node relies on the order of its outputs. For example, it has each signature written to the
//! sign state, the record of what its key has signed, before any peer sees it. If such a write
//! fails, nothing that was to come after it may happen, and the node remembers what its disk does
//! not. So the supervisor drops both, the outputs and the node. A new node is opened from what is
//! on disk, and as long as that does not help, the pauses get longer.
//!
//! The supervisor also decides which batches go through the journal, and when that is flushed
//! (`supervisor/flush_schedule.rs`).
//!
//! Nothing is written or sent here, and no clock is read. Whoever runs a node does that, for each
//! event:
//!
//! 1. Give the event to [`Supervisor::node_mut`], and the outputs that come of it to
//!    [`Supervisor::queue`].
//! 2. Carry out what [`Supervisor::next_output`] returns, one after another until there is nothing
//!    more. If the sign state refuses a signature, call [`Supervisor::refused`]; if any other write
//!    fails, [`Supervisor::failed`].
//! 3. If there is no node any more, close its connections. At [`Supervisor::next_wake`] open a new
//!    one for [`Supervisor::run`].

mod flush_schedule;
mod write_path;

use std::collections::VecDeque;

use super::Node;
use crate::contract::event::Output;
use crate::types::clock::Monotonic;
use flush_schedule::FlushSchedule;

/// The first pause before a failed node is opened again. The pause doubles with each failure, and
/// is reset by a successful write to the database.
const REOPEN_BACKOFF_MIN_MS: u64 = 30_000;
/// The longest pause before a failed node is opened again.
const REOPEN_BACKOFF_MAX_MS: u64 = 300_000;

/// Holds a running node and its pending outputs, or the error that has stopped it.
pub struct Supervisor<E> {
    node: Result<Box<Node>, E>,
    outputs: VecDeque<Output>,
    /// The state of the journal. It is `None` until the database itself holds the switch (§22).
    journal: Option<FlushSchedule>,
    /// Whether the output that was handed out last writes to the database.
    is_persisting: bool,
    reopen_backoff_ms: u64,
    /// When to open a node, if there is none.
    reopen_at: Monotonic,
    signature_refused_at: Option<Monotonic>,
}

impl<E> Supervisor<E> {
    /// Starts to supervise a node that was just opened.
    pub fn new(node: Node) -> Supervisor<E> {
        Supervisor {
            journal: uses_journal(&node).then(FlushSchedule::default),
            node: Ok(Box::new(node)),
            outputs: VecDeque::new(),
            is_persisting: false,
            reopen_backoff_ms: REOPEN_BACKOFF_MIN_MS,
            reopen_at: Monotonic(0),
            signature_refused_at: None,
        }
    }

    /// Replaces the previous node with one that was just opened.
    pub fn run(&mut self, node: Node) {
        self.journal = uses_journal(&node).then(FlushSchedule::default);
        self.node = Ok(Box::new(node));
    }

    /// The running node, or the error that has stopped it.
    pub fn node(&self) -> Result<&Node, &E> {
        self.node.as_deref()
    }

    /// The running node, for handling an event. `None` while it is stopped.
    pub fn node_mut(&mut self) -> Option<&mut Node> {
        self.node.as_deref_mut().ok()
    }

    /// When the node has to get `Wake`, or when a new one is to be opened.
    pub fn next_wake(&self) -> Monotonic {
        let Ok(node) = self.node() else { return self.reopen_at };
        let flush_at = self.journal.as_ref().and_then(FlushSchedule::due);
        flush_at.map_or(node.next_wake(), |at| at.min(node.next_wake()))
    }

    /// Queues the outputs of a step, and adds those of the journal. Call it after every step, also
    /// one without outputs, and only when `next_output` has returned all outputs of the previous
    /// step.
    pub fn queue(&mut self, now: Monotonic, outputs: Vec<Output>) {
        if let Some(journal) = &mut self.journal {
            self.outputs = journal.rewrite(now, outputs).into();
            return;
        }
        self.outputs = outputs.into();
        // The step that adopts the switch still writes it to the database itself.
        self.journal = self.node().is_ok_and(uses_journal).then(FlushSchedule::default);
    }

    /// Whether [`Supervisor::next_output`] has anything to return.
    pub fn has_outputs(&self) -> bool {
        !self.outputs.is_empty()
    }

    /// Returns the next output to carry out. Calling this confirms that the previous output has
    /// succeeded, unless it was reported as failed.
    pub fn next_output(&mut self) -> Option<Output> {
        if self.is_persisting {
            self.reopen_backoff_ms = REOPEN_BACKOFF_MIN_MS;
        }
        let output = self.outputs.pop_front();
        self.is_persisting = matches!(output, Some(Output::Persist(_) | Output::Append(_)));
        output
    }

    /// Drops the node and its pending outputs after a failed write. A new node is to be opened
    /// after a pause.
    pub fn failed(&mut self, now: Monotonic, cause: E) {
        self.stop(cause, now.plus(self.reopen_backoff_ms));
        self.reopen_backoff_ms = (2 * self.reopen_backoff_ms).min(REOPEN_BACKOFF_MAX_MS);
    }

    /// Drops the node after the sign state has refused a signature, because it holds another one
    /// that the node did not know. A new node reads the sign state again, so it is to be opened at
    /// once. If refusals repeat quickly, there is a pause.
    pub fn refused(&mut self, now: Monotonic, cause: E) {
        let previous_refusal = self.signature_refused_at.replace(now);
        if previous_refusal.is_some_and(|at| now.since(at) < REOPEN_BACKOFF_MIN_MS) {
            self.failed(now, cause);
        } else {
            self.stop(cause, now);
        }
    }

    fn stop(&mut self, cause: E, retry_at: Monotonic) {
        self.outputs.clear();
        self.is_persisting = false;
        self.node = Err(cause);
        self.reopen_at = retry_at;
    }
}

fn uses_journal(node: &Node) -> bool {
    node.sealed_state().rule_set().allows_journal()
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use super::*;
    use crate::contract::tables::Batch;
    use crate::fixture::{self, Disk};
    use crate::types::clock::{Now, Timestamp};
    use crate::types::hash::Hash;
    use crate::types::message::PeerMessage;

    fn node() -> Node {
        let setup = fixture::setup(&fixture::network(1, &[]), 1, Hash::default(), &Disk::default());
        let now = Now { wall: Timestamp(0), mono: Monotonic(0), synchronised: true };
        Node::open(setup, now, &Disk::default()).expect("an empty disk is a new node")
    }

    fn outputs() -> Vec<Output> {
        let message = Rc::new(PeerMessage::Ping { nonce: 1 });
        vec![Output::Persist(Batch::default()), Output::Send { peers: Vec::new(), message }]
    }

    #[test]
    fn nothing_after_a_failed_write_happens() {
        type OnFailure = fn(&mut Supervisor<()>, Monotonic, ());
        for report in [Supervisor::failed as OnFailure, Supervisor::refused] {
            let mut supervisor = Supervisor::new(node());
            supervisor.outputs = outputs().into();
            assert!(matches!(supervisor.next_output(), Some(Output::Persist(_))));
            report(&mut supervisor, Monotonic(1), ());
            assert!(supervisor.next_output().is_none(), "the message would be sent");
            assert!(supervisor.node().is_err(), "it remembers what its disk does not");
        }
    }

    #[test]
    fn pause_doubles_until_a_write_succeeds() {
        let mut supervisor = Supervisor::new(node());
        let mut now = Monotonic(0);
        for pause in [30_000, 60_000, 120_000, 240_000, 300_000, 300_000] {
            supervisor.outputs = outputs().into();
            supervisor.next_output();
            supervisor.failed(now, ());
            now = now.plus(pause);
            assert_eq!(supervisor.next_wake(), now);
            supervisor.run(node());
        }
        supervisor.outputs = outputs().into();
        while supervisor.next_output().is_some() {}
        supervisor.failed(now, ());
        assert_eq!(supervisor.next_wake(), now.plus(30_000));
    }

    #[test]
    fn refused_signature_reopens_node_at_once_unless_it_was_refused_before() {
        let mut supervisor = Supervisor::new(node());
        for (now, pause) in [(0, 0), (29_999, 30_000), (60_000, 0)] {
            supervisor.refused(Monotonic(now), ());
            assert_eq!(supervisor.next_wake(), Monotonic(now + pause));
            supervisor.run(node());
        }
    }
}
