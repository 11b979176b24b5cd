//! Serves the watches of one stream. A watch buffers no events: it holds only its next revision,
//! and reads more changes once the client has taken the previous ones.

use std::collections::BTreeMap;
use std::time::Duration;

use hypernode_kv::Refusal;
use hypernode_kv::messages::{
    Event, Found, Query, ResponseHeader, WatchCreateRequest, WatchResponse,
};
use prost::Message;
use smol::Timer;
use smol::future::{FutureExt, pending};
use smol::stream::StreamExt;

use crate::backend::{BoxFuture, MemoryPermit};
use crate::messages::{WatchFragment, WatchStreamRequest};
use crate::service::Service;
use crate::wire::{RequestReader, ResponseWriter};

/// How often an idle watch gets a progress notification, if it asked for them. etcd uses the same.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(600);
/// The watch id of a response that concerns the whole stream, or a watch that was refused.
const NO_WATCH_ID: i64 = -1;
/// The size from which a watch that asked for fragments gets them: etcd's limit of a request.
const FRAGMENT_BYTES_MAX: usize = 1536 * 1024;

struct Watch {
    /// `start_revision` is the next revision that the watch must be sent.
    query: WatchCreateRequest,
    /// The start revision that the client gave. It gets no progress for an earlier one, since it
    /// would resume from there, and see events that it has not asked for.
    first_revision: i64,
    wants_fragments: bool,
}

struct WatchStream<'a> {
    service: &'a Service,
    out: &'a ResponseWriter,
    watches: BTreeMap<i64, Watch>,
    watches_max: usize,
    next_id: i64,
    /// Whether the client has asked for progress, and waits until all watches have caught up.
    owes_progress: bool,
    /// The read of the next changes. It outlasts requests for progress, which come ten times a
    /// second from Kubernetes, so that it keeps its place among those that wait for memory.
    read: Option<BoxFuture<'a, (Found, MemoryPermit)>>,
}

enum Wakeup {
    Request(Option<WatchStreamRequest>),
    Changes(Box<(Found, MemoryPermit)>),
    ProgressTick,
}

/// Serves a watch stream until the client disconnects, even after it has stopped sending.
pub(crate) async fn run(
    service: &Service,
    watches_max: usize,
    mut requests: RequestReader,
    out: &ResponseWriter,
) -> Result<(), Refusal> {
    let mut stream = WatchStream {
        service,
        out,
        watches: BTreeMap::new(),
        watches_max,
        next_id: 0,
        owes_progress: false,
        read: None,
    };
    let mut progress = Timer::interval(PROGRESS_INTERVAL);
    let mut is_client_sending = true;
    loop {
        let asked = async {
            if is_client_sending {
                requests.next().await.map(Wakeup::Request)
            } else {
                pending().await
            }
        };
        let progress_tick = async {
            progress.next().await;
            Ok(Wakeup::ProgressTick)
        };
        match asked.or(progress_tick).or(stream.next_changes()).await? {
            Wakeup::Request(None) => is_client_sending = false,
            Wakeup::Request(Some(request)) => stream.on_request(request).await?,
            Wakeup::Changes(changes) => {
                let (found, permit) = *changes;
                stream.on_changes(found, permit).await?;
            }
            Wakeup::ProgressTick => stream.notify_idle_watches().await?,
        }
    }
}

