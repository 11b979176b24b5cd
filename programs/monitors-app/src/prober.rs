//! Makes one probe of a monitor's target. Every address that it contacts on somebody's behalf has
//! passed `crates/node/src/outbound/guard.rs`.
//!
//! The process that probes has no key, but only the package's service runs it as another user than
//! the node.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use hypernode_monitors::definition::Check;
use hypernode_monitors::probe::{Outcome, Probe, ProbeError, Scope, TargetError};
use hypernode_node::outbound::guard::{self, Allowed, HostError};
use hypernode_node::outbound::{instant, race};
use rustix::io::Errno;
use smol::Async;

mod certificate;
mod content;
mod cookies;
mod curl;
mod dns;
mod icmp;
mod mdns;
pub(super) mod queue;
mod web;

/// The result of a step of a probe. An error is the outcome with which the probe ends.
type StepResult<T> = Result<T, Outcome>;

/// Probes a target. Its time starts now, however long the probe has waited for its turn.
pub(super) async fn run(probe: &Probe) -> Outcome {
    try_probe(probe).await.unwrap_or_else(|outcome| outcome)
}

async fn try_probe(probe: &Probe) -> StepResult<Outcome> {
    let deadline = instant() + Duration::from_millis(probe.timeout_ms);
    let scope = match &probe.scope {
        Scope::Any => Allowed::All,
        Scope::Public => Allowed::Public,
        Scope::Foreign { own_ips } => Allowed::OutsideHome(own_ips),
    };
    let time = match &probe.check {
        Check::Http { url, keyword, absent, json, statuses, insecure, .. } => {
            let expected = content::Expected {
                keyword: keyword.as_deref(),
                absent: absent.as_deref(),
                json: json.as_ref(),
            };
            let check = web::WebCheck { expected, statuses, insecure: *insecure, scope, deadline };
            return check.run(url, &probe.headers).await;
        }
        Check::Tcp { host, port } => {
            let found = resolve(host, *port, scope, deadline).await?;
            first_success(&found, deadline, connect).await?
        }
        Check::Ping { host } => {
            let found = resolve(host, 0, scope, deadline).await?;
            first_success(&found, deadline, |address| icmp::ping(address, deadline)).await?
        }
        Check::Dns { name, record, server, expect } => {
            let record = *record;
            let expect = expect.as_deref();
            dns::DnsCheck { name, record, expect, scope, deadline }.run(server.as_ref()).await?
        }
        Check::Job { .. } => return Err(Outcome::Unable(ProbeError::System)),
    };
    Ok(Outcome::Up { time_ms: milliseconds(time), certificate_ends: None })
}

/// The addresses of `host` that may and can be contacted; at least one.
async fn resolve(
    host: &str,
    port: u16,
    scope: Allowed<'_>,
    deadline: Instant,
) -> StepResult<Vec<SocketAddr>> {
    let found = guard::resolve(host, port, scope, deadline).await;
    if scope == Allowed::All && mdns::is_local_name(host) {
        if found.is_ok() {
            mdns::mark_resolved(host);
        } else if !mdns::can_resolve(host) {
            return Err(Outcome::Unable(ProbeError::System));
        }
    }
    let mut found = found.map_err(host_outcome)?;
    let lack = if found[0].is_ipv6() { ProbeError::NoIpv6 } else { ProbeError::NoIpv4 };
    found.retain(|address| guard::has_route(*address));
    if found.is_empty() { Err(Outcome::Unable(lack)) } else { Ok(found) }
}

fn host_outcome(error: HostError) -> Outcome {
    match error {
        HostError::UnknownName => Outcome::Down(TargetError::UnknownName),
        HostError::Private => Outcome::Down(TargetError::PrivateAddress),
        HostError::InOwnHome => Outcome::Unable(ProbeError::InOwnHome),
        HostError::UnknownHome => Outcome::Unable(ProbeError::System),
    }
}

/// Opens a TCP connection, and returns how long that took.
async fn connect(address: SocketAddr) -> StepResult<Duration> {
    let started = instant();
    Async::<TcpStream>::connect(address).await.map_err(socket_outcome)?;
    Ok(started.elapsed())
}

/// The first success at one of the addresses, or else the first failure.
async fn first_success<T, F: Future<Output = StepResult<T>>>(
    addresses: &[SocketAddr],
    deadline: Instant,
    attempt: impl Fn(SocketAddr) -> F,
) -> StepResult<T> {
    let found = race::first_success(addresses, deadline, attempt).await;
    found.map_err(|failure| failure.unwrap_or(Outcome::Down(TargetError::Timeout)))
}

/// The time after which an unanswered datagram is sent again. It allows at least four tries.
fn resend_interval(deadline: Instant) -> Duration {
    (deadline.duration_since(instant()) / 4)
        .clamp(Duration::from_millis(100), Duration::from_secs(1))
}

/// What the error of a socket says about the target.
fn socket_outcome(error: io::Error) -> Outcome {
    if error.kind() == ErrorKind::UnexpectedEof {
        return Outcome::Down(TargetError::Reset);
    }
    match Errno::from_io_error(&error) {
        Some(Errno::CONNREFUSED) => Outcome::Down(TargetError::Refused),
        Some(Errno::CONNRESET | Errno::CONNABORTED | Errno::PIPE) => {
            Outcome::Down(TargetError::Reset)
        }
        Some(Errno::TIMEDOUT) => Outcome::Down(TargetError::Timeout),
        Some(Errno::MFILE | Errno::NFILE | Errno::NOMEM | Errno::NOBUFS) => own_fault(error),
        _ => Outcome::Down(TargetError::Unreachable),
    }
}

/// The outcome for an error of this machine, which says nothing about the target.
fn own_fault<E>(_error: E) -> Outcome {
    Outcome::Unable(ProbeError::System)
}

/// Rounds up, so that no answer seems to have taken no time.
fn milliseconds(time: Duration) -> u32 {
    u32::try_from(time.as_micros().div_ceil(1000)).unwrap_or(u32::MAX)
}
