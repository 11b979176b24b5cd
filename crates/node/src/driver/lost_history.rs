//! Keeps a node that has lost both its sign state and its chain from signing twice.
//!
//! Either of the two shows what the key has signed. Without both, a founder is the only member that
//! it knows of: it would listen, hear nothing, and sign seal 1 again. The two can be lost in either
//! order, with a repair in between, so this is decided at each start and not by the repairs.

use std::path::Path;

use hypernode_core::contract::event::RestoredKey;
use hypernode_core::contract::tables;
use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::sign::{ProtectionState, SignState, UnprovenReason};

use super::error::RunError;
use crate::disk::file_io::default_unless_shortage;
use crate::disk::lmdb::Store;
use crate::disk::recovery_state::RecoveryState;
use crate::disk::restore_file::PendingRestore;
use crate::disk::sign_state_mirror;
use crate::engine::Engine;

/// Whether the database may not know today's members: it is new, half fetched, or an old copy. Only
/// the key's last vote can show that it is none of these.
pub(super) fn may_lack_members(store: &Store, signed: &SignState) -> bool {
    let Ok(Some(seal)) = tables::last_seal(&store.reader()) else { return true };
    let Some(vote) = signed.vote else { return true };
    signed.protection != ProtectionState::Proven || vote.index > seal.checkpoint().index + 1
}

/// Mirrors the sign state into a database that has no mirror yet. This cannot wait for the next
/// signature, since the sign state may be lost while only a part of the chain is fetched.
pub(super) fn mirror_into_new_database(
    store: &mut Store,
    key: PublicKey,
    signed: &SignState,
) -> Result<(), RunError> {
    if signed.vote.is_some() && store.mirrored_sign_state().map_err(RunError::Store)?.is_none() {
        store.mirror_sign_state(sign_state_mirror::encode(key, signed));
    }
    Ok(())
}

/// Whether the key may have voted, although neither its sign state nor a chain shows how.
pub fn is_all_lost(protection: ProtectionState, has_record: bool, has_had_chain: bool) -> bool {
    let may_have_voted = match protection {
        ProtectionState::Waiting => true,
        ProtectionState::New | ProtectionState::Unproven(UnprovenReason::Missing) => has_had_chain,
        ProtectionState::Proven | ProtectionState::Unproven(_) => false,
    };
    may_have_voted && !has_record
}

/// Makes the key wait like one from a backup file, if nothing shows how it has voted. The wait is
/// saved, so that it outlasts a restart with half a chain.
pub(super) fn wait_if_all_is_lost(
    data_dir: &Path,
    signed: &SignState,
    recovery_state: &RecoveryState,
    engine: &Engine,
) -> Result<(), RunError> {
    // The node has not adopted the seals of an unfinished round again yet, so ask its database.
    let has_chain = matches!(engine.read(tables::last_seal), Ok(Ok(Some(_))));
    let before =
        default_unless_shortage(PendingRestore::read(data_dir)).map_err(RunError::System)?;
    let mut pending = before.clone();

    let has_record = signed.vote.is_some() || has_chain;
    if is_all_lost(signed.protection, has_record, recovery_state.has_had_chain()) {
        log::warn!(
            "sign state and chain are both lost: nothing is signed until other members answer"
        );
        pending.wait.get_or_insert(RestoredKey::new(SealIndex::GENESIS, None));
    }

    // The operator's `sign-state wait` ends the saved wait only if the chain is still there.
    pending.has_kept_chain &= has_chain;
    if pending.has_kept_chain && signed.protection == ProtectionState::Waiting {
        pending.wait = None;
        pending.has_kept_chain = false;
    }

    if pending == before { Ok(()) } else { pending.write(data_dir).map_err(RunError::System) }
}
