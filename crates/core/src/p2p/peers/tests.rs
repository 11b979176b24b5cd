//! Who may stay connected, for how long, and whom we dial when.

use crate::contract::discovery::DialError;
use crate::contract::event::{Blame, Output, PeerId};
use crate::contract::event_context::EventContext;
use crate::contract::limits::Limits;
use crate::contract::tables::Batch;
use crate::fixture::{self, ChainBuilder, Disk, closed, sent};
use crate::rules::names::Names;
use crate::rules::plan::is_on_dial_list;
use crate::types::clock::{Monotonic, Now, Round};
use crate::types::endpoint::Endpoint;
use crate::types::hash::Hash;
use crate::types::host_port::HostPort;
use crate::types::key::SecretKey;
use crate::types::message::{ByeReason, Hello, PeerMessage};
use crate::types::rng::Rng;

use super::{BAN_MS, Peer, Peers, PingTime, Target};

const HELLO_TIMEOUT_MS: u64 = 10_000;

struct Fixture {
    builder: ChainBuilder,
    peers: Peers,
    disk: Disk,
}

impl Fixture {
    fn new(edits: &[(&str, &str)]) -> Fixture {
        let builder = ChainBuilder::new(fixture::network(9, edits));
        Fixture { peers: builder.peers(), builder, disk: Disk::default() }
    }

    /// Runs one event at the given time, and returns its outputs.
    fn at<T>(
        &mut self,
        ms: u64,
        act: impl FnOnce(&ChainBuilder, &mut Peers, &mut EventContext) -> T,
    ) -> (T, Vec<Output>) {
        let mut ctx = fixture::event_context(&self.builder.network, ms, &self.disk);
        let result = act(&self.builder, &mut self.peers, &mut ctx);
        (result, ctx.out.take(Batch::default()))
    }

    fn closed(
        &mut self,
        ms: u64,
        act: impl FnOnce(&ChainBuilder, &mut Peers, &mut EventContext),
    ) -> Vec<(u64, ByeReason)> {
        let mut ctx = fixture::event_context(&self.builder.network, ms, &self.disk);
        act(&self.builder, &mut self.peers, &mut ctx);
        closed(&mut ctx).into_iter().map(|(peer, reason)| (peer.0, reason)).collect()
    }

    fn dialled(&mut self, ms: u64) -> Vec<Endpoint> {
        let (_, outputs) = self.at(ms, |_, peers, ctx| peers.tick(ctx));
        let dials = outputs.into_iter().filter_map(|output| {
            if let Output::Dial { endpoint } | Output::DialMember { endpoint } = output {
                Some(endpoint)
            } else {
                None
            }
        });
        dials.collect()
    }

    fn target(&mut self, numbers: &[u8], rotate_at: u64) {
        let target = |it: &u8| Target::at(fixture::key(*it).public(), Some(fixture::endpoint(*it)));
        let list = numbers.iter().map(target).collect();
        self.peers.set_targets(list, Vec::new(), Monotonic(rotate_at));
    }

    fn connect(&mut self, ms: u64, id: u64, number: u8, dialled: bool) -> Vec<(u64, ByeReason)> {
        self.closed(ms, |builder, peers, ctx| {
            builder.connect(peers, ctx, id, number, dialled);
        })
    }
}

fn greet(
    builder: &ChainBuilder,
    peers: &mut Peers,
    ctx: &mut EventContext,
    id: u64,
    hello: &Hello,
) -> bool {
    peers.hello(ctx, PeerId(id), hello, &builder.anchor.state)
}

