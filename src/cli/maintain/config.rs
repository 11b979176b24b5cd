//! `config show|check|example`: prints the effective configuration, its errors, or a commented
//! example.

use std::fs::File;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::config::error::{ConfigError, Source};
use hypernode_cli_support::input::config::{FILE, Layers};
use hypernode_cli_support::text::output::{Output, escape_path, print_stderr};
use hypernode_cli_support::text::table::Table;
use hypernode_node::settings::SettingKey;
use hypernode_services::change::last_good::LastGood;
use hypernode_services::change::last_good::review::{self, Review};
use hypernode_services::rescue;
use serde::Serialize;

/// An example configuration with every key and its default.
pub(crate) const EXAMPLE: &str = include_str!("../../../config/hypernode.toml");

/// Show the configuration that counts, check it, or print an example.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "config")]
pub(crate) struct Config {
    #[argh(subcommand)]
    pub action: Action,
}

/// The subcommands of `config`.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand)]
pub(crate) enum Action {
    Show(Show),
    Check(Check),
    Example(Example),
}

/// Show every key, the value that counts, and where it comes from. Paths are shown from the root.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "show")]
pub(crate) struct Show {
    /// configuration; otherwise the installed one, or hypernode.toml in this directory
    #[argh(option)]
    pub config: Option<PathBuf>,

    /// print one JSON object
    #[argh(switch)]
    pub json: bool,
}

/// Say all that is wrong with a configuration, where, and what to do; exit code 78 when something
/// is. Keys, ledgers and directories need not exist yet.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "check")]
pub(crate) struct Check {
    /// configuration; otherwise the installed one, or hypernode.toml in this directory
    #[argh(option)]
    pub config: Option<PathBuf>,

    /// print one JSON object
    #[argh(switch)]
    pub json: bool,
}

/// Print a configuration of every key with what is built in, and what it is for.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "example")]
pub(crate) struct Example {}

#[derive(Serialize)]
struct ShownConfig<'a> {
    /// The main configuration file, or null if there is none.
    file: Option<&'a Path>,
    /// The main file and those in `conf.d`. Later ones override earlier ones.
    files: &'a [PathBuf],
    settings: Vec<Row>,
    /// Why the node does not go by the files as they are, or null.
    problem: Option<String>,
}

/// What the node does about files that are damaged, have vanished or have lost their end.
struct DamageResponse {
    config: PathBuf,
    failure: CommandError,
    /// The settings with which it runs all the same. `None` if it waits for its owner.
    in_force: Option<Layers>,
}

#[derive(Serialize)]
struct Row {
    key: &'static str,
    value: Option<String>,
    #[serde(flatten)]
    origin: Origin,
}

/// Where a value was read: a file and its line, the last good copy, a variable, or none of them.
#[derive(Serialize)]
struct Origin {
    source: &'static str,
    file: Option<PathBuf>,
    line: Option<usize>,
    variable: Option<String>,
}

#[derive(Serialize)]
struct Verdict<'a> {
    file: Option<&'a Path>,
    files: &'a [PathBuf],
    valid: bool,
    errors: Vec<Finding>,
}

#[derive(Serialize)]
struct Finding {
    #[serde(flatten)]
    origin: Origin,
    key: Option<String>,
    message: String,
    action: String,
}

impl Config {
    /// Runs the chosen subcommand.
    pub(crate) fn run(self, out: &mut Output) -> CommandResult {
        match self.action {
            Action::Show(Show { config, json }) => show(out, json, config.as_deref()),
            Action::Check(Check { config, json }) => check(out, json, config.as_deref()),
            Action::Example(Example {}) => out.text(EXAMPLE).map(|()| Exit::Done),
        }
    }
}

impl DamageResponse {
    /// Compares the files with the copy from the node's last start, as its next start will.
    fn find(file: Option<&Path>) -> Option<DamageResponse> {
        let config = rescue::main_file(file).filter(|config| LastGood::exists(config))?;
        let closed_copy = LastGood::paths(&config).into_iter().find(|copy| {
            File::open(copy).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
        });
        if let Some(copy) = closed_copy {
            print_stderr(format_args!(
                "the node may keep settings from {}, which only sudo can read",
                escape_path(&copy)
            ));
        }

        let Review { layers, finding } = Review::of(&config).ok()?;
        let finding = finding?;
        let is_unusable = matches!(finding, review::Finding::Unusable(_));
        let in_force = if is_unusable { None } else { Some(layers) };
        Some(DamageResponse { config, failure: finding.to_failure(), in_force })
    }

    /// The value that the node takes from its copy, if the files have another one.
    fn kept_value(&self, key: SettingKey, written: &Layers) -> Option<Option<String>> {
        let (value, _) = self.in_force.as_ref()?.text_and_source(key);
        (value != written.text_and_source(key).0).then_some(value)
    }

    fn into_finding(self) -> Finding {
        let DamageResponse { config, failure, .. } = self;
        Finding {
            origin: Origin { source: "file", file: Some(config), line: None, variable: None },
            key: None,
            message: failure.message().to_owned(),
            action: failure.advice().unwrap_or_default().to_owned(),
        }
    }
}

