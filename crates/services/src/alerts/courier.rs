//! Sends the messages that the queue has released, each on a thread of its own.

use hypernode_cli_support::text::output::print_stderr;
use hypernode_core::types::text::plain;
use hypernode_node::host::worker;
use smol::channel::{self, Receiver};

use super::delivery::SendResult;
use super::message::Envelope;
use super::queue::{Attempt, QUEUED_MAX};
use super::sender::Sender;

/// The attempts that are under way.
pub(crate) struct Courier {
    pub sender: Sender,
    report_end: channel::Sender<Attempt>,
    ended: Receiver<Attempt>,
}

impl Courier {
    pub(crate) fn new(sender: Sender) -> Courier {
        let (report_end, ended) = channel::bounded(QUEUED_MAX);
        Courier { sender, report_end, ended }
    }

    pub(crate) fn start(&self, envelope: Envelope) {
        let sender = self.sender.clone();
        let report_end = self.report_end.clone();
        worker::detach(move || {
            let result = sender.send(&envelope);
            log_attempt(&envelope, &result);
            // Sending fails only when the service has ended.
            let _ = report_end.send_blocking((envelope, result));
        });
    }

    /// Waits until an attempt has ended.
    pub(crate) async fn next_attempt(&self) -> Attempt {
        self.ended.recv().await.expect("the courier holds its own sender")
    }
}

fn log_attempt(envelope: &Envelope, result: &SendResult) {
    let subject = plain(&envelope.subject);
    let member = envelope.recipient.as_deref().map(plain);

    match (result, member) {
        (Ok(()), Some(member)) => {
            print_stderr(format_args!("told the owner of {member}: {subject}"))
        }
        (Ok(()), None) => print_stderr(format_args!("told the owner of this node: {subject}")),
        (Err(error), _) if error.needs_contact && envelope.contact.is_none() => {}
        (Err(error), member) => {
            let whom = member.map(|name| format!("to the owner of {name}: ")).unwrap_or_default();
            print_stderr(format_args!(
                "{subject:?} could not be sent: {whom}{}",
                plain(&error.why)
            ));
        }
    }
}
