//! Members notice when one of them vanishes, and its owner is alerted once. Nothing that hostile
//! members send causes a false alarm.
//!
//! The tests that count an owner's alerts run among friends. On a coin's network the readers send
//! those, and `src/scenario/public/alerts.rs` tests them.

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::watch::{Occasion, WatchMessage, WatcherAssignment};
use hypernode_seeds::seeds;
use hypernode_sim::NetworkKind;
use hypernode_sim::scenario::{Friends, vanish};

/// The time within which all members must notice an outage.
const NOTICED_MS: u64 = 120_000;
const HOUR: u64 = 60 * 60;
/// The member that vanishes.
const VICTIM: usize = 0;
const HOSTILE: usize = 3;

#[test]
fn everybody_notices_a_member_that_vanishes_and_nobody_is_alarmed_for_nothing() {
    for seed in seeds(1..3) {
        // In a network of 25 most members are not connected with each other. Some lines lose a
        // tenth of their packets.
        for (case, (nodes, loss)) in (0..).zip([(5, 0), (5, 100), (25, 20)]) {
            let kind = NetworkKind::alternating(seed + case);
            let it = vanish(&seed.to_string(), kind, nodes, loss);
            println!("{kind:?}, {nodes} nodes, loss {loss}: {it:?}");
            assert_eq!(it.violations, []);
            assert_eq!((it.false_alarms, it.misled), (0, 0), "{nodes} nodes, loss {loss}: {it:?}");
            assert!(
                it.noticed_ms.1 <= NOTICED_MS && it.back_ms <= NOTICED_MS,
                "{nodes} nodes: {it:?}"
            );
        }
    }
}

#[test]
fn owner_is_told_once_also_when_friends_who_wrote_before_have_stopped() {
    let mut friends = Friends::new("stopped", NetworkKind::Friends, 7, &[1, 2, 3]);
    friends.writers = [4, 5].into();
    friends.pass(HOUR);
    let off = friends.now();
    friends.switch_off(VICTIM);
    friends.pass(10 * 60);
    // Those who write start again while the victim is away.
    for host in [4, 5] {
        friends.switch_off(host);
        friends.pass(5);
        friends.switch_on(host);
        friends.pass(5 * 60);
    }
    friends.switch_on(VICTIM);
    friends.pass(10 * 60);
    let mails = friends.mails(VICTIM, off);
    let what: Vec<Occasion> = mails.iter().map(|mail| mail.1).collect();
    assert_eq!(what, [Occasion::Away, Occasion::Back], "{mails:?}");
}

#[test]
fn lasting_absence_is_told_past_the_daily_limit() {
    let mut friends = Friends::new("flapping", NetworkKind::Friends, 5, &[1]);
    let start = friends.now();
    for _ in 0..12 {
        friends.switch_off(VICTIM);
        friends.pass(4 * 60);
        friends.switch_on(VICTIM);
        friends.pass(3 * 60);
    }
    friends.switch_off(VICTIM);
    friends.pass(35 * 60);
    let mails = friends.mails(VICTIM, start);
    assert_eq!((mails.len(), mails.last().map(|mail| mail.1)), (21, Some(Occasion::Away)));
}

#[test]
fn watcher_whose_clock_was_ahead_still_sends_the_all_clear() {
    let mut friends = Friends::new("ahead", NetworkKind::Friends, 5, &[1]);
    let start = friends.now();
    friends.switch_off(VICTIM);
    for step_ms in [86_400_000, -86_400_000] {
        friends.step_clock(1, step_ms);
        friends.pass(5 * 60);
    }
    friends.switch_on(VICTIM);
    friends.pass(5 * 60);
    let what: Vec<Occasion> = friends.mails(VICTIM, start).iter().map(|mail| mail.1).collect();
    assert_eq!(what, [Occasion::Away, Occasion::Back]);
}

#[test]
fn members_that_are_gone_for_long_do_not_hide_others() {
    let mut friends = Friends::new("long gone", NetworkKind::Friends, 10, &[]);
    (7..10).for_each(|host| friends.switch_off(host));
    friends.pass(10 * HOUR);
    let off = friends.now();
    [0, 1].into_iter().for_each(|host| friends.switch_off(host));
    friends.pass(10 * 60);
    for host in [0, 1] {
        assert_eq!(friends.called_away(host, off).len(), 5, "each of the others misses {host}");
    }
}

