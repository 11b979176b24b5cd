//! The seam at which a side product adds its own alerts to those of the watch service.

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::input::api::ApiClient;
use hypernode_core::types::watch::Delivery;
use smol::channel::{Receiver, Sender};

use crate::alerts::message::{Envelope, OwnerMessage};

/// Asks the node at a time in Unix seconds, and returns a message for each change since the last call.
pub(crate) type ChangePoll = Box<dyn FnMut(&ApiClient, u64) -> Vec<OwnerMessage> + Send>;

/// How a side product takes part in `hypernode watch`.
pub struct SideAlerts {
    /// Starts its worker with a client of the node, if we can send alerts and the node is on this
    /// machine. The flag says whether the node itself has started the service.
    pub start_worker: fn(ApiClient, bool) -> Result<WorkerChannels, CommandError>,
    /// Is used if no worker can be started. Its messages are only printed.
    pub poll_changes: ChangePoll,
}

/// The watch service's side of a worker that runs on another thread.
pub struct WorkerChannels {
    /// The alerts to send. The source of each has its ticket.
    pub alerts: Receiver<Envelope>,
    /// Takes what has become of each alert, with its ticket.
    pub deliveries: Sender<(u64, Delivery)>,
}
