//! A manual page in roff with the macros of man(7). Text in backticks is set in bold.

use hypernode_core::types::clock::Timestamp;
use hypernode_units::date;

/// The line width of the roff source.
const LINE_MAX: usize = 78;

/// A man page under construction.
pub(crate) struct Page {
    text: String,
    /// Whether the last line was a heading, after which a paragraph needs no `.P`.
    is_after_heading: bool,
}

impl Page {
    /// Starts a page of section 1 with its NAME section.
    pub(crate) fn new(name: &str, title: &str) -> Page {
        let date = match env!("HYPERNODE_BUILT").parse().expect("build.rs writes a number") {
            0 => String::new(),
            seconds => date::format_day(Timestamp::from_secs(seconds)),
        };
        let version = env!("CARGO_PKG_VERSION");
        let mut page = Page { text: String::new(), is_after_heading: false };
        let capitals = escape(&name.to_uppercase());
        page.line(&format!(
            ".TH {capitals} 1 \"{date}\" \"hypernode {version}\" \"User Commands\""
        ));
        page.section("NAME");
        page.line(&format!("{} \\- {}", escape(name), backticks_to_bold(title)));
        page
    }

    pub(crate) fn section(&mut self, name: &str) {
        self.line(&format!(".SH {}", escape(name)));
        self.is_after_heading = true;
    }

    pub(crate) fn subsection(&mut self, name: &str) {
        self.line(&format!(".SS \"{}\"", escape(name)));
        self.is_after_heading = true;
    }

    pub(crate) fn paragraph(&mut self, text: &str) {
        self.begin_paragraph();
        self.sentence(text);
    }

    /// Adds a command line in bold.
    pub(crate) fn add_command_line(&mut self, text: &str) {
        self.begin_paragraph();
        self.line(&format!("\\fB{}\\fR", escape(text)));
    }

    /// Adds a term with its indented description.
    pub(crate) fn add_definition(&mut self, name: &str, what: &str) {
        self.line(".TP");
        self.line(&format!("\\fB{}\\fR", escape(name)));
        self.sentence(what);
    }

    /// Adds preformatted text.
    pub(crate) fn verbatim(&mut self, text: &str) {
        self.begin_paragraph();
        self.line(".EX");
        for line in text.lines() {
            self.line(&escape_line_start(&escape(line)));
        }
        self.line(".EE");
    }

    pub(crate) fn text(self) -> String {
        self.text
    }

    fn begin_paragraph(&mut self) {
        if !self.is_after_heading {
            self.line(".P");
        }
    }

    fn sentence(&mut self, text: &str) {
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        let mut line = String::new();
        for word in backticks_to_bold(&text).split(' ') {
            if !line.is_empty() && line.len() + 1 + word.len() > LINE_MAX {
                self.line(&escape_line_start(&line));
                line.clear();
            }
            if !line.is_empty() {
                line.push(' ');
            }
            line.push_str(word);
        }
        self.line(&escape_line_start(&line));
    }

    fn line(&mut self, line: &str) {
        self.is_after_heading = false;
        self.text.extend([line, "\n"]);
    }
}

/// Escapes a leading `.` or `'`, which roff would read as a request.
fn escape_line_start(line: &str) -> String {
    if line.starts_with(['.', '\'']) { format!("\\&{line}") } else { line.to_owned() }
}

/// Text with what stands between backticks in bold.
fn backticks_to_bold(text: &str) -> String {
    let parts = text.split('`').enumerate();
    let parts = parts.map(|(number, part)| match number % 2 {
        1 => format!("\\fB{}\\fR", escape(part)),
        _ => escape(part),
    });
    parts.collect()
}

/// Escapes roff's special characters and everything beyond ASCII.
fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '\\' => escaped.push_str("\\e"),
            '-' => escaped.push_str("\\-"),
            '\'' => escaped.push_str("\\(aq"),
            '"' => escaped.push_str("\\(dq"),
            '^' => escaped.push_str("\\(ha"),
            '~' => escaped.push_str("\\(ti"),
            '`' => escaped.push_str("\\(ga"),
            letter if letter.is_ascii() => escaped.push(letter),
            letter => escaped += &format!("\\[u{:04X}]", u32::from(letter)),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_escaped_so_that_none_becomes_a_roff_request() {
        assert_eq!(escape("a-b \\n \"c\" → 'd'"), "a\\-b \\en \\(dqc\\(dq \\[u2192] \\(aqd\\(aq");
        assert_eq!(backticks_to_bold("say `a-b`, then c"), "say \\fBa\\-b\\fR, then c");
        let mut page = Page::new("x-y", "an example");
        page.verbatim(".SH evil\n'so evil");
        page.paragraph(".SH evil");
        let text = page.text();
        assert!(text.starts_with(".TH X\\-Y 1 \""), "{text}");
        assert_eq!(text.matches("\n.SH").count(), 1, "{text}");
        assert!(text.contains("\n\\(aqso evil\n"), "{text}");
    }
}
