//! The one queue for all messages. It keeps each owner's messages in order, so that "up again"
//! cannot overtake "down", and sends to different owners at the same time. It also remembers what
//! has failed, to space out retries and for `status`.
//!
//! A message leaves the queue after one attempt, and its [`Source`] offers it again if that has
//! failed. Only the source knows whether it is still true, or whether another board has sent it.

use hypernode_core::monitor::alert_limits::{MONITOR_RETRY_MS, RETRY_MS, SEND_MS_MAX};
use hypernode_core::types::clock::DAY_MS;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::text::plain;
use hypernode_core::types::watch::SendingReport;
use hypernode_monitors::probe::Delivery;
use smol::channel::{self, Receiver};

use super::delivery::SendResult;
use super::message::{Envelope, Source};
use super::sender::Sender;
use crate::base::text::output::print_stderr;
use crate::shell::outbound::providers::shorten;

/// The most messages that wait or are being sent: to our own owner, and again to all others.
pub(crate) const QUEUED_MAX: usize = 32;
/// The most members with undelivered messages that are reported to the node.
const FAILURES_REPORTED_MAX: usize = 64;
/// So much of an error is reported to the node.
const ERROR_BYTES_MAX: usize = 200;
/// Seconds between two checks of what this machine can send.
const SELF_CHECK_INTERVAL_SECONDS: u64 = 60;

/// An attempt to send that has ended.
pub(crate) type Attempt = (Envelope, SendResult);

/// The messages that are on their way. Times are Unix seconds.
pub(crate) struct AlertQueue {
    pub sender: Sender,
    /// Messages in their order of arrival. The first of each recipient is being sent.
    queued: Vec<Envelope>,
    ended: (channel::Sender<Attempt>, Receiver<Attempt>),
    /// At most one for each recipient and source, the newest last. They are not saved, so whoever
    /// has repaired something can restart the command to retry at once.
    failures: Vec<FailedAttempt>,
    /// Why this machine cannot send mail, and why it cannot call webhooks.
    obstacles: [Option<String>; 2],
    next_self_check_at: u64,
}

struct FailedAttempt {
    recipient: Option<String>,
    source: Source,
    why: String,
    at: u64,
    retry_delay_ms: u64,
}

impl AlertQueue {
    pub(crate) fn new(sender: Sender) -> AlertQueue {
        let (queued, failures, obstacles) = Default::default();
        let ended = channel::bounded(QUEUED_MAX);
        AlertQueue { sender, queued, ended, failures, obstacles, next_self_check_at: 0 }
    }

    /// Whether the message may be sent now. Monitors offer theirs only once, and time their own
    /// retries. Other sources ask at each poll, and so need not wait here while their news ages.
    pub(crate) fn accepts(&self, now: u64, new: &Envelope) -> bool {
        let peers =
            self.queued.iter().filter(|it| it.recipient.is_some() == new.recipient.is_some());
        let must_wait = self.first_for(&new.recipient).is_some()
            || self.failures.iter().any(|it| it.concerns(new) && it.is_pausing(now, 0));
        peers.count() < QUEUED_MAX && (matches!(new.source, Source::Monitors(_)) || !must_wait)
    }

    /// Queues a message if it is accepted, and returns whether it was.
    pub(crate) fn offer(&mut self, now: u64, envelope: Envelope) -> bool {
        if !self.accepts(now, &envelope) {
            return false;
        }
        if self.first_for(&envelope.recipient).is_none() {
            self.start(envelope.clone());
        }
        self.queued.push(envelope);
        true
    }

    /// Waits until an attempt has ended. The caller must pass it to [`Self::finish`].
    pub(crate) async fn next_attempt(&self) -> Attempt {
        self.ended.1.recv().await.expect("the queue holds its own sender")
    }

    /// Notes how an attempt has ended. Returns the messages that leave the queue, and their fate.
    pub(crate) fn finish(&mut self, now: u64, attempt: Attempt) -> (Vec<Source>, Delivery) {
        let (envelope, result) = attempt;
        let Envelope { recipient, subject, source, .. } = &envelope;
        let delivery = match result {
            Ok(()) => {
                let (member, subject) =
                    (recipient.as_deref().unwrap_or("this node"), plain(subject));
                print_stderr(format_args!("told the owner of {}: {subject}", plain(member)));
                self.forget_failures(recipient);
                Delivery::Sent
            }
            Err(error) if error.needs_contact && envelope.contact.is_none() => Delivery::NoContact,
            Err(error) => {
                self.record_failure(now, &envelope, error.why);
                Delivery::Failed
            }
        };
        // The messages behind a failed one fail too. If our line is dead they may be false, and
        // must not slip out when it returns.
        let leaves = |it: &Envelope| {
            it.recipient == *recipient && (it.source == *source || delivery != Delivery::Sent)
        };
        let sources = self.queued.iter().filter(|it| leaves(it)).map(|it| it.source).collect();
        self.queued.retain(|it| !leaves(it));
        if let Some(next) = self.first_for(recipient) {
            self.start(next.clone());
        }
        (sources, delivery)
    }

