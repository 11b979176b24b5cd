//! Hints: what the operator should know although the node is healthy, such as a closed port or somebody who wants to join.

use super::{Health, Reason, standing};
use crate::contract::discovery::Mapping;
use crate::contract::status::{PortStatus, Standing, Status, WrongName};
use crate::types::endpoint::is_public;
use crate::types::peer_record::PortState;

/// All hints for a node that has this status.
pub fn hints(status: &Status) -> Vec<Reason> {
    let mut hints = Vec::new();
    if !status.masternode && status.standing != Some(Standing::Former) {
        let text = match status.ledger {
            Some(_) => {
                "this key is no member: the node follows the chain and signs nothing; to register it, see \
                        `hypernode registry register`"
            }
            None => {
                "this node is no member: it signs nothing until the members admit it \
                     (`hypernode members admit` on one of their nodes; after `join --cold-key` they do so by themselves)"
            }
        };
        hints.push(Reason::new("observer", Health::Healthy, text));
    }
    if let [first, others @ ..] = &status.applicants[..] {
        let more =
            if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
        let text = format!("{first}{more} would like to join: see `hypernode members`");
        hints.push(Reason::new("applicants", Health::Healthy, text));
    }
    hints.extend(upgrade(status));
    hints.extend(standing::leaving(status));
    hints.extend(status.ports.iter().filter_map(closed_port));
    hints.extend(status.ports.iter().filter_map(disputed_address));
    hints.extend(status.wrong_name.as_ref().map(wrong_name));
    hints
}

fn upgrade(status: &Status) -> Option<Reason> {
    status.rules.as_ref()?.upgrade.as_ref().filter(|upgrade| upgrade.offered)?;
    let gain = match status.ledger {
        Some(_) => "seals no longer depend on forks coming together",
        None => {
            "writes are final in about a second, idle nodes spare their cards, and only members can read"
        }
    };
    let text = format!(
        "the members are ready for rules 2, under which {gain}: `hypernode members upgrade` votes for them, and with --no you \
         are not asked again"
    );
    Some(Reason::new("upgrade_ready", Health::Healthy, text))
}

fn disputed_address(port: &PortStatus) -> Option<Reason> {
    let (ip, other) = (port.endpoint.ip, port.also_seen_at?);
    let text = format!(
        "members disagree on whether this node is at {ip} or at {other}; if that lasts, write its name or address into `public`"
    );
    Some(Reason::new("address_disputed", Health::Healthy, text))
}

fn wrong_name(WrongName { name, leads_to }: &WrongName) -> Reason {
    let fault = match leads_to {
        Some(ip) => format!("leads to {ip}, and not to this node"),
        None => "has no address".to_owned(),
    };
    let text = format!(
        "the name {name} {fault}: check its spelling in `public`, your dynamic DNS and your internet connection"
    );
    Reason::new("wrong_name", Health::Healthy, text)
}

/// A node behind a closed port dials the others and does its work. But two such nodes cannot reach each other.
fn closed_port(port: &PortStatus) -> Option<Reason> {
    let PortStatus { endpoint, local, mapping, .. } = port;
    let action = match (port.state?, mapping) {
        (PortState::Open, _) => return None,
        (PortState::OtherNode, _) => {
            "another node answers there; give this one another port in `listen`, and forward that in the router".to_owned()
        }
        (PortState::Closed, Mapping::Granted(outer)) if !is_public(outer.ip) => {
            "there is a second router in front of yours; forward the port there, or ask your provider for a public address".to_owned()
        }
        (PortState::Closed, _) if local.ip == endpoint.ip || matches!(mapping, Mapping::Granted(_)) => {
            format!("allow TCP port {} in the firewalls of this machine and of the router", local.port)
        }
        (PortState::Closed, _) => format!("forward TCP port {} to {local} in the router", endpoint.port),
    };
    let text = format!(
        "other members cannot connect to {endpoint}: {action}. Until then the node takes part through members that it can dial"
    );
    Some(Reason::new("port_closed", Health::Healthy, text))
}
