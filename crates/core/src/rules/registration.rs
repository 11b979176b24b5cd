//! Reads the data field of the ledger rows that register or unregister a masternode
//! (`docs/protocol.md` §5).
//!
//! Anybody can write anything into this field, and all nodes must read the same from it. So it is
//! read strictly: there is one way to write an IP, a port or an address, and anything else is
//! refused with a code.
//!
//! Nothing proves the IP, and members find each other by their peer records. So on a network whose
//! file has the table `[rules]`, the IP is only a hint, which may be missing, repeated or IPv6.
//!
//! Whether the registry accepts the registration is another question, answered in
//! `crates/core/src/rules/registry.rs`.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddrV4};

use serde::{Deserialize, Serialize};

use crate::types::address::Address;
use crate::types::endpoint::Endpoint;
use crate::types::network::Network;
use crate::types::pow::{AddressForms, DATA_MAX, PowAddress, RegistryRequest};

/// Whether a row succeeded, or which check failed first. Each has a stable code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    Ok,
    BadData,
    BadSender,
    BadSource,
    BadIp,
    BadPort,
    BadAddress,
    BadReward,
    SenderTaken,
    IpTaken,
    AddressTaken,
    NoCollateral,
    NotRegistered,
    Mismatch,
}

/// A registration whose data is in order. It is not yet checked against the registry and the
/// balances.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Registration {
    pub owner: PowAddress,
    pub endpoint: SocketAddrV4,
    pub address: Address,
    pub reward: PowAddress,
}

/// The rules for addresses and IPs that differ between networks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Terms {
    /// First byte of a masternode's address.
    pub prefix: u8,
    /// Whether the IP must be one that the whole internet can reach.
    pub public_only: bool,
}

/// What a network demands of the IP in a registration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum IpRule {
    /// Each member has an IPv4 address of its own.
    Unique,
    /// The IP may be missing, repeated or IPv6. An entry without an IPv4 address holds 0.0.0.0.
    Hint,
}

/// The parts of `ip:port:address[,key=value]…`, not yet checked.
struct RawRegistrationFields<'a> {
    ip: &'a str,
    port: &'a str,
    address: &'a str,
    options: BTreeMap<&'a str, &'a str>,
}

impl IpRule {
    pub(crate) fn of(network: &Network) -> IpRule {
        if network.registers_unique_ips() { IpRule::Unique } else { IpRule::Hint }
    }
}

impl Verdict {
    /// The stable name of this result, for programs.
    pub fn code(self) -> &'static str {
        match self {
            Verdict::Ok => "ok",
            Verdict::BadData => "bad_data",
            Verdict::BadSender => "bad_sender",
            Verdict::BadSource => "bad_source",
            Verdict::BadIp => "bad_ip",
            Verdict::BadPort => "bad_port",
            Verdict::BadAddress => "bad_address",
            Verdict::BadReward => "bad_reward",
            Verdict::SenderTaken => "sender_taken",
            Verdict::IpTaken => "ip_taken",
            Verdict::AddressTaken => "address_taken",
            Verdict::NoCollateral => "no_collateral",
            Verdict::NotRegistered => "not_registered",
            Verdict::Mismatch => "mismatch",
        }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Verdict::Ok => "accepted",
            Verdict::BadData => "the data is not ip:port:address[,key=value]…, each key once",
            Verdict::BadSender => "the sender is no PoW address that this network takes",
            Verdict::BadSource => "source= is not the sender",
            Verdict::BadIp => "no IPv4 address that a member of this network can have",
            Verdict::BadPort => "the port is not 1 to 65535, without sign or leading zero",
            Verdict::BadAddress => "no address of a member of this network",
            Verdict::BadReward => "reward= is no PoW address that this network takes",
            Verdict::SenderTaken => "the sender has a member registered already",
            Verdict::IpTaken => "another member has this IP",
            Verdict::AddressTaken => "another member has this address",
            Verdict::NoCollateral => "the sender holds less than the collateral after this block",
            Verdict::NotRegistered => "nobody is registered so",
            Verdict::Mismatch => "the sender is registered with another IP, port or address",
        })
    }
}

