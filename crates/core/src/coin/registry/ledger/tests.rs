//! A follower that is given blocks by hand: when it knows the registry of a round, and what it does
//! about faults.
//!
//! Rounds last an hour and a block is mined every ten minutes. So block 6 is mined exactly when
//! round 1 starts, which makes it the last block in time for round 2.

mod reorganisations;
mod reports;

use super::*;
use crate::types::address::Address;
use crate::types::pow::{COIN, PowRow, RegistryRequest, RegistryRequestKind};

const CONTROLLER: PowAddress = PowAddress([0xcc; 28]);
const BLOCK_MS: u64 = 600_000;
const JOURNAL: u64 = UNDO_JOURNAL_BLOCKS_MAX as u64;

/// The main network with today's rules, depth 2, step 3 and `CONTROLLER`.
fn network() -> Rc<Network> {
    network_with("[rules]\nrevision = 1\n")
}

/// The same with rules 1, under which no two members may have the same IP.
fn network_with_rules_1() -> Rc<Network> {
    network_with("")
}

fn network_with(rules_table: &str) -> Rc<Network> {
    let file = include_str!("../../../../networks/main.toml");
    let (head, _) = file.split_once("[ledger]").expect("it has one");
    let rules = format!("depth = 2\nstep = 3\nfirst_height = 1\ncontroller = \"{CONTROLLER}\"\n");
    let text = format!("{head}{rules_table}[ledger]\n{rules}");
    Rc::new(Network::parse(&text).expect("a valid file"))
}

fn owner(number: u8) -> PowAddress {
    PowAddress([number; 28])
}

fn order(sender: PowAddress, kind: RegistryRequestKind, (ip, key): (u8, u8)) -> PowRow {
    let address = Address::of_bytes(&[key; 32], 0x19);
    let data = format!("8.8.8.{ip}:6969:{address}");
    let order = RegistryRequest { height: 1, sender: sender.to_string(), kind, data };
    PowRow { order: Some(Box::new(order)), ..pay(sender, 0) }
}

fn register(who: u8, ip: u8, key: u8) -> PowRow {
    order(owner(who), RegistryRequestKind::Register, (ip, key))
}

fn unregister(who: PowAddress, ip: u8, key: u8) -> PowRow {
    order(who, RegistryRequestKind::Unregister, (ip, key))
}

/// A row that gives coins to an address, or takes them away if `coins` is negative.
fn pay(recipient: PowAddress, coins: i128) -> PowRow {
    let received = coins * COIN;
    PowRow { sender: None, recipient: Some(recipient), sent: 0, received, order: None }
}

/// A block of a branch, mined ten minutes after the block below it.
fn block(height: u64, branch: u8, rows: Vec<PowRow>) -> PowBlock {
    PowBlock {
        height,
        id: hash("sample", &[&height.to_be_bytes(), &[branch]]),
        mined_at: Some(network().clock.origin.plus(height * BLOCK_MS)),
        last_row: i64::try_from(height).unwrap(),
        damage: None,
        rows,
    }
}

/// Blocks 1 to `last`. Owner 1 registers in block 3, owner 2 in block 4.
fn blocks(last: u64) -> Vec<PowBlock> {
    let rows = |height| match height {
        1 => vec![pay(owner(1), 10_000), pay(owner(2), 20_000)],
        3 => vec![register(1, 1, 1)],
        4 => vec![register(2, 2, 2)],
        _ => Vec::new(),
    };
    (1..=last).map(|height| block(height, 0, rows(height))).collect()
}

/// Empty blocks without a mining reward, and so without a time.
fn empty_blocks(heights: std::ops::RangeInclusive<u64>) -> Vec<PowBlock> {
    let id = |height: u64| hash("filler", &[&height.to_be_bytes()]);
    let one = block(1, 0, Vec::new());
    heights
        .map(|height| PowBlock { height, id: id(height), mined_at: None, ..one.clone() })
        .collect()
}

fn feed_blocks(follower: &mut LedgerFollower, blocks: Vec<PowBlock>) -> Vec<Applied> {
    let after = follower.tip().map(|block| block.id);
    follower.receive(&LedgerNews::Blocks { after, blocks, end: true })
}

fn following(blocks: Vec<PowBlock>) -> LedgerFollower {
    let mut follower = LedgerFollower::new(network());
    feed_blocks(&mut follower, blocks);
    follower
}

