//! Proofs that went through a mail, a chat or an editor.
//!
//! These break long lines, quote them, and put a greeting around them. So a proof is read as words:
//! its title, then the names of its parts, each followed by hex digits in any number of pieces.
//! Reading so loosely is safe, because the proof is checked afterwards.

use super::{PROOF_HEADER_LINE, Proof, ProofError};
use crate::types::text::mailed_words;

const PROOF_FIELD_NAMES: [&str; 8] =
    ["network", "listed", "message", "in-block", "block", "writer", "in-history", "seal"];
/// How many words after a proof may look like a piece of it, such as "Ada" or "2027".
const TRAILING_WORDS_MAX: usize = 4;
/// Digits in a line of a wrapped proof. Mails leave 72 characters alone, also after some quoting.
const HEX_DIGITS_PER_LINE: usize = 64;

impl Proof {
    /// The first proof in a text, and whether the text holds nothing else.
    pub fn find(text: &str) -> Result<(Proof, bool), ProofError> {
        let lines = text.lines().enumerate();
        let words = lines.flat_map(|(at, line)| mailed_words(line).map(move |word| (at + 1, word)));
        let mut words = words.peekable();
        let mut is_alone = true;
        while words.next_if(|(_, word)| !word.eq_ignore_ascii_case(PROOF_HEADER_LINE)).is_some() {
            is_alone = false;
        }
        let (title_line, _) = words.next().ok_or(ProofError::Missing)?;

        // For each line of the cleaned text, its line number in the input, for error messages.
        let mut sources = vec![title_line];
        let mut clean = PROOF_HEADER_LINE.to_owned();
        // Where each of the last few words ends in `clean`, the last word first.
        let mut word_ends = [0; TRAILING_WORDS_MAX + 1];
        while let Some((line, word)) =
            words.next_if(|(_, word)| PROOF_FIELD_NAMES.contains(word) || is_hex(word))
        {
            if PROOF_FIELD_NAMES.contains(&word) {
                clean.extend(["\n", word, " "]);
                sources.push(line);
            } else {
                clean.push_str(&word.to_ascii_lowercase());
            }
            word_ends.rotate_right(1);
            word_ends[0] = clean.len();
        }

        let next_word_line = words.next().map(|(line, _)| line);
        let error_line = match Proof::parse(&clean) {
            Ok(proof) => return Ok((proof, is_alone && next_word_line.is_none())),
            Err(ProofError::Text(line)) if line < sources.len() => sources[line - 1],
            // The fault is in the last field or after it. A damaged word may have ended the reading.
            Err(_) => next_word_line.or(sources.last().copied()).unwrap_or(title_line),
        };

        // Words after the proof may have looked like hex digits, so try again without the last few.
        // But never drop the whole last field: without its last seal a proof would still parse, and
        // hide that this seal is damaged.
        let last_field_name_end = clean.rfind(' ').unwrap_or_default();
        let mut earlier_ends = word_ends[1..].iter().filter(|end| **end > last_field_name_end);
        let found = earlier_ends.find_map(|end| Proof::parse(&clean[..*end]).ok());
        found.map(|proof| (proof, false)).ok_or(ProofError::Text(error_line))
    }

    /// The text of the proof in lines so short that no mail breaks them. [`Proof::find`] reads it,
    /// and [`Proof::parse`] does not.
    pub fn to_wrapped_text(&self) -> String {
        let mut text = String::new();
        for word in self.to_text().split_whitespace() {
            for piece in word.as_bytes().chunks(HEX_DIGITS_PER_LINE) {
                text.extend(piece.iter().copied().map(char::from));
                text.push('\n');
            }
        }
        text
    }
}

fn is_hex(word: &str) -> bool {
    word.bytes().all(|byte| byte.is_ascii_hexdigit())
}
