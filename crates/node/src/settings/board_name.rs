//! The name by which an owner knows a board of a coin's network, where members have only addresses.

use icu_normalizer::ComposingNormalizerBorrowed;
use icu_properties::CodePointMapData;
use icu_properties::props::GeneralCategory;

const CHARS_MAX: usize = 32;
/// Persian and Sinhala words need these, which say whether two letters are joined.
const JOINERS: [char; 2] = ['\u{200c}', '\u{200d}'];

/// Other members put the name into the alerts that they send, so it cannot hold a link or a line.
pub(crate) fn parse_board_name(text: &str) -> Result<String, String> {
    let name = Vec::from_iter(text.split_whitespace()).join(" ");

    // "ü" becomes one character, however the keyboard has sent it. But composing also
    // splits some letters, so a name that needs no marks stays as it is.
    if name.chars().all(stands_alone) && is_valid(&name) {
        return Ok(name);
    }
    let composed = ComposingNormalizerBorrowed::new_nfc().normalize(&name).into_owned();
    if is_valid(&composed) {
        return Ok(composed);
    }

    Err(format!(
        "a board's name has up to {CHARS_MAX} letters, digits, spaces and dashes, such as \"Attic 2\""
    ))
}

fn is_valid(name: &str) -> bool {
    let mut is_in_word = false;
    for character in name.chars() {
        if stands_alone(character) {
            is_in_word = character.is_alphanumeric();
        } else if !is_in_word || !modifies_letter(character) {
            return false;
        }
    }
    (1..=CHARS_MAX).contains(&name.chars().count())
}

fn stands_alone(character: char) -> bool {
    character.is_alphanumeric() || " -_'’#(),".contains(character)
}

/// Whether this is an accent, a tone mark or the like, which belongs to the letter before it.
fn modifies_letter(character: char) -> bool {
    let category = CodePointMapData::<GeneralCategory>::new().get(character);
    matches!(category, GeneralCategory::NonspacingMark | GeneralCategory::SpacingMark)
        || JOINERS.contains(&character)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_has_words_of_any_script_and_no_link() {
        assert_eq!(parse_board_name(" Anna’s\n Küche #2 ").unwrap(), "Anna’s Küche #2");
        assert!(parse_board_name("屋根裏").is_ok());
        for bad in [" ", "example.org", "<b>", "a\u{1b}[2J", "a\u{202e}b", &"x".repeat(33)] {
            assert!(parse_board_name(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn mark_is_allowed_after_a_letter_and_nowhere_else() {
        for name in ["บ้านแม่", "मुख्य घर", "வீட்டு", "خانه\u{200c}ها", "Ọ\u{300}yọ\u{301}"]
        {
            assert_eq!(parse_board_name(name).as_deref(), Ok(name));
        }
        let tower = format!("x{}", "\u{301}".repeat(32));
        for bad in ["\u{e49}", "a \u{301}", "\u{200d}", "1\u{20e3}", "a\u{200b}b", &tower] {
            assert!(parse_board_name(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn name_gets_the_form_that_the_release_before_takes() {
        assert_eq!(parse_board_name("Ku\u{308}che").unwrap(), "K\u{fc}che");
        assert_eq!(parse_board_name(&"e\u{301}".repeat(32)).unwrap(), "\u{e9}".repeat(32));
        // The composed form of this letter is a letter and a mark.
        assert_eq!(parse_board_name("\u{95b}").unwrap(), "\u{95b}");
    }
}
