//! The keys that a network file trusts besides its founders: readers, who tell nodes without a
//! ledger who is registered (`docs/protocol.md` §25), and restart keys, which can name new voters
//! when too many are gone (§2).
//!
//! Neither is part of the network's definition, so a running network can add them and keep its id.
//! A file without the table `[rules]` has them as comments.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::{Network, NetworkError, Source};
use crate::types::host_port::HostPort;
use crate::types::key::PublicKey;

/// The most readers of one node. It asks each of them in every round.
pub(super) const READERS_MAX: usize = 9;
/// The most restart keys of a network. A restart carries up to one signature of each.
pub(crate) const RESTART_KEYS_MAX: usize = 9;

const READER_LABEL: &str = "Ledger reader";
const RESTART_KEY_LABEL: &str = "Restart key";

/// A node with a PoW ledger, whose word on the registry counts. Its text is `PUBLIC-KEY@HOST:PORT`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LedgerReader {
    pub key: PublicKey,
    pub host: HostPort,
}

impl LedgerReader {
    /// The reader that has this key and listens at this host.
    pub fn new(key: PublicKey, host: HostPort) -> LedgerReader {
        LedgerReader { key, host }
    }

    /// Reads a list of different readers, with commas, semicolons or spaces between them.
    pub fn parse_list(text: &str) -> Result<Vec<LedgerReader>, String> {
        let words = text.split([',', ';']).flat_map(str::split_whitespace);
        let readers: Vec<LedgerReader> = words.map(str::parse).collect::<Result<_, _>>()?;
        let keys: Vec<PublicKey> = readers.iter().map(|reader| reader.key).collect();
        check_list(&keys, READERS_MAX).map_err(|error| error.to_string())?;
        Ok(readers)
    }
}

impl FromStr for LedgerReader {
    type Err = String;

    fn from_str(text: &str) -> Result<LedgerReader, String> {
        let Some((key, host)) = text.split_once('@') else {
            return Err(format!("expected PUBLIC-KEY@HOST, not {:?}", text.trim()));
        };
        Ok(LedgerReader { key: parse_key(key)?, host: HostPort::typed(host.trim())? })
    }
}

impl fmt::Display for LedgerReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.key, self.host)
    }
}

impl Network {
    /// Whether the network names this key as a reader. Readers that this node is configured to ask in
    /// their place do not count.
    pub fn is_reader(&self, key: &PublicKey) -> bool {
        self.readers.iter().any(|reader| reader.key == *key)
    }

    /// The readers. A node without a fresh ledger believes what more than half of them say.
    pub fn readers(&self) -> &[LedgerReader] {
        &self.readers
    }

    /// The restart keys. More than half of them can list a checkpoint for all nodes.
    pub fn restart_keys(&self) -> &[PublicKey] {
        &self.restart_keys
    }

    /// Replaces the readers. The network keeps its id.
    pub fn set_readers(&mut self, readers: Vec<LedgerReader>) -> Result<(), NetworkError> {
        let keys: Vec<PublicKey> = readers.iter().map(|reader| reader.key).collect();
        self.check_trusted_keys(self.key_or_label("readers", READER_LABEL), &keys, READERS_MAX)?;
        self.readers = readers;
        Ok(())
    }

    /// Replaces the restart keys. The network keeps its id.
    pub fn set_restart_keys(&mut self, keys: Vec<PublicKey>) -> Result<(), NetworkError> {
        self.check_trusted_keys(
            self.key_or_label("restart_keys", RESTART_KEY_LABEL),
            &keys,
            RESTART_KEYS_MAX,
        )?;
        self.restart_keys = keys;
        Ok(())
    }

    /// Takes the values of the keys `readers` and `restart_keys`.
    pub(super) fn parse_trusted_keys(
        &mut self,
        readers: &[String],
        restart_keys: &[String],
    ) -> Result<(), NetworkError> {
        self.set_readers(parse_items("readers", readers, str::parse)?)?;
        self.set_restart_keys(parse_items("restart_keys", restart_keys, parse_key)?)
    }

