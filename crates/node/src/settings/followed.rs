//! The members of a public network about which the owner wants alerts.

use hypernode_core::types::address::{Address, AddressError};
use hypernode_core::types::name::{Name, is_called};

/// The most members that an owner can follow.
const FOLLOWED_MAX: usize = 64;
/// The most characters of a wrong word that an error quotes.
const QUOTED_CHARS_MAX: usize = 60;

/// Parses names and addresses with commas or spaces between them. They need not be those of
/// members, since an owner may follow a node before its registration counts.
pub fn parse_followed(text: &str) -> Result<Vec<String>, String> {
    let mut list = Vec::new();
    let words = text.split(|letter: char| letter.is_whitespace() || letter == ',' || letter == ';');
    for word in words.filter(|word| !word.is_empty()) {
        let who = match (Name::parse(&word.to_lowercase()), Address::parse(word, 0)) {
            (Ok(name), _) => name.to_string(),
            // The configuration is read without the network file, which has the prefix.
            (_, Ok(_) | Err(AddressError::Network { .. })) => word.to_owned(),
            (Err(_), Err(_)) => {
                let word: String = word.chars().take(QUOTED_CHARS_MAX).collect();
                return Err(format!("{word:?} is not the name or the whole address of a node"));
            }
        };
        if !list.contains(&who) {
            list.push(who);
        }
        if list.len() > FOLLOWED_MAX {
            return Err(format!("a node can follow at most {FOLLOWED_MAX} members"));
        }
    }
    Ok(list)
}

/// Whether a list of followed members has this one.
pub(crate) fn is_followed(list: &[String], name: Option<Name>, address: &str) -> bool {
    list.iter().any(|who| is_called(name, address, who))
}
