//! Merkle trees: one hash stands for a whole list, and a few more show that something is in the
//! list (`docs/protocol.md` §14).
//!
//! ```text
//!            root
//!           /    \
//!         ab      cd        Who knows the root and holds c needs two hashes, d and ab, to see that c is the third in the list:
//!        /  \    /  \       join(ab, join(c, d)) must be the root. For a million leaves twenty hashes are enough.
//!       a    b  c    d
//! ```
//!
//! The trees have the form of RFC 6962 §2.1: when the number of leaves is not a power of two, the
//! left part has the largest power of two that is smaller. So a tree grows at its right end, and a
//! *perfect* subtree, whose number of leaves is a power of two, never changes.
//!
//! Leaves are hashes that were made with a tag of their own, such as message ids. Inner nodes have
//! the tag "node". So nobody can show an inner node and say that it is a leaf.

use serde::{Deserialize, Serialize};

use super::hash::{Hash, hash};

/// An append-only Merkle tree. It stores only the roots of its perfect subtrees.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct GrowingTree {
    size: u64,
    /// The subtrees' roots, largest first, one for each set bit of `size`: 13 leaves are 8 + 4 + 1.
    full: Vec<Hash>,
}

/// Where a leaf stands in a tree, and the hashes that lead from it to the root.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inclusion {
    /// Position of the leaf, from 0.
    pub at: u64,
    /// Number of leaves in the tree.
    pub size: u64,
    /// The sibling hashes on the path from the leaf up to the root.
    pub path: Vec<Hash>,
}

/// The hash of an inner node.
pub fn join(left: &Hash, right: &Hash) -> Hash {
    hash("node", &[&left.0, &right.0])
}

/// The root over these leaves. That of no leaves is H("node", nothing).
pub fn root(leaves: impl IntoIterator<Item = Hash>) -> Hash {
    let mut tree = GrowingTree::default();
    for leaf in leaves {
        tree.push(leaf);
    }
    tree.root()
}

/// How many of `size` leaves are in the left subtree. `size` is at least 2.
pub(crate) fn left_subtree_size(size: u64) -> u64 {
    1 << (size - 1).ilog2()
}

impl GrowingTree {
    /// The number of leaves.
    pub(crate) fn size(&self) -> u64 {
        self.size
    }

    /// Adds a leaf.
    pub fn push(&mut self, leaf: Hash) {
        // As with the carry in a binary addition, the leaf merges with one subtree for each
        // trailing 1 of the size.
        let merge_count = self.size.trailing_ones() as usize;
        let merged_roots = self.full.split_off(self.full.len().saturating_sub(merge_count));
        let new_root = merged_roots.iter().rev().fold(leaf, |right, left| join(left, &right));
        self.full.push(new_root);
        self.size += 1;
    }

    /// The root over all leaves so far.
    pub fn root(&self) -> Hash {
        let parts = self.full.iter().rev().copied();
        parts.reduce(|right, left| join(&left, &right)).unwrap_or_else(|| hash("node", &[]))
    }

    /// The perfect subtrees, each as the position of its end, its number of leaves and its root.
    pub(crate) fn peaks(&self) -> impl Iterator<Item = (u64, u64, Hash)> {
        let sizes =
            (0..u64::BITS).rev().map(|level| 1 << level).filter(|size| self.size & size != 0);
        sizes.zip(&self.full).map(|(size, root)| (self.size & !(size - 1), size, *root))
    }

    /// Whether the number of subtree roots matches the size. In a decoded tree it may not.
    pub fn is_whole(&self) -> bool {
        self.full.len() == self.size.count_ones() as usize
    }
}

impl Inclusion {
    /// Builds the Merkle path of the leaf at `at`. `part(from, count)` returns the root over a
    /// range of leaves. If one of those is missing, the result is `None`.
    pub fn find(
        at: u64,
        size: u64,
        mut part: impl FnMut(u64, u64) -> Option<Hash>,
    ) -> Option<Inclusion> {
        let mut from = 0;
        let mut rest = size;
        let mut path = Vec::new();
        while rest > 1 {
            let left = left_subtree_size(rest);
            if at < from + left {
                path.push(part(from + left, rest - left)?);
                rest = left;
            } else {
                path.push(part(from, left)?);
                from += left;
                rest -= left;
            }
        }
        path.reverse();
        (at < size).then_some(Inclusion { at, size, path })
    }

