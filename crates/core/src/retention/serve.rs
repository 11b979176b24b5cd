//! Answers to peers that start at the newest seal, or fetch older blocks. Reads only, within
//! limits.

use super::base;
use super::old_blocks::{BlockReader, has_records};
use crate::blocks::history;
use crate::contract::pruned::{self, Floor};
use crate::contract::tables::{self, DbView};
use crate::finality::links;
use crate::records::index::RecordIndex;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::Height;
use crate::types::codec;
use crate::types::message::BODIES_BYTES_MAX;
use crate::types::message::past::{OLD_BLOCKS_PER_ANSWER_MAX, OldBlock, PastAnswer, PastQuestion};
use crate::types::network::Network;

/// A page ends once it has this many bytes. Its last block and registry may add twice as many.
const PAGE_BYTES: usize = 256 * 1024;
/// The most blocks with records in a page. Each needs a path, which the peer's budget pays for.
const MERKLE_PATHS_PER_PAGE_MAX: usize = 32;

/// The data from which requests for links, bases and old blocks are answered.
pub(crate) struct HistoryServer<'a> {
    pub db: &'a dyn DbView,
    pub network: &'a Network,
    /// The newest adopted seal.
    pub sealed: &'a Checkpoint,
    pub index: &'a RecordIndex,
}

impl HistoryServer<'_> {
    /// Answers a peer's request for history. `None` if we lack the data or it fits no frame.
    pub(crate) fn answer(&self, question: &PastQuestion) -> Option<PastAnswer> {
        let HistoryServer { db, network, sealed, .. } = *self;
        let answer = match *question {
            PastQuestion::Link { from } => {
                let link = links::first_signed_seal_from(db, network, from.min(sealed.index))?;
                let weight = tables::header(db, &link.certificate.checkpoint.point())
                    .map(|stored| stored.weight);
                PastAnswer::Link { certificate: link.certificate, voters: link.voters, weight }
            }
            PastQuestion::Base => PastAnswer::Base(base::read_base(db, network, sealed)?),
            PastQuestion::Blocks { from, until, size, all } => {
                let is_here =
                    if all { !Floor::of(db).is_above(from) } else { pruned::has_all_records(db) };
                if !is_here || until.0 > size || size > sealed.height.0 {
                    return None;
                }
                self.read_page(from, until, size, all)?
            }
        };
        (codec::encoded_len(&answer) + size_of::<u64>() <= BODIES_BYTES_MAX).then_some(answer)
    }

    /// Reads one page of the blocks from `next_height` to `until`: `all` of them, or those with
    /// records. Their paths lead to the root over the first `size` blocks. `None` if we lack some
    /// data.
    fn read_page(
        &self,
        mut next_height: Height,
        until: Height,
        size: u64,
        all: bool,
    ) -> Option<PastAnswer> {
        let db = self.db;
        let mut reader = BlockReader::default();
        let mut blocks: Vec<OldBlock> = Vec::new();
        let mut bytes = 0;
        for _ in 0..OLD_BLOCKS_PER_ANSWER_MAX {
            let from = if all { next_height } else { self.index.at_or_above(db, next_height) };
            let Some(point) = pruned::block_from(db, from).filter(|point| point.height <= until)
            else {
                next_height = until.next();
                break;
            };

            let mut block = reader.read(db, &point)?;
            let is_wanted = all || has_records(&block.messages);
            if is_wanted && !all {
                reader.attach_seal_and_registry(db, self.network, &mut block)?;
                block.path = Some(history::inclusion(db, point.height, size)?.path);
            }

            bytes += codec::encoded_len(&block);
            if is_wanted {
                blocks.push(block);
            }
            next_height = point.height.next();
            if bytes >= PAGE_BYTES || (!all && blocks.len() == MERKLE_PATHS_PER_PAGE_MAX) {
                break;
            }
        }

        // In a page of all blocks each one is proven by the next, so only the last needs a path.
        if all && let Some(last) = blocks.last_mut() {
            last.path = Some(history::inclusion(db, last.header.header.height, size)?.path);
        }
        Some(PastAnswer::Blocks { blocks, next: next_height })
    }
}
