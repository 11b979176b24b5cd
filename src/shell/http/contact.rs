//! Reads a contact as people type it, or says why no message could arrive there.
//!
//! A wrong contact would otherwise show only when an alert is lost. So the addresses of the
//! services that we know are checked against the form that these services document. `systemd/tell`
//! recognises the same services, to send each its own body.
//!
//! Peers of release 0.2.0 ban a node whose [`Contact`] has characters that they do not allow. So
//! the `:` and `@` of Telegram's addresses are percent-encoded here, and `tell` decodes them.

use std::net::IpAddr;

use hypernode_core::types::contact::Contact;

/// The longest topic that ntfy takes, in characters.
const NTFY_TOPIC_MAX: usize = 64;
/// The paths that ntfy keeps for its own pages.
const NTFY_RESERVED_TOPICS: [&str; 10] =
    ["docs", "static", "file", "app", "metrics", "account", "settings", "signup", "login", "v1"];

/// Parses a mail address or a web address, and refuses one at which no message could arrive.
/// `mailto:` and `https://` may be left out. An error never repeats a web address, which is a
/// secret.
pub(crate) fn parse_contact(text: &str) -> Result<Contact, String> {
    check_service(&normalise(text))?;
    parse_contact_leniently(text)
}

/// Like [`parse_contact`], but takes an address that its service would refuse. A node with such a
/// contact in its configuration must still start.
pub(crate) fn parse_contact_leniently(text: &str) -> Result<Contact, String> {
    let whole = normalise(text);
    Contact::parse_own(&whole).map_err(|error| match check_service(&whole) {
        Err(why) => why,
        Ok(()) if whole.contains('/') => error.to_string(),
        Ok(()) => format!("{text:?}: {error}"),
    })
}

/// Why no message could arrive at a contact, if its form shows that.
pub(crate) fn why_unusable(contact: &Contact) -> Option<String> {
    check_service(contact.as_str()).err()
}

/// Why only the owner's board writes to a contact, or `None` if other members do too.
pub(crate) fn why_not_public(contact: &Contact) -> Option<&'static str> {
    if contact.is_public() {
        return None;
    }
    Some(match contact.web_host() {
        Some(host) if host.parse::<IpAddr>().is_ok() => {
            "other members write only to a contact with a public name, not to an IP address"
        }
        Some(host) if Contact::parse(&format!("https://{host}")).is_ok() => {
            "other members do not write to a contact with a port"
        }
        Some(_) | None => "other members do not write to a contact in a private network",
    })
}

/// Adds a missing scheme, and writes the address of a known service in its one form.
fn normalise(text: &str) -> String {
    // As mail programs show it: Anna <anna@example.org>.
    let inner = text.trim().strip_suffix('>').and_then(|it| it.rsplit_once('<'));
    let is_named = |(name, _): &(&str, &str)| !name.contains("://");
    let bare = inner.filter(is_named).map_or(text.trim(), |(_, address)| address);
    let (scheme, rest) = bare.split_once(':').unwrap_or_default();
    let whole = match scheme.to_ascii_lowercase().as_str() {
        "mailto" => format!("mailto:{}", rest.trim_start_matches([' ', '/'])),
        scheme @ ("https" | "http") => format!("{scheme}:{rest}"),
        _ if bare.contains('@') && !bare.contains('/') => format!("mailto:{bare}"),
        _ if bare.contains('/') && !bare.contains("://") => format!("https://{bare}"),
        _ => bare.to_owned(),
    };
    ServiceAddress::recognise(&whole).map(|address| address.normal_form()).unwrap_or(whole)
}

fn check_service(whole: &str) -> Result<(), String> {
    let Some(address) = ServiceAddress::recognise(whole) else { return Ok(()) };
    let (checked, form) = match address.service {
        AlertService::Ntfy => (address.check_ntfy(), "https://ntfy.sh/a-long-name"),
        AlertService::Discord => {
            (address.check_discord(), "https://discord.com/api/webhooks/ID/TOKEN")
        }
        AlertService::Slack => {
            (address.check_slack(), "https://hooks.slack.com/services/TEAM/ID/TOKEN")
        }
        AlertService::Telegram => {
            (address.check_telegram(), "https://api.telegram.org/botTOKEN/sendMessage?chat_id=CHAT")
        }
        AlertService::Gotify => (address.check_gotify(), "https://SERVER/message?token=TOKEN"),
    };
    checked.map_err(|why| format!("{why}; expected an address like {form}"))
}

/// A service whose addresses have a known form.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AlertService {
    Ntfy,
    Discord,
    Slack,
    Telegram,
    Gotify,
}

/// A web address at a known service, split into its parts.
struct ServiceAddress<'a> {
    service: AlertService,
    scheme: &'a str,
    /// The host in small letters, with its port if it has one.
    authority: String,
    /// The segments of the path, without empty ones.
    segments: Vec<&'a str>,
    query: &'a str,
}

