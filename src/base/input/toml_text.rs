//! TOML files as people save them, and their mistakes in plain words.
//!
//! The configuration, the network file, the settings of updates and the file on a card are typed by
//! hand, and pasted from mails and web pages. What has one meaning is taken. Lines keep
//! their numbers, so that `toml_syntax.rs` can explain the rest.

use std::path::Path;

use hypernode_core::types::text::is_invisible;
use toml::de::DeTable;

use super::{file, python_node};
use crate::base::exit::Exit;
use crate::base::failure::Failure;
pub(crate) use crate::shell::disk::toml_syntax::{
    BACKSLASH_ERROR, describe_parse_error, error_line_to_report, explain_parse_error,
    has_control_escape, line_of, simplify_error_message,
};
use crate::shell::disk::toml_syntax::{
    CURLY_QUOTES, SyntaxRegion, classify_chars, has_open_quote, with_plain_spaces,
};

/// Reads the text of a TOML file of at most `most` bytes. `what` names the file in error messages.
pub(crate) fn read(path: &Path, most: u64, what: &str) -> Result<String, Failure> {
    let text = file::read_any_encoding(path, most, what)?;
    let refused = |why: String| {
        let message = format!("{what} {} {why}", path.display());
        Failure::new(Exit::Configuration, "file", message).action("save it as plain text in UTF-8")
    };
    if text.contains('\0') || text.starts_with("{\\rtf") {
        return Err(refused(
            "is no plain text in UTF-8, but a formatted document or something else".to_owned(),
        ));
    }
    if let Some((is, action)) = python_node::recognise(&text) {
        return Err(refused(is.to_owned()).action(action));
    }
    // In a comment any encoding does no harm.
    let is_foreign = |line: &str| {
        classify_chars(line).any(|it| it.0 == '\u{fffd}' && it.1 != SyntaxRegion::Comment)
    };
    if let Some(at) = text.lines().position(is_foreign) {
        return Err(refused(format!("has a letter in line {} that is not saved in UTF-8", at + 1)));
    }
    Ok(if DeTable::parse(&text).is_ok() { text } else { with_plain_spaces(&text) })
}

/// Puts right what a word processor or a mail does to values: curly quotes around one, and line
/// breaks in an invitation or a key. It is for files whose writer sees no error message.
pub(crate) fn repair_pasted_text(text: &str) -> String {
    if DeTable::parse(text).is_ok() {
        return text.to_owned();
    }
    let (mut lines, mut rest) = (Vec::new(), text.lines().map(with_straight_quotes).peekable());
    while let Some(mut line) = rest.next() {
        let mut joined = 0;
        let is_invitation =
            ["hn1", "hnet1"].iter().any(|it| line.to_ascii_lowercase().contains(it))
                && line.trim_start().starts_with("join");
        while is_invitation && (has_open_quote(&line) || line.matches(CURLY_QUOTES).count() == 1) {
            let Some(next) = rest.next_if(|next| !next.contains(['=', '[', '#'])) else { break };
            (line, joined) = (with_straight_quotes(&(line + next.trim())), joined + 1);
        }
        lines.push(line + &"\n".repeat(joined + 1));
    }
    lines.concat()
}

/// Puts right what a word processor or a mail has done to a file that this program has written:
/// curly quotes, Unicode spaces, the `>` of a reply, and wrapped lines. In such a file each line is
/// a comment, a section, `key = …` or the end of a long text. Any other line must therefore be the
/// rest of the line before it.
pub(crate) fn repair_own_file(text: &str) -> String {
    let text: String = text.chars().filter(|it| !is_invisible(*it) || it.is_whitespace()).collect();
    let text = text.replace(['‘', '’'], "'").replace(CURLY_QUOTES, "\"");
    let mut lines: Vec<String> = Vec::new();
    let mut last_whole = 0;
    for line in text.lines() {
        let line = line.replace(char::is_whitespace, " ");
        let line = line.trim_start_matches(['>', ' ']).trim_end();
        // Chats put such a fence around code.
        let line = if line.starts_with("```") { "" } else { line };
        let is_key =
            |key: &str| key.trim_end().chars().all(|it| it.is_ascii_lowercase() || it == '_');
        let is_whole = line.starts_with(['#', '['])
            || ["\"\"\"", "'''"].contains(&line)
            || line.split_once('=').is_some_and(|(key, _)| is_key(key));
        match lines.get_mut(last_whole) {
            Some(before) if !is_whole || before.ends_with('=') => {
                before.push_str(line);
                lines.push(String::new());
            }
            _ => {
                last_whole = lines.len();
                lines.push(line.to_owned());
            }
        }
    }
    lines.join("\n") + "\n"
}

