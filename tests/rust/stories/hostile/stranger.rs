//! A client that speaks the peer protocol as far as an attack needs it: preamble, Noise, identity,
//! frames. It blocks.

use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, SocketAddrV4, TcpStream};
use std::rc::Rc;
use std::time::{Duration, Instant};

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::key::{Purpose, SecretKey, Verifier};
use hypernode_core::types::message::{ByeReason, Hello, PeerMessage};
use hypernode_core::types::network::Network;
use hypernode_core::types::version;
use hypernode_node::net::frame::{ExpectedResponses, FrameDecoder};
use hypernode_node::net::noise::{Channel, Handshake, Preamble, Role, StaticKey};
use rustix::net::{self, AddressFamily, SocketFlags, SocketType, sockopt};

/// Far longer than a node takes for anything here, also on a busy machine.
const PATIENCE: Duration = Duration::from_secs(60);

/// A connection that has shaken hands.
pub struct Stranger {
    stream: TcpStream,
    network: Rc<Network>,
    channel: Channel,
    owed: ExpectedResponses,
    decoder: FrameDecoder,
    /// The bytes that this side sent in the handshake.
    pub sent: Vec<u8>,
    pub heard: Vec<u8>,
}

/// A socket from an address of loopback to a node.
pub fn connect(from: Ipv4Addr, to: Endpoint) -> TcpStream {
    open(from, to, None)
}

/// Connects with a small receive buffer, so that the node has to queue what it sends.
pub fn connect_narrow(from: Ipv4Addr, to: Endpoint) -> TcpStream {
    open(from, to, Some(4096))
}

fn open(from: Ipv4Addr, to: Endpoint, receive_bytes: Option<usize>) -> TcpStream {
    let flags = SocketFlags::CLOEXEC;
    let socket = net::socket_with(AddressFamily::INET, SocketType::STREAM, flags, None).unwrap();
    if let Some(bytes) = receive_bytes {
        sockopt::set_socket_recv_buffer_size(&socket, bytes).unwrap();
    }
    net::bind(&socket, &SocketAddrV4::new(from, 0)).unwrap();
    net::connect(&socket, &std::net::SocketAddr::from(to)).unwrap();
    let stream = TcpStream::from(socket);
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    stream.set_write_timeout(Some(PATIENCE)).unwrap();
    stream
}

/// What a dialler says first.
pub fn preamble(network: &Network) -> Vec<u8> {
    Handshake::new(Role::Dialler, Preamble::of(network.id()), StaticKey::generate()).output()
}

/// Sends bytes, as far as the other side takes them, and waits until it has closed.
pub fn send_and_wait(mut stream: TcpStream, bytes: &[u8]) {
    // The node may have closed the connection already.
    let _ = stream.write_all(bytes);
    wait_for_end(stream);
}

/// Reads until the other side has closed.
pub fn wait_for_end(mut stream: TcpStream) {
    let mut rest = [0; 4096];
    while read(&mut stream, &mut rest) > 0 {}
}

/// Returns the number of bytes read, or 0 if the connection was closed or reset.
fn read(stream: &mut TcpStream, bytes: &mut [u8]) -> usize {
    match stream.read(bytes) {
        Ok(count) => count,
        Err(error) if [ErrorKind::WouldBlock, ErrorKind::TimedOut].contains(&error.kind()) => {
            panic!("the node neither answers nor closes")
        }
        Err(_) => 0,
    }
}

impl Stranger {
    /// Shakes hands as any node does; nothing when the other side closes instead.
    pub fn handshake(mut stream: TcpStream, network: &Rc<Network>) -> Option<Stranger> {
        let preamble = Preamble::of(network.id());
        let mut handshake = Handshake::new(Role::Dialler, preamble, StaticKey::generate());
        let (mut sent, mut heard) = (Vec::new(), Vec::new());
        let mut bytes = [0; 512];
        let mut length = 0;
        loop {
            let channel = handshake.input(&bytes[..length]).unwrap();
            let output = handshake.output();
            sent.extend_from_slice(&output);
            stream.write_all(&output).ok()?;
            if let Some(channel) = channel {
                let (network, owed) = (Rc::clone(network), ExpectedResponses::default());
                let decoder = FrameDecoder::new(owed.clone());
                return Some(Stranger { stream, network, channel, owed, decoder, sent, heard });
            }
            length = read(&mut stream, &mut bytes);
            heard.extend_from_slice(&bytes[..length]);
            if length == 0 {
                return None;
            }
        }
    }

    /// Signs a `Hello` that proves `key` on this connection.
    pub fn hello(&self, key: &SecretKey) -> Hello {
        let role = [0];
        let parts: [&[u8]; 3] = [&self.channel.hash.0, &role, &key.public().0];
        let id = self.network.id();
        let signature = Verifier::default().sign(key, Purpose::Identity, &id, &parts);
        Hello { key: key.public(), signature, version: version::OWN }
    }

    /// Says who this is, and waits until the node has taken it; nothing when it closes instead.
    pub fn greet(mut self, key: &SecretKey) -> Option<Stranger> {
        let hello = self.hello(key);
        self.send(&PeerMessage::Hello(hello));
        self.wait_for_message(|message| matches!(message, PeerMessage::Tip(_)))?;
        Some(self)
    }

    /// Sends a message; false when the other side has closed.
    pub fn send(&mut self, message: &PeerMessage) -> bool {
        self.owed.asked(message);
        self.send_plain(&message.to_frame())
    }

    /// Encrypts and sends arbitrary bytes.
    pub fn send_plain(&mut self, plain: &[u8]) -> bool {
        let bytes = self.seal(plain);
        self.send_bytes(&bytes)
    }

    /// Encrypts `plain`. The result must be the next bytes that are sent.
    pub fn seal(&mut self, plain: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.channel.sealer.seal(plain, &mut bytes).unwrap();
        bytes
    }

    /// Sends bytes outside of the channel.
    pub fn send_bytes(&mut self, bytes: &[u8]) -> bool {
        self.stream.write_all(bytes).is_ok()
    }

    /// The next message; nothing at the end. Pings are answered.
    pub fn next(&mut self) -> Option<PeerMessage> {
        loop {
            while let Some((message, _)) = self.decoder.take().unwrap() {
                match message {
                    PeerMessage::Ping { nonce } => {
                        self.send(&PeerMessage::Pong { nonce, clock: Timestamp(0) });
                    }
                    message => return Some(message),
                }
            }
            let mut bytes = [0; 16 * 1024];
            let length = read(&mut self.stream, &mut bytes);
            if length == 0 {
                return None;
            }
            let mut plain = Vec::new();
            self.channel.opener.open(&bytes[..length], &mut plain).unwrap();
            self.decoder.push(&plain);
        }
    }

    /// Reads messages until one matches `is_it`.
    pub fn wait_for_message(
        &mut self,
        is_it: impl Fn(&PeerMessage) -> bool,
    ) -> Option<PeerMessage> {
        let start = Instant::now();
        loop {
            let message = self.next()?;
            if is_it(&message) {
                return Some(message);
            }
            assert!(start.elapsed() < PATIENCE, "the node sends only other messages");
        }
    }

    /// Reads until the node says goodbye, and returns its reason.
    pub fn wait_for_bye(&mut self) -> Option<ByeReason> {
        let bye = self.wait_for_message(|message| matches!(message, PeerMessage::Bye(_)))?;
        let PeerMessage::Bye(reason) = bye else { return None };
        Some(reason)
    }

    /// Reads until the node has closed.
    pub fn wait_for_end(self) {
        wait_for_end(self.stream);
    }
}
