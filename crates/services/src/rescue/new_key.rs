//! Replaces a node that cannot go on by one with a new key, which cannot sign anything twice.

use std::time::Duration;

use hypernode_base::failure::Failure;
use hypernode_base::input::config::Layers;
use hypernode_base::input::host_name;
use hypernode_core::types::name::Name;
use hypernode_core::types::network::Source;
use hypernode_node::disk::way_back::WayBack;
use hypernode_node::http::api::ApiError;
use hypernode_node::http::api::change_state::ChangeFiles;
use hypernode_node::settings::Settings;
use serde_json::{Value, json};
use smol::Timer;

use super::backup::if_readable;
use super::board::Board;
use super::trouble::Way;
use crate::change::prepare::Preparer;

/// How often we look whether the command that makes the node has ended.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Prepares the new node, which the next start installs.
pub(super) async fn plan(board: &Board<'_>, way: Way) -> Result<(), ApiError> {
    let settings = board.layers().settings()?;
    let mut preparer = Preparer::new(Layers::read(Some(board.config))?, &settings);
    preparer.save_wish(&wish(&settings, way)?)?;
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

/// Anybody may join a coin's network. Friends would have to invite the new key, so there it begins a
/// network of its own, whose page takes an invitation.
fn wish(settings: &Settings, way: Way) -> Result<Value, Failure> {
    let network = &*settings.network;
    if network.source == Source::Ledger {
        let way_back = if_readable(WayBack::read(&settings.data_dir, network))?;
        let peer = settings.peers.iter().chain(&way_back.hosts).next().map(ToString::to_string);
        return Ok(
            json!({ "join": way_back.network_in_force(network.clone()).to_toml(), "peer": peer }),
        );
    }

    // Only a board that was alone is known to be the founder.
    let name = match way {
        Way::NewNetwork => network.founders.first().and_then(|founder| founder.name),
        _ => host_name::from_hostname("").ok().or_else(|| Name::parse("board").ok()),
    };
    Ok(json!({ "network": network.name, "name": name }))
}
