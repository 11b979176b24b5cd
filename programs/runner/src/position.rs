//! Whether a state belongs to the chain of its node. After a restore the node may have an older
//! chain, which then grows another way. A state that went on from there would serve values that the
//! network has lost, and skip the calls up to its old height.

use std::io;
use std::path::Path;

use hypernode_spaces::error::Error;

use crate::database::{self, Head};
use crate::log::{FinalBlockLookup, Log};
use crate::snapshot;

/// The last record that a state has run, and the height and hash of its block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AppliedPosition {
    /// The record's id, or `None` if the state is empty.
    pub after: Option<String>,
    pub height: u64,
    pub block: Option<String>,
}

/// The result of comparing a state's position with the chain of its node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ChainMatch {
    /// The node has the same block, or nothing shows that it has another.
    SameChain,
    /// The node is only at this height, and may still catch up.
    NodeIsBehind(u64),
    /// Another block is final at the height of the state, or no member has one there.
    OtherChain,
}

impl AppliedPosition {
    pub(crate) fn new(Head { cursor, block, .. }: &Head) -> AppliedPosition {
        AppliedPosition { after: cursor.after.clone(), height: cursor.height, block: block.clone() }
    }

    /// Compares this position with the node's chain. If the node is behind, this calls `on_behind`
    /// with its height and then asks the voters, which can take long.
    pub(crate) async fn compare_with_chain(
        &self,
        log: &impl Log,
        on_behind: impl FnOnce(u64),
    ) -> Result<ChainMatch, Error> {
        Ok(match log.locate(self.height).await? {
            FinalBlockLookup::Block(hash)
                if self.block.as_ref().is_some_and(|own| *own != hash) =>
            {
                ChainMatch::OtherChain
            }
            FinalBlockLookup::Block(_) | FinalBlockLookup::Unknown => ChainMatch::SameChain,
            FinalBlockLookup::NodeIsLower(height) => {
                on_behind(height);
                match log.fresh().await {
                    Ok(newest) if newest < self.height => ChainMatch::OtherChain,
                    Ok(_) | Err(_) => ChainMatch::NodeIsBehind(height),
                }
            }
        })
    }
}

/// Marks a state of another chain to be dropped, and deletes its snapshots except the `agreed`.
pub(crate) fn discard_state(dir: &Path, agreed: &[u64]) -> io::Result<()> {
    snapshot::delete_all_but(dir, agreed)?;
    database::mark_other_chain(dir)
}
