//! Reads a range of keys, now or at an older revision.

use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::ops::ControlFlow;

use hypernode_runner::{Fault, State};
use prost::Message;

use crate::answer::AnswerBudget;
use crate::counts::KeyCountCache;
use crate::messages::{
    KeyValue, RangeRequest, RangeResponse, ResponseHeader, SortOrder, SortTarget,
};
use crate::rows::{DECODE_VERSION_FUEL, KeyRange};
use crate::versions;

/// Collects the keys for an answer. It holds one more than the limit, to show that there are more.
struct KeyCollector<'a> {
    request: &'a RangeRequest,
    keys_max: usize,
    keys: CollectedKeys<'a>,
    /// Whether the answer has no room for the next key, and ends before it.
    is_cut_short: bool,
}

enum CollectedKeys<'a> {
    /// The first keys in key order.
    First(Vec<KeyValue>),
    /// The keys that come first in the requested sort order, with the last of them on top.
    Sorted(BinaryHeap<SortKey<'a>>),
}

/// A key that compares by the sort order of a request.
struct SortKey<'a>(&'a RangeRequest, KeyValue);

/// Answers a range request whose revision has been checked. `revision` is the store's current one.
/// Calls must pass no `counts`, since the cache differs between members and changes the fuel used.
pub(crate) fn range(
    state: &State<'_>,
    request: &RangeRequest,
    revision: i64,
    budget: &mut AnswerBudget,
    mut counts: Option<&mut KeyCountCache>,
) -> Result<RangeResponse, Fault> {
    let limit =
        usize::try_from(request.limit).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX);
    let span = KeyRange { key: &request.key, end: &request.range_end };
    let read_at = if request.revision > 0 { request.revision } else { revision };
    let cached_count = match &mut counts {
        Some(counts) => counts.count_from_earlier_page(state, span, read_at)?,
        None => None,
    };

    let mut collector = KeyCollector::new(request, limit, state);
    let mut count = 0;
    versions::visit(state, span, request.revision, |version| {
        count += 1;
        if collector.wants_more() {
            state.spend_fuel(DECODE_VERSION_FUEL)?;
            collector.offer(version.decode()?, budget)?;
        } else if cached_count.is_some() {
            return Ok(ControlFlow::Break(()));
        }
        Ok(ControlFlow::Continue(()))
    })?;

    let is_cut_short = collector.is_cut_short;
    let count = cached_count.unwrap_or(count);
    let mut kvs = collector.into_sorted();
    let more = is_cut_short || kvs.len() > limit;
    if more
        && cached_count.is_none()
        && let Some(counts) = counts
    {
        counts.remember(span, read_at, count);
    }
    kvs.truncate(limit);
    if request.keys_only {
        for kv in &mut kvs {
            kv.value.clear();
        }
    }
    Ok(RangeResponse { header: ResponseHeader::at(revision), kvs, more, count })
}

impl<'a> KeyCollector<'a> {
    fn new(request: &'a RangeRequest, limit: usize, state: &State<'_>) -> KeyCollector<'a> {
        let bounds = [
            request.min_mod_revision,
            request.max_mod_revision,
            request.min_create_revision,
            request.max_create_revision,
        ];
        // As in etcd, a sort target without an order sorts only the first keys.
        let sorts_all = request.sort_order != SortOrder::None as i32 || bounds != [0; 4];
        let mut keys_max = limit.saturating_add(1);
        let mut keys = CollectedKeys::First(Vec::new());
        if sorts_all && state.is_before_rules_switch() {
            // Before the switch, the call must be refused unless all its keys fit into an answer.
            keys_max = usize::MAX;
        } else if sorts_all && !is_in_key_order(request) && limit < usize::MAX {
            keys = CollectedKeys::Sorted(BinaryHeap::new());
        }
        KeyCollector { request, keys_max, keys, is_cut_short: false }
    }

    fn wants_more(&self) -> bool {
        let is_full =
            matches!(&self.keys, CollectedKeys::First(keys) if keys.len() >= self.keys_max);
        !self.request.count_only && !is_full && !self.is_cut_short
    }

    fn offer(&mut self, mut kv: KeyValue, budget: &mut AnswerBudget) -> Result<(), Fault> {
        if !passes_revision_filters(&kv, self.request) {
            return Ok(());
        }
        if self.request.keys_only && sort_target(self.request) != SortTarget::Value {
            kv.value = Vec::new();
        }
        // A client that pages goes on after the last key that it got, as long as `more` is set.
        let is_page = self.request.limit > 0 && is_in_key_order(self.request);
        let has_keys = matches!(&self.keys, CollectedKeys::First(keys) if !keys.is_empty());
        if budget.may_shorten_page && is_page && has_keys && !budget.has_room_for(kv.encoded_len())
        {
            self.is_cut_short = true;
            return Ok(());
        }
        budget.spend(kv.encoded_len())?;
        match &mut self.keys {
            CollectedKeys::First(keys) => keys.push(kv),
            CollectedKeys::Sorted(keys) => {
                keys.push(SortKey(self.request, kv));
                if keys.len() > self.keys_max
                    && let Some(SortKey(_, last)) = keys.pop()
                {
                    budget.refund(last.encoded_len());
                }
            }
        }
        Ok(())
    }

    fn into_sorted(self) -> Vec<KeyValue> {
        let mut keys = match self.keys {
            CollectedKeys::First(keys) => keys,
            CollectedKeys::Sorted(keys) => keys.into_iter().map(|SortKey(_, kv)| kv).collect(),
        };
        keys.sort_unstable_by(|one, other| compare_keys(self.request, one, other));
        keys
    }
}

impl Ord for SortKey<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        compare_keys(self.0, &self.1, &other.1)
    }
}

impl PartialOrd for SortKey<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for SortKey<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for SortKey<'_> {}

fn passes_revision_filters(kv: &KeyValue, request: &RangeRequest) -> bool {
    is_within(kv.mod_revision, request.min_mod_revision, request.max_mod_revision)
        && is_within(kv.create_revision, request.min_create_revision, request.max_create_revision)
}

/// A `max` of 0 means no upper bound.
fn is_within(revision: i64, min: i64, max: i64) -> bool {
    revision >= min && (max == 0 || revision <= max)
}

/// Compares two keys as the request sorts them. Ties are in ascending key order.
fn compare_keys(request: &RangeRequest, one: &KeyValue, other: &KeyValue) -> Ordering {
    let ascending = match sort_target(request) {
        SortTarget::Version => one.version.cmp(&other.version),
        SortTarget::Create => one.create_revision.cmp(&other.create_revision),
        SortTarget::Mod => one.mod_revision.cmp(&other.mod_revision),
        SortTarget::Value => one.value.cmp(&other.value),
        SortTarget::Key => one.key.cmp(&other.key),
    };
    let order = if request.sort_order == SortOrder::Descend as i32 {
        ascending.reverse()
    } else {
        ascending
    };
    order.then_with(|| one.key.cmp(&other.key))
}

fn is_in_key_order(request: &RangeRequest) -> bool {
    request.sort_order != SortOrder::Descend as i32 && sort_target(request) == SortTarget::Key
}

fn sort_target(request: &RangeRequest) -> SortTarget {
    request.sort_target.try_into().unwrap_or(SortTarget::Key)
}
