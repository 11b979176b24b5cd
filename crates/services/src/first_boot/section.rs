//! Turns each section of `rpi-preseed.toml` into changes to the system.
//!
//! The format is that of Raspberry Pi's package `rpi-preseed`, because Imager writes it. Sections
//! that only Raspberry Pi OS knows, such as Raspberry Pi Connect, are ignored. A misspelt key is a
//! mistake: its owner would wait for an effect that never comes. The most important thing is that
//! the owner can log in: then he can correct everything else.

use std::ops::Range;
use std::path::Path;

use hypernode_cli_support::input::stored_toml;
use hypernode_node::disk::toml_error;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use toml::{Table, Value};

use super::change::{SystemChange, SystemChangeError};
use super::setup_request::{SetupRequest, ValidationError};
use super::wlan::{Wlan, WlanError};
use super::{join, ssh_key};
use crate::update::settings::{self, Settings};

/// The known sections, in the order in which they are applied. A user must exist before its SSH key
/// is added.
const KNOWN_SECTIONS: [&str; 7] =
    ["system", "locale", "user", "ssh", "wlan", "hypernode", "update"];
/// Sections that only Raspberry Pi OS knows.
const IGNORED_SECTIONS: [&str; 9] = [
    "boot",
    "ca_certificates",
    "connect",
    "ethernet",
    "interfaces",
    "mounts",
    "packages",
    "runcmd",
    "time",
];
/// Says whether a password is enough to log in. Of two files that disagree sshd takes the first.
/// While it is missing nobody can log in.
pub(crate) const SSHD_CONFIG_FILE: &str = "/etc/ssh/sshd_config.d/10-first-boot.conf";
const ZONEINFO_DIR: &str = "/usr/share/zoneinfo";
/// Time zones that Imager offers and a card has, but the machine that checks a file may lack: old
/// names, which newer systems put into a package of their own, and the youngest zones.
const RARE_ZONES: &str = "America/Godthab America/Virgin Europe/Kiev Etc/GMT+0 Etc/GMT-0 Etc/Universal Etc/Zulu GMT+0 GMT-0 GMT0 \
    Greenwich Universal Zulu America/Ciudad_Juarez America/Coyhaique America/Nuuk Europe/Kyiv Pacific/Kanton";
/// The accounts of programs on a card, besides those of systemd. They are listed, since a file may
/// be checked on another machine.
const SYSTEM_ACCOUNTS: &str = "root daemon bin sys sync games man lp mail news uucp proxy www-data backup list irc _apt nobody \
    messagebus sshd hypernode hypernode-update hypernode-watch";
/// The user ids of people's accounts. All other ids belong to system accounts.
const USER_IDS: Range<u32> = 1_000..60_000;

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ParsedSection {
    Changes(Vec<SystemChange>),
    /// The section is for Raspberry Pi OS only.
    Ignored,
}

