//! Probes a URL. Redirects are followed here and not by curl, so that each hop's addresses are
//! checked, and secret headers go only to the server for which they were set.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use hypernode_monitors::probe::{Outcome, REDIRECTS_MAX, TargetError};
use hypernode_node::host::clock::SystemClock;
use hypernode_node::outbound::guard::Allowed;
use hypernode_node::outbound::instant;
use url::Url;

use super::content::Expected;
use super::cookies::CookieJar;
use super::curl::{CurlRequest, CurlResult};
use super::{StepResult, certificate, connect, first_success, milliseconds, resolve};

/// The longest URL to which a redirect may lead. Common servers take no longer ones.
const LOCATION_BYTES_MAX: usize = 8192;
const REDIRECT_STATUSES: [u16; 5] = [301, 302, 303, 307, 308];

/// What a page must answer.
pub(super) struct WebCheck<'a> {
    pub expected: Expected<'a>,
    pub statuses: &'a [(u16, u16)],
    pub insecure: bool,
    pub scope: Allowed<'a>,
    pub deadline: Instant,
}

impl WebCheck<'_> {
    /// Fetches a page. Of the certificates on the way, the one that ends first is reported.
    pub(super) async fn run(&self, url: &str, secret_headers: &[String]) -> StepResult<Outcome> {
        let bad_redirect = Outcome::Down(TargetError::BadRedirect);
        let mut url = Url::parse(url).map_err(|_| bad_redirect)?;
        let first_url = url.clone();
        let now = SystemClock::start().now().wall;
        let mut time = Duration::ZERO;
        let mut certificates = Vec::new();
        let mut cookies = CookieJar::default();

        for _ in 0..=REDIRECTS_MAX {
            let (host, port) =
                url.host_str().zip(url.port_or_known_default()).ok_or(bad_redirect)?;
            let host = host.trim_matches(['[', ']']);
            let started = instant();
            let found = resolve(host, port, self.scope, self.deadline).await?;
            time += started.elapsed();

            let mut headers =
                if is_same_server(&first_url, &url) { secret_headers.to_vec() } else { Vec::new() };
            cookies.add_to(&url, &mut headers);
            let result = self.fetch(&url, found, &headers).await?;
            time += result.time;
            certificates.extend(result.certificates);

            let page = result.page;
            let location = if !self.accepts(page.status) {
                // `fetch` lets no other status through than that of a redirect.
                page.location
            } else if page.body.refresh.is_some() {
                // The page only sends the browser on to another one.
                page.body.refresh
            } else {
                let certificate_ends = certificate::first_end(&certificates, now);
                return Ok(Outcome::Up { time_ms: milliseconds(time), certificate_ends });
            };

            page.cookies.iter().for_each(|header| cookies.set(&url, header, now));
            let next = location.and_then(|location| url.join(&location).ok());
            url = next.filter(can_follow).ok_or(bad_redirect)?;
        }

        Err(Outcome::Down(TargetError::TooManyRedirects))
    }

    /// Makes one request, and returns a good answer or a redirect. Curl takes the first address
    /// that connects. If that one answers wrongly, the other family gets the time that is left.
    async fn fetch(
        &self,
        url: &Url,
        mut addresses: Vec<SocketAddr>,
        headers: &[String],
    ) -> StepResult<CurlResult> {
        let WebCheck { expected, insecure, deadline, .. } = *self;
        let mut first_problem = None;
        while !addresses.is_empty() && instant() < deadline {
            let request =
                CurlRequest { url, addresses: &addresses, headers, expected, insecure, deadline };
            let mut result = request.run().await?;
            // A page that only reloads itself leads nowhere.
            result.page.body.refresh.take_if(|target| url.join(target).as_ref() == Ok(url));
            let Some(problem) = self.find_problem(&result) else { return Ok(result) };
            if problem == TargetError::Unreachable && first_problem.is_none() {
                // Curl does not tell a refused connection from an unreachable address.
                first_success(&addresses, deadline, connect).await?;
            }
            first_problem.get_or_insert(problem);
            addresses.retain(|address| {
                result.remote_ip.is_some_and(|ip| ip.is_ipv6() != address.is_ipv6())
            });
        }
        Err(Outcome::Down(first_problem.unwrap_or(TargetError::Timeout)))
    }

    fn find_problem(&self, CurlResult { page, problem, .. }: &CurlResult) -> Option<TargetError> {
        match page.status {
            0 => problem.or(Some(TargetError::BadAnswer)),
            // Many devices have a first page that only sends the browser on.
            status if self.accepts(status) && page.body.refresh.is_some() => *problem,
            status if self.accepts(status) => problem.or(page.body.problem),
            status if REDIRECT_STATUSES.contains(&status) => None,
            status => Some(TargetError::Status(status)),
        }
    }

    fn accepts(&self, status: u16) -> bool {
        self.statuses.iter().any(|(low, high)| (*low..=*high).contains(&status))
    }
}

/// Whether `url` has the origin of `first`, or is the same host's way from HTTP to HTTPS.
fn is_same_server(first: &Url, url: &Url) -> bool {
    let is_upgrade = (first.scheme(), url.scheme()) == ("http", "https");
    url.origin() == first.origin() || (is_upgrade && url.host() == first.host())
}

/// Whether a redirect may lead to a URL. With a password in it, a target could make us try logins.
fn can_follow(url: &Url) -> bool {
    matches!(url.scheme(), "http" | "https")
        && !url.authority().contains('@')
        && url.port() != Some(0)
        && url.as_str().len() <= LOCATION_BYTES_MAX
}