/// Takes a file out of the message in which it was pasted: out of a chat's code block, and without
/// the `>` of a reply, curly quotes and Unicode spaces. No value may hold any of these.
pub(crate) fn unquote_pasted_file(text: &str) -> String {
    let text = text.replace(is_invisible, "").replace(CURLY_QUOTES, "\"");
    let unquote = |line: &str| {
        line.replace(char::is_whitespace, " ").trim_start_matches(['>', ' ']).to_owned()
    };
    let lines: Vec<String> = text.lines().map(unquote).collect();
    match lines.split(|line| line.starts_with("```")).collect::<Vec<_>>()[..] {
        [_, code, _] => code.join("\n"),
        _ => lines.join("\n"),
    }
}

/// Replaces curly quotes around a value with straight ones. A value with quotes inside is left
/// alone, since those may have been altered too.
fn with_straight_quotes(line: &str) -> String {
    let Some((key, value)) = line.split_once('=') else { return line.to_owned() };
    let straight = value.replace(CURLY_QUOTES, "\"");
    let parts: Vec<&str> = straight.split('"').collect();
    let is_between = |part: &&str| part.chars().all(|it| it.is_whitespace() || "[,]".contains(it));
    let is_sure = parts.len() % 2 == 1 && parts.iter().step_by(2).all(is_between);
    if is_sure { format!("{key}={straight}") } else { line.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistake_is_named_in_plain_words_without_the_value() {
        for (line, words) in [
            ("a = “secret”", "curly quotes"),
            ("a = \"secret”", "curly quotes"),
            ("a = \"secret\\word\"", "single quotes"),
            ("a = \"secret\\\"", "single quotes"),
            ("a = \"secret\nrest\"", "closing quote is missing"),
            ("a = \"sec\"ret\"", "follows the closing quote"),
            ("a = secret word", "in quotes"),
            ("a: \"secret\"", "not a colon"),
            ("; secret", "begins with #"),
            ("a = True", "small letters"),
            ("first = 2", "twice"),
            (&format!("a = {}", "[".repeat(9_000)), "nested"),
        ] {
            let text = format!("first = 1\n{line}\n");
            let said = describe_parse_error(&text, &text.parse::<toml::Table>().unwrap_err());
            assert!(said.starts_with("line 2: ") && said.contains(words), "{line:.40}: {said}");
            assert!(!said.contains("secret"), "{said}");
        }
    }

    #[test]
    fn what_has_one_meaning_is_repaired_and_lines_keep_their_numbers() {
        assert_eq!(with_plain_spaces("\u{200b}a\u{a0}= \"b\u{a0}c\""), "a = \"b\u{a0}c\"\n");
        assert_eq!(repair_pasted_text("a = [“b”, “c”]"), "a = [\"b\", \"c\"]\n");
        assert_eq!(
            repair_pasted_text("join = “hn1a\n b\nc”\nd = 1"),
            "join = \"hn1abc\"\n\n\nd = 1\n"
        );
        assert_eq!(repair_pasted_text("a = “Bob’s wifi”"), "a = “Bob’s wifi”\n");
        assert!(has_control_escape(r#"a = "C:\temp""#));
        assert!(!has_control_escape(r#"a = ["C:\\temp", 'C:\temp'] # \t"#));
    }
}
