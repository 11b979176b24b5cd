//! What an export is made of (`docs/protocol/13-storage.md`). Items are values of the protocol, not
//! rows, so they are the same on every machine, and those of different nodes fit together.

use serde::{Deserialize, Serialize};

use crate::contract::tables::{RowKind, Table};
use crate::rules::figures::Figures;
use crate::rules::proof::{SignedSeal, Trusted};
use crate::rules::sealed::{Anchor, STATE_BYTES_MAX};
use crate::types::block::Block;
use crate::types::checkpoint::{Checkpoint, Registered, Voter};
use crate::types::clock::{Height, Round, SealIndex};
use crate::types::hash::Hash;
use crate::types::key::PublicKey;
use crate::types::message::past::{Base, OldBlock};
use crate::types::network::Network;
use crate::types::seal::{Quorum, Seal};

/// The longest item, in bytes: a state.
pub const ITEM_BYTES_MAX: usize = STATE_BYTES_MAX + 16;

/// The tables that hold what only this node knows.
pub(super) const NODE_LOCAL_TABLES: [Table; 10] = [
    Table::Pool,
    Table::Duties,
    Table::Evidence,
    Table::Halt,
    Table::Ballot,
    Table::Endpoints,
    Table::JoinRequests,
    Table::Outbox,
    Table::Watched,
    Table::OwnRecords,
];

/// One piece of an export. The *history* comes first, ascending; then the *head*.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Item(pub(super) ExportPiece);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(clippy::large_enum_variant, reason = "one at a time")]
pub(super) enum ExportPiece {
    /// A node of the tree over all blocks, where blocks are missing: its last block, its level, and
    /// its root.
    Node(Height, u8, Hash),
    Block(OldBlock),
    /// The next seal, or the seal of the preceding link with its registry and voters.
    Seal(Seal),
    Link(SignedSeal),
    /// The figures at the seal of a round. With the registry there, if the seal is pruned.
    Reading(Round, Figures, Option<Vec<Registered>>),
    /// The base of the history's last seal. It opens the head, and its states follow.
    Base(Base),
    State(Vec<u8>),
    /// A certified seal that the exporting node had not adopted yet.
    Certified(Seal),
    Unsealed(Block),
    Prepared(Quorum),
    /// A private row: the position of its table in [`NODE_LOCAL_TABLES`], its key, and its value.
    Private(u8, Vec<u8>, Vec<u8>),
}

impl Item {
    /// Whether this is a row that holds the contact of an owner. A reader has those of all holders.
    pub fn has_contact(&self) -> bool {
        let ExportPiece::Private(position, key, _) = &self.0 else { return false };
        NODE_LOCAL_TABLES.get(usize::from(*position)) == Some(&Table::Watched)
            && key.len() == size_of::<PublicKey>()
    }

    /// Whether the item holds data of the exporting node alone, which is not part of the chain.
    pub fn is_private(&self) -> bool {
        matches!(self.0, ExportPiece::Private(..))
    }
}

/// The last seal of a history, and what it takes to verify the next one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    pub checkpoint: Checkpoint,
    pub(super) signers: Vec<Voter>,
    /// The voters on the next seal. `None` after a link.
    pub(super) voters: Option<Vec<Voter>>,
}

impl Position {
    /// The position before the first seal.
    pub fn genesis(network: &Network) -> Position {
        let Anchor { checkpoint, state, .. } = Anchor::genesis(network);
        Position { checkpoint, signers: state.voters.to_vec(), voters: Some(state.voters.to_vec()) }
    }

    /// The seal against which to verify the link at `index`: this one, or a listed one in between.
    pub(super) fn trusted_seal_for(&self, index: SealIndex, network: &Network) -> Trusted {
        let mut listed = network
            .checkpoints
            .iter()
            .rev()
            .filter(|listed| (self.checkpoint.index..index).contains(&listed.checkpoint.index));
        let brought = listed.find_map(|listed| Some((listed.checkpoint, listed.voters.as_ref()?)));
        let (checkpoint, voters) = brought.unwrap_or((self.checkpoint, &self.signers));
        Trusted::from_checkpoint(checkpoint, voters)
    }

    pub(super) fn advance_to_link(&mut self, link: &SignedSeal) {
        *self = Position {
            checkpoint: link.certificate.checkpoint,
            signers: link.voters.clone(),
            voters: None,
        };
    }

    /// Advances to the next seal, or learns the voters after the last link.
    pub(super) fn advance_to_seal(&mut self, seal: &Seal) {
        if let Some(voters) = &self.voters {
            self.signers.clone_from(voters);
        }
        if seal.voters.is_some() {
            self.voters.clone_from(&seal.voters);
        }
        self.checkpoint = seal.certificate.checkpoint;
    }
}

/// Whether a row of one of the [`NODE_LOCAL_TABLES`] tables is private. The others follow from the
/// blocks.
pub(super) fn is_private(table: Table, key: &[u8]) -> bool {
    table != Table::OwnRecords || RowKind::Invitation.strip_prefix(key).is_some()
}
