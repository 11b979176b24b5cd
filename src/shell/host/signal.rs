//! Wakes all tasks that wait for the same thing to happen.

use std::cell::RefCell;

use smol::channel::{self, Receiver, Sender};

/// Nothing is ever sent on the channel. It is made when a task waits, and closed to wake them all.
#[derive(Default)]
pub(crate) struct Signal(RefCell<Option<(Sender<()>, Receiver<()>)>>);

impl Signal {
    pub(crate) fn notify_all(&self) {
        self.0.take();
    }

    /// A future that completes at the first notification after this call.
    pub(crate) fn next(&self) -> impl Future<Output = ()> + use<> {
        let closed = self.0.borrow_mut().get_or_insert_with(|| channel::bounded(1)).1.clone();
        async move { closed.recv().await.unwrap_or_default() }
    }
}