/// Rolls back this many blocks.
fn roll_back(follower: &mut LedgerFollower, count: usize) {
    for _ in 0..count {
        let id = follower.tip().expect("a block to take back").id;
        follower.receive(&LedgerNews::Gone { id });
    }
}

/// Owners of a round's registry, by their number.
fn owners(follower: &LedgerFollower, round: u64) -> Option<Vec<u8>> {
    match follower.registry_of(Round(round)) {
        RegistryLookup::Found(hns) => {
            assert!(hns.is_sorted_by_key(|hn| hn.address));
            let mut owners: Vec<u8> = hns.iter().map(|hn| hn.owner.0[0]).collect();
            owners.sort_unstable();
            Some(owners)
        }
        RegistryLookup::NotYet => None,
    }
}

#[test]
fn registry_is_known_once_a_block_is_later_than_the_start_of_the_round_before() {
    let mut follower = following(blocks(6));
    assert_eq!(follower.cutoff_height(Round(2)), None, "block 6 is mined at its start, not later");
    assert_eq!(follower.cutoff_height(Round(0)), None);
    assert_eq!(owners(&follower, 1), Some(Vec::new()), "before the first block there is nobody");
    feed_blocks(&mut follower, vec![block(7, 0, Vec::new())]);
    // The last block in time is 6. Less the depth of 2 that is 4, rounded down to a multiple of 3.
    assert_eq!(follower.cutoff_height(Round(2)), Some(3));
    assert_eq!(owners(&follower, 2), Some(vec![1]), "owner 2 came in block 4");
    assert_eq!(owners(&follower, 3), None);
    feed_blocks(&mut follower, (8..=13).map(|height| block(height, 0, Vec::new())).collect());
    assert_eq!(follower.cutoff_height(Round(3)), Some(9));
    assert_eq!(owners(&follower, 3), Some(vec![1, 2]));
    assert_eq!(owners(&follower, 2), Some(vec![1]));
    // Blocks without a mining reward have no time, so they settle nothing.
    let mut late = following(blocks(6));
    feed_blocks(&mut late, empty_blocks(7..=20));
    assert_eq!(late.cutoff_height(Round(2)), None);
    feed_blocks(&mut late, vec![block(21, 0, Vec::new())]);
    assert_eq!(late.cutoff_height(Round(2)), Some(3));
}

#[test]
fn blocks_below_the_first_step_register_nobody() {
    let early = |height| vec![pay(owner(1), 10_000), register(1, height, 1)];
    let mut follower = following(vec![block(1, 0, early(1))]);
    feed_blocks(&mut follower, empty_blocks(2..=3));
    feed_blocks(&mut follower, vec![block(7, 0, Vec::new())]);
    assert_eq!(owners(&follower, 2), Some(Vec::new()));
}

#[test]
fn ledger_that_is_not_read_to_its_end_gives_no_registry() {
    let mut follower = LedgerFollower::new(network());
    assert_eq!(owners(&follower, 1), None);
    follower.receive(&LedgerNews::Blocks { after: None, blocks: blocks(7), end: false });
    assert_eq!(owners(&follower, 2), None);
    let revision = follower.revision();
    feed_blocks(&mut follower, Vec::new());
    assert_eq!(owners(&follower, 2), Some(vec![1]));
    assert_ne!(follower.revision(), revision);
    // News about another block than the newest one are ignored.
    let revision = follower.revision();
    let stale = follower.receive(&LedgerNews::Blocks { after: None, blocks: blocks(9), end: true });
    assert_eq!((stale, follower.tip()), (Vec::new(), Some(blocks(7)[6].block_ref())));
    follower.receive(&LedgerNews::Gone { id: blocks(6)[5].id });
    assert_eq!(follower.tip(), Some(blocks(7)[6].block_ref()));
    assert_eq!(follower.revision(), revision);
    // On a network whose members decide who is registered the ledger says nothing.
    let text = network().to_toml().replace("\"ledger\"", "\"members\"");
    let (start, rest) = text.split_once("[ledger]").expect("it has one");
    let (_, founders) = rest.split_once("\n\n").unwrap_or_default();
    let decided = Network::parse(&format!("{start}{founders}")).expect("a valid file");
    let mut follower = LedgerFollower::new(Rc::new(decided));
    feed_blocks(&mut follower, blocks(7));
    assert_eq!(owners(&follower, 2), None);
}

