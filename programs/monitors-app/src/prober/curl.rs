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

use hypernode_cli_support::input::api::non_empty_env_var;
use hypernode_monitors::probe::{Outcome, ProbeError, TargetError};
use hypernode_node::outbound::curl::{Curl, format_ip};
use hypernode_node::outbound::until;
use percent_encoding::{AsciiSet, percent_encode};
use smol::io::{AsyncBufRead, AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader};
use smol::{Async, future};
use url::Url;

use super::certificate::Certificate;
use super::content::{BodyFindings, BodyReader, Expected, parse_refresh};
use super::{StepResult, own_fault};

/// The most bytes of an answer's headers. Proxies allow far fewer.
const HEAD_BYTES_MAX: u64 = 64 << 10;
/// So much of curl's report is kept. It is enough for a certificate with a thousand names.
const REPORT_BYTES_MAX: u64 = 64 << 10;
/// The beginnings of the content types of cameras, radios and feeds, whose answers never end.
const STREAM_TYPES: [&str; 7] = [
    "multipart/",
    "video/",
    "audio/",
    "application/ogg",
    "application/octet-stream",
    "application/x-ndjson",
    EVENT_STREAM,
];
const EVENT_STREAM: &str = "text/event-stream";
/// The compressions that browsers know.
const COMPRESSIONS: [&str; 4] = ["gzip", "deflate", "br", "zstd"];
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
    pub expected: Expected<'a>,
    pub insecure: bool,
    pub deadline: Instant,
}

/// How a request has ended.
pub(super) struct CurlResult {
    pub page: PageFindings,
    /// Why the transfer has failed.
    pub problem: Option<TargetError>,
    /// The time of the transfer, without the time that curl needs to start.
    pub time: Duration,
    pub remote_ip: Option<IpAddr>,
    pub certificates: Vec<Certificate>,
}

/// What was found in an answer.
#[derive(Default)]
pub(super) struct PageFindings {
    /// The HTTP status, or 0 if the headers did not arrive completely.
    pub status: u16,
    pub location: Option<String>,
    /// The values of the `Set-Cookie` headers.
    pub cookies: Vec<String>,
    pub body: BodyFindings,
    /// The `Content-Type`, in lower case.
    content_type: String,
    has_unknown_compression: bool,
    has_content_length: bool,
    /// Whether the body comes in chunks or frames, which mark its end.
    is_framed: bool,
}

