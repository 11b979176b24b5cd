//! One established connection: a task that reads and one that writes (`docs/protocol.md` §11).
//!
//! Reading waits while the driver has not taken the last message, so that a fast peer fills its own
//! socket and not our memory. It also waits as `read_rate_limit` says, so that no peer keeps us
//! busy. Writing never makes the driver wait: a peer that does not read what we send is closed.
//!
//! An idle connection holds no buffer, since a board among hundreds has many of them.

use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use async_net::TcpStream;
use hypernode_core::contract::event::{Blame, Input, PeerId};
use hypernode_core::types::message::{PeerMessage, QUORUM_BYTES_MAX};
use hypernode_http::timeout;
use rustix::buffer::spare_capacity;
use rustix::net::{RecvFlags, SendFlags, Shutdown};
use smol::channel::{Receiver, Sender};
use smol::{Async, LocalExecutor, Task};

use super::byte_count;
use super::frame::{ExpectedResponses, FrameDecoder};
use super::noise::{Channel, RECORD_PLAIN_MAX, RecordDecryptor, RecordEncryptor};
use super::read_rate_limit::ReadRateLimit;
use super::send_queue::CountedFrame;
pub use super::send_queue::{Frame, QueuedBytes};

/// The most bytes in one peer's send queue: two of the largest frames.
const SEND_QUEUE_BYTES_MAX: usize = 4 * 1024 * 1024;
/// A peer is disconnected if a write to it makes no progress for this long.
const WRITE_STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a closing connection may take to send what is queued.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// The size of the buffer for one read from the socket.
const READ_BUFFER_BYTES: usize = 16 * 1024;
/// The most memory that a connection uses apart from its send queue: one record in each direction,
/// as ciphertext and plaintext, and the largest unsolicited frame, raw and decoded.
pub const CONNECTION_BYTES: usize = READ_BUFFER_BYTES + 4 * RECORD_PLAIN_MAX + 2 * QUORUM_BYTES_MAX;

/// What a connection tells the driver.
pub enum ConnectionEvent {
    /// A received message, and the length of its frame.
    Message(Rc<PeerMessage>, u32),
    /// The connection is over.
    End(Blame),
}

/// The channel on which a connection reports received messages and its disconnection.
pub(super) struct Inbox<T> {
    pub peer: PeerId,
    pub events: Sender<(PeerId, T)>,
    /// Converts an input to the receiver's type, or returns `None` to skip it.
    pub convert: fn(Input) -> Option<T>,
}

type Socket = Async<std::net::TcpStream>;

/// The driver's end of a connection. Dropping it closes at once.
pub struct Connection {
    send_queue: Sender<Frame>,
    queued_bytes: Rc<QueuedBytes>,
    expected_responses: ExpectedResponses,
    rate_limit: Rc<ReadRateLimit>,
    stream: Arc<Socket>,
    reader: Task<()>,
    writer: Task<()>,
}

/// The peer does not read what we send.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QueueFullError;

impl ConnectionEvent {
    fn from_input(input: Input) -> Option<ConnectionEvent> {
        if let Input::Received { message, bytes, .. } = input {
            return Some(ConnectionEvent::Message(message, bytes));
        }
        let Input::Disconnected { fault, .. } = input else { return None };
        Some(ConnectionEvent::End(fault))
    }
}

impl<T> Inbox<T> {
    /// Sends an input to the driver, waiting while the channel is full. Returns false if the driver
    /// has stopped.
    async fn put(&self, input: Input) -> bool {
        let Some(event) = (self.convert)(input) else { return true };
        self.events.send((self.peer, event)).await.is_ok()
    }

    async fn report_disconnect(&self, fault: Blame) {
        self.put(Input::Disconnected { peer: self.peer, fault }).await;
    }
}

impl Connection {
    /// Starts the tasks of a connection. Its events go to `events`, with its number. Extensions are
    /// skipped.
    pub fn start(
        executor: &LocalExecutor<'static>,
        peer: PeerId,
        (stream, channel): (TcpStream, Channel),
        events: Sender<(PeerId, ConnectionEvent)>,
        queued_bytes: QueuedBytes,
        rate_limit: ReadRateLimit,
    ) -> Connection {
        let inbox = Inbox { peer, events, convert: ConnectionEvent::from_input };
        Connection::start_with(executor, stream, channel, inbox, queued_bytes, rate_limit)
    }