impl Registration {
    /// Reads a row that registers a masternode, on a network that takes hex addresses only.
    pub fn read(request: &RegistryRequest, terms: &Terms) -> Result<Registration, Verdict> {
        Registration::read_with(request, terms, AddressForms::Hex)
    }

    /// Reads a row that registers a masternode. The sender becomes its owner.
    pub fn read_with(
        request: &RegistryRequest,
        terms: &Terms,
        forms: AddressForms,
    ) -> Result<Registration, Verdict> {
        Registration::read_by_rule(request, terms, forms, IpRule::Unique)
    }

    /// Like [`Registration::read_with`], for either rule about IPs.
    pub(crate) fn read_by_rule(
        request: &RegistryRequest,
        terms: &Terms,
        forms: AddressForms,
        rule: IpRule,
    ) -> Result<Registration, Verdict> {
        let data = RawRegistrationFields::split(&request.data, rule).ok_or(Verdict::BadData)?;
        let owner = forms.read(&request.sender).ok_or(Verdict::BadSender)?;
        data.check_source(&request.sender)?;
        let endpoint = data.parse_endpoint(terms, rule)?;
        let address =
            Address::parse(data.address, terms.prefix).map_err(|_| Verdict::BadAddress)?;
        let reward = match data.options.get("reward") {
            Some(reward) => forms.read(reward).ok_or(Verdict::BadReward)?,
            None => owner,
        };
        Ok(Registration { owner, endpoint, address, reward })
    }

    /// The texts of the owner's address and of the reward address in a row.
    pub(crate) fn address_texts(request: &RegistryRequest) -> impl Iterator<Item = &str> {
        let reward = RawRegistrationFields::split(&request.data, IpRule::Hint)
            .and_then(|data| data.options.get("reward").copied());
        [request.sender.as_str()].into_iter().chain(reward)
    }

    /// The data field that `read` turns into this registration.
    pub fn data(&self) -> String {
        let mut data = format!("{}:{}", self.endpoint, self.address);
        if self.reward != self.owner {
            data += &format!(",reward={}", self.reward);
        }
        data
    }
}

/// Which masternode a row wants to unregister, in the words of the row. They are compared as text
/// with the one way to write an IP, a port and an address, so they fit one masternode or none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Removal<'a> {
    pub ip: &'a str,
    pub port: &'a str,
    pub address: &'a str,
    /// The reason for the removal, from the row's option `reason=`.
    pub reason: Option<&'a str>,
}

impl<'a> Removal<'a> {
    /// Reads a row that unregisters.
    pub fn read(request: &'a RegistryRequest) -> Result<Removal<'a>, Verdict> {
        Removal::read_by_rule(request, IpRule::Unique)
    }

    /// Like [`Removal::read`], for either rule about IPs.
    pub(crate) fn read_by_rule(
        request: &'a RegistryRequest,
        rule: IpRule,
    ) -> Result<Removal<'a>, Verdict> {
        let data = RawRegistrationFields::split(&request.data, rule).ok_or(Verdict::BadData)?;
        data.check_source(&request.sender)?;
        let reason = data.options.get("reason").copied();
        Ok(Removal { ip: data.ip, port: data.port, address: data.address, reason })
    }

    /// Whether the row names the masternode with this endpoint and address.
    pub fn fits(&self, endpoint: &Endpoint, address: &Address) -> bool {
        endpoint.ip.to_string() == self.ip
            && endpoint.port.to_string() == self.port
            && address.to_string() == self.address
    }
}

