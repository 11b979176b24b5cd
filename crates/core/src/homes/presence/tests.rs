//! Tests of [`Presence`].

use super::*;
use crate::fixture::{self, ChainBuilder, Disk, key};
use crate::p2p::peers::Target;

/// Members 3 and 4 run an old version behind closed ports, so member 2 answers our searches for
/// them, a second later.
#[test]
fn members_known_only_by_life_signs_stay_there_even_if_their_clocks_are_ahead() {
    for ahead_ms in [0, 2_500, 40_000] {
        let builder = ChainBuilder::new(fixture::network(4, &[]));
        let (network, state) = (&*builder.network, &builder.anchor.state);
        let (mut peers, disk, own) = (builder.peers(), Disk::default(), key(1));
        let targets = [2, 3, 4].map(|it| Target::at(key(it).public(), None));
        peers.set_targets(targets.to_vec(), Vec::new(), Monotonic(0));
        builder.connect(&mut peers, &mut fixture::event_context(network, 0, &disk), 2, 2, false);
        let (mut presence, mut answers) = (Presence::default(), Vec::new());
        let mut held_by_2: BTreeMap<PublicKey, LifeSign> = BTreeMap::new();
        for second in 0..600 {
            let mut ctx = fixture::event_context(network, second * 1_000, &disk);
            for sign in std::mem::take(&mut answers) {
                let known = (&peers, (&own, network, &builder.verifier));
                assert!(presence.on_life_sign(&mut ctx, PeerId(2), &sign, state, known));
            }
            presence.tick(&mut ctx, &peers, state);
            for (_, message) in fixture::sent(&mut ctx) {
                let PeerMessage::Watch(message) = message else { continue };
                let WatchMessage::Search { member, lost_at } = *message else { continue };
                let sought = if member == key(3).public() { key(3) } else { key(4) };
                let identity = (&sought, network, &builder.verifier);
                let fresh = LifeSign::sign(identity, ctx.now.wall.plus(ahead_ms), false, false);
                let held = held_by_2.get(&member).filter(|sign| sign.at >= lost_at).copied();
                held_by_2.insert(member, held.unwrap_or(fresh));
                answers.push(held.unwrap_or(fresh));
            }
            assert_eq!(presence.cut_off(), None, "{ahead_ms} ms ahead, second {second}");
            let is_there = presence.is_there(&key(3).public());
            assert!(is_there || second < 20, "{ahead_ms} ms ahead, second {second}");
        }
    }
}

#[test]
fn connected_member_can_be_a_watcher_whatever_its_clock_shows() {
    for (first_ms, second_ms) in [(0, 3_600_000), (50_000, 0), (0, 1)] {
        let builder = ChainBuilder::new(fixture::network(4, &[]));
        let (network, state) = (&*builder.network, &builder.anchor.state);
        let (mut peers, disk, own, other) = (builder.peers(), Disk::default(), key(1), key(2));
        let mut ctx = fixture::event_context(network, 0, &disk);
        builder.connect(&mut peers, &mut ctx, 2, 2, false);
        let mut presence = Presence::default();
        for (ahead_ms, can_tell) in [(first_ms, false), (second_ms, true)] {
            let identity = (&other, network, &builder.verifier);
            let sign = LifeSign::sign(identity, ctx.now.wall.plus(ahead_ms), false, can_tell);
            let known = (&peers, (&own, network, &builder.verifier));
            assert!(presence.on_life_sign(&mut ctx, PeerId(2), &sign, state, known));
            assert_eq!(presence.can_tell(&other.public()), can_tell, "{ahead_ms} ms ahead");
        }
    }
}

#[test]
fn newcomer_that_is_on_no_dial_list_is_missed_once_it_was_connected() {
    let builder = ChainBuilder::new(fixture::network(4, &[]));
    let (disk, mut presence) = (Disk::default(), Presence::default());
    for second in 0..90 {
        let mut ctx = fixture::event_context(&builder.network, second * 1_000, &disk);
        let mut peers = builder.peers();
        peers.set_member_count(Some(4));
        assert!(second > 0 || builder.connect(&mut peers, &mut ctx, 2, 2, false));
        presence.tick(&mut ctx, &peers, &builder.anchor.state);
    }
    assert!(presence.away(&key(2).public()).is_some());
    assert_eq!(presence.missing(&key(3).public()), None, "it has never been here");
}

/// Member 3 was our peer until a moment after member 2 lost it. So the life sign that satisfies
/// member 2 is too old for us.
#[test]
fn relay_in_a_large_network_searches_again_if_the_answer_is_older_than_its_own_news() {
    let builder = ChainBuilder::new(fixture::network(4, &[]));
    let (network, state) = (&*builder.network, &builder.anchor.state);
    let (mut peers, disk, own, sought) = (builder.peers(), Disk::default(), key(1), key(3));
    peers.pretend_large_network();
    let at = |second: u64| fixture::event_context(network, second * 1_000, &disk);
    builder.connect(&mut peers, &mut at(0), 2, 2, false);
    let known = (&peers, (&own, network, &builder.verifier));
    let sign_at =
        |it| LifeSign::sign((&sought, network, &builder.verifier), at(it).now.wall, false, false);
    let mut presence = Presence::default();
    presence.tick(&mut at(0), &peers, state);
    presence.members.entry(sought.public()).or_default().seen_at = Some(at(3).now.wall);
    presence.sought(&mut at(16), PeerId(2), (sought.public(), at(1).now.wall), state, known);
    assert!(presence.on_life_sign(&mut at(16), PeerId(2), &sign_at(2), state, known));
    for second in 17..120 {
        let mut ctx = at(second);
        presence.tick(&mut ctx, &peers, state);
        if !fixture::sent(&mut ctx).is_empty() {
            assert!(presence.on_life_sign(&mut ctx, PeerId(2), &sign_at(second), state, known));
        }
        assert_eq!(presence.away(&sought.public()), None, "second {second}");
    }
}
