//! `run`: the node, until it is asked to stop.

use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

use argh::{ArgsInfo, FromArgs};
use hypernode_core::retention::policy::Keep;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::endpoint::Endpoint;
use log::LevelFilter;

use crate::cli::exit::Exit;
use crate::cli::failure::{Failure, Outcome};
use crate::cli::input::config::raw::Key;
use crate::cli::input::config::{Config, Layers};
use crate::cli::input::parent;
use crate::cli::text::number::size;
use crate::cli::text::output::{shown, start_log};
use crate::shell::disk::file_permissions;
use crate::shell::driver::{self, Extras, Fresh, Reload, RunOptions};
use crate::shell::engine::recording::Recorder;
use crate::shell::http::api::HttpPort;
use crate::shell::telemetry::parts::Levels;

/// A replay holds the database in memory, so this is what a board can replay.
const RECORD_BYTES: u64 = 256 * 1024 * 1024;

/// Run the node, until SIGTERM or Ctrl-C.
#[derive(FromArgs, ArgsInfo, Debug, Default)]
#[argh(subcommand, name = "run")]
pub struct Run {
    /// configuration; otherwise the installed one, or hypernode.toml in this directory
    #[argh(option)]
    pub config: Option<PathBuf>,

    /// how much to log: error, warn, info, debug or trace; for one part as in info,mempool=debug
    #[argh(option)]
    pub log: Option<String>,

    /// keep all that the node is given in this directory, for `replay`
    #[argh(option)]
    pub record: Option<PathBuf>,

    /// the most that this directory holds; 256MiB otherwise
    #[argh(option, from_str_fn(record_limit))]
    pub record_limit: Option<u64>,
}

impl Run {
    /// Runs it.
    pub fn run(self) -> Outcome {
        let layers = self.layers()?;
        parent::be_a_child(&layers)?;
        let config = checked(&layers)?;
        start_log(config.log)?;
        let more = MoreSettings::read(&layers)?;
        more.levels.apply();
        let store = Some((store(&layers, more.etcd, config.log), more.etcd.is_some()));
        let (port, keep) = (more.port.clone(), more.keep);
        let extras = Extras { port, keep, store, recorder: self.recorder()? };
        driver::run_with((options(config.clone()), extras), self.reload(config, more)).map_err(
            |error| {
                let exit = Exit::from_code(error.exit_code());
                Failure::new(exit, error.code(), "the node cannot run")
                    .because(&error)
                    .action(error.action())
            },
        )?;
        Ok(Exit::Done)
    }

    fn recorder(&self) -> Result<Option<Recorder>, Failure> {
        let Some(dir) = &self.record else {
            let alone = |_| Err(Failure::usage("--record-limit needs --record DIRECTORY"));
            return self.record_limit.map_or(Ok(None), alone);
        };
        log::info!("recording into {}", dir.display());
        Recorder::create(dir, self.record_limit.unwrap_or(RECORD_BYTES)).map(Some).map_err(
            |error| {
                let exit = Exit::from_code(file_permissions::exit_code(&error));
                Failure::new(exit, "recording", format!("cannot record in {}", shown(dir)))
                    .because(&error)
                    .action("name a directory that the node's user can write")
            },
        )
    }

    fn layers(&self) -> Result<Layers, Failure> {
        let mut layers = Layers::read(self.config.as_deref())?;
        layers.raw.flag("--log", Key::Log, self.log.clone());
        Ok(layers)
    }

    /// Reads the same again, for a node that was started with `config`.
    fn reload(self, config: Config, more: MoreSettings) -> Reload {
        Box::new(move || {
            let read = self.layers().and_then(|it| Ok((checked(&it)?, MoreSettings::read(&it)?)));
            let (fresh, fresh_more) = read.map_err(|failure| failure.line())?;
            // The driver refuses another network, and then nothing may change.
            if fresh.network.id() == config.network.id() {
                fresh_more.levels.apply();
            }
            let later =
                config.changed(&fresh).into_iter().chain(more.changed(&fresh_more)).collect();
            Ok(Fresh { network: fresh.network, log: fresh.log, later })
        })
    }
}

/// The settings beside `Config`, whose fields are public and so cannot grow.
struct MoreSettings {
    levels: Levels,
    port: Option<HttpPort>,
    keep: Keep,
    etcd: Option<Endpoint>,
}

impl MoreSettings {
    fn read(layers: &Layers) -> Result<MoreSettings, Failure> {
        Ok(MoreSettings {
            levels: layers.levels()?,
            port: layers.http()?,
            keep: layers.keep()?,
            etcd: layers.etcd()?,
        })
    }

    /// The keys that differ, and that count only after a restart.
    fn changed(&self, other: &MoreSettings) -> impl Iterator<Item = &'static str> + use<> {
        let all = [
            (Key::Http, self.port == other.port),
            (Key::Keep, self.keep == other.keep),
            (Key::Etcd, self.etcd == other.etcd),
        ];
        all.into_iter().filter(|(_, is_same)| !is_same).map(|(key, _)| key.name())
    }
}

fn record_limit(text: &str) -> Result<u64, String> {
    size(text)
        .filter(|it| *it > 0)
        .ok_or_else(|| format!("{text:?} is not a size in MiB or GiB, such as 64MiB"))
}

/// The configuration of a node that can run.
fn checked(layers: &Layers) -> Result<Config, Failure> {
    let config = layers.validate()?;
    if config.network.founders.is_empty() {
        let message =
            format!("network {} is not launched yet: it has no founders", config.network.name);
        return Err(Failure::new(Exit::Configuration, "not_launched", message).action(
            "`hypernode devnet` makes a private network on this machine; for another, write a network file \
             with founders and name it in the configuration",
        ));
    }
    Ok(config)
}

/// The key-value store is a process of its own, so that no fault in it can stop a seal.
fn store(layers: &Layers, at: Option<Endpoint>, log: LevelFilter) -> Command {
    // This is our own program also after an update has replaced its file.
    let mut command = Command::new("/proc/self/exe");
    command.arg0("hypernode").args([
        "kv",
        "serve",
        "--listen",
        &at.map_or_else(|| "off".to_owned(), |it| it.to_string()),
    ]);
    command.args(layers.file.iter().flat_map(|file| ["--config".as_ref(), file.as_os_str()]));
    command.env("HYPERNODE_LOG", log.as_str());
    parent::name_in(&mut command);
    command
}

fn options(config: Config) -> RunOptions {
    let built = env!("HYPERNODE_BUILT").parse().expect("build.rs writes a number");
    RunOptions {
        network: config.network,
        key_file: config.key,
        listen: config.listen,
        peers: config.peers,
        public: config.public,
        discovery: config.discovery,
        contact: config.contact,
        is_metered: config.is_metered,
        data_dir: config.data_dir,
        sign_dir: config.sign_dir,
        api_socket: config.api_socket,
        ledger: config.ledger,
        bounds: config.bounds,
        built: Timestamp::from_secs(built),
        lives_with: config.lives_with,
    }
}
