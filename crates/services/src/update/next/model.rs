//! A model of the updater's life: publishers and one board, with every short sequence of troubles and
//! drawn long ones.
//!
//! The board runs the shipped decisions: `next_step`, the trial, and all changes of the memory. It
//! leaves out signatures, of which it only counts the signers, and the wait for its turn.
//!
//! *Never* does the board trust publishers for whom neither its owner nor most of its earlier keys
//! have spoken, return to retired ones, or move while it is pinned. And *there is a way out*: when the
//! troubles end, it gets the newest release, or names a remedy that brings it there.

use hypernode_core::types::rng::Rng;

use crate::update::stuck::Remedy;
use board::Board;
use publishers::{Publishers, Quality};

mod board;
mod publishers;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Event {
    Release(Quality),
    /// The publishers move to a new address with the same keys.
    Move,
    /// They replace a lost key by a bridge, whose package fails its trial.
    LoseKey,
    /// They move, and their next release can follow only the bridge's version.
    DropOldVersions,
    /// They cannot sign a bridge, and begin anew.
    LoseMostKeys,
    /// They name another key at the same address, which our tools refuse.
    SwapKey,
    /// They sign a bridge back to their first address.
    MoveBack,
    /// Nobody renews the release in time.
    RenewLate,
    /// Somebody serves each earlier file at the board's address, and a bridge with one stolen key.
    OldFiles,
    /// The board is put into a drawer, or taken out.
    Drawer,
    /// From now on, each run of the timer is tried again and again, and cut off one write later.
    PowerCuts,
    Pin,
    UpdateByHand,
    RollBackByHand,
}

const EVENTS: [Event; 16] = [
    Event::Release(Quality::Good),
    Event::Release(Quality::FailsTrial),
    Event::Release(Quality::CrashesLater),
    Event::Move,
    Event::LoseKey,
    Event::DropOldVersions,
    Event::LoseMostKeys,
    Event::SwapKey,
    Event::MoveBack,
    Event::RenewLate,
    Event::OldFiles,
    Event::Drawer,
    Event::PowerCuts,
    Event::Pin,
    Event::UpdateByHand,
    Event::RollBackByHand,
];

/// One for a pin, one for other keys, and one for a version that is too old.
const REMEDIES_MAX: usize = 3;

impl Event {
    /// Whether the owner may have to act after it.
    fn is_slip(self) -> bool {
        matches!(self, Event::LoseMostKeys | Event::SwapKey | Event::MoveBack | Event::Pin)
    }
}

#[derive(Clone)]
struct World {
    publishers: Publishers,
    board: Board,
    is_in_drawer: bool,
    has_slipped: bool,
}

impl World {
    fn new(has_node: bool) -> World {
        let publishers = Publishers::new();
        let board = Board::flashed(&publishers, has_node);
        World { publishers, board, is_in_drawer: false, has_slipped: false }
    }

    fn suffer(&mut self, event: Event) -> Result<(), String> {
        let World { publishers, board, .. } = self;
        publishers.today += 1;
        match event {
            Event::Release(quality) => publishers.release(quality),
            Event::Move => publishers.move_with_same_keys(),
            Event::LoseKey => publishers.replace_lost_key(),
            Event::DropOldVersions => publishers.drop_old_versions(),
            Event::LoseMostKeys => publishers.begin_anew(),
            Event::SwapKey => publishers.swap_key(),
            Event::MoveBack => publishers.move_back(),
            Event::RenewLate => publishers.today += 200,
            Event::OldFiles if self.is_in_drawer => {}
            Event::OldFiles => board.see_old_files(publishers)?,
            Event::Drawer => self.is_in_drawer ^= true,
            Event::PowerCuts => board.has_weak_power = true,
            Event::Pin => board.pin(),
            Event::UpdateByHand => board.install_by_hand(publishers),
            Event::RollBackByHand => board.roll_back(),
        }

        self.has_slipped |= event.is_slip();
        if !self.is_in_drawer {
            board.run_timer_until_quiet(publishers)?;
        }
        Ok(())
    }

    /// The troubles end with a good release. Returns how many remedies the board has needed to get it.
    fn recover(mut self) -> Result<usize, String> {
        let World { publishers, board, has_slipped, .. } = &mut self;
        publishers.today += 2;
        publishers.release(Quality::Good);

        for remedies in 0..=REMEDIES_MAX {
            let remedy = match board.run_timer_until_quiet(publishers)? {
                None if board.has_newest_release(publishers) => return Ok(remedies),
                None => board.wait_for_expiry(publishers)?,
                Some(remedy) => remedy,
            };
            if !*has_slipped && !board.has_rejected_needed_version(publishers) {
                return Err(format!("nobody has slipped, and the owner is told {remedy:?}"));
            }
            apply(remedy, board, publishers);
        }
        Err("the remedies do not help".to_owned())
    }
}

fn apply(remedy: Remedy, board: &mut Board, publishers: &Publishers) {
    match remedy {
        Remedy::Unpin => board.unpin(),
        Remedy::TrustByHand => board.trust_by_hand(publishers.present().clone()),
        Remedy::SetChannel => unreachable!("the model has one channel"),
        // They serve all that they can sign, so the second half of that advice applies.
        Remedy::TellPublishers | Remedy::NewCard => *board = Board::flashed(publishers, true),
    }
}

/// Tries all sequences that go on from `events`. Counts them by the remedies that they have needed.
fn search(world: &World, events: &mut Vec<Event>, left: usize, counts: &mut [u32]) {
    match world.clone().recover() {
        Ok(remedies) => counts[remedies] += 1,
        Err(why) => panic!("after {events:?}: {why}"),
    }
    if left == 0 {
        return;
    }

    for event in EVENTS {
        events.push(event);
        let mut next = world.clone();
        if let Err(why) = next.suffer(event) {
            panic!("in {events:?}: {why}");
        }
        search(&next, events, left - 1, counts);
        events.pop();
    }
}

#[test]
fn no_sequence_of_four_events_strands_a_board() {
    let mut counts = [0; REMEDIES_MAX + 1];

    search(&World::new(true), &mut Vec::new(), 4, &mut counts);

    println!("sequences by the number of remedies: {counts:?}");
    assert!(counts[0] > 0 && counts[1] > 0);
}

#[test]
fn no_sequence_of_three_events_strands_a_card_without_a_node() {
    search(&World::new(false), &mut Vec::new(), 3, &mut [0; REMEDIES_MAX + 1]);
}

#[test]
fn no_drawn_ten_years_strand_a_board() {
    for seed in hypernode_seeds::seeds(0..300) {
        let mut rng = Rng::from_text(&format!("updates {seed}"));
        let mut world = World::new(!rng.one_in(4));
        // In half of the runs nobody slips, so that the board must manage alone.
        let has_slips = rng.one_in(2);

        let mut events = Vec::new();
        while world.publishers.today < 10 * 365 {
            let event = EVENTS[rng.index(EVENTS.len())];
            if event.is_slip() && !has_slips {
                continue;
            }

            events.push(event);
            world.publishers.today += rng.below(170);
            let result = world.suffer(event).and_then(|()| world.clone().recover());
            if let Err(why) = result {
                panic!("TEST_SEED={seed}: after {events:?}: {why}");
            }
        }
    }
}
