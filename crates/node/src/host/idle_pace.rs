//! How often a node polls for changes that cause no event, such as a deleted file or a new address.
//!
//! On a coin's network nothing happens for minutes between two blocks, and frequent polls would
//! take more CPU time than all blocks and seals. Nobody waits for the results there, so the node
//! polls less often. A client that asks for the node's health still gets a fresh answer.

use hypernode_core::types::network::{Network, Source};

/// With slots of this length, peers ping each other as seldom as they ever do.
const CALM_SLOT_MS: u64 = 40_000;

/// The times between two polls. All but `address_ms` are multiples of `tick_ms`, so that their
/// polls share a wake-up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct IdlePace {
    /// Between two ticks of the tasks beside the core (`ticker.rs`).
    pub tick_ms: u64,
    /// Between two looks for problems of the node's files and machine.
    pub health_ms: u64,
    /// Between two comparisons of the key with its copy.
    pub safeguards_ms: u64,
    /// Between two measurements of a disk that has ample room.
    pub disk_ms: u64,
    /// Between two looks at the machine's own address.
    pub address_ms: u64,
}

impl IdlePace {
    pub(crate) const BRISK: IdlePace = IdlePace {
        tick_ms: 5_000,
        health_ms: 5_000,
        safeguards_ms: 15_000,
        disk_ms: 5_000,
        address_ms: 3_000,
    };
    const CALM: IdlePace = IdlePace {
        tick_ms: 10_000,
        health_ms: 60_000,
        safeguards_ms: 60_000,
        disk_ms: 60_000,
        address_ms: 15_000,
    };

    pub(crate) fn of(network: &Network) -> IdlePace {
        let is_calm = network.source == Source::Ledger && network.clock.slot_ms >= CALM_SLOT_MS;
        if is_calm { IdlePace::CALM } else { IdlePace::BRISK }
    }
}
