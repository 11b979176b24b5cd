//! Fits the texts of the short `status` on a terminal.
//!
//! There can be far more to say than a screen holds, and what scrolls away is the top, where the
//! notices are. So each text has a [`Kind`], and the rows are handed out to the kinds in the order
//! of [`GRANTS`]. A text that is cut ends with `…`, and the last row counts the hidden problems.

use std::io;

use hypernode_cli_support::text::style::Style;
use hypernode_cli_support::text::wrap::{COLUMNS, width, wrap};
use hypernode_core::types::text::plain;
use hypernode_units::number::format_count;
use rustix::termios::tcgetwinsize;

use super::{LABEL_COLUMNS, Tone};

/// The height of a terminal that does not tell its own.
const DEFAULT_ROWS: usize = 24;
/// The typed command and the next prompt take a row each.
const PROMPT_ROWS: usize = 2;
/// A narrower terminal has no room for words beside the labels.
const COLUMNS_MIN: usize = 20;
const FOOTER: &str = "`hypernode status --all` shows the rest.";

/// Who gets the rows that the essential texts leave, the most urgent first.
const GRANTS: [(Kind, Grant); 17] = [
    (Kind::Standing, Grant::Lines(3)),
    (Kind::Warning, Grant::Lines(3)),
    (Kind::Cause, Grant::Lines(2)),
    // So much holds the longest notice in Latin letters at 80 columns.
    (Kind::Notice, Grant::Lines(7)),
    (Kind::Vital, Grant::Whole),
    (Kind::Warning, Grant::Rest),
    (Kind::Notice, Grant::Lines(12)),
    (Kind::Cause, Grant::Rest),
    (Kind::Standing, Grant::Rest),
    (Kind::Step, Grant::Whole),
    (Kind::Trouble, Grant::Whole),
    (Kind::Notice, Grant::Rest),
    (Kind::Away, Grant::Lines(2)),
    (Kind::Daily, Grant::Whole),
    (Kind::Note, Grant::Whole),
    (Kind::Away, Grant::Rest),
    (Kind::Detail, Grant::Whole),
];

/// What a text is about, which decides its claim to rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// A notice or a poll. Its first line is always shown.
    Notice,
    /// The health and the pay, which are always shown in full.
    Essential,
    /// Whether the node is a member, and whether it earns.
    Standing,
    /// What is wrong with the registration. This is about the holder's money.
    Warning,
    /// The first reason for the present health.
    Cause,
    /// The lines for the board and for the round.
    Vital,
    /// What the holder has to do or to wait for.
    Step,
    /// A further reason why the node is not healthy.
    Trouble,
    /// The members that are away.
    Away,
    /// An answer that the owner looks for each day.
    Daily,
    /// A hint, or a problem that leaves the node healthy.
    Note,
    /// What seldom changes.
    Detail,
}

/// How much the texts of one kind may take of the free rows.
#[derive(Clone, Copy)]
enum Grant {
    /// They get a line each in turn, until they have so many together.
    Lines(usize),
    /// They get a line each in turn, while there is room.
    Rest,
    /// Each is shown in full, or not at all.
    Whole,
}

/// The size of a terminal.
#[derive(Debug, Clone, Copy)]
pub(super) struct Size {
    pub columns: usize,
    pub rows: usize,
}

impl Size {
    /// The size of standard output. Lines do not grow beyond [`COLUMNS`], since they would be hard
    /// to read.
    pub(super) fn of_terminal() -> Size {
        match tcgetwinsize(io::stdout()) {
            Ok(size) if size.ws_col > 0 && size.ws_row > 0 => Size {
                columns: usize::from(size.ws_col).clamp(COLUMNS_MIN, COLUMNS),
                rows: usize::from(size.ws_row),
            },
            _ => Size { columns: COLUMNS, rows: DEFAULT_ROWS },
        }
    }
}

/// A text with its label.
pub(super) struct Entry {
    kind: Kind,
    label: String,
    /// It has no control characters, and so no colours and no line breaks.
    text: String,
    tone: Tone,
}

impl Entry {
    pub(super) fn new(kind: Kind, label: &str, text: &str, tone: Tone) -> Entry {
        Entry { kind, label: label.to_owned(), text: plain(text).into_owned(), tone }
    }

