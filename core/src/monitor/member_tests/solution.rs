//! The five kinds of tests: which block a tester asks about, and what the right answer is (`docs/protocol.md` §17).
//!
//! A *ping* asks for nothing, and *bandwidth* for a long answer. *Tip* is about a new block, a *chain sample* about any sealed block with its
//! messages, and a *ledger sample* about a block of the PoW ledger.
//!
//! Both sides compute the answer with the same function, each from its own data. The tester compares the two.

use crate::blocks::chain::Chain;
use crate::contract::pruned::Floor;
use crate::contract::tables::{self, Reader, Table};
use crate::membership::ledger::LedgerFollower;
use crate::types::address::Address;
use crate::types::clock::{Height, Round};
use crate::types::hash::hash;
use crate::types::member_test::{BANDWIDTH_BYTES, Question};
use crate::types::network::TestKind;
use crate::types::point::Point;
use crate::types::rng::Rng;

/// A ledger sample is one of so many blocks up to the cut-off height of the round. Every node with a ledger remembers these.
const LEDGER_SAMPLE_BLOCKS: u64 = 1_000;

/// The data of this node that tests are about.
#[derive(Clone, Copy)]
pub struct LocalData<'a> {
    pub chain: &'a Chain,
    pub ledger: &'a LedgerFollower,
}

impl LocalData<'_> {
    /// Chooses the height for a question. `floor` is the height from which both sides have all blocks. Nothing if there is no
    /// block to ask about.
    pub fn choose_height(
        &self,
        kind: TestKind,
        round: Round,
        floor: Height,
        rng: &mut Rng,
    ) -> Option<u64> {
        match kind {
            TestKind::Ping | TestKind::Bandwidth => Some(0),
            // The newest block may still be on its way to the other member.
            TestKind::Tip => {
                self.chain.tip().point.height.0.checked_sub(1).filter(|it| *it >= floor.0)
            }
            TestKind::ChainSample => {
                let sealed = self.sealed_height();
                // The lowest blocks of a node that prunes may be gone when the question arrives.
                let lowest =
                    if floor > Height(1) { floor.0.midpoint(sealed.max(floor.0)) } else { 1 };
                (sealed >= lowest).then(|| lowest + rng.below(sealed + 1 - lowest))
            }
            TestKind::LedgerSample => {
                let cutoff = self.ledger.height_of(round).filter(|height| *height > 0)?;
                Some(cutoff - rng.below(cutoff.min(LEDGER_SAMPLE_BLOCKS)))
            }
        }
    }

    /// The right answer according to our data. Nothing if we do not have the block. The address of the tested member goes into it, or that
    /// member could put the same question to somebody else and pass the answer on.
    pub fn solve(
        &self,
        kind: TestKind,
        question: &Question,
        tested: &Address,
        db: &dyn Reader,
    ) -> Option<Vec<u8>> {
        let digest = |data: &[u8]| {
            hash("answer", &[&question.nonce.to_be_bytes(), &tested.0, data]).0.to_vec()
        };
        let height = Height(question.height);
        Some(match kind {
            TestKind::Ping => digest(&[]),
            TestKind::Bandwidth => digest(&[]).into_iter().cycle().take(BANDWIDTH_BYTES).collect(),
            TestKind::Tip => digest(&tables::main_hash(db, height)?.0.0),
            TestKind::ChainSample => {
                let point = Point { height, hash: tables::main_hash(db, height)? };
                let body = db.get(Table::Bodies, &tables::point_key(&point))?;
                digest(&[&point.hash.0.0, &body[..]].concat())
            }
            TestKind::LedgerSample => digest(&self.ledger.block_id(question.height)?.0),
        })
    }

    /// Whether it is our own fault that we cannot answer. We do not admit more than this, because a hostile tester can ask for a block
    /// that does not exist.
    pub fn is_own_fault(&self, kind: TestKind, question: &Question, db: &dyn Reader) -> bool {
        match kind {
            TestKind::ChainSample => {
                (Floor::of(db).height.0.max(1)..=self.sealed_height()).contains(&question.height)
            }
            TestKind::LedgerSample => self.ledger.height_of(question.round).is_none(),
            TestKind::Ping | TestKind::Tip | TestKind::Bandwidth => false,
        }
    }

    fn sealed_height(&self) -> u64 {
        self.chain.sealed().checkpoint.height.0
    }
}
