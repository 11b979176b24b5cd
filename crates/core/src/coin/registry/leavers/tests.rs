//! How much is read to find the leavers, and rare cases. The simulator checks what they are paid.

use super::*;
use crate::contract::tables::Overlay;
use crate::fixture::{self, Disk};
use crate::types::clock::SealIndex;
use crate::types::hash::Hash;
use crate::types::pow::PowAddress;
use crate::types::seal::{Quorum, Seal};

const MEMBERS: u8 = 100;

/// A seal in each round. Each brings a registry without so many of the first members, and gives
/// the others one share.
fn disk(missing: &[u8]) -> Disk {
    let empty = Disk::default();
    let mut db = Overlay::new(&empty);
    for (index, missing) in (1..).map(SealIndex).zip(missing) {
        let addresses = || (*missing..MEMBERS).map(|it| Address([it; 25]));
        let checkpoint =
            Checkpoint { round: Round(index.0), ..fixture::checkpoint(index, 1 + missing) };
        let registry = Some(addresses().map(|it| Registered::member(it, None, 1)).collect());
        let seal = Seal { certificate: Quorum::new(checkpoint, 0, &[]), registry, voters: None };
        let stored = StoredSeal { seal, registry_at: index, voters_at: SealIndex(0) };
        db.put(Table::Seals, tables::index_key(index), &stored);
        let counters = |it| MemberFigures { shares: index.0, ..MemberFigures::new(it, Round(1)) };
        let figures = Figures { rounds: 0, members: addresses().map(counters).collect() };
        db.put(Table::Figures, tables::index_key(index), &figures);
    }
    let mut disk = Disk::default();
    disk.write(db.into_batch());
    disk
}

/// The shares of each leaver in a period, and how many rows were read for that.
fn read(departures: &mut Departures, disk: &Disk, from: u64, to: u64) -> (Vec<u64>, u64) {
    let (db, network) = (Overlay::new(disk), fixture::network(1, &[]));
    let before = tables::figures_from(disk, Round(from - 1)).unwrap().1;
    let period = departures.read_period(&db, &network, Round(from), Round(to), &before).unwrap();
    (period.leavers.iter().map(|it| it.figures.shares).collect(), db.take_reads().rows)
}

#[test]
fn many_leavers_of_one_seal_take_as_many_reads_as_one() {
    let [one, many] = [1, 50].map(|it| read(&mut Departures::default(), &disk(&[0, 0, it]), 2, 3));
    assert_eq!((one.0, many.0), (vec![1], vec![1; 50]));
    assert_eq!(one.1, many.1);
}

#[test]
fn next_period_reads_only_the_seals_that_are_new() {
    let (disk, mut departures) = (disk(&Vec::from_iter(0..60)), Departures::default());
    read(&mut departures, &disk, 2, 59);
    let (fresh, again) =
        (read(&mut Departures::default(), &disk, 5, 60), read(&mut departures, &disk, 5, 60));
    assert_eq!(again.0, fresh.0);
    assert!(5 * again.1 < fresh.1, "{} and {} rows", again.1, fresh.1);
}

#[test]
fn leavers_of_a_seal_that_was_replaced_are_forgotten() {
    let mut departures = Departures::default();
    assert_eq!(read(&mut departures, &disk(&[0, 0, 2]), 2, 3).0.len(), 2);
    assert_eq!(read(&mut departures, &disk(&[0, 0, 1]), 2, 3).0.len(), 1);
}

/// A network that begins two rounds late. After so many quick seals, its first round seal gives the
/// founder one share, and replaces the founder's entry by a registration with a reward address.
fn disk_with_replaced_founder(network: &Network, quick_seals: u64) -> (Disk, Round) {
    let round = network.first_round.next().next();
    let seal_of = |checkpoint, registry| Seal {
        certificate: Quorum::new(Checkpoint { round, ..checkpoint }, 0, &[]),
        registry,
        voters: None,
    };
    let empty = Disk::default();
    let mut db = Overlay::new(&empty);
    for index in (1..=quick_seals).map(SealIndex) {
        let quick = Checkpoint { state: Hash([0; 32]), ..fixture::checkpoint(index, 1) };
        let stored = StoredSeal {
            seal: seal_of(quick, None),
            registry_at: SealIndex(0),
            voters_at: SealIndex(0),
        };
        db.put(Table::Seals, tables::index_key(index), &stored);
    }

    let index = SealIndex(quick_seals + 1);
    let founder = genesis_state(network).registry[0];
    let registration = Registered { reward: PowAddress([7; 28]), ..founder };
    let seal = seal_of(fixture::checkpoint(index, 1), Some(vec![registration]));
    let stored = StoredSeal { seal, registry_at: index, voters_at: SealIndex(0) };
    db.put(Table::Seals, tables::index_key(index), &stored);

    let counters = MemberFigures { shares: 1, ..MemberFigures::new(founder.address, round) };
    let figures = Figures { rounds: 1, members: vec![counters] };
    db.put(Table::Figures, tables::index_key(SealIndex(round.0)), &figures);

    let mut disk = Disk::default();
    disk.write(db.into_batch());
    (disk, round)
}

#[test]
fn founder_that_the_first_round_seal_replaces_keeps_its_share_after_quick_seals_too() {
    let network = fixture::network(1, &[]);
    let founder = genesis_state(&network).registry[0];

    for quick_seals in [0, 1, 3] {
        let (disk, round) = disk_with_replaced_founder(&network, quick_seals);
        let rounds = (network.first_round, round);
        let period = of_period(&disk, &network, rounds, &Figures::default()).unwrap();

        let left = Vec::from_iter(period.leavers.iter().map(|it| (it.entry, it.figures.shares)));
        assert_eq!(left, [(founder, 1)], "after {quick_seals} quick seals");
        let shares_of_registration = period.figures.members[0].shares;
        assert_eq!(shares_of_registration, 0, "after {quick_seals} quick seals");
    }
}
