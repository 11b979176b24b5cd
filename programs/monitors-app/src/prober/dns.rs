//! Asks a name server for a record: over UDP, and over TCP if the answer does not fit.
//!
//! A home's own resolver also knows the devices of that home. So when we ask it for another member,
//! a name with a private value gets the same outcome as a name that does not exist.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream, UdpSocket};
use std::time::{Duration, Instant};
use std::{fs, io};

use hypernode_core::types::host_port::is_home_name;
use hypernode_monitors::definition::RecordType;
use hypernode_monitors::probe::{Outcome, ProbeError, TargetError};
use hypernode_node::host::random;
use hypernode_node::host::worker::look_up;
use hypernode_node::outbound::guard::{Allowed, is_on_internet, refuse_own_home, wildcard_for};
use hypernode_node::outbound::{instant, until};
use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, TYPE};
use smol::io::{AsyncReadExt, AsyncWriteExt};
use smol::{Async, future};

use super::{
    StepResult, first_success, host_outcome, own_fault, resend_interval, resolve, socket_outcome,
};

const DNS_PORT: u16 = 53;
/// The C library uses no more name servers than this.
const RESOLVERS_MAX: usize = 3;
/// The bit in the third byte of an answer which says that it was cut short.
const TRUNCATED_BIT: u8 = 0b10;
/// The response code for a name that does not exist.
const NXDOMAIN: u8 = 3;

/// A question, and the answer that it should get.
pub(super) struct DnsCheck<'a> {
    pub name: &'a str,
    pub record: RecordType,
    pub expect: Option<&'a str>,
    pub scope: Allowed<'a>,
    pub deadline: Instant,
}

/// The value of a record.
enum DnsValue {
    Ip(IpAddr),
    /// A name in lower case, with its preference if it is a mail server's.
    Host(String, Option<u16>),
    Text(String),
}

impl DnsCheck<'_> {
    /// Asks `server`, or else this machine's resolvers. Returns how long the right answer took.
    pub(super) async fn run(&self, server: Option<&(String, u16)>) -> StepResult<Duration> {
        let is_foreign = matches!(self.scope, Allowed::OutsideHome(_));
        let servers = match server {
            Some((host, port)) => resolve(host, *port, self.scope, self.deadline).await?,
            None if is_foreign && is_home_name(self.name) => {
                return Err(Outcome::Down(TargetError::PrivateAddress));
            }
            None => until(self.deadline, resolvers()).await.unwrap_or_default(),
        };
        // Another member must not make us send datagrams to other services.
        if is_foreign && servers.iter().any(|server| server.port() != DNS_PORT) {
            return Err(Outcome::Unable(ProbeError::System));
        }
        let hides_home = is_foreign && server.is_none();
        first_success(&servers, self.deadline, |server| self.ask(server, hides_home)).await
    }

    async fn ask(&self, server: SocketAddr, hides_home: bool) -> StepResult<Duration> {
        let query_id = u16::from_be_bytes(random::bytes().map_err(own_fault)?);
        let mut query = Packet::new_query(query_id);
        query.set_flags(PacketFlag::RECURSION_DESIRED);
        let name = Name::new_unchecked(self.name);
        let kind = wire_type(self.record);
        query.questions.push(Question::new(name, kind.into(), CLASS::IN.into(), false));
        let query = query.build_bytes_vec().map_err(own_fault)?;

        let started = instant();
        let mut answer = ask_by_udp(server, &query, self.deadline).await.map_err(socket_outcome)?;
        if answer.get(2).is_some_and(|flags| flags & TRUNCATED_BIT != 0) {
            answer = ask_by_tcp(server, &query).await.map_err(socket_outcome)?;
        }
        let time = started.elapsed();

        let mut values = parse_values(&answer, kind).map_err(Outcome::Down)?;
        if hides_home {
            values.retain(DnsValue::is_public);
            refuse_own_home(values.iter().filter_map(DnsValue::ip), self.scope)
                .map_err(host_outcome)?;
        }
        if values.is_empty() {
            let problem =
                if hides_home { TargetError::UnknownName } else { TargetError::DnsNoRecord };
            return Err(Outcome::Down(problem));
        }
        if let Some(expected) = self.expect
            && !values.iter().any(|value| value.matches(expected))
        {
            return Err(Outcome::Down(TargetError::DnsOtherAnswer));
        }
        Ok(time)
    }
}

