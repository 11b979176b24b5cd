//! One established connection: a task that reads and one that writes (`docs/protocol.md` §11).
//!
//! Reading waits while the driver has not taken the last message, so that a fast peer fills its own socket and not our
//! memory. It also waits as `read_rate_limit` says, so that no peer keeps us busy. Writing never makes the driver wait: a peer
//! that does not read what we send is closed.

use std::cell::Cell;
use std::net::Shutdown;
use std::rc::Rc;
use std::time::Duration;

use async_net::TcpStream;
use hypernode_core::contract::event::step::Input;
use hypernode_core::contract::event::{Event, Fault, PeerId};
use hypernode_core::types::message::{Message, QUORUM_BYTES_MAX};
use smol::channel::{Receiver, Sender};
use smol::future::FutureExt;
use smol::io::{AsyncReadExt, AsyncWriteExt};
use smol::{LocalExecutor, Task, Timer};

use super::byte_count;
use super::frame::{Decoded, FrameDecoder, Owed};
use super::noise::{Channel, Opener, RECORD_PLAIN_MAX, Sealer};
use super::read_rate_limit::ReadRateLimit;

/// Bytes that may wait for a peer: two of the largest frames.
const WAITING_BYTES_MAX: usize = 4 * 1024 * 1024;
/// What a waiting frame costs beside its bytes, so that a million pings are bounded too.
const FRAME_COST: usize = 64;
/// A peer that takes nothing for so long is stuck.
const WRITE_STALL: Duration = Duration::from_secs(30);
/// What is queued may leave within this time when we close.
const CLOSE_TIME: Duration = Duration::from_secs(1);
/// Bytes asked of the socket at once.
const READ_BYTES: usize = 16 * 1024;
/// Larger buffers are given back after use: most of the time a connection is idle.
const KEEP_BYTES: usize = 32 * 1024;
/// What a connection may hold beside its queue: a record on its way in and one on its way out, each sealed and plain, and
/// the largest frame that nobody asked for, with what is decoded from it.
pub const CONNECTION_BYTES: usize = READ_BYTES + 4 * RECORD_PLAIN_MAX + 2 * QUORUM_BYTES_MAX;

/// What a connection tells the driver.
pub enum ConnectionEvent {
    /// A message, and the bytes of its frame.
    Message(Rc<Message>, u32),
    /// The connection is over.
    End(Fault),
}

/// Where a connection puts what it receives, and its end.
pub(super) struct Inbox<T> {
    pub peer: PeerId,
    pub events: Sender<(PeerId, T)>,
    /// Returns nothing for an input that the receiver does not want.
    pub convert: fn(Input) -> Option<T>,
}

/// A frame encoded once, however many peers it goes to.
pub type Frame = Rc<Vec<u8>>;

/// How many bytes are queued for a peer. They are counted in the sum of all peers too.
pub struct QueuedBytes {
    bytes: Cell<usize>,
    all: Rc<Cell<usize>>,
}

/// The driver's end of a connection. Dropping it closes at once.
pub struct Connection {
    frames: Sender<Frame>,
    waiting: Rc<QueuedBytes>,
    owed: Owed,
    rate_limit: Rc<ReadRateLimit>,
    stream: TcpStream,
    reader: Task<()>,
    writer: Task<()>,
}

/// The peer does not read what we send.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stuck;

impl<T> Inbox<T> {
    /// Waits until there is room. Returns false if the driver is gone.
    async fn put(&self, input: Input) -> bool {
        let Some(event) = (self.convert)(input) else { return true };
        self.events.send((self.peer, event)).await.is_ok()
    }

    async fn end(&self, fault: Fault) {
        self.put(Event::Disconnected { peer: self.peer, fault }.into()).await;
    }
}

impl QueuedBytes {
    /// None yet; `all` is the sum of all peers.
    pub fn new(all: &Rc<Cell<usize>>) -> QueuedBytes {
        QueuedBytes { bytes: Cell::new(0), all: Rc::clone(all) }
    }

