//! Finds errors and probable mistakes in a network file, each with its line.

use std::fmt;
use std::path::Path;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::input::network_file;
use hypernode_cli_support::text::output::Output;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::network::{
    ClockSource, Network, NetworkError, Profile, Source, key_comments,
};
use hypernode_units::date;
use serde::Serialize;
use toml::de::{DeTable, DeValue};

use super::launch_check::{self, Risk};

/// No network began before this, which is in 2001. An earlier origin is a date that was written as
/// a number.
const PLAUSIBLE_ORIGIN_MS_MIN: u64 = 1_000_000_000_000;
/// Slots shorter than this leave a board little time to forge, send and check.
const ADVISED_SLOT_MS_MIN: u64 = 2_000;
const MOVE_KEY: &str = "move the key into `readers` or `restart_keys`";

/// An error or a warning about a network file.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Finding {
    /// The line number, counted from 1, or null if there is none.
    pub line: Option<usize>,
    /// The key concerned, or null for a syntax error.
    pub key: Option<String>,
    pub message: String,
    /// The stable name of a risk at the launch, or null for other findings.
    pub code: Option<&'static str>,
    /// What to do, if the message does not say it.
    pub action: Option<String>,
}

impl Finding {
    /// A risk with its line in the network file.
    pub(super) fn from_risk(lines: &KeyLines<'_>, risk: Risk) -> Finding {
        let Risk { code, key, item, message, action } = risk;
        Finding { code: Some(code), action: Some(action), ..finding(lines, key, item, message) }
    }

    /// Prints the finding as compilers do. `kind` is the word "error" or "warning".
    pub(super) fn print(
        &self,
        file: &Path,
        kind: impl fmt::Display,
        out: &mut Output,
    ) -> Result<(), CommandError> {
        let line = self.line.map(|line| format!(":{line}")).unwrap_or_default();
        out.line(format_args!("{}{line}: {kind}: {self}", file.display()))?;
        if let Some(action) = &self.action {
            out.line(format_args!("    what to do: {action}"))?;
        }
        Ok(())
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.key {
            Some(key) => write!(f, "{key}: {}", self.message),
            None => f.write_str(&self.message),
        }
    }
}

/// Errors and warnings of the text of a network file. A text with an error has no warnings.
pub(crate) fn find_errors_and_warnings(text: &str) -> (Vec<Finding>, Vec<Finding>) {
    match network_file::parse(text) {
        Ok(network) => {
            let placeholders = find_placeholder_keys(&network, text);
            if !placeholders.is_empty() {
                return (placeholders, Vec::new());
            }

            let mut findings = ignored_keys(&network, text);
            findings.extend(doubtful_comments(&network, text));
            findings.extend(warnings(&network, text));
            (Vec::new(), findings)
        }
        Err(NetworkError::Syntax { line, why }) => {
            (vec![Finding { line, message: why, ..Finding::default() }], Vec::new())
        }
        Err(NetworkError::Value { key, item, why }) => {
            (vec![finding(&KeyLines::new(text), key, item, why)], Vec::new())
        }
    }
}

/// The keys of a coin's network that repeat one byte, as in the example file. Nobody has their
/// secret keys, so those founders, readers and keepers could never sign.
fn find_placeholder_keys(network: &Network, text: &str) -> Vec<Finding> {
    if network.source != Source::Ledger {
        return Vec::new();
    }
    let founders =
        network.founders.iter().map(|founder| ("founders.public_key", founder.public_key));
    let readers = network.readers().iter().map(|reader| ("readers", reader.key));
    let keepers = network.restart_keys().iter().map(|key| ("restart_keys", *key));

    let mut findings = Vec::new();
    for (name, key) in founders.chain(readers).chain(keepers) {
        let repeats_one_byte = key.0.iter().all(|byte| *byte == key.0[0]);
        if !repeats_one_byte {
            continue;
        }
        let digits = key.to_string();
        let is_founder = name.starts_with("founders");
        let mut lines = (1..).zip(text.lines()).filter(|(_, line)| {
            line.contains(&digits) && line.contains("public_key") == is_founder
        });

        findings.push(Finding {
            line: lines.next().map(|(number, _)| number),
            key: Some(name.to_owned()),
            message: format!("{}… is a placeholder, and nobody has its secret key", &digits[..8]),
            code: Some("placeholder_key"),
            action: Some("put in the key that `hypernode key new FILE` prints".to_owned()),
        });
    }
    findings
}

