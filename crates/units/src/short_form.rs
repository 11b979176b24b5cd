//! Addresses and hashes as screens shorten them: `3fa81c07`, `3fa81c07…` or `3fa8…9be2`.
//!
//! A short form is only ever looked up among things that the node knows. It never names something
//! new, such as a key to admit or an address to pay: anybody can make one with the same start.

use std::collections::BTreeSet;
use std::fmt;

use hypernode_core::types::hash::Hash;
use hypernode_core::types::name::{Name, is_called};

use super::number::parse_unsigned;

/// Names the newest block or seal.
pub const LATEST: &str = "latest";
/// The words by which an owner may name their own node. `members` shows it as `(you)`.
pub const OWN_NODE: [&str; 3] = ["me", "you", "(you)"];
/// The fewest characters that count as a short form.
const CHARS_MIN: usize = 4;
/// How many characters screens show at least.
pub const PRINTED_CHARS: usize = 8;
/// The hex digits of a whole hash.
const HASH_CHARS: usize = 64;
/// The most candidates that an error lists.
const LISTED_MAX: usize = 5;

/// The start of an address or a hash, and perhaps its end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShortForm {
    start: String,
    end: String,
}

/// What a member is named for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    Show,
    /// A vote needs [`PRINTED_CHARS`] characters, so that a typo cannot hit another member.
    Vote,
}

/// A short form does not say clearly enough what is meant. The text lists the candidates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AmbiguousPrefixError(pub String);

impl AmbiguousPrefixError {
    /// The code of the error, in commands and in the API.
    pub const CODE: &str = "ambiguous";
    /// What to do about it.
    pub const ADVICE: &str = "give the one that you mean in full";
}

impl ShortForm {
    /// Reads letters and digits with at most one `…` or `...` among them.
    pub fn parse(text: &str) -> Option<ShortForm> {
        let text = text.trim().replace("...", "…");
        let (start, end) = text.split_once('…').unwrap_or((&text, ""));
        let short = ShortForm { start: start.to_owned(), end: end.to_owned() };
        let is_valid = (CHARS_MIN..=HASH_CHARS).contains(&short.bytes().count())
            && short.bytes().all(|byte| byte.is_ascii_alphanumeric());
        is_valid.then_some(short)
    }

    /// Reads a whole or shortened hash, in small or capital letters.
    pub fn parse_hex(text: &str) -> Option<ShortForm> {
        ShortForm::parse(&text.to_ascii_lowercase())
            .filter(|short| short.bytes().all(|byte| byte.is_ascii_hexdigit()))
    }

    /// Whether this is a short form of `whole`.
    pub fn matches(&self, whole: &str) -> bool {
        whole.strip_prefix(&self.start).is_some_and(|rest| rest.ends_with(&self.end))
    }

    /// Like [`Self::matches`], for a hash in hex.
    pub fn matches_hash(&self, hash: &Hash) -> bool {
        // The first byte rules out most hashes without formatting them.
        let first = self.start.get(..2).and_then(|digits| u8::from_str_radix(digits, 16).ok());
        first.is_none_or(|byte| byte == hash.0[0]) && self.matches(&hash.to_string())
    }

    /// Fails if more than one candidate has been found for this short form.
    pub fn require_unique(&self, found: &BTreeSet<String>) -> Result<(), AmbiguousPrefixError> {
        if found.len() < 2 {
            return Ok(());
        }
        let listed = Vec::from_iter(found.iter().take(LISTED_MAX).map(String::as_str));
        let more = match found.len() - listed.len() {
            0 => String::new(),
            count => format!(" or {count} more"),
        };
        Err(AmbiguousPrefixError(format!("{self} could be {}{more}", listed.join(" or "))))
    }

    fn bytes(&self) -> impl Iterator<Item = u8> {
        self.start.bytes().chain(self.end.bytes())
    }
}

