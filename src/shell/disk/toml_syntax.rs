//! The mistakes in a TOML text, in plain words.
//!
//! The parser has words like "invalid escape sequence", so we look at the line ourselves. No
//! message repeats a value: it may be a password.

use hypernode_core::types::text::is_invisible;
use toml::de::DeTable;

/// The error message for a value in which a backslash has become a control character.
pub(crate) const BACKSLASH_ERROR: &str = "between double quotes a backslash begins a code such as \\n: put this value in single quotes, '…'";
pub(crate) const CURLY_QUOTES: [char; 7] = ['“', '”', '„', '‘', '’', '«', '»'];
/// The most characters of a parser's message.
const ERROR_MESSAGE_CHARS_MAX: usize = 300;

/// Which part of a TOML line a character belongs to. Quotes themselves count as code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SyntaxRegion {
    Code,
    /// Inside a string that is delimited by this quote character.
    Text(char),
    Comment,
}

/// The line number of a byte offset. An offset at the end of the text belongs to the last line.
pub(crate) fn line_of(text: &str, at: usize) -> usize {
    let before = text.as_bytes().get(..at).unwrap_or_default();
    (before.iter().filter(|byte| **byte == b'\n').count() + 1).min(text.lines().count().max(1))
}

/// An error of the parser as `line 3: what is wrong`.
pub(crate) fn describe_parse_error(text: &str, error: &toml::de::Error) -> String {
    match error.span().filter(|span| span.end > 0).map(|span| line_of(text, span.start)) {
        Some(line) => {
            let line = error_line_to_report(text, line);
            format!("line {line}: {}", explain_parse_error(text, line, error.message()))
        }
        None => simplify_error_message(error.message()),
    }
}

/// The line to report for a parse error in `line`. It is an earlier one if a quote was left open
/// there.
pub(crate) fn error_line_to_report(text: &str, line: usize) -> usize {
    let has_long_texts = text.contains("\"\"\"") || text.contains("'''");
    let open = text.lines().take(line).position(has_open_quote).filter(|_| !has_long_texts);
    open.map_or(line, |at| at + 1)
}

/// Explains the parser's `message` about a line in plain words.
pub(crate) fn explain_parse_error(text: &str, line: usize, message: &str) -> String {
    let line = text.lines().nth(line.saturating_sub(1)).unwrap_or_default();
    let cause = DeTable::parse(text).is_err().then(|| guess_cause(line, message)).flatten();
    cause.map_or_else(|| simplify_error_message(message), str::to_owned)
}

/// Whether a line has a backslash that makes a tab, a line end or the like of the next letter.
pub(crate) fn has_control_escape(line: &str) -> bool {
    let text: String =
        classify_chars(line).filter(|it| it.1 == SyntaxRegion::Text('"')).map(|it| it.0).collect();
    let text = text.replace(r"\\", "");
    [r"\b", r"\e", r"\f", r"\n", r"\r", r"\t"].iter().any(|code| text.contains(code))
}

/// A message about a key or a type, in the words of people who do not program.
pub(crate) fn simplify_error_message(message: &str) -> String {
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
    message.chars().take(ERROR_MESSAGE_CHARS_MAX).collect()
}

/// Guesses which common mistake has made the parser refuse `line` with `message`, and returns advice.
/// Of several that fit, the first one below wins.
fn guess_cause(line: &str, message: &str) -> Option<&'static str> {
    let code: String =
        classify_chars(line).filter(|it| it.1 == SyntaxRegion::Code).map(|it| it.0).collect();
    let (key, value) = match code.split_once('=') {
        Some((key, value)) => (key.trim(), Some(value.trim())),
        None => (code.trim(), None),
    };
    let has_backslash = classify_chars(line).any(|it| it == ('\\', SyntaxRegion::Text('"')));

    Some(match value {
        _ if message.contains("duplicate") => {
            "this key or section is there twice: delete one of them"
        }
        _ if message.contains("recurs") => "brackets are nested too deeply",
        _ if code.contains(CURLY_QUOTES) || has_open_quote(line) && line.contains(CURLY_QUOTES) => {
            "this line has curly quotes, as word processors make them: type straight ones, \"…\""
        }
        _ if has_backslash => BACKSLASH_ERROR,
        _ if key.starts_with([';', '/']) => "a comment begins with #",
        _ if key.starts_with('>') => "this line is quoted as in a mail: delete the > in front",
        Some(value)
            if has_open_quote(line) && (value.starts_with('[') || ["\"", "'"].contains(&value)) =>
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

/// Classifies each character of a line as code, string or comment.
pub(crate) fn classify_chars(line: &str) -> impl Iterator<Item = (char, SyntaxRegion)> {
    let (mut region, mut is_escaped) = (SyntaxRegion::Code, false);
    line.chars().map(move |letter| {
        let before = region;
        region = match (region, letter) {
            (SyntaxRegion::Code, '"' | '\'') => SyntaxRegion::Text(letter),
            (SyntaxRegion::Code, '#') => SyntaxRegion::Comment,
            (SyntaxRegion::Text(quote), _) if letter == quote && !is_escaped => SyntaxRegion::Code,
            _ => region,
        };
        is_escaped = !is_escaped && letter == '\\' && region == SyntaxRegion::Text('"');
        (
            letter,
            if before == SyntaxRegion::Code && region != SyntaxRegion::Comment {
                before
            } else {
                region
            },
        )
    })
}

/// Whether a line ends between quotes.
pub(crate) fn has_open_quote(line: &str) -> bool {
    matches!(classify_chars(&format!("{line} ")).last(), Some((_, SyntaxRegion::Text(_))))
}

/// Outside strings and comments, replaces Unicode spaces with plain ones and deletes invisible
/// characters.
pub(crate) fn with_plain_spaces(text: &str) -> String {
    let plain = |(letter, region): (char, SyntaxRegion)| match region {
        SyntaxRegion::Code if is_invisible(letter) => None,
        SyntaxRegion::Code if letter.is_whitespace() => Some(' '),
        _ => Some(letter),
    };
    text.lines().flat_map(|line| classify_chars(line).filter_map(plain).chain(['\n'])).collect()
}
