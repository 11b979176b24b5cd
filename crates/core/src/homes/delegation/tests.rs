//! The limits of delegation. `tests/rust/it/networks/ledger/alerts.rs` has whole networks.

use super::former_members::{FormerMembers, SERVED_MS};
use super::serving::OPEN_REQUESTS_MAX;
use super::*;
use crate::contract::event::PeerId;
use crate::contract::tables::Overlay;
use crate::fixture::{self, ChainBuilder, Disk};
use crate::homes::alert_limits::DAILY_ALARMS_MAX;
use crate::homes::presence::Presence;
use crate::types::clock::{DAY_MS, Monotonic, Timestamp};
use crate::types::message::PeerMessage;
use crate::types::message::delegation::{AlertTopic, DelegatedAlert};
use crate::types::watch::{WatchCall, WatcherAssignment};

/// This node is member 1. It is a reader, and so are these.
const OTHER_READERS: [u8; 2] = [2, 3];
/// These are connected, and all but the last have made this node their watcher.
const BOARDS: std::ops::RangeInclusive<u8> = 4..=40;
const UNWATCHED: u8 = 40;

struct TestNode {
    chain: ChainBuilder,
    peers: Peers,
    watchers: Watchers,
    delegation: Delegation,
    ms: u64,
}

fn key(number: u8) -> PublicKey {
    fixture::key(number).public()
}

fn notice(number: u8) -> DelegatedAlert {
    let contact = "mailto:anna@example.org".parse().unwrap();
    DelegatedAlert { contact, topic: AlertTopic::Notice { id: number.to_string() } }
}

fn trouble(number: u8) -> DelegatedAlert {
    let since = Timestamp(number.into());
    DelegatedAlert { topic: AlertTopic::Board { code: "disk".to_owned(), since }, ..notice(0) }
}

impl TestNode {
    fn start() -> TestNode {
        let chain = ChainBuilder::new(fixture::coin_network(*BOARDS.end(), &[]));
        let disk = Disk::default();
        let mut peers = chain.peers();
        let mut ctx = fixture::event_context(&chain.network, 0, &disk);
        let mut watchers = Watchers::open(key(1), None, &chain.network, Monotonic(0), &ctx.db);
        let readers = [1].into_iter().chain(OTHER_READERS).map(key);
        watchers.follow_readers(Monotonic(0), readers, &chain.anchor.state, &chain.network);

        for number in OTHER_READERS.into_iter().chain(BOARDS) {
            assert!(chain.connect(&mut peers, &mut ctx, number.into(), number, true));
        }
        let contact = Some(notice(0).contact);
        let request =
            WatcherAssignment { contact, watchers: vec![key(1)], ..WatcherAssignment::default() };
        for board in BOARDS.filter(|board| *board != UNWATCHED) {
            watchers.entrusted(&mut ctx, peers.get(PeerId(board.into())).unwrap(), &request);
        }

        let delegation = Delegation::open(key(1), &ctx.db);
        TestNode { chain, peers, watchers, delegation, ms: 0 }
    }

    /// Runs one event in which our client has just polled. Returns who is sent what.
    fn event(
        &mut self,
        act: impl FnOnce(&mut Delegation, &mut EventContext, &mut Watchers, &Peers),
    ) -> Vec<(u64, DelegationMessage)> {
        let disk = Disk::default();
        let mut ctx = fixture::event_context(&self.chain.network, self.ms, &disk);
        let own_key = fixture::key(1);
        let identity = (&own_key, &*self.chain.network, &self.chain.verifier);
        let poll = WatchCall { can_tell: true, ..WatchCall::default() };
        self.watchers.call(&mut ctx, &poll, &Presence::default(), (&self.peers, identity));

        act(&mut self.delegation, &mut ctx, &mut self.watchers, &self.peers);
        self.delegation.asking.tick(&mut ctx, &self.peers);
        let sent =
            fixture::sent(&mut ctx).into_iter().filter_map(|(peer, message)| match message {
                PeerMessage::Delegation(message) => Some((peer.0, message)),
                _ => None,
            });
        sent.collect()
    }

    fn receive(&mut self, from: u8, message: DelegationMessage) -> Vec<(u64, DelegationMessage)> {
        self.event(|delegation, ctx, watchers, peers| {
            delegation.on_message(ctx, peers.get(PeerId(from.into())).unwrap(), &message, watchers);
        })
    }

    fn call(&mut self, call: DelegationCall) -> Vec<(u64, DelegationMessage)> {
        self.event(|delegation, ctx, watchers, peers| delegation.call(ctx, &call, watchers, peers))
    }

    fn takes(&mut self, board: u8, alert: DelegatedAlert) -> bool {
        self.receive(board, DelegationMessage::Request(alert)).is_empty()
    }