    /// Whether the owner must be told if this finds no room.
    fn is_problem(&self) -> bool {
        matches!(self.tone, Tone::Warn | Tone::Bad) || matches!(self.kind, Kind::Step | Kind::Note)
    }

    /// Breaks the text into lines. Only in a notice may a word be broken, since ours can be values
    /// to copy.
    fn break_lines(&self, columns: usize) -> Vec<String> {
        let wrapped = match self.kind {
            Kind::Notice => return break_prose(&self.text, columns),
            Kind::Vital => wrap(&break_between_clauses(&self.text, columns), columns),
            _ => wrap(&self.text, columns),
        };
        wrapped.split('\n').map(str::to_owned).collect()
    }

    fn count_lines(&self, columns: usize) -> usize {
        self.break_lines(columns - LABEL_COLUMNS).len()
    }

    /// The first `count` lines of the text, beside the label.
    fn render(&self, count: usize, columns: usize, style: Style) -> Vec<String> {
        let text_columns = columns - LABEL_COLUMNS;
        let mut lines = self.break_lines(text_columns);
        if count < lines.len() {
            // The mark needs a column too.
            lines = self.break_lines(text_columns - 1);
            lines.truncate(count);
            if let Some(last) = lines.last_mut() {
                last.push('…');
            }
        }

        let mut rows = Vec::new();
        let mut label = self.label.as_str();
        for line in lines {
            // A long value gives up its indent, and then needs a row below its label.
            let indent = columns.saturating_sub(width(&line)).min(LABEL_COLUMNS);
            if indent < LABEL_COLUMNS && !label.is_empty() {
                rows.push(label.to_owned());
                label = "";
            }
            rows.push(format!("{label:<indent$}{}", self.tone.paint(style, &line)));
            label = "";
        }
        rows
    }
}

/// The entries, and how much of each is shown so far.
struct Layout<'a> {
    entries: &'a [Entry],
    /// For each entry, the number of its lines that are shown.
    shown: Vec<usize>,
    free_rows: usize,
    columns: usize,
}