#[test]
fn greeting_for_another_channel_or_role_is_refused() {
    let channel = Hash([1; 32]);
    type Change = fn(&ChainBuilder, Hash, bool) -> Hello;
    let cases: [(&str, Change, Option<ByeReason>); 6] = [
        ("its own", |g, c, d| g.hello(&fixture::key(2), c, d), None),
        (
            "of another channel",
            |g, _, d| g.hello(&fixture::key(2), Hash([9; 32]), d),
            Some(ByeReason::Identity),
        ),
        (
            "of the other role",
            |g, c, d| g.hello(&fixture::key(2), c, !d),
            Some(ByeReason::Identity),
        ),
        (
            "with another's key",
            |g, c, d| Hello { key: fixture::key(3).public(), ..g.hello(&fixture::key(2), c, d) },
            Some(ByeReason::Identity),
        ),
        ("ours", |g, c, d| g.hello(&fixture::key(1), c, d), Some(ByeReason::Own)),
        ("ours, reflected", |g, c, d| g.hello(&fixture::key(1), c, !d), Some(ByeReason::Own)),
    ];
    for (name, change, expected) in cases {
        for dialled in [true, false] {
            let mut test = Fixture::new(&[]);
            let closed = test.closed(0, |builder, peers, ctx| {
                peers.connected(ctx, PeerId(1), fixture::endpoint(2), dialled, channel);
                let ready = greet(builder, peers, ctx, 1, &change(builder, channel, dialled));
                assert_eq!(ready, expected.is_none(), "{name}");
            });
            assert_eq!(
                closed,
                expected.map(|reason| (1, reason)).into_iter().collect::<Vec<_>>(),
                "{name}"
            );
        }
    }
}

#[test]
fn dialled_peer_with_another_key_than_expected_is_refused() {
    let mut test = Fixture::new(&[]);
    test.target(&[2], 1_000);
    assert_eq!(test.dialled(0), [fixture::endpoint(2)]);
    let channel = Hash([1; 32]);
    let closed = test.closed(1, |builder, peers, ctx| {
        peers.connected(ctx, PeerId(1), fixture::endpoint(2), true, channel);
        assert!(!greet(builder, peers, ctx, 1, &builder.hello(&fixture::key(3), channel, true)));
    });
    assert_eq!(closed, [(1, ByeReason::Identity)]);
}

#[test]
fn connection_without_greeting_is_closed_at_its_deadline_or_at_another_message() {
    let mut test = Fixture::new(&[]);
    test.at(5, |_, peers, ctx| {
        peers.connected(ctx, PeerId(1), fixture::endpoint(2), false, Hash([1; 32]))
    });
    assert_eq!(test.closed(5 + HELLO_TIMEOUT_MS - 1, |_, peers, ctx| peers.tick(ctx)), []);
    assert_eq!(test.peers.due(), Monotonic(5 + HELLO_TIMEOUT_MS));
    let closed = test.closed(5 + HELLO_TIMEOUT_MS, |_, peers, ctx| peers.tick(ctx));
    assert_eq!(closed, [(1, ByeReason::Timeout)]);
    test.at(20_000, |_, peers, ctx| {
        peers.connected(ctx, PeerId(2), fixture::endpoint(2), false, Hash([1; 32]))
    });
    let closed = test.closed(20_001, |_, peers, ctx| {
        assert!(!peers.spend(ctx, PeerId(2), &PeerMessage::Ping { nonce: 1 }, 6));
    });
    assert_eq!(closed, [(2, ByeReason::Protocol)]);
    test.connect(30_000, 3, 4, false);
    let closed = test.closed(30_001, |builder, peers, ctx| {
        greet(builder, peers, ctx, 3, &builder.hello(&fixture::key(4), Hash([3; 32]), false));
    });
    assert_eq!(closed, [(3, ByeReason::Protocol)], "once is enough");
}

#[test]
fn connection_dialled_by_the_lower_key_stays_when_there_are_two() {
    let own = fixture::key(1).public();
    for number in 2..=9 {
        let ours_stays = own < fixture::key(number).public();
        for we_dialled_first in [true, false] {
            let mut test = Fixture::new(&[]);
            assert_eq!(test.connect(0, 1, number, we_dialled_first), []);
            let closed = test.connect(1, 2, number, false);
            // Of two connections that the peer has dialled, the older is closed: it may be left
            // over from before a restart.
            let goes = if we_dialled_first && ours_stays { 2 } else { 1 };
            assert_eq!(closed, [(goes, ByeReason::Duplicate)], "{number}: {we_dialled_first}");
            let ready: Vec<u64> = test.peers.ready().map(|peer| peer.id.0).collect();
            assert_eq!(ready, [3 - goes]);
            assert_eq!(test.peers.ids_by_key.len(), 1);
        }
    }
}

