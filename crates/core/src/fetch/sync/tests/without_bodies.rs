//! A peer shows the headers of a heavy chain, and nobody has its bodies.

use super::*;

#[test]
fn headers_whose_bodies_are_nowhere_fill_one_window_and_leave_room_for_a_better_chain() {
    let mut test = Fixture::with_rules_1();
    // The first chain has a block in every second slot. The better one has one in every slot, and
    // they share none.
    let hollow = test.line(1, 2, WINDOW_MAX + 100);
    let better = test.line(0, 1, hollow.len() + 100);
    test.join(2, 2, tip_at(tip_of(&hollow).point, 99_999), Behaviour::Hollow(hollow.clone()));
    assert_eq!(test.run(&better, 8 * ANSWER_MS), None);
    assert_eq!(fixture::headers_ahead(&test.chain), WINDOW_MAX, "no more than a window");
    test.event(|test, ctx| test.peers.on_disconnected(ctx, PeerId(2), Blame::None));
    test.join(3, 3, tip_of(&better), Behaviour::Honest(better.clone()));
    assert!(test.run(&better, 10 * 60_000).is_some());
    assert!(fixture::headers_ahead(&test.chain) <= WINDOW_MAX);
}

/// A node that holds the headers of a long chain whose bodies nobody has. The peer that sent them
/// is gone.
fn with_headers_without_bodies() -> Fixture {
    let mut test = Fixture::for_unsealed(200);
    let hollow = test.line(1, 2, 200);
    test.join(2, 2, tip_of(&hollow), Behaviour::Hollow(hollow.clone()));
    assert_eq!(test.run(&hollow, 1_000), None);
    test.event(|test, ctx| test.peers.on_disconnected(ctx, PeerId(2), Blame::None));
    test
}

#[test]
fn lighter_chain_is_fetched_as_soon_as_the_heavier_one_stalls() {
    let mut test = with_headers_without_bodies();
    let blocks = test.line(0, 1, 9);
    test.join(3, 3, tip_of(&blocks), Behaviour::Honest(blocks.clone()));
    assert!(test.run(&blocks, 2 * ANSWER_MS).is_some());
}

#[test]
fn lighter_chain_that_has_stalled_once_gets_another_turn() {
    let mut test = with_headers_without_bodies();
    let blocks = test.line(0, 1, 9);
    test.join(3, 3, tip_of(&blocks), Behaviour::Hollow(blocks.clone()));
    assert_eq!(test.run(&blocks, 20 * ANSWER_MS), None);
    test.join(4, 4, tip_of(&blocks), Behaviour::Honest(blocks.clone()));
    assert!(test.run(&blocks, 3 * ANSWER_MS).is_some());
}

#[test]
fn flood_of_tips_and_unwanted_answers_causes_few_looks_at_the_chain() {
    let mut test = with_headers_without_bodies();
    let tip = tip_at(genesis(&test.builder.network), 0);
    test.join(3, 3, tip, Behaviour::Gone);
    let mut looks = BTreeSet::new();
    for _ in 0..1_000 {
        test.ms += 1;
        test.event(|test, _| test.show(3, tip));
        test.receive(PeerId(3), &PeerMessage::Intersect { request: 0, point: tip.point });
        test.receive(PeerId(3), &PeerMessage::Headers { request: 0, headers: Vec::new() });
        test.receive(PeerId(3), &PeerMessage::Bodies { request: 0, bodies: vec![Vec::new()] });
        looks.insert(test.sync.ticked_at);
    }
    assert_eq!(looks.len(), 11);
}

#[test]
fn chain_stalls_although_it_gets_a_new_header_now_and_then() {
    let mut test = Fixture::new();
    let (hollow, blocks) = (test.line(1, 2, 60), test.line(0, 1, 9));
    test.join(2, 2, tip_of(&hollow[..40]), Behaviour::Hollow(hollow[..40].to_vec().into()));
    assert_eq!(test.run(&hollow, 1_000), None);
    test.join(3, 3, tip_of(&blocks), Behaviour::Honest(blocks.clone()));
    for length in 41..=46 {
        test.natures.insert(PeerId(2), Behaviour::Hollow(hollow[..length].to_vec().into()));
        test.event(|test, _| test.show(2, tip_of(&hollow[..length])));
        test.run(&hollow, ANSWER_MS / 2);
        assert_eq!(fixture::headers_ahead(&test.chain), length);
    }
    assert_eq!(test.chain.tip().point, tip_of(&blocks).point);
}

