//! The honest chain is better than ours, but it never becomes the target.

use super::*;
use crate::blocks::chain::INCOMPLETE_MAX;
use crate::types::message::Tip;

impl Fixture {
    /// `count` chains of headers without bodies, each heavier than the one before and than 20
    /// blocks in a row. They begin with different blocks, and share no slot with the first 20.
    fn heavy_chains(&self, count: usize) -> Vec<Rc<Vec<Block>>> {
        (0..count).map(|index| self.line(20 + index as u64, 100, 25 + index)).collect()
    }

    /// The hostile member 3 shows this chain, and delivers its headers only.
    fn show_hollow(&mut self, chain: &Rc<Vec<Block>>) {
        self.natures.insert(PeerId(3), Behaviour::Hollow(chain.clone()));
        self.event(|test, _| test.show(3, Tip { weight: 99_999, ..tip_of(chain) }));
    }
}

/// Each new chain becomes the target before the one before it has stalled.
#[test]
fn honest_chain_is_fetched_although_ever_heavier_ones_without_bodies_are_shown() {
    fetch_despite_ever_heavier_chains(Fixture::new());
    // Only under rules 1 does a node pass over a tip for being lighter.
    fetch_despite_ever_heavier_chains(Fixture::with_rules_1());
}

fn fetch_despite_ever_heavier_chains(mut test: Fixture) {
    let (honest, hollow) = (test.line(0, 1, 20), test.heavy_chains(12));
    test.join(3, 3, tip_of(&hollow[0]), Behaviour::Hollow(hollow[0].clone()));
    test.run(&[], ANSWER_MS / 2);
    test.join(2, 2, tip_of(&honest), Behaviour::Honest(honest.clone()));
    for chain in &hollow[1..] {
        test.show_hollow(chain);
        test.run(&[], ANSWER_MS / 2);
        assert_eq!(test.sync.target, Some(tip_of(chain).point.hash));
    }
    assert_eq!(test.chain.tip().point, tip_of(&honest).point);
}

/// The honest member is slow, so more hostile headers come while we wait for its bodies.
#[test]
fn chain_that_a_member_shows_stays_when_heavier_forks_fill_the_tree() {
    let mut test = Fixture::for_unsealed(90);
    let (honest, hollow) = (test.line(0, 1, 20), test.heavy_chains(66));
    test.join(2, 2, tip_of(&honest), Behaviour::Hollow(honest.clone()));
    test.join(3, 3, tip_at(genesis(&test.builder.network), 0), Behaviour::Gone);
    test.run(&[], ANSWER_MS / 4);
    for chain in &hollow {
        test.show_hollow(chain);
        test.run(&[], ANSWER_MS / 4);
        assert!(test.chain.entry(&tip_of(chain).point.hash).is_some());
        assert!(test.chain.entry(&tip_of(&honest).point.hash).is_some());
    }
    assert_eq!(test.chain.tip_count(), 64);
}

/// A round adds to the weight only once for each forger. So one juror's blocks in all its slots
/// weigh less than ours in every round.
#[test]
fn better_chain_is_followed_although_its_first_window_is_lighter_than_ours() {
    let mut test = Fixture::with_rules_1();
    let mut theirs = test.chain_through(&test.slots_of_one_juror(WINDOW_MAX + HEADERS_MAX), 2);
    let end = fixture::end_of(&theirs[theirs.len() - 1]);
    let rounds = end.at.expect("a block").0.0 + 1;
    test.ms = (rounds + 10) * 20 * SLOT_MS;
    // Ours is only just heavier than their first window, so more than half of that window is above
    // our tip.
    let window: BTreeSet<_> =
        theirs[..WINDOW_MAX].iter().map(|it| it.header.header.round).collect();
    let ours = test.line(1, 19, window.len() + 5);
    assert!(ours.len() < WINDOW_MAX / 2);
    theirs.extend(test.builder.line(&end, rounds * 19, 1, 60));
    test.join(2, 2, tip_of(&ours), Behaviour::Honest(ours.clone()));
    assert!(test.run(&ours, 10 * ANSWER_MS).is_some());
    test.join(3, 3, tip_of(&theirs), Behaviour::Honest(Rc::new(theirs.clone())));
    assert!(test.run(&theirs, 3 * ANSWER_MS).is_some(), "the pause ends before its time is up");
}