/// A peer with any key connects from this address and greets.
fn greet_from(test: &mut Fixture, id: u64, key: &SecretKey, ip: [u8; 4]) -> Vec<(u64, ByeReason)> {
    test.closed(id, |builder, peers, ctx| {
        let (channel, endpoint) = (Hash([7; 32]), Endpoint { ip: ip.into(), port: 1 });
        peers.connected(ctx, PeerId(id), endpoint, false, channel);
        greet(builder, peers, ctx, id, &builder.hello(key, channel, false));
    })
}

fn far(id: u64) -> [u8; 4] {
    let [.., high, low] = id.to_be_bytes();
    [99, high, low, 1]
}

#[test]
fn oldest_observer_is_evicted_and_masternodes_stay() {
    let mut test = Fixture::new(&[]);
    // The observers share the masternodes' /24, and outnumber them.
    for id in 0..Limits::default().observers as u64 {
        let number = 20 + u8::try_from(id).expect("few");
        assert_eq!(test.connect(id, id, number, false), []);
    }
    for id in 50..58 {
        assert_eq!(test.connect(id, id, u8::try_from(id - 48).expect("few"), false), []);
    }
    assert_eq!(test.connect(60, 60, 100, false), [(0, ByeReason::Full)]);
    assert_eq!(test.connect(61, 61, 101, false), [(1, ByeReason::Full)]);
    assert_eq!(test.connect(62, 62, 102, true), [], "those that we dialled do not count");
    let masternodes = test.peers.masternodes().count();
    assert_eq!(masternodes, 8);
}

#[test]
fn masternode_that_has_us_on_its_dial_list_replaces_one_that_has_not() {
    let builder = ChainBuilder::new(fixture::network(60, &[("dial_count = 8", "dial_count = 2")]));
    let plan = builder.plan(Round(0));
    let own = builder.address(&fixture::key(1));
    let listed_by = |number: &u8| {
        let address = builder.address(&fixture::key(*number));
        is_on_dial_list(&builder.anchor.state, &plan, &address, &own)
    };
    let (dialling, others): (Vec<u8>, Vec<u8>) = (2..=60).partition(listed_by);
    assert!(!dialling.is_empty() && others.len() > 10, "{dialling:?}");
    let limits = Limits { accepted: 10, ..Limits::default() };
    let rng = Rng::from_text("peers");
    let (network, verifier) = (builder.network.clone(), builder.verifier.clone());
    let mut peers = Peers::new(network, fixture::key(1), verifier, limits, rng);
    peers.set_round(builder.anchor.clone(), plan);
    let mut test = Fixture { peers, builder, disk: Disk::default() };
    // The first of these masternodes connected before all others, so by age alone it would be
    // evicted.
    assert_eq!(test.connect(1, 1, dialling[0], false), []);
    for (id, number) in (2..).zip(&others[..9]) {
        assert_eq!(test.connect(id, id, *number, false), []);
    }
    assert_eq!(test.connect(20, 20, others[9], false), [(2, ByeReason::Full)]);
    for (at, number) in (0..5).zip(&dialling[1..]) {
        assert_eq!(test.connect(21 + at, 21 + at, *number, false), [(3 + at, ByeReason::Full)]);
    }
    assert!(test.peers.get(PeerId(1)).is_some());
}

#[test]
fn connections_without_hello_are_bounded_and_do_not_displace_a_registered_address() {
    let mut test = Fixture::new(&[]);
    test.peers.set_member_ips((1..=9).map(|number| fixture::endpoint(number).ip));
    let silent = |test: &mut Fixture, id: u64, ip: [u8; 4]| {
        let endpoint = Endpoint { ip: ip.into(), port: 1 };
        test.at(0, |_, peers, ctx| {
            peers.connected(ctx, PeerId(id), endpoint, false, Hash([1; 32]));
        });
    };
    let registered = [10, 0, 0, 2];
    silent(&mut test, 0, registered);
    for id in 1..500 {
        silent(&mut test, id, far(id));
    }
    let ids: Vec<u64> = test.peers.all().map(|peer| peer.id.0).collect();
    assert_eq!(ids.len(), Limits::default().greeting);
    assert_eq!((ids[0], ids.last()), (0, Some(&499)));
    // A masternode that comes from elsewhere gets in too, because it says at once who it is.
    assert_eq!(greet_from(&mut test, 600, &fixture::key(3), far(600)), [(437, ByeReason::Full)]);
    assert!(test.peers.get(PeerId(600)).is_some_and(|peer| peer.masternode));
}