    /// Starts the tasks of a connection, which report to an inbox.
    pub(super) fn start_with<T: 'static>(
        executor: &LocalExecutor<'static>,
        stream: TcpStream,
        channel: Channel,
        inbox: Inbox<T>,
        queued_bytes: QueuedBytes,
        rate_limit: ReadRateLimit,
    ) -> Connection {
        let stream = Arc::<Socket>::from(stream);
        let inbox = Rc::new(inbox);
        let (sender, frames) = smol::channel::unbounded();
        let queued_bytes = Rc::new(queued_bytes);
        let rate_limit = Rc::new(rate_limit);
        let expected_responses = ExpectedResponses::default();
        let Channel { sealer, opener, hash: _ } = channel;

        let reader = {
            let stream = Arc::clone(&stream);
            let inbox = Rc::clone(&inbox);
            let expected_responses = expected_responses.clone();
            let rate_limit = Rc::clone(&rate_limit);
            executor.spawn(async move {
                let decoder = FrameDecoder::new(expected_responses);
                let fault = read_loop(&stream, opener, decoder, &inbox, &rate_limit).await;
                inbox.report_disconnect(fault).await;
            })
        };

        let writer = {
            let stream = Arc::clone(&stream);
            let queued_bytes = Rc::clone(&queued_bytes);
            executor.spawn(async move {
                if let Err(fault) = write_loop(&stream, sealer, frames, &queued_bytes).await {
                    inbox.report_disconnect(fault).await;
                }
            })
        };

        Connection {
            send_queue: sender,
            queued_bytes,
            expected_responses,
            rate_limit,
            stream,
            reader,
            writer,
        }
    }

    /// Queues a message, encoded as `frame`.
    pub fn send(&self, message: &PeerMessage, frame: &Frame) -> Result<(), QueueFullError> {
        self.send_counted(message, &self.queued_bytes.count(frame))
    }

    /// Like [`Connection::send`], for a frame that other connections may queue too.
    pub(super) fn send_counted(
        &self,
        message: &PeerMessage,
        frame: &Rc<CountedFrame>,
    ) -> Result<(), QueueFullError> {
        if self.waiting() + frame.cost() > SEND_QUEUE_BYTES_MAX {
            return Err(QueueFullError);
        }
        self.queued_bytes.push(frame);
        // This fails only if the writer task has failed, which reports the disconnection itself.
        let _ = self.send_queue.try_send(Rc::clone(&frame.frame));
        self.expected_responses.asked(message);
        Ok(())
    }

    /// How fast the peer is read.
    pub fn rate_limit(&self) -> &ReadRateLimit {
        &self.rate_limit
    }

    /// The bytes in this peer's send queue.
    pub fn waiting(&self) -> usize {
        self.queued_bytes.get()
    }

    /// Has the system send a reset when the socket is closed, and forget the connection at once.
    pub(super) fn reset_on_close(&self) {
        // If this fails, the connection is closed in the usual way.
        let _ = rustix::net::sockopt::set_socket_linger(&self.stream, Some(Duration::ZERO));
    }

    /// Closes at once, and subtracts the unsent bytes from the total of all peers.
    pub fn abandon(self) {
        self.queued_bytes.clear();
    }

    /// Stops receiving, sends what is queued for up to a second, and closes.
    pub async fn close(self) {
        let Connection { send_queue, stream, reader, writer, .. } = self;
        drop(reader);
        drop(send_queue);
        let closing = async {
            writer.await;
            // Closing with unread bytes makes a reset, which would overtake what we just sent.
            let _ = rustix::net::shutdown(&stream, Shutdown::Write);
            while receive(&stream).await.is_ok_and(|bytes| !bytes.is_empty()) {}
        };
        timeout(CLOSE_TIMEOUT, closing).await;
    }
}

