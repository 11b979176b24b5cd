//! `setup`: the arguments of `services::setup`, and the start of the node that it has made.

use std::path::{Path, PathBuf};
use std::time::Duration;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::config::Layers;
use hypernode_cli_support::input::config::raw::Raw;
use hypernode_cli_support::text::output::Output;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::network::ClockSource;
use hypernode_node::settings::SettingKey;
use hypernode_node::settings::value::parse_listen;
use hypernode_services::first_boot::join::CommandArguments;
use hypernode_services::new_node::{config_and_data_dir, parse_http_option};
use hypernode_services::rescue;
use hypernode_services::setup::{Ending, SetupPage};
use hypernode_units::number::parse_positive;

use super::launch;
use super::network::new::{parse_clock_source, parse_slot};
use super::run::Run;

/// Where the page is if nothing else is said. Ports below 1024 need privileges.
const DEFAULT_HTTP: &str = "home:8080";

/// Print the link to a web page on which you set a password, and paste an invitation or start a
/// network. Then run the node at the same address. If the node exists, only run it.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "setup")]
pub(crate) struct Setup {
    /// everything in this one directory; otherwise where an installed node has it
    #[argh(option)]
    pub dir: Option<PathBuf>,

    /// where the page is, as http in the configuration; home:8080 by default
    #[argh(option, from_str_fn(parse_http_option))]
    pub http: Option<String>,

    /// address and port on which the node listens for other nodes; [::]:6969 by default
    #[argh(option, from_str_fn(parse_listen))]
    pub listen: Option<Endpoint>,

    /// for a new network: how long a slot takes; 10s by default
    #[argh(option, from_str_fn(parse_slot))]
    pub slot: Option<Duration>,

    /// for a new network: slots in a round, 5 by default
    #[argh(option, from_str_fn(parse_positive))]
    pub slots: Option<u64>,

    /// for a new network: synchronised (default), or local to do without a time server
    #[argh(option, from_str_fn(parse_clock_source))]
    pub clock: Option<ClockSource>,

    /// for a card: let the first visitor from the home network set the password, leave making and
    /// starting the node to `first-boot --join`, and end when it exists
    #[argh(switch)]
    pub page_only: bool,
}

impl Setup {
    pub(crate) fn run(self, out: &mut Output) -> CommandResult {
        let has_node_options = self.listen.is_some() || self.slot.is_some() || self.slots.is_some();
        if self.page_only && (has_node_options || self.dir.is_some()) {
            return Err(CommandError::usage("--page-only goes with --http and --clock only"));
        }

        let (config, data_dir) = config_and_data_dir(self.dir.as_deref())?;
        let (layers, http) = self.layers(&config)?;
        let port =
            layers.http()?.ok_or_else(|| CommandError::usage("setup needs a page: give --http"))?;
        let page = SetupPage {
            config: config.clone(),
            data_dir,
            port,
            is_clock_local: self.clock == Some(ClockSource::Local),
            commands: (!self.page_only).then(|| self.command_arguments(http)),
        };

        // A node that has lost its configuration has its own page, and must not be set up anew.
        let ending =
            if rescue::has_lost_configuration(&config) { Ending::NodeExists } else { page.run()? };
        match ending {
            Ending::NodeExists if !self.page_only => {
                launch::start_with(Run { rescue: true, ..Run::default() }, &config, out)
            }
            Ending::NodeExists | Ending::Stopped => Ok(Exit::Done),
        }
    }

    /// The settings of the page, and the text of its address. There is no configuration yet, but
    /// the environment counts, as it will for the node.
    fn layers(&self, config: &Path) -> Result<(Layers, String), CommandError> {
        let mut raw = Raw::default();
        raw.set_by_flag(
            "--http",
            SettingKey::Http,
            Some(self.http.as_deref().unwrap_or(DEFAULT_HTTP).to_owned()),
        );
        raw.read_environment(std::env::vars_os());
        let http =
            raw.get(SettingKey::Http).map(|setting| setting.text.clone()).unwrap_or_default();
        Ok((Layers::of(raw, Some(config))?, http))
    }

    fn command_arguments(&self, http: String) -> CommandArguments {
        let mut both = vec!["--no-start".to_owned(), "--http".to_owned(), http];
        if let Some(dir) = &self.dir {
            both.extend(["--dir".to_owned(), dir.to_string_lossy().into_owned()]);
        }
        if let Some(listen) = self.listen {
            both.extend(["--listen".to_owned(), listen.to_string()]);
        }

        let mut network_new = Vec::new();
        if let Some(slot) = self.slot {
            network_new.extend(["--slot".to_owned(), format!("{}s", slot.as_secs())]);
        }
        if let Some(slots) = self.slots {
            network_new.extend(["--slots".to_owned(), slots.to_string()]);
        }
        CommandArguments { both, network_new }
    }
}
