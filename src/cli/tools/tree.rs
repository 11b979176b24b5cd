//! All commands with their options: what the man page and the completions of shells are made of.

use argh::{CommandInfoWithArgs, FlagInfo, FlagInfoKind, Optionality};

use super::help::CommandGroup;
use crate::cli::{command_tree, taken_options};

/// A command and the words that lead to it.
pub(crate) struct CommandEntry {
    /// `["registry", "list"]`; none for the program itself.
    pub words: Vec<&'static str>,
    pub info: CommandInfoWithArgs,
}

/// The kind of an argument, which decides how a shell completes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ValueKind {
    /// A file or a directory.
    Path,
    /// One of these words.
    Word(&'static [&'static str]),
    /// One of these words, or a file.
    WordOrPath(&'static [&'static str]),
    /// A value that a shell cannot complete.
    Other,
}

/// The program and all its commands, each before those below it.
pub(crate) fn entries() -> Vec<CommandEntry> {
    let mut found = Vec::new();
    collect(Vec::new(), command_tree(), &mut found);
    found
}

/// The commands of a group in the order of the help, each before those below it.
pub(crate) fn entries_in_group<'a>(
    entries: &'a [CommandEntry],
    group: &CommandGroup,
) -> Vec<&'a CommandEntry> {
    let mut found = Vec::new();
    for (name, _) in group.commands.iter() {
        found.extend(entries.iter().filter(|entry| entry.words.first() == Some(name)));
    }
    found
}

fn collect(words: Vec<&'static str>, info: CommandInfoWithArgs, found: &mut Vec<CommandEntry>) {
    let below = info.commands.clone();
    found.push(CommandEntry { words: words.clone(), info });
    for command in below {
        let words = [&words[..], &[command.name]].concat();
        collect(words, command.command, found);
    }
}

impl CommandEntry {
    /// The words as a path, such as `/registry/list`; empty for the program itself.
    pub(crate) fn path(&self) -> String {
        self.words.iter().map(|word| format!("/{word}")).collect()
    }

    /// The names of the subcommands.
    pub(crate) fn subcommand_names(&self) -> Vec<&'static str> {
        self.info.commands.iter().map(|command| command.name).collect()
    }

    /// The command's visible options, including `--help`.
    pub(crate) fn options(&self) -> impl Iterator<Item = &'static FlagInfo<'static>> + use<> {
        let own = self.info.flags.iter().filter(|flag| !flag.hidden);
        own.chain(taken_options::taken_by(&self.words))
    }

    /// The command's usage line, with optional parts in brackets.
    pub(crate) fn usage(&self) -> String {
        let mut usage = format!("hypernode {}", self.words.join(" "));
        for flag in self.options().filter(|flag| flag.long != "--help") {
            usage += &mark_optionality(&option_usage(flag), &flag.optionality);
        }
        for positional in self.info.positionals {
            usage += &mark_optionality(&positional.name.to_uppercase(), &positional.optionality);
        }
        usage
    }

    /// The kind of the command's first positional argument.
    pub(crate) fn first_positional_kind(&self) -> ValueKind {
        self.info
            .positionals
            .first()
            .map_or(ValueKind::Other, |first| value_kind_by_name(first.name))
    }
}

/// A part of a usage line with the space before it, in brackets if it may be left out.
fn mark_optionality(text: &str, optionality: &Optionality) -> String {
    match optionality {
        Optionality::Required => format!(" {text}"),
        Optionality::Optional => format!(" [{text}]"),
        Optionality::Repeating | Optionality::Greedy => format!(" [{text}]..."),
    }
}

/// An option as it is typed: `--config CONFIG`.
pub(crate) fn option_usage(flag: &FlagInfo<'_>) -> String {
    match flag.kind {
        FlagInfoKind::Switch => flag.long.to_owned(),
        FlagInfoKind::Option { arg_name } => format!("{} {}", flag.long, arg_name.to_uppercase()),
    }
}

/// The kind of an option's value, or `None` for a switch.
pub(crate) fn option_value_kind(flag: &FlagInfo<'_>) -> Option<ValueKind> {
    match flag.kind {
        FlagInfoKind::Switch => None,
        // Some commands take a key itself, and others its file.
        FlagInfoKind::Option { .. }
            if flag.long == "--key" && flag.description.contains("file") =>
        {
            Some(ValueKind::Path)
        }
        FlagInfoKind::Option { .. } => Some(value_kind_by_name(flag.long.trim_start_matches('-'))),
    }
}

/// The kind of an argument by its name, which means the same in every command.
fn value_kind_by_name(name: &str) -> ValueKind {
    match name {
        "config" | "api" | "dir" | "data-dir" | "ledger" | "file" | "remember" | "on-change" => {
            ValueKind::Path
        }
        "record" | "recording" | "old" | "cold-key" | "out" | "payout" => ValueKind::Path,
        "network" => ValueKind::WordOrPath(&["main", "test"]),
        "log" => ValueKind::Word(&["error", "warn", "info", "debug", "trace"]),
        "shell" => ValueKind::Word(&["bash", "zsh", "fish"]),
        _ => ValueKind::Other,
    }
}

/// A description on one line, without a full stop.
pub(crate) fn one_line_description(description: &str) -> String {
    let text = description.split_whitespace().collect::<Vec<_>>().join(" ");
    text.trim_end_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_that_take_files_complete_file_names() {
        for entry in entries() {
            let positionals = entry.info.positionals.iter();
            let named =
                positionals.map(|one| (one.name, one.description, value_kind_by_name(one.name)));
            let options = entry
                .options()
                .filter_map(|flag| Some((flag.long, flag.description, option_value_kind(flag)?)));
            for (name, description, value) in named.chain(options) {
                let words = ["file", "directory", "socket", "configuration", "path of"];
                // Only a description that starts with such a word describes a path.
                let is_path = words.iter().any(|word| description.starts_with(word))
                    || ["the ", "unix "].iter().any(|head| {
                        let rest = description.strip_prefix(head).unwrap_or_default();
                        words.iter().any(|word| rest.starts_with(word))
                    });
                assert!(
                    !is_path || value != ValueKind::Other,
                    "{} {name}: {description}",
                    entry.words.join(" ")
                );
            }
        }
    }
}
