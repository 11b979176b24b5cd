//! Recognises a whole public SSH key.
//!
//! A key that has lost a piece on its way through a mail or an editor still looks like one. sshd
//! would skip it without a word, and the owner of a board without a screen would be locked out. So
//! the key is decoded here.

use ct_codecs::{Base64, Decoder};

/// Whether a line of `authorized_keys` has the kind of a key, and then a complete key of that kind.
pub(crate) fn is_valid(line: &str) -> bool {
    let mut words = line.split_ascii_whitespace();
    let (Some(kind), Some(text)) = (words.next(), words.next()) else { return false };
    let bytes = Base64::decode_to_vec(text, None).unwrap_or_default();
    split_key_fields(&bytes).is_some_and(|fields| fields.len() >= 2 && fields[0] == kind.as_bytes())
}

/// Splits a key into its fields, each of which follows its length (RFC 4253, section 6.6). `None`
/// if the last one is cut off.
fn split_key_fields(mut bytes: &[u8]) -> Option<Vec<&[u8]>> {
    let mut fields = Vec::new();
    while !bytes.is_empty() {
        let (length, rest) = bytes.split_first_chunk()?;
        let (field, rest) = rest.split_at_checked(u32::from_be_bytes(*length).try_into().ok()?)?;
        fields.push(field);
        bytes = rest;
    }
    Some(fields)
}