impl RawRegistrationFields<'_> {
    fn split(text: &str, rule: IpRule) -> Option<RawRegistrationFields<'_>> {
        if text.len() > DATA_MAX {
            return None;
        }
        let mut fields = text.split(',');
        // An IPv6 address has colons of its own, so the parts are counted from the end.
        let mut parts = fields.next()?.rsplitn(3, ':');
        let address = parts.next()?;
        let (port, ip) = match (parts.next(), parts.next()) {
            (Some(port), Some(ip)) if rule == IpRule::Hint || !ip.contains(':') => (port, ip),
            (None, _) if rule == IpRule::Hint => ("", ""),
            _ => return None,
        };
        let mut options = BTreeMap::new();
        for field in fields {
            let (key, value) = field.split_once('=')?;
            if value.contains('=') || options.contains_key(key) {
                return None;
            }
            options.insert(key, value);
        }
        Some(RawRegistrationFields { ip, port, address, options })
    }

    fn parse_endpoint(&self, terms: &Terms, rule: IpRule) -> Result<SocketAddrV4, Verdict> {
        let is_missing = rule == IpRule::Hint && matches!(self.ip, "" | "0.0.0.0");
        let is_ipv6_hint = rule == IpRule::Hint && is_ipv6(self.ip);
        let ip = if is_missing || is_ipv6_hint {
            Ipv4Addr::UNSPECIFIED
        } else {
            parse_ip(self.ip, terms).ok_or(Verdict::BadIp)?
        };
        let port = match self.port {
            "" | "0" if is_missing => 0,
            text => parse_port(text).ok_or(Verdict::BadPort)?,
        };
        Ok(SocketAddrV4::new(ip, port))
    }

    fn check_source(&self, sender: &str) -> Result<(), Verdict> {
        match self.options.get("source") {
            Some(source) if *source != sender => Err(Verdict::BadSource),
            Some(_) | None => Ok(()),
        }
    }
}

/// An IPv4 address in its one accepted form: dotted, without leading zeros.
fn parse_ip(text: &str, terms: &Terms) -> Option<Ipv4Addr> {
    let ip: Ipv4Addr = text.parse().ok()?;
    if terms.public_only && is_reserved(ip) {
        return None;
    }
    (ip.to_string() == text).then_some(ip)
}

/// Whether a text is an IPv6 address, with or without square brackets.
fn is_ipv6(text: &str) -> bool {
    let inner = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    inner.unwrap_or(text).parse::<Ipv6Addr>().is_ok()
}

/// Whether an IP is in a range that is private or reserved, so that nobody on the internet can
/// reach it (§5).
fn is_reserved(ip: Ipv4Addr) -> bool {
    let [a, b, _, _] = ip.octets();
    match a {
        0 | 10 | 127 | 224.. => true,
        100 => (64..128).contains(&b),
        169 => b == 254,
        172 => (16..32).contains(&b),
        192 => b == 168,
        _ => false,
    }
}

