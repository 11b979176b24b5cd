//! Text from outside on its way to a terminal: records, file names, what other programs say.
//!
//! Such a text can hold codes that move the cursor, hide what follows, or reverse the order of what
//! is read. They are shown as escapes, so that the reader sees them and the terminal does not.

use std::borrow::Cow;

/// Whether a terminal would do something with a character, and not only show it.
pub fn is_active(character: char) -> bool {
    let changes_direction = matches!(
        character,
        '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
    );
    character.is_control() || changes_direction
}

/// Escapes control characters, so that the text takes one line and is safe for a terminal.
pub fn plain(text: &str) -> Cow<'_, str> {
    if !text.contains(is_active) {
        return Cow::Borrowed(text);
    }
    let mut shown = String::with_capacity(text.len());
    for character in text.chars() {
        if is_active(character) {
            shown.extend(character.escape_default());
        } else {
            shown.push(character);
        }
    }
    Cow::Owned(shown)
}

/// The words of a text that went through a mail or a chat. Quote marks (`>`), the `=` with which a
/// mail breaks long lines, and invisible characters all count as white space.
pub fn mailed_words(text: &str) -> impl Iterator<Item = &str> {
    text.split(is_word_gap).filter(|word| !word.is_empty())
}

fn is_word_gap(character: char) -> bool {
    character.is_whitespace() || matches!(character, '>' | '=') || is_invisible(character)
}

/// Whether a character has zero width. Chats and web pages insert these into long words.
pub fn is_invisible(character: char) -> bool {
    matches!(character, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_are_escaped_and_letters_stay() {
        assert_eq!(plain("a\u{1b}[8m\u{9b}\u{202e}\n"), r"a\u{1b}[8m\u{9b}\u{202e}\n");
        assert_eq!(plain("Jürgen 日本 👩‍💻 'a\\b'"), "Jürgen 日本 👩‍💻 'a\\b'");
    }
}