#[test]
fn peer_is_pinged_at_once_and_again_and_closed_when_it_does_not_answer() {
    let mut test = Fixture::new(&[("slot_seconds = 180", "slot_seconds = 20")]);
    let mut ctx = fixture::event_context(&test.builder.network, 0, &test.disk);
    for (id, number) in [(1, 2), (2, 3)] {
        assert!(test.builder.connect(&mut test.peers, &mut ctx, id, number, false));
    }
    let now = ctx.now;
    let pings: Vec<(PeerId, u64)> = sent(&mut ctx)
        .into_iter()
        .filter_map(|(peer, message)| {
            if let PeerMessage::Ping { nonce } = message { Some((peer, nonce)) } else { None }
        })
        .collect();
    let [(PeerId(1), nonce), (PeerId(2), other)] = pings[..] else { panic!("{pings:?}") };
    test.peers.pong(now, PeerId(1), nonce, now.wall.0 + 7);
    test.peers.pong(now, PeerId(2), other.wrapping_add(1), now.wall.0);
    assert_eq!(test.peers.clock_offset_ms(now), Some(7), "a wrong nonce is no answer");
    let mut ctx = fixture::event_context(&test.builder.network, 10_000, &test.disk);
    test.peers.tick(&mut ctx);
    let pinged: Vec<u64> = sent(&mut ctx).into_iter().map(|(peer, _)| peer.0).collect();
    assert_eq!(pinged, [1], "after half a slot; the other owes an answer");
    assert_eq!(test.closed(14_999, |_, peers, ctx| peers.tick(ctx)), []);
    let closed = test.closed(15_000, |_, peers, ctx| peers.tick(ctx));
    assert_eq!(closed, [(2, ByeReason::Timeout)]);
    let closed = test.closed(25_000, |_, peers, ctx| peers.tick(ctx));
    assert_eq!(closed, [(1, ByeReason::Timeout)]);
}

#[test]
fn budget_is_spent_by_frames_and_bytes_and_grows_again() {
    let mut test = Fixture::new(&[]);
    test.connect(0, 1, 2, false);
    let ping = PeerMessage::Ping { nonce: 0 };
    let (count, _) = test
        .at(0, |_, peers, ctx| (0..).take_while(|_| peers.spend(ctx, PeerId(1), &ping, 6)).count());
    assert_eq!(count, 5_000);
    assert!(test.peers.get(PeerId(1)).is_none(), "closed");
    test.connect(0, 2, 3, false);
    let large = 8_192 * 4_999;
    let (spent, _) = test.at(0, |_, peers, ctx| {
        assert!(peers.spend(ctx, PeerId(2), &ping, large));
        peers.answered(PeerId(2), true, large);
        assert!(
            peers.spend(ctx, PeerId(2), &ping, 8_192 * 4_998),
            "what was asked for is given back"
        );
        peers.spend(ctx, PeerId(2), &ping, 6)
    });
    assert!(!spent, "1 + 4,999 - 4,999 + 1 + 4,998 are all of it");
    test.connect(0, 3, 4, false);
    test.at(0, |_, peers, ctx| assert!(peers.spend(ctx, PeerId(3), &ping, large)));
    let (spent, _) = test
        .at(3, |_, peers, ctx| (0..).take_while(|_| peers.spend(ctx, PeerId(3), &ping, 6)).count());
    assert_eq!(spent, 3, "one a millisecond");
}

#[test]
fn masternode_that_is_closed_and_comes_back_has_no_new_budget() {
    let mut test = Fixture::new(&[]);
    let ping = PeerMessage::Ping { nonce: 0 };
    for (ms, id, most) in [(0, 1, 5_000), (500, 2, 500), (1_500, 3, 1_000), (60_000, 4, 5_000)] {
        test.connect(ms, id, 2, false);
        let (spent, _) = test.at(ms, |_, peers, ctx| {
            (0..).take_while(|_| peers.spend(ctx, PeerId(id), &ping, 6)).count()
        });
        assert_eq!(spent, most, "after {ms} ms");
    }
}

