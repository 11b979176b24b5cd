//! The name by which an owner knows a board of a coin's network, where members have only addresses.

const CHARS_MAX: usize = 32;

/// Other members put the name into the alerts that they send, so it cannot hold a link or a line.
pub(crate) fn parse_board_name(text: &str) -> Result<String, String> {
    let name = Vec::from_iter(text.split_whitespace()).join(" ");
    let is_allowed = |it: char| it.is_alphanumeric() || " -_'’#(),".contains(it);

    if !(1..=CHARS_MAX).contains(&name.chars().count()) || !name.chars().all(is_allowed) {
        return Err(format!(
            "a board's name has up to {CHARS_MAX} letters, digits, spaces and dashes, such as \"Attic 2\""
        ));
    }
    Ok(name)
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
}
