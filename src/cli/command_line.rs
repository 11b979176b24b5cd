//! Splits a command line by command, so that options are accepted wherever people type them.
//!
//! argh takes an option only between the command that declares it and the next command word. But
//! `--config`, `--api` and `--json` mean the same everywhere, so they may stand anywhere. They are
//! taken out for `global_options`, or moved to that place if the command declares them itself.
//!
//! May import: `taken_options`.

use std::path::Path;

use argh::{CommandInfoWithArgs, FlagInfoKind};
use hypernode_cli_support::global_options;

use super::taken_options;
use crate::side_products::SIDE_PRODUCTS;

/// The words of a command line, by the command that they belong to.
pub(crate) struct CommandLine<'a> {
    /// The program itself, and each command word after it.
    levels: Vec<CommandLevel<'a>>,
    /// The global options that are given and that the command takes. argh does not see them.
    pub global: Vec<(&'a str, Option<&'a str>)>,
    /// Whether `--json` is given, also to a command that is mistyped.
    pub wants_json: bool,
}

struct CommandLevel<'a> {
    name: Option<&'a str>,
    info: CommandInfoWithArgs,
    options: Vec<(&'a str, Option<&'a str>)>,
    /// The other words. A `--` is among them, so they come after the options.
    other_words: Vec<&'a str>,
}

impl<'a> CommandLine<'a> {
    /// Splits the words by command. Invalid words are kept, so that argh reports them.
    pub(crate) fn read(program: CommandInfoWithArgs, words: &[&'a str]) -> CommandLine<'a> {
        let mut levels = Vec::new();
        let mut level = CommandLevel::new(None, program);
        // The global options, which get their place at the end, when all commands are known.
        let mut movable = Vec::new();
        let mut words = words.iter().copied().peekable();

        while let Some(word) = words.next() {
            let (name, inline_value) = match word.split_once('=') {
                Some((name, value)) => (name, Some(value)),
                None => (word, None),
            };
            let is_movable = global_options::ALL.iter().any(|flag| flag.long == name);
            // `None` unless this is a known option, with a value exactly if it takes one.
            let option = match (level.takes_value(name), inline_value) {
                (Some(true), Some("")) => None,
                (Some(true), _) => {
                    inline_value.or_else(|| words.next()).map(|value| (name, Some(value)))
                }
                (Some(false), None) => Some((name, None)),
                (Some(false), Some(_)) | (None, _) => None,
            };

            if let Some(option) = option {
                let options = if is_movable { &mut movable } else { &mut level.options };
                options.push(option);
            } else if is_movable && inline_value.is_none() && !level.declares(name) {
                // The line ends before the value, which `GlobalOptions::parse` reports.
                movable.push((name, None));
            } else if let Some(below) = level.subcommand(word) {
                let below = CommandLevel::new(Some(word), below.clone());
                levels.push(std::mem::replace(&mut level, below));
            } else if word == "-" && takes_dash(levels.iter().chain([&level])) {
                // `-` is dropped: like no file at all it means standard input or output, and argh
                // would take it for an option.
            } else if word == "--"
                && words.peek().is_some_and(|next| level.subcommand(next).is_some())
            {
                // As in argh, a command word after `--` may have options again.
            } else if word == "--" {
                level.other_words.push(word);
                level.other_words.extend(&mut words);
            } else {
                level.other_words.push(if word == "-h" { "--help" } else { word });
            }
        }
        levels.push(level);

        let wants_json = movable.contains(&("--json", None));

        // An option that no command takes goes to the last one, so that argh refuses it. But if a
        // command word is missing or mistyped, the option is dropped, so that argh reports that
        // word instead.
        let last_level = levels.len() - 1;
        let final_command_at = levels[last_level].info.commands.is_empty().then_some(last_level);
        let mut line = CommandLine { levels, global: Vec::new(), wants_json };
        for (name, value) in movable {
            let declared_at = line.levels.iter().rposition(|level| level.declares(name));
            if line.takes_global(name) {
                line.global.push((name, value));
            } else if let Some(at) = declared_at.or(final_command_at) {
                line.levels[at].options.push((name, value));
            }
        }
        line
    }

    /// The words in the order in which argh takes them.
    pub(crate) fn words_in_argh_order(&self) -> Vec<&'a str> {
        let mut words = Vec::new();
        for level in &self.levels {
            words.extend(level.name);
            // argh refuses options after a request for help.
            let is_argument = level.has_help_as_argument();
            let asks_help = matches!(level.other_words[..], ["--help" | "help", ..]);
            if is_argument || !asks_help {
                for (name, value) in &level.options {
                    words.push(*name);
                    words.extend(*value);
                }
            }
            if is_argument {
                words.push("--");
            }
            words.extend(&level.other_words);
        }
        words
    }

    /// Whether the word `help` is an ordinary argument here, which argh would take for a request
    /// for help.
    pub(crate) fn has_help_as_argument(&self) -> bool {
        self.levels.last().is_some_and(CommandLevel::has_help_as_argument)
    }

    /// The command words, such as `["db", "stat"]`.
    pub(crate) fn command_words(&self) -> Vec<&'a str> {
        self.levels.iter().filter_map(|level| level.name).collect()
    }

