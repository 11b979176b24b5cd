//! The cookies of one probe (RFC 6265). Some login pages redirect until they get theirs back, often
//! by way of another host of the same domain.

use hypernode_core::types::clock::Timestamp;
use jiff::fmt::rfc2822::DateTimeParser;
use url::Url;

/// The most bytes of cookies that one probe holds. Common servers take no longer header.
const COOKIE_BYTES_MAX: usize = 16 << 10;

#[derive(Default)]
pub(super) struct CookieJar(Vec<Cookie>);

struct Cookie {
    name: String,
    value: String,
    domain: String,
    includes_subdomains: bool,
    path: String,
    is_secure: bool,
}

impl CookieJar {
    /// Applies a `Set-Cookie` header of the answer from `url`.
    pub(super) fn set(&mut self, url: &Url, header: &str, now: Timestamp) {
        let Some(new) = Cookie::parse(url, header) else { return };
        self.0.retain(|cookie| cookie.identity() != new.identity());
        let bytes: usize = self.0.iter().chain([&new]).map(Cookie::bytes).sum();
        if bytes <= COOKIE_BYTES_MAX && !has_expired(header, now) {
            self.0.push(new);
        }
    }

    /// Adds the cookies for `url` to a request's headers, which may have only one `Cookie`.
    pub(super) fn add_to(&self, url: &Url, headers: &mut Vec<String>) {
        for Cookie { name, value, .. } in self.0.iter().filter(|cookie| cookie.is_for(url)) {
            match headers
                .iter_mut()
                .find(|header| header.to_ascii_lowercase().starts_with("cookie:"))
            {
                Some(header) => *header += &format!("; {name}={value}"),
                None => headers.push(format!("Cookie: {name}={value}")),
            }
        }
    }
}

impl Cookie {
    fn parse(url: &Url, header: &str) -> Option<Cookie> {
        let (name, value) = header.split(';').next()?.split_once('=')?;
        let domain = attribute(header, "domain").filter(|domain| !domain.is_empty());
        let directory = url.path().rsplit_once('/')?.0;
        let path = attribute(header, "path").filter(|path| path.starts_with('/'));
        let cookie = Cookie {
            name: name.trim().to_owned(),
            value: value.trim().to_owned(),
            domain: domain.or(url.host_str())?.trim_start_matches('.').to_ascii_lowercase(),
            includes_subdomains: domain.is_some(),
            path: path.unwrap_or(directory).trim_end_matches('/').to_owned(),
            is_secure: attribute(header, "secure").is_some(),
        };
        cookie.is_for_host(url).then_some(cookie)
    }

    fn identity(&self) -> [&str; 3] {
        [&self.name, &self.domain, &self.path]
    }

    fn bytes(&self) -> usize {
        self.name.len() + self.value.len() + self.domain.len() + self.path.len()
    }

    fn is_for_host(&self, url: &Url) -> bool {
        let subdomain = url.domain().and_then(|domain| domain.strip_suffix(&self.domain));
        let is_subdomain = subdomain.is_some_and(|subdomain| subdomain.ends_with('.'));
        url.host_str() == Some(&self.domain) || (self.includes_subdomains && is_subdomain)
    }

    fn is_for(&self, url: &Url) -> bool {
        let rest = url.path().strip_prefix(&self.path);
        self.is_for_host(url)
            && rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
            && (!self.is_secure || url.scheme() == "https")
    }
}

/// Whether a header deletes its cookie.
fn has_expired(header: &str, now: Timestamp) -> bool {
    if let Some(max_age) = attribute(header, "max-age")
        && let Ok(seconds) = max_age.parse::<i64>()
    {
        return seconds <= 0;
    }
    let Some(expires) = attribute(header, "expires") else { return false };
    let parser = DateTimeParser::new().relaxed_weekday(true);
    let Ok(end) = parser.parse_timestamp(expires.replace('-', " ")) else { return false };
    Timestamp::from_secs(end.as_second().try_into().unwrap_or(0)) <= now
}

fn attribute<'a>(header: &'a str, name: &str) -> Option<&'a str> {
    let mut all = header.split(';').skip(1).map(|part| part.split_once('=').unwrap_or((part, "")));
    all.find(|(key, _)| key.trim().eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sent(set: &[&str], to: &str) -> String {
        let (mut jar, mut headers) = (CookieJar::default(), Vec::new());
        let from = Url::parse("https://login.example.org/auth/start").unwrap();
        set.iter().for_each(|it| jar.set(&from, it, Timestamp::from_secs(1_000)));
        jar.add_to(&Url::parse(to).unwrap(), &mut headers);
        headers.concat()
    }

    #[test]
    fn cookie_goes_only_to_its_domain_and_path() {
        let set =
            ["a=1; Domain=.Example.org; Path=/", "b=2", "c=3; Secure", "d=4; Domain=ample.org"];
        assert_eq!(sent(&set, "https://login.example.org:8443/auth"), "Cookie: a=1; b=2; c=3");
        assert_eq!(sent(&set, "http://login.example.org/auth/x"), "Cookie: a=1; b=2");
        assert_eq!(sent(&set, "https://login.example.org/author"), "Cookie: a=1");
        assert_eq!(sent(&set, "https://www.example.org/auth"), "Cookie: a=1");
        assert_eq!(sent(&set, "https://ample.org/auth"), "");
    }

    #[test]
    fn cookie_is_replaced_or_deleted() {
        let after = |header| sent(&["a=1", header], "https://login.example.org/auth");
        assert_eq!(after("a=2"), "Cookie: a=2");
        assert_eq!(after("a=; Max-Age=0"), "");
        assert_eq!(after("a=deleted; expires=Thu, 01-Jan-1970 00:00:01 GMT"), "");
    }
}
