//! Finds a word in Bech32m, such as an invitation, in the mail or chat that somebody has pasted.
//!
//! A mail only breaks such a word into lines. A chat may also split it over messages, and then puts
//! a name and a time between its parts. [`rejoin`] handles that, for join lines too.

use std::collections::BTreeSet;

use bech32::primitives::checksum::Engine;
use bech32::primitives::decode::CheckedHrpstring;
use bech32::{Bech32m, Checksum, Fe32, Hrp};
use hypernode_core::types::text::{is_invisible, mailed_words};

/// How many places in a text are tried as the beginning of the word.
const START_POSITIONS_MAX: usize = 64;
/// How many of them are also tried as the beginning of a split word, which takes longer.
pub(super) const SPLIT_STARTS_MAX: usize = 4;
/// From this length on, a piece in the alphabet of Bech32 is no time or ordinary word, and
/// rarely a name.
const LONG_PIECE_CHARS: usize = 16;
/// How many ways to put a split word together are followed at once.
const READINGS_MAX: usize = 256;
/// How many pieces of a text are looked at, and how many of the long ones are suspected to be a name.
const PIECES_MAX: usize = 2_000;
const LONG_NAMES_MAX: usize = 4;
/// Some people write a long word in groups of this many characters.
const GROUP_CHARS: usize = 4;

/// The bytes of the word that has this prefix and a right checksum. It may be in pieces, and end
/// wherever one of them ends.
pub fn find_word(text: &str, prefix: Hrp) -> Result<Vec<u8>, String> {
    let text = text.to_lowercase();
    let beginning = format!("{prefix}1");
    if !text.contains(&beginning) {
        return Err(format!("it does not begin with {beginning}"));
    }

    let starts = text.match_indices(&beginning).map(|(start, _)| &text[start..]);
    let mut found = BTreeSet::new();
    for rest in starts.clone().take(START_POSITIONS_MAX) {
        let words = words_with_checksum(&rest[beginning.len()..], prefix);
        found.extend(words.filter(|word| is_valid(word)));
    }
    if found.is_empty() {
        let split = starts.take(SPLIT_STARTS_MAX);
        found.extend(split.filter_map(|rest| rejoin(rest, Bech32m::CODE_LENGTH, is_valid)));
    }

    if found.len() > 1 {
        return Err("the text holds several, and only one can be yours".to_owned());
    }
    let word = found.pop_first().ok_or("a character is missing or wrong")?;
    let parsed = CheckedHrpstring::new::<Bech32m>(&word).expect("that is how it was found");
    Ok(parsed.byte_iter().collect())
}

fn is_valid(word: &str) -> bool {
    CheckedHrpstring::new::<Bech32m>(word).is_ok()
}

/// Each suffix of a lower-case text that begins with `prefix`, even if gaps interrupt the prefix.
pub(super) fn find_starts<'a>(text: &'a str, prefix: &'a str) -> impl Iterator<Item = &'a str> {
    let first_letters = text.match_indices(&prefix[..1]);
    first_letters.map(|(start, _)| &text[start..]).filter(|rest| {
        let letters = rest.chars().filter(|letter| !is_gap(*letter));
        letters.take(prefix.len()).eq(prefix.chars())
    })
}

fn is_gap(character: char) -> bool {
    character.is_whitespace() || is_invisible(character) || is_hyphen(character)
}

/// Reassembles the word that begins a lower-case text, when other text stands between its parts.
///
/// A sender's name can look like a part of the word, and many short names leave too many ways to put
/// it together. So this also tries without the pieces that repeat, and without each that may be a name.
pub(super) fn rejoin(
    text: &str,
    chars_max: usize,
    is_whole: impl Fn(&str) -> bool,
) -> Option<String> {
    let visible: String = text.chars().filter(|letter| !is_invisible(*letter)).collect();
    [ungroup(&visible), visible].iter().find_map(|text| {
        let mut pieces = text.split(|letter: char| !letter.is_ascii_alphanumeric());
        let first = pieces.next()?;
        let pieces = Vec::from_iter(pieces.filter(|piece| is_bech32(piece)).take(PIECES_MAX));

        list_suspects(&pieces).iter().find_map(|suspects| {
            let others = pieces.iter().copied().filter(|piece| !suspects.contains(piece));
            join_pieces(first, others, chars_max, &is_whole)
        })
    })
}

fn is_bech32(piece: &str) -> bool {
    !piece.is_empty() && piece.chars().all(|letter| Fe32::from_char(letter).is_ok())
}

