//! TOML files as people save them, and their mistakes in plain words.
//!
//! The configuration, the network file, the settings of updates and the file on a card are typed by hand, and pasted from mails and web
//! pages. What has one meaning is taken. For the rest the parser has words like "invalid escape sequence", so we look at the line
//! ourselves. Lines keep their numbers, and no message repeats a value: it may be a password.

use std::path::Path;

use hypernode_core::types::text::is_invisible;
use toml::de::DeTable;

use super::file;
use crate::cli::exit::Exit;
use crate::cli::failure::Failure;

/// Why a value has a tab or a line end in it.
pub const BACKSLASH: &str = "between double quotes a backslash begins a code such as \\n: put this value in single quotes, '…'";
const CURLY: [char; 7] = ['“', '”', '„', '‘', '’', '«', '»'];
/// The most characters of a parser's message.
const MESSAGE_MAX: usize = 300;

/// Where a character of a line stands. Quotes themselves are code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Place {
    Code,
    /// Between these quotes.
    Text(char),
    Comment,
}

/// The text of a file of at most `most` bytes; `what` is what people call it.
pub fn read(path: &Path, most: u64, what: &str) -> Result<String, Failure> {
    let text = file::read_leniently(path, most, what)?;
    let refused = |why: String| {
        let message = format!("{what} {} {why}", path.display());
        Failure::new(Exit::Configuration, "file", message).action("save it as plain text in UTF-8")
    };
    if text.contains('\0') || text.starts_with("{\\rtf") {
        return Err(refused(
            "is no plain text in UTF-8, but a formatted document or something else".to_owned(),
        ));
    }
    // In a comment any encoding does no harm.
    let is_foreign =
        |line: &str| places(line).any(|it| it.0 == '\u{fffd}' && it.1 != Place::Comment);
    if let Some(at) = text.lines().position(is_foreign) {
        return Err(refused(format!("has a letter in line {} that is not saved in UTF-8", at + 1)));
    }
    Ok(if DeTable::parse(&text).is_ok() { text } else { with_plain_spaces(&text) })
}

/// Puts right what a word processor or a mail does to values: curly quotes around one, and line breaks in an invitation or a key. It is
/// for files whose writer sees no error message.
pub fn repaired(text: &str) -> String {
    if DeTable::parse(text).is_ok() {
        return text.to_owned();
    }
    let (mut lines, mut rest) = (Vec::new(), text.lines().map(with_straight_quotes).peekable());
    while let Some(mut line) = rest.next() {
        let mut joined = 0;
        let is_invitation =
            line.to_ascii_lowercase().contains("hn1") && line.trim_start().starts_with("join");
        while is_invitation && (is_open(&line) || line.matches(CURLY).count() == 1) {
            let Some(next) = rest.next_if(|next| !next.contains(['=', '[', '#'])) else { break };
            (line, joined) = (with_straight_quotes(&(line + next.trim())), joined + 1);
        }
        lines.push(line + &"\n".repeat(joined + 1));
    }
    lines.concat()
}

/// The number of the line that holds a byte. What is missing at the end is missing in the last line.
pub fn line_of(text: &str, at: usize) -> usize {
    let before = text.as_bytes().get(..at).unwrap_or_default();
    (before.iter().filter(|byte| **byte == b'\n').count() + 1).min(text.lines().count().max(1))
}

/// An error of the parser as `line 3: what is wrong`.
pub fn describe(text: &str, error: &toml::de::Error) -> String {
    match error.span().filter(|span| span.end > 0).map(|span| line_of(text, span.start)) {
        Some(line) => {
            let line = first_fault(text, line);
            format!("line {line}: {}", explain(text, line, error.message()))
        }
        None => plain_words(error.message()),
    }
}

/// The line to blame when the parser stops in this one: a value that was broken in two begins earlier.
pub fn first_fault(text: &str, line: usize) -> usize {
    let has_long_texts = text.contains("\"\"\"") || text.contains("'''");
    let open = text.lines().take(line).position(is_open).filter(|_| !has_long_texts);
    open.map_or(line, |at| at + 1)
}

/// What is wrong in a line about which the parser has said this.
pub fn explain(text: &str, line: usize, message: &str) -> String {
    let line = text.lines().nth(line.saturating_sub(1)).unwrap_or_default();
    let cause = DeTable::parse(text).is_err().then(|| cause(line, message)).flatten();
    cause.map_or_else(|| plain_words(message), str::to_owned)
}

/// Whether a line has a backslash that makes a tab, a line end or the like of the next letter.
pub fn has_control_code(line: &str) -> bool {
    let text: String = places(line).filter(|it| it.1 == Place::Text('"')).map(|it| it.0).collect();
    let text = text.replace(r"\\", "");
    [r"\b", r"\e", r"\f", r"\n", r"\r", r"\t"].iter().any(|code| text.contains(code))
}

