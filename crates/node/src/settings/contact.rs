//! Reads a contact as people type it, or says why no message could arrive there.

use std::net::IpAddr;

use hypernode_core::types::contact::Contact;

use super::providers::Webhook;

/// Parses a mail address or a web address, and refuses one at which no message could arrive.
/// `mailto:` and `https://` may be left out. An error never repeats a web address, which is a
/// secret.
pub fn parse_contact(text: &str) -> Result<Contact, String> {
    let first_part = text.trim().split('/').next().unwrap_or_default().to_ascii_lowercase();
    if matches!(first_part.as_str(), "https" | "http") {
        return Err(format!("a colon is missing: the address must begin with {first_part}://"));
    }
    Webhook::new(&normalise(text)).check()?;
    parse_contact_leniently(text)
}

/// Like [`parse_contact`], but takes an address that its service would refuse. A node with such a
/// contact in its configuration must still start.
pub(crate) fn parse_contact_leniently(text: &str) -> Result<Contact, String> {
    let whole = normalise(text);
    let error = match Contact::parse_own(&whole) {
        Ok(contact) => return Ok(contact),
        Err(error) => error,
    };

    if whole.split('/').nth(2).is_some_and(|host| host.contains('@')) {
        let why = "a contact cannot have a login before an @; ntfy takes one as ?auth=, see \
                   https://docs.ntfy.sh/publish/#query-param";
        return Err(why.to_owned());
    }
    Webhook::new(&whole).check()?;
    if whole.contains('/') { Err(error.to_string()) } else { Err(format!("{text:?}: {error}")) }
}

/// Why no message could arrive at a contact, if its form shows that.
pub fn why_unusable(contact: &Contact) -> Option<String> {
    Webhook::new(contact.as_str()).check().err()
}

/// Why only the owner's board writes to a contact, or `None` if other members do too.
pub fn why_not_public(contact: &Contact) -> Option<&'static str> {
    if contact.is_public() {
        return None;
    }
    Some(match contact.web_host() {
        Some(host) if host.parse::<IpAddr>().is_ok() => {
            "other members write only to a contact with a public name, not to an IP address"
        }
        Some(host)
            if Contact::parse(&format!("https://{host}")).is_ok_and(|bare| bare.is_public()) =>
        {
            "other members do not write to a contact with a port"
        }
        Some(_) | None => "other members do not write to a contact in a private network",
    })
}

