//! Where the owner of a node wants to be told when the node is in trouble: a mail address, or a page that takes a text.
//!
//! A member leaves its contact with other members, and one of them writes there when the member has vanished. So a contact makes other
//! people's boards send something, and it comes from somebody who may be hostile. Two things must not happen:
//!
//! - It must not reach into the home of who sends: `https://192.168.1.1/reboot` would be the router there. So only names that can be
//!   public are taken, and no IP addresses. A public name can still lead to a private address: the sender looks at that again
//!   (`src/cli/health/watch/tell.rs`).
//! - It must not be anything else than a contact for a shell, a mail program or `curl`. So only a few characters are allowed.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// The longest contact, in characters.
pub const CONTACT_MAX: usize = 200;
/// Ends of names that lead into a home network, or nowhere.
const PRIVATE_ENDS: [&str; 9] =
    ["local", "localhost", "localdomain", "lan", "home", "internal", "arpa", "intranet", "private"];

/// `mailto:anna@example.org`, or `https://example.org/page`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Contact(String);

/// Why a text is no contact.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ContactError {
    /// It begins with neither `mailto:` nor `https://`.
    Kind,
    /// There is not one mail address behind `mailto:`.
    Mail,
    /// It is longer than [`CONTACT_MAX`], or has a character that no contact needs.
    Characters,
    /// The host is an IP address, or a name that only a home network knows.
    Private,
}

impl Contact {
    /// A contact from its text.
    pub fn parse(text: &str) -> Result<Contact, ContactError> {
        if text.len() > CONTACT_MAX {
            return Err(ContactError::Characters);
        }
        if let Some(mail) = text.strip_prefix("mailto:") {
            let (user, host) = mail.rsplit_once('@').ok_or(ContactError::Mail)?;
            let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._+-".contains(&byte);
            // A dash in front would be an option for a mail program.
            if user.is_empty() || user.starts_with('-') || !user.bytes().all(is_plain) {
                return Err(ContactError::Mail);
            }
            check_host(host)?;
        } else if let Some(rest) = text.strip_prefix("https://") {
            let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
            let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/._~=&?+%-".contains(&byte);
            if !path.bytes().all(is_plain) {
                return Err(ContactError::Characters);
            }
            check_host(host)?;
        } else {
            return Err(ContactError::Kind);
        }
        Ok(Contact(text.to_owned()))
    }

    /// The text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The host of a page; nothing for a mail address.
    pub fn web_host(&self) -> Option<&str> {
        let rest = self.0.strip_prefix("https://")?;
        Some(rest.split_once('/').map_or(rest, |(host, _)| host))
    }
}

/// Whether a host has a name that can be public.
fn check_host(host: &str) -> Result<(), ContactError> {
    let is_label = |label: &str| {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
        !label.is_empty() && !label.starts_with('-') && label.bytes().all(is_plain)
    };
    if !host.split('.').all(is_label) {
        return Err(ContactError::Characters);
    }
    let Some((_, end)) = host.rsplit_once('.') else { return Err(ContactError::Private) };
    let end = end.to_ascii_lowercase();
    // The end of an IP address is a number, and no name ends like that.
    if end.bytes().any(|byte| byte.is_ascii_digit()) && !end.starts_with("xn--")
        || PRIVATE_ENDS.contains(&end.as_str())
    {
        return Err(ContactError::Private);
    }
    Ok(())
}

impl fmt::Display for Contact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Display for ContactError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ContactError::Kind => f.write_str(
                "a contact is mailto: with a mail address, or https:// with a page that takes a text",
            ),
            ContactError::Mail => {
                f.write_str("expected one mail address after mailto:, such as anna@example.org")
            }
            ContactError::Characters => write!(
                f,
                "a contact has at most {CONTACT_MAX} characters: letters, digits, and few others"
            ),
            ContactError::Private => f.write_str(
                "other members must reach it, so it needs a public name, such as example.org",
            ),
        }
    }
}

impl std::error::Error for ContactError {}

impl FromStr for Contact {
    type Err = ContactError;

    fn from_str(text: &str) -> Result<Contact, ContactError> {
        Contact::parse(text)
    }
}

impl Serialize for Contact {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for Contact {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Contact, D::Error> {
        let text = String::deserialize(deserializer)?;
        Contact::parse(&text).map_err(de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contacts_are_public_and_plain() {
        for text in [
            "mailto:anna@example.org",
            "mailto:anna.b+node@mail.example.org",
            "https://ntfy.sh/anna-7Q",
            "https://example.org",
            "https://example.xn--p1ai/a?b=c%20d",
        ] {
            assert_eq!(Contact::parse(text).map(|contact| contact.to_string()), Ok(text.into()));
        }
        let too_long = format!("https://example.org/{}", "a".repeat(CONTACT_MAX));
        for (text, error) in [
            ("anna@example.org", ContactError::Kind),
            ("http://example.org/", ContactError::Kind),
            ("file:///etc/passwd", ContactError::Kind),
            ("mailto:-oProxy@example.org", ContactError::Mail),
            ("mailto:anna@example.org,ben@example.org", ContactError::Mail),
            ("mailto:anna@example.org\nBcc: x@example.org", ContactError::Mail),
            ("https://user@example.org/", ContactError::Characters),
            ("https://example.org:22/", ContactError::Characters),
            ("https://example.org/$(reboot)", ContactError::Characters),
            ("https://example.org/a b", ContactError::Characters),
            ("https://exa..mple/", ContactError::Characters),
            ("https://", ContactError::Characters),
            ("https://192.168.1.1/reboot", ContactError::Private),
            ("https://0x7f.1/", ContactError::Private),
            ("https://router.local/", ContactError::Private),
            ("https://fritz.BOX.Lan/", ContactError::Private),
            ("https://router/", ContactError::Private),
            ("mailto:root@localhost", ContactError::Private),
            (&too_long, ContactError::Characters),
        ] {
            assert_eq!(Contact::parse(text), Err(error), "{text:?}");
        }
    }
}
