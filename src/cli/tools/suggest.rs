//! Suggests what a mistyped or guessed command or option means. It never runs the suggestion.

use std::collections::BTreeSet;

use hypernode_cli_support::text::spelling::closest;

use super::tree::{self, CommandEntry};
use crate::cli::taken_options;

/// The most alternatives in one suggestion.
const SUGGESTED_MAX: usize = 3;

/// Commands that people know from other programs, and what does their job here.
const GUESSES: &[(&str, &str)] = &[
    (
        "register registration stake collateral",
        "to register, use `hypernode registry register --owner ADDRESS`",
    ),
    (
        "unregister deregister unstake",
        "`hypernode registry register` also shows what to send to leave",
    ),
    (
        "log logs journal tail",
        "the service's log is in `journalctl -u hypernode`, and a devnet's in the folder of each node",
    ),
    (
        "backup snapshot",
        "the backup file is under Settings on the page (`hypernode page`), and `hypernode archive push` copies the chain",
    ),
    (
        "restore recover",
        "`hypernode setup` takes a backup file, and `hypernode archive restore` a copy of the chain",
    ),
    (
        "start up daemon serve",
        "use `sudo systemctl start hypernode`, or `hypernode run` in a terminal",
    ),
    (
        "stop down kill shutdown quit",
        "use `sudo systemctl stop hypernode`, or press Ctrl-C where the node runs",
    ),
    ("restart reload", "use `sudo systemctl restart hypernode`"),
    (
        "balance earnings earned income tax wallet",
        "`hypernode payouts` shows what you have received; your coins are in the coin's wallet",
    ),
    (
        "info health show stat state stats sync registered masternode node whoami",
        "try `hypernode status`",
    ),
    ("turn turns next slots schedule missed duty", "try `hypernode duties`"),
    ("connections neighbours neighbors", "try `hypernode peers`"),
    ("list ls nodes masternodes hypernodes validators vote", "try `hypernode members`"),
    ("jurors jury", "try `hypernode round`"),
    ("uptime downtime", "try `hypernode outages`"),
    ("history", "try `hypernode status --history`"),
    ("doctor diagnose test", "try `hypernode check`"),
    ("dashboard ui gui web open password", "try `hypernode page`"),
    ("alerts notify mute", "try `hypernode watch --help`"),
    ("upgrade", "`hypernode update` gets newer versions of this program"),
    ("install create new", "try `hypernode setup`"),
    ("settings configure", "try `hypernode config show`"),
    ("record records", "try `hypernode read` or `hypernode write`"),
    ("transaction message", "try `hypernode tx`"),
    ("demo testnet", "try `hypernode devnet --coin`"),
    ("ledger", "try `hypernode registry list`"),
];

/// Names of subcommands or of options that people take for each other.
const SYNONYMS: &[&str] = &[
    "show list ls stat status info get",
    "new add create generate admit",
    "remove rm delete del revoke drop kick",
    "check verify validate test",
    "export backup dump save push",
    "import restore load",
    "put set change edit",
    "apply install",
    "since from last start period days",
    "to until end",
    "count limit last n",
    "watch follow live f w",
    "all verbose full a v",
    "config node dir datadir data-dir c",
    "api socket url host",
    "json format output j",
];

/// Advice for a `word` that `command` does not know. `None` if nothing is close.
pub(crate) fn suggest(command: &[&str], word: &str) -> Option<String> {
    let entries = tree::entries();
    let entry = entries.iter().find(|entry| entry.words == command)?;
    let typed = word.trim_start_matches('-').split('=').next()?.to_lowercase();

    if word.starts_with('-') {
        return suggest_option(&entries, entry, &typed, word)
            .or_else(|| suggest_subcommand(entry, &typed));
    }
    if !command.is_empty() {
        return suggest_subcommand(entry, &typed)
            .or_else(|| suggest_option(&entries, entry, &typed, word));
    }

    // A first word may also be a command that people know from other programs, a subcommand without
    // its group, or a misspelling of such a foreign command.
    let guessed = Vec::from_iter(GUESSES.iter().flat_map(|(names, _)| names.split(' ')));
    advice_for_guess(&typed)
        .or_else(|| nested_commands(&entries, &typed))
        .or_else(|| {
            let names = closest(&typed, &[entry.subcommand_names(), guessed].concat());
            advice_for_guess(names.first()?)
        })
        .or_else(|| suggest_subcommand(entry, &typed))
        .or_else(|| suggest_option(&entries, entry, &typed, word))
}

