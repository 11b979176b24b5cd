//! Configuration as written: texts by key, each with its source. Layers: file, `conf.d`,
//! environment, flags; a later one wins. What the texts mean is not known here.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use hypernode_node::disk::toml_error;
use hypernode_node::settings::SettingKey;
use hypernode_node::settings::row::Form;
use toml::de::{DeTable, DeValue};

use super::error::{ConfigError, Source};
use crate::error::CommandError;
use crate::exit::Exit;
use crate::input::{file, stored_toml};

/// The largest configuration file that is read, in bytes.
const FILE_BYTES_MAX: u64 = 64 * 1024;
/// The most syntax errors that are reported for one file.
const ERRORS_PER_FILE_MAX: usize = 20;
/// The most files that `conf.d` may hold.
const DROP_IN_FILES_MAX: usize = 64;
/// The prefix of environment variables that set configuration keys.
pub const ENVIRONMENT: &str = "HYPERNODE_";

/// An unparsed value, and where it came from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setting {
    pub text: String,
    pub source: Source,
}

/// The unparsed settings of all layers, merged.
#[derive(Debug, Default)]
pub struct Raw {
    settings: BTreeMap<SettingKey, Setting>,
    /// The files that were read, in this order.
    files: Vec<PathBuf>,
    /// Errors found while reading, ordered by file and line.
    faults: Vec<ConfigError>,
}

impl Raw {
    /// Reads `file`, then `conf.d/*.toml` beside it in name order. Errors in their contents are
    /// collected in [`Raw::faults`].
    pub fn read(file: &Path) -> Result<Raw, CommandError> {
        let mut raw = Raw::default();
        for file in [vec![file.to_owned()], drop_in_files(file)?].concat() {
            raw.read_file(&file)?;
            raw.files.push(file);
        }
        Ok(raw)
    }

    /// The files that were read: a later one wins.
    pub fn files(&self) -> &[PathBuf] {
        &self.files
    }

    /// Syntax errors, unknown keys and wrong types. Values have not been parsed yet.
    pub fn faults(&self) -> &[ConfigError] {
        &self.faults
    }

    /// What is set for a key.
    pub fn get(&self, key: SettingKey) -> Option<&Setting> {
        self.settings.get(&key)
    }

    pub fn set(&mut self, key: SettingKey, setting: Setting) {
        self.settings.insert(key, setting);
    }

    /// Applies the `HYPERNODE_*` variables. Unknown names are ignored, since the prefix has other
    /// uses too.
    pub fn read_environment(&mut self, variables: impl Iterator<Item = (OsString, OsString)>) {
        for (name, value) in variables {
            let (Some(name), Some(text)) = (name.to_str(), value.to_str()) else { continue };
            let Some(key) = name.strip_prefix(ENVIRONMENT) else { continue };
            if let Some(key) = SettingKey::from_name(&key.to_ascii_lowercase()) {
                let source = Source::Environment(name.to_owned());
                self.settings.insert(key, Setting { text: text.to_owned(), source });
            }
        }
    }

    /// Applies a command-line flag, if it was given.
    pub fn set_by_flag(&mut self, name: &'static str, key: SettingKey, value: Option<String>) {
        if let Some(text) = value {
            self.settings.insert(key, Setting { text, source: Source::Flag(name) });
        }
    }

    fn read_file(&mut self, path: &Path) -> Result<(), CommandError> {
        let text = stored_toml::read(path, FILE_BYTES_MAX, "configuration").map_err(|failure| {
            match failure.exit() {
                Exit::Missing => {
                    failure.action("name another with --config, or make it with `hypernode init`. If this node has run before, `hypernode repair` can put it back")
                }
                _ => failure,
            }
        })?;
        self.read_text(path, &text);
        Ok(())
    }

    /// Applies the contents of one file. Errors are collected in [`Raw::faults`].
    pub fn read_text(&mut self, path: &Path, text: &str) {
        // A file that is no configuration may have thousands of errors, so the lines are found once.
        let breaks = Vec::from_iter(text.match_indices('\n').map(|(at, _)| at));
        let last_line = text.lines().count().max(1);
        let line = |start: usize| (breaks.partition_point(|at| *at < start) + 1).min(last_line);
        let (table, errors) = DeTable::parse_recoverable(text);

        let mut faults: BTreeMap<usize, ConfigError> = BTreeMap::new();
        for error in errors {
            let at = error.span().map_or(1, |span| line(span.start));
            let source = Source::Line(path.to_owned(), at);
            // The first error of a line is the cause of those behind it.
            if faults.len() < ERRORS_PER_FILE_MAX {
                faults.entry(at).or_insert_with(|| {
                    ConfigError::syntax(source, &toml_error::cause(text, at, error.message()))
                });
            }
        }
        let lines_with_escapes =
            (1..).zip(text.lines()).filter(|(_, line)| stored_toml::has_control_escape(line));
        for (at, _) in lines_with_escapes {
            let source = Source::Line(path.to_owned(), at);
            faults
                .entry(at)
                .or_insert_with(|| ConfigError::syntax(source, stored_toml::BACKSLASH_ERROR));
        }

        for (name, value) in table.get_ref() {
            let at = line(name.span().start);
            let source = Source::Line(path.to_owned(), at);
            if faults.contains_key(&at) {
                continue;
            }
            match parse_setting(name.get_ref(), value.get_ref(), source) {
                Ok((key, setting)) => {
                    self.settings.insert(key, setting);
                }
                Err(fault) => {
                    faults.insert(at, fault);
                }
            }
        }

        self.faults.extend(faults.into_values());
    }
}