impl DnsValue {
    fn new(data: RData) -> Option<DnsValue> {
        Some(match data {
            RData::A(record) => DnsValue::Ip(Ipv4Addr::from_bits(record.address).into()),
            RData::AAAA(record) => DnsValue::Ip(Ipv6Addr::from_bits(record.address).into()),
            RData::CNAME(record) => DnsValue::host(&record.0, None),
            RData::NS(record) => DnsValue::host(&record.0, None),
            RData::MX(record) => DnsValue::host(&record.exchange, Some(record.preference)),
            RData::TXT(record) => DnsValue::Text(String::try_from(record).unwrap_or_default()),
            _ => return None,
        })
    }

    fn host(name: &Name<'_>, preference: Option<u16>) -> DnsValue {
        DnsValue::Host(name.to_string().to_lowercase(), preference)
    }

    fn ip(&self) -> Option<IpAddr> {
        if let DnsValue::Ip(ip) = self { Some(*ip) } else { None }
    }

    fn is_public(&self) -> bool {
        match self {
            DnsValue::Ip(ip) => is_on_internet(*ip),
            // The empty name is how a domain says that it takes no mail.
            DnsValue::Host(name, _) => name.is_empty() || !is_home_name(name),
            DnsValue::Text(_) => true,
        }
    }

    /// Whether this is the expected value, which may be written as `dig` prints it. A text only has
    /// to contain it, since texts can be longer than a definition allows.
    fn matches(&self, expected: &str) -> bool {
        match self {
            DnsValue::Ip(ip) => expected.parse() == Ok(*ip),
            DnsValue::Host(name, rank) => {
                let expected = expected.trim_end_matches('.').to_lowercase();
                expected == *name || rank.is_some_and(|rank| expected == format!("{rank} {name}"))
            }
            DnsValue::Text(text) => text.contains(expected.trim_matches('"')),
        }
    }
}

fn wire_type(record: RecordType) -> TYPE {
    match record {
        RecordType::A => TYPE::A,
        RecordType::Aaaa => TYPE::AAAA,
        RecordType::Cname => TYPE::CNAME,
        RecordType::Mx => TYPE::MX,
        RecordType::Ns => TYPE::NS,
        RecordType::Txt => TYPE::TXT,
    }
}

/// The values of an answer's records of one type.
fn parse_values(answer: &[u8], kind: TYPE) -> Result<Vec<DnsValue>, TargetError> {
    let packet = Packet::parse(answer).ok().filter(|packet| packet.has_flags(PacketFlag::RESPONSE));
    let records =
        packet.ok_or(TargetError::BadAnswer)?.answers.into_iter().map(|record| record.rdata);
    // The parser does not keep the number of a response code that it does not know.
    match answer[3] & 0x0f {
        0 => {
            Ok(records.filter(|data| data.type_code() == kind).filter_map(DnsValue::new).collect())
        }
        NXDOMAIN => Err(TargetError::UnknownName),
        code => Err(TargetError::DnsError(code)),
    }
}

/// The name servers of this machine. Without any, the C library asks the machine itself.
async fn resolvers() -> Vec<SocketAddr> {
    let text = fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
    let named =
        text.lines().filter_map(|line| line.strip_prefix("nameserver")?.split_whitespace().next());
    let mut servers = Vec::new();
    for address in named.take(RESOLVERS_MAX) {
        // Only the C library can parse an address with an interface, such as `fe80::1%eth0`.
        servers.extend(look_up(address, DNS_PORT).await.unwrap_or_default());
    }
    if servers.is_empty() { vec![(Ipv4Addr::LOCALHOST, DNS_PORT).into()] } else { servers }
}

/// Repeats a query until a datagram with its id comes back. The caller stops waiting at `deadline`.
async fn ask_by_udp(server: SocketAddr, query: &[u8], deadline: Instant) -> io::Result<Vec<u8>> {
    let socket = Async::<UdpSocket>::bind(wildcard_for(server))?;
    socket.get_ref().connect(server)?;
    let interval = resend_interval(deadline);
    // Servers should send at most 512 bytes, but some send more.
    let mut packet = vec![0; 4096];
    loop {
        socket.send(query).await?;
        let resend_at = instant() + interval;
        while let Some(length) = until(resend_at, socket.recv(&mut packet)).await.transpose()? {
            if packet[..length].starts_with(&query[..2]) {
                packet.truncate(length);
                return Ok(packet);
            }
            future::yield_now().await;
        }
    }
}

async fn ask_by_tcp(server: SocketAddr, query: &[u8]) -> io::Result<Vec<u8>> {
    let mut stream = Async::<TcpStream>::connect(server).await?;
    let mut length = u16::try_from(query.len()).map_err(io::Error::other)?.to_be_bytes();
    stream.write_all(&[&length, query].concat()).await?;
    stream.read_exact(&mut length).await?;
    let mut answer = vec![0; usize::from(u16::from_be_bytes(length))];
    stream.read_exact(&mut answer).await?;
    Ok(answer)
}
