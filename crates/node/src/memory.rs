//! Memory classes: how much a node may hold on the machine it runs on
//! (`docs/internals/architecture.md`).
//!
//! Every buffer that peers or clients can fill has a limit. `settings/memory.rs` chooses the limits,
//! and this module adds them up.
//!
//! May import: `settings`, `host`, `disk`, `net`, `http`.

use hypernode_core::blocks::chain;
use hypernode_core::consensus;
use hypernode_core::fetch::WAITING_FRAMES_BYTES;
use hypernode_core::homes::outages;
use hypernode_core::rules::sealed::STATE_BYTES_MAX;
use hypernode_core::types::message::SEALS_BYTES_MAX;

use super::disk::{ledger, lmdb};
use super::http::api;
use super::net::{connection, connection_limits, tcp};
use crate::settings::memory::MIB;
pub use crate::settings::memory::{Bounds, MemoryClass};

/// The memory for registries that are fetched from readers. Up to nine readers send one at once,
/// eight are kept, and the largest has half a MiB. A node with its own ledger fetches none, so this
/// shares its budget with the ledger.
const READINGS_BYTES: u64 = 9 * MIB;

impl Bounds {
    /// The worst-case memory of each part in bytes, when all connections and queues are full.
    pub fn parts(&self) -> [(&'static str, u64); 11] {
        let limits = &self.limits;
        let connections =
            to_u64(limits.accepted + limits.observers + limits.greeting) + u64::from(self.dialled);
        let short_lived_bytes =
            to_u64(connection_limits::MEMORY_BYTES + tcp::CLOSING_BYTES + tcp::RELAY_BYTES);
        // The 400 bytes are for a message's entry in the mempool and in its indexes.
        let mempool = 2 * limits.message_bytes + limits.messages * 400;
        [
            ("connections", connections * to_u64(connection::CONNECTION_BYTES) + short_lived_bytes),
            ("queues to peers", to_u64(self.sending_bytes)),
            ("answers with bodies", to_u64(limits.asked * tcp::ANSWER_BYTES)),
            ("messages for the core", to_u64(tcp::CONNECTION_EVENTS_BYTES + WAITING_FRAMES_BYTES)),
            ("mempool", to_u64(mempool)),
            ("verified signatures", to_u64(limits.verified * 100)),
            ("headers without bodies", to_u64(chain::INCOMPLETE_BYTES)),
            ("votes and seals", to_u64(consensus::VERIFICATION_QUEUE_BYTES + 2 * SEALS_BYTES_MAX)),
            ("sealed states and outages", to_u64(STATE_BYTES_MAX + outages::MEMORY_BYTES)),
            ("PoW ledger", ledger::MEMORY_BYTES.max(READINGS_BYTES)),
            ("clients and database", to_u64(api::MEMORY_BYTES + lmdb::MEMORY_BYTES)),
        ]
    }

    /// The worst-case memory of all parts together.
    pub fn bytes(&self) -> u64 {
        self.parts().iter().map(|(_, bytes)| bytes).sum()
    }
}

fn to_u64(number: usize) -> u64 {
    number as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_of_each_memory_class_fit_its_smallest_machine() {
        for class in MemoryClass::ALL {
            let bounds = class.bounds();
            let smallest = match class {
                MemoryClass::Small32 | MemoryClass::Small => 512 * MIB,
                MemoryClass::Medium => 1024 * MIB,
                MemoryClass::Large => 4096 * MIB,
            };
            // The rest is left for the operating system and its page cache.
            let most = smallest / 8 * 5;
            assert!(bounds.bytes() <= most, "{}: {:?}", class.name(), bounds.parts());
            // A part with zero bytes would mean that its limit was forgotten.
            assert!(bounds.parts().iter().all(|(_, bytes)| *bytes > 0));
            assert!(bounds.map_bytes <= crate::settings::memory::MAP_MAX_BYTES);
        }
    }

    #[test]
    fn larger_memory_class_has_no_smaller_bounds() {
        for pair in MemoryClass::ALL.windows(2) {
            let (less, more) = (pair[0].bounds(), pair[1].bounds());
            assert!(less.bytes() < more.bytes() && less.map_bytes <= more.map_bytes);
            let (less, more) = (less.limits, more.limits);
            assert!(less.accepted < more.accepted && less.observers < more.observers);
            assert!(less.asked <= more.asked && less.messages <= more.messages);
            assert!(less.verified <= more.verified && less.message_bytes <= more.message_bytes);
        }
    }

    #[test]
    fn memory_class_follows_nominal_memory_of_machine() {
        // Real boards report less than their nominal memory, as the kernel and graphics take some.
        for (mib, class) in [
            (360, MemoryClass::Small),
            (490, MemoryClass::Small),
            (870, MemoryClass::Medium),
            (1_870, MemoryClass::Medium),
            (3_600, MemoryClass::Large),
            (7_900, MemoryClass::Large),
        ] {
            assert_eq!(MemoryClass::of(mib * MIB, false), class, "{mib} MiB");
            assert_eq!(MemoryClass::of(mib * MIB, true), MemoryClass::Small32);
        }
    }
}