/// The others may be locked on this block. Until we have it, nothing is sealed.
#[test]
fn block_that_voters_agree_on_gets_another_turn_after_it_has_stalled() {
    let mut test = Fixture::new();
    let (ours, fork) = (test.line(0, 1, 9), test.line(1, 2, 3));
    test.join(2, 2, tip_of(&ours), Behaviour::Honest(ours.clone()));
    assert!(test.run(&ours, ANSWER_MS).is_some());
    let agreed = tip_of(&fork).point;
    test.event(|test, ctx| {
        for block in fork.iter() {
            test.chain.add_header(ctx.now, Rc::new(block.header.clone()), false, &ctx.db);
        }
        test.chain.want(Some(agreed));
        test.sync.wake();
    });
    test.run(&[], 3 * ANSWER_MS);
    assert!(!test.sync.stalled.is_empty());
    test.join(3, 3, tip_of(&fork), Behaviour::Honest(fork.clone()));
    test.run(&[], ANSWER_MS);
    assert!(test.chain.entry(&agreed.hash).is_some_and(|entry| entry.full));
}

/// After a long outage, one juror can sign a better chain for all the slots that were missed.
#[test]
fn block_that_voters_agree_on_comes_before_a_better_chain_that_arrives_slowly() {
    let mut test = Fixture::for_unsealed(200);
    let (slow, fork) = (test.line(0, 1, 200), test.line(1, 2, 3));
    let agreed = tip_of(&fork).point;
    test.event(|test, ctx| {
        for block in slow.iter().chain(fork.iter()) {
            test.chain.add_header(ctx.now, Rc::new(block.header.clone()), false, &ctx.db);
        }
        test.chain.want(Some(agreed));
        test.sync.wake();
    });
    test.join(2, 2, tip_at(tip_of(&slow).point, 0), Behaviour::Drips(slow.clone()));
    // This member has left the fork. If it still showed it, `ask_bodies_of_other_chain` would fetch
    // the fork whatever the target is.
    test.join(3, 3, tip_at(tip_of(&slow).point, 0), Behaviour::Honest(fork.clone()));
    for _ in 0..12 {
        // A peer that gives too few bodies is asked again only after it has shown its tip anew.
        test.event(|test, _| test.show(2, tip_at(tip_of(&slow).point, 0)));
        test.run(&[], ANSWER_MS / 4);
    }
    assert!(test.chain.entry(&agreed.hash).is_some_and(|entry| entry.full));
}

/// Keeps a node waiting for bodies while four peers with these keys claim the highest tip, and
/// answer as `behaviour` says. Between the requests they clear their failure scores, as they can
/// with cheap answers to other requests. Returns whether all bodies came in time.
fn fetches_despite_peers_with_clean_scores(
    hostile: [u8; 4],
    behaviour: fn(Rc<Vec<Block>>) -> Behaviour,
    answer_times: u64,
) -> bool {
    let mut test = Fixture::for_unsealed(60);
    let blocks = test.line(0, 1, 60);
    for number in hostile {
        let tip = tip_at(Point { height: Height(9_999), ..tip_of(&blocks).point }, 0);
        test.join(number.into(), number, tip, behaviour(blocks.clone()));
    }
    test.join(2, 2, tip_at(tip_of(&blocks).point, 0), Behaviour::Honest(blocks.clone()));
    let clear_scores = |test: &mut Fixture| {
        for number in hostile.repeat(40) {
            test.peers.rate(PeerId(number.into()), true, 0, ANSWER_MS);
            test.sync.on_tip_moved(PeerId(number.into()));
        }
    };
    clear_scores(&mut test);
    test.event(|test, ctx| {
        for block in blocks.iter() {
            test.chain.add_header(ctx.now, Rc::new(block.header.clone()), false, &ctx.db);
        }
        test.sync.wake();
    });
    (0..2 * answer_times).any(|_| {
        clear_scores(&mut test);
        test.run(&blocks, ANSWER_MS / 2).is_some()
    })
}

#[test]
fn strangers_with_clean_scores_are_not_asked_for_bodies_before_a_member() {
    assert!(fetches_despite_peers_with_clean_scores([21, 22, 23, 24], |_| Behaviour::Stalls, 1));
}

#[test]
fn members_with_clean_scores_cannot_keep_the_lowest_bodies_back_for_ever() {
    assert!(fetches_despite_peers_with_clean_scores([3, 4, 5, 6], |_| Behaviour::Stalls, 20));
}

/// A body comes in each answer time, so the chain never counts as stalled.
#[test]
fn members_with_clean_scores_cannot_take_turns_at_delivering_one_body() {
    assert!(fetches_despite_peers_with_clean_scores([3, 4, 5, 6], Behaviour::Drips, 20));
}
