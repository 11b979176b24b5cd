//! `follow`: one JSON line for each block of the best chain, as it comes.

use std::time::Duration;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::api::ApiClient;
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_core::types::clock::Height;
use hypernode_core::types::point::Point;
use hypernode_node::api_types::{BlockDocument, BlocksDocument};
use hypernode_node::host::clock::sleep;
use hypernode_units::number::parse_unsigned;
use serde::Serialize;

/// The time between two polls of the node.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const BLOCKS_PER_REQUEST: usize = 16;
/// How many printed blocks are remembered, to find the fork point after a reorganisation.
const REMEMBERED_BLOCKS_MAX: usize = 1_024;

/// Print one JSON line for each block of the best chain as it comes, until Ctrl-C.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "follow")]
pub(crate) struct Follow {
    /// begin with the block of this height; without it with the next one
    #[argh(option, from_str_fn(parse_unsigned))]
    pub from: Option<u64>,
}

/// A better chain took the place of blocks that were printed.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct RolledBack {
    /// The last block printed that still counts; what was printed above it does not.
    height: Height,
}

/// The blocks that have been printed, and the next height to print.
#[derive(Debug, Default)]
struct PrintedBlocks {
    /// Consecutive blocks, oldest first. There are at most `REMEMBERED_BLOCKS_MAX`.
    points: Vec<Point>,
    next: Height,
}

impl Follow {
    /// Prints blocks until it is stopped, or until its output is closed.
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let api = global.client()?;
        let next = match self.from {
            Some(from) => Height(from),
            None => api.status()?.tip.point.height.next(),
        };
        let mut printed = PrintedBlocks { points: Vec::new(), next };

        // No signal handler is installed, so Ctrl-C works even while the output is blocked.
        let mut is_unreachable = false;
        loop {
            match printed.print_new(&api, out) {
                Ok(has_more) => {
                    is_unreachable = false;
                    if !has_more {
                        sleep(POLL_INTERVAL);
                    }
                }
                // The node may be restarting.
                Err(failure) if failure.exit() == Exit::Unreachable => {
                    if !is_unreachable {
                        print_stderr(format_args!("{}; waiting for it", failure.line()));
                    }
                    is_unreachable = true;
                    sleep(POLL_INTERVAL);
                }
                Err(failure) => return Err(failure),
            }
        }
    }
}

impl PrintedBlocks {
    /// Prints new blocks. Returns whether more may be available at once.
    fn print_new(&mut self, api: &ApiClient, out: &mut Output) -> Result<bool, CommandError> {
        let rolled_back =
            self.roll_back(|point| Ok(api.point_at(point.height)? == Some(*point)))?;
        if let Some(rolled_back) = rolled_back {
            out.json("rolled_back", &rolled_back)?;
            out.flush()?;
        }
        let path = format!("/v1/blocks?start={}&count={BLOCKS_PER_REQUEST}", self.next);
        let answer: BlocksDocument = api.fetch_json(&path)?;
        let count = answer.blocks.len();
        for block in answer.blocks {
            let extends_printed = self.push(&block);
            if !extends_printed {
                // The chain was reorganised since the previous request.
                return Ok(true);
            }
            out.json("block", &block)?;
        }
        out.flush()?;
        Ok(count == BLOCKS_PER_REQUEST || answer.next.is_some())
    }

    /// Forgets printed blocks that have left the best chain. Returns the rollback to report, if
    /// any.
    fn roll_back(
        &mut self,
        mut is_on_best_chain: impl FnMut(&Point) -> Result<bool, CommandError>,
    ) -> Result<Option<RolledBack>, CommandError> {
        let before = self.points.len();
        while let Some(last) = self.points.last() {
            if is_on_best_chain(last)? {
                break;
            }
            self.next = last.height;
            self.points.pop();
        }
        let height = Height(self.next.0.saturating_sub(1));
        Ok((self.points.len() < before).then_some(RolledBack { height }))
    }

    /// Remembers the next block. Returns false if it is not a child of the last one.
    fn push(&mut self, block: &BlockDocument) -> bool {
        let header = &block.header;
        let Some(hash) = header.hash else { return false };
        let last = self.points.last();
        if last.is_some_and(|last| header.previous != Some(last.hash)) {
            return false;
        }
        self.points.push(Point { height: header.height, hash });
        if self.points.len() > REMEMBERED_BLOCKS_MAX {
            self.points.remove(0);
        }
        self.next = header.height.next();
        true
    }
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::hash::{BlockHash, Hash};
    use hypernode_node::api_types::HeaderDocument;

    use super::*;

    fn block(height: u64, byte: u8, below: u8) -> BlockDocument {
        let hash = |byte| Some(BlockHash(Hash([byte; 32])));
        let (hash, previous) = (hash(byte), hash(below));
        let header =
            HeaderDocument { height: Height(height), hash, previous, ..HeaderDocument::default() };
        BlockDocument { header, messages: Vec::new() }
    }

    #[test]
    fn follow_takes_back_printed_blocks_when_chain_changes() {
        let mut printed = PrintedBlocks { points: Vec::new(), next: Height(5) };
        assert!([block(5, 5, 4), block(6, 6, 5), block(7, 7, 6)].iter().all(|it| printed.push(it)));
        assert_eq!(printed.next, Height(8));
        assert!(!printed.push(&block(8, 18, 17)), "it stands on another block");
        let stays = |point: &Point| Ok(point.height <= Height(5));
        let rolled_back = printed.roll_back(stays).expect("it is known");
        assert_eq!(rolled_back, Some(RolledBack { height: Height(5) }));
        assert_eq!(printed.next, Height(6));
        assert!(printed.push(&block(6, 16, 5)));
        assert_eq!(printed.roll_back(|_| Ok(true)).expect("it is known"), None);
    }
}
