//! The services that take alerts. To add one, give it a row in [`PROVIDERS`].
//!
//! Without a check, a wrong contact would be noticed only when an alert is lost. So each provider
//! checks an address against the form that its service documents. An alert may quote a monitored
//! server, so nothing in its text may become markup, mention somebody, or load a preview.
//!
//! The address must fit the core's `Contact`. Addresses are tested in `http/contact.rs`, and requests
//! in `tests/package/tell`.
//!
//! An address may name a thread of Discord with `thread_id`, a topic of Telegram with
//! `message_thread_id`, and a `priority` for Gotify, which is 5 otherwise.

use serde_json::{Value, json};

/// The first provider that recognises an address serves it. Other addresses get the plain text.
const PROVIDERS: &[Provider] = &[
    Provider {
        example: "https://discord.com/api/webhooks/ID/TOKEN",
        recognises: |url| url.is_in(&["discord.com", "discordapp.com", "discord.gg"]),
        check: check_discord,
        compose: compose_discord,
    },
    Provider {
        example: "https://hooks.slack.com/services/TEAM/ID/TOKEN",
        recognises: |url| url.is_in(&["slack.com", "slack-gov.com"]),
        check: check_slack,
        compose: compose_slack,
    },
    Provider {
        example: "https://api.telegram.org/botTOKEN/sendMessage?chat_id=CHAT",
        recognises: |url| url.is_in(&["telegram.org", "telegram.me", "t.me"]),
        check: check_telegram,
        compose: compose_telegram,
    },
    Provider {
        example: "https://ntfy.sh/a-long-name",
        recognises: |url| url.authority.starts_with("ntfy."),
        check: check_ntfy,
        compose: compose_plain,
    },
    Provider {
        example: "https://SERVER/message?token=TOKEN",
        recognises: is_gotify,
        check: check_gotify,
        compose: compose_gotify,
    },
];

/// The longest topic that ntfy takes, in characters.
const NTFY_TOPIC_MAX: usize = 64;
/// The paths that ntfy keeps for its own pages.
const NTFY_RESERVED_TOPICS: [&str; 10] =
    ["docs", "static", "file", "app", "metrics", "account", "settings", "signup", "login", "v1"];

struct Provider {
    /// The form of its addresses, for error messages.
    example: &'static str,
    recognises: fn(&Webhook) -> bool,
    /// Says why no message could arrive at an address.
    check: fn(&Webhook) -> Result<(), &'static str>,
    compose: fn(&Webhook, subject: &str, text: &str) -> Post,
}

/// The request that delivers a message.
pub struct Post {
    pub url: String,
    pub content_type: &'static str,
    pub body: String,
}

/// The web address of a contact, split into its parts.
pub struct Webhook<'a> {
    whole: &'a str,
    without_query: &'a str,
    scheme: &'a str,
    /// The host in small letters, with its port if it has one.
    authority: String,
    /// The segments of the path, without empty ones.
    segments: Vec<&'a str>,
    query: &'a str,
}

impl<'a> Webhook<'a> {
    pub fn new(whole: &'a str) -> Webhook<'a> {
        let (without_query, query) = whole.split_once('?').unwrap_or((whole, ""));
        let (scheme, rest) = without_query.split_once("://").unwrap_or(("https", without_query));
        let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
        let authority = authority.to_ascii_lowercase();
        let segments = path.split('/').filter(|segment| !segment.is_empty()).collect();
        Webhook { whole, without_query, scheme, authority, segments, query }
    }

    /// Says why no message could arrive here, if the form of the address shows that.
    pub(crate) fn check(&self) -> Result<(), String> {
        let Some(Provider { check, example, .. }) = self.provider() else { return Ok(()) };
        check(self).map_err(|why| format!("{why}; expected an address like {example}"))
    }

    pub fn compose(&self, subject: &str, text: &str) -> Post {
        match self.provider() {
            Some(provider) => (provider.compose)(self, subject, text),
            None => compose_plain(self, subject, text),
        }
    }

    /// The address without stray slashes, if it is at a known service. `:` and `@` are
    /// percent-encoded, so that each address has one form.
    pub(crate) fn normal_form(&self) -> Option<String> {
        self.provider()?;
        let mut rest = self.segments.join("/");
        if !self.query.is_empty() {
            rest = format!("{rest}?{}", self.query);
        }
        Some(self.root() + &rest.replace(':', "%3A").replace("%3a", "%3A").replace('@', "%40"))
    }

    /// The address of the server's front page.
    pub fn root(&self) -> String {
        format!("{}://{}/", self.scheme, self.authority)
    }

    pub fn port(&self) -> u16 {
        let port = self.authority.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
        port.unwrap_or(if self.scheme == "http" { 80 } else { 443 })
    }

    fn provider(&self) -> Option<&'static Provider> {
        PROVIDERS.iter().find(|provider| (provider.recognises)(self))
    }

    fn is_in(&self, domains: &[&str]) -> bool {
        let host = self.authority.split(':').next().unwrap_or_default();
        let mut heads = domains.iter().filter_map(|domain| host.strip_suffix(domain));
        heads.any(|head| head.is_empty() || head.ends_with('.'))
    }

    fn parameter(&self, name: &str) -> Option<&'a str> {
        self.query.split('&').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
    }
}

/// Cuts a text between two characters. A service would refuse a longer one at every retry.
pub fn shorten(text: &str, bytes_max: usize) -> String {
    if text.len() <= bytes_max {
        return text.to_owned();
    }
    let start = (0..=bytes_max - " …".len()).rev().find_map(|end| text.get(..end));
    format!("{} …", start.unwrap_or_default())
}

