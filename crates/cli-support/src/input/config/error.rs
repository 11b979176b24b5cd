//! What can be wrong with a configuration: where, which key, why, and what to do about it.

use std::fmt;
use std::path::PathBuf;

use hypernode_node::settings::SettingKey;

use crate::error::CommandError;
use crate::exit::Exit;

/// The default advice for an invalid setting.
const DEFAULT_ADVICE: &str = "`hypernode config example` shows every key";

/// Where a setting came from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    Line(PathBuf, usize),
    Environment(String),
    Flag(&'static str),
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Source::Line(file, line) => write!(f, "{}:{line}", file.display()),
            Source::Environment(name) => f.write_str(name),
            Source::Flag(name) => f.write_str(name),
        }
    }
}

/// One error in the configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigError {
    pub source: Source,
    /// The key as the user wrote it, or `None` for a syntax error.
    pub key: Option<String>,
    pub why: String,
    pub action: String,
}

impl ConfigError {
    /// The error for a line that is not valid TOML.
    pub fn syntax(source: Source, why: &str) -> ConfigError {
        let action = format!("a line is `key = \"value\"`; {DEFAULT_ADVICE}");
        // Messages of a parser may span lines.
        let why = why.split_whitespace().collect::<Vec<_>>().join(" ");
        ConfigError { source, key: None, why, action }
    }

    /// The error for an unknown key, which suggests the nearest known one.
    pub fn unknown_key(source: Source, name: &str, nearest: &str) -> ConfigError {
        let action = format!("the nearest known key is {nearest:?}");
        ConfigError {
            source,
            key: Some(name.to_owned()),
            why: format!("unknown key {name:?}"),
            action,
        }
    }

    pub(super) fn wrong_type(source: Source, key: SettingKey) -> ConfigError {
        let why = "the value must be a text in quotes".to_owned();
        ConfigError {
            source,
            key: Some(key.name().to_owned()),
            why,
            action: DEFAULT_ADVICE.to_owned(),
        }
    }

    pub(super) fn invalid_value(
        source: Source,
        key: SettingKey,
        failure: &CommandError,
    ) -> ConfigError {
        // The source and the key stand at the head of some messages already.
        let head = format!("{source}: {}: ", key.name());
        let why = failure.message().strip_prefix(&head).unwrap_or(failure.message()).to_owned();
        let action = failure.advice().unwrap_or(DEFAULT_ADVICE).to_owned();
        ConfigError { source, key: Some(key.name().to_owned()), why, action }
    }

    /// The error message, prefixed with the key.
    pub fn message(&self) -> String {
        match &self.key {
            // The message "unknown key" already names the key.
            Some(key) if !self.why.starts_with("unknown key") => format!("{key}: {}", self.why),
            Some(_) | None => self.why.clone(),
        }
    }

    /// Converts the error into the failure of a command.
    pub fn failure(&self) -> CommandError {
        let message = format!("{}: {}", self.source, self.message());
        CommandError::new(Exit::Configuration, "configuration", message)
            .action(self.action.as_str())
    }
}
