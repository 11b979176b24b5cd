//! Sealed records as server-sent events.
//!
//! A stream holds no records, only its place in the chain, and reads on when its client has taken what it got. The id of an event is
//! that place, and is the same at every node.
//!
//! With `chain=1` comments also name the block of each record, and the height of the switch before any record above it. The runner of
//! programs needs both.

use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use hyper::StatusCode;
use hypernode_core::contract::snapshot::calls_gone_below;
use hypernode_core::contract::tables::{self, Reader};
use hypernode_core::node::Node;
use hypernode_core::records::filter::Filter;
use hypernode_core::types::clock::Height;
use hypernode_core::types::point::Point;
use smol::Timer;
use smol::future::FutureExt;

use super::access::{self, Access, Client};
use super::answer::{failed, unreadable};
use super::error::ApiError;
use super::service::block_cache::{self, RecordEvent};
use super::service::{LONG_MAX, Service};
use super::{past, query, records};
use crate::shell::http::document::{Document, RecordDocument, RecordSearch};

/// Its media type.
pub const TYPE: &str = "text/event-stream";
/// A client that takes nothing for so long is cut off. It loses nothing: it can go on from its last id.
pub const STALL_MS: u64 = 60_000;
/// The memory of all streams: for each one piece, or the request of a writer that waits; and the cache with a block of 4 MiB.
pub const MEMORY_BYTES: usize = LONG_MAX * 32 * 1024 + block_cache::BYTES_MAX + (4 << 20);
/// A piece ends after the event that makes it so long, or after so many blocks.
const PIECE_BYTES: usize = 4 * 1024;
const PIECE_BLOCKS: usize = 16;
/// After so much silence a comment is sent, so that proxies keep the connection.
const QUIET: Duration = Duration::from_secs(15);

/// The programs whose calls have other results above the switch.
const SWITCHED_PROGRAMS: [&str; 2] = ["kv1:", "evm1:"];

/// The records for one client.
pub struct RecordStream {
    client: Client,
    filter: Filter,
    at: Position,
    /// What is sent first.
    opening: Option<String>,
    /// The sealed height that the client was last told of, if it wants to be.
    progress: Option<Option<Height>>,
    /// What the client has been told about the chain, if it wants to be.
    chain: Option<Told>,
}

#[derive(Default)]
struct Told {
    switch: Option<Height>,
    block: Option<Height>,
}

/// A place in the chain: so many records of this block, of whatever topic, are behind it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Position {
    height: Height,
    passed: usize,
}

impl RecordStream {
    /// Begins after the event `last_id`, or where the query says, or with the next seal.
    pub fn open(
        service: &Service,
        client: Client,
        query: &str,
        last_id: Option<&[u8]>,
    ) -> Result<RecordStream, ApiError> {
        let numbers = query::numbers_beside(
            query,
            &["from", "progress", "chain"],
            &["topic", "prefix", "sender", "after"],
        )?;
        let engine = service.context.engine.borrow();
        let node = engine.node().map_err(failed)?;
        let filter = records::filter(node, engine.network(), query)?;
        let last_id =
            last_id.filter(|id| !id.is_empty()).map(|id| String::from_utf8_lossy(id).into_owned());
        let last_id = last_id.or(query::text(query, "after")?);
        let at = match last_id {
            Some(id) => Position::parse(&id).ok_or_else(|| {
                ApiError::bad("bad_event_id", "the id of an event is two numbers, such as 4711-2")
            })?,
            None => {
                let from = numbers.get("from").map(|from| Height(*from));
                Position { height: from.unwrap_or(node.sealed_height().next()), passed: 0 }
            }
        };
        engine.read(|db| require_calls(db, &filter, at.height)).map_err(unreadable)??;
        let progress = (numbers.get("progress") > Some(&0)).then_some(None);
        let chain = (numbers.get("chain") > Some(&0)).then(Told::default);
        // So that a client that loses the connection before its first record knows where to go on. It has no data, since many clients
        // take all data for a record.
        let opening = Some(format!("retry: 2000\nid: {at}\n\n"));
        let stream = RecordStream { client, filter, at, progress, chain, opening };
        stream.require_new_runner(node)?;
        Ok(stream)
    }

    /// Fails for the runner of release 0.2.0 once the switch is made. It would run the calls by the old rules.
    fn require_new_runner(&self, node: &Node) -> Result<(), ApiError> {
        let topic = self.filter.topic.as_deref().unwrap_or_default();
        let is_old_runner = self.progress.is_some()
            && self.chain.is_none()
            && SWITCHED_PROGRAMS.iter().any(|name| topic.starts_with(name));
        if !is_old_runner || node.sealed_state().switch_height().is_none() {
            return Ok(());
        }
        let message = "this program is too old for the rules of its network; update it";
        let action = "install the version that the node has, or follow the topic with chain=1";
        Err(ApiError::new(StatusCode::CONFLICT, "update_needed", message, action))
    }