impl CurlRequest<'_> {
    pub(super) async fn run(&self) -> StepResult<CurlResult> {
        let result = self.run_curl(true).await?;
        // Browsers ignore a header such as `Content-Encoding: UTF-8`, at which curl gives up.
        if result.page.has_unknown_compression && result.problem == Some(TargetError::BadAnswer) {
            return self.run_curl(false).await;
        }
        Ok(result)
    }

    async fn run_curl(&self, decompress: bool) -> StepResult<CurlResult> {
        let mut child = self.spawn(decompress).map_err(|error| match error.kind() {
            ErrorKind::NotFound => Outcome::Unable(ProbeError::NoCurl),
            _ => own_fault(error),
        })?;
        let output =
            until(self.deadline + KILL_DELAY, read_output(&mut child, self.expected)).await;
        if !matches!(output, Some(Ok(_))) {
            // Ignore errors: curl may have exited already.
            let _ = child.kill();
        }
        let status = child.wait().map_err(own_fault)?;
        let (page, report) =
            output.ok_or(Outcome::Down(TargetError::Timeout))?.map_err(own_fault)?;
        // At a limit we close the pipe, which curl takes for an error.
        let is_done = page.body.is_cut || page.has_ended_by_closing(&report);
        let problem = if is_done { None } else { exit_problem(status.code(), &report)? };
        let is_unfinished = problem == Some(TargetError::Timeout) && page.status != 0;
        let is_stream = is_unfinished && page.is_stream();
        let problem = if is_stream {
            None
        } else if is_unfinished {
            Some(TargetError::Stalled)
        } else {
            problem
        };
        let seconds = field(&report, if is_stream { "first" } else { "total" });
        let time =
            seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds.parse().ok()?).ok());
        Ok(CurlResult {
            page,
            problem,
            time: time.unwrap_or_default(),
            remote_ip: field(&report, "ip").and_then(|ip| ip.parse().ok()),
            certificates: Certificate::parse_chain(&report),
        })
    }

    fn spawn(&self, decompress: bool) -> io::Result<Child> {
        let mut curl = Curl::new(self.url.as_str());
        curl.flag("include").flag("no-buffer").set("noproxy", "*");
        curl.set("write-out", REPORT_FORMAT).set_deadline(self.deadline);
        if decompress {
            curl.flag("compressed");
        }
        if self.insecure {
            curl.flag("insecure");
        }
        let port = self.addresses.first().map_or(0, SocketAddr::port);
        let ips: Vec<String> =
            self.addresses.iter().map(|address| format_ip(address.ip())).collect();
        // Every host is mapped to our addresses, in case curl reads the URL differently than we do.
        curl.set("connect-to", &format!("::pinned.invalid:{port}"));
        curl.set("resolve", &format!("pinned.invalid:{port}:{}", ips.join(",")));
        curl.set("user-agent", concat!("hypernode/", env!("CARGO_PKG_VERSION"), " (monitor)"));
        if self.url.scheme() == "https"
            && let Some(file) = single_ca_file()
        {
            curl.set("capath", CA_DIRECTORY).set("cacert", &file);
        }
        for header in self.headers {
            // A line end in a target's cookie would start another header.
            curl.set(
                "header",
                &header.replace(|character: char| character.is_ascii_control(), " "),
            );
        }
        curl.spawn()
    }
}

impl PageFindings {
    /// Whether the answer works although it never ends. A feed may have no event for a long time.
    fn is_stream(&self) -> bool {
        STREAM_TYPES.iter().any(|start| self.content_type.starts_with(start))
            && !self.has_content_length
            && (self.body.bytes > 0 || self.content_type.starts_with(EVENT_STREAM))
    }

    /// Whether the server has ended an answer of no given length by just closing the connection.
    /// Browsers accept that, but with OpenSSL 3.2 or later curl calls it an error.
    fn has_ended_by_closing(&self, report: &str) -> bool {
        let error = field(report, "curl").unwrap_or_default();
        let is_open_ended = self.status != 0 && !self.has_content_length && !self.is_framed;
        is_open_ended && MISSING_CLOSE_NOTIFY.iter().any(|words| error.contains(words))
    }

    /// Reads an answer as `curl --include` prints it.
    async fn read(
        answer: impl AsyncRead + Unpin,
        expected: Expected<'_>,
    ) -> io::Result<PageFindings> {
        let mut answer = BufReader::new(answer).take(HEAD_BYTES_MAX);
        let mut page = PageFindings::read_head(&mut answer).await?;
        while (100..200).contains(&page.status) {
            page = PageFindings::read_head(&mut answer).await?;
        }
        answer.set_limit(if page.status == 0 { 0 } else { u64::MAX });
        let mut body = BodyReader::new(expected, &page.content_type);
        loop {
            let piece = answer.fill_buf().await?;
            let length = piece.len();
            if length == 0 || !body.push(piece) {
                return Ok(PageFindings { body: body.finish(page.body.refresh.take()), ..page });
            }
            answer.consume(length);
            future::yield_now().await;
        }
    }

