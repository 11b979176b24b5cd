//! The chain as one request reads it, and whether that request needs a quorum.
//!
//! A block never changes, so this member can answer alone for a block that it has. But only the
//! voters know which block is the newest, and whether a missing block or transaction exists. So a
//! request is first tried without asking them. If it comes to such a question, it fails with
//! `Code::NotCaughtUp`, and the server catches up and tries it again.

use alloy_primitives::B256;
use hypernode_runner::{Fault, State};

use super::accounts::Accounts;
use super::params::BlockName;
use super::{Code, RpcError};
use crate::blocks::{self, Block, ChainHead};
use crate::history::{self, History};
use crate::world::{STATE_HISTORY_BLOCKS, WorldState};

/// This member's copy of the chain, for the length of one read.
pub(crate) struct ChainView<'a, 'b> {
    pub state: &'a State<'b>,
    pub history: &'a History,
    pub freshness: Freshness,
}

/// Whether this member has every block that was final anywhere when the request came.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Freshness {
    /// We have not asked the voters.
    Unchecked,
    CaughtUp,
    /// We have asked the voters, and too few have answered.
    Unknowable,
}

impl<'a, 'b> ChainView<'a, 'b> {
    /// Fails unless it is known that this member lacks no block.
    pub(crate) fn require_caught_up(&self) -> Result<(), RpcError> {
        match self.freshness {
            Freshness::CaughtUp => Ok(()),
            Freshness::Unchecked | Freshness::Unknowable => {
                Err(RpcError::new(Code::NotCaughtUp, "this member may lack the newest blocks"))
            }
        }
    }

    /// The chain's id, and the blocks that this member has.
    pub(crate) fn head(&self) -> Result<ChainHead, RpcError> {
        let head = blocks::head(self.state);
        if let Err(Fault::Refused(_)) = head {
            self.require_caught_up()?;
        }
        Ok(head?)
    }

    /// Resolves a name. The number may be that of a block that is pruned or does not exist yet.
    pub(crate) fn number(&self, name: BlockName) -> Result<u64, RpcError> {
        let head = self.head()?;
        match name {
            BlockName::Earliest => Ok(head.oldest),
            BlockName::Finalized if self.freshness == Freshness::Unknowable => Ok(head.newest),
            BlockName::Latest | BlockName::Finalized => {
                self.require_caught_up()?;
                Ok(head.newest)
            }
            BlockName::Number(number) if number <= head.newest => Ok(number),
            BlockName::Number(number) => {
                self.require_caught_up()?;
                Ok(number)
            }
            BlockName::Hash(_) => match self.block(name)? {
                Some(block) => Ok(block.number),
                None => Err(RpcError::new(Code::Rejected, "unknown block")),
            },
        }
    }

    /// The named block, or `None` if it does not exist. A pruned one is an error.
    pub(crate) fn block(&self, name: BlockName) -> Result<Option<Block>, RpcError> {
        if let BlockName::Hash(hash) = name {
            return Ok(self.find(&hash)?.filter(|block| block.hash == hash));
        }
        let number = self.number(name)?;
        let head = self.head()?;
        if number < head.oldest {
            return Err(pruned_error(&head));
        }
        Ok(blocks::block(self.state, number)?)
    }

    /// The block that has the transaction with this hash.
    pub(crate) fn block_of_transaction(&self, hash: &B256) -> Result<Option<Block>, RpcError> {
        Ok(self.find(hash)?.filter(|block| block.hash != *hash))
    }

    /// The accounts as they were after the named block, and that block.
    pub(crate) fn accounts(&self, name: BlockName) -> Result<(Accounts<'a, 'b>, Block), RpcError> {
        let block =
            self.block(name)?.ok_or_else(|| RpcError::new(Code::Rejected, "header not found"))?;
        let state = self.state;
        let number = block.number;
        let newest = self.head()?.newest;
        let oldest_in_rows = newest.saturating_sub(STATE_HISTORY_BLOCKS);
        if number >= oldest_in_rows {
            let world = WorldState { state, block: (number < newest).then_some(number) };
            return Ok((Accounts::new(world, None), block));
        }
        let newest_hash = blocks::read_block_hash(state, newest)?.unwrap_or_default();
        let oldest = self.history.oldest_block(&newest_hash).unwrap_or(newest).min(oldest_in_rows);
        if number < oldest {
            let message = format!(
                "missing trie node: the oldest block with a state is {oldest:#x}; this member keeps \
                 old states for {} minutes, in {} MiB of memory, and loses them at a restart",
                history::KEPT_SECONDS / 60,
                history::MEMORY_BYTES_MAX >> 20
            );
            return Err(RpcError::new(Code::Rejected, message));
        }
        Ok((Accounts::new(WorldState { state, block: None }, Some((self.history, number))), block))
    }

    fn find(&self, hash: &B256) -> Result<Option<Block>, RpcError> {
        self.head()?;
        let found = blocks::find(self.state, hash)?;
        if found.is_none() {
            self.require_caught_up()?;
        }
        Ok(found)
    }
}

/// The error for a request that reaches below the oldest block. It names the blocks that we have.
pub(crate) fn pruned_error(head: &ChainHead) -> RpcError {
    let ChainHead { oldest, newest, .. } = head;
    let message = format!(
        "pruned history unavailable: the oldest block is {oldest}. \
         Try with this block range [{oldest:#x}, {newest:#x}]."
    );
    RpcError::new(Code::PrunedHistory, message)
}
