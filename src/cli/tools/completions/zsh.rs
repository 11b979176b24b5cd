//! Completions for zsh: one function as for bash, which also shows a description of each choice.

use crate::cli::tools::tree::{CommandEntry, ValueKind, one_line_description, option_value_kind};

/// The script; works sourced, and as `_hypernode` in a directory of `fpath`.
const SCRIPT: &str = r#"#compdef hypernode
# Completions of hypernode for zsh, by `hypernode completions zsh`.
# Now: source <(hypernode completions zsh)
# For good: hypernode completions zsh > /usr/share/zsh/vendor-completions/_hypernode

_hypernode() {
    local chosen="" at
    local -a commands options choices
    for (( at = 2; at < CURRENT; at++ )); do
        case "$chosen/${words[at]}" in
            (@COMMANDS@) chosen=$chosen/${words[at]} ;;
            (*) break ;;
        esac
    done
    case "$chosen ${words[CURRENT-1]}" in
@VALUES@    esac
    case "$chosen" in
@CHOICES@    esac
    _describe -o option options
}

if [[ ${funcstack[1]} == _hypernode ]]; then
    _hypernode "$@"
else
    compdef _hypernode hypernode
fi
"#;

/// Generates the completion script for zsh.
pub(crate) fn script(entries: &[CommandEntry]) -> String {
    let commands: Vec<String> = entries[1..].iter().map(CommandEntry::path).collect();
    let mut values = String::new();
    let mut choices = String::new();

    for entry in entries {
        let place = entry.path();
        for flag in entry.options() {
            if let Some(value) = option_value_kind(flag) {
                let act = match value {
                    ValueKind::Other => {
                        format!("_message {}; ", quote(&one_line_description(flag.description)))
                    }
                    value => value_completion_action(value),
                };
                values += &format!("        (\"{place} {}\") {act}return ;;\n", flag.long);
            }
        }

        let subcommands: Vec<String> = entry
            .info
            .commands
            .iter()
            .map(|command| described_choice(command.name, command.command.description))
            .collect();
        let act = if subcommands.is_empty() {
            value_completion_action(entry.first_positional_kind())
        } else {
            format!("commands=({}); _describe command commands; ", subcommands.join(" "))
        };

        let options: Vec<String> =
            entry.options().map(|flag| described_choice(flag.long, flag.description)).collect();
        let options = options.join(" ");
        choices += &format!("        (\"{place}\") options=({options}); {act};;\n");
    }

    SCRIPT
        .replace("@COMMANDS@", &commands.join("|\\\n            "))
        .replace("@VALUES@", &values)
        .replace("@CHOICES@", &choices)
}

fn value_completion_action(value: ValueKind) -> String {
    match value {
        ValueKind::Path => "_files; ".to_owned(),
        ValueKind::Word(words) => offer_words(words),
        ValueKind::WordOrPath(words) => offer_words(words) + "_files; ",
        ValueKind::Other => String::new(),
    }
}

fn offer_words(words: &[&str]) -> String {
    format!("choices=({}); _describe value choices; ", words.join(" "))
}

/// A name and what it is for, as `_describe` takes them.
fn described_choice(name: &str, description: &str) -> String {
    quote(&format!("{}:{}", name.replace(':', "\\:"), one_line_description(description)))
}

fn quote(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}
