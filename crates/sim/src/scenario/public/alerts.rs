//! Who learns a holder's contact, and what the holder is told (`docs/protocol.md` §15).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use hypernode_core::contract::event::{Answer, Input, Request};
use hypernode_core::contract::status::AlertStatus;
use hypernode_core::contract::tables::{Batch, Table};
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::codec;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::rng::Rng;
use hypernode_core::types::watch::Occasion::{Away, Back, Test};
use hypernode_core::types::watch::{Occasion, Told, WatchCall, WatcherAssignment};

use super::closed_crowd::{SLOT_MS, launch, launch_with_slots};
use super::stage::{READERS, SERVERS, Stage};

const MINUTE_MS: u64 = 60_000;
/// The real sender holds an alarm for 55 to 100 s, so this leaves the owner waiting five minutes.
const ALARM_WITHIN_MS: u64 = 200_000;
const OLD_CONTACT: &str = "https://ntfy.sh/old";
const NEW_CONTACT: &str = "https://ntfy.sh/new";

/// A message to the owner of a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Sent {
    /// Since the senders were started.
    after_ms: u64,
    by: usize,
    about: usize,
    occasion: Occasion,
}

impl Stage {
    /// Runs `hypernode watch` on those of these hosts that are up, and returns what they have sent.
    fn watch(&mut self, hosts: Range<usize>, ms: u64) -> Vec<Sent> {
        let start = self.world.now;
        let mut all = Vec::new();
        while self.world.now < start + ms {
            for by in hosts.clone() {
                let call = WatchCall { can_tell: true, ..WatchCall::default() };
                let Some(Answer::Watched(notices)) = self.call(by, call.clone()) else { continue };
                if self.world.hosts[by].is_internet_down || notices.is_empty() {
                    continue;
                }

                let sent = notices.iter().map(|notice| (notice.member, notice.occasion)).collect();
                self.call(by, WatchCall { sent, ..call });
                for notice in notices {
                    let about = self.world.participants.host_of(&notice.member).expect("a host");
                    let after_ms = self.world.now - start;
                    all.push(Sent { after_ms, by, about, occasion: notice.occasion });
                }
            }
            self.run_for(5_000);
        }
        all
    }

    fn call(&mut self, host: usize, call: WatchCall) -> Option<Answer> {
        self.world.hosts[host].node()?;
        self.world.request_blocking(host, Request::Watch(Box::new(call)))
    }

    fn set_contact(&mut self, host: usize, contact: &str) {
        self.world.deliver(host, Input::Contact(Some(contact.to_owned())), 0);
    }

    /// Replaces the usual mail address, also after a restart.
    fn use_web_contact(&mut self, host: usize) {
        self.world.hosts[host].contact = Contact::parse(NEW_CONTACT).ok();
        self.set_contact(host, NEW_CONTACT);
        self.run_for(2_000);
    }

    fn alert_status(&self, host: usize) -> AlertStatus {
        self.world.status(host).and_then(|status| status.alerts).expect("it runs")
    }

    /// The other hosts that have the contact of this one on their disks.
    fn keepers_of(&self, host: usize, contact: &str) -> Vec<usize> {
        let key = self.world.hosts[host].public_key().0;
        let others = (0..self.world.hosts.len()).filter(|other| *other != host);
        others
            .filter(|other| {
                let mut rows = self.world.hosts[*other].disk.rows(Table::Watched);
                rows.any(|(of, row)| *of == key && String::from_utf8_lossy(row).contains(contact))
            })
            .collect()
    }

    /// Restarts a board and its watchers with the rows that release 0.7.0 has left on their disks.
    fn inherit(&mut self, board: usize, watchers: [usize; 3]) {
        let hosts = &self.world.hosts;
        let request = WatcherAssignment {
            contact: Contact::parse(OLD_CONTACT).ok(),
            watchers: watchers.map(|host| hosts[host].public_key()).to_vec(),
            ..WatcherAssignment::default()
        };
        let row = codec::encode(&(request, BTreeMap::<Occasion, Told>::new(), (Timestamp(0), 0)));
        let batch =
            Batch([((Table::Watched, hosts[board].public_key().0.to_vec()), Some(row))].into());

        self.world.hosts[board].contact = Contact::parse(OLD_CONTACT).ok();
        for host in watchers.into_iter().chain([board]) {
            self.world.switch_off(host);
            self.world.hosts[host].disk.persist(&batch).expect("it has room");
            self.world.start_at(host, self.world.now);
        }
        self.run_for(1_000);
    }
}

