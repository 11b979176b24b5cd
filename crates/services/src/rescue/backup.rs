//! Makes a backup of a node that cannot start, and takes a damaged file from one.

use std::io;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::input::secret;
use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::network::Network;
use hypernode_node::disk::backup_file::{Backup, BackupError};
use hypernode_node::disk::file_io::default_unless_shortage;
use hypernode_node::disk::payout_file;
use hypernode_node::disk::recovery_state::RecoveryState;
use hypernode_node::disk::restore_file::PendingRestore;
use hypernode_node::disk::settings::SettingsFile;
use hypernode_node::host::clock::SystemClock;
use hypernode_node::http::api::ApiError;
use hypernode_rewards::book::PayoutBook;

use super::board::{Board, shortage};
use super::trouble::DamagedPart;
use crate::change::repair;
use crate::setup::restore::{BackupSummary, refuse};

/// A backup of what is known without the chain. It lacks the chain's monitors, and a cold key. It
/// needs no write, and no file but one with the key and one with the network.
pub(super) fn gather(board: &Board<'_>) -> Result<Backup, CommandError> {
    let key = board.own_key()?;
    let network = board.own_network()?;
    let data_dir = board.layers().data_dir();
    let recovery_state = if_readable(RecoveryState::read(&data_dir, &network))?;
    let pending = if_readable(PendingRestore::read(&data_dir))?;
    let configured = board.layers().valid_settings(network.clone())?;
    let saved = if_readable(SettingsFile::in_dir(&data_dir).read())?;

    Ok(Backup {
        made_at: SystemClock::start().now().wall,
        network: recovery_state.network_in_force(network).to_toml(),
        peers: [configured.peers.clone(), recovery_state.hosts].concat(),
        port: configured.listen.port,
        key: key.to_pem(),
        settings: saved.for_backup(&configured),
        payouts: if_readable(payout_file::read(&data_dir))?.map(PayoutBook::into_backup),
        // A board that is still being restored passes on what its own backup has brought.
        seal: pending.wait.map_or(SealIndex::GENESIS, |wait| wait.seal),
        monitors: pending.monitors,
        name: None,
        others: Vec::new(),
        cold_key: None,
        registered_reward: None,
    })
}

/// A failing card must still give a backup, so a part that it has lost is left out. A shortage is a
/// failure, since the part is still there.
pub(super) fn if_readable<T: Default>(part: io::Result<T>) -> Result<T, CommandError> {
    default_unless_shortage(part).map_err(|_| shortage())
}

/// Says whose backup this is. Fails unless it matches the parts of the node that are intact.
pub(super) fn check_origin(
    board: &Board<'_>,
    part: DamagedPart,
    backup: &Backup,
) -> Result<BackupSummary, ApiError> {
    let key = secret::parse(&backup.key, "the backup")?.public();
    let network = Network::parse(&backup.network).map_err(|_| refuse(BackupError::Newer))?;
    let summary = BackupSummary::new(backup, &network);
    let network_id = network.id();

    let facts = board.facts();
    let fits_other_file = match part {
        DamagedPart::Key => board.own_network().is_ok_and(|own| own.id() == network_id),
        _ => facts.key_origin().is_none() || board.own_key()?.public() == key,
    };
    let fits_key = facts.own_key().is_none_or(|own| own == key);
    if fits_other_file && fits_key && facts.sign_state.allows(network_id) {
        return Ok(summary);
    }
    let message = format!("this is the backup of {summary}: another board, or an earlier network");
    Err(ApiError::unprocessable("other_backup", message, "choose another file"))
}

/// Plans to replace the key or the network file.
pub(super) fn restore(
    board: &Board<'_>,
    part: DamagedPart,
    backup: &Backup,
) -> Result<(), CommandError> {
    match part {
        DamagedPart::Key => {
            repair::plan_key(board.layers(), &secret::parse(&backup.key, "the backup")?)
        }
        _ => repair::plan_network_file(board.layers(), &backup.network),
    }
}