/// Adds a missing scheme, and writes the address of a known service in its one form.
fn normalise(text: &str) -> String {
    // As mail programs show it: Anna <anna@example.org>.
    let named = text.trim().strip_suffix('>').and_then(|rest| rest.rsplit_once('<'));
    let bare = match named {
        Some((name, address)) if !name.contains("://") => address,
        _ => text.trim(),
    };

    let (scheme, rest) = bare.split_once(':').unwrap_or_default();
    let whole = match scheme.to_ascii_lowercase().as_str() {
        "mailto" => format!("mailto:{}", rest.trim_start_matches([' ', '/'])),
        scheme @ ("https" | "http") => format!("{scheme}:{rest}"),
        _ if bare.contains('@') && !bare.contains('/') => format!("mailto:{bare}"),
        _ if bare.contains('/') && !bare.contains("://") => format!("https://{bare}"),
        _ => bare.to_owned(),
    };
    let whole = Webhook::new(&whole).normal_form().unwrap_or(whole);

    // Peers refuse a comma, as in ntfy's `?tags=red,house`.
    match whole.split_once('?') {
        Some((page, query)) if !query.contains("://") => {
            format!("{page}?{}", query.replace(',', "%2C"))
        }
        _ => whole,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typed_contact_gets_a_form_that_peers_accept_and_that_reads_back() {
        for (typed, clean) in [
            ("anna@example.org", "mailto:anna@example.org"),
            ("Anna B <anna@mail.slack.com>", "mailto:anna@mail.slack.com"),
            ("MAILTO: anna@example.org", "mailto:anna@example.org"),
            (" Ntfy.sh/Anna/ ", "https://ntfy.sh/Anna"),
            ("Https://ntfy.sh/message?priority=4", "https://ntfy.sh/message?priority=4"),
            ("ntfy.sh/a?tags=red,house", "https://ntfy.sh/a?tags=red%2Chouse"),
            ("ntfy.sh/anna/board", "https://ntfy.sh/anna/board"),
            ("notdiscord.com/a.b/", "https://notdiscord.com/a.b/"),
            ("discord.com/api/v10/webhooks/1/a-B/", "https://discord.com/api/v10/webhooks/1/a-B"),
            ("hooks.slack.com/services/T1/B2/c", "https://hooks.slack.com/services/T1/B2/c"),
            ("example.org/push/message?token=A.b", "https://example.org/push/message?token=A.b"),
            (
                "api.telegram.org/bot1:A-b/sendMessage?chat_id=@village",
                "https://api.telegram.org/bot1%3AA-b/sendMessage?chat_id=%40village",
            ),
            (
                "https://api.telegram.org/bot1%3ab/sendmessage?chat_id=-100",
                "https://api.telegram.org/bot1%3Ab/sendmessage?chat_id=-100",
            ),
        ] {
            let contact = Contact::parse(clean).unwrap();
            assert_eq!(parse_contact(typed).as_ref(), Ok(&contact));
            assert_eq!(parse_contact(clean).as_ref(), Ok(&contact));
            assert_eq!((why_unusable(&contact), why_not_public(&contact)), (None, None));
        }
    }

    #[test]
    fn address_that_cannot_work_is_refused_with_its_reason_and_without_its_secret() {
        for (typed, reason) in [
            ("ntfy.sh", "no topic"),
            ("https//ntfy.sh/secret", "a colon is missing"),
            ("ntfy.sh/secret.village", "only the letters"),
            ("ntfy.sh/jürgen", "only the letters"),
            ("https://anna:secret@ntfy.example.org/lab", "a login"),
            ("ntfy.sh/app", "own pages"),
            ("ntfy.example.org/secret/a/b", "no slash"),
            (&format!("ntfy.sh/{}", "a".repeat(65)), "at most 64"),
            ("https://discord.com/channels/@me/2", "make a webhook"),
            ("discord.gg/secret", "make a webhook"),
            ("discord.com/api/webhooks/1", "its token"),
            ("village.slack.com/archives/C1", "make an incoming webhook"),
            ("hooks.slack.com/services/T1/B2", "three parts"),
            ("hooks.slack.com/triggers/T1/2/secret", "workflow"),
            ("t.me/anna", "BotFather"),
            ("api.telegram.org/1:secret/sendMessage?chat_id=2", "the word bot"),
            ("api.telegram.org/bot1:secret/getUpdates", "needs /sendMessage"),
            ("api.telegram.org/bot1:secret/sendMessage", "needs a chat_id"),
            ("api.telegram.org/bot1:secret/sendMessage?chat_id=1", "the bot's own"),
            ("api.telegram.org/bot1:secret/sendMessage?chat_id=anna", "is a number"),
            ("push.example.org/message", "needs the token"),
            ("https://push.example.org/message?token=<apptoken>", "needs the token"),
            ("gotify.example.org/#/applications", "needs the token"),
            ("gotify.example.org/?token=secret", "at /message"),
            ("example.org/secret page", "characters"),
        ] {
            let why = parse_contact(typed).unwrap_err();
            assert!(why.contains(reason) && !why.contains("secret"), "{typed}: {why}");
        }
    }

    #[test]
    fn configured_contact_that_cannot_work_is_taken_and_explained() {
        for typed in ["https://ntfy.sh", "https://ntfy.sh/anna.village", "https://t.me/anna"] {
            let contact = parse_contact_leniently(typed).unwrap();
            assert_eq!(why_unusable(&contact), Some(parse_contact(typed).unwrap_err()));
        }
    }

    #[test]
    fn contact_for_the_own_board_names_the_rule_that_it_breaks() {
        for (typed, rule) in [
            ("https://203.0.113.80/anna", "IP address"),
            ("https://[2001:db8::1]/anna", "IP address"),
            ("https://ntfy.example.org:8443/anna", "with a port"),
            ("http://nas.fritz.box:8080/anna", "private network"),
            ("root@localhost", "private network"),
        ] {
            let why = why_not_public(&parse_contact(typed).unwrap()).unwrap();
            assert!(why.ends_with(rule), "{typed}: {why}");
        }
    }
}
