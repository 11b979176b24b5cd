//! `eth_subscribe`: the subscriptions of one connection, and their notifications.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::U256;
use serde_json::json;
use smol::Timer;
use smol::channel::{self, Receiver, Sender};

use super::answers::PendingAnswer;
use super::feed::{Feed, FeedKind};
use super::logs::LogFilter;
use super::params::{Params, invalid_params_error};
use super::reader::Freshness;
use super::render::quantity;
use super::{BatchContext, Code, RpcError, RpcResult, RpcServer};

/// The most subscriptions of one connection, and of all together. Each reads every new block.
const SUBSCRIPTIONS_PER_CONNECTION_MAX: usize = 256;
const SUBSCRIPTIONS_MAX: usize = 1_024;
/// How many notifications are made at once. They stay in memory until the client has taken them.
const NOTIFICATIONS_PER_PART_MAX: usize = 256;
/// The pause before the next try, if the node is away or too many answers are under way.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// The subscriptions of one connection. They end when this is dropped.
pub(crate) struct Subscriptions {
    by_id: RefCell<BTreeMap<U256, Subscription>>,
    /// Signals that there may be something to send.
    wake: (Sender<()>, Receiver<()>),
}

/// What the server knows of the subscriptions of all connections.
#[derive(Default)]
pub(crate) struct Subscribers {
    /// Each subscription holds a clone of this, so that they can be counted.
    all: Rc<()>,
    /// Each subscription to new blocks holds a clone of this.
    for_blocks: Rc<()>,
    wakers: RefCell<Vec<Sender<()>>>,
    /// Held while notifications are made, so that only one part at a time is not yet counted as
    /// unsent.
    turn: smol::lock::Mutex<()>,
}

struct Subscription {
    feed: Feed,
    /// False until the client has been sent the id, since it would drop earlier notifications.
    has_started: bool,
    _counted: (Rc<()>, Option<Rc<()>>),
}

impl Subscribers {
    /// Tells all connections that there is a new block.
    pub(crate) fn wake_all(&self) {
        for waker in self.wakers.borrow().iter() {
            let _ = waker.try_send(());
        }
    }

    pub(crate) fn is_anybody_following_blocks(&self) -> bool {
        Rc::strong_count(&self.for_blocks) > 1
    }
}

impl Subscriptions {
    pub(crate) fn new(rpc: &RpcServer) -> Subscriptions {
        let wake = channel::bounded(1);
        let mut wakers = rpc.subscribers.wakers.borrow_mut();
        wakers.retain(|waker| !waker.is_closed());
        wakers.push(wake.0.clone());
        Subscriptions { by_id: RefCell::default(), wake }
    }

    /// Starts subscriptions whose ids the client has been sent.
    pub(crate) fn start(&self, ids: &[U256]) {
        for id in ids {
            if let Some(subscription) = self.by_id.borrow_mut().get_mut(id) {
                subscription.has_started = true;
            }
            let _ = self.wake.0.try_send(());
        }
    }

    /// Passes each notification to `send`. Returns when that fails, or with the reason why a
    /// subscription cannot go on without a gap.
    pub(crate) async fn notify(
        &self,
        rpc: &RpcServer,
        send: impl AsyncFn(&str) -> bool,
    ) -> Option<String> {
        loop {
            self.wake.1.recv().await.ok()?;
            let ids: Vec<U256> = self.by_id.borrow().keys().copied().collect();
            for id in ids {
                let part = match self.next_part(rpc, id).await {
                    Ok(Some(part)) => part,
                    Ok(None) => continue,
                    Err(RpcError { code: Code::Internal | Code::LimitExceeded, .. }) => {
                        Timer::after(RETRY_PAUSE).await;
                        let _ = self.wake.0.try_send(());
                        break;
                    }
                    Err(error) => return Some(error.message),
                };
                for line in part.text.lines().take_while(|_| self.by_id.borrow().contains_key(&id))
                {
                    if !send(line).await {
                        return None;
                    }
                }
                // The part may not have held all that is new.
                let _ = self.wake.0.try_send(());
            }
        }
    }

