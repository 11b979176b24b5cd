//! Finds a word in Bech32m, such as an invitation, in the mail or chat that somebody has pasted.

use std::collections::BTreeSet;

use bech32::primitives::decode::CheckedHrpstring;
use bech32::{Bech32m, Checksum, Hrp};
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
        // A page may hyphenate a long word.
        let pieces = mailed_words(&text[start..]).flat_map(|word| word.split('-'));
        let mut word = String::new();
        for piece in pieces {
            let letters =
                piece.split(|it: char| !it.is_ascii_alphanumeric()).next().unwrap_or_default();
            word += letters;
            if CheckedHrpstring::new::<Bech32m>(&word).is_ok_and(|it| it.hrp() == prefix) {
                found.insert(word.clone());
            }
            if letters.len() < piece.len() || word.len() > Bech32m::CODE_LENGTH {
                break;
            }
        }
    }
    if found.len() > 1 {
        return Err("the text holds several, and only one can be yours".to_owned());
    }
    let word = found.pop_first().ok_or(error)?;
    let parsed = CheckedHrpstring::new::<Bech32m>(&word).expect("that is how it was found");
    Ok(parsed.byte_iter().collect())
}
