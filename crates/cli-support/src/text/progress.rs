//! A progress line on standard error. It is shown only on a terminal.

use std::fmt::Display;
use std::io::{IsTerminal, Write, stderr};

use hypernode_core::types::text::plain;

/// A progress line, which is erased when dropped.
pub struct Progress {
    is_terminal: bool,
    is_shown: bool,
}

impl Default for Progress {
    fn default() -> Progress {
        Progress::new()
    }
}

impl Progress {
    pub fn new() -> Progress {
        Progress { is_terminal: stderr().is_terminal(), is_shown: false }
    }

    /// Overwrites the line with `text`.
    pub fn show(&mut self, text: impl Display) {
        if self.is_terminal {
            self.is_shown = true;
            // An error on standard error cannot be reported anywhere.
            let _ = write!(stderr(), "\r{}\x1b[K", plain(&text.to_string()));
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if self.is_shown {
            let _ = write!(stderr(), "\r\x1b[K");
        }
    }
}
