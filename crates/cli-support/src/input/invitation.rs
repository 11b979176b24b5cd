//! Finds the line of text with which a friend joins a network.
//!
//! People send it through chats, which break long lines, and read it from photos. So it is one word
//! of small letters and digits with a checksum (bech32m, BIP 350), which finds it in a text also if
//! it is in pieces. With IPv4 addresses it has at most 300 characters, which fit into a message
//! everywhere. Each IPv6 address or name makes it about 20 longer.

use std::io::{self, IsTerminal};

use hypernode_core::types::codec;
pub(crate) use hypernode_node::api_types::ENDPOINTS_MAX;
pub use hypernode_node::api_types::Invitation;
pub use hypernode_node::api_types::one_time_key;
use hypernode_node::api_types::pasted;

use super::file;
use crate::error::CommandError;
use crate::exit::Exit;

/// The longest text in which an invitation is looked for, in bytes.
const SEARCHED_TEXT_BYTES_MAX: u64 = 1024 * 1024;
/// The largest size of an invitation in bytes, before bech32m encoding.
const INVITATION_BYTES_MAX: usize = 1024;

/// The invitation in these arguments, or in standard input if there are none.
pub fn given(words: &[String]) -> Result<Invitation, CommandError> {
    if !words.is_empty() || io::stdin().is_terminal() {
        return parse(&words.join(" "));
    }
    match piped()? {
        Some(invitation) => Ok(invitation),
        None => parse(""),
    }
}

/// The invitation in standard input, or `None` if that is empty.
pub fn piped() -> Result<Option<Invitation>, CommandError> {
    let bytes = file::read_stdin_bytes(SEARCHED_TEXT_BYTES_MAX)?;
    if bytes.is_empty() {
        return Ok(None);
    }
    parse(&encoding_rs::UTF_8.decode(&bytes).0).map(Some)
}

/// The invitation in a text, such as the mail in which it came.
pub(crate) fn parse(text: &str) -> Result<Invitation, CommandError> {
    let bytes = pasted::find_word(text, Invitation::PREFIX).map_err(|why| no_invitation(&why))?;
    let invitation: Invitation = codec::decode(&bytes, INVITATION_BYTES_MAX)
        .map_err(|_| no_invitation("another version of hypernode may have made it"))?;
    if invitation.endpoints.is_empty() || invitation.endpoints.len() > ENDPOINTS_MAX {
        return Err(no_invitation("it names no members"));
    }
    Ok(invitation)
}

fn no_invitation(why: &str) -> CommandError {
    CommandError::new(Exit::Usage, "invitation", format!("this is no invitation: {why}"))
        .action("copy the whole line that `hypernode invite` has printed, from hn1 to its end")
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::clock::SealIndex;
    use hypernode_core::types::hash::Hash;
    use hypernode_core::types::invitation::Voucher;
    use hypernode_core::types::key::Signature;
    use hypernode_core::types::point::SealRef;

    use super::*;

    fn invitation() -> Invitation {
        let endpoint = |number| format!("203.0.113.{number}:65535").parse().unwrap();
        Invitation {
            network_id: Hash([0xa5; 32]),
            seal: SealRef { index: SealIndex(u32::MAX.into()), checkpoint: Hash([0x5a; 32]) },
            secret: [7; 16],
            voucher: Voucher {
                inviter: [9; 4],
                until_hour: 600_000,
                signature: Signature([1; 64]),
            },
            endpoints: (1..=3).map(endpoint).collect(),
        }
    }

    #[test]
    fn ipv4_invitation_fits_into_a_message_and_survives_a_chat() {
        let text = invitation().to_text();
        assert!(text.len() <= 300, "{} characters", text.len());
        assert!(text.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit()));
        let (first, second) = text.split_at(100);
        assert_eq!(parse(&format!(" {first}\n  {second}\n")), Ok(invitation()));
        assert_eq!(parse(&text.to_uppercase()), Ok(invitation()));
    }

    #[test]
    fn invitation_is_found_in_what_people_paste() {
        let text = invitation().to_text();
        let (first, second) = text.split_at(70);
        for pasted in [
            format!("Hi John1,\nhere it is: {text}.\n\nAnna"),
            format!("> H{}\r\n> {second}\r\n\r\nthanks", &first[1..]),
            format!("sudo hypernode join {text} --name ben"),
            format!("“{first}=\n{second}”"),
            format!("`{first}\u{200b}{second}` {text}"),
        ] {
            assert_eq!(parse(&pasted), Ok(invitation()), "{pasted}");
        }
        let other = Invitation { secret: [8; 16], ..invitation() }.to_text();
        assert!(parse(&format!("{text} {other}")).unwrap_err().message().contains("several"));
    }

    #[test]
    fn invitation_holds_the_longest_names() {
        let name = format!("{}ab:65535", "a.".repeat(63)).parse().unwrap();
        let long = Invitation { endpoints: vec![name; ENDPOINTS_MAX], ..invitation() };
        assert_eq!(parse(&long.to_text()), Ok(long));
    }

    #[test]
    fn damaged_invitation_is_refused() {
        let text = invitation().to_text();
        let swapped = text.replacen("hn1", "hn1q", 1);
        for bad in ["", "hn1", "hello", &text[..text.len() - 1], &text[1..], &swapped] {
            assert!(parse(bad).is_err(), "{bad:?}");
        }
        for at in [5, 50, text.len() - 1] {
            let other = if text.as_bytes()[at] == b'q' { "p" } else { "q" };
            let mut damaged = text.clone();
            damaged.replace_range(at..=at, other);
            assert!(parse(&damaged).is_err(), "character {at}");
        }
    }
}