    /// The next bytes to send. Nothing when the token is revoked, the storage fails, or calls have gone.
    pub async fn next(&mut self, service: &Service) -> Option<Vec<u8>> {
        if let Some(opening) = self.opening.take() {
            return Some(opening.into_bytes());
        }
        let mut quiet = Timer::after(QUIET);
        loop {
            let seal = service.next_seal();
            let (piece, is_at_end) = service.in_turn(|| self.read(service)).await?;
            if !piece.is_empty() {
                return Some(piece);
            }
            let silence = async {
                (&mut quiet).await;
                true
            };
            let news = async {
                if is_at_end {
                    seal.await
                } else {
                    smol::future::yield_now().await
                }
                false
            };
            if silence.or(news).await {
                return Some(b":\n\n".to_vec());
            }
        }
    }

    /// Some events, and whether they are all that is sealed.
    fn read(&mut self, service: &Service) -> Option<(Vec<u8>, bool)> {
        let may_read = |token| access::access_of(service, token).is_ok_and(|it| it >= Access::Read);
        if !self.client.token.is_none_or(may_read) {
            return None;
        }
        let engine = service.context.engine.borrow();
        let node = engine.node().ok()?;
        self.require_new_runner(node).ok()?;
        if let (Some(told), Some(height)) = (&mut self.chain, node.sealed_state().switch_height()) {
            if told.switch.replace(height).is_none() {
                return Some((format!(": switch {height}\n\n").into_bytes(), false));
            }
        }
        // It waits rather than leave a record out.
        if past::require_records(&engine, self.at.height).is_err_and(|it| it.retry_after.is_some())
        {
            return Some((Vec::new(), true));
        }
        let read = engine.read(|db| self.read_blocks(service, db, node));
        if read.is_err() {
            // A read that failed looks like a block without records.
            service.blocks.take();
        }
        let (mut piece, sealed) = (read.ok()??, node.sealed_height());
        let is_at_end = self.at.height > sealed;
        if self
            .progress
            .as_mut()
            .filter(|_| is_at_end)
            .is_some_and(|told| told.replace(sealed) != Some(sealed))
        {
            piece.extend(format!(": sealed {sealed}\n\n").bytes());
        }
        Some((piece, is_at_end))
    }

    fn read_blocks(&mut self, service: &Service, db: &dyn Reader, node: &Node) -> Option<Vec<u8>> {
        require_calls(db, &self.filter, self.at.height).ok()?;
        let (search, end) =
            (RecordSearch::new(db, node, &self.filter), node.sealed_height().next());
        let mut piece = Vec::new();
        for _ in 0..PIECE_BLOCKS {
            let height = search.next_block(self.at.height.max(Height(1))).min(end);
            if height > self.at.height {
                self.at = Position { height, passed: 0 };
            }
            if self.at.height >= end {
                break;
            }
            let point = Point { height, hash: tables::main_hash(db, height)? };
            let events = service.blocks.borrow_mut().get(point, || events_of(db, node, height));
            for event in events.iter().skip(self.at.passed) {
                self.at.passed += 1;
                if self.filter.matches(&event.sender, &event.topic) {
                    let told = self.chain.as_mut();
                    if told.is_some_and(|told| told.block.replace(height) != Some(height)) {
                        piece.extend(format!(": block {height} {}\n\n", point.hash).bytes());
                    }
                    piece.extend_from_slice(&event.text);
                }
                if piece.len() >= PIECE_BYTES {
                    piece.shrink_to_fit();
                    return Some(piece);
                }
            }
            self.at = Position { height: height.next(), passed: 0 };
        }
        Some(piece)
    }
}

/// Fails if calls of the wanted topic from a height on have gone. Who runs them must not miss one.
fn require_calls(db: &dyn Reader, filter: &Filter, from: Height) -> Result<(), ApiError> {
    let gone = filter.topic.as_ref().map_or(Height(0), |topic| calls_gone_below(db, topic));
    let message = || format!("the calls of this topic below block {gone} are pruned");
    (from >= gone).then_some(()).ok_or_else(|| {
        ApiError::new(StatusCode::GONE, "pruned", message(), "start from a snapshot")
    })
}

fn events_of(db: &dyn Reader, node: &Node, height: Height) -> Rc<[RecordEvent]> {
    let event = |(record, passed): (RecordDocument, usize)| {
        // JSON escapes line ends, so it is one line.
        let json = Document::new("hypernode.record/1", &record).to_json();
        let head = format!("id: {}\ndata: ", Position { height, passed });
        let text = [head.as_bytes(), json.trim_ascii_end(), b"\n\n"].concat().into();
        RecordEvent { sender: record.sender, topic: record.topic, text }
    };
    RecordSearch::new(db, node, &Filter::default())
        .all_of(height)
        .into_iter()
        .zip(1..)
        .map(event)
        .collect()
}

impl Position {
    fn parse(text: &str) -> Option<Position> {
        let (height, passed) = text.trim().split_once('-')?;
        Some(Position {
            height: Height(query::number(height)?),
            passed: query::number(passed)?.try_into().ok()?,
        })
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.height, self.passed)
    }
}
