//! `run`: the node, until it is asked to stop.

use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::rc::Rc;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::config::{self, Layers};
use hypernode_cli_support::input::{network_file, parent};
use hypernode_cli_support::text::output::{escape_path, start_log};
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::network::key_comments;
use hypernode_node::disk::file_permissions;
use hypernode_node::driver::{self, AfterStop, Launch, Reload, ReloadedConfig, Rescue};
use hypernode_node::engine::recording::Recorder;
use hypernode_node::settings::{SettingKey, Settings};
use hypernode_services::change::install;
use hypernode_services::change::last_good::LastGood;
use hypernode_services::change::prepare::Preparer;
use hypernode_services::rescue;
use hypernode_units::number::parse_byte_size;

use crate::side_products::SIDE_PRODUCTS;

/// The default size limit of a recording. A replay holds the database in memory, so a board could
/// not replay more.
const RECORDING_BYTES_DEFAULT: u64 = 256 * 1024 * 1024;
/// Where the package installs the unit of `hypernode watch`.
const WATCH_UNIT: &str = "/usr/lib/systemd/system/hypernode-watch.service";
/// Where the package installs the unit of `run --install-only`.
const CHANGE_UNIT: &str = "/usr/lib/systemd/system/hypernode-change.service";

/// Run the node, until SIGTERM or Ctrl-C.
#[derive(FromArgs, ArgsInfo, Debug, Default)]
#[argh(subcommand, name = "run")]
pub(crate) struct Run {
    /// how much to log: error, warn, info, debug or trace; for one part as in info,mempool=debug
    #[argh(option)]
    pub log: Option<String>,

    /// keep all that the node is given in this directory, for `replay`
    #[argh(option)]
    pub record: Option<PathBuf>,

    /// the most that this directory holds; 256MiB otherwise
    #[argh(option, from_str_fn(parse_recording_limit))]
    pub record_limit: Option<u64>,

    /// do not run: only install the key and the network that the node's page has prepared, as the
    /// package does before a start
    #[argh(switch)]
    pub install_only: bool,

    /// if the node cannot start, do not exit: repair its files, or serve a page that offers the repairs
    #[argh(switch)]
    pub rescue: bool,
}

impl Run {
    pub(crate) fn run(self, global: &GlobalOptions) -> CommandResult {
        let has_run_options =
            self.log.is_some() || self.record.is_some() || self.record_limit.is_some();
        if self.install_only && has_run_options {
            return Err(CommandError::usage(
                "--install-only takes no --log, --record or --record-limit",
            ));
        }

        let rescued = if self.rescue { rescue::main_file(global.config()) } else { None };
        let config = rescued.clone().or_else(|| config::main_file(global.config()));
        let restart_command = self.restart_command(config.as_deref());
        let after_stop = match rescued {
            Some(config) if self.install_only => {
                rescue::install_only(&config).map(|()| AfterStop::Exit)
            }
            Some(config) => {
                rescue::supervise(&config, |layers, rescue| self.start(global, layers, rescue))
            }
            None => self.run_plainly(global),
        }?;

        match (after_stop, restart_command) {
            (AfterStop::Exit, _) => Ok(Exit::Done),
            (AfterStop::Restart, None) => Ok(Exit::Later),
            (AfterStop::Restart, Some(mut command)) => {
                log::logger().flush();
                let failure =
                    CommandError::new(Exit::Later, "restart", "the node cannot start itself");
                // `exec` returns only if it fails.
                let error = command.exec();
                Err(failure.with_cause(&error).action("start it again"))
            }
        }
    }

    fn run_plainly(self, global: &GlobalOptions) -> Result<AfterStop, CommandError> {
        let layers = self.config_layers(global)?;
        if self.install_only {
            install::configuration(&layers)?;
        } else {
            parent::exit_with_parent(&layers)?;
            install::all(&layers)?;
        }
        // An outdated copy could name an address on which the owner no longer wants a page.
        if let Some(config) = layers.file
            && LastGood::exists(&config)
        {
            rescue::save_good_files(&config);
        }
        if self.install_only {
            return Ok(AfterStop::Exit);
        }
        self.start(global, Layers::read(global.config())?, None)
    }

    fn start(
        self,
        global: &GlobalOptions,
        mut layers: Layers,
        rescue: Option<Rescue>,
    ) -> Result<AfterStop, CommandError> {
        layers.raw.set_by_flag("--log", SettingKey::Log, self.log.clone());
        let settings = load_settings(&layers)?;
        start_log(settings.log.general)?;
        settings.log.apply();
        warn_of_notes(&layers);

        let built = env!("HYPERNODE_BUILT").parse().expect("build.rs writes a number");
        let config = layers.file.clone();
        let launch = Launch {
            apps: (SIDE_PRODUCTS.apps)(),
            child_command: Some(Rc::new(move |words| child_command(words, config.as_deref()))),
            starts_watch: !has_watch_unit(&layers),
            recorder: self.recorder()?,
            offers_repair: self.rescue && layers.http().is_ok_and(|port| port.is_some()),
            rescue,
            change_files: Some(Box::new(Preparer::new(layers, &settings))),
            ..Launch::new(settings.clone(), Timestamp::from_secs(built))
        };
        driver::run_node(launch, self.reload_callback(global, settings))
            .map_err(|error| CommandError::from_run_error("the node cannot run", &error))
    }

