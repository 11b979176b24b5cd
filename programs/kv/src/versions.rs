//! Walks the keys of a span as they are, or as they were at a revision.
//!
//! An older revision is the present one with the later changes taken back. The history is not in
//! the order of keys, and after a large delete it names more keys than fit into memory. So it is
//! read once for each window of keys.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use hypernode_runner::{Fault, State};

use crate::messages::{Event, KeyValue};
use crate::rows::{self, KeyRange};

/// The memory limit for the changed keys that one pass over the history collects.
const WINDOW_BYTES: usize = 8 * 1024 * 1024;
const ENTRY_OVERHEAD_BYTES: usize = 80;

/// A version of a key. It is not decoded yet, since most are only counted.
#[derive(Clone, Copy)]
pub(crate) enum Version<'a> {
    Current(&'a [u8]),
    /// The encoded history event that replaced this version, and holds it as `prev_kv`.
    Replaced(&'a [u8]),
}

/// The first keys of a span that have changed since a revision.
#[derive(Default)]
struct Window<'a> {
    /// Each changed key with its version at the requested revision, or `None` if it did not exist.
    earlier: BTreeMap<Vec<u8>, Option<Version<'a>>>,
    /// The key at which the next window begins.
    next: Option<Vec<u8>>,
}

impl Version<'_> {
    pub(crate) fn decode(self) -> Result<KeyValue, Fault> {
        match self {
            Version::Current(row) => rows::decode(row),
            Version::Replaced(row) => Ok(rows::decode::<Event>(row)?.prev_kv.unwrap_or_default()),
        }
    }
}

/// Visits the keys of `span` in order, as of `revision` (0 means now), until `visitor` breaks.
pub(crate) fn visit<'s>(
    state: &'s State<'_>,
    span: KeyRange<'_>,
    revision: i64,
    mut visitor: impl FnMut(Version<'s>) -> Result<ControlFlow<()>, Fault>,
) -> Result<(), Fault> {
    let mut from = span.key.to_vec();
    loop {
        let Window { mut earlier, next } =
            Window::read(state, KeyRange { key: &from, ..span }, revision)?;
        let mut present =
            KeyRange { key: &from, end: next.as_deref().unwrap_or(span.end) }.rows(state)?;
        let mut row = present.next().transpose()?;
        loop {
            let is_first = |key: &Vec<u8>| row.is_none_or(|(present, _)| **key <= *present);
            let version = match earlier.first_entry().filter(|it| is_first(it.key())) {
                Some(changed) => {
                    if row.is_some_and(|(key, _)| key == changed.key()) {
                        row = present.next().transpose()?;
                    }
                    changed.remove()
                }
                None => {
                    let Some((_, value)) = row else { break };
                    row = present.next().transpose()?;
                    Some(Version::Current(value))
                }
            };
            if version.map(&mut visitor).transpose()?.is_some_and(|flow| flow.is_break()) {
                return Ok(());
            }
        }
        let Some(next) = next else { return Ok(()) };
        from = next;
    }
}

/// How many keys a span has at a revision.
pub(crate) fn count(state: &State<'_>, span: KeyRange<'_>, revision: i64) -> Result<i64, Fault> {
    let mut count = 0;
    visit(state, span, revision, |_| {
        count += 1;
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(count)
}

impl<'s> Window<'s> {
    fn read(state: &'s State<'_>, span: KeyRange<'_>, revision: i64) -> Result<Window<'s>, Fault> {
        let (mut window, mut bytes) = (Window::default(), 0);
        if revision <= 0 {
            return Ok(window);
        }
        for row in rows::history(state, revision.saturating_add(1))? {
            let (_, row) = row?;
            state.spend_fuel(rows::CHANGE_FUEL)?;
            let Event { kv, prev_kv, .. } = rows::decode(row)?;
            let key = kv.unwrap_or_default().key;
            let is_inside = span.contains(&key) && window.next.as_ref().is_none_or(|it| key < *it);
            if is_inside && !window.earlier.contains_key(&key) {
                bytes += key.len() + ENTRY_OVERHEAD_BYTES;
                window.earlier.insert(key, prev_kv.map(|_| Version::Replaced(row)));
            }
            while bytes > WINDOW_BYTES {
                window.next = window.earlier.pop_last().map(|(key, _)| key);
                bytes -= window.next.as_ref().map_or(0, Vec::len) + ENTRY_OVERHEAD_BYTES;
            }
        }
        Ok(window)
    }
}
