//! Tests how whole nodes seal rounds, also when a voter is absent or crashes.

use super::*;
use crate::contract::event::Blame;
use crate::types::clock::SealIndex;

#[test]
fn round_is_sealed_in_its_seal_slot() {
    for nodes in [1, 2] {
        let mut world = World::of_coin(nodes);
        world.run_until(6 * SLOT_MS - SLOT_MS / 2);
        for node in &world.nodes {
            let seal = node.status(world.now()).seal;
            assert_eq!(
                (seal.index, seal.round, seal.adopted),
                (SealIndex(1), Round(0), SealIndex(1)),
                "{seal:?}"
            );
            assert!(seal.delay_ms.is_some_and(|ms| ms <= SLOT_MS / 2), "{seal:?}");
        }
        world.run_until(3 * 6 * SLOT_MS);
        for node in &world.nodes {
            let seal = node.status(world.now()).seal;
            assert_eq!((seal.index, seal.adopted), (SealIndex(3), SealIndex(3)), "{seal:?}");
        }
    }
}

/// With a pace the seal slot may have blocks too.
#[test]
fn round_among_friends_is_sealed_when_its_seal_slot_has_ended() {
    let mut world = World::new(2);
    let sealed = |world: &World| {
        Vec::from_iter(world.nodes.iter().map(|node| node.status(world.now()).seal.adopted))
    };

    world.run_until(6 * SLOT_MS - 100);
    assert_eq!(sealed(&world), [SealIndex(0); 2]);

    world.run_until(6 * SLOT_MS + SLOT_MS / 2);
    assert_eq!(sealed(&world), [SealIndex(1); 2]);
}

#[test]
fn status_names_the_voters_that_sealing_waits_for() {
    let mut world = World::of_coin(2);
    world.run_until(6 * SLOT_MS);
    world.down = Some(1);
    world.deliver(0, Input::Disconnected { peer: PeerId(1), fault: Blame::None });
    let seal = |world: &World| world.nodes[0].status(world.now()).seal;
    assert_eq!((seal(&world).index, seal(&world).age_rounds), (SealIndex(1), Some(1)));
    assert_eq!(seal(&world).open, None, "nothing is to be sealed");

    world.run_until(11 * SLOT_MS + 200);
    let open = seal(&world).open.expect("round 1 is over");
    let absent = world.network.address_of(&fixture::key(2).public()).to_string();
    assert_eq!((open.index, open.view, open.late), (SealIndex(2), 0, false), "it has just begun");
    assert_eq!((open.voted_percent, open.needed_percent), (50, 67));
    assert_eq!((open.missing, open.missing_count), (vec![absent], 1));
    world.run_until(12 * SLOT_MS + 200);
    let open = seal(&world).open.expect("nobody else can vote");
    assert!(open.late && open.open_ms >= SLOT_MS, "{open:?}");
    assert_eq!(seal(&world).age_rounds, Some(2));

    world.down = None;
    for node in [0, 1] {
        world.deliver(node, Input::Disconnected { peer: PeerId(1), fault: Blame::None });
    }
    world.run_until(18 * SLOT_MS);
    let seal = seal(&world);
    assert_eq!((seal.round, seal.age_rounds, seal.open), (Round(2), Some(1), None));
}

/// Whichever of the two nodes proposes, in one of the runs node 0 has sent its prepare, and dies
/// before its commit.
#[test]
fn status_names_a_voter_that_dies_between_two_of_its_votes() {
    for vote in 1..=3 {
        let mut world = World::new(2);
        world.death = Some(Death { vote, outputs: 0 });
        let is_dead_after = |slots: &u64| {
            world.run_until(slots * SLOT_MS);
            world.down == Some(0)
        };
        let slots = [6, 12].into_iter().find(is_dead_after).expect("two seals have three votes");
        world.deliver(1, Input::Disconnected { peer: PeerId(1), fault: Blame::None });
        world.run_until((slots + 2) * SLOT_MS);
        let open = world.nodes[1].status(world.now()).seal.open.expect("it cannot seal alone");
        let dead = world.network.address_of(&fixture::key(1).public()).to_string();
        assert_eq!((open.missing, open.voted_percent), (vec![dead], 50), "before vote {vote}");
    }
}

