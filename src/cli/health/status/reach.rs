//! The lines of `status`, `peers` and `check` that say whether this node can be reached, and why it
//! cannot reach others.

use hypernode_core::contract::discovery::{DialError, Mapping};
use hypernode_core::contract::status::{PortStatus, Status, TriedHost, UnreachedMember};
use hypernode_core::types::peer_record::PortState;

/// One of our endpoints, and what members and router say about it.
pub(crate) fn describe_port(port: &PortStatus) -> String {
    let state = match port.state {
        Some(PortState::Open) => "is open",
        Some(PortState::Closed) => "is closed",
        Some(PortState::OtherNode) => "leads to another node",
        None => "is not tested yet",
    };
    match (port.state, port.mapping) {
        (_, Mapping::Granted(outer)) if outer == port.endpoint => {
            format!("{outer} {state}; the router has agreed to open it")
        }
        // If the port is open, the result of port mapping does not matter.
        (Some(PortState::Open), _) => format!("{} {state}", port.endpoint),
        (_, mapping @ Mapping::Refused) => format!(
            "{} {state}; {mapping} (a FRITZ!Box needs \"Permit independent port sharing\" for this device)",
            port.endpoint
        ),
        (_, mapping) => format!("{} {state}; {mapping}", port.endpoint),
    }
}

/// The unreached members that concern the owner. On a network with a PoW ledger the members are
/// strangers, and matter only while too few of them are connected.
pub(crate) fn notable_unreached(status: &Status) -> &[UnreachedMember] {
    let has_enough = status.peers.dial_list >= status.peers.needed.max(1);
    if status.ledger.is_some() && has_enough { &[] } else { &status.unreached }
}

/// Why a member is not connected: a sentence for each place at which we look for it.
pub(crate) fn unreached_reasons(member: &UnreachedMember) -> Vec<String> {
    if member.tried.is_empty() {
        return vec!["no address of it is known; it has to connect to a member first".to_owned()];
    }
    member.tried.iter().map(describe_host_failure).collect()
}

/// Why there is no connection with one host.
pub(crate) fn describe_host_failure(tried: &TriedHost) -> String {
    let TriedHost { host, message, .. } = tried;
    let message = match tried.endpoint {
        Some(endpoint) if tried.code == DialError::NoRoute.code() => {
            format!("{message} (no {}?)", endpoint.family())
        }
        _ => message.clone(),
    };
    match tried.endpoint.filter(|endpoint| endpoint.to_string() != *host) {
        Some(endpoint) => format!("{host} ({}): {message}", endpoint.ip),
        None => format!("{host}: {message}"),
    }
}
