//! Tests the line by opening TCP connections, and closing them at once.
//!
//! Nothing is sent or read, so the process with the member's key parses nothing from these servers,
//! and no server counts a request against the owner's limit.

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use async_net::TcpStream;
use hypernode_core::homes::line::TestResult;
use smol::future::{self, FutureExt};

use crate::outbound::guard::{self, Allowed, HostError};
use crate::outbound::{instant, until};

/// Long enough for a resolver to ask its second name server, which it does after five seconds.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(6);
/// Long enough for three tries of the kernel.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);
/// The most targets of monitors in one test. Each test takes the next ones.
const TARGETS_PER_TEST_MAX: usize = 2;

/// A name or an IP address, and a port.
pub(super) type Host = (String, u16);

#[derive(Default)]
pub(super) struct Caller {
    /// The public addresses of this home.
    pub home_ips: Vec<IpAddr>,
    /// The contact's server, once it has answered. Its name is then known to exist.
    proven_contact: Option<Host>,
    next_target: usize,
}

#[derive(PartialEq, Eq)]
enum Reply {
    Answered,
    /// The lowest address of a server that did not answer.
    Silent(IpAddr),
    /// The last two labels of a name that was not resolved. Names of one domain fail together.
    Unresolved(String),
    /// The server is at home, and says nothing about the line.
    Private,
}

impl Caller {
    /// Calls the contact's server, and then targets, until one answers.
    pub(super) async fn test(&mut self, contact: Option<Host>, targets: Vec<Host>) -> TestResult {
        let mut others = 0;
        let mut contact_ip = None;
        if let Some(host) = &contact {
            match call(host, &self.home_ips).await {
                Reply::Answered => {
                    self.proven_contact = contact;
                    return TestResult::Answered;
                }
                Reply::Silent(ip) => {
                    others = 1;
                    contact_ip = Some(ip);
                }
                Reply::Unresolved(_) => others = 1 + usize::from(self.proven_contact == contact),
                Reply::Private => {}
            }
        }

        let mut silent = Vec::new();
        for _ in 0..targets.len().min(TARGETS_PER_TEST_MAX) {
            self.next_target = (self.next_target + 1) % targets.len();
            match call(&targets[self.next_target], &self.home_ips).await {
                Reply::Answered => return TestResult::Answered,
                Reply::Private => {}
                reply if silent.contains(&reply) => {}
                reply => silent.push(reply),
            }
        }
        let is_contact_a_target = contact_ip.is_some_and(|ip| silent.contains(&Reply::Silent(ip)));
        TestResult::Silent { targets: silent.len(), others, is_contact_a_target }
    }
}

async fn call((host, port): &Host, home_ips: &[IpAddr]) -> Reply {
    // A server in this home answers without the line, even if its address is public.
    let allowed = Allowed::OutsideHome(home_ips);
    let found = match guard::resolve(host, *port, allowed, instant() + LOOKUP_TIMEOUT).await {
        Ok(found) => found,
        Err(HostError::UnknownName) => {
            return Reply::Unresolved(host.rsplit('.').take(2).collect());
        }
        Err(HostError::Private | HostError::InOwnHome | HostError::UnknownHome) => {
            return Reply::Private;
        }
    };
    // The first two addresses are of different families, if the host has both.
    let answer = wait_for_answer(found.first()).or(wait_for_answer(found.get(1)));
    match until(instant() + CONNECT_TIMEOUT, answer).await {
        Some(()) => Reply::Answered,
        None => Reply::Silent(found.iter().map(SocketAddr::ip).fold(found[0].ip(), Ord::min)),
    }
}

/// Completes only if the server answers. A refusal has crossed the line too.
async fn wait_for_answer(address: Option<&SocketAddr>) {
    let Some(address) = address else { return future::pending().await };
    let is_silent = match TcpStream::connect(*address).await {
        Ok(_) => false,
        Err(error) => error.kind() != ErrorKind::ConnectionRefused,
    };
    if is_silent {
        future::pending::<()>().await;
    }
}
