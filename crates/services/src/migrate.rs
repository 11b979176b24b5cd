//! Carries a node over from the early version with database format 1.
//!
//! The rules of its chain are gone, so the chain cannot go on. It is written out, and the founders
//! begin a new network with the same keys. Nothing is deleted or written over: each old file gets a
//! name that ends in `.format-N`.
//!
//! Database, configuration, network file and sign state are each converted only if they are old.
//! So founders may share a network file, and a run that was cut off is finished by the next one.
//! The sign state comes last: as long as it is old, all other commands advise `db migrate`.
//!
//! Only this module knows the old formats.
//!
//! May import: no other service.

use std::path::PathBuf;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::config::Layers;
use hypernode_cli_support::input::config::error::Source;
use hypernode_cli_support::input::{file, secret};
use hypernode_core::types::hash::Hash;
use hypernode_core::types::network::Network;
use hypernode_node::disk::sign_state_file::SignStateFile;
use hypernode_node::settings::SettingKey;
use hypernode_units::number::format_count;
use serde::Serialize;

use chain::{Export, OldDatabase};
use network::OldNetwork;
use sign_state::OldSignState;

pub mod chain;
mod files;
pub mod network;
mod sign_state;

#[derive(Serialize)]
pub struct Migration {
    /// False if nothing was old.
    pub migrated: bool,
    pub network: String,
    pub network_id: Hash,
    pub chain: Option<Export>,
    /// Where the old files are now.
    pub kept: Vec<PathBuf>,
    pub warnings: Vec<String>,
}

pub fn migrate(layers: &Layers) -> Result<Migration, CommandError> {
    // Whatever can be refused is refused before the first file changes.
    let old_network = match layers.network_file() {
        Some(path) => OldNetwork::read(&path)?,
        None => None,
    };
    let network: Network = match &old_network {
        Some(old) => old.successor.clone(),
        None => layers.network()?,
    };

    let key = secret::read(&layers.key()).map_err(|failure| match failure.exit() {
        Exit::Missing => failure.action("restore it from your backup: a new key is no founder's"),
        _ => failure,
    })?;
    let key = key.public();

    let old_sign_state = OldSignState::lock(&layers.sign_state_dir(), key)?;
    let is_old = old_network.is_some() || old_sign_state.is_some();
    let old_database = OldDatabase::lock(&layers.data_dir(), is_old)?;

    let mut report = Migration {
        migrated: is_old || old_database.is_some(),
        network: network.name.clone(),
        network_id: network.id(),
        chain: None,
        kept: Vec::new(),
        warnings: Vec::new(),
    };

    if let Some(database) = old_database {
        let export = database.export()?;
        if export.damaged > 0 {
            let places = format_count(export.damaged as u64, "place");
            let file = export.file.display();
            report
                .warnings
                .push(format!("the old database is damaged in {places}; {file} lists them"));
        }
        report.chain = Some(export);
        report.kept.push(database.put_aside()?);
    } else if is_old && !chain::was_put_aside(&layers.data_dir()) {
        let dir = layers.data_dir();
        report
            .warnings
            .push(format!("no old chain is written out: there is none in {}", dir.display()));
    }

    if report.migrated {
        report.kept.extend(detach_from_devnet(layers)?);
    }
    if let Some(old) = old_network {
        report.kept.push(old.replace()?);
        report.warnings.extend(old.warnings);
    }

    if let Some(old) = old_sign_state {
        report.kept.push(old.replace(network.id())?);
        report.warnings.extend(old.warning());
    } else if report.migrated && SignStateFile::look(&layers.sign_state_dir()).is_err() {
        let why =
            "the sign state is missing or damaged: run `hypernode sign-state wait` before the node";
        report.warnings.push(why.to_owned());
    }

    Ok(report)
}

/// Removes `lives_with` from a devnet node's configuration, so that it can run without the devnet.
/// Returns the path of the backup.
fn detach_from_devnet(layers: &Layers) -> Result<Option<PathBuf>, CommandError> {
    let source = layers.raw.get(SettingKey::LivesWith).map(|setting| &setting.source);
    let Some(Source::Line(path, number)) = source else { return Ok(None) };
    let text = file::read(path, u64::from(u32::MAX), "configuration")?;
    let lines = (1..).zip(text.split_inclusive('\n'));
    let text: String = lines.filter(|(at, _)| at != number).map(|(_, line)| line).collect();
    files::replace_text(path, "format-1", &text).map(Some)
}

/// An old file or directory of a node, if it has one, and the node's configuration file.
pub fn find_old_file(layers: &Layers) -> Option<(PathBuf, Option<PathBuf>)> {
    let old = match layers.network_file() {
        Some(file) if network::is_old(&file) => file,
        _ => find_old_directory(layers)?,
    };
    Some((old, layers.raw.files().first().cloned()))
}

/// The directory of the sign state or of the data, if it has an old format.
fn find_old_directory(layers: &Layers) -> Option<PathBuf> {
    let sign_dir = layers.sign_state_dir();
    // The sign state is migrated last, so if it has the current format, the database does too.
    if SignStateFile::look(&sign_dir).is_ok() {
        return None;
    }
    if sign_state::is_old(&sign_dir) {
        return Some(sign_dir);
    }
    let data_dir = layers.data_dir();
    chain::is_old(&data_dir).then_some(data_dir)
}