fn suggest_subcommand(entry: &CommandEntry, typed: &str) -> Option<String> {
    let names = similar(typed, &entry.subcommand_names());
    ask(names.into_iter().map(|name| command_line(&[&entry.words[..], &[name]].concat())).collect())
}

/// Suggests options that are like `typed`, but never the `word` that has just been refused.
fn suggest_option(
    entries: &[CommandEntry],
    entry: &CommandEntry,
    typed: &str,
    word: &str,
) -> Option<String> {
    let levels = entries.iter().filter(|level| entry.words.starts_with(&level.words));
    let inherited = levels.flat_map(|level| taken_options::taken_by(&level.words));
    let flags = entry.options().chain(inherited).map(|flag| flag.long.trim_start_matches('-'));
    let names = similar(typed, &Vec::from_iter(BTreeSet::from_iter(flags)));
    ask(names.iter().map(|name| format!("--{name}")).filter(|option| option != word).collect())
}

fn advice_for_guess(typed: &str) -> Option<String> {
    let guess = GUESSES.iter().find(|(names, _)| names.split(' ').any(|name| name == typed));
    guess.map(|(_, advice)| (*advice).to_owned())
}

/// Suggests the commands whose last word was typed alone, such as `admit`.
fn nested_commands(entries: &[CommandEntry], typed: &str) -> Option<String> {
    let found =
        entries.iter().filter(|entry| entry.words.last().is_some_and(|last| *last == typed));
    ask(found.map(|entry| command_line(&entry.words)).collect())
}

/// The names that mean the same as `typed`, or else those that are spelled like it.
fn similar<'a>(typed: &str, names: &[&'a str]) -> Vec<&'a str> {
    let groups = SYNONYMS.iter().filter(|group| group.split(' ').any(|name| name == typed));
    let synonyms = Vec::from_iter(groups.flat_map(|group| group.split(' ')));
    let found = Vec::from_iter(names.iter().copied().filter(|name| synonyms.contains(name)));
    if found.is_empty() || found.contains(&typed) { closest(typed, names) } else { found }
}

fn command_line(words: &[&str]) -> String {
    format!("hypernode {}", words.join(" "))
}

fn ask(mut choices: Vec<String>) -> Option<String> {
    choices.truncate(SUGGESTED_MAX);
    if choices.is_empty() {
        return None;
    }
    Some(format!("did you mean `{}`?", choices.join("` or `")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistyped_and_guessed_names_get_a_suggestion() {
        for (line, expected) in [
            ("staus", "`hypernode status`?"),
            ("--status", "`hypernode status`?"),
            ("register", "registry register"),
            ("regsiter", "registry register"),
            ("LOGS", "journalctl"),
            ("admit", "`hypernode members admit`?"),
            ("db chek", "`hypernode db check`?"),
            ("key generate", "`hypernode key new`?"),
            ("status --wach", "`--watch`?"),
            ("status watch", "`--watch`?"),
            ("rewards --since=7d", "`--from`?"),
            ("members drop --confg", "`--config`?"),
        ] {
            let mut words = Vec::from_iter(line.split(' '));
            let word = words.pop().unwrap();
            let advice = suggest(&words, word).unwrap_or_default();
            assert!(advice.contains(expected), "{line}: {advice}");
        }
        assert_eq!(["xyzzy", "", "-", "ü"].map(|it| suggest(&[], it)), [None, None, None, None]);
    }

    #[test]
    fn advice_names_only_commands_that_exist() {
        let entries = tree::entries();
        let quoted = GUESSES.iter().flat_map(|(_, advice)| advice.split('`'));
        for line in quoted.filter(|it| it.starts_with("hypernode ")) {
            let command = line.split(" --").next().unwrap();
            assert!(entries.iter().any(|it| command_line(&it.words) == command), "{line}");
        }
    }
}
