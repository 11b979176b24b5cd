//! Repairs the damage that a word processor or a mail program does to the settings file on a card.
//! Otherwise the owner would see no error message, only a board that does not come online.

use hypernode_cli_support::input::stored_toml::has_open_quote;
use hypernode_node::disk::toml_error::CURLY_QUOTES;
use toml::de::DeTable;

/// How many lines are joined into one at most. The joined line is scanned again for each piece, so
/// the work needs a limit. No mail program breaks a join line into so many pieces.
const JOINED_LINES_MAX: usize = 1_000;

/// Repairs curly quotes around a value, and line breaks in an invitation or a join line. Lines keep
/// their numbers.
pub(super) fn repair(text: &str) -> String {
    if DeTable::parse(text).is_ok() {
        return text.to_owned();
    }
    let mut lines = Vec::new();
    let mut rest = text.lines().map(with_straight_quotes).peekable();
    while let Some(mut line) = rest.next() {
        let mut joined = 0;
        let is_invitation =
            ["hn1", "hnet1"].iter().any(|prefix| line.to_ascii_lowercase().contains(prefix))
                && line.trim_start().starts_with("join");
        while is_invitation && (has_open_quote(&line) || line.matches(CURLY_QUOTES).count() == 1) {
            if joined == JOINED_LINES_MAX {
                break;
            }
            let Some(next) = rest.next_if(|next| !next.contains(['=', '[', '#'])) else { break };
            line = with_straight_quotes(&(line + next.trim()));
            joined += 1;
        }
        lines.push(line + &"\n".repeat(joined + 1));
    }
    lines.concat()
}

/// Replaces curly quotes around a value with straight ones. A value with quotes inside is left
/// alone, since those may have been altered too.
fn with_straight_quotes(line: &str) -> String {
    let Some((key, value)) = line.split_once('=') else { return line.to_owned() };
    let straight = value.replace(CURLY_QUOTES, "\"");
    let parts: Vec<&str> = straight.split('"').collect();
    let mut outside_quotes = parts.iter().step_by(2).flat_map(|part| part.chars());
    let are_quotes_around_values = parts.len() % 2 == 1
        && outside_quotes.all(|letter| letter.is_whitespace() || "[,]".contains(letter));
    if are_quotes_around_values { format!("{key}={straight}") } else { line.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_has_one_meaning_is_repaired_and_lines_keep_their_numbers() {
        assert_eq!(repair("a = [“b”, “c”]"), "a = [\"b\", \"c\"]\n");
        assert_eq!(repair("join = “hn1a\n b\nc”\nd = 1"), "join = \"hn1abc\"\n\n\nd = 1\n");
        assert_eq!(repair("a = “Bob’s wifi”"), "a = “Bob’s wifi”\n");
    }
}
