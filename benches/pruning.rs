//! How large a database gets with pruning, and how soon a newcomer follows: `cargo bench --bench
//! pruning -- friends|main|jump [BLOCKS…]`.
//!
//! The past is made in virtual time, with real databases. The newcomer and its peer are processes.
//! Nothing is asserted.

#![allow(clippy::print_stdout, reason = "figures on the terminal are what this is for")]
#![allow(clippy::disallowed_methods, reason = "it takes times and arguments")]
#![allow(clippy::unwrap_used, reason = "what fails here ends the benchmark")]

use std::fs;
use std::time::{Duration, Instant};

use hypernode_core::contract::tables::{self, Batch, DbView, Table};
use hypernode_core::retention::policy::Keep;
use hypernode_core::rules::sealed::SealedState;
use hypernode_core::types::clock::DAY_MS;
use hypernode_core::types::codec;
use hypernode_core::types::hash::Hash;
use hypernode_node::disk::lmdb::Store;

use harness::mesh::{self, Mesh};

#[path = "../tests/rust/harness/lib.rs"]
mod harness;

const FIVE_YEARS: u64 = 1_826;
/// Thirty days are kept, and pruning runs once a day.
const KEPT_DAYS: u64 = 31;
const MIB: f64 = 1_048_576.0;
/// How often all voters are replaced.
const HANDOVERS: u64 = 5;
const HANDOVER_ROUNDS: u64 = 40;
const RECORD_BLOCKS: u64 = 100;
const SLOTS: u64 = 20;
const NEWCOMERS: usize = 5;

fn main() {
    let has = |word: &str| std::env::args().any(|it| it == word);
    let sizes: Vec<u64> = std::env::args().filter_map(|word| word.parse().ok()).collect();
    let is_all = !["friends", "main", "jump"].into_iter().any(has);
    (is_all || has("friends")).then(friends);
    (is_all || has("main")).then(masternodes);
    if is_all || has("jump") {
        if sizes.is_empty() { vec![100_000, 1_000_000] } else { sizes }.into_iter().for_each(jump);
    }
}

#[allow(clippy::cast_precision_loss, reason = "for print")]
fn mib(bytes: u64) -> String {
    format!("{:.2} MiB", bytes as f64 / MIB)
}

/// Five idle members with the rounds of `network new`, for four days. One keeps all, the others six
/// hours.
fn friends() {
    let mut mesh = Mesh::new(5, 10, 5, 4 * 1_440);
    (1..5).for_each(|node| mesh.engine(node).set_keep(Keep::For(DAY_MS / 4)));
    let rows = |db: &dyn DbView| {
        let all = Table::ALL.into_iter().flat_map(|table| tables::entries(db, table, Vec::new()));
        all.map(|(key, value)| (key.len() + value.len()) as u64).sum::<u64>()
    };
    println!("| day | keeps all | keeps 6 h | its file | its rows, bytes |\n|---|---|---|---|---|");
    let mut days = Vec::new();
    for day in 1..=4 {
        // The lowest of the last pass, since the size rises and falls.
        mesh.pass(1_440 - 60);
        let mut lowest = u64::MAX;
        for _ in 0..60 {
            mesh.pass(1);
            lowest = lowest.min(mesh.engine(1).read(rows).unwrap());
        }
        let [all, pruned] =
            [0, 1].map(|node| mesh.engine(node).node_status(mesh.now()).unwrap().disk.unwrap());
        println!(
            "| {day} | {} | {} | {} | {lowest} |",
            mib(all.used_bytes),
            mib(pruned.used_bytes),
            mib(pruned.file_bytes)
        );
        days.push((all.used_bytes, lowest));
    }
    // Pages are half full at worst.
    let (daily, for_ever) =
        ((days[3].0 - days[0].0) / 3, 2 * days[3].1.saturating_sub(days[0].1) / 3);
    let all = daily * KEPT_DAYS + for_ever * FIVE_YEARS;
    println!(
        "\nfive members: {} a day, of which {for_ever} bytes stay; {} after five years\n",
        mib(daily),
        mib(all)
    );
}

