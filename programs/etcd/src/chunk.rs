//! Sends a large message over HTTP/1 in one chunk, without letting a client hold its memory.
//!
//! Clients of etcd's JSON API take each chunk for one message, so hyper must get the message whole.
//! But then we cannot take it back from a client that stops reading. So a [`Chunk`] reports each
//! write to the socket, and if the writes stop, we close the connection.

use std::cell::RefCell;
use std::time::Duration;

use hyper::body::{Buf, Bytes};
use hypernode_http::timeout;
use smol::channel::{self, Receiver, Sender};

/// A client that reads nothing of a large answer for this long loses it, since other requests wait
/// for its memory.
pub(crate) const STALL_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a client may take to read all of a large answer.
pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_secs(120);

/// Bytes of a response. hyper drops them when it has written them all.
pub(crate) struct Chunk {
    bytes: Bytes,
    progress: Option<Sender<()>>,
}

/// Closes a connection whose client reads a chunk too slowly.
pub(crate) struct Watchdog {
    /// Closing this channel closes the connection.
    connection: Sender<()>,
    /// The writes of the newest watched chunk.
    progress: RefCell<Option<Receiver<()>>>,
}

impl Watchdog {
    pub(crate) fn new(connection: Sender<()>) -> Watchdog {
        Watchdog { connection, progress: RefCell::default() }
    }

    /// Makes the chunk that [`Watchdog::wait_until_written`] waits for.
    pub(crate) fn watch(&self, bytes: Vec<u8>) -> Chunk {
        let (sender, receiver) = channel::bounded(1);
        self.progress.replace(Some(receiver));
        Chunk { bytes: bytes.into(), progress: Some(sender) }
    }

    /// Waits until the watched chunk is written, or else closes the connection.
    pub(crate) async fn wait_until_written(&self) {
        let Some(progress) = self.progress.borrow().clone() else { return };
        let writes =
            async { while timeout(STALL_TIMEOUT, progress.recv()).await == Some(Ok(())) {} };
        timeout(ANSWER_TIMEOUT, writes).await;
        if !progress.is_closed() {
            self.connection.close();
        }
    }
}

impl From<Vec<u8>> for Chunk {
    fn from(bytes: Vec<u8>) -> Chunk {
        Chunk { bytes: bytes.into(), progress: None }
    }
}

impl Buf for Chunk {
    fn remaining(&self) -> usize {
        self.bytes.len()
    }

    fn chunk(&self) -> &[u8] {
        &self.bytes
    }

    fn advance(&mut self, count: usize) {
        self.bytes.advance(count);
        if let Some(progress) = &self.progress {
            // If the channel is full, it already says that there was a write.
            let _ = progress.try_send(());
        }
    }
}