#[test]
fn banned_peer_is_refused_until_its_ban_is_over() {
    let mut test = Fixture::new(&[]);
    test.target(&[2], 1_000_000);
    test.connect(0, 1, 2, true);
    let closed = test.closed(100, |_, peers, ctx| peers.ban(ctx, PeerId(1), ByeReason::Promise));
    assert_eq!(closed, [(1, ByeReason::Promise)]);
    assert_eq!(test.connect(200, 2, 2, false), [(2, ByeReason::Banned)]);
    let names = Names { network: &test.peers.network, state: None };
    let ended = test.peers.disconnects().status(Monotonic(300), names).into_iter();
    let ended: Vec<_> = ended.map(|it| (it.code, it.dialled, it.by_us, it.ended_ms)).collect();
    let fate = |code: &str, dialled, ms| (code.to_owned(), dialled, true, ms);
    assert_eq!(ended, [fate("banned", false, 100), fate("promise", true, 200)]);
    let banned = test.peers.banned(Monotonic(300), names).into_iter();
    let banned: Vec<_> = banned.map(|it| (it.code, it.left_ms)).collect();
    assert_eq!(banned, [("promise".to_owned(), BAN_MS - 200)]);
    for ms in (300..100 + BAN_MS).step_by(5_000) {
        assert_eq!(test.dialled(ms), [], "{ms}");
    }
    assert_eq!(test.peers.ban_count(), 1);
    assert_eq!(test.dialled(100 + BAN_MS + 90_000), [fixture::endpoint(2)]);
    assert_eq!(test.peers.ban_count(), 0);
    test.connect(500_000, 3, 3, false);
    test.at(500_001, |_, peers, ctx| peers.on_disconnected(ctx, PeerId(3), Blame::Malformed));
    assert_eq!(test.connect(500_002, 4, 3, false), [(4, ByeReason::Banned)]);
}

#[test]
fn failed_dial_is_tried_again_with_growing_delay() {
    let mut test = Fixture::new(&[]);
    test.target(&[2], 10_000_000);
    let mut ms = 0;
    let mut spread = (u64::MAX, 0);
    assert_eq!(test.dialled(ms), [fixture::endpoint(2)]);
    for failures in 0..30_u32 {
        test.at(ms, |_, peers, ctx| {
            peers.on_dial_failed(ctx, fixture::endpoint(2), DialError::Silent)
        });
        // No member is connected, so the wait ends at 10 s.
        let wait = 500_u64.saturating_mul(1 << failures.min(20)).min(10_000);
        let mut next = ms;
        while next < ms + 2 * wait && test.dialled(next).is_empty() {
            next = test.peers.due().0;
        }
        let waited = next - ms;
        assert!((wait * 3 / 4..wait * 5 / 4).contains(&waited), "{failures}: {waited} of {wait}");
        let part = waited * 100 / wait;
        spread = (spread.0.min(part), spread.1.max(part));
        ms = next;
    }
    assert!(spread.0 < 90 && spread.1 > 110, "{spread:?} percent: dials do not come together");
}

#[test]
fn old_connection_is_closed_when_its_replacement_is_ready() {
    let mut test = Fixture::new(&[]);
    test.target(&[2, 3, 5], 1_000);
    for (id, number) in [(1, 2), (2, 3), (3, 5)] {
        test.connect(0, id, number, true);
    }
    test.connect(0, 4, 4, false);
    test.at(2_000, |_, peers, ctx| peers.tick(ctx));
    // Of the new list, 3 and 4 are connected; 6 and 7 take the places of 2 and 5.
    test.target(&[3, 4, 6, 7], 5_000);
    let mut closed = |ms: u64| test.closed(ms, |_, peers, ctx| peers.tick(ctx));
    assert_eq!(closed(4_999), []);
    assert_eq!(closed(6_000), [], "nobody has let us in yet");
    test.connect(6_001, 5, 6, true);
    let mut closed = |ms: u64| test.closed(ms, |_, peers, ctx| peers.tick(ctx));
    assert_eq!(closed(6_002), [(1, ByeReason::Rotation)]);
    assert_eq!(closed(6_003), []);
    test.connect(6_004, 6, 7, true);
    let closed = test.closed(6_005, |_, peers, ctx| peers.tick(ctx));
    assert_eq!(closed, [(3, ByeReason::Rotation)], "those that dialled us stay");
}

