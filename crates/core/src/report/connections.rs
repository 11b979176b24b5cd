//! Checks that a node reaches other members, and finds the cause if it does not.

use super::facts::{Facts, PortFacts};
use super::health::Reason;
use crate::contract::discovery::DialError;
use crate::contract::status::Status;
use crate::homes::line::LineState;

const NO_PEERS: &str = "no other member is connected";
pub(crate) const NO_PEERS_WITHOUT_PORT: &str = "no other member is connected: either the only open \
    port has failed, or this node's line has. If you reach the internet from here, tell the owner \
    of that port";
pub(crate) const TOO_FEW_REACHED: &str =
    "no write could be sealed from here: this node reaches too few of the voters";

/// Why the node reaches nobody, if its routes or a test of its line have settled that.
pub(super) fn cause_of_silence(facts: &Facts) -> Option<Reason> {
    let Facts { status, board, .. } = facts;
    let is_alone = is_isolated_member(facts) && !status.peers.other_network;
    if let Some(reason) = check_ipv6(facts) {
        return Some(reason);
    }
    match board.line {
        LineState::Down => Some(Reason::new(
            "line_down",
            "the internet connection is down: no server answers; check the router and the cable",
        )),
        LineState::Works if is_alone && !status.has_just_started() && !facts.ports.are_scarce => {
            let names = &board.unreachable;
            let who = if (1..=3).contains(&names.len()) { &names.join(", ") } else { "any member" };
            let text = format!(
                "the internet works here, and there is no answer from {who}: the power or the \
                 line may be down there, or an address has changed"
            );
            Some(Reason::new("members_unreachable", text))
        }
        LineState::Works | LineState::Testing | LineState::Unknown => None,
    }
}

/// Reports a node of a public network that has only IPv6, and knows no host that has it too.
fn check_ipv6(Facts { status, holder, has_only_ipv6, .. }: &Facts) -> Option<Reason> {
    let hosts =
        status.unreached.iter().flat_map(|member| &member.tried).chain(&status.unreached_peers);
    let are_all_ipv4 = hosts.clone().any(|host| host.code == DialError::NoRoute.code())
        && hosts.filter_map(|host| host.endpoint).all(|endpoint| endpoint.ip.is_ipv4());
    let is_alone = status.peers.dialled + status.peers.accepted == 0;
    let lacks_ipv4 = holder.is_some() && *has_only_ipv6 && is_alone && are_all_ipv4;

    let text = "this machine has only IPv6, and the members that it knows have only IPv4: give it \
        IPv4, or ask the network's maintainers for a host with IPv6, and set \
        peers = \"[ADDRESS]:PORT\" in hypernode.toml";
    lacks_ipv4.then(|| Reason::new("no_ipv4", text))
}

pub(super) fn check_peers(facts: &Facts) -> Option<Reason> {
    let status = &facts.status;
    let peers = status.peers;
    let needed = peers.needed.min(peers.to_dial);
    // A node without any peer keeps the code `no_peers`, which updaters do not blame on a release.
    if facts.ports.are_scarce && peers.dial_list < needed.max(1) && !has_no_peers(status) {
        let text = format!(
            "{} of the members let this node connect, and it needs {needed} to forge. The others have \
             closed ports, are offline, or take no more connections. Its own line works. Tell the \
             network's maintainers that more open ports are needed",
            peers.dial_list
        );
        return Some(Reason::new("open_ports_missing", text));
    }

    if has_no_peers(status) {
        return Some(Reason::new("no_peers", describe_no_peers(facts)));
    }

    if status.masternode && peers.dial_list < needed {
        let text = format!(
            "{} of the members to dial are connected, and {needed} are needed to forge: slots will be missed; look at \
             line and firewall, `hypernode peers` says how connections ended",
            peers.dial_list
        );
        return Some(Reason::new("few_peers", text));
    }
    None
}

/// Reports a member that is alone although it has nobody to dial. The dial list leaves out those
/// that have been silent for some rounds.
pub(super) fn check_isolation(facts: &Facts) -> Option<Reason> {
    let is_unreported = is_isolated_member(facts) && !has_no_peers(&facts.status);
    is_unreported.then(|| Reason::new("no_peers", NO_PEERS))
}

fn is_isolated_member(Facts { status, board, .. }: &Facts) -> bool {
    status.masternode && board.is_isolated && status.peers.masternodes == 0
}

