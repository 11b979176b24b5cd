//! Whether a member is online, by the sealed chain and by what this node has seen since.

use hypernode_core::node::Node;
use hypernode_core::rules::beats::Beats;
use hypernode_core::rules::quorum::exceeds_two_thirds;
use hypernode_core::rules::sealed::SeenMember;
use hypernode_core::types::address::Address;
use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::clock::{Round, Timestamp};
use hypernode_core::types::network::{Network, Source};
use serde::{Deserialize, Serialize};

/// The chain shows a member as up if it was heard within this many rounds before the newest seal,
/// since a heartbeat may be late. So a lack of new seals makes nobody count as away.
const ONLINE_WINDOW_ROUNDS: u64 = 2;

/// Whether a member is online.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MemberState {
    /// The member has never been heard from.
    #[default]
    New,
    Up,
    /// The member is offline, or this node cannot tell. `reach.unknown` lists the latter.
    Away,
    /// The other members have voted to void this member's registration.
    Void,
}

/// Whether members with these weights and states could still seal if any single one of them failed.
pub(super) fn can_spare_any(members: &[(u8, MemberState)]) -> bool {
    let mut running: u64 = 0;
    let mut away: u64 = 0;
    let mut heaviest_running: u64 = 0;
    for &(weight, state) in members {
        let weight = u64::from(weight);
        match state {
            MemberState::Up => {
                running += weight;
                heaviest_running = heaviest_running.max(weight);
            }
            MemberState::Away => away += weight,
            MemberState::New | MemberState::Void => {}
        }
    }
    exceeds_two_thirds(running - heaviest_running, running + away)
}

/// A member's state, and since when it is away.
pub(super) fn find_state(
    entry: &Registered,
    is_connected: bool,
    node: &Node,
) -> (MemberState, Option<Timestamp>) {
    let state = node.sealed_state();
    let network = &**node.network();
    let heard = find_heard(&entry.address, node);
    let since = match heard {
        Some(heard) => find_absence(heard, is_connected, node, network),
        None => find_absence_of_newcomer(&entry.address, node, network),
    };

    let was_in_a_block = state.figures.of(&entry.address).is_some_and(|figures| figures.rounds > 0);
    let member_state = match heard {
        _ if state.is_void(&entry.address) => MemberState::Void,
        _ if since.is_some() => MemberState::Away,
        // The state drops `heard` for members long away, or removed by a listed checkpoint.
        None if was_in_a_block => MemberState::Away,
        None => MemberState::New,
        // A founder counts as heard from the beginning, even if it never ran.
        Some(_) if is_out_of_sight(is_connected, network) && !was_in_a_block => MemberState::New,
        Some(_) => MemberState::Up,
    };
    (member_state, since)
}

pub(super) fn find_heard<'a>(address: &Address, node: &'a Node) -> Option<&'a SeenMember> {
    let all_heard = &node.sealed_state().heard;
    let position = all_heard.binary_search_by(|heard| heard.address.cmp(address)).ok()?;
    all_heard.get(position)
}

/// Since when a member that the chain has heard of is away. `None` if it is up.
fn find_absence(
    heard: &SeenMember,
    is_connected: bool,
    node: &Node,
    network: &Network,
) -> Option<Timestamp> {
    // This node knows that it is up itself. After a power cut, the chain of a public network may take
    // an hour to show that.
    if network.source == Source::Ledger && heard.address == node.address() {
        return None;
    }

    // Connections show an absence sooner than blocks, unless it began before this node started.
    let presence = node.presence();
    if let Some(since) = presence.not_up_since(&heard.public_key) {
        return Some(since);
    }

    let state = node.sealed_state();
    // The chain misses the member once its next heartbeat is overdue.
    let next_beat = Beats::of(state, network).from(heard.last_round.next());
    let is_silent = next_beat.0 + ONLINE_WINDOW_ROUNDS - 1 <= state.round.0;

    // This node may have seen the member after the chain last heard of it. That counts for as many
    // rounds as a block would, or for as long as the connection lasts.
    let heard_at = network.clock.end_of_forging(heard.last_round);
    let window_start = Round(state.round.0.saturating_sub(ONLINE_WINDOW_ROUNDS - 1));
    let lately = network.clock.end_of_forging(window_start);
    let is_seen = match presence.seen_at(&heard.public_key) {
        Some(at) => at > heard_at && (is_connected || at > lately),
        None => false,
    };
    if is_silent && !is_seen {
        return Some(heard_at);
    }

    // While this node is cut off, nothing shows that a stranger without a connection is still up.
    if is_out_of_sight(is_connected, network) { presence.cut_off() } else { None }
}

/// Like [`find_absence`], for a friend who has not been in a block yet. The sealed state lacks the
/// key of such a member.
fn find_absence_of_newcomer(
    address: &Address,
    node: &Node,
    network: &Network,
) -> Option<Timestamp> {
    if network.source != Source::Members {
        return None;
    }

    let presence = node.presence();
    let (key, _) = presence.known_members().find(|(key, _)| network.address_of(key) == *address)?;
    presence.not_up_since(key)
}

/// Whether this node cannot observe a member. Among friends it soon notices who is missing. On a
/// public network it observes only the members that it is connected with.
fn is_out_of_sight(is_connected: bool, network: &Network) -> bool {
    network.source == Source::Ledger && !is_connected
}
