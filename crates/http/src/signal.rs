//! Lets tasks wait until another task has news for them.

use std::cell::RefCell;

use smol::channel::{self, Receiver, Sender};

/// Wakes all tasks that wait at that moment.
///
/// Nothing is ever sent on the channel. It is made when a task waits, and closed to wake them all.
#[derive(Default)]
pub struct Signal(RefCell<Option<(Sender<()>, Receiver<()>)>>);

impl Signal {
    /// Wakes all who wait at this moment.
    pub fn notify_all(&self) {
        self.0.take();
    }

    /// A future that completes at the first notification after this call.
    pub fn next(&self) -> impl Future<Output = ()> + use<> {
        let closed = self.0.borrow_mut().get_or_insert_with(|| channel::bounded(1)).1.clone();
        async move { closed.recv().await.unwrap_or_default() }
    }
}

/// Wakes one task, also if it starts to wait only later. Several pending wake-ups count as one.
#[derive(Debug)]
pub struct WakeSignal(Sender<()>, Receiver<()>);

impl Default for WakeSignal {
    fn default() -> WakeSignal {
        let (sender, receiver) = channel::bounded(1);
        WakeSignal(sender, receiver)
    }
}

impl WakeSignal {
    /// Ends the present wait, or else the next one.
    pub fn raise(&self) {
        // If the channel is full, the signal is raised already.
        let _ = self.0.try_send(());
    }

    /// Waits until the signal is raised, and lowers it.
    pub async fn wait(&self) {
        self.1.recv().await.expect("the signal holds its own sender");
    }
}
