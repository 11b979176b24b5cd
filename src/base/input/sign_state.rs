//! Creates the sign state of a new key, and reports errors of the sign state file.

use std::path::Path;

use hypernode_core::types::key::PublicKey;
use hypernode_core::types::network::Network;

use crate::base::failure::Failure;
use crate::shell::disk::sign_state_file::{SignStateError, SignStateFile};
use crate::shell::driver::RunError;

/// Creates the sign state for a new key. The key has never signed, so the node need not listen
/// before it signs.
pub fn begin(dir: &Path, network: &Network, key: PublicKey) -> Result<(), Failure> {
    SignStateFile::begin(dir, network.id(), key).map(|_| ()).map_err(sign_state_failure)
}

pub(crate) fn sign_state_failure(error: SignStateError) -> Failure {
    Failure::from_run_error("the sign state cannot be used", &RunError::SignStateFile(error))
}
