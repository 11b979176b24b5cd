//! What the reader of the PoW ledger tells the core: new blocks, blocks that are gone, or why the
//! ledger cannot be read. Each such fault comes with what the operator can do.

use serde::{Deserialize, Serialize};

use crate::types::hash::Hash;
use crate::types::pow::PowBlock;

/// What the reader has found since it last looked at the ledger.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LedgerNews {
    /// The blocks that come after the block with the id `after`, or from the start of the ledger.
    /// `end` is true when there are no more at present.
    Blocks { after: Option<Hash>, blocks: Vec<PowBlock>, end: bool },
    /// The newest block that the core has taken in is not in the ledger any more, or another one is
    /// in its place.
    Gone { id: Hash },
    /// The reader has to start at the first block again, and the core with it.
    Anew,
    /// The ledger cannot be read.
    Fault(LedgerError),
}

/// Why a ledger cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(tag = "code", content = "detail", rename_all = "snake_case")]
pub enum LedgerError {
    /// There is no file, or it may not be opened.
    #[error("it cannot be opened: {0}")]
    Missing(String),
    /// The file is a database, but not that of a ledger. The text says what it lacks.
    #[error("{}", describe_foreign(.0))]
    Foreign(String),
    /// Another process has locked the database.
    #[error("it is locked")]
    Locked,
    /// The file is not a database, or it is broken.
    #[error("it is damaged: {0}")]
    Damaged(String),
    /// The rows are not in the order of their heights, and there is no index by which they could be
    /// read in order.
    #[error("its rows are out of order, and no index on their heights helps")]
    Disordered,
}

/// The error text for a PoW ledger whose old rows were replaced by sums.
const COMPRESSED: &str = "it is compressed: sums from `Hyperblock` stand in for its old rows, so registrations are missing";

impl LedgerError {
    /// The fault of a ledger whose old rows were replaced by sums.
    pub fn compressed() -> LedgerError {
        LedgerError::Foreign(COMPRESSED.to_owned())
    }

    /// Stable name of the fault, for programs.
    pub fn code(&self) -> &'static str {
        match self {
            LedgerError::Missing(_) => "missing",
            LedgerError::Foreign(_) => "foreign",
            LedgerError::Locked => "locked",
            LedgerError::Damaged(_) => "damaged",
            LedgerError::Disordered => "disordered",
        }
    }

    /// Advice for the operator on how to fix this fault.
    pub fn action(&self) -> &'static str {
        match self {
            LedgerError::Missing(_) => "name the ledger of the PoW node, and let this user read it",
            LedgerError::Foreign(why) if why == COMPRESSED => {
                "use the full ledger: set full_ledger=True in Bismuth's config.txt, let it fetch \
                 the ledger again, and name ledger.db, not hyper.db"
            }
            LedgerError::Foreign(_) => "name the ledger of the PoW node, not another database",
            LedgerError::Locked => "the PoW node is writing: it is tried again",
            LedgerError::Damaged(_) => "let the PoW node fetch its ledger again",
            LedgerError::Disordered => {
                "let it be sorted: CREATE INDEX heights ON transactions (block_height)"
            }
        }
    }
}

/// A compressed ledger is a PoW ledger, so its text stands alone.
fn describe_foreign(why: &str) -> String {
    if why == COMPRESSED { why.to_owned() } else { format!("it is no PoW ledger: {why}") }
}
