//! Breaks lines at their spaces, so that they fit a terminal.
//!
//! People copy commands and values from the screen, and a line break would spoil them. So a word is
//! never broken, and neither is a command or a text that [`keep_whole`] has marked.

/// The width of texts that are wrapped in a pipe too, and of the short `status`.
pub const COLUMNS: usize = 80;
/// Stands for a space at which no line may be broken. Texts from outside have no control characters.
const FIXED_SPACE: char = '\x1f';
/// The first words of the commands that our sentences end with.
const PROGRAMS: [&str; 5] = ["hypernode", "hypernode-wallet", "sudo", "curl", "python3"];

/// Marks a text that is meant to be copied, so that it stays on one line.
pub fn keep_whole(text: &str) -> String {
    text.replace(' ', FIXED_SPACE.encode_utf8(&mut [0]))
}

/// Removes the marks of [`keep_whole`].
pub(super) fn restore_spaces(text: &str) -> String {
    text.replace(FIXED_SPACE, " ")
}

/// Wraps each line of a text to `columns`. After a label, the rest is indented like the first line.
pub fn wrap(text: &str, columns: usize) -> String {
    let lines = text
        .split('\n')
        .map(|line| if width(line) > columns { wrap_line(line, columns) } else { line.to_owned() });
    lines.collect::<Vec<_>>().join("\n")
}

fn wrap_line(line: &str, columns: usize) -> String {
    let mut text = String::new();
    let mut used: usize = 0;
    let mut indent: usize = 0;
    let mut is_first_line = true;
    for (gap, piece) in split_into_pieces(line) {
        let start = used + gap;
        let length = width(piece);
        if is_first_line && gap > 1 {
            indent = if start <= columns / 2 { start } else { 2 };
        }
        // A break does not help a piece that is too long for any line, and has only a label before
        // it.
        let is_break_useless = used == 0 || (length > columns && start == indent);
        if start + length <= columns || is_break_useless {
            text.extend([&" ".repeat(gap), piece]);
            used = start + length;
        } else {
            let margin = indent.min(columns.saturating_sub(length));
            text.extend(["\n", &" ".repeat(margin), piece]);
            used = margin + length;
            is_first_line = false;
        }
    }
    text
}

/// The parts of a line that must not be broken, each with the number of spaces before it.
fn split_into_pieces(line: &str) -> Vec<(usize, &str)> {
    let mut pieces: Vec<(usize, &str)> = Vec::new();
    let mut rest = line.trim_end_matches(' ');
    while !rest.is_empty() {
        let text = rest.trim_start_matches(' ');
        let gap = rest.len() - text.len();
        let word = &text[..text.find(' ').unwrap_or(text.len())];

        let is_first_or_after_label =
            pieces.last().is_none_or(|(_, last)| last.ends_with(':') && *last != "Usage:");
        let is_command = (gap > 1 || is_first_or_after_label) && PROGRAMS.contains(&word);
        let end = if is_command {
            text.len()
        } else {
            find_end_of_quote(text, word).unwrap_or(word.len())
        };
        pieces.push((gap, &text[..end]));
        rest = &text[end..];
    }
    pieces
}

/// If the first `word` of a text opens backticks, the end of the word that closes them.
fn find_end_of_quote(text: &str, word: &str) -> Option<usize> {
    let open = word.find('`').filter(|at| *at <= 1)?;
    let close = open + 1 + text[open + 1..].find('`')?;
    Some(text[close..].find(' ').map_or(text.len(), |at| close + at))
}

/// The columns that a terminal gives a text. This knows colour codes, the common accents, East
/// Asian scripts and emoji, and counts one for all else.
pub fn width(text: &str) -> usize {
    let mut is_in_code = false;
    let mut columns = 0;
    for letter in text.chars() {
        if is_in_code || letter == '\x1b' {
            is_in_code = letter != 'm';
            continue;
        }
        columns += match u32::from(letter) {
            0x300..=0x36f | 0x200b..=0x200d | 0xfe00..=0xfe0f => 0,
            0x2e80..=0xa4cf | 0xac00..=0xd7a3 | 0xff01..=0xff60 | 0x1f300..=0x1faff => 2,
            _ => 1,
        };
    }
    columns
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wide_characters_take_two_columns_and_accents_and_colours_none() {
        assert_eq!(["監視", "🎬 a", "u\u{308}", "\x1b[31mab\x1b[0m"].map(width), [4, 4, 1, 2]);
    }

    #[test]
    fn text_after_a_label_continues_below_its_start() {
        assert_eq!(wrap("one two three four\nfive", 9), "one two\nthree\nfour\nfive");
        assert_eq!(wrap("note  one two three", 14), "note  one two\n      three");
        assert_eq!(wrap("  one two three", 10), "  one two\n  three");
    }

    #[test]
    fn commands_and_marked_texts_stay_on_one_line() {
        assert_eq!(wrap("see (`hypernode db check`) now", 12), "see\n(`hypernode db check`)\nnow");
        assert_eq!(wrap("Next: sudo systemctl start it", 12), "Next:\nsudo systemctl start it");
        let marked = wrap(&format!("run  {}", keep_whole("coin-cli register me")), 12);
        assert_eq!(restore_spaces(&marked), "run  coin-cli register me");
    }

    #[test]
    fn value_gives_up_its_indent_if_that_makes_it_fit() {
        assert_eq!(wrap("key  0123456789", 12), "key\n  0123456789");
    }
}