#[test]
fn ledger_that_is_being_written_still_gives_its_registry() {
    let mut follower = following(blocks(7));
    follower.receive(&LedgerNews::Fault(LedgerError::Locked));
    assert_eq!(owners(&follower, 2), Some(vec![1]));
}

#[test]
fn unreadable_ledger_gives_no_registry_until_blocks_come_again() {
    let mut follower = following(blocks(7));
    let revision = follower.revision();
    follower.receive(&LedgerNews::Fault(LedgerError::Disordered));
    assert_eq!(follower.fault(), Some(&LedgerError::Disordered));
    assert_eq!(owners(&follower, 2), None);
    assert_eq!(follower.revision(), revision + 1);
    follower.receive(&LedgerNews::Fault(LedgerError::Disordered));
    assert_eq!(follower.revision(), revision + 1, "nothing new");
    feed_blocks(&mut follower, Vec::new());
    assert_eq!((follower.fault(), owners(&follower, 2)), (None, Some(vec![1])));
    assert_eq!(follower.revision(), revision + 2);
}

#[test]
fn blocks_from_a_damaged_one_on_do_not_count_until_it_is_replaced() {
    let mut follower = following(blocks(6));
    let damaged = PowBlock { damage: Some("no amount".into()), ..block(7, 0, Vec::new()) };
    let behind = block(8, 0, vec![unregister(owner(1), 1, 1)]);
    let told = feed_blocks(&mut follower, vec![damaged.clone(), behind.clone()]);
    assert_eq!(told, Vec::new());
    assert_eq!(follower.damage(), Some((7, "no amount")));
    assert_eq!(follower.tip(), Some(blocks(6)[5].block_ref()));
    assert_eq!(owners(&follower, 2), None, "the time of a damaged block does not count");
    let revision = follower.revision();
    feed_blocks(&mut follower, vec![damaged.clone(), behind]);
    assert_eq!(follower.revision(), revision, "it is the same damage");
    // Another block in its place, with nothing below it changed.
    feed_blocks(&mut follower, vec![block(7, 1, Vec::new())]);
    assert_eq!(follower.damage(), None);
    assert_eq!(owners(&follower, 2), Some(vec![1]));
    // The damage also ends when the block disappears and none takes its place.
    let mut follower = following(blocks(6));
    feed_blocks(&mut follower, vec![damaged]);
    let revision = follower.revision();
    feed_blocks(&mut follower, Vec::new());
    assert_eq!((follower.damage(), follower.revision()), (None, revision + 1));
}

/// A follower with blocks 1 to 7 and as many empty blocks after them as it takes for the newest
/// block below the journal to have this height.
fn follower_after(height: u64) -> LedgerFollower {
    let mut follower = following(blocks(7));
    feed_blocks(&mut follower, empty_blocks(8..=JOURNAL + height));
    follower
}

#[test]
fn rollback_undoes_registrations_and_the_new_branch_brings_its_own() {
    let mut follower = following(blocks(8));
    assert_eq!(owners(&follower, 2), Some(vec![1]));
    assert_eq!(follower.take_undone_block_count(), None);
    let revision = follower.revision();
    roll_back(&mut follower, 6);
    assert_eq!(owners(&follower, 2), None, "what comes is not read yet");
    assert_eq!(follower.take_undone_block_count(), None);
    assert_eq!(follower.revision(), revision + 6);
    assert_eq!(follower.registry(), following(blocks(2)).registry());
    let branch = |height| match height {
        3 => vec![register(2, 1, 1)],
        _ => Vec::new(),
    };
    let branch: Vec<PowBlock> = (3..=8).map(|height| block(height, 1, branch(height))).collect();
    feed_blocks(&mut follower, branch.clone());
    assert_eq!(owners(&follower, 2), Some(vec![2]));
    let whole: Vec<PowBlock> = blocks(2).into_iter().chain(branch).collect();
    assert_eq!(follower.registry(), following(whole).registry());
    assert_eq!(
        (follower.take_undone_block_count(), follower.take_undone_block_count()),
        (Some(6), None)
    );
    // Nothing is left to take back: it reads from the start.
    roll_back(&mut follower, 8);
    assert_eq!(follower.tip(), None);
    assert_eq!(follower.registry(), LedgerFollower::new(network()).registry());
    feed_blocks(&mut follower, blocks(8));
    assert_eq!(owners(&follower, 2), Some(vec![1]));
}

