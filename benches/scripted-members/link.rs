//! One encrypted connection with the node, which counts its bytes.
//!
//! The node's own transport would not do: it does not tell which address was dialled, and hides
//! the frames that are extensions.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::fd::{AsFd, BorrowedFd};

use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::message::compact::CompactMessage;
use hypernode_core::types::message::{FRAME_HEAD, PeerMessage, parse_head};
use hypernode_node::net::noise::{Channel, Handshake, Preamble, Role, StaticKey};
use rustix::net::{AddressFamily, SocketType, bind, connect, socket};
use serde::Serialize;

/// What has gone one way, over all connections.
#[derive(Default, Serialize)]
pub struct Flow {
    /// All that TCP has carried, with handshakes and encryption.
    bytes: u64,
    /// The number of frames of each kind, and their bytes.
    frames: BTreeMap<u8, (u64, u64)>,
}

#[derive(Default, Serialize)]
pub struct Traffic {
    to_node: Flow,
    from_node: Flow,
}

pub struct Link {
    stream: TcpStream,
    handshake: Handshake,
    channel: Option<Channel>,
    /// Plaintext that is not a whole frame yet.
    received: Vec<u8>,
    frames_to_send: Vec<Vec<u8>>,
    /// Ciphertext for which the socket had no room.
    unsent: Vec<u8>,
}

impl Link {
    pub fn dial(from: Endpoint, to: Endpoint, network_id: Hash) -> io::Result<Link> {
        let socket = socket(AddressFamily::INET, SocketType::STREAM, None)?;
        bind(&socket, &SocketAddr::new(from.ip, 0))?;
        connect(&socket, &SocketAddr::new(to.ip, to.port))?;
        Link::new(socket.into(), Role::Dialler, network_id)
    }

    pub fn new(stream: TcpStream, role: Role, network_id: Hash) -> io::Result<Link> {
        stream.set_nonblocking(true)?;
        stream.set_nodelay(true)?;
        let mut handshake = Handshake::new(role, Preamble::of(network_id), StaticKey::generate());
        let (unsent, received, frames_to_send) = (handshake.output(), Vec::new(), Vec::new());
        Ok(Link { stream, handshake, channel: None, received, frames_to_send, unsent })
    }

    pub fn socket(&self) -> BorrowedFd<'_> {
        self.stream.as_fd()
    }

    /// The hash of the handshake, once that is complete.
    pub fn channel(&self) -> Option<Hash> {
        self.channel.as_ref().map(|it| it.hash)
    }

    pub fn send(&mut self, message: &PeerMessage) {
        self.send_frame(message.to_frame());
    }

    pub fn send_compact(&mut self, message: &CompactMessage) {
        self.send(&PeerMessage::Compact(message.clone()));
    }

    pub fn send_frame(&mut self, frame: Vec<u8>) {
        self.frames_to_send.push(frame);
    }

    /// The kinds and bodies of the frames that have come. An error ends the connection.
    pub fn receive(&mut self, traffic: &mut Traffic) -> io::Result<Vec<(u8, Vec<u8>)>> {
        let mut bytes = Vec::new();
        match self.stream.read_to_end(&mut bytes) {
            _ if !bytes.is_empty() => traffic.from_node.bytes += bytes.len() as u64,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(Vec::new()),
            _ => return Err(io::ErrorKind::UnexpectedEof.into()),
        }
        if self.channel.is_none() {
            let input = std::mem::take(&mut bytes);
            self.channel = self.handshake.input(&input).map_err(io::Error::other)?;
            self.unsent.extend(self.handshake.output());
        }
        let Some(channel) = &mut self.channel else { return Ok(Vec::new()) };
        channel.opener.open(&bytes, &mut self.received).map_err(io::Error::other)?;
        let (mut frames, mut rest) = (Vec::new(), self.received.as_slice());
        while let Some((head, after)) = rest.split_first_chunk::<FRAME_HEAD>() {
            let (kind, length) = parse_head(*head).map_err(io::Error::other)?;
            let Some((body, after)) = after.split_at_checked(length) else { break };
            traffic.from_node.count_frame(kind, FRAME_HEAD + length);
            frames.push((kind, body.to_vec()));
            rest = after;
        }
        self.received = rest.to_vec();
        Ok(frames)
    }

    /// Sends as much as the socket takes. If that fails, the next `receive` fails too.
    pub fn flush(&mut self, traffic: &mut Traffic) {
        if let Some(channel) = &mut self.channel {
            let frames = std::mem::take(&mut self.frames_to_send);
            frames.iter().for_each(|it| traffic.to_node.count_frame(it[0], it.len()));
            channel.sealer.seal(&frames.concat(), &mut self.unsent).expect("nonces last");
        }
        if !self.unsent.is_empty() {
            let count = self.stream.write(&self.unsent).unwrap_or(0);
            traffic.to_node.bytes += count as u64;
            self.unsent.drain(..count);
        }
    }
}

impl Flow {
    fn count_frame(&mut self, kind: u8, length: usize) {
        let (count, bytes) = self.frames.entry(kind).or_default();
        *count += 1;
        *bytes += length as u64;
    }
}