/// Warns of comments with a key that the network does not use. Readers and restart keys may be
/// written as comments, so the parser takes one with a mistyped label for an ordinary comment.
fn ignored_keys(network: &Network, text: &str) -> Vec<Finding> {
    if network.source != Source::Ledger {
        return Vec::new();
    }
    let action = if network.begins_with_todays_rules() {
        MOVE_KEY
    } else {
        "begin it with \"# Ledger reader:\" or \"# Restart key:\""
    };

    let mut findings = Vec::new();
    for (at, line) in text.lines().enumerate() {
        let is_comment = line.trim_start().starts_with('#');
        if is_comment && line.split([' ', ':', '@', '"']).any(|word| is_unused_key(network, word)) {
            findings.push(Finding {
                line: Some(at + 1),
                message: "the key in this comment has no effect".to_owned(),
                action: Some(action.to_owned()),
                ..Finding::default()
            });
        }
    }
    findings
}

/// Whether a word looks like a public key, and is no id, restart key or reader of the network.
fn is_unused_key(network: &Network, word: &str) -> bool {
    let Ok(key) = word.to_ascii_lowercase().parse::<PublicKey>() else { return false };
    let is_id = key.0 == network.id().0
        || network.checkpoints.iter().any(|listed| listed.checkpoint.id().0 == key.0);
    !is_id && !network.restart_keys().contains(&key) && !network.is_reader(&key)
}

/// Warns of notes that look as if they named a key, and of keys that a TOML tool would drop.
fn doubtful_comments(network: &Network, text: &str) -> impl Iterator<Item = Finding> {
    key_comments(text).filter_map(|(line, has_key)| {
        let (message, action) = if !has_key {
            (
                "this comment has no key, so it counts as a note",
                "if it is one, begin it with other words",
            )
        } else if network.begins_with_todays_rules() {
            ("a tool that rewrites the file may drop this comment with its key", MOVE_KEY)
        } else {
            return None;
        };
        Some(Finding {
            line: Some(line),
            message: message.to_owned(),
            action: Some(action.to_owned()),
            ..Finding::default()
        })
    })
}

fn finding(lines: &KeyLines<'_>, key: &str, item: Option<usize>, message: String) -> Finding {
    Finding {
        line: lines.line_of(key, item),
        key: Some(key.to_owned()),
        message,
        ..Finding::default()
    }
}