fn parse_port(text: &str) -> Option<u16> {
    let port: u16 = text.parse().ok()?;
    (port > 0 && port.to_string() == text).then_some(port)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::pow::RegistryRequestKind;

    const OWNER: &str = "8e3f9ecacda19f7f7b5953593781a1961e672b8244ab01f13a6d11ed";
    const ADDRESS: &str = "BSr4oBftynAV5ZdmdhMZPLR5NyV3A27gq1";
    const MAIN: Terms = Terms { prefix: 0x19, public_only: true };

    fn read(data: &str, terms: &Terms) -> Result<Registration, Verdict> {
        let (sender, data) = (OWNER.to_owned(), data.to_owned());
        let request =
            RegistryRequest { height: 1, sender, kind: RegistryRequestKind::Register, data };
        Registration::read(&request, terms)
    }

    #[test]
    fn malformed_data_is_refused_with_the_code_of_its_first_fault() {
        let good = format!("203.0.113.1:6969:{ADDRESS}");
        let registration = read(&good, &MAIN).expect("it is good");
        assert_eq!(registration.data(), good);
        let other = OWNER.replace('8', "9");
        let rewarded = read(&format!("{good},reward={other},colour=red"), &MAIN).expect("good");
        assert_eq!(rewarded.data(), format!("{good},reward={other}"));
        assert_eq!(read(&rewarded.data(), &MAIN), Ok(rewarded));
        for (data, code) in [
            (String::new(), "bad_data"),
            (format!("{good}:"), "bad_data"),
            (format!("{good},reward"), "bad_data"),
            (format!("{good},a=b=c"), "bad_data"),
            (format!("{good},a=1,a=1"), "bad_data"),
            (format!("{good},source={other},reward=x"), "bad_source"),
            (format!("+{good}"), "bad_ip"),
            (format!("203.0.113.01:6969:{ADDRESS}"), "bad_ip"),
            (format!("203.0.113.1:06969:{ADDRESS}"), "bad_port"),
            (format!("203.0.113.1:0:{ADDRESS}"), "bad_port"),
            (format!("203.0.113.1:+6969:{ADDRESS}"), "bad_port"),
            (format!("203.0.113.1:65536:{ADDRESS}"), "bad_port"),
            ("203.0.113.1:6969:".to_owned() + &ADDRESS.to_lowercase(), "bad_address"),
            (format!("203.0.113.1:6969:{ADDRESS},reward={}", OWNER.to_uppercase()), "bad_reward"),
            ("a:b:'; DROP TABLE transactions; --".to_owned(), "bad_ip"),
            ("x".repeat(10_240), "bad_data"),
        ] {
            assert_eq!(read(&data, &MAIN).map_err(Verdict::code), Err(code), "{data}");
        }
    }

    #[test]
    fn ip_may_be_missing_or_ipv6_only_where_it_is_a_hint() {
        for (start, as_hint, otherwise) in [
            ("", "0.0.0.0:0", "bad_data"),
            ("::", "0.0.0.0:0", "bad_ip"),
            (":7:", "0.0.0.0:7", "bad_ip"),
            ("0.0.0.0:7:", "0.0.0.0:7", "bad_ip"),
            ("[2001:db8::1]:7:", "0.0.0.0:7", "bad_data"),
            ("2001:db8::1:7:", "0.0.0.0:7", "bad_data"),
            ("[2001:db8::1:7:", "bad_ip", "bad_data"),
            ("203.0.113.1:7:", "203.0.113.1:7", "203.0.113.1:7"),
            ("203.0.113.1:", "bad_data", "bad_data"),
            ("203.0.113.1:0:", "bad_port", "bad_port"),
        ] {
            let (sender, data) = (OWNER.to_owned(), format!("{start}{ADDRESS}"));
            let request =
                RegistryRequest { height: 1, sender, kind: RegistryRequestKind::Register, data };
            let results = [IpRule::Hint, IpRule::Unique].map(|rule| {
                Registration::read_by_rule(&request, &MAIN, AddressForms::Hex, rule)
                    .map_or_else(|it| it.code().to_owned(), |it| it.endpoint.to_string())
            });
            assert_eq!(results, [as_hint, otherwise], "{start}");
        }
    }

    #[test]
    fn private_ip_is_refused_where_an_ip_must_be_public() {
        let anywhere = Terms { public_only: false, ..MAIN };
        let data = |ip: &str| format!("{ip}:1:{ADDRESS}");
        for ip in [
            "0.1.2.3",
            "10.0.0.1",
            "100.64.0.1",
            "100.127.255.255",
            "127.0.0.1",
            "169.254.1.1",
            "172.16.0.1",
            "172.31.255.255",
            "192.168.1.1",
            "224.0.0.1",
            "255.255.255.255",
        ] {
            assert_eq!(read(&data(ip), &MAIN), Err(Verdict::BadIp), "{ip}");
            assert!(read(&data(ip), &anywhere).is_ok(), "{ip}");
        }
        for ip in ["1.1.1.1", "100.63.0.1", "100.128.0.1", "172.15.0.1", "172.32.0.1", "223.1.1.1"]
        {
            assert!(read(&data(ip), &MAIN).is_ok(), "{ip}");
        }
    }
}
