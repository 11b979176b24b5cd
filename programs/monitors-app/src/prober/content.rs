//! Compares the body of an answer with what the monitor's owner expects.
//!
//! People copy a keyword from what their browser shows, or from the page's source. So both are
//! searched, in the page's own encoding. Many probes run at once, so a page is searched in
//! overlapping blocks, and only JSON is kept whole.
//!
//! The search is case-sensitive. A page that is longer than the 4 MiB which are searched cannot
//! show that a keyword is absent, so it counts as down. A JSON answer may have 1 MiB, and the value
//! `1` matches `1`, `1.0` and `"1"`.

use encoding_rs::{Encoding, UTF_8, WINDOWS_1252};
use hypernode_monitors::definition::JsonValue;
use hypernode_monitors::probe::{BODY_BYTES_MAX, SEARCHED_BYTES_MAX, TargetError};
use serde_json::Value;

/// So many new bytes are searched at a time. It is even, for UTF-16.
const BLOCK_BYTES: usize = 32 << 10;
/// The most bytes over which markup may spread a keyword that lies in two blocks.
const OVERLAP_BYTES: usize = 4 << 10;

/// What a body must and must not contain.
#[derive(Clone, Copy, Default)]
pub(super) struct Expected<'a> {
    pub keyword: Option<&'a str>,
    pub absent: Option<&'a str>,
    pub json: Option<&'a JsonValue>,
}

/// Takes a body piece by piece.
#[derive(Default)]
pub(super) struct BodyReader<'a> {
    /// The keyword is taken out once it is found.
    expected: Expected<'a>,
    encoding: Option<&'static Encoding>,
    block: Vec<u8>,
    json: Vec<u8>,
    has_keyword: bool,
    has_unwanted_keyword: bool,
    findings: BodyFindings,
}

/// What was found in a body.
#[derive(Default)]
pub(super) struct BodyFindings {
    pub bytes: usize,
    /// Whether we have stopped reading at a limit.
    pub is_cut: bool,
    pub problem: Option<TargetError>,
    /// Where a refresh sends a browser at once, if this page leaves a keyword undecided.
    pub refresh: Option<String>,
}

