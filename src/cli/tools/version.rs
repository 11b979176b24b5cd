//! `version`: what this binary is.

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::CommandResult;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::text::output::Output;
use serde::Serialize;

use crate::side_products::SIDE_PRODUCTS;

/// Say what this binary is: version, target, and commit where known.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "version")]
pub(crate) struct Version {}

#[derive(Serialize)]
struct VersionReport {
    version: &'static str,
    target: &'static str,
    commit: Option<&'static str>,
    /// False for a coin's build.
    side_products: bool,
}

impl Version {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let report = VersionReport {
            version: env!("CARGO_PKG_VERSION"),
            target: env!("HYPERNODE_TARGET"),
            commit: option_env!("HYPERNODE_COMMIT"),
            side_products: SIDE_PRODUCTS.are_built_in(),
        };
        let commit = report.commit.map(|commit| format!(", commit {commit}")).unwrap_or_default();
        let build = if report.side_products { "" } else { ", without side products" };
        let text = format!("hypernode {} ({}{commit}{build})", report.version, report.target);
        out.report(global.json, "version", &report, &text)
    }
}
