//! Sorts and collects without a new copy of the sorting algorithm for each caller.
//!
//! The standard library compiles about 6 kB for each closure that it sorts by. So does `collect`
//! into a B-tree, which sorts first. That adds up to more than a megabyte, mostly for lists of a few
//! items. Use the standard library's sort only where a profile asks for it.
//!
//! This module is for the packages of this repository, and may change with any version.

#![doc(hidden)]

use std::cmp::Ordering;

/// Stable sorts that all types share.
pub trait CompactSort<T> {
    /// Like [`slice::sort_by`].
    fn compact_sort_by(&mut self, compare: impl Fn(&T, &T) -> Ordering);

    /// Like [`slice::sort_by_key`].
    fn compact_sort_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        self.compact_sort_by(|a, b| key(a).cmp(&key(b)));
    }

    /// Like [`slice::sort`].
    fn compact_sort(&mut self)
    where
        T: Ord,
    {
        self.compact_sort_by(T::cmp);
    }
}

impl<T> CompactSort<T> for [T] {
    fn compact_sort_by(&mut self, compare: impl Fn(&T, &T) -> Ordering) {
        let sources = sorted_positions(self.len(), &|a, b| compare(&self[a], &self[b]));
        permute(sources, &mut |a, b| self.swap(a, b));
    }
}

/// Builds a B-tree from an iterator.
pub trait CollectTree: Iterator + Sized {
    /// Like [`Iterator::collect`], but inserts the items one by one.
    fn collect_tree<Tree>(self) -> Tree
    where
        // `FromIterator` only lets the compiler infer the item's type.
        Tree: Default + Extend<Self::Item> + FromIterator<Self::Item>,
    {
        let mut tree = Tree::default();
        tree.extend(self);
        tree
    }
}

impl<I: Iterator> CollectTree for I {}

fn sorted_positions(count: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    let mut positions: Vec<usize> = (0..count).collect();
    positions.sort_by(|a, b| compare(*a, *b));
    positions
}

/// Moves the item at `sources[at]` to `at`, for each position, one cycle after the other.
fn permute(mut sources: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..sources.len() {
        let mut at = start;
        loop {
            let source = std::mem::replace(&mut sources[at], at);
            if source == start {
                break;
            }
            swap(at, source);
            at = source;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::rng::Rng;

    #[test]
    fn order_is_that_of_the_stable_sort() {
        let mut rng = Rng::from_text("sort");
        for count in 0..200 {
            let mut ours: Vec<_> = (0..count).map(|at| (rng.below(20), at)).collect();
            let mut expected = ours.clone();
            ours.compact_sort_by_key(|it| it.0);
            expected.sort_by_key(|it| it.0);
            assert_eq!(ours, expected);
        }
    }
}
