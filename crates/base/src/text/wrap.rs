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
    let fit = |line: &str| match width(line) > columns {
        true => wrap_line(line, columns),
        false => line.to_owned(),
    };
    text.split('\n').map(fit).collect::<Vec<_>>().join("\n")
}

fn wrap_line(line: &str, columns: usize) -> String {
    let (mut text, mut used, mut indent) = (String::new(), 0, 0);
    let mut is_first_line = true;
    for (gap, piece) in split_into_pieces(line) {
        let (start, length) = (used + gap, width(piece));
        if is_first_line && gap > 1 {
            indent = if start <= columns / 2 { start } else { 2 };
        }
        // A break does not help what is too long for any line, and has only a label before it.
        let stays = used == 0 || length > columns && start == indent;
        if start + length <= columns || stays {
            text.extend([&" ".repeat(gap), piece]);
            used = start + length;
        } else {
            let margin = indent.min(columns.saturating_sub(length));
            text.extend(["\n", &" ".repeat(margin), piece]);
            (used, is_first_line) = (margin + length, false);
        }
    }
    text
}

/// The parts of a line that must not be broken, each with the number of spaces before it.
fn split_into_pieces(line: &str) -> Vec<(usize, &str)> {
    let (mut pieces, mut rest) = (Vec::<(usize, &str)>::new(), line.trim_end_matches(' '));
    while !rest.is_empty() {
        let text = rest.trim_start_matches(' ');
        let (gap, word_end) = (rest.len() - text.len(), text.find(' ').unwrap_or(text.len()));
        let follows_label = |it: &(usize, &str)| it.1.ends_with(':') && it.1 != "Usage:";
        let may_be_command = gap > 1 || pieces.last().is_none_or(follows_label);
        let quoted = text[..word_end].find('`').filter(|at| *at <= 1).and_then(|open| {
            let close = open + 1 + text[open + 1..].find('`')?;
            Some(text[close..].find(' ').map_or(text.len(), |at| close + at))
        });
        let end = match may_be_command && PROGRAMS.contains(&&text[..word_end]) {
            true => text.len(),
            false => quoted.unwrap_or(word_end),
        };
        pieces.push((gap, &text[..end]));
        rest = &text[end..];
    }
    pieces
}

/// The columns that a terminal gives a text. This knows colour codes, the common accents, East
/// Asian scripts and emoji, and counts one for all else.
pub fn width(text: &str) -> usize {
    let mut is_in_code = false;
    let columns = |it: char| match u32::from(it) {
        _ if is_in_code || it == '\x1b' => {
            is_in_code = it != 'm';
            0
        }
        0x300..=0x36f | 0x200b..=0x200d | 0xfe00..=0xfe0f => 0,
        0x2e80..=0xa4cf | 0xac00..=0xd7a3 | 0xff01..=0xff60 | 0x1f300..=0x1faff => 2,
        _ => 1,
    };
    text.chars().map(columns).sum()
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
