//! A model of a board on a bad card: every state with up to two troubles, for five kinds of board.
//!
//! A trouble is a harm to one file, a disk that fails, an old copy of the whole folder, or a twin with
//! the same key. From each state the search goes on with every button, and with a power cut after
//! every write. The board runs the shipped decisions: the review of its configuration, `next_step`,
//! and the order of the `steps`.
//! The node and the files with their own copy are simplified, and have tests of their own.
//!
//! *Never* does the board:
//!
//! - sign a seal twice, unless its sign state is an older copy or its owner has overridden it;
//! - lose a key that is still on the card, or give up a chain by itself that may be the only one;
//! - run with a damaged file, or trust a revoked key while a list is on the card;
//! - lose its page, which a phone finds at the same address in every state and after every button;
//! - go back on the network once it has seen a twin, unless its owner says so;
//! - let anybody in or lose its contact, unless a person has changed the settings;
//! - say anything untrue on its page, or keep back a backup that it could make.
//!
//! And *there is a way out*: if an owner who has only a phone follows the page, the board never
//! returns to a state. It works in the end, or it was alone and has lost its chain.

use std::collections::{BTreeMap, BTreeSet};

use super::Next;
use crate::rescue::trouble::{DamagedPart, Diagnosis, RepairAction};
use card::{Disk, File, Harm, Kind, Mark, World};
use configuration::Reviews;
use process::{End, Health, Process};

mod card;
mod configuration;
mod outcomes;
mod process;

#[derive(Debug, Clone, Copy)]
enum Mishap {
    Harm(File, Harm),
    Disk(Disk),
    /// All files are replaced by a copy from the early days. As the manual asks, it has no sign state.
    OldFolder,
    /// Another board runs with the key, and this one is the first to notice.
    Twin,
}

/// Where one start of the process leads.
#[derive(Default)]
struct Visit {
    /// What follows if the owner does as the page says. `None` at the end.
    advised: Option<World>,
    /// The trouble on the page, and the button that the owner has pressed.
    page: Option<(Diagnosis, Option<RepairAction>)>,
    /// What follows after any other button, or a power cut.
    others: Vec<World>,
}

fn visit(world: World, reviews: &mut Reviews) -> Visit {
    let mut process = Process::new(world);
    let end = process.run(reviews);
    let mut visit = Visit::default();

    match end {
        End::Restart => visit.advised = Some(process.world),
        End::Runs(health) => visit.advised = follow_node(&mut process, health),
        End::Page(trouble) => {
            process.assert_page_is_true(&trouble);
            let advice = advised_way(&process.world, &trouble);
            for &way in &trouble.ways {
                let after = process.press(way, &trouble);
                visit.others.extend(after);
                if advice == Some(way) {
                    // Before that button, the page has the owner erase the twin.
                    let is_erased = way == RepairAction::SignAgain;
                    visit.advised =
                        after.map(|it| World { has_twin: it.has_twin && !is_erased, ..it });
                }
            }
            if advice.is_none() {
                visit.advised = Some(process.after_the_disk_recovers());
            }
            visit.page = Some((trouble, advice));
        }
    }
    visit.others.append(&mut process.power_cuts);
    visit
}

/// The button of an owner who knows whether there are other members. `None` if the disk is at fault.
fn advised_way(world: &World, trouble: &Diagnosis) -> Option<RepairAction> {
    // On a disk that forgets, the owner sees that no button has an effect.
    if trouble.is_disk_at_fault || world.disk == Disk::Forgetful {
        return None;
    }
    let wanted: &[RepairAction] = match trouble.part {
        DamagedPart::Configuration | DamagedPart::NetworkFile | DamagedPart::Key => {
            &[RepairAction::LastGood, RepairAction::Backup]
        }
        DamagedPart::Twin => &[RepairAction::SignAgain],
        _ if world.kind == Kind::Lone => &[RepairAction::SignAlone, RepairAction::NewNetwork],
        _ => &[RepairAction::FetchChain, RepairAction::Listen],
    };
    let way = wanted.iter().find(|it| trouble.ways.contains(it));
    let way = *way.unwrap_or_else(|| panic!("no button of {trouble:?} helps: {world:#?}"));

    if way == RepairAction::NewNetwork {
        assert!(!world.database.has_seals(), "only a new network is offered: {world:#?}");
    }
    Some(way)
}

