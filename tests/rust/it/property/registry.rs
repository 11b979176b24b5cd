//! Registration on random ledgers, in a file and read from it, against reference rules that are
//! written down as `docs/protocol.md` §5 has them: at once, block by block, over restarts, and when
//! the ledger rolls back.

mod made;
mod reference;
mod world;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use hypernode_core::contract::ledger_news::LedgerNews;
use hypernode_core::rules::registry::{Applied, Registry, Scope};
use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::network::Network;
use hypernode_node::disk::ledger::LedgerFile;
use proptest::prelude::*;

use super::cases;
use made::{Act, Maker, Written, blocks, controller, shuffle};
use reference::{Amount, BlockOutcome, Expected, Form, Hn, Parameters, Row, replay};
use world::{LOOKS_MAX, Reader, World, steps};

/// More blocks than the follower can take back.
const LONG: u64 = 8_200;

/// A network with the main network's rules but for the height, depth and step; and what counts
/// there.
fn network(is_main: bool) -> (Rc<Network>, Parameters) {
    let mut text = Network::main().to_toml();
    let name = if is_main { "main" } else { "other" };
    for (from, to) in [
        ("name = \"main\"".to_owned(), format!("name = \"{name}\"")),
        ("first_height = 773801".to_owned(), "first_height = 5".to_owned()),
        ("depth = 30".to_owned(), "depth = 2".to_owned()),
        ("step = 60".to_owned(), "step = 3".to_owned()),
    ] {
        assert!(text.contains(&from), "{from}");
        text = text.replace(&from, &to);
    }
    let parameters = Parameters {
        public_only: is_main,
        prefix: 0x19,
        first_height: 5,
        controller: controller(),
        depth: 2,
        step: 3,
        origin_ms: 1_534_716_000_000,
        round_ms: 3_600_000,
    };
    (Rc::new(Network::parse(&text).expect("a valid file")), parameters)
}

fn hn(of: &Registered) -> Hn {
    Hn {
        owner: of.owner.to_string(),
        ip: of.ip.to_string(),
        port: of.port.to_string(),
        address: of.address.to_string(),
        weight: i128::from(of.weight),
        reward: of.reward.to_string(),
        since: of.since,
    }
}

fn outcome(applied: &Applied) -> BlockOutcome {
    BlockOutcome {
        verdicts: applied.verdicts.iter().map(|it| it.code()).collect(),
        dropped: applied.dropped.iter().map(hn).collect(),
    }
}

/// Notes what a block did, where it did something.
fn note(said: &mut BTreeMap<u64, BlockOutcome>, height: u64, applied: &Applied) {
    let outcome = outcome(applied);
    if outcome != BlockOutcome::default() {
        said.insert(height, outcome);
    }
}

fn compare(registry: &Registry, said: &BTreeMap<u64, BlockOutcome>, expected: &Expected) {
    assert_eq!(said, &expected.outcomes);
    assert_eq!(registry.by_owner().map(hn).collect::<Vec<_>>(), expected.registry());
    let balances = registry.balances().map(|(of, units)| (of.to_string(), units));
    assert_eq!(balances.collect::<BTreeMap<_, _>>(), expected.balances);
}

proptest! {
    #![proptest_config(cases(64))]

    #[test]
    fn ledger_read_at_once_equals_slow_reference(
        blocks in blocks(0..30),
        (is_main, keeps_text, has_index) in any::<(bool, bool, bool)>(),
        disorder in proptest::option::of(any::<u64>()),
        budget_ms in prop_oneof![Just(0_u64), Just(1_000)],
    ) {
        let (network, parameters) = network(is_main);
        let mut maker = Maker::new(&parameters);
        let mut rows: Vec<Row> = blocks.iter().flat_map(|draw| maker.block(draw)).collect();
        if let Some(seed) = disorder {
            shuffle(&mut rows, seed);
        }
        let written = Written::new(keeps_text, has_index);
        written.append(&rows);
        let scope = Scope::new(&network);
        let (mut registry, mut said) = (Registry::new(scope.clone()), BTreeMap::new());
        let mut file = LedgerFile::new(&written.path());
        let (mut tip, mut damage) = (None, None);
        let is_read = (0..LOOKS_MAX).any(|_| match file.read(tip, Duration::from_millis(budget_ms)) {
            LedgerNews::Blocks { blocks, end, .. } => {
                for block in &blocks {
                    if damage.is_none() && block.damage.is_some() {
                        damage = Some(block.height);
                    }
                    if damage.is_none() {
                        note(&mut said, block.height, &registry.apply(block).1);
                    }
                    tip = Some(block.block_ref());
                }
                end
            }
            LedgerNews::Anew => {
                (tip, damage) = (None, None);
                registry = Registry::new(scope.clone());
                said.clear();
                false
            }
            other => panic!("{other:?}"),
        });
        prop_assert!(is_read);
        let expected = replay(&parameters, &rows);
        prop_assert_eq!(damage, expected.damage);
        compare(&registry, &said, &expected);
    }

    #[test]
    fn ledger_follower_equals_slow_reference_through_rollbacks(
        first in blocks(0..12),
        steps in steps(),
        (is_main, keeps_text, has_index) in any::<(bool, bool, bool)>(),
        disorder in proptest::option::weighted(0.4, any::<u64>()),
        budget_ms in prop_oneof![Just(0_u64), Just(1_000)],
    ) {
        let rules = network(is_main);
        let (written, maker) = (Written::new(keeps_text, has_index), Maker::new(&rules.1));
        let mut world = World { written, rows: Vec::new(), maker };
        let mut reader = Reader::new(&world.written, &rules, Duration::from_millis(budget_ms));
        if let Some(seed) = disorder {
            let maker = &mut world.maker;
            let mut rows: Vec<Row> = first.iter().flat_map(|draw| maker.block(draw)).collect();
            shuffle(&mut rows, seed);
            world.append(rows);
        } else {
            world.follow(&first, &mut reader);
        }
        for step in &steps {
            world.take(step, &mut reader);
        }
    }
}

