//! Whose releases are trusted, and where they are.
//!
//! These settings are not in the configuration of the node, because what is installed runs as root,
//! and the directory of that configuration belongs to the node's user. Somebody who has taken over
//! a node must not be able to name himself as a publisher.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::stored_toml;
use hypernode_node::disk::publishers::{
    FILE_BYTES_MAX, Publishers, PublishersState, TRUSTED_FILE, is_secret_key,
};
use hypernode_node::disk::toml_error;
use hypernode_units::duration;
use hypernode_units::number::parse_unsigned;
use minisign_verify::PublicKey;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use super::source::Source;

/// How long a trial lasts if the settings do not say it.
pub(crate) const TRIAL: Duration = Duration::from_secs(30 * 60);
/// The shortest trial that the settings accept.
const TRIAL_DURATION_MIN: Duration = Duration::from_secs(1);
/// The default path of the updater's settings.
pub const FILE: &str = TRUSTED_FILE;
/// While this file exists, the machine keeps its publishers.
pub(super) const PIN_FILE: &str = "/etc/hypernode-update.pin";
const DAY_MINUTES: u64 = 24 * 60;
/// The most publisher keys that the settings may list.
const PUBLISHER_KEYS_MAX: usize = 16;
/// How many leading characters of a minisign key hold its algorithm and id.
const KEY_ID_CHARS: usize = 14;
pub(super) const SEE_MANUAL_ADVICE: &str = "see docs/operate/updates.md for how to name publishers";

/// The validated settings of the updater.
#[derive(Debug, Clone)]
pub struct Settings {
    pub source: Source,
    /// The publishers' public keys. No key appears twice.
    pub keys: Vec<PublicKey>,
    pub channel: String,
    pub policy: Policy,
    /// When updates may begin; at any time if there is none.
    pub window: Option<Window>,
    /// How long the node may take to be as well with a new version as it was before.
    pub trial: Duration,
}

/// How the board treats a new version when nobody gives a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Policy {
    /// Install a new version when it is this node's turn.
    Auto,
    /// Only announce a new version.
    Notify,
    Off,
}

/// A part of the day, by the clock on the wall: `02:00-05:00`. It may go over midnight.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Window {
    /// The start of the window as `HHMM`, which never equals `until`.
    from: String,
    until: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawSettings {
    source: Source,
    keys: Vec<String>,
    /// Whose the keys are. They are only shown.
    names: Option<Vec<String>>,
    channel: Option<String>,
    policy: Option<Policy>,
    window: Option<Window>,
    trial: Option<String>,
    /// Only a package's file of publishers has this, and `publisher_set` reads it there.
    #[serde(rename = "replaces")]
    _replaces: Option<IgnoredAny>,
}

impl TryFrom<String> for Window {
    type Error = String;

    fn try_from(text: String) -> Result<Window, String> {
        let Some((from, until)) = parse_span(&text) else {
            return Err(format!("{text:?} is no window such as 02:00-05:00"));
        };

        // A run of the timer counts by the start of its quarter of an hour.
        let length_minutes = (until + DAY_MINUTES - from) % DAY_MINUTES;
        if from.next_multiple_of(15) >= from + length_minutes {
            return Err(format!(
                "the window {text:?} would never open: it must contain a full quarter of an hour, such as 02:15"
            ));
        }
        Ok(Window { from: format_minute(from), until: format_minute(until) })
    }
}

/// The start and the end of a window, as minutes of the day. `None` if they are the same.
fn parse_span(text: &str) -> Option<(u64, u64)> {
    let (from, until) = text.split_once(['-', '–', '—']).or_else(|| text.split_once(" to "))?;
    let from = parse_minute(from)?;
    let until = parse_minute(until)?;
    (from != until).then_some((from, until))
}

/// The minute of the day for a time such as `2`, `02:15` or `2.15`. `24:00` is minute 0.
fn parse_minute(text: &str) -> Option<u64> {
    let text = text.trim();
    let (hours, minutes) = text.split_once([':', '.']).unwrap_or((text, "00"));
    if minutes.len() != 2 {
        return None;
    }

    let hours = parse_unsigned(hours).ok()?;
    let minutes = parse_unsigned(minutes).ok()?;
    match (hours, minutes) {
        (0..24, 0..60) => Some(hours * 60 + minutes),
        (24, 0) => Some(0),
        _ => None,
    }
}

/// A minute of the day as `HHMM`.
fn format_minute(minute: u64) -> String {
    format!("{:02}{:02}", minute / 60, minute % 60)
}

impl Window {
    /// Whether a time such as `0215` lies in the window.
    pub(crate) fn has(&self, now: &str) -> bool {
        let from = self.from.as_str();
        let until = self.until.as_str();
        if from <= until { from <= now && now < until } else { from <= now || now < until }
    }

    /// Whether a run of the timer at this time may begin an update. Each board has its own minute
    /// of the quarter hour, so a short window would never open for some if we went by that minute.
    pub(super) fn has_run_at(&self, now: &str) -> bool {
        let Ok(time) = parse_unsigned(now) else { return false };
        let hours = time / 100;
        let minutes = time % 100;
        self.has(&format!("{hours:02}{:02}", minutes / 15 * 15))
    }
}

