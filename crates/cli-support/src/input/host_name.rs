//! Parses the name that somebody has typed for a member, or derives one from the host name.

use hypernode_core::types::key::PublicKey;
use hypernode_core::types::name::{NAME_MAX, Name};

use crate::error::CommandError;

/// Parses a member's name, ignoring case. The error suggests a valid spelling if there is one.
pub fn parse_name(text: &str) -> Result<Name, String> {
    let text = text.trim().to_lowercase();
    Name::parse(&text).map_err(|error| {
        let odd = text.chars().find(|letter| !letter.is_ascii_alphanumeric() && *letter != '-');
        let replacements = [
            ("ä", "ae"),
            ("ö", "oe"),
            ("ü", "ue"),
            ("ß", "ss"),
            (" ", "-"),
            ("_", "-"),
            (".", "-"),
        ];
        let spelt =
            replacements.iter().fold(text.clone(), |text, (from, to)| text.replace(from, to));
        match (odd, Name::parse(&spelt)) {
            (Some(odd), Ok(name)) => {
                format!("a name cannot have {odd:?}, only a to z, digits and dashes: write {name}")
            }
            (Some(odd), Err(_)) => {
                format!("a name cannot have {odd:?}, only a to z, digits and dashes")
            }
            (None, _) => error.to_string(),
        }
    })
}

/// The name of this machine. `option` is how the user could give another one.
pub fn from_hostname(option: &str) -> Result<Name, CommandError> {
    let system = rustix::system::uname();
    derive_member_name(&system.nodename().to_string_lossy()).ok_or_else(|| {
        CommandError::usage(format!(
            "this machine has no name that fits: give one with {option} NAME"
        ))
    })
}

/// The name of this machine with the start of its key. Most boards have the name that came with the
/// image, and members need different ones.
pub fn hostname_with_key_suffix(key: &PublicKey, option: &str) -> Result<Name, CommandError> {
    let name = from_hostname(option)?.to_string();
    let start = name.get(..NAME_MAX - 5).unwrap_or(&name).trim_end_matches('-');
    let PublicKey([first, second, ..]) = key;
    Ok(Name::parse(&format!("{start}-{first:02x}{second:02x}")).expect("letters, digits, a dash"))
}

/// Derives a member's name from a host name, without the domain. `None` if no letter or digit is
/// left.
fn derive_member_name(host: &str) -> Option<Name> {
    let host = host.split('.').next().unwrap_or_default().to_ascii_lowercase();
    let letters = host.chars().take(NAME_MAX);
    let text: String =
        letters.map(|letter| if letter.is_ascii_alphanumeric() { letter } else { '-' }).collect();
    Name::parse(text.trim_matches('-')).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_of_a_machine_becomes_plain() {
        let cases = [
            ("raspberrypi", Some("raspberrypi")),
            ("Anna_Pi.fritz.box", Some("anna-pi")),
            ("a-very-long-name-of-a-machine", Some("a-very-long-name-of")),
            ("(none)", Some("none")),
            ("--", None),
            ("", None),
        ];
        for (host, expected) in cases {
            assert_eq!(
                derive_member_name(host).map(|name| name.to_string()).as_deref(),
                expected,
                "{host}"
            );
        }
    }
}