async fn read_loop<T>(
    stream: &Socket,
    mut opener: RecordDecryptor,
    mut decoder: FrameDecoder,
    inbox: &Inbox<T>,
    rate_limit: &ReadRateLimit,
) -> Blame {
    let peer = inbox.peer;
    let mut bytes = Vec::new();
    loop {
        let records_before = opener.records();
        let mut plain = Vec::new();
        // The first pass has no new bytes. It decrypts records that came with the end of the
        // handshake.
        if let Err(error) = opener.open(&bytes, &mut plain) {
            log::debug!("connection {}: {error}", peer.0);
            return Blame::Damaged;
        }
        decoder.push(&plain);
        // Free both buffers now, so that the connection does not hold them while it waits below.
        drop((bytes, plain));

        let mut messages = 0;
        loop {
            match decoder.take() {
                Ok(Some((message, bytes))) => {
                    messages += 1;
                    let input = Input::Received { peer, message: Rc::new(message), bytes };
                    if !inbox.put(input).await {
                        return Blame::None;
                    }
                }
                Ok(None) => break,
                Err(error) => {
                    log::debug!("connection {}: {error}", peer.0);
                    return Blame::Malformed;
                }
            }
        }

        decoder.drop_consumed();
        rate_limit.pay(opener.records() - records_before, messages).await;

        // A failed read ends the connection in the same way as the end of the stream.
        bytes = receive(stream).await.unwrap_or_default();
        byte_count::count_received(bytes.len());
        if bytes.is_empty() {
            return Blame::None;
        }
    }
}

/// Reads what has arrived, or nothing at the end of the stream. It holds no buffer while it waits.
async fn receive(stream: &Socket) -> io::Result<Vec<u8>> {
    let reading = stream.read_with(|socket| {
        let mut bytes = Vec::with_capacity(READ_BUFFER_BYTES);
        rustix::net::recv(socket, spare_capacity(&mut bytes), RecvFlags::empty())?;
        Ok(bytes)
    });
    reading.await
}

/// Encrypts one record at a time, so that a long frame for many peers is not copied for each.
async fn write_loop(
    stream: &Socket,
    mut sealer: RecordEncryptor,
    frames: Receiver<Frame>,
    queued_bytes: &QueuedBytes,
) -> Result<(), Blame> {
    // Ends when the driver's end is gone and nothing is queued.
    while let Ok(first) = frames.recv().await {
        // The frame with which the next record begins, and how many of its bytes are sent.
        let mut unfinished = Some((first, 0));
        while unfinished.is_some() {
            // Fill one record from the queued frames. The last of them may go on in the next record.
            let mut plain = Vec::new();
            let mut finished_frames = 0;
            while plain.len() < RECORD_PLAIN_MAX
                && let Some((frame, sent)) = &mut unfinished
            {
                let end = frame.len().min(*sent + RECORD_PLAIN_MAX - plain.len());
                plain.extend_from_slice(&frame[*sent..end]);
                *sent = end;
                if end == frame.len() {
                    finished_frames += 1;
                    unfinished = frames.try_recv().ok().map(|frame| (frame, 0));
                }
            }

            let mut bytes = Vec::new();
            // Encryption fails only when the nonce is exhausted, after 2^64 records.
            sealer.seal(&plain, &mut bytes).map_err(|_| Blame::None)?;
            // Free the plaintext now, so that a slow peer does not make us hold the data twice.
            drop(plain);
            write_all(stream, &bytes).await?;
            queued_bytes.pop(finished_frames);
        }
    }
    Ok(())
}

async fn write_all(stream: &Socket, mut rest: &[u8]) -> Result<(), Blame> {
    while !rest.is_empty() {
        let send =
            stream.write_with(|socket| Ok(rustix::net::send(socket, rest, SendFlags::NOSIGNAL)?));
        match timeout(WRITE_STALL_TIMEOUT, send).await {
            None | Some(Ok(0)) => return Err(Blame::Stuck),
            Some(Ok(count)) => {
                byte_count::count_sent(count);
                rest = &rest[count..];
            }
            Some(Err(_)) => return Err(Blame::None),
        }
    }
    Ok(())
}