/// The hostile member shows one invented tip after another, and answers with the same headers of a
/// lighter chain. That keeps its failure score at zero.
#[test]
fn honest_member_with_the_worst_score_gets_its_turn_for_headers() {
    let mut test = Fixture::new();
    let honest = test.line(0, 19, 30);
    let lighter = Rc::new(test.chain_through(&test.slots_of_one_juror(25), 2));
    test.join(2, 2, tip_of(&honest[..20]), Behaviour::Honest(Rc::new(honest[..20].to_vec())));
    assert!(test.run(&honest[..20], ANSWER_MS).is_some());
    test.natures.insert(PeerId(2), Behaviour::Honest(honest.clone()));
    test.join(3, 3, tip_of(&lighter), Behaviour::Hollow(lighter.clone()));
    (0..9).for_each(|_| test.peers.failed(PeerId(2)));
    // Each request takes two trips. He answers in a quarter of the time that he may take, which
    // still counts as fast.
    test.trip_ms = ANSWER_MS / 4;
    for step in 0..80 {
        let point = Point { height: Height(25), hash: BlockHash(Hash([step; 32])) };
        test.event(|test, _| {
            test.show(3, tip_at(point, 99));
            test.show(2, tip_of(&honest));
        });
        test.run(&[], ANSWER_MS / 4);
    }
    assert_eq!(test.chain.tip().point, tip_of(&honest).point);
}

#[test]
fn member_that_drips_the_bodies_of_a_full_window_does_not_keep_us_from_asking_others() {
    let mut test = Fixture::with_rules_1();
    let (honest, long) = (test.line(0, 1, 20), test.line(20, 1, WINDOW_MAX + HEADERS_MAX));
    test.join(3, 3, tip_of(&long), Behaviour::Hollow(long.clone()));
    test.run(&[], ANSWER_MS / 2);
    assert!(test.sync.headers.as_ref().is_some_and(|request| request.paused_at().is_some()));
    test.natures.insert(PeerId(3), Behaviour::Drips(long.clone()));
    test.join(2, 2, Tip { weight: 99_999, ..tip_of(&honest) }, Behaviour::Honest(honest.clone()));
    for _ in 0..6 {
        // A peer that has sent too few bodies is asked again only when it shows its tip anew.
        test.event(|test, _| test.show(3, tip_of(&long)));
        test.run(&[], ANSWER_MS);
    }
    assert!(test.chain.tip().point.height.0 > 3, "bodies kept coming");
    assert!(test.chain.entry(&tip_of(&honest).point.hash).is_some());
}

/// Six hostile members fill the tree with headers. The honest headers push some of them out, and
/// are pushed out in turn when these are fetched again. Both chains are shown by members, so only
/// their weight would decide.
#[test]
fn honest_headers_stay_in_an_overfull_tree_until_their_bodies_have_come() {
    fetch_into_an_overfull_tree(20);
    // These fill an answer exactly, so the last answer is empty.
    fetch_into_an_overfull_tree(HEADERS_MAX);
}

fn fetch_into_an_overfull_tree(honest_blocks: usize) {
    let mut test = Fixture::for_unsealed(768);
    let honest = test.line(0, 1, honest_blocks);
    // Together these chains leave only four places in the tree.
    let length = INCOMPLETE_MAX / 6;
    let lighter = test.line(1_000, 1, length);
    let heavier = [0, 1, 2, 3, 4].map(|index| test.line(4_000 + index, 5, length));
    let has_tip = |test: &Fixture, chain| test.chain.entry(&tip_of(chain).point.hash).is_some();
    for (number, chain) in [3, 6, 7, 8, 9].into_iter().zip(&heavier) {
        test.join(number.into(), number, tip_of(chain), Behaviour::Hollow(chain.clone()));
    }
    test.join(4, 4, tip_of(&lighter), Behaviour::Hollow(lighter.clone()));
    test.run(&[], ANSWER_MS / 2);
    assert!(heavier.iter().chain([&lighter]).all(|chain| has_tip(&test, chain)));

    // Its bodies do not come at first, as if a hostile member held the request for them.
    test.join(2, 2, tip_of(&honest), Behaviour::Hollow(honest.clone()));
    test.run(&[], ANSWER_MS / 4);
    assert_eq!([&honest, &lighter].map(|chain| has_tip(&test, chain)), [true, false]);
    test.join(5, 5, tip_of(&lighter), Behaviour::Hollow(lighter.clone()));
    test.run(&[], ANSWER_MS / 4);
    assert!(has_tip(&test, &honest), "it was pushed out");

    test.natures.insert(PeerId(2), Behaviour::Honest(honest.clone()));
    assert!(test.run(&honest, 2 * ANSWER_MS).is_some());
    test.run(&[], ANSWER_MS / 4);
    assert!(has_tip(&test, &lighter), "the others are asked as soon as the bodies are here");

    // Nobody has the bodies of that chain, and still the wait for them ends.
    let longer = test.line(0, 1, honest_blocks + 5);
    test.natures.insert(PeerId(2), Behaviour::Honest(longer.clone()));
    test.event(|test, _| test.show(2, tip_of(&longer)));
    assert!(test.run(&longer, 5 * ANSWER_MS).is_some());
}