    /// Makes the next notifications of a subscription, one in each line, if there are any.
    async fn next_part(
        &self,
        rpc: &RpcServer,
        id: U256,
    ) -> Result<Option<PendingAnswer>, RpcError> {
        let feed = match self.by_id.borrow().get(&id) {
            Some(Subscription { feed, has_started: true, .. })
                if feed.next_block <= rpc.newest.get().number =>
            {
                feed.clone()
            }
            Some(_) | None => return Ok(None),
        };
        let _turn = rpc.subscribers.turn.lock().await;
        let mut part = PendingAnswer::new(&rpc.unsent_bytes);
        part.require_room()?;
        // The chain's own blocks are all that a feed reads, so it needs no quorum.
        let (items, next_block) = rpc
            .read(Freshness::Unchecked, move |view| feed.read(view, NOTIFICATIONS_PER_PART_MAX))
            .await?;
        if let Some(subscription) = self.by_id.borrow_mut().get_mut(&id) {
            subscription.feed.next_block = next_block;
        }
        for item in items {
            let params = json!({ "subscription": quantity(id), "result": item });
            part.text +=
                &format!(r#"{{"jsonrpc":"2.0","method":"eth_subscription","params":{params}}}"#);
            part.text.push('\n');
        }
        part.reserve(part.text.len());
        Ok(Some(part))
    }
}

impl RpcServer {
    pub(super) async fn subscribe(&self, params: &Params, batch: &BatchContext<'_>) -> RpcResult {
        let subscriptions = require_websocket(batch)?;
        let kind = match params.at(0).as_str() {
            Some("newHeads") => {
                params.require_at_most(1)?;
                FeedKind::Headers
            }
            Some("logs") if params.at(1).is_null() => {
                FeedKind::Logs(Arc::new(LogFilter::parse(&json!({}))?))
            }
            Some("logs") => FeedKind::Logs(Arc::new(LogFilter::parse(params.at(1))?)),
            Some("newPendingTransactions") => {
                FeedKind::Transactions { is_full: params.optional(1)?.unwrap_or(false) }
            }
            _ => {
                let known = "a subscription is for newHeads, logs or newPendingTransactions";
                return Err(invalid_params_error(known));
            }
        };
        // Without a quorum the feed begins after our own newest block, and waits for the next.
        let feed = self.read_with_quorum_if_needed(batch, move |view| {
            if view.freshness == Freshness::Unchecked {
                view.require_caught_up()?;
            }
            Feed::new(kind.clone(), view)
        });
        let feed = feed.await?;

        let Subscribers { all, for_blocks, .. } = &self.subscribers;
        let mut by_id = subscriptions.by_id.borrow_mut();
        if by_id.len() >= SUBSCRIPTIONS_PER_CONNECTION_MAX
            || Rc::strong_count(all) > SUBSCRIPTIONS_MAX
        {
            let message = format!(
                "too many subscriptions: a connection may have {SUBSCRIPTIONS_PER_CONNECTION_MAX}, \
                 and all together {SUBSCRIPTIONS_MAX}"
            );
            return Err(RpcError::new(Code::LimitExceeded, message));
        }
        let for_blocks = matches!(feed.kind, FeedKind::Headers).then(|| Rc::clone(for_blocks));
        let id = self.new_id();
        by_id.insert(
            id,
            Subscription { feed, has_started: false, _counted: (Rc::clone(all), for_blocks) },
        );
        batch.unsent.borrow_mut().new_subscriptions.push(id);
        Ok(quantity(id))
    }
}

/// Ends a subscription of this connection, and answers whether it existed.
pub(super) fn unsubscribe(params: &Params, batch: &BatchContext<'_>) -> RpcResult {
    let subscriptions = require_websocket(batch)?;
    Ok(subscriptions.by_id.borrow_mut().remove(&params.required(0)?).is_some().into())
}

fn require_websocket<'a>(batch: &BatchContext<'a>) -> Result<&'a Subscriptions, RpcError> {
    batch.client.subscriptions.as_ref().ok_or_else(|| {
        let message = "notifications not supported over HTTP: connect with ws:// to the same port";
        RpcError::new(Code::MethodNotFound, message)
    })
}