fn warnings(network: &Network, text: &str) -> Vec<Finding> {
    let lines = KeyLines::new(text);
    let mut found = Vec::new();
    let mut warn = |key: &str, item: Option<usize>, message: String| {
        found.push(finding(&lines, key, item, message));
    };

    let founders = network.founders.len();
    if founders == 0 {
        warn("name", None, "no founders: nobody can forge the first block".to_owned());
    }

    if (1..PLAUSIBLE_ORIGIN_MS_MIN).contains(&network.clock.origin.0) {
        let read = date::format_to_second(network.clock.origin);
        warn(
            "origin",
            None,
            format!(
                "a number means Unix seconds, so this is {read}; write a date as 2027-01-01T18:00:00Z"
            ),
        );
    }

    if network.clock.slot_ms < ADVISED_SLOT_MS_MIN && network.profile != Some(Profile::Programs) {
        warn("slot_seconds", None, "short for boards: 2 or more are advised".to_owned());
    }

    let endpoints = network.founders.iter().filter_map(|founder| founder.endpoint);
    let has_loopback_founder = endpoints.clone().any(|endpoint| endpoint.ip.is_loopback());
    let has_remote_founder = endpoints.clone().any(|endpoint| !endpoint.ip.is_loopback());
    for (number, founder) in network.founders.iter().enumerate() {
        let Some(endpoint @ Endpoint { ip, .. }) = founder.endpoint else {
            continue;
        };
        let item = Some(number);
        if !endpoint.is_dialable() {
            warn("founders.endpoint", item, format!("{ip} cannot be dialled"));
        } else if has_loopback_founder && has_remote_founder {
            let why = "some founders are on loopback, some are not".to_owned();
            warn("founders.endpoint", item, why);
        }
    }

    let constants = &network.constants;
    if founders > 0 && constants.senders_min as usize > founders {
        let why = format!("nobody can forge: there are {founders} founders");
        warn("constants.senders_min", None, why);
    }

    for (key, least) in [
        ("constants.messages_min", constants.messages_min),
        ("constants.senders_min", constants.senders_min),
    ] {
        if least > 0 {
            let why = "without empty blocks, two hostile members can make others lose their votes; \
                set it to 0 (that makes a new network, so a running one has to be founded again)";
            warn(key, None, why.to_owned());
        }
    }

    // Founders on loopback share one machine, so their clocks cannot drift apart.
    if constants.clock == ClockSource::Local && has_remote_founder {
        let why = "with \"local\", nodes sign without a time server, and miss their slots when \
            their clocks drift apart; set it to \"synchronised\" before the network begins";
        warn("constants.clock", None, why.to_owned());
    }

    found.extend(
        launch_check::find_risks(network).into_iter().map(|risk| Finding::from_risk(&lines, risk)),
    );
    found
}

/// Finds the lines of keys in a network file. It parses the text once, since each of thousands of
/// founders may have a finding.
pub(super) struct KeyLines<'a> {
    /// `None` if the text is not TOML.
    document: Option<DeTable<'a>>,
    /// The position of each line break.
    breaks: Vec<usize>,
}