/// A message about a key or a type, in the words of people who do not program.
pub fn plain_words(message: &str) -> String {
    let message = message.split_whitespace().collect::<Vec<_>>().join(" ").replace('`', "\"");
    let wanted = message.strip_prefix("invalid type").and_then(|it| it.rsplit_once(", expected "));
    let message = match wanted.map(|(_, wanted)| wanted) {
        Some("a string") => "expected a text in quotes".to_owned(),
        Some("a boolean") => "expected true or false, without quotes".to_owned(),
        Some("a sequence") => {
            "expected a list in brackets, or a section in double brackets".to_owned()
        }
        Some(number) if number.starts_with('u') => {
            "expected a whole number, without quotes".to_owned()
        }
        Some(_) => "expected a section".to_owned(),
        None => message
            .replace("unknown field", "unknown key")
            .replace("missing field", "missing key")
            .replace("unknown variant", "unknown value"),
    };
    message.chars().take(MESSAGE_MAX).collect()
}

fn cause(line: &str, message: &str) -> Option<&'static str> {
    let code: String = places(line).filter(|it| it.1 == Place::Code).map(|it| it.0).collect();
    let (key, value) =
        code.split_once('=').map_or((code.trim(), None), |(a, b)| (a.trim(), Some(b.trim())));
    let has_backslash = places(line).any(|it| it == ('\\', Place::Text('"')));
    Some(match value {
        _ if message.contains("duplicate") => {
            "this key or section is there twice: delete one of them"
        }
        _ if message.contains("recurs") => "brackets are nested too deeply",
        _ if code.contains(CURLY) || is_open(line) && line.contains(CURLY) => {
            "this line has curly quotes, as word processors make them: type straight ones, \"…\""
        }
        _ if has_backslash => BACKSLASH,
        _ if key.starts_with([';', '/']) => "a comment begins with #",
        _ if key.starts_with('>') => "this line is quoted as in a mail: delete the > in front",
        Some(value)
            if is_open(line) && (value.starts_with('[') || ["\"", "'"].contains(&value)) =>
        {
            "the closing quote is missing: a value must stand on one line"
        }
        None if key.starts_with('[') => "a section is a name in brackets, on a line of its own",
        None if key.contains(':') => "write = between key and value, not a colon",
        None if key.starts_with(char::is_alphanumeric) => "expected key = \"value\"",
        None => return None,
        Some(_) if key.contains(' ') => "a key has no spaces",
        Some("") => "the value is missing; put one that begins with # in quotes",
        Some(value) if ["true", "false"].contains(&&*value.to_lowercase()) => {
            "write true or false in small letters"
        }
        Some(value) if value.starts_with('"') => {
            "something follows the closing quote: put a text that holds \" in single quotes, and a list in brackets"
        }
        Some(value) if value.starts_with('[') => "a list is written [\"one\", \"two\"]",
        Some(value) if value.starts_with(['\'', '{']) => return None,
        Some(_) => "a text has to be in quotes: key = \"…\"",
    })
}

/// Each character of a line, and where it stands.
fn places(line: &str) -> impl Iterator<Item = (char, Place)> {
    let (mut place, mut is_escaped) = (Place::Code, false);
    line.chars().map(move |letter| {
        let before = place;
        place = match (place, letter) {
            (Place::Code, '"' | '\'') => Place::Text(letter),
            (Place::Code, '#') => Place::Comment,
            (Place::Text(quote), _) if letter == quote && !is_escaped => Place::Code,
            _ => place,
        };
        is_escaped = !is_escaped && letter == '\\' && place == Place::Text('"');
        (letter, if before == Place::Code && place != Place::Comment { before } else { place })
    })
}

/// Whether a line ends between quotes.
fn is_open(line: &str) -> bool {
    matches!(places(&format!("{line} ")).last(), Some((_, Place::Text(_))))
}

/// Makes ordinary spaces of those that web pages use, and deletes what is invisible. Values stay as they are.
fn with_plain_spaces(text: &str) -> String {
    let plain = |(letter, place): (char, Place)| match place {
        Place::Code if is_invisible(letter) => None,
        Place::Code if letter.is_whitespace() => Some(' '),
        _ => Some(letter),
    };
    text.lines().flat_map(|line| places(line).filter_map(plain).chain(['\n'])).collect()
}

/// A line with straight quotes around its value, unless the value has curly ones or others in it: then it was changed, too.
fn with_straight_quotes(line: &str) -> String {
    let Some((key, value)) = line.split_once('=') else { return line.to_owned() };
    let straight = value.replace(CURLY, "\"");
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
            let said = describe(&text, &text.parse::<toml::Table>().unwrap_err());
            assert!(said.starts_with("line 2: ") && said.contains(words), "{line:.40}: {said}");
            assert!(!said.contains("secret"), "{said}");
        }
    }

    #[test]
    fn what_has_one_meaning_is_repaired_and_lines_keep_their_numbers() {
        assert_eq!(with_plain_spaces("\u{200b}a\u{a0}= \"b\u{a0}c\""), "a = \"b\u{a0}c\"\n");
        assert_eq!(repaired("a = [“b”, “c”]"), "a = [\"b\", \"c\"]\n");
        assert_eq!(repaired("join = “hn1a\n b\nc”\nd = 1"), "join = \"hn1abc\"\n\n\nd = 1\n");
        assert_eq!(repaired("a = “Bob’s wifi”"), "a = “Bob’s wifi”\n");
        assert!(has_control_code(r#"a = "C:\temp""#));
        assert!(!has_control_code(r#"a = ["C:\\temp", 'C:\temp'] # \t"#));
    }
}