#[test]
fn made_up_keys_do_not_push_a_masternode_out_of_the_ban_list() {
    let mut test = Fixture::new(&[]);
    test.connect(0, 1, 2, false);
    test.at(1, |_, peers, ctx| peers.ban(ctx, PeerId(1), ByeReason::Invalid));
    for number in 0..2_000_u64 {
        let mut seed = [200; 32];
        seed[..8].copy_from_slice(&number.to_be_bytes());
        let (id, channel) = (10 + number, Hash([1; 32]));
        test.at(2 + number, |builder, peers, ctx| {
            peers.connected(ctx, PeerId(id), fixture::endpoint(99), false, channel);
            let hello = builder.hello(&SecretKey::from_seed(seed), channel, false);
            assert!(greet(builder, peers, ctx, id, &hello));
            peers.ban(ctx, PeerId(id), ByeReason::Invalid);
        });
    }
    assert_eq!(test.connect(3_000, 5_000, 2, false), [(5_000, ByeReason::Banned)]);
}

#[test]
fn stranger_has_a_tenth_of_the_budget() {
    let mut test = Fixture::new(&[]);
    test.connect(0, 1, 20, false);
    let ping = PeerMessage::Ping { nonce: 0 };
    let spend = |peers: &mut Peers, ctx: &mut EventContext| {
        (0..).take_while(|_| peers.spend(ctx, PeerId(1), &ping, 6)).count()
    };
    let (spent, _) = test.at(1_000, |_, peers, ctx| spend(peers, ctx));
    assert_eq!(spent, 600, "500 to begin with, and 100 a second");
}

#[test]
fn clock_counts_as_ahead_when_more_than_half_of_the_dial_list_say_so() {
    const HOUR: u64 = 3_600_000;
    for liars in 0..=4 {
        let mut test = Fixture::new(&[("slot_seconds = 180", "slot_seconds = 20")]);
        test.target(&[2, 3, 4, 5], 0);
        let mut ctx = fixture::event_context(&test.builder.network, 0, &test.disk);
        for number in 2..=6 {
            assert!(test.builder.connect(&mut test.peers, &mut ctx, number.into(), number, true));
        }
        let now = ctx.now;
        for (peer, message) in sent(&mut ctx) {
            let PeerMessage::Ping { nonce } = message else { continue };
            // The last peer is not on the dial list, and always reports a wrong time.
            let lies = peer.0 < 2 + liars || peer.0 == 6;
            let clock = now.wall.0 - if lies { HOUR } else { 20_000 };
            test.peers.pong(now, peer, nonce, clock);
        }
        assert_eq!(test.peers.is_clock_ahead(now), liars > 2, "{liars} of 4");
        // A clock that was set is noticed without another answer.
        let ahead = Now { wall: now.wall.plus(8 * HOUR), ..now };
        assert!(test.peers.is_clock_ahead(ahead), "{liars} of 4");
    }
}

/// A node that has lost its database knows no members, and must not take itself for the only one.
#[test]
fn node_without_a_dial_list_stays_with_those_whom_its_operator_has_named() {
    let mut test = Fixture::new(&[]);
    assert!(test.peers.is_connected_to_members(), "it is alone");
    test.peers.set_entry_points(vec![HostPort::Ip(fixture::endpoint(2))]);
    assert!(!test.peers.is_connected_to_members());
    test.connect(0, 1, 2, true);
    assert!(test.peers.is_connected_to_members());
    test.target(&[], 1_000);
    assert_eq!(test.closed(2_000, |_, peers, ctx| peers.tick(ctx)), []);
    test.target(&[3], 3_000);
    test.connect(4_000, 2, 3, true);
    let closed = test.closed(5_000, |_, peers, ctx| peers.tick(ctx));
    assert_eq!(closed, [(1, ByeReason::Rotation)], "nobody is missing any more");
}