impl Settings {
    /// Reads the settings from `path`, or from [`FILE`] by default.
    pub fn read(path: Option<&Path>) -> Result<Settings, CommandError> {
        let path = path.unwrap_or(Path::new(FILE));
        let text = stored_toml::read(path, FILE_BYTES_MAX, "settings").map_err(|failure| {
            match failure.exit() {
                Exit::Missing => {
                    let name = path.display();
                    let message =
                        format!("there is no {name}, so no publisher of updates is trusted");
                    CommandError::new(Exit::Missing, "file_missing", message)
                        .action(how_to_trust_publishers())
                }
                // Do not advise `chown`: whoever owns this file can choose what is installed as root.
                Exit::Permission => failure.action(format!("sudo chmod 644 {}", path.display())),
                _ => failure,
            }
        })?;
        Settings::parse(&text).map_err(|why| {
            let message = format!("{}: {why}", path.display());
            CommandError::new(Exit::Configuration, "configuration", message)
                .action(SEE_MANUAL_ADVICE)
        })
    }

    /// Parses the text of a settings file, or describes the mistake in it.
    pub(crate) fn parse(text: &str) -> Result<Settings, String> {
        let written: RawSettings =
            toml::from_str(text).map_err(|error| toml_error::describe(text, &error))?;
        let RawSettings { source, keys, names, channel, policy, window, trial, .. } = written;

        let trial = match trial {
            Some(trial) => duration::parse(&trial).map_err(|why| format!("trial: {why}"))?,
            None => TRIAL,
        };
        if trial < TRIAL_DURATION_MIN {
            return Err("trial: the node needs some time to start".to_owned());
        }

        if keys.is_empty() || keys.len() > PUBLISHER_KEYS_MAX {
            return Err(format!("keys: expected 1 to {PUBLISHER_KEYS_MAX} keys"));
        }
        if keys.iter().any(|key| is_secret_key(key)) {
            return Err(
                "keys: one of them is a secret key; take the line of minisign.pub".to_owned()
            );
        }
        if let Some(names) = names
            && (names.len() != keys.len() || !names.iter().all(|name| is_valid_name(name)))
        {
            return Err("names: expected one name for each key, and none empty".to_owned());
        }

        let parsed = keys.iter().map(|key| parse_key(key)).collect::<Result<Vec<_>, _>>()?;
        // With a duplicate key, one signature would count twice.
        if let Some(key) = find_duplicate_key(&keys) {
            return Err(format!("keys: {key} is listed twice"));
        }

        let channel = channel.unwrap_or_else(|| "stable".to_owned());
        let policy = policy.unwrap_or(Policy::Auto);
        Ok(Settings { source, keys: parsed, channel, policy, window, trial })
    }
}

fn is_valid_name(name: &str) -> bool {
    !name.trim().is_empty() && !name.contains(char::is_control)
}

fn parse_key(key: &str) -> Result<PublicKey, String> {
    PublicKey::from_base64(key.trim())
        .map_err(|_| format!("keys: {key:?} is no public key of minisign, such as RWQf6LRC…"))
}

/// The first key that repeats an earlier one. Keys are compared without their ids.
fn find_duplicate_key(keys: &[String]) -> Option<&String> {
    let mut seen = BTreeSet::new();
    for key in keys {
        let without_id = key.trim().get(KEY_ID_CHARS..);
        let is_new = seen.insert(without_id);
        if !is_new {
            return Some(key);
        }
    }
    None
}

/// What is wrong with the owner or the mode of [`FILE`], if anything.
pub(super) fn permission_problem() -> Option<CommandError> {
    let file = Path::new(FILE).metadata().ok()?;
    let forbidden_bits = if file.gid() == 0 { 0o002 } else { 0o022 };
    let message = if file.uid() != 0 || file.mode() & forbidden_bits != 0 {
        format!("users other than root can add publishers to {FILE}")
    } else if file.mode() & 0o004 == 0 {
        format!("the service that fetches releases cannot read {FILE}")
    } else {
        return None;
    };
    let action = format!("run `sudo chown root {FILE}` and `sudo chmod 644 {FILE}`");
    Some(CommandError::new(Exit::Permission, "permission", message).action(action))
}

/// The next step on a machine without settings.
pub fn how_to_trust_publishers() -> &'static str {
    if Publishers::of_this_machine().state == PublishersState::Offered {
        "`sudo hypernode update enable` trusts the package's publishers"
    } else {
        SEE_MANUAL_ADVICE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_window_opens_once_whatever_minute_a_board_has() {
        let window = Window::try_from("02:10-02:20".to_owned()).expect("a window");
        for minute in 0..15 {
            let runs = [0, 15, 30, 45].map(|quarter| format!("02{:02}", quarter + minute));
            assert_eq!(runs.map(|it| window.has_run_at(&it)), [false, true, false, false]);
        }
    }

    #[test]
    fn window_is_a_part_of_the_day_and_may_go_over_midnight() {
        let window = |text: &str| Window::try_from(text.to_owned());
        let night = window("02:00-05:30").expect("a window");
        assert_eq!(
            ["0159", "0200", "0529", "0530"].map(|now| night.has(now)),
            [false, true, true, false]
        );
        let late = window("23:00-01:00").expect("a window");
        assert_eq!(
            ["2259", "2300", "0059", "0100"].map(|now| late.has(now)),
            [false, true, true, false]
        );
        for typed in ["2:00-5:00", "02:00 – 05:00", "2-5", "2.00 to 5.00"] {
            assert_eq!(window(typed), window("02:00-05:00"), "{typed}");
        }
        assert_eq!(window("22:00-24:00"), window("22:00-00:00"));
        assert!(window("23:55-00:01").is_ok(), "the timer comes at midnight");
        for bad in
            ["", "02:00-02:00", "02:00", "02:00-24:01", "02:60-03:00", "+2:00-05:00", "02:05-02:15"]
        {
            assert!(window(bad).is_err(), "{bad:?}");
        }
    }
}
