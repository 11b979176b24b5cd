//! Several stores on a simulated chain, by a seed.
//!
//! Members crash between any two commits, lose up to 30 seconds of calls that they have run, lag,
//! start from snapshots, and have wrong clocks. The chain stalls, loses its quorum, is pruned, and
//! is restored to an older height. One member writes anything at all. All states must be equal and
//! as a plain model says, no member may use more fuel than its budget, and no lease may end early
//! or never. `TEST_SEED=17` begins with that seed.

#![allow(clippy::unwrap_used, clippy::panic, reason = "what fails here fails the test")]

#[path = "simulation/chain.rs"]
mod chain;
#[path = "simulation/clients.rs"]
mod clients;
#[path = "simulation/member.rs"]
mod member;
#[path = "simulation/model.rs"]
mod model;

use chain::Chain;
use clients::Clients;
use member::Member;

const SEEDS: u64 = 200;
const TICK_MS: u64 = 250;
/// Faults happen for this many ticks. The calm ticks after them let all unrenewed leases expire.
const FAULTY_TICKS: u64 = 160;
const CALM_TICKS: u64 = 60;

/// SplitMix64.
struct Rng(u64);

impl Rng {
    fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % end
    }

    fn index(&mut self, length: usize) -> usize {
        usize::try_from(self.below(length as u64)).unwrap()
    }

    fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }
}

/// Counts the interesting events, to show that the seeds exercise what the checks are about.
#[derive(Debug, Default)]
struct Coverage {
    crashes: u64,
    transactions_lost: u64,
    snapshots_loaded: u64,
    states_dropped: u64,
    leases_ended: u64,
    waits_for_fuel: u64,
    signed_groups: u64,
    long_calls: u64,
}

fn simulate(seed: u64, coverage: &mut Coverage) {
    let (rng, dir) = (&mut Rng(seed), tempfile::tempdir().unwrap());
    let mut chain = Chain::new(dir.path(), rng.below(40));
    let mut members = ["anna", "ben", "cleo"].map(|name| Member::new(name, dir.path(), rng));
    let mut clients = Clients::new(rng);
    let restore_at = rng.one_in(2).then(|| 20 + rng.below(60));
    for tick in 0..FAULTY_TICKS + CALM_TICKS {
        let is_calm = tick >= FAULTY_TICKS;
        if restore_at == Some(tick) {
            chain.restore(rng);
            members.iter_mut().for_each(Member::restart);
            clients = Clients::new(rng);
        }
        clients.write(&mut chain, is_calm, rng);
        for result in chain.tick(is_calm, rng) {
            clients.on_sealed(&result, &chain, coverage);
        }
        clients.check_leases(&chain, coverage);
        members.iter_mut().for_each(|member| member.tick(&mut chain, is_calm, rng, coverage));
    }
    clients.check_end(&chain);
    chain.check_end();
    members.iter_mut().for_each(|member| member.check_end(&chain, coverage));
}

#[test]
fn stores_stay_equal_and_leases_hold_whatever_the_seed() {
    let mut seen = Coverage::default();
    for seed in hypernode_seeds::seeds(0..SEEDS) {
        let run = std::panic::AssertUnwindSafe(|| simulate(seed, &mut seen));
        assert!(std::panic::catch_unwind(run).is_ok(), "seed {seed} has failed");
    }
    let faults = [seen.crashes, seen.transactions_lost, seen.snapshots_loaded, seen.states_dropped];
    let calls = [seen.leases_ended, seen.waits_for_fuel, seen.signed_groups, seen.long_calls];
    assert!(
        faults.iter().chain(&calls).all(|count| *count >= hypernode_seeds::scaled(SEEDS) / 4),
        "{seen:?}"
    );
}
