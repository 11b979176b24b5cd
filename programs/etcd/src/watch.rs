//! The watches of one stream. Each holds only its next revision, and reads on when the client has
//! taken what it got.

use std::collections::BTreeMap;
use std::time::Duration;

use hypernode_kv::Refusal;
use hypernode_kv::messages::{
    Found, Query, ResponseHeader, WatchCreateRequest, WatchRequest, WatchResponse,
};
use smol::Timer;
use smol::future::FutureExt;
use smol::stream::StreamExt;

use crate::backend::Backend;
use crate::wire::{RequestReader, ResponseWriter};

const WATCHES_PER_STREAM_MAX: usize = 1_024;
/// How often an idle watch gets a progress notification, if it asked for them. etcd uses the same.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(600);
/// The watch id of a response that concerns the whole stream, or a watch that was refused.
const NO_WATCH_ID: i64 = -1;

/// The watches of a stream by id. `start_revision` is the next revision that each must be sent.
type Watches = BTreeMap<i64, WatchCreateRequest>;

enum Wakeup {
    Request(Option<WatchRequest>),
    Changes(Box<Found>),
    Progress,
}

/// Serves a watch stream until the client disconnects, even after it has stopped sending.
pub(crate) async fn run(
    space: &dyn Backend,
    header: &dyn Fn(i64) -> Option<ResponseHeader>,
    mut requests: RequestReader,
    out: &ResponseWriter,
) -> Result<(), Refusal> {
    let (mut watches, mut next_id, mut is_client_sending) = (Watches::new(), 0, true);
    let mut progress = Timer::interval(PROGRESS_INTERVAL);
    let revision = async || space.query(Query::default()).await.map(|it| it.revision);
    loop {
        let asked = async {
            match is_client_sending {
                true => requests.next().await.map(Wakeup::Request),
                false => smol::future::pending().await,
            }
        };
        let read = async {
            if watches.is_empty() {
                return smol::future::pending().await;
            }
            let query = Query { watches: watches.values().cloned().collect(), ..Query::default() };
            let (found, share) = space.query_with_share(query).await?;
            out.permit.replace(share);
            Ok(Wakeup::Changes(Box::new(found)))
        };
        let progress_tick = async {
            progress.next().await;
            Ok(Wakeup::Progress)
        };
        let (at, responses) = match asked.or(progress_tick).or(read).await? {
            Wakeup::Request(None) => {
                is_client_sending = false;
                continue;
            }
            Wakeup::Request(Some(request)) => {
                let at = revision().await?;
                (at, Vec::from_iter(handle_request(request, at, &mut watches, &mut next_id)))
            }
            Wakeup::Changes(news) => (news.revision, advance_watches(*news, &mut watches)),
            Wakeup::Progress => {
                let at = revision().await?;
                let notified =
                    watches.iter().filter(|(_, it)| it.progress_notify && it.start_revision > at);
                (at, notified.map(|(id, _)| empty_response(*id)).collect())
            }
        };
        for response in responses {
            out.send_streamed(&WatchResponse { header: header(at), ..response }).await?;
        }
        drop(out.permit.take());
    }
}

fn empty_response(watch_id: i64) -> WatchResponse {
    WatchResponse { watch_id, ..WatchResponse::default() }
}

/// Creates or cancels a watch, or reports progress. `revision` is the store's current one.
fn handle_request(
    request: WatchRequest,
    revision: i64,
    watches: &mut Watches,
    next_id: &mut i64,
) -> Option<WatchResponse> {
    if let Some(cancel) = request.cancel_request {
        return watches
            .remove(&cancel.watch_id)
            .map(|_| WatchResponse { canceled: true, ..empty_response(cancel.watch_id) });
    }
    let Some(mut watch) = request.create_request else {
        // A progress response promises that all events up to its revision have been sent.
        let is_up_to_date = watches.values().all(|it| it.start_revision > revision);
        return is_up_to_date.then(|| empty_response(NO_WATCH_ID));
    };
    if watch.key.is_empty() {
        watch.key = vec![0];
    }
    let reason = match () {
        () if watch.range_end > vec![0] && watch.range_end <= watch.key => {
            "mvcc: watcher range is empty"
        }
        () if watch.watch_id != 0 && watches.contains_key(&watch.watch_id) => {
            "mvcc: duplicate watch ID provided on the WatchStream"
        }
        () if watches.len() >= WATCHES_PER_STREAM_MAX => "a stream has at most 1024 watches",
        () => "",
    };
    if !reason.is_empty() {
        return Some(WatchResponse {
            created: true,
            canceled: true,
            cancel_reason: reason.to_owned(),
            ..empty_response(NO_WATCH_ID)
        });
    }
    let mut id = watch.watch_id;
    if id == 0 {
        id = (*next_id..).find(|id| !watches.contains_key(id))?;
        *next_id = id + 1;
    }
    if watch.start_revision == 0 {
        watch.start_revision = revision + 1;
    }
    watches.insert(id, WatchCreateRequest { watch_id: id, ..watch });
    Some(WatchResponse { created: true, ..empty_response(id) })
}

/// Moves each watch past the revisions that were read, and returns the responses to send.
fn advance_watches(mut found: Found, watches: &mut Watches) -> Vec<WatchResponse> {
    for (response, next) in found.news.iter().zip(found.next) {
        if response.canceled {
            watches.remove(&response.watch_id);
        } else if let Some(watch) = watches.get_mut(&response.watch_id) {
            watch.start_revision = next;
        }
    }
    found.news.retain(|it| it.canceled || !it.events.is_empty());
    found.news
}
