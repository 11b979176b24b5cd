//! Passes bytes between two members that cannot reach each other (`docs/protocol.md` §18).
//!
//! The core decides for whom we do that, and gives both members a ticket. Each dials our port and
//! sends the ticket in place of a preamble. When both have arrived, we send each one byte as a
//! signal, and then forward what the other sends. They do their own handshake, so we see only
//! ciphertext.
//!
//! Why the relayed bytes get TCP connections of their own: inside the members' connections with the
//! relay, a large answer for one pair would delay the votes of all, and would need a second kind of
//! flow control.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::net::Shutdown;
use std::rc::Rc;
use std::time::Duration;

use async_net::TcpStream;
use hypernode_core::contract::event::RELAY_TICKET_LIFETIME_MS;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::message::relay::{FULL_MESH_MEMBERS_MAX, Ticket};
use hypernode_http::timeout;
use smol::channel::{Receiver, Sender};
use smol::future::FutureExt;
use smol::io::{AsyncReadExt, AsyncWriteExt};
use smol::{LocalExecutor, Task, Timer};

use crate::net::byte_count;
use crate::net::noise::PREAMBLE_BYTES;
use crate::net::token_bucket::{self, Rate, TokenBucket};

/// The prefix of a relay ticket on the wire. Together they are as long as a preamble.
const TICKET_PREFIX: [u8; 8] = *b"hnrelay1";
/// Tells a member that the other one is there.
const PEER_ARRIVED_SIGNAL: [u8; 1] = [1];
/// The most pairs for which we relay: all pairs of the other members of a small network.
const RELAYED_PAIRS_MAX: usize = (FULL_MESH_MEMBERS_MAX - 1) * (FULL_MESH_MEMBERS_MAX - 2) / 2;
const BUFFER_BYTES: usize = 8 * 1024;
/// The most memory that the buffers of all relayed connections use.
pub(crate) const BUFFER_MEMORY_BYTES_MAX: usize = RELAYED_PAIRS_MAX * 2 * BUFFER_BYTES;
/// The bytes that a pair may send through us, both directions together: about 1.3 GiB a day. Beyond
/// that, reading waits.
const BYTE_RATE_PER_PAIR: Rate = Rate { units_per_second: 16 * 1024, burst: 64 * 1024 * 1024 };
/// Members ping each other much more often, so a connection that carries nothing for so long is
/// dead.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// When one side has closed, the other has this long to read the rest and close, too.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The pairs of members for which we relay.
#[derive(Default)]
pub(crate) struct Relays(BTreeMap<[PublicKey; 2], Relay>);

struct Relay {
    ticket: Ticket,
    arrivals: Sender<TcpStream>,
    /// The pair's traffic budget. It outlives the connection, so that reconnecting does not refill
    /// it.
    budget: Rc<RefCell<TokenBucket>>,
    task: Task<()>,
}

impl Relays {
    /// Waits for the two holders of a ticket. The earlier connection of this pair ends.
    pub(crate) fn open(
        &mut self,
        executor: &LocalExecutor<'static>,
        pair: [PublicKey; 2],
        ticket: Ticket,
    ) {
        let before = self.0.remove(&pair);
        if self.0.len() >= RELAYED_PAIRS_MAX {
            // Only pairs with former members can fill the map.
            self.0.retain(|_, relay| !relay.task.is_finished());
        }
        if self.0.len() >= RELAYED_PAIRS_MAX {
            return;
        }

        let budget = match before {
            Some(relay) => relay.budget,
            None => {
                let full = TokenBucket::new(token_bucket::now(), BYTE_RATE_PER_PAIR.burst);
                Rc::new(RefCell::new(full))
            }
        };
        let (arrivals, arrived) = smol::channel::bounded(2);
        let task = executor.spawn(relay_pair(arrived, Rc::clone(&budget)));
        self.0.insert(pair, Relay { ticket, arrivals, budget, task });
    }

    /// Hands a connection to the relay for its ticket. Returns false, and closes the connection, if
    /// the ticket is unknown, used or too old.
    pub(crate) fn attach(&self, ticket: Ticket, stream: TcpStream) -> bool {
        let Some(relay) = self.0.values().find(|relay| relay.ticket == ticket) else {
            return false;
        };
        relay.arrivals.try_send(stream).is_ok()
    }
}

/// The ticket in the first bytes of a connection, if they show one.
pub(crate) fn parse_ticket(bytes: &[u8]) -> Option<Ticket> {
    Some(Ticket::from_bytes(bytes.strip_prefix(&TICKET_PREFIX)?.try_into().ok()?))
}

/// Shows a relay our ticket, and waits until the other member is there.
pub(crate) async fn present_ticket(stream: &mut TcpStream, ticket: Ticket) -> io::Result<()> {
    stream.write_all(&[&TICKET_PREFIX[..], &ticket.to_bytes()].concat()).await?;
    // The relay greets everybody with its preamble, before it knows what they want.
    let mut greeting = [0; PREAMBLE_BYTES + PEER_ARRIVED_SIGNAL.len()];
    stream.read_exact(&mut greeting).await
}

async fn relay_pair(arrived: Receiver<TcpStream>, budget: Rc<RefCell<TokenBucket>>) {
    let both = async { Some((arrived.recv().await.ok()?, arrived.recv().await.ok()?)) };
    let both = timeout(Duration::from_millis(RELAY_TICKET_LIFETIME_MS), both).await.flatten();
    arrived.close();
    while arrived.try_recv().is_ok() {}
    let Some((first, second)) = both else { return };
    // Ignore errors: both members see the connection close, and ask for a new relay.
    let _ =
        forward(first.clone(), second.clone(), &budget).or(forward(second, first, &budget)).await;
}

/// Copies bytes in one direction, within the pair's budget.
async fn forward(
    mut from: TcpStream,
    mut to: TcpStream,
    budget: &RefCell<TokenBucket>,
) -> io::Result<()> {
    to.write_all(&PEER_ARRIVED_SIGNAL).await?;

    let mut bytes = vec![0; BUFFER_BYTES];
    loop {
        let copied = async {
            let count = from.read(&mut bytes).await?;
            byte_count::count_received(count);
            to.write_all(&bytes[..count]).await?;
            byte_count::count_sent(count);
            io::Result::Ok(count)
        };
        let count = timeout(IDLE_TIMEOUT, copied).await.ok_or(io::ErrorKind::TimedOut)??;
        let count = u32::try_from(count).expect("the buffer is small");

        if count == 0 {
            // Closing with unread bytes makes a reset, which would overtake what we just sent.
            to.shutdown(Shutdown::Write)?;
            Timer::after(CLOSE_TIMEOUT).await;
            return Ok(());
        }

        let wait = budget.borrow_mut().spend(token_bucket::now(), count, BYTE_RATE_PER_PAIR);
        if wait.is_zero() {
            // A pair that always has more to send must not keep the node from its work.
            smol::future::yield_now().await;
        } else {
            Timer::after(wait).await;
        }
    }
}
