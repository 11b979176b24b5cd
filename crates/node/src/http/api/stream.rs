//! Sealed records as server-sent events.
//!
//! A stream holds no records, only its position in the chain, and reads on when its client has
//! received the last piece. The id of an event is that position, and is the same at every node.
//!
//! With `chain=1`, the stream's comments also name the block of each record, and the height at
//! which the network switches its rules, before any record above that height. The runner of
//! programs needs both.

use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use hyper::StatusCode;
use hypernode_core::contract::snapshot::calls_gone_below;
use hypernode_core::contract::tables::{self, DbView};
use hypernode_core::node::Node;
use hypernode_core::records::filter::Filter;
use hypernode_core::search::record::RecordDocument;
use hypernode_core::search::record_search::RecordSearch;
use hypernode_core::types::clock::Height;
use hypernode_core::types::point::Point;
use smol::Timer;
use smol::future::FutureExt;

use super::access::{self, Access, AuthorizedClient};
use super::error::ApiError;
use super::request::{ApiRequest, parse_number};
use super::service::ApiState;
use super::service::block_cache::{self, RecordEvent};
use super::service::places::LONG_LIVED_CONNECTIONS_MAX;
use super::{past, records};
use crate::api_types::Document;

pub(crate) const MEDIA_TYPE: &str = "text/event-stream";
/// A client that reads nothing for this long is disconnected. It can resume from its last id.
pub(crate) const CLIENT_STALL_TIMEOUT_MS: u64 = 60_000;
/// The memory of all streams. Each long-lived connection holds one piece or one request, and the
/// cache may hold an extra block of 4 MiB.
pub(crate) const ALL_STREAMS_MEMORY_BYTES: usize =
    LONG_LIVED_CONNECTIONS_MAX * 32 * 1024 + block_cache::CACHED_BYTES_MAX + (4 << 20);
/// A stream is sent in pieces. A piece ends with the event that brings it to this length.
const CHUNK_BYTES: usize = 4 * 1024;
const BLOCKS_PER_CHUNK_MAX: usize = 16;
/// After this time without events a comment is sent, so that proxies keep the connection open.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(15);

/// The topics of the programs whose calls have other results once the rules have switched.
const UPGRADE_SENSITIVE_TOPICS: [&str; 2] = ["kv1:", "evm1:"];

/// One client's stream of sealed records.
pub(crate) struct RecordStream {
    client: AuthorizedClient,
    filter: Filter,
    at: StreamPosition,
    /// The stream's first event, until it is sent.
    pending_first_event: Option<String>,
    /// `Some` with `progress=1`.
    last_sent_progress: Option<SentProgress>,
    /// With `chain=1`, the heights of the switch and of the block that were last sent to the
    /// client.
    last_sent_heights: Option<SentHeights>,
}

#[derive(Default)]
struct SentProgress {
    sealed_height: Option<Height>,
}

#[derive(Default)]
struct SentHeights {
    rules_switch: Option<Height>,
    block: Option<Height>,
}

/// A position in the chain: after the first `records_passed` records, of any topic, of the block at
/// `height`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct StreamPosition {
    height: Height,
    records_passed: usize,
}

/// Whether the token of a stream's client has not been revoked since the stream was opened.
pub(super) fn may_still_read(service: &ApiState, client: AuthorizedClient) -> bool {
    let Some(token) = client.token else { return true };
    access::token_access(service, token).is_ok_and(|access| access >= Access::Read)
}