#[test]
fn block_with_many_changes_is_undone_completely() {
    undoes_block_with_many_changes(network(), "ok");
    undoes_block_with_many_changes(network_with_rules_1(), "ip_taken");
}

fn undoes_block_with_many_changes(network: Rc<Network>, verdict_on_same_ip: &str) {
    let mut follower = LedgerFollower::new(network);
    feed_blocks(&mut follower, blocks(4));
    let before = follower.registry().clone();
    // Owner 2 is dropped, owner 1 goes and comes back elsewhere, 3 takes the place of 1, goes, and
    // 2 takes that of 3.
    let rows = vec![
        pay(owner(2), -5_000),
        pay(owner(3), 30_000),
        unregister(owner(1), 1, 1),
        register(3, 1, 1),
        register(1, 2, 2),
        unregister(CONTROLLER, 1, 1),
        register(2, 1, 1),
        register(3, 2, 3),
    ];
    let told = feed_blocks(&mut follower, vec![block(5, 0, rows)]);
    let codes: Vec<&str> = told[0].verdicts.iter().map(|verdict| verdict.code()).collect();
    assert_eq!(codes, ["ok", "ok", "ok", "ok", "ok", verdict_on_same_ip]);
    assert_eq!(told[0].dropped.iter().map(|hn| hn.owner).collect::<Vec<_>>(), [owner(2)]);
    feed_blocks(&mut follower, [6, 7, 8].map(|height| block(height, 0, Vec::new())).to_vec());
    // First the registry before block 5 is asked for, then block 5 is taken back.
    assert_eq!(owners(&follower, 2), Some(vec![1]));
    roll_back(&mut follower, 4);
    assert_eq!(follower.registry(), &before);
}

#[test]
fn journal_that_is_too_short_gives_no_wrong_registry() {
    let within = follower_after(3);
    assert_eq!(within.cutoff_height(Round(2)), Some(3));
    assert_eq!(owners(&within, 2), Some(vec![1]));
    assert_eq!(owners(&within, 1), None, "there was nobody, and that is forgotten");
    // With one block more the journal no longer reaches down to block 3.
    assert_eq!(owners(&follower_after(4), 2), None);
    // Block 7 has left the journal. It was the one that showed where round 2 cuts off.
    assert_eq!(owners(&follower_after(7), 2), None);
}

#[test]
fn follower_resumed_from_a_summary_gives_the_same_registry() {
    assert_eq!(following(blocks(7)).summary(), None, "nothing is below the journal");
    let mut follower = follower_after(4);
    let news = block(JOURNAL + 5, 0, vec![pay(owner(1), -1), pay(owner(2), 1)]);
    feed_blocks(&mut follower, vec![news.clone()]);
    let summary = follower.summary().expect("the journal ran over");

    let mut next = LedgerFollower::new(network());
    next.resume(&summary);
    assert_eq!(next.tip(), Some(blocks(5)[4].block_ref()));
    assert_eq!(next.registry(), following(blocks(5)).registry());
    assert!(!next.is_current());
    assert_eq!(next.summary(), Some(summary.clone()));
    let rest: Vec<PowBlock> =
        blocks(7)[5..].iter().cloned().chain(empty_blocks(8..=JOURNAL + 4)).chain([news]).collect();
    feed_blocks(&mut next, rest.clone());
    assert_eq!(next.registry(), follower.registry());
    assert_eq!((next.tip(), next.summary()), (follower.tip(), Some(summary.clone())));
    for follower in [&mut follower, &mut next] {
        let later = [6, 7, 13].map(|at| {
            let mined_at = block(at, 0, Vec::new()).mined_at;
            PowBlock { mined_at, ..block(JOURNAL + at, 2, Vec::new()) }
        });
        feed_blocks(follower, later.to_vec());
        assert_eq!(follower.cutoff_height(Round(2)), Some((JOURNAL + 4) / 3 * 3));
        assert_eq!(owners(follower, 2), Some(vec![1, 2]));
        roll_back(follower, 4);
        assert_eq!(follower.registry(), following(blocks(7)).registry());
    }
}