/// Removes the space after each group of four characters.
fn ungroup(text: &str) -> String {
    let mut ungrouped = String::new();
    let mut group_chars = 0;
    for character in text.chars() {
        if character != ' ' || group_chars != GROUP_CHARS {
            ungrouped.push(character);
        }
        group_chars = if character.is_ascii_alphanumeric() { group_chars + 1 } else { 0 };
    }
    ungrouped
}

/// The sets of pieces that may be no part of the word, in the order in which to try without them.
fn list_suspects<'a>(pieces: &[&'a str]) -> Vec<BTreeSet<&'a str>> {
    let mut distinct = BTreeSet::new();
    let mut repeated = BTreeSet::new();
    for &piece in pieces {
        if !distinct.insert(piece) {
            repeated.insert(piece);
        }
    }

    let mut names = Vec::from_iter(distinct);
    names.retain(|piece| piece.len() >= LONG_PIECE_CHARS);
    names.sort_by_key(|piece| piece.len());

    let mut suspects = vec![BTreeSet::new()];
    if !repeated.is_empty() {
        suspects.push(repeated);
    }
    suspects.extend(names.into_iter().take(LONG_NAMES_MAX).map(|name| BTreeSet::from([name])));
    suspects
}

/// Joins `pieces` to `first` until `is_whole` accepts the result.
///
/// Every long piece belongs to the word. Of the short pieces between two long ones, at most one
/// does: the end of a message that was also broken into lines, or a short last message. So each
/// choice is followed as a reading of its own.
fn join_pieces<'a>(
    first: &str,
    pieces: impl Iterator<Item = &'a str>,
    chars_max: usize,
    is_whole: &impl Fn(&str) -> bool,
) -> Option<String> {
    let mut readings = vec![first.to_owned()];

    // The readings from this index on have taken a short piece since the last long one.
    let mut without_short = 1;
    for piece in pieces {
        let first_changed = if piece.len() >= LONG_PIECE_CHARS {
            for reading in &mut readings {
                reading.push_str(piece);
            }
            readings.retain(|reading| reading.len() <= chars_max);
            without_short = readings.len();
            0
        } else {
            let count_before = readings.len();
            for at in 0..without_short.min(READINGS_MAX - count_before) {
                readings.push(readings[at].clone() + piece);
            }
            count_before
        };

        if let Some(word) = readings[first_changed..].iter().find(|reading| is_whole(reading)) {
            return Some(word.clone());
        }
    }
    None
}

/// Whether a page or a chat may have put this character into a long word to break it.
pub(super) fn is_hyphen(character: char) -> bool {
    matches!(character, '-' | '\u{2010}'..='\u{2015}' | '\u{2212}')
}

/// The words with a right checksum that end with one of the pieces of `rest`, which is the text
/// after the prefix. The checksum is updated piece by piece, since a text may have thousands.
fn words_with_checksum(rest: &str, prefix: Hrp) -> impl Iterator<Item = String> {
    let mut word = format!("{prefix}1");
    let mut checksum = Engine::<Bech32m>::new();
    checksum.input_hrp(prefix);

    let mut found = Vec::new();
    let pieces = mailed_words(rest).flat_map(|mailed| mailed.split(is_hyphen));
    'pieces: for piece in pieces.filter(|piece| !piece.is_empty()) {
        let letters =
            piece.split(|letter: char| !letter.is_ascii_alphanumeric()).next().unwrap_or_default();
        word += letters;
        if word.len() > Bech32m::CODE_LENGTH {
            break;
        }
        for letter in letters.chars() {
            let Ok(digit) = Fe32::from_char(letter) else { break 'pieces };
            checksum.input_fe(digit);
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
    fn word_that_a_chat_has_split_is_found_unless_a_part_is_missing() {
        let prefix = Hrp::parse_unchecked("hn");
        let word = bech32::encode::<Bech32m>(prefix, &Vec::from_iter(0..200)).unwrap();
        let chat = |parts: &[&str]| {
            String::from_iter(parts.iter().map(|it| format!("[21:04, 8.2.2027] Anna: {it}\n")))
        };
        let (head, middle, tail) = (&word[..90], &word[90..200], &word[200..]);

        assert_eq!(find_word(&chat(&[head, middle, tail]), prefix), Ok(Vec::from_iter(0..200)));
        assert!(find_word(&chat(&[head, tail]), prefix).is_err());
    }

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