impl<'a> ServiceAddress<'a> {
    /// Returns `None` for a mail address, and for a page of which we know nothing.
    fn recognise(whole: &'a str) -> Option<ServiceAddress<'a>> {
        let (scheme, rest) = whole.split_once("://").unwrap_or(("https", whole));
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
        let authority = authority.to_ascii_lowercase();
        let segments: Vec<&str> = path.split('/').filter(|it| !it.is_empty()).collect();
        let host = authority.split(':').next()?;
        let is_in = |domains: &[&str]| {
            let mut heads = domains.iter().filter_map(|domain| host.strip_suffix(domain));
            heads.any(|head| head.is_empty() || head.ends_with('.'))
        };
        // Gotify runs under any name, so its path gives it away.
        let has_gotify_path = segments.last() == Some(&"message")
            && (query.is_empty() || query_value(query, "token").is_some());
        let service = if is_in(&["discord.com", "discordapp.com", "discord.gg"]) {
            AlertService::Discord
        } else if is_in(&["slack.com", "slack-gov.com"]) {
            AlertService::Slack
        } else if is_in(&["telegram.org", "telegram.me", "t.me"]) {
            AlertService::Telegram
        } else if host.starts_with("ntfy.") {
            AlertService::Ntfy
        } else if host.starts_with("gotify.") || has_gotify_path {
            AlertService::Gotify
        } else {
            return None;
        };
        Some(ServiceAddress { service, scheme, authority, segments, query })
    }

    /// The address without stray slashes, and in the characters that a [`Contact`] may have.
    fn normal_form(&self) -> String {
        let mut rest = self.segments.join("/");
        if !self.query.is_empty() {
            rest = format!("{rest}?{}", self.query);
        }
        if self.service == AlertService::Telegram {
            rest = rest.replace(':', "%3A").replace("%3a", "%3A").replace('@', "%40");
        }
        format!("{}://{}/{rest}", self.scheme, self.authority)
    }

    fn check_ntfy(&self) -> Result<(), &'static str> {
        match self.segments[..] {
            [] => Err("the address names no topic of ntfy"),
            [topic, ..] if !is_word(topic) => {
                Err("a topic of ntfy has only the letters a to z and A to Z, digits, - and _")
            }
            [topic, ..] if topic.len() > NTFY_TOPIC_MAX => {
                Err("a topic of ntfy has at most 64 characters")
            }
            [topic, ..] if NTFY_RESERVED_TOPICS.contains(&topic) => {
                Err("this is one of ntfy's own pages, not a topic")
            }
            [_] => Ok(()),
            // With a sequence id after the topic, each message replaces the one before.
            [_, sequence] if is_word(sequence) => Ok(()),
            _ => Err("a topic of ntfy has no slash"),
        }
    }

    fn check_discord(&self) -> Result<(), &'static str> {
        match self.segments[..] {
            ["api", "webhooks", id, token] | ["api", _, "webhooks", id, token]
                if is_number(id) && is_word(token) =>
            {
                Ok(())
            }
            ["api", ..] => Err("a webhook of Discord ends with its number and its token"),
            _ => Err("a link to a channel or an invitation of Discord takes no messages: make a \
                      webhook in the channel's settings, under Integrations"),
        }
    }

    fn check_slack(&self) -> Result<(), &'static str> {
        if !self.authority.starts_with("hooks.") {
            return Err("a link to a channel or a workspace of Slack takes no messages: make an \
                        incoming webhook at api.slack.com/apps");
        }
        match self.segments[..] {
            ["services", team, id, token] if [team, id, token].into_iter().all(is_word) => Ok(()),
            ["triggers" | "workflows", ..] => {
                Err("this starts a workflow of Slack, and is not an incoming webhook")
            }
            _ => Err("a webhook of Slack has three parts after /services/"),
        }
    }

    fn check_telegram(&self) -> Result<(), &'static str> {
        if !self.authority.starts_with("api.telegram.org") {
            return Err("a link to a chat of Telegram takes no messages: ask @BotFather for a bot");
        }
        let token = self.segments.first().and_then(|it| it.strip_prefix("bot")?.split_once("%3A"));
        let Some((bot, _)) = token.filter(|(bot, secret)| is_number(bot) && is_word(secret)) else {
            return Err("Telegram needs the word bot and the bot's whole token, as in bot123:ABC");
        };
        if !matches!(self.segments[..], [_, method] if method.eq_ignore_ascii_case("sendMessage")) {
            return Err("Telegram needs /sendMessage after the token");
        }
        if !query_value(self.query, "message_thread_id").is_none_or(is_number) {
            return Err("Telegram's message_thread_id is a number");
        }
        match query_value(self.query, "chat_id").unwrap_or_default() {
            "" => Err("Telegram needs a chat_id, which says whom the bot writes to"),
            chat if chat == bot => Err("this chat_id is the bot's own, and Telegram needs yours"),
            chat if is_number(chat.strip_prefix('-').unwrap_or(chat)) => Ok(()),
            chat if chat.strip_prefix("%40").is_some_and(is_word) => Ok(()),
            _ => Err("Telegram's chat_id is a number, or @ and the name of a channel"),
        }
    }

    fn check_gotify(&self) -> Result<(), &'static str> {
        // Gotify's manual writes <apptoken> in the token's place.
        if query_value(self.query, "token").is_none_or(|it| it.is_empty() || it.starts_with('<')) {
            return Err(
                "Gotify needs the token of an application, which its page shows under Apps",
            );
        }
        match self.segments[..] {
            [.., "message"] => Ok(()),
            _ => Err("Gotify takes messages at /message"),
        }
    }
}

fn query_value<'a>(query: &'a str, name: &str) -> Option<&'a str> {
    query.split('&').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_word(text: &str) -> bool {
    !text.is_empty()
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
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
            ("ntfy.sh/secret.village", "only the letters"),
            ("ntfy.sh/jürgen", "only the letters"),
            ("ntfy.sh/app", "own pages"),
            ("ntfy.example.org/secret/a/b", "no slash"),
            (&format!("ntfy.sh/{}", "a".repeat(NTFY_TOPIC_MAX + 1)), "at most 64"),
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
            ("http://nas.local:8080/anna", "private network"),
            ("root@localhost", "private network"),
        ] {
            let why = why_not_public(&parse_contact(typed).unwrap()).unwrap();
            assert!(why.ends_with(rule), "{typed}: {why}");
        }
    }
}
