//! Polls the nodes of a devnet. Each node has its own thread, so a suspended node delays no other.
//! The thread also writes sample records, so that blocks have content.

use std::path::{Path, PathBuf};
use std::time::Duration;

use hypernode_core::contract::status::Status;
use hypernode_core::report::health::Health;
use hypernode_core::search::record::NewRecord;
use hypernode_core::types::clock::Round;
use hypernode_core::types::point::Point;
use hypernode_node::api_types::{
    HeaderDocument, HeadersDocument, MasternodeDocument, RecentBlock, RecentDocument,
    StatusDocument,
};
use hypernode_node::http::client::{self, ClientError};
use hypernode_units::number::format_count;
use serde::de::DeserializeOwned;
use smol::channel::{Receiver, Sender};

/// How many recent blocks are asked for at a time. A slot adds only one or two, and other nodes
/// report the older ones.
const BLOCKS_PER_REQUEST: usize = 64;
/// While the tip is unchanged, recent blocks are fetched once in this many polls, to find blocks on
/// forks.
const POLLS_PER_BLOCK_FETCH: u32 = 4;
/// How many answers may be queued for each node.
const QUEUE_PER_NODE: usize = 2;

/// The result of polling one node.
#[derive(Debug)]
pub(crate) struct PollResult {
    /// Index of the member.
    pub node: usize,
    /// `None` if the node did not answer, or its storage has failed.
    pub status: Option<Box<Status>>,
    pub health: Option<Health>,
    /// The node's registration and shares, on a network with a ledger.
    pub holder: Option<Box<MasternodeDocument>>,
    /// The valid blocks that the node has recently accepted, on any fork.
    pub blocks: Vec<RecentBlock>,
}

/// Polls all nodes until the receiver is dropped. If `records` is set, each node also writes one
/// sample record in every round.
#[allow(
    clippy::disallowed_methods,
    reason = "the client blocks, and a stopped node must delay no other"
)]
pub(crate) fn start(
    sockets: Vec<PathBuf>,
    pause: Duration,
    records: bool,
) -> std::io::Result<Receiver<PollResult>> {
    let (sender, receiver) = smol::channel::bounded(sockets.len() * QUEUE_PER_NODE);
    for (node, socket) in sockets.into_iter().enumerate() {
        let sender = sender.clone();
        let asking = std::thread::Builder::new().name(format!("ask node-{}", node + 1));
        asking.spawn(move || poll_forever(node, &socket, pause, records, &sender))?;
    }
    Ok(receiver)
}

/// The best chain of a node from its end down to the first block at or after `from`, newest first.
pub(crate) fn fetch_best_chain(
    socket: &Path,
    tip: Point,
    from: Round,
) -> Result<Vec<HeaderDocument>, ClientError> {
    /// Headers that one answer may hold.
    const HEADERS_PER_PAGE: u64 = 512;
    let mut chain: Vec<HeaderDocument> = Vec::new();
    let mut end = tip.height.0 + 1;
    while end > 0 {
        let start = end.saturating_sub(HEADERS_PER_PAGE);
        let path = format!("/v1/headers?start={start}&count={}", end - start);
        let HeadersDocument { headers } = get(socket, &path)?;
        for link in headers.into_iter().rev() {
            match link.round {
                Some(round) if round >= from => chain.push(link),
                _ => return Ok(chain),
            }
        }
        end = start;
    }
    Ok(chain)
}

#[allow(clippy::disallowed_methods, reason = "it is a thread of its own")]
fn poll_forever(
    node: usize,
    socket: &Path,
    pause: Duration,
    records: bool,
    sender: &Sender<PollResult>,
) {
    let mut tip = None;
    let mut last_record_round = None;
    let mut polls = 0_u32;

    loop {
        let answer: Option<StatusDocument> = get(socket, "/v1/status").ok();
        let health = answer.as_ref().map(|answer| answer.verdict.health);
        let lost_turns = answer
            .as_ref()
            .and_then(|answer| answer.turns.as_ref())
            .map_or(0, |turns| turns.counts.lost);
        let (mut status, holder) = match answer {
            Some(answer) => (answer.status, answer.holder.map(Box::new)),
            None => (None, None),
        };
        // The display counts a turn whose block the chain has left out as missed.
        if let Some(status) = &mut status {
            status.duties.missed += lost_turns;
        }

        let mut blocks = Vec::new();
        if let Some(status) = &status {
            let has_tip_moved = tip != Some(status.tip.point);
            tip = Some(status.tip.point);
            if has_tip_moved || polls.is_multiple_of(POLLS_PER_BLOCK_FETCH) {
                let path = format!("/v1/blocks/recent?count={BLOCKS_PER_REQUEST}");
                blocks =
                    get(socket, &path).map_or(Vec::new(), |answer: RecentDocument| answer.blocks);
            }

            // Each node writes one sample record in a round, during the forging slots.
            let needs_record = records && status.round != last_record_round && !status.seal_slot;
            if needs_record && write_sample_record(socket, status) {
                last_record_round = status.round;
            }
        }

        polls = polls.wrapping_add(1);
        let result = PollResult { node, health, holder, status: status.map(Box::new), blocks };
        if sender.send_blocking(result).is_err() {
            return;
        }
        std::thread::sleep(pause);
    }
}

/// Has a node write a sample record. Returns whether the node accepted it.
fn write_sample_record(socket: &Path, status: &Status) -> bool {
    let others = format_count(status.peers.masternodes as u64, "member");
    let height = status.tip.point.height;
    let content = format!("I am connected to {others}, and our chain has {height} blocks");
    let record = NewRecord { topic: "devnet".to_owned(), content, number: None };
    let body = serde_json::to_vec(&record).expect("plain data");
    client::post(socket, "/v1/records", None, &body).is_ok_and(|answer| answer.status == 200)
}

pub(super) fn get<T: DeserializeOwned>(socket: &Path, path: &str) -> Result<T, ClientError> {
    let answer = client::get(socket, path)?;
    serde_json::from_slice(&answer.body).map_err(|_| ClientError::Malformed)
}