/// Why a section is not applied. In the report, each message follows the name of its section.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SectionError {
    #[error("is no section: there are {}", KNOWN_SECTIONS.join(", "))]
    UnknownSection,
    #[error("is the name of a section: write it in brackets, on a line of its own")]
    NotInBrackets,
    #[error("{key}: {}", stored_toml::BACKSLASH_ERROR)]
    ControlCharacter { key: String },
    #[error("{key}: has to be true or false, without quotes")]
    ExpectedBoolean { key: String },
    #[error("{key}: a list has to be in brackets: {key} = [\"…\"]")]
    ExpectedList { key: String },
    #[error("{key}: a text has to be in quotes: {key} = \"…\"")]
    ExpectedText { key: String },
    /// The message of the parser that has refused the section.
    #[error("{0}")]
    Malformed(String),
    #[error("hostname: {0:?} has to be of letters, digits and dashes")]
    BadHostname(String),
    #[error("timezone: there is no {0:?}; one is Europe/Berlin")]
    UnknownTimeZone(String),
    #[error("name: {0:?} has to be of small letters and digits")]
    BadUserName(String),
    #[error("name: {0:?} is too long; Linux allows 32 characters")]
    LongUserName(String),
    #[error("name: {0:?} is no account for a person; choose another")]
    SystemAccount(String),
    #[error("password: this is none")]
    BadPassword,
    #[error(
        "authorized_keys: this is a private key, which should stay on your computer; take the \
         line in the file that ends in .pub"
    )]
    PrivateKey,
    #[error(
        "authorized_keys: there is no whole public key, such as the line in \
         ~/.ssh/id_ed25519.pub on your computer, so nobody could log in"
    )]
    NoPublicKey,
    #[error("there is nobody to log in: add [user] name")]
    NoLoginUser,
    /// Why the file that `join` names cannot be used.
    #[error("join: {0}")]
    NetworkFile(String),
    #[error(transparent)]
    Wlan(#[from] WlanError),
    #[error(transparent)]
    Hypernode(#[from] ValidationError),
    #[error(transparent)]
    Change(#[from] SystemChangeError),
}

/// The user accounts of this machine. In a dry run they are not read, since the file may be checked
/// on another machine than the board.
#[derive(Debug, Default)]
pub(crate) struct Accounts {
    /// The contents of `/etc/passwd` and `/etc/group`.
    etc_passwd: String,
    etc_group: String,
    /// The person who may log in: the one that the file names, or who is there already.
    login_user: Option<String>,
    /// Whether the login user has a password, in the file or on this machine.
    has_password: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SystemSection {
    hostname: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LocaleSection {
    timezone: Option<String>,
    /// Imager writes this, and our boards have no keyboard.
    #[serde(rename = "keymap")]
    _keymap: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct UserSection {
    name: String,
    password: Option<String>,
    #[serde(default)]
    password_encrypted: bool,
    #[serde(default)]
    passwordless_sudo: bool,
    #[serde(default)]
    groups: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SshSection {
    /// Imager writes this section only when it is true.
    #[serde(rename = "enabled")]
    _enabled: Option<bool>,
    #[serde(default)]
    password_authentication: bool,
    #[serde(default)]
    authorized_keys: Vec<String>,
}

/// The position of a section in the order in which sections are applied.
pub(crate) fn section_position(name: &str) -> usize {
    KNOWN_SECTIONS.iter().position(|known| *known == name).unwrap_or(KNOWN_SECTIONS.len())
}

/// Turns a section into changes, or describes the mistake in it.
pub(crate) fn parse(
    name: &str,
    section: Value,
    accounts: &Accounts,
) -> Result<ParsedSection, SectionError> {
    if KNOWN_SECTIONS.contains(&name)
        && let Some(key) = find_key_with_control_character(&section)
    {
        return Err(SectionError::ControlCharacter { key: key.to_owned() });
    }

    let changes = match name {
        "system" => read::<SystemSection>(section)?.changes()?,
        "locale" => read::<LocaleSection>(section)?.changes()?,
        "user" => read::<UserSection>(section)?.changes(accounts)?,
        "ssh" => read::<SshSection>(section)?.changes(accounts)?,
        "wlan" => read::<Wlan>(section)?.changes()?,
        "hypernode" => hypernode_section_changes(section)?,
        "update" => update_section_changes(&read(section)?)?,
        _ if IGNORED_SECTIONS.contains(&name) => return Ok(ParsedSection::Ignored),
        _ => return Err(SectionError::UnknownSection),
    };
    Ok(ParsedSection::Changes(changes))
}

/// The first key whose text has a control character. `join` may have several lines, and is skipped.
fn find_key_with_control_character(section: &Value) -> Option<&str> {
    for (key, value) in section.as_table()? {
        if key != "join" && value.as_str().is_some_and(|text| text.contains(char::is_control)) {
            return Some(key.as_str());
        }
    }
    None
}

fn is_type_error(message: &str) -> bool {
    message.starts_with("invalid type")
}

fn read<T: DeserializeOwned>(section: Value) -> Result<T, SectionError> {
    let error = match section.clone().try_into::<T>() {
        Ok(known) => return Ok(known),
        Err(error) => error.message().replace('`', "\""),
    };
    if !is_type_error(&error) {
        return Err(SectionError::Malformed(toml_error::without_value(&error)));
    }
    // The parser's message shows the value, which may be a password without its quotes. So we try
    // each key alone, and name only the key that is wrong.
    let wrong = section.as_table().into_iter().flatten().find_map(|(key, value)| {
        let alone = Table::from_iter([(key.clone(), value.clone())]);
        let error = alone.try_into::<T>().err().filter(|error| is_type_error(error.message()))?;
        Some((key.clone(), error.message().rsplit("expected ").next()?.to_owned()))
    });
    let Some((key, expected)) = wrong else { return Err(SectionError::NotInBrackets) };
    Err(match expected.as_str() {
        "a boolean" => SectionError::ExpectedBoolean { key },
        "a sequence" => SectionError::ExpectedList { key },
        _ => SectionError::ExpectedText { key },
    })
}

/// The section `[hypernode]` has a setup request, or the line that lets the owner set a new
/// password, or both.
fn hypernode_section_changes(mut section: Value) -> Result<Vec<SystemChange>, SectionError> {
    let mut changes = Vec::new();
    if let Some(table) = section.as_table_mut() {
        match table.remove("reset_password") {
            None => {}
            Some(Value::Boolean(is_wanted)) => {
                if is_wanted {
                    changes.push(SystemChange::OpenClaim);
                }
                if table.is_empty() {
                    return Ok(changes);
                }
            }
            Some(_) => {
                return Err(SectionError::ExpectedBoolean { key: "reset_password".to_owned() });
            }
        }
    }
    let setup_request = read::<SetupRequest>(section)?.validated()?;
    changes.push(join::save(&setup_request));
    Ok(changes)
}

/// The section `[update]` becomes the settings of `hypernode update`, word for word.
fn update_section_changes(section: &Table) -> Result<Vec<SystemChange>, SectionError> {
    let text = section.to_string();
    if let Err(why) = Settings::parse(&text) {
        // The number of the line points into a file that the owner has never seen.
        return Err(SectionError::Malformed(strip_line_number(&why).unwrap_or(&why).to_owned()));
    }
    Ok(vec![SystemChange::file(settings::FILE, text)])
}

/// The rest of a message that begins with "line N: ".
fn strip_line_number(message: &str) -> Option<&str> {
    let (_, rest) = message.strip_prefix("line ")?.split_once(": ")?;
    Some(rest)
}

impl Accounts {
    /// Finds the login user. This machine's accounts are read only if `of_this_machine` is set.
    pub(crate) fn new(sections: &Table, of_this_machine: bool) -> Accounts {
        let read = |path| {
            if of_this_machine {
                std::fs::read_to_string(path).unwrap_or_default()
            } else {
                String::new()
            }
        };
        let mut accounts = Accounts {
            etc_passwd: read("/etc/passwd"),
            etc_group: read("/etc/group"),
            ..Accounts::default()
        };

        let login_user = user_setting(sections, "name").or_else(|| accounts.first_person());
        if let Some(name) = login_user.map(str::to_owned)
            && accounts.check_user_name(&name).is_ok()
        {
            let hash_prefix = format!("{name}:$");
            accounts.has_password = user_setting(sections, "password").is_some()
                || read("/etc/shadow").lines().any(|line| line.starts_with(&hash_prefix));
            accounts.login_user = Some(name);
        }
        accounts
    }

    /// The name of the first account on this machine that belongs to a person.
    fn first_person(&self) -> Option<&str> {
        let line = self
            .etc_passwd
            .lines()
            .find(|line| uid(line).is_some_and(|uid| USER_IDS.contains(&uid)))?;
        line.split(':').next()
    }

    pub(crate) fn login_user(&self) -> Option<&str> {
        self.login_user.as_deref()
    }

    /// Whether a person can have this name here.
    fn check_user_name(&self, name: &str) -> Result<(), SectionError> {
        let is_plain = name
            .chars()
            .all(|letter| letter.is_ascii_lowercase() || "0123456789_-".contains(letter));
        let begins_well =
            name.starts_with(|letter: char| letter.is_ascii_lowercase() || letter == '_');
        if !begins_well || !is_plain {
            return Err(SectionError::BadUserName(name.to_owned()));
        }
        if name.len() > 32 {
            return Err(SectionError::LongUserName(name.to_owned()));
        }
        let is_system = SYSTEM_ACCOUNTS.split(' ').any(|account| account == name)
            || name.starts_with("systemd-");
        if is_system || self.uid_of(name).is_some_and(|uid| !USER_IDS.contains(&uid)) {
            return Err(SectionError::SystemAccount(name.to_owned()));
        }
        Ok(())
    }

    fn uid_of(&self, name: &str) -> Option<u32> {
        self.etc_passwd.lines().find(|line| line.split(':').next() == Some(name)).and_then(uid)
    }

    fn has_group(&self, name: &str) -> bool {
        self.etc_group.lines().any(|line| line.split(':').next() == Some(name))
    }
}

/// The text of a key in the section `[user]`.
fn user_setting<'a>(sections: &'a Table, key: &str) -> Option<&'a str> {
    sections.get("user")?.get(key)?.as_str()
}

/// The user id in a line of `/etc/passwd`.
fn uid(line: &str) -> Option<u32> {
    line.split(':').nth(2)?.parse().ok()
}

impl SystemSection {
    fn changes(self) -> Result<Vec<SystemChange>, SectionError> {
        let name = self.hostname;
        let is_plain = name.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '-');
        if name.is_empty() || name.len() > 63 || !is_plain || name.starts_with('-') {
            return Err(SectionError::BadHostname(name));
        }
        let file = SystemChange::file("/etc/hostname", format!("{name}\n"));
        Ok(vec![file, SystemChange::command(&["hostname", &name])])
    }
}

impl LocaleSection {
    fn changes(self) -> Result<Vec<SystemChange>, SectionError> {
        let Some(zone) = self.timezone else { return Ok(Vec::new()) };
        let path = Path::new(ZONEINFO_DIR).join(&zone);
        let is_plain = zone.split('/').all(|part| !part.is_empty() && !part.starts_with('.'));
        let is_rare = RARE_ZONES.split(' ').any(|rare| rare == zone);
        let is_unknown = Path::new(ZONEINFO_DIR).is_dir() && !path.is_file() && !is_rare;
        if !is_plain || is_unknown {
            return Err(SectionError::UnknownTimeZone(zone));
        }
        let path = path.display().to_string();
        Ok(vec![SystemChange::command(&["ln", "-sfn", &path, "/etc/localtime"])])
    }
}

impl UserSection {
    fn changes(self, accounts: &Accounts) -> Result<Vec<SystemChange>, SectionError> {
        let UserSection { name, password, password_encrypted, passwordless_sudo, groups } = self;
        accounts.check_user_name(&name)?;

        let mut changes = Vec::new();
        if accounts.uid_of(&name).is_none() {
            // useradd fails if a group has the name already, such as `operator`. That person gets
            // the group `users`.
            let group = if accounts.has_group(&name) { "--no-user-group" } else { "--user-group" };
            let words = ["useradd", "--create-home", group, "--shell", "/bin/bash", &name];
            changes.push(SystemChange::command(&words));
        }
        // The power may have gone before useradd had made the home directory, or before it had
        // given it to the user.
        changes.push(SystemChange::command(&["mkhomedir_helper", &name]));
        let home = format!("/home/{name}");
        changes.push(SystemChange::command(&["install", "-d", "-o", &name, "-m", "700", &home]));

        // Whoever has only a key has no password that sudo could ask for.
        let sudo_asks_password = password.is_some() && !passwordless_sudo;
        if let Some(password) = password {
            let is_hash = password.starts_with('$') && !password.contains(':');
            if password.is_empty()
                || password.contains(char::is_control)
                || (password_encrypted && !is_hash)
            {
                return Err(SectionError::BadPassword);
            }
            let words: &[&str] =
                if password_encrypted { &["chpasswd", "--encrypted"] } else { &["chpasswd"] };
            changes.push(SystemChange::command_with_stdin(words, format!("{name}:{password}\n")));
        }

        // An empty file takes back what an earlier start has allowed.
        let text = if sudo_asks_password {
            String::new()
        } else {
            format!("{name} ALL=(ALL) NOPASSWD: ALL\n")
        };
        let path = format!("/etc/sudoers.d/first-boot-{name}").into();
        changes.push(SystemChange::File { path, text, mode: 0o440 });

        // The group `hypernode` gives access to the node's socket. Groups that exist only on
        // Raspberry Pi OS are skipped.
        let groups = groups.iter().map(String::as_str).chain(["sudo", "hypernode"]);
        for group in groups.filter(|group| accounts.has_group(group)) {
            changes.push(SystemChange::command(&["usermod", "--append", "--groups", group, &name]));
        }
        Ok(changes)
    }
}

impl SshSection {
    fn changes(self, accounts: &Accounts) -> Result<Vec<SystemChange>, SectionError> {
        let mut changes = Vec::new();

        let keys = self.authorized_keys.join("\n").replace('\r', "") + "\n";
        if keys.contains("PRIVATE KEY") {
            return Err(SectionError::PrivateKey);
        }
        // One valid line is enough. Raspberry Pi Imager copies all lines of a file of keys, comments
        // too, and sshd skips those that are no keys.
        let has_key = keys.lines().any(ssh_key::is_valid);
        let takes_password = self.password_authentication && accounts.has_password;
        let needs_key = !self.authorized_keys.is_empty() || !takes_password;
        if needs_key && !has_key {
            return Err(SectionError::NoPublicKey);
        }

        if has_key {
            let login_user = accounts.login_user().ok_or(SectionError::NoLoginUser)?;
            // Write as the user, so that a symlink in the home directory cannot redirect a write by
            // root.
            let script = format!(
                "umask 077; cd ~{login_user} && mkdir -p .ssh && cat > .ssh/new && mv .ssh/new .ssh/authorized_keys"
            );
            changes.push(SystemChange::command_with_stdin(
                &["runuser", "-u", login_user, "--", "sh", "-c", &script],
                keys,
            ));
        }

        let choice = if self.password_authentication { "yes" } else { "no" };
        changes.push(SystemChange::file(
            SSHD_CONFIG_FILE,
            format!("PasswordAuthentication {choice}\n"),
        ));
        Ok(changes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn person_with_the_name_of_a_group_gets_no_group_of_that_name() {
        let accounts = Accounts { etc_group: "operator:x:37:\n".to_owned(), ..Accounts::default() };
        for (name, group) in [("operator", "--no-user-group"), ("anna", "--user-group")] {
            let section = Table::from_iter([("name".to_owned(), name.into())]);
            let user = read::<UserSection>(section.into()).expect("it is right");
            let words = ["useradd", "--create-home", group, "--shell", "/bin/bash", name];
            assert_eq!(
                user.changes(&accounts).expect("it is right")[0],
                SystemChange::command(&words)
            );
        }
    }
}