fn has_no_peers(status: &Status) -> bool {
    let peers = status.peers;
    // While the node fetches blocks, its registry is old: it may take today's masternodes for
    // observers. So count all peers.
    let connected =
        if status.is_fetching() { peers.dialled + peers.accepted } else { peers.masternodes };
    // The only masternode of a network has nobody to dial, and needs nobody.
    let is_only_member = peers.to_dial == 0 && status.masternode;
    connected == 0 && !is_only_member
}

/// Says that the node has no peers. It guesses at the cause only if no other reason names it.
fn describe_no_peers(facts: &Facts) -> String {
    let status = &facts.status;
    if cause_of_silence(facts).is_some() {
        NO_PEERS.to_owned()
    } else if facts.ports.are_scarce {
        format!(
            "{NO_PEERS}: the members with an open port take no more connections. This node's line \
             works. Tell the network's maintainers that more open ports are needed"
        )
    } else if facts.ports.is_open_port_lost() {
        NO_PEERS_WITHOUT_PORT.to_owned()
    } else if status.peers.other_network {
        let others = status.by_network("other operators", "the published one");
        format!(
            "{NO_PEERS}, and one that was dialled is of another network or version: compare the id \
             that `hypernode network check` prints with {others}; a changed value in the network \
             file changes it"
        )
    } else if status.has_just_started() {
        format!("{NO_PEERS} yet")
    } else {
        let if_moved = status.by_network(
            "ask one for its new public address (its router shows it), add or change the line \
             peers = \"ADDRESS:PORT\" in hypernode.toml, and restart the node",
            "get the network file that is published now",
        );
        format!(
            "{NO_PEERS}: the node does not know what the network does; look at its line and \
             firewall, `hypernode peers` says how connections ended. If all members have moved, \
             {if_moved}"
        )
    }
}

impl PortFacts {
    /// Whether members are unreachable because the member with the open port is gone.
    pub(crate) fn is_open_port_lost(&self) -> bool {
        !self.stranded.is_empty() && !self.silent.is_empty()
    }

    /// Whether voters that we do not hear may be running.
    pub(crate) fn may_hide_voters(&self) -> bool {
        self.is_cut_off || self.is_open_port_lost()
    }

    /// A hint if the network depends on one open port, or has lost it.
    pub(crate) fn hint(&self) -> Option<Reason> {
        if self.depend_on_one_member {
            let text = "only one member that this node reaches has an open port, so blocks may stop \
                if that one fails. The network's maintainers should check that their servers run, \
                or add some";
            return Some(Reason::new("few_open_ports", text));
        }
        if !self.is_open_port_lost() {
            return Some(Reason::new("one_port", self.describe_few_open_ports()?));
        }

        let silent = self.silent.join(", ");
        let stranded = self.stranded.join(", ");
        let text = format!(
            "there is no answer from {silent}, and so no open port is within reach. This node \
             cannot reach {stranded} without one, and does not know whether they run. With a second \
             open port the network would stay together"
        );
        Some(Reason::new("port_lost", text))
    }

    /// Describes the risk if at most one member has an open port. A network of two gets no warning:
    /// when one member is gone, there is nobody left to reach.
    fn describe_few_open_ports(&self) -> Option<String> {
        if self.states.len() < 3 || !self.are_tested {
            return None;
        }
        let are_known = self.states.iter().all(|(_, is_open)| is_open.is_some());
        let has = if are_known { "has an open port" } else { "is known to have an open port" };
        let stays_out = "nobody can join, and a member whose address changes stays out";
        let mut open = self.states.iter().filter(|(_, is_open)| *is_open == Some(true));

        let risk = match (open.next(), open.next()) {
            (Some(_), Some(_)) => return None,
            (Some(_), None) if self.is_own_open => format!(
                "only this node {has}: if it fails, members that cannot connect directly lose each \
                 other"
            ),
            (Some((owner, _)), None) if !self.relayed.is_empty() => format!(
                "only {owner} {has}, and this node reaches {} through it: if it fails, the network \
                 falls apart",
                self.relayed.join(", ")
            ),
            (Some((owner, _)), None) => {
                format!("only {owner} {has}: while it is down, {stays_out}")
            }
            (None, _) => format!("no member that is connected {has}: {stays_out}"),
        };
        Some(format!(
            "{risk}. Another member should open its port; `hypernode status` there says how"
        ))
    }
}