impl RecordStream {
    /// Begins after the event `last_id`, or where the query says, or with the next seal.
    pub(crate) fn open(request: &ApiRequest<'_>, last_id: Option<&[u8]>) -> Result<Self, ApiError> {
        let &ApiRequest { service, client, ref query, .. } = request;
        let engine = service.handle.engine();
        let node = engine.node()?;
        let filter = records::filter_from_query(node, engine.network(), query)?;

        let last_id =
            last_id.filter(|id| !id.is_empty()).map(|id| String::from_utf8_lossy(id).into_owned());
        let last_id = last_id.or(query.text("after")?);
        let at = match last_id {
            Some(id) => StreamPosition::parse(&id).ok_or_else(|| {
                ApiError::bad_request(
                    "bad_event_id",
                    "the id of an event is two numbers, such as 4711-2",
                )
            })?,
            None => {
                let from = query.number("from").map(Height);
                StreamPosition {
                    height: from.unwrap_or(node.sealed_height().next()),
                    records_passed: 0,
                }
            }
        };

        engine.read(|db| require_unpruned_calls(db, &filter, at.height))??;
        past::require_unevicted_records(&engine, &filter, at.height)?;

        // These are `Some` if the client wants such comments, and say that none was sent yet.
        let last_sent_progress = query.is_set("progress").then(SentProgress::default);
        let last_sent_heights = query.is_set("chain").then(SentHeights::default);

        // The first event gives the client an id to resume from, in case it loses the connection
        // before its first record. The event has no data, since many clients take all data for a
        // record.
        let pending_first_event = Some(format!("retry: 2000\nid: {at}\n\n"));
        let stream = RecordStream {
            client,
            filter,
            at,
            last_sent_progress,
            last_sent_heights,
            pending_first_event,
        };

        stream.reject_outdated_runner(node)?;
        Ok(stream)
    }

    /// Fails for a runner of programs that does not ask at which height the rules switch, once that
    /// height is set. Such a runner would run the calls by the old rules.
    fn reject_outdated_runner(&self, node: &Node) -> Result<(), ApiError> {
        let topic = self.filter.topic.as_deref().unwrap_or_default();
        let is_old_runner = self.last_sent_progress.is_some()
            && self.last_sent_heights.is_none()
            && UPGRADE_SENSITIVE_TOPICS.iter().any(|name| topic.starts_with(name));
        if !is_old_runner || node.sealed_state().rule_switch_height().is_none() {
            return Ok(());
        }
        let message = "this program is too old for the rules of its network; update it";
        let action = "install the version that the node has, or follow the topic with chain=1";
        Err(ApiError::conflict("update_needed", message, action))
    }

