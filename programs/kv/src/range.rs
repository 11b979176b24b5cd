//! Reads a range of keys, now or at an older revision.

use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::ops::ControlFlow;

use hypernode_runner::{Fault, State};
use prost::Message;

use crate::answer::Room;
use crate::counts::Counts;
use crate::messages::{KeyValue, RangeRequest, RangeResponse, ResponseHeader};
use crate::rows::{Span, VERSION_FUEL};
use crate::versions;

const UNSORTED: i32 = 0;
const DESCEND: i32 = 2;
const BY_VERSION: i32 = 1;
const BY_CREATION: i32 = 2;
const BY_CHANGE: i32 = 3;
const BY_VALUE: i32 = 4;

/// The keys that an answer may need. It holds one more than the limit, which shows that there are more.
struct Selection<'a> {
    request: &'a RangeRequest,
    most: usize,
    keys: Keys<'a>,
}

enum Keys<'a> {
    /// The first that come.
    First(Vec<KeyValue>),
    /// Those that sort first, with the last of them on top.
    Best(BinaryHeap<Ranked<'a>>),
}

/// A key in the order that a request asks for.
struct Ranked<'a>(&'a RangeRequest, KeyValue);

/// The answer to a request whose revision is known to be there. `revision` is the present one. Only a read may bring `counts`.
pub(crate) fn range(
    state: &State<'_>,
    request: &RangeRequest,
    revision: i64,
    room: &mut Room,
    mut counts: Option<&mut Counts>,
) -> Result<RangeResponse, Fault> {
    let limit =
        usize::try_from(request.limit).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX);
    let span = Span { key: &request.key, end: &request.range_end };
    let read_at = if request.revision > 0 { request.revision } else { revision };
    let known = counts.as_mut().map(|it| it.advance(state, span, read_at)).transpose()?.flatten();
    let (mut selection, mut count) = (Selection::new(request, limit, state), 0);
    versions::visit(state, span, request.revision, |version| {
        count += 1;
        if selection.wants_more() {
            state.spend_fuel(VERSION_FUEL)?;
            selection.offer(version.decode()?, room)?;
        } else if known.is_some() {
            return Ok(ControlFlow::Break(()));
        }
        Ok(ControlFlow::Continue(()))
    })?;
    let (count, mut kvs) = (known.unwrap_or(count), selection.into_sorted());
    let more = kvs.len() > limit;
    counts
        .filter(|_| more && known.is_none())
        .into_iter()
        .for_each(|it| it.remember(span, read_at, count));
    kvs.truncate(limit);
    kvs.iter_mut().filter(|_| request.keys_only).for_each(|kv| kv.value.clear());
    Ok(RangeResponse { header: ResponseHeader::at(revision), kvs, more, count })
}

impl<'a> Selection<'a> {
    fn new(request: &'a RangeRequest, limit: usize, state: &State<'_>) -> Selection<'a> {
        let bounds = [
            request.min_mod_revision,
            request.max_mod_revision,
            request.min_create_revision,
            request.max_create_revision,
        ];
        // As in etcd, a sort target without an order sorts only the first keys.
        let sorts_all = request.sort_order != UNSORTED || bounds != [0; 4];
        let is_by_key = request.sort_order != DESCEND
            && !(BY_VERSION..=BY_VALUE).contains(&request.sort_target);
        let (most, first) = (limit.saturating_add(1), Keys::First(Vec::new()));
        match sorts_all {
            // Such a call has always been refused if all its keys do not fit an answer.
            true if state.is_before_switch() => {
                Selection { request, most: usize::MAX, keys: first }
            }
            true if !is_by_key && limit < usize::MAX => {
                Selection { request, most, keys: Keys::Best(BinaryHeap::new()) }
            }
            true | false => Selection { request, most, keys: first },
        }
    }

    fn wants_more(&self) -> bool {
        let is_full = matches!(&self.keys, Keys::First(keys) if keys.len() >= self.most);
        !self.request.count_only && !is_full
    }

    fn offer(&mut self, mut kv: KeyValue, room: &mut Room) -> Result<(), Fault> {
        if !is_within(&kv, self.request) {
            return Ok(());
        }
        if self.request.keys_only && self.request.sort_target != BY_VALUE {
            kv.value = Vec::new();
        }
        room.spend(kv.encoded_len())?;
        match &mut self.keys {
            Keys::First(keys) => keys.push(kv),
            Keys::Best(keys) => {
                keys.push(Ranked(self.request, kv));
                if keys.len() > self.most {
                    keys.pop().iter().for_each(|last| room.free(last.1.encoded_len()));
                }
            }
        }
        Ok(())
    }

    fn into_sorted(self) -> Vec<KeyValue> {
        let mut keys = match self.keys {
            Keys::First(keys) => keys,
            Keys::Best(keys) => keys.into_iter().map(|it| it.1).collect(),
        };
        keys.sort_unstable_by(|one, other| order(self.request, one, other));
        keys
    }
}

impl Ord for Ranked<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        order(self.0, &self.1, &other.1)
    }
}

impl PartialOrd for Ranked<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Ranked<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Ranked<'_> {}

fn is_within(kv: &KeyValue, request: &RangeRequest) -> bool {
    let within = |value: i64, least: i64, most: i64| value >= least && (most == 0 || value <= most);
    within(kv.mod_revision, request.min_mod_revision, request.max_mod_revision)
        && within(kv.create_revision, request.min_create_revision, request.max_create_revision)
}

/// Keys that are equal by the target stay in ascending order, whichever the direction.
fn order(request: &RangeRequest, one: &KeyValue, other: &KeyValue) -> Ordering {
    let ascending = match request.sort_target {
        BY_VERSION => one.version.cmp(&other.version),
        BY_CREATION => one.create_revision.cmp(&other.create_revision),
        BY_CHANGE => one.mod_revision.cmp(&other.mod_revision),
        BY_VALUE => one.value.cmp(&other.value),
        _ => one.key.cmp(&other.key),
    };
    let order = if request.sort_order == DESCEND { ascending.reverse() } else { ascending };
    order.then_with(|| one.key.cmp(&other.key))
}
