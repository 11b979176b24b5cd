//! The filters that clients install, and then poll for what is new.

use std::collections::BTreeMap;
use std::sync::Arc;

use alloy_primitives::U256;

use super::feed::{Feed, FeedKind};
use super::logs::{ITEMS_PER_ANSWER_MAX, LogFilter};
use super::params::Params;
use super::reader::Freshness;
use super::render::quantity;
use super::{BatchContext, Code, RpcError, RpcResult, RpcServer};

/// The most filters. Beyond that, the least recently used one is evicted.
const FILTERS_MAX: usize = 256;

/// The filters that clients have installed, by id.
#[derive(Default)]
pub(crate) struct Filters {
    by_id: BTreeMap<U256, Filter>,
    lru_clock: u64,
}

struct Filter {
    feed: Feed,
    last_used: u64,
}

impl Filters {
    /// Uninstalls a filter, and returns whether it existed.
    pub(crate) fn remove(&mut self, id: U256) -> bool {
        self.by_id.remove(&id).is_some()
    }

    fn insert(&mut self, id: U256, feed: Feed) {
        self.lru_clock += 1;
        self.by_id.insert(id, Filter { feed, last_used: self.lru_clock });
        if self.by_id.len() > FILTERS_MAX
            && let Some((&oldest, _)) = self.by_id.iter().min_by_key(|(_, filter)| filter.last_used)
        {
            self.by_id.remove(&oldest);
        }
    }

    /// Finds a filter's feed, and counts that as a use.
    fn touch(&mut self, id: U256) -> Result<&mut Feed, RpcError> {
        let filter = self.by_id.get_mut(&id);
        let filter = filter.ok_or_else(|| RpcError::new(Code::Rejected, "filter not found"))?;
        self.lru_clock += 1;
        filter.last_used = self.lru_clock;
        Ok(&mut filter.feed)
    }
}

impl RpcServer {
    pub(super) async fn new_filter(
        &self,
        method: &str,
        params: &Params,
        batch: &BatchContext<'_>,
    ) -> RpcResult {
        let kind = match method {
            "eth_newFilter" => FeedKind::Logs(Arc::new(LogFilter::parse(params.at(0))?)),
            "eth_newBlockFilter" => FeedKind::BlockHashes,
            _ => FeedKind::Transactions { is_full: params.optional(0)?.unwrap_or(false) },
        };
        self.catch_up(batch).await?;
        let feed =
            self.read(Freshness::CaughtUp, move |view| Feed::new(kind.clone(), view)).await?;
        let id = self.new_id();
        self.filters.borrow_mut().insert(id, feed);
        Ok(quantity(id))
    }

    /// Returns all logs that match an installed filter, also those that it has returned before.
    pub(super) async fn filter_logs(&self, id: U256, batch: &BatchContext<'_>) -> RpcResult {
        let FeedKind::Logs(filter) = self.filters.borrow_mut().touch(id)?.kind.clone() else {
            return Err(RpcError::new(
                Code::Rejected,
                "filter not found: this one is not for logs",
            ));
        };
        self.read_with_quorum_if_needed(batch, move |view| filter.find_all(view)).await
    }

    /// Returns what is new since the last poll. What does not fit comes with the next poll.
    pub(super) async fn filter_changes(&self, id: U256, batch: &BatchContext<'_>) -> RpcResult {
        if let FeedKind::BlockHashes = self.filters.borrow_mut().touch(id)?.kind {
            self.demand.borrow_mut().note_poll();
        }
        self.catch_up(batch).await?;
        let _turn = batch.client.read_permits.acquire().await;
        loop {
            // Once the filter has moved on, its answer must not be refused for its size.
            batch.unsent.borrow().require_room()?;
            let feed = self.filters.borrow_mut().touch(id)?.clone();
            let from = feed.next_block;
            let (items, next_block) = self
                .read(Freshness::CaughtUp, move |view| feed.read(view, ITEMS_PER_ANSWER_MAX))
                .await?;
            let mut filters = self.filters.borrow_mut();
            let feed = filters.touch(id)?;
            // If the feed has moved, another poll has returned these items meanwhile.
            if feed.next_block == from {
                feed.next_block = next_block;
                return Ok(items.into());
            }
        }
    }
}