    /// The path's sibling subtrees, each as the position of its end, its size and its root.
    pub(crate) fn sibling_subtrees(&self) -> Vec<(u64, u64, Hash)> {
        let mut parts = Vec::new();
        Inclusion::find(self.at, self.size, |from, size| {
            parts.push((from + size, size));
            Some(Hash::default())
        });

        // `find` goes down from the root, but the path leads up to it.
        parts.reverse();
        parts.into_iter().zip(&self.path).map(|((end, size), root)| (end, size, *root)).collect()
    }

    /// Builds the Merkle path of `leaves[at]`.
    pub fn in_list(leaves: &[Hash], at: usize) -> Option<Inclusion> {
        Inclusion::find(at as u64, leaves.len() as u64, |from, count| {
            let from = usize::try_from(from).ok()?;
            let count = usize::try_from(count).ok()?;
            Some(root(leaves.iter().skip(from).take(count).copied()))
        })
    }

    /// The root to which the path leads from this leaf. `None` when the path has another length
    /// than it must have.
    pub fn root(&self, leaf: Hash) -> Option<Hash> {
        if self.at >= self.size {
            return None;
        }

        // Go down from the root, and note at each node on which side the leaf is.
        let mut at = self.at;
        let mut size = self.size;
        let mut goes_left = Vec::new();
        while size > 1 {
            let left = left_subtree_size(size);
            goes_left.push(at < left);
            if at < left {
                size = left;
            } else {
                at -= left;
                size -= left;
            }
        }
        if goes_left.len() != self.path.len() {
            return None;
        }

        let mut node = leaf;
        for (is_left, sibling) in goes_left.into_iter().rev().zip(&self.path) {
            node = if is_left { join(&node, sibling) } else { join(sibling, &node) };
        }
        Some(node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leaves(count: u8) -> Vec<Hash> {
        (0..count).map(|leaf| hash("leaf", &[&[leaf]])).collect()
    }

    /// Computes the root by the recursive definition of RFC 6962 §2.1.
    fn reference_root(leaves: &[Hash]) -> Hash {
        match leaves {
            [] => hash("node", &[]),
            [leaf] => *leaf,
            _ => {
                let powers = (0..).map(|power| 1 << power);
                let left = powers.take_while(|power| *power < leaves.len()).last().unwrap();
                join(&reference_root(&leaves[..left]), &reference_root(&leaves[left..]))
            }
        }
    }

    #[test]
    fn trees_are_those_of_the_rfc() {
        for count in 0..40 {
            assert_eq!(root(leaves(count)), reference_root(&leaves(count)), "{count}");
        }
    }

    #[test]
    fn each_leaf_is_shown_at_its_place_and_nowhere_else() {
        for count in 1..20 {
            let (leaves, root) = (leaves(count), reference_root(&leaves(count)));
            for at in 0..leaves.len() {
                let inclusion = Inclusion::in_list(&leaves, at).unwrap();
                assert_eq!(inclusion.root(leaves[at]), Some(root), "{at} of {count}");
                let moved = Inclusion { at: inclusion.at ^ 1, ..inclusion.clone() };
                assert!(count == 1 || moved.root(leaves[at]) != Some(root));
                let mut longer = inclusion.clone();
                longer.path.push(root);
                assert_eq!(longer.root(leaves[at]), None);
            }
            assert_eq!(Inclusion::in_list(&leaves, leaves.len()), None);
        }
    }

    #[test]
    fn tree_with_missing_parts_is_noticed() {
        let mut tree = GrowingTree::default();
        leaves(13).into_iter().for_each(|leaf| tree.push(leaf));
        assert!(tree.is_whole() && tree.full.len() == 3);
        tree.full.pop();
        assert!(!tree.is_whole());
    }
}
