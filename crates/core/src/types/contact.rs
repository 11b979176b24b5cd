//! Where the owner of a node wants to be told when the node is in trouble: a mail address, or a
//! page that takes a text.
//!
//! A member leaves its contact with other members, and one of them sends an alert to it when the
//! member has vanished. So a contact makes other people's boards send something, and it comes from
//! somebody who may be hostile. Two things must not happen:
//!
//! - A contact must not reach into the sender's home network: `https://192.168.1.1/reboot` would be
//!   the router there. So only names that can be public are accepted, and no IP addresses. A public
//!   name can still lead to a private address, which the sender checks
//!   (`crates/node/src/outbound/guard.rs`).
//! - A shell, a mail program or `curl` must not take a contact for a command or an option. So only
//!   a few characters are allowed.
//!
//! The first rule protects others, so it does not hold for the owner's own board, which may write
//! to a server at home, or to another port ([`Contact::parse_own`]). Such a contact is never given
//! to other members.

use std::fmt;
use std::net::Ipv6Addr;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::host_port::is_home_name;

/// The longest contact, in characters.
pub const CONTACT_MAX: usize = 200;
/// Top-level domains that make a peer's contact malformed. This is a rule of the protocol: if it
/// grew with [`is_home_name`], we would ban peers of earlier releases.
const PRIVATE_DOMAINS: [&str; 9] =
    ["local", "localhost", "localdomain", "lan", "home", "internal", "arpa", "intranet", "private"];

/// Where an owner gets alerts: `mailto:anna@example.org` or `https://example.org/page`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Contact(String);

/// Why a text is not a valid contact.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ContactError {
    /// The contact begins with neither `mailto:` nor `https://`.
    #[error("a contact is mailto: with a mail address, or https:// with a page that takes a text")]
    Kind,
    /// `mailto:` is not followed by exactly one valid mail address.
    #[error("expected one mail address after mailto:, such as anna@example.org")]
    Mail,
    /// The contact is longer than [`CONTACT_MAX`], or has a forbidden character.
    #[error("a contact has at most {CONTACT_MAX} characters: letters, digits, and few others")]
    Characters,
    /// What follows `@` or `://` is no host name.
    #[error("the name of its server is missing or misspelt; it has a form such as example.org")]
    Host,
    /// The host is an IP address, or a name that only a home network knows.
    #[error("other members must reach it, so it needs a public name, such as example.org")]
    Private,
}

impl Contact {
    /// Parses a public contact, to which other members may send alerts.
    pub fn parse(text: &str) -> Result<Contact, ContactError> {
        if text.starts_with("http://") {
            return Err(ContactError::Kind);
        }
        let contact = Contact::parse_own(text)?;
        let (host, port) = split_port(contact.authority())?;
        if port.is_some() {
            return Err(ContactError::Characters);
        }
        if is_private_host(host) {
            return Err(ContactError::Private);
        }
        Ok(contact)
    }

    /// Parses a contact for the owner's own node, which may be private. `http://` is allowed only
    /// for a private host.
    pub fn parse_own(text: &str) -> Result<Contact, ContactError> {
        if text.len() > CONTACT_MAX {
            return Err(ContactError::Characters);
        }

        if let Some(mail) = text.strip_prefix("mailto:") {
            let (user, host) = mail.rsplit_once('@').ok_or(ContactError::Mail)?;
            // A dash in front would be an option for a mail program.
            if user.is_empty() || user.starts_with('-') || !is_alphanumeric_or(user, b"._+-") {
                return Err(ContactError::Mail);
            }
            check_host_name(host)?;
            return Ok(Contact(text.to_owned()));
        }

        let Some((scheme @ ("https" | "http"), rest)) = text.split_once("://") else {
            return Err(ContactError::Kind);
        };
        let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
        if !is_alphanumeric_or(path, b"/._~=&?+%-") {
            return Err(ContactError::Characters);
        }

        let (host, _) = split_port(authority)?;
        if scheme == "http" && !is_private_host(host) && !is_home_name(host) {
            return Err(ContactError::Kind);
        }
        Ok(Contact(text.to_owned()))
    }