    fn add(&self, bytes: usize) {
        self.bytes.set(self.bytes.get() + bytes);
        self.all.set(self.all.get() + bytes);
    }

    /// They have left, or never will.
    fn remove(&self, bytes: usize) {
        let bytes = bytes.min(self.bytes.get());
        self.bytes.set(self.bytes.get() - bytes);
        self.all.set(self.all.get() - bytes);
    }
}

impl Drop for QueuedBytes {
    fn drop(&mut self) {
        self.remove(self.bytes.get());
    }
}

impl Connection {
    /// Starts the tasks of a connection. Its events go to `events`, with its number. Extensions are skipped.
    pub fn start(
        executor: &LocalExecutor<'static>,
        peer: PeerId,
        (stream, channel): (TcpStream, Channel),
        events: Sender<(PeerId, ConnectionEvent)>,
        waiting: QueuedBytes,
        rate_limit: ReadRateLimit,
    ) -> Connection {
        let convert = |input| {
            if let Input::Event(Event::Received { message, bytes, .. }) = input {
                return Some(ConnectionEvent::Message(message, bytes));
            }
            let Input::Event(Event::Disconnected { fault, .. }) = input else { return None };
            Some(ConnectionEvent::End(fault))
        };
        let inbox = Inbox { peer, events, convert };
        Connection::start_with(executor, (stream, channel), inbox, waiting, rate_limit)
    }

    /// Starts the tasks of a connection, which report to an inbox.
    pub(super) fn start_with<T: 'static>(
        executor: &LocalExecutor<'static>,
        (stream, channel): (TcpStream, Channel),
        inbox: Inbox<T>,
        waiting: QueuedBytes,
        rate_limit: ReadRateLimit,
    ) -> Connection {
        let inbox = Rc::new(inbox);
        let (sender, frames) = smol::channel::unbounded();
        let (waiting, rate_limit) = (Rc::new(waiting), Rc::new(rate_limit));
        let owed = Owed::default();
        let Channel { sealer, opener, hash: _ } = channel;
        let reader = {
            let (stream, inbox, owed) = (stream.clone(), Rc::clone(&inbox), owed.clone());
            let rate_limit = Rc::clone(&rate_limit);
            executor.spawn(async move {
                let decoder = FrameDecoder::new(owed);
                inbox.end(read(stream, (opener, decoder), &inbox, &rate_limit).await).await;
            })
        };
        let writer = {
            let (stream, waiting) = (stream.clone(), Rc::clone(&waiting));
            executor.spawn(async move {
                if let Err(fault) = write(stream, sealer, frames, &waiting).await {
                    inbox.end(fault).await;
                }
            })
        };
        Connection { frames: sender, waiting, owed, rate_limit, stream, reader, writer }
    }

    /// Queues a message, encoded as `frame`.
    pub fn send(&self, message: &Message, frame: &Frame) -> Result<(), Stuck> {
        self.send_frame(frame)?;
        self.owed.asked(message);
        Ok(())
    }

    /// Queues a frame that asks for no large answer.
    pub(super) fn send_frame(&self, frame: &Frame) -> Result<(), Stuck> {
        let cost = frame.len() + FRAME_COST;
        if self.waiting() + cost > WAITING_BYTES_MAX {
            return Err(Stuck);
        }
        self.waiting.add(cost);
        // A writer that has failed has said so: the end of the connection is on its way.
        let _ = self.frames.try_send(Rc::clone(frame));
        Ok(())
    }

    /// How fast the peer is read.
    pub fn rate_limit(&self) -> &ReadRateLimit {
        &self.rate_limit
    }

    /// Bytes that wait for the peer.
    pub fn waiting(&self) -> usize {
        self.waiting.bytes.get()
    }

    /// Has the system send a reset when the socket is closed, and forget the connection at once.
    pub(super) fn reset_on_close(&self) {
        // If this fails, the connection is closed in the usual way.
        let _ = rustix::net::sockopt::set_socket_linger(&self.stream, Some(Duration::ZERO));
    }

    /// Closes at once: what waits counts no more from now on.
    pub fn abandon(self) {
        self.waiting.remove(self.waiting());
    }

    /// Hears nothing more, sends what is queued as far as it goes in a second, and closes.
    pub async fn close(self) {
        let Connection { frames, waiting: _, owed: _, rate_limit: _, mut stream, reader, writer } =
            self;
        drop(reader);
        drop(frames);
        let last = async {
            writer.await;
            // Closing with unread bytes makes a reset, which would overtake what we just sent.
            let _ = stream.shutdown(Shutdown::Write);
            let mut rest = [0; 1024];
            while matches!(stream.read(&mut rest).await, Ok(1..)) {}
        };
        let late = async {
            Timer::after(CLOSE_TIME).await;
        };
        last.or(late).await;
    }
}