#[test]
fn two_of_four_that_vanish_at_once_are_missed_after_a_while() {
    for kind in NetworkKind::BOTH {
        let mut friends = Friends::new("two of four", kind, 4, &[]);
        let off = friends.now();
        [0, 1].into_iter().for_each(|host| friends.switch_off(host));
        friends.pass(4 * 60);
        assert_eq!(friends.called_away(0, off).len(), 2, "a street without power");
    }
}

#[test]
fn hostile_member_cannot_have_a_member_called_away_that_is_there() {
    let mut friends = Friends::new("searches", NetworkKind::Coin, 25, &[]);
    let (start, member) = (friends.now(), friends.key(VICTIM).public());
    for _ in 0..10 {
        let ahead = friends.wall(HOSTILE).plus(55_000);
        for (more, pause) in [(0, 2), (1, 13), (2, 60)] {
            let lost_at = ahead.plus(more);
            friends.say(HOSTILE, WatchMessage::Search { member, lost_at });
            friends.pass(pause);
        }
    }
    assert_eq!(friends.called_away(VICTIM, start), []);
}

/// The search is less than a minute ahead of the others' clocks, so they take it. But it is more
/// than a minute ahead of the victim's.
#[test]
fn member_whose_clock_is_behind_answers_a_search_that_is_dated_ahead() {
    let mut friends = Friends::new("searches", NetworkKind::Friends, 25, &[]);
    let (start, member) = (friends.now(), friends.key(VICTIM).public());
    // In the end the clock is 25 s behind. Then the victim's first answers look older than the
    // loss.
    for step_ms in [-5_000, -20_000] {
        friends.step_clock(VICTIM, step_ms);
        let lost_at = friends.wall(HOSTILE).plus(58_000);
        friends.say(HOSTILE, WatchMessage::Search { member, lost_at });
        friends.pass(2 * 60);
        assert_eq!(friends.called_away(VICTIM, start), [], "after a step of {step_ms} ms");
    }
}

#[test]
fn hostile_member_cannot_have_the_owner_told_three_times() {
    let mut friends = Friends::new("told", NetworkKind::Friends, 5, &[1, 2, 4]);
    let (off, member) = (friends.now(), friends.key(VICTIM).public());
    friends.switch_off(VICTIM);
    for _ in 0..20 {
        let ahead = friends.wall(HOSTILE).plus(50_000);
        friends.say_told(HOSTILE, member, Occasion::Test, ahead);
        friends.pass(30);
    }
    assert_eq!(friends.mails(VICTIM, off).len(), 1);
}

#[test]
fn hostile_member_cannot_have_many_messages_written_for_it() {
    for kind in NetworkKind::BOTH {
        let mut friends = Friends::new("limit", kind, 5, &[1]);
        let (start, watcher) = (friends.now(), friends.key(1).public());
        for number in 0..60 {
            let contact = Contact::parse(&format!("mailto:victim{number}@example.org")).ok();
            let tested_at = friends.wall(HOSTILE);
            friends.say(HOSTILE, WatchMessage::Entrust(WatcherAssignment::default()));
            let order = WatcherAssignment {
                contact,
                watchers: vec![watcher],
                muted_until: Timestamp(0),
                tested_at,
            };
            friends.say(HOSTILE, WatchMessage::Entrust(order));
            friends.pass(10);
        }
        assert_eq!(friends.mails(HOSTILE, start).len(), 20, "as many as in a day at most");
    }
}

#[test]
fn hostile_member_cannot_keep_disks_and_lines_of_others_busy() {
    for kind in NetworkKind::BOTH {
        let mut friends = Friends::new("busy", kind, 5, &[]);
        let (before, watcher) = (friends.effort(), friends.key(1).public());
        let contact = Contact::parse("mailto:victim@example.org").ok();
        for number in 0..600_u64 {
            let muted_until = Timestamp(number);
            let (contact, watchers) = (contact.clone(), vec![watcher]);
            let order =
                WatcherAssignment { contact, watchers, muted_until, tested_at: Timestamp(0) };
            friends.say(HOSTILE, WatchMessage::Entrust(order));
            let mut nobody = [7; 32];
            nobody[..8].copy_from_slice(&number.to_be_bytes());
            let at = friends.wall(HOSTILE);
            friends.say_told(HOSTILE, PublicKey(nobody), Occasion::Away, at);
            friends.say_told(HOSTILE, watcher, Occasion::Away, at);
            friends.pass(1);
        }
        let after = friends.effort();
        let (writes, frames) = (after.0 - before.0, after.1 - before.1);
        assert!(writes <= 30, "{writes} writes to disks in ten minutes");
        // The attacker's own frames are not counted, and each of its first 32 messages is relayed once.
        assert!(frames <= 1_000, "{frames} frames in ten minutes");
    }
}
