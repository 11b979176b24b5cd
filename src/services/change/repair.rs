//! Repairs one damaged part of a node that does not run. The damaged files are kept.
//!
//! The package's node cannot write its key, network file or configuration, so those repairs leave
//! a plan for the next start.

use std::path::Path;

use hypernode_core::types::key::SecretKey;

use super::last_good::LastGood;
use super::{
    KEY_FILE, NETWORK_FILE, NextFolder, Plan, keep, move_if_found, old_folder, write_private,
};
use crate::base::exit::Exit;
use crate::base::failure::Failure;
use crate::base::input::config::Layers;
use crate::base::input::file;
use crate::shell::disk::directory::Lock;

/// Moves the database away, so that the node fetches the chain again. The sign state stays.
pub(crate) fn set_chain_aside(layers: &Layers) -> Result<(), Failure> {
    let chain = layers.data_dir().join("chain");
    let _lock = Lock::acquire(&chain.join("lock")).map_err(|error| {
        Failure::new(Exit::Later, "in_use", "the database cannot be moved").with_cause(&error)
    })?;
    let old = old_folder(&layers.data_dir(), keep(layers, &[])?);
    move_if_found(&chain, &old.join("chain")).map_err(|error| file::write_failure(&old, &error))
}

pub(crate) fn plan_key(layers: &Layers, key: &SecretKey) -> Result<(), Failure> {
    let next = begin(layers, &[(&layers.key(), KEY_FILE)])?;
    write_private(&next.join(KEY_FILE), key.to_pem().as_bytes())?;
    next.write_plan(Plan::ReplaceKey)
}

pub(crate) fn plan_network_file(layers: &Layers, text: &str) -> Result<(), Failure> {
    let next = begin(layers, &[(&layers.network_file().unwrap_or_default(), NETWORK_FILE)])?;
    write_private(&next.join(NETWORK_FILE), text.as_bytes())?;
    next.write_plan(Plan::ReplaceNetworkFile)
}

pub(crate) fn plan_configuration(layers: &Layers, config: &Path) -> Result<(), Failure> {
    let damaged = LastGood::read(config).damaged_files(config);
    let named =
        damaged.iter().filter_map(|(it, _)| Some((it.as_path(), it.file_name()?.to_str()?)));
    begin(layers, &Vec::from_iter(named))?.write_plan(Plan::RestoreConfiguration)
}

/// Keeps the damaged files, and drops any other change, which the plan would install in part.
fn begin(layers: &Layers, damaged: &[(&Path, &str)]) -> Result<NextFolder, Failure> {
    keep(layers, damaged)?;
    let next = NextFolder::in_dir(&layers.sign_state_dir());
    next.clear().map(|()| next)
}
