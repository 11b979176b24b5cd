//! Ethereum's Merkle Patricia trie over keys of 32 bytes, kept up to date one key at a time.
//!
//! The leaves are plain rows, so a read needs no walk. Only branches have rows of their own, found
//! by their path. An extension is part of the branch below it. A change rewrites the branches above
//! its key, so it costs the depth of the trie.
//!
//! We do not use alloy-trie for this, because it hashes all keys in order, and leaves the storing
//! of branches to its user.

use alloy_primitives::{B256, keccak256};
use alloy_rlp::{EMPTY_STRING_CODE, Encodable, Header};
use hypernode_runner::{Fault, State};

/// A path in the trie, with one nibble in each byte.
type Path = Vec<u8>;
/// How a parent refers to a node: by its RLP, or from 32 bytes on by its hash. Empty for no node.
type NodeRef = Vec<u8>;

/// One trie, identified by the key prefixes of its leaf rows and of its branch rows.
pub(crate) struct Trie {
    pub leaf_key_prefix: Vec<u8>,
    pub branch_key_prefix: Vec<u8>,
}

#[derive(Default)]
struct Branch {
    /// The nibbles that all keys below this node share before they diverge.
    extension: Path,
    children: [NodeRef; 16],
}

impl Trie {
    /// The key of the row of a leaf.
    pub(crate) fn leaf_key(&self, key: &B256) -> Vec<u8> {
        [&self.leaf_key_prefix[..], &key.0].concat()
    }

    /// Gives a key a value in RLP, or deletes it. Returns the new root.
    pub(crate) fn set(
        &self,
        state: &mut State<'_>,
        key: &B256,
        value: Option<&[u8]>,
    ) -> Result<B256, Fault> {
        match value {
            Some(value) => state.put(&self.leaf_key(key), value)?,
            None => state.delete(&self.leaf_key(key))?,
        }
        // The root node covers a whole key, so it has over 32 bytes and is referred to by hash.
        let root = self.update(state, &nibbles(&key.0), value.is_some(), 0)?;
        Ok(root.get(1..).map_or(keccak256([EMPTY_STRING_CODE]), B256::from_slice))
    }

    /// Brings the node at the first `depth` nibbles of a changed key up to date.
    fn update(
        &self,
        state: &mut State<'_>,
        key: &[u8],
        exists: bool,
        depth: usize,
    ) -> Result<NodeRef, Fault> {
        let path = &key[..depth];
        let Some(mut branch) = self.load_branch(state, path)? else {
            return self.build_from_leaves(state, path);
        };
        let common = common_prefix_len(&branch.extension, &key[depth..]);
        if common < branch.extension.len() && exists {
            // The key diverges within the extension, so a new branch goes above the old one.
            let (extension, rest) = branch.extension.split_at(common);
            let lower = Branch { extension: rest[1..].to_vec(), children: branch.children };
            let mut upper = Branch { extension: extension.to_vec(), ..Branch::default() };
            upper.children[usize::from(rest[0])] =
                self.store_branch(state, &[path, extension, &rest[..1]].concat(), &lower)?;
            branch = upper;
        }
        let at = depth + branch.extension.len();
        if common == branch.extension.len() {
            branch.children[usize::from(key[at])] = self.update(state, key, exists, at + 1)?;
        }
        let mut children =
            (0..16).filter(|nibble| !branch.children[usize::from(*nibble)].is_empty());
        let (Some(only), None) = (children.next(), children.next()) else {
            return self.store_branch(state, path, &branch);
        };
        // A branch with only one child left is replaced by that child.
        let between = [&branch.extension[..], &[only]].concat();
        let below = [path, &between].concat();
        let child = self.load_branch(state, &below)?;
        state.delete(&self.branch_key(path))?;
        state.delete(&self.branch_key(&below))?;
        match child {
            Some(Branch { extension, children }) => self.store_branch(
                state,
                path,
                &Branch { extension: [between, extension].concat(), children },
            ),
            None => self.build_from_leaves(state, path),
        }
    }

    /// Builds the node at a path without a stored branch. After one change it has at most two
    /// leaves.
    fn build_from_leaves(&self, state: &mut State<'_>, path: &[u8]) -> Result<NodeRef, Fault> {
        let packed_path: Vec<u8> =
            path.chunks(2).map(|pair| pair[0] << 4 | pair.get(1).unwrap_or(&0)).collect();
        let start = [&self.leaf_key_prefix[..], &packed_path].concat();
        let rows = state.range(&start, &[&self.leaf_key_prefix[..], &[u8::MAX; 33]].concat())?;
        let rows = rows.take(2).map(|row| {
            row.map(|(key, value)| (nibbles(&key[self.leaf_key_prefix.len()..]), value))
        });
        let mut leaves = rows.collect::<Result<Vec<_>, Fault>>()?;
        leaves.retain(|(key, _)| key.starts_with(path));
        match &leaves[..] {
            [] => Ok(NodeRef::new()),
            [(key, value)] => Ok(leaf_ref(&key[path.len()..], value)),
            [(one, _), (other, _), ..] => {
                let at = common_prefix_len(one, other);
                let mut branch =
                    Branch { extension: one[path.len()..at].to_vec(), ..Branch::default() };
                for (key, value) in &leaves {
                    branch.children[usize::from(key[at])] = leaf_ref(&key[at + 1..], value);
                }
                self.store_branch(state, path, &branch)
            }
        }
    }