/// Does what the page of the running node says.
fn follow_node(process: &mut Process, health: Health) -> Option<World> {
    match health {
        Health::Works => None,
        Health::ConfigurationCut => Some(process.restart_with(|it| it.choice = true)),
        Health::SealsLost => Some(process.restart_with(|it| it.database_repair = true)),
        Health::DoubtsSignState => Some(process.sign_again()),
        Health::VoteNeeded => Some(World { is_confirmed: true, ..process.restart_with(|_| ()) }),
        Health::Searching if process.world.database.has_seals() => {
            Some(process.restart_with(|_| ()))
        }
        // The node's page offers to start over.
        Health::Searching => None,
    }
}

/// Tries all states of one kind of board.
struct Search {
    /// Each state in which a process starts, and the one that follows if the owner takes the advice.
    advised: BTreeMap<World, Option<World>>,
    reviews: Reviews,
}

impl Search {
    /// Visits all that can follow from these states, and returns what is new.
    fn explore(&mut self, mut waiting: Vec<World>) -> Vec<World> {
        let mut new = Vec::new();
        while let Some(world) = waiting.pop() {
            if self.advised.contains_key(&world) {
                continue;
            }
            let Visit { advised, mut others, .. } = visit(world, &mut self.reviews);
            self.advised.insert(world, advised);
            new.push(world);

            others.extend(advised);
            others.dedup();
            waiting.extend(others.into_iter().filter(|it| *it != world));
        }
        new
    }

    fn assert_advice_never_loops(mut self) {
        while let Some((first, mut next)) = self.advised.pop_first() {
            // A state that is gone from the map, and not on this path, is known to lead to an end.
            let mut path = vec![first];
            while let Some(world) = next {
                assert!(!path.contains(&world), "it loops: {path:#?}");
                path.push(world);
                next = self.advised.remove(&world).flatten();
            }
        }
    }
}

fn all_mishaps() -> Vec<Mishap> {
    let harms = File::ALL.into_iter().flat_map(|file| Harm::ALL.map(|it| Mishap::Harm(file, it)));
    [Mishap::OldFolder, Mishap::Twin]
        .into_iter()
        .chain(harms)
        .chain(Disk::FAULTS.map(Mishap::Disk))
        .collect()
}

/// Many harms leave the same state, so this is a set.
fn strike(worlds: &[World], mishaps: &[Mishap]) -> Vec<World> {
    let struck = worlds.iter().flat_map(|world| mishaps.iter().map(|it| world.after(*it)));
    BTreeSet::from_iter(struck).into_iter().collect()
}

fn try_all_states(kind: Kind) {
    let mut search = Search { advised: BTreeMap::new(), reviews: Reviews::default() };
    let whole = [World::stopped(kind), World::killed(kind)];
    let after_one = strike(&whole, &all_mishaps());

    let during_repairs = search.explore([&whole[..], &after_one].concat());
    search.explore(strike(&after_one, &all_mishaps()));

    // The disk and the files that the node writes can also fail at any moment of a repair.
    let mut later = all_mishaps();
    later.retain(|it| !matches!(it, Mishap::Harm(file, _) if *file < File::Key));
    search.explore(strike(&during_repairs, &later));

    println!("{kind:?}: {} states", search.advised.len());
    search.assert_advice_never_loops();
}

#[test]
fn killed_board_waits_for_its_check_only_after_a_further_trouble() {
    let first_step = |world: World| Process::new(world).first_step(&mut Reviews::default());
    let killed = World::killed(Kind::Holder);
    assert_eq!(first_step(World::stopped(Kind::Holder)), Next::Start);
    assert_eq!(first_step(killed), Next::StartAndCheck);

    for world in [
        World { mark: Mark { early_deaths: 1, ..killed.mark }, ..killed },
        World { mark: Mark { repairs: 1, ..killed.mark }, ..killed },
        World { mark: Mark { has_asked: true, ..killed.mark }, ..killed },
        killed.after(Mishap::Disk(Disk::FullWithMark)),
        killed.after(Mishap::Harm(File::SignState, Harm::Zeroed)),
    ] {
        assert_eq!(first_step(world), Next::CheckDatabase, "{world:#?}");
    }
}

#[test]
fn holder_survives_any_two_troubles() {
    try_all_states(Kind::Holder);
}

#[test]
fn holder_whose_vote_is_needed_survives_any_two_troubles() {
    try_all_states(Kind::NeededHolder);
}

#[test]
fn reader_survives_any_two_troubles() {
    try_all_states(Kind::Reader);
}

#[test]
fn friend_survives_any_two_troubles() {
    try_all_states(Kind::Friend);
}

#[test]
fn lone_board_survives_any_two_troubles_or_says_what_is_lost() {
    try_all_states(Kind::Lone);
}
