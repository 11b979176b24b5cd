//! Keeps a notice from leading anywhere. Phones, chats and terminals turn whatever looks like an
//! address into a link, and holders would trust one that seems to come from their own board.

/// Browsers take all of these for the dot in a name.
const DOTS: [char; 4] = ['.', '。', '．', '｡'];

/// Puts brackets around the signs that make an address of a word, as in `example[.]org`.
pub(crate) fn break_links(text: &str) -> String {
    text.split(' ').map(break_link).collect::<Vec<_>>().join(" ")
}

fn break_link(word: &str) -> String {
    let characters = Vec::from_iter(word.chars());
    // A version or an amount has fewer dots than an IP address.
    let may_be_ip = word.trim_end_matches(DOTS).matches(DOTS).count() >= 3;

    let mut shown = String::new();
    for (at, character) in characters.iter().enumerate() {
        let before = &characters[..at];
        let after = characters.get(at + 1);
        let could_form_link = after.is_some_and(|after| match character {
            '@' => after.is_alphanumeric(),
            // A time of day has only digits before its colon.
            ':' => before.iter().any(|earlier| earlier.is_alphabetic()),
            _ if DOTS.contains(character) => after.is_alphabetic() || may_be_ip,
            _ => false,
        });

        if could_form_link {
            shown.extend(['[', *character, ']']);
        } else {
            shown.push(*character);
        }
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_that_an_app_would_link_stays_whole() {
        for (text, shown) in [
            ("See https://example.org/a.", "See https[:]//example[.]org/a."),
            ("[here](evil。com)", "[here](evil[。]com)"),
            ("Pay litecoin:ltc1q, or web3:x", "Pay litecoin[:]ltc1q, or web3[:]x"),
            ("Ask @support at 203.0.113.7", "Ask [@]support at 203[.]0[.]113[.]7"),
        ] {
            assert_eq!(break_links(text), shown);
        }
    }

    #[test]
    fn sentences_versions_amounts_and_times_stay_as_they_are() {
        let text = "Note: update to 0.21.4. The fork is at 14:00, and pays 12.5 LTC.";
        assert_eq!(break_links(text), text);
    }
}
