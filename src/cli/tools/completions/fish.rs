//! Completions for fish: a line for each command and option, with the words that must precede it.

use crate::cli::tools::tree::{CommandEntry, ValueKind, one_line_description, option_value_kind};

/// The start of the script, with functions that test which command has been typed.
const HEAD: &str = r"# Completions of hypernode for fish, by `hypernode completions fish`.
# Now: hypernode completions fish | source
# For good: hypernode completions fish > /usr/share/fish/vendor_completions.d/hypernode.fish

function __hypernode_begins
    set -l words (commandline -opc)
    set -e words[1]
    test (count $words) -ge (count $argv); or return 1
    for at in (seq (count $argv))
        test $words[$at] = $argv[$at]; or return 1
    end
end

function __hypernode_is
    set -l words (commandline -opc)
    test (count $words) -eq (math 1 + (count $argv)); and __hypernode_begins $argv
end

complete -c hypernode -f
";

/// Generates the completion script for fish.
pub(crate) fn script(entries: &[CommandEntry]) -> String {
    let mut text = HEAD.to_owned();

    for entry in entries {
        let words = entry.words.join(" ");
        // A group must match exactly, or its completions would be offered after its subcommands
        // too.
        let is_group = !entry.info.commands.is_empty();
        let condition = if is_group { "__hypernode_is" } else { "__hypernode_begins" };
        let head =
            format!("complete -c hypernode -n {}", quote(format!("{condition} {words}").trim()));

        for command in &entry.info.commands {
            let description = quote(&one_line_description(command.command.description));
            text += &format!("{head} -a {} -d {description}\n", command.name);
        }

        if !is_group && let Some(takes) = value_completion_flags(entry.first_positional_kind()) {
            text += &format!("{head} {takes}\n");
        }

        for flag in entry.options() {
            let name = flag.long.trim_start_matches('-');
            let description = quote(&one_line_description(flag.description));
            let takes = match option_value_kind(flag) {
                None => String::new(),
                Some(value) => {
                    format!(" -r {}", value_completion_flags(value).unwrap_or("-f".to_owned()))
                }
            };
            text += &format!("{head} -l {name}{takes} -d {description}\n");
        }
    }
    text
}

fn value_completion_flags(value: ValueKind) -> Option<String> {
    match value {
        ValueKind::Path => Some("-F".to_owned()),
        ValueKind::Word(words) => Some(format!("-f -a {}", quote(&words.join(" ")))),
        ValueKind::WordOrPath(words) => Some(format!("-F -a {}", quote(&words.join(" ")))),
        ValueKind::Other => None,
    }
}

fn quote(text: &str) -> String {
    format!("'{}'", text.replace('\\', r"\\").replace('\'', r"\'"))
}
