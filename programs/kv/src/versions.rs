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
const CHANGED_KEYS_BYTES_MAX: usize = 8 * 1024 * 1024;
const ENTRY_OVERHEAD_BYTES: usize = 80;

/// A version of a key. It is not decoded yet, since most are only counted.
#[derive(Clone, Copy)]
pub(crate) enum KeyVersion<'a> {
    Current(&'a [u8]),
    /// The encoded history event that replaced this version, and holds it as `prev_kv`.
    Replaced(&'a [u8]),
}

/// The first keys of a span that have changed since a revision.
#[derive(Default)]
struct ChangedKeysWindow<'a> {
    /// Each changed key with its version at the requested revision, or `None` if it did not exist.
    versions_at_revision: BTreeMap<Vec<u8>, Option<KeyVersion<'a>>>,
    /// The key at which the next window begins.
    next_window_start: Option<Vec<u8>>,
}

impl KeyVersion<'_> {
    pub(crate) fn decode(self) -> Result<KeyValue, Fault> {
        match self {
            KeyVersion::Current(row) => rows::decode(row),
            KeyVersion::Replaced(row) => {
                Ok(rows::decode::<Event>(row)?.prev_kv.unwrap_or_default())
            }
        }
    }
}

/// Visits the keys of `span` in order, as of `revision` (0 means now), until `visitor` breaks.
pub(crate) fn visit<'s>(
    state: &'s State<'_>,
    span: KeyRange<'_>,
    revision: i64,
    mut visitor: impl FnMut(KeyVersion<'s>) -> Result<ControlFlow<()>, Fault>,
) -> Result<(), Fault> {
    let mut from = span.key.to_vec();
    loop {
        let ChangedKeysWindow { versions_at_revision: mut earlier, next_window_start } =
            ChangedKeysWindow::read(state, KeyRange { key: &from, ..span }, revision)?;
        let mut present =
            KeyRange { key: &from, end: next_window_start.as_deref().unwrap_or(span.end) }
                .rows(state)?;
        let mut row = present.next().transpose()?;
        loop {
            // Of the next changed key and the next present key, the lower one comes first.
            let version = if let Some(changed) = earlier.first_entry()
                && row.is_none_or(|(key, _)| changed.key().as_slice() <= key)
            {
                if row.is_some_and(|(key, _)| key == changed.key()) {
                    row = present.next().transpose()?;
                }
                changed.remove()
            } else {
                let Some((_, value)) = row else { break };
                row = present.next().transpose()?;
                Some(KeyVersion::Current(value))
            };
            if let Some(version) = version
                && visitor(version)?.is_break()
            {
                return Ok(());
            }
        }
        let Some(start) = next_window_start else { return Ok(()) };
        from = start;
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

impl<'s> ChangedKeysWindow<'s> {
    fn read(
        state: &'s State<'_>,
        span: KeyRange<'_>,
        revision: i64,
    ) -> Result<ChangedKeysWindow<'s>, Fault> {
        let mut window = ChangedKeysWindow::default();
        if revision <= 0 {
            return Ok(window);
        }
        let mut bytes = 0;
        for row in rows::history(state, revision.saturating_add(1))? {
            let (_, row) = row?;
            state.spend_fuel(rows::CHANGE_FUEL)?;
            let (key, existed) = rows::changed_key(row)?;
            let is_inside = span.contains(&key)
                && window.next_window_start.as_ref().is_none_or(|start| key < *start);
            if is_inside && !window.versions_at_revision.contains_key(&key) {
                bytes += key.len() + ENTRY_OVERHEAD_BYTES;
                window
                    .versions_at_revision
                    .insert(key, existed.then_some(KeyVersion::Replaced(row)));
            }
            while bytes > CHANGED_KEYS_BYTES_MAX {
                window.next_window_start =
                    window.versions_at_revision.pop_last().map(|(key, _)| key);
                bytes -=
                    window.next_window_start.as_ref().map_or(0, Vec::len) + ENTRY_OVERHEAD_BYTES;
            }
        }
        Ok(window)
    }
}