#[test]
fn dial_that_leads_to_a_connected_member_ends_before_that_member_learns_who_we_are() {
    for we_dialled_first in [false, true] {
        let mut test = Fixture::new(&[]);
        test.connect(0, 1, 2, we_dialled_first);
        let (_, outputs) =
            test.at(1, |builder, peers, ctx| builder.connect(peers, ctx, 2, 2, true));
        let bye = PeerMessage::Bye(ByeReason::Duplicate);
        let says_more =
            |it: &Output| matches!(it, Output::Send { message, .. } if **message != bye);
        assert!(!outputs.iter().any(says_more), "{outputs:?}");
        assert_eq!(test.peers.member(&fixture::key(2).public()), Some(PeerId(1)));
    }
}

#[test]
fn member_that_answers_at_the_endpoint_of_another_is_still_dialled_at_its_own() {
    let mut test = Fixture::new(&[]);
    test.target(&[2, 3], 0);
    test.closed(0, |builder, peers, ctx| {
        let channel = Hash([1; 32]);
        peers.connected(ctx, PeerId(1), fixture::endpoint(3), true, channel);
        assert!(greet(builder, peers, ctx, 1, &builder.hello(&fixture::key(2), channel, true)));
    });
    assert_eq!(test.dialled(1), [fixture::endpoint(2)]);
    assert_eq!(test.connect(2, 2, 2, true), [(1, ByeReason::Duplicate)]);
    assert_eq!(test.peers.member(&fixture::key(2).public()), Some(PeerId(2)));
}

#[test]
fn peer_that_dials_much_later_replaces_its_dead_connection() {
    for number in 2..=6 {
        let mut test = Fixture::new(&[]);
        test.connect(0, 1, number, true);
        assert_eq!(test.connect(HELLO_TIMEOUT_MS, 2, number, false), [(1, ByeReason::Duplicate)]);
    }
}

#[test]
fn pong_that_is_read_after_a_freeze_does_not_move_the_clock_of_its_peer() {
    let test = Fixture::new(&[]);
    let at = |ms| fixture::event_context(&test.builder.network, ms, &test.disk).now;
    let mut peer = Peer::new(PeerId(1), fixture::endpoint(2), true, Hash([1; 32]), at(0).mono);
    for (sent_ms, read_ms) in [(0, 20), (5_000, 12_000)] {
        peer.pinged(at(sent_ms).mono, 1);
        peer.ponged(at(read_ms), 1, at(sent_ms + 10).wall.0);
        assert_eq!(peer.clock_offset_ms(at(read_ms)), Some(0));
    }
}

#[test]
fn clock_of_a_peer_has_no_say_until_it_is_set() {
    let mut test = Fixture::new(&[("slot_seconds = 180", "slot_seconds = 20")]);
    test.target(&[2], 0);
    for (ms, is_set) in [(0, false), (10_000, true)] {
        let mut ctx = fixture::event_context(&test.builder.network, ms, &test.disk);
        assert!(is_set || test.builder.connect(&mut test.peers, &mut ctx, 2, 2, true));
        test.peers.tick(&mut ctx);
        let (now, clock) = (ctx.now, ctx.now.wall.0 - 3_600_000);
        for (peer, message) in sent(&mut ctx) {
            let PeerMessage::Ping { nonce } = message else { continue };
            if !is_set {
                test.peers.pong(now, peer, !nonce, clock);
            }
            test.peers.pong(now, peer, nonce, clock);
        }
        assert_eq!(test.peers.is_clock_ahead(now), is_set);
        assert_eq!(test.peers.clock_offset_ms(now).is_some(), is_set);
    }
}

#[test]
fn pings_are_due_at_the_same_time_of_day_whenever_a_node_has_started() {
    let due_after_start_at = |ms| {
        let mut test = Fixture::new(&[("slot_seconds = 180", "slot_seconds = 20")]);
        let (wall, _) = test.at(ms, |_, peers, ctx| {
            peers.tick(ctx);
            ctx.now.wall.plus(peers.due().since(ctx.now.mono))
        });
        wall.0 % 10_000
    };
    assert_eq!([1, 4_321, 17_000].map(due_after_start_at), [0; 3]);
}

