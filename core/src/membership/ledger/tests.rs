//! A follower that is given blocks by hand: when it knows the registry of a round, and what it does about faults.
//!
//! Rounds last an hour and a block is mined every ten minutes. So block 6 is mined exactly when round 1 starts, which makes
//! it the last block in time for round 2.

mod rollback;

use super::*;
use crate::types::address::Address;
use crate::types::pow::{COIN, Order, OrderKind, PowRow};

const CONTROLLER: PowAddress = PowAddress([0xcc; 28]);
const BLOCK_MS: u64 = 600_000;

/// The main network with depth 2, step 3 and `CONTROLLER`.
fn network() -> Rc<Network> {
    let file = include_str!("../../../networks/main.toml");
    let (head, _) = file.split_once("[ledger]").expect("it has one");
    let rules = format!("depth = 2\nstep = 3\nfirst_height = 1\ncontroller = \"{CONTROLLER}\"\n");
    Rc::new(Network::parse(&format!("{head}[ledger]\n{rules}")).expect("a valid file"))
}

fn owner(number: u8) -> PowAddress {
    PowAddress([number; 28])
}

fn order(sender: PowAddress, kind: OrderKind, (ip, key): (u8, u8)) -> PowRow {
    let address = Address::of_bytes(&[key; 32], 0x19);
    let data = format!("8.8.8.{ip}:6969:{address}");
    let order = Order { height: 1, sender: sender.to_string(), kind, data };
    PowRow { order: Some(Box::new(order)), ..pay(sender, 0) }
}

fn register(who: u8, ip: u8, key: u8) -> PowRow {
    order(owner(who), OrderKind::Register, (ip, key))
}

fn unregister(who: PowAddress, ip: u8, key: u8) -> PowRow {
    order(who, OrderKind::Unregister, (ip, key))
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
fn fillers(heights: std::ops::RangeInclusive<u64>) -> Vec<PowBlock> {
    let id = |height: u64| hash("filler", &[&height.to_be_bytes()]);
    let one = block(1, 0, Vec::new());
    heights
        .map(|height| PowBlock { height, id: id(height), mined_at: None, ..one.clone() })
        .collect()
}

fn tell(follower: &mut LedgerFollower, blocks: Vec<PowBlock>) -> Vec<Applied> {
    let after = follower.tip().map(|block| block.id);
    follower.receive(&LedgerNews::Blocks { after, blocks, end: true })
}

fn following(blocks: Vec<PowBlock>) -> LedgerFollower {
    let mut follower = LedgerFollower::new(network());
    tell(&mut follower, blocks);
    follower
}

/// Takes so many blocks back.
fn take_back(follower: &mut LedgerFollower, count: usize) {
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
    assert_eq!(follower.height_of(Round(2)), None, "block 6 is mined at its start, not later");
    assert_eq!(follower.height_of(Round(0)), None);
    assert_eq!(owners(&follower, 1), Some(Vec::new()), "before the first block there is nobody");
    tell(&mut follower, vec![block(7, 0, Vec::new())]);
    // The last block in time is 6. Less the depth of 2 that is 4, rounded down to a multiple of 3.
    assert_eq!(follower.height_of(Round(2)), Some(3));
    assert_eq!(owners(&follower, 2), Some(vec![1]), "owner 2 came in block 4");
    assert_eq!(owners(&follower, 3), None);
    tell(&mut follower, (8..=13).map(|height| block(height, 0, Vec::new())).collect());
    assert_eq!(follower.height_of(Round(3)), Some(9));
    assert_eq!(owners(&follower, 3), Some(vec![1, 2]));
    assert_eq!(owners(&follower, 2), Some(vec![1]));
    // Blocks without a mining reward have no time, so they settle nothing.
    let mut late = following(blocks(6));
    tell(&mut late, fillers(7..=20));
    assert_eq!(late.height_of(Round(2)), None);
    tell(&mut late, vec![block(21, 0, Vec::new())]);
    assert_eq!(late.height_of(Round(2)), Some(3));
}

#[test]
fn blocks_below_the_first_step_register_nobody() {
    let early = |height| vec![pay(owner(1), 10_000), register(1, height, 1)];
    let mut follower = following(vec![block(1, 0, early(1))]);
    tell(&mut follower, fillers(2..=3));
    tell(&mut follower, vec![block(7, 0, Vec::new())]);
    assert_eq!(owners(&follower, 2), Some(Vec::new()));
}

#[test]
fn ledger_that_is_not_read_to_its_end_gives_no_registry() {
    let mut follower = LedgerFollower::new(network());
    assert_eq!(owners(&follower, 1), None);
    follower.receive(&LedgerNews::Blocks { after: None, blocks: blocks(7), end: false });
    assert_eq!(owners(&follower, 2), None);
    let revision = follower.revision();
    tell(&mut follower, Vec::new());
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
    tell(&mut follower, blocks(7));
    assert_eq!(owners(&follower, 2), None);
}

#[test]
fn unreadable_ledger_gives_no_registry_until_blocks_come_again() {
    let mut follower = following(blocks(7));
    let revision = follower.revision();
    follower.receive(&LedgerNews::Fault(LedgerFault::Locked));
    assert_eq!(follower.fault(), Some(&LedgerFault::Locked));
    assert_eq!(owners(&follower, 2), None);
    assert_eq!(follower.revision(), revision + 1);
    follower.receive(&LedgerNews::Fault(LedgerFault::Locked));
    assert_eq!(follower.revision(), revision + 1, "nothing new");
    tell(&mut follower, Vec::new());
    assert_eq!((follower.fault(), owners(&follower, 2)), (None, Some(vec![1])));
    assert_eq!(follower.revision(), revision + 2);
}

#[test]
fn blocks_from_a_damaged_one_on_do_not_count_until_it_is_replaced() {
    let mut follower = following(blocks(6));
    let damaged = PowBlock { damage: Some("no amount".into()), ..block(7, 0, Vec::new()) };
    let behind = block(8, 0, vec![unregister(owner(1), 1, 1)]);
    let told = tell(&mut follower, vec![damaged.clone(), behind.clone()]);
    assert_eq!(told, Vec::new());
    assert_eq!(follower.damage(), Some((7, "no amount")));
    assert_eq!(follower.tip(), Some(blocks(6)[5].block_ref()));
    assert_eq!(owners(&follower, 2), None, "the time of a damaged block does not count");
    let revision = follower.revision();
    tell(&mut follower, vec![damaged.clone(), behind]);
    assert_eq!(follower.revision(), revision, "it is the same damage");
    // Another block in its place, with nothing below it changed.
    tell(&mut follower, vec![block(7, 1, Vec::new())]);
    assert_eq!(follower.damage(), None);
    assert_eq!(owners(&follower, 2), Some(vec![1]));
    // The damage also ends when the block disappears and none takes its place.
    let mut follower = following(blocks(6));
    tell(&mut follower, vec![damaged]);
    let revision = follower.revision();
    tell(&mut follower, Vec::new());
    assert_eq!((follower.damage(), follower.revision()), (None, revision + 1));
}
