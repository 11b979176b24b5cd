//! The watches of one stream. Each holds only its next revision, and reads on when the client has taken what it got.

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
use crate::wire::{Requests, Responses};

const WATCHES_MAX: usize = 1_024;
/// As in etcd.
const PROGRESS: Duration = Duration::from_secs(600);
/// The id in a response that is of no watch, or of all.
const NO_ID: i64 = -1;

/// By their ids. `start_revision` is the next revision of each.
type Watches = BTreeMap<i64, WatchCreateRequest>;

enum Next {
    Asked(Option<WatchRequest>),
    Read(Box<Found>),
    Progress,
}

/// Serves a stream until the client goes. Its last request does not end the watches.
pub async fn run(
    space: &dyn Backend,
    header: &dyn Fn(i64) -> Option<ResponseHeader>,
    mut requests: Requests,
    out: &Responses,
) -> Result<(), Refusal> {
    let (mut watches, mut next_id, mut may_ask) = (Watches::new(), 0, true);
    let mut progress = Timer::interval(PROGRESS);
    let revision = async || space.query(Query::default()).await.map(|it| it.revision);
    loop {
        let asked = async {
            match may_ask {
                true => requests.next().await.map(Next::Asked),
                false => smol::future::pending().await,
            }
        };
        let read = async {
            if watches.is_empty() {
                return smol::future::pending().await;
            }
            let query = Query { watches: watches.values().cloned().collect(), ..Query::default() };
            let (found, share) = space.query_with_share(query).await?;
            out.share.replace(share);
            Ok(Next::Read(Box::new(found)))
        };
        let is_quiet = async {
            progress.next().await;
            Ok(Next::Progress)
        };
        let (at, responses) = match asked.or(is_quiet).or(read).await? {
            Next::Asked(None) => {
                may_ask = false;
                continue;
            }
            Next::Asked(Some(request)) => {
                let at = revision().await?;
                (at, Vec::from_iter(take(request, at, &mut watches, &mut next_id)))
            }
            Next::Read(news) => (news.revision, advance(*news, &mut watches)),
            Next::Progress => {
                let at = revision().await?;
                let told =
                    watches.iter().filter(|(_, it)| it.progress_notify && it.start_revision > at);
                (at, told.map(|(id, _)| of(*id)).collect())
            }
        };
        for response in responses {
            out.next(&WatchResponse { header: header(at), ..response }).await?;
        }
        drop(out.share.take());
    }
}

fn of(watch_id: i64) -> WatchResponse {
    WatchResponse { watch_id, ..WatchResponse::default() }
}

/// Does what a client asks at a revision.
fn take(
    request: WatchRequest,
    revision: i64,
    watches: &mut Watches,
    next_id: &mut i64,
) -> Option<WatchResponse> {
    if let Some(cancel) = request.cancel_request {
        return watches
            .remove(&cancel.watch_id)
            .map(|_| WatchResponse { canceled: true, ..of(cancel.watch_id) });
    }
    let Some(mut watch) = request.create_request else {
        // Progress promises that nothing before it is still to come.
        return watches.values().all(|it| it.start_revision > revision).then(|| of(NO_ID));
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
        () if watches.len() >= WATCHES_MAX => "a stream has at most 1024 watches",
        () => "",
    };
    if !reason.is_empty() {
        return Some(WatchResponse {
            created: true,
            canceled: true,
            cancel_reason: reason.to_owned(),
            ..of(NO_ID)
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
    Some(WatchResponse { created: true, ..of(id) })
}

/// Moves the watches on, and returns what there is to tell.
fn advance(mut found: Found, watches: &mut Watches) -> Vec<WatchResponse> {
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