#[test]
fn member_without_room_is_left_alone_for_a_while_and_is_missed_only_when_a_dial_fails() {
    let (mut test, key) = (Fixture::new(&[]), fixture::key(2).public());
    test.target(&[2], 1_000);
    assert_eq!(test.dialled(0), [fixture::endpoint(2)]);
    test.connect(1, 1, 2, true);
    test.peers.bye(PeerId(1), ByeReason::Full);
    test.at(100, |_, peers, ctx| peers.on_disconnected(ctx, PeerId(1), Blame::None));
    assert!(test.peers.is_full(&key));
    assert_eq!(test.dialled(22_000), []);
    assert_eq!(test.dialled(38_000), [fixture::endpoint(2)]);
    test.at(38_001, |_, peers, ctx| {
        peers.on_dial_failed(ctx, fixture::endpoint(2), DialError::Silent)
    });
    assert!(!test.peers.is_full(&key));
}

/// The peers of member 1 on a large public network, with member 2 connected.
fn large_network() -> Fixture {
    let builder = ChainBuilder::new(fixture::coin_network(9, &[]));
    let mut test = Fixture { peers: builder.peers(), builder, disk: Disk::default() };
    test.peers.set_member_count(Some(13));
    test.connect(0, 2, 2, false);
    test
}

#[test]
fn slow_member_of_a_large_network_gets_more_time_after_each_timeout() {
    let (mut test, mut now) = (large_network(), 0);
    for (id, limit_ms) in [(2, 15_000), (3, 30_000), (4, 45_000)] {
        assert_eq!(test.closed(now + limit_ms - 1, |_, peers, ctx| peers.tick(ctx)), []);
        now += limit_ms;
        let closed = test.closed(now, |_, peers, ctx| peers.tick(ctx));
        assert_eq!(closed, [(id, ByeReason::Timeout)]);
        test.connect(now, id + 1, 2, false);
    }
    assert_eq!(test.peers.patience(Monotonic(now + 6 * 60_000)), 1);
}

#[test]
fn first_pong_that_was_held_up_does_not_make_our_clock_seem_wrong() {
    let (network, disk) = (fixture::network(2, &[]), Disk::default());
    let at = |ms| fixture::event_context(&network, ms, &disk).now;
    for (ahead_ms, expected_ms) in [(0, 0), (60_000, 64_000)] {
        let mut peer = Peer::new(PeerId(1), fixture::endpoint(2), true, Hash([0; 32]), at(0).mono);
        peer.pinged(at(0).mono, 7);
        peer.ponged(at(8_000), 7, at(8_000 + ahead_ms).wall.0);
        assert_eq!(peer.clock_offset_ms(at(8_000)), Some(expected_ms));
    }
}

#[test]
fn members_of_a_coin_take_turns_and_ping_a_silent_one_as_soon_as_ever() {
    let (test, disk) = (large_network(), Disk::default());
    let (network, keys) = (&test.peers.network, [1, 2].map(|it| fixture::key(it).public()));
    for running in [2, 1] {
        let mut ends = [keys[1], keys[0]].map(|key| {
            let mut peer = test.peers.get(PeerId(2)).unwrap().clone();
            peer.key = Some(key);
            peer
        });
        let (mut ms, mut pingers) = (0, Vec::new());
        while ms < 120_000 {
            let now = fixture::event_context(network, ms, &disk).now;
            let time = PingTime::new(now, network);
            for side in 0..running {
                if ms == 0 || time.is_due_for(&ends[side], &keys[side]) {
                    ends[side].pinged(now.mono, 0);
                    ends[side].ponged(now, 0, now.wall.0);
                    ends[1 - side].record_their_ping(now.mono);
                    pingers.extend((ms > 0).then_some(side));
                }
            }
            ms += time.next().since(now.mono);
        }
        let intervals = 120_000 / (network.clock.slot_ms / 2).clamp(5_000, 20_000);
        assert!((intervals - 1..=intervals).contains(&(pingers.len() as u64)), "{pingers:?}");
        assert!(running == 1 || pingers.windows(2).all(|it| it[0] != it[1]), "{pingers:?}");
    }
}