    /// What an error calls a value in this network's file.
    pub(super) fn key_or_label(&self, key: &'static str, label: &'static str) -> &'static str {
        if self.genesis_rules.is_some() { key } else { label }
    }

    /// Adds the readers and restart keys from the comments of a network file.
    pub(super) fn read_trusted_keys(&mut self, text: &str) -> Result<(), NetworkError> {
        let readers = parse_comments(text, READER_LABEL, str::parse)?;
        self.set_readers([self.readers.clone(), readers].concat())?;
        let keys = parse_comments(text, RESTART_KEY_LABEL, parse_key)?;
        self.set_restart_keys([self.restart_keys.clone(), keys].concat())
    }

    /// The lines that `read_trusted_keys` reads.
    pub(super) fn trusted_key_lines(&self) -> String {
        let readers = self.readers.iter().map(|reader| format!("# {READER_LABEL}: {reader}\n"));
        let keys = self.restart_keys.iter().map(|key| format!("# {RESTART_KEY_LABEL}: {key}\n"));
        readers.chain(keys).collect()
    }

    fn check_trusted_keys(
        &self,
        label: &'static str,
        keys: &[PublicKey],
        max: usize,
    ) -> Result<(), NetworkError> {
        if !keys.is_empty() && self.source != Source::Ledger {
            let why = "only for source = \"ledger\"".to_owned();
            return Err(NetworkError::Value { key: label, item: None, why });
        }
        check_list(keys, max).map_err(|error| NetworkError::Value {
            key: label,
            item: error.position(),
            why: error.to_string(),
        })
    }
}

/// What is wrong with a list of readers or restart keys.
#[derive(Debug, thiserror::Error)]
enum KeyListError {
    #[error("{given} are given, and {max} are possible")]
    TooMany { given: usize, max: usize },
    #[error("{key} is there twice")]
    Duplicate { key: PublicKey, at: usize },
}

impl KeyListError {
    /// The position in the list of the key that is wrong.
    fn position(&self) -> Option<usize> {
        match self {
            KeyListError::TooMany { .. } => None,
            KeyListError::Duplicate { at, .. } => Some(*at),
        }
    }
}

/// Refuses too many keys, and a key that would count twice.
fn check_list(keys: &[PublicKey], max: usize) -> Result<(), KeyListError> {
    if keys.len() > max {
        return Err(KeyListError::TooMany { given: keys.len(), max });
    }
    for (at, key) in keys.iter().enumerate() {
        if keys[..at].contains(key) {
            return Err(KeyListError::Duplicate { key: *key, at });
        }
    }
    Ok(())
}

/// Finds the comments that have the label of a reader or of a restart key. Yields the number of
/// each line, and whether its value resembles a key. If it does not, the line is somebody's note.
pub fn key_comments(text: &str) -> impl Iterator<Item = (usize, bool)> {
    let comments =
        labelled_comments(text, READER_LABEL).chain(labelled_comments(text, RESTART_KEY_LABEL));
    comments.map(|(line, value)| (line, resembles_key(value)))
}

/// The number and the value of each line `# LABEL: VALUE`. Case and spaces in the label do not
/// matter, and another comment may follow the value.
pub(super) fn labelled_comments<'a>(
    text: &'a str,
    label: &str,
) -> impl Iterator<Item = (usize, &'a str)> + use<'a> {
    let wanted = format!("#{}", normalize_label(label));
    (1..).zip(text.trim_start_matches('\u{feff}').lines()).filter_map(move |(number, line)| {
        let (start, rest) = line.split_once(':')?;
        if normalize_label(start) != wanted {
            return None;
        }
        let value = rest.split_once('#').map_or(rest, |(value, _)| value);
        Some((number, value.trim().trim_matches('"')))
    })
}

fn normalize_label(label: &str) -> String {
    label.to_ascii_lowercase().replace([' ', '\t', '-', '_'], "")
}

/// Whether a text seems meant as a key, even if it is mistyped, cut short, written in groups, or an
/// address. Such a comment must be parsed and refused: if it were ignored as a note, a restart key
/// would be dropped silently.
fn resembles_key(text: &str) -> bool {
    let mut hex_digits = 0;
    for word in text.split(|character: char| !character.is_ascii_alphanumeric()) {
        if word.len() >= 24 && word.bytes().any(|byte| byte.is_ascii_digit()) {
            return true;
        }
        if word.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            // Eight digits alone may be a date.
            if word.len() >= 8 && word.bytes().any(|byte| !byte.is_ascii_digit()) {
                return true;
            }
            hex_digits += word.len();
        }
    }
    hex_digits >= 32
}