impl<'a> BodyReader<'a> {
    pub(super) fn new(expected: Expected<'a>, content_type: &str) -> BodyReader<'a> {
        BodyReader { expected, encoding: named_encoding(content_type), ..BodyReader::default() }
    }

    /// Takes the next piece, and returns whether more is wanted.
    pub(super) fn push(&mut self, piece: &[u8]) -> bool {
        self.findings.bytes += piece.len();
        if self.expected.json.is_some() && self.findings.bytes <= BODY_BYTES_MAX {
            self.json.extend_from_slice(piece);
        }
        if self.is_searching() {
            self.block.extend_from_slice(piece);
        }
        while self.block.len() >= BLOCK_BYTES + OVERLAP_BYTES {
            self.search_block();
            self.block.drain(..BLOCK_BYTES);
        }
        let limit = if self.is_searching() { SEARCHED_BYTES_MAX } else { BODY_BYTES_MAX };
        self.findings.is_cut = self.findings.bytes > limit;
        !self.findings.is_cut
    }

    /// `refresh` is the target of the answer's `Refresh` header.
    pub(super) fn finish(mut self, refresh: Option<String>) -> BodyFindings {
        self.search_block();
        let problem = if self.has_unwanted_keyword {
            Some(TargetError::KeywordPresent)
        } else if self.is_searching() && self.findings.is_cut {
            Some(TargetError::KeywordNotInPart)
        } else if self.expected.keyword.is_some() {
            Some(TargetError::KeywordMissing)
        } else {
            self.expected.json.and_then(|wanted| self.check_json(wanted).err())
        };
        let Expected { keyword, absent, .. } = self.expected;
        let is_decided =
            self.has_keyword || self.has_unwanted_keyword || keyword.or(absent).is_none();
        let refresh = if is_decided { None } else { refresh.or(self.findings.refresh) };
        BodyFindings { problem, refresh, ..self.findings }
    }

    fn is_searching(&self) -> bool {
        !self.has_unwanted_keyword && self.expected.keyword.or(self.expected.absent).is_some()
    }

    fn search_block(&mut self) {
        if self.block.len() == self.findings.bytes {
            self.read_declarations();
        }
        // Browsers guess an encoding that is not declared. These two are nearly all of that.
        let declared = self.encoding.unwrap_or(WINDOWS_1252);
        let second_encoding = if declared == UTF_8 { None } else { Some(declared) };
        for encoding in [UTF_8].into_iter().chain(second_encoding) {
            let (source, _) = encoding.decode_without_bom_handling(&self.block);
            let shown = shown_text(&source);
            let has =
                |keyword: &str| source.contains(keyword) || shown.contains(&fold_spaces(keyword));
            if self.expected.keyword.is_some_and(has) {
                self.expected.keyword = None;
                self.has_keyword = true;
            }
            self.has_unwanted_keyword |= self.expected.absent.is_some_and(has);
        }
    }

    /// Reads what the first block says about the page.
    fn read_declarations(&mut self) {
        if let Some((encoding, _)) = Encoding::for_bom(&self.block) {
            self.encoding = Some(encoding);
        }
        let text = String::from_utf8_lossy(&self.block);
        // What follows is for browsers without JavaScript, and often leads to an error page.
        for tag in text.split('<').take_while(|tag| !tag.starts_with("noscript")) {
            let tag = tag.split('>').next().unwrap_or_default();
            let name = tag.get(..4).unwrap_or_default();
            if name.eq_ignore_ascii_case("meta") || name == "?xml" {
                self.encoding = self.encoding.or_else(|| named_encoding(tag));
                if self.findings.refresh.is_none() {
                    self.findings.refresh = refresh_target(tag);
                }
            }
        }
    }

    fn check_json(&self, wanted: &JsonValue) -> Result<(), TargetError> {
        if self.findings.bytes > BODY_BYTES_MAX {
            return Err(TargetError::JsonTooLarge);
        }
        let (text, ..) = self.encoding.unwrap_or(UTF_8).decode(&self.json);
        let answer: Value = serde_json::from_str(&text).map_err(|_| TargetError::NotJson)?;
        let found = answer.pointer(&wanted.pointer).ok_or(TargetError::JsonMissing)?;
        let matches = found.as_str() == Some(&wanted.equals)
            || serde_json::from_str::<Value>(&wanted.equals)
                .is_ok_and(|typed| is_same_value(&typed, found));
        if matches { Ok(()) } else { Err(TargetError::JsonDiffers) }
    }
}

/// Whether two values are equal, where `1` equals `1.0`.
fn is_same_value(typed: &Value, found: &Value) -> bool {
    let has_fraction = typed.is_f64() || found.is_f64();
    typed == found || (has_fraction && typed.as_f64() == found.as_f64())
}

/// The encoding that a `Content-Type` or a tag names.
fn named_encoding(text: &str) -> Option<&'static Encoding> {
    let value = parameter(text, "charset=").or_else(|| parameter(text, "encoding="))?;
    Encoding::for_label(value.split([';', '/']).next()?.as_bytes())
}

/// The target of a `<meta http-equiv="refresh">`.
fn refresh_target(tag: &str) -> Option<String> {
    if !parameter(tag, "http-equiv=")?.eq_ignore_ascii_case("refresh") {
        return None;
    }
    let start = tag.to_ascii_lowercase().find("content=")? + "content=".len();
    parse_refresh(&html_escape::decode_html_entities(&tag[start..]))
}

/// The target in a value such as `0; url=/start`. A refresh after a longer wait is a logout.
pub(super) fn parse_refresh(value: &str) -> Option<String> {
    let seconds: u8 = parameter(value, "")?.split([';', ',', '.']).next()?.parse().ok()?;
    if seconds > 5 {
        return None;
    }
    parameter(value, "url=").map(str::to_owned)
}

/// What follows `name`, which is in lower case, up to a blank or a quote.
fn parameter<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let start = text.to_ascii_lowercase().find(name)? + name.len();
    text[start..].split(['"', '\'', ' ']).find(|word| !word.is_empty())
}