/// A crowd in which all have sent alerts for a round, and nobody has had to.
fn watched_crowd(seed: &str, members: usize, open: usize) -> Stage {
    let mut stage = launch(seed, members, open, 1);
    assert_eq!(stage.watch(0..members, stage.round_ms() + MINUTE_MS), []);
    stage
}

fn events(sent: &[Sent]) -> Vec<(usize, Occasion)> {
    sent.iter().map(|message| (message.about, message.occasion)).collect()
}

#[test]
fn only_readers_learn_a_contact_and_its_owner_can_test_it_at_once() {
    let mut stage = watched_crowd("private", 30, 6);
    let board = 20;
    stage.use_web_contact(board);
    assert_eq!(stage.alert_status(board).watchers.len(), SERVERS);

    stage.call(board, WatchCall { is_test: true, ..WatchCall::default() });
    assert_eq!(events(&stage.watch(0..30, 20_000)), [(board, Test)]);
    let watchers = stage.node(board).watchers();
    assert!(watchers.last_test().is_some() && watchers.own_request().tested_at == Timestamp(0));

    // No other member takes the place of a reader that is down.
    stage.world.switch_off(READERS[0]);
    assert_eq!(events(&stage.watch(0..30, 2 * stage.round_ms())), [(READERS[0], Away)]);
    assert_eq!(stage.keepers_of(board, NEW_CONTACT), READERS);
    assert_eq!(stage.alert_status(board).watchers.len(), SERVERS - 1);
    for host in SERVERS..30 {
        assert!(stage.keepers_of(host, "mailto:").iter().all(|keeper| READERS.contains(keeper)));
    }

    stage.world.deliver(board, Input::Contact(None), 0);
    stage.run_for(MINUTE_MS);
    assert_eq!(stage.keepers_of(board, NEW_CONTACT), [READERS[0]]);

    // The reader that was down hears of that with the next visit.
    stage.world.start_at(READERS[0], stage.world.now);
    stage.run_rounds(2);
    assert_eq!(stage.keepers_of(board, NEW_CONTACT), []);
}

#[test]
fn owner_gets_one_alarm_from_a_reader_and_one_all_clear_from_the_board() {
    let mut stage = watched_crowd("alerts", 30, 6);
    let board = 20;
    stage.assert_all_are_well();
    stage.use_web_contact(board);

    for is_power_cut in [true, false] {
        if is_power_cut {
            stage.world.switch_off(board);
        } else {
            stage.world.set_internet_down(board, true);
        }
        let sent = stage.watch(0..30, 2 * stage.round_ms());
        let [Sent { after_ms, by, about, occasion: Away }] = sent[..] else { panic!("{sent:?}") };
        assert!(after_ms <= 120_000 && READERS.contains(&by) && about == board, "{sent:?}");

        if is_power_cut {
            stage.world.start_at(board, stage.world.now);
        } else {
            stage.world.set_internet_down(board, false);
        }
        let sent = stage.watch(0..30, 3 * stage.round_ms());
        let [Sent { after_ms, by, occasion: Back, .. }] = sent[..] else { panic!("{sent:?}") };
        assert!(after_ms <= MINUTE_MS && by == board, "{sent:?}");
    }
}

#[test]
fn wrong_clock_of_a_reader_or_a_board_gets_no_running_board_called_away() {
    // Each seal ends an absence, so the rounds must be longer than a search.
    let reader = READERS[0];
    let board = 15;
    let dead = 16;
    for (host, error_ms) in
        [(reader, -3_600_000), (reader, -150_000), (reader, 150_000), (board, -3_600_000)]
    {
        let mut stage = launch_with_slots("wrong clock", 20, 5, 1, 180_000);
        assert_eq!(stage.watch(0..SERVERS, stage.round_ms()), []);

        // A small error soon passes the last signature. Then only its peers show it to the node.
        stage.world.switch_off(host);
        stage.world.step_clock(host, error_ms);
        stage.world.start_at(host, stage.world.now);
        assert_eq!(stage.watch(0..SERVERS, 2 * stage.round_ms()), [], "{host}: {error_ms} ms");

        stage.world.switch_off(dead);
        assert_eq!(events(&stage.watch(0..SERVERS, stage.round_ms())), [(dead, Away)]);
        stage.world.step_clock(host, -error_ms);
        assert_eq!(stage.watch(0..SERVERS, stage.round_ms()), [], "{host}: {error_ms} ms");
    }
}

#[test]
fn reader_sends_the_all_clear_by_mail_at_once_and_else_if_the_board_does_not() {
    let mut stage = watched_crowd("silent", 20, 5);
    let board = 15;
    for expected_ms in [0..MINUTE_MS, 3 * MINUTE_MS..4 * MINUTE_MS] {
        stage.world.switch_off(board);
        assert_eq!(events(&stage.watch(0..SERVERS, stage.round_ms())), [(board, Away)]);

        stage.world.start_at(board, stage.world.now);
        let sent = stage.watch(0..SERVERS, 3 * stage.round_ms());
        assert_eq!(events(&sent), [(board, Back)]);
        assert!(expected_ms.contains(&sent[0].after_ms), "{sent:?}");
        stage.use_web_contact(board);
    }
}

