//! Colour, only on a terminal and without `NO_COLOR`.

use std::fmt::Display;

/// Whether to colour, and how.
#[derive(Debug, Clone, Copy)]
pub struct Style {
    colour: bool,
}

impl Style {
    /// Enables colours if the output is a terminal and the environment allows them.
    #[allow(clippy::disallowed_methods, reason = "the terminal speaks through the environment")]
    pub fn for_terminal(terminal: bool) -> Style {
        // https://no-color.org: present and not empty.
        let refused = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        let dumb = std::env::var_os("TERM").is_some_and(|value| value == "dumb");
        Style { colour: terminal && !refused && !dumb }
    }

    pub fn bold(self, text: impl Display) -> String {
        self.paint("1", text)
    }

    pub fn dim(self, text: impl Display) -> String {
        self.paint("2", text)
    }

    /// Colours text green.
    pub fn good(self, text: impl Display) -> String {
        self.paint("32", text)
    }

    /// Colours text yellow.
    pub fn warn(self, text: impl Display) -> String {
        self.paint("33", text)
    }

    /// Colours text red.
    pub fn bad(self, text: impl Display) -> String {
        self.paint("31", text)
    }

    /// The colour code with which a text begins, if it is one that this style writes.
    pub fn leading_colour_code(self, text: &str) -> Option<&str> {
        let (code, _) = text.strip_prefix("\x1b[")?.split_once('m')?;
        let is_ours = self.colour && ["0", "1", "2", "31", "32", "33"].contains(&code);
        is_ours.then(|| &text[..code.len() + 3])
    }

    fn paint(self, code: &str, text: impl Display) -> String {
        if self.colour { format!("\x1b[{code}m{text}\x1b[0m") } else { text.to_string() }
    }
}
