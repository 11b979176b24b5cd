//! Finds a word in Bech32m, such as an invitation, in the mail or chat that somebody has pasted.

use std::collections::BTreeSet;

use bech32::primitives::checksum::Engine;
use bech32::primitives::decode::CheckedHrpstring;
use bech32::{Bech32m, Checksum, Fe32, Hrp};
use hypernode_core::types::text::mailed_words;

/// How many places in a text are tried as the beginning of the word.
const START_POSITIONS_MAX: usize = 64;

/// The bytes of the word that has this prefix and a right checksum. It may be in pieces, and end
/// wherever one of them ends.
pub(crate) fn find_word(text: &str, prefix: Hrp) -> Result<Vec<u8>, String> {
    let (text, beginning) = (text.to_lowercase(), format!("{prefix}1"));
    let (mut found, mut error) = (BTreeSet::new(), format!("it does not begin with {beginning}"));
    for (start, _) in text.match_indices(&beginning).take(START_POSITIONS_MAX) {
        "a character is missing or wrong".clone_into(&mut error);
        let is_valid = |word: &String| CheckedHrpstring::new::<Bech32m>(word).is_ok();
        found
            .extend(words_with_checksum(&text[start + beginning.len()..], prefix).filter(is_valid));
    }
    if found.len() > 1 {
        return Err("the text holds several, and only one can be yours".to_owned());
    }
    let word = found.pop_first().ok_or(error)?;
    let parsed = CheckedHrpstring::new::<Bech32m>(&word).expect("that is how it was found");
    Ok(parsed.byte_iter().collect())
}

/// The words with a right checksum that end with one of the pieces of `rest`, which is the text
/// after the prefix. The checksum runs along, since a text may have thousands of pieces.
fn words_with_checksum(rest: &str, prefix: Hrp) -> impl Iterator<Item = String> {
    let (mut word, mut checksum) = (format!("{prefix}1"), Engine::<Bech32m>::new());
    checksum.input_hrp(prefix);
    let mut found = Vec::new();
    // A page may hyphenate a long word.
    for piece in mailed_words(rest).flat_map(|it| it.split('-')).filter(|it| !it.is_empty()) {
        let letters =
            piece.split(|it: char| !it.is_ascii_alphanumeric()).next().unwrap_or_default();
        word += letters;
        let mut values = letters.chars().map(Fe32::from_char);
        if word.len() > Bech32m::CODE_LENGTH
            || values.try_for_each(|it| it.map(|it| checksum.input_fe(it))).is_err()
        {
            break;
        }
        if *checksum.residue() == Bech32m::TARGET_RESIDUE {
            found.push(word.clone());
        }
        if letters.len() < piece.len() {
            break;
        }
    }
    found.into_iter()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn word_in_thousands_of_pieces_is_decoded_once() {
        let prefix = Hrp::parse_unchecked("hn");
        let word = bech32::encode::<Bech32m>(prefix, &[7; 500]).unwrap();
        let text =
            String::from_iter(word[3..].chars().map(|it| format!("{it} - "))) + &"-".repeat(9_000);
        assert_eq!(Vec::from_iter(words_with_checksum(&text, prefix)), [word]);
        assert_eq!(find_word(&format!("hn1 hn1{text}"), prefix), Ok(vec![7; 500]));
    }
}