#[test]
fn view_without_its_proposer_fails_and_the_next_one_is_reported() {
    let mut network = (*network(2)).clone();
    // Node 0 has more than two thirds of the weight; the proposers are drawn without regard to it.
    network.founders[0].weight = 3;
    let mut world = World::of(Rc::new(network), 2);
    world.run_until(6 * SLOT_MS);
    assert_eq!(world.nodes[0].status(world.now()).seal.index, SealIndex(1));
    assert_eq!(world.entered, [], "each proposer was there");

    world.down = Some(1);
    world.deliver(0, Input::Disconnected { peer: PeerId(1), fault: Blame::None });
    world.run_until(12 * 6 * SLOT_MS);
    let seal = world.nodes[0].status(world.now()).seal;
    assert!(seal.index >= SealIndex(10) && seal.age_rounds <= Some(2), "it seals alone: {seal:?}");
    let entered = &world.entered;
    assert!(entered.iter().any(|(index, view)| *index > SealIndex(1) && *view == 1), "{entered:?}");
    assert!(entered.iter().all(|(_, view)| *view > 0), "the first is no news: {entered:?}");
    // The views are reported in order, and none twice.
    assert!(entered.is_sorted_by(|a, b| a < b), "{entered:?}");
    for (index, view) in entered.iter().filter(|(_, view)| *view > 1) {
        assert!(entered.contains(&(*index, view - 1)), "{entered:?}");
    }
}

/// Crashes node 0 after `outputs` outputs of its `vote`-th vote, restarts it, and checks that it
/// never votes twice. Returns false if that crash point was never reached.
fn dies_voting(is_coin: bool, vote: usize, outputs: usize, away_ms: u64) -> bool {
    let (mut world, voting_ms) =
        if is_coin { (World::of_coin(2), 5 * SLOT_MS) } else { (World::new(2), 6 * SLOT_MS) };
    world.run_until(voting_ms - 100);
    world.death = Some(Death { vote, outputs });
    world.run_until(voting_ms + 400);
    if world.down.is_none() {
        return false;
    }
    world.run_until(voting_ms + away_ms);
    world.down = None;
    world.nodes[0] = world.open(0);
    world.deliver(1, Input::Disconnected { peer: PeerId(1), fault: Blame::None });
    world.run_until(voting_ms + away_ms + 2 * 6 * SLOT_MS);

    let case = format!("coin: {is_coin}, vote {vote}, {outputs} effects, back after {away_ms} ms");
    for (position, values) in &world.voted {
        assert_eq!(values.len(), 1, "{case}: two votes for {position:?}: {values:?}");
    }
    let seals: Vec<_> = world.nodes.iter().map(|node| node.status(world.now()).seal).collect();
    assert_eq!(seals[0].adopted, seals[1].adopted, "{case}: {seals:?}");
    let rounds = (5 * SLOT_MS + away_ms) / (6 * SLOT_MS) + 1;
    assert!(seals[0].round >= Round(rounds), "{case}: sealing goes on: {seals:?}");
    true
}

#[test]
fn crash_after_any_effect_of_voting_leads_to_no_second_vote() {
    // The node returns within the same view, after some views, or a whole round later.
    for (is_coin, away_ms) in [(true, 500), (true, 1_500), (true, 6 * SLOT_MS), (false, 500)] {
        let mut votes = 0;
        while dies_voting(is_coin, votes + 1, 0, away_ms) {
            votes += 1;
            let dies_after = |outputs: &usize| dies_voting(is_coin, votes, *outputs, away_ms);
            assert!((1..).take_while(dies_after).count() >= 2);
        }
        assert!(votes >= 2, "it prepares and commits at least");
    }
}
