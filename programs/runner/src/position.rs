//! Whether a state belongs to the chain of its node. After a restore the node may have an older chain, which then grows another way.
//! A state that went on from there would serve values that the network has lost, and skip the calls up to its old height.

use std::io;
use std::path::Path;

use crate::error::Error;
use crate::log::{Location, Log};
use crate::{database, snapshot};

/// The block of the last record that a state has run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Position {
    pub height: u64,
    pub block: Option<String>,
}

/// How a state stands to the chain of its node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Standing {
    /// Nothing speaks against going on.
    Fits,
    /// The node is only at this height, and may still catch up.
    NodeIsLower(u64),
    /// Another block is final at the height of the state, or no member has one there.
    OtherChain,
}

impl Position {
    /// Asks the node, and the voters if the node is lower. `is_lower` is told before that second question, which can take long.
    pub async fn standing(
        &self,
        log: &impl Log,
        is_lower: impl FnOnce(u64),
    ) -> Result<Standing, Error> {
        Ok(match log.locate(self.height).await? {
            Location::Block(hash) if self.block.as_ref().is_some_and(|own| *own != hash) => {
                Standing::OtherChain
            }
            Location::Block(_) | Location::Unknown => Standing::Fits,
            Location::NodeIsLower(height) => {
                is_lower(height);
                match log.fresh().await {
                    Ok(newest) if newest < self.height => Standing::OtherChain,
                    Ok(_) | Err(_) => Standing::NodeIsLower(height),
                }
            }
        })
    }
}

/// Has a state of another chain dropped at the next start. Of its snapshots only those stay that our chain has agreed on.
pub(crate) fn give_up(dir: &Path, agreed: &[u64]) -> io::Result<()> {
    snapshot::delete_all_but(dir, agreed)?;
    database::note_other_chain(dir)
}
