//! Makes one HTTP request of a probe with curl.
//!
//! The answer comes on standard output, where it is searched and not kept. Curl's own report comes
//! on standard error, so a body cannot imitate it. Before version 7.88 it has no certificates.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::process::Child;
use std::time::{Duration, Instant};

use hypernode_core::types::clock::Timestamp;
use hypernode_monitors::probe::{Obstacle, Outcome, Problem};
use smol::io::{AsyncBufRead, AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader};
use smol::{Async, future};
use url::Url;

use super::{StepResult, own_fault};
use crate::base::input::api::non_empty_env_var;
use crate::base::text::date;
use crate::shell::outbound::curl::{Curl, format_ip};
use crate::shell::outbound::until;

/// So much of a body is read and searched for the keyword.
const BODY_BYTES_MAX: usize = 1 << 20;
/// The most bytes of an answer's headers. Proxies allow far fewer.
const HEAD_BYTES_MAX: u64 = 64 << 10;
/// So much of curl's report is kept. It is enough for a certificate with a thousand names.
const REPORT_BYTES_MAX: u64 = 64 << 10;
/// The most cookies that are taken from one answer.
const COOKIES_MAX: usize = 32;
/// Curl keeps the deadline itself. If it still runs so much later, it is killed.
const KILL_DELAY: Duration = Duration::from_secs(2);
/// Where Debian and its relatives keep the certificates of trusted authorities.
const CA_DIRECTORY: &str = "/etc/ssl/certs";
/// What curl reports after a request.
const REPORT_FORMAT: &str =
    "%{stderr}\ntotal:%{time_total}\nfirst:%{time_starttransfer}\nip:%{remote_ip}\n%{certs}";
/// How OpenSSL says that a server has closed the connection without TLS's closing message.
const MISSING_CLOSE_NOTIFY: [&str; 2] = ["unexpected eof", "SSL_ERROR_SYSCALL, errno 0"];

/// A GET request.
pub(super) struct CurlRequest<'a> {
    pub url: &'a Url,
    /// The only addresses that curl may contact. They all have the same port.
    pub addresses: &'a [SocketAddr],
    pub headers: &'a [String],
    pub keyword: &'a str,
    pub insecure: bool,
    pub deadline: Instant,
}

/// How a request has ended.
pub(super) struct CurlResult {
    pub page: PageFindings,
    /// Why the transfer has failed.
    pub problem: Option<Problem>,
    /// The time of the transfer, without the time that curl needs to start.
    pub time: Duration,
    pub remote_ip: Option<IpAddr>,
    pub certificate_ends: Option<Timestamp>,
}

/// What was found in an answer.
#[derive(Default)]
pub(super) struct PageFindings {
    /// The HTTP status, or 0 if the headers did not arrive completely.
    pub status: u16,
    pub location: Option<String>,
    /// The name and value of each cookie that the answer sets.
    pub cookies: Vec<(String, String)>,
    pub has_keyword: bool,
    has_content_length: bool,
    /// Whether the body comes in chunks or frames, which mark its end.
    is_framed: bool,
    body_bytes: usize,
}