impl<'a> KeyLines<'a> {
    pub(super) fn new(text: &'a str) -> KeyLines<'a> {
        let breaks = text.match_indices('\n').map(|(at, _)| at).collect();
        KeyLines { document: DeTable::parse(text).ok().map(|table| table.into_inner()), breaks }
    }

    /// The line number of a dotted key. If its first part is an array, `item` selects the element.
    fn line_of(&self, key: &str, item: Option<usize>) -> Option<usize> {
        let mut table = self.document.as_ref()?;
        let mut at = None;
        for (depth, part) in key.split('.').enumerate() {
            let entry = table.iter().find(|(name, _)| name.get_ref() == part);
            // A missing key gets the line of its parent table.
            let Some((name, value)) = entry else { break };
            at = Some(name.span().start);
            let value = match (depth, item, value.get_ref()) {
                (0, Some(item), DeValue::Array(list)) => {
                    let Some(value) = list.get(item) else { break };
                    at = Some(value.span().start);
                    value
                }
                _ => value,
            };
            match value.get_ref() {
                DeValue::Table(inner) => table = inner,
                _ => break,
            }
        }
        at.map(|at| self.breaks.partition_point(|position| *position < at) + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = include_str!("../../../../config/main.toml");

    /// The line of the first error after a replacement, and the line where `to` stands.
    fn lines(from: &str, to: &str) -> (Option<usize>, Option<usize>) {
        assert!(FILE.contains(from), "{from} is in the file");
        let text = FILE.replacen(from, to, 1);
        let stands = text.find(to).map(|at| text[..at].matches('\n').count() + 1);
        let (errors, _) = find_errors_and_warnings(&text);
        (errors.first().expect("it is wrong").line, stands)
    }

    #[test]
    fn error_has_the_line_of_its_key() {
        for (from, to) in [
            ("slots = 19", "slots = 0"),
            ("messages_max = 1000", "messages_max = 0"),
            ("step = 60", "step = 0"),
            ("voting_rounds = 168", "voting_rounds = -1"),
            ("source = \"ledger\"", "sauce = \"ledger\""),
            ("[parameters]", "[parameters"),
        ] {
            let (found, stands) = lines(from, to);
            assert_eq!(found, stands, "{to}");
        }
    }

    #[test]
    fn error_in_a_list_has_the_line_of_its_item() {
        let founder = |byte: &str, weight: u8, ip: &str| {
            let key = byte.repeat(31) + "ff";
            format!(
                "\n[[founders]]\npublic_key = \"{key}\"\nweight = {weight}\nendpoint = \"{ip}:1\"\n"
            )
        };
        let base = FILE.lines().count();
        let text = FILE.to_owned() + &founder("01", 1, "10.0.0.1") + &founder("02", 4, "10.0.0.2");
        assert_eq!(find_errors_and_warnings(&text).0[0].line, Some(base + 5 + 4));
        let text = FILE.to_owned() + &founder("01", 1, "10.0.0.1") + &founder("01", 1, "10.0.0.2");
        assert_eq!(find_errors_and_warnings(&text).0[0].line, Some(base + 5 + 3));
        let text = FILE.to_owned() + &founder("01", 1, "10.0.0.1") + &founder("02", 1, "0.0.0.0");
        let (errors, warnings) = find_errors_and_warnings(&text);
        assert_eq!(errors, Vec::new());
        let nowhere = warnings.iter().find(|finding| finding.message.contains("cannot be dialled"));
        assert_eq!(nowhere.and_then(|finding| finding.line), Some(base + 5 + 5));
    }

    #[test]
    fn network_that_forbids_empty_blocks_is_worth_a_warning() {
        let warns_of = |text: &str, key: &str| {
            find_errors_and_warnings(text)
                .1
                .iter()
                .any(|it| it.key == Some(format!("constants.{key}")))
        };
        for shipped in [FILE, include_str!("../../../../config/test.toml")] {
            for key in ["messages_min", "senders_min"] {
                assert!(!warns_of(shipped, key));
                let edited = shipped.replace(&format!("{key} = 0"), &format!("{key} = 1"));
                assert!(warns_of(&edited, key));
            }
        }
    }

    #[test]
    fn example_of_a_coin_has_no_warning_until_its_rules_are_older() {
        let example = include_str!("../../../../config/coin.toml");
        let placeholders = find_errors_and_warnings(example).0;
        assert_eq!(placeholders.len(), 9);
        assert!(
            placeholders.iter().all(|it| it.code == Some("placeholder_key") && it.line.is_some())
        );

        let fill_in = |text: String, digit: char| {
            let key = digit.to_string().repeat(64);
            text.replace(&key, &format!("{}0", &key[1..]))
        };
        let example = &"123abc".chars().fold(example.to_owned(), fill_in);
        let codes =
            |text: &str| Vec::from_iter(find_errors_and_warnings(text).1.iter().map(|it| it.code));
        assert_eq!(find_errors_and_warnings(example), (Vec::new(), Vec::new()));
        assert_eq!(codes(&example.replace("revision = 1", "")), [Some("older_revision")]);
        let older =
            FILE.to_owned() + &example[example.find("[[founders]]").expect("it has some")..];
        assert!(codes(&older).contains(&Some("older_form")));
        let advised = older + "[rules]\nrevision = 1\n";
        assert!(codes(&advised).iter().all(|it| it.is_some_and(|it| !it.starts_with("older_"))));
    }

    #[test]
    fn network_without_founders_is_worth_a_warning() {
        let (errors, warnings) = find_errors_and_warnings(FILE);
        assert_eq!(errors, Vec::new());
        assert_eq!(warnings.len(), 1);
        assert_eq!(warnings[0].line, Some(2));
    }
}
