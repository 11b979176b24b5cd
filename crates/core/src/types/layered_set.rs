//! A sorted set that begins as the list of a sealed state, without a copy of it.

use std::collections::BTreeSet;

use super::shared_list::SharedList;

/// The items of a shared list, and those that were inserted since. No item is in both.
#[derive(Debug, Clone)]
pub(crate) struct LayeredSet<T> {
    /// In ascending order.
    shared: SharedList<T>,
    /// So many items at the start of `shared` are no longer in the set.
    taken: usize,
    inserted: BTreeSet<T>,
}

impl<T: Ord + Copy> LayeredSet<T> {
    /// The list must be in ascending order.
    pub(crate) fn new(shared: SharedList<T>) -> LayeredSet<T> {
        LayeredSet { shared, taken: 0, inserted: BTreeSet::new() }
    }

    pub(crate) fn contains(&self, item: &T) -> bool {
        self.inserted.contains(item) || self.listed().binary_search(item).is_ok()
    }

    /// The smallest item that is not below `bound`.
    pub(crate) fn first_from(&self, bound: &T) -> Option<&T> {
        let listed = self.listed().get(self.count_listed_below(bound));
        let inserted = self.inserted.range(bound..).next();
        listed.into_iter().chain(inserted).min()
    }

    pub(crate) fn insert(&mut self, item: T) {
        if self.listed().binary_search(&item).is_err() {
            self.inserted.insert(item);
        }
    }

    /// Removing an item of the shared list makes a copy of that list.
    pub(crate) fn remove(&mut self, item: &T) {
        self.inserted.remove(item);
        if let Ok(at) = self.listed().binary_search(item) {
            self.shared.remove(self.taken + at);
        }
    }

    /// Removes the items below `bound`, and returns them in ascending order.
    pub(crate) fn take_below(&mut self, bound: &T) -> Vec<T> {
        let count = self.count_listed_below(bound);
        let mut items = self.listed()[..count].to_vec();
        self.taken += count;
        if self.listed().is_empty() {
            self.shared = SharedList::default();
            self.taken = 0;
        }

        let kept = self.inserted.split_off(bound);
        items.extend(&self.inserted);
        self.inserted = kept;
        items.sort_unstable();
        items
    }

    fn listed(&self) -> &[T] {
        &self.shared[self.taken..]
    }

    fn count_listed_below(&self, bound: &T) -> usize {
        self.listed().partition_point(|item| item < bound)
    }

    fn len(&self) -> usize {
        self.listed().len() + self.inserted.len()
    }
}

impl<T: Ord + Copy> Default for LayeredSet<T> {
    fn default() -> LayeredSet<T> {
        LayeredSet::new(SharedList::default())
    }
}

impl<T: Ord + Copy> Extend<T> for LayeredSet<T> {
    fn extend<I: IntoIterator<Item = T>>(&mut self, items: I) {
        for item in items {
            self.insert(item);
        }
    }
}

/// Two sets are equal if they have the same items, in whichever layers.
impl<T: Ord + Copy> PartialEq for LayeredSet<T> {
    fn eq(&self, other: &LayeredSet<T>) -> bool {
        let mut items = self.listed().iter().chain(&self.inserted);
        self.len() == other.len() && items.all(|item| other.contains(item))
    }
}

impl<T: Ord + Copy> Eq for LayeredSet<T> {}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::rng::Rng;

    #[test]
    fn drawn_changes_give_the_same_as_in_a_tree_and_leave_the_list_alone() {
        for seed in 0..200 {
            let mut rng = Rng::from_text(&seed.to_string());
            let mut tree: BTreeSet<u64> = (0..20).map(|_| rng.below(40)).collect();
            let at_first = Vec::from_iter(tree.clone());
            let list = SharedList::from(at_first.clone());
            let mut set = LayeredSet::new(list.clone());

            for step in 0..40 {
                let item = rng.below(40);
                match rng.below(5) {
                    0 => {
                        let below = Vec::from_iter(tree.extract_if(..step, |_| true));
                        assert_eq!(set.take_below(&step), below);
                    }
                    1 => {
                        tree.remove(&item);
                        set.remove(&item);
                        let mut larger = set.clone();
                        larger.insert(item);
                        assert_ne!(set, larger);
                    }
                    _ => {
                        tree.insert(item);
                        set.insert(item);
                    }
                }

                assert_eq!(set, LayeredSet::new(tree.iter().copied().collect()));
                let bound = rng.below(40);
                assert_eq!(set.first_from(&bound), tree.range(bound..).next());
            }
            assert_eq!(list, at_first);
        }
    }
}