    /// Whether the command has this option, given or not.
    pub(crate) fn declares(&self, option: &str) -> bool {
        self.takes_global(option) || self.levels.iter().any(|level| level.declares(option))
    }

    /// Whether this option is given.
    pub(crate) fn has(&self, option: &str) -> bool {
        self.options().any(|(name, _)| *name == option)
    }

    /// Whether any option is given besides the global ones.
    pub(crate) fn has_own_options(&self) -> bool {
        self.levels.iter().any(|level| !level.options.is_empty())
    }

    /// The command to which `word` was given, and the first of that command's arguments.
    pub(crate) fn locate(&self, word: &str) -> (Vec<&'a str>, Option<&'a str>) {
        let at = self.levels.iter().position(|level| level.other_words.contains(&word));
        let at = at.unwrap_or(self.levels.len() - 1);
        let mut arguments = self.levels[at].other_words.iter().copied();
        let first = arguments.find(|argument| *argument != "help" && !argument.starts_with('-'));
        (self.command_words()[..at].to_vec(), first)
    }

    /// The value that is given for an option.
    pub(crate) fn value(&self, option: &str) -> Option<&'a str> {
        self.options().find(|(name, _)| *name == option).and_then(|(_, value)| *value)
    }

    /// The last word that is neither command nor option.
    pub(crate) fn last_argument(&self) -> Option<&'a str> {
        self.levels.last()?.other_words.last().copied()
    }

    fn options(&self) -> impl Iterator<Item = &(&'a str, Option<&'a str>)> {
        self.levels.iter().flat_map(|level| &level.options).chain(&self.global)
    }

    fn takes_global(&self, option: &str) -> bool {
        let words = self.command_words();
        let mut taken = (1..=words.len()).flat_map(|end| taken_options::taken_by(&words[..end]));
        taken.any(|flag| flag.long == option)
    }
}

/// Whether `-` stands for standard input or output in the command that these levels lead to.
fn takes_dash<'a>(levels: impl Iterator<Item = &'a CommandLevel<'a>>) -> bool {
    let words = Vec::from_iter(levels.filter_map(|level| level.name));
    matches!(words[..], ["db", _]) || SIDE_PRODUCTS.syntax(&words).takes_dash
}

impl<'a> CommandLevel<'a> {
    fn new(name: Option<&'a str>, info: CommandInfoWithArgs) -> CommandLevel<'a> {
        CommandLevel { name, info, options: Vec::new(), other_words: Vec::new() }
    }

    /// Whether `help` is an argument. On its own it asks for help, unless the command takes free
    /// text or a file has that name.
    fn has_help_as_argument(&self) -> bool {
        let takes_words = self.info.commands.is_empty() && !self.info.positionals.is_empty();
        let takes_free_text = matches!(
            self.name,
            Some("write" | "get" | "put" | "delete" | "admit" | "decline" | "drop" | "gone")
        );
        let is_meant = takes_free_text || self.other_words.len() > 1 || Path::new("help").is_file();
        let has_dash = self.other_words.iter().any(|word| word.starts_with('-'));
        takes_words && self.other_words.contains(&"help") && !has_dash && is_meant
    }

    fn subcommand(&self, word: &str) -> Option<&CommandInfoWithArgs> {
        self.info.commands.iter().find(|known| known.name == word).map(|known| &known.command)
    }

    fn declares(&self, option: &str) -> bool {
        self.info.flags.iter().any(|flag| flag.long == option)
    }

    /// Whether an option takes a value. `None` if the word is not an option of this command.
    fn takes_value(&self, word: &str) -> Option<bool> {
        let mut flags = self.info.flags.iter().chain(global_options::ALL);
        let flag = flags.find(|flag| flag.long == word && word != "--help")?;
        Some(matches!(flag.kind, FlagInfoKind::Option { .. }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::command_tree;

    fn arranged(line: &str) -> String {
        let words: Vec<&str> = line.split(' ').collect();
        CommandLine::read(command_tree(), &words).words_in_argh_order().join(" ")
    }

    #[test]
    fn global_options_are_taken_out_or_go_to_the_command_that_declares_them() {
        for (typed, expected) in [
            ("members admit ben --config X --no", "members admit --no ben"),
            ("-- db --config X stat", "db stat"),
            ("--json --config=a=b config show", "config show --json --config a=b"),
            ("--config db db check", "db check"),
            ("write please help me --wait", "write --wait -- please help me"),
            ("members drop help --config X", "members drop -- help"),
            ("block help --config X", "block help"),
            ("db info --config X", "db info"),
            ("--config X status -h", "status --help"),
        ] {
            assert_eq!(arranged(typed), expected);
        }
    }

    #[test]
    fn values_and_texts_that_look_like_options_stay_where_they_are() {
        for line in [
            "write --topic --json text",
            "write -- --config X -h",
            "members parameter dial_count=5",
            "status --json=yes",
            "config show --config",
            "status --config=",
        ] {
            assert_eq!(arranged(line), line);
        }
    }
}