type Parser<T> = fn(&str) -> Result<T, String>;

fn parse_comments<T>(text: &str, label: &str, parse: Parser<T>) -> Result<Vec<T>, NetworkError> {
    labelled_comments(text, label)
        .filter(|(_, value)| resembles_key(value))
        .map(|(line, value)| {
            parse(value).map_err(|why| NetworkError::Syntax {
                line: Some(line),
                why: format!("{label}: {why}"),
            })
        })
        .collect()
}

fn parse_items<T>(
    key: &'static str,
    texts: &[String],
    parse: Parser<T>,
) -> Result<Vec<T>, NetworkError> {
    texts
        .iter()
        .enumerate()
        .map(|(item, text)| {
            parse(text).map_err(|why| NetworkError::Value { key, item: Some(item), why })
        })
        .collect()
}

fn parse_key(text: &str) -> Result<PublicKey, String> {
    let text = text.trim();
    text.to_ascii_lowercase().parse().map_err(|_| {
        format!("{text:?} is no public key: `hypernode key show` prints its 64 hex digits")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_lines(lines: &str) -> Result<Network, String> {
        let text = lines.replace("KEY", &"aB".repeat(32)) + &Network::main().to_toml();
        Network::parse(&text).map_err(|error| error.to_string())
    }

    #[test]
    fn readers_and_restart_keys_round_trip_and_keep_the_id() {
        let lines = "\u{feff}#ledger  Reader : KEY @ a.example # Anna\r\n# Restart key: \"KEY\"\n";
        let network = with_lines(lines).expect("it is valid");
        assert_eq!(network.readers()[0].host.to_string(), "a.example:6969");
        assert_eq!(network.restart_keys(), [PublicKey([0xab; 32])]);
        assert_eq!(network.id(), Network::main().id());
        assert_eq!(Network::parse(&network.to_toml()), Ok(network));
    }

    #[test]
    fn labelled_comment_without_anything_like_a_key_is_a_note() {
        let notes =
            "# Ledger reader: the box in the cellar\n# Restart key: anna@example.org, 20261224\n";
        assert_eq!(with_lines(notes), Ok(Network::main()));
        assert_eq!(Vec::from_iter(key_comments(notes)), [(1, false), (2, false)]);
    }

    #[test]
    fn mistaken_line_is_refused_although_it_is_a_comment() {
        for (lines, start) in [
            ("\n# Ledger reader: KEY\n", "line 2: Ledger reader: expected PUBLIC-KEY@HOST"),
            ("# Restart key: 12ab34cd\n", "line 1: Restart key: \"12ab34cd\" is no public key"),
            ("# Restart key: 1OKEY\n", "line 1: Restart key: "),
            ("# Restart key: 12ab 34cd 12ab 34cd 12ab 34cd 12ab 34cd\n", "line 1: Restart key: "),
            ("# Restart key: t8vB5h6Cf3oZPxt8vB5h6Cf3oZPxt8vB5h\n", "line 1: Restart key: "),
            ("# Restart key: KEY\n# Restart key: KEY\n", "Restart key, number 2: "),
        ] {
            let error = with_lines(lines).expect_err("it is wrong");
            assert!(error.starts_with(start), "{error}");
        }
    }
}