    /// Lets the next message to a recipient be tried at once.
    pub(crate) fn forget_failures(&mut self, recipient: &Option<String>) {
        self.failures.retain(|it| it.recipient != *recipient);
    }

    /// Tells the node what we can send, and what has failed. `contact` is our own owner's.
    pub(crate) fn report(
        &mut self,
        now: u64,
        contact: Option<&Contact>,
        is_outbox_empty: bool,
    ) -> SendingReport {
        if now >= self.next_self_check_at {
            self.obstacles = ["mailto:", "https://"].map(|it| self.sender.why_unable(it));
            self.next_self_check_at = now + SELF_CHECK_INTERVAL_SECONDS;
        }
        self.failures.retain(|it| match it.source {
            Source::Outbox => !is_outbox_empty,
            // The member needs to know for a while, so that it chooses another watcher.
            Source::Notice(..) => it.is_pausing(now, DAY_MS),
            // If no retry has ended by then, the message is no longer needed.
            Source::Monitors(_) => it.is_pausing(now, 2 * SEND_MS_MAX),
        });
        let [mail, pages] = self.obstacles.each_ref().map(Option::as_ref);
        let obstacle = contact.and_then(|it| if it.web_host().is_some() { pages } else { mail });
        let failure = self.failures.iter().max_by_key(|it| it.recipient.is_none());
        let error = obstacle.or(failure.map(|it| &it.why));
        let failed = self.failures.iter().filter_map(|it| match it.source {
            Source::Notice(member, _) => Some(member),
            Source::Outbox | Source::Monitors(_) => None,
        });
        SendingReport {
            mail: mail.is_none(),
            pages: pages.is_none(),
            failed: failed.take(FAILURES_REPORTED_MAX).collect(),
            error: error.map(|why| shorten(&plain(why), ERROR_BYTES_MAX)),
        }
    }

    fn first_for(&self, recipient: &Option<String>) -> Option<&Envelope> {
        self.queued.iter().find(|it| it.recipient == *recipient)
    }

    #[allow(clippy::disallowed_methods, reason = "a slow server must not delay other work")]
    fn start(&self, envelope: Envelope) {
        let (sender, ended) = (self.sender.clone(), self.ended.0.clone());
        let send = move || {
            let result = sender.send(&envelope);
            ended.send_blocking((envelope, result)).is_ok()
        };
        smol::unblock(send).detach();
    }

    fn record_failure(&mut self, at: u64, envelope: &Envelope, mut why: String) {
        let Envelope { recipient, source, subject, .. } = envelope.clone();
        if let Some(member) = &recipient {
            why = format!("to the owner of {member}: {why}");
        }
        print_stderr(format_args!("{subject:?} could not be sent: {}", plain(&why)));
        let before = self.failures.iter().position(|it| it.concerns(envelope));
        let last_delay_ms = before.map_or(0, |it| self.failures.remove(it).retry_delay_ms);
        let (min, max) =
            if matches!(source, Source::Monitors(_)) { MONITOR_RETRY_MS } else { RETRY_MS };
        let retry_delay_ms = (2 * last_delay_ms).clamp(min, max);
        self.failures.push(FailedAttempt { recipient, source, why, at, retry_delay_ms });
    }
}

impl FailedAttempt {
    fn concerns(&self, new: &Envelope) -> bool {
        // Monitors give each retry a new ticket.
        let is_retry =
            matches!([self.source, new.source], [Source::Monitors(_), Source::Monitors(_)]);
        self.recipient == new.recipient && (self.source == new.source || is_retry)
    }

    /// Whether the pause after the failure still lasts, if it is made longer by `extra_ms`.
    fn is_pausing(&self, now: u64, extra_ms: u64) -> bool {
        (self.at..self.at + (self.retry_delay_ms + extra_ms) / 1000).contains(&now)
    }
}

#[cfg(test)]
mod tests {
    use super::super::message::{Event, Message};
    use super::*;

    #[test]
    fn failed_message_is_reported_and_tried_ever_more_seldom() {
        let mut queue =
            AlertQueue::new(Sender::with_program("/bin/false".as_ref(), false).unwrap());
        let message = Message { event: Event::CutOff, member: None, at: 7, text: String::new() };
        let mut tries = Vec::new();
        for now in 0..1_000 {
            if queue.offer(now, Envelope::new(message.clone(), None)) {
                queue.finish(now, smol::block_on(queue.next_attempt()));
                tries.push(now);
            }
        }
        assert_eq!(tries, [0, 60, 180, 420, 900]);
        assert!(queue.report(1_000, None, false).error.is_some());
        assert_eq!(queue.report(1_000, None, true).error, None);
    }
}
