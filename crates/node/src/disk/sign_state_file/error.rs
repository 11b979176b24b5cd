//! Why the sign-state file cannot be used, and what its owner can do.

use std::io;
use std::path::{Path, PathBuf};

use hypernode_core::types::hash::Hash;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::sign::SignError;

use crate::disk::directory::LockError;
use crate::disk::file_permissions;

/// Why the file cannot be used, or a record was not written to it.
#[derive(Debug, thiserror::Error)]
pub enum SignStateError {
    /// The record conflicts with an earlier one, or the state is not proven. Nothing was written,
    /// and the file can still be used.
    #[error("{0}")]
    Refused(Box<SignError>),
    /// There is no file.
    #[error("there is no {}", path.display())]
    Missing { path: PathBuf },
    /// Another process uses the file. `by` is its process id, if known.
    #[error("{} is {}", path.display(), LockError::Held { by: *by })]
    Locked { path: PathBuf, by: Option<u32> },
    /// The file belongs to another key, `found`.
    #[error("{} belongs to another key, {found}", path.display())]
    OtherKey { path: PathBuf, found: PublicKey },
    /// The file belongs to another network, with the id `found`.
    #[error("{} belongs to another network, {found}", path.display())]
    OtherNetwork { path: PathBuf, found: Hash },
    /// A later version of this software has written the file.
    #[error("{} has the newer format {found}", path.display())]
    NewerFormat { path: PathBuf, found: u32 },
    /// The file is damaged, so it is unknown what was signed.
    #[error("{} is damaged: {what}", path.display())]
    Damaged { path: PathBuf, what: &'static str },
    /// The operating system reported an error.
    // `r#` keeps the field out of `Error::source`, so that the cause is not printed twice.
    #[error("cannot {doing} {}: {source}", path.display())]
    Io { path: PathBuf, doing: &'static str, r#source: io::Error },
}

impl SignStateError {
    pub(super) fn damaged(path: &Path, what: &'static str) -> SignStateError {
        SignStateError::Damaged { path: path.to_path_buf(), what }
    }

    pub(super) fn io(path: &Path, doing: &'static str) -> impl Fn(io::Error) -> SignStateError {
        move |source| SignStateError::Io { path: path.to_path_buf(), doing, source }
    }

    /// Advice on how to fix this error, without a full stop.
    pub fn action(&self) -> &'static str {
        match self {
            SignStateError::Refused(error) => match **error {
                SignError::Conflict { .. } | SignError::Unknown { .. } => {
                    "nothing: one signature per place is the rule"
                }
                SignError::Unproven { .. } => "see `hypernode sign-state show`",
            },
            SignStateError::Missing { .. } => {
                "bring it from where the key was used with `hypernode sign-state import`, or let the node listen \
                 first with `hypernode sign-state wait`"
            }
            SignStateError::Locked { .. } => "stop the node that uses it first",
            SignStateError::OtherKey { .. } => {
                "give each key its own directory for its sign state; if you have not changed the key, its file is \
                 damaged: repair it on the page of `hypernode run --rescue`"
            }
            SignStateError::OtherNetwork { .. } => {
                "give each network its own directory for its sign state"
            }
            SignStateError::NewerFormat { .. } => "run the version that wrote it, or a later one",
            SignStateError::Damaged { .. } => {
                "replace the disk if it is failing; then `hypernode sign-state wait` puts the file aside and lets \
                 the node listen before it signs"
            }
            SignStateError::Io { source, .. } if source.kind() == io::ErrorKind::StorageFull => {
                "free some space"
            }
            SignStateError::Io { source, .. } => file_permissions::action(source, "check the disk"),
        }
    }
}