    /// Whether other members may send alerts to this contact.
    pub fn is_public(&self) -> bool {
        Contact::parse(&self.0).is_ok() && !self.web_host().is_some_and(is_home_name)
    }

    /// The contact as a URL.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The host of a web contact without its port, or `None` for a mail address.
    pub fn web_host(&self) -> Option<&str> {
        if self.0.starts_with("mailto:") {
            return None;
        }
        let (host, _) = split_port(self.authority()).ok()?;
        Some(host)
    }

    /// The host, with its port if there is one.
    fn authority(&self) -> &str {
        match self.0.split_once("://") {
            Some((_, rest)) => rest.split('/').next().unwrap_or_default(),
            None => self.0.rsplit('@').next().unwrap_or_default(),
        }
    }
}

/// Splits a URL's authority into host and port. An IPv6 address loses its brackets.
fn split_port(authority: &str) -> Result<(&str, Option<u16>), ContactError> {
    let (host, port) = match authority.rsplit_once(':') {
        Some((host, port)) if !authority.ends_with(']') => (host, Some(parse_port(port)?)),
        _ => (authority, None),
    };
    if let Some(rest) = host.strip_prefix('[')
        && let Some(ip) = rest.strip_suffix(']')
        && ip.parse::<Ipv6Addr>().is_ok()
    {
        return Ok((ip, port));
    }
    check_host_name(host)?;
    Ok((host, port))
}

fn parse_port(text: &str) -> Result<u16, ContactError> {
    let has_only_digits = text.bytes().all(|byte| byte.is_ascii_digit());
    match text.parse() {
        Ok(port) if has_only_digits && port > 0 => Ok(port),
        _ => Err(ContactError::Characters),
    }
}

fn check_host_name(host: &str) -> Result<(), ContactError> {
    for label in host.split('.') {
        if label.is_empty() || label.starts_with('-') || !is_alphanumeric_or(label, b"-") {
            return Err(ContactError::Host);
        }
    }
    Ok(())
}

/// Whether a text has only ASCII letters, digits and the characters in `others`.
fn is_alphanumeric_or(text: &str, others: &[u8]) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || others.contains(&byte))
}

/// Whether a host is an IP address, or has a name that cannot be public.
fn is_private_host(host: &str) -> bool {
    let Some((_, last_label)) = host.rsplit_once('.') else { return true };
    let last_label = last_label.to_ascii_lowercase();
    // An IP address ends with a number. No top-level domain has a digit, except in Punycode.
    let has_digit = last_label.bytes().any(|byte| byte.is_ascii_digit());
    let is_ip = has_digit && !last_label.starts_with("xn--");
    is_ip || PRIVATE_DOMAINS.contains(&last_label.as_str())
}

impl fmt::Display for Contact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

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
        // Binary input comes from peers and must be public. Text comes from the owner's own node.
        let parse =
            if deserializer.is_human_readable() { Contact::parse_own } else { Contact::parse };
        parse(&String::deserialize(deserializer)?).map_err(de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contact_at_home_is_for_the_own_board_only() {
        for (text, host) in [
            ("https://ntfy.example.org:8443/abc", "ntfy.example.org"),
            ("http://192.168.1.20:8080/anna", "192.168.1.20"),
            ("https://[fd00::1]/anna", "fd00::1"),
            ("http://nas.local", "nas.local"),
            ("http://nas.fritz.box", "nas.fritz.box"),
        ] {
            let contact = Contact::parse_own(text).unwrap();
            assert_eq!((contact.web_host(), contact.is_public()), (Some(host), false));
            let sent = crate::types::codec::encode(&contact);
            assert!(crate::types::codec::decode::<Contact>(&sent, 999).is_err(), "{text}");
        }
        for text in ["http://example.org/", "https://a.org:0/", "https://a.org:+1/", "https://[x]/"]
        {
            assert!(Contact::parse_own(text).is_err(), "{text}");
        }
    }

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
            ("https://user@example.org/", ContactError::Host),
            ("https://example.org:22/", ContactError::Characters),
            ("https://example.org/$(reboot)", ContactError::Characters),
            ("https://example.org/a b", ContactError::Characters),
            ("https://exa..mple/", ContactError::Host),
            ("https://", ContactError::Host),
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
