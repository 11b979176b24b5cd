//! Replaces a node that cannot go on by one with a new key, which cannot sign anything twice.

use std::time::Duration;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::input::config::Layers;
use hypernode_cli_support::input::host_name;
use hypernode_core::types::name::Name;
use hypernode_core::types::network::Source;
use hypernode_node::disk::recovery_state::RecoveryState;
use hypernode_node::http::api::ApiError;
use hypernode_node::http::api::change_state::ChangeFiles;
use hypernode_node::settings::Settings;
use serde_json::{Value, json};
use smol::Timer;

use super::backup::if_readable;
use super::board::Board;
use super::trouble::RepairAction;
use crate::change::prepare::Preparer;

/// How often we look whether the command that makes the node has ended.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Prepares the new node, which the next start installs.
pub(super) async fn plan(board: &Board<'_>, way: RepairAction) -> Result<(), ApiError> {
    let settings = board.layers().settings()?;
    let mut preparer = Preparer::new(Layers::read(Some(board.config))?, &settings);
    preparer.save_request(&setup_request(&settings, way)?)?;
    let progress = loop {
        match preparer.make_node()? {
            Some(progress) => break progress,
            None => Timer::after(POLL_INTERVAL).await,
        };
    };

    let planned = match progress.message {
        Some(why) => Err(ApiError::conflict("not_made", &why, "try again")),
        None => preparer.plan_start_over(),
    };
    if planned.is_err() {
        // Otherwise a later start would finish a change that the owner has seen fail.
        preparer.cancel()?;
    }
    planned
}

/// The set-up request for the new node. On a coin's network it joins again, since anybody may.
/// Friends would have to invite the new key, so among friends it begins a network of its own, whose
/// page takes an invitation.
fn setup_request(settings: &Settings, way: RepairAction) -> Result<Value, CommandError> {
    let network = &*settings.network;
    if network.source == Source::Ledger {
        let recovery_state = if_readable(RecoveryState::read(&settings.data_dir, network))?;
        let peer =
            settings.peers.iter().chain(&recovery_state.hosts).next().map(ToString::to_string);
        let network_file = recovery_state.network_in_force(network.clone()).to_toml();
        return Ok(json!({ "join": network_file, "peer": peer }));
    }

    // Only a board that was alone is known to be the founder.
    let name = match way {
        RepairAction::NewNetwork => network.founders.first().and_then(|founder| founder.name),
        _ => host_name::from_hostname("").ok().or_else(|| Name::parse("board").ok()),
    };
    Ok(json!({ "network": network.name, "name": name }))
}
