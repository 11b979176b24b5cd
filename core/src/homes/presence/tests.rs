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
                assert!(presence.heard_of(&mut ctx, PeerId(2), &sign, state, known));
            }
            presence.tick(&mut ctx, &peers, state);
            for (_, message) in fixture::sent(&mut ctx) {
                let Message::Watch(message) = message else { continue };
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
            assert!(presence.heard_of(&mut ctx, PeerId(2), &sign, state, known));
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