proptest! {
    #![proptest_config(cases(8))]

    #[test]
    fn start_from_a_summary_continues_like_a_full_read(
        (low, high, other) in (blocks(1..12), blocks(1..8), blocks(1..6)),
        gone in 0..12_usize,
        disorder in proptest::option::weighted(0.3, any::<u64>()),
    ) {
        let rules = network(true);
        let (written, maker) = (Written::new(false, true), Maker::new(&rules.1));
        let mut world = World { written, rows: Vec::new(), maker };
        let maker = &mut world.maker;
        let mut rows: Vec<Row> = low.iter().flat_map(|draw| maker.block(draw)).collect();
        if let Some(seed) = disorder {
            shuffle(&mut rows, seed);
        }
        world.append(rows);
        // Nothing in them matters to the reference rules, which are too slow for so many.
        world.written.fill(world.maker.height, LONG);
        world.maker.height += LONG;
        let mut reader = Reader::new(&world.written, &rules, Duration::from_secs(1));
        reader.read();
        world.follow(&high, &mut reader);

        let summary = reader.follower.summary();
        let is_damaged = replay(&rules.1, &world.rows).damage.is_some();
        prop_assert!(is_damaged || summary.is_some());
        let mut next = Reader::new(&world.written, &rules, Duration::from_secs(1));
        if let Some(summary) = &summary {
            next.follower.resume(summary);
            let height = next.follower.tip().map(|block| block.height);
            prop_assert!(height.is_some(), "it is taken");
            // Outcomes from before the summary are not reported again.
            next.said = reader.said.clone();
            next.said.retain(|at, _| Some(*at) <= height);
        }
        next.read();
        next.check(&replay(&rules.1, &world.rows));
        let [tip, expected] = [&next, &reader].map(|it| it.follower.tip().map(|block| block.height));
        prop_assert_eq!(tip, expected);
        // The rollback either stays above the summary or reaches below it.
        world.roll_back(gone);
        for reader in [&mut reader, &mut next] {
            world.follow(&[], reader);
            reader.read();
            reader.check(&replay(&rules.1, &world.rows));
        }
        world.follow(&other, &mut next);
    }
}

#[test]
fn start_skips_no_block_that_stands_early_in_the_file() {
    let rules = network(true);
    let (written, maker) = (Written::new(false, true), Maker::new(&rules.1));
    let mut world = World { written, rows: Vec::new(), maker };
    world.written.fill(0, 99);
    world.written.fill(100, 8_192);
    let coins = |text: &str| Amount { text: text.to_owned(), form: Form::Plain };
    let pay = |amount: &str| {
        let (from, to) = ("x".to_owned(), controller());
        [(Act::Pay { from, to, amount: coins(amount), fee: coins("0") }, false)]
    };
    // The last block of the summary has the last row of the file.
    for (height, amount) in [(5_000, "10000"), (100, "1")] {
        let rows = world.maker.rows(&pay(amount), height);
        world.append(rows);
    }
    let mut reader = Reader::new(&world.written, &rules, Duration::from_secs(1));
    reader.read();
    let expected = replay(&rules.1, &world.rows);
    reader.check(&expected);
    let mut next = Reader::new(&world.written, &rules, Duration::from_secs(1));
    next.follower.resume(&reader.follower.summary().expect("the journal ran over"));
    assert_eq!(next.follower.tip().map(|block| block.height), Some(100));
    next.read();
    next.check(&expected);
}
