//! Reads a range of keys, now or at an older revision.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use hypernode_runner::{Fault, State};
use prost::Message;

use crate::messages::{KeyValue, RangeRequest, RangeResponse, ResponseHeader};
use crate::refusal::{self, require};
use crate::rows::{self, Span};

/// The keys and values that the steps of one call may return, or hold to sort them.
pub(crate) const ANSWER_BYTES_MAX: usize = 16 * 1024 * 1024;
const DESCEND: i32 = 2;

/// The answer to a request whose revision is known to be there. `room` is what is left of `ANSWER_BYTES_MAX`.
pub(crate) fn range(
    state: &State<'_>,
    request: &RangeRequest,
    revision: i64,
    room: &mut usize,
) -> Result<RangeResponse, Fault> {
    let limit =
        usize::try_from(request.limit).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX);
    let bounds = [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ];
    // As in etcd, a sort target without an order sorts only the first keys.
    let needs_all = request.sort_order != 0 || bounds != [0; 4];
    let most = if needs_all { usize::MAX } else { limit.saturating_add(1) };
    let (mut kvs, mut count) = (Vec::new(), 0);
    let mut take = |mut kv: KeyValue| {
        count += 1;
        if !request.count_only && kvs.len() < most && is_within(&kv, request) {
            // Values may decide the order.
            if request.keys_only && request.sort_target != 4 {
                kv.value = Vec::new();
            }
            spend(room, &kv)?;
            kvs.push(kv);
        }
        Ok(())
    };
    visit(state, Span { key: &request.key, end: &request.range_end }, request.revision, &mut take)?;
    kvs.sort_by(|one, other| match request.sort_order {
        DESCEND => order(request.sort_target, other, one),
        _ => order(request.sort_target, one, other),
    });
    let more = kvs.len() > limit;
    kvs.truncate(limit);
    kvs.iter_mut().filter(|_| request.keys_only).for_each(|kv| kv.value.clear());
    Ok(RangeResponse { header: ResponseHeader::at(revision), kvs, more, count })
}

/// Takes the size of a key and its value from the room of an answer.
pub(crate) fn spend(room: &mut usize, kv: &KeyValue) -> Result<(), Fault> {
    require(kv.encoded_len() <= *room, refusal::ANSWER_TOO_LARGE)?;
    *room -= kv.encoded_len();
    Ok(())
}

/// Shows the keys of a span in their order, as they were at a revision, or with 0 as they are.
fn visit(
    state: &State<'_>,
    span: Span<'_>,
    revision: i64,
    take: &mut impl FnMut(KeyValue) -> Result<(), Fault>,
) -> Result<(), Fault> {
    let mut earlier: BTreeMap<Vec<u8>, Option<KeyValue>> = BTreeMap::new();
    if revision > 0 {
        for change in rows::history(state, revision.saturating_add(1))? {
            let (_, event) = change?;
            if let Some(kv) = event.kv.filter(|kv| span.contains(&kv.key)) {
                earlier.entry(kv.key).or_insert(event.prev_kv);
            }
        }
    }
    for present in span.present(state)? {
        let mut present = Some(present?);
        let key = present.as_ref().map(|kv| kv.key.clone()).filter(|_| !earlier.is_empty());
        while let Some(entry) = earlier.first_entry().filter(|it| Some(it.key()) <= key.as_ref()) {
            present.take_if(|kv| kv.key == *entry.key());
            entry.remove().into_iter().try_for_each(&mut *take)?;
        }
        present.into_iter().try_for_each(&mut *take)?;
    }
    earlier.into_values().flatten().try_for_each(take)
}

fn is_within(kv: &KeyValue, request: &RangeRequest) -> bool {
    let within = |value: i64, least: i64, most: i64| value >= least && (most == 0 || value <= most);
    within(kv.mod_revision, request.min_mod_revision, request.max_mod_revision)
        && within(kv.create_revision, request.min_create_revision, request.max_create_revision)
}

fn order(target: i32, one: &KeyValue, other: &KeyValue) -> Ordering {
    match target {
        1 => one.version.cmp(&other.version),
        2 => one.create_revision.cmp(&other.create_revision),
        3 => one.mod_revision.cmp(&other.mod_revision),
        4 => one.value.cmp(&other.value),
        _ => one.key.cmp(&other.key),
    }
}