    /// Stores a branch as its length-prefixed extension and children, and returns its reference.
    fn store_branch(
        &self,
        state: &mut State<'_>,
        path: &[u8],
        branch: &Branch,
    ) -> Result<NodeRef, Fault> {
        let mut row = Vec::with_capacity(640);
        for part in [&branch.extension].into_iter().chain(&branch.children) {
            row.push(u8::try_from(part.len()).expect("a path has 64 nibbles, and a link 33 bytes"));
            row.extend_from_slice(part);
        }
        state.put(&self.branch_key(path), &row)?;

        let mut items = Vec::with_capacity(640);
        for child in branch.children.iter().chain([&NodeRef::new()]) {
            items.extend_from_slice(if child.is_empty() { &[EMPTY_STRING_CODE] } else { child });
        }
        let fork = node_ref(&items);
        Ok(if branch.extension.is_empty() {
            fork
        } else {
            node_ref(&[encode_path(&branch.extension, false), fork].concat())
        })
    }

    fn load_branch(&self, state: &State<'_>, path: &[u8]) -> Result<Option<Branch>, Fault> {
        let Some(mut row) = state.get(&self.branch_key(path))? else { return Ok(None) };
        let mut branch = Branch::default();
        for part in [&mut branch.extension].into_iter().chain(&mut branch.children) {
            let split = row
                .split_first()
                .and_then(|(length, rest)| rest.split_at_checked(usize::from(*length)));
            let (bytes, rest) =
                split.ok_or_else(|| Fault::Broken("a branch of the trie is damaged".to_owned()))?;
            *part = bytes.to_vec();
            row = rest;
        }
        Ok(Some(branch))
    }

    fn branch_key(&self, path: &[u8]) -> Vec<u8> {
        [&self.branch_key_prefix[..], path].concat()
    }
}

fn leaf_ref(rest: &[u8], value: &[u8]) -> NodeRef {
    let mut items = encode_path(rest, true);
    value.encode(&mut items);
    node_ref(&items)
}

/// The reference to the node whose RLP list has these encoded items.
fn node_ref(items: &[u8]) -> NodeRef {
    let mut node = Vec::with_capacity(items.len() + 3);
    Header { list: true, payload_length: items.len() }.encode(&mut node);
    node.extend_from_slice(items);
    if node.len() < 32 { node } else { alloy_rlp::encode(keccak256(node)) }
}

/// Encodes a path with Ethereum's hex prefix, which flags a leaf and an odd length, as RLP.
fn encode_path(path: &[u8], is_leaf: bool) -> Vec<u8> {
    let flags = 2 * u8::from(is_leaf);
    let mut all = if path.len() % 2 == 1 { vec![flags + 1] } else { vec![flags, 0] };
    all.extend_from_slice(path);
    let packed: Vec<u8> = all.chunks(2).map(|pair| pair[0] << 4 | pair[1]).collect();
    alloy_rlp::encode(&packed[..])
}

fn nibbles(bytes: &[u8]) -> Path {
    bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]).collect()
}

fn common_prefix_len(one: &[u8], other: &[u8]) -> usize {
    one.iter().zip(other).take_while(|(one, other)| one == other).count()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use alloy_trie::{HashBuilder, Nibbles};

    use super::*;
    use crate::chain::EvmProgram;

    #[test]
    fn root_is_that_of_alloy_after_each_change_and_nothing_is_left_behind() {
        let dir = tempfile::tempdir().unwrap();
        let trie = Trie { leaf_key_prefix: vec![1], branch_key_prefix: vec![2] };
        let work = |state: &mut State<'_>| {
            let mut leaves = BTreeMap::new();
            for step in 0..3_000_u32 {
                // Keys that part late make extensions, and nodes that are too short for a hash.
                let (drawn, mut key) = (keccak256(step.to_be_bytes()), B256::ZERO);
                (key[0], key[9], key[31]) = (drawn[0] & 0x11, drawn[1] & 0x30, drawn[2] & 0x13);
                let value = (drawn[3] < 130)
                    .then(|| drawn[4..=4 + usize::from(drawn[5] % 3 * 13)].to_vec());
                let root = trie.set(state, &key, value.as_deref())?;
                leaves.insert(key, value);
                let mut builder = HashBuilder::default();
                leaves.iter().for_each(|(key, value)| {
                    value.iter().for_each(|it| builder.add_leaf(Nibbles::unpack(key), it))
                });
                assert_eq!(root, builder.root(), "step {step}");
            }
            leaves.keys().try_for_each(|key| trie.set(state, key, None).map(drop))?;
            Ok(state.bytes())
        };
        assert_eq!(hypernode_runner::with_state::<EvmProgram, _>(dir.path(), work), Ok(0));
    }
}
