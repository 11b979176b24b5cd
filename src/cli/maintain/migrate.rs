//! `db migrate`: carries a node over from the early version with database format 1.
//!
//! The rules of its chain are gone, so the chain cannot go on. It is written out, and the founders
//! begin a new network with the same keys. Nothing is deleted or written over: each old file gets a
//! name that ends in `.format-N`.
//!
//! Database, configuration, network file and sign state are each converted only if they are old.
//! So founders may share a network file, and a run that was cut off is finished by the next one.
//! The sign state comes last: as long as it is old, all other commands lead here (`way_on.rs`).
//!
//! All that is known of the old formats is in this module, and nothing else depends on it.

mod chain;
mod files;
mod network;
mod sign_state;
pub mod way_on;

use std::path::{Path, PathBuf};

use argh::{ArgsInfo, FromArgs};
use hypernode_core::types::hash::Hash;
use hypernode_core::types::network::Network;
use serde::Serialize;

use crate::cli::exit::Exit;
use crate::cli::failure::{Failure, Outcome};
use crate::cli::input::config::Layers;
use crate::cli::input::config::raw::{Key, Source};
use crate::cli::input::{file, secret};
use crate::cli::text::number::count;
use crate::cli::text::output::{Output, note};
use crate::shell::disk::sign_state_file::SignStateFile;
use chain::{Export, OldDatabase};
use network::OldNetwork;
use sign_state::OldSignState;

/// Carry a stopped node over from the early version with database format 1. The key stays, the old chain is written
/// out as JSON lines, and all founders get the same new network. Nothing is deleted.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "migrate")]
pub struct Migrate {
    /// configuration of the node
    #[argh(option)]
    pub config: Option<PathBuf>,

    /// print one JSON object
    #[argh(switch)]
    pub json: bool,
}

#[derive(Serialize)]
struct Report {
    /// False if nothing was old.
    migrated: bool,
    network: String,
    network_id: Hash,
    chain: Option<Export>,
    /// Where the old files are now.
    kept: Vec<PathBuf>,
    warnings: Vec<String>,
}

impl Migrate {
    /// Does it.
    pub fn run(self, out: &mut Output) -> Outcome {
        let layers = Layers::read(self.config.as_deref())?;
        if layers.raw.files().is_empty() && layers.raw.setting(Key::Network).is_none() {
            return Err(Failure::new(Exit::Missing, "file_missing", "there is no configuration")
                .action("name that of the old node with --config"));
        }
        let report = migrate(&layers)?;
        report.warnings.iter().for_each(|warning| note(format_args!("warning: {warning}")));
        match self.json {
            true => out.json("db.migrate", &report)?,
            false => say(&report, out)?,
        }
        Ok(Exit::Done)
    }
}

fn migrate(layers: &Layers) -> Result<Report, Failure> {
    // Whatever can be refused is refused before the first file changes.
    let old_network = network_file(layers).map(|it| OldNetwork::read(&it)).transpose()?.flatten();
    let network: Network = match &old_network {
        Some(old) => old.successor.clone(),
        None => layers.network()?,
    };
    let key = secret::read(&layers.key()).map_err(|failure| match failure.exit() {
        Exit::Missing => failure.action("restore it from your backup: a new key is no founder's"),
        _ => failure,
    })?;
    let key = key.public();
    let old_sign_state = OldSignState::lock(&layers.sign_dir(), key)?;
    let is_old = old_network.is_some() || old_sign_state.is_some();
    let old_database = OldDatabase::lock(&layers.data_dir(), is_old)?;
    let mut report = Report {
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
            let (places, file) = (count(export.damaged as u64, "place"), export.file.display());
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
        report.kept.extend(untie(layers)?);
    }
    if let Some(old) = old_network {
        report.kept.push(old.replace()?);
        report.warnings.extend(old.warnings);
    }
    if let Some(old) = old_sign_state {
        report.kept.push(old.replace(network.id())?);
        report.warnings.extend(old.warning());
    } else if report.migrated && SignStateFile::look(&layers.sign_dir()).is_err() {
        let why =
            "the sign state is missing or damaged: run `hypernode sign-state wait` before the node";
        report.warnings.push(why.to_owned());
    }
    Ok(report)
}

/// The network file that a configuration names; nothing for a network that is compiled in.
fn network_file(layers: &Layers) -> Option<PathBuf> {
    layers.effective(Key::Network).0.map(PathBuf::from).filter(|path| path.is_absolute())
}

/// The nodes of a devnet end with its process, which is gone. Without that line they can run alone.
fn untie(layers: &Layers) -> Result<Option<PathBuf>, Failure> {
    let source = layers.raw.setting(Key::LivesWith).map(|setting| &setting.source);
    let Some(Source::Line(path, number)) = source else { return Ok(None) };
    let text = file::read(path, u64::from(u32::MAX), "configuration")?;
    let lines = (1..).zip(text.split_inclusive('\n'));
    let text: String = lines.filter(|(at, _)| at != number).map(|(_, line)| line).collect();
    files::replace_text(path, "format-1", &text).map(Some)
}

fn say(report: &Report, out: &mut Output) -> Result<(), Failure> {
    let Report { network, network_id, .. } = report;
    if !report.migrated {
        return out.line(format_args!("nothing to migrate: network {network}, id {network_id}"));
    }
    if let Some(Export { file, blocks, seals, .. }) = &report.chain {
        let (blocks, seals) = (count(*blocks, "block"), count(*seals, "seal"));
        out.line(format_args!("old chain    {}: {blocks}, {seals}", file.display()))?;
    }
    for path in report.kept.iter().map(PathBuf::as_path).map(Path::display) {
        out.line(format_args!("kept         {path}"))?;
    }
    out.line(format_args!("new network  {network}, id {network_id}"))?;
    out.line("Each founder migrates, and must see this id. Then start the nodes.")
}
