//! Remembers how many keys some long ranges have.
//!
//! Each page of a list says how many keys follow. Counting them anew for each page would take
//! quadratic time. But all pages are read at the same revision, so a page's count is the previous
//! page's count, less the keys between the starts of the two pages.

use std::collections::VecDeque;

use hypernode_runner::{Fault, State};

use crate::rows::{KEY_BYTES_MAX, KeyRange};
use crate::versions;

/// For how many paged lists the count is cached.
const CACHED_COUNTS_MAX: usize = 64;
/// Smaller counts are not cached, since counting them again is quick.
const KEY_COUNT_TO_CACHE_MIN: i64 = 1_000;

/// The number of keys that remain in recent paged lists, oldest list first.
#[derive(Default)]
pub(crate) struct KeyCountCache(VecDeque<CachedCount>);

struct CachedCount {
    range_start: Vec<u8>,
    range_end: Vec<u8>,
    revision: i64,
    key_count: i64,
}

impl KeyCountCache {
    /// Derives the number of keys in `span` from an earlier page of the same list, if one is
    /// cached. The cache entry moves on to this page, even if the read fails afterwards.
    pub(crate) fn count_from_earlier_page(
        &mut self,
        state: &State<'_>,
        span: KeyRange<'_>,
        revision: i64,
    ) -> Result<Option<i64>, Fault> {
        // A start key beyond the range's end would subtract keys that the list does not have.
        if !span.contains(span.key) || !has_short_bounds(span) {
            return Ok(None);
        }
        let earlier_pages = self.0.iter_mut().filter(|page| {
            page.revision == revision
                && page.range_end == span.end
                && *page.range_start <= *span.key
        });
        let Some(page) = earlier_pages.max_by(|one, other| one.range_start.cmp(&other.range_start))
        else {
            return Ok(None);
        };
        if page.range_start != span.key {
            page.key_count -= versions::count(
                state,
                KeyRange { key: &page.range_start, end: span.key },
                revision,
            )?;
            page.range_start = span.key.to_vec();
        }
        Ok(Some(page.key_count))
    }

    /// Caches the number of keys that was counted for the first page of a list.
    pub(crate) fn remember(&mut self, span: KeyRange<'_>, revision: i64, key_count: i64) {
        if key_count >= KEY_COUNT_TO_CACHE_MIN && has_short_bounds(span) {
            self.0.push_back(CachedCount {
                range_start: span.key.to_vec(),
                range_end: span.end.to_vec(),
                revision,
                key_count,
            });
        }
        if self.0.len() > CACHED_COUNTS_MAX {
            self.0.pop_front();
        }
    }
}

/// Whether the bounds of a range are worth their memory. A request may make them far longer.
fn has_short_bounds(span: KeyRange<'_>) -> bool {
    span.key.len().max(span.end.len()) <= KEY_BYTES_MAX + 1
}