impl WatchStream<'_> {
    /// Waits until a watch has changes. It is safe to cancel.
    async fn next_changes(&mut self) -> Result<Wakeup, Refusal> {
        if self.watches.is_empty() {
            return pending().await;
        }
        let read = self.read.get_or_insert_with(|| {
            let watches = self.watches.values().map(|watch| watch.query.clone()).collect();
            self.service.space.query_with_share(Query { watches, ..Query::default() })
        });
        let changes = read.await;
        self.read = None;
        Ok(Wakeup::Changes(Box::new(changes?)))
    }

    async fn on_request(&mut self, request: WatchStreamRequest) -> Result<(), Refusal> {
        if request.create_request.is_some() || request.cancel_request.is_some() {
            self.read = None;
        }
        let revision = self.revision().await?;
        if let Some(create) = request.create_request {
            let response = self.create(create, revision);
            self.send(revision, response).await?;
        } else if let Some(cancel) = request.cancel_request {
            if self.watches.remove(&cancel.watch_id).is_some() {
                let response = WatchResponse { canceled: true, ..empty_response(cancel.watch_id) };
                self.send(revision, response).await?;
            }
        } else if request.progress_request.is_some() {
            self.owes_progress =
                self.watches.values().all(|watch| watch.first_revision <= revision);
        }
        self.send_owed_progress(revision).await
    }

    fn create(&mut self, request: WatchCreateRequest, revision: i64) -> WatchResponse {
        let WatchCreateRequest { mut key, range_end, start_revision, mut watch_id, .. } = request;
        if key.is_empty() {
            key = vec![0];
        }
        let refusal = if range_end > vec![0] && range_end <= key {
            Some("mvcc: watcher range is empty".to_owned())
        } else if watch_id != 0 && self.watches.contains_key(&watch_id) {
            Some("mvcc: duplicate watch ID provided on the WatchStream".to_owned())
        } else if self.watches.len() >= self.watches_max {
            Some(format!("this member allows {} watches on a stream", self.watches_max))
        } else {
            None
        };
        if let Some(cancel_reason) = refusal {
            let refused = empty_response(NO_WATCH_ID);
            return WatchResponse { created: true, canceled: true, cancel_reason, ..refused };
        }
        if watch_id == 0 {
            while self.watches.contains_key(&self.next_id) {
                self.next_id += 1;
            }
            watch_id = self.next_id;
            self.next_id += 1;
        }
        let query = WatchCreateRequest {
            key,
            range_end,
            start_revision: if start_revision == 0 { revision + 1 } else { start_revision },
            progress_notify: request.progress_notify,
            filters: request.filters,
            prev_kv: request.prev_kv,
            watch_id,
            // The server cuts the answers into fragments, and not the store.
            fragment: false,
        };
        let watch =
            Watch { query, first_revision: start_revision, wants_fragments: request.fragment };
        self.watches.insert(watch_id, watch);
        WatchResponse { created: true, ..empty_response(watch_id) }
    }

    /// Moves each watch past the revisions that were read, and sends their events.
    async fn on_changes(&mut self, found: Found, permit: MemoryPermit) -> Result<(), Refusal> {
        self.out.permit.replace(permit);
        for (response, next_revision) in found.news.into_iter().zip(found.next) {
            let Some(watch) = self.watches.get_mut(&response.watch_id) else { continue };
            watch.query.start_revision = next_revision;
            if response.canceled {
                self.watches.remove(&response.watch_id);
                self.send(found.revision, response).await?;
            } else if watch.wants_fragments {
                self.send_fragments(found.revision, response.watch_id, response.events).await?;
            } else if !response.events.is_empty() {
                self.send(found.revision, response).await?;
            }
        }
        drop(self.out.permit.take());
        self.send_owed_progress(found.revision).await
    }

    /// A progress response promises that all events up to its revision have been sent, and no later
    /// ones. etcd drops a request that comes while a watch is behind. Under steady writes ours are
    /// nearly always a little behind, so we answer when they have caught up.
    async fn send_owed_progress(&mut self, revision: i64) -> Result<(), Refusal> {
        if !self.owes_progress || !self.watches.values().all(|watch| watch.is_exactly_at(revision))
        {
            return Ok(());
        }
        self.owes_progress = false;
        self.send(revision, empty_response(NO_WATCH_ID)).await
    }

    async fn notify_idle_watches(&mut self) -> Result<(), Refusal> {
        let revision = self.revision().await?;
        for (id, watch) in &self.watches {
            if watch.query.progress_notify && watch.is_exactly_at(revision) {
                self.send(revision, empty_response(*id)).await?;
            }
        }
        Ok(())
    }

    async fn send_fragments(
        &self,
        revision: i64,
        watch_id: i64,
        events: Vec<Event>,
    ) -> Result<(), Refusal> {
        let mut rest = events.into_iter().peekable();
        while let Some(first) = rest.next() {
            let mut bytes = first.encoded_len();
            let mut events = vec![first];
            while let Some(event) =
                rest.next_if(|event| bytes + event.encoded_len() < FRAGMENT_BYTES_MAX)
            {
                bytes += event.encoded_len();
                events.push(event);
            }
            let header = self.header(revision);
            let fragment = rest.peek().is_some();
            self.out.send_streamed(&WatchFragment { header, watch_id, fragment, events }).await?;
        }
        Ok(())
    }

    async fn send(&self, revision: i64, response: WatchResponse) -> Result<(), Refusal> {
        self.out.send_streamed(&WatchResponse { header: self.header(revision), ..response }).await
    }

    fn header(&self, revision: i64) -> Option<ResponseHeader> {
        self.service.response_header(ResponseHeader::at(revision))
    }

    async fn revision(&self) -> Result<i64, Refusal> {
        Ok(self.service.space.query(Query::default()).await?.revision)
    }
}

impl Watch {
    fn is_exactly_at(&self, revision: i64) -> bool {
        self.first_revision <= revision && self.query.start_revision == revision + 1
    }
}

fn empty_response(watch_id: i64) -> WatchResponse {
    WatchResponse { watch_id, ..WatchResponse::default() }
}
