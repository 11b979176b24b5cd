//! Who is given a contact on a coin's network. `crates/sim/src/scenario/public/alerts.rs` has whole networks.

use super::*;
use crate::contract::event::PeerId;
use crate::fixture::{self, ChainBuilder, Disk};
use crate::types::message::preferences::AlertPreferences;
use crate::types::watch::WatchMessage;

const OLD: &str = "https://ntfy.sh/old";
const NEW: &str = "https://ntfy.sh/new";
/// Member 1 is the board, and all of these are connected with it.
const OTHERS: std::ops::RangeInclusive<u8> = 2..=10;

struct Board {
    chain: ChainBuilder,
    peers: Peers,
    watchers: Watchers,
}

fn key(number: u8) -> PublicKey {
    fixture::key(number).public()
}

impl Board {
    /// A board that has given the contact [`OLD`] to the `inherited` members, and now has `contact`.
    fn start(readers: &[u8], inherited: &[u8], contact: &str) -> Board {
        let (chain, disk) = (ChainBuilder::new(fixture::coin_network(10, &[])), Disk::default());
        let (mut peers, network) = (chain.peers(), &chain.network);
        let mut ctx = fixture::event_context(network, 0, &disk);
        OTHERS.for_each(|it| assert!(chain.connect(&mut peers, &mut ctx, it.into(), it, true)));

        let watchers = inherited.iter().copied().map(key).collect();
        let request = WatcherAssignment {
            contact: OLD.parse().ok(),
            watchers,
            ..WatcherAssignment::default()
        };
        ctx.db.put(Table::Watched, key(1).0.to_vec(), &Watched { request, ..Watched::default() });
        let now = Monotonic(0);
        let mut watchers = Watchers::open(key(1), contact.parse().ok(), network, now, &ctx.db);
        watchers.follow_readers(
            now,
            readers.iter().copied().map(key),
            &chain.anchor.state,
            network,
        );
        Board { chain, peers, watchers }
    }

    /// Greets all others and chooses the watchers. Returns who was sent a contact.
    fn settle(&mut self) -> BTreeSet<u64> {
        let disk = Disk::default();
        let mut ctx = fixture::event_context(&self.chain.network, 0, &disk);
        self.peers.masternodes().for_each(|peer| self.watchers.greet(&mut ctx, peer));
        self.watchers.choose_watchers(&mut ctx, &Presence::default(), &self.peers);

        let has_contact = |message: &PeerMessage| {
            let PeerMessage::Watch(message) = message else { return false };
            matches!(&**message, WatchMessage::Entrust(request) if request.contact.is_some())
        };
        let sent = fixture::sent(&mut ctx).into_iter();
        sent.filter(|(_, message)| has_contact(message)).map(|(peer, _)| peer.0).collect()
    }

    fn answer(&mut self, readers: &[u8], can_send: bool) {
        let sending = Sending { mail: false, pages: can_send, has_failed: false };
        for reader in readers {
            self.watchers.set_member_capabilities(Monotonic(0), key(*reader), sending);
        }
    }

    fn chosen(&self) -> Vec<u8> {
        OTHERS.filter(|it| self.watchers.own_request().watchers.contains(&key(*it))).collect()
    }
}

#[test]
fn only_registered_readers_get_a_new_contact() {
    let unregistered = 99;
    let mut board = Board::start(&[2, 3, unregistered], &[6, 7, 8], NEW);
    assert_eq!(board.settle(), [2, 3].into());
    assert_eq!(board.chosen(), [2, 3]);

    assert_eq!(Board::start(&[], &[6, 7, 8], NEW).settle(), [].into());
}

#[test]
fn inherited_watchers_go_when_two_readers_have_confirmed() {
    let mut board = Board::start(&[2, 3, 4], &[6, 7, 8], OLD);
    assert_eq!(board.settle(), [6, 7, 8].into());

    board.answer(&[2, 3], true);
    board.settle();
    board.answer(&[2], true);
    board.settle();
    assert_eq!(board.chosen(), [2, 3, 6], "the second has not confirmed yet");

    board.answer(&[3], true);
    board.settle();
    assert_eq!(board.settle(), [2, 3, 4].into());
}

#[test]
fn inherited_watcher_gets_no_second_contact() {
    let mut board = Board::start(&[2], &[6], OLD);
    let disk = Disk::default();
    let mut ctx = fixture::event_context(&board.chain.network, 0, &disk);
    let preferences = AlertPreferences::new(NEW.parse().ok(), None);
    board.watchers.alert_settings = Some(OwnerAlertSettings { preferences, board_name: None });

    board.watchers.greet(&mut ctx, board.peers.get(PeerId(6)).unwrap());
    assert_eq!(ctx.out.count(), 1, "it gets only the request");
}

#[test]
fn reader_that_cannot_send_is_replaced_only_by_one_that_may() {
    let mut board = Board::start(&[2, 3, 4, 5], &[], NEW);
    board.settle();
    let first = board.chosen();
    assert_eq!(first.len(), 3);

    board.answer(&first[..1], false);
    board.settle();
    let second = board.chosen();
    assert!(second.len() == 3 && !second.contains(&first[0]), "{first:?} {second:?}");

    board.answer(&[2, 3, 4, 5], false);
    board.settle();
    assert_eq!(board.chosen(), second);
}

#[test]
fn contact_is_exposed_when_a_reader_that_knows_it_is_removed() {
    for (removed, is_exposed) in [(2, true), (9, false)] {
        let mut board = Board::start(&[2, 3, 4], &[], NEW);
        board.settle();
        for readers in
            [vec![2, 3, 4, 9], [2, 3, 4, 9].into_iter().filter(|n| *n != removed).collect()]
        {
            let state = &board.chain.anchor.state;
            let network = &board.chain.network;
            board.watchers.follow_readers(
                Monotonic(0),
                readers.into_iter().map(key),
                state,
                network,
            );
            board.settle();
        }

        assert_eq!(board.watchers.exposure.contains(&NEW.parse().unwrap()), is_exposed);
        assert!(!board.chosen().contains(&removed));
    }
}

/// Otherwise a board without a clock chip would send a second all-clear after each power cut.
#[test]
fn statement_that_comes_before_the_clock_is_set_counts_afterwards() {
    let mut board = Board::start(&[2, 3], &[], NEW);
    board.settle();
    let Board { chain, peers, watchers } = &mut board;
    let disk = Disk::default();
    let own_key = fixture::key(1);
    let reader_key = fixture::key(2);

    let true_time = chain.network.clock.origin.plus(600_000);
    let reader = (&reader_key, &*chain.network, &chain.verifier);
    let all_clear = Told::sign(reader, key(1), Occasion::Back, true_time);
    let mut ctx = fixture::event_context(&chain.network, 0, &disk);
    let own = (&own_key, &*chain.network, &chain.verifier);
    assert!(watchers.told(&mut ctx, PeerId(2), &all_clear, &chain.anchor.state, (peers, own)));

    // Waiting alone shows nothing about the clock.
    let mut ctx = fixture::event_context(&chain.network, 600_000, &disk);
    watchers.tick(&mut ctx, &Presence::default(), peers);
    assert_eq!(watchers.notified_at(&key(1), Occasion::Back), None);

    ctx.now.wall = true_time.plus(600_000);
    watchers.tick(&mut ctx, &Presence::default(), peers);
    assert_eq!(watchers.notified_at(&key(1), Occasion::Back), Some(true_time));
}
