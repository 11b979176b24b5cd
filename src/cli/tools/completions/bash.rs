//! Completions for bash: one function that finds the command on the line, and then looks at the
//! option before the cursor.

use crate::cli::tools::tree::{CommandEntry, ValueKind, option_value_kind};

/// The script's template. Placeholders such as `@COMMANDS@` are filled in from the commands.
const SCRIPT: &str = r#"# Completions of hypernode for bash, by `hypernode completions bash`.
# Now: source <(hypernode completions bash)
# For good: hypernode completions bash > /usr/share/bash-completion/completions/hypernode

_hypernode() {
    local word=${COMP_WORDS[COMP_CWORD]} before=${COMP_WORDS[COMP_CWORD-1]}
    local chosen="" at options="" words="" files=""
    for ((at = 1; at < COMP_CWORD; at++)); do
        case "$chosen/${COMP_WORDS[at]}" in
            @COMMANDS@) chosen=$chosen/${COMP_WORDS[at]} ;;
            *) break ;;
        esac
    done
    case "$chosen $before" in
@VALUES@        *)
            case "$chosen" in
@CHOICES@            esac
            ;;
    esac
    [[ $word == -* || -z $words$files ]] && words="$words $options"
    COMPREPLY=()
    mapfile -t COMPREPLY < <(compgen -W "$words" -- "$word")
    if [[ $files && $word != -* ]]; then
        # Quotes names with spaces, and puts a slash behind directories.
        compopt -o filenames 2> /dev/null
        mapfile -t -O ${#COMPREPLY[@]} COMPREPLY < <(compgen -f -- "$word")
    fi
}
complete -F _hypernode hypernode
"#;

/// Generates the completion script for bash.
pub(crate) fn script(entries: &[CommandEntry]) -> String {
    let commands: Vec<String> = entries[1..].iter().map(CommandEntry::path).collect();
    let mut values = String::new();
    let mut choices = String::new();

    for entry in entries {
        let place = entry.path();
        let mut options = Vec::new();
        for flag in entry.options() {
            options.push(flag.long);
            if let Some(value) = option_value_kind(flag) {
                let set = value_completion_code(value);
                values += &format!("        \"{place} {}\") {set}options=\"\" ;;\n", flag.long);
            }
        }

        let words = entry.subcommand_names().join(" ");
        let words = match words.as_str() {
            "" => value_completion_code(entry.first_positional_kind()),
            words => format!("words=\"{words}\" "),
        };
        let options = options.join(" ");
        choices += &format!("                \"{place}\") {words}options=\"{options}\" ;;\n");
    }

    SCRIPT
        .replace("@COMMANDS@", &commands.join("|\\\n            "))
        .replace("@VALUES@", &values)
        .replace("@CHOICES@", &choices)
}

fn value_completion_code(value: ValueKind) -> String {
    match value {
        ValueKind::Path => "files=1 ".to_owned(),
        ValueKind::Word(words) => format!("words=\"{}\" ", words.join(" ")),
        ValueKind::WordOrPath(words) => format!("words=\"{}\" files=1 ", words.join(" ")),
        ValueKind::Other => String::new(),
    }
}
