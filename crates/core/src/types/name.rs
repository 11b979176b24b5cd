//! The names by which people know the members of a network (`docs/protocol.md` §5).
//!
//! A name is short and plain, so that it can be said aloud, typed on any keyboard, and never looks
//! like another one.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// The longest name, in characters.
pub const NAME_MAX: usize = 20;

/// The name of a member: 1 to 20 small letters, digits and dashes, with a letter or digit at both
/// ends.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name {
    /// The name in ASCII, padded with zeros.
    bytes: [u8; NAME_MAX],
}

/// The error for a text that is not a valid name of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a name has 1 to {NAME_MAX} small letters, digits or dashes, and no dash at its ends")]
pub struct NameError;

/// The text to display for a member: its name, or its address if it has none.
pub fn title(name: Option<Name>, address: &str) -> String {
    match name {
        Some(name) => name.to_string(),
        None => address.to_owned(),
    }
}

/// Whether somebody who types `who` means the member with this name and address.
pub fn is_called(name: Option<Name>, address: &str, who: &str) -> bool {
    let who = who.trim();
    name.is_some_and(|name| name.as_str().eq_ignore_ascii_case(who)) || address == who
}

impl Name {
    /// Checks that a text is a valid name, and converts it.
    pub fn parse(text: &str) -> Result<Name, NameError> {
        let is_plain = text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
        let has_outer_dash = text.starts_with('-') || text.ends_with('-');
        if text.is_empty() || text.len() > NAME_MAX || !is_plain || has_outer_dash {
            return Err(NameError);
        }

        let mut bytes = [0; NAME_MAX];
        bytes[..text.len()].copy_from_slice(text.as_bytes());
        Ok(Name { bytes })
    }

    /// The name as text.
    pub fn as_str(&self) -> &str {
        let end = self.bytes.iter().position(|byte| *byte == 0).unwrap_or(NAME_MAX);
        std::str::from_utf8(&self.bytes[..end]).expect("a name is ASCII")
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl fmt::Debug for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for Name {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Name, NameError> {
        Name::parse(text)
    }
}

impl Serialize for Name {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl<'de> Deserialize<'de> for Name {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Name, D::Error> {
        let is_typed = deserializer.is_human_readable();
        let mut text = String::deserialize(deserializer)?;
        if is_typed {
            text.make_ascii_lowercase();
        }
        Name::parse(&text).map_err(de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_short_and_plain() {
        for text in ["anna", "a", "7", "anna-berlin-2", "abcdefghijklmnopqrst"] {
            assert_eq!(Name::parse(text).map(|name| name.to_string()), Ok(text.to_owned()));
        }
        for text in
            ["", "Anna", "-anna", "anna-", "an na", "änna", "anna\0", "abcdefghijklmnopqrstu"]
        {
            assert_eq!(Name::parse(text), Err(NameError), "{text:?}");
        }
    }
}