    /// Waits for the next bytes to send. Returns `None` if the token is revoked, the storage fails,
    /// or needed calls are pruned.
    pub(crate) async fn next(&mut self, service: &ApiState) -> Option<Vec<u8>> {
        if let Some(opening) = self.pending_first_event.take() {
            return Some(opening.into_bytes());
        }

        let mut keep_alive = Timer::after(KEEP_ALIVE_INTERVAL);
        loop {
            let seal = service.next_seal();
            let (piece, is_at_end) = service.handle.throttle(|| self.read_chunk(service)).await?;
            if !piece.is_empty() {
                return Some(piece);
            }

            let silence = async {
                (&mut keep_alive).await;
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
            let is_keep_alive_due = silence.or(news).await;
            if is_keep_alive_due {
                return Some(b":\n\n".to_vec());
            }
        }
    }

    /// Reads the next piece of events, and says whether the stream has reached the sealed height.
    /// Returns `None` if the stream must end.
    fn read_chunk(&mut self, service: &ApiState) -> Option<(Vec<u8>, bool)> {
        if !may_still_read(service, self.client) {
            return None;
        }

        let engine = service.handle.engine();
        let node = engine.node().ok()?;
        self.reject_outdated_runner(node).ok()?;

        // With `chain=1`, the client is told once at which height the rules switch.
        if let Some(sent) = &mut self.last_sent_heights
            && sent.rules_switch.is_none()
            && let Some(height) = node.sealed_state().rule_switch_height()
        {
            sent.rules_switch = Some(height);
            return Some((format!(": switch {height}\n\n").into_bytes(), false));
        }

        // While older records are being fetched, the stream waits rather than skip one.
        let fetched = past::require_fetched_records(&engine, self.at.height);
        if fetched.is_err_and(|error| error.retry_after.is_some()) {
            return Some((Vec::new(), true));
        }

        let read = engine.read(|db| self.read_blocks(service, db, node));
        if read.is_err() {
            // A failed read looks like a block without records, which must not stay in the cache.
            service.blocks.take();
        }
        let mut piece = read.ok()??;

        // With `progress=1`, a client that has caught up is told each new sealed height once.
        let sealed = node.sealed_height();
        let is_at_end = self.at.height > sealed;
        if let Some(sent) = &mut self.last_sent_progress
            && is_at_end
            && sent.sealed_height != Some(sealed)
        {
            sent.sealed_height = Some(sealed);
            piece.extend(format!(": sealed {sealed}\n\n").bytes());
        }
        Some((piece, is_at_end))
    }

    /// Reads one piece of events from the sealed blocks, and moves the stream's position past them.
    /// Returns `None` if something that the client needs is pruned.
    fn read_blocks(&mut self, service: &ApiState, db: &dyn DbView, node: &Node) -> Option<Vec<u8>> {
        require_unpruned_calls(db, &self.filter, self.at.height).ok()?;
        let search = RecordSearch::new(db, node, &self.filter);
        let end = node.sealed_height().next();

        let mut piece = Vec::new();
        for _ in 0..BLOCKS_PER_CHUNK_MAX {
            // Skip the blocks in which, by the index, no record can match.
            let height = search.next_candidate_height(self.at.height.max(Height(1))).min(end);
            if height > self.at.height {
                self.at = StreamPosition { height, records_passed: 0 };
            }
            if self.at.height >= end {
                break;
            }

            let point = Point { height, hash: tables::main_hash(db, height)? };
            let events = service.blocks.borrow_mut().get(point, || block_events(db, node, height));
            for event in events.iter().skip(self.at.records_passed) {
                self.at.records_passed += 1;
                if self.filter.matches(&event.sender, &event.topic) {
                    // With `chain=1`, a comment names the block before its first matching record.
                    if let Some(sent) = &mut self.last_sent_heights
                        && sent.block != Some(height)
                    {
                        sent.block = Some(height);
                        piece.extend(format!(": block {height} {}\n\n", point.hash).bytes());
                    }
                    piece.extend_from_slice(&event.text);
                }
                if piece.len() >= CHUNK_BYTES {
                    piece.shrink_to_fit();
                    return Some(piece);
                }
            }

            self.at = StreamPosition { height: height.next(), records_passed: 0 };
        }
        Some(piece)
    }
}

/// Fails if calls of the wanted topic from a height on are pruned, since a program must not miss
/// any.
fn require_unpruned_calls(db: &dyn DbView, filter: &Filter, from: Height) -> Result<(), ApiError> {
    let pruned_below = filter.topic.as_ref().map_or(Height(0), |topic| calls_gone_below(db, topic));
    if from < pruned_below {
        let message = format!("the calls of this topic below block {pruned_below} are pruned");
        return Err(ApiError::new(StatusCode::GONE, "pruned", message, "start from a snapshot"));
    }
    Ok(())
}

fn block_events(db: &dyn DbView, node: &Node, height: Height) -> Rc<[RecordEvent]> {
    let records = RecordSearch::new(db, node, &Filter::default()).records_at(height);
    let positions = (1..).map(|records_passed| StreamPosition { height, records_passed });
    records.into_iter().zip(positions).map(|(record, id)| record_event(record, id)).collect()
}

fn record_event(record: RecordDocument, id: StreamPosition) -> RecordEvent {
    // JSON escapes line ends, so it is one line.
    let json = Document::new("hypernode.record/1", &record).to_json();
    let head = format!("id: {id}\ndata: ");
    let text = [head.as_bytes(), json.trim_ascii_end(), b"\n\n"].concat().into();
    RecordEvent { sender: record.sender, topic: record.topic, text }
}

impl StreamPosition {
    fn parse(text: &str) -> Option<StreamPosition> {
        let (height, passed) = text.trim().split_once('-')?;
        Some(StreamPosition {
            height: Height(parse_number(height)?),
            records_passed: parse_number(passed)?.try_into().ok()?,
        })
    }
}

impl fmt::Display for StreamPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.height, self.records_passed)
    }
}
