//! Describes errors of the `toml` crate: with their line, but without the offending value, which
//! may be a password.

/// The most characters of a message, which may hold a key of any length.
const MESSAGE_CHARS_MAX: usize = 300;
/// What word processors make of quotes.
pub const CURLY_QUOTES: [char; 7] = ['“', '”', '„', '‘', '’', '«', '»'];

/// The line number of a byte offset. An offset at the end of the text belongs to the last line.
pub fn line_of(text: &str, at: usize) -> usize {
    let before = text.as_bytes().get(..at).unwrap_or_default();
    let line = before.iter().filter(|byte| **byte == b'\n').count() + 1;
    let last_line = text.lines().count().max(1);
    line.min(last_line)
}

/// An error as `line 3: what is wrong`.
pub fn describe(text: &str, error: &toml::de::Error) -> String {
    match error.span() {
        Some(span) if span.end > 0 => {
            let line = line_of(text, span.start);
            format!("line {line}: {}", cause(text, line, error.message()))
        }
        _ => without_value(error.message()),
    }
}

/// Why a line is refused. The parser's message misleads if the line only looks right.
pub fn cause(text: &str, line: usize, message: &str) -> String {
    let line = text.lines().nth(line.saturating_sub(1)).unwrap_or_default();
    let before_string = line.split(['"', '\'', '#']).next().unwrap_or_default();
    if before_string.contains(CURLY_QUOTES) || before_string.contains('\u{a0}') {
        return "this line has curly quotes or no-break spaces: type straight quotes and plain spaces"
            .to_owned();
    }
    without_value(message)
}

/// A message on one line, without the value that serde quotes if its type is wrong.
pub fn without_value(message: &str) -> String {
    let message = match message.rsplit_once(", expected ") {
        Some((found, wanted)) if found.starts_with("invalid type") => {
            format!("invalid type, expected {wanted}")
        }
        _ => message.split_whitespace().collect::<Vec<_>>().join(" "),
    };
    message.chars().take(MESSAGE_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn mistake_is_named_with_its_line_and_without_the_value() {
        for (line, words) in [
            ("a = “secret”", "curly quotes"),
            ("a = «secret»", "curly quotes"),
            ("a = \"“secret”\" # it’s", "invalid type"),
            ("a = secret word", "must be quoted"),
            ("a = \"secret", "expected `\"`"),
            ("a = \"secret\\word\"", "escape"),
            ("a: \"secret\"", "expected `=`"),
            ("a\u{a0}= \"secret\"", "no-break spaces"),
            ("first = \"secret\"", "duplicate key"),
            ("a = \"secret\"", "invalid type, expected u8"),
        ] {
            let text = format!("first = 1\n{line}\n");
            let said = describe(&text, &toml::from_str::<BTreeMap<String, u8>>(&text).unwrap_err());
            assert!(said.starts_with("line 2: ") && said.contains(words), "{line}: {said}");
            assert!(!said.contains("secret"), "{said}");
        }
    }
}