/// Three rounds of 500 simulated masternodes, of which the last one counts.
fn masternodes() {
    let rounds = hypernode_sim::scenario::stored(500, 3);
    let [_, before, after] = &rounds[..] else { return };
    let grows = |table: &Table| {
        [
            Table::Main,
            Table::Headers,
            Table::Bodies,
            Table::History,
            Table::Seals,
            Table::Figures,
            Table::Duties,
        ]
        .contains(table)
    };
    let new = after.0.iter().filter(|(key, _)| grows(&key.0) && !before.0.contains_key(key));
    let new: Vec<_> =
        new.map(|((table, key), value)| (*table, key.clone(), value.clone())).collect();
    // That round is written again and again, under later keys.
    let dir = tempfile::tempdir_in("/dev/shm").unwrap();
    let mut store = Store::open(dir.path(), Hash::default(), 1 << 30).unwrap();
    store.persist(after.clone()).unwrap();
    for turn in 1..=24 * KEPT_DAYS {
        let later = |key: &[u8]| {
            let (number, rest) = key.split_first_chunk().unwrap();
            [&(u64::from_be_bytes(*number) + 64 * turn).to_be_bytes(), rest].concat()
        };
        store
            .persist(Batch(
                new.iter()
                    .map(|(table, key, value)| ((*table, later(key)), value.clone()))
                    .collect(),
            ))
            .unwrap();
    }
    let month = fs::metadata(dir.path().join("chain/data.mdb")).unwrap().len();
    let last = |wanted: Table| {
        after.0.iter().rfind(|((table, _), _)| *table == wanted).unwrap().1.clone().unwrap()
    };
    let state = SealedState::from_bytes(&last(Table::States)).unwrap();
    // At worst the registry changes every day and a link is kept, and each counter has grown to
    // three bytes.
    let rows = [
        3 * last(Table::Figures).len(),
        codec::encode(&state.registry).len(),
        last(Table::Seals).len() + codec::encode(&state.voters).len(),
    ];
    let for_ever: u64 = rows.iter().map(|bytes| (*bytes as u64).next_multiple_of(4_096)).sum();
    let all = month + for_ever * FIVE_YEARS;
    println!(
        "500 masternodes: {} a day, of which at most {for_ever} bytes stay; {} after five years\n",
        mib(month / KEPT_DAYS),
        mib(all)
    );
}

/// Four others are admitted, and all but the first of them are dropped, the old voter too. That one
/// goes on with the old voter's database.
fn hand_over(mesh: &mut Mesh, old: usize) -> usize {
    let (heir, rounds) = (old.next_multiple_of(4) + 1, HANDOVER_ROUNDS / 10);
    for node in heir..heir + 4 {
        mesh.open(node, Keep::Auto);
    }
    mesh.pass(rounds);
    (heir..heir + 4).for_each(|node| mesh.decide(node, true));
    mesh.pass(4 * rounds);
    for node in [old, heir + 3, heir + 2, heir + 1] {
        mesh.decide(node, false);
        mesh.pass(rounds);
    }
    mesh.pass(rounds);
    assert_eq!(mesh.engine(heir).node().unwrap().sealed_state().voters.len(), 1);
    assert!(!mesh.engine(old).node_status(mesh.now()).unwrap().masternode);
    (heir..heir + 4).chain([old]).for_each(|node| mesh.close(node));
    fs::remove_dir_all(mesh.dir(heir).join("data")).unwrap();
    fs::rename(mesh.dir(old).join("data"), mesh.dir(heir).join("data")).unwrap();
    mesh.entry = heir;
    mesh.open(heir, Keep::All);
    heir
}

fn jump(blocks: u64) {
    let rounds = blocks / SLOTS / (HANDOVERS + 1);
    let mut mesh = Mesh::new(1, 1, SLOTS, (HANDOVERS + 1) * rounds + HANDOVERS * HANDOVER_ROUNDS);
    let (mut voter, step) = (0, RECORD_BLOCKS / SLOTS);
    for part in 0..=HANDOVERS {
        if part > 0 {
            voter = hand_over(&mut mesh, voter);
        }
        for _ in 0..rounds / step {
            mesh.write(voter, "a note".to_owned());
            mesh.pass(step);
        }
    }
    mesh.close(voter);
    let _peer = mesh.start(voter, &[("HYPERNODE_KEEP", "all")]);
    let status = |node| mesh.get(node, "/v1/status").map(|(_, status)| status).unwrap_or_default();
    let until = |begun: Instant, is_so: &dyn Fn() -> bool| {
        while !is_so() {
            std::thread::sleep(Duration::from_millis(10));
        }
        begun.elapsed()
    };
    until(Instant::now(), &|| status(voter)["health"] == "healthy");
    let newcomer = |node: usize| {
        mesh.dir(node);
        let (begun, _process) = (Instant::now(), mesh.start(node, &[]));
        let follows = until(begun, &|| status(node)["tip"] == status(voter)["tip"]);
        (follows, until(begun, &|| status(node)["kept"]["fetching_records"].is_null()))
    };
    let mut times: Vec<_> = (mesh::NODES - NEWCOMERS..mesh::NODES).map(newcomer).collect();
    times.sort_unstable();
    let ((follows, whole), height) = (times[NEWCOMERS / 2], status(voter)["tip"]["height"].take());
    let (slowest, records) = (times[NEWCOMERS - 1].0, rounds / step * (HANDOVERS + 1));
    println!(
        "{height} blocks: a newcomer follows the tip after {follows:.2?} (slowest {slowest:.2?}), and has all {records} records after {whole:.2?}"
    );
}
