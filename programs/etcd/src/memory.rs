//! Permits for memory, which bound what large requests and answers hold together.

use std::sync::Arc;

use smol::lock::{Mutex, Semaphore, SemaphoreGuardArc};

/// Reserves memory for one request or answer until it is dropped. The default reserves nothing.
#[derive(Default)]
pub struct MemoryPermit(Vec<SemaphoreGuardArc>);

/// An amount of memory that is given out in whole units.
pub(crate) struct MemoryPool {
    unit_bytes: usize,
    unit_count: usize,
    free_units: Arc<Semaphore>,
    /// Held while a request collects its units. Otherwise two requests could each hold some units,
    /// and wait for each other for ever.
    turn: Mutex<()>,
}

impl MemoryPermit {
    pub fn new(guard: SemaphoreGuardArc) -> MemoryPermit {
        MemoryPermit(vec![guard])
    }

    /// Whether this permit reserves memory, which other requests may be waiting for.
    pub(crate) fn is_reserved(&self) -> bool {
        !self.0.is_empty()
    }
}

impl MemoryPool {
    /// A pool of as many units as fit into `bytes`, and of one at least.
    pub(crate) fn new(bytes: usize, unit_bytes: usize) -> MemoryPool {
        let unit_count = (bytes / unit_bytes).max(1);
        let free_units = Arc::new(Semaphore::new(unit_count));
        MemoryPool { unit_bytes, unit_count, free_units, turn: Mutex::new(()) }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.unit_count * self.unit_bytes
    }

    /// Waits until `bytes` are free, or all of the pool if that is smaller.
    pub(crate) async fn reserve(&self, bytes: usize) -> MemoryPermit {
        let _turn = self.turn.lock().await;
        let mut units = Vec::new();
        while units.len() < bytes.div_ceil(self.unit_bytes).min(self.unit_count) {
            units.push(self.free_units.acquire_arc().await);
        }
        MemoryPermit(units)
    }
}