/// HTML without its tags and character references.
fn shown_text(html: &str) -> String {
    let mut parts = html.split('<');
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (tag, after) = part.split_once('>').unwrap_or(("", part));
        let name = tag.split([' ', '/']).find(|word| !word.is_empty()).unwrap_or_default();
        let breaks = ["br", "dd", "div", "li", "p", "td", "th"];
        if breaks.iter().any(|element| element.eq_ignore_ascii_case(name)) {
            text.push(' ');
        }
        text += after;
    }
    fold_spaces(&html_escape::decode_html_entities(&text))
}

/// Makes each run of white space one blank, and drops soft hyphens.
fn fold_spaces(text: &str) -> String {
    let mut folded = String::with_capacity(text.len());
    for character in text.chars().filter(|character| *character != '\u{ad}') {
        if !character.is_whitespace() {
            folded.push(character);
        } else if !folded.ends_with(' ') {
            folded.push(' ');
        }
    }
    folded
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(expected: Expected, content_type: &str, body: &[u8]) -> Option<TargetError> {
        let mut reader = BodyReader::new(expected, content_type);
        let _ = body.chunks(1_024).all(|piece| reader.push(piece));
        reader.finish(None).problem
    }

    #[test]
    fn keyword_is_found_as_a_browser_shows_it() {
        let pages: [(&str, &str, &[u8]); 7] = [
            ("Müller", "text/html", b"M\xfcller"),
            ("да", "text/html; charset=\"windows-1251\"", b"\xe4\xe0"),
            ("да", "text/html", b"<META Charset=koi8-r>\xc4\xc1"),
            ("ok", "text/plain", b"\xff\xfeo\0k\0"),
            ("Müller & Co's", "", b"M&uuml;l&shy;ler&nbsp;&amp; Co&#39;s"),
            ("State: all well", "", b"State:\n  <b>all</b><br/>well"),
            ("<b>all", "", b"<b>all</b>"),
        ];
        for (word, content_type, body) in pages {
            let wanted = Expected { keyword: Some(word), ..Expected::default() };
            assert_eq!(read(wanted, content_type, body), None, "{word}");
            assert_eq!(read(wanted, content_type, b"other"), Some(TargetError::KeywordMissing));
            let unwanted = Expected { absent: Some(word), ..Expected::default() };
            assert_eq!(read(unwanted, content_type, body), Some(TargetError::KeywordPresent));
        }
    }

    #[test]
    fn page_is_searched_across_blocks_and_not_called_well_past_the_limit() {
        let expected = Expected { absent: Some("Error"), ..Expected::default() };
        let after =
            |bytes| read(expected, "charset=utf-8", ("x".repeat(bytes) + "Error").as_bytes());
        assert_eq!(after(BLOCK_BYTES + OVERLAP_BYTES - 2), Some(TargetError::KeywordPresent));
        assert_eq!(after(SEARCHED_BYTES_MAX + 2_000), Some(TargetError::KeywordNotInPart));
    }

    #[test]
    fn json_value_is_compared_by_its_type() {
        let check = |equals: &str, body: &str| {
            let wanted = JsonValue { pointer: "/a/0".to_owned(), equals: equals.to_owned() };
            read(Expected { json: Some(&wanted), ..Expected::default() }, "", body.as_bytes())
        };
        for (equals, value) in
            [("ü", r#""\u00fc""#), ("1", "1.0"), ("1", r#""1""#), ("null", "null")]
        {
            assert_eq!(check(equals, &format!("\u{feff}{{\"a\":[{value}]}}")), None, "{value}");
        }
        assert_eq!(check("true", r#"{"a":[false]}"#), Some(TargetError::JsonDiffers));
        assert_eq!(check("null", r#"{"a":[]}"#), Some(TargetError::JsonMissing));
        assert_eq!(check("1", "<html>"), Some(TargetError::NotJson));
        assert_eq!(check("1", &" ".repeat(BODY_BYTES_MAX + 1)), Some(TargetError::JsonTooLarge));
    }
}
