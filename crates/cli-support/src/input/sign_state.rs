//! Creates the sign state of a new key, and reports errors of the sign state file.

use std::path::Path;

use hypernode_core::types::key::PublicKey;
use hypernode_core::types::network::Network;
use hypernode_core::types::sign::{ProtectionState, SignRecord, SignState, UnprovenReason};
use hypernode_node::disk::sign_state_file::{SignStateError, SignStateFile};
use hypernode_node::driver::RunError;
use hypernode_node::settings::Settings;

use crate::error::CommandError;
use crate::text::output::print_stderr;

/// Creates the sign state for a new key. The key has never signed, so the node need not listen
/// before it signs.
pub fn begin(dir: &Path, network: &Network, key: PublicKey) -> Result<(), CommandError> {
    SignStateFile::begin(dir, network.id(), key).map(|_| ()).map_err(sign_state_failure)
}

/// Creates the sign state for a key that has signed on a card which is lost.
pub fn mark_missing(dir: &Path, network: &Network, key: PublicKey) -> Result<(), CommandError> {
    let protection = ProtectionState::Unproven(UnprovenReason::Missing);
    let correction = SignRecord::Correction(SignState { protection, ..SignState::default() });
    let file = SignStateFile::open(dir, network.id(), key);
    file.and_then(|mut file| file.record(correction)).map_err(sign_state_failure)
}

/// Makes the node listen before it signs again. A damaged sign state is put aside.
pub fn mark_waiting(config: &Settings, key: PublicKey) -> Result<SignStateFile, CommandError> {
    mark(config, key, ProtectionState::Waiting)
}

/// Like [`mark_waiting`], with any state of protection.
pub fn mark(
    config: &Settings,
    key: PublicKey,
    protection: ProtectionState,
) -> Result<SignStateFile, CommandError> {
    let dir = &config.sign_dir;
    let id = config.network.id();
    let opened = match SignStateFile::open(dir, id, key) {
        Err(SignStateError::Damaged { .. }) => {
            let aside = SignStateFile::put_aside(dir).map_err(sign_state_failure)?;
            print_stderr(format_args!("the damaged file is now {}", aside.display()));
            SignStateFile::open(dir, id, key)
        }
        opened => opened,
    };
    let mut guard = opened.map_err(sign_state_failure)?;
    let state = SignState { protection, ..guard.state().waiting() };
    guard.record(SignRecord::Correction(state)).map_err(sign_state_failure)?;
    Ok(guard)
}

pub fn sign_state_failure(error: SignStateError) -> CommandError {
    CommandError::from_run_error("the sign state cannot be used", &RunError::SignStateFile(error))
}