/// Converts one TOML entry into a setting.
fn parse_setting(
    name: &str,
    value: &DeValue<'_>,
    source: Source,
) -> Result<(SettingKey, Setting), ConfigError> {
    let Some(key) = SettingKey::from_name(name) else {
        let typed = name.to_lowercase().replace('-', "_");
        let names: Vec<&str> = SettingKey::all().map(SettingKey::name).collect();
        let alias = SettingKey::all().find(|key| key.row().aliases.contains(&&*typed));
        let meant = alias.map_or_else(|| most_similar_name(&typed, &names), SettingKey::name);
        return Err(ConfigError::unknown_key(
            source,
            &name.chars().take(80).collect::<String>(),
            meant,
        ));
    };
    let text = match (value, key.row().form) {
        (DeValue::String(text), _) => Some(text.clone().into_owned()),
        (DeValue::Integer(number), _) if number.radix() == 10 => Some(number.as_str().to_owned()),
        (DeValue::Boolean(is_on), Form::Switch) => {
            Some(if *is_on { "on" } else { "off" }.to_owned())
        }
        (DeValue::Array(items), Form::List) => {
            let hosts: Option<Vec<&str>> =
                items.iter().map(|host| host.get_ref().as_str()).collect();
            hosts.map(|hosts| hosts.join(", "))
        }
        _ => None,
    };
    match text {
        Some(text) => Ok((key, Setting { text, source })),
        None => Err(ConfigError::wrong_type(source, key)),
    }
}

pub fn drop_in_files(beside: &Path) -> Result<Vec<PathBuf>, CommandError> {
    let Some(folder) = beside.parent().map(|parent| parent.join("conf.d")) else {
        return Ok(Vec::new());
    };
    let entries = match std::fs::read_dir(&folder) {
        Ok(entries) => entries,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => {
            let message = format!("{} cannot be read", folder.display());
            return Err(file::io_failure("file", message, &error));
        }
    };
    let mut files: Vec<PathBuf> =
        entries.flatten().map(|entry| entry.path()).filter(|path| is_drop_in(path)).collect();
    if files.len() > DROP_IN_FILES_MAX {
        let message = format!("{} holds more than {DROP_IN_FILES_MAX} files", folder.display());
        return Err(CommandError::new(Exit::Configuration, "configuration", message)
            .action("put their lines together"));
    }
    files.sort();
    Ok(files)
}

fn is_drop_in(path: &Path) -> bool {
    // Editors and macOS put hidden files of theirs beside a file (`.#x.toml`, `._x.toml`).
    let is_hidden = path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."));
    !is_hidden && path.extension().is_some_and(|extension| extension == "toml")
}

/// The name most similar to `text`. Substring matches come first, then edit distance decides.
fn most_similar_name<'a>(text: &str, names: &[&'a str]) -> &'a str {
    let nearest = names.iter().copied().min_by_key(|name| {
        let is_apart = !name.contains(text) && !text.contains(*name);
        (is_apart, strsim::osa_distance(text, name))
    });
    nearest.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn misspelt_key_is_answered_with_the_nearest_key() {
        let names = Vec::from_iter(SettingKey::all().map(SettingKey::name));
        assert_eq!(most_similar_name("netwrok", &names), "network");
        assert_eq!(most_similar_name("datadir", &names), "data_dir");
        assert_eq!(most_similar_name("socket", &names), "api_socket");
        assert_eq!(most_similar_name("key_file", &names), "key");
    }

    #[test]
    fn later_layer_overrides_earlier_ones_and_names_its_source() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("hypernode.toml");
        std::fs::write(&file, "# one\nlisten = \"127.0.0.1:1\"\nlog = \"info\"\n").unwrap();
        std::fs::create_dir(folder.path().join("conf.d")).unwrap();
        std::fs::write(folder.path().join("conf.d/20.toml"), "log = \"warn\"\n").unwrap();
        std::fs::write(folder.path().join("conf.d/10.toml"), "log = \"debug\"\n").unwrap();
        for other in ["30.off", "._20.toml", ".#20.toml"] {
            std::fs::write(folder.path().join("conf.d").join(other), "nonsense").unwrap();
        }
        let mut raw = Raw::read(&file).expect("it is right");
        let drop_ins = ["conf.d/10.toml", "conf.d/20.toml"].map(|name| folder.path().join(name));
        assert_eq!(raw.files(), [&[file.clone()][..], &drop_ins].concat());
        assert_eq!(raw.faults(), []);
        let listen = raw.get(SettingKey::Listen).expect("it is set");
        assert_eq!(listen.source, Source::Line(file.clone(), 2));
        assert_eq!(raw.get(SettingKey::Log).map(|log| log.text.as_str()), Some("warn"));
        let variables = [("HYPERNODE_LOG", "error"), ("HYPERNODE_OTHER", "x"), ("PATH", "y")];
        raw.read_environment(variables.into_iter().map(|(a, b)| (a.into(), b.into())));
        assert_eq!(raw.get(SettingKey::Log).map(|log| log.text.as_str()), Some("error"));
        raw.set_by_flag("--log", SettingKey::Log, Some("trace".to_owned()));
        assert_eq!(
            raw.get(SettingKey::Log).map(|log| log.source.clone()),
            Some(Source::Flag("--log"))
        );
    }
}