/// Writes only ASCII, so that the text can be part of a URL.
impl fmt::Display for ShortForm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let gap = if self.start.len() == HASH_CHARS { "" } else { "..." };
        write!(f, "{}{gap}{}", self.start, self.end)
    }
}

/// The first characters of an address, which tell it from others on a screen.
pub fn address_start(address: &str) -> &str {
    address.char_indices().nth(PRINTED_CHARS).map_or(address, |(end, _)| &address[..end])
}

/// Checks the number or the hash of a block or a seal, and returns it as a segment of a URL.
pub fn parse_number_or_hash(text: &str) -> Result<String, String> {
    if text.eq_ignore_ascii_case(LATEST) {
        return Ok(LATEST.to_owned());
    }
    // The page groups digits, as in 12,345.
    let is_grouped = text.split(',').skip(1).all(|group| group.len() == 3);
    let digits = text.replace(',', "");
    if is_grouped && parse_unsigned(&digits).is_ok() {
        return Ok(digits);
    }
    let has_only_digits = text.bytes().all(|byte| byte.is_ascii_digit());
    match ShortForm::parse_hex(text) {
        Some(hash) if !has_only_digits => Ok(hash.to_string()),
        _ => Err(format!("{text:?} is no number and no hash")),
    }
}

/// Gives the whole address of the one member whose address `who` shortens. A member's name, a
/// whole address and a text that fits nobody come back unchanged.
pub fn expand_address(
    who: &str,
    members: &mut dyn Iterator<Item = (Option<Name>, String)>,
    purpose: Purpose,
) -> Result<String, AmbiguousPrefixError> {
    let Some(short) = ShortForm::parse(who) else { return Ok(who.to_owned()) };
    let mut found = BTreeSet::new();
    for (name, address) in members {
        if is_called(name, &address, who) {
            return Ok(who.to_owned());
        }
        if short.matches(&address) {
            found.insert(address);
        }
    }
    short.require_unique(&found)?;
    let Some(address) = found.pop_first() else { return Ok(who.to_owned()) };
    if purpose == Purpose::Vote && short.bytes().count() < PRINTED_CHARS {
        let message = format!("{short} could be {address}, but is too short for a vote");
        return Err(AmbiguousPrefixError(message));
    }
    Ok(address)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expand(who: &str, purpose: Purpose) -> Result<String, String> {
        let members = [("anna", "tinaAAAA1111"), ("ben", "tinaAAAA2222"), ("tina", "tXyzBBBB3333")];
        let members = members.map(|(name, it)| (Name::parse(name).ok(), it.to_owned()));
        expand_address(who, &mut members.into_iter(), purpose).map_err(|it| it.0)
    }

    #[test]
    fn address_is_found_in_each_printed_form() {
        for who in ["tXyzBBBB", " tXyzBBBB… ", "tXyzBBBB...", "tXyz…3333", "tXyzBBBB3333"] {
            assert_eq!(expand(who, Purpose::Vote).unwrap(), "tXyzBBBB3333", "{who}");
        }
    }

    #[test]
    fn names_and_texts_that_fit_nobody_stay_unchanged() {
        for who in ["tina", "", "…", "tXy", "txyzbbbb", "tXyz…1111", "tXyzBBBB33…333", "üüüü"]
        {
            assert_eq!(expand(who, Purpose::Show).unwrap(), who);
        }
    }

    #[test]
    fn shared_start_lists_the_candidates() {
        let expected = "tinaAAAA... could be tinaAAAA1111 or tinaAAAA2222";
        assert_eq!(expand("tinaAAAA", Purpose::Show).unwrap_err(), expected);
    }

    #[test]
    fn vote_needs_more_characters_than_a_question() {
        assert_eq!(expand("tXyz", Purpose::Show).unwrap(), "tXyzBBBB3333");
        assert!(expand("tXyzBBB…", Purpose::Vote).unwrap_err().contains("too short for a vote"));
    }
}