#[test]
fn summary_that_is_damaged_or_of_other_rules_is_ignored() {
    let summary = follower_after(4).summary().expect("the journal ran over");
    let untouched =
        |follower: &LedgerFollower| follower.tip().is_none() && follower.revision() == 0;
    let mut follower = LedgerFollower::new(network());
    let long = [&summary[..], &[0]].concat();
    for bytes in [&[][..], &[0xff; 100], &summary[..summary.len() - 1], &summary[1..], &long] {
        follower.resume(bytes);
        assert!(untouched(&follower), "{} bytes", bytes.len());
    }
    // Under rules 1 that summary is of other rules, and no two masternodes may have the same IP.
    let mut older = LedgerFollower::new(network_with_rules_1());
    older.resume(&summary);
    assert!(untouched(&older));
    let mut twice: Summary = codec::decode(&summary, SUMMARY_BYTES_MAX).expect("a summary");
    twice.rules = rules_digest(older.registry.scope(), &older.network);
    twice.registered[1].ip = twice.registered[0].ip;
    older.resume(&codec::encode(&twice));
    assert!(untouched(&older));
    // The summary was made with another first height.
    let mut other = LedgerFollower::new(network());
    other.registry = Registry::new(Scope { first_height: 2, ..other.registry.scope().clone() });
    other.resume(&summary);
    assert!(untouched(&other));
    // A follower that has read blocks already ignores it.
    let mut reading = following(blocks(2));
    let before = (reading.tip(), reading.revision());
    reading.resume(&summary);
    assert_eq!((reading.tip(), reading.revision()), before);
    follower.resume(&summary);
    assert_eq!(follower.tip().map(|tip| tip.height), Some(4));
}

#[test]
fn other_collateral_sets_the_weights_also_after_a_summary() {
    let text = network().to_toml().replace("depth", "collateral = 5000\ndepth");
    let cheap = Rc::new(Network::parse(&text).expect("a valid file"));
    let mut first = LedgerFollower::new(cheap.clone());
    first.resume(&follower_after(4).summary().expect("the journal ran over"));
    assert_eq!(first.tip(), None, "that summary has the weights of the default collateral");
    feed_blocks(&mut first, [blocks(4), empty_blocks(5..=JOURNAL + 4)].concat());

    let mut resumed = LedgerFollower::new(cheap);
    resumed.resume(&first.summary().expect("the journal ran over"));
    feed_blocks(&mut resumed, vec![block(5, 0, vec![pay(owner(1), -1), pay(owner(2), -5_000)])]);
    let left: Vec<_> = resumed.registry().by_owner().map(|it| (it.owner, it.weight)).collect();
    assert_eq!(left, [(owner(2), 3)]);
}

#[test]
fn ledger_is_read_again_when_the_summary_is_of_another_one() {
    let summary = follower_after(4).summary().expect("the journal ran over");
    let mut follower = LedgerFollower::new(network());
    follower.resume(&summary);
    let id = follower.tip().expect("that of the summary").id;
    follower.receive(&LedgerNews::Gone { id });
    assert_eq!((follower.tip(), follower.summary()), (None, None));
    assert_eq!(follower.registry(), LedgerFollower::new(network()).registry());
    let branch = |height| block(height, 1, vec![pay(owner(3), 10_000)]);
    feed_blocks(&mut follower, (1..=7).map(branch).collect());
    assert_eq!(follower.registry().balances().count(), 1);
    assert_eq!(owners(&follower, 2), Some(Vec::new()));
    assert_eq!(owners(&follower, 1), Some(Vec::new()), "it began with the ledger");
    // The reader also demands a new start when it finds rows out of order.
    follower.receive(&LedgerNews::Anew);
    assert_eq!((follower.tip(), follower.is_current()), (None, false));
    assert_eq!(follower.registry(), LedgerFollower::new(network()).registry());
}

#[test]
fn ledger_with_more_addresses_than_planned_gives_a_warning() {
    let faucet =
        |count: u8| following(vec![block(1, 0, (0..count).map(|it| pay(owner(it), 1)).collect())]);
    assert_eq!(describe_excess_memory(&faucet(50), 10_000), None);
    let warning = describe_excess_memory(&faucet(100), 10_000).expect("they take more");
    assert!(warning.starts_with("the ledger has 100 addresses"), "{warning}");
}