    /// The command that takes this process's place at a restart. It is always `run`, also after
    /// `join`. The package's service has none: it exits, so that systemd runs [`CHANGE_UNIT`] first.
    fn restart_command(&self, config: Option<&Path>) -> Option<Command> {
        let is_packaged =
            config == Some(Path::new(config::FILE)) && Path::new(CHANGE_UNIT).exists();
        if is_packaged && std::env::vars_os().any(|(name, _)| name == "NOTIFY_SOCKET") {
            return None;
        }

        let mut command = Command::new(std::env::current_exe().unwrap_or("hypernode".into()));
        command.arg("run");
        if self.rescue {
            command.arg("--rescue");
        }

        let limit = self.record_limit.map(|bytes| format!("{}MiB", bytes.div_ceil(1 << 20)));
        let options = [
            ("--config", config),
            ("--log", self.log.as_deref().map(Path::new)),
            ("--record", self.record.as_deref()),
            ("--record-limit", limit.as_deref().map(Path::new)),
        ];
        for (name, value) in options {
            if let Some(value) = value {
                command.arg(name).arg(value);
            }
        }
        Some(command)
    }

    fn recorder(&self) -> Result<Option<Recorder>, CommandError> {
        let Some(dir) = &self.record else {
            if self.record_limit.is_some() {
                return Err(CommandError::usage("--record-limit needs --record DIRECTORY"));
            }
            return Ok(None);
        };
        log::info!("recording into {}", dir.display());
        Recorder::create(dir, self.record_limit.unwrap_or(RECORDING_BYTES_DEFAULT))
            .map(Some)
            .map_err(|error| {
                let exit = Exit::from_code(file_permissions::exit_code(&error));
                CommandError::new(
                    exit,
                    "recording",
                    format!("cannot record in {}", escape_path(dir)),
                )
                .with_cause(&error)
                .action("name a directory that the node's user can write")
            })
    }

    fn config_layers(&self, global: &GlobalOptions) -> Result<Layers, CommandError> {
        let mut layers = if self.rescue
            && let Some(config) = rescue::main_file(global.config())
        {
            rescue::reload(&config)?
        } else {
            Layers::read(global.config())?
        };
        layers.raw.set_by_flag("--log", SettingKey::Log, self.log.clone());
        Ok(layers)
    }

    /// Returns the callback that rereads the configuration on SIGHUP, and compares it with the one
    /// that the node `started` with.
    fn reload_callback(self, global: &GlobalOptions, started: Settings) -> Reload {
        let global = global.clone();
        Box::new(move || {
            let fresh = self
                .config_layers(&global)
                .and_then(|layers| load_settings(&layers))
                .map_err(|failure| failure.line())?;
            // The driver refuses another network, and then nothing may change.
            if fresh.network.id() == started.network.id() {
                fresh.log.apply();
            }
            let later = started.changes_needing_restart(&fresh);
            Ok(ReloadedConfig {
                network: Rc::unwrap_or_clone(fresh.network),
                log: fresh.log.general,
                later,
            })
        })
    }
}

/// Warns of comments in the network file that look as if they named a reader or a restart key, but
/// have no key. Whoever wrote the file may believe that they count.
fn warn_of_notes(layers: &Layers) {
    let text = layers.network_file().and_then(|file| network_file::read(&file).ok());
    for (line, _) in key_comments(&text.unwrap_or_default()).filter(|(_, has_key)| !has_key) {
        log::warn!("line {line} of the network file has no key, so it counts as a note");
    }
}

fn parse_recording_limit(text: &str) -> Result<u64, String> {
    parse_byte_size(text)
        .filter(|bytes| *bytes > 0)
        .ok_or_else(|| format!("{text:?} is not a size in MiB or GiB, such as 64MiB"))
}

/// Validates the configuration, and refuses a network that has no founders.
fn load_settings(layers: &Layers) -> Result<Settings, CommandError> {
    let settings = layers.settings()?;
    let network = &settings.network;
    if network.founders.is_empty() {
        let message = format!("network {} is not launched yet: it has no founders", network.name);
        return Err(CommandError::new(Exit::Configuration, "not_launched", message).action(
            "`hypernode devnet` makes a private network on this machine; for another, write a network file \
             with founders and name it in the configuration",
        ));
    }
    Ok(settings)
}

/// Whether the package's alert service, which cannot read the key, watches this node. Otherwise the
/// node starts `hypernode watch` itself.
fn has_watch_unit(layers: &Layers) -> bool {
    layers.file.as_deref() == Some(Path::new(config::FILE)) && Path::new(WATCH_UNIT).exists()
}

/// Another command of this program, which ends when the node does.
fn child_command(words: &[&str], config: Option<&Path>) -> Command {
    // This is our own program also after an update has replaced its file.
    let mut command = Command::new("/proc/self/exe");
    command.arg0("hypernode").args(words);
    if let Some(file) = config {
        command.arg("--config").arg(file);
    }
    parent::make_child_exit_with_us(&mut command);
    command
}