#[test]
fn forty_boards_fail_at_once_while_a_reader_is_down_and_each_owner_is_told_once() {
    let mut stage = watched_crowd("forty", 125, 25);
    stage.world.switch_off(READERS[0]);
    assert_eq!(events(&stage.watch(0..125, 5 * MINUTE_MS)), [(READERS[0], Away)]);

    let mut rng = Rng::from_text("forty");
    let mut dead = BTreeSet::new();
    while dead.len() < 40 {
        dead.insert(SERVERS + rng.index(125 - SERVERS));
    }
    dead.iter().for_each(|host| stage.world.switch_off(*host));
    let mut sent = stage.watch(0..125, 2 * stage.round_ms());
    assert!(sent.iter().all(|message| message.after_ms <= ALARM_WITHIN_MS), "{sent:?}");
    sent.sort_by_key(|message| message.about);
    assert_eq!(events(&sent), Vec::from_iter(dead.iter().map(|host| (*host, Away))));

    // The reader that returns hears from the others whom they have told.
    stage.world.start_at(READERS[0], stage.world.now);
    assert_eq!(events(&stage.watch(0..125, 2 * stage.round_ms())), [(READERS[0], Back)]);
}

#[test]
fn readers_that_have_missed_the_search_find_the_dead_board_by_its_heartbeat() {
    let mut stage = watched_crowd("roll call", 20, 5);
    let dead = 15;
    READERS.into_iter().chain([dead]).for_each(|host| stage.world.switch_off(host));
    stage.run_for(3 * SLOT_MS);
    READERS.into_iter().for_each(|host| stage.world.start_at(host, stage.world.now));
    assert_eq!(events(&stage.watch(0..SERVERS, 2 * stage.round_ms())), [(dead, Away)]);

    // A board that starts now has never been connected with the dead one.
    let late = 16;
    let key = stage.world.hosts[dead].public_key();
    stage.world.restart(late, 1_000);
    assert_eq!(stage.watch(0..SERVERS, 3 * SLOT_MS), []);
    let presence = stage.node(late).presence();
    let down = (0..20)
        .filter(|host| presence.not_up_since(&stage.world.hosts[*host].public_key()).is_some());
    assert_eq!(Vec::from_iter(down), [dead]);
    assert_eq!(presence.away(&key), None);
}

#[test]
fn inherited_watchers_stay_until_two_readers_confirm_and_then_the_owner_is_asked() {
    let mut stage = launch("inherited", 20, 8, 1);
    let board = 15;
    let strangers = [4, 5, 6];
    let is_asked = |stage: &Stage| stage.reason_codes(board).contains(&"contact_exposed".into());
    stage.inherit(board, strangers);

    // Only the last reader has a sender.
    assert_eq!(stage.watch(2..20, 2 * stage.round_ms()), []);
    assert_eq!(stage.keepers_of(board, OLD_CONTACT), [2, 4, 5]);
    assert!(!is_asked(&stage));

    assert_eq!(stage.watch(0..20, 2 * stage.round_ms()), []);
    assert_eq!(stage.keepers_of(board, OLD_CONTACT), READERS);
    stage.world.restart(board, 1_000);
    assert_eq!(stage.watch(0..20, 2 * MINUTE_MS), []);
    assert!(is_asked(&stage));
    stage.assert_all_are_well();

    stage.set_contact(board, NEW_CONTACT);
    assert!(!is_asked(&stage));
}

#[test]
fn inherited_watchers_learn_no_new_contact_although_no_reader_can_send() {
    for is_set_while_off in [false, true] {
        let mut stage = launch("no senders", 20, 8, 1);
        let board = 15;
        stage.inherit(board, [4, 5, 6]);
        if is_set_while_off {
            stage.world.hosts[board].contact = Contact::parse(NEW_CONTACT).ok();
            stage.world.restart(board, 1_000);
        } else {
            stage.watch(SERVERS..20, stage.round_ms());
            stage.set_contact(board, NEW_CONTACT);
        }

        stage.watch(SERVERS..20, stage.round_ms());
        assert_eq!(stage.keepers_of(board, NEW_CONTACT), READERS);
        assert_eq!(stage.keepers_of(board, OLD_CONTACT), []);
        assert!(stage.reason_codes(board).contains(&"unwatched".into()));
    }
}