fn check_ntfy(url: &Webhook) -> Result<(), &'static str> {
    match url.segments[..] {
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

fn compose_plain(url: &Webhook, _subject: &str, text: &str) -> Post {
    // ntfy takes a longer text for an attachment, which not every server allows.
    let body = shorten(text, 4000);
    Post { url: url.whole.to_owned(), content_type: "application/x-www-form-urlencoded", body }
}

fn check_discord(url: &Webhook) -> Result<(), &'static str> {
    match url.segments[..] {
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

fn compose_discord(url: &Webhook, _subject: &str, text: &str) -> Post {
    let marks = ["\\", "[", "]", "*", "_", "~", "`", "|", "<", ">", "#", "@", "://", "- "];
    let mut text = text.to_owned();
    for mark in marks {
        text = text.replace(mark, &format!("\\{mark}"));
    }
    let thread = url.parameter("thread_id").map(|id| format!("&thread_id={id}"));
    json_post(
        // Without `wait`, Discord reports success also for a message that it drops.
        &format!("{}?wait=true{}", url.without_query, thread.unwrap_or_default()),
        // Flag 4 turns previews off.
        json!({"content": shorten(&text, 2000), "allowed_mentions": {"parse": []}, "flags": 4}),
    )
}

fn check_slack(url: &Webhook) -> Result<(), &'static str> {
    if !url.authority.starts_with("hooks.") {
        return Err("a link to a channel or a workspace of Slack takes no messages: make an \
                    incoming webhook at api.slack.com/apps");
    }
    match url.segments[..] {
        ["services", team, id, token] if [team, id, token].into_iter().all(is_word) => Ok(()),
        ["triggers" | "workflows", ..] => {
            Err("this starts a workflow of Slack, and is not an incoming webhook")
        }
        _ => Err("a webhook of Slack has three parts after /services/"),
    }
}

fn compose_slack(url: &Webhook, _subject: &str, text: &str) -> Post {
    let text = shorten(&text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;"), 4000);
    let body = json!({"text": text, "mrkdwn": false, "unfurl_links": false, "unfurl_media": false});
    json_post(url.whole, body)
}

fn check_telegram(url: &Webhook) -> Result<(), &'static str> {
    if !url.authority.starts_with("api.telegram.org") {
        return Err("a link to a chat of Telegram takes no messages: ask @BotFather for a bot");
    }
    let token =
        url.segments.first().and_then(|segment| segment.strip_prefix("bot")?.split_once("%3A"));
    let Some((bot, _)) = token.filter(|(bot, secret)| is_number(bot) && is_word(secret)) else {
        return Err("Telegram needs the word bot and the bot's whole token, as in bot123:ABC");
    };
    if !matches!(url.segments[..], [_, method] if method.eq_ignore_ascii_case("sendMessage")) {
        return Err("Telegram needs /sendMessage after the token");
    }
    if url.parameter("message_thread_id").is_some_and(|id| !is_number(id)) {
        return Err("Telegram's message_thread_id is a number");
    }
    match url.parameter("chat_id").unwrap_or_default() {
        "" => Err("Telegram needs a chat_id, which says whom the bot writes to"),
        chat if chat == bot => Err("this chat_id is the bot's own, and Telegram needs yours"),
        chat if is_number(chat.strip_prefix('-').unwrap_or(chat)) => Ok(()),
        chat if chat.strip_prefix("%40").is_some_and(is_word) => Ok(()),
        _ => Err("Telegram's chat_id is a number, or @ and the name of a channel"),
    }
}

fn compose_telegram(url: &Webhook, _subject: &str, text: &str) -> Post {
    let mut body = json!({
        "chat_id": url.parameter("chat_id").unwrap_or_default().replace("%40", "@"),
        // Telegram finds mentions even in plain text. An invisible word joiner prevents that.
        "text": shorten(&text.replace('@', "@\u{2060}"), 4096),
        "link_preview_options": {"is_disabled": true},
    });
    if let Some(Ok(thread)) = url.parameter("message_thread_id").map(str::parse::<u64>) {
        body["message_thread_id"] = thread.into();
    }
    json_post(&url.without_query.replace("%3A", ":").replace("%3a", ":"), body)
}

/// Gotify can run under any host name, so it is also recognised by its path and query.
fn is_gotify(url: &Webhook) -> bool {
    let has_its_query = url.query.is_empty() || url.parameter("token").is_some();
    url.authority.starts_with("gotify.")
        || (url.segments.last() == Some(&"message") && has_its_query)
}

fn check_gotify(url: &Webhook) -> Result<(), &'static str> {
    // Gotify's manual writes <apptoken> in the token's place.
    if url.parameter("token").is_none_or(|token| token.is_empty() || token.starts_with('<')) {
        return Err("Gotify needs the token of an application, which its page shows under Apps");
    }
    match url.segments[..] {
        [.., "message"] => Ok(()),
        _ => Err("Gotify takes messages at /message"),
    }
}

fn compose_gotify(url: &Webhook, subject: &str, text: &str) -> Post {
    // Without a token, this may be any page that happens to be called `message`.
    if check_gotify(url).is_err() {
        return compose_plain(url, subject, text);
    }
    let priority: u64 =
        url.parameter("priority").and_then(|number| number.parse().ok()).unwrap_or(5);
    let body = json!({"title": subject, "message": shorten(text, 16_000), "priority": priority});
    json_post(url.whole, body)
}

fn json_post(url: &str, body: Value) -> Post {
    Post { url: url.to_owned(), content_type: "application/json", body: body.to_string() }
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_word(text: &str) -> bool {
    !text.is_empty()
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
}
