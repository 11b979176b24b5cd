//! Finds out whether our own line works, before we tell anybody that a member is down.
//!
//! A node that reaches no member cannot know whether they are down or its own line is. Just sending the message almost settles that,
//! since it arrives only if the line works. But it would also arrive in the moment in which a dead line comes back, before the node
//! has found the members again. So we first connect to the server that would get the message, and send only when that has worked
//! for longer than the node needs to reconnect.

use std::collections::BTreeMap;

use hypernode_core::types::contact::Contact;

/// For so many seconds the line must have worked. A node without any connection dials four times a minute.
const STEADY_SECONDS: u64 = 45;
/// Seconds between two tries to connect to one server.
const PAUSE_SECONDS: u64 = 10;
/// If we have not tried for so many seconds, the line may have been down meanwhile.
const GAP_SECONDS: u64 = 30;

/// How the latest tries to connect went, by the server of a page. All mail goes through one server, which has no name here.
#[derive(Debug, Default)]
pub struct Line(BTreeMap<Option<String>, Tries>);

#[derive(Debug, Clone, Copy)]
struct Tries {
    last_at: u64,
    /// Since when all have worked. Nothing if the last one has failed.
    work_since: Option<u64>,
}

impl Line {
    /// Whether the server of a contact has been within reach for long enough. `connect` tries that, and is called when it is due.
    pub fn is_steady(&mut self, now: u64, to: &Contact, connect: impl FnOnce() -> bool) -> bool {
        self.0.retain(|_, tries| (tries.last_at..=tries.last_at + GAP_SECONDS).contains(&now));
        let server = to.web_host().map(str::to_owned);
        let tries = match self.0.get(&server) {
            Some(tries) if now < tries.last_at + PAUSE_SECONDS => *tries,
            before => {
                let since = before.and_then(|tries| tries.work_since).unwrap_or(now);
                Tries { last_at: now, work_since: connect().then_some(since) }
            }
        };
        self.0.insert(server, tries);
        tries.work_since.is_some_and(|since| tries.last_at >= since + STEADY_SECONDS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// When a message may first be sent, if we look at these times and the line works when `works` says so.
    fn sent_at(looks: impl IntoIterator<Item = u64>, works: impl Fn(u64) -> bool) -> Option<u64> {
        let (mut line, to) = (Line::default(), "https://ntfy.example.org/anna".parse().unwrap());
        looks.into_iter().find(|now| line.is_steady(*now, &to, || works(*now)))
    }

    #[test]
    fn message_waits_until_the_line_has_worked_for_longer_than_a_reconnect_takes() {
        let looks = || (0..1_000).step_by(5);
        assert_eq!(sent_at(looks(), |_| true), Some(50));
        assert_eq!(sent_at(looks(), |now| now >= 300), Some(350));
        assert_eq!(sent_at(looks(), |now| now != 40), Some(100));
        assert_eq!(sent_at(looks(), |_| false), None);
    }

    #[test]
    fn time_in_which_nobody_has_looked_does_not_count() {
        let looks = [0, 10].into_iter().chain((200..1_000).step_by(5));
        assert_eq!(sent_at(looks, |_| true), Some(250));
    }
}
