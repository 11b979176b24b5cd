//! Writes down which buttons the model needs after each harm that a bad card does.
//! `tests/system/test_drawn_damage.py` compares real boards with that table.

use std::collections::{BTreeMap, BTreeSet};

use super::card::{Disk, File, Harm, Kind, World};
use super::configuration::Reviews;
use super::{Mishap, visit};
use crate::rescue::trouble::RepairAction;

const TABLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/system/repair-outcomes.txt");
const HEAD: &str = "\
# What the model of repairs expects. `BLESS=1 cargo test --lib rescue::next` writes this file.
#
# A line has a board, how it has ended, one or two harms, and the buttons that its owner must press.
# `no_download` says that a read-only card could give no backup. A harm without a line needs no
# button, and two harms without a line need those of both.
";
const HARMS: [Harm; 7] = [
    Harm::Cut,
    Harm::Emptied,
    Harm::Zeroed,
    Harm::Garbled,
    Harm::Missing,
    Harm::Unreadable,
    Harm::Exposed,
];
/// Far more than two harms need.
const STARTS_MAX: usize = 20;

type Outcome = BTreeSet<String>;

fn find_outcome(world: World, reviews: &mut Reviews) -> Outcome {
    let mut outcome = Outcome::new();
    let mut world = world.after(Mishap::Disk(Disk::ReadOnlyWithMark));
    for _ in 0..STARTS_MAX {
        let visit = visit(world, reviews);
        match visit.page {
            Some((_, Some(way))) => outcome.insert(serde_json::json!(way).as_str().unwrap().into()),
            Some((trouble, None)) if !trouble.ways.contains(&RepairAction::Download) => {
                outcome.insert("no_download".into())
            }
            _ => false,
        };
        let Some(next) = visit.advised else { return outcome };
        world = next;
    }
    panic!("it loops: {world:#?}");
}

/// The lines for one board. Those that differ only in their last harm are joined.
fn describe(board: &str, world: World, reviews: &mut Reviews) -> String {
    let files = File::ALL.into_iter().filter(|it| *it != File::DropIn);
    let harms = Vec::from_iter(files.flat_map(|file| HARMS.map(|harm| (file, harm))));
    let harmed = |world: World, (file, harm)| world.after(Mishap::Harm(file, harm));
    let mut known = BTreeMap::new();
    let mut outcome_of =
        |world| known.entry(world).or_insert_with(|| find_outcome(world, reviews)).clone();

    let mut lines = BTreeMap::<(String, Outcome), Vec<String>>::new();
    let mut add = |before: &str, (file, harm): (File, Harm), outcome| {
        let beginning = format!("{board} {before}{file:?}");
        lines.entry((beginning, outcome)).or_default().push(format!("{harm:?}"));
    };
    for &first in &harms {
        let alone = outcome_of(harmed(world, first));
        for &second in harms.iter().filter(|(file, _)| *file > first.0) {
            let both = outcome_of(harmed(harmed(world, first), second));
            // A pair gets a line only if it needs other buttons than its two harms need separately.
            let separately = &alone | &outcome_of(harmed(world, second));
            if both != separately {
                add(&format!("{:?}:{:?} ", first.0, first.1), second, both);
            }
        }
        if !alone.is_empty() {
            add("", first, alone);
        }
    }

    let line = |((beginning, outcome), harms): ((String, Outcome), Vec<String>)| {
        let words =
            format!("{beginning}:{} -> {}", harms.join(","), Vec::from_iter(outcome).join(" "));
        format!("{}\n", words.trim_end())
    };
    lines.into_iter().map(line).collect()
}

#[test]
#[allow(clippy::disallowed_methods, reason = "BLESS asks for the file to be written")]
fn table_for_the_drawn_test_is_up_to_date() {
    let (mut table, mut reviews) = (HEAD.to_owned(), Reviews::default());
    for (name, kind) in [("holder", Kind::Holder), ("lone", Kind::Lone)] {
        table += &describe(&format!("{name} stopped"), World::stopped(kind), &mut reviews);
        table += &describe(&format!("{name} killed"), World::killed(kind), &mut reviews);
    }

    if std::env::var_os("BLESS").is_some() {
        std::fs::write(TABLE, &table).unwrap();
    }
    let is_current = std::fs::read_to_string(TABLE).is_ok_and(|it| it == table);
    assert!(is_current, "{TABLE} is stale: run BLESS=1 cargo test --lib rescue::next");
}
