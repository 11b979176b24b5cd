//! What a coin's holder is told of notices and of a stopped node.

use hypernode_core::types::watch::Delivery;
use hypernode_notices::document::NoticeText;

use super::super::condition::maintainers_condition;
use super::*;

/// A poll on this day, in which the node shows the notice or not.
fn poll(day: u64, shows_notice: bool) -> PollFindings {
    let text = "The coin forks.".to_owned();
    let ends_at = Timestamp(90 * DAY_MS);
    let notice = NoticeText { id: "12ab".to_owned(), text, answers: Vec::new(), ends_at };
    PollFindings {
        conditions: Vec::from_iter(shows_notice.then(|| maintainers_condition(&notice))),
        node_answered: true,
        is_public: true,
        is_settled: true,
        time: Timestamp(day * DAY_MS),
        ..PollFindings::default()
    }
}

/// Takes a poll, and sends one message if any may go. Returns the contacts that are left out of it.
fn send_after(memory: &mut Memory, now: u64, facts: &PollFindings) -> Option<Vec<Contact>> {
    memory.queue_alerts_for_changes(Monotonic::from_secs(now), facts);

    let mut left_out = None;
    memory.outbox.offer_next(now, false, &memory.doubted, |_, except| {
        left_out = Some(except.to_vec());
        true
    });
    memory.outbox.finish(now, Delivery::Sent);
    left_out
}

#[test]
fn notice_is_alerted_once_although_the_node_lacks_it_for_a_while() {
    let mut memory = Memory::default();
    let polls = [poll(0, true), poll(1, false), poll(2, true), poll(89, false), poll(89, true)];
    let sent = polls.map(|facts| send_after(&mut memory, 0, &facts).is_some());
    assert_eq!(sent, [true, false, false, false, false]);

    send_after(&mut memory, 0, &poll(97, false));
    assert!(memory.said.is_empty());
}

#[test]
fn notice_is_not_alerted_from_an_old_part_of_the_chain_or_once_it_is_withdrawn() {
    let mut memory = Memory::default();
    let behind = PollFindings { is_behind: true, ..poll(0, true) };
    assert_eq!(send_after(&mut memory, 0, &behind), None);

    // Its alarm waits in the outbox, as it does while the owner has muted alerts.
    memory.queue_alerts_for_changes(Monotonic::from_secs(0), &poll(0, true));
    assert_eq!(send_after(&mut memory, 0, &poll(1, false)), None);
    assert!(send_after(&mut memory, 0, &poll(2, true)).is_some());
}

#[test]
fn stopped_node_is_left_to_the_watchers_only_for_the_contacts_that_they_reach() {
    let web = Contact::parse("https://ntfy.sh/anna").unwrap();
    let mail = Contact::parse("mailto:anna@example.org").unwrap();
    let mut memory = Memory::default();
    memory.owner.contacts = vec![web.clone(), mail];
    memory.owner.watched_contacts = vec![web.clone()];

    let stopped = Condition::new(Event::Trouble, Some("node".to_owned()), String::new());
    let facts =
        PollFindings { conditions: vec![stopped], is_node_stopped: true, ..Default::default() };
    assert_eq!(send_after(&mut memory, 0, &facts), None);
    assert_eq!(send_after(&mut memory, ALERT_GRACE_MS / 1000, &facts), Some(vec![web]));
}
