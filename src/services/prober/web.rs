//! Probes a URL. Redirects are followed here and not by curl, so that each hop's addresses are
//! checked, and secret headers go only to the origin for which they were set.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use hypernode_monitors::probe::{Outcome, Problem};
use url::Url;

use super::curl::{CurlRequest, CurlResult};
use super::{StepResult, connect, first_success, milliseconds, resolve};
use crate::shell::outbound::guard::Allowed;
use crate::shell::outbound::instant;

/// The most redirects that are followed.
const REDIRECTS_MAX: usize = 10;
/// The longest URL to which a redirect may lead. Common servers take no longer ones.
const LOCATION_BYTES_MAX: usize = 8192;
/// The most bytes of cookies that one probe collects, for the same reason.
const COOKIE_BYTES_MAX: usize = 8192;
const REDIRECT_STATUSES: [u16; 5] = [301, 302, 303, 307, 308];

/// What a page must answer.
pub(super) struct WebCheck<'a> {
    /// A text that the body must contain. It may be empty.
    pub keyword: &'a str,
    pub statuses: &'a [(u16, u16)],
    pub insecure: bool,
    pub scope: Allowed<'a>,
    pub deadline: Instant,
}

impl WebCheck<'_> {
    /// Fetches a page. Of the certificates on the way, the one that ends first is reported.
    pub(super) async fn run(&self, url: &str, secret_headers: &[String]) -> StepResult<Outcome> {
        let bad_redirect = Outcome::Down(Problem::BadRedirect);
        let mut url = Url::parse(url).map_err(|_| bad_redirect)?;
        let own_origin = url.origin();
        let (mut time, mut certificate_ends) = (Duration::ZERO, None);
        // Some login pages redirect until they get their cookie back.
        let mut cookies_by_origin = BTreeMap::<String, BTreeMap<String, String>>::new();
        let mut cookie_bytes = 0;
        for _ in 0..=REDIRECTS_MAX {
            let (host, port) =
                url.host_str().zip(url.port_or_known_default()).ok_or(bad_redirect)?;
            let (host, started) = (host.trim_matches(['[', ']']), instant());
            let found = resolve(host, port, self.scope, self.deadline).await?;
            time += started.elapsed();
            let mut headers =
                if url.origin() == own_origin { secret_headers.to_vec() } else { Vec::new() };
            let cookies = cookies_by_origin.entry(url.origin().ascii_serialization()).or_default();
            if !cookies.is_empty() {
                let pairs: Vec<_> =
                    cookies.iter().map(|(name, it)| format!("{name}={it}")).collect();
                headers.push(format!("Cookie: {}", pairs.join("; ")));
            }
            let result = self.fetch(&url, found, &headers).await?;
            time += result.time;
            certificate_ends = certificate_ends.into_iter().chain(result.certificate_ends).min();
            if self.accepts(result.page.status) {
                return Ok(Outcome::Up { time_ms: milliseconds(time), certificate_ends });
            }
            cookies.extend(result.page.cookies.into_iter().take_while(|(name, value)| {
                cookie_bytes += name.len() + value.len() + "=; ".len();
                cookie_bytes <= COOKIE_BYTES_MAX
            }));
            let next = result.page.location.and_then(|location| url.join(&location).ok());
            url = next.filter(can_follow).ok_or(bad_redirect)?;
        }
        Err(Outcome::Down(Problem::TooManyRedirects))
    }

    /// Makes one request, and returns a good answer or a redirect. Curl takes the first address
    /// that connects. If that one answers wrongly, the other family gets the time that is left.
    async fn fetch(
        &self,
        url: &Url,
        mut addresses: Vec<SocketAddr>,
        headers: &[String],
    ) -> StepResult<CurlResult> {
        let WebCheck { keyword, insecure, deadline, .. } = *self;
        let mut first_problem = None;
        while !addresses.is_empty() && instant() < deadline {
            let request =
                CurlRequest { url, addresses: &addresses, headers, keyword, insecure, deadline };
            let result = request.run().await?;
            let Some(problem) = self.find_problem(&result) else { return Ok(result) };
            if problem == Problem::Unreachable && first_problem.is_none() {
                // Curl does not tell a refused connection from an unreachable address.
                first_success(&addresses, deadline, connect).await?;
            }
            first_problem.get_or_insert(problem);
            addresses.retain(|it| result.remote_ip.is_some_and(|ip| ip.is_ipv6() != it.is_ipv6()));
        }
        Err(Outcome::Down(first_problem.unwrap_or(Problem::Timeout)))
    }

    fn find_problem(&self, CurlResult { page, problem, .. }: &CurlResult) -> Option<Problem> {
        match page.status {
            0 => problem.or(Some(Problem::BadAnswer)),
            status if self.accepts(status) => {
                problem.or((!page.has_keyword).then_some(Problem::KeywordMissing))
            }
            status if REDIRECT_STATUSES.contains(&status) => None,
            status => Some(Problem::Status(status)),
        }
    }

    fn accepts(&self, status: u16) -> bool {
        self.statuses.iter().any(|(low, high)| (*low..=*high).contains(&status))
    }
}

/// Whether a redirect may lead to a URL. With a password in it, a target could make us try logins.
fn can_follow(url: &Url) -> bool {
    matches!(url.scheme(), "http" | "https")
        && !url.authority().contains('@')
        && url.port() != Some(0)
        && url.as_str().len() <= LOCATION_BYTES_MAX
}