impl<'a> Layout<'a> {
    /// Begins with what is shown on any terminal, however small.
    fn new(entries: &'a [Entry], size: Size) -> Layout<'a> {
        let columns = size.columns;
        let footer_rows = wrap(FOOTER, columns).lines().count();
        let free_rows = size.rows.saturating_sub(PROMPT_ROWS + footer_rows);
        let mut layout = Layout { entries, shown: Vec::new(), free_rows, columns };
        for entry in entries {
            let count = match entry.kind {
                Kind::Notice => 1,
                Kind::Essential => entry.count_lines(columns),
                _ => 0,
            };
            layout.shown.push(count);
            layout.free_rows = layout.free_rows.saturating_sub(layout.count_rows(entry, count));
        }
        layout
    }

    /// How many rows of the terminal the first `count` lines of an entry take.
    fn count_rows(&self, entry: &Entry, count: usize) -> usize {
        let rows = entry.render(count, self.columns, Style::for_terminal(false));
        rows.iter().map(|row| width(row).div_ceil(self.columns).max(1)).sum()
    }

    /// Shows `count` lines of an entry, if it has so many and they fit. Returns whether it does.
    fn try_to_show(&mut self, index: usize, count: usize) -> bool {
        let entry = &self.entries[index];
        let available = self.free_rows + self.count_rows(entry, self.shown[index]);
        let needed = self.count_rows(entry, count);
        if count > entry.count_lines(self.columns) || needed > available {
            return false;
        }
        self.shown[index] = count;
        self.free_rows = available - needed;
        true
    }

    fn grant(&mut self, kind: Kind, grant: Grant) {
        let all = 0..self.entries.len();
        let indices: Vec<usize> = all.filter(|&index| self.entries[index].kind == kind).collect();
        match grant {
            Grant::Lines(lines_max) => self.grow_in_turn(&indices, lines_max),
            Grant::Rest => self.grow_in_turn(&indices, usize::MAX),
            Grant::Whole => {
                for index in indices {
                    self.try_to_show(index, self.entries[index].count_lines(self.columns));
                }
            }
        }
    }

    /// Adds a line to each of these entries in turn, so that a long one does not starve the others.
    fn grow_in_turn(&mut self, indices: &[usize], lines_max: usize) {
        let mut lines: usize = indices.iter().map(|&index| self.shown[index]).sum();
        loop {
            let lines_before = lines;
            for &index in indices {
                if lines >= lines_max {
                    return;
                }
                if self.try_to_show(index, self.shown[index] + 1) {
                    lines += 1;
                }
            }
            if lines == lines_before {
                return;
            }
        }
    }
}

/// Makes a screen of the entries, in their order.
pub(super) fn fit(entries: &[Entry], size: Size, style: Style) -> String {
    let mut layout = Layout::new(entries, size);
    for (kind, grant) in GRANTS {
        layout.grant(kind, grant);
    }

    let mut rows = Vec::new();
    let mut hidden_problems = 0;
    for (entry, count) in entries.iter().zip(layout.shown) {
        rows.extend(entry.render(count, size.columns, style));
        if count == 0 && entry.is_problem() {
            hidden_problems += 1;
        }
    }

    if hidden_problems == 0 {
        rows.push(style.dim(wrap(FOOTER, size.columns)));
    } else {
        let notes = format_count(hidden_problems, "more note");
        rows.push(style.warn(wrap(&format!("{notes}: `hypernode status --all`"), size.columns)));
    }
    rows.join("\n")
}

/// Breaks a list after its commas and semicolons, so that a figure stays with its name and unit.
fn break_between_clauses(text: &str, columns: usize) -> String {
    let mut lines: Vec<String> = Vec::new();
    for clause in text.split_inclusive([',', ';']) {
        match lines.last_mut() {
            Some(line) if width(line) + width(clause) <= columns => line.push_str(clause),
            _ => lines.push(clause.trim_start().to_owned()),
        }
    }
    lines.join("\n")
}

/// Breaks a text at its spaces, and within a word that is longer than a line. Chinese and Japanese
/// have no spaces at all.
fn break_prose(text: &str, columns: usize) -> Vec<String> {
    let mut lines = Vec::new();
    let mut line = String::new();
    for word in text.split(' ').filter(|word| !word.is_empty()) {
        if !line.is_empty() {
            line.push(' ');
        }
        if width(word) <= columns {
            if width(&line) + width(word) > columns {
                end_line(&mut lines, &mut line);
            }
            line.push_str(word);
            continue;
        }
        for letter in word.chars() {
            if width(&line) + width(letter.encode_utf8(&mut [0; 4])) > columns {
                end_line(&mut lines, &mut line);
            }
            line.push(letter);
        }
    }
    lines.push(line);
    lines
}

fn end_line(lines: &mut Vec<String>, line: &mut String) {
    lines.push(line.trim_end().to_owned());
    line.clear();
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fit_plain(entries: &[Entry], columns: usize, rows: usize) -> String {
        fit(entries, Size { columns, rows }, Style::for_terminal(false))
    }

    #[test]
    fn prose_breaks_at_spaces_and_within_words_that_are_too_long() {
        assert_eq!(break_prose("one two  three", 7), ["one two", "three"]);
        assert_eq!(break_prose("a 硬分叉将于三月", 7), ["a 硬分", "叉将于", "三月"]);
    }

    #[test]
    fn value_to_copy_is_never_broken() {
        let entries = [Entry::new(Kind::Daily, "reward to", &"x".repeat(34), Tone::Plain)];
        let screen = fit_plain(&entries, 40, 24);
        assert_eq!(screen, format!("reward to\n      {}\n{FOOTER}", "x".repeat(34)));
    }

    #[test]
    fn rows_that_the_terminal_adds_to_a_long_value_are_counted() {
        let entries = [Entry::new(Kind::Daily, "reward to", &"x".repeat(62), Tone::Plain)];
        assert!(fit_plain(&entries, 40, 6).contains("reward to"));
        assert_eq!(fit_plain(&entries, 40, 5), FOOTER);
    }

    #[test]
    fn short_notice_is_not_starved_by_a_long_one() {
        let long = Entry::new(Kind::Notice, "notice", &"long ".repeat(80), Tone::Warn);
        let short = Entry::new(Kind::Notice, "notice", &"short ".repeat(9), Tone::Warn);
        let screen = fit_plain(&[long, short], 40, 8);
        assert_eq!(screen.matches("short").count(), 9, "{screen}");
        assert_eq!(screen.matches("long…").count(), 1, "{screen}");
    }
}