fn show(out: &mut Output, json: bool, file: Option<&Path>) -> CommandResult {
    let layers = Layers::read(file)?;
    let damage = DamageResponse::find(file);
    let problem = damage.as_ref().map(|damage| damage.failure.message_and_advice());
    let kept_value = |key| damage.as_ref()?.kept_value(key, &layers);

    if json {
        let mut settings = Vec::new();
        for key in SettingKey::all() {
            let (value, source) = layers.text_and_source(key);
            let (value, origin) = match kept_value(key) {
                Some(kept) => (kept, Origin { source: "last_good", ..origin(None) }),
                None => (value, origin(source)),
            };
            settings.push(Row { key: key.name(), value, origin });
        }
        let file = layers.file.as_deref();
        let files = layers.raw.files();
        out.json("config.show", &ShownConfig { file, files, settings, problem })?;
        return Ok(Exit::Done);
    }

    let is_narrow = out.is_narrow();
    let columns: &[&str] = if is_narrow { &["key", "value"] } else { &["key", "value", "from"] };
    let mut table = Table::new(columns);
    for key in SettingKey::all() {
        let (value, source) = layers.text_and_source(key);
        let (value, from) = match kept_value(key) {
            Some(kept) => (kept, Some("the last good copy".to_owned())),
            None => (value, source.map(Source::to_string)),
        };
        let key = key.name().to_owned();
        let value = value.unwrap_or("none".to_owned());
        table.add_row(match from {
            Some(from) if is_narrow => vec![key, format!("{value} (from {from})")],
            None if is_narrow => vec![key, value],
            from => vec![key, value, from.unwrap_or("built in".to_owned())],
        });
    }
    out.line(table.render())?;

    for file in layers.raw.files() {
        out.line(format_args!("read {}", file.display()))?;
    }
    if let Some(problem) = problem {
        out.line(format_args!("{}: {problem}", out.style().warn("warning")))?;
    }
    Ok(Exit::Done)
}

fn check(out: &mut Output, json: bool, file: Option<&Path>) -> CommandResult {
    let layers = Layers::read_leniently(file)?;
    let faults = layers.faults();
    // A faulty line also counts as damage, and must not be reported twice.
    let damage = if faults.is_empty() { DamageResponse::find(file) } else { None };
    let valid = faults.is_empty() && damage.is_none();
    let exit = if valid { Exit::Done } else { Exit::Configuration };

    if json {
        let errors =
            faults.into_iter().map(finding).chain(damage.map(DamageResponse::into_finding));
        let file = layers.file.as_deref();
        let files = layers.raw.files();
        let verdict = Verdict { file, files, valid, errors: errors.collect() };
        out.json("config.check", &verdict)?;
        return Ok(exit);
    }

    let error = out.style().bad("error");
    for fault in &faults {
        out.line(format_args!("{}: {error}: {}; {}", fault.source, fault.message(), fault.action))?;
    }
    if let Some(DamageResponse { failure, .. }) = damage {
        out.line(format_args!("{error}: {}", failure.message_and_advice()))?;
    }
    if !valid {
        return Ok(exit);
    }

    for file in layers.raw.files() {
        out.line(format_args!("{}: valid", file.display()))?;
    }
    if layers.raw.files().is_empty() {
        out.line(format_args!("valid: there is no {FILE}, what is built in counts"))?;
    }
    Ok(exit)
}

fn finding(fault: ConfigError) -> Finding {
    let origin = origin(Some(&fault.source));
    Finding { origin, key: fault.key, message: fault.why, action: fault.action }
}

fn origin(read_from: Option<&Source>) -> Origin {
    let built_in = Origin { source: "built_in", file: None, line: None, variable: None };
    match read_from {
        None => built_in,
        Some(Source::Line(path, number)) => {
            Origin { source: "file", file: Some(path.clone()), line: Some(*number), ..built_in }
        }
        Some(Source::Environment(name)) => {
            Origin { source: "environment", variable: Some(name.clone()), ..built_in }
        }
        Some(Source::Flag(_)) => Origin { source: "flag", ..built_in },
    }
}

#[cfg(test)]
mod tests {
    use hypernode_cli_support::input::config::raw::Raw;
    use hypernode_node::settings::SettingKey;

    use super::*;

    #[test]
    fn example_lists_every_key_with_its_default() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("hypernode.toml");
        std::fs::write(&file, EXAMPLE).expect("the folder is ours");
        let raw = Raw::read(&file).expect("it can be read");
        assert_eq!(raw.faults(), []);
        for key in SettingKey::all() {
            let text = raw.get(key).map(|setting| setting.text.as_str());
            assert_eq!(text.or(key.row().default), key.row().default, "{}", key.name());
            let mut lines = EXAMPLE.lines().map(|line| line.strip_prefix("# ").unwrap_or(line));
            let head = format!("{} = ", key.name());
            assert!(lines.any(|line| line.starts_with(&head)), "no line for {}", key.name());
        }
    }
}
