//! The checks of the table's rows. Each returns the text of its reason, if the node has it.

use crate::contract::discovery::Mapping;
use crate::contract::status::{DiskLimit, Fetching, JumpState, PortStatus, Standing, WrongName};
use crate::report::facts::Facts;
use crate::report::holder::Stage;
use crate::report::joining;
use crate::types::clock::{DAY_MS, words};
use crate::types::endpoint::is_public;
use crate::types::peer_record::PortState;

/// The owner is warned this long before the disk is expected to be full.
const DISK_FULL_WARNING_LEAD_MS: u64 = 30 * DAY_MS;

pub(super) fn observer_hint(facts: &Facts) -> Option<String> {
    let status = &facts.status;
    if status.masternode || status.standing == Some(Standing::Former) {
        return None;
    }

    if let Some(holder) = &facts.holder
        && holder.registration.stage != Stage::Refused
    {
        return Some(holder.registration.text());
    }
    if joining::check(facts).is_some() {
        return Some(joining::NO_MEMBER.to_owned());
    }

    let text = status.by_network(
        "this node is no member: it signs nothing until the members admit it (`hypernode members \
         admit` on one of their nodes; after `join --cold-key` they do so by themselves)",
        "this key is no member: the node follows the chain and signs nothing; to register it, see \
         `hypernode registry register`",
    );
    Some(text.to_owned())
}

pub(super) fn applicants_hint(Facts { status, .. }: &Facts) -> Option<String> {
    let (first, rest) = status.applicants.split_first()?;
    let more = if rest.is_empty() { String::new() } else { format!(" and {} more", rest.len()) };
    Some(format!("{first}{more} would like to join: see `hypernode members`"))
}

pub(super) fn upgrade_hint(Facts { status, .. }: &Facts) -> Option<String> {
    let upgrade = status.rules.as_ref()?.upgrade.as_ref()?;
    if !upgrade.offered {
        return None;
    }

    let gain = match status.ledger {
        Some(_) => "seals no longer depend on forks coming together",
        None => {
            "writes are final in about a second, idle nodes spare their cards, and only members can read"
        }
    };
    Some(format!(
        "the members are ready for rules 2, under which {gain}: `hypernode members upgrade` votes for them, and with --no you \
         are not asked again"
    ))
}

pub(super) fn leaving_voters_hint(Facts { status, .. }: &Facts) -> Option<String> {
    if status.leaving.is_empty() || status.standing == Some(Standing::StillNeeded) {
        return None;
    }
    Some(format!(
        "no longer registered, but still needed for seals until enough other members run: {}{}",
        status.leaving.join(", "),
        status.by_network("; ask the owners to keep the nodes running", "")
    ))
}

/// A hint on how to open our closed port. The node works without, by dialling others, but two such
/// nodes cannot dial each other.
pub(super) fn closed_port_hint(port: &PortStatus) -> Option<String> {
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
    Some(format!(
        "other members cannot connect to {endpoint}: {action}. Until then the node takes part through members that it can dial"
    ))
}

pub(super) fn disputed_address_hint(port: &PortStatus) -> Option<String> {
    let ip = port.endpoint.ip;
    let other = port.also_seen_at?;
    Some(format!(
        "members disagree on whether this node is at {ip} or at {other}; if that lasts, write its name or address into `public`"
    ))
}

pub(super) fn wrong_name_hint(Facts { status, .. }: &Facts) -> Option<String> {
    let WrongName { name, leads_to } = status.wrong_name.as_ref()?;
    let fault = match leads_to {
        Some(ip) => format!("leads to {ip}, and not to this node"),
        None => "has no address".to_owned(),
    };
    Some(format!(
        "the name {name} {fault}: check its spelling (in `public`, or on the page), your dynamic DNS and your internet connection"
    ))
}

pub(super) fn disputed_jump(Facts { status, .. }: &Facts) -> Option<String> {
    let JumpState::Disputed = status.kept.as_ref()?.jump? else { return None };
    Some(format!(
        "peers prove seals that do not follow from each other, so the node does not start at the \
         newest one; ask {} for a network file that lists a recent seal",
        status.by_network("a member that you trust", "the maintainers")
    ))
}

/// Any peer can start a jump, so one that fails without a proven conflict is only a hint.
pub(super) fn unconnected_jump_hint(Facts { status, .. }: &Facts) -> Option<String> {
    let JumpState::Unconnected = status.kept.as_ref()?.jump? else { return None };
    Some(format!(
        "a peer is far ahead, but its seals do not follow from ours; if this node stays behind, \
         get the present network file from {}",
        status.by_network("a member", "its maintainers")
    ))
}

pub(super) fn disk_space_hint(Facts { status, .. }: &Facts) -> Option<String> {
    let kept = status.kept.as_ref()?;
    let disk = status.disk?;
    let left_ms = disk.full_at?.since(status.time);
    if left_ms > DISK_FULL_WARNING_LEAD_MS {
        return None;
    }

    let (what, remedy) = match disk.limit {
        DiskLimit::Disk => ("the disk", "make room, or move the database to a larger disk"),
        DiskLimit::Map => {
            ("the largest database that a 32-bit system can have", "move to a 64-bit system")
        }
    };
    let setting = match kept.keep_ms {
        None if !disk.will_prune => "set keep = \"auto\"",
        Some(_) | None => "set a shorter `keep`, which frees only blocks without records",
    };
    let rate = disk.growth_bytes_per_day?.div_ceil(1 << 20);
    Some(format!(
        "at {rate} MiB a day, {what} is full in {}; {remedy}, or {setting}",
        words(left_ms)
    ))
}

pub(super) fn fetching_records_hint(Facts { status, .. }: &Facts) -> Option<String> {
    let Fetching { have, all } = status.kept.as_ref()?.fetching_records?;
    Some(format!(
        "older records are being fetched: {have} of {all} are here; `read` works when all are"
    ))
}

pub(super) fn fetching_blocks_hint(Facts { status, .. }: &Facts) -> Option<String> {
    let Fetching { have, all } = status.kept.as_ref()?.fetching_blocks?;
    let percent = have * 100 / all.max(1);
    Some(format!(
        "{percent} % of the old blocks are here; the others are fetched whenever a peer that has kept them is connected"
    ))
}