async fn read<T>(
    mut stream: TcpStream,
    (mut opener, mut decoder): (Opener, FrameDecoder),
    inbox: &Inbox<T>,
    rate_limit: &ReadRateLimit,
) -> Fault {
    let peer = inbox.peer;
    let mut bytes = vec![0; READ_BYTES];
    let mut plain = Vec::new();
    let mut length = 0;
    loop {
        let before = opener.records();
        // Nothing the first time: records may have come with the end of the handshake.
        if let Err(error) = opener.open(&bytes[..length], &mut plain) {
            log::debug!("connection {}: {error}", peer.0);
            return Fault::Damaged;
        }
        decoder.push(&plain);
        plain.clear();
        plain.shrink_to(KEEP_BYTES);
        let mut messages = 0;
        loop {
            match decoder.take_frame() {
                Ok(Some((message, bytes))) => {
                    messages += 1;
                    let input = match message {
                        Decoded::Message(it) => {
                            Event::Received { peer, message: Rc::new(it), bytes }.into()
                        }
                        Decoded::Extension(it) => {
                            Input::Received { peer, message: Rc::new(it), bytes }
                        }
                    };
                    if !inbox.put(input).await {
                        return Fault::None;
                    }
                }
                Ok(None) => break,
                Err(error) => {
                    log::debug!("connection {}: {error}", peer.0);
                    return Fault::Malformed;
                }
            }
        }
        rate_limit.pay(opener.records() - before, messages).await;
        match stream.read(&mut bytes).await {
            Ok(0) | Err(_) => return Fault::None,
            Ok(count) => length = byte_count::received(count),
        }
    }
}

async fn write(
    mut stream: TcpStream,
    mut sealer: Sealer,
    frames: Receiver<Frame>,
    waiting: &QueuedBytes,
) -> Result<(), Fault> {
    let mut plain = Vec::new();
    let mut bytes = Vec::new();
    // Ends when the driver's end is gone and nothing is queued.
    while let Ok(frame) = frames.recv().await {
        let mut cost = frame.len() + FRAME_COST;
        plain.extend_from_slice(&frame);
        drop(frame);
        while plain.len() < RECORD_PLAIN_MAX {
            let Ok(frame) = frames.try_recv() else { break };
            cost += frame.len() + FRAME_COST;
            plain.extend_from_slice(&frame);
        }
        // An exhausted counter of records: after 2^64 of them.
        sealer.seal(&plain, &mut bytes).map_err(|_| Fault::None)?;
        plain.clear();
        // A peer may take long to read what it is sent, and that is held once.
        plain.shrink_to(KEEP_BYTES);
        let mut rest = bytes.as_slice();
        while !rest.is_empty() {
            let stalled = async {
                Timer::after(WRITE_STALL).await;
                Ok(0)
            };
            match stream.write(rest).or(stalled).await {
                Ok(0) => return Err(Fault::Stuck),
                Ok(count) => rest = &rest[byte_count::sent(count)..],
                Err(_) => return Err(Fault::None),
            }
        }
        bytes.clear();
        bytes.shrink_to(KEEP_BYTES);
        waiting.remove(cost);
    }
    Ok(())
}
