//! What is new for a client since some block. Filters and subscriptions both read it here.
//!
//! A feed is only a position in the chain, and has no queue. So a slow client costs no memory.

use std::sync::Arc;

use alloy_primitives::keccak256;
use serde_json::Value;

use super::RpcError;
use super::logs::{LogFilter, Page};
use super::reader::{ChainView, pruned_error};
use super::render::{self, hex};
use crate::blocks::Block;

/// The most headers or whole transactions in one part.
const OBJECTS_PER_PART_MAX: usize = 1_000;

/// What a client follows, and how far it has come.
#[derive(Clone)]
pub(crate) struct Feed {
    pub kind: FeedKind,
    /// The first block that the client has not been sent yet.
    pub next_block: u64,
}

#[derive(Clone)]
pub(crate) enum FeedKind {
    Logs(Arc<LogFilter>),
    BlockHashes,
    Headers,
    /// Clients ask for pending transactions. There is no mempool, so they get each when it is
    /// final.
    Transactions {
        is_full: bool,
    },
}

impl Feed {
    /// A feed that begins after the newest block that this member has.
    pub(crate) fn new(kind: FeedKind, view: &ChainView<'_, '_>) -> Result<Feed, RpcError> {
        if let FeedKind::Logs(filter) = &kind {
            filter.bounds(view)?;
        }
        Ok(Feed { kind, next_block: view.head()?.newest + 1 })
    }

    /// Returns the next items, about `items_max` at most, and the block at which the rest begins.
    pub(crate) fn read(
        &self,
        view: &ChainView<'_, '_>,
        items_max: usize,
    ) -> Result<(Vec<Value>, u64), RpcError> {
        let head = view.head()?;
        let (bounds, items_max) = match &self.kind {
            FeedKind::Logs(filter) => (filter.bounds(view)?, items_max),
            FeedKind::BlockHashes | FeedKind::Transactions { is_full: false } => {
                (0..=u64::MAX, items_max)
            }
            FeedKind::Headers | FeedKind::Transactions { is_full: true } => {
                (0..=u64::MAX, items_max.min(OBJECTS_PER_PART_MAX))
            }
        };
        let numbers = self.next_block.max(*bounds.start())..=head.newest.min(*bounds.end());
        if !numbers.is_empty() && *numbers.start() < head.oldest {
            return Err(pruned_error(&head));
        }
        let page = Page::read(view, numbers, items_max, |block| self.render(block))?;
        Ok((page.items, page.cut_at.unwrap_or(head.newest + 1)))
    }

    fn render(&self, block: &Block) -> Vec<Value> {
        match &self.kind {
            FeedKind::Logs(filter) => filter.find_in(block),
            FeedKind::BlockHashes => vec![hex(block.hash)],
            FeedKind::Headers => vec![render::header(block)],
            FeedKind::Transactions { .. } if block.bytes.is_empty() => Vec::new(),
            FeedKind::Transactions { is_full: true } => vec![render::transaction(block)],
            FeedKind::Transactions { is_full: false } => vec![hex(keccak256(&block.bytes))],
        }
    }
}
