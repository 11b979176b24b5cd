//! The settings by which members find each other after a new address: the mailbox, and the STUN
//! servers (`docs/protocol.md` §26).

use hypernode_core::types::host_port::HostPort;
use url::Url;

const DEFAULT_SERVER: &str = "https://ntfy.sh";
pub(crate) const URL_BYTES_MAX: usize = 200;
const STUN_PORT: u16 = 3478;
/// A command waits ten seconds for its node, which must be enough for all servers.
const STUN_SERVERS_MAX: usize = 3;

/// The owner's answer to whether the node may use a mailbox.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MailboxChoice {
    Off,
    /// The URL of the server, without a slash at its end.
    Server(String),
}

impl MailboxChoice {
    pub fn parse(text: &str) -> Result<MailboxChoice, String> {
        match text.trim().to_lowercase().as_str() {
            "on" | "true" | "yes" => return Ok(MailboxChoice::Server(DEFAULT_SERVER.to_owned())),
            "off" | "false" | "no" => return Ok(MailboxChoice::Off),
            _ => {}
        }

        // Members are told the URL, so it must hold no password, and not the topic of a contact.
        if let Ok(url) = Url::parse(text) {
            let origin = url.origin().ascii_serialization();
            let is_bare = url.as_str().strip_suffix('/') == Some(&origin);
            if is_bare && origin.starts_with("http") && origin.len() <= URL_BYTES_MAX {
                return Ok(MailboxChoice::Server(origin));
            }
        }
        let advice = "write on, off, or an ntfy server without topic or password, such as \
                      https://ntfy.example.org";
        Err(advice.to_owned())
    }

    pub fn as_str(&self) -> &str {
        match self {
            MailboxChoice::Off => "off",
            MailboxChoice::Server(url) => url,
        }
    }
}

/// Parses the `stun` setting: hosts with optional ports, or `off`.
pub(crate) fn parse_stun_servers(text: &str) -> Result<Vec<HostPort>, String> {
    if text.trim().eq_ignore_ascii_case("off") {
        return Ok(Vec::new());
    }
    let mut servers = Vec::new();
    for word in text.split([',', ' ']).filter(|word| !word.is_empty()) {
        let host = word.strip_prefix("stun:").unwrap_or(word);
        let server = host.parse().or_else(|_| format!("{host}:{STUN_PORT}").parse());
        let advice = "write servers such as stun.example.org:3478, or off";
        servers.push(server.map_err(|_| format!("{word:?}: {advice}"))?);
    }
    if servers.len() > STUN_SERVERS_MAX {
        return Err(format!("name at most {STUN_SERVERS_MAX} servers"));
    }
    Ok(servers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_has_one_spelling_and_holds_no_secret() {
        assert_eq!(MailboxChoice::parse(" HTTPS://Ntfy.sh:443/"), MailboxChoice::parse("on"));
        for text in ["https://ntfy.sh/alerts", "https://a:b@ntfy.sh", "ftp://ntfy.sh", "maybe"] {
            assert!(MailboxChoice::parse(text).is_err(), "{text}");
        }
    }
}
