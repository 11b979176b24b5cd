//! What the connections of the API share of the key-value store.

use smol::channel::{Receiver, Sender};
use smol::lock::{Mutex, Semaphore};

/// Long requests that are under way at once. Others wait.
pub const LONG_BODIES_MAX: usize = 16;

/// What the node holds for the store.
pub struct StoreLink {
    /// Nothing is sent. It is closed when the store is first needed.
    pub unneeded: (Sender<()>, Receiver<()>),
    pub long_bodies: Semaphore,
    /// Answers are read one at a time, since they can be long.
    pub reading: Mutex<()>,
}

impl Default for StoreLink {
    fn default() -> StoreLink {
        StoreLink {
            unneeded: smol::channel::bounded(1),
            long_bodies: Semaphore::new(LONG_BODIES_MAX),
            reading: Mutex::new(()),
        }
    }
}

impl StoreLink {
    /// The store runs from now on.
    pub fn need(&self) {
        self.unneeded.0.close();
    }
}