    async fn read_head(answer: &mut (impl AsyncBufRead + Unpin)) -> io::Result<PageFindings> {
        let mut page = PageFindings::default();
        let mut status = None;
        let mut bytes = Vec::new();
        while answer.read_until(b'\n', &mut bytes).await? > 0 {
            let line = String::from_utf8_lossy(&bytes);
            let status = *status.get_or_insert_with(|| {
                line.split_whitespace().nth(1).and_then(|word| word.parse().ok()).unwrap_or(0)
            });
            if line.starts_with(['\r', '\n']) {
                return Ok(PageFindings { status, ..page });
            }
            if page.location.is_none() && field(&line, "location").is_some() {
                // The server must get the same bytes back, whatever their encoding.
                let line = percent_encode(&bytes, &AsciiSet::EMPTY).to_string();
                page.location = field(&line, "location").map(str::to_owned);
            }
            if let Some(value) = field(&line, "refresh") {
                page.body.refresh = parse_refresh(value);
            }
            if let Some(value) = field(&line, "content-type") {
                page.content_type = value.to_ascii_lowercase();
            }
            page.has_unknown_compression |= field(&line, "content-encoding").is_some_and(|value| {
                !COMPRESSIONS.iter().any(|compression| value.contains(compression))
            });
            page.has_content_length |= field(&line, "content-length").is_some();
            page.is_framed |=
                line.starts_with("HTTP/2") || field(&line, "transfer-encoding").is_some();
            page.cookies.extend(field(&line, "set-cookie").map(str::to_owned));
            bytes.clear();
        }
        Ok(page)
    }
}

/// Reads the answer and curl's report, which ends when curl exits.
async fn read_output(
    child: &mut Child,
    expected: Expected<'_>,
) -> io::Result<(PageFindings, String)> {
    let stdout = Async::new(child.stdout.take().expect("standard output is a pipe"))?;
    let mut stderr = Async::new(child.stderr.take().expect("standard error is a pipe"))?;
    let report = async {
        let mut bytes = Vec::new();
        (&mut stderr).take(REPORT_BYTES_MAX).read_to_end(&mut bytes).await?;
        smol::io::copy(stderr, smol::io::sink()).await?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    };
    future::try_zip(PageFindings::read(stdout, expected), report).await
}

/// What curl's exit code says about the target. The codes are listed in curl(1).
fn exit_problem(code: Option<i32>, report: &str) -> StepResult<Option<TargetError>> {
    let message = field(report, "curl").unwrap_or_default();
    Ok(Some(match code {
        Some(0) => return Ok(None),
        // Curl was killed, lacks an option or a library, or has no certificates of authorities.
        None | Some(2 | 4 | 6 | 26 | 48 | 49 | 77 | 126..) => return Err(own_fault(code)),
        Some(3) => TargetError::BadRedirect,
        Some(7) => TargetError::Unreachable,
        Some(28) => TargetError::Timeout,
        Some(51 | 60) if message.contains("subject name") => TargetError::CertificateName,
        Some(51 | 60) if message.contains("has expired") => TargetError::CertificateExpired,
        Some(51 | 60) => TargetError::CertificateUntrusted,
        Some(35) => TargetError::Tls,
        Some(56) if message.contains("alert") => TargetError::Tls,
        Some(56) if message.contains("chunk") || message.contains("header") => {
            TargetError::BadAnswer
        }
        Some(18 | 52 | 55 | 56 | 92) => TargetError::Reset,
        Some(_) => TargetError::BadAnswer,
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
    let file = paths.find(|path| {
        let is_hashed = path.extension().is_some_and(|extension| extension == "0");
        is_hashed && File::open(path).is_ok()
    })?;
    file.into_os_string().into_string().ok()
}

/// The value in the first line of the form `name: value`.
fn field<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let mut fields = text.lines().filter_map(|line| line.split_once(':'));
    fields.find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keyword_is_found_across_pieces_and_not_in_headers() {
        let finds = |keyword| {
            let expected = Expected { keyword: Some(keyword), ..Expected::default() };
            let start: &[u8] = b"HTTP/2 103\r\n\r\nHTTP/2 200\r\nserver: nginx\r\n\r\nNext";
            let answer = start.chain(&b"cloud"[..]);
            future::block_on(PageFindings::read(answer, expected)).unwrap().body.problem.is_none()
        };
        assert!(finds("Nextcloud") && !finds("nginx"));
    }
}
