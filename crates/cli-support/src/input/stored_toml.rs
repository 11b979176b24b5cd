//! Reads the TOML files that a board starts with: its configuration, its network file, the settings
//! of updates and the file on its card.
//!
//! Nobody may be there to read an error. So beyond what `stored_text.rs` converts, these files may
//! have comments in any encoding, and the Unicode spaces that come with pasting. Lines keep their
//! numbers.

use std::path::Path;

use hypernode_core::types::text::is_invisible;
use hypernode_core::types::toml_size;
use toml::de::DeTable;

use super::{file, python_node};
use crate::error::CommandError;
use crate::exit::Exit;

/// The error message for a value in which a backslash has become a control character.
pub const BACKSLASH_ERROR: &str = "between double quotes a backslash begins a code such as \\n: put this value in single quotes, '…'";

/// Which part of a TOML line a character belongs to. Quotes themselves count as code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SyntaxRegion {
    Code,
    /// Inside a string that is delimited by this quote character.
    Text(char),
    Comment,
}

/// Reads the text of a TOML file of at most `most` bytes. `what` names the file in error messages.
pub fn read(path: &Path, most: u64, what: &str) -> Result<String, CommandError> {
    let text = file::read_stored(path, most, what)?;
    let refused = |why: String| {
        let message = format!("{what} {} {why}", path.display());
        CommandError::new(Exit::Configuration, "file", message)
            .action("save it as plain text in UTF-8")
    };
    if text.contains('\0') || text.starts_with("{\\rtf") {
        return Err(refused(
            "is no plain text in UTF-8, but a formatted document or something else".to_owned(),
        ));
    }
    if let Some((why, action)) = python_node::recognise(&text) {
        return Err(refused(why.to_owned()).action(action));
    }
    toml_size::check(&text).map_err(|error| {
        refused(format!("is wrong: {error}")).action("look at its name: this is something else")
    })?;
    if let Some(at) = text.lines().position(has_foreign_letter) {
        return Err(refused(format!("has a letter in line {} that is not saved in UTF-8", at + 1)));
    }
    Ok(if DeTable::parse(&text).is_ok() { text } else { with_plain_spaces(&text) })
}

/// Whether a line has a letter that was not saved in UTF-8. In a comment that does no harm.
fn has_foreign_letter(line: &str) -> bool {
    classify_chars(line)
        .any(|(letter, region)| letter == '\u{fffd}' && region != SyntaxRegion::Comment)
}

/// Whether a line has a backslash that makes a tab, a line end or the like of the next letter.
pub(crate) fn has_control_escape(line: &str) -> bool {
    let quoted = classify_chars(line).filter(|(_, region)| *region == SyntaxRegion::Text('"'));
    let text: String = quoted.map(|(letter, _)| letter).collect();
    let text = text.replace(r"\\", "");
    [r"\b", r"\e", r"\f", r"\n", r"\r", r"\t"].iter().any(|code| text.contains(code))
}

/// Whether a line ends between quotes.
pub fn has_open_quote(line: &str) -> bool {
    matches!(classify_chars(&format!("{line} ")).last(), Some((_, SyntaxRegion::Text(_))))
}

/// Outside strings and comments, replaces Unicode spaces with plain ones and deletes invisible
/// characters.
fn with_plain_spaces(text: &str) -> String {
    let mut plain = String::new();
    for line in text.lines() {
        for (letter, region) in classify_chars(line) {
            match region {
                SyntaxRegion::Code if is_invisible(letter) => {}
                SyntaxRegion::Code if letter.is_whitespace() => plain.push(' '),
                _ => plain.push(letter),
            }
        }
        plain.push('\n');
    }
    plain
}

/// Classifies each character of a line as code, string or comment.
fn classify_chars(line: &str) -> impl Iterator<Item = (char, SyntaxRegion)> {
    let mut region = SyntaxRegion::Code;
    let mut is_escaped = false;
    line.chars().map(move |letter| {
        let before = region;
        region = match (region, letter) {
            (SyntaxRegion::Code, '"' | '\'') => SyntaxRegion::Text(letter),
            (SyntaxRegion::Code, '#') => SyntaxRegion::Comment,
            (SyntaxRegion::Text(quote), _) if letter == quote && !is_escaped => SyntaxRegion::Code,
            _ => region,
        };
        is_escaped = !is_escaped && letter == '\\' && region == SyntaxRegion::Text('"');

        // An opening quote still counts as code, but a `#` belongs to its comment.
        let is_code = before == SyntaxRegion::Code && region != SyntaxRegion::Comment;
        (letter, if is_code { SyntaxRegion::Code } else { region })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unicode_spaces_change_only_outside_of_strings() {
        assert_eq!(with_plain_spaces("\u{200b}a\u{a0}= \"b\u{a0}c\""), "a = \"b\u{a0}c\"\n");
    }

    #[test]
    fn backslash_is_a_control_escape_only_between_double_quotes() {
        assert!(has_control_escape(r#"a = "C:\temp""#));
        assert!(!has_control_escape(r#"a = ["C:\\temp", 'C:\temp'] # \t"#));
    }
}
