//! Remembers how many keys some long ranges have.
//!
//! Each page of a list says how many keys follow. To count them for each page would take quadratic time. But all pages are of one
//! revision, so the count of a page is that of the one before, less the keys between the two.

use std::collections::VecDeque;

use hypernode_runner::{Fault, State};

use crate::rows::Span;
use crate::versions;

/// So many lists can be read side by side.
const LISTS_MAX: usize = 64;
/// Fewer keys are quickly counted again.
const COUNT_MIN: i64 = 1_000;

/// The oldest first.
#[derive(Default)]
pub(crate) struct Counts(VecDeque<Count>);

struct Count {
    key: Vec<u8>,
    end: Vec<u8>,
    revision: i64,
    keys: i64,
}

impl Counts {
    /// The number of keys in a span, if an earlier page tells it. This page then takes its place, also if its read fails afterwards.
    pub fn advance(
        &mut self,
        state: &State<'_>,
        span: Span<'_>,
        revision: i64,
    ) -> Result<Option<i64>, Fault> {
        let is_earlier = |it: &&mut Count| {
            (it.revision, &it.end[..]) == (revision, span.end) && *it.key <= *span.key
        };
        let nearest =
            self.0.iter_mut().filter(is_earlier).max_by(|one, other| one.key.cmp(&other.key));
        // A key behind the end would count keys that the list does not have.
        let Some(page) = nearest.filter(|_| span.contains(span.key)) else { return Ok(None) };
        if page.key != span.key {
            page.keys -= versions::count(state, Span { key: &page.key, end: span.key }, revision)?;
            page.key = span.key.to_vec();
        }
        Ok(Some(page.keys))
    }

    /// Remembers the first page of a list.
    pub fn remember(&mut self, span: Span<'_>, revision: i64, keys: i64) {
        if keys >= COUNT_MIN {
            self.0.push_back(Count {
                key: span.key.to_vec(),
                end: span.end.to_vec(),
                revision,
                keys,
            });
        }
        if self.0.len() > LISTS_MAX {
            self.0.pop_front();
        }
    }
}
