//! What a member that is short of disk space tells the others (`docs/protocol/20-programs.md`).

use serde::{Deserialize, Serialize};

use crate::types::key::PublicKey;

/// The members whose new records a node refuses.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum RefusedAuthors {
    #[default]
    Nobody,
    Member(PublicKey),
    Everybody,
}

impl RefusedAuthors {
    /// Whether the records of this writer are refused.
    pub(crate) fn applies_to_writer(self, writer: &PublicKey) -> bool {
        self == RefusedAuthors::Everybody || self == RefusedAuthors::Member(*writer)
    }
}