impl CurlRequest<'_> {
    /// Runs curl until it exits.
    pub(super) async fn run(&self) -> StepResult<CurlResult> {
        let mut child = self.spawn().map_err(|error| match error.kind() {
            ErrorKind::NotFound => Outcome::Unable(Obstacle::NoCurl),
            _ => own_fault(error),
        })?;
        let output = until(self.deadline + KILL_DELAY, read_output(&mut child, self.keyword)).await;
        if !matches!(output, Some(Ok(_))) {
            // Ignore errors: curl may have exited already.
            let _ = child.kill();
        }
        let status = child.wait().map_err(own_fault)?;
        let (page, report) = output.ok_or(Outcome::Down(Problem::Timeout))?.map_err(own_fault)?;
        let problem = match page.body_bytes {
            // We have closed the pipe, which curl takes for an error.
            BODY_BYTES_MAX => None,
            _ if page.has_ended_by_closing(&report) => None,
            _ => exit_problem(status.code(), &report)?,
        };
        // A camera or a feed of events never ends its answer, and works all the same.
        let is_stream = problem == Some(Problem::Timeout)
            && page.has_keyword
            && page.body_bytes > 0
            && !page.has_content_length;
        let seconds = field(&report, if is_stream { "first" } else { "total" });
        let time = seconds.and_then(|it| Duration::try_from_secs_f64(it.parse().ok()?).ok());
        Ok(CurlResult {
            page,
            problem: problem.filter(|_| !is_stream),
            time: time.unwrap_or_default(),
            remote_ip: field(&report, "ip").and_then(|it| it.parse().ok()),
            certificate_ends: field(&report, "expire date").and_then(parse_certificate_date),
        })
    }

    fn spawn(&self) -> io::Result<Child> {
        let mut curl = Curl::new(self.url.as_str());
        curl.flag("include").flag("no-buffer").set("noproxy", "*");
        curl.set("write-out", REPORT_FORMAT).set_deadline(self.deadline);
        if self.insecure {
            curl.flag("insecure");
        }
        let port = self.addresses.first().map_or(0, SocketAddr::port);
        let ips: Vec<String> = self.addresses.iter().map(|it| format_ip(it.ip())).collect();
        // Every host is mapped to our addresses, in case curl reads the URL differently than we do.
        curl.set("connect-to", &format!("::pinned.invalid:{port}"));
        curl.set("resolve", &format!("pinned.invalid:{port}:{}", ips.join(",")));
        curl.set("user-agent", concat!("hypernode/", env!("CARGO_PKG_VERSION"), " (monitor)"));
        if let Some(file) = (self.url.scheme() == "https").then(single_ca_file).flatten() {
            curl.set("capath", CA_DIRECTORY).set("cacert", &file);
        }
        for header in self.headers {
            // A line end in a target's cookie would start another header.
            curl.set("header", &header.replace(|it: char| it.is_ascii_control(), " "));
        }
        curl.spawn()
    }
}

impl PageFindings {
    /// Whether the server has ended an answer of no given length by just closing the connection.
    /// Browsers accept that, but with OpenSSL 3.2 or later curl calls it an error.
    fn has_ended_by_closing(&self, report: &str) -> bool {
        let error = field(report, "curl").unwrap_or_default();
        let is_open_ended = self.status != 0 && !self.has_content_length && !self.is_framed;
        is_open_ended && MISSING_CLOSE_NOTIFY.iter().any(|words| error.contains(words))
    }

    /// Reads an answer as `curl --include` prints it.
    async fn read(answer: impl AsyncRead + Unpin, keyword: &[u8]) -> io::Result<PageFindings> {
        let mut answer = BufReader::new(answer).take(HEAD_BYTES_MAX);
        let mut page = PageFindings::read_head(&mut answer).await?;
        while (100..200).contains(&page.status) {
            page = PageFindings::read_head(&mut answer).await?;
        }
        answer.set_limit(if page.status == 0 { 0 } else { BODY_BYTES_MAX as u64 });
        page.has_keyword = keyword.is_empty();
        let mut window = Vec::new();
        loop {
            let piece = answer.fill_buf().await?;
            let length = piece.len();
            if length == 0 {
                return Ok(page);
            }
            if !page.has_keyword {
                // The end of the last piece stays, since the keyword may have begun there.
                window.drain(..window.len().saturating_sub(keyword.len()));
                window.extend_from_slice(piece);
                page.has_keyword = window.windows(keyword.len()).any(|it| it == keyword);
            }
            page.body_bytes += length;
            answer.consume(length);
            future::yield_now().await;
        }
    }

    async fn read_head(answer: &mut (impl AsyncBufRead + Unpin)) -> io::Result<PageFindings> {
        let (mut page, mut status, mut bytes) = (PageFindings::default(), None, Vec::new());
        while answer.read_until(b'\n', &mut bytes).await? > 0 {
            let line = String::from_utf8_lossy(&bytes);
            let status = *status.get_or_insert_with(|| {
                line.split_whitespace().nth(1).and_then(|it| it.parse().ok()).unwrap_or(0)
            });
            if line.starts_with(['\r', '\n']) {
                return Ok(PageFindings { status, ..page });
            }
            page.location = page.location.or(field(&line, "location").map(str::to_owned));
            page.has_content_length |= field(&line, "content-length").is_some();
            page.is_framed |=
                line.starts_with("HTTP/2") || field(&line, "transfer-encoding").is_some();
            let cookie =
                field(&line, "set-cookie").and_then(|it| it.split(';').next()?.split_once('='));
            if let Some((name, value)) = cookie.filter(|_| page.cookies.len() < COOKIES_MAX) {
                page.cookies.push((name.to_owned(), value.to_owned()));
            }
            bytes.clear();
        }
        Ok(page)
    }
}