    fn takes_and_sends(&mut self, board: u8, alert: DelegatedAlert) -> bool {
        let sent = vec![alert.id(&key(board))];
        if !self.takes(board, alert) {
            return false;
        }
        self.call(DelegationCall { sent, ..DelegationCall::default() });
        true
    }

    fn to_send(&self) -> usize {
        self.delegation.serving.to_send(Monotonic(self.ms)).count()
    }
}

#[test]
fn alert_that_any_reader_has_sent_is_not_sent_again() {
    let mut reader = TestNode::start();
    let id = notice(1).id(&key(4));
    assert!(reader.takes(4, notice(1)));
    let told = reader.call(DelegationCall { sent: vec![id], ..DelegationCall::default() });
    let told = std::collections::BTreeSet::from_iter(told.into_iter().map(|(peer, _)| peer));
    assert_eq!(told, [2, 3, 4].into());

    let of_other_reader = notice(2).id(&key(4));
    reader.receive(2, DelegationMessage::Sent(of_other_reader));
    reader.receive(5, DelegationMessage::Sent(notice(3).id(&key(4))));
    for (number, id) in [(1, id), (2, of_other_reader)] {
        let answer = reader.receive(4, DelegationMessage::Request(notice(number)));
        assert_eq!(answer, [(4, DelegationMessage::Sent(id))]);
    }
    assert!(reader.takes(4, notice(3)), "another board's word does not count");
}

#[test]
fn request_is_not_begun_once_the_board_may_have_asked_another_reader() {
    let mut reader = TestNode::start();
    assert!(reader.takes(4, notice(1)) && reader.takes(5, notice(1)));

    reader.delegation.serving.on_disconnected(&key(5), Monotonic(0));
    assert_eq!(reader.to_send(), 1);
    reader.ms = START_MS_MAX;
    assert!(reader.takes(4, notice(1)), "a repeat does not begin the time anew");
    assert_eq!(reader.to_send(), 0);
}

#[test]
fn board_has_a_daily_limit_and_a_stranger_is_not_served() {
    let mut reader = TestNode::start();
    let notices = (0..30).filter(|number| reader.takes_and_sends(4, notice(*number))).count();
    let troubles = (0..30).filter(|number| reader.takes_and_sends(4, trouble(*number))).count();
    assert_eq!([notices, troubles], [usize::from(DAILY_ALARMS_MAX); 2]);

    assert!(!reader.takes(UNWATCHED, notice(0)));
    reader.ms = DAY_MS;
    assert!(reader.takes(4, trouble(29)));
}

#[test]
fn notices_for_all_boards_keep_out_no_alarm() {
    let mut reader = TestNode::start();
    let taken = BOARDS.filter(|board| reader.takes(*board, notice(0))).count();
    assert_eq!(taken, OPEN_REQUESTS_MAX);
    assert!(reader.takes(UNWATCHED - 1, trouble(0)));
}

#[test]
fn board_asks_the_next_reader_only_when_one_has_declined_or_has_had_its_time() {
    let mut board = TestNode::start();
    let call = DelegationCall { wanted: vec![notice(1)], ..DelegationCall::default() };
    let id = notice(1).id(&key(1));

    let [(first, _)] = board.call(call.clone())[..] else { panic!("one reader is asked") };
    board.ms = ANSWER_MS_MAX - 1;
    assert_eq!(board.call(call.clone()), []);
    board.ms = ANSWER_MS_MAX;
    let [(second, _)] = board.call(call.clone())[..] else { panic!("one reader is asked") };
    assert_eq!(first + second, 5, "they are the readers 2 and 3");

    board.receive(4, DelegationMessage::Declined(id));
    assert_eq!(board.delegation.asking.outcomes().count(), 0);
    board.receive(second.try_into().unwrap(), DelegationMessage::Declined(id));
    let outcomes = Vec::from_iter(board.delegation.asking.outcomes());
    assert_eq!(outcomes, [(&notice(1), Outcome::NotSent)]);
}

#[test]
fn former_member_is_known_after_a_restart_and_for_thirty_days() {
    let mut disk = Disk::default();
    for (at, left, is_known) in
        [(0, vec![key(4)], true), (SERVED_MS - 1, vec![], true), (SERVED_MS, vec![], false)]
    {
        let mut db = Overlay::new(&disk);
        FormerMembers::load(&db).update(&mut db, Timestamp(at), &left);
        let batch = db.into_batch();
        disk.write(batch);
        assert_eq!(FormerMembers::load(&Overlay::new(&disk)).contains(&key(4)), is_known);
    }
    assert!(disk.entries.is_empty());
}