/// Reads the answer and curl's report, which ends when curl exits.
async fn read_output(child: &mut Child, keyword: &str) -> io::Result<(PageFindings, String)> {
    let stdout = Async::new(child.stdout.take().expect("standard output is a pipe"))?;
    let mut stderr = Async::new(child.stderr.take().expect("standard error is a pipe"))?;
    let report = async {
        let mut bytes = Vec::new();
        (&mut stderr).take(REPORT_BYTES_MAX).read_to_end(&mut bytes).await?;
        smol::io::copy(stderr, smol::io::sink()).await?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    };
    future::try_zip(PageFindings::read(stdout, keyword.as_bytes()), report).await
}

/// What curl's exit code says about the target. The codes are listed in curl(1).
fn exit_problem(code: Option<i32>, report: &str) -> StepResult<Option<Problem>> {
    let says = |words| field(report, "curl").is_some_and(|message| message.contains(words));
    Ok(Some(match code {
        Some(0) => return Ok(None),
        // Curl was killed, lacks an option or a library, or has no certificates of authorities.
        None | Some(2 | 4 | 6 | 26 | 48 | 49 | 77 | 126..) => return Err(own_fault(code)),
        Some(3) => Problem::BadRedirect,
        Some(7) => Problem::Unreachable,
        Some(28) => Problem::Timeout,
        Some(51 | 60) if says("subject name") => Problem::CertificateName,
        Some(51 | 60) if says("has expired") => Problem::CertificateExpired,
        Some(51 | 60) => Problem::CertificateUntrusted,
        Some(35) => Problem::Tls,
        Some(56) if says("alert") => Problem::Tls,
        Some(56) if says("chunk") || says("header") => Problem::BadAnswer,
        Some(18 | 52 | 55 | 56 | 92) => Problem::Reset,
        Some(_) => Problem::BadAnswer,
    }))
}

/// Any one file of [`CA_DIRECTORY`], unless the user has chosen other authorities.
///
/// Parsing the bundle of all authorities takes most of curl's time, whereas from a directory it
/// reads only the one that it needs. But it leaves out its bundle only if it is given another.
fn single_ca_file() -> Option<String> {
    let chosen =
        ["CURL_CA_BUNDLE", "SSL_CERT_FILE", "SSL_CERT_DIR"].into_iter().find_map(non_empty_env_var);
    if chosen.is_some() || !Path::new(CA_DIRECTORY).join("ca-certificates.crt").exists() {
        return None;
    }
    let mut paths = fs::read_dir(CA_DIRECTORY).ok()?.flatten().map(|entry| entry.path());
    let is_hashed = |path: &Path| path.extension().is_some_and(|it| it == "0");
    paths.find(|it| is_hashed(it) && File::open(it).is_ok())?.into_os_string().into_string().ok()
}

/// The value in the first line of the form `name: value`.
fn field<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let mut fields = text.lines().filter_map(|line| line.split_once(':'));
    fields.find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
}

/// Parses a date as curl prints it with OpenSSL, or with its other TLS libraries.
fn parse_certificate_date(text: &str) -> Option<Timestamp> {
    let numeric = match text.split_whitespace().collect::<Vec<_>>()[..] {
        [month, day, time, year, "GMT"] => {
            let month = "JanFebMarAprMayJunJulAugSepOctNovDec".find(month)? / 3 + 1;
            format!("{year}-{month:02}-{day:0>2} {time}")
        }
        [day, time, "GMT"] => format!("{day} {time}"),
        _ => return None,
    };
    let (seconds, _) = numeric.is_ascii().then(|| date::parse_unix_range(&numeric))??;
    Some(Timestamp::from_secs(seconds))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificate_dates_of_both_forms_are_parsed() {
        for text in ["Feb  1 00:00:05 1970 GMT", "1970-02-01 00:00:05 GMT"] {
            assert_eq!(parse_certificate_date(text), Some(Timestamp::from_secs(31 * 86_400 + 5)));
        }
    }

    #[test]
    fn keyword_is_found_across_pieces_and_not_in_headers() {
        let finds = |keyword: &[u8]| {
            let start: &[u8] = b"HTTP/2 103\r\n\r\nHTTP/2 200\r\nserver: nginx\r\n\r\nNext";
            let answer = start.chain(&b"cloud"[..]);
            future::block_on(PageFindings::read(answer, keyword)).unwrap().has_keyword
        };
        assert!(finds(b"Nextcloud") && !finds(b"nginx"));
    }
}
